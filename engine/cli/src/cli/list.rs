//! Command `quorumbench list`: what there is to measure, and the references of keys and metrics.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use quorumbench_config::bundled::{self, BundledConfig};
use quorumbench_config::spec::metrics::{self, Metric};
use quorumbench_config::spec::{BundledSystem, keys::reference, question};
use quorumbench_config::text::console::{CommandError, print};
use quorumbench_config::text::terminal::{width, wrap};
use quorumbench_config::text::{program, shell_word};
use quorumbench_harness::diagnosis::doubts::{reference as warnings, warning_kinds};

use crate::run::systems::SystemArgs;

/// Lists the bundled configs and systems, protocols, keys, metrics and warnings.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ListArgs {
    /// Prints this bundled config or system instead; `all`, `keys`, `metrics` and `warnings` list those, and TABLE.KEY or a warning's code
    /// explains one. Any other word is looked for in all descriptions
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// Prints `keys`, `metrics` or `warnings` as a page, with all details
    #[arg(long, requires = "config")]
    markdown: bool,
    /// Writes the bundled system that CONFIG names into this folder, with its driver, so that you can change it
    #[arg(long, value_name = "FOLDER", requires = "config", conflicts_with = "markdown")]
    copy: Option<PathBuf>,
    #[command(flatten)]
    systems: SystemArgs,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench list                          the configs to start with
  quorumbench list all                      all configs, protocols and so on
  quorumbench list metrics                  what --metric and --slo can name
  quorumbench list shared_cores             one of the warnings, with its remedy
  quorumbench list keys                     what a config can set
  quorumbench list load.rate                one key, with its default and unit
  quorumbench list zones                    search for a word
  quorumbench list postgres --copy pg       a bundled system, to be changed
  quorumbench list quickstart > mine.toml   a config to begin with

Change it, and `quorumbench run mine.toml`.";

impl ListArgs {
    pub(super) fn execute(mut self) -> Result<u8, CommandError> {
        self.systems.register()?;
        let Some(path) = &self.config else { return Ok(print_list(&bundled::overview())) };
        if let Some(folder) = &self.copy {
            return copy(path, folder);
        }
        let is_file =
            path.extension().is_some_and(|extension| extension == "toml") || BundledConfig::named(path).is_some();
        if !self.markdown
            && let Some(system) = BundledSystem::named(path)
        {
            return Ok(print(system.text));
        }
        match (&*path.to_string_lossy(), self.markdown) {
            ("warnings", true) => Ok(print(&warnings::page())),
            ("figures" | "metrics", true) => Ok(print(&metrics::page())),
            ("keys", true) => Ok(print(&reference::page())),
            (_, true) => Err(CommandError::usage("--markdown is for `keys`, `metrics` and `warnings`")),
            ("all", _) => Ok(print_list(&bundled::list())),
            ("warnings", _) => Ok(print_list(&warnings::list())),
            ("figures" | "metrics", _) => Ok(print_list(&metrics::list())),
            ("keys", _) => Ok(print_list(&reference::list())),
            (name, _) if name.contains('.') && !is_file => {
                reference::explanation(name).map(|text| print_list(&text)).map_err(CommandError::usage)
            }
            _ if is_file => bundled::text(path).map(print).map_err(CommandError::usage),
            (name, _) => match warnings::explanation(name).or_else(|| search(name)) {
                Some(text) => Ok(print_list(&text)),
                None => bundled::text(path).map(print).map_err(|error| {
                    CommandError::usage(format!("no key, metric or warning mentions this, and {error}"))
                }),
            },
        }
    }
}

/// Copies a bundled system, and prints the command that runs the copy.
fn copy(name: &Path, folder: &Path) -> Result<u8, CommandError> {
    let system = BundledSystem::named(name)
        .ok_or_else(|| CommandError::usage(format!("--copy takes a bundled system: {}", BundledSystem::names("or"))))?;
    let path = shell_word(&system.copy_to(folder).map_err(CommandError::failed)?.display().to_string());
    Ok(print(&program::renamed(&format!("Change {path}, and then: quorumbench run system-failover --system {path}\n"))))
}

/// Lists the configs, keys, metrics and warnings whose names or descriptions have a word; `None` if none has.
fn search(word: &str) -> Option<String> {
    let wanted = stems(word);
    if wanted.is_empty() {
        return None;
    }
    let is_found = |text: &str| stems(text).windows(wanted.len()).any(|words| words == wanted);
    let mut configs = Vec::new();
    for config in bundled::CONFIGS.iter() {
        let mut comments = config.text.lines().take_while(|line| line.starts_with('#'));
        if is_found(config.name()) || comments.any(is_found) {
            configs.push((config.name().to_owned(), question(config.text).unwrap_or_default()));
        }
    }
    let keys = reference::search(&word.to_lowercase(), &is_found).into_iter().map(|key| (key.full_label(), key.doc));
    let metrics = Metric::all().map(|metric| (metric.label().to_owned(), metric.definition));
    let warnings = warning_kinds().filter(|kind| warnings::explanation(kind.code).is_some());
    let warnings = warnings.map(|kind| (kind.code.to_owned(), kind.meaning));
    let systems = BundledSystem::ALL.iter().map(|system| (system.name.to_owned(), system.summary()));
    let is_described = |(name, text): &(String, &str)| is_found(name) || is_found(text);
    let sections = [
        ("Bundled configs", configs),
        ("Bundled systems", systems.filter(is_described).collect()),
        ("Keys", keys.collect()),
        ("Metrics", metrics.filter(is_described).collect()),
        ("Warnings", warnings.filter(is_described).collect()),
    ];
    let mut text = String::new();
    for (title, rows) in sections.iter().filter(|(_, rows)| !rows.is_empty()) {
        let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
        let _ = writeln!(text, "{title}");
        for (name, about) in rows {
            let _ = writeln!(text, "  {name:width$}  {about}");
        }
        text.push('\n');
    }
    (!text.is_empty()).then(|| text + "`quorumbench list NAME` prints a config, or explains a key or a warning.")
}

/// Returns the words of a text in small letters, and without the `s` of a plural.
fn stems(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric()).map(str::to_lowercase);
    words.map(|word| word.trim_end_matches('s').to_owned()).filter(|stem| !stem.is_empty()).collect()
}

/// Prints a list of two columns, wrapped to the terminal. Returns the exit code.
fn print_list(list: &str) -> u8 {
    let wrapped = |line: &str| wrap(line, width(), &" ".repeat(second_column(line))) + "\n";
    print(&program::renamed(list).lines().map(wrapped).collect::<String>())
}

/// Returns the column at which the description in a list's line begins; 0 for a title.
fn second_column(line: &str) -> usize {
    if !line.starts_with(' ') {
        return 0;
    }
    let name = line.trim_start().split("  ").next().unwrap_or_default();
    let after = line.find(name).map_or(0, |at| at + name.len());
    after + line[after..].chars().take_while(|&c| c == ' ').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_is_wrapped_to_its_own_column() {
        assert_eq!([second_column("  raft    a protocol"), second_column("Protocols (protocol)")], [10, 0]);
    }
}
