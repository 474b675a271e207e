//! Elections: campaigns and votes.

use super::leader::Leader;
use super::message::{Candidacy, Message};
use super::replica::Replica;
use super::{Raft, State};
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::wire::{Nanos, NodeId, PeerSet, Recipients};

/// A campaign: first for pre-votes, then for votes.
#[derive(Clone, Debug)]
pub(super) struct Campaign {
    pub(super) stage: Stage,
    granted: PeerSet,
    /// Set once the requests were sent.
    asked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// A pre-vote: asks whether a campaign could succeed. The term is not raised yet, so that a node which was cut off
    /// disturbs nobody when it comes back (thesis, section 9.6).
    PreVote,
    /// Asks for votes in a new term.
    Vote {
        /// Set if the leader asked for this election.
        transfer: bool,
    },
}

impl Campaign {
    fn new(stage: Stage) -> Self {
        Self { stage, granted: PeerSet::EMPTY, asked: false }
    }

    fn request(&self, replica: &Replica) -> Message {
        let (last_term, last) = replica.last_entry();
        let candidacy = |term, transfer| Candidacy { term, last, last_term, transfer };
        match self.stage {
            Stage::PreVote => Message::PreVote(candidacy(replica.term + 1, false)),
            Stage::Vote { transfer } => Message::Vote(candidacy(replica.term, transfer)),
        }
    }
}

impl Raft {
    /// Starts a pre-vote after an election timeout.
    pub(super) fn pre_campaign(&mut self, now: Nanos) {
        self.replica.await_leader(now);
        self.state = State::Campaign(Campaign::new(Stage::PreVote));
    }

    /// Starts an election, because a majority would vote for this node, or because its leader hands over to it.
    pub(super) fn campaign(&mut self, now: Nanos, transfer: bool, out: &mut Outbox) {
        self.replica.timer.rearm(now);
        self.replica.enter_term(self.replica.term + 1, Some(self.replica.id), out);
        self.state = State::Campaign(Campaign::new(Stage::Vote { transfer }));
    }

    /// Sends the requests once this node's own vote is durable, and only then counts that vote. Otherwise a candidate
    /// could forget its vote in a crash, and vote for another one in the same term. A pre-vote promises nothing, so it
    /// does not wait.
    pub(super) fn flush_campaign(&mut self, now: Nanos, out: &mut Outbox) {
        let State::Campaign(campaign) = &mut self.state else { return };
        if campaign.asked || (campaign.stage != Stage::PreVote && !self.replica.journal.holds_hard_state()) {
            return;
        }
        campaign.asked = true;
        let others = (self.replica.members.voters | self.replica.members.outgoing).without(self.replica.id);
        if !others.is_empty() {
            self.replica.send(Recipients::Peers(others), campaign.request(&self.replica), out);
        }
        self.count(now, self.replica.id, out);
    }

    /// Answers whether this node would vote for the candidate. Its state does not change.
    pub(super) fn on_pre_vote(&self, now: Nanos, from: NodeId, candidacy: &Candidacy, out: &mut Outbox) {
        if self.is_led(now) || self.abstains() {
            return;
        }
        if candidacy.term <= self.replica.term && self.replica.mutant.is(Mutant::R14a) {
            return;
        }
        let message = if candidacy.term <= self.replica.term {
            // The candidate is in an older term, perhaps with the better log. Without an answer it might never learn why
            // nobody votes for it.
            Message::Stale { term: self.replica.term }
        } else if self.replica.is_up_to_date(candidacy) {
            Message::PreGrant { term: candidacy.term }
        } else {
            return;
        };
        self.replica.send(Recipients::One(from), message, out);
    }

    /// Handles a request for a vote (paper, sections 5.2 and 5.4.1). While a leader is alive, the request and its term
    /// are ignored, unless that leader asked for the election (thesis, section 4.2.3). This node votes even if it is no
    /// voter in its own log, because the change that makes it one may not have arrived (thesis, section 4.1).
    pub(super) fn on_vote(&mut self, now: Nanos, from: NodeId, candidacy: &Candidacy, out: &mut Outbox) {
        if (self.is_led(now) && !candidacy.transfer) || self.abstains() {
            return;
        }
        let newer = candidacy.term > self.replica.term;
        let free = newer || self.replica.voted_for.is_none_or(|candidate| candidate == from);
        let grant = free && self.replica.is_up_to_date(candidacy);
        if newer || (grant && self.replica.voted_for.is_none()) {
            self.replica.enter_term(candidacy.term, grant.then_some(from), out);
        }
        if newer {
            self.become_follower(now);
        }
        if grant {
            self.replica.vote_due = true;
            self.replica.timer.rearm(now);
        }
    }

    pub(super) fn on_pre_grant(&mut self, now: Nanos, from: NodeId, term: u64, out: &mut Outbox) {
        if self.stage() == Some(Stage::PreVote) && term == self.replica.term + 1 {
            self.count(now, from, out);
        }
    }

    pub(super) fn on_grant(&mut self, now: Nanos, from: NodeId, term: u64, out: &mut Outbox) {
        if matches!(self.stage(), Some(Stage::Vote { .. }))
            && (term == self.replica.term || self.replica.mutant.is(Mutant::Q2))
        {
            self.count(now, from, out);
        }
    }

    /// Campaigns at once, without a pre-vote: the leader resigns in favour of this node, which has the whole log.
    pub(super) fn on_timeout_now(&mut self, now: Nanos, from: NodeId, term: u64, out: &mut Outbox) {
        if term == self.replica.term
            && self.replica.may_campaign()
            && matches!(&self.state, State::Follower(f) if f.leader == Some(from))
        {
            self.campaign(now, true, out);
        }
    }

    /// Counts a vote or pre-vote. With a majority, the campaign enters its next stage.
    fn count(&mut self, now: Nanos, from: NodeId, out: &mut Outbox) {
        let State::Campaign(campaign) = &mut self.state else { return };
        campaign.granted = campaign.granted.with(from);
        if !self.replica.electorate().is_majority(campaign.granted) {
            return;
        }
        match campaign.stage {
            Stage::PreVote => self.campaign(now, false, out),
            Stage::Vote { .. } => self.state = State::Leader(Leader::new(&mut self.replica, now, out)),
        }
    }

    /// Always false without an injected bug: a learner votes too, because it may have become a voter without knowing it.
    fn abstains(&self) -> bool {
        self.replica.mutant.is(Mutant::R15b) && !self.replica.members.votes(self.replica.id)
    }

    fn stage(&self) -> Option<Stage> {
        if let State::Campaign(campaign) = &self.state { Some(campaign.stage) } else { None }
    }

    /// Returns whether this node leads, hears a live leader, or may have heard one before it crashed.
    fn is_led(&self, now: Nanos) -> bool {
        match &self.state {
            _ if self.replica.timer.is_quiet(now) => true,
            State::Follower(follower) => follower.hears_leader(now, &self.replica),
            State::Campaign(_) => false,
            State::Leader(_) => true,
        }
    }
}
