//! Deliveries that reach the state machine in a later turn: a snapshot that is restored in steps, the slots that come meanwhile,
//! and slots that would delay the frames of their own turn.

use std::collections::VecDeque;

use quorumbench_protocols::{Delivery, DeliveryKind, Payload, Slot};

use super::budget::TurnBudget;
use crate::load::batch::BatchHead;
use crate::load::bundle;
use crate::replica::session::Sessions;

/// Deliveries that have not reached the state machine.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The slot and the sessions of the snapshot, until it is restored. Earlier answers from them would name an older slot.
    pub(super) snapshot: Option<(Slot, Sessions)>,
    slots: VecDeque<Delivery>,
    /// Bytes of the slots that came since the last step.
    new_bytes: usize,
    /// Bytes that the present step may still apply.
    step_bytes: usize,
}

impl Backlog {
    /// Creates the backlog of a snapshot that is being restored.
    pub(super) fn of_snapshot(slot: Slot, sessions: Sessions) -> Self {
        Self { snapshot: Some((slot, sessions)), ..Self::default() }
    }

    pub(super) fn push(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        self.new_bytes += cost(body);
        self.slots.push_back(Delivery { slot, kind, body: body.clone() });
    }

    /// Begins a step. Without a budget, it may apply twice the bytes that have come since the last one, so that the backlog ends
    /// under any load.
    pub(super) fn begin_step(&mut self) {
        self.step_bytes = 2 * std::mem::take(&mut self.new_bytes) + STEP_BYTES;
    }

    /// Takes the next slot of the step. There is none before the snapshot is restored.
    pub(super) fn take_next(&mut self, budget: Option<&mut TurnBudget>) -> Option<Delivery> {
        let Delivery { body, .. } = self.slots.front()?;
        if self.snapshot.is_some() || !budget.map_or(self.step_bytes > 0, |budget| budget.pay(bundle::commands(body))) {
            return None;
        }
        self.step_bytes = self.step_bytes.saturating_sub(cost(body));
        self.slots.pop_front()
    }

    pub(super) fn last_slot(&self) -> Option<Slot> {
        self.slots.back().map(|delivery| delivery.slot)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.snapshot.is_none() && self.slots.is_empty()
    }
}

/// Returns the sessions at the front of a snapshot, and the state machine's bytes without a copy.
pub(super) fn split_sessions(body: &Payload) -> Option<(Sessions, Payload)> {
    let total = body.len();
    let mut len = total.min(MIN_SESSION_BYTES);
    loop {
        let front = body.slice(0, len).pieces().concat();
        let mut rest = &front[..];
        if let Some(sessions) = Sessions::decode(&mut rest) {
            let end = len - rest.len();
            return Some((sessions, body.slice(end, total - end)));
        }
        if len == total {
            return None;
        }
        len = total.min(2 * len);
    }
}

/// Returns the work of applying a slot, in bytes. An empty one takes some too.
fn cost(body: &Payload) -> usize {
    body.len().max(BatchHead::BYTES)
}

/// Bytes of waiting slots that a step applies.
const STEP_BYTES: usize = 512 << 10;
/// Bytes of a snapshot in which its sessions are first looked for.
const MIN_SESSION_BYTES: usize = 4 << 10;
