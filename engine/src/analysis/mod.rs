//! Analysis of results: tables and answers, the report, comparisons, histories and exports.

pub(crate) mod answer;
mod bottlenecks;
mod breakdowns;
pub mod compare;
pub(crate) mod conditions;
mod curves;
mod defaults;
mod doubts;
pub(crate) mod estimate;
pub(crate) mod evidence;
pub mod export;
pub(crate) mod gaps;
pub mod history;
pub(crate) mod limits;
pub(crate) mod lines;
pub(crate) mod lists;
mod markdown;
mod max_throughput;
mod max_throughput_of_runs;
mod places;
mod points;
pub(crate) mod ratios;
pub mod report;
mod roles;
mod rows;
mod runs;
pub(crate) mod safety;
mod shares;
mod subjects;
pub mod summary;
pub(crate) mod uncertain_rates;
pub(crate) mod verdict;

pub(crate) use points::amount;
