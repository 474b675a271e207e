//! Puts a client's next commands into batches, and hands each to its consensus group.

use quorumbench_protocols::Nanos;

use super::{Client, Pace, Stage, TURN_COMMANDS};

impl Client {
    /// Keeps a closed loop full.
    pub(super) fn send_freed(&mut self, now: Nanos) {
        if self.shared.options.linger.is_zero() {
            while self.room() > 0 && self.send_next(now, self.room().min(self.shared.options.batch_commands)) {}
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
            self.shared.in_flight += batch;
            self.lanes[self.next].take_due(now, self.due.drain(..batch));
            self.next = (self.next + 1) % self.lanes.len();
        }
        for lane in 0..self.lanes.len() {
            while self.lanes[lane].leaves_at(&self.shared) <= now && !self.is_far_ahead(lane) {
                let commands = self.lanes[lane].due().len().min(self.shared.options.batch_commands);
                let is_planned = self.shared.planner.is_some();
                if !if is_planned { self.send_planned(now, lane) } else { self.send_batch(now, lane, commands) } {
                    return;
                }
            }
        }
    }

    /// Sends a batch of at most `commands` commands to the next group in turn.
    #[inline(always)]
    #[doc(hidden)]
    pub fn send_next(&mut self, now: Nanos, commands: usize) -> bool {
        if self.shared.planner.is_some() {
            return self.plan(now, commands).is_some_and(|lane| self.send_planned(now, lane));
        }
        let sent = !self.is_far_ahead(self.next) && self.send_batch(now, self.next, commands);
        if sent && self.lanes.len() > 1 {
            self.next = (self.next + 1) % self.lanes.len();
        }
        sent
    }

    /// Builds and sends a batch of at most `commands` commands. Without a free chunk, nothing is sent and the commands stay
    /// due.
    #[inline(always)]
    pub(super) fn send_batch(&mut self, now: Nanos, lane: usize, commands: usize) -> bool {
        let Self { lanes, shared, pool, .. } = self;
        if self.chunk.is_none() {
            self.chunk = pool.take();
        }
        let Some(chunk) = &mut self.chunk else { return false };
        let lane = &mut lanes[lane];
        let (body, commands, reads) = lane.build(chunk, commands, &shared.options);
        if let Some(full) = self.chunk.take_if(|chunk| chunk.capacity() < self.reserve) {
            pool.give(full);
        }
        lane.send(now, (body, commands, reads), shared);
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.sent(now, commands.into());
        }
        true
    }

    /// Hands at most `most` new operations to the group that their keys pick, and returns it. In an open loop they are the first
    /// due ones.
    #[inline(never)]
    fn plan(&mut self, now: Nanos, most: usize) -> Option<usize> {
        let (lane, operations) = self.shared.planner.as_mut()?.next_batch(most);
        self.shared.in_flight += operations.len();
        self.lanes[lane]
            .take_planned(now, operations.map(|operation| (operation, self.due.pop_front().unwrap_or(now))));
        Some(lane)
    }

    /// Sends the next commands of a closed loop's operations.
    #[inline]
    pub(super) fn continue_planned(&mut self, now: Nanos) {
        for lane in 0..if self.shared.planner.is_some() { self.lanes.len() } else { 0 } {
            while !self.lanes[lane].due().is_empty() && self.send_planned(now, lane) {}
        }
    }

    /// Sends a group's next due operations; reads beside the log and the writes among them leave as two batches. Returns `false` if
    /// they have to wait for answers.
    #[inline(never)]
    fn send_planned(&mut self, now: Nanos, lane: usize) -> bool {
        loop {
            let is_far_ahead = self.is_far_ahead(lane);
            self.chunk = self.chunk.take().or_else(|| self.pool.take());
            let Some(chunk) = self.chunk.as_mut().filter(|_| !is_far_ahead) else { return false };
            let has_passed = self.lanes[lane].send_planned(now, chunk, &mut self.shared);
            if let Some(full) = self.chunk.take_if(|chunk| chunk.capacity() < self.reserve) {
                self.pool.give(full);
            }
            if !has_passed {
                return true;
            }
        }
    }
}
