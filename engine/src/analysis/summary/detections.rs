//! Table of failure detection.

use super::figures::{self, with_interval};
use super::time_text;
use crate::results::{DetectionResult, Spread};
use crate::spec::Spec;
use crate::text::terminal::wrap;
use crate::text::two_digits;

/// Formats a table for `width` columns, with a row for each point and repetition; `None` if no point detects failures.
pub(crate) fn detections(results: &[DetectionResult], spec: &Spec, width: usize) -> Option<String> {
    let table = figures::table(results, spec, COLUMNS, width)?;
    let legend = " first, all know: periods from a crash until a probe fails, and until all hold the node to be dead. \
                  alarms: probes that failed falsely. deaths: running nodes declared dead. sent: messages a node and \
                  period. \u{b1} is half of a 95 % interval";
    Some(format!("Failure detection, means over the trials:\n{table}\n{}", wrap(legend, width, " ")))
}

fn percent(share: &Spread) -> String {
    if share.mean > 0.0 { format!("{} %", two_digits(share.mean * 100.0)) } else { "0".into() }
}

type Column = figures::Column<DetectionResult>;

const COLUMNS: &[Column] = &[
    Column { title: "first", rank: 1, of: |row| row.detection.first_detection.as_ref().map(with_interval) },
    Column { title: "theory", rank: 3, of: |row| Some(format!("{:.2}", row.detection.first_detection_theory?)) },
    Column { title: "declared", rank: 6, of: |row| Some(format!("{:.1}", row.detection.declared_dead?.mean)) },
    Column { title: "all know", rank: 2, of: |row| Some(format!("{:.1}", row.detection.all_know?.mean)) },
    Column { title: "time", rank: 5, of: |row| row.detection.all_know_ns.map(time_text) },
    Column { title: "alarms", rank: 0, of: |row| Some(percent(&row.detection.false_alarms)) },
    Column { title: "deaths", rank: 0, of: |row| Some(percent(&row.detection.false_deaths)) },
    Column { title: "sent", rank: 0, of: |row| Some(format!("{:.2}", row.detection.messages.mean)) },
    Column { title: "busiest", rank: 7, of: |row| Some(format!("{:.2}", row.detection.busiest.mean)) },
    Column { title: "bytes", rank: 4, of: |row| Some(format!("{:.0}", row.detection.bytes.mean)) },
];
