//! The effects of each axis: its largest on the main metric for the answer, and one on every metric for `--json`.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::results::Coordinates;

use super::cells::{Cell, Cells, Row};
use super::comparisons::{Study, compared_pairs};
use super::findings::{Axis, Best, Comparison, Effect, Leader, MetricName, Relation, RuledOut, Span};
use super::ranking::{Ranking, sort_key, unlikeness};
use crate::evidence::{Difference, Evidence};
use crate::lists::{bounds, grouped};
use crate::places::{Place, Scope};
use crate::points::{LED_BY, Point};

/// Returns the effects of a study's axes, the largest first. `winners` are its best points, which `best` describes.
pub(super) fn of(study: &Study<'_>, winners: &[&Point], best: &[Best]) -> Vec<Axis> {
    let deciding = missed_by_all(study, best).unwrap_or(study.deciding);
    let mut axes = Vec::new();
    for (index, metrics) in study.axes.iter().enumerate() {
        let effects: Vec<Effect> = metrics.iter().filter_map(effect).collect();
        let (size, largest) = largest(&metrics[deciding], winners).filter(|_| study.is_main).unzip();
        let is_level = largest.as_ref().is_some_and(|span| {
            matches!(span.verdict, Some(Relation::Same | Relation::TooNoisy)) && span.failing.is_empty()
        });
        let elsewhere =
            if is_level { elsewhere(metrics, deciding, winners) } else { savings(metrics, deciding, winners) };
        let names = metrics[0].layout.compared.iter().map(|axis| axis.name.clone()).filter(|name| name != LED_BY);
        if !effects.is_empty() || largest.is_some() {
            let axis = Axis { axes: names.collect(), is_asked: index == 0, largest, elsewhere, effects };
            axes.push((size.unwrap_or(f64::NEG_INFINITY), axis));
        }
    }
    axes.shared_sort_by(|a, b| b.0.total_cmp(&a.0));
    axes.into_iter().map(|(_, axis)| axis).collect()
}

/// Returns the index of the metric that keeps the nearest settings from meeting the SLO, under all conditions.
fn missed_by_all(study: &Study<'_>, best: &[Best]) -> Option<usize> {
    let misses = |best: &Best, cells: &Cells<'_>| {
        best.obstacle.and_then(|obstacle| obstacle.missed).is_some_and(|(MetricName(missed), _)| missed == cells.metric)
    };
    study.asked().iter().position(|cells| !best.is_empty() && best.iter().all(|best| misses(best, cells)))
}

/// Returns the effects of an axis that has none on the `deciding` metric with the best settings.
fn elsewhere(metrics: &[Cells<'_>], deciding: usize, winners: &[&Point]) -> Vec<Span> {
    let span =
        |cells: &Cells<'_>, winners: &[&Point]| Some(Span { missing_slo: Vec::new(), ..largest(cells, winners)?.1 });
    // A point that fails does so by every metric, so its failure is named once.
    let mut of_metrics = metrics.iter().filter_map(|cells| Some(Span { failing: Vec::new(), ..span(cells, winners)? }));
    let with_other_settings = span(&metrics[deciding], &[]).filter(Span::has_effect);
    of_metrics.find(Span::has_effect).into_iter().chain(with_other_settings).collect()
}

/// Returns the effects of an axis on the costs that it is there to save.
fn savings(metrics: &[Cells<'_>], deciding: usize, winners: &[&Point]) -> Vec<Span> {
    let saved =
        metrics.iter().filter(|cells| cells.metric != metrics[deciding].metric && cells.layout.saves(cells.metric));
    let spans = saved.filter_map(|cells| largest(cells, winners));
    spans
        .map(|(_, span)| Span { failing: Vec::new(), missing_slo: Vec::new(), ..span })
        .filter(Span::has_effect)
        .collect()
}

/// Returns the worst value of an axis over its best, with a number that is higher for a larger effect. The other settings are those
/// of a best point, and the conditions those with the largest effect.
///
/// The answer states no ratio of fractions, of counts such as `errors`, or of lower bounds. `no outage` counts as a
/// downtime of zero.
fn largest(cells: &Cells<'_>, winners: &[&Point]) -> Option<(f64, Span)> {
    let winners: BTreeSet<_> = winners.iter().map(|point| point.id()).collect();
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
        within: difference.map_or(0.0, |it| share_of(it.evidence)),
        is_of_one_repetition: difference.is_some_and(|it| it.is_of_one_repetition),
    };
    Some((if failed.is_some() { f64::INFINITY } else { spread(ranking) }, span))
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

/// Returns the best candidates and the comparisons of all rows; `None` if there is neither.
fn effect(cells: &Cells<'_>) -> Option<Effect> {
    let rows = cells.stated().into_iter().filter(|row| row.candidates().len() > 1);
    let rankings: Vec<Ranking<'_>> = rows.map(|row| Ranking::of_valid(cells, row)).collect();
    let all: Vec<&Coordinates> = rankings.iter().map(|ranking| &ranking.row.conditions).collect();
    let axes = cells.layout.conditions();
    let scope = |some: Vec<&Coordinates>| Scope::of(&some, &all, &axes);

    let has_winner = |it: &&Ranking<'_>| cells.quantity().is_none() && it.has_sound;
    let level = |ranking: &&Ranking<'_>| {
        let ties = ranking.others().filter(|(_, it)| matches!(it.evidence, Evidence::Same(_)));
        let names: BTreeSet<String> =
            ties.map(|(cell, _)| &cell.name).chain([&ranking.ranked[0].name]).cloned().collect();
        names
    };
    let leader = |(mut names, alike): (BTreeSet<String>, Vec<&Ranking<'_>>)| {
        let name = alike[0].ranked[0].name.clone();
        names.remove(&name);
        let within = alike.iter().flat_map(|it| &it.differences).map(|it| share_of(it.evidence)).fold(0.0, f64::max);
        let scope = scope(alike.iter().map(|ranking| &ranking.row.conditions).collect());
        Leader { name, tied: names.into_iter().collect(), within, scope }
    };
    let best: Vec<Leader> = grouped(rankings.iter().filter(has_winner), level).into_iter().map(leader).collect();

    let mut pairs = Vec::new();
    for ranking in &rankings {
        pairs.extend(compared_pairs(cells, ranking).into_iter().map(|(pair, it)| (ranking.row, pair, it)));
    }
    let comparison = |((over, name, verdict), alike): (_, Vec<(&Row<'_>, [&Cell<'_>; 2], Difference)>)| {
        let largest = alike.iter().max_by(|a, b| a.2.factor().total_cmp(&b.2.factor())).expect("a group has a pair");
        let differences = || alike.iter().map(|&(.., difference)| difference);
        let intervals = differences().map(|it| it.interval).collect::<Option<Vec<_>>>();
        let are_finite = |ends: &[f64; 2]| ends.iter().all(|end| end.is_normal());
        Comparison {
            name,
            over,
            verdict,
            scope: scope(alike.iter().map(|(row, ..)| &row.conditions).collect()),
            ratios: Some(bounds(differences().map(|it| it.ratio))).filter(are_finite),
            interval: intervals.map(|all| bounds(all.concat())).filter(are_finite),
            within: differences().map(|it| share_of(it.evidence)).fold(0.0, f64::max),
            largest_at: Place::of(&largest.0.conditions, &axes),
            values: largest.1.map(Cell::found),
        }
    };
    let alike = grouped(pairs, |(_, [over, own], it)| (over.name.clone(), own.name.clone(), Relation::of(*it)));
    let comparisons: Vec<Comparison> = alike.into_iter().map(comparison).collect();
    let effect = Effect { metric: MetricName(cells.metric), part: cells.layout.part.clone(), best, comparisons };
    (!rankings.is_empty()).then_some(effect)
}

const fn share_of(evidence: Evidence) -> f64 {
    if let Evidence::Same(share) = evidence { share } else { 0.0 }
}
