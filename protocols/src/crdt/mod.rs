//! Conflict-free replicated data types: replicas that have received the same updates are equal, in whatever order these
//! came.
//!
//! Each type has two forms. A [`Lattice`] is merged by joins of *states* or *deltas*, of the same type, which may be
//! lost, duplicated and late (Shapiro, Preguica, Baquero, Zawirski, *Conflict-free Replicated Data Types*, SSS 2011;
//! Almeida, Shoker, Baquero, *Delta state replicated data types*, JPDC 2018). [`Operations`] have to be delivered
//! exactly once each, after their causes. The module [`reconcile`](crate::reconcile) exchanges both between replicas.
//!
//! | type | state | source |
//! |---|---|---|
//! | [`GCounter`] | a count for each replica | Shapiro et al. 2011 |
//! | [`PnCounter`] | two such counters | Shapiro et al. 2011 |
//! | [`OrSet`] | the dots of elements, and a causal context in place of tombstones | Bieniusa et al. 2012; Almeida et al. 2018 |
//! | [`LwwMap`] | for each key a value, or its removal, with a timestamp | Shapiro et al. 2011 |
//!
//! A text that several authors share is an [`Editor`], such as [`Rga`].
//!
//! ```
//! use quorumbench_protocols::NodeId;
//! use quorumbench_protocols::crdt::{Crdt, GCounter, Lattice};
//!
//! let (mut here, mut there) = (GCounter::default(), GCounter::default());
//! let delta = here.delta(NodeId(0), &2);
//! here.join(&delta);
//! there.join(&there.delta(NodeId(1), &3));
//! // A duplicate changes nothing.
//! there.join(&delta);
//! there.join(&delta);
//! assert_eq!(there.value(), 5);
//! assert_eq!(there.difference(&here).value(), 3, "what here has not heard yet");
//! ```

mod codec;
mod context;
mod editor;
mod g_counter;
mod lww_map;
mod operations;
mod or_set;
mod pn_counter;
mod rga;

use std::fmt::Debug;

use crate::wire::NodeId;

pub(crate) use codec::ascending;
pub use codec::{Encoded, EncodedPart, Reader, Size, Writer};
pub use context::{CausalContext, Dot};
pub use editor::Editor;
pub use g_counter::GCounter;
pub use lww_map::{LwwMap, MapUpdate, Stamp};
pub use operations::{Counter, MapOperation, MapOperations, SetOperation, SetOperations};
pub use or_set::{OrSet, SetUpdate};
pub use pn_counter::PnCounter;
pub use rga::Rga;

/// A join-semilattice in which each state is a join of irreducible parts.
///
/// [`Default`] is bottom, below all others.
pub trait Lattice: Encoded + Clone + Debug + Default + Eq {
    /// Replaces the state by the least one above both.
    fn join(&mut self, other: &Self);

    /// The least state that, joined with `known`, gives the same as `self` joined with `known`. It is the join of those
    /// parts of `self` that are not below `known` (Enes, Almeida, Baquero, Leitao, *Efficient synchronization of
    /// state-based CRDTs*, ICDE 2019, section III-B).
    #[must_use]
    fn difference(&self, known: &Self) -> Self;

    /// Splits the state into its join-irreducible parts: their join is `self`, and that of fewer is not (Enes et al.
    /// 2019, section III-A). Only for tests and small states, because there may be as many parts as there were updates.
    fn decompose(&self) -> Vec<Self>;

    /// Number of entries in the encoded state. An entry holds one part, or several that are encoded together.
    ///
    /// Metrics call an entry an *element*: one replica's count, one key of a map, one member of a set with its dot, or
    /// one range of removed dots.
    fn elements(&self) -> u64;

    /// Returns whether this is the state below all others.
    fn is_bottom(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether joining `self` into `other` would change nothing.
    fn is_below(&self, other: &Self) -> bool {
        self.difference(other).is_bottom()
    }
}

/// A lattice that represents a value, with updates that only move up in it.
pub trait Crdt: Lattice {
    /// An update by a user.
    type Update: Clone + Debug;
    /// The value that a user reads.
    type Value: Eq + Debug;
    /// The operation-based form of the type.
    type Operations: Operations<Self::Update, Value = Self::Value>;

    /// The delta of an update at a replica: joined with `self`, it gives the state after the update (a delta-mutator,
    /// Almeida et al. 2018, section 4). No two replicas may use the same node `at`.
    #[must_use]
    fn delta(&self, at: NodeId, update: &Self::Update) -> Self;

    /// The value that the state represents.
    fn value(&self) -> Self::Value;
}

/// The operation-based form of a type. Each operation is applied once, after its causes; concurrent ones commute.
pub trait Operations<U>: Encoded + Clone + Debug + Default + Eq {
    /// An operation, as sent to other replicas.
    type Operation: Encoded + Clone + Debug + Eq;
    /// The value that a user reads.
    type Value: Eq + Debug;

    /// Turns an update at a replica into an operation; `None` if it changes nothing.
    fn prepare(&self, at: NodeId, update: &U) -> Option<Self::Operation>;

    /// Applies an operation, whose unique id is `id`.
    fn apply(&mut self, id: Dot, operation: &Self::Operation);

    /// The value that the state represents.
    fn value(&self) -> Self::Value;
}
