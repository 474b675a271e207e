//! The transport of a client of a system: it turns the client's frames into requests, and replies into frames.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorumbench_harness::cluster::reports::system::{RecordedOperation, RequestCounts};
use quorumbench_node::load::preload::Preload;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, Recipients, Transmit};
use quorumbench_transports::sleep::Sleep;
use quorumbench_transports::storage::{FileWrite, FileWritten};
use quorumbench_transports::{Clock, ConnectionChange, ConnectionStats, Counters, Transport};
use rustc_hash::{FxHashMap, FxHashSet};

use super::service::{Service, is_disconnect};
use crate::adapter::SystemRequest;
use crate::adapter::connection::{MemberConnection, wait};
use crate::adapter::pool::is_our_shortage;
use crate::adapter::stream::error_text;
use crate::adapter::values::{VERSION_BYTES, fill_with_letters};

mod balancer;
mod errors;
mod links;
mod meter;
mod replies;
mod routes;
mod witness;

use balancer::Balancer;
use errors::Retries;
use meter::{MemberMeter, MemberStream};
use witness::Witness;

/// A client's connections to all members.
pub(super) struct Gateway {
    service: Arc<Service>,
    client: NodeId,
    clock: Clock,
    /// The time, and the result of [`Service::entry`], as of the last [`look`](Self::look).
    now: Nanos,
    entry: (Option<usize>, u64),
    /// The members that a partition between hosts keeps from this client, as bits. Their links stand still.
    unreachable: u64,
    /// The time at which the links are next looked after.
    tend_at: Nanos,
    /// The time from which the next wait must be for all links.
    watch_all_at: Nanos,
    /// The time at which the newest command that has succeeded in this turn was sent.
    succeeded: Option<Nanos>,
    /// A link to each member; then, if the run is checked and has faults, a second one to each for the witness reads.
    links: Vec<MemberLink>,
    /// `None` if the client chooses the members.
    balancer: Option<Balancer<WaitingBatch>>,
    meter: MemberMeter,
    /// The time at which the client first sent each batch that is not settled, if the point has watchers.
    first_sent: Option<BTreeMap<u64, Nanos>>,
    /// Frames for the client.
    frames: Vec<Frame>,
    changes: Vec<ConnectionChange>,
    /// `None` unless the run is checked or has watchers.
    history: Option<Vec<RecordedOperation>>,
    /// `None` unless the run is checked, and injects faults.
    witness: Option<Witness>,
    retries: Retries,
    /// The time of the quickest write and of the quickest read so far.
    quickest_ns: [Option<u64>; 2],
    /// The batch about which the client last asked for the leader, and the time at which it first did so.
    probed: (u64, Nanos),
    /// The keys that every read must find are those below this one.
    preloaded_keys: u64,
    /// The lengths of the load's values.
    value_bytes: RangeInclusive<usize>,
    /// The keys that the client has inserted, if the system needs to create them.
    inserted: FxHashSet<u64>,
    /// The number of changes of the leader when the waiting requests were last taken back.
    changes_seen: u64,
    /// The numbers that the lowest keys have in a running cluster; `u32::MAX` for one that is not known yet. This spares a lock.
    key_numbers: Vec<u32>,
    next_id: u64,
    /// Buffers for the path of a key, and for its value.
    path: String,
    value: Vec<u8>,
    counters: Counters,
    counts: RequestCounts,
    /// For each link, the writes that were left at its silent member, which has not been back since.
    abandoned: Vec<u64>,
}

/// A connection that is opened again and again, with its open requests.
#[derive(Default)]
struct MemberLink {
    member: usize,
    connection: Option<MemberConnection>,
    is_up: bool,
    /// True if the connection has requests that need a turn.
    is_due: bool,
    dialled_at: Nanos,
    /// The last time of a dial, a failure, a request, or progress in opening a pool.
    used_at: Nanos,
    /// The time since which the member has sent nothing, although requests are open.
    silent_since: Nanos,
    /// The time of the first error since the dial, or since the last write that succeeded.
    failing_since: Option<Nanos>,
    open: FxHashMap<u64, OpenRequest>,
    /// Batches that wait because the guard allows no further request, oldest first.
    waiting: VecDeque<WaitingBatch>,
    /// The sequences of open and waiting batches, each with the number of elections before it was sent.
    batches: FxHashMap<u64, u64>,
}

struct WaitingBatch {
    sequence: u64,
    /// The number of elections before the client sent it.
    elections: u64,
    head: Head,
    body: Payload,
}

struct OpenRequest {
    purpose: RequestPurpose,
    key: u64,
    sent_at: Nanos,
    /// The write that waits for this read of its key.
    then: Option<Box<(Head, Payload)>>,
    is_stale: bool,
    /// `None` without a history, and for a stale read, which no check covers.
    operation: Option<Box<RecordedOperation>>,
    /// Estimated growth of the database.
    bytes: u64,
    /// The first bytes of the value that it writes, if staleness is measured.
    sampled_value: Option<u64>,
}

/// Effect of a request on its key.
#[derive(Clone, Copy)]
enum Access<'a> {
    Get,
    StaleGet,
    /// Writes a value, if the key has this version or in any case.
    Put(&'a [u8], Option<u64>),
}

#[derive(Clone, Copy)]
enum RequestPurpose {
    /// The command of the client's batch with this sequence.
    Batch(u64, MemberStream),
    /// The client's question whether the member lives.
    Ping,
    /// A read of the gateway's own.
    Own,
}

impl Gateway {
    pub(super) fn new(service: Arc<Service>, client: NodeId, seed: u64, is_checked: bool, has_faults: bool) -> Self {
        let members = service.addresses.len();
        let has_witnesses = is_checked && has_faults && !service.is_attached;
        let link_count = if has_witnesses { 2 * members } else { members };
        let links = (0..members).cycle().take(link_count);
        Self {
            client,
            clock: service.control.clock(),
            now: Nanos::ZERO,
            entry: service.entry(),
            unreachable: 0,
            tend_at: Nanos::ZERO,
            watch_all_at: Nanos::ZERO,
            succeeded: None,
            links: links.map(|member| MemberLink { member, ..MemberLink::default() }).collect(),
            balancer: Balancer::new(service.point.routing(), members, seed),
            meter: MemberMeter::new(members),
            first_sent: (service.point.watchers() > 0).then(BTreeMap::new),
            frames: Vec::new(),
            changes: Vec::new(),
            history: (is_checked || service.point.watchers() > 0).then(Vec::new),
            witness: has_witnesses.then(|| Witness::new(service.entry().1)),
            retries: Retries::default(),
            quickest_ns: [None; 2],
            probed: (u64::MAX, Nanos::ZERO),
            preloaded_keys: if service.point.payloads().smallest() > 0 { service.point.preloaded_keys() } else { 0 },
            value_bytes: service.point.payloads().smallest()..=service.point.payloads().largest(),
            inserted: FxHashSet::default(),
            changes_seen: 0,
            key_numbers: Vec::new(),
            next_id: 0,
            path: String::new(),
            value: Vec::new(),
            counts: RequestCounts::default(),
            abandoned: vec![0; link_count],
            counters: Counters::default(),
            service,
        }
    }

    /// Reads the clock and the leader. That is done before a burst of requests is sent, and after a burst of replies has arrived, so the
    /// recorded interval of each operation includes the true one.
    fn look(&mut self) {
        self.now = self.clock.now();
        self.entry = self.service.entry();
        let index = self.client.0 as usize - self.service.addresses.len();
        let unreachable = self.service.unreachable[index].load(Ordering::Relaxed);
        if std::mem::replace(&mut self.unreachable, unreachable) != unreachable {
            self.links.iter_mut().for_each(|link| link.is_due = true);
        }
    }

    /// Returns the connection of a link, unless a partition has cut it.
    fn reachable(&self, index: usize) -> Option<&MemberConnection> {
        let link = &self.links[index];
        link.connection.as_ref().filter(|_| self.unreachable >> link.member & 1 == 0)
    }

    /// Returns the system's version for one that the client expects. Until an answer tells it another, the client knows only
    /// that a key is absent, or has its first value.
    fn version(&self, key: u64, expected: u64) -> u64 {
        let is_first = expected == 0 || expected == Preload::version_of(key);
        if is_first { self.service.first_versions.lock().get(&key).copied().unwrap_or(0) } else { expected }
    }

    /// Sends a request over a link that is up.
    fn request(&mut self, link: usize, purpose: RequestPurpose, key: u64, access: Access<'_>) -> io::Result<()> {
        self.service.layout.write_path(key, &mut self.path);
        let (value, expected) = match access {
            Access::Put(value, expected) => {
                // The filler is replaced, so only the version is copied.
                let version_bytes = value.len().min(VERSION_BYTES);
                self.value.resize(value.len(), 0);
                self.value[..version_bytes].copy_from_slice(&value[..version_bytes]);
                fill_with_letters(&mut self.value);
                (Some(&self.value[..]), expected.map(|expected| self.version(key, expected)))
            }
            Access::Get | Access::StaleGet => (None, None),
        };
        let bytes = value.map_or(Ok(0), |value| self.service.guard.reserve_write(key, value.len()))?;
        let is_stale = matches!(access, Access::StaleGet);
        let sampled_value = value.zip(self.service.samples.get()).and_then(|(value, it)| it.note_sent(key, value));
        let request = match (value, expected) {
            (Some(value), Some(version)) => SystemRequest::Swap(&self.path, value, version),
            (Some(value), None) if self.must_create(key) => {
                self.service.inserted_until.fetch_max(key + 1, Ordering::Relaxed);
                SystemRequest::Insert(&self.path, value)
            }
            (Some(value), None) => SystemRequest::Put(&self.path, value),
            (None, _) if key == ABSENT_KEY && self.service.point.has_own_wire() => SystemRequest::Status,
            (None, _) if is_stale => SystemRequest::StaleGet(&self.path),
            (None, _) => SystemRequest::Get(&self.path),
        };
        let (link, now) = (&mut self.links[link], self.now);
        let first_sent = match (purpose, &self.first_sent) {
            (RequestPurpose::Batch(sequence, _), Some(times)) => times.get(&sequence).copied(),
            _ => None,
        };
        let operation = (!is_stale && self.history.is_some()).then(|| {
            let operation = RecordedOperation {
                key,
                is_write: value.is_some(),
                client: self.client.0,
                member: link.member as u32,
                sent_ns: now.0,
                waited_ns: first_sent.map_or(0, |at| now.saturating_since(at)),
                expected,
                ..RecordedOperation::default()
            };
            Box::new(operation.with_value(value))
        });
        let max_open =
            link.connection.as_ref().and_then(MemberConnection::max_open).filter(|&most| link.open.len() >= most);
        let (held, max_open) = (max_open.is_some().into(), max_open.unwrap_or_default());
        self.counts.add(RequestCounts { all: 1, held, max_open, ..RequestCounts::default() });
        self.next_id += 1;
        link.connection.iter_mut().for_each(|connection| connection.request(self.next_id, request));
        if link.open.is_empty() {
            link.silent_since = now;
        }
        let open = OpenRequest { purpose, key, sent_at: now, then: None, is_stale, operation, bytes, sampled_value };
        link.open.insert(self.next_id, open);
        (link.is_due, link.used_at) = (true, now);
        Ok(())
    }

    fn is_measured(&self, sent_at: Nanos) -> bool {
        self.service.control.window().is_some_and(|window| window.contains(sent_at))
    }

    fn must_create(&self, key: u64) -> bool {
        self.service.info.needs_keys && key >= self.service.point.load.keys.count() && !self.inserted.contains(&key)
    }

    /// Gives a link a turn, and handles its replies.
    fn turn(&mut self, index: usize, is_readable: bool) -> io::Result<()> {
        let is_reachable = self.reachable(index).is_some();
        let link = &mut self.links[index];
        link.is_due = false;
        let Some(connection) = link.connection.as_mut().filter(|_| is_reachable) else { return Ok(()) };
        let received_bytes = connection.received_bytes();
        let accepted = (!link.is_up).then(|| connection.accepted());
        let turned = connection.turn(is_readable);
        self.now = self.clock.now();
        if connection.received_bytes() > received_bytes {
            link.silent_since = self.now;
        }
        // A large pool may take longer to open than a dial may, and must not be begun anew.
        if accepted.is_some_and(|before| connection.accepted() > before) {
            link.used_at = self.now;
        }
        let is_up = turned.is_ok() && (link.is_up || connection.is_ready());
        let mut replies = std::mem::take(connection.replies());
        let handled = replies.iter_mut().map(|(id, reply)| self.on_reply(index, *id, reply)).fold(Ok(()), Result::and);
        replies.clear();
        self.links[index]
            .connection
            .iter_mut()
            .for_each(|connection| std::mem::swap(connection.replies(), &mut replies));
        if let Some(sent_at) = self.succeeded.take() {
            self.service.recovery.lock().note_success(sent_at, self.now);
        }
        if turned.as_ref().is_err_and(|error| is_disconnect(error) && self.reconnect(index, &error_text(error))) {
            return handled;
        }
        self.set_up(index, is_up);
        if let Err(error) = turned {
            self.hang_up(index, &error_text(&error));
            if error.kind() == ErrorKind::PermissionDenied {
                if !self.may_pass() || is_our_shortage(&error) {
                    return Err(error);
                }
                // Many refused logins may lock the user out.
                self.links[index].used_at = self.now + REFUSED_LOGIN_PAUSE_NS;
            }
        }
        handled
    }

    fn record(&mut self, operation: RecordedOperation) {
        if let Some(history) = &mut self.history {
            history.push(operation);
            self.service.count_recorded(size_of::<RecordedOperation>());
        }
    }

    /// Notes that a request may have had an effect.
    fn note_effect(&self, request: &OpenRequest) {
        if request.bytes > 0 {
            self.service.has_keys.store(true, Ordering::Relaxed);
        }
    }

    fn tell(&mut self, head: Head) {
        self.frames.push(Frame { head, body: Payload::EMPTY });
    }

    /// Stops the load after an error. The client must not see it, or its measurements would be lost.
    fn stop_on_error(&self, result: io::Result<()>) {
        if let Err(error) = result {
            self.service.fail(&error);
        }
    }

    /// Waits until a link has work, and no longer than `limit_ns`, and does that work.
    fn serve(&mut self, limit_ns: u64) -> io::Result<()> {
        let connections = (0..self.links.len()).filter_map(|index| Some((index, self.reachable(index)?)));
        let limit = connections.clone().fold(Duration::from_nanos(limit_ns), |limit, (_, it)| it.time_to_turn(limit));
        // The idle links are watched only now and then.
        let mut busy = connections.filter(|&(index, _)| !self.links[index].is_up || !self.links[index].open.is_empty());
        if let (Some((index, _)), None, true) = (busy.next(), busy.next(), self.now < self.watch_all_at)
            && let Some(connection) = &mut self.links[index].connection
            && connection.wait_alone(limit)?
        {
            return self.turn(index, false);
        }
        self.watch_all_at = self.now + TEND_PAUSE_NS;
        let interest = |index: usize| Some((index, self.reachable(index)?.interest()));
        let (mut indices, mut interests): (Vec<_>, Vec<_>) = (0..self.links.len()).filter_map(interest).unzip();
        wait(&mut interests, limit)?;
        let mut events = interests.iter().map(|interest| !interest.revents().is_empty());
        indices.retain(|_| events.next() == Some(true));
        indices.into_iter().try_for_each(|index| self.turn(index, true))
    }
}

impl MemberLink {
    fn open_writes(&self) -> u64 {
        self.open.values().filter(|request| request.bytes > 0).count() as u64
    }
}

impl Transport for Gateway {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.look();
        for Transmit { to, head, body } in transmits.drain(..) {
            if let Recipients::One(member) = to {
                let taken = self.take(member.0 as usize, &head, &body);
                self.stop_on_error(taken);
            }
        }
        self.flush()
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        self.look();
        let now = self.now;
        let tended = self.tend(now);
        self.stop_on_error(tended);
        let has_news = !self.frames.is_empty() || !self.changes.is_empty();
        let limit_ns = deadline.min(self.retries.deadline()).saturating_since(now).min(DIAL_PAUSE_NS);
        let served = self.serve(if has_news { 0 } else { limit_ns });
        let sent = served.and_then(|()| self.send_all_waiting());
        self.stop_on_error(sent);
        self.flush()?;
        inbox.append(&mut self.frames);
        Ok(())
    }

    fn write_file(&mut self, _: FileWrite) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn written(&mut self, _: &mut Vec<FileWritten>) {}

    fn counters(&self) -> Counters {
        self.counters
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        changes.append(&mut self.changes);
    }

    fn flush(&mut self) -> io::Result<()> {
        for index in 0..self.links.len() {
            if self.links[index].is_due {
                let turned = self.turn(index, false);
                self.stop_on_error(turned);
            }
        }
        Ok(())
    }

    fn open_control_connections(&mut self) {}

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.send(transmits)
    }

    fn datagram_bytes(&self) -> Option<u16> {
        None
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        Vec::new()
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let before = inbox.len();
        self.recv(now, inbox)?;
        Ok(inbox.len() > before)
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        sleep.end_by(Nanos::ZERO);
    }
}

impl Drop for Gateway {
    /// Waits for the open writes to a user's cluster, which would otherwise land after the keys were removed. Those that
    /// still wait for a connection are never sent.
    fn drop(&mut self) {
        (0..self.links.len()).for_each(|index| self.withdraw(index));
        let limit = self.clock.now() + if self.service.is_attached { DRAIN_NS } else { 0 };
        while self.clock.now() < limit && self.links.iter().any(|link| link.open_writes() > 0) {
            if self
                .flush()
                .and_then(|()| self.serve(DIAL_PAUSE_NS))
                .is_err_and(|error| error.kind() != ErrorKind::Other)
            {
                break;
            }
        }
        self.counts.abandoned = self.links.iter().map(MemberLink::open_writes).chain(self.abandoned.drain(..)).sum();
        (0..self.links.len()).for_each(|index| self.hang_up(index, ""));
        self.service.counts.lock().add(self.counts);
        self.service.by_member.lock().add(self.meter.finish(self.clock.now()));
        self.service.history.lock().extend(self.history.take().into_iter().flatten());
    }
}

/// The key for reads that only show that a member lives. A key of the load might have a large value. In a described system, a
/// status request takes the place of such a read.
const ABSENT_KEY: u64 = u64::MAX;
/// The sender of all replies behind a balancer. The client takes it for a leader that never changes.
const BALANCER: NodeId = NodeId(0);
const TEND_PAUSE_NS: u64 = 1_000_000;
const DIAL_PAUSE_NS: u64 = 20_000_000;
const REFUSED_LOGIN_PAUSE_NS: u64 = 500_000_000;
const DRAIN_NS: u64 = 20_000_000_000;
