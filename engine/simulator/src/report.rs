//! Text reports: a summary of many seeds, or the details of a failing one.

use std::fmt::{self, Write as _};

use quorumbench_config::spec::ReadsMode;
use quorumbench_config::text::thousands;
use quorumbench_machines::host;
use quorumbench_node::virtual_time::fault::{Injected, SimFault};
use quorumbench_protocols::quorum::Quorums;

use super::coverage::Coverage;
use super::runner::{Failure, SeedOutcome};
use super::swarm::Scenario;
use super::trace::LEGEND;
use super::world::{PerMode, Stats};

/// Sums over seeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    /// Number of seeds.
    pub seeds: u64,
    /// Sums of their statistics.
    pub stats: Stats,
}

impl Totals {
    /// Adds the outcome of a seed.
    pub(crate) fn add(&mut self, outcome: &SeedOutcome) {
        let (sum, stats) = (&mut self.stats, &outcome.stats);
        self.seeds += 1;
        sum.events += stats.events;
        sum.leaders += stats.leaders;
        sum.commands += stats.commands;
        sum.reads.iter_mut().zip(stats.reads).for_each(|(sum, reads)| *sum += reads);
        sum.slots += stats.slots;
        sum.changes += stats.changes;
        sum.virtual_ns += stats.virtual_ns;
        sum.injected += stats.injected;
    }

    /// Formats the sums for people. The text contains no real time, so the same seeds give the same bytes.
    pub(crate) fn text(&self) -> String {
        let stats = &self.stats;
        let number = |number: u64| thousands(number as f64);
        let mut text = String::new();
        for (name, value) in [
            ("seeds", number(self.seeds)),
            ("events", number(stats.events)),
            ("simulated time", format!("{} s", number(stats.virtual_ns / 1_000_000_000))),
            ("leader changes", number(stats.leaders.saturating_sub(self.seeds))),
            ("commands", number(stats.commands)),
            ("reads", reads(&stats.reads)),
            ("slots", number(stats.slots)),
            ("member changes", number(stats.changes)),
            ("faults", faults(&stats.injected)),
        ] {
            let _ = writeln!(text, "{name:<15} {value}");
        }
        text
    }
}

/// Formats the lines that follow those of [`Totals::text`].
pub(super) fn coverage(coverage: &Coverage) -> String {
    let groups = [
        ("seeds", coverage.group_seeds),
        ("restarts", coverage.split_logs),
        ("from a truncated log", coverage.split_truncated_logs),
    ];
    let bursts = [
        ("seeds", coverage.burst_seeds),
        ("at clients", coverage.client_bursts),
        ("at leaders", coverage.leader_bursts),
        ("at followers", coverage.follower_bursts),
        ("with relays", coverage.relayed_bursts),
        ("with merged records", coverage.merged_bursts),
        ("applied together", coverage.applied_bursts),
    ];
    format!("{:<15} {}\n{:<15} {}\n", "groups", counts(groups.into_iter()), "bursts", counts(bursts.into_iter()))
}

fn reads(reads: &PerMode) -> String {
    counts(ReadsMode::ALL.iter().zip(reads.iter().copied()))
}

fn faults(injected: &Injected) -> String {
    counts(SimFault::ALL.iter().map(|fault| (fault, injected[*fault])))
}

fn counts<T: fmt::Display>(of: impl Iterator<Item = (T, u64)>) -> String {
    let counted = of.filter(|&(_, count)| count > 0);
    let counts: Vec<_> = counted.map(|(what, count)| format!("{what} {}", thousands(count as f64))).collect();
    if counts.is_empty() { "none".into() } else { counts.join(", ") }
}

/// Describes a failing seed, with the command that runs it again.
pub fn failure(outcome: &SeedOutcome, failure: &Failure, replay: &str) -> String {
    let Scenario { seed, cluster, first_leader, spares, clients, .. } = &outcome.scenario;
    let mut text = String::new();
    let mut line = |words: std::fmt::Arguments<'_>| {
        let _ = writeln!(text, "{words}");
    };
    line(format_args!("VIOLATED  {}", failure.violation.property));
    line(format_args!("          {}", failure.violation.detail));
    line(format_args!("seed      {seed}"));
    line(format_args!("commit    {}", if host::commit().is_empty() { "unknown" } else { host::commit() }));
    line(format_args!(
        "cluster   {} replicas, {} spares, {} clients (reads: {}), window {}, batches of {} commands, values of {} B, election timeout {} ms",
        cluster.replicas,
        spares,
        clients.count,
        clients.mode,
        cluster.window,
        cluster.commands,
        cluster.payload,
        cluster.election_timeout_ns / 1_000_000
    ));
    if let Some(first) = first_leader {
        line(format_args!("leader    {first} is the configured first leader"));
    }
    if outcome.scenario.follower_reads {
        let commands = if outcome.scenario.forwards { "forward" } else { "redirect" };
        line(format_args!("followers serve reads and {commands} commands"));
    }
    if cluster.learners > 0 {
        line(format_args!("observers the last {} of the replicas", cluster.learners));
    }
    let quorums = cluster.quorums;
    if quorums != Quorums::majorities(cluster.voters()) {
        line(format_args!("quorums   {} promise, {} accept", quorums.phase1(), quorums.phase2()));
    }
    let drawn = outcome.scenario.fault_names();
    line(format_args!("drawn     {}", if drawn.is_empty() { "no faults".into() } else { drawn.join(" ") }));
    line(format_args!("injected  {}", faults(&outcome.stats.injected)));
    line(format_args!("\n{LEGEND}\n\nthe nodes after event {}:", outcome.stats.events));
    failure.states.iter().for_each(|state| line(format_args!("  {state}")));
    line(format_args!("\nthe last events:"));
    failure.last_events.iter().for_each(|event| line(format_args!("  {event}")));
    line(format_args!("\nreplay    {replay}   (--trace shows every event)"));
    text
}
