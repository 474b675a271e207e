//! Answer for changes of membership: their duration, the dip in throughput, and the catching up of new members.

use super::cases::{Axis, Point, sorted};
use super::words::{place, spread, time};
use crate::results::{FaultLine, PointResult};
use crate::spec::FaultName;
use crate::text::bytes_text;

/// Returns a sentence for each change and point; `None` without a change.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let faults = &cases.first()?.runs[0].faults;
    let changes = |case| (0..faults.len()).filter_map(move |index| change(case, index, axes));
    let lines: Vec<String> = sorted(cases, axes).into_iter().flat_map(changes).collect();
    (!lines.is_empty()).then_some(lines)
}

fn change(case: &Point<'_>, index: usize, axes: &[Axis]) -> Option<String> {
    let fault = case.runs[0].faults.get(index).filter(|fault| fault.at_ns.is_some())?;
    let doing = match FaultName::named(&fault.kind)? {
        FaultName::Add => "Adding",
        FaultName::Remove => "Removing",
        FaultName::Replace => "Replacing",
        _ => return None,
    };
    let way = if fault.joint { "jointly" } else { "one at a time" };
    let what = format!("{doing} members {way}{}", place(case, axes, &[]));
    let figure = |of: fn(&FaultLine) -> Option<u64>| move |run: &PointResult| Some(of(run.faults.get(index)?)? as f64);
    let took = figure(|fault| fault.change_ns);
    let Some(took_ns) = case.median(took) else { return Some(format!("{what} did not end within the run.")) };
    let dip = case.median(figure(|fault| fault.dip_percent)).map(|dip| format!(", and throughput dips by {dip:.0} %"));
    let caught_up =
        case.median(figure(|fault| fault.catch_up_ns)).zip(case.median(figure(|fault| fault.catch_up_bytes)));
    let caught_up = caught_up.map(|(ns, bytes)| format!("; catching up takes {} and {}", time(ns), bytes_text(bytes)));
    let details = dip.unwrap_or_default() + &caught_up.unwrap_or_default();
    Some(format!("{what} takes {}{}{details}.", time(took_ns), spread(&case.each(took))))
}
