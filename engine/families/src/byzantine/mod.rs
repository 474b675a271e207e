//! A Byzantine replica among the replicas of any protocol with a log, and the slots in which the honest ones then differ.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::spec::Point;
use quorumbench_config::spec::checks::conflict::{Conflict, excluded};
use quorumbench_config::spec::keys::{BYZANTINE, GROUPS, MACHINE, PROTOCOL, REPLICAS};
use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::Number;
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less};
use quorumbench_config::spec::settings::byzantine::ByzantineName;
use quorumbench_config::text::share_text;
use quorumbench_harness::check::witness::{Trace, WitnessViolation};
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::diagnosis::doubts::{Found, Source, WarningKind, WarningSeverity, found, loss_or_violation};
use quorumbench_harness::diagnosis::rules::check::NOT_LINEARIZABLE;
use quorumbench_harness::family::{Family, Findings, LinePart};
use quorumbench_protocols::twins::BYZANTINE_REPLICA as FIRST;
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::{Value as Json, json};

pub static FAMILY: Family = Family {
    conflict,
    parts: &[LinePart { key: "agreement", of: findings, schema: SchemaGenerator::subschema_for::<Agreement> }],
    tables: &[Table {
        section: "agreement",
        title: "Agreement of the honest replicas",
        legend: &[],
        needs: Needs::Own(&HAS_TWINS),
        metrics: METRICS,
    }],
    title: "Byzantine replicas",
    warning_kinds: WARNING_KINDS,
    main: &["disagreements"],
    ..Family::EMPTY
};

const HAS_TWINS: Requirement =
    Requirement { text: "cluster.byzantine \"twins\"", is_met: |point| point.byzantine() == ByzantineName::Twins };

const METRICS: &[Metric] = &[
    less("disagreements", "/agreement/disagreements", Number, "slots in which honest replicas disagree")
        .rank(0)
        .summed()
        .compared(),
    less("first-disagreement", "/agreement/first_slot", Number, "first slot in which honest replicas disagree").rank(1),
];

#[rustfmt::skip]
const WARNING_KINDS: &[WarningKind] = &[
    loss_or_violation(&["disagreements"], Some("/agreement/slots"), "violated agreement").even_if_shared().breaks_safety(),
    found("unpromised", Source::Line(unpromised))
        .marks(WarningSeverity::Failing, "agreement not guaranteed")
        .reaches(|_, metric| metric.name == "disagreements"),
];

/// A comparison of what the honest replicas applied in the whole run, beside twins.
#[derive(Serialize, JsonSchema)]
struct Agreement {
    /// Slots with a batch that some honest replica applied.
    slots: u64,
    /// Slots in which two honest replicas applied different batches.
    disagreements: u64,
    /// The first of these; null if agreement was kept.
    first_slot: Option<u64>,
    /// True if the protocol promises agreement beside this Byzantine replica. A disagreement then fails the point.
    promised: bool,
}

/// Finds twins that broke nothing, though the protocol does not bear them.
fn unpromised(line: &Json) -> Option<Found> {
    let weight = line["axes"]["weight"].as_f64().unwrap_or(1.0);
    let share = weight / (weight + line["axes"]["replicas"].as_f64()? - 1.0);
    let text = format!(
        "agreement was kept only by chance: it is not guaranteed if {} of the stake is Byzantine",
        share_text(share)
    );
    (line["agreement"]["promised"] == false && line["agreement"]["disagreements"] == 0)
        .then_some(Found { size: None, text })
}

fn conflict(point: &Point) -> Option<Conflict> {
    let (byzantine, protocol) = (point.byzantine(), point.cluster.protocol);
    let with = format!("{BYZANTINE} \"{byzantine}\"");
    let (key, wrong, help) = match byzantine {
        ByzantineName::None => return None,
        ByzantineName::Twins if !protocol.has_log() => {
            (&PROTOCOL, format!("\"{protocol}\""), "use \"selfish\" or \"double-spend\"")
        }
        ByzantineName::Selfish | ByzantineName::DoubleSpend if protocol.has_log() => {
            (&PROTOCOL, format!("\"{protocol}\", which mines nothing"), "use \"twins\", or \"nakamoto\"")
        }
        ByzantineName::Twins if point.voters() < 3 => (
            &REPLICAS,
            format!("{}: too few for two honest voters to disagree", point.cluster.replicas),
            "use at least 3 voters",
        ),
        _ if point.has_transactions() => (&MACHINE, format!("\"{}\"", point.cluster.machine), "use \"null\" or \"kv\""),
        _ => return excluded(point, &[&GROUPS], &BYZANTINE, &with),
    };
    Some(Conflict { keys: [&BYZANTINE, key], message: format!("{with} with {key} {wrong}"), help: help.into() })
}

fn findings(point: &Point, measured: &Measured, check: bool) -> Result<Option<Findings>, WitnessViolation> {
    if point.byzantine() != ByzantineName::Twins {
        return Ok(None);
    }
    let agreement = Agreement::of(&measured.trace, (point.cluster.protocol.info().bears_twins)(point));
    let violation = agreement.first_slot.map(|slot| WitnessViolation::OfFamily {
        property: "agreement",
        detail: format!("honest replicas disagree in {} slots, first in slot {slot}", agreement.disagreements),
    });
    let warnings = match violation {
        Some(violation) if agreement.promised => return Err(violation),
        Some(violation) if check => vec![NOT_LINEARIZABLE.warn(violation.to_string())],
        _ => Vec::new(),
    };
    Ok(Some(Findings { excuses: !agreement.promised, value: json!(agreement), warnings, ..Findings::default() }))
}

impl Agreement {
    fn of(trace: &Trace, promised: bool) -> Self {
        let mut first = BTreeMap::new();
        let mut differing = BTreeSet::new();
        for batch in trace.replicas.iter().filter(|trace| trace.replica != FIRST.0).flat_map(|trace| &trace.applied) {
            if *first.entry(batch.slot).or_insert(batch) != batch {
                differing.insert(batch.slot);
            }
        }
        Self {
            slots: first.len() as u64,
            disagreements: differing.len() as u64,
            first_slot: differing.first().copied(),
            promised,
        }
    }
}
