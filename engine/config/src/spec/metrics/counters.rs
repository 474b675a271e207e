//! Metrics of a protocol's own counters. No table has them: a name alone says where its value is stored, so any program reads them.

use std::collections::BTreeSet;

use serde_json::Value as Json;

/// The texts of one metric of a counter.
pub(super) struct CounterMetric {
    pub(super) name: String,
    pub(super) place: String,
    pub(super) definition: String,
}

impl CounterMetric {
    /// Describes a metric such as `count.retries`; `None` for any other name.
    pub(super) fn named(name: &str) -> Option<Self> {
        let (prefix, key, ending) = FORMS.into_iter().find(|(prefix, ..)| name.starts_with(prefix))?;
        let counter = counter_name(Some(&name[prefix.len()..]).filter(|counter| !counter.is_empty())?);
        Some(Self {
            name: format!("{prefix}{counter}"),
            place: format!("{COUNTERS}{counter}/{key}"),
            definition: format!("the protocol's counter {counter}, {ending}"),
        })
    }
}

/// Returns the names of the metrics of all counters that any of these lines has.
pub(super) fn names_in<'a>(lines: impl IntoIterator<Item = &'a Json>) -> Vec<String> {
    let stored = lines.into_iter().filter_map(|line| line["counters"].as_object());
    let counters: BTreeSet<&String> = stored.flat_map(serde_json::Map::keys).collect();
    counters.into_iter().flat_map(|counter| FORMS.map(|(prefix, ..)| format!("{prefix}{counter}"))).collect()
}

/// Returns a counter's name in small letters and digits, with `-` for any other character.
pub fn counter_name(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' }).collect()
}

/// The place of all counters in a line.
pub(super) const COUNTERS: &str = "/counters/";
/// The prefix of a metric's name, its key in a stored counter, and the end of its definition.
const FORMS: [(&str, &str, &str); 2] =
    [("count.", "count", "in the measured window"), ("per-command.", "per_command", "per completed command")];
