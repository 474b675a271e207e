//! The rules for a limited number of batches or commands in flight. More of them help only while time passes outside of the
//! resources.

use std::time::Duration;

use quorumbench_config::spec::Placement;
use quorumbench_config::spec::keys::{BLOCKING, CLIENTS, COMMAND, FORMED_BY, IN_FLIGHT_LIMIT, OUTSTANDING, SEND};
use quorumbench_config::text::time_text;
use quorumbench_node::settings::OnConflict;

use super::{Bottleneck, Evidence, MIN_BUSY, MIN_CONTENDED, Resource, Used, commands_text, percent};
use crate::cluster::{NodeRole, StageTimes};

impl Evidence<'_> {
    /// Names the streams that a member of a system allows a connection, if most requests waited for one.
    pub(super) fn streams(&self) -> Option<Bottleneck> {
        if self.point.pool_key().is_some() {
            return None;
        }
        let counts = self.measured.system.as_ref()?.counts;
        let share = Some(counts.held as f64 / counts.all as f64).filter(|&share| share >= MIN_FULL)?;
        let evidence = format!(
            "the server allows {} concurrent streams, and {} of the requests waited for one",
            counts.max_open,
            percent(share)
        );
        let or_clients = if self.point.is_auto(&CLIENTS) { "" } else { ", or load.clients" };
        let remedy = &format!("Raise the stream limit of the server or its proxy{or_clients}");
        Some(Bottleneck::new(Resource::Outstanding, "the stream limit of a connection", evidence, remedy))
    }

    /// Names the errors of a system, if they are so many that they explain the rest.
    pub(super) fn server_errors(&self) -> Option<Bottleneck> {
        self.measured.server_error()?;
        let share = self.result.errors as f64 / self.result.commands as f64;
        let evidence = format!("{} of the commands failed", percent(share));
        (share >= MIN_ERRORS)
            .then(|| Bottleneck::new(Resource::Unknown, "the server's errors", evidence, "Remove their cause"))
    }

    /// Names the HTTP connections of a described system, if most requests waited for one.
    pub(super) fn pool(&self) -> Option<Bottleneck> {
        let counts = self.measured.system.as_ref()?.counts;
        let share = counts.held as f64 / counts.all as f64;
        let key = self.point.pool_key()?;
        let evidence = format!("{} of the requests waited for a free connection", percent(share));
        (share >= MIN_WAITING_FOR_POOL)
            .then(|| Bottleneck::new(Resource::Outstanding, &key.full(), evidence, &self.raise(key)))
    }

    /// Names the linger of a closed loop whose users spend much of their time in batches that wait for more commands.
    pub(super) fn linger(&self) -> Option<Bottleneck> {
        let Self { point, measured, .. } = self;
        let mean = measured.stages?.mean;
        let waited_ns = if point.batches_at_leader() { mean.queue_ns? } else { mean.client_ns };
        let lingered_ns = waited_ns.min(point.batch.linger.as_nanos() as f64);
        let is_queued = point.batches_at_leader() && self.is_window_full();
        let is_saturated = measured.nodes.leader_busy >= Some(MIN_FULL);
        if point.load.arrival.is_open() || is_queued || is_saturated || lingered_ns < MIN_LINGERING * mean.sum() {
            return None;
        }
        let [lingered, total] = [lingered_ns, mean.sum()].map(time_text);
        let evidence = format!("commands waited {lingered} of their {total} for a batch to fill");
        Some(Bottleneck::new(Resource::Linger, "batch.linger", evidence, "Lower batch.linger or batch.commands"))
    }

    /// Names the window or the outstanding commands, if the config's delays explain the time. Nothing then has a queue.
    pub(super) fn behind_delays(&self) -> Option<Bottleneck> {
        let (took_ns, delay_ns) =
            self.time_in_flight_ns().filter(|_| self.is_window_full() || self.has_all_in_flight())?;
        // Longer turns save no time that goes into applying commands.
        let measured = self.measured;
        let applying_ns = measured.busiest.commands as f64 * self.point.get::<Duration>(&COMMAND).as_nanos() as f64;
        let lacks_cpu = self.point.is_virtual() && applying_ns >= MIN_BUSY * measured.window_ns as f64;
        (took_ns <= MAX_DELAY_GROWTH * delay_ns && !lacks_cpu).then(|| self.in_flight())?
    }

    /// Returns whether the window is full of batches that wait for no more than the delays, their own sync and the one before it.
    pub(super) fn does_window_wait_for_syncs(&self) -> bool {
        let sync_ns = self.point.cost.sync.as_nanos() as f64;
        let is_explained = |(took_ns, delay_ns): (f64, f64)| took_ns <= delay_ns + sync_ns;
        self.is_window_full() && self.time_in_flight_ns().is_some_and(is_explained)
    }

    /// Returns whether the config's delays explain so little of the time in flight that most of it is spent in a queue.
    pub(super) fn has_outgrown_delays(&self) -> bool {
        self.time_in_flight_ns().is_some_and(|(took_ns, delay_ns)| took_ns >= MIN_CONVOY_GROWTH * delay_ns)
    }

    /// Names the most utilised of the resources that work one after the other on the whole load. They are those of the commit, and
    /// those of clients.
    pub(super) fn convoy(&self, of_commit: &[&Option<Used>], of_clients: &[&Option<Used>]) -> Option<Bottleneck> {
        let Self { point, .. } = self;
        // In real time, an open loop with room for more may also wait for what is not measured.
        let is_limited =
            self.is_window_full() || self.has_all_in_flight() || point.is_virtual() && self.result.is_behind();
        let (took_ns, delay_ns) = self.time_in_flight_ns().filter(|_| is_limited)?;
        let node_ns = match point.cluster.transport {
            _ if point.is_virtual() => {
                2.0 * (point.cost.turn + point.cost.frame + point.get::<Duration>(&SEND)).as_nanos() as f64
            }
            transport if transport.has_sockets() => ROUND_OVER_SOCKETS_NS,
            _ => ROUND_IN_MEMORY_NS,
        };
        let unknown_ns =
            self.commit_ns().filter(|_| point.cluster.placement == Placement::Hosts).map_or(0.0, |[_, min_ns]| min_ns);
        let fixed_ns = delay_ns + unknown_ns + node_ns * (point.cluster.replicas + 1) as f64;
        let of_clients = of_clients.iter().filter(|_| !self.is_window_full());
        let all: Vec<&Used> = of_commit.iter().chain(of_clients).copied().flatten().collect();
        let follower = self.needed(|_, node| node.busy.filter(|_| node.role == NodeRole::Follower).unwrap_or_default());
        let (_, follower) = follower?;
        let sum = all.iter().map(|used| used.share).sum::<f64>() + follower;
        // Faster cores speed up the follower too.
        let gain = |used: &Used| used.share + if used.limit.resource == Resource::Cpu { follower } else { 0.0 };
        let Used { limit, share, .. } = all.into_iter().max_by(|a, b| gain(a).total_cmp(&gain(b)))?;
        let evidence = format!("{}, and the resources worked in turn instead of in parallel", limit.evidence);
        // More commands in flight can only fill the time in which that resource is idle.
        let is_raised = point.is_auto(&OUTSTANDING) && self.batch_key().is_none();
        let found =
            if is_raised || point.load.arrival.is_open() || self.is_window_full() || *share >= super::MIN_SATURATED {
                Bottleneck { evidence, ..limit.clone() }
            } else if self.batch_key().is_none() {
                let remedy = format!("{}, or raise load.outstanding until it fills several batches", limit.remedy);
                Bottleneck { evidence, remedy, ..limit.clone() }
            } else {
                // The batches are full, so more commands in flight form more of them, and the resources overlap.
                Bottleneck::new(Resource::Outstanding, "load.outstanding", evidence, &self.raise(&OUTSTANDING))
            };
        (sum >= MIN_CONVOY && took_ns >= MIN_CONVOY_GROWTH * fixed_ns).then_some(found)
    }

    /// Names the window or the outstanding commands, unless a resource of unknown speed had a queue.
    pub(super) fn in_flight(&self) -> Option<Bottleneck> {
        let Self { point, .. } = self;
        let all_are_known = point.is_virtual() && !point.has_unsteady_links() && !point.cluster.protocol.is_chain();
        let has_grown =
            self.commit_ns().is_some_and(|[mean_ns, min_ns]| mean_ns > MAX_COMMIT_GROWTH * min_ns + MAX_WAKING_NS);
        match () {
            () if has_grown && !all_are_known => None,
            () if self.is_window_full() => self.window(),
            () => self.conflicts().or_else(|| self.outstanding()),
        }
    }

    /// Names the conflicts of a closed loop. Of all swaps on one version of a key only one succeeds, so more in flight gain little.
    ///
    /// The rule applies if 30 % of the swaps conflict.
    fn conflicts(&self) -> Option<Bottleneck> {
        let outcomes = self.measured.operations.as_ref()?.outcomes;
        let share = outcomes.conflicts as f64 / outcomes.swaps as f64;
        let evidence = format!("{} of all swaps conflicted", percent(share));
        let is_retried = self.point.on_conflict() == OnConflict::Retry && !self.point.load.arrival.is_open();
        (is_retried && share >= MIN_CONTENDED)
            .then(|| Bottleneck::new(Resource::Locks, "hot keys", evidence, "Spread load.keys"))
    }

    /// Returns whether the window had no room, and batches waited for it.
    pub(super) fn is_window_full(&self) -> bool {
        let has_queue = |mean: StageTimes| mean.queue_ns.is_none_or(|queue_ns| queue_ns > 0.1 * mean.sum());
        let is_needed =
            self.point.load.arrival.is_open() || self.measured.stages.is_none_or(|stages| has_queue(stages.mean));
        self.measured.nodes.window_full >= Some(MIN_FULL) && is_needed
    }

    fn window(&self) -> Option<Bottleneck> {
        let full = percent(self.measured.nodes.window_full?);
        let [commit, shortest] = self.commit_ns()?.map(time_text);
        let idle = if commit == shortest { "as when idle".into() } else { format!("compared with {shortest} at best") };
        let busy = self.measured.nodes.leader_busy.map(|busy| format!(", while the leader was {} busy", percent(busy)));
        let (in_syncs, or_faster_disk) = self.slow_syncs(self.commit_ns()?[0]).unwrap_or_default();
        let evidence = format!(
            "the window was full {full} of the time, and a commit took {commit}{in_syncs}, {idle}{}",
            busy.unwrap_or_default()
        );
        let protocol = self.point.cluster.protocol;
        Some(if protocol.has_leader() || protocol.is_chain() {
            let key = match self.batch_key() {
                Some(key) => format!(" or {key}"),
                None if self.point.batches_at_leader() => " or batch.linger".into(),
                None if self.point.load.clients > 1 && self.point.coordinate(&FORMED_BY).is_some() => {
                    ", or set batch.formed_by to \"leader\"".into()
                }
                None => String::new(),
            };
            Bottleneck::new(
                Resource::Window,
                "batch.window",
                evidence,
                &format!("Raise batch.window{key}{or_faster_disk}"),
            )
        } else {
            Bottleneck::new(
                Resource::Window,
                "the protocol's window",
                evidence,
                &format!("Raise {}{or_faster_disk}", self.batch_key()?),
            )
        })
    }

    fn outstanding(&self) -> Option<Bottleneck> {
        let key = if self.point.load.arrival.is_open() { &IN_FLIGHT_LIMIT } else { &OUTSTANDING };
        let raise = self.raise(key);
        // Transactions may wait for each other's locks, and a system for resources that it does not tell of.
        let is_known = !self.point.has_transactions() && self.point.cluster.protocol.info().uses_transports;
        let service_ns = self.service_ns();
        let batches = Some(self.result.cost.commands_per_slot).filter(|commands| commands.is_finite());
        let batches =
            batches.map(|commands| format!(" with {} per batch", commands_text(commands))).unwrap_or_default();
        let took = time_text(service_ns);
        let (evidence, remedy) = match self.slow_syncs(service_ns) {
            Some((in_syncs, or_faster_disk)) => {
                (format!("a response took {took}{batches}{in_syncs}"), format!("{raise}{or_faster_disk}"))
            }
            None => (format!("a response took {took}{batches}, and no resource was saturated"), raise),
        };
        (self.has_all_in_flight() && is_known && self.limit_explains_errors())
            .then(|| Bottleneck::new(Resource::Outstanding, &key.full(), evidence, &remedy))
    }

    /// Returns what the evidence and the remedy add if disks take much of a time. With group commit they are not saturated, since
    /// more commands would share each sync, but they are the reason that a limit in flight is reached.
    fn slow_syncs(&self, time_ns: f64) -> Option<(String, &'static str)> {
        let Self { point, .. } = self;
        // Under overload, stages are means over commands that never reached a commit too. One that did has waited for a sync.
        let sync_ns =
            if point.is_virtual() && point.disks.is_empty() { point.cost.sync.as_nanos() as f64 } else { 0.0 };
        let disk_ns = self.measured.stages?.commit?.disk_ns.max(sync_ns.min(time_ns));
        let share = disk_ns / time_ns;
        // A record waits for at most two syncs, so here most of its wait is for bytes.
        let is_writing = point.cost.disk_bandwidth.is_some() && disk_ns > 4.0 * point.cost.sync.as_nanos() as f64;
        let remedy = match () {
            () if !point.is_virtual() => ", or set storage.path to a disk that syncs faster",
            () if !point.disks.is_empty() => ", or use faster disks ([cost] and [[disks]])",
            () if is_writing => ", or use a faster disk (cost.disk_bandwidth)",
            () => ", or use a disk that syncs faster (cost.sync)",
        };
        // Commands also wait for a replica that is blocked in an earlier sync, which no stage tells apart.
        let at_least = if point.get::<bool>(&BLOCKING) { "at least " } else { "" };
        (share >= MIN_SYNCING).then(|| (format!(", {at_least}{} of it in disk syncs", percent(share)), remedy))
    }

    /// Returns whether the commands without a response, if any, only waited too long for a place in flight.
    fn limit_explains_errors(&self) -> bool {
        let Self { point, result, .. } = self;
        let is_in_time =
            |timeout: Duration| self.time_in_flight_ns().is_some_and(|(_, ns)| ns < timeout.as_nanos() as f64);
        result.errors == 0
            || point.load.arrival.is_open() && result.completed_per_s > 0.0 && point.load.timeout.is_none_or(is_in_time)
    }

    fn has_all_in_flight(&self) -> bool {
        let measured = self.measured;
        // Under a long backlog, no command of the window is sent at all, so none is late.
        let in_flight = measured.recording.tally.in_flight_ns as f64 / measured.window_ns as f64;
        !self.point.load.arrival.is_open()
            || self.result.late > 0
            || in_flight >= MIN_FULL * self.point.load.in_flight_limit as f64
    }

    /// Returns the mean time from sending a command until its response. Commands that were given up have none.
    fn service_ns(&self) -> f64 {
        let tally = &self.measured.recording.tally;
        if self.result.errors == 0 || tally.completed == 0 {
            self.result.service_ns.mean
        } else {
            tally.service_sum_ns as f64 / tally.completed as f64
        }
    }

    /// Returns the time for which a batch holds its limited place, and the part of it that links and syncs take when idle.
    pub(super) fn time_in_flight_ns(&self) -> Option<(f64, f64)> {
        let Self { point, .. } = self;
        let (leader, _) = self.serving().next()?;
        let of_links = |trip: Duration| if point.has_links() { trip.as_nanos() as f64 } else { 0.0 };
        let sync_ns = if point.is_virtual() {
            self.needed(|id, _| point.disk_of(id).sync.median().as_nanos() as f64)?.1
        } else {
            self.disk.map_or(0.0, |disk| disk.together.mean())
        };
        let commit_ns =
            sync_ns + if self.waits_for_peers() { of_links(point.quorum_round_trip(leader, 1)) } else { 0.0 };
        if self.is_window_full() {
            return Some((self.commit_ns()?[0], commit_ns));
        }
        let way = (point.replica_nodes()..point.nodes()).map(|client| point.round_trip(client, leader, 1)).min()?;
        Some((self.service_ns(), commit_ns + of_links(way)))
    }
}

const MIN_FULL: f64 = 0.9;
/// The share of a commit or a response from which the disks are named as its cause.
const MIN_SYNCING: f64 = 0.4;
const MIN_ERRORS: f64 = 0.01;
/// The share of requests that wait for a connection from which the pool is the bottleneck. The first ones of a run never wait.
const MIN_WAITING_FOR_POOL: f64 = 0.5;
/// The share of the latency from which a linger is the bottleneck.
const MIN_LINGERING: f64 = 0.25;
/// The factor by which turns lengthen the delays, where nothing queues.
const MAX_DELAY_GROWTH: f64 = 1.3;
/// The factor by which commits grow without any queue. Group commit alone doubles them.
const MAX_COMMIT_GROWTH: f64 = 2.5;
/// The time that the waking of threads may add.
const MAX_WAKING_NS: f64 = 200_000.0;
/// The sum of utilisations from which some resource is nearly always at work.
const MIN_CONVOY: f64 = 0.8;
/// The multiple of a round's fixed time from which larger rounds gain little.
const MIN_CONVOY_GROWTH: f64 = 5.0;
/// The CPU time that a round costs for each node, however few commands it has.
const ROUND_OVER_SOCKETS_NS: f64 = 20_000.0;
const ROUND_IN_MEMORY_NS: f64 = 5_000.0;
