//! Keys of `[swim]`.

use std::time::Duration;

use quorumbench_protocols::swim::Targets;

use super::super::applies::Applies;
use super::super::names::Rounds;
use super::super::value::Kind;
use super::{HOUR, Key, count, duration, key};

table! {
    "swim" {
        PERIOD = key("period", duration(Duration::from_millis(1), HOUR), "1s",
            "duration of a period, in which each node pings one member; indirect pings follow after a third of it",
            |to, value| to.point.swim.period = value.duration()).axis().when(Applies::Swim);
        CLOCKS = key("clocks", Kind::Choice(Rounds::CHOICES), "synchronous",
            "the times at which nodes begin their periods",
            |to, value| to.point.swim.clocks = value.choice(Rounds::named)).axis().when(Applies::Swim);
        TARGETS = key("targets", Kind::Choice(Targets::CHOICES), "round-robin",
            "the members that a node pings",
            |to, value| to.point.swim.targets = value.choice(Targets::named)).axis().when(Applies::Swim);
        INDIRECT = key("indirect", count(0, 16), "3",
            "members that are asked to ping one that has not answered, if there are as many",
            |to, value| to.point.swim.indirect = value.count()).axis().when(Applies::Swim);
        SUSPICION = key("suspicion", count(0, 10_000), "15",
            "periods in which a suspected member can refute; 0 declares it dead at once",
            |to, value| to.point.swim.suspicion = value.count()).axis().when(Applies::Swim);
        PIGGYBACK = key("piggyback", count(1, 128), "6",
            "most updates of the member list on one message",
            |to, value| to.point.swim.piggyback = value.count()).axis().when(Applies::Swim);
        RETRANSMIT = key("retransmit", count(1, 100), "3",
            "messages on which a node sends an update, in multiples of ln(nodes + 1), rounded up",
            |to, value| to.point.swim.retransmit = value.count()).axis().when(Applies::Swim);
        CRASHES = key("crashes", count(1, 1000), "1",
            "nodes that crash in a trial, all at once",
            |to, value| to.point.swim.crashes = value.count()).axis().when(Applies::Swim);
        SLOW_NODES = key("slow_nodes", count(0, 100_000), "0",
            "nodes that handle all messages late, while their timers run on time",
            |to, value| to.point.swim.slow_nodes = value.count()).axis().when(Applies::Swim);
        SLOW_BY = key("slow_by", duration(Duration::from_micros(1), HOUR), "1s",
            "mean wait of a message at a slow node; each waits up to twice as long, at random",
            |to, value| to.point.swim.slow_by = value.duration()).axis().when(Applies::SlowNodes);
        PERIODS_BEFORE = key("periods_before", count(0, 100_000), "5",
            "periods of a trial before the crash",
            |to, value| to.point.swim.periods_before = value.count()).axis().when(Applies::Swim);
        PERIODS_AFTER = key("periods_after", count(2, 100_000), "45",
            "periods of a trial after the crash",
            |to, value| to.point.swim.periods_after = value.count()).axis().when(Applies::Swim);
        SWIM_TRIALS = key("trials", count(1, 100_000), "20",
            "trials of each point, each with new nodes and randomness of its own",
            |to, value| to.point.swim.trials = value.count()).known_as("swim_trials").when(Applies::Swim);
    }
}
