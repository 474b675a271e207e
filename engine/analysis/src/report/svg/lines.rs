//! The content of a panel: events, ranges, lines and markers.

use quorumbench_config::sorting::SharedSort;

use super::labels::{self, LANE_HEIGHT};
use super::sheet::{PALETTE, PAPER, Pen, Place, SMALL, SOFT, Sheet};
use crate::report::document::{Chart, ChartSeries, Dot, LegendEntry, ReportUnit};
use crate::report::style::Style;

/// A chart, and the area between its axes.
pub(super) struct Plane<'a> {
    pub(super) chart: &'a Chart,
    pub(super) legend: &'a [LegendEntry],
    pub(super) styles: &'a [Style],
    pub(super) left: f64,
    pub(super) top: f64,
    pub(super) width: f64,
    pub(super) height: f64,
}

impl Plane<'_> {
    pub(super) fn draw(&self, sheet: &mut Sheet) {
        self.draw_minor_ticks(sheet);
        self.draw_events(sheet);
        let mut lines: Vec<&ChartSeries> = self.chart.series.iter().collect();
        lines.shared_sort_by_key(|series| self.styles[series.key].marker.is_some());
        for series in lines {
            self.draw_ranges(sheet, series);
            self.draw_line(sheet, series);
            self.draw_arrows(sheet, series);
        }
        self.draw_markers(sheet);
        self.draw_captions(sheet);
    }

    pub(super) fn place(&self, x: f64, y: f64) -> Place {
        [self.left + self.chart.x.share(x) * self.width, self.top + (1.0 - self.chart.y.share(y)) * self.height]
    }

    fn colour(&self, key: usize) -> &'static str {
        PALETTE[self.legend[key].colour]
    }

    fn draw_minor_ticks(&self, sheet: &mut Sheet) {
        for [x, y] in self.chart.x.minor_ticks().into_iter().map(|tick| self.place(tick, 0.0)) {
            sheet.line(&[[x, y], [x, y - 3.0]], Pen::line(SOFT, 0.6));
        }
        for [x, y] in self.chart.y.minor_ticks().into_iter().map(|tick| self.place(0.0, tick)) {
            sheet.line(&[[x, y], [x + 3.0, y]], Pen::line(SOFT, 0.6));
        }
    }

    fn draw_events(&self, sheet: &mut Sheet) {
        let pen = Pen { dashes: &[3.0, 2.0], ..Pen::line(SOFT, 0.8) };
        for mark in &self.chart.marks {
            let [x, bottom] = self.place(mark.x, 0.0);
            match mark.repetition {
                0 => sheet.line(&[[x, bottom], [x, self.top]], pen),
                _ => sheet.line(&[[x, bottom], [x, bottom - 6.0]], Pen { dashes: &[], ..pen }),
            }
        }
        let labels = labels::above(self.chart, self.width);
        let baselines = labels.iter().map(|label| (label, self.top - HEADROOM - LANE_HEIGHT * label.lane as f64));
        for (label, y) in baselines.clone() {
            if let Some(x) = label.event {
                sheet.line(&[[self.left + x, self.top], [self.left + x, y - 9.0]], pen);
            }
        }
        for (label, y) in baselines {
            let x = self.left + label.from + 3.0;
            sheet.rectangle([x - 1.0, y - 10.0], [self.left + label.to - 2.0, y + 2.0], Pen::area(PAPER, 1.0));
            sheet.text([x, y], &label.text, SMALL);
        }
    }

    fn draw_ranges(&self, sheet: &mut Sheet, series: &ChartSeries) {
        let colour = self.colour(series.key);
        let upright = series.dots.iter().filter_map(|dot| Some(dot.y_range?.map(|y| self.place(dot.x, y))));
        if series.dense {
            let band: Vec<Place> =
                upright.clone().map(|[low, _]| low).chain(upright.rev().map(|[_, high]| high)).collect();
            if !band.is_empty() {
                sheet.polygon(&band, Pen::area(colour, 0.12));
            }
        } else {
            let level = series.dots.iter().filter_map(|dot| Some(dot.x_range?.map(|x| self.place(x, dot.y))));
            upright.chain(level).for_each(|ends| sheet.line(&ends, Pen { opacity: PALE, ..Pen::line(colour, 1.0) }));
        }
    }

    /// Draws a line, pale where it has too few samples or an overloaded end.
    fn draw_line(&self, sheet: &mut Sheet, series: &ChartSeries) {
        let Style { width, dashes, .. } = self.styles[series.key];
        let is_weak = |dot: &Dot| if series.dense { !dot.doubts.is_empty() } else { dot.is_overloaded() };
        let pieces: Vec<(&[Dot], bool)> = series.dots.windows(2).map(|ends| (ends, ends.iter().any(is_weak))).collect();
        for stretch in pieces.chunk_by(|(_, one), (_, other)| one == other) {
            let (first, is_pale) = stretch[0];
            let dots = [&first[0]].into_iter().chain(stretch.iter().map(|(ends, _)| &ends[1]));
            let places: Vec<Place> = dots.map(|dot| self.place(dot.x, dot.y)).collect();
            let opacity = if is_pale { PALE } else { 1.0 };
            sheet.line(&places, Pen { dashes, opacity, ..Pen::line(self.colour(series.key), width) });
        }
    }

    /// Draws an arrow where a value or a range leaves the axes; on a dense line, one for each stretch outside.
    fn draw_arrows(&self, sheet: &mut Sheet, series: &ChartSeries) {
        let Chart { x, y, .. } = self.chart;
        let mut was_outside = false;
        for dot in &series.dots {
            let [left, right] = dot.x_range.unwrap_or([dot.x; 2]);
            let [low, high] = dot.y_range.unwrap_or([dot.y; 2]);
            let [middle, top] = self.place(dot.x, high);
            let lift = if dot.y > y.max && dot.is_overloaded() { HEADROOM - 3.0 } else { 0.0 };
            let ends = [
                (high > y.max, [middle, top - lift], [0.0, -1.0]),
                (low < y.min && !y.holds(low), self.place(dot.x, low), [0.0, 1.0]),
                (right > x.max, self.place(right, dot.y), [1.0, 0.0]),
                (left < x.min && !x.holds(left), self.place(left, dot.y), [-1.0, 0.0]),
            ];
            for (_, tip, direction) in ends.into_iter().filter(|&(is_outside, ..)| is_outside && !was_outside) {
                sheet.arrow(tip, direction, self.colour(series.key));
            }
            was_outside = series.dense && ends.iter().any(|&(is_outside, ..)| is_outside);
        }
    }

    /// Draws the markers. One that others would cover grows, so that it shows around them.
    fn draw_markers(&self, sheet: &mut Sheet) {
        let mut markers = Vec::new();
        for series in &self.chart.series {
            markers.extend(self.marked(series).map(|dot| (series, dot, self.place(dot.x, dot.y))));
        }
        for (index, &(series, dot, [x, y])) in markers.iter().enumerate() {
            let colour = self.colour(series.key);
            let Some(corners) = self.styles[series.key].marker else {
                sheet.marker([x, y], &[], 1.2, Pen::area(colour, 1.0));
                continue;
            };
            let covering = markers[index..].iter().filter(|(other, _, [left, top])| {
                other.key > series.key
                    && self.styles[other.key].marker.is_some()
                    && (left - x).hypot(top - y) < MARKER_SIZE
            });
            let mut keys: Vec<usize> = covering.map(|(other, ..)| other.key).collect();
            keys.dedup();
            let size = MARKER_SIZE * (1.0 + GROWTH * keys.len() as f64).sqrt();
            if dot.is_overloaded() {
                sheet.marker([x, y], &CROSS, size.midpoint(MARKER_SIZE), Pen::line(colour, 1.6));
            } else if dot.doubts.is_empty() {
                sheet.marker([x, y], corners, size + 0.8, Pen { fill: colour, ..Pen::line(PAPER, 0.9) });
            } else {
                sheet.marker([x, y], corners, size, Pen { fill: PAPER, ..Pen::line(colour, 1.2) });
            }
        }
    }

    /// Writes the setting of each dot beside it, where there is room. Only a chart over a cost in bytes has no axis for that.
    fn draw_captions(&self, sheet: &mut Sheet) {
        let [width, height] = CAPTION_ROOM;
        let mut taken: Vec<Place> = Vec::new();
        let dots = self.chart.series.iter().rev().flat_map(|series| &series.dots);
        for dot in dots.filter(|_| self.chart.x.unit == ReportUnit::Bytes) {
            let Some((_, caption)) = dot.label.split_once('=') else { continue };
            let [x, y] = self.place(dot.x, dot.y);
            let x = x.min(self.left + self.width - 6.0 * caption.len() as f64);
            if taken.iter().all(|[left, top]| (left - x).abs() > width || (top - y).abs() > height) {
                taken.push([x, y]);
                sheet.text([x + 3.0, y - 6.0], caption, SMALL);
            }
        }
    }

    /// Returns the dots that get a marker. Dense lines take turns, and need none without a second line.
    fn marked<'s>(&self, series: &'s ChartSeries) -> impl Iterator<Item = &'s Dot> {
        let count = series.dots.len();
        let is_candidate = |other: &ChartSeries| other.key != series.key && self.styles[other.key].marker.is_some();
        let is_told_apart = !series.dense || self.chart.series.iter().any(is_candidate);
        let has_markers = count == 1 || is_told_apart && self.styles[series.key].marker.is_some();
        let step = if series.dense { count.div_ceil(MAX_DENSE_MARKERS).max(1) } else { 1 };
        series.dots.iter().skip(series.key % step).step_by(step).filter(move |_| has_markers)
    }
}

pub(super) const MARKER_SIZE: f64 = 3.0;
/// The room that a caption keeps free of others.
const CAPTION_ROOM: [f64; 2] = [36.0, 24.0];
/// Distance between a panel and the labels above it.
pub(super) const HEADROOM: f64 = 14.0;
/// Area that a marker gains for each that covers it, as a multiple of its own.
const GROWTH: f64 = 1.4;
const MAX_DENSE_MARKERS: usize = 6;
const PALE: f64 = 0.55;
const CROSS: [Place; 6] = [[-1.0, -1.0], [1.0, 1.0], [0.0, 0.0], [1.0, -1.0], [-1.0, 1.0], [0.0, 0.0]];
