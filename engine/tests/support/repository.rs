//! The files of the repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use quorumbench_testing::skip;

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace").to_owned()
}

/// Returns all tracked text files with their paths in the repository. Outside a repository there are none, and nothing is
/// checked.
pub fn tracked() -> Vec<(String, String)> {
    let listed = Command::new("git").args(["ls-files", "-z"]).current_dir(root()).output();
    let Some(listed) = listed.ok().filter(|listed| listed.status.success()) else {
        skip("git", "this is no git repository");
        return Vec::new();
    };
    let paths = String::from_utf8(listed.stdout).expect("UTF-8");
    let paths = paths.split('\0').filter(|path| !path.is_empty());
    // A tracked file may be deleted but not committed yet, or may not be text.
    paths.filter_map(|path| Some((path.to_owned(), std::fs::read_to_string(root().join(path)).ok()?))).collect()
}

pub fn is_rust(path: &str) -> bool {
    Path::new(path).extension().is_some_and(|extension| extension == "rs")
}

/// Returns the Rust files in each `src`.
pub fn sources() -> Vec<(String, String)> {
    let in_src = |path: &str| is_rust(path) && path.split('/').any(|part| part == "src");
    tracked().into_iter().filter(|(path, _)| in_src(path)).collect()
}

/// Returns a line without its comment.
pub fn code_of(line: &str) -> &str {
    line.split("//").next().unwrap_or_default()
}
