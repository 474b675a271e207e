//! The rules for imports between the crates, folders and files of the engine.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::repository::{code_of, root, sources};

/// Most files that may import each other, directly or through others.
const MAX_CIRCLE: usize = 5;

const HARNESS: &str = "engine/harness/src/";

/// The crates of the engine, each with its folders and files, lowest layer first. Its `lib.rs` describes them.
const LAYERS: [(&str, &[&str]); 3] = [
    ("engine/node/src/", &["settings", "load", "relays", "replica", "measure", "client", "virtual_time"]),
    (
        HARNESS,
        &[
            "sorting",
            "text",
            "threading",
            "fault_kinds",
            "figures",
            "spec",
            "bundled",
            "check",
            "host",
            "process",
            "packets",
            "remote",
            "cluster",
            "results",
            "diagnosis",
            "runner",
            "trials",
            "families",
        ],
    ),
    (
        "engine/src/",
        &["api", "progress", "analysis", "run", "tune", "calibrate", "schema", "cli", "program", "fuzzing"],
    ),
];

/// The two places that every folder may import, and that alone may import `families`.
const SHARED: [&str; 2] = ["registry", "released"];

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
        if SHARED.contains(&room) {
            continue;
        }
        let own = place(room).unwrap_or_else(|| panic!("{path}: `{room}` has no place yet: add it to LAYERS"));
        // Tests may import from higher layers.
        let text = if inside.ends_with("tests.rs") {
            ""
        } else {
            text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default()
        };
        for import in text.lines().map(code_of).flat_map(|line| line.split("crate::").skip(1)) {
            let name = import.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
            if SHARED.contains(&name) {
                continue;
            }
            assert!(name != "families" || room == name, "{path} imports `crate::families`: ask the registry");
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

/// The folders that `registry/` imports: the families, and the types in their descriptions.
const IMPORTED_BY_REGISTRY: &[&str] =
    &["bundled", "check", "cluster", "diagnosis", "families", "figures", "results", "runner", "spec", "trials"];
/// The files outside of `families/` that import `registry`.
const MAX_REGISTRY_USERS: usize = 33;

/// The registry imports the layers that import it. Every other test of imports leaves that circle out.
#[test]
fn the_circle_through_the_registry_does_not_grow() {
    let (mut imported, mut users) = (BTreeSet::new(), BTreeSet::new());
    for (path, text) in sources().into_iter().filter(|(path, _)| !path.contains("/tests")) {
        let inside = path.strip_prefix(HARNESS).unwrap_or(&path);
        if inside.starts_with("families/") {
            continue;
        }
        let harness = if path.starts_with(HARNESS) { "crate::" } else { "quorumbench_harness::" };
        let paths = imports(&text).into_iter().map(|import| import.path);
        let folders = paths.filter_map(|path| Some(path.strip_prefix(harness)?.split("::").next()?.to_owned()));
        for folder in folders {
            match (inside.starts_with("registry/"), folder == "registry") {
                (true, false) => imported.insert(folder),
                (false, true) => users.insert(path.clone()),
                _ => false,
            };
        }
    }
    assert_eq!(Vec::from_iter(imported), IMPORTED_BY_REGISTRY, "describe a family by the types that it has today");
    assert!(
        users.len() <= MAX_REGISTRY_USERS,
        "{} files import the registry; ask a protocol or a point: {users:#?}",
        users.len()
    );
}

#[test]
fn only_lists_and_exports_name_swim_outside_its_folders() {
    let is_outside = |path: &str| path.starts_with("engine/") && !path.contains("/src/families/swim/");
    // The parts of `released.rs` count as that file.
    let is_outside = |path: &str| is_outside(path) && !path.starts_with("engine/harness/src/released/");
    let files = sources().into_iter().filter(|(path, text)| is_outside(path) && text.to_lowercase().contains("swim"));
    let paths: Vec<_> = files.map(|(path, _)| path).collect();
    let allowed = [
        "engine/harness/src/families/mod.rs",
        "engine/harness/src/released.rs",
        "engine/harness/src/spec/settings/point.rs",
        "engine/simulator/src/checkers.rs",
        "engine/simulator/src/families/mod.rs",
        "engine/simulator/src/lib.rs",
        "engine/src/api/harness.rs",
        "engine/src/api/simulator.rs",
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
    for (folder, _) in LAYERS {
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
        let is_shared = SHARED.iter().any(|name| inside[1..].starts_with(name));
        modules.insert(module.clone(), if is_shared { Vec::new() } else { imports(&text) });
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
    for (package, below) in [
        ("engine/node", &["protocols", "transports"][..]),
        ("engine/harness", &["commit", "node", "protocols", "transports"]),
        ("engine/simulator", &["harness", "node", "protocols"]),
        ("engine", &["commit", "harness", "node", "protocols", "simulator", "transports"]),
    ] {
        let all = dependencies(package);
        let ours: Vec<_> = all.iter().filter_map(|name| name.strip_prefix("quorumbench-")).collect();
        assert_eq!(ours, below, "{package}");
    }
}

/// A whole module would export whatever it makes public for the crates above it.
#[test]
fn the_lower_crates_are_exported_item_by_item() {
    let sources = sources();
    let declares = |file: &str, item: &str| {
        let is_it = |path: &str| [".rs", "/mod.rs"].iter().any(|end| path.strip_suffix(end) == Some(file));
        sources.iter().any(|(path, text)| is_it(path) && text.contains(&format!("pub mod {item};")))
    };
    for (path, text) in sources.iter().filter(|(path, _)| path.starts_with("engine/src/api/")) {
        assert!(!text.contains("::*"), "{path}: name each item");
        for import in imports(text) {
            let Some(inside) = import.path.strip_prefix("quorumbench_") else { continue };
            let (package, inside) = inside.split_once("::").expect("a path");
            let (module, item) = inside.rsplit_once("::").unwrap_or(("lib", inside));
            let file = format!("engine/{package}/src/{}", module.replace("::", "/"));
            assert!(!declares(&file, item), "{path}: `{}` is a module: name each of its items", import.path);
        }
    }
}
