//! A host whose nodes detect failures: it gives them the clock and the transport.

#[cfg(test)]
mod tests;

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::DriveError;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Recipients, Transmit};

use super::nodes::{Nodes, Share};
use super::observed::Observed;
use super::scenario::Scenario;
use super::settings::Swim;
use super::tally::Tally;
use crate::trials::hosts::{Checkpoint, Costs, Handler, HostOutput, Hosted, Plan, Record, conduct};

/// Runs the trials of a point that detects failures on a real transport. `progress` receives the finished trials.
pub(super) fn detect<'a>(
    point: &'a Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize),
) -> Result<(Tally<'a>, Costs), DriveError> {
    let mut tally = Tally::new(point);
    let costs =
        conduct::<FailureDetection>(
            point,
            seed,
            Swim::of(point).trials,
            interrupted,
            &mut |index, record| match record {
                Some(record) => tally.add(&record.observed),
                None => progress(index),
            },
        )?;
    Ok((tally, costs))
}

/// Trials of failure detection. They last a fixed number of periods, whose end is the only checkpoint.
pub(crate) struct FailureDetection;

impl Hosted for FailureDetection {
    type Observed = Observed;
    type Status = ();
    type Host<'a> = SwimHost;

    fn new(_: &Point) -> Self {
        Self
    }

    fn host(id: u32, point: &Point, plan: &Plan, _: &impl Fn() -> Nanos) -> SwimHost {
        let hosts = point.cluster.workers as u32;
        let share = Share { host: id, hosts, group: plan.group(), start: plan.first_cycle };
        SwimHost { share, nodes: Some(Nodes::new(point, share, &plan.prng(), Switch::default())) }
    }

    fn cycle(point: &Point) -> Duration {
        Swim::of(point).period
    }

    fn together(one: &Observed, other: &Observed) -> Observed {
        one.plus(other)
    }

    fn max_body(point: &Point) -> usize {
        // An entry of a list takes eight bytes.
        if Scenario::of(point).sends_lists() { 8 * point.cluster.nodes } else { 0 }
    }

    fn is_over(&mut self, _: &[&()]) -> bool {
        true
    }
}

pub(crate) struct SwimHost {
    share: Share,
    /// `None` after the last period.
    nodes: Option<Nodes>,
}

impl Handler<FailureDetection> for SwimHost {
    fn handle(
        &mut self,
        clock: &impl Fn() -> Nanos,
        inbox: &mut Vec<Frame>,
        output: &mut HostOutput<FailureDetection>,
    ) {
        let now = clock();
        if let Some(nodes) = self.nodes.take_if(|nodes| now >= nodes.ends_at()) {
            let at = nodes.ends_at();
            let (observed, lateness) = nodes.finish();
            output.checkpoints.push(Checkpoint { at, status: (), record: record(observed), lateness });
        }
        let Some(nodes) = &mut self.nodes else { return inbox.clear() };
        for Frame { head, body } in inbox.drain(..) {
            // A body gets its own memory, or a frame that waits at a slow node would hold a whole receive buffer.
            nodes.receive(now, Frame { head, body: Bytes::from(body.pieces().concat()).into() });
        }
        nodes.advance(now);
        output.transmits.extend(nodes.outgoing.drain(..).map(|Frame { head, body }| Transmit {
            to: Recipients::One(NodeId(Message::recipient(&head).0 % self.share.hosts)),
            head: Head { from: NodeId(self.share.host), ..head },
            body,
        }));
    }

    fn next_at(&self) -> Nanos {
        self.nodes.as_ref().map_or(Nanos::NEVER, Nodes::next_at)
    }
}

fn record(observed: Observed) -> Record<Observed> {
    Record {
        passed: observed.passed,
        handed_over: observed.handed_over,
        turns: observed.timeouts,
        late_turns: observed.late_timeouts,
        malformed: observed.malformed,
        observed,
        ..Record::default()
    }
}
