//! No dependency is unused: the code of each crate names all that its manifest lists.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value as Json;

use crate::support::desk::Said;
use crate::support::repository::{code_of, is_rust, root, tracked};

#[test]
fn each_crate_uses_all_its_dependencies() {
    let files = tracked();
    // The fuzzers are a workspace of their own.
    let packages = [packages_of("Cargo.toml"), packages_of("fuzz/Cargo.toml")].concat();
    let folders: Vec<_> = packages.iter().map(folder_of).collect();
    let mut unused = Vec::new();
    for (package, folder) in packages.iter().zip(&folders) {
        let mut in_src = BTreeSet::new();
        let mut anywhere = BTreeSet::new();
        for (path, text) in files.iter().filter(|(path, _)| is_rust(path)) {
            let path = root().join(path);
            let owner = folders.iter().filter(|folder| path.starts_with(folder)).max();
            if owner != Some(folder) {
                continue;
            }
            let names = crates_named_in(text);
            if !["tests", "benches", "examples"].iter().any(|name| path.starts_with(folder.join(name))) {
                in_src.extend(names.iter().copied());
            }
            anywhere.extend(names);
        }
        for dependency in dependencies_of(package) {
            let name = dependency["rename"].as_str().or(dependency["name"].as_str()).expect("a name");
            // A benchmark's dependency can be optional only as an ordinary one.
            let is_ordinary = dependency["kind"].is_null() && dependency["optional"] == false;
            let used = if is_ordinary { &in_src } else { &anywhere };
            if !files.is_empty() && !used.contains(name.replace('-', "_").as_str()) {
                unused.push(format!("{name} in {}", folder.display()));
            }
        }
    }
    assert_eq!(unused, [""; 0], "remove these, or make those that only tests use dev-dependencies");
}

#[test]
fn each_dependency_of_the_workspace_is_one_of_a_crate() {
    let packages = packages_of("Cargo.toml");
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("a manifest");
    let table = manifest.lines().skip_while(|&line| line != "[workspace.dependencies]").skip(1);
    let rows = table.take_while(|line| !line.starts_with('[')).filter(|line| !line.starts_with('#'));
    for (name, _) in rows.filter_map(|row| row.split_once(" = ")) {
        assert!(packages.iter().flat_map(dependencies_of).any(|each| each["name"] == name), "no crate uses {name}");
    }
}

#[test]
fn only_the_start_of_a_path_names_a_crate() {
    let text = "use a::b::C;\nuse d as _;\npub use e;\nlet f = ::g::h(crate::i::j, k::$l); // n::o";
    assert_eq!(crates_named_in(text), BTreeSet::from(["a", "crate", "d", "e", "g", "k"]));
}

fn packages_of(manifest: &str) -> Vec<Json> {
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version=1", "--manifest-path", manifest];
    let said = Said::from(Command::new(env!("CARGO")).args(arguments).current_dir(root()).output().expect("cargo"));
    assert_eq!(said.code, Some(0), "{said:?}");
    let metadata: Json = serde_json::from_str(&said.out).expect("JSON");
    metadata["packages"].as_array().expect("packages").clone()
}

fn folder_of(package: &Json) -> PathBuf {
    Path::new(package["manifest_path"].as_str().expect("a path")).parent().expect("a folder").to_owned()
}

fn dependencies_of(package: &Json) -> &[Json] {
    package["dependencies"].as_array().expect("dependencies")
}

/// Returns the first names of all paths and imports. A module with the name of a crate counts as that crate.
fn crates_named_in(text: &str) -> BTreeSet<&str> {
    let is_of_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut names = BTreeSet::new();
    for line in text.lines().filter(|line| line.contains("::") || line.contains("use ")).map(code_of) {
        let paths = line.split(|letter| !is_of_name(letter) && letter != ':').filter(|path| !path.is_empty());
        let mut is_import = false;
        for path in paths {
            match path.trim_start_matches(':').split_once("::") {
                Some((first, _)) => names.extend([first]),
                None if is_import => names.extend([path]),
                None => {}
            }
            is_import = path == "use";
        }
    }
    names
}
