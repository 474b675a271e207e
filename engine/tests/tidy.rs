//! Rules of style that the compiler does not check, so that reviewers need not.

use crate::support;

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use quorumbench::spec::question;
use support::desk::PROGRAM;
use support::repository::{is_rust, root, tracked};

const MAX_LINES: usize = 600;
/// Most files that may import each other, directly or through others.
const MAX_CIRCLE: usize = 5;
/// The files that may contain `unsafe` code, because they call the kernel directly.
const KERNEL: [&str; 3] = ["transports/src/tun.rs", "transports/src/uring/ring.rs", "transports/src/usage.rs"];

fn sources() -> Vec<(String, String)> {
    let in_src = |path: &str| is_rust(path) && path.split('/').any(|part| part == "src");
    tracked().into_iter().filter(|(path, _)| in_src(path)).collect()
}

/// Returns `path:line` for every line that satisfies `is_bad`.
fn lines_that(files: &[(String, String)], is_bad: impl Fn(&str) -> bool) -> Vec<String> {
    let numbered =
        files.iter().flat_map(|(path, text)| (1..).zip(text.lines()).map(move |(at, line)| (path, at, line)));
    numbered.filter(|(.., line)| is_bad(line)).map(|(path, at, line)| format!("{path}:{at}: {}", line.trim())).collect()
}

fn code_of(line: &str) -> &str {
    line.split("//").next().unwrap_or_default()
}

#[test]
fn files_are_short_and_say_what_they_are() {
    for (path, text) in sources() {
        assert!(text.lines().count() <= MAX_LINES, "{path} has more than {MAX_LINES} lines: split it");
        assert!(text.starts_with("//! "), "{path} does not begin with what it is");
    }
}

#[test]
fn unsafe_is_where_the_kernel_is() {
    let others: Vec<_> = sources().into_iter().filter(|(path, _)| !KERNEL.contains(&path.as_str())).collect();
    // Finds the keyword, but not the word in a sentence.
    let forms = ["unsafe {", "unsafe fn", "unsafe impl", "unsafe extern", "unsafe trait", "unsafe("];
    let keyword = |line: &str| forms.iter().any(|form| code_of(line).contains(form));
    assert_eq!(lines_that(&others, keyword), [""; 0]);
}

#[test]
fn nothing_is_left_for_later() {
    let rust: Vec<_> = tracked().into_iter().filter(|(path, _)| is_rust(path)).collect();
    let left = [concat!("todo", "!("), concat!("unimplemented", "!("), concat!("dbg", "!(")];
    assert_eq!(lines_that(&rust, |line| left.iter().any(|word| line.contains(word))), [""; 0]);
}

#[test]
fn no_line_ends_in_space_and_every_file_in_a_line() {
    // Code of other projects is not changed.
    let files: Vec<_> = tracked().into_iter().filter(|(path, _)| !path.contains("/vendor/")).collect();
    assert_eq!(lines_that(&files, |line| line.ends_with([' ', '\t', '\r'])), [""; 0]);
    for (path, text) in &files {
        assert!(text.is_empty() || text.ends_with('\n'), "{path} does not end with its last line");
    }
}

#[test]
fn no_path_leads_to_somebodys_machine() {
    let folders = ["home", "root", "tmp", "work"].map(|name| format!("/{name}/"));
    let absolute = |line: &str| {
        folders.iter().any(|folder| {
            let follows_a_name = |at: usize| line[..at].ends_with(|c: char| c.is_alphanumeric() || "._-}".contains(c));
            line.match_indices(folder.as_str()).any(|(at, _)| !follows_a_name(at))
        })
    };
    assert_eq!(lines_that(&tracked(), absolute), [""; 0]);
}

#[test]
fn every_bundled_config_asks_a_question_first() {
    let configs: Vec<_> = tracked().into_iter().filter(|(path, _)| path.starts_with("bench-configs/")).collect();
    for (path, text) in configs {
        assert!(text.starts_with("# ") && question(&text).is_some_and(|line| line.contains('?')), "{path}");
    }
}

/// The folders and files of `engine/src`, lowest layer first. `lib.rs` describes each of them.
const ROOMS: [&str; 29] = [
    "text",
    "figures",
    "spec",
    "bundled",
    "load",
    "replica",
    "measure",
    "check",
    "client",
    "host",
    "virtual_time",
    "process",
    "packets",
    "remote",
    "systems",
    "cluster",
    "results",
    "progress",
    "trials",
    "sim",
    "analysis",
    "run",
    "tune",
    "calibrate",
    "families",
    "schema",
    "cli",
    "program",
    "lib",
];

/// The two places that every folder may import, and that alone may import `families`.
const SHARED: [&str; 2] = ["registry", "released"];

#[test]
fn each_folder_imports_only_from_those_below() {
    let place = |name: &str| ROOMS.iter().position(|room| *room == name);
    for (path, text) in sources() {
        let Some(inside) = path.strip_prefix("engine/src/").filter(|inside| !["lib.rs", "main.rs"].contains(inside))
        else {
            continue;
        };
        let room = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs");
        if SHARED.contains(&room) {
            continue;
        }
        let own = place(room).unwrap_or_else(|| panic!("{path}: `{room}` has no place yet: add it to ROOMS"));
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
            assert!(other <= own, "{path} imports `crate::{name}`, which is above `{room}`: see ROOMS for the order");
        }
    }
}

/// The folders that `registry/` imports: the families, and the types in their descriptions.
const IMPORTED_BY_REGISTRY: &[&str] = &[
    "analysis", "bundled", "check", "client", "cluster", "families", "figures", "replica", "results", "run", "sim",
    "spec", "systems", "trials",
];
/// The files outside of `families/` that import `registry`.
const MAX_REGISTRY_USERS: usize = 33;

/// The registry imports the layers that import it. Every other test of imports leaves that circle out.
#[test]
fn the_circle_through_the_registry_does_not_grow() {
    let (mut imported, mut users) = (BTreeSet::new(), BTreeSet::new());
    for (path, text) in sources().into_iter().filter(|(path, _)| !path.contains("/tests")) {
        let Some(inside) = path.strip_prefix("engine/src/").filter(|inside| !inside.starts_with("families/")) else {
            continue;
        };
        let paths = imports(&text).into_iter().map(|import| import.path);
        let folders = paths.filter_map(|path| Some(path.strip_prefix("crate::")?.split("::").next()?.to_owned()));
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
        "{} files import the registry; ask a card or a point: {users:#?}",
        users.len()
    );
}

#[test]
fn three_files_name_swim_outside_its_folder() {
    let is_outside = |path: &str| path.starts_with("engine/src/") && !path.starts_with("engine/src/families/swim/");
    let files = sources().into_iter().filter(|(path, text)| is_outside(path) && text.to_lowercase().contains("swim"));
    let paths: Vec<_> = files.map(|(path, _)| path).collect();
    let allowed = ["engine/src/families/mod.rs", "engine/src/released.rs", "engine/src/spec/point.rs"];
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
    let mut files = BTreeMap::new();
    let mut modules = BTreeMap::new();
    for (path, text) in sources() {
        let Some(inside) = path.strip_prefix("engine/src").filter(|inside| !inside.contains("/tests")) else {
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
    let engine = dependencies("engine");
    assert!(
        ["quorumbench-protocols", "quorumbench-transports"].iter().all(|name| engine.contains(&(*name).to_owned()))
    );
}

/// Returns the commands in a page's `sh` blocks, without comments.
fn commands(text: &str) -> Vec<String> {
    let mut inside = false;
    let mut commands = Vec::new();
    for line in text.lines() {
        if line.starts_with("```") {
            inside = line == "```sh";
        } else if inside && !line.trim_start().starts_with('#') {
            let command = line.split(" #").next().unwrap_or_default().trim();
            commands.extend((!command.is_empty()).then(|| command.to_owned()));
        }
    }
    commands
}

/// Runs a command as a reader of the page would, without the parts that take long.
fn try_out(command: &str) -> Result<(), String> {
    let words: Vec<&str> = command.split_whitespace().map(|word| word.trim_matches(['"', '\''])).collect();
    match &words[..] {
        ["cargo", "run", "--release", "--", arguments @ ..] | ["quorumbench", arguments @ ..] => {
            let mut program = Command::new(PROGRAM);
            let few = |at: usize| at > 0 && arguments[at - 1] == "--seeds";
            let arguments: Vec<_> = (0..arguments.len()).map(|at| if few(at) { "2" } else { arguments[at] }).collect();
            program.args(&arguments).current_dir(root());
            if arguments.first() == Some(&"run") {
                program.arg("--dry-run");
            }
            let output = program.output().map_err(|error| error.to_string())?;
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            output.status.success().then_some(()).ok_or(said)
        }
        ["cargo", "bench", "-p", package, "--bench", bench, ..] => {
            let folder = match *package {
                "quorumbench" => "engine",
                package => package.trim_start_matches("quorumbench-"),
            };
            let benches = root().join(folder).join("benches");
            let there =
                [format!("{bench}.rs"), format!("{bench}/main.rs")].iter().any(|name| benches.join(name).exists());
            there.then_some(()).ok_or_else(|| format!("{package} has no bench {bench}"))
        }
        ["cargo", "test" | "build" | "clippy" | "fmt" | "doc" | "install", ..] => Ok(()),
        [script, ..] if script.contains('/') => {
            root().join(script).exists().then_some(()).ok_or_else(|| format!("there is no {script}"))
        }
        _ => Err("a command that this test does not know how to try".into()),
    }
}

#[test]
fn the_commands_of_the_pages_work() {
    // Commands in the pages write to this folder, which may not exist yet.
    std::fs::create_dir_all(root().join("target")).expect("a folder for what is made");
    for (path, text) in tracked().iter().filter(|(path, _)| path.ends_with("README.md")) {
        for command in commands(text) {
            if let Err(error) = try_out(&command) {
                panic!("{path}: `{command}`: {error}");
            }
        }
    }
}

#[test]
fn one_file_names_the_warning_of_overload() {
    let is_source = |path: &str| path.starts_with("engine/src/") && !path.ends_with("tests.rs");
    let names_it = |text: &str| text.split("mod tests {").next().is_some_and(|code| code.contains("\"overloaded"));
    let files: Vec<_> =
        sources().into_iter().filter(|(path, text)| is_source(path) && names_it(text)).map(|(path, _)| path).collect();
    assert_eq!(files, ["engine/src/results/warnings.rs"]);
}

#[test]
fn tests_skip_only_through_the_shared_function() {
    let is_elsewhere = |path: &str| is_rust(path) && !path.starts_with("transports/testing/");
    let files: Vec<_> = tracked().into_iter().filter(|(path, _)| is_elsewhere(path)).collect();
    let words = [concat!("\"skip", "ped"), concat!("\"not ", "tested")];
    assert_eq!(lines_that(&files, |line| words.iter().any(|word| line.contains(word))), [""; 0]);
}

#[test]
fn every_file_of_tests_is_in_a_program() {
    for (package, tests, lists) in [
        ("protocols", "tests", &["all.rs"][..]),
        ("engine", "tests", &["all.rs"]),
        ("engine", "tests/computed", &["mod.rs"]),
        ("engine", "tests/hosts", &["../hosts.rs"]),
        ("transports", "tests/conformance", &["main.rs"]),
        ("protocols", "tests/exhaustive", &["main.rs"]),
        ("protocols", "tests/commit_search", &["main.rs"]),
    ] {
        let folder = root().join(package);
        let read = |name: &str| std::fs::read_to_string(folder.join(name)).expect(name);
        let manifest = read("Cargo.toml");
        let all: String = lists.iter().map(|list| read(&format!("{tests}/{list}"))).collect();
        for entry in folder.join(tests).read_dir().expect("tests") {
            let path = entry.expect("readable").path();
            let name = path.file_stem().and_then(|name| name.to_str()).expect("UTF-8");
            let is_listed =
                all.contains(&format!("mod {name};\n")) || manifest.contains(&format!("[[test]]\nname = \"{name}\"\n"));
            assert!(
                is_listed || path.is_dir() || ["mod", "main"].contains(&name),
                "{package}/{tests}/{} has no `mod {name};`",
                lists[0]
            );
        }
    }
}
