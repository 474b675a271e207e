//! The effect of each axis on a metric: its worst value over its best.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;

use super::cells::{Cell, Cells, Standing};
use super::comparisons::Study;
use super::findings::{Axis, Best, MetricName, Relation, RuledOut, Span};
use super::ranking::{Ranking, sort_key, unlikeness};
use crate::evidence::Evidence;
use crate::places::Place;
use crate::points::{LED_BY, PointId};

/// Returns the effects of a study's axes on the metric with this index, the largest first.
pub(super) fn of(study: &Study<'_>, metric: usize, standings: &[Standing]) -> Vec<Axis> {
    let winners: BTreeSet<PointId> = standings.iter().flat_map(|it| &it.points[..it.winners]).copied().collect();
    let mut axes = Vec::new();
    for (index, metrics) in study.axes.iter().enumerate() {
        let Some((size, largest)) = largest(&metrics[metric], &winners) else { continue };
        let names = metrics[0].layout.compared.iter().map(|axis| axis.name.clone()).filter(|name| name != LED_BY);
        axes.push((size, Axis { axes: names.collect(), is_asked: index == 0, largest }));
    }
    axes.shared_sort_by(|((a_fails, a), _), ((b_fails, b), _)| b_fails.cmp(a_fails).then(b.total_cmp(a)));
    axes.into_iter().map(|(_, axis)| axis).collect()
}

/// Returns the index of the metric that keeps the nearest settings from meeting the SLO, under all conditions.
pub(super) fn missed_by_all(study: &Study<'_>, best: &[Best]) -> Option<usize> {
    let misses = |best: &Best, cells: &Cells<'_>| {
        best.obstacle.and_then(|obstacle| obstacle.missed).is_some_and(|(MetricName(missed), _)| missed == cells.metric)
    };
    study.asked().iter().position(|cells| !best.is_empty() && best.iter().all(|best| misses(best, cells)))
}

/// Returns the worst value of an axis over its best, with whether some value fails, and the size of the effect. The other settings are those
/// of a best point, and the conditions those with the largest effect.
///
/// The answer states no ratio of fractions, of counts such as `errors`, or of lower bounds. `no outage` counts as a
/// downtime of zero.
fn largest(cells: &Cells<'_>, winners: &BTreeSet<PointId>) -> Option<((bool, f64), Span)> {
    let mut rows = cells.stated();
    rows.retain(|row| row.candidates().len() > 1);
    rows.shared_sort_by_cached_key(|row| sort_key(&row.conditions));
    let rankings = rows.into_iter().map(|row| Ranking::of_valid(cells, row)).filter(|it| !it.ranked.is_empty());
    let mut rankings: Vec<Ranking<'_>> = rankings.collect();
    // Rows in which every value fails are skipped, because different kinds of failure are no effect of this axis.
    if rankings.iter().any(|it| it.has_sound) {
        rankings.retain(|it| it.has_sound);
    }
    let has_winner = |it: &Ranking<'_>| it.row.cells.iter().any(|cell| winners.contains(&cell.point.id()));
    if rankings.iter().any(has_winner) {
        rankings.retain(has_winner);
    }
    let spread =
        |it: &Ranking<'_>| it.worst().map_or(f64::MIN, |(_, difference)| unlikeness(&difference).min(f64::MAX));
    let by_spread = |a: &&Ranking<'_>, b: &&Ranking<'_>| spread(a).total_cmp(&spread(b));
    let failed = rankings.iter().filter(|it| !it.ruled_out.is_empty()).max_by(by_spread);
    let widest = rankings.iter().max_by(by_spread)?;
    // A failure must not hide a ratio under other conditions.
    let ranking = failed.filter(|&failed| spread(widest) <= spread(failed).max(1.0)).unwrap_or(widest);
    let (worst, difference) = ranking.worst().unzip();
    let mut failing: Vec<_> = failed.iter().flat_map(|it| &it.ruled_out).collect();
    failing.shared_sort_by_cached_key(|(cell, _)| sort_key(&cell.point.at));
    // An axis without any effect has none under all conditions.
    let is_level = matches!(difference.map(|it| it.evidence), Some(Evidence::Same(_))) && failed.is_none();
    let place = |it: &Ranking<'_>| Place::of(&it.row.conditions, &cells.layout.conditions());
    let mut at = place(ranking);
    let is_shared =
        |(axis, value): &(String, String)| rankings.iter().all(|it| it.row.conditions.get(axis) == Some(value));
    let fails_alike = rankings.iter().all(|it| failing_names(it) == failing_names(ranking));
    if is_level || fails_alike && worst.is_none() {
        at.0.retain(is_shared);
    }
    let mut failing_at = failed.map(place).unwrap_or_default();
    if fails_alike {
        failing_at.0.retain(is_shared);
    }
    let span = Span {
        metric: MetricName(cells.metric),
        part: cells.layout.part.clone(),
        at,
        failing: RuledOut::by_doubt(failing.iter().map(|(cell, it)| (it.doubt, cell.name.as_str())).collect()),
        failing_at,
        missing_slo: missing_slo(cells, ranking),
        best: ranking.ranked[0].found(),
        tied: ranking
            .others()
            .filter(|(_, it)| matches!(it.evidence, Evidence::Same(_)))
            .map(|(cell, _)| cell.name.clone())
            .collect(),
        worst: worst.map(Cell::found),
        ratio: difference.map(|it| it.ratio).filter(|ratio| ratio.is_normal()),
        interval: difference.and_then(|it| it.interval).filter(|ends| ends.iter().all(|end| end.is_normal())),
        verdict: difference.map(Relation::of),
        within: difference.map_or(0.0, |it| it.evidence.tie_within()),
        is_of_one_repetition: difference.is_some_and(|it| it.is_of_one_repetition),
    };
    Some(((failed.is_some(), spread(widest)), span))
}

fn failing_names<'a>(ranking: &Ranking<'a>) -> BTreeSet<&'a String> {
    ranking.ruled_out.iter().map(|(cell, _)| &cell.name).collect()
}

/// Returns the values that miss more conditions of the SLO than others do, if the ranked metric does not show that.
fn missing_slo(cells: &Cells<'_>, ranking: &Ranking<'_>) -> Vec<RuledOut> {
    let missed_conditions = |cell: &Cell<'_>| cell.obstacle.map_or(0, |obstacle| obstacle.missed_conditions);
    let missed = |cell: &Cell<'_>| cell.obstacle?.missed.map(|(MetricName(metric), _)| metric);
    let Some(nearest) = ranking.ranked.iter().min_by_key(|cell| missed_conditions(cell)) else { return Vec::new() };
    let mut cases = Vec::new();
    for cell in &ranking.ranked {
        let Some(metric) = missed(cell).filter(|metric| metric.name != cells.metric.name) else { continue };
        let is_shared = missed(nearest).is_some_and(|other| other.name == metric.name);
        if !is_shared {
            cases.push((metric.label(), cell.name.as_str()));
        }
    }
    RuledOut::by_doubt(cases)
}
