//! The values of a point's keys that have no field, such as those of the families.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::spec::keys::built_in;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{FromValue, Value};
use crate::spec::settings::point::Point;

impl Point {
    /// Returns the value of a key that has no field. It is a search by name, so a loop reads it beforehand.
    pub fn get<T: FromValue>(&self, key: &Key) -> T {
        assert!(key.is_of_family, "{key} is read from its field");
        let own = self.family_values.iter().find(|(coordinate, _)| coordinate == key.coordinate);
        own.map_or_else(|| &DEFAULTS[key.coordinate], |(_, value)| value).get()
    }

    /// Returns whether the config leaves a key at `auto`. The key is an axis, or has no field.
    pub fn is_auto(&self, key: &Key) -> bool {
        if key.axis {
            return self.coordinate(key) == Some(&Value::Auto);
        }
        key.start.is_some() && self.family_values.iter().all(|(coordinate, _)| coordinate != key.coordinate)
    }

    /// Sets the value that `get` returns for a key. The point's coordinates stay as they are.
    pub fn set(&mut self, key: &Key, value: Value) {
        assert!(key.is_of_family, "{key} is set in its field");
        self.family_values.retain(|(coordinate, _)| coordinate != key.coordinate);
        self.family_values.push((key.coordinate.into(), value));
    }
}

/// The default of each key without a field, by its coordinate.
static DEFAULTS: LazyLock<BTreeMap<&str, Value>> = LazyLock::new(|| {
    let mut defaults = BTreeMap::new();
    for key in built_in().into_iter().filter(|key| key.is_of_family) {
        defaults.insert(key.coordinate, key.start_value().expect("a family's key has a default"));
    }
    defaults
});
