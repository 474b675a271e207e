//! The command `quorumbench tune`.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::SystemTime;

use clap::Args;
use quorumbench_analysis::lines::as_texts;
use quorumbench_analysis::report::Report;
use quorumbench_analysis::report::cli::{report_in, store};
use quorumbench_analysis::thresholds::percent;
use quorumbench_analysis::verdict::{Failure, Verdict};
use quorumbench_config::bundled;
use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::keys::{NODES, TRANSPORT};
use quorumbench_config::spec::{Point, Spec, Value, protocols_with_trials};
use quorumbench_config::text::console::{CommandError, note, print, say, stop_on_signals, typed};
use quorumbench_config::text::files::MAX_RECORD;
use quorumbench_config::text::{program, shortened};
use quorumbench_harness::cluster;
use quorumbench_harness::results::{self, StoreError};
use quorumbench_machines::host::fingerprint::differences_to;
use quorumbench_simulator::try_out;
use quorumbench_systems::check_needs;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::journal::{Journal, JournalError, Step, read_steps};
use super::measured::{Measured, Progress, Runner, TrialError, line};
use super::objective::Goal;
use super::page::Searched;
use super::remarks::Remarks;
use super::request::{Request, VERSION};
use super::search::{Neighbours, Strategy, Workers, search_for};
use super::sizes::{self, SizeOutcome};
use super::space::{Space, fair_cost};
use super::{Plan, TuneOutcome, findings, migrate, text};
use crate::run::check;
use crate::run::cli::check_origin;
use crate::run::hosts::{HostsArgs, settle_tcp};
use crate::run::is_virtual;
use crate::run::systems::{self, SystemArgs, mismatch};
use crate::run::{RunError, commands_text, described, search_notes};

/// Version of `tune.json`, and of the output of `tune --json`.
pub(crate) const TUNE_SCHEMA: &str = "quorumbench.tune/1";

/// Searches for the best values of the keys in a config's `tune` list under an SLO, and confirms them against the
/// current ones.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub(crate) struct TuneArgs {
    /// The experiment: one point, and `tune = ["batch.commands", ...]` for what may change
    #[arg(value_name = "CONFIG", required_unless_present = "resume", conflicts_with = "resume")]
    config: Option<PathBuf>,
    #[arg(long, value_name = "GOAL", help = goal_help(), required_unless_present = "resume", conflicts_with = "resume")]
    goal: Option<String>,
    #[arg(long, value_name = "SLO", help = SLO_HELP, conflicts_with = "resume")]
    slo: Option<String>,
    /// Precision of the max throughput, and the gain that is too small to matter
    #[arg(long, value_name = "PERCENT", default_value = "5%", value_parser = tolerance, conflicts_with = "resume")]
    tolerance: f64,
    /// Accepts a measurement that meets the SLO even if the generator was late. This is safe, because send lag only
    /// adds to latencies. For machines where replicas and clients share cores
    #[arg(long, conflicts_with = "resume")]
    accept_send_lag: bool,
    /// Overrides a key of the config. May be given several times
    #[arg(long = "set", value_name = "KEY=VALUE", conflicts_with = "resume")]
    overrides: Vec<String>,
    #[command(flatten)]
    systems: SystemArgs,
    #[command(flatten)]
    hosts: HostsArgs,
    /// Creates the search's folder inside this one
    #[arg(long, value_name = "DIR", default_value = "results", conflicts_with = "resume")]
    out: PathBuf,
    /// Resumes a search that was interrupted, from its folder; shows the outcome of a finished one
    #[arg(long, value_name = "DIR")]
    resume: Option<PathBuf>,
    /// Says what would be tried, and runs nothing
    #[arg(long)]
    dry_run: bool,
    /// Shows no progress
    #[arg(long, short)]
    quiet: bool,
    /// Prints one JSON document instead of the table
    #[arg(long, conflicts_with = "dry_run")]
    json: bool,
}

const SLO_HELP: &str = "The SLO to meet, such as 'p99<5ms,downtime<2s', on any metric of `quorumbench list metrics`";

fn goal_help() -> String {
    format!(
        "The goal: max-throughput; min-traffic of {}; or the lowest value of a metric or a key under the config's load, such \
         as min-p99 or min-fanout",
        protocols_with_trials()
    )
}

const EXAMPLES: &str = "\
Examples:
  quorumbench tune tune-raft --goal max-throughput --slo 'p99<5ms'
  quorumbench tune tune-raft --goal min-p99 --set rate=50000
  quorumbench tune tune-gossip --goal min-traffic --slo 'rounds-p99<12'
  quorumbench tune CONFIG --goal min-node-bandwidth --slo 'time-to-99<2s'
  quorumbench tune CONFIG --goal min-fanout --slo 'reached-all>=99%'
  quorumbench tune tune-raft --goal max-throughput --slo 'p99<5ms' --dry-run
  quorumbench tune CONFIG --goal G --slo S --set 'batch.window=[8,32,128]'
  quorumbench tune --resume results/20261120T101500Z-tune-raft-tune

A key with a list of values is tried at these; any other at powers of two, and then further around the best one.
Without keys in `tune`, max-throughput finds the highest rate of the config as it is. A list of cluster.nodes gets a
search for each size.

Exit codes: 0 passed, with a recommendation or with the default as good as any; 1 it failed or was interrupted; 2 bad usage
or config; 4 no candidate meets the SLO; 5 a run violates safety, or the load generator was the bottleneck; 6 undecided:
a check gave no evidence";

/// The reason for which a search has ended early.
type Stop = JournalError<TrialError>;

impl TuneArgs {
    pub(crate) fn execute(mut self) -> Result<u8, CommandError> {
        self.systems.register()?;
        let (mut request, before) = self.request()?;
        let by_size = request.by_size()?;
        let (mut space, mut plan) = by_size.first().map_or(&request, |(_, first)| first).prepare()?;
        if plan.slo.names("rounds_mean") {
            note(
                "note: in tune, rounds_mean means the metric `rounds`, until the last node is informed; `rounds-mean` \
                 is a different metric",
            );
        }
        for (limited, cost) in plan.slo.metrics().filter_map(|it| Some((it.name, fair_cost(it, &space.spec)?.name))) {
            note(&format!("note: {limited} falls when an update spreads more slowly; put the SLO on {cost} instead"));
        }
        if self.dry_run {
            announce(&space);
            let each = if by_size.is_empty() {
                String::new()
            } else {
                format!("one such search for each of {} cluster sizes\n", by_size.len())
            };
            return Ok(print(&(text::plan(&space, &plan) + &each + &commands_text(&space.spec))));
        }
        if let Some(folder) = before.as_ref().filter(|folder| folder.is_complete()) {
            return self.show(&request, folder);
        }
        let spec = &request.spec()?;
        self.hosts.check_placement(spec).map_err(CommandError::usage)?;
        if let (_, Some(left_out)) = self.hosts.fitting(spec.clone()).map_err(CommandError::usage)? {
            return Err(CommandError::usage(left_out));
        }
        if let Some(conflict) = check::conflict(spec, false) {
            return Err(CommandError::usage(conflict));
        }
        // Child processes run this very program, even if its file has been replaced since.
        cluster::set_program("/proc/self/exe");
        check_needs(&spec.points()).map_err(CommandError::usage)?;
        try_out(&spec.points()).map_err(CommandError::usage)?;
        let _hosts = self.hosts.connect(std::slice::from_ref(spec), None, self.quiet)?;
        let mut settled = [spec.clone()];
        if before.is_none() && settle_tcp(&mut settled) {
            request.overrides.push(settled[0].override_of(&TRANSPORT));
            (space, plan) = request.by_size()?.first().map_or(&request, |(_, first)| first).prepare()?;
        }
        let spec = &space.spec;
        if let Some(Folder { path, document, .. }) = &before {
            let differences = differences_to(document, &described(&spec.points()));
            check_origin(path, &differences, spec.points().iter().all(Point::is_simulated), "begin a new search")?;
        }
        announce(&space);
        cluster::gain_privileges(&spec.points());
        let interrupted = stop_on_signals()?;
        let create = || -> Result<Folder, StoreError> {
            let path = results::stamped_folder(&self.out, &format!("{}-tune", spec.name()), SystemTime::now())?;
            Ok(Folder::new(path, &request, &space, &plan))
        };
        let mut folder = before.map_or_else(create, Ok)?;
        let stopped = if by_size.is_empty() {
            self.complete(&request, &mut folder, &interrupted)?
        } else {
            self.complete_sizes(&request, &mut folder, &interrupted)?
        };
        match stopped {
            Some(error) => Ok(self.abandon(&mut folder, &space, &error).exit_code()),
            None => self.show(&request, &folder),
        }
    }

    /// Runs the search of each cluster size in a folder of its own. Returns the error that has stopped one.
    fn complete_sizes(
        &self,
        request: &Request,
        folder: &mut Folder,
        interrupted: &AtomicBool,
    ) -> Result<Option<Stop>, CommandError> {
        let _lock = folder.lock()?;
        folder.write("running")?;
        let mut searches = Vec::new();
        for (nodes, request) in request.by_size()? {
            let path = folder.of_size(nodes);
            std::fs::create_dir_all(&path).map_err(|source| StoreError { path: path.clone(), source })?;
            if !self.quiet {
                note(&format!("{}={nodes}", NODES.full()));
            }
            // The journal answers for a size that was finished before an interruption.
            let (space, plan) = request.prepare()?;
            let mut own = Folder::new(path, &request, &space, &plan);
            if let Some(error) = self.complete(&request, &mut own, interrupted)? {
                folder.steps = own.steps;
                return Ok(Some(error));
            }
            folder.store_error = folder.store_error.take().or(own.store_error);
            let own = &own.document;
            searches.push(json!({"nodes": nodes, "run": own["run"], "recommendation": own["recommendation"], "outcome": own["outcome"], "problems": own["problems"], "unchecked": own["unchecked"]}));
        }
        folder.document["searches"] = searches.into();
        let sizes = folder.size_outcomes(request)?;
        folder.document["answer"] = json!(as_texts(&sizes::lines(&sizes)));
        sizes::verdict(&sizes).add_to(&mut folder.document);
        folder.end("complete");
        Ok(None)
    }

    /// Runs a single search, and stores its outcome. Returns the error that has stopped it.
    fn complete(
        &self,
        request: &Request,
        folder: &mut Folder,
        interrupted: &AtomicBool,
    ) -> Result<Option<Stop>, CommandError> {
        let (space, plan) = request.prepare()?;
        let _lock = folder.lock()?;
        folder.describe(&space, &plan);
        folder.write("running")?;
        let (outcome, remarks) = match self.search(&space, &plan, request, folder, interrupted) {
            Ok(found) => found,
            Err(error) => return Ok(Some(error)),
        };
        folder.document["outcome"] = json!(outcome);
        folder.document["recommendation"] = json!(outcome.recommended().map(|each| each.settings.to_string()));
        folder.document["limit"] = json!(remarks.limit);
        folder.document["remedy"] = json!(remarks.remedy);
        folder.document["problems"] = json!(remarks.problems);
        folder.document["range"] = json!(remarks.range);
        folder.document["unchecked"] = json!(remarks.unchecked);
        remarks.verdict(&outcome).add_to(&mut folder.document);
        folder.document["answer"] = json!(as_texts(&findings::lines(&outcome, &remarks, &space, &plan)));
        folder.end("complete");
        if folder.store_error.is_none()
            && let Err(failure) = page(&folder.path).and_then(|report| store(&report, &report_in(&folder.path)))
        {
            note(&format!("note: there is no report: {}", failure.message));
        }
        Ok(None)
    }

    /// Returns the request of the command line, or that of the resumed search with its folder.
    fn request(&self) -> Result<(Request, Option<Folder>), CommandError> {
        if let Some(dir) = &self.resume {
            let (request, document) = resumed(dir)?;
            if let Some(why) = request.systems.iter().find_map(|(name, stored)| mismatch(name, stored)) {
                return Err(CommandError::usage(format!("{}: {why}", dir.display())));
            }
            return Ok((request, Some(Folder::of(dir.clone(), document))));
        }
        let (Some(config), Some(asked)) = (&self.config, &self.goal) else {
            return Err(CommandError::usage("CONFIG and --goal are needed, or --resume DIR"));
        };
        // A goal may name a setting of a description, so it is parsed only now.
        let mut goal = Goal::parse(asked)
            .map_err(|why| CommandError::usage(format!("invalid value '{asked}' for '--goal <GOAL>': {why}")))?;
        let config_text = bundled::read(config).map_err(CommandError::usage)?.into_owned();
        let overrides = self.systems.and(config, self.hosts.and(&self.overrides));
        let spec = || Spec::parse(&config_text, &config.display().to_string(), &overrides).map_err(CommandError::usage);
        if !self.systems.paths().is_empty() {
            self.systems.check_used(&[spec()?]).map_err(CommandError::usage)?;
        }
        if let Goal::Metric(asked) = goal
            && let Some(cost) = fair_cost(asked, &spec()?)
        {
            let (asked, name) = (asked.name, cost.name);
            note(&format!("note: {asked} falls when an update spreads more slowly, so the search lowers {name}"));
            goal = Goal::Metric(cost);
        }
        let slo = if self.slo.is_some() { self.slo.clone() } else { spec()?.slo() };
        if slo.is_none() && !matches!(goal, Goal::Metric(_)) {
            return Err(CommandError::usage(format!(
                "the goal {goal} needs --slo, the conditions to meet, as in `tune --help`"
            )));
        }
        let runs = goal.runs(&spec()?);
        let lowered = goal.is_lowered().then(|| goal.to_string());
        let request = Request {
            version: VERSION,
            config: config.clone(),
            config_text,
            overrides,
            runs,
            lowered,
            slo: slo.unwrap_or_default(),
            tolerance: self.tolerance,
            accept_send_lag: self.accept_send_lag,
            second: None,
            systems: self.systems.files().into_iter().insert_all(),
        };
        Ok((request, None))
    }

    /// Returns the outcome of the search, and what the runs of its choice add to that.
    fn search(
        &self,
        space: &Space,
        plan: &Plan,
        request: &Request,
        Folder { path: dir, steps, .. }: &mut Folder,
        interrupted: &AtomicBool,
    ) -> Result<(TuneOutcome, Remarks), Stop> {
        let runner = &Runner::new(space, &plan.slo, &request.config, dir);
        let bench = Measured { runner, steps, progress: Progress::new(self.quiet), interrupted };
        let mut journal = Journal::open(&dir.join(STEPS), &plan.slo, bench)?;
        let done = journal.steps().len();
        *journal.bench().steps = journal.steps().to_vec();
        journal.steps().iter().for_each(|step| runner.remember(&step.trial, &step.seen));
        if done > 0 && !self.quiet {
            note(&format!("{done} runs are already finished"));
        }
        let measure = &|trial: &_, stop: &_| runner.run_ahead(trial, stop);
        let workers = Workers { threads: space.threads(), interrupted, measure };
        let neighbours: &Neighbours<'_> = &|best, tried| space.neighbours(best, tried);
        let is_virtual = space.spec.points().iter().all(is_virtual);
        let strategy = Strategy {
            is_virtual,
            neighbours: Some(neighbours),
            workers: (is_virtual && workers.threads > 1).then_some(workers),
        };
        // A search that was killed may have left some.
        runner.remove_runs_ahead();
        let outcome = search_for(space.objective, plan, strategy, &mut journal);
        runner.remove_runs_ahead();
        let outcome = outcome?;
        let remarks = Remarks::of(&outcome, space.objective, &plan.slo, &journal.asked_steps(), dir);
        Ok((outcome, remarks))
    }

    /// Prints the outcome of a search. Returns the exit code.
    fn show(&self, request: &Request, folder: &Folder) -> Result<u8, CommandError> {
        let Folder { path, document, store_error, .. } = folder;
        let sizes = folder.size_outcomes(request)?;
        let (text, verdict) = if sizes.is_empty() {
            let (space, mut plan) = request.prepare()?;
            let outcome = folder.read(&document["outcome"])?;
            plan.take_default_of(&outcome);
            let remarks = Remarks::stored(document);
            (text::outcome(&outcome, &remarks, &space, &plan, path), remarks.verdict(&outcome))
        } else {
            (sizes::text(&sizes, path), sizes::verdict(&sizes))
        };
        let mut document = document.clone();
        verdict.add_to(&mut document);
        let printed = print(&if self.json { format!("{document}\n") } else { text });
        if let Some(error) = store_error {
            return Err(CommandError::failed(format!("{error}\nthe outcome is printed, but not stored")));
        }
        Ok(verdict.and_printed(printed).exit_code())
    }

    /// Records and reports why the search ended early. If it could not be stored, prints its steps.
    fn abandon(&self, folder: &mut Folder, space: &Space, error: &Stop) -> Verdict {
        let is_violated = matches!(error, Stop::Bench(TrialError::Run(RunError::Unsafe { .. })));
        let verdict =
            Verdict::failed(if is_violated { Failure::Invalid } else { Failure::Incomplete }, error.to_string());
        verdict.add_to(&mut folder.document);
        let interrupted = matches!(error, Stop::Bench(TrialError::Run(RunError::Interrupted)));
        folder.document["error"] = json!(error.to_string());
        folder.end(if interrupted { "interrupted" } else { "failed" });
        let is_unstored = matches!(
            error,
            Stop::File { .. } | Stop::Bench(TrialError::Unstored { .. } | TrialError::Run(RunError::Store(_)))
        );
        if self.json && (is_unstored || is_violated) {
            folder.document["steps"] = json!(folder.steps);
            print(&format!("{}\n", folder.document));
        } else if is_unstored {
            print(&folder.steps.iter().map(|step| line(step, &space.metrics()) + "\n").collect::<String>());
        }
        say(error);
        if let Some(error) = &folder.store_error {
            say(error);
        }
        // These would stop a resumed search too.
        if !is_violated && !matches!(error, JournalError::Damaged { .. }) {
            note(&format!(
                "finished runs are kept; to continue: {} tune --resume {}{}",
                program::command(),
                folder.path.display(),
                systems::options()
            ));
        }
        verdict
    }
}

/// Prints the notes on all that the search will run.
fn announce(space: &Space) {
    for line in search_notes(&space.spec, &space.heaviest_runs()) {
        note(&format!("note: {line}"));
    }
}

/// Folder of a search, with the content of its `tune.json`.
struct Folder {
    path: PathBuf,
    document: Json,
    /// The steps that this process has read or measured.
    steps: Vec<Step>,
    /// The reason why the end of the search is not stored.
    store_error: Option<StoreError>,
}

impl Folder {
    const fn of(path: PathBuf, document: Json) -> Self {
        Self { path, document, steps: Vec::new(), store_error: None }
    }

    fn new(path: PathBuf, request: &Request, space: &Space, plan: &Plan) -> Self {
        let (name, started) = (space.spec.name(), SystemTime::now());
        let document = json!({
            "schema": TUNE_SCHEMA,
            "name": name,
            "run": path.display().to_string(),
            "command_line": typed(),
            "started": humantime::format_rfc3339_seconds(started).to_string(),
            "request": request,
            "host": described(&space.spec.points()),
        });
        let mut folder = Self::of(path, document);
        folder.describe(space, plan);
        folder
    }

    /// Records what the search tries. The program that resumes it may try other values than the one that began it.
    fn describe(&mut self, space: &Space, plan: &Plan) {
        let axes = space.axes.iter().map(|(key, values)| (key.full(), values.iter().map(Value::to_json).collect()));
        self.document["axes"] = Json::Object(axes.insert_all());
        self.document["combinations"] = json!(space.combinations);
        self.document["candidates"] = json!(plan.candidates.len());
        self.document["default"] = json!(plan.default);
    }

    fn is_complete(&self) -> bool {
        self.document["state"] == "complete"
    }

    fn of_size(&self, nodes: u64) -> PathBuf {
        self.path.join(format!("nodes-{nodes}"))
    }

    fn read(&self, outcome: &Json) -> Result<TuneOutcome, CommandError> {
        TuneOutcome::deserialize(outcome).map_err(|error| {
            CommandError::usage(format!("{}: its outcome cannot be read: {error}", self.path.display()))
        })
    }

    /// Returns the stored outcome for each cluster size; none for a single search.
    fn size_outcomes(&self, request: &Request) -> Result<Vec<SizeOutcome>, CommandError> {
        let mut sizes = Vec::new();
        for (index, (nodes, request)) in request.by_size()?.into_iter().enumerate() {
            let (space, mut plan) = request.prepare()?;
            let stored = &self.document["searches"][index];
            let outcome = self.read(&stored["outcome"])?;
            plan.take_default_of(&outcome);
            sizes.push(SizeOutcome { nodes, space, plan, outcome, remarks: Remarks::stored(stored) });
        }
        Ok(sizes)
    }

    /// Locks the folder against other searches, until the returned file is dropped or the process ends.
    fn lock(&self) -> Result<File, CommandError> {
        let dir = self.path.display();
        let cannot = |error: io::Error| CommandError::failed(format!("cannot lock {dir}: {error}"));
        let folder = File::open(&self.path).map_err(cannot)?;
        match folder.try_lock() {
            Ok(()) => Ok(folder),
            Err(TryLockError::WouldBlock) => {
                let why = "another `quorumbench tune` is searching there; wait for its end, or interrupt it";
                Err(CommandError::failed(format!("{dir}: {why}")))
            }
            Err(TryLockError::Error(error)) => Err(cannot(error)),
        }
    }

    /// Stores the final state. An error is kept for later, since the outcome is printed all the same.
    fn end(&mut self, state: &str) {
        if let Err(error) = self.write(state) {
            self.store_error = Some(error);
        }
    }

    /// Replaces `tune.json` by the document with this state.
    fn write(&mut self, state: &str) -> Result<(), StoreError> {
        self.document["state"] = json!(state);
        if state != "failed" && state != "interrupted" {
            self.document.as_object_mut().map(|document| document.remove("error"));
        }
        let path = self.path.join("tune.json");
        results::replace_record(&path, &self.document).map_err(|source| StoreError { path, source })
    }
}

/// Returns the request of the search in the folder `dir`, and its document.
fn resumed(dir: &Path) -> Result<(Request, Json), CommandError> {
    let path = dir.join("tune.json");
    let wrong = |why: String| {
        let why = shortened(&why);
        CommandError::usage(format!("{}: {why}; give --resume the folder that `quorumbench tune` made", path.display()))
    };
    let text = MAX_RECORD.read_to_string(&path).map_err(|error| wrong(format!("cannot read it: {error}")))?;
    let mut document: Json = serde_json::from_str(&text).map_err(|error| wrong(format!("invalid JSON: {error}")))?;
    if document["schema"] != TUNE_SCHEMA {
        return Err(wrong(format!(
            "its schema is {}, but this program reads schema {TUNE_SCHEMA}",
            document["schema"]
        )));
    }
    let request = migrate::request(&document["request"]).map_err(|error| wrong(error.to_string()))?;
    document["request"] = json!(request);
    Ok((request, document))
}

/// Returns the page of the search in a folder; `None` if the folder has none.
pub fn report(dir: &Path) -> Option<Result<Report, CommandError>> {
    dir.join("tune.json").is_file().then(|| page(dir))
}

fn page(dir: &Path) -> Result<Report, CommandError> {
    let (request, document) = resumed(dir)?;
    // The page needs the keys of a description, and starts none of its commands. This fails if the search has added them already.
    request.systems.values().for_each(|file| drop(file.register()));
    if let Some(&(nodes, _)) = request.by_size()?.first() {
        let first = Folder::of(dir.to_owned(), document).of_size(nodes);
        return Err(CommandError::usage(format!(
            "each cluster size has a report of its own, as in {}",
            first.display()
        )));
    }
    let space = &request.space()?;
    let plan = &mut space.plan(request.slo()?, request.tolerance);
    let path = dir.join(STEPS);
    let steps =
        &read_steps(&path).map_err(|error| CommandError::failed(format!("cannot read {}: {error}", path.display())))?;
    let outcome = TuneOutcome::deserialize(&document["outcome"]).ok();
    if let Some(outcome) = &outcome {
        plan.take_default_of(outcome);
    }
    Ok(Searched { space, plan, steps, outcome: outcome.as_ref(), remarks: &Remarks::stored(&document) }.report())
}

/// Name of a search's journal.
const STEPS: &str = "steps.jsonl";

fn tolerance(text: &str) -> Result<f64, String> {
    let share = percent(text)?;
    if (0.01..=0.5).contains(&share) { Ok(share) } else { Err("must be from 1% to 50%".into()) }
}
