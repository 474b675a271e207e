//! Gossip: an update spreads from node to node.

mod broadcast;
mod conflicts;
mod duration;
pub mod epidemic;
mod figures;
pub mod hosts;
pub mod keys;
mod notes;
pub mod population;
pub mod results;
mod run;
pub mod settings;
mod simulation;
mod stream;
mod warnings;

use crate::bundled::configs;
use crate::registry::{Family, ProtocolInfo, Role, Trials};
use crate::spec::ExperimentKind;
use crate::trials::hosts::serve;

pub(super) static FAMILY: Family = Family {
    protocols: &[&GOSSIP],
    results: &[&figures::EPIDEMICS],
    trade_off: Some(figures::TRADE_OFF),
    parts: &[stream::PART],
    tables: figures::STREAM_TABLES,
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
        serve_host: Some(serve::<hosts::Progress>),
        #[cfg(feature = "fuzzing")]
        feed_host: Some(crate::trials::hosts::feed::<hosts::Progress>),
    }),
    subject: "gossip",
    configs: configs! {
        "tune-gossip" "gossip-demers" "gossip-fanout" "gossip-real" "gossip-far" "gossip-scale" "gossip-loss-churn"
        "gossip-latency" "gossip-broadcast-trees" "gossip-newcomers" "gossip-tradeoff" "gossip-waku" "gossip-curves"
        "gossip-blocks" "gossip-batching"
    },
    ..Family::EMPTY
};

pub(crate) static GOSSIP: ProtocolInfo = ProtocolInfo::new(
    "gossip",
    "epidemics: an update spreads from node to node, by the rules in [gossip]",
    Role::Trials(ExperimentKind::Epidemics),
);
