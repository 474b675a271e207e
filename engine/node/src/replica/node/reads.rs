//! Reads without the log. Batches of reads wait here until the protocol says which slot they must see, and until that slot
//! is delivered.
//!
//! A stale read must see everything its client has seen before, on any replica. A replica that is behind redirects it, as
//! `ZooKeeper`'s servers refuse clients that have seen more than they have: a follower may learn of a commit as late as the
//! next heartbeat, while the replica that told the client already has it.

use std::collections::VecDeque;

use quorumbench_protocols::{
    Frame, Head, Input, Nanos, NodeId, Protocol, ReadAnswer, ReadMode, ReadOutcome, Recipients, Slot,
};

use super::Node;
use super::budget::TurnBudget;
use crate::load::batch::{BatchHead, Commands};
use crate::load::bundle;
use crate::load::request::Request;
use crate::load::stubs::padded;
use crate::replica::machine::Machine;

/// Rounds of reads, oldest first. Batches of one mode that arrive in one turn form a round, for which the protocol is asked
/// once.
#[derive(Debug, Default)]
pub(super) struct ReadQueue {
    rounds: VecDeque<Round>,
    /// Batches in all rounds.
    waiting: usize,
    /// Rounds that the protocol has answered.
    answered: usize,
    /// The id of the last round. Ids are never reused: an answer to an old question must not be taken for one to a new
    /// question.
    last_id: u64,
    /// An empty list kept for its capacity.
    spare: Vec<Frame>,
    /// `None` unless the time of serving a read is known.
    pub(super) budget: Option<Box<TurnBudget>>,
    /// Batches that may be served, and wait for a turn that has time for them.
    ready: VecDeque<Frame>,
}

#[derive(Debug)]
struct Round {
    id: u64,
    mode: ReadMode,
    asked: bool,
    outcome: Option<ReadOutcome>,
    frames: Vec<Frame>,
}

/// The most batches of reads that may wait before clients are told "busy".
const MAX_WAITING: usize = 1 << 17;

impl ReadQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting == 0
    }

    pub(super) fn waits_for_cpu(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Queues a batch. Returns `false` if too many are waiting.
    fn push(&mut self, mode: ReadMode, frame: Frame) -> bool {
        if self.waiting >= MAX_WAITING {
            return false;
        }
        self.waiting += 1;
        let open = self.rounds.iter_mut().rev().take_while(|round| !round.asked).find(|round| round.mode == mode);
        if let Some(round) = open {
            round.frames.push(frame);
        } else {
            self.last_id += 1;
            let mut frames = std::mem::take(&mut self.spare);
            frames.push(frame);
            self.rounds.push_back(Round { id: self.last_id, mode, asked: false, outcome: None, frames });
        }
        true
    }

    /// Returns the next round that the protocol has not been asked about, and marks it as asked.
    #[inline]
    fn next_question(&mut self) -> Option<(u64, ReadMode)> {
        let round = self.rounds.iter_mut().rev().take_while(|round| !round.asked).last()?;
        round.asked = true;
        Some((round.id, round.mode))
    }

    /// Stores the protocol's answer. Answers for unknown rounds are ignored.
    fn answer(&mut self, answer: ReadAnswer) {
        if let Ok(index) = self.rounds.binary_search_by_key(&answer.id, |round| round.id) {
            self.answered += usize::from(self.rounds[index].outcome.replace(answer.outcome).is_none());
        }
    }

    /// Removes the first round that can be answered now that slots up to `delivered` are, with its outcome.
    #[inline]
    fn take_settled(&mut self, delivered: Slot) -> Option<(ReadOutcome, Vec<Frame>)> {
        let settled = |round: &Round| match round.outcome {
            Some(ReadOutcome::At(slot)) => slot <= delivered,
            Some(ReadOutcome::Refused) => true,
            None => false,
        };
        // With long round trips, thousands of rounds wait for a majority: they are searched only if one has been answered.
        let index = if self.answered > 0 { self.rounds.iter().position(settled)? } else { return None };
        let round = self.rounds.remove(index)?;
        self.answered -= 1;
        self.waiting -= round.frames.len();
        Some((round.outcome?, round.frames))
    }
}

impl ReadQueue {
    /// Returns whether a batch of reads waits here.
    pub(super) fn has(&self, client: NodeId, sequence: u64) -> bool {
        let mut frames = self.ready.iter().chain(self.rounds.iter().flat_map(|round| &round.frames));
        frames.any(|frame| {
            frame.head.from == client && BatchHead::read(&frame.body).is_some_and(|head| head.sequence == sequence)
        })
    }
}

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Queues a batch of reads, or tells its client "busy".
    pub(super) fn on_read(&mut self, mode: ReadMode, sequence: u64, frame: Frame) {
        let client = frame.head.from;
        if !self.reads.push(mode, frame) {
            self.say_busy(client, sequence);
        }
    }

    /// Asks the protocol once about all batches that arrived since the last question.
    pub(super) fn ask_reads(&mut self, now: Nanos) {
        while let Some((id, mode)) = self.reads.next_question() {
            self.step(now, Input::Read { id, mode });
        }
    }

    /// Serves the reads that are ready and redirects those that were refused.
    pub(super) fn answer_reads(&mut self) {
        for answer in self.outbox.reads.drain(..) {
            self.reads.answer(answer);
        }
        while !self.service.is_restoring()
            && let Some((outcome, mut frames)) = self.reads.take_settled(self.service.delivered)
        {
            for frame in frames.drain(..) {
                self.answer_read(outcome, frame);
            }
            self.reads.spare = frames;
        }
        if self.reads.waits_for_cpu() && !self.service.is_restoring() {
            self.serve_within_budget();
        }
    }

    fn answer_read(&mut self, outcome: ReadOutcome, frame: Frame) {
        let seen_less = |request| matches!(request, Request::Read { least, .. } if least <= self.service.delivered);
        match outcome {
            ReadOutcome::At(_) if Request::read(&frame.head).is_some_and(seen_less) => {
                if self.reads.budget.is_some() {
                    self.reads.ready.push_back(frame);
                } else {
                    self.serve(&frame);
                }
            }
            ReadOutcome::At(_) | ReadOutcome::Refused => self.redirect(&frame.body),
        }
    }

    #[inline(never)]
    fn serve_within_budget(&mut self) {
        self.reads.budget.iter_mut().for_each(|budget| budget.begin_turn());
        while let (Some(budget), Some(next)) = (&mut self.reads.budget, self.reads.ready.front())
            && budget.pay(bundle::commands(&next.body))
            && let Some(frame) = self.reads.ready.pop_front()
        {
            self.serve(&frame);
        }
    }

    fn serve(&mut self, frame: &Frame) {
        let Some(head) = BatchHead::read(&frame.body) else { return };
        self.service.machine.read(&head, Commands::new(&head, &frame.body), &mut self.service.results);
        let served = Request::Served { sequence: head.sequence, slot: self.service.delivered }.head(self.id);
        let served = Head { group: self.group, ..served };
        let omitted = self.service.machine.omitted_in(&self.service.results);
        let results = padded(self.service.results.split().freeze(), omitted);
        self.outbox.transmit(Recipients::One(frame.head.from), served, results);
        self.stats.reads += u64::from(head.commands);
    }
}

#[cfg(test)]
mod tests;
