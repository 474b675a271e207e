//! Commands that get an error, or no response.
//!
//! Each error is counted. If a fault or an election explains it, the command is sent again, unless the client does not retry. Otherwise
//! it has failed. In a user's cluster any error may come from a fault.
//!
//! Commands that are to be sent again wait. One at a time probes for all, no more often than the load sends new ones. If a retry
//! succeeds, others follow it, as far as a budget allows: one for each command that had an error, and two for each that recovered.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_config::text::time_text;
use quorumbench_node::load::error_reply::{ErrorAction, ErrorReply};
use quorumbench_node::load::request::Request;
use quorumbench_protocols::{Frame, Nanos};

use super::super::service::MAX_RESPONSE_TIME;
use super::{Gateway, OpenRequest, RequestPurpose};
use crate::adapter::SystemReply;

/// The commands of a client whose last request got an error.
#[derive(Default)]
pub(super) struct Retries {
    /// The commands that wait for the next status of the leader, which may show an election.
    undecided: VecDeque<FailedCommand>,
    decide_at: Nanos,
    /// The writes and the reads that wait to be sent again. The last of each is the next probe.
    held: [VecDeque<FailedCommand>; 2],
    /// The time of the first error of each command that was held, and has not ended.
    failing_since: BTreeMap<u64, Nanos>,
    /// The number of held commands that may follow a successful retry.
    budget: usize,
    probed_at: Nanos,
    probe_at: Nanos,
    /// The time of the last write and of the last read that succeeded.
    succeeded_at: [Nanos; 2],
    /// The time of the next search for requests that will get no response.
    expire_at: Nanos,
    /// The time at which the newest acknowledged write was sent: as of now, and as of that search.
    newest_write_at: [Nanos; 2],
}

struct FailedCommand {
    link: usize,
    sequence: u64,
    /// The number of elections before it was sent.
    elections: Option<u64>,
    is_read: bool,
    /// True if its request certainly had no effect.
    is_refused: bool,
    sent_at: Nanos,
    failed_at: Nanos,
    error: String,
}

impl Retries {
    /// Returns the time at which [`Gateway::tend_retries`] has work.
    pub(super) fn deadline(&self) -> Nanos {
        let decide_at = if self.undecided.is_empty() { Nanos::NEVER } else { self.decide_at };
        if self.held.iter().all(VecDeque::is_empty) { decide_at } else { decide_at.min(self.probe_at) }
    }

    /// Forgets the commands below a sequence, which the client no longer awaits.
    pub(super) fn forget_below(&mut self, sequence: u64) {
        while let Some(first) = self.failing_since.first_entry().filter(|first| *first.key() < sequence) {
            first.remove();
        }
    }
}

impl Gateway {
    /// Handles the error of a command's request.
    pub(super) fn on_error(&mut self, link: usize, request: &OpenRequest, elections: Option<u64>, reply: &SystemReply) {
        let RequestPurpose::Batch(sequence, stream) = request.purpose else { return };
        let command = FailedCommand {
            link,
            sequence,
            elections,
            is_read: stream.is_read,
            is_refused: reply.is_refusal(),
            sent_at: request.sent_at,
            failed_at: self.clock.now(),
            error: reply.error().unwrap_or_default().into(),
        };
        let retries = self.service.point.load.retries;
        if self.balancer.is_none() {
            self.links[link].failing_since.get_or_insert(command.failed_at);
            self.service.board.lock().note_write_error(link);
            // While the batch counts as open, the client's own copies of it are dropped.
            self.links[link].batches.extend(elections.map(|elections| (sequence, elections)));
        } else if !command.is_refused && !command.is_read && retries && !self.service.control.stopped() {
            self.meter.record_unknown(sequence, request.sent_at);
        }
        if self.service.is_attached && !command.error.is_empty() && self.is_measured(command.sent_at) {
            *self.service.last_error.lock() = Some(command.error.clone());
        }
        if matches!(reply, SystemReply::LoginExpired) || command.error.is_empty() {
            self.retry(&command);
        } else if retries && matches!(reply, SystemReply::Retry(_)) {
            self.tell_error(link, sequence, ErrorAction::Count, &command.error);
            self.retry(&command);
        } else if !retries || !command.is_refused && !self.service.may_have_fault() {
            self.fail(command);
        } else if self.is_explained(&command) {
            self.hold(command);
        } else {
            self.service.hurry();
            self.retries.undecided.push_back(command);
        }
    }

    /// Counts the error of a request whose connection is closed. A client that retries learns of that connection, and sends it again.
    pub(super) fn on_lost_request(&mut self, link: usize, request: &OpenRequest, cause: &str) {
        if let RequestPurpose::Batch(sequence, _) = request.purpose {
            let action = if self.service.point.load.retries { ErrorAction::Count } else { ErrorAction::Fail };
            self.tell_error(link, sequence, action, cause);
        }
    }

    /// Handles a command that has succeeded. If it was held, so may those that failed before it was sent.
    pub(super) fn release_retries(&mut self, sequence: u64, is_read: bool, sent_at: Nanos) {
        let (kind, now) = (usize::from(is_read), self.now);
        if !is_read {
            self.retries.newest_write_at[0] = self.retries.newest_write_at[0].max(sent_at);
        }
        let silent_since = std::mem::replace(&mut self.retries.succeeded_at[kind], now);
        if self.retries.failing_since.is_empty() {
            return;
        }
        let [shortest_ns, pause_ns] = self.probe_pauses_ns(now);
        let Retries { failing_since, held, budget, probe_at, probed_at, .. } = &mut self.retries;
        if failing_since.remove(&sequence).is_none() {
            // The first success after a silence is a sign that the outage is over.
            if now >= silent_since + pause_ns {
                *probe_at = (*probed_at + shortest_ns).min(*probe_at);
            }
            return;
        }
        *budget += 2;
        // The commands that have failed again since then go to the back, so that each is looked at once.
        let mut released = Vec::new();
        for _ in 0..held[kind].len().min(*budget) {
            match held[kind].pop_front() {
                Some(command) if command.failed_at <= sent_at => released.push(command),
                later => held[kind].extend(later),
            }
        }
        *budget = budget.saturating_sub(released.len().max(1));
        released.iter().for_each(|command| _ = self.retry(command));
    }

    /// Decides on the commands for which a status has arrived, and sends a probe of each kind.
    pub(super) fn tend_retries(&mut self, now: Nanos) {
        if now < self.retries.deadline() {
            return;
        }
        let board = self.service.board.lock();
        let known_until = board.leader.map_or(now, |leader| board.members[leader].ended_question_at);
        drop(board);
        let is_due =
            |command: &&FailedCommand| command.failed_at < known_until || now > command.failed_at + MAX_DOUBT_NS;
        for _ in 0..self.retries.undecided.iter().take_while(is_due).count() {
            let command = self.retries.undecided.pop_front().expect("it was counted");
            if self.is_explained(&command) {
                self.hold(command);
            } else {
                self.fail(command);
            }
        }
        self.retries.decide_at = now + MIN_PROBE_PAUSE_NS;
        if now < self.retries.probe_at {
            return;
        }
        let mut probes = 0;
        for kind in 0..self.retries.held.len() {
            // The client may have given up a command, or sent it again by itself.
            while let Some(command) = self.retries.held[kind].pop_back() {
                if self.retry(&command) && self.retries.failing_since.contains_key(&command.sequence) {
                    probes += 1;
                    break;
                }
            }
        }
        (self.retries.probed_at, self.retries.probe_at) = (now, now + probes * self.probe_pauses_ns(now)[1]);
    }

    /// Returns the shortest pause between two probes that the load allows, and the present one.
    fn probe_pauses_ns(&self, now: Nanos) -> [u64; 2] {
        let load = &self.service.point.load;
        let arrival_ns = load.arrival.rate().map_or(0, |rate| (1e9 * load.clients as f64 / rate) as u64);
        let shortest_ns = MIN_PROBE_PAUSE_NS.max(arrival_ns);
        let outage_ns = self.retries.failing_since.values().next().map_or(0, |&since| now.saturating_since(since));
        [shortest_ns, shortest_ns.max(MAX_PROBE_PAUSE_NS.min(outage_ns / OUTAGE_PER_PROBE_PAUSE))]
    }

    /// Ends the requests that the client has given up, and those that the member has lost. Each would keep a connection for ever.
    pub(super) fn expire_requests(&mut self, now: Nanos) -> io::Result<()> {
        if now < self.retries.expire_at {
            return Ok(());
        }
        let timeout = self.service.point.load.timeout;
        let limit = timeout.or(self.service.lost_after.get().copied());
        let pause = (limit.unwrap_or(MAX_RESPONSE_TIME) / 10).min(Duration::from_secs(1));
        self.retries.expire_at = now + pause.as_nanos() as u64;
        // Without a known limit, a request is lost only if far later ones have succeeded. After a stall, the responses to both
        // come together, so the last search decides.
        let [newest, before] = self.retries.newest_write_at;
        self.retries.newest_write_at = [newest; 2];
        let (limit, until) = match limit {
            // A database holds a write for as long as it waits for a lock or a replica, and a copy would only wait beside it. So
            // a request is lost only if it was sent before the leader changed, or stopped responding.
            Some(limit) if timeout.is_none() && self.service.is_attached && self.service.info.needs_leader => {
                (limit, now.min(self.service.board.lock().changed_at + limit.as_nanos() as u64))
            }
            Some(limit) => (limit, now),
            None if self.service.is_attached => return Ok(()),
            None => (MAX_RESPONSE_TIME, before),
        };
        for index in 0..self.links.len() {
            let link = &self.links[index];
            // A single stream can wait at no cost, and a late reply tells the check more.
            if link.connection.as_ref().is_none_or(|connection| timeout.is_some() && !connection.is_pool()) {
                continue;
            }
            let expired = link.open.iter().filter(|(_, request)| request.sent_at + limit.as_nanos() as u64 <= until);
            let mut ids: Vec<u64> = expired.map(|(&id, _)| id).collect();
            ids.sort_unstable();
            for id in ids {
                let link = &mut self.links[index];
                link.connection.iter_mut().for_each(|connection| connection.cancel(id));
                link.is_due = true;
                if timeout.is_none() {
                    let why = format!("no response within {}", time_text(limit.as_nanos() as f64));
                    self.on_reply(index, id, &mut SystemReply::Unknown(why))?;
                } else if let Some(request) = link.open.remove(&id) {
                    self.abandon(index, &request);
                }
            }
        }
        Ok(())
    }

    fn is_explained(&self, command: &FailedCommand) -> bool {
        let service = &self.service;
        let recovery = *service.recovery.lock();
        let board = service.board.lock();
        let is_member_down = self.balancer.is_none() && !board.members[command.link].status.serves;
        let calm_ns = MIN_CALM_NS + service.point.cluster.election_timeout.as_nanos() as u64;
        service.is_attached
            || board.leader.is_none()
            || board.changed_at >= command.sent_at
            || is_member_down
            // A client library may offer commands to a member for as long as that is down.
            || command.is_refused && recovery.fault_at.is_some()
            || recovery.explains(command.sent_at, board.changed_at, calm_ns)
    }

    fn hold(&mut self, command: FailedCommand) {
        self.tell_error(command.link, command.sequence, ErrorAction::Count, &command.error);
        let Retries { held, failing_since, budget, .. } = &mut self.retries;
        if failing_since.is_empty() {
            *budget = 0;
        }
        let held = &mut held[usize::from(command.is_read)];
        if *failing_since.entry(command.sequence).or_insert(command.failed_at) == command.failed_at {
            *budget += 1;
            held.push_back(command);
        } else {
            // A command that keeps failing must not probe for those that could succeed.
            held.push_front(command);
        }
    }

    /// Makes the client send a command again. Returns false if it has done so by itself.
    fn retry(&mut self, command: &FailedCommand) -> bool {
        let (sequence, from) = (command.sequence, self.sender(command.link));
        let is_awaited = self.close_batch(command);
        if is_awaited && self.service.point.load.retries && (command.is_refused || self.balancer.is_some()) {
            self.tell(Request::Busy { sequence }.head(from));
        } else if is_awaited {
            self.tell_error(command.link, sequence, ErrorAction::Resend, "");
        }
        is_awaited
    }

    fn fail(&mut self, command: FailedCommand) {
        if self.close_batch(&command) {
            self.tell_error(command.link, command.sequence, ErrorAction::Fail, &command.error);
            if self.is_measured(command.sent_at) {
                *self.service.last_error.lock() = Some(command.error);
            }
        }
    }

    pub(super) fn tell_error(&mut self, link: usize, sequence: u64, action: ErrorAction, text: &str) {
        let head = ErrorReply { sequence, action }.head(self.sender(link));
        self.frames.push(Frame { head, body: Bytes::copy_from_slice(text.as_bytes()).into() });
    }

    /// Lets the batch of a command no longer count as open. Returns false if another copy has taken its place.
    fn close_batch(&mut self, command: &FailedCommand) -> bool {
        let batches = &mut self.links[command.link].batches;
        self.balancer.is_some()
            || batches.get(&command.sequence).copied() == command.elections
                && batches.remove(&command.sequence).is_some()
    }
}

const MIN_PROBE_PAUSE_NS: u64 = 10_000_000;
const MAX_PROBE_PAUSE_NS: u64 = 250_000_000;
/// The pause between two probes grows with the outage, whose length is then known to 2 %.
const OUTAGE_PER_PROBE_PAUSE: u64 = 50;
/// The longest wait for a status that could explain an error.
const MAX_DOUBT_NS: u64 = 1_000_000_000;
/// The time after an outage in which errors still belong to it, besides an election timeout.
const MIN_CALM_NS: u64 = 1_000_000_000;
