//! The limits on what a run leaves in a user's members after its keys are removed: their logs, and their memory of old versions.
//!
//! No member reports how much of either it can spare, so both limits are keys, and hold for all points together.

use std::collections::BTreeMap;
use std::io;

use parking_lot::Mutex;
use quorumbench_config::spec::{OperationKind, Point, size_text};
use quorumbench_config::text::mib_text;

use crate::adapter::growth::{Growth, logged_writes};
use crate::adapter::log::{LogModel, LoggedWrites};
use crate::adapter::memory::{MemoryAccount, MemoryModel};
use crate::info::SystemInfo;

/// Counts the writes of a point, on top of those of the run's earlier points.
#[derive(Debug)]
pub(super) struct Residue {
    point: Point,
    log_model: LogModel,
    memory_model: MemoryModel,
    /// True if the system creates and removes each key by a write of its own.
    needs_keys: bool,
    /// The point's writes so far; none until it is admitted.
    logged: LoggedWrites,
    /// The largest snapshot of any member before the point.
    snapshot_bytes: u64,
    earlier_log_bytes: u64,
    max_log_bytes: u64,
    /// The memory of the whole run; `None` if removing the keys frees it.
    memory: Option<MemoryAccount>,
    max_memory_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resource {
    Log,
    Memory,
}

/// The residue of a run's finished points.
#[derive(Default)]
struct Earlier {
    log_bytes: u64,
    memory: Option<MemoryAccount>,
}

/// The residue that this process has left in each cluster, by its endpoints.
static EARLIER: Mutex<BTreeMap<String, Earlier>> = Mutex::new(BTreeMap::new());

impl Residue {
    /// Returns `None` for members that the run starts, and for a system whose log is unknown.
    pub(super) fn new(point: &Point) -> Option<Self> {
        if !point.is_attached() {
            return None;
        }
        let info = SystemInfo::of(point.cluster.protocol)?;
        let log_model = info.log?;
        let earlier = EARLIER.lock().remove(&point.cluster_name()).unwrap_or_default();
        let [max_log_bytes, max_memory_bytes] =
            [Resource::Log, Resource::Memory].map(|resource| point.settings.count(resource.key()).unwrap_or(u64::MAX));
        Some(Self {
            point: point.clone(),
            log_model,
            memory_model: *info.memory,
            needs_keys: info.needs_keys,
            logged: LoggedWrites::default(),
            snapshot_bytes: 0,
            earlier_log_bytes: earlier.log_bytes,
            max_log_bytes,
            memory: earlier.memory.or_else(|| info.keeps_versions.then(|| MemoryAccount::new(*info.memory, 0))),
            max_memory_bytes,
        })
    }

    pub(super) fn note_snapshot(&mut self, bytes: u64) {
        self.snapshot_bytes = self.snapshot_bytes.max(bytes);
    }

    /// Refuses a point that cannot fit. One whose writes are not known yet must fit before its load.
    pub(super) fn admit(&mut self, growth: Growth) -> io::Result<()> {
        let writes = growth.total.map_or(self.point.preloaded_keys(), |total| total.value_writes);
        if let Some((resource, needed)) = self.planned_excess(growth.keys, writes) {
            return Err(io::Error::other(format!(
                "the run needs {} of {}, so this point wrote nothing; write less, or raise that",
                mib_text(needed),
                self.limit_text(resource, ", above")
            )));
        }
        self.logged = self.planned(self.point.load.keys.count(), 0);
        Ok(())
    }

    /// Counts a write that is about to be sent.
    ///
    /// # Errors
    /// It might pass a limit.
    pub(super) fn reserve_write(&mut self, key: u64, value_bytes: usize) -> io::Result<()> {
        self.logged.writes += 1;
        self.logged.value_bytes += value_bytes as u64;
        if self.needs_keys {
            self.logged.created_keys = self.logged.created_keys.max(key + 1);
        }
        let memory_bytes = self.memory.as_mut().map_or(0, |memory| {
            memory.write(key, value_bytes);
            memory.estimate()
        });
        let Some((resource, _)) = self.excess(self.log_bytes(self.logged), memory_bytes) else { return Ok(()) };
        let limit = self.limit_text(resource, " beyond");
        Err(io::Error::other(format!("the run stops before it fills {limit}; write less, or raise that")))
    }

    /// Returns the most writes that the point can make, and the key that limits them.
    pub(super) fn max_writes(&self) -> (u64, &'static str) {
        let shares = self.point.shares();
        let insert_share = shares.of(OperationKind::Insert) / (1.0 - shares.of(OperationKind::Read));
        let excess = |writes: u64| {
            let keys = self.point.load.keys.count();
            let keys = if self.needs_keys { keys } else { keys.min(writes) };
            self.planned_excess(keys.saturating_add((writes as f64 * insert_share) as u64), writes)
        };
        let mut fit = 0;
        let mut too_many = u64::MAX;
        while too_many - fit > 1 {
            let writes = fit.midpoint(too_many);
            if excess(writes).is_none() {
                fit = writes;
            } else {
                too_many = writes;
            }
        }
        (fit, excess(too_many).map_or(Resource::Log, |(resource, _)| resource).key())
    }

    /// Returns a limit that a point with so many keys and writes passes, with the bytes that the run then needs.
    fn planned_excess(&self, keys: u64, writes: u64) -> Option<(Resource, u64)> {
        // The point's writes displace those of earlier points from the memory, so only the running count knows their sum.
        let memory_bytes = self.memory_model.estimate(keys, writes, self.point.payloads().mean());
        self.excess(self.log_bytes(self.planned(keys, writes)), memory_bytes)
    }

    fn planned(&self, keys: u64, writes: u64) -> LoggedWrites {
        logged_writes(&self.point, if self.needs_keys { keys } else { 0 }, writes)
    }

    fn excess(&self, log_bytes: u64, memory_bytes: u64) -> Option<(Resource, u64)> {
        if log_bytes > self.max_log_bytes {
            return Some((Resource::Log, log_bytes));
        }
        (memory_bytes > self.max_memory_bytes).then_some((Resource::Memory, memory_bytes))
    }

    fn log_bytes(&self, logged: LoggedWrites) -> u64 {
        self.earlier_log_bytes.saturating_add(self.log_model.estimate(logged, self.snapshot_bytes))
    }

    /// Returns the words for a resource and its limit, which `relation` joins.
    fn limit_text(&self, resource: Resource, relation: &str) -> String {
        let (name, bytes) = match resource {
            Resource::Log => (self.log_model.name(), self.max_log_bytes),
            Resource::Memory => ("memory", self.max_memory_bytes),
        };
        let system = self.point.cluster.protocol;
        format!("a member's {name}{relation} the {} of `{system}.{}`", size_text(bytes), resource.key())
    }
}

impl Drop for Residue {
    fn drop(&mut self) {
        self.memory.iter_mut().for_each(MemoryAccount::remove_values);
        let earlier = Earlier { log_bytes: self.log_bytes(self.logged), memory: self.memory.take() };
        EARLIER.lock().insert(self.point.cluster_name(), earlier);
    }
}

impl Resource {
    fn key(self) -> &'static str {
        match self {
            Self::Log => "max_log_bytes",
            Self::Memory => "max_memory_bytes",
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the residue of a point on the cluster with this name, and the decision on the point.
    fn admitted(system: &str, cluster: &str, set: &[&str]) -> (Residue, io::Result<()>) {
        let config = format!("name = 'x'\ncluster.protocol = '{system}'\n{system}.endpoints = '{cluster}:1'");
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let spec = Spec::parse(&config, "x.toml", &set).expect("a config");
        let point = spec.points().remove(0);
        let info = SystemInfo::of(point.cluster.protocol).expect("a system");
        let mut residue = Residue::new(&point).expect("a user's cluster");
        let decision = residue.admit(Growth::of(&point, info, spec.run()));
        (residue, decision)
    }

    /// Overwrites ten keys until the run stops. Returns the number of writes, and the message.
    fn overwrite(residue: &mut Residue, value_bytes: usize) -> (u64, String) {
        let refusal = |write| Some((write, residue.reserve_write(write % 10, value_bytes).err()?.to_string()));
        (0..10_000_000).find_map(refusal).expect("the run stops")
    }

    #[test]
    fn endless_overwrites_stop_where_the_run_has_announced_it() {
        for (system, set, key, max_bytes) in [
            ("zookeeper", "seed=1", "max_log_bytes", 100 * MIB),
            ("etcd", "etcd.max_log_bytes=10MiB", "max_log_bytes", 10 * MIB),
            ("etcd", "seed=1", "max_memory_bytes", 1024 * MIB / 4),
        ] {
            let load = ["arrival=closed", "keys=uniform:10", "payload=4KiB", set];
            let (mut residue, decision) = admitted(system, &format!("{system}-{max_bytes}"), &load);
            decision.expect("the point fits before its load");
            let announced = residue.max_writes();
            let (writes, message) = overwrite(&mut residue, 4 << 10);
            assert_eq!(announced, (writes, key), "{system}, {set}");
            assert!((max_bytes / 3..max_bytes).contains(&(writes << 12)), "{writes} writes: {system}, {set}");
            assert!(message.contains(&format!("`{system}.{key}`")), "{message}");
        }
    }

    #[test]
    fn the_limits_hold_for_all_points_together() {
        for system in ["etcd", "zookeeper"] {
            let point = || {
                admitted(system, &format!("{system}-twice"), &["arrival=closed", "keys=uniform:10", "payload=4KiB"]).0
            };
            let mut first = point();
            let (allowed, _) = first.max_writes();
            assert!((0..allowed / 2).all(|write| first.reserve_write(write % 10, 4 << 10).is_ok()));
            drop(first);
            let (writes, _) = overwrite(&mut point(), 4 << 10);
            assert!(writes.abs_diff(allowed / 2) < allowed / 50, "{system}: {writes} of {allowed}");
        }
    }

    #[test]
    fn a_point_whose_log_cannot_fit_is_refused_and_counts_for_nothing() {
        let load = ["rate=500", "payload=10KiB", "keys=uniform:100", "duration=70s"];
        let (residue, decision) = admitted("zookeeper", "refusing", &load);
        assert!(decision.is_err_and(|error| error.to_string().contains("`zookeeper.max_log_bytes`")));
        drop(residue);
        let (residue, decision) =
            admitted("zookeeper", "refusing", &[&load[..], &["zookeeper.max_log_bytes=400MiB"]].concat());
        assert!(decision.is_ok() && residue.earlier_log_bytes == 0);
    }
}
