//! Checks of published safety and liveness properties, run after every event.
//!
//! Some properties come from one paper, and are checked only for protocols that follow it ([`Paper`]); the others are
//! checked for all.
//!
//! The checkers share no code with the protocols. They keep their own copies of every node's log, of the chosen slots and of
//! the state machine. After each event they look only at what has changed on the node that took a turn.
//!
//! | property | what is checked | where |
//! |---|---|---|
//! | election safety | a term has at most one leader, and one vote per node, across restarts (Raft paper, figure 3) | `elections` |
//! | leader completeness | a leader has everything that was committed in earlier terms (figure 3) | `elections` |
//! | leader append-only | a leader never overwrites or cuts its log (figure 3) | `logs` |
//! | learners only learn | a node that is a learner by its own log never leads (thesis, section 4.2.1) | here |
//! | log matching | slots with the same index and term have the same batch, and the same log before them (figure 3) | `logs` |
//! | only a proposed value is chosen | every accepted value is a client's batch or a no-op (*Paxos Made Simple*, section 2.1) | `acceptors` |
//! | only one value is chosen | per slot; a value accepted under a higher ballot is the chosen one (sections 2.1 and 2.2, P2b) | `acceptors` |
//! | only what is chosen is learned | a quorum has durably accepted every learned value, under one ballot (section 2.1) | `acceptors` |
//! | promises are kept | acceptors accept nothing below a promise, and forget no promise or acceptance in a crash (sections 2.2 and 2.4) | `acceptors` |
//! | one value per ballot | per slot; no ballot is used twice (section 2.2) | `acceptors` |
//! | committed slots never change | on any node, across restarts | `agreement` |
//! | state machine safety | all nodes apply the same at a slot (figure 3), byte for byte; a snapshot has the map's state at its slot | `agreement`, `commands` |
//! | delivery in slot order, once | without gaps | `agreement` |
//! | local primary order | a primary's transactions are in the order in which it broadcast them (Zab, DSN 2011, section II.B) | `primary` |
//! | global primary order | an epoch's transactions come after those of earlier epochs | `primary` |
//! | primary integrity | a primary has every delivered transaction of earlier epochs | `primary` |
//! | proposals leave no gap | a leader proposes every transaction to each follower, after all before it (section IV) | `streams` |
//! | relays keep order | of the frames that a leader sent to a node, its protocol gets a subsequence, with sender and bytes unchanged | `relays` |
//! | silent relays are bypassed | no leader routes through a node that it has not heard for an election timeout | `relays` |
//! | applied at most once | every batch of a client, however often it was sent | `commands` |
//! | client order | a client's batches are chosen in the order in which it sent them, except those that it gave up; checked for Raft and Zab | `commands` |
//! | nothing acknowledged is lost | every answered batch is committed, and durable in the journals of a majority | `commands` |
//! | replies do not contradict | a reply equals the map's answer at that place of the log | `commands` |
//! | real-time order | a batch that was answered before another was sent comes before it | `commands` |
//! | linearizable reads | a read that bypasses the log, as of a slot, returns the map's state there; the slot is no older than what clients knew when the read was sent | `commands` |
//! | stale reads were once true | the same, except that the slot need only be as new as what this client knew | `commands` |
//! | linearizability | some order of all operations explains all results of the clients | [`history`](super::history) |
//! | linearizability is decided | the search ends within its limits; giving up is a failure | [`history`](super::history) |
//! | correct nodes are well-formed | no node refuses another's frame, or its own records | the world |
//! | contract of a protocol | a protocol from elsewhere keeps the numbered rules of `Protocol` | the node's wrapper |
//! | no panic | a protocol's own assertions hold | the runner |
//! | liveness | a healed majority answers everything, with one leader | the world |
//! | recovery under one leader | after a fault, all replicas catch up over narrow links under load, with few elections | a second world |
//!
//! In Paxos, "election safety" means that a ballot has at most one leader.
//!
//! Slot order is the witness of linearizability here: "replies do not contradict", "real-time order" and "linearizable
//! reads" together say that clients received the results of a single map that executes everything in slot order. At the end
//! of a seed, the clients' history is also searched without this witness, and without stale reads: "linearizability".

use std::collections::VecDeque;

use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::load::bundle;
use quorumbench_protocols::{
    Delivery, DeliveryKind, Feature, Frame, Lsn, Nanos, NodeId, PeerSet, Record, Slot, Transmit,
};

use super::checked_protocol::{CheckedProtocol, Membership, NodeView, Paper};
use super::variant::Variant;

pub(crate) mod acceptors;
pub(crate) mod agreement;
pub(crate) mod commands;
pub(crate) mod elections;
pub(crate) mod logs;
mod model;
pub(crate) mod primary;
pub mod property;
pub(super) mod relays;
pub(crate) mod streams;
mod violation;

use acceptors::Acceptors;
use agreement::Agreement;
use commands::Ledger;
pub use commands::Read;
pub(crate) use commands::{AppliedBatch, Given};
use elections::Elections;
use logs::Logs;
pub(super) use logs::same;
use primary::Primaries;
use streams::Streams;
pub use violation::Violation;

/// All checkers, with their state.
#[derive(Debug)]
pub(crate) struct Checks {
    paper: Paper,
    elections: Elections,
    logs: Logs,
    acceptors: Acceptors,
    agreement: Agreement,
    primaries: Primaries,
    streams: Streams,
    ledger: Ledger,
    /// Nodes that lead, and the number of times that one began to, in a protocol that shows no terms.
    leads: Vec<bool>,
    leaders: usize,
    /// Batches in each node's records that are not durable yet.
    unsynced: Vec<VecDeque<(Lsn, BatchHead)>>,
}

impl Checks {
    /// Creates the checkers of a world whose protocol follows `paper`. Client ids start after those of the replicas. In
    /// Paxos, `quorum` votes choose a value.
    pub(crate) fn new(paper: Paper, replicas: usize, clients: usize, quorum: usize) -> Self {
        Self {
            paper,
            elections: Elections::new(replicas),
            logs: Logs::of(paper, replicas),
            acceptors: Acceptors::new(replicas, quorum),
            primaries: Primaries::default(),
            streams: Streams::default(),
            agreement: Agreement::new(paper, replicas),
            ledger: Ledger::new(replicas, clients, matches!(paper, Paper::Raft | Paper::Zab)),
            leads: vec![false; replicas],
            leaders: 0,
            unsynced: vec![VecDeque::new(); replicas],
        }
    }

    /// Sets the initial `voters`, of which a majority must have every answered batch. In Paxos, only their votes
    /// choose a value.
    #[must_use]
    pub(crate) fn with_voters(mut self, voters: PeerSet) -> Self {
        self.acceptors.electorate = voters.bits();
        if self.paper != Paper::Paxos {
            self.ledger.on_members(Membership { voters, ..Membership::default() });
        }
        self
    }

    /// Leaves out the check that a majority has stored each answered batch, if a protocol with these features does not show that.
    #[must_use]
    pub(super) fn with_features(mut self, features: &[Feature]) -> Self {
        self.ledger.sees_journals = !features.contains(&Feature::OwnRecords) && !features.contains(&Feature::Quorums);
        self
    }

    /// Adapts the checks to the disks and the state machine of a variant. Call it after [`with_features`](Self::with_features).
    #[must_use]
    pub(super) fn with_variant(mut self, variant: Variant) -> Self {
        self.ledger.sees_journals &= variant.has_disk;
        self.ledger.counts = variant.only_counts.then(|| vec![0]);
        self
    }

    /// Checks a node after its turn, with the slots that it delivered and the input that its state machine was given. Clears
    /// both vectors.
    pub(crate) fn after_turn<P: CheckedProtocol>(
        &mut self,
        node: usize,
        protocol: &P,
        deliveries: &mut Vec<Delivery>,
        given: &mut Vec<Given>,
    ) -> Result<(), Violation> {
        let view = protocol.view();
        if self.paper != Paper::Unknown {
            let read = |slot| Some((protocol.stamp(slot)?, protocol.entry(slot)));
            self.logs.observe(node, &view, self.agreement.chosen(), read)?;
            if view.committed != self.agreement.committed(node) {
                self.agreement.on_commit(node, &view, &self.logs)?;
            }
        }
        match self.paper {
            Paper::Unknown => {
                self.leaders += usize::from(!std::mem::replace(&mut self.leads[node], view.leads) && view.leads);
            }
            Paper::Raft => self.elections.observe(node, &view, self.agreement.chosen(), &self.logs)?,
            Paper::Zab => {
                self.elections.observe(node, &view, self.agreement.chosen(), &self.logs)?;
                self.primaries.observe(&view, self.agreement.chosen(), |slot| protocol.stamp(slot))?;
            }
            Paper::Paxos => {
                self.elections.check_leader(node, &view)?;
                self.acceptors.observe(node, protocol.promised())?;
            }
        }
        let members = protocol.members();
        learners_only_learn(node, &view, members)?;
        members.into_iter().for_each(|members| self.ledger.on_members(members));
        deliveries.iter().try_for_each(|delivery| self.agreement.on_delivery(node, delivery))?;
        if self.ledger.chosen() < self.agreement.chosen().len() {
            for chosen in &self.agreement.chosen()[self.ledger.chosen()..] {
                if self.paper == Paper::Paxos {
                    self.acceptors.on_learned(Slot(self.ledger.chosen() as u64 + 1), &chosen.body)?;
                }
                self.ledger.on_chosen(chosen.batch())?;
            }
        }
        let mut snapshots = deliveries.iter().filter(|delivery| delivery.kind == DeliveryKind::Snapshot);
        for given in given.drain(..) {
            match given {
                Given::Batch(batch) => self.ledger.on_applied(node, batch)?,
                Given::Snapshot(_) => {
                    let slot = snapshots.next().map_or(Slot::ZERO, |snapshot| snapshot.slot);
                    self.ledger.on_restored(node, slot, given)?;
                }
            }
        }
        deliveries.clear();
        Ok(())
    }

    /// Checks the number of commands that a node has counted up to `slot`.
    pub(super) fn on_counted(&self, node: usize, slot: Slot, count: u64) -> Result<(), Violation> {
        self.ledger.on_counted(node, slot, count)
    }

    /// Checks records that a node writes.
    pub(crate) fn on_records<P: CheckedProtocol>(&mut self, node: usize, records: &[Record]) -> Result<(), Violation> {
        for (lsn, vote) in records.iter().filter_map(|record| Some((record.lsn, P::vote(record)?))) {
            if !self.ledger.was_asked(vote.body) {
                let detail = format!("n{node} accepts a value in slot {} that no client proposed", vote.slot);
                return Err(Violation::new(property::CHOSEN_IS_PROPOSED, detail));
            }
            self.acceptors.on_vote(node, lsn, &vote)?;
        }
        self.unsynced[node].extend(batches::<P>(records));
        Ok(())
    }

    /// Checks frames that a node sends.
    pub(crate) fn on_transmits<P: CheckedProtocol>(
        &mut self,
        node: usize,
        transmits: &[Transmit],
    ) -> Result<(), Violation> {
        for transmit in transmits {
            let Some(carried) = P::carried(&Frame { head: transmit.head, body: transmit.body.clone() }) else {
                continue;
            };
            transmit.to.iter().try_for_each(|to| self.streams.on_frame(NodeId(node as u32), to, carried))?;
        }
        Ok(())
    }

    /// Records that a node's journal is durable up to `lsn`.
    pub(crate) fn on_durable(&mut self, node: usize, lsn: Lsn) -> Result<(), Violation> {
        while let Some((_, head)) = self.unsynced[node].front().filter(|(written, _)| *written <= lsn) {
            self.ledger.on_stored(node, head.client, head.sequence);
            self.unsynced[node].pop_front();
        }
        self.acceptors.on_durable(node, lsn)
    }

    /// Records that everything a node has written is durable, so that others may rely on its promises from now on.
    pub(crate) fn on_promise(&mut self, node: usize, protocol: &impl CheckedProtocol) {
        if self.paper == Paper::Unknown {
            return;
        }
        self.elections.on_promise(node, &protocol.view());
        self.acceptors.on_promise(node, protocol.promised());
    }

    /// Checks a node that has restarted with these records of its journal, and without its memory.
    pub(crate) fn on_restart<P: CheckedProtocol>(
        &mut self,
        node: usize,
        protocol: &P,
        records: &[Record],
    ) -> Result<(), Violation> {
        self.unsynced[node].clear();
        batches::<P>(records).for_each(|(_, head)| self.ledger.on_stored(node, head.client, head.sequence));
        let (votes, accepted) = (records.iter().filter_map(P::vote), |slot| protocol.accepted(slot));
        self.acceptors.on_restart(node, votes, protocol.promised(), protocol.view().committed, accepted)?;
        self.elections.on_restart(node);
        self.logs.on_restart(node);
        self.agreement.on_restart(node);
        self.ledger.on_restart(node);
        self.after_turn(node, protocol, &mut Vec::new(), &mut Vec::new())
    }

    /// Records a batch that a client sends for the first time. `read` is set if it bypasses the log.
    pub(crate) fn on_invoke(&mut self, client: u32, sequence: u64, read: Option<Read>) {
        self.ledger.on_invoke(client, sequence, read);
    }

    /// Checks the results that a client received for an applied batch.
    pub(crate) fn on_reply(&mut self, client: u32, sequence: u64, results: &[u8], now: Nanos) -> Result<(), Violation> {
        self.ledger.on_reply(client, sequence, results, now)
    }

    /// Returns the term of a chosen slot.
    pub(crate) fn stamp(&self, slot: Slot) -> Option<u64> {
        self.agreement.chosen().get(slot.0.checked_sub(1)? as usize).map(|chosen| chosen.stamp)
    }

    /// Checks the results of a read that bypassed the log, from a state machine that had applied `slot`.
    pub(crate) fn on_served(
        &mut self,
        client: u32,
        sequence: u64,
        results: &[u8],
        slot: Slot,
        now: Nanos,
    ) -> Result<(), Violation> {
        self.ledger.on_served(client, sequence, results, slot, now)
    }

    /// Returns the number of chosen slots.
    pub(crate) fn chosen(&self) -> usize {
        self.agreement.chosen().len()
    }

    /// Returns the number of slots that a node has delivered since its last start.
    pub(crate) fn delivered(&self, node: usize) -> usize {
        self.agreement.delivered(node)
    }

    /// Returns the number of terms that had a leader.
    pub(crate) fn leaders(&self) -> usize {
        self.elections.leaders() + self.leaders
    }
}

/// Returns the batches in these records.
fn batches<P: CheckedProtocol>(records: &[Record]) -> impl Iterator<Item = (Lsn, BatchHead)> {
    let records = records.iter().filter(|record| Some(record.head.kind) != P::SNAPSHOT_RECORD);
    records.flat_map(|record| bundle::batches(&record.body).map(|(head, _)| (record.lsn, head)))
}

/// Checks that a learner does not lead. It has no vote, so it must not campaign either.
fn learners_only_learn(node: usize, view: &NodeView, members: Option<Membership>) -> Result<(), Violation> {
    let learns = members.is_some_and(|members| members.learners.contains(NodeId(node as u32)));
    if !view.leads || !learns {
        return Ok(());
    }
    let detail = format!("n{node} leads term {}, although it is a learner", view.term);
    Err(Violation::new(property::LEARNERS_ONLY_LEARN, detail))
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "an acceptance is some protocol's record")]
mod tests {
    use bytes::BytesMut;
    use quorumbench_node::load::batch::Writer;
    use quorumbench_protocols::paxos::message::{Message, Proposal};
    use quorumbench_protocols::paxos::{Ballot, Paxos};
    use quorumbench_protocols::{Head, Payload};

    use super::*;

    #[test]
    fn a_learner_that_leads_is_seen() {
        let members =
            Membership { voters: PeerSet::first(3), learners: PeerSet::EMPTY.with(NodeId(3)), ..Membership::default() };
        let leads = NodeView { term: 2, leads: true, ..NodeView::default() };
        let seen = |node, view| learners_only_learn(node, &view, Some(members)).map_err(|violation| violation.property);
        assert_eq!((seen(2, leads), seen(3, NodeView::default())), (Ok(()), Ok(())));
        assert_eq!(seen(3, leads), Err(property::LEARNERS_ONLY_LEARN));
    }

    #[test]
    fn an_acceptance_of_what_nobody_asked_for_is_seen() {
        let batch = |sequence| {
            let mut chunk = BytesMut::new();
            Payload::from(Writer::new(&mut chunk, BatchHead::next(3, sequence, sequence, None)).finish())
        };
        let accepts = |body: Payload| {
            let mut checks = Checks::new(Paper::Paxos, 3, 1, 2);
            checks.on_invoke(3, 0, None);
            let ballot = Ballot { round: 1, node: NodeId(0) };
            let head = Message::Accept(Proposal { slot: Slot(1), ballot }).head();
            let record = Record { lsn: Lsn(1), head: Head { body_len: body.len() as u32, ..head }, body };
            assert!(Paxos::vote(&record).is_some(), "it is an acceptance");
            checks.on_records::<Paxos>(1, &[record]).map_err(|violation| violation.property)
        };
        assert_eq!((accepts(batch(0)), accepts(Payload::EMPTY)), (Ok(()), Ok(())));
        assert_eq!(accepts(batch(1)), Err(property::CHOSEN_IS_PROPOSED));
    }
}
