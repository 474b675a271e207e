//! The benchmarking engine: it generates load, runs clusters, measures, and stores and summarises results.
//!
//! Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `text` | numbers and durations as text, limits of files, and output to a terminal |
//! | `figures` | the table of figures: name, definition, unit and stored place of each |
//! | [`spec`] | a config: keys, parsing, points |
//! | [`load`] | what clients send, and when: arrivals, commands, requests, batches |
//! | [`replica`] | one replica without I/O: node, sessions, state machine, log |
//! | [`measure`] | histograms, windows, timelines, live counters |
//! | [`check`] | linearizability of the clients' observations |
//! | [`client`] | one client: lanes, redirects, resends |
//! | [`host`] | the machine: description, disk, doctor |
//! | `virtual_time` | events, network and disks in virtual time, and trials on all cores |
//! | `process` | child processes of a run: start, messages, ports, failures |
//! | `packets` | emulated links that carry real packets |
//! | [`remote`] | other machines: reaching them, and the agent on each |
//! | [`systems`] | services with processes of their own, such as etcd: the contract of an adapter, and connections |
//! | [`cluster`] | one point, run: threads, processes, virtual time, links, faults |
//! | [`results`] | stored results, and warnings about their validity |
//! | [`progress`] | display of a running experiment: bar, full screen, Prometheus |
//! | `trials` | parts that trials among many nodes share: hosts on real transports, links, limits |
//! | [`sim`] | the simulator: seeded faults, and checks of every safety property |
//! | [`analysis`] | interpretation of results: answer, tables, report, comparison, history, exports |
//! | [`run`] | an experiment: every point in a fair order, each stored at once |
//! | [`tune`] | a search over settings |
//! | `calibrate` | the costs of this machine, for virtual time |
//! | `families` | a folder for each family, with its protocols, keys, figures, runs and configs; [`gossip`] and [`crdt`] are parts |
//!
//! The exceptions are `registry`, from which every folder reads the families and the protocols that a [`Program`] adds, and
//! `released`, which keeps the public names of their types.
//!
//! The path of a command:
//!
//! ```text
//!             load, on schedule                         one turn: step all that came, flush once
//!   ┌────────┐   batches    ┌───────────┐   ┌─────────────────────────────────────────────────────┐
//!   │ client ├─────────────>│ transport ├──>│ node:  protocol  ->  log  ->  state machine         │
//!   │        │<─────────────┤  mem      │<──┤        raft, zab       one handle on the batch in   │
//!   └───┬────┘   answers    │  uring    │   │        (multi)paxos    the log, the wire, the       │
//!       │                   │  tokio-tcp│   │        echo, star      delivery: no copies          │
//!       v                   └─────┬─────┘   └─────────────────────────────────────────────────────┘
//!   histograms, costs,            └──── other replicas: one append and one acknowledgement a turn
//!   floors, warnings ──> table + results/
//! ```
//!
//! [`Node`](replica::node::Node) and [`Client`](client::Client) are state machines without I/O, like the protocols;
//! [`cluster`] gives them threads, clocks and transports. [`sim`] runs the same ones in virtual time, injects faults, and
//! checks every safety property.
//!
//! # Measuring one point
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//!
//! use quorumbench::cluster;
//! use quorumbench::spec::Spec;
//!
//! let config = r#"
//!     name = "doctest"
//!     cluster = { protocol = "echo", transport = "mem" }
//!     load = { arrival = "closed", outstanding = 16 }
//!     run = { warmup = "10ms", duration = "100ms" }
//! "#;
//! let spec = Spec::parse(config, "doctest.toml", &[])?;
//! let outcome = cluster::measure(&spec.points()[0], spec.run(), 1, &[], &AtomicBool::new(false), &mut |_| ())?;
//! assert!(outcome.recording.tally.completed > 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[path = "../harness/src/sorting.rs"]
mod sorting;
#[path = "../harness/src/text/mod.rs"]
mod text;

#[path = "../harness/src/figures/mod.rs"]
mod figures;

#[path = "../node/src/settings/mod.rs"]
mod settings;

#[path = "../harness/src/spec/mod.rs"]
pub mod spec;

#[path = "../harness/src/bundled.rs"]
pub mod bundled;
#[path = "../node/src/load/mod.rs"]
pub mod load;
#[path = "../node/src/replica/mod.rs"]
pub mod replica;

#[path = "../node/src/measure/mod.rs"]
pub mod measure;

#[path = "../harness/src/check/mod.rs"]
pub mod check;
#[path = "../node/src/client/mod.rs"]
pub mod client;

#[path = "../harness/src/host/mod.rs"]
pub mod host;
#[path = "../node/src/virtual_time/mod.rs"]
mod virtual_time;

#[path = "../harness/src/packets/mod.rs"]
mod packets;
#[path = "../harness/src/process/mod.rs"]
mod process;
#[path = "../harness/src/remote/mod.rs"]
pub mod remote;
#[path = "../harness/src/systems/mod.rs"]
pub mod systems;

#[path = "../harness/src/cluster/mod.rs"]
pub mod cluster;
#[path = "../harness/src/results/mod.rs"]
pub mod results;

pub mod progress;
#[path = "../harness/src/runner/mod.rs"]
mod runner;

#[path = "../harness/src/sim/mod.rs"]
pub mod sim;
#[path = "../harness/src/trials/mod.rs"]
mod trials;

pub mod analysis;
pub mod run;
pub mod tune;

mod calibrate;

#[path = "../harness/src/families/mod.rs"]
mod families;
#[path = "../harness/src/registry/mod.rs"]
mod registry;
#[path = "../harness/src/released.rs"]
mod released;

pub mod cli;
mod program;
pub mod schema;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
/// The allocator that the built-in protocols are measured with. A [`Program`] makes it the global one.
pub use mimalloc::MiMalloc as Allocator;
pub use program::Program;
/// The contract that a protocol implements, and the built-in protocols.
pub use quorumbench_protocols as protocols;
pub use released::{crdt, gossip};

// Former paths of these modules, for programs that still use them.
pub use analysis::{compare, export, history, report, summary};
pub use crdt as convergence;
pub use gossip::{epidemic, population};
pub use host::{disk, doctor};
pub use load::{batch, request};
pub use progress::metrics;
#[cfg(feature = "tui")]
pub use progress::tui;
pub use replica::{machine, node, session, wal};
pub use results::warnings;

#[doc(hidden)]
pub mod drive {
    pub use crate::cluster::{FaultReport as Aftermath, *};
    pub use crate::gossip::measure as gossip;
}

#[doc(hidden)]
pub mod live {
    pub use crate::measure::live::*;
    pub use crate::progress::{Forecast as Course, Planned, Status};
}
