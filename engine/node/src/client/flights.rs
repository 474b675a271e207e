//! A client's batches in flight, in order of sequence.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use quorumbench_protocols::{Nanos, NodeId, Payload};

use crate::load::KvCommand;
use crate::load::batch::{BatchHead, Commands};
use crate::measure::{ClientTimes, Ending};

/// Batches from the first unanswered one on.
#[derive(Debug, Default)]
pub(super) struct InFlightBatches {
    batches: VecDeque<InFlightBatch>,
    /// The bytes of each burst in `batches`, with the sequence after its last batch.
    bursts: VecDeque<(u64, Bytes)>,
    /// The sequence of the first batch kept. Every earlier one was answered or given up.
    settled: u64,
    /// Intended times of an open loop's commands in `batches`, in order.
    intended: VecDeque<Nanos>,
    /// The index of the first entry of `intended`, counted over all commands of the client.
    intended_from: u64,
}

/// A batch in flight, or answered and waiting for earlier ones.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct InFlightBatch {
    pub(super) body: Body,
    pub(super) commands: u32,
    /// The batch consists of reads that are answered without the log.
    pub(super) reads: bool,
    pub(super) answered: bool,
    /// The batch waits for room in the send window, and no copy has left yet.
    pub(super) is_held: bool,
    /// The recipient of the last copy.
    pub(super) to: NodeId,
    /// The time at which the first copy was sent.
    pub(super) sent: Nanos,
    /// The time before sending in which the batch was held back to keep its distance from the last one.
    pub(super) held_ns: u64,
    /// The time at which the batch is sent again.
    pub(super) retry_at: Nanos,
    pub(super) redirects: u8,
    /// The last copy was refused, so it will not be executed.
    pub(super) refused: bool,
    /// The number of copies that were refused.
    pub(super) refusals: u8,
    /// The number of errors with which a system has answered it.
    pub(super) errors: u8,
    pub(super) copies: Copies,
    /// The index of the first command, counted over all commands of the client.
    first_command: u64,
}

/// The bytes of a batch in flight.
#[derive(Debug)]
pub(super) enum Body {
    Own(Payload),
    /// A part of its burst's bytes. A `Bytes` of its own would cost two atomic operations, and is rarely needed.
    InBurst(Range<usize>),
}

/// Consecutive batches that were sent together and answered together.
pub(super) struct Answered {
    pub(super) sequences: Range<u64>,
    pub(super) sent: Nanos,
    /// The commands in all of them.
    pub(super) commands: u64,
}

/// The copies sent of a batch, without redirects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copies {
    One,
    /// Sent again after every earlier copy was refused.
    More,
    /// Sent again after an earlier copy was neither answered nor refused in time: that copy may have been executed.
    Unknown,
}

impl Body {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Own(body) => body.len(),
            Self::InBurst(range) => range.len(),
        }
    }
}

impl InFlightBatch {
    /// Creates a batch that is sent now.
    pub(super) fn new(body: Body, commands: u32, reads: bool, sent: Nanos, retry_at: Nanos) -> Self {
        Self {
            body,
            commands,
            reads,
            answered: false,
            is_held: false,
            to: NodeId(0),
            sent,
            held_ns: 0,
            retry_at,
            redirects: 0,
            refused: false,
            refusals: 0,
            errors: 0,
            copies: Copies::One,
            first_command: 0,
        }
    }

    /// Returns whether only the leader can answer the batch, if replicas answer reads `anywhere` or not.
    pub(super) fn needs_leader(&self, anywhere: bool) -> bool {
        !(anywhere && self.reads)
    }
}

impl InFlightBatches {
    #[inline]
    pub(super) fn push(&mut self, flight: InFlightBatch) {
        let first_command = self.intended_from + self.intended.len() as u64;
        self.batches.push_back(InFlightBatch { first_command, ..flight });
    }

    /// Adds a burst of batches, which leave together with the last batch and have as many commands. Each ends at one of `ends`.
    #[inline]
    pub(super) fn repeat_last(&mut self, bytes: Bytes, ends: &[usize], have_intended_times: bool) {
        let Some(&InFlightBatch { commands, to, sent, retry_at, .. }) = self.batches.back() else { return };
        let step = if have_intended_times { u64::from(commands) } else { 0 };
        let mut next_command = self.intended_from + self.intended.len() as u64;
        let mut start = 0;
        self.batches.extend(ends.iter().map(move |&end| {
            let body = Body::InBurst(std::mem::replace(&mut start, end)..end);
            let first_command = next_command;
            next_command += step;
            InFlightBatch { to, first_command, ..InFlightBatch::new(body, commands, false, sent, retry_at) }
        }));
        self.bursts.push_back((self.next_sequence(), bytes));
    }

    /// Marks the first of these batches as answered, and those directly after it that were sent with it. Returns `None` if it is
    /// not in flight, or if `reads` is not its kind.
    #[inline]
    pub(super) fn answer(&mut self, sequences: &Range<u64>, reads: bool) -> Option<Answered> {
        let start = sequences.start.checked_sub(self.settled)? as usize;
        let InFlightBatch { sent, commands, .. } = *self.batches.get(start)?;
        let end = self.batches.len().min((sequences.end - self.settled) as usize);
        let mut batches = 0;
        for flight in self.batches.range_mut(start..end) {
            if flight.answered || (flight.sent, flight.commands, flight.reads) != (sent, commands, reads) {
                break;
            }
            flight.answered = true;
            batches += 1;
        }
        let sequences = sequences.start..sequences.start + batches;
        (batches > 0).then_some(Answered { sequences, sent, commands: batches * u64::from(commands) })
    }

    /// Adds the intended times of an open loop's commands in the last batches.
    pub(super) fn add_intended(&mut self, intended: impl Iterator<Item = Nanos>) {
        self.intended.extend(intended);
    }

    /// Returns whether commands have intended times of their own, as in an open loop.
    pub(super) fn has_intended(&self) -> bool {
        !self.intended.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The sequence below which every batch was answered or given up.
    pub(super) fn settled(&self) -> u64 {
        self.settled
    }

    /// The sequence of the next batch.
    pub(super) fn next_sequence(&self) -> u64 {
        self.settled + self.batches.len() as u64
    }

    /// The batch of a sequence that is sent and not settled.
    #[inline]
    pub(super) fn get(&self, sequence: u64) -> &InFlightBatch {
        &self.batches[(sequence - self.settled) as usize]
    }

    /// The bytes of a batch that is sent and not settled.
    pub(super) fn body(&self, sequence: u64) -> Cow<'_, Payload> {
        match &self.get(sequence).body {
            Body::Own(body) => Cow::Borrowed(body),
            Body::InBurst(range) => {
                let (_, bytes) = &self.bursts[self.bursts.partition_point(|&(end, _)| end <= sequence)];
                Cow::Owned(bytes.slice(range.clone()).into())
            }
        }
    }

    /// Describes how a batch ends that is sent and not settled.
    pub(super) fn ending(&self, sequence: u64) -> Ending {
        let InFlightBatch { answered, refusals, .. } = *self.get(sequence);
        let body = self.body(sequence);
        Ending { answered, refused: refusals > 0, writes: has_any(&body, false), reads: has_any(&body, true) }
    }

    /// The batch of this sequence, unless it is settled or was never sent.
    pub(super) fn get_mut(&mut self, sequence: u64) -> Option<&mut InFlightBatch> {
        self.batches.get_mut(sequence.checked_sub(self.settled)? as usize)
    }

    /// Lists the batches that have left and are not answered, with their sequences.
    pub(super) fn unanswered(&self) -> impl Iterator<Item = (u64, &InFlightBatch)> {
        (self.settled..).zip(&self.batches).filter(|(_, flight)| !flight.answered && !flight.is_held)
    }

    /// The first batch, with the intended time of its first command.
    pub(super) fn oldest(&self) -> Option<(&InFlightBatch, Nanos)> {
        self.batches.front().map(|flight| (flight, self.intended.front().copied().unwrap_or(flight.sent)))
    }

    /// Drops answered batches, up to the first unanswered one.
    pub(super) fn forget_settled(&mut self) {
        let answered = self.batches.iter().take_while(|flight| flight.answered).count();
        if answered == 0 {
            return;
        }
        self.batches.drain(..answered);
        self.settled += answered as u64;
        while self.bursts.front().is_some_and(|&(end, _)| end <= self.settled) {
            self.bursts.pop_front();
        }
        let first = self.batches.front().map_or(u64::MAX, |flight| flight.first_command);
        while self.intended_from < first && self.intended.pop_front().is_some() {
            self.intended_from += 1;
        }
    }

    /// Returns the times of a batch that ends now.
    #[inline(never)]
    pub(super) fn times(&self, sequence: u64, now: Nanos) -> ClientTimes {
        let InFlightBatch { commands, reads, sent, copies, redirects, .. } = *self.get(sequence);
        let mut lag_ns = 0;
        self.each_intended(sequence, |intended, commands| lag_ns += sent.saturating_since(intended) * commands);
        ClientTimes {
            commands,
            lag_ns: lag_ns / u64::from(commands),
            service_ns: now.saturating_since(sent),
            is_logged: !reads,
            is_resent: copies != Copies::One || redirects > 0,
        }
    }

    /// Calls `show` with each intended time in a batch and the number of its commands. In a closed loop without a linger,
    /// commands are intended when they are sent.
    pub(super) fn each_intended(&self, sequence: u64, mut show: impl FnMut(Nanos, u64)) {
        let flight = self.get(sequence);
        let first = (flight.first_command - self.intended_from) as usize;
        let last = first + flight.commands as usize;
        if self.intended.len() < last {
            show(flight.sent, flight.commands.into());
        } else {
            self.intended.range(first..last).for_each(|&intended| show(intended, 1));
        }
    }
}

/// Returns whether a batch has any read, or any write.
fn has_any(batch: &Payload, read: bool) -> bool {
    let Some(head) = BatchHead::read(batch) else { return false };
    let mut commands = Commands::new(&head, batch);
    std::iter::from_fn(|| commands.next_command().map(KvCommand::is_get)).any(|is_read| is_read == read)
}
