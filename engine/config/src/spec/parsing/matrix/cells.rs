//! The cells of a table as people save or paste it: CSV with any delimiter, TSV, Markdown, or aligned columns.

use std::fmt;

use quorumbench_node::settings::quoting::brief;

use super::titles::unit_ns;
use crate::spec::settings::regions::without_exponent;
use crate::text::ip_address;

/// A cell with its place, both counted from 1.
#[derive(Debug)]
pub(super) struct Cell {
    pub(super) text: String,
    pub(super) kind: CellKind,
    line: usize,
    column: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CellKind {
    /// Empty, or a sign for a missing value.
    Blank,
    /// A number, with or without a unit of time.
    Time,
    Text,
}

/// Splits a text into rows, by the delimiter that yields the most times.
pub(super) fn rows(text: &str) -> Vec<Vec<Cell>> {
    let times = |rows: &Vec<Vec<Cell>>| {
        rows.iter().filter(|row| row.len() > 1).flatten().filter(|cell| cell.kind == CellKind::Time).count()
    };
    let changed = |change: fn(&str) -> String| text.lines().map(change).collect::<Vec<_>>().join("\n");
    let markdown = changed(|line| line.trim().trim_start_matches('|').to_owned());
    let delimited = [(text, b','), (text, b';'), (text, b'\t'), (&markdown, b'|')].into_iter();
    let delimited = delimited.filter(|(text, delimiter)| text.as_bytes().contains(delimiter));
    let best = delimited.map(|(text, delimiter)| split(text, delimiter)).max_by_key(times);
    best.filter(|rows| times(rows) > 0).unwrap_or_else(|| split(&changed(aligned), b'\t'))
}

/// Returns the lines that begin with `#`, which are comments or Markdown headings, as one cell each.
pub(super) fn comments(text: &str) -> Vec<Cell> {
    let lines = text.lines().zip(1..).filter(|(text, _)| text.trim_start().starts_with('#'));
    lines.map(|(text, line)| Cell::new(text, line, 1)).collect()
}

/// Joins the cells of a row, since a delimiter may have split a sentence.
pub(super) fn whole_line(row: &[Cell]) -> Cell {
    let texts: Vec<&str> = row.iter().map(|cell| cell.text.as_str()).collect();
    Cell::new(&texts.join(" "), row.first().map_or(1, |cell| cell.line), 1)
}

/// Puts a tab between the words of a line, except before a unit.
fn aligned(line: &str) -> String {
    let word = |word: &str| format!("{}{word}", if unit_ns(word).is_some() && word.len() > 1 { ' ' } else { '\t' });
    line.split_whitespace().map(word).collect::<String>().trim_start().to_owned()
}

fn split(text: &str, delimiter: u8) -> Vec<Vec<Cell>> {
    let mut reader = csv::ReaderBuilder::new();
    reader.has_headers(false).flexible(true).delimiter(delimiter).comment(Some(b'#'));
    let row = |record: csv::StringRecord| {
        let start = record.position()?;
        // A record begins with the empty lines and comments before it.
        let skipped = text.get(start.byte() as usize..)?.lines();
        let line = start.line() as usize + skipped.take_while(|line| line.is_empty() || line.starts_with('#')).count();
        Some(record.iter().zip(1..).map(|(text, column)| Cell::new(text, line, column)).collect())
    };
    reader.from_reader(text.as_bytes()).records().filter_map(|record| row(record.ok()?)).collect()
}

impl Cell {
    fn new(text: &str, line: usize, column: usize) -> Self {
        let is_markup = |c: char| c.is_whitespace() || "*`\"'~=\u{200b}".contains(c);
        let text = text.trim_matches(is_markup);
        let text = without_exponent(text).unwrap_or_else(|| text.into());
        let mut cell = Self { text, kind: CellKind::Text, line, column };
        let (number, unit) = cell.number_and_unit();
        let is_time = number.contains(|c: char| c.is_ascii_digit()) && (unit.is_empty() || unit_ns(unit).is_some());
        let is_missing = MISSING.iter().any(|word| cell.text.eq_ignore_ascii_case(word));
        if is_missing || !cell.text.contains(char::is_alphanumeric) {
            cell.kind = CellKind::Blank;
        } else if is_time && ip_address(&cell.text).is_none() {
            cell.kind = CellKind::Time;
        }
        cell
    }

    /// Splits the text after its digits and their separators.
    pub(super) fn number_and_unit(&self) -> (&str, &str) {
        let end = self.text.find(|c: char| !c.is_ascii_digit() && !c.is_whitespace() && !".,_'".contains(c));
        let (number, unit) = self.text.split_at(end.unwrap_or(self.text.len()));
        (number.trim_end(), unit)
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in line {}, column {}", brief(&self.text), self.line, self.column)
    }
}

const MISSING: [&str; 7] = ["n/a", "#n/a", "na", "nan", "null", "none", "x"];
