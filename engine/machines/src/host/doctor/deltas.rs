//! Changes of the kernel's counters during a run: stolen and throttled time, lost packets.

use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::{Finding, Touches};
use crate::host::{Root, core_ticks, throttled_us};

/// Kernel counters at one moment.
#[derive(Clone, Debug)]
pub struct Counts {
    at: Instant,
    /// Clock ticks of all cores, in the order of `/proc/stat`: the eighth is stolen time.
    ticks: Option<[u64; 8]>,
    switches: Option<u64>,
    /// Microseconds in which some thread waited for a core, for memory, and for a disk.
    waited_us: [Option<u64>; 3],
    throttled_us: Option<u64>,
    heat: Option<u64>,
    tcp: Option<[u64; 3]>,
    udp: Option<[u64; 4]>,
    softnet: Option<[u64; 2]>,
}

/// Differences between two readings of the counters; null for those that this kernel does not have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Deltas {
    /// Time between the readings.
    pub seconds: f64,
    /// Share of all cores' time that the host stole.
    pub steal_share: Option<f64>,
    /// Share of the time in which some thread on this machine waited for a core.
    pub(crate) cpu_pressure_share: Option<f64>,
    /// Share of the time in which some thread waited for memory.
    pub memory_pressure_share: Option<f64>,
    /// Share of the time in which some thread waited for a disk.
    pub(crate) io_pressure_share: Option<f64>,
    /// Microseconds for which cores were throttled because this process had used up its quota, summed over the cores.
    pub throttled_us: Option<u64>,
    /// Number of times that a core was slowed down by heat.
    pub heat_throttles: Option<u64>,
    /// Context switches on all cores.
    pub context_switches: Option<u64>,
    /// TCP segments sent.
    pub tcp_segments: Option<u64>,
    /// TCP segments retransmitted.
    pub tcp_retransmits: Option<u64>,
    /// TCP segments received with errors.
    pub tcp_errors: Option<u64>,
    /// UDP datagrams received.
    pub udp_datagrams: Option<u64>,
    /// UDP datagrams that arrived and were not delivered, for any reason.
    pub udp_errors: Option<u64>,
    /// Undelivered UDP datagrams for which the receiver's buffer had no room.
    pub udp_receive_drops: Option<u64>,
    /// UDP datagrams for which the sender's buffer had no room.
    pub udp_send_drops: Option<u64>,
    /// Packets dropped because the kernel's backlog was full.
    pub softnet_drops: Option<u64>,
    /// Number of times that the kernel ran out of budget with packets left to process.
    pub softnet_squeezes: Option<u64>,
}

impl Counts {
    /// Reads the current counters; those of the network are of this process's network namespace.
    pub fn read(root: &Root) -> Self {
        let stat = root.text("/proc/stat").unwrap_or_default();
        let snmp = root.text("/proc/net/snmp").unwrap_or_default();
        Self {
            at: Instant::now(),
            ticks: core_ticks(&stat, "cpu"),
            switches: stat.lines().find_map(|line| line.strip_prefix("ctxt ")?.trim().parse().ok()),
            waited_us: ["cpu", "memory", "io"].map(|what| waited_us(root, what)),
            throttled_us: throttled_us(root),
            heat: heat_throttles(root),
            tcp: counters(&snmp, "Tcp:", ["OutSegs", "RetransSegs", "InErrs"]),
            udp: counters(&snmp, "Udp:", ["InDatagrams", "InErrors", "RcvbufErrors", "SndbufErrors"]),
            softnet: root.text("/proc/net/softnet_stat").and_then(|text| softnet(&text)),
        }
    }
}

impl Deltas {
    /// Returns the changes from `before` to `after`.
    pub fn between(before: &Counts, after: &Counts) -> Self {
        let seconds = after.at.saturating_duration_since(before.at).as_secs_f64();
        let since = |before: Option<u64>, after: Option<u64>| Some(after?.saturating_sub(before?));
        let waited = |what: usize| {
            let us = since(before.waited_us[what], after.waited_us[what])?;
            (seconds > 0.0).then(|| (us as f64 / 1e6 / seconds).min(1.0))
        };
        let [tcp_segments, tcp_retransmits, tcp_errors] = differences(before.tcp, after.tcp);
        let [udp_datagrams, udp_errors, udp_receive_drops, udp_send_drops] = differences(before.udp, after.udp);
        let [softnet_drops, softnet_squeezes] = differences(before.softnet, after.softnet);
        Self {
            seconds,
            steal_share: stolen(differences(before.ticks, after.ticks)),
            cpu_pressure_share: waited(0),
            memory_pressure_share: waited(1),
            io_pressure_share: waited(2),
            throttled_us: since(before.throttled_us, after.throttled_us),
            heat_throttles: since(before.heat, after.heat),
            context_switches: since(before.switches, after.switches),
            tcp_segments,
            tcp_retransmits,
            tcp_errors,
            udp_datagrams,
            udp_errors,
            udp_receive_drops,
            udp_send_drops,
            softnet_drops,
            softnet_squeezes,
        }
    }

    /// Returns the changes that are large enough to cast doubt on what was measured meanwhile.
    pub fn findings(&self) -> Vec<Finding> {
        [self.steal(), self.throttling(), self.heat(), self.retransmits(), self.datagrams(), self.backlog()]
            .into_iter()
            .flatten()
            .collect()
    }

    fn steal(&self) -> Option<Finding> {
        let share = self.steal_share.filter(|&share| share >= MUCH_STOLEN)?;
        let finding =
            Finding::warn("during.steal", format!("the hypervisor took {:.1} % of the CPU time", share * 100.0));
        Some(
            finding
                .costs("stolen time dominates p99 and above")
                .todo("repeat the run when the host's other machines are quiet"),
        )
    }

    fn throttling(&self) -> Option<Finding> {
        let us = self.throttled_us.filter(|&us| us as f64 >= MUCH_THROTTLED * self.seconds * 1e6 && us > 0)?;
        let finding = Finding::warn(
            "during.throttling",
            format!("the process was throttled for {} ms in all, because its CPU quota was used up", us / 1000),
        );
        Some(finding.costs("the results measure the quota, not the cluster").todo("run without a limit on CPU time"))
    }

    fn heat(&self) -> Option<Finding> {
        let times = self.heat_throttles.filter(|&times| times > 0)?;
        let finding = Finding::warn("during.heat", format!("thermal throttling slowed the cores {times} times"));
        Some(
            finding
                .costs("the machine got slower during the measurement")
                .todo("improve the cooling, and repeat the run"),
        )
    }

    fn retransmits(&self) -> Option<Finding> {
        let (sent, again) = (self.tcp_segments?, self.tcp_retransmits?);
        let share = again as f64 / sent.max(1) as f64;
        let what = format!("TCP retransmitted {again} of {sent} segments ({:.2} %)", share * 100.0);
        (share >= MANY_AGAIN && again >= SOME).then(|| {
            Finding::warn("during.retransmits", what)
                .costs("each retransmission waits a round trip or 200 ms; within one machine there should be none")
                .todo("nstat -az | grep -i tcp: look for the losses, and for other traffic on this machine")
                .touching(Touches::Tcp)
        })
    }

    fn datagrams(&self) -> Option<Finding> {
        let lost = self.udp_receive_drops.unwrap_or(0) + self.udp_send_drops.unwrap_or(0);
        (lost >= SOME).then(|| {
            Finding::warn(
                "during.datagrams",
                format!("{lost} datagrams were dropped because a socket's buffer was full"),
            )
            .costs("QUIC treats each drop as congestion, and slows down")
            .todo("sysctl -w net.core.rmem_max=7500000 net.core.wmem_max=7500000")
            .touching(Touches::Quic)
        })
    }

    fn backlog(&self) -> Option<Finding> {
        let dropped = self.softnet_drops?;
        let what = format!("the kernel dropped {dropped} packets because its backlog was full");
        (dropped > 0).then(|| {
            Finding::warn("during.backlog", what)
                .costs("dropped packets are retransmitted, even over loopback")
                .todo("sysctl -w net.core.netdev_max_backlog=10000")
                .touching(Touches::Sockets)
        })
    }
}

/// Share of stolen time from which it shows in p99.
const MUCH_STOLEN: f64 = 0.01;
const MUCH_THROTTLED: f64 = 0.01;
/// Share of retransmitted segments from which they show in p99.9.
const MANY_AGAIN: f64 = 0.001;
/// Fewest events that count: fewer may be chance, or come from other programs.
const SOME: u64 = 10;

fn differences<const N: usize>(before: Option<[u64; N]>, after: Option<[u64; N]>) -> [Option<u64>; N] {
    std::array::from_fn(|at| Some(after?[at].saturating_sub(before?[at])))
}

fn stolen(ticks: [Option<u64>; 8]) -> Option<f64> {
    let all: f64 = ticks.iter().map(|ticks| ticks.map(|ticks| ticks as f64)).sum::<Option<f64>>()?;
    (all > 0.0).then_some(ticks[7]? as f64 / all)
}

/// Returns the share of the cores' time that the host has stolen since boot.
pub(super) fn stolen_since_boot(root: &Root) -> Option<f64> {
    stolen(core_ticks(&root.text("/proc/stat")?, "cpu")?.map(Some))
}

fn waited_us(root: &Root, what: &str) -> Option<u64> {
    let text = root.text(&format!("/proc/pressure/{what}"))?;
    let some = text.lines().find(|line| line.starts_with("some "))?;
    some.split_whitespace().find_map(|part| part.strip_prefix("total=")?.parse().ok())
}

/// Returns how often heat has slowed down any core since boot.
pub(super) fn heat_throttles(root: &Root) -> Option<u64> {
    let of_core = |core: String| root.number::<u64>(&format!("{core}/thermal_throttle/core_throttle_count"));
    root.cores().into_iter().filter_map(of_core).reduce(u64::saturating_add)
}

/// Returns the values of `names` from `/proc/net/snmp`, which has a line of names and one of values for each protocol.
fn counters<const N: usize>(snmp: &str, protocol: &str, names: [&str; N]) -> Option<[u64; N]> {
    let mut lines = snmp.lines().filter_map(|line| line.strip_prefix(protocol));
    let (header, values) = (lines.next()?, lines.next()?);
    let value = |name: &str| {
        let at = header.split_whitespace().position(|each| each == name)?;
        values.split_whitespace().nth(at)?.parse().ok()
    };
    let values = names.iter().map(|name| value(name)).collect::<Option<Vec<u64>>>()?;
    values.try_into().ok()
}

/// Sums dropped packets and budget overruns over all cores. `/proc/net/softnet_stat` has a line for each core, in
/// hexadecimal: processed, dropped, squeezed, and more.
fn softnet(text: &str) -> Option<[u64; 2]> {
    let mut sums = [0_u64; 2];
    for line in text.lines() {
        let mut fields = line.split_whitespace().skip(1);
        for sum in &mut sums {
            *sum = sum.saturating_add(u64::from_str_radix(fields.next()?, 16).ok()?);
        }
    }
    (!text.is_empty()).then_some(sums)
}
