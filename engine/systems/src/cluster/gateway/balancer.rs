//! The choice of a member for each command, as a system's own client makes it.
//!
//! The routings are models of those clients:
//!
//! - A command waits at its member until it gets a response or an error. After an error it is held until a
//!   retry succeeds or it is picked as a probe, and is sent again 5 ms after that.
//! - `load.timeout` sets a deadline; a time in `load.resend` has no effect, and neither has `reads.followers`.
//! - A lost member is dialled again every 20 ms, without a backoff.
//! - A session moves straight to a member that is up, and returns to its own member as soon as it can, so that each
//!   member stays measured. The Java client tries one member after each sleep, so it can take longer.
//!
//! Members that the run starts, a user's systems without a driver, and points with `cluster.entry` have the routing
//! `leader`, and so no balancer.
//!
//! The waits after a fault follow those of the real clients of etcd 3.4 and `ZooKeeper` 3.8.

use std::collections::VecDeque;

use quorumbench_config::spec::settings::routing::Routing;
use quorumbench_protocols::{Nanos, NodeId, PeerSet, Prng};

/// A queue of commands for each endpoint. With [`Routing::Sessions`], a queue is a session, which moves while its member is down.
pub(super) struct Balancer<T> {
    has_sessions: bool,
    pub(super) queues: Vec<VecDeque<T>>,
    sessions: Vec<Session>,
    /// The endpoints whose connections are ready.
    up: PeerSet,
    last_picked: usize,
    prng: Prng,
}

struct Session {
    member: usize,
    reconnects_at: Nanos,
}

impl<T> Balancer<T> {
    /// Returns `None` for the routing that the engine's client does itself.
    pub(super) fn new(routing: Routing, endpoints: usize, seed: u64) -> Option<Self> {
        (routing != Routing::Leader).then(|| Self {
            has_sessions: routing == Routing::Sessions,
            queues: (0..endpoints).map(|_| VecDeque::new()).collect(),
            sessions: (0..endpoints).map(|member| Session { member, reconnects_at: Nanos::ZERO }).collect(),
            up: PeerSet::EMPTY,
            last_picked: seed as usize % endpoints,
            prng: Prng::new(seed),
        })
    }

    /// Returns the queue for a command. A retry stays in its session.
    pub(super) fn pick(&mut self, sequence: u64) -> usize {
        let in_turn = sequence as usize % self.queues.len();
        if self.has_sessions {
            return in_turn;
        }
        self.last_picked = self.next_up(self.last_picked + 1).unwrap_or(in_turn);
        self.last_picked
    }

    /// Returns the member that takes the commands of a queue now: its own, or else the next that is up.
    pub(super) fn member_for(&mut self, queue: usize, now: Nanos) -> Option<usize> {
        if now < self.sessions[queue].reconnects_at {
            return None;
        }
        let member = self.next_up(queue);
        match member {
            Some(member) => self.sessions[queue].member = member,
            None => self.back_off(queue, now),
        }
        member
    }

    pub(super) fn on_connection(&mut self, member: usize, is_up: bool, now: Nanos) {
        let id = NodeId(member as u32);
        self.up = if is_up { self.up.with(id) } else { self.up.without(id) };
        for queue in 0..self.sessions.len() {
            if !is_up && self.sessions[queue].member == member {
                self.back_off(queue, now);
            }
        }
    }

    fn back_off(&mut self, queue: usize, now: Nanos) {
        if self.has_sessions {
            self.sessions[queue].reconnects_at = now + self.prng.below(MAX_BACKOFF_NS);
        }
    }

    fn next_up(&self, from: usize) -> Option<usize> {
        let count = self.queues.len();
        (from..from + count).map(|member| member % count).find(|&member| self.up.contains(NodeId(member as u32)))
    }
}

/// The Java client sleeps for a random time up to this before each attempt to reconnect.
const MAX_BACKOFF_NS: u64 = 1_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn without_member_1(routing: Routing) -> Balancer<()> {
        let mut balancer = Balancer::new(routing, 3, 3).expect("a balancer");
        (0..3).for_each(|member| balancer.on_connection(member, true, Nanos::ZERO));
        balancer.on_connection(1, false, Nanos::ZERO);
        balancer
    }

    #[test]
    fn round_robin_shares_commands_evenly_among_connected_members() {
        let mut balancer = without_member_1(Routing::RoundRobin);
        assert_eq!([0, 1, 2, 3].map(|sequence| balancer.pick(sequence)), [2, 0, 2, 0]);
    }

    #[test]
    fn a_session_moves_after_a_pause_and_returns_with_its_member() {
        let mut balancer = without_member_1(Routing::Sessions);
        let later = Nanos(MAX_BACKOFF_NS);
        assert_eq!([0, 1].map(|queue| balancer.member_for(queue, Nanos::ZERO)), [Some(0), None]);
        assert_eq!(balancer.member_for(1, later), Some(2));
        balancer.on_connection(1, true, later);
        assert_eq!(balancer.member_for(1, later), Some(1));
    }
}
