//! The state of the height that is being decided.

use std::collections::BTreeMap;

use super::Block;
use super::message::{BlockId, Message, SignedVote, VoteKind};
use crate::wire::{Head, Nanos, Payload, PeerSet};

#[derive(Clone, Debug)]
pub(super) struct Height {
    pub(super) number: u64,
    pub(super) round: u32,
    /// The last step of the round in which this replica has signed; [`VoteKind::Proposal`] before its prevote.
    pub(super) step: VoteKind,
    /// The times at which the waits for the proposal, for more prevotes and for more precommits end.
    pub(super) timeouts: [Nanos; 3],
    /// The round and block of its last precommit that was not nil.
    pub(super) locked: Option<(u32, BlockId)>,
    /// The latest block with a quorum of prevotes, and these.
    pub(super) valid: Option<(Block, Vec<SignedVote>)>,
    pub(super) own_proposal: Option<Message>,
    pub(super) proposals: Vec<Proposal>,
    /// The votes of each round and step.
    votes: BTreeMap<(u32, VoteKind), Vec<SignedVote>>,
    /// The records of this height, which are written again after a snapshot.
    pub(super) records: Vec<(Head, Payload)>,
}

#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) round: u32,
    pub(super) block: Block,
    /// The earlier round in which the block had a quorum of prevotes, by the proposer's word.
    pub(super) valid_round: Option<u32>,
    /// True if the proposal came with these prevotes, or needs none.
    pub(super) is_proven: bool,
}

impl Height {
    pub(super) fn new(number: u64) -> Self {
        Self {
            number,
            round: 0,
            step: VoteKind::Proposal,
            timeouts: [Nanos::NEVER; 3],
            locked: None,
            valid: None,
            own_proposal: None,
            proposals: Vec::new(),
            votes: BTreeMap::new(),
            records: Vec::new(),
        }
    }

    pub(super) fn enter(&mut self, round: u32) {
        (self.round, self.step, self.timeouts, self.own_proposal) =
            (round, VoteKind::Proposal, [Nanos::NEVER; 3], None);
    }

    /// Keeps a vote whose signature is verified. Returns whether it is its signer's second in that step. Two are evidence
    /// enough, and further ones are dropped.
    pub(super) fn add(&mut self, vote: SignedVote) -> bool {
        let votes = self.votes.entry((vote.round(), vote.kind())).or_default();
        let earlier = votes.iter().filter(|each| each.signer() == vote.signer());
        let count = earlier.clone().count();
        let is_new = count < 2 && earlier.clone().all(|each| each.block != vote.block);
        votes.extend(is_new.then_some(vote));
        is_new && count == 1
    }

    pub(super) fn has(&self, vote: &SignedVote) -> bool {
        self.of(vote.round(), vote.kind()).contains(vote)
    }

    /// Returns whether a message of this height has come, or it has signed one.
    pub(super) fn has_begun(&self) -> bool {
        !self.votes.is_empty() || !self.proposals.is_empty() || !self.records.is_empty()
    }

    /// The signers of any vote in a step.
    pub(super) fn voters(&self, round: u32, kind: VoteKind) -> PeerSet {
        self.of(round, kind).iter().map(SignedVote::signer).collect()
    }

    /// The votes for a block, or for nil, in a step.
    pub(super) fn votes_for(&self, round: u32, kind: VoteKind, block: BlockId) -> impl Iterator<Item = &SignedVote> {
        self.of(round, kind).iter().filter(move |vote| vote.block == block)
    }

    /// The rounds that have votes, the latest first. A round may come twice.
    pub(super) fn rounds(&self) -> impl Iterator<Item = u32> {
        self.votes.keys().rev().map(|&(round, _)| round)
    }

    /// The votes of this round and the one before, which include those that let it enter this round.
    pub(super) fn recent_votes(&self) -> Vec<SignedVote> {
        let steps = (self.round.saturating_sub(1), VoteKind::Prevote)..=(self.round, VoteKind::Precommit);
        self.votes.range(steps).flat_map(|(_, votes)| votes).copied().collect()
    }

    /// The blocks that this replica has.
    pub(super) fn blocks(&self) -> impl Iterator<Item = &Block> {
        self.proposals.iter().map(|proposal| &proposal.block).chain(self.valid.iter().map(|(block, _)| block))
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.timeouts.into_iter().fold(Nanos::NEVER, Nanos::min)
    }

    fn of(&self, round: u32, kind: VoteKind) -> &[SignedVote] {
        self.votes.get(&(round, kind)).map_or(&[], |votes| votes)
    }
}
