//! The bottlenecks of a run's curves, closed loops and overloaded points.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::results::{Bottleneck, Coordinates, Resource, WORLD};

use super::curves::Curves;
use super::findings::Saturation;
use super::obstacles::saturated;
use super::problems::is_served;
use crate::lists::grouped;
use crate::places::{Place, Scope};
use crate::points::{Group, RATE, Varied, amount, contenders};

pub(super) fn of(group: &Group, curves: &Curves<'_>) -> Vec<Saturation> {
    let mut candidates = contenders(&curves.all, |curve| curve.lightest());
    // The evidence and the advice are those of the last curve, and matter most for the best one.
    candidates.shared_sort_by(|a, b| a.highest_rate().total_cmp(&b.highest_rate()));
    let all: Vec<_> = candidates.iter().map(|curve| &curve.at).collect();
    let of_curves = candidates.iter().filter_map(|curve| Some((&curve.at, curve.bottleneck()?)));
    let mut found = by_kind(of_curves.collect(), &all, &curves.axes);
    let bounded = candidates
        .iter()
        .filter(|curve| curve.highest_sustained().is_some())
        .filter_map(|it| Some((it.why_at_least()?, &it.at)));
    for (why, alike) in grouped(bounded, |&(why, _)| why) {
        let some: Vec<_> = alike.into_iter().map(|(_, place)| place).collect();
        found.push(Saturation::LowerBound { why, scope: Scope::of(&some, &all, &curves.axes) });
    }

    let on_curves = curves.all.iter().flat_map(|curve| &curve.steps).flat_map(|step| &step.points);
    let on_curves: BTreeSet<_> = on_curves.map(|point| &point.at).collect();
    let mut points = contenders(&group.points, |point| point);
    // The smallest closed loop comes last, so that its evidence is quoted: it shows where saturation begins.
    points.shared_sort_by_key(|point| std::cmp::Reverse(group.axis("outstanding").map(|axis| axis.rank(point))));
    let own = points.iter().filter(|point| !on_curves.contains(&point.at));
    let all: Vec<_> = points.iter().map(|point| &point.at).collect();
    let of_points = own.filter_map(|point| Some((&point.at, point.bottleneck().or_else(|| saturated(point))?)));
    found.extend(by_kind(of_points.collect(), &all, &group.axes_but(&[WORLD])));
    if found.is_empty() {
        found.extend(unsaturated(group));
    }
    found
}

/// Returns each kind of bottleneck with the evidence of its last place, the commonest first.
fn by_kind(found: Vec<(&Coordinates, Bottleneck)>, all: &[&Coordinates], axes: &[&Varied]) -> Vec<Saturation> {
    let mut kinds = grouped(found, |(_, bottleneck)| (bottleneck.name.clone(), bottleneck.remedy.clone()));
    kinds.shared_sort_by_key(|(_, alike)| (alike[0].1.resource == Resource::Unknown, std::cmp::Reverse(alike.len())));
    let saturation = |(_, alike): &(_, Vec<(&Coordinates, Bottleneck)>)| {
        let some: Vec<&Coordinates> = alike.iter().map(|(place, _)| *place).collect();
        let (last, bottleneck) = &alike[alike.len() - 1];
        let is_alike = alike.iter().all(|(_, other)| other.evidence == bottleneck.evidence);
        let differs =
            |axis: &&Varied| !is_alike && some.iter().any(|place| place.get(&axis.name) != last.get(&axis.name));
        let evidence_at = Place::of(last, &axes.iter().copied().filter(differs).collect::<Vec<_>>());
        let scope = Scope::of(&some, all, axes);
        // "None found except at …" only repeats the scope of the others.
        let is_rest = bottleneck.resource == Resource::Unknown && scope.except.is_some() && kinds.len() > 1;
        (!is_rest).then(|| Saturation::Found { bottleneck: bottleneck.clone(), evidence_at, scope })
    };
    kinds.iter().filter_map(saturation).collect()
}

/// Returns the highest of several listed rates, if all were sustained.
fn unsaturated(group: &Group) -> Option<Saturation> {
    let highest_rate = amount(group.axis(RATE)?.values.last()?)?;
    let all_held = group.curves().iter().all(|curve| curve.limit().is_none() && !curve.is_searched());
    (all_held && group.points.iter().all(is_served)).then_some(Saturation::NotReached { highest_rate })
}
