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
pub const GUESSES: [(&str, &str); 22] = [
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
