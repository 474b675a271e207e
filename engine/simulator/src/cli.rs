//! The command `quorumbench sim`.

use std::fs::{self, File};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use clap::Args;
use quorumbench_config::bundled;
use quorumbench_config::spec::{Key, Point, ProtocolName, ReadsMode, Spec};
use quorumbench_config::text::console::{exit, fail, note};
use quorumbench_config::text::terminal::{harmless, line_width, wrap};
use quorumbench_config::text::{program, set_option, shell_word, thousands};
use quorumbench_harness::check::History;
use quorumbench_machines::host;
use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::Settings;

use super::checkers::{Checker, checker};
use super::coverage::Coverage;
use super::report::{self, Totals};
use super::runner::{self, Print, SeedOutcome};
use super::swarm::{ScenarioOverrides, SimCluster};
use super::{protocols, shrink};

/// Checks a protocol: runs the benchmarked code in a deterministic simulation with faults, and tests every property
/// after every event.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct SimArgs {
    /// An experiment whose clusters are checked; without it each seed draws its own
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// The protocol [default: those of CONFIG, or raft]
    #[arg(long, value_name = "NAME", value_parser = protocol_named)]
    protocol: Option<ProtocolName>,
    /// Number of seeds, each one simulation [default: 100, or 1 with --seed]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// The first seed [default: 1]
    #[arg(long, value_name = "SEED", value_parser = clap::value_parser!(u64).range(..=MAX_SEED))]
    seed: Option<u64>,
    /// Starts no further seed after this much real time, and finishes those under way. The number of seeds then depends
    /// on the machine
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds: Option<u64>,
    /// Prints every event
    #[arg(long)]
    trace: bool,
    /// Looks for fewer faults with which a failing seed still fails
    #[arg(long)]
    shrink: bool,
    /// Writes the clients' operations as JSON lines, for the failing seed or else the last one. Stale reads are left
    /// out, because they need not be linearizable
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Switches a kind of fault off, such as crash, partition or loss. May be given several times
    #[arg(long, value_name = "FAULT", value_parser = fault_named)]
    without: Vec<SimFault>,
    /// The read mode of the clients [default: random for each seed]
    #[arg(long, value_name = "MODE", value_parser = mode_named)]
    reads: Option<ReadsMode>,
    /// Duration of the faults, in election timeouts
    #[arg(long, value_name = "TIMEOUTS", value_parser = clap::value_parser!(u64).range(..=MAX_LENGTH))]
    length: Option<u64>,
    /// Number of threads; it does not affect the results [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Overrides a key of CONFIG, or without one a key of the protocol's own table. May be given several times
    #[arg(long = "set", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench sim --protocol raft --seeds 1000       a thousand simulations
  quorumbench sim --protocol raft --seed 42 --trace  one seed, every event
  quorumbench sim --seed 42 --shrink                 which faults does it take?
  quorumbench sim --seeds 1000000 --seconds 60       as many as a minute allows
  quorumbench sim --seeds 100 --without crash        without that fault
  quorumbench sim --seeds 100 --reads lease          reads under a lease
  quorumbench sim --seed 42 --history h.jsonl        what its clients saw
  quorumbench sim quickstart --seeds 100             that experiment's clusters

A failing seed prints the property, the nodes, the last events, and the command that replays it.";

/// A protocol to check.
#[derive(Clone, Debug, PartialEq)]
struct Checked {
    protocol: ProtocolName,
    settings: Settings,
    /// The cluster of a config; `None` if each seed draws its own.
    cluster: Option<SimCluster>,
}

impl Checked {
    fn of(point: &Point, cluster: Option<SimCluster>) -> Self {
        Self { protocol: point.cluster.protocol, settings: point.settings.clone(), cluster }
    }
}

/// Maximum first seed. It leaves room for the seeds after it.
const MAX_SEED: u64 = u64::MAX / 2;
/// Maximum length of the first phase in election timeouts. It keeps virtual time from overflowing.
const MAX_LENGTH: u64 = 1_000_000;
/// Default number of seeds.
const SEEDS: u64 = 100;
/// Delay before progress is first shown, and the minimum interval between updates.
const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(200);

fn protocol_named(name: &str) -> Result<ProtocolName, String> {
    let Some(protocol) = ProtocolName::named(name) else {
        let checked = ProtocolName::all().iter().filter(|&&each| checker(each).is_some());
        return Err(format!("there are: {}", checked.map(|each| each.name()).collect::<Vec<_>>().join(", ")));
    };
    match protocol.info().missing() {
        Some(why) => Err(why),
        None if checker(protocol).is_some() => Ok(protocol),
        None if protocol.is_baseline() => {
            Err(format!("{protocol} is a baseline, which tolerates no faults: there is nothing to check"))
        }
        None if protocol.is_chain() || protocol.is_coordinated() || !protocol.info().reports_log => Err(format!(
            "{protocol} has no log for the simulator to check; `{} run --check` checks its runs",
            program::name()
        )),
        None => Err(format!("{protocol} orders nothing: there is nothing to check")),
    }
}

fn mode_named(name: &str) -> Result<ReadsMode, String> {
    let modes = || ReadsMode::ALL.iter().map(|mode| format!("  {mode:<6} {}", mode.purpose())).collect::<Vec<_>>();
    ReadsMode::named(name).ok_or_else(|| format!("there are:\n{}", modes().join("\n")))
}

fn fault_named(name: &str) -> Result<SimFault, String> {
    let names = || SimFault::ALL.iter().map(|fault| format!("  {fault:<17} {}", fault.purpose())).collect::<Vec<_>>();
    SimFault::named(name).ok_or_else(|| format!("there are:\n{}", names().join("\n")))
}

impl SimArgs {
    /// Runs the command, and reports the result.
    pub fn execute(self) -> ExitCode {
        let first = self.seed.unwrap_or(1);
        let count = self.seeds.unwrap_or(if self.seed.is_some() { 1 } else { SEEDS });
        if let Some(Checker::Own(execute)) = self.protocol.and_then(checker) {
            return execute(&self, first, count);
        }
        let clusters = match self.clusters() {
            Ok(clusters) => clusters,
            Err(message) => return fail(exit::USAGE, &message),
        };
        if let Some(message) = self.unreadable(&clusters) {
            return fail(exit::USAGE, &message);
        }
        let jobs = if self.trace { 1 } else { self.jobs.map_or_else(host::cores, usize::from) };
        // The file is created first, so that an error shows before a thousand seeds are run.
        let history = match self.history.as_deref().map(create).transpose() {
            Ok(history) => history,
            Err(error) => return self.unwritable(&error),
        };
        self.try_twice(first, &clusters);
        let begun = Instant::now();
        let mut totals = Totals::default();
        let mut last = None;
        let mut progress = Progress { begun, shown: begun, on: io::stderr().is_terminal() && !self.trace };
        let until = self.seconds.and_then(|seconds| begun.checked_add(Duration::from_secs(seconds)));
        let go_on = || until.is_none_or(|until| Instant::now() < until);
        let coverage = Mutex::new(Coverage::default());
        let run = |seed| {
            let (outcome, reached) = run(seed, &clusters, &self.overrides(seed, &clusters), self.trace);
            *coverage.lock().expect("no thread panics while it holds the lock") += reached;
            outcome
        };
        runner::run_many(first, count, jobs, &go_on, run, &mut |outcome| {
            totals.add(&outcome);
            progress.show(&totals, count);
            last = Some(outcome);
        });
        progress.clear();
        let elapsed = begun.elapsed().as_secs_f64();
        let written = match (history, &last) {
            (Some(file), Some(outcome)) => write_history(file, &outcome.history),
            _ => Ok(()),
        };
        if let Some(outcome) = last.filter(|outcome| outcome.failure.is_some()) {
            self.report(&outcome, &clusters);
            return exit::FAILED.into();
        }
        if let Err(error) = written {
            return self.unwritable(&error);
        }
        let width = line_width(io::stdout().is_terminal());
        let coverage = coverage.into_inner().expect("no thread has panicked while it held the lock");
        for line in totals.text().lines().chain(report::coverage(&coverage).lines()) {
            say(&format!("{}\n", wrap(line, width, &" ".repeat(16))));
        }
        say_held(
            "state machine safety, at most once, no acknowledged loss, linearizability, liveness, and any rules of the paper",
        );
        if let Some(seconds) = self.seconds.filter(|_| totals.seeds < count) {
            say(&format!("stopped         by --seconds {seconds}: {} of {count} seeds were run\n", totals.seeds));
        }
        let rate = (totals.stats.events + coverage.variant_events) as f64 / elapsed;
        eprintln!("no violation in {elapsed:.1} s: {} events/s on {jobs} threads", thousands(rate));
        ExitCode::SUCCESS
    }

    /// Runs the first seed of each protocol from elsewhere twice, and says if the outcomes differ.
    fn try_twice(&self, first: u64, clusters: &[Checked]) {
        let mut tried = Vec::new();
        for seed in first..first + clusters.len() as u64 {
            let protocol = pick(seed, clusters).protocol;
            if !protocol.is_guest() || tried.contains(&protocol) {
                continue;
            }
            tried.push(protocol);
            let [one, other] = [(); 2].map(|()| run(seed, clusters, &self.overrides(seed, clusters), false));
            if one != other {
                note(&format!(
                    "note: seed {seed} ran twice with different outcomes, so a failure may not replay: {protocol} takes time \
                     or randomness from elsewhere than `now` and `seed`, or walks a hash map (rule 1 of the contract)"
                ));
            }
        }
    }

    /// Returns the first argument besides the seeds and their time, for a checker that takes no other.
    pub(crate) fn further_argument(&self) -> Option<&'static str> {
        let given = [
            ("CONFIG", self.config.is_some()),
            ("--trace", self.trace),
            ("--shrink", self.shrink),
            ("--history", self.history.is_some()),
            ("--without", !self.without.is_empty()),
            ("--reads", self.reads.is_some()),
            ("--length", self.length.is_some()),
            ("--jobs", self.jobs.is_some()),
            ("--set", !self.overrides.is_empty()),
        ];
        given.into_iter().find_map(|(name, is_given)| is_given.then_some(name))
    }

    /// Returns the protocols and clusters through which the seeds rotate.
    fn clusters(&self) -> Result<Vec<Checked>, String> {
        let Some(path) = &self.config else {
            return self.drawn(self.protocol.unwrap_or(ProtocolName::RAFT));
        };
        let spec = bundled::load(path, &self.overrides).map_err(|error| error.to_string())?;
        self.clusters_of(&spec.points()).map_err(|why| format!("{}: {why}", path.display()))
    }

    /// Returns the settings of a protocol whose clusters the seeds draw.
    fn drawn(&self, protocol: ProtocolName) -> Result<Vec<Checked>, String> {
        let own: Vec<&Key> =
            Spec::keys().iter().copied().filter(|key| key.is_own && key.section == protocol.name()).collect();
        let in_full = |set: &String| {
            let (name, value) = set.split_once('=').unwrap_or((set, ""));
            let key = own.iter().find(|key| [&key.full(), key.name, key.coordinate].contains(&name.trim()));
            key.map(|key| format!("{}={value}", key.full())).ok_or_else(|| {
                let names: Vec<&str> = own.iter().map(|key| key.name).collect();
                let keys = if names.is_empty() { "none".into() } else { names.join(", ") };
                format!(
                    "--set {set} needs a CONFIG: without one, only keys of [{protocol}] can be set, and it has {keys}"
                )
            })
        };
        let overrides = self.overrides.iter().map(in_full).collect::<Result<Vec<_>, _>>()?;
        let spec = Spec::of_protocol(protocol, &overrides).map_err(|error| error.to_string())?;
        Ok(spec.points().iter().map(|point| Checked::of(point, None)).collect())
    }

    fn clusters_of(&self, points: &[Point]) -> Result<Vec<Checked>, String> {
        if points.iter().any(Point::has_transactions) {
            return Err(format!("the simulator runs no transactions; `{} run --check` checks them", program::name()));
        }
        let mut clusters: Vec<_> = points.iter().map(|point| Checked::of(point, Some(SimCluster::of(point)))).collect();
        clusters.dedup();
        if let Some(protocol) = self.protocol {
            clusters.retain(|each| each.protocol == protocol);
        }
        let draws_its_own = |each: &Checked| matches!(checker(each.protocol), Some(Checker::Own(_)));
        if let Some(Checked { protocol, .. }) = clusters.first().filter(|_| clusters.iter().all(draws_its_own)) {
            return Err(format!(
                "each seed chooses its own groups for {protocol}; use `--protocol {protocol}` instead"
            ));
        }
        clusters.retain(|each| each.protocol.has_log());
        if let Some(why) = clusters.iter().find_map(|each| each.protocol.info().missing()) {
            return Err(why);
        }
        if clusters.is_empty() {
            let which = self.protocol.map_or_else(
                || "but baselines, which tolerate no faults, or gossip, which orders nothing".into(),
                |name| format!("of {name}"),
            );
            return Err(format!("has no cluster {which}: there is nothing to check"));
        }
        Ok(clusters)
    }

    /// Returns an error if a protocol lacks the mode of `--reads`, which the simulator would silently replace.
    fn unreadable(&self, clusters: &[Checked]) -> Option<String> {
        let mode = self.reads.filter(|mode| mode.beside_the_log().is_some())?;
        clusters.iter().find_map(|&Checked { protocol, .. }| {
            let reads = protocols::abilities(protocol)?.reads;
            let names: Vec<_> = reads.iter().map(|mode| mode.name()).collect();
            let others = if names.is_empty() { " only".into() } else { format!(", or: {}", names.join(", ")) };
            let message = format!("--reads {mode}: {protocol} reads through the log{others}");
            (!reads.contains(&mode)).then_some(message)
        })
    }

    fn unwritable(&self, error: &io::Error) -> ExitCode {
        let path = self.history.as_deref().unwrap_or(Path::new(""));
        fail(exit::FAILED, &format!("{}: {error}", path.display()))
    }

    fn overrides(&self, seed: u64, clusters: &[Checked]) -> ScenarioOverrides {
        ScenarioOverrides {
            cluster: pick(seed, clusters).cluster,
            without: self.without.clone(),
            length: self.length,
            reads: self.reads,
            ..ScenarioOverrides::default()
        }
    }

    fn report(&self, outcome: &SeedOutcome, clusters: &[Checked]) {
        let Some(failure) = &outcome.failure else { return };
        let seed = outcome.scenario.seed;
        say(&report::failure(outcome, failure, &self.replay(seed, &self.without, self.length, clusters)));
        if !self.shrink {
            return;
        }
        let overrides = self.overrides(seed, clusters);
        let (fewer, outcome) =
            shrink::shrink(&overrides, outcome, &|overrides| run(seed, clusters, overrides, false).0);
        let needed = outcome.scenario.fault_names();
        let needed = if needed.is_empty() { "no fault at all".into() } else { needed.join(" ") };
        say(&format!("\nshrunk    it takes {needed}; it fails after {} events\n", outcome.stats.events));
        say(&format!("replay    {}\n", self.replay(seed, &fewer.without, fewer.length, clusters)));
    }

    /// Returns the command that runs this seed again.
    fn replay(&self, seed: u64, without: &[SimFault], length: Option<u64>, clusters: &[Checked]) -> String {
        let mut command = vec![format!("{} sim", shell_word(program::command()))];
        command.extend(self.config.iter().map(|config| shell_word(&config.display().to_string())));
        if self.config.is_none() || self.protocol.is_some() {
            command.push(format!("--protocol {}", pick(seed, clusters).protocol));
        }
        command.push(format!("--seed {seed}"));
        command.extend(
            self.overrides.iter().filter_map(|set| set.split_once('=')).map(|(key, value)| set_option(key, value)),
        );
        command.extend(self.reads.map(|mode| format!("--reads {mode}")));
        command.extend(without.iter().map(|fault| format!("--without {fault}")));
        command.extend(length.map(|length| format!("--length {length}")));
        command.join(" ")
    }
}

fn run(seed: u64, clusters: &[Checked], overrides: &ScenarioOverrides, trace: bool) -> (SeedOutcome, Coverage) {
    let print = trace.then(|| Box::new(|line: &str| say(&format!("{line}\n"))) as Print);
    let Checked { protocol, settings, .. } = pick(seed, clusters);
    protocols::run_with(*protocol, settings, seed, overrides, print).expect("baselines are refused before")
}

fn pick(seed: u64, clusters: &[Checked]) -> &Checked {
    &clusters[(seed % clusters.len() as u64) as usize]
}

/// Creates the file for a history, and its folder. It replaces only an earlier history.
fn create(path: &Path) -> io::Result<File> {
    quorumbench_harness::results::store::check_replaceable(path, &|file| file.starts_with(br#"{"client":"#))?;
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create(path)
}

fn write_history(file: File, history: &History) -> io::Result<()> {
    let mut file = BufWriter::new(file);
    history.write(&mut file)?;
    file.flush()
}

/// Prints the verdict, with the properties that were checked.
pub(crate) fn say_held(properties: &str) {
    let width = line_width(io::stdout().is_terminal());
    say(&format!("{}\n", wrap(&format!("no violation of {properties}"), width, &" ".repeat(16))));
}

/// Writes to standard output. Errors are ignored, since the reader may close it at any time.
pub fn say(text: &str) {
    let _ = io::stdout().lock().write_all(harmless(text).as_bytes());
}

struct Progress {
    begun: Instant,
    shown: Instant,
    on: bool,
}

impl Progress {
    fn show(&mut self, totals: &Totals, count: u64) {
        if self.on && self.begun.elapsed() >= PATIENCE && self.shown.elapsed() >= PAUSE {
            self.shown = Instant::now();
            eprint!("\r{} of {count} seeds, {} events", totals.seeds, thousands(totals.stats.events as f64));
        }
    }

    fn clear(&self) {
        if self.on && self.shown > self.begun {
            eprint!("\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Typed {
        #[command(flatten)]
        sim: SimArgs,
    }

    fn parse(command: &str) -> SimArgs {
        let words = command.strip_prefix("quorumbench ").expect("the program").split_whitespace();
        Typed::try_parse_from(words).unwrap_or_else(|error| panic!("{error}")).sim
    }

    #[test]
    fn the_replay_command_asks_for_the_same_world() {
        let clusters = [Checked { protocol: ProtocolName::RAFT, settings: Settings::default(), cluster: None }];
        for command in [
            "quorumbench sim --protocol raft --seed 42",
            "quorumbench sim --protocol raft --seed 7 --without loss --without crash --length 12",
            "quorumbench sim x.toml --seed 3",
            "quorumbench sim --protocol raft --seed 5 --reads lease",
        ] {
            let typed = parse(command);
            let seed = typed.seed.expect("a seed");
            assert_eq!(typed.replay(seed, &typed.without, typed.length, &clusters), command);
        }
        let set = parse("quorumbench sim x.toml --seed 3 --set commands=[1,64]");
        assert_eq!(set.replay(3, &[], None, &clusters), "quorumbench sim x.toml --seed 3 --set commands='[1,64]'");
        assert_eq!((shell_word("a b.toml"), shell_word("it's")), ("'a b.toml'".into(), "\"it's\"".into()));
        let many = parse("quorumbench sim --seeds 1000 --jobs 2");
        let replay = many.replay(17, &[SimFault::Rot], Some(5), &clusters);
        assert_eq!(replay, "quorumbench sim --protocol raft --seed 17 --without rot --length 5");
    }
}
