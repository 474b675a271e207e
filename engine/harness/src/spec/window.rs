//! The window that the program chooses: one that limits nothing.

use quorumbench_node::replica::node::LeaderBatching;

use super::key::BATCH_BYTES;
use super::names::MachineName;
use super::point::{Arrival, Batch, Point};

/// Most slots of a window.
pub(super) const MAX_SLOTS: usize = 1 << 16;

/// The batches that are not full, of which one client has so many in flight if the program chose the window. Their
/// distance adds about a hundredth to the mean time of a commit.
pub(crate) const PARTIAL_BATCHES: usize = 64;

impl Point {
    /// Chooses the window if the config leaves it open: it has room for all that the clients may have in flight.
    /// A command that is larger than `batch.bytes` travels alone.
    pub(super) fn settle_window(&mut self) {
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

    /// Returns the number of writes of the mean size that fill a batch.
    pub(crate) fn full_batch(&self) -> usize {
        (self.batch.bytes.saturating_sub(Batch::HEADER_BYTES) / self.command_bytes()).clamp(1, self.batch.commands)
    }

    /// Returns the mean bytes of a write in a batch.
    pub(crate) fn command_bytes(&self) -> usize {
        self.command_overhead() + self.payloads().mean()
    }

    /// Returns the bytes of a write in a batch, besides its value.
    pub(crate) fn command_overhead(&self) -> usize {
        let key = if self.cluster.machine == MachineName::Kv { Batch::KEY_BYTES } else { 0 };
        Batch::PREFIX_BYTES + key + if self.swaps() { size_of::<u64>() } else { 0 }
    }
}

/// Most bytes in a window, over all groups. Replicas hold them under overload.
const MAX_BYTES: usize = 512 << 20;
/// Fewest commands that a window holds over all groups, and its fewest slots. Batches of a closed loop are not always full.
const MIN_COMMANDS: usize = 2048;
const MIN_SLOTS: usize = 32;
/// Fewest slots for a chain, whose blocks come at uneven times, and take all batches that have waited.
const MIN_CHAIN_SLOTS: usize = 2048;
