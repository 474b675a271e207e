//! Liveness under load: once a fault has ended and the links have room, all replicas catch up under one leader.
//!
//! The [check of progress](super::progress) has fast links and no load, so it cannot see heartbeats that queue behind bulk data.
//! This check runs a second world for that. Its links lose nothing, a batch takes several heartbeats on them, and the load
//! takes less than half of their bandwidth. A follower is cut off for a while, and then the leader crashes with open slots.

use quorumbench_config::spec::ReadsMode;
use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::{Feature, NodeId, PeerSet};

use super::checked_protocol::CheckedProtocol;
use super::checks::{Violation, property};
use super::client::SimClientOptions;
use super::replica::Replica;
use super::swarm::{Scenario, ScenarioOverrides, SimCluster};
use super::variant::Variant;
use super::world::World;

impl<P: CheckedProtocol> World<P> {
    /// Returns the second world of a seed that drew narrow links and partitions, if its cluster can do without any one replica.
    pub(super) fn for_recovery(&mut self) -> Option<Self> {
        let strengths = self.scenario.strengths;
        if strengths[SimFault::Bandwidth] == 0
            || strengths[SimFault::Partition] == 0
            || P::FEATURES.contains(&Feature::FastLinks)
        {
            return None;
        }
        let mut world = Self::new(scenario::<P>(&self.scenario), Variant::PLAIN, self.replicas[0].guest.as_ref(), None);
        let all = PeerSet::first(world.replicas.len());
        let suffice = |nodes| match &self.referee {
            Some(referee) => referee.byzantine().is_empty() && referee.suffice(nodes),
            None => world.suffice(nodes),
        };
        if !all.iter().all(|id| suffice(all.without(id))) {
            return None;
        }
        world.network.narrow_nodes = all.len();
        // A slot of several batches would take longer on a link than any protocol can bear.
        world.replicas.iter_mut().for_each(Replica::stop_batching);
        // So would a batch that crosses several such links.
        world.replicas.iter_mut().for_each(Replica::stop_relaying);
        std::mem::swap(&mut world.trace, &mut self.trace);
        Some(world)
    }

    /// Cuts a follower off, and then crashes the leader if the seed `has_crashes`. The cluster must recover from each.
    pub(super) fn run_recovery(&mut self, has_crashes: bool) -> Result<(), Violation> {
        let all = PeerSet::first(self.replicas.len());
        self.wait(SETTLING_TIMEOUTS)?;
        let follower = NodeId((self.present_leader().0 + 1) % self.scenario.cluster.voters() as u32);
        for other in all.iter() {
            self.network.cut(follower, other);
            self.network.cut(other, follower);
        }
        self.wait(PARTITION_TIMEOUTS)?;
        self.network.join_all();
        self.await_recovery(&format!("the partition of {follower}"))?;
        if !has_crashes {
            return Ok(());
        }

        // A leader that hears no acknowledgements leaves open slots behind.
        let leader = self.present_leader();
        all.iter().for_each(|other| self.network.cut(other, leader));
        self.wait(2)?;
        self.crash_for(leader, SETTLING_TIMEOUTS * self.scenario.cluster.election_timeout_ns, SimFault::Crash);
        self.network.join_all();
        self.await_recovery(&format!("the crash of {leader}"))
    }

    /// Waits until the cluster commits new slots, and every replica has those that were committed a moment ago.
    fn await_recovery(&mut self, fault: &str) -> Result<(), Violation> {
        let leaders = self.checks[0].leaders();
        for _ in 0..MAX_TIMEOUTS / SETTLING_TIMEOUTS {
            let chosen = self.checks[0].chosen();
            self.wait(SETTLING_TIMEOUTS)?;
            let elections = self.checks[0].leaders() - leaders;
            if elections > MAX_ELECTIONS && !P::LEADERLESS {
                let detail = format!("over narrow links, {elections} leaders were elected after {fault}");
                return Err(Violation::new(property::RECOVERY, detail));
            }
            if (0..self.replicas.len()).all(|at| self.checks[0].delivered(at) > chosen) {
                return Ok(());
            }
        }
        let detail =
            format!("over narrow links, not all replicas caught up within {MAX_TIMEOUTS} election timeouts of {fault}");
        Err(Violation::new(property::RECOVERY, detail))
    }

    fn wait(&mut self, election_timeouts: u64) -> Result<(), Violation> {
        self.run_until(self.now + election_timeouts * self.scenario.cluster.election_timeout_ns)
    }

    /// Returns the leader, or replica 0 if there is none.
    fn present_leader(&self) -> NodeId {
        self.replicas.iter().find(|replica| replica.leads()).map_or(NodeId(0), Replica::id)
    }
}

/// Returns a scenario with the replicas of the `first`, without faults, and with narrow links.
fn scenario<P: CheckedProtocol>(first: &Scenario) -> Scenario {
    let timeout_ns = first.cluster.election_timeout_ns;
    let cluster =
        SimCluster { window: 256, commands: 1, payload: PAYLOAD, heartbeat_ns: timeout_ns / 10, ..first.cluster };
    let overrides = ScenarioOverrides {
        cluster: Some(cluster),
        without: SimFault::ALL.to_vec(),
        reads: Some(ReadsMode::Log),
        any_node: Some(false),
        mutant: first.mutant,
        ..ScenarioOverrides::default()
    };
    let mut scenario = Scenario::draw(first.seed, &overrides, &P::ABILITIES);
    let batch_ns = timeout_ns / 4;
    scenario.links.ns_per_kib = batch_ns * 1024 / PAYLOAD as u64;
    scenario.links.backlog_ns = u64::MAX;
    scenario.snapshot_chunk = PAYLOAD;
    scenario.clients = SimClientOptions {
        count: 1,
        keys: 3,
        reads: 0,
        interval_ns: 2 * batch_ns,
        in_flight: 8,
        resend_ns: 4 * timeout_ns,
        ..scenario.clients
    };
    scenario
}

/// Bytes of a value, beside which heartbeats take little of a link.
const PAYLOAD: usize = 8 << 10;
/// Election timeouts in which an idle cluster elects a leader, and a committed slot reaches all replicas.
const SETTLING_TIMEOUTS: u64 = 8;
const PARTITION_TIMEOUTS: u64 = 40;
/// Election timeouts for a recovery. The free bandwidth allows one in less than [`PARTITION_TIMEOUTS`].
const MAX_TIMEOUTS: u64 = 400;
/// Elections that one fault explains: candidates may compete, and a replica that returns may force another.
const MAX_ELECTIONS: usize = 6;
