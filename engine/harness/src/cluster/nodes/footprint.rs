//! Estimates the keys and the bytes that a load writes, so that replicas can take their memory and disk space before it begins.

use quorumbench_config::spec::{Arrival, Batch, Point, Run};
use quorumbench_node::settings::{Keys, MachineName, OperationKind};
use quorumbench_protocols::Head;
use serde::{Deserialize, Serialize};

/// The keys that a key-value machine is expected to gain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Footprint {
    /// Keys in each consensus group.
    pub keys: usize,
    /// Bytes of a key and its value.
    pub entry_bytes: usize,
}

impl Footprint {
    /// Returns the new keys at the end of a run, within a limit on memory; `None` unless the machine is `kv`.
    pub fn of(point: &Point, run: Run) -> Option<Self> {
        let load = &point.load;
        let commands = expected_rate(point) * (run.warmup + run.duration).as_secs_f64();
        let inserts = commands * point.shares().of(OperationKind::Insert);
        let writes = if point.preloads() { 0.0 } else { commands * (1.0 - load.reads) - inserts };
        let entry_bytes = size_of::<u64>() + point.stored_value_bytes();
        let max_keys = MAX_BYTES / point.holders() / (entry_bytes + BYTES_PER_KEY);
        let keys = max_keys.min((distinct(load.keys, writes) + inserts) as usize) / usize::from(point.cluster.groups);
        (point.cluster.machine == MachineName::Kv).then_some(Self { keys, entry_bytes })
    }

    /// Returns the keys that a store has after so many commands of a point's load.
    pub fn keys_after(point: &Point, commands: f64) -> f64 {
        let inserts = commands * point.shares().of(OperationKind::Insert);
        let written = distinct(point.load.keys, commands * (1.0 - point.load.reads) - inserts);
        written.max(point.preloaded_keys() as f64) + inserts
    }

    /// Returns the memory that these keys take on all replicas of the point.
    pub fn bytes(self, point: &Point) -> usize {
        self.keys * usize::from(point.cluster.groups) * point.holders() * (self.entry_bytes + BYTES_PER_KEY)
    }
}

/// The bytes that a load is expected to write to each log, and its duration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogRoom {
    pub(crate) bytes: u64,
    pub(crate) load_ns: u64,
}

impl LogRoom {
    pub(crate) fn of(point: &Point, run: Run) -> Self {
        let time = run.warmup + run.duration;
        let rate = expected_rate(point) / point.cluster.cores as f64;
        // At worst, each command has a record of its own, and each write wastes a block.
        let record_bytes = Head::BYTES + Batch::HEADER_BYTES + point.command_bytes();
        let bytes_per_s = rate * record_bytes as f64 + rate.min(MAX_WRITES_PER_S) * MAX_BLOCK_BYTES;
        Self { bytes: (bytes_per_s * time.as_secs_f64()) as u64, load_ns: time.as_nanos() as u64 }
    }
}

/// Returns the commands per second.
fn expected_rate(point: &Point) -> f64 {
    match point.load.arrival {
        Arrival::Poisson { rate } | Arrival::Constant { rate } => rate,
        Arrival::Closed { outstanding } => (outstanding as f64 / CLOSED_RESPONSE_S).min(MAX_CLOSED_RATE),
    }
}

/// Returns the expected number of different keys in so many draws.
fn distinct(keys: Keys, draws: f64) -> f64 {
    let exponent = if let Keys::Zipf { exponent, .. } | Keys::Latest { exponent, .. } = keys { exponent } else { 0.0 };
    let count = keys.count() as f64;
    // Keys whose ranks differ by less than a hundredth count as equally likely.
    let firsts = std::iter::successors(Some(1.0), |&first: &f64| Some((1.01 * first).ceil()));
    let bands = firsts.take_while(|&first| first <= count).map(|first| {
        let last = count.min((1.01 * first).ceil() - 1.0);
        (last - first + 1.0, f64::midpoint(first, last).powf(-exponent))
    });
    let total: f64 = bands.clone().map(|(keys, weight)| keys * weight).sum();
    bands.map(|(keys, weight)| -keys * (-draws * weight / total).exp_m1()).sum()
}

/// Guesses for a closed loop, whose rate is not known beforehand.
const CLOSED_RESPONSE_S: f64 = 250e-6;
const MAX_CLOSED_RATE: f64 = 4e6;
/// Guesses for the padding of a log.
const MAX_WRITES_PER_S: f64 = 10_000.0;
const MAX_BLOCK_BYTES: f64 = 4096.0;
/// The most memory that all replicas take beforehand. A virtual machine can need three seconds to provide it.
///
/// Taking memory early keeps page faults out of the results: one for a huge page can take 5 ms on a virtual machine. A
/// restarted replica allocates its memory on demand.
const MAX_BYTES: usize = 1 << 30;
/// The most memory that a key takes besides its bytes and its value.
const BYTES_PER_KEY: usize = 48;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorumbench_config::spec::Spec;
    use quorumbench_node::load::zipf::Zipf;
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn the_estimate_is_within_three_percent_of_the_keys_drawn() {
        for (count, exponent) in [(1, 0.0), (10_000, 0.0), (1 << 40, 0.0), (100_000, 0.99), (1 << 40, 1.1)] {
            let (zipf, mut prng) = (Zipf::new(count, exponent), Prng::new(5));
            let drawn = (0..20_000).map(|_| zipf.draw(&mut prng)).collect::<BTreeSet<_>>().len();
            let ratio = distinct(Keys::Zipf { count, exponent }, 20_000.0) / drawn as f64;
            assert!((0.97..1.03).contains(&ratio), "{count} keys, exponent {exponent}: {ratio}");
        }
    }

    #[test]
    fn only_written_keys_count_and_memory_is_limited() {
        let keys = |set: &str| {
            let set: Vec<_> = format!("machine=kv warmup=1s duration=9s {set}").split(' ').map(String::from).collect();
            let spec = Spec::parse("name = 'x'", "x.toml", &set).expect("a config");
            Footprint::of(&spec.points()[0], spec.run()).expect("the machine is kv").keys
        };
        assert_eq!(keys("rate=1000 keys=uniform:1e9 load.reads=0.5 preload=off"), 4999);
        assert_eq!(keys("rate=1000 load.reads=0.5 inserts=0.25"), 2500);
        assert_eq!(keys("rate=1000 load.reads=1.0"), 0);
        assert_eq!(keys("rate=1e6 keys=uniform:1000 groups=4"), 250);
        assert!(3 * 1000 * keys("arrival=closed outstanding=1024 payload=1000B") < MAX_BYTES);
    }
}
