//! Watches a cluster recover from its faults. It ends those with `for = "auto"`, and tells when the window may close.
//!
//! The clients report the time before which all their commands have ended. The distance from there to now is the *lag*: it grows
//! with the clock in an outage, shrinks while a backlog drains, and is back at its usual value once the cluster has recovered.

use quorumbench_config::spec::Point;
use quorumbench_node::measure::Window;
use quorumbench_protocols::{Nanos, NodeId};

use super::pacing::{can_answer, has_recovered, is_in_minority};
use super::plan::FaultPlan;
use super::report::is_closing_in;
use crate::cluster::reports::control::Control;

/// The state of a cluster's recovery.
pub(crate) struct RecoveryWatch<'a> {
    point: &'a Point,
    window: Window,
    /// The longest lag before the first fault.
    usual_lag_ns: u64,
    /// The time of the last start or end of a fault.
    last_step: Option<Nanos>,
    /// True once the responses are counted that prove service after that step.
    is_counting: bool,
    /// The time since which the lag has been usual, and such responses have come.
    served_since: Option<Nanos>,
    /// The start of the current period, the time up to which commands had ended then, and the periods before it in which the lag grew
    /// although commands ended.
    period: (Nanos, Nanos, u32),
    looked_at: Nanos,
    is_pending: bool,
}

impl<'a> RecoveryWatch<'a> {
    pub(crate) fn new(point: &'a Point, window: Window) -> Self {
        Self {
            point,
            window,
            usual_lag_ns: 0,
            last_step: None,
            is_counting: false,
            served_since: None,
            period: (window.from, window.from, 0),
            looked_at: Nanos::ZERO,
            is_pending: true,
        }
    }

    /// Ends the faults that the cluster has answered. Returns whether anything is pending: a fault, an outage, a backlog, or a
    /// replica that is catching up.
    pub(crate) fn look(&mut self, now: Nanos, plan: &mut FaultPlan, control: &Control) -> bool {
        let last_step = plan.records().filter_map(|(_, done)| done.last_step()).max();
        if now < self.looked_at + LOOK_NS && last_step == self.last_step {
            return self.is_pending;
        }
        self.looked_at = now;
        self.follow_service(now, last_step, control);
        let Some(last_step) = last_step else { return plan.has_timed_steps() };
        let leader =
            control.leader().map(|leader| NodeId(leader as u32)).filter(|_| self.point.cluster.protocol.has_leader());
        // A system's leader may go on serving alone until it is replaced, and those writes are then lost.
        if self.point.cluster.protocol.is_system() && leader.is_some_and(|it| is_in_minority(it, self.point, plan)) {
            self.served_since = None;
        }
        let calm_ns = MIN_CALM_NS.max(self.point.settling_time().as_nanos() as u64);
        let is_calm = self.served_since.is_some_and(|since| now >= since + calm_ns);
        let events = control.events(&plan.events);
        let is_lost = !can_answer(self.point, plan, &events) || self.period.2 >= MAX_GROWING_PERIODS;
        // Nothing is gained by a longer wait, except that the outage shows.
        let is_hopeless = is_lost && now >= last_step + calm_ns;

        let awaits_election = plan.open_ended().any(|(fault, done)| {
            fault.kind.info().keeps_down && leader.is_some_and(|leader| done.hit.replicas.contains(leader))
        });
        let has_open_ended = plan.open_ended().next().is_some();
        if has_open_ended && (is_calm && !awaits_election || is_hopeless) {
            plan.end_open_ended(now);
        }
        let is_catching_up = plan.records().any(|(fault, done)| {
            done.began.is_some() && (!has_recovered(fault, done, plan, &events) || is_closing_in(done, self.point, now))
        });
        let measures_after = plan.after_rolling_restart().is_some_and(|until| now < until);
        self.is_pending =
            has_open_ended || measures_after || plan.has_timed_steps() || !is_hopeless && (!is_calm || is_catching_up);
        self.is_pending
    }

    fn follow_service(&mut self, now: Nanos, last_step: Option<Nanos>, control: &Control) {
        let served_until = control.served_until().unwrap_or(self.window.from);
        let lag_ns = now.saturating_since(served_until);
        if last_step != self.last_step {
            self.last_step = last_step;
            self.is_counting = false;
            self.served_since = None;
            self.period = (now, served_until, 0);
        }
        let Some(step) = last_step else {
            self.usual_lag_ns = self.usual_lag_ns.max(lag_ns);
            return;
        };
        if !self.is_counting && now >= step + FAULT_DELAY_NS {
            self.is_counting = true;
            control.count_answers_from(now);
        }
        let is_served = self.is_counting && control.answered() > 0 && lag_ns <= self.max_lag_ns();
        self.served_since = is_served.then(|| self.served_since.unwrap_or(now));

        let (began, served_then, growing) = self.period;
        if now >= began + PERIOD_NS.max(self.max_lag_ns()) {
            let progress_ns = served_until.saturating_since(served_then);
            let has_grown = !is_served && progress_ns > 0 && progress_ns <= now.saturating_since(began) * 21 / 20;
            self.period = (now, served_until, if has_grown { growing + 1 } else { 0 });
        }
    }

    /// Returns the longest lag of a cluster that serves. A fault may have lengthened its commits for good.
    fn max_lag_ns(&self) -> u64 {
        let gap_ns = self.point.load.arrival.rate().map_or(0.0, |rate| 1e9 * self.point.load.clients as f64 / rate);
        let trips_ns = (4 * self.point.longest_way() + self.point.wait_for_blocks()).as_nanos() as u64;
        2 * self.usual_lag_ns + MIN_LAG_NS + trips_ns + (MAX_GAPS * gap_ns) as u64
    }
}

/// The time between two looks.
const LOOK_NS: u64 = 20_000_000;
/// The time that a fault may need to take effect.
const FAULT_DELAY_NS: u64 = 50_000_000;
/// The time for which a cluster must have served before it counts as recovered.
const MIN_CALM_NS: u64 = 500_000_000;
/// The lag that the clients' reports and a busy machine explain.
const MIN_LAG_NS: u64 = 100_000_000;
/// The longest gap between two random arrivals that is likely, as a multiple of the mean.
const MAX_GAPS: f64 = 7.0;
/// A lag that does not shrink in so many periods in a row is that of an overloaded or slowed cluster, and will stay.
const PERIOD_NS: u64 = 1_000_000_000;
const MAX_GROWING_PERIODS: u32 = 5;
