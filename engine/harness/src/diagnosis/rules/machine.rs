//! Times that say more about the machine than about the protocol.

use quorumbench_config::spec::Wait;
use quorumbench_config::text::three_digits;
use quorumbench_machines::host::Interference;

use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings;

pub(crate) const CPU_QUOTA: WarningKind = warning(
    warnings::CPU_QUOTA,
    "the nodes used up their CPU quota, so latencies include the time for which they were throttled",
    "raise the container's CPU limit",
)
.raised_by(cpu_quota);

fn cpu_quota(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    Some(format!("the nodes used up their quota of {} cores", three_digits(measured.quota?.cores)))
}

pub(crate) const BUSY_MACHINE: WarningKind = warning(
    warnings::BUSY_MACHINE,
    "other programs, or the hypervisor, took at least 10 % of the CPU time of the cores in use",
    "measure on an idle machine",
)
.marks(WarningSeverity::Disturbing, "disturbed")
.unless_shared()
.noise()
.told("The machine was disturbed: ")
.raised_by(busy_machine);

fn busy_machine(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    busy_text(measured.interference.filter(|interference| interference.shows_in(measured.window_ns))?)
}

pub(super) fn busy_text(interference: Interference) -> Option<String> {
    interference.is_much().then(|| interference.to_string())
}

pub(crate) const SHARED_CORES: WarningKind = warning(
    "shared_cores",
    "nodes shared cores, so latencies include waiting for one",
    "use more cores, or more hosts",
)
.raised_by(shared_cores);

fn shared_cores(repetition: &Repetition<'_>) -> Option<String> {
    too_many_tasks(repetition).or_else(|| super::hosts::client_beside_replica(repetition))
}

fn too_many_tasks(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let has_forwarder = measured.packets.as_ref().is_some_and(|packets| packets.effort.is_some());
    let threads = point.started_replicas() + point.load.clients + usize::from(has_forwarder);
    let cores = measured.cores;
    // A thread that spins uses up its time slice before another has its turn.
    let spins = point.cluster.wait == Wait::Spin && measured.shared_threads(point).is_none();
    let advice = if spins { ", a whole time slice each time: try `cluster.wait` \"yield\"" } else { "" };
    (threads > cores).then(|| format!("{threads} tasks on {cores} cores; latencies include waiting for a core{advice}"))
}

pub(crate) const DEBUG_BUILD: WarningKind =
    warning("debug_build", "the program was built without optimisation", "build it with --release")
        .raised_by(debug_build);

fn debug_build(Repetition { point, .. }: &Repetition<'_>) -> Option<String> {
    // Virtual time gives the same results in any build.
    if point.is_virtual() { None } else { debug_text() }
}

pub(super) fn debug_text() -> Option<String> {
    cfg!(debug_assertions).then(|| "built without optimisation; use cargo run --release".into())
}
