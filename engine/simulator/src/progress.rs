//! Liveness check: a healed majority must make progress within a bounded time.

use quorumbench_protocols::NodeId;

use super::checked_protocol::CheckedProtocol;
use super::checks::{Checks, Violation, property};
use super::world::World;

/// Number of election timeouts within which everything must be answered and delivered. A healthy cluster needs a few for an
/// election and a few for clients to find the leader; one that is not done by then never will be.
///
/// There are two exceptions, in which the check waits for at most `EXTENSIONS` times this number. In a cluster with a window of
/// one slot, a node that was cut off for long receives only one slot per round trip. And clients that gave up may have queued
/// more batches than the cluster orders in that time. A referee names a longer time for a protocol whose timeouts grow.
const BOUND: u64 = 200;
const EXTENSIONS: u64 = 10;

impl<P: CheckedProtocol> World<P> {
    /// Waits until all batches are answered, one healthy node leads (if the protocol has leaders) and has left any joint
    /// configuration, and all healthy members have delivered the same slots. This must hold in each group.
    pub(super) fn await_progress(&mut self) -> Result<(), Violation> {
        let timeout = self.scenario.cluster.election_timeout_ns;
        let least = self.referee.as_ref().map_or(BOUND, |referee| referee.timeouts_to_decide().max(BOUND));
        let (mut gap, mut patience) = (self.gap(), least);
        let mut chosen = self.chosen();
        for waited in 0.. {
            let Some(lacking) = self.lacking() else { return Ok(()) };
            let now = self.gap();
            let orders = std::mem::replace(&mut chosen, self.chosen()) < chosen;
            if now < gap || orders && self.scenario.gives_up() > 0 {
                (gap, patience) = (gap.min(now), (waited + BOUND).min(EXTENSIONS * BOUND).max(least));
            }
            if waited >= patience {
                let healthy: Vec<_> = self.healthy.iter().map(|id| format!("n{id}")).collect();
                let detail = format!("{waited} election timeouts after {} were healed, {lacking}", healthy.join(" "));
                return Err(Violation::new(property::LIVENESS, detail));
            }
            self.run_until(self.now + timeout)?;
        }
        unreachable!("the loop returns when its patience is used up")
    }

    /// Returns the number of chosen slots in all groups.
    pub(super) fn chosen(&self) -> usize {
        self.checks.iter().map(Checks::chosen).sum()
    }

    /// Sums up the chosen slots that healthy nodes still lack, except nodes that have delivered nothing yet.
    fn gap(&self) -> usize {
        let of_group = |checks: &Checks| -> usize {
            let delivered = self.healthy.iter().map(|&at| checks.delivered(at)).filter(|&delivered| delivered > 0);
            delivered.map(|delivered| checks.chosen().saturating_sub(delivered)).sum()
        };
        self.checks.iter().map(of_group).sum()
    }

    /// Describes what is still missing; `None` if nothing is.
    fn lacking(&self) -> Option<String> {
        let waiting: usize = self.clients.iter().map(super::client::Client::in_flight).sum();
        if !self.clients.iter().all(super::client::Client::is_done) {
            return Some(format!("{waiting} batches got no response"));
        }
        let (group, lacking) = (0..self.checks.len()).find_map(|group| Some((group, self.lacking_in(group)?)))?;
        Some(if self.checks.len() > 1 { format!("in group {group}, {lacking}") } else { lacking })
    }

    fn lacking_in(&self, group: usize) -> Option<String> {
        let leads = |&at: &usize| self.replicas[at].protocol(group).is_some_and(|protocol| protocol.view().leads);
        let leaders: Vec<_> = self.healthy.iter().copied().filter(leads).collect();
        if leaders.len() != 1 && !P::LEADERLESS {
            let hint = if leaders.len() == self.healthy.len() {
                "; a protocol without a leader sets `const LEADERLESS`"
            } else {
                ""
            };
            return Some(format!("{} of them are leaders{hint}", leaders.len()));
        }
        let members = leaders.first().and_then(|&leader| self.replicas[leader].protocol(group)?.members());
        if members.is_some_and(|members| !members.outgoing.is_empty()) {
            return Some(format!("n{} has not left a joint configuration", leaders[0]));
        }
        // Nodes that are not members need not catch up.
        let counts = |at: usize| members.is_none_or(|members| members.all().contains(NodeId(at as u32)));
        let checks = &self.checks[group];
        let chosen = checks.chosen();
        let behind = self.healthy.iter().find(|&&at| counts(at) && checks.delivered(at) < chosen)?;
        Some(format!("n{behind} has delivered {} of {chosen} slots", checks.delivered(*behind)))
    }
}
