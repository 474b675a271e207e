//! Top of the page of two runs: the verdict, and the ratios with their intervals.

use quorumbench_harness::results::{SIDES, StoredRun};

use super::Report;
use super::document::{Badge, BadgeLevel, Cell, Column, ReportUnit, Section, Table, TableRow};
use crate::answer::capitalized;
use crate::compare::judgement::Judgement;
use crate::compare::words::{axes, by_importance, cells_of, commits, needs, ratio, sentence, short_verdict, unseen};
use crate::compare::{Comparison, ComparisonRow, ComparisonVerdict};
use crate::lists::listed;
use crate::verdict::{Failure, Verdict};

const ID: &str = "comparison";

impl Report {
    /// Puts a comparison before the charts and tables of its two runs, in place of their answers.
    pub(super) fn lead_with(&mut self, judgement: &Judgement, base: &StoredRun, new: &StoredRun) {
        let comparison = &judgement.for_people();
        let document = &mut self.document;
        document.title = format!("Is the new run of {} worse than the base?", new.name());
        document.asked.clear();
        let (word, level) = verdict(judgement);
        let differences = listed(judgement.difference_texts(), |text| text + ". ", "");
        document.answer.clone_from(&judgement.subjects);
        self.layout.subjects = judgement.subjects.len();
        self.layout.findings.clear();
        document.answer.push(format!("{differences}Verdict: {word}. Rows: {}.", sentence(comparison)));
        document.answer.extend(judgement.verdict.reason().map(|reason| capitalized(reason) + "."));
        document.answer.extend(by_importance(comparison).into_iter().filter_map(change).take(MAX_CHANGES));
        let details = commits(base, new).into_iter().chain(needs(comparison)).chain(unseen(comparison));
        document.answer.extend(details.chain(comparison.notes.iter().cloned()));
        document.badges.insert(0, Badge { text: word.into(), level, why: sentence(comparison) });
        let text = "The ratio is new to base, with its 95 % interval. `~` is the same within the threshold.";
        let section = Section { tables: vec![table(comparison)], ..Section::new(ID, "Comparison", &[text]) };
        document.sections.insert(0, section);
        for (name, side) in self.layout.runs.iter_mut().zip(SIDES).filter(|(name, side)| name != side) {
            *name = format!("{side} {name}");
        }
        self.layout.leading.insert(0, ID);
        self.layout.results = Some(ID);
    }
}

fn verdict(Judgement { comparison, verdict, .. }: &Judgement) -> (&'static str, BadgeLevel) {
    match verdict {
        Verdict::Failed(Failure::Regression, _) => ("worse", BadgeLevel::Bad),
        Verdict::Failed(..) => (verdict.name(), BadgeLevel::Bad),
        Verdict::Undecided(_) => (verdict.name(), BadgeLevel::Doubtful),
        Verdict::Passed if comparison.rows.iter().any(|row| row.verdict() == Some(ComparisonVerdict::Better)) => {
            ("better", BadgeLevel::Good)
        }
        Verdict::Passed if comparison.is_inconclusive() => ("no regression found", BadgeLevel::Plain),
        Verdict::Passed => ("the same", BadgeLevel::Good),
    }
}

/// Describes a row that is better or worse.
fn change(row: &ComparisonRow) -> Option<String> {
    let verdict = row.verdict().filter(|it| matches!(it, ComparisonVerdict::Worse | ComparisonVerdict::Better))?;
    let [base, new, ratio_text, interval, ..] = cells_of(row);
    let place = listed(&row.point, |(axis, value)| format!("{axis}={value}"), ", ");
    let place = if place.is_empty() { place } else { format!(" at {place}") };
    let times = ratio(row).map(|_| format!(", {ratio_text} times ({interval})")).unwrap_or_default();
    Some(format!("{} is {verdict}{place}: {base} to {new}{times}.", row.metric.label()))
}

fn table(comparison: &Comparison) -> Table {
    let axes = axes(comparison);
    let row = |row: &ComparisonRow| {
        let [base, new, _, interval, p, runs] = cells_of(row);
        let ratio = ratio(row);
        let shade = (row.verdict() == Some(ComparisonVerdict::Worse)).then_some(1.0);
        let ratio = Cell { text: ratio.map(|_| interval).unwrap_or_default(), shade, ..Cell::of(ratio) };
        let names = axes.iter().map(|&axis| row.point.get(axis).cloned().unwrap_or_default());
        let [verdict, base, new, p, runs] = [short_verdict(row), base, new, p, runs].map(Cell::text);
        TableRow {
            names: names.chain([row.metric.label().to_owned()]).collect(),
            cells: vec![verdict, ratio, base, new, p, runs],
            doubts: row.warned.iter().cloned().chain(row.disturbances.iter().map(ToString::to_string)).collect(),
        }
    };
    let column = |title: &str| Column { title: title.into(), unit: ReportUnit::Times };
    Table {
        title: "New compared with base".into(),
        note: String::new(),
        names: axes.iter().map(|&axis| axis.clone()).chain(["metric".into()]).collect(),
        columns: ["verdict", "ratio", "base", "new", "p", "runs"].map(column).into(),
        rows: by_importance(comparison).into_iter().map(row).collect(),
    }
}

/// Most changes that get a sentence above the table.
const MAX_CHANGES: usize = 4;
