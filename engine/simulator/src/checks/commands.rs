//! Checks of the clients' batches and results, against a model of the map that executes them in slot order.

use std::hash::Hasher;

use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::load::bundle;
use quorumbench_protocols::{Nanos, NodeId, Payload, PeerSet, ReadMode, Slot};
use rustc_hash::FxHasher;

use super::model::Model;
use super::property;
use super::violation::Violation;
use crate::checked_protocol::{Membership, has_majority};

/// Checks "applied at most once", "nothing acknowledged is lost", "replies do not contradict", "real-time order", "client
/// order", "linearizable reads" and "stale reads were once true".
#[derive(Debug)]
pub(crate) struct Ledger {
    /// True if the records of the nodes show that a majority has stored a batch.
    pub(super) sees_journals: bool,
    /// True if a client's batches must be chosen in the order in which it sent them.
    in_order: bool,
    /// Lowest client id.
    first_client: u32,
    clients: Vec<Client>,
    /// Batches in the order in which they must be applied, each once.
    order: Vec<AppliedBatch>,
    /// Slot of each batch in `order`.
    slots: Vec<usize>,
    /// Number of batches in `order` that each node has applied since its last start.
    nodes: Vec<usize>,
    model: Model,
    /// Number of commands in each prefix of `order`, from the empty one on. Set if the state machine only counts them.
    pub(super) counts: Option<Vec<u64>>,
    /// Number of chosen slots checked so far.
    chosen: usize,
    /// Last slot that any client knows of.
    acknowledged: usize,
    /// Every membership that any node has used. Quorums are not checked while this is empty.
    memberships: Vec<Membership>,
}

/// A client's batches, by sequence.
#[derive(Debug, Default)]
struct Client {
    batches: Vec<Batch>,
    /// Lowest sequence that the client still waits for, according to its chosen batches. A batch below it is not applied if
    /// it is chosen later.
    settled: u64,
    /// Last slot that it was told of.
    told: usize,
}

#[derive(Debug, Default)]
struct Batch {
    /// Last slot that any client knew of when the batch was first sent; the batch must be in a later one. For a stale read,
    /// the last slot that its own client knew of.
    after: usize,
    /// Slot in which it was first chosen, and the results that its client must receive.
    chosen: Option<(usize, Box<[u8]>)>,
    /// Set if the batch reads and bypasses the log.
    read: Option<Read>,
    /// Nodes whose journals have held it durably.
    stored: PeerSet,
}

/// Input of a state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Given {
    /// A batch to apply.
    Batch(AppliedBatch),
    /// A snapshot that replaces the state, as the hash of its bytes.
    Snapshot(u64),
}

/// A batch that a state machine applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AppliedBatch {
    client: u32,
    sequence: u64,
    /// Hash of its commands.
    content: u64,
}

impl Given {
    pub(crate) fn snapshot(bytes: &[u8]) -> Self {
        let mut hasher = FxHasher::default();
        hasher.write(bytes);
        Self::Snapshot(hasher.finish())
    }
}

impl AppliedBatch {
    pub(crate) fn new(head: &BatchHead, mut commands: Commands<'_>) -> Self {
        let mut hasher = FxHasher::default();
        while let Some(command) = commands.next_command() {
            hasher.write_usize(command.len());
            hasher.write(command);
        }
        Self { client: head.client, sequence: head.sequence, content: hasher.finish() }
    }

    fn name(&self) -> (u32, u64) {
        (self.client, self.sequence)
    }
}

/// A batch of reads that bypasses the log.
#[derive(Clone, Debug)]
pub struct Read {
    /// Read mode, which determines what the results must satisfy.
    pub mode: ReadMode,
    /// Encoded batch.
    pub body: Payload,
}

impl Ledger {
    pub(super) fn new(replicas: usize, clients: usize, in_order: bool) -> Self {
        Self {
            in_order,
            first_client: replicas as u32,
            clients: (0..clients).map(|_| Client::default()).collect(),
            order: Vec::new(),
            slots: Vec::new(),
            nodes: vec![0; replicas],
            model: Model::default(),
            counts: None,
            chosen: 0,
            acknowledged: 0,
            memberships: Vec::new(),
            sees_journals: true,
        }
    }

    /// Records a membership that a node uses.
    pub(super) fn on_members(&mut self, members: Membership) {
        if self.memberships.last() != Some(&members) && !self.memberships.contains(&members) {
            self.memberships.push(members);
        }
    }

    /// Records that a batch is durable in a node's journal.
    pub(super) fn on_stored(&mut self, node: usize, client: u32, sequence: u64) {
        if let Some(batch) = self.batch(client, sequence) {
            batch.stored = batch.stored.with(NodeId(node as u32));
        }
    }

    pub(super) fn on_invoke(&mut self, client: u32, sequence: u64, read: Option<Read>) {
        let Client { batches, told, .. } = &mut self.clients[(client - self.first_client) as usize];
        let is_stale = read.as_ref().is_some_and(|read| read.mode == ReadMode::Stale);
        let after = if is_stale { *told } else { self.acknowledged };
        assert_eq!(batches.len() as u64, sequence, "a client must number its batches consecutively");
        batches.push(Batch { after, chosen: None, read, stored: PeerSet::EMPTY });
    }

    /// Returns whether clients sent the batches in this slot. An empty one is a no-op, which no client needs to send.
    pub(super) fn was_asked(&mut self, body: &Payload) -> bool {
        let asked = bundle::batches(body).map(|(head, _)| self.batch(head.client, head.sequence).is_some());
        asked.reduce(|a, b| a && b).unwrap_or(body.is_empty())
    }

    /// Checks the batches in the next chosen slot.
    pub(super) fn on_chosen(&mut self, body: &Payload) -> Result<(), Violation> {
        self.chosen += 1;
        bundle::batches(body).try_for_each(|(head, batch)| self.on_chosen_batch(head, &batch))
    }

    fn on_chosen_batch(&mut self, head: BatchHead, body: &Payload) -> Result<(), Violation> {
        let slot = self.chosen;
        let (client, sequence) = (head.client, head.sequence);
        let Some(batch) = self.batch(client, sequence) else {
            let detail = format!("slot {slot} has batch {sequence} of client n{client}, who never sent it");
            return Err(Violation::new(property::STATE_MACHINE_SAFETY, detail));
        };
        let (after, chosen) = (batch.after, batch.chosen.is_some());
        if chosen || sequence < self.clients[(client - self.first_client) as usize].settled {
            return Ok(());
        }
        if slot <= after {
            let detail = format!(
                "batch {sequence} of client n{client} is in slot {slot}, but was sent after slot {after} was \
                 acknowledged"
            );
            return Err(Violation::new(property::REAL_TIME_ORDER, detail));
        }
        if let Some(before) = self.skipped(&head) {
            let detail = format!("slot {slot} has batch {sequence} of client n{client}, who sent batch {before} first");
            return Err(Violation::new(property::CLIENT_ORDER, detail));
        }
        let results = match &mut self.counts {
            Some(counts) => {
                counts.push(counts[self.order.len()] + u64::from(head.commands));
                Box::default()
            }
            None => self.model.apply(slot, Commands::new(&head, body)),
        };
        self.batch(client, sequence).expect("the batch was looked up above").chosen = Some((slot, results));
        let settled = &mut self.clients[(client - self.first_client) as usize].settled;
        *settled = head.settled().max(*settled);
        self.order.push(AppliedBatch::new(&head, Commands::new(&head, body)));
        self.slots.push(slot);
        Ok(())
    }

    /// Checks a snapshot up to `slot` that a node's state machine has restored.
    pub(super) fn on_restored(&mut self, node: usize, slot: Slot, snapshot: Given) -> Result<(), Violation> {
        self.nodes[node] = self.slots.partition_point(|&at| at as u64 <= slot.0);
        let state = match self.count_at(slot) {
            Some(count) => count.to_le_bytes().to_vec(),
            None => self.model.snapshot(slot.0 as usize),
        };
        if snapshot == Given::snapshot(&state) {
            return Ok(());
        }
        let detail =
            format!("n{node} is given a snapshot of slot {slot}, which differs from the state of the map at that slot");
        Err(Violation::new(property::STATE_MACHINE_SAFETY, detail))
    }

    /// Checks a batch that a node's state machine has applied.
    pub(super) fn on_applied(&mut self, node: usize, batch: AppliedBatch) -> Result<(), Violation> {
        let at = self.nodes[node];
        self.nodes[node] += 1;
        let next = self.order.get(at);
        if next == Some(&batch) {
            return Ok(());
        }
        let (client, sequence) = batch.name();
        let earlier = &self.order[..at.min(self.order.len())];
        let (property, how) = if next.is_some_and(|next| next.name() == batch.name()) {
            (property::STATE_MACHINE_SAFETY, " with other commands than were chosen")
        } else if earlier.iter().any(|earlier| earlier.name() == batch.name()) {
            (property::APPLIED_AT_MOST_ONCE, " again")
        } else {
            (property::STATE_MACHINE_SAFETY, ", which is not the next chosen batch")
        };
        Err(Violation::new(property, format!("n{node} applies batch {sequence} of client n{client}{how}")))
    }

    /// Checks the number of commands that a node has counted up to `slot`.
    pub(super) fn on_counted(&self, node: usize, slot: Slot, count: u64) -> Result<(), Violation> {
        let Some(chosen) = self.count_at(slot).filter(|&chosen| chosen != count) else { return Ok(()) };
        let property = if count > chosen { property::APPLIED_AT_MOST_ONCE } else { property::STATE_MACHINE_SAFETY };
        let detail = format!("n{node} has applied {count} commands up to slot {slot}, but {chosen} were chosen");
        Err(Violation::new(property, detail))
    }

    /// Returns the number of commands up to `slot`, if the state machine counts them.
    fn count_at(&self, slot: Slot) -> Option<u64> {
        Some(self.counts.as_ref()?[self.slots.partition_point(|&at| at as u64 <= slot.0)])
    }

    /// Returns whether these nodes are a majority of any membership so far; of a joint one, in both halves.
    fn are_quorum(&self, nodes: PeerSet) -> bool {
        let suffices = |members: &Membership| members.electorates().all(|voters| has_majority(voters, nodes));
        !self.sees_journals || self.memberships.is_empty() || self.memberships.iter().any(suffices)
    }

    /// Checks the results that a client received for a batch.
    pub(super) fn on_reply(&mut self, client: u32, sequence: u64, told: &[u8], now: Nanos) -> Result<(), Violation> {
        let what = format!("client n{client} was told at {now} that batch {sequence} is applied");
        let stored = self.batch(client, sequence).map_or(PeerSet::EMPTY, |batch| batch.stored);
        if !self.are_quorum(stored) {
            let detail = format!("{what}; only these replicas had it in their journals: {stored:?}");
            return Err(Violation::new(property::ACKNOWLEDGED_IS_KEPT, detail));
        }
        let chosen = self.batch(client, sequence).and_then(|batch| batch.chosen.as_ref());
        match chosen {
            None => Err(Violation::new(property::ACKNOWLEDGED_IS_KEPT, format!("{what}; it is in no committed slot"))),
            Some((slot, results)) if **results == *told => {
                let slot = *slot;
                self.acknowledged = self.acknowledged.max(slot);
                self.on_told(client, slot);
                Ok(())
            }
            Some((slot, results)) => {
                let detail =
                    format!("{what} with {told:?}; applying the slots in order gives {results:?} (slot {slot})");
                Err(Violation::new(property::REPLIES_AGREE, detail))
            }
        }
    }

    /// Checks the results that a client received for a read that bypassed the log, served as of `slot`.
    pub(super) fn on_served(
        &mut self,
        client: u32,
        sequence: u64,
        told: &[u8],
        slot: Slot,
        now: Nanos,
    ) -> Result<(), Violation> {
        let what = format!("client n{client} got the response to read batch {sequence} at {now}, as of slot {slot}");
        let slot = slot.0 as usize;
        let Some((after, Read { mode, body })) =
            self.batch(client, sequence).and_then(|batch| Some((batch.after, batch.read.clone()?)))
        else {
            return Err(Violation::new(
                property::LINEARIZABLE_READS,
                format!("{what}; the client sent no such batch of reads"),
            ));
        };
        let stale = mode == ReadMode::Stale;
        let property = if stale { property::STALE_READS } else { property::LINEARIZABLE_READS };
        if slot > self.chosen {
            let detail = format!("{what}; no slot after {} is committed", self.chosen);
            return Err(Violation::new(property, detail));
        }
        if slot < after {
            let detail = format!("{what}; the read was sent after slot {after} was acknowledged");
            return Err(Violation::new(property, detail));
        }
        let head = BatchHead::read(&body).expect("a recorded batch has a valid head");
        let results = self.model.read(slot, Commands::new(&head, &body));
        if *results != *told {
            let detail = format!("{what}; the response is {told:?}, but applying the slots in order gives {results:?}");
            return Err(Violation::new(property, detail));
        }
        // Stale reads do not oblige other clients' reads to be as new.
        if !stale {
            self.acknowledged = self.acknowledged.max(slot);
        }
        self.on_told(client, slot);
        Ok(())
    }

    fn on_told(&mut self, client: u32, slot: usize) {
        let told = &mut self.clients[(client - self.first_client) as usize].told;
        *told = slot.max(*told);
    }

    pub(super) fn on_restart(&mut self, node: usize) {
        self.nodes[node] = 0;
    }

    pub(super) fn chosen(&self) -> usize {
        self.chosen
    }

    /// Returns the batch that should have been chosen before this one but was not: the client's last earlier batch that goes
    /// through the log, unless the client no longer waits for it.
    fn skipped(&self, head: &BatchHead) -> Option<u64> {
        let batches = &self.clients[(head.client - self.first_client) as usize].batches;
        let earlier = batches.iter().enumerate().take(head.sequence as usize);
        let (before, batch) = earlier.rev().find(|(_, batch)| batch.read.is_none())?;
        let awaited = before as u64 >= head.settled();
        (self.in_order && awaited && batch.chosen.is_none()).then_some(before as u64)
    }

    fn batch(&mut self, client: u32, sequence: u64) -> Option<&mut Batch> {
        let client = self.clients.get_mut(client.checked_sub(self.first_client)? as usize)?;
        client.batches.get_mut(usize::try_from(sequence).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use quorumbench_node::load::batch::Writer;
    use quorumbench_node::replica::machine::KvCommand;

    use super::*;

    const NOW: Nanos = Nanos(1);

    fn batch(client: u32, sequence: u64, commands: &[KvCommand<'_>]) -> Payload {
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::next(client, sequence, 0, None));
        commands.iter().for_each(|command| writer.command(|chunk| command.write(chunk)));
        writer.finish().into()
    }

    /// Returns a ledger with one replica and clients 1 and 2. Each client has sent a batch, and nothing is chosen.
    fn ledger() -> Ledger {
        let mut ledger = Ledger::new(1, 2, true);
        ledger.on_invoke(1, 0, None);
        ledger.on_invoke(2, 0, None);
        ledger
    }

    /// Checks a new read of `k` by client 2, answered with `told` as of `slot`.
    fn served(ledger: &mut Ledger, mode: ReadMode, slot: u64, told: &[u8]) -> Result<(), &'static str> {
        let sequence = ledger.clients[1].batches.len() as u64;
        let body = batch(2, sequence, &[KvCommand::Get(b"k")]);
        ledger.on_invoke(2, sequence, Some(Read { mode, body }));
        ledger.on_served(2, sequence, told, Slot(slot), NOW).map_err(|violation| violation.property)
    }

    const OLD: &[u8] = &[0, 1, 0, 0, 0, b'o'];
    const NEW: &[u8] = &[0, 1, 0, 0, 0, b'n'];
    const ABSENT: &[u8] = &[1, 0, 0, 0, 0];

    /// Returns a ledger with the old value in slot 1 and the new one in slot 2. No client has an answer yet.
    fn written() -> Ledger {
        let mut ledger = ledger();
        ledger.on_chosen(&batch(1, 0, &[KvCommand::Put(b"k", b"o")])).expect("it was asked");
        ledger.on_chosen(&batch(2, 0, &[KvCommand::Put(b"k", b"n")])).expect("it was asked");
        ledger
    }

    #[test]
    fn a_read_older_than_what_was_known_is_seen() {
        for mode in [ReadMode::Index, ReadMode::Lease] {
            let mut ledger = written();
            assert_eq!(served(&mut ledger, mode, 0, ABSENT), Ok(()), "of those writes nobody was told");
            ledger.on_reply(1, 0, &[0, 0, 0, 0, 0], NOW).expect("it was put");
            assert_eq!(served(&mut ledger, mode, 0, ABSENT), Err(property::LINEARIZABLE_READS), "a put was known");
            assert_eq!(served(&mut ledger, mode, 2, NEW), Ok(()));
            assert_eq!(served(&mut ledger, mode, 1, OLD), Err(property::LINEARIZABLE_READS), "a read was known");
        }
    }

    #[test]
    fn a_read_of_what_was_never_there_is_seen() {
        for (mode, property) in
            [(ReadMode::Index, property::LINEARIZABLE_READS), (ReadMode::Stale, property::STALE_READS)]
        {
            let mut ledger = written();
            assert_eq!(served(&mut ledger, mode, 1, NEW), Err(property), "not yet");
            assert_eq!(served(&mut ledger, mode, 2, OLD), Err(property), "no longer");
            assert_eq!(served(&mut ledger, mode, 3, NEW), Err(property), "not committed");
            assert_eq!(served(&mut ledger, mode, 2, &[]), Err(property), "less than was asked");
        }
    }

    #[test]
    fn a_stale_read_may_be_old_but_not_older_than_what_its_client_was_told() {
        let mut ledger = written();
        ledger.on_reply(1, 0, &[0, 0, 0, 0, 0], NOW).expect("it was put");
        assert_eq!(served(&mut ledger, ReadMode::Stale, 0, ABSENT), Ok(()), "another client was told of the put");
        assert_eq!(served(&mut ledger, ReadMode::Stale, 2, NEW), Ok(()));
        assert_eq!(served(&mut ledger, ReadMode::Stale, 1, OLD), Err(property::STALE_READS), "a read was known");
        let mut ledger = written();
        ledger.on_reply(2, 0, &[0, 0, 0, 0, 0], NOW).expect("it was put");
        assert_eq!(served(&mut ledger, ReadMode::Stale, 1, OLD), Err(property::STALE_READS), "its own put was known");
    }

    #[test]
    fn serving_an_ordered_batch_outside_the_log_is_a_violation() {
        let served = written().on_served(1, 0, &[], Slot(1), NOW).map_err(|violation| violation.property);
        assert_eq!(served, Err(property::LINEARIZABLE_READS));
    }

    #[test]
    fn replies_are_those_of_the_map() {
        let mut ledger = ledger();
        assert_eq!(ledger.on_chosen(&batch(1, 0, &[KvCommand::Put(b"k", b"v")])), Ok(()));
        assert_eq!(ledger.on_chosen(&batch(2, 0, &[KvCommand::Get(b"k")])), Ok(()));
        assert_eq!(ledger.on_reply(2, 0, &[0, 1, 0, 0, 0, b'v'], NOW), Ok(()));
        let stale = ledger.on_reply(2, 0, &[1, 0, 0, 0, 0], NOW).map_err(|violation| violation.property);
        assert_eq!(stale, Err(property::REPLIES_AGREE));
    }

    #[test]
    fn an_answer_without_a_commit_is_seen() {
        let told = ledger().on_reply(1, 0, &[], NOW).map_err(|violation| violation.property);
        assert_eq!(told, Err(property::ACKNOWLEDGED_IS_KEPT));
    }

    #[test]
    fn a_second_application_is_seen_and_a_second_slot_is_not() {
        let mut ledger = ledger();
        for _ in 0..2 {
            assert_eq!(ledger.on_chosen(&batch(1, 0, &[])), Ok(()), "clients send again");
        }
        let applied = |ledger: &mut Ledger, batch: Payload| {
            let head = BatchHead::read(&batch).expect("a batch");
            let applied = ledger.on_applied(0, AppliedBatch::new(&head, Commands::new(&head, &batch)));
            applied.map_err(|violation| violation.property)
        };
        assert_eq!(applied(&mut ledger, batch(1, 0, &[])), Ok(()));
        let again = applied(&mut ledger, batch(1, 0, &[]));
        assert_eq!(again, Err(property::APPLIED_AT_MOST_ONCE));
        ledger.on_restart(0);
        assert_eq!(applied(&mut ledger, batch(1, 0, &[])), Ok(()), "an empty machine is filled again");
        assert_eq!(applied(&mut ledger, batch(2, 0, &[])), Err(property::STATE_MACHINE_SAFETY));
        ledger.on_restart(0);
        let other = batch(1, 0, &[KvCommand::Delete(b"k")]);
        assert_eq!(applied(&mut ledger, other), Err(property::STATE_MACHINE_SAFETY), "other commands by that name");
    }

    #[test]
    fn a_snapshot_of_something_else_is_seen() {
        let mut ledger = written();
        let entry = |value: u8| [1, 0, 0, 0, 1, 0, 0, 0, b'k', value];
        let mut restored = |slot, bytes: &[u8]| {
            ledger.on_restored(0, Slot(slot), Given::snapshot(bytes)).map_err(|violation| violation.property)
        };
        assert_eq!((restored(0, &[]), restored(1, &entry(b'o')), restored(2, &entry(b'n'))), (Ok(()), Ok(()), Ok(())));
        assert_eq!(restored(2, &entry(b'o')), Err(property::STATE_MACHINE_SAFETY));
    }

    #[test]
    fn an_answer_that_only_a_minority_has_in_its_journals_is_seen() {
        let mut ledger = Ledger::new(3, 1, true);
        ledger.on_members(Membership { voters: PeerSet::first(3), ..Membership::default() });
        ledger.on_invoke(3, 0, None);
        ledger.on_chosen(&batch(3, 0, &[])).expect("it was asked");
        let mut told = |stored| {
            ledger.on_stored(stored, 3, 0);
            ledger.on_reply(3, 0, &[], NOW).map_err(|violation| violation.property)
        };
        assert_eq!(
            (told(2), told(2), told(0)),
            (Err(property::ACKNOWLEDGED_IS_KEPT), Err(property::ACKNOWLEDGED_IS_KEPT), Ok(()))
        );
    }

    #[test]
    fn an_abandoned_batch_may_be_chosen_late_or_never() {
        let mut ledger = Ledger::new(1, 1, true);
        (0..4).for_each(|sequence| ledger.on_invoke(1, sequence, None));
        let put = |sequence, settled, value: &'static [u8]| {
            let mut chunk = BytesMut::new();
            let mut writer = Writer::new(&mut chunk, BatchHead::next(1, sequence, settled, None));
            writer.command(|chunk| KvCommand::Put(b"k", value).write(chunk));
            Payload::from(writer.finish())
        };
        for (sequence, settled) in [(0, 0), (2, 2), (1, 0)] {
            assert_eq!(ledger.on_chosen(&put(sequence, settled, b"v")), Ok(()), "{sequence}");
        }
        assert_eq!(
            ledger.order.iter().map(AppliedBatch::name).collect::<Vec<_>>(),
            [(1, 0), (1, 2)],
            "1 came too late"
        );
    }

    #[test]
    fn a_batch_chosen_before_an_earlier_one_is_seen() {
        let asked = |in_order| {
            let mut ledger = Ledger::new(1, 1, in_order);
            (0..2).for_each(|sequence| ledger.on_invoke(1, sequence, None));
            let read = Read { mode: ReadMode::Index, body: batch(1, 2, &[]) };
            ledger.on_invoke(1, 2, Some(read));
            ledger.on_invoke(1, 3, None);
            ledger
        };
        let choose = |ledger: &mut Ledger, sequence| {
            ledger.on_chosen(&batch(1, sequence, &[])).map_err(|violation| violation.property)
        };
        let mut ledger = asked(true);
        assert_eq!(choose(&mut ledger, 0), Ok(()));
        assert_eq!(choose(&mut ledger, 3), Err(property::CLIENT_ORDER));
        let mut ledger = asked(true);
        for sequence in [0, 1, 0, 3, 1] {
            assert_eq!(choose(&mut ledger, sequence), Ok(()), "what reads beside the log is never chosen");
        }
        assert_eq!(choose(&mut asked(false), 3), Ok(()), "slots that are decided one by one promise no order");
    }

    #[test]
    fn choosing_a_batch_that_nobody_sent_is_a_violation() {
        let forged = ledger().on_chosen(&batch(1, 7, &[])).map_err(|violation| violation.property);
        assert_eq!(forged, Err(property::STATE_MACHINE_SAFETY));
    }

    #[test]
    fn an_order_that_clients_know_to_be_wrong_is_seen() {
        let mut ledger = ledger();
        ledger.on_chosen(&Payload::EMPTY).expect("a no-op");
        ledger.acknowledged = 5;
        ledger.on_invoke(1, 1, None);
        let early = ledger.on_chosen(&batch(1, 1, &[])).map_err(|violation| violation.property);
        assert_eq!(early, Err(property::REAL_TIME_ORDER));
    }
}
