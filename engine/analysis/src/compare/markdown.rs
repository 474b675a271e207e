//! Comparison as a comment for a pull request, in GitHub's Markdown.

use std::fmt::Write as _;

use quorumbench_harness::results::StoredRun;

use super::judgement::Judgement;
use super::words::{HEADINGS, axes, by_importance, caveats, cells_of, sentence, unseen};
use crate::markdown::escaped;

/// Formats the comment: a summary, a table with regressions first, and the notes.
pub(super) fn markdown(judgement: &Judgement, base: &StoredRun, new: &StoredRun) -> String {
    let comparison = &judgement.for_people();
    let head = judgement.subjects.iter().cloned().chain(judgement.difference_texts());
    let mut text: String = head.map(|line| escaped(&line) + "\n\n").collect();
    let _ = writeln!(text, "### {}\n\nVerdict: {}\n", sentence(comparison), escaped(&judgement.verdict.to_string()));
    let axes = axes(comparison);
    let titles = ["metric"].into_iter().chain(HEADINGS).chain(["verdict"]);
    let head: Vec<String> = axes.iter().map(|axis| escaped(axis)).chain(titles.map(str::to_owned)).collect();
    let rule = axes.iter().map(|_| "---").chain(["---"]).chain(HEADINGS.map(|_| "---:")).chain(["---"]);
    let _ = writeln!(text, "| {} |\n|{}|", head.join(" | "), rule.collect::<Vec<_>>().join("|"));
    for row in by_importance(comparison) {
        let coordinates = axes.iter().map(|axis| row.point.get(*axis).map_or_else(String::new, |value| escaped(value)));
        let verdict = row.judged.verdict.to_string() + &caveats(row, &Vec::from_iter(row.warned.clone()).join(", "));
        let cells = coordinates.chain([row.metric.label().to_owned()]).chain(cells_of(row)).chain([verdict]);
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
