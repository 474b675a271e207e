//! Entries that wait after the end of a log until they are decided.
//!
//! The log of Multi-Paxos has only decided slots. Its accepted values lie in the same queue, so deciding them moves no entry, just
//! as committing moves none in Raft. The log's public methods do not show them.

use super::{Entry, SlotLog};
use crate::chunked::HasBytes;
use crate::wire::Slot;

impl SlotLog {
    /// Adds undecided entries after the last one.
    #[inline(always)]
    pub(crate) fn extend_undecided(&mut self, entries: impl ExactSizeIterator<Item = Entry>) {
        let before = self.entries.bytes();
        self.undecided += entries.len();
        self.entries.extend(entries);
        self.undecided_bytes += self.entries.bytes() - before;
    }

    /// Replaces the undecided entry in `slot`.
    pub(crate) fn replace_undecided(&mut self, slot: Slot, entry: Entry) {
        assert!(slot > self.last(), "a decided slot keeps its value");
        self.undecided_bytes += entry.bytes();
        self.undecided_bytes -= self.entries.replace((slot.0 - self.trimmed.0 - 1) as usize, entry).bytes();
    }

    /// Marks the first `slots` undecided entries as decided; `slots` must be in `1..=self.undecided`.
    #[inline]
    pub(crate) fn decide(&mut self, slots: usize) {
        if slots == self.undecided {
            self.undecided_bytes = 0;
        } else {
            let decided = self.slices(self.last() + 1, self.last() + slots as u64).flat_map(|(_, entries)| entries);
            self.undecided_bytes -= decided.map(Entry::bytes).sum::<usize>();
        }
        self.undecided -= slots;
        self.last_stamp = self.stored(self.last()).expect("the slot was just decided").stamp;
    }

    /// Resets the log to a `slot` after its end, and keeps the undecided entries after that.
    pub(crate) fn skip_to(&mut self, slot: Slot, stamp: u64) {
        if slot >= self.end() {
            return self.reset(slot, stamp);
        }
        self.decide(slot.saturating_since(self.last()) as usize);
        self.trim_to(slot);
        self.trimmed_stamp = stamp;
        self.last_stamp = stamp;
    }

    /// Lists the undecided entries with their slots.
    pub(crate) fn undecided(&self) -> impl Iterator<Item = (Slot, &Entry)> {
        self.slices(self.last() + 1, self.end()).flat_map(|(first, entries)| (first.0..).map(Slot).zip(entries))
    }

    /// The entry in `slot`, whether or not it is decided.
    #[inline]
    pub(crate) fn stored(&self, slot: Slot) -> Option<&Entry> {
        let index = slot.0.checked_sub(self.trimmed.0 + 1)?;
        self.entries.get(usize::try_from(index).ok()?)
    }

    /// The last slot with an entry, whether or not it is decided.
    #[inline]
    pub(crate) fn end(&self) -> Slot {
        self.trimmed + self.entries.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use bytes::Bytes;

    use super::*;
    use crate::{DeliveryKind, Prng};

    fn entry(stamp: u64) -> Entry {
        Entry { stamp, kind: DeliveryKind::Batch, body: Bytes::from(vec![0; stamp as usize % 7]).into() }
    }

    #[test]
    fn a_log_shows_nothing_of_its_undecided_entries() {
        let mut prng = Prng::new(1);
        let mut log = SlotLog::default();
        let mut plain = SlotLog::default();
        let mut waiting = VecDeque::new();
        for stamp in 1..3000 {
            let some = prng.below(waiting.len() as u64 + 1) as usize;
            match prng.below(9) {
                0 if some > 0 => {
                    log.replace_undecided(log.last() + some as u64, entry(stamp));
                    waiting[some - 1] = stamp;
                }
                1 | 2 if some > 0 => {
                    log.decide(some);
                    plain.extend(waiting.drain(..some).map(entry));
                }
                3 => {
                    log.skip_to(log.last() + some as u64 + 1, stamp);
                    plain.reset(plain.last() + some as u64 + 1, stamp);
                    waiting.drain(..waiting.len().min(some + 1));
                }
                4 => [&mut log, &mut plain].into_iter().for_each(|log| log.trim_to(log.trimmed() + some as u64)),
                5 => {
                    assert_eq!(log.append(entry(stamp)), plain.append(entry(stamp)));
                    waiting.clear();
                }
                _ => {
                    log.extend_undecided(std::iter::repeat_n(entry(stamp), 3));
                    waiting.extend([stamp; 3]);
                }
            }
            let [seen, expected] = [&log, &plain].map(|log| {
                let stamps = [0, 1].map(|more| log.stamp(log.last() + more));
                (log.trimmed(), log.size(), log.last_stamp(), stamps, log.last_at_most(log.last() + 9, stamp))
            });
            assert_eq!(seen, expected);
            assert!(log.undecided().map(|(slot, entry)| (slot.0, &entry.stamp)).eq((log.last().0 + 1..).zip(&waiting)));
        }
    }
}
