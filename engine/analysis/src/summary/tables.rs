//! Tables of metrics for a terminal.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{IN_REPORTS, Metric, Needs, Scale, Table};
use quorumbench_config::text::terminal::{self, Column, wrap};
use quorumbench_config::text::{NONE, percent_text, two_digits};
use quorumbench_harness::results::{Leaders, WORLD};

use super::doubts::{Doubts, Marks};
use crate::estimate::{Estimate, reach};
use crate::lists::distinct;
use crate::places::axis_text;
use crate::points::{Group, LED_BY, Point, Varied, setting_text};
use crate::rows::{AT_LEAST, Row, columns, rows};

/// Tables of some points of a group.
pub(super) struct Tables<'a> {
    group: &'a Group,
    /// The points; those that differ only in their protocol are neighbours.
    points: Vec<&'a Point>,
    /// Metrics that no terminal is too narrow for.
    asked: &'a [Metric],
    width: usize,
}

/// A table as text, with the metrics that it shows and the marks in their cells.
struct Drawn {
    text: String,
    metrics: Vec<Metric>,
    marks: Marks,
}

impl<'a> Tables<'a> {
    pub(super) fn new(group: &'a Group, mut points: Vec<&'a Point>, asked: &'a [Metric], width: usize) -> Self {
        let axes = naming(group);
        // A baseline stands with the first value of an axis that does not apply to it.
        let rank = |axis: &Varied, point: &Point| axis.rank(point) % axis.values.len();
        points.shared_sort_by_cached_key(|point| axes.iter().map(|axis| rank(axis, point)).collect::<Vec<_>>());
        Self { group, points, asked, width }
    }

    /// Formats each table that has metrics, with its title and its notes.
    pub(super) fn all(&self) -> Vec<String> {
        self.group.family.tables.iter().filter_map(|table| self.titled(table)).chain(self.by_member()).collect()
    }

    /// Formats a row for each member of a running cluster, at each point.
    fn by_member(&self) -> Option<String> {
        let rows: Vec<(&Point, String)> = self
            .points
            .iter()
            .flat_map(|&point| point.members().into_iter().map(move |member| (point, member)))
            .collect();
        if rows.is_empty() {
            return None;
        }
        let mut columns = Vec::new();
        for axis in naming(self.group).iter().filter(|axis| axis.name != LED_BY) {
            let settings = rows.iter().map(|(point, _)| setting_text(&axis.name, &point.setting(&axis.name)));
            columns.push(Column::names(axis_text(&axis.name), settings));
        }
        columns.push(Column::names("member", rows.iter().map(|(_, member)| member.clone())));
        for (title, rank) in
            [("requests", 2), ("p50", 0), ("p99", 0), ("max", 1), ("errors", 3), ("downtime", 0), ("unreachable", 4)]
        {
            let cells = rows.iter().map(|(point, member)| {
                let metric = Metric::of_member(title, member)?;
                let mark = if title == "downtime" && point.has_lasting_downtime_at(member) { AT_LEAST } else { "" };
                point
                    .value(metric)
                    .filter(|&value| value > 0.0)
                    .map(|value| format!("{mark}{}", metric.short_text(value)))
            });
            columns.push(Column::numbers(title, rank, cells.map(Option::unwrap_or_default)));
        }
        columns.retain(|column| !column.is_empty());
        Some(format!("By member:\n{}", terminal::table(columns, self.width)))
    }

    fn titled(&self, table: &Table) -> Option<String> {
        let Drawn { text: drawn, metrics, marks } = self.draw(table)?;
        if table.title == self.group.family.tables[0].title && table.needs == Needs::Commands {
            let notes = Doubts::of(&self.points).text(marks, self.width);
            return Some(if notes.is_empty() { drawn } else { format!("{drawn}\n\n{}", notes.trim_end()) });
        }
        let faults = distinct(rows(table, &self.points).iter().map(|row| &row.fault));
        let kind = match &faults[..] {
            [only] if table.needs == Needs::Faults && !only.is_empty() => format!(" of the kind {only}"),
            _ => String::new(),
        };
        let title = if table.needs == Needs::Regions { "Latency by region" } else { table.title };
        let title = wrap(&format!("{title}{kind}:"), self.width, "");
        let legend = wrap(&format!(" {}", legend(table, &metrics, marks)), self.width, " ");
        Some(format!("{title}\n{drawn}\n{legend}").trim_end().to_owned())
    }

    fn draw(&self, table: &Table) -> Option<Drawn> {
        let rows = rows(table, &self.points);
        let mut metrics = columns(table, &rows, self.asked, IN_REPORTS - 1);
        let is_telling = |place| rows.iter().any(|row| row.has_any(place));
        metrics.retain(|metric| self.asked.contains(metric) || metric.shown_if.is_none_or(is_telling));
        if table.needs == Needs::Regions {
            metrics.retain(|metric| self.asked.contains(metric));
            metrics.splice(0..0, self.by_region());
        }
        let first = *metrics.first()?;
        let mut columns = self.names(table, &rows);
        // The metric of each column that has one, and the marks in its cells.
        let mut contents = BTreeMap::new();
        columns.retain(|column| !column.is_empty());
        for metric in metrics {
            let rank = if self.asked.contains(&metric) { 0 } else { metric.rank };
            let has_spread = metric == first || self.asked.first() == Some(&metric) && table.needs != Needs::Commands;
            let mut marks = Marks::default();
            let column = Column::numbers(
                &metric.title_in(&rows[0].point.lines[0]),
                rank,
                rows.iter().map(|row| cell(row, metric, has_spread, &mut marks)),
            );
            if !column.is_empty() {
                contents.insert(columns.len(), (metric, marks));
                columns.push(column);
            }
            let theory =
                |row: &Row<'_>| row.point.theory(metric).map(|value| metric.short_text(value)).unwrap_or_default();
            columns.extend(
                Some(Column::numbers("theory", rank + THEORY_RANK, rows.iter().map(theory)))
                    .filter(|it| !it.is_empty()),
            );
        }
        if table.needs == Needs::Commands {
            let doubts = Doubts::of(&self.points);
            columns.push(Column::names("notes", rows.iter().map(|row| doubts.letters(row.point))));
        }
        columns.retain(|column| !column.is_empty());
        if table.needs == Needs::Commands {
            self.separate(&mut columns, &rows);
        }
        let (text, shown) = terminal::fitted(columns, self.width);
        let (metrics, marks): (Vec<Metric>, Vec<Marks>) =
            shown.iter().filter_map(|index| contents.get(index)).copied().unzip();
        Some(Drawn { text, metrics, marks: marks.into_iter().fold(Marks::default(), Marks::or) })
    }

    /// Returns p50 and p99 of each region with clients, and the metrics of single regions that are asked for.
    fn by_region(&self) -> Vec<Metric> {
        let regions = distinct(self.points.iter().flat_map(|point| point.client_regions()));
        let usual = [Metric::known("p50").rank(1), Metric::known("p99").rank(2)];
        let usual = usual.into_iter().flat_map(|metric| regions.iter().filter_map(move |name| metric.in_region(name)));
        let mut metrics: Vec<Metric> = usual.collect();
        let asked = self.asked.iter().filter(|metric| metric.region().is_some() && !metrics.contains(metric));
        metrics.extend(asked.filter(|_| !regions.is_empty()).collect::<Vec<_>>());
        metrics
    }

    /// Returns the columns that name the rows.
    fn names(&self, table: &Table, rows: &[Row<'_>]) -> Vec<Column> {
        let mut axes: Vec<&str> = naming(self.group).iter().map(|axis| axis.name.as_str()).collect();
        axes.retain(|&axis| axis != LED_BY);
        axes.extend((axes.is_empty() && table.needs == Needs::Commands).then_some("protocol"));
        axes.extend(self.group.choices().into_iter().filter(|_| table.needs == Needs::Commands));
        let column = |axis: &&str| {
            let name = |row: &Row<'_>| {
                let baseline = match () {
                    () if row.point.baseline_axis() == Some(axis) => " (baseline)",
                    () if *axis == "protocol" && row.point.lines.iter().any(|line| line["system"].is_object()) => {
                        " (service)"
                    }
                    () => "",
                };
                setting_text(axis, &row.point.setting(axis)) + baseline
            };
            Column::names(axis_text(axis), rows.iter().map(name))
        };
        let mut columns: Vec<Column> = axes.iter().map(column).collect();
        let first_leaders: BTreeSet<usize> = self
            .points
            .iter()
            .flat_map(|point| &point.results)
            .filter_map(|run| run.leaders_if_led()?.first())
            .collect();
        let is_telling = self.group.axis(LED_BY).is_some();
        if is_telling || first_leaders.len() > 1 && table.needs == Needs::Commands {
            let leaders = Column::names(LED_BY, rows.iter().map(|row| leader(row.point)));
            columns.push(Column { rank: if is_telling { 0 } else { LEADER_RANK }, ..leaders });
        }
        if rows.iter().any(|row| row.fault != rows[0].fault) {
            columns.push(Column::names("fault", rows.iter().map(|row| row.fault.clone())));
        }
        columns
    }

    /// Puts an empty line between the sets of rows that differ only in their protocol.
    fn separate(&self, columns: &mut [Column], rows: &[Row<'_>]) {
        let others = self.group.axes_but(&["protocol", LED_BY]);
        let begins_set = |at: &usize| others.iter().any(|axis| axis.varies(&[rows[at - 1].point, rows[*at].point]));
        let starts: BTreeSet<usize> = (1..rows.len()).filter(begins_set).collect();
        if (starts.len() + 1) * MIN_SET > rows.len() {
            return;
        }
        for column in columns {
            let cells = std::mem::take(&mut column.cells).into_iter().enumerate();
            column.cells =
                cells.flat_map(|(at, cell)| starts.contains(&at).then(String::new).into_iter().chain([cell])).collect();
        }
    }
}

/// Returns the sentences of a table's legend, without those that explain only columns which it does not show.
fn legend(table: &Table, shown: &[Metric], marks: Marks) -> String {
    let is_needed = |names: &[&str]| names.is_empty() || shown.iter().any(|metric| names.contains(&metric.name));
    let mut sentences: Vec<&str> = table.legend.iter().filter(|(names, _)| is_needed(names)).map(|it| it.1).collect();
    if marks.doubted {
        sentences.push("? marks a value in doubt, such as a time that some trials never reached");
    }
    if marks.interval_of_trials {
        sentences.push("\u{b1} is half of a 95 % interval");
    }
    sentences.join(". ")
}

/// Ranks by which a theory is dropped before its metric.
const THEORY_RANK: u8 = 3;
/// Rank of the leaders where metrics do not depend on them.
const LEADER_RANK: u8 = 7;
/// Fewest rows, on average, between two empty lines.
const MIN_SET: usize = 3;

/// Returns the axes that name a group's rows, with the protocol and the leader last.
fn naming(group: &Group) -> Vec<&Varied> {
    let mut axes = group.axes_but(&[WORLD]);
    axes.shared_sort_by_key(|axis| ["protocol", LED_BY].iter().position(|last| *last == axis.name));
    axes
}

/// Names the leaders of a point, with its share of the repetitions unless it has all.
fn leader(point: &Point) -> String {
    let names = point.results.iter().filter_map(|run| run.led_by().or(run.leaders_if_led().map(Leaders::names)));
    let leader = Vec::from_iter(names.collect::<BTreeSet<_>>()).join(" or ");
    let (count, all) = (point.lines.len(), point.repetitions);
    if count == all { leader } else { format!("{leader} ({count} of {all} runs)") }
}

/// Formats a metric, after `?` if it is in doubt, or `~` if it has too few samples. Adds the marks that it uses to `marks`.
fn cell(row: &Row<'_>, metric: Metric, has_spread: bool, marks: &mut Marks) -> String {
    let Some(estimate) = row.estimate(metric) else {
        return if metric.is_of_faults() || metric.rank == 0 { NONE.to_owned() } else { String::new() };
    };
    let doubted = estimate.value.is_finite() && row.point.is_doubted(metric);
    let too_few = estimate.value.is_finite() && !doubted && row.point.too_few(metric).is_some();
    let spread = spread(metric, &estimate).filter(|_| has_spread).unwrap_or_default();
    *marks = marks.or(Marks { doubted, too_few, interval_of_trials: estimate.is_of_trials && !spread.is_empty() });
    let mark = match () {
        () if doubted => "?",
        () if too_few => "~",
        () if row.is_lower_bound(metric) => AT_LEAST,
        () => "",
    };
    format!("{mark}{}{spread}", metric.short_text(estimate.value))
}

/// Formats an interval: half of it for a plain mean over trials, and otherwise the same percentage as in the answer.
fn spread(metric: Metric, estimate: &Estimate) -> Option<String> {
    let [low, high] = estimate.interval.filter(|[low, high]| (high - low).is_finite())?;
    let half = (high - low) / 2.0;
    if metric.scale == Scale::Number && estimate.is_of_trials {
        return (half > 0.0).then(|| format!(" \u{b1}{}", two_digits(half)));
    }
    if estimate.value <= 0.0 || metric.scale == Scale::Share {
        None
    } else if metric.short_text(low) == metric.short_text(high) {
        Some(" \u{b1}0 %".into())
    } else {
        Some(format!(" \u{b1}{}", percent_text(reach(estimate.value, [low, high]))))
    }
}
