//! Answers for clients at followers: the cost of redirects, of forwarding, and of reads there.

use super::cases::{Axis, Point};
use super::words::{figure, place, time};
use crate::text::thousands;

/// Compares the routes of commands (to the leader, redirected, forwarded) at the fastest settings; `None` unless they
/// vary.
pub(super) fn answer<'a>(cases: &[&Point<'a>], axes: &[Axis], is_closed: bool) -> Option<Vec<String>> {
    let asked = axes.iter().find(|axis| ["entry", "followers"].contains(&axis.name.as_str()))?;
    let name = asked.name.as_str();
    let able = cases.iter().copied().filter(|case| !case.at(name).is_empty());
    let chosen = able.max_by_key(|case| case.rate() as u64)?;
    let line = |of: fn(&Point<'a>) -> Option<f64>, text: fn(f64) -> String| {
        let figures = asked.values.iter().filter_map(|value| {
            let case = cases.iter().find(|case| case.at(name) == value && case.matches(chosen, axes, &[name]))?;
            Some(format!("{} {}", text(of(case)?), phrase(value)))
        });
        figures.collect::<Vec<_>>().join(", ")
    };
    let subject = format!("{}{}", chosen.subject(), place(chosen, axes, &["protocol", name]));
    Some(if is_closed {
        vec![
            format!("Commands/s of {subject}: {}.", line(|case| Some(case.rate()), thousands)),
            format!("Median response time: {}.", line(Point::p50, time)),
        ]
    } else {
        vec![
            format!("Median response time of {subject}: {}.", line(Point::p50, time)),
            format!("Bytes sent for a command: {}.", line(Point::bytes_per_command, figure)),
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
