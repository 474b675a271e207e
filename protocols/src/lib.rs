//! Distributed protocols as state machines without I/O.
//!
//! A protocol has no access to time, randomness, sockets, threads or files. `now` and a seed come in, and an [`Outbox`]
//! goes out, so the same code is *measured* on real transports and *checked* in a simulator.
//!
//! The crate rests on three ideas:
//!
//! 1. **A slot is a batch, and a batch is the client's bytes verbatim.** A protocol orders batches, and never looks
//!    inside, re-encodes or copies them. A message is a fixed [`Head`] and at most one shared [`Payload`].
//! 2. **Step accumulates, flush emits.** The driver steps everything that has arrived, and flushes once. However much
//!    came, there is one acknowledgement and one advance of the commit.
//! 3. **Durability is an input.** A flush emits records, and [`Input::Durable`] confirms them later. Without a disk the
//!    driver confirms them at once, and the protocol's code is the same.
//!
//! The contract is in [`io`], and frames are in [`wire`]. Protocols share [`log`], [`quorum`], [`window`] and [`prng`],
//! and inside the crate `journal` (durability of records), `timer` (elections), `snapshots` (trimming of log and
//! journal), `transfer` (sending snapshots), `handover` (transfer of leadership) and `reads` (reads outside the log). The
//! protocols are [`raft`], [`multipaxos`], [`zab`] and [`paxos`]. The [`baselines`] are not protocols but lower bounds, with
//! which a protocol's numbers are compared. [`gossip`] orders nothing: an update spreads from node to node. Data types
//! that need no agreement are in [`crdt`], and the protocols that synchronize their replicas in [`reconcile`]. [`swim`]
//! detects failures.
//! [`commit`] has transactions over several consensus groups. [`tendermint`] and [`nakamoto`] order blocks among replicas
//! that may lie, and [`twins`] makes a Byzantine replica of any protocol.
//!
//! Replicas that answer their clients alone exchange their writes by [`deltas`]. [`nwr`] adds quorums to that.
//!
//! Tiny clusters are also checked exhaustively (`tests/exhaustive`): three nodes of each protocol, up to three commands
//! and timeouts, a crash, a lost, doubled or late frame, and fast or slow disks, in every possible order. The checks
//! cover agreement on each slot, delivery in order and once, integrity, and one leader for each term, ballot or epoch.
//!
//! # Driving one by hand
//!
//! ```
//! use bytes::Bytes;
//! use quorumbench_protocols::baselines::Star;
//! use quorumbench_protocols::{Config, Frame, Input, Nanos, NodeId, Outbox, Protocol};
//!
//! # fn main() -> Result<(), quorumbench_protocols::Malformed> {
//! let now = Nanos::ZERO;
//! let mut leader = Star::new(&Config::new(NodeId(0), 2), 1);
//! let mut follower = Star::new(&Config::new(NodeId(1), 2), 2);
//! let (mut out, mut theirs) = (Outbox::default(), Outbox::default());
//!
//! // The follower's first deadline has passed: it announces itself to the leader.
//! follower.step(now, Input::Timeout, &mut theirs)?;
//! let hello = theirs.transmits.remove(0);
//! leader.step(now, Input::Frame(&Frame { head: hello.head, body: hello.body }), &mut out)?;
//!
//! // A client's batch: one record for the leader's journal, one transmit for all followers.
//! leader.step(now, Input::Submit(&Bytes::from_static(b"a batch").into()), &mut out)?;
//! leader.flush(now, &mut out);
//! let (record, propose) = (out.records.remove(0), out.transmits.remove(0));
//!
//! // The follower records it, and acknowledges it once it is durable.
//! follower.step(now, Input::Frame(&Frame { head: propose.head, body: propose.body }), &mut theirs)?;
//! follower.step(now, Input::Durable(theirs.records[0].lsn), &mut theirs)?;
//! follower.flush(now, &mut theirs);
//! let acknowledgement = theirs.transmits.remove(0);
//!
//! // Leader and follower are a majority: the batch is delivered, verbatim.
//! leader.step(now, Input::Durable(record.lsn), &mut out)?;
//! leader.step(now, Input::Frame(&Frame { head: acknowledgement.head, body: acknowledgement.body }), &mut out)?;
//! leader.flush(now, &mut out);
//! assert_eq!(out.deliveries[0].body.pieces()[0], "a batch");
//! # Ok(())
//! # }
//! ```

pub mod baselines;
mod burst;
mod chains;
pub mod chunked;
pub mod commit;
pub mod crdt;
pub mod deltas;
mod feature;
mod follower_reads;
pub mod gossip;
mod handover;
pub mod io;
mod journal;
pub mod log;
pub mod multipaxos;
pub mod mutant;
pub mod nakamoto;
pub mod names;
pub mod nwr;
pub mod paxos;
pub mod prng;
pub mod quorum;
pub mod raft;
mod reads;
pub mod reconcile;
mod settings;
mod snapshots;
pub mod swim;
pub mod tendermint;
mod timer;
mod transfer;
pub mod twins;
pub mod window;
pub mod wire;
pub mod zab;

pub use feature::Feature;
pub use io::{
    Change, Config, Deliver, Delivery, DeliveryKind, Input, Leadership, Outbox, Protocol, ReadAnswer, ReadMode,
    ReadOutcome, Record, Refusal, Snapshot, SnapshotStage, Transmit,
};
pub use log::LogSize;
pub use prng::Prng;
pub use settings::{CommitNotice, Setting, SettingError, Settings};
pub use wire::{Frame, Head, Lsn, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};
