//! The verdict of a command: passed, failed or undecided. It alone decides the exit codes above 2, and only a pass exits with 0.

use std::fmt;

use clap::ValueEnum;
use quorumbench_config::text::console::exit;
use serde::{Serialize, Serializer};
use serde_json::Value as Json;

/// The verdict of `run`, `measure`, `compare`, `history` or `tune`, with the reason unless it is a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    #[default]
    Passed,
    /// There is no evidence: a check gave up or had nothing to verify, or a comparison could not have seen a doubling.
    Undecided(String),
    Failed(Failure, String),
}

/// The kinds of failure, the slightest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    Regression,
    SloMissed,
    /// The run was interrupted, or could not measure or store a point.
    Incomplete,
    /// A safety property was violated, no command completed, or the load generator limited a search.
    Invalid,
}

/// The mildest result of a single metric that keeps a comparison from passing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    #[default]
    Worse,
    Inconclusive,
}

/// The factor by which a metric must be known not to have got worse. A smaller margin would make gates unusable on shared
/// runners, whose noise hides changes of some tens of percent.
pub(crate) const DOUBLING: f64 = 2.0;

impl Verdict {
    pub fn undecided(reason: impl Into<String>) -> Self {
        Self::Undecided(reason.into())
    }

    pub fn failed(failure: Failure, reason: impl Into<String>) -> Self {
        Self::Failed(failure, reason.into())
    }

    /// Returns the graver of two verdicts, or the first if they are equally grave.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let gravity = |verdict: &Self| (verdict.failure(), *verdict != Self::Passed);
        if gravity(&other) > gravity(&self) { other } else { self }
    }

    /// Names the run that the reason is about, such as `the base build`.
    #[must_use]
    pub fn of(self, subject: &str) -> Self {
        match self {
            Self::Passed => self,
            Self::Undecided(reason) => Self::Undecided(format!("in {subject}, {reason}")),
            Self::Failed(failure, reason) => Self::Failed(failure, format!("in {subject}, {reason}")),
        }
    }

    /// Fails a verdict that did not reach standard output. `printed` is the exit code of printing it.
    #[must_use]
    pub fn and_printed(self, printed: u8) -> Self {
        if printed == 0 { self } else { self.and(Self::failed(Failure::Incomplete, "the result was not printed")) }
    }

    pub const fn failure(&self) -> Option<Failure> {
        match self {
            Self::Failed(failure, _) => Some(*failure),
            Self::Passed | Self::Undecided(_) => None,
        }
    }

    pub const fn name(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Undecided(_) => "undecided",
            Self::Failed(..) => "failed",
        }
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Passed => None,
            Self::Undecided(reason) | Self::Failed(_, reason) => Some(reason),
        }
    }

    /// Sets the fields `verdict` and `reason`, which every command's `--json` has.
    pub fn add_to(&self, document: &mut Json) {
        document["verdict"] = self.name().into();
        document["reason"] = self.reason().into();
    }

    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Undecided(_) => exit::UNDECIDED,
            Self::Failed(Failure::Regression, _) => exit::REGRESSION,
            Self::Failed(Failure::SloMissed, _) => exit::SLO_MISSED,
            Self::Failed(Failure::Incomplete, _) => exit::FAILED,
            Self::Failed(Failure::Invalid, _) => exit::INVALID,
        }
    }
}

impl FromIterator<Self> for Verdict {
    fn from_iter<I: IntoIterator<Item = Self>>(verdicts: I) -> Self {
        verdicts.into_iter().fold(Self::Passed, Self::and)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason() {
            Some(reason) => write!(f, "{}: {reason}", self.name()),
            None => f.write_str(self.name()),
        }
    }
}

impl Serialize for Verdict {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = Json::Null;
        self.add_to(&mut fields);
        fields.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gravest_verdict_decides_in_any_order() {
        let failures = [Failure::Regression, Failure::SloMissed, Failure::Incomplete, Failure::Invalid];
        let mut by_gravity = vec![Verdict::Passed, Verdict::undecided("")];
        by_gravity.extend(failures.map(|failure| Verdict::failed(failure, "")));
        assert_eq!(by_gravity.iter().map(Verdict::exit_code).collect::<Vec<_>>(), [0, 6, 3, 4, 1, 5]);
        for (at, graver) in by_gravity.iter().enumerate() {
            for milder in &by_gravity[..at] {
                assert_eq!(milder.clone().and(graver.clone()), *graver);
                assert_eq!(graver.clone().and(milder.clone()), *graver);
            }
        }
    }
}
