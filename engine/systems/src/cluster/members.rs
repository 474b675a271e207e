//! The processes of a system that the run has started, on this machine or on its hosts.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use quorumbench_config::spec::{Placement, Point};
use quorumbench_harness::cluster::StopOutcome;
use quorumbench_harness::cluster::real::endpoint::fresh_run;
use quorumbench_harness::cluster::reports::node_report::NodeReport;
use quorumbench_harness::cluster::reports::system::MemberLog;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::ports::{ReservedPort, reserve};
use quorumbench_machines::process::syncs::{BlindSpot, SyncFilter};
use quorumbench_machines::remote::{HostsReport, PointHosts};
use quorumbench_node::measure::Window;
use quorumbench_protocols::{NodeId, PeerSet};
use quorumbench_transports::Clock;

use crate::adapter::ClusterPlan;
use crate::adapter::address::MemberAddress;
use crate::adapter::identity::Identity;
use crate::adapter::secret::random_number;
use crate::info::SystemInfo;

mod drivers;
mod hosted;
mod keeper;
mod last_words;
mod local;
mod setup;
mod supervisor;

pub(super) use drivers::{Drivers, DriversReading};
use hosted::HostedMembers;
pub use keeper::keeper;
use local::LocalMembers;
pub(crate) use local::check_members;
pub(super) use setup::Setup;
use supervisor::MemberUsage;

/// The members of a system, each with a folder and ports. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct StartedMembers {
    pub(super) setup: Option<Setup>,
    processes: Box<dyn MemberProcesses>,
    pub(super) plan: ClusterPlan,
    states: Vec<MemberState>,
    /// For each member, whether it starts with the build of the upgrade.
    pub(super) are_upgraded: Vec<bool>,
    /// The command line of member 0.
    pub(super) command: Vec<String>,
    /// The ports of members on this machine.
    reserved: Vec<ReservedPort>,
    /// `None` on this machine. Dropped last, when no member uses the hosts' ports and folders any more.
    pub(super) hosts: Option<PointHosts>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberState {
    Down,
    Running,
    Paused,
}

/// The processes of all members, wherever they run.
trait MemberProcesses: Debug {
    /// Starts a member that is down, and returns its command line.
    fn start(&mut self, id: usize, is_upgraded: bool, network: &Network) -> io::Result<Vec<String>>;

    /// Begins a graceful stop, which a kill must end.
    fn stop(&mut self, id: usize, network: &Network) -> io::Result<()>;

    /// Returns `None` while a member is stopping.
    fn stop_outcome(&mut self, id: usize) -> Option<StopOutcome>;

    /// Drops the packets that a member sends to some others, and those that it gets from some. On this machine, the links do that.
    fn set_cuts(&self, _id: usize, _cuts: [PeerSet; 2]) {}

    /// Returns the member whose end has failed the last check, which later ones leave out.
    fn take_failed(&mut self) -> Option<usize>;

    /// Kills a member, and waits for its end.
    fn kill(&mut self, id: usize);

    /// Fails if a member has ended unasked. It does not wait.
    fn check(&mut self) -> io::Result<()>;

    fn set_paused(&self, id: usize, is_paused: bool);

    /// Sets the delay of a member's syncs, and returns the number that were delayed since the last call.
    fn set_sync_delay(&mut self, id: usize, extra: Duration) -> u64;

    /// Returns a reason why a member may sync without that delay.
    fn blind_spot(&self, id: usize) -> Option<BlindSpot>;

    /// Returns whether a member has a thread that is not stopped.
    fn has_running_thread(&self, id: usize) -> bool;

    fn usage(&self, id: usize) -> MemberUsage;

    /// Returns the end of a member's output.
    fn log(&self, id: usize) -> Vec<u8>;
}

impl StartedMembers {
    /// Reserves ports, finds the program and creates the folders, but starts no member. Only one with a `filter` can have them delayed.
    pub(super) fn new(point: &Point, run: u64, network: &Network, filter: Option<SyncFilter>) -> io::Result<Self> {
        let hosts = (point.cluster.placement == Placement::Hosts).then(|| PointHosts::of(point)).transpose()?;
        let (mut reserved, mut addresses) = (Vec::new(), Vec::new());
        for id in 0..point.cluster.replicas {
            if let Some(hosts) = &hosts {
                addresses.push(hosts.reserve_exactly(point, id)?);
                continue;
            }
            let id = NodeId(id as u32);
            let mut own = Vec::new();
            for _ in 0..point.cluster.protocol.info().ports {
                let port = network.at(id, || reserve(network.address(point, id), true))??;
                own.push(port.address);
                reserved.push(port);
            }
            addresses.push(own);
        }
        let has_tls = hosts.is_some() && SystemInfo::of(point.cluster.protocol).is_some_and(|info| info.has_mutual_tls);
        let ips: Vec<_> = addresses.iter().map(|own| own[0].ip()).collect();
        let identity = has_tls.then(|| Identity::generate(&ips)).transpose()?;
        let plan = ClusterPlan { addresses, secret: format!("s{:032x}", random_number()?), identity };
        let processes: Box<dyn MemberProcesses> = match &hosts {
            Some(hosts) => Box::new(HostedMembers::new(point, hosts, &plan, filter)?),
            None => Box::new(LocalMembers::new(point, run, &plan, filter, point.has_slow_disk())?),
        };
        Ok(Self {
            setup: Setup::of(point)?,
            processes,
            states: vec![MemberState::Down; point.cluster.replicas],
            are_upgraded: vec![false; point.cluster.replicas],
            plan,
            command: Vec::new(),
            reserved,
            hosts,
        })
    }

    /// Gives up the reservation of all ports on this machine, which a server without `SO_REUSEADDR` could not listen on.
    pub(super) fn release_ports(&mut self) {
        self.reserved.clear();
    }

    /// Starts a member that is down.
    pub(super) fn start(&mut self, id: usize, network: &Network) -> io::Result<()> {
        let command = self.processes.start(id, self.are_upgraded[id], network)?;
        self.states[id] = MemberState::Running;
        if id == 0 && !self.are_upgraded[id] {
            self.command = command;
        }
        Ok(())
    }

    pub(super) fn stop(&mut self, id: usize, network: &Network) -> io::Result<()> {
        self.processes.stop(id, network)
    }

    pub(super) fn stop_outcome(&mut self, id: usize) -> Option<StopOutcome> {
        self.processes.stop_outcome(id)
    }

    pub(super) fn set_cuts(&self, id: usize, cuts: [PeerSet; 2]) {
        self.processes.set_cuts(id, cuts);
    }

    pub(super) fn take_failed(&mut self) -> Option<usize> {
        self.processes.take_failed()
    }

    pub(super) fn kill(&mut self, id: usize) {
        self.processes.kill(id);
        self.states[id] = MemberState::Down;
    }

    /// # Errors
    /// A member has ended unasked, or a host is lost.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.hosts.as_ref().map_or(Ok(()), PointHosts::check)?;
        self.processes.check()
    }

    /// Returns the observations of the hosts, given the reports of all nodes; `None` on this machine.
    pub(super) fn hosts_report(&mut self, point: &Point, nodes: &[NodeReport]) -> io::Result<Option<HostsReport>> {
        let Some(hosts) = &self.hosts else { return Ok(None) };
        // The usage of a member that has failed meanwhile is unknown.
        self.processes.check()?;
        let cpu_ns: Vec<u64> = nodes.iter().map(|node| node.usage.cpu_ns).collect();
        hosts.report(point, &cpu_ns, None).map(Some)
    }

    /// Makes each host observe its cores in the window.
    pub(super) fn begin(&self, window: Window, clock: Clock) {
        self.hosts.iter().for_each(|hosts| hosts.begin(window, clock));
    }

    /// Pauses or resumes a member, unless it is down.
    pub(super) fn set_paused(&mut self, id: usize, is_paused: bool) {
        let wanted = if is_paused { MemberState::Paused } else { MemberState::Running };
        if self.is_up(id) && std::mem::replace(&mut self.states[id], wanted) != wanted {
            self.processes.set_paused(id, is_paused);
        }
    }

    /// Sets the delay of a member's syncs, and returns the number that were delayed since the last call.
    pub(super) fn set_sync_delay(&mut self, id: usize, extra: Duration) -> u64 {
        self.processes.set_sync_delay(id, extra)
    }

    /// Returns a reason why some member may sync without that delay.
    pub(super) fn blind_spot(&self) -> Option<BlindSpot> {
        (0..self.states.len()).find_map(|id| self.processes.blind_spot(id))
    }

    pub(super) fn has_running_thread(&self, id: usize) -> bool {
        self.processes.has_running_thread(id)
    }

    pub(super) fn is_up(&self, id: usize) -> bool {
        self.states[id] != MemberState::Down
    }

    /// Returns whether a member is neither down nor paused.
    pub(super) fn is_running(&self, id: usize) -> bool {
        self.states[id] == MemberState::Running
    }

    pub(super) fn addresses(&self) -> io::Result<Vec<MemberAddress>> {
        addresses_in(&self.plan, &self.names())
    }

    /// Returns the members' names in messages.
    pub(super) fn names(&self) -> Vec<String> {
        let place = |id| self.hosts.as_ref().map(|hosts| format!(" on {}", hosts.name(id))).unwrap_or_default();
        (0..self.states.len()).map(|id| format!("member {id}{}", place(id))).collect()
    }

    /// Returns the CPU time of all incarnations of a member, in the kernel's ticks of about 10 ms.
    pub(super) fn cpu_ns(&self, id: usize) -> u64 {
        self.processes.usage(id).cpu_ns
    }

    pub(super) fn peak_rss_bytes(&self, id: usize) -> u64 {
        self.processes.usage(id).peak_rss_bytes
    }

    /// Quotes the lines of a member's output that may explain a failure; empty without any.
    pub(super) fn last_words(&self, id: usize) -> String {
        last_words::of(&self.processes.log(id))
    }

    /// Returns the output of all members, and of the setup.
    pub(super) fn logs(&self) -> Vec<MemberLog> {
        let of_member = |id| MemberLog { file: format!("member-{id}.log"), bytes: self.processes.log(id) };
        (0..self.states.len()).map(of_member).chain(self.setup.iter().map(Setup::log)).collect()
    }
}

/// The end of the name of a started member that only a driver talks to.
pub(super) const THROUGH_DRIVER: &str = " (through the driver)";

/// Returns the addresses at which clients reach the members of a plan, which have these names.
pub(super) fn addresses_in(plan: &ClusterPlan, names: &[String]) -> io::Result<Vec<MemberAddress>> {
    let tls = plan.identity.as_ref().map(Identity::client_config).transpose().map_err(io::Error::other)?;
    let address = |(name, own): (&String, &Vec<SocketAddr>)| {
        let mut address = MemberAddress::fixed(name.clone(), own[0]);
        address.tls = tls.clone().map(|config| (config, own[0].ip().into()));
        address
    };
    Ok(names.iter().zip(&plan.addresses).map(address).collect())
}

/// Checks that the connected hosts can start the members of these points.
///
/// # Errors
/// A host lacks the program, the address or a port. The message names each host that lacks the program.
pub fn try_hosts(points: &[Point]) -> io::Result<()> {
    let mut tried = Vec::new();
    for point in
        points.iter().filter(|point| point.cluster.placement == Placement::Hosts && point.cluster.protocol.is_system())
    {
        let needs = (
            point.cluster.protocol,
            point.cluster.replicas,
            &point.settings,
            point.has_slow_disk(),
            point.has_partition(),
        );
        if !tried.contains(&needs) {
            tried.push(needs);
            StartedMembers::new(point, fresh_run(), &Network::default(), None)?;
        }
    }
    Ok(())
}
