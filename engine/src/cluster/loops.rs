//! The loops of replicas and clients: wait for frames, take a turn, send.

use std::io;
use std::num::NonZeroU64;
use std::thread::{self, JoinHandle};

use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::{Counters, Transport};
use rustix::thread::{CpuSet, sched_setaffinity, set_current_timer_slack};

use super::build::ReplicaWithLog;
use super::control::{Control, LOOK_NS};
use super::endpoint::{self, Endpoint, Shaped, Shaping};
use super::event::EventKind;
use super::faults::FaultInjector;
use super::log::Log;
use super::meter::Meter;
use super::node_report::NodeReport;
use super::orders::{Order, Orders, Shared};
use super::replica::Replica;
use crate::check::witness::ClientTrace;
use crate::client::{Client, Pace};
use crate::host::thread_cpu_ns;
use crate::measure::Recording;
use crate::process::error::DriveError;
use crate::replica::node::NodeStats;

/// State of a replica that outlives the thread that ran it.
pub(super) struct ReplicaEnd {
    pub(super) replica: Box<dyn Replica>,
    pub(super) meter: Meter,
    /// Endpoint to use again on `mem`; a socket endpoint ends with its connections.
    pub(super) endpoint: Option<Endpoint>,
    /// True if the replica led at its end, so that no new leader is noted when it returns.
    pub(super) led: bool,
}

/// Results of a client.
pub(super) struct ClientEnd {
    pub(super) recording: Option<Recording>,
    pub(super) traces: Vec<ClientTrace>,
    pub(super) meter: Meter,
}

impl ReplicaEnd {
    pub(super) fn report(&self) -> NodeReport {
        self.meter.report(self.replica.stats())
    }
}

impl ClientEnd {
    pub(super) fn report(&self) -> NodeReport {
        self.meter.report(NodeStats::default())
    }
}

/// Runs a replica until the point ends or the replica is told to die.
pub(super) fn run_replica(
    body: ReplicaWithLog,
    mut meter: Meter,
    led: bool,
    endpoint: Endpoint,
    id: NodeId,
    shared: &Shared,
) -> io::Result<ReplicaEnd> {
    let ReplicaWithLog { mut replica, mut log } = body;
    let clock = shared.control.clock();
    let mut run = |transport: &mut dyn Transport| {
        endpoint::over(shared.shaped.as_ref(), transport, |transport| {
            replica_loop(&mut *replica, log.as_mut(), &mut meter, transport, id, led, shared)
        })
    };
    let (endpoint, counters, (led, shaping)) = match endpoint {
        Endpoint::Mem(mut mem) => {
            let ran = run(&mut *mem)?;
            log.as_mut().map_or(Ok(()), |log| log.leave(clock, &mut *mem))?;
            (Some(Endpoint::Mem(mem)), Counters::default(), ran)
        }
        Endpoint::Socket(..) => {
            let mut transport = endpoint.join()?;
            let ran = run(&mut *transport)?;
            (None, transport.counters(), ran)
        }
    };
    let Shaping { lateness, counters: besides } = shaping;
    let besides = besides.plus(log.as_ref().map_or_else(Counters::default, Log::counters));
    meter.wrote(&log.map_or_else(Vec::new, |mut log| log.take_times()));
    meter.held(&lateness);
    meter.merged(replica.take_staleness().as_ref());
    meter.carry(counters.plus(besides));
    Ok(ReplicaEnd { replica, meter, endpoint, led })
}

/// Runs the replica's turns; returns whether it led in the last one.
fn replica_loop(
    replica: &mut dyn Replica,
    mut log: Option<&mut Log>,
    meter: &mut Meter,
    transport: &mut dyn Transport,
    id: NodeId,
    mut led: bool,
    shared: &Shared,
) -> io::Result<bool> {
    let control = &shared.control;
    let mut injector = FaultInjector::new(id, transport, shared);
    let mut knows_window = false;
    while !control.stopped() {
        let now = control.clock().now();
        let log_due = log.as_ref().map_or(Nanos::NEVER, |log| log.deadline());
        let deadline = replica.deadline().min(meter.deadline(now, control.window())).min(log_due);
        injector.link.recv(deadline, replica.inbox())?;
        if injector.obey(replica, log.as_deref_mut()).is_break() {
            break;
        }
        let now = control.clock().now();
        let cpu_ns = if cfg!(feature = "slowdown") { thread_cpu_ns() } else { 0 };
        if let Some(log) = &mut log {
            log.take(now, control.window(), &mut injector.link, replica)?;
        }
        if !knows_window && let Some(window) = control.window() {
            knows_window = true;
            replica.measure_staleness(window);
        }
        replica.turn(now);
        if let Some(log) = &mut log {
            log.give(now, &mut injector.link, replica)?;
        }
        injector.link.send(replica.transmits())?;
        let counters =
            || injector.link.counters().plus(log.as_ref().map_or_else(Counters::default, |log| log.counters()));
        if meter.turn(now, control.window(), counters, || (replica.stats(), replica.groups_led())) {
            let times = log.as_mut().map_or_else(Vec::new, |log| log.take_times());
            meter.wrote(&times);
            if let Some(stats_slot) = &shared.stats_slot {
                stats_slot.write(&meter.report(replica.stats()), replica.applied_slots(), &times);
            }
        }
        let leads = replica.leader() == Some(id);
        if leads && !led {
            control.note(EventKind::Leader, id);
        }
        led = leads;
        injector.after_turn(now, replica);
        if cfg!(feature = "slowdown") {
            slow_down(cpu_ns);
        }
    }
    Ok(led)
}

/// Spins for a tenth of the CPU time that the turn used; `began_cpu_ns` is the thread's CPU time at its start. CPU time
/// leaves out waits for a core, so that a turn that waited is not slowed down more.
fn slow_down(began_cpu_ns: u64) {
    let worked_cpu_ns = thread_cpu_ns();
    let until_cpu_ns = worked_cpu_ns + (worked_cpu_ns - began_cpu_ns) / 10;
    while thread_cpu_ns() < until_cpu_ns {
        std::hint::spin_loop();
    }
}

/// Runs a client until all its commands are answered or given up.
pub(super) fn run_client(
    client: Client,
    pace: impl FnOnce(Nanos) -> Pace,
    endpoint: Endpoint,
    shaped: Option<&Shaped>,
    orders: &Orders,
    control: &Control,
) -> io::Result<ClientEnd> {
    let mut transport = endpoint.join()?;
    let (mut end, Shaping { lateness, .. }) =
        endpoint::over(shaped, &mut *transport, |transport| client_loop(client, pace, transport, orders, control))?;
    end.meter.held(&lateness);
    Ok(end)
}

fn client_loop(
    mut client: Client,
    pace: impl FnOnce(Nanos) -> Pace,
    transport: &mut dyn Transport,
    orders: &Orders,
    control: &Control,
) -> io::Result<ClientEnd> {
    let mut meter = Meter::default();
    let mut ready = false;
    let mut pace = Some(pace);
    let mut begun = None;
    if let Some(slot) = control.slot() {
        client.show_in(slot);
    }
    while !control.stopped() && !client.finished(control.clock().now()) {
        let now = control.clock().now();
        let deadline = client.deadline().min(meter.deadline(now, begun));
        transport.recv(deadline, &mut client.inbox)?;
        let now = control.clock().now();
        if let Some((at, pace)) = control.begun().and_then(|at| Some((at, pace.take()?))) {
            begun = Some(at.window);
            client.start(pace(at.load_from), at.window, at.give_up_at);
        }
        while begun.is_some()
            && let Some(Order::Fault { kind, on }) = orders.take()
        {
            if client.set_fault(now, kind, on) {
                control.note(EventKind::of_fault(kind, on), client.id());
            }
        }
        client.turn(now);
        transport.send(client.transmits())?;
        if meter.turn(now, begun, || transport.counters(), Default::default) {
            control.take_past(&mut client);
        }
        if !ready && client.ready() {
            ready = true;
            control.client_is_ready();
        }
    }
    let now = control.clock().now();
    meter.turn(now, begun, || transport.counters(), Default::default);
    let traces = client.take_traces();
    let recording = client.end(now).map(|recorder| {
        let (recording, past) = recorder.end();
        control.add_past(past);
        recording
    });
    control.client_is_finished();
    // Keep the connections until the point ends: a replica that lost them while it is still measured would take that for a
    // fault.
    let mut unasked = Vec::new();
    while !control.stopped() {
        transport.recv(control.clock().now() + LOOK_NS, &mut unasked)?;
        unasked.clear();
    }
    Ok(ClientEnd { recording, traces, meter })
}

/// Starts a named thread, on `core` if one is given, with precise timers.
pub(crate) fn spawn<T: Send + 'static>(
    name: String,
    core: Option<usize>,
    body: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> JoinHandle<io::Result<T>> {
    let prepared = move || {
        // The kernel lets a thread oversleep by 50 us by default, too much for a client that paces its load. If either call
        // fails, only precision suffers.
        let _ = set_current_timer_slack(NonZeroU64::new(1));
        if let Some(core) = core {
            let mut cores = CpuSet::new();
            cores.set(core);
            let _ = sched_setaffinity(None, &cores);
        }
        body()
    };
    thread::Builder::new().name(name).spawn(prepared).expect("the system has room for another thread")
}

/// Waits for a thread and returns its result.
pub(crate) fn join<T>(handle: JoinHandle<io::Result<T>>) -> Result<T, DriveError> {
    let node = handle.thread().name().unwrap_or("a thread").to_owned();
    match handle.join() {
        Ok(Ok(end)) => Ok(end),
        Ok(Err(source)) => Err(DriveError::Transport { node, source }),
        Err(_panic) => Err(DriveError::Panicked { node }),
    }
}
