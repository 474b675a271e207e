//! CPU time that a run did not get, because other programs used it or the host stole it.

use std::time::Instant;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Root;

/// Shares of the time of the cores to which the run pins its threads, or else of all that it may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Interference {
    /// Used by other programs on this machine. Time in interrupts is left out, since most of it is the run's own
    /// network.
    pub others_share: f64,
    /// Stolen by the host of this virtual machine.
    pub stolen_share: f64,
}

impl Interference {
    /// Returns true if the interference casts doubt on figures that were measured meanwhile.
    pub fn is_much(&self) -> bool {
        self.others_share >= MUCH || self.stolen_share >= MUCH
    }

    /// Returns true if a window of this length can show the interference. The kernel counts in ticks, and two of them may fall
    /// into a window by chance.
    pub fn shows_in(&self, window_ns: u64) -> bool {
        self.others_share.max(self.stolen_share) * window_ns as f64 > 2.0 * TICK_NS
    }
}

/// Share from which interference counts.
const MUCH: f64 = 0.1;

impl std::fmt::Display for Interference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [others, stolen] = [self.others_share, self.stolen_share].map(|share| share * 100.0);
        match (self.others_share >= MUCH, self.stolen_share >= MUCH) {
            (true, true) => {
                write!(f, "other programs took {others:.0} % of the cores, and the hypervisor {stolen:.0} %")
            }
            (false, true) => write!(f, "the hypervisor took {stolen:.0} % of the cores"),
            (_, false) => write!(f, "other programs took {others:.0} % of the cores"),
        }
    }
}

/// CPU time counted by the kernel for some cores, up to one moment.
#[derive(Clone, Copy, Debug)]
pub struct CoreTimes {
    at: Instant,
    cores: usize,
    /// Time used by programs, and time stolen by the host; `None` where the kernel does not count these cores.
    counted_ns: Option<[f64; 2]>,
}

impl CoreTimes {
    /// Reads the times from `/proc/stat`.
    pub fn read(root: &Root, cores: &[usize]) -> Self {
        Self::of(&root.text("/proc/stat").unwrap_or_default(), Instant::now(), cores)
    }

    /// Reads the times of each core apart.
    pub fn read_each(root: &Root, cores: &[usize]) -> Vec<Self> {
        let (stat, at) = (root.text("/proc/stat").unwrap_or_default(), Instant::now());
        cores.iter().map(|&core| Self::of(&stat, at, &[core])).collect()
    }

    fn of(stat: &str, at: Instant, cores: &[usize]) -> Self {
        let of_core = |core: &usize| {
            let [user, nice, system, idle, .., stolen] = core_ticks(stat, &format!("cpu{core}"))?;
            Some([user + nice + system, stolen, idle])
        };
        let sum = |sum: [u64; 3], core: [u64; 3]| [0, 1, 2].map(|field| sum[field] + core[field]);
        let ticks = cores.iter().map(of_core).try_fold([0; 3], |ticks, core| Some(sum(ticks, core?)));
        // Some sandboxes report zeros instead of real counters.
        let ticks = ticks.filter(|[used, _, idle]| used + idle > 0);
        let counted_ns = ticks.map(|[used, stolen, _]| [used, stolen].map(|ticks| ticks as f64 * TICK_NS));
        Self { at, cores: cores.len(), counted_ns }
    }

    /// Returns the interference on these cores since `before`; `own_cpu_ns` is the time that the run itself used.
    pub fn since(&self, before: &Self, own_cpu_ns: u64) -> Option<Interference> {
        self.used_since(before).map(|used| used.interference(own_cpu_ns))
    }

    /// Returns the use of these cores since `before`.
    pub fn used_since(&self, before: &Self) -> Option<CoreUse> {
        let ([used_before, stolen_before], [used, stolen]) = before.counted_ns.zip(self.counted_ns)?;
        let whole_ns = self.at.duration_since(before.at).as_nanos().max(1) as f64 * self.cores as f64;
        Some(CoreUse { whole: whole_ns, used: used - used_before, stolen: stolen - stolen_before })
    }
}

/// Use of some cores between two moments, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct CoreUse {
    /// Time of all cores together.
    whole: f64,
    used: f64,
    stolen: f64,
}

impl CoreUse {
    /// Returns the use of both sets of cores together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { whole: self.whole + other.whole, used: self.used + other.used, stolen: self.stolen + other.stolen }
    }

    /// Returns the interference with a run that used `own_cpu_ns` itself.
    pub fn interference(self, own_cpu_ns: u64) -> Interference {
        let share = |ns: f64| (ns / self.whole).clamp(0.0, 1.0);
        Interference { others_share: share(self.used - own_cpu_ns as f64), stolen_share: share(self.stolen) }
    }
}

/// Nanoseconds of a tick: `/proc/stat` counts in hundredths of a second on all supported architectures.
const TICK_NS: f64 = 1e7;

/// Returns the ticks of the core `name`, or of all cores for `cpu`: user, nice, system, idle, iowait, irq, softirq, steal.
pub(crate) fn core_ticks(stat: &str, name: &str) -> Option<[u64; 8]> {
    let line = stat.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    let values = line.split_whitespace().map(|value| value.parse().ok()).take(8).collect::<Option<Vec<u64>>>()?;
    values.try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const STAT: &str = "cpu  900 0 90 0 0 0 0 30\ncpu0 100 5 20 900 10 3 7 4 0 0\ncpu1 200 0 30 800 0 0 0 6 0 0\ncpu10 7 0 0 0 0 0 0 0 0 0\n";

    fn read(stat: &str, cores: &[usize]) -> CoreTimes {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::create_dir(folder.path().join("proc")).expect("a folder");
        std::fs::write(folder.path().join("proc/stat"), stat).expect("written");
        CoreTimes::read(&Root::at(folder.path()), cores)
    }

    #[test]
    fn the_runs_own_cpu_time_is_not_interference() {
        let before = read(STAT, &[0, 1]);
        let later =
            STAT.replace("cpu0 100", "cpu0 160").replace("800 0 0 0 6", "800 0 0 0 16").replace("3 7 4", "90 90 4");
        let after = CoreTimes { at: before.at + Duration::from_secs(1), ..read(&later, &[0, 1]) };
        let interference = |own_cpu_ns| after.since(&before, own_cpu_ns).expect("both are counted");
        assert_eq!(interference(200_000_000), Interference { others_share: 0.2, stolen_share: 0.05 });
        assert_eq!(interference(900_000_000), Interference { others_share: 0.0, stolen_share: 0.05 });
    }

    #[test]
    fn a_share_is_judged_only_over_a_time_that_can_show_it() {
        let shows = |others_share, ms: u64| Interference { others_share, stolen_share: 0.0 }.shows_in(ms * 1_000_000);
        assert!(!shows(0.1, 50) && !shows(0.3, 50));
        assert!(shows(0.5, 50) && shows(0.1, 300));
    }

    #[test]
    fn only_the_cores_that_may_be_used_count() {
        assert_eq!(read(STAT, &[1]).counted_ns, Some([230.0 * TICK_NS, 6.0 * TICK_NS]));
        let uncounted = [read(STAT, &[2]), read("cpu  0 0 0 0 0 0 0 0\ncpu0 0 0 0 0 0 0 0 0\n", &[0]), read("", &[0])];
        for times in uncounted {
            assert_eq!(times.since(&read(STAT, &[0]), 0), None, "{times:?}");
        }
    }
}
