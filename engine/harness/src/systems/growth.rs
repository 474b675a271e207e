//! The keys of a run in a system, and an estimate of all that a point adds to a member.

use std::fmt::Write as _;

use crate::registry::SystemCard;
use crate::spec::{OperationKind, Point, Run};

/// The paths of a point's keys.
#[derive(Clone, Debug)]
pub(crate) struct KeyLayout {
    /// The start of all keys of the point, with a slash at its end.
    pub(crate) prefix: String,
    /// The number of prefixes that the keys are spread over. With one, it is `prefix` itself.
    pub(crate) folders: u64,
}

/// The most that a point adds to each member of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Growth {
    /// Keys at the end of the point.
    pub(crate) keys: u64,
    /// Writes before the load, and their bytes.
    pub(crate) first_writes: u64,
    pub(crate) first_bytes: u64,
    /// Writes of the load, and their bytes; `None` if only the cluster's speed decides them.
    pub(crate) load: Option<(u64, u64)>,
    pub(crate) connections: usize,
}

impl KeyLayout {
    pub(crate) fn new(point: &Point, card: SystemCard, run: u64) -> Self {
        let has_many = point.load.keys.count() > MAX_CHILDREN || point.shares().of(OperationKind::Insert) > 0.0;
        let folders = if card.needs_keys && has_many { FOLDERS } else { point.prefixes() };
        Self { prefix: format!("{}/{run:016x}/", point.root()), folders }
    }

    /// Replaces `path` by that of a key.
    pub(crate) fn write_path(&self, key: u64, path: &mut String) {
        path.clone_from(&self.prefix);
        let _ = if self.folders > 1 { write!(path, "{}/{key}", key % self.folders) } else { write!(path, "{key}") };
    }

    pub(crate) fn path(&self, key: u64) -> String {
        let mut path = String::new();
        self.write_path(key, &mut path);
        path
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

impl Growth {
    pub(crate) fn of(point: &Point, card: SystemCard, run: Run) -> Self {
        let (count, each) = (point.load.keys.count(), write_bytes(point, point.payloads().mean()));
        let node_bytes = if card.needs_keys { NODE_BYTES } else { 0 };
        let (created, preloaded) = (if card.needs_keys { count } else { 0 }, point.preloaded_keys());
        let rate = point.load.arrival.rate().filter(|_| point.until_answered.is_none());
        let commands = rate.map(|rate| rate * (run.warmup + run.duration).as_secs_f64());
        let of_kind = |share: f64| commands.map(|commands| (commands * share).ceil() as u64);
        let writes = of_kind(1.0 - point.shares().of(OperationKind::Read));
        let inserts = of_kind(point.shares().of(OperationKind::Insert)).unwrap_or_default();
        let load_bytes = |writes: u64| writes.saturating_mul(each).saturating_add(inserts.saturating_mul(node_bytes));
        Self {
            keys: count.min(writes.unwrap_or(count)).max(created).max(preloaded).saturating_add(inserts),
            first_writes: created + preloaded,
            first_bytes: (created * node_bytes).saturating_add(preloaded.saturating_mul(each)),
            load: writes.map(|writes| (writes, load_bytes(writes))),
            connections: point.load.clients + point.watchers() + OWN_CONNECTIONS,
        }
    }
}

/// Estimates the growth of a member by a write. Key and value count twice: pages may be half empty, and a member keeps its last
/// requests.
pub(crate) fn write_bytes(point: &Point, value_bytes: usize) -> u64 {
    RECORD_BYTES + 2 * (point.chroot().len() + KEY_BYTES + value_bytes) as u64
}

/// Bytes that a member keeps in memory for a key, besides its value.
pub(crate) const NODE_BYTES: u64 = 512;
/// The most that a run adds to a member of a user's cluster that tells no limit.
pub(crate) const GUESSED_BYTES: u64 = 32 << 20;
/// Bytes that a database takes for a write, besides key and value.
const RECORD_BYTES: u64 = 64;
const KEY_BYTES: usize = 37;
/// The client of `ZooKeeper` cannot list, and so cannot delete, a node with more than about 100,000 children.
const MAX_CHILDREN: u64 = 10_000;
const FOLDERS: u64 = 256;
/// Connections beside the clients': one for the status, and one to prepare and remove the keys.
const OWN_CONNECTIONS: usize = 2;
