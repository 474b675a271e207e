//! A config that is drawn from the table of keys, with the load and the fault to try it under.

use std::fmt::Write as _;

use quorumbench_config::spec::{Key, Kind, Spec};
use quorumbench_node::settings::units::size_bytes;
use quorumbench_protocols::Prng;

use crate::support::random_configs::pick;

pub(super) const PROTOCOLS: [&str; 3] = ["raft", "multipaxos", "zab"];

pub(super) const FAULT_AT_S: f64 = 1.0;

/// Keys that the laws set themselves, and keys whose purpose is to make commands fail.
const NOT_DRAWN: [&str; 8] = [
    "cluster.protocol",
    "cluster.transport",
    "load.arrival",
    "load.rate",
    "load.stream",
    "cluster.byzantine",
    "shedding.policy",
    "load.timeout",
];

/// Keys that are drawn more often than [`USUAL_PERCENT`], or whose type and default suggest no sensible values. Each has its chance
/// in percent.
const VALUES: &[(&str, u64, &[&str])] = &[
    ("cluster.replicas", 70, &["4", "5", "5", "7", "9"]),
    ("cluster.groups", 40, &["2", "3", "5", "8", "16"]),
    ("cluster.cores", 10, &["2", "3"]),
    ("cluster.copies", 15, &["3"]),
    ("cluster.leader", 6, &["0", "1"]),
    // With `native`, ZAB elects at once and the others wait, and the laws compare only equal choices.
    ("cluster.on_disconnect", 6, &["'elect'"]),
    ("cluster.machine", 30, &["'kv'"]),
    ("cluster.election_timeout", 20, &["'200ms'", "'500ms'", "'1s'"]),
    ("cluster.snapshot_slots", 6, &["500", "2000"]),
    ("cluster.snapshot_bytes", 6, &["'4MiB'"]),
    (
        "cluster.relays",
        35,
        &["'tree:2'", "'tree:3'", "'chain'", "'thrifty'", "'rotating:2'", "'rotating:3'", "'regions'"],
    ),
    ("batch.commands", 20, &["1", "4", "16", "256"]),
    ("batch.window", 10, &["8", "64", "512"]),
    ("batch.formed_by", 25, &["'leader'"]),
    ("load.clients", 50, &["2", "3", "8"]),
    ("load.outstanding", 70, &["64", "256"]),
    ("load.payload", 100, &["'256B'", "'1KiB'", "'4KiB'", "'8KiB'", "'95% 1KiB + 5% 32KiB'"]),
    ("load.ycsb", 6, &["'workloada recordcount=200'"]),
    ("load.reads", 60, &["0.2", "0.5"]),
    ("load.keys", 100, &["'uniform:200'", "'zipf:200:0.9'"]),
    ("reads.mode", 60, &["'index'", "'stale'"]),
    ("network.delay", 70, &["'250us'", "'500us'", "'2ms'", "'10ms'"]),
    ("network.loss", 8, &["0.0001", "0.001"]),
    ("network.client_loss", 4, &["0.0", "0.001"]),
    ("network.reorder", 4, &["0.001"]),
    ("network.nic", 80, &["'25Mbit'", "'50Mbit'", "'100Mbit'"]),
    ("network.round_trips", 10, &["'a-b 4ms, a-c 10ms, b-c 12ms'", "'a-b 20ms, a-c 30ms, b-c 40ms'"]),
    ("network.regions", 20, &["'a+a+b+c'"]),
    ("network.client_regions", 30, &["'all'", "'b'"]),
    ("cost.frame", 10, &["'10us'", "'100us'"]),
    ("cost.kib", 6, &["'5us'", "'50us'"]),
    ("cost.send", 6, &["'10us'", "'100us'"]),
    ("cost.slot", 6, &["'10us'", "'200us'"]),
    ("cost.command", 10, &["'500us'", "'1ms'"]),
    ("cost.sync", 30, &["'100us'", "'1ms'", "'5ms'", "'p50 1ms, p99 8ms'"]),
];

/// The chance of any other key.
const USUAL_PERCENT: u64 = 6;

/// A config needs one of these, or its load would take minutes to simulate. The last one is added if it has none.
const SCARCE: [(&str, &str); 4] = [
    ("network.nic", "'100Mbit'"),
    ("network.bandwidth", "'4MB'"),
    ("cost.disk_bandwidth", "'4MB'"),
    ("cost.command", "'1ms'"),
];

const MAX_COPIES_PER_S: f64 = 3200.0;

#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) seed: u64,
    /// Keys with their sections, and their values in TOML.
    pub(super) settings: Vec<(String, String)>,
    /// The protocol for the laws that compare none.
    pub(super) protocol: &'static str,
    pub(super) fault: &'static str,
    pub(super) target: &'static str,
    pub(super) fault_s: f64,
    /// The load under the fault, as a share of max throughput.
    pub(super) utilisation: f64,
}

impl Case {
    pub(super) fn draw(seed: u64) -> Self {
        let prng = &mut Prng::new(seed);
        let mut case = Self {
            seed,
            settings: Vec::new(),
            protocol: pick(prng, &PROTOCOLS),
            fault: pick(prng, &["kill", "pause", "power-off", "isolate"]),
            target: pick(prng, &["leader", "follower"]),
            fault_s: pick(prng, &[0.5, 1.0, 1.0, 2.0]),
            utilisation: pick(prng, &[0.1, 0.3, 0.5, 0.5, 0.7]),
        };
        // The table lists each key after those on which its effect depends.
        for key in Spec::keys().iter().filter(|key| key.axis && !NOT_DRAWN.contains(&key.full_label().as_str())) {
            // With a generator for each key, a new key changes the draws of no other.
            let name = key.full_label();
            let prng = &mut Prng::new(seed).fork(crc32c::crc32c(name.as_bytes()).into());
            let listed = VALUES.iter().find(|(listed, ..)| *listed == name);
            if prng.below(100) < listed.map_or(USUAL_PERCENT, |&(_, percent, _)| percent)
                && let Some(value) = listed.map(|(.., values)| pick(prng, values).into()).or_else(|| by_type(key, prng))
                && key.start.or(key.default) != Some(value.trim_matches('\''))
            {
                case.try_add(&name, &value);
            }
        }
        if !case.has_scarce_resource() {
            let (key, value) = pick(prng, &SCARCE);
            case.try_add(key, value);
        }
        // Larger values fill the same NIC with fewer commands, which take less time to simulate.
        for payload in ["'2KiB'", "'4KiB'", "'8KiB'", "'16KiB'"] {
            if case.copies_per_s() > MAX_COPIES_PER_S {
                case.try_add("load.payload", payload);
            }
        }
        case
    }

    /// Returns the case without one of its settings, if that is still valid and cheap to simulate.
    pub(super) fn without(&self, index: usize) -> Option<Self> {
        let mut smaller = self.clone();
        let (key, _) = smaller.settings.remove(index);
        let is_cheap = smaller.has_scarce_resource() && !["load.payload", "load.keys"].contains(&key.as_str());
        (is_cheap && smaller.is_valid()).then_some(smaller)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.settings.iter().any(|(each, _)| each == key)
    }

    /// Returns by what factor the lossy link to the farthest region may be slower than the one that the first leader's quorum
    /// needs. Under random losses, TCP's throughput is inversely proportional to the round trip.
    pub(super) fn far_link_slowdown(&self) -> f64 {
        let round_trips = self.settings.iter().find(|(key, _)| key == "network.round_trips");
        let Some((_, text)) = round_trips.filter(|_| self.has("network.loss")) else { return 1.0 };
        let times = text.split([' ', ',', '\'']).filter_map(|word| word.strip_suffix("ms")?.parse::<f64>().ok());
        times.clone().fold(0.0, f64::max) / times.fold(f64::INFINITY, f64::min)
    }

    /// Returns the case with a key set to another value.
    pub(super) fn with(&self, key: &str, value: &str) -> Self {
        let mut changed = self.clone();
        changed.settings.retain(|(other, _)| other != key);
        changed.settings.push((key.into(), value.into()));
        changed
    }

    pub(super) fn without_losses(&self) -> Self {
        let mut changed = self.clone();
        changed.settings.retain(|(key, _)| !key.contains("loss"));
        changed
    }

    /// Returns the config of a closed loop if there is no `rate`.
    pub(super) fn config(&self, protocols: &[&str], rate: Option<&str>) -> String {
        let mut config = format!(
            "name = 'law'\nrun.seed = {}\ncluster.transport = 'sim'\ncluster.protocol = {protocols:?}\n",
            self.seed
        );
        let of_other_loop = if rate.is_some() { "load.outstanding" } else { "load.in_flight_limit" };
        let load = rate.map_or(("load.arrival", "'closed'"), |rate| ("load.rate", rate));
        let settings = self.settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        for (key, value) in settings.filter(|&(key, _)| key != of_other_loop).chain([load]) {
            writeln!(config, "{key} = {value}").expect("a string grows");
        }
        // The laws compare protocols under one load.
        if rate.is_none() && !self.has("load.outstanding") {
            config += "load.outstanding = 1024\n";
        }
        config
    }

    /// Returns the line that adds the fault to a config, with a point for each of its times.
    pub(super) fn faults(&self, times_s: &[f64]) -> String {
        let at: Vec<String> = times_s.iter().map(|time_s| format!("{time_s}s")).collect();
        let Self { fault, target, fault_s, .. } = self;
        format!("faults = [{{ at = {at:?}, kind = '{fault}', target = '{target}', for = '{fault_s}s' }}]\n")
    }

    fn try_add(&mut self, key: &str, value: &str) {
        let larger = self.with(key, value);
        if larger.is_valid() {
            *self = larger;
        }
    }

    /// Returns whether each protocol takes all settings. A key without an effect is an error, which keeps out other families' keys.
    fn is_valid(&self) -> bool {
        let parses = |protocol, rate| {
            Spec::parse(&(self.config(&[protocol], rate) + &self.faults(&[FAULT_AT_S])), "law", &[]).is_ok()
        };
        PROTOCOLS.into_iter().all(|protocol| parses(protocol, None) && parses(protocol, Some("100")))
    }

    /// Estimates the copies of commands that the replicas receive each second at max throughput, where NICs or links limit it.
    fn copies_per_s(&self) -> f64 {
        let point = Spec::parse(&self.config(&["raft"], None), "law", &[]).expect("valid").points().swap_remove(0);
        let axes = point.axes();
        let size = |key: &str| axes[key].as_str().and_then(size_bytes).map_or(f64::INFINITY, |bytes| bytes as f64);
        let replicas = point.cluster.replicas as f64;
        let senders = if self.has("cluster.relays") { replicas / 2.0 } else { 1.0 };
        let senders = replicas.min(senders * f64::from(point.cluster.groups));
        let each = size("bandwidth").min(size("disk_bandwidth"));
        let bytes_per_s = (senders * size("card")).min(replicas * each);
        if bytes_per_s.is_finite() { bytes_per_s / point.payloads().mean() as f64 } else { 0.0 }
    }

    fn has_scarce_resource(&self) -> bool {
        SCARCE.iter().any(|(key, _)| self.has(key))
    }
}

/// Draws a value of the key's type, near its default. Names, paths and other text need a row in [`VALUES`].
fn by_type(key: &Key, prng: &mut Prng) -> Option<String> {
    let near = scaled(key.start.or(key.default)?, pick(prng, &[0.5, 2.0, 4.0]));
    Some(match key.values().plain() {
        Kind::Choice(choices) => format!("'{}'", pick(prng, choices).name),
        Kind::Switch => (key.default != Some("true")).to_string(),
        Kind::Count { .. } | Kind::Limit { .. } => near.unwrap_or_else(|| pick(prng, &["1", "2"]).into()),
        Kind::Number { .. } => near.unwrap_or_else(|| pick(prng, &["0.1", "0.3"]).into()),
        Kind::Duration { .. } => near.unwrap_or_else(|| pick(prng, &["'100us'", "'1ms'"]).into()),
        Kind::Size { .. } | Kind::SizeOrOff { .. } => near.unwrap_or_else(|| pick(prng, &["'4MB'", "'10MB'"]).into()),
        _ => return None,
    })
}

/// Multiplies a number that may have a unit, and returns it in TOML. `None` for zero, and for words such as `off`.
pub(super) fn scaled(value: &str, factor: f64) -> Option<String> {
    let value = value.replace('_', "");
    let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
    let product = number.parse::<f64>().ok().filter(|&number| number > 0.0)? * factor;
    Some(if unit.is_empty() { product.to_string() } else { format!("'{product}{unit}'") })
}
