//! Frames that a node could not read. Faults explain lost connections, but never these, so they have a warning of their own.

use crate::cluster::Measured;
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const MALFORMED_FRAMES: WarningKind =
    warning("malformed_frames", "a node received frames that it could not read", "run one build on all hosts")
        .raised_by(malformed_frames);

fn malformed_frames(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    let frames = malformed(measured);
    (frames > 0).then(|| format!("{frames} frames could not be read"))
}

/// Returns the frames that transports and protocols could not read.
pub(super) fn malformed(measured: &Measured) -> u64 {
    let of_protocols: u64 = measured.totals.iter().map(|stats| stats.malformed).sum();
    measured.replicas.counters.malformed + measured.clients.counters.malformed + of_protocols
}
