//! Keys of `[swim]`.

use std::time::Duration;

use quorumbench_protocols::swim::Targets;

use crate::spec::condition::Allows::{AboveDefault, Name};
use crate::spec::condition::{Condition, when};
use crate::spec::key::{HOUR, Key, axis, count, duration, key, table};
use crate::spec::keys::PROTOCOL;
use crate::spec::{Applies, Kind, ProtocolName, Rounds};

table! {
    Key::of_trials;
    "swim" {
        /// duration of a period, in which each node pings one member; indirect pings follow after a third of it
        PERIOD = axis("period", duration(Duration::from_millis(1), HOUR), "1s").only(WITH_SWIM) => swim.period;
        /// the times at which nodes begin their periods
        CLOCKS = axis("clocks", Kind::Choice(Rounds::CHOICES), "synchronous").only(WITH_SWIM) => swim.clocks;
        /// the members that a node pings
        TARGETS = axis("targets", Kind::Choice(Targets::CHOICES), "round-robin").only(WITH_SWIM) => swim.targets;
        /// members that are asked to ping one that has not answered, if there are as many
        INDIRECT = axis("indirect", count(0, 16), "3").only(WITH_SWIM) => swim.indirect;
        /// periods in which a suspected member can refute; 0 declares it dead at once
        SUSPICION = axis("suspicion", count(0, 10_000), "15").only(WITH_SWIM) => swim.suspicion;
        /// most updates of the member list on one message
        PIGGYBACK = axis("piggyback", count(1, 128), "6").only(WITH_SWIM) => swim.piggyback;
        /// messages on which a node sends an update, in multiples of ln(nodes + 1), rounded up
        RETRANSMIT = axis("retransmit", count(1, 100), "3").only(WITH_SWIM) => swim.retransmit;
        /// nodes that crash in a trial, all at once
        CRASHES = axis("crashes", count(1, 1000), "1").only(WITH_SWIM) => swim.crashes;
        /// nodes that handle all messages late, while their timers run on time
        SLOW_NODES = axis("slow_nodes", count(0, 100_000), "0").only(WITH_SWIM) => swim.slow_nodes;
        /// mean wait of a message at a slow node; each waits up to twice as long, at random
        SLOW_BY = axis("slow_by", duration(Duration::from_micros(1), HOUR), "1s")
            .when(&SLOW_NODES, AboveDefault)
            .released_as(Applies::SlowNodes) => swim.slow_by;
        /// periods of a trial before the crash
        PERIODS_BEFORE = axis("periods_before", count(0, 100_000), "5").only(WITH_SWIM) => swim.periods_before;
        /// periods of a trial after the crash
        PERIODS_AFTER = axis("periods_after", count(2, 100_000), "45").only(WITH_SWIM) => swim.periods_after;
        /// trials of each point, each with new nodes and randomness of its own
        SWIM_TRIALS = key("trials", count(1, 100_000), "20").known_as("swim_trials").only(WITH_SWIM) => swim.trials;
    }
}

const WITH_SWIM: Condition = when(&PROTOCOL, Name(ProtocolName::Swim.name())).released_as(Applies::Swim);
