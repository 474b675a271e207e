//! The rules of algorithm 1, for the current height.

use zerocopy::IntoBytes;

use super::height::{Height, Proposal};
use super::message::VoteKind::{Precommit, Prevote};
use super::message::{BlockId, Kind, Message, NIL, SignedVote, VoteKind};
use super::{Block, Cryptography, Tendermint};
use crate::chains::Pool;
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::wire::{Lsn, Nanos, NodeId, PeerSet, Slot, reject};

impl<C: Cryptography> Tendermint<C> {
    /// Verifies a message of this height, and keeps its votes and its block.
    pub(super) fn on_current(
        &mut self,
        now: Nanos,
        from: NodeId,
        message: Message,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        let Message { kind, detail, votes, batches, .. } = message;
        reject(!votes.iter().all(|vote| self.height.has(vote) || self.is_signed(vote)), "a signature is forged")?;
        let block = batches.map(|batches| Block { id: self.cryptography.digest(&batches.body), batches });
        match (kind, block) {
            (Kind::Proposal, Some(block)) => self.on_proposal(block, detail, &votes)?,
            (Kind::Decided, Some(block)) => {
                self.check_certificate(&votes, Precommit, block.id)?;
                self.add_votes(now, &votes);
                self.decide(now, &block, votes, out);
                if detail == 1 {
                    self.catching_up.ask(self.site, from, self.height.number, out);
                }
                return Ok(());
            }
            (Kind::Vote | Kind::Status, None) => {}
            _ => return Err("only proposals and decisions have a block"),
        }
        self.add_votes(now, &votes);
        Ok(())
    }

    /// Applies one rule whose condition holds. Returns whether there was one.
    pub(super) fn advance(&mut self, now: Nanos, out: &mut Outbox) -> bool {
        if !self.height.has_begun() && self.pool.is_empty() {
            return false;
        }
        let has_advanced = self.try_decide(now, out)
            || self.try_skip(out)
            || self.try_propose(now, out)
            || self.try_prevote(out)
            || self.try_precommit(out);
        self.set_timeouts(now);
        has_advanced
    }

    /// Lines 57 to 67.
    pub(super) fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        let [proposal, prevotes, precommits] = self.height.timeouts.map(|at| now >= at);
        if precommits {
            self.begin_round(self.height.round + 1, out);
        } else if proposal {
            self.vote(Prevote, NIL, out);
        } else if prevotes {
            self.vote(Precommit, NIL, out);
        }
    }

    fn on_proposal(&mut self, block: Block, detail: u64, votes: &[SignedVote]) -> Result<(), &'static str> {
        let (signed, prevotes) = votes.split_first().ok_or("the proposal is not signed")?;
        let round = signed.round();
        let proposer = self.stakes.proposer(self.height.number, round);
        let is_its = (signed.kind(), signed.signer(), signed.block) == (VoteKind::Proposal, proposer, block.id);
        reject(!is_its, "the proposer has not signed this block")?;
        reject(detail > round.into(), "the block cannot have prevotes of that round")?;
        let valid_round = detail.checked_sub(1).map(|round| round as u32);
        if let Some(first) = prevotes.first() {
            reject(Some(first.round()) != valid_round, "the prevotes are of another round")?;
            self.check_certificate(prevotes, Prevote, block.id)?;
        }
        let others = self.height.proposals.iter().filter(|other| other.round == round);
        if others.clone().count() < MAX_PROPOSALS_IN_ROUND && others.clone().all(|other| other.block.id != block.id) {
            let is_proven = valid_round.is_none() || !prevotes.is_empty();
            self.height.proposals.push(Proposal { round, block, valid_round, is_proven });
        }
        Ok(())
    }

    /// Requires votes to be a quorum of different signers for one block in one step.
    fn check_certificate(&self, votes: &[SignedVote], kind: VoteKind, block: BlockId) -> Result<(), &'static str> {
        let signers: PeerSet = votes.iter().map(SignedVote::signer).collect();
        reject(signers.len() < votes.len(), "the certificate names a signer twice")?;
        let is_alike = |vote: &SignedVote| {
            (vote.kind(), vote.block) == (kind, block)
                && (vote.round() == votes[0].round() || self.mutant.is(Mutant::TM3))
        };
        reject(!votes.iter().all(is_alike), "the certificate has a vote for something else")?;
        reject(!self.stakes.is_quorum(signers), "the certificate has no quorum")
    }

    fn add_votes(&mut self, now: Nanos, votes: &[SignedVote]) {
        for &vote in votes.iter().filter(|vote| vote.kind() != VoteKind::Proposal) {
            let is_double = self.height.add(vote);
            self.count(now, |counts| &mut counts.double_votes, is_double.into());
        }
    }

    /// Lines 49 to 54.
    fn try_decide(&mut self, now: Nanos, out: &mut Outbox) -> bool {
        let decided = self.height.blocks().find_map(|block| {
            let precommits = self.height.rounds().find_map(|round| self.certificate(round, Precommit, block.id))?;
            Some((block.clone(), precommits))
        });
        decided.map(|(block, precommits)| self.decide(now, &block, precommits, out)).is_some()
    }

    /// Lines 55 and 56.
    fn try_skip(&mut self, out: &mut Outbox) -> bool {
        let voters = |round| self.height.voters(round, Prevote) | self.height.voters(round, Precommit);
        let later = self.height.rounds().take_while(|&round| round > self.height.round);
        let round = later.into_iter().find(|&round| self.stakes.has_honest(voters(round)));
        round.map(|round| self.begin_round(round, out)).is_some()
    }

    /// Lines 14 to 19.
    fn try_propose(&mut self, now: Nanos, out: &mut Outbox) -> bool {
        let Height { number, round, step, .. } = self.height;
        if step != VoteKind::Proposal
            || self.height.own_proposal.is_some()
            || self.stakes.proposer(number, round) != self.site.id
        {
            return false;
        }
        let (block, mut votes) = self.height.valid.clone().unwrap_or_else(|| {
            let batches = self.pool.batches_after(&[0; PeerSet::CAPACITY], self.block_bytes);
            (Block { id: self.cryptography.digest(&batches.body), batches }, Vec::new())
        });
        let valid_round = votes.first().map(SignedVote::round);
        if self.mutant.is(Mutant::TM4) {
            votes.clear();
        }
        votes.insert(0, self.sign(VoteKind::Proposal, block.id));
        let detail = valid_round.map_or(0, |round| u64::from(round) + 1);
        let message =
            Message { kind: Kind::Proposal, height: number, detail, votes, batches: Some(block.batches.clone()) };
        self.broadcast(now, &message, out);
        self.height.own_proposal = Some(message);
        self.height.proposals.push(Proposal { round, block, valid_round, is_proven: true });
        true
    }

    /// Lines 22 to 33.
    fn try_prevote(&mut self, out: &mut Outbox) -> bool {
        let is_ready = |proposal: &&Proposal| {
            let has_prevotes = |round| self.certificate(round, Prevote, proposal.block.id).is_some();
            proposal.round == self.height.round
                && (proposal.is_proven || proposal.valid_round.is_some_and(has_prevotes))
        };
        let Some(Proposal { block, valid_round, .. }) =
            self.height.proposals.iter().find(is_ready).filter(|_| self.height.step == VoteKind::Proposal)
        else {
            return false;
        };
        let is_free =
            self.height.locked.is_none_or(|(round, locked)| Some(round) <= *valid_round || locked == block.id);
        self.vote(Prevote, if is_free || self.mutant.is(Mutant::TM6) { block.id } else { NIL }, out);
        true
    }

    /// Lines 36 to 46.
    fn try_precommit(&mut self, out: &mut Outbox) -> bool {
        let Height { number, round, step, .. } = self.height;
        let is_known = self.height.valid.as_ref().is_some_and(|(_, prevotes)| prevotes[0].round() == round);
        if step == VoteKind::Proposal || is_known && step == Precommit {
            return false;
        }
        let found = self.height.blocks().find_map(|block| Some((block, self.certificate(round, Prevote, block.id)?)));
        let Some((block, prevotes)) = found.map(|(block, prevotes)| (block.clone(), prevotes)) else {
            let is_nil = step == Prevote && self.certificate(round, Prevote, NIL).is_some();
            return is_nil.then(|| self.vote(Precommit, NIL, out)).is_some();
        };
        if step == Prevote {
            self.record(
                &Message { batches: Some(block.batches.clone()), ..Message::new(Kind::Lock, number, prevotes.clone()) },
                out,
            );
            self.height.locked = Some((round, block.id));
            self.vote(Precommit, block.id, out);
        }
        self.height.valid = Some((block, prevotes));
        true
    }

    /// Sets the propose, prevote and precommit timeouts (lines 21, 34, 35, 47 and 48). Each lasts one election timeout
    /// in the first round, two in the second, and so on.
    fn set_timeouts(&mut self, now: Nanos) {
        let Height { round, step, .. } = self.height;
        let has_quorum = |kind| self.stakes.is_quorum(self.height.voters(round, kind));
        let has_begun = self.height.has_begun() || !self.pool.is_empty();
        let are_due =
            [step == VoteKind::Proposal && has_begun, step == Prevote && has_quorum(Prevote), has_quorum(Precommit)];
        let at = now.later(self.timeout_ns.saturating_mul(u64::from(round) + 1));
        for (timeout, is_due) in self.height.timeouts.iter_mut().zip(are_due) {
            *timeout = if is_due { at.min(*timeout) } else { Nanos::NEVER };
        }
    }

    /// Enters a round, and records the votes that allow it. Others may need them after those who signed are gone.
    fn begin_round(&mut self, round: u32, out: &mut Outbox) {
        self.fit_blocks(false);
        self.height.enter(round);
        let votes = self.height.recent_votes();
        self.record(&Message { detail: round.into(), ..Message::new(Kind::Status, self.height.number, votes) }, out);
    }

    /// Sets the limit of its own blocks at the end of a round in which it has proposed one.
    fn fit_blocks(&mut self, is_decided: bool) {
        let block = self.height.own_proposal.as_ref().and_then(|proposal| proposal.batches.as_ref());
        let Some(bytes) = block.map(|block| block.body.len()).filter(|&bytes| bytes >= MIN_FITTED_BYTES) else {
            return;
        };
        let limit = if is_decided { self.block_bytes + bytes / 2 } else { self.block_bytes / 4 };
        self.block_bytes = limit.clamp(MIN_BLOCK_BYTES, Pool::MAX_BLOCK_BYTES);
    }

    fn vote(&mut self, kind: VoteKind, block: BlockId, out: &mut Outbox) {
        let vote = self.sign(kind, block);
        self.height.step = kind;
        let lsn = self.record(&Message::new(Kind::Vote, self.height.number, vec![vote]), out);
        self.unsent.push_back((if self.mutant.is(Mutant::TM5) { Lsn::ZERO } else { lsn }, self.height.number, vote));
    }

    /// Appends a block to the ledger, and goes on to the next height. The decision need not be durable here, because the locks
    /// of a quorum are.
    fn decide(&mut self, now: Nanos, block: &Block, precommits: Vec<SignedVote>, out: &mut Outbox) {
        self.count(now, |counts| &mut counts.heights, 1);
        self.count(now, |counts| &mut counts.rounds, u64::from(precommits[0].round()) + 1);
        self.fit_blocks(precommits[0].round() == self.height.round);
        let is_recorded = self.height.locked.is_some_and(|(_, locked)| locked == block.id);
        let batches = (!is_recorded).then(|| block.batches.clone());
        let decided = Message { batches, ..Message::new(Kind::Decided, self.height.number, precommits) };
        let lsn = self.record(&decided, out);
        self.journal.await_slot(Slot(self.height.number), lsn);
        self.pool.on_delivered(&block.batches, out);
        self.ledger.append(Message { batches: Some(block.batches.clone()), ..decided });
        self.height = Height::new(self.height.number + 1);
    }

    fn record(&mut self, message: &Message, out: &mut Outbox) -> Lsn {
        let (head, body) = message.encode(self.site);
        self.height.records.push((head, body.clone()));
        self.journal.record_other(head, body, out)
    }

    /// Returns the votes for a block or nil in a step, if they are a quorum.
    fn certificate(&self, round: u32, kind: VoteKind, block: BlockId) -> Option<Vec<SignedVote>> {
        let first = if self.mutant.is(Mutant::TM3) && kind == Precommit { 0 } else { round };
        let votes = || (first..=round).rev().flat_map(|round| self.height.votes_for(round, kind, block));
        self.stakes.is_quorum(votes().map(SignedVote::signer).collect()).then(|| {
            let mut signers = PeerSet::EMPTY;
            let is_first = |vote: &SignedVote| {
                let with = signers.with(vote.signer());
                std::mem::replace(&mut signers, with) != with
            };
            votes().copied().filter(is_first).collect()
        })
    }

    fn sign(&self, kind: VoteKind, block: BlockId) -> SignedVote {
        let mut vote = SignedVote::new(self.site.id, self.height.round, kind, block);
        vote.signature = self.cryptography.sign(vote.statement(self.site.group, self.height.number).as_bytes());
        vote
    }

    fn is_signed(&self, vote: &SignedVote) -> bool {
        let statement = vote.statement(self.site.group, self.height.number);
        self.cryptography.verify(vote.signer(), statement.as_bytes(), &vote.signature)
    }
}

/// The most blocks that are kept of a proposer that lies.
const MAX_PROPOSALS_IN_ROUND: usize = 4;
/// The lowest limit of a block.
const MIN_BLOCK_BYTES: usize = 256 << 10;
/// The smallest block that changes the limit. A smaller one does not fail because of its size.
const MIN_FITTED_BYTES: usize = 16 << 10;
