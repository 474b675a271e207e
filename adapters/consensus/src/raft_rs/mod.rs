//! The adapter of [raft-rs](https://github.com/tikv/raft-rs), the Raft of `TiKV`.
//!
//! The adapter follows the library's loop for asynchronous writes. A flush takes one `Ready`, records its state and entries, and calls
//! `advance_append_async`; [`Input::Durable`] becomes `on_persist_ready`, and frees the messages that waited for it.
//!
//! - Pre-vote and check-quorum are on, and an append has up to 1 MiB.
//! - The library counts time in ticks, eight for each heartbeat. Election timeouts are drawn from the seed, so the
//!   simulator replays them.
//! - `cluster.commit_notice` sets the library's `skip_bcast_commit`.
//! - The library's `batch_append` can give an append the wrong index after a rejection. The adapter drops such a one.

mod reads;
mod store;

use std::collections::VecDeque;
use std::fmt;

use protobuf::Message as _;
use quorumbench_protocols::{
    CommitNotice, Config, Deliver, Feature, Head, Input, LogSize, Lsn, Malformed, Nanos, NodeId, Outbox, Payload, Prng,
    Protocol, ReadAnswer, ReadMode, ReadOutcome, Record, Refusal, SettingError, Settings, Slot,
};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{RawNode, SnapshotStatus, StateRole};

use self::reads::Reads;
use self::store::Store;
use crate::adapter::contiguous;
use crate::history::flush_halves;
use crate::links::{Links, library_id, node_id};
use crate::ticker::{FirstElection, Ticker};

/// A node of raft-rs, with pre-vote and check-quorum. Its messages are the library's, in protobuf.
///
/// The only setting is the switch `batch-append`. If that is on, as it is by default, the batches of a turn are proposed together,
/// and the library merges its appends to a follower. Otherwise each batch has an append of its own.
pub struct RaftRs {
    node: RawNode<Store>,
    links: Links,
    ticker: Ticker,
    reads: Reads,
    window: u64,
    election_timeout: u64,
    batches_appends: bool,
    /// The batches submitted since the last flush.
    proposals: Vec<Entry>,
    writes: VecDeque<Write>,
    /// The last slot that the library has given for delivery.
    deliverable: Slot,
    /// The slot of the last snapshot sent, after which the log is kept until the time given. Otherwise one snapshot would
    /// follow another, where sending one takes longer than the time between two.
    sent_snapshot: Option<(Slot, Nanos)>,
    prng: Prng,
    /// The ticks without a leader after which this node campaigns, and the term for which they were drawn.
    timeout: Option<(usize, u64)>,
}

/// A `Ready` whose records are not durable yet.
struct Write {
    number: u64,
    last: Lsn,
    /// The messages that rely on the records.
    messages: Vec<Message>,
}

impl RaftRs {
    /// The library's crate and version.
    pub const VERSION: &str = "raft 0.7.0";
    /// The differences from quorumbench's Raft, for a row of results.
    pub const DIFFERENCES: &str = "protobuf copies each batch for each follower; ticks instead of deadlines";

    fn start(config: &Config, seed: u64, store: Store, is_new: bool) -> Self {
        let tick = (config.heartbeat.0 / HEARTBEAT_TICKS as u64).max(1);
        let settings = raft::Config {
            id: library_id(config.id),
            heartbeat_tick: HEARTBEAT_TICKS,
            election_tick: (config.election_timeout.0.div_ceil(tick) as usize).max(HEARTBEAT_TICKS + 1),
            max_size_per_msg: MAX_APPEND_BYTES,
            max_inflight_msgs: MAX_WINDOWS_SENT * config.window,
            check_quorum: true,
            pre_vote: true,
            // Followers learn of a commit with the next append or heartbeat, as in TiKV and in quorumbench's Raft.
            skip_bcast_commit: true,
            batch_append: true,
            ..raft::Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Self {
            deliverable: store.history.log.trimmed(),
            node: RawNode::new(&settings, store, &logger).expect("the settings are valid for any window above zero"),
            links: Links::new(config),
            ticker: Ticker::new(config, tick, is_new),
            reads: Reads::default(),
            window: config.window as u64,
            election_timeout: config.election_timeout.0,
            batches_appends: true,
            proposals: Vec::new(),
            writes: VecDeque::new(),
            sent_snapshot: None,
            prng: Prng::new(seed),
            timeout: None,
        }
    }

    fn on_timeout(&mut self, now: Nanos) {
        let Some(tick) = self.ticker.tick(now) else { return };
        if self.is_installing() {
            return;
        }
        match self.ticker.first_election() {
            FirstElection::StandAside { .. } if self.node.raft.term == 0 => {}
            FirstElection::Campaign if self.node.raft.term == 0 => {
                if tick % HEARTBEAT_TICKS as u64 == 0 {
                    self.node.campaign().expect("a campaign is never refused");
                }
            }
            _ => self.tick(),
        }
    }

    /// Ticks with an election timeout from the seed, instead of the one that the library drew from its thread's generator.
    fn tick(&mut self) {
        let raft = &mut self.node.raft;
        let shortest = raft.election_timeout();
        let drawn = self.timeout.filter(|&(_, term)| term == raft.term);
        let timeout = drawn.map_or_else(|| shortest + self.prng.below(shortest as u64) as usize, |(ticks, _)| ticks);
        self.timeout = Some((timeout, raft.term));
        raft.set_randomized_election_timeout(timeout);
        self.node.tick();
    }

    /// Returns whether a snapshot is stored and not applied. The library panics if it campaigns in that state.
    fn is_installing(&self) -> bool {
        self.node.store().history.is_installing()
    }

    fn on_durable(&mut self, now: Nanos, lsn: Lsn, out: &mut Outbox) {
        self.node.mut_store().journal.on_durable(lsn);
        while self.writes.front().is_some_and(|write| write.last <= lsn) {
            let Some(Write { number, messages, .. }) = self.writes.pop_front() else { break };
            self.node.on_persist_ready(number);
            self.send(now, &messages, out);
        }
    }

    /// Proposes the submitted batches. `RawNode::propose` would copy each, and take only one.
    fn propose(&mut self) {
        if self.proposals.is_empty() {
            return;
        }
        let entries = std::mem::take(&mut self.proposals).into();
        if self.node.raft.state == StateRole::Leader {
            let from = self.node.raft.id;
            let proposal = Message { msg_type: MessageType::MsgPropose, from, entries, ..Message::default() };
            self.node.step(proposal).expect("a leader with room takes proposals");
        }
    }

    fn handle_ready(&mut self, now: Nanos, out: &mut Outbox) {
        let mut ready = self.node.ready();
        let store = self.node.mut_store();
        if let Some(state) = ready.hs() {
            store.set_hard_state(state, out);
        }
        if !ready.snapshot().is_empty() {
            store.install(ready.snapshot(), out);
        }
        store.append(ready.take_entries(), out);
        let journal = store.journal;
        if let Some(last) = ready.committed_entries().last() {
            self.deliverable = Slot(last.index);
        }
        ready.read_states().iter().for_each(|state| self.reads.on_state(state, out));
        let messages = ready.take_messages();
        self.writes.push_back(Write {
            number: ready.number(),
            last: journal.last,
            messages: ready.take_persisted_messages(),
        });
        self.node.advance_append_async(ready);
        self.send(now, &messages, out);
        // A `Ready` without records waits only for earlier ones.
        self.on_durable(now, journal.durable, out);
    }

    fn send(&mut self, now: Nanos, messages: &[Message], out: &mut Outbox) {
        let notes = [self.node.store().history.agreed.0, 0];
        for message in messages.iter().filter(|message| !is_misnumbered(message)) {
            let encoded = message.write_to_bytes().expect("a message has no required fields");
            self.links.send(now, node_id(message.to), notes, encoded.into(), out);
            if message.msg_type == MessageType::MsgSnapshot {
                // A follower that does not get it rejects the next append.
                self.node.report_snapshot(message.to, SnapshotStatus::Finish);
                let slot = Slot(message.get_snapshot().get_metadata().index);
                self.sent_snapshot = Some((slot, now.later(CATCH_UP_TIMEOUTS * self.election_timeout)));
            }
        }
    }

    /// Notes how far all nodes have the log. The leader tells the others in the heads of its frames.
    fn agree(&mut self) {
        let raft = &self.node.raft;
        if raft.state == StateRole::Leader {
            let slowest = raft.prs().iter().map(|(_, progress)| progress.matched).min().unwrap_or(0);
            let agreed = Slot(slowest.min(raft.raft_log.committed));
            let history = &mut self.node.mut_store().history;
            history.agreed = history.agreed.max(agreed);
        }
    }
}

impl Protocol for RaftRs {
    const SNAPSHOT_RECORD: Option<u8> = Some(store::SNAPSHOT);
    const FEATURES: &'static [Feature] =
        &[Feature::IndexReads, Feature::StaleReads, Feature::Transfer, Feature::PartialLinks, Feature::CommitNotice];

    fn new(config: &Config, seed: u64) -> Self {
        Self::start(config, seed, Store::new(config), true)
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        Ok(Self::start(config, seed, Store::recover(config, records)?, false))
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.batches_appends = settings.switch("batch-append")?;
        self.node.set_batch_append(self.batches_appends);
        self.node.skip_bcast_commit(settings.commit_notice() != Some(CommitNotice::Immediate));
        Ok(())
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => return self.step_frame(now, &frame.head, frame.body.clone(), out),
            Input::Submit(batch) => return self.step_batch(now, batch.clone(), out),
            Input::Durable(lsn) => self.on_durable(now, lsn, out),
            Input::Timeout => self.on_timeout(now),
            Input::Snapshot { slot, body } => {
                let store = self.node.mut_store();
                if store.history.take_snapshot(slot, body) {
                    store.record_snapshot(out);
                }
            }
            Input::Read { id, mode: ReadMode::Stale } => {
                out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(self.node.store().history.delivered) });
            }
            Input::Read { id, .. } => self.reads.push(id),
            Input::Transfer(target) if self.node.raft.state == StateRole::Leader => {
                self.propose();
                self.node.transfer_leader(library_id(target));
            }
            Input::Transfer(_) => {}
            Input::Reconfigure(change) => out.refused.push(Refusal { change, why: "the adapter changes no members" }),
        }
        Ok(())
    }

    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: head.kind, what };
        let Some(([agreed, _], encoded)) = self.links.receive(now, head, body, out)? else { return Ok(()) };
        let message = Message::parse_from_carllerche_bytes(&encoded).map_err(|_| malformed("no message of raft-rs"))?;
        if (message.from, message.to) != (library_id(head.from), self.node.raft.id) || message.term == 0 {
            return Err(malformed("a message that is not from its sender to this node"));
        }
        if message.msg_type == MessageType::MsgTimeoutNow && self.is_installing() {
            return Ok(());
        }
        self.node.step(message).map_err(|_| malformed("a message that raft-rs refuses"))?;
        let history = &mut self.node.mut_store().history;
        history.agreed = history.agreed.max(Slot(agreed));
        Ok(())
    }

    #[inline]
    fn step_batch(&mut self, _now: Nanos, batch: Payload, _out: &mut Outbox) -> Result<(), Malformed> {
        if self.room() > 0 {
            self.proposals.push(Entry { data: contiguous(batch), ..Entry::default() });
            if !self.batches_appends {
                self.propose();
            }
        }
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        flush_halves(self, now, out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.propose();
        self.reads.ask(&mut self.node, out);
        self.agree();
        if self.node.has_ready() {
            self.handle_ready(now, out);
        }
        self.sent_snapshot.take_if(|(_, until)| *until <= now);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        let persisted = Slot(self.node.raft.raft_log.persisted);
        let Store { history, journal, .. } = self.node.mut_store();
        // The library gives no entries for a snapshot, which is applied once it is durable.
        let upto = self.deliverable.max(history.log.trimmed()).min(persisted);
        history.deliver(upto, machine);
        let delivered = history.delivered;
        // A window of entries stays for a follower that is only slow.
        let covered = Slot(history.snapshot_slot().0.saturating_sub(self.window));
        history.trim(self.sent_snapshot.map_or(covered, |(sent, _)| covered.min(sent)), journal, out);
        if delivered.0 > self.node.raft.raft_log.applied {
            self.node.advance_apply_to(delivered.0);
        }
    }

    fn connection(&mut self, _now: Nanos, peer: NodeId, up: bool, _out: &mut Outbox) {
        if !up && self.links.has_peer(peer) {
            self.node.report_unreachable(library_id(peer));
        }
    }

    fn deadline(&self) -> Nanos {
        self.ticker.deadline()
    }

    #[inline]
    fn room(&self) -> usize {
        let raft = &self.node.raft;
        // The library drops proposals during a transfer of leadership.
        if raft.state != StateRole::Leader || raft.lead_transferee.is_some() {
            return 0;
        }
        let in_flight = raft.raft_log.last_index() - raft.raft_log.committed + self.proposals.len() as u64;
        self.window.saturating_sub(in_flight) as usize
    }

    fn leader(&self) -> Option<NodeId> {
        let leader = self.node.raft.leader_id;
        (leader != raft::INVALID_ID).then(|| node_id(leader))
    }

    fn wants_snapshot(&self) -> bool {
        let store = self.node.store();
        store.lacks_snapshot.get() && store.history.cut.is_none()
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.node.mut_store().history.taking = slot;
        true
    }

    fn kept(&self) -> LogSize {
        self.node.store().history.log.size()
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        self.node.store().history.bodies_after(Slot(self.node.raft.raft_log.committed))
    }
}

impl fmt::Debug for RaftRs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftRs").field("status", &self.node.status().hs).finish_non_exhaustive()
    }
}

/// Returns whether the entries of an append do not follow the index that it names. Such a message is dropped, as if it were lost.
///
/// With `batch_append` the library adds entries to an empty append that waits to be sent, even if it has gone back in the
/// follower's log since.
fn is_misnumbered(message: &Message) -> bool {
    message.msg_type == MessageType::MsgAppend
        && message.entries.first().is_some_and(|first| first.index != message.index + 1)
}

/// Ticks between two heartbeats. With few, nodes that tick in step draw equal election timeouts and split the vote.
const HEARTBEAT_TICKS: usize = 8;
/// Limit on the entries of one append, as in `TiKV`. The library's default is a single entry.
const MAX_APPEND_BYTES: u64 = 1 << 20;
/// Limit on the appends in flight to a follower, in windows.
const MAX_WINDOWS_SENT: usize = 8;
/// Election timeouts for which the log after a sent snapshot is kept.
const CATCH_UP_TIMEOUTS: u64 = 10;
