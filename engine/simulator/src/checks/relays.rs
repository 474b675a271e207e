//! Checks of the relay layer. Protocols repair disorder, and elections repair bad routes, so no other property sees its bugs.

use quorumbench_node::relays::Envelope;
use quorumbench_protocols::{Frame, Nanos, NodeId, Transmit};

use super::property;
use super::violation::Violation;

#[derive(Debug)]
pub(crate) struct RelayChecks {
    election_timeout_ns: u64,
    /// The channels by leader, and then by follower.
    channels: Vec<Vec<Channel>>,
    /// The local time of each node's last turn.
    last_turns: Vec<Nanos>,
}

#[derive(Clone, Debug, Default)]
struct Channel {
    /// The frames of the sender's protocol while it led.
    sent: Vec<Frame>,
    /// The number of these that the follower has got or missed since its start.
    passed: usize,
    /// The time for which the leader has run without hearing from the follower.
    silent_ns: u64,
}

impl RelayChecks {
    pub(crate) fn new(nodes: usize, election_timeout_ns: u64) -> Self {
        let channels = vec![vec![Channel::default(); nodes]; nodes];
        Self { election_timeout_ns, channels, last_turns: vec![Nanos::ZERO; nodes] }
    }

    /// Records whom a node hears in a turn.
    pub(crate) fn before_turn(&mut self, id: NodeId, now: Nanos, inbox: &[Frame]) {
        let last_turn = std::mem::replace(&mut self.last_turns[id.0 as usize], now);
        // A leader that runs takes turns more often, and one that pauses can hear nobody.
        let running_ns = now.saturating_since(last_turn).min(self.election_timeout_ns / 12);
        for (peer, channel) in (0..).map(NodeId).zip(&mut self.channels[id.0 as usize]) {
            let is_heard = inbox.iter().any(|frame| frame.head.from == peer);
            channel.silent_ns = if is_heard { 0 } else { channel.silent_ns + running_ns };
        }
    }

    /// Records that a node does not lead after its turn. Followers do not hear each other, so silence counts from an election.
    pub(crate) fn on_following(&mut self, id: NodeId) {
        self.channels[id.0 as usize].iter_mut().for_each(|channel| channel.silent_ns = 0);
    }

    /// Checks that the frames which a protocol got out of envelopes continue a subsequence of those sent to it.
    pub(crate) fn on_unwrapped(&mut self, id: NodeId, frames: &[Frame]) -> Result<(), Violation> {
        for Frame { head, body } in frames {
            let Channel { sent, passed, .. } = &mut self.channels[head.from.0 as usize][id.0 as usize];
            let is_same = |frame: &Frame| frame.head == *head && frame.body == *body;
            let Some(missed) = sent[*passed..].iter().position(is_same) else {
                let detail = if sent.iter().any(is_same) {
                    format!("{id} gets a frame of {} twice, or after a later one", head.from)
                } else {
                    format!("{id} gets a frame that {} never sent to it", head.from)
                };
                return Err(Violation::new(property::RELAYS_KEEP_ORDER, detail));
            };
            *passed += missed + 1;
        }
        Ok(())
    }

    /// Records the frames of a leader's protocol, and checks the routes of their envelopes.
    pub(crate) fn on_wrapped(
        &mut self,
        id: NodeId,
        frames: &[Transmit],
        wrapped: &[Transmit],
    ) -> Result<(), Violation> {
        let channels = &mut self.channels[id.0 as usize];
        for Transmit { to, head, body } in frames {
            to.iter().for_each(|to| channels[to.0 as usize].sent.push(Frame { head: *head, body: body.clone() }));
        }
        let is_silent = |node: &NodeId| channels[node.0 as usize].silent_ns >= self.election_timeout_ns;
        for Transmit { to, head, .. } in wrapped {
            if let Some(Envelope { origin, onward, .. }) = Envelope::read(head)
                && origin == id
                && !onward.is_empty()
                && let Some(silent) = to.iter().chain(onward.iter()).find(is_silent)
            {
                let detail =
                    format!("{id} has {silent} in its routes, and has not heard from it for an election timeout");
                return Err(Violation::new(property::SILENT_RELAYS_BYPASSED, detail));
            }
        }
        Ok(())
    }

    /// Records that a node has forgotten which frames it got.
    pub(crate) fn on_restart(&mut self, id: NodeId) {
        self.channels.iter_mut().for_each(|channels| channels[id.0 as usize].passed = 0);
    }
}
