//! A database with timestamps, reconciled by anti-entropy.
//!
//! In each round a replica picks a partner, and the two make their databases equal in both directions (push-pull). The
//! [`Digest`] decides how they find their differences (Demers et al., *Epidemic Algorithms for Replicated Database
//! Maintenance*, PODC 1987, section 1.3), and [`Deletion`] how deleted items are kept from coming back (section 2).
//! Time is counted in rounds, which all replicas share, as the paper assumes.

mod contact;
mod entry;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{Letter, Merged, Replica};
use crate::crdt::{MapUpdate, Stamp};
use crate::prng::Prng;
use crate::wire::{Malformed, NodeId};
use entry::{Age, Entry};

/// A replica of the database.
#[derive(Clone, Debug)]
pub struct Database {
    id: NodeId,
    options: DatabaseOptions,
    peers: Vec<NodeId>,
    prng: Prng,
    /// Number of the current round.
    round: u64,
    /// Time of the last write here.
    written: u64,
    /// Items, and death certificates that are not dormant.
    entries: BTreeMap<Bytes, Entry>,
    /// Ages and keys of all entries.
    by_age: BTreeSet<(Age, Bytes)>,
    /// Ages and keys of the death certificates in `entries`.
    certificates: BTreeSet<(Age, Bytes)>,
    /// Sum of the entries' hashes.
    checksum: u64,
    /// Dormant certificates, for which this replica is a retention site. They are not sent until an old item turns up.
    dormant: BTreeMap<Bytes, Entry>,
    /// Number of times the whole database was sent.
    wholes: u64,
}

/// Options for finding differences and for deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseOptions {
    /// Method by which two replicas find their differences.
    pub digest: Digest,
    /// Treatment of deleted items.
    pub deletion: Deletion,
}

/// Method by which two databases find their differences (Demers et al. 1987, section 1.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest {
    /// The initiator sends everything, and its partner answers with what differs.
    Whole,
    /// Checksums are compared first, and everything is sent if they differ.
    Checksum,
    /// Recent entries are exchanged first, then checksums, and everything if these differ.
    Recent {
        /// Age up to which an entry is recent, in rounds.
        window: u64,
    },
    /// Entries are exchanged from the latest backwards, until the checksums agree.
    PeelBack {
        /// Entries in each letter beside its checksum; at least one.
        batch: usize,
    },
}

/// Treatment of deleted items (Demers et al. 1987, section 2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// Deletes without a trace: a replica with an older copy brings the item back.
    None,
    /// Leaves a death certificate, which spreads like an item. All replicas drop it after some rounds (section 2.1).
    Certificates {
        /// Rounds for which all replicas keep a certificate.
        retention: u64,
    },
    /// Leaves a death certificate that some sites keep for longer, and reactivate if an old copy comes (section 2.2).
    Dormant {
        /// Rounds after which a certificate becomes dormant.
        retention: u64,
        /// Further rounds for which its retention sites keep it.
        dormant: u64,
        /// Number of retention sites.
        sites: usize,
    },
}

impl Deletion {
    /// Rounds for which all replicas keep a certificate.
    const fn retention(self) -> u64 {
        match self {
            Self::None => 0,
            Self::Certificates { retention } | Self::Dormant { retention, .. } => retention,
        }
    }
}

/// Clock ticks in a round: more than there are writes in one.
const TICKS: u64 = 1 << 20;

impl Database {
    /// Creates an empty database without neighbours. `seed` determines its choice of partners.
    pub fn new(id: NodeId, options: DatabaseOptions, seed: u64) -> Self {
        Self {
            id,
            options,
            peers: Vec::new(),
            prng: Prng::new(seed),
            round: 0,
            written: 0,
            entries: BTreeMap::new(),
            by_age: BTreeSet::new(),
            certificates: BTreeSet::new(),
            checksum: 0,
            dormant: BTreeMap::new(),
            wholes: 0,
        }
    }

    /// Loads items that all replicas have from the beginning, written before the first round.
    ///
    /// # Panics
    /// If there are more than 2^20 - 1, which is all ticks of a round.
    pub fn load(&mut self, items: impl IntoIterator<Item = (Bytes, Bytes)>) {
        for (time, (key, value)) in (1..).zip(items) {
            assert!(time < TICKS, "the initial items must fit before the first round");
            self.put(key, Entry::item(Stamp { time, node: NodeId(0) }, value));
        }
    }

    /// Returns whether a key has a value.
    pub fn has(&self, key: &[u8]) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.value.is_some())
    }

    /// Number of death certificates kept here, including dormant ones.
    pub fn certificates(&self) -> usize {
        self.certificates.len() + self.dormant.len()
    }

    /// Number of times that this replica has sent its whole database.
    pub const fn wholes(&self) -> u64 {
        self.wholes
    }

    /// Timestamp for a write now: later than all writes here, and than the key's present entry.
    fn stamp(&mut self, key: &[u8]) -> Stamp {
        let there = self.entries.get(key).map_or(0, |entry| entry.stamp.time);
        self.written = (self.round * TICKS).max(self.written.max(there) + 1);
        Stamp { time: self.written, node: self.id }
    }

    /// Inserts an entry, and replaces the key's present one.
    fn put(&mut self, key: Bytes, entry: Entry) {
        self.take(&key);
        self.checksum = self.checksum.wrapping_add(entry.hash(&key));
        self.by_age.insert((entry.age(), key.clone()));
        if entry.value.is_none() {
            self.certificates.insert((entry.age(), key.clone()));
        }
        self.entries.insert(key, entry);
    }

    fn take(&mut self, key: &Bytes) -> Option<Entry> {
        let entry = self.entries.remove(key)?;
        self.checksum = self.checksum.wrapping_sub(entry.hash(key));
        let place = (entry.age(), key.clone());
        self.by_age.remove(&place);
        self.certificates.remove(&place);
        Some(entry)
    }

    /// Merges an entry from a partner: keeps it if it is later than the present one. Returns whether it was.
    fn offer(&mut self, key: Bytes, entry: Entry) -> bool {
        if self.dormant.get(&key).is_some_and(|certificate| entry.stamp < certificate.stamp) {
            // The certificate is reactivated. Its old timestamp keeps it from cancelling later items, and its new
            // activation timestamp makes it spread (section 2.2).
            let certificate = self.dormant.remove(&key).expect("the dormant certificate was looked up above");
            let activated = self.round * TICKS;
            self.put(key, Entry { activated, ..certificate });
            return false;
        }
        let is_later = self.entries.get(&key).is_none_or(|own| own.version() < entry.version());
        let is_news = is_later && (entry.value.is_some() || !self.is_over(entry.activated));
        if is_news {
            self.dormant.remove(&key);
            self.put(key, entry);
        }
        is_news
    }

    /// Returns whether a certificate activated at that time has outlived the period for which all replicas keep it.
    fn is_over(&self, activated: u64) -> bool {
        activated / TICKS + self.options.deletion.retention() < self.round
    }

    /// Drops old certificates. Their retention sites keep them as dormant ones, and drop them later.
    fn retire(&mut self) {
        while let Some((age, key)) = self.certificates.first().cloned() {
            if !self.is_over(age.time) {
                break;
            }
            let certificate = self.take(&key).expect("a listed key has a certificate");
            if certificate.sites.contains(&self.id) {
                self.dormant.insert(key, certificate);
            }
        }
        if let Deletion::Dormant { retention, dormant, .. } = self.options.deletion {
            let round = self.round;
            self.dormant.retain(|_, entry| entry.activated / TICKS + retention + dormant >= round);
        }
    }

    /// Draws the retention sites of a new certificate from all replicas.
    fn sites(&mut self) -> Vec<NodeId> {
        let Deletion::Dormant { sites, .. } = self.options.deletion else { return Vec::new() };
        let mut all = self.peers.clone();
        all.push(self.id);
        let mut chosen = self.prng.sample(all, sites);
        chosen.sort_unstable();
        chosen
    }
}

impl Replica for Database {
    type Update = MapUpdate;
    type Value = BTreeMap<Bytes, Bytes>;

    fn connect(&mut self, neighbour: NodeId) {
        self.peers.push(neighbour);
    }

    fn update(&mut self, update: &MapUpdate) -> bool {
        match update {
            MapUpdate::Put(key, value) => {
                let entry = Entry::item(self.stamp(key), value.clone());
                self.put(key.clone(), entry);
                true
            }
            MapUpdate::Remove(key) if !self.has(key) => false,
            MapUpdate::Remove(key) if self.options.deletion == Deletion::None => self.take(key).is_some(),
            MapUpdate::Remove(key) => {
                let (stamp, sites) = (self.stamp(key), self.sites());
                self.put(key.clone(), Entry { stamp, activated: stamp.time, value: None, sites });
                true
            }
        }
    }

    fn tick(&mut self, round: u64, out: &mut Vec<Letter>) {
        self.round = round;
        self.retire();
        if !self.peers.is_empty() {
            let partner = self.peers[self.prng.below(self.peers.len() as u64) as usize];
            self.begin(partner, out);
        }
    }

    fn receive(&mut self, from: NodeId, letter: &[u8], out: &mut Vec<Letter>) -> Result<Merged, Malformed> {
        self.resolve(from, letter, out)
    }

    fn agrees_with(&self, other: &Self) -> bool {
        self.checksum == other.checksum && self.entries == other.entries
    }

    fn value(&self) -> BTreeMap<Bytes, Bytes> {
        let entries = self.entries.iter();
        entries.filter_map(|(key, entry)| Some((key.clone(), entry.value.clone()?))).collect()
    }
}
