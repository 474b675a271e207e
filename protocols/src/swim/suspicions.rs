//! Suspicions and their timeouts (section 4.2), which Lifeguard shortens with each accuser (its section IV-B).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::message::{Status, Update};
use crate::wire::{Nanos, NodeId};

/// The suspicions of a node.
#[derive(Clone, Debug)]
pub(super) struct Suspicions {
    shortest_ns: u64,
    /// Further accusers with which a suspicion is shortest; 0 if it always is.
    confirmations: usize,
    /// Timeouts, the earliest first. Those of refuted suspicions are dropped when they are due.
    timeouts: BinaryHeap<Reverse<Timeout>>,
    begun: u32,
    /// The start of each suspicion that can be confirmed, and its accusers so far.
    accused: BTreeMap<NodeId, (Nanos, Vec<NodeId>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Timeout {
    at: Nanos,
    /// Keeps timeouts of the same time in their order.
    number: u32,
    member: NodeId,
    incarnation: u32,
}

impl Suspicions {
    pub(super) fn new(shortest_ns: u64, confirmations: usize) -> Self {
        Self { shortest_ns, confirmations, timeouts: BinaryHeap::new(), begun: 0, accused: BTreeMap::new() }
    }

    pub(super) fn begin(&mut self, now: Nanos, suspicion: Update, accuser: NodeId) {
        if self.confirmations > 0 {
            self.accused.insert(suspicion.member, (now, vec![accuser]));
        }
        self.plan(now.later(self.length_ns(0)), suspicion);
    }

    /// Counts another accuser. Returns whether that shortens the suspicion, and is therefore passed on.
    pub(super) fn confirm(&mut self, now: Nanos, suspicion: Update, accuser: NodeId) -> bool {
        let Some((began, accusers)) = self.accused.get_mut(&suspicion.member) else { return false };
        if accusers.len() > self.confirmations || accusers.contains(&accuser) {
            return false;
        }
        accusers.push(accuser);
        let (began, confirmations) = (*began, accusers.len() - 1);
        self.plan(began.later(self.length_ns(confirmations)).max(now), suspicion);
        true
    }

    /// Forgets the accusers of a member that has refuted them, or is dead.
    pub(super) fn end(&mut self, member: NodeId) {
        self.accused.remove(&member);
    }

    /// Takes the next suspicion whose timeout is due, even if it has ended.
    pub(super) fn pop_due(&mut self, now: Nanos) -> Option<Update> {
        let Reverse(Timeout { member, incarnation, .. }) = *self.timeouts.peek().filter(|next| next.0.at <= now)?;
        self.timeouts.pop();
        Some(Update { member, status: Status::Suspect, incarnation })
    }

    pub(super) fn next_at(&self) -> Nanos {
        self.timeouts.peek().map_or(Nanos::NEVER, |next| next.0.at)
    }

    /// Returns the accuser in whose name a suspicion is passed on; `None` if accusers do not count.
    pub(super) fn last_accuser(&self, member: NodeId) -> Option<NodeId> {
        self.accused.get(&member)?.1.last().copied()
    }

    fn plan(&mut self, at: Nanos, Update { member, incarnation, .. }: Update) {
        self.begun = self.begun.wrapping_add(1);
        self.timeouts.push(Reverse(Timeout { at, number: self.begun, member, incarnation }));
    }

    /// Returns Max - (Max - Min) log(C + 1) / log(K + 1) for C confirmations.
    fn length_ns(&self, confirmations: usize) -> u64 {
        if confirmations >= self.confirmations {
            return self.shortest_ns;
        }
        let share = (confirmations as f64 + 1.0).ln() / (self.confirmations as f64 + 1.0).ln();
        (self.shortest_ns as f64 * (LONGEST - (LONGEST - 1.0) * share)) as u64
    }
}

/// Length of a suspicion that nobody confirms, as a multiple of the shortest: β in Lifeguard's paper.
const LONGEST: f64 = 6.0;
