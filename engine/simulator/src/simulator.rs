//! The simulator for one protocol, without that protocol's type.

use quorumbench_protocols::{Protocol, Settings};

use super::checked_protocol::{Abilities, CheckedProtocol};
use super::coverage::Coverage;
use super::opaque::Opaque;
use super::runner::{self, Print, SeedOutcome};
use super::swarm::ScenarioOverrides;

/// The simulator for one protocol.
#[derive(Clone, Copy, Debug)]
pub struct Simulator {
    pub abilities: Abilities,
    pub run: RunSeed,
}

type RunSeed = fn(u64, &ScenarioOverrides, Option<&Settings>, Option<Print>) -> (SeedOutcome, Coverage);

impl Simulator {
    /// Checks a protocol by what it delivers.
    pub const fn opaque<P: Protocol + Send + 'static>() -> Self {
        Self::of::<Opaque<P>>()
    }

    /// Checks a protocol by the properties of its paper too.
    pub const fn of<P: CheckedProtocol>() -> Self {
        Self::new(P::ABILITIES, |seed, overrides, guest, print| {
            runner::run_refereed::<P>(seed, overrides, guest, None, print)
        })
    }

    pub const fn new(abilities: Abilities, run: RunSeed) -> Self {
        Self { abilities, run }
    }
}
