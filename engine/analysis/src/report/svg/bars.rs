//! Horizontal bars, with their names to the left and their figures to the right.

use super::sheet::{Font, MARGIN, PALETTE, PLAIN, Pen, SLO_FONT, SLO_PEN, SMALL, Sheet};
use crate::lists::distinct;
use crate::report::document::{Bar, Bars};
use crate::report::layout::PageLayout;

const WIDTH: f64 = 640.0;
/// Right end of the scale.
const RIGHT: f64 = WIDTH - 100.0;
const MAX_NAME_WIDTH: f64 = 280.0;
/// Height of a bar with the gap below it.
const ROW: f64 = 22.0;

pub(in crate::report) fn bars(bars: &Bars, page: &PageLayout) -> String {
    let mut sheet = Sheet::new(WIDTH, &bars.title);
    let widest = bars.legend.iter().map(|key| PLAIN.width(&key.name)).fold(0.0, f64::max);
    let left = 2.0 * MARGIN + widest.min(MAX_NAME_WIDTH);
    let slo = page.slos.get(&bars.id);
    for group in &bars.groups {
        sheet.bottom += 6.0;
        sheet.paragraph(&group.name, Font { is_bold: true, ..PLAIN });
        let top = sheet.bottom;
        for bar in &group.bars {
            draw(&mut sheet, bars, bar, left);
        }
        if let Some(slo) = slo.filter(|slo| slo.value <= bars.max) {
            let x = left + slo.value / bars.max * (RIGHT - left);
            sheet.line(&[[x, top], [x, sheet.bottom]], SLO_PEN);
        }
    }
    if let Some(slo) = slo {
        let place = if slo.value <= bars.max { "the dashed line" } else { "beyond the scale" };
        sheet.paragraph(&format!("{}, {place}.", slo.text), SLO_FONT);
    }
    if !bars.part.is_empty() {
        sheet.paragraph(&format!("Solid: the time {}.", bars.part), SMALL);
    }
    let doubts = distinct(bars.groups.iter().flat_map(|group| &group.bars).flat_map(|bar| &bar.doubts));
    if !doubts.is_empty() {
        sheet.paragraph(&format!("Hollow: {}.", doubts.join(", or ")), SMALL);
    }
    sheet.finish(&page.caption)
}

fn draw(sheet: &mut Sheet, bars: &Bars, bar: &Bar, left: f64) {
    let key = &bars.legend[bar.key];
    let colour = PALETTE[key.colour];
    let middle = sheet.bottom + ROW / 2.0;
    let at = |value: f64| left + (value / bars.max).min(1.0) * (RIGHT - left);
    sheet.text([MARGIN, middle + 4.0], &PLAIN.fit(&key.name, MAX_NAME_WIDTH), PLAIN);
    let pen = Pen { fill: if bar.doubts.is_empty() { colour } else { "none" }, ..Pen::line(colour, 1.0) };
    let opacity = if bar.part.is_some() { 0.45 } else { 1.0 };
    sheet.rectangle([left, middle - 7.0], [at(bar.value), middle + 7.0], Pen { opacity, ..pen });
    if let Some(part) = bar.part {
        sheet.rectangle([left, middle - 7.0], [at(part.min(bar.value)), middle + 7.0], pen);
    }
    if let Some(range) = bar.range {
        sheet.line(&range.map(|end| [at(end), middle]), Pen::line(PLAIN.colour, 1.0));
    }
    let end = bar.range.map_or(bar.value, |[_, high]| high.max(bar.value));
    if end > bars.max {
        sheet.line(&[[RIGHT - 12.0, middle], [RIGHT + 5.0, middle]], Pen::line(PLAIN.colour, 1.0));
        sheet.arrow([RIGHT + 5.0, middle], [1.0, 0.0], PLAIN.colour);
    }
    sheet.text([at(end) + 10.0, middle + 4.0], &bars.unit.text(bar.value), PLAIN);
    sheet.bottom += ROW;
}
