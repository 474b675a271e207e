//! Groups results by point, finds the axes on which points differ, and compares repetitions.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::compare::statistics::{ALPHA, Design, least_observations, mann_whitney, median_interval};
use crate::analysis::lists::{bounds, distinct, median};
use crate::analysis::summary::LED_BY;
use crate::results::{Coordinates, PointResult};
use crate::spec::{Kind, Spec};

/// Relative difference below which single runs of two points do not differ: runs of the same program vary as much.
pub(super) const NOISE: f64 = 0.1;

/// Relative difference that does not matter, even if repetitions are precise enough to show it.
const ALIKE: f64 = 0.01;

/// Case whose clients send commands.
pub(super) type Point<'a> = Case<'a, PointResult>;

/// Repetitions of one point, with the same leader if figures depend on the leader.
#[derive(Debug)]
pub(super) struct Case<'a, R> {
    at: Coordinates,
    pub(super) runs: Vec<&'a R>,
}

/// Axis on which cases differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Axis {
    pub(super) name: String,
    /// Values: quantities sorted by size, names in the order of the config's reference.
    pub(super) values: Vec<String>,
}

/// Groups results into cases, in an order that does not depend on when they ran.
pub(super) fn cases<'a, R>(results: impl IntoIterator<Item = &'a R>, at: fn(&R) -> Coordinates) -> Vec<Case<'a, R>> {
    let mut cases: BTreeMap<Coordinates, Vec<&R>> = BTreeMap::new();
    for result in results {
        cases.entry(at(result)).or_default().push(result);
    }
    cases.into_iter().map(|(at, runs)| Case { at, runs }).collect()
}

/// Returns the axes with several values, in the order of the config's reference.
pub(super) fn axes<R>(cases: &[&Case<'_, R>]) -> Vec<Axis> {
    let known = || Spec::keys().iter().map(|key| key.coordinate).chain([LED_BY]);
    // Programs of other projects have their own axes.
    let mut others: BTreeSet<&str> = cases.iter().flat_map(|case| case.at.keys()).map(String::as_str).collect();
    others.retain(|name| known().all(|key| key != *name));
    let axis = |name: &str| {
        let values = distinct(cases.iter().filter_map(|case| case.at.get(name)));
        let mut ranked: Vec<(f64, String)> = values.into_iter().map(|value| (rank(name, &value), value)).collect();
        ranked.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        Axis { name: name.to_owned(), values: ranked.into_iter().map(|(_, value)| value).collect() }
    };
    others.into_iter().chain(known()).map(axis).filter(|axis| axis.values.len() > 1).collect()
}

/// Returns the cases in the order of the axes' values.
pub(super) fn sorted<'c, 'a, R>(cases: &[&'c Case<'a, R>], axes: &[Axis]) -> Vec<&'c Case<'a, R>> {
    let mut cases = cases.to_vec();
    // The bits of a positive number are ordered like the number.
    cases.sort_by_cached_key(|case| {
        axes.iter().map(|axis| rank(&axis.name, case.at(&axis.name)).to_bits()).collect::<Vec<_>>()
    });
    cases
}

/// Returns a case for each value of `axis`, with the other settings of `base`. Of several, it takes the last that is
/// greatest by `compare`.
pub(super) fn along<'c, 'a, R>(
    base: &Case<'_, R>,
    cases: &[&'c Case<'a, R>],
    axes: &[Axis],
    axis: &Axis,
    compare: impl Fn(&Case<'a, R>, &Case<'a, R>) -> Ordering,
) -> Vec<&'c Case<'a, R>> {
    let mut best: BTreeMap<&str, &Case<'a, R>> = BTreeMap::new();
    for &case in cases.iter().filter(|case| case.matches(base, axes, &[&axis.name])) {
        let known = best.entry(case.at(&axis.name)).or_insert(case);
        if compare(case, known).is_ge() {
            *known = case;
        }
    }
    axis.values.iter().filter_map(|value| best.get(value.as_str()).copied()).collect()
}

/// Returns the cases that have this value on an axis.
pub(super) fn having<'c, 'a, R>(cases: &[&'c Case<'a, R>], axis: &str, value: &str) -> Vec<&'c Case<'a, R>> {
    cases.iter().copied().filter(|case| case.at(axis) == value).collect()
}

/// Returns the index of a value among the choices of its key, or its size.
fn rank(axis: &str, value: &str) -> f64 {
    let key = Spec::keys().iter().find(|key| key.coordinate == axis);
    match key.map(|key| key.kind) {
        Some(Kind::Choice(choices)) => {
            choices.iter().position(|choice| choice.name == value).map_or(f64::MAX, |place| place as f64)
        }
        _ => amount(value).unwrap_or(f64::MAX),
    }
}

/// Parses a number with an optional unit; `None` for any other text.
pub(super) fn amount(text: &str) -> Option<f64> {
    const UNITS: [(&str, f64); 14] = [
        ("", 1.0),
        ("ns", 1.0),
        ("us", 1e3),
        ("ms", 1e6),
        ("s", 1e9),
        ("m", 6e10),
        ("min", 6e10),
        ("B", 1.0),
        ("KB", 1e3),
        ("MB", 1e6),
        ("GB", 1e9),
        ("KiB", 1024.0),
        ("MiB", 1_048_576.0),
        ("GiB", 1_073_741_824.0),
    ];
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, name) = text.split_at(end);
    let (_, worth) = UNITS.iter().find(|(unit, _)| *unit == name)?;
    Some(number.parse::<f64>().ok()? * worth)
}

impl Axis {
    /// Returns true if all values are quantities.
    pub(super) fn is_quantity(&self) -> bool {
        self.values.iter().all(|value| amount(value).is_some())
    }
}

impl<R> Case<'_, R> {
    /// Returns a coordinate, or an empty text where the axis does not apply.
    pub(super) fn at(&self, axis: &str) -> &str {
        self.at.get(axis).map_or("", String::as_str)
    }

    /// Returns the figure of each repetition that has it.
    pub(super) fn each(&self, of: impl Fn(&R) -> Option<f64>) -> Vec<f64> {
        self.runs.iter().filter_map(|run| of(run)).filter(|value| !value.is_nan()).collect()
    }

    /// Returns the median over the repetitions.
    pub(super) fn median(&self, of: impl Fn(&R) -> Option<f64>) -> Option<f64> {
        median(&self.each(of))
    }

    /// Returns true if two cases have the same values on all `axes`, except those in `but`. An axis that applies to
    /// only one of them is ignored.
    pub(super) fn matches(&self, other: &Self, axes: &[Axis], but: &[&str]) -> bool {
        let is_free = |axis: &&Axis| !but.contains(&axis.name.as_str());
        axes.iter().filter(is_free).all(|axis| {
            let (own, theirs) = (self.at(&axis.name), other.at(&axis.name));
            own == theirs || own.is_empty() || theirs.is_empty()
        })
    }
}

impl Point<'_> {
    /// Returns the commands answered a second.
    pub(super) fn rate(&self) -> f64 {
        self.median(|run| Some(run.completed_per_s)).unwrap_or_default()
    }

    /// Returns the median response time in nanoseconds.
    pub(super) fn p50(&self) -> Option<f64> {
        self.median(|run| Some(run.response_ns.if_any()?.p50 as f64))
    }

    pub(super) fn bytes_per_command(&self) -> Option<f64> {
        self.median(|run| Some(run.cost.wire_bytes_per_command))
    }

    /// Returns the protocol, or the name of another project's program.
    pub(super) fn subject(&self) -> &str {
        match self.at("protocol") {
            "" => &self.runs[0].name,
            protocol => protocol,
        }
    }
}

/// Difference between two points, as far as their repetitions show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Difference {
    /// The repetitions differ significantly; with few repetitions, their ranges do not overlap.
    Clear,
    /// The difference may be chance, or the medians are within [`ALIKE`].
    Tie,
    /// The difference is below [`NOISE`], and one of the points ran only once.
    Untold,
}

/// Compares the values of two points' repetitions.
pub(super) fn difference(one: &[f64], other: &[f64]) -> Difference {
    let (Some(own), Some(theirs)) = (median(one), median(other)) else { return Difference::Untold };
    let is_within = |share: f64| (own - theirs).abs() <= share * own.abs().max(theirs.abs());
    if one.len() < 2 || other.len() < 2 {
        return if is_within(NOISE) { Difference::Untold } else { Difference::Clear };
    }
    if is_within(ALIKE) {
        return Difference::Tie;
    }
    // Ranges only grow with more repetitions, so a single disturbed one would hide a clear difference.
    if one.len().min(other.len()) >= least_observations(Design::Samples, 1) {
        return if mann_whitney(one, other) < ALPHA { Difference::Clear } else { Difference::Tie };
    }
    let [[low, high], [least, most]] = [one, other].map(|values| bounds(values.iter().copied()));
    if low <= most && least <= high { Difference::Tie } else { Difference::Clear }
}

/// Returns the range of a few values, or the 95 % interval of the median of many.
pub(super) fn extent(values: &[f64]) -> [f64; 2] {
    /// Number of values from which the interval is narrower than the range.
    const MANY: usize = 6;
    if values.len() < MANY { bounds(values.iter().copied()) } else { median_interval(values) }
}

/// Returns the cases with the highest loss if it varies: the question is how well protocols tolerate losses.
pub(super) fn lossiest<'c, 'a>(cases: &[&'c Point<'a>], axes: &[Axis]) -> Vec<&'c Point<'a>> {
    let highest = axes.iter().find(|axis| axis.name == "loss").and_then(|axis| axis.values.last());
    highest.map_or_else(|| cases.to_vec(), |loss| having(cases, "loss", loss))
}

/// Returns cases with the same leader for all values of `axis`, if figures depend on the leader; `None` if chance
/// gave them different ones.
pub(super) fn led_alike<'c, 'a>(cases: &[&'c Point<'a>], axis: &Axis) -> Option<Vec<&'c Point<'a>>> {
    let leaders: BTreeSet<&str> = cases.iter().map(|case| case.at(LED_BY)).collect();
    if leaders.len() < 2 {
        return Some(cases.to_vec());
    }
    let candidates = leaders.iter().filter(|leader| !leader.is_empty()).map(|leader| having(cases, LED_BY, leader));
    let has_all = |cases: &Vec<_>| axis.values.iter().all(|value| !having(cases, &axis.name, value).is_empty());
    candidates.filter(has_all).max_by_key(Vec::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_in_order_of_size_whatever_their_unit() {
        let mut values = ["1s", "150ms", "16KiB", "256B", "20000"];
        values.sort_by(|a, b| rank("election_timeout", a).total_cmp(&rank("election_timeout", b)));
        assert_eq!(values, ["256B", "16KiB", "20000", "150ms", "1s"]);
        assert_eq!([amount("raft"), amount("3 replicas"), amount("0.01")], [None, None, Some(0.01)]);
    }

    #[test]
    fn overlapping_repetitions_are_a_tie() {
        assert_eq!(difference(&[90.0, 100.0], &[94.0, 97.0]), Difference::Tie);
        assert_eq!(difference(&[98.0, 100.0], &[94.0, 97.0]), Difference::Clear);
    }

    #[test]
    fn one_outlier_among_many_repetitions_hides_no_difference() {
        let fast: Vec<f64> = (0..30).map(|run| 100.0 + f64::from(run % 5)).collect();
        let mut slow: Vec<f64> = fast.iter().map(|rate| rate * 0.8).collect();
        assert_eq!(difference(&fast, &slow), Difference::Clear);
        slow[7] = 200.0;
        assert_eq!(difference(&fast, &slow), Difference::Clear);
    }

    #[test]
    fn one_repetition_tells_only_large_differences() {
        assert_eq!(difference(&[100.0], &[95.0]), Difference::Untold);
        assert_eq!(difference(&[100.0], &[80.0, 82.0]), Difference::Clear);
    }
}
