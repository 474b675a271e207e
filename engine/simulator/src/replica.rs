//! Simulated replica: the [`Node`] or the [`Groups`] that are measured, with a virtual clock and disk. It can crash and restart.

use std::time::Duration;

use quorumbench_harness::cluster::{self, Groups};
use quorumbench_node::relays::{RelayOptions, Relaying, Routes};
use quorumbench_node::replica::machine::Null;
use quorumbench_node::replica::node::{Control, LeaderBatching, Node, SnapshotPolicy, StorageMode, TurnBudget};
use quorumbench_node::virtual_time::disk::{Disk, Rotten};
use quorumbench_protocols::{
    CommitNotice, Config, Feature, Lsn, Malformed, Nanos, NodeId, Prng, Protocol, Record, Settings, Slot,
};

use super::checked_protocol::{CheckedProtocol, Membership, NodeView, Paper};
use super::clock::Clock;
use super::contract::Contract;
use super::machine::Watched;
use super::swarm::Scenario;
use super::tap::{Tap, TappedFrames};
use super::variant::Variant;

pub(super) type Machinery<P> = Node<Tap<P>, Watched>;

/// The nodes of a running replica, one for each consensus group.
#[derive(Debug)]
enum Nodes<P> {
    One(Box<Machinery<P>>),
    Several(Box<Groups<Tap<P>, Watched>>),
}

/// A replica. Its term, its log and its role are those in the first group, at which the faults aim.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub(super) struct Replica<P> {
    /// The config of the first group.
    pub(super) config: Config,
    variant: Variant,
    /// Settings of a protocol from elsewhere.
    pub(super) guest: Option<Settings>,
    /// The settings of a built-in protocol, which vary with the seed.
    settings: Settings,
    /// Set if the leader forms the batches.
    batching: Option<LeaderBatching>,
    /// True if a turn has time for only a few commands, as on a slow CPU.
    has_short_turns: bool,
    snapshots: SnapshotPolicy,
    /// True if snapshots and deliveries take several turns, as they do with a large map.
    has_small_steps: bool,
    /// Absent while the replica is down.
    nodes: Option<Nodes<P>>,
    pub(super) disk: Disk,
    forwards: bool,
    /// `None` without relays.
    pub(super) routes: Option<Routes>,
    pub(super) clock: Clock,
    prng: Prng,
    /// Number of crashes so far. Events that were planned for an earlier incarnation are ignored.
    pub(super) incarnation: u32,
    /// The replica takes no turn before this time, because it is paused or busy with its last one.
    pub(super) held_until: Nanos,
    /// True if a [`Ready`](super::world) event is planned.
    pub(super) ready_planned: bool,
    /// Time of the earliest planned wake; [`Nanos::NEVER`] for none.
    pub(super) wake_at: Nanos,
    /// Last term that it was seen in.
    pub(super) term: u64,
    /// True if it has entered `term`, and not all of its records of that are durable yet.
    pub(super) turning: bool,
    /// Last term that it was seen to lead.
    pub(super) led: u64,
    /// Duration of each turn.
    pub(super) turn_ns: u64,
    /// Last slot of its log after its last turn, with that slot's stamp.
    tail: (Slot, Option<u64>),
    /// Number of times that its sessions have expired.
    sweeps: u64,
    /// True if its disk is damaged, so that it can never restart.
    pub(super) rotten: bool,
}

/// Reason why a node cannot restart.
#[derive(Debug)]
pub(super) enum Lost {
    Rotten,
    /// The protocol refuses the node's own records.
    Malformed(Malformed),
}

/// Maximum number of frames that wait for a node which takes no turns. Further ones are dropped.
pub(super) const MAX_WAITING: usize = 4096;

impl<P: CheckedProtocol> Replica<P> {
    pub(super) fn new(scenario: &Scenario, variant: Variant, id: usize, guest: Option<&Settings>, root: &Prng) -> Self {
        let cluster = &scenario.cluster;
        let config = Config {
            window: cluster.window,
            election_timeout: Nanos(cluster.election_timeout_ns),
            heartbeat: Nanos(cluster.heartbeat_ns),
            chunk: scenario.snapshot_chunk,
            clock_drift: scenario.drift_ppm().div_ceil(1000) as u32,
            backoff: Nanos(cluster.election_timeout_ns / 50),
            quorums: cluster.quorums,
            follower_reads: scenario.follower_reads,
            first_leader: scenario.first_leader,
            mutant: scenario.mutant,
            observers: (cluster.voters()..cluster.replicas).map(|id| NodeId(id as u32)).collect(),
            ..Config::new(NodeId(id as u32), cluster.voters())
        };
        let mut prng = root.fork(100 + id as u64);
        let most = scenario.drift_ppm();
        let ppm = prng.below(2 * most + 1).cast_signed() - most.cast_signed();
        let clock = Clock::new(1 + prng.below(1 << 40), ppm);
        let seed = prng.fork(0).next_u64();
        let mut replica = Self {
            config,
            variant,
            guest: guest.cloned(),
            // Seeds vary `cluster.commit_notice`, `cluster.on_disconnect` and `batch.formed_by`.
            settings: Settings::default()
                .with_commit_notice(CommitNotice::ALL[scenario.seed as usize % CommitNotice::ALL.len()])
                .with_election_on_disconnect(root.fork(26).below(3) == 0),
            batching: if P::LEADERLESS { None } else { batching(scenario, &mut root.fork(27)) },
            has_short_turns: root.fork(28).below(8) == 0,
            snapshots: SnapshotPolicy { slots: scenario.snapshot_slots, ..SnapshotPolicy::NEVER },
            has_small_steps: root.fork(25).below(3) == 0,
            nodes: None,
            disk: Disk::new(scenario.disk.clone(), root.fork(200 + id as u64)).with_mutant(scenario.mutant),
            forwards: scenario.forwards,
            routes: if P::LEADERLESS || guest.is_some() || P::FEATURES.contains(&Feature::OrderedLinks) {
                None
            } else {
                scenario.routes()
            },
            clock,
            prng,
            incarnation: 0,
            held_until: Nanos::ZERO,
            ready_planned: false,
            wake_at: Nanos::NEVER,
            term: 0,
            turning: false,
            led: 0,
            turn_ns: 0,
            tail: (Slot::ZERO, None),
            sweeps: 0,
            rotten: false,
        };
        let node = |group| {
            let (config, seed) = replica.of_group(group, seed);
            replica.node(&config, Tap::new(&config, seed), &[])
        };
        let mut nodes: Vec<_> = (0..variant.groups).map(node).collect();
        replica.nodes = Some(if variant.groups == 1 {
            Nodes::One(Box::new(nodes.remove(0)))
        } else {
            Nodes::Several(Box::new(Groups::new(nodes).among(&replica.config).with_mutant(scenario.mutant)))
        });
        replica
    }

    pub(super) fn id(&self) -> NodeId {
        self.config.id
    }

    pub(super) fn is_up(&self) -> bool {
        self.nodes.is_some()
    }

    /// Returns the replica as a benchmark drives it, if it is up.
    pub(super) fn running(&mut self) -> Option<&mut dyn cluster::Replica> {
        match self.nodes.as_mut()? {
            Nodes::One(node) => Some(&mut **node),
            Nodes::Several(groups) => Some(&mut **groups),
        }
    }

    /// Returns the node of each group; none while the replica is down.
    pub(super) fn nodes_mut(&mut self) -> &mut [Machinery<P>] {
        match &mut self.nodes {
            None => &mut [],
            Some(Nodes::One(node)) => std::slice::from_mut(node),
            Some(Nodes::Several(groups)) => groups.nodes_mut(),
        }
    }

    /// Returns the node of each group; none while the replica is down.
    pub(super) fn nodes(&self) -> &[Machinery<P>] {
        match &self.nodes {
            None => &[],
            Some(Nodes::One(node)) => std::slice::from_ref(node),
            Some(Nodes::Several(groups)) => groups.nodes(),
        }
    }

    /// Returns the protocol of a group, if the replica is up.
    pub(super) fn protocol(&self, group: usize) -> Option<&P> {
        self.nodes().get(group).map(|node| &node.protocol().protocol)
    }

    /// Returns the local time of the next turn, if the replica is up.
    pub(super) fn deadline(&self) -> Option<Nanos> {
        match self.nodes.as_ref()? {
            Nodes::One(node) => Some(node.deadline()),
            Nodes::Several(groups) => Some(cluster::Replica::deadline(&**groups)),
        }
    }

    /// Gives each batch a slot of its own. Call it before the first turn.
    pub(super) fn stop_batching(&mut self) {
        self.batching = None;
        self.nodes_mut().iter_mut().for_each(|node| node.batching = None);
    }

    /// Lets a leader send directly. Call it before the first turn.
    pub(super) fn stop_relaying(&mut self) {
        self.routes = None;
        for node in self.nodes_mut() {
            node.relaying = None;
            node.protocol_mut().frames = None;
        }
    }

    /// Stops the replica, which loses everything that it held in memory.
    pub(super) fn stop(&mut self) {
        self.nodes = None;
        self.incarnation += 1;
        (self.held_until, self.ready_planned, self.wake_at, self.turn_ns) = (Nanos::ZERO, false, Nanos::NEVER, 0);
        self.tail = (Slot::ZERO, None);
        if P::PAPER == Paper::Unknown {
            // The terms of such a node count from its last start.
            (self.term, self.led) = (0, 0);
        }
    }

    /// Starts the replica again, from the records on its disk.
    pub(super) fn start(&mut self) -> Result<(), Lost> {
        let records = self.disk.read().map_err(|Rotten| Lost::Rotten)?;
        let seed = self.prng.fork(self.incarnation.into()).next_u64();
        let nodes = self.recover(seed, records).map_err(Lost::Malformed)?;
        self.nodes = Some(nodes);
        Ok(())
    }

    fn recover(&self, seed: u64, records: &[Record]) -> Result<Nodes<P>, Malformed> {
        let node = |group, records: &[Record]| {
            let (config, seed) = self.of_group(group, seed);
            Ok(self.node(&config, Tap::recover(&config, seed, records)?, records))
        };
        if self.variant.groups == 1 {
            return Ok(Nodes::One(Box::new(node(0, records)?)));
        }
        let groups: Vec<_> = (0..self.variant.groups).collect();
        let mut split = cluster::split(records.to_vec(), &groups, P::SNAPSHOT_RECORD)?;
        let nodes = split.recover(&groups, node)?;
        Ok(Nodes::Several(Box::new(
            Groups::recovered(nodes, &split).among(&self.config).with_mutant(self.config.mutant),
        )))
    }

    /// Returns the config and the seed of a group. The groups' first leaders take turns, as in a benchmark.
    fn of_group(&self, group: u16, seed: u64) -> (Config, u64) {
        let voters = self.config.voters.len() as u32;
        let first_leader = self.config.first_leader.map(|first| NodeId((first.0 + u32::from(group)) % voters));
        let seed = if group == 0 { seed } else { Prng::new(seed).fork(group.into()).next_u64() };
        (Config { group, first_leader, ..self.config.clone() }, seed)
    }

    /// Builds the node of a protocol that was made from these records.
    fn node(&self, config: &Config, mut protocol: Tap<P>, records: &[Record]) -> Machinery<P> {
        if let Some(settings) = &self.guest {
            let last = records.last().map_or(Lsn::ZERO, |record| record.lsn);
            let contract = protocol.contract.insert(Contract::new(config, P::FEATURES, last));
            if let Err(error) = protocol.protocol.configure(settings) {
                contract.on_refusal(&error, config.voters.len());
            }
        } else {
            protocol.protocol.configure(&self.settings).expect("built-in protocols refuse no setting");
        }
        let storage = if self.variant.has_disk { StorageMode::Deferred } else { StorageMode::Immediate };
        let mut node: Machinery<P> =
            Node::new(config.id, protocol, storage).in_group(config.group).with_snapshots(self.snapshots);
        node.machine_mut().kv.mutant = config.mutant;
        node.machine_mut().counter = self.variant.only_counts.then(Null::default);
        node.batching = self.batching.clone().map(Box::new);
        let takes_acknowledgements = self.variant.groups > 1 && self.guest.is_none();
        node.control = Some(Box::new(Control::new(Duration::from_nanos(config.heartbeat.0), takes_acknowledgements)));
        if let Some(routes) = self.routes.clone() {
            let Config { id, group, election_timeout, mutant, .. } = *config;
            let options = RelayOptions {
                id,
                group,
                election_timeout_ns: election_timeout.0,
                bypasses: true,
                readers: 0,
                has_blocking_syncs: false,
                mutant,
            };
            node.relaying = Some(Box::new(Relaying::new(options, routes)));
            node.protocol_mut().frames = Some(TappedFrames::default());
        }
        if self.has_short_turns && !self.has_small_steps {
            node.limit_turns(TurnBudget::new(1, 1, 8), TurnBudget::new(0, 1, 8));
            node.step_pause_ns = self.config.heartbeat.0 / 200;
        }
        if self.has_small_steps {
            node.machine_mut().kv.step_bytes = SMALL_STEP_BYTES;
            node.max_commands_before_output = Some(1);
            node.step_pause_ns = self.config.heartbeat.0 / 8;
        }
        node.with_forwarding(self.forwards).with_mutant(config.mutant)
    }

    pub(super) fn view(&self) -> Option<NodeView> {
        self.protocol(0).map(P::view)
    }

    /// Returns whether the last turn removed slots from the end of the log, or replaced them.
    pub(super) fn truncated(&mut self) -> bool {
        let Some(protocol) = self.protocol(0) else { return false };
        let NodeView { last, trimmed, .. } = protocol.view();
        let (before, stamp) = self.tail;
        let is_truncated = before > trimmed && protocol.stamp(before) != stamp;
        self.tail = (last, protocol.stamp(last));
        is_truncated
    }

    /// Lets sessions expire by this node's own clock, which differs from every other node's.
    pub(super) fn expire_sessions(&mut self, now: Nanos) {
        let sweeps = self.clock.local(now).0 / (4 * self.config.election_timeout.0);
        if self.is_up() && sweeps > self.sweeps {
            self.sweeps = sweeps;
            self.nodes_mut().iter_mut().for_each(Node::forget_sessions);
        }
    }

    /// Returns the membership that it uses, if it is up and its protocol has one.
    pub(super) fn members(&self) -> Option<Membership> {
        self.protocol(0).and_then(P::members)
    }

    pub(super) fn leads(&self) -> bool {
        self.view().is_some_and(|view| view.leads)
    }
}

/// Lets the leader form the batches in one of four scenarios. A slot has room for two full batches of clients.
fn batching(scenario: &Scenario, prng: &mut Prng) -> Option<LeaderBatching> {
    let linger = Duration::from_nanos(prng.below(2) * scenario.cluster.heartbeat_ns / 2);
    (prng.below(4) == 0).then(|| LeaderBatching::new(2 * scenario.cluster.commands, usize::MAX, linger))
}

/// With this, a step of a snapshot visits one or two keys.
const SMALL_STEP_BYTES: usize = 48;
