//! Pings, by which a client finds a silent replica where no election would tell of it: a reader, or a home.

use quorumbench_protocols::{Nanos, NodeId, PeerSet};

/// The rounds of pings to the replicas of one consensus group.
#[derive(Debug, Default)]
pub(super) struct Liveness {
    /// Replicas that missed a round which another answered. They count as closed until they answer again.
    silent: PeerSet,
    /// Replicas that have not answered this round.
    awaited: PeerSet,
    /// Set once any replica has answered this round. Until then, the client itself may be the one that is cut off.
    is_answered: bool,
    ends_at: Nanos,
    /// Set from any echo until it is taken.
    has_echo: bool,
}

impl Liveness {
    /// Ends the round if it is over, and returns the replicas that fell silent in it.
    pub(super) fn end_round(&mut self, now: Nanos) -> Option<PeerSet> {
        if now < self.ends_at {
            return None;
        }
        let awaited = std::mem::take(&mut self.awaited);
        let lost = if std::mem::take(&mut self.is_answered) { awaited.minus(self.silent) } else { PeerSet::EMPTY };
        self.silent = self.silent | lost;
        Some(lost)
    }

    /// Begins a round with the `suspects` and the silent replicas, and returns them all.
    pub(super) fn begin_round(&mut self, suspects: PeerSet, ends_at: Nanos) -> PeerSet {
        self.awaited = suspects | self.silent;
        if !self.awaited.is_empty() {
            self.ends_at = ends_at;
        }
        self.awaited
    }

    /// Notes an echo, and returns whether its sender was silent.
    pub(super) fn on_echo(&mut self, from: NodeId) -> bool {
        self.has_echo = true;
        self.is_answered |= self.awaited.contains(from);
        let was_silent = self.silent.contains(from);
        self.forget(from);
        was_silent
    }

    /// Returns whether any replica has echoed since the last call.
    pub(super) fn take_echo(&mut self) -> bool {
        std::mem::take(&mut self.has_echo)
    }

    /// Notes an answer to a batch. Its sender lives, though its echo may wait behind a burst.
    #[inline]
    pub(super) fn on_answer(&mut self, from: NodeId) {
        self.awaited = self.awaited.without(from);
    }

    /// Stops watching a replica, whose connection says more.
    pub(super) fn forget(&mut self, replica: NodeId) {
        (self.silent, self.awaited) = (self.silent.without(replica), self.awaited.without(replica));
    }
}
