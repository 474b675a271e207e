//! The schemas in the repository match those that the program prints, and describe configs and results correctly.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, slice};

use quorumbench_cli::schema::Document;
use quorumbench_config::spec::Spec;
use serde_json::Value as Json;
use support::desk::Desk;

use crate::support;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../schemas")
}

/// With `UPDATE=1`, writes the schemas instead.
#[test]
fn the_tree_has_what_the_program_prints() {
    let desk = Desk::new("");
    for document in Document::ALL {
        let (path, name) = (folder().join(document.file_name()), document.file_name());
        let printed = desk.run(&["schema", name.trim_end_matches(".json")]).out;
        if std::env::var_os("UPDATE").is_some() {
            fs::create_dir_all(folder()).expect("a folder");
            fs::write(&path, &printed).expect("written");
        }
        let kept = fs::read_to_string(&path).unwrap_or_default();
        assert_eq!(printed, kept, "{name} is not what the program prints: run this with UPDATE=1");
    }
}

/// Adds the place of each field that a schema describes, with `*` for any index or key.
fn add_fields(schema: &Json, root: &Json, place: &str, fields: &mut BTreeSet<String>) {
    let each =
        |key: &str| schema.get(key).map_or(&[][..], |it| it.as_array().map_or(slice::from_ref(it), Vec::as_slice));
    let named = schema["$ref"].as_str().map(|name| root.pointer(&name[1..]).expect("a definition"));
    for variant in ["allOf", "anyOf", "oneOf"].into_iter().flat_map(each).chain(named) {
        add_fields(variant, root, place, fields);
    }
    for item in ["items", "additionalProperties"].into_iter().flat_map(each) {
        add_fields(item, root, &format!("{place}/*"), fields);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let place = format!("{place}/{name}");
        add_fields(field, root, &place, fields);
        fields.insert(place);
    }
}

/// The stored runs lack many optional fields, so they cannot guard those. `UPDATE=1` adds new fields to the list, and removes none.
#[test]
fn a_line_keeps_every_field_that_was_ever_stored() {
    let mut fields = BTreeSet::new();
    for document in Document::ALL.into_iter().filter(|&document| document != Document::Config) {
        let schema = document.schema();
        add_fields(&schema, &schema, document.file_name().trim_end_matches(".json"), &mut fields);
    }
    let path = support::repository::root().join("engine/tests/data/stored/fields.txt");
    let stored: BTreeSet<String> = fs::read_to_string(&path).expect("the list").lines().map(Into::into).collect();
    let lost: Vec<_> = stored.difference(&fields).collect();
    assert!(lost.is_empty(), "stored runs have {lost:#?}: keep these names, or migrate them and edit fields.txt");
    if std::env::var_os("UPDATE").is_some() {
        fs::write(path, Vec::from_iter(fields).join("\n") + "\n").expect("written");
    } else {
        assert!(fields == stored, "fields.txt lacks a new field: run this with UPDATE=1");
    }
}

/// With `UPDATE=1`, writes the pages instead.
#[test]
fn the_references_are_what_the_program_prints() {
    for name in ["keys", "metrics", "warnings"] {
        let path = folder().join(format!("../docs/reference/{name}.md"));
        let printed = Desk::new("").run(&["list", name, "--markdown"]).out;
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, &printed).expect("written");
        }
        assert!(
            fs::read_to_string(&path).is_ok_and(|kept| kept == printed),
            "{name}.md is out of date: run this with UPDATE=1"
        );
    }
}

#[test]
fn every_key_is_in_the_schema_with_what_it_means() {
    let schema = Document::Config.schema();
    for key in Spec::keys() {
        let table = if key.section.is_empty() { &schema } else { &schema["properties"][key.section] };
        let property = &table["properties"][key.name];
        let said = property["description"].as_str().unwrap_or_else(|| panic!("{key} has no description"));
        assert!(said.starts_with(key.doc), "{said}");
        assert_eq!(property["anyOf"][1]["type"] == "array", key.axis, "{key}");
    }
    assert!(schema["properties"]["faults"]["items"]["properties"]["kind"]["anyOf"][0]["enum"].is_array());
    assert!(schema["properties"]["links"]["items"]["properties"]["to"]["anyOf"].is_array());
}

/// A stored point and its schema have the same fields.
#[test]
fn lines_have_the_fields_that_their_schema_has() {
    let line = |config: &str| -> Json {
        let desk = Desk::new(config);
        let said = desk.run(&["run", "x.toml", "--quiet"]);
        assert_eq!(said.code, Some(0), "{said:?}");
        let text = fs::read_to_string(desk.only_run("results").join("points.jsonl")).expect("points");
        serde_json::from_str(text.lines().next().expect("a line")).expect("JSON")
    };
    let run = "[run]\nwarmup = '20ms'\nduration = '100ms'\n";
    let commands = "name = 'x'\n[cluster]\ntransport = 'sim'\n[load]\narrival = 'constant'\nrate = 1000\n";
    let gossip =
        "name = 'x'\n[cluster]\nprotocol = 'gossip'\ntransport = 'population'\nnodes = 50\n[gossip]\ntrials = 5\n";
    let replicas = "name = 'x'\ncluster = { protocol = 'crdt', transport = 'sim', nodes = 7 }\nreplication = { updates = 40, trials = 2 }\n";
    for (document, config) in [
        (Document::Point, format!("{commands}{run}")),
        (Document::Epidemic, gossip.into()),
        (Document::Convergence, replicas.into()),
        (Document::Detection, "name = 'x'\ncluster = { protocol = 'swim', transport = 'sim', nodes = 3 }".into()),
    ] {
        let (line, schema) = (line(&config), document.schema());
        let fields = line.as_object().expect("an object");
        let known = schema["properties"].as_object().expect("properties");
        assert!(fields.keys().all(|field| known.contains_key(field)), "{document:?}: {:?}", fields.keys());
        let required = schema["required"].as_array().expect("required fields");
        assert!(required.iter().all(|field| fields.contains_key(field.as_str().expect("a name"))), "{document:?}");
    }
}
