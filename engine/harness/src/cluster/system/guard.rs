//! The limit on all that a run adds to a system, so that the system stays usable for others.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::registry::SystemCard;
use crate::spec::{Point, size_text};
use crate::systems::MemberStatus;
use crate::systems::growth::{GUESSED_BYTES, Growth, NODE_BYTES};
use crate::text::{bytes_text, thousands, three_digits};

/// Counts the estimated bytes of a point's writes against the tightest limit of any member.
#[derive(Debug)]
pub(super) struct Guard {
    point: Point,
    card: SystemCard,
    /// Bytes of all writes that were sent, and of those that are over.
    sent_bytes: AtomicU64,
    settled_bytes: AtomicU64,
    /// Bytes of the run's earlier points that the cluster still keeps.
    earlier_bytes: u64,
    /// By endpoint, and by the id of the member that answered there.
    allowances: Mutex<BTreeMap<(usize, u64), Allowance>>,
    max_connections: Mutex<Option<usize>>,
}

/// The most bytes that a point may send, and the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Allowance {
    bytes: u64,
    limit: Limit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Limit {
    /// Half of a quota, at which the whole cluster would refuse writes.
    Quota(u64),
    /// A quarter of a heap, of which others use an unknown part.
    Heap(u64),
    /// The key `max_bytes`.
    Key(u64),
    Guess,
}

/// Bytes that this process has sent to clusters that keep old versions, by their endpoints.
static SENT_BYTES: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

impl Guard {
    pub(super) fn new(point: &Point, card: SystemCard) -> Self {
        Self {
            point: point.clone(),
            card,
            sent_bytes: AtomicU64::new(0),
            settled_bytes: AtomicU64::new(0),
            earlier_bytes: SENT_BYTES.lock().get(&cluster_name(point)).copied().unwrap_or_default(),
            allowances: Mutex::default(),
            max_connections: Mutex::default(),
        }
    }

    /// Takes a member's status, whose size includes `settled_bytes` of this point, and the limits that it `told` before the point.
    pub(super) fn note(&self, endpoint: usize, status: &MemberStatus, told: &MemberStatus, settled_bytes: u64) {
        let setting = |name| self.point.settings.count(name).ok().filter(|&bytes| bytes > 0);
        let is_attached = self.point.is_attached();
        let quota = [status.quota_bytes, told.quota_bytes, setting("quota")].into_iter().flatten().min();
        let quota = quota.or(self.card.usual_quota.filter(|_| !is_attached));
        let size =
            status.database_bytes.map(|size| (size, settled_bytes)).or(told.database_bytes.map(|size| (size, 0)));
        let of_run = |bytes: u64, limit| Allowance { bytes: bytes.saturating_sub(self.earlier_bytes), limit };
        let by_quota = quota.map(|quota| match size {
            Some((size, own)) => {
                Allowance { bytes: (own + quota / 2).saturating_sub(size), limit: Limit::Quota(quota) }
            }
            None => of_run(quota / 2, Limit::Quota(quota)),
        });
        let must_guess = is_attached && quota.zip(size).is_none();
        let by_key = setting("max_bytes").map(|bytes| of_run(bytes, Limit::Key(bytes)));
        let by_key = by_key.or(must_guess.then(|| of_run(GUESSED_BYTES, Limit::Guess)));
        let by_heap = told.heap_bytes.map(|heap| of_run(heap / 4, Limit::Heap(heap)));
        let tightest = [by_quota, by_key, by_heap].into_iter().flatten().min();
        self.allowances.lock().extend(tightest.map(|allowance| ((endpoint, status.id), allowance)));
        let mut max_connections = self.max_connections.lock();
        *max_connections = max_connections.iter().copied().chain(told.max_connections).min();
    }

    /// Refuses, before the first write, a point that cannot fit.
    pub(super) fn admit(&self, growth: Growth) -> io::Result<()> {
        self.admit_connections(growth.connections)?;
        self.admit_preload()?;
        let Some(Allowance { bytes, limit }) = self.tightest() else { return Ok(()) };
        let (limit_text, remedy) = self.texts(limit);
        // The first writes leave a tenth to the load.
        if growth.first_bytes > bytes / 10 * 9 {
            let keys = self.point.load.keys.count() as f64;
            let [fit, keys] =
                [(keys * (bytes / 10 * 9) as f64 / growth.first_bytes as f64).floor(), keys].map(thousands);
            return Err(io::Error::other(format!(
                "only {fit} of {keys} keys fit within {limit_text}, so none was written; use fewer keys or smaller values, or \
                 {remedy}"
            )));
        }
        // A database that tells its size gives back the half of the estimate that it does not take.
        let load_bytes =
            growth.load.map_or(0, |(_, bytes)| if matches!(limit, Limit::Quota(_)) { bytes / 2 } else { bytes });
        let needed = growth.first_bytes.saturating_add(load_bytes);
        if needed < bytes {
            return Ok(());
        }
        let left = mib_text(bytes);
        let needed = if needed > 0 { format!("the point needs {}", mib_text(needed)) } else { "it is full".into() };
        Err(io::Error::other(format!(
            "{needed}, and {left} are left within {limit_text}, so nothing was written; write less, or {remedy}"
        )))
    }

    fn admit_connections(&self, connections: usize) -> io::Result<()> {
        let Some(most) = self.max_connections.lock().filter(|&most| connections > most) else { return Ok(()) };
        let setting = self.card.connection_limit.unwrap_or("its limit");
        Err(io::Error::other(format!(
            "the point needs {connections} connections to each member, which takes {most} from one address; lower `load.clients`, \
             or raise {setting}"
        )))
    }

    /// Holds the preloaded keys against `load.preload_limit`, or against this machine's memory for members without a quota.
    fn admit_preload(&self) -> io::Result<()> {
        let point = &self.point;
        let Some(bytes) = point.preload_limit().or(self.tightest().is_none().then_some(MAX_STARTED_BYTES)) else {
            return Ok(());
        };
        let fit = (bytes / (point.cluster.replicas * (NODE_BYTES as usize + point.payloads().mean()))) as u64;
        if fit >= point.preloaded_keys() {
            return Ok(());
        }
        let [fit, keys] = [fit, point.preloaded_keys()].map(|count| thousands(count as f64));
        Err(io::Error::other(format!(
            "only {fit} of {keys} keys fit within {} on all members, so none was written; use fewer keys or smaller values, or \
             raise `load.preload_limit`",
            bytes_text(bytes as f64)
        )))
    }

    /// Counts a write that is about to be sent.
    ///
    /// # Errors
    /// It might pass a limit.
    pub(super) fn reserve(&self, bytes: u64) -> io::Result<()> {
        let sent_bytes = self.sent_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let Some(Allowance { limit, .. }) = self.tightest().filter(|allowance| sent_bytes > allowance.bytes) else {
            return Ok(());
        };
        let (limit, remedy) = self.texts(limit);
        Err(io::Error::other(format!("the run stops before it fills a member beyond {limit}; write less, or {remedy}")))
    }

    /// Counts a write that was answered or lost.
    pub(super) fn settle(&self, bytes: u64) {
        self.settled_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn settled_bytes(&self) -> u64 {
        self.settled_bytes.load(Ordering::Relaxed)
    }

    /// Returns the bytes that the point may write, and their limit in words.
    pub(super) fn allowance(&self) -> Option<(u64, String)> {
        self.tightest().map(|Allowance { bytes, limit }| (bytes, self.texts(limit).0))
    }

    fn tightest(&self) -> Option<Allowance> {
        self.allowances.lock().values().copied().min()
    }

    /// Returns the words for a limit, and for the way to lift it.
    fn texts(&self, limit: Limit) -> (String, String) {
        let system = self.point.cluster.protocol;
        match limit {
            Limit::Quota(bytes) => (
                format!("half of its quota of {}", size_text(bytes)),
                format!("compact and defragment the database, or correct `{system}.quota`"),
            ),
            Limit::Heap(bytes) => (format!("a quarter of its heap of {}", size_text(bytes)), "enlarge the heap".into()),
            Limit::Key(bytes) => (format!("the {} of `{system}.max_bytes`", size_text(bytes)), "raise that".into()),
            Limit::Guess => (
                format!("{}, a guess because its room is unknown", size_text(GUESSED_BYTES)),
                format!("set `{system}.max_bytes` to what each member can spare"),
            ),
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if self.point.is_attached() && self.card.keeps_versions {
            *SENT_BYTES.lock().entry(cluster_name(&self.point)).or_default() += self.settled_bytes();
        }
    }
}

/// Formats bytes in the unit of quotas and heaps.
pub(super) fn mib_text(bytes: u64) -> String {
    format!("{} MiB", three_digits(bytes as f64 / f64::from(1 << 20)))
}

fn cluster_name(point: &Point) -> String {
    point.endpoints().collect::<Vec<_>>().join(",")
}

/// The most that is preloaded into all members that the run starts, unless they have a quota.
const MAX_STARTED_BYTES: usize = 4 << 30;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    const MIB: u64 = 1 << 20;

    fn guard_of(set: &[&str]) -> Guard {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let point = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points().remove(0);
        Guard::new(&point, point.cluster.protocol.card().system.expect("a system"))
    }

    fn status(database_bytes: Option<u64>, quota_bytes: Option<u64>) -> MemberStatus {
        MemberStatus { database_bytes, quota_bytes, ..MemberStatus::default() }
    }

    #[test]
    fn whatever_a_member_does_not_tell_makes_the_limit_stricter() {
        let (size, large, small) = (Some(MIB), Some(2048 * MIB), Some(8 * MIB));
        for (size, quota, set, expected) in [
            (size, large, "seed=1", 1023 * MIB),
            (size, small, "seed=1", 3 * MIB),
            (size, None, "seed=1", GUESSED_BYTES),
            (None, large, "seed=1", GUESSED_BYTES),
            (None, None, "etcd.quota=8MiB", 4 * MIB),
            (None, None, "etcd.max_bytes=100MiB", 100 * MIB),
            (size, small, "etcd.max_bytes=100MiB", 3 * MIB),
        ] {
            let guard = guard_of(&["protocol=etcd", "etcd.endpoints=silent:1", set]);
            guard.note(0, &status(size, None), &status(None, quota), 0);
            assert!(guard.reserve(expected).is_ok() && guard.reserve(1).is_err(), "{size:?} of {quota:?}, {set}");
        }
    }

    #[test]
    fn a_guess_holds_for_the_whole_run_if_the_system_keeps_old_versions() {
        for (system, left) in [("etcd", GUESSED_BYTES - MIB), ("zookeeper", GUESSED_BYTES)] {
            let set = [&*format!("protocol={system}"), &*format!("{system}.endpoints={system}:1")].map(String::from);
            let set = set.each_ref().map(String::as_str);
            guard_of(&set).settle(MIB);
            let next = guard_of(&set);
            next.note(0, &MemberStatus::default(), &MemberStatus::default(), 0);
            assert_eq!(next.allowance().map(|(bytes, _)| bytes), Some(left), "{system}");
        }
    }

    #[test]
    fn the_fullest_member_behind_one_address_decides() {
        let guard = guard_of(&["protocol=etcd", "etcd.endpoints=proxy:1"]);
        for (id, size) in [(1, 3 * MIB), (2, MIB)] {
            guard.note(0, &MemberStatus { id, ..status(Some(size), Some(8 * MIB)) }, &MemberStatus::default(), 0);
        }
        assert_eq!(guard.allowance(), Some((MIB, "half of its quota of 8MiB".into())));
    }
}
