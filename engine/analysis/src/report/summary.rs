//! The chart with which a report opens: the metric of the question over the axis that matters most, beside its SLO.

use std::collections::BTreeSet;

use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::WORLD;

use super::document::{Bars, Mark, Section};
use super::doubts::Overloads;
use super::layout::PageLayout;
use super::material::{Arrangement, Direction};
use super::plot::Plot;
use super::quantity::Quantity;
use super::slo::SloLines;
use super::style::COLOURS;
use super::sweep::Sweep;
use super::{bars, latency};
use crate::answer::{Focus, Layout};
use crate::max_throughput::{MAX_THROUGHPUT, SLO_RATE};
use crate::places::Place;
use crate::points::{Group, LED_BY, Point, RATE, RUN, Varied};

/// The id of the section.
pub(super) const SUMMARY: &str = "summary";

/// Runs that ask the same question, and so share a chart.
pub(super) struct Subject<'a> {
    pub(super) groups: &'a [Group],
    pub(super) question: Question,
    /// The metric, axes and point that the first run's answer is about.
    pub(super) focus: &'a Focus,
    pub(super) slo: SloLines,
    /// The names of the runs, if the report has others too.
    pub(super) name: String,
}

/// Returns a chart for each subject. Amounts and curves are lines, and names are bars.
pub(super) fn section(subjects: &[Subject<'_>], layout: &mut PageLayout) -> Option<Section> {
    let slices: Vec<Slice<'_>> = subjects.iter().filter_map(Slice::of).collect();
    let (mut drawn, mut others) = (Vec::new(), Vec::new());
    for slice in &slices {
        match slice.lines() {
            Some((plot, arrangement)) => drawn.push((vec![plot], arrangement)),
            None => others.push(slice),
        }
    }
    let charts = layout.add(SUMMARY, drawn);
    let ids = (charts.len() + 1..).map(|number| format!("{SUMMARY}-{number}"));
    let bars = others.into_iter().zip(ids).filter_map(|(slice, id)| slice.bars(id, layout)).collect();
    Section { bars, charts, ..Section::new(SUMMARY, "Summary", &[]) }.unless_empty()
}

impl Focus {
    pub(super) fn is_of_curves(&self) -> bool {
        [MAX_THROUGHPUT, SLO_RATE].contains(&self.metric)
    }
}

/// The points that differ from the best one only in the axes that matter most.
struct Slice<'a> {
    subject: &'a Subject<'a>,
    group: &'a Group,
    axes: Vec<Vec<String>>,
    points: Vec<&'a Point>,
    /// The point of the focus.
    own: &'a Point,
    /// The values of the other axes.
    fixed: Place,
}

impl<'a> Slice<'a> {
    fn of(subject: &'a Subject<'a>) -> Option<Self> {
        let Subject { groups, focus, .. } = *subject;
        let is_own = |point: &&Point| {
            let mut at = focus.at.iter().filter(|(axis, _)| *axis != LED_BY);
            point.run == 0 && at.all(|(axis, value)| point.axis(axis) == value)
        };
        let (group, own) = groups.iter().find_map(|group| Some((group, group.points.iter().find(is_own)?)))?;
        let mut axes = focus.axes.clone();
        let values =
            |names: &Vec<String>| names.iter().filter_map(|name| group.axis(name)).map(|it| it.values.len()).product();
        // A curve's rate, and several runs, take the place of the second axis.
        if focus.is_of_curves() || group.axis(RUN).is_some() || axes.get(1).map(values) > Some(COLOURS) {
            axes.truncate(1);
        }
        axes.extend(group.axis(RUN).map(|axis| vec![axis.name.clone()]));
        let mut free: Vec<&str> = axes.iter().flatten().map(String::as_str).chain([LED_BY]).collect();
        free.extend(focus.is_of_curves().then_some(RATE));
        // Runs side by side have their own protocols, transports and worlds.
        let of_first_run: Vec<&Point> = group.points.iter().filter(|point| point.run == 0).collect();
        let mut fixed = group.axes_but(&free);
        fixed.retain(|axis| axis.varies(&of_first_run));
        let mut points: Vec<&Point> = group.points.iter().collect();
        for run in 0..=points.iter().map(|point| point.run).max()? {
            fixed.iter().for_each(|axis| keep_nearest(&mut points, run, axis, own));
        }
        fixed.retain(|axis| axis.name != WORLD);
        Some(Self { subject, group, axes, points, own, fixed: Place::of(&own.at, &fixed) })
    }

    fn lines(&self) -> Option<(Plot, Arrangement<'a>)> {
        let Subject { focus, question, slo, name, .. } = self.subject;
        let arranged = |along: &[&str]| {
            let all = self.group.arrange_some(self.points.clone(), along, Direction::Columns);
            let own = all.into_iter().find(|it| it.points().any(|point| point.id() == self.own.id()))?;
            let title = format!("{name}{}", self.fixed.suffix()).trim_start().to_owned();
            Some(Arrangement { title, coordinates: Vec::new(), ..own })
        };
        if focus.is_of_curves() {
            let mut asked = slo.metrics().chain(question.metrics.iter().copied());
            let metric = asked.find(|&metric| latency::is_latency(metric)).unwrap_or_else(|| Metric::known("p99"));
            let arrangement = arranged(&[RATE, LED_BY])?;
            return Some((latency::plot(&arrangement, metric, &Overloads::of(self.group), slo), arrangement));
        }
        let [axis] = &self.axes.first()?[..] else { return None };
        let quantity = Quantity::of(self.group.axis(axis)?)?;
        let mut arrangement = arranged(&[axis])?;
        quantity.separate_levels(&mut arrangement);
        let key = arrangement.lines().find(|line| line.points.iter().any(|point| point.id() == self.own.id()))?.key;
        let mut plot = Sweep::empty(self.group, slo).plot_of(focus.metric, &quantity, &mut arrangement)?;
        let drawn: BTreeSet<usize> = plot.charts.iter().flat_map(|chart| &chart.series).map(|line| line.key).collect();
        for (_, entry) in arrangement.legend.iter_mut().enumerate().filter(|(key, _)| !drawn.contains(key)) {
            entry.name += " (no result)";
        }
        if let ([chart], Some(x)) = (&mut plot.charts[..], quantity.at(self.own))
            && self.names_best()
        {
            chart.marks.push(Mark { x, key, text: "best".into(), repetition: 0 });
        }
        Some((plot, arrangement))
    }

    /// Returns `None` for a single value without an SLO.
    fn bars(&self, id: String, layout: &mut PageLayout) -> Option<Bars> {
        let Subject { focus, slo, name, .. } = self.subject;
        if self.points.len() == 1 && !slo.limits(focus.metric) || focus.is_of_curves() {
            return None;
        }
        let question = Question { by: self.axes.clone(), ..Question::default() };
        let cells = Layout::of(self.group, &self.points, &question, String::new()).cells(focus.metric, None);
        let mut bars = bars::drawn(&cells, &Overloads::of(self.group), id, slo, layout);
        let own = cells.shown().flat_map(|row| &row.cells).find(|cell| cell.point.id() == self.own.id());
        let best = bars.legend.iter_mut().find(|key| own.is_some_and(|own| own.name == key.name));
        if let Some(key) = best.filter(|_| self.names_best() && bars.groups.len() == 1) {
            key.name += " (best)";
        }
        if !name.is_empty() {
            bars.title = format!("{name}: {}", bars.title);
        }
        (!bars.groups.is_empty()).then_some(bars)
    }

    /// Returns true if the first axis is a setting of the one run, of which a value is the best.
    fn names_best(&self) -> bool {
        let is_setting = |name: &String| self.group.axis(name).is_some_and(|axis| !axis.is_condition);
        self.subject.focus.is_best
            && self.group.axis(RUN).is_none()
            && self.axes.iter().take(1).flatten().any(is_setting)
    }
}

/// Keeps the points of a run that have the value of `own` on an axis, or else its last value. Those without that axis stay too.
fn keep_nearest(points: &mut Vec<&Point>, run: usize, axis: &Varied, own: &Point) {
    let has_axis = |point: &Point| point.run == run && point.at.contains_key(&axis.name);
    let ranks = points.iter().filter(|point| has_axis(point)).map(|point| axis.rank(point));
    let wanted = ranks.max_by_key(|&rank| (rank == axis.rank(own), rank));
    points.retain(|point| !has_axis(point) || Some(axis.rank(point)) == wanted);
}
