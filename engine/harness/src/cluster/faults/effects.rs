//! The service after each fault: the outage that it began, and the throughput that it left.
//!
//! An outage belongs to the fault that began it, however many follow, and counts for no other. One that begins after a
//! second of service, and four election timeouts after the last fault stopped hampering the cluster, belongs to none.
//! For an outage below 100 ms without an election, 100 ms of service are enough.
//! The answer names the longest such outage, also in a run without faults, if it spans an election, or is far longer
//! than the median latency.

use std::collections::BTreeSet;
use std::ops::Range;

use quorumbench_config::fault_kinds::{FaultEffect, Target};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Arrival, Fault, FaultKind, Point};
use quorumbench_node::measure::{BIN_NS, Disturbance, Effect, MIN_WAIT_NS, Outage, SLICE_NS, Stream, Timeline, Window};
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::disturbances::Affected;
use super::done::Done;
use super::offer::Offer;
use super::recovery::{Aftermath, Demand};
use super::report::{FaultReport, gap_ns};
use crate::cluster::faults::downtime::MIN_OTHER_OUTAGE_NS;
use crate::cluster::reports::event::{Event, EventKind, has_election, voters_up};

/// The measurements from which effects are found.
pub struct Evidence<'a> {
    pub point: &'a Point,
    pub window: Window,
    pub timeline: &'a Timeline,
    pub events: &'a [Event],
    pub faults: &'a [FaultReport],
    pub done: &'a [(Fault, Done)],
    /// `None` in a closed loop.
    pub(crate) offer: Option<&'a Offer>,
    /// For each replica of a store, the writes that it has of each replica; empty lists for other protocols.
    pub writes: &'a [&'a [u64]],
}

/// A long wait, in nanoseconds from the start of the window.
#[derive(Clone)]
struct Wait {
    /// `None` if only some commands of a stream waited, or failed.
    stream: Option<Stream>,
    during: Range<u64>,
}

impl Evidence<'_> {
    /// Returns the effect of each fault, the outages that none of them began, and the longest of all waits, however usual it is.
    /// That leaves out those on the small side of a partition.
    pub fn effects(&self) -> (Vec<Effect>, Vec<Outage>, u64) {
        let first_fault_ns = (0..self.faults.len()).filter_map(|index| self.start(index)).min();
        let affected = Affected::of(self.timeline, self.window.length_ns(), first_fault_ns);
        let waits = self.waits(&affected);
        let longest_wait_ns = waits.iter().filter(|it| self.cut_off_by(it).is_none()).map(Wait::length_ns).max();
        let usual_p99_ns = self.timeline.p99(0..(self.first_start() / SLICE_NS) as usize);
        let usual_trip_ns = usual_p99_ns.unwrap_or(4 * self.point.longest_way().as_nanos() as u64);
        let baseline_per_s =
            self.span(0..self.first_start(), &[]).filter(|span| span.completed > 0).map(|span| span.per_second());
        let mut begun = vec![Vec::new(); self.faults.len()];
        let mut cut_off = begun.clone();
        let voters = voters_up(self.point, self.events);
        let state_at = |at: u64| voters.iter().rfind(|state| state.from_ns <= at.cast_signed());
        let (unusual, mut others) = self.unusual_waits(waits, usual_p99_ns);
        let mut served_since = 0;
        for wait in unusual {
            let has_quorum = state_at(wait.during.start).is_none_or(|state| state.is_quorum);
            let is_apart = has_quorum && self.has_settled(&wait, served_since);
            if let Some(split) = self.cut_off_by(&wait) {
                cut_off[split].push(wait);
            } else if let Some(fault) = self.begun_by(&wait, usual_trip_ns).filter(|_| !is_apart) {
                served_since = served_since.max(wait.during.end);
                begun[fault].push(wait);
            } else {
                others.push(wait);
            }
        }
        let outage = |(index, waits): (usize, &Vec<Wait>)| self.outage(waits).or_else(|| self.paused_client(index));
        let outages: Vec<Option<Outage>> = begun.iter().enumerate().map(outage).collect();
        let effect = |index: usize| {
            let Some(at) = self.start(index) else { return Effect::default() };
            let slowest = self.slowest(index, &outages);
            let during = slowest.as_ref().map_or(at..self.next_start(at), |span| span.during.clone());
            let offered_per_s = self.offer.map(|offer| offer.per_second(during));
            let (fault, done) = &self.done[index];
            let state = state_at(at);
            Effect {
                outage: outages[index].clone(),
                disturbance: self.disturbance(index, outages[index].as_ref(), &affected),
                cut_off: self.outage(&cut_off[index]),
                ended_by_restart: state.is_none_or(|state| state.is_quorum)
                    && outages[index].as_ref().is_some_and(|outage| self.has_restart_ended(index, outage)),
                expected_per_s: offered_per_s.or(baseline_per_s),
                usual_p99_ns,
                // More than an open loop offers is only the backlog of an outage.
                completed_per_s: slowest.as_ref().map(|span| span.per_second().min(offered_per_s.unwrap_or(f64::MAX))),
                fell: slowest.is_some_and(|span| self.is_short(&span, baseline_per_s, usual_trip_ns)),
                subject: done.subject(fault, self.point),
                group: state.and_then(|state| state.group),
                groups_without_quorum: state.map_or(0, |state| state.groups_without_quorum),
                no_quorum: state
                    .filter(|it| !it.is_quorum && it.voters.is_majority())
                    .map(|it| [it.voters.up, it.voters.of]),
                usual_wait_ns: self.point.usual_wait_ns(),
                lost: self.lost(index),
            }
        };
        others.shared_sort_by_key(|wait| wait.during.start);
        let together = others.chunk_by(|a, b| b.during.start < a.during.end);
        let others = together.filter_map(|waits| self.outage(waits)).collect();
        ((0..self.faults.len()).map(effect).collect(), others, longest_wait_ns.unwrap_or(0))
    }

    /// Returns the commands that a fault affected. Of the faults at one instant, the last has them all.
    fn disturbance(&self, index: usize, outage: Option<&Outage>, affected: &Affected<'_>) -> Option<Disturbance> {
        let at = self.start(index)?;
        let later = (0..self.faults.len()).filter_map(|other| Some((self.start(other)?, other)));
        let next_ns = later.filter(|&other| other > (at, index)).min().map(|(start, _)| start);
        affected.account(at..outage.map_or(at, |outage| outage.at_ns + outage.length_ns), next_ns)
    }

    /// Returns whether a fault's target came back during its outage, and was the first to lead again.
    fn has_restart_ended(&self, index: usize, outage: &Outage) -> bool {
        let (fault, done) = &self.done[index];
        let (Some(at), Some(restarted)) = (self.start(index), self.faults[index].until_ns) else { return false };
        let end = (outage.at_ns + outage.length_ns).cast_signed();
        let leads = |event: &&Event| event.kind == EventKind::Leader;
        let before = self.events.iter().filter(leads).rfind(|event| event.at_ns < at.cast_signed());
        let after = self.events.iter().filter(leads).find(|event| event.at_ns >= at.cast_signed());
        let is_target = |event: &Event| done.hit.replicas.contains(event.node);
        // A rolling restart is meant to bring each replica back at once.
        fault.kind.info().keeps_down
            && !fault.kind.is_rolling()
            && self.point.cluster.protocol.has_leader()
            && restarted < end
            && !outage.lasted
            && before.is_some_and(is_target)
            && after.is_none_or(is_target)
    }

    /// Returns the report of a fault with the times of recovery, and with its dip. Its gap leaves out the outages of faults at
    /// other times, and the `others`.
    pub(crate) fn with_recovery(&self, index: usize, effects: &[Effect], others: &[Outage]) -> FaultReport {
        let (mut report, effect) = (self.faults[index], &effects[index]);
        if effect.ended_by_restart {
            report.leader_ns = None;
        }
        let of_others = effects.iter().enumerate().filter(|&(other, _)| !self.is_simultaneous(other, index));
        let foreign =
            of_others.filter_map(|(_, effect)| effect.outage.as_ref()).chain(others).filter(|it| it.of.is_empty());
        let foreign: Vec<Range<u64>> = foreign.map(|outage| outage.at_ns..outage.at_ns + outage.length_ns).collect();
        report.gap_ns = self.start(index).map(|at| gap_ns(self.timeline, at..self.next_start(at), self.done, &foreign));
        if self.point.cluster.groups > 1 {
            // The timeline counts the commands of all groups together, so it hides the outage of some.
            report.gap_ns = report.gap_ns.max(effect.outage.as_ref().map(|outage| outage.length_ns));
        }
        let (Some(at), Some(per_s)) = (self.start(index), effect.expected_per_s) else { return report };
        let earlier = effects.iter().enumerate().filter(|&(other, _)| self.start(other) <= Some(at));
        let outages = earlier.filter_map(|(_, effect)| effect.outage.as_ref());
        let offered = |during| self.offer.map_or(per_s, |offer| offer.per_second(during));
        let aftermath = Aftermath {
            timeline: self.timeline,
            scope: at..self.next_start(at),
            undone: self.end(index),
            outages: outages.filter(|outage| outage.at_ns + outage.length_ns > at).collect(),
            trip_ns: effect.usual_p99_ns.unwrap_or(4 * self.point.longest_way().as_nanos() as u64),
            demand: match self.point.load.arrival {
                Arrival::Closed { outstanding } => Demand::Closed { per_s, outstanding },
                _ => Demand::Open(&offered),
            },
        };
        FaultReport {
            throughput_back_ns: aftermath.throughput_back_ns(),
            p99_back_ns: effect.usual_p99_ns.and_then(|usual_ns| aftermath.p99_back_ns(usual_ns)),
            dip_percent: aftermath.dip_percent(),
            ..report
        }
    }

    /// Returns the part of each client's wait that lies in the window, and the partial outages.
    fn waits(&self, affected: &Affected<'_>) -> Vec<Wait> {
        let in_window = |at: Nanos| at.saturating_since(self.window.from).min(self.window.length_ns());
        let of_clients = self.timeline.waits.iter();
        let times: Vec<_> = of_clients.clone().map(|it| in_window(it.during.start)..in_window(it.during.end)).collect();
        // The commands that a dead client would have sent count as failed, but no replica has refused them.
        let kills_client =
            |fault: &Fault| fault.target == Target::Client && fault.kind.info().effect == FaultEffect::Crash;
        let deaths = (0..self.faults.len()).filter(|&index| kills_client(&self.done[index].0));
        let death_ns = deaths.filter_map(|index| self.start(index)).min().unwrap_or(u64::MAX);
        let partial = affected.partial_outages(&times).into_iter().filter(|during| during.end <= death_ns);
        let partial = partial.map(|during| Wait { stream: None, during });
        let waits = of_clients.zip(times).map(|(wait, during)| Wait { stream: Some(wait.stream), during });
        waits.filter(|wait| !affected.is_steady(&wait.during)).chain(partial).collect()
    }

    fn is_simultaneous(&self, one: usize, other: usize) -> bool {
        self.done[one].0.at == self.done[other].0.at
            && self.start(one).zip(self.start(other)).is_some_and(|(a, b)| a.abs_diff(b) < MIN_WAIT_NS)
    }

    /// Returns the waits that outlast the window, span an election, or are twice as long as any before the first fault, by
    /// their starts. Also returns those before that fault.
    fn unusual_waits(&self, all: Vec<Wait>, usual_p99_ns: Option<u64>) -> (Vec<Wait>, Vec<Wait>) {
        let length = self.window.length_ns();
        let long = all.into_iter().filter(|wait| wait.length_ns() >= MIN_WAIT_NS.max(self.point.usual_wait_ns()));
        let first = self.first_start();
        let (early, mut waits): (Vec<Wait>, Vec<Wait>) = long.partition(|wait| wait.during.end <= first);
        let usual = early.iter().map(Wait::length_ns).max().unwrap_or_default();
        // The time before the fault may have too few waits to show how long a large value holds up the others.
        let by_latency = if self.offer.is_some() { usual_p99_ns.unwrap_or(0).min(MAX_USUAL_P99_NS) } else { 0 };
        waits.retain(|wait| {
            wait.length_ns() > 2 * usual.max(by_latency)
                || has_election(self.events, &wait.during)
                || wait.during.end == length && wait.length_ns() > usual
        });
        waits.shared_sort_by_key(|wait| wait.during.start);
        (waits, early)
    }

    /// Returns whether the cluster had long got over all faults when a wait began: none changes in the wait or still hampers
    /// the cluster, and commands were answered since the last of them and its outages.
    fn has_settled(&self, wait: &Wait, served_since: u64) -> bool {
        let mut since = served_since;
        for (index, report) in self.faults.iter().enumerate() {
            let Some(at) = self.start(index).filter(|&at| at < wait.during.end) else { continue };
            let is_instant = report.kind.info().keeps_down || report.kind.info().is_instant();
            let is_behind = report.catch_up_ns.is_none() && !self.done[index].1.catching_up.is_empty();
            let end = if is_behind { u64::MAX } else { self.end(index) + report.catch_up_ns.unwrap_or_default() };
            since = since.max(if is_instant && self.end(index) >= wait.during.end { at } else { end });
        }
        let Point { cluster, load, .. } = self.point;
        // A stream with few commands meets a fault late.
        let streams = (load.clients * usize::from(cluster.groups)) as f64;
        let arrival_ns = load.arrival.rate().map_or(0, |rate| (5e9 * streams / rate) as u64);
        // A fault may cause an election long after its end. A short wait without one has another cause by then, such as a large value.
        let calm_ns = if wait.length_ns() < MIN_OTHER_OUTAGE_NS && !has_election(self.events, &wait.during) {
            MIN_OTHER_OUTAGE_NS
        } else {
            MIN_CALM_NS.max(4 * cluster.election_timeout.as_nanos() as u64)
        };
        wait.during.start.saturating_sub(since) >= calm_ns.max(arrival_ns) && !self.is_silent(since, wait.during.start)
    }

    /// Returns the outage of a paused client that had nothing in flight, and so did not wait.
    fn paused_client(&self, index: usize) -> Option<Outage> {
        let FaultReport { kind, node, .. } = self.faults[index];
        let (at_ns, end) = (self.start(index)?, self.end(index));
        let is_client = kind == FaultKind::Pause && node?.0 as usize >= self.point.replica_nodes();
        let of = if self.point.load.clients > 1 {
            format!("commands from 1 of {} clients", self.point.load.clients)
        } else {
            String::new()
        };
        let outage = Outage { at_ns, length_ns: end.saturating_sub(at_ns), lasted: end == self.window.length_ns(), of };
        (is_client && outage.length_ns >= MIN_WAIT_NS).then_some(outage)
    }

    /// Returns the split on whose small side a client waited.
    fn cut_off_by(&self, wait: &Wait) -> Option<usize> {
        (0..self.faults.len()).find(|&index| {
            let (Some(sides), Some(at)) = (self.done[index].1.sides, self.start(index)) else { return false };
            let is_small = wait.stream.is_some_and(|it| sides.is_with_target(NodeId(it.client)) == sides.is_small);
            is_small && wait.during.end > at && wait.during.start < self.end(index)
        })
    }

    /// Returns the fault that began a wait: the last before it, or else the first in it. A wait may start a little before its
    /// fault, with the last answer.
    fn begun_by(&self, wait: &Wait, usual_trip_ns: u64) -> Option<usize> {
        let starts = (0..self.faults.len()).filter_map(|index| Some((self.start(index)?, index)));
        let starts = starts.filter(|&(at, _)| at < wait.during.end);
        let latest = wait.during.start + (wait.length_ns() / 2).min(MIN_WAIT_NS + usual_trip_ns);
        starts.clone().filter(|&(at, _)| at <= latest).max().or(starts.min()).map(|(_, index)| index)
    }

    /// Returns the longest of these waits, with the streams that waited about as long.
    fn outage(&self, waits: &[Wait]) -> Option<Outage> {
        let longest = waits.iter().max_by_key(|wait| wait.length_ns())?;
        let Range { start, end } = longest.during;
        let alike = waits.iter().filter(|wait| 2 * wait.length_ns() >= longest.length_ns());
        let streams: Vec<Stream> = alike.filter_map(|wait| wait.stream).collect();
        // Silence proves no total outage if only one group had a command waiting: under a light load, the others may have had none.
        let is_of_one_group = streams.len() == 1 && self.point.cluster.groups > 1 && self.point.load.arrival.is_open();
        let is_total = !is_of_one_group && self.is_silent(start, end);
        // The gap between any two answers starts with the last one, before the first batch that waited. A drill has a light
        // load, whose pauses would count.
        let counts_gap = is_total && !self.point.observes_faults();
        let around = if counts_gap { self.timeline.gap_around(start.midpoint(end)) } else { start..end };
        Some(Outage {
            at_ns: start.min(around.start),
            length_ns: longest.length_ns().max(around.end - around.start),
            lasted: end == self.window.length_ns(),
            of: if is_total { String::new() } else { self.names(&streams) },
        })
    }

    /// Returns whether nothing was answered in a time, apart from its first and last tenth.
    fn is_silent(&self, from: u64, until: u64) -> bool {
        let tenth = (until - from) / 10;
        let bins = (from + tenth).div_ceil(BIN_NS) as usize..((until - tenth) / BIN_NS) as usize;
        self.timeline.bins()[bins].iter().all(|bin| bin.completed == 0)
    }

    /// Names what sets these streams apart from all others, such as `writes of group 1`.
    fn names(&self, streams: &[Stream]) -> String {
        if streams.is_empty() {
            return SOME_COMMANDS.into();
        }
        let Point { cluster, load, .. } = self.point;
        let has_reads = self.point.reads_apart().is_some() && self.point.read_share() > 0.0;
        let mut names = vec![match streams.iter().filter(|stream| stream.reads).count() {
            0 if has_reads => "writes".to_owned(),
            reads if reads == streams.len() => "reads".to_owned(),
            _ => "commands".to_owned(),
        }];
        let groups: BTreeSet<u16> = streams.iter().map(|stream| stream.group).collect();
        match Vec::from_iter(&groups)[..] {
            _ if groups.len() == usize::from(cluster.groups) => {}
            [group] => names.push(format!("of group {group}")),
            _ => names.push(format!("of {} of {} groups", groups.len(), cluster.groups)),
        }
        let clients: BTreeSet<u32> = streams.iter().map(|stream| stream.client).collect();
        if clients.len() < load.clients {
            names.push(format!("from {} of {} clients", clients.len(), load.clients));
        }
        if names == ["commands"] { SOME_COMMANDS.into() } else { names.join(" ") }
    }

    /// Returns the time with less throughput: that in which a fault lasts, or that from its end to the next fault.
    fn slowest(&self, index: usize, outages: &[Option<Outage>]) -> Option<Span> {
        let at = self.start(index)?;
        let next = self.next_start(at);
        let outages = outages.iter().flatten().map(|outage| outage.at_ns..outage.at_ns + outage.length_ns);
        let outages: Vec<Range<u64>> = outages.filter(|outage| outage.start < next && outage.end > at).collect();
        let end = self.end(index).min(next);
        let mut spans: Vec<Span> =
            [at..end, end..next].into_iter().filter_map(|during| self.span(during, &outages)).collect();
        // Only the longest outage of a fault is listed, so a time without any response may be a shorter one.
        spans.retain(|span| span.completed > 0 || outages.is_empty());
        // A change of the load is judged by the time in which it lasts.
        let judged = if let FaultKind::Load { .. } = self.faults[index].kind { 1 } else { 2 };
        spans.into_iter().take(judged).min_by(|a, b| a.per_second().total_cmp(&b.per_second()))
    }

    /// Counts the commands in a time, outside of `outages`; `None` if too little of it is left.
    fn span(&self, during: Range<u64>, outages: &[Range<u64>]) -> Option<Span> {
        let bins = (during.start.div_ceil(BIN_NS)..during.end / BIN_NS)
            .filter(|bin| !outages.iter().any(|outage| (outage.start..outage.end - BIN_NS).contains(&(bin * BIN_NS))));
        let mut span = Span { during, ..Span::default() };
        for bin in bins {
            span.completed += u64::from(self.timeline.bins()[bin as usize].completed);
            span.due += u64::from(self.timeline.due(bin as usize));
            span.length_ns += BIN_NS;
        }
        (span.length_ns >= MIN_SPAN_NS).then_some(span)
    }

    /// Returns whether a span has clearly fewer answers than were due, or than a closed loop's baseline gives. Those in flight
    /// at its edges count for it.
    fn is_short(&self, span: &Span, baseline_per_s: Option<f64>, usual_trip_ns: u64) -> bool {
        let (expected, in_flight) = match self.point.load.arrival {
            Arrival::Closed { outstanding } => {
                (baseline_per_s.unwrap_or_default() * span.length_ns as f64 / 1e9, outstanding as f64)
            }
            _ => (span.due as f64, span.due as f64 * usual_trip_ns as f64 / span.length_ns as f64),
        };
        let by_chance = 4.0 * if self.offer.is_some() { in_flight + 1.0 } else { expected }.sqrt();
        expected - span.completed as f64 > (0.1 * expected).max(by_chance + in_flight)
    }

    /// Returns the writes that a replica of a store took with it, if this fault killed it for good.
    fn lost(&self, index: usize) -> Option<u64> {
        if !self.point.cluster.protocol.merges() {
            return None;
        }
        let dead = |index: usize| {
            let fault = &self.faults[index];
            let is_final = fault.kind.info().keeps_down && fault.at_ns.is_some() && fault.until_ns.is_none();
            if is_final { self.done[index].1.hit.replicas } else { PeerSet::EMPTY }
        };
        let survivors = (0..self.faults.len()).map(dead).fold(PeerSet::first(self.writes.len()), PeerSet::minus);
        let lost = |origin: NodeId| {
            let has =
                |replica: NodeId| self.writes[replica.0 as usize].get(origin.0 as usize).copied().unwrap_or_default();
            has(origin).saturating_sub(survivors.iter().map(has).max().unwrap_or_default())
        };
        Some(dead(index).iter().map(lost).sum())
    }

    /// Returns the start of a fault, if it is within the window.
    fn start(&self, index: usize) -> Option<u64> {
        self.faults[index].at_ns.map(|at| at.max(0).cast_unsigned()).filter(|&at| at < self.window.length_ns())
    }

    /// Returns the end of a fault, or that of the window.
    fn end(&self, index: usize) -> u64 {
        self.faults[index].until_ns.map_or(u64::MAX, |at| at.max(0).cast_unsigned()).min(self.window.length_ns())
    }

    /// Returns the start of the first fault after a time, or the end of the window.
    fn next_start(&self, at: u64) -> u64 {
        let starts = (0..self.faults.len()).filter_map(|index| self.start(index));
        starts.filter(|&start| start > at).min().unwrap_or(self.window.length_ns())
    }

    fn first_start(&self) -> u64 {
        (0..self.faults.len()).filter_map(|index| self.start(index)).min().unwrap_or(self.window.length_ns())
    }
}

impl Wait {
    fn length_ns(&self) -> u64 {
        self.during.end.saturating_sub(self.during.start)
    }
}

/// The commands of some time, outside of its outages.
#[derive(Default)]
struct Span {
    during: Range<u64>,
    completed: u64,
    due: u64,
    length_ns: u64,
}

impl Span {
    fn per_second(&self) -> f64 {
        self.completed as f64 * 1e9 / self.length_ns as f64
    }
}

const SOME_COMMANDS: &str = "some commands";
/// The shortest time whose throughput counts.
const MIN_SPAN_NS: u64 = 200_000_000;
/// The shortest time of service after which an outage is no longer that of the last fault.
const MIN_CALM_NS: u64 = 1_000_000_000;
/// The highest p99 that explains a wait. A higher one may come from a queue, which still drains steadily.
///
/// To be unusual by its length alone, a wait of an open loop must exceed twice the p99 before the fault or 100 ms,
/// whichever is less.
const MAX_USUAL_P99_NS: u64 = 50_000_000;
