//! A warning about a point. Results store it as `code: explanation`, and so does the document of a report.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;

// The codes by which a record tells whether its rate was sustained.
pub(crate) const CPU_QUOTA: &str = "cpu_quota";
pub const OVERLOADED: &str = "overloaded";

/// The codes of stored runs that are now a part of another warning, with that one's code.
#[rustfmt::skip]
const MERGED: &[(&str, &[&str])] = &[
    ("disturbed", &["malformed_frames"]),
    ("fast_sync", &["memory_disk"]),
    ("forwarded", &["cached_reads", "proxied", "role_unknown"]),
    ("generator_limited", &["late"]),
    ("late_rounds", &["stalled_hosts"]),
    ("leader_changed", &["new_leader", "no_leader"]),
    ("loose_clocks", &["coarse_link"]),
    ("not_settled", &["slow_start", "unsettled_connection"]),
    ("overloaded", &["saturated"]),
    ("partly_relayed", &["nothing_relayed", "rerouted"]),
    ("protocol_stall", &["client_stall"]),
    ("replica_lagged", &["lag_grows"]),
    ("shared_cores", &["client_beside_replica"]),
    ("shared_hosts", &["local_client"]),
    ("snapshot_stall", &["snapshot_write_stall"]),
    ("timeout_too_short", &["short_vote_timeout"]),
    ("wrong_reads", &["empty_reads"]),
];

/// Returns the code under which the table of warnings has a stored one.
pub fn current_code(stored: &str) -> &str {
    MERGED.iter().find(|(_, former)| former.contains(&stored)).map_or(stored, |(code, _)| code)
}

/// A reason to doubt a result.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PointWarning {
    /// The code of its row in the [table of warnings](crate::diagnosis::doubts::warning_kinds).
    code: Cow<'static, str>,
    /// The explanation for people.
    text: String,
}

impl PointWarning {
    pub fn new(code: &'static str, text: impl Into<String>) -> Self {
        Self { code: code.into(), text: text.into() }
    }

    /// Reads the stored form. The code may be one that this release does not know.
    pub fn parse(stored: &str) -> Self {
        let (code, text) = split(stored);
        Self { code: code.to_owned().into(), text: text.into() }
    }

    /// Returns the warnings of a stored line of any family.
    pub fn all_in(line: &Json) -> impl Iterator<Item = Self> {
        stored_in(line).map(Self::parse)
    }

    /// Returns the explanation of a stored line's warning with this code.
    pub fn text_in<'a>(line: &'a Json, code: &str) -> Option<&'a str> {
        stored_in(line).map(split).find(|(own, _)| current_code(own) == code).map(|(_, text)| text)
    }

    pub fn code(&self) -> &str {
        &self.code
    }

    pub fn text(&self) -> &str {
        &self.text
    }
}

fn stored_in(line: &Json) -> impl Iterator<Item = &str> {
    line["warnings"].as_array().into_iter().flatten().filter_map(Json::as_str)
}

fn split(stored: &str) -> (&str, &str) {
    stored.split_once(": ").unwrap_or((stored, ""))
}

impl fmt::Display for PointWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.text.is_empty() { f.write_str(&self.code) } else { write!(f, "{}: {}", self.code, self.text) }
    }
}

impl Serialize for PointWarning {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for PointWarning {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|stored| Self::parse(&stored))
    }
}

impl JsonSchema for PointWarning {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        String::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        String::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stored_warning_reads_back_unchanged() {
        for stored in ["late: 3 commands: all of them", "unknown_code: text", "no colon"] {
            assert_eq!(json!(PointWarning::parse(stored)), stored);
        }
    }

    #[test]
    fn a_merged_warning_of_a_stored_run_keeps_its_code_and_its_effect() {
        let line = json!({"warnings": ["empty_reads: 3 reads"]});
        assert_eq!(PointWarning::text_in(&line, "wrong_reads"), Some("3 reads"));
        assert_eq!(PointWarning::all_in(&line).next().expect("a warning").code(), "empty_reads");
    }

    #[test]
    fn a_code_matches_only_whole() {
        let line = json!({"warnings": [PointWarning::new("late_rounds", "one"), PointWarning::new("late_r", "two")]});
        assert_eq!(PointWarning::text_in(&line, "late_r"), Some("two"));
        assert_eq!(PointWarning::text_in(&line, "rounds"), None);
    }
}
