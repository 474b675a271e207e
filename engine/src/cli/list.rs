//! Command `quorumbench list`: what there is to measure, and the references of keys and figures.

use std::path::PathBuf;

use clap::Args;
use quorumbench_harness::bundled::{self, BundledConfig};
use quorumbench_harness::figures;
use quorumbench_harness::results::doubts::reference as warnings;
use quorumbench_harness::spec::reference;
use quorumbench_harness::text::console::{CommandError, print};
use quorumbench_harness::text::program;
use quorumbench_harness::text::terminal::{width, wrap};

/// Lists the bundled configs, protocols, keys, metrics and warnings.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ListArgs {
    /// Prints this bundled config instead; `all`, `keys`, `metrics` and `warnings` list those, and TABLE.KEY or a warning's code
    /// explains one
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// Prints `keys`, `metrics` or `warnings` as a page, with all details
    #[arg(long, requires = "config")]
    markdown: bool,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench list                          what there is to measure
  quorumbench list all                      the same, with what each answers
  quorumbench list metrics                  what --metric and --slo can name
  quorumbench list shared_cores             one of the warnings, with its remedy
  quorumbench list keys                     what a config can set
  quorumbench list load.rate                one key, with its default and unit
  quorumbench list quickstart > mine.toml   a config to begin with

Change it, and `quorumbench run mine.toml`.";

impl ListArgs {
    pub(super) fn execute(&self) -> Result<u8, CommandError> {
        let Some(path) = &self.config else { return Ok(print_list(&bundled::overview())) };
        let is_file =
            path.extension().is_some_and(|extension| extension == "toml") || BundledConfig::named(path).is_some();
        match (&*path.to_string_lossy(), self.markdown) {
            ("warnings", true) => Ok(print(&warnings::page())),
            ("figures" | "metrics", true) => Ok(print(&figures::page())),
            ("keys", true) => Ok(print(&reference::page())),
            (_, true) => Err(CommandError::usage("--markdown is for `keys`, `metrics` and `warnings`")),
            ("all", _) => Ok(print_list(&bundled::list())),
            ("warnings", _) => Ok(print_list(&warnings::list())),
            ("figures" | "metrics", _) => Ok(print_list(&figures::list())),
            ("keys", _) => Ok(print_list(&reference::list())),
            (name, _) if name.contains('.') && !is_file => {
                reference::explanation(name).map(|text| print_list(&text)).map_err(CommandError::usage)
            }
            (name, _) => match warnings::explanation(name).filter(|_| !is_file) {
                Some(text) => Ok(print_list(&text)),
                None => bundled::text(path).map(print).map_err(CommandError::usage),
            },
        }
    }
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
