//! The life of a client's links: they are dialled, kept alive, replaced and closed.

use std::io;
use std::time::Duration;

use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::{ConnectionChange, Transport as _};
use rustc_hash::FxHashSet;

use super::{ABSENT_KEY, Access, DIAL_PAUSE_NS, Gateway, MemberLink, RequestPurpose, TEND_PAUSE_NS};
use crate::adapter::SystemReply;
use crate::adapter::connection::MemberConnection;

impl Gateway {
    /// Replaces a connection in `lines` that its member has closed, as a pool does in HTTP. The client keeps its leader, and only
    /// sends the open commands again. Returns false if the link is to count as down.
    pub(super) fn reconnect(&mut self, index: usize, cause: &str) -> bool {
        let (link, now) = (&self.links[index], self.clock.now());
        let has_worked = |connection: &MemberConnection| {
            !connection.is_pool()
                && (connection.received_bytes() > 0 || now.saturating_since(link.dialled_at) > DIAL_PAUSE_NS)
        };
        if !link.is_up || !self.service.point.has_own_wire() || !link.connection.as_ref().is_some_and(has_worked) {
            return false;
        }
        self.dial(index, now);
        if self.links[index].connection.is_none() {
            return false;
        }
        let mut open: Vec<u64> = self.links[index].open.keys().copied().collect();
        open.sort_unstable();
        for id in open {
            let handled = self.on_reply(index, id, &mut SystemReply::Retry(cause.into()));
            self.stop_on_error(handled);
        }
        self.links[index].failing_since = None;
        true
    }

    fn dial(&mut self, index: usize, now: Nanos) {
        let link = &mut self.links[index];
        let board = self.service.board.lock();
        let is_wanted = board.is_routed || !board.members[link.member].is_passed_over();
        drop(board);
        link.connection = match () {
            () if !is_wanted => None,
            () if self.balancer.is_some() => self.service.connect_natively(link.member, self.client).ok(),
            () if index == link.member => self.service.connect_client(link.member, self.client).ok(),
            () => self.service.connect(link.member).ok(),
        };
        (link.dialled_at, link.used_at, link.failing_since, link.is_due) = (now, now, None, true);
    }

    /// Tells whoever chooses the members of a link that has opened or closed.
    pub(super) fn set_up(&mut self, index: usize, is_up: bool) {
        if std::mem::replace(&mut self.links[index].is_up, is_up) == is_up || index >= self.service.addresses.len() {
            return;
        }
        if is_up {
            self.abandoned[index] = 0;
        }
        match &mut self.balancer {
            Some(balancer) => balancer.on_connection(index, is_up, self.clock.now()),
            None => self.changes.push(ConnectionChange::new(NodeId(index as u32), is_up)),
        }
        self.counters.lost_connections += u64::from(!is_up);
        self.service.hurry();
    }

    /// Closes a link. The outcome of its open writes stays unknown.
    pub(super) fn hang_up(&mut self, index: usize, cause: &str) {
        let fresh = MemberLink { member: self.links[index].member, used_at: self.clock.now(), ..MemberLink::default() };
        let mut link = std::mem::replace(&mut self.links[index], fresh);
        let unsent: FxHashSet<u64> = link.connection.iter_mut().flat_map(MemberConnection::withdraw).collect();
        for (id, request) in link.open {
            self.abandon(index, &request);
            self.on_lost_request(
                index,
                &request,
                if unsent.contains(&id) { "no connection could be opened" } else { cause },
            );
        }
    }

    /// Handles the timers: dials links that are closed or hang, keeps idle sessions alive, and retries commands.
    pub(super) fn tend(&mut self, now: Nanos) -> io::Result<()> {
        self.watch_for_failover()?;
        self.expire_requests(now)?;
        self.tend_retries(now);
        self.leave_former_leader();
        for link in &mut self.links {
            link.is_due |= link.connection.as_ref().is_some_and(|it| it.time_to_turn(Duration::MAX).is_zero());
        }
        if now >= self.tend_at {
            self.tend_at = now + TEND_PAUSE_NS;
            self.tend_links(now)?;
        }
        self.flush()
    }

    fn tend_links(&mut self, now: Nanos) -> io::Result<()> {
        let has_sessions = !self.service.point.has_own_wire();
        for index in 0..self.links.len() {
            let is_silent = self.poll_silence(index, now);
            if is_silent && !self.service.info.needs_keys {
                self.abandoned[index] += self.links[index].open_writes();
            }
            if is_silent || self.is_useless(index) {
                self.set_up(index, false);
                self.hang_up(index, if is_silent { "the member stopped responding" } else { "the member has moved" });
            }
            // A load balancer may give a new connection to a member that takes the commands.
            let is_failing = self.links[index].failing_since.is_some_and(|since| now > since + MAX_FAILING_NS);
            if is_failing && self.service.is_attached && self.balancer.is_none() {
                // The requests that are open on it have had no error of their own.
                self.reconnect(index, "");
            }
            let link = &mut self.links[index];
            let idle_ns = now.saturating_since(link.used_at);
            if has_sessions && link.is_up && link.open.is_empty() && idle_ns > KEEP_ALIVE_NS {
                self.request(index, RequestPurpose::Own, ABSENT_KEY, Access::StaleGet)?;
            } else if !link.is_up && idle_ns > if link.connection.is_some() { DIAL_PATIENCE_NS } else { DIAL_PAUSE_NS }
            {
                self.dial(index, now);
            }
        }
        Ok(())
    }

    /// After a change of the leader, takes back the requests that wait for a connection to another member. A frozen one would get
    /// them long after the client has sent them elsewhere.
    fn leave_former_leader(&mut self) {
        let (Some(entry), changes) = self.entry else { return };
        if std::mem::replace(&mut self.changes_seen, changes) != changes {
            (0..self.service.addresses.len())
                .filter(|&member| member != entry)
                .for_each(|member| self.withdraw(member));
        }
    }

    /// Returns whether a link's member was silent for longer than the system's own client waits. That client may first ping it.
    fn poll_silence(&mut self, index: usize, now: Nanos) -> bool {
        let link = &mut self.links[index];
        let Some(connection) = &mut link.connection else { return false };
        if self.balancer.is_none() || link.open.is_empty() {
            return false;
        }
        let silence = Duration::from_nanos(now.saturating_since(link.silent_since));
        link.is_due |= silence >= PING_TURN_AFTER;
        connection.gives_up_after(silence)
    }

    /// Returns whether a link's member has moved to another address, or has turned out to be a learner.
    fn is_useless(&self, index: usize) -> bool {
        let link = &self.links[index];
        let Some(connection) = &link.connection else { return false };
        self.service.is_attached
            && connection.peer().is_some_and(|peer| self.service.addresses[link.member].has_left(peer))
            || link.open.is_empty() && self.service.board.lock().members[link.member].status.is_learner
    }
}

const MAX_FAILING_NS: u64 = 100_000_000;
const DIAL_PATIENCE_NS: u64 = 5_000_000_000;
const KEEP_ALIVE_NS: u64 = 1_000_000_000;
/// The silence from which a link gets turns without any input, so that a ping can leave.
const PING_TURN_AFTER: Duration = Duration::from_secs(1);
