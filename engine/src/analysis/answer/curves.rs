//! The answer to a sweep of rates: the max throughput of each curve.

use std::collections::BTreeMap;

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::doubts::TroubleSeverity;
use quorumbench_harness::results::{Coordinates, WORLD};
use quorumbench_harness::sorting::InsertAll;
use quorumbench_harness::spec::Question;
use serde_json::{Value as Json, json};

use super::cells::{Cell, Cells, Layout};
use super::findings::Knee;
use crate::analysis::curves::{Curve, Step};
use crate::analysis::lists::grouped;
use crate::analysis::max_throughput::MAX_THROUGHPUT;
use crate::analysis::places::stored_axes;
use crate::analysis::points::{Group, LED_BY, Point, RATE, Varied};

/// The curves that an answer tells of.
#[derive(Debug)]
pub(in crate::analysis) struct Curves<'a> {
    pub(in crate::analysis) all: Vec<Curve<'a>>,
    /// The axes on which they differ.
    pub(in crate::analysis) axes: Vec<&'a Varied>,
    /// Those of the axes whose values are rivals.
    pub(in crate::analysis) compared: Vec<&'a Varied>,
}

impl<'a> Curves<'a> {
    /// Takes all scouted curves. Listed rates count only if they go past some top, and only without faults and shedding, under
    /// which a rate may fail for other causes than the cluster's capacity.
    pub(in crate::analysis) fn of(group: &'a Group, question: &Question) -> Self {
        let mut all = group.curves();
        all.retain(|curve| curve.is_scouted() || curve.lightest().results[0].faults.is_empty());
        let has_end = |curve: &Curve<'_>| curve.is_scouted() || curve.top().is_some() && curve.limit().is_some();
        if !all.iter().any(has_end) || group.results().any(|result| result.shed > 0) {
            all.clear();
        }
        let points: Vec<&Point> = all.iter().map(Curve::lightest).collect();
        let mut axes = group.axes_but(&[WORLD, RATE, LED_BY]);
        axes.retain(|axis| axis.varies(&points));
        let named = |names: &Vec<String>| axes.iter().copied().filter(|axis| names.contains(&axis.name)).collect();
        let asked = question.by.iter().map(named).find(|axes: &Vec<_>| !axes.is_empty());
        let compared = asked.unwrap_or_else(|| Vec::from_iter(axes.first().copied()));
        Self { all, axes, compared }
    }

    /// Groups the curves that differ only in the compared axes, under the coordinates that they share.
    pub(in crate::analysis) fn rivals(&self) -> Vec<(Coordinates, Vec<&Curve<'a>>)> {
        let is_among = |axes: &[&Varied], name: &str| axes.iter().any(|axis| axis.name == name);
        grouped(&self.all, |curve| {
            let mut shared = curve.at.clone();
            shared.retain(|name, _| name == WORLD || is_among(&self.axes, name) && !is_among(&self.compared, name));
            shared
        })
    }

    /// Returns the max throughput of all curves as cells, and their median latency at the lightest load. Measured and simulated curves
    /// do not compare, and have their own.
    pub(super) fn cells(&self, group: &'a Group) -> Vec<[Cells<'a>; 2]> {
        let worlds = grouped(&self.all, |curve| curve.lightest().is_virtual());
        let of_world = |(is_virtual, curves): &(bool, Vec<&Curve<'a>>)| {
            let world = match is_virtual {
                _ if worlds.len() == 1 => "",
                true => "when simulated",
                false => "when measured",
            };
            let layout = |points, part| Layout::of_curves(group, points, [&self.axes, &self.compared], part);
            // More rounds go to a cell's point, so it is the one that measures the max throughput.
            let point = |curve: &&Curve<'a>| {
                curve.saturated().or(curve.past_top().first()).map_or(curve.lightest(), Step::point)
            };
            let by_point: BTreeMap<_, _> = curves.iter().map(|curve| (&point(curve).at, *curve)).insert_all();
            let max_throughput = layout(curves.iter().map(point).collect(), world.into())
                .cells_of(MAX_THROUGHPUT, &|point| max_throughput_cell(by_point[&point.at], point));
            let lightest = curves.iter().map(|curve| curve.lightest()).collect();
            [
                max_throughput,
                layout(lightest, format!("at low load {world}").trim_end().into()).cells(Figure::known("p50")),
            ]
        };
        worlds.iter().map(of_world).collect()
    }

    /// Returns the knee of the only curve.
    pub(super) fn knee(&self) -> Option<Knee> {
        let [only] = &self.all[..] else { return None };
        let (top, p99) = (only.top()?, Figure::known("p99"));
        Some(Knee {
            rate: top.rate,
            p99_ns: top.point().value(p99)?,
            p99_doubles_from: only.doubles_from(p99).map(|step| step.rate),
        })
    }

    pub(super) fn documents(&self) -> impl Iterator<Item = Json> {
        let [p50, p99] = ["p50", "p99"].map(Figure::known);
        self.all.iter().map(move |curve| {
            let max = curve.max_throughput();
            json!({
                "axes": stored_axes(curve.lightest(), &self.axes),
                "rates": curve.steps.iter().map(|step| step.rate).collect::<Vec<_>>(),
                "highest_rate": curve.top().map(|top| top.rate),
                "max_throughput": max.as_ref().map(|max| max.value),
                "max_throughput_interval": max.and_then(|max| max.interval),
                "limit": curve.limit(),
                "bottleneck": curve.bottleneck(),
                "lightest_p50_ns": curve.lightest().value(p50),
                "highest_p99_ns": curve.top().and_then(|top| top.point().value(p99)),
                "p99_doubles_from": curve.doubles_from(p99).map(|step| step.rate),
            })
        })
    }
}

fn max_throughput_cell<'a>(curve: &Curve<'_>, point: &'a Point) -> Cell<'a> {
    let mut doubts = point.doubts(Figure::known("throughput"));
    doubts.retain(|doubt| doubt.trouble.severity == TroubleSeverity::Disturbing && !doubt.trouble.is_of_overload);
    Cell {
        name: String::new(),
        point,
        estimate: curve.max_throughput(),
        doubts,
        is_bound: curve.why_at_least().is_some(),
        extent: None,
    }
}
