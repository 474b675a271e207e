//! Troubles of epidemics, which every answer names.

use crate::results::doubts::{Source, Trouble, found, harm, warning};

#[rustfmt::skip]
pub(super) const TROUBLES: &[Trouble] = &[
    harm(&["residue", "residue-max", "coverage", "reached-all", "others-residue", "newcomers-told"], None, "missed nodes"),
    found("never-started", Source::Harm(Some("/epidemic/trials"))),
    warning("split_view", "the overlay was not connected, so some nodes could not be reached", "raise gossip.view_size")
        .told(""),
];
