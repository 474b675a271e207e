//! The name of a protocol, and what its `ProtocolInfo` says of it.

use std::cmp::Ordering;
use std::fmt;
use std::sync::{LazyLock, OnceLock};

use parking_lot::Mutex;
use quorumbench_protocols::Feature;
use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::names::Choice;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::consensus;
use super::names::{ReadsMode, choices};
use super::protocol_info::{ExperimentKind, ProtocolInfo, Role};
use crate::installed::Installed;
use crate::spec::parsing::description_file::DescriptionFile;

/// The protocols that families, a program and `--system` have added.
static ADDED: Mutex<Vec<ProtocolName>> = Mutex::new(Vec::new());
static ALL: OnceLock<Vec<ProtocolName>> = OnceLock::new();

/// Parses the description of a system.
pub type Describe = fn(&DescriptionFile) -> Result<&'static ProtocolInfo, String>;
pub static DESCRIBE: Installed<Describe> = Installed::empty();

/// A protocol under test. It is compared and serialized by its name.
#[derive(Clone, Copy)]
pub struct ProtocolName(&'static ProtocolInfo);

choices!(ProtocolName);

impl ProtocolName {
    pub const RAFT: Self = Self(&consensus::RAFT);
    pub const MULTIPAXOS: Self = Self(&consensus::MULTIPAXOS);
    pub const ZAB: Self = Self(&consensus::ZAB);
    pub const PAXOS: Self = Self(&consensus::PAXOS);
    pub const ECHO: Self = Self(&consensus::ECHO);
    pub const STAR: Self = Self(&consensus::STAR);

    /// Stands for [`choices`](Self::choices) in the table of keys, which is a constant.
    pub(in crate::spec) const CHOICES: &'static [Choice] = &[Self::RAFT.choice()];

    pub const fn of(info: &'static ProtocolInfo) -> Self {
        Self(info)
    }

    pub const fn info(self) -> &'static ProtocolInfo {
        self.0
    }

    /// Adds a protocol to those of this program. Returns `false` if a config has been read already.
    pub fn add(info: &'static ProtocolInfo) -> bool {
        ADDED.lock().push(Self(info));
        ALL.get().is_none()
    }

    /// Returns the protocols so far, while more can still be added.
    pub fn so_far() -> Vec<Self> {
        consensus::ALL.into_iter().map(Self).chain(ADDED.lock().iter().copied()).collect()
    }

    /// Returns every protocol that this program knows, family by family. From the first call on, none can be added.
    pub fn all() -> &'static [Self] {
        ALL.get_or_init(Self::so_far)
    }

    /// Returns the names and purposes of [`all`](Self::all).
    pub(in crate::spec) fn choices() -> &'static [Choice] {
        static CHOICES: LazyLock<Vec<Choice>> =
            LazyLock::new(|| ProtocolName::all().iter().copied().map(ProtocolName::choice).collect());
        &CHOICES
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
    pub const fn has(self, feature: Feature) -> bool {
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

    /// Returns whether this is a baseline: not a protocol, but a reference for protocols.
    pub const fn is_baseline(self) -> bool {
        matches!(self.info().role, Role::Baseline)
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

    /// Returns whether this orders commands; baselines and stores count, as the references of protocols that do.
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
    pub const fn lives_in_memory(self) -> bool {
        self.is_leaderless() && !self.has_log()
    }

    /// Returns whether one replica leads the others.
    pub const fn has_leader(self) -> bool {
        self.orders() && !self.is_leaderless()
    }

    /// Returns whether relays can carry the leader's frames. A library encodes a message for each peer, and the frames of a
    /// leader that has resigned may overtake its earlier ones.
    pub fn takes_relays(self) -> bool {
        let is_library = self.info().version.is_some();
        let replicates = self.has_leader() && self.info().try_settings.is_some() && self != Self::ECHO;
        replicates && !is_library && !self.has(Feature::OrderedLinks)
    }

    /// Returns whether the replicas elect their leader.
    pub const fn elects(self) -> bool {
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
    pub(crate) const fn changes_members(self) -> bool {
        self.has(Feature::Members)
    }

    /// Returns whether the protocol has two phases, whose quorums need not be majorities.
    pub const fn has_quorums(self) -> bool {
        self.has(Feature::Quorums)
    }

    /// Returns whether some replicas may receive everything and never vote.
    pub(crate) const fn has_learners(self) -> bool {
        self.has(Feature::Observers)
    }

    /// Returns whether followers always answer linearizable reads, after asking the leader for the slot that they must have
    /// reached.
    pub const fn has_sync(self) -> bool {
        self.has(Feature::SyncedReads)
    }

    /// Returns whether a leader may answer reads alone while it holds a lease.
    pub(crate) const fn has_leases(self) -> bool {
        self.has(Feature::LeaseReads)
    }
}

impl ReadsMode {
    /// Returns whether the protocol can read in this way.
    pub(in crate::spec) fn is_had_by(self, protocol: ProtocolName) -> bool {
        self == Self::Stale && protocol.merges() || self.feature().is_none_or(|feature| protocol.has(feature))
    }

    /// Returns whether any replica may answer.
    pub const fn is_anywhere(self, protocol: ProtocolName) -> bool {
        match self {
            Self::Stale => !protocol.merges(),
            Self::Index => protocol.has_sync(),
            Self::Log | Self::Lease => false,
        }
    }
}

impl DescriptionFile {
    /// Parses the description, and adds its system to this program's protocols. Returns the system's name.
    ///
    /// # Errors
    /// A mistake in the description, or a config has been read already.
    pub fn register(&self) -> Result<&'static str, String> {
        let info = DESCRIBE.first().ok_or("this program has no described systems")?(self)?;
        if ProtocolName::add(info) {
            Ok(info.name)
        } else {
            Err(format!("a config was read before the description of {}", info.name))
        }
    }
}

impl fmt::Display for ProtocolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl fmt::Debug for ProtocolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name().fmt(f)
    }
}

impl PartialEq for ProtocolName {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for ProtocolName {}

impl PartialOrd for ProtocolName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ProtocolName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl Serialize for ProtocolName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for ProtocolName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        // Blank settings are read from zeros, which give an empty name.
        if name.is_empty() {
            return Ok(Self::RAFT);
        }
        Self::named(&name).ok_or_else(|| D::Error::custom(format!("this program has no protocol {name}")))
    }
}
