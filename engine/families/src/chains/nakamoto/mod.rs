//! Proof of work: the longest chain.

#[cfg(test)]
mod tests;
mod theory;

use std::time::Duration;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::checks::conflict::{Conflict, excluded};
use quorumbench_config::spec::keys::{BYZANTINE, ELECTION_TIMEOUT, PROTOCOL, REPLICAS, SNAPSHOT_BASIS, SNAPSHOT_SLOTS};
use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Number, Share};
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less};
use quorumbench_config::spec::settings::byzantine::ByzantineName;
use quorumbench_config::spec::{Point, duration_text};
use quorumbench_config::spec::{ProtocolInfo, Role};
use quorumbench_harness::check::witness::WitnessViolation;
use quorumbench_harness::cluster::Builder;
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::diagnosis::doubts::{Source, WarningKind, found};
use quorumbench_harness::family::{Family, Findings, LinePart};
use quorumbench_protocols::nakamoto::{Nakamoto, NakamotoCounts};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;
use theory::ForksTheory;
use zerocopy::FromBytes;

use super::keys::{CONFIRMATIONS, INTERVAL, NAKAMOTO, WEIGHT, first_share};

pub static FAMILY: Family = Family {
    protocols: &[&INFO],
    builders: &[(INFO.name, Builder::of::<Nakamoto>())],
    conflict,
    configs: &[("proof of work", configs!("forks"))],
    settling_time: |point| {
        if is_its(point) { usual_wait(point) + 8 * point.get::<Duration>(&INTERVAL) } else { Duration::ZERO }
    },
    parts: &[LinePart { key: "forks", of: findings, schema: SchemaGenerator::subschema_for::<Forks> }],
    tables: &[Table {
        section: "forks",
        title: "Blocks and forks",
        legend: &[],
        needs: Needs::Own(&IS_ITS),
        metrics: METRICS,
    }],
    title: "Proof of work",
    warning_kinds: WARNING_KINDS,
    main: &["p50", "stale-blocks", "double-spends"],
    ..Family::EMPTY
};

static INFO: ProtocolInfo = ProtocolInfo {
    role: Role::Chain { has_log: false },
    ..ProtocolInfo::of::<Nakamoto>(
        NAKAMOTO,
        "proof of work: the longest chain wins, and a batch is acknowledged after some confirmations",
    )
};

const IS_ITS: Requirement = Requirement { text: "cluster.protocol \"nakamoto\"", is_met: is_its };

#[rustfmt::skip]
const METRICS: &[Metric] = &[
    less("stale-blocks", "/forks/stale_blocks", Share, "share of published blocks that are not in the final chain")
        .rank(0).compared().theory("/forks/theory/stale_blocks"),
    less("liar-share", "/forks/liar_share", Share, "share of the chain's blocks that replica 0 mined")
        .rank(0).theory("/forks/theory/liar_share"),
    less("double-spends", "/forks/double_spends", Share, "share of double-spend attempts that succeeded")
        .rank(0).compared().theory("/forks/theory/double_spends"),
    less("reverted", "/forks/reverted", Number, "confirmed blocks that were later reverted")
        .rank(1).summed().unless_zero(),
];

const WARNING_KINDS: &[WarningKind] = &[found("reverted", Source::LossOrViolation(Some("/forks/blocks")))];

/// The blocks that were mined in the window. The chain is the longest one of an honest replica.
#[derive(Serialize, JsonSchema)]
struct Forks {
    /// Public blocks of all branches.
    blocks: u64,
    /// Share of them that is not in the chain.
    stale_blocks: Option<f64>,
    /// Share of the chain that replica 0 mined, whether it lies or not.
    #[serde(rename = "liar_share")]
    byzantine_share: Option<f64>,
    /// The most blocks that one honest replica delivered, and then saw leave its chain.
    reverted: u64,
    /// Attempts at a double spend that ended.
    attempts: u64,
    /// Share of them that succeeded.
    double_spends: Option<f64>,
    theory: ForksTheory,
}

fn is_its(point: &Point) -> bool {
    point.cluster.protocol.name() == NAKAMOTO
}

/// Returns the mean time of a batch's confirmations. A Byzantine miner's power may not add to the chain.
fn usual_wait(point: &Point) -> Duration {
    let honest = if point.byzantine() == ByzantineName::None { 1.0 } else { 1.0 - first_share(point) };
    (point.get::<u32>(&CONFIRMATIONS) * point.get::<Duration>(&INTERVAL)).div_f64(honest)
}

fn conflict(point: &Point) -> Option<Conflict> {
    let byzantine = is_its(point).then(|| point.byzantine())?;
    if byzantine != ByzantineName::None && first_share(point) >= 0.5 {
        return Some(Conflict {
            keys: [&WEIGHT, &BYZANTINE],
            message: format!(
                "{BYZANTINE} \"{byzantine}\" with half of the mining power or more, with which it always wins"
            ),
            help: format!("{WEIGHT} must be below the number of the other {REPLICAS}, {}", point.cluster.replicas - 1),
        });
    }
    if usual_wait(point) > MAX_USUAL_WAIT {
        return Some(Conflict {
            keys: [&INTERVAL, &CONFIRMATIONS],
            message: format!(
                "{CONFIRMATIONS} at this {INTERVAL} take over {}, too long for a cluster to start",
                duration_text(MAX_USUAL_WAIT)
            ),
            help: "shorten the interval and the delays alike: only their ratio matters".into(),
        });
    }
    let why = format!("{PROTOCOL} \"{NAKAMOTO}\", which has no leader and no snapshots");
    excluded(point, &[&ELECTION_TIMEOUT, &SNAPSHOT_SLOTS, &SNAPSHOT_BASIS], &PROTOCOL, &why)
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of all families")]
fn findings(point: &Point, measured: &Measured, _: bool) -> Result<Option<Findings>, WitnessViolation> {
    if !is_its(point) {
        return Ok(None);
    }
    let all: Vec<_> =
        measured.notes.iter().map(|notes| NakamotoCounts::read_from_bytes(notes).unwrap_or_default()).collect();
    let honest = || all.iter().skip(usize::from(point.byzantine() != ByzantineName::None));
    let longest = honest().max_by_key(|counts| counts.in_chain).copied().unwrap_or_default();
    let share = |part: u64, whole: u64| (whole > 0).then(|| part as f64 / whole as f64);
    // A branch that lost during a split is never fetched, and a killed process leaves no counts.
    let blocks = longest.blocks.max(all.iter().map(|counts| counts.published).sum());
    let forks = Forks {
        blocks,
        stale_blocks: share(blocks.saturating_sub(longest.in_chain), blocks),
        byzantine_share: share(longest.of_first, longest.in_chain),
        reverted: honest().map(|counts| counts.reverted).max().unwrap_or(0),
        attempts: all[0].attempts,
        double_spends: share(all[0].successes, all[0].attempts),
        theory: ForksTheory::of(point),
    };
    // A replica that a fault has cut off may end on a branch of its own.
    let excuses = all.iter().any(|counts| counts.ever_reverted > 0) || !point.faults().is_empty();
    Ok(Some(Findings { value: json!(forks), excuses, ..Findings::default() }))
}

/// A cluster must answer within 15 s of its start.
const MAX_USUAL_WAIT: Duration = Duration::from_secs(5);
