//! The transport of a client of a system: it turns the client's frames into requests, and replies into frames.
//!
//! Members forward writes and never redirect, so the gateway answers in their place, from their status.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_node::load::KvCommand;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::load::kv::{Status, Swap};
use quorumbench_node::load::preload::Preload;
use quorumbench_node::load::probe::{LeaderProbe, PING};
use quorumbench_node::load::request::Request;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, ReadMode, Recipients, Slot, Transmit};
use quorumbench_transports::storage::{FileWrite, FileWritten};
use quorumbench_transports::{Clock, ConnectionChange, Counters, Transport};
use rustc_hash::{FxHashMap, FxHashSet};

use super::report::{RecordedOperation, RequestCounts, hash_of};
use super::service::Service;
use crate::spec::EntryName;
use crate::systems::connection::{MemberConnection, wait};
use crate::systems::{SystemReply, SystemRequest};

/// A client's connections to all members.
pub(super) struct Gateway {
    service: Arc<Service>,
    client: NodeId,
    clock: Clock,
    /// A link to each member; then, if the run is checked and has faults, a second one to each for the witness reads.
    links: Vec<MemberLink>,
    /// Frames for the client.
    frames: Vec<Frame>,
    changes: Vec<ConnectionChange>,
    /// `None` unless the run is checked or has watchers.
    history: Option<Vec<RecordedOperation>>,
    /// The election after which the last witness reads were sent, and the number of writes that still get some.
    witnessed: (u64, usize),
    /// The keys that the client has inserted, if the system needs to create them.
    inserted: FxHashSet<u64>,
    next_id: u64,
    /// Buffer for the path of a key.
    path: String,
    counters: Counters,
    counts: RequestCounts,
}

/// A connection that is opened again and again, with its open requests.
#[derive(Default)]
struct MemberLink {
    member: usize,
    connection: Option<MemberConnection>,
    is_up: bool,
    /// True if the connection has requests that need a turn.
    is_due: bool,
    /// The last time of a dial, a failure or a request.
    used_at: Nanos,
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
    /// `None` for a stale read, which no check covers.
    operation: Option<RecordedOperation>,
    /// Estimated growth of the database.
    bytes: u64,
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
    Batch(u64),
    /// The client's question whether the member lives.
    Ping,
    /// A read of the gateway's own.
    Own,
}

impl Gateway {
    pub(super) fn new(service: Arc<Service>, client: NodeId, is_checked: bool, has_faults: bool) -> Self {
        let members = service.addresses.len();
        let has_witnesses = is_checked && has_faults && !service.point.is_attached();
        let links = (0..members).cycle().take(if has_witnesses { 2 * members } else { members });
        Self {
            client,
            clock: service.control.clock(),
            links: links.map(|member| MemberLink { member, ..MemberLink::default() }).collect(),
            frames: Vec::new(),
            changes: Vec::new(),
            history: (is_checked || service.point.watchers() > 0).then(Vec::new),
            witnessed: (service.entry().1, 0),
            inserted: FxHashSet::default(),
            next_id: 0,
            path: String::new(),
            counts: RequestCounts::default(),
            counters: Counters::default(),
            service,
        }
    }

    /// Handles a frame of the client for a member.
    fn take(&mut self, member: usize, head: &Head, body: &Payload) -> io::Result<()> {
        let (entry, elections) = self.service.entry();
        if !self.links[member].is_up {
            // The client learns of a connection that closes, and sends again. Of one that never opened it learns here.
            if self.service.point.is_attached() && entry.is_some_and(|entry| self.links[entry].is_up) {
                self.changes.push(ConnectionChange::new(NodeId(member as u32), false));
            }
            return Ok(());
        }
        let is_open = |sequence| self.links[member].batches.get(&sequence) == Some(&elections);
        if head.kind == PING {
            return self.request(member, RequestPurpose::Ping, ABSENT_KEY, Access::StaleGet);
        }
        if let Some(probe) = LeaderProbe::read(LeaderProbe::QUESTION, head) {
            self.service.hurry();
            if entry == Some(member) && !is_open(probe.sequence) {
                self.tell(probe.head(LeaderProbe::CLAIM, NodeId(member as u32), 0));
            }
            return Ok(());
        }
        let Some(batch) = BatchHead::read(body).filter(|batch| !is_open(batch.sequence)) else { return Ok(()) };
        let (point, from, sequence) = (&self.service.point, NodeId(member as u32), batch.sequence);
        let mode = if let Some(Request::Read { mode, .. }) = Request::read(head) { Some(mode) } else { None };
        let is_anywhere = match mode {
            Some(_) => point.reads.followers || point.reads.mode.is_anywhere(point.cluster.protocol),
            None => batch.commands > 0 && entry.is_some() && point.cluster.entry == EntryName::Forward,
        };
        if !is_anywhere && entry != Some(member) {
            self.tell(Request::Redirect { sequence, leader: entry.map(|entry| NodeId(entry as u32)) }.head(from));
            return Ok(());
        }
        let mut commands = Commands::new(&batch, body);
        let command = commands.next_command().unwrap_or_default();
        let (key, access) = match (KvCommand::read(command), Swap::read(command)) {
            (Some(KvCommand::Put(key, value)), _) => (key, Access::Put(value, None)),
            (Some(KvCommand::Get(key) | KvCommand::Delete(key)), _) => {
                (key, if mode == Some(ReadMode::Stale) { Access::StaleGet } else { Access::Get })
            }
            (None, Some(Swap { key, expected, value })) => (key, Access::Put(value, Some(expected))),
            (None, None) => {
                self.end_search(from, sequence);
                return Ok(());
            }
        };
        self.links[member].batches.insert(sequence, elections);
        if !self.has_room(member) {
            let link = &mut self.links[member];
            link.forget_settled(sequence.saturating_sub(batch.unsettled.into()));
            link.waiting.push_back(WaitingBatch { sequence, elections, head: *head, body: body.clone() });
            self.counts.throttled += 1;
            return Ok(());
        }
        let key = key.first_chunk().copied().map_or(0, u64::from_le_bytes);
        self.request(member, RequestPurpose::Batch(sequence), key, access)
    }

    /// Returns whether the guard allows another request on a link.
    fn has_room(&self, index: usize) -> bool {
        self.links[index].open.len() < self.service.guard.max_open() && self.service.poll_queue_room()
    }

    /// Sends the batches that wait for a link, as far as it has room.
    fn send_waiting(&mut self, index: usize) -> io::Result<()> {
        while !self.links[index].waiting.is_empty() && self.has_room(index) {
            let link = &mut self.links[index];
            let Some(WaitingBatch { sequence, elections, head, body }) = link.waiting.pop_front() else { break };
            // After an election, another copy may have been answered or have taken its place.
            if link.batches.get(&sequence) == Some(&elections) {
                link.batches.remove(&sequence);
                self.take(index, &head, &body)?;
            }
        }
        Ok(())
    }

    /// Answers the client's search for the cluster, once the connections to all members that serve are open. The others count as
    /// closed.
    fn end_search(&mut self, from: NodeId, sequence: u64) {
        let board = self.service.board.lock();
        let is_awaited =
            |link: &MemberLink| !self.service.point.is_attached() || board.members[link.member].status.serves;
        if self.links.iter().any(|link| !link.is_up && is_awaited(link)) {
            return;
        }
        drop(board);
        let closed = self.links.iter().filter(|link| !link.is_up);
        self.changes.extend(closed.map(|link| ConnectionChange::new(NodeId(link.member as u32), false)));
        self.tell(Request::Applied { first: sequence, batches: 1, slot: Slot::ZERO }.head(from));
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
            Access::Put(value, expected) => (Some(value), expected.map(|expected| self.version(key, expected))),
            Access::Get | Access::StaleGet => (None, None),
        };
        let bytes = value.map_or(Ok(0), |value| self.service.guard.reserve_write(key, value.len()))?;
        let is_stale = matches!(access, Access::StaleGet);
        let request = match (value, expected) {
            (Some(value), Some(version)) => SystemRequest::Swap(&self.path, value, version),
            (Some(value), None) if self.must_create(key) => {
                self.service.inserted_until.fetch_max(key + 1, Ordering::Relaxed);
                SystemRequest::Insert(&self.path, value)
            }
            (Some(value), None) => SystemRequest::Put(&self.path, value),
            (None, _) if is_stale => SystemRequest::StaleGet(&self.path),
            (None, _) => SystemRequest::Get(&self.path),
        };
        let (link, now) = (&mut self.links[link], self.clock.now());
        let operation = (!is_stale).then(|| RecordedOperation {
            key,
            is_write: value.is_some(),
            value: value.filter(|_| self.history.is_some()).map(hash_of),
            client: self.client.0,
            member: link.member as u32,
            sent_ns: now.0,
            answered_ns: None,
            version: None,
            expected,
        });
        let max_open =
            link.connection.as_ref().and_then(MemberConnection::max_open).filter(|&most| link.open.len() >= most);
        let (held, max_open) = (max_open.is_some().into(), max_open.unwrap_or_default());
        self.counts.add(RequestCounts { all: 1, held, max_open, ..RequestCounts::default() });
        self.next_id += 1;
        link.connection.iter_mut().for_each(|connection| connection.request(self.next_id, request));
        link.open.insert(self.next_id, OpenRequest { purpose, operation, bytes });
        (link.is_due, link.used_at) = (true, now);
        Ok(())
    }

    fn must_create(&self, key: u64) -> bool {
        self.service.card.needs_keys && key >= self.service.point.load.keys.count() && !self.inserted.contains(&key)
    }

    /// Gives a link a turn, and handles its replies.
    fn turn(&mut self, index: usize, is_readable: bool) -> io::Result<()> {
        let link = &mut self.links[index];
        link.is_due = false;
        let Some(connection) = &mut link.connection else { return Ok(()) };
        let turned = connection.turn(is_readable);
        let is_up = turned.is_ok() && (link.is_up || connection.is_ready());
        let mut replies = std::mem::take(connection.replies());
        let handled = replies.drain(..).map(|(id, reply)| self.on_reply(index, id, reply)).fold(Ok(()), Result::and);
        self.links[index]
            .connection
            .iter_mut()
            .for_each(|connection| std::mem::swap(connection.replies(), &mut replies));
        if std::mem::replace(&mut self.links[index].is_up, is_up) != is_up && index < self.service.addresses.len() {
            self.changes.push(ConnectionChange::new(NodeId(index as u32), is_up));
            self.counters.lost_connections += u64::from(!is_up);
            self.service.hurry();
        }
        match turned {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(error),
            Err(_) => self.hang_up(index),
            Ok(()) => {}
        }
        handled
    }

    fn on_reply(&mut self, index: usize, id: u64, reply: SystemReply) -> io::Result<()> {
        let link = &mut self.links[index];
        let Some(OpenRequest { purpose, operation, bytes }) = link.open.remove(&id) else { return Ok(()) };
        let (from, now) = (NodeId(link.member as u32), self.clock.now());
        if let RequestPurpose::Batch(sequence) = purpose {
            link.batches.remove(&sequence);
        }
        self.service.guard.settle(bytes);
        self.counts.expired += u64::from(reply == SystemReply::LoginExpired);
        // Only an earlier copy of an insert can have created its key.
        let (reply, version) = if reply == SystemReply::Exists { (SystemReply::Done, None) } else { reply.split() };
        let applied = |first| Request::Applied { first, batches: 1, slot: Slot::ZERO };
        let answer = match (purpose, &reply) {
            (_, SystemReply::Failed(why)) => return Err(io::Error::other(why.clone())),
            (RequestPurpose::Batch(first), SystemReply::Done | SystemReply::Conflict(..)) => Some(applied(first)),
            (RequestPurpose::Batch(sequence), SystemReply::Value(_)) => {
                Some(Request::Served { sequence, slot: Slot::ZERO })
            }
            (RequestPurpose::Batch(sequence), SystemReply::Refused(_) | SystemReply::LoginExpired) => {
                Some(Request::Busy { sequence })
            }
            _ => None,
        };
        self.frames.extend(
            answer.map(|answer| Frame { head: answer.head(from), body: result(&self.service, &reply, version) }),
        );
        if let (RequestPurpose::Ping, SystemReply::Value(_)) = (purpose, &reply) {
            self.tell(Head { kind: PING, from, ..Head::default() });
        }
        let Some(operation) = operation else { return Ok(()) };
        let answered = RecordedOperation { answered_ns: Some(now.0), version, ..operation };
        match reply {
            SystemReply::Done => {
                self.inserted.extend(Some(operation.key).filter(|&key| self.must_create(key)));
                self.record(answered);
                return self.witness(answered);
            }
            SystemReply::Value(value) | SystemReply::Conflict(value, _) if self.history.is_some() => {
                self.record(RecordedOperation { is_write: false, value: value.as_deref().map(hash_of), ..answered });
            }
            SystemReply::Unknown(_) if operation.is_write => self.record(operation),
            _ => {}
        }
        Ok(())
    }

    /// Reads the first writes of a new leader at all other members, of which one may still take itself for the leader. These
    /// reads have links of their own, so that they wait behind no write.
    fn witness(&mut self, write: RecordedOperation) -> io::Result<()> {
        let witnesses = self.service.addresses.len()..self.links.len();
        if witnesses.is_empty() {
            return Ok(());
        }
        let (_, elections) = self.service.entry();
        let left = if elections == self.witnessed.0 { self.witnessed.1 } else { WITNESSED_WRITES };
        self.witnessed = (elections, left.saturating_sub(1));
        for index in witnesses.filter(|_| left > 0) {
            if self.links[index].is_up && self.links[index].member != write.member as usize {
                self.request(index, RequestPurpose::Own, write.key, Access::Get)?;
            }
        }
        Ok(())
    }

    fn record(&mut self, operation: RecordedOperation) {
        if operation.is_write {
            self.service.has_keys.store(true, Ordering::Relaxed);
        }
        self.history.iter_mut().for_each(|history| history.push(operation));
    }

    fn tell(&mut self, head: Head) {
        self.frames.push(Frame { head, body: Payload::EMPTY });
    }

    /// Closes a link. The outcome of its open writes stays unknown.
    fn hang_up(&mut self, index: usize) {
        let fresh = MemberLink { member: self.links[index].member, used_at: self.clock.now(), ..MemberLink::default() };
        for request in std::mem::replace(&mut self.links[index], fresh).open.into_values() {
            self.service.guard.settle(request.bytes);
            request.operation.filter(|operation| operation.is_write).into_iter().for_each(|write| self.record(write));
        }
    }

    /// Dials links that are closed or hang, and keeps idle sessions alive.
    fn tend(&mut self, now: Nanos) -> io::Result<()> {
        for index in 0..self.links.len() {
            let link = &mut self.links[index];
            let idle_ns = now.saturating_since(link.used_at);
            if link.is_up && link.open.is_empty() && idle_ns > KEEP_ALIVE_NS {
                self.request(index, RequestPurpose::Own, ABSENT_KEY, Access::StaleGet)?;
            } else if !link.is_up && idle_ns > if link.connection.is_some() { DIAL_PATIENCE_NS } else { DIAL_PAUSE_NS }
            {
                let is_wanted = !self.service.board.lock().members[link.member].is_passed_over();
                (link.connection, link.used_at) =
                    (is_wanted.then(|| self.service.connect(link.member).ok()).flatten(), now);
            }
        }
        self.flush()
    }

    /// Waits until a link has work, and no longer than `limit_ns`, and does that work.
    fn serve(&mut self, limit_ns: u64) -> io::Result<()> {
        let connections =
            self.links.iter().enumerate().filter_map(|(index, link)| Some((index, link.connection.as_ref()?)));
        let (mut indices, mut interests): (Vec<_>, Vec<_>) =
            connections.map(|(index, connection)| (index, connection.interest())).unzip();
        wait(&mut interests, Duration::from_nanos(limit_ns))?;
        let mut events = interests.iter().map(|interest| !interest.revents().is_empty());
        indices.retain(|_| events.next() == Some(true));
        indices.into_iter().try_for_each(|index| self.turn(index, true))
    }
}

impl MemberLink {
    /// Drops the oldest waiting batches if they are below `settled`, since the client no longer awaits those.
    fn forget_settled(&mut self, settled: u64) {
        let count = self.waiting.iter().take_while(|batch| batch.sequence < settled).count();
        for batch in self.waiting.drain(..count) {
            self.batches.remove(&batch.sequence);
        }
    }
}

impl Transport for Gateway {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        for Transmit { to, head, body } in transmits.drain(..) {
            if let Recipients::One(member) = to {
                self.take(member.0 as usize, &head, &body)?;
            }
        }
        self.flush()
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let now = self.clock.now();
        self.tend(now)?;
        let has_news = !self.frames.is_empty() || !self.changes.is_empty();
        self.serve(if has_news { 0 } else { deadline.saturating_since(now).min(DIAL_PAUSE_NS) })?;
        (0..self.links.len()).try_for_each(|index| self.send_waiting(index))?;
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
        (0..self.links.len())
            .try_for_each(|index| if self.links[index].is_due { self.turn(index, false) } else { Ok(()) })
    }
}

impl Drop for Gateway {
    /// Waits for the open writes to a user's cluster, which would otherwise land after the keys were removed.
    fn drop(&mut self) {
        let limit = self.clock.now() + if self.service.point.is_attached() { DRAIN_NS } else { 0 };
        let has_writes = |link: &MemberLink| link.open.values().any(|request| request.bytes > 0);
        while self.clock.now() < limit && self.links.iter().any(has_writes) {
            if self
                .flush()
                .and_then(|()| self.serve(DIAL_PAUSE_NS))
                .is_err_and(|error| error.kind() != ErrorKind::Other)
            {
                break;
            }
        }
        let open = self.links.iter().flat_map(|link| link.open.values());
        self.counts.abandoned = open.filter(|request| request.bytes > 0).count() as u64;
        (0..self.links.len()).for_each(|index| self.hang_up(index));
        self.service.counts.lock().add(self.counts);
        self.service.history.lock().extend(self.history.take().into_iter().flatten());
    }
}

/// Returns a reply as the result of a key-value machine. If the load compares versions, the system's stands for the value.
fn result(service: &Service, reply: &SystemReply, version: Option<u64>) -> Payload {
    // An empty value reads like none in a system whose keys are created first.
    let is_empty_value = service.card.needs_keys && service.point.load.payload == 0;
    let (status, value) = match reply {
        SystemReply::Done => (Status::Found, Bytes::new()),
        SystemReply::Value(None) if !is_empty_value => (Status::Absent, Bytes::new()),
        SystemReply::Value(value) => (Status::Found, value.clone().unwrap_or_default()),
        SystemReply::Conflict(..) => (Status::Conflict, Bytes::new()),
        _ => return Payload::EMPTY,
    };
    let value = if service.point.swaps() { version.unwrap_or(0).to_le_bytes().to_vec().into() } else { value };
    [status.head(value.len()).to_vec().into(), value].into_iter().collect()
}

/// The key for reads that only show that a member lives. A key of the load might have a large value.
const ABSENT_KEY: u64 = u64::MAX;
const WITNESSED_WRITES: usize = 8;
const DIAL_PAUSE_NS: u64 = 20_000_000;
const DIAL_PATIENCE_NS: u64 = 5_000_000_000;
const KEEP_ALIVE_NS: u64 = 1_000_000_000;
const DRAIN_NS: u64 = 20_000_000_000;
