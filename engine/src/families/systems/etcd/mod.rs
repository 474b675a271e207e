//! etcd 3.4 and later: the command line of a member, and the login.

mod grpc;
mod messages;
mod session;

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorumbench_protocols::{Feature, SettingError, Settings};

use crate::registry::{Card, OwnSetting, SYSTEM_SETTINGS, SettingForm, SystemCard, flattened};
use crate::spec::duration_text;
use crate::systems::{MemberPlan, System, SystemSession, SystemSettings, find_program};
use messages::AuthenticateRequest;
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
        find_program(settings.program.as_deref().unwrap_or(Path::new("etcd"))).ok_or_else(|| match &settings.program {
            Some(path) => {
                format!("`etcd.program` {} is no program; Debian's package etcd-server has one", path.display())
            }
            None => {
                "the program etcd is not in PATH: install Debian's package etcd-server, or set `etcd.program`".into()
            }
        })
    }

    fn command(&self, settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
        let peer = |id: usize| format!("http://{}", member.cluster[id].peers[0]);
        let client = format!("http://{}", member.cluster[member.id].client);
        let cluster: Vec<_> = (0..member.cluster.len()).map(|id| format!("member-{id}={}", peer(id))).collect();
        let values = [
            format!("member-{}", member.id),
            "data".into(),
            client.clone(),
            client,
            peer(member.id),
            peer(member.id),
            cluster.join(","),
            settings.heartbeat.as_millis().to_string(),
            settings.election_timeout.as_millis().to_string(),
        ];
        let mut command = Command::new(member.program);
        command.args(FLAGS.iter().zip(values).map(|(flag, value)| format!("--{flag}={value}")));
        command.args(
            settings.own.count("quota").ok().filter(|&quota| quota > 0).map(|quota| format!("--{QUOTA_FLAG}={quota}")),
        );
        command.args(&settings.args).env_remove(PASSWORD);
        // Each such variable sets a flag.
        for (name, _) in env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"ETCD_")) {
            command.env_remove(name);
        }
        if env::consts::ARCH == "aarch64" {
            command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
        }
        Ok(command)
    }

    fn session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        Box::new(EtcdSession::new(login(&settings.own).unwrap_or_default()))
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        let SystemSettings { heartbeat, election_timeout: timeout, .. } = *settings;
        let flags = settings
            .args
            .iter()
            .filter_map(|argument| argument.strip_prefix('-')?.trim_start_matches('-').split('=').next());
        let is_ours = |flag: &&str| {
            FLAGS.contains(flag) || [QUOTA_FLAG, "config-file", "wal-dir"].contains(flag) || flag.starts_with("listen-")
        };
        if let Some(flag) = flags.into_iter().find(is_ours) {
            return Err(SettingError::new(
                "args",
                format!("has --{flag}, which the run decides; use the keys of [cluster] and [etcd]"),
            ));
        }
        if !heartbeat.as_nanos().is_multiple_of(1_000_000) {
            return Err(SettingError::new("heartbeat", "must be whole milliseconds for etcd; round it"));
        }
        if timeout < 5 * heartbeat || !timeout.as_nanos().is_multiple_of(heartbeat.as_nanos()) || timeout > MAX_TIMEOUT
        {
            let [timeout, heartbeat, usual] =
                [timeout, heartbeat, (10 * heartbeat).min(MAX_TIMEOUT)].map(duration_text);
            let reason = format!(
                "{timeout} is refused by etcd, which needs 5 or more whole heartbeats of {heartbeat}, and at most 50s; try \"{usual}\""
            );
            return Err(SettingError::new("election_timeout", reason));
        }
        Ok(())
    }
}

/// Returns the user that the settings of a point name.
pub(super) fn user(settings: &Settings) -> Option<&str> {
    settings.text("user").ok().filter(|&user| user != NOBODY)
}

/// Returns the user with the password from the environment; `None` without a user.
pub(super) fn login(settings: &Settings) -> Result<Option<AuthenticateRequest>, String> {
    let Some(name) = user(settings) else { return Ok(None) };
    let password =
        env::var(PASSWORD).map_err(|_| format!("`etcd.user` needs a password: put it into the variable {PASSWORD}"))?;
    Ok(Some(AuthenticateRequest { name: name.into(), password }))
}

/// The flags that each member gets.
const FLAGS: [&str; 9] = [
    "name",
    "data-dir",
    "listen-client-urls",
    "advertise-client-urls",
    "listen-peer-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "heartbeat-interval",
    "election-timeout",
];
const QUOTA_FLAG: &str = "quota-backend-bytes";
const NOBODY: &str = "none";
const PASSWORD: &str = "QUORUMBENCH_PASSWORD";
const MAX_TIMEOUT: Duration = Duration::from_secs(50);
