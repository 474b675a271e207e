//! Labels that do not collide: those of ticks, and those above a panel.

use quorumbench_config::sorting::SharedSort;

use super::sheet::SMALL;
use crate::lists::{bounds, distinct};
use crate::report::document::{Axis, Chart};

/// Label of an event, or of the values beyond the axis.
pub(super) struct Label {
    pub(super) text: String,
    /// Distance of the event from the panel's left edge; absent for values.
    pub(super) event: Option<f64>,
    /// Distances of the text's ends from that edge.
    pub(super) from: f64,
    pub(super) to: f64,
    /// Row above the panel, from 0 upwards.
    pub(super) lane: usize,
}

pub(super) const LANE_HEIGHT: f64 = 13.0;
const MAX_LANES: usize = 8;
/// Room for the label of one value. Values beyond the axis that are closer share a label with their range.
const VALUE_WIDTH: f64 = 56.0;

/// Returns the labels above a panel, each in the lowest lane that has room. Neighbours with one text share a label.
pub(super) fn above(chart: &Chart, width: f64) -> Vec<Label> {
    let mut wanted = Vec::new();
    for mark in chart.marks.iter().filter(|mark| mark.repetition == 0) {
        let x = chart.x.share(mark.x) * width;
        wanted.push((x, Some(x), SMALL.fit(&mark.text, width - 8.0)));
    }
    let dots = chart.series.iter().flat_map(|series| &series.dots);
    let beyond = dots.filter(|dot| dot.y > chart.y.max && dot.is_overloaded());
    let mut beyond: Vec<(f64, f64)> = beyond.map(|dot| (chart.x.share(dot.x) * width, dot.y)).collect();
    beyond.shared_sort_by(|a, b| a.0.total_cmp(&b.0));
    for close in beyond.chunk_by(|left, right| right.0 - left.0 < VALUE_WIDTH) {
        let [left, right] = bounds(close.iter().map(|&(x, _)| x));
        let ends = bounds(close.iter().map(|&(_, y)| y)).map(|y| chart.y.unit.text(y));
        wanted.push((left.midpoint(right), None, distinct(ends).join(" to ")));
    }
    // From the right, so that an earlier label passes over the lines of later events.
    wanted.shared_sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut labels: Vec<Label> = Vec::new();
    for (x, event, text) in wanted {
        let length = SMALL.width(&text) + 6.0;
        let from = event.unwrap_or(x - length / 2.0).min(width - length).max(0.0);
        let to = from + length;
        let near: Vec<&Label> = labels.iter().filter(|other| other.from < to && from < other.to).collect();
        if near.iter().all(|other| other.text != text)
            && let Some(lane) = (0..MAX_LANES).find(|&lane| near.iter().all(|other| other.lane != lane))
        {
            labels.push(Label { text, event, from, to, lane });
        }
    }
    labels
}

/// Returns the ticks whose labels have room on an axis of some `length`. `size` gives the room that a label takes.
pub(super) fn ticks(axis: &Axis, names: &[String], length: f64, size: impl Fn(&str) -> f64) -> Vec<f64> {
    let are_apart = |&low: &f64, &high: &f64| {
        (axis.share(high) - axis.share(low)) * length
            >= size(&axis.tick_text(low, names)).midpoint(size(&axis.tick_text(high, names)))
    };
    let is_power = |tick: &f64| *tick == 0.0 || (tick.log10() - tick.log10().round()).abs() < 1e-9;
    let powers: Vec<f64> = axis.ticks.iter().copied().filter(is_power).collect();
    let is_crowded = !axis.ticks.is_sorted_by(are_apart);
    let mut ticks = if is_crowded && axis.log && powers.len() > 1 { powers } else { axis.ticks.clone() };
    ticks.dedup_by(|next, kept| !are_apart(kept, next));
    ticks
}
