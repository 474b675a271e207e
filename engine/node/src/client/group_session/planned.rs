//! The operations of a [`Planner`](crate::load::planner::Planner) on their way through a session. A read-modify-write takes several commands, and is timed from
//! when it was due until the last answer.

use std::collections::VecDeque;

use bytes::BytesMut;
use quorumbench_protocols::{Nanos, Payload};
use rustc_hash::FxHashMap;

use super::GroupSession;
use crate::client::{Shared, Stage};
use crate::load::batch::BatchHead;
use crate::load::command::Verb;
use crate::load::kv::Status;
use crate::load::outcomes::outcomes;
use crate::load::planner::Operation;
use crate::measure::{OutcomeCounts, Recorder};

/// The operations of a session.
#[derive(Debug, Default)]
pub(super) struct Planned {
    /// Operations whose intended times are due in the session, in the same order.
    due: VecDeque<Progress>,
    /// The number of them whose next command is a read.
    due_reads: usize,
    /// Operations of each batch in flight, by its sequence.
    sent: FxHashMap<u64, Vec<Progress>>,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    operation: Operation,
    intended: Nanos,
    /// `None` until its first command is sent.
    start: Option<Start>,
}

#[derive(Clone, Copy, Debug)]
struct Start {
    sent: Nanos,
    held_ns: u64,
}

impl GroupSession {
    /// Adds due operations, each with its intended time.
    pub(in crate::client) fn take_planned(&mut self, now: Nanos, due: impl Iterator<Item = (Operation, Nanos)>) {
        due.for_each(|(operation, intended)| self.add_due(now, Progress { operation, intended, start: None }));
    }

    /// Sends the first due operations that can share a batch. Returns whether it has passed over any that may leave too.
    pub(in crate::client) fn send_planned(&mut self, now: Nanos, chunk: &mut BytesMut, shared: &mut Shared) -> bool {
        // Reads beside the log need only the CPU, of the resources for which writes are spaced.
        let overtakes = self.has_due_reads(shared) && self.due.len() < shared.full_batch && now < self.spaced_until();
        let (reads, mut batch, has_passed) = self.next_planned(overtakes, shared);
        let Some(planner) = &shared.planner else { return false };
        let sequence = self.flights.next_sequence();
        let mut writer = self.begin_batch(chunk, reads, &shared.options);
        for progress in &mut batch {
            let command = planner.command(progress.operation);
            progress.operation.command = command;
            self.commands.add_drawn(&command, &mut writer);
            self.trace.iter_mut().for_each(|trace| trace.commands.script.push_back(command));
        }
        self.send(now, (writer.finish_padded(), batch.len() as u32, reads), shared);
        let start = Start { sent: now, held_ns: self.flights.get(sequence).held_ns };
        let begun = batch.iter_mut().filter(|it| it.start.is_none()).map(|it| it.start = Some(start)).count();
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.sent(now, begun as u64);
        }
        self.planned.due_reads -= batch.iter().filter(|it| it.is_read()).count();
        self.planned.sent.insert(sequence, batch);
        has_passed && !overtakes
    }

    /// Returns whether planned reads are due that bypass the log.
    pub(super) fn has_due_reads(&self, shared: &Shared) -> bool {
        self.planned.due_reads > 0 && shared.options.reads.is_some()
    }

    /// Records the operations that an answer ends, and makes the next commands of the others due.
    pub(super) fn on_planned_answer(&mut self, now: Nanos, sequence: u64, results: &Payload, shared: &mut Shared) {
        let (Some(planner), Stage::Loading { recorder, window, .. }) = (&mut shared.planner, &mut shared.stage) else {
            return;
        };
        let batch = self.planned.sent.remove(&sequence).unwrap_or_default();
        let (mut outcomes, mut counts, mut ended) = (outcomes(results), OutcomeCounts::default(), 0);
        for progress in &batch {
            let outcome = outcomes.next().unwrap_or_default();
            counts.reads += u64::from(progress.is_read());
            counts.empty_reads += u64::from(outcome.status == Status::Absent);
            counts.swaps += u64::from(matches!(progress.operation.command.verb, Verb::Swap(_)));
            counts.conflicts += u64::from(outcome.status == Status::Conflict);
            let next = planner.on_outcome(progress.operation, outcome);
            if shared.timeout.is_some_and(|timeout| now > progress.intended + timeout.as_nanos() as u64) {
                progress.give_up(now, recorder);
            } else if let Some(operation) = next {
                shared.in_flight += 1;
                self.add_due(now, Progress { operation, ..*progress });
            } else {
                progress.end(now, recorder);
                ended += 1;
            }
        }
        let flight = self.flights.get(sequence);
        recorder.answered_in(self.group, flight.sent, ended.into(), counts);
        if shared.keeps_fates {
            recorder.ended(now, shared.options.id, flight.sent, ended, self.flights.ending(sequence));
        }
        let id = self.id_of(sequence, &shared.options);
        // The stages of a batch explain only an operation with one command.
        if recorder.samples.takes(id) && batch.iter().all(|it| it.start.is_some_and(|start| start.sent == flight.sent))
        {
            recorder.samples.add_within(*window, now, id, self.flights.times(sequence, now));
        }
    }

    pub(super) fn give_up_planned(&mut self, now: Nanos, sequence: u64, recorder: &mut Recorder) {
        self.planned.sent.remove(&sequence).iter().flatten().for_each(|progress| progress.give_up(now, recorder));
    }

    pub(super) fn shed_planned(&mut self, now: Nanos, sequence: u64, recorder: &mut Recorder) {
        for progress in self.planned.sent.remove(&sequence).unwrap_or_default() {
            recorder.shed(now, progress.intended, progress.start.map_or(now, |start| start.sent), 1);
        }
    }

    /// Gives up the commands that are due.
    pub(in crate::client) fn give_up_due(&self, now: Nanos, recorder: &mut Recorder) {
        self.planned.due.iter().for_each(|progress| progress.give_up(now, recorder));
        self.due.iter().skip(self.planned.due.len()).for_each(|&intended| recorder.gave_up_undrawn(now, intended, 1));
    }

    fn add_due(&mut self, now: Nanos, progress: Progress) {
        self.take_due(now, std::iter::once(progress.intended));
        self.planned.due_reads += usize::from(progress.is_read());
        self.planned.due.push_back(progress);
    }

    /// Takes the operations of the next batch, and moves their intended times to the front. Returns whether they are reads beside
    /// the log, the operations, and whether others were passed over.
    fn next_planned(&mut self, reads_first: bool, Shared { options, .. }: &Shared) -> (bool, Vec<Progress>, bool) {
        let is_apart = |it: &Progress| options.reads.is_some() && it.is_read();
        let due = &mut self.planned.due;
        let reads = reads_first || due.front().is_some_and(is_apart);
        let most = due.len().min(options.batch_commands);
        let (mut batch, mut passed, mut bytes) = (Vec::with_capacity(most), Vec::new(), BatchHead::BYTES);
        for &next in due.range(..most) {
            if is_apart(&next) != reads {
                passed.push(next);
                continue;
            }
            bytes += next.operation.bytes();
            if bytes > options.batch_bytes && !batch.is_empty() {
                break;
            }
            batch.push(next);
        }
        due.drain(..batch.len() + passed.len());
        passed.iter().rev().for_each(|&progress| due.push_front(progress));
        self.due.iter_mut().zip(batch.iter().chain(&passed)).for_each(|(time, progress)| *time = progress.intended);
        (reads, batch, !passed.is_empty())
    }
}

impl Progress {
    fn is_read(&self) -> bool {
        self.operation.command.verb == Verb::Get
    }

    fn end(&self, now: Nanos, recorder: &mut Recorder) {
        let Start { sent, held_ns } = self.start.expect("an answered command was sent");
        recorder.answered(now, sent, 1);
        recorder.took_held(now, self.intended, sent, held_ns, 1);
        recorder.took_as(self.operation.kind, now, self.intended, 1, false);
    }

    fn give_up(&self, now: Nanos, recorder: &mut Recorder) {
        recorder.abandoned(now, self.start.is_some().into());
        recorder.gave_up(now, self.intended, self.start.map_or(now, |start| start.sent), 1);
        recorder.took_as(self.operation.kind, now, self.intended, 1, true);
    }
}
