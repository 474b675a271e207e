//! Finds out when messages between two nodes were lost.
//!
//! The library expects sessions as in TCP: it sends no entry twice, unless both ends are told that their connection was broken.
//! Transports also drop frames on a living connection. So each message has a number, and a gap counts as a reconnection.

use crate::links::Notes;

/// The count of the messages to and from one peer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Session {
    sent: u64,
    /// Gaps seen in the peer's messages.
    gaps: u64,
    /// The notes of the peer's last message.
    last: Option<Notes>,
    /// Set while the transport has no connection to the peer, as after a restart.
    pub(super) is_closed: bool,
}

impl Session {
    pub(super) fn new(is_closed: bool) -> Self {
        Self { is_closed, ..Self::default() }
    }

    /// Returns the notes of the next message: its number, and the gaps that this node has seen.
    pub(super) fn on_send(&mut self) -> Notes {
        self.sent += 1;
        [self.sent, self.gaps]
    }

    /// Takes the notes of a message. Returns whether one was lost since the last, in either direction. A node that has just
    /// started is synchronized anyway.
    pub(super) fn on_receive(&mut self, [number, gaps]: Notes) -> bool {
        let Some([last_number, last_gaps]) = self.last.replace([number, gaps]).filter(|_| number != 1) else {
            return false;
        };
        let has_gap = number.wrapping_sub(last_number) != 1;
        self.gaps += u64::from(has_gap);
        has_gap || gaps != last_gaps
    }
}
