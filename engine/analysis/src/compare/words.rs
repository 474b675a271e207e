//! Words and figures of a comparison, which the terminal, Markdown and the page share.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::NONE;
use quorumbench_harness::results::StoredRun;

use super::{Comparison, ComparisonRow, ComparisonVerdict, Design, lower_bounds};
use crate::lists::grouped;
use crate::verdict::DOUBLING;

/// Returns a line with the repetitions that would decide the inconclusive rows.
pub(crate) fn needs(comparison: &Comparison) -> Option<String> {
    let needs = comparison.rows.iter().filter_map(|row| match row.verdict() {
        Some(ComparisonVerdict::Inconclusive { needs: needs @ 1.. }) => Some(needs),
        _ => None,
    });
    let (least, most) = needs.fold((usize::MAX, 0), |(least, most), needs| (least.min(needs), most.max(needs)));
    match most {
        0 => None,
        _ if least == most => Some(format!("inconclusive: needs about {most} repetitions")),
        _ => Some(format!("inconclusive: needs about {least} to {most} repetitions, by row")),
    }
}

/// Returns the rows, the most important first.
pub(crate) fn by_importance(comparison: &Comparison) -> Vec<&ComparisonRow> {
    let mut rows: Vec<&ComparisonRow> = comparison.rows.iter().collect();
    rows.shared_sort_by_key(|row| match (row.verdict(), row.judged.verdict) {
        (Some(ComparisonVerdict::Worse), _) => 0,
        (None, ComparisonVerdict::Worse) => 1,
        (Some(ComparisonVerdict::Inconclusive { .. }), _) => 2,
        (None, _) => 3,
        (Some(ComparisonVerdict::Better), _) => 4,
        (Some(ComparisonVerdict::Same), _) => 5,
    });
    rows
}

pub(crate) fn axes(comparison: &Comparison) -> Vec<&String> {
    Vec::from_iter(comparison.rows.iter().flat_map(|row| row.point.keys()).collect::<BTreeSet<_>>())
}

pub(super) const HEADINGS: [&str; 6] = ["base", "new", "ratio", "95 % interval", "p", "runs"];

/// Names the commits, unless they are equal.
pub(crate) fn commits(base: &StoredRun, new: &StoredRun) -> Option<String> {
    let [base, new] = [base, new].map(|run| if run.commit.is_empty() { "unknown" } else { &run.commit });
    (base != new).then(|| format!("Commits: {base} in base, {new} in new"))
}

pub(crate) fn cells_of(row: &ComparisonRow) -> [String; 6] {
    let judged = &row.judged;
    let [low, high] = judged.interval;
    let [base, new] = row.repetitions;
    let ratio = ratio(row);
    let [is_base_bound, is_new_bound] = row.lower_bounds();
    [
        lower_bounds::text(row.metric, judged.base, is_base_bound),
        lower_bounds::text(row.metric, judged.new, is_new_bound),
        ratio.map_or_else(|| NONE.into(), |ratio| format!("{ratio:.3}")),
        match ratio {
            None => NONE.into(),
            Some(_) if high.is_finite() => format!("{low:.3} to {high:.3}"),
            Some(_) => "unknown".into(),
        },
        match judged.p {
            ..0.001 => "<0.001".into(),
            p if p.is_nan() => NONE.into(),
            p => format!("{p:.3}"),
        },
        if base == new { base.to_string() } else { format!("{base}, {new}") },
    ]
}

/// Returns the ratio of new to base, if both have a figure that is no lower bound, and the base's is not zero.
pub(crate) fn ratio(row: &ComparisonRow) -> Option<f64> {
    let judged = &row.judged;
    let are_finite = [judged.base, judged.new, judged.ratio].iter().all(|value| value.is_finite());
    (are_finite && !row.lower_bounds().contains(&true)).then_some(judged.ratio)
}

/// Returns the verdict without the repetitions needed, which are printed below the table.
pub(crate) fn short_verdict(row: &ComparisonRow) -> String {
    match row.judged.verdict {
        ComparisonVerdict::Inconclusive { .. } => format!("inconclusive{}", caveats(row, "warned")),
        verdict => format!("{verdict}{}", caveats(row, "warned")),
    }
}

/// Returns the words after a verdict: which side has no result, and `warned` if the runs have warnings.
pub(crate) fn caveats(row: &ComparisonRow, warned: &str) -> String {
    let void = match [row.judged.base, row.judged.new].map(|value| row.metric.is_void(value)) {
        [true, false] => ": base has none",
        [false, true] => ": new has none",
        _ => "",
    };
    match (row.verdict().is_some(), row.warned.is_empty()) {
        (false, _) => format!("{void} (doubtful)"),
        (true, false) => format!("{void} ({warned})"),
        (true, true) => void.into(),
    }
}

/// Summarises the comparison in one line.
pub(crate) fn sentence(comparison: &Comparison) -> String {
    let verdicts: Vec<Option<ComparisonVerdict>> = comparison.rows.iter().map(ComparisonRow::verdict).collect();
    let count = |verdict: Option<ComparisonVerdict>| verdicts.iter().filter(|&&each| each == verdict).count();
    let [worse, better, same] = [ComparisonVerdict::Worse, ComparisonVerdict::Better, ComparisonVerdict::Same]
        .map(|verdict| count(Some(verdict)));
    let doubtful = count(None);
    let inconclusive = verdicts.len() - worse - better - same - doubtful;
    let doubtful = if doubtful > 0 { format!(", {doubtful} doubtful") } else { String::new() };
    format!("{worse} worse, {better} better, {same} the same, {inconclusive} inconclusive{doubtful}")
}

/// Names the smallest detectable change of each metric, at the point where it is largest. Points without valid
/// results are left out, and so are those whose change was found.
pub(crate) fn unseen(comparison: &Comparison) -> Option<String> {
    let has_values =
        |row: &&ComparisonRow| ![row.judged.base, row.judged.new].iter().any(|&value| row.metric.is_void(value));
    let is_unchanged =
        |row: &&ComparisonRow| !matches!(row.verdict(), Some(ComparisonVerdict::Better | ComparisonVerdict::Worse));
    let metrics = grouped(comparison.rows.iter().filter(has_values).filter(is_unchanged), |row| row.metric.label());
    let text = |(name, rows): &(&str, Vec<&ComparisonRow>)| {
        let detectable = rows.iter().map(|row| largest_unseen(row, comparison.design)).fold(0.0, f64::max);
        let size =
            if detectable.is_finite() { format!("{:.0} %", (detectable * 100.0).ceil()) } else { "of any size".into() };
        format!("{name} {size}")
    };
    let changes = metrics.iter().map(text).collect::<Vec<_>>().join(", ");
    (!metrics.is_empty()).then(|| format!("Changes smaller than these could have gone undetected: {changes}"))
}

/// Returns the row's detectable change, or a doubling if its interval rules that out although its test has too little power.
fn largest_unseen(row: &ComparisonRow, design: Design) -> f64 {
    let doubling = if row.metric.more_is_better { 1.0 - DOUBLING.recip() } else { DOUBLING - 1.0 };
    if row.rules_out_doubling(design) { row.judged.detectable.min(doubling) } else { row.judged.detectable }
}
