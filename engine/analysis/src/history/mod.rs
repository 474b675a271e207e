//! History of a metric over commits: one value for each run, and the changes.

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

pub(crate) use series::RunValue;
pub(super) use series::percent_text;
pub(super) use tracking::Tracking;
pub(super) use verdict::{Change, SeriesVerdict, Tracked};
