//! Interface between the simulator and a protocol: getters for the checkers.

use quorumbench_config::spec::ReadsMode;
use quorumbench_protocols::{DeliveryKind, Feature, Frame, Head, NodeId, Payload, PeerSet, Protocol, Record, Slot};

/// A protocol that the simulator can check. It shows its state in terms that all ordered protocols share.
///
/// The methods are only getters. Checkers trust them about *state* (a log, a commit, a role); whether that state is allowed
/// is decided by code that is independent of the protocol.
pub trait CheckedProtocol: Protocol + Send + 'static {
    /// Paper whose properties are checked, besides those of every ordered protocol.
    const PAPER: Paper;
    /// Optional features of the protocol.
    const ABILITIES: Abilities;

    /// Returns the state of the node.
    fn view(&self) -> NodeView;

    /// Returns the term, ballot or epoch in which `slot` was written, if the slot is kept or was the last one trimmed.
    fn stamp(&self, slot: Slot) -> Option<u64>;

    /// Returns the content of `slot`, if it is kept.
    fn entry(&self, slot: Slot) -> Option<(DeliveryKind, &Payload)>;

    /// Returns the membership that the node uses; `None` for a protocol whose members never change.
    fn members(&self) -> Option<Membership> {
        None
    }

    /// Returns the promise of the node's acceptor, if it has one.
    fn promised(&self) -> Promised {
        Promised::default()
    }

    /// Returns the ballot and value that the node's acceptor has accepted in `slot`; `None` if there are none, or if the
    /// slot is settled.
    fn accepted(&self, slot: Slot) -> Option<(u64, &Payload)> {
        let _ = slot;
        None
    }

    /// Returns the acceptance that a record stands for, if any.
    fn vote(record: &Record) -> Option<Vote<'_>> {
        let _ = record;
        None
    }

    /// Returns the effect of a frame on the channel from a leader to a follower, if the protocol sends its transactions on
    /// such channels without gaps.
    fn carried(frame: &Frame) -> Option<Carried> {
        let _ = frame;
        None
    }

    /// Describes a frame of this protocol in a few words.
    fn describe(head: &Head) -> String;
}

/// Paper that defines the properties of a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Paper {
    /// Ongaro & Ousterhout: election safety, leader completeness, leader append-only, log matching.
    Raft,
    /// Lamport, and work that builds on it: the promises and acceptances of acceptors, and the values that these choose.
    /// Nodes may know a slot's value under different ballots.
    Paxos,
    /// Junqueira, Reed & Serafini: the order of primaries, in addition to the properties of Raft's logs. Stamps have the
    /// epoch in the high half and its primary's counter in the low half.
    Zab,
    /// None: the protocol shows no log, and is judged by what it delivers.
    Unknown,
}

/// An acceptor's promise to accept nothing below `ballot`. Promises for later slots are greater than all promises for
/// earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Promised {
    /// Slot to which the promise applies; zero for all slots.
    pub slot: Slot,
    /// Ballot as a number, in the order of ballots.
    pub ballot: u64,
}

impl Promised {
    /// Returns whether the promise applies to this slot.
    pub(super) fn covers(self, slot: Slot) -> bool {
        self.slot == Slot::ZERO || self.slot == slot
    }
}

/// An acceptance of a value by an acceptor.
#[derive(Clone, Copy, Debug)]
pub struct Vote<'a> {
    /// Slot of the value.
    pub slot: Slot,
    /// Ballot as a number, in the order of ballots.
    pub ballot: u64,
    /// Accepted value: a client's batch, or an empty payload for a no-op.
    pub body: &'a Payload,
}

/// Effect of a frame on the channel from a leader to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Carried {
    /// Tells the follower that the next transactions of this epoch begin after this slot.
    Begin(u64, Slot),
    /// Carries the transaction of this slot to the follower.
    Transaction(Slot),
    /// Tells the leader of this epoch that the follower has everything up to this slot.
    Held(u64, Slot),
}

/// Optional features of a protocol. A seed draws them for every protocol, and those that a protocol lacks are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Abilities {
    /// Members can be added and removed.
    pub members: bool,
    /// Quorums need not be majorities.
    pub quorums: bool,
    /// Some replicas may be observers, which never vote.
    pub observers: bool,
    /// Read modes, besides reads through the log.
    pub reads: &'static [ReadsMode],
}

impl Abilities {
    /// Returns the abilities of a protocol with these features.
    pub const fn of(features: &[Feature]) -> Self {
        use ReadsMode::{Index, Lease, Stale};
        const READS: [&[ReadsMode]; 8] = [
            &[],
            &[Index],
            &[Lease],
            &[Index, Lease],
            &[Stale],
            &[Index, Stale],
            &[Lease, Stale],
            &[Index, Lease, Stale],
        ];
        let mut abilities = Self { members: false, quorums: false, observers: false, reads: &[] };
        let mut reads = 0;
        let mut index = 0;
        while index < features.len() {
            match features[index] {
                Feature::IndexReads => reads |= 1,
                Feature::LeaseReads => reads |= 2,
                Feature::StaleReads => reads |= 4,
                Feature::Members => abilities.members = true,
                Feature::Quorums => abilities.quorums = true,
                Feature::Observers => abilities.observers = true,
                _ => {}
            }
            index += 1;
        }
        Self { reads: READS[reads], ..abilities }
    }
}

/// State of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeView {
    /// Current term, ballot or epoch.
    pub term: u64,
    /// Letter for its role in traces.
    pub role: char,
    /// True if it leads in this term.
    pub leads: bool,
    /// Node that it has voted for in this term.
    pub voted_for: Option<NodeId>,
    /// Last slot that it considers committed.
    pub committed: Slot,
    /// Last slot that it has trimmed.
    pub trimmed: Slot,
    /// Last slot of its log.
    pub last: Slot,
}

/// Membership of a cluster, as known to one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// Slot in which it was written; zero for the initial one.
    pub slot: Slot,
    /// Nodes that vote.
    pub voters: PeerSet,
    /// Previous voters, which still have a vote in a joint configuration. Otherwise empty.
    pub outgoing: PeerSet,
    /// Nodes that receive everything, but do not vote.
    pub learners: PeerSet,
}

impl Membership {
    /// Returns all members.
    pub fn all(&self) -> PeerSet {
        self.voters | self.outgoing | self.learners
    }

    /// Returns the sets of voters that must each agree: two in a joint configuration, otherwise one.
    pub(super) fn electorates(&self) -> impl Iterator<Item = PeerSet> {
        [self.voters, self.outgoing].into_iter().filter(|voters| !voters.is_empty())
    }
}

/// Returns true if `nodes` include more than half of the `voters`.
pub(super) fn has_majority(voters: PeerSet, nodes: PeerSet) -> bool {
    2 * voters.iter().filter(|&id| nodes.contains(id)).count() > voters.len()
}
