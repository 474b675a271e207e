//! Anti-entropy: two nodes compare what they know and send what is missing (Demers et al. 1987, section 1.3).
//!
//! The initiator sends a digest of what it knows. If updates are pulled, the partner sends those that the digest lacks.
//! It always ends with a list of the rumors that it wants in turn, which is empty unless updates are pushed. That list
//! tells the initiator that the contact is over and the next can begin.
//!
//! As a [backup](super::Backup) of rumors (section 1.5), the same exchange reaches nodes that a rumor missed, and those
//! that join when it is over.

use super::Gossip;
use super::config::{Exchange, Judging};
use super::message::{self, Known, Message};
use super::partners::choice;
use super::rumor::Rumor;
use crate::io::Outbox;
use crate::wire::{NodeId, Payload, Slot};

impl Gossip {
    /// Sends the digest of a backup if this is the node's cycle for it. Nodes take different cycles, by their ids.
    pub(super) fn back_up(&mut self, out: &mut Outbox) {
        if self.backup.is_some_and(|backup| (self.cycle + u64::from(self.config.id.0)).is_multiple_of(backup.every))
            && let Some(partner) = choice(&self.config, self.peers.as_deref()).draw(&[], |_| false, &mut self.prng)
        {
            self.contacts += 1;
            self.named += 1;
            self.compare_with(NodeId(partner), self.named, out);
        }
    }

    pub(super) fn compare_with(&self, partner: NodeId, contact: u64, out: &mut Outbox) {
        let known = self.rumors.iter().map(|(&number, rumor)| Known { number, is_fresh: rumor.since >= self.cycle });
        let lists_all = self.config.judging == Judging::Arrival || self.acts_at_once();
        let listed = known.filter(|known| !known.is_fresh || lists_all);
        self.say(Message::Digest { contact }, partner, message::digest(listed), out);
    }

    pub(super) fn on_digest(&self, from: NodeId, contact: u64, body: &Payload, out: &mut Outbox) {
        if self.direction().pulls() {
            let knew = |known: &Known| !known.is_fresh || self.config.judging == Judging::Arrival;
            self.send_all_but(message::read_digest(body).filter(knew), from, out);
        }
        let acts_on = |known: &Known| !known.is_fresh || self.acts_at_once();
        let offered = message::read_digest(body).filter(|known| self.direction().pushes() && acts_on(known));
        let wanted = message::wants(offered.map(|known| known.number).filter(|&number| self.is_missing(number)));
        self.say(Message::Want { contact }, from, wanted, out);
    }

    /// Sends all rumors that the node acts on and that are not `listed`. Both sequences ascend.
    fn send_all_but(&self, listed: impl Iterator<Item = Known>, to: NodeId, out: &mut Outbox) {
        let mut listed = listed.peekable();
        for (&number, rumor) in self.rumors.iter().filter(|(_, rumor)| self.acts_on(rumor)) {
            while listed.next_if(|known| known.number < number).is_some() {}
            if listed.peek().is_none_or(|known| known.number > number) {
                self.supply(to, number, rumor, true, out);
            }
        }
    }

    pub(super) fn on_want(&mut self, from: NodeId, contact: u64, body: &Payload, out: &mut Outbox) {
        for number in message::read_wants(body) {
            if let Some(rumor) = self.rumors.get(&number) {
                self.supply(from, number, rumor, false, out);
            }
        }
        self.conclude(from, contact, out);
    }

    pub(super) fn on_repair(&mut self, from: NodeId, number: Slot, body: &Payload, out: &mut Outbox) {
        self.learn(number, body, self.backup.is_some_and(|backup| backup.redistributes), Some(from), out);
    }

    fn direction(&self) -> Exchange {
        if self.backup.is_some() { Exchange::PushPull } else { self.config.exchange }
    }

    /// Sends an update that the partner lacks.
    fn supply(&self, to: NodeId, number: Slot, rumor: &Rumor, is_answer: bool, out: &mut Outbox) {
        if self.backup.is_some() {
            self.say(Message::Repair { number }, to, rumor.body.clone(), out);
        } else {
            self.tell(to, number, rumor, is_answer, out);
        }
    }
}
