//! Command `quorumbench measure`: measures a program of another project, alone or interleaved with an older build.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant, SystemTime};

use clap::Args;
use quorumbench_analysis::answer::Answer;
use quorumbench_analysis::compare::cli::{gate, metric};
use quorumbench_analysis::compare::judgement::Request;
use quorumbench_analysis::compare::{INTERLEAVED, SIDES};
use quorumbench_analysis::ratios::next_check;
use quorumbench_analysis::thresholds::{Threshold, percent};
use quorumbench_analysis::verdict::{FailOn, Failure, Verdict};
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{CounterName, MIN_ROUNDS, StoppingRule, duration_ns};
use quorumbench_config::text::console::{CommandError, note, print, say, stop_on_signals, typed};
use quorumbench_config::text::precision_line;
use quorumbench_harness::results::{Ending, StoredRun, stamped_folder};
use quorumbench_machines::host::{self, instructions};
use serde_json::json;

use super::{ExternalError, MeasuredProgram};
use crate::progress::turn_text;
use crate::run::output::{Form, draw, places_text, store_findings, texts};

/// Measures a program of your own, alone or in turn with an older build of it.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MeasureArgs {
    /// The program, and its arguments. Options of quorumbench go before it
    #[arg(value_name = "PROGRAM", required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    program: Vec<String>,
    /// An older build, measured in turn with the same arguments, and compared: exit code 3 if PROGRAM is worse
    #[arg(long, value_name = "BASE_PROGRAM")]
    base: Option<PathBuf>,
    /// Runs of each program. With --base, `auto` takes ten, and adds more until --precision or --budget is reached [default: 10,
    /// and with --base more for up to 10m while noise could hide a doubling]
    #[arg(long, value_name = "NUMBER", value_parser = repetitions)]
    repetitions: Option<Repetitions>,
    /// The precision that `--repetitions auto` wants of each ratio, at 95 % confidence [default: 5%]
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    precision: Option<f64>,
    /// The time after which `--repetitions auto` adds no more [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = duration_ns)]
    budget: Option<u64>,
    /// The experiment's name [default: the program's name]
    #[arg(long, value_name = "NAME", value_parser = name)]
    name: Option<String>,
    /// The commit that PROGRAM was built from [default: the variable `QUORUMBENCH_MEASURED_COMMIT`]
    #[arg(long, value_name = "COMMIT")]
    commit: Option<String>,
    /// The commit that the older program was built from
    #[arg(long, value_name = "COMMIT", requires = "base")]
    base_commit: Option<String>,
    /// Creates the run's folder inside this one
    #[arg(long, value_name = "DIR", default_value = "results")]
    out: PathBuf,
    /// Metric to compare, or without --base to show; may be given several times
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric)]
    metrics: Vec<Metric>,
    /// Counts the instructions of the whole program, in a second run of each repetition: auto, hardware or valgrind
    /// [default: auto with --metric instructions, and otherwise off]
    #[arg(long, value_name = "COUNTER", value_parser = counter)]
    instructions: Option<CounterName>,
    /// Tolerated change: a smaller one counts as neither better nor worse [default: 5%, and 1% for instructions]
    #[arg(long, value_name = "[WHAT=]PERCENT", value_parser = Threshold::parse, requires = "base")]
    threshold: Vec<Threshold>,
    /// With `inconclusive`, any inconclusive or doubtful row leaves the comparison undecided
    #[arg(long, value_name = "RESULT", default_value = "worse", requires = "base")]
    fail_on: FailOn,
    /// Compares what both programs print, even if PROGRAM lacks points or metrics of the older one
    #[arg(long, requires = "base")]
    partial: bool,
    /// Shows no progress
    #[arg(long, short)]
    quiet: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repetitions {
    Fixed(u16),
    Auto,
}

/// The defaults of `run.precision` and `run.budget`.
const PRECISION: f64 = 0.05;
const BUDGET: Duration = Duration::from_secs(60);
/// The rule of a comparison without `--repetitions`. So coarse a precision adds rounds only while noise could hide a doubling.
const UNTIL_DECIDED: StoppingRule = StoppingRule { precision: 0.4, budget: Duration::from_secs(600) };

const EXAMPLES: &str = "\
Examples:
  quorumbench measure target/release/bench --clients 64
  quorumbench measure --base old/bench target/release/bench --clients 64
  quorumbench history results

For each point that it has measured, the program prints a line with how long
that took and the latency of each command, in nanoseconds. The JSON may follow
other text, and span lines. Other lines are ignored, as are logs in JSON:
  {\"window_ns\": 1000000000, \"response_ns\": [211000, 187000, 1940000]}

`errors` counts the commands that failed, which have no latency. A build
is worse if a larger share of its commands fails:
  {\"window_ns\": 1000000000, \"response_ns\": [211000], \"errors\": 2}

With several points, `axes` names each one. A compressed HdrHistogram in base64
may replace the list of times, in the unit of `histogram_unit` (ns unless given):
  {\"axes\": {\"clients\": 64}, \"window_ns\": 1000000000,
   \"response_histogram\": \"HISTFAAA...\", \"histogram_unit\": \"us\"}

So may a log of histograms, which has its own length. `log_tag` chooses lines:
  {\"response_log\": \"out.hlog\", \"histogram_unit\": \"us\"}

Several lines of one point are intervals: their times and lengths add up.

QUORUMBENCH_SEED has the number of the repetition.

Exit codes: 0 passed, 1 a program failed, 2 the programs do not compare, 3 PROGRAM
is worse, 5 it answered nothing, 6 undecided: a metric may be twice as bad";

impl MeasureArgs {
    pub(crate) fn execute(self) -> Result<u8, CommandError> {
        let is_auto = self.repetitions == Some(Repetitions::Auto);
        if is_auto && self.base.is_none() {
            return Err(CommandError::usage(
                "--repetitions auto measures until a ratio is known: add --base, or give a number",
            ));
        }
        if !is_auto && (self.precision.is_some() || self.budget.is_some()) {
            return Err(CommandError::usage("--precision and --budget need --repetitions auto"));
        }
        let interrupted = stop_on_signals()?;
        if let Some(option) = self.misplaced_option() {
            let program = &self.program[0];
            note(&format!(
                "note: {option} is passed to {program}. If it is meant for quorumbench, put it before the program; if not, put \
                 -- there"
            ));
        }
        let is_named = self.metrics.iter().any(|metric| metric.is_counted());
        let asked = self.instructions.unwrap_or(if is_named { CounterName::Auto } else { CounterName::Off });
        let counter =
            instructions::available(asked).map_err(|error| CommandError::failed(format!("instructions: {error}")))?;
        let name = self.name.clone().unwrap_or_else(|| named_after(Path::new(&self.program[0])));
        let ending = if self.base.is_some() { "-interleaved" } else { "" };
        let out = stamped_folder(&self.out, &format!("{name}{ending}"), SystemTime::now())?;
        let subjects = self
            .measure(&name, &out, counter, &interrupted)
            .map_err(|error| CommandError::failed(format!("{error}\nthe finished points are in {}", out.display())))?;
        let request = self.request();
        let new = &subjects[subjects.len() - 1];
        let store_error = subjects.iter().find_map(|subject| subject.store_error.as_ref());
        let verdict = match &self.base {
            Some(_) => gate(&[subjects[0].results()?, new.results()?], &request, self.fail_on),
            None => show(new.results()?, &self.metrics, store_error.is_none()),
        };
        if let Some(error) = store_error {
            return Err(CommandError::failed(format!("{error}\nthe results are printed, but not all are stored")));
        }
        draw(&out, &request);
        print(&places_text(&out));
        let verdict = verdict?;
        if let Verdict::Failed(Failure::Invalid, reason) = &verdict {
            say(&format!("invalid: {reason}"));
        }
        Ok(verdict.exit_code())
    }

    fn request(&self) -> Request {
        let metrics = if self.base.is_some() { self.metrics.clone() } else { Vec::new() };
        Request { metrics, thresholds: self.threshold.clone(), partial: self.partial, ..Request::default() }
    }

    /// Returns the first of the program's arguments that is also an option of `measure`, unless `--` precedes the program.
    fn misplaced_option(&self) -> Option<&str> {
        if typed().iter().rev().nth(self.program.len()).is_some_and(|before| before == "--") {
            return None;
        }
        let command = Self::augment_args(clap::Command::new("measure"));
        let options: Vec<&str> = command.get_arguments().filter_map(clap::Arg::get_long).collect();
        let mut names = self.program[1..].iter().filter_map(|argument| argument.split('=').next());
        names.find(|name| name.strip_prefix("--").is_some_and(|long| options.contains(&long)))
    }

    /// Stores the run in `out`, or one run for each program in a subfolder of it. Returns the programs, the new one last.
    fn measure(
        &self,
        name: &str,
        out: &Path,
        counter: CounterName,
        interrupted: &AtomicBool,
    ) -> Result<Vec<MeasuredProgram>, ExternalError> {
        let subject = |program: &Path, commit: Option<String>, folder: PathBuf| {
            let mut manifest = json!({"name": name, "commit": commit.unwrap_or_default(), "command_line": typed()});
            if self.base.is_some() {
                manifest[INTERLEAVED] = out.file_name().unwrap_or_default().to_string_lossy().into();
            }
            MeasuredProgram::new(program, folder.clone(), manifest).map_err(|error| ExternalError::File(folder, error))
        };
        let commit = self.commit.clone().or_else(host::measured_commit);
        let program = Path::new(&self.program[0]);
        let mut subjects = match &self.base {
            Some(base) => vec![
                subject(base, self.base_commit.clone(), out.join(SIDES[0]))?,
                subject(program, commit, out.join(SIDES[1]))?,
            ],
            None => vec![subject(program, commit, out.to_owned())?],
        };
        let measured = self.take_turns(&mut subjects, counter, interrupted);
        let ending = match measured {
            Ok(()) => Ending::Complete,
            Err(ExternalError::Interrupted) => Ending::Interrupted,
            Err(_) => Ending::Failed,
        };
        subjects.iter_mut().for_each(|subject| subject.end(ending));
        measured.map(|()| subjects)
    }

    fn take_turns(
        &self,
        subjects: &mut [MeasuredProgram],
        counter: CounterName,
        interrupted: &AtomicBool,
    ) -> Result<(), ExternalError> {
        let sides = subjects.len();
        let (least, rule) = self.rounds();
        let began = Instant::now();
        let mut planned = least;
        let mut round = 0;
        while round < least || round < planned && rule.is_some_and(|rule| began.elapsed() < rule.budget) {
            for turn in round * sides..(round + 1) * sides {
                if !self.quiet && round < least {
                    turn_text(turn, least * sides, "", began).iter().for_each(|line| note(line));
                }
                // The order is base, new, new, base, so that drift affects both alike.
                let subject = &mut subjects[(turn + round) % sides];
                subject
                    .measure(&self.program[1..], round, counter, interrupted)
                    .inspect_err(|why| subject.blame(why))?;
            }
            round += 1;
            if round == planned
                && let Some(rule) = rule
            {
                planned = self.rounds_needed(subjects, round, rule.precision)?;
            }
        }
        if round < planned {
            note(&format!("note: --budget ended the run after {round} repetitions, before --precision was reached"));
        }
        Ok(())
    }

    /// Returns the least number of rounds, and the rule for further ones.
    fn rounds(&self) -> (usize, Option<StoppingRule>) {
        match self.repetitions {
            Some(Repetitions::Fixed(count)) => (count.into(), None),
            Some(Repetitions::Auto) => {
                let budget = self.budget.map_or(BUDGET, Duration::from_nanos);
                (MIN_ROUNDS, Some(StoppingRule { precision: self.precision.unwrap_or(PRECISION), budget }))
            }
            None => (MIN_ROUNDS, self.base.as_ref().map(|_| UNTIL_DECIDED)),
        }
    }

    /// Returns the number of rounds after which to look at the ratios again; `rounds` if they are known well enough.
    fn rounds_needed(&self, subjects: &[MeasuredProgram], rounds: usize, wanted: f64) -> Result<usize, ExternalError> {
        let [base, new] = [0, 1].map(|side| subjects[side].results());
        let worst =
            self.request().precisions(&base?, &new?).iter().map(|&(_, precision)| precision).fold(0.0, f64::max);
        if !self.quiet && worst > 0.0 {
            note(&precision_line(rounds, worst));
        }
        Ok(if worst > wanted { next_check(rounds, worst, wanted) } else { rounds })
    }
}

/// Prints the table of a run and its answer, of the figures that are `asked` for if there are any. Returns its verdict.
fn show(mut run: StoredRun, asked: &[Metric], is_stored: bool) -> Result<Verdict, CommandError> {
    run.manifest["spec"]["question"]["figures"] = asked.iter().map(|metric| metric.name).collect();
    let answer = Answer::of(&run, None)?;
    if is_stored {
        store_findings(&answer, &run);
    }
    let printed = print(&texts(&run, &answer, &[], Form::Verbose)?.concat());
    Ok(answer.findings.verdict.and_printed(printed))
}

fn repetitions(text: &str) -> Result<Repetitions, String> {
    match text.parse() {
        Ok(count @ 1..) => Ok(Repetitions::Fixed(count)),
        _ if text.eq_ignore_ascii_case("auto") => Ok(Repetitions::Auto),
        _ => Err(format!("it must be auto, or a number from 1 to {}", u16::MAX)),
    }
}

fn counter(text: &str) -> Result<CounterName, String> {
    CounterName::named(&text.to_lowercase()).ok_or_else(|| "it must be off, auto, hardware or valgrind".into())
}

/// Accepts names that are valid for experiments and folders.
fn name(text: &str) -> Result<String, String> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_name = (1..=64).contains(&text.len()) && text.chars().all(fits) && !text.starts_with('.');
    if is_name { Ok(text.to_owned()) } else { Err("it must be up to 64 letters, digits, `-`, `_` and `.`".into()) }
}

/// Derives a valid experiment name from a program's file name.
fn named_after(program: &Path) -> String {
    let stem = program.file_stem().unwrap_or_default().to_string_lossy();
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-_".contains(c) { c } else { '_' };
    let name: String = stem.chars().map(plain).take(64).collect();
    if name.is_empty() { "program".into() } else { name }
}
