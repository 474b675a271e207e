//! Warnings of failure detection, which every answer names.

use quorumbench_harness::diagnosis::doubts::{Found, Source, WarningKind, found, loss_or_violation};
use serde_json::Value as Json;

pub(super) const WARNING_KINDS: &[WarningKind] = &[
    loss_or_violation(&["false-deaths"], None, "declared live nodes dead"),
    found("unknown_crashes", Source::Line(unknown_crashes)),
    found("unhealed", Source::Line(unhealed)),
    found("unjoined", Source::Line(unjoined)),
];

fn unknown_crashes(line: &Json) -> Option<Found> {
    let (unknown, all) = line["detection"]["unfinished"].as_f64().zip(line["detection"]["crashes"].as_f64())?;
    let text = format!("crashes that some members did not know of after swim.periods_after: {unknown} of {all}");
    (unknown > 0.0).then_some(Found { size: Some(unknown / all), text })
}

fn unhealed(line: &Json) -> Option<Found> {
    unfinished(
        line,
        &line["healing"]["agreement"],
        "trials in which live members were still considered dead, or had left, after swim.periods_after",
    )
}

fn unjoined(line: &Json) -> Option<Found> {
    unfinished(
        line,
        &line["joining"],
        "trials in which some members did not know the newcomers after swim.periods_after",
    )
}

fn unfinished(line: &Json, agreement: &Json, trials: &str) -> Option<Found> {
    let (unfinished, all) = agreement["unfinished"].as_f64().zip(line["detection"]["trials"].as_f64())?;
    (unfinished > 0.0).then(|| Found { size: Some(unfinished / all), text: format!("{trials}: {unfinished} of {all}") })
}
