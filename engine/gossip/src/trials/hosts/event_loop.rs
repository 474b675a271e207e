//! The loop of a host: it waits for frames or for the next event, and passes both to the nodes of the current trial.

use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{Receiver, TryRecvError};

use hdrhistogram::Histogram;
use quorumbench_config::spec::Point;
use quorumbench_machines::host::process_cpu_ns;
use quorumbench_node::measure::histogram;
use quorumbench_protocols::{Frame, Nanos};
use quorumbench_transports::{Clock, Counters, Transport};

use super::clock::HostClock;
use super::family::{Checkpoint, Handler, HostOutput, Hosted};
use super::greeting::{GREETING, Greetings};
use super::message::{FromHost, HostSummary, Plan, Record, ToHost};

/// Longest time, in nanoseconds, until a host looks for the conductor's messages again.
pub(crate) const LOOK_NS: u64 = 4_000_000;

/// Runs host `id` until the conductor stops it, or is gone. `tell` sends a message to the conductor.
pub(super) fn run<F: Hosted>(
    id: u32,
    point: &Point,
    clock: Clock,
    transport: &mut dyn Transport,
    orders: &Receiver<ToHost>,
    tell: &dyn Fn(FromHost<F>),
) -> io::Result<()> {
    let mut host = HostLoop::<F>::new(id, point);
    let mut inbox = Vec::new();
    loop {
        transport.recv(host.deadline(clock.now()), &mut inbox)?;
        let mut arrived = Vec::new();
        loop {
            match orders.try_recv() {
                Ok(order) => arrived.push(order),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return Ok(()),
            }
        }
        host.turn(&|| clock.now(), &arrived, &mut inbox, transport)?;
        host.messages.drain(..).for_each(tell);
    }
}

/// A host between two waits. Its own clock is an argument.
pub(super) struct HostLoop<'a, F: Hosted> {
    id: u32,
    point: &'a Point,
    cycle_ns: u64,
    clock: HostClock,
    greetings: Greetings,
    trial: Option<HostTrial<'a, F>>,
    /// Group of the last trial that has begun.
    group: u16,
    /// Frames for the host's nodes. Those of a trial whose plan has not come yet wait here.
    arrived: Vec<Frame>,
    /// End of the last wait by the schedule.
    due: Nanos,
    output: HostOutput<F>,
    lateness: Histogram<u64>,
    cpu_before_ns: Option<u64>,
    /// Messages for the conductor.
    pub(super) messages: Vec<FromHost<F>>,
}

/// The current trial on a host.
struct HostTrial<'a, F: Hosted> {
    nodes: F::Host<'a>,
    before: Counters,
    stalls: u64,
    strays: u64,
    undecided: VecDeque<Undecided<F>>,
}

/// The figures at a checkpoint that the conductor has not decided on yet.
struct Undecided<F: Hosted> {
    at: Nanos,
    record: Record<F::Observed>,
    lateness: Option<Histogram<u64>>,
}

impl<'a, F: Hosted> HostLoop<'a, F> {
    pub(super) fn new(id: u32, point: &'a Point) -> Self {
        Self {
            id,
            point,
            cycle_ns: F::cycle(point).as_nanos() as u64,
            clock: HostClock::new(point.cluster.workers),
            greetings: Greetings::new(id, point.cluster.workers as u32),
            trial: None,
            group: 0,
            arrived: Vec::new(),
            due: Nanos::ZERO,
            output: HostOutput::default(),
            lateness: histogram(),
            cpu_before_ns: None,
            messages: Vec::new(),
        }
    }

    /// Returns when a wait that begins at `now` must end.
    pub(super) fn deadline(&mut self, now: Nanos) -> Nanos {
        let next_at = self.trial.as_ref().map_or(Nanos::NEVER, |trial| trial.nodes.next_at());
        self.due = next_at.min(self.clock.corrected(now) + LOOK_NS);
        self.clock.own(self.due)
    }

    /// Handles the conductor's orders, the frames in `inbox`, and all events that are due.
    pub(super) fn turn(
        &mut self,
        own_clock: &impl Fn() -> Nanos,
        orders: &[ToHost],
        inbox: &mut Vec<Frame>,
        transport: &mut dyn Transport,
    ) -> io::Result<()> {
        let woke = own_clock();
        inbox.iter_mut().for_each(|frame| self.clock.receive(woke, &mut frame.head));
        self.count_stall(woke, self.due);
        for &order in orders {
            self.obey(order, own_clock, transport.counters());
        }
        inbox.drain(..).for_each(|frame| self.sort(frame));
        if let Some(trial) = &mut self.trial {
            trial.nodes.handle(&|| self.clock.corrected(own_clock()), &mut self.arrived, &mut self.output);
            for Checkpoint { at, status, mut record, lateness } in self.output.checkpoints.drain(..) {
                record.counters = transport.counters().since(trial.before);
                record.stalls = trial.stalls;
                record.strays += trial.strays;
                trial.undecided.push_back(Undecided { at, record, lateness });
                self.messages.push(FromHost::Status(at, status));
            }
        }
        let now = own_clock();
        if let Some(silent) = self.greetings.advance(now, &mut self.output.transmits) {
            self.messages.push(FromHost::Greeted { at: self.clock.corrected(now), silent });
        }
        self.output.transmits.iter_mut().for_each(|transmit| self.clock.send(now, &mut transmit.head));
        transport.send(&mut self.output.transmits)
    }

    pub(super) fn summary(&self) -> HostSummary {
        let recorded = self.lateness.iter_recorded();
        HostSummary {
            lateness: recorded.map(|step| (step.value_iterated_to(), step.count_at_value())).collect(),
            clock_error_ns: self.clock.error_ns(),
            process_cpu_ns: self.cpu_before_ns.map_or(0, |before| process_cpu_ns() - before),
        }
    }

    /// Counts a stall if the host is more than half a cycle late. Frames that arrived meanwhile are late, even if no turn is.
    fn count_stall(&mut self, own_now: Nanos, due: Nanos) {
        let late_ns = self.clock.corrected(own_now).saturating_since(due);
        if let Some(trial) = &mut self.trial {
            trial.stalls += u64::from(late_ns > self.cycle_ns / 2);
        }
    }

    fn obey(&mut self, order: ToHost, own_clock: &impl Fn() -> Nanos, counters: Counters) {
        match order {
            ToHost::Greet => self.greetings.begin(),
            ToHost::Begin(plan) => self.begin(&plan, own_clock, counters),
            ToHost::GoOn(at) => self.accept_while(|checkpoint| checkpoint <= at),
            ToHost::End(at) => self.end(at),
            ToHost::Stop => self.messages.push(FromHost::Stopped(self.summary())),
        }
    }

    fn begin(&mut self, plan: &Plan, own_clock: &impl Fn() -> Nanos, before: Counters) {
        self.cpu_before_ns.get_or_insert_with(process_cpu_ns);
        self.group = plan.group();
        let nodes = F::host(self.id, self.point, plan, &|| self.clock.corrected(own_clock()));
        self.trial = Some(HostTrial { nodes, before, stalls: 0, strays: 0, undecided: VecDeque::new() });
        // A late origin delays all rounds, even if no turn is late.
        self.count_stall(own_clock(), plan.first_cycle);
    }

    /// Hands in the figures that the host had at a checkpoint, and forgets all that happened since.
    fn end(&mut self, at: Nanos) {
        self.accept_while(|checkpoint| checkpoint < at);
        let last = self.trial.take().and_then(|mut trial| trial.undecided.pop_front());
        let Undecided { record, lateness, .. } = last.expect("all hosts have told their status");
        self.add_lateness(lateness.as_ref());
        self.messages.push(FromHost::Record(Box::new(record)));
    }

    /// Drops the figures of checkpoints that the trial has passed.
    fn accept_while(&mut self, is_passed: impl Fn(Nanos) -> bool) {
        let Some(HostTrial { undecided, .. }) = &mut self.trial else { return };
        let passed: Vec<_> = undecided.drain(..undecided.partition_point(|next| is_passed(next.at))).collect();
        passed.iter().for_each(|passed| self.add_lateness(passed.lateness.as_ref()));
    }

    fn add_lateness(&mut self, lateness: Option<&Histogram<u64>>) {
        for step in lateness.into_iter().flat_map(Histogram::iter_recorded) {
            self.lateness.saturating_record_n(step.value_iterated_to(), step.count_at_value());
        }
    }

    /// Passes a frame to the greetings, keeps it for the nodes, or drops it because its trial is over.
    fn sort(&mut self, frame: Frame) {
        match &mut self.trial {
            _ if frame.head.kind == GREETING => self.greetings.receive(&frame.head, &mut self.output.transmits),
            Some(_) if frame.head.group == self.group => self.arrived.push(frame),
            Some(trial) => trial.strays += 1,
            None if frame.head.group == self.group.wrapping_add(1) => self.arrived.push(frame),
            None => {}
        }
    }
}
