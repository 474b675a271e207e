//! Answers for gossip with newcomers: whether they hear of an update that is over, and at what cost.

use super::cases::{Axis, Case, axes};
use super::epidemics::sent;
use super::words::{count, percent, place};
use crate::results::{EpidemicResult, Newcomers};

type Point<'a> = Case<'a, EpidemicResult>;

const EVERY: &str = "anti_entropy_every";

/// Returns a sentence each for rumors with anti-entropy, rumors alone and anti-entropy alone, about the point that sends
/// least; `None` without newcomers.
pub(super) fn answer(cases: &[Point<'_>]) -> Option<Vec<String>> {
    let cases: Vec<&Point<'_>> = cases.iter().filter(|case| case.runs[0].epidemic.newcomers.is_some()).collect();
    let axes = axes(&cases);
    let cheapest = |kind: Kind| {
        let case =
            cases.iter().filter(|case| Kind::of(case) == kind).min_by(|a, b| messages(a).total_cmp(&messages(b)));
        case.map(|case| outcome(case, &axes))
    };
    (!cases.is_empty())
        .then(|| [Kind::Both, Kind::Rumors, Kind::AntiEntropy].into_iter().filter_map(cheapest).collect())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Both,
    Rumors,
    AntiEntropy,
}

impl Kind {
    fn of(case: &Point<'_>) -> Self {
        match case.at(EVERY) {
            "" => Self::AntiEntropy,
            "0" => Self::Rumors,
            _ => Self::Both,
        }
    }
}

/// Returns the updates and digests that a node sends.
fn messages(case: &Point<'_>) -> f64 {
    let sum = |EpidemicResult { epidemic, .. }: &EpidemicResult| {
        Some(epidemic.updates.unwrap_or(epidemic.traffic).mean + epidemic.digests.map_or(0.0, |digests| digests.mean))
    };
    case.median(sum).unwrap_or_default()
}

fn mean(case: &Point<'_>, of: fn(Newcomers) -> Option<f64>) -> Option<f64> {
    case.median(|run| of(run.epidemic.newcomers?))
}

fn outcome(case: &Point<'_>, axes: &[Axis]) -> String {
    let subject = match (Kind::of(case), case.at(EVERY)) {
        (Kind::Both, "1") => "rumors and anti-entropy in every cycle".into(),
        (Kind::Both, every) => format!("rumors and anti-entropy every {every} cycles"),
        (Kind::Rumors, _) => "rumors alone".into(),
        (Kind::AntiEntropy, _) => "anti-entropy alone".into(),
    };
    let told = mean(case, |it| Some(it.coverage.mean)).unwrap_or_default();
    let newcomers = match mean(case, |it| Some(it.wait?.mean)).map(|wait| count(wait, "round")) {
        None => "no newcomer hears".into(),
        Some(wait) if told < 1.0 => format!("{} of the newcomers hear, after {wait} on average", percent(told)),
        Some(wait) => format!("every newcomer hears, after {wait} on average"),
    };
    let missed = mean(case, |it| Some(it.others_residue.mean)).filter(|&missed| missed > 0.0);
    let missed = missed.map(|missed| format!(", and {} of the others never do", percent(missed))).unwrap_or_default();
    let place = place(case, axes, &["style", EVERY]);
    format!("By {subject}{place}, {newcomers}{missed}; a node sends {}.", sent(case))
}
