//! A leader's side of the relay layer: sequence numbers, and the failure detector that decides who is in the routes.
//!
//! A follower outside the routes is *bypassed*: it gets its frames directly, and relays nothing. A queue is no failure, so a slow
//! follower stays in the routes as long as it makes progress.
//!
//! Each bypassed follower costs the leader a copy, which may overload it. So one that is back joins the routes at once, but
//! *demoted* to their end, where its catch-up delays nobody.

use std::collections::VecDeque;

use bytes::BytesMut;
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Outbox, Payload, PeerSet, Recipients};

use super::RelayOptions;
use super::envelope::{Envelope, Report};
use super::routes::{Hop, Ranking, Routes};

/// The state of one epoch.
#[derive(Debug)]
pub(super) struct Outbound {
    options: RelayOptions,
    epoch: u64,
    /// The time in this epoch without the leader's own pauses, which are no fault of a follower.
    clock: Nanos,
    last_turn: Nanos,
    check_at: Nanos,
    /// The followers by id.
    followers: Vec<Follower>,
    /// The followers in the routes.
    routed: PeerSet,
    demoted: PeerSet,
    /// The number of batches that rotating relays have carried.
    turn: usize,
    /// The routes of the last frame, and what they were planned for.
    hops: Vec<Hop>,
    planned_for: (PeerSet, Ranking),
    chunk: BytesMut,
    /// The last envelopes, without a gap.
    log: VecDeque<Sealed>,
    /// The followers that are to get their unreported frames again.
    to_resend: PeerSet,
}

/// The body of an envelope that was sent.
#[derive(Debug)]
struct Sealed {
    at: Nanos,
    recipients: PeerSet,
    body: Payload,
    has_payload: bool,
}

/// The leader's view of one follower. Times are those of [`Outbound::clock`].
#[derive(Clone, Debug, Default)]
struct Follower {
    /// The last sequence number sent, and the last one reported.
    sent: u64,
    received: u64,
    /// The last frame's hop; `None` once the frames in flight are given up.
    hop: Option<Hop>,
    /// The last frame that took another route than `hop`. Only such a frame can be overtaken, since links keep their order.
    last_on_other_route: u64,
    /// The relays of all frames in flight, and the slowest of their routes.
    relays: PeerSet,
    slowest: Hop,
    heard_at: Nanos,
    /// The arrival of its last report.
    reported_at: Nanos,
    /// The nodes to which it cannot relay.
    closed: PeerSet,
    /// The last time at which it made progress, or lacked nothing.
    progress_at: Nanos,
    /// The times at which the frames after `received` were sent.
    in_flight: VecDeque<Nanos>,
    /// The last time at which a node on its routes did not hear another.
    link_silent_at: Nanos,
    /// The last batch or snapshot chunk that the leader sent for this follower alone.
    last_unshared: u64,
    demoted_until: Nanos,
    bypassed_until: Nanos,
    /// The times that it was bypassed for a broken link.
    suspicions: u32,
    /// The last time at which its frames in flight were given up, and the last of them.
    given_up_at: Option<Nanos>,
    last_given_up: u64,
}

impl Outbound {
    pub(super) fn new(options: RelayOptions, epoch: u64, now: Nanos, replicas: usize) -> Self {
        Self {
            options,
            epoch,
            clock: Nanos::ZERO,
            last_turn: now,
            check_at: now,
            followers: vec![Follower::default(); replicas],
            routed: PeerSet::EMPTY,
            demoted: PeerSet::EMPTY,
            turn: 0,
            hops: Vec::new(),
            planned_for: Default::default(),
            chunk: BytesMut::new(),
            log: VecDeque::new(),
            to_resend: PeerSet::EMPTY,
        }
    }

    /// Begins with these followers in the routes, because a new leader has a backlog, and could not send it to each of them. Those
    /// that were not `heard` in its election may be dead, and so begin at the end.
    pub(super) fn with_routes(mut self, routed: PeerSet, heard: PeerSet) -> Self {
        // The others return like any follower that was bypassed.
        for id in PeerSet::first(self.followers.len()).minus(routed).iter() {
            self.followers[id.0 as usize].given_up_at = Some(Nanos::ZERO);
        }
        Self { routed, demoted: routed.minus(heard), ..self }
    }

    /// Advances the clock, and takes each frame as a sign of life.
    pub(super) fn begin_turn(&mut self, now: Nanos, inbox: &[Frame]) {
        self.clock += now.saturating_since(self.last_turn).min(self.options.report_ns());
        self.last_turn = now;
        for frame in inbox {
            if let Some(follower) = self.followers.get_mut(frame.head.from.0 as usize) {
                follower.heard_at = self.clock;
            }
        }
    }

    /// Records a follower's progress, and takes it into the routes or promotes it, if that is due.
    pub(super) fn on_report(&mut self, id: NodeId, report: Report, hears: &[PeerSet]) {
        let has_synced_long = self.may_sync_long(id) && self.clock >= self.follower(id).reported_at + self.timeout_ns();
        let follower = &mut self.followers[id.0 as usize];
        // Frames pile up during a long sync and make the next one long too, so the follower must not relay yet.
        if has_synced_long {
            follower.demoted_until = self.clock + PROBATION_TIMEOUTS * self.options.election_timeout_ns;
        }
        follower.reported_at = self.clock;
        follower.closed = report.closed;
        let received = follower.sent.saturating_sub((follower.sent as u32).wrapping_sub(report.number).into());
        if report.epoch != self.epoch || received <= follower.received {
            return;
        }
        follower.on_progress(received, self.clock);
        // Earlier frames may have arrived before the outage, and the ones that follow them may be lost.
        let is_back = received > follower.last_given_up && self.clock >= follower.bypassed_until;
        let rejoins = !self.routed.contains(id) && is_back && self.is_reachable(id, hears);
        let follower = &mut self.followers[id.0 as usize];
        if rejoins {
            (self.routed, self.demoted) = (self.routed.with(id), self.demoted.with(id));
            if follower.given_up_at.is_some() {
                follower.demoted_until = self.clock + PROBATION_TIMEOUTS * self.options.election_timeout_ns;
            }
        }
        if self.demoted.contains(id) && self.clock >= follower.demoted_until && !self.is_catching_up(id) {
            self.demoted = self.demoted.without(id);
            self.reorder_behind(id);
        }
    }

    /// Returns whether frames for a follower alone are in flight, and lengthen its queue. Where the routes are overloaded without it,
    /// all queues are long, and a single repair would keep it demoted for ever.
    fn is_catching_up(&self, id: NodeId) -> bool {
        let follower = self.follower(id);
        let usual = self.longest_other_queue(id).unwrap_or(0);
        follower.received < follower.last_unshared && follower.in_flight.len() > usual + usual / 8
    }

    /// Returns whether every relay can send to a follower. One that is back may reach the leader before its relays have reconnected.
    fn is_reachable(&self, id: NodeId, hears: &[PeerSet]) -> bool {
        // Only replicas with several groups tell who hears whom.
        let is_known = self.follower(id).given_up_at.is_some() && hears.iter().any(|heard| !heard.is_empty());
        let is_heard = |relay: NodeId| !is_known || hears[id.0 as usize].contains(relay);
        self.routed.iter().all(|relay| is_heard(relay) && !self.follower(relay).closed.contains(id))
    }

    /// Notes that a relay has changed its place. The demoted followers behind it may keep their relays, but in another order.
    fn reorder_behind(&mut self, relay: NodeId) {
        for id in self.demoted.iter() {
            let follower = &mut self.followers[id.0 as usize];
            if follower.relays.contains(relay) {
                follower.last_on_other_route = follower.sent;
            }
        }
    }

    /// Bypasses a node whose connection has closed. Returns the number of reroutes.
    pub(super) fn on_close(&mut self, id: NodeId) -> u64 {
        if self.options.bypasses && self.routed.contains(id) { self.bypass(PeerSet::EMPTY.with(id)) } else { 0 }
    }

    /// Bypasses silent followers and broken links, if a check is due. Returns the number of reroutes.
    pub(super) fn check(&mut self, now: Nanos, routes: &Routes, hears: &[PeerSet]) -> u64 {
        if now < self.check_at {
            return 0;
        }
        self.check_at = now.later(self.options.report_ns() / CHECKS_PER_REPORT);
        self.trim_log();
        if !self.options.bypasses || self.options.mutant.is(Mutant::RL3) {
            return 0;
        }
        let timeout_ns = self.timeout_ns();
        let silent = self.silent_for(timeout_ns);
        if !silent.is_empty() {
            return self.bypass_and_resend(silent);
        }
        self.credit_queues();
        self.note_silent_links(hears);
        let Some(stuck) = self.stuck_for(timeout_ns, routes).iter().next() else { return 0 };
        // Reports come at different times, so others may show the same fault a little later.
        let silent = self.silent_for(timeout_ns / 2);
        if !silent.is_empty() {
            return self.bypass_and_resend(silent);
        }
        let suspects = self.suspects(stuck, self.stuck_for(timeout_ns / 2, routes), routes);
        // Only a new loss can show that the link is still broken, so each attempt waits twice as long.
        for id in suspects.iter() {
            let follower = &mut self.followers[id.0 as usize];
            let timeouts = PROBATION_TIMEOUTS << follower.suspicions.min(MAX_DOUBLINGS);
            follower.bypassed_until = self.clock + timeouts * self.options.election_timeout_ns;
            follower.suspicions += 1;
        }
        self.bypass_and_resend(suspects)
    }

    /// Numbers a frame, and sends it.
    pub(super) fn send(&mut self, to: PeerSet, head: &Head, body: &Payload, routes: &Routes, out: &mut Outbox) {
        let numbers = to.iter().map(|id| (self.followers[id.0 as usize].sent + 1) as u32);
        let sealed = Sealed {
            at: self.clock,
            recipients: to,
            body: Envelope::seal(head, body, numbers, &mut self.chunk),
            has_payload: !body.is_empty(),
        };
        self.route(to, &sealed, routes, out);
        if self.options.bypasses {
            self.log.push_back(sealed);
        }
    }

    /// Sends the frames that a bypass has given up again, under their old numbers. A protocol would repair each follower by itself,
    /// and so need all the bandwidth that relays save.
    pub(super) fn resend(&mut self, routes: &Routes, out: &mut Outbox) {
        if self.to_resend.is_empty() {
            return;
        }
        let ids = std::mem::take(&mut self.to_resend);
        let log = std::mem::take(&mut self.log);
        let mut lost = Vec::new();
        for sealed in log.iter().rev() {
            let recipients = sealed.recipients.iter().filter(|&id| ids.contains(id));
            let to: PeerSet = recipients.filter(|id| self.followers[id.0 as usize].rewind()).collect();
            lost.push((to, sealed));
        }
        for (to, sealed) in lost.into_iter().rev() {
            self.route(to, sealed, routes, out);
        }
        self.log = log;
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.check_at
    }

    /// Sends an envelope to the first node of each route.
    fn route(&mut self, to: PeerSet, sealed: &Sealed, routes: &Routes, out: &mut Outbox) {
        let RelayOptions { id: origin, group, .. } = self.options;
        let bypassed = to.minus(self.routed);
        let routed = to.minus(bypassed);
        // A follower may begin to catch up long after it has joined, and then must not hold up others.
        if sealed.has_payload
            && to.len() == 1
            && let Some(id) = routed.minus(self.demoted).iter().next()
            && self.has_longest_queue(id)
        {
            self.reorder_behind(id);
            self.demoted = self.demoted.with(id);
        }
        self.turn += usize::from(routes.rotates() && routed.len() > 1 && sealed.has_payload);
        let ranking = Ranking { turn: self.turn, demoted: self.demoted };
        if self.planned_for != (routed, ranking) {
            self.planned_for = (routed, ranking);
            routes.plan(origin, routed, ranking, &mut self.hops);
        }
        self.hops.truncate(routed.len());
        self.hops.extend(bypassed.iter().map(|to| Hop { from: origin, to, ..Hop::default() }));
        let mut may_skip = PeerSet::EMPTY;
        for &hop in &self.hops {
            let follower = &mut self.followers[hop.to.0 as usize];
            follower.on_send(hop, self.clock);
            if sealed.has_payload && (to.len() == 1 || bypassed.contains(hop.to)) {
                follower.last_unshared = follower.sent;
            }
            if follower.has_one_route() {
                may_skip = may_skip.with(hop.to);
            }
        }
        for hop in self.hops.iter().filter(|hop| hop.from == origin) {
            let envelope = Envelope {
                origin,
                epoch: self.epoch,
                recipients: sealed.recipients,
                onward: hop.onward,
                may_skip,
                demoted: self.demoted,
            };
            out.transmit(Recipients::One(hop.to), envelope.head(origin, group), sealed.body.clone());
        }
    }

    /// Returns whether a relay has more frames in flight than all others, of which there is at least one. Where one of two
    /// followers is behind, the other gets frames of its own too.
    fn has_longest_queue(&self, id: NodeId) -> bool {
        self.longest_other_queue(id).is_some_and(|longest| self.follower(id).in_flight.len() > longest)
    }

    /// Returns the most frames in flight to any other follower that may relay.
    fn longest_other_queue(&self, id: NodeId) -> Option<usize> {
        let others = self.routed.minus(self.demoted).without(id);
        others.iter().map(|other| self.follower(other).in_flight.len()).max()
    }

    /// Drops the envelopes that all followers in the routes have reported.
    fn trim_log(&mut self) {
        let oldest = self.routed.iter().filter_map(|id| self.follower(id).in_flight.front().copied()).min();
        let reported = self.log.partition_point(|sealed| sealed.at < oldest.unwrap_or(Nanos::NEVER));
        self.log.drain(..reported);
    }

    /// Counts a relay's progress for the followers behind it, as long as it receives frames that are older than those they lack.
    fn credit_queues(&mut self) {
        for id in self.routed.iter() {
            let follower = self.follower(id);
            let Some(lacked) = follower.in_flight.front() else { continue };
            let relays = follower.relays.iter().map(|relay| self.follower(relay));
            let ahead = relays.filter(|relay| relay.in_flight.front().is_some_and(|oldest| oldest <= lacked));
            self.followers[id.0 as usize].progress_at =
                ahead.map(|relay| relay.progress_at).fold(follower.progress_at, Nanos::max);
        }
    }

    /// Returns the time that a follower's frames may spend behind those of other groups, whose progress this leader cannot see.
    /// If every link of their routes has carried frames since they were sent, only a short cut can have lost them.
    fn shared_queue_ns(&self, id: NodeId) -> u64 {
        let follower = self.follower(id);
        let is_queued = follower.in_flight.front().is_some_and(|&sent_at| sent_at > follower.link_silent_at);
        if is_queued { MAX_QUEUE_TIMEOUTS * self.options.election_timeout_ns } else { 0 }
    }

    /// Notes the followers whose routes have a link that is not known to carry frames. With a single group, none is known to.
    fn note_silent_links(&mut self, hears: &[PeerSet]) {
        for id in self.routed.iter() {
            let relays = self.follower(id).relays;
            let senders = relays.with(self.options.id);
            let hears_all = |each: NodeId| senders.without(each).minus(hears[each.0 as usize]).is_empty();
            if !relays.with(id).iter().all(hears_all) {
                self.followers[id.0 as usize].link_silent_at = self.clock;
            }
        }
    }

    /// Returns whether a follower may be silent because it syncs what it has missed, and holds up nobody. A bypass would send it
    /// those frames again, and so cause the next long sync.
    fn may_sync_long(&self, id: NodeId) -> bool {
        self.options.has_blocking_syncs
            && self.demoted.contains(id)
            && self.follower(id).received > 0
            && !self.routed.iter().any(|other| self.follower(other).relays.contains(id))
    }

    fn silent_for(&self, time_ns: u64) -> PeerSet {
        let is_silent = |&id: &NodeId| {
            let sync_ns =
                if self.may_sync_long(id) { MAX_QUEUE_TIMEOUTS * self.options.election_timeout_ns } else { 0 };
            self.clock >= self.follower(id).heard_at + time_ns + sync_ns
        };
        self.routed.iter().filter(is_silent).collect()
    }

    /// Returns the followers that lack frames, and have made no progress for this time beyond their route's round trip.
    fn stuck_for(&self, time_ns: u64, routes: &Routes) -> PeerSet {
        let is_stuck = |&id: &NodeId| {
            let follower = self.follower(id);
            let round_trip_ns = follower.slowest.arrival_ns + routes.link(id, self.options.id).delay_ns;
            // With rotating relays, the connections to all followers share the leader's NIC.
            let copies = if routes.rotates() { self.followers.len() as u64 - 1 } else { 0 };
            let responses = (follower.slowest.relays.len() as u64 + 1) * self.options.readers;
            let round_trip_ns = round_trip_ns + (copies + responses) * routes.link(self.options.id, id).batch_ns;
            let known_until = if self.may_sync_long(id) { follower.reported_at } else { self.clock };
            follower.received < follower.sent
                && known_until >= follower.progress_at + time_ns + round_trip_ns + self.shared_queue_ns(id)
        };
        self.routed.iter().filter(is_stuck).collect()
    }

    /// Returns both ends of the first link that carries nothing on a `stuck` follower's route. Returns all that are `stalled` if
    /// there is no single route, or if a bypass has just failed to help.
    fn suspects(&self, stuck: NodeId, stalled: PeerSet, routes: &Routes) -> PeerSet {
        let follower = self.follower(stuck);
        let is_repeated = follower.given_up_at.is_some_and(|at| self.clock < at + self.options.election_timeout_ns);
        if routes.rotates() || is_repeated {
            return stalled;
        }
        let on_route = follower.relays.iter().filter(|&id| stalled.contains(id));
        let first = on_route.min_by_key(|&id| self.follower(id).relays.len()).unwrap_or(stuck);
        [first, self.follower(first).slowest.from].into_iter().filter(|&id| self.routed.contains(id)).collect()
    }

    /// Bypasses followers that may still live, and sends them what they have not reported. One that was only paused then finds no
    /// gap, after which its protocol would send everything again.
    fn bypass_and_resend(&mut self, ids: PeerSet) -> u64 {
        self.to_resend = self.to_resend | ids;
        self.bypass(ids)
    }

    /// Takes followers out of the routes, and gives up the frames in flight to them or through them. Returns their number.
    fn bypass(&mut self, ids: PeerSet) -> u64 {
        (self.routed, self.demoted) = (self.routed.minus(ids), self.demoted.minus(ids));
        for (id, follower) in (0..).map(NodeId).zip(&mut self.followers) {
            if follower.relays.with(id).iter().any(|each| ids.contains(each)) {
                follower.give_up(self.clock);
                if self.routed.contains(id) {
                    self.to_resend = self.to_resend.with(id);
                }
            }
        }
        ids.len() as u64
    }

    /// Returns the time after which a silent follower is bypassed.
    fn timeout_ns(&self) -> u64 {
        self.options.election_timeout_ns / 3
    }

    fn follower(&self, id: NodeId) -> &Follower {
        &self.followers[id.0 as usize]
    }
}

impl Follower {
    fn on_send(&mut self, hop: Hop, clock: Nanos) {
        if self.received == self.sent || self.hop.is_none() {
            self.progress_at = clock;
        }
        if self.hop.replace(hop).is_some_and(|last| last.relays != hop.relays) {
            self.last_on_other_route = self.sent;
        }
        if self.has_one_route() {
            (self.relays, self.slowest) = (hop.relays, hop);
        } else {
            self.relays = self.relays | hop.relays;
            self.slowest = std::cmp::max_by_key(self.slowest, hop, |hop| (hop.arrival_ns, hop.relays.len()));
        }
        self.sent += 1;
        self.in_flight.push_back(clock);
    }

    fn on_progress(&mut self, received: u64, clock: Nanos) {
        self.in_flight.drain(..(received - self.received) as usize);
        (self.received, self.progress_at) = (received, clock);
    }

    /// Takes the last sequence number back, unless it was reported. Returns whether it did.
    fn rewind(&mut self) -> bool {
        let is_unreported = self.in_flight.pop_back().is_some();
        self.sent -= u64::from(is_unreported);
        is_unreported
    }

    /// Lets the next frame tell the follower not to wait for those in flight.
    fn give_up(&mut self, clock: Nanos) {
        (self.hop, self.last_on_other_route, self.relays) = (None, 0, PeerSet::EMPTY);
        (self.progress_at, self.given_up_at, self.last_given_up) = (clock, Some(clock), self.sent);
    }

    /// Returns whether all frames in flight take the same route.
    fn has_one_route(&self) -> bool {
        self.received >= self.last_on_other_route
    }
}

const CHECKS_PER_REPORT: u64 = 3;
/// The election timeouts for which a follower stays demoted, or both ends of a broken link stay bypassed.
const PROBATION_TIMEOUTS: u64 = 2;
/// How often further failures of a link double that wait, which therefore reaches 128 election timeouts.
const MAX_DOUBLINGS: u32 = 6;
/// The election timeouts for which frames may wait behind those of other consensus groups, or a report behind a sync.
/// With several groups, a link that drops frames for less than half a timeout can stall a follower for this long.
const MAX_QUEUE_TIMEOUTS: u64 = 30;
