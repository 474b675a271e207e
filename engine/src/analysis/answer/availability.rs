//! Answer for clients with a time limit: the share of commands that were answered within it.

use super::cases::{Axis, Point, sorted};
use super::words::{place, some_of};
use crate::text::nines_text;

/// The coordinate of `load.timeout`.
pub(super) const AXIS: &str = "client_timeout";

/// Returns the sentence; `None` if no client has a limit.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<String> {
    let cases = sorted(cases, axes).into_iter();
    let shares: Vec<_> = cases.filter_map(|case| Some((case, case.median(|run| run.availability)?))).collect();
    let (first, _) = shares.first()?;
    let varies = axes.iter().any(|axis| axis.name == AXIS);
    let limit = if varies { "before clients gave up".into() } else { format!("within {}", first.at(AXIS)) };
    let shares = shares.iter().map(|(case, share)| format!("{}{}", nines_text(*share), place(case, axes, &[])));
    Some(format!("Commands answered {limit}, over the whole run: {}.", some_of(shares.collect())))
}
