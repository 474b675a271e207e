//! Analysis of results: tables and answers, the report, comparisons, histories and exports.

pub(crate) mod answer;
pub mod compare;
pub mod export;
pub mod history;
mod lists;
pub mod report;
pub mod summary;
