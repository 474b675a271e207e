//! A trial: updates, a partition and a newcomer, and the cost of agreeing again after each.

use quorumbench_protocols::reconcile::Replica;
use quorumbench_protocols::{NodeId, Prng};

use super::world::{Sent, World};
use crate::stores::settings::Replication;

/// Settings of a trial.
pub(super) struct Plan<'a, R: Replica> {
    pub(super) replication: &'a Replication,
    pub(super) nodes: usize,
    pub(super) links: Vec<(usize, usize)>,
    /// Neighbours of the replica that joins.
    pub(super) newcomer: Vec<usize>,
    /// Number of the round before the first.
    pub(super) begin: u64,
    /// Creates a replica from its id and a seed.
    pub(super) replica: &'a dyn Fn(NodeId, u64) -> R,
    /// Draws the next update of a user.
    pub(super) draw: &'a dyn Fn(&mut Prng) -> R::Update,
    /// Deletions made during the partition.
    pub(super) deletions: Vec<R::Update>,
    /// Examines the databases at the end; `None` for data types.
    pub(super) remains: &'a dyn Fn(&[R]) -> Option<Remains>,
}

/// Results of a trial.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Trial {
    /// Updates that changed a replica's state.
    pub(super) updates: u64,
    /// Messages sent until all replicas agreed on the updates.
    pub(super) sent: Sent,
    /// Rounds from the last update until then; `None` if the replicas did not agree in time.
    pub(super) agreed: Option<u64>,
    /// Cost of agreeing after the partition; `None` without a partition, or without agreement in time.
    pub(super) caught_up: Option<Reached>,
    /// Cost of agreeing after a replica joined; `None` likewise.
    pub(super) joined: Option<Reached>,
    /// All replicas agreed at the end.
    pub(super) is_settled: bool,
    /// Turns of all replicas together.
    pub(super) turns: u64,
    pub(super) remains: Option<Remains>,
}

/// Cost of agreeing again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reached {
    pub(super) rounds: u64,
    pub(super) bytes: u64,
}

/// State of the databases at the end of a trial.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Remains {
    /// Share of the deleted items that reappeared; `None` if none was deleted.
    pub(super) resurrected: Option<f64>,
    /// Mean number of death certificates on a replica.
    pub(super) certificates: f64,
    /// Number of times that a whole database was sent.
    pub(super) wholes: u64,
}

/// Rounds after which a trial gives up waiting for agreement.
const PATIENCE: u64 = 10_000;

/// Runs a trial; `None` if `go_on`, which is called in every round, returns false.
pub(super) fn run<R: Replica>(plan: &Plan<'_, R>, prng: &Prng, go_on: &dyn Fn() -> bool) -> Option<Trial> {
    let seeds = prng.fork(0);
    let replica = |number: usize| (plan.replica)(NodeId(number as u32), seeds.fork(number as u64).next_u64());
    let replicas = (0..plan.nodes).map(replica).collect();
    let mut world = World::new(replicas, plan.replication, plan.begin, prng.fork(1));
    plan.links.iter().for_each(|&(one, other)| world.link(one, other));
    let mut course = RunningTrial { plan, world, users: prng.fork(2), due: 0.0, go_on };
    let mut trial = Trial::default();
    course.all(&mut trial, &replica).ok()?;
    let RunningTrial { world, .. } = course;
    trial.is_settled = world.agrees();
    trial.turns = (world.round - plan.begin) * plan.nodes as u64;
    trial.remains = (plan.remains)(&world.replicas);
    Some(trial)
}

/// The error of a trial that was interrupted.
struct Stopped;

/// A running trial.
struct RunningTrial<'a, R: Replica> {
    plan: &'a Plan<'a, R>,
    world: World<'a, R>,
    users: Prng,
    /// Updates that are due, including a fraction of the next.
    due: f64,
    go_on: &'a dyn Fn() -> bool,
}

impl<R: Replica> RunningTrial<'_, R> {
    /// Runs all phases in turn, and stops after one without agreement.
    fn all(&mut self, trial: &mut Trial, replica: &dyn Fn(usize) -> R) -> Result<(), Stopped> {
        let rules = self.plan.replication;
        let mut left = rules.updates as u64;
        loop {
            let count = self.due().min(left);
            trial.updates += self.update(count);
            left -= count;
            if left == 0 {
                break;
            }
            self.round()?;
        }
        trial.agreed = self.settle()?;
        trial.sent = self.world.sent;
        if trial.agreed.is_some() && (rules.partition > 0 || !self.plan.deletions.is_empty()) {
            trial.caught_up = self.part()?;
        }
        if self.world.agrees() && rules.newcomer {
            trial.joined = self.join(replica(self.plan.nodes))?;
        }
        Ok(())
    }

    fn round(&mut self) -> Result<(), Stopped> {
        self.world.round();
        (self.go_on)().then_some(()).ok_or(Stopped)
    }

    /// Runs rounds until all replicas agree, and returns their number; `None` if they did not agree in time.
    fn settle(&mut self) -> Result<Option<u64>, Stopped> {
        for rounds in 0..PATIENCE {
            if self.world.agrees() {
                return Ok(Some(rounds));
            }
            self.round()?;
        }
        Ok(None)
    }

    /// Number of updates that are due in this round.
    fn due(&mut self) -> u64 {
        self.due += self.plan.replication.update_rate;
        let count = self.due as u64;
        self.due -= count as f64;
        count
    }

    /// Applies `count` updates to random replicas, and returns how many changed a state.
    fn update(&mut self, count: u64) -> u64 {
        let mut changes = 0;
        for _ in 0..count {
            let update = (self.plan.draw)(&mut self.users);
            changes += u64::from(self.ask_one_of(self.plan.nodes, &update));
        }
        changes
    }

    /// Applies an update to a random one of the first `nodes` replicas, and returns whether it changed the state.
    fn ask_one_of(&mut self, nodes: usize, update: &R::Update) -> bool {
        let at = self.users.below(nodes as u64) as usize;
        self.world.replicas[at].update(update)
    }

    /// Partitions the replicas for the configured number of rounds, and heals the partition.
    fn part(&mut self) -> Result<Option<Reached>, Stopped> {
        let (rules, nodes) = (self.plan.replication, self.plan.nodes);
        let mut whole = nodes;
        if rules.partition > 0 {
            whole -= rules.cut_off_of(nodes);
            self.world.cut_behind(whole);
        }
        for deletion in &self.plan.deletions {
            self.ask_one_of(whole, deletion);
        }
        for _ in 0..rules.partition {
            let count = self.due();
            self.update(count);
            self.round()?;
        }
        self.world.heal();
        let before = self.world.sent.size.bytes();
        let rounds = self.settle()?;
        Ok(rounds.map(|rounds| Reached { rounds, bytes: self.world.sent.size.bytes() - before }))
    }

    /// Adds a replica without any state.
    fn join(&mut self, newcomer: R) -> Result<Option<Reached>, Stopped> {
        let number = self.plan.nodes;
        self.world.replicas.push(newcomer);
        self.plan.newcomer.iter().for_each(|&other| self.world.link(number, other));
        self.world.watched = (number, 0);
        let rounds = self.settle()?;
        Ok(rounds.map(|rounds| Reached { rounds, bytes: self.world.watched.1 }))
    }
}
