//! The command line: its arguments, and the function behind each subcommand.

use std::error::Error as _;
use std::ffi::OsString;
use std::process::{self, ExitCode};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use quorumbench_analysis::compare::cli::CompareArgs;
use quorumbench_analysis::export::cli::ExportArgs;
use quorumbench_analysis::history::cli::HistoryArgs;
use quorumbench_analysis::report::cli::ReportArgs;
use quorumbench_config::spec::is_settable;
use quorumbench_config::text::console::{CommandError, exit, fail, note, print, shown, typed};
use quorumbench_config::text::terminal::width;
use quorumbench_config::text::{program, set_option};
use quorumbench_harness::cluster::{self, ChildError};
use quorumbench_machines::host;
use quorumbench_machines::host::doctor::cli::DoctorArgs;
use quorumbench_machines::process::foreign;
use quorumbench_machines::remote;
use quorumbench_simulator::cli::SimArgs;
use quorumbench_systems as systems;

use crate::calibrate::cli::CalibrateArgs;
use crate::run::cli::RunArgs;
use crate::run::external::cli::MeasureArgs;
use crate::run::hosts::examine;
use crate::schema::SchemaArgs;
use crate::tune::cli::TuneArgs;

mod list;
mod manual;

use list::ListArgs;
use manual::{CompletedShell, completions, man_page};

/// Measures distributed protocols: throughput, tail latency, and what each command cost.
#[derive(Debug, Parser)]
#[command(name = "quorumbench", version, long_version = host::version(), arg_required_else_help = true, after_help = EXAMPLES)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench run three-or-five                  a first result, in a second
  quorumbench list                               what else there is to run
  quorumbench list failover > mine.toml          a config to change
  quorumbench run mine.toml                      run a config file
  quorumbench run --system kv.toml               measure my own system
  quorumbench compare BASE NEW                   did it get slower?
  quorumbench history results                    since when?
  quorumbench tune CONFIG --goal G --slo S       which batch, which window?
  quorumbench doctor                             is this machine fit to measure?
  quorumbench sim --protocol raft --seeds 1000   is the protocol correct?

Exit codes: 0 passed, 1 it failed, 2 bad usage or config, 3 something got worse, 4 the SLO is missed,
5 the run is invalid, 6 undecided: a check or a comparison gave no evidence";

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  quorumbench completions bash > completions.bash
  quorumbench completions fish | source";

#[derive(Debug, Subcommand)]
enum Command {
    Run(Box<RunArgs>),
    List(ListArgs),
    Report(ReportArgs),
    Compare(CompareArgs),
    History(HistoryArgs),
    Tune(TuneArgs),
    Doctor(DoctorArgs),
    Measure(MeasureArgs),
    Calibrate(CalibrateArgs),
    Sim(SimArgs),
    Export(ExportArgs),
    Schema(SchemaArgs),
    /// Prints the script with which a shell completes subcommands, options and the bundled configs.
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell
        shell: CompletedShell,
    },
    /// Prints the man page.
    #[command(after_help = "Examples:\n  quorumbench man | man -l -")]
    Man,
    /// Serves as one node of a run whose replicas and clients are processes. The run starts it
    #[command(hide = true)]
    Node,
    /// Serves as one of the processes that share the nodes of trials. The run starts it
    #[command(hide = true)]
    Trials,
    /// Serves as the agent on one of the hosts of a run. The run starts it
    #[command(hide = true)]
    Host,
    /// Moves the packets of a run whose links are emulated packet by packet. The run starts it
    #[command(hide = true)]
    Mover,
    /// Counts the instructions of a simulated point. The run starts it
    #[command(hide = true)]
    Count,
    /// Becomes a member of a system, which ends with the run. The run starts it
    #[command(hide = true)]
    Member {
        run: i32,
        command: Vec<OsString>,
    },
    /// Starts, signals and watches a member of a system on one of the hosts of a run. The run starts it
    #[command(hide = true)]
    Keeper,
    /// Runs the clients of a system on one of the hosts of a run. The run starts it
    #[command(hide = true)]
    Clients,
    /// Removes the members of a system and their files, if their run is killed. The run starts it
    #[command(hide = true)]
    Sweeper,
}

impl Cli {
    /// Parses the command line. Prints help, fitted to the terminal, or an error, and exits if the arguments ask for it.
    pub fn read() -> Self {
        let matches = Self::definition().try_get_matches();
        matches.and_then(|matches| Self::from_arg_matches(&matches)).unwrap_or_else(|mut error| {
            if let Some(tip) = override_tip(&error, &typed()) {
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            refuse(&error)
        })
    }

    /// Runs the subcommand, and returns its exit code.
    pub fn execute(self) -> ExitCode {
        // The programs that `measure` starts keep the user's limits.
        if !matches!(self.command, Command::Measure(_)) {
            host::allow_more_open_files();
        }
        let ended = match self.command {
            Command::Run(arguments) => arguments.execute(),
            Command::Compare(arguments) => arguments.execute(),
            Command::Measure(arguments) => arguments.execute(),
            Command::History(arguments) => arguments.execute(),
            Command::Export(arguments) => arguments.execute(),
            Command::Tune(arguments) => arguments.execute(),
            Command::Calibrate(arguments) => arguments.execute(),
            Command::Report(arguments) => arguments.execute(crate::tune::cli::report),
            Command::Schema(arguments) => Ok(print(&arguments.text())),
            Command::Doctor(arguments) => examine(&arguments),
            Command::List(arguments) => arguments.execute(),
            Command::Completions { shell } => Ok(print(&completions(shell, &Self::definition()))),
            Command::Man => Ok(print(&man_page(Self::definition()))),
            Command::Sim(arguments) => return arguments.execute(),
            Command::Node => return child(cluster::node()),
            Command::Trials => return child(quorumbench_gossip::host_of_trials()),
            Command::Host => return child(remote::host()),
            Command::Count => return child(cluster::counting::serve()),
            Command::Member { run, command } => return child(foreign::member(run, &command)),
            Command::Keeper => return child(systems::keeper()),
            Command::Clients => return child(systems::clients()),
            Command::Sweeper => return child(foreign::sweep()),
            Command::Mover => return child(cluster::mover()),
        };
        ended.unwrap_or_else(CommandError::report).into()
    }

    /// Returns the definition of the command line, under this program's name.
    fn definition() -> clap::Command {
        let mut command = Self::command();
        if let Some((name, version)) = program::guest() {
            command = command.name(name).version(version);
        }
        laid_out(command, width())
    }
}

/// Suggests `--set` for an unknown flag that names a key of a config, if the subcommand has that option.
fn override_tip(error: &clap::Error, arguments: &[String]) -> Option<String> {
    let (ErrorKind::UnknownArgument, ContextValue::String(flag)) = (error.kind(), error.get(ContextKind::InvalidArg)?)
    else {
        return None;
    };
    let key = flag.strip_prefix("--")?.replace('-', "_");
    let takes_set =
        Cli::command().find_subcommand(arguments.get(1)?)?.get_arguments().any(|it| it.get_long() == Some("set"));
    if !takes_set || !is_settable(&key) {
        return None;
    }
    let attached = arguments.iter().find_map(|argument| argument.strip_prefix(flag)?.strip_prefix('='));
    let next = arguments.iter().skip_while(|&argument| argument != flag).nth(1).filter(|next| !next.starts_with('-'));
    let value = attached.or(next.map(String::as_str)).unwrap_or("VALUE");
    Some(format!("{key} is a key of the config: write {}", set_option(&key, value)))
}

/// Prints help or an error of usage, and exits. The parser quotes arguments between its own colours, so an error has none if
/// they need escaping or shortening.
fn refuse(error: &clap::Error) -> ! {
    let mut quoted = typed().into_iter().chain(error.source().map(ToString::to_string));
    if !error.use_stderr() || quoted.all(|text| shown(&text) == text) {
        error.exit()
    }
    note(&error.to_string());
    process::exit(error.exit_code())
}

/// Wraps the help of a command and its subcommands at `width` columns.
fn laid_out(command: clap::Command, width: usize) -> clap::Command {
    let notes = command.get_after_help().map(|text| paragraphs(&program::renamed(&text.to_string())));
    let command = command.term_width(width).mut_subcommands(|command| laid_out(command, width));
    match notes {
        Some(notes) => command.after_help(notes),
        None => command,
    }
}

/// Joins the lines of each paragraph. Indented lines, such as examples, stay as they are.
fn paragraphs(text: &str) -> String {
    let mut joined = String::new();
    let mut before = "";
    for line in text.lines() {
        let is_text = |line: &str| !line.is_empty() && !line.starts_with(' ');
        if !joined.is_empty() {
            joined.push(if is_text(before) && is_text(line) { ' ' } else { '\n' });
        }
        joined.push_str(line);
        before = line;
    }
    joined
}

/// Converts the outcome of a child process of a run into an exit code.
fn child(ended: Result<(), ChildError>) -> ExitCode {
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(ChildError::Failed) => exit::FAILED.into(),
        Err(error) => fail(exit::USAGE, &error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn help(command: &mut clap::Command) -> Vec<(String, String)> {
        let own = (command.get_name().to_owned(), command.render_long_help().to_string());
        command.get_subcommands_mut().flat_map(help).chain([own]).collect()
    }

    #[test]
    fn help_fits_80_columns_and_its_examples_stay_whole() {
        for (name, text) in help(&mut laid_out(Cli::command(), 80)) {
            for line in text.lines() {
                assert!(line.chars().count() <= 80, "{name}: {line}");
            }
            let examples =
                text.split("Examples:\n").nth(1).unwrap_or_default().split("\n\n").next().unwrap_or_default();
            for line in examples.lines() {
                assert!(line.trim_start().starts_with("quorumbench "), "{name}: {line}");
                assert!(line.contains(['\'', '"']) || !line.contains(['[', '<']), "a shell takes it apart: {line}");
            }
        }
    }

    #[test]
    fn paragraphs_are_lines_and_examples_stay() {
        let text = "Examples:\n  one\n  two\n\nIt is\nlong.";
        assert_eq!(paragraphs(text), "Examples:\n  one\n  two\n\nIt is long.");
    }
}
