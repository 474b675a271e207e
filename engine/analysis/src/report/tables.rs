//! Tables of metrics, with a row for each point or fault.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{self, IN_REPORTS, Metric};
use quorumbench_config::text::joined;
use quorumbench_harness::family;
use quorumbench_harness::results::PointWarning;

use super::document::{Cell, Column, ReportUnit, Section, Table, TableRow};
use crate::lists::listed;
use crate::points::{Group, Point};
use crate::rows::{self, columns, rows};

/// Section that the tables of faults name. The charts over time have this id, so the tables get one of their own.
const OF_FAULTS: &str = "timeline";

/// Metrics that the tables of a report give precedence to.
pub(super) struct Precedence {
    /// Metrics that the configs name, and the times and rates of the SLO. They are the first columns.
    pub(super) asked: Vec<Metric>,
    /// Metrics of the answer. They have intervals, and decide the order of tables.
    pub(super) answered: Vec<Metric>,
}

impl Precedence {
    /// Returns the index of the answer's first metric that a table has; tables without any come last.
    fn rank(&self, table: &metrics::Table) -> usize {
        self.answered.iter().position(|metric| table.metrics.contains(&metric.listed())).unwrap_or(usize::MAX)
    }
}

/// Returns the sections of all tables. The first table of the first section has the answer's first metric.
pub(super) fn sections(groups: &[Group], precedence: &Precedence) -> Vec<Section> {
    let mut tables: Vec<(&Group, &metrics::Table)> =
        groups.iter().flat_map(|group| group.family.tables.iter().map(move |table| (group, table))).collect();
    tables.shared_sort_by_key(|(_, table)| precedence.rank(table));
    let filled = tables
        .into_iter()
        .filter_map(|(group, table)| Some((heading(group, table), filled(group, precedence, table)?)));
    let text = "Medians over the repetitions, or trimmed geometric means of ten or more; counts of errors, losses and \
                violations are sums. Small print is the range or 95 % interval of a metric that the answer reports. \
                `~` marks a percentile with too few samples, and italics a doubtful row. `quorumbench list metrics` \
                defines each column.";
    let mut sections: Vec<Section> = Vec::new();
    for ((id, title), table) in filled {
        match sections.iter_mut().find(|section| section.id == id) {
            Some(section) => section.tables.push(table),
            None => sections.push(Section { tables: vec![table], ..Section::new(id, title, &[text]) }),
        }
    }
    sections
}

/// Returns the id and the title of a table's section.
fn heading(group: &Group, table: &metrics::Table) -> (&'static str, &'static str) {
    if table.section == OF_FAULTS {
        return ("faults", "Faults");
    }
    let family = family::families().find(|family| family.tables.iter().any(|own| own.section == table.section));
    (table.section, family.map_or(group.family.title, |family| family.title))
}

fn filled(group: &Group, precedence: &Precedence, table: &metrics::Table) -> Option<Table> {
    let Precedence { asked, answered } = precedence;
    let rows = rows(table, &group.points.iter().collect::<Vec<_>>());
    let has_faults = !rows.first()?.fault.is_empty();
    // A metric that some point has a theory of comes twice: as measured, and in theory.
    let has_theory = |metric: Metric| rows.iter().any(|row| row.point.theory(metric).is_some());
    let mut metrics = columns(table, &rows, asked, IN_REPORTS);
    metrics.retain(|metric| {
        asked.contains(metric)
            || !rows.iter().all(|row| metric.repeats_any(&Metric::all().collect::<Vec<_>>(), &row.point.lines[0]))
    });
    metrics.first()?;
    metrics.shared_sort_by_key(|metric| asked.iter().position(|each| each == metric).unwrap_or(usize::MAX));
    let metrics: Vec<(Metric, bool)> = metrics
        .into_iter()
        .flat_map(|metric| [(metric, false), (metric, true)])
        .filter(|&(metric, is_theory)| !is_theory || has_theory(metric))
        .collect();
    let choices = group.choices();
    let row = |row: &rows::Row<'_>| {
        let chosen = choices.iter().map(|name| row.point.setting(name));
        let cell = |&(metric, is_theory): &(Metric, bool)| {
            if is_theory {
                return Cell::of(row.point.theory(metric));
            }
            let estimate = row.estimate(metric).filter(|estimate| estimate.value.is_finite());
            let interval =
                estimate.as_ref().and_then(|estimate| estimate.interval).filter(|_| answered.contains(&metric));
            let text = interval.map(|ends| interval_text(metric, ends)).unwrap_or_default();
            Cell {
                text: if row.is_lower_bound(metric) { "or more".into() } else { text },
                grey: row.point.too_few(metric).is_some(),
                ..Cell::of(estimate.map(|estimate| estimate.value))
            }
        };
        TableRow {
            names: names(group, row.point)
                .into_iter()
                .chain(chosen)
                .chain(has_faults.then(|| row.fault.clone()))
                .collect(),
            cells: metrics.iter().map(cell).collect(),
            doubts: row
                .point
                .warned(None)
                .iter()
                .map(ToString::to_string)
                .chain(unfinished(row.point, table.metrics, answered))
                .collect(),
        }
    };
    let column = |&(metric, is_theory): &(Metric, bool)| Column {
        title: if is_theory { "theory".into() } else { metric.title_in(&group.points[0].lines[0]) },
        unit: ReportUnit::of(metric),
    };
    let chosen = choices.iter().map(|&name| name.to_owned());
    Some(Table {
        title: table.title.into(),
        note: listed(table.legend, |(_, sentence)| (*sentence).to_owned(), ". "),
        names: heads(group).into_iter().chain(chosen).chain(has_faults.then(|| "fault".to_owned())).collect(),
        columns: metrics.iter().map(column).collect(),
        rows: rows.iter().map(row).collect(),
    })
}

/// Names the metrics of the answer that leave out cases which had not ended with their trial.
fn unfinished(point: &Point, metrics: &[Metric], answered: &[Metric]) -> Option<String> {
    let is_unfinished =
        |metric: &&Metric| answered.contains(metric) && point.lines.iter().any(|line| metric.is_unfinished(line));
    let names: Vec<_> = metrics.iter().filter(is_unfinished).map(|metric| metric.name).collect();
    (!names.is_empty()).then(|| {
        PointWarning::new(
            "unfinished",
            format!("cases that outlasted their trial are missing from {}", joined(&names, "and")),
        )
        .to_string()
    })
}

/// Formats an interval; empty if its ends read the same.
fn interval_text(metric: Metric, ends: [f64; 2]) -> String {
    let [low, high] = ends.map(|end| if end.is_finite() { metric.short_text(end) } else { "never".into() });
    if low == high { String::new() } else { format!("{low} to {high}") }
}

/// Returns the heads of the columns that name a row: the axes that vary.
pub(super) fn heads(group: &Group) -> Vec<String> {
    if group.axes.is_empty() { vec!["point".into()] } else { group.axes.iter().map(|axis| axis.name.clone()).collect() }
}

/// Returns a point's coordinates on the axes that vary.
pub(super) fn names(group: &Group, point: &Point) -> Vec<String> {
    if group.axes.is_empty() {
        return vec!["the only one".into()];
    }
    group.axes.iter().map(|axis| point.setting(&axis.name)).collect()
}
