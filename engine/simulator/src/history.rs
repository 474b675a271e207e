//! Linearizability check of the operations that a world's clients recorded.
//!
//! This is the only check that knows nothing of logs and slots. The others detect a wrong reply earlier, but they trust the
//! slots that replicas report; this one trusts only clients. Stale reads are left out, because no order has to explain them.

use bytes::Bytes;
use quorumbench_harness::check::history::{self, History, Op, OperationOutcome};
use quorumbench_harness::check::linearizability::{self, Limits, Verdict};

use super::checks::{Violation, property};
use super::client::{Command, SimOperation, key_byte};

/// Search limits, far above what a correct seed needs, and still only about a second.
const LIMITS: Limits = Limits { steps: 30_000_000, memory_bytes: 64 << 20 };

/// Returns the history of all client operations but stale reads, by invocation time. Unanswered ones may have taken effect.
pub(super) fn of<'a>(operations: impl Iterator<Item = &'a SimOperation>) -> History {
    let mut history: History = operations.filter(|operation| !operation.stale).map(noted).collect();
    history.sort();
    history
}

/// Checks a history key by key. A search that gives up violates a separate property.
///
/// # Errors
/// The [`Violation`], with the operations that are to blame.
pub fn judge(history: &History) -> Result<(), Violation> {
    let report = linearizability::check_within(history, LIMITS);
    let property = match report.verdict {
        Verdict::Linearizable => return Ok(()),
        Verdict::Violation { .. } => property::LINEARIZABILITY,
        Verdict::Unknown => property::UNDECIDED,
    };
    Err(Violation::new(property, report.to_string()))
}

fn noted(operation: &SimOperation) -> history::Operation {
    let (op, value) = match operation.command {
        Command::Get(found) => (Op::Get, found),
        Command::Put(value) => (Op::Put, Some(value)),
        Command::Delete => (Op::Delete, None),
    };
    history::Operation {
        client: operation.client,
        op,
        key: Bytes::copy_from_slice(&[key_byte(operation.key)]),
        value: value.map(|value| value.to_string().into()),
        invoke_ns: operation.invoked.0,
        return_ns: operation.returned.map(|at| at.0),
        result: if operation.returned.is_some() { OperationOutcome::Ok } else { OperationOutcome::Info },
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Nanos;

    use super::*;

    fn operation(command: Command, invoked: u64, returned: Option<u64>) -> SimOperation {
        let (invoked, returned) = (Nanos(invoked), returned.map(Nanos));
        SimOperation { client: 3, command, key: 1, invoked, returned, stale: false }
    }

    #[test]
    fn is_written_as_the_format_says() {
        let operations = [
            operation(Command::Get(None), 5, Some(8)),
            operation(Command::Put(7), 1, Some(9)),
            operation(Command::Delete, 12, None),
            SimOperation { stale: true, ..operation(Command::Get(None), 13, Some(14)) },
        ];
        let mut written = Vec::new();
        of(operations.iter()).write(&mut written).expect("a Vec takes everything");
        let expected = r#"{"client":3,"op":"put","key":"b","value":"7","invoke_ns":1,"return_ns":9,"result":"ok"}
{"client":3,"op":"get","key":"b","value":null,"invoke_ns":5,"return_ns":8,"result":"ok"}
{"client":3,"op":"delete","key":"b","value":null,"invoke_ns":12,"return_ns":null,"result":"info"}
"#;
        assert_eq!(String::from_utf8(written).expect("UTF-8"), expected);
    }

    #[test]
    fn a_search_that_gives_up_is_no_pass() {
        // Many concurrent puts, and then a get of a value that none of them wrote.
        let mut operations: Vec<_> = (0..40).map(|value| operation(Command::Put(value), value, Some(1000))).collect();
        operations.extend((0..40).map(|value| operation(Command::Get(Some(value)), value, Some(1000))));
        operations.push(operation(Command::Get(Some(99)), 2000, Some(2001)));
        let found = judge(&of(operations.iter())).expect_err("nobody wrote 99");
        assert!([property::LINEARIZABILITY, property::UNDECIDED].contains(&found.property));
    }
}
