//! Effects of each fault, computed from the completion times of commands and from events.
//!
//! The effects of a fault are sought in its *scope*: from its real start to that of the next fault, or to the end of the
//! window. The baseline is the window up to the first fault.

use std::ops::Range;

use quorumbench_protocols::{Nanos, NodeId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::plan::{Done, Sample};
use crate::cluster::event::{Event, EventKind, VotersUp, voters_up};
use crate::cluster::orders::Sides;
use crate::measure::{BIN_NS, Fate, SLICE_NS, Timeline, Window};
use crate::spec::{Fault, FaultKind, Point};

/// Effects of one fault. Fields that do not apply, or that did not happen within the window, are `None`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FaultReport {
    /// Kind of fault.
    pub kind: FaultKind,
    /// Replica hit by the fault.
    pub node: Option<NodeId>,
    /// Real start of the fault, in nanoseconds from the start of the window.
    pub at_ns: Option<i64>,
    /// Real end of the fault, on the same scale.
    pub until_ns: Option<i64>,
    /// Longest time without a completed command in the scope. It counts from the last command before the fault, and up to
    /// the end of the scope. Exact from a millisecond up.
    pub gap_ns: Option<u64>,
    /// Time from the fault until a replica became leader; with several consensus groups, of the first one.
    pub leader_ns: Option<u64>,
    /// Time from the fault until throughput recovered; zero if it never fell.
    pub throughput_back_ns: Option<u64>,
    /// Time from the fault until p99 latency recovered; zero if it never rose.
    pub p99_back_ns: Option<u64>,
    /// Time from the end of the fault until the replica was delivered all slots that another had by then. After a split,
    /// until all replicas were; for new members, from the start of the change.
    pub catch_up_ns: Option<u64>,
    /// Bytes that the replica received in that time, for whatever purpose.
    pub catch_up_bytes: Option<u64>,
    /// Most slots that the replica lagged behind in the scope, over all consensus groups.
    pub lag_slots: Option<u64>,
    /// True if the lag of a slowed replica still grew when the fault, or its scope, ended. `None` for replicas that did not
    /// work on.
    pub lag_grows: Option<bool>,
    /// Most bytes of log that the replica kept in memory in the scope.
    pub kept_bytes: Option<u64>,
    /// Most bytes of log that another replica kept.
    pub others_kept_bytes: Option<u64>,
    /// Commands with unknown outcome: neither answered nor refused in time.
    pub unknown: u64,
    /// Commands that were sent again.
    pub resent: u64,
    /// Deepest fall of throughput, in percent of that before the first fault.
    pub dip_percent: Option<u64>,
    /// The voters that were up once the fault had begun.
    pub voters: Option<VotersUp>,
    /// Effects on each side, if the fault is a split.
    pub split: Option<SplitReport>,
}

/// Returns the effects of a plan's faults.
pub(in crate::cluster) fn of(
    faults: &[(Fault, Done)],
    point: &Point,
    window: Window,
    timeline: &Timeline,
    events: &[Event],
) -> Vec<FaultReport> {
    let times = Times::of_all(faults, window, events);
    let length = window.length_ns().cast_signed();
    let began = || times.iter().filter_map(|times| times.began);
    let first = began().min().unwrap_or(length).clamp(0, length).cast_unsigned();
    let baseline = Baseline::before(first, timeline);
    let voters = voters_up(point, events);
    let one = |((fault, done), times): (&(Fault, Done), &Times)| {
        let next = began().filter(|&other| times.began.is_some_and(|at| other > at)).min();
        let mut report = FaultReport::none(fault.kind, done);
        (report.at_ns, report.until_ns) = (times.began, times.ended);
        if let Some(at) = times.began.filter(|&at| at < length) {
            let scope = Scope {
                at: at.max(0).cast_unsigned(),
                undone: times.ended.map_or(length, |ended| ended.min(length)).cast_unsigned(),
                end: next.unwrap_or(length).min(length).cast_unsigned(),
                is_last: next.is_none(),
            };
            report.see_clients(scope, window, timeline, baseline.as_ref());
            report.see_events(scope, times, done, events);
            report.voters = voters.iter().rfind(|state| state.from_ns <= at).map(|state| state.voters);
            report.split =
                done.sides.map(|sides| SplitReport::of(&sides, done, scope.at..scope.undone, &timeline.fates, point));
            if point.cluster.protocol.is_leaderless() {
                // Every replica leads from its start.
                report.leader_ns = None;
            }
            let slack = point.batch.window as u64 * u64::from(point.cluster.groups);
            report.see_samples(&done.samples, scope, window, slack);
        }
        report
    };
    faults.iter().zip(&times).map(one).collect()
}

/// Real start and end of a fault, relative to the start of the window.
#[derive(Clone, Copy, Default)]
struct Times {
    began: Option<i64>,
    ended: Option<i64>,
}

impl Times {
    /// Takes the times from the replicas' events rather than from the orders. After a stall of the machine a replica may
    /// carry out several orders at once, so each event is matched with one fault only.
    fn of_all(faults: &[(Fault, Done)], window: Window, events: &[Event]) -> Vec<Self> {
        let mut order: Vec<usize> = (0..faults.len()).collect();
        order.sort_by_key(|&index| (faults[index].1.began, faults[index].0.at, index));
        let mut rest = events.to_vec();
        rest.sort_by_key(|event| event.at_ns);
        let mut times = vec![Self::default(); faults.len()];
        for index in order {
            let (fault, done) = &faults[index];
            let since = |at: Nanos| at.0.cast_signed() - window.from.0.cast_signed();
            let mut take = |kind: EventKind, ordered: Nanos| {
                let is = |event: &Event| {
                    event.kind.name() == kind.name()
                        && event.at_ns >= since(ordered)
                        && Some(event.node.0 as usize) == done.node
                };
                Some(rest.remove(rest.iter().position(is)?).at_ns)
            };
            let [begins, ends] = [true, false].map(|on| EventKind::of_fault(fault.kind, on));
            let began = done.began.and_then(|ordered| take(begins, ordered));
            times[index] = Self { began, ended: done.ended.and_then(|ordered| take(ends, ordered)) };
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

impl Scope {
    /// The milliseconds at which a trailing span may end.
    fn bins(self) -> Range<usize> {
        (self.at / BIN_NS) as usize + 1..(self.end / BIN_NS) as usize + 1
    }

    /// The last of these at which a fall of throughput is attributed to the fault.
    fn answerable_bin(self, baseline: &Baseline) -> usize {
        ((self.undone.min(self.end) + ANSWERABLE_NS) / BIN_NS) as usize + baseline.span
    }
}

/// Performance before the first fault.
struct Baseline {
    /// Commands a millisecond.
    rate: f64,
    p99: u64,
    /// Milliseconds over which throughput is averaged.
    span: usize,
}

/// Changes that begin later than this after the end of a fault are not attributed to it.
const ANSWERABLE_NS: u64 = 1_000_000_000;
/// Share of the baseline throughput that counts as recovered.
const BACK: f64 = 0.9;
/// Commands in the span over which throughput is averaged: chance then changes their number by about 2 %.
const SPAN_COMMANDS: f64 = 2000.0;

/// Commands in the shortest span in which it is no accident that none was answered.
const RECENT_COMMANDS: f64 = 20.0;

impl Baseline {
    /// Computes the baseline from the time up to `first`; `None` if no command completed.
    fn before(first: u64, timeline: &Timeline) -> Option<Self> {
        let (bins, steps) = ((first / BIN_NS) as usize, (first / P99_STEP_NS) as usize);
        let completed: u64 = timeline.bins()[..bins].iter().map(|bin| u64::from(bin.completed)).sum();
        let rate = completed as f64 / bins.max(1) as f64;
        let span = (SPAN_COMMANDS / rate).clamp(100.0, 1000.0) as usize;
        (completed > 0).then_some(())?;
        Some(Self { rate, p99: p99_of(timeline, 0..steps)?, span })
    }

    /// Returns the throughput of the span before millisecond `until`, as a share of the baseline.
    fn share(&self, timeline: &Timeline, until: usize) -> f64 {
        let bins = &timeline.bins()[until.saturating_sub(self.span)..until];
        bins.iter().map(|bin| f64::from(bin.completed)).sum::<f64>() / (self.rate * bins.len() as f64)
    }
}

impl FaultReport {
    fn none(kind: FaultKind, done: &Done) -> Self {
        Self {
            kind,
            node: done.node.map(|node| NodeId(node as u32)),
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
        }
    }

    fn see_clients(&mut self, scope: Scope, window: Window, timeline: &Timeline, baseline: Option<&Baseline>) {
        self.gap_ns = Some(gap_ns(timeline, scope.at, scope.end));
        if let Some(baseline) = baseline {
            self.throughput_back_ns = throughput_back_ns(timeline, scope, baseline);
            self.dip_percent = dip_percent(timeline, scope, baseline);
            self.p99_back_ns = p99_back_ns(timeline, scope, baseline);
        }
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
        let leads = first(at..scope.end.cast_signed(), &|event| event.kind == EventKind::Leader);
        self.leader_ns = leads.map(|event| (event.at_ns - at).cast_unsigned());
        let from = if matches!(self.kind, FaultKind::Reconfigure { .. }) { times.began } else { times.ended };
        let Some(from) = from.filter(|_| !done.catching_up.is_empty()) else { return };
        // Another fault may have ended shortly before or after; its slot tells them apart.
        let is_its = |kind| matches!(kind, EventKind::CaughtUp { slot, .. } if Some(slot) == done.behind);
        // Faults of single replicas do not end one of the whole cluster.
        let end = if self.kind.needs_voter() { i64::MAX } else { scope.end.cast_signed() };
        let all = done.catching_up.iter().try_fold((0, 0), |(longest, sum), node| {
            let event = first(from..end, &|event| is_its(event.kind) && event.node == node)?;
            let EventKind::CaughtUp { bytes, .. } = event.kind else { return None };
            Some((event.at_ns.abs_diff(from).max(longest), sum + bytes))
        });
        (self.catch_up_ns, self.catch_up_bytes) = all.unzip();
    }

    fn see_samples(&mut self, samples: &[Sample], scope: Scope, window: Window, slack: u64) {
        let inside: Vec<_> = samples.iter().filter(|sample| sample.at < window.from + scope.end).collect();
        self.lag_slots = inside.iter().map(|sample| sample.lag).max();
        self.kept_bytes = inside.iter().map(|sample| sample.kept_bytes).max();
        self.others_kept_bytes = inside.iter().map(|sample| sample.others_kept_bytes).max();
        let works_on = EventKind::of_fault(self.kind, true) == EventKind::Slowed;
        let during: Vec<u64> =
            inside.iter().filter(|sample| sample.at < window.from + scope.undone).map(|sample| sample.lag).collect();
        self.lag_grows = grows(&during, slack).filter(|_| works_on);
    }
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
fn gap_ns(timeline: &Timeline, at: u64, end: u64) -> u64 {
    let bins = timeline.bins();
    let begin_of = |bin: usize| bin as u64 * BIN_NS;
    let here = (at / BIN_NS) as usize;
    let spans = bins.iter().enumerate().filter(|(_, bin)| bin.completed > 0).map(|(index, bin)| {
        (index, begin_of(index) + u64::from(bin.first_ns), begin_of(index) + u64::from(bin.last_ns))
    });
    let mut last = 0;
    let mut longest = 0;
    for (index, first_ns, last_ns) in spans {
        if last >= end {
            return longest;
        }
        if index > here || first_ns > at {
            longest = longest.max(first_ns.min(end) - last);
        }
        last = last_ns;
    }
    longest.max(end.saturating_sub(last))
}

/// Returns the time until the throughput of the trailing span first recovers after it fell.
fn throughput_back_ns(timeline: &Timeline, scope: Scope, baseline: &Baseline) -> Option<u64> {
    let is_back = |until: usize| baseline.share(timeline, until) >= BACK;
    back(scope.bins(), scope.answerable_bin(baseline), is_back)
        .map(|bin| (bin as u64 * BIN_NS).saturating_sub(scope.at))
}

/// Returns the deepest fall of the trailing span's throughput.
fn dip_percent(timeline: &Timeline, scope: Scope, baseline: &Baseline) -> Option<u64> {
    let bins = scope.bins().take_while(|&bin| bin <= scope.answerable_bin(baseline));
    bins.map(|until| ((1.0 - baseline.share(timeline, until)).max(0.0) * 100.0).round() as u64).max()
}

/// Returns the time until the p99 latency of the trailing span is again within twice the baseline after it rose.
fn p99_back_ns(timeline: &Timeline, scope: Scope, baseline: &Baseline) -> Option<u64> {
    let span = (baseline.span as u64 * BIN_NS).div_ceil(P99_STEP_NS) as usize;
    let (first, end) = ((scope.at / P99_STEP_NS) as usize + 1, (scope.end / P99_STEP_NS) as usize);
    let answerable = ((scope.undone.min(scope.end) + ANSWERABLE_NS) / P99_STEP_NS) as usize + span;
    // While no command is answered, none is answered late; so require recent answers too.
    let recent = ((RECENT_COMMANDS / baseline.rate / (P99_STEP_NS / BIN_NS) as f64).ceil() as usize).clamp(1, span);
    let last = |steps: usize, until: usize| p99_of(timeline, until.saturating_sub(steps)..until);
    let is_back =
        |until: usize| last(recent, until).is_some() && last(span, until).is_some_and(|p99| p99 <= 2 * baseline.p99);
    back(first..end + 1, answerable, is_back).map(|step| (step as u64 * P99_STEP_NS).saturating_sub(scope.at))
}

/// Step of the times at which p99 is judged. In a shorter one, the first answers after an outage may all be of new commands.
const P99_STEP_NS: u64 = 2 * SLICE_NS;

fn p99_of(timeline: &Timeline, steps: Range<usize>) -> Option<u64> {
    let slices = (P99_STEP_NS / SLICE_NS) as usize;
    timeline.p99(steps.start * slices..steps.end * slices)
}

/// Returns the first moment of recovery after one, up to `answerable`, that is not recovered. Zero if there is no such
/// moment; `None` without recovery.
fn back(mut moments: Range<usize>, answerable: usize, is_back: impl Fn(usize) -> bool) -> Option<usize> {
    let left = moments.find(|&moment| moment > answerable || !is_back(moment));
    if left.is_none_or(|moment| moment > answerable) {
        return Some(0);
    }
    moments.find(|&moment| is_back(moment))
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
    /// Age of the stalest answer: the time since the other side had acknowledged a write. Null without an answer.
    pub stale_ns: Option<u64>,
    /// Most commands that a replica had logged and not committed when the split ended; null if it never did.
    pub uncommitted: Option<u64>,
    /// Most of these commands whose slots a replica then overwrote. Their clients may have sent them again.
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
            let last_ms = own.iter().filter(is_answered).map(|fate| fate.ended_ms).max();
            let rollbacks = done.rollbacks.iter().filter(|(id, _)| is_here(id.0)).map(|(_, counts)| counts);
            Side {
                replicas: done.voters.iter().filter(|id| is_here(id.0)).count(),
                clients: (point.cluster.replicas..point.nodes()).filter(|&id| is_here(id as u32)).count(),
                sent: commands(own.iter()),
                answered: commands(own.iter().filter(is_answered)),
                refused: commands(own.iter().filter(|fate| fate.ending.refused && !is_answered(fate))),
                errors: commands(own.iter().filter(|fate| !fate.ending.answered)),
                stale_ns: last_ms.map(|last_ms| u64::from(last_ms.saturating_sub(missed_ms)) * BIN_NS),
                uncommitted: rollbacks.clone().map(|counts| counts.uncommitted).max(),
                rolled_back: rollbacks.map(|counts| counts.rolled_back).max(),
            }
        });
        if near.replicas <= far.replicas { Self { small: near, large: far } } else { Self { small: far, large: near } }
    }
}

fn commands<'a>(fates: impl Iterator<Item = &'a Fate>) -> u64 {
    fates.map(|fate| u64::from(fate.commands)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let gap = |at: u64, end: u64| gap_ns(&one, at * BIN_NS + 500, end * BIN_NS) / BIN_NS;
        assert_eq!([gap(299, 1000), gap(320, 1000), gap(100, 1000)], [41, 41, 41]);
        assert_eq!([gap(340, 1000), gap(100, 290)], [1, 1], "it was over, or is the next fault's");
        assert_eq!(gap(100, 310), 10, "the rest of it is the next fault's");
        let open = timeline(|ms| ms >= 900);
        assert_eq!(gap_ns(&open, 800 * BIN_NS, 1000 * BIN_NS), 101 * BIN_NS - 100);
        assert_eq!(gap_ns(&timeline(|_| true), 0, 1000 * BIN_NS), 1000 * BIN_NS);
    }

    #[test]
    fn each_event_is_taken_for_one_fault() {
        let restart = Fault::new(std::time::Duration::ZERO, FaultKind::Restart);
        let told = |at| Done { node: Some(1), began: Some(at), ended: Some(at), ..Done::default() };
        let faults = [5, 5, 0].map(|at| (restart, told(Nanos(at))));
        let event = |at_ns, kind, node| Event { at_ns, kind, node: NodeId(node) };
        let (killed, restarted) = (EventKind::Killed, EventKind::Restarted);
        let pairs = [1, 7, 9].map(|at| [event(at, killed, 1), event(at + 1, restarted, 1)]);
        let events = [pairs.concat(), vec![event(6, killed, 0)]].concat();
        let times = Times::of_all(&faults, WINDOW, &events);
        let seen: Vec<_> = times.iter().map(|times| (times.began, times.ended)).collect();
        assert_eq!(seen, [(Some(7), Some(8)), (Some(9), Some(10)), (Some(1), Some(2))]);
    }

    /// Another fault of the replica ends a millisecond earlier, with a lower slot to catch up with.
    #[test]
    fn each_fault_has_a_catching_up_of_its_own() {
        let done = Done { node: Some(1), catching_up: [NodeId(1)].into_iter().collect(), ..Done::default() };
        let caught_up =
            |at_ns, slot, bytes| Event { at_ns, kind: EventKind::CaughtUp { slot, bytes }, node: NodeId(1) };
        let events = [caught_up(520, 100, 3), caught_up(600, 140, 5), caught_up(700, 190, 7)];
        let times = Times { began: Some(300), ended: Some(510) };
        let scope = Scope { at: 300, undone: 510, end: 1000, is_last: true };
        let of = |behind| {
            let mut report = FaultReport::none(FaultKind::Pause, &done);
            report.see_events(scope, &times, &Done { behind, ..done.clone() }, &events);
            report.catch_up_ns.zip(report.catch_up_bytes)
        };
        assert_eq!((of(Some(140)), of(Some(190)), of(Some(200))), (Some((90, 5)), Some((190, 7)), None));
    }

    #[test]
    fn back_is_the_first_moment_after_it_was_gone() {
        assert_eq!(back(0..9, 5, |_| true), Some(0), "it never left");
        assert_eq!(back(0..9, 5, |at| !(2..4).contains(&at)), Some(4));
        assert_eq!(back(0..9, 5, |at| at < 2), None, "it is not back");
        assert_eq!(back(0..9, 5, |at| at < 7), Some(0), "what left so late is not the fault's doing");
    }

    #[test]
    fn p99_is_not_back_while_nobody_is_served() {
        let mut timeline = timeline(|ms| (410..800).contains(&ms));
        for ms in (0..410).chain(800..1000) {
            let slow = (301..305).contains(&ms);
            timeline.took(Nanos(ms * BIN_NS + 100), if slow { 300 } else { 2 } * BIN_NS, 5);
        }
        let baseline = Baseline::before(300 * BIN_NS, &timeline).expect("300 ms of it");
        let scope = Scope { at: 300 * BIN_NS, undone: 300 * BIN_NS, end: 1000 * BIN_NS, is_last: true };
        assert_eq!(p99_back_ns(&timeline, scope, &Baseline { span: 200, ..baseline }), Some(600 * BIN_NS));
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
