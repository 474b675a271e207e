//! Random scenarios: each seed draws a cluster, its clients, and its own subset and strength of faults.
//!
//! Each seed leaves most faults out (Groce et al., *Swarm Testing*, ISSTA 2012), because faults hide each other's bugs if
//! all are enabled at once. Every choice has its own random stream, so that switching one fault off changes no other choice.

use quorumbench_config::spec::{Point, ReadsMode};
use quorumbench_node::relays::{LinkTimes, MIN_HEARTBEATS_PER_TIMEOUT, Routes, Topology};
use quorumbench_node::virtual_time::disk::DiskOptions;
use quorumbench_node::virtual_time::fault::{PerFault, SimFault, Strength};
use quorumbench_node::virtual_time::network::LinkOptions;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::quorum::Quorums;
use quorumbench_protocols::{NodeId, Prng};

use super::checked_protocol::Abilities;
use super::client::SimClientOptions;

/// Scenario drawn from a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// Seed from which all randomness follows.
    pub seed: u64,
    /// Cluster to simulate.
    pub cluster: SimCluster,
    /// Replica that is to lead first. Half of all scenarios have one.
    pub first_leader: Option<NodeId>,
    /// Number of additional nodes that are not members at the start.
    pub spares: usize,
    /// True if clients send linearizable reads to every replica, and followers answer them.
    pub follower_reads: bool,
    /// True if clients send their commands to followers, which forward them.
    pub forwards: bool,
    /// Behaviour of the clients.
    pub clients: SimClientOptions,
    /// Behaviour of the links, until they are healed.
    pub links: LinkOptions,
    /// Behaviour of the disks, until they are healed.
    pub disk: DiskOptions,
    /// Number of slots between two snapshots.
    pub snapshot_slots: u64,
    /// Bytes of a snapshot in one frame.
    pub(crate) snapshot_chunk: usize,
    /// Strength of each fault: 0 for off, up to 3.
    pub strengths: PerFault<Strength>,
    /// Duration of the first phase, in which faults occur.
    pub(crate) safety_ns: u64,
    /// Planted bug, if any.
    pub mutant: Switch,
}

/// Simulated cluster, with the settings that an experiment's config would fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimCluster {
    /// Number of replicas.
    pub replicas: usize,
    /// Number of learners, which receive everything but never vote. They are the last replicas.
    pub learners: usize,
    /// Maximum number of slots in flight.
    pub window: usize,
    /// Maximum number of commands in a batch.
    pub commands: usize,
    /// Size of a value in bytes.
    pub payload: usize,
    /// Minimum election timeout. All other times are drawn in proportion to it.
    pub election_timeout_ns: u64,
    /// Interval between heartbeats of an idle leader.
    pub heartbeat_ns: u64,
    /// Quorum sizes of the two phases of Paxos. Other protocols use majorities.
    pub quorums: Quorums,
}

/// Settings that the caller fixes instead of leaving them to the seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScenarioOverrides {
    /// Cluster of an experiment.
    pub cluster: Option<SimCluster>,
    /// Faults to switch off.
    pub without: Vec<SimFault>,
    /// Faults to set to their maximum strength, unless they are switched off.
    pub strong: Vec<SimFault>,
    /// Duration of the first phase, in election timeouts.
    pub length: Option<u64>,
    /// Read mode of the clients.
    pub reads: Option<ReadsMode>,
    /// Forces follower reads on or off, and with them the chance of forwarding and learners. By default one scenario
    /// in three has them.
    pub any_node: Option<bool>,
    /// Bug to plant, if any. This needs the feature `mutants`.
    pub mutant: Switch,
}

/// Default duration of the first phase, in election timeouts.
pub(super) const LENGTH: u64 = 100;

/// Maximum number of concurrent commands on a key, on average. With more, the search for an order that explains the clients'
/// results takes too long.
const MAX_AT_ONCE: u64 = 8;

/// Slots between two snapshots without the fault. Only long runs reach it: their replicas then need not apply the whole log
/// after each crash.
const LONG_LOG: u64 = 2048;

/// Maximum number of nodes up to which spares are added.
const MAX_NODES: usize = 9;
/// Random stream of the read mode, and the modes that it is drawn from.
const READS: u64 = 9;
const READS_DRAWN: &[ReadsMode] =
    &[ReadsMode::Log, ReadsMode::Log, ReadsMode::Index, ReadsMode::Lease, ReadsMode::Stale];

const MS: u64 = 1_000_000;

impl SimCluster {
    /// Returns the cluster of a point, or the replicas of one group if each has its own.
    pub(super) fn of(point: &Point) -> Self {
        Self {
            replicas: if point.is_sharded() { point.copies() } else { point.cluster.replicas },
            learners: point.cluster.learners,
            window: point.batch.window,
            commands: point.batch.commands,
            payload: point.load.payload,
            election_timeout_ns: point.cluster.election_timeout.as_nanos() as u64,
            heartbeat_ns: point.cluster.heartbeat.as_nanos() as u64,
            quorums: point.quorums(),
        }
    }

    /// Returns the number of voters, which are the first replicas.
    pub(super) const fn voters(&self) -> usize {
        self.replicas - self.learners
    }
}

impl Scenario {
    /// Draws the scenario of `seed`, within `overrides` and the protocol's `abilities`.
    pub fn draw(seed: u64, overrides: &ScenarioOverrides, abilities: &Abilities) -> Self {
        let root = Prng::new(seed).fork(1);
        let mut strengths = strengths(&root, overrides);
        let reads = overrides.reads.unwrap_or_else(|| pick(&mut root.fork(READS), READS_DRAWN));
        let reads = if abilities.reads.contains(&reads) { reads } else { ReadsMode::Log };
        if !abilities.members {
            SimFault::MEMBERSHIP.into_iter().for_each(|fault| strengths[fault] = 0);
        }
        if reads == ReadsMode::Lease {
            // A clock that leaps exceeds any bound on its drift, and a lease guarantees nothing then. Pauses break no lease:
            // a node pauses only between turns, and a turn reads its clock after it has taken the frames that arrived, as
            // the real driver's does. The reads of a turn were therefore sent before the time at which it checks the lease.
            strengths[SimFault::EarlyTimeout] = 0;
        }
        if reads == ReadsMode::Log {
            // A deposed leader's appends are never committed, which the other faults test as well.
            strengths[SimFault::Deposed] = 0;
        }
        let mut cluster = overrides.cluster.unwrap_or_else(|| cluster(&mut root.fork(2)));
        let any_node = overrides.any_node.unwrap_or_else(|| root.fork(23).below(3) == 0);
        // Changes of membership and flexible quorums need many voters, so their protocols have learners less often.
        let may_observe = any_node || !(abilities.members || abilities.quorums);
        if abilities.observers && may_observe && overrides.cluster.is_none() {
            cluster.learners = learners(&mut root.fork(8), cluster.replicas);
            cluster.quorums = Quorums::majorities(cluster.voters());
        }
        if abilities.quorums && overrides.cluster.is_none() {
            cluster.quorums = quorums(&mut root.fork(21), cluster.voters());
        }
        if strengths[SimFault::TinyWindow] > 0 {
            cluster.window = [2, 1, 1][strengths[SimFault::TinyWindow] as usize - 1];
        }
        if strengths[SimFault::SingleCommand] > 0 {
            cluster.commands = 1;
        }
        let timeout = cluster.election_timeout_ns;
        Self {
            seed,
            first_leader: first_leader(&mut root.fork(22), &cluster),
            spares: spares(&mut root.fork(20), &cluster, &strengths),
            follower_reads: any_node,
            forwards: any_node && root.fork(24).below(2) == 0,
            clients: clients(&mut root.fork(3), &cluster, &strengths, reads),
            links: links(&mut root.fork(4), timeout, &strengths),
            disk: disk(&mut root.fork(5), timeout, &strengths),
            snapshot_slots: [LONG_LOG, 100, 20, 3][strengths[SimFault::Snapshots] as usize],
            snapshot_chunk: [64 << 10, 1000, 300, 100][strengths[SimFault::Snapshots] as usize],
            strengths,
            safety_ns: overrides.length.unwrap_or(LENGTH) * timeout,
            mutant: overrides.mutant,
            cluster,
        }
    }

    /// Returns the number of nodes that are members or may join.
    pub fn nodes(&self) -> usize {
        self.cluster.replicas + self.spares
    }

    /// Returns the names of the faults that were drawn.
    pub(super) fn fault_names(&self) -> Vec<&'static str> {
        SimFault::ALL.iter().filter(|&&fault| self.strengths[fault] > 0).map(|fault| fault.name()).collect()
    }

    /// Returns whether clients send compare-and-swaps and read-modify-writes, as in one of six scenarios.
    pub(super) fn has_swaps(&self) -> bool {
        Prng::new(self.seed).fork(1).fork(25).below(6) == 0
    }

    /// Draws the routes of relays, in one of four scenarios whose cluster can have them.
    pub(super) fn routes(&self) -> Option<Routes> {
        use Topology::{Chain, Regions, Rotating, Thrifty, Tree};
        let SimCluster { election_timeout_ns, heartbeat_ns, quorums, .. } = self.cluster;
        let mut prng = Prng::new(self.seed).fork(1).fork(26);
        let has_time = u64::from(MIN_HEARTBEATS_PER_TIMEOUT) * heartbeat_ns <= election_timeout_ns;
        if prng.below(4) > 0 || self.nodes() < 3 || !has_time {
            return None;
        }
        let topology = pick(&mut prng, &[Chain, Tree(2), Thrifty, Rotating(1), Rotating(2), Regions]);
        let regions = (0..self.nodes()).map(|_| prng.below(3) as usize).collect();
        let link = LinkTimes { delay_ns: self.links.delay_min_ns + self.links.delay_spread_ns, batch_ns: 0 };
        Some(Routes::new(topology, self.cluster.voters(), quorums.phase2(), regions, &|_, _| link))
    }

    /// Returns the percentage of its turns in which a client gives up its batches.
    pub(super) fn gives_up(&self) -> u64 {
        [0, 1, 5, 20][self.strengths[SimFault::ClientGivesUp] as usize]
    }

    /// Returns the maximum drift of any clock in parts per million. Nodes are told that they can rely on it.
    pub(super) fn drift_ppm(&self) -> u64 {
        [0, 100, 5000, 50_000][self.strengths[SimFault::Drift] as usize]
    }

    /// Returns the mean time between two occurrences of a recurring fault.
    pub(super) fn interval(&self, fault: SimFault) -> Option<u64> {
        let strength = self.strengths[fault] as usize;
        let timeouts = [15, 6, 2].get(strength.checked_sub(1)?)?;
        let often = if fault == SimFault::Clog { 3 } else { 1 };
        Some(timeouts * self.cluster.election_timeout_ns / often)
    }
}

fn strengths(root: &Prng, overrides: &ScenarioOverrides) -> PerFault<Strength> {
    let mut strengths = PerFault::default();
    let one_in = pick(&mut root.fork(6), &[2, 3, 5]);
    for (stream, &fault) in SimFault::ALL.iter().enumerate() {
        let mut prng = root.fork(100 + stream as u64);
        if prng.below(one_in) == 0 {
            strengths[fault] = 1 + prng.below(3) as Strength;
        }
        if overrides.strong.contains(&fault) {
            strengths[fault] = 3;
        }
        if overrides.without.contains(&fault) {
            strengths[fault] = 0;
        }
    }
    strengths
}

fn cluster(prng: &mut Prng) -> SimCluster {
    let election_timeout_ns = pick(prng, &[10 * MS, 50 * MS, 150 * MS, 300 * MS]);
    let replicas = pick(prng, &[1, 3, 3, 3, 5, 5, 5, 7]);
    SimCluster {
        quorums: Quorums::majorities(replicas),
        learners: 0,
        replicas,
        window: pick(prng, &[4, 8, 32, 32]),
        commands: pick(prng, &[1, 4, 16]),
        payload: pick(prng, &[8, 8, 64, 1000]),
        election_timeout_ns,
        heartbeat_ns: election_timeout_ns / pick(prng, &[4, 5, 6]),
    }
}

/// Draws quorums that need not be majorities in one of three scenarios.
fn quorums(prng: &mut Prng, replicas: usize) -> Quorums {
    let phase2 = 1 + prng.below(replicas as u64) as usize;
    let flexible = Quorums::flexible(replicas, replicas + 1 - phase2, phase2).expect("the drawn quorums intersect");
    if prng.below(3) == 0 { flexible } else { Quorums::majorities(replicas) }
}

/// Draws a number of learners, which may be above zero in one of three scenarios.
fn learners(prng: &mut Prng, replicas: usize) -> usize {
    let most = (replicas as u64 - 1) / 2;
    if prng.below(3) == 0 { prng.below(most + 1) as usize } else { 0 }
}

/// Draws the first leader, in half of all scenarios. Measured clusters always have one, but protocols must not depend on it.
fn first_leader(prng: &mut Prng, cluster: &SimCluster) -> Option<NodeId> {
    let id = prng.below(cluster.voters() as u64) as u32;
    (prng.below(2) == 0).then_some(NodeId(id))
}

fn spares(prng: &mut Prng, cluster: &SimCluster, strengths: &PerFault<Strength>) -> usize {
    let moves = SimFault::MEMBERSHIP.iter().any(|&fault| strengths[fault] > 0);
    let spares = 1 + prng.below(2) as usize;
    if moves { spares.min(MAX_NODES.saturating_sub(cluster.replicas)) } else { 0 }
}

fn clients(prng: &mut Prng, cluster: &SimCluster, strengths: &PerFault<Strength>, mode: ReadsMode) -> SimClientOptions {
    let timeout = cluster.election_timeout_ns;
    let (count, keys) = (pick(prng, &[1, 2, 3, 5]), pick(prng, &[1, 3, 10]));
    let reads = pick(prng, &[10, 50]);
    let interval_ns = timeout / pick(prng, &[2, 5, 10]);
    // Commands of a batch are concurrent, so the search may have to try them in any order.
    let at_once = count * cluster.commands.div_ceil(2);
    let most = (MAX_AT_ONCE * SimClientOptions::MAX_KEYS) as usize / at_once;
    let in_flight = pick(prng, &[1, 4, 16]).min(most.max(1));
    let at_once = (at_once * in_flight) as u64;
    SimClientOptions {
        count,
        commands: cluster.commands as u64,
        payload: cluster.payload,
        keys: keys.max(at_once / MAX_AT_ONCE).min(SimClientOptions::MAX_KEYS),
        reads,
        mode,
        interval_ns,
        in_flight,
        resend_ns: timeout * pick(prng, &[1, 2, 4]) / 2,
        duplicates: [0, 5, 20, 60][strengths[SimFault::ClientDuplicate] as usize],
    }
}

fn links(prng: &mut Prng, timeout: u64, strengths: &PerFault<Strength>) -> LinkOptions {
    let level = |fault| strengths[fault] as usize;
    let delay = timeout / pick(prng, &[40, 200, 2000]);
    LinkOptions {
        delay_min_ns: delay,
        delay_spread_ns: delay * pick(prng, &[0, 1, 1]) + 1,
        tail_chance: [0, 300, 2000, 8000][level(SimFault::Delay)],
        tail_ns: timeout * pick(prng, &[1, 2]),
        loss: [0, 650, 3300, 13_000][level(SimFault::Loss)],
        duplication: [0, 650, 3300, 13_000][level(SimFault::Duplication)],
        reordering: [0, 1000, 5000, 20_000][level(SimFault::Reordering)],
        ns_per_kib: [0, timeout / 2000, timeout / 500, timeout / 100][level(SimFault::Bandwidth)],
        backlog_ns: timeout / 4,
    }
}

fn disk(prng: &mut Prng, timeout: u64, strengths: &PerFault<Strength>) -> DiskOptions {
    let level = |fault| strengths[fault] as usize;
    let sync = timeout / pick(prng, &[50, 300, 3000]);
    DiskOptions {
        sync_min_ns: sync,
        sync_spread_ns: sync,
        slow_chance: [0, 300, 2000, 8000][level(SimFault::SlowDisk)],
        slow_ns: timeout * pick(prng, &[1, 3]),
        any_order: level(SimFault::DiskOrder) > 0,
        failure: [0, 30, 100, 300][level(SimFault::DiskFailure)],
        torn: level(SimFault::TornTail) > 0,
    }
}

/// Returns a random one of `choices`.
pub(super) fn pick<T: Copy>(prng: &mut Prng, choices: &[T]) -> T {
    choices[prng.below(choices.len() as u64) as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Abilities = Abilities {
        members: true,
        quorums: false,
        observers: false,
        reads: &[ReadsMode::Index, ReadsMode::Lease, ReadsMode::Stale],
    };

    #[test]
    fn spares_are_there_for_those_who_move() {
        for seed in 1..200 {
            let scenario = Scenario::draw(seed, &ScenarioOverrides::default(), &ALL);
            let moves = SimFault::MEMBERSHIP.iter().any(|&fault| scenario.strengths[fault] > 0);
            assert!(moves == (scenario.spares > 0) && scenario.spares <= 2 && scenario.nodes() <= MAX_NODES);
        }
        let strong = ScenarioOverrides {
            strong: vec![SimFault::Loss, SimFault::Rot],
            without: vec![SimFault::Rot],
            ..ScenarioOverrides::default()
        };
        let scenario = Scenario::draw(1, &strong, &ALL);
        assert_eq!((scenario.strengths[SimFault::Loss], scenario.strengths[SimFault::Rot]), (3, 0));
    }

    #[test]
    fn a_fault_less_changes_nothing_else() {
        for seed in 1..50 {
            let all = Scenario::draw(seed, &ScenarioOverrides::default(), &ALL);
            let without = ScenarioOverrides { without: vec![SimFault::Loss], ..ScenarioOverrides::default() };
            let mut fewer = Scenario::draw(seed, &without, &ALL);
            assert_eq!(fewer.strengths[SimFault::Loss], 0);
            fewer.strengths[SimFault::Loss] = all.strengths[SimFault::Loss];
            fewer.links.loss = all.links.loss;
            assert_eq!(fewer, all);
        }
    }

    #[test]
    fn every_fault_is_drawn_and_left_out() {
        let drawn: Vec<_> =
            (1..100).map(|seed| Scenario::draw(seed, &ScenarioOverrides::default(), &ALL).strengths).collect();
        for &fault in SimFault::ALL {
            let on = drawn.iter().filter(|strengths| strengths[fault] > 0).count();
            assert!((10..70).contains(&on), "{fault}: {on}");
        }
    }

    #[test]
    fn clocks_that_leases_rely_on_do_not_leap() {
        let modes = |seed| Scenario::draw(seed, &ScenarioOverrides::default(), &ALL).clients.mode;
        for &mode in ReadsMode::ALL {
            assert!((1..100).any(|seed| modes(seed) == mode), "nobody reads by {mode}");
            let overrides = ScenarioOverrides { reads: Some(mode), ..ScenarioOverrides::default() };
            let drawn = (1..100).map(|seed| Scenario::draw(seed, &overrides, &ALL));
            let leaps = drawn.filter(|drawn| drawn.strengths[SimFault::EarlyTimeout] > 0).count();
            assert_eq!(leaps == 0, mode == ReadsMode::Lease, "{mode}: {leaps}");
        }
    }
}
