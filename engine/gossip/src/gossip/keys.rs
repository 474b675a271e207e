//! Keys of `[gossip]`.

use std::time::Duration;

use quorumbench_config::spec::keys::condition::Allows::{AboveDefault, Name, Names, Numbers, Switch};
use quorumbench_config::spec::keys::condition::{Condition, when};
use quorumbench_config::spec::keys::conditions::WITH_VIRTUAL_TIME;
use quorumbench_config::spec::keys::key::{BATCH_BYTES, HOUR, Key, MINUTE, axis, count, duration, key, size, table};
use quorumbench_config::spec::keys::{NIC, PROTOCOL, STREAM, TRANSPORT};
use quorumbench_config::spec::settings::names::transport_named;
use quorumbench_config::spec::{Kind, Rounds};
use quorumbench_protocols::gossip::{Acts, Exchange, Interest, Judging, Pulls, Stop, Toss};

use super::settings::{PartnerChoice, SendOrder, Style, View};
use crate::gossip::name::GOSSIP_PROTOCOL;

table! {
    Key::of_trials;
    "gossip" {
        /// the style in which an update spreads
        STYLE = axis("style", Kind::Choice(Style::CHOICES), "rumor").only(WITH_GOSSIP);
        /// the direction of updates in a contact
        EXCHANGE = axis("exchange", Kind::Choice(Exchange::CHOICES), "push").only(WITH_CONTACTS);
        /// the events that make a node lose interest
        INTEREST = axis("interest", Kind::Choice(Interest::CHOICES), "feedback")
            .only(WITH_RUMORS);
        /// the rule by which a node loses interest
        STOP = axis("stop", Kind::Choice(Stop::CHOICES), "counter").only(WITH_RUMORS);
        /// useless contacts (blind: cycles) until interest is lost, for certain or on average
        K = axis("k", count(1, 1000), "2").only(WITH_RUMORS);
        /// partners that a node chooses in a cycle, or with eager-push for each update; fewer than there are others
        FANOUT = axis("fanout", count(1, 1024), "1").only(WITH_FANOUT);
        /// the partners that a node chooses
        PARTNERS = axis("partners", Kind::Choice(PartnerChoice::CHOICES), "uniform")
            .only(WITH_PARTNERS);
        /// the exponent a: a partner at distance d is chosen with a probability proportional to d^-a
        EXPONENT = axis("exponent", Kind::Number { min: 0.0, max: 100.0 }, "2.0")
            .when(&PARTNERS, Names(|name| PartnerChoice::named(name).is_some_and(PartnerChoice::is_spatial)));
        /// the nodes that a node may talk to
        VIEW = axis("view", Kind::Choice(View::CHOICES), "full").only(WITH_FANOUT);
        /// nodes in the active view, which a node talks to: the degree of a mesh
        VIEW_SIZE = axis("view_size", count(1, 64), "5").only(WITH_VIEWS);
        /// nodes in the passive view, which replace lost active ones
        PASSIVE_SIZE = axis("passive_size", count(1, 1024), "30").only(WITH_VIEWS);
        /// updates of a trial, one after the other, of which the last is measured
        BROADCASTS = axis("broadcasts", count(1, 1000), "10").given().only(WITH_GROWN_TREE);
        /// cycles that a node waits for an update that was announced, before it asks for it
        GRAFT_TIMEOUT = axis("graft_timeout", count(1, 1000), "3").only(WITH_TREE);
        /// the times at which nodes take their turns
        ROUNDS = axis("rounds", Kind::Choice(Rounds::CHOICES), "synchronous").given().only(WITH_CONTACTS);
        /// mean delay of a message; each takes up to twice as long, at random
        LATENCY = axis("latency", duration(Duration::ZERO, HOUR), "0s").given().only(WITH_DELAYS);
        /// updates that spread at once, and share contacts
        RUMORS = axis("rumors", count(1, 1024), "1").given().only(WITH_SEVERAL_UPDATES);
        /// share of the nodes that crash in a cycle
        CRASH = axis("crash", Kind::Number { min: 0.0, max: 0.9 }, "0.0").given()
            .only(WITH_GOSSIP);
        /// share of the nodes that join in a cycle, as long as that many are down; they know nothing
        JOIN = axis("join", Kind::Number { min: 0.0, max: 0.9 }, "0.0").given().when(&CRASH, AboveDefault);
        /// nodes, of cluster.nodes, that are absent at first and then join, knowing nothing
        NEWCOMERS = axis("newcomers", count(0, 100_000), "0").given()
            .when(&STYLE, Names(|name| Style::named(name).is_some_and(|style| style.has_contacts() || style == Style::DirectMail)));
        /// cycles after which the newcomers join
        NEWCOMERS_AFTER = axis("newcomers_after", count(1, 10_000), "40").given()
            .when(&NEWCOMERS, AboveDefault);
        /// cycles between a node's contacts of push-pull anti-entropy, which back its rumors up; 0 for none
        ANTI_ENTROPY_EVERY = axis("anti_entropy_every", count(0, 1000), "0")
            .only(WITH_RUMORS);
        /// true if a node spreads an update as a rumor also when it has it from anti-entropy
        REDISTRIBUTE = axis("redistribute", Kind::Switch, "false").when(&ANTI_ENTROPY_EVERY, AboveDefault);
        /// true if traffic includes the digests of anti-entropy; false for updates alone, as in Demers et al
        COUNT_DIGESTS = axis("count_digests", Kind::Switch, "false").given().only(WITH_DIGESTS);
        /// contacts that a node accepts in a cycle
        CONNECTION_LIMIT = axis("connection_limit", Kind::Limit { min: 1, max: 1024 }, "unlimited")
            .only(WITH_CYCLES);
        /// other partners that a node tries when one does not accept
        HUNT_LIMIT = axis("hunt_limit", Kind::Limit { min: 0, max: 1024 }, "0")
            .only(WITH_REFUSALS);
        /// true if only the smaller counter rises when two nodes meet that both know an update
        MINIMIZE = axis("minimize", Kind::Switch, "false").only(WITH_COMPARED_COUNTERS);
        /// the moment at which a contact counts as knowing the update
        JUDGING = axis("judging", Kind::Choice(Judging::CHOICES), "snapshot").only(WITH_JUDGING);
        /// true if a useful contact sets the counter back to zero
        RESET = axis("reset", Kind::Switch, "true").only(WITH_COUNTERS);
        /// how a node counts several useless pulls in one cycle
        PULLS = axis("pulls", Kind::Choice(Pulls::CHOICES), "together").only(WITH_PULLS);
        /// the moment at which a blind node tosses its coin
        TOSS = axis("toss", Kind::Choice(Toss::CHOICES), "after").only(WITH_COINS);
        /// the moment from which a node spreads a new update
        ACTS = axis("acts", Kind::Choice(Acts::CHOICES), "next-cycle").only(WITH_CYCLES);
        /// duration of a cycle
        INTERVAL = axis("interval", duration(Duration::from_micros(1), HOUR), "1s")
            .when(&STYLE, Names(|name| !is_eager(name)));
        /// epidemics of each point, each with randomness of its own; an SLO on a share adds more
        TRIALS = key("trials", count(1, 1_000_000), "100").given().instrument().when(&STREAM, Switch(false));
        /// bytes of the update
        GOSSIP_PAYLOAD = axis("payload", size(0, BATCH_BYTES), "64B").given().known_as("gossip_payload")
            .only(WITH_GOSSIP);
        /// share of updates sent that are lost
        GOSSIP_LOSS = axis("loss", Kind::Number { min: 0.0, max: 0.99 }, "0.0").given().known_as("gossip_loss")
            .only(WITH_GOSSIP);
        /// updates per second, over all nodes, for which the metric node-bandwidth is calculated
        UPDATE_RATE = axis("updates_per_second", Kind::Number { min: 0.0, max: 1e9 }, "1.0").given().when(&STREAM, Switch(false));
        /// the order in which a node sends messages of more than ten packets to several peers
        SEND_ORDER = axis("send_order", Kind::Choice(SendOrder::CHOICES), "concurrent").only(WITH_NIC);
        /// true if a node tells its peers when it has an update, so that they skip their copies, as in gossipsub v1.2
        IDONTWANT = axis("idontwant", Kind::Switch, "false").when(&STYLE, Name(Style::Mesh.name()));
        /// simulated CPU time that a node takes to send or to receive a message, however many updates it carries
        MESSAGE_CPU = axis("message_cpu", duration(Duration::ZERO, MINUTE), "0s").given().only(WITH_SIMULATED_CPU);
        /// most bytes that a node sends to a partner in a cycle, as memberlist's UDPBufferSize; other updates wait
        MAX_MESSAGE = axis("max_message", Kind::SizeOrOff { min: 1, max: BATCH_BYTES }, "off").when(&STYLE, Name(Style::Rumor.name()));
        /// random nodes that the origin sends to, as with gossipsub's flood publishing; 0 to forward like any other node
        ORIGIN_FANOUT = axis("origin_fanout", count(0, 1024), "0").when(&STYLE, Names(is_eager));
        /// time that the origin takes to sign an update, before it sends it
        SIGNING = axis("signing", duration(Duration::ZERO, MINUTE), "0s").given().when(&STYLE, Names(is_eager));
        /// time that a node takes to validate a new update, one at a time, before it delivers and forwards it
        VALIDATION = axis("validation", duration(Duration::ZERO, MINUTE), "0s").given().when(&STYLE, Names(is_eager));
    }
}

fn is_eager(style: &str) -> bool {
    Style::named(style).is_some_and(Style::is_eager)
}

const WITH_GOSSIP: Condition = when(&PROTOCOL, Name(GOSSIP_PROTOCOL.name()));
const WITH_NIC: Condition = when(&NIC, AboveDefault).within(&WITH_GOSSIP);
const WITH_SIMULATED_CPU: Condition =
    when(&STYLE, Names(is_eager)).or(&STREAM, Switch(true)).within(&WITH_VIRTUAL_TIME);
const WITH_SIMULATED_TRIALS: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(|each| !each.is_real())));
const WITH_CONTACTS: Condition = when(&STYLE, Names(|name| Style::named(name).is_some_and(Style::has_contacts)));
const WITH_PARTNERS: Condition = when(&STYLE, Names(|name| Style::named(name).is_some_and(Style::chooses_partners)));
const WITH_FANOUT: Condition = when(&STYLE, Names(|name| Style::named(name).is_some_and(Style::has_fanout)));
const WITH_SEVERAL_UPDATES: Condition =
    when(&STYLE, Names(|name| Style::named(name).is_some_and(|style| style.has_contacts() || style.is_eager())));
const WITH_RUMORS: Condition = when(&STYLE, Name(Style::Rumor.name()));
const WITH_TREE: Condition = when(&STYLE, Name(Style::Plumtree.name()));
const WITH_GROWN_TREE: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(|each| !each.is_real()))).within(&WITH_TREE);
const WITH_CYCLES: Condition = when(&ROUNDS, Name(Rounds::Synchronous.name()));
const WITH_DELAYS: Condition = when(&ROUNDS, Name(Rounds::Asynchronous.name())).within(&WITH_SIMULATED_TRIALS);
const WITH_VIEWS: Condition = when(&VIEW, Name(View::Partial.name()))
    .or(&STYLE, Names(|name| [Style::Plumtree.name(), Style::Mesh.name()].contains(&name)));
const WITH_DIGESTS: Condition = when(&STYLE, Name(Style::AntiEntropy.name())).or(&ANTI_ENTROPY_EVERY, AboveDefault);
const WITH_FEEDBACK: Condition = when(&INTEREST, Name(Interest::Feedback.name()));
const WITH_PULLS: Condition =
    when(&EXCHANGE, Names(|name| Exchange::named(name).is_some_and(Exchange::pulls))).within(&WITH_FEEDBACK);
const WITH_COUNTERS: Condition = when(&STOP, Name(Stop::Counter.name())).within(&WITH_FEEDBACK);
const WITH_COMPARED_COUNTERS: Condition = when(&EXCHANGE, Name(Exchange::PushPull.name())).within(&WITH_COUNTERS);
const WITH_BLIND_RUMORS: Condition = when(&INTEREST, Name(Interest::Blind.name()));
const WITH_COINS: Condition = when(&STOP, Name(Stop::Coin.name())).within(&WITH_BLIND_RUMORS);
const WITH_REFUSALS: Condition = when(&CONNECTION_LIMIT, Numbers).within(&WITH_CYCLES);
const WITH_JUDGING: Condition = when(&INTEREST, Name(Interest::Feedback.name()))
    .or(&STYLE, Names(|name| Style::named(name).is_some_and(|style| style.has_contacts() && style != Style::Rumor)))
    .within(&WITH_CYCLES);
