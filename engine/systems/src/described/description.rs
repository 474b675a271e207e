//! Systems that a TOML file describes: the parsed file, and the wire protocol that talks to a member.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorumbench_config::spec::parsing::template::Template;
use quorumbench_config::spec::{DescriptionFacts, DescriptionFile, Durability, Point};
use quorumbench_machines::process::container::HERE_IN_CONTAINER;
use quorumbench_protocols::{SettingError, Settings};
use rustix::process::Signal;

use super::constraint;
use super::database::{Database, MemberLogin};
use super::http::HttpSession;
use super::http::api::HttpApi;
use super::lines::{LinesSession, driver_token};
use super::placeholders::{MemberList, Placeholders, setting_text};
use crate::adapter::{MemberPlan, System, SystemSession, SystemSettings};
use crate::info::SystemInfo;

/// A system as its file describes it.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct Description {
    pub(crate) file: DescriptionFile,
    pub(crate) name: String,
    /// Empty if the description is only for running clusters.
    pub(crate) start: Vec<Template>,
    /// The commands for the first start of the first member, and for that of all others. Each ends before the next begins.
    pub(crate) first: Vec<Vec<Template>>,
    pub(crate) join: Vec<Vec<Template>>,
    /// The command of a second process of each member.
    pub(crate) sidecar: Option<Vec<Template>>,
    /// Commands that are repeated until they succeed, once all members have started.
    pub(crate) setup: Vec<Vec<Template>>,
    /// Commands that prepare the running cluster for this build, before an upgrade or a rollback.
    pub(crate) upgrade: Vec<Vec<Template>>,
    /// The command that begins a graceful stop, and the signal that follows it.
    pub(crate) stop: Option<Vec<Template>>,
    pub(crate) stop_signal: Signal,
    /// The command of a process beside each client, which serves `lines` for all members.
    pub(crate) driver: Option<Vec<Template>>,
    /// True if the driver sends no password in plain text, unless `{plaintext_password}` allows that.
    pub(crate) has_challenge_response: bool,
    /// The user of the members, if the run is root's.
    pub(crate) user: Option<String>,
    /// The image in which all commands but the driver's run.
    pub(crate) image: Option<Template>,
    /// Folders in which programs are sought after those of `PATH`.
    pub(crate) path: Vec<String>,
    pub(crate) needs: Vec<Need>,
    /// The names of bundled configs, each with changes in the form of `--set`.
    pub(crate) overrides: Vec<(&'static str, Vec<String>)>,
    /// The number of addresses that each member has for its peers.
    pub(crate) peer_ports: usize,
    pub(crate) has_secret: bool,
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
    /// Conditions on the settings of started members.
    pub(crate) constraints: Vec<Template>,
    pub(crate) wire: Wire,
    /// The user as which clients log in to the started members of a database.
    pub(crate) client_user: Option<String>,
    /// True if each member of a database takes writes.
    pub(crate) is_leaderless: bool,
}

/// A program or a library that must be installed.
#[derive(Debug)]
pub(crate) struct Need {
    pub(crate) name: String,
    /// A command that succeeds if it is installed. Without one, its name is that of a program.
    pub(crate) check: Option<Vec<Template>>,
    /// Commands of which each would install it.
    pub(crate) install: Vec<String>,
    /// True if the driver needs it, and so a running cluster does too.
    pub(crate) is_for_driver: bool,
}

/// The protocol between clients and members.
#[derive(Debug)]
pub(crate) enum Wire {
    Lines,
    Http(Box<HttpApi>),
    Database(Database),
    /// The protocol of a built-in system.
    Of(&'static dyn System),
}

/// The key for the connections to each member, which a system with `[http]` has.
pub(crate) const CONNECTIONS: &str = "connections";

impl Description {
    /// Returns the description of a point's system; `None` unless `--system` has added that.
    pub fn of(point: &Point) -> Option<&'static Self> {
        SystemInfo::of(point.cluster.protocol)?.description
    }

    pub(super) fn facts(&'static self) -> DescriptionFacts {
        DescriptionFacts {
            file: &self.file,
            has_status: self.has_status(),
            has_driver: self.driver.is_some(),
            has_own_wire: self.has_own_wire(),
            takes_election_timeout: self.takes_election_timeout,
            takes_heartbeat: self.takes_heartbeat,
            durability: self.durability,
        }
    }

    /// Returns a condition that some settings do not meet, and words that say so.
    pub(crate) fn broken_constraint(&self, settings: &Settings) -> Option<(&Template, String)> {
        let value_of = |name: &str| setting_text(settings, name);
        let broken = self.constraints.iter().find(|it| constraint::holds(it, &value_of) != Some(true))?;
        let [rule, values] = [broken.fill(&|name| Some(name.into())), broken.fill(&value_of)].map(|it| it.to_text());
        Some((broken, format!("breaks the rule {rule}, with {values}")))
    }

    pub fn http(&self) -> Option<&HttpApi> {
        if let Wire::Http(api) = &self.wire { Some(api) } else { None }
    }

    pub(crate) fn database(&self) -> Option<Database> {
        if let Wire::Database(database) = self.wire { Some(database) } else { None }
    }

    /// Returns whether members tell their role. Otherwise each one that takes a write counts as the leader.
    pub(crate) fn has_status(&self) -> bool {
        !self.is_leaderless && self.http().is_none_or(|api| api.status.is_some())
    }

    /// Returns whether its wire protocol is not that of a built-in system. In those, a read may have to wait for a leader, but a status does not.
    pub(crate) fn has_own_wire(&self) -> bool {
        !matches!(self.wire, Wire::Of(_))
    }

    /// Creates a session that sends one request of `setup` when it is asked for the status; `None` after the last.
    pub(crate) fn setup_session(&self, settings: &SystemSettings, index: usize) -> Option<Box<dyn SystemSession>> {
        let api = self.http().filter(|api| index < api.setup.len())?;
        Some(self.http_session(api, settings, Some(index)))
    }

    fn database_session(
        &self,
        database: Database,
        settings: &SystemSettings,
        is_for_status: bool,
    ) -> Box<dyn SystemSession> {
        let login = MemberLogin { user: self.client_user.as_deref(), has_secret: self.has_secret };
        database.session(settings, &self.name, login, is_for_status, max_reply_bytes(settings))
    }

    /// Gives a sample session the defaults of the wire protocol's keys and of the description's, which no config has registered.
    #[cfg(any(test, feature = "fuzzing"))]
    pub(crate) fn with_defaults(&self, mut settings: SystemSettings) -> SystemSettings {
        let of_wire = self.database().into_iter().flat_map(Database::settings).map(|it| (it.name, it.default));
        for (name, default) in of_wire.chain(self.settings.iter().map(|(name, default)| (&**name, &**default))) {
            settings.own =
                settings.own.with(name, quorumbench_protocols::Setting::Text(default.trim_matches('"').into()));
        }
        settings
    }

    fn http_session(&self, api: &HttpApi, settings: &SystemSettings, setup: Option<usize>) -> Box<dyn SystemSession> {
        let api = api.of_member(&self.placeholders(settings, None));
        Box::new(HttpSession::new(api, settings, max_reply_bytes(settings), setup))
    }

    pub(super) fn placeholders<'a>(
        &'a self,
        settings: &'a SystemSettings,
        folder: Option<&'a Path>,
    ) -> Placeholders<'a> {
        Placeholders {
            settings,
            lists: &self.lists,
            here: self.here(folder),
            folder,
            driver: None,
            own: &self.settings,
        }
    }

    /// Returns the placeholders of the commands that run in the members' image, if they have one.
    pub(super) fn member_placeholders<'a>(
        &'a self,
        settings: &'a SystemSettings,
        folder: Option<&'a Path>,
    ) -> Placeholders<'a> {
        let placeholders = self.placeholders(settings, folder);
        Placeholders {
            here: if self.image.is_some() { Path::new(HERE_IN_CONTAINER) } else { placeholders.here },
            ..placeholders
        }
    }

    /// Returns the description's folder. A bundled one has none, so each process gets its files in its own `folder`.
    pub(super) fn here<'a>(&'a self, folder: Option<&'a Path>) -> &'a Path {
        if self.file.bundled().is_some() { folder } else { self.file.path.parent() }.unwrap_or(Path::new("/"))
    }
}

impl System for Description {
    fn program(&self, settings: &SystemSettings) -> Result<PathBuf, String> {
        self.find_programs(settings)
    }

    fn command(&self, _: &SystemSettings, _: &MemberPlan<'_>) -> io::Result<Command> {
        Err(io::Error::other("a described member may have several commands, which `member_launch` returns"))
    }

    fn session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        match &self.wire {
            Wire::Lines => {
                let token = self.driver.is_some().then(driver_token);
                Box::new(LinesSession::new(settings.member, max_reply_bytes(settings), token))
            }
            Wire::Http(api) => self.http_session(api, settings, None),
            Wire::Database(database) => self.database_session(*database, settings, false),
            Wire::Of(adapter) => adapter.session(settings),
        }
    }

    fn status_session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        match self.wire {
            Wire::Database(database) => self.database_session(database, settings, true),
            Wire::Of(adapter) => adapter.status_session(settings),
            Wire::Lines | Wire::Http(_) => self.session(settings),
        }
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

/// Returns the size from which a reply is garbage. Base64 makes a value a third longer.
fn max_reply_bytes(settings: &SystemSettings) -> usize {
    settings.max_value_bytes.div_ceil(3) * 4 + MAX_REPLY_OVERHEAD_BYTES
}

const MAX_REPLY_OVERHEAD_BYTES: usize = 1 << 20;
