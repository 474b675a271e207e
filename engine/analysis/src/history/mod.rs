//! History of a metric over commits: one value for each run, and the changes.

use std::io;
use std::path::Path;

use crate::compare::Metric;
use crate::runs;

mod changes;
pub mod cli;
mod draft;
mod fit;
pub mod imported;
mod levels;
mod markdown;
mod noise;
mod notes;
mod places;
mod readings;
mod reference;
mod series;
mod succession;
mod tracking;
mod verdict;
mod words;

pub(super) use draft::Criteria;
pub(super) use series::percent_text;
pub use series::{RunValue, Series};
pub(super) use tracking::Tracking;
pub(super) use verdict::{Change, SeriesVerdict, Tracked};

/// Series from the runs in one folder, oldest to newest.
#[derive(Clone, Debug)]
pub struct RunHistory {
    /// Series for each point and metric, sorted by point. Each has at least two values.
    pub series: Vec<Series>,
    /// Notes that put the series in doubt or explain them.
    pub notes: Vec<String>,
}

impl RunHistory {
    /// Reads the runs in `folder` and finds changes of `metrics` at each point. `significance` is the chance of
    /// taking noise for a change. Unless `across_hosts`, each kind of machine and build has its own series.
    ///
    /// # Errors
    /// If the folder cannot be read. Entries that are not runs are skipped.
    pub fn read(folder: &Path, metrics: &[Metric], significance: f64, across_hosts: bool) -> io::Result<Self> {
        let mut notes = Vec::new();
        let runs = runs::read_found(runs::find(folder, &mut notes)?, &mut notes);
        let criteria =
            Criteria { metrics: metrics.to_vec(), significance, threshold: None, across_hosts, accepted: None };
        let Tracking { series, notes, .. } = Tracking::of(runs, &criteria, notes);
        let series = series.into_iter().map(|tracked| tracked.series).filter(|series| series.values.len() > 1);
        Ok(Self { series: series.collect(), notes })
    }
}
