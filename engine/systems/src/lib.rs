//! Systems: key-value services that run as processes of their own, such as etcd, under the engine's load, faults and checks.
//!
//! **This crate is internal, and any release may change it.** Programs use `quorumbench::systems`.
//!
//! | place | content |
//! |---|---|
//! | `adapter/` | the contract that a system implements ([`System`], [`SystemSession`]), and the connections to its members: single ones, pools, and routers over the shards of a cluster |
//! | `etcd/`, `zookeeper/` | the built-in adapters |
//! | `described/` | a system that a TOML file describes: that file's parser (`parse.rs`), its commands (`commands.rs`, `programs.rs`), its rules for a running cluster (`running.rs`), the wire protocols (`lines.rs`, `http/`, `database/`), and its own `warnings.rs` |
//! | `cluster/` | starts the members (`members.rs`, `formation.rs`) or finds them (`attach.rs`, `removal.rs`), runs their trial (`trial.rs`), warms them up (`warm_up.rs`), injects faults (`faults.rs`, `rolling.rs`), and carries the commands of clients on this machine (`clients.rs`) or on hosts (`hosted_clients.rs`, `client_host.rs`) to them (`gateway.rs`) |
//! | `upgrade.rs` | the build with which a rolling restart brings members back |
//! | the other files | the rules, results and check that all systems share |
//!
//! `SystemInfo` (`info.rs`) has an adapter's limits. The crate `config` reads a system's keys and faults from its `SystemFacts`. The harness
//! carries its report (`cluster/reports/system.rs`), and finds its bottlenecks (`diagnosis/bottleneck/in_flight.rs`). The option `--system` is in
//! `engine/cli/src/run/systems.rs`, and the tests are in `engine/tests/systems/`.

pub(crate) mod adapter;
mod check;
pub(crate) mod cluster;
mod conflicts;
pub mod described;
mod drill;
mod etcd;
mod evidence;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub(crate) mod info;
mod notes;
mod results;
pub mod upgrade;
mod warnings;
mod watches;
mod zookeeper;

pub use adapter::{
    MemberPlan, MemberPorts, MemberStatus, SessionBuffers, System, SystemReply, SystemRequest, SystemSession,
    SystemSettings,
};
pub use cluster::logs::{keep_all_logs, keep_logs_in};
pub use cluster::removal::{WrittenKeys, remove_keys};
pub use cluster::trial::{run_trial, start_time};
pub use cluster::{SharedClusters, clients, keeper, try_hosts};
pub use described::commands::commands as described_commands;
pub use described::{check_needs, overrides as described_overrides};
pub use info::SystemInfo;
use quorumbench_config::bundled::configs;
use quorumbench_harness::cluster::SystemRunner;
use quorumbench_harness::family::Family;

pub static FAMILY: Family = Family {
    protocols: &[&etcd::INFO, &zookeeper::INFO],
    system_runner: Some(SystemRunner { fit: cluster::trial::fitted, start: cluster::SystemCluster::start }),
    conflict: conflicts::conflict,
    preflight: conflicts::preflight,
    run_notes: notes::notes,
    search_notes: notes::search_notes,
    configs: &[("etcd, ZooKeeper", configs!("my-etcd" "kubernetes" "systems"))],
    settling_time: cluster::trial::settling_time,
    checked: results::checked,
    parts: &[results::PART],
    tables: watches::TABLES,
    title: "Watchers",
    main: &["p50", "p99", "watch-p99"],
    warning_kinds: warnings::WARNING_KINDS,
    ..Family::EMPTY
};

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    quorumbench_harness::family::install([
        &quorumbench_harness::families::consensus::FAMILY,
        &FAMILY,
        &described::FAMILY,
    ]);
}
