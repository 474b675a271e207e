//! The command `quorumbench sim`.

mod swim;

use std::fs::{self, File};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;

use super::fault::Fault;
use super::protocols;
use super::report::{self, Totals};
use super::runner::{self, Outcome, Print};
use super::shrink;
use super::swarm::{Cluster, ScenarioOverrides};
use crate::bundled;
use crate::check::History;
use crate::host;
use crate::spec::{Point, ProtocolName, ReadsMode};
use crate::text::console::{exit, fail};
use crate::text::terminal::{harmless, line_width, wrap};
use crate::text::thousands;

/// Checks a protocol: runs the benchmarked code in virtual time under faults, and tests every property after every
/// event.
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
    seconds: Option<u64>,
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
    without: Vec<Fault>,
    /// The read mode of the clients [default: random for each seed]
    #[arg(long, value_name = "MODE", value_parser = mode_named)]
    reads: Option<ReadsMode>,
    /// Duration of the faults, in election timeouts
    #[arg(long, value_name = "TIMEOUTS", value_parser = clap::value_parser!(u64).range(..=MAX_LENGTH))]
    length: Option<u64>,
    /// Number of threads; it does not affect the results [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Overrides a key of CONFIG. May be given several times
    #[arg(long = "set", value_name = "KEY=VALUE", requires = "config")]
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

/// A protocol with a config's cluster, or with none if each seed draws its own.
type Checked = (ProtocolName, Option<Cluster>);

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
    let known = || ProtocolName::ALL.iter().filter(|name| name.has_log()).map(|name| name.name()).collect::<Vec<_>>();
    match ProtocolName::named(name) {
        Some(ProtocolName::Swim) => Ok(ProtocolName::Swim),
        Some(floor) if floor.is_floor() => {
            Err(format!("{floor} is a floor, which survives no faults: there is nothing to check"))
        }
        Some(other) if !other.has_log() => Err(format!("{other} orders nothing: there is nothing to check")),
        Some(protocol) => Ok(protocol),
        None => Err(format!("there are: {}, {}", known().join(", "), ProtocolName::Swim)),
    }
}

fn mode_named(name: &str) -> Result<ReadsMode, String> {
    let modes = || ReadsMode::ALL.iter().map(|mode| format!("  {mode:<6} {}", mode.purpose())).collect::<Vec<_>>();
    ReadsMode::named(name).ok_or_else(|| format!("there are:\n{}", modes().join("\n")))
}

fn fault_named(name: &str) -> Result<Fault, String> {
    let names = || Fault::ALL.iter().map(|fault| format!("  {fault:<17} {}", fault.purpose())).collect::<Vec<_>>();
    Fault::named(name).ok_or_else(|| format!("there are:\n{}", names().join("\n")))
}

impl SimArgs {
    /// Runs the command, and reports the result.
    pub fn execute(self) -> ExitCode {
        let first = self.seed.unwrap_or(1);
        let count = self.seeds.unwrap_or(if self.seed.is_some() { 1 } else { SEEDS });
        if self.protocol == Some(ProtocolName::Swim) {
            return swim::execute(&self, first, count);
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
        let begun = Instant::now();
        let mut totals = Totals::default();
        let mut last = None;
        let mut progress = Progress { begun, shown: begun, on: io::stderr().is_terminal() && !self.trace };
        let until = self.seconds.and_then(|seconds| begun.checked_add(Duration::from_secs(seconds)));
        let go_on = || until.is_none_or(|until| Instant::now() < until);
        let run = |seed| run(seed, &clusters, &self.overrides(seed, &clusters), self.trace);
        runner::run_many_while(first, count, jobs, &go_on, run, &mut |outcome| {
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
        for line in totals.text().lines() {
            say(&format!("{}\n", wrap(line, width, &" ".repeat(16))));
        }
        if let Some(seconds) = self.seconds.filter(|_| totals.seeds < count) {
            say(&format!("stopped         by --seconds {seconds}: {} of {count} seeds were run\n", totals.seeds));
        }
        let rate = totals.stats.events as f64 / elapsed;
        eprintln!("no violation in {elapsed:.1} s: {} events/s on {jobs} threads", thousands(rate));
        ExitCode::SUCCESS
    }

    /// Returns the protocols and clusters through which the seeds rotate.
    fn clusters(&self) -> Result<Vec<Checked>, String> {
        let Some(path) = &self.config else {
            return Ok(vec![(self.protocol.unwrap_or(ProtocolName::ALL[0]), None)]);
        };
        let spec = bundled::load(path, &self.overrides).map_err(|error| error.to_string())?;
        self.clusters_of(&spec.points()).map_err(|why| format!("{}: {why}", path.display()))
    }

    fn clusters_of(&self, points: &[Point]) -> Result<Vec<Checked>, String> {
        if points.iter().any(Point::has_transactions) {
            return Err("the simulator runs no transactions; `quorumbench run --check` checks them".into());
        }
        if let Some(groups) = points.iter().map(|point| point.cluster.groups).find(|&groups| groups > 1) {
            let why = "groups share nothing that could break, so that one is checked";
            return Err(format!("`cluster.groups` {groups}: {why}; say `--set groups=1`"));
        }
        let mut clusters: Vec<_> = points.iter().map(|point| (point.cluster.protocol, Some(cluster(point)))).collect();
        clusters.dedup();
        if let Some(protocol) = self.protocol {
            clusters.retain(|(name, _)| *name == protocol);
        }
        if clusters.iter().all(|&(name, _)| name == ProtocolName::Swim) && self.protocol.is_none() {
            return Err("seeds draw their own groups of swim; say `--protocol swim` instead".into());
        }
        clusters.retain(|(name, _)| name.has_log());
        if clusters.is_empty() {
            let which = self.protocol.map_or_else(
                || "but floors, which survive no faults, or gossip, which orders nothing".into(),
                |name| format!("of {name}"),
            );
            return Err(format!("has no cluster {which}: there is nothing to check"));
        }
        Ok(clusters)
    }

    /// Returns an error if a protocol lacks the mode of `--reads`, which the simulator would silently replace.
    fn unreadable(&self, clusters: &[Checked]) -> Option<String> {
        let mode = self.reads.filter(|mode| mode.beside_the_log().is_some())?;
        clusters.iter().find_map(|&(protocol, _)| {
            let reads = protocols::abilities(protocol)?.reads;
            let names: Vec<_> = reads.iter().map(|mode| mode.name()).collect();
            let message = format!("--reads {mode}: {protocol} reads through the log, or: {}", names.join(", "));
            (!reads.contains(&mode)).then_some(message)
        })
    }

    fn unwritable(&self, error: &io::Error) -> ExitCode {
        let path = self.history.as_deref().unwrap_or(Path::new(""));
        fail(exit::FAILED, &format!("{}: {error}", path.display()))
    }

    fn overrides(&self, seed: u64, clusters: &[Checked]) -> ScenarioOverrides {
        ScenarioOverrides {
            cluster: pick(seed, clusters).1,
            without: self.without.clone(),
            length: self.length,
            reads: self.reads,
            ..ScenarioOverrides::default()
        }
    }

    fn report(&self, outcome: &Outcome, clusters: &[Checked]) {
        let Some(failure) = &outcome.failure else { return };
        let seed = outcome.scenario.seed;
        say(&report::failure(outcome, failure, &self.replay(seed, &self.without, self.length, clusters)));
        if !self.shrink {
            return;
        }
        let overrides = self.overrides(seed, clusters);
        let (fewer, outcome) = shrink::shrink(&overrides, outcome, &|overrides| run(seed, clusters, overrides, false));
        let needed = outcome.scenario.fault_names();
        let needed = if needed.is_empty() { "no fault at all".into() } else { needed.join(" ") };
        say(&format!("\nshrunk    it takes {needed}; it fails after {} events\n", outcome.stats.events));
        say(&format!("replay    {}\n", self.replay(seed, &fewer.without, fewer.length, clusters)));
    }

    /// Returns the command that runs this seed again.
    fn replay(&self, seed: u64, without: &[Fault], length: Option<u64>, clusters: &[Checked]) -> String {
        let mut command = vec!["quorumbench sim".to_owned()];
        command.extend(self.config.iter().map(|config| quoted(&config.display().to_string())));
        if self.config.is_none() || self.protocol.is_some() {
            command.push(format!("--protocol {}", pick(seed, clusters).0));
        }
        command.push(format!("--seed {seed}"));
        command.extend(self.overrides.iter().map(|set| format!("--set {}", quoted(set))));
        command.extend(self.reads.map(|mode| format!("--reads {mode}")));
        command.extend(without.iter().map(|fault| format!("--without {fault}")));
        command.extend(length.map(|length| format!("--length {length}")));
        command.join(" ")
    }
}

/// Quotes a word for the shell if it needs that.
fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-=,".contains(c);
    if word.chars().all(plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

fn run(seed: u64, clusters: &[Checked], overrides: &ScenarioOverrides, trace: bool) -> Outcome {
    let print = trace.then(|| Box::new(|line: &str| say(&format!("{line}\n"))) as Print);
    let (protocol, _) = pick(seed, clusters);
    protocols::run(protocol, seed, overrides, print).expect("floors are refused before")
}

fn pick(seed: u64, clusters: &[Checked]) -> Checked {
    clusters[(seed % clusters.len() as u64) as usize]
}

fn cluster(point: &Point) -> Cluster {
    Cluster {
        replicas: point.cluster.replicas,
        observers: point.cluster.observers,
        window: point.batch.window,
        commands: point.batch.commands,
        payload: point.load.payload,
        election_timeout_ns: point.cluster.election_timeout.as_nanos() as u64,
        heartbeat_ns: point.cluster.heartbeat.as_nanos() as u64,
        quorums: point.quorums(),
    }
}

/// Creates a file, and its folder.
fn create(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create(path)
}

fn write_history(file: File, history: &History) -> io::Result<()> {
    let mut file = BufWriter::new(file);
    history.write(&mut file)?;
    file.flush()
}

/// Writes to standard output. Errors are ignored, since the reader may close it at any time.
fn say(text: &str) {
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
    use super::*;
    use clap::Parser;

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
        let clusters = [(ProtocolName::Raft, None)];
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
        assert_eq!(set.replay(3, &[], None, &clusters), "quorumbench sim x.toml --seed 3 --set 'commands=[1,64]'");
        assert_eq!((quoted("a b.toml"), quoted("it's")), ("'a b.toml'".into(), r"'it'\''s'".into()));
        let many = parse("quorumbench sim --seeds 1000 --jobs 2");
        let replay = many.replay(17, &[Fault::Rot], Some(5), &clusters);
        assert_eq!(replay, "quorumbench sim --protocol raft --seed 17 --without rot --length 5");
    }
}
