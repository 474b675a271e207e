//! Systems that a TOML file describes: the commands that start a member, and the wire protocol that talks to it.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use quorumbench_protocols::SettingError;

use super::http::HttpSession;
use super::http::api::HttpApi;
use super::lines::LinesSession;
use super::placeholders::{MemberList, Placeholders};
use super::template::Template;
use crate::families::systems::adapter::{MemberPlan, MemberPorts, System, SystemSession, SystemSettings, find_program};
use crate::spec::{DescriptionFile, Durability, Point};
use crate::text::shell_word;

/// A system as its file describes it.
#[derive(Debug)]
pub(crate) struct Description {
    pub(crate) file: DescriptionFile,
    pub(crate) name: String,
    pub(crate) start: Vec<Template>,
    /// The command for the first start of all members but the first.
    pub(crate) join: Option<Vec<Template>>,
    /// The command of a process beside the clients, which serves `lines` for all members.
    pub(crate) driver: Option<Vec<Template>>,
    pub(crate) variables: Vec<(String, Template)>,
    /// Files in a member's folder.
    pub(crate) files: Vec<(PathBuf, Template)>,
    pub(crate) lists: Vec<MemberList>,
    /// The name and the default of each setting.
    pub(crate) settings: Vec<(String, String)>,
    /// `None` if a template passes `storage.durability` on.
    pub(crate) durability: Option<Durability>,
    /// True if a template passes `cluster.election_timeout` on.
    pub(crate) takes_election_timeout: bool,
    pub(crate) takes_heartbeat: bool,
    pub(crate) wire: Wire,
}

/// The protocol between clients and members.
#[derive(Debug)]
pub(crate) enum Wire {
    Lines,
    Http(Box<HttpApi>),
    /// The protocol of a built-in system.
    Of(&'static dyn System),
}

/// The key for the connections to each member, which a system with `[http]` has.
pub(crate) const CONNECTIONS: &str = "connections";

impl Description {
    pub(crate) fn http(&self) -> Option<&HttpApi> {
        if let Wire::Http(api) = &self.wire { Some(api) } else { None }
    }

    /// Returns whether members tell their role. Otherwise each one that takes a write counts as the leader.
    pub(crate) fn has_status(&self) -> bool {
        self.http().is_none_or(|api| api.status.is_some())
    }

    /// Returns whether its wire protocol is `lines` or HTTP, in which a read may have to wait for a leader, but a status does not.
    pub(crate) fn has_text_protocol(&self) -> bool {
        !matches!(self.wire, Wire::Of(_))
    }

    /// Returns the command of the driver, which runs in `folder`; `None` without one.
    pub(crate) fn driver_command(&self, settings: &SystemSettings, folder: &Path) -> Option<Result<Command, String>> {
        let words = self.words(self.driver.as_ref()?, settings, folder);
        Some(self.locate("driver", &words[0]).map(|program| {
            let mut command = Command::new(program);
            command.args(&words[1..]);
            command
        }))
    }

    /// Creates a session that sends one request of `setup` when it is asked for the status; `None` after the last.
    pub(crate) fn setup_session(&self, settings: &SystemSettings, index: usize) -> Option<Box<dyn SystemSession>> {
        let api = self.http().filter(|api| index < api.setup.len())?;
        Some(self.http_session(api, settings, Some(index)))
    }

    /// Returns the command of each process of a point as a shell would take it, and one member's environment and files. Ports
    /// and folders are made up.
    pub(crate) fn sample_commands(&self, point: &Point) -> Vec<String> {
        let settings = sample_settings(point);
        let line = |name: String, words: Vec<String>| {
            format!("{name}: {}", words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" "))
        };
        let mut lines = Vec::new();
        for member in 0..settings.cluster.len() {
            let settings = SystemSettings { member, ..settings.clone() };
            let (_, words) = self.member_words(&settings, Path::new(SAMPLE_FOLDER), true);
            lines.push(line(format!("member {member}"), words));
        }
        let placeholders = self.placeholders(&settings, Some(Path::new(SAMPLE_FOLDER)));
        for (name, value) in &self.variables {
            lines.push(format!("environment of member 0: {name}={}", shell_word(&placeholders.render(value))));
        }
        for (path, content) in &self.files {
            lines.push(format!("file {} of member 0:", path.display()));
            lines.extend(placeholders.render(content).lines().map(|line| format!("  {line}")));
        }
        let driver = self.driver.iter().map(|driver| self.words(driver, &settings, Path::new(SAMPLE_FOLDER)));
        lines.extend(driver.map(|words| line("driver".into(), words)));
        lines
    }

    /// Fails if this machine lacks the program of the driver.
    pub(crate) fn find_driver(&self, point: &Point) -> Result<(), String> {
        self.driver_command(&sample_settings(point), Path::new(SAMPLE_FOLDER)).transpose().map(drop)
    }

    /// Returns the key of a member's command, and its words.
    fn member_words(
        &self,
        settings: &SystemSettings,
        folder: &Path,
        is_first_start: bool,
    ) -> (&'static str, Vec<String>) {
        let (key, command) = match &self.join {
            Some(join) if is_first_start && settings.member != settings.first_leader => ("join", join),
            _ => ("start", &self.start),
        };
        let mut words = self.words(command, settings, folder);
        // A script that joins and then runs the server is no other build of that server.
        if let Some(program) = &settings.program
            && command[0] == self.start[0]
        {
            // Like every path of a config, this one is relative to the current folder.
            words[0] = find_program(program).as_deref().unwrap_or(program).display().to_string();
        }
        words.extend(settings.args.iter().cloned());
        (key, words)
    }

    fn words(&self, command: &[Template], settings: &SystemSettings, folder: &Path) -> Vec<String> {
        let placeholders = self.placeholders(settings, Some(folder));
        command.iter().map(|word| placeholders.render(word)).collect()
    }

    /// Finds the program of a command: beside the description if it is a relative path, and in `PATH` if it is a name.
    fn locate(&self, key: &str, program: &str) -> Result<PathBuf, String> {
        let file = self.file.path.display();
        if !program.contains('/') {
            return find_program(Path::new(program)).ok_or_else(|| {
                format!("{file}: the program {program} of `{key}` is not in PATH; install it, or write ./{program} if it is beside that file")
            });
        }
        let path: PathBuf = self.here().join(crate::host::at_home(Path::new(program))).components().collect();
        find_program(&path).ok_or_else(|| {
            format!(
                "{file}: the program {} of `{key}` is not an executable; build it, or correct its path",
                path.display()
            )
        })
    }

    fn http_session(&self, api: &HttpApi, settings: &SystemSettings, setup: Option<usize>) -> Box<dyn SystemSession> {
        let host = settings.origin.rsplit('/').next().unwrap_or_default();
        let api = api.of_member(&self.placeholders(settings, None));
        Box::new(HttpSession::new(api, host, max_reply_bytes(settings), setup))
    }

    fn placeholders<'a>(&'a self, settings: &'a SystemSettings, folder: Option<&'a Path>) -> Placeholders<'a> {
        Placeholders { settings, lists: &self.lists, here: self.here(), folder }
    }

    fn here(&self) -> &Path {
        self.file.path.parent().unwrap_or(Path::new("/"))
    }
}

impl System for Description {
    fn program(&self, settings: &SystemSettings) -> Result<PathBuf, String> {
        let locate = |member| {
            let settings = SystemSettings {
                member,
                cluster: sample_ports(member.max(settings.first_leader) + 1),
                ..settings.clone()
            };
            let (key, words) = self.member_words(&settings, Path::new(SAMPLE_FOLDER), true);
            self.locate(key, &words[0])
        };
        let program = locate(settings.first_leader)?;
        locate(settings.first_leader + 1).map(|_| program)
    }

    fn command(&self, settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
        let settings = &SystemSettings { member: member.id, cluster: member.cluster.to_vec(), ..settings.clone() };
        let placeholders = self.placeholders(settings, Some(member.folder));
        // A restart keeps the files, because some servers store their state in them.
        for (path, content) in self.files.iter().filter(|_| member.is_first_start) {
            let path = member.folder.join(path);
            fs::create_dir_all(path.parent().unwrap_or(member.folder))?;
            fs::write(path, placeholders.render(content))?;
        }
        let (key, words) = self.member_words(settings, member.folder, member.is_first_start);
        let mut command = Command::new(self.locate(key, &words[0]).map_err(io::Error::other)?);
        command.args(&words[1..]);
        command.envs(self.variables.iter().map(|(name, value)| (name, placeholders.render(value))));
        Ok(command)
    }

    fn session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        match &self.wire {
            Wire::Lines => Box::new(LinesSession::new(settings.member, max_reply_bytes(settings))),
            Wire::Http(api) => self.http_session(api, settings, None),
            Wire::Of(adapter) => adapter.session(settings),
        }
    }

    fn status_session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        if let Wire::Of(adapter) = self.wire { adapter.status_session(settings) } else { self.session(settings) }
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        for (is_taken, key, time) in [
            (self.takes_election_timeout, "election_timeout", settings.election_timeout),
            (self.takes_heartbeat, "heartbeat", settings.heartbeat),
        ] {
            if is_taken && !time.as_nanos().is_multiple_of(1_000_000) {
                return Err(SettingError::new(key, format!("must be whole milliseconds for {}; round it", self.name)));
            }
        }
        Ok(())
    }
}

impl Point {
    /// Returns the description of the point's system; `None` unless `--system` has added that.
    pub(crate) fn description(&self) -> Option<&'static Description> {
        self.cluster.protocol.info().system?.description
    }
}

/// Returns the commands that start the described systems of these points, for the first point of each.
pub fn commands(points: &[Point]) -> Vec<(&'static str, Vec<String>)> {
    let mut all: Vec<(&str, Vec<String>)> = Vec::new();
    for point in points {
        let name = point.cluster.protocol.name();
        if let Some(description) = point.description()
            && all.iter().all(|(other, _)| *other != name)
        {
            all.push((name, description.sample_commands(point)));
        }
    }
    all
}

/// Returns the settings of a point with made-up addresses.
pub(crate) fn sample_settings(point: &Point) -> SystemSettings {
    let driver = Some(SocketAddr::from((Ipv4Addr::LOCALHOST, SAMPLE_PORT - 1)));
    SystemSettings { cluster: sample_ports(point.servers()), driver, ..SystemSettings::of(point) }
}

fn sample_ports(members: usize) -> Vec<MemberPorts> {
    let address = |offset: usize| SocketAddr::from((Ipv4Addr::LOCALHOST, SAMPLE_PORT + offset as u16));
    let ports = |first: usize| MemberPorts { client: address(first), peers: [address(first + 1), address(first + 2)] };
    (0..members).map(|member| ports(10 * member)).collect()
}

/// Returns the size from which a reply is garbage. Base64 makes a value a third longer.
fn max_reply_bytes(settings: &SystemSettings) -> usize {
    settings.max_value_bytes.div_ceil(3) * 4 + MAX_REPLY_OVERHEAD_BYTES
}

const MAX_REPLY_OVERHEAD_BYTES: usize = 1 << 20;
const SAMPLE_PORT: u16 = 7000;
const SAMPLE_FOLDER: &str = "FOLDER";
