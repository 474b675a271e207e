//! The worlds in which `sim` checks Tendermint, and the properties that it reads from the votes of all validators.

use std::collections::BTreeMap;
use std::time::Duration;

use quorumbench_families::chains::tendermint::cryptography::Keys;
use quorumbench_families::chains::tendermint::is_quorum;
use quorumbench_protocols::quorum::Quorums;
use quorumbench_protocols::tendermint::VoteKind::{Precommit, Prevote};
use quorumbench_protocols::tendermint::{
    BlockId, SignedVote, Tendermint, VoteKind, announced_height, certificate, own_votes,
};
use quorumbench_protocols::twins::{BYZANTINE_REPLICA, IS_HONEST, REDRAW, Twins};
use quorumbench_protocols::{Head, NodeId, Payload, PeerSet, Prng, Record, Setting, Settings, Transmit};

use crate::CheckedProtocol;
use crate::Coverage;
use crate::Opaque;
use crate::Print;
use crate::Referee;
use crate::Scenario;
use crate::ScenarioOverrides;
use crate::SeedOutcome;
use crate::SimCluster;
use crate::Simulator;
use crate::Violation;
use crate::runner::run_refereed;

type Validator = Opaque<Twins<Tendermint<Keys>>>;

pub(crate) const SIMULATOR: Simulator = Simulator::new(Validator::ABILITIES, run);

/// An honest validator signs one vote in a step, across restarts.
const ONE_VOTE: &str = "one vote in a step";
/// A height ends only with precommits of more than two thirds of the weight, for one block in one round.
const QUORUM_DECIDES: &str = "only a quorum decides";
/// After a precommit, an honest validator prevotes another block only if that had a quorum of prevotes since.
const LOCKS_KEPT: &str = "locks are kept";
/// An honest validator precommits a block only after a quorum of prevotes for it in that round.
const PREVOTES_FIRST: &str = "prevotes come first";
/// A lock, a decision and a repeated proposal come with the votes of a quorum in one round.
const CERTIFICATES_PROVE: &str = "certificates prove";

/// The votes that were sent, and the weights.
#[derive(Debug)]
struct Votes {
    replicas: usize,
    /// The weight of replica 0.
    weight: usize,
    byzantine: PeerSet,
    /// The signers, by height and then by round, step and block.
    heights: BTreeMap<u64, BTreeMap<Ballot, PeerSet>>,
    /// The highest height that a validator has reached.
    reached: u64,
}

type Ballot = (u32, VoteKind, Option<BlockId>);

/// Draws a cluster that can have a Byzantine replica, and in most seeds twins with less than a third of the weight.
fn run(
    seed: u64,
    overrides: &ScenarioOverrides,
    _: Option<&Settings>,
    print: Option<Print>,
) -> (SeedOutcome, Coverage) {
    let mut prng = Prng::new(seed).fork(8);
    let drawn = Scenario::draw(seed, overrides, &Validator::ABILITIES).cluster;
    let replicas =
        overrides.cluster.map_or([1, 3, 4, 4, 4, 5, 6, 7][prng.below(8) as usize], |cluster| cluster.replicas);
    let cluster = SimCluster { replicas, quorums: Quorums::majorities(replicas), ..drawn };
    let most_lying = replicas.saturating_sub(2) / 2;
    let lies = most_lying > 0 && prng.below(4) > 0;
    let weight = 1 + prng.below(if lies { most_lying } else { replicas } as u64) as usize;
    let settings = Settings::default()
        .with("weight", Setting::Count(weight as u64))
        .with(IS_HONEST, Setting::Switch(!lies))
        .with(REDRAW, Setting::Duration(Duration::from_nanos(cluster.election_timeout_ns * prng.below(4))));
    let byzantine = lies.then_some(BYZANTINE_REPLICA).into_iter().collect();
    let votes = Votes { replicas, weight, byzantine, heights: BTreeMap::new(), reached: 1 };
    let overrides = ScenarioOverrides { cluster: Some(cluster), ..overrides.clone() };
    run_refereed::<Validator>(seed, &overrides, Some(&settings), Some(Box::new(votes)), print)
}

impl Votes {
    fn on_vote(&mut self, height: u64, vote: &SignedVote) -> Result<(), Violation> {
        let (signer, round, kind, block) = (vote.signer(), vote.round(), vote.kind(), vote.block());
        let signers = self.heights.entry(height).or_default().entry((round, kind, block)).or_default();
        *signers = signers.with(signer);
        let all = &self.heights[&height];
        let own = || {
            all.iter()
                .filter(|(_, signers)| signers.contains(signer) && !self.byzantine.contains(signer))
                .map(|(&ballot, _)| ballot)
        };
        if own().any(|(its_round, its_kind, other)| (its_round, its_kind) == (round, kind) && other != block) {
            return Err(Violation::new(
                ONE_VOTE,
                format!("{signer} signs two votes of {kind:?} in round {round} of height {height}"),
            ));
        }
        let has_prevotes =
            |round| all.get(&(round, Prevote, block)).is_some_and(|&signers| self.is_quorum_at(signer, signers));
        if kind == Precommit && block.is_some() && !self.byzantine.contains(signer) && !has_prevotes(round) {
            let detail = format!("{signer} precommits a block without a quorum in round {round} of height {height}");
            return Err(Violation::new(PREVOTES_FIRST, detail));
        }
        let mut locks =
            own().filter(|&(earlier, kind, locked)| earlier < round && kind == Precommit && locked.is_some());
        let Some((since, ..)) = locks.next_back().filter(|lock| kind == Prevote && block.is_some() && lock.2 != block)
        else {
            return Ok(());
        };
        if (since..round).any(has_prevotes) {
            return Ok(());
        }
        let detail = format!(
            "{signer} is locked since round {since} of height {height}, and prevotes another block in round {round}"
        );
        Err(Violation::new(LOCKS_KEPT, detail))
    }

    fn on_height(&mut self, node: NodeId, height: u64) -> Result<(), Violation> {
        for decided in self.reached..height {
            let mut ballots = self.heights.get(&decided).into_iter().flatten();
            if !ballots.any(|(&(_, kind, block), &signers)| {
                kind == Precommit && block.is_some() && self.is_quorum_at(node, signers)
            }) {
                return Err(Violation::new(
                    QUORUM_DECIDES,
                    format!("{node} has left height {decided}, in which no round had a quorum"),
                ));
            }
        }
        self.reached = self.reached.max(height);
        Ok(())
    }

    fn check_certificate(&self, node: NodeId, head: &Head, body: &Payload) -> Result<(), Violation> {
        let Some(votes) = certificate(head, body) else { return Ok(()) };
        let alike = votes.iter().filter(|vote| vote.round() == votes[0].round());
        if is_quorum(self.replicas, self.weight, alike.map(SignedVote::signer).collect()) {
            return Ok(());
        }
        let detail = format!("{node} has a certificate of height {} without a quorum in one round", head.words[0]);
        Err(Violation::new(CERTIFICATES_PROVE, detail))
    }

    /// Returns whether `node` can have seen a quorum. Its own vote may be durable and never sent, if it crashed in between.
    fn is_quorum_at(&self, node: NodeId, signers: PeerSet) -> bool {
        is_quorum(self.replicas, self.weight, signers.with(node))
    }
}

impl Referee for Votes {
    fn on_transmits(&mut self, node: NodeId, transmits: &[Transmit]) -> Result<(), Violation> {
        let mut votes = transmits.iter().flat_map(|transmit| own_votes(&transmit.head, &transmit.body));
        votes.try_for_each(|(height, vote)| self.on_vote(height, &vote))?;
        transmits.iter().try_for_each(|transmit| self.check_certificate(node, &transmit.head, &transmit.body))?;
        let height = transmits.iter().filter_map(|transmit| announced_height(&transmit.head)).max();
        self.on_height(node, height.unwrap_or(0))
    }

    fn on_records(&mut self, node: NodeId, records: &[Record]) -> Result<(), Violation> {
        records.iter().try_for_each(|record| self.check_certificate(node, &record.head, &record.body))
    }

    fn byzantine(&self) -> PeerSet {
        self.byzantine
    }

    fn suffice(&self, nodes: PeerSet) -> bool {
        is_quorum(self.replicas, self.weight, nodes.minus(self.byzantine))
    }

    /// A validator may be the only one that is locked, and then only its own proposal can win. Its turn comes once in a cycle of
    /// proposers, and each of the three timeouts of a round grows with the round (section III of the paper).
    fn timeouts_to_decide(&self) -> u64 {
        let ballots = self.heights.values().next_back().into_iter().flatten();
        let honest = ballots.filter(|(_, signers)| !signers.minus(self.byzantine).is_empty());
        let latest = honest.map(|(&(round, ..), _)| u64::from(round)).max().unwrap_or(0);
        let cycle = (self.replicas - 1 + self.weight) as u64;
        (latest..=latest + cycle).map(|round| 3 * (round + 1)).sum()
    }
}
