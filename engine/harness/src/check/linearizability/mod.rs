//! Linearizability checker: looks for an order of operations that explains every client's results.
//!
//! The object is a map of registers (put, get, delete), with every key absent at first. A history is linearizable (Herlihy &
//! Wing, TOPLAS 1990) if every operation can be assigned one moment between its invocation and its return, so that each get
//! reads what the last put or delete of its key before that moment left there. An `info` operation may take effect at any
//! moment after its invocation, or never; a `fail` operation never does.
//!
//! Linearizability is local: a history is linearizable if each key's is (Horn & Kroening, *Faster linearizability checking
//! via P-compositionality*, FORTE 2015). Each key takes as many of these steps as it needs:
//!
//! 1. The module `zones` finds an order in n log n steps. It always does so if there is one and each value is written once.
//! 2. The module `reads` looks for a read that is plainly impossible: of a value that was not yet written, or that a newer one had
//!    replaced.
//! 3. The module `search` decides the rest, with Wing & Gong's algorithm (*Testing and verifying concurrent objects*, JPDC 1993) and
//!    Lowe's cache of visited states (*Testing for linearizability*, CCPE 2017).
//!
//! The search has choices only among values that are written several times, and can be exponential in the number of those that
//! overlap. [`Limits`] bounds it in steps and bytes, not in seconds, so a history has the same verdict on every machine. The limits
//! apply to each search separately, so a hard key does not prevent the check of the others.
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
mod zones;

use prepare::{KeyHistory, Part, Register};
use reads::ImpossibleRead;
use search::{Found, Search};
use zones::Zone;
pub use zones::{Access, have_order};

/// Limits of the search of one key, which gives up beyond them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Number of times that the search may look at an operation. One step takes some tens of nanoseconds in all.
    pub steps: u64,
    /// Memory for the visited states.
    pub memory_bytes: usize,
}

impl Default for Limits {
    /// Allows about ten seconds and a quarter of a gigabyte.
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
    let mut open = Vec::new();
    for (key, operations) in history.by_key() {
        let of_key = KeyHistory::new(&operations);
        let zones = zones::of(&of_key.accesses);
        if zones.as_ref().is_some_and(|zones| zones::conflict(zones.iter()).is_none()) {
            continue;
        }
        if let Some(ImpossibleRead { read, newest }) = reads::impossible_read(&operations) {
            report.verdict = Verdict::Violation {
                key: key.clone(),
                before: newest.cloned().into_iter().collect(),
                holds: newest.and_then(|write| write.value.clone()),
                operations: vec![read.clone()],
            };
            return report;
        }
        open.push((key, of_key, zones.expect("a read without a write is impossible")));
    }
    for (key, of_key, zones) in open {
        let (verdict, steps) = report.decide(key, &of_key, &zones, limits);
        match verdict {
            Verdict::Linearizable => {}
            Verdict::Unknown => {
                report.verdict = verdict;
                report.undecided.push(Undecided {
                    key: key.clone(),
                    operations: of_key.operations.len(),
                    limits,
                    steps,
                });
            }
            Verdict::Violation { .. } => return LinearizabilityReport { verdict, undecided: Vec::new(), ..report },
        }
    }
    report
}

impl LinearizabilityReport {
    /// Decides a key whose zones conflict. Returns the verdict, and the steps of the search that gave it.
    fn decide(&mut self, key: &Bytes, of_key: &KeyHistory<'_>, zones: &[Zone], limits: Limits) -> (Verdict, u64) {
        let mut search =
            |part_of: &dyn Fn(&Zone) -> Part| self.search(key, &Register::new(of_key, zones, part_of), limits);
        if let Some(pair) = zones::conflict(zones.iter().filter(|zone| zone.is_unique)) {
            // Two values are enough to show the violation.
            let is_blamed = |zone: &Zone| pair.iter().any(|blamed| blamed.of_value == zone.of_value);
            return search(&|zone| if is_blamed(zone) { Part::Zones } else { Part::None });
        }
        search(&|zone| if zone.is_unique { Part::Zones } else { Part::Operations })
    }

    fn search(&mut self, key: &Bytes, register: &Register<'_>, limits: Limits) -> (Verdict, u64) {
        let mut search = Search::new(register, limits);
        let those = |items: &[usize]| items.iter().map(|&item| register.operation(item).clone()).collect();
        let verdict = match search.run() {
            Found::Order => Verdict::Linearizable,
            Found::GaveUp => Verdict::Unknown,
            Found::Stuck { before, blocked } => Verdict::Violation {
                key: key.clone(),
                holds: register.held_after(&before),
                operations: those(&blocked),
                before: those(&before),
            },
        };
        self.states += search.states();
        self.steps += search.steps();
        (verdict, search.steps())
    }
}

#[cfg(test)]
mod tests;
