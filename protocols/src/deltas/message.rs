//! Messages between replicas that exchange deltas.

use bytes::Bytes;

use crate::crdt::Stamp;
use crate::wire::{Frame, Head, Nanos, NodeId, Payload, reject, within_reach};

/// A batch of writes that one replica accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delta {
    /// Timestamp of the writes. Its node is the origin.
    pub stamp: Stamp,
    /// Time at which the origin accepted the writes.
    pub accepted_at: Nanos,
    /// The writes.
    pub body: Payload,
}

#[derive(Debug)]
pub(super) enum Message {
    /// A delta with its number at its origin, from 1.
    Delta { number: u64, delta: Delta },
    /// The number up to which the sender has all deltas, for each origin.
    Digest { versions: Vec<u64>, wants_reply: bool },
    /// A request for deltas, by the first and last number of each range.
    Pull { origin: NodeId, ranges: Vec<[u64; 2]> },
    /// The end of the answer to a pull.
    Pulled { origin: NodeId },
}

impl Message {
    const DELTA: u8 = 1;
    const DIGEST: u8 = 2;
    const PULL: u8 = 3;
    const PULLED: u8 = 4;

    /// Decodes a frame of a cluster with this many replicas.
    pub(super) fn read(frame: &Frame, replicas: usize) -> Result<Self, &'static str> {
        let Head { kind, flags, words, .. } = frame.head;
        frame.check(u8::from(kind == Self::DIGEST), kind != Self::PULLED)?;
        within_reach(&words)?;
        let [origin, number, time, accepted_at, ..] = words;
        reject(origin >= replicas as u64, "the origin is not a replica")?;
        let origin = NodeId(origin as u32);
        match kind {
            Self::DELTA => {
                let stamp = Stamp { time, node: origin };
                let delta = Delta { stamp, accepted_at: Nanos(accepted_at), body: frame.body.clone() };
                Ok(Self::Delta { number, delta })
            }
            Self::DIGEST => {
                let versions = numbers(&frame.body)?;
                reject(versions.len() != replicas, "the digest's length differs from the number of replicas")?;
                Ok(Self::Digest { versions, wants_reply: flags == 1 })
            }
            Self::PULL => {
                let ends = numbers(&frame.body)?;
                let (ranges, []) = ends.as_chunks() else { return Err("a range has no end") };
                Ok(Self::Pull { origin, ranges: ranges.into() })
            }
            Self::PULLED => Ok(Self::Pulled { origin }),
            _ => Err("not a message of a store"),
        }
    }

    /// Encodes the message, without sender and group.
    pub(super) fn encode(self) -> (Head, Payload) {
        match self {
            Self::Delta { number, delta: Delta { stamp, accepted_at, body } } => {
                let words = [stamp.node.0.into(), number, stamp.time, accepted_at.0, 0, 0];
                (Head { kind: Self::DELTA, words, ..Head::default() }, body)
            }
            Self::Digest { versions, wants_reply } => {
                (Head { kind: Self::DIGEST, flags: wants_reply.into(), ..Head::default() }, body(&versions))
            }
            Self::Pull { origin, ranges } => (head(Self::PULL, origin), body(ranges.as_flattened())),
            Self::Pulled { origin } => (head(Self::PULLED, origin), Payload::EMPTY),
        }
    }
}

fn head(kind: u8, origin: NodeId) -> Head {
    Head { kind, words: [origin.0.into(), 0, 0, 0, 0, 0], ..Head::default() }
}

pub(crate) fn body(numbers: &[u64]) -> Payload {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect::<Bytes>().into()
}

pub(crate) fn numbers(body: &Payload) -> Result<Vec<u64>, &'static str> {
    let bytes: Vec<u8> = body.pieces().iter().flatten().copied().collect();
    let (words, []) = bytes.as_chunks() else { return Err("the body ends within a number") };
    let numbers: Vec<u64> = words.iter().copied().map(u64::from_le_bytes).collect();
    within_reach(&numbers)?;
    Ok(numbers)
}
