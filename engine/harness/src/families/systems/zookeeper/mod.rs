//! `ZooKeeper` 3.5 and later: its card and its adapter.

mod member;
mod memory;
mod session;
mod status;

use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use quorumbench_protocols::{Feature, SettingError};

use crate::registry::{CLIENT_SETTINGS, Card, OwnSetting, SYSTEM_SETTINGS, SystemCard, flattened};
use crate::spec::routing::Routing;
use crate::systems::{MemberPlan, System, SystemSession, SystemSettings};

pub(super) static CARD: Card = Card {
    features: &[Feature::IndexReads, Feature::SyncedReads, Feature::StaleReads],
    elects_on_disconnect: true,
    settings: flattened!(OwnSetting, [&SYSTEM_SETTINGS, &CLIENT_SETTINGS]),
    differences: Some("a whole service, which also keeps sessions and a tree of nodes, in a JVM"),
    ..Card::of_system(
        "zookeeper",
        "system: ZooKeeper, started by the run or at the endpoints in [zookeeper]",
        SystemCard {
            usual_port: Some(2181),
            // A request has less than 1 MiB (`jute.maxbuffer`).
            max_value_bytes: 1023 << 10,
            needs_keys: true,
            routing: Some(Routing::Sessions),
            has_versions: true,
            // The JVM compiles the path of a write meanwhile.
            warm_up_writes: 20_000,
            keeps_versions: false,
            memory: memory::MODEL,
            limit_questions: &[status::heap_question, status::connections_question],
            connection_limit: Some("the members' maxClientCnxns (60 by default)"),
            // Each question is a line in the member's log.
            status_pause: Duration::from_secs(1),
            removal: Some("zkCli.sh deleteall ROOT"),
            stale_reads: Some("ZOOKEEPER-1675"),
            ..SystemCard::new(&ZooKeeper)
        },
    )
};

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
        Box::new(session::ZooKeeperSession::new(&settings.root))
    }

    fn status_session(&self, _: &SystemSettings) -> Box<dyn SystemSession> {
        status::role_question()
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        member::accepts(settings)
    }
}
