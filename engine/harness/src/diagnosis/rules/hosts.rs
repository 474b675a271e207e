//! The places of the nodes of a point, and warnings about them.

use crate::cluster::{EventKind, Outcome};
use crate::remote::{HostsReport, LOOSE_NS, UNLISTED};
use crate::results::{HostsLine, PointWarning};
use crate::spec::{Point, ProtocolName};
use crate::text::time_text;
use quorumbench_transports::quic::QuicOptions;
use serde_json::{Map, Value as Json};

/// Returns the part of a stored line that says where the point ran.
pub fn line(point: &Point, hosts: &HostsReport) -> HostsLine {
    let (replicas, clients) = hosts.names.split_at(point.replica_nodes());
    HostsLine {
        replicas: replicas.to_vec(),
        clients: clients.to_vec(),
        clock_error_ns: hosts.clock_error_ns,
        datagram_bytes: hosts.datagram_bytes,
    }
}

/// Returns the places that the program chose, so that they stand in a table whose rows differ in them.
pub fn chosen(point: &Point, hosts: &HostsReport) -> Map<String, Json> {
    let (replicas, clients) = hosts.places.split_at(point.replica_nodes());
    let client_host = match () {
        () if clients.contains(&UNLISTED) => "here",
        () if clients.iter().any(|host| replicas.contains(host)) => "shared",
        () => "own",
    };
    let mut chosen = Map::new();
    chosen.insert("client_host".into(), client_host.into());
    chosen.extend(point.first_leader(0).map(|id| ("leader_host".into(), hosts.names[id].as_str().into())));
    chosen
}

/// Returns the warnings about the hosts of a point, which was verified if it `is_checked`.
pub fn warnings(point: &Point, outcome: &Outcome, hosts: &HostsReport, is_checked: bool) -> Vec<PointWarning> {
    let checks_clocks = is_checked && !point.cluster.protocol.info().has_clients_here;
    let compares_clocks = checks_clocks || !outcome.faults.is_empty() || outcome.staleness.is_some();
    let warnings = [
        shared_hosts(point, hosts),
        beside_a_replica(point, outcome, hosts),
        small_datagrams(point, hosts),
        loose_clocks(hosts).filter(|_| compares_clocks),
    ];
    warnings.into_iter().flatten().collect()
}

fn shared_hosts(point: &Point, hosts: &HostsReport) -> Option<PointWarning> {
    let places = &hosts.places[..point.servers()];
    let count = (0..places.len()).filter(|&id| !places[..id].contains(&places[id])).count();
    (count < places.len()).then(|| {
        PointWarning::new(
            "shared_hosts",
            format!(
                "{} replicas shared {count} of the hosts, so that some had no network between them; give each \
             replica a host{}",
                places.len(),
                if point.cluster.protocol.info().has_clients_here { "" } else { ", and the clients one more" }
            ),
        )
    })
}

/// Warns if a client ran on the host of a replica, and more gravely if that replica served it.
fn beside_a_replica(point: &Point, outcome: &Outcome, hosts: &HostsReport) -> Option<PointWarning> {
    let (replicas, clients) = hosts.places.split_at(point.replica_nodes());
    let mut beside = (0..replicas.len()).filter(|&id| clients.contains(&replicas[id]));
    let remedy = if point.cluster.protocol.info().has_clients_here {
        "run quorumbench on a machine without a member"
    } else {
        "add a host for the clients"
    };
    Some(if let Some(id) = beside.clone().find(|&id| has_served(point, outcome, id)) {
        let (host, id) = (&hosts.names[id], id % point.servers());
        PointWarning::new(
            "local_client",
            format!("replica {id} served a client on its own host, {host}, without the network; {remedy}"),
        )
    } else {
        let host = &hosts.names[beside.next()?];
        PointWarning::new(
            "client_beside_replica",
            format!("clients shared the cores of {host} with a replica; {remedy}"),
        )
    })
}

/// Returns whether clients talked to a replica in the window.
fn has_served(point: &Point, outcome: &Outcome, id: usize) -> bool {
    let mut elections = outcome.events.iter().filter(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
    let has_led = outcome.groups_led[id] != [0, 0] || elections.any(|event| event.node.0 as usize == id);
    let has_taken_commands = match point.cluster.protocol {
        ProtocolName::Echo => outcome.totals[id].commands > 0,
        // A replica without clients begins a round now and then, to fill a gap.
        protocol if protocol.is_leaderless() => {
            outcome.totals.iter().all(|other| other.rounds < 10 * outcome.totals[id].rounds)
        }
        _ => has_led,
    };
    // A member of a system does not count its reads.
    let may_have_read =
        point.cluster.protocol.info().has_clients_here && point.reads.followers && point.read_share() > 0.0;
    has_taken_commands || may_have_read || outcome.totals[id].reads > 0 || point.is_entry(id)
}

/// Warns if datagrams stayed far below an `mtu` that the config has set.
fn small_datagrams(point: &Point, hosts: &HostsReport) -> Option<PointWarning> {
    let (reached, mtu) = (usize::from(hosts.datagram_bytes?), point.transport_options.mtu);
    (mtu != usize::from(QuicOptions::default().mtu) && reached < mtu * 9 / 10).then(|| {
        PointWarning::new(
            "small_datagrams",
            format!(
                "datagrams reached {reached} bytes, and transport.mtu is {mtu}; lower it, or raise the network's MTU"
            ),
        )
    })
}

fn loose_clocks(hosts: &HostsReport) -> Option<PointWarning> {
    (hosts.clock_error_ns > LOOSE_NS).then(|| {
        PointWarning::new(
            "loose_clocks",
            format!(
                "the hosts' clocks are known only to within {}, and so are times of faults, staleness and \
             the order that --check verifies; run quorumbench on one of the hosts, or close to them",
                time_text(hosts.clock_error_ns as f64)
            ),
        )
    })
}
