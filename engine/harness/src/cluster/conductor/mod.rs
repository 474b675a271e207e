//! The conductor, which leads a started cluster through its phases: start, warm-up, window and drain.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use quorumbench_config::spec::{Fault, Point, Run};
use quorumbench_machines::process::error::DriveError;
use quorumbench_node::measure::Window;
use quorumbench_protocols::Nanos;

use super::faults::running::Cluster;
use super::faults::{FaultPlan, Pacer, Progress, RecoveryWatch};
use super::nodes::client::max_drain;
use super::real::sharing::{MachineTimes, MachineUse};
use super::reports::control::{Begun, Phase};

/// Time limit for a fresh cluster to answer its first request, and for clients to end after their own deadline.
pub const PATIENCE: Duration = Duration::from_secs(15);

/// Time between two checks whether a cluster is ready, has had the answers that a point waits for, or has finished.
const POLL_NS: u64 = 1_000_000;

/// Observations of the conductor.
pub(super) struct Conducted {
    pub(super) machine: MachineUse,
    pub(super) window_closed: SystemTime,
    pub(super) plan: FaultPlan,
    /// True if an interruption or an error has closed the window.
    pub(super) is_cut_short: bool,
}

/// Leads a started cluster through its phases.
pub(super) fn conduct(
    cluster: &mut dyn Cluster,
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Conducted, DriveError> {
    let mut conductor = Conductor { cluster, point, interrupted, progress };
    conductor.await_clients()?;

    let load_from = conductor.cluster.now() + conductor.cluster.first_lead_ns();
    let from = load_from + run.warmup.as_nanos() as u64;
    let planned_end = from + run.duration.as_nanos() as u64;
    let may_overrun = !faults.is_empty() && point.until_answered.is_none();
    let overtime_ns = if may_overrun { point.max_overtime.as_nanos() as u64 } else { 0 };
    let window = Window { from, until: planned_end + overtime_ns };
    let mut begun = Begun { load_from, window, give_up_at: window.until + drain_limit_ns(point) };
    let pacer = Pacer::of(point, window, conductor.cluster.control());
    conductor.cluster.begin(begun);
    conductor.wait(Phase::WarmingUp, &mut |cluster| Ok((cluster.now() < from).then_some(from)))?;

    let before = MachineTimes::read();
    let mut plan = FaultPlan::new(faults, point, window, seed);
    let mut is_cut_short = false;
    if pacer.is_some() || point.observes_faults() {
        is_cut_short = conductor.await_early_end(pacer, &mut plan, &mut begun)?;
    } else if overtime_ns > 0 || faults.iter().any(|fault| fault.lasts_until_served || fault.kind.is_rolling()) {
        conductor.await_recovery(planned_end, &mut plan, &mut begun)?;
    }
    conductor.await_end(&mut plan, begun.window)?;
    if point.has_rolling_restart() {
        plan.begin_no_more();
    }
    let (window_closed, machine) = (SystemTime::now(), MachineTimes::read().since(&before));

    conductor.drain(&mut plan, begun)?;
    Ok(Conducted { machine, window_closed, plan, is_cut_short })
}

struct Conductor<'a> {
    cluster: &'a mut dyn Cluster,
    point: &'a Point,
    interrupted: &'a AtomicBool,
    progress: &'a mut dyn FnMut(Phase),
}

impl Conductor<'_> {
    /// Waits until the cluster has answered each client's first request.
    fn await_clients(&mut self) -> Result<(), DriveError> {
        let point = self.point;
        // The time before the nodes started does not count: hosts may be far away, or have been busy with another point.
        let (mut limit, mut preloaded) = (Nanos::ZERO, None);
        self.wait(Phase::Starting, &mut |cluster| {
            let keys = cluster.control().preloaded_keys();
            if preloaded.replace(keys) != Some(keys) {
                limit = cluster.now() + PATIENCE.as_nanos() as u64;
            }
            match cluster.now() >= limit {
                true if point.is_virtual() => Err(DriveError::NoVirtualAnswer { waited: PATIENCE }),
                true => Err(DriveError::NoAnswer { waited: PATIENCE }),
                false => Ok((cluster.control().clients_ready() < point.load.clients).then_some(limit)),
            }
        })
    }

    /// Waits until a paced point has its responses and faults, or a drill is stopped, and shortens the window to that moment.
    /// Returns whether an interruption or an error has ended it.
    fn await_early_end(
        &mut self,
        mut pacer: Option<Pacer<'_>>,
        plan: &mut FaultPlan,
        begun: &mut Begun,
    ) -> Result<bool, DriveError> {
        let (point, interrupted, window) = (self.point, self.interrupted, begun.window);
        let mut is_cut_short = false;
        let mut progress = Progress::Waiting;
        self.wait(Phase::Measuring, &mut |cluster| {
            let now = cluster.now();
            is_cut_short = is_drill_stopped(point, interrupted, cluster);
            if is_cut_short {
                return Ok(None);
            }
            let Some(pacer) = &mut pacer else { return Ok((now < window.until).then_some(window.until)) };
            progress = pacer.progress(now, plan, cluster.control());
            let is_waiting = progress == Progress::Waiting;
            if now >= window.until || !is_waiting && plan.is_over() {
                return Ok(None);
            }
            plan.postpone(if is_waiting { now + POLL_NS } else { now });
            plan.turn(now, cluster)?;
            Ok(Some(window.until.min(plan.next_at(now)).min(now + POLL_NS)))
        })?;
        plan.begin_no_more();

        // The effects of a last fault that may allow no answers need time to show.
        let is_out_of_service = progress == Progress::OutOfService;
        let wait_ns = if is_out_of_service { drain_limit_ns(point) } else { 0 };
        let until = self.cluster.now() + self.cluster.lead_ns() + wait_ns;
        let until = self.cluster.load_stopped_at().unwrap_or(until);
        if until < window.until {
            begun.window.until = until;
            if is_out_of_service || is_cut_short {
                begun.give_up_at = until + drain_limit_ns(point);
            }
            self.cluster.begin(*begun);
        }
        Ok(is_cut_short)
    }

    /// Injects the faults, and closes the window at its planned end, or after that as soon as nothing is pending.
    fn await_recovery(
        &mut self,
        planned_end: Nanos,
        plan: &mut FaultPlan,
        begun: &mut Begun,
    ) -> Result<(), DriveError> {
        let latest = begun.window.until;
        let decide_at = Nanos(planned_end.0.saturating_sub(4 * self.cluster.lead_ns()));
        let mut watch = RecoveryWatch::new(self.point, begun.window);
        self.wait(Phase::Measuring, &mut |cluster| {
            if cluster.load_stopped_at().is_some() {
                plan.begin_no_more();
                return Ok(None);
            }
            let now = cluster.now();
            plan.turn(now, cluster)?;
            let is_pending = watch.look(now, plan, cluster.control());
            Ok((now < latest && (is_pending || now < decide_at)).then(|| latest.min(plan.next_at(now))))
        })?;
        let until = planned_end.max(self.cluster.now() + self.cluster.lead_ns());
        let until = self.cluster.load_stopped_at().unwrap_or(until);
        if until < latest {
            begun.window.until = until;
            begun.give_up_at = until + drain_limit_ns(self.point);
            self.cluster.begin(*begun);
        }
        Ok(())
    }

    /// Injects the faults until the window closes.
    fn await_end(&mut self, plan: &mut FaultPlan, window: Window) -> Result<(), DriveError> {
        self.wait(Phase::Measuring, &mut |cluster| {
            let now = cluster.now();
            plan.turn(now, cluster)?;
            Ok((now < window.until).then_some(window.until.min(plan.next_at(now))))
        })
    }

    /// Waits until the clients have their last responses, or have given up.
    fn drain(&mut self, plan: &mut FaultPlan, Begun { window, give_up_at, .. }: Begun) -> Result<(), DriveError> {
        let (point, interrupted) = (self.point, self.interrupted);
        let stuck_at =
            (give_up_at + PATIENCE.as_nanos() as u64).max(window.until + 1 + max_drain(point).as_nanos() as u64);
        self.wait(Phase::Draining, &mut |cluster| {
            let now = cluster.now();
            plan.turn(now, cluster)?;
            if now > stuck_at {
                return Err(DriveError::Stuck { waited: PATIENCE });
            }
            let again_at = plan.next_at(now).min(if now < give_up_at { give_up_at } else { Nanos::NEVER });
            // The clients of a paced point would wait for their last responses until its duration is over.
            let is_abandoned =
                is_drill_stopped(point, interrupted, cluster) && now > window.until + 2 * drain_limit_ns(point);
            Ok((cluster.control().clients_finished() < point.load.clients && !is_abandoned).then_some(again_at))
        })
    }

    /// Lets the cluster run through a phase.
    fn wait(&mut self, phase: Phase, until: &mut Until<'_>) -> Result<(), DriveError> {
        let Self { cluster, point, interrupted, progress } = self;
        while let Some(again_at) = until(*cluster)? {
            if interrupted.load(Ordering::Relaxed) && !(point.observes_faults() && phase.is_measured()) {
                return Err(DriveError::Interrupted);
            }
            cluster.check()?;
            progress(phase);
            // Nothing is measured while the cluster starts or drains, and each moment of these phases makes a repetition dearer.
            let is_measuring = matches!(phase, Phase::WarmingUp | Phase::Measuring);
            let is_brief = !is_measuring && !point.is_virtual();
            cluster.run_until(if is_brief { again_at.min(cluster.now() + POLL_NS) } else { again_at });
        }
        Ok(())
    }
}

/// Condition that ends a phase: returns the latest time to check again, or `None` when the phase is over. Steps with a due
/// time, such as faults, must not wait for the next tick.
type Until<'a> = dyn FnMut(&mut dyn Cluster) -> Result<Option<Nanos>, DriveError> + 'a;

/// Returns whether an interruption or an error has stopped a point that keeps its results.
fn is_drill_stopped(point: &Point, interrupted: &AtomicBool, cluster: &dyn Cluster) -> bool {
    point.observes_faults() && interrupted.load(Ordering::Relaxed) || cluster.load_stopped_at().is_some()
}

/// Returns how long clients wait for answers after the window: long enough for a resend to be answered, or a recovery.
fn drain_limit_ns(point: &Point) -> u64 {
    let longest = point.settling_time().max(point.load.resend);
    (2 * longest).max(Duration::from_secs(2)).max(point.load.timeout.unwrap_or_default()).as_nanos() as u64
}

#[cfg(test)]
mod tests;
