//! The times of sampled batches at a client.

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

use super::Window;
use crate::load::samples::{BatchId, Samples};

/// The times of a batch, on the client's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ClientTimes {
    pub commands: u32,
    /// The mean time from when its commands were due until it was first sent.
    pub lag_ns: u64,
    /// The time from then until it was answered or given up.
    pub service_ns: u64,
    /// False for reads beside the log.
    pub is_logged: bool,
    pub is_resent: bool,
}

impl Samples<ClientTimes> {
    /// Adds a batch that has ended now, if it was due in the window.
    pub(crate) fn add_within(&mut self, window: Window, now: Nanos, id: BatchId, times: ClientTimes) {
        let due = Nanos(now.0 - times.service_ns - times.lag_ns);
        self.begin(due);
        if window.contains(due) {
            self.add(now, id, times);
        }
    }
}
