//! Checks of the cores: their clock, what they share, and the distance between them.

use std::collections::BTreeSet;

use super::{Finding, Touches};
use crate::host::{Root, Tuning};

const CPU: &str = "/sys/devices/system/cpu";

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    let tuning = Tuning::read(root);
    vec![
        governor(root),
        turbo(&tuning),
        smt(&tuning),
        isolation(root, &tuning),
        clocksource(root),
        numa(root),
        mitigations(root, &tuning),
        virtual_machine(root),
        overheated(root),
    ]
}

fn governor(root: &Root) -> Finding {
    let check = "cpu.governor";
    let of = |core: &String| root.word(&format!("{core}/cpufreq/scaling_governor"));
    let governors: BTreeSet<String> = root.cores().iter().filter_map(of).collect();
    let all = governors.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    match all.as_str() {
        "" => Finding::unknown(check, "this system does not control the CPU frequency, as in most virtual machines"),
        "performance" => Finding::ok(check, "performance on every core"),
        _ => Finding::warn(check, all)
            .costs("an idle core resumes at a low frequency, which raises latency at low rates")
            .todo("cpupower frequency-set -g performance, or tuned-adm profile network-latency"),
    }
}

fn turbo(tuning: &Tuning) -> Finding {
    let check = "cpu.turbo";
    match tuning.turbo {
        None => Finding::unknown(check, "the kernel does not report whether frequency boost is on"),
        Some(false) => Finding::ok(check, "off: the frequency does not depend on temperature or on the number of busy cores"),
        Some(true) => Finding::note(check, "on")
            .costs("the frequency falls as cores get busy and warm, so the first point runs faster than the last")
            .todo("echo 1 > /sys/devices/system/cpu/intel_pstate/no_turbo, or echo 0 > /sys/devices/system/cpu/cpufreq/boost"),
    }
}

fn smt(tuning: &Tuning) -> Finding {
    let check = "cpu.smt";
    match tuning.smt {
        None => Finding::unknown(check, "the kernel does not report whether SMT is on"),
        Some(false) => Finding::ok(check, "each core runs one hardware thread"),
        Some(true) => Finding::note(check, "two hardware threads share each core")
            .costs("a node runs slower while the other thread of its core is busy")
            .todo("echo off > /sys/devices/system/cpu/smt/control"),
    }
}

fn isolation(root: &Root, tuning: &Tuning) -> Finding {
    let check = "cpu.isolated";
    match tuning.isolated_cores.as_deref() {
        None => Finding::unknown(check, "the kernel does not report isolated cores"),
        Some("") => Finding::note(check, "no core is isolated from the scheduler")
            .costs("any process or kernel thread can preempt a node, which raises p99.9 and above")
            .todo("boot with isolcpus=CORES, and run under taskset -c CORES"),
        Some(cores) => match root.word(&format!("{CPU}/nohz_full")).filter(|ticks| ticks != "(null)") {
            None => Finding::ok(check, format!("isolated cores: {cores}")),
            Some(ticks) => Finding::note(check, format!("isolated cores: {cores}; tickless cores: {ticks}"))
                .costs("system calls cost more on tickless cores, and nodes that use sockets make many")
                .todo("boot without nohz_full"),
        },
    }
}

fn clocksource(root: &Root) -> Finding {
    let check = "cpu.clocksource";
    let Some(source) = root.word("/sys/devices/system/clocksource/clocksource0/current_clocksource") else {
        return Finding::unknown(check, "the kernel does not report its clock source");
    };
    if ["tsc", "kvm-clock", "hyperv_clocksource_tsc_page", "arch_sys_counter", "timebase"].contains(&source.as_str()) {
        return Finding::ok(check, source);
    }
    Finding::warn(check, source)
        .costs(
            "each reading of the clock is a slow system call (a microsecond where `tsc` takes tens of nanoseconds), \
             and every frame is timed",
        )
        .todo(
            "echo tsc > /sys/devices/system/clocksource/clocksource0/current_clocksource, if `tsc` is available there",
        )
}

fn numa(root: &Root) -> Finding {
    let check = "cpu.numa";
    let is_node = |name: &&String| name.strip_prefix("node").is_some_and(|rest| rest.parse::<u32>().is_ok());
    match root.names("/sys/devices/system/node").iter().filter(is_node).count() {
        0 => Finding::unknown(check, "the kernel does not report NUMA nodes"),
        1 => Finding::ok(check, "one NUMA node: all memory is equally close to every core"),
        nodes => Finding::note(check, format!("{nodes} NUMA nodes, each with its own memory"))
            .costs(
                "a thread that migrates to another NUMA node reaches its memory more slowly, so results vary between \
                 runs",
            )
            .todo("numactl --cpunodebind=0 --membind=0 quorumbench run ..."),
    }
}

fn mitigations(root: &Root, tuning: &Tuning) -> Finding {
    let check = "cpu.mitigations";
    let line = root.text("/proc/cmdline").unwrap_or_default();
    if line.split_whitespace().any(|word| word == "mitigations=off") {
        return Finding::note(check, "switched off")
            .costs("system calls are cheaper than on production machines")
            .todo("boot without mitigations=off, unless production uses it too");
    }
    match &tuning.mitigations {
        Some(list) => Finding::ok(check, list.as_str()),
        None => Finding::unknown(check, "the kernel does not report its CPU mitigations"),
    }
}

fn virtual_machine(root: &Root) -> Finding {
    let check = "cpu.virtual";
    // The flags are too long for [`Root::word`].
    let Some(info) = root.text("/proc/cpuinfo") else {
        return Finding::unknown(check, "the kernel does not describe the processor");
    };
    match info.lines().find(|line| line.starts_with("flags")) {
        None => Finding::unknown(check, "the processor does not report whether it is virtual"),
        Some(flags) if flags.split_whitespace().any(|flag| flag == "hypervisor") => {
            Finding::note(check, "a virtual machine")
                .costs(
                    "the hypervisor moves virtual cores during a run, which can change throughput between two cores \
                     threefold",
                )
                .todo(
                    "compare within one run only: several repetitions, or run --interleave; points with cores_moved \
                     mix two placements",
                )
        }
        Some(_) => Finding::ok(check, "not a virtual machine"),
    }
}

fn overheated(root: &Root) -> Finding {
    let check = "cpu.heat";
    match super::deltas::heat_throttles(root) {
        None => Finding::unknown(check, "the processor does not count thermal throttling"),
        Some(0) => Finding::ok(check, "no thermal throttling since boot"),
        Some(times) => Finding::note(check, format!("thermal throttling {times} times since boot"))
            .costs("a hot core slows down in the middle of a run")
            .todo("improve the cooling; a run's manifest records throttling during the run"),
    }
}

/// Classifies the distance between two cores by a cache line's round trip.
pub(super) fn distance(round_trip_ns: f64) -> Finding {
    let check = "cpu.distance";
    let what = |class: &str| format!("a cache line's round trip takes {round_trip_ns:.0} ns: {class}");
    match round_trip_ns {
        // The bounds separate three measured classes: about 28, 64 and 300 ns.
        ns if ns <= 0.0 => Finding::unknown(check, "there is one core, or the machine is too busy to tell"),
        ns if ns < 45.0 => Finding::ok(check, what("hardware threads of one core")),
        ns if ns < 150.0 => Finding::ok(check, what("neighbours")),
        _ => Finding::warn(check, what("far apart"))
            .costs(
                "bulk TCP between such cores was measured at 1.8 GB/s instead of 5.9; on a virtual machine the \
                 distance can change at any time",
            )
            .todo("taskset -c two cores of one socket; on a virtual machine, look at core_round_trip_ns of each point"),
    }
    .touching(Touches::Timed)
}

#[cfg(test)]
mod tests {
    use super::super::Severity;
    use super::*;

    #[test]
    fn distance_has_classes() {
        let levels = [0.0, 28.0, 64.0, 300.0].map(|ns| distance(ns).level);
        assert_eq!(levels, [Severity::Unknown, Severity::Ok, Severity::Ok, Severity::Warn]);
    }
}
