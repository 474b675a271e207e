//! A node's own process: receives its assignment, joins the other nodes, and reports its results.

use std::borrow::Cow;
use std::ffi::CString;
use std::io;
use std::process;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use quorumbench_transports::Clock;

use super::message::{Assignment, Failure, ToConductor, ToNode, send_pieces, send_recording};
use crate::check::witness::{ClientTrace, ReplicaTrace};
use crate::cluster::build::ReplicaWithLog;
use crate::cluster::control::Control;
use crate::cluster::endpoint::{self, EndpointConfig, Shaped};
use crate::cluster::loops::{self, ClientEnd, ReplicaEnd};
use crate::cluster::meter::Meter;
use crate::cluster::orders::{ReplicaStatus, Shared, StatsSlot, StatusSlot, TraceBuffer};
use crate::host;
use crate::measure::live::Live;
use crate::process::channel::{Inlet, Outlet};
use crate::process::child::{self, ChildError};
use crate::process::ports;
use crate::spec::{Placement, Point};
use crate::text::console::exit;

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
    serve(&assignment, &outlet, inlet).map_err(|failure| {
        // If the run cannot be told, it has ended.
        let _ = outlet.send(&ToConductor::Failed(failure));
        ChildError::Failed
    })
}

/// Runs the node from listening to its final report.
fn serve(assignment: &Assignment<'_>, outlet: &Outlet, mut inlet: Inlet) -> Result<(), Failure> {
    let Assignment { ref point, setup, run, life, ref reached, epoch_ns, ref credentials, address } = *assignment;
    let listener = address.map(if life == 0 { ports::bind } else { ports::bind_again }).transpose()?;
    if listener.is_some() {
        outlet.send(&ToConductor::Listening)?;
    }
    let Some(ToNode::Replicas(replicas)) = inlet.receive()? else { leave() };
    let (transport, id, clock) = (point.cluster.transport, setup.id(), Clock::since(epoch_ns));
    let endpoint = EndpointConfig {
        transport,
        run,
        id,
        replicas,
        credentials: credentials.clone(),
        clock,
        options: endpoint::options(point),
    };
    let endpoint = endpoint.endpoint(listener);
    let shared = Shared {
        control: Control::remote(clock, outlet.clone()).showing(setup.record.live.then(Arc::default)),
        orders: Arc::default(),
        status_slot: setup.record.timeline.then(Arc::default),
        trace_buffer: (setup.record.timeline && setup.record.trace).then(Arc::default),
        stats_slot: setup.record.timeline.then(Arc::default),
        nodes: point.nodes(),
        shaped: Shaped::of(point, setup, clock),
    };
    let (name, core) = (setup.name(point), setup.core);
    obey(inlet, shared.clone())?;
    if setup.is_replica(point) {
        if let Some(status_slot) = shared.status_slot.clone() {
            show(status_slot, shared.trace_buffer.clone(), shared.stats_slot.clone(), outlet.clone())?;
        }
        let trace_buffer = shared.trace_buffer.clone().unwrap_or_default();
        let (point, reached) = (Point::clone(point), reached.clone());
        let meter = if life == 0 { Meter::default() } else { Meter::born(clock.now()) };
        let told = outlet.clone();
        let body = move || {
            let body = ReplicaWithLog::make(setup, &point, run, life, reached.as_ref())?;
            told.send(&ToConductor::Begins)?;
            loops::run_replica(body, meter, false, endpoint, id, &shared)
        };
        tell_of_replica(outlet, loops::join(loops::spawn(name, core, body))?, &trace_buffer)?;
    } else {
        let (client, pace) = (setup.client(point), setup.pace(point));
        shared.control.live().map(|live| show_figures(live, outlet.clone())).transpose()?;
        let body =
            move || loops::run_client(client, pace, endpoint, shared.shaped.as_ref(), &shared.orders, &shared.control);
        tell_of_client(outlet, loops::join(loops::spawn(name, core, body))?)?;
    }
    Ok(())
}

/// Starts a thread that carries out the run's messages. The process ends if the connection does.
fn obey(mut inlet: Inlet, Shared { control, orders, .. }: Shared) -> io::Result<()> {
    let body = move || {
        loop {
            match inlet.receive() {
                Ok(Some(ToNode::Begin(begun))) => control.begin(begun),
                Ok(Some(ToNode::Order(order))) => orders.send(order),
                Ok(Some(ToNode::Stop)) => control.stop(),
                _ => leave(),
            }
        }
    };
    thread::Builder::new().name("control".into()).spawn(body).map(drop)
}

/// Starts a thread that publishes a replica's status, applied commands and statistics. Used in runs with faults, where the
/// replica may be killed at any moment.
fn show(
    status_slot: Arc<StatusSlot>,
    trace_buffer: Option<Arc<TraceBuffer>>,
    stats_slot: Option<Arc<StatsSlot>>,
    outlet: Outlet,
) -> io::Result<()> {
    let body = move || {
        let mut said = ReplicaStatus::default();
        loop {
            thread::sleep(SHOW);
            let status = status_slot.read();
            if status != said && outlet.send(&ToConductor::ReplicaStatus(status)).is_err() {
                leave();
            }
            said = status;
            let so_far = stats_slot.as_ref().and_then(|stats_slot| stats_slot.take());
            if so_far.is_some_and(|so_far| outlet.send(&ToConductor::PartialStats(Box::new(so_far))).is_err()) {
                leave();
            }
            let told = trace_buffer
                .as_ref()
                .map(|trace_buffer| trace_buffer.hand_on(|latest| tell_what_was_applied(&outlet, &latest)));
            if told.is_some_and(|told| told.is_err()) {
                leave();
            }
        }
    };
    thread::Builder::new().name("board".into()).spawn(body).map(drop)
}

/// Starts a thread that publishes a client's live counters.
fn show_figures(live: Arc<Live>, outlet: Outlet) -> io::Result<()> {
    let body = move || {
        loop {
            thread::sleep(SHOW_FIGURES);
            if outlet.send(&ToConductor::Seen(live.read())).is_err() {
                leave();
            }
        }
    };
    thread::Builder::new().name("figures".into()).spawn(body).map(drop)
}

/// Time between two updates of a client's live counters.
const SHOW_FIGURES: Duration = Duration::from_millis(100);
/// Time between two updates of a replica's status, about as often as the conductor checks it.
const SHOW: Duration = Duration::from_millis(5);

/// Ends the process: the run has ended or needs nothing more.
fn leave() -> ! {
    process::exit(exit::FAILED.into())
}

fn tell_what_was_applied(outlet: &Outlet, traces: &[ReplicaTrace]) -> io::Result<()> {
    traces.iter().try_for_each(|&ReplicaTrace { group, ref applied, ref skipped, ref stored, .. }| {
        send_pieces(outlet, applied, |piece| ToConductor::Applied(group, piece))?;
        send_pieces(outlet, skipped, |piece| ToConductor::Skipped(group, piece))?;
        send_pieces(outlet, stored, |piece| ToConductor::Stored(group, piece))
    })
}

fn tell_of_replica(outlet: &Outlet, mut end: ReplicaEnd, trace_buffer: &TraceBuffer) -> io::Result<()> {
    let (report, peak_rss_bytes) = (Box::new(end.report()), host::peak_rss_bytes());
    trace_buffer.write(end.replica.take_traces());
    trace_buffer.hand_on(|rest| tell_what_was_applied(outlet, &rest))?;
    outlet.send(&ToConductor::Timings(Cow::Borrowed(end.meter.timings())))?;
    outlet.send(&ToConductor::NodeReport { report, peak_rss_bytes })
}

fn tell_of_client(outlet: &Outlet, end: ClientEnd) -> io::Result<()> {
    let (report, peak_rss_bytes) = (Box::new(end.report()), host::peak_rss_bytes());
    for &ClientTrace { group, ref asked, ref served, .. } in &end.traces {
        send_pieces(outlet, asked, |piece| ToConductor::Asked(group, piece))?;
        send_pieces(outlet, served, |piece| ToConductor::Served(group, piece))?;
    }
    outlet.send(&ToConductor::Timings(Cow::Borrowed(end.meter.timings())))?;
    end.recording.map(|recording| send_recording(outlet, recording)).transpose()?;
    outlet.send(&ToConductor::NodeReport { report, peak_rss_bytes })
}
