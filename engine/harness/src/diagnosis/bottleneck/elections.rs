//! The rule for a cluster that loses its leaders without a fault. Resent commands then fill resources that are not the cause.

use quorumbench_config::spec::duration_text;
use quorumbench_config::spec::keys::ELECTION_TIMEOUT;

use super::{Bottleneck, Evidence, Resource};
use crate::diagnosis::rules::elections::has_lost_a_leader;

impl Evidence<'_> {
    /// Names the election timeout, if arithmetic explains the loss of a leader, or timeouts took much of the window.
    pub(super) fn elections(&self) -> Option<Bottleneck> {
        let Self { point, .. } = self;
        let measured = self.measured;
        let protocol = point.cluster.protocol;
        if !protocol.elects() || !protocol.info().uses_transports || !has_lost_a_leader(point, measured) {
            return None;
        }
        let key = ELECTION_TIMEOUT.full();
        let timeout = point.cluster.election_timeout;
        let lost = format!("replicas lost their leader without a fault, at a timeout of {}", duration_text(timeout));
        if let Some(short) = point.short_timeout() {
            let evidence = format!("{lost}, because {}", short.evidence());
            return Some(Bottleneck::new(
                Resource::Elections,
                &key,
                evidence,
                &format!("Raise {key} {}", short.remedy()),
            ));
        }
        // Each replica of a group counts each election.
        let per_group =
            measured.together.leader_changes as f64 / point.copies() as f64 / f64::from(point.cluster.groups);
        let is_leaderless = measured.groups_led.iter().all(|led| *led == [0, 0]);
        let is_frequent = per_group * timeout.as_nanos() as f64 >= MIN_TIMED_OUT * measured.window_ns as f64;
        (is_frequent || is_leaderless)
            .then(|| Bottleneck::new(Resource::Elections, &key, lost, &format!("Raise {key}")))
    }
}

/// The share of the window from which the timeouts before elections limit the throughput.
const MIN_TIMED_OUT: f64 = 0.1;
