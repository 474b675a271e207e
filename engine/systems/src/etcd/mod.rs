//! etcd 3.4 and later: its `ProtocolInfo`, its keys and its adapter.

mod grpc;
mod login;
mod member;
mod messages;
mod metrics;
mod session;

use std::io;
use std::path::PathBuf;
use std::process::Command;

pub(crate) use login::{ENDPOINTS, login};
use quorumbench_config::spec::settings::routing::Routing;
use quorumbench_config::spec::{OwnSetting, ProtocolInfo, SettingForm, SystemFacts};
use quorumbench_protocols::{Feature, SettingError};
use session::EtcdSession;

use crate::adapter::keys::{ACCESS_SETTINGS, CLIENT_SETTINGS, SYSTEM_SETTINGS, joined};
use crate::adapter::log::LogModel;
use crate::adapter::memory::{MemoryCost, MemoryModel};
use crate::adapter::{MemberPlan, System, SystemSession, SystemSettings};
use crate::info::SystemInfo;

pub(crate) static INFO: ProtocolInfo =
    ProtocolInfo {
        features: &[Feature::IndexReads, Feature::FollowerReads, Feature::StaleReads, Feature::Transfer],
        settings: &joined::<{ SYSTEM_SETTINGS.len() + CLIENT_SETTINGS.len() + ACCESS_SETTINGS.len() + SETTINGS.len() }>(
            &[&SYSTEM_SETTINGS, &CLIENT_SETTINGS, &ACCESS_SETTINGS, &SETTINGS],
        ),
        differences: Some("a whole service, which also speaks gRPC and keeps revisions in a database"),
        ..SYSTEM.protocol("etcd", "system: etcd, started by the run or at the endpoints in [etcd]")
    };

pub(crate) static SYSTEM: SystemInfo = SystemInfo {
    facts: SystemFacts {
        usual_port: Some(2379),

        has_versions: true,
        has_watches: true,
        routing: Some(Routing::RoundRobin),
        variables: Some(login::variables),
        ..SystemFacts::NONE
    },
    usual_quota: Some(2 << 30),
    // A request has at most 1.5 MiB.
    max_value_bytes: 1535 << 10,
    tells_value_limit: true,
    has_mutual_tls: true,
    memory: &MEMORY,
    log: Some(LOG),
    limit_questions: &[metrics::question],
    removal: Some("etcdctl del --prefix ROOT/"),
    ..SystemInfo::new(&Etcd)
};

/// Resident memory. It includes the database's pages for the last writes, and the garbage by which Go lets a heap double.
///
/// The estimate assumes the default `--snapshot-count`, and leaves out the database's pages for older writes, which the
/// kernel can evict. With values of 100 KiB, the limit on memory stopped a run when a member of etcd 3.4.23 had
/// grown by 257 MiB.
const MEMORY: MemoryModel = MemoryModel {
    key_bytes: 512,
    write: MemoryCost { bytes: 2048, copies: 4 },
    // Raft's log stays in memory until a snapshot, by default for 100,000 writes, and then keeps 5,000 for slow followers.
    kept_writes: Some(105_000),
    // The index has each revision.
    past_write_bytes: 64,
    open_request: MemoryCost { bytes: 32 << 10, copies: 6 },
    ..MemoryModel::GUESS
};

/// A transaction names its key three times, and each commit may add a record of its own. A member's snapshots have no keys.
///
/// By default, etcd trims its log to five files of 64 MB after 100,000 writes. The limit does not rely on that.
const LOG: LogModel = LogModel { record_bytes: 192, key_copies: 3, snapshots: None };

const SETTINGS: [OwnSetting; 7] = [
    OwnSetting::new(
        "quota",
        SettingForm::Single,
        "0B",
        "the quota of the database, at half of which the run stops; 0B for the one that etcd reports",
    ),
    OwnSetting::new(
        "max_log_bytes",
        SettingForm::Single,
        "1GiB",
        "the most that a run writes to the write-ahead log of each member of a running cluster",
    ),
    OwnSetting::new(
        "max_memory_bytes",
        SettingForm::Single,
        "1GiB",
        "the most memory that a run's keys and writes may take in each member of a running cluster",
    ),
    OwnSetting::new(
        "keepalive_time",
        SettingForm::Single,
        "10s",
        "the silence of a running cluster's member after which a client pings it; gRPC raises a shorter one to 10s; 0s for no pings",
    ),
    OwnSetting::new(
        "keepalive_timeout",
        SettingForm::Single,
        "6s",
        "the wait for the response to such a ping, after which the client leaves the member; 0s for gRPC's 20s",
    ),
    OwnSetting::new(
        "watchers",
        SettingForm::Axis,
        "0",
        "clients that watch all keys, each with a connection of its own; at most 256",
    ),
    OwnSetting::new(
        "prefixes",
        SettingForm::Axis,
        "1",
        "1 to 1,000 prefixes that the keys are spread over; a watcher has a watch on each",
    ),
];

#[derive(Debug)]
struct Etcd;

impl System for Etcd {
    fn program(&self, settings: &SystemSettings) -> Result<PathBuf, String> {
        member::program(settings)
    }

    fn command(&self, settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
        member::command(settings, member)
    }

    fn session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        let mut session = EtcdSession::new(&settings.origin, &settings.root, login(&settings.own).unwrap_or_default());
        session.waits_for_leader = settings.is_native;
        session.keepalive = settings.keepalive();
        Box::new(session)
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        member::accepts(settings)
    }
}
