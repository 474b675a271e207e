//! Stacked bars: the bars of each group in one row, with their sum to the right.

use super::sheet::{MARGIN, PALETTE, PLAIN, Pen, SMALL, Sheet};
use crate::report::document::{BarGroup, Bars};
use crate::report::layout::PageLayout;

const WIDTH: f64 = 640.0;
/// Right end of the scale.
const RIGHT: f64 = WIDTH - 100.0;
const MAX_NAME_WIDTH: f64 = 280.0;
/// Height of a row with the gap below it.
const ROW: f64 = 22.0;

pub(in crate::report) fn stacks(bars: &Bars, page: &PageLayout) -> String {
    let mut sheet = Sheet::new(WIDTH, &bars.title);
    let mut left = MARGIN;
    let is_used = |key: usize| bars.groups.iter().any(|group| group.bars[key].value > 0.0);
    for (_, key) in bars.legend.iter().enumerate().filter(|&(key, _)| is_used(key)) {
        let top = sheet.bottom + 6.0;
        sheet.rectangle([left, top], [left + 10.0, top + 10.0], Pen::area(PALETTE[key.colour], 1.0));
        sheet.text([left + 14.0, top + 9.0], &key.name, PLAIN);
        left += 28.0 + PLAIN.width(&key.name);
    }
    sheet.bottom += ROW;
    let widest = bars.groups.iter().map(|group| PLAIN.width(&group.name)).fold(0.0, f64::max);
    for group in &bars.groups {
        draw(&mut sheet, bars, group, 2.0 * MARGIN + widest.min(MAX_NAME_WIDTH));
    }
    if bars.groups.iter().any(|group| sum(group) > bars.max) {
        sheet.paragraph("Arrow: overloaded, and shrunk to fit.", SMALL);
    }
    sheet.finish(&page.caption)
}

fn draw(sheet: &mut Sheet, bars: &Bars, group: &BarGroup, mut left: f64) {
    let middle = sheet.bottom + ROW / 2.0;
    let scale = (RIGHT - left) / sum(group).max(bars.max);
    sheet.text([MARGIN, middle + 4.0], &PLAIN.fit(&group.name, MAX_NAME_WIDTH), PLAIN);
    for bar in group.bars.iter().filter(|bar| bar.value > 0.0) {
        let right = left + bar.value * scale;
        sheet.rectangle(
            [left, middle - 7.0],
            [right, middle + 7.0],
            Pen::area(PALETTE[bars.legend[bar.key].colour], 1.0),
        );
        left = right;
    }
    if sum(group) > bars.max {
        sheet.arrow([RIGHT + 6.0, middle], [1.0, 0.0], PLAIN.colour);
    }
    sheet.text([left + 10.0, middle + 4.0], &bars.unit.text(sum(group)), PLAIN);
    sheet.bottom += ROW;
}

fn sum(group: &BarGroup) -> f64 {
    group.bars.iter().map(|bar| bar.value).sum()
}
