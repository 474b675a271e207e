//! Messages and records. Most are a height, some signed votes, and perhaps a block.

use bytes::Bytes;
use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::chains::{Batches, Site, contiguous};
use crate::io::Outbox;
use crate::wire::{Head, NodeId, Payload, PeerSet, reject};

/// The hash of a block; all zeros for *nil*.
pub type BlockId = [u8; 32];

pub(super) const NIL: BlockId = [0; 32];

/// The step of a round that a signature is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VoteKind {
    /// The proposer's signature of its block.
    Proposal,
    /// The first vote.
    Prevote,
    /// The second vote, of which a quorum decides.
    Precommit,
}

/// A validator's signature of a block or of nil. The height is that of the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct SignedVote {
    round: U32,
    signer: U16,
    kind: U16,
    pub(super) block: BlockId,
    pub(super) signature: [u8; 64],
}

/// The bytes that are signed.
#[derive(IntoBytes, Immutable)]
#[repr(C)]
pub(super) struct Statement {
    height: U64,
    round: U32,
    group: U16,
    kind: U16,
    block: BlockId,
}

/// The kinds of frames and records, after that of the pool's batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The proposer's signature, the prevotes of an earlier round if the block is repeated, and the block. The detail is that
    /// round plus one, or zero.
    Proposal = 2,
    /// A single vote of the sender. Also a record.
    Vote,
    /// Any votes. The detail is the sender's last durable decision. As a record, the detail is the round that they open.
    Status,
    /// A quorum of precommits, and the block. The detail is 1 if the sender has more. A record lacks a block that is locked.
    Decided,
    /// A request for the decisions from a height on.
    Ask,
    Chunk,
    Received,
    /// A record of a quorum of prevotes, and the block.
    Lock,
    /// A record of the state machine, with its slot and the next height.
    Snapshot,
    /// A question whether the sender's proposal has arrived: its height, its round, and the time of the question.
    Offer,
    /// The words of an offer, from a replica that lacks that proposal.
    Want,
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) kind: Kind,
    pub(super) height: u64,
    pub(super) detail: u64,
    pub(super) votes: Vec<SignedVote>,
    pub(super) batches: Option<Batches>,
}

impl SignedVote {
    /// Creates a vote that lacks its signature.
    pub(super) fn new(signer: NodeId, round: u32, kind: VoteKind, block: BlockId) -> Self {
        let (signer, kind) = ((signer.0 as u16).into(), (kind as u16).into());
        Self { round: round.into(), signer, kind, block, signature: [0; 64] }
    }

    /// The validator that signed.
    pub fn signer(&self) -> NodeId {
        NodeId(self.signer.get().into())
    }

    /// The round, from 0.
    pub fn round(&self) -> u32 {
        self.round.get()
    }

    /// The step.
    pub fn kind(&self) -> VoteKind {
        [VoteKind::Proposal, VoteKind::Prevote, VoteKind::Precommit][usize::from(self.kind.get().min(2))]
    }

    /// The block; `None` for nil.
    pub fn block(&self) -> Option<BlockId> {
        (self.block != NIL).then_some(self.block)
    }

    pub(super) fn statement(&self, group: u16, height: u64) -> Statement {
        Statement { height: height.into(), round: self.round, group: group.into(), kind: self.kind, block: self.block }
    }
}

impl Kind {
    pub(super) fn of(kind: u8) -> Option<Self> {
        use Kind::{Ask, Chunk, Decided, Lock, Offer, Proposal, Received, Snapshot, Status, Vote, Want};
        [Proposal, Vote, Status, Decided, Ask, Chunk, Received, Lock, Snapshot, Offer, Want]
            .into_iter()
            .find(|&each| each as u8 == kind)
    }
}

impl Message {
    pub(super) fn new(kind: Kind, height: u64, votes: Vec<SignedVote>) -> Self {
        Self { kind, height, detail: 0, votes, batches: None }
    }

    /// Decodes a frame or a record of a cluster with so many replicas.
    pub(super) fn read(head: &Head, body: &Payload, replicas: usize) -> Result<Self, &'static str> {
        const SHORT: &str = "the body ends within a vote";
        let kind = Kind::of(head.kind).ok_or("not a message of Tendermint")?;
        let [height, detail, count, ..] = head.words;
        reject(count > (body.len() / size_of::<SignedVote>()) as u64, SHORT)?;
        let bytes = count as usize * size_of::<SignedVote>();
        let votes: Vec<_> =
            <[SignedVote]>::ref_from_bytes(&contiguous(&body.slice(0, bytes))).map_err(|_| SHORT)?.into();
        let is_possible = |vote: &SignedVote| {
            usize::from(vote.signer.get()) < replicas && vote.kind.get() <= 2 && vote.round() < MAX_ROUNDS
        };
        reject(!votes.iter().all(is_possible), "a vote has no such signer, step or round")?;
        let rest = (bytes < body.len()).then(|| body.slice(bytes, body.len() - bytes));
        let batches = rest.map(|rest| Batches::read(&rest, replicas)).transpose()?;
        Ok(Self { kind, height, detail, votes, batches })
    }

    pub(super) fn send(&self, site: Site, to: PeerSet, out: &mut Outbox) {
        if !to.is_empty() {
            let (head, body) = self.encode(site);
            site.send(to, head.kind, head.words, body, out);
        }
    }

    pub(super) fn encode(&self, site: Site) -> (Head, Payload) {
        let votes = Bytes::from(Vec::from(self.votes.as_bytes()));
        let body = match &self.batches {
            None => votes.into(),
            Some(batches) => std::iter::once(votes).chain(batches.body.pieces().iter().cloned()).collect(),
        };
        (site.head(self.kind as u8, [self.height, self.detail, self.votes.len() as u64, 0, 0, 0]), body)
    }
}

/// Returns the sender's own prevotes and precommits in a frame, with their height, for a checker.
pub fn own_votes(head: &Head, body: &Payload) -> Vec<(u64, SignedVote)> {
    let votes = Message::read(head, body, PeerSet::CAPACITY).ok().filter(|message| message.kind != Kind::Chunk);
    let is_own = |vote: &SignedVote| vote.signer() == head.from && vote.kind() != VoteKind::Proposal;
    votes.into_iter().flat_map(|message| message.votes).filter(is_own).map(|vote| (head.words[0], vote)).collect()
}

/// Returns the votes by which a frame or a record claims a quorum, for a checker; `None` if it claims none.
pub fn certificate(head: &Head, body: &Payload) -> Option<Vec<SignedVote>> {
    let mut message = Message::read(head, body, PeerSet::CAPACITY).ok()?;
    message.votes.retain(|vote| vote.kind() != VoteKind::Proposal);
    let is_repeated = message.kind == Kind::Proposal && message.detail > 0;
    (is_repeated || matches!(message.kind, Kind::Lock | Kind::Decided)).then_some(message.votes)
}

/// Returns the height at which a frame shows its sender to be, for a checker.
pub fn announced_height(head: &Head) -> Option<u64> {
    matches!(Kind::of(head.kind)?, Kind::Proposal | Kind::Vote | Kind::Status).then_some(head.words[0])
}

/// Timeouts grow with the round, so it takes 2^31 of the shortest ones to get here.
const MAX_ROUNDS: u32 = 1 << 16;
