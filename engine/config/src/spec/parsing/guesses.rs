//! The keys that users mean by words from other tools and from the field.

use crate::spec::keys::key::Key;
use crate::spec::keys::point_keys;

/// Returns the keys that a word in this table may mean, the likeliest first. Without a table, it may be of any.
pub(in crate::spec) fn meant(section: &str, word: &str) -> impl Iterator<Item = &'static Key> + use<> {
    let word = word.to_lowercase().replace(['-', ' '], "_");
    let is_guess = |guess: &str| match guess.split_once('.') {
        Some((table, name)) => name == word && (table == section || section.is_empty()),
        None => guess == word,
    };
    let rows: Vec<_> = GUESSES.iter().filter(|(guesses, _)| guesses.split(' ').any(is_guess)).collect();
    let names = rows.into_iter().flat_map(|(_, keys)| keys.split(' '));
    names.filter_map(|name| point_keys().iter().copied().find(|key| key.full() == name))
}

/// Words, and the keys that they may mean. A word with a table counts only in that table.
const GUESSES: [(&str, &str); 22] = [
    ("batch.size batch.max_size batch_size batchsize max_entries", "batch.commands"),
    ("load.size value_size payload_size message_size record_size request_size", "load.payload gossip.payload"),
    (
        "cluster.size cluster_size nodes node_count replicas servers members peers voters",
        "cluster.replicas cluster.nodes",
    ),
    ("zone zones az azs availability_zones datacenters dcs", "network.regions network.round_trips"),
    ("batch.latency batch.timeout batch.delay batch.wait batch_timeout", "batch.linger"),
    ("cost.latency storage.latency disk_latency fsync fsync_latency", "cost.sync storage.durability"),
    ("latency ping", "network.delay gossip.latency"),
    ("rtt round_trip", "network.round_trips network.delay"),
    ("cost.bandwidth storage.bandwidth", "cost.disk_bandwidth"),
    ("bandwidth link_speed", "network.card network.bandwidth"),
    ("disk ssd nvme hdd wal", "cost.sync storage.durability"),
    ("packet_loss drop drop_rate loss_rate", "network.loss gossip.loss"),
    ("throughput qps rps tps ops target_rate", "load.rate"),
    ("concurrency inflight", "load.outstanding load.in_flight_limit"),
    ("load.threads connections users vus", "load.clients"),
    ("pipeline pipelining max_inflight", "batch.window"),
    ("shards partitions ranges", "cluster.groups"),
    ("runs iterations repeat repeats", "run.repetitions"),
    ("time length seconds", "run.duration"),
    ("algorithm consensus", "cluster.protocol"),
    ("read_ratio read_fraction", "load.reads"),
    ("cluster.timeout", "cluster.election_timeout"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    #[test]
    fn every_guess_leads_to_keys_that_exist() {
        for name in GUESSES.iter().flat_map(|(_, keys)| keys.split(' ')) {
            assert!(point_keys().iter().any(|key| key.full() == name), "{name}");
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
        assert_eq!(
            help("", "load.raeds = 0.5"),
            "`load.reads` has no effect unless you set `cluster.machine` to \"kv\""
        );
        let needs = "unless you set `cluster.transport` to \"sim\", or `network.emulation` to \"packets\"";
        assert_eq!(help("", "network.packet_loss = 0.1"), format!("`network.loss` has no effect {needs}"));
        assert_eq!(help("", "batch.sits = 8"), "keys of [batch] are commands, bytes, linger, window, formed_by");
        assert_eq!(help("", "gossip.xyz = 8"), "no key of [gossip] has an effect in this config");
    }

    #[test]
    fn a_key_of_an_unknown_table_leads_to_the_tables() {
        let message = crate::spec::keys::reference::explanation("cpu.idle").expect_err("no such key");
        assert!(message.contains("; sections are cluster, "), "{message}");
    }
}
