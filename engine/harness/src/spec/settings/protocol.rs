//! The name of a protocol, and what its `ProtocolInfo` says of it.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::LazyLock;

use quorumbench_protocols::Feature;
use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::names::Choice;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::registry::{self, ProtocolInfo, Role};
pub use crate::released::ProtocolName;
use crate::spec::parsing::description_file::DescriptionFile;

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

impl ProtocolName {
    /// The names and purposes of [`ALL`](Self::ALL), in the same order.
    pub const CHOICES: &'static [Choice] = &{
        let mut choices = [Choice { name: "", purpose: "" }; Self::ALL.len()];
        let mut index = 0;
        while index < choices.len() {
            choices[index] = Self::ALL[index].choice();
            index += 1;
        }
        choices
    };

    /// Returns every protocol that this program knows, family by family.
    pub fn all() -> &'static [Self] {
        static ALL: LazyLock<Vec<ProtocolName>> =
            LazyLock::new(|| registry::protocols().iter().copied().map(ProtocolName::of).collect());
        &ALL
    }

    /// Returns the names and purposes of [`all`](Self::all).
    pub(in crate::spec) fn choices() -> &'static [Choice] {
        static CHOICES: LazyLock<Vec<Choice>> =
            LazyLock::new(|| ProtocolName::all().iter().copied().map(ProtocolName::choice).collect());
        &CHOICES
    }

    fn of(info: &'static ProtocolInfo) -> Self {
        let released = Self::ALL.iter().copied().find(|each| each.name() == info.name);
        released.unwrap_or(Self::Registered(RegisteredProtocol { info }))
    }

    /// Finds the protocol of this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().iter().copied().find(|each| each.name() == name)
    }

    /// The name in a configuration file.
    pub const fn name(self) -> &'static str {
        self.info().name
    }

    /// The purpose, in one line.
    pub const fn purpose(self) -> &'static str {
        self.info().purpose
    }

    const fn choice(self) -> Choice {
        Choice { name: self.name(), purpose: self.purpose() }
    }

    /// Returns whether the protocol has an optional part of the contract.
    pub(crate) const fn has(self, feature: Feature) -> bool {
        self.info().has(feature)
    }

    /// Returns whether the protocol's code is not this project's: a library, or that of a program.
    pub const fn is_guest(self) -> bool {
        self.info().is_guest
    }

    /// Returns whether the protocol is a whole service, whose members are processes of another program.
    pub const fn is_system(self) -> bool {
        self.info().system.is_some()
    }

    /// Returns the file that describes this system; `None` for a protocol that is part of the program.
    pub fn description_file(self) -> Option<&'static DescriptionFile> {
        Some(self.info().system?.described?.file)
    }

    /// Returns the kind of experiment that the protocol takes part in.
    pub const fn experiment(self) -> ExperimentKind {
        if let Role::Trials(kind) = self.info().role { kind } else { ExperimentKind::Commands }
    }

    /// Returns whether this is a floor: not a protocol, but a baseline for protocols.
    pub const fn is_floor(self) -> bool {
        matches!(self.info().role, Role::Floor)
    }

    /// Returns whether this is gossip, which orders nothing. Its runs measure how fast an update spreads, at what cost, and
    /// which nodes it misses.
    pub const fn is_gossip(self) -> bool {
        matches!(self.experiment(), ExperimentKind::Epidemics)
    }

    /// Returns whether many equal nodes share a few hosts, without clients.
    pub const fn shares_hosts(self) -> bool {
        matches!(self.experiment(), ExperimentKind::Epidemics | ExperimentKind::Detection)
    }

    /// Returns whether the protocol's nodes send each other messages, over a transport or in virtual time.
    pub const fn sends_messages(self) -> bool {
        self.orders() || self.shares_hosts()
    }

    /// Returns whether replicas are updated separately and reconcile later, without an order. Runs measure the cost of
    /// reaching agreement.
    pub const fn reconciles(self) -> bool {
        matches!(self.experiment(), ExperimentKind::Reconciliation)
    }

    /// Returns whether this orders commands; floors and stores count, as the baselines of protocols that do.
    pub const fn orders(self) -> bool {
        matches!(self.experiment(), ExperimentKind::Commands)
    }

    /// Returns whether this is a store: each replica takes its clients' commands, and merges the others' writes without a log.
    pub const fn merges(self) -> bool {
        self.propagation().is_some()
    }

    /// Returns whether this is a store that waits for other replicas before it answers.
    pub const fn is_coordinated(self) -> bool {
        self.info().is_coordinated
    }

    /// Returns how a store's writes reach other replicas; `None` for other protocols.
    pub const fn propagation(self) -> Option<Propagation> {
        if let Role::Store(propagation) = self.info().role { Some(propagation) } else { None }
    }

    /// Returns whether every replica takes batches, and blocks order those of all.
    pub const fn is_chain(self) -> bool {
        matches!(self.info().role, Role::Chain { .. })
    }

    /// Returns whether a replica has neither a log nor a fixed part, and so goes on after a restart as it was.
    pub(crate) const fn lives_in_memory(self) -> bool {
        self.is_leaderless() && !self.has_log()
    }

    /// Returns whether one replica leads the others.
    pub const fn has_leader(self) -> bool {
        self.orders() && !self.is_leaderless()
    }

    /// Returns whether relays can carry the leader's frames. A library encodes a message for each peer, and the frames of a
    /// leader that has resigned may overtake its earlier ones.
    pub(crate) fn takes_relays(self) -> bool {
        let is_library = self.info().version.is_some();
        let replicates = self.has_leader() && self.info().builder.is_some() && self != Self::Echo;
        replicates && !is_library && !self.has(Feature::OrderedLinks)
    }

    /// Returns whether the replicas elect their leader.
    pub(crate) const fn elects(self) -> bool {
        self.has_leader() && self.has_log()
    }

    /// Returns whether replicas write a log that must outlive them.
    pub const fn has_log(self) -> bool {
        matches!(self.info().role, Role::Led | Role::Leaderless | Role::Chain { has_log: true })
    }

    /// Returns whether every replica takes commands, without a leader.
    pub const fn is_leaderless(self) -> bool {
        matches!(self.info().role, Role::Leaderless | Role::Store(_) | Role::Chain { .. })
    }

    /// Returns whether the leader can transfer leadership on request.
    pub const fn hands_over(self) -> bool {
        self.has(Feature::Transfer)
    }

    /// Returns whether replicas can be added and removed while the cluster runs.
    pub const fn changes_members(self) -> bool {
        self.has(Feature::Members)
    }

    /// Returns whether the protocol has two phases, whose quorums need not be majorities.
    pub const fn has_quorums(self) -> bool {
        self.has(Feature::Quorums)
    }

    /// Returns whether some replicas may receive everything and never vote.
    pub const fn has_observers(self) -> bool {
        self.has(Feature::Observers)
    }

    /// Returns whether followers always answer linearizable reads, after asking the leader for the slot that they must have
    /// reached.
    pub const fn has_sync(self) -> bool {
        self.has(Feature::SyncedReads)
    }

    /// Returns whether a leader may answer reads alone while it holds a lease.
    pub const fn has_leases(self) -> bool {
        self.has(Feature::LeaseReads)
    }
}

impl DescriptionFile {
    /// Parses the description, and adds its system to this program's protocols. Returns the system's name.
    ///
    /// # Errors
    /// A mistake in the description, or a config has been read already.
    pub fn register(&self) -> Result<&'static str, String> {
        registry::add_described(self)
    }
}

impl fmt::Display for ProtocolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A protocol without a variant of its own in [`ProtocolName`]. It is compared and serialized by its name.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct RegisteredProtocol {
    pub(crate) info: &'static ProtocolInfo,
}

impl fmt::Debug for RegisteredProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.info.name.fmt(f)
    }
}

impl PartialEq for RegisteredProtocol {
    fn eq(&self, other: &Self) -> bool {
        self.info.name == other.info.name
    }
}

impl Eq for RegisteredProtocol {}

impl PartialOrd for RegisteredProtocol {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RegisteredProtocol {
    fn cmp(&self, other: &Self) -> Ordering {
        self.info.name.cmp(other.info.name)
    }
}

impl Hash for RegisteredProtocol {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.info.name.hash(state);
    }
}

impl Serialize for RegisteredProtocol {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.info.name)
    }
}

impl<'de> Deserialize<'de> for RegisteredProtocol {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        match ProtocolName::named(&name) {
            Some(ProtocolName::Registered(protocol)) => Ok(protocol),
            _ => Err(D::Error::custom(format!("this program has no protocol {name}"))),
        }
    }
}
