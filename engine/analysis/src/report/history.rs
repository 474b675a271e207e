//! Page of many runs: the verdict on the newest, and a line over commits for each series, with its changes marked.

use quorumbench_config::text::joined;

use super::Report;
use super::document::{
    Axis, Badge, BadgeLevel, Cell, Chart, ChartSeries, Column, Dot, LegendEntry, Mark, ReportUnit, Section, Table,
    TableRow,
};
use super::material::ChartCoordinate;
use super::plot::{Charts, heading_of, label_of};
use crate::history::{Change, RunValue, SeriesVerdict, Tracked, Tracking, percent_text};
use crate::lists::{distinct, grouped};
use crate::verdict::{FailOn, Failure, Verdict};

const HISTORY: &str = "history";

impl Report {
    pub(super) fn of_history(tracking: &Tracking) -> Self {
        let names = distinct(tracking.series.iter().map(|tracked| &tracked.series.name));
        let title = format!("Is the newest run of {} worse than those before it?", joined(&names, "and"));
        let verdict = tracking.verdict(FailOn::default());
        let (text, level) = match verdict {
            Verdict::Failed(Failure::Regression, _) => ("worse", BadgeLevel::Bad),
            Verdict::Failed(..) => (verdict.name(), BadgeLevel::Bad),
            Verdict::Undecided(_) => (verdict.name(), BadgeLevel::Doubtful),
            Verdict::Passed if tracking.is_inconclusive() => ("no regression found", BadgeLevel::Plain),
            Verdict::Passed => ("steady", BadgeLevel::Good),
        };
        let badge = Badge { text: text.into(), level, why: verdict.reason().unwrap_or("the newest run passed").into() };
        let answer = [tracking.headline()].into_iter().chain(tracking.findings()).collect();
        let mut report = Self::new(title, tracking.subject(), answer, vec![badge]);
        let points = grouped(&tracking.series, |tracked| (&tracked.series.name, &tracked.series.point));
        let text = "Each dot is a run. The level leaves out outliers, and a vertical line marks the first run after each change.";
        let charts = points.iter().map(|(_, series)| charts(series)).collect();
        report.add_charts(Section::new(HISTORY, "Over commits", &[text]), charts);
        report.add_table(Section::new("newest", "Newest run", &[]), newest(tracking));
        report.add_table(Section::new("changes", "All changes", &[]), changes(tracking));
        let note = |note: &String| TableRow { cells: vec![Cell::text(note)], ..TableRow::default() };
        let notes = table("Notes", &[], &["note"], tracking.notes.iter().map(note).collect());
        report.add_table(Section::new("notes", "Notes", &[]), notes);
        report
    }
}

/// Returns a chart for each metric of a point.
fn charts(series: &[&Tracked]) -> Charts {
    let priority = |tracked: &&Tracked| match tracked.verdict {
        Some(verdict) if verdict.is_worse() => 4,
        Some(SeriesVerdict::Suspect) => 3,
        Some(_) => 1 + u64::from(!tracked.changes.is_empty()),
        None => 0,
    };
    let place = series[0].series.place();
    Charts {
        coordinates: vec![ChartCoordinate { axis: "point".into(), value: place.clone() }],
        title: place,
        priority: series.iter().map(priority).max().unwrap_or_default(),
        legend: vec![
            LegendEntry::candidate("runs".into(), 0),
            LegendEntry { name: "level".into(), ..LegendEntry::theories() },
        ],
        drawn: series.iter().map(|tracked| chart(tracked)).collect(),
    }
}

fn chart(tracked: &Tracked) -> (Chart, Vec<String>) {
    let (metric, values) = (tracked.series.metric, &tracked.series.values);
    let place = |index: usize| (index + 1) as f64;
    let dot = |(index, run): (usize, &RunValue)| {
        let label = format!("{} {}", run.started, run.commit).trim_end().to_owned();
        Dot { x: place(index), y: run.value, label, ..Dot::default() }
    };
    let dots: Vec<Dot> = values.iter().enumerate().map(dot).collect();
    let level = |(index, &y): (usize, &f64)| Dot { x: place(index), y, ..Dot::default() };
    let levels = tracked.levels.iter().enumerate().map(level).collect();
    let names: Vec<String> = values.iter().map(|run| short_name(run, values)).collect();
    let mark = |change: &Change| {
        let size = percent_text(change.to / change.from).unwrap_or_default();
        let how = if change.until.is_some() { "by a drift from" } else { "at" };
        let place_text = match tracked.commit_at_both_levels(change) {
            Some(_) => "with the same commit".into(),
            None => format!("{how} {}", names[change.at]),
        };
        let text = format!("{}: {size} {place_text}", change.direction());
        Mark { x: place(change.at), key: 0, text, repetition: 0 }
    };
    let y = Axis::around(&label_of(metric), ReportUnit::of(metric), dots.iter().map(|dot| dot.y));
    let every = values.len().div_ceil(MAX_TICKS);
    let mut ticks: Vec<f64> = (0..values.len()).rev().step_by(every).map(place).collect();
    ticks.reverse();
    let margin = 0.5_f64.max(0.02 * values.len() as f64);
    let (min, max) = ((1.0 - margin).max(0.0), values.len() as f64 + margin);
    let x = Axis { label: "run".into(), unit: ReportUnit::Number, log: false, min, max, ticks };
    let series = vec![
        ChartSeries { key: 0, dense: dots.len() > MAX_MARKERS, dots },
        ChartSeries { key: 1, dense: true, dots: levels },
    ];
    (
        Chart { title: heading_of(metric, "commit"), x, y, series, marks: tracked.changes.iter().map(mark).collect() },
        names,
    )
}

/// Returns the beginning of a run's commit, or its day if the commits do not tell the runs apart.
fn short_name(run: &RunValue, all: &[RunValue]) -> String {
    let is_hash = run.commit.len() > 12 && run.commit.as_bytes()[..12].iter().all(u8::is_ascii_hexdigit);
    let (text, length) = match () {
        () if run.commit.is_empty() || all[0].commit == all[all.len() - 1].commit => (&run.started, "2000-01-01".len()),
        () if is_hash => (&run.commit, 7),
        () => (&run.commit, 12),
    };
    text.chars().take(length).collect()
}

fn newest(tracking: &Tracking) -> Table {
    let row = |(tracked, verdict): (&Tracked, SeriesVerdict)| {
        let (series, last) = (&tracked.series, tracked.levels.len() - 1);
        let reference = if let SeriesVerdict::Worse { reference } = verdict { reference } else { tracked.levels[last] };
        let value = Some(series.values[last].value)
            .filter(|_| !tracked.has_ended && ![SeriesVerdict::NoResult, SeriesVerdict::Disturbed].contains(&verdict));
        let ratio = value.map(|value| value / reference).filter(|ratio| ratio.is_finite());
        let since = tracked.blamed().map(|at| tracked.origin(at));
        let cells = vec![
            Cell::text(verdict.name()),
            Cell::text(series.metric.text(reference)),
            Cell::text(value.map(|_| tracked.last_text()).unwrap_or_default()),
            Cell { shade: verdict.is_worse().then_some(1.0), ..Cell::of(ratio) },
            Cell::text(since.unwrap_or_default()),
        ];
        TableRow { names: vec![series.place(), series.metric.label().into()], cells, doubts: Vec::new() }
    };
    let columns = ["verdict", "steady level", "newest", "ratio", "since"];
    table(
        "Compared with the steady runs",
        &["point", "metric"],
        &columns,
        tracking.judged().into_iter().map(row).collect(),
    )
}

fn changes(tracking: &Tracking) -> Table {
    let mut rows = Vec::new();
    for tracked in &tracking.series {
        rows.extend(tracked.changes.iter().map(|change| TableRow {
            names: vec![tracked.series.place(), tracked.series.metric.label().into()],
            cells: vec![Cell::text(tracked.change_text(change))],
            doubts: Vec::new(),
        }));
    }
    table("Steps and drifts", &["point", "metric"], &["change"], rows)
}

fn table(title: &str, names: &[&str], columns: &[&str], rows: Vec<TableRow>) -> Table {
    let columns = columns.iter().map(|&title| Column { title: title.into(), unit: ReportUnit::Times }).collect();
    Table {
        title: title.into(),
        note: String::new(),
        names: names.iter().map(|&name| name.into()).collect(),
        columns,
        rows,
    }
}

const MAX_TICKS: usize = 6;
/// Most runs that each have a marker.
const MAX_MARKERS: usize = 100;
