//! Divides response times into stages, from the samples of clients and leaders.
//!
//! Only times of one clock are subtracted from each other, so the clocks of hosts need not agree.
//!
//! Clients and leaders time the same sample of batches, which is all of a light load. The sample divides the mean
//! service time, which is known of all commands. The answer of a run of one point names the longest stage, and another
//! if it leads in the slowest hundredth.
//!
//! A replica that restarts, or whose process is killed, loses its samples, so the batches that it led count as
//! unattributed. Under overload, an abandoned command counts only the time that it had spent so far, which lowers the
//! means of the later stages.

use std::collections::BTreeMap;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Point;
use quorumbench_node::measure::{ClientTimes, Recording};
use quorumbench_node::replica::node::LeaderTimes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::node_report::NodeReport;

mod commit;

use commit::CommitTimes;

/// The stages of the commands that were due in the window.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Stages {
    /// The batches from which the stages after the client's are known.
    pub samples: usize,
    /// The means of all commands. They add up to the mean response time.
    pub mean: StageTimes,
    /// The means of the slowest hundredth of the sampled commands; null without samples.
    pub slowest: Option<StageTimes>,
    /// The mean commit, divided into disk and network; absent if no replica waited for a disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitTimes>,
}

/// Mean times. Those at the leader and on the way are null unless commands go through a log of this program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StageTimes {
    /// From due until sent.
    pub(crate) client_ns: f64,
    /// From the leader's turn that received a batch, until the batch entered the window.
    pub(crate) queue_ns: Option<f64>,
    /// From there until the turn that applied it.
    pub commit_ns: Option<f64>,
    /// The turn that applied it, until its answers left.
    pub(crate) apply_ns: Option<f64>,
    /// The links to the leader and back, and the waits for its thread and the client's.
    pub(crate) way_ns: Option<f64>,
    /// From sent until answered, for reads that bypass the log; absent without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) read_ns: Option<f64>,
    /// Time that is not attributed: of batches that a fault made the client send again.
    pub other_ns: f64,
}

/// The stages of one batch in nanoseconds, in the order of [`StageTimes`].
#[derive(Clone, Copy)]
struct Joined {
    commands: f64,
    stages: [u64; 7],
}

impl Stages {
    /// Returns `None` if no command was due. In a cluster that `is_steady`, the first copy of each batch reaches the leader.
    pub fn of(point: &Point, nodes: &[NodeReport], recording: &Recording, is_steady: bool) -> Option<Self> {
        let service_ns = Some(recording.service.mean()).filter(|_| !recording.response.is_empty())?;
        let client_ns = (recording.response.mean() - service_ns).max(0.0).round();
        let mut batches = joined(nodes, is_steady);
        if batches.is_empty() {
            let mean = StageTimes { client_ns, other_ns: service_ns.round(), ..StageTimes::default() };
            return Some(Self { samples: 0, mean, slowest: None, commit: None });
        }
        // The histograms have every command, so the samples give only the proportions.
        let mut mean = means(&batches, 1.0);
        let scale = service_ns / mean[1..].iter().sum::<f64>().max(1.0);
        mean = mean.map(|ns| ns * scale);
        mean[0] = client_ns;
        batches.shared_sort_by_key(|batch| std::cmp::Reverse(batch.stages.iter().sum::<u64>()));
        let mean = StageTimes::from(mean);
        let commit = mean.commit_ns.and_then(|commit_ns| CommitTimes::of(point, nodes, commit_ns));
        Some(Self { samples: batches.len(), mean, slowest: Some(means(&batches, 0.01).into()), commit })
    }

    /// Returns the mean times as [`StageTimes::named`] does, with the parts of the commit in its place.
    pub fn named(self) -> Vec<(&'static str, f64)> {
        let mut named = self.mean.named();
        if let Some(CommitTimes { disk_ns, network_ns }) = self.commit {
            let parts = [("the commit's network", network_ns), ("the commit's wait for disks", disk_ns)];
            named.splice(StageTimes::COMMIT..=StageTimes::COMMIT, parts);
        }
        named
    }
}

impl StageTimes {
    /// The index of the commit in [`Self::named`].
    pub const COMMIT: usize = 2;

    /// Returns the times in their order, each with the words for it in a sentence.
    pub fn named(self) -> Vec<(&'static str, f64)> {
        vec![
            ("waiting in the client", self.client_ns),
            ("the leader's queue", self.queue_ns.unwrap_or_default()),
            ("the commit", self.commit_ns.unwrap_or_default()),
            ("applying and responding", self.apply_ns.unwrap_or_default()),
            ("the network to the leader and back", self.way_ns.unwrap_or_default()),
            ("reads beside the log", self.read_ns.unwrap_or_default()),
            ("unattributed time", self.other_ns),
        ]
    }

    pub fn sum(self) -> f64 {
        self.named().iter().map(|(_, ns)| ns).sum()
    }
}

impl From<[f64; 7]> for StageTimes {
    fn from(stages: [f64; 7]) -> Self {
        let [client_ns, queue, commit, apply, way, read, other_ns] = stages.map(f64::round);
        let [queue_ns, commit_ns, apply_ns, way_ns] = [queue, commit, apply, way].map(Some);
        Self { client_ns, queue_ns, commit_ns, apply_ns, way_ns, read_ns: (read > 0.0).then_some(read), other_ns }
    }
}

/// Returns the batches that every node has sampled; only reads if no leader has any, and none without a leader.
fn joined(nodes: &[NodeReport], is_steady: bool) -> Vec<Joined> {
    let of_leaders = || nodes.iter().flat_map(|node| &node.leading).map(|leading| &leading.samples);
    let max_hashes = of_leaders().map(|samples| samples.max_hash).chain(nodes.iter().map(|node| node.samples.max_hash));
    let max_hash = max_hashes.min().unwrap_or_default();
    let at_leaders: BTreeMap<_, _> = of_leaders().flat_map(|samples| &samples.all).copied().collect();
    let of_clients = nodes.iter().flat_map(|node| &node.samples.all);
    let has_leader = of_leaders().next().is_some();
    let of_clients =
        of_clients.filter(|(id, it)| id.hash() <= max_hash && (!at_leaders.is_empty() || has_leader && !it.is_logged));
    of_clients.map(|(id, client)| join(client, at_leaders.get(id), is_steady)).collect()
}

fn join(client: &ClientTimes, leader: Option<&LeaderTimes>, is_steady: bool) -> Joined {
    let mut rest_ns = client.service_ns;
    let stages = if client.is_logged && (is_steady || leader.is_some() && !client.is_resent) {
        let moments = leader.map(|at| [at.received, at.admitted, at.applied, at.answered]).unwrap_or_default();
        // A client may give up before the leader is done.
        let [queue, commit, apply] = [0, 1, 2].map(|stage| {
            let took_ns = moments[stage + 1].saturating_since(moments[stage]).min(rest_ns);
            rest_ns -= took_ns;
            took_ns
        });
        [client.lag_ns, queue, commit, apply, rest_ns, 0, 0]
    } else if !client.is_logged && (is_steady || !client.is_resent) {
        [client.lag_ns, 0, 0, 0, 0, rest_ns, 0]
    } else {
        [client.lag_ns, 0, 0, 0, 0, 0, rest_ns]
    };
    Joined { commands: client.commands.into(), stages }
}

/// Returns the mean stages of the first `share` of the commands.
fn means(batches: &[Joined], share: f64) -> [f64; 7] {
    let commands = share * batches.iter().map(|batch| batch.commands).sum::<f64>();
    let mut left = commands;
    let mut means = [0.0; 7];
    for batch in batches {
        let weight = batch.commands.min(left);
        left -= weight;
        means.iter_mut().zip(batch.stages).for_each(|(mean, ns)| *mean += ns as f64 * weight / commands);
    }
    means
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Nanos;

    use super::*;

    const CLIENT: ClientTimes =
        ClientTimes { commands: 1, lag_ns: 5, service_ns: 100, is_logged: true, is_resent: false };

    fn leader(received: u64) -> LeaderTimes {
        let [received, admitted, applied, answered] = [0, 10, 40, 45].map(|ns| Nanos(received + ns));
        LeaderTimes { place: 0, received, admitted, applied, answered }
    }

    #[test]
    fn a_leaders_clock_may_be_days_ahead() {
        for received in [0, 3 * 86_400_000_000_000] {
            assert_eq!(join(&CLIENT, Some(&leader(received)), false).stages, [5, 10, 30, 5, 55, 0, 0]);
        }
    }

    #[test]
    fn a_batch_that_was_given_up_ends_in_the_stage_that_it_had_reached() {
        let given_up = ClientTimes { service_ns: 25, ..CLIENT };
        assert_eq!(join(&given_up, Some(&leader(0)), true).stages, [5, 10, 15, 0, 0, 0, 0]);
        assert_eq!(join(&given_up, None, true).stages, [5, 0, 0, 0, 25, 0, 0]);
    }

    #[test]
    fn a_batch_that_a_fault_may_have_cost_is_not_attributed() {
        let resent = ClientTimes { is_resent: true, ..CLIENT };
        assert_eq!(join(&resent, Some(&leader(0)), false).stages, [5, 0, 0, 0, 0, 0, 100]);
        assert_eq!(join(&CLIENT, None, false).stages, [5, 0, 0, 0, 0, 0, 100]);
    }

    #[test]
    fn a_read_beside_the_log_has_a_stage_of_its_own() {
        assert_eq!(join(&ClientTimes { is_logged: false, ..CLIENT }, None, false).stages, [5, 0, 0, 0, 0, 100, 0]);
    }

    #[test]
    fn samples_are_weighted_by_their_commands() {
        let batches = [Joined { commands: 1.0, stages: [800; 7] }, Joined { commands: 199.0, stages: [0; 7] }];
        assert_eq!([1.0, 0.01].map(|share| means(&batches, share)[2] as u64), [4, 400]);
    }
}
