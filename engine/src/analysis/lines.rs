//! The labelled lines of an answer, as a terminal, Markdown and `--json` show them. The report draws the same lines.

use std::fmt::Write as _;
use std::ops::Range;

use quorumbench_harness::text::terminal::{fill, visible};
use serde::Serialize;

use super::lists::{grouped, listed};
use super::markdown::escaped;

/// The statements under one label.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Line {
    pub(crate) label: String,
    pub(crate) entries: Vec<Entry>,
    /// A head and rows with the same content as the entries that are a [`Role::Row`]; may be empty.
    pub(super) table: Vec<Vec<String>>,
    /// The number of its first columns that name the rows.
    pub(super) key_columns: usize,
    /// True if a terminal shows those entries in place of the table.
    pub(super) is_inline: bool,
    /// True if the whole line is a [`Role::Detail`].
    pub(super) is_detail: bool,
}

/// One statement.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Entry {
    /// The axis or the place that it is about; may be empty.
    pub(super) key: String,
    pub(super) text: String,
    pub(super) role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    Main,
    /// One of a list, of which a terminal shows only the first.
    Item,
    /// A row of the table, for a medium that cannot draw it.
    Row,
    /// A terminal leaves it out, and the report folds it.
    Detail,
    /// Arguments to paste, which are never wrapped.
    Command,
}

impl Entry {
    pub(crate) fn new(role: Role, text: impl AsRef<str>) -> Self {
        Self { key: String::new(), text: visible(text.as_ref()), role }
    }

    pub(crate) fn main(text: impl AsRef<str>) -> Self {
        Self::new(Role::Main, text)
    }

    pub(super) fn about(self, key: &str) -> Self {
        Self { key: visible(key), ..self }
    }

    /// Wraps the text, and keeps each number with its unit.
    fn wrapped(&self, width: usize) -> Vec<String> {
        if self.role == Role::Command {
            return vec![self.text.clone()];
        }
        let mut words: Vec<String> = Vec::new();
        for word in self.text.split(' ') {
            match words.last_mut() {
                Some(last) if UNITS.contains(&word.trim_end_matches(|c| ",.;:)*".contains(c))) => {
                    *last = format!("{last} {word}");
                }
                _ => words.push(word.into()),
            }
        }
        fill(words.iter().map(String::as_str), " ", 0, width, "  ").lines().map(str::to_owned).collect()
    }

    fn with_key(&self) -> String {
        if self.key.is_empty() { self.text.clone() } else { format!("{}: {}", self.key, self.text) }
    }
}

impl Line {
    pub(crate) fn new(label: &str, entries: impl IntoIterator<Item = Entry>) -> Self {
        Self {
            label: visible(label),
            entries: entries.into_iter().collect(),
            table: Vec::new(),
            key_columns: 1,
            is_inline: false,
            is_detail: false,
        }
    }

    /// Returns the lines of text after the label, for a column of this width.
    fn shortened(&self, width: usize) -> Vec<String> {
        let table = self.fitted_table(width).filter(|_| !self.is_inline).unwrap_or_default();
        let has_table = !table.is_empty();
        let is_shown = |entry: &&Entry| entry.role != Role::Detail && !(has_table && entry.role == Role::Row);
        let shown: Vec<&Entry> = self.entries.iter().filter(is_shown).collect();
        let mut left_out = if has_table { self.table.len().saturating_sub(MAX_ROWS + 1) } else { 0 };
        let key_width = shown.iter().map(|entry| entry.key.chars().count()).filter(|&key| key <= width / 4).max();
        let mut rows = if has_table { table } else { Vec::new() };
        let mut rows_of_table = 0;
        for (key, mut entries) in grouped(shown, |entry| entry.key.clone()) {
            let (count, mut items) = (entries.len(), 0);
            entries.retain(|entry| {
                let seen = if entry.role == Role::Row { &mut rows_of_table } else { &mut items };
                *seen += usize::from(matches!(entry.role, Role::Item | Role::Row));
                *seen <= MAX_ITEMS || entry.role == Role::Main
            });
            left_out += count - entries.len();
            let indent = match key.chars().count() {
                0 => 0,
                length if length <= width / 4 => key_width.unwrap_or_default() + GAP,
                _ => GAP,
            };
            rows.extend(beside(&key, indent, entries.iter().flat_map(|entry| entry.wrapped(width - indent)).collect()));
        }
        if left_out > 0 {
            rows.push(format!("({left_out} more in the report)"));
        }
        rows
    }

    /// Returns the first rows of the table. Columns that do not fit follow below the others; `None` if not even one fits.
    fn fitted_table(&self, width: usize) -> Option<Vec<String>> {
        let rows = &self.table[..self.table.len().min(MAX_ROWS + 1)];
        let block = |columns: Range<usize>| {
            let row = |cells: &Vec<String>| [&cells[..self.key_columns], &cells[columns.clone()]].concat();
            let lines = aligned(&rows.iter().map(row).collect::<Vec<_>>());
            lines.iter().all(|line| line.chars().count() <= width).then_some(lines)
        };
        let (mut lines, mut first, columns) = (Vec::new(), self.key_columns, rows.first()?.len());
        for _ in 0..MAX_BLOCKS {
            let fitting = (first + 1..=columns).map_while(|end| Some((end, block(first..end)?)));
            let (end, more) = fitting.last()?;
            lines.extend(more);
            if end == columns {
                return Some(lines);
            }
            first = end;
        }
        None
    }
}

/// Formats lines for a terminal of this width. It is the only medium that leaves something out.
pub(crate) fn for_terminal(lines: &[Line], width: usize) -> String {
    let indent = if width >= MIN_WIDTH_FOR_LABELS { LABEL_WIDTH } else { GAP };
    let mut text = String::new();
    for line in lines.iter().filter(|line| !line.is_detail) {
        for row in beside(&line.label, indent, line.shortened(width - indent)) {
            let _ = writeln!(text, "{}", row.trim_end());
        }
    }
    text
}

/// Returns a text for each entry, such as `What matters: replicas: no effect on p50 (within 1 %)`.
pub(crate) fn as_texts(lines: &[Line]) -> Vec<String> {
    let texts =
        |line: &Line| line.entries.iter().map(|it| format!("{}: {}", line.label, it.with_key())).collect::<Vec<_>>();
    lines.iter().flat_map(texts).collect()
}

/// Formats lines in GitHub's Markdown.
pub(super) fn as_markdown(lines: &[Line]) -> String {
    let mut text = String::new();
    for line in lines {
        let _ = writeln!(text, "**{}**\n", escaped(&line.label));
        text += &markdown_table(&line.table);
        let entries = line.entries.iter().filter(|entry| line.table.is_empty() || entry.role != Role::Row);
        let list = listed(entries, |entry| format!("- {}\n", escaped(&entry.with_key())), "");
        if !list.is_empty() {
            let _ = writeln!(text, "{list}");
        }
    }
    text
}

/// Formats a head and its rows, with an empty line after them.
pub(super) fn markdown_table(table: &[Vec<String>]) -> String {
    let Some((head, rows)) = table.split_first() else { return String::new() };
    let row = |cells: &Vec<String>| format!("| {} |\n", listed(cells, |cell| escaped(cell), " | "));
    format!("{}{}|\n{}\n", row(head), "|--:".repeat(head.len()), listed(rows, row, ""))
}

/// Indents rows, and puts `head` before the first; or above it, if it is too long.
fn beside(head: &str, indent: usize, mut rows: Vec<String>) -> Vec<String> {
    if !rows.is_empty() && !head.is_empty() && head.chars().count() >= indent {
        rows.insert(0, String::new());
    }
    rows.iter().enumerate().map(|(index, row)| format!("{:indent$}{row}", if index == 0 { head } else { "" })).collect()
}

/// Aligns the first column of a table to the left, and the others to the right.
fn aligned(table: &[Vec<String>]) -> Vec<String> {
    let width = |column: usize| table.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..table.first().map_or(0, Vec::len)).map(width).collect();
    let cell = |(column, (text, &width)): (usize, (&String, &usize))| {
        if column == 0 { format!("{text:width$}") } else { format!("{text:>width$}") }
    };
    table.iter().map(|row| listed(row.iter().zip(&widths).enumerate(), cell, "  ")).collect()
}

/// Most items of one list in a terminal.
const MAX_ITEMS: usize = 5;
const MAX_ROWS: usize = 9;
/// Most parts into which a wide table is divided.
const MAX_BLOCKS: usize = 4;
const UNITS: [&str; 8] = ["%", "ns", "us", "ms", "s", "B", "kB", "MB"];
const LABEL_WIDTH: usize = 16;
const GAP: usize = 2;
/// In a narrower terminal, a label has a line of its own.
const MIN_WIDTH_FOR_LABELS: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Vec<Line> {
        let item = |number: usize| Entry::new(Role::Item, format!("item {number}")).about("axis");
        let entries = [Entry::main("the first takes 20 ms, and the second takes up to 120 ms").about("axis")];
        let detail = Entry::new(Role::Detail, "a detail").about("other");
        vec![Line::new("What matters", entries.into_iter().chain((1..=7).map(item)).chain([detail]))]
    }

    #[test]
    fn only_a_terminal_shortens_and_it_says_so() {
        let shown = for_terminal(&example(), 75);
        let first =
            "What matters    axis  the first takes 20 ms, and the second takes up to\n                        120 ms\n";
        assert!(
            shown.starts_with(first) && shown.ends_with("item 5\n                (2 more in the report)\n"),
            "{shown}"
        );
        assert_eq!(as_texts(&example()).len(), 9);
        assert!(as_markdown(&example()).ends_with("- axis: item 7\n- other: a detail\n\n"));
    }

    #[test]
    fn lines_fit_any_terminal() {
        for width in 40..100 {
            assert!(for_terminal(&example(), width).lines().all(|line| line.chars().count() <= width), "{width}");
        }
    }

    #[test]
    fn users_text_stays_text() {
        let lines = [Line::new("p50", [Entry::main("<b>\u{1b}[31m").about("a|b")])];
        assert_eq!(for_terminal(&lines, 80), "p50             a|b  <b>\\u{1b}[31m\n");
        assert!(as_markdown(&lines).contains("- a&#124;b: &lt;b&gt;"));
    }
}
