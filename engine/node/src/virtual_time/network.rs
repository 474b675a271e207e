//! Network in virtual time: a link for each ordered pair of nodes.
//!
//! A frame takes as long as on the emulated link that a config describes ([`LinkState`]), and the faults that a seed draws
//! ([`LinkOptions`]) come on top. Faults use integers only, so that a seed means the same on every machine.

use quorumbench_protocols::{Frame, Nanos, NodeId, Prng};
use quorumbench_transports::shape::{Fate, LinkState};

use super::fault::{Injected, SimFault};

/// Behaviour of the links. Chances are in parts of 65,536.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkOptions {
    /// Minimum one-way delay.
    pub delay_min_ns: u64,
    /// Range of the uniformly distributed delays above the minimum.
    pub delay_spread_ns: u64,
    /// Chance of a much longer delay, from the tail of the distribution.
    pub tail_chance: u16,
    /// Maximum extra delay of such a frame.
    pub tail_ns: u64,
    /// Chance that a frame is lost.
    pub loss: u16,
    /// Chance that a frame arrives twice.
    pub duplication: u16,
    /// Chance that a frame may be overtaken. All others arrive in order.
    pub reordering: u16,
    /// Time to send 1024 bytes; zero for unlimited bandwidth.
    pub ns_per_kib: u64,
    /// Maximum time in the queue of a link. Frames that would wait longer are dropped.
    pub backlog_ns: u64,
}

impl LinkOptions {
    /// Returns the options of links that only delay frames.
    pub const fn calm(delay_min_ns: u64, delay_spread_ns: u64) -> Self {
        Self {
            delay_min_ns,
            delay_spread_ns,
            tail_chance: 0,
            tail_ns: 0,
            loss: 0,
            duplication: 0,
            reordering: 0,
            ns_per_kib: 0,
            backlog_ns: 0,
        }
    }
}

/// Link from one node to another.
#[derive(Debug, Default)]
struct Link {
    /// Emulation that a config describes, if any.
    emulated: Option<LinkState>,
    /// The index of the link whose emulation this one uses, if that is not its own.
    owner: Option<usize>,
    /// True if every frame is dropped, because the nodes are partitioned.
    cut: bool,
    /// True if arriving frames are held.
    clogged: bool,
    held: Vec<Frame>,
    /// Time at which the last byte so far has left.
    free_at: Nanos,
    /// Latest arrival of a frame that may not be overtaken. The next such frame arrives no earlier.
    last_arrival: Nanos,
}

/// Links between all nodes.
#[derive(Debug)]
pub struct Network {
    nodes: usize,
    /// The number of nodes, from the first one on, whose links to each other have the bandwidth of the options.
    pub narrow_nodes: usize,
    options: LinkOptions,
    /// Links by sender, then by receiver.
    links: Vec<Link>,
    prng: Prng,
    pub injected: Injected,
}

/// Arrival times of a frame and of its duplicate; [`Nanos::NEVER`] for none.
pub type Arrivals = [Nanos; 2];
const LOST: Arrivals = [Nanos::NEVER; 2];

impl Network {
    /// Creates a network whose faults are drawn from `prng`.
    pub fn new(nodes: usize, options: LinkOptions, prng: Prng) -> Self {
        let links = (0..nodes * nodes).map(|_| Link::default()).collect();
        Self { nodes, narrow_nodes: nodes, options, links, prng, injected: Injected::default() }
    }

    /// Creates a network of emulated links without faults. They are in the order of their senders, then of their receivers.
    /// Links with the same one of `owners` share its emulation, and so its bandwidth.
    pub fn emulated(nodes: usize, emulated: Vec<LinkState>, owners: &[usize]) -> Self {
        let mut network = Self::new(nodes, LinkOptions::calm(0, 0), Prng::new(0));
        network.links.iter_mut().zip(emulated).for_each(|(link, state)| link.emulated = Some(state));
        network.links.iter_mut().zip(owners).for_each(|(link, &owner)| link.owner = Some(owner));
        network
    }

    /// Sends a frame of `bytes` from one node to another. Returns its arrival times.
    pub fn send(&mut self, departs: Nanos, from: NodeId, to: NodeId, bytes: usize) -> Arrivals {
        let index = from.0 as usize * self.nodes + to.0 as usize;
        let owner = self.links[index].owner.unwrap_or(index);
        let fate =
            self.links[owner].emulated.as_mut().map_or(Fate::Arrives(departs), |state| state.pass(departs, bytes));
        let link = &mut self.links[index];
        let (mut arrives, keeps_order) = match fate {
            Fate::Arrives(at) => (at, true),
            Fate::HeldBack(at) => (at, false),
            Fate::Lost | Fate::Full => return LOST,
        };
        let (options, injected) = (&self.options, &mut self.injected);
        // A single random number decides all chances; each delay takes another.
        let draw = self.prng.next_u64();
        let chance = |at: u32, odds: u16| ((draw >> at) as u16) < odds;
        if link.cut {
            return LOST;
        }
        if chance(0, options.loss) {
            injected[SimFault::Loss] += 1;
            return LOST;
        }
        if options.ns_per_kib > 0 && (from.max(to).0 as usize) < self.narrow_nodes {
            let waits = link.free_at.saturating_since(arrives);
            injected[SimFault::Bandwidth] += u64::from(waits > 0);
            if waits > options.backlog_ns {
                return LOST;
            }
            arrives += waits + bytes as u64 * options.ns_per_kib / 1024;
            link.free_at = arrives;
        }
        let delay = |prng: &mut Prng| options.delay_min_ns + prng.below(options.delay_spread_ns + 1);
        arrives += delay(&mut self.prng);
        if chance(16, options.tail_chance) {
            injected[SimFault::Delay] += 1;
            arrives += self.prng.below(options.tail_ns + 1);
        }
        if chance(32, options.reordering) {
            injected[SimFault::Reordering] += 1;
            arrives += 3 * delay(&mut self.prng);
        } else if keeps_order {
            arrives = arrives.max(link.last_arrival);
            link.last_arrival = arrives;
        }
        if chance(48, options.duplication) {
            injected[SimFault::Duplication] += 1;
            return [arrives, arrives + 2 * delay(&mut self.prng)];
        }
        [arrives, Nanos::NEVER]
    }

    /// Sends a control frame past the queue of an emulated link that loses nothing. Returns its arrival time.
    pub fn send_control(&mut self, departs: Nanos, from: NodeId, to: NodeId, bytes: usize) -> Nanos {
        let index = from.0 as usize * self.nodes + to.0 as usize;
        let owner = self.links[index].owner.unwrap_or(index);
        match self.links[owner].emulated.as_mut().map(|state| state.pass_ahead(departs, bytes)) {
            Some(Fate::Arrives(at)) => at,
            Some(_) => Nanos::NEVER,
            None => departs,
        }
    }

    /// Takes a frame at the end of its link. Returns `None` if the link holds it, or was cut in the meantime.
    pub fn arrive(&mut self, to: NodeId, frame: Frame) -> Option<Frame> {
        let link = self.link(frame.head.from, to);
        if link.cut {
            return None;
        }
        if link.clogged {
            link.held.push(frame);
            return None;
        }
        Some(frame)
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        &mut self.links[from.0 as usize * self.nodes + to.0 as usize]
    }

    /// Cuts the link from one node to another.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.link(from, to).cut = true;
    }

    /// Restores all cut links. Clogged ones still hold their frames.
    pub fn join_all(&mut self) {
        self.links.iter_mut().for_each(|link| link.cut = false);
    }

    /// Clogs a link: it holds arriving frames.
    pub fn clog(&mut self, from: NodeId, to: NodeId) {
        self.link(from, to).clogged = true;
    }

    /// Unclogs a link, and returns the frames that it held, in order.
    pub fn unclog(&mut self, from: NodeId, to: NodeId) -> Vec<Frame> {
        let link = self.link(from, to);
        link.clogged = false;
        std::mem::take(&mut link.held)
    }

    /// Ends the faults of all links. Only their usual delay remains.
    pub fn stop_faults(&mut self) {
        self.options = LinkOptions::calm(self.options.delay_min_ns, self.options.delay_spread_ns);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorumbench_protocols::{Head, Payload};
    use quorumbench_transports::shape::LinkModel;

    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);
    const NS: Duration = Duration::from_nanos(1);

    fn frame() -> Frame {
        Frame { head: Head { from: A, ..Head::default() }, body: Payload::EMPTY }
    }

    /// Sends 1000 frames, one every 10 ns.
    fn sent(network: &mut Network) -> Vec<Arrivals> {
        (0..1000).map(|at| network.send(Nanos(at * 10), A, B, 1024)).collect()
    }

    fn arrivals(options: LinkOptions) -> (Vec<Arrivals>, Injected) {
        let mut network = Network::new(2, options, Prng::new(1));
        (sent(&mut network), network.injected)
    }

    #[test]
    fn calm_links_keep_order() {
        let (arrivals, injected) = arrivals(LinkOptions::calm(100, 1000));
        assert!(arrivals.windows(2).all(|pair| pair[0][0] <= pair[1][0] && pair[0][1] == Nanos::NEVER));
        assert!((0..).zip(&arrivals).all(|(at, arrival)| arrival[0] >= Nanos(at * 10 + 100)));
        assert_eq!(injected, Injected::default());
    }

    #[test]
    fn each_fault_does_what_it_says() {
        let calm = LinkOptions::calm(100, 1000);
        let half = 1 << 15;
        let (lossy, injected) = arrivals(LinkOptions { loss: half, ..calm.clone() });
        let lost = lossy.iter().filter(|&&arrival| arrival == LOST).count() as u64;
        assert!(lost == injected[SimFault::Loss] && (400..600).contains(&lost));
        let (twice, injected) = arrivals(LinkOptions { duplication: half, ..calm.clone() });
        assert_eq!(
            twice.iter().filter(|arrival| arrival[1] < Nanos::NEVER).count() as u64,
            injected[SimFault::Duplication]
        );
        let (shuffled, _) = arrivals(LinkOptions { reordering: half, ..calm.clone() });
        assert!(shuffled.windows(2).any(|pair| pair[0][0] > pair[1][0]));
        let (narrow, injected) = arrivals(LinkOptions { ns_per_kib: 100, backlog_ns: 1000, ..calm });
        assert!(narrow.contains(&LOST) && injected[SimFault::Bandwidth] > 0);
    }

    #[test]
    fn emulated_links_decide_when_frames_arrive() {
        let model = LinkModel { reorder: 0.5, reorder_delay: NS * 500, ..LinkModel::late(NS * 2000) };
        let mut link = LinkState::new(&model, 1);
        let mut network = Network::emulated(2, vec![link.clone(); 4], &[]);
        let expected = (0..1000).map(|at| match link.pass(Nanos(at * 10), 1024) {
            Fate::Arrives(at) | Fate::HeldBack(at) => [at, Nanos::NEVER],
            Fate::Lost | Fate::Full => LOST,
        });
        assert!(expected.eq(sent(&mut network)));
    }

    #[test]
    fn clogs_hold_and_cuts_drop() {
        let mut network = Network::new(2, LinkOptions::calm(1, 1), Prng::new(1));
        network.clog(A, B);
        assert!(network.arrive(B, frame()).is_none());
        assert_eq!(network.unclog(A, B).len(), 1);
        assert!(network.arrive(B, frame()).is_some());
        network.cut(A, B);
        assert!(network.arrive(B, frame()).is_none());
        assert_eq!(network.send(Nanos(1), A, B, 64), LOST);
        network.join_all();
        assert!(network.arrive(B, frame()).is_some());
    }
}
