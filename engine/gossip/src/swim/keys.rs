//! Keys of `[swim]`.

use std::time::Duration;

use quorumbench_config::spec::keys::PROTOCOL;
use quorumbench_config::spec::keys::condition::Allows::{AboveDefault, Name, Switch};
use quorumbench_config::spec::keys::condition::{Condition, when};
use quorumbench_config::spec::keys::key::{HOUR, Key, axis, count, duration, key, table};
use quorumbench_config::spec::{Kind, Rounds};
use quorumbench_protocols::swim::Targets;

use super::settings::Scaling;
use crate::swim::name::SWIM_PROTOCOL;

table! {
    Key::of_trials;
    "swim" {
        /// duration of a period, in which each node pings one member
        PERIOD = axis("period", duration(Duration::from_millis(1), HOUR), "1s").only(WITH_SWIM);
        /// the times at which nodes begin their periods
        CLOCKS = axis("clocks", Kind::Choice(Rounds::CHOICES), "synchronous").given().only(WITH_SWIM);
        /// the members that a node pings
        TARGETS = axis("targets", Kind::Choice(Targets::CHOICES), "round-robin").only(WITH_SWIM);
        /// members that are asked to ping one that has not responded, if there are that many
        INDIRECT = axis("indirect", count(0, 16), "3").only(WITH_SWIM);
        /// periods in which a suspected member can refute; 0 declares it dead at once
        SUSPICION = axis("suspicion", count(0, 10_000), "15").only(WITH_SWIM);
        /// most updates of the member list on one message
        PIGGYBACK = axis("piggyback", count(1, 128), "6").only(WITH_SWIM);
        /// messages on which a node sends an update, in multiples of the logarithm that scaling names
        RETRANSMIT = axis("retransmit", count(1, 100), "3").only(WITH_SWIM);
        /// nodes that crash in a trial, all at once
        CRASHES = axis("crashes", count(0, 1000), "1").given().only(WITH_SWIM);
        /// nodes that handle all messages late, while their timers run on time
        SLOW_NODES = axis("slow_nodes", count(0, 100_000), "0").given().only(WITH_SWIM);
        /// mean wait of a message at a slow node; each waits up to twice as long, at random
        SLOW_BY = axis("slow_by", duration(Duration::from_micros(1), HOUR), "1s").given()
            .when(&SLOW_NODES, AboveDefault);
        /// periods of a trial before the crash or the network partition
        PERIODS_BEFORE = axis("periods_before", count(0, 100_000), "5").given().instrument().only(WITH_SWIM);
        /// periods of a trial after the crash or the start of the network partition
        PERIODS_AFTER = axis("periods_after", count(2, 100_000), "45").given().instrument().only(WITH_SWIM);
        /// wait for an ack before indirect pings follow; 0s for a third of the period
        PROBE_TIMEOUT = axis("probe_timeout", duration(Duration::ZERO, HOUR), "0s").only(WITH_SWIM);
        /// the growth of suspicion, retransmit and sync_interval with the number of nodes
        SCALING = axis("scaling", Kind::Choice(Scaling::CHOICES), "paper").only(WITH_SWIM);
        /// interval at which a node sends its new updates in messages of their own; 0s for never
        GOSSIP_INTERVAL = axis("gossip_interval", duration(Duration::ZERO, HOUR), "0s").only(WITH_SWIM);
        /// members that get such a message each time
        GOSSIP_FANOUT = axis("gossip_fanout", count(1, 64), "3").when(&GOSSIP_INTERVAL, AboveDefault);
        /// true for Lifeguard: a slow node waits longer for acks, and a suspicion lasts six times as long until others confirm it
        LIFEGUARD = axis("lifeguard", Kind::Switch, "false").only(WITH_SWIM);
        /// further accusers with which a suspicion is as short as without Lifeguard
        CONFIRMATIONS = axis("confirmations", count(0, 16), "2").known_as("swim_confirmations")
            .when(&LIFEGUARD, Switch(true));
        /// true if a member that hears of its own death refutes it; otherwise it leaves
        REJOIN = axis("rejoin", Kind::Switch, "false").only(WITH_SWIM);
        /// interval at which a node exchanges its whole list with a member; 0s for never
        SYNC_INTERVAL = axis("sync_interval", duration(Duration::ZERO, HOUR), "0s").only(WITH_SWIM);
        /// interval in which the group tries such an exchange with each dead member about once; 0s for never
        RECONNECT_INTERVAL = axis("reconnect_interval", duration(Duration::ZERO, HOUR), "0s")
            .when(&REJOIN, Switch(true));
        /// nodes that a network partition cuts off from the others, at the time of the crash
        SPLIT_NODES = axis("split_nodes", count(0, 100_000), "0").given().only(WITH_SWIM);
        /// periods after which the network partition heals
        SPLIT_PERIODS = axis("split_periods", count(1, 100_000), "10").given().when(&SPLIT_NODES, AboveDefault);
        /// nodes, of cluster.nodes, that are absent at first and then join
        NEWCOMERS = axis("newcomers", count(0, 100_000), "0").given().known_as("swim_newcomers").only(WITH_SWIM);
        /// periods after the time of the crash at which they join
        NEWCOMERS_AFTER = axis("newcomers_after", count(0, 100_000), "0").given().known_as("swim_newcomers_after")
            .when(&NEWCOMERS, AboveDefault);
        /// trials of each point, each with new nodes and randomness of its own
        SWIM_TRIALS = key("trials", count(1, 100_000), "20").given().instrument().known_as("swim_trials").only(WITH_SWIM);
    }
}

const WITH_SWIM: Condition = when(&PROTOCOL, Name(SWIM_PROTOCOL.name()));
