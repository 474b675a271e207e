//! The loop of a node with a thread of its own: wait for frames, take a turn.

use std::io;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::thread::JoinHandle;

use parking_lot::Mutex;
use quorumbench_config::spec::{Placement, Point};
use quorumbench_config::threading::spawn_named;
use quorumbench_machines::host::{self, NodeCpus};
use quorumbench_machines::process::error::DriveError;
use quorumbench_protocols::NodeId;
use quorumbench_transports::{Counters, Transport, helpers};
use rustix::thread::set_current_timer_slack;

use super::endpoint::{self, Endpoint, Shaping};
use super::turns::{RunningClient, RunningNode, RunningReplica};
use crate::cluster::faults::FaultInjector;
use crate::cluster::nodes::log::Log;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{Orders, Shaped, Shared, StatsSlot};

impl Shared {
    pub fn new(point: &Point, setup: NodeSetup, control: Control) -> Arc<Self> {
        let may_be_killed = setup.record.timeline && point.cluster.placement != Placement::Threads;
        Arc::new(Self {
            orders: Orders::default(),
            status: setup.record.timeline.then(Mutex::default),
            sends_trace: may_be_killed && setup.record.trace,
            stats_slot: may_be_killed.then(StatsSlot::default),
            nodes: point.nodes(),
            shaped: Shaped::of(point, setup, control.clock()),
            control,
        })
    }
}

/// State of a replica that outlives the thread that ran it.
pub(crate) struct ReplicaEnd {
    /// The replica, without its log.
    pub(crate) node: Box<RunningReplica>,
    /// Endpoint to use again on `mem`; a socket endpoint ends with its connections.
    pub(crate) endpoint: Option<Endpoint>,
}

/// Runs a replica until the point ends or the replica is told to die.
pub(crate) fn run_replica(
    mut node: RunningReplica,
    endpoint: Endpoint,
    id: NodeId,
    shared: &Shared,
) -> io::Result<ReplicaEnd> {
    let mut run = |transport: &mut dyn Transport| {
        endpoint::over(shared.shaped.as_ref(), transport, |transport| replica_loop(&mut node, transport, id, shared))
    };
    let (endpoint, counters, ((), shaping)) = match endpoint {
        Endpoint::Mem(mut mem) => {
            let ran = run(&mut *mem)?;
            mem.set_connected(false);
            node.log.as_mut().map_or(Ok(()), |log| log.leave(shared.control.clock(), &mut *mem))?;
            (Some(Endpoint::Mem(mem)), Counters::default(), ran)
        }
        Endpoint::Socket { .. } => {
            let mut transport = endpoint.join()?;
            let ran = run(&mut *transport)?;
            node.meter.datagram_bytes = transport.datagram_bytes();
            (None, transport.counters(), ran)
        }
    };
    let Shaping { lateness, counters: besides } = shaping;
    let besides = besides.plus(node.log.as_ref().map_or_else(Counters::default, Log::counters));
    let meter = &mut node.meter;
    meter.wrote(&node.log.take().map_or_else(Vec::new, |mut log| log.take_times()));
    meter.held(&lateness);
    meter.merged(node.replica.take_staleness().as_ref());
    meter.carry(counters.plus(besides));
    Ok(ReplicaEnd { node: Box::new(node), endpoint })
}

fn replica_loop(
    node: &mut RunningReplica,
    transport: &mut dyn Transport,
    id: NodeId,
    shared: &Shared,
) -> io::Result<()> {
    let clock = shared.control.clock();
    let mut injector = FaultInjector::new(id, transport, shared);
    while !shared.control.stopped() {
        injector.link.recv(node.deadline(clock.now()), node.inbox())?;
        injector.count(node.inbox());
        if injector.obey(&mut *node.replica, node.log.as_mut()).is_break() {
            return Ok(());
        }
        let now = clock.now();
        node.turn(now, &mut injector.link)?;
        injector.after_turn(now, &mut *node.replica);
    }
    node.read_meter(clock.now(), &injector.link);
    Ok(())
}

/// Returns the work of a client's thread, which lasts until the point ends.
pub fn client_body<J: FnOnce() -> io::Result<Box<dyn Transport>>>(
    point: &Point,
    setup: NodeSetup,
    join: J,
    shared: Arc<Shared>,
) -> impl FnOnce() -> io::Result<NodeReport> + use<J> {
    let mut node = Box::new(RunningClient::new(point, setup, shared.clone()));
    move || {
        let clock = shared.control.clock();
        let mut transport = join()?;
        let ((), shaping) = endpoint::over(shared.shaped.as_ref(), &mut *transport, |transport| {
            while !shared.control.stopped() {
                transport.recv(node.deadline(clock.now()), node.inbox())?;
                node.turn(clock.now(), transport)?;
            }
            Ok(())
        })?;
        node.meter.datagram_bytes = transport.datagram_bytes();
        drop(transport);
        node.meter.held(&shaping.lateness);
        Ok(node.report())
    }
}

/// Starts a named thread on its CPU, with precise timers.
pub fn spawn<T: Send + 'static>(
    name: String,
    cpus: NodeCpus,
    body: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let prepared = move || {
        // The kernel lets a thread oversleep by 50 us by default, too much for a client that paces its load. If the call
        // fails, only precision suffers.
        let _ = set_current_timer_slack(NonZeroU64::new(1));
        if let Some(own) = cpus.own {
            helpers::run_on(host::cpu_set(&cpus.log.map_or_else(host::core_ids, |log| vec![log])));
            host::pin_to(&[own]);
        }
        body()
    };
    spawn_named(name, prepared).expect("the system can start another thread")
}

/// Waits for the thread of one node and returns its result.
pub fn join<T>(handle: JoinHandle<io::Result<T>>) -> Result<T, DriveError> {
    let node = name(&handle);
    join_unless_panicked(handle)?.map_err(DriveError::at(&node))
}

/// Waits for a thread and returns what it returned.
pub(crate) fn join_unless_panicked<T>(handle: JoinHandle<T>) -> Result<T, DriveError> {
    let node = name(&handle);
    handle.join().map_err(|_panic| DriveError::Panicked { node })
}

fn name<T>(handle: &JoinHandle<T>) -> String {
    handle.thread().name().unwrap_or("a thread").to_owned()
}
