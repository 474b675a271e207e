//! The times and bytes of epidemics.

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::Spread;
use quorumbench_protocols::Head;
use quorumbench_protocols::gossip::Interest;
use serde::{Deserialize, Serialize};

use super::trial::EpidemicTrial;
use crate::gossip::results::{TimeToShare, Timed};
use crate::gossip::settings::{Gossip, Style};

/// The times and bytes that nodes which exchange messages record in a trial.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Timings {
    /// The times of each update's arrivals.
    pub(crate) arrivals_ns: Vec<Vec<u64>>,
    /// Bytes of all messages, lost ones included.
    pub(crate) bytes: u64,
    /// The end of the last round with a message, or without rounds the arrival of the last message.
    pub(crate) end_ns: u64,
}

/// The times and bytes of one trial, as means over its updates.
#[derive(Clone, Debug, Default)]
pub struct TrialTimes {
    last_ns: Option<f64>,
    mean_ns: Option<f64>,
    /// The time for each of [`PERCENTS`] and then of [`Gossip::percents`], if all updates reached it.
    share_ns: Vec<Option<f64>>,
    bytes: f64,
    update_bytes: f64,
    bytes_per_s: Option<f64>,
}

/// Arrivals that are spread evenly over a span of time.
#[derive(Clone, Copy)]
struct Span {
    from_ns: f64,
    length_ns: f64,
    arrivals: u64,
}

impl Timed {
    pub(super) fn of(trials: &[&TrialTimes], gossip: &Gossip) -> Self {
        let over =
            |of: &dyn Fn(&TrialTimes) -> Option<f64>| Spread::of(trials.iter().copied().filter_map(of).collect());
        let time_to = |share: usize| {
            let count = trials.iter().filter(|trial| trial.share_ns[share].is_some()).count();
            let reached = count as f64 / trials.len().max(1) as f64;
            TimeToShare {
                ns: over(&|trial| trial.share_ns[share]).filter(|_| reached >= 0.5),
                reached,
                unfinished: if reached < Metric::MIN_FINISHED { trials.len() - count } else { 0 },
            }
        };
        let [half, p95, p99, all] = std::array::from_fn(time_to);
        let further = gossip.percents.iter().zip(PERCENTS.len()..);
        Self {
            last_ns: over(&|trial| trial.last_ns),
            mean_ns: over(&|trial| trial.mean_ns),
            half,
            p95,
            p99,
            all,
            shares: further.map(|(percent, share)| (percent.to_string(), time_to(share))).insert_all(),
            bytes: over(&|trial| Some(trial.bytes)),
            bytes_per_s: over(&|trial| trial.bytes_per_s),
            update_bytes: over(&|trial| Some(trial.update_bytes)),
            idle_bytes_per_s: None,
            node_bytes_per_s: None,
            rounds_per_s: (!gossip.style.is_eager()).then(|| gossip.interval.as_secs_f64().recip()),
        }
    }

    /// Adds the bandwidth of a node, at so many updates a second.
    #[must_use]
    pub(crate) fn at_update_rate(self, gossip: &Gossip, rate: f64) -> Self {
        let idle = idle_bytes_per_round(gossip) / gossip.interval.as_secs_f64();
        let total = |bytes: f64| idle + rate * bytes;
        let node_bytes_per_s = self.update_bytes.map(|bytes| Spread {
            mean: total(bytes.mean),
            sd: rate * bytes.sd,
            p50: total(bytes.p50),
            p99: total(bytes.p99),
            max: total(bytes.max),
            half_interval: bytes.half_interval.map(|half| rate * half),
        });
        Self { idle_bytes_per_s: Some(idle), node_bytes_per_s, ..self }
    }
}

impl Timings {
    pub fn new(updates: usize) -> Self {
        Self { arrivals_ns: vec![Vec::new(); updates], ..Self::default() }
    }

    /// Combines the timings of two hosts.
    pub fn plus(&self, other: &Self) -> Self {
        let pairs = self.arrivals_ns.iter().zip(&other.arrivals_ns);
        Self {
            arrivals_ns: pairs.map(|(own, others)| [&own[..], others].concat()).collect(),
            bytes: self.bytes + other.bytes,
            end_ns: self.end_ns.max(other.end_ns),
        }
    }
}

impl TrialTimes {
    pub fn recorded(nodes: usize, gossip: &Gossip, trial: &EpidemicTrial, timings: &Timings) -> Self {
        let mut spans = timings.arrivals_ns.iter().map(|times| {
            let mut spans: Vec<_> =
                times.iter().map(|&ns| Span { from_ns: ns as f64, length_ns: 0.0, arrivals: 1 }).collect();
            // Only the arrivals of several hosts are out of order.
            if !times.is_sorted() {
                spans.shared_sort_by(|a, b| a.from_ns.total_cmp(&b.from_ns));
            }
            spans
        });
        Self::of(nodes, gossip, trial, &mut spans, timings.bytes as f64, timings.end_ns as f64)
    }

    /// Derives the times and bytes that nodes would have had from the counts of a population.
    ///
    /// Times count from the start of the first round, and nodes send during the first half of each round. `time` is
    /// therefore about half an interval less than `rounds` times `interval`.
    pub(super) fn derived(nodes: usize, gossip: &Gossip, trial: &EpidemicTrial) -> Self {
        let part_ns = gossip.interval.as_nanos() as f64 / trial.parts as f64;
        // Nodes take their turns in the first half of a synchronous round. Direct mail has only the origin's turn.
        let (wait_ns, length_ns) = match (gossip.style, trial.parts) {
            (Style::DirectMail, _) => (part_ns / 4.0, 0.0),
            (_, 1) => (0.0, part_ns / 2.0),
            _ => (0.0, part_ns),
        };
        let span =
            |(part, &arrivals): (usize, &u64)| Span { from_ns: part as f64 * part_ns + wait_ns, length_ns, arrivals };
        let mut spans = updates(trial).map(|update| update.arrivals.iter().enumerate().map(span).collect());
        let end_ns = trial.arrivals.len() as f64 * part_ns;
        Self::of(nodes, gossip, trial, &mut spans, derived_bytes(nodes, gossip, trial), end_ns)
    }

    fn of(
        nodes: usize,
        gossip: &Gossip,
        trial: &EpidemicTrial,
        spans: &mut dyn Iterator<Item = Vec<Span>>,
        bytes: f64,
        end_ns: f64,
    ) -> Self {
        let count = updates(trial).count() as f64;
        let mut share_ns = vec![Some(0.0); PERCENTS.len() + gossip.percents.len()];
        let (mut last_ns, mut sum_ns, mut arrivals) = (0.0_f64, 0.0, 0);
        for (update, spans) in updates(trial).zip(spans) {
            for (mean, &percent) in share_ns.iter_mut().zip(PERCENTS.iter().chain(&gossip.percents)) {
                *mean = mean.zip(time_to(percent, nodes, gossip, update, &spans)).map(|(sum, ns)| sum + ns / count);
            }
            for span in spans.iter().filter(|span| span.arrivals > 0) {
                last_ns = last_ns.max(span.time_of(span.arrivals));
                sum_ns += (span.from_ns + span.length_ns / 2.0) * span.arrivals as f64;
                arrivals += span.arrivals;
            }
        }
        let update_bytes = if idle_bytes_per_round(gossip) > 0.0 { bytes_of_copies(gossip, trial) } else { bytes };
        Self {
            last_ns: (arrivals > 0).then_some(last_ns),
            mean_ns: (arrivals > 0).then(|| sum_ns / arrivals as f64),
            share_ns,
            bytes: bytes / nodes as f64 / count,
            update_bytes: update_bytes / nodes as f64 / count,
            bytes_per_s: (end_ns > 0.0).then(|| bytes / nodes as f64 * 1e9 / end_ns),
        }
    }
}

impl Span {
    /// Returns the expected time of an arrival, counted from 1.
    fn time_of(self, arrival: u64) -> f64 {
        self.from_ns + self.length_ns * arrival as f64 / (self.arrivals + 1) as f64
    }
}

fn updates(trial: &EpidemicTrial) -> impl Iterator<Item = &EpidemicTrial> {
    std::iter::once(trial).chain(&trial.others)
}

/// Returns when an update was first known by a share of the nodes that are up at the end; `None` if fewer know it then.
fn time_to(percent: f64, nodes: usize, gossip: &Gossip, update: &EpidemicTrial, spans: &[Span]) -> Option<f64> {
    let alive = nodes as u64 - update.down;
    let interval_ns = gossip.interval.as_nanos() as f64;
    // Without the margin, rounding could make 99.9 % of 1,000 nodes more than 999.
    let share_of = |all: u64| (all as f64 * percent / 100.0 - 1e-6).ceil() as u64;
    if alive == 0 || update.reached() < share_of(alive) {
        return None;
    } else if gossip.crash > 0.0 && gossip.join == 0.0 {
        // Crashes hit nodes with and without the update alike, so the share is that of all who got it or never will.
        let missed = alive.saturating_sub(update.reached());
        let all = 1 + spans.iter().map(|span| span.arrivals).sum::<u64>() + missed;
        return time_of_count(share_of(all), spans, &[], interval_ns);
    }
    time_of_count(share_of(alive), spans, &update.departures, interval_ns)
}

/// Returns when so many nodes first had an update, if those in `departures` lose it at the start of each round.
fn time_of_count(count: u64, spans: &[Span], departures: &[u64], interval_ns: f64) -> Option<f64> {
    // The origin has it from the start.
    let mut lacking = count.saturating_sub(1);
    if lacking == 0 {
        return Some(0.0);
    }
    let mut round = 0;
    for span in spans {
        while round < departures.len() && round as f64 * interval_ns <= span.from_ns {
            lacking += departures[round];
            round += 1;
        }
        if span.arrivals >= lacking {
            return Some(span.time_of(lacking));
        }
        lacking -= span.arrivals;
    }
    None
}

/// Returns the bytes of the messages that the contacts of a population stand for. Refused contacts are left out.
fn derived_bytes(nodes: usize, gossip: &Gossip, trial: &EpidemicTrial) -> f64 {
    let head = Head::BYTES as f64;
    let sent = updates(trial).map(|update| update.sent).sum::<u64>() as f64;
    let contacts = trial.contacts as f64;
    // A list has an entry for each update that its sender knows.
    let mut listed = 0.0;
    for update in updates(trial) {
        let parts = update.arrivals.len();
        let known: u64 = update.arrivals.iter().rev().zip(0..).map(|(arrived, later)| arrived * later).sum();
        listed += known as f64 / (nodes * parts.max(1)) as f64;
    }
    let others = match gossip.style {
        Style::DirectMail | Style::Plumtree => trial.control as f64 * head,
        Style::MedianCounter => 2.0 * contacts * (head + ENTRY_BYTES * listed),
        // A digest, and the list of wanted updates in response. A node that only pushes is silent until it knows an update.
        Style::AntiEntropy => {
            let listed = if gossip.exchange.pulls() { listed } else { listed.max(1.0) };
            let wanted = if gossip.exchange.pulls() { f64::from(gossip.exchange.pushes()) / 2.0 } else { 1.0 };
            trial.digests as f64 * (2.0 * head + ENTRY_BYTES * listed) + ENTRY_BYTES * wanted * sent
        }
        Style::Rumor if gossip.exchange.pulls() => contacts * head,
        Style::Rumor | Style::EagerPush | Style::Mesh => 0.0,
    };
    let handshakes = if gossip.connection_limit.is_some() { 2.0 * contacts * head } else { 0.0 };
    bytes_of_copies(gossip, trial) + others + handshakes
}

/// Returns the bytes of the messages that carry updates, and of their feedback.
fn bytes_of_copies(gossip: &Gossip, trial: &EpidemicTrial) -> f64 {
    let head = Head::BYTES as f64;
    let has_feedback = gossip.style == Style::Rumor && gossip.interest == Interest::Feedback;
    let feedback = if has_feedback { head * (1.0 - gossip.loss) } else { 0.0 };
    updates(trial).map(|update| update.sent).sum::<u64>() as f64 * (head + gossip.payload as f64 + feedback)
}

/// Returns the bytes that a node sends in a round once all nodes have all updates of a trial.
fn idle_bytes_per_round(gossip: &Gossip) -> f64 {
    let head = Head::BYTES as f64;
    let list = ENTRY_BYTES * gossip.rumors as f64;
    let digest_and_response = 2.0 * head + list;
    let backup =
        if gossip.anti_entropy_every > 0 { digest_and_response / gossip.anti_entropy_every as f64 } else { 0.0 };
    let contact = match gossip.style {
        Style::AntiEntropy => digest_and_response,
        Style::MedianCounter => 2.0 * (head + list),
        Style::Rumor if gossip.exchange.pulls() => head,
        Style::Rumor | Style::EagerPush | Style::Mesh | Style::DirectMail | Style::Plumtree => return backup,
    };
    let handshake = if gossip.connection_limit.is_some() { 2.0 * head } else { 0.0 };
    let partners = if gossip.is_partial() { gossip.fanout.min(gossip.view_size) } else { gossip.fanout };
    partners as f64 * (contact + handshake) + backup
}

/// The shares of the nodes whose times every run measures.
const PERCENTS: [f64; 4] = [50.0, 95.0, 99.0, 100.0];
/// Bytes for each update in a digest.
const ENTRY_BYTES: f64 = 8.0;
