//! The released [`Warning`], and its rules. It does not grow: a new warning is a file in `rules/`.

use hdrhistogram::Histogram;
use quorumbench_node::measure::{Effect, INTERVAL_NS, Tally};

use crate::cluster::{Event, FaultReport, Outcome, voters_up};
use crate::host::Interference;
use crate::host::disk::Disk;
use crate::registry::{self, usual_wait_ns};
use crate::results::{PointWarning, Real};
use crate::spec::{Key, Point, ProtocolName, Wait};
use crate::text::{bytes_text, thousands, time_or_none, time_text};

pub use crate::results::{CPU_QUOTA, OVERLOADED};

// The codes that several files name. `doubts` has the table of all.
pub const BUSY_MACHINE: &str = "busy_machine";
pub const GENERATOR_LIMITED: &str = "generator_limited";
pub const LIVELOCK: &str = "livelock";
pub(super) const NO_MAJORITY: &str = "no_majority";
pub(super) const UNANSWERED: &str = "unanswered";
pub const NOT_LINEARIZABLE: &str = "not_linearizable";
pub const UNCHECKED: &str = "unchecked";
/// The text of [`UNCHECKED`] beside a violation that the settings allow, which is no evidence that they keep anything else.
pub const NOTHING_PROMISED: &str = "the settings promise no property to verify";

/// Reason to doubt a result. Results store its `Display`: a code, a colon, and an explanation. Shares are between 0 and
/// 1.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[allow(missing_docs)]
pub enum Warning {
    /// The system answered only this share of the offered commands.
    #[error("{OVERLOADED}: {}", overload_text(*share))]
    Overloaded { share: f64 },
    /// The system was so far behind that it answered none of the commands due in the window.
    #[error(
        "{OVERLOADED}: only {:.1} % of the offered load completed, and none of the commands due in the window",
        share * 100.0
    )]
    NoneInTime { share: f64 },
    /// The load generator was the limit.
    #[error("generator_limited: {reason}")]
    GeneratorLimited { reason: String },
    /// Throughput times latency differs from the commands in flight: the bookkeeping or the window is off.
    #[error(
        "littles_law: throughput x mean service time is {ratio:.2} times the commands in flight; load or latency was \
         not steady"
    )]
    LittlesLaw { ratio: f64 },
    /// Throughput never settled.
    #[error("no_steady_state: throughput was never steady for half of the window")]
    NoSteadyState,
    /// Some percentiles have too few samples behind them.
    #[error("too_few_samples: {} from {count} commands", percentiles.join(", "))]
    TooFewSamples { percentiles: Vec<&'static str>, count: u64 },
    /// Commands were never answered.
    #[error(
        "unanswered: {commands} commands got no response in time; their latency is counted until the client gave up"
    )]
    Unanswered { commands: u64 },
    /// No command that was due in the window was ever answered.
    #[error(
        "unanswered: none of the {} commands due in the window got a response; there are no percentiles",
        thousands(*commands as f64)
    )]
    NoneAnswered { commands: u64 },
    /// Commands waited for others to be answered because too many were in flight.
    #[error("late: {commands} commands waited because load.in_flight_limit was reached; their wait is counted")]
    Late { commands: u64 },
    /// Frames were dropped by a full or absent link.
    #[error("dropped_frames: {frames} frames were dropped because a link was full or down")]
    DroppedFrames { frames: u64 },
    /// The process that forwards packets over emulated links could not keep up.
    #[error(
        "link_limited: the packet forwarder was {:.0} % busy, and the kernel dropped {overrun} packets that it did \
         not read in time",
        busy * 100.0
    )]
    LinkLimited { busy: f64, overrun: u64 },
    /// Connections were lost, refused because they came from outside the cluster, or closed because of malformed data.
    #[error(
        "disturbed: {lost} connections lost, {strangers} connections from outside the cluster refused, {malformed} \
         malformed frames"
    )]
    Disturbed { lost: u64, strangers: u64, malformed: u64 },
    /// Leadership moved inside the window.
    #[error("leader_changed: the leader changed in the measured window")]
    LeaderChanged,
    /// The leader was lost, and nobody led when the window closed.
    #[error("no_leader: the leader was lost, and there was no new one at the end of the window")]
    NoLeader,
    /// Too few replicas were up to decide anything.
    #[error("{}", too_few_up(*up, *replicas, *lasted_ns, None))]
    NoMajority { up: usize, replicas: usize, lasted_ns: u64 },
    /// A replica hit by a fault fell further and further behind.
    #[error(
        "lag_grows: replica {replica} was {slots} slots behind, and its lag was still growing; by then the others \
         kept {} of log in memory",
        bytes_text(*kept_bytes as f64)
    )]
    LagGrows { replica: u32, slots: u64, kept_bytes: u64 },
    /// Frames left so late (at p99) that the shortest emulated link was noticeably longer than its one-way delay.
    #[error(
        "coarse_link: 1 % of the frames were sent {:.0} us late or more, over links of {:.0} us; let nodes poll \
         (`cluster.wait`), or use longer delays",
        *late_ns as f64 / 1e3,
        *way_ns as f64 / 1e3
    )]
    CoarseLink { late_ns: u64, way_ns: u64 },
    /// Several threads shared a core. A thread that spins uses up its time slice before another has its turn.
    #[error(
        "shared_cores: {threads} tasks on {cores} cores; latencies include waiting for a core{}",
        if *spins { ", a whole time slice each time: try `cluster.wait` \"yield\"" } else { "" }
    )]
    SharedCores { threads: usize, cores: usize, spins: bool },
    /// The round trip between cores differed before and after the run: the host moved the virtual cores.
    #[error(
        "cores_moved: a cache line's round trip between cores went from {:.0} to {:.0} ns; the hypervisor moved them",
        round_trip_ns[0],
        round_trip_ns[1]
    )]
    CoresMoved { round_trip_ns: [f64; 2] },
    /// Other processes or machines took much of the cores' time.
    #[error("{BUSY_MACHINE}: {0}")]
    BusyMachine(Interference),
    /// Logs were in memory rather than on a disk.
    #[error("memory_disk: the logs were on {file_system}, which is memory: set storage.path to a disk")]
    MemoryDisk { file_system: String },
    /// The disk confirms syncs sooner than any device can.
    #[error(
        "fast_sync: a sync alone took {:.1} us, faster than any device: some layer does not wait for the disk",
        *p50_ns as f64 / 1e3
    )]
    FastSync { p50_ns: u64 },
    /// Gossip nodes began their turns in time, but their host stalled in between.
    #[error("{}", stalled_hosts(*stalls, GOSSIP_INTERVAL))]
    StalledHosts { stalls: u64 },
    /// Gossip nodes began their turns so late that others were in their next cycle already, or nearly.
    #[error("{}", late_rounds(*share, GOSSIP_INTERVAL))]
    LateRounds { share: f64 },
    /// A baseline (`echo` or `star`) was slower than the protocol, so something disturbed the baseline itself.
    #[error(
        "slow_floor: the baseline {floor} does less but was slower, with {} commands/s and a p50 of {}; there is no \
         ratio to it",
        thousands(*per_s),
        time_or_none(p50_ns.map(|ns| ns as f64))
    )]
    SlowFloor { floor: ProtocolName, per_s: f64, p50_ns: Option<u64> },
    /// The program was built without optimisation.
    #[error("debug_build: built without optimisation; use cargo run --release")]
    DebugBuild,
}

impl Warning {
    /// Converts a warning about trials whose cycle is set by the key `interval`.
    pub(crate) fn with_interval(&self, interval: &Key) -> PointWarning {
        match *self {
            Self::StalledHosts { stalls } => stalled_hosts(stalls, &interval.full()),
            Self::LateRounds { share } => late_rounds(share, &interval.full()),
            _ => self.into(),
        }
    }

    /// Converts a warning about commands. One about a lost majority names the group, if each has voters of its own.
    pub(super) fn with_group(&self, outcome: &Outcome) -> PointWarning {
        let Self::NoMajority { up, replicas, lasted_ns } = *self else { return self.into() };
        let effects = outcome.recording.timeline.iter().flat_map(|timeline| &timeline.effects);
        let worst =
            outcome.faults.iter().zip(effects).find(|(fault, _)| fault.voters.is_some_and(|voters| voters.up == up));
        too_few_up(up, replicas, lasted_ns, worst.and_then(|(_, effect)| effect.group))
    }
}

impl From<&Warning> for PointWarning {
    fn from(warning: &Warning) -> Self {
        // The released `Display` is the stored form.
        Self::parse(&warning.to_string())
    }
}

const GOSSIP_INTERVAL: &str = "gossip.interval";

fn too_few_up(up: usize, replicas: usize, lasted_ns: u64, group: Option<u16>) -> PointWarning {
    let length = time_text(lasted_ns as f64);
    let place = group.map(|group| format!(", in group {group}")).unwrap_or_default();
    let text = format!("for {length} too few replicas were up to decide anything, {up} of {replicas} at worst{place}");
    PointWarning::new(NO_MAJORITY, text)
}

fn stalled_hosts(stalls: u64, interval: &str) -> PointWarning {
    let text = format!(
        "a worker thread stalled {stalls} times for more than half a cycle, which delayed messages; use a longer \
         {interval}, or an idle machine"
    );
    PointWarning::new("stalled_hosts", text)
}

pub(super) fn overload_text(share: f64) -> String {
    format!(
        "only {:.1} % of the offered load completed; the percentiles reflect the length of the run, not the speed of \
         the system",
        share * 100.0
    )
}

fn late_rounds(share: f64, interval: &str) -> PointWarning {
    let text = format!(
        "{:.2} % of the nodes' rounds began more than half a cycle late; this machine needs a longer {interval}",
        share * 100.0
    );
    PointWarning::new("late_rounds", text)
}

/// The code of a result that was stored although its point failed or was interrupted.
pub const PARTIAL: &str = "partial";
/// The code of such a result whose check found a violation.
pub const VIOLATED: &str = "violated";

/// Returns all warnings about a measured point.
pub fn warnings(point: &Point, outcome: &Outcome, disk: Option<&Disk>, core_round_trip_ns: [f64; 2]) -> Vec<Warning> {
    let (recording, tally) = (&outcome.recording, &outcome.recording.tally);
    let threads = point.started_replicas() + point.load.clients;
    let threads = threads + usize::from(outcome.packets.as_ref().is_some_and(|packets| packets.effort.is_some()));
    let cores = outcome.cores;
    let spins = point.cluster.wait == Wait::Spin && outcome.shared_threads(point).is_none();
    let dropped = outcome.replicas.counters.dropped_frames + outcome.clients.counters.dropped_frames;
    let some = |condition: bool, warning: Warning| condition.then_some(warning);
    [
        // Virtual time gives the same results in any build.
        some(cfg!(debug_assertions) && !point.is_virtual(), Warning::DebugBuild),
        fell_behind(point, outcome),
        generator_limited(point, outcome).filter(|_| !stops_client(point, outcome)),
        littles_law(outcome),
        some(!has_flat_stretch(&completions(outcome)), Warning::NoSteadyState),
        unanswered(tally),
        some(tally.late > 0, Warning::Late { commands: tally.late }),
        some(dropped > 0, Warning::DroppedFrames { frames: dropped }),
        link_limited(point, outcome),
        disturbed(outcome),
        disk.filter(|disk| disk.is_memory()).map(|disk| Warning::MemoryDisk { file_system: disk.file_system.clone() }),
        disk.filter(|disk| !disk.is_memory() && disk.is_too_fast())
            .map(|disk| Warning::FastSync { p50_ns: disk.syncs.value_at_quantile(0.5) }),
        leader_changed(point, outcome),
        coarse_link(point.shortest_way().as_nanos() as u64, outcome.lateness.value_at_quantile(0.99)),
        cores_moved(core_round_trip_ns),
        outcome.interference.filter(|interference| interference.shows_in(outcome.window_ns)).and_then(busy_machine),
        too_few_samples(&recording.response).filter(|_| !tally.is_void()),
        some(threads > cores, Warning::SharedCores { threads, cores, spins }),
    ]
    .into_iter()
    .flatten()
    .chain(outcome.faults.iter().filter_map(lag_grows))
    .collect()
}

/// Returns all warnings about a gossip point; `real` is `None` if it was simulated.
pub fn of_epidemic(real: Option<&Real>) -> Vec<Warning> {
    let Some(real) = real else { return Vec::new() };
    let late = real.late_turns as f64 / real.turns.max(1) as f64;
    let Real { dropped_frames, lost_connections: lost, malformed, .. } = *real;
    [
        cfg!(debug_assertions).then_some(Warning::DebugBuild),
        (late > 0.0).then_some(Warning::LateRounds { share: late }),
        (late == 0.0 && real.stalls > 0).then_some(Warning::StalledHosts { stalls: real.stalls }),
        (dropped_frames > 0).then_some(Warning::DroppedFrames { frames: dropped_frames }),
        real.interference.and_then(busy_machine),
        real.link.as_ref().and_then(|link| coarse_link(link.shortest_ns, link.late_ns.p99)),
        (lost + malformed > 0).then_some(Warning::Disturbed { lost, strangers: 0, malformed }),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn lag_grows(fault: &FaultReport) -> Option<Warning> {
    fault.lag_grows.filter(|&grows| grows)?;
    Some(Warning::LagGrows { replica: fault.node?.0, slots: fault.lag_slots?, kept_bytes: fault.others_kept_bytes? })
}

/// Returns the number of samples that a percentile needs for a margin of a twentieth of the share beyond it, at 99 %
/// confidence (`MLPerf` inference rules, "number of queries"): 263 k for p99.
pub fn samples_needed(quantile: f64) -> u64 {
    const Z: f64 = 2.575_829;
    let margin = (1.0 - quantile) / 20.0;
    (Z * Z * quantile * (1.0 - quantile) / (margin * margin)).ceil() as u64
}

/// Returns the commands of which so many lie beyond a quantile.
pub fn commands_beyond(quantile: f64, beyond: u64) -> u64 {
    (beyond as f64 / (1.0 - quantile)).round() as u64
}

/// The fewest commands beyond a percentile that is not marked. Their number then varies by a third.
pub const MIN_TAIL: u64 = 10;

/// Percentiles that results carry, by name.
pub const PERCENTILES: [(&str, f64); 4] = [("p90", 0.90), ("p99", 0.99), ("p99.9", 0.999), ("p99.99", 0.9999)];

fn too_few_samples(response: &Histogram<u64>) -> Option<Warning> {
    let lacking = |&(_, quantile): &(&str, f64)| response.len() < commands_beyond(quantile, MIN_TAIL);
    let percentiles: Vec<_> = PERCENTILES.into_iter().filter(lacking).map(|(name, _)| name).collect();
    (!percentiles.is_empty()).then(|| Warning::TooFewSamples { percentiles, count: response.len() })
}

fn overloaded(point: &Point, outcome: &Outcome) -> Option<Warning> {
    let offered = outcome.offered_per_s(point)? * outcome.window_ns as f64 / 1e9;
    // Random arrivals differ from the offered number: allow three standard deviations.
    let intended = (outcome.recording.tally.intended as f64).max(offered - 3.0 * offered.sqrt()).min(offered);
    let intended = intended - outcome.shed(point) as f64;
    let share = outcome.recording.tally.completed as f64 / intended;
    let warning =
        if outcome.recording.tally.is_void() { Warning::NoneInTime { share } } else { Warning::Overloaded { share } };
    // A chain answers in bursts, so the window's end may find the commands of some blocks waiting.
    let in_blocks = outcome.offered_per_s(point)? * registry::wait_for_blocks(point).as_secs_f64();
    let usual = (3.0 * offered.sqrt()).max(in_blocks.min(offered / 2.0));
    (share < 0.99 && intended - outcome.recording.tally.completed as f64 > usual).then_some(warning)
}

fn unanswered(tally: &Tally) -> Option<Warning> {
    let commands = tally.unanswered;
    let warning = if tally.is_void() { Warning::NoneAnswered { commands } } else { Warning::Unanswered { commands } };
    (commands > 0).then_some(warning)
}

/// Warns if commands were left unanswered. A missing majority explains that better than [`Warning::Overloaded`].
fn fell_behind(point: &Point, outcome: &Outcome) -> Option<Warning> {
    // Commands that were given up at a time limit build no queue, and may only have taken longer than that.
    let has_limit = point.load.timeout.is_some() && outcome.recording.tally.unanswered > 0;
    // With fewer miners, blocks take longer than the config says.
    let has_lost_miners = !outcome.faults.is_empty() && usual_wait_ns(point) > 0;
    let is_explained = has_limit && !applied_too_few(point, outcome)
        || has_lost_miners
        || stops_client(point, outcome)
        || may_hold_writes(point, outcome);
    let overloaded = overloaded(point, outcome).filter(|_| !is_explained);
    // An outage that outlasts the window explains the missing answers too.
    let has_lasted = outcome.recording.timeline.iter().flat_map(|timeline| &timeline.effects).any(Effect::has_lasted);
    let is_behind = overloaded.is_some() || outcome.recording.tally.unanswered > 0;
    no_majority(point, outcome).filter(|_| is_behind).or(overloaded.filter(|_| !has_lasted))
}

/// Returns whether a log without faults got through clearly fewer commands than were offered.
fn applied_too_few(point: &Point, outcome: &Outcome) -> bool {
    let commands = logged_and_due(point, outcome);
    outcome.faults.is_empty() && commands.is_some_and(|[logged, due]| is_short(logged, due))
}

/// Returns the commands that the log got through, and those that were offered to it; `None` unless one log has them all.
pub(super) fn logged_and_due(point: &Point, outcome: &Outcome) -> Option<[f64; 2]> {
    let has_all = point.cluster.protocol.has_log() && point.cluster.protocol.info().reports_log && !point.is_sharded();
    let logged = if point.reads_apart().is_some() { 1.0 - point.load.reads } else { 1.0 };
    let due = outcome.recording.tally.intended as f64 * logged - outcome.shed(point) as f64;
    has_all.then_some([outcome.busiest.commands as f64, due])
}

pub(super) fn is_short(count: f64, due: f64) -> bool {
    due - count > (0.1 * due).max(4.0 * due.sqrt())
}

/// Returns whether a running cluster's last fault was so late that its members may still hold the writes of that time. A follower of
/// etcd holds one for 7 s if it has forwarded it to a dead leader. `early_overload` still finds a rate that is too high.
fn may_hold_writes(point: &Point, outcome: &Outcome) -> bool {
    const MAX_HELD_NS: u64 = 10_000_000_000;
    let mut times = outcome.faults.iter().filter_map(|fault| fault.at_ns);
    point.observes_faults() && times.any(|at_ns| outcome.window_ns.cast_signed().abs_diff(at_ns) < MAX_HELD_NS)
}

/// Returns whether a fault hit a client. Its commands are then late through no fault of the cluster or the generator.
fn stops_client(point: &Point, outcome: &Outcome) -> bool {
    outcome.faults.iter().filter_map(|fault| fault.node).any(|node| node.0 as usize >= point.replica_nodes())
}

fn no_majority(point: &Point, outcome: &Outcome) -> Option<Warning> {
    let window_ns = outcome.window_ns.cast_signed();
    let history = voters_up(point, &outcome.events);
    let begins = history.iter().map(|state| state.from_ns.clamp(0, window_ns));
    let lengths = begins.clone().zip(begins.skip(1).chain([window_ns])).map(|(begin, end)| end.abs_diff(begin));
    let lacking = history.iter().zip(lengths).filter(|&(state, length)| !state.is_quorum && length > 0);
    let lacking = lacking.map(|(state, length)| (state.voters, length));
    let (fewest, _) = lacking.clone().min_by_key(|(voters, _)| voters.up)?;
    Some(Warning::NoMajority { up: fewest.up, replicas: fewest.of, lasted_ns: lacking.map(|(_, ns)| ns).sum() })
}

fn leader_changed(point: &Point, outcome: &Outcome) -> Option<Warning> {
    if point.cluster.protocol.is_leaderless() {
        return None;
    }
    let groups_led = |at: usize| outcome.groups_led.iter().map(|led| led[at]).sum::<u32>();
    let is_new_leader = |event: &Event| event.at_ns >= 0 && event.is_new_leader(&outcome.events);
    let moved = outcome.groups_led.iter().any(|[start, end]| end > start);
    if groups_led(0) > 0 && groups_led(1) == 0 {
        Some(Warning::NoLeader)
    } else {
        (moved || outcome.events.iter().any(is_new_leader)).then_some(Warning::LeaderChanged)
    }
}

/// Warns if figures show the load generator rather than the cluster: in an open loop when most of a response time is
/// the generator's own delay, in a closed loop when a client thread has no time to spare. One thread both sends and
/// receives, so late sends also mean late receipts.
fn generator_limited(point: &Point, outcome: &Outcome) -> Option<Warning> {
    let reason = if point.load.arrival.is_open() { sent_late(point, outcome) } else { busy_client(point, outcome) };
    Some(Warning::GeneratorLimited { reason: reason? })
}

fn sent_late(point: &Point, outcome: &Outcome) -> Option<String> {
    // Lingering batches are late on purpose.
    let linger = if point.batches_at_leader() { 0 } else { point.batch.linger.as_nanos() as u64 };
    let late = |&(name, quantile): &(&str, f64)| {
        let response = outcome.recording.response.value_at_quantile(quantile);
        let lag = outcome.recording.send_lag.value_at_quantile(quantile).saturating_sub(linger);
        let [of, lag_text] = [response, lag].map(|ns| time_text(ns as f64));
        is_mostly_lag(response, lag).then(|| format!("{lag_text} of a {name} of {of}"))
    };
    let late: Vec<String> = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99)].iter().filter_map(late).collect();
    (!late.is_empty()).then(|| format!("commands were sent late by {}", late.join(", ")))
}

/// Returns true if the load generator's own delay makes up most of a response time at the same percentile.
pub(crate) fn is_mostly_lag(response_ns: u64, lag_ns: u64) -> bool {
    lag_ns > response_ns / 2
}

fn busy_client(point: &Point, outcome: &Outcome) -> Option<String> {
    let busy = outcome.clients.busiest_cpu_ns as f64 / outcome.window_ns as f64;
    if busy > 0.9 {
        return Some(format!("a client thread was {:.0} % busy", busy * 100.0));
    }
    // Nodes that outnumber the cores must wait for one. The bottleneck is then the machine, and not the load generator.
    if point.nodes() > outcome.cores && point.started_replicas() > 0 {
        return None;
    }
    let share = outcome.client_core_wait().filter(|&share| share > MAX_CORE_WAIT)?;
    Some(format!("a client thread waited for a core {:.0} % of the time, and read responses late", share * 100.0))
}

/// Largest share of the window that a client thread may wait for a core; about the same share of answers is received late.
const MAX_CORE_WAIT: f64 = 0.1;

/// Warns if the mover of packets was the bottleneck: then it was measured, and not the cluster.
fn link_limited(point: &Point, outcome: &Outcome) -> Option<Warning> {
    let effort = outcome.packets.as_ref()?.effort?;
    let (busy, overrun) = (effort.busy(outcome.window_ns), effort.overrun);
    (busy > 0.9 && !point.cluster.wait.polls() || overrun > 0).then_some(Warning::LinkLimited { busy, overrun })
}

/// Warns about lost connections, refused strangers and malformed frames.
pub(super) fn disturbed(outcome: &Outcome) -> Option<Warning> {
    let counters = outcome.replicas.counters.plus(outcome.clients.counters);
    let frames: u64 = outcome.totals.iter().map(|stats| stats.malformed).sum();
    let (lost, strangers, malformed) = (counters.lost_connections, counters.strangers, counters.malformed + frames);
    (lost + strangers + malformed > 0).then_some(Warning::Disturbed { lost, strangers, malformed })
}

/// Checks Little's law: commands in flight equal throughput times the time that each takes.
fn littles_law(outcome: &Outcome) -> Option<Warning> {
    let tally = &outcome.recording.tally;
    // Commands that were given up were in flight, and have no service time.
    if tally.completed == 0 || tally.unanswered > 0 {
        return None;
    }
    let ratio = tally.service_sum_ns as f64 / tally.in_flight_ns as f64;
    (!(0.95..=1.05).contains(&ratio)).then_some(Warning::LittlesLaw { ratio })
}

/// Returns the commands answered in each whole second; a last, shorter interval would look like a drop.
fn completions(outcome: &Outcome) -> Vec<u64> {
    let whole = (outcome.window_ns / INTERVAL_NS) as usize;
    outcome.recording.intervals.iter().take(whole).map(|interval| interval.completed).collect()
}

/// Returns true if throughput stayed within a tenth of its median for half of the intervals in a row. Fewer than four
/// intervals always pass.
fn has_flat_stretch(completed: &[u64]) -> bool {
    let flat = |stretch: &[u64]| {
        let mut sorted = stretch.to_vec();
        sorted.sort_unstable();
        let median = sorted[sorted.len() / 2] as f64;
        // Chance alone moves a count by its square root.
        let tolerance = (median / 10.0).max(4.0 * median.sqrt());
        stretch.iter().all(|&count| (count as f64 - median).abs() <= tolerance)
    };
    completed.len() < 4 || completed.windows(completed.len().div_ceil(2)).any(flat)
}

/// Warns if frames were late by more than a tenth of the shortest one-way delay.
fn coarse_link(way_ns: u64, late_ns: u64) -> Option<Warning> {
    (way_ns > 0 && late_ns > way_ns / 10).then_some(Warning::CoarseLink { late_ns, way_ns })
}

fn cores_moved(round_trip_ns: [f64; 2]) -> Option<Warning> {
    let [before, after] = round_trip_ns;
    (before.min(after) > 0.0 && before.max(after) > 1.8 * before.min(after))
        .then_some(Warning::CoresMoved { round_trip_ns })
}

fn busy_machine(interference: Interference) -> Option<Warning> {
    interference.is_much().then_some(Warning::BusyMachine(interference))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_needed_are_mlperfs() {
        let needed: Vec<_> = PERCENTILES.iter().map(|&(_, quantile)| samples_needed(quantile)).collect();
        for (needed, published) in needed.iter().zip([23_886, 262_742, 2_651_000, 26_540_000]) {
            assert!((*needed as f64 / f64::from(published) - 1.0).abs() < 0.002, "{needed} {published}");
        }
    }

    #[test]
    fn a_flat_stretch_is_half_of_the_window() {
        let per_mille = |counts: &[u64]| counts.iter().map(|count| count * 1000).collect::<Vec<_>>();
        assert!(has_flat_stretch(&per_mille(&[10, 10, 10, 10])));
        assert!(has_flat_stretch(&per_mille(&[2, 5, 10, 10, 10, 10])), "it may settle late");
        assert!(!has_flat_stretch(&per_mille(&[10, 20, 40, 80, 160, 320])), "it never settles");
        assert!(!has_flat_stretch(&per_mille(&[10, 30, 10, 30, 10, 30])));
        assert!(has_flat_stretch(&[1, 90]), "too short to tell");
    }

    #[test]
    fn cores_that_moved_are_noticed() {
        assert_eq!(cores_moved([64.0, 70.0]), None);
        assert!(cores_moved([64.0, 300.0]).is_some());
    }
}
