//! Warnings of replicas that reconcile, which every answer names.

use quorumbench_harness::diagnosis::doubts::{Found, Source, WarningKind, WarningSeverity, found, loss_or_violation};
use serde_json::Value as Json;

pub(super) const WARNING_KINDS: &[WarningKind] = &[
    loss_or_violation(&["resurrected"], None, "brought deleted items back").breaks_safety(),
    found("no_agreement", Source::Line(no_agreement))
        .marks(WarningSeverity::Failing, "did not always converge")
        .unless_shared()
        .measured_by(&["agreed-trials"]),
];

fn no_agreement(line: &Json) -> Option<Found> {
    let (trials, agreed) = line["convergence"]["trials"].as_f64().zip(line["convergence"]["settled"].as_f64())?;
    let text = format!("replicas converged in only {agreed} of {trials} trials");
    (0.0 < agreed && agreed < trials).then_some(Found { size: Some(trials - agreed), text })
}
