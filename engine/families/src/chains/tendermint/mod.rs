//! Proof of stake: Tendermint.

pub mod cryptography;
#[cfg(test)]
mod tests;

use cryptography::Keys;
use quorumbench_config::bundled::configs;
use quorumbench_config::spec::Point;
use quorumbench_config::spec::checks::conflict::excluded;
use quorumbench_config::spec::keys::{GROUPS, PROTOCOL};
use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::Number;
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less, more};
use quorumbench_config::spec::settings::byzantine::ByzantineName;
use quorumbench_config::spec::{ProtocolInfo, Role};
use quorumbench_harness::check::witness::WitnessViolation;
use quorumbench_harness::cluster::Builder;
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::family::{Family, Findings, LinePart};
use quorumbench_protocols::PeerSet;
use quorumbench_protocols::tendermint::{Tendermint, TendermintCounts};
use quorumbench_protocols::twins::BYZANTINE_REPLICA;
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;
use zerocopy::FromBytes;

use super::keys::{self, TENDERMINT, WEIGHT};

pub static FAMILY: Family = Family {
    protocols: &[&INFO],
    builders: &[(INFO.name, Builder::of::<Tendermint<Keys>>())],
    keys: keys::ROWS,
    conflict: |point| excluded(Some(point).filter(|point| is_its(point))?, &[&GROUPS], &PROTOCOL, "a chain"),
    configs: &[("Byzantine faults", configs!("liars"))],
    // A height with a dead proposer takes two timeouts, and each further round longer.
    settling_time: |point| u32::from(is_its(point)) * (4 * point.cluster.election_timeout + 8 * point.longest_way()),
    parts: &[LinePart { key: "heights", of: findings, schema: SchemaGenerator::subschema_for::<Heights> }],
    tables: &[Table {
        section: "heights",
        title: "Heights of Tendermint",
        legend: &[],
        needs: Needs::Own(&IS_ITS),
        metrics: METRICS,
    }],
    title: "Proof of stake",
    main: &["throughput", "p50", "heights"],
    ..Family::EMPTY
};

static INFO: ProtocolInfo = ProtocolInfo {
    role: Role::Chain { has_log: true },
    is_quorum: Some(|point, replicas| is_quorum(point.cluster.replicas, point.get(&WEIGHT), replicas)),
    bears_twins: |point| 2 * point.get::<usize>(&WEIGHT) < point.cluster.replicas - 1,
    ..ProtocolInfo::of::<Tendermint<Keys>>(
        TENDERMINT,
        "proof of stake: Tendermint, which tolerates Byzantine replicas with less than a third of the stake",
    )
};

const IS_ITS: Requirement = Requirement { text: "cluster.protocol \"tendermint\"", is_met: is_its };

#[rustfmt::skip]
const METRICS: &[Metric] = &[
    more("heights", "/heights/per_s", Number, "blocks decided per second").rank(0).compared(),
    less("height-rounds", "/heights/rounds", Number, "mean consensus rounds per block").rank(0),
    less("height-messages", "/heights/messages", Number, "proposals and votes per block")
        .rank(0).theory("/heights/theory/messages"),
    less("double-votes", "/heights/double_votes", Number, "duplicate votes of one signer in one step")
        .rank(0).summed().unless_zero(),
];

/// The heights that were decided in the window. A replica that restarted counts nothing.
#[derive(Serialize, JsonSchema)]
struct Heights {
    /// Heights a second, at the honest replica that saw most; null if none counted any.
    per_s: Option<f64>,
    /// Mean rounds of these.
    rounds: Option<f64>,
    /// Proposals and votes of all replicas for a height, once for each recipient, without the pool and heartbeats.
    /// Null with faults.
    messages: Option<f64>,
    /// The most second votes of one signer in one step that an honest replica saw.
    double_votes: u64,
    theory: HeightsTheory,
}

/// Predictions from the config; null where there is none.
#[derive(Serialize, JsonSchema)]
struct HeightsTheory {
    /// `(n - 1)(2n + 1)` with equal weights, and without a fault or a Byzantine replica.
    messages: Option<f64>,
}

/// Returns whether the signers have more than two thirds of the weight. Replica 0 has `weight`, and each other 1.
pub fn is_quorum(replicas: usize, weight: usize, signers: PeerSet) -> bool {
    let more = weight - 1;
    3 * (signers.len() + if signers.contains(BYZANTINE_REPLICA) { more } else { 0 }) > 2 * (replicas + more)
}

fn is_its(point: &Point) -> bool {
    point.cluster.protocol.name() == TENDERMINT
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of all families")]
fn findings(point: &Point, measured: &Measured, _: bool) -> Result<Option<Findings>, WitnessViolation> {
    if !is_its(point) {
        return Ok(None);
    }
    let all: Vec<_> =
        measured.notes.iter().map(|notes| TendermintCounts::read_from_bytes(notes).unwrap_or_default()).collect();
    let is_honest = point.byzantine() == ByzantineName::None;
    let honest = || all.iter().skip(usize::from(!is_honest));
    let most = honest().max_by_key(|counts| counts.heights).copied().unwrap_or_default();
    let for_each = |sum: u64| (most.heights > 0).then(|| sum as f64 / most.heights as f64);
    let replicas = point.cluster.replicas as f64;
    let heights = Heights {
        per_s: (most.heights > 0).then(|| most.heights as f64 * 1e9 / measured.window_ns as f64),
        rounds: for_each(most.rounds),
        messages: for_each(all.iter().map(|counts| counts.messages).sum()).filter(|_| point.faults().is_empty()),
        double_votes: honest().map(|counts| counts.double_votes).max().unwrap_or(0),
        theory: HeightsTheory {
            messages: (is_honest && point.faults().is_empty() && point.get::<usize>(&WEIGHT) == 1)
                .then_some((replicas - 1.0) * (2.0 * replicas + 1.0)),
        },
    };
    Ok(Some(Findings { value: json!(heights), ..Findings::default() }))
}
