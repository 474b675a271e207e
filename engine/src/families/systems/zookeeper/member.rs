//! The command line and the config file of a member of `ZooKeeper` that the run starts.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorumbench_protocols::SettingError;

use super::session;
use crate::host::at_home;
use crate::spec::duration_text;
use crate::systems::{MemberPlan, SystemSettings, find_program};

/// Returns the class path.
pub(super) fn program(settings: &SystemSettings) -> Result<PathBuf, String> {
    let path = at_home(settings.program.as_deref().unwrap_or(Path::new(DEBIANS_JAR)));
    let found = std::path::absolute(&path).ok().and_then(|path| match () {
        () if path.join("lib").is_dir() => Some(path.join("lib/*")),
        () => (path.is_file() && path.extension().is_some_and(|extension| extension == "jar")).then_some(path),
    });
    let found = found.ok_or_else(|| {
        format!(
            "ZooKeeper is not at {}: install Debian's package zookeeper, or set `zookeeper.program` to a jar or to the \
             folder of a release",
            path.display()
        )
    })?;
    java()
        .map(|_| found)
        .ok_or_else(|| "the program java is not in PATH: Debian's package zookeeper installs it".into())
}

pub(super) fn command(settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
    let count = member.cluster.len();
    // The highest id wins an election among equal logs.
    let id_of = |index: usize| count - (index + count - settings.first_leader) % count;
    let (tick, client) = (2 * settings.heartbeat, member.cluster[member.id].client);
    let sync_limit = settings.election_timeout.as_millis() / tick.as_millis();
    let values = [
        tick.as_millis().to_string(),
        sync_limit.to_string(),
        "data".into(),
        client.ip().to_string(),
        client.port().to_string(),
        "false".into(),
    ];
    let mut lines = vec![
        format!("initLimit={}", (2 * sync_limit).max(MIN_INIT_LIMIT.as_millis() / tick.as_millis())),
        "maxClientCnxns=0".into(),
        format!("maxSessionTimeout={}", session::TIMEOUT_MS),
    ];
    lines.extend(KEYS.iter().zip(values).map(|(key, value)| format!("{key}={value}")));
    let servers = member.cluster.iter().enumerate().filter(|_| count > 1);
    lines.extend(
        servers.map(|(index, ports)| format!("server.{}={}:{}", id_of(index), ports.peers[0], ports.peers[1].port())),
    );
    let (options, own): (Vec<_>, Vec<_>) =
        settings.args.iter().cloned().partition(|argument| argument.starts_with('-'));
    lines.extend(own);
    fs::create_dir_all(member.folder.join("data"))?;
    fs::write(member.folder.join("data/myid"), id_of(member.id).to_string())?;
    fs::write(member.folder.join("zoo.cfg"), lines.join("\n"))?;
    let mut command = Command::new(java().ok_or(io::ErrorKind::NotFound)?);
    // A JVM that is killed would leave its performance data in the folder of temporary files.
    command.args(["-Xmx1000m", "-XX:-UsePerfData", "-XX:+ExitOnOutOfMemoryError"]).args(options);
    command.arg("-cp").arg(member.program).args(["org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]);
    Ok(command)
}

pub(super) fn accepts(settings: &SystemSettings) -> Result<(), SettingError> {
    let refuse = |name, reason: String| Err(SettingError::new(name, reason));
    for argument in settings.args.iter().filter(|argument| !argument.starts_with('-')) {
        let Some((key, _)) = argument.split_once('=') else {
            return refuse("args", format!("has {argument}; write an option of the JVM, or KEY=VALUE for zoo.cfg"));
        };
        if KEYS.contains(&key) || key.starts_with("server.") || ["dataLogDir", "quorumListenOnAllIPs"].contains(&key) {
            return refuse("args", format!("has {key}, which the run decides; use the keys of [cluster]"));
        }
    }
    let (tick, timeout) = (2 * settings.heartbeat, settings.election_timeout);
    if !tick.as_nanos().is_multiple_of(1_000_000) {
        return refuse("heartbeat", "must be half of ZooKeeper's tick, which has whole milliseconds; round it".into());
    }
    if !timeout.as_nanos().is_multiple_of(tick.as_nanos()) {
        let next = tick * timeout.as_nanos().div_ceil(tick.as_nanos()) as u32;
        let [timeout, tick, next] = [timeout, tick, next].map(duration_text);
        let reason =
            format!("{timeout} is refused by ZooKeeper, which counts ticks of two heartbeats, {tick}; try \"{next}\"");
        return refuse("election_timeout", reason);
    }
    Ok(())
}

fn java() -> Option<PathBuf> {
    let at_home = env::var_os("JAVA_HOME").and_then(|home| find_program(&Path::new(&home).join("bin/java")));
    at_home.or_else(|| find_program(Path::new("java")))
}

/// The keys of `zoo.cfg` that `args` may not replace. Without the last three, a member listens on all addresses.
const KEYS: [&str; 6] = ["tickTime", "syncLimit", "dataDir", "clientPortAddress", "clientPort", "admin.enableServer"];
const DEBIANS_JAR: &str = "/usr/share/java/zookeeper.jar";
/// Shortest time that a follower gets to catch up, which a JVM that has just started needs.
const MIN_INIT_LIMIT: Duration = Duration::from_secs(5);
