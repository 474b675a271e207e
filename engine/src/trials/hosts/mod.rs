//! Trials on real transports: each host is one thread with one transport endpoint and many nodes.
//!
//! Node i lives on host i mod `cluster.hosts`. Frames to nodes of other hosts go over the transport, in the host's name;
//! frames within a host are handed over in memory and counted apart. The conductor starts one trial after the other: each
//! host creates new nodes with new randomness, and their first cycle begins at one time of the shared clock. Emulated links
//! run between nodes, wherever these live: a frame is held before it goes either way. The family, which is [`Hosted`],
//! provides the nodes, and decides when a trial is over.

mod event_loop;
mod greeting;
mod stage;
#[cfg(test)]
pub(crate) mod tests;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use hdrhistogram::Histogram;
use quorumbench_protocols::Prng;
use quorumbench_transports::Clock;

use crate::cluster::control::Control;
use crate::cluster::endpoint::{self, NodeEndpoint};
use crate::cluster::{DriveError, PATIENCE, loops, tcp_congestion};
use crate::host::process_cpu_ns;
use crate::host::{CoreTimes, Root, core_ids};
use crate::measure::histogram;
use crate::packets::Network;
use crate::process::ports::ReservedPort;
use crate::results::{NodeLinks, Percentiles, Real, Spread, encode_histogram};
use crate::spec::{Emulation, Point};
use crate::trials::links::Passed;

pub(crate) use event_loop::Handler;
pub(crate) use greeting::{GREETING, answer as answer_greeting};
pub(crate) use stage::{Hosted, LOOK_NS, Plan, Record, Stage, lock};

/// Interval at which the conductor polls the hosts.
const TICK: Duration = Duration::from_millis(2);

/// Starts the hosts, and one trial after the other. `watch` receives a trial's index every few milliseconds while it runs,
/// and once with its record.
pub(crate) fn conduct<F: Hosted>(
    point: &Point,
    seed: u64,
    trials: usize,
    interrupted: &AtomicBool,
    watch: &mut impl FnMut(usize, Option<&Record<F::Observed>>),
) -> Result<Real, DriveError> {
    let point = &as_cluster::<F>(point);
    let tcp_congestion = tcp_congestion(point)?;
    let control = Control::new(Clock::start());
    let mut hosts = HostThreads::<F>::start(point, seed, &control)?;
    let mut records = Vec::new();
    hosts.wait(interrupted, &mut |stage| stage.greeted() == point.cluster.replicas)?;
    let (root, cores) = (Root::default(), core_ids());
    let (cores_before, cpu_before) = (CoreTimes::read(&root, &cores), process_cpu_ns());
    for index in 0..trials {
        hosts.stage.begin(control.clock().now(), index as u64 + 1, Prng::new(seed).fork(index as u64));
        hosts.wait(interrupted, &mut |stage| {
            watch(index, None);
            stage.family.look(control.clock().now());
            stage.recorded() == point.cluster.replicas
        })?;
        let record = hosts.stage.take();
        watch(index, Some(&record));
        records.push(Record { observed: F::Observed::default(), ..record });
    }
    let own_cpu_ns = process_cpu_ns() - cpu_before;
    let interference = CoreTimes::read(&root, &cores).since(&cores_before, own_cpu_ns);
    let lateness = hosts.end()?;
    Ok(Real { interference, tcp_congestion, ..real(point, &records, &lateness) })
}

/// Converts the point to the form that the cluster's code expects: one replica per host, and no clients.
fn as_cluster<F: Hosted>(point: &Point) -> Point {
    let mut point = point.clone();
    let most = point.cluster.nodes.min(MAX_HOSTS);
    point.cluster.replicas = match point.cluster.hosts {
        0 => core_ids().len().clamp(2, most),
        hosts => hosts,
    };
    point.load.clients = 0;
    point.batch.bytes = F::max_body(&point);
    point
}

/// Most hosts by default; with more, threads wait for each other more than for messages.
const MAX_HOSTS: usize = 63;

fn real<T>(point: &Point, records: &[Record<T>], lateness: &Histogram<u64>) -> Real {
    let nodes = point.cluster.nodes as f64;
    let over = |of: &dyn Fn(&Record<T>) -> f64| Spread::of(records.iter().map(of).collect()).expect("there is a trial");
    let sum = |of: &dyn Fn(&Record<T>) -> u64| records.iter().map(of).sum::<u64>();
    let travelled = sum(&|record| record.counters.sent_frames + record.counters.dropped_frames);
    let passed = records.iter().map(|record| record.passed).fold(Passed::default(), Passed::plus);
    let handed_over = sum(&|record| record.handed_over);
    Real {
        hosts: point.cluster.replicas,
        last_ns: if sum(&|record| record.last_ns) > 0 { over(&|record| record.last_ns as f64) } else { Spread::NONE },
        wire_bytes_per_node: over(&|record| record.counters.sent_bytes as f64 / nodes),
        travelled: travelled as f64 / (travelled + handed_over).max(1) as f64,
        turns: sum(&|record| record.turns),
        late_turns: sum(&|record| record.late_turns),
        stalls: sum(&|record| record.stalls),
        dropped_frames: sum(&|record| record.counters.dropped_frames + record.passed.full),
        strays: sum(&|record| record.strays),
        lost_connections: sum(&|record| record.counters.lost_connections),
        malformed: sum(&|record| record.malformed + record.counters.malformed),
        interference: None,
        tcp_congestion: None,
        link: (point.network.emulation == Emulation::Shape).then(|| NodeLinks {
            shortest_ns: point.shortest_way().as_nanos() as u64,
            frames: passed.frames,
            lost_frames: passed.lost,
            late_ns: Percentiles::from(lateness),
            late_histogram: encode_histogram(lateness),
        }),
    }
}

/// Threads of all hosts. Dropping it ends them.
struct HostThreads<F: Hosted> {
    stage: Arc<Stage<F>>,
    control: Control,
    threads: Vec<JoinHandle<io::Result<Histogram<u64>>>>,
    _ports: Vec<ReservedPort>,
}

impl<F: Hosted> HostThreads<F> {
    fn start(point: &Point, seed: u64, control: &Control) -> Result<Self, DriveError> {
        let failed = |source| DriveError::Transport { node: point.cluster.transport.name().into(), source };
        let network = Network::of(point, 0, control.clock())?;
        let (ports, endpoints) =
            endpoint::endpoints(point, endpoint::fresh_run(), control.clock(), &network).map_err(failed)?;
        let stage = Arc::new(Stage::new(point, control));
        let cores = core_ids();
        let start = |(id, (endpoint, _)): (usize, NodeEndpoint)| {
            let (stage, point) = (stage.clone(), point.clone());
            let body = move || {
                let mut transport = endpoint.join()?;
                event_loop::run(id as u32, F::host(id as u32, &point, &stage, seed), &stage, &mut *transport)
            };
            loops::spawn(format!("host {id}"), Some(cores[id % cores.len()]), body)
        };
        let threads = endpoints.into_iter().enumerate().map(start).collect();
        Ok(Self { stage, control: control.clone(), threads, _ports: ports })
    }

    /// Waits until `done` returns true, polling it every few milliseconds.
    fn wait(&mut self, interrupted: &AtomicBool, done: &mut dyn FnMut(&Stage<F>) -> bool) -> Result<(), DriveError> {
        while !done(&self.stage) {
            if interrupted.load(Ordering::Relaxed) {
                return Err(DriveError::Interrupted);
            }
            if let Some(ended) = self.threads.iter().position(JoinHandle::is_finished) {
                loops::join(self.threads.swap_remove(ended))?;
            }
            if self.stage.greeted() < self.stage.hosts && self.control.clock().now().0 > PATIENCE.as_nanos() as u64 {
                return Err(DriveError::NoAnswer { waited: PATIENCE });
            }
            std::thread::sleep(TICK);
        }
        Ok(())
    }

    /// Stops all hosts. Returns how much later than due frames left the emulated links.
    fn end(mut self) -> Result<Histogram<u64>, DriveError> {
        self.control.stop();
        let mut all = histogram();
        for thread in std::mem::take(&mut self.threads) {
            all.add(loops::join(thread)?).expect("all have the same bounds");
        }
        Ok(all)
    }
}

impl<F: Hosted> Drop for HostThreads<F> {
    fn drop(&mut self) {
        self.control.stop();
        // Errors of the threads are ignored, because the caller already reports an earlier one.
        self.threads.drain(..).for_each(|thread| drop(loops::join(thread)));
    }
}
