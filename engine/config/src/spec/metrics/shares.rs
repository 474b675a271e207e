//! The time until any share of the nodes had an update, such as `time-to-99.9`, and the trials that got so far. Each is derived from
//! the metric for 99 %. A run stores those that its question or its SLO names.

use super::metric::{Metric, ON_REQUEST, interned};
use super::quantiles::percent;

impl Metric {
    /// Returns the metric for a name such as `time-to-90` or `reached-99.9`.
    pub(super) fn of_share(name: &str) -> Option<Self> {
        let (prefix, digits) = PREFIXES.into_iter().find_map(|prefix| Some((prefix, name.strip_prefix(prefix)?)))?;
        let percent = percent(digits.trim_end_matches('%')).filter(|&percent| percent > 0.0 && percent <= 100.0)?;
        let digits = percent.to_string();
        let word = WORDS.into_iter().find(|(own, _)| *own == digits).map_or(digits.as_str(), |(_, word)| word);
        let listed = |word: &str| Self::all().find(|metric| metric.name.strip_prefix(prefix) == Some(word));
        if let Some(metric) = listed(word) {
            return Some(metric);
        }
        let mut metric = listed("99")?.rank(ON_REQUEST);
        let text = |of_99: &str| interned(of_99.replace("99", &digits));
        let place = |of_99: &str| interned(of_99.replace("/timed/p99/", &format!("{PLACE}{digits}/")));
        metric.name = text(metric.name);
        metric.definition = text(metric.definition);
        metric.finished_in = metric.finished_in.map(text);
        metric.place = place(metric.place);
        metric.doubted_if = metric.doubted_if.map(place);
        let and_reached =
            if metric.option.is_empty() { String::new() } else { format!(", and {}", text(metric.option)) };
        metric.option = interned(format!("a run whose question or SLO names it{and_reached}"));
        Some(metric)
    }

    /// Returns the percentage of the nodes, as results name it, if this metric is derived from the one for 99 %.
    pub fn percent_of_nodes(self) -> Option<&'static str> {
        self.place.strip_prefix(PLACE)?.split('/').next()
    }

    /// Returns the metric for 99 % from which this one is derived.
    pub(super) fn for_99_percent(self) -> Option<Self> {
        Some(Self::known(&format!("{}99", self.name.strip_suffix(self.percent_of_nodes()?)?)))
    }
}

const PREFIXES: [&str; 2] = ["time-to-", "reached-"];
/// The shares whose listed metrics have a word.
const WORDS: [(&str, &str); 2] = [("50", "half"), ("100", "all")];
/// The place of all further shares in a line.
const PLACE: &str = "/timed/shares/";
