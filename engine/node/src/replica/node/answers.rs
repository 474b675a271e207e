//! A node's messages to clients: answers, redirects and refusals.

use quorumbench_protocols::{Head, NodeId, Payload, Protocol, Recipients};

use super::Node;
use super::admission::Admission;
use super::service::Answer;
use crate::load::batch::BatchHead;
use crate::load::request::{Request, WindowLoad};
use crate::load::stubs::padded;
use crate::replica::machine::Machine;

impl<P: Protocol, M: Machine> Node<P, M> {
    pub(super) fn answer(&mut self) {
        if self.service.answers.is_empty() {
            return;
        }
        let commit_ns = self.service.admission.as_ref().map_or(0, Admission::commit_ns);
        let load = WindowLoad { commit_ns, waiting: self.service.waiting.len() as u64 };
        for Answer { client, first, batches, results } in self.service.answers.drain(..) {
            let head = Request::Applied { first, batches, slot: self.service.delivered }.head(self.id);
            let head = load.put_in(Head { group: self.group, ..head });
            let omitted = self.service.machine.omitted_in(&results);
            self.outbox.transmit(Recipients::One(client), head, padded(results, omitted));
        }
    }

    /// Redirects the clients of all waiting batches if this node does not lead.
    pub(super) fn redirect_waiting(&mut self) {
        if self.service.admission.is_none() || self.leads() {
            return;
        }
        self.timer.abandon(self.turn_start.0);
        self.shedding.iter_mut().for_each(|shedding| shedding.on_deposed());
        self.batching.iter_mut().for_each(|batching| batching.on_deposed());
        let early = self.service.admission.take().into_iter().flat_map(Admission::into_early);
        for batch in std::mem::take(&mut self.service.waiting).into_iter().chain(early) {
            self.redirect(&batch);
        }
    }

    /// Redirects a batch's client to the leader.
    pub(super) fn redirect(&mut self, batch: &Payload) {
        let Some(head) = BatchHead::read(batch) else { return };
        self.say(NodeId(head.client), Request::Redirect { sequence: head.sequence, leader: self.protocol.leader() });
    }

    /// Turns a batch away.
    pub(super) fn say_busy(&mut self, client: NodeId, sequence: u64) {
        self.stats.busy += 1;
        self.say(client, Request::Busy { sequence });
    }

    pub(super) fn say(&mut self, client: NodeId, request: Request) {
        let head = Head { group: self.group, ..request.head(self.id) };
        self.outbox.transmit(Recipients::One(client), head, Payload::EMPTY);
    }
}
