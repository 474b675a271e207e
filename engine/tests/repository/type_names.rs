//! A public type's name means one thing in its crate.

use std::collections::BTreeMap;

use crate::support::repository::{code_of, is_rust, tracked};

/// Crates with the names that several of their types need, because each protocol's paper uses them.
const SHARED: [(&str, &[&str]); 1] = [("protocols", &["Accept", "Chunk", "Message", "Promise", "Role"])];

/// Returns the names of the public structs, enums and traits in `source`, with the enums that `names!` declares.
fn public_types(source: &str) -> Vec<&str> {
    let mut names = Vec::new();
    let mut previous = "";
    for line in source.lines().map(str::trim).filter(|line| !line.starts_with(['/', '#'])) {
        let declared = ["pub struct ", "pub enum ", "pub trait "].iter().find_map(|start| line.strip_prefix(start));
        let declared = declared
            .or_else(|| (previous.ends_with("names! {") && !previous.starts_with("macro_rules!")).then_some(line));
        let name = declared.and_then(|rest| rest.split(|letter: char| !letter.is_alphanumeric()).next());
        names.extend(name.filter(|name| !name.is_empty()));
        previous = line;
    }
    names
}

#[test]
fn public_types_are_found_in_items_and_in_macros() {
    let source = "pub struct A<T>(T);\npub(crate) enum B {}\n/// pub enum C {}\npub use A as D;\n\
                  names! {\n    /// An enum.\n    E {\n        F = \"f\": \"a variant\",\n    }\n}\n\
                  pub enum $name {}\npub trait G: Sized {}\n";
    assert_eq!(public_types(source), ["A", "E", "G"]);
}

#[test]
fn no_two_public_types_of_a_crate_share_a_name() {
    let files = tracked();
    // The engine's names include those that it exports from the crates below it.
    let is_exported = |package: &str, name: &str| {
        let api = package.replace("engine/", "engine/src/api/") + ".rs";
        let lists = files.iter().filter(|(path, _)| *path == api).flat_map(|(_, text)| text.lines().map(code_of));
        lists.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric())).any(|word| word == name)
    };
    let mut places: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for (path, source) in files.iter().filter(|(path, _)| is_rust(path)) {
        let Some((package, file)) = path.split_once("/src/") else { continue };
        for name in public_types(source) {
            places.entry((package, name)).or_default().push(file);
            if is_exported(package, name) {
                places.entry(("engine", name)).or_default().push(path);
            }
        }
    }
    places.retain(|(package, name), files| {
        files.len() > 1 && !SHARED.iter().any(|(owner, names)| owner == package && names.contains(name))
    });
    assert!(places.is_empty(), "give these types names of their own, and keep released names as aliases: {places:#?}");
}
