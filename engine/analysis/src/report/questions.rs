//! The questions of a report's runs. Only runs that ask the same one share a chart.

use quorumbench_config::spec::Question;
use quorumbench_config::text::joined;
use quorumbench_harness::results::StoredRun;

use super::document::Section;
use super::layout::PageLayout;
use super::slo::SloLines;
use super::summary::{self, Subject};
use crate::answer::{Answer, Focus, question_of};
use crate::lists::grouped;
use crate::points::{BadLine, Group, LABEL, RUN, amount, groups, run_names};

/// Returns the first run's question, under which several runs are compared with each other.
pub(super) fn question(runs: &[StoredRun]) -> Question {
    let mut question = runs.first().map(question_of).unwrap_or_default();
    if !question.by.is_empty() {
        question.by.insert(0, vec![RUN.to_owned()]);
    }
    question
}

/// Groups the indices of the runs by their question. All curves ask the same one, and other runs do if they have the same main metric,
/// and vary the same amounts.
pub(super) fn alike(runs: &[StoredRun], answers: &[Answer]) -> Vec<Vec<usize>> {
    let question = |&index: &usize| {
        let (run, answer) = (&runs[index], &answers[index]);
        let is_amount = |axis: &str| run.points.keys().filter_map(|at| at.get(axis)).any(|it| amount(it).is_some());
        let amounts: Vec<&str> = run.axes().into_iter().filter(|axis| run.varies(axis) && is_amount(axis)).collect();
        let is_of_curves = answer.focus.as_ref().is_some_and(Focus::is_of_curves);
        (!is_of_curves).then(|| (answer.metrics.first().map(|metric| metric.name), amounts))
    };
    grouped(0..runs.len(), question).into_iter().map(|(_, alike)| alike).collect()
}

/// Returns the section with a chart for each question. `all` has the points of all runs.
pub(super) fn summary(
    runs: &[StoredRun],
    answers: &[Answer],
    alike: &[Vec<usize>],
    all: &[Group],
    layout: &mut PageLayout,
) -> Result<Option<Section>, BadLine> {
    let names = run_names(runs);
    let mut apart = Vec::new();
    for indices in alike.iter().filter(|_| alike.len() > 1) {
        let mut own: Vec<StoredRun> = indices.iter().map(|&index| runs[index].clone()).collect();
        own.iter_mut().zip(indices).for_each(|(run, &index)| run.manifest[LABEL] = names[index].as_str().into());
        apart.push((groups(&own)?, own));
    }
    let subject = |(number, indices): (usize, &Vec<usize>)| {
        let (groups, runs, name) = match apart.get(number) {
            Some((groups, own)) => (&groups[..], &own[..], joined(&run_names(own), "and")),
            None => (all, runs, String::new()),
        };
        let (focus, slo) = (answers[indices[0]].focus.as_ref()?, SloLines::of(runs).always_shown());
        Some(Subject { groups, question: question(runs), focus, slo, name })
    };
    Ok(summary::section(&alike.iter().enumerate().filter_map(subject).collect::<Vec<_>>(), layout))
}
