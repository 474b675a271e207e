//! The adapter of a system, with the limits and needs of its members.

use std::time::Duration;

use quorumbench_config::spec::{ProtocolInfo, ProtocolName, Role, SystemFacts};
use quorumbench_protocols::Feature;

use super::adapter::keys::SYSTEM_SETTINGS;
use super::adapter::log::LogModel;
use super::adapter::memory::MemoryModel;
use super::adapter::{System, SystemSession, SystemSettings};
use super::described::description::Description;

/// The adapter of a system, and the limits and needs of its members.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct SystemInfo {
    pub adapter: &'static dyn System,
    pub(crate) facts: SystemFacts,
    /// The quota of the members that a run starts.
    pub(crate) usual_quota: Option<u64>,
    pub(crate) max_value_bytes: usize,
    /// True if a key must be created before it is written.
    pub(crate) needs_keys: bool,
    /// True for a database. Its followers forward nothing and serve their own state to any read, and each connection is a thread or a
    /// process there.
    pub(crate) needs_leader: bool,
    /// True if a stale read is known to show the state of the member that gets it.
    pub(crate) has_own_state_reads: bool,
    /// The document that lets a deposed leader answer reads with old values.
    pub(crate) stale_reads: Option<&'static str>,
    /// True if removing a key may not free the room of its writes. Limits then count its database, and otherwise its memory.
    pub(crate) keeps_versions: bool,
    pub memory: &'static MemoryModel,
    /// A system with a model of its log has the key `max_log_bytes`, and if it keeps versions also `max_memory_bytes`.
    pub log: Option<LogModel>,
    /// True if a member can take more than `max_value_bytes`, and says so if it does not.
    pub(crate) tells_value_limit: bool,
    /// True if its members on hosts demand the certificate of their cluster from clients and from each other.
    pub(crate) has_mutual_tls: bool,
    /// Sessions that ask a member for its limits, and answer with a status.
    pub(crate) limit_questions: &'static [NewSession],
    /// The pause between two questions for the status of a user's member.
    pub(crate) status_pause: Duration,
    /// The command of its own client that removes all keys below `ROOT`.
    pub(crate) removal: Option<&'static str>,
    /// The same adapter, if a file describes the system.
    pub description: Option<&'static Description>,
}

type NewSession = fn(&SystemSettings) -> Box<dyn SystemSession>;

impl SystemInfo {
    pub const fn new(adapter: &'static dyn System) -> Self {
        Self {
            adapter,
            facts: SystemFacts::NONE,
            usual_quota: None,
            max_value_bytes: usize::MAX,
            needs_keys: false,
            needs_leader: false,
            has_own_state_reads: true,
            stale_reads: None,
            keeps_versions: true,
            memory: &MemoryModel::GUESS,
            log: None,
            tells_value_limit: false,
            has_mutual_tls: false,
            limit_questions: &[],
            status_pause: Duration::from_millis(250),
            removal: None,
            description: None,
        }
    }

    /// Returns `None` for a protocol that is no system.
    pub fn of(protocol: ProtocolName) -> Option<Self> {
        protocol.info().adapter?.downcast_ref().copied()
    }

    /// Describes the system as a protocol.
    pub const fn protocol(&'static self, name: &'static str, purpose: &'static str) -> ProtocolInfo {
        ProtocolInfo {
            features: &[Feature::IndexReads, Feature::StaleReads],
            settings: &SYSTEM_SETTINGS,
            is_guest: true,
            differences: Some("a whole service, with its own wire protocol, log and database"),
            ports: 3,
            reports_log: false,
            reports_traffic: false,
            uses_transports: false,
            has_one_thread: false,
            preloads_replicas: false,
            min_checked_value_bytes: size_of::<u64>(),
            system: Some(self.facts),
            adapter: Some(self),
            ..ProtocolInfo::new(name, purpose, Role::Led)
        }
    }

    /// Returns the command that removes all keys below `root`.
    pub(crate) fn removal_below(&self, root: &str) -> Option<String> {
        self.removal.map(|command| command.replace("ROOT", root))
    }
}
