//! Tests that mostly compute.

mod answers;
mod bursts;
mod chains;
mod client;
mod compare;
mod convergence;
mod curves;
mod defaults;
mod editing;
mod export;
mod gate;
mod oracle;
mod outages;
mod population;
mod post_mortems;
mod quorums;
mod report;
mod sagas;
mod sim;
mod spec_errors;
mod transactions;
mod unanswered;
mod until_answered;
mod virtual_faults;
mod virtual_time;
mod window;
