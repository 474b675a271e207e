//! The winner of a row of rivals, with its lead.

use quorumbench_harness::figures::{Figure, Unit};
use quorumbench_harness::results::doubts::TroubleSeverity;
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::text::joined;

use super::cells::{Cell, Cells, Row};
use super::difference::{Difference, Evidence};
use super::words::{self, described, label};
use crate::analysis::lists::{distinct, grouped};
use crate::analysis::points::contenders;

/// The result of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ranking {
    Winner(String),
    /// The best, and those that are shown to equal it.
    Tie(Vec<String>),
    Undecided,
    /// There is no winner, for this reason.
    Void(String),
}

/// A row's ranking, and its grounds.
pub(super) struct Ranked<'a> {
    pub(super) ranking: Ranking,
    /// The best cell that competes.
    pub(super) best: Option<&'a Cell<'a>>,
    /// The rival that decides the ranking, and the lead over it.
    next: Option<(&'a Cell<'a>, Difference)>,
    /// The cells that do not compete.
    pub(super) failed: Vec<&'a Cell<'a>>,
}

/// Returns the sentence about the winner under all conditions; `None` if no row has two rivals.
pub(super) fn sentence(cells: &Cells<'_>) -> Option<String> {
    let figure = cells.figure;
    let mut ranked: Vec<_> = cells.rows.iter().filter_map(|row| Some((Ranked::of(figure, row)?, row))).collect();
    if grouped(&ranked, |(ranked, _)| &ranked.ranking).len() > MAX_CLAUSES {
        // Ties of different rivals count as one result.
        let ties = ranked.iter_mut().filter(|(ranked, _)| matches!(ranked.ranking, Ranking::Tie(_)));
        ties.for_each(|(ranked, _)| ranked.ranking = Ranking::Tie(Vec::new()));
    }
    let all: Vec<_> = ranked.iter().map(|(_, row)| &row.conditions).collect();
    let mut kinds = grouped(&ranked, |(ranked, _)| &ranked.ranking);
    kinds.shared_sort_by_key(|(_, alike)| std::cmp::Reverse(alike.len()));
    let others = kinds.split_off(kinds.len().min(MAX_CLAUSES)).iter().map(|(_, alike)| alike.len()).sum::<usize>();
    let clause = |(_, alike): &(&Ranking, Vec<&(Ranked<'_>, &Row<'_>)>)| {
        let some: Vec<_> = alike.iter().map(|(_, row)| &row.conditions).collect();
        let place = match (described(&some, &all, &cells.axes), &some[..]) {
            _ if cells.rows.len() == 1 => String::new(),
            (_, [only]) if all.len() == 1 => words::at(&label(only, &cells.axes)),
            _ if some.len() == all.len() => format!(" under {} conditions", words::all(all.len())),
            (Some(place), _) => format!(" at {place}"),
            (None, [only]) => format!(" at {}", label(only, &cells.axes)),
            (None, _) => format!(" under {} of {} conditions", some.len(), all.len()),
        };
        let closest = alike.iter().map(|(ranked, _)| ranked).min_by(|a, b| a.lead().total_cmp(&b.lead()));
        closest.expect("a kind has a row").clause(figure, &place, alike.len() > 1)
    };
    let mut clauses: Vec<String> = kinds.iter().map(clause).collect();
    clauses.extend((others > 0).then(|| format!("other results under {others} more")));
    let end = if figure.more_is_better { "Highest" } else { "Lowest" };
    let is_known = figure.percentile().is_some() || figure.name == "throughput";
    let definition = if is_known { String::new() } else { format!(" ({})", figure.definition) };
    let head = format!("{end} {}{definition} {}", figure.name, cells.part);
    (!clauses.is_empty()).then(|| format!("{}: {}.", head.trim_end(), clauses.join("; ")))
}

const MAX_TIED: usize = 5;
const MAX_CLAUSES: usize = 3;

impl<'a> Ranked<'a> {
    /// Ranks the cells of a row; `None` unless it has two rivals.
    pub(super) fn of(figure: Figure, row: &'a Row<'a>) -> Option<Self> {
        let mut rivals = contenders(row.cells.iter().filter(|cell| cell.estimate.is_some()), |cell| cell.point);
        rivals.get(1)?;
        let worth = |cell: &Cell<'_>| if figure.more_is_better { -cell.value() } else { cell.value() };
        rivals.shared_sort_by(|a, b| worth(a).total_cmp(&worth(b)));
        let (failed, sound): (Vec<_>, Vec<_>) =
            rivals.iter().copied().partition(|cell| cell.handicap(TroubleSeverity::Failing, &rivals).is_some());
        let ranked = |ranking, next| Some(Self { ranking, best: sound.first().copied(), next, failed: failed.clone() });
        let void = |why: &str| ranked(Ranking::Void(format!("no winner ({why})")), None);
        let Some((&best, others)) = sound.split_first() else { return void(&format!("all: {}", marks(&failed))) };
        let leads = others.iter().map(|&other| {
            (other, Difference::of(figure, if figure.more_is_better { [other, best] } else { [best, other] }))
        });
        let (mut close, beaten): (Vec<_>, Vec<_>) = leads.partition(|(_, lead)| lead.evidence != Evidence::Differs);
        let marked = sound.iter().find_map(|cell| Some((*cell, cell.handicap(TroubleSeverity::Disturbing, &sound)?)));
        let marked = marked.or_else(|| Some((best, best.handicap(TroubleSeverity::Doubtful, &sound)?)));
        if best.value().is_infinite() {
            void("none reached a finite value")
        } else if let Some((cell, mark)) = marked {
            void(&format!("{}: {mark}", cell.name))
        } else if figure.unit != Unit::Number
            && sound.iter().any(|cell| cell.point.is_virtual() != best.point.is_virtual())
        {
            void("measured and computed times do not compare")
        } else if best.estimate.as_ref()?.values.len() < best.point.lines.len() {
            void("repetitions lack the metric")
        } else if let Some(at) = close.iter().position(|(_, lead)| matches!(lead.evidence, Evidence::Lacks(..))) {
            ranked(Ranking::Undecided, Some(close.swap_remove(at)))
        } else if close.is_empty() {
            ranked(Ranking::Winner(best.name.clone()), beaten.into_iter().next())
        } else {
            let is_tied = |cell: &&Cell<'_>| cell.name == best.name || close.iter().any(|(it, _)| it.name == cell.name);
            let names = row.cells.iter().filter(is_tied).map(|cell| cell.name.clone()).collect();
            ranked(Ranking::Tie(names), close.pop())
        }
    }

    fn lead(&self) -> f64 {
        self.next.as_ref().map_or(f64::INFINITY, |(_, lead)| lead.ratio)
    }

    /// Words the ranking. If it `is_of_several` rows, this is the closest of them.
    fn clause(&self, figure: Figure, place: &str, is_of_several: bool) -> String {
        let value = self.best.filter(|_| !is_of_several).map(|best| format!(" ({})", best.text(figure)));
        let value = value.unwrap_or_default();
        let lead = self.best.zip(self.next.as_ref()).map(|(best, (next, lead))| {
            let least = if is_of_several { "at least " } else { "" };
            let text = match lead.text(figure) {
                Some(ratio) => format!("by {least}{ratio} over {}", next.name),
                None => format!("with {} against {} for {}", best.text(figure), next.text(figure), next.name),
            };
            (best, text, lead)
        });
        let clause = match (&self.ranking, lead) {
            (Ranking::Void(why), _) => return format!("{why}{place}"),
            (Ranking::Winner(name), Some((_, lead, _))) if lead.starts_with("by") => {
                format!("{name}{value}{place}, {lead}")
            }
            (Ranking::Winner(name), Some((_, lead, _))) => format!("{name}{place}, {lead}"),
            (Ranking::Winner(name), None) => format!("{name}{value}{place}, the only one that competes"),
            (Ranking::Tie(names), Some((.., Difference { evidence: Evidence::Same(percent), .. }))) => {
                let names = if (2..=MAX_TIED).contains(&names.len()) { joined(names, "and") } else { "several".into() };
                format!("a tie of {names}{value}{place}, within {percent} %")
            }
            (_, Some((.., lead))) if is_of_several || lead.ratio < 1.005 => {
                format!("undecided{place} ({})", lead.evidence.remedy())
            }
            (_, Some((best, text, lead))) => {
                format!("undecided{place}, though {} leads {text}, and {}", best.name, lead.evidence.remedy())
            }
            (_, None) => unreachable!("only a winner may have no rival"),
        };
        let names: Vec<&str> = self.failed.iter().map(|cell| cell.name.as_str()).collect();
        match names.len() {
            0 => clause,
            _ if is_of_several => format!("{clause}, without some ({})", marks(&self.failed)),
            1..=3 => format!("{clause}, without {} ({})", joined(&names, "and"), marks(&self.failed)),
            count => format!("{clause}, without {count} others ({})", marks(&self.failed)),
        }
    }
}

/// Returns the gravest mark of each of these cells.
fn marks(failed: &[&Cell<'_>]) -> String {
    let gravest =
        failed.iter().filter_map(|cell| cell.doubts.iter().find(|it| it.trouble.severity == TroubleSeverity::Failing));
    joined(&distinct(gravest.map(|doubt| doubt.trouble.mark)), "or")
}
