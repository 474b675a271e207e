//! Kinds of results, and the tables in which their figures are shown.

use serde_json::Value as Json;

use super::figure::Figure;
use crate::registry::Requirement;

/// The experiments whose results have the same figures.
#[derive(Debug)]
pub(crate) struct ResultKind {
    /// The key that only result lines of this kind have. Where there are trials, it holds their number.
    pub(crate) key: &'static str,
    /// The version of its lines.
    pub(crate) schema: &'static str,
    /// Name of the experiments, in the words of help texts.
    pub(crate) subject: &'static str,
    /// The name of its benchmarks in an export for benchstat.
    pub(crate) benchmark: &'static str,
    /// Returns the reason if a line has no valid result.
    pub(crate) void: fn(&Json) -> Option<&'static str>,
    /// Figures for a config without a question, the most telling first.
    pub(crate) main: &'static [&'static str],
    /// Figures that the progress of a run shows.
    pub(crate) progress: &'static [&'static str],
    /// Figures that `history` draws by default.
    pub(crate) history: &'static [&'static str],
    /// The figure that `tune` optimises.
    pub(crate) goal: &'static str,
    /// The figure that `tune` weighs against it.
    pub(crate) delay: &'static str,
    pub(crate) tables: &'static [Table],
    /// The title of the report's section with these tables.
    pub(crate) title: &'static str,
    pub(crate) curve: Option<Curve>,
    pub(crate) growth: Option<Growth>,
}

/// A chart of a share of the nodes that grows step by step.
#[derive(Debug)]
pub(crate) struct Curve {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    /// Place in a line, as a JSON pointer (RFC 6901).
    pub(crate) pointer: &'static str,
    pub(crate) step: &'static str,
    pub(crate) text: &'static str,
}

/// A chart of a figure by the number of nodes, beside its theory.
#[derive(Debug)]
pub(crate) struct Growth {
    /// The name of the figure, which is also the id of the chart.
    pub(crate) figure: &'static str,
    pub(crate) title: &'static str,
    /// The label of the vertical axis.
    pub(crate) label: &'static str,
    pub(crate) text: &'static str,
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
    Keys,
    Regions,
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
            Self::Keys => "cluster.machine \"kv\"",
            Self::Regions => "clients in several regions",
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
