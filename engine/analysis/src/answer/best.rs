//! The best settings under each condition, as findings.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::results::Coordinates;

use super::cells::Standing;
use super::contest::{Choice, Contest, Outcome, always_level};
use super::findings::{Alternative, Best, Candidate, MetricName, ObstacleKind, Relation, Value};
use super::ranking::cost;
use super::remarks::{self, passed_over};
use crate::evidence::Evidence;
use crate::lists::grouped;
use crate::places::{Place, Scope};

impl Contest<'_> {
    /// Returns one finding if some settings are the best under all conditions, and otherwise one for each set of leaders.
    pub(super) fn findings(&self) -> Vec<Best> {
        self.choices(finding)
    }

    /// Returns the order of the points in each row, which begins with the settings that its finding names.
    pub(super) fn standings(&self) -> Vec<Standing> {
        self.choices(|choice| choice.standings().collect::<Vec<_>>()).into_iter().flatten().collect()
    }

    fn choices<T>(&self, of: fn(Choice<'_>) -> T) -> Vec<T> {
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
                found.push(of(Choice::of(self, &alike, scope, &conditions)));
            } else {
                // "In 7 of 20 settings" would not tell a reader whether theirs is among them.
                found.extend(alike.chunks(1).map(|one| of(Choice::of(self, one, scope_of(one), &conditions))));
            }
        }
        found
    }
}

fn finding(choice: Choice<'_>) -> Best {
    let Choice { contest, outcomes, .. } = choice;
    let leaders = choice.leaders();
    let mut others = outcomes.iter().flat_map(|outcome| outcome.ranking.others());
    let only = if let [only] = outcomes { Some(*only) } else { None };
    Best {
        metric: MetricName(contest.metrics[0].metric),
        part: contest.metrics[0].layout.part.clone(),
        conditions: choice.conditions.iter().map(|axis| axis.name.clone()).collect(),
        obstacle: choice.obstacle(),
        within: tied_within(&choice),
        has_lower_bounds: others.any(|(_, it)| it.evidence == Evidence::Bounded),
        has_brackets: outcomes.iter().any(|outcome| {
            leaders.iter().filter_map(|place| outcome.eligible.get(place)).any(|cell| cell.found().is_bracket)
        }),
        is_only_eligible: outcomes.iter().all(|outcome| outcome.ranking.ranked.len() == 1),
        is_only_candidate: outcomes.iter().all(|outcome| outcome.ranking.row.candidates().len() == 1),
        is_only_supported: outcomes.iter().all(|outcome| outcome.ranking.row.cells.len() == 1),
        has_lost_quorum: outcomes[0].has_lost_quorum(),
        has_effect: choice.has_effect(),
        ties_somewhere: outcomes.iter().any(|outcome| outcome.leading.len() > leaders.len()),
        extremes: if only.is_some() { Vec::new() } else { extremes(&choice) },
        values: only.map(|only| values(&choice, only)).unwrap_or_default(),
        next: only.and_then(|only| runner_up(contest, only)),
        has_passed_over: !passed_over::find(&choice).is_empty(),
        better: only.and_then(|only| better_than_nearest(contest, only)),
        remarks: remarks::on_best(&choice),
        scope: choice.scope,
        at: choice.at,
        tied: choice.tied,
        undecided: choice.undecided,
        tie_break: choice.tie_break,
    }
}

/// Returns the share within which the tied settings equal the best.
fn tied_within(choice: &Choice<'_>) -> f64 {
    let level: BTreeSet<&Place> = choice.tied.iter().chain([&choice.at]).collect();
    let others = choice.outcomes.iter().flat_map(|outcome| outcome.ranking.others());
    let tied = others.filter(|(cell, _)| level.contains(&choice.contest.place(cell)));
    tied.map(|(_, it)| it.evidence.tie_within()).fold(0.0, f64::max)
}

fn extremes(choice: &Choice<'_>) -> Vec<(MetricName, [Value; 2])> {
    let cells = choice.outcomes.iter().filter_map(|outcome| outcome.eligible.get(&choice.at));
    choice.contest.extremes(&cells.map(|cell| cell.point).collect::<Vec<_>>())
}

fn values(Choice { contest, at, .. }: &Choice<'_>, outcome: &Outcome<'_>) -> Vec<(MetricName, Value)> {
    let point = outcome.eligible.get(at).copied().unwrap_or_else(|| outcome.first()).point;
    contest
        .metrics
        .iter()
        .filter_map(|cells| Some((MetricName(cells.metric), cells.of_point(point)?.found())))
        .collect()
}

fn runner_up(contest: &Contest<'_>, outcome: &Outcome<'_>) -> Option<Candidate> {
    let (cell, difference) =
        outcome.ranking.others().find(|(cell, _)| !outcome.leading.contains(&contest.place(cell)))?;
    Some(Candidate {
        at: contest.place(cell),
        value: cell.found(),
        ratio: Some(difference.ratio).filter(|ratio| ratio.is_normal()),
        verdict: Relation::of(difference),
    })
}

fn better_than_nearest(contest: &Contest<'_>, outcome: &Outcome<'_>) -> Option<Alternative> {
    let (nearest, metric) = (outcome.obstacle()?, contest.metrics[0].metric);
    let alike =
        outcome.ranking.ruled_out.iter().filter(|(_, it)| it.doubt == nearest.doubt && it.missed_conditions == 0);
    let (cell, _) = alike.min_by(|a, b| cost(metric, a.0.size()).total_cmp(&cost(metric, b.0.size())))?;
    let at = contest.place(cell);
    (!outcome.level.contains(&at)).then(|| Alternative {
        at,
        extremes: contest.extremes(&[cell.point]),
        consequence: None,
    })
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
