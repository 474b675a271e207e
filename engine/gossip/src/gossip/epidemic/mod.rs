//! Epidemics among gossip's state machines ([`quorumbench_protocols::gossip`]) in virtual time, one event after the other.
//!
//! [`crate::gossip::population`] applies the same rules to bitsets, for millions of nodes at once. A test checks that both
//! give the same results.

mod trips;
mod updates;
mod virtual_time;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::Rounds;
use quorumbench_protocols::gossip::{self, Backup, GossipConfig, Judging, Mongering};
use quorumbench_protocols::{Nanos, NodeId, Prng};
use trips::Trips;
pub(crate) use updates::Updates;
pub use updates::together;
pub use virtual_time::VirtualTime;
pub(crate) use virtual_time::refusal;

use super::results::Epidemic;
use crate::gossip::population::{Summary, TrialProgress, TrialTimes, epidemic_of, places, stages};
use crate::gossip::settings::{Gossip, PartnerChoice, Style};

/// Runs `gossip.trials` epidemics in virtual time, as [`crate::gossip::population::epidemic`] does over a population.
pub fn epidemic(
    nodes: usize,
    gossip: &Gossip,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Option<Epidemic> {
    summary(nodes, gossip, seed, threads, interrupted, progress).map(|summary| summary.epidemic)
}

pub(super) fn summary(
    nodes: usize,
    gossip: &Gossip,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Option<Summary> {
    epidemic_of(nodes, gossip, seed, threads, interrupted, progress, &|| {
        let mut world = VirtualTime::new(nodes, gossip);
        move |prng, go_on: &dyn Fn() -> bool| {
            let trial = world.trial(prng, go_on)?;
            Some((TrialTimes::recorded(nodes, gossip, &trial, &world.timings()), trial))
        }
    })
}

/// Configuration shared by all nodes and trials.
#[derive(Debug)]
pub(crate) struct Rules {
    config: GossipConfig,
    backup: Option<Backup>,
    /// Set in asynchronous rounds: the cycles of each node have a phase of their own, and its turn comes at their start.
    own_clocks: bool,
}

impl Rules {
    pub(crate) fn new(nodes: usize, rules: &Gossip) -> Self {
        let backup = Backup { every: rules.anti_entropy_every as u64, redistributes: rules.redistribute };
        Self {
            config: config(nodes, rules),
            backup: (backup.every > 0).then_some(backup),
            own_clocks: rules.rounds == Rounds::Asynchronous,
        }
    }

    /// Creates one of the [`members`](Self::members).
    pub(crate) fn node(&self, config: GossipConfig, seed: u64) -> gossip::Gossip {
        let node = gossip::Gossip::new(config, seed);
        if let Some(backup) = self.backup { node.with_backup(backup) } else { node }
    }

    /// Returns the configuration and seed of every node of a trial. Cycles take `interval`; the first begins at
    /// `first_cycle`.
    pub(crate) fn members(
        &self,
        first_cycle: Nanos,
        interval: u64,
        prng: &mut Prng,
    ) -> impl Iterator<Item = (GossipConfig, u64)> {
        (0..self.config.nodes).map(move |id| {
            let seed = prng.next_u64();
            let phase = if self.own_clocks { prng.below(interval) } else { 0 };
            let turns = if self.own_clocks { 0 } else { interval / 2 };
            let (id, first_cycle, rules) = (NodeId(id), first_cycle + phase, self.config.clone());
            (GossipConfig { id, first_cycle, interval, turns, ..rules }, seed)
        })
    }
}

/// Returns the configuration that all nodes share, with the id 0.
fn config(nodes: usize, rules: &Gossip) -> GossipConfig {
    // Asynchronous rounds have no common start of a cycle to judge by, so a contact is judged on arrival.
    let at_start = rules.judging == Judging::Snapshot && rules.rounds == Rounds::Synchronous;
    GossipConfig {
        style: match rules.style {
            Style::DirectMail => gossip::Style::DirectMail,
            Style::AntiEntropy => gossip::Style::AntiEntropy,
            Style::Rumor | Style::EagerPush | Style::Mesh => gossip::Style::Rumor(mongering(rules)),
            Style::MedianCounter => gossip::Style::MedianCounter(stages(nodes)),
            Style::Plumtree => gossip::Style::Plumtree { graft_timeout: rules.graft_timeout as u64 },
        },
        exchange: rules.exchange,
        fanout: rules.fanout,
        partners: match (rules.partners, places(nodes, rules)) {
            (_, Some(places)) => gossip::Partners::Near(Arc::new(places)),
            (PartnerChoice::NotSender, _) => gossip::Partners::NotSender,
            (PartnerChoice::NotSent, _) => gossip::Partners::NotSent,
            (PartnerChoice::NotSenderNorSent, _) => gossip::Partners::NotSenderNorSent,
            _ => gossip::Partners::Uniform,
        },
        connection_limit: rules.connection_limit,
        hunt_limit: rules.hunt_limit,
        judging: if at_start { Judging::Snapshot } else { Judging::Arrival },
        acts: rules.acts,
        ..GossipConfig::new(NodeId(0), nodes as u32)
    }
}

fn mongering(rules: &Gossip) -> Mongering {
    Mongering {
        interest: rules.interest,
        stop: rules.stop,
        k: rules.k as u64,
        reset: rules.reset,
        pulls: rules.pulls,
        toss: rules.toss,
        minimize: rules.minimize,
    }
}
