//! Layout of a report: the sections that come first, the panels of each plot, and the coordinates by which filters choose.
//!
//! - The title is the config's question, or else a question about its axes.
//! - The first screen has the verdict on each condition of the SLO, the decision, the best candidates and one chart. The other
//!   findings follow as labelled lines. Those that a terminal leaves out are folded.
//! - Lines over the numeric axes come next. Sections that would bring the page to more than ten charts are folded. The first table
//!   has the answer's first metric, and begins with the question's.
//! - The links at the top stay in view, and unfold their section. A badge unfolds its explanation.
//! - Sections with the same axis follow the same filter, whose `all` shows every value. With several numeric axes, the
//!   filter `x-axis` chooses the horizontal one. A table of results with more than 12 rows has filters of its own.
//! - Cluster sizes stand side by side on shared scales; if nothing else differs, they are the lines of one chart. A
//!   file has all panels of one metric. Markers and dashes tell lines apart without colour.
//! - A saved chart is on white, has a caption with its conditions, and a PNG has three times the size. In a saved CSV, a name that would begin a formula
//!   gets an apostrophe.
//!
//! Charts also work by keyboard: the arrow keys show exact values, `+` and `-` zoom, and `0` undoes the zoom. A saved
//! CSV has the visible lines, unrounded. Printing includes the chosen charts and rows, and unfolds every section. In
//! the name of a saved chart, such as `latency-1-2.svg`, the first number is the combination of axes, and the second
//! the metric.

use std::collections::BTreeMap;

use quorumbench_config::sorting::SharedSort;
use serde::Serialize;

use super::document::{Chart, ChartGroup, LegendEntry, Section};
use super::material::{Arrangement, ChartCoordinate, Direction, with_detail};
use super::plot::{Charts, Plot};
use super::quantity::X_AXIS;
use super::signs;
use super::slo::{SloLine, Tally};
use super::style::Style;
use crate::lines::Line;
use crate::lists::grouped;
use crate::points::RATE;

/// Most charts that a page shows before the reader unfolds a section.
const MAX_CHARTS: usize = 10;
const MAX_COLUMNS: usize = 4;
/// Width and height of a panel that has no neighbours.
const ONLY_PANEL: [f64; 2] = [460.0, 260.0];

/// Facts that the page and the SVGs need to arrange a document.
#[derive(Clone, Debug, Serialize)]
pub(super) struct PageLayout {
    /// Names of the runs.
    pub(super) runs: Vec<String>,
    /// The number of first sentences of the answer that name a system which was measured.
    pub(super) subjects: usize,
    /// The findings of each run. A page without any shows the sentences of its answer.
    pub(super) findings: Vec<RunFindings>,
    /// Ids of the sections that the page shows before all others.
    pub(super) leading: Vec<&'static str>,
    /// Ids of the sections whose charts are folded.
    pub(super) folded: Vec<&'static str>,
    /// Id of the section whose first table is shown below the answer.
    pub(super) results: Option<&'static str>,
    /// Layout of each group of charts, by its id.
    pub(super) groups: BTreeMap<String, GroupLayout>,
    /// The last line of each saved chart.
    pub(super) caption: String,
    /// The limits that plots and bar charts show, by their ids.
    pub(super) slos: BTreeMap<String, SloLine>,
}

/// The findings of one run.
#[derive(Clone, Debug, Serialize)]
pub(super) struct RunFindings {
    pub(super) lines: Vec<Line>,
    pub(super) slo: Vec<Tally>,
    /// A table of the points, the best first; `None` if there are no settings to rank.
    pub(super) candidates: Option<Line>,
}

/// Layout of a group, whose charts are the panels of its first plot, then those of the second, and so on.
#[derive(Clone, Debug, Serialize)]
pub(super) struct GroupLayout {
    coordinates: Vec<ChartCoordinate>,
    /// A section opens at the group with the highest.
    priority: u64,
    pub(super) direction: Direction,
    /// Panels side by side.
    pub(super) columns: usize,
    /// Width and height of a panel in an image, in pixels.
    pub(super) panel_size: [f64; 2],
    /// Names of the panels.
    pub(super) panels: Vec<String>,
    pub(super) plots: Vec<PlotLayout>,
    /// Style of each entry of the legend.
    pub(super) styles: Vec<Style>,
}

/// Texts that the panels of a plot share.
#[derive(Clone, Debug, Serialize)]
pub(super) struct PlotLayout {
    /// Name of the plot's file.
    pub(super) id: String,
    pub(super) title: String,
    /// Explanation of the signs that occur in the plot; may be empty.
    pub(super) signs: String,
    /// Names of 1, 2, 3 and so on on the horizontal axis, if these have any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) names: Vec<String>,
}

impl PageLayout {
    pub(super) fn new(runs: Vec<String>, results: Option<&'static str>) -> Self {
        Self {
            runs,
            subjects: 0,
            findings: Vec::new(),
            leading: Vec::new(),
            folded: Vec::new(),
            results,
            groups: BTreeMap::new(),
            caption: String::new(),
            slos: BTreeMap::new(),
        }
    }

    /// Records the layout of a section's plots, and returns a group of charts for each arrangement that has any.
    pub(super) fn add<'a>(
        &mut self,
        section: &str,
        drawn: impl IntoIterator<Item = (Vec<Plot>, Arrangement<'a>)>,
    ) -> Vec<ChartGroup> {
        let drawn = drawn.into_iter().filter(|(plots, _)| !plots.is_empty());
        let mut groups = Vec::new();
        for (plots, arrangement) in drawn {
            let id = format!("{section}-{}", groups.len() + 1);
            let group = GroupLayout::new(&id, &plots, &arrangement);
            let slos =
                group.plots.iter().zip(&plots).filter_map(|(laid, plot)| Some((laid.id.clone(), plot.slo.clone()?)));
            self.slos.extend(slos);
            self.groups.insert(id.clone(), group);
            let charts = plots.into_iter().flat_map(|plot| plot.charts.into_iter().zip(&arrangement.panels));
            let charts = charts.map(|(chart, panel)| Chart { title: with_detail(&chart.title, &panel.name), ..chart });
            let charts = charts.collect();
            groups.push(ChartGroup { id, title: arrangement.title, legend: arrangement.legend, charts });
        }
        groups
    }

    /// Folds each section whose charts no longer fit among the first ten. Each panel counts as one.
    pub(super) fn fold(&mut self, sections: &[Section]) {
        let mut ordered: Vec<&Section> = sections.iter().filter(|section| !self.folded.contains(&section.id)).collect();
        ordered
            .shared_sort_by_key(|section| self.leading.iter().position(|id| *id == section.id).unwrap_or(usize::MAX));
        let mut shown = 0;
        for section in ordered {
            let count = section.first_bars().len()
                + self.opening(&section.charts).iter().map(|it| it.charts.len()).sum::<usize>();
            if shown + count <= MAX_CHARTS {
                shown += count;
            } else {
                self.folded.push(section.id);
            }
        }
    }

    /// Returns the groups that a section shows before any filter is set. The page's `Gallery` follows the same rule.
    pub(super) fn opening<'a>(&self, groups: &'a [ChartGroup]) -> Vec<&'a ChartGroup> {
        let value = |group: &ChartGroup, axis: &str| {
            self.groups[&group.id].coordinates.iter().find(|it| it.axis == axis).map(|it| &it.value)
        };
        let along_first = groups.iter().filter(|group| value(group, X_AXIS) == value(&groups[0], X_AXIS));
        let Some(opening) = along_first.max_by_key(|group| self.groups[&group.id].priority) else { return Vec::new() };
        let agrees = |it: &ChartCoordinate| value(opening, &it.axis).is_none_or(|value| *value == it.value);
        groups.iter().filter(|group| self.groups[&group.id].coordinates.iter().all(agrees)).collect()
    }

    /// Returns the groups that repeat another one at a different rate. Of those, a section opens at the one that is left out here.
    pub(super) fn at_other_rates<'a>(&self, groups: &'a [ChartGroup]) -> Vec<&'a ChartGroup> {
        let apart_from_rate = |group: &&ChartGroup| -> Vec<(&str, &str)> {
            let coordinates = self.groups[&group.id].coordinates.iter().filter(|it| it.axis != RATE);
            coordinates.map(|it| (it.axis.as_str(), it.value.as_str())).collect()
        };
        let mut repeats = Vec::new();
        let of_rates =
            groups.iter().filter(|group| self.groups[&group.id].coordinates.iter().any(|it| it.axis == RATE));
        for (_, mut alike) in grouped(of_rates, apart_from_rate) {
            alike.shared_sort_by_key(|group| self.groups[&group.id].priority);
            alike.pop();
            repeats.append(&mut alike);
        }
        repeats
    }

    /// Records the layout of charts with one panel each.
    pub(super) fn add_charts(&mut self, id: &str, Charts { coordinates, priority, legend, drawn, .. }: &Charts) {
        let of_chart = |((chart, names), number): (&(Chart, Vec<String>), usize)| PlotLayout {
            id: format!("{id}-{number}"),
            title: chart.title.clone(),
            signs: signs::of(&Plot { title: String::new(), charts: vec![chart.clone()], slo: None }, legend),
            names: names.clone(),
        };
        let layout = GroupLayout {
            coordinates: coordinates.clone(),
            priority: *priority,
            direction: Direction::Columns,
            columns: 1,
            panel_size: ONLY_PANEL,
            panels: vec![String::new()],
            plots: drawn.iter().zip(1..).map(of_chart).collect(),
            styles: legend.iter().map(LegendEntry::style).collect(),
        };
        self.groups.insert(id.to_owned(), layout);
    }
}

impl GroupLayout {
    fn new(id: &str, plots: &[Plot], arrangement: &Arrangement<'_>) -> Self {
        let of_plot = |(plot, number): (&Plot, usize)| PlotLayout {
            id: if plots.len() > 1 { format!("{id}-{number}") } else { id.to_owned() },
            title: plot.title.clone(),
            signs: signs::of(plot, &arrangement.legend),
            names: Vec::new(),
        };
        let (columns, panel_size) = match (arrangement.direction, arrangement.panels.len()) {
            (_, 1) => (1, ONLY_PANEL),
            (Direction::Rows, _) => (1, [560.0, 72.0]),
            (Direction::Columns, count) => (count.div_ceil(count.div_ceil(MAX_COLUMNS)), [260.0, 220.0]),
        };
        Self {
            columns,
            panel_size,
            coordinates: arrangement.coordinates.clone(),
            priority: priority(arrangement),
            direction: arrangement.direction,
            panels: arrangement.panels.iter().map(|panel| panel.name.clone()).collect(),
            plots: plots.iter().zip(1..).map(of_plot).collect(),
            styles: arrangement.legend.iter().map(LegendEntry::style).collect(),
        }
    }
}

/// Returns the number of points, or 0 if some line has only overloaded ones. An answer begins with the longest outage, so its
/// milliseconds are added.
///
/// A section opens at the combination with the highest priority.
fn priority(arrangement: &Arrangement<'_>) -> u64 {
    let effects = arrangement.points().flat_map(|point| point.results.iter().flat_map(|result| &result.effects));
    let longest_ns = effects.filter_map(|effect| effect.outage.as_ref()).map(|outage| outage.length_ns).max();
    let points = if arrangement.lines().any(|line| line.is_overloaded) { 0 } else { arrangement.points().count() };
    points as u64 + longest_ns.unwrap_or_default() / 1_000_000
}
