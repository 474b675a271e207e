//! Checks that all nodes commit and deliver the same log: the chosen slots.

use quorumbench_protocols::{Delivery, DeliveryKind, Payload, Slot};

use super::logs::{Logs, same};
use super::property;
use super::violation::Violation;
use crate::checked_protocol::{NodeView, Paper};

/// Checks "committed slots never change", "state machine safety", and "delivery in slot order, once".
#[derive(Debug)]
pub(crate) struct Agreement {
    chosen: Vec<Chosen>,
    nodes: Vec<NodeProgress>,
    paper: Paper,
}

/// A slot that some node considered committed.
#[derive(Clone, Debug)]
pub(crate) struct Chosen {
    /// Term in which it was written.
    pub stamp: u64,
    /// Term of the first node that considered it committed.
    pub committed_in: u64,
    /// Type of its content: a client's batch, or an entry of the protocol's own.
    pub kind: DeliveryKind,
    /// Content of the slot.
    pub body: Payload,
}

impl Chosen {
    /// Returns the batch; empty if the slot holds an entry of the protocol's own, which might look like a batch.
    pub(super) fn batch(&self) -> &Payload {
        static NONE: Payload = Payload::EMPTY;
        if self.kind == DeliveryKind::Batch { &self.body } else { &NONE }
    }
}

/// Progress of a node since its last start.
#[derive(Clone, Copy, Debug, Default)]
struct NodeProgress {
    committed: Slot,
    delivered: Slot,
}

impl Agreement {
    pub(super) fn new(paper: Paper, nodes: usize) -> Self {
        Self { chosen: Vec::new(), nodes: vec![NodeProgress::default(); nodes], paper }
    }

    /// Checks the slots that a node newly considers committed.
    pub(super) fn on_commit(&mut self, node: usize, view: &NodeView, logs: &Logs) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.nodes[node].committed, view.committed);
        if view.committed < before {
            let detail = format!("n{node} lowered its committed slot from {before} to {}", view.committed);
            return Err(Violation::new(property::COMMITTED_NEVER_CHANGES, detail));
        }
        for slot in before.0 + 1..=view.committed.0 {
            let Some(stamp) = logs.stamp(node, slot) else {
                let detail = format!("n{node} reports slot {slot} as committed, but has no entry there");
                return Err(Violation::new(property::COMMITTED_NEVER_CHANGES, detail));
            };
            match self.chosen.get(slot as usize - 1) {
                Some(chosen) if chosen.stamp == stamp => {}
                Some(chosen) if self.by_value(chosen, logs.entry(slot, stamp)) => {}
                Some(chosen) => {
                    let detail = format!(
                        "n{node} reports slot {slot} of term {stamp} as committed, but it was chosen in term {}",
                        chosen.stamp
                    );
                    return Err(Violation::new(property::COMMITTED_NEVER_CHANGES, detail));
                }
                None => {
                    let (kind, body) = logs.entry(slot, stamp).expect("every entry of a log was recorded");
                    self.chosen.push(Chosen { stamp, committed_in: view.term, kind, body: body.clone() });
                }
            }
        }
        Ok(())
    }

    /// Returns whether a slot matches the chosen one by value, whatever its stamp. This is sufficient in Paxos, but not in
    /// Raft.
    fn by_value(&self, chosen: &Chosen, entry: Option<(DeliveryKind, &Payload)>) -> bool {
        self.paper == Paper::Paxos && entry.is_some_and(|(kind, body)| kind == chosen.kind && same(body, &chosen.body))
    }

    /// Checks a slot that a node delivers to its state machine.
    pub(super) fn on_delivery(&mut self, node: usize, delivery: &Delivery) -> Result<(), Violation> {
        let NodeProgress { committed, delivered } = &mut self.nodes[node];
        let slot = delivery.slot;
        if delivery.kind == DeliveryKind::Snapshot && slot > *delivered && slot.0 as usize <= self.chosen.len() {
            *delivered = slot;
            return Ok(());
        }
        if slot != *delivered + 1 {
            let detail = format!("n{node} delivers slot {slot} after slot {delivered}");
            return Err(Violation::new(property::DELIVERY_IN_ORDER, detail));
        }
        *delivered = slot;
        if self.paper == Paper::Unknown {
            // The first node that delivers a slot decides what was chosen.
            *committed = slot;
            if slot.0 as usize > self.chosen.len() {
                self.chosen.push(Chosen {
                    stamp: 0,
                    committed_in: 0,
                    kind: delivery.kind,
                    body: delivery.body.clone(),
                });
            }
        }
        let what = match self.chosen.get(slot.0 as usize - 1) {
            Some(_) if slot > *committed => "before it is committed there",
            Some(chosen) if chosen.kind == delivery.kind && same(&chosen.body, &delivery.body) => return Ok(()),
            Some(_) if self.paper == Paper::Unknown => "with other content than it had when it was first delivered",
            Some(_) => "with a batch that was not chosen",
            None => "before it is chosen",
        };
        Err(Violation::new(property::STATE_MACHINE_SAFETY, format!("n{node} delivers slot {slot} {what}")))
    }

    /// Resets a node's progress: after a restart it delivers everything again, to an empty state machine.
    pub(super) fn on_restart(&mut self, node: usize) {
        self.nodes[node] = NodeProgress::default();
    }

    pub(super) fn chosen(&self) -> &[Chosen] {
        &self.chosen
    }

    pub(super) fn committed(&self, node: usize) -> Slot {
        self.nodes[node].committed
    }

    pub(super) fn delivered(&self, node: usize) -> usize {
        self.nodes[node].delivered.0 as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::logs::tests::grow;

    fn agreement() -> (Agreement, Logs) {
        let (mut agreement, mut logs) = (Agreement::new(Paper::Raft, 3), Logs::new(3));
        grow(&mut logs, 0, &[1, 1, 2]);
        assert_eq!(agreement.on_commit(0, &commits(2), &logs), Ok(()));
        (agreement, logs)
    }

    fn commits(slot: u64) -> NodeView {
        NodeView { term: 2, committed: Slot(slot), ..NodeView::default() }
    }

    fn delivery(slot: u64, body: &'static [u8]) -> Delivery {
        Delivery { slot: Slot(slot), kind: DeliveryKind::Batch, body: bytes::Bytes::from_static(body).into() }
    }

    #[test]
    fn a_commit_of_something_else_is_seen() {
        let (mut agreement, mut logs) = agreement();
        grow(&mut logs, 1, &[1, 2]);
        let commit = |agreement: &mut Agreement, node, slot| {
            agreement.on_commit(node, &commits(slot), &logs).map_err(|violation| violation.property)
        };
        assert_eq!(commit(&mut agreement, 1, 1), Ok(()));
        assert_eq!(commit(&mut agreement, 1, 2), Err(property::COMMITTED_NEVER_CHANGES));
        assert_eq!(commit(&mut agreement, 2, 1), Err(property::COMMITTED_NEVER_CHANGES), "it has nothing there");
        assert_eq!(commit(&mut agreement, 0, 1), Err(property::COMMITTED_NEVER_CHANGES), "it goes back");
        agreement.on_restart(1);
        assert_eq!(commit(&mut agreement, 1, 2), Err(property::COMMITTED_NEVER_CHANGES), "nor after a restart");
    }

    #[test]
    fn deliveries_out_of_order_or_twice_are_seen() {
        let (mut agreement, _) = agreement();
        let mut deliver = |slot| agreement.on_delivery(0, &delivery(slot, b"")).map_err(|violation| violation.property);
        assert_eq!(deliver(1), Ok(()));
        assert_eq!(deliver(1), Err(property::DELIVERY_IN_ORDER));
        assert_eq!(deliver(3), Err(property::DELIVERY_IN_ORDER));
    }

    #[test]
    fn a_delivery_of_what_was_not_chosen_is_seen() {
        let (mut agreement, _) = agreement();
        let deliver = |agreement: &mut Agreement, node, slot, body| {
            agreement.on_delivery(node, &delivery(slot, body)).map_err(|violation| violation.property)
        };
        assert_eq!(deliver(&mut agreement, 0, 1, b"x"), Err(property::STATE_MACHINE_SAFETY));
        assert_eq!(deliver(&mut agreement, 0, 2, b""), Ok(()));
        assert_eq!(deliver(&mut agreement, 0, 3, b""), Err(property::STATE_MACHINE_SAFETY), "not chosen");
        assert_eq!(deliver(&mut agreement, 1, 1, b""), Err(property::STATE_MACHINE_SAFETY), "not committed there");
    }
}
