//! `[swim]`: the cost of trials, and combinations of settings that are refused.

use std::time::Duration;

use super::keys::{CRASHES, PERIODS_AFTER, SLOW_NODES, SUSPICION, SWIM_TRIALS};
use super::settings::Swim;
use crate::spec::conflict::Conflict;
use crate::spec::keys::{NODES, PROTOCOL};
use crate::spec::{Point, ProtocolName};
use crate::trials::limits::{MAX_MACHINES, between_nodes, hosts_exist, too_long};

/// Estimates the time for all trials, to the order of magnitude.
pub(super) fn estimate(point: &Point) -> Duration {
    let swim = &point.swim;
    let trial = if point.is_virtual() {
        let updates = suspects(point).min(swim.piggyback as f64);
        Duration::from_secs_f64(point.cluster.nodes as f64 * messages(point) * (1.0 + updates / 4.0) * 1e-6)
    } else {
        swim.period * swim.periods() as u32 + Duration::from_millis(30)
    };
    trial * swim.trials as u32
}

/// Estimates the share of exchanges of so many one-way `trips` that fail, or take longer than `patience`.
fn failing(point: &Point, trips: u32, patience: Duration) -> f64 {
    let usual = &point.network.usual;
    if (point.longest_way() + 2 * usual.jitter) * trips > patience {
        return 1.0;
    }
    let slow = point.swim.slow_nodes as f64 / point.cluster.nodes as f64;
    let held_back = if usual.reorder_delay * trips > patience { usual.reorder } else { 0.0 };
    1.0 - ((1.0 - usual.loss) * (1.0 - held_back)).powi(trips.cast_signed()) * (1.0 - slow).powi(2)
}

/// Estimates the messages that a node sends in a trial.
fn messages(point: &Point) -> f64 {
    let swim = &point.swim;
    swim.periods() as f64 * (2.0 + 4.0 * swim.indirect as f64 * failing(point, 2, swim.period / 3))
}

/// Estimates the members that a node hears to be suspected in a trial.
fn suspects(point: &Point) -> f64 {
    let swim = &point.swim;
    let indirect = failing(point, 4, swim.period * 2 / 3).powf(swim.indirect as f64);
    let share = (failing(point, 2, swim.period) * indirect * swim.periods() as f64).min(1.0);
    let all = share * point.cluster.nodes as f64 + (swim.slow_nodes * swim.periods()) as f64;
    swim.crashes as f64 + all.min(point.cluster.nodes as f64).min(messages(point) * swim.piggyback as f64)
}

/// Finds settings of SWIM that exclude each other.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if point.cluster.protocol != ProtocolName::Swim {
        return None;
    }
    let checks = [nodes_fit, hosts_exist, between_nodes, nodes_suffice, suspicions_end, lists_fit];
    let conflict = checks.into_iter().find_map(|check| check(point));
    conflict.or_else(|| too_long(point, estimate(point), &SWIM_TRIALS, point.swim.trials))
}

fn nodes_fit(point: &Point) -> Option<Conflict> {
    let nodes = point.cluster.nodes;
    (nodes > MAX_MACHINES).then(|| Conflict {
        keys: [&NODES, &PROTOCOL],
        message: format!("{NODES} {nodes} with {PROTOCOL} \"swim\", where each is a state machine"),
        help: format!("it can be at most {MAX_MACHINES}"),
    })
}

/// Requires a node that survives the crash, and slow nodes only among the survivors.
fn nodes_suffice(point: &Point) -> Option<Conflict> {
    let Swim { crashes, slow_nodes, .. } = point.swim;
    let nodes = point.cluster.nodes;
    let (key, count, most, why) = if crashes >= nodes {
        (&CRASHES, crashes, nodes - 1, "no node is left to notice")
    } else {
        (&SLOW_NODES, slow_nodes, nodes - crashes, "more than survive the crash")
    };
    (count > most).then(|| Conflict {
        keys: [key, &NODES],
        message: format!("{key} {count} of {NODES} {nodes}: {why}"),
        help: format!("it can be at most {most}"),
    })
}

fn suspicions_end(point: &Point) -> Option<Conflict> {
    let Swim { suspicion, periods_after, .. } = point.swim;
    (periods_after <= suspicion + 1).then(|| Conflict {
        keys: [&SUSPICION, &PERIODS_AFTER],
        message: format!(
            "{SUSPICION} {suspicion} with {PERIODS_AFTER} {periods_after}: a trial ends before a crashed node \
             can be declared dead"
        ),
        help: format!("set {PERIODS_AFTER} to about {}", suspicion + 30),
    })
}

/// Bounds the memory: each node keeps an entry for every suspect, and a slow one also the messages that wait.
fn lists_fit(point: &Point) -> Option<Conflict> {
    let swim = &point.swim;
    let nodes = point.cluster.nodes;
    let waiting = (swim.slow_by.div_duration_f64(swim.period) / swim.periods() as f64).min(1.0) * messages(point);
    let suspects = suspects(point);
    (nodes as f64 * suspects + 4.0 * swim.slow_nodes as f64 * waiting > MAX_ENTRIES).then(|| Conflict {
        keys: [&NODES, &PERIODS_AFTER],
        message: format!(
            "{NODES} {nodes}, each with about {suspects:.0} suspects in its list, take more than a \
             GiB for each thread"
        ),
        help: "use fewer nodes, periods, crashes or slow nodes, or better links".into(),
    })
}

/// Most entries in all member lists together, at about 100 bytes each.
const MAX_ENTRIES: f64 = 12e6;
