//! Measures programs of other projects like builds of this one.
//!
//! The program puts load on any system, and prints a line for each measured point: a JSON object with `window_ns`,
//! the length of the measurement, and `response_ns`, the response time of each command answered in it. `errors` counts
//! those that failed, and `axes` distinguishes several points. The lines are stored as a run, for `compare`, `history`,
//! `export` and `report`.
//!
//! ```json
//! {"axes": {"clients": 64}, "window_ns": 1000000000, "response_ns": [211000, 187000, 1940000]}
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use hdrhistogram::Histogram;
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use crate::analysis::compare::CRASHED;
use crate::host::fingerprint::{fingerprint_hash, fingerprint_of};
use crate::host::instructions::{Callgrind, HardwareCounter, Instructions};
use crate::host::{self, CoreTimes, Interference, Root};
use crate::measure::LONGEST_NS;
use crate::measure::histogram;
use crate::results::{Ending, POINT_SCHEMA, Percentiles, decode_histogram, encode_histogram, named, write_manifest};
use crate::spec::CounterName;
use crate::text::files::{MAX_OUTPUT, MAX_RECORD};
use crate::text::shortened;

pub(crate) mod cli;
mod output;

/// Line that a program prints for a point.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Report {
    /// Coordinates of the point; empty if the program has only one.
    #[serde(default)]
    axes: Map<String, Json>,
    /// Length of the measurement.
    window_ns: f64,
    /// Response time of each command.
    #[serde(default)]
    response_ns: Vec<f64>,
    /// Histogram of the response times instead: base64 of the V2-deflate form, which every `HdrHistogram` library writes.
    response_histogram: Option<String>,
    /// Commands that failed, which have no response time. Some languages print a count as `90.0`.
    #[serde(default)]
    errors: f64,
}

impl Report {
    /// Parses a line, or returns what is wrong with it. The load is a closed loop unless the axes say otherwise.
    fn parse(line: &str) -> Result<Self, String> {
        let mut report: Self = serde_json::from_str(line).map_err(|error| error.to_string())?;
        report.axes.entry("arrival").or_insert("closed".into());
        if report.window_ns < 1.0 {
            return Err(format!("window_ns is {}; {IN_NANOSECONDS}", report.window_ns));
        }
        if report.errors.fract() != 0.0 || !(0.0..=MAX_ERRORS).contains(&report.errors) {
            return Err(format!("errors is {:?}, which is no count of commands", report.errors));
        }
        if !report.response_ns.is_empty() && report.response_histogram.is_some() {
            return Err("response_ns and response_histogram both give the latencies: leave one out".into());
        }
        if let Some(wrong) = report.response_ns.iter().find(|&&ns| !(ns.is_finite() && ns >= 0.0)) {
            return Err(format!("response_ns has {wrong}"));
        }
        if 2 * report.response_ns.iter().filter(|&&ns| 0.0 < ns && ns < 1.0).count() > report.response_ns.len() {
            return Err(format!("most of response_ns is below 1; {IN_NANOSECONDS}"));
        }
        Ok(report)
    }

    fn responses(&self) -> Result<Histogram<u64>, String> {
        let mut responses = match &self.response_histogram {
            Some(text) => decode_histogram(text).ok_or("response_histogram is no histogram")?,
            None => histogram(),
        };
        self.response_ns.iter().for_each(|&ns| responses.saturating_record(ns as u64));
        if responses.len() as f64 > self.window_ns {
            return Err(format!("window_ns is {} for {} commands; {IN_NANOSECONDS}", self.window_ns, responses.len()));
        }
        if self.response_ns.iter().any(|&ns| ns > LONGEST_NS as f64) {
            return Err("response_ns has a time above an hour, the longest that is recorded".into());
        }
        let median = responses.value_at_quantile(0.5);
        if median as f64 > MAX_WINDOWS * self.window_ns {
            return Err(format!("window_ns is {} for times of {median}; {IN_NANOSECONDS}", self.window_ns));
        }
        Ok(responses)
    }
}

const IN_NANOSECONDS: &str = "times are in nanoseconds, so multiply seconds by 1e9";
/// The longest median response time, in windows. A longer one is in another unit.
const MAX_WINDOWS: f64 = 100.0;
/// Largest count that a floating-point number holds exactly, rounded down.
const MAX_ERRORS: f64 = 1e15;

/// Reason for giving up on a program.
#[derive(Debug, thiserror::Error)]
enum ExternalError {
    /// The program did not start, or its results could not be stored.
    #[error("{0}: {1}")]
    File(PathBuf, io::Error),
    #[error("{0}: {1}")]
    Failed(PathBuf, ExitStatus),
    #[error("{0}: {1}. It is to print a line for each point, such as {EXAMPLE}")]
    Output(PathBuf, String),
    #[error("interrupted")]
    Interrupted,
}

const EXAMPLE: &str = r#"{"window_ns": 1000000000, "response_ns": [211000, 187000]}"#;

/// Program that is measured repeatedly, with the run's folder for its results.
struct MeasuredProgram {
    program: PathBuf,
    folder: PathBuf,
    manifest: Json,
    lines: usize,
    /// Lines in which no command was answered.
    unanswered: usize,
}

impl MeasuredProgram {
    /// Creates the folder, and adds program, time and host to the manifest.
    fn new(program: &Path, folder: PathBuf, mut manifest: Json) -> io::Result<Self> {
        fs::create_dir_all(&folder)?;
        let mut host = host::describe();
        // The build describes quorumbench, not the program.
        host.as_object_mut().map(|host| host.remove("build"));
        manifest["schema"] = "quorumbench.manifest/1".into();
        manifest["program"] = program.display().to_string().into();
        manifest["started"] = humantime::format_rfc3339_seconds(SystemTime::now()).to_string().into();
        manifest["host"] = host;
        manifest["fingerprint"] = fingerprint_hash(&fingerprint_of(&manifest)).into();
        File::create_new(folder.join("points.jsonl"))?;
        let mut subject = Self { program: program.to_owned(), folder, manifest, lines: 0, unanswered: 0 };
        subject.write_manifest("running")?;
        Ok(subject)
    }

    /// Runs the program once, and once more if there is a counter, and stores its points.
    fn measure(
        &mut self,
        arguments: &[String],
        repetition: usize,
        counter: CounterName,
        interrupted: &AtomicBool,
    ) -> Result<(), ExternalError> {
        let instructions = self.count(arguments, repetition, counter, interrupted)?;
        let cores = host::core_ids();
        let (root, round_trip_before) = (Root::default(), host::core_round_trip_ns());
        let (times_before, cpu_before) = (CoreTimes::read(&root, &cores), children_cpu_ns());
        self.run(Command::new(&self.program), arguments, repetition, interrupted)?;
        let cpu_ns = children_cpu_ns() - cpu_before;
        let interference = CoreTimes::read(&root, &cores).since(&times_before, cpu_ns);
        let lines = self.printed()?;
        let wrong = |why: String| ExternalError::Output(self.program.clone(), shortened(&why));
        let surroundings = Surroundings {
            interference,
            round_trips: [round_trip_before, host::core_round_trip_ns()],
            // Several points would share the CPU time in unknown parts.
            cpu_ns: (lines.len() == 1).then_some(cpu_ns),
            instructions,
        };
        let mut points = String::new();
        let mut printed = BTreeSet::new();
        for line in lines {
            let report = Report::parse(&line).map_err(&wrong)?;
            let responses = report.responses().map_err(&wrong)?;
            if !printed.insert(named(&report.axes).collect::<Vec<_>>()) {
                return Err(wrong(
                    r#"two lines are of one point; tell them apart, as by "axes": {"clients": 64}"#.into(),
                ));
            }
            let point = format!("{}\n", self.point(&report, &responses, repetition, &surroundings));
            MAX_RECORD.check(point.len() as u64).map_err(|_| wrong("its axes are too long to be stored".into()))?;
            points += &point;
            self.unanswered += usize::from(responses.is_empty());
            self.lines += 1;
        }
        let path = self.folder.join("points.jsonl");
        let append = || File::options().append(true).open(&path)?.write_all(points.as_bytes());
        let stored =
            append().and_then(|()| fs::remove_file(self.output())).and_then(|()| self.write_manifest("running"));
        stored.map_err(|error| ExternalError::File(path, error))
    }

    /// Runs the program under the counter, if there is one. Returns its instructions for each command of all points.
    fn count(
        &mut self,
        arguments: &[String],
        repetition: usize,
        counter: CounterName,
        interrupted: &AtomicBool,
    ) -> Result<Option<Instructions>, ExternalError> {
        let program = self.program.clone();
        let failed = |error| ExternalError::File(program.clone(), error);
        let count = match counter {
            CounterName::Off => return Ok(None),
            CounterName::Valgrind => {
                let callgrind = Callgrind::new(&self.folder).map_err(failed)?;
                self.run(callgrind.command(program.as_os_str()), arguments, repetition, interrupted)?;
                callgrind.count(None)
            }
            CounterName::Auto | CounterName::Hardware => {
                let mut hardware = HardwareCounter::of_children().map_err(failed)?;
                self.run(Command::new(&program), arguments, repetition, interrupted)?;
                hardware.read()
            }
        };
        let mut commands = 0;
        for line in self.printed()? {
            let responses = Report::parse(&line).and_then(|report| report.responses());
            commands += responses.map_err(|why| ExternalError::Output(program.clone(), shortened(&why)))?.len();
        }
        Ok(Some(Instructions::new(counter, count.map_err(failed)?, commands)))
    }

    /// Runs a command that ends with the program, and keeps its output.
    fn run(
        &mut self,
        mut command: Command,
        arguments: &[String],
        repetition: usize,
        interrupted: &AtomicBool,
    ) -> Result<(), ExternalError> {
        command.args(arguments).env(SEED, repetition.to_string()).stdin(Stdio::null()).stdout(Stdio::piped());
        let file = File::create(self.output()).map_err(|error| ExternalError::File(self.output(), error))?;
        let status = command.spawn().and_then(|child| output::wait_and_store(child, file, interrupted));
        if status.is_err() {
            let _ = fs::remove_file(self.output());
        }
        let status = status.map_err(|error| ExternalError::File(self.program.clone(), error))?;
        if interrupted.load(Ordering::Relaxed) {
            return Err(ExternalError::Interrupted);
        }
        if !status.success() {
            self.manifest[CRASHED] = status.to_string().into();
            return Err(ExternalError::Failed(self.program.clone(), status));
        }
        Ok(())
    }

    /// Returns the lines of the last output that are points.
    fn printed(&self) -> Result<Vec<String>, ExternalError> {
        let text = MAX_OUTPUT.read(&self.output()).map_err(|error| ExternalError::File(self.output(), error))?;
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<_> = text.lines().filter(|line| line.trim_start().starts_with('{')).map(str::to_owned).collect();
        if lines.is_empty() {
            return Err(ExternalError::Output(self.program.clone(), "it printed no point".into()));
        }
        Ok(lines)
    }

    /// Returns the file with the program's last output.
    fn output(&self) -> PathBuf {
        self.folder.join("output.txt")
    }

    /// Returns a line of `points.jsonl`.
    fn point(&self, report: &Report, responses: &Histogram<u64>, repetition: usize, around: &Surroundings) -> Json {
        let errors = report.errors as u64;
        let commands = responses.len() + errors;
        let failed =
            (errors > 0).then(|| format!("unanswered: {errors} of {commands} commands failed, and have no time"));
        let none = Percentiles::default();
        let empty = encode_histogram(&histogram());
        let per_command = |ns: u64| (!responses.is_empty()).then(|| ns as f64 / responses.len() as f64);
        let mut line = json!({
            "schema": POINT_SCHEMA,
            "name": self.manifest["name"],
            "repetition": repetition,
            "world": "real",
            "seed": repetition,
            "axes": report.axes,
            "offered_per_s": null,
            "completed_per_s": responses.len() as f64 / (report.window_ns / 1e9),
            "commands": commands,
            "errors": errors,
            "shed": 0,
            "late": 0,
            "resent": 0,
            "window_ns": report.window_ns as u64,
            "response_ns": Percentiles::from(responses),
            "service_ns": none,
            "send_lag_ns": none,
            "cost": {
                "cpu_ns_per_command": around.cpu_ns.and_then(per_command),
                "replica_cpu_ns_per_command": null,
                "client_cpu_ns_per_command": null,
                "syscalls_per_command": null,
                "copied_bytes_per_command": null,
                "wire_bytes_per_command": null,
                "commands_per_slot": null,
            },
            "interference": around.interference,
            "floor": null,
            "warnings": failed.as_slice(),
            "events": [],
            "core_round_trip_ns": around.round_trips,
            "histograms": {"response": encode_histogram(responses), "service": empty, "send_lag": empty},
        });
        if let Some(instructions) = &around.instructions {
            line["instructions"] = json!(instructions);
        }
        line
    }

    /// Records in the manifest how the run ended.
    fn end(&mut self, ending: Ending) -> Result<(), ExternalError> {
        self.write_manifest(ending.name()).map_err(|error| ExternalError::File(self.folder.clone(), error))
    }

    fn write_manifest(&mut self, state: &str) -> io::Result<()> {
        write_manifest(&self.folder, &mut self.manifest, state, self.lines)
    }
}

/// Conditions under which a program ran.
struct Surroundings {
    interference: Option<Interference>,
    round_trips: [f64; 2],
    /// CPU time of the program and of the children that it waited for.
    cpu_ns: Option<u64>,
    /// Instructions of the whole program, in a run of their own.
    instructions: Option<Instructions>,
}

/// Environment variable with the number of the repetition, which is equal for both programs of a pair.
const SEED: &str = "QUORUMBENCH_SEED";

/// Returns the CPU time of all children that this process has waited for, to a hundredth of a second.
fn children_cpu_ns() -> u64 {
    const TICK_NS: u64 = 10_000_000;
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The program's name, in brackets, may contain spaces. After it, these are fields 16 and 17 (proc(5)).
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
    fields.skip(13).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>() * TICK_NS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_what_is_wrong_with_it() {
        let report = Report::parse(r#"{"axes": {"clients": 4}, "window_ns": 1000.5, "response_ns": [10, 20.5]}"#);
        assert_eq!(report.and_then(|report| report.responses()).map(|responses| responses.len()), Ok(2));
        let wrong = [
            (r#"{"response_ns": [1]}"#, "window_ns"),
            (r#"{"window_ns": 0}"#, "window_ns is 0"),
            (r#"{"window_ns": -5}"#, "window_ns is -5"),
            (r#"{"window_ns": 1, "respons_ns": [1]}"#, "respons_ns"),
            (r#"{"window_ns": 1, "response_ns": [-1]}"#, "-1"),
            (r#"{"window_ns": 1, "response_ns": [1], "response_histogram": "x"}"#, "leave one out"),
            (r#"{"window_ns": 1, "response_histogram": "x"}"#, "no histogram"),
            (r#"{"window_ns": 1, "errors": -1}"#, "errors is -1"),
            (r#"{"window_ns": 1, "errors": 0.5}"#, "no count of commands"),
            (r#"{"window_ns": 0.9, "response_ns": [0.4, 0.5]}"#, "multiply seconds"),
            (r#"{"window_ns": 1e9, "response_ns": [0.4, 0.5, 1.2]}"#, "multiply seconds"),
            (r#"{"window_ns": 2, "response_ns": [1000, 1000, 1000]}"#, "multiply seconds"),
        ];
        for (line, part) in wrong {
            let said = Report::parse(line).and_then(|report| report.responses()).expect_err(line);
            assert!(said.contains(part), "{line}: {said}");
        }
    }
}
