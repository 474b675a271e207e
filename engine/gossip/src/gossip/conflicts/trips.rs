//! Delayed messages: how many are in flight, and which settings exclude them.

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::NODES;
use quorumbench_config::spec::{Point, TransportName, duration_text};
use quorumbench_protocols::gossip::{Exchange, Interest};

use crate::gossip::keys::{FANOUT, INTERVAL, LATENCY, MINIMIZE, RUMORS};
use crate::gossip::settings::{Gossip, Style};

impl Gossip {
    /// Mean delay of a message in ticks, for a cycle of this many ticks.
    pub(crate) fn mean_trip(&self, cycle: u64) -> u64 {
        (self.trips() * cycle as f64).round() as u64
    }

    /// Mean delay of a message, in cycles.
    pub(super) fn trips(&self) -> f64 {
        self.latency.as_secs_f64() / self.interval.as_secs_f64()
    }

    /// Upper estimate of a contact's messages: a question, digest or update, an answer, and feedback on each update. The few
    /// updates of anti-entropy are not counted.
    pub(super) fn messages(&self) -> f64 {
        let asked = f64::from(u8::from(self.exchange.pulls()));
        let told = f64::from(u8::from(self.exchange != Exchange::Pull));
        match (self.style.is_rumor(), self.interest) {
            (true, Interest::Feedback) => 1.0 + 2.0 * asked + told,
            (true, Interest::Blind) => 1.0 + asked,
            _ => 1.5,
        }
    }
}

/// Finds settings that exclude delayed messages. A message in flight carries a single update, its contact waits for no
/// earlier one, and it is judged on arrival.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let (gossip, nodes) = (&Gossip::of(point), point.cluster.nodes);
    if gossip.latency.is_zero() {
        return None;
    }
    let interval = duration_text(gossip.interval);
    let shortest = gossip.interval / SHORTEST_TRIP;
    let each = gossip.trips() * gossip.messages() * gossip.fanout as f64;
    let most = if point.cluster.transport == TransportName::Sim { MAX_FRAMES } else { MAX_UNDER_WAY };
    let (key, value, why, help) = match () {
        () if gossip.latency < shortest => (
            &INTERVAL,
            interval,
            "too short to matter",
            format!("set it to 0s, or at least {}", duration_text(shortest)),
        ),
        () if gossip.latency > gossip.interval * LONGEST_TRIP => (
            &INTERVAL,
            interval,
            "many cycles long",
            format!("it can be at most {}", duration_text(gossip.interval * LONGEST_TRIP)),
        ),
        () if each * nodes as f64 > most => (
            &NODES,
            nodes.to_string(),
            "messages in flight take several GiB for each thread",
            format!("with this latency there can be at most {:.0}", (most / each).floor()),
        ),
        () if gossip.rumors > 1 => {
            (&RUMORS, gossip.rumors.to_string(), "each would need messages of its own", format!("set {RUMORS} to 1"))
        }
        () if gossip.minimize => (
            &MINIMIZE,
            "true".into(),
            "nodes would compare counters of different times",
            format!("set {MINIMIZE} to false"),
        ),
        () if gossip.style == Style::AntiEntropy && gossip.fanout > 1 => (
            &FANOUT,
            gossip.fanout.to_string(),
            "anti-entropy begins a contact when the one before it is over",
            format!("set {FANOUT} to 1"),
        ),
        () => return None,
    };
    let message = format!("{LATENCY} {} with {key} {value}: {why}", duration_text(gossip.latency));
    Some(Conflict { keys: [&LATENCY, key], message, help })
}

/// Bounds of the latency: at least 1/250 of a cycle, unless it is zero, and at most 16 cycles.
const SHORTEST_TRIP: u32 = 250;
const LONGEST_TRIP: u32 = 16;

/// Most messages in flight. Each has eight bytes, but slots keep their largest capacity, so that it takes about 32.
const MAX_UNDER_WAY: f64 = (1_u64 << 26) as f64;
/// Most frames in flight between state machines, at about half a KiB each.
const MAX_FRAMES: f64 = (1_u64 << 22) as f64;
