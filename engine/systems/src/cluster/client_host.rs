//! The process `quorumbench clients`, which runs the clients of a system on one host, with their drivers.
//!
//! It asks the members for their status itself, as a client library does. It is a child of the host's agent, and ends with it.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::spec::{DescriptionFile, Placement, Point};
use quorumbench_config::threading::spawn_named;
use quorumbench_harness::cluster::nodes::setup::NodeSetup;
use quorumbench_harness::cluster::reports::control::{Begun, Conductor, Control, Notice};
use quorumbench_harness::cluster::reports::node_report::NodeReport;
use quorumbench_harness::cluster::reports::orders::Order;
use quorumbench_harness::cluster::reports::system::{RecordedOperation, RequestCounts, TrialFindings};
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::child::{self, ChildError};
use quorumbench_node::measure::live::Snapshot;
use quorumbench_node::measure::{Past, Staleness};
use quorumbench_node::replica::trace::ReplicaTrace;
use quorumbench_protocols::NodeId;
use quorumbench_transports::Clock;
use serde::{Deserialize, Serialize};

use super::clients::{ClientThreads, FaultState};
use super::members::{Drivers, THROUGH_DRIVER, addresses_in};
use super::service::Service;
use super::staleness::StalenessReaders;
use crate::adapter::ClusterPlan;
use crate::info::SystemInfo;

pub(super) const SUBCOMMAND: &str = "clients";

/// The message that follows the description of the system, if that has one. It is sent in pieces.
#[derive(Serialize, Deserialize)]
pub(super) struct Assignment {
    pub(super) point: Point,
    pub(super) setups: Vec<NodeSetup>,
    pub(super) plan: ClusterPlan,
    pub(super) names: Vec<String>,
    pub(super) run: u64,
    pub(super) epoch_ns: u64,
    pub(super) trial: TrialFindings,
    pub(super) has_auto_pool: bool,
    pub(super) first_versions: Vec<(u64, u64)>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum ToClients {
    Begin(Begun),
    Order(NodeId, Order),
    Fault(FaultState),
    Killed(usize, bool),
    Stop,
}

#[derive(Serialize, Deserialize)]
pub(super) enum FromClients {
    /// The clients have started.
    Started,
    Notice(Notice),
    Past(Box<Past>),
    Seen(Snapshot),
    /// A client waits, so the conductor should ask the members more often too.
    Hurry,
    /// The error that has stopped the load.
    Failed(String),
    /// The [`HostReport`] follows, in pieces.
    Ended,
}

/// The results of a host's clients.
#[derive(Serialize, Deserialize)]
pub(super) struct HostReport {
    pub(super) nodes: Vec<(NodeId, NodeReport)>,
    pub(super) history: Vec<RecordedOperation>,
    pub(super) foreign_values: Vec<(u64, Vec<u8>)>,
    pub(super) counts: RequestCounts,
    pub(super) last_error: Option<String>,
    pub(super) staleness: Option<Staleness>,
    /// The CPU time of the drivers in the window, and that of their busiest thread.
    pub(super) driver_ns: Option<[u64; 2]>,
}

#[derive(Debug)]
struct ToConductor(Outlet);

impl Conductor for ToConductor {
    fn notice(&self, notice: Notice) {
        // The conductor sees the elections itself.
        if !matches!(notice, Notice::Event { .. }) {
            let _ = self.0.send(&FromClients::Notice(notice));
        }
    }

    fn past(&self, past: Past) {
        let _ = self.0.send(&FromClients::Past(Box::new(past)));
    }

    fn traces(&self, _: &[ReplicaTrace]) {}
}

/// Runs the clients that the run at the other end of standard input assigns.
pub fn clients() -> Result<(), ChildError> {
    let setting = ["cluster.placement", Placement::Hosts.name()];
    let by_hand = || ChildError::ByHand { subcommand: SUBCOMMAND, setting };
    let stream = child::parent()?.ok_or_else(by_hand)?;
    child::set_program("/proc/self/exe");
    let outlet = Outlet::new(stream.try_clone()?);
    let mut inlet = Inlet::new(stream);
    let Ok(Some(description)) = inlet.receive::<Option<DescriptionFile>>() else { return Err(by_hand()) };
    description.as_ref().map(DescriptionFile::register).transpose().map_err(|_| ChildError::Failed)?;
    let Ok(Some(assignment)) = inlet.receive_in_pieces() else { return Err(by_hand()) };
    inlet.wait_for_ever();
    serve(assignment, inlet, &outlet).map_err(|error| {
        // If the run cannot be told, it has ended.
        let _ = outlet.send(&FromClients::Failed(error.to_string()));
        ChildError::Failed
    })
}

fn serve(assignment: Assignment, mut inlet: Inlet, outlet: &Outlet) -> io::Result<()> {
    let (queue, messages) = mpsc::channel();
    spawn_named("orders", move || {
        while let Ok(Some(message)) = inlet.receive::<ToClients>() {
            let _ = queue.send(message);
        }
    })?;
    let (setups, latency) = (assignment.setups.clone(), assignment.trial.warm_up.latency);
    let (service, mut drivers) = connect(assignment, outlet)?;
    let (control, network) = (&service.control, &Network::default());
    let (mut clients, mut staleness) = (ClientThreads::default(), StalenessReaders::default());
    // The writes of another host would replace the samples unseen.
    if setups.len() == service.point.load.clients {
        staleness.start(&service, network)?;
    }
    setups.iter().try_for_each(|&setup| clients.start(&service, setup, latency, network))?;
    outlet.send(&FromClients::Started)?;
    let (mut readings, mut has_failed) = (Vec::new(), false);
    while !control.stopped() {
        match messages.recv_timeout(LOOK) {
            Ok(ToClients::Begin(begun)) => control.begin(begun),
            Ok(ToClients::Order(client, order)) => clients.order(client, order),
            Ok(ToClients::Fault(state)) => service.note_fault(&state),
            Ok(ToClients::Killed(member, is_killed)) => service.set_killed(member, is_killed),
            Ok(ToClients::Stop) => control.stop(),
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
            Err(RecvTimeoutError::Timeout) => {
                clients.check().map_err(io::Error::other)?;
                control.live.iter().try_for_each(|live| outlet.send(&FromClients::Seen(live.read())))?;
            }
        }
        if let Some(drivers) = &mut drivers {
            drivers.check()?;
            let edges = control.window().map(|window| [window.from, window.until]);
            if edges
                .and_then(|edges| edges.get(readings.len()).copied())
                .is_some_and(|edge| control.clock().now() >= edge)
            {
                readings.push(drivers.read());
            }
        }
        if service.is_hurried() {
            outlet.send(&FromClients::Hurry)?;
        }
        if let Some(error) = service.failure().filter(|_| !has_failed) {
            has_failed = true;
            outlet.send(&FromClients::Failed(error.to_string()))?;
        }
    }
    let report = HostReport {
        nodes: clients.join().map_err(io::Error::other)?,
        history: std::mem::take(&mut service.history.lock()),
        foreign_values: service.foreign_values.lock().iter().map(|(hash, value)| (*hash, value.to_vec())).collect(),
        counts: *service.counts.lock(),
        last_error: service.last_error.lock().clone(),
        staleness: staleness.end(),
        driver_ns: if let [before, after] = &readings[..] { Some(after.since(before)) } else { None },
    };
    service.close();
    outlet.send(&FromClients::Ended)?;
    outlet.send_in_pieces(&report)
}

/// Starts the drivers, and waits until each member has told its status.
fn connect(assignment: Assignment, outlet: &Outlet) -> io::Result<(Arc<Service>, Option<Drivers>)> {
    let Assignment { point, setups, plan, names, run, epoch_ns, trial, has_auto_pool, first_versions } = assignment;
    let info = SystemInfo::of(point.cluster.protocol).ok_or(io::ErrorKind::InvalidInput)?;
    let network = &Network::default();
    let mut control = Control::remote(Clock::since(epoch_ns), ToConductor(outlet.clone()));
    control.live = setups[0].record.live.then(Arc::default);
    let mut drivers = Drivers::of(&point, info, run, setups.len(), network)?;
    let mut addresses = addresses_in(&plan, &names)?;
    drivers.iter().for_each(|drivers| drivers.route(&mut addresses, THROUGH_DRIVER));
    let mut service = Service::new(&point, info, addresses, run, &control);
    service.settings = service.settings.with_plan(&plan);
    service.clients = setups.iter().map(NodeSetup::id).collect();
    service.has_auto_pool = has_auto_pool;
    service.lost_after = trial.warm_up.lost_after.map(Into::into).unwrap_or_default();
    service.first_versions.get_mut().extend(first_versions);
    if let Some(drivers) = &mut drivers {
        service.settings.drivers.clone_from(&drivers.addresses);
        if trial.needs_free_ports {
            drivers.release_ports();
        }
        drivers.start(&service.settings, network)?;
    }
    let service = Arc::new(service);
    for member in 0..names.len() {
        let service = service.clone();
        spawn_named(format!("status {member}"), move || service.poll(member))?;
    }
    let began = Instant::now();
    while service.entry().0.is_none()
        || service.board.lock().serving().count() < names.len()
        || drivers.as_ref().is_some_and(|it| !it.listen(network))
    {
        drivers.as_mut().map_or(Ok(()), Drivers::check)?;
        if began.elapsed() > START_PATIENCE {
            let why = service
                .board
                .lock()
                .members
                .iter()
                .find_map(|member| member.error.as_ref().map(|error| format!(": {error}")));
            return Err(io::Error::other(format!("its clients do not reach all members{}", why.unwrap_or_default())));
        }
        service.hurry();
        thread::sleep(LOOK);
    }
    service.guard.admit_open_requests()?;
    Ok((service, drivers))
}

/// The time between two checks of the clients.
const LOOK: Duration = Duration::from_millis(20);
const START_PATIENCE: Duration = Duration::from_secs(60);
