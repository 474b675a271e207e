//! Decides whether a metric can be believed. Answers, tables, reports, limits, `tune`, `compare` and `history` all ask [`doubts`].

use quorumbench_config::spec::metrics::Metric;
use serde_json::Value as Json;

use crate::diagnosis::rules::generator::is_mostly_lag;
use crate::diagnosis::warnings::{GENERATOR_LIMITED, UNCHECKED};
use crate::results::{Percentiles, PointRecord, PointWarning};

mod faults;
mod kind;
mod raise;
pub mod reference;
mod repetition;
mod table;

pub use faults::fault_text;
pub use kind::{Found, Source, Telling, WarningKind, WarningSeverity, stored_stall};
pub use kind::{found, loss_or_violation, stall, warning};
pub use repetition::Repetition;
pub use table::ERRORS;
pub(crate) use table::FAMILY_WARNINGS;
pub use table::{ENDLESS, FLAGGED, LOWER_BOUNDS, POLLED, UNDECIDING, is_cut_short, named, warning_kinds};

/// A warning that reaches a metric.
#[derive(Clone)]
pub struct Doubt {
    pub kind: &'static WarningKind,
    /// Its worst case.
    pub found: Found,
    /// The share of the repetitions that have it.
    pub share: f64,
}

/// Returns the doubts about a metric in the repetitions of a point, the gravest first; without a metric, those about any.
pub fn doubts(lines: &[Json], metric: Option<Metric>) -> Vec<Doubt> {
    // Counts have a run of their own, which no warning of the measured one reaches.
    if metric.is_some_and(Metric::is_counted) {
        return Vec::new();
    }
    let doubt = |kind: &'static WarningKind| {
        let reaches = |line: &&Json| match metric {
            Some(metric) => !kind.is_measured_by(metric) && (kind.reaches)(line, metric),
            None => !matches!(kind.source, Source::Metric),
        };
        let found: Vec<Found> = lines.iter().filter(reaches).filter_map(|line| kind.find(line)).collect();
        // Fewer late repetitions leave the median among the others.
        let is_outvoted = kind.code == GENERATOR_LIMITED && 2 * found.len() < lines.len();
        let share = found.len() as f64 / lines.len() as f64;
        let found = found.into_iter().rev().max_by(|a, b| a.weight().total_cmp(&b.weight()))?;
        (!is_outvoted).then_some(Doubt { kind, found, share })
    };
    warning_kinds().filter(|kind| kind.severity > WarningSeverity::Note).filter_map(doubt).collect()
}

/// Returns the doubts that come from stored warnings. A loss or violation is a result, and no doubt about the measurement.
pub fn warned(lines: &[Json], metric: Option<Metric>) -> Vec<Doubt> {
    doubts(lines, metric).into_iter().filter(|doubt| doubt.kind.is_stored()).collect()
}

/// Returns the first doubt for which a metric keeps no limit, in an SLO that limits these metrics.
pub fn failing(lines: &[Json], metric: Metric, limited: &[Metric]) -> Option<Doubt> {
    doubts(lines, Some(metric)).into_iter().find(|doubt| doubt.fails(metric, limited))
}

impl Doubt {
    /// Returns whether a metric with this doubt keeps no limit. A condition such as `errors<10` allows what its metric measures.
    pub fn fails(&self, metric: Metric, limited: &[Metric]) -> bool {
        let is_allowed = limited.iter().any(|&limited| self.kind.is_measured_by(limited));
        // The metrics of a fault, and those of a phase, measure just the service in that time.
        let is_measured = (metric.is_of_faults() || metric.phase().is_some()) && self.kind.is_of_overload;
        self.kind.severity == WarningSeverity::Failing && !is_allowed && !is_measured
    }

    /// Returns whether these other doubts have at least half as much of the same warning, and so still compare.
    pub fn is_shared_by(&self, others: &[Self]) -> bool {
        let is_like =
            |other: &Self| other.kind.code == self.kind.code && 2.0 * other.found.weight() >= self.found.weight();
        self.kind.compares_if_shared && others.iter().any(is_like)
    }
}

impl PointRecord {
    /// Returns true if the commands were verified to be linearizable. Older versions did not count them.
    pub fn is_verified(&self) -> bool {
        self.checked && (self.checked_commands > 0 || self.completed_per_s > 0.0) && !self.is_warned(UNCHECKED)
    }

    /// Returns the warnings that the run's configured faults do not explain.
    pub fn doubts(&self) -> impl Iterator<Item = &PointWarning> {
        let is_expected = |kind: &WarningKind| self.faults.iter().any(kind.follows_from);
        self.warnings.iter().filter(move |warning| !named(warning.code()).is_some_and(is_expected))
    }

    /// Returns true if the generator's own delay makes up most of a response time, at the percentile that `of` takes.
    pub fn is_mostly_lag(&self, of: fn(Percentiles) -> u64) -> bool {
        self.has_lag() && is_mostly_lag(of(self.response_ns), of(self.send_lag_ns))
    }

    /// Returns true if the generator could send late unintentionally: commands had a schedule, and batches do not linger.
    pub fn has_lag(&self) -> bool {
        !self.is_virtual() && self.axis("arrival") != "closed" && ["", "0s"].contains(&&*self.axis("linger"))
    }
}
