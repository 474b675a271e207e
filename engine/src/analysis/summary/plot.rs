//! Plots of times over rates for a terminal. Each line is made of a letter of its own, so that it needs no colour.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::Range;

use plotters::coord::ranged1d::{DefaultFormatting, KeyPointHint, Ranged};
use plotters::prelude::{ChartBuilder, IntoDrawingArea, LineSeries, RGBColor};
use plotters_backend::text_anchor::HPos;
use plotters_backend::{BackendColor, BackendCoord, BackendStyle, BackendTextStyle, DrawingBackend, DrawingErrorKind};
use quorumbench_harness::text::terminal::fill;
use quorumbench_harness::text::{short_time_text, three_digits};

/// Most lines of a plot.
pub(super) const MAX_LINES: usize = 6;

#[derive(Debug)]
pub(super) struct Line {
    pub(super) name: String,
    /// Rates, each with a time in nanoseconds.
    pub(super) dots: Vec<(f64, f64)>,
    /// The rate at which the line goes on to the upper edge, because its time has no bound.
    pub(super) leaves_at: Option<f64>,
}

/// Draws the lines and their legend; `None` without any dot.
pub(super) fn plot(lines: &[Line], width: usize) -> Option<String> {
    let width = width.min(MAX_WIDTH);
    let (rates, times) = (Scale::of_rates(lines, width / TICK_COLUMNS)?, Scale::of_times(lines)?);
    let marks = marks(lines);
    let mut cells = Cells::new();
    draw(Canvas { width, cells: &mut cells }, lines, &marks, rates, times)?;
    // Lines that coincide take turns.
    let letter = |x: usize, y: usize| cells.get(&(x, y)).and_then(|all| all.iter().nth((x + y) % all.len()).copied());
    let row = |y: usize| (0..width).map(|x| letter(x, y).unwrap_or(' ')).collect::<String>().trim_end().to_owned();
    let mut rows: Vec<String> = (0..HEIGHT).map(row).filter(|row| !row.is_empty()).collect();
    let legend: Vec<String> = lines.iter().zip(marks).map(|(line, mark)| format!("{mark}: {}", line.name)).collect();
    let indent = " ".repeat(LABEL_COLUMNS);
    rows.push(format!("{indent}{}", fill(legend.iter().map(String::as_str), "   ", indent.len(), width, &indent)));
    Some(rows.join("\n"))
}

/// Returns the initials of the lines if these differ, and else letters in the order of the alphabet.
fn marks(lines: &[Line]) -> Vec<char> {
    let initials = lines.iter().filter_map(|line| line.name.chars().next().filter(char::is_ascii_alphabetic));
    let differ = initials.clone().collect::<BTreeSet<_>>().len() == lines.len();
    if differ { initials.collect() } else { ('a'..='z').take(lines.len()).collect() }
}

fn draw(canvas: Canvas<'_>, lines: &[Line], marks: &[char], rates: Scale, times: Scale) -> Option<()> {
    let (area, edge) = (canvas.into_drawing_area(), times.ends.end);
    let mut builder = ChartBuilder::on(&area);
    builder.margin_right(3).y_label_area_size(LABEL_COLUMNS as u32).x_label_area_size(3);
    let mut chart = builder.build_cartesian_2d(rates, times).ok()?;
    let mut axes = chart.configure_mesh();
    axes.disable_mesh().set_all_tick_mark_size(1).x_label_formatter(&|&rate| rate_text(rate));
    axes.y_label_formatter(&|&ns| short_time_text(ns)).draw().ok()?;
    for (line, &mark) in lines.iter().zip(marks) {
        let dots = line.dots.iter().copied().chain(line.leaves_at.map(|rate| (rate, edge)));
        chart.draw_series(LineSeries::new(dots, RGBColor(mark as u8, 0, 0))).ok()?;
    }
    Some(())
}

fn rate_text(rate: f64) -> String {
    let (unit, prefix) = [(1e6, "M"), (1e3, "k")].into_iter().find(|&(unit, _)| rate >= unit).unwrap_or((1.0, ""));
    three_digits(rate / unit) + prefix
}

/// An axis, which is linear if it begins at zero, and otherwise logarithmic.
struct Scale {
    ends: Range<f64>,
    ticks: Vec<f64>,
}

impl Scale {
    /// Returns a linear axis, unless the shortest line would vanish on it.
    fn of_rates(lines: &[Line], max_ticks: usize) -> Option<Self> {
        let ends = lines.iter().filter_map(|line| line.leaves_at.or(line.dots.last().map(|dot| dot.0)));
        let (shortest, high) = (ends.clone().reduce(f64::min)?, ends.reduce(f64::max)?);
        if high > 10.0 * shortest {
            let low = lines.iter().flat_map(|line| &line.dots).map(|dot| dot.0).reduce(f64::min)?;
            return Some(Self::logarithmic(low..high, max_ticks));
        }
        let distance = round_numbers().find(|distance| distance * max_ticks as f64 > high)?;
        let ticks = (0..max_ticks).map(|tick| tick as f64 * distance).filter(|&tick| tick <= high).collect();
        Some(Self { ends: 0.0..high, ticks })
    }

    fn of_times(lines: &[Line]) -> Option<Self> {
        let times = lines.iter().flat_map(|line| &line.dots).map(|dot| dot.1.max(1.0));
        let (low, high) = (times.clone().reduce(f64::min)?, times.reduce(f64::max)?);
        let low = round_numbers().take_while(|&round| round <= low).last()?;
        Some(Self::logarithmic(low..round_numbers().find(|&round| round >= 1.5 * high)?, HEIGHT / 2))
    }

    fn logarithmic(ends: Range<f64>, max_ticks: usize) -> Self {
        let every = |nth| round_numbers().step_by(nth).filter(|tick| (ends.start..=ends.end).contains(tick)).collect();
        let ticks = [1, 3, 6, 9].into_iter().map(every).find(|ticks: &Vec<f64>| ticks.len() <= max_ticks);
        Self { ticks: ticks.unwrap_or_default(), ends }
    }
}

/// Returns 1, 2 and 5 times the powers of ten.
fn round_numbers() -> impl Iterator<Item = f64> {
    (-3..18).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)))
}

impl Ranged for Scale {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (first, last): (i32, i32)) -> i32 {
        let Range { start, end } = self.ends;
        let share = if start == 0.0 { value / end } else { (value / start).log(end / start) };
        first + (share.clamp(0.0, 1.0) * f64::from(last - first)).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, _: Hint) -> Vec<f64> {
        self.ticks.clone()
    }

    fn range(&self) -> Range<f64> {
        self.ends.clone()
    }
}

/// The characters that are drawn at each column and row.
type Cells = BTreeMap<(usize, usize), BTreeSet<char>>;

/// A surface whose pixels are characters. The red of a colour is a line's letter, and axes are black.
struct Canvas<'a> {
    width: usize,
    cells: &'a mut Cells,
}

type Drawn = Result<(), DrawingErrorKind<Infallible>>;

impl Canvas<'_> {
    fn cell(&mut self, (x, y): BackendCoord) -> &mut BTreeSet<char> {
        self.cells.entry((x as usize, y as usize)).or_default()
    }
}

impl DrawingBackend for Canvas<'_> {
    type ErrorType = Infallible;

    fn get_size(&self) -> (u32, u32) {
        (self.width as u32, HEIGHT as u32)
    }

    fn ensure_prepared(&mut self) -> Drawn {
        Ok(())
    }

    fn present(&mut self) -> Drawn {
        Ok(())
    }

    fn draw_pixel(&mut self, at: BackendCoord, color: BackendColor) -> Drawn {
        // Smoothing spreads a line over two pixels, of which the stronger counts.
        if color.alpha >= 0.5 {
            self.cell(at).insert(color.rgb.0.into());
        }
        Ok(())
    }

    fn draw_line<S: BackendStyle>(&mut self, from: BackendCoord, to: BackendCoord, style: &S) -> Drawn {
        match (to.0 - from.0, to.1 - from.1) {
            _ if style.color().rgb.0 > 0 => return plotters_backend::rasterizer::draw_line(self, from, to, style),
            (1, 0) => *self.cell(to) = ['┤'].into(),
            (0, 1) => *self.cell(from) = ['┬'].into(),
            (0, _) => (from.1..=to.1).for_each(|y| *self.cell((from.0, y)) = ['│'].into()),
            _ => (from.0..=to.0).for_each(|x| *self.cell((x, from.1)) = ['─'].into()),
        }
        Ok(())
    }

    fn draw_text<S: BackendTextStyle>(&mut self, text: &str, style: &S, (x, y): BackendCoord) -> Drawn {
        let length = i32::try_from(text.len()).unwrap_or_default();
        let start = match style.anchor().h_pos {
            HPos::Left => x,
            HPos::Center => x - length / 2,
            HPos::Right => x - length,
        };
        (start..).zip(text.chars()).for_each(|(x, letter)| *self.cell((x, y)) = [letter].into());
        Ok(())
    }

    fn estimate_text_size<S: BackendTextStyle>(
        &self,
        text: &str,
        _: &S,
    ) -> Result<(u32, u32), DrawingErrorKind<Infallible>> {
        Ok((text.len() as u32, 1))
    }
}

const MAX_WIDTH: usize = 100;
const HEIGHT: usize = 16;
/// Columns for the times and their axis, and for each label of a rate.
const LABEL_COLUMNS: usize = 9;
const TICK_COLUMNS: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;

    fn line(name: &str, top: f64, ns: f64) -> Line {
        Line {
            name: name.into(),
            dots: vec![(top / 100.0, ns), (top / 2.0, ns), (top, 4.0 * ns)],
            leaves_at: Some(top),
        }
    }

    #[test]
    fn lines_that_coincide_both_show_in_the_row_of_their_time() {
        let text = plot(&[line("raft", 1e5, 1e6), line("zab", 1e5, 1e6)], 80).expect("a plot");
        assert!(text.lines().any(|row| row.starts_with("   1 ms ┤") && row.contains("rzrzrz")), "{text}");
        assert!(text.contains(" 100k\n") && text.ends_with("r: raft   z: zab"), "{text}");
    }

    #[test]
    fn any_lines_fit_the_width() {
        for (width, top, ns) in [(40, 0.1, 0.0), (80, 1e9, 1e12), (60, 7.0, 33.0)] {
            let text = plot(&[line("x=1", top, ns), line("x=2", 10.0, 1e6)], width).expect("a plot");
            assert!(text.lines().all(|row| row.chars().count() <= width), "{text}");
            assert!(text.contains("aa") && text.contains("bb") && text.ends_with("b: x=2"), "{text}");
        }
        assert_eq!(plot(&[], 80), None);
    }
}
