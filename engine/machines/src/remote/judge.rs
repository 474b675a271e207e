//! Judges the hosts of a run: their state, their clocks, and the links between them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Point, TransportName};
use quorumbench_config::text::{joined, json_text, thousands, time_text};
use serde_json::Value as Json;

use super::clock::LOOSE_NS;
use super::descriptions::description;
use super::message::{Link, Question};
use super::places::{UNLISTED, dialers, ports_of};
use super::{Host, Hosts, HostsError, echo, in_parallel};
use crate::host::doctor::{Finding, OTHER_FOLDER, Touches};

/// Round trip from which hosts are hardly in one data centre.
const FAR_NS: u64 = 2_000_000;
/// Throughput of a network of one gigabit a second, with some room.
const SLOW_BYTES_PER_S: f64 = 130e6;

/// Findings on the clocks of hosts, and on the links between them.
#[derive(Debug)]
pub struct Judgement {
    pub findings: Vec<Finding>,
    /// True if a link blocks TCP, so that a run cannot begin.
    pub is_blocked: bool,
}

impl Hosts {
    /// Returns the findings of `doctor` on all hosts; those that several hosts share name all of them.
    pub fn examine(&self, point: &Point, quick: bool) -> Vec<Finding> {
        self.examine_with(self.folder(point), quick)
    }

    /// Returns the findings of `doctor` on all hosts, with this folder for logs.
    pub fn examine_with(&self, logs: PathBuf, quick: bool) -> Vec<Finding> {
        let mut findings = self.findings(&Question::Examine { logs, quick });
        // The folder in a file of hosts takes the place of `storage.path`.
        for finding in findings.iter_mut().filter(|_| self.list.folder.is_some()) {
            finding.todo = finding.todo.replace(OTHER_FOLDER, "folder = \"DIR\" in the file of hosts");
        }
        findings
    }

    /// Returns findings about events on the hosts since the last call.
    pub fn watched(&self) -> Vec<Finding> {
        self.findings(&Question::Watched)
    }

    fn findings(&self, question: &Question) -> Vec<Finding> {
        // Several hosts may be this machine.
        let mut names = BTreeSet::new();
        let hosts: Vec<&Host> = self.all.iter().filter(|host| names.insert(host.connection.name())).collect();
        let of_host = in_parallel(&hosts, |host| {
            let findings = host.connection.ask_unnamed(question.clone());
            findings
                .unwrap_or_else(|why| vec![Finding::warn("hosts.examined", format!("it could not be examined: {why}"))])
        });
        let mut names: Vec<(Finding, Vec<&str>)> = Vec::new();
        for (host, findings) in hosts.iter().zip(of_host) {
            for finding in findings {
                match names.iter_mut().find(|(other, _)| *other == finding) {
                    Some((_, hosts)) => hosts.push(host.connection.name()),
                    None => names.push((finding, vec![host.connection.name()])),
                }
            }
        }
        let everywhere = hosts.len();
        let named = names.into_iter().map(|(finding, hosts)| {
            let which = if hosts.len() == everywhere && everywhere > 1 { "all hosts".into() } else { hosts.join(", ") };
            Finding { what: format!("{which}: {}", finding.what), ..finding }
        });
        named.collect()
    }

    /// Judges the clocks of all hosts, and the links that `point` would use between them.
    pub fn judge(&self, point: &Point) -> Judgement {
        let offsets = in_parallel(&self.all, |host| host.connection.offset());
        let names: Vec<&str> = self.all.iter().map(|host| host.connection.name()).collect();
        let clocks = names.iter().zip(offsets).map(|(name, offset)| match offset {
            Ok(offset) if offset.bound_ns > LOOSE_NS => Finding::warn(
                "hosts.clock",
                format!("{name}: its clock is known to within {} only", time_text(offset.bound_ns as f64)),
            )
            .costs(
                "--check misses violations of order that are shorter than this, and times of faults have the same \
                 error",
            )
            .todo("run quorumbench on one of the hosts, or on a machine close to them"),
            Ok(offset) => Finding::ok(
                "hosts.clock",
                format!("{name}: its clock is known to within {}", time_text(offset.bound_ns as f64)),
            ),
            Err(error) => Finding::warn("hosts.clock", error.to_string()),
        });
        let links = self.measure_links(point, true);
        let is_blocked = links.is_err();
        let links = match links {
            Ok(links) => links.iter().map(|(hosts, link)| judge_link(hosts.map(|host| names[host]), link)).collect(),
            Err(HostsError(blocked)) => blocked
                .into_iter()
                .map(|why| Finding::warn("hosts.link", why).costs("a run over these hosts cannot begin"))
                .collect::<Vec<_>>(),
        };
        let descriptions: Vec<_> = self.all.iter().map(description).collect();
        let findings = clocks.chain(links).chain(self.judge_datagrams(point)).chain(differences(&names, &descriptions));
        Judgement { findings: findings.collect(), is_blocked }
    }

    /// Judges whether the links of `point` let UDP pass.
    fn judge_datagrams(&self, point: &Point) -> Vec<Finding> {
        let mut point = point.clone();
        point.cluster.transport = TransportName::Quic;
        let blocked = |why| {
            Finding::warn("hosts.udp", why).costs("a run with transport \"quic\" cannot begin").touching(Touches::Quic)
        };
        match self.links(&point) {
            Ok(links) if links.is_empty() => Vec::new(),
            Ok(_) => vec![Finding::ok("hosts.udp", "all links let UDP pass").touching(Touches::Quic)],
            Err(HostsError(reasons)) => reasons.into_iter().map(blocked).collect(),
        }
    }

    /// Measures the round trip from each host to each other one that nodes of `point` use. Hosts are given by their indices,
    /// and this machine by [`UNLISTED`] if it talks to the members of a system.
    ///
    /// # Errors
    /// [`HostsError`] with each link that is blocked.
    pub(super) fn links(&self, point: &Point) -> Result<Vec<([usize; 2], Link)>, HostsError> {
        self.check_families(point)?;
        self.measure_links(point, false)
    }

    fn measure_links(&self, point: &Point, throughput: bool) -> Result<Vec<([usize; 2], Link)>, HostsError> {
        let places = self.places(point);
        let replicas = &places[..point.replica_nodes()];
        let datagrams = point.cluster.transport == TransportName::Quic;
        let mut echoes = Vec::new();
        let mut failed = Vec::new();
        for (id, &host) in replicas.iter().enumerate() {
            for (port, is_for_clients) in ports_of(point, id) {
                match self.all[host].echo(port, datagrams) {
                    Ok(address) => echoes.push((host, id, address, is_for_clients)),
                    Err(error) => failed.push(error.to_string()),
                }
            }
        }
        let try_from = |&from: &usize| {
            // Each host begins with the next one, so that not all ask the same at once.
            let mut targets = echoes.clone();
            targets.retain(|&(to, .., is_for_clients)| {
                to != from && dialers(point, &places, is_for_clients).contains(&from)
            });
            targets.shared_sort_by_key(|(to, ..)| (*to < from, *to));
            let ask = |to| match self.all.get(from) {
                Some(host) => host.connection.ask_unnamed(Question::Try { to, datagrams, throughput }),
                None => echo::measure(to, datagrams, throughput),
            };
            targets.into_iter().map(|(to, id, address, _)| (from, to, id, address, ask(address))).collect::<Vec<_>>()
        };
        let sources: Vec<usize> = (0..self.all.len()).filter(|host| places.contains(host)).chain([UNLISTED]).collect();
        // Links that are filled at the same time would share the hosts' NICs.
        let tried = if throughput { sources.iter().map(try_from).collect() } else { in_parallel(&sources, try_from) };
        let mut tried: Vec<_> = tried.into_iter().flatten().collect();
        tried.shared_sort_by_key(|&(from, _, id, ..)| (from, id));
        let mut links = Vec::new();
        for (from, to, id, address, link) in tried {
            let [source, target] = [from, to].map(|place| self.name(place));
            match link {
                Ok(link) => links.push(([from, to], link)),
                Err(error) if from == UNLISTED => failed.push(format!(
                    "this machine cannot reach member {id} on {target} ({address}): {error}; it talks to the members of {}, so \
                     run quorumbench in the hosts' network, or there, open TCP ports {}",
                    point.cluster.protocol,
                    ports(point)
                )),
                Err(_) if source != target && self.all[from].has(address.ip()) => {
                    let why = self.one_address(address.ip());
                    failed.extend((!failed.contains(&why)).then_some(why));
                }
                Err(error) => {
                    let open = format!("open {} ports {}", if datagrams { "UDP" } else { "TCP" }, ports(point));
                    let why = match self.all[to].public_address() {
                        Some(public) => format!(
                            "other hosts cannot reach {target} at its own address, {}: {error}; this machine reached it \
                             at {public}, so give it `address = \"{public}\"` in a file of hosts, or connect their \
                             networks and {open}",
                            address.ip()
                        ),
                        None => format!(
                            "{source} cannot reach {} {id} on {target} ({address}): {error}; there, {open}",
                            if point.cluster.protocol.orders() { "replica" } else { "host" }
                        ),
                    };
                    failed.extend((!failed.contains(&why)).then_some(why));
                }
            }
        }
        self.all.iter().for_each(|host| drop(host.connection.ask::<()>(Question::Release)));
        if failed.is_empty() { Ok(links) } else { Err(HostsError(failed)) }
    }

    /// Explains that hosts cannot reach each other at an address that each has itself, as behind Vagrant's NAT.
    fn one_address(&self, address: IpAddr) -> String {
        let hosts = self.all.iter().filter(|host| host.address == address || host.has(address));
        let names: Vec<&str> = hosts.map(|host| host.connection.name()).collect();
        format!(
            "{} have one address, {address}, at which each reaches only itself; in a file of hosts, set `network` to the \
             network that connects them",
            joined(&names, "and")
        )
    }
}

impl Host {
    /// Makes the host listen on `port`, and returns the address for other hosts.
    fn echo(&self, port: u16, datagrams: bool) -> io::Result<SocketAddr> {
        let at = SocketAddr::new(self.listens_at(), port);
        let bound: SocketAddr = self.connection.ask(Question::Echo { at, datagrams })?;
        Ok(SocketAddr::new(self.address, bound.port()))
    }
}

fn judge_link([from, to]: [&str; 2], link: &Link) -> Finding {
    let mut what = format!("{from} to {to}: round trip {}", time_text(link.round_trip_ns as f64));
    if let Some(bytes_per_s) = link.bytes_per_s {
        let _ = write!(what, ", {} MB/s over one connection", thousands(bytes_per_s / 1e6));
    }
    if link.round_trip_ns > FAR_NS {
        Finding::note("hosts.link", what).costs("each commit waits for at least one such round trip")
    } else if link.bytes_per_s.is_some_and(|bytes_per_s| bytes_per_s < SLOW_BYTES_PER_S) {
        Finding::note("hosts.link", what).costs("with large payloads, the bottleneck is the network, not the protocol")
    } else {
        Finding::ok("hosts.link", what)
    }
}

/// Returns the ports that a firewall must let pass.
fn ports(point: &Point) -> String {
    match point.cluster.base_port {
        0 => "7100 and above, and name the first with `--set base_port=7100`".into(),
        base => format!("{base} to {}", point.port(point.replica_nodes() * point.cluster.protocol.info().ports - 1)),
    }
}

/// Properties that should be the same on all hosts, with their names in a description.
const ALIKE: [(&str, &str); 4] =
    [("kernels", "kernel"), ("processors", "cpu"), ("numbers of cores", "cores"), ("governors", "governor")];

/// Compares the descriptions of the hosts with these names.
fn differences(names: &[&str], descriptions: &[Json]) -> Vec<Finding> {
    let compare = |&(what, key): &(&str, &str)| {
        let mut hosts = BTreeMap::<String, Vec<&str>>::new();
        for (name, description) in names.iter().zip(descriptions) {
            hosts.entry(json_text(&description[key])).or_default().push(name);
        }
        let with = |(value, names): (&String, &Vec<&str>)| format!("{value} on {}", names.join(", "));
        let values = || hosts.iter().map(with).collect::<Vec<_>>().join("; ");
        (hosts.len() > 1).then(|| {
            Finding::note("hosts.alike", format!("different {what}: {}", values()))
                .costs("results depend on which replica is the leader")
                .todo("use hosts of one kind, or give the odd one to the clients: for = \"clients\" in a file of hosts")
        })
    };
    let found: Vec<Finding> = ALIKE.iter().filter_map(compare).collect();
    if found.is_empty() {
        vec![Finding::ok("hosts.alike", "the same kernel, processor and cores everywhere")]
    } else {
        found
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hosts_that_differ_are_named() {
        let host = |kernel: &str| json!({"kernel": kernel, "cores": 4});
        let [old, new] = ["6.1", "6.8"].map(host);
        let found = differences(&["n1", "n2", "n3"], &[old.clone(), new, old.clone()]);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].what, "different kernels: 6.1 on n1, n3; 6.8 on n2");
        let alike = differences(&["n1", "n2"], &[old.clone(), old]);
        assert_eq!(alike, [Finding::ok("hosts.alike", "the same kernel, processor and cores everywhere")]);
    }
}
