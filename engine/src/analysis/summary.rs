//! Summaries of points over their repetitions, for tables and answers.

use serde_json::{Map, Value as Json};

use crate::analysis::lists::median;
use crate::results::{Percentiles, PointResult, code_of};
use crate::spec::{ProtocolName, Spec};

/// Point with all of its repetitions, or those with the same leader if figures depend on the leader. Each figure is
/// the median over the repetitions.
#[derive(Debug)]
pub struct Row<'a> {
    /// Results of the repetitions.
    pub runs: Vec<&'a PointResult>,
}

/// Groups results by point, in the order of the config: points that differ only in their protocol are neighbours. If
/// figures depend on the leader, repetitions with different leaders have separate rows: a median between them would
/// be a value that no run had.
pub fn rows<'a>(points: &'a [PointResult], spec: &Spec) -> Vec<Row<'a>> {
    let order = Order::of(spec);
    let axes: Vec<&Coordinates> = points.iter().map(|point| &point.axes).collect();
    let ranks = order.places(&axes, &["protocol"]).into_iter().zip(order.places(&axes, &[]));
    let mut ranked: Vec<_> = ranks.zip(points).collect();
    ranked.sort_by_cached_key(|&(rank, point)| (rank, point.led_by(), point.repetition));
    let rows = ranked.chunk_by(|(_, one), (_, next)| one.axes == next.axes && one.led_by() == next.led_by());
    rows.map(|runs| Row { runs: runs.iter().map(|&(_, run)| run).collect() }).collect()
}

type Coordinates = Map<String, Json>;

impl Row<'_> {
    /// Returns the median of `of` over the repetitions that have a value.
    pub fn median(&self, of: impl Fn(&PointResult) -> Option<f64>) -> Option<f64> {
        median(&self.runs.iter().filter_map(|run| of(run)).filter(|value| !value.is_nan()).collect::<Vec<_>>())
    }

    /// Returns the median of a response time over the repetitions that answered anything.
    fn time(&self, of: impl Fn(Percentiles) -> u64) -> Option<f64> {
        self.median(|run| run.response_ns.if_any().map(|times| of(times) as f64))
    }

    /// Returns true if any repetition has a warning with this code.
    pub fn warned(&self, code: &str) -> bool {
        self.runs.iter().any(|run| run.warnings.iter().any(|warning| code_of(warning) == code))
    }

    fn throughput(&self) -> f64 {
        self.median(|run| Some(run.completed_per_s)).unwrap_or_default()
    }

    fn axis(&self, name: &str) -> String {
        self.runs[0].axis(name)
    }

    fn is_floor(&self) -> bool {
        ProtocolName::named(&self.axis("protocol")).is_some_and(ProtocolName::is_floor)
    }
}

mod commands;
mod doubts;
mod faults;
mod figures;
mod medians;
mod order;
mod transactions;
mod trials;

use order::Order;

pub use crate::analysis::answer::verdict;
pub use crate::text::{thousands, time_text};
pub(crate) use commands::commands;
pub use commands::table;
pub use doubts::warnings_text;
pub use faults::fault_table;
pub(crate) use faults::faults;
pub(crate) use transactions::transactions;
pub(crate) use trials::{CONVERGENCES, DETECTIONS, detection_warnings, epidemics};
pub use trials::{convergence_table, epidemic_table, epidemic_warnings};

/// Formats a coordinate for people, with commas in large numbers.
fn coordinate_text(text: String) -> String {
    text.parse::<u32>().map_or(text, |number| thousands(f64::from(number)))
}

/// Axis for the leader, where figures depend on it.
pub(crate) const LED_BY: &str = "led by";
