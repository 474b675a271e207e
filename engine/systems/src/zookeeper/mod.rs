//! `ZooKeeper` 3.5 and later: its `ProtocolInfo` and its adapter.

mod member;
mod memory;
mod session;
mod status;

use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use quorumbench_config::spec::settings::routing::Routing;
use quorumbench_config::spec::{OwnSetting, ProtocolInfo, SettingForm, SystemFacts};
use quorumbench_protocols::{Feature, SettingError};

use crate::adapter::keys::{CLIENT_SETTINGS, SYSTEM_SETTINGS, joined};
use crate::adapter::log::{LogModel, SnapshotModel};
use crate::adapter::{MemberPlan, System, SystemSession, SystemSettings};
use crate::info::SystemInfo;

pub(crate) static INFO: ProtocolInfo = ProtocolInfo {
    features: &[Feature::IndexReads, Feature::SyncedReads, Feature::StaleReads],
    elects_on_disconnect: true,
    settings: &joined::<{ SYSTEM_SETTINGS.len() + CLIENT_SETTINGS.len() + SETTINGS.len() }>(&[
        &SYSTEM_SETTINGS,
        &CLIENT_SETTINGS,
        &SETTINGS,
    ]),
    differences: Some("a whole service, which also keeps sessions and a tree of nodes, in a JVM"),
    ..SYSTEM.protocol("zookeeper", "system: ZooKeeper, started by the run or at the endpoints in [zookeeper]")
};

pub(crate) static SYSTEM: SystemInfo = SystemInfo {
    facts: SystemFacts {
        usual_port: Some(2181),

        has_versions: true,
        routing: Some(Routing::Sessions),
        connection_limit: Some("the members' maxClientCnxns (60 by default)"),
        ..SystemFacts::NONE
    },
    // A request has less than 1 MiB (`jute.maxbuffer`).
    max_value_bytes: 1023 << 10,
    needs_keys: true,
    has_mutual_tls: true,
    keeps_versions: false,
    memory: &memory::MODEL,
    log: Some(LOG),
    limit_questions: &[
        status::heap_question,
        status::connections_question,
        status::data_question,
        status::nodes_question,
    ],
    // Each question is a line in the member's log.
    status_pause: Duration::from_secs(1),
    removal: Some("zkCli.sh deleteall ROOT"),
    stale_reads: Some("ZOOKEEPER-1675"),
    ..SystemInfo::new(&ZooKeeper)
};

/// The transaction log and the snapshots. Creating and removing a key are writes too, and each snapshot holds all data
/// of the ensemble.
///
/// The size of that data comes from `mntr`; if `4lw.commands.whitelist` lacks `mntr`, each node counts as 1 KiB. The
/// estimate assumes the default `snapCount`, and leaves out the snapshots that the user's own restarts and elections
/// cause.
const LOG: LogModel = LogModel {
    record_bytes: 112,
    key_copies: 1,
    // A member takes a snapshot after a random number of writes, from half of `snapCount` up.
    snapshots: Some(SnapshotModel { min_writes: 50_000, node_bytes: status::SNAPSHOT_NODE_BYTES }),
};

const SETTINGS: [OwnSetting; 2] = [
    OwnSetting::new(
        "max_log_bytes",
        SettingForm::Single,
        "100MiB",
        "the most that a run adds to the transaction log and the snapshots on the disk of each member of a running cluster",
    ),
    OwnSetting::new(
        "session_timeout",
        SettingForm::Single,
        "30s",
        "the timeout that clients ask of a running cluster; they leave a silent member after two thirds of what it grants",
    ),
];

#[derive(Debug)]
struct ZooKeeper;

impl System for ZooKeeper {
    fn program(&self, settings: &SystemSettings) -> Result<PathBuf, String> {
        member::program(settings)
    }

    fn command(&self, settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
        member::command(settings, member)
    }

    fn session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        let timeout = if settings.is_native { settings.own.duration("session_timeout").ok() } else { None };
        Box::new(session::ZooKeeperSession::new(&settings.root, timeout))
    }

    fn status_session(&self, _: &SystemSettings) -> Box<dyn SystemSession> {
        status::role_question()
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        member::accepts(settings)
    }
}
