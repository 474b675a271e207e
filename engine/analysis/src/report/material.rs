//! Points divided into groups of charts, panels and lines.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::WORLD;
use serde::Serialize;

use super::document::LegendEntry;
use super::doubts::Overloads;
use super::style::COLOURS;
use crate::lists::grouped;
use crate::places::axis_text;
use crate::points::{Group, LED_BY, LOAD, Point, RUN, Varied, setting_text};

/// Points with the same values on some axes.
pub(super) struct Facet<'a> {
    pub(super) title: String,
    pub(super) points: Vec<&'a Point>,
}

/// Points that share a group of charts, and so a legend.
pub(super) struct Arrangement<'a> {
    pub(super) title: String,
    /// Coordinates that distinguish the group from the others of its section.
    pub(super) coordinates: Vec<ChartCoordinate>,
    pub(super) legend: Vec<LegendEntry>,
    pub(super) panels: Vec<Panel<'a>>,
    pub(super) direction: Direction,
}

/// Way in which the panels of a plot are laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Direction {
    /// A panel for each cluster size, side by side.
    Columns,
    /// A panel for each line, one below the other.
    Rows,
}

/// Lines between one pair of axes.
pub(super) struct Panel<'a> {
    /// Empty for an only column.
    pub(super) name: String,
    pub(super) lines: Vec<Line<'a>>,
}

/// Points that one line joins.
pub(super) struct Line<'a> {
    /// Index of the legend's entry.
    pub(super) key: usize,
    pub(super) points: Vec<&'a Point>,
    /// True if none of the points holds its rate.
    pub(super) is_overloaded: bool,
}

/// Value that all points of a chart have on an axis.
#[derive(Clone, Debug, Serialize)]
pub struct ChartCoordinate {
    pub(super) axis: String,
    /// Empty if the axis does not apply to the points.
    pub(super) value: String,
}

impl Group {
    /// Splits the points by their values on `axes`. Each title is a label of these values.
    pub(super) fn apart(&self, axes: &[&Varied]) -> Vec<Facet<'_>> {
        let parts = grouped(&self.points, |point| ranks(point, axes));
        parts.into_iter().map(|(_, points)| Facet { title: label(points[0], axes), points }).collect()
    }

    /// Returns the axes that tell rows of bars apart, and those that tell their charts apart.
    pub(super) fn row_and_chart_axes(&self) -> (Vec<&Varied>, Vec<&Varied>) {
        let has_loads = LOAD.iter().any(|axis| self.axis(axis).is_some());
        self.axes.iter().partition(|axis| {
            if has_loads { LOAD.contains(&axis.name.as_str()) || axis.name == LED_BY } else { axis.name != WORLD }
        })
    }

    /// Arranges the points for charts whose lines run `along` some axes. Open and closed loops have separate charts.
    pub(super) fn arrange(&self, along: &[&str], direction: Direction) -> Vec<Arrangement<'_>> {
        self.arrange_some(self.points.iter().collect(), along, direction)
    }

    /// Arranges only these points, as [`arrange`](Self::arrange) does with all.
    pub(super) fn arrange_some<'p>(
        &self,
        points: Vec<&'p Point>,
        along: &[&str],
        direction: Direction,
    ) -> Vec<Arrangement<'p>> {
        let mut loops = grouped(points, |point| point.is_closed());
        loops.shared_sort_by_key(|(is_closed, _)| *is_closed);
        let axes = self.axes_but(along);
        let overloads = Overloads::of(self);
        loops.iter().flat_map(|(_, points)| Roles::new(&axes, points, direction).arrange(points, &overloads)).collect()
    }
}

impl<'a> Arrangement<'a> {
    pub(super) fn lines(&self) -> impl Iterator<Item = &Line<'a>> {
        self.panels.iter().flat_map(|panel| &panel.lines)
    }

    pub(super) fn points(&self) -> impl Iterator<Item = &'a Point> {
        self.lines().flat_map(|line| &line.points).copied()
    }
}

impl Point {
    /// Returns a metric of each repetition that has it.
    pub(super) fn each(&self, metric: Metric) -> Vec<f64> {
        self.lines.iter().filter_map(|line| metric.of(line)).collect()
    }
}

/// Axes by what they separate.
struct Roles<'a> {
    groups: Vec<&'a Varied>,
    columns: Vec<&'a Varied>,
    lines: Vec<&'a Varied>,
    direction: Direction,
}

impl<'a> Roles<'a> {
    /// Assigns the axes so that a panel has at most as many lines as colours. The load gets groups of its own first, then
    /// the last axis, and the protocol never.
    fn new(axes: &[&'a Varied], points: &[&Point], direction: Direction) -> Self {
        let mut lines: Vec<&Varied> =
            axes.iter().copied().filter(|axis| axis.name == WORLD || split(points, &[axis]).len() > 1).collect();
        let mut groups: Vec<&Varied> = lines.extract_if(.., |axis| axis.name == WORLD).collect();
        // Sizes without any other difference compare best as the lines of one panel.
        let has_columns = direction == Direction::Columns && lines.len() > 1;
        let columns = lines.extract_if(.., |axis| has_columns && axis.name == REPLICAS).collect();
        while points.iter().map(|point| ranks(point, &lines)).collect::<BTreeSet<_>>().len() > COLOURS {
            let load = lines.iter().position(|axis| LOAD.contains(&axis.name.as_str()));
            let last = lines.iter().rposition(|axis| axis.name != "protocol" && axis.name != RUN);
            let Some(index) = load.or(last) else { break };
            groups.push(lines.remove(index));
        }
        Self { groups, columns, lines, direction }
    }

    fn arrange<'p>(&self, points: &[&'p Point], overloads: &Overloads) -> Vec<Arrangement<'p>> {
        let entries = self.entries(points);
        split(points, &self.groups).iter().map(|points| self.arrangement(points, &entries, overloads)).collect()
    }

    /// Returns the entry of each line by its ranks, so that a line looks the same in all groups.
    fn entries(&self, points: &[&Point]) -> BTreeMap<Vec<usize>, LegendEntry> {
        let lines: BTreeMap<_, _> = points.iter().map(|point| (ranks(point, &self.lines), point)).insert_all();
        let (baselines, candidates): (Vec<_>, Vec<_>) =
            lines.into_iter().partition(|(_, point)| point.baseline_axis().is_some());
        let mut entries = BTreeMap::new();
        for (index, (ranks, point)) in baselines.into_iter().enumerate() {
            entries.insert(ranks, LegendEntry::baseline(&self.name(point), index));
        }
        for (index, (ranks, point)) in candidates.into_iter().enumerate() {
            entries.insert(ranks, LegendEntry::candidate(self.name(point), index));
        }
        entries
    }

    fn name(&self, point: &Point) -> String {
        let name = label(point, &self.lines);
        if name.is_empty() { point.axis("protocol").to_owned() } else { name }
    }

    fn arrangement<'p>(
        &self,
        points: &[&'p Point],
        entries: &BTreeMap<Vec<usize>, LegendEntry>,
        overloads: &Overloads,
    ) -> Arrangement<'p> {
        let present: BTreeSet<Vec<usize>> = points.iter().map(|point| ranks(point, &self.lines)).collect();
        let legend: Vec<LegendEntry> = present.iter().map(|ranks| entries[ranks].clone()).collect();
        let keys: BTreeMap<Vec<usize>, usize> = present.into_iter().zip(0..).insert_all();
        let mut panels = Vec::new();
        for points in split(points, &self.columns) {
            let name = label(points[0], &self.columns);
            let lines: BTreeMap<_, _> =
                grouped(points, |point| keys[&ranks(point, &self.lines)]).into_iter().insert_all();
            let lines = lines.into_iter().map(|(key, points)| Line {
                key,
                is_overloaded: points.iter().all(|point| overloads.contains(point)),
                points,
            });
            match self.direction {
                Direction::Columns => panels.push(Panel { name, lines: lines.collect() }),
                Direction::Rows => {
                    panels.extend(lines.map(|line| Panel { name: legend[line.key].name.clone(), lines: vec![line] }));
                }
            }
        }
        let first = points[0];
        let coordinate =
            |axis: &&Varied| ChartCoordinate { axis: axis.name.clone(), value: first.axis(&axis.name).into() };
        let mut coordinates: Vec<ChartCoordinate> = self.groups.iter().map(coordinate).collect();
        let mut title = label(first, &self.groups);
        if !first.results.is_empty() {
            let kind = if first.is_closed() { "Closed" } else { "Open" };
            coordinates.push(ChartCoordinate { axis: "loop".into(), value: kind.to_lowercase() });
            title = with_detail(&format!("{kind} loop"), &title);
        }
        Arrangement { title, coordinates, legend, panels, direction: self.direction }
    }
}

/// Splits points by their values on `axes`, in the order of these. A baseline to which an axis does not apply comes last in the
/// parts of all its values.
fn split<'a>(points: &[&'a Point], axes: &[&Varied]) -> Vec<Vec<&'a Point>> {
    let Some((axis, others)) = axes.split_last() else { return vec![points.to_vec()] };
    let (shared, own): (Vec<&Point>, Vec<&Point>) =
        points.iter().partition(|point| point.is_baseline() && !point.at.contains_key(&axis.name));
    if own.is_empty() {
        return split(&shared, others);
    }
    let parts: BTreeMap<_, _> = grouped(own, |point| axis.rank(point)).into_iter().insert_all();
    let parts = parts.into_values().flat_map(|part| split(&[&part[..], &shared].concat(), others));
    // Baselines that no other point accompanies would repeat for each value.
    grouped(parts, |part| ranks(part[0], axes)).into_iter().map(|(_, mut alike)| alike.swap_remove(0)).collect()
}

fn ranks(point: &Point, axes: &[&Varied]) -> Vec<usize> {
    axes.iter().map(|axis| axis.rank(point)).collect()
}

/// Formats the coordinates on `axes` for people, such as `raft, replicas=3`.
pub(super) fn label(point: &Point, axes: &[&Varied]) -> String {
    let named = |axis: &&Varied| {
        let value = point.at.get(&axis.name)?;
        Some(if axis.name == LED_BY {
            format!("{LED_BY} {value}")
        } else if SPEAK_FOR_THEMSELVES.contains(&axis.name.as_str()) {
            value.clone()
        } else {
            format!("{}={}", axis_text(&axis.name), setting_text(&axis.name, value))
        })
    };
    axes.iter().filter_map(named).collect::<Vec<_>>().join(", ")
}

/// Returns a title with a detail after it, unless that is empty.
pub(super) fn with_detail(title: &str, detail: &str) -> String {
    if detail.is_empty() { title.to_owned() } else { format!("{title}, {detail}") }
}

/// Axis for the size of a cluster.
pub(super) const REPLICAS: &str = "replicas";
/// Axes whose values are clear without the axis's name.
const SPEAK_FOR_THEMSELVES: [&str; 9] =
    ["protocol", "transport", RUN, WORLD, "style", "exchange", "type", "crdt_sync", "arrival"];
