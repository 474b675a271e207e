//! A pool of connections to one member, each with at most one open request, as HTTP/1.1 needs it.
//!
//! A connection that adds to the pool begins with a status request. Its reply shows that the server has accepted the connection, and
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
use super::stream::Stream;
use super::{SystemReply, SystemRequest, SystemSession};
use crate::described::description::CONNECTIONS;

pub(crate) type NewSession = Box<dyn Fn() -> Box<dyn SystemSession>>;

/// The number of connections of a pool, and the time at which it opens them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PoolSize {
    /// Opens all of them before it takes requests. It is an error if the member accepts fewer.
    Exactly(usize),
    /// Opens one, and more while requests wait.
    UpTo(usize),
}

pub(super) struct Pool {
    address: MemberAddress,
    pub(super) peer: SocketAddr,
    new_session: NewSession,
    /// Watches all connections, so that a turn costs only as much as those that have news.
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
    slots: Vec<Option<Slot>>,
    /// The indices of empty slots.
    free: Vec<usize>,
    /// The slots without a request. The last one is used next, so that a server's idle timeout closes only spare connections.
    idle: Vec<usize>,
    /// The slots whose request has not been written yet.
    due: VecDeque<usize>,
    /// The slots whose handshake is in progress, the oldest first, each with the time of its dial.
    connecting: VecDeque<(Instant, usize)>,
    /// The time after which a handshake is late; `None` until one has been seen.
    redial_after: Option<Duration>,
    /// The number of slots whose first status request is open.
    greeting: usize,
    /// The most slots that connect or greet at a time.
    max_opening: usize,
    waiting: VecDeque<(u64, WaitingRequest)>,
    pub(super) replies: Vec<(u64, SystemReply)>,
    /// Errors that the server wants no reaction to before some time, in the order of those times.
    delayed: VecDeque<(Instant, u64, SystemReply)>,
    /// The number of connections that the server is known to take.
    accepted: usize,
    /// True until a pool of [`PoolSize::Exactly`] has all its connections.
    is_filling: bool,
    /// The connections that the member has turned away since it last accepted one.
    rejections: usize,
    opened_at: Instant,
    grows_at: Instant,
}

struct Slot {
    stream: Stream,
    task: Task,
    /// True once it has had a response.
    is_reused: bool,
    /// True if epoll also reports that the socket is writable.
    is_watched_for_output: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    Connecting,
    Greeting,
    Idle,
    Request(u64),
}

enum WaitingRequest {
    Put(String, Vec<u8>),
    Get(String),
    StaleGet(String),
    Delete(String),
    Status,
}

impl Pool {
    pub(super) fn open(address: &MemberAddress, new_session: NewSession, size: PoolSize) -> io::Result<Self> {
        let (PoolSize::Exactly(count) | PoolSize::UpTo(count)) = size;
        let mut pool = Self {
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
            greeting: 0,
            max_opening: 1,
            waiting: VecDeque::new(),
            replies: Vec::new(),
            delayed: VecDeque::new(),
            accepted: 0,
            is_filling: matches!(size, PoolSize::Exactly(_)),
            rejections: 0,
            opened_at: Instant::now(),
            grows_at: Instant::now(),
        };
        pool.dial()?;
        Ok(pool)
    }

    /// Takes a request, which waits if all connections are busy.
    pub(super) fn request(&mut self, id: u64, request: SystemRequest<'_>) {
        if self.waiting.is_empty()
            && let Some(index) = self.idle.pop()
        {
            return self.assign(index, id, request);
        }
        match request {
            SystemRequest::Put(key, value) => {
                self.waiting.push_back((id, WaitingRequest::Put(key.into(), value.into())));
            }
            SystemRequest::Get(key) => self.waiting.push_back((id, WaitingRequest::Get(key.into()))),
            SystemRequest::StaleGet(key) => self.waiting.push_back((id, WaitingRequest::StaleGet(key.into()))),
            SystemRequest::Delete(key) => self.waiting.push_back((id, WaitingRequest::Delete(key.into()))),
            // Behind a backlog, a ping would make a busy member seem dead.
            SystemRequest::Status => self.waiting.push_front((id, WaitingRequest::Status)),
            _ => self.replies.push((id, SystemReply::Failed(format!("a pool takes no request {request:?}")))),
        }
    }

    /// Gives up a request, and closes its connection.
    pub(super) fn cancel(&mut self, id: u64) {
        let is_its = |slot: &Option<Slot>| slot.as_ref().is_some_and(|slot| slot.task == Task::Request(id));
        if let Some(index) = self.slots.iter().position(is_its) {
            self.close(index);
        } else if let Some(place) = self.waiting.iter().position(|&(waiting, _)| waiting == id) {
            self.waiting.remove(place);
        }
    }

    /// Handles the connections that have news if it `is_readable`, and sends the requests that can leave.
    ///
    /// # Errors
    /// The member takes no connection any more, or breaks its protocol.
    pub(super) fn turn(&mut self, is_readable: bool) -> io::Result<()> {
        if is_readable {
            self.events.clear();
            match epoll::wait(&self.epoll, spare_capacity(&mut self.events), Some(&Timespec::default())) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            for event in 0..self.events.len() {
                self.turn_slot(self.events[event].data.u64() as usize, true)?;
            }
        }
        self.end_late_handshakes()?;
        let due = self.delayed.partition_point(|&(at, ..)| at <= Instant::now());
        self.replies.extend(self.delayed.drain(..due).map(|(_, id, reply)| (id, reply)));
        loop {
            while !self.waiting.is_empty()
                && let Some(index) = self.idle.pop()
            {
                let (id, request) = self.waiting.pop_front().expect("it is not empty");
                self.assign(index, id, request.borrowed());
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
        [self.redial_at(), self.delayed.front().map(|&(at, ..)| at), regrowth].into_iter().flatten().min()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.accepted > 0 && !self.is_filling
    }

    pub(super) fn size(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn interest(&self) -> PollFd<'_> {
        PollFd::new(&self.epoll, PollFlags::IN)
    }

    fn assign(&mut self, index: usize, id: u64, request: SystemRequest<'_>) {
        let slot = self.slots[index].as_mut().expect("an idle slot has a connection");
        slot.task = Task::Request(id);
        slot.stream.request(id, request);
        self.due.push_back(index);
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
        let opening = self.connecting.len() + self.greeting;
        !self.free.is_empty() && opening < self.max_opening && (self.is_filling || self.waiting.len() > opening)
    }

    fn dial(&mut self) -> io::Result<()> {
        let stream = Stream::open(&self.address, (self.new_session)()).map_err(of_our_shortage)?;
        let index = self.free.pop().expect("the caller has seen a free slot");
        epoll::add(&self.epoll, &stream, EventData::new_u64(index as u64), EventFlags::IN | EventFlags::OUT)?;
        self.slots[index] =
            Some(Slot { stream, task: Task::Connecting, is_reused: false, is_watched_for_output: true });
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
                self.connecting.pop_front();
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
        let turned = match slot.stream.turn(is_readable) {
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ConnectionRefused) => {
                return Err(error);
            }
            turned => turned,
        };
        if turned.is_ok() && slot.stream.wants_write() != slot.is_watched_for_output {
            slot.is_watched_for_output = !slot.is_watched_for_output;
            let flags = if slot.is_watched_for_output { EventFlags::IN | EventFlags::OUT } else { EventFlags::IN };
            epoll::modify(&self.epoll, &slot.stream, EventData::new_u64(index as u64), flags)?;
        }
        let reply = match (slot.stream.replies().pop(), &turned) {
            (Some((_, reply)), _) => Ok(reply),
            (None, Err(error)) => Err(io::Error::new(error.kind(), error.to_string())),
            (None, Ok(())) => {
                if slot.task == Task::Connecting && slot.stream.is_connected() {
                    self.end_handshake(index);
                }
                return Ok(());
            }
        };
        let stays_open = turned.is_ok() && slot.stream.is_ready();
        let task = std::mem::replace(&mut slot.task, Task::Idle);
        let was_reused = std::mem::replace(&mut slot.is_reused, true);
        let retry_after = slot.stream.take_retry_after();
        if stays_open {
            self.idle.push(index);
        } else {
            self.close(index);
        }
        match (task, reply) {
            (Task::Request(id), Ok(reply)) => self.deliver(id, reply, retry_after),
            (Task::Request(id), Err(error)) => {
                // A server may close a connection that it has kept open, just as a request is on its way (RFC 9112, section 9.5).
                let reply = if was_reused { SystemReply::Retry } else { SystemReply::Unknown };
                self.replies.push((id, reply(error.to_string())));
            }
            (Task::Idle, _) => self.idle.retain(|&idle| idle != index),
            (Task::Connecting, reply) => {
                self.connecting.retain(|&(_, connecting)| connecting != index);
                self.on_rejection(reply)?;
            }
            (Task::Greeting, reply) => self.end_greeting(reply, stays_open)?,
        }
        Ok(())
    }

    fn deliver(&mut self, id: u64, reply: SystemReply, retry_after: Option<Duration>) {
        match retry_after.filter(|_| reply.error().is_some()) {
            Some(delay) => {
                let at = Instant::now() + delay;
                let reply = if let SystemReply::Refused(why) = reply { SystemReply::Retry(why) } else { reply };
                self.delayed.insert(self.delayed.partition_point(|&(other, ..)| other <= at), (at, id, reply));
            }
            None => self.replies.push((id, reply)),
        }
    }

    fn close(&mut self, index: usize) {
        if let Some(slot) = self.slots[index].take() {
            // Without keep-alive, a minute of TIME-WAIT for each request would use up this machine's ports.
            slot.stream.reset();
        }
        self.free.push(index);
    }

    fn end_handshake(&mut self, index: usize) {
        let place = self.connecting.iter().position(|&(_, connecting)| connecting == index);
        let (dialled_at, _) = place.and_then(|place| self.connecting.remove(place)).expect("it was connecting");
        self.redial_after = Some((MIN_REDIAL_AFTER + 4 * dialled_at.elapsed()).min(MAX_REDIAL_AFTER));
        let is_further = self.is_filling || self.open_count() - self.connecting.len() > self.accepted;
        let slot = self.slots[index].as_mut().expect("it has a connection");
        if is_further {
            slot.task = Task::Greeting;
            slot.stream.request(0, SystemRequest::Status);
            self.greeting += 1;
            self.due.push_back(index);
        } else {
            slot.task = Task::Idle;
            self.idle.push(index);
        }
    }

    fn end_greeting(&mut self, reply: io::Result<SystemReply>, stays_open: bool) -> io::Result<()> {
        self.greeting -= 1;
        if reply.is_err() || !stays_open && self.accepted > 0 {
            return self.on_rejection(reply);
        }
        if self.accepted == 0 {
            // Over a far link, a few at a time would take many seconds to open all connections.
            self.max_opening = (self.opened_at.elapsed().as_millis() as usize).clamp(MIN_OPENING, MAX_OPENING);
        }
        // Without keep-alive, a greeting would use up its connection.
        self.accepted = if stays_open { self.accepted + 1 } else { self.size() };
        self.rejections = 0;
        self.is_filling &= self.accepted < self.size();
        Ok(())
    }

    /// Handles a new connection that the member has closed, as servers do above their limit of connections.
    fn on_rejection(&mut self, reply: io::Result<SystemReply>) -> io::Result<()> {
        self.rejections += 1;
        self.grows_at = Instant::now() + REJECTION_PAUSE;
        let open = self.open_count() - self.greeting - self.connecting.len();
        if open == 0 {
            return Err(reply.err().unwrap_or_else(|| ErrorKind::ConnectionAborted.into()));
        }
        // A member that dies closes the accepted connections too, long before so many were turned away.
        if self.is_filling && self.rejections > MAX_REJECTIONS + self.max_opening {
            let message = format!(
                "a member accepted only {open} of a client's {} connections, and closed the others; lower the setting \
                 `{CONNECTIONS}`, or raise the member's limit",
                self.size()
            );
            return Err(io::Error::new(ErrorKind::PermissionDenied, message));
        }
        Ok(())
    }

    fn open_count(&self) -> usize {
        self.size() - self.free.len()
    }
}

impl WaitingRequest {
    fn borrowed(&self) -> SystemRequest<'_> {
        match self {
            Self::Put(key, value) => SystemRequest::Put(key, value),
            Self::Get(key) => SystemRequest::Get(key),
            Self::StaleGet(key) => SystemRequest::StaleGet(key),
            Self::Delete(key) => SystemRequest::Delete(key),
            Self::Status => SystemRequest::Status,
        }
    }
}

/// Makes this machine's lack of files or ports end the run. It would otherwise look like an outage of the system.
fn of_our_shortage(error: io::Error) -> io::Error {
    let remedy = match Errno::from_io_error(&error) {
        Some(Errno::MFILE) => "raise the limit of open files (`ulimit -n`)",
        Some(Errno::ADDRNOTAVAIL) => "give this machine more ports (the sysctl net.ipv4.ip_local_port_range)",
        _ => return error,
    };
    let message = format!("cannot open a connection: {error}; lower the setting `{CONNECTIONS}`, or {remedy}");
    io::Error::new(ErrorKind::PermissionDenied, message)
}

/// Fits the backlog of Python's servers, which is 5.
const MIN_OPENING: usize = 4;
const MAX_OPENING: usize = 64;
const MIN_REDIAL_AFTER: Duration = Duration::from_millis(1);
/// Longer than any round trip.
const MAX_REDIAL_AFTER: Duration = Duration::from_secs(5);
const MAX_REJECTIONS: usize = 16;
const REJECTION_PAUSE: Duration = Duration::from_millis(100);
