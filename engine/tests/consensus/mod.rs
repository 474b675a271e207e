//! Clusters that order commands: clients, batches, logs, groups and their costs.

mod batching;
mod blocking_syncs;
mod byzantine;
mod capacity;
mod check;
mod client;
mod core_threads;
mod cores;
mod cpu;
mod durable;
mod end_to_end;
mod groups;
mod implementation_choices;
mod lag;
mod libraries;
mod members;
mod processes;
#[allow(clippy::duplicate_mod, reason = "once more, on several hosts that are all this machine")]
#[path = "processes.rs"]
mod processes_on_hosts;
#[cfg(feature = "thorough")]
mod protocol_costs;
mod reads;
mod reads_at_followers;
mod relays;
mod retransmissions;
mod shedding;
mod stages;
mod textbook;
mod virtual_time;
mod wal;
mod window;
mod workloads;
mod zero_copy;
