//! Prepares one key's operations for the search: sorts them, numbers their values, and drops those without influence.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::check::history::{Op, Operation, OperationOutcome};

/// Effect of an operation on the register, as the search distinguishes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegisterEffect {
    /// A get, which must find its value.
    Read,
    /// A write of a value that some get read.
    Write,
    /// A write of a value that no get read.
    SilentWrite,
    /// A write that may not have taken effect, of a value that some get read.
    MaybeWrite,
}

/// An operation that the search has to place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    pub(super) kind: RegisterEffect,
    /// Number of the value; equal values have the same one.
    pub(super) value: u32,
    /// Index into the key's operations.
    operation: usize,
    invoke_ns: u64,
    return_ns: u64,
}

/// A key's history, prepared for the search.
#[derive(Debug)]
pub(super) struct Register<'a> {
    operations: &'a [&'a Operation],
    /// Items by invocation time: first the required ones, then those that may not have taken effect.
    pub(super) items: Vec<Item>,
    /// Number of items that certainly took effect.
    pub(super) required: usize,
    /// Invocations and returns in time order. Each is an item's index, and true for a return.
    pub(super) events: Vec<(usize, bool)>,
}

/// Number of the initial value: an absent key.
pub(super) const ABSENT: u32 = 0;

impl<'a> Register<'a> {
    pub(super) fn new(operations: &'a [&'a Operation]) -> Self {
        let mut numbers = BTreeMap::from([(None, ABSENT)]);
        let mut number = |value: &'a Option<Bytes>| {
            let next = numbers.len() as u32;
            *numbers.entry(value.as_ref()).or_insert(next)
        };
        let values: Vec<u32> = operations.iter().map(|each| number(&each.value)).collect();
        let was_read = |each: &&Operation| each.op == Op::Get && each.result == OperationOutcome::Ok;
        let read: BTreeSet<u32> =
            operations.iter().zip(&values).filter(|(each, _)| was_read(each)).map(|(_, &value)| value).collect();
        let item = |(operation, (each, &value)): (usize, (&&Operation, &u32))| {
            let kind = match (each.op, each.result) {
                (_, OperationOutcome::Fail) | (Op::Get, OperationOutcome::Info) => None,
                (Op::Get, OperationOutcome::Ok) => Some(RegisterEffect::Read),
                // Without a read of its value, a write that may not have taken effect cannot change the verdict.
                (_, OperationOutcome::Info) => read.contains(&value).then_some(RegisterEffect::MaybeWrite),
                (_, OperationOutcome::Ok) if read.contains(&value) => Some(RegisterEffect::Write),
                (_, OperationOutcome::Ok) => Some(RegisterEffect::SilentWrite),
            };
            let return_ns = each.return_ns.filter(|_| each.result == OperationOutcome::Ok).unwrap_or(u64::MAX);
            kind.map(|kind| Item { kind, value, operation, invoke_ns: each.invoke_ns, return_ns })
        };
        let mut items: Vec<Item> = operations.iter().zip(&values).enumerate().filter_map(item).collect();
        items.sort_by_key(|item| (item.kind == RegisterEffect::MaybeWrite, item.invoke_ns, item.return_ns));
        let required = items.iter().filter(|item| item.kind != RegisterEffect::MaybeWrite).count();
        let events = events(&items, required);
        Self { operations, items, required, events }
    }

    /// Returns the operation of an item.
    pub(super) fn operation(&self, item: usize) -> &Operation {
        self.operations[self.items[item].operation]
    }

    /// Returns the register's value after `order`.
    pub(super) fn held_after(&self, order: &[usize]) -> Option<Bytes> {
        order.last().and_then(|&last| self.operation(last).value.clone())
    }
}

/// Sorts invocations and returns by time. At the same time invocations come first, so operations that touch count as
/// overlapping.
fn events(items: &[Item], required: usize) -> Vec<(usize, bool)> {
    let invocations = items.iter().enumerate().map(|(item, each)| (each.invoke_ns, false, item));
    let returns = items[..required].iter().enumerate().map(|(item, each)| (each.return_ns, true, item));
    let mut events: Vec<_> = invocations.chain(returns).collect();
    events.sort_unstable();
    events.into_iter().map(|(_, returns, item)| (item, returns)).collect()
}
