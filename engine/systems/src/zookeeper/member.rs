//! The command line and the config file of a member of `ZooKeeper` that the run starts.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorumbench_config::spec::duration_text;
use quorumbench_config::spec::parsing::flags::{Flag, refuse_repeated};
use quorumbench_machines::host::at_home;
use quorumbench_machines::host::linked_folder::{self, LINK};
use quorumbench_protocols::SettingError;

use super::session;
use crate::adapter::identity::Identity;
use crate::adapter::{MemberPlan, SystemSettings, find_program};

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
        "./data".into(),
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
    if let Some(identity) = &settings.identity {
        identity.write_to(member.folder)?;
        demand_certificate(&mut lines);
    }
    let servers = member.cluster.iter().enumerate().filter(|_| count > 1);
    lines.extend(
        servers.map(|(index, ports)| format!("server.{}={}:{}", id_of(index), ports.peers[0], ports.peers[1].port())),
    );
    let (options, own): (Vec<_>, Vec<_>) =
        settings.args.iter().cloned().partition(|argument| argument.starts_with('-'));
    for line in own {
        if let Some((LOG_KEY, disk)) = line.split_once('=') {
            linked_folder::create(member.folder, Path::new(disk))?;
            lines.push(format!("{LOG_KEY}=./{LINK}"));
        } else {
            lines.push(line);
        }
    }
    fs::create_dir_all(member.folder.join("data"))?;
    fs::write(member.folder.join("data/myid"), id_of(member.id).to_string())?;
    fs::write(member.folder.join("zoo.cfg"), lines.join("\n"))?;
    fs::write(member.folder.join("logback.xml"), LOGBACK_CONFIG)?;
    fs::write(member.folder.join("log4j.properties"), LOG4J_CONFIG)?;
    let mut command = Command::new(java().ok_or(io::ErrorKind::NotFound)?);
    // A JVM that is killed would leave its performance data in the folder of temporary files.
    command.args(["-Xmx1000m", "-XX:-UsePerfData", "-XX:+ExitOnOutOfMemoryError"]);
    let mut class_path = with_logger(member.program);
    if settings.identity.is_some() {
        class_path.extend(DEBIANS_TLS_JARS.map(|name| OsString::from(format!(":/usr/share/java/{name}.jar"))));
    }
    command.args(LOGGER_OPTIONS).args(options).arg("-cp").arg(class_path);
    command.args(["org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]);
    Ok(command)
}

/// Changes the lines of `zoo.cfg`, so that a member accepts only clients and peers that have the certificate of its cluster.
fn demand_certificate(lines: &mut Vec<String>) {
    for line in &mut *lines {
        if let Some(rest) = line.strip_prefix("clientPort") {
            *line = format!("secureClientPort{rest}");
        }
    }
    lines.push("serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".into());
    lines.push("sslQuorum=true".into());
    for side in ["ssl", "ssl.quorum"] {
        lines.extend([
            format!("{side}.clientAuth=need"),
            format!("{side}.trustStore.location={}", Identity::CERTIFICATE_FILE),
            format!("{side}.keyStore.location={}", Identity::KEY_FILE),
            // A host may dial from another address than it listens on.
            format!("{side}.hostnameVerification=false"),
        ]);
    }
}

pub(super) fn accepts(settings: &SystemSettings) -> Result<(), SettingError> {
    let refuse = |name, reason: String| Err(SettingError::new(name, reason));
    if let Some(reason) = settings.args.iter().find_map(|argument| refusal(argument)) {
        return refuse("args", reason);
    }
    let flags: Vec<_> = settings.args.iter().map(|word| Flag { name: name_of(word), text: word.clone() }).collect();
    refuse_repeated(&flags)?;
    let (tick, timeout) = (2 * settings.heartbeat, settings.election_timeout);
    if !tick.as_nanos().is_multiple_of(1_000_000) {
        return refuse("heartbeat", "must be half of ZooKeeper's tick, which has whole milliseconds; round it".into());
    }
    if !timeout.as_nanos().is_multiple_of(tick.as_nanos()) {
        let next = tick * timeout.as_nanos().div_ceil(tick.as_nanos()) as u32;
        let [timeout, tick, next] = [timeout, tick, next].map(duration_text);
        let reason = format!(
            "{timeout} is not a whole number of ZooKeeper's ticks, which are two heartbeats, {tick}; try \"{next}\""
        );
        return refuse("election_timeout", reason);
    }
    Ok(())
}

/// Says why `args` may not have a word, and what to do.
fn refusal(argument: &str) -> Option<String> {
    let decided = |key: &str, remedy: &str| Some(format!("has {key}, which the run decides; {remedy}"));
    match argument.split_once('=') {
        _ if argument.starts_with('-') => None,
        None => Some(format!("has {argument}; write an option of the JVM, or KEY=VALUE for zoo.cfg")),
        Some((LOG_KEY, "")) => Some(format!("needs a folder for {LOG_KEY}; write {LOG_KEY}=FOLDER")),
        Some((key @ "dataDir", _)) => decided(key, "set `storage.path`"),
        Some((key @ "tickTime", _)) => decided(key, "set `cluster.heartbeat`"),
        Some((key @ "syncLimit", _)) => decided(key, "set `cluster.election_timeout`"),
        Some((key, _)) if KEYS.contains(&key) || key.starts_with("server.") || key == "quorumListenOnAllIPs" => {
            decided(key, "leave it out")
        }
        Some(_) => None,
    }
}

/// Returns the setting that an argument gives a value; empty for an option of the JVM that may be repeated.
fn name_of(argument: &str) -> &str {
    let key = argument.split('=').next().unwrap_or_default();
    match key.strip_prefix("-XX:") {
        Some(option) => option.trim_start_matches(['+', '-']),
        None if key.starts_with("-D") || !key.starts_with('-') => key,
        None => ["-Xmx", "-Xms", "-Xmn", "-Xss"].into_iter().find(|size| key.starts_with(size)).unwrap_or_default(),
    }
}

/// Appends Debian's simple logger to a class path, unless that is a folder with a logger. Debian's jar has none, and would
/// discard its errors.
fn with_logger(class_path: &Path) -> OsString {
    let folder = class_path.parent().filter(|_| class_path.ends_with("*"));
    let mut jars = folder.and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten().flatten();
    let has_logger = jars.any(|jar| LOGGERS.iter().any(|logger| jar.file_name().to_string_lossy().contains(logger)));
    let mut whole = class_path.as_os_str().to_owned();
    if !has_logger {
        whole.push(format!(":{DEBIANS_LOGGER}"));
    }
    whole
}

fn java() -> Option<PathBuf> {
    let at_home = env::var_os("JAVA_HOME").and_then(|home| find_program(&Path::new(&home).join("bin/java")));
    at_home.or_else(|| find_program(Path::new("java")))
}

/// The keys of `zoo.cfg` that `args` may not replace. Without the last three, a member listens on all addresses.
const KEYS: [&str; 6] = ["tickTime", "syncLimit", "dataDir", "clientPortAddress", "clientPort", "admin.enableServer"];
const LOG_KEY: &str = "dataLogDir";
const DEBIANS_JAR: &str = "/usr/share/java/zookeeper.jar";
const DEBIANS_LOGGER: &str = "/usr/share/java/slf4j-simple.jar";
/// The jars that TLS needs, and that Debian's does not name. Those of a release come before them.
const DEBIANS_TLS_JARS: [&str; 3] = ["netty-codec", "netty-resolver", "netty-transport-native-unix-common"];
/// Parts of the names of the jars through which a release logs.
const LOGGERS: [&str; 4] = ["logback-classic", "slf4j-reload4j", "slf4j-log4j12", "slf4j-simple"];
/// Options that make each logger print warnings and errors, in one form. At INFO, each question for the status would be a line.
const LOGGER_OPTIONS: [&str; 4] = [
    "-Dlogback.configurationFile=./logback.xml",
    "-Dlog4j.configuration=file:log4j.properties",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    "-Dorg.slf4j.simpleLogger.showThreadName=false",
];
const LOGBACK_CONFIG: &str = r#"<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%level %logger - %msg%n</pattern></encoder>
  </appender>
  <root level="WARN"><appender-ref ref="out"/></root>
</configuration>
"#;
const LOG4J_CONFIG: &str = "log4j.rootLogger=WARN, out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern=%p %c - %m%n
";
/// Shortest time that a follower gets to catch up, which a JVM that has just started needs.
const MIN_INIT_LIMIT: Duration = Duration::from_secs(5);
