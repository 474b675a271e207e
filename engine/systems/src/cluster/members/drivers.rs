//! The drivers of a described system: a process beside each client, which serves `lines` and calls the system's client library.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use quorumbench_config::spec::{Placement, Point};
use quorumbench_harness::cluster::nodes::log;
use quorumbench_harness::cluster::real::endpoint::fresh_run;
use quorumbench_harness::cluster::reports::system::MemberLog;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::ports::{ReservedPort, reserve};
use quorumbench_protocols::NodeId;

use super::last_words;
use super::supervisor::Supervisor;
use crate::adapter::SystemSettings;
use crate::adapter::address::MemberAddress;
use crate::adapter::growth::KeyLayout;
use crate::described::description::Description;
use crate::described::encoding::key_text;
use crate::info::SystemInfo;

/// The drivers of all clients, which take no faults. Dropping them ends their processes, and removes their files.
#[derive(Debug)]
pub(crate) struct Drivers {
    description: &'static Description,
    /// The id of the first client. Each driver shares the network of its own.
    first_node: usize,
    /// The start of all keys that they may touch.
    key_prefix: String,
    supervisor: Supervisor,
    pub(crate) addresses: Vec<SocketAddr>,
    /// Empty once they are released.
    ports: Vec<ReservedPort>,
}

/// The CPU time of all drivers so far.
#[derive(Debug)]
pub(crate) struct DriversReading {
    cpu_ns: u64,
    /// The time for which each thread has run or has waited for a core, by its id.
    runnable_ns: Vec<(u32, u64)>,
}

impl Drivers {
    /// Reserves the ports of the drivers of so many clients, but starts none; `None` if the point has none.
    pub(crate) fn of(
        point: &Point,
        info: SystemInfo,
        run: u64,
        clients: usize,
        network: &Network,
    ) -> io::Result<Option<Self>> {
        let Some(description) = Description::of(point).filter(|description| description.driver.is_some()) else {
            return Ok(None);
        };
        let first_node = point.replica_nodes();
        let mut ports = Vec::new();
        for node in (first_node..first_node + clients).map(|node| NodeId(node as u32)) {
            let is_on_hosts = point.cluster.placement == Placement::Hosts;
            let host = if is_on_hosts { Ipv4Addr::LOCALHOST.into() } else { network.address(point, node).ip() };
            ports.push(network.at(node, || reserve(SocketAddr::new(host, 0), false))??);
        }
        let name = |client| if clients == 1 { "the driver".into() } else { format!("driver {client}") };
        // Started members also have the keys of the trial, which are those of another id.
        let prefix = if point.is_attached() { KeyLayout::new(point, info, run).prefix } else { point.root() + "/" };
        Ok(Some(Self {
            description,
            first_node,
            key_prefix: key_text(&prefix),
            supervisor: Supervisor::new((0..clients).map(name).collect(), &folder_beside_clients(point))?,
            addresses: ports.iter().map(|port| port.address).collect(),
            ports,
        }))
    }

    /// Gives up the reservation of their ports, which a driver without `SO_REUSEADDR` could not listen on.
    pub(crate) fn release_ports(&mut self) {
        self.ports.clear();
    }

    /// Starts those that do not run.
    pub(crate) fn start(&mut self, settings: &SystemSettings, network: &Network) -> io::Result<()> {
        for client in 0..self.addresses.len() {
            if self.supervisor.is_running(client)? {
                continue;
            }
            self.supervisor.secret.clone_from(&settings.secret);
            let launch =
                self.description.driver_launch(settings, client, &self.key_prefix, &self.supervisor.folder(client))?;
            network.at(self.node(client), || self.supervisor.start(client, &launch))??;
        }
        Ok(())
    }

    /// Ends them, and so their connections.
    pub(crate) fn stop(&mut self) {
        (0..self.addresses.len()).for_each(|client| self.supervisor.kill(client));
    }

    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.supervisor.check()
    }

    /// Returns whether all drivers accept connections.
    pub(crate) fn listen(&self, network: &Network) -> bool {
        self.addresses.iter().enumerate().all(|(client, address)| {
            let connect = || TcpStream::connect_timeout(address, Duration::from_secs(1)).is_ok();
            network.at(self.node(client), connect).unwrap_or(false)
        })
    }

    /// Replaces the members' addresses by that of the first driver, through which the run reaches them.
    pub(crate) fn route(&self, addresses: &mut [MemberAddress], suffix: &str) {
        for address in addresses {
            *address = MemberAddress::fixed(format!("{}{suffix}", address.name), self.addresses[0]);
        }
    }

    pub(crate) fn read(&self) -> DriversReading {
        let clients = 0..self.addresses.len();
        DriversReading {
            cpu_ns: clients.clone().map(|client| self.supervisor.usage(client).cpu_ns).sum(),
            runnable_ns: clients.flat_map(|client| self.supervisor.runnable_ns(client)).collect(),
        }
    }

    /// Quotes the first driver, which gets the requests for the members' status.
    pub(crate) fn last_words(&self) -> String {
        last_words::of(&self.supervisor.log(0))
    }

    pub(crate) fn logs(&self) -> impl Iterator<Item = MemberLog> {
        (0..self.addresses.len()).map(|client| MemberLog {
            file: if client == 0 { "driver.log".into() } else { format!("driver-{client}.log") },
            bytes: self.supervisor.log(client),
        })
    }

    fn node(&self, client: usize) -> NodeId {
        NodeId((self.first_node + client) as u32)
    }
}

impl DriversReading {
    /// Returns the drivers' CPU time between two readings, and the longest time of one thread.
    pub(crate) fn since(&self, earlier: &Self) -> [u64; 2] {
        [self.cpu_ns.saturating_sub(earlier.cpu_ns), self.busiest_ns_since(earlier)]
    }

    /// Returns the longest time for which one thread has run or has waited for a core, since an earlier reading.
    fn busiest_ns_since(&self, earlier: &Self) -> u64 {
        let growth = |&(thread, ns): &(u32, u64)| {
            ns.saturating_sub(earlier.runnable_ns.iter().find(|(other, _)| *other == thread).map_or(0, |(_, ns)| *ns))
        };
        self.runnable_ns.iter().map(growth).max().unwrap_or_default()
    }
}

/// Returns a new path for the folders of programs that run on the machine of the clients.
pub(super) fn folder_beside_clients(point: &Point) -> PathBuf {
    if point.cluster.placement == Placement::Hosts {
        // `storage.path` is a folder of the hosts.
        return std::env::temp_dir().join(format!("quorumbench-{:016x}", fresh_run()));
    }
    log::folder(point, fresh_run())
}
