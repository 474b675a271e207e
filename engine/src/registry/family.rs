//! The description of a family: all that it adds to the engine.

use super::Card;
use crate::analysis::answer::troubles::Trouble;
use crate::figures::{ResultKind, Table};
use crate::spec::Point;

/// Protocols or workloads that belong together. A family names what it has, and takes the rest from [`EMPTY`](Self::EMPTY).
pub(crate) struct Family {
    pub(crate) protocols: &'static [&'static Card],
    /// Figures that it adds to the results of commands.
    pub(crate) tables: &'static [Table],
    /// The title of the report's section with these tables.
    pub(crate) title: &'static str,
    /// Kinds of result lines that only it has, with their figures.
    pub(crate) results: &'static [&'static ResultKind],
    pub(crate) troubles: &'static [Trouble],
}

impl Family {
    pub(crate) const EMPTY: Self = Self { protocols: &[], tables: &[], title: "", results: &[], troubles: &[] };
}

/// A protocol or setting that a point needs to have a family's figures.
#[derive(Debug)]
pub(crate) struct Requirement {
    /// The words after "needs", in terms of the config.
    pub(crate) text: &'static str,
    pub(crate) is_met: fn(&Point) -> bool,
}

impl PartialEq for Requirement {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Requirement {}
