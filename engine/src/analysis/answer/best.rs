//! The best settings under each condition: of the points that carry the load, violate nothing and meet the SLO.

use std::collections::BTreeSet;

use quorumbench_harness::figures::{Combine, Figure};
use quorumbench_harness::results::{Coordinates, PointRecord, Resource};
use quorumbench_harness::sorting::SharedSort;

use super::cells::{Cell, Cells, Row};
use super::findings::{
    AcrossFault, Alternative, Best, Candidate, Metric, Obstacle, ObstacleKind, RuledOut, Sacrifice, TieBreak, Value,
    Verdict,
};
use super::problems;
use super::ranking::{Ranking, cost, difference, is_near};
use super::sacrifices::{sacrifice, with_graver};
use crate::analysis::evidence::{Difference, Evidence};
use crate::analysis::lists::{bounds, distinct, grouped, median};
use crate::analysis::places::{MAX_NAMED, Place, Scope};
use crate::analysis::points::{LED_BY, Point, Varied};

/// The cells of a study along all of its settings, with a row for each combination of conditions.
pub(super) struct Contest<'a> {
    /// The cells of each metric, first those that decide.
    metrics: Vec<Cells<'a>>,
    settings: Vec<&'a Varied>,
}

/// The result in one row.
struct Outcome<'a> {
    ranking: Ranking<'a>,
    /// The best candidate and those that tie with it, or else the nearest.
    level: Vec<Place>,
    /// The same, with those that noise or a lower bound keeps from being told apart.
    leading: BTreeSet<Place>,
    /// The leading candidates that lose the tie-break by a further metric.
    beaten: BTreeSet<Place>,
}

impl<'a> Contest<'a> {
    /// Returns `None` if the points differ only in conditions.
    pub(super) fn of(metrics: &[Cells<'a>], deciding: usize) -> Option<Self> {
        let mut settings = metrics[deciding].layout.settings();
        settings.first()?;
        let mut metrics: Vec<Cells<'a>> = metrics.iter().map(|cells| cells.along(&settings)).collect();
        metrics[..=deciding].rotate_right(1);
        metrics[1..].shared_sort_by_key(|cells| cells.is_tolerated);
        settings.retain(|axis| axis.name != LED_BY);
        metrics[0].stated().iter().any(|row| row.candidates().len() > 1).then_some(Self { metrics, settings })
    }

    /// Returns the best points of each row, and last the one that the findings name.
    pub(super) fn winners(&self) -> Vec<&Point> {
        let outcomes = self.outcomes();
        let mut winners = Vec::new();
        let common = common_best(&outcomes);
        for alike in grouped_by_leaders(&outcomes) {
            let level = if common.is_empty() { always_level(&alike) } else { common.clone() };
            let tied: BTreeSet<&Place> = level.iter().skip(1).collect();
            for outcome in alike {
                let ties = outcome.ranking.ranked.iter().filter(|cell| tied.contains(&self.place(cell)));
                winners.extend(ties.map(|cell| cell.point));
                let named = level.first().and_then(|place| self.cell_at(outcome, place));
                winners.push(named.unwrap_or_else(|| outcome.first()).point);
            }
        }
        winners
    }

    /// Returns true if some row has several eligible points, and no row has one that is shown to be worse than the best.
    pub(super) fn is_level(&self) -> bool {
        let outcomes = self.outcomes();
        let mut differences = outcomes.iter().flat_map(|outcome| &outcome.ranking.differences).peekable();
        differences.peek().is_some() && differences.all(|it| it.evidence != Evidence::Differs)
    }

    /// Returns one finding if some settings are the best under all conditions, and otherwise one for each set of leaders.
    pub(super) fn findings(&self) -> Vec<Best> {
        let outcomes = self.outcomes();
        let all: Vec<&Coordinates> = outcomes.iter().map(|outcome| &outcome.ranking.row.conditions).collect();
        let conditions = self.conditions();
        let scope_of = |alike: &[&Outcome<'_>]| match alike {
            [only] if all.len() > 1 => Scope::single(&only.ranking.row.conditions, all.len(), &conditions),
            _ => Scope::of(&alike.iter().map(|it| &it.ranking.row.conditions).collect::<Vec<_>>(), &all, &conditions),
        };
        let mut found = Vec::new();
        let mut groups = grouped_by_leaders(&outcomes);
        groups.shared_sort_by_key(|alike| {
            (alike[0].obstacle().is_some(), alike[0].has_lost_quorum(), !alike[0].has_effect())
        });
        for alike in groups {
            let scope = scope_of(&alike);
            // Each condition has its own share of the load that completes.
            if scope.is_named() && alike[0].obstacle().is_none_or(|obstacle| obstacle.kind != ObstacleKind::Overload) {
                found.push(self.finding(&alike, scope, &conditions));
            } else {
                // "In 7 of 20 settings" would not tell a reader whether theirs is among them.
                found.extend(alike.chunks(1).map(|one| self.finding(one, scope_of(one), &conditions)));
            }
        }
        found
    }

    fn outcomes(&self) -> Vec<Outcome<'_>> {
        let cells = &self.metrics[0];
        let outcome = |row| {
            let (leading, beaten) = Default::default();
            let mut outcome = Outcome { ranking: Ranking::of_eligible(cells, row), level: Vec::new(), leading, beaten };
            if let Some(next) = self.metrics.get(1) {
                outcome.ranking.break_tie_of_nearest(next);
            }
            let ties = outcome.ranking.others().filter(|(_, it)| matches!(it.evidence, Evidence::Same(_)));
            let best = outcome.ranking.ranked.first().copied();
            let level =
                best.into_iter().chain(ties.map(|(cell, _)| cell)).chain(outcome.ranking.nearest.iter().copied());
            outcome.level = level.map(|cell| self.place(cell)).collect();
            let open = outcome.ranking.others().filter(|(_, difference)| is_open(difference));
            outcome.leading = open.map(|(cell, _)| self.place(cell)).chain(outcome.level.iter().cloned()).collect();
            if let Some(TieBreak { best, .. }) = self.tie_break(&[&outcome], &outcome.leading.iter().collect()) {
                let best = BTreeSet::from_iter(best);
                outcome.beaten = outcome.leading.difference(&best).cloned().collect();
            }
            outcome
        };
        cells.stated().into_iter().map(outcome).collect()
    }

    /// Sums up rows that have some leaders in common.
    fn finding(&self, outcomes: &[&Outcome<'_>], scope: Scope, conditions: &[&Varied]) -> Best {
        let Outcome { ranking, .. } = outcomes[0];
        let mut tied = always_level(outcomes);
        let at = if tied.is_empty() { outcomes[0].level[0].clone() } else { tied.remove(0) };
        let leads = |place: &Place| outcomes.iter().all(|outcome| outcome.leading.contains(place));
        let mut undecided: Vec<Place> = ranking.ranked.iter().map(|cell| self.place(cell)).filter(leads).collect();
        let level: BTreeSet<&Place> = tied.iter().chain([&at]).collect();
        undecided.retain(|place| !level.contains(place));

        let leaders: BTreeSet<&Place> = level.iter().copied().chain(&undecided).collect();
        let others = || outcomes.iter().flat_map(|outcome| outcome.ranking.others());
        let within = others().filter(|(cell, _)| level.contains(&self.place(cell))).map(|(_, it)| match it.evidence {
            Evidence::Same(within) => within,
            _ => 0.0,
        });
        let figure = self.metrics[0].figure;
        let mut best = Best {
            metric: Metric(figure),
            part: self.metrics[0].layout.part.clone(),
            conditions: conditions.iter().map(|axis| axis.name.clone()).collect(),
            obstacle: outcomes[0].obstacle(),
            within: within.fold(0.0, f64::max),
            has_lower_bounds: others().any(|(_, it)| it.evidence == Evidence::Bounded),
            is_only_eligible: outcomes.iter().all(|outcome| outcome.ranking.ranked.len() == 1),
            is_only_candidate: outcomes.iter().all(|outcome| outcome.ranking.row.candidates().len() == 1),
            is_only_supported: outcomes.iter().all(|outcome| outcome.ranking.row.cells.len() == 1),
            completed_in_fault: outcomes.iter().filter_map(|it| completed_in_fault(it.first().point)).reduce(f64::min),
            is_closed_loop: outcomes[0].first().point.is_closed(),
            tie_break: self.tie_break(outcomes, &leaders),
            ruled_out: self.passed_over(outcomes),
            narrow_misses: self.narrow_misses(outcomes),
            p99_across_fault: outcomes
                .iter()
                .find_map(|outcome| {
                    self.p99_across_fault(&outcome.ranking, if outcomes.len() > 1 { conditions } else { &[] })
                })
                .unwrap_or_default(),
            limited_by_generator: outcomes[0].limited_by_generator().map(|cell| self.place(cell)).collect(),
            stable_for_ns: outcomes.iter().map(|it| stable_for_ns(it.first(), figure)).min().flatten(),
            warnings: Vec::new(),
            sacrifices: self.sacrifices(&leaders, ranking.row),
            alternatives: Vec::new(),
            better: None,
            has_lost_quorum: outcomes[0].has_lost_quorum(),
            has_effect: outcomes.iter().any(|outcome| outcome.has_effect()),
            ties_somewhere: outcomes.iter().any(|outcome| outcome.leading.len() > leaders.len()),
            extremes: Vec::new(),
            values: Vec::new(),
            next: None,
            scope,
            at,
            tied,
            undecided,
        };
        best.alternatives = best.sacrifices.last().map(|last| self.alternatives(last, outcomes)).unwrap_or_default();
        if outcomes.len() > 1 {
            let points: Vec<&Point> =
                outcomes.iter().filter_map(|it| Some(self.cell_at(it, &best.at)?.point)).collect();
            best.extremes = self.extremes(&points);
        } else if let [only] = outcomes {
            let cells =
                self.metrics.iter().filter_map(|cells| Some((cells.figure, cells.of_point(only.first().point)?)));
            best.values = cells.map(|(figure, cell)| (Metric(figure), cell.found())).collect();
            let is_shown = |name: &&str| self.metrics.iter().any(|cells| cells.figure.name == *name);
            let kinds = only.first().doubts.iter().map(|doubt| doubt.kind);
            best.warnings = distinct(kinds.filter(|kind| !kind.measured_by.iter().any(is_shown)).map(|kind| kind.mark));
            if problems::has(only.first().point, "no_election") {
                best.warnings.push("the fault left too few voters to replace the leader".into());
            }
            best.better = self.better_than_nearest(only);
            let next = ranking.others().find(|(cell, _)| !only.leading.contains(&self.place(cell)));
            best.next = next.map(|(cell, difference)| Candidate {
                at: self.place(cell),
                value: cell.found(),
                ratio: Some(difference.ratio).filter(|ratio| ratio.is_normal()),
                verdict: Verdict::of(difference),
            });
        }
        best
    }

    fn better_than_nearest(&self, outcome: &Outcome<'_>) -> Option<Alternative> {
        let (nearest, figure) = (outcome.obstacle()?, self.metrics[0].figure);
        let alike =
            outcome.ranking.ruled_out.iter().filter(|(_, it)| it.doubt == nearest.doubt && it.missed_conditions == 0);
        let (cell, _) = alike.min_by(|a, b| cost(figure, a.0.size()).total_cmp(&cost(figure, b.0.size())))?;
        let at = self.place(cell);
        (!outcome.level.contains(&at)).then(|| Alternative {
            at,
            extremes: self.extremes(&[cell.point]),
            consequence: None,
        })
    }

    /// Returns the lowest and the highest value of each metric at some points, each named by its conditions.
    fn extremes(&self, points: &[&Point]) -> Vec<(Metric, [Value; 2])> {
        let conditions = self.conditions();
        let found =
            |cell: &Cell<'_>| Value { name: Place::of(&cell.point.at, &conditions).to_string(), ..cell.found() };
        let of_metric = |cells: &Cells<'_>| {
            let mut own: Vec<&Cell<'_>> = points.iter().filter_map(|point| cells.of_point(point)).collect();
            own.shared_sort_by(|a, b| a.size().total_cmp(&b.size()));
            Some((Metric(cells.figure), [found(own.first()?), found(own.last()?)]))
        };
        self.metrics.iter().map_while(of_metric).collect()
    }

    /// Returns the first further metric by which some of the leading candidates are the best in every row.
    fn tie_break(&self, outcomes: &[&Outcome<'_>], level: &BTreeSet<&Place>) -> Option<TieBreak> {
        for cells in &self.metrics[1..] {
            let mut leaders = level.clone();
            let (mut order, mut gaps) = (Vec::new(), Vec::new());
            for outcome in outcomes {
                let tied = outcome.ranking.ranked.iter().filter(|cell| level.contains(&self.place(cell)));
                let row = Row::of(tied.map(|cell| cells.of_point(cell.point).cloned()).collect::<Option<_>>()?);
                let ranking = Ranking::of_valid(cells, &row);
                // A candidate that only noise keeps among the best must not outlast one with a better value.
                let last_kept = ranking.differences.iter().rposition(|it| it.evidence != Evidence::Differs);
                let kept = last_kept.map_or(1, |index| index + 2);
                order = ranking.ranked.iter().take(kept).map(|cell| self.place(cell)).collect();
                if let Some(beaten) = ranking.ranked.get(kept) {
                    let values: Vec<_> =
                        ranking.ranked[..kept].iter().map(|cell| (self.place(cell), cell.found())).collect();
                    gaps.push((values, beaten.found(), &outcome.ranking.row.conditions));
                }
                let kept: BTreeSet<&Place> = order.iter().collect();
                leaders.retain(|place| kept.contains(place));
            }
            order.retain(|place| leaders.contains(place));
            if order.len() < level.len() {
                // The quoted value is a winner's, and if possible from a row in which no other candidate is ahead of it.
                let quotes = gaps.into_iter().filter_map(|(values, beaten, at)| {
                    let (rank, (_, own)) =
                        values.into_iter().enumerate().find(|(_, (place, _))| order.contains(place))?;
                    Some((rank == 0, [own, beaten], at))
                });
                let size = |[own, other]: &[Value; 2]| (own.value - other.value).abs();
                let (_, values, at) = quotes.max_by(|a, b| a.0.cmp(&b.0).then(size(&a.1).total_cmp(&size(&b.1))))?;
                let values_at = if outcomes.len() > 1 { Place::of(at, &self.conditions()) } else { Place::default() };
                return Some(TieBreak { metric: Metric(cells.figure), best: order, values, values_at });
            }
        }
        None
    }

    /// Returns the candidates that fail for another reason than the SLO, and in some row have a better value than the best, or come
    /// closer to the SLO than the nearest.
    fn passed_over(&self, outcomes: &[&Outcome<'_>]) -> Vec<RuledOut> {
        let figure = self.metrics[0].figure;
        let mut cases = Vec::new();
        for outcome in outcomes {
            let better = outcome.ranking.ruled_out.iter().filter(|(cell, own)| match outcome.obstacle() {
                _ if own.kind == ObstacleKind::MissesSlo => false,
                None => cell.is_exact() && cost(figure, cell.size()) < cost(figure, outcome.first().size()),
                Some(nearest) => {
                    let is_nearer = own.missed_conditions == 0
                        || own.missed_conditions <= nearest.missed_conditions && own.distance < nearest.distance;
                    nearest.kind == ObstacleKind::MissesSlo && own.kind <= ObstacleKind::Failure && is_nearer
                }
            });
            cases.extend(better.map(|(cell, obstacle)| (obstacle.doubt, cell.name.as_str())));
        }
        RuledOut::by_doubt(cases)
    }

    /// Returns the candidates that miss the SLO by a metric in which they are not shown to differ from the best.
    fn narrow_misses(&self, outcomes: &[&Outcome<'_>]) -> Vec<RuledOut> {
        let mut cases = Vec::new();
        for outcome in outcomes.iter().filter(|outcome| outcome.obstacle().is_none()) {
            for (cell, obstacle) in &outcome.ranking.ruled_out {
                let is_only_flaw = obstacle.kind == ObstacleKind::MissesSlo && obstacle.missed_conditions == 1;
                let (Some((Metric(figure), _)), true) = (obstacle.missed, is_only_flaw) else { continue };
                let Some(cells) = self.metrics.iter().find(|cells| cells.figure == figure) else { continue };
                let Some(pair) = cells.of_point(outcome.first().point).zip(cells.of_point(cell.point)) else {
                    continue;
                };
                let is_count = figure.is_share() || figure.combine == Combine::Sum;
                let is_rare = pair.0.is_zero_by_chance(figure, &pair.1.compared());
                let is_close = |it: Difference| it.evidence != Evidence::Differs && it.factor() < MAX_NARROW;
                if is_rare || !is_count && is_close(difference(cells, pair.into())) {
                    cases.push((figure.label(), self.place(cell).to_string()));
                }
            }
        }
        RuledOut::by_doubt(cases.iter().map(|(doubt, name)| (*doubt, name.as_str())).collect())
    }

    fn p99_across_fault(&self, ranking: &Ranking<'_>, conditions: &[&Varied]) -> Option<Vec<AcrossFault>> {
        let (best, others) =
            ranking.ranked.split_first().filter(|(best, _)| problems::is_usual(best.point, "stays_slow"))?;
        let across = |cell: &&Cell<'_>| {
            let all: Vec<_> = cell.point.results.iter().filter_map(PointRecord::p99_across_faults).collect();
            let before: Vec<f64> = all.iter().map(|it| it.before_ns).collect();
            let after: Vec<f64> = all.iter().filter_map(|it| median(&it.after_ns)).collect();
            let after_ns = [median(&after)?, bounds(after)[1]];
            let at = Place::of(&cell.point.at, &[&self.settings, conditions].concat());
            Some(AcrossFault { at, before_ns: median(&before)?, after_ns })
        };
        let mut others: Vec<AcrossFault> = others.iter().filter_map(across).collect();
        let mut best = across(best)?;
        if others.iter().all(|other| is_near(other.after_ns[0], best.after_ns[0])) {
            best.at = Place::of(&ranking.row.conditions, conditions);
            others.clear();
        }
        others.shared_sort_by(|a, b| a.after_ns[0].total_cmp(&b.after_ns[0]));
        Some([best].into_iter().chain(others).take(MAX_NAMED).collect())
    }

    /// Returns the guarantees that some of the leaders give up, and that some candidate keeps.
    fn sacrifices(&self, leaders: &BTreeSet<&Place>, row: &Row<'_>) -> Vec<Sacrifice> {
        let candidates = row.candidates();
        let mut found = BTreeSet::new();
        for cell in candidates.iter().filter(|cell| leaders.contains(&self.place(cell))) {
            for (axis, consequence) in self.given_up(cell) {
                let keeping = candidates.iter().filter(|other| sacrifice(axis, other.point) != Some(consequence));
                let neighbours: Vec<&Varied> = keeping.filter_map(|other| self.only_difference(cell, other)).collect();
                let mut axes = self.settings.clone();
                axes.retain(|it| it.name != *axis && neighbours.iter().any(|other| other.name == it.name));
                let (value, beside) = (cell.point.axis(axis).into(), Place::of(&cell.point.at, &axes));
                found.insert(Sacrifice { axis: axis.clone(), value, beside, consequence });
            }
        }
        found.retain(|it| candidates.iter().any(|other| sacrifice(&it.axis, other.point) != Some(it.consequence)));
        Vec::from_iter(found)
    }

    /// Returns the setting in which two cells differ, if there is only one.
    fn only_difference(&self, one: &Cell<'_>, other: &Cell<'_>) -> Option<&'a Varied> {
        let mut axes = self.settings.iter().filter(|it| one.point.axis(&it.name) != other.point.axis(&it.name));
        axes.next().copied().filter(|_| axes.next().is_none())
    }

    /// Returns the settings that avoid a sacrifice, as the first row ranks them. They must be eligible in all rows.
    fn alternatives(&self, sacrifice: &Sacrifice, outcomes: &[&Outcome<'_>]) -> Vec<Alternative> {
        let (outcome, mut avoided, mut found) = (outcomes[0], with_graver(sacrifice.consequence), Vec::new());
        // The next metric orders the leaders, because the first cannot tell them apart.
        let (mut leaders, others): (Vec<&Cell<'_>>, Vec<_>) =
            outcome.ranking.ranked.iter().partition(|cell| outcome.leading.contains(&self.place(cell)));
        if let Some(next) = self.metrics.get(1) {
            let cost = |cell: &Cell<'_>| next.of_point(cell.point).map_or(f64::MAX, |it| cost(next.figure, it.size()));
            leaders.shared_sort_by(|a, b| cost(a).total_cmp(&cost(b)));
        }
        for cell in leaders.into_iter().chain(others) {
            let (at, given_up) = (self.place(cell), self.given_up(cell));
            let own: Option<Vec<_>> = outcomes.iter().map(|outcome| Some(self.cell_at(outcome, &at)?.point)).collect();
            if let Some(points) = own
                && given_up.iter().all(|(_, consequence)| !avoided.contains(consequence))
            {
                let consequence = given_up.first().map(|&(_, consequence)| consequence);
                found.push(Alternative { at, extremes: self.extremes(&points), consequence });
                let Some(consequence) = consequence else { break };
                avoided.extend(with_graver(consequence));
            }
        }
        found
    }

    /// Returns each guarantee that a cell's settings give up, with the first axis that does so.
    fn given_up(&self, cell: &Cell<'_>) -> Vec<(&'a String, &'static str)> {
        let all = self.settings.iter().filter_map(|axis| Some((&axis.name, sacrifice(&axis.name, cell.point)?)));
        grouped(all, |&(_, consequence)| consequence).into_iter().map(|(_, alike)| alike[0]).collect()
    }

    /// Returns the axes in which the rows differ.
    fn conditions(&self) -> Vec<&'a Varied> {
        let rows = self.metrics[0].stated();
        let mut axes = self.metrics[0].layout.conditions();
        axes.retain(|axis| rows.iter().any(|row| row.conditions.get(&axis.name) != rows[0].conditions.get(&axis.name)));
        axes
    }

    /// Returns the eligible cell of a row that has these settings.
    fn cell_at<'o>(&self, outcome: &Outcome<'o>, place: &Place) -> Option<&'o Cell<'o>> {
        outcome.ranking.ranked.iter().copied().find(|cell| self.place(cell) == *place)
    }

    fn place(&self, cell: &Cell<'_>) -> Place {
        Place::of(&cell.point.at, &self.settings)
    }
}

impl<'a> Outcome<'a> {
    /// Returns the best cell, or else the nearest.
    fn first(&self) -> &'a Cell<'a> {
        self.ranking.ranked.first().copied().unwrap_or_else(|| self.ranking.ruled_out[0].0)
    }

    fn has_effect(&self) -> bool {
        self.leading.len() < self.ranking.row.candidates().len()
    }

    fn has_lost_quorum(&self) -> bool {
        problems::has(self.first().point, "no_quorum")
    }

    fn limited_by_generator(&self) -> impl Iterator<Item = &'a Cell<'a>> {
        let overloaded = self.ranking.ruled_out.iter().filter(|(_, it)| it.kind == ObstacleKind::Overload);
        let is_limited =
            |cell: &&Cell<'_>| cell.point.bottleneck().is_some_and(|it| it.resource == Resource::Generator);
        overloaded.filter(|_| self.obstacle().is_some()).map(|&(cell, _)| cell).filter(is_limited)
    }

    /// Returns the obstacle of the nearest cell, if none is eligible.
    fn obstacle(&self) -> Option<Obstacle> {
        self.ranking.ranked.is_empty().then(|| self.ranking.ruled_out[0].1)
    }
}

/// Groups the rows that have the same leaders. If some settings are always the best, the rows with an eligible point differ only in
/// whether the choice matters.
fn grouped_by_leaders<'o, 'a>(outcomes: &'o [Outcome<'a>]) -> Vec<Vec<&'o Outcome<'a>>> {
    let has_common_best = !common_best(outcomes).is_empty();
    let key = |outcome: &&Outcome<'_>| {
        let doubt = outcome.obstacle().map(|it| it.doubt);
        let is_merged = has_common_best && doubt.is_none() && outcome.has_effect();
        let is_unopposed = outcome.ranking.row.candidates().len() == 1;
        (
            doubt,
            outcome.has_lost_quorum(),
            is_unopposed,
            if is_merged { BTreeSet::new() } else { outcome.leading.clone() },
        )
    };
    grouped(outcomes, key).into_iter().map(|(_, alike)| alike).collect()
}

/// Returns the candidates that are the best, or tie with it, in all rows that have an eligible point. There are none if a further
/// metric speaks against each of them in some row.
fn common_best(outcomes: &[Outcome<'_>]) -> Vec<Place> {
    let decided: Vec<&Outcome<'_>> = outcomes.iter().filter(|outcome| outcome.obstacle().is_none()).collect();
    let common = if decided.is_empty() { Vec::new() } else { always_level(&decided) };
    let is_beaten = |place: &Place| decided.iter().any(|outcome| outcome.beaten.contains(place));
    if common.iter().all(is_beaten) { Vec::new() } else { common }
}

/// Returns the candidates that are the best, or tie with it, in all of these rows.
fn always_level(outcomes: &[&Outcome<'_>]) -> Vec<Place> {
    let mut level = outcomes[0].level.clone();
    for outcome in &outcomes[1..] {
        let own: BTreeSet<&Place> = outcome.level.iter().collect();
        level.retain(|place| own.contains(place));
    }
    level
}

fn completed_in_fault(point: &Point) -> Option<f64> {
    let lowest = |result: &PointRecord| {
        // `fell` counts a rejected command as a response, so it misses a leader that sheds load.
        let fallen = result.effects.iter().filter(|effect| effect.fell || result.shed > 0);
        fallen.filter_map(|effect| Some(effect.completed_per_s? / effect.expected_per_s?)).fold(1.0, f64::min)
    };
    median(&point.results.iter().map(lowest).collect::<Vec<_>>()).filter(|&share| share < MAX_FALLEN_SHARE)
}

fn stable_for_ns(cell: &Cell<'_>, figure: Figure) -> Option<u64> {
    (figure.name == "elections" && cell.value() == 0.0).then(|| cell.point.results.iter().map(|it| it.window_ns).sum())
}

/// Returns true if a candidate may be as good as the best. A noisy one that is far behind is not named among the leaders.
fn is_open(difference: &Difference) -> bool {
    difference.evidence == Evidence::Bounded || difference.evidence == Evidence::Noisy && difference.factor() < MAX_OPEN
}

const MAX_OPEN: f64 = 2.0;
/// The factor from which a noisy miss of the SLO is not said to be as good as the best.
const MAX_NARROW: f64 = 1.5;
const MAX_FALLEN_SHARE: f64 = 0.9;
