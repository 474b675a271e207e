//! Linearizability checker: searches for an order of operations that explains every client's results.
//!
//! The object is a map of registers (put, get, delete), with every key absent at first. A history is linearizable (Herlihy &
//! Wing, TOPLAS 1990) if every operation can be assigned one moment between its invocation and its return, so that each get
//! reads what the last put or delete of its key before that moment left there. An `info` operation may take effect at any
//! moment after its invocation, or never; a `fail` operation never does.
//!
//! Linearizability is local: a history is linearizable if each key's is (Horn & Kroening, *Faster linearizability checking
//! via P-compositionality*, FORTE 2015). Keys are therefore searched one by one, with Wing & Gong's algorithm (*Testing and
//! verifying concurrent objects*, JPDC 1993) and Lowe's cache of visited states (*Testing for linearizability*, CCPE 2017).
//! The module `search` describes both, and the shortcuts that a register allows. Before any search, the module `reads` looks
//! in every key for reads that are plainly impossible: of a value that was not yet written, or that a newer one had
//! replaced.
//!
//! The search can be exponential in the number of operations that overlap on one key. [`Limits`] bounds it in steps and
//! bytes, not in seconds, so a history has the same verdict on every machine. The limits apply to each key separately, so a
//! hard key does not prevent the check of the others. With few clients per key, a search stays far below them.
//!
//! ```
//! use quorumbench_harness::check::{History, linearizability};
//!
//! let history = r#"{"client":0,"op":"put","key":"a","value":"x","invoke_ns":1,"return_ns":3,"result":"ok"}
//! {"client":1,"op":"get","key":"a","value":null,"invoke_ns":2,"return_ns":4,"result":"ok"}
//! {"client":1,"op":"get","key":"a","value":null,"invoke_ns":5,"return_ns":6,"result":"ok"}"#;
//! let verdict = linearizability::check(&History::read(history.as_bytes())?);
//! assert!(!verdict.is_linearizable(), "the second get is stale: {verdict}");
//! # Ok::<(), quorumbench_harness::check::HistoryError>(())
//! ```
//!
//! Existing libraries do not fit. `todc-utils` has no limits, does not name the operations that violate linearizability, does
//! not support pending operations, and keeps one byte per operation for every visited state.

use std::fmt;

use bytes::Bytes;

use super::history::{History, Operation, escape};

mod prepare;
mod reads;
mod search;

use prepare::Register;
use reads::ImpossibleRead;
use search::{Found, Search};

/// Limits of the search of one key, which gives up beyond them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Number of times that the search may look at an operation. One step takes some tens of nanoseconds in all.
    pub steps: u64,
    /// Memory for the visited states.
    pub memory_bytes: usize,
}

impl Default for Limits {
    /// Allows about ten seconds and a quarter of a gigabyte. A hard but common case, ten thousand operations of 16 clients
    /// on one key, takes a hundred thousand steps.
    fn default() -> Self {
        Self { steps: 300_000_000, memory_bytes: 256 << 20 }
    }
}

/// Result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some order explains all results.
    Linearizable,
    /// No order explains all results.
    Violation {
        /// The key whose operations cannot be ordered.
        key: Bytes,
        /// Last operations of the longest valid order found. For an impossible read, the newest write before it.
        before: Vec<Operation>,
        /// Value of the key after `before`.
        holds: Option<Bytes>,
        /// Operations of which one must come next, though none can.
        operations: Vec<Operation>,
    },
    /// A limit was reached first. Not a pass: treat it as a failure.
    Unknown,
}

/// Verdict of a check, with the cost of the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinearizabilityReport {
    /// Result of the check.
    pub verdict: Verdict,
    /// Distinct states that the searches visited. A state is the set of linearized operations and the register's value.
    pub states: u64,
    /// Search steps over all keys; [`Limits::steps`] bounds those of each key.
    pub steps: u64,
    /// Keys whose search gave up, if the verdict is [`Verdict::Unknown`].
    pub undecided: Vec<Undecided>,
}

/// A key whose search reached a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// Name of the key.
    pub key: Bytes,
    /// Number of its operations.
    pub operations: usize,
    /// Limits of its search.
    pub limits: Limits,
    /// Steps that its search took. At most [`Limits::steps`] if memory was the limit.
    pub steps: u64,
}

impl Verdict {
    /// Returns whether the history passed the check.
    pub fn is_linearizable(&self) -> bool {
        *self == Self::Linearizable
    }

    /// Describes a violation in one line, without the words "not linearizable:".
    pub fn detail(&self) -> String {
        self.to_string().split_whitespace().skip(2).collect::<Vec<_>>().join(" ")
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, before, holds, operations) = match self {
            Self::Linearizable => return f.write_str("linearizable"),
            Self::Unknown => {
                return f.write_str("unknown: the search of a key reached a limit, which its report names");
            }
            Self::Violation { key, before, holds, operations } => (key, before, holds, operations),
        };
        let held = holds.as_ref().map_or_else(|| "absent".into(), |value| format!("\"{}\"", escape(value)));
        writeln!(f, "not linearizable: key \"{}\". The longest order found ends with", escape(key))?;
        before.iter().try_for_each(|operation| writeln!(f, "  {operation}"))?;
        writeln!(f, "and the key is then {held}. One of these must come next, but none leads to a valid order:")?;
        operations.iter().try_for_each(|operation| writeln!(f, "  {operation}"))
    }
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, operations, limits, steps } = self;
        write!(f, "key \"{}\" ({operations} operations): the search reached its limit of ", escape(key))?;
        if *steps > limits.steps {
            write!(f, "{} steps (`Limits::steps`)", limits.steps)
        } else {
            write!(f, "{} bytes of memory (`Limits::memory_bytes`)", limits.memory_bytes)
        }
    }
}

/// Formats the verdict, with advice if it is unknown.
impl fmt::Display for LinearizabilityReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.verdict != Verdict::Unknown {
            return self.verdict.fmt(f);
        }
        writeln!(f, "unknown:")?;
        self.undecided.iter().try_for_each(|undecided| writeln!(f, "  {undecided}"))?;
        write!(f, "Raise that limit, or let fewer operations overlap on one key: fewer clients, or more keys")
    }
}

/// Checks `history` within the default limits.
pub fn check(history: &History) -> Verdict {
    check_within(history, Limits::default()).verdict
}

/// Checks `history`, each key within `limits`. A violation of one key is found even if the search of another gives up.
pub fn check_within(history: &History, limits: Limits) -> LinearizabilityReport {
    let mut report =
        LinearizabilityReport { verdict: Verdict::Linearizable, states: 0, steps: 0, undecided: Vec::new() };
    let keys = history.by_key();
    let impossible = keys.iter().find_map(|(&key, operations)| Some((key, reads::impossible_read(operations)?)));
    if let Some((key, ImpossibleRead { read, newest })) = impossible {
        report.verdict = Verdict::Violation {
            key: key.clone(),
            before: newest.cloned().into_iter().collect(),
            holds: newest.and_then(|write| write.value.clone()),
            operations: vec![read.clone()],
        };
        return report;
    }
    for (key, operations) in keys {
        let register = Register::new(&operations);
        let mut search = Search::new(&register, limits);
        let found = search.run();
        report.states += search.states();
        report.steps += search.steps();
        match found {
            Found::Order => {}
            Found::GaveUp => {
                report.verdict = Verdict::Unknown;
                let (operations, steps) = (operations.len(), search.steps());
                report.undecided.push(Undecided { key: key.clone(), operations, limits, steps });
            }
            Found::Stuck { before, blocked } => {
                let those = |items: &[usize]| items.iter().map(|&item| register.operation(item).clone()).collect();
                report.verdict = Verdict::Violation {
                    key: key.clone(),
                    holds: register.held_after(&before),
                    operations: those(&blocked),
                    before: those(&before),
                };
                report.undecided.clear();
                break;
            }
        }
    }
    report
}

#[cfg(test)]
mod tests;
