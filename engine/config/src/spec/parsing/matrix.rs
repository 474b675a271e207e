//! Round trips from a table: a matrix with regions along both edges, or a row for each pair.
//!
//! Only the cells between the picked regions are read, since published tables have gaps. Errors complete "cannot read FILE: ".
//!
//! A file may have several tables, with text between them. An empty cell, `-`, `n/a` and 0 all mean that a pair was not
//! measured. A region may be named by an IPv4 or IPv6 address. A label such as `US East (Virginia) us-east-1` names the
//! region `us-east-1`.
//!
//! The unit of a bare number comes from a column titled `unit`, or else from a title such as `RTT µs` or `rtt_us_p50`,
//! or else from a comment line that begins with `#`. The default is milliseconds. Numbers without any unit are refused
//! if they are all below 1, or if one is above 1,500, because they are unlikely to be milliseconds. Ambiguous input is
//! refused too: the title `Latency (US)`, or `1,234` if no other cell shows whether the comma is a decimal sign.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use quorumbench_node::settings::quoting::brief;

use crate::spec::parsing::error::nearest;
use crate::spec::settings::regions::{Regions, Span, name_of};
use crate::text::{folded, ip_address, joined};

mod cells;
#[cfg(test)]
mod tests;
mod times;
mod titles;

use cells::{Cell, CellKind};
use times::{Notation, Titles};
use titles::unit_ns;

/// A table of round trips.
#[derive(Debug, Default)]
pub(in crate::spec) struct Matrix {
    rows: Vec<Vec<Cell>>,
    comments: Vec<Cell>,
    /// Titles of the columns of numbers that are not read.
    unread: HashSet<String>,
    entries: Vec<Entry>,
    /// The columns of the two regions, if each row is a pair.
    pair_columns: Option<[usize; 2]>,
    /// Regions in the order of first mention.
    names: Vec<String>,
    /// Indices of the regions by their folded names.
    indices: HashMap<String, usize>,
}

/// A cell between two regions.
#[derive(Clone, Copy, Debug)]
struct Entry {
    ends: [usize; 2],
    row: usize,
    column: usize,
}

impl Matrix {
    pub(in crate::spec) fn parse(text: &str) -> Result<Self, String> {
        let rows = cells::rows(text);
        let (names, times) = column_kinds(&rows);
        let Some(&labels) = names.first().filter(|_| !times.is_empty()) else { return Err(NO_TABLE.into()) };
        let mut matrix = Self { comments: cells::comments(text), ..Self::default() };
        let known: HashSet<String> = rows
            .iter()
            .filter(|row| has_times(row))
            .filter_map(|row| Some(folded(&label(row.get(labels)?)?)))
            .collect();
        let is_known = |cell: &Cell| label(cell).is_some_and(|name| known.contains(&folded(&name)));
        let is_head = |row: &Vec<Cell>| !has_times(row) && row.iter().filter(|cell| is_known(cell)).count() > 1;
        if names.len() == 1 || times.len() > 1 && rows.iter().any(is_head) {
            matrix.add_grid(&rows, labels);
            let is_quantity = |name: &String| titles::names_time(name) && !known.contains(&folded(name));
            if !matrix.entries.is_empty() && matrix.entries.iter().all(|it| is_quantity(&matrix.names[it.ends[1]])) {
                return Err("its rows name only one region; give each a `from`, a `to` and a time".into());
            }
        } else {
            matrix.add_pairs(&rows, &names, &times)?;
        }
        if matrix.entries.is_empty() { Err(NO_TABLE.into()) } else { Ok(Self { rows, ..matrix }) }
    }

    /// Adds the cells below each row of names. A file may have several such tables.
    fn add_grid(&mut self, rows: &[Vec<Cell>], labels: usize) {
        // The columns, each with its region.
        let mut head: Vec<(usize, usize)> = Vec::new();
        let mut next_head: Option<&[Cell]> = None;
        for (index, row) in rows.iter().enumerate() {
            let is_named = |cell: &Cell| cell.kind == CellKind::Text;
            if !has_times(row) {
                let is_head =
                    row.iter().skip(labels + 1).any(is_named) || row.iter().filter(|cell| is_named(cell)).count() > 1;
                let is_row = row.get(labels).and_then(label).is_some_and(|name| self.find(&name).is_some());
                next_head = if is_head && !is_row { Some(row) } else { next_head };
                continue;
            }
            let Some(from) = row.get(labels).and_then(label) else { continue };
            if let Some(names) = next_head.take() {
                // A head without a corner begins with a region.
                let first = names.get(labels).and_then(label).map(|name| folded(&name));
                let shift = usize::from(first == Some(folded(&from)) || names.len() + 1 == row.len());
                let columns = (shift..).zip(names).filter(|&(column, _)| column != labels);
                head = columns.filter_map(|(column, cell)| Some((column, self.index(label(cell)?)))).collect();
            }
            if head.is_empty() {
                continue;
            }
            let from = self.index(from);
            let cells = head.iter().take_while(|(column, _)| *column < row.len());
            self.entries.extend(cells.map(|&(column, to)| Entry { ends: [from, to], row: index, column }));
        }
    }

    fn add_pairs(&mut self, rows: &[Vec<Cell>], names: &[usize], times: &[usize]) -> Result<(), String> {
        // Numbers before the names count the rows.
        let mut times = times.to_vec();
        if times.last() > names.first() {
            times.retain(|column| Some(column) > names.first());
        }
        let is_pair = |row: &Vec<Cell>| has_times(row) && row.len() > names[1].max(times[0]);
        let first = rows.iter().position(is_pair).ok_or(NO_TABLE)?;
        let head = rows[..first].iter().rfind(|row| row.len() > names[1]).unwrap_or(&rows[first]);
        let ends = end_columns(head, &rows[first], names);
        let chosen = round_trip_columns(head, &times);
        let several = |columns: &[usize], what: &str| {
            let cells: Vec<_> = columns.iter().filter_map(|&column| head.get(column)).take(3).collect();
            format!("{} may each be {what}", joined(&cells.iter().map(ToString::to_string).collect::<Vec<_>>(), "and"))
        };
        let [a, b] = ends[..] else { return Err(several(names, "a region; title two columns `from` and `to`")) };
        let [column] = chosen[..] else { return Err(several(&times, "the round trip; keep one of these columns")) };
        self.pair_columns = Some([a, b]);
        let unread = times.iter().filter(|&&other| other != column).filter_map(|&other| head.get(other));
        self.unread.extend(unread.map(|cell| cell.text.clone()));
        let is_title =
            |row: &[Cell]| [a, b].iter().all(|&at| row.get(at).map(|it| &it.text) == head.get(at).map(|it| &it.text));
        for (index, row) in rows.iter().enumerate().skip(first).filter(|(_, row)| has_times(row) || !is_title(row)) {
            if let [Some(from), Some(to)] = [a, b].map(|at| row.get(at).and_then(label))
                && column < row.len()
            {
                let ends = [self.index(from), self.index(to)];
                self.entries.push(Entry { ends, row: index, column });
            }
        }
        Ok(())
    }

    fn index(&mut self, name: String) -> usize {
        *self.indices.entry(folded(&name)).or_insert_with(|| {
            self.names.push(name);
            self.names.len() - 1
        })
    }

    pub(in crate::spec) fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the round trips between these regions: of two directions their mean.
    ///
    /// Two directions are an error if they differ by more than a factor of two and by more than 5 ms. One-way delays
    /// are added instead. Without the prefix `one-way:`, a table is refused if its titles say `one-way`, `OWD` or
    /// `RTT/2`.
    pub(in crate::spec) fn pick(&self, names: &[String], span: Span) -> Result<Regions, String> {
        let indices = names.iter().map(|name| self.find(name).ok_or_else(|| self.unknown(name)));
        let picked: HashMap<usize, usize> = indices.collect::<Result<Vec<_>, _>>()?.into_iter().zip(0..).collect();
        let titles = self.titles();
        if span == Span::RoundTrip {
            self.refuse_one_way(&titles)?;
        } else if !titles.own.iter().any(|cell| titles::is_one_way(&cell.text))
            && let Some(cell) = titles.others.iter().find(|cell| titles::is_one_way(&cell.text))
        {
            return Err(format!("{cell} has the one-way delays, but another column of times would be read; keep one"));
        }
        let unit_column = self.unit_column();
        let notation = Notation::of(&self.rows, &titles, unit_column.is_some())?;
        let mut found: BTreeMap<[usize; 2], (Duration, &Cell)> = BTreeMap::new();
        for &Entry { ends, row, column } in &self.entries {
            let cell = &self.rows[row][column];
            let [Some(&a), Some(&b)] = ends.each_ref().map(|end| picked.get(end)) else { continue };
            let row_ns = unit_column.and_then(|column| unit_ns(&self.rows[row].get(column)?.text));
            let time = if cell.kind == CellKind::Blank { Duration::ZERO } else { notation.time(cell, row_ns)? };
            // Zero stands for a pair that was not measured.
            if time.is_zero() {
                continue;
            }
            if let Some((_, other)) = found.insert([a, b], (time, cell)).filter(|(other, _)| *other != time) {
                return Err(format!("{other} and {cell} are both from {} to {}; keep one", names[a], names[b]));
            }
        }
        if let Some(&(time, cell)) = found.values().max_by_key(|(time, _)| *time) {
            notation.check_longest(cell, time)?;
        }
        for (time, _) in found.values_mut() {
            *time = span.round_trip(*time)?;
        }
        Regions::between(names, |a, b| match (found.get(&[a, b]), found.get(&[b, a])) {
            // The two directions of a route may differ by any factor.
            (Some(&(there, _)), Some(&(back, _))) if span == Span::OneWay => {
                let time = (there + back) / 2;
                Ok(Regions::mean(time, time).unwrap_or(time))
            }
            (Some(&(there, one)), Some(&(back, other))) => Regions::mean(there, back).ok_or_else(|| {
                format!("{one} and {other} are the same round trip, and differ more than twofold; keep one")
            }),
            (Some(&(time, _)), None) | (None, Some(&(time, _))) => Ok(Regions::mean(time, time).unwrap_or(time)),
            (None, None) if a == b => Ok(Duration::ZERO),
            (None, None) => Err(self.missing(&names[a], &names[b])),
        })
    }

    fn titles(&self) -> Titles<'_> {
        let mut titles = Titles { comments: self.comments.iter().collect(), ..Titles::default() };
        let with_entries: HashSet<usize> = self.entries.iter().map(|entry| entry.row).collect();
        for (index, row) in self.rows.iter().enumerate() {
            for cell in row.iter().filter(|cell| cell.kind == CellKind::Text) {
                // A unit alone belongs to its row, or is a region such as `us`.
                let is_data =
                    with_entries.contains(&index) || label(cell).is_some_and(|name| self.find(&name).is_some());
                if self.unread.contains(&cell.text) {
                    titles.others.push(cell);
                } else if !is_data
                    || unit_ns(&cell.text).is_none() && titles::units(&cell.text).iter().all(|unit| unit.is_certain)
                {
                    titles.own.push(cell);
                }
            }
        }
        titles
    }

    fn refuse_one_way(&self, titles: &Titles<'_>) -> Result<(), String> {
        let is_prose = |row: &&Vec<Cell>| !has_times(row) && !row.iter().any(|cell| self.unread.contains(&cell.text));
        let lines: Vec<Cell> = self.rows.iter().filter(is_prose).map(|row| cells::whole_line(row)).collect();
        let mut all = titles.own.iter().chain(&titles.comments).copied().chain(&lines);
        match all.find(|cell| titles::is_one_way(&cell.text)) {
            Some(cell) => Err(format!(
                "{cell} refers to one-way delays; if the table has those, write `{}` before the key's value",
                Span::OneWay.prefix()
            )),
            None => Ok(()),
        }
    }

    /// Returns the column with each row's unit: the one that is titled so, or else the first after the times that has one.
    fn unit_column(&self) -> Option<usize> {
        let first = self.entries.first()?;
        let row = &self.rows[first.row];
        let is_region = |cell: &Cell| self.find(&cell.text).is_some_and(|index| first.ends.contains(&index));
        let units: Vec<usize> =
            (0..row.len()).filter(|&at| unit_ns(&row[at].text).is_some() && !is_region(&row[at])).collect();
        let head = self.rows[..first.row].iter().rfind(|row| row.iter().any(|cell| cell.kind == CellKind::Text));
        let by_title = head.and_then(|head| titled(head, &units, &["unit", "units"]).pop());
        by_title.or_else(|| units.into_iter().find(|&at| at > first.column && row[at].text != "US"))
    }

    fn find(&self, name: &str) -> Option<usize> {
        self.indices.get(&folded(name)).copied()
    }

    fn unknown(&self, name: &str) -> String {
        let help = match nearest(name, self.names.iter().map(String::as_str)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("its regions are {:.300}", self.names.join(", ")),
        };
        format!("it has no region `{}`; {help}", brief(name))
    }

    fn missing(&self, a: &str, b: &str) -> String {
        let is_theirs =
            |entry: &&Entry| [[a, b], [b, a]].iter().any(|ends| ends.map(|it| self.find(it)) == entry.ends.map(Some));
        let cell = self.entries.iter().find(is_theirs).map(|entry| &self.rows[entry.row][entry.column]);
        // A row without a time has no entry if it is too short, or was taken for the titles.
        let is_their_row = |row: &&Vec<Cell>| {
            let ends = self.pair_columns.map(|columns| columns.map(|at| self.find(&label(row.get(at)?)?)));
            [[a, b], [b, a]].iter().any(|names| Some(names.map(|name| self.find(name))) == ends)
        };
        let row = || self.rows.iter().find(is_their_row).map(|row| cells::whole_line(row).to_string());
        let only = cell.map(ToString::to_string).or_else(row).map(|found| format!(", only {found}"));
        format!("it has no time between {a} and {b}{}", only.unwrap_or_default())
    }
}

/// Returns the columns that have names in most rows with times, and those that have more times than other text.
fn column_kinds(rows: &[Vec<Cell>]) -> (Vec<usize>, Vec<usize>) {
    let mut counts: BTreeMap<usize, [usize; 2]> = BTreeMap::new();
    let mut all = 0;
    for row in rows.iter().filter(|row| has_times(row)) {
        all += 1;
        for (column, cell) in row.iter().enumerate() {
            let [names, times] = counts.entry(column).or_default();
            *names += usize::from(label(cell).is_some() && (cell.text.len() == 1 || unit_ns(&cell.text).is_none()));
            *times += usize::from(cell.kind == CellKind::Time);
        }
    }
    let columns =
        |is_so: &dyn Fn([usize; 2]) -> bool| counts.iter().filter(|it| is_so(*it.1)).map(|it| *it.0).collect();
    (columns(&|[names, _]| 2 * names > all), columns(&|[names, times]| times > names))
}

fn has_times(row: &[Cell]) -> bool {
    [CellKind::Time, CellKind::Text].iter().all(|&kind| row.iter().any(|cell| cell.kind == kind))
}

/// Returns the region that a cell names. A date names none.
fn label(cell: &Cell) -> Option<String> {
    if cell.kind != CellKind::Text {
        return None;
    } else if let Some(address) = ip_address(&cell.text) {
        return Some(address);
    }
    let unit = titles::units(&cell.text).into_iter().find(|unit| unit.is_certain && unit.at > 0);
    let text = unit.map_or(&*cell.text, |unit| &cell.text[..unit.at]);
    let is_named = text.chars().filter(|&c| c != 'T' && c != 'Z').any(char::is_alphabetic);
    name_of(text).filter(|_| is_named || ["T", "Z"].contains(&text))
}

/// Narrows columns of names down to those of the two regions. Hosts that have both a name and an address go by the name.
fn end_columns(head: &[Cell], row: &[Cell], columns: &[usize]) -> Vec<usize> {
    let by_title = titled(head, columns, &ENDS);
    let is_name = |&column: &usize| row.get(column).is_none_or(|cell| ip_address(&cell.text).is_none());
    let names: Vec<usize> = columns.iter().copied().filter(is_name).collect();
    let choices = [columns.to_vec(), titled(head, &names, &ENDS), by_title, names];
    choices.into_iter().find(|ends| ends.len() == 2).unwrap_or_default()
}

/// Narrows columns of numbers down to those whose titles suggest a typical round trip.
/// A title with median, p50, mean or avg is preferred, and then one with rtt.
fn round_trip_columns(head: &[Cell], columns: &[usize]) -> Vec<usize> {
    let preferences: [fn(&str) -> bool; 3] = [
        |title| !titles::names_other_quantity(title) && !["jitter", "loss"].iter().any(|word| title.contains(word)),
        |title| TYPICAL.iter().any(|word| title.contains(word)),
        |title| ["rtt", "round trip", "round_trip", "round-trip"].iter().any(|word| title.contains(word)),
    ];
    let mut columns = columns.to_vec();
    for prefers in preferences {
        let is_preferred = |&column: &usize| head.get(column).is_some_and(|cell| prefers(&cell.text.to_lowercase()));
        if columns.iter().any(is_preferred) {
            columns.retain(is_preferred);
        }
    }
    columns
}

/// Returns those of the columns whose title has one of the words.
fn titled(head: &[Cell], columns: &[usize], words: &[&str]) -> Vec<usize> {
    let has_word =
        |cell: &Cell| cell.text.to_lowercase().split(|c: char| !c.is_alphanumeric()).any(|it| words.contains(&it));
    columns.iter().copied().filter(|&column| head.get(column).is_some_and(has_word)).collect()
}

const ENDS: [&str; 7] = ["from", "to", "source", "destination", "src", "dst", "target"];
const TYPICAL: [&str; 5] = ["median", "p50", "mean", "avg", "average"];
const NO_TABLE: &str = "it has neither a matrix with regions along both edges, nor rows of two regions and a time";
