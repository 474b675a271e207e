//! Kinds of results, and the tables in which their metrics are shown.

use serde_json::Value as Json;

use super::metric::Metric;
use crate::spec::settings::point::Point;

/// The experiments whose results have the same metrics.
#[derive(Debug)]
pub struct ResultKind {
    /// The key that only result lines of this kind have. Where there are trials, it holds their number.
    pub key: &'static str,
    /// The version of its lines.
    pub schema: &'static str,
    /// Name of the experiments, in the words of help texts.
    pub subject: &'static str,
    /// The name of its benchmarks in an export for benchstat.
    pub benchmark: &'static str,
    /// Returns the reason if a line has no valid result.
    pub void: fn(&Json) -> Option<&'static str>,
    /// Metrics for a config without a question, the most telling first.
    pub main: &'static [&'static str],
    /// Metrics that the progress of a run shows.
    pub progress: &'static [&'static str],
    /// The metric that `tune` optimises.
    pub goal: &'static str,
    /// The metric that `tune` weighs against it.
    pub delay: &'static str,
    pub tables: &'static [Table],
    /// The title of the report's section with these tables.
    pub title: &'static str,
    pub curve: Option<Curve>,
    pub growth: Option<Growth>,
    /// What users of this kind of experiment weigh against each other.
    pub trade_off: Option<TradeOff>,
}

/// A chart of a share of the nodes that grows step by step.
#[derive(Debug)]
pub struct Curve {
    pub id: &'static str,
    pub title: &'static str,
    /// Place in a line, as a JSON pointer (RFC 6901).
    pub pointer: &'static str,
    pub step: &'static str,
    pub text: &'static str,
}

/// A chart of a metric by the number of nodes, beside its theory.
#[derive(Debug)]
pub struct Growth {
    /// The name of the metric, which is also the id of the chart.
    pub metric: &'static str,
    pub title: &'static str,
    /// The label of the vertical axis.
    pub label: &'static str,
    pub text: &'static str,
}

/// A time, and the cost at which a shorter one comes. Both are names of metrics.
#[derive(Debug)]
pub struct TradeOff {
    pub time: &'static str,
    pub cost: &'static str,
    /// The cost over the length of a trial. It falls as the time rises, so verdicts rest on `cost` in its place.
    pub cost_while_spreading: &'static str,
    /// The axes that trade one for the other, by their coordinates.
    pub axes: &'static [&'static str],
    /// The title of its chart.
    pub title: &'static str,
}

/// Metrics that stand side by side.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    /// The section of the report.
    pub section: &'static str,
    pub title: &'static str,
    /// Sentences about the columns that their names do not explain, each after the metrics that need it. Without any, all do.
    pub legend: &'static [(&'static [&'static str], &'static str)],
    pub needs: Needs,
    pub metrics: &'static [Metric],
}

/// The protocol or setting that a point needs to have the metrics of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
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
    pub const fn text(self) -> &'static str {
        match self {
            Self::Commands => "a protocol that serves commands",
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
    /// Returns the metrics of all tables.
    pub fn metrics(&self) -> impl Iterator<Item = Metric> + use<> {
        self.tables.iter().flat_map(|table| table.metrics).copied()
    }
}

/// A protocol or setting that a point needs to have a family's metrics.
#[derive(Debug)]
pub struct Requirement {
    /// The words after "needs", in terms of the config.
    pub text: &'static str,
    pub is_met: fn(&Point) -> bool,
}

impl PartialEq for Requirement {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Requirement {}
