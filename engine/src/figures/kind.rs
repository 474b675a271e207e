//! Kinds of results, and the tables in which their figures are shown.

use super::figure::Figure;
use crate::registry::Requirement;

/// The experiments whose results have the same figures.
#[derive(Debug)]
pub(crate) struct ResultKind {
    /// The key that only result lines of this kind have. Where there are trials, it holds their number.
    pub(crate) key: &'static str,
    /// Figures for a config without a question, the most telling first.
    pub(crate) main: &'static [&'static str],
    /// Figures that the progress of a run shows.
    pub(crate) progress: &'static [&'static str],
    /// The figure that `tune` optimises.
    pub(crate) goal: &'static str,
    /// The figure that `tune` weighs against it.
    pub(crate) delay: &'static str,
    pub(crate) tables: &'static [Table],
}

/// Figures that stand side by side.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Table {
    /// The section of the report.
    pub(crate) section: &'static str,
    pub(crate) title: &'static str,
    /// Explanation of the columns that their names do not explain.
    pub(crate) legend: &'static str,
    pub(crate) needs: Needs,
    pub(crate) figures: &'static [Figure],
}

/// The protocol or setting that a point needs to have the figures of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    Commands,
    Counting,
    Faults,
    Split,
    /// The requirement of a family.
    Own(&'static Requirement),
}

impl Needs {
    /// Returns the words after "needs", in terms of the config.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Commands => "a protocol that answers commands",
            Self::Counting => "run.instructions",
            Self::Faults => "[[faults]]",
            Self::Split => "a fault of the kind \"split\"",
            Self::Own(requirement) => requirement.text,
        }
    }
}

impl ResultKind {
    /// Returns the figures of all tables.
    pub(crate) fn figures(&self) -> impl Iterator<Item = Figure> + use<> {
        self.tables.iter().flat_map(|table| table.figures).copied()
    }
}
