//! `[[links]]`: overrides of `[network]` for single directed links.

use std::time::Duration;

use quorumbench_protocols::Prng;
use quorumbench_transports::shape::{LinkModel, LinkState};

use crate::spec::checks::conflict::Conflict;
use crate::spec::checks::netem;
use crate::spec::keys::key::{Draft, Key};
use crate::spec::keys::value::{Kind, Value};
use crate::spec::keys::{self, EMULATION};
use crate::spec::parsing::error::{Complaint, SpecError};
use crate::spec::parsing::tables::{Given, List, Row, keys_of_list};
use crate::spec::settings::names::{Emulation, TransportName};
use crate::spec::settings::network::{Link, LinkEnd, Network, Way};
use crate::spec::settings::point::Point;
use crate::spec::settings::protocol::ProtocolName;

impl Point {
    /// Properties of the link between two nodes; replicas are numbered before clients.
    pub fn way(&self, from: usize, to: usize) -> Way {
        let (from, to) = (self.replica_of(from), self.replica_of(to));
        let mut usual = Way { delay: self.distance(from, to), ..self.network.usual };
        if let Some(loss) = self.client_loss
            && self.client_index(from.max(to)).is_some()
            && self.delay_across_regions(from, to).is_none()
        {
            usual.loss = loss;
        }
        let about = self.network.links.iter().filter(|link| link.is_about(from, to, self.replica_nodes()));
        about.fold(usual, |way, link| link.over(way))
    }

    /// Returns the link from one node to another in a run with this seed. Replicas have the first indices.
    pub fn link_state(&self, from: usize, to: usize, seed: u64) -> LinkState {
        let dice = Prng::new(seed).fork(from as u64).fork(to as u64).next_u64();
        LinkState::new(&self.link_model(from, to), dice)
    }

    /// Returns the links from every node to every node, in order.
    pub fn link_states(&self, seed: u64) -> Vec<LinkState> {
        let nodes = self.nodes();
        (0..nodes * nodes).map(|link| self.link_state(link / nodes, link % nodes, seed)).collect()
    }

    /// Returns for each of these links the one whose bandwidth it takes: the cores of two replicas share that of the first.
    pub fn bandwidth_owners(&self) -> Vec<usize> {
        let nodes = self.nodes();
        let owner = |link: usize| {
            let (from, to) = (link / nodes, link % nodes);
            let is_shared = self.cluster.cores > 1 && self.way(from, to).bandwidth.is_some();
            if is_shared { self.replica_of(from) * nodes + self.replica_of(to) } else { link }
        };
        (0..nodes * nodes).map(owner).collect()
    }

    /// Returns the model of the link from one node to another.
    pub fn link_model(&self, from: usize, to: usize) -> LinkModel {
        let way = self.way(from, to);
        LinkModel {
            jitter: way.jitter,
            distribution: way.jitter_distribution,
            rate: way.bandwidth.map(|bytes| bytes as u64),
            queue: way.bandwidth.filter(|_| self.network.emulation == Emulation::Packets).map(queue),
            loss: way.loss,
            loss_burst: way.loss_burst,
            reorder: way.reorder,
            reorder_delay: way.reorder_delay,
            ..LinkModel::late(way.delay)
        }
    }

    /// Delay from one node to another, with replicas numbered before clients: half of the round-trip time between their
    /// regions, or the configured delay within one region.
    fn distance(&self, from: usize, to: usize) -> Duration {
        let network = &self.network;
        let within = if self.client_index(from.max(to)).is_some() { network.client_delay } else { network.usual.delay };
        self.delay_across_regions(from, to).unwrap_or(within)
    }

    /// Returns `None` within a region.
    fn delay_across_regions(&self, from: usize, to: usize) -> Option<Duration> {
        let round_trip = self.network.round_trips.as_ref()?.round_trip(self.region_of(from), self.region_of(to));
        Some(round_trip / 2).filter(|across| !across.is_zero())
    }

    /// The shortest non-zero delay between nodes that communicate; zero if there is none.
    pub fn shortest_way(&self) -> Duration {
        self.ways().filter(|way| !way.is_zero()).min().unwrap_or_default()
    }

    /// The longest delay between nodes that communicate.
    pub fn longest_way(&self) -> Duration {
        self.ways().max().unwrap_or_default()
    }

    /// Returns whether any link loses or reorders packets.
    pub fn has_unsteady_links(&self) -> bool {
        self.pairs().map(|(from, to)| self.way(from, to)).any(|way| way.loss > 0.0 || way.reorder > 0.0)
    }

    pub fn has_loss_bursts(&self) -> bool {
        self.pairs().map(|(from, to)| self.way(from, to)).any(|way| way.loss > 0.0 && way.loss_burst > 1.0)
    }

    /// Returns a key of the links between nodes that has an effect, and is not at its default.
    pub fn changed_link_key(&self) -> Option<&'static Key> {
        let is_changed =
            |key: &&Key| self.coordinate(key).is_some_and(|value| Some(value) != key.default_value().as_ref());
        crate::spec::keys::NODE_LINK_KEYS.into_iter().find(is_changed)
    }

    /// Returns the bytes a second that each node can send, and receive.
    pub fn nic(&self) -> Option<usize> {
        self.get(&keys::NIC)
    }

    /// Every distinct delay, at least once. With gossip, two nodes in each region cover all of them.
    fn ways(&self) -> impl Iterator<Item = Duration> {
        let last = self.cluster.nodes.min(2 * self.places());
        let among_all = (0..last).flat_map(move |a| (a + 1..last).map(move |b| (a, b)));
        let is_gossip = self.cluster.protocol.shares_hosts();
        let pairs = among_all.filter(move |_| is_gossip).chain(self.pairs().filter(move |_| !is_gossip));
        pairs.map(|(from, to)| self.way(from, to).delay)
    }

    /// Directed links between all replicas, and between them and a client of each place: every kind of link occurs at least once.
    pub(in crate::spec) fn pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        let (replicas, nodes) = (self.replica_nodes(), self.replica_nodes() + self.client_places());
        let all = (0..nodes).flat_map(move |from| (0..nodes).map(move |to| (from, to)));
        all.filter(move |&(from, to)| from != to && from.min(to) < replicas && self.are_connected(from, to))
    }

    /// Returns whether the links are simulated or emulated, so that each can have its own properties.
    pub fn has_links(&self) -> bool {
        self.cluster.protocol.orders() && (self.is_virtual() || self.network.emulation != Emulation::None)
    }

    /// Returns whether the small frames of a burst travel as one. A link that is simulated or emulated delays and loses each frame
    /// by itself, and `mem` passes handles, and copies nothing. The frames for an outside system never travel: each becomes a request.
    pub fn packs_frames(&self) -> bool {
        let has_sockets = !self.is_virtual() && self.cluster.transport != TransportName::Mem;
        has_sockets && self.network.emulation == Emulation::None && !self.cluster.protocol.is_system()
    }
}

impl Link {
    fn of(row: &Row) -> Self {
        let end = |key: &Key| match row.value(key) {
            Some(Value::Count(id)) => LinkEnd::Replica(*id as u32),
            Some(Value::Choice(name)) if *name == REPLICAS => LinkEnd::Replicas,
            Some(Value::Choice(name)) if *name == CLIENTS => LinkEnd::Clients,
            _ => LinkEnd::Any,
        };
        Self {
            from: end(&FROM),
            to: end(&TO),
            delay: row.get(&DELAY),
            jitter: row.get(&JITTER),
            jitter_distribution: row.get(&JITTER_DISTRIBUTION),
            loss: row.get(&LOSS),
            loss_burst: row.get(&LOSS_BURST),
            reorder: row.get(&REORDER),
            reorder_delay: row.get(&REORDER_DELAY),
            bandwidth: row.get(&BANDWIDTH),
        }
    }
}

const ANY: &str = "any";
const REPLICAS: &str = "replicas";
const CLIENTS: &str = "clients";
const END: Kind = Kind::Target(&[ANY, REPLICAS, CLIENTS]);

keys_of_list! { "links":
    FROM = key("from", END, ANY, "the sender");
    TO = key("to", END, ANY, "the receiver");
    DELAY = key("delay", keys::DELAY.kind, "50us", "the one-way delay, whatever the regions of both ends");
    JITTER = key("jitter", keys::JITTER.kind, "10us", keys::JITTER.doc);
    JITTER_DISTRIBUTION = key("jitter_distribution", keys::JITTER_DISTRIBUTION.kind, "uniform",
        keys::JITTER_DISTRIBUTION.doc);
    LOSS = key("loss", keys::LOSS.kind, "0.01", keys::LOSS.doc);
    LOSS_BURST = key("loss_burst", keys::LOSS_BURST.kind, "2", keys::LOSS_BURST.doc);
    REORDER = key("reorder", keys::REORDER.kind, "0.01", keys::REORDER.doc);
    REORDER_DELAY = key("reorder_delay", keys::REORDER_DELAY.kind, "1ms", keys::REORDER_DELAY.doc);
    BANDWIDTH = key("bandwidth", keys::BANDWIDTH.kind, "1MB", "the bandwidth of the link, in bytes per second");
}

pub(in crate::spec) static LIST: List = List {
    name: "links",
    one: "a link",
    about: "links that differ from [network]; if two tables set the same key of a link, the later one counts",
    keys: KEYS,
    required: &[],
    assumed: &[&FROM, &TO],
};

/// Stores the config's `[[links]]` in the points that have configurable links.
pub(in crate::spec) fn lay(given: &[Given<'_>], drafts: &mut [Draft]) {
    let links: Vec<_> = given.iter().map(|given| Link::of(&given.row)).collect();
    for draft in drafts.iter_mut().filter(|draft| draft.point.has_links()) {
        draft.point.network.links.clone_from(&links);
    }
}

/// Checks the tables; `[network]` itself is already valid.
pub(in crate::spec) fn check(
    given: &[Given<'_>],
    drafts: &[Draft],
    is_overridden: impl Fn(&Key) -> bool,
) -> Result<(), SpecError> {
    let points: Vec<_> = drafts.iter().map(|draft| &draft.point).filter(|point| point.has_links()).collect();
    let Some(first) = given.first() else { return Ok(()) };
    if points.is_empty() {
        let passed_over = [&keys::PROTOCOL, &keys::TRANSPORT, &keys::EMULATION].into_iter().any(is_overridden);
        return if passed_over { Ok(()) } else { Err(first.error(&FROM, nowhere(drafts))) };
    }
    let tables: Vec<_> = given.iter().map(|given| Table { given, link: Link::of(&given.row) }).collect();
    for (index, table) in tables.iter().enumerate() {
        let wrong = says_something(table)
            .or_else(|| leads_somewhere(table, &points).filter(|_| !is_overridden(&keys::REPLICAS)))
            .or_else(|| qualifies(table, &points, &is_overridden))
            .or_else(|| counts(table, &tables[index + 1..], &points));
        if let Some((key, complaint)) = wrong {
            return Err(table.given.error(key, complaint));
        }
    }
    points.iter().find_map(|point| otherwise(&tables, point)).map_or(Ok(()), Err)
}

/// A table, and where the config has it.
struct Table<'a> {
    given: &'a Given<'a>,
    link: Link,
}

impl Table<'_> {
    fn has(&self, key: &Key) -> bool {
        self.given.row.value(key).is_some()
    }

    /// The links of a point that the table selects.
    fn pairs(&self, point: &Point) -> impl Iterator<Item = (usize, usize)> {
        let replicas = point.replica_nodes();
        point.pairs().filter(move |&(from, to)| self.link.is_about(from, to, replicas))
    }
}

/// The key to point at, and the complaint about it.
type Wrong = (&'static Key, Complaint);

fn nowhere(drafts: &[Draft]) -> Complaint {
    let Some(point) = drafts.iter().map(|draft| &draft.point).find(|point| point.cluster.protocol.orders()) else {
        let protocol = drafts[0].point.cluster.protocol;
        let complaint = Complaint::new(format!("a link with {} \"{protocol}\"", keys::PROTOCOL));
        return complaint.help("links of their own are for protocols that order commands");
    };
    let emulation = point.network.emulation;
    let complaint = Complaint::new(format!("a link with {} \"{emulation}\", which emulates no links", keys::EMULATION));
    let fits = |each: &Emulation| *each == Emulation::Shape || point.cluster.transport.has_sockets();
    let others = [Emulation::Shape, Emulation::Packets].into_iter().filter(fits).map(|each| format!("\"{each}\""));
    complaint.help(format!("set {} to {}", keys::EMULATION, others.collect::<Vec<_>>().join(" or ")))
}

/// The keys that describe a link, without the two that select it.
fn what_it_does() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().copied().filter(|key| ![FROM.name, TO.name].contains(&key.name))
}

fn says_something(table: &Table<'_>) -> Option<Wrong> {
    (!what_it_does().any(|key| table.has(key))).then(|| {
        let names: Vec<_> = what_it_does().map(|key| key.name).collect();
        (&FROM, Complaint::new("a link without any setting").help(format!("it may have {}", names.join(", "))))
    })
}

fn leads_somewhere(table: &Table<'_>, points: &[&Point]) -> Option<Wrong> {
    let fewest = points.iter().map(|point| point.cluster.replicas).min()?;
    for (key, end) in [(&FROM, table.link.from), (&TO, table.link.to)] {
        if let LinkEnd::Replica(id) = end
            && id as usize >= fewest
        {
            let complaint = Complaint::new(format!("{key} {id} with {} {fewest}", keys::REPLICAS));
            return Some((key, complaint.help(format!("ids are from 0 to {}", fewest - 1))));
        }
    }
    points.iter().all(|point| table.pairs(point).next().is_none()).then(|| {
        let complaint =
            Complaint::new(format!("a link between nodes that have none, with {} {fewest}", keys::REPLICAS));
        (&TO, complaint.help("there is one from each replica to each other one, and both ways to each client"))
    })
}

/// Rejects a key that modifies a setting which no selected link has, such as `loss_burst` without `loss`.
fn qualifies(table: &Table<'_>, points: &[&Point], is_overridden: impl Fn(&Key) -> bool) -> Option<Wrong> {
    type Has = fn(&Way) -> bool;
    let qualities: [(&Key, &Key, &Key, Has); 3] = [
        (&JITTER_DISTRIBUTION, &JITTER, &keys::JITTER, |way| !way.jitter.is_zero()),
        (&LOSS_BURST, &LOSS, &keys::LOSS, |way| way.loss > 0.0),
        (&REORDER_DELAY, &REORDER, &keys::REORDER, |way| way.reorder > 0.0),
    ];
    let ways = || points.iter().flat_map(|point| table.pairs(point).map(|(from, to)| point.way(from, to)));
    let idle = qualities
        .into_iter()
        .find(|(key, _, usual, has)| table.has(key) && !is_overridden(usual) && !ways().any(|way| has(&way)));
    idle.map(|(key, needed, ..)| {
        let complaint = Complaint::new(format!("{key} does nothing without {needed}"));
        (key, complaint.help(format!("leave it out, or set {needed}")))
    })
}

/// Rejects a key that later tables override on every selected link.
fn counts(table: &Table<'_>, later: &[Table<'_>], points: &[&Point]) -> Option<Wrong> {
    let is_said_again = |key: &Key, point: &Point, (from, to): (usize, usize)| {
        let about = later.iter().filter(|table| table.link.is_about(from, to, point.replica_nodes()));
        about.into_iter().any(|table| table.has(key))
    };
    let never = |key: &&'static Key| {
        let mut links = points.iter().flat_map(|point| table.pairs(point).map(move |pair| (point, pair))).peekable();
        table.has(key) && links.peek().is_some() && links.all(|(point, pair)| is_said_again(key, point, pair))
    };
    what_it_does().find(never).map(|key| {
        let complaint = Complaint::new(format!("{key} does nothing: a later table sets it for all these links"));
        (key, complaint.help("leave it out, or put it below that one"))
    })
}

/// Finds a link whose properties the emulation cannot provide, and blames the last table that contributed to them.
fn otherwise(tables: &[Table<'_>], point: &Point) -> Option<SpecError> {
    point.pairs().find_map(|(from, to)| {
        let about = || tables.iter().rev().filter(|table| table.link.is_about(from, to, point.replica_nodes()));
        let last = about().next()?;
        // The distribution of jitter belongs to the table that sets the jitter.
        let belongs = |key: &Key| key.name == JITTER_DISTRIBUTION.name && about().any(|table| table.has(&JITTER));
        let own = |key: &'static Key| match KEYS.iter().find(|own| own.name == key.name) {
            Some(own) if belongs(own) || about().any(|table| table.has(own)) => own,
            _ => key,
        };
        let way = point.way(from, to);
        let conflict = lost_from_streams(point, way.loss, way.reorder, [own(&keys::LOSS), own(&keys::REORDER)])
            .or_else(|| netem::conflict_of_link(point, &way, &own));
        let Conflict { keys: [key, _], message, help } = conflict?;
        let is_named = |table: &&Table<'_>| KEYS.iter().any(|key| table.has(key) && message.contains(&key.to_string()));
        let blamed = about().find(is_named).unwrap_or(last);
        Some(blamed.given.error(key, Complaint::new(message).help(help)))
    })
}

/// Refuses these shares of loss and reordering, which the two keys set, above a stream transport.
pub(in crate::spec) fn lost_from_streams(
    point: &Point,
    loss: f64,
    reorder: f64,
    of: [&'static Key; 2],
) -> Option<Conflict> {
    let (key, share) = if loss > 0.0 { (of[0], loss) } else { (of[1], reorder) };
    let is_shaped = point.network.emulation == Emulation::Shape;
    (point.cluster.protocol.orders() && is_shaped && share > 0.0).then(|| Conflict {
        keys: [key, &EMULATION],
        message: format!(
            "{key} {share} with {EMULATION} \"{}\", which cannot touch a TCP segment, nor one of QUIC's packets, \
             beneath the transport",
            Emulation::Shape
        ),
        help: format!("use {EMULATION} = \"{}\"", Emulation::Packets),
    })
}

/// Lists the emulations that have a key of links. Only one below the transport can drop or reorder the packets of a stream.
pub(in crate::spec) fn emulations(key: &Key, settings: &[Vec<Value>]) -> String {
    let of_packets = [&keys::LOSS, &keys::LOSS_BURST, &keys::REORDER, &keys::REORDER_DELAY];
    let has_streams =
        settings[keys::position(&keys::PROTOCOL)].iter().any(|value| value.get::<ProtocolName>().orders());
    if has_streams && of_packets.iter().any(|each| each.coordinate == key.coordinate) {
        format!("\"{}\"", Emulation::Packets)
    } else {
        format!("\"{}\" or \"{}\"", Emulation::Shape, Emulation::Packets)
    }
}

/// Finds a key of `[network]` that has no effect, because every link overrides it.
pub(in crate::spec) fn idle(drafts: &[Draft], is_set: impl Fn(&Key) -> bool) -> Option<Conflict> {
    type Change = fn(&mut Network);
    let usual: [(&Key, Change); 7] = [
        (&keys::DELAY, |network| network.usual.delay += MOMENT),
        (&keys::CLIENT_DELAY, |network| network.client_delay += MOMENT),
        (&keys::ROUND_TRIPS, |network| network.round_trips = None),
        (&keys::JITTER, |network| network.usual.jitter += MOMENT),
        (&keys::LOSS, |network| network.usual.loss += 1.0),
        (&keys::REORDER, |network| network.usual.reorder += 1.0),
        (&keys::BANDWIDTH, |network| {
            network.usual.bandwidth = Some(network.usual.bandwidth.map_or(1, |bytes| bytes + 1));
        }),
    ];
    // Points without links of their own use the key as it is, so it has an effect there.
    let differs = |point: &Point, change: Change| {
        let mut other = point.clone();
        change(&mut other.network);
        point.pairs().any(|(from, to)| point.way(from, to) != other.way(from, to))
    };
    let does_something = |key: &Key, change| {
        let having = drafts.iter().map(|draft| &draft.point).filter(|point| point.coordinate(key).is_some());
        having.into_iter().any(|point| !point.has_links() || differs(point, change))
    };
    let is_laid = drafts.iter().any(|draft| !draft.point.network.links.is_empty());
    let idle = usual.into_iter().find(|(key, change)| is_laid && is_set(key) && !does_something(key, *change));
    idle.map(|(key, _)| Conflict {
        keys: [key, key],
        message: format!("{key} does nothing: [[links]] override it on every link"),
        help: "leave it out".into(),
    })
}

const MOMENT: Duration = Duration::from_nanos(1);

/// Returns the queue limit in bytes of a link with this bandwidth in bytes a second: a tenth of a second's traffic, as in
/// routers, but at least [`MIN_QUEUE`].
fn queue(bandwidth: usize) -> u64 {
    (bandwidth as u64 / 10).max(MIN_QUEUE)
}

/// Room for several initial bursts of ten segments of a new connection (RFC 6928).
const MIN_QUEUE: u64 = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    #[test]
    fn replicas_are_placed_in_turn_and_clients_in_the_first() {
        let set = ["transport=sim", "replicas=3", "clients=2", "network.delay=2ms", "client_delay=1ms"];
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let one = Spec::parse("name = 'x'", "x", &set).expect("a config").points().remove(0);
        let ms = Duration::from_millis;
        assert_eq!(
            [one.distance(0, 2), one.distance(3, 0), one.distance(1, 4), one.shortest_way()],
            [2, 1, 1, 1].map(ms)
        );
        let far = [&set[..], &["round_trips=a-b 20ms".into()]].concat();
        let far = Spec::parse("name = 'x'", "x", &far).expect("a config").points().remove(0);
        assert_eq!([far.distance(0, 1), far.distance(2, 1), far.distance(0, 2)], [10, 10, 2].map(ms));
        assert_eq!([far.distance(4, 1), far.distance(4, 2), far.shortest_way()], [10, 1, 1].map(ms));
    }
}
