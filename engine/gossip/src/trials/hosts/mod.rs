//! Trials on real transports: each host is a thread or a process, with one transport endpoint and many nodes.
//!
//! Node i lives on host i mod `cluster.hosts`. Frames to nodes of other hosts go over the transport, in the host's name;
//! frames within a host are handed over in memory and counted apart. The conductor starts one trial after the other: each
//! host creates new nodes with new randomness, and their first cycle begins at one time. Emulated links run between nodes,
//! wherever these live: a frame is held before it goes either way. The family, which is `Hosted`, provides the nodes, and
//! decides when a trial is over.

mod clock;
mod conductor;
mod crew;
mod event_loop;
mod family;
mod greeting;
mod message;
mod processes;
#[cfg(test)]
pub(crate) mod tests;
mod trial;

use std::sync::atomic::AtomicBool;

use conductor::TrialConductor;
pub(crate) use event_loop::LOOK_NS;
pub(crate) use family::{Checkpoint, Handler, HostOutput, Hosted};
use hdrhistogram::Histogram;
use message::HostSummary;
pub(crate) use message::{Plan, Record};
pub(crate) use processes::ServeHost;
pub(crate) use processes::child;
use processes::lost_machine;
pub(crate) use processes::serve;
use quorumbench_config::spec::keys::key::DAY;
use quorumbench_config::spec::{Emulation, Placement, Point};
use quorumbench_harness::cluster::{DriveError, tcp_congestion};
use quorumbench_harness::results::{NodeHosts, NodeLinks, Percentiles, Real, Spread, encode_histogram};
use quorumbench_machines::host::{CoreTimes, Root, core_ids, cpus, process_cpu_ns};
use quorumbench_machines::remote::{self, HostsReport};
use quorumbench_node::measure::{Window, histogram};
use quorumbench_protocols::{Config, Nanos};

use crate::trials::links::Passed;

/// The costs of a point's trials, and the machines of `--hosts` if it ran there.
#[derive(Debug)]
pub(crate) struct Costs {
    pub real: Real,
    pub machines: Option<NodeHosts>,
}

type Watch<'a, T> = dyn FnMut(usize, Option<&Record<T>>) + 'a;

/// Starts the hosts, and one trial after the other. `watch` receives a trial's index every few milliseconds while it runs,
/// and once with its record.
pub(crate) fn conduct<F: Hosted>(
    point: &Point,
    seed: u64,
    trials: usize,
    interrupted: &AtomicBool,
    watch: &mut Watch<'_, F::Observed>,
) -> Result<Costs, DriveError> {
    let point = &as_cluster::<F>(point);
    let tcp_congestion = tcp_congestion(point)?;
    let mut conductor = TrialConductor::<F>::start(point, interrupted)?;
    let (root, cores, clock) = (Root::default(), cpus::choose(point.cluster.workers), conductor.clock);
    let (cores_before, cpu_before, from) = (CoreTimes::read(&root, &cores), process_cpu_ns(), clock.now());
    let observe_until = |conductor: &TrialConductor<'_, F>, until: Nanos| {
        conductor.crew.machines().iter().for_each(|machines| machines.begin(Window { from, until }, clock));
    };
    observe_until(&conductor, from + DAY.as_nanos() as u64);
    let mut records = Vec::new();
    for index in 0..trials {
        let record = conductor.trial(index, seed, &mut || watch(index, None))?;
        watch(index, Some(&record));
        records.push(Record { observed: F::Observed::default(), ..record });
    }
    observe_until(&conductor, clock.now());
    let summaries = conductor.stop()?;
    let real = Real { tcp_congestion, ..real(point, &records, &lateness(&summaries)) };
    let cpu_ns: Vec<_> = summaries.iter().map(|summary| summary.process_cpu_ns).collect();
    if let Some(machines) = conductor.crew.machines() {
        let report = machines.report(point, &cpu_ns, None).map_err(lost_machine)?;
        let real = Real { interference: report.interference, ..real };
        return Ok(Costs { real, machines: Some(machines_of(report, &summaries)) });
    }
    let children_cpu_ns = if point.cluster.placement == Placement::Threads { 0 } else { cpu_ns.iter().sum() };
    let own_cpu_ns = process_cpu_ns() - cpu_before + children_cpu_ns;
    let interference = CoreTimes::read(&root, &cores).since(&cores_before, own_cpu_ns);
    Ok(Costs { real: Real { interference, ..real }, machines: None })
}

/// Gives the first host one frame in each eighth of a cycle.
#[cfg(feature = "fuzzing")]
pub(crate) fn feed<F: Hosted>(point: &Point, frames: &[quorumbench_protocols::Frame]) {
    let point = as_cluster::<F>(point);
    let step_ns = F::cycle(&point).as_nanos() as u64 / 8;
    let mut host = F::host(0, &point, &Plan { number: 1, first_cycle: Nanos(step_ns), seed: 1 }, &|| Nanos::ZERO);
    for (step, frame) in (1..).zip(frames) {
        host.handle(&|| Nanos(step * step_ns), &mut vec![frame.clone()], &mut HostOutput::default());
    }
}

/// Converts the point to the form that the cluster's code expects: one node for each worker, and no clients.
fn as_cluster<F: Hosted>(point: &Point) -> Point {
    let mut point = remote::of(point).map_or_else(|| point.on_cores(1, core_ids().len()), |all| all.as_cluster(point));
    point.batch.bytes = F::max_body(&point);
    // These size the transport's send queues, which must take the messages of many nodes at once.
    point.batch.window = point.batch.window.max(F::queued_frames(&point) / Config::MAX_WINDOWS_BEHIND);
    point.load.payload = point.load.payload.max(point.batch.bytes);
    point
}

fn lateness(summaries: &[HostSummary]) -> Histogram<u64> {
    let mut all = histogram();
    summaries.iter().flat_map(|summary| &summary.lateness).for_each(|&(ns, count)| all.saturating_record_n(ns, count));
    all
}

/// Describes the machines. The agents bound the error of each clock, and the hosts' frames that between any two.
fn machines_of(report: HostsReport, summaries: &[HostSummary]) -> NodeHosts {
    let between_hosts = summaries.iter().map(|summary| summary.clock_error_ns).max().unwrap_or_default();
    NodeHosts { names: report.names, clock_error_ns: between_hosts.min(2 * report.clock_error_ns) }
}

fn real<T>(point: &Point, records: &[Record<T>], lateness: &Histogram<u64>) -> Real {
    let nodes = point.cluster.nodes as f64;
    let over = |of: &dyn Fn(&Record<T>) -> f64| Spread::of(records.iter().map(of).collect()).expect("there is a trial");
    let sum = |of: &dyn Fn(&Record<T>) -> u64| records.iter().map(of).sum::<u64>();
    let travelled = sum(&|record| record.counters.sent_frames + record.counters.dropped_frames);
    let passed = records.iter().map(|record| record.passed).fold(Passed::default(), Passed::plus);
    let handed_over = sum(&|record| record.handed_over);
    Real {
        hosts: point.cluster.workers,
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
