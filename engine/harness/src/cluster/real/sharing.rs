//! CPU time that a point did not get, because other programs took it or a CPU quota throttled the nodes.

use quorumbench_machines::host::{self, CoreTimes, CoreUse, Interference, Root};

use crate::cluster::nodes::layout::CpuLayout;
use crate::cluster::reports::utilisation::NodeUses;

/// The machine's counters at one moment.
pub(crate) struct MachineTimes {
    process_cpu_ns: u64,
    cpus: Vec<usize>,
    /// The times of each of the `cpus`.
    times: Vec<CoreTimes>,
    throttled_us: Option<u64>,
}

/// The use of the machine in the measured window.
pub(crate) struct MachineUse {
    pub(crate) process_cpu_ns: u64,
    /// Each CPU that the run may use, as far as the kernel counts it.
    cpus: Vec<(usize, CoreUse)>,
    throttled_ns: u64,
}

/// A CPU quota that was used up in the measured window.
#[derive(Clone, Copy, Debug)]
pub struct QuotaUse {
    /// The quota, in cores.
    pub cores: f64,
}

impl MachineTimes {
    pub(crate) fn read() -> Self {
        let (root, cpus) = (Root::default(), host::core_ids());
        let (process_cpu_ns, times) = (host::process_cpu_ns(), CoreTimes::read_each(&root, &cpus));
        Self { process_cpu_ns, cpus, times, throttled_us: host::throttled_us(&root) }
    }

    pub(crate) fn since(&self, before: &Self) -> MachineUse {
        let times = self.cpus.iter().zip(self.times.iter().zip(&before.times));
        let throttled_us = self.throttled_us.zip(before.throttled_us).map(|(now, then)| now.saturating_sub(then));
        MachineUse {
            process_cpu_ns: self.process_cpu_ns - before.process_cpu_ns,
            cpus: times.filter_map(|(&cpu, (after, before))| Some((cpu, after.used_since(before)?))).collect(),
            throttled_ns: throttled_us.unwrap_or_default() * 1000,
        }
    }
}

impl MachineUse {
    /// Returns the interference on the CPUs in use, with nodes that took `own_cpu_ns`.
    pub(crate) fn interference(
        &self,
        layout: Option<&CpuLayout>,
        nodes: &NodeUses,
        own_cpu_ns: u64,
    ) -> Option<Interference> {
        let pinned = layout.map(CpuLayout::in_use).unwrap_or_default();
        let in_use = self.cpus.iter().filter(|(cpu, _)| pinned.is_empty() || pinned.contains(cpu));
        let mut interference = in_use.map(|&(_, used)| used).reduce(CoreUse::plus)?.interference(own_cpu_ns);
        // The mean over many CPUs hides one that another program shares. A node that has a CPU to itself waits only for such a
        // program, provided that the run's unpinned threads have room elsewhere, and no quota stops it.
        if layout.is_some_and(CpuLayout::is_spread) && pinned.len() < self.cpus.len() && self.throttled_ns == 0 {
            let waits = nodes.each.iter().filter_map(|node| node.core_wait);
            interference.others_share = waits.fold(interference.others_share, f64::max).min(1.0);
        }
        Some(interference)
    }

    /// Returns the CPU quota if nodes that took `own_cpu_ns` in the window were held up by it.
    pub(crate) fn quota(&self, own_cpu_ns: u64, window_ns: u64) -> Option<QuotaUse> {
        let cores = host::quota_cores(&Root::default()).filter(|&cores| cores < host::core_ids().len() as f64)?;
        // The kernel counts throttled time when it ends, which may be after a short window.
        let is_throttled = self.throttled_ns as f64 >= MIN_THROTTLED * window_ns as f64;
        let is_used_up = own_cpu_ns as f64 >= MIN_USED * cores * window_ns as f64;
        (is_throttled || is_used_up).then_some(QuotaUse { cores })
    }
}

/// The share of the window for which a process is throttled, from which its quota counts as used up.
const MIN_THROTTLED: f64 = 0.1;
/// The share of its quota that a process must use for the quota to count as used up.
const MIN_USED: f64 = 0.95;

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the share of other programs on 64 CPUs, of which the first is full and the others idle.
    fn others_share(layout: Option<&CpuLayout>, core_wait: f64) -> f64 {
        let used = |cpu| serde_json::json!({"whole": 1e9, "used": if cpu == 0 { 1e9 } else { 0.0 }, "stolen": 0.0});
        let cpus = (0..64).map(|cpu| (cpu, serde_json::from_value(used(cpu)).expect("a use"))).collect();
        let nodes = serde_json::json!({"polled": false, "each": [{"role": "leader", "core_wait": core_wait}]});
        let nodes = serde_json::from_value(nodes).expect("nodes");
        let machine = MachineUse { process_cpu_ns: 0, cpus, throttled_ns: 0 };
        machine.interference(layout, &nodes, 500_000_000).expect("it is counted").others_share
    }

    #[test]
    #[expect(clippy::float_cmp, reason = "no rounding is involved")]
    fn interference_is_judged_on_the_cpus_in_use() {
        let layout = |nodes: usize| CpuLayout { nodes: (0..nodes).collect(), ..CpuLayout::default() };
        assert_eq!(others_share(None, 0.47), 0.5 / 64.0, "unpinned threads can move to idle CPUs");
        assert_eq!(others_share(Some(&layout(2)), 0.0), 0.25);
        assert_eq!(others_share(Some(&layout(20)), 0.47), 0.47, "one shared CPU is not diluted by the others");
    }
}
