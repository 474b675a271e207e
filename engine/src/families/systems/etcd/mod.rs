//! etcd 3.4 and later: its card, its keys and its adapter.

mod grpc;
mod login;
mod member;
mod messages;
mod session;

use std::io;
use std::path::PathBuf;
use std::process::Command;

use quorumbench_protocols::{Feature, SettingError};

use crate::registry::{Card, OwnSetting, SYSTEM_SETTINGS, SettingForm, SystemCard, flattened};
use crate::systems::{MemberPlan, System, SystemSession, SystemSettings};
use login::NOBODY;
pub(super) use login::{login, user};
use session::EtcdSession;

pub(super) static CARD: Card = Card {
    features: &[Feature::IndexReads, Feature::FollowerReads, Feature::StaleReads, Feature::Transfer],
    settings: flattened!(OwnSetting, [&SYSTEM_SETTINGS, &SETTINGS]),
    differences: Some("a whole service, which also speaks gRPC and keeps revisions in a database"),
    ..Card::of_system(
        "etcd",
        "system: etcd, started by the run or at the endpoints in [etcd]",
        SystemCard {
            usual_port: Some(2379),
            usual_quota: Some(2 << 30),
            // A request has at most 1.5 MiB.
            max_value_bytes: 1535 << 10,
            has_versions: true,
            ..SystemCard::new(&Etcd)
        },
    )
};

const SETTINGS: [OwnSetting; 5] = [
    OwnSetting::new(
        "ca",
        SettingForm::Path,
        "auto",
        "the certificate of the authority that signed those of the endpoints; auto for no TLS",
    ),
    OwnSetting::new("cert", SettingForm::Path, "auto", "the client's certificate; auto for none"),
    OwnSetting::new("key", SettingForm::Path, "auto", "the private key of the client's certificate; auto for none"),
    OwnSetting::new(
        "user",
        SettingForm::Single,
        NOBODY,
        "the user that logs in, with the password in the variable QUORUMBENCH_PASSWORD",
    ),
    OwnSetting::new(
        "quota",
        SettingForm::Single,
        "0B",
        "the quota of the database, at half of which the run stops; 0B for the one that etcd tells since 3.6, or else 2GiB",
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
        Box::new(EtcdSession::new(login(&settings.own).unwrap_or_default()))
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        member::accepts(settings)
    }
}
