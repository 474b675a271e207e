//! Emulated links that carry real packets and lose, delay and reorder them: `network.emulation = "packets"`.
//!
//! Each node has a network namespace of its own, connected in one of two ways. With `mover`, a namespace has
//! one TUN device, and a single process moves packets between the devices when the model of each link says so. With
//! `netem`, a namespace has one end of a `veth` pair for each other node, and the kernel emulates the links. TCP
//! and QUIC thus meet the same network, and the kernel's own TCP runs over it.
//!
//! Nothing is left behind, whichever process dies. Namespaces have no names and disappear with the last process that uses
//! them. The mover ends with this process, TUN devices end with the mover, and `veth` pairs end with their namespaces.

use std::net::SocketAddr;
use std::{fs, io};

use hdrhistogram::Histogram;
use quorumbench_config::spec::keys::SEND_BUFFER;
use quorumbench_config::spec::{Emulation, Mover, Point};
use quorumbench_node::measure::{Window, histogram};
use quorumbench_protocols::NodeId;
use quorumbench_transports::Clock;
use quorumbench_transports::tun::Namespace;

use crate::process::error::DriveError;

mod mesh;
mod mover;
mod moving;
mod netem;
mod privileges;
mod process;
mod report;

pub use mover::{LinkFault, LinkLoss};
use moving::Moving;
pub use privileges::gain_privileges;
pub use process::mover;
pub use report::{Effort, LinkCounts, LinkLine, PacketsReport};

/// Network of the nodes: the host's own, or a namespace for each node.
#[derive(Debug, Default)]
pub struct Network {
    /// Namespaces by node id; none in the host's own network.
    namespaces: Vec<Namespace>,
    /// The process that moves packets between them, unless the kernel does.
    moving: Option<Moving>,
}

/// Checks whether this machine and user can have links whose packets `mover` moves.
///
/// # Errors
/// [`DriveError::Links`] with the reason.
pub fn probe_packets(mover: Mover) -> Result<(), DriveError> {
    match mover {
        Mover::Tun => moving::probe(),
        Mover::Netem => netem::probe(),
    }
    // Nodes start inside their namespaces.
    .and_then(|()| Namespace::alone()?.within(|| ()))
    .map_err(failed(mover))
}

fn failed(mover: Mover) -> impl Fn(io::Error) -> DriveError {
    move |source| DriveError::Links { mover, source: privileges::explained(mover, source) }
}

/// Applies `network.send_buffer` to the namespace of this thread. The receiver gets room for all that can be in flight.
fn set_tcp_buffers(point: &Point) -> io::Result<()> {
    const MAX_BYTES: usize = 512 << 20;
    let Some(value) = point.coordinate(&SEND_BUFFER) else { return Ok(()) };
    let bytes = point.get::<Option<usize>>(&SEND_BUFFER).unwrap_or(MAX_BYTES).min(MAX_BYTES);
    let written = fs::write("/proc/sys/net/ipv4/tcp_wmem", format!("4096 {} {bytes}", bytes.min(16 << 10)))
        .and_then(|()| fs::write("/proc/sys/net/ipv4/tcp_rmem", format!("4096 131072 {}", (2 * bytes).max(6 << 20))));
    match written {
        // A container's sysctls are read-only. Its namespaces keep the machine's values, which are usually the default.
        Err(error) if Some(value) != SEND_BUFFER.default_value().as_ref() => {
            Err(io::Error::other(format!("cannot set the sysctl net.ipv4.tcp_wmem for {SEND_BUFFER}: {error}")))
        }
        _ => Ok(()),
    }
}

impl Network {
    /// Sets up the network that `point` asks for, with all randomness from `seed`. The calling thread must outlive it.
    pub fn of(point: &Point, seed: u64, clock: Clock) -> Result<Self, DriveError> {
        if point.network.emulation != Emulation::Packets {
            return Ok(Self::default());
        }
        let mover = point.network.mover;
        let network = if mover == Mover::Netem {
            Self { namespaces: netem::start(point, seed).map_err(failed(mover))?, moving: None }
        } else {
            let (namespaces, moving) = Moving::start(point, seed, clock).map_err(failed(mover))?;
            Self { namespaces, moving: Some(moving) }
        };
        for namespace in &network.namespaces {
            namespace.within(|| set_tcp_buffers(point)).flatten().map_err(failed(mover))?;
        }
        Ok(network)
    }

    /// Returns the address on which a node is to listen; with port 0 the system chooses one.
    pub fn address(&self, point: &Point, id: NodeId) -> SocketAddr {
        let host = if self.namespaces.is_empty() { point.cluster.bind } else { mover::address(id.0 as usize).into() };
        SocketAddr::new(host, point.port(id.0 as usize))
    }

    /// Runs `body` in the node's network: see [`Namespace::within`].
    pub fn at<T>(&self, id: NodeId, body: impl FnOnce() -> T) -> io::Result<T> {
        if self.namespaces.is_empty() { Ok(body()) } else { self.namespaces[id.0 as usize].within(body) }
    }

    /// Tells the mover when the window begins and ends.
    pub fn begin(&self, window: Window) {
        if let Some(moving) = &self.moving {
            moving.begin(window);
        }
    }

    /// Tells the mover the share of packets that some links lose from now on.
    pub fn set_loss(&self, links: &[LinkLoss]) {
        if let Some(moving) = &self.moving {
            moving.set_loss(links);
        }
    }

    /// Tells the mover the faults of the links from each node to each.
    pub fn set_faults(&self, faults: Vec<LinkFault>) {
        if let Some(moving) = &self.moving {
            moving.set_faults(faults);
        }
    }

    /// # Errors
    /// The mover has ended.
    pub fn check(&mut self) -> Result<(), DriveError> {
        self.moving.as_mut().map_or(Ok(()), Moving::check)
    }

    /// Ends the network. Returns its statistics and the lateness of its packets, if it carried any. Call it when no node
    /// uses the network any more.
    pub fn end(&mut self) -> Result<Option<(PacketsReport, Histogram<u64>)>, DriveError> {
        match self.moving.take() {
            Some(moving) => moving.end(&self.namespaces).map(Some),
            None if self.namespaces.is_empty() => Ok(None),
            None => {
                let links = netem::counted(&self.namespaces).map_err(failed(Mover::Netem))?;
                Ok(Some((PacketsReport { links, effort: None }, histogram())))
            }
        }
    }
}
