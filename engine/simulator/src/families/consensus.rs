//! The state of each built-in protocol, as the simulator's checkers see it.
#![expect(clippy::disallowed_types, reason = "only a protocol's family names it")]

use std::fmt::Display;

use quorumbench_protocols::log::SlotLog;
use quorumbench_protocols::multipaxos::{self, MultiPaxos};
use quorumbench_protocols::paxos::message::{self as paxos, Proposal};
use quorumbench_protocols::paxos::{Ballot, Paxos};
use quorumbench_protocols::raft::membership::RaftMembers;
use quorumbench_protocols::raft::message::Message;
use quorumbench_protocols::raft::{Raft, Role};
use quorumbench_protocols::zab::{Standing, Zab, message as zab};
use quorumbench_protocols::{DeliveryKind, Frame, Head, Payload, PeerSet, Protocol, Record, Slot};

use crate::Abilities;
use crate::Carried;
use crate::CheckedProtocol;
use crate::Membership;
use crate::NodeView;
use crate::Paper;
use crate::Promised;
use crate::Simulator;
use crate::Vote;

pub(crate) const RAFT: Simulator = Simulator::of::<Raft>();
pub(crate) const MULTIPAXOS: Simulator = Simulator::of::<MultiPaxos>();
pub(crate) const ZAB: Simulator = Simulator::of::<Zab>();
pub(crate) const PAXOS: Simulator = Simulator::of::<Paxos>();

/// Returns the view of a node that has committed all of this log.
fn view_of(log: &SlotLog) -> NodeView {
    NodeView { committed: log.last(), trimmed: log.trimmed(), last: log.last(), ..NodeView::default() }
}

/// Implements the getters for the log, which all protocols keep in the same way.
macro_rules! shows_its_log {
    () => {
        fn stamp(&self, slot: Slot) -> Option<u64> {
            self.log().stamp(slot)
        }

        fn entry(&self, slot: Slot) -> Option<(DeliveryKind, &Payload)> {
            self.log().get(slot).map(|entry| (entry.kind, &entry.body))
        }
    };
}

impl CheckedProtocol for Raft {
    const PAPER: Paper = Paper::Raft;
    const ABILITIES: Abilities = Abilities::of(Self::FEATURES);

    fn view(&self) -> NodeView {
        let (role, leads) = match self.role() {
            Role::Follower => ('F', false),
            Role::PreCandidate => ('P', false),
            Role::Candidate => ('C', false),
            Role::Leader => ('L', true),
        };
        NodeView {
            term: self.term(),
            role,
            leads,
            voted_for: self.voted_for(),
            committed: self.committed(),
            ..view_of(self.log())
        }
    }

    shows_its_log!();

    fn members(&self) -> Option<Membership> {
        let RaftMembers { voters, outgoing, learners } = Raft::members(self);
        Some(Membership { slot: self.members_slot(), voters, outgoing, learners })
    }

    fn describe(head: &Head) -> String {
        // Frames that carry a membership are malformed without one.
        let members = Payload::from(RaftMembers::of(PeerSet::first(1)).bytes());
        let whole = Frame { head: Head { body_len: members.len() as u32, ..*head }, body: members };
        text(Message::read(&bare(head)).or_else(|_| Message::read(&whole)))
    }
}

impl CheckedProtocol for Paxos {
    const PAPER: Paper = Paper::Paxos;
    const ABILITIES: Abilities = Abilities::of(Self::FEATURES);

    fn view(&self) -> NodeView {
        NodeView {
            term: self.promised().round,
            role: if self.proposes().is_some() { 'P' } else { 'A' },
            voted_for: (self.promised() > Ballot::ZERO).then(|| self.promised().node),
            ..view_of(self.log())
        }
    }

    shows_its_log!();

    fn promised(&self) -> Promised {
        Promised { slot: self.slot(), ballot: Self::promised(self).word() }
    }

    fn accepted(&self, slot: Slot) -> Option<(u64, &Payload)> {
        let accepted = Self::accepted(self).filter(|_| slot == self.slot())?;
        Some((accepted.ballot.word(), &accepted.body))
    }

    fn vote(record: &Record) -> Option<Vote<'_>> {
        let frame = Frame { head: record.head, body: record.body.clone() };
        let Ok(paxos::Message::Accept(Proposal { slot, ballot })) = paxos::Message::read(&frame) else { return None };
        Some(Vote { slot, ballot: ballot.word(), body: &record.body })
    }

    fn describe(head: &Head) -> String {
        text(paxos::Message::read(&bare(head)))
    }
}

impl CheckedProtocol for MultiPaxos {
    const PAPER: Paper = Paper::Paxos;
    const ABILITIES: Abilities = Abilities::of(Self::FEATURES);

    fn view(&self) -> NodeView {
        let (role, leads) = match self.role() {
            multipaxos::Role::Follower => ('F', false),
            multipaxos::Role::Candidate => ('C', false),
            multipaxos::Role::Leader => ('L', true),
        };
        NodeView { term: Self::promised(self).word(), role, leads, ..view_of(self.log()) }
    }

    shows_its_log!();

    fn promised(&self) -> Promised {
        Promised { slot: Slot::ZERO, ballot: Self::promised(self).word() }
    }

    fn accepted(&self, slot: Slot) -> Option<(u64, &Payload)> {
        let (_, accepted) = Self::accepted(self).find(|&(at, _)| at == slot)?;
        Some((accepted.ballot.word(), &accepted.body))
    }

    fn vote(record: &Record) -> Option<Vote<'_>> {
        let frame = Frame { head: record.head, body: record.body.clone() };
        let Ok(multipaxos::message::Message::Accept(accept)) = multipaxos::message::Message::read(&frame) else {
            return None;
        };
        Some(Vote { slot: accept.slot, ballot: accept.ballot.word(), body: &record.body })
    }

    fn describe(head: &Head) -> String {
        if let Some(pre_vote) = multipaxos::message::PreVote::of_head(head) {
            return pre_vote.to_string();
        }
        text(multipaxos::message::Message::of_words(head).ok_or_else(|| format!("kind {}", head.kind)))
    }
}

impl CheckedProtocol for Zab {
    const PAPER: Paper = Paper::Zab;
    const ABILITIES: Abilities = Abilities::of(Self::FEATURES);

    fn view(&self) -> NodeView {
        let role = match self.standing() {
            Standing::Looking => '?',
            Standing::Following => 'F',
            Standing::Observing => 'O',
            Standing::Leading if self.is_established() => 'L',
            Standing::Leading => 'P',
        };
        NodeView {
            term: self.accepted_epoch(),
            role,
            leads: self.is_established(),
            voted_for: self.accepted_of(),
            committed: self.committed(),
            ..view_of(self.log())
        }
    }

    shows_its_log!();

    fn carried(frame: &Frame) -> Option<Carried> {
        match zab::Message::read(frame).ok()? {
            zab::Message::Sync(sync) => Some(Carried::Begin(sync.epoch, sync.slot)),
            zab::Message::Chunk(chunk) => Some(Carried::Begin(chunk.epoch, chunk.slot)),
            zab::Message::Propose(propose) => Some(Carried::Transaction(propose.slot)),
            zab::Message::Ack(ack) => Some(Carried::Held(ack.epoch, ack.durable)),
            _ => None,
        }
    }

    fn describe(head: &Head) -> String {
        text(zab::Message::read(&bare(head)))
    }
}

/// Returns a frame without its body, which is not available. The text of a message does not depend on the body.
fn bare(head: &Head) -> Frame {
    Frame { head: Head { body_len: 0, ..*head }, body: Payload::EMPTY }
}

/// Describes a message, or the error in it, in a few words.
fn text(message: Result<impl Display, impl Display>) -> String {
    message.map_or_else(|error| error.to_string(), |message| message.to_string())
}
