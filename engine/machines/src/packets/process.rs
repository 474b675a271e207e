//! The mover's process: receives its assignment, moves packets until it is told to stop, and reports.

use std::borrow::Cow;
use std::ffi::CString;
use std::num::NonZeroU64;
use std::sync::mpsc::{self, Receiver};
use std::{io, process, thread};

use hdrhistogram::Histogram;
use quorumbench_config::spec::{DescriptionFile, Emulation, Point, Wait};
use quorumbench_config::text::console::{exit, note};
use quorumbench_config::threading::spawn_named;
use quorumbench_node::measure::Window;
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::Clock;
use quorumbench_transports::tun::Tun;
use rustix::thread::set_current_timer_slack;
use serde::{Deserialize, Serialize};

use super::LinkCounts;
use super::mover::{LinkFault, LinkLoss, Mover};
use crate::host::thread_cpu_ns;
use crate::process::channel::{Inlet, Outlet};
use crate::process::child::{self, ChildError};
use crate::process::descriptors;

/// A message to the mover. They follow the devices and the description of the point's system, in this order.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToMover<'a> {
    /// The links between the devices.
    Assignment(Box<Assignment<'a>>),
    /// The measured window.
    Begin(Window),
    /// New losses of some links.
    Loss(Cow<'a, [LinkLoss]>),
    /// The faults of all links.
    Faults(Vec<LinkFault>),
    /// The end of the run.
    Stop,
}

/// The mover's assignment.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Assignment<'a> {
    pub(super) point: Cow<'a, Point>,
    /// Seed of all randomness.
    pub(super) seed: u64,
    pub(super) epoch_ns: u64,
}

/// The mover's only message: its work in the window.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MoverReport {
    /// Counts of the links from each node to each.
    pub(super) counts: Vec<LinkCounts>,
    /// Lateness of each packet.
    #[serde(with = "quorumbench_node::measure::v2")]
    pub(super) late: Histogram<u64>,
    /// CPU time used.
    pub(super) cpu_ns: u64,
}

/// Subcommand that starts the mover's process.
pub(super) const SUBCOMMAND: &str = "mover";

/// Moves packets between the devices received over standard input, as the run at its other end says.
///
/// # Errors
/// [`ChildError`].
pub fn mover() -> Result<(), ChildError> {
    let setting = ["network.emulation", Emulation::Packets.name()];
    let by_hand = || ChildError::ByHand { subcommand: SUBCOMMAND, setting };
    let stream = child::parent()?.ok_or_else(by_hand)?;
    let devices: Vec<Tun> = descriptors::receive(&stream)?.into_iter().map(Tun::from).collect();
    let outlet = Outlet::new(stream.try_clone()?);
    let mut inlet = Inlet::new(stream);
    let Ok(Some(description)) = inlet.receive::<Option<DescriptionFile>>() else { return Err(by_hand()) };
    description.as_ref().map(DescriptionFile::register).transpose().map_err(|_| ChildError::Failed)?;
    let Ok(Some(ToMover::Assignment(assignment))) = inlet.receive() else { return Err(by_hand()) };
    let Assignment { point, seed, epoch_ns } = *assignment;
    inlet.wait_for_ever();
    // The name is shown by `top` and `ps`.
    let _ = rustix::thread::set_name(&CString::new(SUBCOMMAND).unwrap_or_default());
    // By default the kernel lets a thread oversleep by 50 us. If this call fails, only precision suffers.
    let _ = set_current_timer_slack(NonZeroU64::new(1));
    let clock = Clock::since(epoch_ns);
    let mut mover = Mover::new(&devices, point.link_states(seed), point.network.mtu, clock);
    // Losses begin with the load. A lost SYN would keep one replica away for a second, which is longer than many warm-ups.
    let losses = losses(&point);
    mover.set_loss(&losses.iter().map(|&link| LinkLoss { loss: 0.0, ..link }).collect::<Vec<_>>());
    let report = serve(mover, losses, point.cluster.wait, clock, &listen(inlet)?);
    report.and_then(|report| outlet.send(&report)).map_err(|error| {
        // The run cannot report this error, because it receives no message.
        note(&format!("the packet forwarder: {error}"));
        ChildError::Failed
    })
}

/// Returns the configured loss of each link.
fn losses(point: &Point) -> Vec<LinkLoss> {
    let pairs = (0..point.nodes()).flat_map(|from| (0..point.nodes()).map(move |to| (from, to)));
    let loss = |(from, to): (usize, usize)| {
        let way = point.way(from, to);
        LinkLoss { from: NodeId(from as u32), to: NodeId(to as u32), loss: way.loss, burst: way.loss_burst }
    };
    pairs.map(loss).collect()
}

/// Moves packets until the run ends, with these `losses` once the load begins.
fn serve(
    mut mover: Mover<'_>,
    mut losses: Vec<LinkLoss>,
    wait: Wait,
    clock: Clock,
    messages: &Receiver<ToMover<'_>>,
) -> io::Result<MoverReport> {
    let mut edges = [Nanos::NEVER; 2];
    // CPU time at each edge of the window that has passed.
    let mut cpu_ns = Vec::new();
    loop {
        match messages.try_recv() {
            Ok(ToMover::Begin(window)) => {
                edges = [window.from, window.until];
                mover.set_loss(&std::mem::take(&mut losses));
            }
            Ok(ToMover::Loss(links)) => mover.set_loss(&links),
            Ok(ToMover::Faults(faults)) => mover.set_faults(&faults),
            Ok(_) => break,
            Err(_) => {}
        }
        let next_edge = edges.get(cpu_ns.len()).copied().unwrap_or(Nanos::NEVER);
        let now = clock.now();
        if now >= next_edge {
            cpu_ns.push(thread_cpu_ns());
            mover.count(cpu_ns.len() == 1);
        }
        mover.turn(if wait.polls() { Nanos::ZERO } else { next_edge.min(now + LOOK_NS) })?;
        if wait == Wait::Yield {
            thread::yield_now();
        }
    }
    cpu_ns.resize(2, thread_cpu_ns());
    let (counts, late) = mover.counted();
    Ok(MoverReport { counts, late, cpu_ns: cpu_ns[1] - cpu_ns[0] })
}

/// Starts a thread that passes on the run's messages. The process ends if the connection does.
fn listen(mut inlet: Inlet) -> io::Result<Receiver<ToMover<'static>>> {
    let (sender, messages) = mpsc::channel();
    spawn_named("control", move || {
        while let Ok(Some(message)) = inlet.receive() {
            let _ = sender.send(message);
        }
        process::exit(exit::FAILED.into());
    })?;
    Ok(messages)
}

/// Longest time between two checks for a message.
const LOOK_NS: u64 = 20_000_000;
