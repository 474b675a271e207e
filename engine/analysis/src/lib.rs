//! Analysis of results: tables and answers, the report, comparisons, histories and exports.
//!
//! **This crate is internal, and any release may change it.**

pub mod answer;
mod bottlenecks;
mod breakdowns;
pub mod compare;
pub mod conditions;
mod curves;
mod defaults;
mod doubts;
pub mod estimate;
pub mod evidence;
pub mod export;
pub mod gaps;
pub mod history;
pub mod limits;
pub mod lines;
pub mod lists;
mod markdown;
mod max_throughput;
mod max_throughput_of_runs;
mod memo;
mod places;
mod points;
pub mod ratios;
pub mod report;
mod roles;
mod rows;
mod runs;
pub mod safety;
mod shares;
mod subjects;
pub mod summary;
pub mod thresholds;
pub mod uncertain_rates;
pub mod verdict;

pub use points::amount;

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    quorumbench_cli::install_families(Vec::new());
}
