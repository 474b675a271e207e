//! A node in a trial, and all that is observed of it.

use quorumbench_protocols::swim::{Event, Status, Swim as Node, Update};
use quorumbench_protocols::{Nanos, NodeId};

use super::observed::{FailedProbe, Observed, Survivor};
use super::scenario::Scenario;

pub(super) struct Member {
    pub(super) id: NodeId,
    pub(super) node: Node,
    /// Time of its one timer that counts: its deadline, or earlier.
    pub(super) wakes_at: Nanos,
    pub(super) sent: u64,
    /// Time since which it holds each crashed node to be dead, by id, and the incarnation that died.
    deaths: Vec<(Nanos, u32)>,
    /// The last times at which it took back a founder that did not crash, and admitted a newcomer.
    admitted_founder_at: Nanos,
    admitted_newcomer_at: Nanos,
}

impl Member {
    pub(super) fn new(id: NodeId, node: Node, scenario: &Scenario) -> Self {
        Self {
            id,
            node,
            wakes_at: Nanos::NEVER,
            sent: 0,
            deaths: vec![(Nanos::NEVER, 0); scenario.crashing.len()],
            admitted_founder_at: Nanos::ZERO,
            admitted_newcomer_at: Nanos::ZERO,
        }
    }

    /// Records the events of the node's last step, before which its deadline was `due`.
    pub(super) fn report(&mut self, due: Nanos, now: Nanos, scenario: &Scenario, observed: &mut Observed) {
        for index in 0..self.node.events().len() {
            match self.node.events()[index] {
                Event::ProbeFailed(target) => observed.failed_probes.push(FailedProbe { target, due, at: now }),
                Event::Changed(update) if update.status == Status::Dead => self.bury(now, update, scenario, observed),
                Event::Changed(update) => self.revive(update, scenario, observed),
            }
        }
        for member in self.node.admitted() {
            if scenario.newcomers.contains(&member.0) {
                self.admitted_newcomer_at = now;
            } else if !scenario.crashing.contains(&member.0) {
                self.admitted_founder_at = now;
            }
        }
    }

    /// Returns the state at the end of the trial, of a node that still runs.
    pub(super) fn survivor(&self, scenario: &Scenario) -> Survivor {
        let is_member = |id: &u32| self.node.status(NodeId(*id)) != Status::Dead;
        let newcomers = scenario.newcomers.clone().filter(is_member).count();
        let crashed = scenario.crashing.clone().filter(is_member).count();
        let founders = scenario.newcomers.start as usize - scenario.crashing.len();
        let has_founders = self.node.members() == founders + crashed + newcomers;
        let has_newcomers = newcomers == scenario.newcomers.len() && self.node.members() > 1;
        Survivor {
            id: self.id,
            knows_since: self.deaths.iter().map(|&(since, _)| since).collect(),
            has_founders_since: if has_founders { self.admitted_founder_at } else { Nanos::NEVER },
            has_newcomers_since: if has_newcomers { self.admitted_newcomer_at } else { Nanos::NEVER },
            messages_per_period: self.sent as f64 / self.node.periods().max(1) as f64,
        }
    }

    fn bury(
        &mut self,
        now: Nanos,
        Update { member, incarnation, .. }: Update,
        scenario: &Scenario,
        observed: &mut Observed,
    ) {
        let is_across = scenario.separates(self.id, member) && !scenario.crashing.contains(&member.0);
        observed.declare(member, now, is_across && now >= observed.crash_at);
        if member == self.id {
            observed.stopped.insert(member, now);
        } else if let Some(death) = self.deaths.get_mut(member.0 as usize) {
            *death = (death.0.min(now), incarnation);
        }
    }

    /// Records that a crashed member is not dead in the node's list. Only a refutation from before the crash may do that.
    fn revive(&mut self, Update { member, incarnation, .. }: Update, scenario: &Scenario, observed: &mut Observed) {
        let Some((since, dead)) = self.deaths.get_mut(member.0 as usize).filter(|death| death.0 < Nanos::NEVER) else {
            return;
        };
        if !scenario.extensions.rejoin || incarnation <= *dead {
            observed.revival.get_or_insert((self.id, member));
        }
        *since = Nanos::NEVER;
    }
}
