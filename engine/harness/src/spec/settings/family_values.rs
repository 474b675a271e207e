//! The values of a point's keys that have no field, such as those of the families.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::spec::keys::built_in;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{FromValue, Value};
use crate::spec::parsing::scalar::scalar;
use crate::spec::settings::point::Point;

impl Point {
    /// Returns the value of a key that has no field. It is a search by name, so a loop reads it beforehand.
    pub(crate) fn get<T: FromValue>(&self, key: &Key) -> T {
        assert!(key.is_of_family, "{key} is read from its field");
        let own = self.family_values.0.iter().find(|(coordinate, _)| *coordinate == key.coordinate);
        own.map_or_else(|| &DEFAULTS[key.coordinate].1, |(_, value)| value).get()
    }

    /// Sets the value that `get` returns for a key. The point's coordinates stay as they are.
    pub fn set(&mut self, key: &Key, value: Value) {
        assert!(key.is_of_family, "{key} is set in its field");
        self.family_values.0.retain(|(coordinate, _)| *coordinate != key.coordinate);
        self.family_values.0.push((key.coordinate, value));
    }
}

/// The values that differ from their defaults, each with its key's coordinate.
///
/// They go to another process as TOML, because a [`Value`] refers to the names in this program's tables.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::spec) struct FamilyValues(Vec<(&'static str, Value)>);

impl Serialize for FamilyValues {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|(coordinate, value)| (coordinate, value.to_toml())))
    }
}

impl<'de> Deserialize<'de> for FamilyValues {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut values = Vec::new();
        for (coordinate, text) in Vec::<(String, String)>::deserialize(deserializer)? {
            let unfit = || D::Error::custom(format!("{coordinate} cannot be {text}"));
            let (key, _) = DEFAULTS.get(coordinate.as_str()).ok_or_else(unfit)?;
            values.push((key.coordinate, Value::read(&scalar(&text), key).map_err(|_| unfit())?));
        }
        Ok(Self(values))
    }
}

/// Each key without a field and its default, by its coordinate.
static DEFAULTS: LazyLock<BTreeMap<&str, (&Key, Value)>> = LazyLock::new(|| {
    let mut defaults = BTreeMap::new();
    for key in built_in().into_iter().filter(|key| key.is_of_family) {
        defaults.insert(key.coordinate, (key, key.default_value().expect("a family's key has a default")));
    }
    defaults
});
