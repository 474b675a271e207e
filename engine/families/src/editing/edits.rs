//! The edits that a replica types, and the text that they give.

use std::sync::Arc;

use quorumbench_protocols::Prng;
use serde::Deserialize;

/// A position within a section, the number of characters deleted there, and the text inserted.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Edit(pub(super) usize, pub(super) usize, pub(super) String);

/// An endless stream of edits of one section.
#[derive(Clone, Debug)]
pub(super) enum Edits {
    Typist(Typist),
    /// A trace and the index of its next edit. A finished trace starts again at the section's start.
    Trace(Arc<[Edit]>, usize),
}

/// Mostly types and erases at its cursor, and sometimes moves it or cuts a passage.
#[derive(Clone, Debug)]
pub(super) struct Typist {
    prng: Prng,
    cursor: usize,
    length: usize,
}

/// A plain text with a cursor. An edit costs as much as its distance from the last one.
#[derive(Debug, Default)]
pub(super) struct PlainText {
    before: Vec<char>,
    /// The characters after the cursor, the last first.
    after: Vec<char>,
}

impl Edits {
    pub(super) fn new(trace: Option<Arc<[Edit]>>, seed: u64) -> Self {
        trace
            .map_or(Self::Typist(Typist { prng: Prng::new(seed), cursor: 0, length: 0 }), |edits| Self::Trace(edits, 0))
    }

    pub(super) fn next_edit(&mut self) -> Edit {
        match self {
            Self::Typist(typist) => typist.next_edit(),
            Self::Trace(edits, next) => edits[std::mem::replace(next, (*next + 1) % edits.len())].clone(),
        }
    }
}

impl Typist {
    fn next_edit(&mut self) -> Edit {
        if self.prng.below(KEYS_PER_MOVE) == 0 {
            self.cursor = self.prng.below(self.length as u64 + 1) as usize;
        }
        let deleted =
            if self.length > MAX_LENGTH { MAX_CUT } else { usize::from(self.prng.below(KEYS_PER_ERASURE) == 0) };
        let deleted = deleted.min(self.cursor);
        let typed = (deleted == 0).then(|| LETTERS[self.prng.below(LETTERS.len() as u64) as usize]);
        let edit = Edit(self.cursor - deleted, deleted, typed.into_iter().collect());
        self.cursor = edit.0 + usize::from(typed.is_some());
        self.length = self.length - deleted + usize::from(typed.is_some());
        edit
    }
}

impl PlainText {
    /// Applies an edit. Returns `false`, and changes nothing, if the text ends earlier.
    pub(super) fn splice(&mut self, &Edit(position, deleted, ref inserted): &Edit) -> bool {
        let end = position.saturating_add(deleted);
        if end > self.len() {
            return false;
        }
        self.after.extend(self.before.drain(end.min(self.before.len())..).rev());
        self.before.extend(self.after.drain(self.after.len() - (end - self.before.len())..).rev());
        self.before.truncate(position);
        self.before.extend(inserted.chars());
        true
    }

    pub(super) fn characters(&self) -> impl Iterator<Item = char> {
        self.before.iter().chain(self.after.iter().rev()).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.before.len() + self.after.len()
    }
}

const LETTERS: [char; 16] = ['e', 't', 'a', 'o', 'i', 'n', 's', 'r', 'h', 'l', 'd', 'é', ' ', ' ', '.', '\n'];
const KEYS_PER_MOVE: u64 = 30;
const KEYS_PER_ERASURE: u64 = 8;
/// The length beyond which the typist cuts, and the characters that it then cuts at once.
const MAX_LENGTH: usize = 20_000;
const MAX_CUT: usize = 200;
