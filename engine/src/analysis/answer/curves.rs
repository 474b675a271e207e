//! The answer to a sweep of rates: the highest that each curve holds.

use super::words::{capitalized, label};
use crate::analysis::curves::Curve;
use crate::analysis::points::{Group, value_text};
use crate::figures::Figure;
use crate::results::{Shortfall, WORLD};

/// Returns the curves that an answer tells of: none unless one has a top and a rate above it. Under faults, a rate may fail for
/// other causes than its load.
pub(super) fn told(group: &Group) -> Vec<Curve<'_>> {
    let mut curves = group.curves();
    curves.retain(|curve| curve.lightest().results[0].faults.is_empty());
    if curves.iter().any(|curve| curve.top().is_some() && curve.limit().is_some()) { curves } else { Vec::new() }
}

/// Returns words such as `raft holds 63,000 commands/s (p99 3.77 ms), and not 71,000.`
pub(super) fn sentence(group: &Group, curve: &Curve<'_>) -> String {
    let place = label(&curve.at, &group.axes_but(&[WORLD, "protocol"]));
    let place = if place.is_empty() { place } else { capitalized(&format!("at {place}, ")) };
    let name = place + curve.lightest().axis("protocol");
    let Some(top) = curve.top() else { return format!("{name} holds none of its rates.") };
    let p99 = Figure::known("p99");
    let time = p99.text(top.point().value(p99).unwrap_or(f64::NAN));
    let held = format!("{} commands/s (p99 {time})", value_text(&top.rate.to_string()));
    let limit = match curve.limit() {
        Some(Shortfall::Cluster) => {
            return format!("{name} holds {held}, and not {}.", value_text(&curve.past_top()[0].rate.to_string()));
        }
        Some(Shortfall::Generator) => "the load generator was the limit; add load.clients or hosts",
        Some(Shortfall::InFlightLimit) => "load.in_flight_limit was the limit; raise it",
        Some(Shortfall::Emulation) => "the emulated links were the limit; try network.mover \"netem\"",
        None => "no higher rate was measured",
    };
    format!("{name} holds at least {held}: {limit}.")
}
