//! History for the CSV importer of Apache Otava, which does not support gaps: it rejects empty cells, and `NaN` hides
//! every change.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::metrics::{Metric, void};
use quorumbench_harness::results::{Machines, StoredRun};
use serde_json::Value as Json;

use super::document::{ExportFile, Labels, summaries};
use super::tables::{as_text, csv_text};

/// Median of each metric at each point of a run, by column.
type Figures = BTreeMap<String, f64>;

/// Runs of one experiment in Otava's format.
pub(super) struct History<'a> {
    rows: Vec<(&'a StoredRun, Figures)>,
    columns: BTreeSet<String>,
    /// Runs left out because they lack columns, with the number of missing ones.
    left_out: Vec<(&'a StoredRun, usize)>,
}

impl<'a> History<'a> {
    /// Combines runs, which are sorted from the oldest to the newest. A point has the same name in all of them.
    ///
    /// The columns are those that all sound runs have. A run is not sound if it ended early, answered nothing at some
    /// point, or lacks metrics that runs before and after it have. Such runs are left out unless they have all
    /// columns.
    ///
    /// A new point therefore becomes a column once all given runs have it.
    pub(super) fn of(runs: &'a [StoredRun], wanted: &[Metric]) -> Self {
        let labels = Labels::of(runs);
        let metrics = |run: &StoredRun| -> Figures {
            let of_point = |(point, lines): (_, &Vec<Json>)| {
                let label = labels.name(run, point);
                summaries(lines, wanted)
                    .into_iter()
                    .map(move |each| (format!("{label} {}", each.metric.name), each.value))
            };
            run.points.iter().flat_map(of_point).insert_all()
        };
        let all: Vec<(&StoredRun, Figures)> = runs.iter().map(|run| (run, metrics(run))).collect();
        let gaps = gaps(&all);
        let sound = all.iter().enumerate().filter(|(place, (run, _))| !gaps.contains(place) && is_sound(run));
        let sound: Vec<&Figures> = sound.map(|(_, (_, metrics))| metrics).collect();
        let asked = if sound.is_empty() { all.iter().map(|(_, metrics)| metrics).collect() } else { sound };
        let is_common = |column: &&String| asked.iter().all(|metrics| metrics.contains_key(*column));
        let columns: BTreeSet<String> = asked[0].keys().filter(is_common).cloned().collect();
        let lacks = |metrics: &Figures| columns.iter().filter(|column| !metrics.contains_key(*column)).count();
        let (whole, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(_, metrics)| lacks(metrics) == 0);
        let left_out = others.iter().map(|(run, metrics)| (*run, lacks(metrics))).collect();
        Self { rows: whole, columns, left_out }
    }

    /// Returns the file, with a line for each run: its time, its commit, and the kind of machine as Otava's branch.
    /// So Otava refuses to mix machines, and `--branch` selects one.
    pub(super) fn documents(&self) -> Vec<ExportFile> {
        if self.columns.is_empty() {
            return Vec::new();
        }
        let head = ["time", "commit", "branch"].into_iter().chain(self.columns.iter().map(String::as_str));
        let mut table: Vec<Vec<String>> = vec![head.map(as_text).collect()];
        let mut machines = Machines::default();
        for (run, metrics) in &self.rows {
            let head = [run.started(), &run.commit, &machines.name(run)].map(as_text);
            let metrics = self.columns.iter().map(|column| metrics[column].to_string());
            table.push(head.into_iter().chain(metrics).collect());
        }
        vec![ExportFile::new("otava.csv", csv_text(&table))]
    }

    /// Returns a note for each run that is left out.
    pub(super) fn notes(&self) -> Vec<String> {
        let of = self.columns.len();
        let note = |(run, lacks): &(&StoredRun, usize)| {
            format!("left out: {} has no values for {lacks} of {of} columns", run.path.display())
        };
        self.left_out.iter().map(note).collect()
    }
}

/// Returns the indices of runs that lack metrics which runs before and after them have.
fn gaps(all: &[(&StoredRun, Figures)]) -> BTreeSet<usize> {
    let mut places: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (place, (_, metrics)) in all.iter().enumerate() {
        metrics.keys().for_each(|column| places.entry(column).or_default().push(place));
    }
    let between = |places: Vec<usize>| places.windows(2).flat_map(|pair| pair[0] + 1..pair[1]).collect::<Vec<_>>();
    places.into_values().flat_map(between).collect()
}

/// Returns true if a run completed, and answered commands at every point.
fn is_sound(run: &StoredRun) -> bool {
    run.unfinished().is_none()
        && !run.points.is_empty()
        && run.points.values().flatten().all(|line| void(line).is_none())
}
