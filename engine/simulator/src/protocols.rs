//! Simulation of a protocol by its name.

use quorumbench_config::spec::{ProtocolName, Spec};
use quorumbench_protocols::Settings;

use super::checked_protocol::Abilities;
use super::checkers;
use super::coverage::Coverage;
use super::runner::{Print, SeedOutcome};
use super::swarm::ScenarioOverrides;

/// Runs one seed of the protocol of this name, with the defaults of its own keys. Returns `None` for a baseline, which survives
/// no faults, for a protocol that orders nothing, and for a library that is not in this build.
pub fn run(
    protocol: ProtocolName,
    seed: u64,
    overrides: &ScenarioOverrides,
    print: Option<Print>,
) -> Option<SeedOutcome> {
    run_with_coverage(protocol, seed, overrides, print).map(|(outcome, _)| outcome)
}

/// Runs one seed as [`run`] does, and also returns what it has reached.
pub fn run_with_coverage(
    protocol: ProtocolName,
    seed: u64,
    overrides: &ScenarioOverrides,
    print: Option<Print>,
) -> Option<(SeedOutcome, Coverage)> {
    let settings = if protocol.is_guest() {
        Spec::of_protocol(protocol, &[]).ok()?.points().swap_remove(0).settings
    } else {
        Settings::default()
    };
    run_with(protocol, &settings, seed, overrides, print)
}

/// Runs one seed as [`run_with_coverage`] does, with these values of the protocol's own keys.
pub(super) fn run_with(
    protocol: ProtocolName,
    settings: &Settings,
    seed: u64,
    overrides: &ScenarioOverrides,
    print: Option<Print>,
) -> Option<(SeedOutcome, Coverage)> {
    let simulator = checkers::simulator(protocol)?;
    Some((simulator.run)(seed, overrides, protocol.is_guest().then_some(settings), print))
}

/// Returns the optional features of a protocol; `None` where [`run`] returns `None`.
pub fn abilities(protocol: ProtocolName) -> Option<Abilities> {
    checkers::simulator(protocol).map(|simulator| simulator.abilities)
}
