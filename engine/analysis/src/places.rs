//! Places in a sweep: the settings of one point, and the scope of a statement about several.

use std::collections::BTreeSet;
use std::fmt;

use quorumbench_config::text::joined;
use quorumbench_harness::results::{Coordinates, setting_of};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value as Json};

use super::curves::Curve;
use super::lists::{distinct, grouped, listed};
use super::points::{LED_BY, Point, Varied, setting_text};

/// A value for each of some axes, in the order of a config.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Settings<T>(pub(super) Vec<(String, T)>);

/// The settings of one point.
pub(super) type Place = Settings<String>;

/// Selects the places that have one of the listed values on each of its axes.
type Rule = Settings<Vec<String>>;

/// A subset of a run's places.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Scope {
    pub(super) count: usize,
    pub(super) of: usize,
    /// Rules that together select exactly this subset. Empty for all places, and if no few rules do.
    pub(super) at: Vec<Rule>,
    /// A rule that selects exactly the other places, if no single one selects these.
    pub(super) except: Option<Rule>,
}

impl Place {
    pub(super) fn of(at: &Coordinates, axes: &[&Varied]) -> Self {
        let named = axes.iter().filter(|axis| axis.name != LED_BY || axis.values.len() > 1);
        Self(named.filter_map(|axis| Some((axis.name.clone(), at.get(&axis.name)?.clone()))).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns words such as ` at rate=100`, or none for an empty place.
    pub(super) fn suffix(&self) -> String {
        if self.is_empty() { String::new() } else { format!(" at {self}") }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&listed(&self.0, |(axis, value)| coordinate(axis, &[value]), ", "))
    }
}

impl<T: Serialize> Serialize for Settings<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(axis, value)| (axis, value)))
    }
}

impl Scope {
    /// Describes `some` of `all` places by these axes.
    pub(super) fn of(some: &[&Coordinates], all: &[&Coordinates], axes: &[&Varied]) -> Self {
        let mut scope = Self { count: some.len(), of: all.len(), at: Vec::new(), except: None };
        if scope.is_all() {
            return scope;
        }
        scope.at.extend(rule(some, all, axes));
        if scope.at.is_empty() {
            let own: BTreeSet<_> = some.iter().collect();
            scope.except =
                rule(&all.iter().copied().filter(|place| !own.contains(place)).collect::<Vec<_>>(), all, axes);
            scope.at = rules(some, all, axes, MAX_RULES).unwrap_or_default();
        }
        scope
    }

    /// Describes one `of` several places by all its axes.
    pub(super) fn single(at: &Coordinates, of: usize, axes: &[&Varied]) -> Self {
        let rule = Place::of(at, axes).0.into_iter().map(|(axis, value)| (axis, vec![value])).collect();
        Self { count: 1, of, at: vec![Settings(rule)], except: None }
    }

    pub(super) const fn is_all(&self) -> bool {
        self.count == self.of
    }

    /// Returns true if a few words name these places.
    pub(super) fn is_named(&self) -> bool {
        self.is_all() || self.except.is_some() || (1..=MAX_NAMED).contains(&self.at.len())
    }

    /// Returns words such as ` at rate=100` or ` in 3 of 8 settings`, or none for all places.
    pub(super) fn suffix(&self) -> String {
        match (&self.at[..], &self.except) {
            _ if self.is_all() => String::new(),
            ([rule], _) => format!(" at {rule}"),
            (_, Some(rule)) => format!(" except at {rule}"),
            _ => format!(" in {} of {} settings", self.count, self.of),
        }
    }

    /// Returns the same, but lists up to `most` places in place of their number.
    pub(super) fn full_suffix(&self, most: usize) -> String {
        if (2..=most).contains(&self.at.len()) && self.except.is_none() {
            listed(&self.at, |rule| format!(" at {rule}"), " and")
        } else {
            self.suffix()
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&listed(&self.0, |(axis, values)| coordinate(axis, values), ", "))
    }
}

/// Returns up to `most` rules that together select exactly `some` of `all` places. They are divided by the first axis on which they differ.
fn rules(some: &[&Coordinates], all: &[&Coordinates], axes: &[&Varied], most: usize) -> Option<Vec<Rule>> {
    if most == 0 {
        return None;
    }
    if let Some(rule) = rule(some, all, axes) {
        return Some(vec![rule]);
    }
    let mut divisions = axes.iter().map(|axis| grouped(some.iter().copied(), |place| place.get(&axis.name)));
    let parts = divisions.find(|parts| parts.len() > 1).filter(|parts| parts.len() <= most)?;
    let mut found = Vec::new();
    for (_, part) in parts {
        found.extend(rules(&part, all, axes, most - found.len())?);
    }
    Some(found)
}

/// Returns the fewest axes whose values select exactly `some` of `all` places; `None` if no few values do.
fn rule(some: &[&Coordinates], all: &[&Coordinates], axes: &[&Varied]) -> Option<Rule> {
    let values = |axis: &&Varied| {
        let values: BTreeSet<&String> = some.iter().map(|place| place.get(&axis.name)).collect::<Option<_>>()?;
        (values.len() <= MAX_VALUES)
            .then(|| (axis.name.clone(), distinct(axis.values.iter().filter(|value| values.contains(value)))))
    };
    let is_exact = |terms: &[(String, Vec<String>)]| {
        let obeys = |place: &&&Coordinates| {
            terms.iter().all(|(axis, values)| place.get(axis).is_some_and(|value| values.contains(value)))
        };
        all.iter().filter(obeys).count() == some.len()
    };
    let mut terms: Vec<(String, Vec<String>)> = axes.iter().filter_map(values).collect();
    for index in (0..terms.len()).rev() {
        let term = terms.remove(index);
        if !is_exact(&terms) {
            terms.insert(index, term);
        }
    }
    (is_exact(&terms) && !terms.is_empty()).then_some(Settings(terms))
}

/// Names equally good places, such as `commands=16 or 128 with linger=0s`. If no few values select them, only the first is named.
pub(super) fn alternatives(places: &[&Place]) -> String {
    let first = places[0];
    let values_of = |(axis, _): &(String, String)| {
        let values = places.iter().flat_map(|place| &place.0).filter(|(own, _)| own == axis);
        (axis.clone(), distinct(values.map(|(_, value)| value)))
    };
    let rule: Rule = Settings(first.0.iter().map(values_of).collect());
    let counts = || rule.0.iter().map(|(_, values)| values.len());
    let has_same_axes = places.iter().all(|place| place.0.len() == first.0.len());
    if has_same_axes && counts().product::<usize>() == places.len() && counts().all(|count| count <= 2 * MAX_VALUES) {
        let terms: Vec<String> = rule.0.iter().map(|(axis, values)| coordinate(axis, values)).collect();
        match terms.split_first() {
            // Commas would separate both the values and the axes.
            Some((first, others @ [_, ..])) if places.len() > 1 => format!("{first} with {}", joined(others, "and")),
            _ => terms.join(", "),
        }
    } else if places.len() <= 1 + MAX_NAMED {
        format!("{first} (or {})", listed(&places[1..], ToString::to_string, "; or "))
    } else {
        format!("{first} (or one of {} other settings)", places.len() - 1)
    }
}

/// Returns words such as `loss=0.01 or 0.05`.
pub(super) fn coordinate(axis: &str, values: &[impl AsRef<str>]) -> String {
    let texts: Vec<String> = values.iter().map(|value| quoted(&setting_text(axis, value.as_ref()))).collect();
    let values = joined(&texts, "or");
    format!("{}={values}", axis_text(axis).replace(' ', "_"))
}

/// Quotes a value that has a comma, which would read as the start of the next setting.
pub(super) fn quoted(text: &str) -> String {
    if text.contains(", ") && !text.contains('"') { format!("\"{text}\"") } else { text.into() }
}

/// Returns the usual name of an axis. Results store some under another one.
pub(super) fn axis_text(axis: &str) -> &str {
    match axis {
        "letter_reorder" => "replication.reorder",
        "letter_loss" => "replication.loss",
        _ => quorumbench_config::spec::usual_name(axis),
    }
}

/// Names a curve by its values on these axes, such as `raft replicas=5`; by its protocol if it has none.
pub(super) fn curve_name(curve: &Curve<'_>, axes: &[&Varied]) -> String {
    let protocol = curve.lightest().axis("protocol");
    let word = |&axis: &&Varied| {
        if axis.name == "protocol" { protocol.to_owned() } else { Place::of(&curve.at, &[axis]).to_string() }
    };
    let words = distinct(axes.iter().map(word).filter(|word| !word.is_empty()));
    if words.is_empty() { protocol.to_owned() } else { words.join(" ") }
}

/// Returns a point's values on these axes as they are stored, be they set or chosen by the program.
pub(super) fn stored_axes(point: &Point, axes: &[&Varied]) -> Map<String, Json> {
    axes.iter().filter_map(|axis| Some((axis.name.clone(), setting_of(&point.lines[0], &axis.name)?.clone()))).collect()
}

/// Most values of one axis in a rule.
const MAX_VALUES: usize = 4;
const MAX_RULES: usize = 8;
/// Most rules that a sentence lists.
pub(super) const MAX_NAMED: usize = 3;
