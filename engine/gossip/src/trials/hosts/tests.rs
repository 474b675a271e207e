//! Runs the hosts and their conductor on one thread, with a clock that jumps to the next event. The tests of
//! families use it, so that a busy machine changes no figure.

use std::cell::Cell;
use std::io;
use std::ops::Range;

use quorumbench_config::spec::{Point, Spec};
use quorumbench_harness::results::Real;
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::{Frame, Head, Nanos, Recipients, Transmit};
use quorumbench_transports::sleep::Sleep;
use quorumbench_transports::storage::{FileWrite, FileWritten};
use quorumbench_transports::{ConnectionChange, ConnectionStats, Counters, Transport};

use super::event_loop::HostLoop;
use super::message::{FromHost, HostSummary, ToHost};
use super::trial::{ConductedTrial, lead_ns};
use super::{Hosted, Plan, Record, as_cluster, lateness, real};

pub(crate) const MS: u64 = 1_000_000;
pub(crate) const SEED: u64 = 1;

/// Returns the only point of a config.
pub(crate) fn parse(text: &str) -> Point {
    let spec = Spec::parse(&format!("name = 'x'\n{text}"), "x", &[]).unwrap_or_else(|error| panic!("{error}"));
    spec.points().remove(0)
}

/// Behaviour of the machine under the hosts. The default is an idle machine.
#[derive(Clone, Debug)]
pub(crate) struct Conditions {
    /// Time that a frame takes from one host to another; `None` if all are lost.
    pub(crate) trip_ns: Option<u64>,
    /// Time that an order takes from the conductor to a host.
    pub(crate) order_ns: u64,
    /// Time by which each host's own clock is ahead of that of the host before it.
    pub(crate) skew_ns: u64,
    /// Hosts that stand still during `host_stall`, while the other hosts and the conductor run.
    pub(crate) stalled_hosts: Range<usize>,
    pub(crate) host_stall: Range<Nanos>,
    /// Number of the clock reading before which the whole process stands still for [`STALL_NS`].
    pub(crate) process_stall: Option<u64>,
}

impl Default for Conditions {
    fn default() -> Self {
        Self {
            trip_ns: Some(1_000),
            order_ns: 0,
            skew_ns: 0,
            stalled_hosts: 0..0,
            host_stall: Nanos::ZERO..Nanos::ZERO,
            process_stall: None,
        }
    }
}

/// Results of all trials of a point.
pub(crate) struct Trials<F: Hosted> {
    pub(crate) point: Point,
    pub(crate) records: Vec<Record<F::Observed>>,
    summaries: Vec<HostSummary>,
    /// The checkpoint at which the last trial was over.
    pub(crate) ended_at: Nanos,
    pub(crate) clock_readings: u64,
}

impl<F: Hosted> Trials<F> {
    pub(crate) fn run(point: &Point, conditions: &Conditions) -> Self {
        let point = as_cluster::<F>(point);
        let mut driver = Driver::<F>::new(&point, conditions);
        let records = (0..point.trials().1 as u64).map(|index| driver.trial(index)).collect();
        Self {
            point: point.clone(),
            records,
            summaries: driver.threads.iter().map(|thread| thread.host.summary()).collect(),
            ended_at: driver.ended_at,
            clock_readings: driver.clock.readings.get(),
        }
    }

    pub(crate) fn real(&self) -> Real {
        real(&self.point, &self.records, &lateness(&self.summaries))
    }

    pub(crate) fn clock_error_ns(&self) -> u64 {
        self.summaries.iter().map(|summary| summary.clock_error_ns).max().expect("there is a host")
    }
}

/// Returns when the first trial of a point has its first cycle.
pub(crate) fn first_cycle<F: Hosted>(point: &Point) -> Nanos {
    Nanos(lead_ns::<F>(point))
}

struct Driver<'a, F: Hosted> {
    point: &'a Point,
    conditions: &'a Conditions,
    clock: TestClock,
    threads: Vec<HostThread<'a, F>>,
    /// Time by which the hosts' clocks were ahead at their last greeting.
    ahead_ns: u64,
    ended_at: Nanos,
}

/// A host that waits for a frame or for its deadline.
struct HostThread<'a, F: Hosted> {
    host: HostLoop<'a, F>,
    due: Nanos,
    incoming: Queue<Frame>,
    orders: Queue<ToHost>,
    transport: TestTransport,
}

impl<'a, F: Hosted> Driver<'a, F> {
    fn new(point: &'a Point, conditions: &'a Conditions) -> Self {
        let thread = |id| HostThread {
            host: HostLoop::new(id, point),
            due: Nanos::ZERO,
            incoming: Queue::new(),
            orders: Queue::new(),
            transport: TestTransport::default(),
        };
        let clock = TestClock { stall: conditions.process_stall, ..TestClock::default() };
        let threads = (0..point.cluster.workers as u32).map(thread).collect();
        let mut driver = Self { point, conditions, clock, threads, ahead_ns: 0, ended_at: Nanos::ZERO };
        if conditions.skew_ns > 0 {
            driver.greet();
        }
        driver
    }

    fn greet(&mut self) {
        self.tell(ToHost::Greet);
        let mut greeting = self.threads.len();
        while greeting > 0 {
            for message in self.wake_next().1 {
                let FromHost::Greeted { at, silent } = message else { panic!("no trial has begun") };
                assert!(silent.is_empty(), "{silent:?}");
                self.ahead_ns = self.ahead_ns.max(at.saturating_since(self.clock.now.get()));
                greeting -= 1;
            }
        }
    }

    /// Runs a trial. The conductor hears each message at once.
    fn trial(&mut self, index: u64) -> Record<F::Observed> {
        let now = self.clock.read();
        let first_cycle = now + self.ahead_ns + self.conditions.order_ns + lead_ns::<F>(self.point);
        self.tell(ToHost::Begin(Plan { number: index + 1, first_cycle, seed: SEED }));
        let mut trial = ConductedTrial::new(self.point);
        loop {
            assert!(self.clock.now.get() < now + MAX_TRIAL_NS, "trial {index} does not end");
            let (id, messages) = self.wake_next();
            messages.into_iter().filter_map(|message| trial.hear(id, message)).for_each(|order| self.tell(order));
            if let Some(record) = trial.take_record() {
                return record;
            }
        }
    }

    fn tell(&mut self, order: ToHost) {
        if let ToHost::End(at) = order {
            self.ended_at = at;
        }
        let arrives_at = self.clock.now.get() + self.conditions.order_ns;
        self.threads.iter_mut().for_each(|thread| thread.orders.push(arrives_at, order));
    }

    /// Runs one pass of the next host's loop, and carries the frames that it sends. Returns the host and its messages.
    fn wake_next(&mut self) -> (usize, Vec<FromHost<F>>) {
        let (wakes_at, id) = (0..self.threads.len()).map(|id| (self.wakes_at(id), id)).min().expect("there is a host");
        let now = self.clock.advance_to(wakes_at);
        let skew_ns = id as u64 * self.conditions.skew_ns;
        let own_clock = || self.clock.read() + skew_ns;
        let HostThread { host, due, incoming, orders, transport } = &mut self.threads[id];
        let mut inbox = std::iter::from_fn(|| incoming.pop_due(now)).map(|(_, frame)| frame).collect();
        let orders: Vec<_> = std::iter::from_fn(|| orders.pop_due(now)).map(|(_, order)| order).collect();
        host.turn(&own_clock, &orders, &mut inbox, transport).expect("the transport never fails");
        *due = Nanos(host.deadline(own_clock()).0.saturating_sub(skew_ns));
        let messages = std::mem::take(&mut host.messages);
        for Transmit { to, head, body } in std::mem::take(&mut transport.sent) {
            let Recipients::One(to) = to else { panic!("a frame has one recipient") };
            if let Some(trip_ns) = self.conditions.trip_ns {
                self.threads[to.0 as usize].incoming.push(self.clock.now.get() + trip_ns, Frame { head, body });
            }
        }
        (id, messages)
    }

    fn wakes_at(&self, id: usize) -> Nanos {
        let Conditions { stalled_hosts, host_stall, .. } = self.conditions;
        let thread = &self.threads[id];
        let at = thread.due.min(thread.incoming.next_at().unwrap_or(Nanos::NEVER));
        if stalled_hosts.contains(&id) && host_stall.contains(&at) { host_stall.end } else { at }
    }
}

#[derive(Default)]
struct TestClock {
    now: Cell<Nanos>,
    readings: Cell<u64>,
    /// Number of the reading before which the clock jumps by [`STALL_NS`].
    stall: Option<u64>,
}

impl TestClock {
    fn read(&self) -> Nanos {
        if self.stall == Some(self.readings.get()) {
            self.now.set(self.now.get() + STALL_NS);
        }
        self.readings.set(self.readings.get() + 1);
        self.now.get()
    }

    /// Moves the clock to `at`, unless it is later already. Returns its time.
    fn advance_to(&self, at: Nanos) -> Nanos {
        self.now.set(self.now.get().max(at));
        self.now.get()
    }
}

/// A transport that keeps the sent frames for the driver.
#[derive(Default)]
struct TestTransport {
    sent: Vec<Transmit>,
    counters: Counters,
}

impl Transport for TestTransport {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        for transmit in transmits.drain(..) {
            self.counters.sent_frames += 1;
            self.counters.sent_bytes += (Head::BYTES + transmit.body.len()) as u64;
            self.sent.push(transmit);
        }
        Ok(())
    }

    fn recv(&mut self, _: Nanos, _: &mut Vec<Frame>) -> io::Result<()> {
        unreachable!("a handler never waits")
    }

    fn write_file(&mut self, _: FileWrite) -> io::Result<()> {
        unreachable!("hosts write no files")
    }

    fn written(&mut self, _: &mut Vec<FileWritten>) {}

    fn counters(&self) -> Counters {
        self.counters
    }

    fn open_control_connections(&mut self) {}

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.send(transmits)
    }

    fn datagram_bytes(&self) -> Option<u16> {
        None
    }

    fn connections(&mut self, _: &mut Vec<ConnectionChange>) {}

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        Vec::new()
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let before = inbox.len();
        self.recv(now, inbox)?;
        Ok(inbox.len() > before)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        sleep.end_by(Nanos::ZERO);
    }
}

/// Length of a stall: more than the time after which an update counts as lost.
pub(crate) const STALL_NS: u64 = 5_000 * MS;
/// Time on the test clock after which a trial is taken to hang.
const MAX_TRIAL_NS: u64 = 60_000 * MS;
