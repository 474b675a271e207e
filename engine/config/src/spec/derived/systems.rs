//! The keys of a config that names a system: those that the system decides itself, and the defaults that suit it.

use std::time::Duration;

use crate::fault_kinds::FaultName;
use crate::spec::checks::conflict::Conflict;
use crate::spec::derived::workloads;
use crate::spec::keys::key::{DAY, Draft, Key, MAX_SLOTS};
use crate::spec::keys::rules::listed;
use crate::spec::keys::value::{AUTO, Value};
use crate::spec::keys::{
    self, BASE_PORT, BIND, BYTES, BYZANTINE, COMMANDS, CORES, DIRECT, DURABILITY, ELECTION_TIMEOUT, EMULATION, GROUPS,
    HEARTBEAT, KEYS, LEADER, LINGER, MACHINE, MAX_BATCH, MODE, PATH, PIN, PLACEMENT, PROTOCOL, RATE, READS, REPLICAS,
    RMW, SEGMENT, SNAPSHOT_BASIS, SNAPSHOT_BYTES, SNAPSHOT_SLOTS, STORAGE_LINGER, THREADS, TRANSPORT, WAIT, WINDOW,
    WRITES, point_keys,
};
use crate::spec::parsing::description_file::DescriptionFacts;
use crate::spec::parsing::scalar::scalar;
use crate::spec::settings::names::{
    Durability, Emulation, EntryName, Pin, Placement, TCP, TransportName, transport_named,
};
use crate::spec::settings::point::Point;
use crate::spec::settings::protocol::ProtocolName;
use crate::spec::settings::routing::Routing;
use crate::text::joined;

impl Point {
    /// Returns the facts of the point's system, if a file describes it.
    pub fn described(&self) -> Option<DescriptionFacts> {
        self.cluster.protocol.info().system?.described
    }

    /// Returns whether a file describes the point's system, and its wire protocol is not that of a built-in one.
    pub fn has_own_wire(&self) -> bool {
        self.described().is_some_and(|facts| facts.has_own_wire)
    }

    pub fn has_driver(&self) -> bool {
        self.described().is_some_and(|facts| facts.has_driver)
    }

    /// Returns the most commands that are open on one connection of a pool.
    pub fn pipeline(&self) -> usize {
        let key = self.cluster.protocol.info().system.and_then(|facts| facts.pipeline_key);
        key.and_then(|key| self.settings.count(key).ok()).map_or(1, |count| count as usize)
    }

    /// Returns the text of one of the system's own keys, unless it is left at `auto`.
    pub fn system_text(&self, name: &str) -> Option<&str> {
        self.settings.text(name).ok().filter(|&text| text != AUTO && self.cluster.protocol.is_system())
    }

    /// Lists the axes, texts and switches of the system's table that differ from their defaults, each with its value.
    pub fn changed_settings(&self) -> Vec<(&'static str, String)> {
        let changed = |key: &&Key| {
            let text = || self.settings.text(key.name).ok().map(str::to_owned);
            let switch = || self.settings.switch(key.name).ok().map(|is_on| is_on.to_string());
            let value = self.coordinate(key).map(Value::to_string).or_else(text).or_else(switch)?;
            (value != key.default_value()?.to_string()).then_some((key.name, value))
        };
        point_keys().iter().filter(|key| key.section == self.cluster.protocol.name()).filter_map(changed).collect()
    }

    /// Lists the members of a user's own cluster.
    pub fn endpoints(&self) -> impl Iterator<Item = &str> {
        endpoints(split_chroot(self.system_text(ENDPOINTS).unwrap_or_default()).0)
    }

    /// Returns a name that all points on the same cluster of a user share.
    pub fn cluster_name(&self) -> String {
        self.endpoints().collect::<Vec<_>>().join(",")
    }

    /// Returns the text of a key that only systems with a known client have.
    pub fn client_text(&self, name: &str) -> Option<&str> {
        self.cluster.protocol.info().system?.routing?;
        self.system_text(name)
    }

    pub fn routing(&self) -> Routing {
        if self.has_driver() {
            return Routing::Driver;
        }
        if !self.is_attached() || self.cluster.entry != EntryName::Leader {
            return Routing::Leader;
        }
        let usual = self.cluster.protocol.info().system.and_then(|info| info.routing);
        self.client_text("routing").and_then(Routing::named).or(usual).unwrap_or(Routing::Leader)
    }

    /// Returns the name of the routing that `auto` stands for, unless that is the engine's own.
    pub fn chosen_routing(&self) -> Option<&'static str> {
        (self.routing() != Routing::Leader && self.client_text("routing").is_none()).then(|| self.routing().name())
    }

    /// Returns the time after which a client resends an unanswered command. A system's own client waits for an error instead.
    pub fn resend_time(&self) -> Duration {
        // A baseline answers no probes, and in a simulation without faults it loses nothing.
        let loses_nothing = self.cluster.protocol.is_baseline() && self.is_virtual() && self.faults().is_empty();
        let awaits_error = self.routing() != Routing::Leader || self.cluster.protocol.is_system() && !self.load.retries;
        if awaits_error || loses_nothing && self.is_auto(&keys::RESEND) { DAY } else { self.load.resend }
    }

    /// Returns the prefix below which the run stays, without a slash at its end.
    pub fn chroot(&self) -> &str {
        self.client_text("prefix").map_or_else(|| self.endpoints_path(), |prefix| prefix.trim_end_matches('/'))
    }

    /// Returns the path after the last endpoint; empty without one.
    pub fn endpoints_path(&self) -> &str {
        split_chroot(self.system_text(ENDPOINTS).unwrap_or_default()).1
    }

    /// Returns the parent of the keys of all runs in a system.
    pub fn root(&self) -> String {
        format!("{}/quorumbench", self.chroot())
    }

    /// Returns the number of clients that watch all keys of a system.
    pub fn watchers(&self) -> usize {
        self.watch_count("watchers").unwrap_or(0) as usize
    }

    /// Returns the number of prefixes that the keys of a system are spread over.
    pub fn prefixes(&self) -> u64 {
        self.watch_count("prefixes").unwrap_or(1)
    }

    fn watch_count(&self, name: &str) -> Option<u64> {
        self.settings
            .count(name)
            .ok()
            .filter(|_| self.cluster.protocol.info().system.is_some_and(|info| info.has_watches))
    }

    /// Returns the number of replicas that the run starts, and whose CPU time it therefore knows.
    pub fn started_replicas(&self) -> usize {
        if self.is_attached() { 0 } else { self.replica_nodes() }
    }

    /// Returns whether faults come from the cluster's operator. The run can then neither inject nor repeat them.
    pub fn observes_faults(&self) -> bool {
        self.is_attached()
    }

    pub fn has_slow_disk(&self) -> bool {
        self.faults().iter().any(|fault| fault.kind.name() == FaultName::SlowDisk)
    }

    /// Returns whether the trial of a system holds the syncs of its members.
    pub fn tests_syncs(&self) -> bool {
        self.storage.durability == Durability::Fsync || self.has_slow_disk()
    }

    /// Returns whether Ctrl-C is the regular end of the point.
    pub fn lasts_until_stopped(&self) -> bool {
        self.get(&keys::UNTIL_STOPPED)
    }

    /// Returns whether the point measures a user's own cluster.
    pub fn is_attached(&self) -> bool {
        self.system_text(ENDPOINTS).is_some()
    }
}

fn endpoints(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == ',' || c.is_whitespace()).filter(|endpoint| !endpoint.is_empty())
}

/// Splits `HOST:PORT,HOST:PORT/PATH` into the endpoints and the path, which has no slash at its end.
fn split_chroot(text: &str) -> (&str, &str) {
    let text = text.trim_end_matches(|c: char| c == ',' || c.is_whitespace());
    let last = endpoints(text).last().unwrap_or_default();
    let host_and_path = last.split_once("://").map_or(last, |(_, rest)| rest);
    let path_len = host_and_path.find('/').map_or(0, |slash| host_and_path.len() - slash);
    let (endpoints, path) = text.split_at(text.len() - path_len);
    (endpoints, path.trim_end_matches('/'))
}

const ENDPOINTS: &str = "endpoints";

/// Keys that every system decides itself, besides those of `[transport]`.
#[rustfmt::skip]
static OWN: [&Key; 21] = [
    &TRANSPORT, &GROUPS, &CORES, &WAIT, &PIN, &THREADS, &PLACEMENT, &BIND, &BASE_PORT, &SNAPSHOT_SLOTS, &SNAPSHOT_BYTES,
    &SNAPSHOT_BASIS, &BYZANTINE, &BYTES, &LINGER, &WINDOW, &DIRECT, &STORAGE_LINGER, &MAX_BATCH, &WRITES, &SEGMENT,
];

/// Further keys that the owner of a running cluster has decided.
static OWNERS: [&Key; 7] = [&REPLICAS, &LEADER, &ELECTION_TIMEOUT, &HEARTBEAT, &DURABILITY, &PATH, &EMULATION];

/// Sets a key that the draft's system decides, whatever the config says. Returns `false` for other keys and protocols.
pub(in crate::spec) fn decide(draft: &mut Draft, key: &Key, settings: &[Vec<Value>]) -> bool {
    let is = |other: &Key| other.coordinate == key.coordinate;
    let protocol = draft.point.cluster.protocol;
    if !is_decided(key, protocol, settings) {
        return false;
    }
    let is_described = protocol.description_file().is_some();
    let value = match () {
        () if is(&TRANSPORT) => Value::Choice(TransportName::TokioTcp.name()),
        () if is(&PLACEMENT) => Value::Choice(Placement::Processes.name()),
        () if is(&PIN) => Value::Choice(Pin::Off.name()),
        () if is(&BYTES) => Value::Size(MAX_BATCH_BYTES),
        () if is(&WINDOW) => Value::Count(MAX_SLOTS as u64),
        () if is(&REPLICAS) => Value::Count(endpoint_count(protocol, settings).unwrap_or_default() as u64),
        () if is(&DURABILITY) && is_described => Value::Choice(durability_of(protocol).name()),
        // The clients keep the timing that those of the other rows have.
        () if is(&ELECTION_TIMEOUT) && is_described => settings[keys::position(key)][0].clone(),
        () if is(&HEARTBEAT) && is_described => {
            Value::Duration(settings[keys::position(key)][0].duration().min(draft.point.cluster.election_timeout / 3))
        }
        () => key.default_value().expect("these keys have defaults"),
    };
    key.apply(draft, &value);
    if is(&TRANSPORT) {
        // The keys of emulated links depend on it.
        draft.point.add_coordinate(key, Value::Choice(TCP.name));
    }
    true
}

/// Gives the keys that a config does not set the values that its systems need. All points get them, so that rows are alike.
/// Returns these keys.
pub(in crate::spec) fn assume(settings: &mut [Vec<Value>], is_given: impl Fn(&Key) -> bool) -> Vec<&'static Key> {
    if !protocols(settings).any(ProtocolName::is_system) {
        return Vec::new();
    }
    let has_reads = settings[keys::position(&READS)] != [Value::Number(0.0)]
        || settings[keys::position(&RMW)] != [Value::Number(0.0)]
        || workloads::is_named(settings);
    let has_timeouts = is_given(&ELECTION_TIMEOUT) || is_given(&HEARTBEAT);
    let systems = protocols(settings).filter(|protocol| protocol.is_system());
    let durability = systems.map(durability_of).max().unwrap_or(Durability::Fsync);
    let assumed = [
        (&MACHINE, "kv", true),
        (&COMMANDS, "1", true),
        (&DURABILITY, durability.name(), true),
        (&KEYS, "uniform:10000", true),
        (&RATE, "1000", true),
        (&MODE, "index", has_reads),
        (&ELECTION_TIMEOUT, "1s", !has_timeouts),
        (&HEARTBEAT, "100ms", !has_timeouts),
    ];
    let mut keys = Vec::new();
    for (key, text, applies) in assumed {
        if applies && !is_given(key) && !protocols(settings).all(|protocol| is_decided(key, protocol, settings)) {
            settings[keys::position(key)] = vec![Value::read(&scalar(text), key).expect("it is in range")];
            keys.push(key);
        }
    }
    keys
}

/// Returns the durability that a system has, unless the config sets it.
fn durability_of(system: ProtocolName) -> Durability {
    system.info().system.and_then(|info| info.described?.durability).unwrap_or(Durability::Fsync)
}

pub(in crate::spec) fn conflict(settings: &[Vec<Value>]) -> Option<Conflict> {
    without_tcp(settings).or_else(|| protocols(settings).find_map(|protocol| ignored_list(protocol, settings)))
}

/// Refuses a list of values for a key that a description does not pass on. Its rows would differ in nothing.
fn ignored_list(system: ProtocolName, settings: &[Vec<Value>]) -> Option<Conflict> {
    let (key, placeholder) = not_passed_on(system).find(|(key, _)| settings[keys::position(key)].len() > 1)?;
    Some(Conflict {
        keys: [key, &PROTOCOL],
        message: format!(
            "{key} {} with {PROTOCOL} \"{system}\", which has its own",
            listed(&settings[keys::position(key)])
        ),
        help: format!("give it one value, or pass {{{placeholder}}} to the members in the description"),
    })
}

/// Lists the keys that no template of a described system uses, each with its placeholder.
fn not_passed_on(system: ProtocolName) -> impl Iterator<Item = (&'static Key, &'static str)> {
    let description = system.info().system.and_then(|info| info.described);
    let keys = description.into_iter().flat_map(|description| {
        [
            (!description.takes_election_timeout).then_some((&ELECTION_TIMEOUT, "election_ms")),
            (!description.takes_heartbeat).then_some((&HEARTBEAT, "heartbeat_ms")),
            description.durability.is_some().then_some((&DURABILITY, "durability")),
        ]
    });
    keys.flatten()
}

/// Refuses a system in a config without TCP, which would take its figures for those of another transport.
fn without_tcp(settings: &[Vec<Value>]) -> Option<Conflict> {
    let system = protocols(settings).find(|protocol| protocol.is_system())?;
    let transports = &settings[keys::position(&TRANSPORT)];
    let is_tcp = |value: &Value| transport_named(&value.to_string()).is_some_and(TransportName::is_tcp);
    (!transports.iter().any(is_tcp)).then(|| Conflict {
        keys: [&TRANSPORT, &PROTOCOL],
        message: format!(
            "{TRANSPORT} {} with {PROTOCOL} \"{system}\", which speaks TCP in real time",
            listed(transports)
        ),
        help: format!("set {TRANSPORT} to \"{}\"", TCP.name),
    })
}

/// Names the settings of a config that its systems pass over.
pub(in crate::spec) fn notes(settings: &[Vec<Value>]) -> Vec<String> {
    let note = |system: ProtocolName| {
        let is_set = |key: &&&Key| {
            let values = &settings[keys::position(key)];
            let is_true = *values == [Value::Choice(Placement::Processes.name())]
                || system.description_file().is_some() && *values == [Value::Choice(durability_of(system).name())];
            !is_true && key.default_value().is_some_and(|default| *values != [default])
        };
        let decided = point_keys().iter().filter(|key| is_decided(key, system, settings));
        let keys: Vec<_> = decided.filter(is_set).map(ToString::to_string).collect();
        (!keys.is_empty())
            .then(|| format!("{system} uses its own settings, and ignores the config's {}", joined(&keys, "and")))
    };
    protocols(settings).filter_map(note).collect()
}

pub(in crate::spec) fn is_decided(key: &Key, protocol: ProtocolName, settings: &[Vec<Value>]) -> bool {
    let is_among = |keys: &[&Key]| keys.iter().any(|each| each.coordinate == key.coordinate);
    let is_on_hosts = || {
        settings[keys::position(&PLACEMENT)] == [Value::Choice(Placement::Hosts.name())]
            && endpoint_count(protocol, settings).is_none()
    };
    // Packets that nothing delays are only forwarded so that a fault can drop them. On hosts, a firewall does that.
    let only_forwards = || {
        point_keys().iter().filter(|key| key.section == EMULATION.section).all(|key| {
            let is_emulation = key.coordinate == EMULATION.coordinate;
            let usual = if is_emulation { Some(Value::Choice(Emulation::Packets.name())) } else { key.default_value() };
            settings[keys::position(key)].first() == usual.as_ref() && settings[keys::position(key)].len() == 1
        })
    };
    protocol.is_system()
        && !(is_among(&[&PLACEMENT, &BASE_PORT]) && is_on_hosts())
        && (key.section == "transport"
            || is_among(&OWN)
            || is_among(&[&EMULATION]) && is_on_hosts() && only_forwards()
            || not_passed_on(protocol).any(|(own, _)| is_among(&[own]))
            || is_among(&OWNERS) && endpoint_count(protocol, settings).is_some())
}

/// Returns the number of a system's endpoints, within the limits of a cluster; `None` if the run starts its members.
fn endpoint_count(system: ProtocolName, settings: &[Vec<Value>]) -> Option<usize> {
    let index = point_keys().iter().position(|key| key.section == system.name() && key.name == ENDPOINTS)?;
    let [Value::Folder(text)] = &settings[index][..] else { return None };
    Some(endpoints(text).count().clamp(1, 63))
}

fn protocols(settings: &[Vec<Value>]) -> impl Iterator<Item = ProtocolName> {
    settings[keys::position(&PROTOCOL)].iter().map(Value::get)
}

/// Limits of a client that leave the limits of values and of requests in flight to the system.
const MAX_BATCH_BYTES: u64 = 16 << 20;
