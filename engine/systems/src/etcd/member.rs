//! The command line of a member of etcd that the run starts.

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorumbench_config::spec::duration_text;
use quorumbench_config::spec::parsing::flags::{Flag, refuse_repeated};
use quorumbench_machines::host::linked_folder::{self, LINK};
use quorumbench_protocols::SettingError;

use crate::adapter::identity::Identity;
use crate::adapter::{MemberPlan, SystemSettings, find_program};

pub(super) fn program(settings: &SystemSettings) -> Result<PathBuf, String> {
    find_program(settings.program.as_deref().unwrap_or(Path::new("etcd"))).ok_or_else(|| match &settings.program {
        Some(path) => {
            format!("`etcd.program` {} is not an executable; Debian's package etcd-server has one", path.display())
        }
        None => "the program etcd is not in PATH: install Debian's package etcd-server, or set `etcd.program`".into(),
    })
}

/// Returns the command of a member. The member that `cluster.leader` names gets the leadership before the warm-up.
///
/// The folder of a `--wal-dir` in `args` must exist. Each member gets a subfolder of it, which is removed with the
/// member's data. `args` cannot name further addresses; etcd serves `/metrics` on its port for clients.
pub(super) fn command(settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
    let scheme = if settings.identity.is_some() { "https" } else { "http" };
    let peer = |id: usize| format!("{scheme}://{}", member.cluster[id].peers[0]);
    let client = format!("{scheme}://{}", member.cluster[member.id].client);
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
    for flag in flags(&settings.args) {
        if flag.name == WAL_FLAG {
            linked_folder::create(member.folder, Path::new(value_of(&flag)))?;
            // etcd prepares its log in a folder beside this one.
            command.arg(format!("--{WAL_FLAG}={LINK}/wal"));
        } else {
            command.args(flag.text.split(' '));
        }
    }
    // Each such variable sets a flag.
    for (name, _) in env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"ETCD_")) {
        command.env_remove(name);
    }
    if env::consts::ARCH == "aarch64" {
        command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
    }
    if let Some(identity) = &settings.identity {
        identity.write_to(member.folder)?;
        demand_certificate(&mut command);
    }
    Ok(command)
}

/// Makes a member accept only clients and peers that have the certificate of its cluster.
fn demand_certificate(command: &mut Command) {
    for side in ["", "peer-"] {
        command.args([
            format!("--{side}client-cert-auth"),
            format!("--{side}trusted-ca-file={}", Identity::CERTIFICATE_FILE),
            format!("--{side}cert-file={}", Identity::CERTIFICATE_FILE),
            format!("--{side}key-file={}", Identity::KEY_FILE),
        ]);
    }
    // A host may dial from another address than it listens on. etcd 3.6 renamed the flag, and only an unknown variable is harmless.
    command.env("ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION", "true");
    command.env("ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION", "true");
}

pub(super) fn accepts(settings: &SystemSettings) -> Result<(), SettingError> {
    let flags = flags(&settings.args);
    if let Some(reason) = flags.iter().find_map(refusal) {
        return Err(SettingError::new("args", reason));
    }
    refuse_repeated(&flags)?;
    let SystemSettings { heartbeat, election_timeout: timeout, .. } = *settings;
    if !heartbeat.as_nanos().is_multiple_of(1_000_000) {
        return Err(SettingError::new("heartbeat", "must be whole milliseconds for etcd; round it"));
    }
    let rounded = heartbeat * (timeout.as_nanos() / heartbeat.as_nanos()) as u32;
    let [given, each, lower, usual] =
        [timeout, heartbeat, rounded, (10 * heartbeat).min(MAX_TIMEOUT)].map(duration_text);
    let reason = if timeout < 5 * heartbeat || timeout > MAX_TIMEOUT {
        format!(
            "{given} is outside etcd's limits; give it 5 or more whole heartbeats of {each}, and at most 50s, such as \"{usual}\""
        )
    } else if rounded < timeout {
        format!(
            "{given} is not what would be measured, because etcd rounds it down to whole heartbeats of {each}; try \"{lower}\""
        )
    } else {
        return Ok(());
    };
    Err(SettingError::new("election_timeout", reason))
}

/// Groups words into flags. A value may be a word of its own, and a flag has one or two dashes.
fn flags(words: &[String]) -> Vec<Flag<'_>> {
    let flags = words.chunk_by(|_, next| name_of(next).is_none());
    flags.map(|words| Flag { name: name_of(&words[0]).unwrap_or_default(), text: words.join(" ") }).collect()
}

/// Returns the name of a flag without its dashes; `None` for a value.
fn name_of(word: &str) -> Option<&str> {
    let name = word.strip_prefix('-')?.trim_start_matches('-').split('=').next()?;
    name.starts_with(|c: char| c.is_ascii_alphabetic()).then_some(name)
}

fn value_of<'a>(flag: &'a Flag<'_>) -> &'a str {
    flag.text.split_once(['=', ' ']).map_or("", |(_, value)| value)
}

/// Says why `args` may not have a flag, and what to do.
fn refusal(flag: &Flag<'_>) -> Option<String> {
    let name = flag.name;
    let decided = |remedy: &str| Some(format!("has --{name}, which the run decides; {remedy}"));
    match name {
        WAL_FLAG if value_of(flag).is_empty() || value_of(flag).contains(' ') => {
            Some(format!("needs one folder for --{name}; write --{name}=FOLDER"))
        }
        "data-dir" => decided("set `storage.path`"),
        "heartbeat-interval" => decided("set `cluster.heartbeat`"),
        "election-timeout" => decided("set `cluster.election_timeout`"),
        QUOTA_FLAG => decided("set `etcd.quota`"),
        _ if FLAGS.contains(&name) => decided("leave it out"),
        "config-file" => {
            Some(format!("has --{name}, with which etcd ignores the run's flags; write its settings as flags"))
        }
        _ if name.starts_with("listen-") => Some(format!(
            "has --{name}, but members cannot share an address, and listen only on ports that the run reserves; leave \
             it out: each serves /metrics and /health on its client port"
        )),
        _ => None,
    }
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
const WAL_FLAG: &str = "wal-dir";
const MAX_TIMEOUT: Duration = Duration::from_secs(50);
