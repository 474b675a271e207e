//! The contract between a protocol and its driver.

use std::collections::VecDeque;
use std::ops::Range;
use std::vec::Drain;

use crate::feature::Feature;
use crate::log::{Entry, LogSize};
use crate::mutant::Switch;
use crate::quorum::Quorums;
use crate::settings::{SettingError, Settings};
use crate::wire::{Frame, Head, Lsn, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

/// A distributed protocol as a state machine of one node.
///
/// In each turn the driver calls, in this order: [`step`](Self::step) for everything that has
/// arrived, then [`flush`](Self::flush) once. It sends `out.transmits`, makes `out.records` durable
/// (and answers with [`Input::Durable`]), and hands `out.deliveries` to the state machine.
///
/// Two kinds of methods: `step` and `flush` change the state and fill the outbox; the getters say
/// when to call again ([`deadline`](Self::deadline)), how much more the node can take
/// ([`room`](Self::room)) and where clients should go ([`leader`](Self::leader)).
///
/// Six optional methods do the same faster. [`step_frame`](Self::step_frame), [`step_batch`](Self::step_batch),
/// [`begin_flush`](Self::begin_flush) and [`end_flush`](Self::end_flush) save clones of payloads.
/// [`step_frames`](Self::step_frames) and [`step_batches`](Self::step_batches) take a turn's consecutive slots together. The
/// built-in protocols implement all six, and the simulator calls them as a benchmark does.
///
/// # Contract
///
/// The simulator names the rule that a protocol breaks.
///
/// 1. Time and randomness come only from `now` and `seed`. There are no threads or files.
/// 2. Slots start at 1 and are delivered once, in order, with the client's bytes unchanged.
/// 3. An [`Input::Submit`] within [`room`](Self::room) is never dropped before leadership changes.
/// 4. A message is a [`Head`] with a kind below `0x80` and the node's id and group, and one body in any codec. An invalid one
///    returns [`Malformed`].
/// 5. Records are numbered from 1 without a gap. Only output after [`Input::Durable`] may rely on one.
/// 6. A slot's record has the batch as its body, unless the protocol lists [`Feature::OwnRecords`].
/// 7. Every [`Input::Read`] is answered, if only with [`ReadOutcome::Refused`].
/// 8. A [`deadline`](Self::deadline) that has passed moves on after [`Input::Timeout`] and a flush.
/// 9. [`step_frames`](Self::step_frames) and [`step_batches`](Self::step_batches) take only from the front of their queues, and
///    leave frames that are not the protocol's.
pub trait Protocol: Sized {
    /// Every node takes clients' batches at any time, because the protocol has no leader. Each node then delivers and
    /// answers the batches that were submitted to it.
    ///
    /// Unless it crashes, a node must get every batch that it accepted into some slot. A batch may be in two slots.
    /// Before a node delivers a slot, it must know that a majority has a record of the batch. Reads must go through the
    /// log or be stale. Clients are spread over `cluster.proposers` nodes, and switch when theirs stops responding.
    const LEADERLESS: bool = false;

    /// The kind of the record that holds a snapshot; a journal that was cut begins with one. `None` for a protocol that
    /// records no snapshots and never releases records.
    const SNAPSHOT_RECORD: Option<u8>;

    /// The optional parts of the contract that the protocol has.
    const FEATURES: &'static [Feature] = &[];

    /// Creates a node with an empty log. `seed` is its only source of randomness.
    fn new(config: &Config, seed: u64) -> Self;

    /// Rebuilds a node from the records that were durable when it stopped, in the same way after a real crash and in a
    /// simulator. It has delivered nothing yet, and its state machine starts empty. Every slot is delivered again once it
    /// is known to be committed; if a snapshot was recorded, it comes first, and then the slots after it.
    ///
    /// `records` are all the durable ones, without a gap, from the first one or from the last [`Outbox::release`] on.
    ///
    /// # Errors
    /// [`Malformed`] for a record that this protocol never wrote. The node must not take part.
    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed>;

    /// Takes the values of the protocol's own keys, after [`new`](Self::new) or [`recover`](Self::recover) and before the first
    /// step.
    ///
    /// # Errors
    /// [`SettingError`] for a value that the protocol cannot work with. The config is then refused before anything runs.
    fn configure(&mut self, _settings: &Settings) -> Result<(), SettingError> {
        Ok(())
    }

    /// Takes one input, and leaves the work that several inputs share to [`flush`](Self::flush).
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends; the state is as it was.
    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed>;

    /// Emits the combined result of all steps since the last flush: appends, one acknowledgement, one commit, deliveries.
    fn flush(&mut self, now: Nanos, out: &mut Outbox);

    /// Takes the news that the connection to a node has opened (`up`) or closed, between two turns. That node may be a client.
    ///
    /// A connection closes when the peer's process dies, and sometimes while it lives; frames may be lost with it. A peer that
    /// stands still, is cut off or loses its power closes nothing. So the news may speed a protocol up, and must not decide
    /// whether it is safe.
    fn connection(&mut self, _now: Nanos, _peer: NodeId, _up: bool, _out: &mut Outbox) {}

    /// The peers with which this node exchanges heartbeats now.
    ///
    /// The protocol's own heartbeats may wait behind large values, or behind the batches of other consensus groups. So the driver
    /// sends heartbeats over a second connection to a follower that is silent, and calls [`on_heartbeat`](Self::on_heartbeat)
    /// at both ends while they agree on who leads.
    fn leadership(&self) -> Leadership {
        Leadership::None
    }

    /// Takes a sign of life of a peer in this node's [`leadership`](Self::leadership), between two turns. It may postpone a
    /// timeout. It confirms no read and renews no lease, because the peer may have sent it long ago.
    fn on_heartbeat(&mut self, _now: Nanos, _peer: NodeId) {}

    /// Steps an [`Input::Frame`] whose payload the protocol may keep.
    ///
    /// This method and the next three only save clones of payloads, which are atomic operations on memory that cores
    /// share. A driver need not call them, and a protocol need not implement them. One that implements either half of the
    /// flush must implement both.
    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.step(now, Input::Frame(&Frame { head: *head, body }), out)
    }

    /// Steps an [`Input::Submit`] that the protocol may keep.
    fn step_batch(&mut self, now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.step(now, Input::Submit(&batch), out)
    }

    /// Runs the first half of [`flush`](Self::flush). The driver must call [`end_flush`](Self::end_flush) next.
    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.flush(now, out);
    }

    /// Runs the second half of [`flush`](Self::flush): passes the deliveries to `machine` instead of the outbox.
    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        for Delivery { slot, kind, body } in out.deliveries.drain(..) {
            machine.deliver(slot, kind, &body);
        }
    }

    /// Steps any number of frames from the front of a turn's input, with the same result as
    /// [`step_frame`](Self::step_frame) for each. The driver steps the frames that are left.
    ///
    /// The driver may call it after it has stepped a frame with a body, if several more wait. It has not looked at these, so they
    /// may be of any sender, kind or group. Look ahead with [`Drain::as_slice`], and stop before the first frame that is
    /// malformed, of another group, or of a kind from [`Head::FIRST_FOREIGN_KIND`] on.
    fn step_frames(&mut self, _now: Nanos, _frames: &mut Drain<'_, Frame>, _out: &mut Outbox) {}

    /// Steps any number of batches from the front of the leader's queue, with the same result as
    /// [`step_batch`](Self::step_batch) for each. The driver steps the batches that are left.
    ///
    /// The driver may call it after it has stepped a batch, if several more wait. Take no more than there is
    /// [`room`](Self::room) for, which may be none. With `batch.formed_by = "leader"` it is never called.
    fn step_batches(&mut self, _now: Nanos, _batches: &mut VecDeque<Payload>, _out: &mut Outbox) {}

    /// The time to step [`Input::Timeout`] if nothing else comes. It is read anew after each turn, so there is no timer
    /// to cancel. A new node's deadline has always passed. [`Nanos::NEVER`] for none.
    fn deadline(&self) -> Nanos;

    /// Number of batches that [`Input::Submit`] may bring now. Zero on a node that does not lead, and when the window is
    /// full: that is the back-pressure on clients.
    fn room(&self) -> usize;

    /// The node to which clients should submit, as far as this node knows.
    fn leader(&self) -> Option<NodeId>;

    /// Rounds of phase 1 that this node has begun, in a protocol that runs phase 1 for each slot; otherwise 0.
    fn rounds(&self) -> u64 {
        0
    }

    /// Returns whether a peer needs slots that this node has trimmed, and no snapshot is recent enough. The driver should
    /// then step an [`Input::Snapshot`] of the delivered state, whatever its own policy.
    fn wants_snapshot(&self) -> bool {
        false
    }

    /// Keeps the log after `slot` while the driver takes a snapshot of that slot, until the next call or until a snapshot is
    /// delivered. Returns `false` if the protocol cannot: the driver must then step its [`Input::Snapshot`] at once.
    fn keep_log_after(&mut self, _slot: Option<Slot>) -> bool {
        false
    }

    /// Takes the news that the driver begins a snapshot of `slot`, whose [`Input::Snapshot`] comes some turns later. Returns
    /// whether the protocol can take that input without [keeping its log](Self::keep_log_after) until then.
    ///
    /// The built-in protocols mark this place in their journals, so they need not record again the slots that come meanwhile.
    fn begin_snapshot(&mut self, _slot: Slot, _out: &mut Outbox) -> bool {
        false
    }

    /// Size of the log that this node keeps in memory; zero if it keeps none. A driver can step an [`Input::Snapshot`] to
    /// reduce it.
    fn kept(&self) -> LogSize {
        LogSize::default()
    }

    /// The slots that this node has accepted and does not know to be committed, ascending, with their contents. A later
    /// leader may replace them.
    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        Vec::new()
    }

    /// The voters and the learners. `None` while a change is not committed, and in a protocol whose members are fixed.
    fn committed_members(&self) -> Option<(PeerSet, PeerSet)> {
        None
    }

    /// Counts of the protocol's own events since this node was created, each with its name. The increase of each in the measured
    /// window, over all replicas, becomes the metrics `count.NAME` and `per-command.NAME`.
    ///
    /// Counts must never decrease. The metrics work wherever a metric is named, and lower counts as better. The counts
    /// of a killed replica are lost.
    fn counters(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Sets the time in which a built-in protocol counts for its [`notes`](Self::notes).
    fn count_during(&mut self, _window: Range<Nanos>) {}

    /// The counts of a built-in protocol, which only its family reads.
    fn notes(&self) -> Vec<u8> {
        Vec::new()
    }
}

/// The peers with which a node exchanges heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Leadership {
    /// The node neither leads nor follows, as during an election.
    None,
    /// The node sends heartbeats to these followers.
    Leads(PeerSet),
    /// The node responds to the heartbeats of this leader.
    Follows(NodeId),
}

impl Leadership {
    /// Returns the followers, or the leader.
    pub fn peers(self) -> PeerSet {
        match self {
            Self::None => PeerSet::EMPTY,
            Self::Leads(followers) => followers,
            Self::Follows(leader) => PeerSet::EMPTY.with(leader),
        }
    }
}

/// A receiver of slots whose content is final.
pub trait Deliver {
    /// Takes the parts of a [`Delivery`].
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload);

    /// Takes consecutive slots from `first` on, with the same effect as [`deliver`](Self::deliver) for each.
    /// [`Entry::stamp`] is ignored. A snapshot is no entry, and needs `deliver`.
    ///
    /// A state machine takes a client's consecutive batches together, so pass slices that are as long as the log has them.
    #[inline]
    fn deliver_all(&mut self, first: Slot, entries: &[Entry]) {
        for (slot, entry) in (first.0..).zip(entries) {
            self.deliver(Slot(slot), entry.kind, &entry.body);
        }
    }
}

impl Deliver for Vec<Delivery> {
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        self.push(Delivery { slot, kind, body: body.clone() });
    }
}

/// Implements [`Protocol::flush`] for a protocol that implements both its halves.
pub(crate) fn flush_halves(protocol: &mut impl Protocol, now: Nanos, out: &mut Outbox) {
    protocol.begin_flush(now, out);
    let mut deliveries = std::mem::take(&mut out.deliveries);
    protocol.end_flush(out, &mut deliveries);
    out.deliveries = deliveries;
}

/// The settings of a node, given when it is created.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// The initial voters, including this node unless it joins later. A membership in the log or in a snapshot overrides
    /// them.
    pub voters: PeerSet,
    /// Nodes that receive everything and never vote, for protocols that have such members from the start. Other protocols
    /// ignore them.
    pub observers: PeerSet,
    /// Lets followers and observers of Raft and Multi-Paxos serve linearizable reads, after asking the leader. Otherwise
    /// they refuse them.
    pub follower_reads: bool,
    /// The consensus group named in the heads of its frames.
    pub group: u16,
    /// The voter preferred as the first leader of a new cluster, the same for all members of a group. It only affects the
    /// timing of the first election or breaks a tie; safety does not depend on it. If that voter does not win within some
    /// election timeouts, the others go on without it. `None` leaves it to chance.
    pub first_leader: Option<NodeId>,
    /// Slots in flight: proposed and not yet committed. A follower that is slower than the majority may have eight times
    /// as many unacknowledged slots, up to 131,072.
    pub window: usize,
    /// The shortest election timeout. Each is drawn anew from `[election_timeout, 2 * election_timeout)`.
    pub election_timeout: Nanos,
    /// Interval between an idle leader's heartbeats. Well below `election_timeout`.
    pub heartbeat: Nanos,
    /// Mean pause of a proposer after another one overtook it for the first time. It doubles each further time, within
    /// limits. Zero means no pause: two proposers may then compete for ever.
    pub backoff: Nanos,
    /// Bytes of a snapshot sent in one frame.
    pub chunk: usize,
    /// Largest deviation of a node's clock from true time, in parts per thousand. Leases are shortened by that much on
    /// either side.
    pub clock_drift: u32,
    /// Number of acceptors in the quorums of each phase of Multi-Paxos. Other protocols use majorities.
    pub quorums: Quorums,
    /// An injected bug, if any; possible only with the feature `mutants`.
    pub mutant: Switch,
}

impl Config {
    /// Limit on the slots in flight from one node to another, in windows. A transport must have room for that many,
    /// because not every protocol sends dropped frames again.
    pub const MAX_WINDOWS_BEHIND: usize = 16;

    /// Returns the settings of a node in a cluster of ids `0..replicas`, with timeouts fit for one machine.
    pub fn new(id: NodeId, replicas: usize) -> Self {
        Self {
            id,
            voters: PeerSet::first(replicas),
            observers: PeerSet::EMPTY,
            follower_reads: false,
            group: 0,
            first_leader: None,
            window: 32,
            election_timeout: Nanos(300_000_000),
            heartbeat: Nanos(50_000_000),
            backoff: Nanos(1_000_000),
            chunk: 64 << 10,
            clock_drift: 10,
            quorums: Quorums::majorities(replicas),
            mutant: Switch::default(),
        }
    }

    /// All voters except this node.
    pub fn peers(&self) -> PeerSet {
        self.voters.without(self.id)
    }
}

/// An event at a node.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A peer's frame arrived.
    Frame(&'a Frame),
    /// A client's batch to order. It is dropped while [`Protocol::room`] is zero.
    Submit(&'a Payload),
    /// Every record up to and with this one is durable.
    Durable(Lsn),
    /// The deadline has passed.
    Timeout,
    /// The driver's state machine after the delivery of `slot`, which allows the log up to there to be trimmed. Ignored
    /// if it is not newer than the last snapshot, or if that one is not durable yet.
    Snapshot {
        /// The last slot in the snapshot.
        slot: Slot,
        /// The state machine.
        body: &'a Payload,
    },
    /// A client's read, which must see everything that was committed before now. Answered in [`Outbox::reads`].
    Read {
        /// The driver's identifier for the read.
        id: u64,
        /// The way to check that the answer is current.
        mode: ReadMode,
    },
    /// An operator's request to hand leadership to this node. Ignored by a node that does not lead.
    Transfer(NodeId),
    /// An operator's request to change the membership. It takes effect as soon as it is in the log, and is complete when
    /// its slot is delivered ([`DeliveryKind::Config`]). A refused change is in [`Outbox::refused`].
    Reconfigure(Change),
}

/// A change of membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a node that receives everything from now on and does not vote.
    AddLearner(NodeId),
    /// Makes a voter of a learner that has caught up.
    Promote(NodeId),
    /// Removes a voter or learner.
    Remove(NodeId),
    /// Replaces all voters at once, by voters and learners that have caught up.
    Replace {
        /// The new voters.
        voters: PeerSet,
    },
}

/// A refused change of membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The requested change.
    pub change: Change,
    /// The reason.
    pub why: &'static str,
}

/// The way a read outside the log learns up to which slot it must see the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// Linearizable: the leader confirms that it still leads, with one round trip for any number of reads. Another node
    /// asks the leader if its protocol supports that; otherwise it refuses.
    Index,
    /// Linearizable as long as clocks keep their bound ([`Config::clock_drift`]): the leader relies on no other node
    /// having been elected yet. Without a valid lease it works like [`Index`](Self::Index).
    Lease,
    /// Possibly outdated: any replica answers at once from its own state.
    Stale,
}

/// The answer to an [`Input::Read`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadAnswer {
    /// The read's identifier, from [`Input::Read`].
    pub id: u64,
    /// The permission to serve the read, or a refusal.
    pub outcome: ReadOutcome,
}

/// The outcome of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// The state machine may serve the read once this slot was delivered here.
    At(Slot),
    /// This node does not lead, or no longer does: ask another one.
    Refused,
}

/// The output of a node's turn. The driver empties it between turns and keeps its capacity.
#[derive(Debug, Default)]
pub struct Outbox {
    /// Frames to send, in order.
    pub transmits: Vec<Transmit>,
    /// Records to make durable, in order, each confirmed by [`Input::Durable`].
    pub records: Vec<Record>,
    /// Slots for the state machine, in order.
    pub deliveries: Vec<Delivery>,
    /// Answers to reads, one for each.
    pub reads: Vec<ReadAnswer>,
    /// Refused changes of membership.
    pub refused: Vec<Refusal>,
    /// The first record that [`Protocol::recover`] still needs, which holds a snapshot. The driver may cut the journal
    /// before it at any time.
    pub release: Option<Lsn>,
    /// Set by a driver without a disk, which reads only the last record's number. A slot may then raise that number instead of
    /// adding a record, and a record may skip the numbers of the slots before it.
    pub merges_records: bool,
    /// Set by a driver whose log takes the records of many small slots as one. Only the built-in protocols call it.
    #[doc(hidden)]
    pub pack_records: Option<PackRecords>,
    /// Set by a driver that sends the frames of many slots below this size as one. Only the built-in protocols call it.
    #[doc(hidden)]
    pub pack_frames: Option<(PackFrames, usize)>,
}

/// Appends frames for consecutive slots. It gets the head of the first slot's frame, and the increases of its words.
type PackFrames = fn(Recipients, &Head, [u64; 6], &[Entry], &mut Vec<Transmit>);

/// Appends records for consecutive slots with these bodies. It gets the number and the head of the first slot's record, and the
/// increase of each of the head's words from one slot to the next, which is 0 or 1.
type PackRecords = fn(Lsn, &Head, [u64; 6], &mut dyn ExactSizeIterator<Item = &Payload>, &mut Vec<Record>);

impl Outbox {
    /// Queues one frame of `head` and `body` for all recipients in `to`.
    ///
    /// Frames can be lost, delayed or duplicated, and the first ones may be lost while the nodes connect.
    #[inline(always)]
    pub fn transmit(&mut self, to: Recipients, head: Head, body: Payload) {
        self.transmits.push(Transmit { to, head: Head { body_len: body.len() as u32, ..head }, body });
    }

    /// Queues the record of a slot.
    #[inline(always)]
    pub(crate) fn record_slot(&mut self, lsn: Lsn, head: Head, body: &Payload) {
        match self.records.last_mut().filter(|_| self.merges_records) {
            Some(last) => last.lsn = lsn,
            None => self.records.push(Record {
                lsn,
                head: Head { body_len: body.len() as u32, ..head },
                body: body.clone(),
            }),
        }
    }

    /// Empties the outbox and keeps its capacity.
    pub fn clear(&mut self) {
        self.transmits.clear();
        self.records.clear();
        self.deliveries.clear();
        self.reads.clear();
        self.refused.clear();
        self.release = None;
    }
}

/// A frame to send.
#[derive(Clone, Debug)]
pub struct Transmit {
    /// The recipients.
    pub to: Recipients,
    /// The frame's head.
    pub head: Head,
    /// The frame's payload, shared by all recipients.
    pub body: Payload,
}

/// A frame to make durable, in the same form as on the wire.
#[derive(Clone, Debug)]
pub struct Record {
    /// The record's position in this node's journal: one more than the record before.
    pub lsn: Lsn,
    /// The head of the recorded frame.
    pub head: Head,
    /// The payload of the recorded frame.
    pub body: Payload,
}

/// The part of a snapshot that a record holds. A node's own snapshot has two records, and its journal goes on between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotStage {
    /// The whole snapshot. No later record is durable before it.
    Whole = 0,
    /// The place in the journal at which the snapshot was begun. It has no body.
    Begun = 1,
    /// The body of the snapshot that was begun last. Earlier records hold the same state, so the driver may report this one as
    /// durable before it has stored the body, if it holds back [`Outbox::release`] until then. After a crash, the body may be empty.
    Finished = 2,
}

impl SnapshotStage {
    /// Returns the stage of a record; `None` unless it is of the kind `snapshot`.
    #[inline]
    pub fn of(head: &Head, snapshot: Option<u8>) -> Option<Self> {
        (Some(head.kind) == snapshot).then_some(match head.reserved {
            1 => Self::Begun,
            2 => Self::Finished,
            _ => Self::Whole,
        })
    }

    /// Returns `head` with this stage.
    pub fn mark(self, head: Head) -> Head {
        Head { reserved: self as u32, ..head }
    }
}

/// A slot whose content is final. Ordered protocols deliver every slot once, in order, without gaps; a snapshot stands
/// for all slots up to its own.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The delivered slot, or the last slot in a snapshot.
    pub slot: Slot,
    /// The type of the slot's content.
    pub kind: DeliveryKind,
    /// The client's batch, verbatim, or the state machine in a snapshot.
    pub body: Payload,
}

/// The type of a slot's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryKind {
    /// A client's batch.
    Batch,
    /// Nothing: the protocol filled the slot with a no-op.
    Noop,
    /// A change of membership, which the state machine ignores.
    Config,
    /// The state machine as of this slot, which replaces the present one. It includes everything delivered before; the
    /// slots after it follow.
    Snapshot,
}

/// The state machine after the delivery of a slot.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The last slot in the snapshot.
    pub slot: Slot,
    /// The term, ballot or epoch in which that slot was written.
    pub stamp: u64,
    /// The protocol's own data as of that slot, followed by the state machine's bytes.
    pub body: Payload,
}
