//! Points divided into charts and lines.

use serde::Serialize;

use super::document::LegendEntry;
use crate::analysis::lists::grouped;
use crate::analysis::points::{Group, LED_BY, Point, RUN, Varied};
use crate::figures::Figure;
use crate::results::WORLD;

/// Points that share a chart.
pub(super) struct Facet<'a> {
    pub(super) title: String,
    /// Coordinates that distinguish the chart from the others of its section.
    pub(super) coordinates: Vec<ChartCoordinate>,
    pub(super) points: Vec<&'a Point>,
}

/// Value that all points of a chart have on an axis.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ChartCoordinate {
    axis: String,
    /// Empty if the axis does not apply to the points.
    value: String,
}

impl Group {
    /// Splits the points by their values on `axes`. Each title is a label of these values.
    pub(super) fn apart(&self, axes: &[&Varied]) -> Vec<Facet<'_>> {
        let parts = grouped(&self.points, |point| axes.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>());
        let facets = parts.into_iter().map(|(_, points)| {
            let coordinates = axes
                .iter()
                .map(|axis| ChartCoordinate { axis: axis.name.clone(), value: points[0].axis(&axis.name).into() });
            Facet { title: label(points[0], axes), coordinates: coordinates.collect(), points }
        });
        facets.collect()
    }

    /// Splits commands into charts, and returns them after the axes that distinguish lines within a chart. The axes `but`
    /// are ignored. Open and closed loops have separate charts.
    pub(super) fn facets(&self, but: &[&str]) -> (Vec<&Varied>, Vec<Facet<'_>>) {
        let (together, apart) = divide(&self.axes_but(but), &[WORLD]);
        let mut facets = Vec::new();
        for Facet { title, coordinates, points } in self.apart(&apart) {
            for (closed, kind) in [(false, "Open"), (true, "Closed")] {
                let points: Vec<&Point> = points.iter().copied().filter(|point| point.is_closed() == closed).collect();
                if points.is_empty() {
                    continue;
                }
                let title = if title.is_empty() { format!("{kind} loop") } else { format!("{kind} loop, {title}") };
                let mut coordinates = coordinates.clone();
                coordinates.push(ChartCoordinate { axis: "loop".into(), value: kind.to_lowercase() });
                facets.push(Facet { title, coordinates, points });
            }
        }
        (together, facets)
    }
}

impl Point {
    /// Returns a figure of each repetition that has it.
    pub(super) fn each(&self, figure: Figure) -> Vec<f64> {
        self.lines.iter().filter_map(|line| figure.of(line)).collect()
    }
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
            format!("{}={value}", axis.name)
        })
    };
    axes.iter().filter_map(named).collect::<Vec<_>>().join(", ")
}

/// Axes whose values are clear without the axis's name.
const SPEAK_FOR_THEMSELVES: [&str; 9] =
    ["protocol", "transport", RUN, WORLD, "style", "exchange", "type", "crdt_sync", "arrival"];

/// Groups points into the lines of a chart. Returns the legend, and the points of each line.
pub(super) fn lines<'a>(points: &[&'a Point], axes: &[&Varied]) -> (Vec<LegendEntry>, Vec<Vec<&'a Point>>) {
    let lines = grouped(points.iter().copied(), |point| label(point, axes));
    let (names, lines): (Vec<_>, Vec<_>) = lines.into_iter().unzip();
    let mut floors = 0;
    let mut colours = 0;
    let keys = names.into_iter().zip(&lines).map(|(name, line)| {
        let next = if line[0].is_floor() { &mut floors } else { &mut colours };
        *next += 1;
        let name = if name.is_empty() { line[0].axis("protocol").to_owned() } else { name };
        if line[0].is_floor() {
            LegendEntry { name: format!("{name} (floor)"), colour: COLOURS, dash: 1 + (*next - 1) % 2 }
        } else {
            LegendEntry { name, colour: (*next - 1) % COLOURS, dash: 0 }
        }
    });
    (keys.collect(), lines)
}

/// Colours for compared series. Floors have one more.
pub(super) const COLOURS: usize = 8;

/// Decides which `axes` distinguish lines within a chart, and which separate charts, so that a chart has at most as
/// many lines as colours. The last axis becomes separate first, the protocol never.
pub(super) fn divide<'a>(axes: &[&'a Varied], always_apart: &[&str]) -> (Vec<&'a Varied>, Vec<&'a Varied>) {
    let (mut apart, mut together): (Vec<_>, Vec<_>) =
        axes.iter().copied().partition(|axis| always_apart.contains(&axis.name.as_str()));
    while together.iter().map(|axis| axis.values.len()).product::<usize>() > COLOURS {
        let last = together.iter().rposition(|axis| axis.name != "protocol" && axis.name != RUN);
        let Some(last) = last else { break };
        apart.push(together.remove(last));
    }
    (together, apart)
}
