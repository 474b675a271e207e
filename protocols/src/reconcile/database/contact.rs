//! Comparison of two databases: `ResolveDifference` of Demers et al. 1987, section 1.3.
//!
//! Each letter holds all that is needed to answer it. If one is lost, the contact ends, and a later one makes up for
//! it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::entry::{Age, Entry};
use super::{Database, Digest, TICKS};
use crate::crdt::{Encoded, EncodedPart, Reader, Writer, ascending};
use crate::reconcile::{Letter, LetterKind, Merged, open};
use crate::wire::{Malformed, NodeId, reject};

type Entries = BTreeMap<Bytes, Entry>;

/// Content of a letter.
#[derive(Clone, Debug)]
enum Content {
    /// Asks for a comparison. It carries no data, which could be outdated on arrival.
    Hello,
    /// All of the sender's entries. The partner answers with those that are newer.
    Whole(Entries),
    /// Entries that the partner lacks.
    News(Entries),
    /// The sender's checksum. A partner with another one sends everything.
    Checksum(u64),
    /// The sender's recent entries. The partner answers with its own, and a checksum.
    Recent(Entries),
    /// Recent entries that the partner did not send, and the checksum after the merge. A partner with another checksum
    /// sends everything.
    RecentToo(Entries, u64),
    /// Entries from `low` to `settled` that the partner did not send, and the sender's checksum. A partner with another
    /// checksum answers with its own entries in that range, and goes on below it.
    Peel { checksum: u64, settled: Age, low: Age, entries: Entries },
}

impl Database {
    /// Sends the first letter of a contact.
    pub(super) fn begin(&mut self, partner: NodeId, out: &mut Vec<Letter>) {
        let checksum = self.checksum;
        let letter = match self.options.digest {
            Digest::Whole => self.whole(),
            Digest::Checksum | Digest::Recent { .. } => Content::Hello,
            Digest::PeelBack { .. } => {
                Content::Peel { checksum, settled: Age::LAST, low: Age::LAST, entries: Entries::new() }
            }
        };
        out.push(letter.to(partner));
    }

    pub(super) fn resolve(&mut self, from: NodeId, letter: &[u8], out: &mut Vec<Letter>) -> Result<Merged, Malformed> {
        let content = open(letter, Content::read)?;
        let merged = self.merge(content.entries());
        let answer = match content {
            Content::Hello => Some(match self.options.digest {
                Digest::Recent { window } => Content::Recent(self.recent(window)),
                _ => Content::Checksum(self.checksum),
            }),
            Content::Whole(theirs) => {
                let news = beside(&theirs, self.entries.iter());
                (!news.is_empty()).then_some(Content::News(news))
            }
            Content::News(_) => None,
            Content::Checksum(theirs) | Content::RecentToo(_, theirs) => {
                (theirs != self.checksum).then(|| self.whole())
            }
            Content::Recent(theirs) => {
                let Digest::Recent { window } = self.options.digest else { return Ok(merged) };
                let own = self.recent(window);
                Some(Content::RecentToo(beside(&theirs, own.iter()), self.checksum))
            }
            Content::Peel { checksum, settled, low, entries } => {
                let goes_on = checksum != self.checksum && settled > Age::FIRST;
                goes_on.then(|| self.peel(settled, low, &entries))
            }
        };
        out.extend(answer.map(|answer| answer.to(from)));
        Ok(merged)
    }

    fn merge(&mut self, entries: Option<&Entries>) -> Merged {
        let mut merged = Merged::default();
        for (key, entry) in entries.into_iter().flatten() {
            merged.elements += 1;
            merged.news += u64::from(self.offer(key.clone(), entry.clone()));
        }
        merged
    }

    fn whole(&mut self) -> Content {
        self.wholes += 1;
        Content::Whole(self.entries.clone())
    }

    /// Entries that began to spread in the last `window` rounds.
    fn recent(&self, window: u64) -> Entries {
        let time = self.round.saturating_sub(window) * TICKS;
        self.aged(Age { time, ..Age::FIRST }, Age::LAST)
    }

    /// Entries from age `low` up to `high`.
    fn aged(&self, low: Age, high: Age) -> Entries {
        let bound = |age| (age, Bytes::new());
        let range = (low < high).then(|| self.by_age.range(bound(low)..bound(high)));
        range.into_iter().flatten().map(|(_, key)| (key.clone(), self.entries[key].clone())).collect()
    }

    /// Builds the answer to a peel: entries down to `low` that the partner did not send, and the next batch below.
    fn peel(&self, settled: Age, low: Age, theirs: &Entries) -> Content {
        let Digest::PeelBack { batch } = self.options.digest else { return Content::Checksum(self.checksum) };
        let mut below = self.by_age.range(..(low, Bytes::new())).rev().map(|(age, _)| *age);
        let lowest = below.nth(batch.max(1) - 1).unwrap_or(Age::FIRST);
        let ours = self.aged(lowest, settled);
        let entries = beside(theirs, ours.iter());
        Content::Peel { checksum: self.checksum, settled: low, low: lowest, entries }
    }
}

/// Entries of `ours` that `theirs` lacks, or has in another version.
fn beside<'a>(theirs: &Entries, ours: impl Iterator<Item = (&'a Bytes, &'a Entry)>) -> Entries {
    let is_theirs =
        |(key, entry): &(&Bytes, &Entry)| theirs.get(*key).is_some_and(|their| their.version() == entry.version());
    ours.filter(|ours| !is_theirs(ours)).map(|(key, entry)| (key.clone(), entry.clone())).collect()
}

impl Content {
    const fn entries(&self) -> Option<&Entries> {
        match self {
            Self::Hello | Self::Checksum(_) => None,
            Self::Whole(entries)
            | Self::News(entries)
            | Self::Recent(entries)
            | Self::RecentToo(entries, _)
            | Self::Peel { entries, .. } => Some(entries),
        }
    }

    fn to(&self, partner: NodeId) -> Letter {
        let kind = match self {
            Self::Hello => LetterKind::Hello,
            Self::Whole(_) => LetterKind::Whole,
            Self::News(_) => LetterKind::News,
            Self::Checksum(_) => LetterKind::Checksum,
            Self::Recent(_) => LetterKind::Recent,
            Self::RecentToo(..) => LetterKind::RecentToo,
            Self::Peel { .. } => LetterKind::Peel,
        };
        let elements = self.entries().map_or(0, BTreeMap::len) as u64;
        Letter::new(partner, kind, elements, |to| self.write(to))
    }

    fn write(&self, to: &mut Writer) {
        match self {
            Self::Checksum(checksum) | Self::RecentToo(_, checksum) => to.word(EncodedPart::Digest, *checksum),
            Self::Peel { checksum, settled, low, .. } => {
                to.word(EncodedPart::Digest, *checksum);
                settled.write(to);
                low.write(to);
            }
            Self::Hello | Self::Whole(_) | Self::News(_) | Self::Recent(_) => {}
        }
        if let Some(entries) = self.entries() {
            to.count_of(EncodedPart::Metadata, entries.len());
            for (key, entry) in entries {
                to.bytes(EncodedPart::Payload, key);
                entry.write(to);
            }
        }
    }

    fn read(kind: LetterKind, from: &mut Reader<'_>) -> Result<Self, &'static str> {
        Ok(match kind {
            LetterKind::Hello => Self::Hello,
            LetterKind::Whole => Self::Whole(read_entries(from)?),
            LetterKind::News => Self::News(read_entries(from)?),
            LetterKind::Checksum => Self::Checksum(from.word()?),
            LetterKind::Recent => Self::Recent(read_entries(from)?),
            LetterKind::RecentToo => {
                let checksum = from.word()?;
                Self::RecentToo(read_entries(from)?, checksum)
            }
            LetterKind::Peel => {
                let (checksum, settled, low) = (from.word()?, Age::read(from)?, Age::read(from)?);
                reject(low > settled, "the peel-back range is reversed")?;
                Self::Peel { checksum, settled, low, entries: read_entries(from)? }
            }
            _ => return Err("the letter does not belong to a database"),
        })
    }
}

fn read_entries(from: &mut Reader<'_>) -> Result<Entries, &'static str> {
    let mut entries = Entries::new();
    for _ in 0..from.count()? {
        let key = from.bytes()?;
        ascending(entries.last_key_value().map(|(last, _)| last), &key)?;
        let entry = Entry::read(from)?;
        entries.insert(key, entry);
    }
    Ok(entries)
}
