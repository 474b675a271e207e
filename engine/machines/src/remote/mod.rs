//! Runs over several hosts: `run --hosts`.
//!
//! Each host has an `agent`, the process `quorumbench host`, which the conductor starts through any command that opens a
//! shell there (`reach`). The agent starts the nodes of its host, and relays the bytes between each node and the conductor
//! (`connection`). So a node behaves as on one machine, and so does everything that drives it.
//!
//! Hosts have clocks of their own. Each node's times count from the same moment, because its epoch is converted to its host's
//! clock, whose offset is measured before and after each point (`clock`).
//!
//! An agent ends with its connection, and takes along the processes, ports and files of its host.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::iter;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use quorumbench_config::spec::{Placement, Point};

use crate::host::disk::Disk;
use crate::host::{self, Root};

mod abilities;
mod address;
mod agent;
mod clock;
mod connection;
mod descriptions;
mod echo;
mod judge;
mod list;
mod logs;
mod message;
mod names;
mod observer;
mod obstacle;
mod overview;
mod places;
mod point;
mod reach;
mod relay;
mod route;
mod shell;

pub use agent::host;
pub use clock::LOOSE_NS;
use connection::Connection;
pub use connection::{HeldMessages, RemoteChild};
pub use list::HostList;
use list::{HERE, HostEntry};
pub use list::{pass_to_children, passed_to_children};
use message::Question;
use places::Roles;
pub use places::UNLISTED;
pub use point::HostsReport;
pub use point::{PointHosts, Stamp};
use shell::Program;

/// The hosts of a run, with a connection to the agent on each.
#[derive(Debug)]
pub struct Hosts {
    all: Vec<Host>,
    list: HostList,
    /// Identifies the conductor's machine, as each agent does its own.
    machine: String,
    /// Roles of the hosts, once there are points to run.
    roles: Mutex<Option<Roles>>,
    /// Shortest round trip between two hosts, by their indices, of the links that were tried.
    round_trips: Mutex<BTreeMap<[usize; 2], u64>>,
    /// The longest time that a commit of any point spends on the network.
    commit_round_trip: Mutex<Duration>,
    datagram_bytes: OnceLock<Option<usize>>,
    /// Folders in which agents had logs.
    logged: Mutex<BTreeSet<PathBuf>>,
    /// Set while a point runs: ports, logs and observed windows are those of one point.
    in_use: Mutex<bool>,
    released: Condvar,
}

#[derive(Debug)]
struct Host {
    connection: Arc<Connection>,
    /// Address that other hosts use.
    address: IpAddr,
    /// True if ssh reached the host, and the list has left its address open.
    is_left_to_ssh: bool,
}

/// Hosts that cannot be used, each with the reason.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct HostsError(Vec<String>);

/// Hosts that points with the placement `hosts` run on.
static CONNECTED: Mutex<Option<Arc<Hosts>>> = Mutex::new(None);

/// Keeps hosts connected until it is dropped, which ends their agents.
#[derive(Debug)]
#[must_use = "the connections end when this is dropped"]
pub struct Connected(());

impl Drop for Connected {
    fn drop(&mut self) {
        drop(CONNECTED.lock().take());
    }
}

/// Connects to all hosts of a list, on which points with the placement `hosts` run from now on.
///
/// # Errors
/// [`HostsError`] with each host that cannot be reached or used.
pub fn connect(list: &HostList) -> Result<Connected, HostsError> {
    connect_and_tell(list, true)
}

/// Connects as [`connect`] does, and tells of each copy of the program unless `quiet`.
pub fn connect_and_tell(list: &HostList, quiet: bool) -> Result<Connected, HostsError> {
    let hosts = Hosts::connect(list, quiet)?;
    *CONNECTED.lock() = Some(Arc::new(hosts));
    Ok(Connected(()))
}

/// Returns the connected hosts, if there are any.
pub fn connected() -> Option<Arc<Hosts>> {
    CONNECTED.lock().clone()
}

/// Returns the connected hosts if `point` runs on them.
pub fn of(point: &Point) -> Option<Arc<Hosts>> {
    connected().filter(|_| point.cluster.placement == Placement::Hosts)
}

/// Folder for logs where neither the list nor the config names one: it is on a disk, unlike `/tmp` on many systems.
const FOLDER: &str = "/var/tmp";

impl Hosts {
    /// Connects to the hosts of a list, several at a time.
    fn connect(list: &HostList, quiet: bool) -> Result<Self, HostsError> {
        let program = reach::program(list, quiet);
        let program = program.map_err(|error| HostsError(vec![format!("cannot read this program: {error}")]))?;
        let hosts = in_parallel(&list.hosts, |entry| {
            let host = Host::connect(list, entry, program.as_ref());
            host.map_err(|error| format!("{}: {error}", entry.name))
        });
        if hosts.iter().any(Result::is_err) {
            return Err(HostsError(hosts.into_iter().filter_map(Result::err).collect()));
        }
        let mut all: Vec<Host> = hosts.into_iter().flatten().collect();
        // Other hosts reach this machine at the address from which it reaches them.
        let own = all.iter().filter(|host| !host.address.is_loopback()).find_map(|host| address::towards(host.address));
        for host in all.iter_mut().filter(|host| host.connection.name() == HERE && host.address.is_loopback()) {
            host.address = own.unwrap_or(host.address);
        }
        Ok(Self {
            all,
            list: list.clone(),
            machine: agent::machine(),
            roles: Mutex::default(),
            round_trips: Mutex::default(),
            commit_round_trip: Mutex::default(),
            datagram_bytes: OnceLock::new(),
            logged: Mutex::default(),
            in_use: false.into(),
            released: Condvar::new(),
        })
    }

    /// Returns the index of the last host that has this machine's cores and network, or else [`UNLISTED`].
    fn own_place(&self) -> usize {
        let own = host::addresses(&Root::default());
        let is_here = |host: &Host| {
            host.connection.hello.machine == self.machine && (host.address.is_loopback() || own.contains(&host.address))
        };
        self.all.iter().rposition(is_here).unwrap_or(UNLISTED)
    }

    /// Returns the name of the host at `place`, which may be [`UNLISTED`].
    fn name(&self, place: usize) -> &str {
        self.all.get(place).map_or(HERE, |host| host.connection.name())
    }

    /// Waits until no other point runs on these hosts.
    fn occupy(&self) {
        let mut in_use = self.in_use.lock();
        self.released.wait_while(&mut in_use, |in_use| *in_use);
        *in_use = true;
    }

    /// Ends a point: gives back its ports and removes its logs.
    fn release(&self) {
        self.all.iter().for_each(|host| drop(host.connection.ask::<()>(Question::Release)));
        *self.in_use.lock() = false;
        self.released.notify_one();
    }

    /// Returns the folder for a point's logs on each host.
    pub fn folder(&self, point: &Point) -> PathBuf {
        self.list.folder.clone().or_else(|| point.storage.path.clone()).unwrap_or_else(|| FOLDER.into())
    }

    /// Measures the disks under a point's logs on all hosts with replicas, and returns the slowest.
    pub fn disk(&self, point: &Point) -> io::Result<Disk> {
        let places = &self.places(point)[..point.replica_nodes()];
        let hosts: Vec<_> = (0..self.all.len()).filter(|host| places.contains(host)).collect();
        let disks = in_parallel(&hosts, |&host| {
            let logs = places.iter().filter(|&&place| place == host).count();
            let within = self.folder(point);
            self.all[host].connection.ask::<Disk>(Question::Disk { within, direct: point.storage.direct, logs })
        });
        let disks = disks.into_iter().collect::<io::Result<Vec<_>>>()?;
        Ok(disks
            .into_iter()
            .max_by_key(|disk| disk.syncs.value_at_quantile(0.5))
            .expect("a cluster has at least one replica"))
    }

    /// Returns the value of `--hosts`.
    pub fn typed(&self) -> &str {
        &self.list.text
    }

    /// Removes the logs of agents that were killed: a new agent does so when it makes its own.
    fn remove_abandoned_logs(&self) {
        let logged = self.logged.lock();
        let died: Vec<_> = self.all.iter().filter(|host| host.connection.agent_died()).collect();
        if logged.is_empty() || died.is_empty() {
            return;
        }
        let Ok(program) = reach::program(&self.list, true) else { return };
        in_parallel(&died, |host| {
            let name = host.connection.name();
            let connection = Connection::new(name.to_owned(), reach::start(&self.list, name, program.as_ref())?)?;
            let mut questions = logged.iter().map(|within| Question::Logs { within: within.clone() });
            questions.try_for_each(|question| connection.ask::<PathBuf>(question).map(drop))
        });
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.remove_abandoned_logs();
        in_parallel(&self.all, |host| host.connection.end());
    }
}

impl Host {
    fn connect(list: &HostList, entry: &HostEntry, program: Option<&Program>) -> Result<Self, String> {
        let agent = reach::start(list, &entry.name, program).map_err(|error| error.to_string())?;
        let connection = Connection::new(entry.name.clone(), agent).map_err(|error| error.to_string())?;
        let address = match (entry.address, list.network) {
            (Some(address), _) => address,
            (None, None) if entry.name == HERE => Ipv4Addr::LOCALHOST.into(),
            (None, network) => {
                // A container's name is known only to itself, and many machines give their own name a loopback address.
                let known_here = iter::once_with(|| address::look_up(entry.known_as.as_ref().unwrap_or(&entry.name)));
                let known_there = iter::once_with(|| connection.ask(Question::OwnName).unwrap_or_default());
                address::choose(&connection.hello, network, known_here.chain(known_there).flatten())?
            }
        };
        let is_left_to_ssh = entry.address.is_none() && list.network.is_none() && list.reach.starts_with("ssh ");
        Ok(Self { connection, address, is_left_to_ssh: is_left_to_ssh && entry.name != HERE })
    }

    /// Returns the address at which this machine reached the host, if the host does not have it, as behind a cloud's NAT.
    fn public_address(&self) -> Option<IpAddr> {
        let addresses = if self.is_left_to_ssh { address::dialled_by_ssh(self.connection.name()) } else { Vec::new() };
        if addresses.iter().any(|&address| self.has(address)) { None } else { addresses.first().copied() }
    }

    /// Returns whether packets to `address` stay on this host.
    fn has(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.connection.hello.addresses.contains(&address)
    }

    /// Returns the address on which its replicas listen: the one that others use, unless the host does not have that itself.
    fn listens_at(&self) -> IpAddr {
        if self.has(self.address) { self.address } else { address::any(self.address) }
    }
}

/// Runs `work` on each item at the same time, and returns the results in order.
fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the thread does not panic")).collect()
    })
}
