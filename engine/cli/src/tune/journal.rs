//! Journal of the runs of a search, from which an interrupted search resumes.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use quorumbench_config::text::files::{MAX_RECORD, decode, open_regular};
use serde::{Deserialize, Serialize};

use super::slo::SloVerdict;
use super::{Bench, Observation, Slo, TuneTrial};

/// A line of `steps.jsonl`: one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// Number of the step, from 0.
    pub step: usize,
    /// Trial that was measured.
    #[serde(flatten)]
    pub trial: TuneTrial,
    /// Verdict on the result.
    #[serde(flatten)]
    pub verdict: SloVerdict,
    /// Result of the run.
    pub seen: Observation,
    /// Folder of the run, relative to that of the search.
    pub run: String,
}

impl Step {
    pub(super) fn new(step: usize, trial: &TuneTrial, seen: &Observation, slo: &Slo) -> Self {
        Self { step, trial: trial.clone(), verdict: slo.verdict(seen), seen: seen.clone(), run: run_folder(step) }
    }
}

/// Returns the folder of a step's run, relative to that of the search.
pub(super) fn run_folder(step: usize) -> String {
    format!("runs/{step:04}")
}

/// Reads the finished steps of a journal, which a search may still be writing.
pub(super) fn read_steps(path: &Path) -> io::Result<Vec<Step>> {
    let lines: Vec<Vec<u8>> = MAX_RECORD.lines(open_regular(path)?).collect::<Result<_, _>>()?;
    lines.iter().filter(|line| line.ends_with(b"\n")).map(|line| parse(line)).collect()
}

fn parse(line: &[u8]) -> io::Result<Step> {
    Ok(serde_json::from_str(&decode(line)?)?)
}

/// A bench that records its results. After an interruption, trials that it has already measured are answered from the
/// record, in whatever order the search asks for them. Each step answers once, so a repeated trial is a run of its own.
#[derive(Debug)]
pub struct Journal<'a, B> {
    bench: B,
    slo: &'a Slo,
    path: PathBuf,
    file: File,
    steps: Vec<Step>,
    /// Indices of the steps that the search has not asked for.
    unasked: Vec<usize>,
    /// Indices of the others, in the order of the search.
    asked: Vec<usize>,
}

/// Error that stops a search.
#[derive(Debug)]
#[allow(missing_docs)]
pub enum JournalError<E> {
    /// Error of the bench that measures.
    Bench(E),
    /// The journal could not be read or written.
    File { path: PathBuf, source: io::Error },
    /// A line is no step, or has the number of another. Lines count from 1.
    Damaged { path: PathBuf, line: usize },
}

impl<E: std::fmt::Display> std::fmt::Display for JournalError<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Bench(error) => error.fmt(f),
            Self::File { path, source } => write!(f, "{}: {source}", path.display()),
            Self::Damaged { path, line } => write!(
                f,
                "{}:{line}: this line is not a step of this search, so the search cannot resume: was it edited? Begin \
                 a new search",
                path.display()
            ),
        }
    }
}

impl<E: std::fmt::Debug + std::fmt::Display> std::error::Error for JournalError<E> {}

impl<'a, B: Bench> Journal<'a, B> {
    /// Opens the journal at `path`, or creates an empty one.
    ///
    /// # Errors
    /// Fails if the file cannot be read or written, or is not a journal.
    pub fn open(path: &Path, slo: &'a Slo, bench: B) -> Result<Self, JournalError<B::Error>> {
        let failed = |source| JournalError::File { path: path.to_owned(), source };
        let file = OpenOptions::new().create(true).read(true).append(true).open(path).map_err(failed)?;
        let mut steps = Vec::new();
        let mut whole = 0;
        for (index, line) in MAX_RECORD.lines(&file).enumerate() {
            let line = line.map_err(failed)?;
            // An unfinished last line is dropped, because its result was never used.
            if !line.ends_with(b"\n") {
                break;
            }
            let step = parse(&line).ok().filter(|step| step.step == index);
            steps.push(step.ok_or_else(|| JournalError::Damaged { path: path.to_owned(), line: index + 1 })?);
            whole += line.len() as u64;
        }
        file.set_len(whole).map_err(failed)?;
        let unasked = (0..steps.len()).collect();
        Ok(Self { bench, slo, path: path.to_owned(), file, steps, unasked, asked: Vec::new() })
    }

    /// Returns the steps so far.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the steps that the search has asked for. Others stay in the file, but are no evidence for its outcome.
    pub fn asked_steps(&self) -> Vec<Step> {
        self.asked.iter().map(|&index| self.steps[index].clone()).collect()
    }

    /// Returns the bench that measures new trials.
    pub fn bench(&mut self) -> &mut B {
        &mut self.bench
    }

    fn keep(&mut self, step: &Step) -> io::Result<()> {
        let mut line = serde_json::to_vec(step)?;
        line.push(b'\n');
        MAX_RECORD.admit(&line)?;
        self.file.write_all(&line)?;
        self.file.sync_data()
    }
}

impl<B: Bench> Bench for Journal<'_, B> {
    type Error = JournalError<B::Error>;

    fn measure(&mut self, trial: &TuneTrial) -> Result<Observation, Self::Error> {
        if let Some(place) = self.unasked.iter().position(|&index| self.steps[index].trial == *trial) {
            let index = self.unasked.remove(place);
            self.asked.push(index);
            return Ok(self.steps[index].seen.clone());
        }
        let index = self.steps.len();
        let seen = self.bench.measure(trial).map_err(JournalError::Bench)?;
        let step = Step::new(index, trial, &seen, self.slo);
        self.keep(&step).map_err(|source| JournalError::File { path: self.path.clone(), source })?;
        self.steps.push(step);
        self.asked.push(index);
        Ok(seen)
    }
}
