//! The part of a result line that the coordinators' samples give: stale and inverted reads, times, and linearizability.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumbench_config::spec::{Keys, OperationKind, Point};
use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::check::linearizability::{self, Verdict};
use quorumbench_harness::check::witness::WitnessViolation;
use quorumbench_harness::check::{History, Op, Operation, OperationOutcome};
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::diagnosis::doubts::{WarningKind, warning};
use quorumbench_harness::diagnosis::rules::check::{NOT_LINEARIZABLE, UNCHECKED};
use quorumbench_harness::diagnosis::warnings::NOTHING_PROMISED;
use quorumbench_harness::family::{Findings, LinePart};
use quorumbench_harness::results::PointWarning;
use quorumbench_protocols::crdt::Stamp;
use quorumbench_protocols::nwr::{Confirm, NwrRules};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use super::keys;
use super::sample::{Answered, Summary, Times};

pub(super) const PART: LinePart =
    LinePart { key: "quorum", of: findings, schema: SchemaGenerator::subschema_for::<QuorumLine> };

pub(super) const WARNING_KINDS: &[WarningKind] = &[SAMPLE_FULL];

const SAMPLE_FULL: WarningKind = warning(
    "sample_full",
    "stale reads and the check of nwr cover only the start of the run",
    "lower the load, or use more keys",
)
.told("The metrics ");

/// The commands of `nwr` that began in the window, as their coordinators saw them.
#[derive(Serialize, JsonSchema)]
struct QuorumLine {
    /// Share of the sampled reads that were older than a write which had ended before they began.
    stale_reads: Option<f64>,
    /// Share of the sampled reads that were older than a read which had ended before they began.
    inverted_reads: Option<f64>,
    /// Mean time of a read, without the client's link.
    read_ns: Option<f64>,
    /// Mean time of a write, likewise.
    write_ns: Option<f64>,
    /// Reads in the sample.
    sampled_reads: u64,
    /// Share of the keys that the sample has.
    sampled_keys: f64,
    /// True if the sample is linearizable; null without `--check`, and if the search gave up.
    linearizable: Option<bool>,
    theory: QuorumTheory,
}

/// Predictions from the config; null where there is none.
#[derive(Serialize, JsonSchema)]
struct QuorumTheory {
    /// 0 if R + W > N. With R = W = 1, `(1 - 1/N)(1 - exp(-λ d))`, for λ writes a second to each key and one delay d.
    stale_reads: Option<f64>,
}

/// The samples of all coordinators.
#[derive(Debug)]
pub(super) struct Samples {
    summaries: Vec<Summary>,
    /// The commands on the keys that all samples have, by key and start. Each ends as late as the clocks allow.
    commands: Vec<Answered>,
}

/// Counts of the reads in a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ReadCounts {
    pub(super) all: u64,
    pub(super) stale: u64,
    pub(super) inverted: u64,
}

fn findings(point: &Point, measured: &Measured, check: bool) -> Result<Option<Findings>, WitnessViolation> {
    let Some(rules) = keys::rules(point) else { return Ok(None) };
    let samples = Samples::of(&measured.notes, measured.hosts.as_ref().map_or(0, |hosts| hosts.clock_error_ns));
    let reads = samples.reads();
    let verdict = (check && reads.all > 0).then(|| samples.check());
    let mut warnings = Vec::from_iter(samples.shortfall(measured.window_ns));
    let linearizable = match verdict {
        None => None,
        Some(Verdict::Linearizable) => Some(true),
        Some(Verdict::Unknown) => {
            warnings.push(
                UNCHECKED.warn("the search gave up, because too many commands overlap on one key; use more keys"),
            );
            None
        }
        Some(violation) if rules.confirm != Confirm::None => {
            return Err(WitnessViolation::OfFamily { property: "linearizability", detail: violation.detail() });
        }
        Some(_) if overlaps(point, rules) => {
            warnings.push(only_inverted(reads)?);
            Some(false)
        }
        Some(_) => {
            warnings.push(UNCHECKED.warn(NOTHING_PROMISED));
            warnings.push(NOT_LINEARIZABLE.warn(format!(
                "of {} reads, {} missed a completed write and {} returned an older value than an \
                 earlier read; only quorum.confirm rules both out",
                thousands(reads.all as f64),
                thousands(reads.stale as f64),
                thousands(reads.inverted as f64)
            )));
            Some(false)
        }
    };
    let share = |count: u64| (reads.all > 0).then(|| count as f64 / reads.all as f64);
    let line = QuorumLine {
        stale_reads: share(reads.stale),
        inverted_reads: share(reads.inverted),
        read_ns: samples.mean_ns(|summary| summary.reads),
        write_ns: samples.mean_ns(|summary| summary.writes),
        sampled_reads: reads.all,
        sampled_keys: 0.5_f64.powi(samples.summaries.iter().map(|summary| summary.halvings as i32).max().unwrap_or(0)),
        linearizable,
        theory: QuorumTheory { stale_reads: stale_in_theory(point, rules).filter(|_| reads.all > 0) },
    };
    let checked_commands = linearizable.map(|_| samples.commands.len() as u64);
    Ok(Some(Findings { value: json!(line), warnings, checked_commands, ..Findings::default() }))
}

/// Returns true if each read quorum has a replica with every completed write. A fault may take that copy, since there is no log.
fn overlaps(point: &Point, rules: NwrRules) -> bool {
    rules.write + rules.read > point.cluster.replicas && point.faults().is_empty()
}

/// Verifies the promise of overlapping quorums in a history that is not linearizable.
fn only_inverted(reads: ReadCounts) -> Result<PointWarning, WitnessViolation> {
    let [all, stale, inverted] = [reads.all, reads.stale, reads.inverted].map(|count| thousands(count as f64));
    if reads.stale > 0 {
        let detail = format!("{stale} of {all} reads missed a completed write, although R + W > N");
        return Err(WitnessViolation::OfFamily { property: "quorum intersection", detail });
    }
    Ok(NOT_LINEARIZABLE.warn(format!(
        "{inverted} of {all} reads returned an older value than an earlier read. Without quorum.confirm, R + W > N promises \
         only that no read misses a completed write, and the check has verified that"
    )))
}

impl Samples {
    /// Joins the notes of all replicas. Two clocks differ by at most `clock_error_ns`.
    pub(super) fn of(notes: &[Vec<u8>], clock_error_ns: u64) -> Self {
        let (summaries, commands): (Vec<_>, Vec<_>) = notes.iter().filter_map(|notes| Summary::read(notes)).unzip();
        let is_in_all = |command: &Answered| {
            summaries.iter().all(|summary| summary.has(command.key) && command.ended_ns < summary.full_at_ns)
        };
        let widened = |mut command: Answered| {
            command.ended_ns += clock_error_ns;
            command
        };
        let mut commands: Vec<_> = commands.into_iter().flatten().filter(is_in_all).map(widened).collect();
        commands.sort_unstable();
        Self { summaries, commands }
    }

    pub(super) fn reads(&self) -> ReadCounts {
        let mut counts = ReadCounts::default();
        for commands in self.commands.chunk_by(|a, b| a.key == b.key) {
            let mut by_end: Vec<&Answered> = commands.iter().collect();
            #[expect(clippy::disallowed_methods, reason = "these are all commands of a run")]
            by_end.sort_unstable_by_key(|command| command.ended_ns);
            let mut by_end = by_end.into_iter().peekable();
            let (mut last_written, mut last_read) = (None, None);
            for read in commands.iter().filter(|command| !command.is_write()) {
                while let Some(ended) = by_end.next_if(|other| other.ended_ns < read.began_ns) {
                    let last = if ended.is_write() { &mut last_written } else { &mut last_read };
                    *last = Some(ended.stamp()).max(*last);
                }
                counts.all += 1;
                counts.stale += u64::from(Some(read.stamp()) < last_written);
                counts.inverted += u64::from(Some(read.stamp()) < last_read);
            }
        }
        counts
    }

    /// Checks each key, with timestamps as values.
    pub(super) fn check(&self) -> Verdict {
        let keys = self.commands.chunk_by(|a, b| a.key == b.key);
        let mut verdicts = keys.map(|commands| linearizability::check(&history(commands)));
        verdicts.find(|verdict| !verdict.is_linearizable()).unwrap_or(Verdict::Linearizable)
    }

    fn mean_ns(&self, of: fn(&Summary) -> Times) -> Option<f64> {
        let commands: u64 = self.summaries.iter().map(|summary| of(summary).commands).sum();
        let sum_ns: f64 = self.summaries.iter().map(|summary| of(summary).sum_ns).sum();
        (commands > 0).then(|| sum_ns / commands as f64)
    }

    /// Warns if the sample was full before the window ended.
    fn shortfall(&self, window_ns: u64) -> Option<PointWarning> {
        let full_at_ns = self.summaries.iter().map(|summary| summary.full_at_ns).min()?;
        let length_ns = full_at_ns - self.commands.iter().map(|command| command.began_ns).min()?;
        (length_ns < window_ns).then(|| {
            SAMPLE_FULL.warn(format!(
                "stale-reads, inverted-reads and the check cover only the first {}; lower the load, or use \
                 hundreds of uniform keys",
                time_text(length_ns as f64)
            ))
        })
    }
}

/// Returns the history of one key's commands. A write that was read and is not among them began before the window, never
/// ended, or died with its coordinator's process. It counts as pending since its timestamp.
fn history(commands: &[Answered]) -> History {
    let key = Bytes::from(commands[0].key.to_string());
    let value = |stamp: Stamp| (stamp.time > 0).then(|| Bytes::from(format!("{} at {}", stamp.time, stamp.node)));
    let written: BTreeSet<Stamp> = commands.iter().filter(|command| command.is_write()).map(Answered::stamp).collect();
    let mut pending = BTreeMap::new();
    let mut history = History::new();
    // Commands of one batch on one key are alike.
    for command in commands.chunk_by(|a, b| a == b).map(|alike| alike[0]) {
        let stamp = command.stamp();
        if stamp.time > 0 && !written.contains(&stamp) {
            let invoke_ns = pending.entry(stamp).or_insert(stamp.time);
            *invoke_ns = command.ended_ns.min(*invoke_ns);
        }
        history.push(Operation {
            client: command.coordinator.into(),
            op: if command.is_write() { Op::Put } else { Op::Get },
            key: key.clone(),
            value: value(stamp),
            invoke_ns: command.began_ns,
            return_ns: Some(command.ended_ns),
            result: OperationOutcome::Ok,
        });
    }
    for (stamp, invoke_ns) in pending {
        let (key, value, result) = (key.clone(), value(stamp), OperationOutcome::Info);
        history.push(Operation { client: stamp.node.0, op: Op::Put, key, value, invoke_ns, return_ns: None, result });
    }
    history
}

fn stale_in_theory(point: &Point, NwrRules { write, read, .. }: NwrRules) -> Option<f64> {
    let replicas = point.cluster.replicas;
    if write + read > replicas {
        return Some(0.0);
    }
    let Keys::Uniform { count } = point.load.keys else { return None };
    let usual = point.network.usual;
    let has_one_delay = point.network.round_trips.is_none()
        && point.network.links.is_empty()
        && point.nic().is_none()
        && (usual.jitter.is_zero() && usual.loss + usual.reorder == 0.0 && usual.bandwidth.is_none());
    let is_even = point.load.clients.is_multiple_of(replicas) && point.faults().is_empty();
    let writes_per_s =
        point.load.arrival.rate()? * (1.0 - point.load.reads - point.shares().of(OperationKind::Insert)) / count as f64;
    (write + read == 2 && point.is_virtual() && has_one_delay && is_even)
        .then(|| (1.0 - 1.0 / replicas as f64) * (1.0 - (-writes_per_s * usual.delay.as_secs_f64()).exp()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_read_violates_overlapping_quorums_and_an_inverted_one_does_not() {
        assert!(only_inverted(ReadCounts { all: 9, stale: 0, inverted: 1 }).is_ok());
        assert!(only_inverted(ReadCounts { all: 9, stale: 1, inverted: 1 }).is_err());
    }
}
