//! The adapter of [omnipaxos](https://omnipaxos.com) (Ng, Haridi & Carbone, *Omni-Paxos: Breaking the Barriers of Partial
//! Connectivity*, `EuroSys` 2023).
//!
//! The library takes a write for durable when its storage returns. Here the storage returns at once, and the messages of Sequence
//! Paxos wait instead, until all records before them are durable. A decided entry is therefore durable on a majority, and is
//! delivered at once. The election's heartbeats promise nothing, and do not wait.
//!
//! - The decided index is recorded only along with entries. The leader tells followers of each decision.
//! - A follower takes over after two to three rounds of heartbeats. A round lasts half an election timeout, so that the
//!   shortest wait is that of other protocols. A reply counts only within its round.
//! - The library sends lost entries again only after a reconnection. The adapter numbers the messages, and reports a
//!   gap as a reconnection at both ends.
//! - The library can leave a node behind: after a candidate has crashed, or after a second synchronization. The adapter
//!   then calls `try_become_leader` or `reconnected`. `adapters/consensus/tests/omni_paxos.rs` shows both without the adapter.
//! - A candidate can keep a promise's snapshot and forget its decided index, if that peer asks to be prepared again.
//!   The adapter drops such requests until the candidate leads.
//! - A snapshot holds the state machine's last snapshot, and the batches after it.
//! - Messages are serialized with postcard, which copies each batch at both ends.

mod entry;
mod session;
mod store;

use std::collections::VecDeque;
use std::fmt;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::{BLEMessage, HeartbeatMsg, HeartbeatReply};
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use omnipaxos::{ClusterConfig, ServerConfig};
use postcard::ser_flavors::Size;
use quorumbench_protocols::{
    Config, Deliver, Feature, Head, Input, LogSize, Lsn, Malformed, Nanos, NodeId, Outbox, Payload, PeerSet, Prng,
    Protocol, ReadAnswer, ReadMode, ReadOutcome, Record, Refusal, Slot,
};

use self::entry::Batch;
use self::session::Session;
use self::store::{Change, SharedStore, Store};
use crate::adapter::{Journal, contiguous};
use crate::history::flush_halves;
use crate::links::{Links, library_id, node_id};
use crate::ticker::{FirstElection, Ticker};

/// A node of omnipaxos. Its messages are the library's, in postcard.
///
/// The node ticks at least once a heartbeat. A follower takes over after two rounds of the election without its leader, so a
/// round lasts half an election timeout.
pub struct OmniPaxos {
    paxos: omnipaxos::OmniPaxos<Batch, SharedStore>,
    store: SharedStore,
    journal: Journal,
    /// Set if the library was called since the last flush.
    has_news: bool,
    /// Set while records wait for their release.
    is_releasing: bool,
    links: Links,
    /// By node id.
    sessions: Vec<Session>,
    ticker: Ticker,
    /// Ticks in an election timeout.
    timeout: u64,
    /// Ticks to leave out at first. Otherwise the rounds of nodes that start together would end at the same times in every run.
    stagger: u64,
    /// Ticks since this node last led or followed.
    leaderless: u64,
    /// The highest ballot for which a promise has brought this node a snapshot.
    snapshot_ballot: Option<Ballot>,
    window: usize,
    /// The batches submitted since the last flush.
    proposals: Vec<Batch>,
    /// An empty buffer for the library's messages.
    outgoing: Vec<Message<Batch>>,
    /// Messages that wait until a record is durable.
    held: VecDeque<(Lsn, Message<Batch>)>,
    /// The batches proposed since the library was last asked to trim.
    untrimmed: LogSize,
    /// The size of the log after the last flush, which saves a lock.
    kept: LogSize,
}

impl OmniPaxos {
    /// The library's crate and version.
    pub const VERSION: &str = "omnipaxos 0.2.4";
    /// The differences from quorumbench's Raft, for a row of results.
    pub const DIFFERENCES: &str = "postcard copies each batch at both ends; the leader syncs before it sends";

    fn start(config: &Config, seed: u64, store: Store, journal: Journal, is_new: bool) -> Self {
        let round = config.election_timeout.0.div_ceil(ROUNDS_PER_TIMEOUT * config.heartbeat.0.max(1)).max(1);
        let timeout = ROUNDS_PER_TIMEOUT * round;
        let nodes = config.voters.iter().map(library_id).collect();
        let cluster = ClusterConfig { configuration_id: CONFIGURATION, nodes, flexible_quorum: None };
        let server = ServerConfig {
            pid: library_id(config.id),
            election_tick_timeout: round,
            resend_message_tick_timeout: timeout,
            buffer_size: PeerSet::CAPACITY,
            leader_priority: (config.first_leader == Some(config.id)).into(),
            ..ServerConfig::default()
        };
        let store = SharedStore::new(store);
        Self {
            paxos: cluster.build_for_server(server, store.clone()).expect("omnipaxos needs at least two replicas"),
            store,
            journal,
            has_news: true,
            is_releasing: false,
            links: Links::new(config),
            sessions: vec![Session::new(!is_new); PeerSet::CAPACITY],
            ticker: Ticker::new(config, config.election_timeout.0.div_ceil(timeout).max(1), is_new),
            timeout,
            stagger: Prng::new(seed).below(round),
            leaderless: 0,
            snapshot_ballot: None,
            window: config.window,
            proposals: Vec::new(),
            outgoing: Vec::new(),
            held: VecDeque::new(),
            untrimmed: LogSize::default(),
            kept: LogSize::default(),
        }
    }

    fn on_timeout(&mut self, now: Nanos) {
        if self.ticker.tick(now).is_none() {
            return;
        }
        self.has_news = true;
        self.leaderless = if self.leader().is_some() { 0 } else { self.leaderless + 1 };
        let has_promised = self.paxos.get_current_leader().is_some();
        match self.ticker.first_election() {
            FirstElection::StandAside { .. } if !has_promised => {}
            FirstElection::Campaign if !has_promised => self.paxos.try_become_leader(),
            _ if self.stagger > 0 => self.stagger -= 1,
            _ => self.paxos.tick(),
        }
    }

    /// Campaigns if this node has long been without a leader, while a peer leads with a ballot below this node's promise.
    ///
    /// A node is left out if a candidate crashes before a majority has its ballot. The library leaves those that have promised it out for
    /// ever: they cannot follow the leader, and do not replace one that the others are content with.
    #[cold]
    fn on_heartbeat(&mut self, reply: &HeartbeatReply) {
        let is_outbid = reply.happy && reply.ballot == reply.leader && reply.leader < self.paxos.get_promise();
        if is_outbid && self.leaderless >= MAX_LEADERLESS_TIMEOUTS * self.timeout && self.leader().is_none() {
            self.leaderless = 0;
            self.paxos.try_become_leader();
        }
    }

    /// Returns whether a message asks for a new prepare while this node is a candidate that a promise has brought a snapshot.
    ///
    /// The library would forget that promise's decided index, and keep its snapshot. As leader it would then send empty suffixes
    /// in place of decided entries. The sender asks again after an election timeout.
    fn withdraws_snapshot(&mut self, message: &Message<Batch>) -> bool {
        let Message::SequencePaxos(PaxosMessage { msg, .. }) = message else { return false };
        if let PaxosMsg::Promise(promise) = msg
            && promise.log_sync.as_ref().is_some_and(|sync| sync.decided_snapshot.is_some())
        {
            self.snapshot_ballot = self.snapshot_ballot.max(Some(promise.n));
        }
        matches!(msg, PaxosMsg::PrepareReq(_))
            && self.snapshot_ballot == Some(self.paxos.get_promise())
            && !self.leads()
    }

    fn on_durable(&mut self, now: Nanos, lsn: Lsn, out: &mut Outbox) {
        self.journal.on_durable(lsn);
        while self.held.front().is_some_and(|(record, _)| *record <= lsn) {
            let Some((_, message)) = self.held.pop_front() else { break };
            self.send(now, &message, out);
        }
    }

    #[cold]
    fn take_snapshot(&mut self, slot: Slot, body: &Payload, out: &mut Outbox) {
        if !self.store.lock().history.take_snapshot(slot, body) {
            return;
        }
        self.paxos.snapshot(Some(slot.0 as usize), true).expect("a delivered slot is decided");
        let mut store = self.store.lock();
        store.note(Change::Snapshot);
        store.record(&mut self.journal, out);
        self.is_releasing = true;
    }

    /// Appends the submitted batches. They take the way of forwarded ones, because `append` takes only one at a time.
    fn propose(&mut self) {
        if self.proposals.is_empty() {
            return;
        }
        let batches = std::mem::take(&mut self.proposals);
        if !self.leads() {
            return;
        }
        self.untrimmed.slots += batches.len() as u64;
        self.untrimmed.bytes += batches.iter().map(|batch| batch.bytes.len() as u64).sum::<u64>();
        let pid = self.paxos.get_pid();
        let message = PaxosMessage { from: pid, to: pid, msg: PaxosMsg::ProposalForward(batches) };
        self.paxos.handle_incoming(Message::SequencePaxos(message));
        self.has_news = true;
        // Trimming costs a message to each follower.
        if self.untrimmed.slots >= MAX_UNTRIMMED.slots || self.untrimmed.bytes >= MAX_UNTRIMMED.bytes {
            self.untrimmed = LogSize::default();
            // A refusal only keeps the entries until the next attempt.
            self.paxos.trim(None).ok();
        }
    }

    fn send(&mut self, now: Nanos, message: &Message<Batch>, out: &mut Outbox) {
        let len = postcard::serialize_with_flavor(message, Size::default()).expect("any message has a size");
        let encoded = postcard::to_extend(message, Vec::with_capacity(len)).expect("any message can be encoded");
        let to = node_id(message.get_receiver());
        self.links.send(now, to, self.sessions[to.0 as usize].on_send(), encoded.into(), out);
    }

    fn leads(&self) -> bool {
        self.paxos.get_current_leader() == Some((self.paxos.get_pid(), true))
    }
}

impl Protocol for OmniPaxos {
    const SNAPSHOT_RECORD: Option<u8> = Some(store::SNAPSHOT);
    const FEATURES: &'static [Feature] =
        &[Feature::StaleReads, Feature::PartialLinks, Feature::NeedsPeers, Feature::OrderedLinks, Feature::FastLinks];

    fn new(config: &Config, seed: u64) -> Self {
        Self::start(config, seed, Store::new(config), Journal::default(), true)
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        Ok(Self::start(config, seed, Store::recover(config, records)?, Journal::after(records), false))
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => return self.step_frame(now, &frame.head, frame.body.clone(), out),
            Input::Submit(batch) => return self.step_batch(now, batch.clone(), out),
            Input::Durable(lsn) => self.on_durable(now, lsn, out),
            Input::Timeout => self.on_timeout(now),
            Input::Snapshot { slot, body } => self.take_snapshot(slot, body, out),
            Input::Read { id, mode: ReadMode::Stale } => {
                out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(self.store.lock().history.delivered) });
            }
            Input::Read { id, .. } => out.reads.push(ReadAnswer { id, outcome: ReadOutcome::Refused }),
            Input::Transfer(_) => {}
            Input::Reconfigure(change) => out.refused.push(Refusal { change, why: "the adapter changes no members" }),
        }
        Ok(())
    }

    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: head.kind, what };
        let Some((notes, encoded)) = self.links.receive(now, head, body, out)? else { return Ok(()) };
        let message: Message<Batch> =
            postcard::from_bytes(&encoded).map_err(|_| malformed("no message of omnipaxos"))?;
        if (message.get_sender(), message.get_receiver()) != (library_id(head.from), self.paxos.get_pid()) {
            return Err(malformed("a message that is not from its sender to this node"));
        }
        // The library ignores a second synchronization, and would notice that only with the leader's next entry.
        let is_ignored = matches!(message, Message::SequencePaxos(PaxosMessage { msg: PaxosMsg::AcceptSync(_), .. }))
            && self.leader() == Some(head.from);
        if self.sessions[head.from.0 as usize].on_receive(notes) || is_ignored {
            self.paxos.reconnected(library_id(head.from));
        }
        if let Message::BLE(BLEMessage { msg: HeartbeatMsg::Reply(reply), .. }) = &message {
            self.on_heartbeat(reply);
        }
        if !self.withdraws_snapshot(&message) {
            self.paxos.handle_incoming(message);
        }
        self.has_news = true;
        Ok(())
    }

    #[inline]
    fn step_batch(&mut self, _now: Nanos, batch: Payload, _out: &mut Outbox) -> Result<(), Malformed> {
        if self.room() > 0 {
            self.proposals.push(Batch { after: Slot::ZERO, bytes: contiguous(batch) });
        }
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        flush_halves(self, now, out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.propose();
        if !self.has_news {
            return;
        }
        self.store.lock().record(&mut self.journal, out);
        let journal = self.journal;
        let mut outgoing = std::mem::take(&mut self.outgoing);
        self.paxos.take_outgoing_messages(&mut outgoing);
        for message in outgoing.drain(..) {
            if journal.last <= journal.durable || matches!(message, Message::BLE(_)) {
                self.send(now, &message, out);
            } else {
                self.held.push_back((journal.last, message));
            }
        }
        self.outgoing = outgoing;
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        if !std::mem::take(&mut self.has_news) && !self.is_releasing {
            return;
        }
        let Store { history, decided, .. } = &mut *self.store.lock();
        history.deliver(*decided, machine);
        history.trim(history.snapshot_slot(), &self.journal, out);
        self.is_releasing = history.cut.is_some();
        self.kept = history.log.size();
    }

    fn connection(&mut self, _now: Nanos, peer: NodeId, up: bool, _out: &mut Outbox) {
        if self.links.has_peer(peer) && std::mem::replace(&mut self.sessions[peer.0 as usize].is_closed, !up) && up {
            self.paxos.reconnected(library_id(peer));
            self.has_news = true;
        }
    }

    fn deadline(&self) -> Nanos {
        self.ticker.deadline()
    }

    #[inline]
    fn room(&self) -> usize {
        if !self.leads() {
            return 0;
        }
        self.window.saturating_sub(self.paxos.get_accepted_idx() - self.paxos.get_decided_idx() + self.proposals.len())
    }

    fn leader(&self) -> Option<NodeId> {
        self.paxos.get_current_leader().filter(|&(_, is_accepting)| is_accepting).map(|(pid, _)| node_id(pid))
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.store.lock().history.taking = slot;
        true
    }

    fn kept(&self) -> LogSize {
        self.kept
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        let store = self.store.lock();
        store.history.bodies_after(store.decided)
    }
}

impl fmt::Debug for OmniPaxos {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OmniPaxos").field("promise", &self.paxos.get_promise()).finish_non_exhaustive()
    }
}

/// The library's number for the cluster's only membership.
const CONFIGURATION: u32 = 1;
/// Rounds of the election that a takeover needs: one to miss the leader, and one to hear that the others miss it too.
const ROUNDS_PER_TIMEOUT: u64 = 2;
/// Election timeouts after which a node that an old promise keeps from following campaigns.
const MAX_LEADERLESS_TIMEOUTS: u64 = 4;
/// The growth of the log after which its leader trims it.
const MAX_UNTRIMMED: LogSize = LogSize { slots: 128, bytes: 256 << 10 };
