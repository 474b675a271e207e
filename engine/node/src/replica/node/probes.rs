//! A replica's side of the [search for a leader](crate::load::probe).

use quorumbench_protocols::{Head, NodeId, Payload, Protocol, Recipients};

use super::Node;
use crate::load::probe::{Inquiry, LeaderProbe, PING};
use crate::replica::machine::Machine;

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Keeps a client's question, or echoes its ping. Any other frame is malformed.
    #[cold]
    pub(super) fn on_probe(&mut self, head: &Head) {
        if let Some(probe) = LeaderProbe::read(LeaderProbe::QUESTION, head) {
            self.probes.insert(head.from, probe);
        } else if head.kind == PING {
            let echo = Inquiry::echo(head, self.id, |inquiry| self.has(head.from, inquiry));
            self.outbox.transmit(Recipients::One(head.from), echo, Payload::EMPTY);
        } else {
            self.stats.malformed += 1;
        }
    }

    /// Answers the questions of clients. Call it only while this node leads.
    #[cold]
    pub(super) fn claim(&mut self) {
        for (client, probe) in std::mem::take(&mut self.probes) {
            if self.service.delivered >= probe.least && !self.is_working_on(client, probe.sequence) {
                let head = LeaderProbe { least: self.service.delivered, ..probe }.head(
                    LeaderProbe::CLAIM,
                    self.id,
                    self.group,
                );
                self.outbox.transmit(Recipients::One(client), head, Payload::EMPTY);
            }
        }
    }

    /// Returns whether a batch will get a response without a further copy. One of this turn leaves after the echo.
    fn has(&self, client: NodeId, Inquiry { sequence, is_of_reads, .. }: Inquiry) -> bool {
        if is_of_reads {
            return self.reads.has(client, sequence);
        }
        let mut answers = self.service.answers.iter().filter(|answer| answer.client == client);
        self.is_working_on(client, sequence)
            || answers.any(|answer| (answer.first..answer.first + answer.batches).contains(&sequence))
    }

    fn is_working_on(&self, client: NodeId, sequence: u64) -> bool {
        let is_taken = self.service.admission.as_ref().is_some_and(|taken| taken.has_taken(client.0, sequence));
        is_taken && self.service.sessions.is_new(client.0, sequence)
    }
}
