//! A node's own process: receives its assignment, joins the other nodes, and reports its results.

use std::ffi::CString;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem, process, thread};

use quorumbench_config::spec::Placement;
use quorumbench_config::text::console::exit;
use quorumbench_config::threading::spawn_named;
use quorumbench_machines::host;
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::child::{self, ChildError};
use quorumbench_machines::process::ports;
use quorumbench_transports::Clock;

use super::message::{Assignment, NodeFailure, ToConductor, ToNode, send_applied, send_pieces};
use crate::check::witness::ClientTrace;
use crate::cluster::nodes::build::ReplicaWithLog;
use crate::cluster::real::loops;
use crate::cluster::real::turns::{RunningNode, RunningReplica};
use crate::cluster::reports::control::Control;
use crate::cluster::reports::meter::Meter;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{ReplicaStatus, Shared, StatsSlot};

/// Runs the node that the run at the other end of standard input assigns.
///
/// # Errors
/// [`ChildError`].
pub fn node() -> Result<(), ChildError> {
    let setting = ["cluster.placement", Placement::Processes.name()];
    let by_hand = || ChildError::ByHand { subcommand: child::NODE, setting };
    let stream = child::parent()?.ok_or_else(by_hand)?;
    let outlet = Outlet::new(stream.try_clone()?);
    // If nobody receives this, no assignment will arrive either.
    let _ = outlet.send(&ToConductor::Attached);
    let mut inlet = Inlet::new(stream);
    let Ok(Some(ToNode::Assignment(assignment))) = inlet.receive() else { return Err(by_hand()) };
    inlet.wait_for_ever();
    // The name is shown by `top` and `ps`.
    let _ = rustix::thread::set_name(&CString::new(assignment.setup.name(&assignment.point)).unwrap_or_default());
    serve(*assignment, &outlet, inlet).map_err(|failure| {
        // If the run cannot be told, it has ended.
        let _ = outlet.send(&ToConductor::Failed(failure));
        ChildError::Failed
    })
}

/// Runs the node from listening to its final report.
fn serve(assignment: Assignment<'_>, outlet: &Outlet, mut inlet: Inlet) -> Result<(), NodeFailure> {
    let Assignment { point, setup, endpoint: config, incarnations, epoch_ns, address } = assignment;
    let point = point.into_owned();
    let listener = address.map(if incarnations.count == 0 { ports::bind } else { ports::bind_again }).transpose()?;
    let clock = Clock::since(epoch_ns);
    let mut control = Control::remote(clock, outlet.clone());
    control.live = setup.record.live.then(Arc::default);
    // All replicas have their keys and their logs before any joins, or the quickest would begin an election.
    let takes_long = point.preloads() || point.storage.durability != quorumbench_config::spec::Durability::None;
    let is_early = setup.is_replica(&point) && incarnations.count == 0 && takes_long;
    let early =
        is_early.then(|| ReplicaWithLog::make(setup, &point, config.run, &incarnations, &control)).transpose()?;
    if listener.is_some() {
        outlet.send(&ToConductor::Listening)?;
    }
    let Some(ToNode::Join) = inlet.receive()? else { leave() };
    let endpoint = config.endpoint(&point, clock, listener);
    let shared = Shared::new(&point, setup, control);
    obey(inlet, shared.clone())?;
    let name = setup.name(&point);
    let report = if setup.is_replica(&point) {
        if setup.record.timeline {
            publish(SHOW, outlet.clone(), status_of(shared.clone()))?;
        }
        let meter = if incarnations.count == 0 { Meter::default() } else { Meter::born(clock.now()) };
        let (outlet, shared) = (outlet.clone(), shared.clone());
        let body = move || {
            let make = || ReplicaWithLog::make(setup, &point, config.run, &incarnations, &shared.control);
            let replica = early.map_or_else(make, Ok)?;
            outlet.send(&ToConductor::Begins)?;
            let node = RunningReplica::new(&point, replica, meter, false, setup.id(), shared.clone());
            loops::run_replica(node, endpoint, setup.id(), &shared)
        };
        loops::join(loops::spawn(name, setup.cpus, body))?.node.report()
    } else {
        if let Some(live) = shared.control.live.clone() {
            publish(SHOW_METRICS, outlet.clone(), move |outlet| outlet.send(&ToConductor::Seen(live.read())))?;
        }
        loops::join(loops::spawn(
            name,
            setup.cpus,
            loops::client_body(&point, setup, || endpoint.join(), shared.clone()),
        ))?
    };
    Ok(send_report(outlet, report)?)
}

/// Starts a thread that calls `send` at this interval. The process ends if that fails.
fn publish(
    interval: Duration,
    outlet: Outlet,
    mut send: impl FnMut(&Outlet) -> io::Result<()> + Send + 'static,
) -> io::Result<()> {
    let body = move || {
        while send(&outlet).is_ok() {
            thread::sleep(interval);
        }
        leave();
    };
    spawn_named("publisher", body).map(drop)
}

/// Returns the function that sends the status and statistics of a replica that may be killed at any
/// moment.
fn status_of(shared: Arc<Shared>) -> impl FnMut(&Outlet) -> io::Result<()> {
    let mut sent = ReplicaStatus::default();
    move |outlet| {
        let status = shared.status.as_ref().map_or(sent, |status| *status.lock());
        if mem::replace(&mut sent, status) != status {
            outlet.send(&ToConductor::ReplicaStatus(status))?;
        }
        if let Some(so_far) = shared.stats_slot.as_ref().and_then(StatsSlot::take) {
            outlet.send(&ToConductor::PartialStats(Box::new(so_far)))?;
        }
        Ok(())
    }
}

/// Starts a thread that carries out the run's messages. The process ends if the connection does.
fn obey(mut inlet: Inlet, shared: Arc<Shared>) -> io::Result<()> {
    let body = move || {
        loop {
            match inlet.receive() {
                Ok(Some(ToNode::Begin(begun))) => shared.control.begin(begun),
                Ok(Some(ToNode::Order(order))) => shared.orders.send(order),
                Ok(Some(ToNode::Stop)) => shared.control.stop(),
                _ => leave(),
            }
        }
    };
    spawn_named("control", body).map(drop)
}

/// Time between two updates of a client's live counters.
const SHOW_METRICS: Duration = Duration::from_millis(100);
/// Time between two updates of a replica's status, about as often as the conductor checks it.
const SHOW: Duration = Duration::from_millis(5);

/// Ends the process: the run has ended or needs nothing more.
fn leave() -> ! {
    process::exit(exit::FAILED.into())
}

/// Sends the long parts of a report in pieces, and then the rest.
fn send_report(outlet: &Outlet, mut report: NodeReport) -> io::Result<()> {
    report.peak_rss_bytes = Some(host::peak_rss_bytes());
    send_applied(outlet, &report.applied)?;
    send_pieces(outlet, &report.notes, ToConductor::Notes)?;
    for &ClientTrace { group, ref asked, ref served, ref commands, .. } in &report.asked {
        for script in <[_; 2]>::from(commands.script.as_slices()) {
            send_pieces(outlet, script, |piece| ToConductor::Script(group, piece))?;
        }
        send_pieces(outlet, asked, |piece| ToConductor::Asked(group, piece))?;
        send_pieces(outlet, served, |piece| ToConductor::Served(group, piece))?;
    }
    if let Some(transactions) = report.recording.as_ref().and_then(|recording| recording.transactions.as_ref()) {
        send_pieces(outlet, &transactions.transcript, ToConductor::Transcript)?;
    }
    outlet.send(&ToConductor::NodeReport(Box::new(report)))
}
