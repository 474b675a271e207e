//! The progress of an epidemic on hosts, from which the conductor decides that a trial is over.

use std::time::Duration;

use quorumbench_config::spec::{Point, TransportName};
use quorumbench_protocols::{Frame, Nanos};
use serde::{Deserialize, Serialize};

use super::broadcasters::Broadcasters;
use super::host::Host;
use super::meter::Observed;
use crate::gossip::broadcast::Broadcast;
use crate::gossip::settings::Gossip;
use crate::trials::hosts::{Handler, HostOutput, Hosted, Plan};

/// The conductor's view of a trial.
#[derive(Debug)]
pub(crate) struct Progress {
    gossip: Gossip,
    /// An update counts as lost once all hosts have run for longer than this without its arrival.
    ///
    /// This is at least one round. Stalls of a host do not count, but rounds follow the wall clock, so with `crash` a
    /// long stall can use up all rounds of a trial.
    patience_ns: u64,
    /// Frames under way at the last checkpoint.
    under_way: u64,
    /// Each host's running time at the last checkpoint at which a node spread something, or `under_way` had changed.
    ran_before_ns: Vec<u64>,
}

/// The state of a host at the end of a cycle. Only frames that carry an update, or say where one is, count.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HostProgress {
    /// Nodes that spread an update, and frames that emulated links hold.
    pub(super) spreading: u64,
    /// Frames to other hosts so far.
    pub(super) sent: u64,
    /// Frames from other hosts so far.
    pub(super) received: u64,
    /// Number of the host's nodes that are up and know each update.
    pub(super) known: Vec<u64>,
    /// Nodes that are up, on all hosts.
    pub(super) alive: u64,
    pub(super) awaits_newcomers: bool,
    /// True at the end of the last cycle that the trial may have.
    pub(super) is_last: bool,
    /// Time for which the host has run in this trial, without its stalls.
    pub(super) ran_ns: u64,
}

/// The nodes of a host, of either kind.
pub(crate) enum Nodes<'a> {
    Epidemic(Box<Host<'a>>),
    Broadcast(Box<Broadcasters<'a>>),
}

impl Handler<Progress> for Nodes<'_> {
    fn handle(&mut self, clock: &impl Fn() -> Nanos, inbox: &mut Vec<Frame>, output: &mut HostOutput<Progress>) {
        match self {
            Self::Epidemic(host) => host.handle(clock, inbox, output),
            Self::Broadcast(host) => host.handle(clock, inbox, output),
        }
    }

    fn next_at(&self) -> Nanos {
        match self {
            Self::Epidemic(host) => host.next_at(),
            Self::Broadcast(host) => host.next_at(),
        }
    }
}

impl Hosted for Progress {
    type Observed = Observed;
    type Status = HostProgress;
    type Host<'a> = Nodes<'a>;

    fn new(point: &Point) -> Self {
        let patience = if point.cluster.transport == TransportName::Quic { DATAGRAM_PATIENCE } else { STREAM_PATIENCE };
        let gossip = Gossip::of(point);
        Self {
            patience_ns: patience.max(gossip.interval).as_nanos() as u64,
            gossip,
            under_way: 0,
            ran_before_ns: Vec::new(),
        }
    }

    fn host<'a>(id: u32, point: &'a Point, plan: &Plan, clock: &impl Fn() -> Nanos) -> Nodes<'a> {
        match Broadcast::of(point) {
            Some(broadcast) => Nodes::Broadcast(Box::new(Broadcasters::new(id, &broadcast, plan))),
            None => Nodes::Epidemic(Box::new(Host::new(id, point, plan, clock))),
        }
    }

    fn cycle(point: &Point) -> Duration {
        Gossip::of(point).interval
    }

    fn together(one: &Observed, other: &Observed) -> Observed {
        one.plus(other)
    }

    fn max_body(point: &Point) -> usize {
        let gossip = Gossip::of(point);
        match Broadcast::of(point) {
            Some(broadcast) => broadcast.updates_per_message() * broadcast.entry_bytes(),
            // A digest takes eight bytes per rumor.
            None => gossip.payload.max(8 * gossip.rumors),
        }
    }

    fn queued_frames(point: &Point) -> usize {
        let gossip = Gossip::of(point);
        let updates = if point.is_stream() { STREAM_UPDATES } else { gossip.rumors };
        point.cluster.nodes * gossip.fanout * updates / point.cluster.workers
    }

    fn extra_node_ns(point: &Point) -> u64 {
        if Gossip::of(point).is_partial() { VIEW_NS } else { 0 }
    }

    /// Returns whether every node knows all updates, or, in styles where nodes stop, no update will be sent any more.
    fn is_over(&mut self, hosts: &[&HostProgress]) -> bool {
        let is_quiet = self.is_quiet(hosts);
        match &self.gossip {
            _ if hosts.iter().all(|host| host.is_last) => true,
            gossip if hosts[0].awaits_newcomers || gossip.lasts_to_the_end() => false,
            // Rumors beside anti-entropy must have died out too.
            gossip if gossip.has_digests() => {
                (is_quiet || gossip.anti_entropy_every == 0) && are_settled(hosts, is_quiet)
            }
            _ => is_quiet,
        }
    }
}

impl Progress {
    /// Returns whether no node spreads anything, and all frames under way have arrived or count as lost.
    fn is_quiet(&mut self, hosts: &[&HostProgress]) -> bool {
        let sum = |of: fn(&HostProgress) -> u64| hosts.iter().copied().map(of).sum::<u64>();
        let is_spreading = sum(|host| host.spreading) > 0;
        let under_way = sum(|host| host.sent).saturating_sub(sum(|host| host.received));
        if std::mem::replace(&mut self.under_way, under_way) != under_way || is_spreading {
            self.ran_before_ns = hosts.iter().map(|host| host.ran_ns).collect();
        }
        let waited_ns = hosts.iter().zip(&self.ran_before_ns).map(|(host, before)| host.ran_ns - before).min();
        !is_spreading && (under_way == 0 || waited_ns >= Some(self.patience_ns))
    }
}

/// Returns whether each update is known by all nodes that are up, or by none while the trial `is_quiet`.
fn are_settled(hosts: &[&HostProgress], is_quiet: bool) -> bool {
    let mut known = (0..hosts[0].known.len()).map(|update| hosts.iter().map(|host| host.known[update]).sum::<u64>());
    known.all(|known| known == hosts[0].alive || is_quiet && known == 0)
}

/// The updates of a stream that the send queues have room for.
const STREAM_UPDATES: usize = 1000;
/// Time added for the view of each node; every host builds all views.
const VIEW_NS: u64 = 60_000;
/// Least time after which an update in a QUIC datagram counts as lost.
const DATAGRAM_PATIENCE: Duration = Duration::from_millis(100);
/// The same over transports that lose nothing unless they are full. There a late update means that its receiver stands still.
const STREAM_PATIENCE: Duration = Duration::from_secs(2);
