//! The library openraft as a protocol.
//!
//! openraft is a set of async tasks, not a state machine. Each node runs them on its own [`runtime`]: a step queues input,
//! and a flush polls the tasks until all of them wait. Its RPCs are frames ([`client`], [`server`]), its writes are records,
//! and the entries that it applies are deliveries ([`storage`]).
//!
//! - Channels are the library's default ones, and appends use its pipelined `stream_append`.
//! - A follower campaigns after a lease and then a timeout. The adapter gives them two thirds and one to two thirds of
//!   the election timeout, so that the shortest wait is that of other protocols.
//! - The library counts in whole milliseconds, and waits at most one heartbeat for the reply to one.
//! - The library trims its log only after a snapshot. The adapter asks for one after 5,000 slots, the library's
//!   default, once they also outweigh the last one.
//! - A leader without a majority pauses its heartbeats (`quorum_loss_probe_interval`) and its retries, so that the
//!   others can elect one.
//! - A stream of appends waits half an election timeout for a reply, longer than the library suggests, so that it
//!   outlasts a retransmission.
//! - A restarted leader must be elected again (`enable_leader_restore` is off).
//! - The waits before an election grow if the heartbeat is a third of the election timeout or more.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{RaftMetrics, ReadPolicy, SnapshotPolicy};
use openraft_rt::{AsyncRuntime, WatchReceiver};
use quorumbench_protocols::{
    Config, Deliver, Delivery, DeliveryKind, Feature, Head, Input, LogSize, Malformed, Nanos, NodeId, Outbox, Payload,
    Protocol, ReadAnswer, ReadMode, ReadOutcome, Record, Refusal, Slot, log,
};

use crate::adapter::{Identity, contiguous};

mod client;
mod message;
mod runtime;
mod server;
mod shared;
mod storage;
mod store;

use client::Client;
use message::{Address, Batch, REPLY, REQUEST, Request, Types, Vote, decode, payload_of};
use runtime::{Executor, Instant};
use server::{Raft, Server};
use shared::Shared;
use storage::Storage;
use store::{Checkpoint, Store};

/// A node of [openraft](https://docs.rs/openraft), with pipelined replication and pre-votes.
pub struct OpenRaft {
    identity: Identity,
    window: usize,
    /// The time after a majority's last acknowledgement for which openraft's leader takes writes.
    lease: Duration,
    raft: Raft,
    metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
    shared: Shared,
    server: Server,
    executor: Executor,
    /// The snapshot of a recovered node, until it is delivered.
    recovered: Option<Checkpoint>,
    /// Linearizable reads since the last flush, which share one confirmation.
    reads: Vec<u64>,
    /// The vote under which this node has begun to hand its leadership over.
    handed_over: Option<Vote>,
    /// Consecutive slots on their way to the state machine; empty between flushes.
    delivering: Vec<log::Entry>,
    status: Status,
}

/// The values of the getters, as of the last flush.
#[derive(Debug, Default)]
struct Status {
    leader: Option<NodeId>,
    room: usize,
    deadline: Nanos,
    kept: LogSize,
    wants_snapshot: bool,
}

impl OpenRaft {
    /// The library and its version.
    pub const VERSION: &str = "openraft 0.10.2";
    /// The differences from quorumbench's Raft that affect a measurement.
    pub const DIFFERENCES: &str = "its tasks on one thread per node; copies payloads; trims its log only by snapshots";

    fn on_frame(&mut self, head: &Head, body: Payload) -> Result<(), Malformed> {
        self.identity.check_sender(head)?;
        let body = contiguous(body);
        match head.kind {
            REQUEST => {
                let request: Request = decode(REQUEST, &body)?;
                request.check(head.from)?;
                self.server.on_request(Address::of(head), request, &mut self.executor);
            }
            REPLY => self.shared.lock().on_reply(Address::of(head), decode(REPLY, &body)?),
            kind => return Err(Malformed { kind, what: "not a message of openraft" }),
        }
        Ok(())
    }

    fn submit(&mut self, batch: Payload) {
        if self.status.room > 0 {
            self.status.room -= 1;
            enqueue(self.raft.client_write_ff(Batch(contiguous(batch)), None));
        }
    }

    fn take_snapshot(&mut self, slot: Slot, state: &Payload, out: &mut Outbox) {
        let store = &mut self.shared.lock().store;
        let is_wanted = store.takes_snapshot(slot.0) && slot.0 <= store.applied.index;
        if let Some(last) = store.log_id(slot.0).filter(|_| is_wanted) {
            store.save_snapshot(Checkpoint { last, state: contiguous(state.clone()) }, out);
            enqueue(self.raft.trigger().snapshot());
            self.status.wants_snapshot = false;
            self.status.deadline = Nanos::ZERO;
        }
    }

    fn transfer(&mut self, target: NodeId) {
        if self.status.leader == Some(self.identity.id) && self.identity.peers.contains(target) {
            self.handed_over = Some(self.shared.lock().store.vote);
            self.status.room = 0;
            enqueue(self.raft.trigger().transfer_leader(target.0));
        }
    }

    fn confirm_reads(&mut self) {
        let reads = std::mem::take(&mut self.reads);
        let (raft, shared) = (self.raft.clone(), self.shared.clone());
        self.executor.start(async move {
            let outcome = match raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
                Ok(linearizer) => ReadOutcome::At(Slot(linearizer.read_log_id().index())),
                Err(_) => ReadOutcome::Refused,
            };
            shared.lock().out.reads.extend(reads.into_iter().map(|id| ReadAnswer { id, outcome }));
        });
    }

    /// Runs the tasks with the driver's outbox.
    fn run(&mut self, now: Nanos, out: &mut Outbox) {
        let now = self.executor.instant(now);
        std::mem::swap(&mut self.shared.lock().out, out);
        self.executor.run_until_idle(now);
        let state = &mut *self.shared.lock();
        std::mem::swap(&mut state.out, out);

        let store = &state.store;
        let metrics = self.metrics.borrow_watched();
        if let Err(error) = &metrics.running_state {
            panic!("{}: openraft has stopped: {error}", self.identity.id);
        }
        // The metrics are stale while openraft waits for a new vote to be durable.
        let elected = metrics.current_leader.filter(|_| metrics.vote == store.vote).map(NodeId);
        // openraft drops writes while its leader has no lease. Clients must learn of that, so it counts as not leading.
        let lease_end = match &metrics.last_quorum_acked {
            _ if self.identity.peers.is_empty() => Instant::NEVER,
            Some(acknowledged) => **acknowledged + self.lease - 2 * Executor::MAX_LEAD,
            None => now,
        };
        let leads = elected == Some(self.identity.id) && now < lease_end;
        let in_flight = store.last().index.saturating_sub(store.applied.index) as usize;
        let takes_batches = leads && self.handed_over != Some(store.vote);
        let mut deadline = self.executor.next_timer().min(if leads { lease_end } else { Instant::NEVER });
        if leads && !state.has_lease {
            enqueue(self.raft.trigger().reset_backoff([]));
            deadline = now;
        }
        state.has_lease = leads;
        self.status = Status {
            leader: elected.filter(|&leader| leads || leader != self.identity.id),
            room: if takes_batches { self.window.saturating_sub(in_flight) } else { 0 },
            deadline: self.executor.nanos(deadline),
            kept: store.size(),
            // A newer snapshot would purge the entries that the receiver of the last one needs next.
            wants_snapshot: state.snapshots_in_transit == 0 && is_snapshot_due(store),
        };
    }
}

impl Protocol for OpenRaft {
    const SNAPSHOT_RECORD: Option<u8> = Some(store::SNAPSHOT);
    const FEATURES: &'static [Feature] =
        &[Feature::IndexReads, Feature::StaleReads, Feature::Transfer, Feature::PartialLinks, Feature::FastLinks];

    fn new(config: &Config, seed: u64) -> Self {
        let mut node = Self::recover(config, seed, &[]).expect("no record is malformed");
        if let Some(first) = config.first_leader {
            node.raft.runtime_config().elect(false);
            node.executor.start(hold_first_election(node.raft.clone(), config.clone(), first));
        }
        node
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let identity = Identity::new(config);
        let store = Store::recover(identity, records)?;
        let recovered = Some(store.snapshot.clone()).filter(|snapshot| snapshot.last.index > 0);
        let shared = Shared::new(identity, store);
        let storage = Storage::new(config, shared.clone());
        let network = Client::factory(config, shared.clone());
        let settings = Arc::new(settings(config));
        let lease = Duration::from_millis(settings.election_timeout_max);
        let mut executor = Executor::seeded(seed);
        let raft = Raft::new(config.id.0, settings, network, storage.clone(), storage.clone());
        let raft = executor.block_on(raft).map_err(|_| Malformed { kind: 0, what: "a log that openraft refuses" })?;
        Ok(Self {
            identity,
            window: config.window,
            lease,
            metrics: raft.metrics(),
            server: Server::new(raft.clone(), storage),
            raft,
            shared,
            executor,
            recovered,
            reads: Vec::new(),
            handed_over: None,
            delivering: Vec::new(),
            status: Status::default(),
        })
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => self.on_frame(&frame.head, frame.body.clone())?,
            Input::Submit(batch) => self.submit(batch.clone()),
            Input::Durable(lsn) => self.shared.lock().store.on_durable(lsn, out),
            // The lease may have ended, which `room` must show before the next batch.
            Input::Timeout => self.flush(now, out),
            Input::Snapshot { slot, body } => self.take_snapshot(slot, body, out),
            Input::Read { id, mode: ReadMode::Stale } => {
                let delivered = Slot(self.shared.lock().store.applied.index);
                out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(delivered) });
            }
            Input::Read { id, .. } => self.reads.push(id),
            Input::Transfer(target) => self.transfer(target),
            Input::Reconfigure(change) => {
                out.refused.push(Refusal { change, why: "the adapter changes no members" });
            }
        }
        Ok(())
    }

    fn step_frame(&mut self, _: Nanos, head: &Head, body: Payload, _: &mut Outbox) -> Result<(), Malformed> {
        self.on_frame(head, body)
    }

    fn step_batch(&mut self, _: Nanos, batch: Payload, _: &mut Outbox) -> Result<(), Malformed> {
        self.submit(batch);
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        if let Some(Checkpoint { last, state }) = self.recovered.take() {
            out.deliveries.push(Delivery { slot: Slot(last.index), kind: DeliveryKind::Snapshot, body: state.into() });
        }
        if !self.reads.is_empty() {
            self.confirm_reads();
        }
        self.run(now, out);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        let mut deliveries = out.deliveries.drain(..).peekable();
        while let Some(Delivery { slot, kind, body }) = deliveries.next() {
            if kind == DeliveryKind::Snapshot {
                machine.deliver(slot, kind, &body);
                continue;
            }
            let entries = &mut self.delivering;
            entries.push(log::Entry { stamp: 0, kind, body });
            while let Some(Delivery { kind, body, .. }) = deliveries
                .next_if(|next| next.slot == slot + entries.len() as u64 && next.kind != DeliveryKind::Snapshot)
            {
                entries.push(log::Entry { stamp: 0, kind, body });
            }
            machine.deliver_all(slot, entries);
            entries.clear();
        }
    }

    fn deadline(&self) -> Nanos {
        self.status.deadline
    }

    fn room(&self) -> usize {
        self.status.room
    }

    fn leader(&self) -> Option<NodeId> {
        self.status.leader
    }

    fn wants_snapshot(&self) -> bool {
        self.status.wants_snapshot
    }

    /// Returns `true`, because openraft purges only entries that are in a snapshot.
    fn keep_log_after(&mut self, _: Option<Slot>) -> bool {
        true
    }

    fn kept(&self) -> LogSize {
        self.status.kept
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        let store = &self.shared.lock().store;
        let entries = store.entries(store.applied.index + 1..u64::MAX);
        entries.map(|entry| (Slot(entry.log_id.index), payload_of(entry))).collect()
    }
}

impl fmt::Debug for OpenRaft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenRaft").field("id", &self.identity.id).field("status", &self.status).finish_non_exhaustive()
    }
}

/// Translates a config. openraft counts in whole milliseconds.
///
/// A follower campaigns after a lease of `election_timeout_max` and then a timeout drawn from `min..max`. With thirds of
/// the config's timeout the shortest wait is the same as in other protocols, and `max` is twice `min` as by default.
fn settings(config: &Config) -> openraft::Config {
    let heartbeat_interval = (config.heartbeat.0 / NANOS_PER_MILLI).max(1);
    let election_timeout_min = config.election_timeout.0.div_ceil(3 * NANOS_PER_MILLI).max(heartbeat_interval + 1);
    let settings = openraft::Config {
        heartbeat_interval,
        election_timeout_min,
        election_timeout_max: 2 * election_timeout_min,
        install_snapshot_timeout: election_timeout_min,
        enable_pre_vote: Some(true),
        // The least that openraft allows: a lease and the longest timeout.
        quorum_loss_probe_interval: Some(4 * election_timeout_min),
        // The documentation warns against it where the state machine and the commit index are not durable.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: config.window as u64,
        api_channel_size: Some(MAX_QUEUED),
        ..openraft::Config::default()
    };
    settings.validate().expect("the timeouts are in order")
}

/// Lets the `first` leader ask for pre-votes until it may campaign, and keeps the others from campaigning for a while.
async fn hold_first_election(raft: Raft, config: Config, first: NodeId) {
    let interval = Duration::from_nanos(config.heartbeat.0.max(NANOS_PER_MILLI));
    let end = <Instant as openraft_rt::Instant>::now()
        + FIRST_LEADER_TIMEOUTS * Duration::from_nanos(config.election_timeout.0);
    let mut metrics = raft.metrics();
    let has_begun = metrics.wait_until(|metrics| metrics.current_term > 0);
    let ask = async {
        loop {
            if config.id == first {
                enqueue(raft.trigger().elect(true));
            }
            Executor::sleep(interval).await;
        }
    };
    Executor::select3(has_begun, Executor::sleep_until(end), ask).await;
    raft.runtime_config().elect(true);
}

/// Returns whether the log should be purged: after as many entries as by openraft's default, but only once they outweigh the
/// last snapshot (Ongaro's thesis, section 5.1.2).
fn is_snapshot_due(store: &Store) -> bool {
    store.applied.index >= store.snapshot.last.index + MIN_ENTRIES_PER_SNAPSHOT
        && store.bytes_since_snapshot >= store.snapshot.state.len()
        && store.takes_snapshot(store.applied.index)
}

/// Makes a call that only queues a message for openraft's core. If the core has stopped, the next flush says why.
fn enqueue(call: impl Future) {
    assert!(call.now_or_never().is_some(), "openraft's queue is full");
}

const NANOS_PER_MILLI: u64 = 1_000_000;
/// The capacity of the core's queue, which only takes memory as it fills. The window provides the back-pressure.
const MAX_QUEUED: u64 = 1 << 28;
const MIN_ENTRIES_PER_SNAPSHOT: u64 = 5000;
/// The election timeouts for which the other nodes wait for the first leader.
const FIRST_LEADER_TIMEOUTS: u32 = 5;

#[cfg(test)]
mod tests;
