//! Expansion of a config into points, and combinations of settings that are refused.

use std::net::Ipv4Addr;
use std::time::Duration;

use quorumbench_node::settings::units::{duration_text, size_text};
use quorumbench_protocols::{Feature, Head, SettingError};
use quorumbench_transports::peers::HELLO_PATIENCE_NS;

use crate::installed::Installed;
use crate::spec::checks::conflict::{Conflict, excluded};
use crate::spec::derived::links::{emulations, lost_from_streams};
use crate::spec::keys::condition::Rule;
use crate::spec::keys::key::{BATCH_BYTES, Draft, Key, MAX_POINTS};
use crate::spec::keys::rules::listed;
use crate::spec::keys::value::Value;
use crate::spec::keys::{
    self, ARRIVAL, BASE_PORT, BIND, BLOCKING, BYTES, CLIENT_DELAY, CLIENTS, DELAY, DISK_BANDWIDTH, DURABILITY,
    ELECTION_TIMEOUT, EMULATION, GROUPS, HEARTBEAT, HOSTS, KEYS, LEARNERS, LOSS, MODE, NIC, ON_DISCONNECT, PAYLOAD,
    PHASE1, PHASE2, PLACEMENT, PROPOSERS, PROTOCOL, REORDER, REPLICAS, SYNC, TRANSPORT, TURN, point_keys,
};
use crate::spec::settings::names::{Durability, Emulation, MachineName, Placement, ReadsMode, TransportName};
use crate::spec::settings::point::{Batch, MAX_HOSTS, Point};
use crate::spec::settings::protocol::ProtocolName;
use crate::spec::{
    checks::netem, checks::timeout, derived::congestion, derived::copies, derived::cores, derived::leader,
    derived::load, derived::places, derived::relays, derived::systems, derived::tcp, derived::workloads,
    parsing::guesses,
};
use crate::text::joined;

/// Each family's rule for settings that exclude each other.
pub static CONFLICTS: Installed<fn(&Point) -> Option<Conflict>> = Installed::empty();
/// Each family's rule for settings that hardly work.
pub static NOTES: Installed<fn(&Point) -> Option<String>> = Installed::empty();

/// Expands the settings (parallel to the table) into all combinations, with later keys varying fastest.
///
/// A key that does not apply to a combination keeps its default there, so no point occurs twice. Returns `None` for
/// more than [`MAX_POINTS`].
pub(in crate::spec) fn expand(settings: &[Vec<Value>]) -> Option<Vec<Draft>> {
    // A draft is large, and passes through hundreds of keys. So it is boxed, and copied only where a key has several values.
    let mut drafts = vec![Box::new(Draft::blank())];
    for (&key, values) in point_keys().iter().zip(tcp::settled(settings).iter()) {
        let default = key.default_value();
        for mut draft in std::mem::take(&mut drafts) {
            if systems::decide(&mut draft, key, settings) || workloads::decide(&mut draft, key) {
                drafts.push(draft);
            } else {
                drafts.extend(branch(draft, key, values, default.as_ref()).take(MAX_POINTS + 1));
            }
            if drafts.len() > MAX_POINTS {
                return None;
            }
        }
    }
    for draft in &mut drafts {
        draft.point.settle_groups();
        draft.point.settle_outstanding();
        draft.point.settle_window();
    }
    Some(drafts.into_iter().map(|draft| *draft).collect())
}

/// Returns the draft once for each value of the key, or once with the default if the key does not apply.
fn branch<'a>(
    draft: Box<Draft>,
    key: &'static Key,
    values: &'a [Value],
    default: Option<&'a Value>,
) -> impl Iterator<Item = Box<Draft>> {
    let applies = key.applies_to(&draft.point);
    let values = if applies { values } else { default.map_or(values, std::slice::from_ref) };
    std::iter::repeat_n(draft, values.len()).zip(values).map(move |(mut draft, value)| {
        key.apply(&mut draft, value);
        if key.is_of_family && Some(value) != default {
            draft.point.set(key, value.clone());
        }
        if key.axis && applies {
            draft.point.add_coordinate(key, value.clone());
        }
        draft
    })
}

/// Finds two settings of a point that exclude each other.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    cores::conflict(point)
        .or_else(|| CONFLICTS.iter().find_map(|rule| rule(point)))
        .or_else(|| places::conflict(point))
        .or_else(|| copies::conflict(point))
        .or_else(|| load::conflict(point))
        .or_else(|| payload_fits(point))
        .or_else(|| heartbeat_in_time(point))
        .or_else(|| ports_exist(point))
        .or_else(|| reads_exist(point))
        .or_else(|| leases_hold(point))
        .or_else(|| proposers_exist(point))
        .or_else(|| stores_have_no_log(point))
        .or_else(|| somebody_votes(point))
        .or_else(|| quorums_meet(point))
        .or_else(|| leader::conflict(point))
        .or_else(|| relays::conflict(point))
        .or_else(|| groups_have_keys(point))
        .or_else(|| time_passes(point))
        .or_else(|| disks_are_real(point))
        .or_else(|| shape_keeps_streams(point))
        .or_else(|| packets_have_sockets(point))
        .or_else(|| packets_connect(point))
        .or_else(|| packets_have_addresses(point))
        .or_else(|| netem::conflict(point))
        .or_else(|| protocol_accepts(point))
}

/// Returns the notes on settings that hardly work at a point.
pub(in crate::spec) fn notes(point: &Point) -> Vec<String> {
    NOTES
        .iter()
        .filter_map(|rule| rule(point))
        .chain(leader::notes(point))
        .chain(timeout::note(point))
        .chain(congestion::note(point))
        .collect()
}

fn payload_fits(point: &Point) -> Option<Conflict> {
    let (payload, bytes) = (point.load.payload, point.batch.bytes);
    let what = if point.cluster.machine == MachineName::Kv { "length and key" } else { "length" };
    let before = point.command_overhead();
    let needed = Batch::HEADER_BYTES + before + payload;
    let most = BATCH_BYTES as usize;
    let help = format!("{PAYLOAD} can be at most \"{}\"", size_text((most - Batch::HEADER_BYTES - before) as u64));
    (needed > bytes).then(|| Conflict {
        keys: [&PAYLOAD, &BYTES],
        message: format!(
            "{PAYLOAD} {} does not fit into the largest batch, of {}: a batch of one has {} bytes of header and \
             {before} of {what} besides",
            size_text(payload as u64),
            size_text(bytes as u64),
            Batch::HEADER_BYTES
        ),
        help,
    })
}

fn heartbeat_in_time(point: &Point) -> Option<Conflict> {
    let (heartbeat, timeout) = (point.cluster.heartbeat, point.cluster.election_timeout);
    (heartbeat * 2 >= timeout && !point.cluster.protocol.is_chain()).then(|| Conflict {
        keys: [&HEARTBEAT, &ELECTION_TIMEOUT],
        message: format!(
            "{HEARTBEAT} {} is not below half of {ELECTION_TIMEOUT} {}",
            duration_text(heartbeat),
            duration_text(timeout)
        ),
        help: "otherwise one late heartbeat deposes a healthy leader".into(),
    })
}

fn ports_exist(point: &Point) -> Option<Conflict> {
    let base = usize::from(point.cluster.base_port);
    let (key, count) = match point.get(&HOSTS) {
        _ if point.cluster.protocol.orders() => (&REPLICAS, point.cluster.replicas),
        0 => (&HOSTS, MAX_HOSTS),
        hosts => (&HOSTS, hosts),
    };
    let listeners = count * point.get::<usize>(&keys::CORES) * point.cluster.protocol.info().ports;
    (base > 0 && base + listeners > MAX_PORTS).then(|| Conflict {
        keys: [&BASE_PORT, key],
        message: format!(
            "{BASE_PORT} {base} and {key} {count} add up to {}, beyond the last port, {MAX_PORTS}",
            base + listeners
        ),
        help: format!("{BASE_PORT} can be at most {}", MAX_PORTS - listeners),
    })
}

/// Refuses a way to read that the protocol lacks. Baselines cannot confirm their leader, leaderless protocols find the last
/// write only by deciding a slot, and a lease needs followers that promise to elect nobody else for a while.
fn reads_exist(point: &Point) -> Option<Conflict> {
    use ReadsMode::{Index, Lease, Log, Stale};
    let (mode, protocol) = (point.reads.mode, point.cluster.protocol);
    let (why, help) = match mode {
        Index | Lease | Stale if protocol.is_baseline() => {
            ("a baseline, which reads through its log only", format!("leave {MODE} at \"{Log}\", or the baselines out"))
        }
        Index | Lease if protocol.is_leaderless() => {
            ("which has no leader", format!("it can be \"{Log}\" or \"{Stale}\""))
        }
        Lease if !protocol.has_leases() => ("which has no leases", modes_of(point)),
        Index | Stale if !mode.is_had_by(protocol) => ("which does not list such reads", modes_of(point)),
        _ => return None,
    };
    let message = format!("{MODE} \"{mode}\" with {PROTOCOL} \"{protocol}\", {why}");
    Some(Conflict { keys: [&MODE, &PROTOCOL], message, help })
}

fn leases_hold(point: &Point) -> Option<Conflict> {
    if point.reads.mode != ReadsMode::Lease {
        return None;
    }
    if point.get(&BLOCKING) {
        return Some(Conflict {
            keys: [&BLOCKING, &MODE],
            message: format!(
                "{BLOCKING} with {MODE} \"lease\": the leader's clock stops during a sync, so it would outlast its lease"
            ),
            help: format!("set {BLOCKING} to false, or {MODE} to \"index\""),
        });
    }
    (point.settings.elects_on_disconnect() == Some(true)).then(|| Conflict {
        keys: [&ON_DISCONNECT, &MODE],
        message: format!(
            "{ON_DISCONNECT} \"elect\" with {MODE} \"lease\": an early election would break the leader's lease"
        ),
        help: format!("set {ON_DISCONNECT} to \"wait\", or {MODE} to \"index\""),
    })
}

/// Names the ways to read that a point's protocol has, and that no family refuses.
fn modes_of(point: &Point) -> String {
    let is_accepted = |mode: ReadsMode| {
        let mut point = point.clone();
        point.reads.mode = mode;
        CONFLICTS.iter().all(|rule| rule(&point).is_none())
    };
    let modes = ReadsMode::ALL.iter().filter(|&&mode| mode.is_had_by(point.cluster.protocol) && is_accepted(mode));
    format!("it can be {}", joined(&modes.map(|mode| format!("\"{mode}\"")).collect::<Vec<_>>(), "or"))
}

/// Refuses a cluster, or a value of its own keys, that a protocol from elsewhere does not take.
fn protocol_accepts(point: &Point) -> Option<Conflict> {
    let protocol = Some(point.cluster.protocol).filter(|protocol| protocol.is_guest())?;
    if protocol.has(Feature::NeedsPeers) && protocol.info().try_settings.is_some() && point.voters_of(0).len() < 2 {
        let message = format!("{PROTOCOL} \"{protocol}\" does not run with one voter");
        return Some(Conflict { keys: [&REPLICAS, &PROTOCOL], message, help: "give it at least 2".into() });
    }
    let SettingError { name, reason, .. } = protocol.info().try_settings?(point).err()?;
    let key = point_keys().iter().find(|key| key.section == protocol.name() && key.name == name);
    Some(Conflict {
        keys: [key.unwrap_or(&&PROTOCOL), &PROTOCOL],
        message: format!("`{protocol}.{name}` {reason}"),
        help: format!("{protocol} refuses its settings"),
    })
}

fn somebody_votes(point: &Point) -> Option<Conflict> {
    let (learners, replicas) = (point.cluster.learners, point.cluster.replicas);
    (learners >= replicas).then(|| Conflict {
        keys: [&LEARNERS, &REPLICAS],
        message: format!("{LEARNERS} {learners} of {REPLICAS} {replicas} leave no voter"),
        help: format!("it can be at most {}", replicas - 1),
    })
}

/// Requires a key for each group: key `k` belongs to group `k % groups`.
fn groups_have_keys(point: &Point) -> Option<Conflict> {
    let (keys, groups) = (point.load.keys.count(), point.cluster.groups);
    (point.cluster.machine == MachineName::Kv && keys < u64::from(groups)).then(|| Conflict {
        keys: [&GROUPS, &KEYS],
        message: format!("{GROUPS} {groups} with {KEYS} of {keys}: some groups have no key"),
        help: "there must be as many keys as groups".into(),
    })
}

/// Refuses a closed loop whose round takes no virtual time. Each answer triggers the next command, so the clock would never
/// advance.
fn time_passes(point: &Point) -> Option<Conflict> {
    let (delay, of_its_own) = (point.network.client_delay, !point.network.links.is_empty());
    let way = if of_its_own { "such links".into() } else { format!("{CLIENT_DELAY} {}", duration_text(delay)) };
    let longer = if of_its_own { "the delay of a link".into() } else { CLIENT_DELAY.to_string() };
    (point.is_virtual() && !point.load.arrival.is_open() && round_is_free(point)).then(|| Conflict {
        keys: [&CLIENT_DELAY, &ARRIVAL],
        message: format!(
            "{ARRIVAL} \"{}\" in a simulation, with {way} and a round trip that takes no other time: the clock would \
             never advance",
            point.load.arrival.name()
        ),
        help: format!("set {longer} or {TURN} to at least \"1us\""),
    })
}

/// Returns whether a client can get its answer at the virtual time of its request. Jitter counts as time: it may be zero for
/// a while, but not for ever.
fn round_is_free(point: &Point) -> bool {
    let (Point { cluster, cost, .. }, head) = (point, Head::BYTES as u128);
    let beside = cluster.machine == MachineName::Kv
        && point.load.reads >= 1.0
        && matches!(point.reads.mode, ReadsMode::Lease | ReadsMode::Stale);
    let bytes_at = |bandwidth: Option<usize>| bandwidth.map_or(0, |bandwidth| head * 1_000_000_000 / bandwidth as u128);
    let at_once = |from: usize, to: usize| {
        let way = point.way(from, to);
        (way.delay + way.jitter).is_zero() && bytes_at(way.bandwidth) == 0
    };
    let (replicas, voters, quorum) = (point.cluster.replicas, point.voters(), point.quorums().phase2());
    let there_and_back = |a: usize, b: usize| at_once(a, b) && at_once(b, a);
    let decides =
        |leader: usize| (0..voters).filter(|&each| each == leader || there_and_back(leader, each)).count() >= quorum;
    let no_disk = cost.sync.as_nanos() + bytes_at(cost.disk_bandwidth) == 0;
    let ordered =
        |leader| cluster.protocol == ProtocolName::ECHO || cluster.protocol.merges() || no_disk && decides(leader);
    let work =
        (cost.turn + cost.frame + point.get::<Duration>(&keys::SEND)).as_nanos() + cost.kib.as_nanos() * head / 1024;
    // A baseline keeps its first leader; other protocols may elect any voter.
    let mut leaders =
        (0..voters).filter(|&id| !cluster.protocol.is_baseline() || point.first_leaders().any(|first| first == id));
    let here = |replica: usize| (0..point.client_places()).any(|client| there_and_back(replicas + client, replica));
    let free = leaders.any(|leader| here(leader) && ordered(leader)) || beside && (0..replicas).any(here);
    free && work + bytes_at(point.nic()) == 0
}

/// Requires every two quorums of the two phases to intersect. Otherwise two leaders could decide different commands for one
/// slot.
fn quorums_meet(point: &Point) -> Option<Conflict> {
    let (quorum, replicas) = (point.quorum, point.voters());
    let among =
        if point.cluster.learners > 0 { format!("{replicas} voters") } else { format!("{REPLICAS} {replicas}") };
    let text = |phase: Option<usize>| phase.map_or_else(|| "majority".into(), |phase| phase.to_string());
    quorum.of(replicas).is_none().then(|| Conflict {
        keys: [&PHASE1, &PHASE2],
        message: format!(
            "{PHASE1} {} and {PHASE2} {} of {among}: each quorum must fit the cluster, and the two must overlap",
            text(quorum.phase1),
            text(quorum.phase2)
        ),
        help: format!("each is at most {replicas}, and together they are at least {}", replicas + 1),
    })
}

/// Refuses settings of a log for replicas that have none.
fn stores_have_no_log(point: &Point) -> Option<Conflict> {
    let protocol = Some(point.cluster.protocol).filter(|protocol| protocol.lives_in_memory())?;
    let why = format!("{PROTOCOL} \"{protocol}\", which has no log");
    excluded(point, &[&GROUPS, &SYNC, &DISK_BANDWIDTH], &PROTOCOL, &why)
}

fn proposers_exist(point: &Point) -> Option<Conflict> {
    let (proposers, replicas, clients) = (point.cluster.proposers, point.cluster.replicas, point.load.clients);
    let voters = point.most_proposers();
    let (key, most) = match () {
        () if proposers > replicas => (&REPLICAS, format!("{REPLICAS} {replicas}")),
        () if proposers > voters => (&LEARNERS, format!("the {voters} voters that {LEARNERS} leaves")),
        () if proposers > clients => (&CLIENTS, format!("{CLIENTS} {clients}")),
        () => return None,
    };
    Some(Conflict {
        keys: [&PROPOSERS, key],
        message: format!("{PROPOSERS} {proposers} is more than {most}"),
        help: format!("it can be at most {}", voters.min(clients)),
    })
}

/// Refuses logs on a disk in virtual time: a disk takes real time.
fn disks_are_real(point: &Point) -> Option<Conflict> {
    let durability = point.storage.durability;
    (durability != Durability::None && point.is_virtual()).then(|| Conflict {
        keys: [&DURABILITY, &TRANSPORT],
        message: format!("{DURABILITY} \"{durability}\" in a simulation, which has no real disk"),
        help: format!("{SYNC} sets the sync time of simulated disks"),
    })
}

/// Refuses loss above a stream transport. TCP and QUIC retransmit only packets that are lost below them; gossip tolerates
/// lost frames.
fn shape_keeps_streams(point: &Point) -> Option<Conflict> {
    lost_from_streams(point, point.network.usual.loss, point.network.usual.reorder, [&LOSS, &REORDER])
        .or_else(|| lost_from_streams(point, point.client_loss?, 0.0, [&keys::CLIENT_LOSS, &REORDER]))
}

/// Refuses a bind address with emulated packets, where each node has a network and an address of its own.
fn packets_have_addresses(point: &Point) -> Option<Conflict> {
    let (emulation, bind) = (point.network.emulation, point.cluster.bind);
    (emulation == Emulation::Packets && bind != Ipv4Addr::LOCALHOST).then(|| Conflict {
        keys: [&BIND, &EMULATION],
        message: format!(
            "{BIND} \"{bind}\" with {EMULATION} \"{emulation}\", where each node has a network and \
             an address of its own"
        ),
        help: "leave it out".into(),
    })
}

/// Refuses emulated packets for transports without sockets.
fn packets_have_sockets(point: &Point) -> Option<Conflict> {
    let (emulation, transport) = (point.network.emulation, point.cluster.transport);
    (emulation == Emulation::Packets && !transport.has_sockets()).then(|| Conflict {
        keys: [&EMULATION, &TRANSPORT],
        message: format!("{EMULATION} \"{emulation}\" with {TRANSPORT} \"{transport}\", which sends no packets"),
        help: format!("use {EMULATION} = \"{}\"", Emulation::Shape),
    })
}

/// Refuses round trips that are too long to connect. The TCP handshake and the greetings take two round trips, within a time
/// limit.
fn packets_connect(point: &Point) -> Option<Conflict> {
    const LONGEST: Duration = Duration::from_nanos(HELLO_PATIENCE_NS / 2 * 9 / 10);
    if point.network.emulation != Emulation::Packets {
        return None;
    }
    let round_trip = |(from, to)| point.way(from, to).delay + point.way(to, from).delay;
    let longest = point.pairs().map(round_trip).max().filter(|&longest| longest > LONGEST)?;
    Some(Conflict {
        keys: [&EMULATION, &DELAY],
        message: format!(
            "{EMULATION} \"{}\" with a round trip of {}, too long to connect: {} is the longest",
            Emulation::Packets,
            duration_text(longest),
            duration_text(LONGEST)
        ),
        help: format!("use {EMULATION} = \"{}\"", Emulation::Shape),
    })
}

/// Finds a key that is set but has no effect at any point. An override may disable a key that the file sets and that had an
/// effect there.
pub(in crate::spec) fn idle(settings: &[Vec<Value>], is_overridden: impl Fn(&Key) -> bool) -> Option<Conflict> {
    point_keys().iter().zip(settings).find_map(|(&key, values)| {
        let rules = hindrance(key, settings)?;
        let decides = rules.last()?.key;
        let unset = [key.default_value(), key.start_value()].into_iter().flatten().any(|usual| *values == [usual]);
        let passed_over = !is_overridden(key) && rules.iter().any(|rule| is_overridden(rule.key));
        (!passed_over && !unset).then(|| {
            let other = alternative(key, settings);
            let meant = other.map_or_else(String::new, |other| format!("set {other} if you mean that, or "));
            Conflict {
                keys: [key, decides],
                message: format!("{key} does nothing with {}", cause(&rules, settings)),
                help: format!("{meant}leave it out, or set {}", remedy(key, &rules, settings)),
            }
        })
    })
}

/// Returns the key that a user may have meant by one that has no effect.
fn alternative(key: &Key, settings: &[Vec<Value>]) -> Option<&'static Key> {
    let namesakes = point_keys().iter().copied().filter(|other| other.name == key.name);
    let effective = namesakes.chain(guesses::meant(key.section, key.name)).find(|other| has_effect(other, settings));
    if effective.is_some() || settings[keys::position(&keys::PROTOCOL)].contains(&Value::Choice(key.section)) {
        return effective;
    }
    // A key that needs a further setting is still closer than one of another protocol.
    guesses::meant(key.section, key.name).find(|other| other.section != key.section)
}

/// Names the settings that break these rules.
pub(in crate::spec) fn cause(rules: &[Rule], settings: &[Vec<Value>]) -> String {
    let each = rules.iter().map(|rule| format!("{} {}", rule.key, listed(chosen(rule, settings))));
    each.collect::<Vec<_>>().join(" and ")
}

/// Names the settings that would keep one of the rules that hinder a key. The text completes "set ...".
pub(in crate::spec) fn remedy(key: &Key, rules: &[Rule], settings: &[Vec<Value>]) -> String {
    // A user of gossip wants a stream, and not another protocol.
    let stream = rules.iter().find(|rule| rule.key.coordinate == keys::STREAM.coordinate);
    let rules = stream.map_or(rules, std::slice::from_ref);
    let each = rules.iter().map(|rule| {
        let is_any_emulation = std::ptr::eq(rule.key, &raw const EMULATION) && rules.len() > 1;
        format!("{} to {}", rule.key, if is_any_emulation { emulations(key, settings) } else { rule.allowed() })
    });
    each.collect::<Vec<_>>().join(", or ")
}

/// Returns whether a key has an effect at some point.
pub(in crate::spec) fn has_effect(key: &Key, settings: &[Vec<Value>]) -> bool {
    hindrance(key, settings).is_none()
}

/// Gives a key its default if it has no effect at any point.
pub(in crate::spec) fn reset_if_idle(key: &Key, settings: &mut [Vec<Value>]) {
    if !has_effect(key, settings) {
        settings[keys::position(key)] = key.default_value().into_iter().collect();
    }
}

/// Refuses separate processes if every point communicates through memory. An override may not silently turn processes into
/// threads, because crashes would no longer be those that the config asks for.
pub(in crate::spec) fn shared(settings: &[Vec<Value>], drafts: &[Draft]) -> Option<Conflict> {
    let asked = settings[keys::position(&PLACEMENT)] == [Value::Choice(Placement::Processes.name())];
    (asked && drafts.iter().all(|draft| draft.point.shares_memory())).then(|| {
        let [memory, processes, threads] =
            [TransportName::Mem.name(), Placement::Processes.name(), Placement::Threads.name()];
        Conflict {
            keys: [&PLACEMENT, &TRANSPORT],
            message: format!(
                "{TRANSPORT} \"{memory}\" with {PLACEMENT} \"{processes}\", which have no memory in common"
            ),
            help: format!("use a transport on sockets, or set {PLACEMENT} to \"{threads}\""),
        }
    })
}

/// Refuses links that gossip would have in virtual time only, beside transports whose rows would seem to have them too.
/// An override of the protocol or transport may pass over links that the file sets.
pub(in crate::spec) fn uneven_links(
    settings: &[Vec<Value>],
    drafts: &[Draft],
    is_overridden: impl Fn(&Key) -> bool,
) -> Option<Conflict> {
    let is_emulated = settings[keys::position(&EMULATION)] != [Value::Choice(Emulation::None.name())];
    let points = || drafts.iter().map(|draft| &draft.point);
    if !points().all(|point| point.cluster.protocol.is_gossip()) {
        return None;
    }
    let is_passed_over =
        |key: &Key| !is_overridden(key) && [&PROTOCOL, &TRANSPORT, &EMULATION].into_iter().any(&is_overridden);
    let key = points().find_map(Point::changed_link_key).filter(|key| !is_emulated && !is_passed_over(key))?;
    let transport = points().find(|point| !point.is_virtual())?.cluster.transport;
    let remedy = if key.name == NIC.name {
        "leave the key out".into()
    } else if transport.is_real() {
        format!("set {EMULATION} to \"{}\"", Emulation::Shape)
    } else {
        "use `gossip.loss` and `gossip.latency`".into()
    };
    Some(Conflict {
        keys: [key, &TRANSPORT],
        message: format!("{key} would apply in a simulation, but not over {TRANSPORT} \"{transport}\""),
        help: format!("{remedy}, or leave that transport out"),
    })
}

/// Explains why a key has no effect whatever its value: returns rules of which none holds. They are the key's own, or those
/// of a key that it depends on.
pub fn hindrance(key: &Key, settings: &[Vec<Value>]) -> Option<Vec<Rule>> {
    key.clauses().find_map(|rules| {
        let allows = |rule: &&Rule| chosen(rule, settings).iter().any(|value| rule.allows(value));
        let mut why = None;
        for rule in rules.iter().filter(allows) {
            why = Some(hindrance(rule.key, settings)?);
        }
        // A stream is no remedy for a protocol that has none.
        let is_open = |rule: &Rule| rule.key.coordinate != keys::STREAM.coordinate || has_effect(rule.key, settings);
        why.or_else(|| Some(rules.iter().copied().filter(|rule| rules.len() == 1 || is_open(rule)).collect()))
    })
}

/// The values to which a rule's key is set.
fn chosen<'a>(rule: &Rule, settings: &'a [Vec<Value>]) -> &'a [Value] {
    &settings[keys::position(rule.key)]
}

/// The highest port.
const MAX_PORTS: usize = 65535;
