//! Keys of `[swim]`.

use std::time::Duration;

use quorumbench_protocols::swim::Targets;

use crate::spec::applies::Applies;
use crate::spec::key::{HOUR, Key, axis, count, duration, key, table};
use crate::spec::names::Rounds;
use crate::spec::value::Kind;

table! {
    "swim" {
        /// duration of a period, in which each node pings one member; indirect pings follow after a third of it
        PERIOD = axis("period", duration(Duration::from_millis(1), HOUR), "1s").when(Applies::Swim) => swim.period;
        /// the times at which nodes begin their periods
        CLOCKS = axis("clocks", Kind::Choice(Rounds::CHOICES), "synchronous").when(Applies::Swim) => swim.clocks;
        /// the members that a node pings
        TARGETS = axis("targets", Kind::Choice(Targets::CHOICES), "round-robin").when(Applies::Swim) => swim.targets;
        /// members that are asked to ping one that has not answered, if there are as many
        INDIRECT = axis("indirect", count(0, 16), "3").when(Applies::Swim) => swim.indirect;
        /// periods in which a suspected member can refute; 0 declares it dead at once
        SUSPICION = axis("suspicion", count(0, 10_000), "15").when(Applies::Swim) => swim.suspicion;
        /// most updates of the member list on one message
        PIGGYBACK = axis("piggyback", count(1, 128), "6").when(Applies::Swim) => swim.piggyback;
        /// messages on which a node sends an update, in multiples of ln(nodes + 1), rounded up
        RETRANSMIT = axis("retransmit", count(1, 100), "3").when(Applies::Swim) => swim.retransmit;
        /// nodes that crash in a trial, all at once
        CRASHES = axis("crashes", count(1, 1000), "1").when(Applies::Swim) => swim.crashes;
        /// nodes that handle all messages late, while their timers run on time
        SLOW_NODES = axis("slow_nodes", count(0, 100_000), "0").when(Applies::Swim) => swim.slow_nodes;
        /// mean wait of a message at a slow node; each waits up to twice as long, at random
        SLOW_BY = axis("slow_by", duration(Duration::from_micros(1), HOUR), "1s")
            .when(Applies::SlowNodes) => swim.slow_by;
        /// periods of a trial before the crash
        PERIODS_BEFORE = axis("periods_before", count(0, 100_000), "5").when(Applies::Swim) => swim.periods_before;
        /// periods of a trial after the crash
        PERIODS_AFTER = axis("periods_after", count(2, 100_000), "45").when(Applies::Swim) => swim.periods_after;
        /// trials of each point, each with new nodes and randomness of its own
        SWIM_TRIALS = key("trials", count(1, 100_000), "20").known_as("swim_trials").when(Applies::Swim) => swim.trials;
    }
}
