//! Prepares one key's operations for the zones and the search: sorts them, numbers their values, and drops those without influence.

use std::ops::Range;

use bytes::Bytes;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::zones::{Access, Zone};
use crate::check::history::{Op, Operation, OperationOutcome};

/// Effect of an operation on the register, as the search distinguishes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegisterEffect {
    /// A get, which must find its value.
    Read,
    /// A write that took effect.
    Write,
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
    pub(super) return_ns: u64,
}

/// The operations of one key that took effect or may have, in the order of their accesses.
#[derive(Debug)]
pub(super) struct KeyHistory<'a> {
    pub(super) operations: Vec<&'a Operation>,
    pub(super) accesses: Vec<Access>,
}

/// The part that a value has in a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// Each of its operations is an item.
    Operations,
    /// Each of its zones is one or two items, which leave the search no choice.
    Zones,
    /// It is left out, which adds no violation.
    None,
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

impl<'a> KeyHistory<'a> {
    pub(super) fn new(operations: &[&'a Operation]) -> Self {
        let mut numbers = FxHashMap::with_capacity_and_hasher(operations.len(), FxBuildHasher);
        let mut number = |value: &'a Bytes| {
            let next = numbers.len() as u64;
            *numbers.entry(value).or_insert(next)
        };
        let access = |&operation: &&'a Operation| {
            let return_ns = match (operation.op, operation.result) {
                (_, OperationOutcome::Fail) | (Op::Get, OperationOutcome::Info) => return None,
                (_, OperationOutcome::Info) => u64::MAX,
                (_, OperationOutcome::Ok) => operation.return_ns?,
            };
            let (value, is_read) = (operation.value.as_ref().map(&mut number), operation.op == Op::Get);
            Some((Access { value, is_read, invoke_ns: operation.invoke_ns, return_ns }, operation))
        };
        let mut both: Vec<_> = operations.iter().filter_map(access).collect();
        both.sort_unstable_by_key(|&(access, _)| access);
        let (accesses, operations) = both.into_iter().unzip();
        Self { operations, accesses }
    }

    /// Lists an item for each operation of one value that can change the verdict.
    fn items_of(&self, of_value: Range<usize>) -> impl Iterator<Item = Item> {
        let last = self.accesses[of_value.end - 1];
        let value = if last.value.is_none() { ABSENT } else { of_value.start as u32 + 1 };
        of_value.filter_map(move |operation| {
            let Access { is_read, invoke_ns, return_ns, .. } = self.accesses[operation];
            let kind = match (is_read, return_ns == u64::MAX, last.is_read) {
                (true, ..) => RegisterEffect::Read,
                (false, true, true) => RegisterEffect::MaybeWrite,
                (false, true, false) => return None,
                (false, false, _) => RegisterEffect::Write,
            };
            Some(Item { kind, value, operation, invoke_ns, return_ns })
        })
    }
}

/// Returns items that come before and after the same operations as a zone. Their value is that of no other zone.
fn items_like(zone: &Zone, write: usize) -> [Option<Item>; 2] {
    let [first_return_ns, last_invoke_ns] = [zone.first_return_ns, zone.last_invoke_ns].map(Option::unwrap_or_default);
    let item =
        |kind, operation, invoke_ns, return_ns| Item { kind, value: write as u32 + 1, operation, invoke_ns, return_ns };
    if last_invoke_ns <= first_return_ns {
        let silent = item(RegisterEffect::Write, write, last_invoke_ns, first_return_ns);
        return [(first_return_ns < u64::MAX).then_some(silent), None];
    }
    [
        Some(item(RegisterEffect::Write, write, first_return_ns, first_return_ns)),
        Some(item(RegisterEffect::Read, zone.last, last_invoke_ns, last_invoke_ns)),
    ]
}

impl<'a> Register<'a> {
    pub(super) fn new(key: &'a KeyHistory<'a>, zones: &[Zone], part_of: &dyn Fn(&Zone) -> Part) -> Self {
        let mut items = Vec::new();
        for alike in zones.chunk_by(|a, b| a.of_value == b.of_value) {
            match (part_of(&alike[0]), alike[0].write) {
                (Part::None, _) => {}
                // The first absence has no write.
                (Part::Operations, _) | (_, None) => items.extend(key.items_of(alike[0].of_value.clone())),
                (Part::Zones, Some(first)) => {
                    items.extend(alike.iter().zip(first..).flat_map(|(zone, write)| items_like(zone, write)).flatten());
                }
            }
        }
        items.sort_by_key(|item| (item.kind == RegisterEffect::MaybeWrite, item.invoke_ns, item.return_ns));
        let required = items.iter().filter(|item| item.kind != RegisterEffect::MaybeWrite).count();
        let events = events(&items, required);
        Self { operations: &key.operations, items, required, events }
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
