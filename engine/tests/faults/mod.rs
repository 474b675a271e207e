//! Injected faults, and what is measured after them.

mod disturbances;
mod links_and_load;
mod network_partitions;
mod outages;
mod real_time;
mod recovery;
mod rolling_restarts;
mod virtual_time;
