//! Troubles of epidemics, which every answer names.

use crate::analysis::answer::troubles::{Source, Trouble, harm, told};

pub(super) const TROUBLES: &[Trouble] =
    &[harm("residue", None, "missed nodes"), told(Source::Warning("split_view", ""))];
