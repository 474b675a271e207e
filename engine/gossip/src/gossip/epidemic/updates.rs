//! Updates of a trial: their origins, and their arrivals.

use quorumbench_config::spec::Rounds;
use quorumbench_protocols::gossip::Gossip as Node;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Head, NodeId, Prng, Slot};
use rustc_hash::FxHashMap;

use crate::gossip::population::{EpidemicTrial, Members, PARTS, Timings, add_each};
use crate::gossip::settings::Gossip;

/// All updates that spread at the same time.
#[derive(Debug)]
pub(crate) struct Updates {
    /// Origin of each update.
    pub(crate) origins: Vec<NodeId>,
    /// Index of each update by its number.
    indices: FxHashMap<Slot, usize>,
    seen: Vec<EpidemicTrial>,
    /// Nodes that are there from the start; newcomers have the ids after theirs.
    founders: usize,
    /// Digests sent, which all updates share.
    digests: u64,
    /// Plumtree messages without an update.
    control: u64,
    timings: Timings,
}

const ORIGIN: NodeId = NodeId(0);

impl Updates {
    /// Creates `rules.rumors` updates: the first begins at node 0, the others at random nodes.
    pub(crate) fn new(nodes: usize, rules: &Gossip, prng: &mut Prng) -> Self {
        let founders = nodes - rules.newcomers;
        let mut origins = vec![ORIGIN];
        origins.extend((1..rules.rumors).map(|_| NodeId(prng.below(founders as u64) as u32)));
        let number = |index: usize| {
            let earlier = origins[..index].iter().filter(|&&origin| origin == origins[index]).count() as u64;
            Node::number(origins[index], nodes as u32, earlier + 1)
        };
        let indices = (0..origins.len()).map(|index| (number(index), index)).collect();
        let parts = if rules.rounds == Rounds::Asynchronous { PARTS as u64 } else { 1 };
        let seen = vec![EpidemicTrial { parts, ..EpidemicTrial::default() }; origins.len()];
        Self { origins, indices, seen, founders, digests: 0, control: 0, timings: Timings::new(rules.rumors) }
    }

    /// Counts a message that is sent. Returns false if it is lost, which happens to a share `loss` of the updates.
    pub(crate) fn send(&mut self, head: &Head, loss: f64, prng: &mut Prng) -> bool {
        self.timings.bytes += Head::BYTES as u64 + u64::from(head.body_len);
        self.digests += u64::from(Message::is_digest(head));
        self.control += u64::from(Message::is_control(head));
        let Some(number) = Message::update(head) else { return true };
        if let Some(&index) = self.indices.get(&number) {
            self.seen[index].sent += 1;
        }
        loss == 0.0 || prng.unit() >= loss
    }

    /// Counts an arrival at `node`, at the time `after` the start of the first cycle, where cycles take `interval`.
    pub(crate) fn arrived(&mut self, node: NodeId, number: Slot, after: u64, interval: u64) {
        let Some(&index) = self.indices.get(&number) else { return };
        self.timings.arrivals_ns[index].push(after);
        let trial = &mut self.seen[index];
        let part = (u128::from(after) * u128::from(trial.parts) / u128::from(interval)) as usize;
        trial.arrivals.resize(trial.arrivals.len().max(part + 1), 0);
        trial.arrivals[part] += 1;
        if node.0 as usize >= self.founders {
            trial.newcomer_arrivals.push(part);
        }
    }

    /// Records that a message left or arrived at this time after the start of the first cycle.
    pub(crate) fn active_at(&mut self, after: u64) {
        self.timings.end_ns = after;
    }

    /// Returns the timings so far, where cycles take `interval`.
    pub(crate) fn timings(&self, interval: u64) -> Timings {
        let end_ns = self.timings.end_ns.next_multiple_of(interval.div_ceil(self.seen[0].parts));
        Timings { end_ns, ..self.timings.clone() }
    }

    /// Returns the index of the update with this number.
    pub(crate) fn index(&self, number: Slot) -> Option<usize> {
        self.indices.get(&number).copied()
    }

    /// Records the crash of a node in `round`, counted from 1, for each update that it `knew`, and passes their indices to
    /// `lost`.
    pub(crate) fn lost(&mut self, round: u64, knew: impl Fn(Slot) -> bool, mut lost: impl FnMut(usize)) {
        for &index in self.indices.iter().filter(|&(&number, _)| knew(number)).map(|(_, index)| index) {
            let departures = &mut self.seen[index].departures;
            departures.resize(departures.len().max(round as usize), 0);
            departures[round as usize - 1] += 1;
            lost(index);
        }
    }

    /// Starts the next broadcast: new updates with the same origins, and all counts at zero.
    pub(crate) fn begin_again(&mut self, nodes: usize) {
        self.control = 0;
        self.timings = Timings::new(self.seen.len());
        self.indices = self.indices.drain().map(|(number, index)| (Slot(number.0 + nodes as u64), index)).collect();
        self.seen.iter_mut().for_each(|seen| *seen = EpidemicTrial { parts: seen.parts, ..EpidemicTrial::default() });
    }

    /// Returns whether each update is known by all nodes that are up, or by none while no update is under way.
    pub(crate) fn are_settled(&self, alive: u64, is_under_way: bool) -> bool {
        self.seen.iter().map(EpidemicTrial::reached).all(|reached| reached == alive || (reached == 0 && !is_under_way))
    }

    /// Returns the counts of all updates, and the contacts of these nodes.
    pub(crate) fn trial(&self, nodes: &[Node], members: &Members) -> EpidemicTrial {
        let contacts = nodes.iter().map(Node::contacts).sum();
        let trials = self.seen.iter().map(|seen| EpidemicTrial { contacts, control: self.control, ..seen.clone() });
        EpidemicTrial { digests: self.digests, ..members.finish(trials) }
    }
}

/// Combines the counts of two hosts, which observed different nodes.
pub fn together(one: &EpidemicTrial, other: &EpidemicTrial) -> EpidemicTrial {
    let (one, other) = if one.arrivals.len() < other.arrivals.len() { (other, one) } else { (one, other) };
    let mut sum = one.clone();
    add_each(&mut sum.arrivals, &other.arrivals);
    add_each(&mut sum.departures, &other.departures);
    sum.sent += other.sent;
    sum.contacts += other.contacts;
    sum.digests += other.digests;
    sum.newcomer_arrivals.extend(&other.newcomer_arrivals);
    sum.control += other.control;
    sum.others = one.others.iter().zip(&other.others).map(|(one, other)| together(one, other)).collect();
    sum
}
