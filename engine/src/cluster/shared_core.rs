//! A thread that runs all nodes of one core in turn.
//!
//! Threads that share a core spend up to a third of its time on switching between each other. Nodes are state machines, so one
//! thread can run them all, and a switch is a function call.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::cork::Cork;
use quorumbench_transports::idle::Idle;
use quorumbench_transports::{Transport, Wait, combine};

use super::build::{Incarnations, ReplicaWithLog};
use super::control::Control;
use super::endpoint::Endpoint;
use super::loops;
use super::meter::Meter;
use super::node_report::{NodeReport, Usage};
use super::orders::Shared;
use super::setup::NodeSetup;
use super::turns::{RunningClient, RunningNode, RunningReplica};
use crate::host;
use crate::replica::node::NodeStats;
use crate::spec::Point;

/// The thread of one core, which returns the reports of its nodes.
pub(super) type SharedCore = JoinHandle<io::Result<Vec<(NodeId, NodeReport)>>>;

/// The parts from which a thread makes a node.
pub(super) struct Blueprint {
    pub(super) setup: NodeSetup,
    pub(super) endpoint: Endpoint,
    pub(super) shared: Arc<Shared>,
}

/// Returns the number of threads that the nodes of `point` share on this machine; `None` if each has its own.
pub(crate) fn shared_threads(point: &Point, has_faults: bool) -> Option<usize> {
    let cores = host::core_ids().len();
    (!has_faults && point.shares_threads(cores)).then_some(cores)
}

/// Starts a thread on each core, and divides `nodes` among them, which has the replicas first.
pub(super) fn start(point: &Arc<Point>, run: u64, mut nodes: Vec<Blueprint>, control: &Control) -> Vec<SharedCore> {
    // Clients come next to the first leader: in a closed loop each works while the other waits. The followers work at the
    // same time as the leader, so they get the other cores.
    nodes.rotate_right(point.load.clients);
    let cores = host::core_ids();
    let sizes = sizes(nodes.len(), cores.len());
    let start = |(core, size)| {
        let nodes: Vec<_> = nodes.drain(..size).collect();
        let more = if size > 1 { format!(" +{}", size - 1) } else { String::new() };
        let name = nodes[0].setup.name(point) + &more;
        let (point, control) = (point.clone(), control.clone());
        loops::spawn(name, Some(core), move || {
            let clients = nodes.iter().map(|node| node.setup).filter(|setup| !setup.is_replica(&point));
            let clients: Vec<_> = clients.map(|setup| setup.id()).collect();
            let members = nodes.into_iter().map(|node| Member::new(node, &point, run, &clients));
            take_turns(members.collect::<io::Result<_>>()?, point.cluster.wait, &control)
        })
    };
    cores.into_iter().zip(sizes).filter(|&(_, size)| size > 0).map(start).collect()
}

/// Returns the number of nodes on each core. The first cores get fewer, because the leader has the most work.
fn sizes(nodes: usize, cores: usize) -> impl Iterator<Item = usize> {
    (0..cores).map(move |core| (nodes + core) / cores)
}

/// Runs the nodes until the point ends.
fn take_turns(mut members: Vec<Member>, wait: Wait, control: &Control) -> io::Result<Vec<(NodeId, NodeReport)>> {
    let mut idle = Idle::new(control.clock(), wait, members.len())?;
    let mut meter = Meter::default();
    let mut now = control.clock().now();
    while !control.stopped() {
        let began = now;
        let mut is_idle = true;
        for member in &mut members {
            if let Some(ended) = member.turn(now, control)? {
                (now, is_idle) = (ended, false);
            }
        }
        meter.turn(now, control.window(), || idle.counters(), Default::default);
        if is_idle {
            let deadline = members.iter().map(|member| member.deadline).min().unwrap_or(Nanos::NEVER);
            idle.wait(now, deadline, members.iter_mut().map(|member| &mut *member.transport as _))?;
            now = control.clock().now();
        } else {
            idle.end(began);
        }
    }
    let busy_ns: Vec<_> = members.iter().map(|member| member.busy_ns).collect();
    let shares = divide(meter.report(NodeStats::default()).usage, &busy_ns);
    Ok(members.into_iter().zip(shares).map(|(member, share)| member.report(share)).collect())
}

/// Divides a thread's CPU time and the cost of its waits among its nodes, in proportion to the durations of their turns.
/// Each of them has waited for a core whenever the thread has.
fn divide(thread: Usage, busy_ns: &[u64]) -> Vec<Usage> {
    // Equal shares if no node was busy.
    let weight = |nodes: &[u64]| nodes.iter().map(|&ns| u128::from(ns.max(1))).sum::<u128>();
    let usage = |node: usize| {
        let part = |total: u64, nodes: usize| (u128::from(total) * weight(&busy_ns[..nodes]) / weight(busy_ns)) as u64;
        let share = |total: u64| part(total, node + 1) - part(total, node);
        let counters = combine(thread.counters, &thread.counters, |total, _| share(total));
        Usage { cpu_ns: share(thread.cpu_ns), busiest_cpu_ns: share(thread.cpu_ns), counters, ..thread }
    };
    (0..busy_ns.len()).map(usage).collect()
}

/// A node of the thread, with its transport.
struct Member {
    id: NodeId,
    node: Box<dyn RunningNode>,
    transport: Box<dyn Transport>,
    deadline: Nanos,
    /// The duration of its turns in the window, with receiving and sending.
    busy_ns: u64,
}

impl Member {
    /// Makes and connects a node, on the thread that will run it and `clients`.
    fn new(blueprint: Blueprint, point: &Point, run: u64, clients: &[NodeId]) -> io::Result<Self> {
        let Blueprint { setup, endpoint, shared } = blueprint;
        let mut transport = endpoint.join()?;
        let node: Box<dyn RunningNode> = if setup.is_replica(point) {
            if !clients.is_empty() {
                transport = Box::new(Cork::new(transport, clients.to_vec()));
            }
            let body = ReplicaWithLog::make(setup, point, run, &Incarnations::default())?;
            Box::new(RunningReplica::new(body, Meter::default(), false, setup.id(), shared))
        } else {
            Box::new(RunningClient::new(point, setup, shared))
        };
        Ok(Self { id: setup.id(), node, transport, deadline: Nanos::ZERO, busy_ns: 0 })
    }

    /// Takes a turn if there is input or the deadline has come, and returns the time after it.
    fn turn(&mut self, began: Nanos, control: &Control) -> io::Result<Option<Nanos>> {
        let inbox = self.node.inbox();
        self.transport.poll(began, inbox)?;
        if inbox.is_empty() && began < self.deadline {
            return Ok(None);
        }
        self.node.turn(control.clock().now(), &mut *self.transport)?;
        self.transport.flush()?;
        let ended = control.clock().now();
        self.deadline = self.node.deadline(ended);
        if control.window().is_some_and(|window| window.contains(ended)) {
            self.busy_ns += ended.saturating_since(began);
        }
        Ok(Some(ended))
    }

    /// Returns the node's report with its `share` of the thread: its own meter read the whole thread's CPU time.
    fn report(self, share: Usage) -> (NodeId, NodeReport) {
        let report = self.node.report();
        let counters = report.usage.counters.plus(share.counters);
        (self.id, NodeReport { usage: Usage { counters, ..share }, ..report })
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_transports::Counters;

    use super::*;

    #[test]
    fn nodes_are_divided_evenly_and_the_first_cores_get_fewer() {
        let of = |nodes, cores| sizes(nodes, cores).collect::<Vec<_>>();
        assert_eq!([of(4, 1), of(4, 2), of(4, 3), of(9, 2)], [vec![4], vec![2, 2], vec![1, 1, 2], vec![4, 5]]);
    }

    #[test]
    fn shares_follow_the_turns_and_add_up_to_the_thread() {
        let counters = Counters { syscalls: 7, polling_cpu_ns: 50, ..Counters::default() };
        let thread = Usage { cpu_ns: 1001, busiest_cpu_ns: 1001, core_wait_ns: Some(9), counters };
        for (busy_ns, cpu_ns) in [([600, 300, 100], [600, 300, 101]), ([0, 0, 0], [333, 334, 334])] {
            let shares = divide(thread, &busy_ns);
            assert_eq!(shares.iter().map(|share| share.cpu_ns).collect::<Vec<_>>(), cpu_ns);
            let sum = shares.into_iter().fold(Usage::default(), Usage::plus);
            assert_eq!(Usage { busiest_cpu_ns: 1001, ..sum }, thread);
        }
    }
}
