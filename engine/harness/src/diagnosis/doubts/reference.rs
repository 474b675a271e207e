//! The reference of warnings, losses and violations, for `quorumbench list` and as a page.

use std::fmt::Write as _;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::{joined, table_cell};

use super::kind::{Source, WarningKind, WarningSeverity};
use super::table::warning_kinds;

/// Lists all warnings with their meanings.
pub fn list() -> String {
    let mut text = "Warnings:\n".to_owned();
    let width = warnings().iter().map(|kind| kind.code.len()).max().unwrap_or_default();
    for WarningKind { code, meaning, .. } in warnings() {
        let _ = writeln!(text, "  {code:width$}  {meaning}");
    }
    text + "\n`quorumbench list CODE` shows the effect and the remedy of a warning."
}

/// Explains a warning, a loss or a violation; `None` for any other name.
pub fn explanation(name: &str) -> Option<String> {
    let name = name.to_lowercase().replace('-', "_");
    let is_listed = |kind: &&WarningKind| kind.is_stored() || matches!(kind.source, Source::LossOrViolation(_));
    let kind = warning_kinds().filter(is_listed).find(|kind| kind.code.replace('-', "_") == name)?;
    let WarningKind { code, meaning, remedy, severity, .. } = *kind;
    let effect = format!("{}: {}", effect(kind), consequence(severity));
    Some(if kind.is_stored() {
        format!("{code}\n  meaning  {meaning}\n  effect   {effect}\n  remedy   {remedy}")
    } else {
        format!("{code}\n  meaning  {}\n  effect   {effect}", Metric::known(code).definition)
    })
}

/// Returns the reference as a page in Markdown.
pub fn page() -> String {
    let mut text = INTRODUCTION.to_owned();
    for severity in
        [WarningSeverity::Note, WarningSeverity::Doubtful, WarningSeverity::Disturbing, WarningSeverity::Failing]
    {
        let _ = writeln!(text, "| {} | {} |", name(severity), consequence(severity));
    }
    text += RULES;
    for kind in warnings() {
        let [meaning, remedy] = [kind.meaning, kind.remedy].map(table_cell);
        let _ = writeln!(text, "| `{}` | {meaning} | {} | {remedy} |", kind.code, effect(kind));
    }
    text += LOSSES_AND_VIOLATIONS;
    for kind in warning_kinds().filter(|kind| matches!(kind.source, Source::LossOrViolation(_))) {
        let _ = writeln!(text, "| `{}` | {} | {} |", kind.code, kind.counter().definition, effect(kind));
    }
    text
}

fn warnings() -> Vec<&'static WarningKind> {
    let mut warnings: Vec<_> = warning_kinds().filter(|kind| kind.is_stored()).collect();
    warnings.shared_sort_by_key(|kind| kind.code);
    warnings
}

fn effect(kind: &WarningKind) -> String {
    let mut words = vec![name(kind.severity)];
    words.extend(kind.compares_if_shared.then(|| "unless shared".into()));
    words.extend(kind.is_of_generator.then(|| "of the generator".into()));
    words.extend(kind.measured_by.first().map(|_| format!("allowed by an SLO on {}", joined(kind.measured_by, "or"))));
    words.join(", ")
}

fn name(severity: WarningSeverity) -> String {
    format!("{severity:?}").to_lowercase()
}

const fn consequence(severity: WarningSeverity) -> &'static str {
    match severity {
        WarningSeverity::Note => "it changes no verdict",
        WarningSeverity::Doubtful => "the point cannot win, and reports, compare and history mark it",
        WarningSeverity::Disturbing => {
            "no winner is named among the point and the other candidates, and reports, compare and history mark it"
        }
        WarningSeverity::Failing => {
            "the point does not compete, misses every SLO of --slo or tune, and reports, compare and history mark it"
        }
    }
}

const INTRODUCTION: &str = "\
# Warnings

`quorumbench list warnings --markdown` prints this page, and `quorumbench list CODE` explains one warning.

A warning is a reason to doubt a result. Each has one effect, which [answers](../measure/answers.md), reports, `--slo`, `tune`, `compare` and
`history` all follow.

| effect | meaning |
|---|---|
";

const RULES: &str = "
- *Unless shared*: candidates are still compared if each of them has at least half as much of it.
- *Of the generator*: `tune` calls the run [generator-limited](../measure/tune.md).
- Overload and commands without a response do not fail an SLO on a metric of faults, such as `downtime`. Overload does
  not fail one on `throughput`. A downtime that lasts until the run ends is only a lower bound, and counts as failing.
- `compare` weighs `busy_machine` by how much both sides differ in it, and `history` leaves such runs out where most are quiet.

## Codes

| code | meaning | effect | remedy |
|---|---|---|---|
";

const LOSSES_AND_VIOLATIONS: &str = "
## Losses and violations

These [metrics](metrics.md) count errors, losses and violations. If one is above zero in any repetition, its effect
applies to the point's other metrics. It is a result, so reports do not call the run doubtful, `history` does not
mention it, and `compare` marks it only if one side has twice as much.

| metric | meaning | effect |
|---|---|---|
";
