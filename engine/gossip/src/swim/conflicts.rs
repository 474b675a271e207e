//! `[swim]`: the cost of trials, and combinations of settings that are refused.

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{NODES, PROTOCOL};
use quorumbench_config::spec::{Point, duration_text};

use super::keys::{
    CRASHES, GOSSIP_INTERVAL, NEWCOMERS, NEWCOMERS_AFTER, PERIOD, PERIODS_AFTER, PROBE_TIMEOUT, RECONNECT_INTERVAL,
    SLOW_NODES, SPLIT_NODES, SPLIT_PERIODS, SUSPICION, SWIM_TRIALS, SYNC_INTERVAL,
};
use super::scenario::{Scenario, suspicion_periods};
use super::settings::Swim;
use crate::swim::name::SWIM_PROTOCOL;
use crate::trials::limits::{MAX_MACHINES, between_nodes, hosts_exist, too_long};

/// Estimates the time for all trials, to the order of magnitude.
pub(super) fn estimate(point: &Point) -> Duration {
    let swim = Swim::of(point);
    let trial = if point.is_virtual() {
        let updates = suspects(point).min(swim.piggyback as f64);
        let micros = messages(point) * (1.0 + updates / 4.0) + lists(point) * point.cluster.nodes as f64 / 20.0;
        Duration::from_secs_f64(point.cluster.nodes as f64 * micros * 1e-6)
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
    let slow = Swim::of(point).slow_nodes as f64 / point.cluster.nodes as f64;
    let held_back = if usual.reorder_delay * trips > patience { usual.reorder } else { 0.0 };
    1.0 - ((1.0 - usual.loss) * (1.0 - held_back)).powi(trips.cast_signed()) * (1.0 - slow).powi(2)
}

/// Estimates the messages that a node sends in a trial.
fn messages(point: &Point) -> f64 {
    let swim = Swim::of(point);
    let Scenario { rules, extensions, end_ns, .. } = Scenario::of(point);
    let probes = swim.periods() as f64 * (2.0 + 4.0 * swim.indirect as f64 * failing(point, 2, ack_timeout(point)));
    let ticks = end_ns.checked_div(extensions.gossip_interval).unwrap_or(0) as f64;
    probes + (ticks * extensions.gossip_fanout as f64).min(3.0 * changed(point) * f64::from(rules.transmissions))
}

/// Estimates the whole lists that a node sends in a trial.
fn lists(point: &Point) -> f64 {
    let Scenario { extensions, newcomers, end_ns, .. } = Scenario::of(point);
    let times = |interval_ns: u64| if interval_ns == 0 { 0.0 } else { end_ns as f64 / interval_ns as f64 };
    let share = |nodes: f64| nodes / point.cluster.nodes as f64;
    let reconnects = times(extensions.reconnect_interval) * share(changed(point));
    2.0 * (times(extensions.sync_interval) + reconnects + share(newcomers.len() as f64))
}

fn ack_timeout(point: &Point) -> Duration {
    Duration::from_nanos(Scenario::of(point).rules.ack_timeout)
}

/// Estimates the members whose entries change in a trial.
fn changed(point: &Point) -> f64 {
    let swim = Swim::of(point);
    let Scenario { rules, cut_off, newcomers, split_ns, .. } = Scenario::of(point);
    let indirect = failing(point, 4, swim.period.saturating_sub(ack_timeout(point))).powf(swim.indirect as f64);
    let share = (failing(point, 2, swim.period) * indirect * swim.periods() as f64).min(1.0);
    let by_split = 2 * cut_off.len() as u64 * ((split_ns.end - split_ns.start) / rules.period);
    let all = share * point.cluster.nodes as f64 + (swim.slow_nodes * swim.periods()) as f64 + by_split as f64;
    (swim.crashes + newcomers.len()) as f64 + all.min(point.cluster.nodes as f64)
}

/// Estimates the members that a node hears to be suspected or new in a trial.
fn suspects(point: &Point) -> f64 {
    let swim = Swim::of(point);
    let room = if Scenario::of(point).sends_lists() { f64::INFINITY } else { messages(point) * swim.piggyback as f64 };
    changed(point).min(swim.crashes as f64 + room)
}

/// Finds settings of SWIM that exclude each other.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if point.cluster.protocol != SWIM_PROTOCOL {
        return None;
    }
    let checks =
        [nodes_fit, hosts_exist, between_nodes, nodes_suffice, timers_fit, suspicions_end, events_fit, lists_fit];
    let conflict = checks.into_iter().find_map(|check| check(point));
    conflict.or_else(|| too_long(point, estimate(point), &SWIM_TRIALS, Swim::of(point).trials))
}

fn nodes_fit(point: &Point) -> Option<Conflict> {
    let nodes = point.cluster.nodes;
    (nodes > MAX_MACHINES).then(|| Conflict {
        keys: [&NODES, &PROTOCOL],
        message: format!("{NODES} {nodes} with {PROTOCOL} \"swim\", where each node is a full state machine"),
        help: format!("it can be at most {MAX_MACHINES}"),
    })
}

/// Requires a founder that neither crashes nor is cut off, and slow nodes only among the founders that survive.
fn nodes_suffice(point: &Point) -> Option<Conflict> {
    let Swim { crashes, slow_nodes, .. } = Swim::of(point);
    let (nodes, newcomers, cut_off): (_, usize, usize) =
        (point.cluster.nodes, point.get(&NEWCOMERS), point.get(&SPLIT_NODES));
    let (key, count, most, why) = match () {
        () if crashes >= nodes => (&CRASHES, crashes, nodes - 1, "no node is left to notice"),
        () if crashes + newcomers >= nodes => (&NEWCOMERS, newcomers, nodes - crashes - 1, "no member is left to join"),
        () if crashes + newcomers + cut_off >= nodes => {
            (&SPLIT_NODES, cut_off, nodes - crashes - newcomers - 1, "no member is left on the other side")
        }
        () => (&SLOW_NODES, slow_nodes, nodes - crashes - newcomers, "more than survive the crash"),
    };
    (count > most).then(|| Conflict {
        keys: [key, &NODES],
        message: format!("{key} {count} of {NODES} {nodes}: {why}"),
        help: format!("it can be at most {most}"),
    })
}

/// Requires time for indirect pings within a period, and intervals of at least a hundredth of it.
fn timers_fit(point: &Point) -> Option<Conflict> {
    let period = Swim::of(point).period;
    let is_short = |key: &&_| (Duration::from_nanos(1)..period / 100).contains(&point.get::<Duration>(key));
    let (key, why, help) = if ack_timeout(point) >= period {
        (
            &PROBE_TIMEOUT,
            "no time is left for indirect pings",
            "make it shorter than the period, or 0s for a third".into(),
        )
    } else {
        let key = [&GOSSIP_INTERVAL, &SYNC_INTERVAL, &RECONNECT_INTERVAL].into_iter().find(is_short)?;
        (key, "less than a hundredth of it", format!("it must be at least {}, or 0s", duration_text(period / 100)))
    };
    let message = format!("{key} {} with {PERIOD} {}: {why}", duration_text(point.get(key)), duration_text(period));
    Some(Conflict { keys: [key, &PERIOD], message, help })
}

fn suspicions_end(point: &Point) -> Option<Conflict> {
    let Swim { suspicion, periods_after, crashes, .. } = Swim::of(point);
    let periods = suspicion_periods(point).ceil() as usize;
    (crashes > 0 && periods_after <= periods + 1).then(|| Conflict {
        keys: [&SUSPICION, &PERIODS_AFTER],
        message: format!(
            "{SUSPICION} {suspicion} with {PERIODS_AFTER} {periods_after}: a trial ends before a crashed node \
             can be declared dead"
        ),
        help: format!("set {PERIODS_AFTER} to about {}", periods + 30),
    })
}

/// Requires a split to heal, and newcomers to join, within the trial.
fn events_fit(point: &Point) -> Option<Conflict> {
    let Scenario { split_ns, join_ns, end_ns, .. } = Scenario::of(point);
    let (key, event) = match () {
        () if split_ns.end >= end_ns => (&SPLIT_PERIODS, "the network partition heals"),
        () if join_ns >= end_ns => (&NEWCOMERS_AFTER, "the newcomers join"),
        () => return None,
    };
    let periods: usize = point.get(key);
    Some(Conflict {
        keys: [key, &PERIODS_AFTER],
        message: format!(
            "{key} {periods} with {PERIODS_AFTER} {}: a trial ends before {event}",
            Swim::of(point).periods_after
        ),
        help: format!("set {PERIODS_AFTER} to about {}", periods + 60),
    })
}

/// Bounds the memory: each node keeps an entry for every suspect, and a slow one also the messages that wait.
fn lists_fit(point: &Point) -> Option<Conflict> {
    let swim = Swim::of(point);
    let nodes = point.cluster.nodes;
    let waiting = (swim.slow_by.div_duration_f64(swim.period) / swim.periods() as f64).min(1.0) * messages(point);
    let suspects = suspects(point);
    (nodes as f64 * suspects + 4.0 * swim.slow_nodes as f64 * waiting > MAX_ENTRIES).then(|| Conflict {
        keys: [&NODES, &PERIODS_AFTER],
        message: format!(
            "{NODES} {nodes}, each with about {suspects:.0} suspects in its list, take more than a \
             GiB for each thread"
        ),
        help: "use fewer nodes, periods, crashes, slow nodes or newcomers, a lower `swim.split_nodes`, or better links"
            .into(),
    })
}

/// Most entries in all member lists together, at about 100 bytes each.
const MAX_ENTRIES: f64 = 12e6;
