//! Tolerated changes: one for all results, and others for single metrics, benchmarks or points.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::shortened;
use quorumbench_config::text::terminal::visible;
use quorumbench_harness::results::{Coordinates, StoredRun};
use serde_json::Value as Json;

use crate::lists::listed;
use crate::max_throughput_of_runs::HIGHEST_RATE;
use crate::places::axis_text;

/// A tolerated change from `--threshold`, such as `5%`, `p99=20%` or `replicas=5,p99=30%`.
#[derive(Clone, Debug, PartialEq)]
pub struct Threshold {
    /// The text before the last `=`; `None` for all results.
    selector: Option<String>,
    share: f64,
}

impl Threshold {
    pub fn parse(text: &str) -> Result<Self, String> {
        let (selector, share) = text.rsplit_once('=').map_or((None, text), |(selector, it)| (Some(selector), it));
        Ok(Self { selector: selector.map(str::to_owned), share: percent(share)? })
    }

    /// Returns the share that applies to a metric at a point of an experiment: the last with a selector that fits, or else the last
    /// without one.
    pub(crate) fn of(all: &[Self], experiment: &str, point: &Coordinates, metric: Metric) -> Option<f64> {
        let fitting = all.iter().filter(|each| each.applies(experiment, point, metric));
        fitting.max_by_key(|each| each.selector.is_some()).map(|each| each.share)
    }

    /// Refuses a threshold that applies to none of these metrics at any point of the runs.
    pub(crate) fn check(all: &[Self], runs: &[StoredRun], metrics: &[Metric]) -> Result<(), String> {
        let points = || runs.iter().flat_map(|run| run.points.iter().map(move |(at, lines)| (run.name(), at, lines)));
        let has = |lines: &[Json], metric: Metric| lines.iter().any(|line| metric.rank_value(line).is_some());
        let is_used = |each: &&Self| {
            points().any(|(name, at, lines)| metrics.iter().any(|&it| each.applies(name, at, it) && has(lines, it)))
        };
        let unused = all.iter().filter(|each| each.selector.is_some()).find(|each| !is_used(each));
        let Some(selector) = unused.and_then(|each| each.selector.as_ref()) else { return Ok(()) };
        let judged = metrics.iter().filter(|&&metric| points().any(|(.., lines)| has(lines, metric)));
        Err(format!(
            "--threshold for `{}` applies to nothing: name an experiment, a benchmark, a setting such as replicas=5, or one of the metrics {}",
            visible(&shortened(selector)),
            listed(judged, |metric| metric.label().to_owned(), ", ")
        ))
    }

    fn applies(&self, experiment: &str, point: &Coordinates, metric: Metric) -> bool {
        let fits = |term: &str| names_metric(term, metric) || names_place(term, experiment, point);
        self.selector.as_deref().is_none_or(|selector| all_fit(selector, &fits))
    }
}

/// Returns true if some of its commas divide a selector into terms that all fit. A benchmark's name may have commas of its own.
fn all_fit(selector: &str, fits: &dyn Fn(&str) -> bool) -> bool {
    let mut commas = selector.match_indices(',');
    fits(selector.trim()) || commas.any(|(at, _)| fits(selector[..at].trim()) && all_fit(&selector[at + 1..], fits))
}

/// Parses a percentage: `5%` is 0.05.
pub fn percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    let percent = number.filter(|percent| (0.0..1000.0).contains(percent));
    percent.map(|percent| percent / 100.0).ok_or_else(|| "must be a percentage below 1000%, such as 5%".into())
}

/// A curve's highest rate stands for its throughput.
fn names_metric(term: &str, metric: Metric) -> bool {
    let is_throughput = |name: &str| ["throughput", HIGHEST_RATE.name].contains(&name);
    term == metric.label() || Metric::named(term) == Some(metric) || is_throughput(term) && is_throughput(metric.name)
}

/// Returns true for the name of the experiment, and for one of the point's values with or without its axis.
fn names_place(term: &str, experiment: &str, point: &Coordinates) -> bool {
    let is_setting = |(axis, value): (&String, &String)| {
        let has_axis = |(name, own): (&str, &str)| own == value && [axis.as_str(), axis_text(axis)].contains(&name);
        // An imported benchmark may have its unit after its name.
        value.strip_prefix(term).is_some_and(|rest| rest.is_empty() || rest.starts_with(" ("))
            || term.split_once('=').is_some_and(has_axis)
    };
    term == experiment || point.iter().any(is_setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_need_their_sign() {
        let share = |text| Threshold::parse(text).map(|it| it.share);
        assert_eq!(["5%", "0.5 %", "a=b=20%"].map(share), [0.05, 0.005, 0.2].map(Ok));
        for wrong in ["5", "-1%", "x%", "NaN%", "%", "p99=", "p99=5"] {
            assert!(share(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_last_selector_that_fits_wins_over_the_threshold_for_all() {
        let point =
            Coordinates::from([("replicas", "5"), ("benchmark", "put, n=1")].map(|(a, b)| (a.into(), b.into())));
        let percent = |texts: &[&str]| {
            let all: Vec<_> = texts.iter().map(|text| Threshold::parse(text).expect("valid")).collect();
            Threshold::of(&all, "nightly", &point, Metric::known("p99")).map(|share| (100.0 * share).round() as u32)
        };
        for fitting in ["p99", "nightly", "replicas=5", "replicas=5, P99", "put, n=1", "nightly,put, n=1,p99"] {
            assert_eq!(percent(&["p99=1%", &format!("{fitting}=20%"), "7%"]), Some(20), "{fitting}");
        }
        for other in ["p50", "replicas=3", "replicas=5,p50", "put", ""] {
            assert_eq!(percent(&["7%", &format!("{other}=20%")]), Some(7), "{other}");
        }
        assert_eq!(percent(&["p50=20%"]), None);
    }
}
