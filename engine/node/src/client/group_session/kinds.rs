//! Records the reads and writes of a batch from a [`CommandStream`](crate::load::CommandStream) apart. All its values have one
//! size, so the lengths of the batch and of its answer give most counts without a look at any command.

use quorumbench_protocols::{Nanos, Payload};

use crate::client::flights::InFlightBatches;
use crate::load::batch::{BatchHead, Commands};
use crate::load::kv::{RESULT_OVERHEAD, Status};
use crate::load::outcomes::outcomes;
use crate::load::{CommandStream, KvCommand};
use crate::measure::{OutcomeCounts, Recorder};
use crate::settings::OperationKind::{self, Read, Write};

/// A batch that ends now.
pub(super) struct EndedBatch<'a> {
    pub(super) flights: &'a InFlightBatches,
    pub(super) group: u16,
    pub(super) sequence: u64,
    pub(super) value_bytes: usize,
    /// `None` if it is given up.
    pub(super) results: Option<&'a Payload>,
}

impl EndedBatch<'_> {
    #[inline(never)]
    pub(super) fn record(&self, now: Nanos, recorder: &mut Recorder) {
        let flight = self.flights.get(self.sequence);
        let commands = flight.commands as usize;
        let values = flight.body.len() - BatchHead::BYTES - commands * (BatchHead::PREFIX + CommandStream::KV_OVERHEAD);
        let writes = values.checked_div(self.value_bytes);
        let writes =
            writes.unwrap_or_else(|| kinds(&self.flights.body(self.sequence)).filter(|&kind| kind == Write).count());
        let reads = commands - writes;
        if let Some(results) = self.results {
            let found = results.len().saturating_sub(commands * RESULT_OVERHEAD).checked_div(self.value_bytes);
            let count = || outcomes(results).filter(|outcome| outcome.status == Status::Absent).count();
            let empty_reads = found.map_or_else(count, |found| reads.saturating_sub(found)) as u64;
            let counts = OutcomeCounts { reads: reads as u64, empty_reads, ..OutcomeCounts::default() };
            recorder.answered_in(self.group, flight.sent, commands as u64, counts);
        }
        let (rare, count) = if recorder.records(Read) { (Read, reads) } else { (Write, writes) };
        let mut record = |intended, count| recorder.took_as(rare, now, intended, count, self.results.is_none());
        match count {
            0 => {}
            _ if !self.flights.has_intended() => record(flight.sent, count as u64),
            _ if count == commands => self.flights.each_intended(self.sequence, record),
            _ => {
                let body = self.flights.body(self.sequence);
                let mut kinds = kinds(&body);
                self.flights.each_intended(self.sequence, |intended, count| {
                    if kinds.next() == Some(rare) {
                        record(intended, count);
                    }
                });
            }
        }
    }
}

/// Lists the kinds of the commands in a client's own batch, which is in one piece.
#[inline(always)]
fn kinds(body: &Payload) -> impl Iterator<Item = OperationKind> {
    let mut commands = Commands::new(&BatchHead { commands: u32::MAX, ..BatchHead::default() }, body);
    std::iter::from_fn(move || Some(if KvCommand::is_get(commands.next_in_piece()?) { Read } else { Write }))
}
