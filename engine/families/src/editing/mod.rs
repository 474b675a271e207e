//! Shared editing: each replica of a store types into its own section of one text.

mod editors;
mod edits;
mod keys;
mod results;
#[cfg(test)]
mod tests;
pub mod trace;
mod typing;

use quorumbench_config::bundled::configs;
use quorumbench_harness::family::Family;

pub static FAMILY: Family = Family {
    keys: keys::ROWS,
    conflict: keys::conflict,
    preflight: keys::preflight,
    configs: &[("shared editing", configs!("editing"))],
    coordination: typing::of_point,
    checked: results::checked,
    parts: &[results::PART],
    tables: results::TABLES,
    title: "Editing",
    main: &["throughput", "p99", "update-bytes"],
    ..Family::EMPTY
};
