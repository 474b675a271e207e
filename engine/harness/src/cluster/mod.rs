//! Measures one run of one point on a fresh cluster, on real threads and a real transport or in virtual time.
//!
//! Each replica and each client has a thread, which loops: wait for frames, take a turn, send. The nodes share one process
//! or have a process each (`cluster.placement`); nothing else differs. With `cluster.threads = "shared"`, the nodes
//! of a core share one thread instead. [`measure`] starts the cluster, waits until it answers, loads it and stops it.
//! The thread that does so is called the conductor.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use quorumbench_node::measure::live::Live;
use quorumbench_node::measure::{OperationRecording, Window};
use quorumbench_protocols::Nanos;
use quorumbench_transports::socket;

use crate::check::witness::Trace;
use crate::host;
use crate::packets::Network;
use crate::registry::{self, SystemInfo};
use crate::remote::{self, HostsReport};
use crate::spec::{Placement, Point, ProtocolName, Run};
use crate::text::{program, thousands};

pub use crate::spec::{Fault, FaultKind, Target};

pub mod counting;
pub(crate) mod faults;
pub(crate) mod nodes;
pub(crate) mod real;
pub(crate) mod reports;
mod virtual_time;

pub use crate::packets::{Effort, LinkCounts, LinkLine, PacketsReport, gain_privileges, mover, probe_packets};
pub use crate::process::child::{ChildError, set_program};
pub use crate::process::error::DriveError;
pub use faults::OBSERVED;
pub use faults::downtime::LongestWait;
pub use faults::outcome::Outcome;
use faults::running::Cluster;
pub(crate) use faults::running::StartCluster;
use faults::{FaultPlan, Pacer, Progress};
pub use faults::{FaultReport, Side, SplitReport};
pub(crate) use nodes::build::Builder;
pub use nodes::footprint::Footprint;
pub use nodes::groups::{Groups, is_heartbeat, split};
pub use nodes::layout::CpuLayout;
pub use nodes::replica::Replica;
use nodes::setup::{NodeSetup, RecordOptions};
use real::processes::Processes;
pub use real::processes::node;
pub(crate) use real::processes::{NodeFailure, Process};
pub use real::sharing::QuotaUse;
use real::sharing::{MachineTimes, MachineUse};
use real::threads::Threads;
pub use reports::connections::{Connection, Connections};
pub use reports::control::Phase;
use reports::control::{Begun, Control};
pub use reports::event::{Event, EventKind, VotersUp};
pub(crate) use reports::event::{has_election, voters_up};
pub use reports::node_report::{Memory, Usage};
pub(crate) use reports::regions::RegionTimes;
pub use reports::stages::{StageTimes, Stages};
pub use reports::stalls::{Stall, StallCause};
pub(crate) use reports::system::{RecordedOperation, SystemReport, WatchEvent, WatcherReport};
pub use reports::utilisation::{NodeRole, NodeUse, NodeUses};
pub use reports::work::Work;
use virtual_time::World;

/// Optional records of a run, besides its figures.
#[derive(Clone, Debug, Default)]
pub struct Extras {
    /// True to record every request, answer and applied command, for verification.
    pub traced: bool,
    /// Counters that clients update while they run; unused in virtual time.
    pub live: Option<Arc<Live>>,
}

/// Time limit for a fresh cluster to answer its first request, and for clients to end after their own deadline.
pub const PATIENCE: Duration = Duration::from_secs(15);

/// Time between two checks whether a cluster is ready, has had the answers that a point waits for, or has finished.
const POLL_NS: u64 = 1_000_000;

/// Runs `point` once, on a fresh cluster, with all randomness from `seed`.
///
/// A point on the transport `sim` runs in virtual time, on this thread, and its faults do too.
///
/// Setting `interrupted` ends the run early, with [`DriveError::Interrupted`]. `progress` is called every few milliseconds,
/// on the calling thread.
///
/// # Errors
/// [`DriveError`]; no thread, no process and no socket is left behind.
pub fn measure(
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Outcome, DriveError> {
    measure_with(point, run, seed, faults, Extras::default(), interrupted, progress).map(|(outcome, _)| outcome)
}

/// Measures like [`measure`]; if `traced`, also returns every request, answer and applied command, for verification.
///
/// # Errors
/// As [`measure`].
pub fn measure_and_trace(
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    traced: bool,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<(Outcome, Trace), DriveError> {
    measure_with(point, run, seed, faults, Extras { traced, live: None }, interrupted, progress)
}

/// Measures like [`measure`], with [`Extras`]. The trace is empty unless `traced` is set.
///
/// # Errors
/// As [`measure`].
pub fn measure_with(
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    extras: Extras,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<(Outcome, Trace), DriveError> {
    measure_placed(point, run, seed, faults, extras, interrupted, progress).map(|all| (all.outcome, all.trace))
}

/// All results of one run of one point.
#[doc(hidden)]
pub struct Measured {
    pub outcome: Outcome,
    pub trace: Trace,
    /// The slots that all groups decided in the window.
    pub slots: u64,
    /// `None` unless the point ran over several hosts.
    pub hosts: Option<HostsReport>,
    pub stalls: Vec<Stall>,
    /// `None` if no command was due.
    pub stages: Option<Stages>,
    pub nodes: NodeUses,
    /// Empty unless the nodes crossed a real network, or one that emulates packets.
    pub connections: Vec<Connection>,
    /// `None` unless the point pinned its threads on this machine.
    pub layout: Option<CpuLayout>,
    /// `None` unless a CPU quota throttled this machine's nodes.
    pub quota: Option<QuotaUse>,
    /// The work of each replica, with its CPU time without polling.
    pub work: Vec<(Work, u64)>,
    pub regions: Vec<RegionTimes>,
    /// `None` for a load without keys.
    pub operations: Option<OperationRecording>,
    /// The longest outage that no fault began.
    pub other_outage: Option<quorumbench_node::measure::Outage>,
    /// `None` for a point that can have no faults.
    pub longest_wait: Option<LongestWait>,
    /// The measurements of each node that only its family reads.
    pub(crate) notes: Vec<Vec<u8>>,
    /// The protocol's own counters, for each node.
    pub counts: Vec<quorumbench_node::replica::node::Counts>,
    /// The elections that replicas won in the window, in all groups, since their last restart.
    pub(crate) elections: u64,
    /// The longest wait of a sampled turn for its sync.
    pub(crate) longest_sync_ns: u64,
    pub(crate) peer_traffic: reports::peer_traffic::PeerTraffic,
    /// `None` unless the point's protocol is a system.
    pub(crate) system: Option<SystemReport>,
    /// The error for which these results are only partial.
    pub failure: Option<DriveError>,
}

/// Measures like [`measure_with`], and also reports on hosts and stalls.
pub fn measure_placed(
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    extras: Extras,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Measured, DriveError> {
    let mut measured = measure_partly(point, run, seed, faults, extras, interrupted, progress)?;
    measured.failure.take().map_or(Ok(measured), Err)
}

/// Measures like [`measure_placed`]. A point that observes faults cannot be repeated, so it keeps its results after a failure.
pub fn measure_partly(
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    Extras { traced, live }: Extras,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Measured, DriveError> {
    check_runnable(point, faults)?;
    let fates = faults.iter().any(|fault| matches!(fault.kind, FaultKind::Split { .. }));
    let restarts = faults.iter().any(|fault| fault.returns() && fault.target != Target::Client);
    // The operator of a running cluster may bring faults about.
    let timeline = !faults.is_empty() || point.observes_faults();
    let record = RecordOptions { trace: traced, timeline, fates, live: live.is_some(), restarts };
    tcp_congestion(point)?;
    let mut control = Control::new(real::head_start::clock(point));
    control.live = live;
    begin_preloading(point, &control)?;
    if restarts && !point.remembers() {
        return Err(DriveError::Blank);
    }
    let footprint = Footprint::of(point, run);
    let layout = CpuLayout::of(point);
    let mut setups = NodeSetup::all(point, seed, record, &layout.clone().unwrap_or_default());
    setups.iter_mut().for_each(|setup| setup.footprint = footprint);
    let _pages = real::pages::SmallPages::of(point);
    let network = Network::of(point, seed, control.clock())?;
    let goes_on = &mut || {
        progress(Phase::Starting);
        !interrupted.load(Ordering::Relaxed)
    };
    let mut cluster: Box<dyn Cluster> = match point.cluster.protocol.info().system {
        Some(info) => (info.start)(point, run, &setups, &control, network, goes_on)?,
        None if point.is_virtual() => Box::new(World::new(point, seed, faults, record, &control, goes_on)),
        None if point.cluster.placement == Placement::Threads => {
            Box::new(Threads::start(point, &setups, &control, network)?)
        }
        None => Box::new(Processes::start(point, &setups, &control, network)?),
    };
    let mut conduct = || conduct(&mut *cluster, point, run, seed, faults, interrupted, progress);
    let conducted = if point.is_virtual() {
        // Nodes run on this thread, and their panic must end only this point, as that of a thread does.
        catch_unwind(AssertUnwindSafe(conduct)).map_err(|_| DriveError::Panicked { node: "a node".into() })?
    } else {
        conduct()
    };
    let conducted = conducted.map_err(|error| of_guest(point.cluster.protocol, error))?;
    let Conducted { machine, window_closed, plan, is_cut_short } = conducted;
    let mut report = cluster.end()?;
    let failure = match report.failure.take() {
        Some(error) if !point.observes_faults() => return Err(error),
        None if is_cut_short && !point.lasts_until_stopped() => Some(DriveError::Interrupted),
        failure => failure,
    };
    // This process may run on none of the hosts.
    let has_no_node = report.hosts.is_some() && !point.cluster.protocol.info().has_clients_here;
    let process_cpu_ns = if has_no_node { 0 } else { machine.process_cpu_ns } + report.elsewhere_cpu_ns;
    let hosts = report.hosts.clone();
    let reports::stalls::Stalls(stalls) = report.nodes.iter().map(|node| &node.stalls).collect();
    let notes = report.nodes.iter_mut().map(|node| std::mem::take(&mut node.notes)).collect();
    let counts = report.nodes.iter().map(|node| node.counts.clone()).collect();
    let peer_traffic = report
        .nodes
        .iter()
        .map(|node| node.peer_traffic)
        .reduce(reports::peer_traffic::PeerTraffic::plus)
        .unwrap_or_default();
    let longest_wait = control.longest_wait().zip(control.window());
    let regions = RegionTimes::all(point, &report.nodes);
    let work =
        report.nodes.iter().take(point.replica_nodes()).map(|node| (Work::of(node), node.usage.cpu_ns)).collect();
    let operations = report.take_operations();
    let (mut outcome, trace) = report.outcome(point, plan, &control).ok_or(DriveError::Interrupted)?;
    let has_election = outcome.events.iter().any(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
    let stages = Stages::of(point, &report.nodes, &outcome.recording, faults.is_empty() && !has_election);
    let nodes = NodeUses::of(point, &report.nodes, outcome.window_ns);
    let connections = Connection::all(point, &report.nodes, hosts.as_ref().map_or(0, |hosts| hosts.clock_error_ns));
    let other_outage = outcome.other_outage(point, longest_wait);
    let longest_wait = outcome.longest_wait(point, report.longest_wait_ns);
    if !point.is_virtual() {
        let mover_cpu_ns =
            outcome.packets.as_ref().and_then(|packets| packets.effort).map_or(0, |effort| effort.cpu_ns);
        let (interference, cores) = match &hosts {
            Some(hosts) => (hosts.interference, hosts.cores),
            None => {
                (machine.interference(layout.as_ref(), &nodes, process_cpu_ns + mover_cpu_ns), host::core_ids().len())
            }
        };
        outcome = Outcome { process_cpu_ns, interference, cores, window_closed, ..outcome };
    }
    let is_here = !point.is_virtual() && hosts.is_none();
    let quota = if is_here { machine.quota(process_cpu_ns, outcome.window_ns) } else { None };
    Ok(Measured {
        outcome,
        layout,
        quota,
        trace,
        slots: report.slots(point),
        hosts,
        stalls,
        stages,
        nodes,
        connections,
        work,
        regions,
        operations,
        other_outage,
        longest_wait,
        notes,
        counts,
        elections: report.elections(),
        longest_sync_ns: report.longest_sync_ns(),
        peer_traffic,
        system: report.system,
        failure,
    })
}

fn check_runnable(point: &Point, faults: &[Fault]) -> Result<(), DriveError> {
    if let Some(why) = point.cluster.protocol.info().missing() {
        return Err(DriveError::at("cluster.protocol")(std::io::Error::other(why)));
    }
    if point.observes_faults() && !faults.is_empty() {
        return Err(DriveError::at("faults")(std::io::Error::other("none is injected into a user's own cluster")));
    }
    Ok(())
}

/// Tells the display how many keys are to be written, unless this machine has no memory for them.
fn begin_preloading(point: &Point, control: &Control) -> Result<(), DriveError> {
    let keys = point.preloaded_keys();
    let preloads_replicas = point.cluster.protocol.info().preloads_replicas;
    let copies = if preloads_replicas { point.holders() as u64 } else { 1 };
    control.live.iter().for_each(|live| live.begin_preloading(keys * copies));
    let is_here = keys > 0 && preloads_replicas && point.cluster.placement != Placement::Hosts;
    let Some(free) = is_here.then(host::doctor::available_bytes).flatten() else { return Ok(()) };
    let fit = free / point.bytes_per_preloaded_key() as u64;
    if fit >= keys {
        return Ok(());
    }
    let [fit, keys] = [fit, keys].map(|count| thousands(count as f64));
    Err(DriveError::at("load.preload")(std::io::Error::other(format!(
        "only {fit} of {keys} keys fit into this machine's free memory; lower `load.keys` or `load.preload_limit`"
    ))))
}

/// Gives replica 0 one frame in each heartbeat.
#[cfg(feature = "fuzzing")]
pub(crate) fn feed_replica(point: &Point, frames: &[quorumbench_protocols::Frame]) {
    let storage = quorumbench_node::replica::node::StorageMode::Immediate;
    let mut replica = nodes::build::build(point, quorumbench_protocols::NodeId(0), 1, storage);
    replica.turn(Nanos(1));
    for (step, frame) in (1..).zip(frames) {
        replica.inbox().push(frame.clone());
        replica.turn(Nanos(step * point.cluster.heartbeat.as_nanos() as u64));
        replica.transmits().clear();
    }
}

/// Adds the causes that only a protocol from elsewhere has to a lack of answers.
fn of_guest(protocol: ProtocolName, error: DriveError) -> DriveError {
    match (&error, protocol.info().system) {
        (DriveError::NoAnswer { waited }, Some(SystemInfo { connections_key: Some(key), .. })) => {
            DriveError::at(protocol.name())(std::io::Error::other(format!(
                "its members are up, but did not respond on all connections within {} s; if they have a fixed number of \
                 threads, set `{protocol}.{key}` below that",
                waited.as_secs()
            )))
        }
        (DriveError::NoAnswer { waited }, Some(system)) => {
            let setting = system.connection_limit.unwrap_or("its connection limit");
            DriveError::at(protocol.name())(std::io::Error::other(format!(
                "its members are up, but did not accept the connections of all clients within {} s; lower \
                 `load.clients`, or raise {setting} or the limit of open files (`ulimit -n`)",
                waited.as_secs()
            )))
        }
        (DriveError::NoAnswer { waited } | DriveError::NoVirtualAnswer { waited }, _) if protocol.is_guest() => {
            DriveError::at(protocol.name())(std::io::Error::other(format!(
                "no replica responded to a client within {} s; perhaps `cluster.heartbeat` or \
                 `cluster.election_timeout` is shorter than a round trip, or the protocol has a bug, which `{} sim \
                 --protocol {protocol}` looks for",
                waited.as_secs(),
                program::command()
            )))
        }
        _ => error,
    }
}

/// Returns the congestion control of a point's TCP sockets; `None` without TCP.
///
/// # Errors
/// The configured congestion control is missing, or not permitted to this user.
pub fn tcp_congestion(point: &Point) -> Result<Option<String>, DriveError> {
    match remote::of(point) {
        _ if !point.cluster.transport.is_tcp() || !point.cluster.protocol.info().uses_transports => Ok(None),
        // Nodes on other hosts check theirs when they start.
        Some(hosts) => Ok(Some(hosts.tcp_congestion(point))),
        None => socket::congestion_of(&point.transport_options.congestion)
            .map(Some)
            .map_err(DriveError::at("`transport.congestion`")),
    }
}

/// Observations of the conductor.
struct Conducted {
    machine: MachineUse,
    window_closed: SystemTime,
    plan: FaultPlan,
    /// True if an interruption or an error has closed the window.
    is_cut_short: bool,
}

/// Leads a started cluster through its phases.
fn conduct(
    cluster: &mut dyn Cluster,
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Conducted, DriveError> {
    let clients = point.load.clients;
    let keeps_results = point.observes_faults();
    let mut wait = |cluster: &mut dyn Cluster, phase: Phase, until: &mut Until<'_>| {
        while let Some(again_at) = until(cluster)? {
            if interrupted.load(Ordering::Relaxed) && !(keeps_results && phase.is_measured()) {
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
    };

    // The time before the nodes started does not count: hosts may be far away, or have been busy with another point.
    let (mut limit, mut preloaded) = (Nanos::ZERO, None);
    wait(cluster, Phase::Starting, &mut |cluster| {
        let keys = cluster.control().preloaded_keys();
        if preloaded.replace(keys) != Some(keys) {
            limit = cluster.now() + PATIENCE.as_nanos() as u64;
        }
        match cluster.now() >= limit {
            true if point.is_virtual() => Err(DriveError::NoVirtualAnswer { waited: PATIENCE }),
            true => Err(DriveError::NoAnswer { waited: PATIENCE }),
            false => Ok((cluster.control().clients_ready() < clients).then_some(limit)),
        }
    })?;

    let load_from = cluster.now() + cluster.first_lead_ns();
    let from = load_from + run.warmup.as_nanos() as u64;
    let mut window = Window { from, until: from + run.duration.as_nanos() as u64 };
    let mut give_up_at = window.until + drain_limit_ns(point);
    let mut pacer = Pacer::of(point, window, cluster.control());
    cluster.begin(Begun { load_from, window, give_up_at });
    wait(cluster, Phase::WarmingUp, &mut |cluster| Ok((cluster.now() < window.from).then_some(window.from)))?;

    let before = MachineTimes::read();
    let mut plan = FaultPlan::new(faults, point, window, seed);
    let mut is_cut_short = false;
    if pacer.is_some() || keeps_results {
        let mut progress = Progress::Waiting;
        wait(cluster, Phase::Measuring, &mut |cluster| {
            let now = cluster.now();
            is_cut_short =
                keeps_results && (interrupted.load(Ordering::Relaxed) || cluster.load_stopped_at().is_some());
            if is_cut_short {
                return Ok(None);
            }
            let Some(pacer) = &mut pacer else { return Ok((now < window.until).then_some(window.until)) };
            progress = pacer.progress(now, &plan, cluster.control());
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
        let until = cluster.now() + cluster.lead_ns() + if is_out_of_service { drain_limit_ns(point) } else { 0 };
        let until = cluster.load_stopped_at().unwrap_or(until);
        if until < window.until {
            window.until = until;
            if is_out_of_service || is_cut_short {
                give_up_at = until + drain_limit_ns(point);
            }
            cluster.begin(Begun { load_from, window, give_up_at });
        }
    }
    wait(cluster, Phase::Measuring, &mut |cluster| {
        let now = cluster.now();
        plan.turn(now, cluster)?;
        Ok((now < window.until).then_some(window.until.min(plan.next_at(now))))
    })?;
    let (window_closed, machine) = (SystemTime::now(), MachineTimes::read().since(&before));

    wait(cluster, Phase::Draining, &mut |cluster| {
        let now = cluster.now();
        plan.turn(now, cluster)?;
        if now
            > (give_up_at + PATIENCE.as_nanos() as u64)
                .max(window.until + 1 + nodes::client::max_drain(point).as_nanos() as u64)
        {
            return Err(DriveError::Stuck { waited: PATIENCE });
        }
        let again_at = plan.next_at(now).min(if now < give_up_at { give_up_at } else { Nanos::NEVER });
        // The clients of a paced point would wait for their last responses until its duration is over.
        let is_stopped = interrupted.load(Ordering::Relaxed) || cluster.load_stopped_at().is_some();
        let is_abandoned = keeps_results && is_stopped && now > window.until + 2 * drain_limit_ns(point);
        Ok((cluster.control().clients_finished() < clients && !is_abandoned).then_some(again_at))
    })?;
    Ok(Conducted { machine, window_closed, plan, is_cut_short })
}

/// Condition that ends a phase: returns the latest time to check again, or `None` when the phase is over. Steps with a due
/// time, such as faults, must not wait for the next tick.
type Until<'a> = dyn FnMut(&mut dyn Cluster) -> Result<Option<Nanos>, DriveError> + 'a;

/// Returns how long clients wait for answers after the window: long enough for a resend to be answered, or a recovery.
fn drain_limit_ns(point: &Point) -> u64 {
    let longest =
        registry::families().map(|family| (family.settling_time)(point)).fold(point.load.resend, Duration::max);
    (2 * longest).max(Duration::from_secs(2)).max(point.load.timeout.unwrap_or_default()).as_nanos() as u64
}

#[cfg(test)]
mod tests;
