//! Input of a report: the points of all runs by kind, and the axes on which they differ.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value as Json;

use super::document::{Key, Unit};
use crate::analysis::lists::{distinct, grouped, median};
use crate::analysis::summary::LED_BY;
use crate::results::{
    CONVERGENCE_SCHEMA, Coordinates, DETECTION_SCHEMA, EPIDEMIC_SCHEMA, POINT_SCHEMA, PointResult, StoredRun, WORLD,
    code_of, voids, warnings_of,
};
use crate::spec::{ProtocolName, Spec};
use crate::text::json_text;

/// Axis that distinguishes several runs.
const RUN: &str = "run";

/// Points of one kind: commands, epidemics, failure detection, or replicas that reconcile.
#[derive(Debug)]
pub(super) struct Group {
    /// Axes that vary, in the order of a config.
    pub(super) axes: Vec<Varied>,
    /// Points, sorted by the axes and their values.
    pub(super) points: Vec<Point>,
}

/// Axis that varies.
#[derive(Debug)]
pub(super) struct Varied {
    pub(super) name: String,
    /// Values, in the order of the config.
    pub(super) values: Vec<String>,
}

/// Point of one run.
#[derive(Debug)]
pub(super) struct Point {
    /// Coordinates; with several runs, they include the run's name.
    pub(super) at: Coordinates,
    /// Stored lines of the repetitions.
    pub(super) lines: Vec<Json>,
    /// Parsed lines of the repetitions, if the point has commands.
    pub(super) results: Vec<PointResult>,
    /// Index of the run.
    pub(super) run: usize,
}

/// Points of all runs, by kind.
#[derive(Debug)]
pub(super) struct Material {
    pub(super) commands: Group,
    pub(super) epidemics: Group,
    pub(super) convergences: Group,
    pub(super) detections: Group,
}

/// Figure by which bars and shaded tables compare points.
pub(super) struct Measure<'a> {
    pub(super) title: &'a str,
    /// Place in a line, as a JSON pointer (RFC 6901).
    pub(super) pointer: &'a str,
    pub(super) unit: Unit,
    pub(super) more_is_better: bool,
    /// Name and place of a part of the figure.
    pub(super) part: Option<(&'a str, &'a str)>,
}

pub(super) const fn less<'a>(title: &'a str, pointer: &'a str, unit: Unit) -> Measure<'a> {
    Measure { title, pointer, unit, more_is_better: false, part: None }
}

pub(super) const fn more<'a>(title: &'a str, pointer: &'a str, unit: Unit) -> Measure<'a> {
    Measure { more_is_better: true, ..less(title, pointer, unit) }
}

/// Error for a result line that does not match its schema.
#[derive(Debug, thiserror::Error)]
#[error("{run}: points.jsonl has a line that is not whole: {source}; was it edited?")]
pub struct BadLine {
    /// Name of the run.
    pub run: String,
    /// Cause.
    pub source: serde_json::Error,
}

impl Material {
    pub(super) fn of(runs: &[StoredRun]) -> Result<Self, BadLine> {
        Ok(Self {
            commands: Group::of(runs, POINT_SCHEMA)?,
            epidemics: Group::of(runs, EPIDEMIC_SCHEMA)?,
            convergences: Group::of(runs, CONVERGENCE_SCHEMA)?,
            detections: Group::of(runs, DETECTION_SCHEMA)?,
        })
    }

    pub(super) fn groups(&self) -> [&Group; 4] {
        [&self.commands, &self.epidemics, &self.convergences, &self.detections]
    }
}

impl Group {
    fn of(runs: &[StoredRun], schema: &str) -> Result<Self, BadLine> {
        let names = run_names(runs);
        let mut points = Vec::new();
        for (index, run) in runs.iter().enumerate() {
            for (at, lines) in &run.points {
                if lines.iter().all(|line| line["schema"] != schema) {
                    continue;
                }
                let mut at = at.clone();
                if runs.len() > 1 {
                    at.insert(RUN.into(), names[index].clone());
                }
                if schema != POINT_SCHEMA {
                    points.push(Point { at, lines: lines.clone(), results: Vec::new(), run: index });
                    continue;
                }
                let results = lines.iter().map(PointResult::deserialize).collect::<Result<Vec<_>, _>>();
                let results = results.map_err(|source| BadLine { run: names[index].clone(), source })?;
                points.extend(by_leader(&at, lines, results, index));
            }
        }
        let axes = varied(&points, runs);
        points.sort_by_cached_key(|point| axes.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>());
        Ok(Self { axes, points })
    }

    /// Splits the points into groups by their values on `axes`, each with a label of these values.
    pub(super) fn apart(&self, axes: &[&Varied]) -> Vec<(String, Vec<&Point>)> {
        let parts = grouped(&self.points, |point| axes.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>());
        parts.into_iter().map(|(_, points)| (label(points[0], axes), points)).collect()
    }

    /// Returns the repetitions of all points with commands.
    pub(super) fn results(&self) -> impl Iterator<Item = &PointResult> {
        self.points.iter().flat_map(|point| &point.results)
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

    /// Returns the axis with this name, if it varies.
    pub(super) fn axis(&self, name: &str) -> Option<&Varied> {
        self.axes.iter().find(|axis| axis.name == name)
    }

    /// Returns the axes that vary, without those in `names`.
    pub(super) fn axes_but(&self, names: &[&str]) -> Vec<&Varied> {
        self.axes.iter().filter(|axis| !names.contains(&axis.name.as_str())).collect()
    }
}

/// Returns one point, or one for each leader of its repetitions if figures depend on the leader.
fn by_leader(at: &Coordinates, lines: &[Json], results: Vec<PointResult>, run: usize) -> Vec<Point> {
    let mut points: BTreeMap<Option<String>, Point> = BTreeMap::new();
    for (line, result) in lines.iter().zip(results) {
        let leader = result.led_by();
        let point = points.entry(leader).or_insert_with_key(|leader| {
            let led_by = leader.as_ref().map(|leader| (LED_BY.to_owned(), leader.clone()));
            let at = at.iter().map(|(axis, value)| (axis.clone(), value.clone())).chain(led_by).collect();
            Point { at, lines: Vec::new(), results: Vec::new(), run }
        });
        point.lines.push(line.clone());
        point.results.push(result);
    }
    points.into_values().collect()
}

impl Varied {
    /// Returns the index of a point's value on this axis; points without a value come last.
    pub(super) fn rank(&self, point: &Point) -> usize {
        let value = point.at.get(&self.name);
        value.and_then(|value| self.values.iter().position(|each| each == value)).unwrap_or(self.values.len())
    }

    pub(super) fn varies(&self, points: &[&Point]) -> bool {
        points.iter().any(|point| self.rank(point) != self.rank(points[0]))
    }

    pub(super) fn is_quantity(&self) -> bool {
        self.values.iter().all(|value| value.starts_with(|c: char| c.is_ascii_digit()))
    }
}

impl Point {
    /// Returns a coordinate, or an empty text.
    pub(super) fn axis(&self, name: &str) -> &str {
        self.at.get(name).map_or("", String::as_str)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.axis("arrival") == "closed"
    }

    pub(super) fn is_floor(&self) -> bool {
        ProtocolName::named(self.axis("protocol")).is_some_and(ProtocolName::is_floor)
    }

    /// Returns the figure at a JSON pointer (RFC 6901) for each repetition that has it.
    pub(super) fn each(&self, pointer: &str) -> Vec<f64> {
        self.lines.iter().filter_map(|line| line.pointer(pointer)?.as_f64()).collect()
    }

    /// Returns the figures at two JSON pointers for each repetition that has both.
    pub(super) fn each_pair(&self, one: &str, other: &str) -> Vec<[f64; 2]> {
        let at = |line: &Json, pointer: &str| line.pointer(pointer)?.as_f64();
        self.lines.iter().filter_map(|line| Some([at(line, one)?, at(line, other)?])).collect()
    }

    /// Returns the median over the repetitions of the figure at a JSON pointer.
    pub(super) fn median(&self, pointer: &str) -> Option<f64> {
        median(&self.each(pointer))
    }

    /// Returns the stored warnings of all repetitions.
    pub(super) fn warnings(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().flat_map(warnings_of)
    }

    /// Returns the reasons for which the point is unfit as a reference for others, each kind once.
    pub(super) fn doubts(&self) -> Vec<String> {
        let void = self.results.iter().any(|result| result.completed_per_s == 0.0);
        let void = void.then(|| "void: nothing was answered inside the window".to_owned());
        let kinds = grouped(self.warnings().filter(|warning| voids(warning)), |warning| code_of(warning));
        void.into_iter().chain(kinds.iter().map(|(_, warnings)| warnings[0].to_owned())).collect()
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
pub(super) fn lines<'a>(points: &[&'a Point], axes: &[&Varied]) -> (Vec<Key>, Vec<Vec<&'a Point>>) {
    let lines = grouped(points.iter().copied(), |point| label(point, axes));
    let (names, lines): (Vec<_>, Vec<_>) = lines.into_iter().unzip();
    let mut floors = 0;
    let mut colours = 0;
    let keys = names.into_iter().zip(&lines).map(|(name, line)| {
        let next = if line[0].is_floor() { &mut floors } else { &mut colours };
        *next += 1;
        let name = if name.is_empty() { line[0].axis("protocol").to_owned() } else { name };
        if line[0].is_floor() {
            Key { name: format!("{name} (floor)"), colour: COLOURS, dash: 1 + (*next - 1) % 2 }
        } else {
            Key { name, colour: (*next - 1) % COLOURS, dash: 0 }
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

/// Returns the axes on which points differ, and the leader where it matters, with values in the order of the configs.
fn varied(points: &[Point], runs: &[StoredRun]) -> Vec<Varied> {
    let keys = Spec::keys().iter().map(|key| key.coordinate);
    let order: Vec<&str> = [WORLD, RUN].into_iter().chain(keys).chain([LED_BY]).collect();
    let mut values: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (axis, value) in points.iter().flat_map(|point| &point.at) {
        values.entry(axis).or_default().push(value);
    }
    let values = values.into_iter().map(|(axis, values)| (axis, distinct(values)));
    let mut axes: Vec<Varied> = Vec::new();
    for (name, mut values) in values.filter(|(name, values)| values.len() > 1 || *name == LED_BY) {
        let configured = configured(name, runs);
        let place = |value: &String| configured.iter().position(|each| each == value).unwrap_or(usize::MAX);
        let number = |value: &String| value.parse::<f64>().unwrap_or(f64::MAX);
        // Numbers are sorted by value, whatever their order in the config.
        if values.iter().all(|value| value.parse::<f64>().is_ok()) {
            values.sort_by(|a, b| number(a).total_cmp(&number(b)));
        } else {
            values.sort_by_key(place);
        }
        axes.push(Varied { name: name.to_owned(), values });
    }
    axes.sort_by_key(|axis| order.iter().position(|name| *name == axis.name).unwrap_or(usize::MAX));
    axes
}

/// Returns the values of an axis as the runs' configs list them.
fn configured(axis: &str, runs: &[StoredRun]) -> Vec<String> {
    let Some(key) = Spec::keys().iter().find(|key| key.coordinate == axis) else {
        return if axis == RUN { run_names(runs) } else { Vec::new() };
    };
    let pointer = format!("/spec/{}", key.full().replace('.', "/"));
    let lists = runs.iter().filter_map(|run| run.manifest.pointer(&pointer));
    lists.flat_map(|list| list.as_array().map_or(std::slice::from_ref(list), Vec::as_slice)).map(json_text).collect()
}

/// Returns the names of the runs: their folders, or their paths if two folders have the same name.
pub(super) fn run_names(runs: &[StoredRun]) -> Vec<String> {
    let folder = |run: &StoredRun| {
        let whole = run.path.canonicalize().unwrap_or_else(|_| run.path.clone());
        whole.file_name().map_or_else(|| run.path.display().to_string(), |name| name.to_string_lossy().into_owned())
    };
    let folders: Vec<String> = runs.iter().map(folder).collect();
    let unique = |name: &String| folders.iter().filter(|each| *each == name).count() == 1;
    let name = |(run, folder): (&StoredRun, &String)| {
        if unique(folder) { folder.clone() } else { run.path.display().to_string() }
    };
    runs.iter().zip(&folders).map(name).collect()
}
