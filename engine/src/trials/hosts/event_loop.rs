//! The loop of a host's thread: it waits for frames or for the next event, and passes both to a [`Handler`].

use std::io;

use hdrhistogram::Histogram;
use quorumbench_protocols::{Frame, Nanos};
use quorumbench_transports::Transport;

use super::greeting;
use super::stage::{Hosted, LOOK_NS, Stage};

/// A host's work between two waits. It never blocks, and its clock is an argument.
pub(crate) trait Handler {
    /// Handles the frames in `inbox` and all events that are due, after a wait that was to end at `due`.
    fn handle(
        &mut self,
        clock: &impl Fn() -> Nanos,
        due: Nanos,
        inbox: &mut Vec<Frame>,
        transport: &mut dyn Transport,
    ) -> io::Result<()>;

    /// Returns the time of the next event; [`Nanos::NEVER`] between trials.
    fn next_at(&self) -> Nanos;

    /// Returns when a wait that begins at `now` must end.
    fn deadline(&self, now: Nanos) -> Nanos {
        self.next_at().min(now + LOOK_NS)
    }

    /// Returns how much later than due frames left the emulated links.
    fn into_lateness(self) -> Histogram<u64>;
}

/// Runs host `id` until the control stops it. Returns how much later than due frames left the emulated links.
pub(super) fn run(
    id: u32,
    mut handler: impl Handler,
    stage: &Stage<impl Hosted>,
    transport: &mut dyn Transport,
) -> io::Result<Histogram<u64>> {
    greeting::greet(id, stage, transport)?;
    let clock = stage.control.clock();
    let mut inbox = Vec::new();
    while !stage.control.stopped() {
        let due = handler.deadline(clock.now());
        transport.recv(due, &mut inbox)?;
        handler.handle(&|| clock.now(), due, &mut inbox, transport)?;
    }
    Ok(handler.into_lateness())
}
