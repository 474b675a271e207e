//! Troubles of failure detection, which every answer names.

use serde_json::Value as Json;

use crate::analysis::answer::troubles::{Found, Source, Trouble, harm, told};

pub(super) const TROUBLES: &[Trouble] =
    &[harm("false-deaths", None, "declared running nodes dead"), told(Source::Line(unknown_crashes))];

fn unknown_crashes(line: &Json) -> Option<Found> {
    let (unknown, all) = line["detection"]["unfinished"].as_f64().zip(line["detection"]["crashes"].as_f64())?;
    let text = format!("crashes that not all knew of after swim.periods_after: {unknown} of {all}");
    (unknown > 0.0).then_some(Found { size: Some(unknown / all), text })
}
