//! Changes of membership. The leader takes each step as soon as the one before is committed.

use quorumbench_protocols::{Input, Nanos, Protocol};

use super::Node;
use crate::replica::machine::Machine;
use crate::replica::reconfiguration::{Reconfiguration, WantedVoters};

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Takes the next step towards the wanted voters, and returns whether the protocol accepted one. A leader that has
    /// removed itself `has_led` when the turn began.
    #[cold]
    pub(super) fn approach(&mut self, now: Nanos, wanted: WantedVoters, has_led: bool) -> bool {
        let Some((voters, learners)) = self.protocol.committed_members().filter(|_| has_led || self.leads()) else {
            return false;
        };
        let Some(change) = wanted.next_change(self.id, voters, learners) else {
            self.reconfiguration = Reconfiguration::Committed { voters, at: now };
            return false;
        };
        self.outbox.refused.clear();
        self.step(now, Input::Reconfigure(change));
        self.outbox.refused.is_empty()
    }
}
