//! The difference between two cells, and the evidence for it by `compare`'s test.

use quorumbench_harness::figures::{Combine, Figure, ResultKind};
use quorumbench_harness::text::three_digits;

use super::cells::Cell;
use crate::analysis::compare::statistics::{observations_needed, ratio};
use crate::analysis::compare::{ComparisonVerdict, Design, judge};
use crate::analysis::estimate::{Estimate, fewest_repetitions};

/// Smallest difference that counts, as in `compare`. Computed figures have no noise of the machine.
const MEASURED_THRESHOLD: f64 = 0.05;
const COMPUTED_THRESHOLD: f64 = 0.01;
/// Repetitions or trials from which an estimate of their number says no more.
const MANY: usize = 1000;

/// One cell's value over that of another.
pub(super) struct Difference {
    pub(super) ratio: f64,
    interval: Option<[f64; 2]>,
    pub(super) evidence: Evidence,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    Differs,
    /// The difference is within this many percent.
    Same(u8),
    /// About so many repetitions, or trials, would decide.
    Lacks(usize, &'static str),
    /// A value is only a lower bound.
    Endless,
}

impl Difference {
    /// Compares two cells that have values. A winner must beat each rival, so more rivals do not make a false one more likely,
    /// and the tests need no correction for their number (Berger 1982, intersection-union tests).
    pub(super) fn of(figure: Figure, cells: [&Cell<'_>; 2]) -> Self {
        let [base, other] = cells.map(|cell| cell.estimate.as_ref().expect("it has a value"));
        let is_computed = figure.is_counted() || cells.iter().all(|cell| cell.point.is_virtual());
        let threshold = if is_computed { COMPUTED_THRESHOLD } else { MEASURED_THRESHOLD };
        let same = Evidence::Same((threshold * 100.0) as u8);
        let ratio = ratio(base.value, other.value);
        if !cells.iter().all(|cell| cell.is_exact()) {
            // A lower bound has no ratio, and differs only from a value below it.
            let is_above = if cells[0].is_exact() { ratio > 1.0 } else { cells[1].is_exact() && ratio < 1.0 };
            let evidence = if is_above { Evidence::Differs } else { Evidence::Endless };
            return Self { ratio: if ratio > 1.0 { f64::INFINITY } else { 0.0 }, interval: None, evidence };
        }
        let line = &cells[0].point.lines[0];
        let trials = line[ResultKind::of(line).key]["trials"].as_u64().unwrap_or(u64::MAX) as usize;
        let [[low, high], [least, most]] = [base, other].map(Estimate::ends);
        let repetitions = base.values.len().min(other.values.len());
        if base.is_of_trials && other.is_of_trials {
            // Single trials are not stored. Intervals that do not meet are a stricter test than one of ranks.
            let interval = [self::ratio(high, least), self::ratio(low, most)];
            let evidence = match () {
                () if (high < least || most < low) && (ratio - 1.0).abs() > threshold => Evidence::Differs,
                () if interval.iter().all(|end| (end - 1.0).abs() <= threshold) => same,
                () => {
                    let width = (high - low + most - least) / 2.0;
                    let wanted = (other.value - base.value).abs().max(threshold * base.value);
                    Evidence::Lacks(trials * (width / wanted).powi(2).clamp(2.0, 100.0).ceil() as usize, "trials")
                }
            };
            return Self { ratio, interval: Some(interval), evidence };
        }
        let needed = fewest_repetitions();
        if repetitions < needed && !figure.is_counted() {
            let noun = if repetitions == 1 && trials < needed { "trials" } else { "repetitions" };
            return Self { ratio, interval: None, evidence: Evidence::Lacks(needed, noun) };
        }
        let judged = judge(Design::Samples, &[(figure, &base.values, &other.values)], threshold)[0];
        let is_apart = !(least..=most).contains(&base.value) && !(low..=high).contains(&other.value);
        let evidence = match judged.verdict {
            ComparisonVerdict::Same => same,
            // Ranges that lie within the threshold together need no interval.
            _ if high.max(most) <= low.min(least) * (1.0 + threshold) && figure.combine == Combine::Median => same,
            ComparisonVerdict::Inconclusive { .. } => {
                // A lead beyond the threshold is shown sooner than a tie.
                let wanted =
                    Some((judged.ratio - 1.0).abs()).filter(|lead| lead.is_finite()).unwrap_or(0.0).max(threshold);
                let needs = observations_needed(Design::Samples, repetitions, judged.interval, wanted, 1);
                Evidence::Lacks(needs, "repetitions")
            }
            _ if is_apart => Evidence::Differs,
            _ => Evidence::Lacks(2 * repetitions, "repetitions"),
        };
        Self { ratio, interval: Some(judged.interval).filter(|_| figure.combine == Combine::Median), evidence }
    }

    /// Returns words such as `1.31x (1.28 to 1.35)`; `None` if the figure has no telling ratio.
    pub(super) fn text(&self, figure: Figure) -> Option<String> {
        let text = ratio_text(figure, self.ratio)?;
        let ends = self.interval.filter(|ends| ends.iter().all(|end| end.is_finite())).map(|ends| ends.map(digits));
        Some(match ends.filter(|[low, high]| low != high) {
            Some([low, high]) => format!("{text} ({low} to {high})"),
            None => text,
        })
    }
}

/// Formats a ratio; `None` for shares and counts of harm, whose values say more.
pub(super) fn ratio_text(figure: Figure, ratio: f64) -> Option<String> {
    let is_telling = !figure.is_share() && figure.combine != Combine::Sum && ratio.is_normal();
    is_telling.then(|| format!("{}x", digits(ratio)))
}

fn digits(ratio: f64) -> String {
    if (0.1..9.995).contains(&ratio) { format!("{ratio:.2}") } else { three_digits(ratio) }
}

impl Evidence {
    /// Returns words such as `about 12 repetitions would decide`; nothing if there is evidence.
    pub(super) fn remedy(&self) -> String {
        match *self {
            Self::Lacks(count, noun) if count == fewest_repetitions() => format!("it takes {count} {noun} or more"),
            Self::Lacks(MANY.., noun) => format!("it would take over {} {noun}", three_digits(MANY as f64)),
            Self::Lacks(count, noun) => format!("about {count} {noun} would decide"),
            Self::Endless => "it is only a lower bound".into(),
            Self::Differs | Self::Same(_) => String::new(),
        }
    }
}
