//! Gossip: an update spreads from node to node.

mod broadcast;
mod conflicts;
mod duration;
pub mod epidemic;
pub mod hosts;
pub mod keys;
mod metrics;
mod name;
mod notes;
pub mod population;
pub mod results;
mod run;
pub mod settings;
mod simulation;
mod stream;
mod warnings;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::Trials;
use quorumbench_harness::family::Family;

use crate::trials::hosts::serve;

pub static FAMILY: Family = Family {
    protocols: &[&name::GOSSIP],
    results: &[&metrics::EPIDEMICS],
    parts: &[stream::PART],
    tables: metrics::STREAM_TABLES,
    title: "Stream of gossip",
    run_notes: notes::notes,
    warning_kinds: warnings::WARNING_KINDS,
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    runner: |point| {
        if point.is_stream() {
            Some(&stream::Streams)
        } else {
            point.cluster.protocol.is_gossip().then_some(&run::Epidemics)
        }
    },
    trials: Some(Trials {
        count: &keys::TRIALS,
        estimate: |point| settings::Gossip::of(point).takes(point),
        faults: "its faults are `gossip.crash` and `gossip.loss`",
    }),
    configs: &[(
        "gossip",
        configs! {
            "tune-gossip" "gossip-demers" "gossip-fanout" "gossip-real" "gossip-far" "gossip-scale" "gossip-loss-churn"
            "gossip-latency" "gossip-broadcast-trees" "gossip-newcomers" "gossip-tradeoff" "gossip-waku" "gossip-curves"
            "gossip-blocks" "gossip-batching"
        },
    )],
    ..Family::EMPTY
};

pub(super) const SERVE_HOST: crate::trials::hosts::ServeHost = serve::<hosts::Progress>;
#[cfg(feature = "fuzzing")]
pub const FEED_HOST: fn(&quorumbench_config::spec::Point, &[quorumbench_protocols::Frame]) =
    crate::trials::hosts::feed::<hosts::Progress>;
