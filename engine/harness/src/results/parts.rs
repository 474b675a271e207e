//! The optional parts of a stored line, and those that families add to a point with commands.

use std::borrow::Cow;

use quorumbench_config::installed::Installed;
use quorumbench_config::sorting::InsertAll;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value as Json};

/// The key and the schema of each part that a family adds to a line.
pub(crate) static PART_SCHEMAS: Installed<(&str, PartSchema)> = Installed::empty();

pub(crate) type PartSchema = fn(&mut SchemaGenerator) -> Schema;

/// The parts that families add to a line, by their keys.
#[derive(Debug, Default, Serialize)]
pub struct FamilyParts(Map<String, Json>);

impl FamilyParts {
    pub fn add(&mut self, key: &str, value: Json) {
        self.0.insert(key.into(), value);
    }

    /// Reads the part with this key; `None` if the line lacks it, or has it in another form.
    pub fn read<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        T::deserialize(self.0.get(key)?).ok()
    }
}

impl<'de> Deserialize<'de> for FamilyParts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut parts = Map::deserialize(deserializer)?;
        parts.retain(|key, _| PART_SCHEMAS.iter().any(|(own, _)| own == key));
        Ok(Self(parts))
    }
}

impl JsonSchema for FamilyParts {
    fn schema_name() -> Cow<'static, str> {
        "FamilyParts".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let parts = PART_SCHEMAS.iter();
        let properties: Map<_, _> = parts.map(|&(key, schema)| (key.into(), schema(generator).into())).insert_all();
        json_schema!({ "type": "object", "properties": properties })
    }
}

/// Reads a part of a line that a run can do without, so that a part that cannot be read does not hide the rest.
pub fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(deserializer: D) -> Result<T, D::Error> {
    Ok(T::deserialize(&Json::deserialize(deserializer)?).unwrap_or_default())
}
