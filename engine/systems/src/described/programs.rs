//! Finds the programs, the libraries and the image that a described system needs. Nothing is installed.

use std::cmp::Reverse;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

use parking_lot::Mutex;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::terminal::visible;
use quorumbench_machines::host::{at_home, random_name};
use quorumbench_machines::process::container::{ENGINES, HERE_IN_CONTAINER, Image};
use quorumbench_machines::process::foreign::{Launch, Sweeper};

use super::description::{Description, Need};
use super::placeholders::Placeholders;
use crate::adapter::{find_program, find_program_in};

/// The place in which a description's programs are sought.
pub(super) struct Programs<'a> {
    description: &'a Description,
    /// The folder of the description.
    here: &'a Path,
    /// `None` for this machine.
    pub(super) image: Option<Image>,
}

impl<'a> Programs<'a> {
    pub(super) fn on_machine(description: &'a Description, here: &'a Path) -> Self {
        Self { description, here, image: None }
    }

    /// Fails if the description has an image, which this machine lacks.
    pub(super) fn of_members(description: &'a Description, placeholders: &Placeholders<'a>) -> Result<Self, String> {
        let find = |name: String| {
            let file = description.file.path.display();
            image(&name).map_err(|why| format!("{file}: the image {} cannot run: {why}", visible(&name)))
        };
        let image = description.image.as_ref().map(|name| find(placeholders.render(name))).transpose()?;
        Ok(Self { description, here: description.here(placeholders.folder), image })
    }

    pub(super) fn is_beside_description(program: &str) -> bool {
        program.contains('/') && !program.starts_with(['/', '~'])
    }

    /// Returns a command with the path of its program: beside the description if that is relative, and in `PATH` if it is a name.
    pub(super) fn locate(&self, key: &str, words: &[String]) -> Result<Vec<OsString>, String> {
        let (file, program) = (self.description.file.path.display(), &words[0]);
        let found = if self.image.is_some() && !Self::is_beside_description(program) {
            program.into()
        } else if program.contains('/') {
            let path: PathBuf = self.here.join(at_home(Path::new(program))).components().collect();
            let found = find_program(&path).ok_or_else(|| {
                let path = path.display();
                format!("{file}: the program {path} of `{key}` is not an executable; build it, or correct its path")
            })?;
            if self.image.is_some() { Path::new(HERE_IN_CONTAINER).join(program) } else { found }
        } else {
            find_program_in(&self.search_path(), Path::new(program)).ok_or_else(|| {
                let remedy = if program.contains(' ') {
                    "no shell splits it, so make each word an item of the list".into()
                } else {
                    format!("install it, or write ./{program} if it is beside that file")
                };
                format!("{file}: the program {program} of `{key}` is not in PATH; {remedy}")
            })?
        };
        Ok([found.into()].into_iter().chain(words[1..].iter().map(OsString::from)).collect())
    }

    /// Returns the variable through which a program finds others in the folders of `path`; none without that key.
    pub(super) fn variables(&self) -> Vec<(OsString, Option<OsString>)> {
        if self.description.path.is_empty() || self.image.is_some() {
            return Vec::new();
        }
        vec![("PATH".into(), Some(self.search_path()))]
    }

    /// Fails if something of `needs` is missing, and names all of it. This runs the description's checks.
    pub(super) fn check_needs(&self, placeholders: &Placeholders<'_>) -> Result<(), String> {
        let line = |need: &Need| {
            let commands: Vec<String> = need.install.iter().map(|command| format!("`{}`", visible(command))).collect();
            format!("\n  {}: install it with {}", visible(&need.name), commands.join(", or with "))
        };
        let needs =
            self.description.needs.iter().filter(|need| need.is_for_driver || !placeholders.settings.is_attached());
        let mut missing = String::new();
        for need in needs {
            let failed =
                |why| format!("{}: the check of `needs.{}` failed: {why}", self.description.name, visible(&need.name));
            if !self.has(need, placeholders).map_err(failed)? {
                missing += &line(need);
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        Err(format!("{} needs software that is not installed, or not in PATH:{missing}", self.description.name))
    }

    fn has(&self, need: &Need, placeholders: &Placeholders<'_>) -> io::Result<bool> {
        let Some(check) = &need.check else {
            return Ok(self.locate("needs", std::slice::from_ref(&need.name)).is_ok());
        };
        let words: Vec<String> = check.iter().map(|word| placeholders.render(word)).collect();
        let Ok(words) = self.locate("check", &words) else { return Ok(false) };
        let launch = Launch::of(Command::new(&words[0]).args(&words[1..]).env("PATH", self.search_path()));
        // The sweeper ends the check and all that it starts, however the run ends.
        let mut sweeper = Sweeper::start(&env::temp_dir().join(format!("quorumbench-{}", random_name())), 1)?;
        let mut check = sweeper.launch(0, &launch, Path::new("."), Path::new("/dev/null"))?.child;
        Ok(wait_at_most(&mut check, MAX_CHECK_TIME)?.success())
    }

    fn search_path(&self) -> OsString {
        let mut folders = env::var_os("PATH").unwrap_or_default();
        for folder in
            self.description.path.iter().flat_map(|pattern| matching(&self.here.join(at_home(Path::new(pattern)))))
        {
            folders.extend([":".as_ref(), folder.as_os_str()]);
        }
        folders
    }
}

/// Waits for a child, and kills it at the limit.
fn wait_at_most(child: &mut Child, limit: Duration) -> io::Result<ExitStatus> {
    let began = Instant::now();
    while began.elapsed() < limit {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        thread::sleep(Duration::from_millis(5));
    }
    child.kill()?;
    child.wait()?;
    let why = format!("it did not end within {} s; make it a command that ends by itself", limit.as_secs());
    Err(io::Error::new(io::ErrorKind::TimedOut, why))
}

const MAX_CHECK_TIME: Duration = Duration::from_secs(20);

/// Finds an image once, since an engine takes a tenth of a second to answer.
fn image(name: &str) -> Result<Image, String> {
    static FOUND: Mutex<Vec<Image>> = Mutex::new(Vec::new());
    let mut found = FOUND.lock();
    if let Some(image) = found.iter().find(|image| image.name == name) {
        return Ok(image.clone());
    }
    let image = Image::find(name, ENGINES.iter().filter_map(|engine| find_program(Path::new(engine))).collect())?;
    found.push(image.clone());
    Ok(image)
}

/// Lists the folders that match a path in which `*` stands for a version, the newest first.
fn matching(pattern: &Path) -> Vec<PathBuf> {
    let text = pattern.to_string_lossy();
    let Some((before, after)) = text.split_once('*') else { return vec![pattern.into()] };
    let (parent, prefix) = before.rsplit_once('/').unwrap_or((".", before));
    let names = fs::read_dir(format!("{parent}/")).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let suffix = after.split('/').next().unwrap_or_default();
    let version = |name: OsString| Some(name.to_str()?.strip_prefix(prefix)?.strip_suffix(suffix)?.to_owned());
    let mut versions: Vec<String> = names.filter_map(version).collect();
    versions.shared_sort_by_key(|version| {
        Reverse((version.split('.').map(|part| part.parse::<u64>().ok()).collect::<Vec<_>>(), version.clone()))
    });
    versions.iter().map(|version| format!("{before}{version}{after}").into()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_hangs_is_killed_at_its_limit() {
        let mut child = Command::new("sleep").arg("600").spawn().expect("it starts");
        let waited = wait_at_most(&mut child, Duration::from_millis(10));
        assert_eq!(waited.map_err(|error| error.kind()), Err(io::ErrorKind::TimedOut));
        assert!(child.try_wait().is_ok_and(|status| status.is_some()));
    }

    #[test]
    fn a_star_stands_for_each_version_and_the_newest_comes_first() {
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["pgsql-9.6", "pgsql-15", "pgsql-10", "other"] {
            fs::create_dir(folder.path().join(name)).expect("a folder");
        }
        let expected = ["15", "10", "9.6"].map(|version| folder.path().join(format!("pgsql-{version}/bin")));
        assert_eq!(matching(&folder.path().join("pgsql-*/bin")), expected);
    }
}
