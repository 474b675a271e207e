//! Read-modify-writes that starve each other at a hot key.

use quorumbench_node::measure::OutcomeCounts;
use quorumbench_node::settings::{OnConflict, OperationKind};

use crate::cluster::Measured;
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const HOT_KEY: WarningKind = warning(
    "hot_key",
    "read-modify-writes at a hot key conflicted so often that some timed out, or outlasted the run",
    "set load.on_conflict to \"fail\", or spread load.keys",
)
.told("")
.raised_by(hot_key);

/// Warns if read-modify-writes timed out or outlasted the window while most swaps conflicted, and no outage explains that. Of all
/// swaps on one version of a key, only one succeeds, whatever the protocol. The backlog of an outage can thus start a retry storm.
fn hot_key(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let OutcomeCounts { swaps, conflicts, .. } = measured.operations.as_ref()?.outcomes;
    let is_retried = point.shares().of(OperationKind::Rmw) > 0.0 && point.on_conflict() == OnConflict::Retry;
    let Measured { faults, recording, window_ns, .. } = measured;
    let longest_ns = recording.response.max();
    let outage_ns = faults.iter().filter_map(|fault| fault.gap_ns).max().unwrap_or(0);
    let outlasts_faults = faults.is_empty() || longest_ns > (window_ns / 2).max(4 * outage_ns);
    let is_starved = outlasts_faults && (recording.tally.unanswered > 0 || longest_ns > *window_ns);
    (is_retried && is_starved && 2 * conflicts > swaps).then(|| {
        format!(
            "{} % of all swaps conflicted, and some read-modify-writes retried until they timed out or the load ended; \
             set load.on_conflict to \"fail\", or spread load.keys",
            100 * conflicts / swaps
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn retries_that_time_out_at_one_key_are_named() {
        let config = "cluster.machine = 'kv'\nbatch.commands = 1\nnetwork.delay = '5ms'
            load = { rmw = 1, arrival = 'closed', outstanding = 32, timeout = '100ms' }";
        assert!(is_raised(&HOT_KEY, config, &["keys=uniform:1"]));
        assert!(!is_raised(&HOT_KEY, config, &["keys=uniform:1000"]));
    }
}
