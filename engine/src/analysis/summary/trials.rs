//! Tables of epidemics, of failure detection, and of replicas that reconcile.

use super::figures::{Column, Table, percent, with_interval};
use super::row::Coordinates;
use crate::analysis::lists::{grouped, listed};
use crate::results::{Convergence, ConvergenceResult, DetectionResult, EpidemicResult, Spread, axis_text, code_of};
use crate::spec::Spec;
use crate::text::{digits, prefix, time_text, two_digits};

/// Formats a table with a row for each point and repetition, in the order of the config, without empty columns;
/// `None` if no point gossips.
pub fn epidemic_table(results: &[EpidemicResult], spec: &Spec) -> Option<String> {
    EPIDEMICS.bare(results, spec, usize::MAX)
}

/// Formats the same table for `width` columns, with a title and a legend.
pub(crate) fn epidemics(results: &[EpidemicResult], spec: &Spec, width: usize) -> Option<String> {
    let table = if results.iter().all(|row| row.epidemic.newcomers.is_some()) { NEWCOMERS } else { EPIDEMICS };
    table.text(results, spec, width)
}

/// Formats a table like [`epidemic_table`]; `None` if no replicas reconciled.
pub fn convergence_table(results: &[ConvergenceResult], spec: &Spec) -> Option<String> {
    CONVERGENCES.bare(results, spec, usize::MAX)
}

/// Returns a line for each kind of warning, with the first point that has it and the number of points; empty without
/// warnings.
pub fn epidemic_warnings(results: &[EpidemicResult], spec: &Spec) -> String {
    warnings(results.iter().map(|row| (&row.axes, &row.warnings)), spec)
}

/// Returns the same lines for failure detection.
pub(crate) fn detection_warnings(results: &[DetectionResult], spec: &Spec) -> String {
    warnings(results.iter().map(|row| (&row.axes, &row.warnings)), spec)
}

fn warnings<'a>(results: impl Iterator<Item = (&'a Coordinates, &'a Vec<String>)>, spec: &Spec) -> String {
    let all = results.flat_map(|(axes, warnings)| warnings.iter().map(move |warning| (axes, warning)));
    let line = |(_, alike): (&str, Vec<(&Coordinates, &String)>)| {
        let (axes, warning) = alike[0];
        let point = listed(spec.varied(), |axis| format!("{axis}={}", axis_text(axes, axis)), " ");
        let count = if alike.len() > 1 { format!(" (the first of {} points)", alike.len()) } else { String::new() };
        format!("warning: {}{warning}{count}\n", prefix(&point))
    };
    listed(grouped(all, |(_, warning)| code_of(warning)), line, "")
}

const EPIDEMICS: Table<EpidemicResult> = Table {
    title: "Epidemics",
    legend: "last round: when the last node heard of it. left out: nodes that never did. updates/node: what was sent. \
             \u{b1} is half of a 95 % interval",
    place: |row| (&row.axes, row.repetition),
    columns: &[
        Column::new("last round", 0, |row| Some(with_interval(&row.epidemic.rounds_last))),
        Column::new("theory", 3, |row| row.epidemic.theory.rounds_last.map(digits)),
        Column::new("p99", 7, |row| Some(digits(row.epidemic.rounds_last.p99))),
        Column::new("mean round", 8, |row| row.epidemic.rounds_mean.as_ref().map(with_interval)),
        Column::new("left out", 1, |row| Some(percent(&row.epidemic.residue))),
        Column::new("theory", 4, |row| row.epidemic.theory.residue.map(|share| format!("{} %", digits(share * 100.0)))),
        Column::new("updates/node", 0, |row| {
            Some(with_interval(&row.epidemic.updates.unwrap_or(row.epidemic.traffic)))
        }),
        Column::new("digests/node", 4, |row| Some(digits(row.epidemic.digests?.mean))),
        Column::new("redundancy", 9, |row| Some(digits(row.epidemic.redundancy.mean))),
        Column::new("control/node", 6, |row| row.epidemic.control.as_ref().map(with_interval)),
        Column::new("bytes/node", 5, |row| Some(digits(row.epidemic.bytes_per_node.mean))),
        Column::new("wire/node", 10, |row| Some(format!("{} B", digits(row.real.as_ref()?.wire_bytes_per_node.mean)))),
        Column::new("over the wire", 11, |row| Some(format!("{:.0} %", row.real.as_ref()?.travelled * 100.0))),
        Column::new("time", 2, |row| Some(time_text(row.epidemic.last_ns))),
        Column::new("time p99", 12, |row| Some(time_text(row.real.as_ref()?.last_ns.p99))),
    ],
};

const NEWCOMERS: Table<EpidemicResult> = Table {
    title: "Epidemics with newcomers",
    legend: "news: mean round in which the other nodes heard. missed: those that never did. told: newcomers that \
             heard. wait: their rounds until then. traffic: updates sent a node, and digests if count_digests is set",
    place: |row| (&row.axes, row.repetition),
    columns: &[
        Column::new("news", 1, |row| Some(format!("{:.1}", row.epidemic.newcomers?.others_rounds_mean?.mean))),
        Column::new("missed", 2, |row| Some(format!("{:.2} %", row.epidemic.newcomers?.others_residue.mean * 100.0))),
        Column::new("told", 0, |row| Some(format!("{:.0} %", row.epidemic.newcomers?.coverage.mean * 100.0))),
        Column::new("wait", 0, |row| Some(format!("{:.1}", row.epidemic.newcomers?.wait?.mean))),
        Column::new("traffic", 0, |row| Some(format!("{:.1}", row.epidemic.traffic.mean))),
        Column::new("digests", 3, |row| Some(format!("{:.1}", row.epidemic.digests?.mean))),
        Column::new("last round", 4, |row| Some(with_interval(&row.epidemic.rounds_last))),
    ],
};

pub(crate) const DETECTIONS: Table<DetectionResult> = Table {
    title: "Failure detection",
    legend: "first, all know: periods from a crash until a probe fails, and until all hold the node to be dead. \
             alarms: probes that failed falsely. deaths: running nodes declared dead. sent: messages a node and \
             period. \u{b1} is half of a 95 % interval",
    place: |row| (&row.axes, row.repetition),
    columns: &[
        Column::new("first", 1, |row| row.detection.first_detection.as_ref().map(with_interval)),
        Column::new("theory", 3, |row| Some(format!("{:.2}", row.detection.first_detection_theory?))),
        Column::new("declared", 6, |row| Some(format!("{:.1}", row.detection.declared_dead?.mean))),
        Column::new("all know", 2, |row| Some(format!("{:.1}", row.detection.all_know?.mean))),
        Column::new("time", 5, |row| row.detection.all_know_ns.map(time_text)),
        Column::new("alarms", 0, |row| Some(short_percent(&row.detection.false_alarms))),
        Column::new("deaths", 0, |row| Some(short_percent(&row.detection.false_deaths))),
        Column::new("sent", 0, |row| Some(format!("{:.2}", row.detection.messages.mean))),
        Column::new("busiest", 7, |row| Some(format!("{:.2}", row.detection.busiest.mean))),
        Column::new("bytes", 4, |row| Some(format!("{:.0}", row.detection.bytes.mean))),
    ],
};

pub(crate) const CONVERGENCES: Table<ConvergenceResult> = Table {
    title: "Replicas that reconcile",
    legend: "rounds: until all replicas agree. bytes/update: what all of them sent for it. \u{b1} is half of a 95 % \
             interval",
    place: |row| (&row.axes, row.repetition),
    columns: &[
        Column::new("rounds", 0, |row| row.convergence.rounds.as_ref().map(with_interval)),
        Column::new("bytes/update", 0, |row| Some(with_interval(&row.convergence.bytes.all))),
        Column::new("payload", 4, |row| Some(digits(row.convergence.bytes.payload.mean))),
        Column::new("metadata", 3, |row| Some(digits(row.convergence.bytes.metadata.mean))),
        Column::new("digest", 5, |row| Some(digits(row.convergence.bytes.digest.mean))),
        Column::new("elements/update", 11, |row| Some(digits(row.convergence.elements.mean))),
        Column::new("messages/update", 12, |row| Some(digits(row.convergence.letters.mean))),
        Column::new("merged/update", 13, |row| Some(digits(row.convergence.merged.mean))),
        Column::new("redundancy", 6, |row| Some(digits(row.convergence.redundancy.mean))),
        Column::new("catch-up rounds", 2, |row| row.convergence.catch_up.map(|after| with_interval(&after.rounds))),
        Column::new("catch-up bytes", 7, |row| row.convergence.catch_up.map(|after| digits(after.bytes.mean))),
        Column::new("join rounds", 8, |row| row.convergence.join.map(|after| with_interval(&after.rounds))),
        Column::new("join bytes", 9, |row| row.convergence.join.map(|after| digits(after.bytes.mean))),
        Column::new("whole", 10, |row| row.convergence.database?.whole.map(|share| digits(share.mean))),
        Column::new("certificates", 14, |row| row.convergence.database?.certificates.map(|kept| digits(kept.mean))),
        Column::new("resurrected", 1, |row| row.convergence.database?.resurrected.as_ref().map(with_interval)),
        Column::new("not settled", 0, |row| unsettled(&row.convergence)),
    ],
};

fn short_percent(share: &Spread) -> String {
    if share.mean > 0.0 { format!("{} %", two_digits(share.mean * 100.0)) } else { "0".into() }
}

/// Returns the number of trials that ended without agreement, if there were any.
fn unsettled(convergence: &Convergence) -> Option<String> {
    let left = convergence.trials - convergence.settled;
    (left > 0).then(|| format!("{left} of {}", convergence.trials))
}
