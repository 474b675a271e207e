//! A thread that runs all nodes of one core in turn.
//!
//! Threads that share a core spend up to a third of its time on switching between each other. Nodes are state machines, so one
//! thread can run them all, and a switch is a function call.
//! Sharing a thread helps only while few commands are outstanding.
//!
//! A thread polls for 200 us per node.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Point;
use quorumbench_machines::host;
use quorumbench_machines::process::error::DriveError;
use quorumbench_node::replica::node::NodeStats;
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::cork::Cork;
use quorumbench_transports::idle::Idle;
use quorumbench_transports::{Transport, Wait, combine};

use super::endpoint::Endpoint;
use super::loops;
use super::turns::{RunningClient, RunningNode, RunningReplica};
use crate::cluster::nodes::build::{Incarnations, ReplicaWithLog};
use crate::cluster::nodes::layout;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::meter::Meter;
use crate::cluster::reports::node_report::{NodeReport, Usage};
use crate::cluster::reports::orders::Shared;

/// The thread of one core, which returns the reports of its nodes.
pub(crate) type CoreThread = JoinHandle<Result<Reports, DriveError>>;

type Reports = Vec<(NodeId, NodeReport)>;

/// The parts from which a thread makes a node.
pub(crate) struct NodeParts {
    pub(crate) setup: NodeSetup,
    pub(crate) endpoint: Endpoint,
    pub(crate) shared: Arc<Shared>,
}

/// Starts a thread on each core, and divides the nodes among them.
pub(crate) fn start(point: &Arc<Point>, run: u64, mut nodes: Vec<NodeParts>, control: &Control) -> Vec<CoreThread> {
    let count = host::core_ids().len().min(nodes.len());
    let threads = layout::shared_threads(point, count);
    nodes.shared_sort_by_key(|node| layout::rank(point, node.setup.id()));
    let start = |thread| {
        let size = threads.iter().filter(|&&other| other == thread).count();
        let nodes: Vec<_> = nodes.drain(..size).collect();
        let more = if size > 1 { format!(" +{}", size - 1) } else { String::new() };
        let name = nodes[0].setup.name(point) + &more;
        let (point, control) = (point.clone(), control.clone());
        loops::spawn(name, nodes[0].setup.cpus, move || {
            let tasks = tasks(nodes, &point, run)?;
            control.await_replicas(tasks.iter().filter(|task| !task.load.is_client).count(), point.replica_nodes());
            take_turns(tasks, point.cluster.wait, &control)
        })
    };
    (0..count).map(start).collect()
}

/// Waits for a core's thread and returns the reports of its nodes.
pub(crate) fn join(thread: CoreThread) -> Result<Reports, DriveError> {
    loops::join_unless_panicked(thread)?
}

/// Makes and connects the nodes of the calling thread.
fn tasks(nodes: Vec<NodeParts>, point: &Point, run: u64) -> Result<Vec<Task>, DriveError> {
    let clients = nodes.iter().map(|node| node.setup).filter(|setup| !setup.is_replica(point));
    let clients: Vec<_> = clients.map(|setup| setup.id()).collect();
    let mut tasks = Vec::new();
    for node in nodes {
        let name = node.setup.name(point);
        tasks.push(Task::new(node, point, run, &clients).map_err(DriveError::at(&name))?);
    }
    Ok(tasks)
}

/// Runs the nodes until the point ends.
fn take_turns(mut tasks: Vec<Task>, wait: Wait, control: &Control) -> Result<Reports, DriveError> {
    let names: Vec<_> = tasks.iter().map(|task| task.name.as_str()).collect();
    let names = names.join(", ");
    let mut idle = Idle::new(control.clock(), wait, tasks.len()).map_err(DriveError::at(&names))?;
    let mut meter = Meter::default();
    let mut now = control.clock().now();
    while !control.stopped() {
        let began = now;
        let mut is_idle = true;
        for task in &mut tasks {
            if let Some(ended) = task.turn(now, control).map_err(DriveError::at(&task.name))? {
                (now, is_idle) = (ended, false);
            }
        }
        meter.turn(now, control.window(), || idle.counters(), Default::default);
        if is_idle {
            let deadline = tasks.iter().map(|task| task.deadline).min().unwrap_or(Nanos::NEVER);
            let transports = tasks.iter_mut().map(|task| &mut *task.transport as _);
            idle.wait(now, deadline, transports).map_err(DriveError::at(&names))?;
            now = control.clock().now();
        } else {
            idle.end(began);
        }
    }
    let now = control.clock().now();
    for task in &mut tasks {
        task.node.read_meter(now, &*task.transport);
    }
    meter.turn(now, control.window(), || idle.counters(), Default::default);
    let loads: Vec<_> = tasks.iter().map(|task| task.load).collect();
    let thread = meter.report(NodeStats::default()).usage;
    let reports = tasks.into_iter().zip(divide(thread, &loads)).map(|(task, share)| task.report(share));
    Ok(reports.map(|(id, report)| (id, NodeReport { shared_thread_cpu_ns: Some(thread.cpu_ns), ..report })).collect())
}

/// Divides a thread's CPU time and the cost of its waits among its nodes, in proportion to the durations of their turns.
/// Each of them has waited for a core whenever the thread has.
fn divide(thread: Usage, loads: &[Load]) -> Vec<Usage> {
    let mut shares = Vec::new();
    for node in 0..loads.len() {
        let counters = combine(thread.counters, &thread.counters, |total, _| share(total, loads, node));
        // The clients of one thread are one load generator, which is saturated if they are together.
        let same_role = (0..loads.len()).filter(|&other| loads[other].is_client == loads[node].is_client);
        let busiest_cpu_ns = same_role.map(|other| share(thread.cpu_ns, loads, other)).sum();
        shares.push(Usage { cpu_ns: share(thread.cpu_ns, loads, node), busiest_cpu_ns, counters, ..thread });
    }
    shares
}

/// Returns one node's share of `total`. The shares add up exactly, and are equal if no node was busy.
fn share(total: u64, loads: &[Load], node: usize) -> u64 {
    let [before, upto, all] = [node, node + 1, loads.len()]
        .map(|end| loads[..end].iter().map(|load| u128::from(load.busy_ns.max(1))).sum::<u128>());
    (u128::from(total) * upto / all - u128::from(total) * before / all) as u64
}

/// A node's part in its thread's work.
#[derive(Clone, Copy, Debug)]
struct Load {
    is_client: bool,
    /// The duration of its turns in the window, with receiving and sending.
    busy_ns: u64,
}

/// A node of the thread, with its transport.
struct Task {
    id: NodeId,
    name: String,
    node: Box<dyn RunningNode>,
    transport: Box<dyn Transport>,
    deadline: Nanos,
    load: Load,
}

impl Task {
    /// Makes and connects a node. `clients` are those of the same thread.
    fn new(parts: NodeParts, point: &Point, run: u64, clients: &[NodeId]) -> io::Result<Self> {
        let NodeParts { setup, endpoint, shared } = parts;
        let mut transport = endpoint.join()?;
        let node: Box<dyn RunningNode> = if setup.is_replica(point) {
            if !clients.is_empty() {
                transport = Box::new(Cork::new(transport, clients.to_vec()));
            }
            let body = ReplicaWithLog::make(setup, point, run, &Incarnations::default(), &shared.control)?;
            Box::new(RunningReplica::new(point, body, Meter::default(), false, setup.id(), shared))
        } else {
            Box::new(RunningClient::new(point, setup, shared))
        };
        let load = Load { is_client: !setup.is_replica(point), busy_ns: 0 };
        Ok(Self { id: setup.id(), name: setup.name(point), node, transport, deadline: Nanos::ZERO, load })
    }

    /// Takes a turn if there is input or the deadline has come. Returns the time afterwards, unless neither the node nor its
    /// transport had any work.
    fn turn(&mut self, began: Nanos, control: &Control) -> io::Result<Option<Nanos>> {
        let inbox = self.node.inbox();
        let has_worked = self.transport.poll(began, inbox)?;
        if !inbox.is_empty() || began >= self.deadline {
            self.node.turn(control.clock().now(), &mut *self.transport)?;
            self.transport.flush()?;
            self.deadline = self.node.deadline(began);
        } else if !has_worked {
            return Ok(None);
        }
        let ended = control.clock().now();
        if control.window().is_some_and(|window| window.contains(ended)) {
            self.load.busy_ns += ended.saturating_since(began);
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
    use std::cell::Cell;
    use std::rc::Rc;
    use std::time::Duration;

    use quorumbench_node::measure::Window;
    use quorumbench_protocols::Frame;
    use quorumbench_transports::{Clock, Counters, Options, mem};

    use super::*;
    use crate::cluster::reports::control::Begun;

    /// Reports whatever its meter would have read: the CPU time of the whole thread.
    #[derive(Default)]
    struct Metered {
        inbox: Vec<Frame>,
        read_at: Rc<Cell<Option<Nanos>>>,
    }

    impl RunningNode for Metered {
        fn inbox(&mut self) -> &mut Vec<Frame> {
            &mut self.inbox
        }

        fn deadline(&self, _: Nanos) -> Nanos {
            Nanos::ZERO
        }

        fn turn(&mut self, _: Nanos, _: &mut dyn Transport) -> io::Result<()> {
            std::thread::sleep(Duration::from_millis(2));
            Ok(())
        }

        fn read_meter(&mut self, now: Nanos, _: &dyn Transport) {
            self.read_at.set(Some(now));
        }

        fn report(self: Box<Self>) -> NodeReport {
            NodeReport { usage: Usage { cpu_ns: 1000, ..Usage::default() }, ..NodeReport::default() }
        }
    }

    fn task_of(node: Metered, control: &Control) -> Task {
        Task {
            id: NodeId(0),
            name: String::new(),
            node: Box::new(node),
            transport: Box::new(mem::mesh(1, control.clock(), &Options::default()).remove(0)),
            deadline: Nanos::ZERO,
            load: Load { is_client: false, busy_ns: 0 },
        }
    }

    #[test]
    fn a_node_that_gets_no_turn_after_the_window_still_reads_its_meter() {
        let control = Control::new(Clock::start());
        let node = Metered::default();
        let read_at = node.read_at.clone();
        let stopped_at = control.clock().now();
        control.stop();
        take_turns(vec![task_of(node, &control)], Wait::default(), &control).expect("reports");
        assert!(read_at.get() >= Some(stopped_at), "{read_at:?}");
    }

    #[test]
    fn a_node_is_charged_for_its_own_turns_in_the_window_and_not_for_the_whole_thread() {
        let control = Control::new(Clock::start());
        let mut task = task_of(Metered::default(), &control);
        task.turn(control.clock().now(), &control).expect("a turn");
        assert_eq!(task.load.busy_ns, 0, "before the window");
        let window = Window { from: Nanos::ZERO, until: Nanos::NEVER };
        control.begin(Begun { load_from: Nanos::ZERO, window, give_up_at: Nanos::NEVER });
        let began = control.clock().now();
        let ended = task.turn(began, &control).expect("a turn").expect("it was due");
        assert!(task.load.busy_ns >= 2_000_000 && began + task.load.busy_ns == ended, "{:?}", task.load);
        assert_eq!(task.report(Usage { cpu_ns: 300, ..Usage::default() }).1.usage.cpu_ns, 300);
    }

    #[test]
    fn shares_follow_the_turns_and_add_up_to_the_thread() {
        let counters = Counters { syscalls: 7, polling_cpu_ns: 50, ..Counters::default() };
        let thread = Usage { cpu_ns: 1001, busiest_cpu_ns: 1001, core_wait_ns: Some(9), counters };
        for (busy_ns, cpu_ns) in [([600, 300, 100], [600, 300, 101]), ([0, 0, 0], [333, 334, 334])] {
            let shares = divide(thread, &[0, 1, 2].map(|node| Load { is_client: node > 0, busy_ns: busy_ns[node] }));
            assert_eq!(shares[1].busiest_cpu_ns, cpu_ns[1] + cpu_ns[2], "both clients");
            assert_eq!(shares.iter().map(|share| share.cpu_ns).collect::<Vec<_>>(), cpu_ns);
            let sum = shares.into_iter().fold(Usage::default(), Usage::plus);
            assert_eq!(Usage { busiest_cpu_ns: 1001, ..sum }, thread);
        }
    }
}
