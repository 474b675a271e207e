//! Puts a client's next commands into batches, and hands each to its consensus group.

use quorumbench_protocols::Nanos;

use super::{Client, Pace, Stage, TURN_COMMANDS};

impl Client {
    /// Keeps a closed loop full.
    pub(super) fn send_freed(&mut self, now: Nanos) {
        if self.shared.options.linger.is_zero() {
            while self.room() > 0 && self.send_next(now, self.room().min(self.shared.options.batch_commands)) {
                self.send_burst(now, self.room());
            }
        } else {
            // A user's next command is due as soon as the last one has completed, so its latency includes the linger.
            self.due.extend(std::iter::repeat_n(now, self.room()));
            self.send_batches(now);
        }
    }

    /// Sends an open loop's due commands, each with its own intended time.
    pub(super) fn send_due(&mut self, now: Nanos) {
        let room = self.room();
        let Stage::Loading { pace: Pace::Open(arrivals), window, recorder, .. } = &mut self.shared.stage else {
            return;
        };
        let last = now.min(Nanos(window.until.0 - 1));
        let most = room.min(TURN_COMMANDS.max(self.shared.options.batch_commands));
        for intended in std::iter::from_fn(|| arrivals.take_due(last)).take(most) {
            if self.full {
                recorder.late(intended, 1);
            }
            self.due.push_back(intended);
        }
        self.full = self.room() == 0;
        self.send_batches(now);
    }

    /// Sends the due commands that fill a batch, or have lingered long enough.
    pub(super) fn send_batches(&mut self, now: Nanos) {
        let linger = self.shared.options.linger.as_nanos() as u64;
        while let Some(&first) = self.due.front() {
            let batch = if first + linger > now {
                self.shared.full_batch
            } else {
                self.due.len().min(self.shared.options.batch_commands)
            };
            if batch > self.due.len() {
                break;
            }
            if self.shared.planner.is_some() {
                self.plan(now, batch);
                continue;
            }
            // With several groups, they take turns batch by batch.
            let batch = if linger == 0 && self.sessions.len() == 1 { self.due.len() } else { batch };
            self.shared.in_flight += batch;
            self.sessions[self.next].take_due(now, self.due.drain(..batch));
            self.next = (self.next + 1) % self.sessions.len();
        }
        for session in 0..self.sessions.len() {
            while self.sessions[session].leaves_at(&self.shared) <= now && !self.is_far_ahead(session) {
                let commands = self.sessions[session].due().len().min(self.shared.options.batch_commands);
                let is_planned = self.shared.planner.is_some();
                if !if is_planned { self.send_planned(now, session) } else { self.send_batch(now, session, commands) } {
                    return;
                }
                self.send_burst(now, self.sessions[session].due().len());
            }
        }
    }

    /// Sends a batch of at most `commands` commands to the next group in turn.
    #[inline(always)]
    pub fn send_next(&mut self, now: Nanos, commands: usize) -> bool {
        if self.shared.planner.is_some() {
            return self.plan(now, commands).is_some_and(|session| self.send_planned(now, session));
        }
        let sent = !self.is_far_ahead(self.next) && self.send_batch(now, self.next, commands);
        if sent && self.sessions.len() > 1 {
            self.next = (self.next + 1) % self.sessions.len();
        }
        sent
    }

    /// Builds and sends a batch of at most `commands` commands. Without a free chunk, nothing is sent and the commands stay
    /// due.
    #[inline(always)]
    pub(super) fn send_batch(&mut self, now: Nanos, session: usize, commands: usize) -> bool {
        let Self { sessions, shared, pool, .. } = self;
        if self.chunk.is_none() {
            self.chunk = pool.take();
        }
        let Some(chunk) = &mut self.chunk else { return false };
        let session = &mut sessions[session];
        let (body, commands, reads) = session.build(chunk, commands, &shared.options);
        if let Some(full) = self.chunk.take_if(|chunk| chunk.capacity() < self.reserve) {
            pool.give(full);
        }
        session.send(now, (body, commands, reads), shared);
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.sent(now, commands.into());
        }
        true
    }

    /// Follows the batch that was just sent with as many full ones as these `commands` fill, if that is cheaper than one by one.
    #[inline(always)]
    pub fn send_burst(&mut self, now: Nanos, commands: usize) {
        let Self { sessions, shared, pool, .. } = self;
        let per_batch = shared.options.batch_commands;
        if per_batch > MAX_BURST_BATCH_COMMANDS || self.reserve > MAX_BURST_BATCH_BYTES || commands < 2 * per_batch {
            return;
        }
        // The batches of a burst have the same size and group.
        if self.reserve >= shared.options.batch_bytes || shared.planner.is_some() {
            return;
        }
        let ([session], Some(chunk)) = (sessions.as_mut_slice(), &mut self.chunk) else { return };
        let sent = session.send_burst((commands / per_batch).min(chunk.capacity() / self.reserve), chunk, shared);
        if let Some(full) = self.chunk.take_if(|chunk| chunk.capacity() < self.reserve) {
            pool.give(full);
        }
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.sent(now, sent as u64);
        }
    }

    /// Hands at most `most` new operations to the group that their keys pick, and returns it. In an open loop they are the first
    /// due ones.
    #[inline(never)]
    fn plan(&mut self, now: Nanos, most: usize) -> Option<usize> {
        let (session, operations) = self.shared.planner.as_mut()?.next_batch(most);
        self.shared.in_flight += operations.len();
        self.sessions[session]
            .take_planned(now, operations.map(|operation| (operation, self.due.pop_front().unwrap_or(now))));
        Some(session)
    }

    /// Sends the next commands of a closed loop's operations.
    #[inline]
    pub(super) fn continue_planned(&mut self, now: Nanos) {
        for session in 0..if self.shared.planner.is_some() { self.sessions.len() } else { 0 } {
            while !self.sessions[session].due().is_empty() && self.send_planned(now, session) {}
        }
    }

    /// Sends a group's next due operations; reads beside the log and the writes among them leave as two batches. Returns `false` if
    /// they have to wait for answers.
    #[inline(never)]
    fn send_planned(&mut self, now: Nanos, session: usize) -> bool {
        loop {
            let is_far_ahead = self.is_far_ahead(session);
            self.chunk = self.chunk.take().or_else(|| self.pool.take());
            let Some(chunk) = self.chunk.as_mut().filter(|_| !is_far_ahead) else { return false };
            let has_passed = self.sessions[session].send_planned(now, chunk, &mut self.shared);
            if let Some(full) = self.chunk.take_if(|chunk| chunk.capacity() < self.reserve) {
                self.pool.give(full);
            }
            if !has_passed {
                return true;
            }
        }
    }
}

/// The largest batch of a burst. Larger ones are written faster from a template, or share their bytes.
const MAX_BURST_BATCH_COMMANDS: usize = 16;
const MAX_BURST_BATCH_BYTES: usize = 4 << 10;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorumbench_protocols::{Frame, NodeId, Transmit};

    use super::*;
    use crate::client::ClientOptions;
    use crate::load::packing::{Unpacker, packed_count};
    use crate::load::{CommandStream, Mix};
    use crate::measure::Window;
    use crate::settings::Keys;

    const OUTSTANDING: usize = 4000;

    fn client(mix: Mix, batch_commands: usize) -> Client {
        let options = ClientOptions {
            id: NodeId(3),
            replicas: 3,
            groups: 1,
            batch_commands,
            batch_bytes: 1 << 16,
            linger: Duration::ZERO,
            resend: Duration::from_secs(1),
            in_flight_limit: OUTSTANDING,
            reads: None,
            anywhere: false,
        };
        let mut client = Client::new(options, CommandStream::new(mix, 1));
        let window = Window { from: Nanos::ZERO, until: Nanos(10_000_000_000) };
        client.start(Pace::Closed { outstanding: OUTSTANDING }, window, Nanos::NEVER);
        client
    }

    #[test]
    fn a_burst_is_sent_and_resent_as_single_batches_are() {
        let kv = Mix::Kv { payload: 20, reads: 0.5, keys: Keys::Uniform { count: 100 } };
        for (mix, commands) in [(Mix::Opaque { payload: 16 }, 1), (Mix::Opaque { payload: 0 }, 7), (kv, 1), (kv, 3)] {
            let mut clients = [(); 3].map(|()| client(mix, commands));
            clients[2].pack_frames(MAX_BURST_BATCH_BYTES);
            while clients[1].room() > 0 {
                assert!(clients[1].send_next(Nanos(1), clients[1].room().min(commands)));
            }
            for now in [Nanos(1), Nanos(2_000_000_000)] {
                let [together, singly, packed] = clients.each_mut().map(|client| {
                    client.turn(now);
                    let is_packed = client.transmits().iter().any(|it| packed_count(&it.head).is_some());
                    assert_eq!(is_packed, client.shared.pack_threshold > 0 && now == Nanos(1));
                    let mut sent = Vec::new();
                    for Transmit { to, head, body } in client.transmits().drain(..) {
                        let mut frames = vec![Frame { head, body }];
                        Unpacker::default().unpack(&mut frames);
                        sent.extend(frames.into_iter().map(|it| (to, it.head, it.body)));
                    }
                    (sent, client.shared.in_flight, client.deadline())
                });
                assert!(!together.0.is_empty() && together == singly && packed == singly, "{mix:?} at {now}");
            }
        }
    }
}
