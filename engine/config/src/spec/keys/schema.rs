//! The JSON Schema of a config, for editors, generated from the table of keys.

use serde_json::{Map, Value as Json, json};

use crate::sorting::InsertAll;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{AUTO, Kind};
use crate::spec::keys::{self, point_keys};
use crate::spec::metrics::Metric;
use crate::spec::parsing::document::{ALIASES, LISTS};

/// Returns a JSON Schema of a config with every key's documentation, default and allowed values. It is draft 7, which TOML
/// editors support. Rules that involve several keys are left to the program.
pub fn config_schema() -> Json {
    let mut root = table("", point_keys());
    for section in keys::sections() {
        root["properties"][section] = table(section, point_keys());
    }
    for list in LISTS {
        let tables = json!({"type": "array", "items": table(list.name, list.keys)});
        root["properties"][list.name] = with(tables, "description", list.about);
    }
    let axes = point_keys().iter().filter(|key| key.axis);
    let names: Vec<_> = axes.flat_map(|key| [key.full(), key.coordinate.to_owned()]).collect();
    let tuned = json!({"type": "array", "minItems": 1, "items": {"enum": names}});
    root["properties"]["tune"] = with(tuned, "description", keys::TUNE.doc);
    let mut metrics: Vec<&str> = Metric::all().map(|metric| metric.name).collect();
    metrics.extend(Metric::all().filter(|metric| metric.label() != metric.name).map(Metric::label));
    let pattern = "@|^(count|per-command)[.]|(^|-)p[0-9]{1,2}([.][0-9]+)?$";
    let metrics = json!({"anyOf": [{"enum": metrics}, {"type": "string", "pattern": pattern}]});
    let text = json!({"type": "string"});
    for (key, item) in
        [(&keys::METRICS, metrics), (&keys::BY, text.clone()), (&keys::REFERENCE, text.clone()), (&keys::SLO, text)]
    {
        let list = json!({"anyOf": [item, {"type": "array", "items": item}]});
        root["properties"][key.section]["properties"][key.name] = with(list, "description", key.doc);
    }
    for (section, alias, own) in ALIASES {
        let properties = &mut root["properties"][section]["properties"];
        properties[alias] = properties[own].clone();
    }
    root["$schema"] = json!("http://json-schema.org/draft-07/schema#");
    root["title"] = json!("an experiment of quorumbench");
    root
}

/// The schema of a section.
fn table(section: &str, keys: &[&Key]) -> Json {
    let own = || keys.iter().filter(|key| key.section == section);
    let properties: Map<String, Json> = own().map(|key| (key.name.to_owned(), property(key))).insert_all();
    let required: Vec<&str> = own().filter(|key| key.default.is_none()).map(|key| key.name).collect();
    json!({"type": "object", "additionalProperties": false, "properties": properties, "required": required})
}

fn property(key: &Key) -> Json {
    let ids = json!({"type": "array", "minItems": 1, "items": {"type": "integer", "minimum": 0}});
    let several = json!({"anyOf": [scalar(key.values()), {"type": "string"}, ids]});
    let scalar = if key.takes_several_nodes() { several } else { scalar(key.values()) };
    let scalar = if key.takes_words || key.kind == Kind::Places {
        json!({"type": ["string", "array"], "items": scalar})
    } else {
        scalar
    };
    let alone = if key.takes_auto { json!({"anyOf": [{"const": AUTO}, scalar]}) } else { scalar.clone() };
    let items = if key.lists_auto { alone.clone() } else { scalar };
    let values =
        if key.axis { json!({"anyOf": [alone, {"type": "array", "minItems": 1, "items": items}]}) } else { alone };
    let list = if key.takes_words { "a list of lists" } else { "a list" };
    let about = if key.axis { format!("{}; {list} makes it an axis", key.doc) } else { key.doc.to_owned() };
    let property = with(values, "description", &format!("{about}. It must be {}.", key.expects()));
    let is_example = LISTS.iter().any(|list| list.name == key.section);
    match key.default.filter(|_| !is_example) {
        Some(default) => with(property, "default", default),
        None => property,
    }
}

fn with(mut schema: Json, name: &str, text: &str) -> Json {
    schema[name] = json!(text);
    schema
}

/// The schema of a single value.
fn scalar(kind: Kind) -> Json {
    let whole = |min: u64, max: u64| json!({"type": "integer", "minimum": min, "maximum": max});
    // Units have more spellings than a pattern should list.
    let amount = || json!({"type": "string", "pattern": "^([0-9.][0-9_.]* ?[A-Za-zµμ/]+ ?)+$|^0$"});
    let either = |word: &str, other: Json| json!({"anyOf": [{"const": word}, other]});
    match kind {
        Kind::Label { max } => json!({"type": "string", "pattern": "^[A-Za-z0-9._-]+$", "maxLength": max}),
        Kind::Choice(choices) => json!({"enum": choices.iter().map(|choice| choice.name).collect::<Vec<_>>()}),
        Kind::Count { min, max } => whole(min, max),
        Kind::Number { min, max } => json!({"type": "number", "minimum": min, "maximum": max}),
        // Zero needs no unit.
        Kind::Duration { .. } | Kind::Size { .. } => json!({"anyOf": [amount(), {"const": 0}]}),
        Kind::Quorum { max } => either("majority", whole(1, max)),
        Kind::Limit { min, max } => either("unlimited", whole(min, max)),
        Kind::SizeOrOff { .. } | Kind::DurationOrOff { .. } => either("off", amount()),
        Kind::Target(names) => json!({"anyOf": [{"enum": names}, {"type": "integer", "minimum": 0}]}),
        Kind::Leader => json!({"anyOf": [{"type": "string"}, {"type": "integer", "minimum": 0}]}),
        Kind::Switch => json!({"type": "boolean"}),
        Kind::Keys => json!({"type": "string", "pattern": "^(uniform|zipf|latest|hotspot|scrambled):"}),
        Kind::SyncTimes { .. } => json!({"anyOf": [{"type": ["string", "object"]}, {"const": 0}]}),
        Kind::Payloads { .. } => json!({"anyOf": [scalar(kind.plain()), {"type": "string", "pattern": "%"}]}),
        Kind::Relays => json!({"type": "string", "pattern": "^(off|chain|thrifty|regions|(tree|rotating):[0-9]+)$"}),
        Kind::Address
        | Kind::Regions
        | Kind::Folder
        | Kind::Places
        | Kind::Ycsb
        | Kind::Word
        | Kind::WordOrDuration { .. } => json!({"type": "string"}),
    }
}
