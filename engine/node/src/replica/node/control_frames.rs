//! Passes heartbeats and control frames between a node's protocol and its [`Control`](super::Control).

use quorumbench_protocols::{Head, Nanos, Protocol, Transmit};

use super::Node;
use crate::replica::machine::Machine;

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Moves the control frames of the last turn to the end of `transmits`.
    #[inline]
    pub fn take_control_frames(&mut self, transmits: &mut Vec<Transmit>) {
        if let Some(control) = self.control.as_mut().filter(|control| !control.transmits.is_empty()) {
            transmits.append(&mut control.transmits);
        }
    }

    /// Takes a heartbeat. `now` is the protocol's time.
    #[cold]
    pub(super) fn on_heartbeat(&mut self, now: Nanos, head: &Head) {
        if self.control.as_mut().is_some_and(|control| control.on_heartbeat(head, self.protocol.leadership())) {
            self.protocol.on_heartbeat(now, head.from);
        }
    }

    /// Sets the control frames apart at the end of a turn.
    #[inline]
    pub(super) fn collect_control_frames(&mut self) {
        let Some(control) = &mut self.control else { return };
        if control.has_heartbeats_due() {
            control.send_heartbeats(self.id, self.group, self.protocol.leadership());
        }
        if self.relaying.is_some() || control.takes_acknowledgements {
            let follows_leader = self.protocol.leader().is_some_and(|leader| leader != self.id);
            control.divert(&mut self.outbox.transmits, follows_leader);
        }
    }
}
