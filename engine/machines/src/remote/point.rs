//! The hosts while one point runs on them: ports, logs and clocks of its nodes.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;

use quorumbench_config::spec::{Durability, Point, TransportName};
use quorumbench_node::measure::Window;
use quorumbench_protocols::Nanos;
use quorumbench_transports::Clock;

use super::clock::{Offset, now};
use super::message::Question;
use super::places::ports_of;
use super::{Host, Hosts, RemoteChild, connected, in_parallel};
use crate::host::{CoreUse, Interference, NodeCpus};

/// The hosts of one point. Dropping it gives back ports and removes logs.
#[derive(Debug)]
pub struct PointHosts {
    hosts: Arc<Hosts>,
    /// Index of the host of each node, replicas first. Clients that stay with the conductor have none.
    places: Vec<usize>,
    /// Offset of each host's clock when the point began.
    offsets: Vec<Offset>,
    /// Folder for logs on each host that has any.
    logs: Vec<Option<PathBuf>>,
}

/// Observations on the hosts of a point.
#[derive(Clone, Debug)]
pub struct HostsReport {
    /// Index and name of each node's host, replicas first. Several hosts may be called `here`, and so is this machine
    /// where it is [`UNLISTED`](super::UNLISTED).
    pub places: Vec<usize>,
    pub names: Vec<String>,
    /// True if the clients are threads of the conductor.
    pub has_clients_here: bool,
    /// The CPU of each node on its host; none unless all are pinned.
    pub cpus: Vec<usize>,
    /// The worst interference of any host.
    pub interference: Option<Interference>,
    /// Cores of the machine that has fewest for each of its nodes, times the number of all nodes.
    pub cores: usize,
    /// Largest error between times of clients on different hosts; 0 if one host runs all clients.
    pub client_clock_error_ns: u64,
    /// Largest error of any host's clock, drift included.
    pub clock_error_ns: u64,
    /// Size that datagrams reached on all connections; `None` unless the transport has datagrams.
    pub datagram_bytes: Option<u16>,
    /// The shortest round trip between two hosts, by their indices, of the links that were tried.
    round_trips: BTreeMap<[usize; 2], u64>,
}

impl HostsReport {
    /// Returns the shortest round trip between the hosts of two nodes, if their link was tried.
    pub fn round_trip_ns(&self, a: usize, b: usize) -> Option<u64> {
        let [a, b] = [*self.places.get(a)?, *self.places.get(b)?];
        self.round_trips.get(&[a, b]).or_else(|| self.round_trips.get(&[b, a])).copied()
    }
}

/// A moment that a host has noted on its own clock.
#[derive(Debug)]
pub struct Stamp {
    host: usize,
    question: u32,
    asked_at: Nanos,
}

impl PointHosts {
    /// Prepares the connected hosts for `point`.
    ///
    /// # Errors
    /// No hosts are connected, or one of them is lost or has no room.
    pub fn of(point: &Point) -> io::Result<Self> {
        let hosts = connected().ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                "`cluster.placement` \"hosts\" needs a list of hosts: add --hosts",
            )
        })?;
        hosts.occupy();
        let (places, logs) = (hosts.places(point), vec![None; hosts.all.len()]);
        let mut all = Self { hosts, places, offsets: Vec::new(), logs };
        let offsets = in_parallel(&all.hosts.all, |host| host.connection.offset());
        all.offsets = offsets.into_iter().collect::<io::Result<_>>()?;
        if point.storage.durability != Durability::None {
            let within = all.hosts.folder(point);
            all.hosts.logged.lock().insert(within.clone());
            for &host in &all.places[..point.replica_nodes()] {
                if all.logs[host].is_none() {
                    let question = Question::Logs { within: within.clone() };
                    all.logs[host] = Some(all.hosts.all[host].connection.ask(question)?);
                }
            }
        }
        Ok(all)
    }

    fn host(&self, node: usize) -> &Host {
        &self.hosts.all[self.places[node]]
    }

    /// Returns the machine of the host at `place`. Containers are hosts too, and may share one.
    fn machine(&self, place: usize) -> &str {
        self.hosts.all.get(place).map_or(&self.hosts.machine, |host| &host.connection.hello.machine)
    }

    /// Reserves a port for each replica. Returns the addresses on which they listen, and those that other nodes dial.
    pub fn reserve(&self, point: &Point) -> io::Result<[Vec<SocketAddr>; 2]> {
        let (mut listen, mut dial) = (Vec::new(), Vec::new());
        for id in 0..point.replica_nodes() {
            let host = self.host(id);
            let wanted = SocketAddr::new(host.listens_at(), point.port(id));
            let datagrams = point.cluster.transport == TransportName::Quic;
            let reserved: SocketAddr = host.connection.ask(Question::Reserve { wanted, datagrams })?;
            listen.push(reserved);
            dial.push(SocketAddr::new(host.address, reserved.port()));
        }
        Ok([listen, dial])
    }

    /// Reserves all ports of a replica that listens at the address that others dial, and at no other.
    pub fn reserve_exactly(&self, point: &Point, id: usize) -> io::Result<Vec<SocketAddr>> {
        let host = self.host(id);
        if !host.has(host.address) {
            return Err(io::Error::other(format!(
                "{}: a member of {} listens only on its host's address, and the host does not have {} itself; in the file of \
                 hosts, replace `address` by one that it has",
                host.connection.name(),
                point.cluster.protocol,
                host.address
            )));
        }
        let wanted = ports_of(point, id).map(|(port, _)| SocketAddr::new(host.address, port));
        wanted.map(|wanted| host.connection.ask(Question::Reserve { wanted, datagrams: true })).collect()
    }

    /// Returns the clients of each host that has any, by their indices among the nodes.
    pub fn clients_by_host(&self, point: &Point) -> Vec<Vec<usize>> {
        let mut clients = BTreeMap::<usize, Vec<usize>>::new();
        (point.replica_nodes()..self.places.len())
            .for_each(|node| clients.entry(self.places[node]).or_default().push(node));
        clients.into_values().collect()
    }

    /// Fails if a member shares its network with another node. A firewall could not tell their packets apart.
    pub fn check_own_networks(&self, point: &Point) -> io::Result<()> {
        let mut places = self.places.clone();
        places.resize(point.nodes(), self.hosts.own_place());
        for member in 0..point.replica_nodes() {
            let address = self.host(member).address;
            let shares = |node: usize| self.hosts.all.get(places[node]).is_some_and(|host| host.has(address));
            if (0..places.len()).any(|node| node != member && shares(node)) {
                return Err(io::Error::other(format!(
                    "{}: a network partition needs a host for each member of {}, and member {member} shares its network with another \
                     member or with the clients; add hosts, or leave out the fault",
                    self.name(member),
                    point.cluster.protocol
                )));
            }
        }
        Ok(())
    }

    /// Returns the CPUs of a node on its host.
    fn cpus(&self, point: &Point, node: usize) -> NodeCpus {
        if !point.cluster.protocol.info().has_one_thread {
            return NodeCpus::default();
        }
        let hello = &self.host(node).connection.hello;
        // Each agent has ordered its CPUs at another moment. Hosts that share them must use one order, or their nodes would collide.
        let has_same_cpus =
            |other: &[usize]| other.len() == hello.cores.len() && other.iter().all(|cpu| hello.cores.contains(cpu));
        let mut hellos = self.hosts.all.iter().map(|host| &host.connection.hello);
        let cpus =
            &hellos.find(|other| other.machine == hello.machine && has_same_cpus(&other.cores)).unwrap_or(hello).cores;
        let beside = |nodes: &[usize]| nodes.iter().filter(|&&place| self.machine(place) == hello.machine).count();
        let (nodes, index) = (beside(&self.places), beside(&self.places[..node]));
        let logs = point.pinned_logs(beside(&self.places[..point.replica_nodes()]), nodes, cpus.len());
        let own = point.pinned(cpus, nodes, index);
        NodeCpus { own, log: (own.is_some() && index < logs).then(|| cpus[nodes + index]) }
    }

    /// Adapts a node's CPUs and its point to the host that it runs on.
    pub fn adapt(&self, node: usize, cpus: &mut NodeCpus, point: &mut Point) {
        *cpus = self.cpus(point, node);
        if point.cluster.transport == TransportName::Quic {
            let mtu = &mut point.transport_options.mtu;
            *mtu = self.hosts.datagram_bytes().map_or(*mtu, |most| most.min(*mtu));
        }
        if let Some(logs) = &self.logs[self.places[node]] {
            point.storage.path = Some(logs.clone());
        }
    }

    /// Returns the run's epoch on the clock of a node's host.
    pub fn epoch_ns(&self, node: usize, clock: Clock) -> u64 {
        self.offsets[self.places[node]].theirs(clock.epoch_ns())
    }

    /// Returns the name of a node's host.
    pub fn name(&self, node: usize) -> &str {
        self.host(node).connection.name()
    }

    /// Starts a node's process on its host.
    pub fn start(&self, subcommand: &str, node: usize) -> io::Result<(RemoteChild, UnixStream)> {
        self.host(node).connection.start(subcommand)
    }

    /// Asks a node's host for the time at which it has carried out all orders so far.
    pub fn stamp(&self, node: usize) -> Stamp {
        Stamp {
            host: self.places[node],
            asked_at: now(),
            question: self.host(node).connection.ask_ahead(Question::Time),
        }
    }

    pub fn has_arrived(&self, stamp: &Stamp) -> bool {
        self.hosts.all[stamp.host].connection.has_answered(stamp.question)
    }

    /// Waits for a stamp, and returns its time on the run's clock. Whatever the clock's error, it follows its question.
    pub fn time_of(&self, Stamp { host, question, asked_at }: Stamp, clock: Clock) -> io::Result<Nanos> {
        let connection = &self.hosts.all[host].connection;
        let (theirs, _): (Nanos, _) = connection.answer(question).or_else(|why| connection.check().and(Err(why)))?;
        Ok(Nanos(self.offsets[host].ours(theirs.0).max(asked_at.0).saturating_sub(clock.epoch_ns())))
    }

    /// Returns how long a message to the furthest host of the point takes: half of the shortest round trip.
    pub fn way_ns(&self) -> u64 {
        self.places.iter().map(|&host| self.offsets[host].bound_ns).max().unwrap_or_default()
    }

    /// Returns how long a message to all hosts takes at most.
    pub fn notice_ns(&self) -> u64 {
        let slowest = self.offsets.iter().map(|offset| offset.bound_ns).max().unwrap_or_default();
        // A round trip is twice the bound, and a busy host may need a few.
        8 * slowest
    }

    /// Makes each host observe its cores in the window.
    pub fn begin(&self, window: Window, clock: Clock) {
        for (host, offset) in self.hosts.all.iter().zip(&self.offsets) {
            let theirs = |at: Nanos| Nanos(offset.theirs(clock.epoch_ns() + at.0));
            let window = Window { from: theirs(window.from), until: theirs(window.until) };
            let _ = host.connection.ask::<()>(Question::Observe(window));
        }
    }

    /// # Errors
    /// A host is lost.
    pub fn check(&self) -> io::Result<()> {
        self.hosts.all.iter().try_for_each(|host| host.connection.check())
    }

    /// Returns the observations of all hosts. `cpu_ns` has the CPU time of each node in the window.
    pub fn report(&self, point: &Point, cpu_ns: &[u64], datagram_bytes: Option<u16>) -> io::Result<HostsReport> {
        let mut places = self.places.clone();
        let has_clients_here = point.cluster.protocol.is_system() && self.clients_by_host(point).is_empty();
        if has_clients_here {
            places.resize(point.nodes(), self.hosts.own_place());
        }
        let hosts: Vec<usize> = (0..self.hosts.all.len()).filter(|host| places.contains(host)).collect();
        let cpus: Vec<NodeCpus> = (0..self.places.len()).map(|node| self.cpus(point, node)).collect();
        let of_host = in_parallel(&hosts, |&host| {
            let connection = &self.hosts.all[host].connection;
            let on_machine = places.iter().zip(cpu_ns).filter(|(place, _)| self.machine(**place) == self.machine(host));
            let own = on_machine.map(|(_, cpu_ns)| cpu_ns).sum();
            let mut used: Vec<(usize, CoreUse)> = connection.ask(Question::CoreUse)?;
            let beside = self.places.iter().zip(&cpus).filter(|(place, _)| self.machine(**place) == self.machine(host));
            let pinned: Vec<usize> = beside.flat_map(|(_, cpus)| [cpus.own, cpus.log]).flatten().collect();
            used.retain(|(cpu, _)| pinned.is_empty() || pinned.contains(cpu));
            let interference =
                used.into_iter().map(|(_, used)| used).reduce(CoreUse::plus).map(|used| used.interference(own));
            Ok((interference, self.offsets[host].error_until(connection.offset()?)))
        });
        let of_host = of_host.into_iter().collect::<io::Result<Vec<_>>>()?;
        let interference = of_host.iter().filter_map(|(interference, _)| *interference).max_by(|one, other| {
            let sum = |each: &Interference| each.others_share + each.stolen_share;
            sum(one).total_cmp(&sum(other))
        });
        let with_clients = &places[point.replica_nodes()..];
        let errors =
            hosts.iter().zip(&of_host).filter(|(host, _)| with_clients.contains(host)).map(|(_, (_, error))| *error);
        let errors: Vec<u64> = errors.collect();
        let client_clock_error_ns = if errors.len() < 2 { 0 } else { errors.iter().copied().max().unwrap_or_default() };
        let cores = hosts.iter().map(|&host| {
            let nodes = places.iter().filter(|&&place| self.machine(place) == self.machine(host)).count();
            self.hosts.all[host].connection.hello.cores.len() * places.len() / nodes
        });
        Ok(HostsReport {
            places: places.clone(),
            has_clients_here,
            names: places.iter().map(|&place| self.hosts.name(place).to_owned()).collect(),
            cpus: cpus.iter().map(|cpus| cpus.own).collect::<Option<_>>().unwrap_or_default(),
            interference,
            cores: cores.min().unwrap_or_default(),
            client_clock_error_ns,
            datagram_bytes,
            round_trips: self.hosts.round_trips.lock().clone(),
            clock_error_ns: of_host.iter().map(|&(_, error)| error).max().unwrap_or_default(),
        })
    }
}

impl Drop for PointHosts {
    fn drop(&mut self) {
        self.hosts.release();
    }
}
