//! Proposers of basic Paxos that compete.

use quorumbench_config::spec::duration_text;
use quorumbench_config::text::{thousands, time_text};

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::diagnosis::warnings;

pub(crate) const LIVELOCK: WarningKind = warning(
    warnings::LIVELOCK,
    "proposers of basic Paxos kept preempting each other, and decided almost nothing",
    "raise cluster.backoff",
)
.told("Livelock: ")
.raised_by(livelock);

/// Warns if proposers overtook each other without end (*Paxos Made Simple*, section 2.4). Without a majority, each begins a round
/// only once an election timeout.
fn livelock(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let (rounds, slots) = (measured.together.rounds, measured.busiest.slots);
    let timeouts = measured.window_ns / point.cluster.election_timeout.as_nanos() as u64 + 1;
    let explained = timeouts * point.cluster.replicas as u64 * u64::from(point.cluster.groups);
    (rounds > explained + MAX_ROUNDS_PER_SLOT * slots).then(|| {
        format!(
            "{} rounds of phase 1, one every {}, decided {} slots, with a cluster.backoff of {}; raise it",
            thousands(rounds as f64),
            time_text(measured.window_ns as f64 / rounds as f64),
            thousands(slots as f64),
            duration_text(point.cluster.backoff)
        )
    })
}

const MAX_ROUNDS_PER_SLOT: u64 = 100;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn two_proposers_without_backoff_are_in_a_livelock() {
        let config = "cluster = { protocol = 'paxos', proposers = 2 }\nnetwork.delay = '500us'
            load = { arrival = 'closed', outstanding = 2, clients = 2 }";
        assert!(is_raised(&LIVELOCK, config, &["backoff=0us", "duration=100ms"]));
        assert!(!is_raised(&LIVELOCK, config, &["backoff=5ms", "duration=100ms"]));
    }
}
