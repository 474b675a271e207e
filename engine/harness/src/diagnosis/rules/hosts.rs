//! The places of the nodes of a point that ran over several hosts.

use std::time::Duration;

use quorumbench_config::spec::{Key, Point, ProtocolName};
use quorumbench_config::text::time_text;
use quorumbench_machines::remote::{HostsReport, LOOSE_NS};

use crate::cluster::{EventKind, Measured};
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::results::{NodeHosts, PointWarning};

pub(crate) const SHARED_HOSTS: WarningKind = warning(
    "shared_hosts",
    "replicas shared a host, or one served a client on its own host, without a network between them",
    "give each replica a host, and the clients one more",
)
.marks(WarningSeverity::Doubtful, "with nodes that share a host")
.unless_shared()
.told("")
.raised_for_each(|repetition| shared_hosts(repetition).into_iter().chain(local_client(repetition)).collect());

pub(crate) const LOOSE_CLOCKS: WarningKind = warning(
    "loose_clocks",
    "times are less exact than the point needs: the hosts' clocks differ, or frames were late by over a tenth of an emulated delay",
    "run quorumbench close to the hosts; for emulated links, set cluster.wait to \"spin\", or use longer delays",
)
.raised_for_each(|it| loose_clocks(it).into_iter().chain(super::links::coarse_link(it)).collect());

const REMEDY: &str = "add a host for the clients";

fn shared_hosts(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let hosts = measured.hosts.as_ref()?;
    let places = &hosts.places[..point.cluster.replicas];
    let count = (0..places.len()).filter(|&id| !places[..id].contains(&places[id])).count();
    (count < places.len()).then(|| {
        format!(
            "{} replicas shared {count} of the hosts, so that some had no network between them; give each \
             replica a host{}",
            places.len(),
            if hosts.has_clients_here { "" } else { ", and the clients one more" }
        )
    })
}

/// Warns if a replica served a client on its own host.
fn local_client(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let hosts = measured.hosts.as_ref()?;
    let node = beside_clients(point, hosts).find(|&node| has_served(point, measured, node))?;
    let (host, replica) = (&hosts.names[node], point.replica_of(node));
    Some(format!("replica {replica} served a client on its own host, {host}, without the network; {REMEDY}"))
}

/// Notes a client on the host of a replica that did not serve it.
pub(super) fn client_beside_replica(repetition: &Repetition<'_>) -> Option<String> {
    if local_client(repetition).is_some() {
        return None;
    }
    let hosts = repetition.measured.hosts.as_ref()?;
    let host = &hosts.names[beside_clients(repetition.point, hosts).next()?];
    Some(format!("clients shared the cores of {host} with a replica; {REMEDY}"))
}

/// Lists the nodes of replicas that share their host with a client.
fn beside_clients<'a>(point: &Point, hosts: &'a HostsReport) -> impl Iterator<Item = usize> + use<'a> {
    let (replicas, clients) = hosts.places.split_at(point.replica_nodes());
    (0..replicas.len()).filter(|&node| clients.contains(&replicas[node]))
}

/// Returns whether clients talked to a replica in the window.
fn has_served(point: &Point, measured: &Measured, id: usize) -> bool {
    let mut elections = measured.events.iter().filter(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
    let has_led = measured.groups_led[id] != [0, 0] || elections.any(|event| event.node.0 as usize == id);
    let has_taken_commands = match point.cluster.protocol {
        protocol if protocol == ProtocolName::ECHO => measured.totals[id].commands > 0,
        // A replica without clients begins a round now and then, to fill a gap.
        protocol if protocol.is_leaderless() => {
            measured.totals.iter().all(|other| other.rounds < 10 * measured.totals[id].rounds)
        }
        _ => has_led,
    };
    // A member of a system does not count its reads.
    let may_have_read = point.cluster.protocol.is_system() && point.reads.followers && point.read_share() > 0.0;
    has_taken_commands || may_have_read || measured.totals[id].reads > 0 || point.is_entry(id)
}

fn loose_clocks(Repetition { point, measured, is_checked, .. }: &Repetition<'_>) -> Option<String> {
    let hosts = measured.hosts.as_ref()?;
    let protocol = point.cluster.protocol;
    let checks_clocks = *is_checked && !protocol.merges() && !hosts.has_clients_here;
    let compares_clocks = checks_clocks || !measured.faults.is_empty() || measured.staleness.is_some();
    (compares_clocks && hosts.clock_error_ns > LOOSE_NS).then(|| {
        format!(
            "the hosts' clocks are known only to within {}, and so are times of faults, staleness and \
             the order that --check verifies; run quorumbench on one of the hosts, or close to them",
            time_text(hosts.clock_error_ns as f64)
        )
    })
}

impl NodeHosts {
    /// Warns if the clocks' error is more than a tenth of a cycle, whose length `key` sets.
    pub fn warning(&self, cycle: Duration, key: &Key) -> Option<PointWarning> {
        (u128::from(self.clock_error_ns) > cycle.as_nanos() / 10).then(|| {
            LOOSE_CLOCKS.warn(format!(
                "the hosts' clocks agree only to within {}, and rounds and times have the same error; \
                 raise {}, or run quorumbench close to the hosts",
                time_text(self.clock_error_ns as f64),
                key.full()
            ))
        })
    }
}
