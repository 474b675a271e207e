//! Properties that a trace can violate, with the batches that show it.

use std::fmt;

use quorumbench_protocols::commit;

use super::{Applied, Asked};

/// A violated property, and the first batches that show it. `earlier` and `later` are positions in the order of the
/// log; clients and replicas are node ids.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum WitnessViolation {
    /// Two replicas applied different batches in the same place.
    Diverged { replicas: [u32; 2], applied: [Applied; 2] },
    /// A slot was delivered after a later one, or twice.
    SlotsOutOfOrder { earlier: Applied, later: Applied },
    /// A batch was applied that its client never sent, or not with these commands.
    Invented(Applied),
    /// A batch was applied twice.
    Twice { first: Applied, second: Applied },
    /// A batch was answered and never applied.
    Lost { client: u32, sequence: u64, asked: Asked },
    /// A batch was answered, but only these replicas, fewer than the quorum, ever had it in their logs.
    StoredByFew { client: u32, sequence: u64, asked: Asked, replicas: Vec<u32>, quorum: usize },
    /// Clients saw more commands answered than the trace has, so the others cannot be checked.
    Unrecorded { answered: u64, recorded: u64 },
    /// A batch comes after one that was first sent when this one was already answered.
    OutOfTime { earlier: (Applied, Asked), later: (Applied, Asked) },
    /// A batch comes after one that the same client only sent once it had this one's answer: the client's reads went back in
    /// time, or missed its own writes.
    OutOfProgramOrder { earlier: Applied, later: Applied },
    /// A client received other results than replaying the order gives; `replayed` is their digest.
    ToldOtherwise { batch: Applied, asked: Asked, replayed: u64 },
    /// Transactions over the groups lack a property.
    Transaction(commit::Violation),
    /// A violation in one consensus group of several.
    InGroup { group: u16, breach: Box<WitnessViolation> },
    /// A property that a family checks by other means than the order of a log.
    OfFamily { property: &'static str, detail: String },
}

impl WitnessViolation {
    /// Returns the name of the violated property.
    pub fn property(&self) -> &'static str {
        match self {
            Self::Diverged { .. } => "state machine safety",
            Self::SlotsOutOfOrder { .. } => "slot order",
            Self::Invented(_) => "no invention",
            Self::Twice { .. } => "at most once",
            Self::Lost { .. } | Self::StoredByFew { .. } => "nothing acknowledged is lost",
            Self::Unrecorded { .. } => "whole trace",
            Self::OutOfTime { .. } => "real-time order",
            Self::OutOfProgramOrder { .. } => "sequential consistency",
            Self::ToldOtherwise { .. } => "results",
            Self::Transaction(violation) => violation.property.name(),
            Self::InGroup { breach, .. } => breach.property(),
            Self::OfFamily { property, .. } => property,
        }
    }
}

impl fmt::Display for WitnessViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is violated: ", self.property())?;
        self.details(f)
    }
}

impl WitnessViolation {
    fn details(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transaction(commit::Violation { property, txn }) => {
                write!(f, "it requires that {}", property.purpose())?;
                txn.map_or(Ok(()), |txn| write!(f, "; see {txn}"))
            }
            Self::OfFamily { detail, .. } => f.write_str(detail),
            Self::InGroup { group, breach } => {
                write!(f, "in group {group}, ")?;
                breach.details(f)
            }
            Self::Diverged { replicas: [one, other], applied: [first, second] }
                if Applied { content: second.content, ..*first } == *second =>
            {
                write!(f, "replica {one} and replica {other} applied different commands as {first}")
            }
            Self::Diverged { replicas: [one, other], applied: [first, second] } => {
                write!(f, "replica {one} applied {first} where replica {other} applied {second}")
            }
            Self::SlotsOutOfOrder { earlier, later } => write!(f, "{later} was applied after {earlier}"),
            Self::Invented(batch) => write!(f, "{batch} was applied, but its client sent no such batch"),
            Self::Twice { first, second } => {
                write!(f, "{first} was applied again in slot {}", second.slot)
            }
            Self::Lost { client, sequence, asked } => write!(
                f,
                "batch {sequence} of client {client} ({} commands) was acknowledged at {} ns, but no replica \
                 applied it",
                asked.commands, asked.answered_ns
            ),
            Self::StoredByFew { client, sequence, asked, replicas, quorum } => write!(
                f,
                "batch {sequence} of client {client} ({} commands) was acknowledged at {} ns, but only {} of the \
                 required {quorum} replicas had it in their logs: {replicas:?}",
                asked.commands,
                asked.answered_ns,
                replicas.len()
            ),
            Self::Unrecorded { answered, recorded } => write!(
                f,
                "clients saw {answered} commands complete, but {recorded} were recorded; this is a bug in quorumbench"
            ),
            Self::OutOfTime { earlier, later } => write!(
                f,
                "{} completed at {} ns, but is ordered after {}, which was first sent at {} ns",
                later.0, later.1.answered_ns, earlier.0, earlier.1.sent_ns
            ),
            Self::OutOfProgramOrder { earlier, later } => {
                write!(f, "{later} completed before its client sent {earlier}, but is ordered after it")
            }
            Self::ToldOtherwise { batch, asked, replayed } => write!(
                f,
                "the client of {batch} received results with digest {:016x}; replaying the slots in order gives \
                 {replayed:016x}",
                asked.told
            ),
        }
    }
}

impl std::error::Error for WitnessViolation {}
