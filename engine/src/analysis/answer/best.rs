//! The best settings under each condition: of the points that carry the load, violate nothing and meet the SLO.

use std::collections::BTreeSet;

use quorumbench_harness::results::Coordinates;

use super::cells::{Cell, Cells, Row};
use super::findings::{Best, Candidate, Metric, Obstacle, ObstacleKind, RuledOut, Sacrifice, TieBreak, Verdict};
use super::ranking::{Ranking, cost};
use crate::analysis::evidence::{Difference, Evidence};
use crate::analysis::lists::grouped;
use crate::analysis::places::{Place, Scope};
use crate::analysis::points::{LED_BY, Point, Varied};
use crate::analysis::roles::sacrifice;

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
}

impl<'a> Contest<'a> {
    /// Returns `None` if the points differ only in conditions.
    pub(super) fn of(metrics: &[Cells<'a>], deciding: usize) -> Option<Self> {
        let mut settings = metrics[deciding].layout.settings();
        settings.first()?;
        let mut metrics: Vec<Cells<'a>> = metrics.iter().map(|cells| cells.along(&settings)).collect();
        metrics[..=deciding].rotate_right(1);
        settings.retain(|axis| axis.name != LED_BY);
        metrics[0].stated().iter().any(|row| row.candidates().len() > 1).then_some(Self { metrics, settings })
    }

    /// Returns the point of each row that the findings name.
    pub(super) fn winners(&self) -> Vec<&Point> {
        let outcomes = self.outcomes();
        let mut winners = Vec::new();
        for alike in grouped_by_leaders(&outcomes) {
            let common = always_level(&alike).into_iter().next();
            for outcome in alike {
                let named = outcome.ranking.ranked.iter().find(|cell| Some(self.place(cell)) == common);
                winners.push(named.copied().unwrap_or_else(|| outcome.first()).point);
            }
        }
        winners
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
        for alike in grouped_by_leaders(&outcomes) {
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
            let mut outcome =
                Outcome { ranking: Ranking::of_eligible(cells, row), level: Vec::new(), leading: BTreeSet::new() };
            let ties = outcome.ranking.others().filter(|(_, it)| matches!(it.evidence, Evidence::Same(_)));
            let best = outcome.ranking.ranked.first().copied();
            let level = best.into_iter().chain(ties.map(|(cell, _)| cell)).chain(outcome.ranking.nearest());
            outcome.level = level.map(|cell| self.place(cell)).collect();
            let open = outcome.ranking.others().filter(|(_, difference)| is_open(difference));
            outcome.leading = open.map(|(cell, _)| self.place(cell)).chain(outcome.level.iter().cloned()).collect();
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

        let others = || outcomes.iter().flat_map(|outcome| outcome.ranking.others());
        let within = others().filter(|(cell, _)| level.contains(&self.place(cell))).map(|(_, it)| match it.evidence {
            Evidence::Same(within) => within,
            _ => 0.0,
        });
        let mut best = Best {
            metric: Metric(self.metrics[0].figure),
            part: self.metrics[0].layout.part.clone(),
            conditions: conditions.iter().map(|axis| axis.name.clone()).collect(),
            obstacle: outcomes[0].obstacle(),
            within: within.fold(0.0, f64::max),
            has_lower_bounds: others().any(|(_, it)| it.evidence == Evidence::Bounded),
            is_only_eligible: outcomes.iter().all(|outcome| outcome.ranking.ranked.len() == 1),
            tie_break: self.tie_break(outcomes, &level).filter(|_| undecided.is_empty()),
            ruled_out: self.passed_over(outcomes),
            sacrifices: sacrifices(level.iter().copied().chain(&undecided), ranking.row),
            has_effect: outcomes.iter().any(|outcome| outcome.leading.len() < outcome.ranking.row.candidates().len()),
            extremes: None,
            values: Vec::new(),
            next: None,
            scope,
            at,
            tied,
            undecided,
        };
        if outcomes.len() > 1 {
            let ranked = outcomes.iter().flat_map(|outcome| &outcome.ranking.ranked);
            let own = ranked.filter(|cell| self.place(cell) == best.at);
            let order = |a: &&&Cell<'_>, b: &&&Cell<'_>| a.size().total_cmp(&b.size());
            best.extremes =
                own.clone().min_by(order).zip(own.max_by(order)).map(|(low, high)| [low.found(), high.found()]);
        } else if let [only] = outcomes {
            let cells =
                self.metrics.iter().filter_map(|cells| Some((cells.figure, cells.of_point(only.first().point)?)));
            best.values = cells.map(|(figure, cell)| (Metric(figure), cell.found())).collect();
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

    /// Returns the first further metric by which some of the candidates that tie are the best in every row.
    fn tie_break(&self, outcomes: &[&Outcome<'_>], level: &BTreeSet<&Place>) -> Option<TieBreak> {
        for cells in &self.metrics[1..] {
            let mut leaders = level.clone();
            let mut order = Vec::new();
            for outcome in outcomes {
                let tied = outcome.ranking.ranked.iter().filter(|cell| level.contains(&self.place(cell)));
                let row = Row::of(tied.map(|cell| cells.of_point(cell.point).cloned()).collect::<Option<_>>()?);
                let ranking = Ranking::of_valid(cells, &row);
                let kept = ranking.others().filter(|(_, it)| it.evidence != Evidence::Differs).map(|(cell, _)| cell);
                order = ranking.ranked.first().copied().into_iter().chain(kept).map(|cell| self.place(cell)).collect();
                let kept: BTreeSet<&Place> = order.iter().collect();
                leaders.retain(|place| kept.contains(place));
            }
            order.retain(|place| leaders.contains(place));
            if order.len() < level.len() {
                return (!order.is_empty()).then_some(TieBreak { metric: Metric(cells.figure), best: order });
            }
        }
        None
    }

    /// Returns the candidates that have a better value than the best in some row, and fail for another reason than the SLO.
    fn passed_over(&self, outcomes: &[&Outcome<'_>]) -> Vec<RuledOut> {
        let figure = self.metrics[0].figure;
        let mut cases = Vec::new();
        for Outcome { ranking, .. } in outcomes {
            let Some(best) = ranking.ranked.first() else { continue };
            let better = ranking.ruled_out.iter().filter(|(cell, obstacle)| {
                obstacle.kind != ObstacleKind::MissesSlo && cost(figure, cell.size()) < cost(figure, best.size())
            });
            cases.extend(better.map(|(cell, obstacle)| (obstacle.doubt, cell.name.as_str())));
        }
        RuledOut::by_doubt(cases)
    }

    /// Returns the axes in which the rows differ.
    fn conditions(&self) -> Vec<&'a Varied> {
        let rows = self.metrics[0].stated();
        let mut axes = self.metrics[0].layout.conditions();
        axes.retain(|axis| rows.iter().any(|row| row.conditions.get(&axis.name) != rows[0].conditions.get(&axis.name)));
        axes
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

    /// Returns the obstacle of the nearest cell, if none is eligible.
    fn obstacle(&self) -> Option<Obstacle> {
        self.ranking.ranked.is_empty().then(|| self.ranking.ruled_out[0].1)
    }
}

/// Groups the rows that have the same leaders. All that have an eligible point are one group, if some settings are always the best.
fn grouped_by_leaders<'o, 'a>(outcomes: &'o [Outcome<'a>]) -> Vec<Vec<&'o Outcome<'a>>> {
    let decided: Vec<&Outcome<'_>> = outcomes.iter().filter(|outcome| outcome.obstacle().is_none()).collect();
    let has_common_best = !decided.is_empty() && !always_level(&decided).is_empty();
    let key = |outcome: &&Outcome<'_>| match outcome.obstacle() {
        None if has_common_best => (None, BTreeSet::new()),
        obstacle => (obstacle.map(|it| it.doubt), outcome.leading.clone()),
    };
    grouped(outcomes, key).into_iter().map(|(_, alike)| alike).collect()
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

/// Returns the guarantees that some of these settings give up, and that some candidate keeps.
fn sacrifices<'p>(leaders: impl Iterator<Item = &'p Place>, row: &Row<'_>) -> Vec<Sacrifice> {
    let settings: BTreeSet<&(String, String)> = leaders.flat_map(|place| &place.0).collect();
    let mut found = Vec::new();
    for (axis, value) in settings {
        let candidates = row.candidates();
        let own = candidates.iter().find(|candidate| candidate.point.axis(axis) == value);
        let Some(consequence) = own.and_then(|own| sacrifice(axis, own.point)) else { continue };
        if candidates.iter().any(|candidate| sacrifice(axis, candidate.point) != Some(consequence)) {
            found.push(Sacrifice { axis: axis.clone(), value: value.clone(), consequence });
        }
    }
    found
}

/// Returns true if a candidate may be as good as the best. A noisy one that is far behind is not named among the leaders.
fn is_open(difference: &Difference) -> bool {
    difference.evidence == Evidence::Bounded || difference.evidence == Evidence::Noisy && difference.factor() < MAX_OPEN
}

const MAX_OPEN: f64 = 2.0;
