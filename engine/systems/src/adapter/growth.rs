//! The keys of a run in a system, and an estimate of all that a point adds to a member.

use quorumbench_config::spec::{OperationKind, Point, Run};
use rustc_hash::FxHashMap;

use super::log::LoggedWrites;
use super::pool::most_connections;
use crate::info::SystemInfo;

/// The paths of a point's keys.
#[derive(Clone, Debug)]
pub(crate) struct KeyLayout {
    /// The id that tells the point's keys from those of all others.
    pub(crate) run: u64,
    /// The start of all keys of the point, with a slash at its end.
    pub(crate) prefix: String,
    /// The number of prefixes that the keys are spread over. With one, it is `prefix` itself.
    pub(crate) folders: u64,
}

/// The numbers in the names of a point's keys, given out in the order of their first writes. All written keys are then below one
/// number, however large the load's key space is, so they can be removed one by one.
#[derive(Debug)]
pub(crate) struct KeyNumbers {
    /// The keys below this one keep their numbers.
    preloaded: u64,
    others: FxHashMap<u64, u64>,
}

/// The most that a point adds to each member of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Growth {
    /// Keys at the end of the point.
    pub(crate) keys: u64,
    pub(crate) has_inserts: bool,
    /// `None` if only the cluster's speed decides the number of the load's writes.
    pub(crate) total: Option<TotalGrowth>,
    pub(crate) connections: usize,
}

/// The writes of a whole point, and their estimated size in a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TotalGrowth {
    pub(crate) writes: u64,
    /// The writes that do not just create a key.
    pub(crate) value_writes: u64,
    pub(crate) disk_bytes: u64,
    pub(crate) memory_bytes: u64,
}

impl KeyLayout {
    pub(crate) fn new(point: &Point, info: SystemInfo, run: u64) -> Self {
        let has_many = point.load.keys.count() > MAX_CHILDREN || point.shares().of(OperationKind::Insert) > 0.0;
        let folders = if info.needs_keys && has_many { FOLDERS } else { point.prefixes() };
        Self { run, prefix: format!("{}/{run:016x}/", point.root()), folders }
    }

    /// Replaces `path` by that of a key.
    ///
    /// Keys are spread evenly over the prefixes, so with uniform keys each prefix gets the same share of the writes.
    pub(crate) fn write_path(&self, key: u64, path: &mut String) {
        path.clone_from(&self.prefix);
        if self.folders > 1 {
            path.push_str(itoa::Buffer::new().format(key % self.folders));
            path.push('/');
        }
        path.push_str(itoa::Buffer::new().format(key));
    }

    pub(crate) fn path(&self, key: u64) -> String {
        let mut path = String::new();
        self.write_path(key, &mut path);
        path
    }

    /// Returns the key with which the run tries a running cluster.
    pub(crate) fn trial_path(&self) -> String {
        format!("{}trial", self.prefix)
    }

    /// Returns the start of the keys in a folder, with a slash at its end.
    pub(crate) fn folder(&self, folder: u64) -> String {
        if self.folders > 1 { format!("{}{folder}/", self.prefix) } else { self.prefix.clone() }
    }

    /// Returns the nodes above the keys, each before its children.
    pub(crate) fn parents(&self) -> Vec<String> {
        let folders = (0..self.folders).filter(|_| self.folders > 1).map(|folder| format!("{}{folder}", self.prefix));
        [self.prefix.trim_end_matches('/').to_owned()].into_iter().chain(folders).collect()
    }
}

impl KeyNumbers {
    pub(crate) fn new(preloaded: u64) -> Self {
        Self { preloaded, others: FxHashMap::default() }
    }

    /// Returns the number of a key of the load.
    pub(crate) fn number(&mut self, key: u64, is_write: bool) -> u64 {
        let next = self.end();
        if key < self.preloaded {
            key
        } else if is_write {
            *self.others.entry(key).or_insert(next)
        } else {
            self.others.get(&key).copied().unwrap_or(UNWRITTEN_KEY)
        }
    }

    /// Returns the number above all keys that may have been written.
    pub(crate) fn end(&self) -> u64 {
        self.preloaded + self.others.len() as u64
    }
}

impl Growth {
    pub(crate) fn of(point: &Point, info: SystemInfo, run: Run) -> Self {
        let count = point.load.keys.count();
        let created = if info.needs_keys { count } else { 0 };
        let preloaded = point.preloaded_keys();
        let rate = point.load.arrival.rate().filter(|_| point.until_answered.is_none() && !point.lasts_until_stopped());
        let commands = rate.map(|rate| rate * (run.warmup + run.duration).as_secs_f64());
        let of_kind = |share: f64| commands.map(|commands| (commands * share).ceil() as u64);
        let write_share = 1.0 - point.shares().of(OperationKind::Read);
        let writes = if write_share > 0.0 { of_kind(write_share) } else { Some(0) };
        let inserts = of_kind(point.shares().of(OperationKind::Insert)).unwrap_or_default();
        let keys = count.min(writes.unwrap_or(count)).max(created).max(preloaded).saturating_add(inserts);
        let value_bytes = point.payloads().mean();
        let total = writes.map(|writes| writes.saturating_add(preloaded)).map(|writes| TotalGrowth {
            writes: writes.saturating_add(created),
            value_writes: writes,
            disk_bytes: writes
                .saturating_mul(write_bytes(point, value_bytes))
                .saturating_add(created * write_bytes(point, 0)),
            memory_bytes: info.memory.estimate(keys, writes, value_bytes),
        });
        let pooled = info.facts.connections_key.and_then(|key| point.settings.count(key).ok());
        let of_clients = pooled.map_or(point.load.clients, most_connections);
        Self {
            keys,
            has_inserts: point.shares().of(OperationKind::Insert) > 0.0,
            total,
            connections: of_clients + point.watchers() + OWN_CONNECTIONS,
        }
    }
}

/// Estimates the growth of a member's disk by a write.
pub(crate) fn write_bytes(point: &Point, value_bytes: usize) -> u64 {
    RECORD_BYTES + DISK_COPIES * (point.chroot().len() + KEY_BYTES + value_bytes) as u64
}

/// Describes so many writes of a point's mean size.
pub(crate) fn logged_writes(point: &Point, created_keys: u64, writes: u64) -> LoggedWrites {
    LoggedWrites {
        key_bytes: (point.chroot().len() + KEY_BYTES) as u64,
        created_keys,
        writes,
        value_bytes: writes.saturating_mul(point.payloads().mean() as u64),
    }
}

/// Key and value count twice on a disk, because pages may be half empty.
pub(crate) const DISK_COPIES: u64 = 2;
/// Bytes that a member keeps in memory for a key, besides its value.
pub(crate) const NODE_BYTES: u64 = 512;
/// The most memory that open requests take in a member of a user's cluster, unless `max_open_bytes` is set.
///
/// If `max_open_bytes` is set, it also applies to members that the run starts.
pub(crate) const USUAL_OPEN_BYTES: u64 = 128 << 20;
/// The most that a run adds to a member of a user's cluster that tells no limit.
pub(crate) const GUESSED_BYTES: u64 = 32 << 20;
/// The key that a read gets in place of one that nobody has written.
pub(crate) const UNWRITTEN_KEY: u64 = u64::MAX - 1;
/// Bytes that a database takes for a write, besides key and value.
const RECORD_BYTES: u64 = 64;
const KEY_BYTES: usize = 37;
/// The client of `ZooKeeper` cannot list, and so cannot delete, a node with more than about 100,000 children.
const MAX_CHILDREN: u64 = 10_000;
const FOLDERS: u64 = 256;
/// Connections beside the clients': one for the status, and one to prepare and remove the keys.
const OWN_CONNECTIONS: usize = 2;
