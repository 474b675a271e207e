//! The clients of a system that are threads of one process: the conductor's, or that of a host for clients.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use quorumbench_harness::cluster::nodes::setup::NodeSetup;
use quorumbench_harness::cluster::real::loops;
use quorumbench_harness::cluster::reports::node_report::NodeReport;
use quorumbench_harness::cluster::reports::orders::{Order, Shared};
use quorumbench_machines::host::NodeCpus;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::error::DriveError;
use quorumbench_protocols::NodeId;
use quorumbench_transports::Transport;
use serde::{Deserialize, Serialize};

use super::gateway::Gateway;
use super::service::Service;

#[derive(Default)]
pub(super) struct ClientThreads(Vec<ClientThread>);

struct ClientThread {
    id: NodeId,
    thread: JoinHandle<io::Result<NodeReport>>,
    shared: Arc<Shared>,
}

/// The faults in progress, as far as clients need to know them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FaultState {
    pub(super) has_link_fault: bool,
    pub(super) is_stopping: bool,
    /// For each client, the members that it cannot reach, as bits; empty unless the members are on hosts.
    pub(super) unreachable: Vec<u64>,
}

impl ClientThreads {
    /// Starts a client. `latency` is the usual time of a command.
    pub(super) fn start(
        &mut self,
        service: &Arc<Service>,
        mut setup: NodeSetup,
        latency: Duration,
        network: &Network,
    ) -> io::Result<()> {
        let point = &mut service.point.clone();
        // A command that takes as long as usual is not to be sent again.
        point.load.resend = point.load.resend.max(2 * latency);
        // The gateway keeps the history.
        let is_checked = std::mem::take(&mut setup.record.trace);
        let (shared, service) = (Shared::new(point, setup, service.control.clone()), service.clone());
        let join = move || {
            Ok(Box::new(Gateway::new(service, setup.id(), setup.seed, is_checked, setup.record.timeline))
                as Box<dyn Transport>)
        };
        let body = loops::client_body(point, setup, join, shared.clone());
        let name = format!("{}, {}", point.cluster.protocol, setup.name(point));
        let thread = network.at(setup.id(), || loops::spawn(name, NodeCpus::default(), body))?;
        self.0.push(ClientThread { id: setup.id(), thread, shared });
        Ok(())
    }

    /// Passes an order on, if that client is among these.
    pub(super) fn order(&self, id: NodeId, order: Order) {
        self.0.iter().filter(|client| client.id == id).for_each(|client| client.shared.orders.send(order));
    }

    /// Fails if a client has.
    pub(super) fn check(&mut self) -> Result<(), DriveError> {
        let ended = self.0.iter().position(|client| client.thread.is_finished());
        ended.map_or(Ok(()), |index| loops::join(self.0.remove(index).thread).map(drop))
    }

    /// Waits for all clients, which the control must have stopped.
    pub(super) fn join(&mut self) -> Result<Vec<(NodeId, NodeReport)>, DriveError> {
        let reports: Vec<_> = self.0.drain(..).map(|client| Ok((client.id, loops::join(client.thread)?))).collect();
        reports.into_iter().collect()
    }
}

impl Service {
    /// Tells the clients of this process that a fault begins or ends now.
    pub(super) fn note_fault(&self, state: &FaultState) {
        self.unreachable.iter().zip(&state.unreachable).for_each(|(own, &bits)| own.store(bits, Ordering::Relaxed));
        let mut recovery = self.recovery.lock();
        recovery.note_fault(self.control.clock().now(), state.has_link_fault);
        recovery.is_stopping = state.is_stopping;
    }

    /// Notes that the run keeps a member down, or no longer does.
    pub(super) fn set_killed(&self, member: usize, is_killed: bool) {
        self.board.lock().members[member].is_killed = is_killed;
        if is_killed {
            self.note(member, Err(io::ErrorKind::ConnectionRefused.into()));
        }
    }
}
