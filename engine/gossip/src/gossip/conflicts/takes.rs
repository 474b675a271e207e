//! Estimates how long gossip takes, so that points which would run for hours are refused.

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{DURATION, NODES, RATE};
use quorumbench_config::spec::{Point, Rounds, TransportName};
use quorumbench_config::text::rate_text;
use quorumbench_protocols::gossip::{Acts, Interest};

use super::links::stretch;
use crate::gossip::broadcast::{Broadcast, nic_rules};
use crate::gossip::keys::TRIALS;
use crate::gossip::settings::{Gossip, PartnerChoice, Style};
use crate::trials::limits::too_long;

impl Gossip {
    /// Estimates the time for all trials, to the order of magnitude.
    pub fn takes(&self, point: &Point) -> Duration {
        if let Some(broadcast) = Broadcast::of(point) {
            return broadcast.takes();
        }
        let cluster = &point.cluster;
        let trial_ns = match cluster.transport {
            TransportName::Population => self.contacts_ns(cluster.nodes, 1.0) + self.wheels_ns(cluster.nodes),
            // A contact is a few messages between state machines, and each new partner is compared with those chosen before.
            TransportName::Sim => {
                let crowded = 1.0 + (self.fanout as f64 / 32.0).powi(2);
                let cycles = self.cycles(cluster.nodes) * stretch(point);
                if self.only_pushes() && self.interest == Interest::Blind {
                    // Slow links add no messages here, but each cycle ends with a look at every node.
                    self.contacts_ns(cluster.nodes, 50.0 * crowded) + cycles * cluster.nodes as f64
                } else {
                    self.contacts_ns(cluster.nodes, 50.0 * crowded) * stretch(point)
                }
            }
            // A trial waits for its cycles, after a short start-up; a tree has only one broadcast.
            _ => {
                let cycles = Self { broadcasts: 1, ..self.clone() }.cycles(cluster.nodes);
                let cycles = cycles * stretch(point);
                return (self.interval.mul_f64(2.0 + cycles) + Duration::from_millis(30)) * self.trials as u32;
            }
        };
        Duration::from_secs_f64(trial_ns * self.trials as f64 / 1e9)
    }

    /// The last cycle of an epidemic among this many nodes, for rules under which it might never end.
    ///
    /// Trials with crashes end there. Over emulated links the limit is higher.
    pub(crate) fn last_cycle(nodes: usize) -> u64 {
        10 * u64::from(nodes.ilog2() + 1)
    }

    /// Estimates the cycles of a trial: twice as many as an update needs to reach everyone, plus those until all lose
    /// interest.
    fn cycles(&self, nodes: usize) -> f64 {
        let most = if self.crash > 0.0 { Self::last_cycle(nodes) as f64 } else { f64::INFINITY };
        if self.lasts_to_the_end() {
            return most;
        }
        let nodes = nodes as f64;
        // Near partners carry an update only a short way. If the exponent exceeds the dimension, the number of cycles grows
        // with a power of the number of nodes; the power was measured on rings and grids, and rounded up.
        let dimension = if self.partners == PartnerChoice::Grid { 2.0 } else { 1.0 };
        let nearness = ((self.exponent - dimension) / (2.0 * dimension)).clamp(0.0, 1.6);
        let is_spatial = matches!(self.partners, PartnerChoice::Ring | PartnerChoice::Grid);
        let detour = if is_spatial { nodes.powf(0.6 * nearness / dimension) } else { 1.0 };
        let reach = 2.0 * nodes.log2() * detour * (1.0 + self.trips()) / (1.0 - self.loss);
        let cycles = match self.style {
            Style::DirectMail => 1.0,
            Style::Plumtree => reach * self.broadcasts as f64,
            Style::AntiEntropy | Style::MedianCounter => reach,
            Style::Rumor | Style::EagerPush | Style::Mesh => reach + self.turns_of_interest(),
        };
        // A backup may have to do most of the work, at its own pace.
        let backup = self.anti_entropy_every as f64 * reach / 4.0;
        let absence = if self.newcomers > 0 { self.newcomers_after as f64 } else { 0.0 };
        (cycles + backup + absence).min(most)
    }

    fn only_pushes(&self) -> bool {
        self.style.is_rumor() && !self.exchange.pulls() && !self.has_digests() && self.newcomers == 0
    }

    /// Turns in which a node spreads a rumor. With feedback, it learns nothing from lost messages, and nothing yet from
    /// those in flight.
    fn turns_of_interest(&self) -> f64 {
        match self.interest {
            Interest::Blind => self.k as f64,
            Interest::Feedback => (2.0 + self.k as f64 + 2.0 * self.trips()) / (1.0 - self.loss),
        }
    }

    /// Estimates the time on one core for the messages of a trial, if a contact costs `slower` times as much as in a
    /// population. Maintaining views costs the same everywhere.
    fn contacts_ns(&self, nodes: usize, slower: f64) -> f64 {
        let doublings = (nodes as f64).log2();
        let turns = match self.style {
            // Updates, announcements and grafts, over every link.
            Style::Plumtree => 2.0 * (self.view_size * self.broadcasts) as f64,
            // With push alone, a node acts only in its own turns, which are few.
            _ if self.only_pushes() => self.turns_of_interest().min(self.cycles(nodes)),
            _ => self.cycles(nodes),
        };
        // A simple contact takes a few nanoseconds, others a cache miss.
        let is_plain = self.connection_limit.is_none()
            && self.acts == Acts::NextCycle
            && self.partners == PartnerChoice::Uniform
            && !self.is_partial();
        let contact_ns = slower * if is_plain { 10.0 } else { 100.0 };
        let late_ns = if self.latency.is_zero() { 0.0 } else { 15.0 * slower * self.messages() };
        let contacts = turns * (self.fanout * self.rumors) as f64;
        // Cycles of view maintenance: joining, settling, and replacing nodes that crash. For a tree, only the last broadcast
        // counts.
        let lasts = if self.style == Style::Plumtree { 20.0 } else { 10.0 * doublings };
        let cycles = if self.crash > 0.0 { lasts } else { 0.0 };
        let view_ns = if self.is_partial() { 30_000.0 + 4_000.0 * cycles } else { 5.0 * slower * cycles };
        (contacts * (contact_ns + late_ns) + view_ns) * nodes as f64
    }

    /// Estimates the further cost of asynchronous turns, which are events on a timer wheel: one for every node, active or
    /// not, and a fixed cost of the wheel.
    fn wheels_ns(&self, nodes: usize) -> f64 {
        match self.rounds {
            Rounds::Synchronous => 0.0,
            Rounds::Asynchronous => self.cycles(nodes) * (10.0 * nodes as f64 + 15_000.0),
        }
    }
}

impl Broadcast<'_> {
    fn takes(&self) -> Duration {
        let (gossip, nodes) = (&self.gossip, self.point.cluster.nodes as f64);
        let views_s = if gossip.is_partial() { 30e-6 * nodes } else { 0.0 };
        let pieces = self.point.nic().map_or(1, |_| nic_rules(self.point).pieces(self.entry_bytes() as u64));
        let copy_s = if self.is_eager() { 1e-6 } else { 0.4e-6 } + 0.2e-6 * (pieces - 1) as f64;
        let update_s = nodes * self.copies() * copy_s * if self.idontwant { 2.0 } else { 1.0 };
        let seconds = match (self.rate, self.point.is_virtual()) {
            (Some(_), true) => views_s + self.updates() * update_s,
            (Some(_), false) => views_s + self.phases().total().as_secs_f64(),
            (None, true) => gossip.trials as f64 * (views_s + gossip.rumors as f64 * update_s),
            (None, false) => {
                let backlog_s = self.capacity().map_or(0.0, |capacity| gossip.rumors as f64 / capacity);
                gossip.trials as f64
                    * (2.0 * views_s + backlog_s + (self.spreading_time() + 2 * gossip.interval).as_secs_f64())
            }
        };
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    /// Returns the updates of a stream. A simulated curve stands for one at its max throughput.
    fn updates(&self) -> f64 {
        let rate = if self.point.has_auto_rate() { self.capacity() } else { self.rate };
        rate.unwrap_or_default() * self.phases().total().as_secs_f64()
    }
}

pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let takes = Gossip::of(point).takes(point);
    let Some(stream) = Broadcast::of(point).filter(|broadcast| broadcast.rate.is_some()) else {
        return too_long(point, takes, &TRIALS, Gossip::of(point).trials);
    };
    let (updates, nodes) = (stream.updates(), point.cluster.nodes);
    let minutes = takes.as_secs_f64() / 60.0 * if point.has_auto_rate() { POINTS_PER_CURVE } else { 1.0 };
    let why = match () {
        () if point.is_virtual() && minutes > 60.0 => {
            format!("would take about {} minutes to simulate", rate_text(minutes))
        }
        () if !point.has_auto_rate() && updates * nodes.max(16) as f64 > MAX_SEEN_BITS => {
            "would take several GiB".into()
        }
        () => return None,
    };
    Some(Conflict {
        keys: [&RATE, &NODES],
        message: format!("a stream of {} updates among {NODES} {nodes} {why}", rate_text(updates)),
        help: format!("lower {DURATION}, {NODES} or {RATE}; the max throughput hardly depends on the number of nodes"),
    })
}

/// The work for a curve, in points at its max throughput.
const POINTS_PER_CURVE: f64 = 10.0;
/// Most updates times nodes of a stream. With it, the numbers of the updates fit into 32 bits too.
const MAX_SEEN_BITS: f64 = 1.6e10;

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::Gossip;

    /// Compares estimates with the seconds that one core took for a trial. They should have the same order of magnitude, and
    /// rather be too long than too short.
    #[test]
    fn estimates_are_of_the_order_of_what_was_measured() {
        let late = "rounds = 'asynchronous', latency";
        for (nodes, gossip, measured) in [
            (4_000_000, format!("{late} = '4s'"), 10.2),
            (1_000_000, format!("{late} = '16s'"), 5.3),
            (1_000_000, "loss = 0.99, k = 10".into(), 7.7),
            (2, format!("{late} = '16s', k = 1000, loss = 0.99"), 0.88),
            (20, format!("{late} = '4s'"), 7.4 / 20_000.0),
            (1_000_000, format!("{late} = '16s', style = 'anti-entropy', exchange = 'push-pull'"), 4.3),
            (1_000_000, format!("{late} = '1s', style = 'anti-entropy', partners = 'ring', crash = 0.01"), 1.8),
        ] {
            let text = format!(
                "name = 'x'\ncluster = {{ protocol = 'gossip', transport = 'population', nodes = {nodes} }}
                gossip = {{ {gossip}, trials = 1 }}"
            );
            let point = &Spec::parse(&text, "x.toml", &[]).expect("a valid config").points()[0];
            let takes = Gossip::of(point).takes(point).as_secs_f64();
            assert!((0.7..20.0).contains(&(takes / measured)), "{gossip}: {takes} s, and {measured} s were measured");
        }
    }
}
