//! The code that quorumbench measures: load, clients and replicas, and the virtual time that they can run in.
//!
//! **This crate is internal, and any release may change it.**
//!
//! Nothing here knows a config or a result. A [`Node`](replica::node::Node) and a [`Client`](client::Client) perform no I/O and
//! read no clock: the crate `quorumbench-harness` gives them the time, and carries their frames. Only the
//! [write-ahead log](replica::wal) has files and a thread.
//!
//! Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | [`settings`] | the values that configure this code: units, distributions, kinds of operations |
//! | [`load`] | what clients send, and when: arrivals, commands, requests, batches |
//! | [`relays`] | the routes of a leader's frames through its followers |
//! | [`replica`] | one replica: node, sessions, state machines, log |
//! | [`measure`] | histograms, windows, timelines, live counters |
//! | [`client`] | one client: a session with each group, redirects, resends |
//! | [`virtual_time`] | events, network and disks in virtual time |
//!
//! `Node` is generic, so the crate that names a protocol compiles it. A release build has no link-time optimisation, so a
//! function that a node calls for each batch needs `#[inline]`. `quorumbench run instructions` shows what a missing one costs.

pub mod settings;

pub mod load;
pub mod relays;
pub mod replica;

pub mod measure;

pub mod client;
pub mod virtual_time;
