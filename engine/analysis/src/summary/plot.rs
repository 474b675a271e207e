//! Plots of latency over throughput for a terminal.
//!
//! Lines are made of Braille dots, eight to a character, so that they are smooth and close ones stay apart. Each has a letter at its
//! measured rates and at its upper end, which tells it from the others where there is no colour.

use std::collections::BTreeSet;
use std::ops::Range;

use quorumbench_config::text::console::{COLOURS, NO_COLOUR};
use quorumbench_config::text::terminal::fill;
use quorumbench_config::text::{short_time_text, three_digits};

/// Most lines of a plot.
pub(super) const MAX_LINES: usize = COLOURS.len();

#[derive(Debug)]
pub(super) struct Line {
    pub(super) name: String,
    /// Rising rates, each with a time in nanoseconds.
    pub(super) dots: Vec<(f64, f64)>,
    /// The rate at which the line goes on to the upper edge, because its time has no bound.
    pub(super) leaves_at: Option<f64>,
}

/// Draws the lines and their legend; `None` without any dot.
pub(super) fn plot(lines: &[Line], width: usize, has_colours: bool) -> Option<String> {
    let width = width.min(MAX_WIDTH);
    let columns = width - LABEL_COLUMNS - RIGHT_MARGIN;
    let rates = PlotAxis::of_rates(lines, columns / TICK_COLUMNS)?;
    let times = PlotAxis::of_times(lines, rates.ends.start)?;
    let mut canvas = Canvas { columns, cells: vec![CanvasCell::default(); columns * ROWS], rates, times };
    lines.iter().enumerate().for_each(|(index, line)| canvas.draw(index, line));
    let marks = marks(lines);
    let paint =
        |line: usize, text: &str| if has_colours { [COLOURS[line], text, NO_COLOUR].concat() } else { text.to_owned() };
    let mut rows: Vec<String> = (0..ROWS).map(|row| canvas.row(row, &marks, &paint)).collect();
    rows.extend(canvas.rate_axis());
    let entry = |index: usize| paint(index, &format!("{}: {}", marks[index], lines[index].name));
    let mut legend: Vec<String> = (0..lines.len()).map(entry).collect();
    if canvas.cells.iter().any(|cell| cell.marked.len() > 1) {
        legend.push(format!("{SEVERAL}: several"));
    }
    let indent = " ".repeat(LABEL_COLUMNS);
    let filled = fill(legend.iter().map(String::as_str), "   ", indent.len(), width, &indent);
    rows.push(indent + &filled);
    Some(rows.join("\n"))
}

/// Returns the initials of the lines if these differ, and else letters in the order of the alphabet.
fn marks(lines: &[Line]) -> Vec<char> {
    let initials = lines.iter().filter_map(|line| line.name.chars().next().filter(char::is_ascii_alphabetic));
    let differ = initials.clone().collect::<BTreeSet<_>>().len() == lines.len();
    if differ { initials.collect() } else { ('a'..='z').take(lines.len()).collect() }
}

impl Line {
    /// Returns the highest rate of the line.
    fn end(&self) -> Option<f64> {
        let last = self.dots.last()?.0;
        Some(self.leaves_at.map_or(last, |rate| rate.max(last)))
    }

    /// Returns the last rate before the time has doubled.
    fn flat_until(&self) -> Option<f64> {
        let idle = self.dots.first()?.1;
        self.dots.iter().take_while(|dot| dot.1 <= 2.0 * idle).last().map(|dot| dot.0)
    }
}

/// The range of an axis, and its labelled values.
struct PlotAxis {
    ends: Range<f64>,
    is_logarithmic: bool,
    ticks: Vec<f64>,
}

impl PlotAxis {
    /// Returns a linear axis that leaves out the rates at which all lines are flat. It is logarithmic if the shortest line would
    /// vanish on a linear one.
    fn of_rates(lines: &[Line], max_ticks: usize) -> Option<Self> {
        let ends = lines.iter().filter_map(Line::end);
        let (shortest, high) = (ends.clone().reduce(f64::min)?, ends.reduce(f64::max)?);
        let flat = lines.iter().filter_map(Line::flat_until).fold(shortest / 2.0, f64::min);
        if high > 10.0 * shortest {
            return Some(Self::logarithmic(flat / 2.0..high, max_ticks));
        }
        let distance = round_numbers().find(|distance| distance * max_ticks as f64 > high - flat)?;
        let low = (flat / distance).floor() * distance;
        let ticks = (0..=max_ticks).map(|tick| low + tick as f64 * distance).filter(|&tick| tick <= high).collect();
        Some(Self { ends: low..high, is_logarithmic: false, ticks })
    }

    /// Returns an axis for the times from this rate on.
    fn of_times(lines: &[Line], from_rate: f64) -> Option<Self> {
        let shown = |line: &Line| line.dots.partition_point(|dot| dot.0 <= from_rate).saturating_sub(1);
        let times = lines.iter().flat_map(|line| &line.dots[shown(line)..]).map(|dot| dot.1.max(1.0));
        let (low, high) = (times.clone().reduce(f64::min)?, times.reduce(f64::max)?);
        let low = fine_numbers().take_while(|&round| round <= low).last()?;
        Some(Self::logarithmic(low..fine_numbers().find(|&round| round >= 1.5 * high)?, ROWS / 2 + 1))
    }

    fn logarithmic(ends: Range<f64>, max_ticks: usize) -> Self {
        let is_inside = |tick: &f64| (ends.start..=ends.end).contains(tick);
        let every = |nth| round_numbers().step_by(nth).filter(is_inside).collect();
        let mut choices = std::iter::once(fine_numbers().filter(is_inside).collect()).chain([1, 3, 6, 9].map(every));
        let ticks = choices.find(|ticks: &Vec<f64>| ticks.len() <= max_ticks);
        Self { ticks: ticks.unwrap_or_default(), is_logarithmic: true, ends }
    }

    /// Returns the place of a value: 0 at the beginning of the axis, and 1 at its end.
    fn place(&self, value: f64) -> f64 {
        let Range { start, end } = self.ends;
        if self.is_logarithmic { (value / start).log(end / start) } else { (value - start) / (end - start) }
    }
}

/// Returns 1, 2 and 5 times the powers of ten.
fn round_numbers() -> impl Iterator<Item = f64> {
    (-3..18).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)))
}

/// Returns twice as many round numbers, for a range of less than a decade.
fn fine_numbers() -> impl Iterator<Item = f64> {
    (-3..18).flat_map(|power| [1.0, 1.5, 2.0, 3.0, 5.0, 7.0].map(|digits| digits * 10_f64.powi(power)))
}

/// The characters between the axes.
struct Canvas {
    columns: usize,
    cells: Vec<CanvasCell>,
    rates: PlotAxis,
    times: PlotAxis,
}

#[derive(Clone, Default)]
struct CanvasCell {
    /// The dots of each line, as the bits of a Braille character.
    dots: [u8; MAX_LINES],
    /// The lines that have a letter here.
    marked: BTreeSet<usize>,
}

impl Canvas {
    fn draw(&mut self, index: usize, line: &Line) {
        let mut places: Vec<_> =
            line.dots.iter().map(|&(rate, ns)| [self.rates.place(rate), self.times.place(ns.max(1.0))]).collect();
        let measured = places.len();
        places.extend(line.leaves_at.and(line.end()).map(|rate| [self.rates.place(rate), 1.0]));
        for (segment, ends) in places.windows(2).enumerate() {
            for step in 0..=STEPS {
                let along = f64::from(step) / f64::from(STEPS);
                // Past the last measured rate, a queue grows ever faster.
                let rise = if segment + 1 == measured { along.powi(3) } else { along };
                let place = [0, 1].map(|axis| ends[0][axis] + [along, rise][axis] * (ends[1][axis] - ends[0][axis]));
                if let Some((cell, dot)) = self.find(place) {
                    self.cells[cell].dots[index] |= dot;
                }
            }
        }
        for place in places {
            if let Some((cell, _)) = self.find(place) {
                self.cells[cell].marked.insert(index);
            }
        }
    }

    /// Returns the cell of a place, and the bit of its dot there; `None` left of the axis.
    fn find(&self, [x, y]: [f64; 2]) -> Option<(usize, u8)> {
        const BITS: [[u8; 2]; 4] = [[0x01, 0x08], [0x02, 0x10], [0x04, 0x20], [0x40, 0x80]];
        let dot = |share: f64, dots: usize| (share.clamp(0.0, 1.0) * (dots - 1) as f64).round() as usize;
        let (across, down) = (dot(x, 2 * self.columns), dot(1.0 - y, 4 * ROWS));
        (x > -1e-9).then_some((down / 4 * self.columns + across / 2, BITS[down % 4][across % 2]))
    }

    fn row(&self, row: usize, marks: &[char], paint: &dyn Fn(usize, &str) -> String) -> String {
        let is_here =
            |&&ns: &&f64| self.find([0.0, self.times.place(ns)]).is_some_and(|(cell, _)| cell / self.columns == row);
        let label = self.times.ticks.iter().find(is_here).map_or_else(|| "│".into(), |&ns| short_time_text(ns) + " ┤");
        let mut text = format!("{label:>LABEL_COLUMNS$}");
        for (column, cell) in self.cells[row * self.columns..][..self.columns].iter().enumerate() {
            let drawn: Vec<usize> = (0..MAX_LINES).filter(|&line| cell.dots[line] != 0).collect();
            let braille =
                char::from_u32(0x2800 + u32::from(cell.dots.iter().fold(0, |all, dots| all | dots))).unwrap_or(' ');
            text += &match cell.marked.first() {
                Some(&line) if cell.marked.len() == 1 => paint(line, &marks[line].to_string()),
                Some(_) => SEVERAL.to_string(),
                None if drawn.is_empty() => " ".into(),
                // Lines that coincide take turns with their colours.
                None => paint(drawn[(row + column) % drawn.len()], &braille.to_string()),
            };
        }
        text.trim_end().to_owned()
    }

    /// Returns the line of the axis, and that of its labels.
    fn rate_axis(&self) -> [String; 2] {
        let mut axis = vec!['─'; self.columns];
        let mut labels = String::new();
        for &rate in &self.rates.ticks {
            let Some((column, _)) = self.find([self.rates.place(rate), 1.0]) else { continue };
            axis[column] = '┬';
            let label = rate_text(rate);
            let start = LABEL_COLUMNS + column - label.len() / 2;
            if start > labels.len() {
                labels = format!("{labels:start$}{label}");
            }
        }
        [format!("{:>LABEL_COLUMNS$}{}", "└", String::from_iter(axis)), labels]
    }
}

fn rate_text(rate: f64) -> String {
    let (unit, prefix) = [(1e6, "M"), (1e3, "k")].into_iter().find(|&(unit, _)| rate >= unit).unwrap_or((1.0, ""));
    three_digits(rate / unit) + prefix
}

const MAX_WIDTH: usize = 100;
const ROWS: usize = 14;
/// Columns for the times and their axis, for the end of the last label, and for each label of a rate.
const LABEL_COLUMNS: usize = 9;
const RIGHT_MARGIN: usize = 3;
const TICK_COLUMNS: usize = 9;
/// Places that are drawn between two measured rates: more than the dots of the longest segment.
const STEPS: u32 = 1000;
/// The mark of a cell with the letters of several lines.
const SEVERAL: char = '*';

#[cfg(test)]
mod tests {
    use super::*;

    fn line(name: &str, max_rate: f64, ns: f64) -> Line {
        let dots = vec![(max_rate / 100.0, ns), (max_rate * 0.6, ns), (max_rate * 0.9, 4.0 * ns)];
        Line { name: name.into(), dots, leaves_at: Some(max_rate) }
    }

    #[test]
    fn close_lines_end_at_their_own_letters_on_an_axis_that_the_knee_fills() {
        let text = plot(&[line("raft", 1e5, 1e6), line("zab", 0.97e5, 1e6)], 80, false).expect("a plot");
        let rows: Vec<&str> = text.lines().collect();
        assert!(rows[0].find('z').zip(rows[0].find('r')).is_some_and(|(zab, raft)| zab < raft), "{text}");
        assert!(rows[ROWS + 1].trim_start().starts_with("40k") && rows[ROWS + 1].ends_with("100k"), "{text}");
        assert!(rows[ROWS - 1].starts_with("   1 ms ┤⣀⣀") && text.ends_with("r: raft   z: zab"), "{text}");
        assert!(!text.contains('\x1b'));
    }

    #[test]
    fn lines_that_coincide_share_a_mark_and_both_show_their_colour() {
        let lines = [line("raft", 1e5, 1e6), line("zab", 1e5, 1e6)];
        let [plain, coloured] = [false, true].map(|has_colours| plot(&lines, 80, has_colours).expect("a plot"));
        assert!(plain.ends_with("*: several"), "{plain}");
        let lowest = coloured.lines().nth(ROWS - 1).expect("a row");
        assert!(lowest.contains(COLOURS[0]) && lowest.contains(COLOURS[1]), "{coloured}");
        assert_eq!(COLOURS.iter().chain([&NO_COLOUR]).fold(coloured, |text, code| text.replace(code, "")), plain);
    }

    #[test]
    fn any_lines_fit_the_width() {
        for (width, max_rate, ns) in [(40, 0.1, 0.0), (80, 1e9, 1e12), (60, 7.0, 33.0)] {
            let text = plot(&[line("x=1", max_rate, ns), line("x=2", 10.0, 1e6)], width, false).expect("a plot");
            assert!(text.lines().all(|row| row.chars().count() <= width), "{text}");
            assert!(text.lines().next().is_some_and(|row| row.contains('a') && row.contains('b')), "{text}");
        }
        assert_eq!(plot(&[], 80, false), None);
    }
}
