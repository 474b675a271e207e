//! The times in a table's cells: their unit, and their decimal sign.

use std::time::Duration;

use super::cells::{Cell, CellKind};
use super::titles::{self, unit_ns};
use crate::spec::settings::regions::LONGEST;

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

/// The cells that may name the unit of a table's times.
#[derive(Debug, Default)]
pub(super) struct Titles<'a> {
    pub(super) own: Vec<&'a Cell>,
    /// These count if no title of the table has a unit.
    pub(super) comments: Vec<&'a Cell>,
    /// Titles of the columns that are not read.
    pub(super) others: Vec<&'a Cell>,
}

impl Notation {
    /// `has_unit_column` is true if each row names its unit.
    pub(super) fn of(rows: &[Vec<Cell>], titles: &Titles<'_>, has_unit_column: bool) -> Result<Self, String> {
        let mut notation = Self {
            titled_ns: unit_of(&titles.own)?,
            has_other_units: has_unit_column,
            has_commas: false,
            has_points: false,
        };
        let mut has_units = has_unit_column;
        for cell in rows.iter().flatten().filter(|cell| cell.kind == CellKind::Time) {
            let (number, unit) = cell.number_and_unit();
            has_units |= !unit.is_empty();
            notation.has_other_units |= unit_ns(unit).is_some_and(|ns| ns != MS);
            let sign = decimal_sign(number);
            notation.has_commas |= sign == Some(',');
            notation.has_points |= sign == Some('.');
        }
        if notation.titled_ns.is_none() {
            notation.titled_ns = unit_of(&titles.comments)?;
        }
        if notation.titled_ns.is_some() || has_units {
            return Ok(notation);
        }
        if let Some(cell) = titles.own.iter().find(|cell| titles::names_other_quantity(&cell.text)) {
            return Err(format!("{cell} does not refer to a time, and no unit of time is given"));
        }
        for cell in titles.own.iter().chain(&titles.comments).chain(&titles.others) {
            let units = titles::units(&cell.text);
            let is_unusual = titles::suggests_microseconds(&cell.text) || titles::has_scaled_unit(&cell.text);
            if is_unusual || units.iter().any(|unit| unit.ns != MS) {
                return Err(format!("{cell} may or may not name the unit; title the times as in `rtt (ms)`"));
            }
            if !units.is_empty() {
                notation.titled_ns = Some(MS);
            }
        }
        Ok(notation)
    }

    /// Returns the time in a cell, whose row may have a unit. A number without any unit is in milliseconds.
    pub(super) fn time(&self, cell: &Cell, row_ns: Option<u64>) -> Result<Duration, String> {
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
        let known_ns = unit_ns(unit).or(row_ns).or(self.titled_ns);
        if known_ns.is_none() && value > 0.0 && (self.has_other_units || value > MAX_ASSUMED_MS) {
            return Err(without_unit(cell));
        }
        let time = Duration::from_nanos((value * known_ns.unwrap_or(MS) as f64).round() as u64);
        if time > LONGEST { Err(format!("{cell} is more than a minute")) } else { Ok(time) }
    }

    /// Refuses the longest time of a table if it may as well be in seconds.
    pub(super) fn check_longest(&self, cell: &Cell, time: Duration) -> Result<(), String> {
        let is_bare = cell.number_and_unit().1.is_empty() && self.titled_ns.is_none() && !self.has_other_units;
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

/// Returns the nanoseconds of the one unit that some titles name.
fn unit_of(cells: &[&Cell]) -> Result<Option<u64>, String> {
    let mut found = None;
    for &cell in cells {
        for unit in titles::units(&cell.text).into_iter().filter(|unit| unit.is_certain) {
            let (first, ns) = *found.get_or_insert((cell, unit.ns));
            if ns != unit.ns {
                return Err(format!("{first} and {cell} name different units; keep one"));
            }
        }
    }
    Ok(found.map(|(_, ns)| ns))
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

const MS: u64 = 1_000_000;
/// The longest round trip that is taken for milliseconds without a unit.
const MAX_ASSUMED_MS: f64 = 1500.0;
