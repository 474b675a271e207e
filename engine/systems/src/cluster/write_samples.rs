//! A sample of the load's acknowledged writes, which each replica is yet to return.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use quorumbench_protocols::Nanos;

#[derive(Debug)]
pub(super) struct WriteSamples {
    state: Mutex<State>,
    added: Condvar,
}

#[derive(Debug)]
struct State {
    /// The samples for each member, the oldest first.
    queues: Vec<VecDeque<Sample>>,
    sample_at: Nanos,
    /// The number of changes of the leader so far.
    elections: u64,
}

#[derive(Debug)]
struct Sample {
    key: u64,
    acknowledged_at: Nanos,
    /// The first bytes of its value, and of those that may have replaced it.
    values: Vec<u64>,
}

impl WriteSamples {
    pub(super) fn new(members: usize) -> Self {
        let queues = (0..members).map(|_| VecDeque::new()).collect();
        Self { state: Mutex::new(State { queues, sample_at: Nanos::ZERO, elections: 0 }), added: Condvar::new() }
    }

    /// Notes a write that is sent. Returns the first bytes of its value, which no other write has.
    pub(super) fn note_sent(&self, key: u64, value: &[u8]) -> Option<u64> {
        let head = head_of(value)?;
        self.state.lock().add_value(key, head);
        Some(head)
    }

    /// Notes an acknowledged write. If it is time for a sample, each of the `replicas` gets it.
    pub(super) fn note_acknowledged(
        &self,
        now: Nanos,
        key: u64,
        value: u64,
        elections: u64,
        replicas: impl FnOnce() -> Vec<usize>,
    ) {
        let mut state = self.state.lock();
        // A write that was sent before a sample may still replace it.
        state.add_value(key, value);
        if now < state.sample_at {
            return;
        }
        state.sample_at = now + SAMPLE_PAUSE_NS;
        if elections > state.elections {
            // A failover may have lost a sampled write, which no replica would ever return.
            state.elections = elections;
            state.queues.iter_mut().for_each(VecDeque::clear);
        }
        for replica in replicas() {
            let queue = &mut state.queues[replica];
            if queue.len() < MAX_SAMPLES {
                queue.push_back(Sample { key, acknowledged_at: now, values: vec![value] });
            }
        }
        self.added.notify_all();
    }

    /// Returns the key and the time of a member's oldest sample. Without any, waits a moment for one.
    pub(super) fn oldest(&self, member: usize) -> Option<(u64, Nanos)> {
        let mut state = self.state.lock();
        if state.queues[member].is_empty() {
            self.added.wait_for(&mut state, MAX_IDLE_TIME);
        }
        state.queues[member].front().map(|sample| (sample.key, sample.acknowledged_at))
    }

    /// Removes a member's oldest sample, if the member has returned its value or a later one.
    pub(super) fn take_if_seen(&self, member: usize, value: Option<&[u8]>) -> bool {
        let queue = &mut self.state.lock().queues[member];
        let is_seen = queue.front().zip(value.and_then(head_of)).is_some_and(|(it, head)| it.values.contains(&head));
        is_seen && queue.pop_front().is_some()
    }

    /// Removes all samples of a member, and returns their times.
    pub(super) fn take_all(&self, member: usize) -> Vec<Nanos> {
        self.state.lock().queues[member].drain(..).map(|sample| sample.acknowledged_at).collect()
    }
}

impl State {
    fn add_value(&mut self, key: u64, value: u64) {
        let samples = self.queues.iter_mut().flatten().filter(|sample| sample.key == key);
        samples.filter(|sample| sample.values.len() < MAX_VALUES).for_each(|sample| sample.values.push(value));
    }
}

fn head_of(value: &[u8]) -> Option<u64> {
    value.first_chunk().copied().map(u64::from_le_bytes)
}

const SAMPLE_PAUSE_NS: u64 = 100_000_000;
/// Limits on the memory and the time that a replica takes which never catches up.
const MAX_SAMPLES: usize = 300;
const MAX_VALUES: usize = 1 << 16;
const MAX_IDLE_TIME: Duration = Duration::from_millis(20);
