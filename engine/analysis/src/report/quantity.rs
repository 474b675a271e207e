//! Axes of a run whose values are numbers, and lines along them.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::duration_ns;
use quorumbench_config::spec::keys::value::AUTO;

use super::document::{Axis, ChartSeries, Dot, LegendEntry, ReportUnit};
use super::material::{Arrangement, ChartCoordinate, Direction, Line};
use super::plot::Content;
use crate::lists::grouped;
use crate::points::{Group, LED_BY, Point, RUN, Varied, amount};

/// Axis with at least two numbers, times or sizes.
pub(super) struct Quantity<'a> {
    pub(super) name: &'a str,
    pub(super) axis: Axis,
}

impl<'a> Quantity<'a> {
    pub(super) fn of(varied: &'a Varied) -> Option<Self> {
        let name = varied.name.as_str();
        let amounts: Vec<f64> = varied.values.iter().filter_map(|value| amount(value)).collect();
        if varied.is_text
            || amounts.len() < 2
            || name.rsplit('_').next().is_some_and(|word| IDENTIFIERS.contains(&word))
        {
            return None;
        }
        let unit = match varied.values.iter().find(|value| amount(value).is_some())? {
            value if value.parse::<f64>().is_ok() => ReportUnit::Number,
            value if duration_ns(value).is_ok() => ReportUnit::Nanoseconds,
            _ => ReportUnit::Bytes,
        };
        let label = LABELS.iter().find(|(axis, _)| *axis == name).map_or(name, |(_, label)| label);
        Some(Self { name, axis: Axis::through(&label.replace('_', " "), unit, amounts) })
    }

    /// Returns the arrangements in which some line runs along this axis. The axes `merged` separate no lines.
    pub(super) fn arrange<'g>(&self, group: &'g Group, merged: &[&str]) -> Vec<Arrangement<'g>> {
        let mut arrangements = group.arrange(&[&[self.name], merged].concat(), Direction::Columns);
        arrangements.retain(|arrangement| arrangement.lines().any(|line| self.varies(line)));
        for arrangement in &mut arrangements {
            arrangement.coordinates.insert(0, ChartCoordinate { axis: X_AXIS.into(), value: self.name.into() });
            self.separate_levels(arrangement);
        }
        arrangements
    }

    /// Adds a line with the dots of its points. A point without a number on this axis is a level across it.
    pub(super) fn draw(&self, content: &mut Content, line: &Line<'_>, dot: impl Fn(&Point, f64) -> Option<Dot>) {
        let mut dots = Vec::new();
        for point in &line.points {
            if let Some(x) = self.at(point) {
                dots.extend(dot(point, x));
            } else {
                let ends = [self.axis.min, self.axis.max].into_iter().filter_map(|x| dot(point, x));
                dots.extend(ends.map(|dot| Dot { label: format!("no value of {}", self.name), ..dot }));
            }
        }
        dots.shared_sort_by(|a, b| a.x.total_cmp(&b.x));
        if !dots.is_empty() {
            content.series.push(ChartSeries { key: line.key, dense: self.at(line.points[0]).is_none(), dots });
        }
    }

    pub(super) fn at(&self, point: &Point) -> Option<f64> {
        amount(point.axis(self.name))
    }

    fn varies(&self, line: &Line<'_>) -> bool {
        let mut amounts = line.points.iter().filter_map(|point| self.at(point)).map(f64::to_bits);
        amounts.next().is_some_and(|first| amounts.any(|other| other != first))
    }

    /// Gives a line of its own to each value that is no number, such as `off` or one left to the program.
    pub(super) fn separate_levels(&self, Arrangement { legend, panels, .. }: &mut Arrangement<'_>) {
        for panel in panels {
            let mut levels = Vec::new();
            for line in &mut panel.lines {
                if line.points.iter().all(|point| self.at(point).is_none()) {
                    continue;
                }
                let points = line.points.extract_if(.., |point| self.at(point).is_none());
                for (value, points) in grouped(points, |point| point.at.get(self.name).map_or(AUTO, String::as_str)) {
                    let entry = legend[line.key].variant(&format!("{}={value}", self.name));
                    levels.push(Line { key: key_of(legend, entry), points, ..*line });
                }
            }
            panel.lines.extend(levels);
        }
    }
}

/// Returns the index of an entry, which is added if the legend lacks it.
pub(super) fn key_of(legend: &mut Vec<LegendEntry>, entry: LegendEntry) -> usize {
    legend.iter().position(|known| *known == entry).unwrap_or_else(|| {
        legend.push(entry);
        legend.len() - 1
    })
}

/// Name of the filter that chooses among quantities.
pub(super) const X_AXIS: &str = "x-axis";
/// Last words of the axes whose numbers name something, and measure nothing.
const IDENTIFIERS: [&str; 7] = [RUN, LED_BY, "leader", "case", "target", "from", "to"];
/// Labels of the axes whose names are unclear outside their section of a config.
const LABELS: [(&str, &str); 4] = [
    ("commands", "commands per batch"),
    ("bytes", "bytes per batch"),
    ("rate", "commands/s offered"),
    ("outstanding", "commands outstanding"),
];
