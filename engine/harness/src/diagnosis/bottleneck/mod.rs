//! Names the resource that limits the throughput of a point.
//!
//! A busy resource is not yet the limit. One that gets more than a later one can take is saturated in vain, a leader that batches
//! is busy long before its max throughput, and any slow follower fills the window. So the rules go against the way of a batch, and the first
//! that applies decides.
//!
//! Only replicas and links that a quorum needs count, and a follower needs the relays on its route.
//! Busy time leaves out idle polling. Unless a CPU quota was used up, a described system answered with many errors,
//! replicas kept losing their leader, leaders took all that `shedding.max_rate` allows, or bursts of packet loss stalled a
//! connection for a tenth of the time, the limit is:
//!
//! 1. The disk, if it spends 85 % of its time on bytes, syncs left out.
//! 2. A link, if committed batches, or answers, take 85 % of its configured bandwidth.
//! 3. The leader's NIC, if it sends 97 % of the time, and no follower of the quorum is as busy. With relays, also a
//!    relay's NIC, or the leader's if it receives 97 % of the time. The leader's sending side wins a tie. Any other
//!    NIC of a replica counts if the mean commit takes ten times as long as the shortest.
//! 4. A real connection on which data waits most of the time; or a connection's send buffer or QUIC window, if 85 % of it is
//!    in flight; or `batch.linger`, if a closed loop's commands spend a quarter of their time on it; or `batch.window`, or the
//!    outstanding commands, if they are used up, and the config's delays and syncs explain the time within 30 %, unless a
//!    simulated replica spends 90 % of its time on applying commands.
//! 5. The generator, if commands queue before they are sent, or a closed loop's client is 90 % busy; unless a replica
//!    is as saturated and busier.
//! 6. A replica's CPU, if it is 90 % busy.
//! 7. The cores, if nodes outnumber them and they are 75 % busy with any program, or if the leader or a client runs or
//!    waits for one 90 % of the time; or if the two wait half of the time, while other programs take 30 %.
//! 8. The HTTP connections of a described system, if half of the requests wait for one; or a real connection that its
//!    receiver holds back; or the congestion window, if a
//!    lossy link carries half of what that allows, or a link between replicas, if all frames take 85 % of it, both unless
//!    another NIC is 97 % busy; or the leader's NIC, if all frames take 85 % of it, unless a full window waits only for
//!    syncs; or the disk, if bytes take 60 % of its time; or a connection's window, if 60 % of it is in flight and commands queue.
//! 9. A client's link, another NIC or a client's CPU, if the window has room, and the link or NIC is offered 85 % of
//!    its bandwidth, or the client is 90 % busy. One that is offered 97 % comes first.
//!
//! If none of these applies, it is:
//!
//! 1. The most utilised CPU, link, NIC or disk, if the whole load moves from one to the next, so that their shares add
//!    up to 80 %, and takes five times as long as one command would. If nodes outnumber cores, these stand for any CPU.
//!    In a closed loop with full batches and room in its window, it is `load.outstanding`.
//! 2. A replica's NIC that is 97 % busy, if commits take five times as long as the config's delays and syncs, or there are
//!    several groups.
//! 3. `batch.window`, if it is 90 % full, batches wait for it, and commits are as quick as when idle.
//! 4. `load.outstanding` or `load.in_flight_limit`, if it is reached, and commits are as quick as when idle.
//! 5. A replica's CPU, if it is 80 % busy.
//! 6. Any NIC that is 97 % busy, although the window is full: the clients' batches may delay the commits.
//! 7. The locks of transactions, if 30 % of the first attempts hit one.
//!
//! A commit is as quick as when idle up to 2.5 times the shortest, plus 200 us. In virtual time without loss, where
//! every speed is known, this is not asked.
//!
//! A test draws 200 configs in virtual time and doubles the resource that each names: throughput must rise by a tenth,
//! or another limit be named. `scripts/measurements/bottlenecks.py` relieves a window, a link, a disk and a leader in real time.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Key;
use quorumbench_config::spec::keys::{CLIENTS, MAX_RATE, POLICY};
use quorumbench_config::spec::settings::shedding::Policy;
use quorumbench_config::spec::{Batch, OperationKind, Point, ProtocolName};
use quorumbench_config::text::{thousands, time_text};
use quorumbench_machines::host::disk::Disk;
use quorumbench_protocols::Head;

use crate::cluster::{Measured, NodeRole, NodeUse, Stages};
use crate::results::{Bottleneck, PointRecord, Resource};

mod connections;
mod elections;
mod in_flight;
mod links;
mod nics;
mod processors;
mod relays;

/// The measurements of a point.
pub(super) struct Evidence<'a> {
    point: &'a Point,
    measured: &'a Measured,
    result: &'a PointRecord,
    disk: Option<&'a Disk>,
    /// The routes of each consensus group; none without relays.
    routes: Vec<relays::GroupRoutes>,
}

/// A resource with its utilisation.
struct Used {
    share: f64,
    limit: Bottleneck,
}

impl Bottleneck {
    /// Returns the resource that would limit a point, even if it kept up; `None` with faults.
    pub fn find(point: &Point, measured: &Measured, result: &PointRecord, disk: Option<&Disk>) -> Option<Self> {
        result
            .faults
            .is_empty()
            .then(|| Evidence { point, measured, result, disk, routes: relays::routes(point, measured) }.bottleneck())
    }
}

impl<'a> Evidence<'a> {
    /// Returns `None` with faults, and if no connection has a congestion window.
    pub(super) fn of_connections(point: &'a Point, measured: &'a Measured, result: &'a PointRecord) -> Option<Self> {
        let has_losses = point.has_links() && point.has_unsteady_links();
        if !result.faults.is_empty() || !has_losses && measured.connections.is_empty() {
            return None;
        }
        Some(Self { point, measured, result, disk: None, routes: relays::routes(point, measured) })
    }

    fn bottleneck(&self) -> Bottleneck {
        let [disk, replica, client] = [self.disk(), self.replica(), self.client()];
        let [commits, peers, requests] =
            [self.link_with_commits(), self.link_between_replicas(), self.link_from_clients()];
        let [nic, other_nic] = [self.replicating_nic(), self.other_nic()];
        let connection = self.connection_window();
        let has_full_nic = other_nic.as_ref().is_some_and(|used| used.share >= MIN_BACKLOGGED);
        let follower = self.needed(|_, node| node.busy.filter(|_| node.role == NodeRole::Follower).unwrap_or_default());
        let above = |used: &Option<Used>, min: f64| {
            used.as_ref().filter(|used| used.share >= min).map(|used| used.limit.clone())
        };
        let full_replica_nic = above(&other_nic, MIN_BACKLOGGED).filter(|limit| limit.resource == Resource::Nic);
        let do_followers_keep_up = follower.is_none_or(|(_, busy)| busy < MIN_BACKLOGGED);
        let is_client_busier = client.as_ref().map(|used| used.share) >= replica.as_ref().map(|used| used.share);
        self.server_errors()
            .or_else(|| self.streams())
            .or_else(|| self.quota())
            .or_else(|| self.elections())
            .or_else(|| self.rate_limit())
            .or_else(|| self.loss_bursts())
            .or_else(|| above(&disk, MIN_SATURATED))
            .or_else(|| above(&commits, MIN_SATURATED))
            .or_else(|| above(&nic, MIN_BACKLOGGED).filter(|_| do_followers_keep_up))
            // A leader's CPU may be busy with frames that then wait for the NIC of a follower.
            .or_else(|| full_replica_nic.clone().filter(|_| do_followers_keep_up && self.has_slowed_commits()))
            .or_else(|| self.forwarder())
            .or_else(|| self.backlogged_connection(false))
            .or_else(|| above(&connection, MIN_SATURATED))
            .or_else(|| self.linger())
            .or_else(|| self.behind_delays())
            .or_else(|| above(&replica, MIN_BUSY).filter(|_| !is_client_busier))
            .or_else(|| self.late_generator(above(&client, MIN_BUSY)))
            .or_else(|| above(&replica, MIN_BUSY))
            .or_else(|| self.drivers())
            .or_else(|| self.cores())
            .or_else(|| self.pool())
            .or_else(|| self.backlogged_connection(true))
            .or_else(|| self.congestion_window().filter(|_| !has_full_nic))
            // Frames that wait for a full NIC count as sent, although no link has carried them.
            .or_else(|| above(&peers, MIN_SATURATED).filter(|_| !has_full_nic))
            .or_else(|| above(&nic, MIN_SATURATED).filter(|_| !self.does_window_wait_for_syncs()))
            .or_else(|| above(&disk, MIN_WRITING))
            .or_else(|| above(&connection, MIN_WINDOW_USED))
            .or_else(|| {
                above(&requests, MIN_BACKLOGGED)
                    .or_else(|| above(&other_nic, MIN_BACKLOGGED))
                    .or_else(|| above(&requests, MIN_SATURATED))
                    .or_else(|| above(&other_nic, MIN_SATURATED))
                    .or_else(|| above(&client, MIN_BUSY))
                    .filter(|_| !self.is_window_full())
            })
            .or_else(|| above(&other_nic, MIN_SATURATED).filter(|_| self.has_slowed_commits()))
            .or_else(|| {
                self.convoy(&[&disk, &replica, &peers, &nic], &[&client, &requests, &other_nic])
                    .map(|limit| self.or_shared_cores(limit))
            })
            // Under a lasting backlog at a replica's NIC, even the shortest commit has waited there. With several groups, a larger
            // window has no room on a NIC that a leader's clients fill, because the batches of other groups arrive there too.
            .or_else(|| full_replica_nic.filter(|_| self.has_outgrown_delays() || self.point.cluster.groups > 1))
            .or_else(|| self.in_flight())
            .or_else(|| above(&replica, MIN_NEARLY_BUSY))
            .or_else(|| above(&other_nic, MIN_BACKLOGGED))
            .or_else(|| self.locks())
            .unwrap_or_else(|| self.unknown())
    }

    fn rate_limit(&self) -> Option<Bottleneck> {
        if self.point.get::<Policy>(&POLICY) != Policy::Rate {
            return None;
        }
        let max_rate = self.point.get::<f64>(&MAX_RATE) * f64::from(self.point.cluster.groups);
        let share = self.result.completed_per_s / max_rate;
        let evidence = format!("the throughput was {} of the {}/s that it allows", percent(share), thousands(max_rate));
        let key = MAX_RATE.full_label();
        (share >= MIN_BUSY).then(|| Bottleneck::new(Resource::RateLimit, &key, evidence, &format!("Raise {key}")))
    }

    fn locks(&self) -> Option<Bottleneck> {
        let counts = self.measured.recording.transactions.as_ref()?.counts;
        let refused = counts.refused as f64 / counts.users.max(1) as f64;
        let evidence = format!("{} of the first attempts hit a lock", percent(refused));
        let remedy = "Raise transactions.accounts, or choose a transactions.scheme that holds no locks";
        (refused >= MIN_CONTENDED).then(|| Bottleneck::new(Resource::Locks, "lock contention", evidence, remedy))
    }

    fn forwarder(&self) -> Option<Bottleneck> {
        let evidence = "it could not keep up with the emulated links".into();
        let limit =
            Bottleneck::new(Resource::Generator, "the packet forwarder", evidence, "Set network.mover to \"netem\"");
        let busy = self.result.link.as_ref().and_then(|link| link.packets.as_ref()?.mover_busy);
        // The forwarder shares its core with nodes, so its utilisation never reaches 100 %.
        let is_busy = busy >= Some(MIN_FORWARDING) && !self.point.cluster.wait.polls();
        (is_busy || self.result.is_warned("link_limited")).then_some(limit)
    }

    /// Finds a generator in which commands queue, or the `saturated` client of a closed loop.
    fn late_generator(&self, saturated: Option<Bottleneck>) -> Option<Bottleneck> {
        if !self.point.load.arrival.is_open() {
            return saturated;
        }
        let late = self.generator(format!(
            "a tenth of the commands were sent at least {} late",
            time_text(self.result.send_lag_ns.p90 as f64)
        ));
        self.result.is_generator_behind().then(|| saturated.unwrap_or(late))
    }

    /// Returns the remedy for a limit of the load generator. Where the config leaves it open, the run has already raised it.
    fn raise(&self, key: &Key) -> String {
        match (self.point.is_auto(key), self.point.is_attached()) {
            (false, _) => format!("Raise {}", key.full()),
            (true, true) => "Set a higher limit, if the running cluster can bear it".into(),
            (true, false) => "Shorten the response time".into(),
        }
    }

    fn generator(&self, evidence: String) -> Bottleneck {
        let remedy = match (self.point.is_virtual(), self.point.is_auto(&CLIENTS)) {
            (true, true) => "Give the clients faster cores or NICs",
            (true, false) => "Raise load.clients",
            (false, true) => "Add cores or hosts for the clients",
            (false, false) => "Raise load.clients, and add cores or hosts for them",
        };
        Bottleneck::new(Resource::Generator, "the load generator", evidence, remedy)
    }

    fn unknown(&self) -> Bottleneck {
        let stages = self.measured.stages.filter(|stages| stages.mean.other_ns < stages.mean.sum() / 10.0);
        let longest = stages.into_iter().flat_map(Stages::named).max_by(|a, b| a.1.total_cmp(&b.1));
        let evidence = match longest {
            _ if self.point.load.timeout.is_some() && self.result.errors > 0 => {
                "commands timed out after load.timeout".into()
            }
            Some((stage, ns)) => format!("the longest stage is {stage}, with {}", time_text(ns)),
            None => "no measured resource was saturated".into(),
        };
        Bottleneck::new(Resource::Unknown, "none found", evidence, "")
    }

    /// Adds to a remedy the key that would save bytes.
    fn or_fewer_bytes(&self, remedy: &str) -> String {
        match self.point.load.payload {
            _ if self.point.has_transactions() => remedy.into(),
            ..Head::BYTES => self.or_larger_batches(remedy, true),
            _ => format!("{remedy}, or lower load.payload"),
        }
    }

    fn or_larger_batches(&self, remedy: &str, would_help: bool) -> String {
        self.batch_key().filter(|_| would_help).map_or_else(|| remedy.into(), |key| format!("{remedy}, or raise {key}"))
    }

    /// Returns the key that kept batches from growing, if they were full.
    fn batch_key(&self) -> Option<&'static str> {
        let Batch { commands, bytes, .. } = self.point.batch;
        let fitting = (bytes.saturating_sub(Batch::HEADER_BYTES) / self.point.command_bytes()).max(1);
        let is_full = self.result.cost.commands_per_slot >= 0.75 * commands.min(fitting) as f64;
        is_full.then_some(if fitting < commands { "batch.bytes" } else { "batch.commands" })
    }

    /// Returns whether an answer waits for other replicas.
    fn waits_for_peers(&self) -> bool {
        let protocol = self.point.cluster.protocol;
        protocol != ProtocolName::ECHO && (!protocol.merges() || protocol.is_coordinated())
    }

    /// Returns the mean commit and the shortest, of the slowest leader.
    fn commit_ns(&self) -> Option<[f64; 2]> {
        let (mean_ns, min_ns) = self.nodes().filter_map(|(_, node)| node.unstored.commit_ns).max()?;
        Some([mean_ns as f64, min_ns as f64])
    }

    /// Returns whether commits take so much longer than at best that a queue, and not the window, holds them up.
    fn has_slowed_commits(&self) -> bool {
        self.commit_ns().is_some_and(|[mean_ns, min_ns]| mean_ns > MIN_SLOWDOWN * min_ns)
    }

    /// Returns the voter with the highest `utilisation` that the quorum of any group needs, with that utilisation.
    fn needed(&self, utilisation: impl Fn(usize, &NodeUse) -> f64) -> Option<(usize, f64)> {
        let of_groups = (0..self.point.cluster.groups).filter_map(|group| self.needed_by(group, &utilisation));
        of_groups.max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// Returns the voter with the highest `utilisation` in the least utilised quorum of a group, with that utilisation.
    fn needed_by(&self, group: u16, utilisation: &dyn Fn(usize, &NodeUse) -> f64) -> Option<(usize, f64)> {
        let voters = self.point.voters_of(group).iter().map(|id| id.0 as usize);
        let mut all: Vec<_> = voters.map(|id| (id, utilisation(id, &self.measured.nodes.each[id]))).collect();
        all.shared_sort_by(|a, b| a.1.total_cmp(&b.1));
        let quorum =
            if self.point.cluster.protocol == ProtocolName::ECHO { all.len() } else { self.point.quorums().phase2() };
        all.get(quorum.checked_sub(1)?).copied()
    }

    /// Returns the replicas that clients send to.
    fn serving(&self) -> impl Iterator<Item = (usize, &'a NodeUse)> {
        self.nodes().filter(|&(id, node)| {
            node.role == NodeRole::Leader || node.role != NodeRole::Client && self.point.is_entry(id)
        })
    }

    fn nodes(&self) -> impl Iterator<Item = (usize, &'a NodeUse)> + use<'a> {
        self.measured.nodes.each.iter().enumerate()
    }

    /// Returns the bytes a second of the batches that one consensus group has committed.
    fn committed_bytes_per_s(&self) -> f64 {
        let Self { point, measured, .. } = self;
        let commands = 1.0 + point.shares().of(OperationKind::Rmw);
        let reads = if point.reads_apart().is_some() { 0.0 } else { point.read_share() / commands };
        let command_bytes = point.command_bytes() as f64 - reads * point.payloads().mean() as f64;
        let bytes = measured.busiest.commands as f64 * command_bytes
            + measured.busiest.slots as f64 * (Head::BYTES + Batch::HEADER_BYTES) as f64;
        let groups = (usize::from(point.cluster.groups) * point.copies()).div_ceil(point.voters());
        bytes * 1e9 / measured.window_ns as f64 / groups as f64
    }
}

fn percent(share: f64) -> String {
    format!("{:.0} %", 100.0 * share.min(1.0))
}

fn commands_text(count: f64) -> String {
    if count < 1.5 { "one command".into() } else { format!("{} commands", thousands(count)) }
}

/// The utilisation from which a link or a disk is saturated.
const MIN_SATURATED: f64 = 0.85;
/// The mean commit as a multiple of the shortest, from which it waits mostly in queues.
const MIN_SLOWDOWN: f64 = 10.0;
/// The utilisation of a NIC that always has a backlog.
const MIN_BACKLOGGED: f64 = 0.97;
/// The share of its time on bytes from which a disk gains more from speed than from larger writes.
const MIN_WRITING: f64 = 0.6;
/// The share of its window from which a connection that has a queue counts as limited by it.
const MIN_WINDOW_USED: f64 = 0.6;
/// The utilisation from which the packet forwarder delays packets.
const MIN_FORWARDING: f64 = 0.7;
/// The share of transactions that hit a lock, from which their retries explain a low throughput.
const MIN_CONTENDED: f64 = 0.3;
const MIN_BUSY: f64 = 0.9;
const MIN_NEARLY_BUSY: f64 = 0.8;
