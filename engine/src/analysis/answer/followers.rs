//! Answers for clients at followers: the cost of redirects, of forwarding, and of reads there.

use super::cases::{Axis, Case};
use super::words::{figure, place, time};
use crate::results::PointResult;
use crate::text::thousands;

type Point<'a> = Case<'a, PointResult>;

/// Compares the ways into the cluster at the settings that answered most; `None` unless these ways vary.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis], is_closed: bool) -> Option<Vec<String>> {
    let asked = axes.iter().find(|axis| ["entry", "followers"].contains(&axis.name.as_str()))?;
    let name = asked.name.as_str();
    let able = cases.iter().copied().filter(|case| !case.at(name).is_empty());
    let chosen = able.max_by_key(|case| throughput(case).unwrap_or_default() as u64)?;
    let line = |of: fn(&Point<'_>) -> Option<f64>, text: fn(f64) -> String| {
        let figures = asked.values.iter().filter_map(|value| {
            let case = cases.iter().find(|case| case.at(name) == value && case.matches(chosen, axes, &[name]))?;
            Some(format!("{} {}", text(of(case)?), phrase(value)))
        });
        figures.collect::<Vec<_>>().join(", ")
    };
    let subject = format!("{}{}", chosen.subject(), place(chosen, axes, &["protocol", name]));
    Some(if is_closed {
        vec![
            format!("Commands/s of {subject}: {}.", line(throughput, thousands)),
            format!("Median response time: {}.", line(response, time)),
        ]
    } else {
        vec![
            format!("Median response time of {subject}: {}.", line(response, time)),
            format!("Bytes sent for a command: {}.", line(bytes, figure)),
        ]
    })
}

fn phrase(value: &str) -> &str {
    match value {
        "leader" => "straight to the leader",
        "redirect" => "redirected",
        "forward" => "forwarded",
        "false" => "with reads at the leader",
        "true" => "with reads at every replica",
        other => other,
    }
}

fn throughput(case: &Point<'_>) -> Option<f64> {
    case.median(|run| Some(run.completed_per_s))
}

fn response(case: &Point<'_>) -> Option<f64> {
    case.median(|run| Some(run.response_ns.if_any()?.p50 as f64))
}

fn bytes(case: &Point<'_>) -> Option<f64> {
    case.median(|run| Some(run.cost.wire_bytes_per_command))
}
