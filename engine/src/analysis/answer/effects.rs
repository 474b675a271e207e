//! What matters: the effect of each axis on each metric, over all settings of the other axes.

use std::collections::BTreeMap;

use quorumbench_harness::figures::{Combine, Figure};
use quorumbench_harness::results::Coordinates;
use quorumbench_harness::results::doubts::Trouble;
use quorumbench_harness::sorting::SharedSort;

use super::cells::{Cell, Cells, Row};
use super::comparisons::Study;
use super::difference::{Difference, Evidence};
use super::findings::{
    Axis, Baseline, Best, Comparison, Doubted, Effect, Law, MIN_GAIN, Metric, NoRecommendation, Obstacle, Shape,
    Verdict,
};
use super::ranking::Ranking;
use super::trends::Trend;
use crate::analysis::lists::{bounds, distinct, grouped};
use crate::analysis::places::{Place, Scope};
use crate::analysis::points::{LED_BY, Varied};

/// Returns the effects of a study's axes, the largest on its main metric first.
pub(super) fn of(study: &Study<'_>) -> Vec<Axis> {
    let mut axes = Vec::new();
    for (index, metrics) in study.0.iter().enumerate() {
        let mut effects: Vec<Effect> = metrics.iter().filter(|cells| !cells.is_chance()).map(effect).collect();
        let Some((main, others)) = effects.split_first_mut() else { continue };
        for other in others {
            other.is_trade_off = opposes(other, main);
        }
        let size = size(main);
        effects.retain(|it| it.best.len() + it.comparisons.len() + it.no_recommendation.len() + it.baselines.len() > 0);
        let names = metrics[0].layout.compared.iter().map(|axis| axis.name.clone()).filter(|name| name != LED_BY);
        axes.push((size, Axis { axes: names.collect(), is_asked: index == 0, effects }));
    }
    axes.shared_sort_by(|a, b| b.0.total_cmp(&a.0));
    axes.into_iter().map(|(_, axis)| axis).filter(|axis| !axis.effects.is_empty()).collect()
}

fn effect(cells: &Cells<'_>) -> Effect {
    let rows = cells.stated();
    let mut effect = Effect {
        metric: Metric(cells.figure),
        part: cells.layout.part.clone(),
        is_trade_off: false,
        best: Vec::new(),
        comparisons: Vec::new(),
        shape: None,
        same_within: None,
        ruled_out: Vec::new(),
        doubted: Vec::new(),
        no_recommendation: Vec::new(),
        baselines: baselines(cells.figure, &rows),
    };
    if cells.quantity().is_some() {
        let trends: Vec<Trend<'_>> = rows.iter().filter_map(|row| Trend::of(cells, row)).collect();
        Rows::of(cells, trends.iter().map(|trend| trend.row)).add_trends(&trends, &mut effect);
    } else {
        let rankings: Vec<Ranking<'_>> = rows.iter().filter_map(|row| Ranking::of(cells, row)).collect();
        Rows::of(cells, rankings.iter().map(|ranking| ranking.row)).add_rankings(&rankings, &mut effect);
    }
    effect
}

/// The rows in which an axis has two values, and to which the scopes of its effect refer.
struct Rows<'a> {
    cells: &'a Cells<'a>,
    all: Vec<&'a Coordinates>,
    axes: Vec<&'a Varied>,
}

/// Two cells of a row, and the second over the first.
#[derive(Clone, Copy)]
struct Pair<'a> {
    row: &'a Row<'a>,
    cells: [&'a Cell<'a>; 2],
    difference: Difference,
}

impl<'a> Rows<'a> {
    fn of(cells: &'a Cells<'a>, rows: impl Iterator<Item = &'a Row<'a>>) -> Self {
        Self { cells, all: rows.map(|row| &row.conditions).collect(), axes: cells.layout.conditions() }
    }

    fn add_trends(&self, trends: &[Trend<'a>], effect: &mut Effect) {
        let pair = |trend: &Trend<'a>| Pair { row: trend.row, cells: trend.ends, difference: trend.difference };
        effect.comparisons = self.comparisons(trends.iter().map(pair).collect());
        effect.ruled_out = self.doubted(trends.iter().map(|trend| (trend.row, trend.left_out.clone())).collect());
        let doubts = |trend: &Trend<'a>| {
            let doubt = |&cell: &&'a Cell<'a>| Some((cell, cell.handicap(&trend.ends, Trouble::is_warning)?));
            (trend.row, trend.ends.iter().filter_map(doubt).collect())
        };
        effect.doubted = self.doubted(trends.iter().map(doubts).collect());
        let level = || trends.iter().filter(|trend| matches!(trend.difference.evidence, Evidence::Same(_)));
        let within = level().map(|trend| share_of(trend.difference.evidence)).reduce(f64::max);
        effect.same_within = within.map(|within| (within, self.scope(level().map(|trend| trend.row))));
        effect.shape = self.shape(trends);
    }

    /// Returns the commonest knee of the rows whose ends differ, or else the law of the last that has one.
    fn shape(&self, trends: &[Trend<'a>]) -> Option<Shape> {
        let trends: Vec<_> = trends.iter().filter(|trend| trend.difference.evidence == Evidence::Differs).collect();
        let knees: Vec<(Law, &Row<'a>)> = trends.iter().filter_map(|it| Some((it.knee(self.cells)?, it.row))).collect();
        let name = |(law, _): &(Law, &Row<'a>)| match law {
            Law::Optimum { at: name } | Law::Plateau { from: name, .. } => name.clone(),
            _ => String::new(),
        };
        if let Some((_, alike)) = grouped(knees, name).into_iter().max_by_key(|(_, alike)| alike.len()) {
            let scope = self.scope(alike.iter().map(|(_, row)| *row));
            // A best value is also the start of a plateau, so that holds for all of these rows.
            let law = alike.into_iter().map(|(law, _)| law).min_by_key(|law| matches!(law, Law::Optimum { .. }))?;
            return Some(Shape { law, scope });
        }
        let axis = self.cells.quantity()?;
        trends.iter().rev().find_map(|trend| Some(Shape { law: trend.growth(axis)?, scope: self.scope([trend.row]) }))
    }

    fn add_rankings(&self, rankings: &[Ranking<'a>], effect: &mut Effect) {
        let (mut open, blocked): (Vec<_>, Vec<_>) = rankings.iter().partition(|ranking| ranking.obstacle.is_none());
        effect.ruled_out = self.doubted(open.iter().map(|ranking| (ranking.row, ranking.ruled_out.clone())).collect());
        // The candidate that leads in most rows is the best in these, and so on for the rest. That gives few cases, whatever noise
        // decides among equals.
        while let Some(name) = commonest_leader(&open) {
            let (led, rest): (Vec<_>, Vec<_>) =
                open.into_iter().partition(|it| it.leaders().any(|cell| cell.name == name));
            self.add_best(name, &led, effect);
            open = rest;
        }
        let blocked = blocked.into_iter().filter_map(|ranking| Some((ranking.obstacle.clone()?, ranking)));
        for (obstacle, alike) in grouped(blocked, |(obstacle, _)| obstacle.clone()) {
            let pair =
                |(_, ranking): &(_, &Ranking<'a>)| self.pair(ranking.row, [ranking.ruled_out[0].0, ranking.sound[0]]);
            let has_next = matches!(obstacle, Obstacle::BestRuledOut { .. });
            let next = if has_next { self.comparisons(alike.iter().map(pair).collect()) } else { Vec::new() };
            let scope = self.scope(alike.iter().map(|(_, ranking)| ranking.row));
            effect.no_recommendation.push(NoRecommendation { obstacle, scope, next });
        }
    }

    fn add_best(&self, name: String, rankings: &[&Ranking<'a>], effect: &mut Effect) {
        let mut pairs = Vec::new();
        for ranking in rankings {
            let (best, others): (Vec<&Cell<'a>>, Vec<_>) = ranking.sound.iter().partition(|cell| cell.name == name);
            pairs.extend(others.into_iter().map(|other| self.pair(ranking.row, [best[0], other])));
        }
        let mut comparisons = self.comparisons(pairs);
        comparisons.shared_sort_by(|a, b| gap(self.cells.figure, a).total_cmp(&gap(self.cells.figure, b)));
        let ties = comparisons.iter().filter(|it| it.verdict == Verdict::Same && it.scope.count == rankings.len());
        // Two candidates may lie on either side of this one, so the distances from each row's best count too.
        let level = rankings.iter().flat_map(|ranking| &ranking.differences).map(|it| share_of(it.evidence));
        let within = ties.clone().map(|tie| tie.within).chain(level).fold(0.0, f64::max);
        let scope = self.scope(rankings.iter().map(|ranking| ranking.row));
        effect.best.push(Best { name, tied: ties.map(|tie| tie.name.clone()).collect(), within, scope });
        effect.comparisons.extend(comparisons);
    }

    fn pair(&self, row: &'a Row<'a>, cells: [&'a Cell<'a>; 2]) -> Pair<'a> {
        Pair { row, cells, difference: Difference::of(self.cells, cells) }
    }

    /// Sums up the pairs that have the same names and the same verdict.
    fn comparisons(&self, pairs: Vec<Pair<'a>>) -> Vec<Comparison> {
        let figure = self.cells.figure;
        let comparison = |((over, name, verdict), alike): ((&String, &String, Verdict), Vec<Pair<'a>>)| {
            let apart = |pair: &&Pair<'a>| distance(figure, pair.cells.map(Cell::value));
            let largest = alike.iter().max_by(|a, b| apart(a).total_cmp(&apart(b))).expect("a group has a pair");
            let differences = || alike.iter().map(|pair| pair.difference);
            let has_ratios = has_telling_ratios(figure) && differences().all(|it| it.ratio.is_normal());
            let intervals = differences().map(|it| it.interval).collect::<Option<Vec<_>>>();
            Comparison {
                name: name.clone(),
                over: over.clone(),
                verdict,
                scope: self.scope(alike.iter().map(|pair| pair.row)),
                ratios: has_ratios.then(|| bounds(differences().map(|it| it.ratio))),
                interval: intervals
                    .map(|all| bounds(all.concat()))
                    .filter(|ends| ends.iter().all(|end| end.is_normal())),
                within: differences().map(|it| share_of(it.evidence)).fold(0.0, f64::max),
                largest_at: Place::of(&largest.row.conditions, &self.axes),
                values: largest.cells.map(Cell::found),
            }
        };
        let key = |pair: &Pair<'a>| (&pair.cells[0].name, &pair.cells[1].name, verdict(pair.difference));
        grouped(pairs, key).into_iter().map(comparison).collect()
    }

    /// Sums up the cells of each row that have a doubt.
    fn doubted(&self, rows: Vec<(&'a Row<'a>, Vec<(&'a Cell<'a>, &'static str)>)>) -> Vec<Doubted> {
        let mut cases = Vec::new();
        for (row, cells) in rows {
            for (doubt, alike) in grouped(cells, |&(_, doubt)| doubt) {
                let mut names = distinct(alike.iter().map(|(cell, _)| &cell.name));
                names.shared_sort_by_key(|name| row.cells.iter().position(|cell| cell.name == *name));
                cases.push((names, doubt, row));
            }
        }
        let cases = grouped(cases, |(names, doubt, _)| (names.clone(), *doubt)).into_iter();
        cases
            .map(|((names, doubt), alike)| Doubted { names, doubt, scope: self.scope(alike.iter().map(|it| it.2)) })
            .collect()
    }

    fn scope(&self, rows: impl IntoIterator<Item = &'a Row<'a>>) -> Scope {
        Scope::of(&rows.into_iter().map(|row| &row.conditions).collect::<Vec<_>>(), &self.all, &self.axes)
    }
}

/// Returns the candidate that is among the leaders in most rows, and of several the one that is most often the best.
fn commonest_leader(rankings: &[&Ranking<'_>]) -> Option<String> {
    let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (place, cell) in rankings.iter().flat_map(|ranking| ranking.leaders().enumerate()) {
        let (leads, wins) = counts.entry(&cell.name).or_default();
        *leads += 1;
        *wins += usize::from(place == 0);
    }
    counts.into_iter().max_by_key(|&(_, counts)| counts).map(|(name, _)| name.to_owned())
}

/// Returns the best candidate of each row over each baseline.
fn baselines(figure: Figure, rows: &[&Row<'_>]) -> Vec<Baseline> {
    let mut ratios = Vec::new();
    for row in rows.iter().filter(|_| has_telling_ratios(figure)) {
        let is_better = |a: &&Cell<'_>, b: &&Cell<'_>| (a.value() > b.value()) == figure.more_is_better;
        let best = row.rivals().into_iter().reduce(|a, b| if is_better(&a, &b) { a } else { b });
        let Some(best) = best.filter(|best| best.point.floor_axis().is_none() && best.is_exact()) else { continue };
        for floor in row.cells.iter().filter(|cell| cell.is_exact()) {
            let name = floor.point.floor_axis().map(|axis| floor.point.axis(axis));
            let ratio = Some(best.value() / floor.value()).filter(|ratio| ratio.is_normal());
            ratios.extend(name.zip(ratio).map(|(name, ratio)| (name, &best.name, ratio)));
        }
    }
    let baseline = |(name, alike): (&str, Vec<(&str, &String, f64)>)| Baseline {
        name: name.into(),
        candidate: <[String; 1]>::try_from(distinct(alike.iter().map(|it| it.1))).ok().map(|[only]| only),
        ratios: bounds(alike.iter().map(|it| it.2)),
    };
    grouped(ratios, |it| it.0).into_iter().map(baseline).collect()
}

/// Returns true if what improves the main metric makes another one noticeably worse.
fn opposes(other: &Effect, main: &Effect) -> bool {
    let is_noticeable = |it: &&Comparison| {
        let [low, high] = bounds(it.values.iter().map(|value| value.value));
        it.verdict.differs() && high >= low * (1.0 + MIN_GAIN)
    };
    let changes = || other.comparisons.iter().filter(is_noticeable);
    if main.best.is_empty() && main.no_recommendation.is_empty() {
        let gains =
            |effect: &Effect, it: &Comparison| (it.verdict == Verdict::Higher) == effect.metric.0.more_is_better;
        return main
            .comparisons
            .iter()
            .filter(is_noticeable)
            .any(|own| changes().any(|it| gains(other, it) != gains(main, own)));
    }
    let loses = |name: &String| changes().any(|it| it.name == *name);
    main.differs() && main.best.iter().any(|best| loses(&best.name) && best.tied.iter().all(loses))
}

/// Returns a number that is higher for a larger effect on the same metric.
fn size(effect: &Effect) -> f64 {
    let all = effect.comparisons.iter().chain(effect.no_recommendation.iter().flat_map(|it| &it.next));
    all.filter(|it| it.verdict.differs()).map(|it| gap(effect.metric.0, it)).fold(0.0, f64::max)
}

fn gap(figure: Figure, comparison: &Comparison) -> f64 {
    distance(figure, comparison.values.each_ref().map(|value| value.value))
}

/// Returns the larger of two values over the smaller, or their difference where ratios say little.
fn distance(figure: Figure, values: [f64; 2]) -> f64 {
    // Beside a zero, a larger value is still further away.
    const NEAR_ZERO: f64 = 1e-9;
    let [low, high] = bounds(values);
    if has_telling_ratios(figure) { (high + NEAR_ZERO) / (low + NEAR_ZERO) } else { high - low }
}

/// Returns false for shares and counts of harm, whose values say more than their ratios.
fn has_telling_ratios(figure: Figure) -> bool {
    !figure.is_share() && figure.combine != Combine::Sum
}

fn verdict(difference: Difference) -> Verdict {
    match difference.evidence {
        Evidence::Differs if difference.ratio > 1.0 => Verdict::Higher,
        Evidence::Differs => Verdict::Lower,
        Evidence::Same(_) => Verdict::Same,
        Evidence::Noisy => Verdict::TooNoisy,
        Evidence::Bounded => Verdict::Unknown,
    }
}

const fn share_of(evidence: Evidence) -> f64 {
    if let Evidence::Same(share) = evidence { share } else { 0.0 }
}
