//! The rules and the events of a point's trials, with all keys read and scaled.

use std::ops::Range;
use std::time::Duration;

use quorumbench_config::spec::{Key, Point};
use quorumbench_protocols::NodeId;
use quorumbench_protocols::swim::{SwimConfig, SwimExtensions};

use super::keys::{
    CONFIRMATIONS, GOSSIP_FANOUT, GOSSIP_INTERVAL, LIFEGUARD, NEWCOMERS, NEWCOMERS_AFTER, PROBE_TIMEOUT,
    RECONNECT_INTERVAL, REJOIN, SCALING, SPLIT_NODES, SPLIT_PERIODS, SYNC_INTERVAL,
};
use super::settings::{Scaling, Swim};

/// The same for all nodes and trials. Times are in nanoseconds from the start of a trial.
///
/// The nodes that crash have the lowest ids, and those that a split cuts off the next. Newcomers have the highest ids, and slow
/// nodes those before.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub(super) swim: Swim,
    /// The configuration of node 0.
    pub(super) rules: SwimConfig,
    pub(super) extensions: SwimExtensions,
    pub(super) crashing: Range<u32>,
    pub cut_off: Range<u32>,
    pub(super) slow: Range<u32>,
    pub(super) newcomers: Range<u32>,
    pub(super) crash_ns: u64,
    /// The time of the split; empty without one.
    pub(super) split_ns: Range<u64>,
    pub(super) join_ns: u64,
    pub(super) end_ns: u64,
}

impl Scenario {
    pub fn of(point: &Point) -> Self {
        let swim = Swim::of(point);
        let (nodes, crashes) = (point.cluster.nodes as u32, swim.crashes as u32);
        let (rules, extensions) = (rules(point), extensions(point));
        let founders = nodes.saturating_sub(extensions.newcomers);
        let split_nodes: u32 = point.get(&SPLIT_NODES);
        let after_crash = |periods: usize| (swim.periods_before + periods) as u64 * rules.period;
        Self {
            rules,
            extensions,
            crashing: 0..crashes,
            cut_off: crashes..crashes + split_nodes,
            slow: founders.saturating_sub(swim.slow_nodes as u32)..founders,
            newcomers: founders..nodes,
            crash_ns: after_crash(0),
            split_ns: after_crash(0)..after_crash(if split_nodes > 0 { point.get(&SPLIT_PERIODS) } else { 0 }),
            join_ns: after_crash(point.get(&NEWCOMERS_AFTER)),
            end_ns: after_crash(swim.periods_after),
            swim,
        }
    }

    /// Returns whether a split comes between two nodes.
    pub(super) fn separates(&self, one: NodeId, other: NodeId) -> bool {
        self.cut_off.contains(&one.0) != self.cut_off.contains(&other.0)
    }

    /// Returns whether some node crashes, all others can ping it, and each probe lasts one period.
    pub(super) fn is_covered_by_theory(&self) -> bool {
        !self.crashing.is_empty() && self.cut_off.is_empty() && self.newcomers.is_empty() && !self.extensions.lifeguard
    }

    /// Returns whether nodes ever exchange their whole lists.
    pub(super) fn sends_lists(&self) -> bool {
        !self.newcomers.is_empty() || self.extensions.sync_interval + self.extensions.reconnect_interval > 0
    }
}

/// Returns the periods of the shortest suspicion.
pub(super) fn suspicion_periods(point: &Point) -> f64 {
    let scale = match point.get(&SCALING) {
        Scaling::Paper => 1.0,
        Scaling::Memberlist => (point.cluster.nodes as f64).log10().max(1.0),
    };
    Swim::of(point).suspicion as f64 * scale
}

fn rules(point: &Point) -> SwimConfig {
    let swim = Swim::of(point);
    let nodes = point.cluster.nodes as u32;
    let period = swim.period.as_nanos() as u64;
    let logarithm = match point.get(&SCALING) {
        Scaling::Paper => f64::from(nodes + 1).ln().ceil() as u32,
        Scaling::Memberlist => nodes.ilog10() + 1,
    };
    SwimConfig {
        period,
        // By default a period has room for three round trips: one for the ping, two for the indirect ones (section 3.1).
        ack_timeout: Some(nanoseconds(point, &PROBE_TIMEOUT)).filter(|&ns| ns > 0).unwrap_or(period / 3),
        indirect: swim.indirect,
        suspicion: swim.suspicion as u64,
        piggyback: swim.piggyback,
        transmissions: swim.retransmit as u32 * logarithm,
        targets: swim.targets,
        ..SwimConfig::new(NodeId(0), nodes)
    }
}

fn extensions(point: &Point) -> SwimExtensions {
    let mut extensions = SwimExtensions {
        gossip_interval: nanoseconds(point, &GOSSIP_INTERVAL),
        gossip_fanout: point.get(&GOSSIP_FANOUT),
        lifeguard: point.get(&LIFEGUARD),
        confirmations: point.get(&CONFIRMATIONS),
        rejoin: point.get(&REJOIN),
        sync_interval: nanoseconds(point, &SYNC_INTERVAL),
        reconnect_interval: nanoseconds(point, &RECONNECT_INTERVAL),
        newcomers: point.get(&NEWCOMERS),
        ..SwimExtensions::default()
    };
    if point.get::<Scaling>(&SCALING) == Scaling::Memberlist {
        extensions.follows_memberlist = extensions.lifeguard;
        // memberlist sets the timer just after a period's end, so a death is too late for the ping that begins a later period.
        extensions.suspicion_ns = Some(Swim::of(point).period.mul_f64(suspicion_periods(point)).as_nanos() as u64 + 1);
        extensions.sync_interval *= u64::from(1 + point.cluster.nodes.div_ceil(32).next_power_of_two().ilog2());
    }
    extensions
}

fn nanoseconds(point: &Point, key: &Key) -> u64 {
    point.get::<Duration>(key).as_nanos() as u64
}
