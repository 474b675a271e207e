//! The winner of a row of rivals, with its lead.

use quorumbench_harness::figures::{Figure, Unit};
use quorumbench_harness::results::doubts::TroubleSeverity;
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::text::joined;

use super::cells::{Cell, Cells, Row};
use super::difference::{Difference, Evidence};
use super::words::{self, described, label};
use crate::analysis::lists::{distinct, grouped};
use crate::analysis::max_throughput::MAX_THROUGHPUT;

/// The result of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ranking {
    Winner(String),
    /// The best, and those that are shown to equal it.
    Tie(Vec<String>),
    /// The lead over some rival is too noisy to tell.
    Noisy,
    /// The value of some rival is only a lower bound.
    Bounded,
    /// There is no winner, for this reason.
    Void(String),
}

/// A row's ranking, and its grounds.
pub(super) struct Ranked<'a> {
    pub(super) ranking: Ranking,
    /// The best cell that competes.
    pub(super) best: Option<&'a Cell<'a>>,
    /// The other cells that compete, from the best to the worst, each with the lead over it.
    pub(super) leads: Vec<(&'a Cell<'a>, Difference)>,
    /// The cells that do not compete.
    pub(super) failed: Vec<&'a Cell<'a>>,
}

/// Returns the sentence about the winner under all conditions; `None` if no row has two rivals.
pub(super) fn sentence(cells: &Cells<'_>) -> Option<String> {
    let figure = cells.figure;
    let mut ranked: Vec<_> = cells.rows.iter().filter_map(|row| Some((Ranked::of(cells, row)?, row))).collect();
    if grouped(&ranked, |(ranked, _)| &ranked.ranking).len() > MAX_CLAUSES {
        // Ties of different rivals count as one result.
        let ties = ranked.iter_mut().filter(|(ranked, _)| matches!(ranked.ranking, Ranking::Tie(_)));
        ties.for_each(|(ranked, _)| ranked.ranking = Ranking::Tie(Vec::new()));
    }
    let all: Vec<_> = ranked.iter().map(|(_, row)| &row.conditions).collect();
    let mut kinds = grouped(&ranked, |(ranked, _)| &ranked.ranking);
    kinds.shared_sort_by_key(|(_, alike)| std::cmp::Reverse(alike.len()));
    let others = kinds.split_off(kinds.len().min(MAX_CLAUSES)).iter().map(|(_, alike)| alike.len()).sum::<usize>();
    // A sentence about a single row has room for the lead over each candidate.
    let max_leads = if ranked.len() == 1 { MAX_LEADS } else { 1 };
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
        let closest = alike.iter().map(|(ranked, _)| ranked).min_by(|a, b| a.closeness().total_cmp(&b.closeness()));
        closest.expect("a kind has a row").clause(figure, &place, alike.len() > 1, max_leads)
    };
    let mut clauses: Vec<String> = kinds.iter().map(clause).collect();
    clauses.extend((others > 0).then(|| format!("other results under {others} more")));
    let end = if figure.more_is_better { "Highest" } else { "Lowest" };
    let is_known = figure.percentile().is_some() || figure.name == "throughput";
    let definition = if is_known { String::new() } else { format!(" ({})", figure.definition) };
    let name = if figure.name == MAX_THROUGHPUT.name {
        "max throughput".into()
    } else {
        format!("{}{definition}", figure.name)
    };
    let head = format!("{end} {name} {}", cells.part);
    (!clauses.is_empty()).then(|| format!("{}: {}.", head.trim_end(), clauses.join("; ")))
}

/// Most rivals whose distance from the best a sentence gives.
const MAX_LEADS: usize = 3;
const MAX_TIED: usize = 5;
const MAX_CLAUSES: usize = 3;

impl<'a> Ranked<'a> {
    /// Ranks the cells of a row; `None` unless it has two rivals.
    pub(super) fn of(cells: &Cells<'_>, row: &'a Row<'a>) -> Option<Self> {
        let (figure, mut rivals) = (cells.figure, row.rivals());
        rivals.get(1)?;
        let worth = |cell: &Cell<'_>| if figure.more_is_better { -cell.value() } else { cell.value() };
        rivals.shared_sort_by(|a, b| worth(a).total_cmp(&worth(b)));
        let (failed, sound): (Vec<_>, Vec<_>) =
            rivals.iter().copied().partition(|cell| cell.handicap(TroubleSeverity::Failing, &rivals).is_some());
        let Some((&best, others)) = sound.split_first() else {
            let ranking = Ranking::Void(format!("no winner (all: {})", marks(&failed)));
            return Some(Self { ranking, best: None, leads: Vec::new(), failed });
        };
        let lead = |other| Difference::of(cells, if figure.more_is_better { [other, best] } else { [best, other] });
        let leads: Vec<_> = others.iter().map(|&other| (other, lead(other))).collect();
        let has = |evidence| leads.iter().any(|(_, lead)| lead.evidence == evidence);
        let is_tied = |cell: &&Cell<'_>| {
            leads.iter().any(|(other, lead)| other.name == cell.name && matches!(lead.evidence, Evidence::Same(_)))
        };
        let ranking = if let Some(why) = why_void(figure, &sound) {
            Ranking::Void(format!("no winner ({why})"))
        } else if has(Evidence::Bounded) {
            Ranking::Bounded
        } else if has(Evidence::Noisy) {
            Ranking::Noisy
        } else if others.iter().any(is_tied) {
            let tied = row.cells.iter().filter(|cell| cell.name == best.name || is_tied(cell));
            Ranking::Tie(tied.map(|cell| cell.name.clone()).collect())
        } else {
            Ranking::Winner(best.name.clone())
        };
        Some(Self { ranking, best: Some(best), leads, failed })
    }

    /// Returns the widest lead that shows no difference, and the share within which its values are the same.
    pub(super) fn tie(&self) -> Option<(&Difference, f64)> {
        let tie = |(_, lead): &'_ (&Cell<'_>, Difference)| match lead.evidence {
            Evidence::Same(share) => Some(share),
            _ => None,
        };
        self.leads.iter().filter_map(|lead| Some((&lead.1, tie(lead)?))).max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// Returns a number that is lowest for the row whose claim is the weakest: the smallest lead, or the widest tie.
    fn closeness(&self) -> f64 {
        match self.ranking {
            Ranking::Tie(_) => -self.tie().map_or(0.0, |(_, share)| share),
            _ => self.leads.first().map_or(f64::INFINITY, |(_, lead)| lead.ratio),
        }
    }

    /// Words the ranking. If it `is_of_several` rows, this is the closest of them.
    fn clause(&self, figure: Figure, place: &str, is_of_several: bool, max_leads: usize) -> String {
        let best = match (&self.ranking, self.best) {
            (Ranking::Void(why), _) => return format!("{why}{place}"),
            (_, best) => best.expect("a ranking that is not void has a best cell"),
        };
        let value = if is_of_several { String::new() } else { format!(" ({})", best.text(figure)) };
        let lead_text = |(next, lead): &(&Cell<'_>, Difference)| match lead.text(figure) {
            Some(ratio) => format!("by {}{ratio} over {}", if is_of_several { "at least " } else { "" }, next.name),
            None => format!("with {} against {} for {}", best.text(figure), next.text(figure), next.name),
        };
        let leads = |evidence: Evidence| {
            let alike = self.leads.iter().filter(|(_, lead)| lead.evidence == evidence);
            let has_ratios = alike.clone().all(|(_, lead)| lead.text(figure).is_some());
            joined(&alike.take(if has_ratios { max_leads } else { 1 }).map(lead_text).collect::<Vec<_>>(), "and")
        };
        let clear = leads(Evidence::Differs);
        let also = if clear.is_empty() || is_of_several {
            String::new()
        } else {
            format!(", and {} leads {clear}", best.name)
        };
        let has_ratio = self.leads.first().is_some_and(|(_, lead)| lead.text(figure).is_some());
        let clause = match (&self.ranking, self.tie()) {
            (Ranking::Tie(names), Some((lead, share))) => {
                let names = if (2..=MAX_TIED).contains(&names.len()) { joined(names, "and") } else { "several".into() };
                format!("{names}{value} are {}{place}{also}", lead.same_text(share))
            }
            (Ranking::Noisy, _) if is_of_several => {
                let lead = self.leads.iter().find(|(_, lead)| lead.evidence == Evidence::Noisy);
                let ratio = lead.and_then(|(next, lead)| Some((next, lead.text(figure)?)));
                let example =
                    ratio.map(|(next, ratio)| format!(", such as {} by {ratio} over {}", best.name, next.name));
                format!("too noisy to tell{place}{} ({})", example.unwrap_or_default(), best.remedy())
            }
            (Ranking::Noisy, _) => {
                let close = leads(Evidence::Noisy);
                format!("too noisy to tell{place} whether {}{value} leads {close} ({}){also}", best.name, best.remedy())
            }
            (Ranking::Bounded, _) => {
                let all = std::iter::once(best).chain(self.leads.iter().map(|(cell, _)| *cell));
                let names: Vec<&str> = all.filter(|cell| !cell.is_exact()).map(|cell| cell.name.as_str()).collect();
                let verb = if names.len() == 1 { "has" } else { "have" };
                format!("no winner{place}, because {} {verb} only a lower bound", joined(&names, "and"))
            }
            _ if clear.is_empty() => format!("{}{value}{place}, the only one that competes", best.name),
            _ if has_ratio => format!("{}{value}{place}, {clear}", best.name),
            _ => format!("{}{place}, {clear}", best.name),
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

/// Says why the cells that compete, the best first, have no winner whatever their values are.
fn why_void(figure: Figure, sound: &[&Cell<'_>]) -> Option<String> {
    let best = sound[0];
    let marked = sound.iter().find_map(|cell| Some((*cell, cell.handicap(TroubleSeverity::Disturbing, sound)?)));
    let marked = marked.or_else(|| Some((best, best.handicap(TroubleSeverity::Doubtful, sound)?)));
    let lacking = best.point.lines.len().saturating_sub(best.estimate.as_ref()?.values.len());
    let is_of_curve = figure.name == MAX_THROUGHPUT.name;
    if best.value().is_infinite() {
        Some("none reached a finite value".into())
    } else if let Some((cell, mark)) = marked {
        Some(format!("{}: {mark}", cell.name))
    } else if figure.unit != Unit::Number && sound.iter().any(|cell| cell.point.is_virtual() != best.point.is_virtual())
    {
        Some("measured and computed times do not compare".into())
    } else if lacking > 0
        && !is_of_curve
        && !(best.point.trims_void_repetitions() && lacking <= best.point.void_repetitions())
    {
        Some("repetitions lack the metric".into())
    } else {
        None
    }
}

/// Returns the gravest mark of each of these cells.
fn marks(failed: &[&Cell<'_>]) -> String {
    let gravest =
        failed.iter().filter_map(|cell| cell.doubts.iter().find(|it| it.trouble.severity == TroubleSeverity::Failing));
    joined(&distinct(gravest.map(|doubt| doubt.trouble.mark)), "or")
}
