//! Counts that show how often the seeds reach the code for groups and for bursts.

use std::ops::AddAssign;

/// Counts over the first worlds of seeds and their variants. A burst has at least two batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Events in variants, which `Stats` leaves out.
    pub variant_events: u64,
    /// Seeds with several consensus groups.
    pub group_seeds: u64,
    /// Restarts that split a shared log.
    pub split_logs: u64,
    /// The restarts in which the log had been truncated.
    pub split_truncated_logs: u64,
    /// Seeds whose clients send bursts.
    pub burst_seeds: u64,
    /// Bursts that a client wrote in one piece.
    pub client_bursts: u64,
    /// Bursts that a leader took in `step_batches`.
    pub leader_bursts: u64,
    /// Bursts that a follower took in `step_frames`.
    pub follower_bursts: u64,
    /// Bursts of followers in a cluster with relays.
    pub relayed_bursts: u64,
    /// Bursts of leaders and followers whose records were merged.
    pub merged_bursts: u64,
    /// Turns that applied batches by counting them together.
    pub applied_bursts: u64,
}

impl AddAssign for Coverage {
    fn add_assign(&mut self, other: Self) {
        self.variant_events += other.variant_events;
        self.group_seeds += other.group_seeds;
        self.split_logs += other.split_logs;
        self.split_truncated_logs += other.split_truncated_logs;
        self.burst_seeds += other.burst_seeds;
        self.client_bursts += other.client_bursts;
        self.leader_bursts += other.leader_bursts;
        self.follower_bursts += other.follower_bursts;
        self.relayed_bursts += other.relayed_bursts;
        self.merged_bursts += other.merged_bursts;
        self.applied_bursts += other.applied_bursts;
    }
}
