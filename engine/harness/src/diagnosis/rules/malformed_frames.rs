//! Frames that a node could not read. Faults explain lost connections, but never these, so they have a warning of their own.

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::diagnosis::warnings::{Warning, disturbed};

pub(crate) const MALFORMED_FRAMES: WarningKind =
    warning("malformed_frames", "a node received frames that it could not read", "run one build on all hosts")
        .raised_by(malformed_frames);

fn malformed_frames(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    let Warning::Disturbed { malformed: frames @ 1.., .. } = disturbed(&measured.outcome)? else { return None };
    Some(format!("{frames} frames could not be read"))
}
