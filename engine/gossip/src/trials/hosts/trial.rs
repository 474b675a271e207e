//! The conductor's side of a trial: the hosts' statuses, the decision that it is over, and their records.
//!
//! The statuses of a checkpoint form a consistent snapshot (Chandy and Lamport, *Distributed Snapshots*, TOCS 1985): a frame
//! that is sent after the checkpoint advances the receiver's clock beyond it, so no status counts only its arrival. The
//! figures are those of the checkpoint, however long its statuses take to the conductor.

use std::collections::VecDeque;

use quorumbench_config::spec::Point;
use quorumbench_protocols::Nanos;

use super::event_loop::LOOK_NS;
use super::family::Hosted;
use super::message::{FromHost, Record, ToHost};

pub(super) struct ConductedTrial<F: Hosted> {
    /// `None` once the trial is over.
    family: Option<F>,
    /// Each host's statuses at the checkpoints that are not decided yet.
    statuses: Vec<VecDeque<(Nanos, F::Status)>>,
    records: Vec<Record<F::Observed>>,
}

impl<F: Hosted> ConductedTrial<F> {
    pub(super) fn new(point: &Point) -> Self {
        let statuses = (0..point.cluster.workers).map(|_| VecDeque::new()).collect();
        Self { family: Some(F::new(point)), statuses, records: Vec::new() }
    }

    /// Takes a host's message. Returns the order for all hosts that follows from it.
    pub(super) fn hear(&mut self, host: usize, message: FromHost<F>) -> Option<ToHost> {
        match message {
            FromHost::Status(at, status) => self.statuses[host].push_back((at, status)),
            FromHost::Record(record) => self.records.push(*record),
            FromHost::Greeted { .. } | FromHost::Stopped(_) => {}
        }
        std::iter::from_fn(|| self.decide()).last()
    }

    /// Takes the records of all hosts, combined into one, once they are all there.
    pub(super) fn take_record(&mut self) -> Option<Record<F::Observed>> {
        let is_complete = self.records.len() == self.statuses.len();
        is_complete.then(|| self.records.drain(..).reduce(|sum, record| sum.plus(&record, F::together)))?
    }

    /// Decides on the next checkpoint, if all hosts have reached it.
    fn decide(&mut self) -> Option<ToHost> {
        let next: Vec<_> = self.statuses.iter().map(VecDeque::front).collect::<Option<_>>()?;
        let at = next.iter().map(|(at, _)| *at).min()?;
        if self.family.as_mut()?.is_over(&next.iter().map(|(_, status)| status).collect::<Vec<_>>()) {
            self.family = None;
            return Some(ToHost::End(at));
        }
        for statuses in self.statuses.iter_mut().filter(|statuses| statuses[0].0 == at) {
            statuses.pop_front();
        }
        Some(ToHost::GoOn(at))
    }
}

/// Returns the time that hosts need from the arrival of a trial's plan to its first cycle.
pub(super) fn lead_ns<F: Hosted>(point: &Point) -> u64 {
    4 * LOOK_NS + (NODE_NS + F::extra_node_ns(point)) * point.cluster.nodes as u64
}

/// Time for the creation of a node.
const NODE_NS: u64 = 2_000;
