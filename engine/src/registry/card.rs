//! The description of one protocol.

use std::process::ExitCode;

use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::{Feature, Protocol};

use crate::cluster::Builder;
use crate::sim::cli::SimArgs;
use crate::sim::{CheckedProtocol, Opaque, Simulator};
use crate::spec::ExperimentKind;

/// The description of a protocol: its name, what it can do, and the functions that build and check it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Card {
    pub(crate) name: &'static str,
    pub(crate) purpose: &'static str,
    pub(crate) role: Role,
    pub(crate) features: &'static [Feature],
    /// Keys of the table that has the protocol's name.
    pub(crate) settings: &'static [OwnSetting],
    /// Functions that build replicas; `None` for a protocol that orders nothing, or is not in this build.
    pub(crate) builder: Option<Builder>,
    pub(crate) checker: Option<Checker>,
    /// The crate and version of a library.
    pub(crate) version: Option<&'static str>,
    /// The differences from the built-in protocols that a reader of its row must know.
    pub(crate) differences: Option<&'static str>,
}

/// The part that a protocol plays in an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Orders commands in a log, under an elected leader.
    Led,
    /// Orders commands in a log, which every replica may propose.
    Leaderless,
    /// Serves as a baseline, and does less than a protocol must.
    Floor,
    /// Answers commands at each replica alone, and merges their writes later.
    Store(Propagation),
    /// Runs trials without clients.
    Trials(ExperimentKind),
}

/// The way in which `sim` checks a protocol.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Checker {
    /// Worlds with clients, whose commands the protocol orders.
    Log(Simulator),
    /// A command of the family, which gets the first seed and the number of seeds.
    Own(fn(&SimArgs, u64, u64) -> ExitCode),
}

/// A key that a protocol declares for itself. The form of its default decides its type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnSetting {
    pub(crate) name: &'static str,
    pub(crate) default: &'static str,
    pub(crate) doc: &'static str,
}

impl Card {
    /// Describes a protocol without replicas of a log.
    pub(crate) const fn new(name: &'static str, purpose: &'static str, role: Role) -> Self {
        Self {
            name,
            purpose,
            role,
            features: &[],
            settings: &[],
            builder: None,
            checker: None,
            version: None,
            differences: None,
        }
    }

    /// Describes a floor, which survives no faults and so is not checked.
    pub(crate) const fn floor<P: Protocol + Send + 'static>(name: &'static str, purpose: &'static str) -> Self {
        Self { builder: Some(Builder::of::<P>()), ..Self::new(name, purpose, Role::Floor) }
    }

    /// Describes a protocol that is checked by what it delivers.
    pub(crate) const fn of<P: Protocol + Send + 'static>(name: &'static str, purpose: &'static str) -> Self {
        Self::ordering::<P>(name, purpose, Simulator::of::<Opaque<P>>())
    }

    /// Describes a protocol that is checked by the properties of its paper too.
    pub(crate) const fn checked<P: CheckedProtocol>(name: &'static str, purpose: &'static str) -> Self {
        Self::ordering::<P>(name, purpose, Simulator::of::<P>())
    }

    const fn ordering<P: Protocol + Send + 'static>(
        name: &'static str,
        purpose: &'static str,
        simulator: Simulator,
    ) -> Self {
        Self {
            features: P::FEATURES,
            builder: Some(Builder::of::<P>()),
            checker: Some(Checker::Log(simulator)),
            ..Self::new(name, purpose, if P::LEADERLESS { Role::Leaderless } else { Role::Led })
        }
    }

    pub(crate) const fn has(&self, feature: Feature) -> bool {
        let mut index = 0;
        while index < self.features.len() && self.features[index] as u8 != feature as u8 {
            index += 1;
        }
        index < self.features.len()
    }

    /// Returns the simulator of a protocol that has a log.
    pub(crate) const fn simulator(&self) -> Option<Simulator> {
        if let Some(Checker::Log(simulator)) = self.checker { Some(simulator) } else { None }
    }

    /// Says how to get a library that this build lacks; `None` for any other protocol.
    pub(crate) fn missing(&self) -> Option<String> {
        (self.role == Role::Led && self.builder.is_none()).then(|| {
            format!(
                "{} is not in this build: get it with `cargo install --path engine --features libraries`, in the repository",
                self.name
            )
        })
    }
}
