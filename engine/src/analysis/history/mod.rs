//! History of a metric over commits: one value for each run, and the changes.
//!
//! ```
//! use quorumbench::analysis::history::change_points;
//!
//! let p99 = [10.0, 10.1, 9.9, 10.2, 10.0, 10.1, 9.8, 12.1, 12.0, 12.2, 11.9, 12.1, 12.0, 12.2];
//! assert_eq!(change_points(&p99, 0.01, 1), [7]);
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;

use crate::analysis::compare::statistics::median;
use crate::analysis::compare::{COUNTED_THRESHOLD, Metric, failed_share, is_exact};
use crate::analysis::defaults::Defaults;
use crate::analysis::doubts::warned;
use crate::analysis::estimate::Estimate;
use crate::analysis::lists::grouped;
use crate::analysis::points::RATE;
use crate::analysis::tops::{HIGHEST_RATE, Tops};
use crate::figures::void;
use crate::results::warnings::BUSY_MACHINE;
use crate::results::{Coordinates, StoredRun, counter_of, may_be_run, warning_of};
use crate::text::files::is_absent;

mod changes;
pub mod cli;
mod places;

pub use changes::change_points;
use changes::steps;
use places::{Places, of_counts};

// Former names.
#[doc(hidden)]
pub use self::{RunHistory as History, RunValue as Value};

/// Series from the runs in one folder, oldest to newest.
#[derive(Clone, Debug)]
pub struct RunHistory {
    /// Series for each point and metric, sorted by point. Each has at least two values.
    pub series: Vec<Series>,
    /// Notes that put the series in doubt or explain them.
    pub notes: Vec<String>,
}

/// Values of one metric at one point.
#[derive(Clone, Debug)]
pub struct Series {
    /// Name of the experiment.
    pub name: String,
    /// Coordinates in which the experiment's points differ, and `host` and conditions such as `faults` where runs
    /// differ in them.
    pub point: Coordinates,
    /// Metric of the values.
    pub metric: Metric,
    /// Values of the runs that have the point, in the order of the runs.
    pub values: Vec<RunValue>,
    /// Index of the first value after each change.
    pub changes: Vec<usize>,
}

/// Value of one run.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct RunValue {
    /// Start time of the run, from its manifest.
    pub started: String,
    /// Commit that was measured; empty if unknown.
    pub commit: String,
    /// Median over the repetitions, or the sum of a count of harm. Repetitions that answered nothing count as the worst times and costs.
    pub value: f64,
}

impl Series {
    /// Returns the changes, with the median levels before and after each.
    pub fn shifts(&self) -> Vec<Shift> {
        let levels: Vec<f64> = self.stretches().map(|values| median(&values)).collect();
        let shift = |(&at, pair): (&usize, &[f64])| {
            let (from, to) = (pair[0], pair[1]);
            Shift { at, from, to, better: (to > from) == self.metric.more_is_better }
        };
        self.changes.iter().zip(levels.windows(2)).map(shift).collect()
    }

    /// Returns the values from each change to the next.
    fn stretches(&self) -> impl Iterator<Item = Vec<f64>> {
        let ranges = changes::clusters(&self.changes, self.values.len());
        ranges.map(|(from, to)| self.values[from..to].iter().map(|value| value.value).collect())
    }
}

/// Change of a series from one level to another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shift {
    /// Index of the first value at the new level.
    pub at: usize,
    /// Old level: the median of its values.
    pub from: f64,
    /// New level: the median of its values.
    pub to: f64,
    /// True if the new level is better.
    pub better: bool,
}

impl Shift {
    /// Returns the new level as a multiple of the old one.
    pub fn ratio(&self) -> f64 {
        self.to / self.from
    }
}

impl RunHistory {
    /// Reads the runs in `folder` and finds changes of `metrics` at each point. `significance` is the chance of
    /// taking noise for a change. Unless `across_hosts`, each kind of machine and build has its own series.
    ///
    /// # Errors
    /// If the folder cannot be read. Entries that are not runs are skipped.
    pub fn read(folder: &Path, metrics: &[Metric], significance: f64, across_hosts: bool) -> io::Result<Self> {
        let mut notes = Vec::new();
        let runs = runs(folder, &mut notes)?;
        Ok(Self::of(runs, metrics, significance, across_hosts, notes))
    }

    /// Finds changes over `runs`, which are sorted from the oldest to the newest.
    fn of(
        mut runs: Vec<StoredRun>,
        metrics: &[Metric],
        significance: f64,
        across_hosts: bool,
        mut notes: Vec<String>,
    ) -> Self {
        let defaults = Defaults::align(&mut runs);
        let tops: Vec<Tops> = runs.iter().map(Tops::of).collect();
        runs.iter_mut().zip(&tops).for_each(|(run, tops)| run.points.retain(|point, _| !tops.is_past(point)));
        notes.extend(runs.iter().filter_map(came_to_nothing));
        notes.extend(doubts(&runs));
        let mut all: BTreeMap<_, Vec<Figure<'_>>> = BTreeMap::new();
        let places = Places::of(&runs, across_hosts);
        for ((run, place), tops) in runs.iter().zip(&places.of_runs).zip(&tops) {
            for (index, &metric) in metrics.iter().enumerate() {
                for (point, figure) in figures(run, tops, metric) {
                    let shown = places.shown(run, place, point);
                    let counter = counter_of(figure.line).filter(|_| metric.is_counted());
                    let shown = counter.into_iter().fold(shown, of_counts);
                    all.entry((run.name(), shown, index, figure.metric.name)).or_default().push(figure);
                }
            }
        }
        let alone = all.values().filter(|figures| figures.len() == 1).count();
        if alone > 0 {
            notes.push(format!("series with one run so far: {alone}"));
        }
        let mut updates = BTreeSet::new();
        let mut of_defaults = BTreeMap::new();
        let mut series = Vec::new();
        for ((name, point, ..), mut figures) in all {
            let quiet = figures.iter().filter(|figure| !figure.is_disturbed).count();
            if quiet > figures.len() / 2 && quiet > 1 {
                figures.retain(|figure| !figure.is_disturbed);
            }
            for (figures, changes) in parts(&figures, significance, &defaults, &mut of_defaults) {
                updates.extend(changes.iter().filter_map(|&at| kernel_update(figures[at - 1].run, figures[at].run)));
                let values = figures.iter().map(Figure::stored).collect();
                let mut part =
                    Series { name: name.into(), point: point.clone(), metric: figures[0].metric, values, changes };
                updates.extend(drop_gains_by_failing(&mut part, figures));
                series.extend(Some(part).filter(|_| figures.len() > 1));
            }
        }
        notes.extend(of_defaults.into_values().chain(updates));
        Self { series, notes }
    }
}

/// Returns the values of a metric in a run, each with its point. The throughput of a scouted curve is its highest rate.
fn figures<'a>(run: &'a StoredRun, tops: &'a Tops, metric: Metric) -> Vec<(&'a Coordinates, Figure<'a>)> {
    let mut figures = Vec::new();
    let is_of_curves = metric.name == "throughput" && !tops.0.is_empty();
    for (curve, top) in tops.0.iter().filter(|_| is_of_curves) {
        figures.push((curve, Figure::new(run, HIGHEST_RATE, &Vec::from_iter(&top.lines), top.rate)));
    }
    for (point, lines) in run.points.iter().filter(|(point, _)| !is_of_curves || !point.contains_key(RATE)) {
        if metric.is_counted() {
            let sources = grouped(lines, |line| counter_of(line));
            figures.extend(sources.iter().filter_map(|(_, lines)| Some((point, Figure::counted(run, metric, lines)?))));
        } else {
            figures.extend(Figure::measured(run, metric, lines).map(|figure| (point, figure)));
        }
    }
    figures
}

/// Returns a series with its changes. It is cut where a change comes with another default, and is therefore none of the code.
/// Each default that changed adds a note, once for each run and name.
fn parts<'f, 'a>(
    figures: &'f [Figure<'a>],
    significance: f64,
    defaults: &Defaults,
    notes: &mut BTreeMap<(&'a str, String), String>,
) -> Vec<(&'f [Figure<'a>], Vec<usize>)> {
    let changes = changes_of(figures, significance);
    let mut cuts = Vec::new();
    for (at, pair) in (1..).zip(figures.windows(2)) {
        let changed = defaults.changed([pair[0].run, pair[1].run], [pair[0].line, pair[1].line]);
        let started = pair[1].run.started();
        for default in &changed {
            let note =
                format!("{default} with the run of {started}: series that step there begin anew, without a change");
            notes.entry((started, default.name.clone())).or_insert(note);
        }
        let is_near = changes.iter().any(|change| change.abs_diff(at) <= MAX_MISPLACED);
        cuts.extend((is_near && !changed.is_empty()).then_some(at));
    }
    if cuts.is_empty() {
        return vec![(figures, changes)];
    }
    let parts = changes::clusters(&cuts, figures.len()).map(|(from, to)| &figures[from..to]);
    parts.map(|part| (part, changes_of(part, significance))).collect()
}

/// Runs by which noise may move a change point.
const MAX_MISPLACED: usize = 2;

fn changes_of(figures: &[Figure<'_>], significance: f64) -> Vec<usize> {
    let values: Vec<f64> = figures.iter().map(|figure| figure.value).collect();
    let is_exact = figures.iter().all(|figure| figure.is_exact);
    if is_exact { steps(&values, COUNTED_THRESHOLD) } else { change_points(&values, significance, SEED) }
}

/// Value of a series, with its run.
struct Figure<'a> {
    run: &'a StoredRun,
    metric: Metric,
    /// One of the repetitions.
    line: &'a Json,
    value: f64,
    /// True if others took much of the cores' time in all repetitions.
    is_disturbed: bool,
    /// True for a count on which the repetitions agree.
    is_exact: bool,
    /// Share of the commands that failed.
    failed: f64,
}

impl<'a> Figure<'a> {
    fn new(run: &'a StoredRun, metric: Metric, lines: &[&'a Json], value: f64) -> Self {
        let is_disturbed = !metric.is_counted() && lines.iter().all(|line| is_disturbed(line));
        Self { run, metric, line: lines[0], value, is_disturbed, is_exact: false, failed: failed(run, lines) }
    }

    fn counted(run: &'a StoredRun, metric: Metric, lines: &[&'a Json]) -> Option<Self> {
        let values: Vec<f64> = lines.iter().filter_map(|line| metric.of(line)).collect();
        (!values.is_empty())
            .then(|| Self { is_exact: is_exact(&values), ..Self::new(run, metric, lines, median(&values)) })
    }

    /// Takes the repetitions that were not disturbed, if there are any.
    fn measured(run: &'a StoredRun, metric: Metric, lines: &'a [Json]) -> Option<Self> {
        let quiet: Vec<&Json> = lines.iter().filter(|line| !is_disturbed(line)).collect();
        let lines = if quiet.is_empty() { lines.iter().collect() } else { quiet };
        let value = Estimate::of(metric, lines.iter().filter_map(|line| metric.rank_value(line)).collect())?.value;
        value.is_finite().then(|| Self::new(run, metric, &lines, value))
    }

    fn stored(&self) -> RunValue {
        RunValue { started: self.run.started().into(), commit: self.run.commit.clone(), value: self.value }
    }
}

/// Fixed seed, so that the same runs always have the same changes.
const SEED: u64 = 1;

fn is_disturbed(line: &Json) -> bool {
    warning_of(line, BUSY_MACHINE).is_some()
}

/// Returns the share of commands that a measured program failed; 0 for other runs, which count the time of such commands.
fn failed(run: &StoredRun, lines: &[&Json]) -> f64 {
    let lines = lines.iter().filter(|_| run.manifest.get("program").is_some());
    let shares: Vec<f64> = lines.filter_map(|line| failed_share(line)).collect();
    shares.iter().sum::<f64>() / shares.len().max(1) as f64
}

/// Removes the changes for the better after which more commands failed, since failing is quick. Returns a note for each.
fn drop_gains_by_failing(series: &mut Series, figures: &[Figure<'_>]) -> Vec<String> {
    let failed: Vec<f64> = figures.iter().map(|figure| figure.failed).collect();
    let stretches = changes::clusters(&series.changes, failed.len());
    let levels: Vec<f64> = stretches.map(|(from, to)| median(&failed[from..to])).collect();
    let mut notes = Vec::new();
    for (shift, level) in series.shifts().into_iter().zip(levels.windows(2)) {
        if shift.better && level[1] > level[0] * MORE_FAILED {
            series.changes.retain(|&at| at != shift.at);
            let RunValue { started, commit, .. } = &series.values[shift.at];
            let run = if commit.is_empty() { started.clone() } else { format!("{started} commit {commit}") };
            notes.push(format!("more commands fail from {run}: apparent improvements there are ignored"));
        }
    }
    notes
}

/// Factor by which the share of failed commands must rise to explain a gain.
const MORE_FAILED: f64 = 1.05;

/// Returns a note if a run had no valid results at some points.
fn came_to_nothing(run: &StoredRun) -> Option<String> {
    let voids: Vec<&str> = run.points.values().filter_map(|lines| lines.iter().find_map(void)).collect();
    let (why, of) = (voids.first()?, run.points.len());
    Some(format!("run of {}: {why} at {} of {of} points", run.started(), voids.len()))
}

/// Returns a line for each reason to doubt runs, with the runs that have it or did not finish.
fn doubts(runs: &[StoredRun]) -> Vec<String> {
    let mut doubtful: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for run in runs {
        let mut reasons: BTreeSet<&str> =
            run.points.values().flat_map(|lines| warned(lines, None)).map(|doubt| doubt.trouble.code).collect();
        reasons.extend(run.unfinished());
        for reason in reasons {
            doubtful.entry(reason.to_owned()).or_default().push(run.started());
        }
    }
    let text = |(reason, started): (String, Vec<&str>)| {
        let more = if started.len() > MAX_NAMED { ", ..." } else { "" };
        let named = started.iter().rev().take(MAX_NAMED).copied().collect::<Vec<_>>().join(", ");
        format!("{reason} in {} of {} runs: {named}{more}", started.len(), runs.len())
    };
    doubtful.into_iter().map(text).collect()
}

/// Largest number of runs that a note names, the newest first.
const MAX_NAMED: usize = 3;

/// Returns a note if the kernel changed between two runs.
fn kernel_update(before: &StoredRun, after: &StoredRun) -> Option<String> {
    let [before, kernel] = [before.kernel()?, after.kernel()?];
    let started = after.started();
    (before != kernel).then(|| format!("the kernel changed too with the run of {started}: {before} to {kernel}"))
}

/// Reads all runs in a folder, sorted by start time. Copies of a run are skipped.
fn runs(folder: &Path, notes: &mut Vec<String>) -> io::Result<Vec<StoredRun>> {
    let mut paths = runs_below(folder)?;
    if !paths.iter().any(|path| path.join("manifest.json").is_file()) {
        // Artifacts of several CI jobs have a folder each.
        for entry in fs::read_dir(folder)? {
            let job = entry?.path();
            match runs_below(&job) {
                Ok(runs) => paths.extend(runs),
                Err(_) if !job.is_dir() || may_be_run(&job) => {}
                Err(error) => notes.push(format!("ignored: cannot read {}: {error}", job.display())),
            }
        }
    }
    paths.sort();
    let mut all = Vec::new();
    for path in paths {
        match StoredRun::read(&path) {
            Ok(run) if run.points.is_empty() => notes.push(format!("ignored: {} has no points", path.display())),
            Ok(run) => all.push(run),
            Err(error) => notes.push(format!("ignored: {error}")),
        }
    }
    all.sort_by(|one, other| (one.started(), &one.path).cmp(&(other.started(), &other.path)));
    let mut runs: Vec<StoredRun> = Vec::new();
    let mut copies = 0;
    for run in all {
        let mut began_with_it = runs.iter().rev().take_while(|other| other.started() == run.started());
        if began_with_it.any(|other| other.is_copy_of(&run)) {
            copies += 1;
        } else {
            runs.push(run);
        }
    }
    if copies > 0 {
        notes.push(format!("ignored, as copies of other runs or links to them: {copies}"));
    }
    Ok(runs)
}

/// Returns the folders of runs directly below a folder. An interleaved run is represented by its new build. Folders
/// that may not be looked into, and links that lead nowhere, count as runs.
fn runs_below(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut runs = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let new = path.join("new");
        runs.extend([path, new].into_iter().find(|place| may_be_run(place) || place.is_symlink() && is_absent(place)));
    }
    Ok(runs)
}
