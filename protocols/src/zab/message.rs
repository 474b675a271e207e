//! Messages of ZAB, and their encoding in the six words of a head.

use super::zxid::Zxid;
use crate::burst::Steps;
use crate::transfer::Part;
use crate::wire::{Frame, Head, LIMIT, Malformed, NodeId, PeerSet, Slot, reject, within_reach};

mod text;

/// A message of ZAB, read from a frame. A transaction's batch stays in the frame's body.
///
/// Messages on one follower's connection carry its session. Messages that go to all followers at once carry the epoch
/// and a transaction's slot, which are the same for all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// Leader election: the sender's role and vote (report, section 4.1).
    Notification(Notification),
    /// FOLLOWERINFO, the paper's CEPOCH: a follower or observer connects.
    FollowerInfo {
        /// Last epoch that the sender has accepted.
        accepted: u64,
        /// Number that the sender gave to this connection.
        session: u64,
    },
    /// LEADERINFO, the paper's NEWEPOCH.
    LeaderInfo {
        /// The epoch that the leader proposes.
        epoch: u64,
        /// The follower's connection.
        session: u64,
    },
    /// ACKEPOCH: the follower's epochs and the end of its history.
    AckEpoch(AckEpoch),
    /// DIFF or TRUNC: the slot after which transactions follow.
    Sync(Sync),
    /// SNAP: a part of a snapshot, in the frame's body.
    Chunk(Chunk),
    /// Progress of a snapshot's transfer.
    Received {
        /// The leader's epoch.
        epoch: u64,
        /// The follower's connection.
        session: u64,
        /// The snapshot's last slot.
        slot: Slot,
        /// Bytes that have arrived, from the snapshot's start.
        offset: u64,
    },
    /// NEWLEADER: the end of the history with which the epoch begins for this follower.
    NewLeader(Point),
    /// Acknowledges NEWLEADER: that history is durable, and so is the epoch.
    AckNewLeader(Point),
    /// UPTODATE, the paper's COMMIT of NEWLEADER: the leader is established, and everything up to this point is
    /// committed.
    UpToDate(Point),
    /// PROPOSAL: a transaction.
    Propose(Propose),
    /// Acknowledges all transactions of a flush.
    Ack(Ack),
    /// COMMIT: everything up to a slot is committed.
    Commit {
        /// The leader's epoch.
        epoch: u64,
        /// The last committed slot.
        slot: Slot,
        /// The transaction in that slot.
        zxid: Zxid,
        /// Every member holds everything up to this slot, durably and committed.
        trim: Slot,
    },
    /// Sign of life of the leader, with the end of what it sent on this channel.
    Ping(Ping),
    /// SYNC: asks how far the sender must be before it can serve its reads.
    SyncRequest {
        /// The leader's epoch.
        epoch: u64,
        /// The follower's connection.
        session: u64,
        /// Number of the SYNC on this connection, from 1.
        number: u64,
    },
    /// Answers a SYNC.
    Synced {
        /// The leader's epoch.
        epoch: u64,
        /// The follower's connection.
        session: u64,
        /// Number of the SYNC.
        number: u64,
        /// Last slot committed when the SYNC came, by a leader that still led then.
        slot: Slot,
    },
}

/// Role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Looks for a leader.
    Looking,
    /// Follows a leader.
    Following,
    /// Leads, or tries to.
    Leading,
    /// Receives everything and never votes.
    Observing,
}

/// A vote for a leader. Of two votes the greater wins: by epoch, then by transaction, then by id, so that no two
/// candidates are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vote {
    /// The candidate's current epoch.
    pub epoch: u64,
    /// Last transaction of the candidate's history.
    pub zxid: Zxid,
    /// The candidate.
    pub id: NodeId,
}

/// An election message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Notification {
    /// Number of the election: a logical clock.
    pub round: u64,
    /// The sender's role.
    pub standing: Standing,
    /// The sender's vote; an observer has none while it looks.
    pub vote: Option<Vote>,
    /// Nodes that the sender has heard recently.
    pub hears: PeerSet,
    /// Nodes among them that hear the sender, too: a connection works both ways. A leader adds its followers.
    pub connected: PeerSet,
}

/// A follower's acceptance of an epoch, now or earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AckEpoch {
    /// The accepted epoch.
    pub epoch: u64,
    /// The follower's connection.
    pub session: u64,
    /// The follower's current epoch: the last one whose history it has.
    pub current: u64,
    /// Last transaction of the follower's history.
    pub last: Zxid,
    /// True if the follower accepted the epoch from this leader. Otherwise its acceptance does not count here.
    pub promised: bool,
}

/// Last point that both histories share. The follower cuts everything after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sync {
    /// The leader's epoch.
    pub epoch: u64,
    /// The follower's connection.
    pub session: u64,
    /// Last slot in common.
    pub slot: Slot,
    /// The transaction in that slot.
    pub zxid: Zxid,
    /// True for TRUNC, which cuts part of the follower's history; false for DIFF.
    pub truncate: bool,
}

/// A point in the history, sent on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// The leader's epoch.
    pub epoch: u64,
    /// The follower's connection.
    pub session: u64,
    /// Slot of the point.
    pub slot: Slot,
    /// The transaction in that slot.
    pub zxid: Zxid,
}

/// A part of the leader's snapshot, for a follower that lacks trimmed transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The leader's epoch.
    pub epoch: u64,
    /// The follower's connection.
    pub session: u64,
    /// Last slot in the snapshot.
    pub slot: Slot,
    /// The transaction in that slot.
    pub zxid: Zxid,
    /// Offset of the frame's bytes in the snapshot.
    pub offset: u64,
    /// Size of the snapshot in bytes.
    pub total: u64,
}

/// A proposed transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Propose {
    /// The leader's epoch. During synchronization, the transaction itself may be of an older one.
    pub epoch: u64,
    /// Slot of the transaction in the history.
    pub slot: Slot,
    /// The transaction's id.
    pub zxid: Zxid,
    /// Id of the transaction before it.
    pub prev: Zxid,
}

/// Progress of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ack {
    /// The leader's epoch.
    pub epoch: u64,
    /// Last slot up to which everything is durable.
    pub durable: Slot,
    /// The transaction in that slot.
    pub zxid: Zxid,
    /// Last slot up to which everything has arrived.
    pub received: Slot,
    /// Last round of pings that has arrived.
    pub round: u64,
    /// The follower's connection.
    pub session: u64,
}

/// End of a channel's stream. It shows a follower whether it lost the last messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ping {
    /// The leader's epoch.
    pub epoch: u64,
    /// Last slot sent.
    pub last: Slot,
    /// The transaction in that slot.
    pub zxid: Zxid,
    /// Last slot sent as committed.
    pub commit: Slot,
    /// Every member holds everything up to this slot, durably and committed.
    pub trim: Slot,
    /// Number of the leader's round of pings, repeated in the answers.
    pub round: u64,
    /// True if NEWLEADER was sent.
    pub new_leader: bool,
    /// True if UPTODATE was sent.
    pub up_to_date: bool,
}

/// Kind of a record of epochs. `words`: the accepted epoch, its proposer ([`NOBODY`] for none), the current epoch, and
/// the last slot of the history, after which everything was cut.
pub const EPOCHS: u8 = 15;
/// Kind of a record of a snapshot. `words`: its slot, the transaction there, the accepted epoch, its proposer, and the
/// current epoch. The epochs are repeated so that earlier records can be deleted.
pub const SNAPSHOT: u8 = 16;
/// Stands for no node where an id is expected.
pub const NOBODY: u64 = u32::MAX as u64;

const NOTIFICATION: u8 = 1;
const FOLLOWER_INFO: u8 = 2;
const LEADER_INFO: u8 = 3;
const ACK_EPOCH: u8 = 4;
const SYNC: u8 = 5;
const CHUNK: u8 = 6;
const RECEIVED: u8 = 7;
const NEW_LEADER: u8 = 8;
const ACK_NEW_LEADER: u8 = 9;
const UP_TO_DATE: u8 = 10;
pub(super) const PROPOSE: u8 = 11;
const ACK: u8 = 12;
const COMMIT: u8 = 13;
const PING: u8 = 14;
const SYNC_REQUEST: u8 = 17;
const SYNCED: u8 = 18;

/// Epochs stay below this limit, because they are the high half of a [`Zxid`].
pub(super) const EPOCHS_END: u64 = LIMIT >> 32;

impl Chunk {
    pub(super) fn part(&self) -> Part {
        Part { slot: self.slot, stamp: self.zxid.0, offset: self.offset, total: self.total }
    }
}

impl Standing {
    const ALL: [Self; 4] = [Self::Looking, Self::Following, Self::Leading, Self::Observing];
}

impl Propose {
    /// The difference between consecutive proposals of one epoch: the slot and both zxids rise.
    pub(super) const STEPS: Steps = [0, 1, 1, 1, 0, 0];

    pub(super) const fn words(&self) -> [u64; 6] {
        [self.epoch, self.slot.0, self.zxid.0, self.prev.0, 0, 0]
    }
}

impl Message {
    /// Reads a frame, and checks all that can be checked without knowing the receiver's state.
    ///
    /// # Errors
    /// If no correct node in any state sends such a frame.
    pub fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, Self::check, "not a message of ZAB")
    }

    fn of_words(head: &Head) -> Option<Self> {
        let words = head.words;
        let [epoch, session, ..] = words;
        let (flag, slot, zxid) =
            (|bit: u8| head.flags & bit != 0, |at: usize| Slot(words[at]), |at: usize| Zxid(words[at]));
        let point = Point { epoch, session, slot: slot(2), zxid: zxid(3) };
        Some(match head.kind {
            NOTIFICATION => Self::Notification(Notification {
                round: words[0],
                standing: *Standing::ALL.get(usize::from(head.flags))?,
                vote: (words[3] != NOBODY).then(|| Vote {
                    epoch: words[1],
                    zxid: zxid(2),
                    id: NodeId(u32::try_from(words[3]).unwrap_or(u32::MAX)),
                }),
                hears: PeerSet::from_bits(words[5]),
                connected: PeerSet::from_bits(words[4]),
            }),
            FOLLOWER_INFO => Self::FollowerInfo { accepted: epoch, session },
            LEADER_INFO => Self::LeaderInfo { epoch, session },
            ACK_EPOCH => {
                Self::AckEpoch(AckEpoch { epoch, session, current: words[2], last: zxid(3), promised: flag(1) })
            }
            SYNC => Self::Sync(Sync { epoch, session, slot: slot(2), zxid: zxid(3), truncate: flag(1) }),
            CHUNK => {
                Self::Chunk(Chunk { epoch, session, slot: slot(2), zxid: zxid(3), offset: words[4], total: words[5] })
            }
            RECEIVED => Self::Received { epoch, session, slot: slot(2), offset: words[3] },
            NEW_LEADER => Self::NewLeader(point),
            ACK_NEW_LEADER => Self::AckNewLeader(point),
            UP_TO_DATE => Self::UpToDate(point),
            PROPOSE => Self::Propose(Propose { epoch, slot: slot(1), zxid: zxid(2), prev: zxid(3) }),
            ACK => Self::Ack(Ack {
                epoch,
                durable: slot(1),
                zxid: zxid(2),
                received: slot(3),
                round: words[4],
                session: words[5],
            }),
            COMMIT => Self::Commit { epoch, slot: slot(1), zxid: zxid(2), trim: slot(3) },
            PING => Self::Ping(Ping {
                epoch,
                last: slot(1),
                zxid: zxid(2),
                commit: slot(3),
                trim: slot(4),
                round: words[5],
                new_leader: flag(1),
                up_to_date: flag(2),
            }),
            SYNC_REQUEST => Self::SyncRequest { epoch, session, number: words[2] },
            SYNCED => Self::Synced { epoch, session, number: words[2], slot: slot(3) },
            _ => return None,
        })
    }

    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let head = &frame.head;
        let flags = match head.kind {
            NOTIFICATION | PING => 3,
            ACK_EPOCH | SYNC => 1,
            _ => 0,
        };
        let numbers = if head.kind == NOTIFICATION { &head.words[..5] } else { &head.words[..] };
        within_reach(numbers)?;
        frame.check(flags, matches!(head.kind, PROPOSE | CHUNK))?;
        if let Self::Notification(notification) = self {
            return notification.check();
        }
        reject(head.words[0] >= EPOCHS_END - 1, "the epoch is out of range")?;
        reject(head.words[0] == 0 && head.kind != FOLLOWER_INFO, "the epoch is zero")?;
        reject(self.session() == Some(0), "the connection's number is zero")?;
        let place = |slot: Slot, zxid: Zxid| {
            reject((slot == Slot::ZERO) != (zxid == Zxid::ZERO), "slot and zxid must both be zero, or neither")?;
            reject(
                (zxid.epoch() == 0 || zxid.counter() == 0) && zxid != Zxid::ZERO,
                "the zxid's epoch or counter is zero",
            )?;
            reject(zxid.epoch() > head.words[0], "the zxid's epoch is above the leader's epoch")
        };
        match *self {
            Self::AckEpoch(ack) => {
                reject(ack.current > ack.epoch, "the current epoch is above the accepted one")?;
                reject(ack.last.epoch() > ack.epoch, "the last zxid's epoch is above the accepted one")
            }
            Self::Sync(Sync { slot, zxid, .. })
            | Self::NewLeader(Point { slot, zxid, .. })
            | Self::AckNewLeader(Point { slot, zxid, .. })
            | Self::UpToDate(Point { slot, zxid, .. })
            | Self::Commit { slot, zxid, .. } => place(slot, zxid),
            Self::Ack(ack) => {
                reject(ack.durable > ack.received, "the durable slot is beyond the received one")?;
                place(ack.durable, ack.zxid)
            }
            Self::Ping(ping) => {
                reject(ping.commit > ping.last, "the committed slot is beyond the last one")?;
                place(ping.last, ping.zxid)
            }
            Self::Propose(propose) => {
                reject(propose.slot == Slot::ZERO, "the slot is zero")?;
                place(propose.slot, propose.zxid)?;
                reject(propose.prev >= propose.zxid, "the previous zxid is not below the proposed one")?;
                place(propose.slot - 1, propose.prev)
            }
            Self::Chunk(chunk) => {
                chunk.part().check(head.body_len.into())?;
                place(chunk.slot, chunk.zxid)
            }
            Self::SyncRequest { number, .. } | Self::Synced { number, .. } => {
                reject(number == 0, "the SYNC's number is zero")
            }
            _ => Ok(()),
        }
    }

    /// Number of the connection that the message belongs to, if any.
    fn session(&self) -> Option<u64> {
        match *self {
            Self::FollowerInfo { session, .. }
            | Self::LeaderInfo { session, .. }
            | Self::AckEpoch(AckEpoch { session, .. })
            | Self::Sync(Sync { session, .. })
            | Self::Chunk(Chunk { session, .. })
            | Self::Received { session, .. }
            | Self::NewLeader(Point { session, .. })
            | Self::AckNewLeader(Point { session, .. })
            | Self::UpToDate(Point { session, .. })
            | Self::SyncRequest { session, .. }
            | Self::Synced { session, .. }
            | Self::Ack(Ack { session, .. }) => Some(session),
            _ => None,
        }
    }

    /// Returns whether this is a message from a follower to its leader.
    pub(super) const fn is_followers(&self) -> bool {
        matches!(
            self,
            Self::FollowerInfo { .. }
                | Self::AckEpoch(_)
                | Self::AckNewLeader(_)
                | Self::Ack(_)
                | Self::Received { .. }
                | Self::SyncRequest { .. }
        )
    }

    /// Encodes the message as a head. The caller fills in group, sender and body length.
    pub fn head(&self) -> Head {
        let point = |p: Point| [p.epoch, p.session, p.slot.0, p.zxid.0, 0, 0];
        let (kind, flags, words) = match *self {
            Self::Notification(n) => {
                let (epoch, zxid, id) =
                    n.vote.map_or((0, 0, NOBODY), |vote| (vote.epoch, vote.zxid.0, u64::from(vote.id.0)));
                (NOTIFICATION, n.standing as u8, [n.round, epoch, zxid, id, n.connected.bits(), n.hears.bits()])
            }
            Self::FollowerInfo { accepted, session } => (FOLLOWER_INFO, 0, [accepted, session, 0, 0, 0, 0]),
            Self::LeaderInfo { epoch, session } => (LEADER_INFO, 0, [epoch, session, 0, 0, 0, 0]),
            Self::AckEpoch(a) => (ACK_EPOCH, u8::from(a.promised), [a.epoch, a.session, a.current, a.last.0, 0, 0]),
            Self::Sync(s) => (SYNC, u8::from(s.truncate), [s.epoch, s.session, s.slot.0, s.zxid.0, 0, 0]),
            Self::Chunk(c) => (CHUNK, 0, [c.epoch, c.session, c.slot.0, c.zxid.0, c.offset, c.total]),
            Self::Received { epoch, session, slot, offset } => (RECEIVED, 0, [epoch, session, slot.0, offset, 0, 0]),
            Self::NewLeader(p) => (NEW_LEADER, 0, point(p)),
            Self::AckNewLeader(p) => (ACK_NEW_LEADER, 0, point(p)),
            Self::UpToDate(p) => (UP_TO_DATE, 0, point(p)),
            Self::Propose(p) => (PROPOSE, 0, p.words()),
            Self::Ack(a) => (ACK, 0, [a.epoch, a.durable.0, a.zxid.0, a.received.0, a.round, a.session]),
            Self::Commit { epoch, slot, zxid, trim } => (COMMIT, 0, [epoch, slot.0, zxid.0, trim.0, 0, 0]),
            Self::Ping(p) => {
                let flags = u8::from(p.new_leader) | u8::from(p.up_to_date) << 1;
                (PING, flags, [p.epoch, p.last.0, p.zxid.0, p.commit.0, p.trim.0, p.round])
            }
            Self::SyncRequest { epoch, session, number } => (SYNC_REQUEST, 0, [epoch, session, number, 0, 0, 0]),
            Self::Synced { epoch, session, number, slot } => (SYNCED, 0, [epoch, session, number, slot.0, 0, 0]),
        };
        Head { kind, flags, words, ..Head::default() }
    }
}

impl Notification {
    fn check(&self) -> Result<(), &'static str> {
        let Some(vote) = self.vote else {
            return reject(!matches!(self.standing, Standing::Looking), "a node that is not looking has no vote");
        };
        reject(vote.epoch >= EPOCHS_END - 1, "the epoch is out of range")?;
        reject(vote.id.0 as usize >= PeerSet::CAPACITY, "the vote's node id is out of range")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Payload;

    fn read(head: Head) -> Result<Message, Malformed> {
        Message::read(&Frame { head, body: Payload::EMPTY })
    }

    #[test]
    fn messages_round_trip() {
        let (epoch, session, slot, zxid) = (7, 99, Slot(5), Zxid::new(6, 3));
        let point = Point { epoch, session, slot, zxid };
        let vote = Vote { epoch: 6, zxid, id: NodeId(2) };
        for message in [
            Message::Notification(Notification {
                round: 4,
                standing: Standing::Leading,
                vote: Some(vote),
                hears: PeerSet::from_bits(u64::MAX),
                connected: PeerSet::from_bits(5),
            }),
            Message::Notification(Notification {
                round: 1,
                standing: Standing::Looking,
                vote: None,
                hears: PeerSet::EMPTY,
                connected: PeerSet::EMPTY,
            }),
            Message::FollowerInfo { accepted: 0, session },
            Message::LeaderInfo { epoch, session },
            Message::AckEpoch(AckEpoch { epoch, session, current: 6, last: zxid, promised: true }),
            Message::Sync(Sync { epoch, session, slot, zxid, truncate: true }),
            Message::Received { epoch, session, slot, offset: 3 },
            Message::NewLeader(point),
            Message::AckNewLeader(point),
            Message::UpToDate(Point { slot: Slot::ZERO, zxid: Zxid::ZERO, ..point }),
            Message::Propose(Propose { epoch, slot, zxid, prev: Zxid::new(6, 2) }),
            Message::Ack(Ack { epoch, durable: slot, zxid, received: Slot(6), round: 8, session }),
            Message::Commit { epoch, slot, zxid, trim: Slot(2) },
            Message::Ping(Ping {
                epoch,
                last: slot,
                zxid,
                commit: Slot(4),
                trim: Slot(3),
                round: 9,
                new_leader: true,
                up_to_date: false,
            }),
            Message::SyncRequest { epoch, session, number: 2 },
            Message::Synced { epoch, session, number: 2, slot },
        ] {
            assert_eq!(read(message.head()), Ok(message));
        }
    }

    #[test]
    fn a_record_is_not_a_message() {
        assert!(read(Head { kind: EPOCHS, words: [1; 6], ..Head::default() }).is_err());
    }

    #[test]
    fn votes_are_totally_ordered() {
        let vote = |epoch, zxid, id| Vote { epoch, zxid: Zxid(zxid), id: NodeId(id) };
        assert!(vote(2, 1, 0) > vote(1, 9, 9), "by epoch");
        assert!(vote(2, 2, 0) > vote(2, 1, 9), "then by transaction");
        assert!(vote(2, 2, 1) > vote(2, 2, 0), "then by id");
    }
}
