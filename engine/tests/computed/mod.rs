//! Tests that mostly compute.

mod answers;
mod client;
mod compare;
mod convergence;
mod export;
mod gate;
mod oracle;
mod outages;
mod population;
mod post_mortems;
mod report;
mod sim;
mod spec_errors;
mod transactions;
mod unanswered;
mod until_answered;
mod virtual_faults;
mod virtual_time;
