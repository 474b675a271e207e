//! Names of the properties.

/// A term has at most one leader.
pub const ELECTION_SAFETY: &str = "election safety";
/// A leader has everything that was committed in earlier terms.
pub const LEADER_COMPLETENESS: &str = "leader completeness";
/// A learner never leads.
pub(crate) const LEARNERS_ONLY_LEARN: &str = "learners only learn";
/// A leader only appends.
pub(crate) const LEADER_APPEND_ONLY: &str = "leader append-only";
/// Slots with the same index and term have the same log up to there.
pub(crate) const LOG_MATCHING: &str = "log matching";
/// Every accepted value is a client's batch or a no-op.
pub(crate) const CHOSEN_IS_PROPOSED: &str = "only a proposed value is chosen";
/// A slot has at most one chosen value.
pub(crate) const CHOSEN_ONCE: &str = "only one value is chosen";
/// Nodes learn no value that is not chosen.
pub(crate) const LEARNED_IS_CHOSEN: &str = "only what is chosen is learned";
/// Acceptors keep their promises.
pub(crate) const PROMISES_KEPT: &str = "promises are kept";
/// A proposer uses no ballot twice.
pub(crate) const ONE_VALUE_PER_BALLOT: &str = "one value per ballot";
/// Slots that a node considers committed stay as they are.
pub const COMMITTED_NEVER_CHANGES: &str = "committed slots never change";
/// All nodes apply the same at a slot.
pub const STATE_MACHINE_SAFETY: &str = "state machine safety";
/// Every slot is delivered once, in order.
pub const DELIVERY_IN_ORDER: &str = "delivery in slot order, once";
/// A primary's transactions come in the order in which it broadcast them, without a gap.
pub(crate) const LOCAL_PRIMARY_ORDER: &str = "local primary order";
/// Transactions come in the order of their primaries.
pub(crate) const GLOBAL_PRIMARY_ORDER: &str = "global primary order";
/// A primary broadcasts only once it has every delivered transaction of earlier ones.
pub(crate) const PRIMARY_INTEGRITY: &str = "primary integrity";
/// A leader proposes every transaction to each follower, and each after those before it.
pub(crate) const NO_GAPS: &str = "proposals leave no gap";
/// Of the frames that a leader sent to a node, its protocol gets a subsequence, with sender and bytes unchanged.
pub(crate) const RELAYS_KEEP_ORDER: &str = "relays keep order";
/// No leader routes through a node that it has not heard for an election timeout.
pub(crate) const SILENT_RELAYS_BYPASSED: &str = "silent relays are bypassed";
/// Each batch changes the state at most once.
pub(crate) const APPLIED_AT_MOST_ONCE: &str = "applied at most once";
/// A client's batches are chosen in the order in which it sent them.
pub(crate) const CLIENT_ORDER: &str = "client order";
/// Answered batches are committed, and stay so.
pub const ACKNOWLEDGED_IS_KEPT: &str = "nothing acknowledged is lost";
/// Replies are those of a single map.
pub(crate) const REPLIES_AGREE: &str = "replies do not contradict";
/// A batch answered before another was sent comes before it.
pub(crate) const REAL_TIME_ORDER: &str = "real-time order";
/// A read that bypasses the log is at least as new as everything known when it was sent.
pub const LINEARIZABLE_READS: &str = "linearizable reads";
/// A stale read returns the map's state at a committed slot, no older than what its client was told before.
pub(crate) const STALE_READS: &str = "stale reads were once true";
/// Some linearization explains all results of the clients.
pub const LINEARIZABILITY: &str = "linearizability";
/// The search for a linearization came to a verdict.
pub(crate) const UNDECIDED: &str = "linearizability is decided";
/// Correct nodes accept each other's frames and their own records.
pub const WELL_FORMED: &str = "correct nodes are well-formed";
/// A healed majority makes progress.
pub const LIVENESS: &str = "liveness";
/// Once a fault has ended and the links have room, all replicas catch up under one leader.
pub(crate) const RECOVERY: &str = "recovery under one leader";
/// No code of a protocol panics.
pub const NO_PANIC: &str = "no panic";
/// A protocol from elsewhere keeps the numbered rules of [`Protocol`](quorumbench_protocols::Protocol).
pub(crate) const CONTRACT: &str = "contract of a protocol";
