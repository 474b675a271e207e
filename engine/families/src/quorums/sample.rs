//! The commands that a coordinator has answered in the window, for a bounded sample of the keys.
//!
//! The sample begins with all keys. Each time that it has used up a part of its memory, it keeps half of them. Where that
//! would leave few keys, or the keys are skewed, it ends early instead.

use std::ops::Range;

use quorumbench_config::spec::Keys;
use quorumbench_protocols::crdt::Stamp;
use quorumbench_protocols::{Nanos, NodeId};
use zerocopy::{FromBytes, Immutable, IntoBytes};

#[derive(Debug)]
pub(super) struct Sample {
    /// Empty until the load begins.
    pub(super) window: Range<Nanos>,
    summary: Summary,
    max_halvings: u64,
    replicas: usize,
    /// The commands after each halving. A part never grows, so no turn waits for a copy.
    parts: Vec<Vec<Answered>>,
}

/// The head of a replica's notes, which the commands follow.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub(super) struct Summary {
    /// The sample has the keys that are multiples of two to this power.
    pub(super) halvings: u64,
    /// The time at which the sample was full; `u64::MAX` if it never was.
    pub(super) full_at_ns: u64,
    pub(super) reads: Times,
    pub(super) writes: Times,
}

/// The times of all commands of one kind, in the sample or not.
#[derive(Clone, Copy, Debug, Default, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub(super) struct Times {
    pub(super) commands: u64,
    pub(super) sum_ns: f64,
}

/// A command of the sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub(super) struct Answered {
    pub(super) key: u64,
    pub(super) began_ns: u64,
    pub(super) ended_ns: u64,
    /// The timestamp that was written or read; zero for a key without a write.
    time: u64,
    origin: u32,
    pub(super) coordinator: u16,
    is_write: u16,
}

/// The commands of one batch, which are all reads or all writes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    pub(super) coordinator: NodeId,
    pub(super) is_write: bool,
    pub(super) commands: u32,
    pub(super) began: Nanos,
    pub(super) ended: Nanos,
}

impl Sample {
    pub(super) fn new(keys: Keys, replicas: usize) -> Self {
        let max_halvings = match keys {
            Keys::Uniform { count } => (count / MIN_KEYS).checked_ilog2().unwrap_or(0).min(MAX_HALVINGS).into(),
            // The hottest keys decide the shares, so none may be left out.
            _ => 0,
        };
        let summary = Summary { halvings: 0, full_at_ns: u64::MAX, reads: Times::default(), writes: Times::default() };
        let mut this = Self { window: Nanos::ZERO..Nanos::ZERO, summary, max_halvings, replicas, parts: Vec::new() };
        this.add_part();
        this
    }

    /// Counts a batch that is answered. Returns whether its commands are to be [added](Self::add).
    #[inline]
    pub(super) fn count(&mut self, batch: Batch) -> bool {
        if !self.window.contains(&batch.began) {
            return false;
        }
        let times = if batch.is_write { &mut self.summary.writes } else { &mut self.summary.reads };
        times.commands += u64::from(batch.commands);
        times.sum_ns += f64::from(batch.commands) * batch.ended.saturating_since(batch.began) as f64;
        self.summary.full_at_ns == u64::MAX
    }

    /// Adds a command, if its key is in the sample. Only then `stamp` is called.
    #[inline]
    pub(super) fn add(&mut self, batch: &Batch, key: &[u8], stamp: impl FnOnce() -> Stamp) {
        let Ok(key) = key.try_into().map(u64::from_le_bytes) else { return };
        if self.summary.has(key) && self.summary.full_at_ns == u64::MAX {
            self.push(batch, key, stamp());
        }
    }

    /// Returns the notes, and forgets the commands.
    pub(super) fn take_notes(&mut self) -> Vec<u8> {
        let mut notes = self.summary.as_bytes().to_vec();
        for part in &mut self.parts {
            part.retain(|command| self.summary.has(command.key));
            notes.extend_from_slice(part.as_bytes());
            part.clear();
        }
        notes
    }

    fn push(&mut self, batch: &Batch, key: u64, Stamp { time, node }: Stamp) {
        let part = &mut self.parts[self.summary.halvings as usize];
        part.push(Answered {
            key,
            began_ns: batch.began.0,
            ended_ns: batch.ended.0,
            time,
            origin: node.0,
            coordinator: batch.coordinator.0 as u16,
            is_write: batch.is_write.into(),
        });
        if part.len() < part.capacity() {
            return;
        }
        if self.summary.halvings == self.max_halvings {
            self.summary.full_at_ns = batch.ended.0;
        } else {
            self.summary.halvings += 1;
            self.add_part();
        }
    }

    fn add_part(&mut self) {
        let commands = if self.summary.halvings == self.max_halvings { LAST_PART_COMMANDS } else { PART_COMMANDS };
        self.parts.push(Vec::with_capacity(commands / self.replicas));
    }
}

impl Summary {
    /// Splits a replica's notes; `None` if it has left none.
    pub(super) fn read(notes: &[u8]) -> Option<(Self, impl Iterator<Item = Answered>)> {
        let (summary, rest) = Self::read_from_prefix(notes).ok()?;
        let commands = rest.chunks_exact(size_of::<Answered>());
        Some((summary, commands.filter_map(|bytes| Answered::read_from_bytes(bytes).ok())))
    }

    #[inline]
    pub(super) fn has(&self, key: u64) -> bool {
        u64::from(key.trailing_zeros()) >= self.halvings
    }
}

impl Answered {
    pub(super) fn stamp(&self) -> Stamp {
        Stamp { time: self.time, node: NodeId(self.origin) }
    }

    pub(super) fn is_write(&self) -> bool {
        self.is_write != 0
    }
}

/// The fewest keys that a halving may leave.
const MIN_KEYS: u64 = 64;
const MAX_HALVINGS: u32 = 16;
/// The commands of all replicas together between two halvings, and after the last.
const PART_COMMANDS: usize = 1 << 18;
const LAST_PART_COMMANDS: usize = 1 << 21;
