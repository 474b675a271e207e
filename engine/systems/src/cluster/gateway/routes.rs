//! The route of a client's command to a member: the one that the client names, or the one that the balancer picks.
//!
//! Members forward writes and never redirect, so the gateway answers a client that seeks the leader from their status.

use std::io;

use quorumbench_config::spec::EntryName;
use quorumbench_node::load::KvCommand;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::load::error_reply::ErrorAction;
use quorumbench_node::load::kv::Swap;
use quorumbench_node::load::probe::{LeaderProbe, PING};
use quorumbench_node::load::request::Request;
use quorumbench_node::measure::MIN_WAIT_NS;
use quorumbench_protocols::{Head, NodeId, Payload, ReadMode, Slot};
use quorumbench_transports::ConnectionChange;

use super::meter::MemberStream;
use super::{ABSENT_KEY, Access, BALANCER, Gateway, MemberLink, RequestPurpose, WaitingBatch};
use crate::described::database::ReadPreference;

impl Gateway {
    /// Handles a frame of the client for a member.
    pub(super) fn take(&mut self, member: usize, head: &Head, body: &Payload) -> io::Result<()> {
        if let Some(batch) = BatchHead::read(body) {
            let now = self.now;
            self.meter.give_up_below(settled(&batch), now);
            self.retries.forget_below(settled(&batch));
            if let Some(times) = &mut self.first_sent {
                times.entry(batch.sequence).or_insert(now);
                while times.first_key_value().is_some_and(|(&first, _)| first < settled(&batch)) {
                    times.pop_first();
                }
            }
        }
        if self.balancer.is_some() { self.balance(member, head, body) } else { self.take_at(member, head, body) }
    }

    /// Sends the batches that wait for a connection or for room, as far as they can leave now.
    pub(super) fn send_all_waiting(&mut self) -> io::Result<()> {
        if self.balancer.is_none() && self.links.iter().all(|link| link.waiting.is_empty()) {
            return Ok(());
        }
        self.look();
        self.send_queued()?;
        (0..self.links.len()).try_for_each(|index| self.send_waiting(index))
    }

    /// Hands a batch to the balancer, whichever member the client has named.
    fn balance(&mut self, member: usize, head: &Head, body: &Payload) -> io::Result<()> {
        if head.kind == PING {
            self.tell(Head { kind: PING, from: NodeId(member as u32), ..Head::default() });
        } else if let Some(probe) = LeaderProbe::read(LeaderProbe::QUESTION, head) {
            self.on_probe(probe.sequence);
        }
        let (Some(batch), Some(balancer)) = (BatchHead::read(body), &mut self.balancer) else { return Ok(()) };
        let sequence = batch.sequence;
        if batch.commands == 0 {
            self.end_search(BALANCER, sequence);
            return Ok(());
        }
        let now = self.now;
        let endpoint = balancer.pick(sequence);
        self.meter.route(sequence, MemberStream { endpoint, is_read: read_mode(head).is_some() }, now);
        let queue = &mut balancer.queues[endpoint];
        let timed_out = queue.iter().take_while(|waiting| waiting.sequence < settled(&batch)).count();
        queue.drain(..timed_out);
        queue.push_back(WaitingBatch { sequence, elections: 0, head: *head, body: body.clone() });
        if balancer.member_for(endpoint, now).is_some_and(|member| !self.has_room(member)) {
            self.counts.throttled += 1;
        }
        self.send_queued()
    }

    /// Sends the balancer's batches whose members have room, the oldest first.
    fn send_queued(&mut self) -> io::Result<()> {
        loop {
            let ready = (0..self.service.addresses.len()).filter_map(|endpoint| {
                let balancer = self.balancer.as_mut()?;
                let sequence = balancer.queues[endpoint].front()?.sequence;
                let member = balancer.member_for(endpoint, self.now)?;
                self.has_room(member).then_some((sequence, endpoint, member))
            });
            let (Some((sequence, endpoint, member)), Some(balancer)) = (ready.min(), &mut self.balancer) else {
                return Ok(());
            };
            let WaitingBatch { head, body, .. } = balancer.queues[endpoint].pop_front().expect("it has a first batch");
            self.links[member].batches.insert(sequence, 0);
            self.send_batch(member, MemberStream { endpoint, is_read: read_mode(&head).is_some() }, &head, &body)?;
        }
    }

    /// Handles a frame for the member that the client has chosen.
    fn take_at(&mut self, member: usize, head: &Head, body: &Payload) -> io::Result<()> {
        let (entry, elections) = self.entry;
        let member = self.preferred_member(head, body, entry).unwrap_or(member);
        if !self.links[member].is_up {
            // The client learns of a connection that closes, and sends again. Of one that never opened it learns here.
            if self.service.is_attached && entry.is_some_and(|entry| self.links[entry].is_up) {
                self.changes.push(ConnectionChange::new(NodeId(member as u32), false));
            }
            if let Some(batch) = BatchHead::read(body).filter(|it| it.commands > 0 && !self.service.point.load.retries)
            {
                self.redirect_or_fail(member, batch.sequence);
            }
            return Ok(());
        }
        if head.kind == PING {
            return self.request(member, RequestPurpose::Ping, ABSENT_KEY, Access::StaleGet);
        }
        let probe = LeaderProbe::read(LeaderProbe::QUESTION, head);
        probe.iter().for_each(|probe| self.on_probe(probe.sequence));
        let is_open = |sequence| self.links[member].batches.get(&sequence) == Some(&elections);
        if let Some(probe) = probe {
            if entry == Some(member) && !is_open(probe.sequence) {
                self.tell(probe.head(LeaderProbe::CLAIM, NodeId(member as u32), 0));
            }
            return Ok(());
        }
        let Some(batch) = BatchHead::read(body).filter(|batch| !is_open(batch.sequence)) else { return Ok(()) };
        let (point, from, sequence) = (&self.service.point, NodeId(member as u32), batch.sequence);
        let mode = read_mode(head);
        let is_anywhere = match mode {
            Some(_) if self.service.read_preference != ReadPreference::Primary => true,
            Some(_) => point.reads.followers || point.reads.mode.is_anywhere(point.cluster.protocol),
            None => batch.commands > 0 && entry.is_some() && point.cluster.entry == EntryName::Forward,
        };
        if !is_anywhere && entry != Some(member) {
            self.tell(Request::Redirect { sequence, leader: entry.map(|entry| NodeId(entry as u32)) }.head(from));
            return Ok(());
        }
        if batch.commands == 0 {
            self.end_search(from, sequence);
            return Ok(());
        }
        self.links[member].batches.insert(sequence, elections);
        if !self.has_room(member) {
            let link = &mut self.links[member];
            link.forget_settled(settled(&batch));
            link.waiting.push_back(WaitingBatch { sequence, elections, head: *head, body: body.clone() });
            self.counts.throttled += 1;
            return Ok(());
        }
        let stream = MemberStream { endpoint: member, is_read: mode.is_some() };
        self.meter.route(sequence, stream, self.now);
        self.send_batch(member, stream, head, body)
    }

    /// Handles a command for a member that cannot be reached, if the client would not send it again.
    fn redirect_or_fail(&mut self, member: usize, sequence: u64) {
        match self.entry.0.filter(|&entry| self.links[entry].is_up) {
            Some(entry) => {
                let leader = Some(NodeId(entry as u32));
                self.tell(Request::Redirect { sequence, leader }.head(NodeId(member as u32)));
            }
            None => self.tell_error(member, sequence, ErrorAction::Fail, "no connection to a leader"),
        }
    }

    /// Returns the member that a read preference chooses for a read; `None` for any other frame, or if no such member serves.
    fn preferred_member(&self, head: &Head, body: &Payload, leader: Option<usize>) -> Option<usize> {
        let preference = self.service.read_preference;
        if preference == ReadPreference::Primary || read_mode(head).is_none() {
            return None;
        }
        let sequence = BatchHead::read(body)?.sequence;
        let is_fit = |&member: &usize| {
            self.links[member].is_up && (preference == ReadPreference::Nearest || Some(member) != leader)
        };
        let members: Vec<usize> = self.service.board.lock().serving().filter(is_fit).collect();
        members.get((sequence as usize).checked_rem(members.len())?).copied()
    }

    /// Asks the members for their status more often, if a fault may be the reason why a batch still waits. A slow system has none.
    fn on_probe(&mut self, sequence: u64) {
        let now = self.now;
        if self.probed.0 != sequence {
            self.probed = (sequence, now);
        }
        let usual_ns = self.quickest_ns.into_iter().flatten().max().unwrap_or_default();
        let is_overdue = now.saturating_since(self.probed.1) + MIN_WAIT_NS >= 2 * usual_ns;
        if self.service.may_have_fault() && is_overdue || self.service.entry().0.is_none() {
            self.service.hurry();
        }
    }

    /// Sends the command of a batch to a member, unless the load has stopped.
    fn send_batch(&mut self, member: usize, stream: MemberStream, head: &Head, body: &Payload) -> io::Result<()> {
        let (Some(batch), None) = (BatchHead::read(body), self.service.failed_at()) else { return Ok(()) };
        let mut commands = Commands::new(&batch, body);
        let command = commands.next_command().unwrap_or_default();
        let (key, access) = match (KvCommand::read(command), Swap::read(command)) {
            (Some(KvCommand::Put(key, value)), _) => (key, Access::Put(value, None)),
            (Some(KvCommand::Get(key) | KvCommand::Delete(key)), _) => {
                (key, if read_mode(head) == Some(ReadMode::Stale) { Access::StaleGet } else { Access::Get })
            }
            (None, Some(Swap { key, expected, value })) => (key, Access::Put(value, Some(expected))),
            (None, None) => return Err(io::Error::other("a system takes only commands with keys")),
        };
        let key = key.first_chunk().copied().map_or(0, u64::from_le_bytes);
        let key = self.number_of(key, !stream.is_read);
        let purpose = RequestPurpose::Batch(batch.sequence, stream);
        self.watch_for_failover()?;
        if stream.is_read || !self.is_unread(key) {
            return self.request(member, purpose, key, access);
        }
        self.request(member, purpose, key, Access::Get)?;
        self.links[member].open.get_mut(&self.next_id).expect("it was just sent").then =
            Some(Box::new((*head, body.clone())));
        Ok(())
    }

    /// Returns the number that a key of the load has in its name.
    fn number_of(&mut self, key: u64, is_write: bool) -> u64 {
        let Some(numbers) = &self.service.key_numbers else { return key };
        if let Some(&number) = self.key_numbers.get(key as usize).filter(|&&number| number != u32::MAX) {
            return number.into();
        }
        let number = numbers.lock().number(key, is_write);
        if let (..MAX_CACHED_KEYS, Ok(number)) = (key, u32::try_from(number)) {
            self.key_numbers.resize(self.key_numbers.len().max(key as usize + 1), u32::MAX);
            self.key_numbers[key as usize] = number;
        }
        number
    }

    /// Returns whether the guard allows another request on a link.
    fn has_room(&self, index: usize) -> bool {
        let max_open = self.service.guard.max_open();
        let is_within = if self.balancer.is_some() {
            // The leader sees the writes of all links. A stalled member must leave the others a part of the limit.
            let all: usize = self.links.iter().map(|link| link.batches.len()).sum();
            let reserved = if self.links.len() > 1 { max_open / 3 } else { 0 };
            all < max_open && self.links[index].batches.len() < max_open - reserved
        } else {
            self.links[index].open.len() < max_open
        };
        is_within && self.service.poll_queue_room(self.now)
    }

    /// Sends the batches that wait for a link, as far as it has room.
    fn send_waiting(&mut self, index: usize) -> io::Result<()> {
        while !self.links[index].waiting.is_empty() && self.has_room(index) {
            let link = &mut self.links[index];
            let Some(WaitingBatch { sequence, elections, head, body }) = link.waiting.pop_front() else { break };
            // After an election, another copy may have been answered or have taken its place.
            if link.batches.get(&sequence) == Some(&elections) {
                link.batches.remove(&sequence);
                self.take_at(index, &head, &body)?;
            }
        }
        Ok(())
    }

    /// Answers the client's search for the cluster, once the connections to all members that serve are open. The others count as
    /// closed.
    fn end_search(&mut self, from: NodeId, sequence: u64) {
        let board = self.service.board.lock();
        let is_awaited = |link: &MemberLink| !self.service.is_attached || board.members[link.member].status.serves;
        if self.links.iter().any(|link| !link.is_up && is_awaited(link)) {
            return;
        }
        drop(board);
        if self.balancer.is_none() {
            let closed = self.links.iter().filter(|link| !link.is_up);
            self.changes.extend(closed.map(|link| ConnectionChange::new(NodeId(link.member as u32), false)));
        }
        self.tell(Request::Applied { first: sequence, batches: 1, slot: Slot::ZERO }.head(from));
    }
}

impl MemberLink {
    /// Drops the oldest waiting batches if they are below `settled`, since the client no longer awaits those.
    fn forget_settled(&mut self, settled: u64) {
        let count = self.waiting.iter().take_while(|batch| batch.sequence < settled).count();
        for batch in self.waiting.drain(..count) {
            self.batches.remove(&batch.sequence);
        }
    }
}

const MAX_CACHED_KEYS: u64 = 1 << 20;

/// Returns the mode of a frame with a read; `None` for a write.
fn read_mode(head: &Head) -> Option<ReadMode> {
    if let Some(Request::Read { mode, .. }) = Request::read(head) { Some(mode) } else { None }
}

/// Returns the sequence below which a batch's client awaits no response.
fn settled(batch: &BatchHead) -> u64 {
    batch.sequence.saturating_sub(batch.unsettled.into())
}
