//! SWIM: nodes crash, and the others find out.

mod conflicts;
mod figures;
mod hosts;
mod keys;
mod member;
mod name;
mod nodes;
pub(super) mod observed;
pub mod results;
mod run;
pub(super) mod scenario;
pub mod settings;
mod tally;
pub(super) mod virtual_time;
mod warnings;

use crate::bundled::configs;
use crate::families::swim::name::SWIM_PROTOCOL;
use crate::family::Family;
use crate::spec::Trials;

use crate::trials::hosts::serve;

pub static FAMILY: Family = Family {
    protocols: &[&name::SWIM],
    results: &[&figures::DETECTIONS],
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
pub(super) const FEED_HOST: fn(&crate::spec::Point, &[quorumbench_protocols::Frame]) =
    crate::trials::hosts::feed::<hosts::FailureDetection>;
