//! A follower's reorder buffer for the frames of one leader.

use std::collections::BTreeMap;

use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{Frame, Nanos, PeerSet};

use super::envelope::Report;

#[derive(Debug)]
pub(super) struct Inbound {
    pub(super) epoch: u64,
    pub(super) heard_at: Nanos,
    /// True while the leader's connection is closed. Frames that relays still bring would make a dead leader look alive.
    pub(super) is_closed: bool,
    /// The next sequence number. Only its low 32 bits are those of the leader.
    next: u64,
    /// Frames that wait for earlier ones. The protocol's flow control bounds them.
    early: BTreeMap<u64, Frame>,
    mutant: Switch,
}

impl Inbound {
    pub(super) fn new(epoch: u64, first: u32, mutant: Switch) -> Self {
        Self { epoch, heard_at: Nanos::ZERO, is_closed: false, next: first.into(), early: BTreeMap::new(), mutant }
    }

    /// Adds the frames that are now in order to `inbox`. Drops a late or repeated one.
    pub(super) fn receive(&mut self, number: u32, frame: Frame, may_skip: bool, inbox: &mut Vec<Frame>) {
        // Serial number arithmetic (RFC 1982, section 3.2).
        let Ok(ahead) = u64::try_from(number.wrapping_sub(self.next as u32).cast_signed()) else { return };
        let number = self.next + ahead;
        if ahead > 0 && !may_skip {
            if self.mutant.is(Mutant::RL1) && frame.body.is_empty() {
                inbox.push(frame);
            } else {
                self.early.insert(number, frame);
            }
            return;
        }
        if self.early.is_empty() {
            self.next = number + 1;
            return inbox.push(frame);
        }
        self.early.insert(number, frame);
        while let Some(first) = self.early.first_entry()
            && *first.key() <= number.max(self.next)
        {
            self.next = first.key() + 1;
            inbox.push(first.remove());
        }
    }

    /// Frees the frames of a leader that is gone.
    pub(super) fn drop_early(&mut self) {
        self.early.clear();
    }

    pub(super) fn report(&self, closed: PeerSet) -> Report {
        Report { epoch: self.epoch, number: (self.next as u32).wrapping_sub(1), closed }
    }
}
