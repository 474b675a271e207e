//! Faults as typed settings: their kinds and their targets.

use std::time::Duration;

use quorumbench_protocols::PeerSet;
use serde::{Deserialize, Serialize};

use super::names::names;

/// A fault to inject during the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Start, counted from the start of the measured window.
    pub at: Duration,
    /// Kind of the fault.
    pub kind: FaultKind,
    /// Nodes that suffer the fault; for links, one of their ends.
    pub target: Target,
    /// Duration, after which the fault is undone; `None` if it is permanent or instantaneous.
    pub lasts: Option<Duration>,
}

names! {
    /// Kind of a fault.
    FaultName {
        Kill = "kill": "its process dies, which closes its connections; with `for` it restarts after that time, \
                        otherwise never",
        Restart = "restart": "its process dies, and restarts at once",
        Pause = "pause": "it is paused with its connections open, and then resumes",
        Partition = "partition": "it is isolated from all replicas and clients: what is sent meanwhile is lost",
        SlowDisk = "slow-disk": "each sync of its log takes `extra` longer",
        SlowLink = "slow-link": "everything that it sends arrives `extra` later",
        Slow = "slow": "it runs at 1/`factor` of its speed",
        Transfer = "transfer": "the leader transfers leadership to the next replica",
        Split = "split": "a network partition: it and the next replicas, `replicas` in all, are cut off from the \
                          others; both sides keep clients",
        Add = "add": "`replicas` new replicas catch up, and then vote",
        Remove = "remove": "it and the next replicas, `replicas` in all, are removed from the membership",
        Replace = "replace": "as many new replicas are added as are removed",
        PowerOff = "power-off": "its machine loses power, which closes no connection; with `for` it restarts after \
                                 that time, otherwise never",
        Cut = "cut": "the links between `from` and `to` drop all packets",
        Loss = "loss": "the links between `from` and `to` drop the share `loss` of their packets",
        Load = "load": "clients send `factor` times as many commands, at once or after a `ramp`",
    }
}

/// Kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultKind {
    /// The replica dies, which closes its connections. It restarts when the fault is undone.
    Kill,
    /// The replica dies and restarts at once.
    Restart,
    /// The replica stands still with its connections open, like a stopped process.
    Pause,
    /// All frames from and to the replica are lost, including those of clients.
    Partition,
    /// Each sync of its disk takes longer.
    SlowDisk {
        /// Added to each sync.
        extra: Duration,
    },
    /// All frames that the replica sends, to replicas and clients alike, arrive later.
    SlowLink {
        /// Added to each frame's delay.
        extra: Duration,
    },
    /// The replica's thread sleeps after each turn for `factor` - 1 times as long as the turn took.
    Slow {
        /// Slowdown: the replica runs at 1/`factor` of its speed.
        factor: u32,
    },
    /// The leader is asked to transfer leadership to the next replica.
    Transfer,
    /// All frames between two sides of the cluster are lost. Each side has replicas and clients.
    Split {
        /// Voters on the target's side: it and the next ones. `None` for the largest minority.
        replicas: Option<u32>,
    },
    /// The membership changes. New replicas catch up as learners before they vote.
    Reconfigure {
        /// Number of new voters.
        add: u32,
        /// Number of voters that leave: the target and the next ones.
        remove: u32,
        /// Changes all voters at once, by joint consensus, instead of one at a time.
        joint: bool,
    },
    /// The replica's machine dies, so its connections stay open until the fault is undone and the replica restarts.
    PowerOff,
    /// All frames between the target and other nodes are lost.
    Cut {
        /// The other end of the links.
        to: Target,
        /// Spares the frames towards the target.
        one_way: bool,
    },
    /// The links between the target and other nodes lose packets, which the transport sends again.
    Loss {
        /// The other end of the links.
        to: Target,
        /// Spares the packets towards the target.
        one_way: bool,
        /// The share that is lost, in place of the links' own.
        share: Ratio,
    },
    /// The rate of an open loop changes.
    Load {
        /// The new rate over the one before.
        factor: Ratio,
        /// Time in which the new rate is reached.
        ramp: Duration,
    },
}

/// A share or a factor, in billionths, so that faults can be compared exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ratio(u64);

impl Ratio {
    /// Rounds a number that is not negative.
    pub fn new(number: f64) -> Self {
        Self((number * 1e9).round() as u64)
    }

    /// Returns the number.
    pub fn get(self) -> f64 {
        self.0 as f64 / 1e9
    }
}

/// Choice of the replica that suffers a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// The leader when the fault starts; with several consensus groups, the first group's. Without a leader, the fault
    /// waits.
    Leader,
    /// The next running voter after the leader.
    Follower,
    /// A running replica, drawn from the run's seed.
    Any,
    /// The replica with this id. If it is down, the fault waits.
    Id(u32),
    /// No replica, but the first client, with the coordinators of its transactions.
    Client,
    /// Several nodes at once.
    Several(Nodes),
}

/// Several nodes of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Nodes {
    /// The replicas with these ids.
    Ids(PeerSet),
    /// The nodes of a region, by its index among the [names](crate::spec::Regions::names).
    Region(usize),
    /// All replicas.
    Replicas,
    /// All clients.
    Clients,
    /// All replicas and clients.
    All,
}

impl Fault {
    /// Returns whether the fault kills a replica and restarts it later.
    pub fn returns(&self) -> bool {
        self.kind == FaultKind::Restart || self.kind.keeps_down() && self.lasts.is_some()
    }

    /// Creates a fault of the leader that is never undone.
    pub const fn new(at: Duration, kind: FaultKind) -> Self {
        Self { at, kind, target: Target::Leader, lasts: None }
    }

    /// Returns the same fault for another target.
    #[must_use]
    pub const fn on(self, target: Target) -> Self {
        Self { target, ..self }
    }

    /// Returns the same fault, undone after this long.
    #[must_use]
    pub const fn lasting(self, lasts: Duration) -> Self {
        Self { lasts: Some(lasts), ..self }
    }
}

impl FaultKind {
    /// Returns whether the target is dead until the fault is undone.
    pub(crate) const fn keeps_down(self) -> bool {
        matches!(self, Self::Kill | Self::PowerOff)
    }

    /// Returns whether the target must be a voter.
    pub(crate) const fn needs_voter(self) -> bool {
        matches!(self, Self::Split { .. } | Self::Reconfigure { .. })
    }

    /// The name in a config.
    pub const fn name(self) -> FaultName {
        match self {
            Self::Kill => FaultName::Kill,
            Self::Restart => FaultName::Restart,
            Self::Pause => FaultName::Pause,
            Self::Partition => FaultName::Partition,
            Self::SlowDisk { .. } => FaultName::SlowDisk,
            Self::SlowLink { .. } => FaultName::SlowLink,
            Self::Slow { .. } => FaultName::Slow,
            Self::Transfer => FaultName::Transfer,
            Self::Split { .. } => FaultName::Split,
            Self::Reconfigure { remove: 0, .. } => FaultName::Add,
            Self::Reconfigure { add: 0, .. } => FaultName::Remove,
            Self::Reconfigure { .. } => FaultName::Replace,
            Self::PowerOff => FaultName::PowerOff,
            Self::Cut { .. } => FaultName::Cut,
            Self::Loss { .. } => FaultName::Loss,
            Self::Load { .. } => FaultName::Load,
        }
    }
}

impl FaultName {
    /// Returns whether the fault hits replicas or a client, and not links or the load.
    pub(crate) const fn takes_target(self) -> bool {
        !matches!(self, Self::Cut | Self::Loss | Self::Load)
    }
}
