//! Keys of `[gossip]`.

use std::time::Duration;

use crate::spec::applies::Applies;
use crate::spec::key::{BATCH_BYTES, HOUR, Key, axis, count, duration, key, size, table};
use crate::spec::names::{Acts, Exchange, Interest, Judging, PartnerChoice, Pulls, Rounds, Stop, Style, Toss, View};
use crate::spec::value::Kind;

table! {
    "gossip" {
        /// the style in which an update spreads
        STYLE = axis("style", Kind::Choice(Style::CHOICES), "rumor").when(Applies::Gossip) => gossip.style;
        /// the direction of updates in a contact
        EXCHANGE = axis("exchange", Kind::Choice(Exchange::CHOICES), "push").when(Applies::Epidemic) => gossip.exchange;
        /// the events that make a node lose interest
        INTEREST = axis("interest", Kind::Choice(Interest::CHOICES), "feedback")
            .when(Applies::Rumor) => gossip.interest;
        /// the rule by which a node loses interest
        STOP = axis("stop", Kind::Choice(Stop::CHOICES), "counter").when(Applies::Rumor) => gossip.stop;
        /// useless contacts (blind: cycles) until interest is lost, for certain or on average
        K = axis("k", count(1, 1000), "2").when(Applies::Rumor) => gossip.k;
        /// partners that a node chooses in a cycle; fewer than there are others
        FANOUT = axis("fanout", count(1, 1024), "1").when(Applies::Partners) => gossip.fanout;
        /// the partners that a node chooses
        PARTNERS = axis("partners", Kind::Choice(PartnerChoice::CHOICES), "uniform")
            .when(Applies::Partners) => gossip.partners;
        /// the exponent a: a partner at distance d is chosen with a probability proportional to d^-a
        EXPONENT = axis("exponent", Kind::Number { min: 0.0, max: 100.0 }, "2.0")
            .when(Applies::Spatial) => gossip.exponent;
        /// the nodes that a node may talk to
        VIEW = axis("view", Kind::Choice(View::CHOICES), "full").when(Applies::Partners) => gossip.view;
        /// nodes in the active view, which a node talks to
        VIEW_SIZE = axis("view_size", count(1, 64), "5").when(Applies::PartialView) => gossip.view_size;
        /// nodes in the passive view, which replace lost active ones
        PASSIVE_SIZE = axis("passive_size", count(1, 1024), "30").when(Applies::PartialView) => gossip.passive_size;
        /// updates of a trial, one after the other, of which the last is measured
        BROADCASTS = axis("broadcasts", count(1, 1000), "10").when(Applies::Grown) => gossip.broadcasts;
        /// cycles that a node waits for an update that was announced, before it asks for it
        GRAFT_TIMEOUT = axis("graft_timeout", count(1, 1000), "3").when(Applies::Tree) => gossip.graft_timeout;
        /// the times at which nodes take their turns
        ROUNDS = axis("rounds", Kind::Choice(Rounds::CHOICES), "synchronous").when(Applies::Epidemic) => gossip.rounds;
        /// mean delay of a message; each takes up to twice as long, at random
        LATENCY = axis("latency", duration(Duration::ZERO, HOUR), "0s").when(Applies::Delayed) => gossip.latency;
        /// updates that spread at once, and share contacts
        RUMORS = axis("rumors", count(1, 1024), "1").when(Applies::Epidemic) => gossip.rumors;
        /// share of the nodes that crash in a cycle
        CRASH = axis("crash", Kind::Number { min: 0.0, max: 0.9 }, "0.0").when(Applies::Lasting) => gossip.crash;
        /// share of the nodes that join in a cycle, as long as that many are down; they know nothing
        JOIN = axis("join", Kind::Number { min: 0.0, max: 0.9 }, "0.0").when(Applies::Crash) => gossip.join;
        /// nodes, of cluster.nodes, that are absent at first and then join, knowing nothing
        NEWCOMERS = axis("newcomers", count(0, 100_000), "0").when(Applies::Epidemic) => gossip.newcomers;
        /// cycles after which the newcomers join
        NEWCOMERS_AFTER = axis("newcomers_after", count(1, 10_000), "40")
            .when(Applies::Newcomers) => gossip.newcomers_after;
        /// cycles between a node's contacts of push-pull anti-entropy, which back its rumors up; 0 for none
        ANTI_ENTROPY_EVERY = axis("anti_entropy_every", count(0, 1000), "0")
            .when(Applies::Rumor) => gossip.anti_entropy_every;
        /// true if a node spreads an update as a rumor also when it has it from anti-entropy
        REDISTRIBUTE = axis("redistribute", Kind::Switch, "false").when(Applies::BackedUp) => gossip.redistribute;
        /// true if traffic includes the digests of anti-entropy; false for updates alone, as in Demers et al
        COUNT_DIGESTS = axis("count_digests", Kind::Switch, "false").when(Applies::Digests) => gossip.count_digests;
        /// contacts that a node accepts in a cycle
        CONNECTION_LIMIT = axis("connection_limit", Kind::Limit { min: 1, max: 1024 }, "unlimited")
            .when(Applies::Cycles) => gossip.connection_limit;
        /// other partners that a node tries when one does not accept
        HUNT_LIMIT = axis("hunt_limit", Kind::Limit { min: 0, max: 1024 }, "0")
            .when(Applies::Refused) => gossip.hunt_limit;
        /// true if only the smaller counter rises when two nodes meet that both know an update
        MINIMIZE = axis("minimize", Kind::Switch, "false").when(Applies::Compared) => gossip.minimize;
        /// the moment at which a contact counts as knowing the update
        JUDGING = axis("judging", Kind::Choice(Judging::CHOICES), "snapshot").when(Applies::Judged) => gossip.judging;
        /// true if a useful contact sets the counter back to zero
        RESET = axis("reset", Kind::Switch, "true").when(Applies::Counted) => gossip.reset;
        /// how a node counts several useless pulls in one cycle
        PULLS = axis("pulls", Kind::Choice(Pulls::CHOICES), "together").when(Applies::Pulled) => gossip.pulls;
        /// the moment at which a blind node tosses its coin
        TOSS = axis("toss", Kind::Choice(Toss::CHOICES), "after").when(Applies::Tossed) => gossip.toss;
        /// the moment from which a node spreads a new update
        ACTS = axis("acts", Kind::Choice(Acts::CHOICES), "next-cycle").when(Applies::Cycles) => gossip.acts;
        /// duration of a cycle
        INTERVAL = axis("interval", duration(Duration::from_micros(1), HOUR), "1s")
            .when(Applies::Gossip) => gossip.interval;
        /// epidemics of each point, each with randomness of its own
        TRIALS = key("trials", count(1, 1_000_000), "100").when(Applies::Gossip) => gossip.trials;
        /// bytes of the update
        GOSSIP_PAYLOAD = axis("payload", size(0, BATCH_BYTES), "64B").known_as("gossip_payload")
            .when(Applies::Gossip) => gossip.payload;
        /// share of updates sent that are lost
        GOSSIP_LOSS = axis("loss", Kind::Number { min: 0.0, max: 0.99 }, "0.0").known_as("gossip_loss")
            .when(Applies::Gossip) => gossip.loss;
    }
}
