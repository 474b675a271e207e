//! The contest of settings under each condition: among the points that carry the load, violate nothing and meet the SLO.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::{InsertAll, SharedSort};

use super::cells::{Cell, Cells, Row, Standing};
use super::findings::{MetricName, Obstacle, TieBreak, Value};
use super::metrics::WAKE_UPS;
use super::problems;
use super::ranking::Ranking;
use crate::evidence::{Difference, Evidence};
use crate::places::{MAX_NAMED, Place, Scope};
use crate::points::{LED_BY, Point, Varied};

/// The cells of a study along all of its settings, with a row for each combination of conditions.
pub(super) struct Contest<'a> {
    /// The cells of each metric, first those that decide.
    pub(super) metrics: Vec<Cells<'a>>,
    pub(super) settings: Vec<&'a Varied>,
}

/// The result in one row.
pub(super) struct Outcome<'a> {
    pub(super) ranking: Ranking<'a>,
    /// The best candidate and those that tie with it, or else the nearest.
    pub(super) level: Vec<Place>,
    /// The same, with those that noise or a lower bound keeps from being told apart.
    pub(super) leading: BTreeSet<Place>,
    /// The leading candidates that lose the tie-break by a further metric.
    pub(super) beaten: BTreeSet<Place>,
    /// The cells that compete, by their settings.
    pub(super) eligible: BTreeMap<Place, &'a Cell<'a>>,
}

/// The leaders that some rows have in common. Remarks on the best settings take this.
pub(super) struct Choice<'a> {
    pub(super) contest: &'a Contest<'a>,
    pub(super) outcomes: &'a [&'a Outcome<'a>],
    pub(super) scope: Scope,
    /// The axes in which the rows of the whole contest differ.
    pub(super) conditions: &'a [&'a Varied],
    /// The best settings, or else the nearest.
    pub(super) at: Place,
    pub(super) tied: Vec<Place>,
    pub(super) undecided: Vec<Place>,
    pub(super) tie_break: Option<TieBreak>,
}

impl<'a> Contest<'a> {
    /// Returns `None` if the points differ only in conditions.
    pub(super) fn of(metrics: &[Cells<'a>], deciding: usize) -> Option<Self> {
        let mut settings = metrics[deciding].layout.settings();
        settings.first()?;
        let mut metrics: Vec<Cells<'a>> = metrics.iter().map(|cells| cells.along(&settings)).collect();
        metrics[..=deciding].rotate_right(1);
        metrics[1..].shared_sort_by_key(|cells| (cells.is_tolerated, cells.metric.name != WAKE_UPS));
        settings.retain(|axis| axis.name != LED_BY);
        metrics[0].stated().iter().any(|row| row.candidates().len() > 1).then_some(Self { metrics, settings })
    }

    /// Returns true if some row has several eligible points, and no row has one that is shown to be worse than the best.
    pub(super) fn is_level(&self) -> bool {
        let outcomes = self.outcomes();
        let mut differences = outcomes.iter().flat_map(|outcome| &outcome.ranking.differences).peekable();
        differences.peek().is_some() && differences.all(|it| it.evidence != Evidence::Differs)
    }

    pub(super) fn outcomes(&self) -> Vec<Outcome<'_>> {
        let cells = &self.metrics[0];
        let outcome = |row| {
            let (level, leading, beaten) = Default::default();
            let ranking = Ranking::of_eligible(cells, row);
            let eligible = ranking.ranked.iter().rev().map(|&cell| (self.place(cell), cell)).insert_all();
            let mut outcome = Outcome { ranking, level, leading, beaten, eligible };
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

    /// Returns the lowest and the highest value of each metric at some points, each named by its conditions.
    pub(super) fn extremes(&self, points: &[&Point]) -> Vec<(MetricName, [Value; 2])> {
        let conditions = self.conditions();
        let found =
            |cell: &Cell<'_>| Value { name: Place::of(&cell.point.at, &conditions).to_string(), ..cell.found() };
        let of_metric = |cells: &Cells<'_>| {
            let mut own: Vec<&Cell<'_>> = points.iter().filter_map(|point| cells.of_point(point)).collect();
            own.shared_sort_by(|a, b| a.size().total_cmp(&b.size()));
            Some((MetricName(cells.metric), [found(own.first()?), found(own.last()?)]))
        };
        self.metrics.iter().map_while(of_metric).collect()
    }

    /// Returns the first further metric by which some of the leading candidates are the best in every row.
    pub(super) fn tie_break(&self, outcomes: &[&Outcome<'_>], level: &BTreeSet<&Place>) -> Option<TieBreak> {
        for cells in &self.metrics[1..] {
            let mut leaders = level.clone();
            let (mut order, mut gaps) = (Vec::new(), Vec::new());
            for outcome in outcomes {
                // A candidate that failed at a rate which another one sustained may be close to it, but does not beat it.
                let is_behind = |value: Value| value.is_bracket && value.value < outcome.first().found().value;
                let tied = outcome
                    .ranking
                    .ranked
                    .iter()
                    .filter(|cell| level.contains(&self.place(cell)) && !is_behind(cell.found()));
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
                        values.into_iter().enumerate().find(|(_, (place, _))| leaders.contains(place))?;
                    Some((rank == 0, [own, beaten], at))
                });
                let size = |[own, other]: &[Value; 2]| (own.value - other.value).abs();
                let (_, values, at) = quotes.max_by(|a, b| a.0.cmp(&b.0).then(size(&a.1).total_cmp(&size(&b.1))))?;
                let values_at = if outcomes.len() > 1 { Place::of(at, &self.conditions()) } else { Place::default() };
                return Some(TieBreak { metric: MetricName(cells.metric), best: order, values, values_at });
            }
        }
        None
    }

    /// Returns the axes in which the rows differ.
    pub(super) fn conditions(&self) -> Vec<&'a Varied> {
        let rows = self.metrics[0].stated();
        let mut axes = self.metrics[0].layout.conditions();
        axes.retain(|axis| rows.iter().any(|row| row.conditions.get(&axis.name) != rows[0].conditions.get(&axis.name)));
        axes
    }

    pub(super) fn place(&self, cell: &Cell<'_>) -> Place {
        Place::of(&cell.point.at, &self.settings)
    }
}

impl<'a> Outcome<'a> {
    /// Returns the best cell, or else the nearest.
    pub(super) fn first(&self) -> &'a Cell<'a> {
        self.ranking.ranked.first().copied().unwrap_or_else(|| self.ranking.ruled_out[0].0)
    }

    pub(super) fn has_effect(&self) -> bool {
        self.leading.len() < self.ranking.row.candidates().len()
    }

    pub(super) fn has_lost_quorum(&self) -> bool {
        problems::has(self.first().point, "no_quorum")
    }

    /// Returns the obstacle of the nearest cell, if none is eligible.
    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        self.ranking.ranked.is_empty().then(|| self.ranking.ruled_out[0].1)
    }
}

impl<'a> Choice<'a> {
    pub(super) fn of(
        contest: &'a Contest<'a>,
        outcomes: &'a [&'a Outcome<'a>],
        scope: Scope,
        conditions: &'a [&'a Varied],
    ) -> Self {
        let mut tied = always_level(outcomes);
        let mut at = if tied.is_empty() { outcomes[0].level[0].clone() } else { tied.remove(0) };
        let leads = |place: &Place| outcomes.iter().all(|outcome| outcome.leading.contains(place));
        let mut undecided: Vec<Place> =
            outcomes[0].ranking.ranked.iter().map(|cell| contest.place(cell)).filter(leads).collect();
        let level: BTreeSet<&Place> = tied.iter().chain([&at]).collect();
        undecided.retain(|place| !level.contains(place));
        // Among settings that the first metric cannot tell apart, chance has put one first.
        let tie_break = contest.tie_break(outcomes, &level.into_iter().chain(&undecided).collect());
        if let Some(TieBreak { best, .. }) = &tie_break
            && let Some(winner) = tied.iter_mut().chain(&mut undecided).find(|place| best.first() == Some(place))
        {
            std::mem::swap(&mut at, winner);
        }
        Self { contest, outcomes, scope, conditions, at, tied, undecided, tie_break }
    }

    pub(super) fn standings(&self) -> impl Iterator<Item = Standing> {
        let (recommended, leaders) = (self.recommended(), self.leaders());
        self.outcomes.iter().map(move |outcome @ Outcome { ranking, .. }| {
            let all = ranking.ranked.iter().chain(ranking.ruled_out.iter().map(|(cell, _)| cell));
            let key = |place: Place| (place != self.at, !recommended.contains(&place), !leaders.contains(&place));
            let mut all: Vec<_> = all.map(|cell| (key(self.contest.place(cell)), cell.point.id())).collect();
            all.shared_sort_by_key(|&(key, _)| key);
            let (points, is_decided) = (all.iter().map(|&(_, point)| point).collect(), !ranking.ranked.is_empty());
            Standing {
                points,
                winners: if is_decided { all.len().min(recommended.len()) } else { 1 },
                is_decided,
                has_effect: outcome.has_effect(),
            }
        })
    }

    /// Returns the best settings, and those that tie with them or may do so.
    pub(super) fn leaders(&self) -> BTreeSet<&Place> {
        self.tied.iter().chain([&self.at]).chain(&self.undecided).collect()
    }

    /// Returns the leaders that remain after a tie-break.
    pub(super) fn recommended(&self) -> BTreeSet<&Place> {
        self.tie_break.as_ref().map_or_else(|| self.leaders(), |it| it.best.iter().chain([&self.at]).collect())
    }

    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        self.outcomes[0].obstacle()
    }

    /// Returns false if no candidate is shown to be worse.
    pub(super) fn has_effect(&self) -> bool {
        self.outcomes.iter().any(|outcome| outcome.has_effect())
    }

    /// Returns words such as ` at rate=100`, or none if the choice holds under all conditions.
    pub(super) fn scope_suffix(&self) -> String {
        self.scope.full_suffix(MAX_NAMED)
    }
}

/// Returns the candidates that are the best, or tie with it, in all of these rows.
pub(super) fn always_level(outcomes: &[&Outcome<'_>]) -> Vec<Place> {
    let mut level = outcomes[0].level.clone();
    for outcome in &outcomes[1..] {
        let own: BTreeSet<&Place> = outcome.level.iter().collect();
        level.retain(|place| own.contains(place));
    }
    level
}

/// Returns true if a candidate may be as good as the best. A noisy one that is far behind is not named among the leaders.
fn is_open(difference: &Difference) -> bool {
    difference.evidence == Evidence::Bounded || difference.evidence == Evidence::Noisy && difference.factor() < MAX_OPEN
}

const MAX_OPEN: f64 = 2.0;
