//! Charts as SVG, for papers and pull requests, drawn without a browser.

use std::error::Error;
use std::ops::Range;

use plotters::coord::Shift;
use plotters::coord::ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter};
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use super::document::{Axis, Bar, Bars, Chart, ChartGroup, ChartSeries, LegendEntry, Mark};
use super::material::COLOURS;

/// Colours of the page on a white background; the last is for floors.
const PALETTE: [RGBColor; COLOURS + 1] = [
    RGBColor(0x00, 0x72, 0xb2),
    RGBColor(0xd5, 0x5e, 0x00),
    RGBColor(0x00, 0x80, 0x5c),
    RGBColor(0xb5, 0x56, 0x8c),
    RGBColor(0x9a, 0x74, 0x00),
    RGBColor(0x3f, 0xa0, 0xd8),
    RGBColor(0x5b, 0x4b, 0xb5),
    RGBColor(0x7a, 0x4a, 0x2b),
    RGBColor(0x70, 0x77, 0x7e),
];
const GRID: RGBColor = RGBColor(0xe2, 0xe6, 0xea);
const TEXT: RGBColor = RGBColor(0x1d, 0x23, 0x29);
const GREY: RGBColor = RGBColor(0x9a, 0xa3, 0xac);

const SIZE: (u32, u32) = (760, 430);
const LEGEND: u32 = 200;
/// Height of a legend's entry.
const ROW: u32 = 18;
/// Height of a bar with the gap below it.
const BAR: u32 = 22;
/// Height of the name of a group of bars.
const HEAD: u32 = 24;
/// Longest name in a legend, in characters.
const NAME: usize = 28;
/// Longest title, in characters.
const TITLE: usize = 100;

type Drawing<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Plane<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<Scale, Scale>>;
type Drawn = Result<(), Box<dyn Error>>;

/// Returns a white image with a title, on which `draw` has drawn.
fn image(title: &str, height: u32, draw: &dyn Fn(&Drawing<'_>) -> Drawn) -> String {
    let paint = |root: Drawing<'_>| -> Drawn {
        root.fill(&WHITE)?;
        root.draw(&Text::new(fit(title, TITLE), (14, 12), font(16)))?;
        draw(&root)?;
        Ok(root.present()?)
    };
    let mut text = String::new();
    paint(SVGBackend::with_string(&mut text, (SIZE.0, height)).into_drawing_area())
        .expect("writing to a String cannot fail");
    text
}

fn font(size: u32) -> TextStyle<'static> {
    ("sans-serif", size).into_font().color(&TEXT)
}

/// Draws a line chart.
pub(super) fn svg(figure: &ChartGroup, chart: &Chart) -> String {
    let height = SIZE.1.max(60 + ROW * figure.legend.len() as u32);
    image(&format!("{}. {}", chart.title, figure.title), height, &|root| draw(root, figure, chart))
}

fn draw(root: &Drawing<'_>, figure: &ChartGroup, chart: &Chart) -> Drawn {
    let (body, legend) = root.margin(36, 8, 6, 6).split_horizontally(SIZE.0 - 12 - LEGEND);
    let mut plane = ChartBuilder::on(&body)
        .x_label_area_size(44)
        .y_label_area_size(72)
        .margin_right(14)
        .build_cartesian_2d(Scale(chart.x.clone()), Scale(chart.y.clone()))?;
    plane
        .configure_mesh()
        .light_line_style(WHITE)
        .bold_line_style(GRID)
        .axis_style(GREY)
        .label_style(font(12))
        .axis_desc_style(font(13))
        .x_desc(chart.x.caption())
        .y_desc(chart.y.caption())
        .draw()?;
    for series in &chart.series {
        draw_series(&mut plane, series, &figure.legend[series.key])?;
    }
    for (mark, label) in chart.marks.iter().zip(label_places(chart)) {
        draw_mark(&mut plane, chart, label, mark, &figure.legend[mark.key])?;
    }
    draw_legend(&legend, figure)
}

/// Draws horizontal bars, with their names to the left and their figures to the right.
pub(super) fn bars(bars: &Bars) -> String {
    const TOP: i32 = 40;
    let count = bars.groups.iter().map(|group| group.bars.len() as u32).sum::<u32>();
    let heads = bars.groups.iter().filter(|group| !group.name.is_empty()).count() as u32;
    let height = TOP.cast_unsigned() + BAR * count + HEAD * heads + 10;
    let part = if bars.part.is_empty() { String::new() } else { format!("; solid: {}", bars.part) };
    image(&format!("{}{part}", bars.title), height, &|root| {
        let mut y = TOP;
        for group in &bars.groups {
            if !group.name.is_empty() {
                root.draw(&Text::new(fit(&group.name, TITLE), (14, y + 6), font(13)))?;
                y += HEAD.cast_signed();
            }
            for bar in &group.bars {
                draw_bar(root, bars, bar, y)?;
                y += BAR.cast_signed();
            }
        }
        Ok(())
    })
}

fn draw_bar(root: &Drawing<'_>, bars: &Bars, bar: &Bar, y: i32) -> Drawn {
    const LEFT: i32 = 190;
    const WIDTH: f64 = 450.0;
    let key = &bars.legend[bar.key];
    let colour = PALETTE[key.colour.min(COLOURS)];
    let at = |value: f64| LEFT + (value / bars.max * WIDTH).round() as i32;
    root.draw(&Text::new(fit(&key.name, NAME), (14, y + 4), font(12)))?;
    let area = [(LEFT, y + 2), (at(bar.value), y + BAR.cast_signed() - 4)];
    let strength = if bar.part.is_some() { 0.4 } else { 1.0 };
    let style = if bar.doubts.is_empty() { colour.mix(strength).filled() } else { colour.stroke_width(1) };
    root.draw(&Rectangle::new(area, style))?;
    if let Some(part) = bar.part {
        root.draw(&Rectangle::new([area[0], (at(part.min(bar.value)), area[1].1)], colour.filled()))?;
    }
    let middle = y + BAR.cast_signed() / 2 - 1;
    if let Some([low, high]) = bar.range {
        root.draw(&PathElement::new([(at(low), middle), (at(high), middle)], TEXT.stroke_width(1)))?;
    }
    let end = at(bar.range.map_or(bar.value, |[_, high]| high));
    root.draw(&Text::new(bars.unit.text(bar.value), (end + 8, y + 4), font(12)))?;
    Ok(())
}

/// Adapter that gives an axis to plotters.
#[derive(Clone)]
struct Scale(Axis);

impl Ranged for Scale {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (from, to): (i32, i32)) -> i32 {
        let [min, max] = self.0.range();
        let share = (self.0.place(*value) - min) / (max - min);
        from + (share * f64::from(to - from)).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        // Grid lines only at labelled values, since more would clutter the chart.
        if hint.weight().allow_light_points() { Vec::new() } else { self.0.ticks.clone() }
    }

    fn range(&self) -> Range<f64> {
        self.0.min..self.0.max
    }
}

impl ValueFormatter<f64> for Scale {
    fn format_ext(&self, value: &f64) -> String {
        self.0.unit.tick(*value)
    }
}

fn draw_series(plane: &mut Plane<'_, '_>, series: &ChartSeries, key: &LegendEntry) -> Drawn {
    let colour = PALETTE[key.colour.min(COLOURS)];
    let line = ShapeStyle::from(&colour).stroke_width(2);
    let thin = ShapeStyle::from(&colour).stroke_width(1);
    let dots = &series.dots;
    let ranged = || dots.iter().filter_map(|dot| Some((dot.x, dot.y_range?)));
    if series.dense && ranged().next().is_some() {
        let low = ranged().map(|(x, [low, _])| (x, low));
        let high: Vec<_> = ranged().map(|(x, [_, high])| (x, high)).collect();
        let band: Vec<_> = low.chain(high.into_iter().rev()).collect();
        plane.draw_series([Polygon::new(band, colour.mix(0.15))])?;
    }
    for dot in dots.iter().filter(|_| !series.dense) {
        let up = dot.y_range.map(|[low, high]| [(dot.x, low), (dot.x, high)]);
        let along = dot.x_range.map(|[low, high]| [(low, dot.y), (high, dot.y)]);
        plane.draw_series([up, along].into_iter().flatten().map(|ends| PathElement::new(ends, thin)))?;
    }
    for pair in dots.windows(2) {
        // Stretches with too few samples are pale and thin.
        let doubted = series.dense && !pair[1].doubts.is_empty();
        let style = if doubted { ShapeStyle::from(&colour.mix(0.5)).stroke_width(1) } else { line };
        let ends = [(pair[0].x, pair[0].y), (pair[1].x, pair[1].y)];
        match key.dash {
            0 => plane.draw_series([PathElement::new(ends, style)])?,
            1 => plane.draw_series(DashedLineSeries::new(ends, 7, 4, style))?,
            _ => plane.draw_series(DashedLineSeries::new(ends, 2, 3, style))?,
        };
    }
    if !series.dense || dots.len() == 1 {
        for dot in dots {
            let at = (dot.x, dot.y);
            let fill = if dot.doubts.is_empty() { colour } else { WHITE };
            plane.draw_series([Circle::new(at, 4, fill.filled())])?;
            plane.draw_series([Circle::new(at, 4, thin)])?;
        }
    }
    Ok(())
}

/// Place of an event's label: its row, and whether it stands to the left of its line.
#[derive(Clone, Copy)]
struct LabelPlace {
    row: i32,
    is_left: bool,
}

/// Returns the place of each event's label. Labels are left out for later repetitions, for repetitions of a
/// neighbour's text, and where no row has room.
fn label_places(chart: &Chart) -> Vec<Option<LabelPlace>> {
    // Approximate widths of a letter and of the chart, in pixels.
    const LETTER: f64 = 5.5;
    const PLANE: f64 = 460.0;
    const ROWS: usize = 8;
    let mut rows: Vec<Vec<(f64, f64, &str)>> = vec![Vec::new(); ROWS];
    let mut places = vec![None; chart.marks.len()];
    let mut order: Vec<usize> = (0..chart.marks.len()).filter(|&at| chart.marks[at].repetition == 0).collect();
    order.sort_by(|&a, &b| chart.marks[a].x.total_cmp(&chart.marks[b].x));
    for at in order {
        let mark = &chart.marks[at];
        let x = (mark.x - chart.x.min) / (chart.x.max - chart.x.min) * PLANE;
        let width = LETTER * mark.text.chars().count().min(NAME) as f64 + 6.0;
        let is_left = x + width > PLANE;
        let (from, to) = if is_left { (x - width, x) } else { (x, x + width) };
        let is_near = |&&(low, high, _): &&(f64, f64, &str)| low < to && from < high;
        if rows.iter().flatten().filter(is_near).any(|(.., text)| *text == mark.text) {
            continue;
        }
        let Some(row) = rows.iter().position(|row| row.iter().find(is_near).is_none()) else { continue };
        rows[row].push((from, to, &mark.text));
        places[at] = i32::try_from(row).ok().map(|row| LabelPlace { row, is_left });
    }
    places
}

/// Draws an event as a vertical line with its label.
fn draw_mark(
    plane: &mut Plane<'_, '_>,
    chart: &Chart,
    label: Option<LabelPlace>,
    mark: &Mark,
    key: &LegendEntry,
) -> Drawn {
    let (x, bottom, top) = (mark.x, chart.y.min, chart.y.max);
    let colour = PALETTE[key.colour.min(COLOURS)];
    plane.draw_series(DashedLineSeries::new([(x, bottom), (x, top)], 3, 3, ShapeStyle::from(&colour)))?;
    if let Some(LabelPlace { row, is_left }) = label {
        let (side, shift) = if is_left { (HPos::Right, -3) } else { (HPos::Left, 3) };
        let style = ("sans-serif", 10).into_font().color(&colour).pos(Pos::new(side, VPos::Top));
        let text = fit(&mark.text, NAME);
        let at = |area: (f64, f64)| EmptyElement::at(area) + Text::new(text, (shift, 2 + 12 * row), style);
        plane.draw_series([at((x, top))])?;
    }
    Ok(())
}

fn draw_legend(area: &Drawing<'_>, figure: &ChartGroup) -> Drawn {
    for (row, key) in (0..).zip(&figure.legend) {
        let y = 14 + row * ROW.cast_signed();
        let colour = PALETTE[key.colour.min(COLOURS)];
        let line = ShapeStyle::from(&colour).stroke_width(2);
        // Dashes of the legend match those of the line.
        let strokes: &[(i32, i32)] = match key.dash {
            0 => &[(4, 28)],
            1 => &[(4, 11), (15, 22), (26, 28)],
            _ => &[(4, 6), (9, 11), (14, 16), (19, 21), (24, 26)],
        };
        for &(from, to) in strokes {
            area.draw(&PathElement::new([(from, y), (to, y)], line))?;
        }
        area.draw(&Text::new(fit(&key.name, NAME), (34, y - 6), font(12)))?;
    }
    Ok(())
}

/// Cuts a text to `most` characters, and replaces those that XML forbids.
fn fit(text: &str, most: usize) -> String {
    let legal = |c: char| if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') { '\u{fffd}' } else { c };
    let mut fitted: String = text.chars().take(most).map(legal).collect();
    if text.chars().nth(most).is_some() {
        fitted.pop();
        fitted.push('\u{2026}');
    }
    fitted
}
