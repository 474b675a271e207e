//! Points divided into charts and lines.

use super::document::LegendEntry;
use crate::analysis::lists::grouped;
use crate::analysis::points::{Group, LED_BY, Point, RUN, Varied};
use crate::figures::Figure;
use crate::results::WORLD;

impl Group {
    /// Splits the points into groups by their values on `axes`, each with a label of these values.
    pub(super) fn apart(&self, axes: &[&Varied]) -> Vec<(String, Vec<&Point>)> {
        let parts = grouped(&self.points, |point| axes.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>());
        parts.into_iter().map(|(_, points)| (label(points[0], axes), points)).collect()
    }

    /// Splits commands into charts. Returns the axes that distinguish lines within a chart, and each chart's title
    /// with its points. The axes `but` are ignored. Open and closed loops have separate charts.
    pub(super) fn facets(&self, but: &[&str]) -> (Vec<&Varied>, Vec<(String, Vec<&Point>)>) {
        let (together, apart) = divide(&self.axes_but(but), &[WORLD]);
        let mut facets = Vec::new();
        for (label, points) in self.apart(&apart) {
            for (closed, kind) in [(false, "Open loop"), (true, "Closed loop")] {
                let points: Vec<&Point> = points.iter().copied().filter(|point| point.is_closed() == closed).collect();
                if !points.is_empty() {
                    facets.push((if label.is_empty() { kind.into() } else { format!("{kind}, {label}") }, points));
                }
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
