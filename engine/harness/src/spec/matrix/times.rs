//! The times in a table's cells: their unit, and their decimal sign.

use std::time::Duration;

use super::cells::{Cell, CellKind, unit_ns};
use crate::spec::regions::LONGEST;

/// The way in which a table writes its times.
#[derive(Debug)]
pub(super) struct Notation {
    /// The nanoseconds of the unit that a title names.
    titled_ns: Option<u64>,
    /// True if some cell has a unit other than milliseconds.
    has_other_units: bool,
    /// True if some cell can only have a decimal comma.
    has_commas: bool,
    has_points: bool,
}

impl Notation {
    pub(super) fn of<'a>(cells: impl Iterator<Item = &'a Cell>) -> Result<Self, String> {
        let mut notation = Self { titled_ns: None, has_other_units: false, has_commas: false, has_points: false };
        let mut title: Option<&Cell> = None;
        let (mut other_subject, mut has_units) = (None, false);
        for cell in cells {
            if cell.kind == CellKind::Time {
                let (number, unit) = cell.number_and_unit();
                has_units |= !unit.is_empty();
                notation.has_other_units |= unit_ns(unit).is_some_and(|ns| ns != MS);
                let sign = decimal_sign(number);
                notation.has_commas |= sign == Some(',');
                notation.has_points |= sign == Some('.');
            } else if ["one way", "one-way", "one_way"].iter().any(|words| cell.text.to_lowercase().contains(words)) {
                return Err(format!("{cell} refers to one-way delays, but the key takes round trips"));
            } else if let Some((ns, _)) = cell.titled_unit() {
                if let Some(first) = title.filter(|_| notation.titled_ns != Some(ns)) {
                    return Err(format!("{first} and {cell} name different units; keep one"));
                }
                (title, notation.titled_ns) = (Some(cell), Some(ns));
            } else if OTHER_SUBJECTS.iter().any(|word| cell.text.to_lowercase().contains(word)) {
                other_subject = other_subject.or(Some(cell));
            }
        }
        match other_subject.filter(|_| title.is_none() && !has_units) {
            Some(cell) => Err(format!("{cell} does not refer to a time, and no unit of time is given")),
            None => Ok(notation),
        }
    }

    /// Returns the time in a cell. A number without any unit is in milliseconds.
    pub(super) fn time(&self, cell: &Cell) -> Result<Duration, String> {
        let no_time = || format!("{cell} is not a time");
        let (number, unit) =
            Some(cell).filter(|cell| cell.kind == CellKind::Time).ok_or_else(no_time)?.number_and_unit();
        let sign = decimal_sign(number).or(self.decimal_sign_beside(number));
        let sign =
            sign.ok_or_else(|| format!("{cell} may have a decimal sign or thousands; write it without either"))?;
        let (whole, fraction) = number.rsplit_once(sign).unwrap_or((number, "0"));
        let groups: Vec<&str> = whole.split(|c: char| !c.is_ascii_digit()).collect();
        let is_grouped = groups[1..].iter().all(|group| group.len() == 3);
        let value = format!("{}.{fraction}", groups.concat()).parse::<f64>().ok().filter(|_| is_grouped);
        let value = value.ok_or_else(no_time)?;
        let known_ns = unit_ns(unit).or(self.titled_ns);
        if known_ns.is_none() && value > 0.0 && (self.has_other_units || value > MAX_ASSUMED_MS) {
            return Err(without_unit(cell));
        }
        let time = Duration::from_nanos((value * known_ns.unwrap_or(MS) as f64).round() as u64);
        if time > LONGEST { Err(format!("{cell} is more than a minute")) } else { Ok(time) }
    }

    /// Refuses the longest time of a table if it may as well be in seconds.
    pub(super) fn check_longest(&self, cell: &Cell, time: Duration) -> Result<(), String> {
        let is_bare = cell.number_and_unit().1.is_empty() && self.titled_ns.is_none();
        if is_bare && time < Duration::from_millis(1) { Err(without_unit(cell)) } else { Ok(()) }
    }

    /// Returns the decimal sign of a number that does not show it, by the other cells.
    fn decimal_sign_beside(&self, number: &str) -> Option<char> {
        match (self.has_commas, self.has_points) {
            (true, false) => Some(','),
            (false, true) => Some('.'),
            _ => (!(number.contains(',') || self.has_commas && number.contains('.'))).then_some('.'),
        }
    }
}

/// Returns a number's last point or comma, unless that may separate thousands.
fn decimal_sign(number: &str) -> Option<char> {
    let at = number.rfind(['.', ','])?;
    let (whole, sign, fraction) = (&number[..at], char::from(number.as_bytes()[at]), &number[at + 1..]);
    let may_group = fraction.len() == 3 && (1..=3).contains(&whole.len()) && !whole.starts_with('0');
    (!may_group && !whole.contains(sign)).then_some(sign)
}

fn without_unit(cell: &Cell) -> String {
    format!("{cell} has no unit, and may not be in ms; name the unit in the first cell, as in `rtt (ms)`")
}

const OTHER_SUBJECTS: [&str; 6] = ["bit/s", "b/s", "bps", "bandwidth", "throughput", "km)"];
const MS: u64 = 1_000_000;
/// The longest round trip that is taken for milliseconds without a unit.
const MAX_ASSUMED_MS: f64 = 1500.0;
