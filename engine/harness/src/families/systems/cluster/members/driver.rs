//! The driver of a described system: a process beside the clients, which serves `lines` and calls the system's client library.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use quorumbench_protocols::NodeId;

use super::last_words;
use super::supervisor::Supervisor;
use crate::cluster::nodes::log;
use crate::cluster::real::endpoint::fresh_run;
use crate::families::systems::adapter::SystemSettings;
use crate::families::systems::described::description::Description;
use crate::packets::Network;
use crate::process::ports::{ReservedPort, reserve};
use crate::spec::{Placement, Point};

/// A driver, which takes no faults. Dropping it ends its process, and removes its files.
#[derive(Debug)]
pub(crate) struct Driver {
    description: &'static Description,
    /// The first client, whose network it shares.
    node: NodeId,
    supervisor: Supervisor,
    address: SocketAddr,
    /// `None` once it is released.
    pub(super) port: Option<ReservedPort>,
}

impl Driver {
    /// Reserves the port of a point's driver, but does not start it; `None` if the point has none.
    pub(super) fn of(point: &Point, network: &Network) -> io::Result<Option<Self>> {
        let Some(description) = point.description().filter(|description| description.driver.is_some()) else {
            return Ok(None);
        };
        let node = NodeId(point.replica_nodes() as u32);
        let (host, folder) = if point.cluster.placement == Placement::Hosts {
            // `storage.path` is a folder of the hosts.
            (Ipv4Addr::LOCALHOST.into(), std::env::temp_dir().join(format!("quorumbench-{:016x}", fresh_run())))
        } else {
            (network.address(point, node).ip(), log::folder(point, fresh_run()))
        };
        let port = network.at(node, || reserve(SocketAddr::new(host, 0), false))??;
        Ok(Some(Self {
            description,
            node,
            supervisor: Supervisor::new(vec!["the driver".into()], &folder)?,
            address: port.address,
            port: Some(port),
        }))
    }

    pub(crate) fn start(&mut self, settings: &SystemSettings, network: &Network) -> io::Result<()> {
        let command = self.description.driver_command(settings, &self.supervisor.folder(0));
        let command = command.expect("the description has a driver").map_err(io::Error::other)?;
        network.at(self.node, || self.supervisor.start(0, &command))?
    }

    pub(super) fn check(&mut self) -> io::Result<()> {
        self.supervisor.check()
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn cpu_ns(&self) -> u64 {
        self.supervisor.usage(0).cpu_ns
    }

    pub(crate) fn last_words(&self) -> String {
        last_words::of(&self.log())
    }

    pub(super) fn log(&self) -> Vec<u8> {
        self.supervisor.log(0)
    }
}
