//! The input of a turn: frames go to the protocol, and clients' batches through the leader's queue into the window.

use std::vec::Drain;

use quorumbench_protocols::{Frame, Head, Input, Nanos, Payload, Protocol};

use super::streak::Streak;
use super::{Node, is_heartbeat};
use crate::load::batch::BatchHead;
use crate::load::bundle;
use crate::load::request::Request;
use crate::replica::machine::Machine;
use crate::replica::session::Seen;

/// The most batches that may wait for the window before clients are told "busy". Clients bound their commands in flight, so
/// a correct client never sees this.
const MAX_WAITING: usize = 1 << 17;
/// The fewest frames or batches that are cheaper to step together than one by one.
const MIN_BURST: usize = 3;

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Handles the frames that have arrived. `now` is the protocol's time.
    #[inline(never)]
    pub(super) fn step_inbox(&mut self, now: Nanos) {
        let mut inbox = std::mem::take(&mut self.inbox);
        let mut frames = inbox.drain(..);
        while let Some(Frame { head, body }) = frames.next() {
            if head.group != self.group {
                self.stats.malformed += 1;
            } else if head.kind < Head::FIRST_FOREIGN_KIND {
                if self.protocol.step_frame(now, &head, body, &mut self.outbox).is_err() {
                    self.stats.malformed += 1;
                }
                if head.body_len > 0 && frames.len() >= MIN_BURST {
                    self.protocol.step_frames(now, &mut frames, &mut self.outbox);
                }
            } else if is_heartbeat(&head) {
                self.on_heartbeat(now, &head);
            } else if self.forwarding.is_some() {
                self.forward(Frame { head, body });
            } else if let Some(batch) = self.on_request(&head, body)
                && frames.len() >= MIN_BURST
            {
                self.queue_streak(Streak::at(batch.client, batch.sequence + 1), &mut frames);
            }
        }
        drop(frames);
        self.inbox = inbox;
    }

    /// Passes a frame on to the leader or a client, or handles it here.
    #[inline(never)]
    fn forward(&mut self, frame: Frame) {
        let Some(forwarding) = &mut self.forwarding else { return };
        if let Some(frame) = forwarding.receive(frame, self.protocol.leader(), &mut self.outbox) {
            self.on_request(&frame.head, frame.body);
        }
    }

    /// Handles a client's batch: answers it if it was applied before, otherwise queues it for the window. Returns its header if
    /// it directly follows the last batch that was queued for its client.
    #[inline(always)]
    fn on_request(&mut self, frame: &Head, body: Payload) -> Option<BatchHead> {
        let request = Request::read(frame);
        let batch = match request {
            Some(Request::Submit | Request::Read { .. }) => {
                BatchHead::read(&body).filter(|head| head.client == frame.from.0)
            }
            _ => None,
        };
        let Some(head) = batch else {
            self.on_probe(frame);
            return None;
        };
        // No order is kept between batches if each replica proposes those it receives, or if some are turned away.
        let head = if P::LEADERLESS || self.shedding.is_some() { BatchHead { after: 0, ..head } } else { head };
        let (client, sequence) = (frame.from, head.sequence);
        if let Some(Request::Read { mode, .. }) = request {
            self.on_read(mode, sequence, Frame { head: *frame, body });
            return None;
        }
        if !self.leads() {
            self.say(client, Request::Redirect { sequence, leader: self.protocol.leader() });
            return None;
        }
        if let Some(shedding) = &mut self.shedding
            && shedding.refuses(self.turn_start.0, &head, self.service.admission.as_ref(), &self.service.sessions)
        {
            self.say_busy(client, sequence);
            return None;
        }
        self.on_received(&head, 0);
        let admission = self.service.admission.get_or_insert_default();
        match self.service.sessions.seen(&head) {
            Seen::New if self.service.waiting.len() + admission.early() >= MAX_WAITING => {
                self.say_busy(client, sequence);
            }
            Seen::New if admission.take_next(&head) => {
                self.service.waiting.push_back(body);
                return Some(head);
            }
            // A resent batch whose first copy is still in flight: that copy will be answered. Queueing both would fill a
            // slow window with copies faster than it drains.
            Seen::New if admission.has(&head) => {}
            Seen::New => {
                if let Some(missing) = admission.take(&head, body, &self.service.sessions, &mut self.service.waiting) {
                    self.say(client, Request::Redirect { sequence: missing, leader: Some(self.id) });
                }
            }
            Seen::Applied(results) => self.service.push_answer(&head, Some(results)),
            Seen::Settled => {}
        }
        None
    }

    /// Queues the requests at the front of `frames` as long as they continue the streak.
    #[inline(never)]
    fn queue_streak(&mut self, mut streak: Streak, frames: &mut Drain<'_, Frame>) {
        // An earlier leader may have committed some of the next batches.
        if self.shedding.is_some() || self.service.sessions.new_from(streak.client) > streak.sequences.start {
            return;
        }
        let envelope = (Request::SUBMIT, self.group, streak.client);
        let is_request = move |head: &Head| (head.kind, head.group, head.from.0) == envelope;
        while let Some((Frame { head, body }, rest)) = frames.as_slice().split_first()
            && is_request(head)
            && let Some(room) = MAX_WAITING.checked_sub(self.service.waiting.len() + 1)
            && let Some(first) = streak.try_add(body)
        {
            let requests = rest[..rest.len().min(room)].iter().take_while(|frame| is_request(&frame.head));
            let len = 1 + streak.add_alike(body, requests.map(|frame| &frame.body));
            for ahead in 0..len {
                self.on_received(&BatchHead { sequence: first.sequence + ahead as u64, ..first }, ahead);
            }
            self.service.waiting.extend(frames.by_ref().take(len).map(|frame| frame.body));
        }
        self.service.admission.get_or_insert_default().take_streak(&streak);
    }

    #[inline(never)]
    pub(super) fn admit(&mut self, now: Nanos) {
        if self.batching.is_some() || self.byte_window.is_some() || self.service.waiting.len() > self.max_submitted {
            return self.admit_by_slot(now);
        }
        let protocol_now = self.protocol_time(now);
        while !self.service.waiting.is_empty() && self.protocol.room() > 0 {
            let Some(batch) = self.service.waiting.pop_front() else { return };
            self.timer.dequeued += 1;
            if let Some(admission) = &mut self.service.admission {
                admission.on_submitted(now, &batch);
            }
            if self.protocol.step_batch(protocol_now, batch, &mut self.outbox).is_err() {
                self.stats.malformed += 1;
            }
            let waiting = self.service.waiting.len();
            if waiting >= MIN_BURST {
                self.protocol.step_batches(protocol_now, &mut self.service.waiting, &mut self.outbox);
                self.timer.dequeued += (waiting - self.service.waiting.len()) as u64;
            }
        }
    }

    /// Fills the window one slot at a time, with as many slots as one turn may send. A long queue forms at once when a missing batch
    /// arrives, or when a sync frees much of the window.
    #[inline(never)]
    fn admit_by_slot(&mut self, now: Nanos) {
        if self.is_turn_full() {
            return;
        }
        self.update_byte_window();
        let commit_ns = self.service.admission.as_ref().map_or(0, |admission| admission.last_commit_ns);
        for _ in 0..self.max_submitted {
            if self.service.waiting.is_empty() || !self.has_room() {
                return;
            }
            let waiting = &mut self.service.waiting;
            let count = self.batching.as_mut().map_or(Some(1), |batching| batching.take_slot(now, waiting, commit_ns));
            let Some(count) = count else { return };
            self.timer.dequeued += count as u64;
            if let Some(admission) = &mut self.service.admission {
                admission.on_submitted(now, &waiting[0]);
            }
            let single = if count == 1 { waiting.pop_front() } else { None };
            let slot = single.unwrap_or_else(|| bundle::join(waiting.drain(..count)));
            if let Some(window) = &mut self.byte_window {
                window.on_submitted(Head::BYTES + slot.len());
            }
            self.step(now, Input::Submit(&slot));
        }
        if !self.service.waiting.is_empty() {
            self.limited_turn = Some(self.stats.turns);
        }
    }

    /// Returns whether the window has room for another slot.
    #[inline]
    pub(super) fn has_room(&self) -> bool {
        self.protocol.room() > 0 && self.byte_window.as_ref().is_none_or(|window| !window.is_full())
    }

    #[inline]
    pub(super) fn update_byte_window(&mut self) {
        if let Some(window) = &mut self.byte_window {
            // A node that does not lead has nothing in flight.
            let room = if self.protocol.leader() == Some(self.id) { self.protocol.room() } else { usize::MAX };
            window.update(room, self.service.delivered);
        }
    }

    /// Returns whether the last turn has left batches for the next one, although the window may have room.
    pub(super) fn is_turn_full(&self) -> bool {
        self.limited_turn == Some(self.stats.turns)
    }

    /// The time until which a slot waits for more batches, if the window has room for it.
    pub(super) fn lingers_until(&self) -> Option<Nanos> {
        let due_at = self.batching.as_ref()?.due_at()?;
        self.has_room().then_some(due_at)
    }
}
