//! Transactions over consensus groups: atomic commit, TCC, sagas and messages. Clients run the coordinators.

pub mod check;
mod client;
mod conflicts;
mod keys;
mod metrics;
pub mod results;
pub mod settings;
mod settlement;
mod timing;
mod warnings;

use quorumbench_config::bundled::configs;
use quorumbench_harness::family::Family;

pub static FAMILY: Family = Family {
    tables: metrics::TABLES,
    title: "Transactions",
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    configs: &[(
        "transactions",
        configs!("atomic-commit" "coordinator-dies" "hot-accounts" "isolation" "long-steps" "notifications"),
    )],
    workload: client::workload,
    settling_time: timing::settling_time,
    check: check::of_run,
    checked: check::checked,
    parts: &[results::PART, settlement::PART],
    warning_kinds: warnings::WARNING_KINDS,
    main: &["throughput", "p50", "refused"],
    ..Family::EMPTY
};
