//! `[[faults]]`: faults injected into the cluster during the measurement.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::Complaint;
use super::key::{self, DAY, Key, MINUTE};
use super::names::names;
use super::tables::{List, Row, keys_of_list};
use super::value::{Kind, Value, from_value};

mod check;
mod members;
mod shards;

pub(super) use check::check;
pub(crate) use members::fewest_voters;

/// A fault to inject into one replica during the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Start, counted from the start of the measured window.
    pub at: Duration,
    /// Kind of the fault.
    pub kind: FaultKind,
    /// Replica that suffers the fault.
    pub target: Target,
    /// Duration, after which the fault is undone; `None` if it is permanent or instantaneous.
    pub lasts: Option<Duration>,
}

names! {
    /// Kind of a fault.
    FaultName {
        Kill = "kill": "it dies and loses its connections; with `for` it comes back after that long, else never",
        Restart = "restart": "it dies, and comes back at once",
        Pause = "pause": "it stands still, with its connections open, and then goes on",
        Partition = "partition": "it is cut off from everybody, replicas and clients: what is sent meanwhile is lost",
        SlowDisk = "slow-disk": "each sync of its log takes `extra` longer",
        SlowLink = "slow-link": "everything that it sends arrives `extra` later",
        Slow = "slow": "it works at 1/`factor` of its speed",
        Transfer = "transfer": "the leader hands over to the next replica",
        Split = "split": "it and the next ones, `replicas` in all, are cut off from the others; both sides keep clients",
        Add = "add": "`replicas` new ones catch up, and then vote",
        Remove = "remove": "it and the next ones, `replicas` in all, cease to be members",
        Replace = "replace": "as many new replicas are added as are removed",
    }
}

/// Kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultKind {
    /// The replica dies and loses its connections. It restarts when the fault is undone.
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
}

/// Choice of the replica that suffers a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
}

impl Fault {
    /// Returns whether the fault kills a replica and restarts it later.
    pub fn returns(&self) -> bool {
        self.kind == FaultKind::Restart || self.kind == FaultKind::Kill && self.lasts.is_some()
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
        }
    }
}

/// A `[[faults]]` table, defaults included.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Setting(pub(super) Row);

impl Setting {
    /// Lists the fault once for each time that it occurs.
    pub(super) fn faults(&self) -> impl Iterator<Item = Fault> {
        let fault = self.first();
        let (every, times) = self.repeats();
        (0..times).map(move |nth| Fault { at: fault.at + every * nth, ..fault })
    }

    fn value(&self, key: &Key) -> Option<&Value> {
        self.0.value(key)
    }

    fn name(&self) -> FaultName {
        self.value(&KIND).expect("it was checked").get()
    }

    fn first(&self) -> Fault {
        let extra = self.0.get(&EXTRA).unwrap_or_default();
        let replicas = self.0.get(&REPLICAS);
        let count = replicas.unwrap_or(1);
        let joint = self.value(&JOINT) == Some(&Value::Switch(true));
        Fault {
            at: self.0.get(&AT).expect("it was checked"),
            kind: match self.name() {
                FaultName::Kill => FaultKind::Kill,
                FaultName::Restart => FaultKind::Restart,
                FaultName::Pause => FaultKind::Pause,
                FaultName::Partition => FaultKind::Partition,
                FaultName::SlowDisk => FaultKind::SlowDisk { extra },
                FaultName::SlowLink => FaultKind::SlowLink { extra },
                FaultName::Slow => FaultKind::Slow { factor: self.0.get(&FACTOR).unwrap_or(1) },
                FaultName::Transfer => FaultKind::Transfer,
                FaultName::Split => FaultKind::Split { replicas },
                FaultName::Add => FaultKind::Reconfigure { add: count, remove: 0, joint },
                FaultName::Remove => FaultKind::Reconfigure { add: 0, remove: count, joint },
                FaultName::Replace => FaultKind::Reconfigure { add: count, remove: count, joint },
            },
            target: match self.value(&TARGET) {
                Some(Value::Count(id)) => Target::Id(*id as u32),
                Some(Value::Choice(name)) if *name == FOLLOWER => Target::Follower,
                Some(Value::Choice(name)) if *name == ANY => Target::Any,
                Some(Value::Choice(name)) if *name == CLIENT => Target::Client,
                _ => Target::Leader,
            },
            lasts: self.0.get(&FOR),
        }
    }

    /// Returns the interval between occurrences, and their number.
    fn repeats(&self) -> (Duration, u32) {
        let every = self.value(&EVERY).map(Value::duration).unwrap_or_default();
        (every, self.0.get(&TIMES).unwrap_or(1))
    }
}

/// The key to point at, and the complaint about it.
type Wrong = (&'static Key, Complaint);

pub(super) static LIST: List =
    List { name: "faults", one: "a fault", keys: KEYS, required: &[&AT, &KIND], assumed: &[&TARGET] };

const LEADER: &str = "leader";
const FOLLOWER: &str = "follower";
const CLIENT: &str = "client";
const ANY: &str = "any";

const MILLISECOND: Duration = Duration::from_millis(1);

keys_of_list! { "faults":
    AT = key("at", key::duration(Duration::ZERO, DAY), "5s",
        "the time, from the start of the measured window");
    KIND = key("kind", Kind::Choice(FaultName::CHOICES), "kill",
        "the kind of fault");
    TARGET = key("target", Kind::Target(&[LEADER, FOLLOWER, ANY, CLIENT]), LEADER,
        "the replica, or the first client");
    FOR = key("for", key::duration(MILLISECOND, DAY), "3s",
        "the duration, after which the fault is undone");
    EXTRA = key("extra", key::duration(Duration::from_micros(1), MINUTE), "10ms",
        "additional delay of a disk or a link");
    FACTOR = key("factor", key::count(2, 1000), "10",
        "the factor by which a node gets slower");
    REPLICAS = key("replicas", key::count(1, 62), "2",
        "replicas on the target's side of a split (the largest minority), or added, removed or replaced (one)");
    JOINT = key("joint", Kind::Switch, "true",
        "change all voters at once, by joint consensus, instead of one at a time");
    EVERY = key("every", key::duration(MILLISECOND, DAY), "5s",
        "the interval between repetitions, from start to start");
    TIMES = key("times", key::count(2, 1000), "3",
        "the number of repetitions");
}
