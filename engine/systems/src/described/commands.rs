//! The commands of a described system: those of its members, its setup and its drivers.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorumbench_config::spec::Point;
use quorumbench_config::spec::parsing::template::Template;
use quorumbench_config::text::shell_word;
use quorumbench_machines::process::foreign::Launch;
use quorumbench_machines::process::user::User;

use super::description::Description;
use super::lines::driver_token;
use super::placeholders::{HERE, MAX_PEER_PORTS, Placeholders, SECRET};
use super::programs::Programs;
use crate::adapter::keys::UPGRADE_TO;
use crate::adapter::secret::PASSWORD;
use crate::adapter::{ClusterPlan, MemberPlan, SystemSettings, find_program};
use crate::upgrade::Build;

/// A command with its placeholders replaced.
struct Words {
    /// The description's key that has the command, such as `start`.
    key: &'static str,
    words: Vec<String>,
}

/// A file in a member's folder.
#[derive(PartialEq)]
struct MemberFile {
    path: PathBuf,
    text: String,
    has_secret: bool,
}

impl Description {
    /// Prepares a member's folder, and returns the member's commands. `previous` is the build that it had, if that was another.
    pub(crate) fn member_launch(
        &self,
        settings: &SystemSettings,
        member: &MemberPlan<'_>,
        previous: Option<(&Self, &SystemSettings)>,
    ) -> io::Result<Launch> {
        let settings = &SystemSettings { member: member.id, ..settings.clone() };
        let placeholders = self.member_placeholders(settings, Some(member.folder));
        let user = self.member_user().map_err(io::Error::other)?;
        // A restart keeps the files, because some servers store their state in them. An upgrade replaces only those that it changes.
        if member.is_first_start || previous.is_some() {
            if self.has_secret {
                fs::set_permissions(member.folder, fs::Permissions::from_mode(0o700))?;
            }
            let old_files = previous.map(|(old, settings)| old.files_of(settings, member)).unwrap_or_default();
            for file in self.files_of(settings, member).iter().filter(|file| !old_files.contains(file)) {
                fs::create_dir_all(file.path.parent().unwrap_or(member.folder))?;
                fs::write(&file.path, &file.text)?;
                // Some servers refuse a password in a file that others could read.
                if file.has_secret {
                    fs::set_permissions(&file.path, fs::Permissions::from_mode(0o600))?;
                }
            }
            user.map_or(Ok(()), |user| user.give(member.folder))?;
        }
        let commands = self.member_commands(&placeholders, member.is_first_start);
        let launch = self.launch(&placeholders, &commands, self.sidecar_command(&placeholders).as_ref());
        Ok(Launch { user, ..launch.map_err(io::Error::other)? })
    }

    fn files_of(&self, settings: &SystemSettings, member: &MemberPlan<'_>) -> Vec<MemberFile> {
        let settings = &SystemSettings { member: member.id, ..settings.clone() };
        let placeholders = self.member_placeholders(settings, Some(member.folder));
        let file = |(path, content): &(PathBuf, Template)| MemberFile {
            path: member.folder.join(path),
            text: placeholders.render(content),
            has_secret: content.placeholders().any(|name| name == SECRET),
        };
        self.files.iter().map(file).collect()
    }

    /// Returns the command that begins a member's graceful stop; `None` if the signal alone does.
    pub(crate) fn stop_launch(
        &self,
        settings: &SystemSettings,
        member: usize,
        folder: &Path,
    ) -> io::Result<Option<Launch>> {
        let Some(stop) = &self.stop else { return Ok(None) };
        let settings = &SystemSettings { member, ..settings.clone() };
        let placeholders = self.member_placeholders(settings, Some(folder));
        let launch = self.launch(&placeholders, &[Words::of("stop", stop, &placeholders)], None);
        let user = self.member_user().map_err(io::Error::other)?;
        Ok(Some(Launch { user, ..launch.map_err(io::Error::other)? }))
    }

    /// Returns a command of `setup`, or all those of `upgrade` for no index. They have the placeholders and the environment of the first
    /// member, but their own folder.
    pub(crate) fn setup_launch(
        &self,
        settings: &SystemSettings,
        index: Option<usize>,
        folder: &Path,
    ) -> io::Result<Launch> {
        self.write_bundled_files(folder)?;
        let settings = &SystemSettings { member: settings.first_leader, ..settings.clone() };
        let placeholders = self.member_placeholders(settings, Some(folder));
        let (key, commands) =
            index.map_or(("upgrade", &self.upgrade[..]), |index| ("setup", &self.setup[index..=index]));
        let commands: Vec<Words> = commands.iter().map(|command| Words::of(key, command, &placeholders)).collect();
        self.launch(&placeholders, &commands, None).map_err(io::Error::other)
    }

    /// Returns a text that changes with everything that a restarted member of a point gets.
    pub(crate) fn restart_text(&self, point: &Point) -> String {
        let settings = sample_settings(point);
        let placeholders = self.member_placeholders(&settings, Some(Path::new(SAMPLE_FOLDER)));
        let commands = self.sidecar.iter().chain(&self.upgrade).flatten();
        let contents = self.variables.iter().map(|(_, value)| value).chain(self.files.iter().map(|(_, text)| text));
        let others = commands.chain(contents).chain(&self.image).map(|template| placeholders.render(template));
        let start = self.member_commands(&placeholders, false).into_iter().flat_map(|command| command.words);
        start.chain(others).collect::<Vec<_>>().join("\n")
    }

    /// Reads what the members need of their image, which would otherwise delay the first start of one.
    pub(crate) fn prepare_image(&self, settings: &SystemSettings) -> Result<(), String> {
        let image = Programs::of_members(self, &self.placeholders(settings, None))?.image;
        let user = self.member_user()?.unwrap_or_else(User::current);
        image.iter().for_each(|image| drop(image.passwd_with(user)));
        Ok(())
    }

    /// Returns the command of the driver of a client, for keys that begin with `key_prefix`.
    pub(crate) fn driver_launch(
        &self,
        settings: &SystemSettings,
        client: usize,
        key_prefix: &str,
        folder: &Path,
    ) -> io::Result<Launch> {
        self.write_bundled_files(folder)?;
        let placeholders = self.placeholders(settings, Some(folder));
        let programs = Programs::on_machine(self, placeholders.here);
        let Words { key, words } = self.driver_command(placeholders, client).expect("the description has a driver");
        let command = programs.locate(key, &words).map_err(io::Error::other)?;
        let mut variables = programs.variables();
        variables.push((DRIVER_TOKEN.into(), Some(driver_token().to_string().into())));
        variables.push((KEY_PREFIX.into(), Some(key_prefix.into())));
        variables.push((DRIVER_CONNECTIONS.into(), Some(settings.driver_connections.to_string().into())));
        if self.has_secret && !settings.is_attached() {
            variables.push((PASSWORD.into(), Some(settings.secret.as_str().into())));
        }
        Ok(Launch { command, variables, inherits_logins: settings.is_attached(), ..Launch::default() })
    }

    /// Fails if the machine of the members lacks one of their programs, their image or their user. Returns the first program.
    pub(super) fn find_programs(&self, settings: &SystemSettings) -> Result<PathBuf, String> {
        self.member_user()?;
        let first = settings.first_leader;
        let find = |member, is_first_start| {
            let settings = with_sample_addresses(SystemSettings { member, ..settings.clone() }, first + 2);
            let placeholders = self.member_placeholders(&settings, Some(Path::new(SAMPLE_FOLDER)));
            let mut commands = self.member_commands(&placeholders, is_first_start);
            commands.splice(..0, self.stop.iter().map(|stop| Words::of("stop", stop, &placeholders)));
            self.launch(&placeholders, &commands, self.sidecar_command(&placeholders).as_ref())
        };
        let launch = find(first, true)?;
        find(first + 1, true)?;
        find(first, false)?;
        Ok(launch.command[0].clone().into())
    }

    /// Fails if this machine lacks a program of the setup or of the driver.
    pub(crate) fn find_client_programs(&self, point: &Point) -> Result<(), String> {
        let settings = sample_settings(point);
        let placeholders = self.placeholders(&settings, Some(Path::new(SAMPLE_FOLDER)));
        if !point.is_attached() {
            let upgrade =
                self.upgrade.iter().filter(|_| point.system_text(UPGRADE_TO).is_some()).map(|it| ("upgrade", it));
            for (key, command) in self.setup.iter().map(|it| ("setup", it)).chain(upgrade) {
                self.launch(&placeholders, &[Words::of(key, command, &placeholders)], None)?;
            }
        }
        let Some(Words { key, words }) = self.driver_command(placeholders, 0) else { return Ok(()) };
        Programs::on_machine(self, placeholders.here).locate(key, &words).map(drop)
    }

    /// Returns whether the members are containers that a daemon starts.
    pub(crate) fn has_daemon(&self, point: &Point) -> bool {
        let settings = sample_settings(point);
        let programs = Programs::of_members(self, &self.placeholders(&settings, None));
        programs.is_ok_and(|programs| programs.image.is_some_and(|image| image.engine.has_daemon()))
    }

    /// Returns the command of each process of a point as a shell would take it, and one member's files and names of variables. Ports
    /// and folders are made up.
    pub(crate) fn sample_commands(&self, point: &Point) -> Vec<String> {
        let settings = sample_settings(point);
        let folder = Some(Path::new(SAMPLE_FOLDER));
        let mut lines = if point.is_attached() { Vec::new() } else { self.sample_member_commands(&settings) };
        let placeholders = self.placeholders(&settings, folder);
        let needs = self.needs.iter().filter(|need| need.is_for_driver || !point.is_attached());
        for check in needs.filter_map(|need| need.check.as_ref()) {
            lines.push(Words::of("check", check, &placeholders).line("check"));
        }
        lines.extend(self.driver_command(placeholders, 0).map(|command| command.line("driver")));
        lines
    }

    fn sample_member_commands(&self, settings: &SystemSettings) -> Vec<String> {
        let folder = Some(Path::new(SAMPLE_FOLDER));
        let mut lines = Vec::new();
        for member in 0..settings.cluster.len() {
            let settings = SystemSettings { member, ..settings.clone() };
            let placeholders = self.member_placeholders(&settings, folder);
            let commands = self.member_commands(&placeholders, true);
            lines.extend(commands.iter().map(|command| command.line(&format!("member {member}"))));
            lines.extend(self.sidecar_command(&placeholders).map(|it| it.line(&format!("sidecar of member {member}"))));
        }
        let placeholders = self.member_placeholders(settings, folder);
        lines.extend(self.stop.iter().map(|stop| Words::of("stop", stop, &placeholders).line("stop of member 0")));
        lines.extend(self.image.iter().map(|image| format!("image: {}", shell_word(&placeholders.render(image)))));
        lines.extend(self.user.iter().map(|user| format!("user, if the run is root's: {}", shell_word(user))));
        lines.extend(self.variables.iter().map(|(name, _)| format!("environment of member 0: {name}=...")));
        for (path, content) in &self.files {
            lines.push(format!("file {} of member 0:", path.display()));
            lines.extend(placeholders.render(content).lines().map(|line| format!("  {line}")));
        }
        let of_first = SystemSettings { member: settings.first_leader, ..settings.clone() };
        for (key, commands) in [("setup", &self.setup), ("upgrade", &self.upgrade)] {
            let placeholders = self.member_placeholders(&of_first, folder);
            lines.extend(commands.iter().map(|command| Words::of(key, command, &placeholders).line(key)));
        }
        lines
    }

    /// Returns the commands of a member, of which the last is its server.
    fn member_commands(&self, placeholders: &Placeholders<'_>, is_first_start: bool) -> Vec<Words> {
        let settings = placeholders.settings;
        let own = if settings.member == settings.first_leader {
            ("first", &self.first[..])
        } else {
            ("join", &self.join[..])
        };
        let (key, commands) =
            if is_first_start && !own.1.is_empty() { own } else { ("start", std::slice::from_ref(&self.start)) };
        let mut all = Vec::new();
        for command in commands {
            let mut words = Words::of(key, command, placeholders);
            // A script that joins and then runs the server is no other build of that server.
            if let Some(program) = &settings.program
                && command[0] == self.start[0]
            {
                // Like every path of a config, this one is relative to the current folder.
                let found = if self.image.is_some() { None } else { find_program(program) };
                words.words[0] = found.as_deref().unwrap_or(program).display().to_string();
            }
            all.push(words);
        }
        all.last_mut().expect("there is a command").words.extend(settings.args.iter().cloned());
        all
    }

    fn sidecar_command(&self, placeholders: &Placeholders<'_>) -> Option<Words> {
        Some(Words::of("sidecar", self.sidecar.as_ref()?, placeholders))
    }

    fn driver_command(&self, placeholders: Placeholders<'_>, client: usize) -> Option<Words> {
        let driver = placeholders.settings.drivers.get(client).copied();
        Some(Words::of("driver", self.driver.as_ref()?, &Placeholders { driver, ..placeholders }))
    }

    /// Finds the programs of some commands, which run one after another in a member's environment.
    fn launch(
        &self,
        placeholders: &Placeholders<'_>,
        commands: &[Words],
        sidecar: Option<&Words>,
    ) -> Result<Launch, String> {
        let programs = Programs::of_members(self, placeholders)?;
        let locate = |command: &Words| programs.locate(command.key, &command.words);
        let mut before = commands.iter().map(locate).collect::<Result<Vec<_>, _>>()?;
        let mut variables = programs.variables();
        let render =
            |(name, value): &(String, Template)| (name.into(), Some(OsString::from(placeholders.render(value))));
        variables.extend(self.variables.iter().map(render));
        Ok(Launch {
            command: before.pop().expect("there is a command"),
            before,
            sidecar: sidecar.map(locate).transpose()?,
            variables,
            read_only_folder: self.members_read_here().then(|| self.here(placeholders.folder).into()),
            image: programs.image,
            ..Launch::default()
        })
    }

    /// Returns whether a member or the setup uses a file beside the description.
    fn members_read_here(&self) -> bool {
        let commands = || {
            [&self.start]
                .into_iter()
                .chain(&self.first)
                .chain(&self.join)
                .chain(&self.sidecar)
                .chain(&self.setup)
                .chain(&self.stop)
                .chain(&self.upgrade)
        };
        let contents = self.variables.iter().map(|(_, value)| value).chain(self.files.iter().map(|(_, text)| text));
        commands().any(|command| Programs::is_beside_description(&command[0].to_text()))
            || commands().flatten().chain(contents).any(|template| template.placeholders().any(|name| name == HERE))
    }

    /// Returns `None` if the members run as the user of the run.
    fn member_user(&self) -> Result<Option<User>, String> {
        let Some(name) = self.user.as_ref().filter(|_| User::current().is_root()) else { return Ok(None) };
        User::named(name).map(Some).ok_or_else(|| {
            format!(
                "{}: this machine has no user {name}; add it, or set `user` to \"nobody\" or to an id",
                self.file.path.display()
            )
        })
    }

    fn write_bundled_files(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        let mut files = self.file.bundled().into_iter().flat_map(|system| system.files);
        files.try_for_each(|(name, text)| fs::write(folder.join(name), text))
    }
}

impl Words {
    fn of(key: &'static str, command: &[Template], placeholders: &Placeholders<'_>) -> Self {
        Self { key, words: command.iter().map(|word| placeholders.render(word)).collect() }
    }

    fn line(&self, name: &str) -> String {
        format!("{name}: {}", self.words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" "))
    }
}

/// Returns the commands that start the described systems of these points, for the first point of each.
pub fn commands(points: &[Point]) -> Vec<(&'static str, Vec<String>)> {
    let mut all: Vec<(&str, Vec<String>)> = Vec::new();
    for point in points {
        let name = point.cluster.protocol.name();
        if let Some(description) = Description::of(point)
            && all.iter().all(|(other, _)| *other != name)
        {
            let mut lines = description.sample_commands(point);
            if let Ok(Some(Build { point, description: Some(new), .. })) = Build::upgraded(point) {
                let changed: Vec<String> =
                    new.sample_commands(&point).into_iter().filter(|line| !lines.contains(line)).collect();
                lines.extend(changed.iter().map(|line| format!("after the upgrade, {}", line.trim_start())));
            }
            all.push((name, lines));
        }
    }
    all.retain(|(_, commands)| !commands.is_empty());
    all
}

/// Returns the settings of a point with made-up addresses.
pub(crate) fn sample_settings(point: &Point) -> SystemSettings {
    with_sample_addresses(SystemSettings::of(point), point.cluster.replicas)
}

fn with_sample_addresses(settings: SystemSettings, members: usize) -> SystemSettings {
    let address = |port: usize| SocketAddr::from((Ipv4Addr::LOCALHOST, port as u16));
    // The first ten ports of a member are adjacent, and the others a thousand higher.
    let port = |member: usize, nth: usize| SAMPLE_PORT + 10 * member + nth % 10 + 1000 * (nth / 10);
    let addresses = |member| (0..=MAX_PEER_PORTS).map(|nth| address(port(member, nth))).collect();
    let plan =
        ClusterPlan { addresses: (0..members).map(addresses).collect(), secret: "SECRET".into(), identity: None };
    SystemSettings { drivers: vec![address(SAMPLE_PORT - 1)], ..settings.with_plan(&plan) }
}

const DRIVER_TOKEN: &str = "QUORUMBENCH_DRIVER_TOKEN";
const KEY_PREFIX: &str = "QUORUMBENCH_KEY_PREFIX";
const DRIVER_CONNECTIONS: &str = "QUORUMBENCH_CONNECTIONS";
const SAMPLE_PORT: usize = 7000;
const SAMPLE_FOLDER: &str = "FOLDER";
