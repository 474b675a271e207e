//! Checks each node's log against a copy that the checkers keep of it.

use std::collections::BTreeMap;

use quorumbench_protocols::{DeliveryKind, Payload, Slot};

use super::agreement::Chosen;
use super::property;
use super::violation::Violation;
use crate::checked_protocol::{NodeView, Paper};

/// Checks Raft's leader append-only and log matching (paper, figure 3).
///
/// Log matching is checked by induction: if two logs have a slot of the same term, they must have the same batch there, and
/// the same term in the slot before. Then everything before it is the same too.
#[derive(Debug)]
pub(crate) struct Logs {
    nodes: Vec<Mirror>,
    /// First entry seen in each slot.
    first: Vec<Entry>,
    /// Other entries seen, by slot and term.
    others: BTreeMap<(u64, u64), Entry>,
    paper: Paper,
}

/// Copy of a node's log, without the batches.
#[derive(Clone, Debug, Default)]
struct Mirror {
    /// Term of each slot from 1 on.
    stamps: Vec<u64>,
    /// Term that the node leads, if it does.
    leads: Option<u64>,
    /// Last slot that the node has committed. Slots up to it must not change.
    committed: Slot,
    /// Counts turns down. At each multiple of [`PAUSE`], the stretch of the log that begins at `spot` is checked again.
    countdown: u32,
    spot: u64,
}

#[derive(Clone, Debug)]
struct Entry {
    stamp: u64,
    prev: u64,
    kind: DeliveryKind,
    body: Payload,
}

/// A slot as its protocol reports it: its term, and its content if that is kept.
type Shown<'a> = (u64, Option<(DeliveryKind, &'a Payload)>);

/// Turns between two checks of the middle of a log, and slots in each check. The end of a log is compared at each turn, so
/// this only finds a protocol that writes to slots which it should not even read.
const PAUSE: u32 = 64;
const STRETCH: u64 = 16;

impl Logs {
    #[cfg(test)]
    pub(super) fn new(nodes: usize) -> Self {
        Self::of(Paper::Raft, nodes)
    }

    /// Creates the checker for protocols of `paper`. In Paxos a slot's stamp is a ballot. It determines the slot's value,
    /// but says nothing of the slot before.
    pub(super) fn of(paper: Paper, nodes: usize) -> Self {
        Self { nodes: vec![Mirror::default(); nodes], first: Vec::new(), others: BTreeMap::new(), paper }
    }

    /// Compares a node's log, as returned by `read`, with the copy, and updates the copy.
    pub(super) fn observe<'a>(
        &mut self,
        node: usize,
        view: &NodeView,
        chosen: &[Chosen],
        read: impl Fn(Slot) -> Option<Shown<'a>>,
    ) -> Result<(), Violation> {
        let mirror = &mut self.nodes[node];
        let trimmed = view.trimmed.0 as usize;
        let at_trim = trimmed.checked_sub(1).and_then(|at| mirror.stamps.get(at).copied());
        if view.trimmed > mirror.committed && read(view.trimmed).map(|(stamp, _)| stamp) != at_trim {
            // The node trimmed slots that it never considered committed. A snapshot replaces them, which contains chosen
            // slots only.
            mirror.stamps.clear();
            mirror.stamps.extend(chosen.iter().take(trimmed).map(|chosen| chosen.stamp));
        }
        let led = std::mem::replace(&mut mirror.leads, view.leads.then_some(view.term));
        let (seen, last) = (mirror.stamps.len() as u64, view.last.0);
        let stands = |slot: u64| read(Slot(slot)).is_some_and(|(stamp, _)| stamp == mirror.stamps[slot as usize - 1]);
        let mut keep = seen.min(last);
        while keep > view.trimmed.0 && !stands(keep) {
            keep -= 1;
        }
        if keep < seen {
            if led.is_some() && led == mirror.leads {
                let detail =
                    format!("n{node} leads term {} and truncated its log from slot {seen} to {keep}", view.term);
                return Err(Violation::new(property::LEADER_APPEND_ONLY, detail));
            }
            if keep < mirror.committed.0 {
                let detail = format!(
                    "n{node} truncated its log after slot {keep}, although it had committed slot {}",
                    mirror.committed
                );
                return Err(Violation::new(property::COMMITTED_NEVER_CHANGES, detail));
            }
            mirror.stamps.truncate(keep as usize);
        }
        mirror.committed = view.committed;
        mirror.countdown = mirror.countdown.wrapping_sub(1);
        if keep < last {
            self.grow(node, view, chosen, &read)?;
        }
        if self.nodes[node].countdown.is_multiple_of(PAUSE) { self.look_again(node, view, &read) } else { Ok(()) }
    }

    fn grow<'a>(
        &mut self,
        node: usize,
        view: &NodeView,
        chosen: &[Chosen],
        read: impl Fn(Slot) -> Option<Shown<'a>>,
    ) -> Result<(), Violation> {
        // Slots that the node received in a snapshot were committed elsewhere, so their terms are known.
        let mirror = &mut self.nodes[node].stamps;
        let unseen = chosen.get(mirror.len()..view.trimmed.0 as usize).unwrap_or_default();
        mirror.extend(unseen.iter().map(|chosen| chosen.stamp));
        for slot in mirror.len() as u64 + 1..=view.last.0 {
            let Some((stamp, Some((kind, body)))) = read(Slot(slot)) else {
                if slot <= view.trimmed.0 {
                    // Every simulated node has a disk, and no sync ends in the turn that began it.
                    let detail =
                        format!("n{node} trimmed slot {slot} in the turn that wrote it, before it was durable");
                    return Err(Violation::new(property::ACKNOWLEDGED_IS_KEPT, detail));
                }
                let detail =
                    format!("n{node} reports that its log ends at slot {}, but has no entry in slot {slot}", view.last);
                return Err(Violation::new(property::LOG_MATCHING, detail));
            };
            let mirror = &mut self.nodes[node].stamps;
            let prev = mirror.last().copied().unwrap_or(0);
            mirror.push(stamp);
            self.note(node, slot, Entry { stamp, prev, kind, body: body.clone() })?;
        }
        Ok(())
    }

    fn note(&mut self, node: usize, slot: u64, entry: Entry) -> Result<(), Violation> {
        let index = slot as usize - 1;
        let seen = match self.first.get(index) {
            None if index == self.first.len() => {
                self.first.push(entry);
                return Ok(());
            }
            Some(first) if first.stamp == entry.stamp => first,
            _ => self.others.entry((slot, entry.stamp)).or_insert_with(|| entry.clone()),
        };
        let what = if seen.kind != entry.kind || !same(&seen.body, &entry.body) {
            "another batch"
        } else if seen.prev != entry.prev && self.paper != Paper::Paxos {
            "another log prefix"
        } else {
            return Ok(());
        };
        let detail = format!("n{node} has {what} at slot {slot} of term {}", entry.stamp);
        let property = if self.paper == Paper::Paxos { property::ONE_VALUE_PER_BALLOT } else { property::LOG_MATCHING };
        Err(Violation::new(property, detail))
    }

    /// Checks a stretch of the log again, against the copy and against all other logs.
    fn look_again<'a>(
        &mut self,
        node: usize,
        view: &NodeView,
        read: impl Fn(Slot) -> Option<Shown<'a>>,
    ) -> Result<(), Violation> {
        let mirror = &mut self.nodes[node];
        let from =
            if mirror.spot > view.trimmed.0 && mirror.spot <= view.last.0 { mirror.spot } else { view.trimmed.0 + 1 };
        let until = view.last.0.min(from + STRETCH - 1);
        mirror.spot = until + 1;
        for slot in from..=until {
            let Some((stamp, Some((kind, body)))) = read(Slot(slot)) else { continue };
            let prev = if slot == 1 { 0 } else { self.nodes[node].stamps[slot as usize - 2] };
            if self.nodes[node].stamps[slot as usize - 1] != stamp {
                let detail = format!("n{node} overwrote slot {slot} without truncating the slots after it");
                return Err(Violation::new(property::LOG_MATCHING, detail));
            }
            self.note(node, slot, Entry { stamp, prev, kind, body: body.clone() })?;
        }
        Ok(())
    }

    /// Discards the copy. The node reads its log from the journal again, which may have lost slots that were not durable.
    pub(super) fn on_restart(&mut self, node: usize) {
        self.nodes[node] = Mirror::default();
    }

    /// Returns the term of a slot in a node's log, trimmed or not.
    pub(super) fn stamp(&self, node: usize, slot: u64) -> Option<u64> {
        self.nodes[node].stamps.get(usize::try_from(slot.checked_sub(1)?).ok()?).copied()
    }

    /// Returns the entry that was written in a slot in a term.
    pub(super) fn entry(&self, slot: u64, stamp: u64) -> Option<(DeliveryKind, &Payload)> {
        let first = self.first.get(usize::try_from(slot.checked_sub(1)?).ok()?)?;
        let entry = if first.stamp == stamp { Some(first) } else { self.others.get(&(slot, stamp)) };
        entry.map(|entry| (entry.kind, &entry.body))
    }
}

/// Returns whether two payloads are equal. Most share one buffer, so their pointers are compared first.
pub(crate) fn same(a: &Payload, b: &Payload) -> bool {
    let (Payload::Whole(x), Payload::Whole(y)) = (a, b) else { return a == b };
    x.len() == y.len() && (x.as_ptr() == y.as_ptr() || x == y)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns a chosen slot that was written and committed in these terms.
    pub(in crate::checks) fn chosen(stamp: u64, committed_in: u64) -> Chosen {
        Chosen { stamp, committed_in, kind: DeliveryKind::Batch, body: Payload::EMPTY }
    }

    /// Lets `logs` observe a node's log of empty batches with these terms.
    pub(in crate::checks) fn grow(logs: &mut Logs, node: usize, stamps: &[u64]) {
        observe(logs, node, NodeView::default(), stamps, &Payload::EMPTY).expect("no violation");
    }

    pub(in crate::checks) fn observe(
        logs: &mut Logs,
        node: usize,
        view: NodeView,
        stamps: &[u64],
        body: &Payload,
    ) -> Result<(), &'static str> {
        let view = NodeView { last: Slot(stamps.len() as u64), ..view };
        let read =
            |slot: Slot| Some((*stamps.get(slot.0.checked_sub(1)? as usize)?, Some((DeliveryKind::Batch, body))));
        logs.observe(node, &view, &[], read).map_err(|violation| violation.property)
    }

    fn body() -> Payload {
        bytes::Bytes::from_static(b"another").into()
    }

    #[test]
    fn a_leader_that_cuts_its_log_is_seen() {
        let mut logs = Logs::new(2);
        let leads = |term| NodeView { term, leads: true, ..NodeView::default() };
        assert_eq!(observe(&mut logs, 0, leads(2), &[1, 1, 2], &body()), Ok(()));
        assert_eq!(observe(&mut logs, 0, leads(2), &[1, 1], &body()), Err(property::LEADER_APPEND_ONLY));
        assert_eq!(observe(&mut logs, 1, leads(2), &[1, 1], &body()), Ok(()));
        assert_eq!(observe(&mut logs, 1, leads(3), &[1, 3], &body()), Ok(()), "it followed in between");
    }

    #[test]
    fn one_term_two_batches_are_seen() {
        let mut logs = Logs::new(2);
        grow(&mut logs, 0, &[1, 2]);
        assert_eq!(observe(&mut logs, 1, NodeView::default(), &[1, 2], &body()), Err(property::LOG_MATCHING));
    }

    #[test]
    fn another_log_before_the_same_slot_is_seen() {
        let mut logs = Logs::new(3);
        grow(&mut logs, 0, &[1, 3]);
        grow(&mut logs, 1, &[2, 2]);
        assert_eq!(observe(&mut logs, 2, NodeView::default(), &[2, 3], &Payload::EMPTY), Err(property::LOG_MATCHING));
    }

    #[test]
    fn a_committed_slot_that_is_cut_is_seen() {
        let mut logs = Logs::new(1);
        let committed = NodeView { committed: Slot(2), ..NodeView::default() };
        assert_eq!(observe(&mut logs, 0, committed, &[1, 1, 1], &body()), Ok(()));
        assert_eq!(observe(&mut logs, 0, committed, &[1, 1], &body()), Ok(()), "the third was not");
        assert_eq!(observe(&mut logs, 0, committed, &[1, 2], &body()), Err(property::COMMITTED_NEVER_CHANGES));
    }

    #[test]
    fn a_slot_that_goes_before_it_can_be_durable_is_seen() {
        let hasty = NodeView { trimmed: Slot(1), last: Slot(1), ..NodeView::default() };
        let seen = Logs::new(1).observe(0, &hasty, &[], |_| None).map_err(|violation| violation.property);
        assert_eq!(seen, Err(property::ACKNOWLEDGED_IS_KEPT));
        let byzantine = NodeView { last: Slot(1), ..NodeView::default() };
        let seen = Logs::new(1).observe(0, &byzantine, &[], |_| None).map_err(|violation| violation.property);
        assert_eq!(seen, Err(property::LOG_MATCHING));
    }

    #[test]
    fn a_change_in_the_middle_is_seen_in_time() {
        let mut logs = Logs::new(1);
        grow(&mut logs, 0, &[1; 100]);
        let mut changed = [1; 100];
        changed[50] = 2;
        let seen = (0..1000).map(|_| observe(&mut logs, 0, NodeView::default(), &changed, &Payload::EMPTY));
        assert_eq!(seen.collect::<Result<(), _>>(), Err(property::LOG_MATCHING));
    }
}
