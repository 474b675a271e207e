//! Entries of the database.

use bytes::Bytes;

use crate::crdt::{Encoded, EncodedPart, Reader, Stamp, Writer, ascending};
use crate::prng::Prng;
use crate::wire::{LIMIT, NodeId, reject};

/// An item, or its death certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// Timestamp of the write. The later of two writes wins.
    pub(super) stamp: Stamp,
    /// Time at which the entry began to spread: that of the write, or of a certificate's last reactivation.
    pub(super) activated: u64,
    /// `None` for a certificate.
    pub(super) value: Option<Bytes>,
    /// Retention sites, which keep the certificate while it is dormant, in ascending order.
    pub(super) sites: Vec<NodeId>,
}

/// Sort key of entries: the time at which they began to spread, then the timestamp of the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Age {
    pub(super) time: u64,
    pub(super) stamp: Stamp,
}

impl Age {
    /// Precedes all entries.
    pub(super) const FIRST: Self = Self { time: 0, stamp: Stamp { time: 0, node: NodeId(0) } };
    /// Follows all entries.
    pub(super) const LAST: Self = Self { time: LIMIT - 1, stamp: Stamp { time: LIMIT - 1, node: NodeId(u32::MAX) } };

    pub(super) fn write(self, to: &mut Writer) {
        to.number(EncodedPart::Digest, self.time);
        to.number(EncodedPart::Digest, self.stamp.time);
        to.node(EncodedPart::Digest, self.stamp.node);
    }

    pub(super) fn read(from: &mut Reader<'_>) -> Result<Self, &'static str> {
        Ok(Self { time: from.number()?, stamp: Stamp { time: from.number()?, node: from.node()? } })
    }
}

impl Entry {
    /// Creates an item that spreads since it was written.
    pub(super) const fn item(stamp: Stamp, value: Bytes) -> Self {
        Self { stamp, activated: stamp.time, value: Some(value), sites: Vec::new() }
    }

    pub(super) const fn age(&self) -> Age {
        Age { time: self.activated, stamp: self.stamp }
    }

    /// Rank among entries of one key: the greatest wins.
    pub(super) const fn version(&self) -> (Stamp, u64) {
        (self.stamp, self.activated)
    }

    /// 64-bit hash of the entry. Databases count as equal if the sums of these are. The value is left out, because the
    /// timestamp identifies the write.
    pub(super) fn hash(&self, key: &[u8]) -> u64 {
        // FNV-1a, followed by SplitMix64's finalizer over all words, so that sums of hashes do not cancel out.
        let start = 0xcbf2_9ce4_8422_2325_u64;
        let mixed = key.iter().fold(start, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        let words = [self.stamp.time, u64::from(self.stamp.node.0), self.activated, u64::from(self.value.is_none())];
        words.iter().fold(mixed, |hash, &word| Prng::new(hash ^ word).next_u64())
    }
}

impl Encoded for Entry {
    fn write(&self, to: &mut Writer) {
        self.stamp.write(to);
        to.number(EncodedPart::Metadata, u64::from(self.value.is_none()));
        if let Some(value) = &self.value {
            to.bytes(EncodedPart::Payload, value);
        } else {
            to.number(EncodedPart::Metadata, self.activated - self.stamp.time);
            to.count_of(EncodedPart::Metadata, self.sites.len());
            self.sites.iter().for_each(|&site| to.node(EncodedPart::Metadata, site));
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, &'static str> {
        let stamp = Stamp::read(from)?;
        if !from.flag()? {
            return Ok(Self::item(stamp, from.bytes()?));
        }
        let activated = stamp.time + from.number()?;
        reject(activated >= LIMIT, "the activation time is out of range")?;
        let mut sites = Vec::new();
        for _ in 0..from.count()? {
            let site = from.node()?;
            ascending(sites.last(), &site)?;
            sites.push(site);
        }
        Ok(Self { stamp, activated, value: None, sites })
    }
}
