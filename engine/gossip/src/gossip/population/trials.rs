//! Trials of a point, and their combined results.

use std::cell::Cell;
use std::sync::atomic::AtomicBool;

use quorumbench_harness::results::Spread;
use quorumbench_harness::runner::parallel;
use quorumbench_protocols::Prng;

use super::newcomers::{self, Arrivals};
use super::{EpidemicTrial, Population, TrialTimes, theory};
use crate::gossip::results::{Epidemic, Reach, Timed};
use crate::gossip::settings::{Gossip, Style};

/// Progress of a point's trials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrialProgress {
    /// Finished trials.
    pub finished: usize,
    /// Finished trials in which the graph of possible partners was in several parts.
    pub split: usize,
}

/// The combined results of a point's trials.
pub struct Summary {
    pub epidemic: Epidemic,
    pub reach: Reach,
    pub timed: Timed,
}

/// Runs `gossip.trials` epidemics on `threads` threads. The randomness of each follows from `seed` and its number, so the
/// results do not depend on the number of threads. Returns `None` if `interrupted`.
///
/// `progress` receives the progress every few milliseconds, on the calling thread.
pub fn epidemic(
    nodes: usize,
    gossip: &Gossip,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Option<Epidemic> {
    summary(nodes, gossip, seed, threads, interrupted, progress).map(|summary| summary.epidemic)
}

pub fn summary(
    nodes: usize,
    gossip: &Gossip,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Option<Summary> {
    epidemic_of(nodes, gossip, seed, threads, interrupted, progress, &|| {
        let mut population = Population::new(nodes, gossip);
        move |prng, go_on: &dyn Fn() -> bool| {
            let trial = population.trial(prng, go_on)?;
            Some((TrialTimes::derived(nodes, gossip, &trial), trial))
        }
    })
}

/// Runs the trials in worlds created by `world`, one for each thread. A world runs a trial from its randomness, for as long
/// as its second argument returns true.
pub(crate) fn epidemic_of<T: FnMut(Prng, &dyn Fn() -> bool) -> Option<(TrialTimes, EpidemicTrial)>>(
    nodes: usize,
    gossip: &Gossip,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
    world: &(dyn Fn() -> T + Sync),
) -> Option<Summary> {
    let seeds = Prng::new(seed);
    let mut tally = Tally::new(nodes, gossip);
    let numbered = || {
        let (mut run, seeds) = (world(), &seeds);
        move |index: usize, go_on: &dyn Fn() -> bool| run(seeds.fork(index as u64), go_on)
    };
    let split = Cell::new(0);
    let take = &mut |index, (times, trial)| {
        tally.add(index, &trial, times);
        split.set(tally.split());
    };
    let told = &mut |finished| progress(TrialProgress { finished, split: split.get() });
    parallel::run(gossip.trials, threads, interrupted, told, &numbered, take).then(|| tally.summary())
}

/// Adds counts by round to their sums, which grow to as many rounds.
pub(crate) fn add_each(sums: &mut Vec<u64>, counts: &[u64]) {
    sums.resize(sums.len().max(counts.len()), 0);
    sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
}

/// Sums over all updates of a trial.
#[derive(Clone, Debug, Default)]
struct Kept {
    updates: u64,
    /// Nodes that are up at the end, and those of them that know the update.
    alive: u64,
    reached: u64,
    arrived: u64,
    sent: u64,
    control: u64,
    digests: u64,
    /// Times of the last arrivals, in parts of rounds.
    last: u64,
    /// Times of all arrivals, in parts of rounds.
    rounds: u64,
    parts: u64,
    times: TrialTimes,
}

impl Kept {
    fn add(&mut self, nodes: usize, trial: &EpidemicTrial) {
        self.updates += 1;
        self.alive += nodes as u64 - trial.down;
        self.reached += trial.reached();
        self.arrived += trial.arrivals.iter().sum::<u64>();
        self.sent += trial.sent;
        self.control += trial.control;
        self.digests += trial.digests;
        self.last += trial.last();
        self.rounds += (1..).zip(&trial.arrivals).map(|(round, arrived)| round * arrived).sum::<u64>();
        self.parts = trial.parts;
    }

    /// Returns false if the origin crashed before it had told anybody.
    fn has_started(&self) -> bool {
        self.arrived + self.reached > 0
    }

    /// Returns the share of the nodes up at the end that do not know the update; 1 if no node is up.
    ///
    /// Traffic, in contrast, is divided by all nodes, including those that are down.
    fn residue(&self) -> f64 {
        // On real transports, a host that stalled may have counted one more crash than another.
        let missed = self.alive.saturating_sub(self.reached);
        if self.alive == 0 { 1.0 } else { missed as f64 / self.alive as f64 }
    }
}

/// Combined results of the trials so far. All sums are of whole numbers, so the order of the trials does not matter.
#[derive(Debug)]
pub struct Tally<'a> {
    nodes: usize,
    gossip: &'a Gossip,
    kept: Vec<Kept>,
    /// Arrivals of each update of each trial, if there are newcomers.
    newcomers: Vec<Arrivals>,
    finished: usize,
    /// Arrivals by round, over all trials.
    arrivals: Vec<u64>,
    /// Crashes of nodes that knew the update, by round, over all trials.
    departures: Vec<u64>,
    /// Trials in which the graph of possible partners was in several parts.
    split: usize,
}

impl<'a> Tally<'a> {
    pub fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        Self {
            nodes,
            gossip,
            kept: vec![Kept::default(); gossip.trials],
            newcomers: Vec::new(),
            finished: 0,
            arrivals: Vec::new(),
            departures: Vec::new(),
            split: 0,
        }
    }

    /// Returns the number of trials so far in which some nodes were out of reach.
    pub fn split(&self) -> usize {
        self.split
    }

    pub fn add(&mut self, index: usize, trial: &EpidemicTrial, times: TrialTimes) {
        self.kept[index].times = times;
        for each in std::iter::once(trial).chain(&trial.others) {
            self.kept[index].add(self.nodes, each);
            self.newcomers.extend(Arrivals::of(each, self.nodes, self.gossip));
            let parts = each.parts as usize;
            let rounds = each.last().div_ceil(each.parts) as usize;
            self.arrivals.resize(self.arrivals.len().max(rounds), 0);
            for (sum, arrived) in self.arrivals.iter_mut().zip(each.arrivals.chunks(parts)) {
                *sum += arrived.iter().sum::<u64>();
            }
            add_each(&mut self.departures, &each.departures);
        }
        self.split += usize::from(trial.is_split == Some(true));
        self.finished += 1;
    }

    pub fn summary(&self) -> Summary {
        let times: Vec<_> = self.kept.iter().filter(|kept| kept.has_started()).map(|kept| &kept.times).collect();
        Summary { epidemic: self.epidemic(), reach: self.reach(), timed: Timed::of(&times, self.gossip) }
    }

    fn reach(&self) -> Reach {
        let started = self.kept.iter().filter(|kept| kept.has_started()).count();
        let complete = self.kept.iter().filter(|kept| kept.residue() == 0.0).count();
        Reach { complete: complete as f64 / started.max(1) as f64, never_started: self.kept.len() - started }
    }

    pub fn epidemic(&self) -> Epidemic {
        let has_any = self.kept.iter().any(Kept::has_started);
        let started = || self.kept.iter().filter(|kept| kept.has_started() || !has_any);
        let over = |of: fn(&Kept) -> f64| started().map(of).collect::<Vec<f64>>();
        let by_node = |of: fn(&Kept) -> u64| {
            let nodes = self.nodes as f64;
            started().map(|kept| of(kept) as f64 / kept.updates as f64 / nodes).collect::<Vec<f64>>()
        };
        let spread = |values: Vec<f64>| Spread::of(values).expect("there is a trial");
        let sent = by_node(|kept| kept.sent);
        let updates = spread(sent.clone());
        let traffic =
            if self.gossip.count_digests { spread(by_node(|kept| kept.sent + kept.digests)) } else { updates };
        let mut anyone = self.kept.iter().filter(|kept| kept.arrived > 0).peekable();
        let rounds_last = match anyone.peek() {
            Some(_) => spread(over(|kept| kept.last as f64 / (kept.parts * kept.updates) as f64)),
            None => Spread::NONE,
        };
        Epidemic {
            nodes: self.nodes,
            trials: self.finished,
            last_ns: rounds_last.mean * self.gossip.interval.as_nanos() as f64,
            rounds_last,
            rounds_mean: Spread::of(
                anyone.map(|kept| kept.rounds as f64 / (kept.parts * kept.arrived) as f64).collect(),
            ),
            residue: spread(over(Kept::residue)),
            redundancy: spread(over(|kept| (kept.sent - kept.arrived) as f64 / kept.arrived.max(1) as f64)),
            coverage: spread(over(|kept| 1.0 - kept.residue())),
            bytes_per_node: spread(sent.iter().map(|sent| sent * self.gossip.payload as f64).collect()),
            control: (self.gossip.style == Style::Plumtree).then(|| spread(by_node(|kept| kept.control))),
            updates: self.gossip.count_digests.then_some(updates),
            digests: self.gossip.has_digests().then(|| spread(by_node(|kept| kept.digests))),
            newcomers: newcomers::metrics(&self.newcomers),
            split: self.gossip.is_partial().then_some(self.split),
            curve: self.curve(),
            theory: theory::of(self.nodes, self.gossip, traffic.mean),
            traffic,
        }
    }

    /// Returns the share of nodes that know the update after each round, from round 0, when only the origin does.
    fn curve(&self) -> Vec<f64> {
        let updates = (self.gossip.rumors * self.finished) as u64;
        let all = (self.nodes as u64 * updates) as f64;
        let mut reached = updates;
        let begin = std::iter::once(reached as f64 / all);
        let departures = self.departures.iter().copied().chain(std::iter::repeat(0));
        let after = self.arrivals.iter().zip(departures).map(|(arrived, departed)| {
            reached = reached + arrived - departed;
            reached as f64 / all
        });
        begin.chain(after).collect()
    }
}
