//! Text that fits a terminal: its width, lines wrapped between words, and tables that drop their least important columns.

use std::env;
use std::fmt::Write as _;
use std::ops::Range;

use comfy_table::{Cell, CellAlignment, ColumnConstraint, ContentArrangement, LineStyle, Table, TableStyle, Width};
use textwrap::core::Word;
use textwrap::wrap_algorithms::wrap_first_fit;

/// Assumed width without a terminal, as in a CI log.
pub(crate) const USUAL_WIDTH: usize = 80;
/// Smallest width that text is fitted to.
const MIN_WIDTH: usize = 40;

/// Returns the width for text: the variable `COLUMNS` if set, else the terminal's width.
pub fn width() -> usize {
    let set = env::var("COLUMNS").ok().and_then(|columns| columns.trim().parse().ok());
    let of_terminal = || terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
    set.or_else(of_terminal).filter(|&width| width > 0).unwrap_or(USUAL_WIDTH).max(MIN_WIDTH)
}

/// Returns the width for lines that programs may read, too. Without a terminal they stay whole, unless `COLUMNS` is set.
pub fn line_width(is_terminal: bool) -> usize {
    if is_terminal || env::var_os("COLUMNS").is_some() { width() } else { usize::MAX }
}

/// Wraps `text` between words into lines of at most `width` columns. Lines after the first begin with `indent`. Longer
/// words, such as paths, stay whole.
pub fn wrap(text: &str, width: usize, indent: &str) -> String {
    // Leading spaces are the indentation of the first line.
    let (begin, text) = text.split_at(text.len() - text.trim_start().len());
    begin.to_owned() + &fill(text.split(' '), " ", begin.len(), width, indent)
}

/// Joins pieces with `between` into lines of at most `width` columns, of which the first line has already used `used`. Later
/// lines begin with `indent`. Pieces are never broken.
pub fn fill<'a>(
    pieces: impl IntoIterator<Item = &'a str>,
    between: &str,
    used: usize,
    width: usize,
    indent: &str,
) -> String {
    let words: Vec<Word<'_>> =
        pieces.into_iter().map(|piece| Word { whitespace: between, ..Word::from(piece) }).collect();
    let widths = [used, indent.len()].map(|taken| width.saturating_sub(taken) as f64);
    let line = |words: &[Word<'_>]| words.iter().map(|word| word.word).collect::<Vec<_>>().join(between);
    wrap_first_fit(&words, &widths).into_iter().map(line).collect::<Vec<_>>().join(&format!("\n{indent}"))
}

/// A column of a table.
#[derive(Clone, Debug)]
pub struct Column {
    pub title: String,
    pub cells: Vec<String>,
    /// Aligns the column to the right, as is usual for figures.
    pub is_metric: bool,
    /// Order in which columns are dropped when space is short: the highest rank first, and never rank 0.
    pub rank: u8,
}

impl Column {
    /// Creates a column that names the rows, and is never dropped.
    pub fn names(title: &str, cells: impl IntoIterator<Item = String>) -> Self {
        Self { is_metric: false, ..Self::numbers(title, 0, cells) }
    }

    pub fn numbers(title: &str, rank: u8, cells: impl IntoIterator<Item = String>) -> Self {
        Self { title: title.to_owned(), cells: cells.into_iter().collect(), is_metric: true, rank }
    }

    /// Returns whether every cell is empty.
    pub fn is_empty(&self) -> bool {
        self.cells.iter().all(String::is_empty)
    }

    /// Returns the width below which a figure or a word would break, with the space before it.
    fn min_width(&self) -> usize {
        let title = self.folded_to(0);
        let cells: Vec<String> = self.cells.iter().map(|cell| visible(cell)).collect();
        let pieces = cells.iter().flat_map(|cell| cell.split(|c| c == ' ' && !self.is_metric));
        pieces.chain(title.lines()).map(|piece| piece.chars().count()).max().unwrap_or_default() + 1
    }

    /// The title on a single line, unless it is long.
    fn title(&self) -> String {
        if self.title.len() > MAX_TITLE { self.folded_to(MIN_FOLD) } else { visible(&self.title) }
    }

    /// The same, but a key's name stays whole.
    fn whole_title(&self) -> String {
        if self.title.contains(' ') { self.title() } else { visible(&self.title) }
    }

    /// The title, wrapped after `_` and spaces if it is wider than the cells and than `least`.
    fn folded_to(&self, least: usize) -> String {
        let widest = self.cells.iter().map(|cell| cell.chars().count()).fold(least, usize::max);
        let title = visible(&self.title);
        let parts: Vec<Word<'_>> = title.split_inclusive(['_', ' ']).map(Word::from).collect();
        let line = |parts: &[Word<'_>]| parts.iter().flat_map(|part| [part.word, part.whitespace]).collect::<String>();
        let lines: Vec<String> = wrap_first_fit(&parts, &[widest as f64]).into_iter().map(line).collect();
        lines.iter().map(|line| line.trim_end()).collect::<Vec<_>>().join("\n")
    }
}

/// Draws a table. Columns of the highest ranks are dropped if it exceeds `width`, and their titles are listed below it.
pub fn table(columns: Vec<Column>, width: usize) -> String {
    fitted(columns, width).0
}

/// Draws a [`table`], and returns the index of each column that it shows.
pub fn fitted(mut columns: Vec<Column>, width: usize) -> (String, Vec<usize>) {
    let mut shown: Vec<usize> = (0..columns.len()).collect();
    let mut left_out = Vec::new();
    loop {
        let table = drawn(&columns, Column::title);
        let ranked = columns.iter().enumerate().filter(|(_, column)| column.rank > 0);
        let last = ranked.max_by_key(|(at, column)| (column.rank, *at)).map(|(at, _)| at);
        // Names can become headings, but figures need their columns.
        let metrics = || columns.iter().enumerate().filter(|(_, column)| column.is_metric);
        let lack_room = metrics().map(|(_, column)| column.min_width()).sum::<usize>() > width;
        let last = last.or_else(|| metrics().skip(1).last().filter(|_| lack_room).map(|(at, _)| at));
        let fits = width_of(&table) <= width;
        let Some(last) = last.filter(|_| !fits) else {
            let mut tables = [drawn(&columns, Column::whole_title), table].into_iter();
            let fitting = tables.find(|table| width_of(table) <= width);
            let mut text = fitting.map_or_else(|| squeezed(&columns, width), |table| table.trim_fmt());
            if !left_out.is_empty() {
                left_out.reverse();
                left_out.dedup();
                let more = format!(" wider terminals also show {}", left_out.join(", "));
                text = format!("{text}\n{}", wrap(&more, width, " "));
            }
            return (text, shown);
        };
        shown.remove(last);
        left_out.push(columns.remove(last).title);
    }
}

/// Returns whether the columns that are never dropped fit into `width`.
pub fn fits(columns: &[Column], width: usize) -> bool {
    let kept: Vec<Column> = columns.iter().filter(|column| column.rank == 0).cloned().collect();
    width_of(&drawn(&kept, Column::title)) <= width
}

fn width_of(table: &Table) -> usize {
    table.column_max_content_widths().iter().map(|&width| usize::from(width) + PADDING).sum()
}

/// Draws a table that is too wide although no column may be dropped. Columns get a single space between them, and titles and
/// texts are wrapped between words. If that is not enough, the first names become headings above their rows.
fn squeezed(columns: &[Column], width: usize) -> String {
    let names = columns[..columns.len() - 1].iter().take_while(|column| !column.is_metric).count();
    let fits_from = |&first: &usize| columns[first..].iter().map(Column::min_width).sum::<usize>() <= width;
    let (headings, columns) = columns.split_at((0..names).find(fits_from).unwrap_or(names));
    let draw = |rows: Range<usize>| {
        let part = |column: &Column| Column { cells: column.cells[rows.clone()].to_vec(), ..column.clone() };
        let title = |column: &Column| Column { title: column.folded_to(0), ..part(column) };
        let mut table = drawn(&columns.iter().map(title).collect::<Vec<_>>(), |column| column.title.clone());
        for (drawn, column) in table.column_iter_mut().zip(columns) {
            let least = Width::Fixed(u16::try_from(column.min_width()).unwrap_or(u16::MAX));
            drawn.set_padding((1, 0)).set_constraint(ColumnConstraint::LowerBoundary(least));
        }
        table.set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(u16::try_from(width).unwrap_or(u16::MAX)).trim_fmt()
    };
    let rows = columns[0].cells.len();
    if headings.is_empty() {
        return draw(0..rows);
    }
    let heading = |row: usize| {
        let named = headings.iter().filter(|column| !column.cells[row].is_empty());
        visible(&named.map(|column| format!("{}={}", column.title, column.cells[row])).collect::<Vec<_>>().join(", "))
    };
    // A row without any name only separates others.
    let rows: Vec<usize> = (0..rows).filter(|&row| columns.iter().any(|it| !it.cells[row].is_empty())).collect();
    let block = |alike: &[usize]| {
        format!("{}\n{}", wrap(&(heading(alike[0]) + ":"), width, "  "), draw(alike[0]..alike[alike.len() - 1] + 1))
    };
    rows.chunk_by(|&one, &next| heading(one) == heading(next)).map(block).collect::<Vec<_>>().join("\n")
}

/// Longest title that stays on one line while there is room.
const MAX_TITLE: usize = 12;
/// Narrowest that a longer title is folded while there is room.
const MIN_FOLD: usize = 10;

/// Number of spaces around each cell.
const PADDING: usize = 2;

const STYLE: TableStyle = TableStyle::new().header_separator(LineStyle::none().fill('─'));

fn drawn(columns: &[Column], title: fn(&Column) -> String) -> Table {
    let mut table = Table::new();
    table.load_style(STYLE);
    let cell = |column: &Column, text: &str| {
        let alignment = if column.is_metric { CellAlignment::Right } else { CellAlignment::Left };
        Cell::new(text).set_alignment(alignment)
    };
    table.set_header(columns.iter().map(|column| cell(column, &title(column))).collect::<Vec<_>>());
    for row in 0..columns.first().map_or(0, |column| column.cells.len()) {
        table.add_row(columns.iter().map(|column| cell(column, &visible(&column.cells[row]))).collect::<Vec<_>>());
    }
    table
}

/// Escapes control characters as Rust does, because paths may contain them.
///
/// `export` escapes them only when it writes to a terminal. The standard error of a measured program is passed through
/// unchanged.
pub fn visible(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() }).collect()
}

/// Escapes the control characters that a terminal would obey, and keeps tabs and line ends. Those that a JSON string may hold
/// are escaped as JSON does, so that a document keeps its meaning. Also escapes the workflow commands that a runner of
/// GitHub Actions would obey: `::name` at the start of a line, and `##[name]` anywhere.
pub fn harmless(text: &str) -> String {
    let mut harmless = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\n' | '\t' => harmless.push(c),
            ':' if is_workflow_command(text, at) => harmless.push_str("\\:"),
            '[' if text[..at].ends_with("##") => harmless.push_str("\\u005b"),
            '\r' if text[at..].starts_with("\r\n") => harmless.push(c),
            '\0'..' ' => harmless.extend(c.escape_default()),
            _ if c.is_control() => _ = write!(harmless, "\\u{:04x}", u32::from(c)),
            _ => harmless.push(c),
        }
    }
    harmless
}

fn is_workflow_command(text: &str, at: usize) -> bool {
    text[at..].strip_prefix("::").is_some_and(|name| name.starts_with(char::is_alphabetic))
        && text[..at].chars().rev().take_while(|&c| c != '\n').all(char::is_whitespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(title: &str, cell: &str, rank: u8) -> Column {
        Column { title: title.into(), cells: vec![cell.into(); 2], is_metric: rank > 0, rank }
    }

    #[test]
    fn text_breaks_between_words_only() {
        let text = "  a command that waits for a/very/long/path/indeed to be written";
        let lines = ["  a command that", "    waits for", "    a/very/long/path/indeed", "    to be written"];
        assert_eq!(wrap(text, 18, "    "), lines.join("\n"));
        assert_eq!(wrap("", 10, " "), "");
    }

    #[test]
    fn columns_of_least_importance_make_room() {
        let columns = vec![column("protocol", "raft", 0), column("p99.9", "1.00 ms", 2), column("p50", "81.2 us", 1)];
        let whole = " protocol    p99.9      p50 \n────────────────────────────\n raft      1.00 ms  81.2 us \n raft      1.00 ms  81.2 us ";
        let trimmed = |text: &str| text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
        assert_eq!(trimmed(&table(columns.clone(), 28)), trimmed(whole));
        let narrow = table(columns, 27);
        assert!(narrow.starts_with(" protocol      p50") && narrow.contains("81.2 us"), "{narrow}");
        assert!(narrow.ends_with("\n wider terminals also show\n p99.9") && !narrow.contains("1.00 ms"), "{narrow}");
    }

    #[test]
    fn a_table_fits_where_no_column_can_be_left_out() {
        let columns = vec![
            column("avoid_back_propagation", "true", 0),
            column("transport", "tokio-tcp", 0),
            Column { is_metric: true, ..column("last round", "14.5 \u{b1}4.9", 0) },
        ];
        let title = table(columns.clone(), 40);
        assert!(title.contains(" avoid_") && title.contains(" propagation"), "{title}");
        assert!(table(columns.clone(), 60).contains("avoid_back_propagation"));
        // Fewer columns could not hold the longest name, which is never broken.
        for width in [28, 30, 40] {
            let table = table(columns.clone(), width);
            assert!(table.lines().all(|line| line.chars().count() <= width), "{table}");
        }
    }

    #[test]
    fn no_width_breaks_a_name_or_a_number() {
        let names = [("commit_notice", "piggyback"), ("protocol", "multipaxos"), ("transport", "tokio-tcp")];
        let metrics = [("commands/s", "43,600,000 \u{b1}3 %"), ("p99", "1.00 ms")];
        let metrics = metrics.map(|(title, cell)| Column { is_metric: true, ..column(title, cell, 0) });
        let columns = [&names.map(|(title, cell)| column(title, cell, 0))[..], &metrics].concat();
        for width in MIN_WIDTH..100 {
            let table = table(columns.clone(), width);
            assert!(columns.iter().all(|column| table.contains(&column.cells[0])), "{table}");
            assert!(table.lines().all(|line| line.chars().count() <= width), "{table}");
        }
    }

    #[test]
    fn harmless_text_keeps_its_layout_and_json_its_meaning() {
        assert_eq!(harmless("a\tb\r\n\u{1b}[2J\rc\u{7}\n"), "a\tb\r\n\\u{1b}[2J\\rc\\u{7}\n");
        let value = serde_json::json!("\u{1b}\u{7f}\\\u{9b}2J");
        let shown = harmless(&value.to_string());
        assert!(!shown.contains(char::is_control), "{shown:?}");
        assert_eq!(serde_json::from_str(&shown).ok(), Some(value));
    }

    #[test]
    fn control_characters_are_written_out() {
        let table = table(vec![column("path", "a\u{1b}[2Jb\n", 0)], 80);
        assert!(table.contains("a\\u{1b}[2Jb\\n") && !table.contains('\u{1b}'), "{table}");
    }
}
