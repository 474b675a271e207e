//! A node's own probes, and those that it relays (section 3.1), with Lifeguard's local health (its section IV-A).

use super::message::{Message, Packet, Status, Update};
use super::{Event, Swim, SwimConfig, Targets};
use crate::gossip::other;
use crate::io::Outbox;
use crate::wire::{Nanos, NodeId};

/// A probe whose ack is still missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probe {
    /// The period in which it began.
    number: u64,
    target: NodeId,
    /// The period with which it fails.
    last_period: u64,
    /// Time of the requests for indirect pings; never once they are sent.
    pub(super) indirect_at: Nanos,
    /// Members that were asked for an indirect ping, and have sent no nack; `None` if nobody was asked.
    silent_relays: Option<u64>,
}

/// A ping that this node has sent for another, which gets a nack unless the ack comes in time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Relayed {
    pub(super) nack_at: Nanos,
    origin: NodeId,
    probe: u64,
}

impl Swim {
    pub(super) fn on_message(&mut self, now: Nanos, from: NodeId, message: Message, out: &mut Outbox) {
        match message {
            Message::Ping { probe, origin } => self.send(Message::Ack { probe, origin }.into(), from, out),
            Message::PingReq { probe, target } => {
                self.await_ack(now, from, probe);
                self.send(Message::Ping { probe, origin: from }.into(), target, out);
            }
            Message::Ack { probe, origin } if origin != self.config.id => {
                self.relayed.retain(|relayed| (relayed.origin, relayed.probe) != (origin, probe));
                self.send(message.into(), origin, out);
            }
            Message::Ack { probe: number, .. } => {
                if self.probe.take_if(|probe| probe.number == number).is_some() {
                    self.health = self.health.saturating_sub(1);
                }
            }
        }
    }

    pub(super) fn on_nack(&mut self, number: u64) {
        let probe = self.probe.as_mut().filter(|probe| probe.number == number);
        if let Some(silent) = probe.and_then(|probe| probe.silent_relays.as_mut()) {
            *silent = silent.saturating_sub(1);
        }
    }

    /// Sends the nacks that are due, and advances the node's own probe.
    pub(super) fn advance_probes(&mut self, now: Nanos, out: &mut Outbox) {
        while let Some(&Relayed { nack_at, origin, probe }) = self.relayed.front()
            && nack_at <= now
        {
            self.relayed.pop_front();
            self.send(Packet::Nack { probe }, origin, out);
        }
        if now >= self.next_period {
            self.end_period(now);
            self.begin_period(now, out);
        } else if self.probe.is_some_and(|probe| now >= probe.indirect_at) {
            self.request_pings(out);
        }
    }

    /// Records signs that this node is slow itself. Each gives the targets of its probes another period.
    pub(super) fn doubt_own_health(&mut self, signs: u64) {
        if self.extensions.lifeguard {
            self.health = (self.health + signs).min(MAX_HEALTH);
        }
    }

    /// Plans a nack, early enough to reach the origin within its period. memberlist sends it only after a whole timeout.
    fn await_ack(&mut self, now: Nanos, origin: NodeId, probe: u64) {
        let SwimConfig { period, ack_timeout, .. } = self.config;
        if self.extensions.lifeguard {
            let in_time = ack_timeout.min(period - ack_timeout) / 5 * 4;
            let nack_at = now.later(if self.extensions.follows_memberlist { ack_timeout + 1 } else { in_time });
            self.relayed.push_back(Relayed { nack_at, origin, probe });
        }
    }

    /// Suspects the target unless it has answered (section 4.2).
    fn end_period(&mut self, now: Nanos) {
        let Some(probe) = self.probe.take_if(|probe| probe.last_period <= self.periods) else { return };
        self.doubt_own_health(probe.silent_relays.unwrap_or(1));
        self.events.push(Event::ProbeFailed(probe.target));
        let status = if self.config.suspicion == 0 { Status::Dead } else { Status::Suspect };
        self.apply(now, Update { status, ..self.members.entry(probe.target) }, self.config.id);
    }

    /// Pings the next member that is not dead (sections 3.1 and 4.3).
    fn begin_period(&mut self, now: Nanos, out: &mut Outbox) {
        let SwimConfig { id, nodes, period, ack_timeout, targets, .. } = self.config;
        // A node that has overslept gives its target a whole period, and makes up for none that it missed.
        let has_overslept = now.saturating_since(self.next_period) > period / 2;
        self.next_period = if has_overslept { now } else { self.next_period }.later(period);
        self.periods += 1;
        if !self.has_joined {
            return self.join(out);
        }
        while self.probe.is_none() && self.members() > 1 {
            let target = NodeId(match targets {
                Targets::RoundRobin => self.order.next(),
                Targets::Random => other(id.0, nodes, &mut self.prng),
            });
            if target != id && self.status(target) != Status::Dead {
                let number = self.periods;
                let (last_period, indirect_at) = (number + self.health, now.later(ack_timeout));
                self.probe = Some(Probe { number, target, last_period, indirect_at, silent_relays: None });
                self.probes += 1;
                self.send(Message::Ping { probe: number, origin: id }.into(), target, out);
            }
        }
    }

    /// Asks random members to ping the target (section 3.1).
    fn request_pings(&mut self, out: &mut Outbox) {
        let Some(Probe { number, target, .. }) = self.probe else { return };
        let wanted = if self.status(target) == Status::Dead { 0 } else { self.config.indirect.min(self.members() - 2) };
        let relays = self.draw_helpers(wanted, target);
        for &relay in &relays {
            self.send(Message::PingReq { probe: number, target }.into(), relay, out);
        }
        let silent_relays = (!relays.is_empty()).then_some(relays.len() as u64);
        self.probe = self.probe.map(|probe| Probe { indirect_at: Nanos::NEVER, silent_relays, ..probe });
    }
}

/// Most periods that a probe lasts beyond its first, as in memberlist.
const MAX_HEALTH: u64 = 7;
