//! SWIM: nodes crash, and the others find out.

mod conflicts;
mod hosts;
mod keys;
mod member;
mod metrics;
mod name;
mod nodes;
pub mod observed;
pub mod results;
mod run;
pub mod scenario;
pub mod settings;
mod tally;
pub mod virtual_time;
mod warnings;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::Trials;
use quorumbench_harness::family::Family;

use crate::swim::name::SWIM_PROTOCOL;
use crate::trials::hosts::serve;

pub static FAMILY: Family = Family {
    protocols: &[&name::SWIM],
    results: &[&metrics::DETECTIONS],
    warning_kinds: warnings::WARNING_KINDS,
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    runner: |point| (point.cluster.protocol == SWIM_PROTOCOL).then_some(&run::FailureDetection),
    trials: Some(Trials {
        count: &keys::SWIM_TRIALS,
        estimate: conflicts::estimate,
        faults: "its faults are `swim.crashes`, `swim.slow_nodes` and `swim.split_nodes`",
    }),
    configs: &[("failure detection", configs!("swim" "swim-false-alarms" "swim-real" "swim-split" "serf" "tune-swim"))],
    ..Family::EMPTY
};

pub(super) const SERVE_HOST: crate::trials::hosts::ServeHost = serve::<hosts::FailureDetection>;
#[cfg(feature = "fuzzing")]
pub const FEED_HOST: fn(&quorumbench_config::spec::Point, &[quorumbench_protocols::Frame]) =
    crate::trials::hosts::feed::<hosts::FailureDetection>;
