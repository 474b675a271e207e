//! Percentiles that no table lists, such as `p95`. Each is derived from the p99 of the same times, and its value is computed from
//! their stored histogram.

use super::metric::{Metric, ON_REQUEST, interned};
use super::quantiles::{WORST, histogram_of, percent, split_place};

impl Metric {
    /// Returns the metric for a name such as `p95` or `read-p99.5`; `None` if results have no histogram for it.
    pub(super) fn of_percentile(name: &str) -> Option<Self> {
        let (prefix, percent) = split_name(name).filter(|&(_, percent)| is_valid(percent))?;
        let name = format!("{prefix}p{percent}");
        if let Some(listed) = Self::all().find(|metric| metric.name == name) {
            return Some(listed);
        }
        let p99 = Self::all().find(|metric| metric.name.strip_suffix("p99") == Some(prefix))?;
        let times = p99.place.strip_suffix("/p99").filter(|&times| times == WORST || histogram_of(times).is_some())?;
        let mut metric = p99.rank(ON_REQUEST);
        metric.definition =
            interned(p99.definition.replace("99th percentile", "p99").replace("99", &percent.to_string()));
        metric.name = interned(name);
        metric.place = interned(format!("{times}/p{percent}").replace('.', "_"));
        metric.by_default = false;
        Some(metric)
    }

    /// Returns the metric that stands for this one in the tables: itself, or the p99 from which it is derived.
    #[must_use]
    pub fn listed(self) -> Self {
        match split_place(self.place) {
            Some((times, _)) if Self::all().all(|metric| metric != self) => {
                Self::all().find(|metric| metric.place.strip_suffix("/p99") == Some(times)).unwrap_or(self)
            }
            _ => self.for_99_percent().unwrap_or(self),
        }
    }

    /// Returns the metrics, with each derived percentile of `asked` in order among the others of the same times.
    pub fn with_percentiles(metrics: &[Self], asked: &[Self]) -> Vec<Self> {
        let mut all = metrics.to_vec();
        for &metric in asked {
            let Some(p99) = all.iter().position(|each| *each == metric.listed()) else { continue };
            let (times, percent) = split_place(metric.place).unwrap_or_default();
            let percent_of = |other: &Self| split_place(other.place).filter(|it| it.0 == times).map(|it| it.1);
            let higher = all.iter().position(|other| percent_of(other) > Some(percent));
            let last = all.iter().rposition(|other| percent_of(other).is_some()).unwrap_or(p99);
            if !all.contains(&metric) {
                all.insert(higher.unwrap_or(last + 1), metric);
            }
        }
        all
    }
}

/// Explains why a name that ends with a percentile is no metric; `None` for a misspelt name.
pub(crate) fn percentile_help(name: &str) -> Option<String> {
    let name = name.split('@').next()?.trim().to_lowercase().replace('_', "-");
    let (prefix, percent) = split_name(&name)?;
    let p99 = Metric::named(&format!("{prefix}p99"))?;
    if Metric::named(&format!("{prefix}p95")).is_none() {
        return Some(format!("results store `{}`, but no histogram to compute other percentiles from", p99.name));
    }
    match percent.to_string().strip_prefix("99") {
        _ if is_valid(percent) => None,
        Some(decimals) if percent.fract() == 0.0 => Some(format!("did you mean `{prefix}p99.{decimals}`?")),
        _ => Some("a percentile is above 0 and below 100, as in `p95`, and the highest latency is `max`".into()),
    }
}

/// Splits a name such as `read-p95` into `read-` and the percent.
fn split_name(name: &str) -> Option<(&str, f64)> {
    let (prefix, digits) = name.rsplit_once('p')?;
    Some((prefix, percent(digits)?))
}

fn is_valid(percent: f64) -> bool {
    percent > 0.0 && percent < 100.0
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::text::histograms::encode_histogram;

    /// Returns a histogram of the 1,000 times after `start`.
    fn times(start: u64) -> String {
        let mut histogram = quorumbench_node::measure::histogram();
        (1..=1000).for_each(|value| histogram.record(start + value).expect("in range"));
        encode_histogram(&histogram)
    }

    #[test]
    fn a_percentile_is_computed_from_the_histogram_of_its_own_times() {
        let part = |start| json!({"response_ns": {"p99": 1}, "histogram": times(start)});
        let line = json!({
            "response_ns": {"p99": 1},
            "histograms": {"response": times(0)},
            "operations": {"mixed": true, "each": {"read": part(100)}},
            "regions": {"each": {"a": part(300), "b": part(200), "old": {"response_ns": {"p99": 1}}}},
            "storage": {"write_ns": {"p99": 1}, "write_histogram": times(400)},
        });
        for (name, value) in [
            ("p95", Some(950.0)),
            ("p5", Some(50.0)),
            ("p99.5", Some(995.0)),
            ("p99.0", Some(1.0)),
            ("read-p75", Some(850.0)),
            ("p75@b", Some(950.0)),
            ("worst-region-p75", Some(1050.0)),
            ("log-write-p75", Some(1150.0)),
            ("write-p75", None),
            ("p75@old", None),
        ] {
            assert_eq!(Metric::known(name).of(&line), value, "{name}");
        }
    }

    #[test]
    fn the_only_kind_of_operation_has_the_percentiles_of_all_commands() {
        let operations = json!({"mixed": false, "each": {"write": {"response_ns": {"p99": 1}}}});
        let line = json!({"histograms": {"response": times(0)}, "operations": operations});
        assert_eq!(["write-p95", "read-p95"].map(|name| Metric::known(name).of(&line)), [Some(950.0), None]);
    }

    #[test]
    fn without_a_response_every_percentile_is_the_worst() {
        let line = json!({"completed_per_s": 0, "response_ns": {"p99": null}, "histograms": {"response": times(0)}});
        assert_eq!(Metric::known("p95").rank_value(&line), Some(f64::INFINITY));
    }

    #[test]
    fn a_percentile_has_one_name_its_quantile_and_its_place_in_a_table() {
        assert_eq!(Metric::known("P95.0").name, "p95");
        let metrics = ["p5", "p9.5", "read-p95", "p99.9"].map(Metric::known);
        assert_eq!(metrics.map(Metric::quantile), [0.05, 0.095, 0.95, 0.999].map(Some));
        assert_eq!(metrics.map(Metric::is_tail), [false, false, true, true]);
        let table = ["p50", "p99", "max"].map(Metric::known);
        let all = Metric::with_percentiles(&table, &["p99.5", "read-p95", "p95", "p99"].map(Metric::known));
        assert_eq!(all, ["p50", "p95", "p99", "p99.5", "max"].map(Metric::known));
    }

    #[test]
    fn an_impossible_percentile_is_refused_with_the_reason() {
        for (name, reason) in [
            ("p0", "above 0 and below 100"),
            ("p100", "above 0 and below 100"),
            ("read-p101", "above 0 and below 100"),
            ("p999", "`p99.9`"),
            ("staleness-p95", "no histogram"),
        ] {
            assert_eq!(Metric::named(name), None);
            assert!(percentile_help(name).is_some_and(|help| help.contains(reason)), "{name}");
        }
        assert_eq!(["p", "p.", "p1e1", "p-5", "pnan"].map(Metric::named), [None; 5]);
    }
}
