//! Measures the CPU time of a command in three nodes that share a thread, without transport or disk.
//!
//! Every message is encoded and decoded. In each turn the leader takes the answers to its last turn and new batches, and then the
//! followers take what it sent. The contestants alternate in short samples, so that a busy machine slows all alike.
//! `docs/systems/libraries.md` has the results.
//!
//! The difference between a library's `adapter` and `bare` rows is the adapter's own work, and the copy of each frame
//! with its header of 64 bytes. The built-in Raft pays for that copy too. The libraries put all entries of a turn into
//! one message, whereas the built-in Raft sends a frame for each.

mod omnipaxos;
mod openraft;
mod protocol;
mod raft_rs;

use std::time::Duration;

use bytes::Bytes;
use quorumbench_libraries::{OmniPaxos, OpenRaft, RaftRs};
use quorumbench_protocols::raft::Raft;
use rustix::time::{ClockId, clock_gettime};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The first is quorumbench's own.
const CONTESTANTS: &[Contestant] = &[
    Contestant { name: "raft", way: "built in", start: protocol::start::<Raft> },
    Contestant { name: "raft-rs", way: "as in its examples", start: raft_rs::as_in_examples },
    Contestant { name: "raft-rs", way: "bare", start: raft_rs::bare },
    Contestant { name: "raft-rs", way: "adapter", start: protocol::start::<RaftRs> },
    Contestant { name: "omnipaxos", way: "as in its examples", start: omnipaxos::as_in_examples },
    Contestant { name: "omnipaxos", way: "bare", start: omnipaxos::bare },
    Contestant { name: "omnipaxos", way: "adapter", start: protocol::start::<OmniPaxos> },
    Contestant { name: "openraft", way: "bare", start: openraft::bare },
    Contestant { name: "openraft", way: "adapter", start: protocol::start::<OpenRaft> },
];

const LOADS: [Load; 4] = [
    Load { commands: 1, batches: 1 },
    Load { commands: 1, batches: 32 },
    Load { commands: 64, batches: 1 },
    Load { commands: 64, batches: 32 },
];

struct Contestant {
    name: &'static str,
    /// The way in which it is driven. A `bare` library has its adapter's settings and calls, and its own storage.
    way: &'static str,
    /// Returns three nodes with a leader.
    start: fn() -> Box<dyn Cluster>,
}

/// Three nodes, of which the first leads.
trait Cluster {
    /// Gives each node a turn, in which the leader proposes `count` batches.
    fn turn(&mut self, batch: &Bytes, count: usize);

    /// The number of batches that each node has delivered.
    fn delivered(&self) -> [u64; 3];
}

#[derive(Clone, Copy)]
struct Load {
    /// Commands in a batch.
    commands: usize,
    /// Batches in a turn.
    batches: usize,
}

fn main() {
    let columns = LOADS.map(measure);
    println!("CPU time of all three nodes, in ns a command (median of {SAMPLES} samples)\n");
    print_row("commands a batch", LOADS.map(|load| load.commands.to_string()));
    print_row("batches a turn", LOADS.map(|load| load.batches.to_string()));
    for (at, Contestant { name, way, .. }) in CONTESTANTS.iter().enumerate() {
        print_row(&format!("{name}, {way}"), columns.each_ref().map(|column| format!("{:.1}", column[at])));
    }
    let ratio = |column: &Vec<f64>| column[0] / column[1..].iter().copied().fold(f64::INFINITY, f64::min);
    print_row("raft / lowest of any library", columns.each_ref().map(|column| format!("{:.2}", ratio(column))));
}

/// Returns each contestant's nanoseconds for a command.
fn measure(load: Load) -> Vec<f64> {
    let batch = Bytes::from(vec![7; BATCH_HEAD_BYTES + load.commands * COMMAND_BYTES]);
    let mut clusters: Vec<_> = CONTESTANTS.iter().map(|contestant| (contestant.start)()).collect();
    let mut samples = vec![Vec::new(); clusters.len()];
    for _ in 0..SAMPLES {
        for (cluster, samples) in clusters.iter_mut().zip(&mut samples) {
            let began = cpu_time();
            (0..BATCHES / load.batches).for_each(|_| cluster.turn(&batch, load.batches));
            let spent = cpu_time().saturating_sub(began);
            samples.push(spent.as_nanos() as f64 / (BATCHES * load.commands) as f64);
        }
    }
    for (cluster, Contestant { name, way, .. }) in clusters.iter().zip(CONTESTANTS) {
        let least = (SAMPLES * BATCHES - MAX_TURNS_BEHIND * load.batches) as u64;
        assert!(cluster.delivered().iter().all(|&count| count >= least), "{name}, {way} has left batches undelivered");
    }
    samples.into_iter().map(median).collect()
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("CPU time is not negative")
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}

fn print_row(label: &str, cells: [String; LOADS.len()]) {
    println!("{label:<32}{}", cells.map(|cell| format!("{cell:>10}")).concat());
}

const SAMPLES: usize = 31;
/// Batches in a sample.
const BATCHES: usize = 8192;
/// Turns by which a node's deliveries may lag.
const MAX_TURNS_BEHIND: usize = 4;
/// The bytes of a batch before its first command, as quorumbench's clients send them.
const BATCH_HEAD_BYTES: usize = 24;
/// A command of 16 bytes, and its length.
const COMMAND_BYTES: usize = 4 + 16;
