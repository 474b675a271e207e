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
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;

use parking_lot::{Condvar, Mutex};
use quorumbench_transports::socket;
use serde_json::{Value as Json, json};

use crate::host::disk::Disk;
use crate::spec::{Placement, Point};
use crate::text::json_text;

mod agent;
mod clock;
mod connection;
mod echo;
mod judge;
mod list;
mod logs;
mod message;
mod observer;
mod point;
mod reach;

pub use agent::host;
use connection::Connection;
pub(crate) use connection::RemoteChild;
use list::{HERE, HostEntry, HostRole, Subnet};
pub use list::{HostList, HostListError};
pub(crate) use list::{pass_to_children, passed_to_children};
use message::{Hello, Question};
pub(crate) use point::{HostsReport, PointHosts};
use reach::Program;

/// The hosts of a run, with a connection to the agent on each.
#[derive(Debug)]
pub struct Hosts {
    all: Vec<Host>,
    list: HostList,
    /// Folders in which agents had logs.
    logged: Mutex<BTreeSet<PathBuf>>,
    /// Set while a point runs: ports, logs and observed windows are those of one point.
    in_use: Mutex<bool>,
    released: Condvar,
}

#[derive(Debug)]
struct Host {
    connection: Arc<Connection>,
    role: Option<HostRole>,
    /// Address that other hosts use.
    address: IpAddr,
    /// Address on which its replicas listen: the same, unless the host does not have that itself.
    listens_at: IpAddr,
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
    let hosts = Hosts::connect(list)?;
    *CONNECTED.lock() = Some(Arc::new(hosts));
    Ok(Connected(()))
}

/// Returns the connected hosts, if there are any.
pub(crate) fn connected() -> Option<Arc<Hosts>> {
    CONNECTED.lock().clone()
}

/// Returns the connected hosts if `point` runs on them.
pub(crate) fn of(point: &Point) -> Option<Arc<Hosts>> {
    connected().filter(|_| point.cluster.placement == Placement::Hosts)
}

/// Folder for logs where neither the list nor the config names one: it is on a disk, unlike `/tmp` on many systems.
const FOLDER: &str = "/var/tmp";

impl Hosts {
    /// Connects to all hosts of a list at the same time.
    pub(crate) fn connect(list: &HostList) -> Result<Self, HostsError> {
        let program = list.needs_copy().then(Program::read).transpose();
        let program = program.map_err(|error| HostsError(vec![format!("cannot read this program: {error}")]))?;
        let hosts = in_parallel(&list.hosts, |entry| {
            let host = Host::connect(list, entry, program.as_ref());
            host.map_err(|error| format!("{}: {error}", entry.name))
        });
        if hosts.iter().any(Result::is_err) {
            return Err(HostsError(hosts.into_iter().filter_map(Result::err).collect()));
        }
        let all = hosts.into_iter().flatten().collect();
        Ok(Self { all, list: list.clone(), logged: Mutex::default(), in_use: false.into(), released: Condvar::new() })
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

    /// Returns the index of the host for each node of `point`, replicas first.
    ///
    /// Each replica has a host of its own as far as there are enough. Clients have the hosts that are left, or share all of
    /// them with the replicas if none is.
    fn places(&self, point: &Point) -> Vec<usize> {
        places(&self.all.iter().map(|host| host.role).collect::<Vec<_>>(), point.cluster.replicas, point.load.clients)
    }

    /// Returns the folder for a point's logs on each host.
    pub(crate) fn folder(&self, point: &Point) -> PathBuf {
        self.list.folder.clone().or_else(|| point.storage.path.clone()).unwrap_or_else(|| FOLDER.into())
    }

    /// Measures the disks under a point's logs on all hosts with replicas, and returns the slowest.
    pub(crate) fn disk(&self, point: &Point) -> io::Result<Disk> {
        let places = &self.places(point)[..point.cluster.replicas];
        let hosts: Vec<_> = (0..self.all.len()).filter(|host| places.contains(host)).collect();
        let disks = in_parallel(&hosts, |&host| {
            let logs = places.iter().filter(|&&place| place == host).count();
            let within = self.folder(point);
            self.all[host].connection.ask::<Disk>(Question::Disk { within, direct: point.storage.direct, logs })
        });
        let disks = disks.into_iter().collect::<io::Result<Vec<_>>>()?;
        Ok(disks.into_iter().max_by_key(|disk| disk.syncs.value_at_quantile(0.5)).expect("there is a replica"))
    }

    /// Describes the hosts for the manifest, in their order.
    pub(crate) fn descriptions(&self) -> Vec<Json> {
        let describe = |host: &Host| {
            let offset = host.connection.offset().ok();
            json!({
                "name": host.connection.name(),
                "address": host.address.to_string(),
                "host": description(host),
                "clock_error_ns": offset.map(|offset| offset.bound_ns),
            })
        };
        in_parallel(&self.all, describe)
    }

    /// Describes all hosts as one: a property in which they differ lists each value with the number of hosts that have it.
    pub(crate) fn description(&self) -> Json {
        let mut description = merged(&self.all.iter().map(description).collect::<Vec<_>>());
        description["hosts"] = self.all.len().into();
        description
    }

    /// Returns the congestion control of a point's TCP sockets.
    pub(crate) fn tcp_congestion(&self, point: &Point) -> String {
        let chosen = &point.transport_options.congestion;
        if chosen == socket::AUTO { json_text(&self.description()["tcp_congestion"]) } else { chosen.clone() }
    }

    /// Returns the value of `--hosts`.
    pub(crate) fn typed(&self) -> &str {
        &self.list.text
    }

    /// Returns the number of hosts that replicas may run on.
    pub(crate) fn for_replicas(&self) -> usize {
        self.all.iter().filter(|host| host.role != Some(HostRole::Clients)).count().max(1)
    }

    /// Removes the logs of agents that were killed: a new agent does so when it makes its own.
    fn remove_abandoned_logs(&self) {
        let logged = self.logged.lock();
        let died: Vec<_> = self.all.iter().filter(|host| host.connection.agent_died()).collect();
        if logged.is_empty() || died.is_empty() {
            return;
        }
        let Ok(program) = self.list.needs_copy().then(Program::read).transpose() else { return };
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
        let own = match list.network {
            None if entry.name == HERE => Ok(Ipv4Addr::LOCALHOST.into()),
            network => own_address(&agent.hello, network),
        };
        let address = entry.address.map_or(own, Ok)?;
        let has_it = address.is_loopback() || agent.hello.addresses.contains(&address);
        let any = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let listens_at = if has_it { address } else { any };
        let connection = Connection::new(entry.name.clone(), agent).map_err(|error| error.to_string())?;
        Ok(Self { connection, role: entry.role, address, listens_at })
    }
}

/// Returns the address on which other hosts reach a host: in `network` if that is given, or else where ssh reached it.
fn own_address(hello: &Hello, network: Option<Subnet>) -> Result<IpAddr, String> {
    let all = || hello.addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
    if let Some(network) = network {
        let found = hello.addresses.iter().copied().find(|&address| network.contains(address));
        return found.ok_or_else(|| format!("none of its addresses is in `network`: it has {}", all()));
    }
    match (hello.reached_at, &hello.addresses[..]) {
        (Some(address), _) | (None, &[address]) => Ok(address),
        (None, []) => Err("it has no address that other hosts could use".into()),
        _ => Err(format!("it has several addresses ({}); say which with `network` in a file of hosts", all())),
    }
}

fn description(host: &Host) -> Json {
    serde_json::from_str(&host.connection.hello.description).unwrap_or_default()
}

/// Merges the descriptions of several hosts.
fn merged(all: &[Json]) -> Json {
    match all {
        [Json::Object(first), ..] => {
            let of = |key: &String| all.iter().map(|each| each[key.as_str()].clone()).collect::<Vec<_>>();
            Json::Object(first.keys().map(|key| (key.clone(), merged(&of(key)))).collect())
        }
        [first, rest @ ..] if rest.iter().all(|other| other == first) => first.clone(),
        _ => {
            let mut counts = BTreeMap::new();
            all.iter().for_each(|value| *counts.entry(json_text(value)).or_insert(0) += 1);
            let counted = counts.iter().map(|(value, count)| format!("{count} x {value}"));
            Json::String(counted.collect::<Vec<_>>().join(", "))
        }
    }
}

impl HostList {
    /// Says which host each node of a point runs on, without connecting.
    pub(crate) fn placement_text(&self, point: &Point) -> String {
        let roles: Vec<_> = self.hosts.iter().map(|host| host.role).collect();
        let places = places(&roles, point.cluster.replicas, point.load.clients);
        let names: Vec<&str> = places.iter().map(|&host| self.hosts[host].name.as_str()).collect();
        let (replicas, clients) = names.split_at(point.cluster.replicas);
        format!("replicas on {}; clients on {}", replicas.join(", "), clients.join(", "))
    }
}

/// Returns the index of the host for each node, replicas first.
fn places(roles: &[Option<HostRole>], replicas: usize, clients: usize) -> Vec<usize> {
    let hosts = |fits: &dyn Fn(usize) -> bool| (0..roles.len()).filter(|&host| fits(host)).collect::<Vec<_>>();
    let for_replicas = hosts(&|host| roles[host] != Some(HostRole::Clients));
    let with_replica = &for_replicas[..replicas.min(for_replicas.len())];
    let reserved = hosts(&|host| roles[host] == Some(HostRole::Clients));
    let left = hosts(&|host| roles[host].is_none() && !with_replica.contains(&host));
    let shared = hosts(&|host| roles[host].is_none());
    let for_clients = [reserved, left, shared, for_replicas.clone()].into_iter().find(|hosts| !hosts.is_empty());
    let for_clients = for_clients.expect("there is a host");
    let in_turn = |hosts: &[usize], count| hosts.iter().copied().cycle().take(count).collect::<Vec<_>>();
    [in_turn(&for_replicas, replicas), in_turn(&for_clients, clients)].concat()
}

/// Runs `work` on each item at the same time, and returns the results in order.
fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|thread| thread.join().expect("it does not panic")).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_have_hosts_of_their_own_if_there_are_enough() {
        let [clients, replicas] = [Some(HostRole::Clients), Some(HostRole::Replicas)];
        assert_eq!(places(&[None; 4], 3, 2), [0, 1, 2, 3, 3]);
        assert_eq!(places(&[None; 5], 3, 3), [0, 1, 2, 3, 4, 3], "clients take turns");
        assert_eq!(places(&[None; 3], 3, 2), [0, 1, 2, 0, 1], "all share");
        assert_eq!(places(&[None; 2], 3, 1), [0, 1, 0, 0]);
        assert_eq!(places(&[clients, None, None], 3, 2), [1, 2, 1, 0, 0], "a reserved host has no replica");
        assert_eq!(places(&[replicas, None, None], 1, 2), [0, 1, 2]);
        assert_eq!(places(&[replicas, None], 2, 1), [0, 1, 1]);
    }

    #[test]
    fn hosts_that_differ_list_their_values() {
        let host = |cpu: &str, cores: u32| json!({ "cpu": cpu, "build": { "cores": cores } });
        let merged = merged(&[host("A", 4), host("B", 4), host("A", 4)]);
        assert_eq!(merged, json!({ "cpu": "2 x A, 1 x B", "build": { "cores": 4 } }));
    }
}
