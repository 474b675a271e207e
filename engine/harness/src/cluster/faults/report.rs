//! Effects of each fault, computed from the completion times of commands and from events.
//!
//! The effects of a fault are sought in its *scope*: from its real start to that of the next fault, or to the end of the
//! window.

use std::ops::Range;

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Fault, FaultKind, Point};
use quorumbench_node::measure::{BIN_NS, Fate, MIN_WAIT_NS, Timeline, Window};
use quorumbench_protocols::{Nanos, NodeId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::done::{Done, Sample, StopReport};
use crate::cluster::reports::event::{Event, EventKind, VotersUp, voters_up};
use crate::cluster::reports::orders::{Sides, add_rollbacks};

/// Effects of one fault. Fields that do not apply, or that did not happen within the window, are `None`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FaultReport {
    /// Kind of fault.
    pub kind: FaultKind,
    /// Replica hit by the fault; of several, the last.
    pub node: Option<NodeId>,
    /// True if a running cluster only stalled: the run saw neither an election nor a lost member.
    pub is_stall: bool,
    /// Real start of the fault, in nanoseconds from the start of the window.
    pub at_ns: Option<i64>,
    /// Real end of the fault, on the same scale.
    pub until_ns: Option<i64>,
    /// Longest time without a completed command in the scope. It counts from the last command before the fault, and up to
    /// the end of the scope. An outage that this fault did not begin is left out. Exact from a millisecond up. With several
    /// consensus groups, it is at least the outage of any of them.
    pub gap_ns: Option<u64>,
    /// Time from the fault until a replica became leader; with several consensus groups, of the first one.
    pub leader_ns: Option<u64>,
    /// Time from the fault until throughput was back and stayed so; zero if it never fell.
    pub throughput_back_ns: Option<u64>,
    /// Time from the fault until p99 latency was back and stayed so; zero if it never rose.
    pub p99_back_ns: Option<u64>,
    /// Time from the end of the fault until the replica was delivered all slots that another had by then, and was no longer
    /// far behind. After a split or a cut, until all replicas were delivered those; for new members, from the start of the
    /// change.
    pub catch_up_ns: Option<u64>,
    /// Bytes that the replica received in that time, for whatever purpose.
    pub catch_up_bytes: Option<u64>,
    /// Most slots that the replica lagged behind in the scope, over all consensus groups.
    pub lag_slots: Option<u64>,
    /// True if the lag of a slowed replica still grew when the fault, or its scope, ended, or that of a replica which never
    /// caught up. `None` for others.
    pub lag_grows: Option<bool>,
    /// Most bytes of log that the replica kept in memory in the scope.
    pub kept_bytes: Option<u64>,
    /// Most bytes of log that another replica kept.
    pub others_kept_bytes: Option<u64>,
    /// Commands with unknown outcome: neither answered nor refused in time.
    pub unknown: u64,
    /// Commands that were sent again.
    pub resent: u64,
    /// Deepest fall of throughput, in percent of what was due; in a closed loop, of that before the first fault.
    pub dip_percent: Option<u64>,
    /// The voters that were up once the fault had begun.
    pub voters: Option<VotersUp>,
    /// Effects on each side, if the fault is a split.
    pub split: Option<SplitReport>,
    pub stop: Option<StopReport>,
}

/// Returns the effects of a plan's faults. The times of events may be off by `clock_error_ns`.
pub(super) fn of(
    faults: &[(Fault, Done)],
    point: &Point,
    window: Window,
    timeline: &Timeline,
    events: &[Event],
    clock_error_ns: u64,
) -> Vec<FaultReport> {
    let times = Times::of_all(faults, window, events, clock_error_ns);
    let length = window.length_ns().cast_signed();
    let began = || times.iter().filter_map(|times| times.began);
    let voters = voters_up(point, events);
    let one = |(index, (fault, done)): (usize, &(Fault, Done))| {
        // The last of the faults at one instant counts the commands.
        let shares_start = times[index + 1..].iter().any(|later| later.began == times[index].began);
        let times = &times[index];
        let next = began().filter(|&other| times.began.is_some_and(|at| other > at)).min();
        let mut report = FaultReport::none(fault.kind, done.hit.node);
        (report.at_ns, report.until_ns) = (times.began, times.ended);
        report.stop = StopReport::of(&faults[index], faults);
        if let Some(at) = times.began.filter(|&at| at < length) {
            let scope = Scope {
                at: at.max(0).cast_unsigned(),
                undone: times.ended.map_or(length, |ended| ended.min(length)).cast_unsigned(),
                end: next.unwrap_or(length).min(length).cast_unsigned(),
                is_last: next.is_none(),
            };
            if !shares_start {
                report.see_clients(scope, window, timeline);
            }
            report.see_events(scope, times, done, events);
            // Readers take the count for a verdict, so it is left out where weights say otherwise.
            let state = voters.iter().rfind(|state| state.from_ns <= at);
            report.voters =
                state.filter(|state| state.is_quorum == state.voters.is_majority()).map(|state| state.voters);
            report.split =
                done.sides.map(|sides| SplitReport::of(&sides, done, scope.at..scope.undone, &timeline.fates, point));
            if point.cluster.protocol.is_leaderless() {
                // Every replica leads from its start.
                report.leader_ns = None;
            }
            report.see_samples(done, scope, window, point);
            report.catch_up_bytes.take_if(|_| !point.cluster.protocol.info().reports_traffic);
        }
        report
    };
    faults.iter().enumerate().map(one).collect()
}

/// Real start and end of a fault, relative to the start of the window.
#[derive(Clone, Copy, Default)]
struct Times {
    began: Option<i64>,
    ended: Option<i64>,
    /// Time by which a node on another host may seem to react before these.
    early_ns: i64,
}

impl Times {
    /// Takes the times from the replicas' events rather than from the orders. After a stall of the machine a replica may
    /// carry out several orders at once, so each event is matched with one fault only.
    fn of_all(faults: &[(Fault, Done)], window: Window, events: &[Event], clock_error_ns: u64) -> Vec<Self> {
        let mut order: Vec<usize> = (0..faults.len()).collect();
        order.shared_sort_by_key(|&index| (faults[index].1.began, faults[index].0.at, index));
        let mut rest = events.to_vec();
        rest.shared_sort_by_key(|event| event.at_ns);
        let mut times = vec![Self::default(); faults.len()];
        for index in order {
            let (fault, done) = &faults[index];
            let since = |at: Nanos| at.0.cast_signed() - window.from.0.cast_signed();
            let is_of_cluster = fault.kind.info().needs_voter() || done.hit.replicas.is_empty();
            let nodes: Vec<NodeId> =
                if is_of_cluster { Vec::from_iter(done.hit.node) } else { done.hit.replicas.iter().collect() };
            let mut take = |kind: EventKind, ordered: Nanos| {
                if done.hit.links.is_some() || nodes.is_empty() {
                    return Some(since(ordered + done.way_ns));
                }
                let earliest = since(ordered) - clock_error_ns.cast_signed();
                let of_node = |&node: &NodeId| {
                    let is = |event: &Event| {
                        event.kind.name() == kind.name() && event.at_ns >= earliest && event.node == node
                    };
                    Some(rest.remove(rest.iter().position(is)?).at_ns)
                };
                nodes.iter().filter_map(of_node).max()
            };
            let [begins, ends] = [true, false].map(|on| EventKind::of_fault(fault.kind, on));
            let began = done.began.and_then(|ordered| take(begins, ordered));
            let ended = done.ended.and_then(|ordered| take(ends, ordered));
            times[index] = Self { began, ended, early_ns: (done.way_ns + clock_error_ns).cast_signed() };
        }
        times
    }
}

/// The time in which effects are attributed to a fault, relative to the start of the window.
#[derive(Clone, Copy)]
struct Scope {
    at: u64,
    undone: u64,
    end: u64,
    is_last: bool,
}

impl FaultReport {
    pub fn none(kind: FaultKind, node: Option<NodeId>) -> Self {
        Self {
            kind,
            node,
            is_stall: false,
            at_ns: None,
            until_ns: None,
            gap_ns: None,
            leader_ns: None,
            throughput_back_ns: None,
            p99_back_ns: None,
            catch_up_ns: None,
            catch_up_bytes: None,
            lag_slots: None,
            lag_grows: None,
            kept_bytes: None,
            others_kept_bytes: None,
            unknown: 0,
            resent: 0,
            dip_percent: None,
            voters: None,
            split: None,
            stop: None,
        }
    }

    /// Counts the commands whose outcome was unknown, and those that were sent again.
    ///
    /// If several faults start together, these commands count towards the last one, because the scopes of the others
    /// are empty.
    fn see_clients(&mut self, scope: Scope, window: Window, timeline: &Timeline) {
        // Commands are given up only after the end of the window.
        let until = if scope.is_last { Nanos::NEVER } else { window.from + scope.end };
        self.unknown = timeline.unknown_in(window.from + scope.at, until);
        self.resent = timeline.resent_in(window.from + scope.at, until);
    }

    /// Finds the new leader and the end of catching up.
    fn see_events(&mut self, scope: Scope, times: &Times, done: &Done, events: &[Event]) {
        let first = |during: Range<i64>, is: &dyn Fn(&Event) -> bool| {
            let inside = events.iter().filter(|event| during.contains(&event.at_ns) && is(event));
            inside.min_by_key(|event| event.at_ns).copied()
        };
        let at = times.began.unwrap_or_default();
        let leads = first(at..scope.end.cast_signed(), &|event| event.is_new_leader(events));
        self.leader_ns = leads.map(|event| (event.at_ns - at).cast_unsigned());
        let from = if matches!(self.kind, FaultKind::Reconfigure { .. }) { times.began } else { times.ended };
        let Some(from) = from.filter(|_| !done.catching_up.is_empty()) else { return };
        // Another fault may have ended shortly before or after; its slot tells them apart.
        let is_its = |kind| matches!(kind, EventKind::CaughtUp { slot, .. } if Some(slot) == done.behind);
        // Faults of single replicas do not end one of the whole cluster.
        let end =
            if self.kind.info().needs_voter() || done.hit.links.is_some() { i64::MAX } else { scope.end.cast_signed() };
        let all = done.catching_up.iter().try_fold((0, 0), |(longest, sum), node| {
            let event = first(from - times.early_ns..end, &|event| is_its(event.kind) && event.node == node)?;
            let EventKind::CaughtUp { bytes, .. } = event.kind else { return None };
            Some((event.at_ns.max(from).abs_diff(from).max(longest), sum + bytes))
        });
        (self.catch_up_ns, self.catch_up_bytes) = all.unzip();
    }

    fn see_samples(&mut self, done: &Done, scope: Scope, window: Window, point: &Point) {
        let before = |end: u64| done.samples.partition_point(|sample| sample.at < window.from + end);
        let inside = &done.samples[..before(scope.end)];
        self.lag_slots = inside.iter().map(|sample| sample.lag).max();
        self.kept_bytes = inside.iter().map(|sample| sample.kept_bytes).max();
        self.others_kept_bytes = inside.iter().map(|sample| sample.others_kept_bytes).max();
        let slack = usual_lag(inside, point);
        let grows = |samples: &[Sample]| grows(&samples.iter().map(|sample| sample.lag).collect::<Vec<_>>(), slack);
        if self.kind.info().effect == FaultEffect::Slowdown {
            self.lag_grows = grows(&inside[..before(scope.undone.min(scope.end))]);
        }
        if !must_come_close(done) {
            return;
        }
        // The slot that the replica has reached may be long past by then.
        let from = if matches!(self.kind, FaultKind::Reconfigure { .. }) { scope.at } else { scope.undone };
        let reached = self.catch_up_ns.map_or(inside.len(), |ns| before(from + ns));
        let close = first_close(inside, reached, usual_lag_ns(point));
        let far = &inside[reached..close.unwrap_or(inside.len())];
        let stays_far = far.first().zip(far.last()).is_some_and(|(first, last)| last.at >= first.at + USUAL_LAG_NS);
        // A point that is paced by its answers goes on at that slot, and leaves the replica no time to get close.
        if stays_far && point.until_answered.is_none() {
            self.catch_up_ns = close.map(|index| inside[index].at.saturating_since(window.from + from));
            let more = close.map_or(0, |index| inside[index].received_bytes.saturating_sub(far[0].received_bytes));
            self.catch_up_bytes = self.catch_up_bytes.map(|bytes| bytes + more);
        }
        if self.catch_up_ns.is_none() {
            self.catch_up_bytes = None;
            self.lag_grows = self.lag_grows.or(grows(&inside[before(from.min(scope.end))..]));
        }
    }
}

/// Returns whether the replica of a fault is still far behind, and may yet come close. A lag that is no smaller than it was a while ago
/// will stay. Under an open load that takes long to tell, since a snapshot may yet end the lag at once.
pub(super) fn is_closing_in(done: &Done, point: &Point, now: Nanos) -> bool {
    const SECOND_NS: u64 = 1_000_000_000;
    let trend_ns = SECOND_NS * if point.load.arrival.is_open() { 30 } else { 5 };
    let (samples, Some(since)) = (&done.samples, done.last_step()) else { return false };
    let Some(last) = samples.last().filter(|last| now < last.at + SECOND_NS) else { return false };
    let earlier = &samples[samples.partition_point(|sample| sample.at + trend_ns < last.at)];
    let may_shrink = earlier.at < since || last.lag < earlier.lag;
    must_come_close(done) && may_shrink && !is_close(samples, samples.len() - 1, usual_lag_ns(point))
}

/// Returns whether a fault's replica has caught up only once it is close to the others.
fn must_come_close(done: &Done) -> bool {
    !done.catching_up.is_empty() && done.sides.is_none() && done.hit.links.is_none()
}

fn usual_lag_ns(point: &Point) -> u64 {
    (point.cluster.heartbeat + 2 * point.longest_way()).as_nanos() as u64 + USUAL_LAG_NS
}

/// The time by which a replica may seem to trail for no reason: processes report their slots only now and then.
const USUAL_LAG_NS: u64 = 100_000_000;

/// Returns the slots by which a lag varies for no reason: those of a heartbeat, as far as the window holds them.
fn usual_lag(samples: &[Sample], point: &Point) -> u64 {
    let per_heartbeat = samples.first().zip(samples.last()).map_or(0.0, |(first, last)| {
        let heartbeats = last.at.saturating_since(first.at) as f64 / point.cluster.heartbeat.as_nanos() as f64;
        last.ahead.saturating_sub(first.ahead) as f64 / heartbeats
    });
    (per_heartbeat as u64).max(MIN_USUAL_LAG).min(point.batch.window as u64 * u64::from(point.cluster.groups))
}

const MIN_USUAL_LAG: u64 = 32;

/// Returns the first sample from `reached` on at which the replica is close to the others. After a stall of the whole cluster, every
/// replica seems close until the backlog is committed, so one that falls behind again at once must come close a second time.
fn first_close(samples: &[Sample], reached: usize, usual_ns: u64) -> Option<usize> {
    let close_from = |from: usize| (from..samples.len()).find(|&index| is_close(samples, index, usual_ns));
    let first = close_from(reached)?;
    let mut soon = first..samples.partition_point(|sample| sample.at < samples[reached].at + 2 * usual_ns);
    soon.rfind(|&index| !is_close(samples, index, usual_ns)).and_then(close_from).or(Some(first))
}

/// Returns whether the replica has, at a sample, all that the others had `usual_ns` before.
fn is_close(samples: &[Sample], index: usize, usual_ns: u64) -> bool {
    let Sample { at, ahead, lag, .. } = samples[index];
    let earlier = samples.partition_point(|sample| sample.at + usual_ns < at);
    ahead - lag >= samples[earlier].ahead || samples[0].at + usual_ns > at
}

/// Returns whether the mean lag of the last quarter exceeds that of the third by more than a tenth and `slack`. `None` with
/// fewer than 40 samples.
fn grows(lags: &[u64], slack: u64) -> Option<bool> {
    let quarter = lags.len() / 4;
    let mean = |lags: &[u64]| lags.iter().sum::<u64>() as f64 / lags.len() as f64;
    let (third, last) = (lags.get(2 * quarter..3 * quarter)?, lags.get(3 * quarter..)?);
    (quarter >= 10).then(|| mean(last) > 1.1 * mean(third) + slack as f64)
}

/// Returns the longest time between two successive completed commands, the second after `at` and the first before `end`. A
/// gap that reaches beyond `end` counts up to there; the rest belongs to the next fault.
/// Time in which the `faults` let no command come due is no gap, and neither is a `foreign` outage.
pub(super) fn gap_ns(timeline: &Timeline, scope: Range<u64>, faults: &[(Fault, Done)], foreign: &[Range<u64>]) -> u64 {
    let Range { start: at, end } = scope;
    let has_lulls =
        faults.iter().any(|(fault, _)| matches!(fault.kind, FaultKind::Load { factor, .. } if factor.get() < 1.0));
    let own = |from: u64, until: u64| {
        let length = until.saturating_sub(from);
        if length >= MIN_WAIT_NS && foreign.iter().any(|outage| outage.contains(&from.midpoint(until))) {
            0
        } else {
            length
        }
    };
    let bins = timeline.bins();
    let begin_of = |bin: usize| bin as u64 * BIN_NS;
    let here = (at / BIN_NS) as usize;
    let spans = bins.iter().enumerate().filter(|(_, bin)| bin.completed > 0).map(|(index, bin)| {
        (index, begin_of(index) + u64::from(bin.first_ns), begin_of(index) + u64::from(bin.last_ns))
    });
    let mut last = 0;
    let mut longest = 0;
    let mut waiting = 0_i64;
    let mut counted = 0;
    for (index, first_ns, last_ns) in spans {
        if last >= end {
            return longest;
        }
        if index > here || first_ns > at {
            longest = longest.max(own(last, first_ns.min(end)));
        }
        last = last_ns;
        if has_lulls {
            waiting += (counted..=index).map(|bin| i64::from(timeline.due(bin))).sum::<i64>();
            (waiting, counted) = ((waiting - i64::from(bins[index].completed)).max(0), index + 1);
            if waiting == 0 {
                last = (counted..bins.len()).find(|&bin| timeline.due(bin) > 0).map_or(end, begin_of);
            }
        }
    }
    longest.max(own(last, end))
}

/// Effects of a split.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SplitReport {
    /// The side with fewer voters; of equal ones, the target's.
    pub small: Side,
    /// The other side.
    pub large: Side,
}

/// A side of a split. Commands count if they were first sent while it lasted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Side {
    /// Voters on this side.
    pub replicas: usize,
    /// Clients on this side.
    pub clients: usize,
    /// Commands that these clients sent.
    pub sent: u64,
    /// Commands that were answered before the split ended.
    pub answered: u64,
    /// Other commands that a replica turned away at least once.
    pub refused: u64,
    /// Commands that were given up, refused or not.
    pub errors: u64,
    /// Upper bound on the age of an answer to a read: the time since the other side had acknowledged a write. Null if no read
    /// was answered.
    pub stale_ns: Option<u64>,
    /// Most commands that a replica had logged and not committed when the split ended; null if it never did.
    pub uncommitted: Option<u64>,
    /// Most of these commands whose slots a replica then overwrote. Their clients may have sent them again. For a
    /// store, the keys whose last acknowledged write on this side lost against one on the other.
    pub rolled_back: Option<u64>,
}

impl SplitReport {
    /// Returns the effects of a split that lasted for `during`, in nanoseconds from the start of the window.
    pub(super) fn of(sides: &Sides, done: &Done, during: Range<u64>, fates: &[Fate], point: &Point) -> Self {
        // Milliseconds at the edges are partly outside.
        let during = (during.start / BIN_NS + 1) as u32..(during.end / BIN_NS) as u32;
        let is_answered = |fate: &&Fate| fate.ending.answered && during.contains(&fate.ended_ms);
        let sent = fates.iter().filter(|fate| during.contains(&fate.sent_ms));
        let [near, far] = [true, false].map(|with_target| {
            let is_here = |node: u32| sides.is_with_target(NodeId(node)) == with_target;
            let (own, other): (Vec<Fate>, Vec<Fate>) = sent.clone().partition(|fate| is_here(fate.client.into()));
            let writes = other.iter().filter(is_answered).filter(|fate| fate.ending.writes);
            let missed_ms = writes.map(|fate| fate.ended_ms).min().unwrap_or(u32::MAX);
            let last_ms =
                own.iter().filter(is_answered).filter(|fate| fate.ending.reads).map(|fate| fate.ended_ms).max();
            let rollbacks = done.rollbacks.iter().filter(|(id, _)| is_here(id.0));
            let rollbacks = point.by_replica(rollbacks.map(|&(id, counts)| (id.0 as usize, counts)), add_rollbacks);
            Side {
                replicas: done.voters.iter().filter(|id| is_here(id.0)).count(),
                clients: (point.replica_nodes()..point.nodes()).filter(|&id| is_here(id as u32)).count(),
                sent: commands(own.iter()),
                answered: commands(own.iter().filter(is_answered)),
                refused: commands(own.iter().filter(|fate| fate.ending.refused && !is_answered(fate))),
                errors: commands(own.iter().filter(|fate| !fate.ending.answered)),
                stale_ns: last_ms.map(|last_ms| u64::from(last_ms.saturating_sub(missed_ms)) * BIN_NS),
                uncommitted: rollbacks.iter().map(|counts| counts.uncommitted).max(),
                rolled_back: rollbacks.iter().map(|counts| counts.rolled_back).max(),
            }
        });
        if sides.is_small { Self { small: near, large: far } } else { Self { small: far, large: near } }
    }
}

fn commands<'a>(fates: impl Iterator<Item = &'a Fate>) -> u64 {
    fates.map(|fate| u64::from(fate.commands)).sum()
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::PeerSet;

    use super::*;
    use crate::cluster::faults::roster::Hit;

    const HIT: Hit = Hit { node: Some(NodeId(1)), replicas: PeerSet::EMPTY.with(NodeId(1)), links: None };
    const WINDOW: Window = Window { from: Nanos(0), until: Nanos(1000 * BIN_NS) };

    /// Returns a timeline with five commands a millisecond, except where `is_gap`.
    fn timeline(is_gap: impl Fn(u64) -> bool) -> Timeline {
        let mut timeline = Timeline::new(WINDOW);
        for ms in (0..1000).filter(|&ms| !is_gap(ms)) {
            timeline.answered(Nanos(ms * BIN_NS + 100), 5);
        }
        timeline
    }

    #[test]
    fn a_gap_runs_from_the_last_command_before_to_the_first_after() {
        let one = timeline(|ms| (300..340).contains(&ms));
        let gap = |at: u64, end: u64| gap_ns(&one, at * BIN_NS + 500..end * BIN_NS, &[], &[]) / BIN_NS;
        assert_eq!([gap(299, 1000), gap(320, 1000), gap(100, 1000)], [41, 41, 41]);
        assert_eq!([gap(340, 1000), gap(100, 290)], [1, 1], "it was over, or is the next fault's");
        assert_eq!(gap(100, 310), 10, "the rest of it is the next fault's");
        let open = timeline(|ms| ms >= 900);
        assert_eq!(gap_ns(&open, 800 * BIN_NS..1000 * BIN_NS, &[], &[]), 101 * BIN_NS - 100);
        assert_eq!(gap_ns(&timeline(|_| true), 0..1000 * BIN_NS, &[], &[]), 1000 * BIN_NS);
    }

    #[test]
    fn each_event_is_taken_for_one_fault() {
        let restart = Fault::new(std::time::Duration::ZERO, FaultKind::Restart);
        let told = |at| Done { hit: HIT, began: Some(at), ended: Some(at), ..Done::default() };
        let faults = [5, 5, 0].map(|at| (restart, told(Nanos(at))));
        let event = |at_ns, kind, node| Event { at_ns, kind, node: NodeId(node) };
        let (killed, restarted) = (EventKind::Killed, EventKind::Restarted);
        let pairs = [1, 7, 9].map(|at| [event(at, killed, 1), event(at + 1, restarted, 1)]);
        let events = [pairs.concat(), vec![event(6, killed, 0)]].concat();
        let times = Times::of_all(&faults, WINDOW, &events, 0);
        let seen: Vec<_> = times.iter().map(|times| (times.began, times.ended)).collect();
        assert_eq!(seen, [(Some(7), Some(8)), (Some(9), Some(10)), (Some(1), Some(2))]);
    }

    #[test]
    fn an_event_may_precede_its_order_by_the_error_of_the_clocks() {
        let kill = Fault::new(std::time::Duration::ZERO, FaultKind::Kill);
        let faults = [(kill, Done { hit: HIT, began: Some(Nanos(50)), ..Done::default() })];
        let events = [Event { at_ns: 45, kind: EventKind::Killed, node: NodeId(1) }];
        assert_eq!([4, 5].map(|error_ns| Times::of_all(&faults, WINDOW, &events, error_ns)[0].began), [None, Some(45)]);
    }

    /// Another fault of the replica ends a millisecond earlier, with a lower slot to catch up with.
    #[test]
    fn each_fault_has_a_catching_up_of_its_own() {
        let done = Done { hit: HIT, catching_up: [NodeId(1)].into_iter().collect(), ..Done::default() };
        let caught_up =
            |at_ns, slot, bytes| Event { at_ns, kind: EventKind::CaughtUp { slot, bytes }, node: NodeId(1) };
        let events = [caught_up(520, 100, 3), caught_up(600, 140, 5), caught_up(700, 190, 7)];
        let times = Times { began: Some(300), ended: Some(510), early_ns: 0 };
        let scope = Scope { at: 300, undone: 510, end: 1000, is_last: true };
        let of = |behind| {
            let mut report = FaultReport::none(FaultKind::Pause, None);
            report.see_events(scope, &times, &Done { behind, ..done.clone() }, &events);
            report.catch_up_ns.zip(report.catch_up_bytes)
        };
        assert_eq!((of(Some(140)), of(Some(190)), of(Some(200))), (Some((90, 5)), Some((190, 7)), None));
    }

    #[test]
    fn growth_wants_a_trend_and_not_a_wave() {
        let lags = |lag: fn(u64) -> u64| (0..100).map(lag).collect::<Vec<_>>();
        assert_eq!(grows(&lags(|at| at * 10), 32), Some(true));
        assert_eq!(grows(&lags(|at| 500 + at % 7 * 20), 32), Some(false));
        assert_eq!(grows(&lags(|at| at.min(20) * 100), 32), Some(false), "it has settled");
        assert_eq!(grows(&[1, 1000, 100_000], 32), None, "too short to tell");
    }
}
