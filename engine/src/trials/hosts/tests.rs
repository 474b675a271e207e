//! Runs the hosts and their conductor on one thread, with a clock that jumps to the next event. The tests of
//! families use it, so that a busy machine changes no figure.

use std::cell::Cell;
use std::io;
use std::ops::Range;

use hdrhistogram::Histogram;
use quorumbench_protocols::{Frame, Head, Nanos, Prng, Recipients, Transmit};
use quorumbench_transports::storage::{FileWrite, FileWritten};
use quorumbench_transports::{Clock, Counters, Transport};

use crate::cluster::control::Control;
use crate::measure::histogram;
use crate::results::Real;
use crate::spec::{Point, Spec};
use crate::trials::hosts::{Handler, Hosted, Record, Stage, TICK, as_cluster, real};
use crate::virtual_time::queue::Queue;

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
    /// Hosts that stand still during `host_stall`, while the other hosts and the conductor run.
    pub(crate) stalled_hosts: Range<usize>,
    pub(crate) host_stall: Range<Nanos>,
    /// Number of the clock reading before which the whole process stands still for [`STALL_NS`].
    pub(crate) process_stall: Option<u64>,
}

impl Default for Conditions {
    fn default() -> Self {
        Self { trip_ns: Some(1_000), stalled_hosts: 0..0, host_stall: Nanos::ZERO..Nanos::ZERO, process_stall: None }
    }
}

/// Results of all trials of a point.
pub(crate) struct Trials<F: Hosted> {
    pub(crate) point: Point,
    pub(crate) records: Vec<Record<F::Observed>>,
    lateness: Vec<Histogram<u64>>,
    pub(crate) ended_at: Nanos,
    pub(crate) clock_readings: u64,
}

impl<F: Hosted> Trials<F> {
    pub(crate) fn run(point: &Point, conditions: &Conditions) -> Self {
        let point = as_cluster::<F>(point);
        let stage = stage::<F>(&point);
        let mut driver = Driver::new(&stage, conditions, |id| F::host(id, &point, &stage, SEED));
        let records = (0..point.trials().1 as u64).map(|index| driver.trial(index)).collect();
        driver.finish(&point, records)
    }

    pub(crate) fn real(&self) -> Real {
        let mut all = histogram();
        self.lateness.iter().for_each(|lateness| all.add(lateness).expect("all have the same bounds"));
        real(&self.point, &self.records, &all)
    }
}

/// Returns when the first trial of a point has its first cycle.
pub(crate) fn first_cycle<F: Hosted>(point: &Point) -> Nanos {
    let stage = stage::<F>(point);
    stage.begin(Nanos::ZERO, 1, Prng::new(SEED));
    stage.next(0).expect("a trial is planned").first_cycle
}

fn stage<F: Hosted>(point: &Point) -> Stage<F> {
    Stage::new(point, &Control::new(Clock::start()))
}

struct Driver<'a, F: Hosted, H> {
    stage: &'a Stage<F>,
    conditions: &'a Conditions,
    clock: TestClock,
    threads: Vec<HostThread<H>>,
}

/// A host that waits for a frame or for its deadline.
struct HostThread<H> {
    handler: H,
    due: Nanos,
    incoming: Queue<Frame>,
    transport: TestTransport,
}

impl<'a, F: Hosted, H: Handler> Driver<'a, F, H> {
    fn new(stage: &'a Stage<F>, conditions: &'a Conditions, host: impl Fn(u32) -> H) -> Self {
        let thread = |handler| HostThread {
            handler,
            due: Nanos::ZERO,
            incoming: Queue::new(),
            transport: TestTransport::default(),
        };
        let clock = TestClock { stall: conditions.process_stall, ..TestClock::default() };
        Self { stage, conditions, clock, threads: (0..stage.hosts as u32).map(host).map(thread).collect() }
    }

    /// Runs a trial. Of all threads that are due, the conductor runs first.
    fn trial(&mut self, index: u64) -> Record<F::Observed> {
        let mut tick = self.clock.read();
        let limit = tick + MAX_TRIAL_NS;
        self.stage.begin(tick, index + 1, Prng::new(SEED).fork(index));
        while self.stage.recorded() < self.stage.hosts {
            let (wakes_at, id) =
                (0..self.stage.hosts).map(|id| (self.wakes_at(id), id)).min().expect("there is a host");
            let now = self.clock.advance_to(tick.min(wakes_at));
            assert!(now < limit, "trial {index} does not end");
            if tick <= now {
                self.stage.family.look(self.clock.read());
                tick = self.clock.now.get() + TICK.as_nanos() as u64;
            } else {
                self.wake(id);
            }
        }
        self.stage.take()
    }

    fn wakes_at(&self, id: usize) -> Nanos {
        let Conditions { stalled_hosts, host_stall, .. } = self.conditions;
        let thread = &self.threads[id];
        let at = thread.due.min(thread.incoming.next_at().unwrap_or(Nanos::NEVER));
        if stalled_hosts.contains(&id) && host_stall.contains(&at) { host_stall.end } else { at }
    }

    /// Runs one pass of a host's loop, and carries the frames that it sends.
    fn wake(&mut self, id: usize) {
        let HostThread { handler, due, incoming, transport } = &mut self.threads[id];
        let arrived = std::iter::from_fn(|| incoming.pop_due(self.clock.now.get()));
        let mut inbox = arrived.map(|(_, frame)| frame).collect();
        handler.handle(&|| self.clock.read(), *due, &mut inbox, transport).expect("the transport never fails");
        *due = handler.deadline(self.clock.read());
        for Transmit { to, head, body } in std::mem::take(&mut transport.sent) {
            let Recipients::One(to) = to else { panic!("a frame has one recipient") };
            if let Some(trip_ns) = self.conditions.trip_ns {
                self.threads[to.0 as usize].incoming.push(self.clock.now.get() + trip_ns, Frame { head, body });
            }
        }
    }

    fn finish(self, point: &Point, records: Vec<Record<F::Observed>>) -> Trials<F> {
        Trials {
            point: point.clone(),
            records,
            lateness: self.threads.into_iter().map(|thread| thread.handler.into_lateness()).collect(),
            ended_at: self.clock.now.get(),
            clock_readings: self.clock.readings.get(),
        }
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
}

/// Length of a stall: more than the time after which an update counts as lost.
pub(crate) const STALL_NS: u64 = 5_000 * MS;
/// Time on the test clock after which a trial is taken to hang.
const MAX_TRIAL_NS: u64 = 60_000 * MS;
