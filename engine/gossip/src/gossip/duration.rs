//! The time that simulated gossip takes on this machine, and the note that a population would be quicker.

use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use quorumbench_config::spec::keys::{DELAY, LOSS, TRANSPORT};
use quorumbench_config::spec::{Arrival, Point, Spec, TransportName};
use quorumbench_machines::host::cores;

use super::broadcast::Broadcast;
use super::conflicts::conflict;
use super::conflicts::links::{trip, uses_links};
use super::hosts;
use super::settings::Gossip;
use super::simulation::simulate;

/// Times a few trials, among fewer nodes if one would take long, and scales that up to the whole point.
pub(super) fn of_trials(point: &Point) -> Option<Duration> {
    if !point.is_simulated() {
        return None;
    }
    let mut sample = point.with_trials(1);
    let excess = takes(&sample).div_duration_f64(MAX_SAMPLE_TIME);
    if excess > 1.0 {
        // A grid needs a square number of nodes.
        sample.cluster.nodes = ((point.cluster.nodes as f64 / excess) as usize).max(4).isqrt().pow(2);
    }
    let trials = Gossip::of(point).trials;
    let threads = cores().min(trials);
    let each = (MIN_SAMPLE_TIME.div_duration_f64(takes(&sample)) as usize).max(1);
    let sample = sample.with_trials(trials.min(threads * each));
    if conflict(&sample).is_some() {
        return None;
    }
    let began = Instant::now();
    simulate(&sample, &Gossip::of(&sample), 1, &AtomicBool::new(false), &mut |_| ()).ok()?;
    Some(scaled(began.elapsed(), &sample, point))
}

/// Times a simulated stream at a lower rate, and scales that up.
pub(super) fn of_stream(point: &Point) -> Option<Duration> {
    let rate = Broadcast::of(point)?.rate?;
    if !point.is_virtual() || point.has_auto_rate() {
        return None;
    }
    let mut sample = point.clone();
    sample.load.arrival = Arrival::Constant { rate: rate * MAX_SAMPLE_TIME.div_duration_f64(takes(point)).min(1.0) };
    let began = Instant::now();
    hosts::stream(&sample, 1, &AtomicBool::new(false), &mut || ()).ok()?;
    Some(scaled(began.elapsed(), &sample, point))
}

/// Says so if a population would answer a long run far sooner.
pub(super) fn notes(spec: &Spec) -> Vec<String> {
    let (mut simulated, mut as_population) = (Duration::ZERO, Duration::ZERO);
    let mut omits_links = false;
    for point in spec.points().iter().filter(|point| point.cluster.protocol.is_gossip() && point.is_virtual()) {
        let mut population = point.clone();
        population.cluster.transport = TransportName::Population;
        // A delay hardly matters while a contact fits into the second half of its round.
        if conflict(&population).is_none() && 6 * trip(point) <= Gossip::of(point).interval {
            simulated += takes(point) * spec.run().repetitions as u32;
            as_population += takes(&population) * spec.run().repetitions as u32;
            omits_links |= uses_links(point);
        }
    }
    if simulated < LONG_RUN || simulated < 5 * as_population {
        return Vec::new();
    }
    let links =
        if omits_links { format!(". It has no {DELAY}, and `gossip.loss` in place of {LOSS}") } else { String::new() };
    vec![format!(
        "this is a long run, which {TRANSPORT} \"population\" would answer many times sooner under the same rules: \
         --set transport=population{links}"
    )]
}

fn scaled(elapsed: Duration, sample: &Point, point: &Point) -> Duration {
    elapsed.mul_f64(takes(point).div_duration_f64(takes(sample).max(Duration::from_nanos(1))))
}

fn takes(point: &Point) -> Duration {
    Gossip::of(point).takes(point)
}

/// The estimated time of a sample on each core.
const MIN_SAMPLE_TIME: Duration = Duration::from_millis(50);
const MAX_SAMPLE_TIME: Duration = Duration::from_millis(500);
/// The estimated time on one core from which a quicker way is worth a note.
const LONG_RUN: Duration = Duration::from_secs(20);
