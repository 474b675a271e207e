//! A replicated growable array of characters (Roh, Jeon, Kim & Lee, *Replicated abstract data types*, JPDC 2011, section 5).
//!
//! An insert names the character that it follows. Of several inserts after one character, the one with the later Lamport
//! timestamp comes first. A deleted character stays as a tombstone, because an insert may still name it.

use super::Editor;
use super::codec::Encoded;
use crate::mutant::{Mutant, Switch};

mod sequence;
mod update;

use sequence::{Element, Sequence};
use update::{Id, Run, Update};

/// An author's copy of a text.
#[derive(Clone, Debug)]
pub struct Rga {
    /// The author, from 1; the template is of author 0.
    author: u8,
    /// The highest timestamp seen.
    clock: u64,
    sequence: Sequence,
    /// Updates that name a character which has not come.
    waiting: Vec<Update>,
    mutant: Switch,
}

impl Rga {
    /// Plants a bug.
    #[must_use]
    pub fn with_mutant(self, mutant: Switch) -> Self {
        Self { mutant, ..self }
    }

    /// Applies an update, unless it must wait. Returns whether it did.
    fn apply(&mut self, update: &Update) -> bool {
        let has = |id: Id| id.number < self.sequence.count(id.author);
        let is_complete = update.deleted.iter().all(|run| has(run.last())) || self.mutant.is(Mutant::RG4);
        if update.first.number > self.sequence.count(update.first.author)
            || !update.after.is_none_or(has)
            || !is_complete
        {
            return false;
        }
        let is_new = !has(update.first) && !update.inserted.is_empty();
        if is_new {
            self.insert(update);
        }
        for id in update.deleted.iter().flat_map(|run| run.ids()) {
            self.sequence.delete(id, self.mutant.is(Mutant::RG3));
        }
        true
    }

    fn insert(&mut self, Update { first, time, after, inserted, .. }: &Update) {
        let elements = (0..).zip(inserted.chars()).map(|(offset, character)| Element {
            time: time + u64::from(offset),
            id: Id { number: first.number + offset, ..*first },
            character: Some(character),
        });
        let is_later =
            |other: &Element| (other.time, other.id.author) > (*time, first.author) && !self.mutant.is(Mutant::RG1);
        self.sequence.insert(*after, is_later, elements);
        if first.author == self.author || !self.mutant.is(Mutant::RG2) {
            self.clock = self.clock.max(time + inserted.chars().count() as u64);
        }
    }
}

impl Editor for Rga {
    /// # Panics
    /// With more than 255 authors.
    fn new(author: u32, template: &str) -> Self {
        let mut this =
            Self { author: 0, clock: 0, sequence: Sequence::new(), waiting: Vec::new(), mutant: Switch::default() };
        this.splice(0, 0, template);
        Self { author: u8::try_from(author + 1).expect("at most 255 authors"), ..this }
    }

    fn splice(&mut self, mut position: usize, deleted: usize, inserted: &str) -> Vec<u8> {
        if self.mutant.is(Mutant::RG5) {
            position = self.text().char_indices().take_while(|&(byte, _)| byte < position).count();
        }
        let mut ids = self.sequence.visible_from(position.saturating_sub(1));
        let after = (position > 0).then(|| ids.next().expect("the text reaches the position"));
        let runs = Run::all(ids.take(deleted));
        assert_eq!(runs.iter().map(|run| run.length as usize).sum::<usize>(), deleted, "the text has what is deleted");
        let update = Update {
            first: Id { author: self.author, number: self.sequence.count(self.author) },
            time: self.clock,
            after: after.filter(|_| !inserted.is_empty()),
            inserted: inserted.into(),
            deleted: runs,
        };
        self.apply(&update);
        update.encode()
    }

    fn merge(&mut self, updates: Vec<Vec<u8>>) -> Result<(), String> {
        let updates = updates.iter().map(|bytes| Update::decode(bytes)).collect::<Result<Vec<_>, _>>()?;
        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.extend(updates);
        // An insert has a later timestamp than all that it depends on, and a delete one that is no earlier.
        waiting.sort_by_key(|update| update.time);
        loop {
            let before = waiting.len();
            waiting.retain(|update| !self.apply(update));
            if waiting.len() == before {
                self.waiting = waiting;
                return Ok(());
            }
        }
    }

    fn section_start(&mut self) -> usize {
        self.sequence.position(Id { author: 0, number: u32::from(self.author) - 1 }).map_or(0, |marker| marker + 1)
    }

    fn text(&mut self) -> String {
        self.sequence.characters().collect()
    }

    fn is_waiting(&mut self) -> bool {
        !self.waiting.is_empty()
    }
}
