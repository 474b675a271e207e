//! The limits on commands in flight that the program chooses, such that they limit nothing: the window, and a closed loop's load.

use std::time::Duration;

use quorumbench_node::replica::node::LeaderBatching;
use quorumbench_protocols::Head;

use crate::spec::keys::key::{BATCH_BYTES, Draft, MAX_SLOTS};
use crate::spec::keys::{COMMAND, CORES, OUTSTANDING};
use crate::spec::settings::names::{Durability, MachineName};
use crate::spec::settings::point::{Arrival, Batch, Point};

/// The batches that are not full, of which one client has so many in flight if the program chose the window. Their
/// distance adds about a hundredth to the mean time of a commit.
pub const PARTIAL_BATCHES: usize = 64;

impl Point {
    /// Returns the load of a closed loop if the config leaves it open.
    pub fn chosen_outstanding(&self) -> Option<usize> {
        self.is_auto(&OUTSTANDING).then(|| self.max_in_flight())
    }

    /// Chooses the first load of a closed loop if the config leaves it open. Far more would only queue, and leave the CPU caches.
    ///
    /// Each core gets the largest power of two of full batches that fit into 768 KiB, but at least 32 batches. That is
    /// 4,096 commands of 16 bytes with one per batch, and 32,768 with 64 per batch.
    pub(in crate::spec) fn settle_outstanding(&mut self) {
        if self.chosen_outstanding().is_none() {
            return;
        }
        if self.cluster.protocol.is_system() {
            // A running cluster keeps the key's start value, since nothing grows there.
            if !self.is_attached() {
                self.load.arrival.set_outstanding(FIRST_SYSTEM_OUTSTANDING.max(self.load.clients));
            }
            return;
        }
        let per_batch = self.full_batch();
        let frame_bytes = Head::BYTES + Batch::HEADER_BYTES + per_batch * self.command_bytes();
        let batches = (SATURATING_BYTES / frame_bytes).max(MIN_SATURATING_BATCHES);
        let per_core = (1 << batches.ilog2()) * per_batch;
        let cores: usize = self.get(&CORES);
        let mut outstanding = (per_core * cores).min(self.max_queue(cores)).min(self.max_useful_in_flight());
        if self.is_virtual() || self.may_conflict() {
            outstanding = outstanding.min(FIRST_PROBED_OUTSTANDING);
        }
        self.load.arrival.set_outstanding(outstanding.max(self.load.clients));
    }

    /// Returns the commands that fill the window four times, or the largest one if the config leaves it open. More would only wait.
    pub(super) fn max_useful_in_flight(&self) -> usize {
        let is_set = self.batch.window > 0 && !self.has_auto_window && self.reads_apart().is_none();
        let slots = if is_set { self.batch.window } else { MAX_SLOTS };
        4 * slots * self.full_batch() * usize::from(self.cluster.groups)
    }

    /// Returns the commands that the slowest resource of a known speed handles in [`MAX_QUEUE`] and a few commits. With more, a
    /// short window would end before the first responses, and clients would resend.
    fn max_queue(&self, cores: usize) -> usize {
        let bandwidths = [self.nic(), self.network.usual.bandwidth, self.cost.disk_bandwidth];
        let seconds = bandwidths.into_iter().flatten().map(|bandwidth| self.command_bytes() as f64 / bandwidth as f64);
        let command_s = seconds.fold(self.get::<Duration>(&COMMAND).as_secs_f64() / cores as f64, f64::max);
        let time = MAX_QUEUE + 4 * (2 * self.longest_way() + self.cost.sync);
        // Without any such resource, the quotient is infinite, and the cast saturates.
        (time.as_secs_f64() / command_s) as usize
    }

    /// Chooses the window if the config leaves it open: it has room for all that the clients may have in flight.
    /// A command that is larger than `batch.bytes` travels alone.
    pub(in crate::spec) fn settle_window(&mut self) {
        let largest = Batch::HEADER_BYTES + self.command_overhead() + self.load.payload;
        self.batch.bytes = self.batch.bytes.max(largest.min(BATCH_BYTES as usize));
        if self.batch.window > 0 {
            return;
        }
        let (clients, groups) = (self.load.clients, usize::from(self.cluster.groups));
        let full_batch = self.full_batch();
        let slots_for = |commands: usize| clients * commands.div_ceil(clients * groups * full_batch);
        let needed = match self.load.arrival {
            Arrival::Closed { outstanding } => slots_for(outstanding),
            _ => slots_for(self.load.in_flight_limit) + clients * PARTIAL_BATCHES,
        };
        let needed = needed + if self.batches_at_leader() { LeaderBatching::PARTIAL_SLOTS } else { 0 };
        let most = MAX_BYTES / (groups * full_batch * self.command_bytes());
        let least = if self.cluster.protocol.is_chain() { MIN_CHAIN_SLOTS } else { MIN_SLOTS };
        let least = least.max(MIN_COMMANDS / (groups * self.batch.commands));
        self.batch.window = needed.next_power_of_two().min(most).clamp(least, MAX_SLOTS);
        self.has_auto_window = true;
    }

    /// Chooses the window again after the commands in flight have grown, if the config leaves it open.
    pub(super) fn settle_window_anew(&mut self) {
        if self.has_auto_window {
            self.batch.window = 0;
            self.settle_window();
            if self.faults().is_empty() {
                self.shorten_window();
            }
        }
    }

    fn shorten_window(&mut self) {
        let protocol = self.cluster.protocol;
        let is_bound_by_cpu = self.runs_locally() && !self.has_links() && self.storage.durability == Durability::None;
        let has_queue = protocol.has_leader() && protocol.info().uses_transports && !self.limits_load();
        // A longer backlog than the largest window might not fit into that queue.
        let fits_queue = self.max_in_flight().div_ceil(self.full_batch()) <= MAX_SLOTS && !self.batches_at_leader();
        if self.has_auto_window && is_bound_by_cpu && has_queue && fits_queue {
            let slots = MAX_CACHED_SLOTS * self.cluster.cores / usize::from(self.cluster.groups);
            self.batch.window = self.batch.window.min(slots.max(self.load.clients * PARTIAL_BATCHES));
        }
    }

    /// Returns the number of writes of the mean size that fill a batch.
    pub fn full_batch(&self) -> usize {
        (self.batch.bytes.saturating_sub(Batch::HEADER_BYTES) / self.command_bytes()).clamp(1, self.batch.commands)
    }

    /// Returns the mean bytes of a write in a batch.
    pub fn command_bytes(&self) -> usize {
        self.command_overhead() + self.payloads().mean()
    }

    /// Returns the bytes by which so many values may together exceed their mean size: three standard deviations.
    pub(in crate::spec) fn excess_bytes(&self, values: usize) -> usize {
        let payloads = self.payloads();
        // The Bhatia-Davis inequality bounds the variance of a value's size. The bound is zero if all have one size.
        let variance = payloads.mean() as f64 * (payloads.largest() - payloads.mean()) as f64;
        (3.0 * (values as f64 * variance).sqrt()) as usize
    }

    /// Returns the bytes of a write in a batch, besides its value.
    pub fn command_overhead(&self) -> usize {
        let key = if self.cluster.machine == MachineName::Kv { Batch::KEY_BYTES } else { 0 };
        Batch::PREFIX_BYTES + key + if self.swaps() { size_of::<u64>() } else { 0 }
    }
}

/// Shortens the windows of the program's choice where only CPUs delay a commit. A backlog then waits in the leader's queue, and the
/// slots in flight stay in the CPU caches. A fault may delay commits, so a config with any keeps its windows in all rows.
pub(in crate::spec) fn lay(drafts: &mut [Draft]) {
    if drafts.iter().any(|draft| !draft.point.faults().is_empty()) {
        return;
    }
    drafts.iter_mut().for_each(|draft| draft.point.shorten_window());
}

/// The commands in flight that a started system's closed loop begins with. Each may need a connection.
const FIRST_SYSTEM_OUTSTANDING: usize = 128;
/// The same for a simulation, whose probes are cheap, and for commands that conflict, of which many would hardly ever complete.
const FIRST_PROBED_OUTSTANDING: usize = 1024;
/// The slots in flight on one core beyond which throughput falls, with small commands and 1 MiB of L2 cache.
const MAX_CACHED_SLOTS: usize = 2048;
/// The most bytes of the frames that saturate one core over loopback, unless they are fewer than [`MIN_SATURATING_BATCHES`].
const SATURATING_BYTES: usize = 768 << 10;
const MIN_SATURATING_BATCHES: usize = 32;
pub(super) const MAX_QUEUE: Duration = Duration::from_millis(50);
/// Most bytes in a window, over all groups. Replicas hold them under overload.
const MAX_BYTES: usize = 512 << 20;
/// Fewest commands that a window holds over all groups, and its fewest slots. Batches of a closed loop are not always full.
const MIN_COMMANDS: usize = 2048;
const MIN_SLOTS: usize = 32;
/// Fewest slots for a chain, whose blocks come at uneven times, and take all batches that have waited.
const MIN_CHAIN_SLOTS: usize = 2048;

#[cfg(test)]
mod tests {
    use crate::spec::Spec;

    #[test]
    fn a_window_holds_a_whole_backlog_only_where_commits_wait_for_more_than_a_cpu() {
        let window = |lines: &str| {
            let config = format!("name = 'x'\nbatch.commands = 1\n{lines}");
            Spec::parse(&config, "x.toml", &[]).expect("a config").points()[0].batch.window
        };
        assert_eq!(["", "cluster.groups = 4", "batch.window = 9000"].map(window), [2048, 512, 9000]);
        for lines in [
            "cluster.transport = 'sim'",
            "storage.durability = 'fsync'",
            "network = { emulation = 'shape', delay = '1ms' }",
            "faults = [{ at = '1s', kind = 'kill' }]",
        ] {
            assert_eq!(window(lines), 65_536, "{lines}");
        }
    }

    #[test]
    fn a_load_that_is_left_open_follows_the_size_of_a_batch() {
        let outstanding = |set: &str| {
            let set: Vec<_> = ["arrival=closed", "outstanding=auto", set].map(String::from).into();
            let point = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points().remove(0);
            assert!(!point.axes().contains_key("outstanding"), "it is the program's choice");
            point.max_in_flight()
        };
        let sets = ["commands=1", "commands=64", "payload=1KiB", "payload=1MiB", "cores=3"];
        assert_eq!(sets.map(outstanding), [4096, 32_768, 32 * 63, 32, 3 * 32_768]);
    }
}
