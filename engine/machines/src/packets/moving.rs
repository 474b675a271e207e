//! The mover's process, as seen by the conductor.

use std::borrow::Cow;
use std::fs::read_to_string;
use std::io;
use std::process::Child;
use std::thread::JoinHandle;

use hdrhistogram::Histogram;
use quorumbench_config::spec::{Mover, Point};
use quorumbench_config::threading::spawn_named;
use quorumbench_node::measure::Window;
use quorumbench_transports::Clock;
use quorumbench_transports::tun::{Namespace, Tun};

use super::mover::{LinkFault, LinkLoss};
use super::process::{self, Assignment, MoverReport, ToMover};
use super::{Effort, LinkCounts, LinkLine, PacketsReport, failed, mover};
use crate::process::channel::{Inlet, Outlet};
use crate::process::child;
use crate::process::descriptors;
use crate::process::error::DriveError;

/// A process that moves packets between the devices of all nodes.
#[derive(Debug)]
pub(super) struct Moving {
    process: Child,
    outlet: Outlet,
    /// Thread that waits for the mover's report; `None` once it has been joined.
    reader: Option<JoinHandle<io::Result<Option<MoverReport>>>>,
}

/// Packets that may wait for the mover at each device. The mover empties these queues at once; packets wait for their link
/// elsewhere.
const QUEUE: u32 = 10_000;

/// Checks whether this machine and user can have TUN devices.
pub(super) fn probe() -> io::Result<()> {
    Tun::alone(mover::address(0), 1500, QUEUE).map(drop)
}

impl Moving {
    /// Creates the nodes' namespaces, and starts the mover between them.
    pub(super) fn start(point: &Point, seed: u64, clock: Clock) -> io::Result<(Vec<Namespace>, Self)> {
        let mtu = point.network.mtu as u16;
        let nodes = point.nodes();
        let made: Vec<_> =
            (0..nodes).map(|id| Tun::alone(mover::address(id), mtu, QUEUE)).collect::<io::Result<_>>()?;
        let (namespaces, devices): (Vec<_>, Vec<_>) = made.into_iter().unzip();
        let (process, stream) = child::start(process::SUBCOMMAND)?;
        let outlet = Outlet::new(stream.try_clone()?);
        let mut moving = Self { process, outlet, reader: None };
        descriptors::send(&stream, &devices)?;
        let assignment = Assignment { point: Cow::Borrowed(point), seed, epoch_ns: clock.epoch_ns() };
        moving.outlet.send(&point.cluster.protocol.description_file())?;
        moving.outlet.send(&ToMover::Assignment(Box::new(assignment)))?;
        let mut inlet = Inlet::new(stream);
        moving.reader = Some(spawn_named("reader for the packet forwarder", move || inlet.receive())?);
        Ok((namespaces, moving))
    }

    /// Tells the mover when the window begins and ends.
    pub(super) fn begin(&self, window: Window) {
        // If the mover has ended, its reader thread finds out.
        let _ = self.outlet.send(&ToMover::Begin(window));
    }

    pub(super) fn set_loss(&self, links: &[LinkLoss]) {
        let _ = self.outlet.send(&ToMover::Loss(links.into()));
    }

    pub(super) fn set_faults(&self, faults: Vec<LinkFault>) {
        let _ = self.outlet.send(&ToMover::Faults(faults));
    }

    /// # Errors
    /// The mover has ended.
    pub(super) fn check(&mut self) -> Result<(), DriveError> {
        let gone = self.reader.as_ref().is_some_and(JoinHandle::is_finished);
        if gone { self.wait().map(drop) } else { Ok(()) }
    }

    /// Stops the mover, and returns its statistics and the lateness of packets.
    pub(super) fn end(mut self, namespaces: &[Namespace]) -> Result<(PacketsReport, Histogram<u64>), DriveError> {
        let overrun = overrun(namespaces).map_err(failed(Mover::Tun))?;
        let _ = self.outlet.send(&ToMover::Stop);
        let MoverReport { cpu_ns, late, counts } = self.wait()?;
        let nodes = namespaces.len() as u32;
        let line = |(index, counts)| LinkLine { from: index / nodes, to: index % nodes, counts };
        let passed = (0..).zip(counts).filter(|(_, counts): &(u32, LinkCounts)| counts.packets > 0);
        let effort = Some(Effort { cpu_ns, overrun });
        Ok((PacketsReport { links: passed.map(line).collect(), effort }, late))
    }

    /// Waits until the mover has ended, and returns its report.
    fn wait(&mut self) -> Result<MoverReport, DriveError> {
        let heard = self.reader.take().map(|reader| reader.join().unwrap_or(Ok(None)));
        self.outlet.close();
        let status = self.process.wait().map_err(failed(Mover::Tun))?;
        match heard {
            Some(Ok(Some(report))) => Ok(report),
            _ => Err(DriveError::Died { node: "the packet forwarder".into(), process: self.process.id(), status }),
        }
    }
}

impl Drop for Moving {
    fn drop(&mut self) {
        // Unless something failed, the mover has already ended and been waited for.
        let _ = self.process.kill();
        let _ = self.process.wait();
        self.reader.take().map(JoinHandle::join);
    }
}

/// Returns the packets that the kernel dropped because a device's queue was full.
fn overrun(namespaces: &[Namespace]) -> io::Result<u64> {
    let read = |namespace: &Namespace| namespace.within(|| read_to_string("/proc/thread-self/net/dev"))?;
    namespaces.iter().map(|namespace| Ok(dropped_on_sending(&read(namespace)?))).sum()
}

/// Adds up the drops on sending in `/proc/net/dev`. Each line has a device's name, eight figures on receiving, and eight on
/// sending.
fn dropped_on_sending(table: &str) -> u64 {
    let metric = |line: &str| line.split_once(':')?.1.split_whitespace().nth(8 + 3)?.parse::<u64>().ok();
    table.lines().filter_map(metric).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn send_drops_are_read_from_their_column() {
        let table = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:    1       2    3    4    5     6          7         8      9       10   11    0   13    14      15         16
  link:    1       2    3    4    5     6          7         8      9       10   11   12   13    14      15         16
";
        assert_eq!(dropped_on_sending(table), 12);
    }
}
