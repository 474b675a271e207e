//! Measures one run of one point on a fresh cluster, on real threads and a real transport or in virtual time.
//!
//! Each replica and each client has a thread, which loops: wait for frames, take a turn, send. The nodes share one process
//! or have a process each (`cluster.placement`); nothing else differs. With `cluster.threads = "shared"`, the nodes
//! of a core share one thread instead. [`measure`] starts the cluster, waits until it answers, loads it and stops it.
//! The thread that does so is called the conductor.
//!
//! Each folder imports only from those above it:
//!
//! | folder | content |
//! |---|---|
//! | `reports` | orders to the nodes, their events, and their measurements |
//! | `nodes` | builds replicas and clients |
//! | `faults` | the plan of faults, a running cluster as their target, and the outcome |
//! | `real` | threads and processes on a real transport |
//! | `virtual_time` | the same nodes, driven by a queue of events |
//! | `conductor`, `measured` | leads a cluster through its phases, and sums up its reports |
//! | [`counting`] | counts the instructions of a point in virtual time |

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use faults::running::SYSTEM_RUNNER;
use quorumbench_config::spec::SystemFacts;
pub use quorumbench_config::spec::{Fault, FaultKind, Target};
use quorumbench_config::spec::{Placement, Point, ProtocolName, Run};
use quorumbench_config::text::{program, thousands};
use quorumbench_machines::host;
use quorumbench_machines::packets::Network;
use quorumbench_machines::remote;
use quorumbench_node::measure::live::Live;
use quorumbench_transports::socket;

mod conductor;
pub mod counting;
pub mod faults;
mod measured;
pub mod nodes;
pub mod real;
pub mod reports;
mod virtual_time;

pub use conductor::PATIENCE;
use conductor::conduct;
pub use faults::OBSERVED;
pub(crate) use faults::downtime::LongestWait;
use faults::running::Cluster;
pub use faults::running::SystemRunner;
pub use faults::{FaultReport, Side, SplitReport, StopOutcome, StopReport};
pub use measured::Measured;
pub use nodes::build::Builder;
pub use nodes::footprint::Footprint;
pub use nodes::groups::{Groups, is_reachability, split};
pub use nodes::layout::CpuLayout;
pub use nodes::replica::Replica;
use nodes::setup::{NodeSetup, RecordOptions};
pub(crate) use quorumbench_machines::packets::LinkLine;
pub use quorumbench_machines::packets::{Effort, LinkCounts, PacketsReport, gain_privileges, mover, probe_packets};
pub use quorumbench_machines::process::child::{ChildError, set_program};
pub use quorumbench_machines::process::error::DriveError;
use real::processes::Processes;
pub use real::processes::node;
pub use real::processes::{NodeFailure, Process};
use real::threads::Threads;
pub use reports::connections::{Connection, Connections};
use reports::control::Control;
pub use reports::control::Phase;
pub use reports::event::has_election;
pub(crate) use reports::event::voters_up;
pub use reports::event::{Event, EventKind, VotersUp};
pub use reports::node_report::{Memory, Usage};
pub(crate) use reports::regions::RegionTimes;
pub use reports::stages::{StageTimes, Stages};
pub use reports::stalls::Stall;
pub(crate) use reports::stalls::StallCause;
pub use reports::system::{RecordedOperation, SystemReport, WatchEvent, WatcherReport};
pub(crate) use reports::utilisation::NodeUses;
pub use reports::utilisation::{NodeRole, NodeUse};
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

/// Runs `point` once, on a fresh cluster, with all randomness from `seed`.
///
/// A point on the transport `sim` runs in virtual time, on this thread, and its faults do too.
///
/// Setting `interrupted` ends the run early, with [`DriveError::Interrupted`]. `progress` is called every few milliseconds,
/// on the calling thread.
///
/// # Errors
/// [`DriveError`]; no thread, no process and no socket is left behind. A point that observes faults, or has a rolling restart,
/// keeps its results, and has the error in [`Measured::failure`].
pub fn measure(
    point: &Point,
    run: Run,
    seed: u64,
    faults: &[Fault],
    Extras { traced, live }: Extras,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Measured, DriveError> {
    check_runnable(point, faults)?;
    // A check compares whole values.
    let point = &point.with_whole_values_if(traced);
    let record = RecordOptions {
        trace: traced,
        // The operator of a running cluster may bring faults about.
        timeline: !faults.is_empty() || point.observes_faults(),
        fates: faults.iter().any(|fault| matches!(fault.kind, FaultKind::Split { .. })),
        live: live.is_some(),
        restarts: faults.iter().any(|fault| fault.returns() && fault.target != Target::Client),
    };
    tcp_congestion(point)?;
    let mut control = Control::new(real::head_start::clock(point));
    control.live = live;
    begin_preloading(point, &control)?;
    if record.restarts && !point.remembers() {
        return Err(DriveError::Blank);
    }
    let footprint = Footprint::of(point, run);
    let layout = CpuLayout::of(point);
    let mut setups = NodeSetup::all(point, seed, record, &layout.clone().unwrap_or_default());
    for setup in &mut setups {
        setup.footprint = footprint;
        setup.log_room = nodes::footprint::LogRoom::of(point, run);
    }
    let _pages = real::pages::SmallPages::of(point);
    let network = Network::of(point, seed, control.clock())?;
    let goes_on = &mut || {
        progress(Phase::Starting);
        !interrupted.load(Ordering::Relaxed)
    };
    let system = SYSTEM_RUNNER.first().filter(|_| point.cluster.protocol.is_system());
    let run = system.map_or(Ok(run), |info| (info.fit)(point, run, goes_on))?;
    let mut cluster: Box<dyn Cluster> = match system {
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
    Measured::of(point, faults, cluster.end()?, conducted, &control, layout)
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
pub fn feed_replica(point: &Point, frames: &[quorumbench_protocols::Frame]) {
    use quorumbench_protocols::Nanos;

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
        (DriveError::NoAnswer { waited }, Some(SystemFacts { connections_key: Some(key), .. })) => {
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
