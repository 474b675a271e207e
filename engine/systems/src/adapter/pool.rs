//! A pool of connections to one member, each with one open request, or with several if they are pipelined.
//!
//! A connection that adds to the pool begins with a login, or else with a status request. Its reply shows that the server has accepted the connection, and
//! not only the kernel; so no command is lost on a connection that the server closes at once. One that replaces another needs none.
//!
//! A server with a full listen backlog drops the SYN, and the kernel repeats that only after a second. So few connections open at a
//! time, and one whose handshake is late is dialled again.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;

use super::address::MemberAddress;
use super::stream::{Stream, error_text};
use super::{SystemReply, SystemRequest, SystemSession};

pub(crate) type NewSession = Box<dyn Fn() -> Box<dyn SystemSession>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PoolSize {
    pub(crate) connections: usize,
    /// The most open requests on each.
    pub(crate) pipeline: usize,
    /// True to open all before taking requests; it is then an error if the member accepts fewer. Otherwise the pool opens one, and
    /// more while requests wait.
    pub(crate) opens_at_once: bool,
    /// True if a connection is opened for one request, and closed after its reply.
    pub(crate) is_fresh: bool,
    /// True if a request is refused when its connection cannot be opened. Otherwise it waits for another.
    pub(crate) fails_fast: bool,
    /// The setting of `connections`, for messages.
    pub(crate) key: &'static str,
}

pub(super) struct Pool {
    size: PoolSize,
    address: MemberAddress,
    pub(super) peer: SocketAddr,
    new_session: NewSession,
    /// Watches all connections, so that a turn costs only as much as those that have news.
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
    slots: Vec<Option<Slot>>,
    /// The indices of empty slots.
    free: Vec<usize>,
    /// The slots with room for a request. The last one is used next, so that a server's idle timeout closes only spare connections.
    idle: Vec<usize>,
    /// The slots whose requests have not been written yet.
    due: VecDeque<usize>,
    /// The slots whose handshake is in progress, the oldest first, each with the time of its dial.
    connecting: VecDeque<(Instant, usize)>,
    /// The time after which a handshake is late; `None` until one has been seen.
    redial_after: Option<Duration>,
    /// The slots whose login or first status request is open, the oldest first, each with the time of its handshake.
    greeting: VecDeque<(Instant, usize)>,
    /// The most slots that connect or greet at a time.
    max_opening: usize,
    waiting: VecDeque<(u64, OwnedRequest)>,
    pub(super) replies: Vec<(u64, SystemReply)>,
    /// Errors that the server wants no reaction to before some time, in the order of those times.
    delayed: VecDeque<(Instant, u64, SystemReply)>,
    /// The number of connections that the server is known to take.
    accepted: usize,
    /// True until a pool that opens all its connections at once has them.
    is_filling: bool,
    /// The connections that the member has turned away since it last accepted one.
    rejections: usize,
    opened_at: Instant,
    grows_at: Instant,
}

#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
struct Slot {
    stream: Stream,
    task: Task,
    /// The ids of its requests, the oldest first.
    open: VecDeque<u64>,
    /// True while it is in the list `idle`, and in the list `due`.
    is_idle: bool,
    is_due: bool,
    /// True once it has had a response.
    is_reused: bool,
    /// True if epoll also reports that the socket is writable.
    is_watched_for_output: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    Connecting,
    LoggingIn,
    Greeting,
    Serving,
}

/// A copy of a request.
pub(super) enum OwnedRequest {
    Put(String, Vec<u8>),
    Keyed(fn(&str) -> SystemRequest<'_>, String),
    Status,
}

impl Pool {
    pub(super) fn open(address: &MemberAddress, new_session: NewSession, size: PoolSize) -> io::Result<Self> {
        let count = size.connections;
        let mut pool = Self {
            size,
            address: address.clone(),
            peer: address.socket()?,
            new_session,
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            events: Vec::with_capacity(count),
            slots: (0..count).map(|_| None).collect(),
            free: (0..count).collect(),
            idle: Vec::new(),
            due: VecDeque::new(),
            connecting: VecDeque::new(),
            redial_after: None,
            greeting: VecDeque::new(),
            max_opening: 1,
            waiting: VecDeque::new(),
            replies: Vec::new(),
            delayed: VecDeque::new(),
            accepted: 0,
            is_filling: size.opens_at_once,
            rejections: 0,
            opened_at: Instant::now(),
            grows_at: Instant::now(),
        };
        pool.dial()?;
        Ok(pool)
    }

    /// Takes a request, which waits if all connections are busy.
    pub(super) fn request(&mut self, id: u64, request: SystemRequest<'_>) {
        if self.waiting.is_empty() && !self.idle.is_empty() {
            return self.assign(id, request);
        }
        match OwnedRequest::of(request) {
            // Behind a backlog, a ping would make a busy member seem dead.
            Some(OwnedRequest::Status) => self.waiting.push_front((id, OwnedRequest::Status)),
            Some(request) => self.waiting.push_back((id, request)),
            None => self.replies.push((id, SystemReply::Failed(format!("a pool takes no request {request:?}")))),
        }
    }

    /// Gives up a request, and closes its connection.
    pub(super) fn cancel(&mut self, id: u64) {
        if let Some(place) = self.waiting.iter().position(|&(waiting, _)| waiting == id) {
            self.waiting.remove(place);
        } else if let Some(index) = self.slots.iter().position(|slot| slot.iter().any(|slot| slot.open.contains(&id))) {
            let others = self.close(index).into_iter().filter(|&other| other != id);
            let why = "the client gave up another command of the same connection";
            self.replies.extend(others.map(|other| (other, SystemReply::Retry(why.into()))));
        }
    }

    /// Takes back the requests that wait for a connection, and returns their ids.
    pub(super) fn withdraw(&mut self) -> Vec<u64> {
        self.waiting.drain(..).map(|(id, _)| id).collect()
    }

    /// Waits until a connection has news, and no longer than `limit`, which must be whole milliseconds. The next turn handles them.
    pub(super) fn wait(&mut self, limit: Duration) -> io::Result<()> {
        wait_for_events(&self.epoll, &mut self.events, limit)
    }

    /// Handles the connections that have news, after looking for them if it `is_readable`, and sends the requests that can leave.
    ///
    /// # Errors
    /// The member takes no connection any more, or breaks its protocol.
    pub(super) fn turn(&mut self, is_readable: bool) -> io::Result<()> {
        if is_readable {
            self.wait(Duration::ZERO)?;
        }
        let turned =
            (0..self.events.len()).try_for_each(|event| self.turn_slot(self.events[event].data.u64() as usize, true));
        self.events.clear();
        turned?;
        self.end_late_handshakes()?;
        while self.greeting.front().is_some_and(|(since, _)| since.elapsed() > MAX_GREETING_TIME) {
            // A load balancer may give a new connection to a member that responds.
            let (_, index) = self.greeting[0];
            self.close(index);
            self.on_rejection(Some(ErrorKind::TimedOut.into()))?;
        }
        let due = self.delayed.partition_point(|&(at, ..)| at <= Instant::now());
        self.replies.extend(self.delayed.drain(..due).map(|(_, id, reply)| (id, reply)));
        loop {
            while !self.idle.is_empty()
                && let Some((id, request)) = self.waiting.pop_front()
            {
                self.assign(id, request.borrowed());
            }
            self.grow()?;
            if self.due.is_empty() {
                return Ok(());
            }
            while let Some(index) = self.due.pop_front() {
                self.turn_slot(index, false)?;
            }
        }
    }

    /// Returns the time at which the pool needs a turn without any event.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let regrowth = (self.rejections > 0 && self.can_dial()).then_some(self.grows_at);
        let end_of_greeting = self.greeting.front().map(|&(since, _)| since + MAX_GREETING_TIME);
        [end_of_greeting, self.redial_at(), self.delayed.front().map(|&(at, ..)| at), regrowth]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.accepted > 0 && !self.is_filling
    }

    /// Returns the number of connections that the member has accepted so far.
    pub(super) fn accepted(&self) -> usize {
        self.accepted
    }

    pub(super) fn is_filling(&self) -> bool {
        self.is_filling
    }

    pub(super) fn max_open(&self) -> usize {
        self.size.connections * self.size.pipeline
    }

    pub(super) fn interest(&self) -> PollFd<'_> {
        PollFd::new(&self.epoll, PollFlags::IN)
    }

    /// Gives a request to the last idle slot.
    fn assign(&mut self, id: u64, request: SystemRequest<'_>) {
        let index = *self.idle.last().expect("the caller has seen an idle slot");
        let slot = self.slots[index].as_mut().expect("an idle slot has a connection");
        slot.open.push_back(id);
        slot.stream.request(id, request);
        if slot.open.len() >= self.size.pipeline {
            slot.is_idle = false;
            self.idle.pop();
        }
        if !std::mem::replace(&mut slot.is_due, true) {
            self.due.push_back(index);
        }
    }

    /// Opens the connections that are needed now.
    fn grow(&mut self) -> io::Result<()> {
        while self.can_dial() && (self.is_filling || Instant::now() >= self.grows_at) {
            self.dial()?;
        }
        Ok(())
    }

    /// Returns whether a further connection is needed, and there is room for it.
    fn can_dial(&self) -> bool {
        let opening = self.connecting.len() + self.greeting.len();
        !self.free.is_empty()
            && opening < self.max_opening
            && (self.is_filling || self.waiting.len() > opening * self.size.pipeline)
    }

    fn dial(&mut self) -> io::Result<()> {
        let stream =
            Stream::open(&self.address, (self.new_session)()).map_err(|error| of_our_shortage(error, self.size.key))?;
        let index = self.free.pop().expect("the caller has seen a free slot");
        epoll::add(&self.epoll, &stream, EventData::new_u64(index as u64), EventFlags::IN | EventFlags::OUT)?;
        self.slots[index] = Some(Slot {
            stream,
            task: Task::Connecting,
            open: VecDeque::new(),
            is_idle: false,
            is_due: true,
            is_reused: false,
            is_watched_for_output: true,
        });
        self.connecting.push_back((Instant::now(), index));
        self.due.push_back(index);
        Ok(())
    }

    fn redial_at(&self) -> Option<Instant> {
        Some(self.connecting.front()?.0 + self.redial_after?)
    }

    /// Closes the connections whose handshake is late, so that new ones take their place.
    fn end_late_handshakes(&mut self) -> io::Result<()> {
        let mut has_closed = false;
        while self.redial_at().is_some_and(|at| at <= Instant::now()) {
            let (_, index) = self.connecting[0];
            self.turn_slot(index, false)?;
            if self.connecting.front().is_some_and(|&(_, first)| first == index) {
                self.close(index);
                has_closed = true;
            }
        }
        if has_closed {
            // The link may have become slower.
            self.redial_after = self.redial_after.map(|time| (2 * time).min(MAX_REDIAL_AFTER));
        }
        Ok(())
    }

    fn turn_slot(&mut self, index: usize, is_readable: bool) -> io::Result<()> {
        let Some(slot) = &mut self.slots[index] else { return Ok(()) };
        slot.is_due = false;
        let error = match slot.stream.turn(is_readable) {
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ConnectionRefused) => {
                return Err(error);
            }
            turned => turned.err(),
        };
        if error.is_none() && slot.stream.wants_write() != slot.is_watched_for_output {
            slot.is_watched_for_output = !slot.is_watched_for_output;
            let flags = if slot.is_watched_for_output { EventFlags::IN | EventFlags::OUT } else { EventFlags::IN };
            epoll::modify(&self.epoll, &slot.stream, EventData::new_u64(index as u64), flags)?;
        }
        let stays_open = error.is_none() && slot.stream.is_ready();
        match slot.task {
            Task::Serving => self.collect_replies(index, error),
            Task::Greeting if slot.stream.replies().pop().is_some() => return self.end_greeting(index, stays_open),
            _ if error.is_some() => {
                self.close(index);
                return self.on_rejection(error);
            }
            Task::Connecting if slot.stream.is_connected() => self.end_handshake(index),
            Task::LoggingIn if stays_open => return self.end_greeting(index, true),
            _ => {}
        }
        Ok(())
    }

    /// Passes on the replies of a slot, and closes it after an error, or once it is to carry no further request.
    fn collect_replies(&mut self, index: usize, error: Option<io::Error>) {
        let slot = self.slots[index].as_mut().expect("it has had a turn");
        let first = self.replies.len();
        for (id, reply) in slot.stream.replies().drain(..) {
            let Some(place) = slot.open.iter().position(|&open| open == id) else { continue };
            slot.open.remove(place);
            slot.is_reused = true;
            self.replies.push((id, reply));
        }
        let (retry_after, is_reused) = (slot.stream.take_retry_after(), slot.is_reused);
        if let Some(error) = error {
            // A server may close a connection that it has kept open, just as a request is on its way (RFC 9112, section 9.5).
            let reply = if is_reused { SystemReply::Retry } else { SystemReply::Unknown };
            let lost = self.close(index);
            self.replies.extend(lost.into_iter().map(|id| (id, reply(error_text(&error)))));
        } else if slot.stream.is_ready() && !(self.size.is_fresh && is_reused) {
            self.offer(index);
        } else if slot.open.is_empty() {
            self.close(index);
        } else if std::mem::take(&mut slot.is_idle) {
            self.idle.retain(|&idle| idle != index);
        }
        if let Some(delay) = retry_after
            && self.replies.get(first).is_some_and(|(_, reply)| reply.error().is_some())
        {
            let (id, reply) = self.replies.remove(first);
            let at = Instant::now() + delay;
            let reply = if let SystemReply::Refused(why) = reply { SystemReply::Retry(why) } else { reply };
            self.delayed.insert(self.delayed.partition_point(|&(other, ..)| other <= at), (at, id, reply));
        }
    }

    /// Lets a slot take requests, if it has room for one.
    fn offer(&mut self, index: usize) {
        let slot = self.slots[index].as_mut().expect("it has a connection");
        slot.task = Task::Serving;
        if slot.open.len() < self.size.pipeline && !std::mem::replace(&mut slot.is_idle, true) {
            self.idle.push(index);
        }
    }

    /// Closes a slot, and returns the ids of its requests.
    fn close(&mut self, index: usize) -> VecDeque<u64> {
        let slot = self.slots[index].take().expect("it has a connection");
        match slot.task {
            Task::Connecting => self.connecting.retain(|&(_, connecting)| connecting != index),
            Task::LoggingIn | Task::Greeting => self.greeting.retain(|&(_, greeting)| greeting != index),
            Task::Serving if slot.is_idle => self.idle.retain(|&idle| idle != index),
            Task::Serving => {}
        }
        // Without keep-alive, a minute of TIME-WAIT for each request would use up this machine's ports.
        slot.stream.reset();
        self.free.push(index);
        slot.open
    }

    fn end_handshake(&mut self, index: usize) {
        let place = self.connecting.iter().position(|&(_, connecting)| connecting == index);
        let (dialled_at, _) = place.and_then(|place| self.connecting.remove(place)).expect("it was connecting");
        self.redial_after = Some((MIN_REDIAL_AFTER + 4 * dialled_at.elapsed()).min(MAX_REDIAL_AFTER));
        let is_further = self.is_filling || self.open_count() - self.connecting.len() > self.accepted;
        let slot = self.slots[index].as_mut().expect("it has a connection");
        if !slot.stream.is_ready() {
            slot.task = Task::LoggingIn;
        } else if is_further {
            slot.task = Task::Greeting;
            slot.stream.request(0, SystemRequest::Status);
            self.due.push_back(index);
        } else {
            return self.offer(index);
        }
        self.greeting.push_back((Instant::now(), index));
    }

    fn end_greeting(&mut self, index: usize, stays_open: bool) -> io::Result<()> {
        self.greeting.retain(|&(_, greeting)| greeting != index);
        if stays_open && self.size.is_fresh && self.waiting.is_empty() {
            self.close(index);
        } else if stays_open {
            self.slots[index].iter_mut().for_each(|slot| slot.is_reused = !self.size.is_fresh);
            self.offer(index);
        } else {
            self.close(index);
            if self.accepted > 0 {
                return self.on_rejection(None);
            }
        }
        if self.accepted == 0 {
            // Over a far link, a few at a time would take many seconds to open all connections.
            self.max_opening = (self.opened_at.elapsed().as_millis() as usize).clamp(MIN_OPENING, MAX_OPENING);
        }
        // Without keep-alive, a greeting would use up its connection.
        self.accepted = if stays_open && !self.size.is_fresh { self.accepted + 1 } else { self.size.connections };
        self.rejections = 0;
        self.is_filling &= self.accepted < self.size.connections;
        Ok(())
    }

    /// Handles a new connection that the member has closed, as servers do above their limit of connections.
    fn on_rejection(&mut self, error: Option<io::Error>) -> io::Result<()> {
        self.rejections += 1;
        if self.size.is_fresh
            && self.size.fails_fast
            && let Some((id, _)) = self.waiting.pop_front()
        {
            let why = error.as_ref().map_or_else(|| "it closed a new connection".into(), error_text);
            self.replies.push((id, SystemReply::Refused(why)));
            return Ok(());
        }
        self.grows_at = Instant::now() + REJECTION_PAUSE;
        let open = self.open_count() - self.greeting.len() - self.connecting.len();
        if open == 0 {
            return Err(error.unwrap_or_else(|| ErrorKind::ConnectionAborted.into()));
        }
        // A member that dies closes the accepted connections too, long before so many were turned away.
        if self.is_filling && self.rejections > MAX_REJECTIONS + self.max_opening {
            let message = format!(
                "a member accepted only {open} of a client's {} connections, and closed the others; lower the setting \
                 `{}`, or raise the member's limit",
                self.size.connections, self.size.key
            );
            return Err(io::Error::new(ErrorKind::PermissionDenied, message));
        }
        Ok(())
    }

    fn open_count(&self) -> usize {
        self.size.connections - self.free.len()
    }
}

/// Appends the events of an epoll, and waits for the first no longer than `limit`.
pub(super) fn wait_for_events(epoll: &OwnedFd, events: &mut Vec<epoll::Event>, limit: Duration) -> io::Result<()> {
    let limit = Timespec::try_from(limit).map_err(io::Error::other)?;
    match epoll::wait(epoll, spare_capacity(events), Some(&limit)) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

impl OwnedRequest {
    /// Returns `None` for a request that no wire protocol with a pool has.
    pub(super) fn of(request: SystemRequest<'_>) -> Option<Self> {
        Some(match request {
            SystemRequest::Put(key, value) => Self::Put(key.into(), value.into()),
            SystemRequest::Get(key) => Self::Keyed(|key| SystemRequest::Get(key), key.into()),
            SystemRequest::StaleGet(key) => Self::Keyed(|key| SystemRequest::StaleGet(key), key.into()),
            SystemRequest::Create(key) => Self::Keyed(|key| SystemRequest::Create(key), key.into()),
            SystemRequest::Delete(key) => Self::Keyed(|key| SystemRequest::Delete(key), key.into()),
            SystemRequest::DeleteAll(key) => Self::Keyed(|key| SystemRequest::DeleteAll(key), key.into()),
            SystemRequest::Status => Self::Status,
            _ => return None,
        })
    }

    pub(super) fn borrowed(&self) -> SystemRequest<'_> {
        match self {
            Self::Put(key, value) => SystemRequest::Put(key, value),
            Self::Keyed(request, key) => request(key),
            Self::Status => SystemRequest::Status,
        }
    }
}

/// Makes this machine's lack of files or ports end the run. It would otherwise look like an outage of the system.
fn of_our_shortage(error: io::Error, key: &str) -> io::Error {
    let remedy = match Errno::from_io_error(&error) {
        Some(Errno::MFILE) => "raise the limit of open files (`ulimit -n`)",
        Some(Errno::ADDRNOTAVAIL) => "give this machine more ports (the sysctl net.ipv4.ip_local_port_range)",
        _ => return error,
    };
    let message = format!("cannot open a connection: {error}; lower the setting `{key}`, or {remedy}");
    io::Error::new(ErrorKind::PermissionDenied, Shortage(message))
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Shortage(String);

pub(crate) fn is_our_shortage(error: &io::Error) -> bool {
    error.get_ref().is_some_and(<dyn std::error::Error + Send + Sync>::is::<Shortage>)
}

/// Returns the most connections that are open at a time, for the size of a pool. With 0, each command opens one.
pub(crate) const fn most_connections(size: u64) -> usize {
    if size == 0 { MAX_FRESH_CONNECTIONS } else { size as usize }
}

const MAX_FRESH_CONNECTIONS: usize = 32;
/// Fits the backlog of Python's servers, which is 5.
const MIN_OPENING: usize = 4;
const MAX_OPENING: usize = 64;
const MIN_REDIAL_AFTER: Duration = Duration::from_millis(1);
/// Longer than any round trip.
const MAX_REDIAL_AFTER: Duration = Duration::from_secs(5);
const MAX_GREETING_TIME: Duration = Duration::from_secs(10);
const MAX_REJECTIONS: usize = 16;
const REJECTION_PAUSE: Duration = Duration::from_millis(100);
