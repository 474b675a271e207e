//! Variants: a further world of a seed, which has several consensus groups, or the bursts of a cluster under load.
//!
//! A seed's first world has one group, and a turn for each frame. Its variant draws the same faults, and is checked for the same
//! properties in each group. It lasts half as long. Faults that aim at a leader take that of the first group. A
//! protocol with its own referee, such as Tendermint, has no variants.

use std::fmt;

use quorumbench_config::spec::ReadsMode;
use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::Prng;

use super::checked_protocol::Abilities;
use super::client::SimClientOptions;
use super::swarm::{Scenario, ScenarioOverrides, pick};

/// The parts of the measured code that a world runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Variant {
    /// Number of consensus groups. They share each replica's links and disk.
    pub(super) groups: u16,
    /// True if clients send many batches at once, and a replica's turn takes all frames that arrive close together.
    pub(super) has_bursts: bool,
    /// False if records are merged and durable at once. No replica can restart then, and replicas are judged by what
    /// they deliver, and not by their records.
    pub(super) has_disk: bool,
    /// True if the state machine only counts commands, as `null` does. Only batches without results are applied together.
    /// Each replica's count of commands is then checked instead of the clients' results.
    pub(super) only_counts: bool,
}

impl Variant {
    /// The first world of every seed.
    pub(super) const PLAIN: Self = Self { groups: 1, has_bursts: false, has_disk: true, only_counts: false };

    /// Draws groups for one seed in four, and bursts for one in four. Returns `None` for a seed with neither.
    /// A third of the seeds with bursts have no disk, and half of them only count commands.
    pub(super) fn draw(seed: u64) -> Option<Self> {
        let mut prng = Prng::new(seed).fork(1).fork(28);
        let groups = if prng.below(4) == 0 { pick(&mut prng, &[2, 2, 3, 4]) } else { 1 };
        let has_bursts = prng.below(4) == 0;
        let has_disk = !has_bursts || prng.below(3) > 0;
        let only_counts = has_bursts && prng.below(2) == 0;
        let variant = Self { groups, has_bursts, has_disk, only_counts };
        (variant != Self::PLAIN).then_some(variant)
    }

    /// Draws the scenario of `seed`, and adapts it to this variant.
    pub(super) fn scenario(self, seed: u64, mut overrides: ScenarioOverrides, abilities: &Abilities) -> Scenario {
        // Benchmarks change the members only of a single group, and the checks of a change need the logs.
        if self.groups > 1 || !self.has_disk {
            overrides.without.extend(SimFault::MEMBERSHIP);
        }
        if self.groups > 1 {
            // A shared log is truncated only once every group has a snapshot.
            overrides.strong.push(SimFault::Snapshots);
        }
        if self.has_bursts {
            overrides.without.push(SimFault::TinyWindow);
        }
        if !self.has_disk {
            overrides.without.extend(NEED_DISK);
        }
        if self.only_counts {
            overrides.reads = Some(ReadsMode::Log);
        }
        let mut scenario = Scenario::draw(seed, &overrides, abilities);
        // A variant has more events in the same time.
        scenario.safety_ns /= 2;
        let clients = &mut scenario.clients;
        clients.keys = clients.keys.max(self.groups.into());
        if self.only_counts {
            clients.reads = 0;
        }
        if self.has_bursts {
            // Few commands may overlap on a key, or the history cannot be checked.
            scenario.cluster.commands = scenario.cluster.commands.min(2);
            clients.commands = scenario.cluster.commands as u64;
            clients.count = clients.count.min(2);
            clients.keys = SimClientOptions::MAX_KEYS;
            clients.in_flight = MAX_IN_FLIGHT;
            clients.interval_ns = scenario.cluster.election_timeout_ns / 2;
        }
        scenario
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let groups = format!("{} groups", self.groups);
        let parts = [
            (self.groups > 1, groups.as_str()),
            (self.has_bursts, "bursts"),
            (!self.has_disk, "no disk"),
            (self.only_counts, "the machine `null`"),
        ];
        let present: Vec<_> = parts.into_iter().filter_map(|(is_present, part)| is_present.then_some(part)).collect();
        f.write_str(&present.join(", "))
    }
}

/// Most batches in flight of a client that sends bursts.
const MAX_IN_FLIGHT: usize = 32;

/// Faults of a disk, and those after which a replica restarts from it.
const NEED_DISK: [SimFault; 9] = [
    SimFault::Crash,
    SimFault::Blackout,
    SimFault::TornTail,
    SimFault::SlowDisk,
    SimFault::DiskOrder,
    SimFault::DiskFailure,
    SimFault::Rot,
    SimFault::ShortReign,
    SimFault::Overwrite,
];
