//! The advice for a key that does not exist, or has no effect.

use quorumbench_config::spec::Spec;
use quorumbench_config::spec::parsing::guesses::GUESSES;

#[test]
fn every_guess_leads_to_keys_that_exist() {
    for name in GUESSES.iter().flat_map(|(_, keys)| keys.split(' ')) {
        assert!(Spec::keys().iter().any(|key| key.full() == name), "{name}");
    }
}

/// Returns the advice for a setting, which is the same in the file and as an override.
fn help(config: &str, setting: &str) -> String {
    let config = format!("name = 'x'\n{config}\n");
    let in_file = Spec::parse(&format!("{config}{setting}"), "x.toml", &[]).expect_err(setting);
    let overridden = Spec::parse(&config, "x.toml", &[setting.into()]).expect_err(setting);
    assert_eq!(in_file.help, overridden.help);
    in_file.help.unwrap_or_default()
}

const SIMULATED: &str = "cluster.transport = 'sim'";
const GOSSIP: &str = "cluster.protocol = 'gossip'\ncluster.transport = 'population'";

#[test]
fn a_guess_finds_the_key_that_has_an_effect() {
    for (config, setting, key) in [
        (SIMULATED, "network.zones = 3", "network.round_trips"),
        ("cluster.transport = 'sim'\nnetwork.round_trips = 'a-b 1ms'", "cluster.zones = 3", "network.regions"),
        (SIMULATED, "batch.size = 8", "batch.commands"),
        (SIMULATED, "load.size = '8B'", "load.payload"),
        (SIMULATED, "cluster.size = 5", "cluster.replicas"),
        (GOSSIP, "cluster.size = 5", "cluster.nodes"),
        (SIMULATED, "network.latency = '1ms'", "network.delay"),
        (SIMULATED, "storage.Latency = '1ms'", "cost.sync"),
        ("", "storage.fsync = true", "storage.durability"),
        (SIMULATED, "cluster.bandwidth = '1Gbit'", "network.nic"),
        (GOSSIP, "network.packet_loss = 0.1", "gossip.loss"),
    ] {
        assert_eq!(help(config, setting), format!("did you mean `{key}`?"), "{setting}");
    }
}

#[test]
fn a_key_of_another_protocol_leads_to_this_one_s() {
    assert!(help(SIMULATED, "cluster.nodes = 5").starts_with("set `cluster.replicas` if you mean that"));
    assert!(help(GOSSIP, "cluster.replicas = 5").starts_with("set `cluster.nodes` if you mean that"));
    assert!(help(SIMULATED, "gossip.latency = '1ms'").starts_with("set `network.delay` if you mean that"));
    assert!(help("", "gossip.latency = '1ms'").starts_with("set `network.delay` if you mean that"));
}

#[test]
fn a_key_without_effect_is_named_only_with_what_it_needs() {
    assert_eq!(help("", "load.raeds = 0.5"), "`load.reads` has no effect unless you set `cluster.machine` to \"kv\"");
    let needs = "unless you set `cluster.transport` to \"sim\", or `network.emulation` to \"packets\"";
    assert_eq!(help("", "network.packet_loss = 0.1"), format!("`network.loss` has no effect {needs}"));
    assert_eq!(help("", "batch.sits = 8"), "keys of [batch] are commands, bytes, linger, window, formed_by");
    assert_eq!(help("", "gossip.xyz = 8"), "no key of [gossip] has an effect in this config");
}

#[test]
fn a_key_of_an_unknown_table_leads_to_the_tables() {
    let message = quorumbench_config::spec::keys::reference::explanation("cpu.idle").expect_err("no such key");
    assert!(message.contains("; sections are cluster, "), "{message}");
}
