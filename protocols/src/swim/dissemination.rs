//! The ways by which updates travel beside the probes: gossip, and exchanges of whole lists, by which newcomers join too.

use super::message::{Packet, Status, Update};
use super::{Swim, SwimConfig};
use crate::gossip::other;
use crate::io::Outbox;
use crate::wire::{Nanos, NodeId};

impl Swim {
    /// Gossips, and exchanges lists, as far as that is due.
    pub(super) fn disseminate(&mut self, now: Nanos, out: &mut Outbox) {
        if self.gossip.tick(now) {
            self.send_gossip(now, out);
        }
        if self.sync.tick(now) && self.members() > 1 {
            self.sync_with_member(out);
        }
        if self.reconnect.tick(now) {
            self.sync_with_dead(out);
        }
    }

    /// Returns when [`Self::disseminate`] has something to do.
    pub(super) fn disseminates_at(&self) -> Nanos {
        let gossip_at = if self.members.has_pending() { self.gossip.next_at } else { Nanos::NEVER };
        if self.has_joined { gossip_at.min(self.sync.next_at).min(self.reconnect.next_at) } else { Nanos::NEVER }
    }

    /// Asks a random founder for its list, which tells it of this node. A newcomer does so in each period, until a
    /// founder responds.
    pub(super) fn join(&mut self, out: &mut Outbox) {
        let founders = self.config.nodes - self.extensions.newcomers;
        let contact = NodeId(self.prng.below(founders.into()) as u32);
        self.send(Packet::Sync, contact, out);
    }

    /// Takes an entry of another node's list. The other node may have been cut off, so a member that it holds to be dead is only
    /// suspected here, and can refute that.
    pub(super) fn merge(&mut self, now: Nanos, mut update: Update) {
        if self.has_joined && update.status == Status::Dead && self.status(update.member) != Status::Dead {
            update.status = Status::Suspect;
        }
        self.apply(now, update, self.config.id);
    }

    /// Returns the node's whole list. Before it has joined, it knows only itself.
    pub(super) fn list(&self) -> Vec<Update> {
        let SwimConfig { id, nodes, .. } = self.config;
        let known = (0..nodes).map(NodeId).filter(|&member| member == id || self.has_joined);
        known.filter_map(|member| self.members.known(member)).collect()
    }

    /// Draws members to ask for an indirect ping or a list. The list must have `wanted` besides `excluded` that are not dead.
    /// memberlist leaves out suspects too, and so may find fewer.
    pub(super) fn draw_helpers(&mut self, wanted: usize, excluded: NodeId) -> Vec<NodeId> {
        let SwimConfig { id, nodes, .. } = self.config;
        let (worst, tries) = if self.extensions.follows_memberlist {
            (Status::Alive, TRIES_PER_NODE * u64::from(nodes))
        } else {
            (Status::Suspect, u64::MAX)
        };
        let mut helpers = Vec::new();
        for _ in 0..tries {
            if helpers.len() == wanted {
                break;
            }
            let member = NodeId(other(id.0, nodes, &mut self.prng));
            if member != excluded && self.status(member) <= worst && !helpers.contains(&member) {
                helpers.push(member);
            }
        }
        helpers
    }

    /// Sends pending updates to random members. The recently dead count too, so that they can refute their death.
    fn send_gossip(&mut self, now: Nanos, out: &mut Outbox) {
        let SwimConfig { id, nodes, period, .. } = self.config;
        let mut told = Vec::new();
        for _ in 0..TRIES_PER_NODE * u64::from(nodes) {
            if told.len() == self.extensions.gossip_fanout || !self.members.has_pending() {
                return;
            }
            let member = NodeId(other(id.0, nodes, &mut self.prng));
            let has_just_died =
                self.died_at.get(&member).is_some_and(|&at| now.saturating_since(at) / period < MOURNING);
            if (self.status(member) != Status::Dead || has_just_died) && !told.contains(&member) {
                told.push(member);
                self.send(Packet::Gossip, member, out);
            }
        }
    }

    fn sync_with_member(&mut self, out: &mut Outbox) {
        for member in self.draw_helpers(1, self.config.id) {
            self.send(Packet::Sync, member, out);
        }
    }

    /// Tries a dead member, with a probability by which the whole group tries each about once in an interval.
    fn sync_with_dead(&mut self, out: &mut Outbox) {
        let dead = self.died_at.len() as u64;
        if self.prng.below(self.members() as u64) < dead
            && let Some(&member) = self.died_at.keys().nth(self.prng.below(dead) as usize)
        {
            self.send(Packet::Sync, member, out);
        }
    }
}

/// Periods for which a dead member still gets gossip: the 30 s of memberlist's defaults.
const MOURNING: u64 = 30;
/// Draws for each node of the group, after which memberlist stops looking for further members.
const TRIES_PER_NODE: u64 = 3;
