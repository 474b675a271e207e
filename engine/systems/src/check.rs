//! The check of a system's history: lost writes, lost updates, stale reads, and linearizability.
//!
//! Systems do not recognize a request that is sent again, so each copy is an operation. A copy without a response may
//! take effect at any later time. Values need at least 8 bytes to be told apart.
#![expect(clippy::disallowed_methods, reason = "the check sorts all operations of a run")]

use bytes::Bytes;
use quorumbench_harness::check::linearizability::{self, Access, Verdict, have_order};
use quorumbench_harness::check::{History, Op, Operation, OperationOutcome};
use quorumbench_harness::cluster::RecordedOperation;

/// The findings about a history.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct HistoryFindings {
    /// Acknowledged writes that the last read of their key missed, although its value was older than theirs.
    pub(crate) lost_writes: Vec<RecordedOperation>,
    /// Compare-and-swaps that wrote although their key had changed, or failed although it had not.
    pub(crate) wrong_swaps: Vec<RecordedOperation>,
    /// Earlier reads that missed an acknowledged write in the same way.
    pub(crate) stale_reads: Vec<RecordedOperation>,
    /// Reads, the last ones included, that found a value.
    pub(crate) reads_of_writes: u64,
    /// The verdict on the first key that is not linearizable even without its stale reads, or else on one whose search gave up.
    pub(crate) verdict: Option<Verdict>,
}

/// Examines the operations of all clients, and the reads after them.
pub(crate) fn examine<'a>(
    history: impl IntoIterator<Item = &'a RecordedOperation>,
    last_reads: &'a [RecordedOperation],
) -> HistoryFindings {
    let mut findings = HistoryFindings::default();
    let marked = |is_last| move |operation: &'a RecordedOperation| (operation.key, operation, is_last);
    let mut all: Vec<_> = history.into_iter().map(marked(false)).chain(last_reads.iter().map(marked(true))).collect();
    all.sort_unstable_by_key(|&(key, ..)| key);
    let mut accesses = Vec::new();
    for of_key in all.chunk_by_mut(|a, b| a.0 == b.0) {
        accesses.clear();
        accesses.extend(of_key.iter().map(|(_, operation, _)| access_of(operation)));
        findings.reads_of_writes += accesses.iter().filter(|it| it.is_read && it.value.is_some()).count() as u64;
        if of_key.iter().all(|(_, operation, _)| operation.expected.is_none()) && have_order(&mut accesses) {
            continue;
        }
        of_key.sort_unstable_by_key(|(_, operation, _)| operation.sent_ns);
        let writes = KeyWrites::of(of_key.iter().map(|&(_, operation, _)| operation));
        let mut rest = History::new();
        for &(_, operation, is_last) in &*of_key {
            findings.wrong_swaps.extend(writes.refutes(operation).then_some(operation));
            match writes.missed_by(operation) {
                None => rest.push(operation_of(operation)),
                Some(since_ns) if is_last => findings.lost_writes.extend(writes.values_since(since_ns)),
                Some(_) => findings.stale_reads.push(*operation),
            }
        }
        if !matches!(findings.verdict, Some(Verdict::Violation { .. })) {
            let verdict = Some(linearizability::check(&rest)).filter(|verdict| !verdict.is_linearizable());
            findings.verdict = verdict.or(findings.verdict);
        }
    }
    findings.lost_writes.sort_unstable_by_key(|write| write.answered_ns);
    findings
}

/// The writes of one key.
struct KeyWrites<'a> {
    by_value: Vec<&'a RecordedOperation>,
    /// The times at which writes were acknowledged, in order, each with the latest sending among the writes so far.
    acknowledged: Vec<(u64, u64)>,
    /// The versions that their replies had, in order.
    versions: Vec<u64>,
}

impl<'a> KeyWrites<'a> {
    fn of(operations: impl Iterator<Item = &'a RecordedOperation>) -> Self {
        let mut by_value: Vec<_> = operations.filter(|operation| operation.is_write).collect();
        by_value.sort_unstable_by_key(|write| write.value);
        let mut acknowledged: Vec<_> =
            by_value.iter().filter_map(|write| Some((write.answered_ns?, write.sent_ns))).collect();
        acknowledged.sort_unstable();
        for index in 1..acknowledged.len() {
            acknowledged[index].1 = acknowledged[index].1.max(acknowledged[index - 1].1);
        }
        let mut versions: Vec<u64> = by_value.iter().filter_map(|write| write.version).collect();
        versions.sort_unstable();
        Self { by_value, acknowledged, versions }
    }

    /// Returns whether a compare-and-swap wrote although another write came between the version that it expected and its own, or
    /// failed although it found the expected one.
    fn refutes(&self, swap: &RecordedOperation) -> bool {
        let Some((expected, version)) = swap.expected.zip(swap.version) else { return false };
        let up_to = |last: u64| self.versions.partition_point(|&version| version <= last);
        if swap.is_write { up_to(version) != up_to(expected) + 1 } else { version == expected }
    }

    /// Returns the time by which a read's value was written, if a later write was acknowledged before the read was sent.
    fn missed_by(&self, read: &RecordedOperation) -> Option<u64> {
        let first = self.by_value.partition_point(|write| write.value < read.value);
        let copies = self.by_value[first..].iter().take_while(|write| write.value == read.value);
        // A copy whose outcome is unknown may take effect at any time.
        let ends = copies.map(|write| write.answered_ns.unwrap_or(u64::MAX));
        let written_ns = ends.chain(read.value.is_none().then_some(0)).max().filter(|_| !read.is_write)?;
        let before = self.acknowledged.partition_point(|&(answered_ns, _)| answered_ns < read.sent_ns);
        let &(_, sent_ns) = self.acknowledged[..before].last()?;
        (sent_ns > written_ns).then_some(written_ns)
    }

    /// Lists one write of each value that was sent after this time, and acknowledged.
    fn values_since(&self, since_ns: u64) -> impl Iterator<Item = RecordedOperation> {
        let is_later = move |write: &&RecordedOperation| write.sent_ns > since_ns && write.answered_ns.is_some();
        self.by_value
            .chunk_by(|a, b| a.value == b.value)
            .filter_map(move |copies| copies.iter().copied().find(is_later))
            .copied()
    }
}

fn access_of(recorded: &RecordedOperation) -> Access {
    let RecordedOperation { value, is_write, sent_ns, answered_ns, .. } = *recorded;
    Access { value, is_read: !is_write, invoke_ns: sent_ns, return_ns: answered_ns.unwrap_or(u64::MAX) }
}

pub(crate) fn operation_of(recorded: &RecordedOperation) -> Operation {
    Operation {
        client: recorded.client,
        op: if recorded.is_write { Op::Put } else { Op::Get },
        key: recorded.key.to_string().into(),
        value: recorded.value.map(|hash| Bytes::from(format!("{hash:016x}"))),
        invoke_ns: recorded.sent_ns,
        return_ns: recorded.answered_ns,
        result: if recorded.answered_ns.is_some() { OperationOutcome::Ok } else { OperationOutcome::Info },
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    fn write(value: u64, sent_ns: u64, answered_ns: Option<u64>) -> RecordedOperation {
        RecordedOperation {
            key: 1,
            is_write: true,
            value: Some(value),
            sent_ns,
            answered_ns,
            ..RecordedOperation::default()
        }
    }

    fn read(value: Option<u64>, sent_ns: u64) -> RecordedOperation {
        RecordedOperation { is_write: false, value, ..write(0, sent_ns, Some(sent_ns + 1)) }
    }

    #[test]
    fn a_write_is_lost_if_the_last_read_finds_an_older_value() {
        let history = [write(7, 1, Some(2)), write(8, 3, Some(4)), write(8, 5, Some(6)), write(9, 7, Some(8))];
        let lost = |value| examine(&history, &[read(value, 20)]).lost_writes.len();
        assert_eq!([Some(9), Some(8), Some(7), None].map(lost), [0, 1, 2, 3]);
    }

    #[test]
    fn an_update_is_lost_if_a_swap_writes_over_a_version_that_it_did_not_expect() {
        let swap = |value, expected, version| RecordedOperation {
            expected: Some(expected),
            version: Some(version),
            ..write(value, value, Some(value + 1))
        };
        let wrong = |second| examine(&[swap(2, 0, 5), second], &[]).wrong_swaps;
        assert_eq!(wrong(swap(4, 5, 9)), []);
        assert_eq!(wrong(swap(4, 0, 9)), [swap(4, 0, 9)]);
        let conflict = |expected| RecordedOperation { expected: Some(expected), version: Some(5), ..read(Some(2), 4) };
        assert_eq!([wrong(conflict(0)), wrong(conflict(5))], [vec![], vec![conflict(5)]]);
    }

    #[test]
    fn an_unanswered_copy_may_take_effect_late() {
        let history = [write(7, 1, None), write(7, 2, Some(3)), write(8, 4, Some(5))];
        let findings = examine(&history, &[read(Some(7), 20)]);
        assert_eq!(findings, HistoryFindings { reads_of_writes: 1, ..HistoryFindings::default() });
    }

    #[test]
    fn a_stale_read_hides_no_other_violation() {
        let history = [write(7, 1, Some(2)), write(8, 3, Some(4)), read(Some(7), 5), read(Some(99), 7)];
        let findings = examine(&history, &[read(Some(8), 20)]);
        assert_eq!(findings.stale_reads, [history[2]]);
        assert!(matches!(findings.verdict, Some(Verdict::Violation { .. })));
    }

    #[test]
    fn a_history_has_findings_exactly_if_it_is_not_linearizable() {
        let mut prng = Prng::new(1);
        for _ in 0..3000 {
            let operation = |_| {
                let (value, sent_ns) = (prng.below(4), 1 + prng.below(20));
                match prng.below(5) {
                    0 => write(value + 1, sent_ns, None),
                    1 | 2 => write(value + 1, sent_ns, Some(sent_ns + prng.below(5))),
                    _ => read(Some(value).filter(|&value| value > 0), sent_ns),
                }
            };
            let history: Vec<_> = (0..6).map(operation).collect();
            let findings = examine(&history, &[]);
            let verdict = linearizability::check(&history.iter().map(operation_of).collect());
            assert_eq!(
                findings.stale_reads.is_empty() && findings.verdict.is_none(),
                verdict.is_linearizable(),
                "{history:?}"
            );
        }
    }
}
