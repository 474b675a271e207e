//! Row of a summary: the repetitions of a point, and its coordinates.

use serde_json::{Map, Value as Json};

use crate::analysis::lists::median;
use crate::results::{Percentiles, PointResult, code_of};
use crate::spec::ProtocolName;
use crate::text::thousands;

/// Point with all of its repetitions, or those with the same leader if figures depend on the leader. Each figure is
/// the median over the repetitions.
#[derive(Debug)]
pub struct Row<'a> {
    /// Results of the repetitions.
    pub runs: Vec<&'a PointResult>,
}

impl Row<'_> {
    /// Returns the median of `of` over the repetitions that have a value.
    pub fn median(&self, of: impl Fn(&PointResult) -> Option<f64>) -> Option<f64> {
        median(&self.runs.iter().filter_map(|run| of(run)).filter(|value| !value.is_nan()).collect::<Vec<_>>())
    }

    /// Returns the median of a response time over the repetitions that answered anything.
    pub(super) fn time(&self, of: impl Fn(Percentiles) -> u64) -> Option<f64> {
        self.median(|run| run.response_ns.if_any().map(|times| of(times) as f64))
    }

    /// Returns true if any repetition has a warning with this code.
    pub fn warned(&self, code: &str) -> bool {
        self.runs.iter().any(|run| run.warnings.iter().any(|warning| code_of(warning) == code))
    }

    pub(super) fn throughput(&self) -> f64 {
        self.median(|run| Some(run.completed_per_s)).unwrap_or_default()
    }

    pub(super) fn axis(&self, name: &str) -> String {
        self.runs[0].axis(name)
    }

    pub(super) fn is_floor(&self) -> bool {
        ProtocolName::named(&self.axis("protocol")).is_some_and(ProtocolName::is_floor)
    }
}

pub(super) type Coordinates = Map<String, Json>;

/// Formats a coordinate for people, with commas in large numbers.
pub(super) fn coordinate_text(text: String) -> String {
    text.parse::<u32>().map_or(text, |number| thousands(f64::from(number)))
}

/// Axis for the leader, where figures depend on it.
pub(crate) const LED_BY: &str = "led by";
