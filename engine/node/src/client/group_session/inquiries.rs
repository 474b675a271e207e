//! Evidence of a loss where the probes for a leader give none: for reads beside the log, and for all batches of a cluster without a
//! leader. The client [asks](Inquiry) each replica about the oldest batch that is overdue there.

use quorumbench_protocols::{Nanos, NodeId, Payload, PeerSet, Recipients, Transmit};

use super::GroupSession;
use crate::client::Shared;
use crate::client::flights::InFlightBatch;
use crate::load::probe::Inquiry;

impl GroupSession {
    /// Asks about the batches that have waited for `usual_wait_ns`.
    pub(super) fn inquire(&mut self, now: Nanos, usual_wait_ns: u64, shared: &mut Shared) {
        let has_home = self.route.home.is_some();
        if !has_home && shared.options.reads.is_none() {
            return;
        }
        let overdue = self.flights.unanswered().take_while(|(_, flight)| now >= flight.sent + usual_wait_ns);
        let mut asked = PeerSet::EMPTY;
        for (sequence, flight) in overdue.filter(|(_, flight)| (has_home || flight.reads) && !flight.refused) {
            if !asked.contains(flight.to) {
                asked = asked.with(flight.to);
                let inquiry = Inquiry { sequence, sent: now, is_of_reads: flight.reads, is_lacking: false };
                let head = inquiry.head(shared.options.id, self.group);
                shared.transmits.push(Transmit { to: Recipients::One(flight.to), head, body: Payload::EMPTY });
            }
        }
    }

    /// Resends all that a replica got before an inquiry, if it lacks the oldest of those batches.
    pub(super) fn on_inquiry_echo(&mut self, now: Nanos, from: NodeId, inquiry: Inquiry, shared: &mut Shared) {
        let waits_there = |flight: &InFlightBatch| !flight.answered && !flight.refused && flight.to == from;
        let is_open = self.flights.get_mut(inquiry.sequence).is_some_and(|flight| waits_there(flight));
        self.holders =
            if is_open && !inquiry.is_lacking { self.holders.with(from) } else { self.holders.without(from) };
        // An inquiry from before the last copies says nothing about them.
        if is_open && inquiry.is_lacking && inquiry.sent > self.resent_at {
            let has_home = self.route.home.is_some();
            let is_lost = |flight: &InFlightBatch| {
                waits_there(flight) && (has_home || flight.reads) && flight.sent < inquiry.sent
            };
            self.resend_all(now, is_lost, shared);
        }
    }
}
