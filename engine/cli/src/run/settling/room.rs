//! Gives the load generator more room where that was full, and keeps it if throughput rises.

use std::collections::BTreeSet;
use std::time::Duration;

use quorumbench_config::spec::{Arrival, Point, Room, Run};
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::results::Resource;
use quorumbench_harness::runner::finished::RunError;
use quorumbench_harness::runner::references::Instrument;
use quorumbench_machines::host;

use super::time::{closed_latency, shortened};
use super::{Attempt, Goal, Outcome, Settling, Unsettled, is_of_load};

/// Measures a point, in full or as a probe.
type Step<S, T> = fn(&mut S, Instrument) -> Result<Attempt<T>, RunError>;

impl<T: Outcome> Settling<'_, '_, T> {
    /// Returns the attempt with the least room that gives the highest throughput.
    pub(super) fn grow_room(&mut self, mut attempt: Attempt<T>) -> Result<Attempt<T>, RunError> {
        if !attempt.instrument.point.is_virtual() {
            attempt = self.shrink_load(attempt, Self::attempt)?;
        } else if is_limited_by_room(&attempt) == Some(true) {
            // A whole window tells that better than the probes did.
            attempt.instrument.ample.remove(&Room::InFlight);
        }
        self.grow_room_by(attempt, Self::attempt)
    }

    /// Finds the room of a simulated closed loop by short windows without faults. Returns it with a window that suits its speed.
    pub(super) fn probe_room(&mut self, instrument: Instrument) -> Result<Instrument, RunError> {
        let Instrument { point, run, .. } = instrument;
        let latency = point.commit_round_trip(&|_, _| Duration::ZERO) + point.cost.sync;
        // Faults give each client a role, which further clients would change.
        let ample = if point.faults().is_empty() { BTreeSet::new() } else { [Room::Clients].into() };
        let first = self.probe(Instrument { point: point.without_faults(), run: probe_run(run, latency), ample })?;
        let first = self.shrink_load(first, Self::probe)?;
        let probed = self.grow_room_by(first, Self::probe)?;
        let point = probed.instrument.point.clone().with_faults_of(&point);
        let run = shortened(self.goal, &point, run, throughput(&probed), closed_latency(&probed).unwrap_or_default());
        Ok(Instrument { point, run, ample: probed.instrument.ample })
    }

    /// Takes commands out of a closed loop in which they conflict, for as long as that raises throughput.
    fn shrink_load(&mut self, mut attempt: Attempt<T>, measure: Step<Self, T>) -> Result<Attempt<T>, RunError> {
        while !attempt.instrument.ample.contains(&Room::InFlight)
            && !attempt.outcome.ends_run()
            && self.spent + attempt.cost <= self.goal.budget
            && let Some(point) = attempt.instrument.point.with_fewer_conflicts()
        {
            let smaller = measure(self, Instrument { point, ..attempt.instrument.clone() })?;
            if throughput(&attempt) > 0.0 && !self.has_gained(&attempt, &smaller) && !smaller.outcome.ends_run() {
                break;
            }
            attempt = smaller;
        }
        Ok(attempt)
    }

    fn grow_room_by(&mut self, mut attempt: Attempt<T>, measure: Step<Self, T>) -> Result<Attempt<T>, RunError> {
        while let Some((room, point)) = with_more_room(&attempt).filter(|_| !attempt.outcome.ends_run()) {
            if self.spent + attempt.cost > self.goal.budget {
                self.lacks_room = true;
                break;
            }
            let larger = match measure(self, Instrument { point, ..attempt.instrument.clone() }) {
                Err(error) if is_of_load(&error) && attempt.instrument.point.cluster.protocol.is_system() => None,
                larger => Some(larger?).filter(|larger| larger.outcome.ends_run() || !has_failing_system(larger)),
            };
            match larger {
                Some(larger) if larger.outcome.ends_run() || self.has_gained(&attempt, &larger) => {
                    attempt = larger;
                    // Further clients or connections may have use for more commands in flight.
                    attempt.instrument.ample.retain(|&other| other == Room::Clients && room != Room::Clients);
                }
                Some(larger) if self.shows_bottleneck(&attempt, &larger) => {
                    attempt = larger;
                    attempt.instrument.ample.insert(room);
                }
                _ => _ = attempt.instrument.ample.insert(room),
            }
        }
        Ok(attempt)
    }

    /// Measures a closed loop for a few of its own response times.
    fn probe(&mut self, instrument: Instrument) -> Result<Attempt<T>, RunError> {
        let mut attempt = self.attempt(instrument)?;
        for _ in 0..MAX_LONGER_PROBES {
            let run = attempt.instrument.run;
            let latency = closed_latency(&attempt).unwrap_or(run.duration);
            let longer = probe_run(run, latency);
            let cost = attempt.cost.mul_f64(longer.duration.div_duration_f64(run.duration));
            if latency <= run.warmup / 2 || cost > self.goal.budget.mul_f64(MAX_PROBE_SHARE) {
                break;
            }
            attempt = self.attempt(Instrument { run: longer, ..attempt.instrument })?;
        }
        Ok(attempt)
    }

    fn has_gained(&self, before: &Attempt<T>, after: &Attempt<T>) -> bool {
        let min_gain =
            if before.instrument.point.is_virtual() { self.goal.precision.min(MIN_GAIN) } else { MIN_REAL_GAIN };
        let was_held = before.record.late > 0 || before.record.is_behind();
        let is_freed = was_held && after.record.late < before.record.late.max(1) && !after.record.is_behind();
        let is_open = before.instrument.point.load.arrival.is_open();
        is_open && is_freed || throughput(after) > (1.0 + min_gain) * throughput(before)
    }

    /// Returns whether more room has kept the throughput, and has put a bottleneck of the cluster in place of the load generator's.
    fn shows_bottleneck(&self, before: &Attempt<T>, after: &Attempt<T>) -> bool {
        [before, after].map(is_limited_by_room) == [Some(true), Some(false)] && !self.has_gained(after, before)
    }
}

/// Describes a point whose load generator may have been too small.
pub(super) fn unsettled(goal: &Goal, point: &Point) -> Unsettled {
    Unsettled {
        text: "a larger load generator may reach a higher throughput".into(),
        bounds: goal.bounds(point, [None, Some(1.0)], [Some(1.0), None]),
    }
}

/// Returns whether an outside system has failed many commands of a closed loop. More of them would complete more, and fail still more.
fn has_failing_system<T>(Attempt { instrument, record, .. }: &Attempt<T>) -> bool {
    let point = &instrument.point;
    let is_steady_loop = !point.load.arrival.is_open() && point.faults().is_empty();
    point.cluster.protocol.is_system() && is_steady_loop && record.errors > record.commands / 100
}

/// Returns whether the commands in flight were the bottleneck; `None` without any.
fn is_limited_by_room<T>(attempt: &Attempt<T>) -> Option<bool> {
    attempt.record.limit.as_ref().map(|limit| limit.resource == Resource::Outstanding)
}

/// Returns the first limit that was full and can grow, and the point with more of it.
fn with_more_room<T: AsRef<Measured>>(attempt: &Attempt<T>) -> Option<(Room, Point)> {
    let Instrument { point, ample, .. } = &attempt.instrument;
    let rooms = [Room::Connections, Room::InFlight, Room::Clients].into_iter();
    rooms
        .filter(|room| !ample.contains(room) && was_full(*room, attempt))
        .find_map(|room| Some((room, point.with_more(room)?)))
}

fn was_full<T: AsRef<Measured>>(room: Room, attempt: &Attempt<T>) -> bool {
    let Attempt { instrument, outcome, record, .. } = attempt;
    let (point, measured) = (&instrument.point, outcome.as_ref());
    let resource = record.limit.as_ref().map(|limit| limit.resource);
    let is_open = point.load.arrival.is_open();
    match room {
        _ if measured.failure.is_some() || has_failing_system(attempt) => false,
        // A closed loop has a connection for each of its users, and in an outage any pool is full.
        Room::Connections => {
            let in_flight = measured.recording.tally.in_flight_ns as f64 / measured.window_ns as f64;
            let is_full =
                point.auto_connections().is_some_and(|connections| in_flight >= MIN_FULL * connections as f64);
            is_open && is_full && point.faults().is_empty()
        }
        Room::InFlight if is_open => resource == Some(Resource::Outstanding) || record.late > 0 && !record.is_behind(),
        // The rules know the speed of no resource inside a system, and a simulated probe costs less than a wrong guess.
        Room::InFlight => {
            // More commands cannot help a busy driver, and noise could pass for a gain.
            let is_unknown = point.cluster.protocol.is_system() && resource != Some(Resource::Generator);
            resource == Some(Resource::Outstanding) || (is_unknown || point.is_virtual()) && point.faults().is_empty()
        }
        Room::Clients => {
            let threads_per_client = 1 + usize::from(point.has_driver());
            let has_cores = point.replica_nodes() + 2 * point.load.clients * threads_per_client <= host::cores();
            // The rules name a replica's NIC that is nearly full before a client's that is full.
            let clients = measured.nodes.each.iter().skip(point.replica_nodes());
            let mut nics = clients.flat_map(|client| [client.nic_sent, client.nic_received]);
            let has_full_nic = !is_open && nics.any(|share| share >= Some(MIN_FULL_NIC));
            (resource == Some(Resource::Generator) || has_full_nic) && (point.is_virtual() || has_cores)
        }
    }
}

/// Returns the commands per second. A simulated closed loop has them by Little's law, which the edges of a short window do not disturb.
fn throughput<T: AsRef<Measured>>(attempt: &Attempt<T>) -> f64 {
    let point = &attempt.instrument.point;
    match (point.load.arrival, closed_latency(attempt)) {
        (Arrival::Closed { outstanding }, Some(latency))
            if point.is_virtual() && attempt.record.errors + attempt.record.shed == 0 =>
        {
            outstanding as f64 / latency.as_secs_f64()
        }
        _ => attempt.record.completed_per_s,
    }
}

fn probe_run(run: Run, latency: Duration) -> Run {
    let warmup = (4 * latency).max(MIN_PROBE_WARMUP);
    Run { warmup, duration: 2 * warmup, ..run }
}

/// The gains that count, in a simulation and in real time. Four times the room brings far more where it was the bottleneck.
const MIN_GAIN: f64 = 0.03;
const MIN_REAL_GAIN: f64 = 0.15;
/// The share of a pool that is in use on average, from which commands may wait for it.
const MIN_FULL: f64 = 0.7;
const MIN_FULL_NIC: f64 = 0.95;
const MIN_PROBE_WARMUP: Duration = Duration::from_millis(20);
const MAX_LONGER_PROBES: usize = 4;
/// The share of the budget that a longer probe may take.
const MAX_PROBE_SHARE: f64 = 0.03;
