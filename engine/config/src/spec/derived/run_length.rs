//! The warm-up, window and repetitions that a run starts with, where the config leaves them open.

use std::collections::BTreeMap;
use std::time::Duration;

use super::auto_rate::USUAL_RATES;
use crate::spec::keys::key::{Draft, Key, MIN_ROUNDS};
use crate::spec::keys::value::Value;
use crate::spec::keys::{self, BUDGET, DURATION, PRECISION, REPETITIONS, WARMUP};
use crate::spec::metrics::Metric;
use crate::spec::settings::names::Emulation;
use crate::spec::settings::point::{Point, Run};

/// The warm-up and the window of a round in real time. Many short rounds tell more about a machine's noise than a long one.
const REAL_LENGTHS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];
/// The same for a system, whose clusters take longer to start.
const SYSTEM_LENGTHS: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];
/// The shortest that a small budget makes them. A cluster needs about 50 ms to reach its full speed.
const MIN_REAL_LENGTHS: [Duration; 2] = [Duration::from_millis(25), Duration::from_millis(50)];
/// The rounds that a budget should last for, and the time to start and stop the cluster of each point.
const USUAL_ROUNDS: usize = 2 * MIN_ROUNDS;
const START_TIME: Duration = Duration::from_millis(30);
/// The time that a window lasts at least after the last start or end of a fault.
const AFTER_FAULTS: Duration = Duration::from_millis(500);
/// The longest window of a point that waits for `run.until_answered`.
const MAX_PACED_WINDOW: Duration = Duration::from_secs(60);
/// The fewest round trips of a window.
const MIN_WINDOW_ROUND_TRIPS: u32 = 10;
/// The fewest whole round trips of a simulated warm-up.
const MIN_WARMUP_ROUND_TRIPS: u32 = 4;
/// The same over real sockets. Slow start doubles ten packets eight times until they fill a send buffer of 4 MiB.
const MIN_REAL_WARMUP_ROUND_TRIPS: u32 = 8;

impl Point {
    /// Returns the longest time that links take to carry a command to a first leader, to its quorum, and back. `measured` gives
    /// the round trip between two nodes that the config's delays add to.
    pub fn commit_round_trip(&self, measured: &dyn Fn(usize, usize) -> Duration) -> Duration {
        if !self.cluster.protocol.orders() {
            return Duration::ZERO;
        }
        let round_trip =
            |a, b| measured(a, b) + if self.has_links() { self.round_trip(a, b, 1) } else { Duration::ZERO };
        let through = |leader: usize| {
            let mut to_voters: Vec<_> =
                (0..self.voters()).filter(|&id| id != leader).map(|id| round_trip(leader, id)).collect();
            to_voters.sort_unstable();
            let to_quorum = self.quorums().phase2().checked_sub(2).and_then(|last| to_voters.get(last).copied());
            let clients = self.replica_nodes()..self.replica_nodes() + self.client_places();
            to_quorum.unwrap_or_default() + clients.map(|client| round_trip(client, leader)).max().unwrap_or_default()
        };
        let mut leaders: Vec<usize> = self.first_leaders().collect();
        leaders.sort_unstable();
        leaders.dedup();
        leaders.into_iter().map(through).max().unwrap_or_else(|| through(0))
    }
}

/// Returns the run that all points start with.
pub(in crate::spec) fn first_run(asked: Run, points: &[Point], metrics: &[Metric], settings: &[Vec<Value>]) -> Run {
    let has_own_cluster = |point: &Point| point.cluster.protocol.orders() && !point.is_attached();
    let [warmup, mut duration] = if !points.iter().all(has_own_cluster) || points.iter().all(Point::is_virtual) {
        [asked.warmup, asked.duration]
    } else if points.iter().any(|point| point.cluster.protocol.is_system()) {
        SYSTEM_LENGTHS
    } else {
        let setting = |key: &Key| &settings[keys::position(key)][0];
        let rounds = if *setting(&REPETITIONS) == Value::Auto { USUAL_ROUNDS } else { asked.repetitions };
        let budget: Option<Duration> = setting(&BUDGET).get();
        budget.map_or(REAL_LENGTHS, |budget| lengths_within(budget / rounds as u32, points))
    };
    let has_faults = points.iter().all(|point| !point.faults().is_empty());
    if has_faults && !metrics.is_empty() && metrics.iter().all(|metric| metric.is_of_faults()) {
        duration = Duration::ZERO;
    }
    for fault in points.iter().flat_map(Point::faults) {
        duration = duration.max(fault.at + fault.lasts.unwrap_or_default() + AFTER_FAULTS);
    }
    if points.iter().any(|point| point.until_answered.is_some()) {
        duration = duration.max(MAX_PACED_WINDOW);
    }
    let run = Run {
        warmup: if points[0].is_auto(&WARMUP) { warmup } else { asked.warmup },
        duration: if points[0].is_auto(&DURATION) { duration } else { asked.duration },
        ..asked
    };
    let far = points.iter().filter(|point| point.has_links());
    let round_trip = far.map(|point| point.commit_round_trip(&|_, _| Duration::ZERO)).max().unwrap_or_default();
    run.fitted(&points[0], round_trip, points.iter().any(|point| point.network.emulation == Emulation::Packets))
}

/// Returns the warm-up and the window with which a round of these points takes about so long.
fn lengths_within(round: Duration, points: &[Point]) -> [Duration; 2] {
    // A curve counts the same before and after its rates are found, so that a resumed run keeps its lengths.
    let mut rates: BTreeMap<String, u32> = BTreeMap::new();
    for point in points {
        *rates.entry(point.curve_id()).or_default() += if point.has_auto_rate() { USUAL_RATES } else { 1 };
    }
    let count: u32 = rates.values().map(|&rates| rates.min(USUAL_RATES)).sum();
    let tenths_ms = (round / count).saturating_sub(START_TIME).as_millis() as u64 / 10;
    let lengths = [2 * tenths_ms, 8 * tenths_ms].map(Duration::from_millis);
    [0, 1].map(|part| lengths[part].clamp(MIN_REAL_LENGTHS[part], REAL_LENGTHS[part]))
}

/// Gives a number of repetitions to a config that sets none, unless its answer decides how many it needs.
///
/// A simulation without faults settles within one long window, and trials have their own count. A running cluster gets no more load
/// than its user has asked for. A config that sets its duration has planned its time, unless an SLO must hold in any failover.
pub(in crate::spec) fn assume_repetitions(
    settings: &mut [Vec<Value>],
    drafts: &mut [Draft],
    has_slo: bool,
    is_given: impl Fn(&Key) -> bool,
) {
    let wants_rounds = is_given(&PRECISION) || is_given(&BUDGET);
    let needs_rounds = |Draft { point, .. }: &Draft| match () {
        () if !point.has_load() || point.is_stream() => wants_rounds,
        () if point.is_attached() || point.until_answered.is_some() => false,
        () if point.is_virtual() && point.faults().is_empty() => wants_rounds && !point.is_auto(&DURATION),
        () => point.is_auto(&DURATION) || wants_rounds || has_slo && !point.faults().is_empty(),
    };
    let count = match () {
        () if is_given(&REPETITIONS) => return,
        () if !drafts.iter().any(needs_rounds) => 1,
        // Seeds give a simulated failover an interval, and one of a few percent would take hundreds.
        () if !wants_rounds && !has_slo && drafts.iter().all(|draft| draft.point.is_simulated()) => MIN_ROUNDS,
        () => return,
    };
    settings[keys::position(&REPETITIONS)] = vec![Value::Count(count as u64)];
    drafts.iter_mut().for_each(|draft| draft.run.repetitions = count);
}

impl Run {
    /// Returns the run with a warm-up and a window of several round trips, as far as the point leaves them open.
    #[must_use]
    pub fn fitted(self, point: &Point, round_trip: Duration, has_slow_start: bool) -> Self {
        let whole_ms = |length: Duration| Duration::from_millis(length.as_nanos().div_ceil(1_000_000) as u64);
        let round_trips = if has_slow_start { MIN_REAL_WARMUP_ROUND_TRIPS } else { MIN_WARMUP_ROUND_TRIPS };
        // A closed loop gets its responses in bursts, a round trip apart. The window begins and ends between two of them.
        let warmup = whole_ms(round_trips * round_trip + round_trip / 2);
        self.at_least(point, warmup, whole_ms(MIN_WINDOW_ROUND_TRIPS * round_trip))
    }

    /// Returns the run with at least this warm-up and window, as far as the point leaves them open.
    #[must_use]
    pub fn at_least(self, point: &Point, warmup: Duration, duration: Duration) -> Self {
        Self {
            warmup: if point.is_auto(&WARMUP) { self.warmup.max(warmup) } else { self.warmup },
            duration: if point.is_auto(&DURATION) { self.duration.max(duration) } else { self.duration },
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::spec::Spec;

    fn spec(settings: &str) -> Spec {
        let spec = Spec::parse(&format!("name = 'x'\ncluster.election_timeout = '10s'\n{settings}"), "x.toml", &[])
            .unwrap_or_else(|it| panic!("{it}"));
        let stored = Spec::from_resolved(&spec.resolved(), "manifest.json").expect("it reads back");
        assert_eq!(stored.run(), spec.run(), "a resumed run is as long");
        spec
    }

    fn lengths_ms(settings: &str) -> [u128; 2] {
        let run = spec(settings).run();
        [run.warmup, run.duration].map(|length| length.as_millis())
    }

    #[test]
    fn a_run_lasts_several_round_trips_of_its_slowest_commit() {
        let sim = |network: &str| lengths_ms(&format!("cluster.transport = 'sim'\nnetwork = {{ {network} }}"));
        assert_eq!(sim("delay = '1ms'"), [1000, 5000]);
        assert_eq!(sim("delay = ['1ms', '300ms'], client_delay = '50ms'"), [3150, 7000]);
        // The quorum does not need region c.
        assert_eq!(sim("round_trips = 'a-b 600ms, a-c 900ms, b-c 900ms', client_delay = '0s'"), [2700, 6000]);
        assert_eq!(
            lengths_ms("network = { emulation = 'packets', delay = '60ms', client_delay = '10ms' }"),
            [1190, 1400]
        );
    }

    #[test]
    fn lengths_that_a_config_sets_are_never_changed() {
        let far = "cluster.transport = 'sim'\nnetwork = { delay = '300ms', client_delay = '50ms' }";
        assert_eq!(lengths_ms(&format!("{far}\nrun.warmup = '25ms'")), [25, 7000]);
        assert_eq!(lengths_ms(&format!("{far}\nrun.duration = '50ms'")), [3150, 50]);
    }

    #[test]
    fn a_budget_shortens_the_windows_until_its_rounds_fit() {
        let lengths = |run: &str| lengths_ms(&format!("cluster.replicas = [3, 5]\nrun = {{ {run} }}"));
        assert_eq!(lengths(""), [200, 1000]);
        assert_eq!(lengths("budget = '1h'"), [200, 1000]);
        assert_eq!(lengths("budget = '21200ms'"), [100, 400]);
        assert_eq!(lengths("budget = '2120ms', repetitions = 2"), [100, 400]);
        assert_eq!(lengths("budget = '1s'"), [25, 50]);
    }

    #[test]
    fn an_open_window_holds_all_faults() {
        assert_eq!(lengths_ms("[[faults]]\nat = '8s'\nkind = 'pause'\nfor = '2s'"), [200, 10_500]);
    }

    #[test]
    fn only_a_config_whose_answer_needs_rounds_gets_them() {
        const FAULT: &str = "[[faults]]\nat = '1s'\nkind = 'kill'";
        let has_rounds = |settings: &str| spec(settings).stopping_rule().is_some();
        assert!(has_rounds("") && !has_rounds("run.duration = '5s'") && !has_rounds("run.repetitions = 3"));
        let seeds = |settings: &str| spec(&format!("cluster.transport = 'sim'\n{settings}")).run().repetitions;
        assert_eq!([seeds(""), seeds(FAULT), seeds(&format!("run.duration = '5s'\n{FAULT}"))], [1, 10, 1]);
        assert!(has_rounds(&format!("run.duration = '5s'\nquestion.slo = 'downtime<1s'\n{FAULT}")));
    }
}
