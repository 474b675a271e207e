//! Relays: followers pass a leader's frames on, so that it sends fewer copies. The protocol above them notices only delay and loss.
//!
//! A leader wraps each frame of its protocol in an [`Envelope`], with a sequence number for each recipient. A relay forwards the
//! envelope's body by handle, and keeps no state for that. Recipients restore the order, because a heartbeat that overtook an
//! append would look like a loss. Frames of followers go directly.
//!
//! Followers report their last sequence number over the control connection, from which the leader finds dead relays and broken links.
//! It resends what was lost behind them, once, on the new routes. Protocols repair all other losses.

mod envelope;
mod inbound;
mod outbound;
mod routes;
#[cfg(test)]
mod tests;
mod topology;

use std::collections::BTreeMap;

use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Outbox, Payload, PeerSet, Recipients, Transmit};

pub use envelope::{Envelope, Report, is_of_relays};
use inbound::Inbound;
use outbound::Outbound;
pub use routes::{Hop, LinkTimes, Ranking, Routes};
pub use topology::Topology;

/// The relay layer of one node.
#[derive(Debug)]
pub struct Relaying {
    options: RelayOptions,
    routes: Routes,
    /// `None` unless this node leads.
    outbound: Option<Outbound>,
    /// The epoch in which this node led last.
    epoch: u64,
    /// The last node that has led, and the nodes that were heard since then.
    predecessor: Option<NodeId>,
    heard: PeerSet,
    /// The frames of each node that has led.
    inbound: BTreeMap<NodeId, Inbound>,
    /// For each replica, those whose frames reach it in any consensus group; none with a single group.
    hears: Vec<PeerSet>,
    /// The replicas to which the connection has closed, and is not open again.
    closed: PeerSet,
    report_at: Nanos,
    reroutes: u64,
    /// Empty lists that keep their capacity between turns.
    frames: Vec<Frame>,
    broadcasts: Vec<(PeerSet, Frame)>,
}

/// The settings of a node's relay layer.
#[derive(Clone, Copy, Debug)]
pub struct RelayOptions {
    pub id: NodeId,
    pub group: u16,
    pub election_timeout_ns: u64,
    /// False for a protocol that cannot repair the loss which a bypass may cause.
    pub bypasses: bool,
    /// The clients whose reads make a replica send values, which share its NIC with the frames that it relays.
    pub readers: u64,
    /// True if a replica sends nothing while it syncs.
    pub has_blocking_syncs: bool,
    pub mutant: Switch,
}

impl Relaying {
    pub fn new(options: RelayOptions, routes: Routes) -> Self {
        Self {
            options,
            hears: vec![PeerSet::EMPTY; routes.replicas().len()],
            routes,
            outbound: None,
            epoch: 0,
            predecessor: None,
            heard: PeerSet::EMPTY,
            inbound: BTreeMap::new(),
            closed: PeerSet::EMPTY,
            report_at: Nanos::NEVER,
            reroutes: 0,
            frames: Vec::new(),
            broadcasts: Vec::new(),
        }
    }

    /// Forwards the envelopes in `inbox`, and replaces them by the frames that are next in order. Malformed ones stay, for the
    /// node to count.
    pub fn receive(&mut self, now: Nanos, inbox: &mut Vec<Frame>, out: &mut Outbox) {
        if let Some(outbound) = &mut self.outbound {
            outbound.begin_turn(now, inbox);
        }
        let mut arrived = std::mem::replace(inbox, std::mem::take(&mut self.frames));
        for frame in arrived.drain(..) {
            let is_ours = frame.head.group == self.options.group && self.routes.replicas().contains(frame.head.from);
            if !is_ours {
                inbox.push(frame);
                continue;
            }
            self.heard = self.heard.with(frame.head.from);
            if let Some(report) = Report::read(&frame.head) {
                if let Some(outbound) = &mut self.outbound {
                    outbound.on_report(frame.head.from, report, &self.hears);
                }
            } else if self.on_envelope(now, &frame, inbox, out).is_none() {
                inbox.push(frame);
            }
        }
        self.frames = arrived;
    }

    /// Wraps the protocol's frames if this node is the `leader`, and adds the reports that are due.
    pub fn send(&mut self, now: Nanos, leader: Option<NodeId>, out: &mut Outbox) {
        if leader == Some(self.options.id) {
            self.wrap(now, out);
        } else if self.outbound.take().is_some() || leader.is_some() {
            self.predecessor = leader.or(Some(self.options.id));
            self.heard = PeerSet::EMPTY;
        }
        if now >= self.report_at {
            self.report(now, leader, out);
        }
    }

    /// Takes the news that the connection to a node has opened (`up`) or closed.
    pub fn connection(&mut self, peer: NodeId, up: bool) {
        if let Some(hears) = self.hears.get_mut(peer.0 as usize) {
            *hears = PeerSet::EMPTY;
            self.closed = if up { self.closed.without(peer) } else { self.closed.with(peer) };
            // A restarted follower joins the routes with its first report, so the leader must know before that.
            if self.report_at != Nanos::NEVER {
                self.report_at = Nanos::ZERO;
            }
        }
        if let Some(inbound) = self.inbound.get_mut(&peer) {
            inbound.is_closed = !up;
        }
        if !up && let Some(outbound) = &mut self.outbound {
            self.reroutes += outbound.on_close(peer);
        }
    }

    /// Takes the news that a replica `hears` these others, in any consensus group.
    pub fn set_heard(&mut self, replica: NodeId, hears: PeerSet) {
        if let Some(known) = self.hears.get_mut(replica.0 as usize) {
            *known = hears;
        }
    }

    /// Returns the number of followers that were taken out of the routes since the last call.
    pub fn take_reroutes(&mut self) -> u64 {
        std::mem::take(&mut self.reroutes)
    }

    pub fn deadline(&self) -> Nanos {
        self.report_at.min(self.outbound.as_ref().map_or(Nanos::NEVER, Outbound::deadline))
    }

    /// Returns `None` unless the frame is a valid envelope.
    fn on_envelope(&mut self, now: Nanos, frame: &Frame, inbox: &mut Vec<Frame>, out: &mut Outbox) -> Option<()> {
        let RelayOptions { id, group, mutant, .. } = self.options;
        let envelope = Envelope::read(&frame.head).filter(|envelope| envelope.is_for(id, self.routes.replicas()))?;
        let (number, mut content) = envelope.open(id, &frame.body)?;
        if mutant.is(Mutant::RL2) {
            content.head.from = frame.head.from;
        }
        self.routes.split_at_relay(id, envelope.onward, envelope.demoted, &mut |next, onward| {
            let head = Envelope { onward, ..envelope }.head(id, group);
            out.transmit(Recipients::One(next), head, frame.body.clone());
        });

        if self.inbound.get(&envelope.origin).is_none_or(|inbound| inbound.epoch < envelope.epoch) {
            // Rotating relays may bring a new leader's frames in any order, and the first to arrive must wait for the others.
            let first =
                if envelope.may_skip.contains(id) { number } else { number.saturating_sub(MAX_OVERTAKEN).max(1) };
            self.inbound.insert(envelope.origin, Inbound::new(envelope.epoch, first, mutant));
            self.report_at = now;
        }
        self.report_at = self.report_at.min(now.later(self.options.report_ns()));
        let inbound = self.inbound.get_mut(&envelope.origin)?;
        inbound.is_closed &= frame.head.from != envelope.origin;
        if inbound.epoch == envelope.epoch && !inbound.is_closed {
            inbound.heard_at = now;
            inbound.receive(number, content, envelope.may_skip.contains(id), inbox);
        }
        Some(())
    }

    fn wrap(&mut self, now: Nanos, out: &mut Outbox) {
        let outbound = self.outbound.get_or_insert_with(|| {
            self.epoch = now.0.max(self.epoch + 1);
            let outbound = Outbound::new(self.options, self.epoch, now, self.routes.replicas().len());
            // In a new cluster, a follower joins the routes with its first report, since it may not have started yet.
            let Some(predecessor) = self.predecessor else { return outbound };
            let suspected = PeerSet::EMPTY.with(predecessor).minus(self.heard);
            outbound.with_routes(self.routes.replicas().without(self.options.id).minus(suspected), self.heard)
        });
        self.reroutes += outbound.check(now, &self.routes, &self.hears);
        outbound.resend(&self.routes, out);
        let followers = self.routes.replicas().without(self.options.id);
        let is_wrapped = |transmit: &mut Transmit| {
            transmit.head.kind < Head::FIRST_FOREIGN_KIND && transmit.to.iter().all(|id| followers.contains(id))
        };
        merge_copies(out.transmits.extract_if(.., is_wrapped), &mut self.broadcasts);
        for (to, Frame { head, body }) in self.broadcasts.drain(..) {
            outbound.send(to, &head, &body, &self.routes, out);
        }
    }

    /// Reports to the leader, and to any other node that has sent an envelope lately.
    fn report(&mut self, now: Nanos, leader: Option<NodeId>, out: &mut Outbox) {
        let RelayOptions { id, group, election_timeout_ns, .. } = self.options;
        self.report_at = Nanos::NEVER;
        for (&origin, inbound) in &mut self.inbound {
            if leader == Some(origin) || now.saturating_since(inbound.heard_at) < election_timeout_ns {
                let report = inbound.report(self.closed);
                out.transmit(Recipients::One(origin), report.head(id, group), Payload::EMPTY);
                self.report_at = now.later(self.options.report_ns());
            } else if leader.is_some() {
                // Without another leader, the frames that these wait for may be in a long queue.
                inbound.drop_early();
            }
        }
    }
}

impl RelayOptions {
    /// The interval between a follower's reports.
    fn report_ns(&self) -> u64 {
        self.election_timeout_ns / 12
    }
}

/// Fills `broadcasts`, and joins the copies that a protocol has sent in a loop over its peers. Each recipient's order stays.
fn merge_copies(transmits: impl Iterator<Item = Transmit>, broadcasts: &mut Vec<(PeerSet, Frame)>) {
    // The index after each recipient's last frame.
    let mut ends = [0; PeerSet::CAPACITY];
    for Transmit { to, head, body } in transmits {
        let frame = Frame { head, body };
        let Some(first) = to.iter().map(|id| ends[id.0 as usize]).max() else { continue };
        let copy =
            (first..broadcasts.len()).take(MAX_COPY_DISTANCE).find(|&index| is_copy(&broadcasts[index].1, &frame));
        let index = copy.unwrap_or(broadcasts.len());
        if copy.is_none() {
            broadcasts.push((PeerSet::EMPTY, frame));
        }
        for id in to.iter() {
            broadcasts[index].0 = broadcasts[index].0.with(id);
            ends[id.0 as usize] = index + 1;
        }
    }
}

/// Returns whether two frames have equal headers, and share their payload's memory.
fn is_copy(one: &Frame, other: &Frame) -> bool {
    let memory = |piece: &bytes::Bytes| piece.as_ptr_range();
    one.head == other.head
        && (one.body.is_empty() || one.body.pieces().iter().map(memory).eq(other.body.pieces().iter().map(memory)))
}

/// The frames that another one may have overtaken. It is less than half of all sequence numbers, as RFC 1982 requires.
const MAX_OVERTAKEN: u32 = 1 << 30;
/// The frames that are searched for a copy.
const MAX_COPY_DISTANCE: usize = 16;
/// The fewest heartbeats in an election timeout. A bypass takes a third of that timeout, and a heartbeat before and after it.
pub const MIN_HEARTBEATS_PER_TIMEOUT: u32 = 4;
