//! Tables and answers of typed results, for programs that hold them.

use std::path::Path;

use quorumbench_harness::results::{
    ConvergenceResult, EpidemicResult, PointRecord, PointResult, PointWarning, StoredRun, named,
};
use quorumbench_harness::sorting::{InsertAll, SharedSort};
use quorumbench_harness::spec::Spec;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::doubts::{Doubts, Marks, by_kind};
use super::tables::Tables;
use crate::answer::Answer;
use crate::lines::as_texts;
use crate::lists::{grouped, listed, median};
use crate::points::{Group, groups};

/// Point with all of its repetitions, or those with the same leader if figures depend on the leader.
#[derive(Debug)]
pub struct SummaryRow<'a> {
    /// Results of the repetitions.
    pub runs: Vec<&'a PointResult>,
}

impl SummaryRow<'_> {
    /// Returns the median of `of` over the repetitions that have a value.
    pub fn median(&self, of: impl Fn(&PointResult) -> Option<f64>) -> Option<f64> {
        median(&self.runs.iter().filter_map(|run| of(run)).filter(|value| !value.is_nan()).collect::<Vec<_>>())
    }

    /// Returns true if any repetition has a warning with this code.
    pub fn warned(&self, code: &str) -> bool {
        self.runs.iter().any(|run| run.warnings.iter().any(|warning| PointWarning::parse(warning).code() == code))
    }
}

/// Groups results by point, in the order of a table: points that differ only in their protocol are neighbours.
pub fn rows<'a>(points: &'a [PointResult], spec: &Spec) -> Vec<SummaryRow<'a>> {
    let place = |result: &PointResult| (named(&result.axes).collect::<Vec<_>>(), result.led_by());
    let mut alike: std::collections::BTreeMap<_, _> = grouped(points, |result| place(result)).into_iter().insert_all();
    let Some(group) = group(points, &spec.resolved()) else { return Vec::new() };
    let mut row = |record: &PointRecord| {
        let mut runs = alike.remove(&place(&record.into()))?;
        runs.shared_sort_by_key(|run| run.repetition);
        Some(SummaryRow { runs })
    };
    whole(&group).points().iter().filter_map(|point| row(&point.results[0])).collect()
}

/// Formats a table with all columns, without control characters, for a terminal.
pub fn table(rows: &[SummaryRow<'_>], spec: &Spec) -> String {
    first_table(results(rows), spec).unwrap_or_default()
}

/// Formats a table with a row for each point and fault, and tables for the sides of splits; `None` without faults.
pub fn fault_table(rows: &[SummaryRow<'_>], spec: &Spec) -> Option<String> {
    let group = group(results(rows), &spec.resolved())?;
    let tables = group.family.tables.iter().filter(|table| table.figures[0].is_of_faults());
    let tables: Vec<String> = tables.filter_map(|table| whole(&group).titled(table)).collect();
    (!tables.is_empty()).then(|| tables.join("\n\n"))
}

/// Formats the tables of rounds and of measured times, with a row for each point and without empty columns; `None` if no point gossips.
pub fn epidemic_table(results: &[EpidemicResult], spec: &Spec) -> Option<String> {
    let group = group(results, &spec.resolved())?;
    let tables: Vec<String> = group.family.tables[..2].iter().filter_map(|table| whole(&group).bare(table)).collect();
    Some(tables.join("\n\n"))
}

/// Formats a table like [`epidemic_table`]; `None` if no replicas reconciled.
pub fn convergence_table(results: &[ConvergenceResult], spec: &Spec) -> Option<String> {
    first_table(results, spec)
}

/// Returns a line for each kind of warning, with the first point that has it and the number of points; empty without
/// warnings.
pub fn epidemic_warnings(results: &[EpidemicResult], spec: &Spec) -> String {
    listed(group(results, &spec.resolved()).iter().flat_map(by_kind), |line| line + "\n", "")
}

/// Returns the warnings in words, each kind once, with the number of repetitions that have it.
pub fn warnings_text(rows: &[SummaryRow<'_>]) -> String {
    let Some(group) = group(results(rows), &Json::Null) else { return String::new() };
    Doubts::of(&group.points.iter().collect::<Vec<_>>())
        .text(Marks { doubted: true, too_few: true, ..Marks::default() }, usize::MAX)
}

/// Returns the answer of these rows, one statement in each line. The rows themselves show which axes vary.
pub fn verdict(rows: &[SummaryRow<'_>], _varied: &[&str]) -> String {
    as_texts(&Answer::of(&run(results(rows), &Json::Null), None).unwrap_or_default().lines()).join("\n")
}

fn results<'a>(rows: &[SummaryRow<'a>]) -> impl Iterator<Item = &'a PointResult> {
    rows.iter().flat_map(|row| row.runs.iter().copied())
}

fn run(results: impl IntoIterator<Item = impl Serialize>, spec: &Json) -> StoredRun {
    StoredRun::of_lines(Path::new(""), json!({"spec": spec}), results.into_iter().map(|result| json!(result)))
}

/// Groups results of one family; `None` without any.
fn group(results: impl IntoIterator<Item = impl Serialize>, spec: &Json) -> Option<Group> {
    groups(&[run(results, spec)]).ok()?.into_iter().find(|group| !group.points.is_empty())
}

fn whole(group: &Group) -> Tables<'_> {
    Tables::new(group, group.points.iter().collect(), &[], usize::MAX)
}

fn first_table(results: impl IntoIterator<Item = impl Serialize>, spec: &Spec) -> Option<String> {
    let group = group(results, &spec.resolved())?;
    whole(&group).bare(&group.family.tables[0])
}
