//! The warnings of two builds: those that only the new one has, and those that leave a system's figures without a meaning.
//!
//! If only the new build has a warning that breaks safety, such as `unreplicated` or `unsynced`, all rows of that point
//! are worse. If both builds of a system have a failing warning, no row of that point passes.

use std::collections::BTreeMap;

use quorumbench_harness::diagnosis::doubts::{WarningKind, WarningSeverity, warning_kinds};
use serde_json::Value as Json;

use super::matching::Sample;
use super::{CHANGED_DEFAULT, ComparisonRow, ComparisonVerdict};

/// Changes the verdicts that the warnings of their points decide, and returns a note for each such warning and each new one. Some rates
/// are meant to overload if they `are_searched`.
pub(super) fn apply(rows: &mut [ComparisonRow], samples: &[Sample<'_>], are_searched: bool) -> Vec<String> {
    let mut notes = Vec::new();
    // Disturbances of the machine have their own notes. A violation that is a count has a row, but a few cases move no median.
    let is_of_build = |kind: &&WarningKind| kind.breaks_safety || kind.is_stored() && !kind.is_noise;
    for kind in warning_kinds().filter(is_of_build) {
        // The first text and the number of rows, for each effect.
        let mut found: BTreeMap<Effect, (String, usize)> = BTreeMap::new();
        for (row, Sample { pair, .. }) in rows.iter_mut().zip(samples) {
            let Some(text) = text_in(pair.new, kind) else { continue };
            let is_expected = are_searched && kind.is_of_overload;
            let fails_system = kind.severity == WarningSeverity::Failing && pair.new[0]["system"].is_object();
            let effect = match text_in(pair.base, kind) {
                None if kind.breaks_safety => Effect::Worse,
                None => Effect::New,
                Some(_) if fails_system && !is_expected => Effect::Undecided,
                Some(_) => continue,
            };
            effect.apply(row);
            found.entry(effect).or_insert((text, 0)).1 += 1;
        }
        notes.extend(found.into_iter().map(|(effect, (text, count))| effect.note(kind.code, &text, count, rows.len())));
    }
    notes
}

fn text_in(lines: &[Json], kind: &WarningKind) -> Option<String> {
    lines.iter().find_map(|line| kind.find(line)).map(|found| found.text)
}

/// The effect of a new build's warning on the rows of its point.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    /// The build has given up a safety property, which is quicker than keeping it.
    Worse,
    /// Both builds of a system fail, so one may have got worse in a way that no figure shows.
    Undecided,
    /// The row keeps its verdict.
    New,
}

impl Effect {
    fn apply(self, row: &mut ComparisonRow) {
        match self {
            Self::Worse => {
                row.judged.verdict = ComparisonVerdict::Worse;
                row.disturbances.clear();
                row.warned.remove(CHANGED_DEFAULT);
            }
            Self::Undecided if row.verdict() != Some(ComparisonVerdict::Worse) => {
                row.judged.verdict = ComparisonVerdict::Inconclusive { needs: 0 };
            }
            Self::Undecided | Self::New => {}
        }
    }

    fn note(self, code: &str, text: &str, rows: usize, of: usize) -> String {
        match self {
            Self::Worse => format!(
                "only the new build has the warning {code}, so {rows} of {of} rows are worse, whatever their figures: {text}"
            ),
            Self::Undecided => {
                format!("both builds have the warning {code}, so {rows} of {of} rows cannot pass: {text}")
            }
            Self::New => format!("only the new build has the warning {code}: {text}"),
        }
    }
}
