//! Settings of gossip.

use std::time::Duration;

use quorumbench_config::spec::settings::names::names;
use quorumbench_config::spec::{Point, Rounds};
use quorumbench_protocols::gossip::{Acts, Exchange, Interest, Judging, Pulls, Stop, Toss};

use super::keys;

/// Rules by which an update spreads.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a key of the config")]
pub struct Gossip {
    /// Algorithm.
    pub style: Style,
    /// Direction in which updates travel in a contact.
    pub exchange: Exchange,
    /// Reason for which a node loses interest in a rumor.
    pub interest: Interest,
    /// Way in which a node loses interest.
    pub stop: Stop,
    /// Number of useless contacts, or cycles, after which a node loses interest; with a coin, it does so with probability
    /// 1/k after each.
    pub k: usize,
    /// Partners that a node contacts in a cycle.
    pub fanout: usize,
    /// Choice of partners among the nodes in the view.
    pub partners: PartnerChoice,
    /// Exponent a: the probability of a partner at distance d is proportional to d^-a.
    pub exponent: f64,
    /// Nodes that a node knows, and may contact.
    pub view: View,
    /// Nodes in an active view.
    pub view_size: usize,
    /// Nodes in a passive view.
    pub(crate) passive_size: usize,
    /// Updates in a trial over a tree; the last one is measured.
    pub broadcasts: usize,
    /// Cycles after which a node requests an update that was only announced to it.
    pub(crate) graft_timeout: usize,
    /// Timing of the nodes' turns.
    pub rounds: Rounds,
    /// Mean delay of a message, with asynchronous rounds.
    pub latency: Duration,
    /// Updates that spread at the same time.
    pub rumors: usize,
    /// Share of the nodes that crash in a cycle.
    pub crash: f64,
    /// Share of the nodes that join in a cycle.
    pub join: f64,
    /// Nodes that are absent at first.
    pub newcomers: usize,
    /// Cycles after which they join.
    pub(crate) newcomers_after: usize,
    /// Cycles between a node's contacts of anti-entropy beside its rumors; 0 for none.
    pub anti_entropy_every: usize,
    /// An update from such a contact becomes a rumor again.
    pub(crate) redistribute: bool,
    /// Traffic includes digests.
    pub(crate) count_digests: bool,
    /// Contacts that a node accepts in a cycle; `None` for unlimited.
    pub connection_limit: Option<usize>,
    /// Further partners that a node tries after a refusal; `None` for unlimited.
    pub hunt_limit: Option<usize>,
    /// If two nodes that both know a rumor meet, only the smaller counter rises.
    pub minimize: bool,
    /// Time at which a node decides whether its partner already knew the update.
    pub judging: Judging,
    /// A useful contact resets the counter to zero.
    pub reset: bool,
    /// Counting of several nodes that pull from one node in the same cycle and already knew the update.
    pub pulls: Pulls,
    /// Time at which a blind node tosses its coin.
    pub toss: Toss,
    /// Time at which a node begins to spread an update that it received.
    pub acts: Acts,
    /// Length of a cycle.
    pub interval: Duration,
    /// Epidemics simulated for each point.
    pub trials: usize,
    /// Size of the update in bytes.
    pub payload: usize,
    /// Share of sent updates that are lost.
    pub loss: f64,
    /// Percentages of the nodes whose times are measured, beside the usual ones.
    pub(crate) percents: Vec<f64>,
}

impl Gossip {
    /// Reads the settings of a point.
    pub fn of(point: &Point) -> Self {
        let mut gossip = Self {
            style: point.get(&keys::STYLE),
            exchange: point.get(&keys::EXCHANGE),
            interest: point.get(&keys::INTEREST),
            stop: point.get(&keys::STOP),
            k: point.get(&keys::K),
            fanout: point.get(&keys::FANOUT),
            partners: point.get(&keys::PARTNERS),
            exponent: point.get(&keys::EXPONENT),
            view: point.get(&keys::VIEW),
            view_size: point.get(&keys::VIEW_SIZE),
            passive_size: point.get(&keys::PASSIVE_SIZE),
            broadcasts: point.get(&keys::BROADCASTS),
            graft_timeout: point.get(&keys::GRAFT_TIMEOUT),
            rounds: point.get(&keys::ROUNDS),
            latency: point.get(&keys::LATENCY),
            rumors: point.get(&keys::RUMORS),
            crash: point.get(&keys::CRASH),
            join: point.get(&keys::JOIN),
            newcomers: point.get(&keys::NEWCOMERS),
            newcomers_after: point.get(&keys::NEWCOMERS_AFTER),
            anti_entropy_every: point.get(&keys::ANTI_ENTROPY_EVERY),
            redistribute: point.get(&keys::REDISTRIBUTE),
            count_digests: point.get(&keys::COUNT_DIGESTS),
            connection_limit: point.get(&keys::CONNECTION_LIMIT),
            hunt_limit: point.get(&keys::HUNT_LIMIT),
            minimize: point.get(&keys::MINIMIZE),
            judging: point.get(&keys::JUDGING),
            reset: point.get(&keys::RESET),
            pulls: point.get(&keys::PULLS),
            toss: point.get(&keys::TOSS),
            acts: point.get(&keys::ACTS),
            interval: point.get(&keys::INTERVAL),
            trials: point.get(&keys::TRIALS),
            payload: point.get(&keys::GOSSIP_PAYLOAD),
            loss: point.get(&keys::GOSSIP_LOSS),
            percents: Vec::new(),
        };
        if gossip.style.is_eager() {
            gossip.push_eagerly();
        }
        gossip
    }

    /// Returns whether nodes run anti-entropy, alone or beside rumors.
    pub(crate) fn has_digests(&self) -> bool {
        self.style == Style::AntiEntropy || self.anti_entropy_every > 0
    }

    /// Returns whether a trial lasts until its last cycle, because nodes join all the time and know nothing. Direct mail lasts as
    /// long as anti-entropy, so that the two compare.
    pub(super) fn lasts_to_the_end(&self) -> bool {
        self.join > 0.0 && (self.has_digests() || self.style == Style::DirectMail)
    }

    /// Sets the rules that follow from eager push, whose keys have no effect there.
    fn push_eagerly(&mut self) {
        self.interest = Interest::Blind;
        self.k = 1;
        // There are no rounds. Hosts look this often whether a trial is over.
        self.interval = Duration::from_millis(50);
        if self.style == Style::Mesh {
            self.view = View::Partial;
            self.fanout = self.view_size;
        }
    }

    /// Returns whether nodes know only some of the others.
    pub(crate) fn is_partial(&self) -> bool {
        self.view == View::Partial || self.style == Style::Plumtree
    }
}

names! {
    /// Algorithm by which an update spreads.
    Style {
        DirectMail = "direct-mail": "the origin sends the update to every node, once",
        AntiEntropy = "anti-entropy": "each node resolves differences with partners in every round, and never stops",
        Rumor = "rumor": "each node that gets the update spreads it, until it loses interest",
        MedianCounter = "median-counter":
            "each node calls another, and both send the update, until counters show that it is old",
        Plumtree = "plumtree": "a spanning tree of the overlay carries the update, and the other links announce it",
        EagerPush = "eager-push": "each node forwards the update at once, to fanout random nodes",
        Mesh = "mesh": "each node forwards the update at once to its peers in an overlay, as in libp2p's gossipsub",
    }
}

names! {
    /// Order in which a node's NIC sends large messages to several peers.
    SendOrder {
        Concurrent = "concurrent": "they share the NIC and arrive together, as over TCP connections",
        Sequential = "sequential": "each is sent whole before the next one begins",
    }
}

impl Style {
    /// Returns whether a node forwards an update as soon as it arrives, and only then.
    pub(crate) const fn is_eager(self) -> bool {
        matches!(self, Self::EagerPush | Self::Mesh)
    }

    /// Returns whether a node spreads an update until it loses interest, which with eager push it does at once.
    pub(crate) const fn is_rumor(self) -> bool {
        matches!(self, Self::Rumor) || self.is_eager()
    }

    /// Returns whether the config sets the number of a node's partners.
    pub(crate) const fn has_fanout(self) -> bool {
        self.chooses_partners() || matches!(self, Self::EagerPush)
    }

    /// Returns whether each node chooses partners in each of its cycles.
    pub(crate) const fn chooses_partners(self) -> bool {
        matches!(self, Self::AntiEntropy | Self::Rumor | Self::MedianCounter)
    }

    /// Returns whether the rules of a contact can be chosen (Demers et al. 1987).
    pub(crate) const fn has_contacts(self) -> bool {
        matches!(self, Self::AntiEntropy | Self::Rumor)
    }
}

names! {
    /// Choice of a partner among the nodes in the view.
    PartnerChoice {
        Uniform = "uniform": "any node, with the same probability",
        NotSender = "not-sender": "any node but the one that it got the update from",
        NotSent = "not-sent": "any node that it has not yet sent the update to, while there is one",
        NotSenderNorSent = "not-sender-nor-sent": "any node that it has neither got the update from nor sent it to",
        Ring = "ring": "on a ring, with a probability that falls with the distance",
        Grid = "grid": "on a square grid without an edge, with a probability that falls with the distance",
    }
}

impl PartnerChoice {
    /// Returns whether nodes have positions, and so distances between them.
    pub(crate) const fn is_spatial(self) -> bool {
        matches!(self, Self::Ring | Self::Grid)
    }

    /// Returns whether nodes remember where an update came from or went to.
    pub const fn remembers(self) -> bool {
        matches!(self, Self::NotSender | Self::NotSent | Self::NotSenderNorSent)
    }
}

names! {
    /// Nodes that a node knows, and may contact.
    View {
        Full = "full": "everyone",
        Partial = "partial": "a few nodes, its active view, which HyParView maintains",
    }
}
