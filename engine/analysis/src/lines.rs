//! The labelled lines of an answer, as a terminal, Markdown and `--json` show them. The report draws the same lines.

use std::fmt::Write as _;

use quorumbench_config::text::terminal::{self, Column, fill, visible};
use serde::Serialize;

use super::lists::listed;
use super::markdown::escaped;

/// The statements under one label.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    pub label: String,
    pub entries: Vec<Entry>,
    /// A head and rows; may be empty. A line with a table has its notes as entries, and no text for scripts.
    pub(super) table: Vec<Vec<String>>,
    /// The number of its first columns that name the rows.
    pub(super) key_columns: usize,
    /// True if the whole line is a [`Role::Detail`].
    pub(super) is_detail: bool,
}

/// One statement.
#[derive(Clone, Debug, Serialize)]
pub struct Entry {
    /// The axis or the place that it is about; may be empty.
    pub(super) key: String,
    pub(super) text: String,
    pub(super) role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Main,
    /// One of a list, of which a terminal shows only the first.
    Item,
    /// Values that a table has, as text for scripts.
    Row,
    /// A terminal shows it with `--verbose`, and the report folds it.
    Detail,
    /// The gist of some details, for a medium that hides them.
    Summary,
    /// Arguments to paste, which are never wrapped.
    Command,
}

impl Entry {
    pub fn new(role: Role, text: impl AsRef<str>) -> Self {
        Self { key: String::new(), text: visible(text.as_ref()), role }
    }

    pub fn main(text: impl AsRef<str>) -> Self {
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
        for word in self.with_key().split(' ') {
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
    pub fn new(label: &str, entries: impl IntoIterator<Item = Entry>) -> Self {
        Self {
            label: visible(label),
            entries: entries.into_iter().collect(),
            table: Vec::new(),
            key_columns: 1,
            is_detail: false,
        }
    }

    /// Returns the lines of text after the label, for a column of this width.
    fn wrapped(&self, width: usize, is_verbose: bool) -> Vec<String> {
        let mut shown = self.shown(is_verbose);
        let (count, mut items) = (shown.len(), 0);
        shown.retain(|entry| {
            items += usize::from(entry.role == Role::Item);
            is_verbose || entry.role != Role::Item || items <= MAX_ITEMS
        });
        let left_out = count - shown.len();
        let mut rows: Vec<String> = shown.iter().flat_map(|entry| entry.wrapped(width)).collect();
        rows.extend((left_out > 0).then(|| format!("({left_out} more with --verbose)")));
        rows
    }

    /// Returns the entries for a reader, who gets either the details or their summary.
    fn shown(&self, has_details: bool) -> Vec<&Entry> {
        let hidden = if has_details { Role::Summary } else { Role::Detail };
        self.entries.iter().filter(|entry| entry.role != hidden && entry.role != Role::Row).collect()
    }

    fn drawn_table(&self, width: usize) -> Option<String> {
        let (head, rows) = self.table.split_first()?;
        let column = |(index, title): (usize, &String)| {
            let cells = rows.iter().map(|row| row[index].clone());
            if index < self.key_columns { Column::names(title, cells) } else { Column::numbers(title, 0, cells) }
        };
        Some(terminal::table(head.iter().enumerate().map(column).collect(), width))
    }
}

/// Formats lines for a terminal of this width.
pub fn for_terminal(lines: &[Line], width: usize, is_verbose: bool) -> String {
    let mut lines: Vec<&Line> = lines.iter().filter(|line| is_verbose || !line.is_detail).collect();
    lines.retain(|line| !line.table.is_empty() || !line.shown(is_verbose).is_empty());
    let labels = lines.iter().filter(|line| line.table.is_empty()).map(|line| line.label.chars().count() + GAP);
    let widest = labels.filter(|&label| label <= MAX_LABEL_WIDTH && width >= MIN_WIDTH_FOR_LABELS).max();
    let indent = widest.unwrap_or(GAP);
    let mut text = String::new();
    for line in lines {
        if let Some(table) = line.drawn_table(width) {
            let gap = if text.is_empty() || text.ends_with("\n\n") { "" } else { "\n" };
            let notes = listed(line.wrapped(width - 1, is_verbose), |note| format!(" {note}\n"), "");
            let _ = writeln!(text, "{gap}{table}\n{notes}");
            continue;
        }
        for row in beside(&line.label, indent, line.wrapped(width - indent, is_verbose)) {
            let _ = writeln!(text, "{}", row.trim_end());
        }
    }
    text
}

/// Returns a text for each statement, such as `What matters: replicas: no effect on p50 (within 1 %)`.
pub fn as_texts(lines: &[Line]) -> Vec<String> {
    let mut texts = Vec::new();
    for line in lines.iter().filter(|line| line.table.is_empty()) {
        let entries = line.entries.iter().filter(|entry| entry.role != Role::Summary);
        texts.extend(entries.map(|entry| format!("{}: {}", line.label, entry.with_key())));
    }
    texts
}

/// Formats lines in GitHub's Markdown.
pub(super) fn as_markdown(lines: &[Line]) -> String {
    let mut text = String::new();
    for line in lines {
        let list = listed(line.shown(true), |entry| format!("- {}\n", escaped(&entry.with_key())), "");
        let body = markdown_table(&line.table) + &list;
        if !body.is_empty() {
            let _ = writeln!(text, "**{}**\n\n{}\n", escaped(&line.label), body.trim_end());
        }
    }
    text
}

/// Formats a head and its rows, with an empty line after them.
fn markdown_table(table: &[Vec<String>]) -> String {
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

/// Most items of one list in a terminal.
const MAX_ITEMS: usize = 5;
const UNITS: [&str; 8] = ["%", "ns", "us", "ms", "s", "B", "kB", "MB"];
/// A longer label has a line of its own.
const MAX_LABEL_WIDTH: usize = 18;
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
        let shown = for_terminal(&example(), 75, false);
        let first = "What matters  axis: the first takes 20 ms, and the second takes up to\n                120 ms\n";
        assert!(
            shown.starts_with(first) && shown.ends_with("item 5\n              (2 more with --verbose)\n"),
            "{shown}"
        );
        assert!(for_terminal(&example(), 75, true).ends_with("item 7\n              other: a detail\n"));
        assert_eq!(as_texts(&example()).len(), 9);
        assert!(as_markdown(&example()).ends_with("- axis: item 7\n- other: a detail\n\n"));
    }

    #[test]
    fn lines_fit_any_terminal() {
        for width in 40..100 {
            assert!(
                for_terminal(&example(), width, false).lines().all(|line| line.chars().count() <= width),
                "{width}"
            );
        }
    }

    #[test]
    fn users_text_stays_text() {
        let lines = [Line::new("p50", [Entry::main("<b>\u{1b}[31m").about("a|b")])];
        assert_eq!(for_terminal(&lines, 80, false), "p50  a|b: <b>\\u{1b}[31m\n");
        assert!(as_markdown(&lines).contains("- a&#124;b: &lt;b&gt;"));
    }
}
