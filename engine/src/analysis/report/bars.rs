//! Bar charts of a run's main figure: throughput, response time, an outage, or bytes.

use std::collections::BTreeMap;

use super::document::{Bar, BarGroup, Bars, Section, Unit, range};
use super::material::{Group, Material, Measure, Point, Varied, label, less, lines, more};
use crate::analysis::answer::importance;
use crate::results::WORLD;

const THROUGHPUT: Measure<'_> = more("Commands answered a second", "/completed_per_s", Unit::PerSecond);
const LATENCY: Measure<'_> = less("Median response time", "/response_ns/p50", Unit::Nanoseconds);
const DOUBT: Measure<'_> = less("Longest time in doubt", "/transactions/longest_doubt_ns", Unit::Nanoseconds);
const BYTES: Measure<'_> = less("Bytes sent for an update until all agree", "/convergence/bytes/all/mean", Unit::Bytes);

impl Measure<'_> {
    /// Returns the bar of the best of these points.
    fn bar(&self, key: usize, points: &[&Point]) -> Option<Bar> {
        let value = |point: &Point| point.median(self.pointer);
        let able = points.iter().filter_map(|point| Some((*point, value(point)?)));
        let worth = |value: f64| if self.more_is_better { value } else { -value };
        let (point, value) = able.max_by(|(_, a), (_, b)| worth(*a).total_cmp(&worth(*b)))?;
        let part = self.part.and_then(|(_, pointer)| point.median(pointer));
        Some(Bar { key, value, range: range(&point.each(self.pointer)), part, doubts: point.doubts() })
    }
}

/// Returns bar charts of all points with a single load or a fault. Points with several rates are drawn as lines instead.
pub(super) fn section(material: &Material) -> Option<Section> {
    let commands = &material.commands;
    let has_outage = |point: &Point| {
        let kinds = point.results.iter().filter_map(|result| result.faults.first()).map(|fault| fault.kind.as_str());
        kinds.clone().count() > 0 && kinds.clone().all(|kind| !kind.starts_with("slow"))
    };
    let mut bars: Vec<Bars> = Vec::new();
    let worlds: Vec<&Varied> = commands.axis(WORLD).into_iter().collect();
    for (world, points) in commands.apart(&worlds) {
        for is_closed in [true, false] {
            let here: Vec<&Point> = points.iter().copied().filter(|point| point.is_closed() == is_closed).collect();
            let has_rates = commands.axis("rate").is_some_and(|rates| {
                here.iter().any(|point| !point.is_floor() && rates.rank(point) != rates.rank(here[0]))
            });
            bars.extend(of_split(&world, commands, &here));
            let (fault, count) = worst_fault(&here);
            let title = match count {
                0 | 1 => "Time without service".to_owned(),
                _ => format!("Time without service after fault {} of {count}", fault + 1),
            };
            let [gap, leader] = ["gap_ns", "leader_ns"].map(|figure| format!("/faults/{fault}/{figure}"));
            let outage =
                Measure { part: Some(("until a new leader", &leader)), ..less(&title, &gap, Unit::Nanoseconds) };
            let measure = match (here.first(), is_closed) {
                (None, _) => continue,
                _ if here.iter().any(|point| point.median(DOUBT.pointer).is_some()) => &DOUBT,
                (Some(point), _) if has_outage(point) => &outage,
                (_, true) => &THROUGHPUT,
                (_, false) if has_rates => continue,
                (_, false) => &LATENCY,
            };
            bars.extend(drawn(measure, &world, commands, &here));
        }
    }
    let convergences = &material.convergences;
    bars.extend(drawn(&BYTES, "", convergences, &convergences.points.iter().collect::<Vec<_>>()));
    bars.iter_mut().zip(1..).for_each(|(bars, number)| bars.id = format!("answer-{number}"));
    let text = "Bars are medians over the repetitions, thin lines their least and most. Grey: the floors, which are no \
                protocols. A hollow bar is to be doubted.";
    Section { bars, ..Section::new("answer", "At a glance", &[text]) }.unless_empty()
}

/// Draws the commands that each side of the first split answered.
fn of_split(world: &str, group: &Group, points: &[&Point]) -> Vec<Bars> {
    let mut results = points.iter().flat_map(|point| &point.results);
    let split = results.find_map(|result| result.faults.iter().position(|fault| fault.split.is_some()));
    let bars = |side: &str| {
        let pointer = &format!("/faults/{}/split/{side}/answered", split?);
        let title = &format!("Commands answered on the {side} side of the split");
        drawn(&more(title, pointer, Unit::Number), world, group, points)
    };
    ["large", "small"].into_iter().filter_map(bars).collect()
}

/// Returns the index of the fault with the longest time without service, and the number of faults.
fn worst_fault(points: &[&Point]) -> (usize, usize) {
    let results = points.iter().flat_map(|point| &point.results);
    let count = results.map(|result| result.faults.len()).max().unwrap_or_default();
    let gap = |fault: usize| {
        let gaps = points.iter().filter_map(|point| point.median(&format!("/faults/{fault}/gap_ns")));
        gaps.fold(0.0, f64::max)
    };
    let worst = (0..count).rev().max_by(|&a, &b| gap(a).total_cmp(&gap(b)));
    (worst.unwrap_or_default(), count)
}

/// Largest number of bars that can be compared at a glance.
const MAX_BARS: usize = 80;

/// Axes whose values always have colours, because they are compared within a group.
const COLOURED: [&str; 5] = ["run", "protocol", "crdt_sync", "digest", "deletion"];

/// Draws the best point for each value of a coloured axis, or else of the first one, grouped by the next axis.
fn drawn(measure: &Measure<'_>, world: &str, group: &Group, points: &[&Point]) -> Option<Bars> {
    let mut axes: Vec<&Varied> = group.axes_but(&[WORLD]).into_iter().filter(|axis| axis.varies(points)).collect();
    axes.sort_by_key(|axis| (axis.name != "run", importance(&axis.name, axis.is_quantity())));
    let colours = axes.iter().position(|axis| COLOURED.contains(&axis.name.as_str())).unwrap_or_default();
    let colours: Vec<&Varied> = (colours < axes.len()).then(|| axes.remove(colours)).into_iter().collect();
    let rest = axes.split_off(axes.len().min(1));
    let (legend, lines) = lines(points, &colours);
    let mut places: BTreeMap<(usize, String), BTreeMap<usize, Vec<&Point>>> = BTreeMap::new();
    for (key, line) in lines.iter().enumerate() {
        for &point in line {
            let place = (axes.first().map_or(0, |axis| axis.rank(point)), label(point, &axes));
            places.entry(place).or_default().entry(key).or_default().push(point);
        }
    }
    if places.values().map(BTreeMap::len).sum::<usize>() > MAX_BARS {
        return None;
    }
    let group = |((_, name), lines): ((usize, String), BTreeMap<usize, Vec<&Point>>)| {
        let name = match axes.first() {
            Some(axis) if name.is_empty() => format!("no {}", axis.name),
            _ => name,
        };
        BarGroup { name, bars: lines.into_iter().filter_map(|(key, points)| measure.bar(key, &points)).collect() }
    };
    let groups: Vec<BarGroup> = places.into_iter().map(group).filter(|group| !group.bars.is_empty()).collect();
    let bars = || groups.iter().flat_map(|group| &group.bars);
    let max = bars().map(|bar| bar.range.map_or(bar.value, |[_, most]| most)).fold(0.0, f64::max);
    let title: Vec<&str> = [measure.title, world].into_iter().filter(|part| !part.is_empty()).collect();
    let mut title = title.join(", ");
    if !rest.is_empty() {
        let names: Vec<&str> = rest.iter().map(|axis| axis.name.as_str()).collect();
        title = format!("{title}, each at its best {}", names.join(", "));
    }
    let part = measure.part.filter(|_| bars().any(|bar| bar.part.is_some())).map_or("", |(name, _)| name);
    // A single bar repeats the answer, unless it shows an outage.
    let is_useful = bars().count() > usize::from(measure.part.is_none()) && max > 0.0;
    is_useful.then(|| Bars { id: String::new(), title, unit: measure.unit, max, part: part.into(), legend, groups })
}
