//! Baseline of replication: a fixed leader, one broadcast and one acknowledgement per follower.
//!
//! There are no terms, elections or retransmissions: a lost frame or node stops it for ever.

use std::collections::VecDeque;
use std::vec::Drain;

use crate::burst::{Batches, Burst, Steps};
use crate::feature::Feature;
use crate::io::{Config, Deliver, DeliveryKind, Input, Outbox, Protocol, Record, flush_halves};
use crate::log::{Entry, LogSize, SlotLog};
use crate::quorum;
use crate::reads;
use crate::settings::{CommitNotice, SettingError, Settings};
use crate::window::{Window, slots_sent};
use crate::wire::{Frame, Head, Lsn, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

/// Node 0, or the configured first leader, sends each batch to all, and commits it once it is durable on a majority,
/// the leader included. **A baseline, not a protocol.**
#[derive(Clone, Debug)]
pub struct Star {
    id: NodeId,
    leader: NodeId,
    group: u16,
    voters: PeerSet,
    heartbeat: Nanos,
    depth: usize,
    commit_notice: CommitNotice,
    log: SlotLog,
    /// Last slot that is durable here. A record's `Lsn` is its slot, because no slot is written twice.
    durable: Slot,
    committed: Slot,
    delivered: Slot,
    /// Leader: batches proposed and not committed.
    window: Window,
    /// Leader: last slot acknowledged, by node id.
    acknowledged: Vec<u64>,
    /// Leader: scratch space for finding the majority's slot.
    sorted: Vec<u64>,
    /// Leader: last commit sent to the followers.
    announced: Slot,
    /// Leader: time to announce the commit if no proposal carries it.
    announce_at: Nanos,
    /// Leader: followers that have sent any acknowledgement, even of slot 0. A frame sent before that may find no
    /// connection, and is never repeated.
    heard: PeerSet,
    /// Follower: last slot acknowledged to the leader.
    told: Slot,
    /// Follower: time of the next greeting to the leader; never once a batch has arrived.
    greet_at: Nanos,
}

impl Star {
    /// Maximum lag of the slowest follower, in windows. Without this limit, a majority could go on until that
    /// follower's link overflows. Lost frames are never repeated, so the result would then cover fewer replicas than it
    /// claims.
    const MAX_LAG_WINDOWS: usize = Config::MAX_WINDOWS_BEHIND;
    /// `words`: slot, commit. The body is the batch.
    const PROPOSE: u8 = 1;
    /// The difference between consecutive proposals of one turn.
    const STEPS: Steps = [1, 0, 0, 0, 0, 0];
    /// `words`: the last durable slot.
    const ACKNOWLEDGE: u8 = 2;
    /// `words`: 0, commit.
    const COMMIT: u8 = 3;

    fn leads(&self) -> bool {
        self.id == self.leader
    }

    /// Returns whether this is the leader and all followers are connected.
    fn serves(&self) -> bool {
        self.leads() && self.heard | PeerSet::EMPTY.with(self.id) == self.voters
    }

    fn head(&self, kind: u8, slot: Slot) -> Head {
        Head {
            kind,
            group: self.group,
            from: self.id,
            words: [slot.0, self.committed.0, 0, 0, 0, 0],
            ..Head::default()
        }
    }

    /// Appends the batch and records it.
    #[inline(always)]
    fn write(&mut self, head: Head, body: Payload, out: &mut Outbox) {
        out.record_slot(Lsn(self.log.last().0 + 1), head, &body);
        self.log.append(Entry { stamp: 0, kind: DeliveryKind::Batch, body });
    }

    #[inline(always)]
    fn write_burst(&mut self, burst: Burst<'_, impl Batches>, out: &mut Outbox) {
        burst.record(Lsn(self.log.last().0 + 1), out);
        burst.append_to(&mut self.log, |_| 0);
    }

    #[inline(always)]
    fn on_submit(&mut self, body: Payload, out: &mut Outbox) {
        if !self.leads() {
            return;
        }
        let Some(slot) = (self.room() > 0).then(|| self.window.send()).flatten() else { return };
        let head = Head { body_len: body.len() as u32, ..self.head(Self::PROPOSE, slot) };
        self.announced = self.committed;
        out.transmit(Recipients::Peers(self.voters.without(self.id)), head, body.clone());
        self.write(head, body, out);
    }

    #[inline(always)]
    fn on_frame(&mut self, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let malformed = |what| Err(Malformed { kind: head.kind, what });
        let [slot, commit, ..] = head.words;
        match (head.kind, self.leads()) {
            (Self::ACKNOWLEDGE, true) if !self.voters.contains(head.from) => malformed("the sender is not a voter"),
            (Self::ACKNOWLEDGE, true) if slot > self.log.last().0 => malformed("the acknowledged slot was never sent"),
            (Self::ACKNOWLEDGE, true) => {
                self.heard = self.heard.with(head.from);
                let mine = &mut self.acknowledged[head.from.0 as usize];
                *mine = slot.max(*mine);
                Ok(())
            }
            (Self::PROPOSE | Self::COMMIT, false) if head.from != self.leader => {
                malformed("the sender is not the leader")
            }
            (Self::PROPOSE | Self::COMMIT, false) => {
                if head.kind == Self::PROPOSE && slot == self.log.last().0 + 1 {
                    self.write(*head, body, out);
                    self.greet_at = Nanos::NEVER;
                }
                self.committed = self.committed.max(Slot(commit)).min(self.log.last());
                Ok(())
            }
            _ => malformed("the message does not fit this node's role"),
        }
    }

    /// Tells the followers of a commit that no proposal has carried.
    fn announce(&mut self, out: &mut Outbox) {
        if std::mem::replace(&mut self.announced, self.committed) < self.committed {
            let head = self.head(Self::COMMIT, Slot::ZERO);
            out.transmit(Recipients::Peers(self.voters.without(self.id)), head, Payload::EMPTY);
        }
    }

    fn advance_commit(&mut self, now: Nanos) {
        self.acknowledged[self.id.0 as usize] = self.durable.0;
        self.sorted.clear();
        self.sorted.extend(self.voters.iter().map(|id| self.acknowledged[id.0 as usize]));
        let committed = Slot(quorum::reached_by_majority(&mut self.sorted));
        if committed > self.committed {
            self.committed = committed;
            self.window.acknowledge(committed);
            self.announce_at = now + self.heartbeat.0;
        }
    }
}

impl Protocol for Star {
    const SNAPSHOT_RECORD: Option<u8> = None;
    const FEATURES: &'static [Feature] = &[Feature::CommitNotice];

    fn new(config: &Config, _seed: u64) -> Self {
        Self {
            id: config.id,
            leader: config.first_leader.unwrap_or(NodeId(0)),
            group: config.group,
            voters: config.voters,
            heartbeat: config.heartbeat,
            depth: config.window,
            commit_notice: CommitNotice::Piggyback,
            log: SlotLog::default(),
            durable: Slot::ZERO,
            committed: Slot::ZERO,
            delivered: Slot::ZERO,
            window: Window::new(config.window, Slot::ZERO),
            acknowledged: vec![0; PeerSet::CAPACITY],
            sorted: Vec::with_capacity(PeerSet::CAPACITY),
            announced: Slot::ZERO,
            announce_at: Nanos::NEVER,
            heard: PeerSet::EMPTY,
            told: Slot::ZERO,
            greet_at: Nanos::ZERO,
        }
    }

    /// Starts anew: a baseline does not survive a crash.
    fn recover(config: &Config, seed: u64, _records: &[Record]) -> Result<Self, Malformed> {
        Ok(Self::new(config, seed))
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.commit_notice = settings.commit_notice().unwrap_or(self.commit_notice);
        Ok(())
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Submit(body) => self.on_submit(body.clone(), out),
            Input::Frame(frame) => return self.on_frame(&frame.head, frame.body.clone(), out),
            Input::Durable(lsn) => self.durable = self.durable.max(Slot(lsn.0)),
            Input::Timeout if self.leads() && now >= self.announce_at => self.announce(out),
            Input::Timeout if !self.leads() && now >= self.greet_at => {
                self.greet_at = now + self.heartbeat.0;
                let head = self.head(Self::ACKNOWLEDGE, Slot::ZERO);
                out.transmit(Recipients::One(self.leader), head, Payload::EMPTY);
            }
            Input::Read { id, .. } => reads::refuse(id, out),
            Input::Timeout | Input::Transfer(_) | Input::Snapshot { .. } | Input::Reconfigure(_) => {}
        }
        Ok(())
    }

    #[inline(always)]
    fn step_frame(&mut self, _now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.on_frame(head, body, out)
    }

    #[inline(always)]
    fn step_batch(&mut self, _now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.on_submit(batch, out);
        Ok(())
    }

    fn step_frames(&mut self, _now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        let is_next = |head: &Head, body: &Payload| {
            !self.leads()
                && head.is_plain(body, Self::PROPOSE, self.group, Some(self.leader))
                && Slot(head.words[0]) == self.log.last() + 1
        };
        let Some(burst) = Burst::of_frames(frames, Self::STEPS, is_next) else { return };
        let [_, commit, ..] = burst.head.words;
        self.write_burst(burst, out);
        self.greet_at = Nanos::NEVER;
        self.committed = self.committed.max(Slot(commit)).min(self.log.last());
    }

    fn step_batches(&mut self, _now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        let first = self.window.next();
        let Some(burst) = Burst::of_batches(batches, self.room(), self.head(Self::PROPOSE, first), Self::STEPS) else {
            return;
        };
        self.window.send_many(burst.len as u64);
        self.announced = self.committed;
        self.write_burst(burst, out);
        let followers = self.voters.without(self.id);
        self.log.send(first, self.log.last(), Recipients::Peers(followers), out, |slot, _, _| {
            self.head(Self::PROPOSE, slot)
        });
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        flush_halves(self, now, out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        if self.leads() {
            self.advance_commit(now);
            if self.commit_notice == CommitNotice::Immediate {
                self.announce(out);
            }
        } else if self.told < self.durable {
            self.told = self.durable;
            out.transmit(Recipients::One(self.leader), self.head(Self::ACKNOWLEDGE, self.durable), Payload::EMPTY);
        }
    }

    fn end_flush(&mut self, _out: &mut Outbox, machine: &mut impl Deliver) {
        self.log.deliver(&mut self.delivered, self.committed, machine);
        self.log.trim_to(self.delivered);
    }

    fn deadline(&self) -> Nanos {
        match self.leads() {
            true if self.announced < self.committed => self.announce_at,
            true => Nanos::NEVER,
            false => self.greet_at,
        }
    }

    fn room(&self) -> usize {
        let slowest = self.voters.without(self.id).iter().map(|id| self.acknowledged[id.0 as usize]).min();
        let lag = self.window.next().0 - 1 - slowest.unwrap_or(self.committed.0);
        let most = slots_sent(self.depth, Self::MAX_LAG_WINDOWS) as u64;
        if self.serves() { self.window.room().min(most.saturating_sub(lag) as usize) } else { 0 }
    }

    fn leader(&self) -> Option<NodeId> {
        (!self.leads() || self.serves()).then_some(self.leader)
    }

    fn kept(&self) -> LogSize {
        self.log.size()
    }
}
