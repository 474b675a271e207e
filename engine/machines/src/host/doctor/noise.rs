//! Checks for competition: other processes, and other machines on the same host.

use super::{Finding, deltas};
use crate::host::{Root, quota_cores};

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    vec![pressure(root), steal(root), quota(root)]
}

/// Share of the time from which waiting threads of others affect the figures.
const BUSY_PERCENT: f64 = 5.0;

fn pressure(root: &Root) -> Finding {
    let check = "noise.pressure";
    // Format: "some avg10=0.00 avg60=0.00 avg300=0.00 total=0"
    let waiting = root.text("/proc/pressure/cpu").and_then(|text| {
        let some = text.lines().find(|line| line.starts_with("some "))?;
        let share = some.split_whitespace().find_map(|part| part.strip_prefix("avg10="))?.parse::<f64>().ok()?;
        (0.0..=100.0).contains(&share).then_some(share)
    });
    let Some(share) = waiting else {
        return Finding::unknown(check, "the kernel does not report CPU pressure (psi=1 at boot)");
    };
    let what = format!("tasks waited for a core in {share:.0} % of the last ten seconds");
    if share < BUSY_PERCENT {
        return Finding::ok(check, what);
    }
    Finding::warn(check, what)
        .costs("other programs are running: nodes will wait for cores too, as on a smaller machine")
        .todo("find them with top, and stop them; or wait until they finish")
}

fn steal(root: &Root) -> Finding {
    let check = "noise.steal";
    match deltas::stolen_since_boot(root) {
        None => Finding::unknown(check, "the kernel does not report stolen time"),
        Some(share) if share < 0.001 => Finding::ok(check, "the hypervisor took none of this machine's CPU time"),
        Some(share) => Finding::note(
            check,
            format!("since boot, the hypervisor took {:.1} % of this machine's CPU time", share * 100.0),
        )
        .costs("stolen time raises p99 and above, and cannot be prevented from within this machine")
        .todo("a run's manifest records the time stolen during it; repeat runs that lost much"),
    }
}

fn quota(root: &Root) -> Finding {
    let check = "noise.quota";
    match quota_cores(root) {
        None => Finding::ok(check, "this process has no CPU quota"),
        Some(cores) => Finding::warn(check, format!("this process has a CPU quota of {cores:.2} cores, and is throttled when that is used up"))
            .costs("throttling lasts for the rest of a period, usually 100 ms, and dominates p99")
            .todo("run without a limit on CPU time (docker run without --cpus; cpu.max of its group: max), and limit cores instead: taskset, --cpuset-cpus"),
    }
}
