//! Phrases for coordinates, and for sets of points.

use std::collections::BTreeSet;

use quorumbench_harness::results::Coordinates;
use quorumbench_harness::text::joined;

use crate::analysis::lists::distinct;
use crate::analysis::points::{LED_BY, Varied, value_text};

/// Returns a text with a capital first letter, unless it begins with a percentile.
pub(super) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next().filter(|_| !letters.as_str().starts_with(|c: char| c.is_ascii_digit())) {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => text.to_owned(),
    }
}

/// Returns words such as `loss=0.01 or 0.05`.
pub(super) fn coordinate(axis: &str, values: &[impl AsRef<str>]) -> String {
    let values = joined(&values.iter().map(|value| value_text(value.as_ref())).collect::<Vec<_>>(), "or");
    format!("{}={values}", axis.replace(' ', "_"))
}

/// Returns `both`, or words such as `all 3`.
pub(super) fn all(count: usize) -> String {
    if count == 2 { "both".to_owned() } else { format!("all {count}") }
}

/// Returns ` at ` and a place, or nothing for an empty one.
pub(super) fn at(place: &str) -> String {
    if place.is_empty() { String::new() } else { format!(" at {place}") }
}

/// Returns all coordinates of a place on these axes.
pub(in crate::analysis) fn label(place: &Coordinates, axes: &[&Varied]) -> String {
    let named = axes.iter().filter(|axis| axis.name != LED_BY || axis.values.len() > 1);
    let coordinates = named.filter_map(|axis| Some(coordinate(&axis.name, &[place.get(&axis.name)?])));
    coordinates.collect::<Vec<_>>().join(", ")
}

/// Describes `some` of `all` places by the fewest axes whose values tell them from the others; `None` if no values do.
pub(in crate::analysis) fn described(some: &[&Coordinates], all: &[&Coordinates], axes: &[&Varied]) -> Option<String> {
    const MAX_VALUES: usize = 4;
    let values = |axis: &&Varied| {
        let values: BTreeSet<&String> = some.iter().map(|place| place.get(&axis.name)).collect::<Option<_>>()?;
        (values.len() <= MAX_VALUES)
            .then(|| (axis.name.clone(), distinct(axis.values.iter().filter(|value| values.contains(value)))))
    };
    let is_exact = |rules: &[(String, Vec<String>)]| {
        let obeys = |place: &&&Coordinates| {
            rules.iter().all(|(axis, values)| place.get(axis).is_some_and(|value| values.contains(value)))
        };
        all.iter().filter(obeys).count() == some.len()
    };
    let mut rules: Vec<(String, Vec<String>)> = axes.iter().filter_map(values).collect();
    for index in (0..rules.len()).rev() {
        let rule = rules.remove(index);
        if !is_exact(&rules) {
            rules.insert(index, rule);
        }
    }
    let said: Vec<String> = rules.iter().map(|(axis, values)| coordinate(axis, values)).collect();
    (is_exact(&rules) && !rules.is_empty()).then(|| said.join(" and "))
}
