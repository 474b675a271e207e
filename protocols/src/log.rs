//! The log of a node's slots, in order, from the first one that it still keeps.

mod undecided;

use crate::chunked::{ChunkedQueue, HasBytes};
use crate::io::{Deliver, DeliveryKind, Outbox, Record, Transmit};
use crate::wire::{Head, Payload, Recipients, Slot};

/// A log without gaps. Everything up to [`trimmed`](Self::trimmed) was discarded because nobody will ask for it again.
/// The stamp of the last trimmed slot is kept, so that the slot after it can still be matched.
#[derive(Clone, Debug, Default)]
pub struct SlotLog {
    entries: ChunkedQueue<Entry>,
    /// The last trimmed slot; at first slot 0, which every log shares.
    trimmed: Slot,
    trimmed_stamp: u64,
    /// The stamp of the last slot, which every append compares.
    last_stamp: u64,
    /// The number of undecided entries at the end of `entries`, and their bytes.
    undecided: usize,
    undecided_bytes: usize,
}

/// The size of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LogSize {
    /// Number of slots.
    pub slots: u64,
    /// Bytes of their payloads.
    pub bytes: u64,
}

/// The content of a slot.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The term, ballot or epoch in which it was written.
    pub stamp: u64,
    /// The kind of its delivery: a client's batch, or an entry of the protocol itself. Never [`DeliveryKind::Snapshot`].
    pub kind: DeliveryKind,
    /// The client's batch; empty in a no-op.
    pub body: Payload,
}

impl HasBytes for Entry {
    #[inline(always)]
    fn bytes(&self) -> usize {
        self.body.len()
    }
}

impl HasBytes for Record {
    fn bytes(&self) -> usize {
        self.body.len()
    }
}

impl SlotLog {
    /// Appends an entry and returns its slot.
    #[inline(always)]
    pub fn append(&mut self, entry: Entry) -> Slot {
        // A clone of a Multi-Paxos log can have undecided entries, which its owner cannot see.
        if self.undecided > 0 {
            self.truncate_after(self.last());
        }
        self.last_stamp = entry.stamp;
        self.entries.push(entry);
        self.end()
    }

    /// Appends entries in order.
    #[inline(always)]
    pub(crate) fn extend(&mut self, entries: impl ExactSizeIterator<Item = Entry>) {
        debug_assert_eq!(self.undecided, 0, "the entries would follow undecided ones");
        self.entries.extend(entries);
        self.last_stamp = self.entries.last().map_or(self.trimmed_stamp, |entry| entry.stamp);
    }

    /// Removes everything after `slot`, because a newer leader wrote other entries there.
    ///
    /// # Panics
    /// If `slot` was trimmed.
    pub fn truncate_after(&mut self, slot: Slot) {
        assert!(slot >= self.trimmed, "trimmed slots are committed, and cannot be truncated");
        self.entries.truncate(slot.min(self.last()).saturating_since(self.trimmed) as usize);
        (self.undecided, self.undecided_bytes) = (0, 0);
        self.last_stamp = self.entries.last().map_or(self.trimmed_stamp, |entry| entry.stamp);
    }

    /// Trims everything up to and with `slot`, or the whole log if it ends earlier. The memory of a long log is freed over
    /// the next calls.
    pub fn trim_to(&mut self, slot: Slot) {
        let slot = slot.clamp(self.trimmed, self.last());
        self.trimmed_stamp = self.stamp(slot).expect("the slot is in the log");
        self.entries.remove_front(slot.saturating_since(self.trimmed) as usize);
        self.trimmed = slot;
    }

    /// Empties the log, which now begins after `slot`: a snapshot covers everything up to there.
    pub fn reset(&mut self, slot: Slot, stamp: u64) {
        self.entries.remove_front(self.entries.len());
        (self.undecided, self.undecided_bytes) = (0, 0);
        (self.trimmed, self.trimmed_stamp, self.last_stamp) = (slot, stamp, stamp);
    }

    /// Delivers the slots after `delivered`, up to and with `upto` or as far as the log is kept.
    pub fn deliver(&self, delivered: &mut Slot, upto: Slot, machine: &mut impl Deliver) {
        if *delivered < self.trimmed || *delivered >= upto.min(self.last()) {
            return;
        }
        let before = std::mem::replace(delivered, upto.min(self.last()));
        for (first, entries) in self.slices(before + 1, *delivered) {
            machine.deliver_all(first, entries);
        }
    }

    /// Sends the slots `first..=last` to the nodes `to`. `head` gets a slot, its entry, and the stamp of the slot before.
    ///
    /// # Panics
    /// If one of the slots is not kept.
    #[inline(always)]
    pub(crate) fn send(
        &self,
        first: Slot,
        last: Slot,
        to: Recipients,
        out: &mut Outbox,
        head: impl Fn(Slot, &Entry, u64) -> Head,
    ) {
        let head = &head;
        for (start, mut entries) in self.slices(first, last) {
            let mut slot = start - 1;
            let mut stamp = self.stored(slot).map_or(self.trimmed_stamp, |entry| entry.stamp);
            if let Some((pack, threshold)) = out.pack_frames
                && entries.len() >= MIN_PACKED_FRAMES
                && let Some((first_head, steps, len)) =
                    packable(start, entries, stamp, threshold.min(MAX_PACKED_BYTES), head)
            {
                pack(to, &first_head, steps, &entries[..len], &mut out.transmits);
                (slot, stamp, entries) = (slot + len as u64, entries[len - 1].stamp, &entries[len..]);
            }
            out.transmits.extend(entries.iter().map(move |entry| {
                slot += 1;
                let (len, body) = entry.body.clone_in_registers();
                let head = head(slot, entry, std::mem::replace(&mut stamp, entry.stamp));
                Transmit { to, head: Head { body_len: len as u32, ..head }, body }
            }));
        }
    }

    /// Lists the entries of the slots `first..=last`, which must be kept, in slices. Each comes with its first slot.
    #[inline(always)]
    fn slices(&self, mut first: Slot, last: Slot) -> impl Iterator<Item = (Slot, &[Entry])> {
        assert!(first > self.trimmed && last <= self.end(), "the log has these slots");
        std::iter::from_fn(move || {
            let wanted = last.0.checked_sub(first.0)? as usize + 1;
            let entries = self.entries.slice_from((first.0 - self.trimmed.0 - 1) as usize);
            let entries = &entries[..wanted.min(entries.len())];
            let start = first;
            first += entries.len() as u64;
            Some((start, entries))
        })
    }

    /// The slots after `slot`, in ascending order.
    pub(crate) fn after(&self, slot: Slot) -> impl Iterator<Item = Slot> + use<> {
        (slot.0 + 1..=self.last().0).map(Slot)
    }

    /// The slots after `slot`, with their contents.
    pub(crate) fn bodies_after(&self, slot: Slot) -> Vec<(Slot, Payload)> {
        self.after(slot).filter_map(|slot| Some((slot, self.get(slot)?.body.clone()))).collect()
    }

    /// The entry in `slot`, if it is kept.
    #[inline]
    pub fn get(&self, slot: Slot) -> Option<&Entry> {
        if slot > self.last() { None } else { self.stored(slot) }
    }

    /// The stamp of `slot`, if that is kept or was trimmed last.
    #[inline]
    pub fn stamp(&self, slot: Slot) -> Option<u64> {
        if slot == self.trimmed { Some(self.trimmed_stamp) } else { self.get(slot).map(|entry| entry.stamp) }
    }

    /// The last slot up to `slot` whose stamp is at most `stamp`, or [`trimmed`](Self::trimmed) if everything kept is
    /// newer. Stamps never decrease along a log, so this is a binary search.
    pub fn last_at_most(&self, slot: Slot, stamp: u64) -> Slot {
        // The queue's own search would include undecided entries, whose stamps have no order.
        let (mut found, mut newer) = (self.trimmed.0, slot.clamp(self.trimmed, self.last()).0 + 1);
        while newer - found > 1 {
            let middle = found.midpoint(newer);
            if self.stamp(Slot(middle)) <= Some(stamp) { found = middle } else { newer = middle }
        }
        Slot(found)
    }

    /// The last slot written.
    #[inline]
    pub fn last(&self) -> Slot {
        self.end() - self.undecided as u64
    }

    /// The stamp of the last slot written.
    #[inline]
    pub fn last_stamp(&self) -> u64 {
        self.last_stamp
    }

    /// The last trimmed slot.
    pub fn trimmed(&self) -> Slot {
        self.trimmed
    }

    /// Bytes of the payloads kept.
    pub fn bytes(&self) -> usize {
        self.entries.bytes() - self.undecided_bytes
    }

    /// The size of the part that is kept.
    pub fn size(&self) -> LogSize {
        LogSize { slots: (self.entries.len() - self.undecided) as u64, bytes: self.bytes() as u64 }
    }
}

/// The size of a batch from which a frame or a record of its own is cheaper than a copy.
pub(crate) const MAX_PACKED_BYTES: usize = 4 << 10;
/// The fewest frames that are cheaper to send as one.
pub const MIN_PACKED_FRAMES: usize = 16;

/// Finds the slots at the front of `entries` that are smaller than `threshold`, and whose heads differ only in words that grow by one.
/// Returns the first head, the increases, and the number of these slots. `stamp` is that of the slot before `first`.
#[inline(always)]
fn packable(
    first: Slot,
    entries: &[Entry],
    stamp: u64,
    threshold: usize,
    head: impl Fn(Slot, &Entry, u64) -> Head,
) -> Option<(Head, [u64; 6], usize)> {
    let head = |index: usize, entry, stamp| Head { body_len: 0, ..head(first + index as u64, entry, stamp) };
    let [one, two] = [head(0, &entries[0], stamp), head(1, &entries[1], entries[0].stamp)];
    let steps: [u64; 6] = std::array::from_fn(|at| u64::from(one.words[at] != two.words[at]));
    let mut stamp = stamp;
    let is_predicted = |&(index, entry): &(usize, _)| {
        let own = head(index, entry, std::mem::replace(&mut stamp, entry.stamp));
        let words_match = (0..steps.len()).all(|at| own.words[at] == one.words[at] + index as u64 * steps[at]);
        words_match && (own.kind, own.flags) == (one.kind, one.flags) && entry.body.len() < threshold
    };
    let len = entries.iter().enumerate().take_while(is_predicted).count();
    (len >= MIN_PACKED_FRAMES).then_some((one, steps, len))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn log(stamps: &[u64]) -> SlotLog {
        let mut log = SlotLog::default();
        for &stamp in stamps {
            log.append(Entry { stamp, kind: DeliveryKind::Batch, body: Bytes::from_static(b"four").into() });
        }
        log
    }

    #[test]
    fn only_slots_whose_heads_can_be_predicted_are_packed() {
        // Each frame that stands for several says so in its last word.
        let pack = |to, head: &Head, steps, slots: &[Entry], out: &mut Vec<Transmit>| {
            assert_eq!(steps, [1, 0, 0, 0, 0, 0]);
            let [slot, stamp, before, ..] = head.words;
            let head = Head { words: [slot, stamp, before, 0, 0, slots.len() as u64], ..*head };
            out.push(Transmit { to, head, body: Payload::EMPTY });
        };
        let mut log = log(&[1; 21].into_iter().chain([2; 2]).collect::<Vec<_>>());
        let sent = |log: &SlotLog, first| {
            let mut out = Outbox { pack_frames: Some((pack, 100)), ..Outbox::default() };
            log.send(Slot(first), log.last(), Recipients::One(crate::NodeId(1)), &mut out, |slot, entry, before| {
                Head { words: [slot.0, entry.stamp, before, 0, 0, 0], ..Head::default() }
            });
            out.transmits.iter().map(|sent| sent.head.words).collect::<Vec<_>>()
        };
        assert_eq!(sent(&log, 2), [[2, 1, 1, 0, 0, 20], [22, 2, 1, 0, 0, 0], [23, 2, 2, 0, 0, 0]]);
        assert_eq!(sent(&log, 7).len(), 17, "too few are alike");
        log.truncate_after(Slot(21));
        log.append(Entry { stamp: 1, kind: DeliveryKind::Batch, body: Bytes::from(vec![0; 100]).into() });
        assert_eq!(sent(&log, 2), [[2, 1, 1, 0, 0, 20], [22, 1, 1, 0, 0, 0]]);
    }

    #[test]
    fn slots_count_from_one() {
        let log = log(&[1, 1, 3]);
        assert_eq!((log.last(), log.last_stamp(), log.bytes()), (Slot(3), 3, 12));
        assert_eq!((log.stamp(Slot(0)), log.stamp(Slot(2)), log.stamp(Slot(4))), (Some(0), Some(1), None));
    }

    #[test]
    fn truncation_and_trimming_meet_in_the_middle() {
        let mut log = log(&[1, 1, 2, 2, 3]);
        log.truncate_after(Slot(4));
        log.trim_to(Slot(2));
        assert_eq!((log.trimmed(), log.last(), log.bytes()), (Slot(2), Slot(4), 8));
        assert_eq!((log.stamp(Slot(1)), log.stamp(Slot(2)), log.stamp(Slot(3))), (None, Some(1), Some(2)));
        log.trim_to(Slot(99));
        assert_eq!((log.last(), log.last_stamp(), log.bytes()), (Slot(4), 2, 0));
        assert_eq!(log.append(Entry { stamp: 5, kind: DeliveryKind::Noop, body: Payload::EMPTY }), Slot(5));
    }

    #[test]
    fn finds_the_end_of_a_stamp() {
        let mut log = log(&[1, 1, 3, 3, 4]);
        assert_eq!(log.last_at_most(Slot(9), 3), Slot(4));
        assert_eq!(log.last_at_most(Slot(3), 3), Slot(3));
        assert_eq!(log.last_at_most(Slot(5), 2), Slot(2));
        assert_eq!(log.last_at_most(Slot(5), 0), Slot(0));
        log.trim_to(Slot(3));
        assert_eq!(log.last_at_most(Slot(5), 1), Slot(3), "what was let go is common to all");
        assert_eq!(log.last_at_most(Slot(1), 4), Slot(3));
    }

    #[test]
    #[should_panic(expected = "cannot be truncated")]
    fn trimmed_entries_cannot_be_overwritten() {
        let mut log = log(&[1, 1]);
        log.trim_to(Slot(2));
        log.truncate_after(Slot(1));
    }
}
