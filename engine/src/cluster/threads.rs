//! A cluster in one process: starts, kills, restarts and joins the threads of its nodes.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use quorumbench_protocols::NodeId;

use super::build::ReplicaWithLog;
use super::control::{Begun, Control, EventKind};
use super::endpoint::{self, Endpoint, EndpointConfig, Shaped};
use super::faults::FaultTarget;
use super::log::LogFolder;
use super::loops::{self, ClientEnd, ReplicaEnd};
use super::meter::Meter;
use super::orders::{AppliedSlots, Order, Orders, ReplicaStatus, Shared};
use super::outcome::ClusterReport;
use super::running::Cluster;
use super::setup::NodeSetup;
use crate::check::witness::ReplicaTrace;
use crate::packets::Network;
use crate::process::error::DriveError;
use crate::process::ports::ReservedPort;
use crate::spec::{Durability, Point};

/// A cluster with its clients, one thread for each node.
pub(super) struct Threads {
    control: Control,
    replicas: Vec<ReplicaThread>,
    clients: Vec<Option<JoinHandle<io::Result<ClientEnd>>>>,
    client_orders: Vec<Arc<Orders>>,
    /// Network that the nodes are in.
    network: Network,
    /// Ports reserved for replicas that restart; none on `mem`.
    _ports: Vec<ReservedPort>,
    /// Removed last, when no thread writes to it any more.
    logs: Option<LogFolder>,
}

struct ReplicaThread {
    setup: NodeSetup,
    point: Arc<Point>,
    run: u64,
    /// Number of earlier lives.
    life: u64,
    /// Settings of its socket endpoint; `None` on `mem`, whose endpoint is kept instead.
    place: Option<EndpointConfig>,
    shared: Shared,
    state: State,
    /// Slots delivered in earlier lives, which only the log remembers; `None` if no log was kept or the replica never died.
    reached: Option<AppliedSlots>,
    /// Commands applied in earlier lives, if traces are kept. The restarted replica has forgotten them, but clients may have
    /// seen their effects, so they are verified too.
    past: Vec<ReplicaTrace>,
}

enum State {
    Running(JoinHandle<io::Result<ReplicaEnd>>),
    Down(Box<ReplicaEnd>),
    /// The thread failed; the error was returned by [`ReplicaThread::wait`].
    Failed,
}

impl Threads {
    /// Starts every thread of `point`.
    pub(super) fn start(
        point: &Point,
        setups: &[NodeSetup],
        control: &Control,
        network: Network,
    ) -> Result<Self, DriveError> {
        let run = endpoint::fresh_run();
        let (control, shared_point) = (control.clone(), Arc::new(point.clone()));
        let logs = LogFolder::of(point, run);
        let failed = |source| DriveError::Transport { node: point.cluster.transport.name().into(), source };
        let (held, endpoints) = endpoint::endpoints(point, run, control.clock(), &network).map_err(failed)?;
        let (replicas, clients) = (Vec::new(), Vec::new());
        let mut cluster = Self {
            control: control.clone(),
            replicas,
            clients,
            client_orders: Vec::new(),
            network,
            _ports: held,
            logs,
        };
        for (&setup, (endpoint, place)) in setups.iter().zip(endpoints) {
            let shaped = Shaped::of(point, setup, control.clock());
            if setup.is_replica(point) {
                let shared = Shared {
                    control: control.clone(),
                    orders: Arc::default(),
                    status_slot: setup.record.timeline.then(Arc::default),
                    trace_buffer: None,
                    stats_slot: None,
                    nodes: setups.len(),
                    shaped,
                };
                let point = shared_point.clone();
                let (state, reached, past) = (State::Failed, None, Vec::new());
                let mut thread = ReplicaThread { setup, point, run, life: 0, place, shared, state, reached, past };
                thread.run(thread.body(), Meter::default(), false, endpoint, &cluster.network)?;
                cluster.replicas.push(thread);
            } else {
                let (client, pace, control) = (setup.client(point), setup.pace(point), control.clone());
                let orders = Arc::<Orders>::default();
                cluster.client_orders.push(orders.clone());
                let body = move || loops::run_client(client, pace, endpoint, shaped.as_ref(), &orders, &control);
                let thread = spawn(setup, setup.name(point), body, &cluster.network)?;
                cluster.clients.push(Some(thread));
            }
        }
        Ok(cluster)
    }
}

impl Cluster for Threads {
    fn control(&self) -> &Control {
        &self.control
    }

    fn begin(&mut self, begun: Begun) {
        self.control.begin(begun);
        self.network.begin(begun.window);
    }

    fn check(&mut self) -> Result<(), DriveError> {
        for thread in &mut self.replicas {
            if matches!(&thread.state, State::Running(handle) if handle.is_finished()) {
                thread.wait()?;
            }
        }
        let ended = self.clients.iter().flatten().filter(|client| client.is_finished()).count();
        if ended > self.control.clients_finished() {
            for client in &mut self.clients {
                if client.as_ref().is_some_and(JoinHandle::is_finished) {
                    client.take().map(loops::join).transpose()?;
                }
            }
        }
        self.network.check()
    }

    fn end(mut self: Box<Self>) -> Result<ClusterReport, DriveError> {
        self.control.stop();
        let (mut outcome, mut ended) = (Ok(()), ClusterReport::default());
        for thread in &mut self.replicas {
            outcome = outcome.and(thread.wait());
            if let State::Down(end) = &mut thread.state {
                let traces = end.replica.take_traces().into_iter().chain(thread.past.drain(..));
                ended.add_replica(thread.setup.id(), &end.report(), end.meter.timings(), traces);
            }
        }
        for handle in self.clients.drain(..).flatten() {
            match loops::join(handle) {
                Ok(end) => ended.add_client(&end.report(), end.meter.timings(), end.recording, end.traces),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome?;
        ended.add_packets(self.network.end()?);
        Ok(ended)
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.control.stop();
        // The caller has an error already.
        self.replicas.iter_mut().for_each(|thread| drop(thread.wait()));
        self.clients.drain(..).flatten().for_each(|client| drop(loops::join(client)));
        drop(self.logs.take());
    }
}

impl FaultTarget for Threads {
    fn replicas(&self) -> usize {
        self.replicas.len()
    }

    fn leader(&self) -> Option<usize> {
        self.control.leader().map(|leader| leader.0 as usize)
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        self.replicas[index].shared.status_slot.as_ref().map(|status_slot| status_slot.read())
    }

    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        let thread = &mut self.replicas[index];
        thread.shared.orders.send(Order::Die);
        thread.wait()
    }

    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        let thread = &mut self.replicas[index];
        let State::Down(end) = std::mem::replace(&mut thread.state, State::Failed) else { return Ok(()) };
        let ReplicaEnd { mut replica, mut meter, endpoint, led } = *end;
        let endpoint = match (endpoint, &thread.place) {
            (Some(endpoint), _) => endpoint,
            (None, Some(place)) => {
                let id = thread.setup.id();
                let listener = self.network.at(id, || place.rebind()).flatten();
                place.endpoint(Some(listener.map_err(|source| DriveError::Transport { node: name(id), source })?))
            }
            (None, None) => unreachable!("a replica sits among rings or sockets"),
        };
        self.control.note(EventKind::Restarted, thread.setup.id());
        thread.life += 1;
        if thread.point.storage.durability == Durability::None {
            thread.run(move || Ok(ReplicaWithLog { replica, log: None }), meter, led, endpoint, &self.network)
        } else {
            meter.carry_stats(replica.stats());
            thread.reached.get_or_insert_default().add(&replica.applied_slots());
            thread.past.extend(replica.take_traces());
            thread.run(thread.body(), meter, false, endpoint, &self.network)
        }
    }

    fn order(&mut self, index: usize, order: Order) {
        match index.checked_sub(self.replicas.len()) {
            None => self.replicas[index].shared.orders.send(order),
            Some(client) => self.client_orders[client].send(order),
        }
    }
}

impl ReplicaThread {
    /// Returns the function that makes the replica for this life.
    fn body(&self) -> impl FnOnce() -> io::Result<ReplicaWithLog> + Send + 'static {
        let Self { setup, run, life, .. } = *self;
        let (point, reached) = (self.point.clone(), self.reached.clone());
        move || ReplicaWithLog::make(setup, &point, run, life, reached.as_ref())
    }

    fn run(
        &mut self,
        body: impl FnOnce() -> io::Result<ReplicaWithLog> + Send + 'static,
        meter: Meter,
        led: bool,
        endpoint: Endpoint,
        network: &Network,
    ) -> Result<(), DriveError> {
        let (id, shared) = (self.setup.id(), self.shared.clone());
        let body = move || loops::run_replica(body()?, meter, led, endpoint, id, &shared);
        self.state = State::Running(spawn(self.setup, name(id), body, network)?);
        Ok(())
    }

    /// Waits until the thread has ended.
    fn wait(&mut self) -> Result<(), DriveError> {
        match std::mem::replace(&mut self.state, State::Failed) {
            State::Running(handle) => self.state = State::Down(Box::new(loops::join(handle)?)),
            ended => self.state = ended,
        }
        Ok(())
    }
}

/// Starts a node's thread in the node's network.
fn spawn<T: Send + 'static>(
    setup: NodeSetup,
    name: String,
    body: impl FnOnce() -> io::Result<T> + Send + 'static,
    network: &Network,
) -> Result<JoinHandle<io::Result<T>>, DriveError> {
    let spawned = network.at(setup.id(), || loops::spawn(name.clone(), setup.core, body));
    spawned.map_err(|source| DriveError::Transport { node: name, source })
}

fn name(id: NodeId) -> String {
    format!("replica {}", id.0)
}
