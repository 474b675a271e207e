//! Pools of connections to all primaries of a sharded cluster, or to the one that Sentinels name. Each request goes to the owner
//! of its key, and follows `MOVED` and `ASK`.
//!
//! A router outlives any node. The requests for one that cannot be reached are refused, and the others go on.

use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rustc_hash::FxHashMap;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags};

use super::address::MemberAddress;
use super::pool::{NewSession, OwnedRequest, Pool, PoolSize, is_our_shortage, wait_for_events};
use super::stream::error_text;
use super::topology::{Directory, Routes, SLOTS, slot_of};
use super::{MemberStatus, SystemReply, SystemRequest};
use crate::described::encoding::put_key;

/// Returns the sessions with a node. With `true`, each of their commands follows `ASKING`.
pub(crate) type NewSessions = Rc<dyn Fn(&MemberAddress, bool) -> NewSession>;

pub(super) struct Router {
    directory: Arc<Directory>,
    routes: Arc<Routes>,
    new_sessions: NewSessions,
    size: PoolSize,
    /// Watches all pools.
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
    targets: Vec<Target>,
    /// The index of each slot's target.
    owners: Vec<Option<usize>>,
    open: FxHashMap<u64, OpenRequest>,
    /// The requests whose target has no connection, oldest first.
    parked: Vec<u64>,
    /// The time at which it next looks for new routes, and tries the parked requests.
    tend_at: Instant,
    pub(super) replies: Vec<(u64, SystemReply)>,
    /// Buffer for a key.
    key: BytesMut,
}

/// A node that gets requests.
struct Target {
    name: String,
    /// True for the requests that another node has sent here with `ASK`.
    is_asking: bool,
    pool: Option<Pool>,
    dial_at: Instant,
    is_due: bool,
    is_readable: bool,
}

struct OpenRequest {
    request: OwnedRequest,
    slot: u16,
    /// The target that the last `ASK` has named.
    asked: Option<usize>,
    /// The target whose pool has it; `None` while it is parked.
    target: Option<usize>,
    redirects: u8,
}

impl Router {
    /// Begins to connect to each primary, if the size asks for all connections at once.
    pub(super) fn open(directory: Arc<Directory>, new_sessions: NewSessions, size: PoolSize) -> io::Result<Self> {
        let mut router = Self {
            routes: directory.routes(),
            directory,
            new_sessions,
            size,
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            events: Vec::with_capacity(MAX_EVENTS),
            targets: Vec::new(),
            owners: vec![None; SLOTS.into()],
            open: FxHashMap::default(),
            parked: Vec::new(),
            tend_at: Instant::now(),
            replies: Vec::new(),
            key: BytesMut::new(),
        };
        router.adopt_routes();
        if size.opens_at_once {
            (0..router.targets.len()).try_for_each(|target| router.dial(target))?;
            router.size.opens_at_once = false;
        }
        Ok(router)
    }

    pub(super) fn request(&mut self, id: u64, request: SystemRequest<'_>) {
        let path = match request {
            SystemRequest::Put(path, _) | SystemRequest::Get(path) | SystemRequest::Delete(path) => path,
            // A ping asks whether this connection is of use.
            SystemRequest::Status => return self.replies.push((id, SystemReply::Status(MemberStatus::default()))),
            SystemRequest::StaleGet(_) => return self.replies.push((id, SystemReply::Failed(NO_STALE_READS.into()))),
            _ => return self.replies.push((id, SystemReply::Failed(format!("a router takes no request {request:?}")))),
        };
        self.key.clear();
        put_key(&mut self.key, path);
        let request = OwnedRequest::of(request).expect("a pool takes each of those");
        self.open
            .insert(id, OpenRequest { request, slot: slot_of(&self.key), asked: None, target: None, redirects: 0 });
        self.dispatch(id);
    }

    /// Gives up a request.
    pub(super) fn cancel(&mut self, id: u64) {
        if let Some(OpenRequest { target: Some(target), .. }) = self.open.remove(&id) {
            self.targets[target].pool.iter_mut().for_each(|pool| pool.cancel(id));
            self.targets[target].is_due = true;
        }
    }

    /// Takes back the requests that have not been sent, and returns their ids.
    pub(super) fn withdraw(&mut self) -> Vec<u64> {
        let mut ids = std::mem::take(&mut self.parked);
        ids.extend(self.targets.iter_mut().flat_map(|target| &mut target.pool).flat_map(Pool::withdraw));
        ids.retain(|id| self.open.remove(id).is_some());
        ids
    }

    /// Gives a turn to each pool that needs one.
    ///
    /// # Errors
    /// A node refuses the client for good.
    pub(super) fn turn(&mut self, is_readable: bool) -> io::Result<()> {
        self.events.clear();
        if is_readable {
            wait_for_events(&self.epoll, &mut self.events, Duration::ZERO)?;
        }
        for event in &self.events {
            let target = &mut self.targets[event.data.u64() as usize];
            (target.is_due, target.is_readable) = (true, true);
        }
        let now = Instant::now();
        if now >= self.tend_at {
            self.tend(now)?;
        }
        while let Some(target) = self.targets.iter().position(|target| target.is_due) {
            self.turn_target(target)?;
        }
        Ok(())
    }

    /// Returns the time at which the router needs a turn without any event.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.open.is_empty() || !self.is_ready()).then_some(self.tend_at)
    }

    pub(super) fn is_ready(&self) -> bool {
        self.targets.iter().flat_map(|target| &target.pool).all(|pool| !pool.is_filling())
    }

    pub(super) fn accepted(&self) -> usize {
        self.targets.iter().flat_map(|target| &target.pool).map(Pool::accepted).sum()
    }

    pub(super) fn max_open(&self) -> usize {
        self.targets.iter().flat_map(|target| &target.pool).map(Pool::max_open).sum::<usize>().max(1)
    }

    pub(super) fn interest(&self) -> PollFd<'_> {
        PollFd::new(&self.epoll, PollFlags::IN)
    }

    /// Gives a request to the pool of its target, or parks it.
    fn dispatch(&mut self, id: u64) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let target = open.asked.or(self.owners[usize::from(open.slot)]);
        open.target = target.filter(|&target| self.targets[target].pool.as_ref().is_some_and(Pool::is_ready));
        if let Some(Target { pool: Some(pool), is_due, .. }) = open.target.map(|target| &mut self.targets[target]) {
            pool.request(id, open.request.borrowed());
            *is_due = true;
            return;
        }
        if let Some(Target { pool: None, dial_at, .. }) = target.map(|target| &self.targets[target]) {
            self.tend_at = self.tend_at.min(*dial_at);
        }
        self.parked.push(id);
    }

    fn dispatch_parked(&mut self) {
        std::mem::take(&mut self.parked).into_iter().for_each(|id| self.dispatch(id));
    }

    /// Follows new routes, and dials the targets of parked requests.
    fn tend(&mut self, now: Instant) -> io::Result<()> {
        let routes = self.directory.routes();
        if !Arc::ptr_eq(&routes, &self.routes) {
            self.routes = routes;
            self.adopt_routes();
            self.dispatch_parked();
        }
        for index in 0..self.parked.len() {
            let Some(open) = self.open.get(&self.parked[index]) else { continue };
            if let Some(target) = open.asked.or(self.owners[usize::from(open.slot)])
                && self.targets[target].pool.is_none()
                && now >= self.targets[target].dial_at
            {
                self.dial(target)?;
            }
        }
        for target in &mut self.targets {
            target.is_due |= target.pool.as_ref().and_then(Pool::deadline).is_some_and(|at| at <= now);
        }
        self.tend_at = now + PAUSE;
        Ok(())
    }

    /// Takes the owners of the routes, and leaves the nodes that have lost all their slots. One of those may be frozen.
    fn adopt_routes(&mut self) {
        let routes = self.routes.clone();
        self.owners.fill(None);
        for (slots, name) in &routes.owners {
            let target = self.target_named(name, false);
            self.owners[usize::from(*slots.start())..=usize::from(*slots.end())].fill(target);
        }
        self.open.values_mut().for_each(|open| open.asked = None);
        for target in 0..self.targets.len() {
            if routes.owners.iter().all(|(_, name)| *name != self.targets[target].name) {
                self.close(target, &SystemReply::Retry("the node is no longer a primary".into()));
            }
        }
    }

    /// Returns `None` for a node that the routes do not have yet.
    fn target_named(&mut self, name: &str, is_asking: bool) -> Option<usize> {
        self.routes.nodes.get(name)?;
        let found = self.targets.iter().position(|target| target.name == name && target.is_asking == is_asking);
        Some(found.unwrap_or_else(|| {
            let (name, dial_at) = (name.into(), Instant::now());
            self.targets.push(Target { name, is_asking, pool: None, dial_at, is_due: false, is_readable: false });
            self.targets.len() - 1
        }))
    }

    fn dial(&mut self, index: usize) -> io::Result<()> {
        let target = &mut self.targets[index];
        let address = &self.routes.nodes[&target.name].address;
        target.dial_at = Instant::now() + PAUSE;
        match Pool::open(address, (self.new_sessions)(address, target.is_asking), self.size) {
            Ok(pool) => {
                epoll::add(&self.epoll, pool.interest(), EventData::new_u64(index as u64), EventFlags::IN)?;
                (target.pool, target.is_due) = (Some(pool), true);
            }
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(error),
            Err(_) => {}
        }
        Ok(())
    }

    fn turn_target(&mut self, index: usize) -> io::Result<()> {
        let target = &mut self.targets[index];
        target.is_due = false;
        let Some(pool) = &mut target.pool else { return Ok(()) };
        let was_ready = pool.is_ready();
        let turned = pool.turn(std::mem::take(&mut target.is_readable));
        let has_opened = !was_ready && pool.is_ready();
        for (id, reply) in std::mem::take(&mut pool.replies) {
            self.on_reply(id, reply);
        }
        match turned {
            Err(error) if is_our_shortage(&error) => return Err(error),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                let name = &self.routes.nodes[&self.targets[index].name].address.name;
                return Err(io::Error::new(error.kind(), format!("{name}: {error}")));
            }
            Err(error) => {
                self.close(index, &SystemReply::Unknown(error_text(&error)));
                self.refuse_parked(index, &error_text(&error));
            }
            Ok(()) if has_opened => self.dispatch_parked(),
            Ok(()) => {}
        }
        Ok(())
    }

    fn on_reply(&mut self, id: u64, reply: SystemReply) {
        if let SystemReply::Redirected { node, is_for_good } = &reply
            && let Some(target) = self.target_named(node, !is_for_good)
            && let Some(open) = self.open.get_mut(&id).filter(|open| open.redirects < MAX_REDIRECTS)
        {
            open.redirects += 1;
            open.asked = (!is_for_good).then_some(target);
            if *is_for_good {
                self.owners[usize::from(open.slot)] = Some(target);
            }
            return self.dispatch(id);
        }
        if self.open.remove(&id).is_some() {
            self.replies.push((id, reply));
        }
    }

    /// Refuses the requests that wait for a target which cannot be reached.
    fn refuse_parked(&mut self, target: usize, why: &str) {
        let is_parked = |open: &OpenRequest| open.target.is_none();
        let owner = |open: &OpenRequest| open.asked.or(self.owners[usize::from(open.slot)]);
        let refused = self.open.extract_if(|_, open| is_parked(open) && owner(open) == Some(target));
        self.replies.extend(refused.map(|(id, _)| (id, SystemReply::Refused(why.into()))));
        self.parked.retain(|id| self.open.contains_key(id));
    }

    /// Closes the pool of a target. The requests that it has sent get this reply, and the others are parked.
    fn close(&mut self, target: usize, reply: &SystemReply) {
        let Some(mut pool) = self.targets[target].pool.take() else { return };
        for id in pool.withdraw() {
            self.open.entry(id).and_modify(|open| open.target = None);
            self.parked.push(id);
        }
        let sent = self.open.extract_if(|_, open| open.target == Some(target));
        self.replies.extend(sent.map(|(id, _)| (id, reply.clone())));
    }
}

const NO_STALE_READS: &str = "stale reads need the replicas of one primary as endpoints; through Sentinels or in a sharded cluster, set `reads.mode` to \"index\"";
const MAX_EVENTS: usize = 256;
/// Two nodes may name each other for a moment.
const MAX_REDIRECTS: u8 = 5;
/// The time between two looks at the routes, and between two dials of a node.
const PAUSE: Duration = Duration::from_millis(10);
