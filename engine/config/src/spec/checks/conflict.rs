//! The result of a check that refuses a combination of settings.

use crate::spec::keys::key::Key;
use crate::spec::settings::point::Point;

/// Two settings that exclude each other.
#[derive(Clone, Debug)]
pub struct Conflict {
    /// The two keys; errors point at the first.
    pub keys: [&'static Key; 2],
    pub message: String,
    pub help: String,
}

/// Refuses the first of these axes that differs from its default, because of the setting of `by` that `why` describes.
pub fn excluded(point: &Point, axes: &[&'static Key], by: &'static Key, why: &str) -> Option<Conflict> {
    let is_set = |key: &Key| point.coordinate(key).is_some_and(|value| Some(value) != key.default_value().as_ref());
    let key = axes.iter().copied().find(|key| is_set(key))?;
    Some(Conflict { keys: [key, by], message: format!("{key} with {why}"), help: "leave it out".into() })
}
