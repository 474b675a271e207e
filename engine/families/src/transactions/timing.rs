//! The times of a transfer on an idle cluster, from the config alone.

use std::time::Duration;

use quorumbench_config::spec::Point;
use quorumbench_protocols::commit::{Costs, Decider, Scheme};

use super::keys::{READ_ONLY, RECHECK, VOTE_TIMEOUT};
use super::settings::{CallSettings, Transactions};

/// The multiple of an idle cluster's time after which a timer that is `auto` expires.
const TIMER_MARGIN: u32 = 4;

/// The times from a coordinator to an idle participant and back.
#[derive(Clone, Copy, Default)]
pub(super) struct Trips {
    /// Without the log.
    question: Duration,
    /// Through the log.
    round: Duration,
}

/// A way through a transfer that meets no lock and no failure. Times are means, from its start.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    /// Until the last vote; zero if none can time out.
    pub(super) voted: Duration,
    pub(super) answered: Duration,
    pub(super) settled: Duration,
    /// The time for which a branch locks or reserves.
    pub(super) held: Duration,
    /// The time for which an audit sees the debit without all credits.
    pub(super) half_done: Duration,
    pub(super) records: u32,
}

/// The transfers of a point that cross participants, or else those within one.
#[derive(Clone, Copy)]
pub(super) struct Transfer<'a> {
    point: &'a Point,
    pub(super) settings: Transactions,
    pub(super) calls: CallSettings,
    pub(super) participants: u32,
    pub(super) costs: Costs,
}

/// Returns the longest time that a transaction takes, or waits for recovery or reconciliation.
pub(super) fn settling_time(point: &Point) -> Duration {
    if !point.has_transactions() {
        return Duration::ZERO;
    }
    let transfer = Transfer::of(point);
    transfer.slowest().settled.max(transfer.settings.recheck).max(transfer.calls.reconcile)
}

impl Trips {
    /// Adds up delays and syncs, each with the turn that follows it. `None` unless time is virtual, with a leader and even links.
    pub(super) fn of(point: &Point) -> Option<Self> {
        let Point { network, cost, .. } = point;
        let question = 2 * (network.client_delay + cost.turn);
        let sync = (cost.sync + cost.turn) * u32::from(!cost.sync.is_zero());
        let replication = 2 * (network.usual.delay + cost.turn) * u32::from(point.quorums().phase2() > 1);
        let is_even = network.round_trips.is_none()
            && network.links.is_empty()
            && network.usual.jitter.is_zero()
            && point.has_even_syncs();
        (point.is_virtual() && !point.cluster.protocol.is_leaderless() && is_even)
            .then_some(Self { question, round: question + sync + replication })
    }

    /// Returns the times on the links alone, to the nearest replica.
    pub(super) fn on_links(point: &Point) -> Self {
        let first = point.replica_nodes();
        let clients = (first..first + point.client_places()).filter(|_| point.has_links());
        let nearest =
            clients.flat_map(|client| (0..first).map(move |replica| point.round_trip(client, replica, 0))).min();
        Self { question: nearest.unwrap_or_default(), round: nearest.unwrap_or_default() }
    }
}

impl<'a> Transfer<'a> {
    pub(super) fn of(point: &'a Point) -> Self {
        let settings = Transactions::read(point);
        let calls = CallSettings::of(point);
        let participants = if settings.cross > 0.0 { u32::from(settings.participants) } else { 1 };
        let mut costs = settings.rules.costs(calls.sequencing, participants);
        // A branch that only reads is not told the outcome (XA, section 2.3.2).
        costs.records -= point.get::<u32>(&READ_ONLY);
        let mut transfer = Self { point, settings, calls, participants, costs };
        // A timer must outlast the slowest commit, whereas a config is refused only by the quickest.
        let round = point.commit_round_trip(&|_, _| Duration::ZERO) + point.cost.sync;
        let trips = Trips::of(point).unwrap_or_else(|| Trips { round, ..Trips::on_links(point) });
        let Timing { voted, settled, .. } = transfer.slowest_with(trips);
        if point.is_auto(&VOTE_TIMEOUT) {
            transfer.settings.vote_timeout = settings.vote_timeout.max(TIMER_MARGIN * voted);
        }
        if point.is_auto(&RECHECK) {
            transfer.settings.recheck = settings.recheck.max(TIMER_MARGIN * settled);
        }
        transfer
    }

    /// Returns the way of a transfer that commits.
    ///
    /// - `step` lengthens each round in which a participant works, but not confirms, cancels or compensations.
    /// - With n participants, `serial` adds n - 1 rounds to `none`, `2pc` and `tcc`, and `marks` adds n - 1 rounds and
    ///   as many records to a saga.
    /// - A transfer within one participant takes one round, or two with XA.
    /// - In schemes without locks, audits also take one round, and neither they nor transfers within one participant
    ///   ever roll back.
    pub(super) fn committed(&self, Trips { question, round }: Trips) -> Timing {
        let Self { calls: CallSettings { sequencing, step, relay, .. }, participants, costs, .. } = *self;
        let rules = self.settings.rules;
        let payees = participants - 1;
        let is_in_turn = sequencing.serial || rules.scheme == Scheme::Saga;
        let later_steps = if is_in_turn { payees } else { 0 };
        let asking = if costs.questions > 0 { question } else { Duration::ZERO };
        let relays = if sequencing.handover { relay / 2 * payees } else { Duration::ZERO };
        let answered = asking + round * costs.rounds_answered + step * (1 + later_steps) + relays;
        let has_deliveries = rules.scheme.has_messages() && payees > 0;
        let deliveries = if has_deliveries { relay / 2 + step } else { Duration::ZERO };
        let after_answer = round * (costs.rounds_settled - costs.rounds_answered) + deliveries;
        let settled = answered + after_answer;
        let has_timeout = matches!(rules.scheme, Scheme::TwoPhase | Scheme::ThreePhase | Scheme::Tcc) && payees > 0;
        let voted = match rules.scheme {
            Scheme::ThreePhase if has_timeout => answered,
            _ if has_timeout || rules.is_xa() => answered.saturating_sub(round),
            _ => Duration::ZERO,
        };
        let holds = (rules.scheme.has_locks() || rules.scheme == Scheme::Tcc) && costs.rounds_settled > 1;
        let held = if holds {
            settled.saturating_sub(asking + round + (round + step) * later_steps / 2)
        } else {
            Duration::ZERO
        };
        let marks = if sequencing.marks || sequencing.handover { round * payees } else { Duration::ZERO };
        let half_done = match rules.scheme {
            Scheme::None | Scheme::Saga => (round + step) * later_steps + marks + relays,
            scheme if scheme.has_messages() => after_answer,
            _ => Duration::ZERO,
        };
        Timing { voted, answered, settled, held, half_done, records: costs.records }
    }

    /// Returns the way of a transfer that the application rolls back; `None` if the scheme has no such way. A local transaction
    /// that fails takes no time to work.
    ///
    /// With n participants, a round of T and a one-way delay of d:
    ///
    /// | scheme | what fails | response after | log records |
    /// |---|---|---|---|
    /// | XA, `tcc` | the application gives up after all participants have worked | T | 2n |
    /// | `3pc` | the work of the last branch, in `PreCommit` | 2d + T | 2n - 1 |
    /// | `saga` | step k; the k - 1 earlier steps are compensated | 2kT | 2k + 1 |
    /// | `outbox`, `notify` | the payer's local transaction, so no message is written | T | 2 |
    /// | `half-message` | the payer's local transaction, so the broker discards the message | 2T | 4 |
    ///
    /// With `handover`, each compensation also waits for the relay, and for a log record at the broker.
    pub(super) fn rolled_back(&self, trips: Trips) -> Option<Timing> {
        let Trips { question, round } = trips;
        let committed = self.committed(trips);
        let rules = self.settings.rules;
        let ended =
            |answered, settled, records| Timing { answered, settled, half_done: Duration::ZERO, records, ..committed };
        let without = |rounds: u32, records| {
            let answered = committed.answered.saturating_sub(round * rounds);
            ended(answered, answered + round, records)
        };
        match rules.scheme {
            _ if self.participants == 1 => None,
            // A rollback needs no decision record, and that of XA no votes either.
            Scheme::Tcc => Some(without(1, 2 * self.participants)),
            Scheme::TwoPhase => rules.is_xa().then(|| without(2, 2 * self.participants)),
            Scheme::ThreePhase => Some(ended(question + round, question + 2 * round, 2 * self.participants - 1)),
            Scheme::Saga => Some(self.compensated(round, committed)),
            Scheme::Outbox | Scheme::Notify => Some(ended(round, round, 2)),
            Scheme::HalfMessage => Some(ended(2 * round, 3 * round, 4)),
            Scheme::None | Scheme::Implicit => None,
        }
    }

    /// The steps that a saga compensates when it rolls back.
    pub(super) fn steps_before_failure(&self) -> u32 {
        self.calls.sequencing.failing_step.map_or(self.participants - 1, u32::from)
    }

    /// Returns the way of a saga that rolls back.
    fn compensated(&self, round: Duration, committed: Timing) -> Timing {
        let CallSettings { sequencing, step, relay, .. } = self.calls;
        let steps = self.steps_before_failure();
        let marks = u32::from(sequencing.marks || sequencing.handover);
        let rounds_back_and_forth = steps * (2 + marks + u32::from(sequencing.handover));
        let half_done = round * rounds_back_and_forth + (step + relay) * steps;
        let has_opening = self.settings.rules.decider == Decider::Central && !sequencing.handover;
        let other_rounds = 1 + u32::from(has_opening);
        let answered = half_done + round * other_rounds;
        let closings = if sequencing.handover { self.participants - 1 } else { 1 };
        let records = rounds_back_and_forth + other_rounds + closings;
        Timing { answered, settled: answered, half_done, records, ..committed }
    }

    /// Returns a lower bound of the slowest way without a fault: every relay takes its whole interval.
    pub(super) fn slowest(&self) -> Timing {
        self.slowest_with(Trips::of(self.point).unwrap_or_else(|| Trips::on_links(self.point)))
    }

    fn slowest_with(&self, trips: Trips) -> Timing {
        let mut slow = *self;
        slow.calls.relay *= 2;
        let committed = slow.committed(trips);
        let rolled_back = slow.rolled_back(trips).filter(|_| self.settings.rollback > 0.0);
        rolled_back.filter(|timing| timing.settled > committed.settled).unwrap_or(committed)
    }
}
