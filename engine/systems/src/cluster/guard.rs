//! The limit on all that a run adds to a system, so that the system stays usable for others.

use std::collections::BTreeMap;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quorumbench_config::spec::{Point, size_text};
use quorumbench_config::text::{bytes_text, mib_text, thousands};
use quorumbench_protocols::Nanos;

use super::followers::{Checkpoint, FollowerProgress};
use crate::adapter::growth::{DISK_COPIES, GUESSED_BYTES, Growth, NODE_BYTES, USUAL_OPEN_BYTES, write_bytes};
use crate::adapter::memory::MemoryAccount;
use crate::adapter::{MemberStatus, MemoryUse};
use crate::info::SystemInfo;

mod residue;

use residue::Residue;

/// Counts the estimated bytes of a point's writes against the tightest limit of any member, and bounds its open requests.
#[derive(Debug)]
pub(super) struct Guard {
    point: Point,
    info: SystemInfo,
    is_attached: bool,
    /// `None` if limits count the system's database.
    memory: Option<Mutex<MemoryAccount>>,
    residue: Option<Mutex<Residue>>,
    followers: Mutex<FollowerProgress>,
    /// Set when the point is admitted, if open requests have a limit.
    open_limit: OnceLock<OpenLimit>,
    /// Bytes of all writes that were sent, and of those that are over.
    sent_bytes: AtomicU64,
    settled_bytes: AtomicU64,
    /// Bytes of the run's earlier points that the cluster still keeps.
    earlier_bytes: u64,
    /// By endpoint, and by the id of the member that answered there.
    allowances: Mutex<BTreeMap<(usize, u64), Allowance>>,
    /// The size of each of those members when it first told one.
    first_sizes: Mutex<BTreeMap<(usize, u64), DatabaseSize>>,
    /// The memory that each endpoint used when it first told a limit.
    first_memory: Mutex<BTreeMap<usize, u64>>,
    /// The bytes of the tightest allowance, which each write reads.
    max_bytes: AtomicU64,
    /// The estimated bytes of a write without its value.
    empty_write_bytes: u64,
    max_connections: Mutex<Option<usize>>,
}

/// The bound on the requests that a member has not answered yet.
#[derive(Clone, Copy, Debug)]
struct OpenLimit {
    requests_per_client: usize,
    /// The estimated memory of those of all clients.
    bytes: u64,
}

/// The size of a database, whose file keeps the pages that a compaction has freed.
#[derive(Clone, Copy, Debug)]
struct DatabaseSize {
    file_bytes: u64,
    used_bytes: u64,
}

impl DatabaseSize {
    fn of(status: &MemberStatus) -> Option<Self> {
        let file_bytes = status.database_bytes?;
        Some(Self { file_bytes, used_bytes: status.used_bytes.unwrap_or(file_bytes).min(file_bytes) })
    }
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
    /// Half of the room between a large file and its quota.
    Headroom(u64),
    /// A quarter of a heap, of which others use an unknown part.
    Heap(u64),
    /// Half of the memory that was free below the limit at which a member evicts keys.
    Memory(u64),
    /// The key `max_bytes`.
    Key(u64),
    Guess,
}

/// Bytes that this process has sent to clusters that keep old versions, by their endpoints.
static SENT_BYTES: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

impl Guard {
    pub(super) fn new(point: &Point, info: SystemInfo) -> Self {
        let created_keys = if info.needs_keys { point.load.keys.count() } else { 0 };
        Self {
            point: point.clone(),
            info,
            is_attached: point.is_attached(),
            memory: (!info.keeps_versions).then(|| Mutex::new(MemoryAccount::new(*info.memory, created_keys))),
            residue: Residue::new(point).map(Mutex::new),
            followers: Mutex::default(),
            open_limit: OnceLock::new(),
            sent_bytes: AtomicU64::new(0),
            settled_bytes: AtomicU64::new(0),
            earlier_bytes: SENT_BYTES.lock().get(&point.cluster_name()).copied().unwrap_or_default(),
            allowances: Mutex::default(),
            first_sizes: Mutex::default(),
            first_memory: Mutex::default(),
            max_bytes: AtomicU64::new(u64::MAX),
            empty_write_bytes: write_bytes(point, 0),
            max_connections: Mutex::default(),
        }
    }

    /// Takes a member's status, whose size includes `settled_bytes` of this point, and the limits that it `told` before the point.
    ///
    /// The tightest of these limits applies to the member's database:
    ///
    /// - Half of the quota, less the size in use. etcd reports both in its status, or at `/metrics` of the same port.
    ///   The key `quota` supplies a missing quota, or lowers it.
    /// - Half of the room between the database's file and the quota.
    /// - 32 MiB, if the quota or the size of a running cluster is unknown and `max_bytes` is not set.
    /// - `max_bytes`. If it is within the second limit, it replaces the first, so that a database that is over half
    ///   full can be measured.
    pub(super) fn note(&self, endpoint: usize, status: &MemberStatus, told: &MemberStatus, settled_bytes: u64) {
        let quota = [status.quota_bytes, told.quota_bytes, self.setting("quota")].into_iter().flatten().min();
        let quota = quota.or(self.info.usual_quota.filter(|_| !self.is_attached));
        let size =
            DatabaseSize::of(status).map(|size| (size, settled_bytes)).or(DatabaseSize::of(told).map(|size| (size, 0)));
        let of_run = |bytes: u64, limit| Allowance { bytes: bytes.saturating_sub(self.earlier_bytes), limit };
        let by_quota = quota.map(|quota| match size {
            Some((size, own)) => {
                let first = *self.first_sizes.lock().entry((endpoint, status.id)).or_insert(size);
                self.within_quota(quota, first, size, own)
            }
            None => of_run(quota / 2, Limit::Quota(quota)),
        });
        let must_guess = self.is_attached && quota.zip(size).is_none();
        let by_key = self.setting("max_bytes").map(|bytes| of_run(bytes, Limit::Key(bytes)));
        let by_key = by_key.or(must_guess.then(|| of_run(GUESSED_BYTES, Limit::Guess)));
        let by_heap = told.heap_bytes.map(|heap| of_run(heap / 4, Limit::Heap(heap)));
        let by_memory =
            status.memory.filter(|_| self.is_attached).map(|it| self.within_memory(endpoint, it, settled_bytes));
        let tightest = [by_quota, by_key, by_heap, by_memory].into_iter().flatten().min();
        let mut allowances = self.allowances.lock();
        allowances.extend(tightest.map(|allowance| ((endpoint, status.id), allowance)));
        self.max_bytes.store(allowances.values().min().map_or(u64::MAX, |it| it.bytes), Ordering::Relaxed);
        drop(allowances);
        let mut max_connections = self.max_connections.lock();
        *max_connections = max_connections.iter().copied().chain(told.max_connections).min();
        if let Some((residue, bytes)) = self.residue.as_ref().zip(told.snapshot_bytes) {
            residue.lock().note_snapshot(bytes);
        }
    }

    /// Returns the allowance of a database that had the size `first` before the point, and now includes `own_bytes` of it.
    fn within_quota(&self, quota: u64, first: DatabaseSize, size: DatabaseSize, own_bytes: u64) -> Allowance {
        // Free pages may be too scattered for a value, so each write must also fit at the end of the file.
        let headroom = quota.saturating_sub(first.file_bytes) / 2;
        let by_file = Allowance {
            bytes: (own_bytes + first.file_bytes + headroom).saturating_sub(size.file_bytes),
            limit: Limit::Headroom(quota),
        };
        if self.setting("max_bytes").is_some_and(|bytes| bytes <= headroom) {
            return by_file;
        }
        let by_use = (own_bytes + quota / 2).saturating_sub(size.used_bytes);
        // Even a new file has a few free pages. They should not decide which limit a message names.
        let is_fragmented = by_file.bytes + quota / 16 < by_use;
        if is_fragmented { by_file } else { Allowance { bytes: by_use.min(by_file.bytes), limit: Limit::Quota(quota) } }
    }

    /// Returns the allowance of a member that evicts keys, and whose memory now includes `own_bytes` of the point.
    fn within_memory(&self, endpoint: usize, memory: MemoryUse, own_bytes: u64) -> Allowance {
        let first_bytes = *self.first_memory.lock().entry(endpoint).or_insert(memory.used_bytes);
        let free_bytes = memory.max_bytes.saturating_sub(first_bytes);
        // With less, the buffers of a few connections could reach the limit.
        let room = if free_bytes >= MIN_FREE_MEMORY_BYTES { own_bytes + free_bytes / 2 } else { 0 };
        let grown_bytes = memory.used_bytes.saturating_sub(first_bytes);
        Allowance { bytes: room.saturating_sub(grown_bytes), limit: Limit::Memory(memory.max_bytes) }
    }

    /// Returns the state of the load, to be [noted](Self::note_progress) with the status that is asked for next.
    pub(super) fn checkpoint(&self, now: Nanos) -> Checkpoint {
        let sent_bytes = self.memory.as_ref().map_or(0, |memory| memory.lock().sent_bytes());
        self.followers.lock().checkpoint(now, sent_bytes)
    }

    pub(super) fn note_progress(&self, endpoint: usize, checkpoint: Checkpoint, status: &io::Result<MemberStatus>) {
        self.followers.lock().note(endpoint, checkpoint, status);
    }

    /// Returns the share of the spare memory that the leader's queue for its slowest follower may have taken.
    pub(super) fn queue_share(&self, now: Nanos) -> f64 {
        let Some(memory) = &self.memory else { return 0.0 };
        let Some(sent_bytes) = self.followers.lock().slowest(now) else { return 0.0 };
        let Some(allowance) = self.tightest() else { return 0.0 };
        let memory = memory.lock();
        let spare_bytes = allowance.bytes.saturating_sub(memory.estimate() + self.open_bytes());
        memory.estimate_queue(sent_bytes) as f64 / spare_bytes.max(1) as f64
    }

    /// Refuses, before the first write, a point that cannot fit.
    pub(super) fn admit(&self, growth: Growth) -> io::Result<()> {
        self.admit_connections(growth.connections)?;
        self.admit_preload()?;
        self.admit_open_requests()?;
        self.admit_data(growth)?;
        self.residue.as_ref().map_or(Ok(()), |residue| residue.lock().admit(growth))
    }

    fn admit_data(&self, growth: Growth) -> io::Result<()> {
        let Some(Allowance { bytes, limit }) = self.tightest() else { return Ok(()) };
        let (limit_text, remedy) = self.texts(limit);
        let keys = self.point.load.keys.count();
        let first_bytes = self.first_bytes(keys);
        // The first writes leave a tenth to the load.
        let first_room = bytes / 10 * 9;
        if first_bytes > first_room && (self.info.needs_keys || self.point.preloaded_keys() > 0) {
            let [fit, keys] = [self.keys_within(first_room), keys].map(|count| thousands(count as f64));
            return Err(io::Error::other(format!(
                "only {fit} of {keys} keys fit within {limit_text}, so none was written; use fewer keys or smaller values, or \
                 {remedy}"
            )));
        }
        let needed = match (growth.total, limit) {
            (None, _) => first_bytes,
            (Some(total), _) if self.memory.is_some() => total.memory_bytes.saturating_add(self.open_bytes()),
            // A database that tells its size gives back the half of the estimate that it does not take.
            (Some(total), Limit::Quota(_) | Limit::Headroom(_)) => first_bytes.midpoint(total.disk_bytes),
            (Some(total), _) => total.disk_bytes,
        };
        if needed < bytes || growth.total.is_some_and(|total| total.writes == 0) {
            return Ok(());
        }
        let left = mib_text(bytes);
        let needed = if needed > 0 { format!("the point needs {}", mib_text(needed)) } else { "it is full".into() };
        Err(io::Error::other(format!(
            "{needed}, and {left} are left within {limit_text}, so nothing was written; write less, or {remedy}"
        )))
    }

    /// Returns the bytes that count against the limit before the load, if the point has this number of keys.
    fn first_bytes(&self, keys: u64) -> u64 {
        let preloaded = self.point.preloaded_keys().min(keys);
        let value_bytes = self.point.payloads().mean();
        if self.memory.is_none() {
            return preloaded.saturating_mul(write_bytes(&self.point, value_bytes));
        }
        let keys = if self.info.needs_keys { keys } else { preloaded };
        self.info.memory.estimate(keys, preloaded, value_bytes).saturating_add(self.open_bytes())
    }

    /// Returns the most keys that take no more than `bytes` before the load, given that all keys take more.
    fn keys_within(&self, bytes: u64) -> u64 {
        // A member keeps further copies of only its last writes, so the bytes are not proportional to the keys.
        let mut fit = 0;
        let mut too_many = self.point.load.keys.count();
        while too_many - fit > 1 {
            let keys = fit.midpoint(too_many);
            if self.first_bytes(keys) <= bytes {
                fit = keys;
            } else {
                too_many = keys;
            }
        }
        fit
    }

    /// Divides the memory for open requests among the clients, each of which needs one request.
    pub(super) fn admit_open_requests(&self) -> io::Result<()> {
        let usual_bytes = self.is_attached.then_some(USUAL_OPEN_BYTES);
        let Some(max_bytes) = self.setting("max_open_bytes").or(usual_bytes) else { return Ok(()) };
        let clients = self.point.load.clients as u64;
        let min_bytes =
            clients * self.info.memory.estimate_open(self.point.payloads().largest(), self.point.watchers());
        if min_bytes > max_bytes {
            return Err(io::Error::other(format!(
                "one open request of each client takes {} of a member's memory, above the {} of `{}.max_open_bytes`, so nothing \
                 was written; use fewer clients or smaller values, or raise that",
                mib_text(min_bytes),
                size_text(max_bytes),
                self.point.cluster.protocol
            )));
        }
        let room = match self.tightest() {
            // Open requests share a limit on memory with the keys, which keep three quarters of it.
            Some(allowance) if self.memory.is_some() => max_bytes.min(allowance.bytes / 4),
            _ => max_bytes,
        };
        let requests = (room / min_bytes).max(1);
        self.open_limit
            .get_or_init(|| OpenLimit { requests_per_client: requests as usize, bytes: requests * min_bytes });
        Ok(())
    }

    fn admit_connections(&self, connections: usize) -> io::Result<()> {
        let Some(most) = self.max_connections.lock().filter(|&most| connections > most) else { return Ok(()) };
        let setting = self.info.facts.connection_limit.unwrap_or("its limit");
        Err(io::Error::other(format!(
            "the point needs {connections} connections to each member, which accepts only {most} from one address; \
             lower `load.clients`, or raise {setting}"
        )))
    }

    /// Holds the preloaded keys against `load.preload_limit`, or against this machine's memory for members without a quota.
    fn admit_preload(&self) -> io::Result<()> {
        let point = &self.point;
        let Some(bytes) = point.load.preload_limit.or(self.tightest().is_none().then_some(MAX_STARTED_BYTES)) else {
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

    /// Counts a write that is about to be sent. Returns the bytes to [settle](Self::settle) when it is over.
    ///
    /// # Errors
    /// It might pass a limit.
    pub(super) fn reserve_write(&self, key: u64, value_bytes: usize) -> io::Result<u64> {
        let bytes = self.empty_write_bytes + DISK_COPIES * value_bytes as u64;
        if let Some(memory) = &self.memory {
            let mut memory = memory.lock();
            memory.write(key, value_bytes);
            self.check(memory.estimate() + self.open_bytes())?;
        } else {
            self.reserve(bytes)?;
        }
        if let Some(residue) = &self.residue {
            residue.lock().reserve_write(key, value_bytes)?;
        }
        Ok(bytes)
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.check(self.sent_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes)
    }

    /// Fails if these bytes pass the tightest limit.
    fn check(&self, bytes: u64) -> io::Result<()> {
        if bytes <= self.max_bytes.load(Ordering::Relaxed) {
            return Ok(());
        }
        let Some(Allowance { limit, .. }) = self.tightest() else { return Ok(()) };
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

    /// Returns the most writes that the limits on the log and on old versions allow, and the key of the tighter one.
    pub(super) fn max_writes(&self) -> Option<(u64, &'static str)> {
        self.residue.as_ref().map(|residue| residue.lock().max_writes())
    }

    /// Returns the most requests that a client may have open at one member.
    pub(super) fn max_open(&self) -> usize {
        self.open_limit.get().map_or(usize::MAX, |limit| limit.requests_per_client)
    }

    fn open_bytes(&self) -> u64 {
        self.open_limit.get().map_or(0, |limit| limit.bytes)
    }

    /// Returns a size of the system's table, unless it is left at 0.
    fn setting(&self, name: &str) -> Option<u64> {
        self.point.settings.count(name).ok().filter(|&bytes| bytes > 0)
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
                format!("compact the database, or set `{system}.max_bytes` to at most half of the quota's unused part"),
            ),
            Limit::Headroom(bytes) => (
                format!("half of the room between its file and its quota of {}", size_text(bytes)),
                "compact and defragment the database".into(),
            ),
            Limit::Heap(bytes) => (format!("a quarter of its heap of {}", size_text(bytes)), "enlarge the heap".into()),
            Limit::Memory(bytes) => (
                format!("half of the memory that is free below its maxmemory of {}", size_text(bytes)),
                "raise maxmemory, at which it may evict the keys of others".into(),
            ),
            Limit::Key(bytes) => (format!("the {} of `{system}.max_bytes`", size_text(bytes)), "raise that".into()),
            Limit::Guess => (
                format!("{}, a guess because its capacity is unknown", size_text(GUESSED_BYTES)),
                format!("set `{system}.max_bytes` to what each member can spare"),
            ),
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if self.is_attached && self.info.keeps_versions {
            *SENT_BYTES.lock().entry(self.point.cluster_name()).or_default() += self.settled_bytes();
        }
    }
}

const MIN_FREE_MEMORY_BYTES: u64 = 4 << 20;
/// The most that is preloaded into all members that the run starts, unless they have a quota.
const MAX_STARTED_BYTES: usize = 4 << 30;

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn guard_of(set: &[&str]) -> Guard {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let point = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points().remove(0);
        Guard::new(&point, SystemInfo::of(point.cluster.protocol).expect("a system"))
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
    fn free_pages_are_room_as_long_as_the_file_stays_clear_of_its_quota() {
        for (file_mib, used_mib, set, expected_mib) in [
            (60, 1, "seed=1", 20),
            (60, 45, "seed=1", 5),
            (60, 60, "seed=1", 0),
            (60, 60, "etcd.max_bytes=20MiB", 20),
            (60, 60, "etcd.max_bytes=21MiB", 0),
            (100, 1, "etcd.max_bytes=1MiB", 0),
        ] {
            let guard = guard_of(&["protocol=etcd", "etcd.endpoints=compacted:1", set]);
            let status =
                MemberStatus { used_bytes: Some(used_mib * MIB), ..status(Some(file_mib * MIB), Some(100 * MIB)) };
            guard.note(0, &status, &MemberStatus::default(), 0);
            assert_eq!(guard.allowance().map(|(bytes, _)| bytes), Some(expected_mib * MIB), "{status:?}, {set}");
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

    /// Returns the guard of a user's cluster that tells no limit, and its decision on a point of five minutes.
    fn admitted(system: &str, set: &[&str]) -> (Guard, io::Result<()>) {
        // A cluster's residue counts for the whole process, so each call has a cluster of its own.
        static PORT: AtomicU64 = AtomicU64::new(1);
        let port = PORT.fetch_add(1, Ordering::Relaxed);
        let own = [format!("protocol={system}"), format!("{system}.endpoints=admitting:{port}")];
        let guard = guard_of(&[&[own[0].as_str(), own[1].as_str()], set].concat());
        guard.note(0, &MemberStatus::default(), &MemberStatus::default(), 0);
        let spec = Spec::parse("name = 'x'\nrun.duration = '5m'", "x.toml", &[]).expect("a config");
        let decision = guard.admit(Growth::of(&guard.point, guard.info, spec.run()));
        (guard, decision)
    }

    #[test]
    fn overwrites_never_reach_a_limit_on_memory_and_inserts_do() {
        let (guard, decision) = admitted("zookeeper", &["rate=200", "payload=256B"]);
        decision.expect("the point fits");
        assert!((0..200_000).all(|write| guard.reserve_write(write % 10_000, 256).is_ok()));
        assert!((10_000..200_000).any(|key| guard.reserve_write(key, 256).is_err()));
    }

    #[test]
    fn overwrites_fill_the_queue_for_a_silent_follower_until_it_responds() {
        let (guard, decision) = admitted("zookeeper", &["arrival=closed", "keys=uniform:1"]);
        decision.expect("the point fits");
        let follows = Ok(MemberStatus { serves: true, ..MemberStatus::default() });
        guard.note_progress(1, guard.checkpoint(Nanos::ZERO), &follows);
        assert!((0..2000).all(|_| guard.reserve_write(0, 4 << 10).is_ok()));
        assert!(guard.queue_share(Nanos::ZERO) > 1.0);
        guard.note_progress(1, guard.checkpoint(Nanos::ZERO), &follows);
        assert!(guard.queue_share(Nanos::ZERO) < f64::EPSILON);
    }

    #[test]
    fn the_number_of_keys_that_a_refusal_names_is_the_most_that_fit() {
        let decide = |keys: u64| {
            admitted("zookeeper", &["arrival=closed", "reads=1", "payload=10KiB", &format!("keys=uniform:{keys}")]).1
        };
        let refusal = decide(10_000).expect_err("too many keys").to_string();
        let fit: u64 = refusal.split(' ').nth(1).and_then(|word| word.parse().ok()).expect("a number");
        assert!(decide(fit).is_ok() && decide(fit + 1).is_err(), "{refusal}");
    }

    #[test]
    fn only_large_values_get_fewer_open_requests_than_a_closed_loop_has() {
        for system in ["etcd", "zookeeper"] {
            let max_open = |payload| admitted(system, &["arrival=closed", payload]).0.max_open();
            assert!(max_open("payload=256B") >= 1024 && max_open("payload=1MB") <= 16, "{system}");
        }
        let many_clients = ["arrival=closed", "payload=1MB", "clients=32"];
        let refusal = admitted("etcd", &many_clients).1.expect_err("too many clients");
        assert!(refusal.to_string().contains("`etcd.max_open_bytes`"), "{refusal}");
        assert!(admitted("etcd", &[&many_clients[..], &["etcd.max_open_bytes=1GiB"]].concat()).1.is_ok());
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
