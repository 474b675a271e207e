//! Commands that a replica had logged without committing them, and how many of them a later leader replaced.

use std::collections::VecDeque;

use quorumbench_protocols::{DeliveryKind, Payload, Slot};
use serde::{Deserialize, Serialize};

use crate::load::batch::BatchHead;
use crate::load::bundle;

/// Follows the uncommitted batches of one moment until their slots are delivered.
#[derive(Debug, Default)]
pub struct UncommittedTail {
    batches: VecDeque<(Slot, BatchHead)>,
    pub counts: Rollback,
}

/// Numbers of commands in an [`UncommittedTail`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollback {
    pub uncommitted: u64,
    /// Commands whose slots were delivered with other contents, or in a snapshot.
    pub rolled_back: u64,
}

impl UncommittedTail {
    pub fn new(slots: &[(Slot, Payload)]) -> Self {
        let batches: VecDeque<_> =
            slots.iter().flat_map(|(slot, body)| bundle::batches(body).map(|(head, _)| (*slot, head))).collect();
        let uncommitted = batches.iter().map(|(_, head)| u64::from(head.commands)).sum();
        Self { batches, counts: Rollback { uncommitted, rolled_back: 0 } }
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    #[inline]
    pub(super) fn on_delivery(&mut self, delivered: Slot, kind: DeliveryKind, body: &Payload) {
        if !self.batches.is_empty() {
            self.settle(delivered, kind, body);
        }
    }

    #[cold]
    fn settle(&mut self, delivered: Slot, kind: DeliveryKind, body: &Payload) {
        let mut heads = bundle::batches(body).map(|(head, _)| head);
        while let Some(&(_, head)) = self.batches.front().filter(|(slot, _)| *slot <= delivered) {
            self.batches.pop_front();
            if kind != DeliveryKind::Batch || heads.next() != Some(head) {
                self.counts.rolled_back += u64::from(head.commands);
            }
        }
    }
}
