//! Tolerated changes: one for all results, and others for single metrics, benchmarks or points.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::shortened;
use quorumbench_config::text::terminal::visible;
use quorumbench_harness::results::{Coordinates, StoredRun};

use crate::max_throughput_of_runs::HIGHEST_RATE;
use crate::places::axis_text;

/// One value of `--threshold`, such as `5%`, `p99=20%` or `replicas=5,p99=30%`.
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
        let fits = |term: &str| names_metric(term, metric) || names_place(term, experiment, point);
        let fitting = all.iter().filter(|each| each.selects(&fits));
        fitting.max_by_key(|each| each.selector.is_some()).map(|each| each.share)
    }

    /// Refuses a threshold that applies to none of these metrics in any of the runs.
    pub(crate) fn check(all: &[Self], runs: &[StoredRun], metrics: &[Metric]) -> Result<(), String> {
        let is_metric = |term: &str| metrics.iter().any(|&metric| names_metric(term, metric));
        let is_used = |each: &&Self| {
            let mut places = runs.iter().flat_map(|run| run.points.keys().map(move |point| (run.name(), point)));
            each.selector.is_none()
                || places.any(|(name, point)| each.selects(&|term| is_metric(term) || names_place(term, name, point)))
        };
        let Some(selector) = all.iter().find(|each| !is_used(each)).and_then(|each| each.selector.as_ref()) else {
            return Ok(());
        };
        Err(format!(
            "--threshold for `{}` applies to nothing: name a metric that is judged, an experiment, a benchmark, or a setting such as replicas=5",
            visible(&shortened(selector))
        ))
    }

    /// A benchmark's name may have commas of its own, so the whole selector is tried first.
    fn selects(&self, fits: &dyn Fn(&str) -> bool) -> bool {
        self.selector.as_deref().is_none_or(|selector| {
            let has_metric = |(place, last): (&str, &str)| fits(place.trim()) && fits(last.trim());
            fits(selector)
                || selector.rsplit_once(',').is_some_and(has_metric)
                || selector.split(',').all(|it| fits(it.trim()))
        })
    }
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
        term == value || term.split_once('=').is_some_and(has_axis)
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
        for fitting in ["p99", "nightly", "replicas=5", "replicas=5, P99", "put, n=1", "put, n=1,p99"] {
            assert_eq!(percent(&["p99=1%", &format!("{fitting}=20%"), "7%"]), Some(20), "{fitting}");
        }
        for other in ["p50", "replicas=3", "replicas=5,p50", "put", ""] {
            assert_eq!(percent(&["7%", &format!("{other}=20%")]), Some(7), "{other}");
        }
        assert_eq!(percent(&["p50=20%"]), None);
    }
}
