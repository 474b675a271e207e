//! Table of epidemics, with measured and predicted figures side by side.

use std::fmt::Write as _;

use super::figures::{self, Line, percent, with_interval};
use super::{time_text, warning_code};
use crate::results::{DetectionResult, EpidemicResult};
use crate::spec::Spec;
use crate::text::digits;
use crate::text::terminal::wrap;

/// Formats a table with a row for each point and repetition, in the order of the config, without empty columns;
/// `None` if no point gossips.
pub fn epidemic_table(results: &[EpidemicResult], spec: &Spec) -> Option<String> {
    figures::table(results, spec, COLUMNS, usize::MAX)
}

/// Formats the same table for `width` columns, with a title and a legend.
pub(crate) fn epidemics(results: &[EpidemicResult], spec: &Spec, width: usize) -> Option<String> {
    if results.iter().all(|row| row.epidemic.newcomers.is_some()) {
        let table = figures::table(results, spec, NEWCOMERS, width)?;
        let legend = " news: mean round in which the other nodes heard. missed: those that never did. told: newcomers that \
                      heard. wait: their rounds until then. traffic: updates sent a node, and digests if count_digests is set";
        return Some(format!(
            "Epidemics with newcomers, means over the trials:\n{table}\n{}",
            wrap(legend, width, " ")
        ));
    }
    let table = figures::table(results, spec, COLUMNS, width)?;
    let legend = " last round: when the last node heard of it. left out: nodes that never did. updates/node: what \
                  was sent. \u{b1} is half of a 95 % interval";
    Some(format!("Epidemics, means over the trials:\n{table}\n{}", wrap(legend, width, " ")))
}

/// Returns a line for each kind of warning, with the first point that has it and the number of points; empty without
/// warnings.
pub fn epidemic_warnings(results: &[EpidemicResult], spec: &Spec) -> String {
    warnings(results, |row| &row.warnings, spec)
}

/// Returns the same lines for failure detection.
pub(crate) fn detection_warnings(results: &[DetectionResult], spec: &Spec) -> String {
    warnings(results, |row| &row.warnings, spec)
}

fn warnings<R: Line>(results: &[R], of: fn(&R) -> &[String], spec: &Spec) -> String {
    let mut kinds: Vec<(&str, String, usize)> = Vec::new();
    let varied = spec.varied();
    for (row, warning) in results.iter().flat_map(|row| of(row).iter().map(move |warning| (row, warning))) {
        if let Some((.., count)) = kinds.iter_mut().find(|(code, ..)| *code == warning_code(warning)) {
            *count += 1;
            continue;
        }
        let point = varied.iter().map(|&axis| format!("{axis}={}", row.axis(axis))).collect::<Vec<_>>().join(" ");
        let point = if point.is_empty() { point } else { format!("{point}: ") };
        kinds.push((warning_code(warning), format!("{point}{warning}"), 1));
    }
    let mut text = String::new();
    for (_, warning, count) in kinds {
        let count = if count > 1 { format!(" (the first of {count} points)") } else { String::new() };
        let _ = writeln!(text, "warning: {warning}{count}");
    }
    text
}

type Column = figures::Column<EpidemicResult>;

const COLUMNS: &[Column] = &[
    Column { title: "last round", rank: 0, of: |row| Some(with_interval(&row.epidemic.rounds_last)) },
    Column { title: "theory", rank: 3, of: |row| row.epidemic.theory.rounds_last.map(digits) },
    Column { title: "p99", rank: 7, of: |row| Some(digits(row.epidemic.rounds_last.p99)) },
    Column { title: "mean round", rank: 8, of: |row| row.epidemic.rounds_mean.as_ref().map(with_interval) },
    Column { title: "left out", rank: 1, of: |row| Some(percent(&row.epidemic.residue)) },
    Column {
        title: "theory",
        rank: 4,
        of: |row| row.epidemic.theory.residue.map(|share| format!("{} %", digits(share * 100.0))),
    },
    Column {
        title: "updates/node",
        rank: 0,
        of: |row| Some(with_interval(&row.epidemic.updates.unwrap_or(row.epidemic.traffic))),
    },
    Column { title: "digests/node", rank: 4, of: |row| Some(digits(row.epidemic.digests?.mean)) },
    Column { title: "redundancy", rank: 9, of: |row| Some(digits(row.epidemic.redundancy.mean)) },
    Column { title: "control/node", rank: 6, of: |row| row.epidemic.control.as_ref().map(with_interval) },
    Column { title: "bytes/node", rank: 5, of: |row| Some(digits(row.epidemic.bytes_per_node.mean)) },
    Column {
        title: "wire/node",
        rank: 10,
        of: |row| Some(format!("{} B", digits(row.real.as_ref()?.wire_bytes_per_node.mean))),
    },
    Column {
        title: "over the wire",
        rank: 11,
        of: |row| Some(format!("{:.0} %", row.real.as_ref()?.travelled * 100.0)),
    },
    Column { title: "time", rank: 2, of: |row| Some(time_text(row.epidemic.last_ns)) },
    Column { title: "time p99", rank: 12, of: |row| Some(time_text(row.real.as_ref()?.last_ns.p99)) },
];

const NEWCOMERS: &[Column] = &[
    Column {
        title: "news",
        rank: 1,
        of: |row| Some(format!("{:.1}", row.epidemic.newcomers?.others_rounds_mean?.mean)),
    },
    Column {
        title: "missed",
        rank: 2,
        of: |row| Some(format!("{:.2} %", row.epidemic.newcomers?.others_residue.mean * 100.0)),
    },
    Column {
        title: "told",
        rank: 0,
        of: |row| Some(format!("{:.0} %", row.epidemic.newcomers?.coverage.mean * 100.0)),
    },
    Column { title: "wait", rank: 0, of: |row| Some(format!("{:.1}", row.epidemic.newcomers?.wait?.mean)) },
    Column { title: "traffic", rank: 0, of: |row| Some(format!("{:.1}", row.epidemic.traffic.mean)) },
    Column { title: "digests", rank: 3, of: |row| Some(format!("{:.1}", row.epidemic.digests?.mean)) },
    Column { title: "last round", rank: 4, of: |row| Some(with_interval(&row.epidemic.rounds_last)) },
];
