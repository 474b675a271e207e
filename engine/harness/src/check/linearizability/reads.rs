//! Reads that no order can explain, proved without a search.
//!
//! A write has *ended* once it was answered. If no other write could have left its value, it has also ended once that value
//! was read. A write comes before every operation that was invoked after it ended. So a read is impossible in two cases:
//!
//! - No write of its value had begun when the read returned.
//! - Each write of its value ended before another write began, and that one ended before the read was invoked.
//!
//! A history without such reads may still have no valid order: only the search can tell.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::check::history::{Op, Operation, OperationOutcome};

/// A read that no order explains.
#[derive(Debug)]
pub(super) struct ImpossibleRead<'a> {
    pub(super) read: &'a Operation,
    /// Newest write that precedes the read in every order.
    pub(super) newest: Option<&'a Operation>,
}

/// A write that took effect, or may have.
#[derive(Clone, Copy, Debug)]
struct Write<'a> {
    operation: &'a Operation,
    /// Time at which the write had ended; [`u64::MAX`] if it may still take effect.
    ended_ns: u64,
}

/// Returns the first impossible read of one key, by return time.
pub(super) fn impossible_read<'a>(operations: &[&'a Operation]) -> Option<ImpossibleRead<'a>> {
    let mut reads = Vec::new();
    let mut writes: BTreeMap<Option<&Bytes>, Vec<Write<'a>>> = BTreeMap::new();
    for &operation in operations {
        match (operation.op, operation.result) {
            (_, OperationOutcome::Fail) | (Op::Get, OperationOutcome::Info) => {}
            (Op::Get, OperationOutcome::Ok) => reads.push(operation),
            (Op::Put | Op::Delete, result) => {
                let ended_ns = operation.return_ns.filter(|_| result == OperationOutcome::Ok).unwrap_or(u64::MAX);
                writes.entry(operation.value.as_ref()).or_default().push(Write { operation, ended_ns });
            }
        }
    }
    reads.sort_by_key(|read| read.return_ns);
    for read in reads.iter().filter(|read| read.value.is_some()) {
        if let Some([only]) = writes.get_mut(&read.value.as_ref()).map(Vec::as_mut_slice) {
            only.ended_ns = only.ended_ns.min(read.return_ns.unwrap_or(u64::MAX));
        }
    }
    let newest = newest_by_end(writes.values().flatten().copied().collect());
    writes.values_mut().for_each(|writes| sort_by_invocation(writes));
    reads.into_iter().find_map(|read| {
        let ended = newest.partition_point(|write| write.ended_ns < read.invoke_ns);
        let newest = newest[..ended].last().map(|write| write.operation);
        let sources = writes.get(&read.value.as_ref()).map_or(&[][..], Vec::as_slice);
        let begun = sources.partition_point(|write| Some(write.operation.invoke_ns) <= read.return_ns);
        let explained = match (newest, sources[..begun].last()) {
            // The key is absent at first.
            (None, source) => source.is_some() || read.value.is_none(),
            (Some(newest), Some(source)) => source.ended_ns >= newest.invoke_ns,
            (Some(_), None) => false,
        };
        (!explained).then_some(ImpossibleRead { read, newest })
    })
}

/// Sorts writes by their end, and replaces each operation by the latest invoked one so far.
fn newest_by_end(mut writes: Vec<Write<'_>>) -> Vec<Write<'_>> {
    writes.sort_by_key(|write| write.ended_ns);
    for at in 1..writes.len() {
        if writes[at - 1].operation.invoke_ns > writes[at].operation.invoke_ns {
            writes[at].operation = writes[at - 1].operation;
        }
    }
    writes
}

/// Sorts writes by invocation, and replaces each one's end by the latest among those up to it.
fn sort_by_invocation(writes: &mut [Write<'_>]) {
    writes.sort_by_key(|write| write.operation.invoke_ns);
    for at in 1..writes.len() {
        writes[at].ended_ns = writes[at].ended_ns.max(writes[at - 1].ended_ns);
    }
}
