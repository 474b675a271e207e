//! Results of one run of one point.

use std::time::SystemTime;

use hdrhistogram::Histogram;

use super::event::Event;
use super::faults::FaultReport;
use super::node_report::{Memory, Usage};
use super::packets::PacketsReport;
use crate::host::Interference;
use crate::measure::{Recording, Staleness};
use crate::replica::node::NodeStats;

/// Results of one run of one point.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Merged recordings of all clients.
    pub recording: Recording,
    /// Resources that all replicas used in the window.
    pub replicas: Usage,
    /// Resources that all clients used in the window.
    pub clients: Usage,
    /// CPU time that all participating processes used in the window, whichever thread used it. The last moments of a killed
    /// process are missing.
    pub process_cpu_ns: u64,
    /// Time that other processes took on the cores in the window; `None` in virtual time, and where the kernel does not say.
    pub interference: Option<Interference>,
    /// Peak memory of the nodes' processes.
    pub memory: Memory,
    /// Statistics in the window of the replica that delivered most commands.
    pub busiest: NodeStats,
    /// Statistics of all replicas in the window, added up.
    pub together: NodeStats,
    /// Statistics of each replica from its start to the end of the point.
    pub totals: Vec<NodeStats>,
    /// Consensus groups that each replica led when the window opened, and when it closed; 0 while it was down.
    pub groups_led: Vec<[u32; 2]>,
    /// Durations of all log writes to disk in the window; empty without any.
    pub log_writes: Histogram<u64>,
    /// Lateness of frames or packets that emulated links released, in nanoseconds: of each frame in the whole point, or of
    /// each packet in the window. Empty without emulation.
    pub lateness: Histogram<u64>,
    /// Staleness of replicas that merge; `None` for other protocols.
    pub staleness: Option<Staleness>,
    /// Statistics of emulated links that carry real packets; `None` without any.
    pub packets: Option<PacketsReport>,
    /// Events, in order of time.
    pub events: Vec<Event>,
    /// Effects of each fault, in the order in which the faults were given.
    pub faults: Vec<FaultReport>,
    /// Number of cores that the threads shared.
    pub cores: usize,
    /// Length of the window.
    pub window_ns: u64,
    /// Time when the window closed; in virtual time, when it was computed.
    pub window_closed: SystemTime,
}

impl Outcome {
    /// Returns the longest wait of a client's thread for a core, as a share of the window.
    pub fn client_core_wait(&self) -> Option<f64> {
        self.clients.core_wait_ns.map(|waited_ns| waited_ns as f64 / self.window_ns as f64)
    }
}
