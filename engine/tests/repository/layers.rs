//! The rules for imports between the crates, folders and files of the engine.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::repository::{code_of, root, sources};

/// Most files that may import each other, directly or through others.
const MAX_CIRCLE: usize = 5;

/// The crates of the engine, each with its folders and files, lowest layer first. Its `lib.rs` describes them.
const LAYERS: [(&str, &[&str]); 6] = [
    ("engine/node/src/", &["settings", "load", "relays", "replica", "measure", "client", "virtual_time"]),
    ("engine/config/src/", &["sorting", "text", "threading", "installed", "fault_kinds", "spec", "bundled"]),
    ("engine/machines/src/", &["host", "process", "packets", "remote"]),
    ("engine/harness/src/", &["check", "cluster", "results", "diagnosis", "runner", "family", "families"]),
    ("engine/gossip/src/", &["trials", "gossip", "swim"]),
    ("engine/cli/src/", &["progress", "run", "tune", "calibrate", "schema", "cli", "fuzzing"]),
];

/// The crates that have no layers of folders.
const FLAT: [&str; 3] = ["engine/systems/src/", "engine/families/src/", "engine/analysis/src/"];

#[test]
fn each_folder_imports_only_from_those_below() {
    for (folder, layers) in LAYERS {
        assert_layered(folder, layers);
    }
}

fn assert_layered(folder: &str, layers: &[&str]) {
    let place = |name: &str| layers.iter().position(|layer| *layer == name);
    for (path, text) in sources() {
        let Some(inside) = path.strip_prefix(folder).filter(|inside| !["lib.rs", "main.rs"].contains(inside)) else {
            continue;
        };
        let room = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs");
        let own = place(room).unwrap_or_else(|| panic!("{path}: `{room}` has no place yet: add it to LAYERS"));
        // Tests may import from higher layers.
        let text = if inside.ends_with("tests.rs") {
            ""
        } else {
            text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default()
        };
        for import in text.lines().map(code_of).flat_map(|line| line.split("crate::").skip(1)) {
            let name = import.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
            let other =
                place(name).unwrap_or_else(|| panic!("{path}: `crate::{name}` is no folder: import from its own"));
            assert!(other <= own, "{path} imports `crate::{name}`, which is above `{room}`: see LAYERS for the order");
        }
    }
}

/// The folders of `cluster/`, lowest layer first. Its `mod.rs` describes them.
const CLUSTER_LAYERS: [&str; 8] =
    ["reports", "nodes", "faults", "real", "virtual_time", "conductor", "measured", "counting"];

#[test]
fn each_folder_of_the_cluster_imports_only_from_those_below() {
    let place = |name: &str| CLUSTER_LAYERS.iter().position(|layer| *layer == name);
    for (path, text) in sources() {
        let Some(inside) = path.strip_prefix("engine/harness/src/cluster/") else { continue };
        if inside == "mod.rs" {
            continue;
        }
        let folder = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs");
        let own = place(folder).unwrap_or_else(|| panic!("{path}: add `{folder}` to CLUSTER_LAYERS"));
        let to_cluster = "super::".repeat(inside.trim_end_matches("/mod.rs").split('/').count());
        for Import { path: import, .. } in imports(&text) {
            let Some(rest) = import.strip_prefix("crate::cluster::").or(import.strip_prefix(&to_cluster)) else {
                continue;
            };
            let other = place(rest.split("::").next().unwrap_or_default());
            assert!(
                other.is_some_and(|other| other <= own),
                "{path} imports `{import}`: see CLUSTER_LAYERS for the order"
            );
        }
    }
}

#[test]
fn only_lists_name_swim_outside_its_folders() {
    let is_outside = |path: &str| path.starts_with("engine/") && !path.contains("/swim/");
    let files = sources().into_iter().filter(|(path, text)| is_outside(path) && text.to_lowercase().contains("swim"));
    let paths: Vec<_> = files.map(|(path, _)| path).collect();
    let allowed = [
        "engine/cli/src/fuzzing.rs",
        "engine/cli/src/lib.rs",
        "engine/cli/src/schema.rs",
        "engine/config/src/spec/settings/names.rs",
        "engine/gossip/src/lib.rs",
        "engine/simulator/src/checkers.rs",
        "engine/simulator/src/families/mod.rs",
        "engine/simulator/src/lib.rs",
    ];
    assert_eq!(paths, allowed, "shared code walks the list of families, and names none");
}

/// A path in the code, such as `super::keys::Key`.
struct Import {
    path: String,
    /// The name that a `use` gives it; `None` for a path elsewhere.
    name: Option<String>,
}

/// Returns the paths in a file outside its tests, with the braces of each `use` expanded.
fn imports(text: &str) -> Vec<Import> {
    let is_separator = |c: char| !c.is_alphanumeric() && !"_:".contains(c);
    let lines = text.split("mod tests {").next().unwrap_or_default().lines();
    let mut imports: Vec<Import> = Vec::new();
    let mut prefixes = Vec::new();
    let mut in_use = false;
    let mut previous = "";
    for piece in lines.flat_map(|line| code_of(line).split_inclusive(is_separator)) {
        let word = piece.trim_end_matches(is_separator);
        let path = prefixes.concat() + word;
        let is_visibility = previous == "in" && piece.ends_with(')');
        if piece.ends_with("::{") {
            prefixes.push(word);
        } else if let Some(renamed) = imports.last_mut().filter(|_| in_use && previous == "as") {
            renamed.name = Some(word.to_owned());
        } else if path.contains("::") && !["", "as"].contains(&word) && !is_visibility {
            let name = path.rsplit("::").find(|name| in_use && *name != "self").map(str::to_owned);
            imports.push(Import { path, name });
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
        in_use = (in_use || word == "use") && !piece.ends_with([';', '"']);
        previous = word;
    }
    imports
}

/// Returns the module that defines what `path` names in `module`, following re-exports other than `*`.
fn definer<'a>(modules: &'a BTreeMap<String, Vec<Import>>, mut module: &'a str, path: &str) -> &'a str {
    for name in path.split("::").filter(|name| !["", "self"].contains(name)) {
        let binds = |import: &&Import| import.name.as_deref() == Some(name) && import.path != path;
        module = if name == "crate" {
            "crate"
        } else if name == "super" {
            module.rsplit_once('/').map_or(module, |(parent, _)| parent)
        } else if let Some((child, _)) = modules.get_key_value(&format!("{module}/{name}")) {
            child
        } else if let Some(import) = modules[module].iter().find(binds) {
            definer(modules, module, &import.path)
        } else {
            break;
        };
        // Variants and methods follow a type, but no modules.
        if name.starts_with(char::is_uppercase) {
            break;
        }
    }
    module
}

#[test]
fn no_circle_of_imports_has_more_than_five_files() {
    for folder in LAYERS.map(|(folder, _)| folder).into_iter().chain(FLAT) {
        assert_small_circles(folder.trim_end_matches('/'));
    }
}

fn assert_small_circles(folder: &str) {
    let mut files = BTreeMap::new();
    let mut modules = BTreeMap::new();
    for (path, text) in sources() {
        let Some(inside) = path.strip_prefix(folder).filter(|inside| !inside.contains("/tests")) else {
            continue;
        };
        let module = format!("crate{}", inside.replace("/mod.rs", "").replace("/lib.rs", "").replace(".rs", ""));
        modules.insert(module.clone(), imports(&text));
        files.insert(module, path);
    }
    let mut reached: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (module, imports) in &modules {
        reached.insert(module, imports.iter().map(|import| definer(&modules, module, &import.path)).collect());
    }
    // Warshall's transitive closure.
    for via in modules.keys().map(String::as_str) {
        let further = reached[via].clone();
        for others in reached.values_mut().filter(|others| others.contains(via)) {
            others.extend(&further);
        }
    }
    let mut circles: BTreeSet<Vec<&String>> = BTreeSet::new();
    for (module, others) in &reached {
        let circle = others.iter().filter(|&other| reached[other].contains(module));
        circles.insert(circle.map(|&other| &files[other]).collect());
    }
    circles.retain(|circle| circle.len() > MAX_CIRCLE);
    assert!(circles.is_empty(), "these files import each other; move what they share below them: {circles:#?}");
}

/// Returns the names under `[dependencies]`, including those of a single platform. Optional dependencies are left out.
fn dependencies(package: &str) -> Vec<String> {
    let text = std::fs::read_to_string(root().join(package).join("Cargo.toml")).expect("a manifest");
    let mut inside = false;
    let mut names = Vec::new();
    for line in text.lines() {
        if let Some(section) = line.strip_prefix('[') {
            let section = section.trim_end_matches(']');
            assert!(
                !section.contains("dependencies."),
                "{package}: a line a dependency, so that this test can read it"
            );
            inside = section == "dependencies" || section.ends_with(".dependencies");
        } else if inside && !line.starts_with('#') && line.contains('=') && !line.contains("optional = true") {
            let name = line.split(['=', '.', ' ']).next().unwrap_or_default();
            names.push(name.to_owned());
        }
    }
    names
}

#[test]
fn the_arrows_between_the_crates_point_one_way() {
    assert_eq!(dependencies("protocols"), ["bytes", "zerocopy"]);
    let transports = dependencies("transports");
    assert!(
        transports.contains(&"quorumbench-protocols".to_owned()) && !transports.contains(&"quorumbench".to_owned())
    );
    // A family imports no other crate of families, so that an edit of one rebuilds little.
    for (package, below) in [
        ("engine/node", "protocols transports"),
        ("engine/config", "node protocols transports"),
        ("engine/machines", "commit config node protocols transports"),
        ("engine/harness", "config machines node protocols transports"),
        ("engine/systems", "config harness machines node protocols transports"),
        ("engine/gossip", "config harness machines node protocols transports"),
        ("engine/families", "config harness machines node protocols"),
        ("engine/analysis", "config harness machines node"),
        ("engine/simulator", "config families gossip harness machines node protocols"),
    ] {
        let all = dependencies(package);
        let ours: Vec<_> = all.iter().filter_map(|name| name.strip_prefix("quorumbench-")).collect();
        assert_eq!(ours.join(" "), below, "{package}");
    }
}

/// A whole module would export whatever it makes public for the crates above it.
#[test]
fn the_public_api_names_each_item() {
    let text = std::fs::read_to_string(root().join("engine/src/lib.rs")).expect("the API");
    assert!(!text.contains("::*"), "name each item");
    let exports = imports(&text).into_iter().filter_map(|import| import.name);
    let modules: Vec<_> = exports.filter(|name| !name.starts_with(char::is_uppercase)).collect();
    assert_eq!(modules, [""; 0], "name each of their items");
}
