//! Batches that get an error: from a system, or from a client that does not retry.

use quorumbench_protocols::{Nanos, Payload};

use super::GroupSession;
use crate::client::{Shared, Stage};
use crate::load::error_reply::{ErrorAction, ErrorReply};

impl GroupSession {
    #[cold]
    pub(super) fn on_error(&mut self, now: Nanos, error: ErrorReply, text: &Payload, shared: &mut Shared) {
        let ErrorReply { sequence, action } = error;
        let Some(flight) = self.flights.get_mut(sequence).filter(|flight| !flight.answered) else { return };
        let text = text.pieces().concat();
        let text = String::from_utf8_lossy(&text);
        match action {
            ErrorAction::Fail => self.fail(now, sequence, &text, shared),
            ErrorAction::Count => {
                flight.errors = flight.errors.saturating_add(1);
                let nth = Some(flight.errors);
                self.record_error(now, sequence, &text, nth, shared);
            }
            ErrorAction::Resend => {
                self.send_again(now, sequence, false, shared);
                shared.retry_by(self.retries.next_at());
            }
        }
    }

    /// Gives up a batch that is to be sent again, if the client does not retry. Returns whether it has done so.
    pub(super) fn fails_without_retry(&mut self, now: Nanos, sequence: u64, text: &str, shared: &mut Shared) -> bool {
        // The search for the cluster has no commands.
        let fails = !shared.retries && self.flights.get_mut(sequence).is_some_and(|it| !it.answered && it.commands > 0);
        if fails {
            self.fail(now, sequence, text, shared);
        }
        fails
    }

    fn fail(&mut self, now: Nanos, sequence: u64, text: &str, shared: &mut Shared) {
        self.record_error(now, sequence, text, None, shared);
        self.give_up_batch(now, sequence, shared);
        self.forget_settled();
    }

    fn record_error(&self, now: Nanos, sequence: u64, text: &str, nth: Option<u8>, shared: &mut Shared) {
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            self.flights.each_intended(sequence, |due, commands| recorder.got_error(now, due, commands, text, nth));
        }
    }
}
