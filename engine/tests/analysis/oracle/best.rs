//! The values and the best settings among the findings, checked against the stored points.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::{Lie, Points, combined, has_loss_or_violation, is_overloaded, lacks_answers, list, number};

/// Checks the findings under an SLO on p99, and returns the kinds of statements among them.
pub(super) fn check(findings: &Json, points: &Points, limit_ns: Option<f64>) -> Result<Vec<&'static str>, Lie> {
    list(&findings["metrics"]).iter().try_for_each(|values| are_stored(values, points))?;
    let is_of_curves = |best: &&Json| ["max-throughput", "slo-rate"].contains(&text(&best["metric"]).as_str());
    let mut seen = Vec::new();
    for best in list(&findings["best"]).iter().filter(|best| !is_of_curves(best)) {
        for row in rows(points, best) {
            seen.push(is_best(best, &row, limit_ns).map_err(|why| format!("{why}: {best}"))?);
        }
    }
    let has_settings = SETTINGS.iter().any(|axis| {
        let mut values = points.values().filter(|lines| !is_baseline(lines)).filter_map(|it| it[0]["axes"].get(axis));
        values.next().is_some_and(|first| values.any(|value| value != first))
    });
    let has_values = list(&findings["metrics"][0]["rows"]).iter().any(|row| list(&row["values"]).len() > 1);
    if has_settings && has_values && findings["best"] == serde_json::json!([]) {
        return Err("no settings are named".into());
    }
    Ok(seen)
}

fn are_stored(values: &Json, points: &Points) -> Result<(), Lie> {
    let metric = text(&values["metric"]);
    if ["max-throughput", "slo-rate"].contains(&metric.as_str())
        || ["region", "operation", "stage"].contains(&text(&values["by"][0]).as_str())
    {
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
            let stored: Vec<_> = points.values().filter(is_here).map(|lines| combined(&metric, lines)).collect();
            if !matches!(stored[..], [Some(stored)] if serde_json::json!(stored) == said["value"]) {
                return Err(format!("{said} is not {stored:?}"));
            }
        }
    }
    Ok(())
}

/// Checks that the named point may win in a row, and that no eligible one beats it.
fn is_best(best: &Json, row: &[&[Json]], limit_ns: Option<f64>) -> Result<&'static str, Lie> {
    if CONDITIONS.iter().any(|axis| best["at"].get(axis).is_some()) {
        return Err("a condition wins".into());
    }
    let metric = text(&best["metric"]);
    let eligible = row.iter().filter(|lines| lines.iter().all(|line| is_flawless(line, limit_ns)));
    let mut eligible = eligible.filter_map(|lines| Some((&lines[0]["axes"], cost(&metric, lines)?)));
    if !best["obstacle"].is_null() {
        return eligible.next().map_or(Ok("nearest"), |(axes, _)| Err(format!("{axes} is eligible")));
    }
    let own = row.iter().find(|lines| is_at(&lines[0]["axes"], &best["at"])).ok_or("it is no point")?;
    let misses_slo = |line: &Json| limit_ns.is_some_and(|limit_ns| number(&line["response_ns"]["p99"]) >= limit_ns);
    if own.iter().any(|line| has_loss_or_violation(line) || misses_slo(line)) || own.iter().all(is_overloaded) {
        return Err("it is not eligible".into());
    }
    let own = cost(&metric, own).ok_or("it has no value")?;
    let tolerance = (1.0 + number(&best["within"])) * (1.0 + 1e-9);
    for (axes, other) in eligible {
        let is_named = |key: &str| list(&best[key]).iter().any(|at| is_at(axes, at));
        if other * tolerance < own && !is_named("undecided") {
            return Err(format!("{axes} beats it"));
        } else if is_named("tied") && other > own * tolerance * tolerance {
            return Err(format!("{axes} does not tie with it"));
        }
    }
    Ok(if list(&best["tied"]).is_empty() { "winner" } else { "tie" })
}

/// Returns true for a repetition that nothing could keep from being eligible.
fn is_flawless(line: &Json, limit_ns: Option<f64>) -> bool {
    let is_harmless = |warning: &Json| text(warning).starts_with("debug_build");
    let has_commands = line.get("commands").is_some();
    let is_served = line["errors"] == 0 && !lacks_answers(line, 0.99) && number(&line["response_ns"]["count"]) >= 100.0;
    let is_split = list(&line["faults"]).iter().any(|fault| fault["split"].is_object());
    let has_lasted = list(&line["effects"]).iter().any(|effect| effect["outage"]["lasted"] == true);
    let misses_nobody = line.pointer("/epidemic/residue/mean").is_none_or(|residue| *residue == 0.0);
    list(&line["warnings"]).iter().all(is_harmless)
        && !(has_loss_or_violation(line) || is_split || has_lasted)
        && if has_commands { is_served } else { line.get("epidemic").is_some() && misses_nobody }
        && limit_ns.is_none_or(|limit_ns| number(&line["response_ns"]["p99"]) < limit_ns)
}

/// Returns a finite number that is higher for a worse value.
fn cost(metric: &str, lines: &[Json]) -> Option<f64> {
    let has_outage = |line: &Json| list(&line["effects"]).iter().any(|effect| effect["outage"].is_object());
    let value = combined(metric, lines).filter(|value| value.is_finite())?;
    Some(match metric {
        "throughput" | "heights" => value.recip(),
        "no-service" if !lines.iter().any(has_outage) => 0.0,
        _ => value,
    })
}

/// Groups the points by their conditions, and returns the groups that a finding is about.
fn rows<'a>(points: &'a Points, best: &Json) -> Vec<Vec<&'a [Json]>> {
    let scope = &best["scope"];
    let is_selected = |axes: &Json| {
        let obeys = |rule: &Json| {
            let mut terms = rule.as_object().expect("a rule").iter();
            terms.all(|(axis, values)| list(values).iter().any(|value| text(value) == text(&axes[axis])))
        };
        match list(&scope["at"]) {
            _ if scope["count"] == scope["of"] => true,
            [] => !obeys(&scope["except"]),
            rules => rules.iter().any(obeys),
        }
    };
    let is_in_part = |axes: &Json| match text(&best["part"]).as_str() {
        "in a closed loop" => axes["arrival"] == "closed",
        "in an open loop" => axes["arrival"] != "closed",
        _ => true,
    };
    let mut rows: BTreeMap<String, Vec<&[Json]>> = BTreeMap::new();
    for lines in points.values().filter(|lines| !is_baseline(lines)) {
        let axes = &lines[0]["axes"];
        if is_selected(axes) && is_in_part(axes) {
            let conditions = list(&best["conditions"]).iter().map(|axis| axes[text(axis)].to_string());
            rows.entry(conditions.collect()).or_default().push(lines);
        }
    }
    rows.into_values().collect()
}

fn is_at(axes: &Json, at: &Json) -> bool {
    at.as_object().expect("a place").iter().all(|(axis, value)| text(&axes[axis]) == text(value))
}

fn is_baseline(lines: &[Json]) -> bool {
    let axes = &lines[0]["axes"];
    axes["protocol"] == "echo" || axes["protocol"] == "star" || axes["scheme"] == "none"
}

const CONDITIONS: [&str; 5] = ["rate", "loss", "nodes", "replicas", "delay"];
const SETTINGS: [&str; 3] = ["protocol", "commands", "fanout"];

/// Returns the value of an axis that a name such as `lifeguard=true` stands for.
fn name(name: &Json) -> String {
    text(name).rsplit('=').next().expect("a part").to_owned()
}

fn text(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
