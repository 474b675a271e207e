//! A pool of connections to one member, each with at most one open request, as HTTP/1.1 needs it.
//!
//! A new connection begins with a status request. Its reply shows that the server has accepted the connection, and not only the
//! kernel; so no command is lost on a connection that the server closes at once.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec};

use super::address::MemberAddress;
use super::stream::Stream;
use super::{SystemReply, SystemRequest, SystemSession};
use crate::families::systems::described::description::CONNECTIONS;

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
    due: Vec<usize>,
    /// The number of slots whose first status request is open, and its limit. Many at once would overflow a short backlog.
    greeting: usize,
    max_greeting: usize,
    waiting: VecDeque<(u64, WaitingRequest)>,
    pub(super) replies: Vec<(u64, SystemReply)>,
    /// False if the server closes each connection after one response; `None` until the first response.
    has_keep_alive: Option<bool>,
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
    /// True if epoll also reports that the socket is writable.
    is_watched_for_output: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    Greeting,
    Idle,
    Request(u64),
}

enum WaitingRequest {
    Put(String, Vec<u8>),
    Get(String),
    StaleGet(String),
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
            due: Vec::new(),
            greeting: 0,
            max_greeting: 1,
            waiting: VecDeque::new(),
            replies: Vec::new(),
            has_keep_alive: None,
            is_filling: matches!(size, PoolSize::Exactly(_)),
            rejections: 0,
            opened_at: Instant::now(),
            grows_at: Instant::now(),
        };
        pool.dial(Task::Greeting, SystemRequest::Status)?;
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
            // Behind a backlog, a ping would make a busy member seem dead.
            SystemRequest::Status => self.waiting.push_front((id, WaitingRequest::Status)),
            _ => self.replies.push((id, SystemReply::Failed(format!("a pool takes no request {request:?}")))),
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
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            for event in 0..self.events.len() {
                self.turn_slot(self.events[event].data.u64() as usize, true)?;
            }
        }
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
            for next in 0..self.due.len() {
                self.turn_slot(self.due[next], false)?;
            }
            self.due.clear();
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.has_keep_alive.is_some() && !self.is_filling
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
        self.due.push(index);
    }

    /// Opens the connections that are needed now.
    fn grow(&mut self) -> io::Result<()> {
        if self.has_keep_alive == Some(false) {
            while !self.free.is_empty()
                && let Some((id, request)) = self.waiting.pop_front()
            {
                self.dial(Task::Request(id), request.borrowed())?;
            }
            return Ok(());
        }
        while !self.free.is_empty() && self.greeting < self.max_greeting {
            let is_needed = self.waiting.len() > self.greeting && Instant::now() >= self.grows_at;
            // Only an open connection tells when the member dies.
            if !is_needed && !self.is_filling && self.open_count() > 0 {
                break;
            }
            self.dial(Task::Greeting, SystemRequest::Status)?;
        }
        Ok(())
    }

    fn dial(&mut self, task: Task, request: SystemRequest<'_>) -> io::Result<()> {
        let mut stream = Stream::open(&self.address, (self.new_session)()).map_err(of_open_files)?;
        stream.request(0, request);
        let index = self.free.pop().expect("the caller has seen a free slot");
        epoll::add(&self.epoll, &stream, EventData::new_u64(index as u64), EventFlags::IN | EventFlags::OUT)?;
        self.greeting += usize::from(task == Task::Greeting);
        self.slots[index] = Some(Slot { stream, task, is_watched_for_output: true });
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
            (None, Ok(())) => return Ok(()),
        };
        let stays_open = turned.is_ok() && slot.stream.is_ready();
        let task = std::mem::replace(&mut slot.task, Task::Idle);
        if stays_open {
            self.idle.push(index);
        } else {
            self.slots[index] = None;
            self.free.push(index);
        }
        match (task, reply) {
            (Task::Request(id), Ok(reply)) => self.replies.push((id, reply)),
            (Task::Request(id), Err(error)) => {
                self.replies.push((id, SystemReply::Unknown(error.to_string())));
                if self.has_keep_alive == Some(false) && self.open_count() == 0 {
                    return Err(error);
                }
            }
            (Task::Idle, _) => self.idle.retain(|&idle| idle != index),
            (Task::Greeting, reply) => self.end_greeting(reply, stays_open)?,
        }
        Ok(())
    }

    fn end_greeting(&mut self, reply: io::Result<SystemReply>, stays_open: bool) -> io::Result<()> {
        self.greeting -= 1;
        if self.has_keep_alive.is_none() {
            reply?;
            self.has_keep_alive = Some(stays_open);
            // Over a far link, a few at a time would take many seconds to open all connections.
            self.max_greeting = (self.opened_at.elapsed().as_millis() as usize / 2).clamp(MIN_GREETINGS, MAX_GREETINGS);
            self.is_filling &= stays_open;
        } else if !stays_open {
            return self.on_rejection(reply);
        }
        self.rejections = 0;
        self.is_filling &= self.idle.len() < self.size();
        Ok(())
    }

    /// Handles a new connection that the member has closed, as servers do above their limit of connections.
    fn on_rejection(&mut self, reply: io::Result<SystemReply>) -> io::Result<()> {
        self.rejections += 1;
        self.grows_at = Instant::now() + REJECTION_PAUSE;
        let accepted = self.open_count() - self.greeting;
        if accepted == 0 {
            return Err(reply.err().unwrap_or_else(|| ErrorKind::ConnectionAborted.into()));
        }
        // A member that dies closes the accepted connections too, long before so many were turned away.
        if self.is_filling && self.rejections > MAX_REJECTIONS + self.max_greeting {
            let message = format!(
                "a member accepted only {accepted} of a client's {} connections, and closed the others; lower the setting \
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
            Self::Status => SystemRequest::Status,
        }
    }
}

/// Makes a lack of file descriptors end the run, since dialling again would not cure it.
fn of_open_files(error: io::Error) -> io::Error {
    if rustix::io::Errno::from_io_error(&error) != Some(rustix::io::Errno::MFILE) {
        return error;
    }
    let remedy = format!("lower the setting `{CONNECTIONS}`, or raise the limit of open files (`ulimit -n`)");
    io::Error::new(ErrorKind::PermissionDenied, format!("cannot open a connection: {error}; {remedy}"))
}

/// Fits the backlog of Python's servers, which is 5.
const MIN_GREETINGS: usize = 4;
const MAX_GREETINGS: usize = 64;
const MAX_REJECTIONS: usize = 16;
const REJECTION_PAUSE: Duration = Duration::from_millis(100);
