//! The stored line of a point with commands: its record, and the parts that families add.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use serde_json::{Map, Value as Json};

use super::record::PointRecord;
use crate::registry;
use crate::sorting::InsertAll;

/// A line of `points.jsonl`: one repetition of one point.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PointResult")]
pub struct PointLine<'a> {
    #[serde(flatten)]
    pub record: &'a PointRecord,
    #[serde(flatten)]
    pub parts: FamilyParts,
}

/// The parts that families add to a line, by their keys.
#[derive(Default, Serialize)]
pub struct FamilyParts(Map<String, Json>);

impl FamilyParts {
    pub fn add(&mut self, key: &str, value: Json) {
        self.0.insert(key.into(), value);
    }
}

impl JsonSchema for FamilyParts {
    fn schema_name() -> Cow<'static, str> {
        "FamilyParts".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let parts = registry::families().flat_map(|family| &family.part);
        let properties: Map<_, _> = parts.map(|part| (part.key.into(), (part.schema)(generator).into())).insert_all();
        json_schema!({ "type": "object", "properties": properties })
    }
}
