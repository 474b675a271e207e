//! A host whose nodes detect failures: it gives them the clock and the transport.

use std::io;

use bytes::Bytes;
use hdrhistogram::Histogram;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Recipients, Transmit};
use quorumbench_transports::Transport;

use super::greeting::{self, GREETING};
use super::stage::{LOOK_NS, Plan, Record, Stage};
use crate::gossip::swim::{Nodes, Share};
use crate::measure::histogram;
use crate::spec::Point;

/// Runs host `id` until the control stops it. Returns how much later than due frames left the emulated links.
pub(super) fn run(id: u32, point: &Point, stage: &Stage, transport: &mut dyn Transport) -> io::Result<Histogram<u64>> {
    greeting::greet(id, stage, transport)?;
    let mut host = Host { id, stage, transport, inbox: Vec::new(), transmits: Vec::new(), lateness: histogram() };
    let mut number = 0;
    while !stage.control.stopped() {
        host.exchange(Nanos::NEVER)?;
        if let Some(plan) = stage.next(number) {
            number = plan.number;
            stage.record(host.trial(point, &plan)?);
        }
    }
    Ok(host.lateness)
}

struct Host<'a> {
    id: u32,
    stage: &'a Stage,
    transport: &'a mut dyn Transport,
    /// Frames for the host's nodes. Those that come between two trials wait for the second.
    inbox: Vec<Frame>,
    transmits: Vec<Transmit>,
    lateness: Histogram<u64>,
}

impl Host<'_> {
    fn trial(&mut self, point: &Point, plan: &Plan) -> io::Result<Record> {
        let control = &self.stage.control;
        let hosts = self.stage.hosts as u32;
        let share = Share { host: self.id, hosts, group: plan.number as u16, start: plan.first_cycle };
        let mut nodes = Nodes::new(point, share, &plan.prng, Switch::default());
        let mut record = Record::default();
        let before = self.transport.counters();
        loop {
            let due = self.exchange(nodes.next_at())?;
            let now = control.clock().now();
            record.stalls += u64::from(now.saturating_since(due) > point.swim.period.as_nanos() as u64 / 2);
            if now >= nodes.ends_at() || control.stopped() {
                break;
            }
            for Frame { head, body } in self.inbox.drain(..) {
                // A body gets its own memory, or a frame that waits at a slow node would hold a whole receive buffer.
                let body = Bytes::from(body.pieces().concat()).into();
                record.strays += u64::from(!nodes.receive(now, Frame { head, body }));
            }
            nodes.advance(now);
            self.transmits.extend(nodes.outgoing.drain(..).map(|Frame { head, body }| Transmit {
                to: Recipients::One(NodeId(Message::recipient(&head).0 % hosts)),
                head: Head { from: NodeId(self.id), ..head },
                body,
            }));
        }
        let (observed, lateness) = nodes.finish();
        lateness.into_iter().for_each(|lateness| self.lateness.add(lateness).expect("all have the same bounds"));
        Ok(Record {
            counters: self.transport.counters().since(before),
            passed: observed.passed,
            handed_over: observed.handed_over,
            turns: observed.timeouts,
            late_turns: observed.late_timeouts,
            malformed: observed.malformed,
            observed,
            ..record
        })
    }

    /// Sends all frames, and waits briefly for others, at most until `latest`. Returns when the wait was to end.
    fn exchange(&mut self, latest: Nanos) -> io::Result<Nanos> {
        self.transport.send(&mut self.transmits)?;
        let due = latest.min(self.stage.control.clock().now() + LOOK_NS);
        let mut arrived = Vec::new();
        self.transport.recv(due, &mut arrived)?;
        for frame in arrived {
            if frame.head.kind == GREETING {
                self.transmits.extend(greeting::answer(self.id, &frame.head));
            } else {
                self.inbox.push(frame);
            }
        }
        Ok(due)
    }
}
