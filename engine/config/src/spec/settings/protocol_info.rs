//! The facts of one protocol.

use std::any::Any;

use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::{CommitNotice, Feature, NodeId, PeerSet, Protocol, SettingError};

use super::own::{OwnSetting, SystemFacts};
use super::point::Point;

/// The description of a protocol: its name, and what it can do.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct ProtocolInfo {
    pub name: &'static str,
    pub purpose: &'static str,
    pub role: Role,
    pub features: &'static [Feature],
    /// Keys of the table that has the protocol's name.
    pub settings: &'static [OwnSetting],
    /// Gives a point's settings to its nodes; `None` for a protocol that orders nothing, or is not in this build.
    pub try_settings: Option<TrySettings>,
    /// True for a store that waits for other replicas before it answers.
    pub is_coordinated: bool,
    /// Returns whether these replicas can decide without the others; `None` where a majority can.
    pub is_quorum: Option<fn(&Point, PeerSet) -> bool>,
    /// Returns whether it promises agreement beside the twins of a point.
    pub bears_twins: fn(&Point) -> bool,
    /// The time at which followers hear of a commit, where the protocol leaves no choice.
    pub commit_notice: Option<CommitNotice>,
    /// True if followers start an election when the leader's connection closes: in this system, or in the one that the protocol
    /// comes from.
    pub elects_on_disconnect: bool,
    /// True if the protocol's code is not this project's: a library, or that of a program.
    pub is_guest: bool,
    /// The crate and version of a library.
    pub version: Option<&'static str>,
    /// The differences from the built-in protocols that a reader of its row must know.
    pub differences: Option<&'static str>,
    /// The number of ports of each replica. Clients use the first, and other replicas the rest, if there are more.
    pub ports: usize,
    /// True if its replicas report their logs: slots, syncs and applied commands.
    pub reports_log: bool,
    /// True if its replicas report their traffic: bytes, copies and system calls.
    pub reports_traffic: bool,
    /// True if its messages take the engine's transports and windows, so that their settings and limits apply.
    pub uses_transports: bool,
    /// True if a replica works on one thread, which the run can pin, and whose utilisation shows a bottleneck.
    pub has_one_thread: bool,
    /// True if the run preloads each replica's memory. Otherwise it writes each key once, as a client.
    pub preloads_replicas: bool,
    /// The smallest value by which `--check` can tell two writes apart.
    pub min_checked_value_bytes: usize,
    /// `None` unless its replicas are processes of another program.
    pub system: Option<SystemFacts>,
    /// The adapter of a system. Only the crate of systems knows its type.
    pub adapter: Option<&'static (dyn Any + Send + Sync)>,
}

type TrySettings = fn(&Point) -> Result<(), SettingError>;

/// The part that a protocol plays in an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Orders commands in a log, under an elected leader.
    Led,
    /// Orders commands in a log, which every replica may propose.
    Leaderless,
    /// Orders blocks, each with the batches that all replicas have taken.
    Chain { has_log: bool },
    /// Serves as a baseline, and does less than a protocol must.
    Baseline,
    /// Takes commands at each replica, and merges their writes without a log.
    Store(Propagation),
    /// Runs trials without clients.
    Trials(ExperimentKind),
}

/// Kind of experiment that a protocol takes part in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExperimentKind {
    /// Clients send commands, and replicas order or merge them.
    Commands,
    /// An update spreads among nodes.
    Epidemics,
    /// Replicas are updated apart, and agree again.
    Reconciliation,
    /// Nodes crash, and the others find out.
    Detection,
}

impl ProtocolInfo {
    /// Describes a protocol without replicas of a log.
    pub const fn new(name: &'static str, purpose: &'static str, role: Role) -> Self {
        Self {
            name,
            purpose,
            role,
            features: &[],
            settings: &[],
            try_settings: None,
            is_coordinated: false,
            is_quorum: None,
            bears_twins: |_| false,
            commit_notice: None,
            elects_on_disconnect: false,
            is_guest: false,
            version: None,
            differences: None,
            ports: 1,
            reports_log: true,
            reports_traffic: true,
            uses_transports: true,
            has_one_thread: true,
            preloads_replicas: true,
            min_checked_value_bytes: 0,
            system: None,
            adapter: None,
        }
    }

    /// Describes a baseline, which survives no faults and so is not checked.
    pub const fn baseline<P: Protocol + Send + 'static>(name: &'static str, purpose: &'static str) -> Self {
        Self { role: Role::Baseline, ..Self::of::<P>(name, purpose) }
    }

    /// Describes a protocol that orders commands in a log.
    pub const fn of<P: Protocol + Send + 'static>(name: &'static str, purpose: &'static str) -> Self {
        Self {
            features: P::FEATURES,
            try_settings: Some(try_settings::<P>),
            ..Self::new(name, purpose, if P::LEADERLESS { Role::Leaderless } else { Role::Led })
        }
    }

    /// Marks a protocol that a program adds.
    #[must_use]
    pub const fn guest(self) -> Self {
        Self { is_guest: true, ..self }
    }

    pub const fn has(&self, feature: Feature) -> bool {
        let mut index = 0;
        while index < self.features.len() && self.features[index] as u8 != feature as u8 {
            index += 1;
        }
        index < self.features.len()
    }

    /// Says how to get a library that this build lacks; `None` for any other protocol.
    pub fn missing(&self) -> Option<String> {
        (self.role == Role::Led && self.try_settings.is_none() && self.system.is_none()).then(|| {
            format!(
                "{} is not in this build: get it with `cargo install --path engine --features libraries`, in the repository",
                self.name
            )
        })
    }
}

/// Gives the point's settings to a node of each replica, which is then dropped.
fn try_settings<P: Protocol>(point: &Point) -> Result<(), SettingError> {
    let ids = (0..point.replica_nodes() as u32).map(NodeId);
    let mut configs = ids.filter_map(|id| Some(point.protocol_config(id, *point.groups_of(id).first()?)));
    configs.try_for_each(|config| P::new(&config, 1).configure(&point.settings))
}
