//! The part of an answer that opens a report: the candidates in their order, and the subject of its one chart.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::terminal::visible;
use quorumbench_config::text::{NONE, joined};
use quorumbench_harness::results::Coordinates;

use super::cells::{Cell, Cells, Standing};
use super::comparisons::Study;
use super::contest::Contest;
use super::effects;
use super::findings::MetricName;
use super::wording::{marked, name};
use crate::limits::Limits;
use crate::lines::{Entry, Line};
use crate::lists::distinct;
use crate::places::Place;

/// The subject of a report's first chart.
#[derive(Debug)]
pub(crate) struct Focus {
    pub(crate) metric: Metric,
    /// The axis that matters most to it, and the next if that has an effect too. Axes that the question combines stand together.
    pub(crate) axes: Vec<Vec<String>>,
    /// The point whose values all other axes have: the best, the nearest, or else the last.
    pub(crate) at: Coordinates,
    pub(crate) is_best: bool,
}

/// Takes the metric whose condition most points miss, or else the one that ranks the settings.
pub(super) fn focus(study: &Study<'_>, standings: &[Standing], limits: Option<&Limits>) -> Option<Focus> {
    let is_limited = |it: Metric| !it.is_count() && limits.is_some_and(|limits| limits.metrics().any(|own| own == it));
    let misses = |cells: &Cells<'_>| {
        let missed = cells.all().filter_map(|cell| cell.obstacle?.missed);
        missed.filter(|(MetricName(metric), _)| *metric == cells.metric).count()
    };
    let limited = study.asked().iter().enumerate().filter(|(_, cells)| is_limited(cells.metric));
    let index = limited.rev().max_by_key(|(_, cells)| misses(cells)).map_or(study.deciding, |(index, _)| index);
    let cells = &study.asked()[index];
    let last = || cells.stated().last()?.candidates().pop();
    let point = Standing::best(standings).and_then(|best| cells.of_id(best)).or_else(last)?.point;
    let axes = effects::of(study, index, standings).into_iter().take(2).enumerate();
    let axes = axes.filter(|(rank, axis)| *rank == 0 || axis.largest.has_effect()).map(|(_, axis)| axis.axes).collect();
    Some(Focus { metric: cells.metric, axes, at: point.at.clone(), is_best: standings.iter().any(|it| it.is_decided) })
}

/// Returns a table of the best points under each condition, then the second best, and so on.
pub(super) fn candidates(contest: &Contest<'_>, standings: &[Standing], limits: Option<&Limits>) -> Line {
    let mut ranked: Vec<_> = standings.iter().flat_map(|it| it.points.iter().enumerate()).collect();
    ranked.shared_sort_by_key(|&(rank, _)| rank);
    let conditions = contest.conditions();
    let row = |cell: &Cell<'_>| {
        let value = |cells: &Cells<'_>| cells.of_point(cell.point).map(|own| marked(cells.metric, &own.found()));
        let verdict = match cell.obstacle.filter(|it| !it.is_void_if_shared) {
            None => limits.map_or("", |_| "passed"),
            Some(_) if limits.is_some_and(|limits| limits.is_undecided_at(cell.point)) => "undecided",
            Some(obstacle) if obstacle.missed_conditions > 0 => "failed",
            Some(obstacle) => obstacle.doubt,
        };
        let settings = contest.place(cell).to_string() + &Place::of(&cell.point.at, &conditions).suffix();
        let values = contest.metrics.iter().map(|cells| value(cells).unwrap_or_else(|| NONE.into()));
        [visible(&settings)].into_iter().chain(values).chain([verdict.into()]).collect()
    };
    let names = contest.metrics.iter().map(|cells| name(cells.metric));
    let head = ["settings"].into_iter().chain(names).chain([limits.map_or("", |_| "SLO")]).map(String::from).collect();
    let shown = ranked.iter().take(MAX_ROWS).filter_map(|&(_, &point)| contest.metrics[0].of_id(point));
    let cells = shown.clone().flat_map(|cell| contest.metrics.iter().filter_map(|cells| cells.of_point(cell.point)));
    let marks = distinct(cells.flat_map(Cell::marks));
    let notes = [
        (!marks.is_empty()).then(|| format!("* {}", joined(&marks, "or"))),
        (ranked.len() > MAX_ROWS).then(|| format!("The table has the first {MAX_ROWS} of {}.", ranked.len())),
    ];
    let table = [head].into_iter().chain(shown.map(row)).collect();
    Line { table, ..Line::new("Candidates", notes.iter().flatten().map(Entry::main)) }
}

const MAX_ROWS: usize = 100;
