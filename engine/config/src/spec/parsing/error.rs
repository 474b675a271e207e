//! Errors in a config, with their place, in the style of rustc.

use std::error::Error;
use std::fmt;
use std::ops::Range;

use quorumbench_node::settings::quoting::{WORD_CHARS, kind_of_invisible, printable};

use crate::sorting::SharedSort;
use crate::spec::parsing::logins::first_hidden;

/// A mistake in a config or an override, with its place and a suggested correction.
///
/// Displayed as `file:line:column: message; help`, followed by the source line with carets below the place.
/// Further mistakes of the same config follow, each after `error: `.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpecError {
    /// The file, or the override (`--set key=value`).
    pub file: String,
    /// The line, from 1.
    pub line: usize,
    /// The column in characters, from 1.
    pub column: usize,
    /// The full name of the key concerned, if any.
    pub key: Option<String>,
    /// Description of the mistake.
    pub message: String,
    /// Suggested correction.
    pub help: Option<String>,
    /// Boxed because results carry errors by value.
    details: Box<ErrorDetails>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ErrorDetails {
    /// Source line and the part to underline; `None` without text.
    excerpt: Option<Excerpt>,
    further: Vec<SpecError>,
}

/// The mistakes of a config so far.
#[derive(Debug, Default)]
pub(in crate::spec) struct Mistakes(Vec<SpecError>);

impl Mistakes {
    /// Fails with the first few of some errors, if there are any.
    pub(in crate::spec) fn all(errors: impl Iterator<Item = SpecError>) -> Result<(), SpecError> {
        let mut errors = errors.take(MAX_MISTAKES);
        let Some(mut first) = errors.next() else { return Ok(()) };
        first.details.further = errors.collect();
        Err(first)
    }

    /// Returns the value, or keeps the error. Finding an error's place takes a pass over the text, so `read` is skipped once
    /// there are enough.
    pub(in crate::spec) fn keep<T>(&mut self, read: impl FnOnce() -> Result<T, SpecError>) -> Option<T> {
        (self.0.len() < MAX_MISTAKES).then(read)?.map_err(|error| self.0.push(error)).ok()
    }

    /// Keeps an error about several keys, unless it names one that an earlier error is about, and may so follow from that.
    /// Returns whether it did.
    pub(in crate::spec) fn keep_if_new(&mut self, error: SpecError) -> bool {
        let mut named = error.message.split('`').skip(1).step_by(2).chain(error.key.as_deref());
        let is_new =
            self.0.len() < MAX_MISTAKES && !named.any(|key| self.0.iter().any(|earlier| earlier.concerns(key)));
        self.0.extend(is_new.then_some(error));
        is_new
    }

    /// Returns whether a whole table, the key of a `workload` that sets others, or what follows the last mistake, was left unread.
    pub(in crate::spec) fn hide_settings(&self, workload: &str) -> bool {
        let has_many_keys = |key: &String| !key.contains('.') || key == workload;
        self.0.len() == MAX_MISTAKES || self.0.iter().any(|error| error.key.as_ref().is_none_or(has_many_keys))
    }

    pub(in crate::spec) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns one error with all mistakes: those of the file in their order, and then those of the overrides.
    pub(in crate::spec) fn into_error(mut self, file: &str) -> SpecError {
        let further: Vec<_> = self.0.iter_mut().flat_map(|error| std::mem::take(&mut error.details.further)).collect();
        self.0.extend(further);
        self.0
            .shared_sort_by_key(|error| if error.file == file { (error.line, error.column) } else { (usize::MAX, 0) });
        let mut first = self.0.remove(0);
        first.details.further = self.0;
        first
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Excerpt {
    line: String,
    indent: usize,
    width: usize,
}

impl SpecError {
    /// Creates the error for a file that cannot be read.
    pub(in crate::spec) fn unreadable(file: String, why: &std::io::Error) -> Self {
        let message = format!("cannot read the config: {why}");
        Self { file, line: 1, column: 1, key: None, message, help: None, details: Box::default() }
    }

    /// Returns whether the mistake is in this key, or suggests it for a misspelt one.
    fn concerns(&self, key: &str) -> bool {
        self.key.as_deref() == Some(key)
            || self.help.as_ref().is_some_and(|help| *help == format!("did you mean `{key}`?"))
    }
}

impl Error for SpecError {}

impl fmt::Display for SpecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.message)?;
        if let Some(help) = &self.help {
            write!(f, "; {help}")?;
        }
        if let Some(Excerpt { line, indent, width }) = &self.details.excerpt {
            let number = self.line.to_string();
            let gutter = " ".repeat(number.len());
            write!(f, "\n{gutter} |\n{number} | {line}\n{gutter} | {}{}", " ".repeat(*indent), "^".repeat(*width))?;
        }
        self.details.further.iter().try_for_each(|error| write!(f, "\nerror: {error}"))
    }
}

/// An error message and a suggestion, not yet tied to a place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Complaint {
    pub(in crate::spec) message: String,
    pub(in crate::spec) help: Option<String>,
}

impl Complaint {
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), help: None }
    }

    #[must_use]
    pub fn help(self, help: impl Into<String>) -> Self {
        Self { help: Some(help.into()), ..self }
    }
}

/// A text with settings: a file or an override.
#[derive(Clone, Debug)]
pub struct Source<'a> {
    pub file: String,
    pub text: &'a str,
}

impl Source<'_> {
    /// Creates the error at this range of bytes. Its excerpt ends before a value that may hold a login.
    pub fn error(&self, at: &Range<usize>, key: Option<String>, complaint: Complaint) -> SpecError {
        let start = self.boundary(at.start);
        let end = self.boundary(at.end.max(start));
        let line_start = self.text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line = self.text[line_start..].lines().next().unwrap_or("");
        let before = self.text[line_start..start].chars().count();
        let width = self.text[start..end].lines().next().unwrap_or("").chars().count();
        let excerpt = match first_hidden(self.text, &(line_start..line_start + line.len()), &(start..end)) {
            Some(hidden) => {
                let shown = &self.text[line_start..hidden];
                Excerpt::new(&format!("{shown}..."), before.min(shown.chars().count()), width)
            }
            None => Excerpt::new(line, before, width),
        };
        let invisible = invisible(&self.text[start..]).filter(|&(at, _)| start + at <= end);
        let invisible = invisible.map(|(_, name)| format!("there is {name}, which editors do not show: delete it"));
        SpecError {
            file: self.file.clone(),
            line: self.text[..start].matches('\n').count() + 1,
            column: before + 1,
            key,
            message: complaint.message,
            help: invisible.or(complaint.help),
            details: Box::new(ErrorDetails {
                excerpt: (!self.text.is_empty()).then_some(excerpt),
                further: Vec::new(),
            }),
        }
    }

    /// Rounds an offset down to the nearest character boundary.
    fn boundary(&self, offset: usize) -> usize {
        (0..=offset.min(self.text.len())).rev().find(|&offset| self.text.is_char_boundary(offset)).unwrap_or(0)
    }
}

impl Excerpt {
    /// Cuts a long line to the width that errors show, around the underlined part.
    fn new(line: &str, before: usize, width: usize) -> Self {
        let skipped = before.saturating_sub(LINE_CHARS / 2) * usize::from(line.chars().count() > LINE_CHARS);
        let shown: String = line.chars().skip(skipped).take(LINE_CHARS).map(printable).collect();
        let indent = before - skipped;
        let width = width.min(shown.chars().count().saturating_sub(indent)).max(1);
        Self { line: shown, indent, width }
    }
}

/// Finds the first character that editors do not show, or show as an ordinary space, and names it.
fn invisible(text: &str) -> Option<(usize, String)> {
    let name = |(at, c): (usize, char)| Some((at, format!("U+{:04X}, {}", u32::from(c), kind_of_invisible(c)?)));
    text.char_indices().find_map(name)
}

/// Finds the candidate that `word` is probably a misspelling of.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if word.chars().count() > WORD_CHARS {
        return None;
    }
    let word = word.to_lowercase();
    let scored = candidates.into_iter().map(|each| (strsim::osa_distance(&word, &each.to_lowercase()), each));
    let (distance, nearest) = scored.min_by_key(|&(distance, _)| distance)?;
    // Up to a third of the letters may be wrong; beyond that it is another word.
    (distance <= word.chars().count().div_ceil(3)).then_some(nearest)
}

/// Most mistakes that are reported at once.
/// Faults that do not fit the cluster are an exception: only the first one is reported.
const MAX_MISTAKES: usize = 10;

/// Characters of a source line that an error shows.
const LINE_CHARS: usize = 100;

#[cfg(test)]
mod tests {
    use quorumbench_node::settings::quoting::brief;

    use super::*;

    fn shown(text: &str, at: Range<usize>) -> String {
        Source { file: "x".into(), text }.error(&at, None, Complaint::new("wrong").help("right")).to_string()
    }

    #[test]
    fn points_at_the_place() {
        assert_eq!(shown("a = 1\nb = 22\n", 10..12), "x:2:5: wrong; right\n  |\n2 | b = 22\n  |     ^^");
        assert_eq!(shown("é\tb", 3..4), "x:1:3: wrong; right\n  |\n1 | é b\n  |   ^", "columns are characters");
        assert_eq!(shown("a", 1..1), "x:1:2: wrong; right\n  |\n1 | a\n  |  ^", "the end has a caret too");
        assert_eq!(shown("", 0..0), "x:1:1: wrong; right");
        assert_eq!(shown("a\n", 900..901), "x:2:1: wrong; right\n  |\n2 | \n  | ^");
    }

    #[test]
    fn invisible_characters_are_named() {
        let shown = shown("rate\u{200b} = 5", 0..7);
        let help = "wrong; there is U+200B, a zero width space, which editors do not show: delete it";
        assert_eq!(shown, format!("x:1:1: {help}\n  |\n1 | rate\u{fffd} = ...\n  | ^^^^^"));
    }

    #[test]
    fn long_lines_are_cut_around_the_place() {
        let text = format!("{}here{}", "-".repeat(5000), "-".repeat(5000));
        let shown = shown(&text, 5000..5004);
        assert!(shown.lines().all(|line| line.len() <= LINE_CHARS + 4), "{shown}");
        let (line, carets) = shown.rsplit_once('\n').expect("two lines");
        let column = carets.find('^').expect("a caret");
        assert_eq!(&line.lines().last().expect("a line")[column..column + 4], "here");
    }

    #[test]
    fn nearest_is_a_slip_not_another_word() {
        let protocols = ["raft", "echo", "star"];
        assert_eq!(nearest("rafft", protocols), Some("raft"));
        assert_eq!(nearest("RAFT", protocols), Some("raft"));
        assert_eq!(nearest("ehco", protocols), Some("echo"));
        assert_eq!(nearest("paxos", protocols), None);
        assert_eq!(nearest(&"raft".repeat(3000), protocols), None);
        assert_eq!(brief(&"x".repeat(10_000)).len(), WORD_CHARS + 3);
        assert_eq!(brief("a\u{1b}[31m\n"), "a\u{fffd}[31m\u{fffd}");
    }
}
