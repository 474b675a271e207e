//! Forwarding: a follower passes its clients' batches to the leader, and the answers back (Ongaro's thesis, section 6.2).
//!
//! A forwarded frame is the original one with its client in the head's last word. The follower keeps nothing: if a frame is
//! lost, the client resends its batch. A batch is forwarded once at most, so that none goes round in a circle.

use std::collections::BTreeMap;

use quorumbench_protocols::{Frame, Head, NodeId, Outbox, Payload, Recipients, Transmit};

use crate::load::probe::{LeaderProbe, PING};
use crate::load::request::Request;

/// Both ends of forwarding on one node.
#[derive(Debug)]
pub(super) struct Forwarding {
    id: NodeId,
    /// The follower through which each client's last batch came.
    routes: BTreeMap<NodeId, NodeId>,
}

impl Forwarding {
    pub(super) fn new(id: NodeId) -> Self {
        Self { id, routes: BTreeMap::new() }
    }

    /// Passes a frame on, or returns it for this node to handle, as if its client had sent it here.
    pub(super) fn receive(&mut self, frame: Frame, leader: Option<NodeId>, out: &mut Outbox) -> Option<Frame> {
        let from = frame.head.from;
        let (to, client) = match (is_for_leader(&frame.head), client_of(&frame.head)) {
            (true, Some(client)) => {
                self.routes.insert(client, from);
                return Some(Frame { head: Head { from: client, ..frame.head }, ..frame });
            }
            (true, None) => {
                self.routes.remove(&from);
                let Some(leader) = leader.filter(|&leader| leader != self.id) else { return Some(frame) };
                // The leader may be slow to answer, and the echo keeps the client from leaving this node for that.
                if frame.head.kind == LeaderProbe::QUESTION {
                    let echo = Head { kind: PING, from: self.id, group: frame.head.group, ..Head::default() };
                    out.transmit(Recipients::One(from), echo, Payload::EMPTY);
                }
                (leader, Some(from))
            }
            (_, Some(client)) if is_answer(&frame.head) => (client, None),
            _ => return Some(frame),
        };
        out.transmit(Recipients::One(to), with_client(Head { from: self.id, ..frame.head }, client), frame.body);
        None
    }

    /// Sends a turn's answers back the way that their batches came.
    pub(super) fn route_answers(&mut self, leads: bool, transmits: &mut [Transmit]) {
        for transmit in transmits.iter_mut().filter(|transmit| is_answer(&transmit.head)) {
            if let Recipients::One(client) = transmit.to
                && let Some(&follower) = self.routes.get(&client)
            {
                transmit.to = Recipients::One(follower);
                transmit.head = with_client(transmit.head, Some(client));
            }
        }
        if !leads {
            self.routes.clear();
        }
    }
}

fn is_for_leader(head: &Head) -> bool {
    matches!(Request::read(head), Some(Request::Submit)) || is_forwarded_probe(LeaderProbe::QUESTION, head)
}

fn is_answer(head: &Head) -> bool {
    matches!(Request::read(head), Some(Request::Applied { .. } | Request::Redirect { .. } | Request::Busy { .. }))
        || is_forwarded_probe(LeaderProbe::CLAIM, head)
}

fn is_forwarded_probe(kind: u8, head: &Head) -> bool {
    LeaderProbe::read(kind, head).is_some_and(|probe| probe.is_forwarded)
}

fn client_of(head: &Head) -> Option<NodeId> {
    u32::try_from(head.words[CLIENT_WORD].checked_sub(1)?).ok().map(NodeId)
}

fn with_client(mut head: Head, client: Option<NodeId>) -> Head {
    head.words[CLIENT_WORD] = client.map_or(0, |client| u64::from(client.0) + 1);
    head
}

/// The word that holds the client's id plus one in a forwarded frame, and zero in any other.
const CLIENT_WORD: usize = 5;
