//! What is made of results: answers, curves, reports, exports and searches for settings.

mod answers;
mod best;
mod bottlenecks;
mod causes;
mod close_calls;
mod curves;
mod decisions;
mod doubts;
mod eligibility;
mod export;
mod export_consumers;
mod growth;
mod oracle;
mod remarks;
mod report;
#[cfg(feature = "browser")]
mod report_browser;
mod stored_slo;
mod tune;
mod tune_families;
mod unanswered;
mod verdicts;
mod warnings;
