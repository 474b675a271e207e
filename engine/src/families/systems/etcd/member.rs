//! The command line of a member of etcd that the run starts.

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorumbench_protocols::SettingError;

use super::login::PASSWORD;
use crate::spec::duration_text;
use crate::systems::{MemberPlan, SystemSettings, find_program};

pub(super) fn program(settings: &SystemSettings) -> Result<PathBuf, String> {
    find_program(settings.program.as_deref().unwrap_or(Path::new("etcd"))).ok_or_else(|| match &settings.program {
        Some(path) => {
            format!("`etcd.program` {} is no program; Debian's package etcd-server has one", path.display())
        }
        None => "the program etcd is not in PATH: install Debian's package etcd-server, or set `etcd.program`".into(),
    })
}

pub(super) fn command(settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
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

pub(super) fn accepts(settings: &SystemSettings) -> Result<(), SettingError> {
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
    if timeout < 5 * heartbeat || !timeout.as_nanos().is_multiple_of(heartbeat.as_nanos()) || timeout > MAX_TIMEOUT {
        let [timeout, heartbeat, usual] = [timeout, heartbeat, (10 * heartbeat).min(MAX_TIMEOUT)].map(duration_text);
        let reason = format!(
            "{timeout} is refused by etcd, which needs 5 or more whole heartbeats of {heartbeat}, and at most 50s; try \"{usual}\""
        );
        return Err(SettingError::new("election_timeout", reason));
    }
    Ok(())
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
const MAX_TIMEOUT: Duration = Duration::from_secs(50);
