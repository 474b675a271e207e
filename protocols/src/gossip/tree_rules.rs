//! The rules of Plumtree, apart from how links and messages are stored: Leitão, Pereira, Rodrigues, *Epidemic Broadcast
//! Trees* (SRDS 2007), algorithms 1 and 2. Single nodes and whole populations both follow them.

/// A message about an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TreeMessage {
    /// The update itself.
    Update,
    /// The sender had the update already.
    Prune,
    /// The sender has the update.
    IHave,
    /// The sender asks for the update.
    Graft,
}

/// A node's reaction to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    /// Sends the update over its other eager links, and announces it over the lazy ones.
    Forward,
    /// Answers with PRUNE.
    Prune,
    /// Waits for the update: see [`Missing`].
    Wait,
    /// Answers with the update.
    Resend,
}

impl TreeMessage {
    /// Returns whether the link to the sender becomes lazy or eager, at a node that `knew` the update or not; `None` if it
    /// stays as it is.
    pub const fn makes_lazy(self, knew: bool) -> Option<bool> {
        match self {
            Self::Update => Some(knew),
            Self::Prune => Some(true),
            Self::IHave => None,
            Self::Graft => Some(false),
        }
    }

    /// Returns the reaction of a node that `knew` the update or not.
    pub const fn reaction(self, knew: bool) -> Option<Reaction> {
        match (self, knew) {
            (Self::Update, false) => Some(Reaction::Forward),
            (Self::Update, true) => Some(Reaction::Prune),
            (Self::IHave, false) => Some(Reaction::Wait),
            (Self::Graft, true) => Some(Reaction::Resend),
            (Self::Prune, _) | (Self::IHave, true) | (Self::Graft, false) => None,
        }
    }
}

/// An update that was announced to a node and has not arrived.
#[derive(Clone, Debug, Default)]
pub struct Missing {
    /// Peers that announced it and were not asked yet, in order.
    announcers: Vec<u32>,
    /// The cycle at whose start the timer ends, if it runs.
    timer: Option<u64>,
}

impl Missing {
    /// Records an IHAVE, and starts a timer that ends in cycle `until`, unless one runs.
    pub fn on_announcement(&mut self, from: u32, until: u64) {
        self.announcers.push(from);
        self.timer.get_or_insert(until);
    }

    /// Returns the peer to send GRAFT if the timer has ended, and restarts it for the answer. Nodes that are no longer peers
    /// are skipped (`NeighborDown`).
    pub fn graft(&mut self, cycle: u64, is_peer: impl Fn(u32) -> bool) -> Option<u32> {
        self.timer.take_if(|end| *end <= cycle)?;
        while !self.announcers.is_empty() {
            let peer = self.announcers.remove(0);
            if is_peer(peer) {
                self.timer = Some(cycle + ROUND_TRIP);
                return Some(peer);
            }
        }
        None
    }

    /// Forgets all announcements, and stops the timer.
    pub fn clear(&mut self) {
        self.announcers.clear();
        self.timer = None;
    }

    /// Returns whether the timer runs.
    pub const fn is_waiting(&self) -> bool {
        self.timer.is_some()
    }
}

/// Cycles that a graft and its answer take: the second timer (section 3.6).
const ROUND_TRIP: u64 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_3_6_announcers_that_are_still_peers_are_asked_a_round_trip_apart() {
        let mut missing = Missing::default();
        [(7, 2), (8, 3), (9, 4)].into_iter().for_each(|(from, until)| missing.on_announcement(from, until));
        let asked = [1, 2, 3, 4, 5, 6].map(|cycle| missing.graft(cycle, |peer| peer != 8));
        assert_eq!(asked, [None, Some(7), None, Some(9), None, None]);
        assert!(!missing.is_waiting());
    }
}
