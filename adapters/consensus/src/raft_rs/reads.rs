//! Linearizable reads by raft-rs's read index.

use std::collections::VecDeque;

use quorumbench_protocols::{Outbox, ReadAnswer, ReadOutcome, Slot};
use raft::{RawNode, ReadState, StateRole};

use super::store::Store;

/// The reads that wait for an answer. Those of one turn share a request to the library.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The driver's identifiers, oldest first.
    ids: VecDeque<u64>,
    /// Number of reads that were answered.
    answered: u64,
    /// Number of reads that the library was asked about, or that were refused. It names the last request.
    asked: u64,
    /// The term of the requests. The library forgets them when it ends.
    term: u64,
}

impl Reads {
    pub(super) fn push(&mut self, id: u64) {
        self.ids.push_back(id);
    }

    /// Asks the library about the new reads, or refuses all if this node has not led since the last request.
    pub(super) fn ask(&mut self, node: &mut RawNode<Store>, out: &mut Outbox) {
        if self.ids.is_empty() {
            return;
        }
        let total = self.answered + self.ids.len() as u64;
        if node.raft.state != StateRole::Leader || (self.asked > self.answered && self.term != node.raft.term) {
            self.answer(total, ReadOutcome::Refused, out);
            self.asked = total;
        } else if total > self.asked && node.raft.commit_to_current_term() {
            // The library drops a request that comes before the first commit of its term.
            node.read_index(total.to_le_bytes().into());
            self.asked = total;
            self.term = node.raft.term;
        }
    }

    pub(super) fn on_state(&mut self, state: &ReadState, out: &mut Outbox) {
        if let Ok(request) = state.request_ctx[..].try_into() {
            self.answer(u64::from_le_bytes(request), ReadOutcome::At(Slot(state.index)), out);
        }
    }

    fn answer(&mut self, upto: u64, outcome: ReadOutcome, out: &mut Outbox) {
        let count = upto.saturating_sub(self.answered);
        self.answered += count;
        out.reads.extend(self.ids.drain(..count as usize).map(|id| ReadAnswer { id, outcome }));
    }
}
