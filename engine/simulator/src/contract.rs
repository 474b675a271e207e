//! Checks of the numbered rules of [`Protocol`](quorumbench_protocols::Protocol), on one node's input and output.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::spec::Batch;
use quorumbench_node::load::bundle;
use quorumbench_protocols::{
    Config, Delivery, DeliveryKind, Feature, Frame, Head, Input, Lsn, NodeId, Outbox, Payload, PeerSet, Record,
    SettingError, Slot, Transmit,
};

use super::checks::{Violation, property, same};

/// The state of the checks at a node since its last start.
#[derive(Debug)]
pub(super) struct Contract {
    id: NodeId,
    group: u16,
    /// The nodes that it may send to.
    peers: PeerSet,
    last_record: Lsn,
    delivered: Slot,
    /// True once a record had a batch as its body.
    has_recorded_batch: bool,
    /// The batches that it took while it led, and has not delivered, by client and sequence.
    submitted: BTreeMap<(u32, u64), Payload>,
    unanswered_reads: BTreeSet<u64>,
    /// Flushes in a row after which its deadline had passed.
    overdue_flushes: u32,
    /// The first broken rule.
    pub(super) breach: Option<Violation>,
}

/// The lengths of an outbox's lists before a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lengths {
    transmits: usize,
    records: usize,
    reads: usize,
}

impl Lengths {
    pub(super) fn of(out: &Outbox) -> Self {
        let Outbox { transmits, records, reads, .. } = out;
        Self { transmits: transmits.len(), records: records.len(), reads: reads.len() }
    }
}

/// A broken rule: its number, and what the node did.
type Breach = (u8, String);

impl Contract {
    pub(super) fn new(config: &Config, features: &[Feature], last_record: Lsn) -> Self {
        let members = config.voters | config.observers;
        let nodes = if features.contains(&Feature::Members) { PeerSet::first(PeerSet::CAPACITY) } else { members };
        Self {
            id: config.id,
            group: config.group,
            peers: nodes.without(config.id),
            last_record,
            delivered: Slot::ZERO,
            has_recorded_batch: false,
            submitted: BTreeMap::new(),
            unanswered_reads: BTreeSet::new(),
            overdue_flushes: 0,
            breach: None,
        }
    }

    pub(super) fn on_input(&mut self, input: Input<'_>) {
        match input {
            Input::Submit(batch) => {
                self.submitted.extend(bundle::batches(batch).map(|(head, body)| ((head.client, head.sequence), body)));
            }
            Input::Read { id, .. } => _ = self.unanswered_reads.insert(id),
            _ => {}
        }
    }

    /// Checks the output since `before`. After a breach it is removed, so that the driver does not fail on it first.
    pub(super) fn on_output(&mut self, leader: Option<NodeId>, before: Lengths, out: &mut Outbox) {
        if let Err(breach) = self.check(before, out) {
            self.on_breach(breach);
        }
        if self.breach.is_some() {
            out.transmits.truncate(before.transmits);
            out.records.truncate(before.records);
            out.reads.truncate(before.reads);
        }
        if leader != Some(self.id) {
            self.submitted.clear();
        }
    }

    /// Checks a slot on its way to the state machine. Returns `false` after any breach.
    pub(super) fn admits(&mut self, delivery: &Delivery) -> bool {
        if let Err(breach) = self.on_delivery(delivery) {
            self.on_breach(breach);
        }
        self.breach.is_none()
    }

    /// Checks the frames that `step_frames` has `taken`, and that it has left the rest of its queue as it was.
    pub(super) fn on_frames(&mut self, taken: &[Frame], has_left_rest: bool) {
        let is_foreign = |frame: &Frame| frame.head.kind >= Head::FIRST_FOREIGN_KIND;
        if taken.iter().any(is_foreign) {
            self.on_breach((9, "takes a frame in `step_frames` that is not the protocol's".into()));
        } else if !has_left_rest {
            self.on_breach((9, "takes other frames in `step_frames` than the first ones".into()));
        }
    }

    /// Records the batches that `step_batches` has `taken`, and checks that it has left the rest of its queue as it was.
    pub(super) fn on_batches(&mut self, taken: &[Payload], has_left_rest: bool) {
        taken.iter().for_each(|batch| self.on_input(Input::Submit(batch)));
        if !has_left_rest {
            self.on_breach((9, "takes other batches in `step_batches` than the first ones".into()));
        }
    }

    pub(super) fn on_flush(&mut self, is_overdue: bool) {
        self.overdue_flushes = if is_overdue { self.overdue_flushes + 1 } else { 0 };
        if self.overdue_flushes == MAX_OVERDUE_FLUSHES {
            self.fail("keeps a deadline that has passed, and so spins (rule 8 of the contract)");
        }
    }

    /// Notes that the node refuses settings which it took in the cluster of the config, or of the defaults.
    pub(super) fn on_refusal(&mut self, SettingError { name, reason, .. }: &SettingError, voters: usize) {
        self.fail(&format!(
            "refuses its settings among {voters} voters: `{name}` {reason}; `sim CONFIG` draws no other clusters than the config's"
        ));
    }

    /// Names a rule that only a later violation shows to be broken.
    pub(super) fn explain(&self, violation: &Violation) -> Option<String> {
        let id = self.id;
        if violation.property == property::ACKNOWLEDGED_IS_KEPT
            && self.delivered > Slot::ZERO
            && !self.has_recorded_batch
        {
            return Some(format!(
                "no record of {id} has a batch as its body (rule 6 of the contract): record it so, or list `Feature::OwnRecords`"
            ));
        }
        if violation.property != property::LIVENESS {
            return None;
        }
        if !self.unanswered_reads.is_empty() {
            return Some(format!("{id} has not responded to a read (rule 7 of the contract)"));
        }
        let (client, sequence) = self.submitted.keys().next()?;
        Some(format!(
            "{id} took batch {sequence} of client n{client}, still leads, and has not delivered it (rule 3 of the contract)"
        ))
    }

    fn on_breach(&mut self, (rule, what): Breach) {
        self.fail(&format!("{what} (rule {rule} of the contract)"));
    }

    fn fail(&mut self, what: &str) {
        self.breach.get_or_insert_with(|| Violation::new(property::CONTRACT, format!("{} {what}", self.id)));
    }

    fn check(&mut self, before: Lengths, out: &Outbox) -> Result<(), Breach> {
        out.transmits[before.transmits..].iter().try_for_each(|transmit| self.on_transmit(transmit))?;
        out.records[before.records..].iter().try_for_each(|record| self.on_record(record, out.merges_records))?;
        if let Some(last) = out.records.last()
            && out.merges_records
        {
            self.last_record = last.lsn;
        }
        match out.reads[before.reads..].iter().find(|answer| !self.unanswered_reads.remove(&answer.id)) {
            Some(answer) => Err((7, format!("responds to read {}, which is not open", answer.id))),
            None => Ok(()),
        }
    }

    fn on_transmit(&self, Transmit { to, head, body }: &Transmit) -> Result<(), Breach> {
        let is_peer = |id: NodeId| (id.0 as usize) < PeerSet::CAPACITY && self.peers.contains(id);
        let what = if head.kind >= Head::FIRST_FOREIGN_KIND {
            format!("sends a message of kind {:#x}; a protocol's kinds are below 0x80", head.kind)
        } else if (head.from, head.group) != (self.id, self.group) {
            format!(
                "sends a message from {} of group {}; its header must have the node and group of its config",
                head.from, head.group
            )
        } else if head.body_len as usize != body.len() {
            format!("sends {} bytes with a `body_len` of {}; `Outbox::transmit` sets it", body.len(), head.body_len)
        } else if let Some(stranger) = to.iter().find(|&id| !is_peer(id)) {
            format!("sends a message to {stranger}, which is not another replica")
        } else {
            return Ok(());
        };
        Err((4, what))
    }

    fn on_record(&mut self, Record { lsn, head, body }: &Record, may_be_merged: bool) -> Result<(), Breach> {
        let expected = self.last_record + 1;
        self.last_record = *lsn;
        self.has_recorded_batch |= bundle::batches(body).next().is_some();
        let what = if *lsn < expected || *lsn > expected && !may_be_merged {
            format!("gives a record the number {lsn} instead of {expected}")
        } else if head.body_len as usize != body.len() {
            format!("records {} bytes with a `body_len` of {}", body.len(), head.body_len)
        } else if head.group != self.group {
            format!("writes a record of group {}; its header must have the group of its config", head.group)
        } else {
            return Ok(());
        };
        Err((5, what))
    }

    fn on_delivery(&mut self, Delivery { slot, kind, body }: &Delivery) -> Result<(), Breach> {
        let expected = self.delivered + 1;
        self.delivered = *slot;
        if *slot < expected || *slot > expected && *kind != DeliveryKind::Snapshot {
            return Err((2, format!("delivers slot {slot} instead of slot {expected}")));
        }
        let unchanged = bundle::batches(body).map(|(head, batch)| {
            let submitted = self.submitted.remove(&(head.client, head.sequence));
            submitted.is_none_or(|submitted| same(&commands_of(&submitted), &commands_of(&batch)))
        });
        if *kind != DeliveryKind::Batch || unchanged.reduce(|a, b| a && b) == Some(true) {
            return Ok(());
        }
        Err((2, format!("delivers other bytes in slot {slot} than a client has submitted")))
    }
}

/// Returns a batch without its head, which may change when a client sends it again.
fn commands_of(batch: &Payload) -> Payload {
    batch.slice(Batch::HEADER_BYTES, batch.len() - Batch::HEADER_BYTES)
}

/// Far more flushes than a node needs for work that it has put off.
const MAX_OVERDUE_FLUSHES: u32 = 10_000;

#[cfg(test)]
mod tests;
