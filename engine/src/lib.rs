//! The benchmarking engine: it generates load, runs clusters, measures, and stores and summarises results.
//!
//! The engine is four crates. This one exports the stable items of the other three, so a program depends only on it.
//!
//! | crate | role | modules here |
//! |---|---|---|
//! | `quorumbench-node` | is measured | [`load`], [`replica`], [`measure`], [`client`] |
//! | `quorumbench-harness` | runs one point | [`spec`], [`check`], [`host`], [`remote`], [`systems`], [`cluster`], [`results`], [`gossip`], [`crdt`] |
//! | `quorumbench-simulator` | checks the protocols under faults | [`sim`] |
//! | `quorumbench` | runs experiments, and interprets their results | those below |
//!
//! Each folder of this crate imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `api` | the public paths of the other three crates |
//! | [`progress`] | display of a running experiment: bar, full screen, Prometheus |
//! | [`analysis`] | interpretation of results: answer, tables, report, comparison, history, exports |
//! | [`run`] | an experiment: every point in a fair order, each stored at once |
//! | [`tune`] | a search over settings |
//! | `calibrate` | the costs of this machine, for virtual time |
//! | [`cli`] | the subcommands of the program |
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

mod api;

pub mod progress;

pub mod analysis;
pub mod run;
pub mod tune;

mod calibrate;

pub mod cli;
mod program;
mod released;
pub mod schema;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;

pub use api::harness::*;
pub use api::node::*;
pub use api::simulator::*;
/// The allocator that the built-in protocols are measured with. A [`Program`] makes it the global one.
pub use mimalloc::MiMalloc as Allocator;
pub use program::Program;
/// The contract that a protocol implements, and the built-in protocols.
pub use quorumbench_protocols as protocols;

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
