//! Errors of a log: the file, the byte, and the expected content.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorumbench_protocols::Lsn;

/// The reason why a node cannot use its log. The node must not take part.
#[derive(Clone, Debug)]
pub struct WalError {
    /// The file or directory.
    pub file: PathBuf,
    /// The byte offset, if the error has one.
    pub at: Option<u64>,
    /// The kind of error.
    pub problem: Problem,
}

/// The kinds of errors of a log.
#[derive(Clone, Debug)]
pub enum Problem {
    /// A new log was requested where one exists.
    Occupied,
    /// There is no log.
    Missing,
    /// The log belongs to another node or run, or has another version.
    Foreign {
        /// The property that differs.
        what: &'static str,
        /// The value in the log.
        found: String,
        /// The expected value.
        expected: String,
    },
    /// Damage that no crash causes.
    Corrupt(String),
    /// Acknowledged records cannot be read.
    Lost {
        /// A description of the damage.
        damage: &'static str,
        /// The last readable record.
        ends: Lsn,
        /// The last record known to be acknowledged.
        acknowledged: Lsn,
    },
    /// The system reported an error.
    Io {
        /// The operation that failed.
        doing: String,
        /// The system's error.
        error: Arc<io::Error>,
    },
}

impl WalError {
    pub(super) fn new(file: &Path, at: Option<u64>, problem: Problem) -> Self {
        Self { file: file.to_owned(), at, problem }
    }

    pub(super) fn corrupt(file: &Path, at: u64, what: impl Into<String>) -> Self {
        Self::new(file, Some(at), Problem::Corrupt(what.into()))
    }

    /// Returns a function that wraps a system error on `file` during the operation `doing`.
    pub(super) fn io(file: &Path, doing: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::new(file, None, Problem::Io { doing: doing.into(), error: Arc::new(error) })
    }
}

impl fmt::Display for WalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file.display())?;
        if let Some(at) = self.at {
            write!(f, ", byte {at}")?;
        }
        match &self.problem {
            Problem::Occupied => write!(f, ": there is a log already; a new one needs an empty directory"),
            Problem::Missing => write!(f, ": there is no log"),
            Problem::Foreign { what, found, expected } => {
                write!(f, ": this log is of another {what}: {found}, where {expected} was expected")
            }
            Problem::Corrupt(what) => write!(f, ": {what}; no crash leaves that behind, the node must not take part"),
            Problem::Lost { damage, ends, acknowledged } => write!(
                f,
                ": {damage}; the log can be read up to record {ends}, but {acknowledged} had been acknowledged: \
                 the node must not take part"
            ),
            Problem::Io { doing, error } => write!(f, ": {doing}: {error}"),
        }
    }
}

impl From<WalError> for io::Error {
    /// Keeps the kind of a system error; other errors become `InvalidData`.
    fn from(error: WalError) -> Self {
        let kind = match &error.problem {
            Problem::Io { error, .. } => error.kind(),
            _ => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}

impl std::error::Error for WalError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.problem {
            Problem::Io { error, .. } => Some(&**error),
            _ => None,
        }
    }
}
