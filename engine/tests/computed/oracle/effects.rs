//! The values and the effects among the findings, checked against the stored points.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::{Lie, Points, SUMS, combined, is_near, list, number, value};

/// The repetitions of each value of an axis, under one setting of the other axes.
struct Row<'a> {
    axes: &'a Json,
    points: BTreeMap<String, &'a [Json]>,
}

/// Checks the findings, and returns the kinds of statements among them.
pub(super) fn check(findings: &Json, points: &Points) -> Result<Vec<&'static str>, Lie> {
    list(&findings["metrics"]).iter().try_for_each(|values| are_stored(values, points))?;
    let mut seen = Vec::new();
    let mut sizes = Vec::new();
    for axis in list(&findings["what_matters"]) {
        let rows = rows(points, text(&axis["axes"][0]).as_str());
        for effect in list(&axis["effects"]).iter().filter(|effect| effect["metric"] != "max-throughput") {
            let figure = text(&effect["metric"]);
            let lie = |why| format!("{why}, in the effect of {} on {figure}", axis["axes"]);
            for comparison in list(&effect["comparisons"]) {
                seen.extend(is_true(comparison, &figure, &rows).map_err(lie)?);
            }
            for best in list(&effect["best"]) {
                seen.push(is_best(best, effect, &figure, &rows).map_err(lie)?);
            }
            if effect["metric"] == findings["metrics"][0]["metric"] {
                sizes.push(size(effect));
            }
        }
    }
    let sizes: Vec<f64> = sizes.into_iter().flatten().collect();
    if sizes.windows(2).any(|pair| pair[0] < pair[1] && !is_near(pair[0], pair[1])) {
        return Err(format!("the axes are not in the order of their effects: {sizes:?}"));
    }
    let is_compared = |values: &Json| {
        let is_named = |axis: &Json| axis["axes"] == values["by"];
        list(&values["rows"]).iter().all(|row| list(&row["values"]).len() < 2)
            || list(&findings["what_matters"]).iter().any(is_named)
    };
    let main = &findings["metrics"][0];
    if !is_compared(main) {
        return Err(format!("the effect of {} is missing", main["by"]));
    }
    Ok(seen)
}

fn are_stored(values: &Json, points: &Points) -> Result<(), Lie> {
    let figure = text(&values["metric"]);
    if figure == "max-throughput" || ["region", "operation", "stage"].contains(&text(&values["by"][0]).as_str()) {
        return Ok(());
    }
    for row in list(&values["rows"]) {
        for said in list(&row["values"]) {
            let is_here = |lines: &&Vec<Json>| {
                let axes = &lines[0]["axes"];
                let mut settings =
                    [&values["fixed"], &row["at"]].into_iter().flat_map(|at| at.as_object().expect("a place"));
                settings.all(|(axis, at)| axes[axis].is_null() || text(&axes[axis]) == text(at))
                    && list(&values["by"]).iter().all(|axis| text(&axes[text(axis)]) == name(&said["name"]))
            };
            let stored: Vec<_> = points.values().filter(is_here).map(|lines| combined(&figure, lines)).collect();
            if !matches!(stored[..], [Some(stored)] if serde_json::json!(stored) == said["value"]) {
                return Err(format!("{said} is not {stored:?}"));
            }
        }
    }
    Ok(())
}

/// Checks that a comparison holds in as many rows as it says, and in those that its scope selects.
fn is_true(comparison: &Json, figure: &str, rows: &[Row<'_>]) -> Result<Option<&'static str>, Lie> {
    let verdict = text(&comparison["verdict"]);
    let holds = |row: &Row<'_>| {
        let [base, own] = ["over", "name"].map(|key| row.points.get(&name(&comparison[key])));
        let (base, own) = (*base?, *own?);
        let ratio = ratio(combined(figure, base)?, combined(figure, own)?);
        let is_in_range = comparison["ratios"].is_null()
            || (number(&comparison["ratios"][0]) * (1.0 - 1e-9)..=number(&comparison["ratios"][1]) * (1.0 + 1e-9))
                .contains(&ratio);
        // With up to four rounds, an interval excludes 1 only if no round contradicts it. A lower bound has no interval.
        let is_bound = list(&comparison["values"]).iter().any(|value| value["is_lower_bound"] == true);
        let rounds = || base.iter().zip(own).filter_map(|(base, own)| value(figure, base).zip(value(figure, own)));
        Some(
            is_in_range
                && match verdict.as_str() {
                    "higher" => ratio > 1.0 && (is_bound || rounds().all(|(base, own)| own >= base)),
                    "lower" => ratio < 1.0 && (is_bound || rounds().all(|(base, own)| own <= base)),
                    "same" => ratio.max(ratio.recip()) <= 1.0 + number(&comparison["within"]) + 1e-9,
                    _ => true,
                },
        )
    };
    let scope = &comparison["scope"];
    let is_contradicted = rows.iter().any(|row| selects(scope, row) == Some(true) && holds(row) == Some(false));
    let count = rows.iter().filter(|row| holds(row) == Some(true)).count();
    if is_contradicted || (count as f64) < number(&scope["count"]) {
        return Err(format!("it holds in {count} rows: {comparison}"));
    }
    Ok(["higher", "lower"].contains(&verdict.as_str()).then_some("difference"))
}

/// Checks that a candidate did no harm, and that each other one is compared with it or ruled out.
fn is_best(best: &Json, effect: &Json, figure: &str, rows: &[Row<'_>]) -> Result<&'static str, Lie> {
    let winner = name(&best["name"]);
    let is_harmful = |lines: &[Json]| !SUMS.contains(&figure) && combined("disagreements", lines) > Some(0.0);
    let worse = if ["throughput", "heights"].contains(&figure) { "lower" } else { "higher" };
    for row in rows.iter().filter(|row| selects(&best["scope"], row) == Some(true)) {
        let Some(own) = row.points.get(&winner).and_then(|lines| Some((lines, combined(figure, lines)?))) else {
            continue;
        };
        if is_harmful(own.0) {
            return Err(format!("{winner} did harm"));
        }
        for (other, lines) in row.points.iter().filter(|(other, _)| **other != winner) {
            let Some(theirs) = combined(figure, lines) else { continue };
            let is_here = |said: &&Json| selects(&said["scope"], row) != Some(false);
            let comparisons = list(&effect["comparisons"]).iter().filter(is_here);
            let verdicts: Vec<String> = comparisons
                .filter(|it| name(&it["over"]) == winner && name(&it["name"]) == *other)
                .map(|it| text(&it["verdict"]))
                .collect();
            let is_ruled_out = list(&effect["ruled_out"])
                .iter()
                .filter(is_here)
                .any(|it| list(&it["names"]).iter().any(|it| name(it) == *other));
            let is_true = |verdict: &String| verdict == worse || !["higher", "lower"].contains(&verdict.as_str());
            if !is_ruled_out && !verdicts.iter().any(is_true) {
                return Err(format!(
                    "{other} has {theirs} against {} for {winner}, and the verdicts {verdicts:?}",
                    own.1
                ));
            }
            let ratio = ratio(own.1, theirs);
            let is_tied = list(&best["tied"]).iter().any(|it| name(it) == *other);
            if is_tied && (is_harmful(lines) || ratio.max(ratio.recip()) > 1.0 + number(&best["within"]) + 1e-9) {
                return Err(format!("{other} does not tie with {winner}"));
            }
        }
    }
    Ok(if list(&best["tied"]).is_empty() { "winner" } else { "tie" })
}

/// Returns the largest factor of an effect; `None` if some difference has no ratio.
fn size(effect: &Json) -> Option<f64> {
    let others = list(&effect["no_recommendation"]).iter().flat_map(|it| list(&it["next"]));
    let differing = list(&effect["comparisons"])
        .iter()
        .chain(others)
        .filter(|it| it["verdict"] == "higher" || it["verdict"] == "lower");
    let factors = differing.map(|it| Some(it["ratios"][1].as_f64()?.max(it["ratios"][0].as_f64()?.recip())));
    Some(factors.collect::<Option<Vec<_>>>()?.into_iter().fold(1.0, f64::max))
}

/// Groups the points by their settings of the other axes that vary.
fn rows<'a>(points: &'a Points, axis: &str) -> Vec<Row<'a>> {
    let all = || points.values().map(|lines| &lines[0]["axes"]);
    let varies = |other: &str| {
        let mut values = all().filter_map(|axes| axes.get(other));
        values.next().is_some_and(|first| values.any(|value| value != first))
    };
    let mut rows = BTreeMap::new();
    for lines in points.values() {
        let axes = &lines[0]["axes"];
        let others = axes.as_object().expect("axes").iter().filter(|(other, _)| *other != axis && varies(other));
        let row = rows
            .entry(format!("{:?}", others.collect::<Vec<_>>()))
            .or_insert_with(|| Row { axes, points: BTreeMap::new() });
        row.points.insert(text(&axes[axis]), lines);
    }
    rows.into_values().collect()
}

/// Returns whether a scope includes a row; `None` if it has no rules to tell.
fn selects(scope: &Json, row: &Row<'_>) -> Option<bool> {
    let obeys = |rule: &Json| {
        let mut terms = rule.as_object().expect("a rule").iter();
        terms.all(|(axis, values)| list(values).iter().any(|value| text(value) == text(&row.axes[axis])))
    };
    match list(&scope["at"]) {
        _ if scope["count"] == scope["of"] => Some(true),
        [] => scope["except"].is_object().then(|| !obeys(&scope["except"])),
        rules => Some(rules.iter().any(obeys)),
    }
}

fn ratio(base: f64, other: f64) -> f64 {
    if base.total_cmp(&other).is_eq() { 1.0 } else { other / base }
}

/// Returns the value of an axis that a name such as `lifeguard=true` stands for.
fn name(name: &Json) -> String {
    text(name).rsplit('=').next().expect("a part").to_owned()
}

fn text(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
