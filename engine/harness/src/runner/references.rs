//! Reference measurements that several points share: the baselines (`echo` and `star`), the disks under
//! the logs, and the counts of instructions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Durability, FirstLeader, Point, ProtocolName, Room, Run, Spec};
use quorumbench_machines::host::disk::Disk;
use quorumbench_machines::host::instructions::Instructions;
use quorumbench_machines::host::{at_home, random_name};
use quorumbench_machines::remote;

use super::finished::RunError;
use crate::cluster::nodes::log::LogFolder;
use crate::diagnosis::doubts::warned;
use crate::diagnosis::rules::baseline::slow_baseline;
use crate::results::{Baseline, Percentiles, PointRecord};

/// Reference measurements, made once and stored with each point.
#[derive(Debug, Default)]
pub struct References {
    /// Baselines by protocol, repetition, and the coordinates they share with the points that are compared with them; with
    /// the first leader of each.
    baselines: BTreeMap<(ProtocolName, usize, String), Vec<(FirstLeader, Figures)>>,
    /// Disks by folder, whether writes bypass the page cache, and number of logs.
    pub disks: BTreeMap<(PathBuf, bool, usize), Disk>,
    /// Instructions by the index of the point, which all its repetitions share.
    pub instructions: BTreeMap<usize, Option<Instructions>>,
    /// The instrument with which each point in real time has settled, by its axes. Its next repetition starts from there.
    pub instruments: BTreeMap<String, Instrument>,
}

/// Throughput and response times of a baseline, or of a point above it.
#[derive(Clone, Copy, Debug)]
struct Figures {
    completed_per_s: f64,
    times: Option<Percentiles>,
    doubtful: bool,
}

/// Figures of a point over those of a baseline.
#[derive(Clone, Copy, Debug, Default)]
struct Ratios {
    throughput: Option<f64>,
    p50: Option<f64>,
    p99: Option<f64>,
}

/// A point and a run with the values that their `auto` keys have reached.
#[derive(Clone, Debug)]
pub struct Instrument {
    pub point: Point,
    pub run: Run,
    /// The limits of the load generator of which more has not raised throughput.
    pub ample: BTreeSet<Room>,
}

impl References {
    /// Returns the properties of the disk under a point's logs, measured while nothing else runs; `None` without logs
    /// on a disk.
    pub fn disk_under(&mut self, point: &Point) -> Result<Option<Disk>, RunError> {
        let storage = &point.storage;
        let hosts = remote::of(point);
        let folder = hosts.as_ref().map(|hosts| hosts.folder(point)).or_else(|| storage.path.clone());
        let Some(folder) = folder.filter(|_| storage.durability != Durability::None) else {
            return Ok(None);
        };
        let logs = point.replica_nodes();
        let key = (folder.clone(), storage.direct, logs);
        if !self.disks.contains_key(&key) {
            let disk = match hosts {
                Some(hosts) => hosts.disk(point),
                None => LogFolder::create(at_home(&folder).join(format!("probe-{}", random_name())))
                    .and_then(|own| Disk::probe(&own.path, storage.direct, logs)),
            };
            self.disks.insert(key.clone(), disk.map_err(|source| RunError::Disk { folder, source })?);
        }
        Ok(self.disks.get(&key).cloned())
    }

    /// Keeps `result` for the points above it, if it is a baseline.
    pub fn remember(&mut self, point: &Point, result: &PointRecord) {
        let protocol = point.cluster.protocol;
        if protocol.is_baseline() {
            let alike = self.baselines.entry((protocol, result.repetition, without_protocol(point))).or_default();
            alike.push((point.cluster.leader.clone(), Figures::of(result)));
        }
    }

    /// Adds the ratios to its baselines to `result`, with a warning for each slower baseline. Keeps `result` if it is a
    /// baseline itself.
    pub fn compare(&mut self, point: &Point, result: &mut PointRecord) {
        self.remember(point, result);
        let (protocol, shared, own) = (point.cluster.protocol, without_protocol(point), Figures::of(result));
        let baseline = |name: ProtocolName| {
            let alike = self.baselines.get(&(name, result.repetition, shared.clone())).filter(|_| name != protocol)?;
            // A protocol without a leader has no counterpart among baselines with several.
            let fits = |leader: &FirstLeader| {
                if protocol.has_leader() { *leader == point.cluster.leader } else { alike.len() == 1 }
            };
            alike.iter().find(|(leader, _)| fits(leader)).map(|&(_, figures)| figures)
        };
        let echo = baseline(ProtocolName::ECHO);
        // `star` is the baseline of replication, and `echo` does not replicate.
        let star = baseline(ProtocolName::STAR).filter(|_| protocol != ProtocolName::ECHO);
        if echo.is_none() && star.is_none() {
            return;
        }
        let noise = noise(result.commands);
        let [over_echo, over_star] =
            [(ProtocolName::ECHO, echo), (ProtocolName::STAR, star)].map(|(name, baseline)| {
                let Some(baseline) = baseline else { return Ratios::default() };
                if own.is_faster_than(&baseline, noise) {
                    let (per_s, p50_ns) = (baseline.completed_per_s, baseline.times.map(|times| times.p50));
                    result.warnings.push(slow_baseline(name, per_s, p50_ns));
                    return Ratios::default();
                }
                own.over(&baseline)
            });
        result.baseline = Some(Baseline {
            echo_throughput_ratio: over_echo.throughput,
            echo_p50_ratio: over_echo.p50,
            echo_p99_ratio: over_echo.p99,
            star_throughput_ratio: over_star.throughput,
            star_p50_ratio: over_star.p50,
            star_p99_ratio: over_star.p99,
            echo_doubtful: echo.is_some_and(|baseline| baseline.doubtful),
            star_doubtful: star.is_some_and(|baseline| baseline.doubtful),
        });
    }
}

impl Figures {
    fn of(result: &PointRecord) -> Self {
        let (completed_per_s, times) = (result.completed_per_s, result.response_ns.if_any());
        let doubtful = !warned(&[serde_json::json!(result)], Some(Metric::known("p50"))).is_empty();
        Self { completed_per_s, times, doubtful }
    }

    /// Returns true if throughput or p50 is better than the other's by more than `noise`.
    fn is_faster_than(&self, other: &Self, noise: f64) -> bool {
        let sooner = |own: Percentiles, other: Percentiles| (own.p50 as f64) < other.p50 as f64 * (1.0 - noise);
        self.completed_per_s > other.completed_per_s * (1.0 + noise)
            || self.times.zip(other.times).is_some_and(|(own, other)| sooner(own, other))
    }

    fn over(&self, baseline: &Self) -> Ratios {
        let ratio = |own: f64, baseline: f64| (baseline > 0.0).then(|| own / baseline);
        let times = |of: fn(Percentiles) -> u64| ratio(of(self.times?) as f64, of(baseline.times?) as f64);
        Ratios {
            throughput: ratio(self.completed_per_s, baseline.completed_per_s),
            p50: times(|times| times.p50),
            p99: times(|times| times.p99),
        }
    }
}

/// Returns the relative error to expect of one run's figures: a tenth on most machines, and more with few commands,
/// where chance weighs more.
fn noise(commands: u64) -> f64 {
    (4.0 / (commands as f64).sqrt()).max(0.1)
}

/// Returns the coordinates that a point shares with its baselines, `echo` and `star`: all but the protocol
/// and those that only some protocols have.
pub fn without_protocol(point: &Point) -> String {
    let mut axes = point.axes();
    axes.remove("protocol");
    for key in Spec::keys().iter().filter(|key| key.asks_the_protocol()) {
        axes.remove(key.coordinate);
    }
    serde_json::Value::Object(axes).to_string()
}
