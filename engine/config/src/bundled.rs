//! Protocols, transports, state machines and example configs that come with the program.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use crate::installed::Installed;
use crate::sorting::SharedSort;
use crate::spec::{
    ArrivalName, BundledSystem, Emulation, MachineName, ProtocolName, Spec, SpecError, TRANSPORTS, nearest, question,
    read_text,
};
use crate::text::files::is_absent;

/// A config from `bench-configs/`, included at build time.
#[derive(Clone, Copy, Debug)]
pub struct BundledConfig {
    /// Path in the repository.
    pub path: &'static str,
    /// Content of the file.
    pub text: &'static str,
}

impl BundledConfig {
    /// Returns the config's name, by which it can be run from any folder.
    pub fn name(&self) -> &'static str {
        self.path.trim_start_matches(FOLDER).trim_end_matches(EXTENSION)
    }

    /// Returns the time that a run takes on two cores, such as `40 s`, from the config's opening comment.
    pub fn takes(&self) -> Option<&'static str> {
        self.text.lines().find_map(|line| line.strip_prefix("# Takes about ")?.strip_suffix(" on two cores."))
    }

    /// Finds a bundled config by its name, its file name or its path in the repository.
    pub fn named(path: &Path) -> Option<&'static Self> {
        let path = path.to_str()?;
        let name = path.strip_prefix("./").unwrap_or(path).strip_prefix(FOLDER).unwrap_or(path);
        let name = name.strip_suffix(EXTENSION).unwrap_or(name);
        CONFIGS.iter().find(|config| config.name() == name)
    }
}

/// Reads the text of the config at `path`, or of the bundled config with this name if there is no such file.
///
/// # Errors
/// If there is neither, or the file is not text. The error suggests similar names.
pub fn read(path: &Path) -> Result<Cow<'static, str>, SpecError> {
    if let Some(config) = substitute(path) {
        return Ok(config.text.into());
    }
    // The error would begin with the path, and a connection string has a password.
    let url = path.to_str().and_then(|text| text.split_once("://")).filter(|_| is_absent(path));
    let shown = url.map(|(scheme, _)| PathBuf::from(format!("{scheme}://...")));
    read_text(shown.as_deref().unwrap_or(path)).map(Cow::Owned).map_err(|mut error| {
        if shown.is_some() {
            error.message = "a URL is no config".into();
            error.help =
                Some("a drill takes a connection string from QUORUMBENCH_URL, with --set NAME.endpoints=env".into());
        } else if is_absent(path) {
            error.message = "there is no such file, and no bundled config of this name".into();
            error.help = Some(suggestion(path));
        }
        error
    })
}

/// Reads the config at `path`, or the bundled one with this name, like [`read`], and applies overrides such as
/// `batch.commands=[1,64]`.
///
/// # Errors
/// If the config is invalid, or as for [`read`].
pub fn load(path: &Path, overrides: &[String]) -> Result<Spec, SpecError> {
    Spec::parse(&read(path)?, &path.display().to_string(), overrides)
}

/// Returns the text of a bundled config, as a template for the user's own.
///
/// # Errors
/// If there is none with this name. The error suggests similar names.
pub fn text(name: &Path) -> Result<&'static str, String> {
    let config = BundledConfig::named(name);
    config
        .map(|config| config.text)
        .ok_or_else(|| format!("there is no bundled config {}; {}", name.display(), suggestion(name)))
}

/// Returns the bundled config to use instead of a file that does not exist.
pub fn substitute(path: &Path) -> Option<&'static BundledConfig> {
    // Pipes count as files: a shell's `<(...)` is one.
    let is_file = path.exists() && !path.is_dir();
    // A folder that may not be looked into may have the file. A mere name works from anywhere.
    let is_hidden = !path.exists() && !is_absent(path) && path.components().count() > 1;
    if is_file || is_hidden { None } else { BundledConfig::named(path) }
}

/// Returns a note if a bundled config replaces `path`, and `path` looks like a file of the user's own.
pub fn note(path: &Path) -> Option<String> {
    let config = substitute(path).filter(|_| path.extension().is_some())?;
    Some(format!("there is no file {}: this is the bundled config {}", path.display(), config.name()))
}

/// Suggests configs or arguments that the user may have meant by a path without a file.
pub fn suggestion(path: &Path) -> String {
    let typed = path.to_string_lossy();
    if let Some((key, _)) = typed.split_once('=')
        && Spec::keys().iter().any(|known| known.full() == key || known.coordinate == key)
    {
        return format!("did you mean `--set {typed}`?");
    }
    let word = path.file_stem().unwrap_or_default().to_string_lossy();
    let names = || CONFIGS.iter().map(BundledConfig::name);
    let mut related: Vec<_> = names().filter(|name| word.len() >= 3 && name.contains(&*word)).collect();
    related.shared_sort_by_key(|name| !name.starts_with(&*word));
    related.truncate(MAX_NAMES);
    let similar = if related.is_empty() { nearest(&word, names()).into_iter().collect() } else { related };
    let all = "`quorumbench list all` names the bundled configs";
    if similar.is_empty() { all.into() } else { format!("did you mean {}? {all}", similar.join(" or ")) }
}

/// Folder of the configs in the repository.
const FOLDER: &str = "bench-configs/";
const EXTENSION: &str = ".toml";
/// Most names that an error suggests.
const MAX_NAMES: usize = 4;

/// The bundled configs.
pub static CONFIGS: LazyLock<Vec<BundledConfig>> =
    LazyLock::new(|| SUBJECTS.iter().flat_map(|(_, configs)| *configs).copied().collect());
/// The same, under the words by which `quorumbench list all` groups them.
pub static SUBJECTS: Installed<(&str, &[BundledConfig])> = Installed::empty();

/// Includes the configs of `bench-configs/` that have these names.
#[macro_export]
macro_rules! configs {
    ($($name:literal)+) => {
        &[$($crate::bundled::BundledConfig {
            path: concat!("bench-configs/", $name, ".toml"),
            text: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/bench-configs/", $name, ".toml")),
        }),+]
    };
}
pub use configs;

/// The configs that most people need, under the titles and in the order of `quorumbench list`.
const MOST_USED: [(&str, &[&str]); 2] = [
    (
        "Bundled configs for planning a cluster, and their times on two cores",
        &["three-or-five", "curves", "failover", "durability", "everywhere", "capacity"],
    ),
    (
        "For your own system (--system FILE), or a product (--system NAME)",
        &["system-curve", "system-failover", "system-gate", "system-drill"],
    ),
];

/// Returns the text that `quorumbench list` prints.
pub fn overview() -> String {
    let mut text = String::new();
    for (title, names) in MOST_USED {
        text += &config_section(title, names.iter().filter_map(|name| BundledConfig::named(Path::new(name))));
    }
    format!(
        "{text}The products are {}.\n\
         `quorumbench run NAME` runs a config, and `quorumbench list NAME` prints it.\n\
         `quorumbench list all` has all {} configs, also for etcd, ZooKeeper, gossip, CRDTs and transactions.\n\
         There are also `list keys`, `list metrics` and `list warnings`. `list WORD` searches them all.",
        BundledSystem::names("and"),
        CONFIGS.len()
    )
}

/// Returns the text that `quorumbench list all` prints.
pub fn list() -> String {
    let mut text = "Bundled configs by subject, and their times on two cores\n\n".to_owned();
    for (subject, configs) in SUBJECTS.iter() {
        text += &config_section(&format!("{subject}:"), configs.iter());
    }
    let mut section = |title: &str, entries: &[(&str, &str)]| text += &two_columns(title, entries);
    let systems: Vec<_> = BundledSystem::ALL.iter().map(|system| (system.name, system.summary())).collect();
    section("Bundled systems (--system), whose servers you install", &systems);
    let is_baseline = |protocol: &&ProtocolName| protocol.is_baseline();
    let of =
        |protocols: Vec<&ProtocolName>| protocols.iter().map(|each| (each.name(), each.purpose())).collect::<Vec<_>>();
    section(
        "Protocols (cluster.protocol)",
        &of(ProtocolName::all().iter().filter(|each| !is_baseline(each)).collect()),
    );
    section(
        "Baselines to compare protocols with (cluster.protocol)",
        &of(ProtocolName::all().iter().filter(is_baseline).collect()),
    );
    let transports: Vec<_> = TRANSPORTS.iter().map(|each| (each.name, each.purpose)).collect();
    section("Transports (cluster.transport)", &transports);
    let emulations: Vec<_> = Emulation::ALL.iter().map(|each| (each.name(), each.purpose())).collect();
    section("Network emulation (network.emulation)", &emulations);
    let machines: Vec<_> = MachineName::ALL.iter().map(|each| (each.name(), each.purpose())).collect();
    section("State machines (cluster.machine)", &machines);
    let arrivals: Vec<_> = ArrivalName::ALL.iter().map(|each| (each.name(), each.purpose())).collect();
    section("Arrivals (load.arrival)", &arrivals);
    text.truncate(text.trim_end().len());
    text
}

fn config_section<'a>(title: &str, configs: impl Iterator<Item = &'a BundledConfig>) -> String {
    let about = |config: &BundledConfig| {
        let question = question(config.text).unwrap_or_default();
        (config.name(), format!("{question} ({})", config.takes().unwrap_or_default()))
    };
    let rows: Vec<_> = configs.map(about).collect();
    two_columns(title, &rows.iter().map(|(name, about)| (*name, about.as_str())).collect::<Vec<_>>())
}

/// Formats a section of a list, with an empty line after it.
fn two_columns(title: &str, entries: &[(&str, &str)]) -> String {
    let width = entries.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let mut text = format!("{title}\n");
    for (name, purpose) in entries {
        let _ = writeln!(text, "  {name:width$}  {purpose}");
    }
    text + "\n"
}
