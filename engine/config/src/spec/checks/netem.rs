//! Settings of `[network]` that the kernel's `netem` would apply differently, and which are therefore refused.

use std::time::Duration;

use quorumbench_node::settings::units::{duration_text, size_text};

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::Key;
use crate::spec::keys::{
    BANDWIDTH, CLIENT_DELAY, CLIENT_LOSS, DELAY, JITTER, JITTER_DISTRIBUTION, LOSS, LOSS_BURST, MOVER, REORDER,
    ROUND_TRIPS,
};
use crate::spec::settings::names::{Emulation, JitterDistribution, Mover};
use crate::spec::settings::network::{Network, Way};
use crate::spec::settings::point::Point;

/// Longest jitter that `netem` draws evenly. It reduces a 32-bit random number modulo the jitter's range in nanoseconds; up
/// to this limit the mean is within 1.2 % of the configured one.
const MAX_JITTER: Duration = Duration::from_millis(100);

/// Smallest probability of loss. `netem` stores probabilities in 32 bits; down to this limit the error is within 1.2 %.
const RAREST_LOSS: f64 = 1e-8;

/// Returns the first setting of a point that `netem` would apply differently.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    let network = &point.network;
    let refused = || in_parts_of_a_microsecond(network).or_else(|| refused(&network.usual, &|key| key));
    let of_clients = || {
        let way = Way { loss: point.client_loss?, ..network.usual };
        conflict_of_link(point, &way, &|key| if key.name == LOSS.name { &CLIENT_LOSS } else { key })
    };
    is_mover(network).then(refused).flatten().or_else(of_clients)
}

/// Returns the first property of a single link that `netem` would apply differently. `own` maps a key of `[network]` to the
/// one that sets it for this link.
pub(in crate::spec) fn conflict_of_link(point: &Point, way: &Way, own: Own<'_>) -> Option<Conflict> {
    let times = [(own(&DELAY), way.delay), (own(&JITTER), way.jitter)];
    let refused = || parts_of_a_microsecond(times).or_else(|| refused(way, own));
    is_mover(&point.network).then(refused).flatten()
}

type Own<'a> = &'a dyn Fn(&'static Key) -> &'static Key;

fn is_mover(network: &Network) -> bool {
    network.emulation == Emulation::Packets && network.mover == Mover::Netem
}

fn refused(way: &Way, own: Own<'_>) -> Option<Conflict> {
    let Way { jitter, jitter_distribution, loss, loss_burst, reorder, bandwidth, .. } = *way;
    let has_jitter = !jitter.is_zero();
    if has_jitter && jitter_distribution != JitterDistribution::Uniform {
        let (value, others) = (format!("\"{jitter_distribution}\""), "which matches only the distribution \"uniform\"");
        let help = format!("set it to \"{}\"", JitterDistribution::Uniform);
        return Some(refusal(own(&JITTER_DISTRIBUTION), &value, others, &help));
    }
    if jitter > MAX_JITTER {
        let help = format!("it can be at most \"{}\"", duration_text(MAX_JITTER));
        let why = "which draws only short jitter uniformly";
        return Some(refusal(own(&JITTER), &duration_text(jitter), why, &help));
    }
    if reorder > 0.0 {
        let why = "which reorders by sending packets early, not by holding them back";
        return Some(refusal(own(&REORDER), &reorder.to_string(), why, "leave it out"));
    }
    if loss > 0.0 && loss / loss_burst < RAREST_LOSS {
        let help = format!("at least {RAREST_LOSS} times {}", own(&LOSS_BURST));
        return Some(refusal(own(&LOSS), &loss.to_string(), "which stores a probability in 32 bits", &help));
    }
    let value = size_text(bandwidth? as u64);
    if has_jitter {
        let value = format!("{value} and {}", own(&JITTER));
        return Some(refusal(
            own(&BANDWIDTH),
            &value,
            "whose jitter also lowers the bandwidth",
            "leave one of them out",
        ));
    }
    let why = "whose lost packets use no bandwidth, and are counted with those that a full queue drops";
    (loss > 0.0)
        .then(|| refusal(own(&BANDWIDTH), &format!("{value} and {} {loss}", own(&LOSS)), why, "leave one of them out"))
}

fn refusal(key: &'static Key, value: &str, why: &str, help: &str) -> Conflict {
    Conflict {
        keys: [key, &MOVER],
        message: format!("{key} {value} with {MOVER} \"{}\", {why}", Mover::Netem),
        help: format!("{help}, or use {MOVER} = \"{}\"", Mover::Tun),
    }
}

fn in_parts_of_a_microsecond(network: &Network) -> Option<Conflict> {
    let times = [(&DELAY, network.usual.delay), (&CLIENT_DELAY, network.client_delay), (&JITTER, network.usual.jitter)];
    let of_pair = || {
        let regions = network.round_trips.as_ref()?;
        let pairs = (0..regions.count()).flat_map(|a| (0..=a).map(move |b| regions.round_trip(a, b)));
        let wrong = pairs.into_iter().find(|round_trip| !is_whole(*round_trip / 2))?;
        Some(shorter(&ROUND_TRIPS, wrong))
    };
    parts_of_a_microsecond(times).or_else(of_pair)
}

fn parts_of_a_microsecond<const N: usize>(times: [(&'static Key, Duration); N]) -> Option<Conflict> {
    times.into_iter().find(|(_, time)| !is_whole(*time)).map(|(key, time)| shorter(key, time))
}

fn is_whole(time: Duration) -> bool {
    time.subsec_nanos().is_multiple_of(1000)
}

fn shorter(key: &'static Key, time: Duration) -> Conflict {
    refusal(key, &duration_text(time), "which `tc` configures in steps of 1us", "use whole microseconds")
}
