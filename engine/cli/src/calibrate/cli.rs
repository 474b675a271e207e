//! The arguments of `quorumbench calibrate`, and the text that it prints.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use clap::Args;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Point, Spec, duration_text, rounded, size_text};
use quorumbench_config::text::console::{CommandError, exit, note, print, say, stop_on_signals};
use quorumbench_config::text::terminal::visible;
use quorumbench_harness::cluster;
use quorumbench_machines::host;

use super::disk::{DiskCosts, HELD_OUT_BYTES};
use super::fit::{Costs, NAMES, Sample, fit};
use super::runs::{self, FITTED, HELD_OUT, REPETITIONS, Shape};

/// Measures this machine's CPU and disk costs within a minute, and prints them as a table for a simulated config.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CalibrateArgs {
    /// Changes a key of the measured runs, such as the protocol, the transport or the machine
    #[arg(long = "set", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// A folder on the disk that logs will be on
    #[arg(long, value_name = "DIR", default_value = ".")]
    path: PathBuf,
    /// Prints no progress
    #[arg(long, short)]
    quiet: bool,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench calibrate --set machine=kv > cost.toml
  quorumbench calibrate --set protocol=zab --path /var/lib/logs

Run it on an idle server like those that you want to simulate, and append the table to a config such as `capacity`.

Exit codes: 0 done, 1 it failed, 2 bad usage, 5 the fitted costs do not predict the validation runs";

/// The largest relative error of a prediction with which costs are printed.
const MAX_ERROR: f64 = 0.3;
const MAX_TIME: Duration = Duration::from_secs(55);

/// The samples of one loop: of its leader, and of its followers, each by repetition.
type Loop = [Vec<Sample>; 2];

impl CalibrateArgs {
    pub(crate) fn execute(self) -> Result<u8, CommandError> {
        let specs = FITTED.iter().chain(&HELD_OUT).map(|&shape| self.spec(shape)).collect::<Result<Vec<_>, _>>()?;
        cluster::set_program("/proc/self/exe");
        let (point, interrupted) = (specs[0].points().remove(0), stop_on_signals()?);
        let deadline = Instant::now() + MAX_TIME;
        self.tell("the disk");
        let disk = if point.is_virtual() {
            DiskCosts::of_model(&point)
        } else {
            DiskCosts::of_folder(&self.path, &interrupted)
        };
        let disk = disk.map_err(|error| CommandError::failed(format!("--path {}: {error}", self.path.display())))?;
        let loops = self.measure(&specs, deadline, &interrupted)?;
        let (fitted, held_out) = loops.split_at(FITTED.len());
        let costs = fit(&fitted.concat().concat());
        let costs = fit(&typical(fitted, &costs)).map(|ns| rounded(ns.round() as u64) as f64);
        let ratios: Vec<[Option<f64>; 2]> = held_out
            .iter()
            .map(|roles| roles.each_ref().map(|role| Some(median(role, &costs)?.ratio(&costs))))
            .collect();
        let error = ratios.iter().flatten().flatten().map(|ratio| (ratio - 1.0).abs()).reduce(f64::max);
        let error = (100.0 * error.unwrap_or(1.0)).round() / 100.0;
        let table = ratios_text(&ratios);
        if error > MAX_ERROR {
            say(&format!(
                "the fitted costs are off by {:.0} % on validation runs, and at most {:.0} % is accepted; try an idle \
                 machine",
                100.0 * error,
                100.0 * MAX_ERROR
            ));
            table.lines().chain(disk_text(disk.as_ref()).lines()).for_each(note);
            return Ok(exit::INVALID);
        }
        let mut text = format!("\n{}", machine_text(&point));
        let _ =
            writeln!(text, "# Largest error of CPU time on validation runs: {:.0} %.\n{table}[cost]", 100.0 * error);
        for (name, ns) in NAMES.iter().zip(costs) {
            let _ = writeln!(text, "{name} = \"{}\"", duration_text(Duration::from_nanos(ns as u64)));
        }
        Ok(print(&(text + &disk_text(disk.as_ref()))))
    }

    fn spec(&self, shape: Shape) -> Result<Spec, CommandError> {
        let spec = shape.spec(&self.overrides).map_err(CommandError::usage)?;
        let [point] = &spec.points()[..] else {
            return Err(CommandError::usage("--set takes one value here, and no list"));
        };
        let protocol = point.cluster.protocol;
        let why = match () {
            () if !protocol.has_leader() || !protocol.info().has_one_thread => {
                "costs are fitted to a leader and its followers in this program, as under raft, multipaxos or zab"
            }
            () if !shape.is_that_of(point) => "replicas, commands, payload, arrival and outstanding are chosen for you",
            () if point.cluster.groups > 1 => "costs are measured with one consensus group",
            () if point.cluster.wait.polls() => "nodes that poll are always busy, so cluster.wait must be \"block\"",
            () => return Ok(spec),
        };
        Err(CommandError::usage(format!("--set: {why}")))
    }

    /// Runs all loops once in each repetition, so that a disturbance meets few runs of any one. The usual
    /// repetitions end early if another would pass the deadline.
    fn measure(&self, specs: &[Spec], deadline: Instant, interrupted: &AtomicBool) -> Result<Vec<Loop>, CommandError> {
        let mut loops = vec![Loop::default(); specs.len()];
        let repetitions = if specs[0].points()[0].is_virtual() { 1 } else { specs[0].run().repetitions };
        for repetition in 0..repetitions {
            let began = Instant::now();
            self.tell(&format!("the CPU, {} of {repetitions}", repetition + 1));
            for (spec, roles) in specs.iter().zip(&mut loops) {
                let samples = runs::measure(spec, repetition, interrupted).map_err(CommandError::failed)?;
                roles.iter_mut().zip(samples).for_each(|(role, sample)| role.extend(sample));
            }
            if repetitions == REPETITIONS && Instant::now() + began.elapsed() > deadline {
                break;
            }
        }
        Ok(loops)
    }

    fn tell(&self, what: &str) {
        if !self.quiet {
            note(&format!("measuring {what}"));
        }
    }
}

/// Returns the median repetition of each role in each loop.
fn typical(loops: &[Loop], costs: &Costs) -> Vec<Sample> {
    loops.iter().flatten().filter_map(|role| median(role, costs)).collect()
}

fn median(repetitions: &[Sample], costs: &Costs) -> Option<Sample> {
    let mut sorted = repetitions.to_vec();
    sorted.shared_sort_by(|a, b| a.ratio(costs).total_cmp(&b.ratio(costs)));
    sorted.get(sorted.len() / 2).copied()
}

fn machine_text(point: &Point) -> String {
    let (host, cluster) = (host::describe(), &point.cluster);
    let machine = if point.is_virtual() {
        "Simulated".into()
    } else {
        format!("Measured on {} cores of {}", host::cores(), visible(host["cpu"].as_str().unwrap_or("an unknown CPU")))
    };
    format!("# {machine}: {} over {}, with the machine {}.\n", cluster.protocol, cluster.transport, cluster.machine)
}

fn ratios_text(ratios: &[[Option<f64>; 2]]) -> String {
    let mut text = "#   replicas  commands  payload  batches  predicted over measured: leader  followers\n".to_owned();
    for (Shape { replicas, commands, payload, batches }, ratios) in HELD_OUT.iter().zip(ratios) {
        let [leader, followers] = ratios.map(|ratio| ratio.map_or_else(|| "-".into(), |ratio| format!("{ratio:.2}")));
        let _ =
            writeln!(text, "#   {replicas:8}  {commands:8}  {payload:6}B  {batches:7}  {leader:>31}  {followers:>9}");
    }
    text
}

fn disk_text(disk: Option<&DiskCosts>) -> String {
    let Some(DiskCosts { sync, bandwidth, syncs, ratio }) = disk else {
        return "# No disk: its syncs take no real time. --path names a folder on another.\n".into();
    };
    format!(
        "# The disk, from {syncs} syncs. Predicted over measured time for syncs of {}: {ratio:.2}.\n\
         sync = \"{sync}\"\ndisk_bandwidth = \"{}\"\n",
        size_text(HELD_OUT_BYTES as u64),
        bandwidth.map_or_else(|| "off".into(), size_text)
    )
}
