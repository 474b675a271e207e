//! Batches that go unanswered: the search for the leader, sending again, and giving up.
//!
//! Without a leader, a client waits at least twice as long as its last answer took, and doubles the wait each time that
//! it leaves a replica in vain, up to 16 times `load.resend`. It leaves a silent replica only while others answer.

use quorumbench_protocols::{Head, Nanos, NodeId, Payload, PeerSet, ReadMode, Recipients, Slot, Transmit};

use super::GroupSession;
use super::kinds::EndedBatch;
use crate::client::flights::{Copies, InFlightBatch};
use crate::client::{MAX_REDIRECTS, PROBE_PAUSE_NS, SEARCH_PAUSE_NS, Setback, Shared, Stage};
use crate::load::probe::{LeaderProbe, PING};
use crate::measure::Ending;

/// The most rounds of pings in the time after which a batch is sent again.
const PINGS_PER_RESEND: u64 = 10;
/// The longest wait for an answer, as a multiple of that time. An outage would otherwise lengthen the next one.
const MAX_BACKOFF: u64 = 16;
/// The errors of a client without retries.
const NO_LEADER: &str = "there is no leader";
const REFUSED: &str = "the command was refused";
const LOST: &str = "the connection or the leader was lost";

impl GroupSession {
    /// Handles a replica that does not lead, or that leads and lacks this batch. Resends the batch at once if the leader is
    /// known, otherwise after a pause and to the next replica.
    pub(super) fn on_redirect(
        &mut self,
        now: Nanos,
        from: NodeId,
        sequence: u64,
        leader: Option<NodeId>,
        shared: &mut Shared,
    ) {
        let options = &shared.options;
        let named = leader.filter(|&leader| (leader.0 as usize) < options.replicas);
        // A redirected read that any replica may answer is no evidence against the presumed leader.
        let is_read = self.flights.get_mut(sequence).is_some_and(|flight| flight.reads);
        let is_stale = is_read && options.reads == Some(ReadMode::Stale);
        let may_stay = options.anywhere && is_read;
        // A replica too far behind for a stale read may not know the current leader either.
        let is_about_leader = !is_stale && (named.is_some() || !may_stay);
        let is_known = is_about_leader && self.route.on_redirect(now, from, named);
        if is_about_leader && !is_known {
            self.lose_leader(now, shared);
        }
        // A batch that waits to be sent again ignores what becomes of its other copies: each would be sent on, for ever if
        // replicas redirect to each other.
        let is_under_way = |flight: &&mut InFlightBatch| !flight.answered && !flight.refused;
        let Some(flight) = self.flights.get_mut(sequence).filter(is_under_way) else { return };
        if flight.refusals == 0 {
            shared.note(Setback::Refused, flight);
        }
        flight.redirects = flight.redirects.saturating_add(1);
        flight.refusals = flight.refusals.saturating_add(1);
        if !(is_known || is_stale) || flight.redirects > MAX_REDIRECTS {
            return self.postpone(now, sequence, shared);
        }
        let is_behind = is_stale && self.seen_at != from && !self.route.is_closed(self.seen_at);
        self.transmit_again(sequence, is_behind.then_some(self.seen_at), shared);
        if is_known && named == Some(from) {
            self.on_leader(now, from, shared);
        }
    }

    /// Handles a batch that is turned away: it fails if the client sheds, and otherwise waits to be sent again.
    #[cold]
    pub(super) fn on_busy(&mut self, now: Nanos, from: NodeId, sequence: u64, shared: &mut Shared) {
        self.route.on_answer(from);
        let fails =
            |flight: &&mut InFlightBatch| shared.sheds && !flight.answered && !flight.reads && flight.commands > 0;
        let (Some(flight), Stage::Loading { recorder, .. }) =
            (self.flights.get_mut(sequence).filter(fails), &mut shared.stage)
        else {
            return self.postpone(now, sequence, shared);
        };
        flight.refusals = flight.refusals.saturating_add(1);
        flight.answered = true;
        let InFlightBatch { sent, commands, .. } = *flight;
        if shared.keeps_fates {
            let ending = Ending { answered: false, ..self.flights.ending(sequence) };
            recorder.ended(now, shared.options.id, sent, commands, ending);
        }
        shared.in_flight -= commands as usize;
        self.waits[0].gave_up(now);
        if shared.planner.is_some() {
            self.shed_planned(now, sequence, recorder);
        } else {
            self.flights.each_intended(sequence, |intended, commands| recorder.shed(now, intended, sent, commands));
        }
    }

    fn postpone(&mut self, now: Nanos, sequence: u64, shared: &mut Shared) {
        if self.fails_without_retry(now, sequence, if self.is_leaderless { NO_LEADER } else { REFUSED }, shared) {
            return;
        }
        // A new leader answers the probes at once. Copies after each short pause would fill the links that its election needs.
        let is_probing = self.is_leaderless && self.route.home.is_none() && shared.usual_wait_ns.is_some();
        if let Some(flight) = self.flights.get_mut(sequence) {
            let awaits_leader = is_probing && flight.needs_leader(shared.options.anywhere);
            flight.redirects = 0;
            flight.refused = true;
            flight.retry_at = now + if awaits_leader { shared.patience_ns() } else { SEARCH_PAUSE_NS };
            self.retries.add(flight.retry_at, sequence);
            shared.retry_by(flight.retry_at);
        }
    }

    /// Handles a replica that has acted as the leader. It gets the batches that were refused, and a new one also those that wait at
    /// other replicas.
    #[inline]
    pub(super) fn on_leader(&mut self, now: Nanos, leader: NodeId, shared: &mut Shared) {
        if self.route.home.is_some() {
            return self.on_proposer(now, leader);
        }
        self.route.trust(now, leader);
        let was_leaderless = std::mem::take(&mut self.is_leaderless);
        let is_new = self.leader.replace(leader).is_some_and(|before| before != leader);
        if is_new || was_leaderless {
            let anywhere = shared.options.anywhere;
            let waits = |flight: &InFlightBatch| flight.refused || is_new && flight.to != leader;
            self.resend_all(now, |flight| waits(flight) && flight.needs_leader(anywhere), shared);
        }
    }

    /// Handles an answer in a cluster without a leader. The client goes home as soon as that replica answers.
    fn on_proposer(&mut self, now: Nanos, from: NodeId) {
        if self.route.home == Some(from) {
            self.route.trust(now, from);
            self.away_since = None;
        } else {
            self.route.trusted_at = now;
            self.away_since.get_or_insert(self.seen);
        }
    }

    /// Handles a leader that lacks the batch which a probe asked about, or has answered it in vain.
    pub(super) fn on_claim(&mut self, now: Nanos, from: NodeId, probe: LeaderProbe, shared: &mut Shared) {
        if self.route.home.is_some() {
            // To leave a home that makes progress would start a duel. Batches that time out are sent to it again.
            self.home_slot = probe.least;
            return self.on_proposer(now, from);
        }
        let is_waiting = self.flights.get_mut(probe.sequence).is_some_and(|flight| !flight.answered && !flight.reads);
        let is_lost = is_waiting && probe.sent > self.resent_at;
        let anywhere = shared.options.anywhere;
        if probe.is_forwarded {
            if is_lost {
                self.resend_all(now, |flight| flight.needs_leader(anywhere), shared);
            }
            return;
        }
        // Forwarded writes may have found the new leader, while reads still wait at the old one.
        let is_stray_read = |flight: &mut InFlightBatch| !flight.answered && flight.reads && flight.to != from;
        let has_stray_read =
            probe.sent > self.resent_at && self.flights.get_mut(probe.sequence).is_some_and(is_stray_read);
        let is_new = self.leader.replace(from) != Some(from) || has_stray_read;
        let was_leaderless = std::mem::take(&mut self.is_leaderless);
        if !(is_lost || is_new || was_leaderless) {
            return;
        }
        self.route.trust(now, from);
        // This probe may have overtaken the batches that the entry forwards. Only one that follows them can tell.
        let forwarder = self.forwarder();
        if is_new && forwarder.is_some() {
            shared.probe_by(now + 1);
        }
        let is_lost = is_lost && forwarder.is_none();
        if is_lost || is_new || was_leaderless {
            let is_elsewhere = |flight: &InFlightBatch| is_new && (flight.reads || Some(flight.to) != forwarder);
            let waits = |flight: &InFlightBatch| is_lost || flight.refused || is_elsewhere(flight);
            self.resend_all(now, |flight| waits(flight) && flight.needs_leader(anywhere), shared);
        }
    }

    /// Returns the entry, if it is to forward the oldest batch for the log.
    fn forwarder(&self) -> Option<NodeId> {
        let (_, oldest) = self.flights.unanswered().find(|(_, flight)| !flight.reads)?;
        (!oldest.refused && !self.is_leaderless && self.route.forwards(oldest.to)).then_some(oldest.to)
    }

    /// Leaves a replica whose connection has closed, and resends the batches that were lost with it.
    pub(in crate::client) fn on_connection(&mut self, now: Nanos, peer: NodeId, up: bool, shared: &mut Shared) {
        self.liveness.forget(peer);
        self.set_open(now, peer, up, shared);
    }

    pub(super) fn on_echo(&mut self, now: Nanos, from: NodeId, shared: &mut Shared) {
        self.route.on_answer(from);
        if self.liveness.on_echo(from) {
            self.set_open(now, from, true, shared);
        }
    }

    fn set_open(&mut self, now: Nanos, peer: NodeId, up: bool, shared: &mut Shared) {
        let was_target = self.route.target == peer;
        if !self.route.on_connection(now, peer, up) {
            return;
        }
        if was_target {
            self.lose_leader(now, shared);
        }
        let open = self.route.open();
        if !open.is_empty() {
            self.resend_all(now, |flight| flight.to == peer || !open.contains(flight.to), shared);
        }
    }

    /// Begins to probe at once.
    fn lose_leader(&mut self, now: Nanos, shared: &mut Shared) {
        if !std::mem::replace(&mut self.is_leaderless, true) {
            shared.probe_by(now);
        }
    }

    /// Asks all replicas who leads, if the leader is unknown or was silent for `usual_wait_ns`. Without a leader, asks
    /// whether the home has caught up, or whether it still makes progress.
    pub(in crate::client) fn probe(&mut self, now: Nanos, usual_wait_ns: u64, shared: &mut Shared) {
        if shared.inquires {
            self.inquire(now, usual_wait_ns, shared);
        }
        if shared.options.anywhere || self.route.home.is_some() {
            self.ping(now, usual_wait_ns, shared);
        }
        let (to, sequence, least) = if let Some(home) = self.route.home {
            let waits = self.flights.unanswered().next().is_some_and(|(_, flight)| now >= flight.sent + PROBE_PAUSE_NS);
            let next = Slot(self.seen.max(self.home_slot).0 + 1);
            let Some(least) = self.away_since.or(waits.then_some(next)).filter(|_| !self.route.is_closed(home)) else {
                return;
            };
            (PeerSet::EMPTY.with(home), self.flights.next_sequence(), least)
        } else {
            let anywhere = shared.options.anywhere;
            let Some((sequence, flight)) = self.flights.unanswered().find(|(_, flight)| flight.needs_leader(anywhere))
            else {
                return;
            };
            let progress = if flight.reads { self.read_progress[flight.to.0 as usize] } else { self.progress };
            let silent_since = progress.map_or(flight.sent, |(_, answered_at)| answered_at.max(flight.sent));
            if !self.is_leaderless && now < silent_since + usual_wait_ns {
                return;
            }
            (self.route.open(), sequence, Slot::ZERO)
        };
        if self.forwarder().is_some() {
            self.route.probe_entry(now, usual_wait_ns + self.sending_ns(shared));
        }
        let forwarder = self.forwarder();
        for to in to.iter() {
            let probe = LeaderProbe { sequence, sent: now, least, is_forwarded: Some(to) == forwarder };
            let head = probe.head(LeaderProbe::QUESTION, shared.options.id, self.group);
            shared.transmits.push(Transmit { to: Recipients::One(to), head, body: Payload::EMPTY });
        }
    }

    /// Pings all replicas while a batch that needs no leader is overdue, and leaves those that stay silent.
    fn ping(&mut self, now: Nanos, usual_wait_ns: u64, shared: &mut Shared) {
        let Some(lost) = self.liveness.end_round(now) else { return };
        lost.iter().for_each(|replica| self.set_open(now, replica, false, shared));
        let has_home = self.route.home.is_some();
        let oldest = self.flights.unanswered().find(|(_, flight)| has_home || flight.reads);
        let is_overdue = oldest.is_some_and(|(_, flight)| now >= flight.sent + usual_wait_ns);
        let suspects = if is_overdue { self.route.open() } else { PeerSet::EMPTY };
        let round_ns = usual_wait_ns.max(shared.patience_ns() / PINGS_PER_RESEND) + self.sending_ns(shared);
        let to = self.liveness.begin_round(suspects, now + round_ns);
        let head = Head { kind: PING, from: shared.options.id, group: self.group, ..Head::default() };
        shared.transmits.extend(to.iter().map(|to| Transmit { to: Recipients::One(to), head, body: Payload::EMPTY }));
    }

    /// Returns the time that the batches in flight and the values of their reads take on the client's link. A ping may wait behind them.
    fn sending_ns(&self, shared: &Shared) -> u64 {
        shared.bandwidth.map_or(0, |bandwidth| {
            let response_bytes = |flight: &InFlightBatch| {
                if flight.reads { flight.commands as usize * shared.read_bytes } else { 0 }
            };
            let bytes = self.flights.unanswered().map(|(_, it)| Head::BYTES + it.body.len() + response_bytes(it));
            let bytes: usize = bytes.sum();
            // The sessions with other groups have about as much in flight, and a replica shares its NIC with its peers.
            let sharing = if self.read_windows.is_empty() { 1 } else { shared.options.replicas };
            let bytes = bytes * usize::from(shared.options.groups) * sharing;
            (bytes as f64 * 1e9 / bandwidth as f64) as u64
        })
    }

    /// Returns the time to wait for an answer. Without a leader, a copy for another replica is new work for the cluster, and
    /// so the time backs off as TCP's does (RFC 6298, section 5).
    #[inline]
    pub(super) fn patience_ns(&self, shared: &Shared) -> u64 {
        let least_ns = shared.patience_ns();
        let factor = if self.route.home.is_some() { MAX_BACKOFF } else { 1 };
        self.backoff_ns.clamp(least_ns, least_ns.saturating_mul(factor))
    }

    /// Resends batches that were not answered in time. After a whole time-out without a sign of the leader, the next replica
    /// is presumed to lead.
    pub(in crate::client) fn resend(&mut self, now: Nanos, shared: &mut Shared) {
        let pause = self.patience_ns(shared);
        let timed_out = self.take_timed_out(now, pause, shared);
        // A refusal is an answer, and may have named another replica to try.
        let (anywhere, target) = (shared.options.anywhere, self.route.target);
        let silent =
            |flight: &InFlightBatch| now >= flight.sent + pause && !flight.refused && flight.needs_leader(anywhere);
        if now >= self.route.trusted_at + pause
            && timed_out.iter().any(|&sequence| self.flights.get_mut(sequence).is_some_and(|flight| silent(flight)))
        {
            // Probes would have found another leader, so this one may only be slow.
            if self.probes_known_leader(shared) {
                self.route.ask_next(now);
            } else {
                self.route.leave(now);
            }
            // Without an echo, the client itself may be cut off, and its copies are lost.
            if self.liveness.take_echo() {
                self.backoff_ns = 2 * pause;
            }
        }
        for sequence in timed_out {
            let was_refused = self.flights.get_mut(sequence).is_some_and(|flight| flight.refused);
            if !self.fails_without_retry(now, sequence, LOST, shared) {
                self.send_again(now, sequence, was_refused, shared);
            }
        }
        if shared.resends_on_evidence && self.route.home.is_some() && self.route.target != target {
            self.resend_all(now, |flight| flight.to == target && flight.needs_leader(anywhere), shared);
        }
        shared.retry_by(self.retries.next_at());
    }

    /// Returns whether the client knows a leader, and would learn by its probes if that one lacked a batch, or had a successor.
    fn probes_known_leader(&self, shared: &Shared) -> bool {
        shared.usual_wait_ns.is_some() && self.route.home.is_none() && !self.is_leaderless
    }

    /// Resends the unanswered batches that are `lost`, without waiting for their time-outs.
    #[cold]
    pub(super) fn resend_all(&mut self, now: Nanos, lost: impl Fn(&InFlightBatch) -> bool, shared: &mut Shared) {
        self.resent_at = now;
        let lost = self.flights.unanswered().filter(|(_, flight)| lost(flight));
        let lost: Vec<_> = lost.map(|(sequence, flight)| (sequence, flight.refused || flight.refusals > 0)).collect();
        for (sequence, was_refused) in lost {
            if !self.fails_without_retry(now, sequence, LOST, shared) {
                self.send_again(now, sequence, was_refused, shared);
            }
        }
        shared.retry_by(self.retries.next_at());
    }

    /// Sends and counts another copy of a batch. Unless it `was_refused`, the last copy may have been executed.
    pub(super) fn send_again(&mut self, now: Nanos, sequence: u64, was_refused: bool, shared: &mut Shared) {
        let retry_at = now + self.patience_ns(shared);
        let Some(flight) = self.flights.get_mut(sequence) else { return };
        flight.retry_at = retry_at;
        flight.refused = false;
        self.retries.add(flight.retry_at, sequence);
        let before = flight.copies;
        flight.copies = if was_refused && before != Copies::Unknown { Copies::More } else { Copies::Unknown };
        if before == Copies::One {
            shared.note(Setback::Resent, flight);
        }
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.resent(now, (before == Copies::One).then_some(flight.commands));
            if before != flight.copies && flight.copies == Copies::Unknown {
                recorder.unknown(now, flight.commands);
            }
        }
        self.transmit_again(sequence, None, shared);
    }

    /// Transmits a batch in flight to this replica, or to the usual one.
    fn transmit_again(&mut self, sequence: u64, to: Option<NodeId>, shared: &mut Shared) {
        let Some(flight) = self.flights.get_mut(sequence) else { return };
        let is_for_leader = flight.needs_leader(shared.options.anywhere);
        flight.to = to.unwrap_or_else(|| if is_for_leader { self.route.target } else { self.route.next_reader() });
        let InFlightBatch { to, reads, .. } = *flight;
        self.transmit(to, self.flights.body(sequence).into_owned(), reads, shared);
    }

    /// Gives up all batches in flight.
    pub(in crate::client) fn give_up(&mut self, now: Nanos, shared: &mut Shared) {
        while !self.flights.is_empty() {
            self.give_up_oldest(now, shared);
        }
    }

    /// The time at which the oldest command in flight has waited for `timeout_ns`.
    pub(in crate::client) fn expires_at(&self, timeout_ns: u64) -> Nanos {
        self.flights.oldest().map_or(Nanos::NEVER, |(_, intended)| intended + timeout_ns)
    }

    /// Gives up the batches whose first command has waited for `timeout_ns`. They may never have been sent again, so a
    /// leader that was silent for that long is given up too.
    pub(in crate::client) fn expire(&mut self, now: Nanos, timeout_ns: u64, shared: &mut Shared) {
        while self.expires_at(timeout_ns) <= now {
            self.route.leave_silent_entry(now, timeout_ns);
            if now >= self.route.trusted_at + timeout_ns {
                self.route.leave(now);
            }
            self.give_up_oldest(now, shared);
        }
    }

    fn give_up_oldest(&mut self, now: Nanos, shared: &mut Shared) {
        self.give_up_batch(now, self.flights.settled(), shared);
        self.flights.forget_settled();
    }

    pub(super) fn give_up_batch(&mut self, now: Nanos, sequence: u64, shared: &mut Shared) {
        let flight = self.flights.get(sequence);
        debug_assert!(!flight.answered, "each turn forgets what is settled");
        shared.in_flight -= flight.commands as usize;
        self.waits[usize::from(flight.reads)].gave_up(now);
        if let Stage::Loading { recorder, window, .. } = &mut shared.stage {
            let id = self.id_of(sequence, &shared.options);
            if recorder.samples.takes(id) && flight.commands > 0 {
                recorder.samples.add_within(*window, now, id, self.flights.times(sequence, now));
            }
            if flight.copies != Copies::Unknown {
                recorder.unknown(now, flight.commands);
            }
            if shared.keeps_fates {
                recorder.ended(now, shared.options.id, flight.sent, flight.commands, self.flights.ending(sequence));
            }
            if shared.planner.is_some() {
                self.give_up_planned(now, sequence, recorder);
            } else {
                recorder.abandoned(now, flight.commands.into());
                self.flights.each_intended(sequence, |intended, commands| {
                    recorder.gave_up(now, intended, flight.sent, commands);
                });
                if let Some(value_bytes) = shared.value_bytes {
                    let (flights, group) = (&self.flights, self.group);
                    EndedBatch { flights, group, sequence, value_bytes, results: None }.record(now, recorder);
                }
            }
        }
        self.flights.get_mut(sequence).expect("it is in flight").answered = true;
    }

    /// Removes the batches that are due to be sent again, in order. While answers arrive, batches after the last answered
    /// one are still in a queue, and get more time.
    ///
    /// A leader gets only the oldest open batch again, as in TCP (RFC 6298, section 5.4). A leader that lacks them
    /// says so when it is probed, and copies would only add to the load of a slow one. An entry gets none again while it echoes.
    ///
    /// With evidence, probes alone decide about batches for a leader. A home gets only the oldest batch again, and another read times
    /// out only at a replica that has it and does not serve it.
    fn take_timed_out(&mut self, now: Nanos, pause: u64, shared: &Shared) -> Vec<u64> {
        let is_probed = self.probes_known_leader(shared);
        let oldest = self.flights.unanswered().find(|(_, flight)| !flight.reads).map(|(sequence, _)| sequence);
        let has_home = self.route.home.is_some();
        let first =
            self.flights.unanswered().find(|(_, it)| it.needs_leader(shared.options.anywhere)).map(|(first, _)| first);
        let probes_decide = shared.resends_on_evidence && !has_home && matches!(shared.stage, Stage::Loading { .. });
        let mut timed_out = Vec::new();
        while let Some((at, sequence)) = self.retries.take_due(now) {
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            if flight.answered || flight.retry_at != at {
                continue;
            }
            let progress = if flight.reads { self.read_progress[flight.to.0 as usize] } else { self.progress };
            let in_line = progress.filter(|&(last, _)| sequence > last && !flight.refused);
            let is_at_leader = is_probed && Some(flight.to) == self.leader && !flight.reads && !flight.refused;
            let is_at_entry = is_probed && !flight.reads && !flight.refused && self.route.forwards(flight.to);
            let is_inquired = shared.resends_on_evidence && !flight.refused && Some(sequence) != first;
            let is_held_up = flight.reads && self.holders.contains(flight.to);
            let awaits_leader = flight.needs_leader(shared.options.anywhere) && (!flight.refused || self.is_leaderless);
            let is_watched = probes_decide && awaits_leader
                || is_at_entry
                || is_at_leader && Some(sequence) != oldest
                || is_inquired && (has_home || flight.reads) && !is_held_up;
            let waits_from = if is_watched { Some(now) } else { in_line.map(|(_, at)| at) };
            match waits_from.map(|from| from + pause) {
                Some(later) if later > now => {
                    flight.retry_at = later;
                    self.retries.add(later, sequence);
                }
                _ => {
                    // A second entry may have the same time.
                    flight.retry_at = Nanos::NEVER;
                    timed_out.push(sequence);
                }
            }
        }
        timed_out.sort_unstable();
        timed_out
    }
}
