//! What is made of results: answers, curves, reports, exports and searches for settings.

mod answers;
mod axis_effects;
mod best;
mod best_remarks;
mod bottlenecks;
mod curves;
mod decisions;
mod doubts;
mod eligibility;
mod export;
mod export_consumers;
mod growth;
mod named_bottlenecks;
mod nearest;
mod oracle;
mod percentiles;
mod problems;
mod ranking;
mod report;
#[cfg(feature = "browser")]
mod report_browser;
mod short_answers;
mod slo_verdicts;
mod stored_slo;
mod tune;
mod tune_families;
mod tune_remarks;
mod tune_starts;
mod unanswered;
mod warnings;
