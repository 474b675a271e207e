//! Entries to private parsers, for the targets in `fuzz/`.

use quorumbench_analysis::history::imported;
use quorumbench_config::spec::{ExperimentKind, Point};
use quorumbench_protocols::Frame;
pub use quorumbench_systems::fuzzing::{described_session, is_connection_string, sessions};

use crate::run::external::{objects, printed};

/// Gives a replica of the point, or a host of its trials, one frame in each turn.
pub fn feed(point: &Point, frames: &[Frame]) {
    match point.cluster.protocol.experiment() {
        ExperimentKind::Commands => quorumbench_harness::cluster::feed_replica(point, frames),
        ExperimentKind::Epidemics => quorumbench_gossip::gossip::FEED_HOST(point, frames),
        ExperimentKind::Detection => quorumbench_gossip::swim::FEED_HOST(point, frames),
        ExperimentKind::Reconciliation => {}
    }
}

/// Returns whether the bytes are an editing trace.
pub fn is_trace(bytes: &[u8]) -> bool {
    quorumbench_families::editing::trace::parse(bytes).is_ok()
}

/// Returns whether the text is an output of a program that `measure` takes.
pub fn is_printed(text: &str) -> bool {
    let text = objects::without_colours(text);
    objects::find(&text).and_then(|found| printed::points(found.into_iter())).is_ok_and(|points| !points.is_empty())
}

/// Returns whether the text is a `data.js` that `history` takes.
pub fn is_history(text: &str) -> bool {
    imported::parse(text, "data.js".as_ref(), &mut Vec::new()).is_ok()
}

/// Returns whether the bytes are a slot with batches. They arrive in small pieces.
pub fn is_slot(bytes: &[u8]) -> bool {
    let slot = bytes.chunks(7).map(|piece| piece.to_vec().into()).collect();
    quorumbench_node::load::bundle::batches(&slot).count() > 0
}
