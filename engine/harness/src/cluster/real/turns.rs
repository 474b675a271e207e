//! The turns of replicas and clients in real time, on their own thread or a shared one.

use std::io;
use std::sync::Arc;

use quorumbench_config::spec::{MachineName, Point};
use quorumbench_machines::host::thread_cpu_ns;
use quorumbench_node::client::{Client, Pace};
use quorumbench_node::load::packing::Unpacker;
use quorumbench_node::measure::Window;
use quorumbench_node::replica::node::{NodeStats, TurnWork};
use quorumbench_protocols::{Frame, Nanos, NodeId, PeerSet, Transmit};
use quorumbench_transports::{ConnectionChange, Counters, Transport};

use super::head_start::HeadStart;
use crate::cluster::faults::set_client_fault;
use crate::cluster::nodes::build::ReplicaWithLog;
use crate::cluster::nodes::log::Log;
use crate::cluster::nodes::replica::Replica;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::connections::ConnectionMeter;
use crate::cluster::reports::control::IDLE_LOOK_NS;
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::meter::Meter;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{Order, Shared};
use crate::cluster::reports::peer_traffic::PeerTraffic;
use crate::cluster::reports::stalls::{StallCause, StallWatch, Turn};
use crate::cluster::reports::work;

/// A node between two turns. Its thread fills the inbox, and takes a turn then or at the deadline.
pub(crate) trait RunningNode {
    fn inbox(&mut self) -> &mut Vec<Frame>;

    fn deadline(&self, now: Nanos) -> Nanos;

    /// Handles the inbox, and sends what follows from it.
    fn turn(&mut self, now: Nanos, transport: &mut dyn Transport) -> io::Result<()>;

    /// Lets the meter take a reading if one is due, and publishes it. Every turn does so. Call it once more when the point is
    /// over, because a thread that stood still may have missed the end of the window.
    fn read_meter(&mut self, now: Nanos, transport: &dyn Transport);

    /// Returns the node's results, once the point is over.
    fn report(self: Box<Self>) -> NodeReport;
}

/// A replica with its log and its meter.
pub(crate) struct RunningReplica {
    pub(crate) replica: Box<dyn Replica>,
    pub(crate) log: Option<Log>,
    pub(crate) meter: Meter,
    /// True if the replica led in its last turn, so that no new leader is noted.
    pub(crate) led: bool,
    id: NodeId,
    /// The window as of the last turn.
    window: Option<Window>,
    /// The connections that changed in the last turn. The replica takes another at once for them.
    changes: Vec<ConnectionChange>,
    /// Buffer, reused each turn.
    control_frames: Vec<Transmit>,
    unpacker: Unpacker,
    connections: ConnectionMeter,
    watch: StallWatch,
    head_start: HeadStart,
    /// False for the machine `null`, whose commands explain no stall.
    has_state: bool,
    /// The replicas of other regions; `None` if no [`PeerTraffic`] is counted.
    remote: Option<PeerSet>,
    shared: Arc<Shared>,
}

impl RunningReplica {
    pub(crate) fn new(
        point: &Point,
        body: ReplicaWithLog,
        meter: Meter,
        led: bool,
        id: NodeId,
        shared: Arc<Shared>,
    ) -> Self {
        let ReplicaWithLog { mut replica, log } = body;
        if point.packs_frames() && point.relays().is_none() {
            replica.pack_frames(point.transport_options.gather_threshold);
        }
        let has_state = point.cluster.machine != MachineName::Null;
        let watch = StallWatch::new(id.0, point.storage.linger.as_nanos() as u64);
        let head_start = HeadStart::of(point, id, shared.control.begun().is_none());
        let remote = PeerTraffic::remote_replicas(point, id);
        Self {
            replica,
            log,
            meter,
            led,
            id,
            window: None,
            changes: Vec::new(),
            control_frames: Vec::new(),
            unpacker: Unpacker::default(),
            connections: ConnectionMeter::new(point),
            watch,
            head_start,
            has_state,
            remote,
            shared,
        }
    }
}

impl RunningNode for RunningReplica {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        self.replica.inbox()
    }

    fn deadline(&self, now: Nanos) -> Nanos {
        if !self.changes.is_empty() {
            return now;
        }
        let log_due = self.log.as_ref().map_or(Nanos::NEVER, Log::deadline);
        let log_due = self.watch.deadline().min(log_due);
        self.head_start
            .global(self.replica.deadline())
            .min(self.meter.deadline(now, self.shared.control.window()))
            .min(log_due)
    }

    fn turn(&mut self, now: Nanos, transport: &mut dyn Transport) -> io::Result<()> {
        let Self { replica, log, meter, watch, head_start, has_state, shared, .. } = self;
        let window = shared.control.window();
        let clock = shared.control.clock();
        self.connections.turn(now, window, transport);
        watch.begin(now, thread_cpu_ns);
        let cpu_ns = if cfg!(feature = "slowdown") { thread_cpu_ns() } else { 0 };
        if let Some(log) = log {
            log.take(now, window, transport, &mut **replica)?;
        }
        if let Some(window) = window.filter(|_| self.window != window) {
            self.window = Some(window);
            replica.measure_during(window);
            replica.sample_during(window);
        }
        let inbox = replica.inbox();
        let arrived = inbox.len();
        meter.packed.malformed += self.unpacker.unpack(inbox);
        meter.packed.received_frames += inbox.len().saturating_sub(arrived) as u64;
        replica.turn(head_start.local(now));
        let applied = clock.now();
        let mut turn = Turn { began: now, applied, ended: applied, pending: None };
        if let Some(log) = log {
            log.give(now, transport, &mut **replica)?;
            turn = Turn { ended: clock.now(), pending: log.pending(), ..turn };
        }
        if let Some(window) = window {
            let work = || {
                let work = replica.last_turn();
                TurnWork { commands: if *has_state { work.commands } else { 0 }, ..work }
            };
            watch.end(turn, window, work, thread_cpu_ns, &mut meter.stalls);
        }
        if shared.sends_trace {
            // The trace leaves before the answers and acknowledgements that it accounts for.
            shared.control.send_traces(&replica.take_traces());
            replica.keep_trace();
        }
        replica.take_control_frames(&mut self.control_frames);
        meter.sends += work::sends(replica.transmits());
        meter.count_packed(replica.transmits());
        if let Some(remote) = self.remote {
            let reroutes = replica.take_reroutes();
            if window.is_some_and(|window| window.contains(now)) {
                meter.peer_traffic.count_turn(replica.transmits(), remote, reroutes);
                meter.peer_traffic.count_turn(&self.control_frames, remote, 0);
            }
        }
        if !self.control_frames.is_empty() {
            meter.sends += work::sends(&self.control_frames);
            transport.send_control(&mut self.control_frames)?;
        }
        transport.send(replica.transmits())?;
        let sent = clock.now();
        replica.end_turn(head_start.local(sent));
        if let Some(window) = window {
            watch.sent(Turn { ended: sent, ..turn }, StallCause::Protocol, window, thread_cpu_ns, &mut meter.stalls);
        }
        self.changes.clear();
        transport.connections(&mut self.changes);
        self.changes.iter().for_each(|change| replica.connection(head_start.local(now), change.peer, change.up));
        head_start.after_turn(now, &self.changes, window.is_some());
        self.read_meter(now, transport);
        let leads = self.replica.leader() == Some(self.id);
        if leads && !self.led {
            self.shared.control.note(EventKind::Leader, self.id);
        }
        self.led = leads;
        if cfg!(feature = "slowdown") {
            slow_down(cpu_ns);
        }
        Ok(())
    }

    #[inline(always)]
    fn read_meter(&mut self, now: Nanos, transport: &dyn Transport) {
        let Self { replica, log, meter, shared, .. } = self;
        let counters = || transport.counters().plus(log.as_ref().map_or_else(Counters::default, Log::counters));
        meter.is_stopped = shared.control.stopped();
        if meter.turn(now, shared.control.window(), counters, || (replica.stats(), replica.groups_led())) {
            let times = log.as_mut().map_or_else(Vec::new, Log::take_times);
            meter.wrote(&times);
            if let Some(stats_slot) = &shared.stats_slot {
                let report = NodeReport { writes: replica.writes(), ..meter.report(replica.stats()) };
                stats_slot.write(&report, replica.applied_slots(), &times);
            }
        }
    }

    fn report(mut self: Box<Self>) -> NodeReport {
        self.meter.merged(self.replica.take_staleness().as_ref());
        let mut counted = NodeReport { writes: self.replica.writes(), ..self.meter.report(self.replica.stats()) };
        self.replica.add_counts(&mut counted.counts);
        let (applied, notes) = (self.replica.take_traces(), self.replica.take_notes());
        NodeReport {
            timings: Some(self.meter.timings),
            connections: self.connections.into_readings(),
            applied,
            notes,
            leading: self.replica.take_leading(),
            unsynced_commands: self.replica.status().unsynced_commands,
            ..counted
        }
    }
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

/// A client with its meter. Once all its commands are answered or given up, it ignores its input until the point ends: a
/// replica that lost the connection while it is still measured would take that for a fault.
pub(crate) struct RunningClient {
    pub(crate) meter: Meter,
    /// `None` once the client has finished.
    client: Option<Client>,
    /// `None` once the load has begun.
    pace: Option<Box<dyn FnOnce(Nanos) -> Pace + Send>>,
    window: Option<Window>,
    is_ready: bool,
    connections: ConnectionMeter,
    watch: StallWatch,
    /// True if the conductor waits for answers.
    reports_answers: bool,
    /// Buffer, reused each turn.
    changes: Vec<ConnectionChange>,
    /// The input of a finished client.
    ignored: Vec<Frame>,
    /// The recording and the traces of a finished client.
    results: NodeReport,
    shared: Arc<Shared>,
}

impl RunningClient {
    pub(crate) fn new(point: &Point, setup: NodeSetup, shared: Arc<Shared>) -> Self {
        let mut client = setup.client(point);
        if point.packs_frames() {
            client.pack_frames(point.transport_options.gather_threshold);
        }
        if let Some(slot) = shared.control.slot() {
            client.show_in(slot);
        }
        Self {
            meter: Meter::default(),
            client: Some(client),
            pace: Some(Box::new(setup.pace(point))),
            window: None,
            is_ready: false,
            connections: ConnectionMeter::new(point),
            watch: StallWatch::new(setup.id().0 - point.replica_nodes() as u32, 0),
            reports_answers: point.until_answered.is_some() || setup.record.timeline,
            changes: Vec::new(),
            ignored: Vec::new(),
            results: NodeReport::default(),
            shared,
        }
    }

    /// Gives up the commands in flight, and hands over the measurements.
    fn finish(&mut self, now: Nanos) {
        let Some(mut client) = self.client.take() else { return };
        // Otherwise a drill that fails at its start would record a day of empty intervals before it removes its keys.
        if let Some(window) = self.window.filter(|window| now < window.until) {
            client.shorten(Window { until: now.max(window.from + 1), ..window }, now);
        }
        self.results.asked = client.take_traces();
        if let Some(mut recorder) = client.end(now) {
            self.results.samples = std::mem::take(&mut recorder.samples);
            self.results.operations = recorder.operations.take();
            let (recording, past) = recorder.end();
            self.results.recording = Some(recording);
            self.shared.control.add_past(past);
        }
        self.shared.control.client_is_finished();
    }
}

impl RunningNode for RunningClient {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        self.client.as_mut().map_or(&mut self.ignored, |client| &mut client.inbox)
    }

    fn deadline(&self, now: Nanos) -> Nanos {
        self.client.as_ref().map_or(now + IDLE_LOOK_NS, Client::deadline).min(self.meter.deadline(now, self.window))
    }

    fn turn(&mut self, now: Nanos, transport: &mut dyn Transport) -> io::Result<()> {
        let Shared { control, orders, .. } = &*self.shared;
        let Some(client) = &mut self.client else {
            self.ignored.clear();
            return Ok(());
        };
        if let Some(at) = control.begun().filter(|at| Some(at.window) != self.window) {
            self.window = Some(at.window);
            match self.pace.take() {
                Some(pace) => client.start(pace(at.load_from), at.window, at.give_up_at),
                None => client.shorten(at.window, at.give_up_at),
            }
        }
        while self.window.is_some()
            && let Some(Order::Fault { kind, on }) = orders.take()
        {
            if set_client_fault(client, now, kind, on) {
                control.note(EventKind::of_fault(kind, on), client.id());
            }
        }
        self.connections.turn(now, self.window, transport);
        self.watch.begin(now, thread_cpu_ns);
        client.turn(now);
        transport.connections(&mut self.changes);
        self.changes.drain(..).for_each(|change| client.connection(now, change.peer, change.up));
        self.meter.count_packed(client.transmits());
        transport.send(client.transmits())?;
        if let Some(window) = self.window {
            let turn = Turn { began: now, applied: now, ended: control.clock().now(), pending: None };
            self.watch.sent(turn, StallCause::Client, window, thread_cpu_ns, &mut self.meter.stalls);
        }
        if self.meter.turn(now, self.window, || transport.counters(), Default::default) {
            control.take_past(client);
            if self.reports_answers {
                control.take_answers(now, client);
            }
        }
        if !self.is_ready && client.ready() {
            self.is_ready = true;
            control.client_is_ready();
        }
        if client.finished(now) {
            self.finish(now);
        }
        Ok(())
    }

    /// A client needs no last reading: it finishes only in a turn after the window, which has read its meter.
    fn read_meter(&mut self, _: Nanos, _: &dyn Transport) {}

    fn report(mut self: Box<Self>) -> NodeReport {
        self.finish(self.shared.control.clock().now());
        let NodeReport { recording, asked, samples, operations, .. } = self.results;
        let counted = self.meter.report(NodeStats::default());
        let connections = self.connections.into_readings();
        NodeReport { timings: Some(self.meter.timings), connections, recording, asked, samples, operations, ..counted }
    }
}
