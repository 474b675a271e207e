//! The description of one protocol.

use std::time::Duration;

use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::{CommitNotice, Feature, PeerSet, Protocol};

use crate::cluster::{Builder, DriveError, StartCluster};
use crate::families::systems::adapter::log::LogModel;
use crate::families::systems::adapter::memory::MemoryModel;
use crate::families::systems::adapter::{System, SystemSession, SystemSettings};
use crate::families::systems::cluster::{SystemCluster, trial};
use crate::families::systems::described::description::Description;
use crate::spec::settings::routing::Routing;
use crate::spec::{DescriptionFacts, ExperimentKind, Point, Run};

/// The description of a protocol: its name, what it can do, and the functions that build it.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct ProtocolInfo {
    pub name: &'static str,
    pub purpose: &'static str,
    pub(crate) role: Role,
    pub features: &'static [Feature],
    /// Keys of the table that has the protocol's name.
    pub settings: &'static [OwnSetting],
    /// Functions that build replicas; `None` for a protocol that orders nothing, or is not in this build.
    pub(crate) builder: Option<Builder>,
    /// True for a store that waits for other replicas before it answers.
    pub(crate) is_coordinated: bool,
    /// Returns whether these replicas can decide without the others; `None` where a majority can.
    pub(crate) is_quorum: Option<fn(&Point, PeerSet) -> bool>,
    /// Returns whether it promises agreement beside the twins of a point.
    pub(crate) bears_twins: fn(&Point) -> bool,
    /// The time at which followers hear of a commit, where the protocol leaves no choice.
    pub(crate) commit_notice: Option<CommitNotice>,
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
    pub(crate) ports: usize,
    /// True if its clients are threads of the conductor, wherever its replicas run.
    pub has_clients_here: bool,
    /// True if its replicas report their logs: slots, syncs and applied commands.
    pub reports_log: bool,
    /// True if its replicas report their traffic: bytes, copies and system calls.
    pub reports_traffic: bool,
    /// True if its messages take the engine's transports and windows, so that their settings and limits apply.
    pub uses_transports: bool,
    /// True if a replica works on one thread, which the run can pin, and whose utilisation shows a bottleneck.
    pub has_one_thread: bool,
    /// True if the run preloads each replica's memory. Otherwise it writes each key once, as a client.
    pub(crate) preloads_replicas: bool,
    /// The smallest value by which `--check` can tell two writes apart.
    pub min_checked_value_bytes: usize,
    /// `None` unless its replicas are processes of another program.
    pub(crate) system: Option<SystemInfo>,
}

/// The adapter of a system, and the limits and needs of its members.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct SystemInfo {
    pub(crate) adapter: &'static dyn System,
    /// Lengthens a run for the latency that the system has shown in its trial.
    pub(crate) fit: FitRun,
    pub(crate) start: StartCluster,
    /// The port of an endpoint that names none.
    pub(crate) usual_port: Option<u16>,
    /// The quota of the members that a run starts.
    pub(crate) usual_quota: Option<u64>,
    pub(crate) max_value_bytes: usize,
    /// True if a key must be created before it is written.
    pub(crate) needs_keys: bool,
    /// True if its replies have versions, and it takes writes on the condition of one.
    pub(crate) has_versions: bool,
    /// The document that lets a deposed leader answer reads with old values.
    pub(crate) stale_reads: Option<&'static str>,
    /// True if removing a key may not free the room of its writes. Limits then count its database, and otherwise its memory.
    pub(crate) keeps_versions: bool,
    pub(crate) memory: &'static MemoryModel,
    /// A system with a model of its log has the key `max_log_bytes`, and if it keeps versions also `max_memory_bytes`.
    pub(crate) log: Option<LogModel>,
    /// True if it takes [`Watch`](crate::systems::SystemRequest::Watch), and has the keys `watchers` and `prefixes`.
    pub(crate) has_watches: bool,
    /// True if a member can take more than `max_value_bytes`, and says so if it does not.
    pub(crate) tells_value_limit: bool,
    /// True if its members on hosts demand the certificate of their cluster from clients and from each other.
    pub(crate) has_mutual_tls: bool,
    /// Sessions that ask a member for its limits, and answer with a status.
    pub(crate) limit_questions: &'static [NewSession],
    /// The setting of a member that limits the connections from one address.
    pub(crate) connection_limit: Option<&'static str>,
    /// The key for the size of the clients' pool of connections to each member; `None` without a pool.
    pub(crate) connections_key: Option<&'static str>,
    /// The pause between two questions for the status of a user's member.
    pub(crate) status_pause: Duration,
    /// The command of its own client that removes all keys below `ROOT`.
    pub(crate) removal: Option<&'static str>,
    /// Reads the keys that the variables of its own client stand for.
    pub(crate) variables: Option<ReadVariables>,
    /// The routing of its own client. A system with one has the keys of [`CLIENT_SETTINGS`].
    pub(crate) routing: Option<Routing>,
    /// The same adapter, if a file describes the system.
    pub(crate) description: Option<&'static Description>,
    /// `None` unless a file describes the system.
    pub(crate) described: Option<DescriptionFacts>,
}

type FitRun = fn(&Point, Run, &mut dyn FnMut() -> bool) -> Result<Run, DriveError>;
type NewSession = fn(&SystemSettings) -> Box<dyn SystemSession>;
type ReadVariables = fn() -> Result<Vec<(&'static str, String)>, String>;

impl SystemInfo {
    pub const fn new(adapter: &'static dyn System) -> Self {
        Self {
            adapter,
            fit: trial::fitted,
            start: SystemCluster::start,
            usual_port: None,
            usual_quota: None,
            max_value_bytes: usize::MAX,
            needs_keys: false,
            has_versions: false,
            stale_reads: None,
            keeps_versions: true,
            memory: &MemoryModel::GUESS,
            log: None,
            has_watches: false,
            tells_value_limit: false,
            has_mutual_tls: false,
            limit_questions: &[],
            connection_limit: None,
            connections_key: None,
            status_pause: Duration::from_millis(250),
            removal: None,
            variables: None,
            routing: None,
            description: None,
            described: None,
        }
    }

    /// Returns the command that removes all keys below `root`.
    pub(crate) fn removal_below(&self, root: &str) -> Option<String> {
        self.removal.map(|command| command.replace("ROOT", root))
    }
}

/// The part that a protocol plays in an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Orders commands in a log, under an elected leader.
    Led,
    /// Orders commands in a log, which every replica may propose.
    Leaderless,
    /// Orders blocks, each with the batches that all replicas have taken.
    Chain { has_log: bool },
    /// Serves as a baseline, and does less than a protocol must.
    Floor,
    /// Takes commands at each replica, and merges their writes without a log.
    Store(Propagation),
    /// Runs trials without clients.
    Trials(ExperimentKind),
}

/// A key that a protocol declares for itself.
#[derive(Clone, Copy, Debug)]
pub struct OwnSetting {
    pub name: &'static str,
    pub default: &'static str,
    pub(crate) doc: &'static str,
    pub(crate) form: SettingForm,
}

/// The values of a protocol's own key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingForm {
    /// An axis, with the type of its default.
    Axis,
    /// A single value, with the type of its default.
    Single,
    /// An axis of paths.
    Paths,
    Path,
    /// A list of words, which is one value.
    Words,
    /// An axis of lists of words.
    WordLists,
}

impl OwnSetting {
    pub const fn new(name: &'static str, form: SettingForm, default: &'static str, doc: &'static str) -> Self {
        Self { name, default, doc, form }
    }
}

/// The keys that each system has.
pub(crate) const SYSTEM_SETTINGS: [OwnSetting; 5] = [
    OwnSetting::new("program", SettingForm::Paths, "auto", "the executable of the members; auto for the installed one"),
    OwnSetting::new("args", SettingForm::WordLists, "auto", "further arguments of each member; auto for none"),
    OwnSetting::new(
        "endpoints",
        SettingForm::Words,
        "auto",
        "HOST:PORT of each member of a running cluster; the last may end with a path that all keys stay below; auto \
         to start members for each point",
    ),
    OwnSetting::new(
        "max_bytes",
        SettingForm::Single,
        "0B",
        "the most data that a run adds to a member; 0B for half of a known quota, or else 32MiB in a running cluster",
    ),
    OwnSetting::new(
        "max_open_bytes",
        SettingForm::Single,
        "0B",
        "the most memory that open requests may take in a member; further ones wait in the client; 0B for 128MiB in a \
         running cluster",
    ),
];

/// The value of the key `user` without authentication.
pub(crate) const NO_USER: &str = "none";

pub(crate) const PLAINTEXT_PASSWORD: &str = "plaintext_password";

/// The keys for a running cluster with TLS or authentication.
pub(crate) const ACCESS_SETTINGS: [OwnSetting; 5] = [
    OwnSetting::new(
        "ca",
        SettingForm::Path,
        "auto",
        "the CA certificate that verifies the endpoints; auto for this machine's authorities with https, and for no TLS without",
    ),
    OwnSetting::new("cert", SettingForm::Path, "auto", "the client's certificate; auto for none"),
    OwnSetting::new("key", SettingForm::Path, "auto", "the private key of the client's certificate; auto for none"),
    OwnSetting::new(
        "user",
        SettingForm::Words,
        NO_USER,
        "the user to authenticate as, with the password in the variable QUORUMBENCH_PASSWORD",
    ),
    OwnSetting::new(
        PLAINTEXT_PASSWORD,
        SettingForm::Single,
        "false",
        "true to let the password cross the network in plain text, to endpoints without TLS",
    ),
];

/// The keys of a system whose own client is known. A program's system may use their names for its own keys.
pub(crate) const CLIENT_SETTINGS: [OwnSetting; 2] = [
    OwnSetting::new(
        "prefix",
        SettingForm::Path,
        "auto",
        "the prefix that all keys stay below, such as team-a/; auto for /",
    ),
    OwnSetting::new(
        "routing",
        SettingForm::Single,
        "auto",
        "the member of a running cluster that gets a command: leader, round-robin or sessions; auto to route as the \
         system's own client does",
    ),
];

impl ProtocolInfo {
    /// Describes a protocol without replicas of a log.
    pub(crate) const fn new(name: &'static str, purpose: &'static str, role: Role) -> Self {
        Self {
            name,
            purpose,
            role,
            features: &[],
            settings: &[],
            builder: None,
            is_coordinated: false,
            is_quorum: None,
            bears_twins: |_| false,
            commit_notice: None,
            elects_on_disconnect: false,
            is_guest: false,
            version: None,
            differences: None,
            ports: 1,
            has_clients_here: false,
            reports_log: true,
            reports_traffic: true,
            uses_transports: true,
            has_one_thread: true,
            preloads_replicas: true,
            min_checked_value_bytes: 0,
            system: None,
        }
    }

    /// Describes a system.
    pub const fn of_system(name: &'static str, purpose: &'static str, system: SystemInfo) -> Self {
        Self {
            features: &[Feature::IndexReads, Feature::StaleReads],
            settings: &SYSTEM_SETTINGS,
            is_guest: true,
            differences: Some("a whole service, with its own wire protocol, log and database"),
            ports: 3,
            has_clients_here: true,
            reports_log: false,
            reports_traffic: false,
            uses_transports: false,
            has_one_thread: false,
            preloads_replicas: false,
            min_checked_value_bytes: size_of::<u64>(),
            system: Some(system),
            ..Self::new(name, purpose, Role::Led)
        }
    }

    /// Describes a floor, which survives no faults and so is not checked.
    pub(crate) const fn floor<P: Protocol + Send + 'static>(name: &'static str, purpose: &'static str) -> Self {
        Self { role: Role::Floor, ..Self::of::<P>(name, purpose) }
    }

    /// Describes a protocol that orders commands in a log.
    pub const fn of<P: Protocol + Send + 'static>(name: &'static str, purpose: &'static str) -> Self {
        Self {
            features: P::FEATURES,
            builder: Some(Builder::of::<P>()),
            ..Self::new(name, purpose, if P::LEADERLESS { Role::Leaderless } else { Role::Led })
        }
    }

    /// Marks a protocol that a program adds.
    #[must_use]
    pub const fn guest(self) -> Self {
        Self { is_guest: true, ..self }
    }

    pub(crate) const fn has(&self, feature: Feature) -> bool {
        let mut index = 0;
        while index < self.features.len() && self.features[index] as u8 != feature as u8 {
            index += 1;
        }
        index < self.features.len()
    }

    /// Says how to get a library that this build lacks; `None` for any other protocol.
    pub fn missing(&self) -> Option<String> {
        (self.role == Role::Led && self.builder.is_none() && self.system.is_none()).then(|| {
            format!(
                "{} is not in this build: get it with `cargo install --path engine --features libraries`, in the repository",
                self.name
            )
        })
    }
}
