//! Comparison as a comment for a pull request, in GitHub's Markdown.

use std::fmt::Write as _;

use super::Comparison;
use super::cli::{FIGURES, axes, by_importance, caveats, figures_of, sentence, unseen};
use crate::results::StoredRun;

/// Formats the comment: a summary, a table with regressions first, and the notes.
pub(super) fn markdown(comparison: &Comparison, base: &StoredRun, new: &StoredRun) -> String {
    let mut text = format!("### {}\n\n", sentence(comparison));
    let axes = axes(comparison);
    let titles = ["metric"].into_iter().chain(FIGURES).chain(["verdict"]);
    let head: Vec<String> = axes.iter().map(|axis| escaped(axis)).chain(titles.map(str::to_owned)).collect();
    let rule = axes.iter().map(|_| "---").chain(["---"]).chain(FIGURES.map(|_| "---:")).chain(["---"]);
    let _ = writeln!(text, "| {} |\n|{}|", head.join(" | "), rule.collect::<Vec<_>>().join("|"));
    for row in by_importance(comparison) {
        let coordinates = axes.iter().map(|axis| row.point.get(*axis).map_or_else(String::new, |value| escaped(value)));
        let verdict = row.judged.verdict.to_string() + &caveats(row, &Vec::from_iter(row.warned.clone()).join(", "));
        let cells = coordinates.chain([row.metric.name.to_owned()]).chain(figures_of(row)).chain([verdict]);
        let _ = writeln!(text, "| {} |", cells.collect::<Vec<_>>().join(" | "));
    }
    text.push('\n');
    for note in comparison.notes.iter().chain(&unseen(comparison)) {
        let _ = writeln!(text, "- {}", escaped(note));
    }
    let [base, new] = [base, new].map(|run| commit_text(&run.commit));
    text + &format!("- base is commit {base}, new is commit {new}\n")
}

fn commit_text(commit: &str) -> String {
    let is_plain = commit.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    match commit {
        "" => "`unknown`".to_owned(),
        _ if is_plain => format!("`{commit}`"),
        _ => escaped(commit),
    }
}

/// Escapes a text so that Markdown shows it literally: without markup, HTML, new cells, links or mentions.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    let mut before = ' ';
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        let is_inside = |side: char| side.is_alphanumeric();
        let is_in_a_word = is_inside(before) && rest.peek().copied().is_some_and(is_inside);
        match c {
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '&' => escaped += "&amp;",
            '|' => escaped += "&#124;",
            // An empty comment breaks up texts that GitHub would turn into links.
            '@' | '#' => escaped.extend([c.to_string().as_str(), COMMENT]),
            ':' if rest.peek() == Some(&'/') => escaped.extend([":", COMMENT]),
            '.' if is_in_a_word && escaped.to_lowercase().ends_with("www") => escaped.extend([COMMENT, "."]),
            '_' if is_in_a_word => escaped.push(c),
            '\\' | '`' | '*' | '_' | '[' | ']' | '~' | '$' => escaped.extend(['\\', c]),
            _ if c.is_control() => escaped.push(' '),
            _ => escaped.push(c),
        }
        before = c;
    }
    escaped
}

const COMMENT: &str = "<!-- -->";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_text_stays_text() {
        for plain in ["raft", "20000", "generator_limited in 3 of 5 repetitions", "a/b-c.d=1 (5 %)"] {
            assert_eq!(escaped(plain), plain);
        }
        assert_eq!(escaped("a|b<b>\n*c*"), "a&#124;b&lt;b&gt; \\*c\\*");
        assert_eq!(escaped("@me #1 http://x www.x.y"), "@<!-- -->me #<!-- -->1 http:<!-- -->//x www<!-- -->.x.y");
        assert_eq!(escaped("_a_ `b` $c$ [d](e) \\|"), "\\_a\\_ \\`b\\` \\$c\\$ \\[d\\](e) \\\\&#124;");
    }
}
