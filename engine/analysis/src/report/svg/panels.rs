//! The image of a plot: title, legend, panels with their axes, and the meaning of its signs.

use std::collections::BTreeSet;

use super::labels::{self, LANE_HEIGHT};
use super::lines::{HEADROOM, MARKER_SIZE, Plane};
use super::sheet::{Font, GRID, MARGIN, PALETTE, PLAIN, Pen, SLO_FONT, SLO_PEN, SMALL, SOFT, Sheet};
use crate::report::document::{Chart, ChartGroup};
use crate::report::layout::{GroupLayout, PageLayout, PlotLayout};
use crate::report::material::Direction;

/// Room for the vertical axis.
const LEFT: f64 = 84.0;
/// Room to the right of each panel.
const GAP: f64 = 24.0;
const DIGIT_WIDTH: f64 = 7.0;
const CENTRED: Font = Font { anchor: "middle", ..PLAIN };

/// Draws the plots of a group, each with a name for its file.
pub(in crate::report) fn plots(group: &ChartGroup, page: &PageLayout) -> Vec<(String, String)> {
    let layout = &page.groups[&group.id];
    let plots = layout.plots.iter().zip(group.charts.chunks(layout.panels.len()));
    plots.map(|(plot, charts)| (plot.id.clone(), image(group, page, plot, charts))).collect()
}

fn image(group: &ChartGroup, page: &PageLayout, plot: &PlotLayout, charts: &[Chart]) -> String {
    let layout = &page.groups[&group.id];
    let GroupLayout { columns, panel_size: [width, height], ref styles, .. } = *layout;
    let mut sheet = Sheet::new(LEFT + columns as f64 * (width + GAP), &plot.title);
    sheet.paragraph(&group.title, Font { colour: SOFT, ..PLAIN });
    draw_legend(&mut sheet, group, layout, charts);
    let start = sheet.bottom;
    for (charts, names) in charts.chunks(columns).zip(layout.panels.chunks(columns)) {
        let baseline = sheet.bottom + if names[0].is_empty() { 0.0 } else { 20.0 };
        let lanes = charts.iter().flat_map(|chart| labels::above(chart, width)).map(|label| label.lane + 1).max();
        let top = baseline + HEADROOM + LANE_HEIGHT * lanes.unwrap_or_default() as f64;
        for (column, (chart, name)) in charts.iter().zip(names).enumerate() {
            let left = LEFT + column as f64 * (width + GAP);
            let font = Font { is_bold: true, ..PLAIN };
            sheet.text([left, baseline], &font.fit(name, width), font);
            let plane = Plane { chart, legend: &group.legend, styles, left, top, width, height };
            draw_axes(&mut sheet, &plane, &plot.names, column == 0);
            if let Some(slo) = page.slos.get(&plot.id).filter(|slo| chart.y.holds(slo.value)) {
                let [_, y] = plane.place(chart.x.min, slo.value);
                sheet.line(&[[left, y], [left + width, y]], SLO_PEN);
                sheet.text([left + 6.0, y - 4.0], &slo.text, SLO_FONT);
            }
            plane.draw(&mut sheet);
        }
        sheet.bottom = top + height + 20.0;
    }
    let Chart { x, y, .. } = &charts[0];
    sheet.text([MARGIN + 8.0, start.midpoint(sheet.bottom)], &y.caption(), Font { is_turned: true, ..CENTRED });
    let caption = PLAIN.fit(&x.caption(), sheet.width - LEFT);
    sheet.text([LEFT.midpoint(sheet.width - GAP), sheet.bottom + 16.0], &caption, CENTRED);
    sheet.bottom += 22.0;
    sheet.paragraph(&plot.signs, SMALL);
    sheet.finish(&page.caption)
}

/// Draws the entries of the lines in `charts`, except those that a row names.
fn draw_legend(sheet: &mut Sheet, group: &ChartGroup, layout: &GroupLayout, charts: &[Chart]) {
    const SWATCH: f64 = 34.0;
    let named = if layout.direction == Direction::Rows { layout.panels.len() } else { 0 };
    let keys: BTreeSet<usize> = charts.iter().flat_map(|chart| &chart.series).map(|series| series.key).collect();
    let mut left = sheet.width;
    for &key in keys.range(named..) {
        let name = PLAIN.fit(&group.legend[key].name, sheet.width - SWATCH - 3.0 * MARGIN);
        let length = SWATCH + PLAIN.width(&name) + 18.0;
        if left + length > sheet.width {
            left = MARGIN;
            sheet.bottom += 18.0;
        }
        let style = &layout.styles[key];
        let colour = PALETTE[group.legend[key].colour];
        let y = sheet.bottom - 6.0;
        sheet.line(&[[left, y], [left + SWATCH, y]], Pen { dashes: style.dashes, ..Pen::line(colour, style.width) });
        if let Some(corners) = style.marker {
            sheet.marker([left + SWATCH / 2.0, y], corners, MARKER_SIZE + 0.8, Pen::area(colour, 1.0));
        }
        sheet.text([left + SWATCH + 5.0, y + 4.0], &name, PLAIN);
        left += length;
    }
}

fn draw_axes(sheet: &mut Sheet, plane: &Plane<'_>, names: &[String], has_y_labels: bool) {
    let Plane { chart: Chart { x, y, .. }, left, top, width, height, .. } = *plane;
    let bottom = top + height;
    for tick in labels::ticks(x, names, width, |label| DIGIT_WIDTH * (label.len() + 1) as f64) {
        let [at, _] = plane.place(tick, y.min);
        sheet.line(&[[at, top], [at, bottom + 4.0]], Pen::line(GRID, 1.0));
        sheet.text([at, bottom + 17.0], &x.tick_text(tick, names), CENTRED);
    }
    for tick in labels::ticks(y, &[], height, |_| 16.0) {
        let [_, at] = plane.place(x.min, tick);
        sheet.line(&[[left - 4.0, at], [left + width, at]], Pen::line(GRID, 1.0));
        if has_y_labels {
            sheet.text([left - 7.0, at + 4.0], &y.unit.tick(tick), Font { anchor: "end", ..PLAIN });
        }
    }
    sheet.line(&[[left, top], [left, bottom], [left + width, bottom]], Pen::line(SOFT, 1.0));
}
