//! Decides whether a figure can be believed. Answers, tables, reports, limits, `tune`, `compare` and `history` all ask [`doubts`].

use serde_json::{Value as Json, json};

use super::points::Point;
use crate::figures::Figure;
use crate::results::PointResult;
use crate::results::warnings::GENERATOR_LIMITED;

mod faults;
pub(crate) mod reference;
mod table;
mod trouble;

pub(super) use table::LOWER_BOUNDS;
pub(crate) use table::{named, troubles};
pub(crate) use trouble::{Found, Severity, Source, Trouble, found, harm, warning};
pub(super) use trouble::{Telling, stored_stall};

/// A trouble that reaches a figure.
pub(crate) struct Doubt {
    pub(crate) trouble: &'static Trouble,
    /// Its worst case.
    pub(crate) found: Found,
}

/// Returns the doubts about a figure in the repetitions of a point, the gravest first; without a figure, those about any.
pub(crate) fn doubts(lines: &[Json], figure: Option<Figure>) -> Vec<Doubt> {
    // Counts have a run of their own, which no trouble of the measured one reaches.
    if figure.is_some_and(Figure::is_counted) {
        return Vec::new();
    }
    let doubt = |trouble: &'static Trouble| {
        let reaches = |line: &&Json| match figure {
            Some(figure) => !trouble.measured_by.contains(&figure.name) && (trouble.reaches)(line, figure),
            None => !matches!(trouble.source, Source::Figure),
        };
        let found: Vec<Found> = lines.iter().filter(reaches).filter_map(|line| trouble.find(line)).collect();
        // Fewer late repetitions leave the median among the others.
        let is_outvoted = trouble.code == GENERATOR_LIMITED && 2 * found.len() < lines.len();
        let found = found.into_iter().rev().max_by(|a, b| a.weight().total_cmp(&b.weight()))?;
        (!is_outvoted).then_some(Doubt { trouble, found })
    };
    troubles().filter(|trouble| trouble.severity > Severity::Note).filter_map(doubt).collect()
}

/// Returns the doubts that come from warnings. A harm is a result, and no doubt about the measurement.
pub(crate) fn warned(lines: &[Json], figure: Option<Figure>) -> Vec<Doubt> {
    doubts(lines, figure).into_iter().filter(|doubt| doubt.trouble.is_warning()).collect()
}

/// Returns the first doubt for which a figure keeps no limit, in an SLO that limits these figures.
pub(crate) fn failing(lines: &[Json], figure: Figure, limited: &[Figure]) -> Option<Doubt> {
    doubts(lines, Some(figure)).into_iter().find(|Doubt { trouble, .. }| {
        let is_allowed = limited.iter().any(|limited| trouble.measured_by.contains(&limited.name));
        // The figures of a fault measure just the service that it cost.
        let is_measured = figure.is_of_faults() && trouble.is_of_overload;
        trouble.severity == Severity::Failing && !is_allowed && !is_measured
    })
}

impl Doubt {
    /// Returns whether these other doubts have at least half as much of the same trouble, and so still compare.
    pub(super) fn is_shared_by(&self, others: &[Self]) -> bool {
        let is_like =
            |other: &Self| other.trouble.code == self.trouble.code && 2.0 * other.found.weight() >= self.found.weight();
        self.trouble.compares_if_shared && others.iter().any(is_like)
    }
}

impl Point {
    pub(super) fn doubts(&self, figure: Figure) -> Vec<Doubt> {
        doubts(&self.lines, Some(figure))
    }

    /// Returns the stored text of the warnings that put a figure in doubt, or without one the point.
    pub(super) fn warned(&self, figure: Option<Figure>) -> Vec<String> {
        let void = self.results.iter().any(|result| result.completed_per_s == 0.0);
        let void = void.then(|| "void: nothing was answered inside the window".to_owned());
        let texts = warned(&self.lines, figure).into_iter();
        void.into_iter().chain(texts.map(|doubt| format!("{}: {}", doubt.trouble.code, doubt.found.text))).collect()
    }

    /// Returns true if a figure has a doubt that its neighbours in a table need not have.
    pub(super) fn is_doubted(&self, figure: Figure) -> bool {
        let is_own =
            |code| [table::FLAGGED, table::POLLED].contains(&code) || code == GENERATOR_LIMITED && !self.is_closed();
        self.doubts(figure).iter().any(|doubt| is_own(doubt.trouble.code))
    }
}

impl PointResult {
    /// Returns true if other points cannot be judged by this one, because a warning puts its figures in doubt.
    pub fn is_doubtful(&self) -> bool {
        !warned(&[json!({"warnings": self.warnings})], None).is_empty()
    }
}
