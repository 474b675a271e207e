//! The times after which throughput and p99 are back, and stay back.
//!
//! A *shortfall* adds up the answers that are missing, or late, beyond a tolerated share, and is paid off by better times.
//! A figure is back from the last moment at which the shortfall grows beyond what chance explains, if the time after that
//! is good.

use std::ops::Range;

use quorumbench_node::measure::{BIN_NS, MIN_WAIT_NS, Outage, SLICE_NS, Timeline};

/// The time after one fault. Times are nanoseconds from the start of the window.
pub(super) struct Aftermath<'a> {
    pub(super) timeline: &'a Timeline,
    /// From the fault to the next one, or to the end of the window.
    pub(super) scope: Range<u64>,
    /// The end of the fault, or of the window.
    pub(super) undone: u64,
    /// The outages that this fault or an earlier one began, and that reach into the scope.
    pub(super) outages: Vec<&'a Outage>,
    /// The time that an answer may take without a fault.
    pub(super) trip_ns: u64,
    pub(super) demand: Demand<'a>,
}

/// The commands that should be answered.
#[derive(Clone, Copy)]
pub(super) enum Demand<'a> {
    /// The commands that are due in an open loop. The function returns the rate that is offered in a time.
    Open(&'a dyn Fn(Range<u64>) -> f64),
    /// The throughput of a closed loop before the first fault.
    Closed { per_s: f64, outstanding: usize },
}

/// Share of the demand that counts as back.
const BACK: f64 = 0.9;
/// A disruption that begins later than this after a fault's end, and after the one before it, is not that fault's.
const ANSWERABLE_NS: u64 = 1_000_000_000;
/// The shortest good time that shows a recovery, unless that is over a quarter of the scope.
const MIN_GOOD_NS: u64 = 250_000_000;
/// Commands in the span over which a dip is averaged.
const SPAN_COMMANDS: f64 = 2000.0;

impl Aftermath<'_> {
    /// Returns the time until throughput stays at nine tenths of the demand; zero if it never fell, `None` if it is not back.
    pub(super) fn throughput_back_ns(&self) -> Option<u64> {
        let tolerance = self.chance() + self.per_second(self.scope.clone()) * MIN_WAIT_NS as f64 / 1e9;
        let mut shortfall = 0.0_f64;
        let is_bad = |bin: &usize| {
            let grown = shortfall + BACK * self.expected(*bin) - self.answered(*bin);
            shortfall = grown.clamp(0.0, tolerance);
            grown > tolerance
        };
        // A fault that takes down one group in five may leave a shortfall that is within the tolerance.
        let lowers_throughput = |outage: &Outage| {
            let (answered, expected) = self.sums(bins(&(outage.at_ns..end_of(outage))));
            outage.at_ns < self.undone && answered < BACK * expected
        };
        let moments = bins(&self.scope).filter(is_bad).map(|bin| (bin as u64 + 1) * BIN_NS);
        let back = self.last_disruption(moments, &lowers_throughput)?;
        let rest = back..self.scope.end;
        let (answered, expected) = self.sums(bins(&rest));
        // A cluster at its limit answers at its own pace, which by chance may be close to that of the arrivals for a while.
        let keeps_up = match self.demand {
            Demand::Open(offered) => {
                let slack = if back == self.scope.start { tolerance } else { 0.0 };
                answered + slack >= expected || answered >= BACK * offered(rest.clone()) * seconds(&rest)
            }
            Demand::Closed { .. } => true,
        };
        keeps_up.then(|| back - self.scope.start)
    }

    /// Returns the time until p99 stays within twice `usual_ns`; zero if it never rose, `None` if it is not back.
    pub(super) fn p99_back_ns(&self, usual_ns: u64) -> Option<u64> {
        // Commands that are never answered are in no slice.
        let is_open = matches!(self.demand, Demand::Open(_));
        if self.outages.iter().any(|outage| end_of(outage) >= self.scope.end)
            || is_open && self.throughput_back_ns().is_none()
        {
            return None;
        }
        let excess = |slice: u64| {
            let (slow, all) = self.timeline.times.slower_than(slice as usize, 2 * usual_ns);
            // A single slow command may be chance.
            (all > 0).then(|| slow as f64 / all.max(3) as f64 - 0.01)
        };
        let mut shortfall = 0.0_f64;
        let is_bad = |slice: &u64| {
            let grown = shortfall + excess(*slice).unwrap_or_default();
            let is_bad = grown * SLICE_NS as f64 > MIN_WAIT_NS as f64;
            shortfall = if is_bad { 0.0 } else { grown.max(0.0) };
            is_bad
        };
        let slices = |from: u64| from / SLICE_NS..self.scope.end / SLICE_NS;
        // The commands that an outage held up all end in one slice, which alone is too short to count.
        let reaches_p99 = |outage: &Outage| {
            let during = outage.at_ns / SLICE_NS..=end_of(outage) / SLICE_NS + 1;
            let counts = during.map(|slice| self.timeline.times.slower_than(slice as usize, 2 * usual_ns));
            let (slow, all) = counts.fold((0, 0), |(slow, all), (more, of)| (slow + more, all + of));
            100 * slow > all
        };
        let moments = slices(self.scope.start).filter(is_bad).map(|slice| (slice + 1) * SLICE_NS);
        let back = self.last_disruption(moments, &reaches_p99)?;
        let rest: Vec<f64> = slices(back).filter_map(excess).collect();
        (2 * rest.iter().filter(|&&excess| excess > 0.0).count() <= rest.len()).then(|| back - self.scope.start)
    }

    /// Returns the deepest fall of throughput over a span of 0.1 to 1 s, in percent of the demand.
    pub(super) fn dip_percent(&self) -> Option<u64> {
        let span = (SPAN_COMMANDS * 1e3 / self.per_second(self.scope.clone())).clamp(100.0, 1000.0) as usize;
        let during = bins(&(self.scope.start..self.scope.end.min(self.undone + ANSWERABLE_NS + span as u64 * BIN_NS)));
        let (mut answered, mut expected) = self.sums(during.start.saturating_sub(span)..during.start);
        let chance = self.chance();
        let dip = |bin: usize| {
            let left = bin.checked_sub(span);
            answered += self.answered(bin) - left.map_or(0.0, |left| self.answered(left));
            expected += self.expected(bin) - left.map_or(0.0, |left| self.expected(left));
            // An open loop's answers follow its arrivals, whose number is no matter of chance any more.
            let spread = if let Demand::Closed { .. } = self.demand { 4.0 * expected.sqrt() } else { 0.0 };
            if expected - answered > chance + spread { (100.0 - 100.0 * answered / expected).round() as u64 } else { 0 }
        };
        during.map(dip).max()
    }

    /// Returns the last of these bad moments, of the ends of total outages, and of the end of each partial one that `counts`. That
    /// is the start of the scope if there is none, and `None` if too little of the scope is left after it.
    fn last_disruption(&self, moments: impl Iterator<Item = u64>, counts: &dyn Fn(&Outage) -> bool) -> Option<u64> {
        let outages = self.outages.iter().filter(|outage| outage.of.is_empty() || counts(outage));
        let served_at = outages.map(|outage| end_of(outage)).fold(self.scope.start, u64::max);
        let mut last = served_at;
        for moment in moments {
            if moment > last.max(self.undone) + ANSWERABLE_NS {
                break;
            }
            last = last.max(moment);
        }
        let least_ns = MIN_GOOD_NS.max(2 * self.trip_ns).min((self.scope.end - self.scope.start) / 4);
        // The longer a fault that still lasts has disrupted the service, the likelier is a good spell by chance.
        let spell_ns = if self.undone >= self.scope.end { last.saturating_sub(served_at) / 3 } else { 0 };
        (last == self.scope.start || last + least_ns.max(spell_ns) <= self.scope.end).then_some(last)
    }

    /// Returns the number of commands by which answers may trail the demand without any disruption.
    fn chance(&self) -> f64 {
        let in_flight = match self.demand {
            Demand::Open(offered) => offered(self.scope.clone()) * self.trip_ns as f64 / 1e9,
            Demand::Closed { outstanding, .. } => outstanding as f64,
        };
        in_flight + 4.0 * (in_flight + 1.0).sqrt()
    }

    fn per_second(&self, during: Range<u64>) -> f64 {
        match self.demand {
            Demand::Open(offered) => offered(during),
            Demand::Closed { per_s, .. } => per_s,
        }
    }

    /// Returns the commands that were answered in some milliseconds, and those that should have been.
    fn sums(&self, bins: Range<usize>) -> (f64, f64) {
        (bins.clone().map(|bin| self.answered(bin)).sum(), bins.map(|bin| self.expected(bin)).sum())
    }

    fn answered(&self, bin: usize) -> f64 {
        self.timeline.bins()[bin].completed.into()
    }

    fn expected(&self, bin: usize) -> f64 {
        match self.demand {
            Demand::Open(_) => self.timeline.due(bin).into(),
            Demand::Closed { per_s, .. } => per_s / 1e3,
        }
    }
}

fn bins(during: &Range<u64>) -> Range<usize> {
    (during.start / BIN_NS) as usize..(during.end / BIN_NS) as usize
}

fn seconds(during: &Range<u64>) -> f64 {
    (during.end - during.start) as f64 / 1e9
}

fn end_of(outage: &Outage) -> u64 {
    outage.at_ns + outage.length_ns
}
