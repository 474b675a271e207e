//! Checks that the preferred first leader is elected in a cluster without faults.

use quorumbench_protocols::baselines::{Echo, Star};
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::zab::Zab;
use quorumbench_protocols::{Config, Frame, Input, Nanos, NodeId, Outbox, Protocol, Transmit};

const NODES: u32 = 5;

/// A cluster whose frames arrive at once, and whose records are durable at once.
struct Cluster<P> {
    nodes: Vec<P>,
    now: Nanos,
    /// The node that has not started yet, if any.
    absent: Option<usize>,
}

impl<P: Protocol> Cluster<P> {
    fn new(first_leader: Option<NodeId>, seed: u64) -> Self {
        let config = |id| Config { first_leader, ..Config::new(NodeId(id), NODES as usize) };
        let nodes = (0..NODES).map(|id| P::new(&config(id), seed ^ u64::from(id) << 32)).collect();
        Self { nodes, now: Nanos::ZERO, absent: None }
    }

    /// The nodes that have started.
    fn present(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|&node| self.absent != Some(node))
    }

    /// Advances to the next deadline, and delivers all frames that follow from it.
    fn advance(&mut self) {
        let deadlines = self.present().map(|node| self.nodes[node].deadline());
        self.now = self.now.max(deadlines.min().expect("there are nodes"));
        let due: Vec<usize> = self.present().filter(|&node| self.nodes[node].deadline() <= self.now).collect();
        let mut sent = Vec::new();
        due.into_iter().for_each(|node| self.turn(node, Input::Timeout, &mut sent));
        while !sent.is_empty() {
            for Transmit { to, head, body } in std::mem::take(&mut sent) {
                let frame = Frame { head, body };
                to.iter().for_each(|to| self.turn(to.0 as usize, Input::Frame(&frame), &mut sent));
            }
        }
    }

    fn turn(&mut self, node: usize, input: Input<'_>, sent: &mut Vec<Transmit>) {
        if self.absent == Some(node) {
            return;
        }
        let (node, now, mut out) = (&mut self.nodes[node], self.now, Outbox::default());
        node.step(now, input, &mut out).expect("peers are correct");
        node.flush(now, &mut out);
        while let Some(last) = out.records.last().map(|record| record.lsn) {
            out.records.clear();
            node.step(now, Input::Durable(last), &mut out).expect("no frame");
            node.flush(now, &mut out);
        }
        sent.append(&mut out.transmits);
    }

    /// Runs the cluster until all nodes agree on a leader, and returns it.
    fn leader(&mut self) -> NodeId {
        for _ in 0..500 {
            self.advance();
            let mut leaders = self.present().map(|node| self.nodes[node].leader());
            let leader = leaders.next().flatten();
            if let Some(leader) = leader.filter(|_| leaders.all(|each| each == leader)) {
                return leader;
            }
        }
        panic!("nobody is elected")
    }
}

fn leads_first<P: Protocol>() {
    for first in (0..NODES).map(NodeId) {
        for seed in 0..20 {
            assert_eq!(Cluster::<P>::new(Some(first), seed).leader(), first, "seed {seed}");
        }
    }
}

#[test]
fn the_configured_leader_leads_first() {
    leads_first::<Raft>();
    leads_first::<MultiPaxos>();
    leads_first::<Zab>();
    leads_first::<Echo>();
    leads_first::<Star>();
}

fn leads_first_though_it_starts_late<P: Protocol>() {
    for seed in 0..20 {
        let mut cluster = Cluster::<P>::new(Some(NodeId(1)), seed);
        cluster.absent = Some(1);
        let starts = Nanos(4 * Config::new(NodeId(0), 1).election_timeout.0);
        while cluster.present().any(|node| cluster.nodes[node].deadline() < starts) {
            cluster.advance();
        }
        (cluster.now, cluster.absent) = (starts, None);
        assert_eq!(cluster.leader(), NodeId(1), "seed {seed}");
    }
}

#[test]
fn others_wait_for_a_first_leader_that_starts_late() {
    leads_first_though_it_starts_late::<Raft>();
    leads_first_though_it_starts_late::<MultiPaxos>();
    leads_first_though_it_starts_late::<Zab>();
}

fn goes_on_without_its_first_leader<P: Protocol>() {
    for seed in 0..20 {
        let mut cluster = Cluster::<P>::new(Some(NodeId(1)), seed);
        cluster.absent = Some(1);
        assert_ne!(cluster.leader(), NodeId(1), "seed {seed}");
        let timeouts = cluster.now.0 / Config::new(NodeId(0), 1).election_timeout.0;
        assert!((5..9).contains(&timeouts), "seed {seed}: {timeouts} election timeouts");
    }
}

#[test]
fn others_do_not_wait_for_ever() {
    goes_on_without_its_first_leader::<Raft>();
    goes_on_without_its_first_leader::<MultiPaxos>();
    goes_on_without_its_first_leader::<Zab>();
}

#[test]
fn otherwise_chance_decides() {
    let leaders = |leader: fn(u64) -> NodeId| (0..40).map(leader).collect::<std::collections::BTreeSet<_>>().len();
    assert!(leaders(|seed| Cluster::<Raft>::new(None, seed).leader()) > 2);
    assert!(leaders(|seed| Cluster::<MultiPaxos>::new(None, seed).leader()) > 2);
}
