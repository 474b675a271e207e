//! Settings that an override has left without effect, and their counterparts where the config now runs.
//!
//! A file that sets such a key is refused. An override may disable one, so that one config leads from a prediction to servers. The
//! run then measures something else than the file says, and so names each of them.

use crate::spec::derived::links::emulations;
use crate::spec::keys::key::Key;
use crate::spec::keys::rules::listed;
use crate::spec::keys::value::Value;
use crate::spec::keys::{
    self, BANDWIDTH, DELAY, DISK_BANDWIDTH, DURABILITY, EMULATION, JITTER, LOSS, NIC, OUTSTANDING, PROTOCOL, RATE,
    REPETITIONS, SEND_BUFFER, SYNC, TRANSPORT, TURN, point_keys,
};
use crate::spec::parsing::expand::{cause, hindrance};
use crate::spec::parsing::tables::List;
use crate::spec::settings::names::{Durability, Emulation, TransportName, transport_named};
use crate::spec::settings::point::Point;
use crate::text::joined;

/// Settings that have no effect for one reason.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::spec) struct Ignored {
    /// Full names of keys, and lists such as `[[links]]`.
    pub(in crate::spec) names: Vec<String>,
    /// The place where they have none, such as ``with `cluster.transport` "tcp"``.
    place: String,
    counterpart: Option<String>,
}

impl Ignored {
    /// Finds the keys that the config sets, and that have no effect at any point.
    pub(in crate::spec) fn at_all_points(settings: &[Vec<Value>], is_given: &dyn Fn(&Key) -> bool) -> Vec<Self> {
        let mut found = Vec::new();
        for key in changed(settings).filter(|key| is_given(key)) {
            let Some(rules) = hindrance(key, settings) else { continue };
            // A number of repetitions replaces the rule that ends a run. Virtual time needs no emulation for its links.
            let is_replaced = rules.iter().any(|rule| is(rule.key, &REPETITIONS))
                || is(key, &EMULATION) && transports(settings).all(|transport| transport == TransportName::Sim);
            if !is_replaced {
                let is_moved = rules.iter().all(|rule| !is(rule.key, &PROTOCOL));
                let counterpart = if is_moved { counterpart(key, settings) } else { None };
                add(&mut found, key.full_label(), format!("with {}", cause(&rules, settings)), counterpart);
            }
        }
        found
    }

    /// Finds the keys of links, disks and CPUs that some points lack because of their transport.
    pub(in crate::spec) fn at_some_points(settings: &[Vec<Value>], points: &[Point]) -> Vec<Self> {
        let mut found = Vec::new();
        let is_modelled = |key: &&Key| [DELAY.section, SYNC.section].contains(&key.section) && !is(key, &EMULATION);
        for key in changed(settings).filter(is_modelled).filter(|key| points.iter().any(|point| key.applies_to(point)))
        {
            let mut lacking = Vec::new();
            let mut count = 0;
            for point in points.iter().filter(|point| key.is_hindered_by(&TRANSPORT, point)) {
                let transport = Value::Choice(point.cluster.transport.name());
                count += 1;
                if !lacking.contains(&transport) {
                    lacking.push(transport);
                }
            }
            // A list of emulations asks for points without these links.
            if count > 0 && (settings[keys::position(&EMULATION)].len() == 1 || is(key, &NIC) || is(key, &SEND_BUFFER))
            {
                let place =
                    format!("at {count} of {} points, those with {TRANSPORT} {}", points.len(), listed(&lacking));
                let mut there = settings.to_vec();
                there[keys::position(&TRANSPORT)] = lacking;
                add(&mut found, key.full_label(), place, counterpart(key, &there));
            }
        }
        found
    }

    /// Describes the tables of a list that no point has. Each of them would replace the key `usual` for some nodes.
    pub(in crate::spec) fn tables(list: &List, usual: &Key, settings: &[Vec<Value>]) -> Self {
        let rules = hindrance(usual, settings);
        let place = rules.map_or_else(|| "at any point".into(), |rules| format!("with {}", cause(&rules, settings)));
        Self { names: vec![format!("[[{}]]", list.name)], place, counterpart: counterpart(usual, settings) }
    }

    /// Resets a file's logs on a real disk, if an override has moved all its points to virtual time.
    pub(in crate::spec) fn logs(settings: &mut [Vec<Value>], is_overridden: &dyn Fn(&Key) -> bool) -> Option<Self> {
        let is_changed = |key: &Key| changed(settings).any(|each| is(each, key));
        let is_virtual = settings[keys::position(&TRANSPORT)] == [Value::Choice(TransportName::Sim.name())];
        if !is_virtual || !is_overridden(&TRANSPORT) || !is_changed(&DURABILITY) || is_overridden(&DURABILITY) {
            return None;
        }
        let time = if is_changed(&SYNC) { "the time of" } else { "no time, until you set" };
        let dropped: Vec<&Key> =
            changed(settings).filter(|key| key.section == DURABILITY.section && !is_overridden(key)).collect();
        for key in &dropped {
            settings[keys::position(key)] = key.default_value().into_iter().collect();
        }
        Some(Self {
            names: dropped.iter().map(|key| key.full_label()).collect(),
            place: "in a simulation".into(),
            counterpart: Some(format!("a sync takes {time} {SYNC}")),
        })
    }

    pub(in crate::spec) fn note(&self) -> String {
        let names: Vec<String> = self.names.iter().map(|name| format!("`{name}`")).collect();
        let verb = if names.len() == 1 { "has" } else { "have" };
        let counterpart = self.counterpart.as_ref().map(|text| format!("; {text}")).unwrap_or_default();
        format!("{} {verb} no effect {}{counterpart}", joined(&names, "and"), self.place)
    }
}

fn add(found: &mut Vec<Ignored>, name: String, place: String, counterpart: Option<String>) {
    match found.iter_mut().find(|each| each.place == place && each.counterpart == counterpart) {
        Some(alike) => alike.names.push(name),
        None => found.push(Ignored { names: vec![name], place, counterpart }),
    }
}

/// Returns the keys whose values are not their defaults.
pub fn changed(settings: &[Vec<Value>]) -> impl Iterator<Item = &'static Key> {
    let keys = point_keys().iter().zip(settings);
    keys.filter(|(key, values)| key.default_value().is_some_and(|usual| **values != [usual])).map(|(key, _)| *key)
}

/// Says what takes the place of a key on the config's transports, or in its kind of loop.
fn counterpart(key: &Key, settings: &[Vec<Value>]) -> Option<String> {
    let is_real = transports(settings).any(TransportName::is_real);
    let is_simulated = transports(settings).any(|transport| transport == TransportName::Sim);
    let is_of_links = key.section == DELAY.section && !is(key, &EMULATION);
    let is_emulated = settings[keys::position(&EMULATION)] != [Value::Choice(Emulation::None.name())];
    let text = if is(key, &RATE) {
        format!("{OUTSTANDING} sets the load of a closed loop")
    } else if is(key, &OUTSTANDING) {
        format!("{RATE} sets the load of an open loop")
    } else if is_real && (is(key, &SYNC) || is(key, &DISK_BANDWIDTH)) {
        format!("{DURABILITY} \"{}\" writes to a real disk", Durability::Fsync)
    } else if is_real && key.section == TURN.section {
        "real nodes take the CPU time that they need".into()
    } else if is_real && is(key, &NIC) {
        format!("real nodes have their machine's NIC, and {BANDWIDTH} limits each emulated link")
    } else if is_real && is(key, &SEND_BUFFER) {
        "without emulated packets, the sysctl net.ipv4.tcp_wmem limits TCP; `transport.window` limits QUIC".into()
    } else if is_real && is_of_links && !is_emulated {
        format!("{EMULATION} {} emulates such links", emulations(key, settings))
    } else if is_real || is_simulated {
        return None;
    } else if is(key, &LOSS) {
        "`gossip.loss` drops messages there".into()
    } else if is(key, &DELAY) || is(key, &JITTER) {
        "`gossip.latency` delays messages there".into()
    } else if is_of_links {
        format!("{TRANSPORT} \"{}\" has such links", TransportName::Sim)
    } else {
        return None;
    };
    Some(text)
}

fn transports(settings: &[Vec<Value>]) -> impl Iterator<Item = TransportName> {
    settings[keys::position(&TRANSPORT)].iter().filter_map(|value| transport_named(&value.to_string()))
}

pub fn is(key: &Key, other: &Key) -> bool {
    key.coordinate == other.coordinate
}
