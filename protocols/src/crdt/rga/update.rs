//! An edit as it is sent to the other copies.

use crate::crdt::codec::EncodedPart::{Metadata, Payload};
use crate::crdt::codec::{Encoded, Reader, Writer};
use crate::wire::reject;

/// A character, by its author and its number among that author's characters, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Id {
    pub(super) author: u8,
    pub(super) number: u32,
}

/// Characters with consecutive numbers, of which there is at least one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    first: Id,
    pub(super) length: u32,
}

#[derive(Clone, Debug)]
pub(super) struct Update {
    /// The id and the timestamp of the first inserted character. Those of the others follow.
    pub(super) first: Id,
    pub(super) time: u64,
    /// The character before it; `None` at the start of the text.
    pub(super) after: Option<Id>,
    pub(super) inserted: String,
    pub(super) deleted: Vec<Run>,
}

impl Run {
    pub(super) fn all(ids: impl Iterator<Item = Id>) -> Vec<Self> {
        let mut runs: Vec<Self> = Vec::new();
        for id in ids {
            match runs.last_mut() {
                Some(run) if (run.first.author, run.first.number + run.length) == (id.author, id.number) => {
                    run.length += 1;
                }
                _ => runs.push(Self { first: id, length: 1 }),
            }
        }
        runs
    }

    pub(super) fn last(self) -> Id {
        Id { number: self.first.number + self.length - 1, ..self.first }
    }

    pub(super) fn ids(self) -> impl Iterator<Item = Id> {
        (self.first.number..=self.last().number).map(move |number| Id { number, ..self.first })
    }
}

impl Encoded for Id {
    fn write(&self, to: &mut Writer) {
        to.number(Metadata, self.author.into());
        to.number(Metadata, self.number.into());
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, &'static str> {
        Ok(Self { author: from.number()?.try_into().map_err(|_| "there is no such author")?, number: count(from)? })
    }
}

impl Encoded for Update {
    fn write(&self, to: &mut Writer) {
        self.first.write(to);
        to.number(Metadata, self.time);
        to.count_of(Metadata, 2 * self.deleted.len() + usize::from(self.after.is_some()));
        self.after.iter().for_each(|after| after.write(to));
        for run in &self.deleted {
            run.first.write(to);
            to.number(Metadata, (run.length - 1).into());
        }
        to.bytes(Payload, self.inserted.as_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, &'static str> {
        let first = Id::read(from)?;
        let time = from.number()?;
        let parts = count(from)?;
        let after = (parts % 2 == 1).then(|| Id::read(from)).transpose()?;
        let mut deleted = Vec::new();
        for _ in 0..parts / 2 {
            deleted.push(Run { first: Id::read(from)?, length: count(from)? + 1 });
        }
        let inserted = String::from_utf8(from.bytes()?.into()).map_err(|_| "the text is not UTF-8")?;
        reject(inserted.len() as u64 >= MAX_COUNT, "the text is too long")?;
        Ok(Self { first, time, after, inserted, deleted })
    }
}

fn count(from: &mut Reader<'_>) -> Result<u32, &'static str> {
    let count = from.number()?;
    reject(count >= MAX_COUNT, "a number is out of range").map(|()| count as u32)
}

/// The sum of two counts fits 32 bits.
const MAX_COUNT: u64 = 1 << 31;
