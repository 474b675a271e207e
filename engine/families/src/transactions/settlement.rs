//! The part of a result line that tells how transactions came to settle, and what theory predicts for the whole mix of them.

use std::time::Duration;

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::{Fault, FaultKind, Target};
use quorumbench_harness::family::{Findings, LinePart};
use quorumbench_node::measure::transactions::{CallCounts, TransactionRecording};
use quorumbench_protocols::NodeId;
use quorumbench_protocols::commit::{self, Scheme};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use super::settings::Transactions;
use super::timing::{Timing, Transfer, Trips};

pub(super) const PART: LinePart = LinePart {
    key: "settlement",
    of: |point, measured, _| {
        let window = Duration::from_nanos(measured.window_ns);
        let settlement =
            measured.recording.transactions.as_deref().map(|recording| Settlement::of(point, recording, window));
        Ok(settlement.map(|settlement| Findings { value: json!(settlement), ..Findings::default() }))
    },
    schema: SchemaGenerator::subschema_for::<Settlement>,
};

/// The ways in which the transactions of the window came to settle. A count is null where the scheme has no such calls or rows.
#[derive(Serialize, JsonSchema)]
struct Settlement {
    /// Steps of sagas that were undone.
    compensated: u64,
    /// Calls that were made again: after a failure, or by a recovery that found them done.
    repeated: Option<u64>,
    /// Confirms and cancels that failed `tries` times, so that a person would be called. They are still tried again.
    manual: u64,
    /// Notifications that failed `tries` times.
    given_up: Option<u64>,
    /// Notices that were given up, and that their receiver fetched later.
    reconciled: Option<u64>,
    /// Messages that never arrived although their debit had committed.
    lost: u64,
    /// The most unfinished rows of all participants together, at any of 1,024 moments of the window.
    backlog: Option<u64>,
    /// Transactions of the whole run that another client's recovery saw commit.
    recovered_commits: u64,
    /// Transactions of the whole run that another client's recovery saw abort.
    recovered_aborts: u64,
    theory: SettlementTheory,
}

/// Predictions from the config, for its whole mix of transactions; null where there is none. Counts need an open loop, and
/// times need virtual time with a leader and even links.
#[derive(Serialize, JsonSchema)]
struct SettlementTheory {
    /// Median time until answered, if three quarters of the transactions take the same way.
    answered_ns: Option<u64>,
    /// Median time until settled, likewise.
    settled_ns: Option<u64>,
    /// Mean log records of a transaction. Under locks, all must be transfers across participants, and retries are left out.
    records: Option<f64>,
    /// Wrong audits without faults: a share of `1 - exp(-λ W / C)`, for λ transfers a second that are half done for W, among C customers.
    anomalies: Option<f64>,
    /// Transactions that the application rolls back, without faults.
    rollbacks: Option<f64>,
    /// Compensated steps: those before the failing one of each saga that rolls back, without faults other than restarts.
    compensated: Option<f64>,
    /// Repeated calls, without faults.
    repeated: Option<f64>,
    /// Manual cases without faults: a share of `failures` to the power of `tries`.
    manual: Option<f64>,
    /// Lost notifications: that share, or those in the outage of a participant that outlast all pauses.
    lost: Option<f64>,
}

impl Settlement {
    fn of(point: &Point, recording: &TransactionRecording, window: Duration) -> Self {
        let scheme = Transactions::of(point).rules.scheme;
        let CallCounts { compensated, repeated, manual, given_up, reconciled, lost } = recording.call_counts();
        let recovered = |outcome| recording.recovered.values().filter(|&&each| each == outcome).count() as u64;
        Self {
            compensated,
            repeated: (scheme.has_script() || scheme == Scheme::Tcc).then_some(repeated),
            manual,
            given_up: (scheme == Scheme::Notify).then_some(given_up),
            reconciled: (scheme == Scheme::Notify).then_some(reconciled),
            lost,
            backlog: scheme.has_script().then(|| recording.backlog.peak()),
            recovered_commits: recovered(commit::Outcome::Commit),
            recovered_aborts: recovered(commit::Outcome::Abort),
            theory: Mix::of(point, window).theory(),
        }
    }
}

/// The transactions of a config.
struct Mix<'a> {
    point: &'a Point,
    transfer: Transfer<'a>,
    window: Duration,
    /// The share of transactions that are transfers across participants.
    crossing: f64,
    /// Transactions a second; `None` in a closed loop, and if a fault changes it.
    rate: Option<f64>,
}

/// The share of transactions that must take one way for the median to be its time.
const MIN_USUAL_SHARE: f64 = 0.75;

impl<'a> Mix<'a> {
    fn of(point: &'a Point, window: Duration) -> Self {
        let is_steady = !point.faults().iter().any(|fault| matches!(fault.kind, FaultKind::Load { .. }));
        let transfer = Transfer::of(point);
        let crossing = (1.0 - transfer.settings.audits) * transfer.settings.cross;
        let rate = point.load.arrival.rate().filter(|_| is_steady);
        Self { point, transfer, window, crossing, rate }
    }

    /// Returns the predictions for this mix of transactions.
    ///
    /// Each call that can fail is repeated `failures / (1 - failures)` times, less the retries that `notify` gives up.
    /// A share of `failures` to the power of `tries` of these calls runs out of attempts.
    fn theory(&self) -> SettlementTheory {
        let settings = self.transfer.settings;
        let scheme = settings.rules.scheme;
        let calls = self.transfer.calls;
        let usual = self.usual();
        let payees = f64::from(self.transfer.participants - 1);
        let transfers = self.in_window(self.crossing);
        let calls_each = if scheme == Scheme::Tcc { payees + 1.0 } else { payees * (1.0 - settings.rollback) };
        let fallible = transfers.map(|transfers| transfers * calls_each);
        let undisturbed = fallible.filter(|_| self.point.faults().is_empty() && !self.is_taken_over());
        let exhausted = calls.failures.powf(calls.tries.into());
        let retried = if scheme == Scheme::Notify { calls.failures - exhausted } else { calls.failures };
        let local = 1.0 - settings.audits - self.crossing;
        let others = settings.audits * f64::from(self.point.cluster.groups) + local;
        let lost = match scheme {
            Scheme::Notify if calls.reconcile.is_zero() => {
                undisturbed.map(|notices| notices * exhausted).or_else(|| Some(fallible? * self.lost_in_outages()?))
            }
            _ => scheme.has_messages().then_some(0.0),
        };
        let unwritten = lost.zip(self.in_window(1.0)).map_or(0.0, |(lost, transactions)| lost / transactions);
        let records = others + self.crossing * self.mean(Trips::default(), |timing| timing.records.into()) - unwritten;
        let keeps_load = self.point.faults().iter().all(|fault| fault.kind == FaultKind::Restart);
        SettlementTheory {
            answered_ns: usual.map(|timing| timing.answered.as_nanos() as u64),
            settled_ns: usual.filter(|_| calls.failures == 0.0).map(|timing| timing.settled.as_nanos() as u64),
            records: (!scheme.has_locks() || self.crossing >= 1.0).then_some(records),
            anomalies: self.anomalies(),
            rollbacks: self
                .in_window(settings.rollback * if settings.rules.is_xa() { 1.0 } else { self.crossing })
                .filter(|_| self.point.faults().is_empty()),
            compensated: transfers
                .filter(|_| scheme == Scheme::Saga && keeps_load)
                .map(|sagas| sagas * settings.rollback * f64::from(self.transfer.steps_before_failure())),
            repeated: undisturbed
                .filter(|_| (scheme.has_script() || scheme == Scheme::Tcc) && calls.failures < 1.0)
                .map(|fallible| fallible * retried / (1.0 - calls.failures)),
            manual: undisturbed.filter(|_| scheme == Scheme::Tcc).map(|fallible| fallible * exhausted),
            lost,
        }
    }

    /// Returns the way that most transactions take. With a relay its times are spread, and any others move their median.
    fn usual(&self) -> Option<Timing> {
        let trips = Trips::of(self.point)?;
        let rollback = self.transfer.settings.rollback;
        let least = if self.transfer.calls.relay.is_zero() { MIN_USUAL_SHARE } else { 1.0 };
        let committed = (self.crossing * (1.0 - rollback) >= least).then(|| self.transfer.committed(trips));
        committed.or_else(|| self.transfer.rolled_back(trips).filter(|_| self.crossing * rollback >= least))
    }

    fn anomalies(&self) -> Option<f64> {
        let settings = self.transfer.settings;
        let audits = self.in_window(settings.audits).filter(|&audits| audits > 0.0)?;
        if settings.rules.scheme.has_locks() {
            return Some(0.0);
        }
        let trips = Trips::of(self.point).filter(|_| self.transfer.calls.failures == 0.0)?;
        let half_done = self.rate? * self.crossing * self.mean(trips, |timing| timing.half_done.as_secs_f64());
        Some(audits * (1.0 - (-half_done / f64::from(settings.customers(self.point.cluster.groups))).exp()))
    }

    /// Returns the share of notifications that are lost because their receiver is away. `None` unless every fault pauses or cuts
    /// off one participant for a while.
    ///
    /// An outage of length D loses the notifications that its participant would receive in `D - resend - P`, where P is
    /// the total backoff time.
    fn lost_in_outages(&self) -> Option<f64> {
        let lost = |&Fault { at, kind, target, lasts, .. }: &Fault| {
            let Target::Id(replica) = target else { return None };
            let is_away = matches!(kind, FaultKind::Pause | FaultKind::Partition);
            let is_alone = self.point.copies() == 1 && self.point.groups_of(NodeId(replica)).len() == 1;
            let until = (at + lasts?).saturating_sub(self.pauses()).min(self.window);
            (is_away && is_alone).then(|| until.saturating_sub(at + self.point.load.resend))
        };
        let lost: Duration = self.point.faults().iter().map(lost).sum::<Option<_>>()?;
        let is_sole_cause = self.transfer.calls.failures == 0.0 && !self.is_taken_over();
        is_sole_cause.then(|| lost.div_duration_f64(self.window) / f64::from(self.point.cluster.groups))
    }

    /// Returns whether other clients begin to recover a transaction before its own client is done with it.
    fn is_taken_over(&self) -> bool {
        self.point.load.clients > 1 && self.pauses() + self.transfer.calls.reconcile >= self.transfer.settings.recheck
    }

    /// The sum of the pauses between all tries of a call.
    fn pauses(&self) -> Duration {
        (1..self.transfer.calls.tries).map(|failures| self.transfer.calls.pause(failures)).sum()
    }

    /// Returns a mean over the transfers across participants, which commit or roll back.
    fn mean(&self, trips: Trips, of: impl Fn(Timing) -> f64) -> f64 {
        let committed = self.transfer.committed(trips);
        let rollback = self.transfer.settings.rollback;
        (1.0 - rollback) * of(committed) + rollback * of(self.transfer.rolled_back(trips).unwrap_or(committed))
    }

    /// Returns the number of transactions in the window that this share of all makes.
    fn in_window(&self, share: f64) -> Option<f64> {
        self.rate.map(|rate| rate * self.window.as_secs_f64() * share)
    }
}
