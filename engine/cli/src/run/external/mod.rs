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
//!
//! The axis `"arrival": "open"` marks a point as an open loop for reports. The metric `cpu` needs a program that prints
//! only one point.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use quorumbench_analysis::compare::CRASHED;
use quorumbench_config::spec::CounterName;
use quorumbench_config::text::console::note;
use quorumbench_config::text::files::{MAX_RECORD, decode};
use quorumbench_config::text::shortened;
use quorumbench_harness::results::{
    Ending, POINT_SCHEMA, Percentiles, ReadError, StoreError, StoredRun, encode_histogram, write_manifest,
};
use quorumbench_machines::host::fingerprint::{fingerprint_hash, fingerprint_of};
use quorumbench_machines::host::instructions::{Callgrind, HardwareCounter, Instructions};
use quorumbench_machines::host::{self, CoreTimes, Interference, Root};
use quorumbench_node::measure::histogram;
use quorumbench_transports::usage::children_cpu_ns;
use serde_json::{Value as Json, json};

pub(crate) mod cli;
pub(crate) mod objects;
mod output;
pub(crate) mod printed;

use printed::PrintedPoint;

/// Reason for giving up on a program.
#[derive(Debug, thiserror::Error)]
enum ExternalError {
    /// The program did not start, or its folder could not be created.
    #[error("{0}: {1}")]
    File(PathBuf, io::Error),
    #[error("{0}: {1}")]
    Failed(PathBuf, ExitStatus),
    #[error("{0}: {1}. It must print a line for each point, such as {EXAMPLE}")]
    Output(PathBuf, String),
    #[error(transparent)]
    Unreadable(#[from] ReadError),
    #[error("interrupted")]
    Interrupted,
}

const EXAMPLE: &str = r#"{"window_ns": 1000000000, "response_ns": [211000, 187000]}"#;

/// Program that is measured repeatedly, with the run's folder for its results.
struct MeasuredProgram {
    program: PathBuf,
    folder: PathBuf,
    manifest: Json,
    lines: Vec<Json>,
    /// Number of the lines that are stored.
    stored: usize,
    /// The first error in storing. The measurement goes on, since its results can still be printed.
    store_error: Option<StoreError>,
    /// Standard output of the last run.
    output: Vec<u8>,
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
        write_manifest(&folder, &mut manifest, "running", 0)?;
        Ok(Self {
            program: program.to_owned(),
            folder,
            manifest,
            lines: Vec::new(),
            stored: 0,
            store_error: None,
            output: Vec::new(),
        })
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
        let printed = self.printed()?;
        let wrong = |why: String| ExternalError::Output(self.program.clone(), shortened(&why));
        let surroundings = Surroundings {
            interference,
            round_trips: [round_trip_before, host::core_round_trip_ns()],
            // Several points would share the CPU time in unknown parts.
            cpu_ns: (printed.len() == 1).then_some(cpu_ns),
            instructions,
        };
        let mut points = String::new();
        if self.lines.is_empty() && printed.iter().any(|point| point.may_lack_unit) {
            note(r#"note: the histogram is read as nanoseconds; name its unit, as by "histogram_unit": "us""#);
        }
        for printed in &printed {
            let line = self.point(printed, repetition, &surroundings);
            let text = format!("{line}\n");
            MAX_RECORD.check(text.len() as u64).map_err(|_| wrong("its axes are too long to be stored".into()))?;
            points += &text;
            self.lines.push(line);
        }
        if self.store_error.is_none() {
            let path = self.folder.join("points.jsonl");
            match File::options().append(true).open(&path).and_then(|mut file| file.write_all(points.as_bytes())) {
                Ok(()) => self.stored = self.lines.len(),
                Err(source) => self.store_error = Some(StoreError { path, source }),
            }
            self.write_manifest("running");
        }
        Ok(())
    }

    /// Returns all that was measured, stored or not.
    fn results(&self) -> Result<StoredRun, ReadError> {
        StoredRun::of_contents(&self.folder, self.manifest.clone(), self.lines.clone())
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
                let mut callgrind = Callgrind::new(&self.folder).and_then(Callgrind::keeping_dumps).map_err(failed)?;
                self.run(callgrind.command(program.as_os_str()), arguments, repetition, interrupted)?;
                callgrind.count(None)
            }
            CounterName::Auto | CounterName::Hardware => {
                let mut hardware = HardwareCounter::of_children().map_err(failed)?;
                self.run(Command::new(&program), arguments, repetition, interrupted)?;
                hardware.read()
            }
        };
        let commands = self.printed()?.iter().map(|point| point.responses.len()).sum();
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
        self.output = Vec::new();
        let ended = command.spawn().and_then(|child| output::wait_with_output(child, interrupted));
        let (status, output) = ended.map_err(|error| ExternalError::File(self.program.clone(), error))?;
        self.output = output;
        if interrupted.load(Ordering::Relaxed) {
            return Err(ExternalError::Interrupted);
        }
        if !status.success() {
            self.manifest[CRASHED] = status.to_string().into();
            return Err(ExternalError::Failed(self.program.clone(), status));
        }
        Ok(())
    }

    /// Returns the points of the last output.
    fn printed(&self) -> Result<Vec<PrintedPoint>, ExternalError> {
        let wrong = |why: String| ExternalError::Output(self.program.clone(), shortened(&why));
        let decoded = decode(&self.output);
        let text = objects::without_colours(decoded.as_deref().unwrap_or_else(|error| &error.lossy));
        let found = objects::find(&text).map_err(wrong)?;
        // Other output than the points is ignored, whatever its bytes.
        if let Err(error) = decoded
            && (found.is_empty() || found.iter().any(|point| point.contains(char::REPLACEMENT_CHARACTER)))
        {
            return Err(wrong(format!("in its output, {error}")));
        }
        let points = printed::points(found.into_iter()).map_err(wrong)?;
        if points.is_empty() { Err(wrong("it printed no point".into())) } else { Ok(points) }
    }

    /// Returns a line of `points.jsonl`.
    fn point(&self, printed: &PrintedPoint, repetition: usize, around: &Surroundings) -> Json {
        let PrintedPoint { ref axes, window_ns, ref responses, errors, .. } = *printed;
        let commands = responses.len() + errors;
        let none = Percentiles::default();
        let empty = encode_histogram(&histogram());
        let per_command = |ns: u64| (!responses.is_empty()).then(|| ns as f64 / responses.len() as f64);
        let mut line = json!({
            "schema": POINT_SCHEMA,
            "name": self.manifest["name"],
            "repetition": repetition,
            "world": "real",
            "seed": repetition,
            "axes": axes,
            "offered_per_s": null,
            "completed_per_s": responses.len() as f64 / (window_ns / 1e9),
            "commands": commands,
            "errors": errors,
            "shed": 0,
            "late": 0,
            "resent": 0,
            "window_ns": window_ns as u64,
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
            "warnings": [],
            "events": [],
            "core_round_trip_ns": around.round_trips,
            "histograms": {"response": encode_histogram(responses), "service": empty, "send_lag": empty},
        });
        if let Some(instructions) = &around.instructions {
            line["instructions"] = json!(instructions);
        }
        line
    }

    /// Records an error in the manifest if the program caused it, so that scripts can tell which of two builds failed,
    /// and keeps the output that led to it.
    fn blame(&mut self, error: &ExternalError) {
        let is_own = match error {
            ExternalError::File(path, _) => *path == self.program,
            ExternalError::Failed(..) | ExternalError::Output(..) => true,
            ExternalError::Unreadable(_) | ExternalError::Interrupted => false,
        };
        if is_own {
            self.manifest["error"] = error.to_string().into();
        }
        if !self.output.is_empty() {
            let _ = File::create_new(self.folder.join("output.txt")).and_then(|mut file| file.write_all(&self.output));
        }
    }

    /// Records in the manifest how the run ended.
    fn end(&mut self, ending: Ending) {
        let Some(error) = &self.store_error else { return self.write_manifest(ending.name()) };
        let mut stored = self.manifest.clone();
        stored["error"] = error.to_string().into();
        let _ = write_manifest(&self.folder, &mut stored, Ending::Failed.name(), self.stored);
        self.manifest["state"] = ending.name().into();
    }

    fn write_manifest(&mut self, state: &str) {
        if let Err(source) = write_manifest(&self.folder, &mut self.manifest, state, self.stored) {
            self.store_error.get_or_insert(StoreError { path: self.folder.join("manifest.json"), source });
        }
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
