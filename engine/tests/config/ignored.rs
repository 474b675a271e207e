//! Notes on the settings that a config loses on another transport.

use std::collections::BTreeMap;

use quorumbench_config::spec::checks::ignored::{changed, is};
use quorumbench_config::spec::keys::{EMULATION, PROTOCOL, TRANSPORT};
use quorumbench_config::spec::parsing::expand::hindrance;
use quorumbench_config::spec::settings::names::TRANSPORTS;
use quorumbench_config::spec::{Key, TransportName, Value};
use quorumbench_config::spec::{Kind, Spec};

fn note(config: &str, overrides: &[&str]) -> String {
    let overrides: Vec<String> = overrides.iter().map(ToString::to_string).collect();
    Spec::parse(&format!("name = 'x'\n{config}"), "x.toml", &overrides).expect("valid").note().unwrap_or_default()
}

#[test]
fn a_prediction_that_moves_to_sockets_names_each_key_with_its_counterpart() {
    let config = "cluster.transport = 'sim'
        network = { round_trips = 'a-b 60ms', jitter = '1ms', loss = 0.01, nic = '1Gbit' }
        cost = { sync = '5ms', turn = '1us' }
        disks = [{ replica = 1, sync = '9ms' }]
        links = [{ from = 0, to = 1, delay = '1ms' }]";
    let (tcp, plain) = ("with `cluster.transport` \"tcp\"", "and `network.emulation` \"none\"");
    let expected = [
        format!(
            "`network.jitter` and `network.round_trips` have no effect {tcp} {plain}; `network.emulation` \"shape\" or \
             \"packets\" emulates such links"
        ),
        format!("`network.loss` has no effect {tcp} {plain}; `network.emulation` \"packets\" emulates such links"),
        format!("`network.nic` has no effect {tcp}; real nodes have their machine's NIC"),
        format!("`cost.turn` has no effect {tcp}; real nodes take the CPU time"),
        format!("`cost.sync` has no effect {tcp}; `storage.durability` \"fsync\" writes to a real disk"),
        format!("`[[links]]` has no effect {tcp} {plain}; `network.emulation`"),
        format!("`[[disks]]` has no effect {tcp}; `storage.durability`"),
    ];
    let said = note(config, &["transport=tcp"]);
    for line in expected {
        assert!(said.contains(&line), "{line}\n{said}");
    }
    assert_eq!(note(config, &[]), "");
}

#[test]
fn a_population_has_keys_of_its_own_for_loss_and_delay() {
    let config = "cluster = { protocol = 'gossip', transport = 'sim' }\nnetwork = { loss = 0.4, delay = '1ms' }";
    let said = note(config, &["transport=population"]);
    assert!(said.contains("`gossip.loss` drops") && said.contains("`gossip.latency` delays"), "{said}");
}

#[test]
fn a_list_of_transports_names_the_points_that_lack_a_disk() {
    let said = note("cluster.transport = ['sim', 'mem']\ncost.sync = '1ms'", &[]);
    assert!(said.starts_with("`cost.sync` has no effect at 1 of 2 points, those with `cluster.transport` \"mem\"; "));
}

#[test]
fn settings_that_an_override_replaces_need_no_note() {
    assert_eq!(note("run = { repetitions = 'auto', budget = '5s' }", &["repetitions=2"]), "");
    assert_eq!(note("network = { emulation = 'shape', delay = '1ms' }", &["transport=sim"]), "");
}

/// Returns values of a key, as TOML, of which most are valid and not its default.
fn other_values(key: &Key) -> Vec<String> {
    let texts = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
    let mut values: Vec<String> = match key.values().plain() {
        Kind::Choice(choices) => choices.iter().map(|choice| format!("'{}'", choice.name)).collect(),
        Kind::Switch => texts(&["true", "false"]),
        Kind::Count { min, .. } | Kind::Limit { min, .. } => {
            [min + 1, min + 2, min, 40, 3000].map(|it| it.to_string()).into()
        }
        Kind::Quorum { .. } | Kind::Leader | Kind::Target(_) => texts(&["2"]),
        Kind::Number { .. } => texts(&["0.25", "3.0"]),
        Kind::Duration { .. } => texts(&["'7ms'", "'700ms'", "'7s'"]),
        Kind::Size { .. } | Kind::SizeOrOff { .. } => texts(&["'2KB'", "'2MB'", "'100B'"]),
        Kind::Keys => texts(&["'uniform:500'"]),
        Kind::Regions => texts(&["'a-b 5ms'"]),
        Kind::Address => texts(&["'127.0.0.2'"]),
        _ => texts(&["'reno'", "'b+a'", "'workloada'", "'chain'"]),
    };
    values.extend(key.takes_auto.then(|| "'auto'".into()));
    values
}

fn toml_text(settings: &BTreeMap<String, String>) -> String {
    settings.iter().flat_map(|(name, value)| [name.as_str(), " = ", value, "\n"]).collect()
}

/// Returns a config that changes `key`, and the keys that it needs, on top of these settings.
fn config_with(key: &'static Key, mut settings: BTreeMap<String, String>) -> Option<BTreeMap<String, String>> {
    let is_valid = |settings: &BTreeMap<String, String>| Spec::parse(&toml_text(settings), "x.toml", &[]);
    for _ in 0..4 {
        let spec = is_valid(&settings).ok()?;
        let Some(rules) = hindrance(key, &settings_of(&spec)) else { break };
        let mut open = rules.into_iter().filter(|rule| !is(rule.key, &PROTOCOL) && !is(rule.key, &TRANSPORT));
        let rule = open.next()?;
        let changes = other_values(rule.key).into_iter().map(|value| {
            let mut changed = settings.clone();
            changed.insert(rule.key.full(), value);
            changed
        });
        let allows = |spec: Spec| rule.allows(&spec.values(rule.key)[0]);
        settings = changes.into_iter().find(|changed| is_valid(changed).is_ok_and(allows))?;
    }
    let changes = other_values(key).into_iter().map(|value| {
        let mut changed = settings.clone();
        changed.insert(key.full(), value);
        changed
    });
    let is_changed = |spec: Spec| changed(&settings_of(&spec)).any(|each| is(each, key)) && spec.uses(key);
    changes.into_iter().find(|changed| is_valid(changed).is_ok_and(is_changed))
}

#[test]
#[ignore = "long"]
fn no_key_vanishes_on_any_transport() {
    let bank = "cluster.machine = 'bank'\ncluster.groups = 3\n";
    let workload = "cluster.machine = 'kv'\nload.reads = 0.5\nload.rmw = 0.1\n";
    let bases = [
        ("raft", "sim", ""),
        ("raft", "quic", ""),
        ("raft", "uring", ""),
        ("raft", "sim", bank),
        ("raft", "sim", workload),
        ("raft", "mem", ""),
        ("raft", "mem", "load.arrival = 'closed'\n"),
        ("multipaxos", "sim", ""),
        ("paxos", "sim", "load.clients = 3\n"),
        ("gossip", "sim", ""),
        ("gossip", "sim", "gossip.view = 'partial'\n"),
        ("gossip", "tokio-tcp", ""),
        ("gossip", "sim", "gossip.style = 'eager-push'\n"),
        ("gossip", "sim", "gossip.interest = 'blind'\ngossip.exchange = 'push'\nload.stream = true\n"),
        ("etcd", "tcp", "etcd.endpoints = '127.0.0.1:1'\n"),
    ];
    let protocols = quorumbench_config::spec::ProtocolName::all().iter().filter(|protocol| !protocol.is_guest());
    let mut bases = bases.map(|(protocol, transport, more)| (protocol, transport, more.to_owned())).to_vec();
    for name in protocols.map(|protocol| protocol.name()) {
        // Some values are valid only with fewer nodes, or in a longer run.
        let changes = [String::new(), "cluster.nodes = 20\n".into(), format!("{name}.periods_after = 100\n")];
        bases.extend(changes.map(|more| (name, "sim", more)));
        bases.push((name, "population", String::new()));
    }
    let mut untried = Vec::new();
    for &key in Spec::keys().iter().filter(|key| key.default.is_some() && !key.is_own && !is(key, &TRANSPORT)) {
        let config = bases.iter().find_map(|(protocol, transport, more)| {
            let text =
                format!("name = 'x'\ncluster.protocol = '{protocol}'\ncluster.transport = '{transport}'\n{more}");
            let settings = text.lines().filter_map(|line| line.split_once(" = "));
            config_with(key, settings.map(|(name, value)| (name.into(), value.into())).collect())
        });
        let Some(config) = config else {
            untried.push(key.full());
            continue;
        };
        let (config, name) = (toml_text(&config), key.full_label());
        for transport in TRANSPORTS {
            // A refusal loses nothing either.
            let Ok(spec) = Spec::parse(&config, "x.toml", &[format!("transport={}", transport.name)]) else { continue };
            let is_kept = changed(&settings_of(&spec)).any(|each| is(each, key)) && spec.uses(key);
            let is_named = spec.ignored().contains(&name) && spec.note().unwrap_or_default().contains(&name);
            let is_needless = is(key, &EMULATION) && transport.name == TransportName::Sim.name();
            assert!(is_kept != is_named || is_needless, "{key} over {}:\n{config}", transport.name);
        }
    }
    assert_eq!(untried, [""; 0], "no config gives these keys an effect");
}

/// Returns the values of all keys, in their order.
fn settings_of(spec: &Spec) -> Vec<Vec<Value>> {
    Spec::keys().iter().map(|key| spec.values(key).to_vec()).collect()
}
