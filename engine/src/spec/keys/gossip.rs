//! Keys of `[gossip]`.

use std::time::Duration;

use super::super::applies::Applies;
use super::super::names::{Acts, Exchange, Interest, Judging, PartnerChoice, Pulls, Rounds, Stop, Style, Toss, View};
use super::super::value::Kind;
use super::{BATCH_BYTES, HOUR, Key, count, duration, key, size};

table! {
    "gossip" {
        STYLE = key("style", Kind::Choice(Style::CHOICES), "rumor",
            "the style in which an update spreads",
            |to, value| to.point.gossip.style = value.choice(Style::named)).axis().when(Applies::Gossip);
        EXCHANGE = key("exchange", Kind::Choice(Exchange::CHOICES), "push",
            "the direction of updates in a contact",
            |to, value| to.point.gossip.exchange = value.choice(Exchange::named)).axis().when(Applies::Epidemic);
        INTEREST = key("interest", Kind::Choice(Interest::CHOICES), "feedback",
            "the events that make a node lose interest",
            |to, value| to.point.gossip.interest = value.choice(Interest::named)).axis().when(Applies::Rumor);
        STOP = key("stop", Kind::Choice(Stop::CHOICES), "counter",
            "the rule by which a node loses interest",
            |to, value| to.point.gossip.stop = value.choice(Stop::named)).axis().when(Applies::Rumor);
        K = key("k", count(1, 1000), "2",
            "useless contacts (blind: cycles) until interest is lost, for certain or on average",
            |to, value| to.point.gossip.k = value.count()).axis().when(Applies::Rumor);
        FANOUT = key("fanout", count(1, 1024), "1",
            "partners that a node chooses in a cycle; fewer than there are others",
            |to, value| to.point.gossip.fanout = value.count()).axis().when(Applies::Partners);
        PARTNERS = key("partners", Kind::Choice(PartnerChoice::CHOICES), "uniform",
            "the partners that a node chooses",
            |to, value| to.point.gossip.partners = value.choice(PartnerChoice::named)).axis().when(Applies::Partners);
        EXPONENT = key("exponent", Kind::Number { min: 0.0, max: 100.0 }, "2.0",
            "a: how fast the probability falls with the distance d, as d^-a",
            |to, value| to.point.gossip.exponent = value.number()).axis().when(Applies::Spatial);
        VIEW = key("view", Kind::Choice(View::CHOICES), "full",
            "the nodes that a node may talk to",
            |to, value| to.point.gossip.view = value.choice(View::named)).axis().when(Applies::Partners);
        VIEW_SIZE = key("view_size", count(1, 64), "5",
            "nodes in the active view, which a node talks to",
            |to, value| to.point.gossip.view_size = value.count()).axis().when(Applies::PartialView);
        PASSIVE_SIZE = key("passive_size", count(1, 1024), "30",
            "nodes in the passive view, which replace lost active ones",
            |to, value| to.point.gossip.passive_size = value.count()).axis().when(Applies::PartialView);
        BROADCASTS = key("broadcasts", count(1, 1000), "10",
            "updates of a trial, one after the other, of which the last is measured",
            |to, value| to.point.gossip.broadcasts = value.count()).axis().when(Applies::Grown);
        GRAFT_TIMEOUT = key("graft_timeout", count(1, 1000), "3",
            "cycles that a node waits for an update that was announced, before it asks for it",
            |to, value| to.point.gossip.graft_timeout = value.count()).axis().when(Applies::Tree);
        ROUNDS = key("rounds", Kind::Choice(Rounds::CHOICES), "synchronous",
            "the times at which nodes take their turns",
            |to, value| to.point.gossip.rounds = value.choice(Rounds::named)).axis().when(Applies::Epidemic);
        LATENCY = key("latency", duration(Duration::ZERO, HOUR), "0s",
            "mean delay of a message; each takes up to twice as long, at random",
            |to, value| to.point.gossip.latency = value.duration()).axis().when(Applies::Delayed);
        RUMORS = key("rumors", count(1, 1024), "1",
            "updates that spread at once, and share contacts",
            |to, value| to.point.gossip.rumors = value.count()).axis().when(Applies::Epidemic);
        CRASH = key("crash", Kind::Number { min: 0.0, max: 0.9 }, "0.0",
            "share of the nodes that crash in a cycle",
            |to, value| to.point.gossip.crash = value.number()).axis().when(Applies::Lasting);
        JOIN = key("join", Kind::Number { min: 0.0, max: 0.9 }, "0.0",
            "share of the nodes that join in a cycle, as long as that many are down; they know nothing",
            |to, value| to.point.gossip.join = value.number()).axis().when(Applies::Crash);
        NEWCOMERS = key("newcomers", count(0, 100_000), "0",
            "nodes, of cluster.nodes, that are absent at first and then join, knowing nothing",
            |to, value| to.point.gossip.newcomers = value.count()).axis().when(Applies::Epidemic);
        NEWCOMERS_AFTER = key("newcomers_after", count(1, 10_000), "40",
            "cycles after which the newcomers join",
            |to, value| to.point.gossip.newcomers_after = value.count()).axis().when(Applies::Newcomers);
        ANTI_ENTROPY_EVERY = key("anti_entropy_every", count(0, 1000), "0",
            "cycles between a node's contacts of push-pull anti-entropy, which back its rumors up; 0 for none",
            |to, value| to.point.gossip.anti_entropy_every = value.count()).axis().when(Applies::Rumor);
        REDISTRIBUTE = key("redistribute", Kind::Switch, "false",
            "true if a node spreads an update as a rumor also when it has it from anti-entropy",
            |to, value| to.point.gossip.redistribute = value.switch()).axis().when(Applies::BackedUp);
        COUNT_DIGESTS = key("count_digests", Kind::Switch, "false",
            "true if traffic includes the digests of anti-entropy; false for updates alone, as in Demers et al",
            |to, value| to.point.gossip.count_digests = value.switch()).axis().when(Applies::Digests);
        CONNECTION_LIMIT = key("connection_limit", Kind::Limit { min: 1, max: 1024 }, "unlimited",
            "contacts that a node accepts in a cycle",
            |to, value| to.point.gossip.connection_limit = value.limit()).axis().when(Applies::Cycles);
        HUNT_LIMIT = key("hunt_limit", Kind::Limit { min: 0, max: 1024 }, "0",
            "other partners that a node tries when one does not accept",
            |to, value| to.point.gossip.hunt_limit = value.limit()).axis().when(Applies::Refused);
        MINIMIZE = key("minimize", Kind::Switch, "false",
            "true if only the smaller counter rises when two nodes meet that both know an update",
            |to, value| to.point.gossip.minimize = value.switch()).axis().when(Applies::Compared);
        JUDGING = key("judging", Kind::Choice(Judging::CHOICES), "snapshot",
            "the moment at which a contact counts as knowing the update",
            |to, value| to.point.gossip.judging = value.choice(Judging::named)).axis().when(Applies::Judged);
        RESET = key("reset", Kind::Switch, "true",
            "true if a useful contact sets the counter back to zero",
            |to, value| to.point.gossip.reset = value.switch()).axis().when(Applies::Counted);
        PULLS = key("pulls", Kind::Choice(Pulls::CHOICES), "together",
            "the count of several nodes that pull a known update from one node in a cycle",
            |to, value| to.point.gossip.pulls = value.choice(Pulls::named)).axis().when(Applies::Pulled);
        TOSS = key("toss", Kind::Choice(Toss::CHOICES), "after",
            "the moment at which a blind node tosses its coin",
            |to, value| to.point.gossip.toss = value.choice(Toss::named)).axis().when(Applies::Tossed);
        ACTS = key("acts", Kind::Choice(Acts::CHOICES), "next-cycle",
            "the moment from which a node spreads a new update",
            |to, value| to.point.gossip.acts = value.choice(Acts::named)).axis().when(Applies::Cycles);
        INTERVAL = key("interval", duration(Duration::from_micros(1), HOUR), "1s",
            "duration of a cycle",
            |to, value| to.point.gossip.interval = value.duration()).axis().when(Applies::Gossip);
        TRIALS = key("trials", count(1, 1_000_000), "100",
            "epidemics of each point, each with randomness of its own",
            |to, value| to.point.gossip.trials = value.count()).when(Applies::Gossip);
        GOSSIP_PAYLOAD = key("payload", size(0, BATCH_BYTES), "64B",
            "bytes of the update",
            |to, value| to.point.gossip.payload = value.size())
            .known_as("gossip_payload").axis().when(Applies::Gossip);
        GOSSIP_LOSS = key("loss", Kind::Number { min: 0.0, max: 0.99 }, "0.0",
            "share of updates sent that are lost",
            |to, value| to.point.gossip.loss = value.number()).known_as("gossip_loss").axis().when(Applies::Gossip);
    }
}
