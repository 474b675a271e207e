//! The kinds of faults, their targets, and the table that describes each kind.
//!
//! Shared code asks [`FaultName::info`] for a property. Only the code that injects a fault, or checks a key that only it has, names
//! a kind.

use std::time::Duration;

use quorumbench_protocols::{PeerSet, names};
use serde::{Deserialize, Serialize};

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
    /// True if it is undone only once the cluster serves again. `lasts` is then the least that it lasts.
    pub lasts_until_served: bool,
}

names! {
    /// Kind of a fault.
    #[derive(Serialize, Deserialize)]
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
        Stop = "stop": "it is asked to stop, and is killed after `grace`; with `for` it restarts that long after its \
                        exit, otherwise never",
        RollingRestart = "rolling-restart": "each replica in turn is stopped and restarted, once the one before has \
                                             caught up",
    }
}

names! {
    /// Order of a rolling restart. The replicas that do not lead follow their ids.
    #[derive(Serialize, Deserialize)]
    RestartOrder {
        LeaderLast = "leader-last": "the leader restarts after all others",
        LeaderFirst = "leader-first": "the leader restarts first, so its successor must restart too",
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
    /// The replica stops as its operator would stop it, and is killed if it has not exited after `grace`.
    Stop { grace: Duration },
    /// One step of a rolling restart: the next replica is stopped, and restarted.
    RollingRestart {
        grace: Duration,
        order: RestartOrder,
        /// The time from the recovery of the last step until this one.
        wait: Duration,
        /// True if the replica returns to the build that it had before the upgrade.
        is_rollback: bool,
    },
}

/// A share or a factor, in billionths, so that faults can be compared exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        self.kind == FaultKind::Restart || self.kind.info().keeps_down && self.lasts.is_some()
    }

    /// Returns whether the fault separates clients from replicas.
    pub fn cuts_off_clients(&self) -> bool {
        let has_clients = |end| matches!(end, Target::Several(Nodes::All | Nodes::Clients | Nodes::Region(_)));
        match self.kind {
            FaultKind::Cut { to, .. } => has_clients(self.target) || has_clients(to),
            kind => kind.info().is_partition(),
        }
    }

    /// Creates a fault of the leader that is never undone.
    pub const fn new(at: Duration, kind: FaultKind) -> Self {
        Self { at, kind, target: Target::Leader, lasts: None, lasts_until_served: false }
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
    pub fn info(self) -> FaultInfo {
        self.name().info()
    }

    /// Returns the time that the target has to exit; `None` unless it is stopped gracefully.
    pub const fn grace(self) -> Option<Duration> {
        if let Self::Stop { grace } | Self::RollingRestart { grace, .. } = self { Some(grace) } else { None }
    }

    pub const fn is_rolling(self) -> bool {
        matches!(self, Self::RollingRestart { .. })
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
            Self::Stop { .. } => FaultName::Stop,
            Self::RollingRestart { .. } => FaultName::RollingRestart,
        }
    }
}

impl FaultName {
    /// Returns the fault's row of the table.
    #[rustfmt::skip]
    pub fn info(self) -> FaultInfo {
        use FaultEffect::{Crash, Cut, Isolation, Load, Loss, Membership, Pause, Slowdown, Split, Transfer};
        use FaultKey::{Ends, Extra, Factor, Grace, Joint, Ramp, Replicas, Share, Steps};
        use FaultText::{Fixed, OfPart, Verb};
        use OnSystems::{ByPackets, Directly};
        let change = |kind| fault(Membership, Fixed("a membership change began"), kind).takes(&[Replicas, Joint]);
        match self {
            Self::Kill => fault(Crash, Verb("died"), |_| FaultKind::Kill).keeps_down().hits_clients().on_systems(Directly),
            Self::Restart => fault(Crash, Verb("restarted"), |_| FaultKind::Restart).hits_clients().on_systems(Directly),
            Self::PowerOff => fault(Crash, Verb("lost power"), |_| FaultKind::PowerOff).keeps_down().on_systems(Directly),
            Self::Pause => fault(Pause, Verb("was paused"), |_| FaultKind::Pause).hits_clients().on_systems(Directly),
            Self::Partition => fault(Isolation, Verb("was cut off"), |_| FaultKind::Partition).on_systems(ByPackets),
            Self::SlowDisk => fault(Slowdown, OfPart("disk", "was slowed"), |set| FaultKind::SlowDisk { extra: set.extra })
                .needs(&[Extra]).needs_disk().on_systems(Directly),
            Self::SlowLink => fault(Slowdown, OfPart("link", "was slowed"), |set| FaultKind::SlowLink { extra: set.extra })
                .needs(&[Extra]).on_systems(ByPackets),
            Self::Slow => fault(Slowdown, Verb("was slowed"), |set| FaultKind::Slow { factor: set.factor as u32 })
                .needs(&[Factor]),
            Self::Transfer => fault(Transfer, Verb("was asked to transfer leadership"), |_| FaultKind::Transfer)
                .on_systems(Directly),
            Self::Split => fault(Split, Fixed("the network partition began"), |set| FaultKind::Split { replicas: set.replicas })
                .takes(&[Replicas]).on_systems(ByPackets),
            Self::Add => change(|set| FaultKind::Reconfigure { add: set.count(), remove: 0, joint: set.joint }),
            Self::Remove => change(|set| FaultKind::Reconfigure { add: 0, remove: set.count(), joint: set.joint }),
            Self::Replace => change(|set| FaultKind::Reconfigure { add: set.count(), remove: set.count(), joint: set.joint }),
            Self::Cut => fault(Cut, Verb("was cut"), |set| FaultKind::Cut { to: set.to, one_way: set.one_way })
                .takes(&[Ends]).on_systems(ByPackets),
            Self::Loss => fault(Loss, Verb("began to lose packets"),
                    |set| FaultKind::Loss { to: set.to, one_way: set.one_way, share: Ratio::new(set.loss) })
                .needs(&[Share]).takes(&[Ends]).on_systems(ByPackets),
            Self::Load => fault(Load, Fixed("the load changed"), |set| FaultKind::Load { factor: Ratio::new(set.factor), ramp: set.ramp })
                .needs(&[Factor]).takes(&[Ramp]).on_systems(Directly),
            Self::Stop => fault(Crash, Verb("was stopped"), |set| FaultKind::Stop { grace: set.grace })
                .takes(&[Grace]).keeps_down().on_systems(Directly),
            Self::RollingRestart => fault(Crash, Verb("was restarted"),
                    |set| FaultKind::RollingRestart { grace: set.grace, order: set.order, wait: set.wait, is_rollback: false })
                .takes(&[Grace, Steps]).keeps_down().on_systems(Directly),
        }
    }
}

/// The description of a kind of fault.
#[derive(Clone, Copy, Debug)]
pub struct FaultInfo {
    pub effect: FaultEffect,
    pub text: FaultText,
    /// Builds the fault from the values of its keys.
    pub build: fn(&FaultValues) -> FaultKind,
    pub(crate) required_keys: &'static [FaultKey],
    pub(crate) optional_keys: &'static [FaultKey],
    /// True if the target is dead until the fault is undone.
    pub keeps_down: bool,
    /// True if its target may be a client.
    pub hits_clients: bool,
    pub(crate) needs_disk: bool,
    pub(crate) on_systems: OnSystems,
}

/// The effect of a fault on the cluster. It decides the fault's events, and how its recovery is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultEffect {
    Crash,
    Pause,
    Isolation,
    Slowdown,
    Transfer,
    Split,
    Membership,
    Cut,
    Loss,
    Load,
}

/// The words with which an answer names a fault.
#[derive(Clone, Copy, Debug)]
pub enum FaultText {
    /// What happened to the target.
    Verb(&'static str),
    /// A part of the target, and what happened to it.
    OfPart(&'static str, &'static str),
    /// A text that names no target.
    Fixed(&'static str),
}

/// The keys that only some kinds of fault take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKey {
    Extra,
    Factor,
    Ramp,
    /// `loss`.
    Share,
    /// `from`, `to` and `one_way`.
    Ends,
    Replicas,
    Joint,
    Grace,
    /// `order`, `between` and `rollback`.
    Steps,
}

/// The values of those keys, with defaults for the ones that a config leaves out.
pub struct FaultValues {
    pub(crate) extra: Duration,
    pub(crate) factor: f64,
    pub(crate) ramp: Duration,
    pub(crate) loss: f64,
    pub(crate) to: Target,
    pub(crate) one_way: bool,
    pub(crate) replicas: Option<u32>,
    pub(crate) joint: bool,
    pub(crate) grace: Duration,
    pub(crate) order: RestartOrder,
    pub(crate) wait: Duration,
}

/// The means by which a fault reaches the members of a system, such as etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSystems {
    /// By a signal, a request, or a filter on its system calls.
    Directly,
    /// Only if the run forwards the members' packets. On hosts, a firewall can drop them.
    ByPackets,
    Unsupported,
}

const fn fault(effect: FaultEffect, text: FaultText, build: fn(&FaultValues) -> FaultKind) -> FaultInfo {
    FaultInfo {
        effect,
        text,
        build,
        required_keys: &[],
        optional_keys: &[],
        keeps_down: false,
        hits_clients: false,
        needs_disk: false,
        on_systems: OnSystems::Unsupported,
    }
}

impl FaultInfo {
    /// Returns the row of a kind that a result names; `None` for a fault that was only observed.
    pub fn named(name: &str) -> Option<Self> {
        FaultName::named(name).map(FaultName::info)
    }

    const fn needs(self, required_keys: &'static [FaultKey]) -> Self {
        Self { required_keys, ..self }
    }

    const fn takes(self, optional_keys: &'static [FaultKey]) -> Self {
        Self { optional_keys, ..self }
    }

    const fn keeps_down(self) -> Self {
        Self { keeps_down: true, ..self }
    }

    const fn hits_clients(self) -> Self {
        Self { hits_clients: true, ..self }
    }

    const fn needs_disk(self) -> Self {
        Self { needs_disk: true, ..self }
    }

    const fn on_systems(self, on_systems: OnSystems) -> Self {
        Self { on_systems, ..self }
    }

    pub fn has_key(self, key: FaultKey) -> bool {
        self.required_keys.contains(&key) || self.optional_keys.contains(&key)
    }

    /// Returns whether the fault hits some replicas or a client, and not links, the load, or each replica in turn.
    pub fn takes_target(self) -> bool {
        !matches!(self.effect, FaultEffect::Cut | FaultEffect::Loss | FaultEffect::Load)
            && !self.has_key(FaultKey::Steps)
    }

    /// Returns whether the fault drops all packets of some links.
    pub fn is_partition(self) -> bool {
        self.cuts_links() || self.effect == FaultEffect::Isolation
    }

    /// Returns whether the target must be a voter.
    pub fn needs_voter(self) -> bool {
        matches!(self.effect, FaultEffect::Split | FaultEffect::Membership)
    }

    /// Returns whether no node reaches the target while the fault lasts.
    pub fn stops_target(self) -> bool {
        matches!(self.effect, FaultEffect::Crash | FaultEffect::Pause | FaultEffect::Isolation)
    }

    /// Returns whether some nodes cannot reach each other while the fault lasts.
    pub fn cuts_off(self) -> bool {
        self.stops_target() || self.cuts_links()
    }

    /// Returns whether the fault separates nodes that all keep running.
    pub fn cuts_links(self) -> bool {
        matches!(self.effect, FaultEffect::Split | FaultEffect::Cut)
    }

    /// Returns whether a protocol must tolerate lost frames, or a new leader.
    pub(crate) fn needs_tolerance(self) -> bool {
        self.cuts_off() && self.effect != FaultEffect::Pause || self.effect == FaultEffect::Transfer
    }

    /// Returns whether the fault is over as soon as it has begun, so that it takes no duration.
    pub fn is_instant(self) -> bool {
        self.effect == FaultEffect::Crash && !self.keeps_down || self.effect == FaultEffect::Transfer
    }
}

impl FaultValues {
    /// Returns the number of replicas that join or leave.
    fn count(&self) -> u32 {
        self.replicas.unwrap_or(1)
    }
}
