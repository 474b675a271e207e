//! Where a backlog waits if the config states the speed of links or disks: at the leader or its clients, and not in a link's
//! queue. The limits are in bytes, because a window of few slots would limit small batches far below that speed.

use std::time::Duration;

use quorumbench_protocols::Head;

use super::window::MAX_QUEUE;
use crate::spec::settings::point::{Batch, Point};
use crate::spec::{FaultKind, Placement};

impl Point {
    /// Returns whether two replicas have a second connection, for heartbeats.
    pub fn has_control_connections(&self) -> bool {
        self.cluster.protocol.elects()
    }

    /// Returns whether a queue can form between replicas: their links have a stated speed, or an unknown one.
    pub fn has_narrow_links(&self) -> bool {
        let is_stated = self.nic().is_some() || self.pairs().any(|(from, to)| self.way(from, to).bandwidth.is_some());
        self.has_links() && is_stated || self.cluster.placement == Placement::Hosts
    }

    /// Returns the most bytes that a group's leader has in flight, if the program chooses the window.
    pub fn window_bytes(&self) -> Option<usize> {
        if self.has_auto_window { self.pipeline_bytes() } else { None }
    }

    /// Returns the bytes that keep a group's links and disks busy. They last for two commits and a short queue, and are at least
    /// two full slots for each hop.
    fn pipeline_bytes(&self) -> Option<usize> {
        let bytes_per_s = self.replicated_bytes_per_s()?;
        let hops = self.hops(0, self.first_leader(0)?).iter().map(|hop| hop.relays.len() + 1).max().unwrap_or(1);
        let time = 2 * self.slowest_commit(hops as u32, bytes_per_s) + self.queue_per_group();
        let slot_bytes = Head::BYTES + Batch::HEADER_BYTES + self.full_batch() * self.command_bytes();
        Some(((bytes_per_s * time.as_secs_f64()) as usize).max(2 * hops * slot_bytes))
    }

    fn queue_per_group(&self) -> Duration {
        let groups_led = usize::from(self.cluster.groups).div_ceil(self.cluster.replicas);
        (MAX_QUEUE / groups_led as u32).max(MIN_QUEUE)
    }

    /// Returns whether a backlog may wait at the clients. A leader that sheds load must see all of it, and so must one whose clients
    /// give up.
    fn may_hold_batches(&self) -> bool {
        !self.limits_load() && self.load.timeout.is_none() && !self.has_transactions()
    }

    /// Returns the most bytes of writes that a client has unanswered in one group. Together, the clients fill the pipeline twice.
    pub fn client_window_bytes(&self) -> Option<usize> {
        // Responses to writes wait behind those to reads, so a limit on writes alone would starve them.
        if !self.may_hold_batches() || self.reads_apart().is_some() && self.read_window_bytes().is_none() {
            return None;
        }
        // A request may be forwarded, and so may its response. At the leader it may linger.
        let on_the_way = self.replicated_bytes_per_s()? * (4 * self.longest_way() + self.batch.linger).as_secs_f64();
        // A leader that forms batches drops the header of each request's frame.
        let request_bytes = (Batch::HEADER_BYTES + self.command_bytes()) as f64;
        let growth = if self.batches_at_leader() { 1.0 + Head::BYTES as f64 / request_bytes } else { 1.0 };
        Some((2.0 * growth * (self.pipeline_bytes()? as f64 + on_the_way)) as usize / self.load.clients)
    }

    /// Returns the most bytes of reads that a client has unanswered at one replica, with their values. A read may wait for a commit.
    pub fn read_window_bytes(&self) -> Option<usize> {
        if !self.may_hold_batches() || self.reads_apart().is_none() {
            return None;
        }
        let time = 2 * (self.slowest_commit(1, self.replicated_bytes_per_s()?) + 2 * self.longest_way());
        let queue = self.queue_per_group() / self.load.clients as u32;
        let replicas = self.replica_nodes();
        let to_clients = self.pairs().filter(|&(from, to)| from < replicas && to >= replicas);
        let speeds = to_clients.map(|(from, to)| self.way(from, to).bandwidth.into_iter().chain(self.nic()).min());
        let fastest = speeds.collect::<Option<Vec<usize>>>()?.into_iter().max()?;
        Some((fastest as f64 * (time + queue).as_secs_f64()) as usize)
    }

    /// Returns the most that one group can replicate; `None` if the config states no speed.
    fn replicated_bytes_per_s(&self) -> Option<f64> {
        if !self.has_links() || !self.cluster.protocol.has_leader() {
            return None;
        }
        let leader = self.first_leader(0)?;
        let speed = |bytes_per_s: Option<usize>| bytes_per_s.map_or(f64::INFINITY, |bytes| bytes as f64);
        let own_links: Vec<_> = self.route_links(0, leader).into_iter().filter(|link| link.from == leader).collect();
        let copies: f64 = own_links.iter().map(|link| link.share).sum();
        // Any replica may come to lead, and the fastest links and disks may be its quorum.
        let replicas = self.replica_nodes();
        let links = self.pairs().filter(|&(from, to)| from.max(to) < replicas);
        let link =
            links.map(|(from, to)| speed(self.way(from, to).bandwidth)).reduce(f64::max).unwrap_or(f64::INFINITY);
        let disk = (0..self.cluster.replicas).map(|id| speed(self.disk_of(id).bandwidth)).fold(0.0, f64::max);
        let bytes_per_s = (speed(self.nic()) / copies.max(1.0)).min(link * (own_links.len() as f64 / copies).max(1.0));
        Some(bytes_per_s.min(disk)).filter(|bytes_per_s| bytes_per_s.is_finite())
    }

    /// Returns the time of a commit over the longest links and the slowest disk, with the delays of all faults. A record may wait
    /// for the sync before its own.
    fn slowest_commit(&self, hops: u32, bytes_per_s: f64) -> Duration {
        let ways = self.pairs().map(|(from, to)| self.way(from, to));
        let way = ways.map(|way| way.delay + 2 * way.jitter).max().unwrap_or_default();
        let sync_ns = (0..self.cluster.replicas).map(|id| self.disk_of(id).sync.quantile_ns(0.99)).max().unwrap_or(0);
        // A disk writes nothing during the fixed time of a sync. The busier it is, the more bytes each sync must therefore have.
        let utilisation = self.cost.disk_bandwidth.map_or(0.0, |bandwidth| bytes_per_s / bandwidth as f64);
        let stretch = 1.0 / (1.0 - utilisation.min(MAX_DISK_UTILISATION));
        let extra = self.faults().iter().map(|fault| match fault.kind {
            FaultKind::SlowDisk { extra } | FaultKind::SlowLink { extra } => extra,
            _ => Duration::ZERO,
        });
        (hops + 1) * way + 2 * (Duration::from_nanos(sync_ns) + extra.max().unwrap_or_default()).mul_f64(stretch)
    }
}

/// With room for two such commits, a disk reaches 95 % of its bandwidth.
const MAX_DISK_UTILISATION: f64 = 0.9;
/// The shortest queue of each of many groups, one of which may have most of the load.
const MIN_QUEUE: Duration = Duration::from_millis(10);
