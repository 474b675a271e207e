//! A host whose nodes detect failures: it gives them the clock and the transport.

#[cfg(test)]
mod tests;

use std::io;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use hdrhistogram::Histogram;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Recipients, Transmit};
use quorumbench_transports::{Counters, Transport};

use super::nodes::{Nodes, Share};
use super::observed::Observed;
use super::tally::Tally;
use crate::cluster::DriveError;
use crate::measure::histogram;
use crate::results::Real;
use crate::spec::Point;
use crate::trials::hosts::{GREETING, Handler, Hosted, Plan, Record, Stage, answer_greeting, conduct};

/// Runs the trials of a point that detects failures on a real transport. `progress` receives the finished trials.
pub(super) fn detect<'a>(
    point: &'a Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize),
) -> Result<(Tally<'a>, Real), DriveError> {
    let mut tally = Tally::new(point);
    let real =
        conduct::<FailureDetection>(point, seed, point.swim.trials, interrupted, &mut |index, record| match record {
            Some(record) => tally.add(&record.observed),
            None => progress(index),
        })?;
    Ok((tally, real))
}

/// Trials of failure detection. They last a fixed number of periods, so their hosts share nothing.
pub(super) struct FailureDetection;

impl Hosted for FailureDetection {
    type Observed = Observed;

    fn new(_: &Point) -> Self {
        Self
    }

    fn host<'a>(id: u32, point: &'a Point, stage: &'a Stage<Self>, _: u64) -> impl Handler {
        SwimHost::new(id, point, stage)
    }

    fn together(one: &Observed, other: &Observed) -> Observed {
        one.plus(other)
    }
}

struct SwimHost<'a> {
    id: u32,
    point: &'a Point,
    stage: &'a Stage<FailureDetection>,
    trial: Option<SwimTrial<'a>>,
    /// Number of the last trial that this host took part in.
    number: u64,
    /// Frames for the host's nodes. Those that come between two trials wait for the second.
    arrived: Vec<Frame>,
    transmits: Vec<Transmit>,
    lateness: Histogram<u64>,
}

/// The current trial, with this host's figures so far.
struct SwimTrial<'a> {
    nodes: Nodes<'a>,
    before: Counters,
    record: Record<Observed>,
}

impl<'a> SwimHost<'a> {
    fn new(id: u32, point: &'a Point, stage: &'a Stage<FailureDetection>) -> Self {
        Self {
            id,
            point,
            stage,
            trial: None,
            number: 0,
            arrived: Vec::new(),
            transmits: Vec::new(),
            lateness: histogram(),
        }
    }

    fn begin(&mut self, plan: &Plan, before: Counters) {
        let hosts = self.stage.hosts as u32;
        let share = Share { host: self.id, hosts, group: plan.number as u16, start: plan.first_cycle };
        let nodes = Nodes::new(self.point, share, &plan.prng, Switch::default());
        self.number = plan.number;
        self.trial = Some(SwimTrial { nodes, before, record: Record::default() });
    }

    /// Passes the frames that have arrived to the nodes, runs their timers, and queues their frames for other hosts.
    fn advance(&mut self, now: Nanos) {
        let Some(SwimTrial { nodes, record, .. }) = &mut self.trial else { return };
        for Frame { head, body } in self.arrived.drain(..) {
            // A body gets its own memory, or a frame that waits at a slow node would hold a whole receive buffer.
            let body = Bytes::from(body.pieces().concat()).into();
            record.strays += u64::from(!nodes.receive(now, Frame { head, body }));
        }
        nodes.advance(now);
        self.transmits.extend(nodes.outgoing.drain(..).map(|Frame { head, body }| Transmit {
            to: Recipients::One(NodeId(Message::recipient(&head).0 % self.stage.hosts as u32)),
            head: Head { from: NodeId(self.id), ..head },
            body,
        }));
    }

    /// Hands in the host's figures of the trial.
    fn end(&mut self, counters: Counters) {
        let Some(SwimTrial { nodes, before, record }) = self.trial.take() else { return };
        let (observed, lateness) = nodes.finish();
        lateness.into_iter().for_each(|lateness| self.lateness.add(lateness).expect("all have the same bounds"));
        self.stage.record(Record {
            counters: counters.since(before),
            passed: observed.passed,
            handed_over: observed.handed_over,
            turns: observed.timeouts,
            late_turns: observed.late_timeouts,
            malformed: observed.malformed,
            observed,
            ..record
        });
    }
}

impl Handler for SwimHost<'_> {
    fn handle(
        &mut self,
        clock: &impl Fn() -> Nanos,
        due: Nanos,
        inbox: &mut Vec<Frame>,
        transport: &mut dyn Transport,
    ) -> io::Result<()> {
        for frame in inbox.drain(..) {
            if frame.head.kind == GREETING {
                self.transmits.extend(answer_greeting(self.id, &frame.head));
            } else {
                self.arrived.push(frame);
            }
        }
        if let Some(SwimTrial { nodes, record, .. }) = &mut self.trial {
            let now = clock();
            record.stalls += u64::from(now.saturating_since(due) > self.point.swim.period.as_nanos() as u64 / 2);
            if now < nodes.ends_at() {
                self.advance(now);
            } else {
                self.end(transport.counters());
            }
        } else if let Some(plan) = self.stage.next(self.number) {
            self.begin(&plan, transport.counters());
        }
        transport.send(&mut self.transmits)
    }

    fn next_at(&self) -> Nanos {
        self.trial.as_ref().map_or(Nanos::NEVER, |trial| trial.nodes.next_at())
    }

    fn into_lateness(self) -> Histogram<u64> {
        self.lateness
    }
}
