//! Summaries of points over their repetitions, for tables and answers.

use crate::results::PointResult;
use crate::spec::Spec;

mod commands;
mod doubts;
mod faults;
mod figures;
mod medians;
mod order;
mod row;
mod transactions;
mod trials;

use order::Order;
use row::Coordinates;

pub use crate::analysis::answer::verdict;
pub use crate::text::{thousands, time_text};
pub(crate) use commands::commands;
pub use commands::table;
pub use doubts::warnings_text;
pub use faults::fault_table;
pub(crate) use faults::faults;
pub(crate) use row::LED_BY;
pub use row::Row;
pub(crate) use transactions::transactions;
pub(crate) use trials::{CONVERGENCES, DETECTIONS, detection_warnings, epidemics};
pub use trials::{convergence_table, epidemic_table, epidemic_warnings};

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
