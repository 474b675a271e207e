//! The utilisation of CPUs, cores and disks.

use quorumbench_config::spec::keys::CLIENTS;
use quorumbench_config::spec::{Placement, Wait};
use quorumbench_config::text::{bytes_text, three_digits, time_text};

use super::{Bottleneck, Evidence, MIN_BUSY, Resource, Used, commands_text, percent};
use crate::cluster::{NodeRole, NodeUse};
use crate::diagnosis::warnings::BUSY_MACHINE;

impl Evidence<'_> {
    /// Returns the time that a quorum's disks spend on bytes. With group commit, even a light load keeps them syncing.
    pub(super) fn disk(&self) -> Option<Used> {
        let sync_ns = self.disk.map(|disk| disk.together.mean()).into_iter();
        let sync_ns = sync_ns.chain(self.commit_ns().map(|[_, min_ns]| min_ns)).reduce(f64::min).unwrap_or_default();
        let (id, share) = self.needed(|_, node| node.unstored.writing - node.unstored.writes_per_s * sync_ns / 1e9)?;
        let used = |mut evidence: String, remedy: &str| {
            let mut remedy = self.or_fewer_bytes(remedy);
            if self.measured.together.snapshots > 0 {
                evidence += ", partly for snapshots";
                remedy += "; a higher cluster.snapshot_bytes or cluster.snapshot_slots makes snapshots rarer";
            }
            Used { share, limit: Bottleneck::new(Resource::Disk, "the disk", evidence, &remedy) }
        };
        if self.point.is_virtual() {
            let bandwidth = bytes_text(self.point.disk_of(id).bandwidth? as f64);
            let evidence = format!("it was writing at its full {bandwidth}/s for {} of the time", percent(share));
            if self.point.disk_of(id).bandwidth == self.point.cost.disk_bandwidth {
                return Some(used(evidence, "Use a faster disk (cost.disk_bandwidth)"));
            }
            let id = self.point.replica_of(id);
            return Some(used(evidence, &format!("Use a faster disk for replica {id} (disk_bandwidth in [[disks]])")));
        }
        let measured = self.measured;
        let bytes = measured.replicas.counters.file_bytes as f64 / measured.log_writes.len().max(1) as f64;
        let [write, sync] = [measured.log_writes.mean(), sync_ns].map(time_text);
        let evidence = format!("a log write of {} took {write}, and a small one {sync}", bytes_text(bytes));
        (bytes >= MIN_LARGE_WRITE).then(|| used(evidence, "Set storage.path to a faster disk"))
    }

    pub(super) fn client(&self) -> Option<Used> {
        let share = self.measured.nodes.client_busy?;
        Some(Used { share, limit: self.generator(format!("a client was {} busy", percent(share))) })
    }

    /// Names the drivers of a described system, if one has a thread that hardly ever sleeps.
    pub(super) fn drivers(&self) -> Option<Bottleneck> {
        let share = self.measured.system.as_ref()?.busiest_driver_ns? as f64 / self.measured.window_ns as f64;
        let evidence = format!("a driver was running or waiting for a core {} of the time", percent(share));
        let remedy = if self.point.is_auto(&CLIENTS) {
            "Add cores for more clients, each of which has its own driver"
        } else {
            "Raise load.clients, since each client has its own driver, and add cores for them"
        };
        (share >= MIN_BUSY).then(|| Bottleneck::new(Resource::Generator, "the driver", evidence, remedy))
    }

    /// Returns the busiest replica that clients or a quorum need. A system's member has many threads, and no known limit.
    pub(super) fn replica(&self) -> Option<Used> {
        let busy = |node: &NodeUse| node.busy.unwrap_or_default();
        let serving = self.serving().map(|(id, node)| (id, busy(node)));
        let relays = self.needed_relays(&busy).into_iter().map(|id| (id, busy(&self.measured.nodes.each[id])));
        let needed = self.needed(|_, node| busy(node)).into_iter().chain(relays).chain(serving);
        // All replicas apply the same commands, so a follower that is busier only by chance is not named.
        let rank = |&(id, share): &(usize, f64)| {
            share + if self.measured.nodes.each[id].role == NodeRole::Leader { 0.02 } else { 0.0 }
        };
        let (id, share) = needed
            .max_by(|a, b| rank(a).total_cmp(&rank(b)))
            .filter(|_| self.point.cluster.protocol.info().has_one_thread)?;
        let name = format!("{} CPU", self.owner(id));
        let commands = self.result.cost.commands_per_slot;
        let batches =
            if commands.is_finite() { format!(", with {} per batch", commands_text(commands)) } else { String::new() };
        let costliest =
            if self.point.is_virtual() { Some(self.measured.work[id].0.costliest(self.point)) } else { None };
        let faster =
            costliest.map_or_else(|| "Use faster cores".into(), |key| format!("Use faster cores ({})", key.full()));
        let is_per_batch =
            costliest.is_none() || self.measured.work[id].0.share_per_command(self.point) < MAX_PER_COMMAND;
        let batch_key = self.batch_key().filter(|_| is_per_batch && commands < MAX_SMALL_BATCH);
        let is_hot = self.has_idle_siblings(id);
        let keys: Vec<_> = batch_key.into_iter().chain(self.point.keys_for_more_cores().filter(|_| !is_hot)).collect();
        let remedy = if keys.is_empty() { faster } else { format!("{faster}, or raise {}", keys.join(" or ")) };
        let remedy = if is_hot { format!("{remedy}, or spread the load more evenly over the groups") } else { remedy };
        let limit = Bottleneck::new(
            Resource::Cpu,
            &name,
            format!("{} was {} busy{batches}", self.point.replica_name(id), percent(share)),
            &remedy,
        );
        Some(Used { share, limit })
    }

    /// Returns whether the other cores of a node's replica have much less to do, so that further ones would be idle too.
    ///
    /// The advice for a saturated CPU names `cluster.cores` only if this is false, and the config allows more cores.
    fn has_idle_siblings(&self, id: usize) -> bool {
        let busy = |id: usize| self.measured.nodes.each[id].busy.unwrap_or_default();
        let all: f64 = (0..self.point.cluster.cores).map(|core| busy(self.point.node_on(core, id))).sum();
        all - busy(id) < MAX_IDLE_SHARE * busy(id) * (self.point.cluster.cores - 1) as f64
    }

    pub(super) fn quota(&self) -> Option<Bottleneck> {
        let evidence = format!(
            "the nodes used up their quota of {} cores, and were throttled",
            three_digits(self.measured.quota?.cores)
        );
        Some(Bottleneck::new(
            Resource::Cores,
            "the CPU quota",
            evidence,
            "Raise the container's CPU limit, or use --hosts",
        ))
    }

    pub(super) fn cores(&self) -> Option<Bottleneck> {
        let measured = self.measured;
        let has_one_thread = self.point.cluster.protocol.info().has_one_thread;
        let is_shared = self.point.nodes() > measured.cores || !has_one_thread && self.point.started_replicas() > 0;
        let is_placed = self.point.cluster.placement == Placement::Hosts;
        let polling_ns = measured.replicas.counters.polling_cpu_ns + measured.clients.counters.polling_cpu_ns;
        let busy = self.cores_busy();
        let taken = measured.interference.map_or(0.0, |taken| taken.others_share + taken.stolen_share);
        let needed = self.nodes().filter(|(_, node)| node.role != NodeRole::Follower && has_one_thread);
        let runnable = needed.map(|(_, node)| node.unstored.runnable).fold(0.0, f64::max);
        // Threads that poll for long have time to spare, although others wait for their cores meanwhile.
        let is_scarce = 4 * polling_ns < measured.process_cpu_ns || measured.shared_threads(self.point).is_some();
        let is_disturbed = self.result.is_warned(BUSY_MACHINE);
        let evidence = match () {
            () if self.point.is_virtual() || !is_shared && !is_disturbed => return None,
            () if is_shared && !is_placed && busy >= MIN_CORES_BUSY => {
                format!("{} nodes kept them {} busy", self.point.nodes(), percent(busy))
            }
            () if is_shared && !is_placed && busy >= taken.min(MIN_OWN_SHARE) && busy + taken >= MIN_CORES_BUSY => {
                let [busy, taken] = [busy, taken].map(percent);
                format!("{} nodes kept them {busy} busy, and other programs took {taken}", self.point.nodes())
            }
            () if taken >= MIN_TAKEN && self.core_wait() >= MIN_CORE_WAIT => {
                let [taken, waited] = [taken, self.core_wait()].map(percent);
                format!(
                    "other programs took {taken} of them, and the leader and a client together waited for a core \
                     {waited} of the time"
                )
            }
            () if runnable >= MIN_BUSY && is_scarce => {
                format!("a thread was running or waiting for a core {} of the time", percent(runnable))
            }
            // A thread that spins keeps its core for a whole time slice, however little it has to do.
            () if is_shared
                && self.point.cluster.wait == Wait::Spin
                && measured.shared_threads(self.point).is_none() =>
            {
                format!(
                    "{} nodes spin on {} cores, and wait for each other's time slices",
                    self.point.nodes(),
                    measured.cores
                )
            }
            () => return None,
        };
        let name = if is_placed { "the hosts' cores" } else { "this machine's cores" };
        let is_spinning = is_shared && self.point.cluster.wait == Wait::Spin;
        let remedy =
            if is_spinning { "Set cluster.wait to \"block\", or use a core for each node" } else { MORE_CORES };
        Some(Bottleneck::new(Resource::Cores, name, evidence, remedy))
    }

    /// Returns the shares of the time for which a leader and a client waited for a core. Every command passes both.
    fn core_wait(&self) -> f64 {
        let longest = |role| {
            let nodes = self.nodes().filter(|(_, node)| node.role == role);
            nodes.filter_map(|(_, node)| node.core_wait).fold(0.0, f64::max)
        };
        longest(NodeRole::Leader) + longest(NodeRole::Client)
    }

    /// Names the cores in place of a node's CPU, if the node had to take turns on them with others.
    pub(super) fn or_shared_cores(&self, limit: Bottleneck) -> Bottleneck {
        let (nodes, cores) = (self.point.nodes(), self.measured.cores);
        if !self.point.runs_locally()
            || nodes <= cores
            || !matches!(limit.resource, Resource::Cpu | Resource::Generator)
        {
            return limit;
        }
        let evidence = format!("{nodes} nodes shared them, and kept them {} busy", percent(self.cores_busy()));
        Bottleneck::new(Resource::Cores, "this machine's cores", evidence, MORE_CORES)
    }

    /// Returns the share of the cores' time for which nodes worked.
    fn cores_busy(&self) -> f64 {
        let measured = self.measured;
        let polling_ns = measured.replicas.counters.polling_cpu_ns + measured.clients.counters.polling_cpu_ns;
        measured.process_cpu_ns.saturating_sub(polling_ns) as f64 / measured.window_ns as f64 / measured.cores as f64
    }
}

const MORE_CORES: &str = "Use more cores, or more machines with --hosts";
/// Bytes of a write from which their number, and not the spread of syncs, explains its time.
const MIN_LARGE_WRITE: f64 = 32_768.0;
/// Commands from which a batch's own cost no longer matters.
const MAX_SMALL_BATCH: f64 = 32.0;
/// The share of the CPU time for commands and bytes, up to which larger batches can raise throughput by a tenth.
const MAX_PER_COMMAND: f64 = 0.85;
/// The mean utilisation of a replica's other cores, as a share of its busiest, below which the load is skewed.
const MAX_IDLE_SHARE: f64 = 0.5;
const MIN_CORES_BUSY: f64 = 0.75;
/// The share of the cores below which nodes get all the time that they ask for, however busy other programs are.
const MIN_OWN_SHARE: f64 = 0.3;
/// The share of the cores from which other programs count as the reason that nodes wait, and the share of the time that they wait.
const MIN_TAKEN: f64 = 0.3;
const MIN_CORE_WAIT: f64 = 0.5;
