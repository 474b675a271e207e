//! A client's connection to a member: one stream that carries many requests, or a pool of streams that carry one each.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, Timespec, poll};
use rustix::io::Errno;

use super::address::MemberAddress;
use super::pool::{NewSession, Pool, PoolSize};
use super::router::{NewSessions, Router};
use super::stream::Stream;
use super::topology::Directory;
use super::{SystemReply, SystemRequest, SystemSession};

/// A connection to a member. After an error it is of no more use, but its replies are still valid.
pub(crate) struct MemberConnection(Channel);

enum Channel {
    Stream(Box<Stream>),
    Pool(Box<Pool>),
    Router(Box<Router>),
}

impl MemberConnection {
    /// Begins to connect, in the network of this thread.
    pub(crate) fn open(address: &MemberAddress, session: Box<dyn SystemSession>) -> io::Result<Self> {
        Ok(Self(Channel::Stream(Box::new(Stream::open(address, session)?))))
    }

    /// Begins to connect a pool. It opens further streams in its turns, which must run in the same network.
    pub(crate) fn open_pool(address: &MemberAddress, new_session: NewSession, size: PoolSize) -> io::Result<Self> {
        Ok(Self(Channel::Pool(Box::new(Pool::open(address, new_session, size)?))))
    }

    /// Begins to connect to the primaries that a directory names, each with a pool of this size.
    pub(crate) fn open_router(
        directory: Arc<Directory>,
        new_sessions: NewSessions,
        size: PoolSize,
    ) -> io::Result<Self> {
        Ok(Self(Channel::Router(Box::new(Router::open(directory, new_sessions, size)?))))
    }

    /// Takes a request, which leaves with the next turn.
    pub(crate) fn request(&mut self, id: u64, request: SystemRequest<'_>) {
        match &mut self.0 {
            Channel::Stream(stream) => stream.request(id, request),
            Channel::Pool(pool) => pool.request(id, request),
            Channel::Router(router) => router.request(id, request),
        }
    }

    /// Returns whether each open request takes a connection of its own, which [`cancel`](Self::cancel) frees.
    pub(crate) fn is_pool(&self) -> bool {
        self.stream().is_none()
    }

    /// Gives up a request. A single stream may still get its reply.
    pub(crate) fn cancel(&mut self, id: u64) {
        match &mut self.0 {
            Channel::Stream(_) => {}
            Channel::Pool(pool) => pool.cancel(id),
            Channel::Router(router) => router.cancel(id),
        }
    }

    /// Takes back the requests that still wait for a connection, and returns their ids.
    pub(crate) fn withdraw(&mut self) -> Vec<u64> {
        match &mut self.0 {
            Channel::Stream(_) => Vec::new(),
            Channel::Pool(pool) => pool.withdraw(),
            Channel::Router(router) => router.withdraw(),
        }
    }

    /// Returns the time until the connection needs a turn without any event, or `limit` if that is shorter.
    pub(crate) fn time_to_turn(&self, limit: Duration) -> Duration {
        let deadline = match &self.0 {
            Channel::Stream(_) => None,
            Channel::Pool(pool) => pool.deadline(),
            Channel::Router(router) => router.deadline(),
        };
        deadline.map_or(limit, |at| at.saturating_duration_since(Instant::now()).min(limit))
    }

    /// Waits until the connection needs a turn, and no longer than a moment.
    pub(crate) fn wait_for_turn(&self) -> io::Result<()> {
        wait(&mut [self.interest()], self.time_to_turn(LOOK))
    }

    /// Waits for the news of a pool, which its next turn handles. That saves the system call and the wake-up of [`wait`], but it
    /// can only wait for whole milliseconds. Returns false if it has not waited, because the caller must.
    pub(crate) fn wait_alone(&mut self, limit: Duration) -> io::Result<bool> {
        let whole = Duration::from_millis(limit.as_millis() as u64);
        match &mut self.0 {
            Channel::Pool(pool) if !whole.is_zero() => pool.wait(whole).map(|()| true),
            _ => Ok(false),
        }
    }

    /// Reads if it `is_readable`, lets the sessions work, and writes as much as the sockets take.
    pub(crate) fn turn(&mut self, is_readable: bool) -> io::Result<()> {
        match &mut self.0 {
            Channel::Stream(stream) => stream.turn(is_readable),
            Channel::Pool(pool) => pool.turn(is_readable),
            Channel::Router(router) => router.turn(is_readable),
        }
    }

    /// Returns the replies so far, for the caller to take.
    pub(crate) fn replies(&mut self) -> &mut Vec<(u64, SystemReply)> {
        match &mut self.0 {
            Channel::Stream(stream) => stream.replies(),
            Channel::Pool(pool) => &mut pool.replies,
            Channel::Router(router) => &mut router.replies,
        }
    }

    /// Sends requests, and waits for all their replies unless the caller `gives_up`. No other request may be open.
    pub(crate) fn ask(
        &mut self,
        requests: &[SystemRequest<'_>],
        gives_up: &mut dyn FnMut() -> bool,
    ) -> io::Result<Vec<SystemReply>> {
        self.wait_until(&|connection| connection.is_ready(), gives_up)?;
        (0..).zip(requests).for_each(|(id, &request)| self.request(id, request));
        self.wait_until(&|connection| connection.replies().len() >= requests.len(), gives_up)?;
        #[expect(clippy::disallowed_methods, reason = "each reply of a measured system passes here")]
        self.replies().sort_by_key(|&(id, _)| id);
        Ok(self.replies().drain(..).map(|(_, reply)| reply).collect())
    }

    /// Takes turns until the connection `is_done`, unless the caller `gives_up`.
    pub(crate) fn wait_until(
        &mut self,
        is_done: &dyn Fn(&mut Self) -> bool,
        gives_up: &mut dyn FnMut() -> bool,
    ) -> io::Result<()> {
        loop {
            let turned = self.turn(true);
            // A session whose login is refused looks ready.
            let is_refused = turned.as_ref().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
            if is_done(self) && !is_refused {
                return Ok(());
            }
            turned?;
            if gives_up() {
                return Err(io::Error::new(ErrorKind::TimedOut, "it does not respond"));
            }
            self.wait_for_turn()?;
        }
    }

    /// Makes a single stream fail once its peer's host has acknowledged nothing for this long.
    pub(crate) fn set_user_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.stream().map_or(Ok(()), |stream| stream.set_user_timeout(timeout))
    }

    /// Returns whether the system's own client leaves a member that has been silent for this long.
    pub(crate) fn gives_up_after(&mut self, silence: Duration) -> bool {
        match &mut self.0 {
            Channel::Stream(stream) => stream.gives_up_after(silence),
            Channel::Pool(_) | Channel::Router(_) => false,
        }
    }

    /// Returns `None` for a router, which has many.
    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        match &self.0 {
            Channel::Stream(stream) => Some(stream.peer()),
            Channel::Pool(pool) => Some(pool.peer),
            Channel::Router(_) => None,
        }
    }

    /// Returns the bytes that a single stream has received.
    pub(crate) fn received_bytes(&self) -> usize {
        self.stream().map_or(0, Stream::received_bytes)
    }

    /// Returns the connections of a pool that their members have accepted so far.
    pub(crate) fn accepted(&self) -> usize {
        match &self.0 {
            Channel::Stream(_) => 0,
            Channel::Pool(pool) => pool.accepted(),
            Channel::Router(router) => router.accepted(),
        }
    }

    /// Returns whether the connection takes requests.
    pub(crate) fn is_ready(&self) -> bool {
        match &self.0 {
            Channel::Stream(stream) => stream.is_ready(),
            Channel::Pool(pool) => pool.is_ready(),
            Channel::Router(router) => router.is_ready(),
        }
    }

    /// Returns the number of open requests beyond which further ones wait, if there is a known one.
    pub(crate) fn max_open(&self) -> Option<usize> {
        match &self.0 {
            Channel::Stream(stream) => stream.max_open(),
            Channel::Pool(pool) => Some(pool.max_open()),
            Channel::Router(router) => Some(router.max_open()),
        }
    }

    /// Returns the events after which the connection needs a turn.
    pub(crate) fn interest(&self) -> PollFd<'_> {
        match &self.0 {
            Channel::Stream(stream) => stream.interest(),
            Channel::Pool(pool) => pool.interest(),
            Channel::Router(router) => router.interest(),
        }
    }

    fn stream(&self) -> Option<&Stream> {
        if let Channel::Stream(stream) = &self.0 { Some(stream) } else { None }
    }
}

/// Waits until a connection needs a turn, and no longer than `limit`.
pub(crate) fn wait(interests: &mut [PollFd<'_>], limit: Duration) -> io::Result<()> {
    let limit = Timespec { tv_sec: limit.as_secs().cast_signed(), tv_nsec: limit.subsec_nanos().into() };
    match poll(interests, Some(&limit)) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Longest wait before a caller is asked whether it gives up.
const LOOK: Duration = Duration::from_millis(20);
