//! The commit that a program is built from, as a string in its code.
//!
//! A build script tells a whole package, so that each commit would build its library again. A macro tells the crate that
//! calls it: cargo builds that one again, and no other.
//!
//! Both macros have the first of these: the variable `QUORUMBENCH_COMMIT`; the commit that `cargo package` noted in the
//! package; the repository's, with `-dirty` if tracked files have changed. The string is empty if there is none.

use std::env;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

use proc_macro::TokenStream;

/// Returns the commit. The crate that calls it is built again when another one is checked out, or the variable changes.
#[proc_macro]
pub fn commit(_: TokenStream) -> TokenStream {
    let folder = package();
    let commit = look_up(&folder).unwrap_or_else(|reason| {
        eprintln!("warning: results will name no commit ({reason}); set {VARIABLE} to name one");
        String::new()
    });
    let watched = watched(&folder).into_iter().map(|path| format!("const _: &[u8] = include_bytes!({path:?});"));
    let watched: String = watched.collect();
    expression(&format!("{{ const _: Option<&str> = option_env!({VARIABLE:?}); {watched} {commit:?} }}"))
}

/// Returns the commit of the time when the calling crate was compiled, for libraries that are not to be built again.
#[proc_macro]
pub fn commit_when_compiled(_: TokenStream) -> TokenStream {
    expression(&format!("{:?}", look_up(&package()).unwrap_or_default()))
}

const VARIABLE: &str = "QUORUMBENCH_COMMIT";
/// Digits of a commit's name.
const DIGITS: usize = 12;

fn expression(code: &str) -> TokenStream {
    code.parse().expect("a Rust expression")
}

/// Returns the folder of the package that calls the macro.
fn package() -> PathBuf {
    env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default().into()
}

/// Returns the commit of the package in `folder`, or why it has none.
fn look_up(folder: &Path) -> Result<String, String> {
    if let Ok(named) = env::var(VARIABLE) {
        return Ok(named);
    }
    if let Ok(noted) = fs::read_to_string(folder.join(".cargo_vcs_info.json")) {
        return packaged(&noted).ok_or_else(|| "the package notes none".into());
    }
    // A copy that lies in the repository of something else does not have that one's commit.
    let tracked = git(folder, &["ls-files", "--error-unmatch", "Cargo.toml"]);
    match tracked.and_then(|_| git(folder, &["rev-parse", "--short=12", "HEAD"])) {
        Ok(commit) => {
            let changes = git(folder, &["status", "--porcelain", "--untracked-files=no"]).unwrap_or_default();
            Ok(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
        }
        Err(NoAnswer::NoGit) => checked_out(folder).ok_or_else(|| "there is no git".into()),
        Err(NoAnswer::Refused(reason)) => Err(reason),
    }
}

/// Returns the commit in what `cargo package` notes: `{"git": {"sha1": "...", "dirty": true}}`.
fn packaged(noted: &str) -> Option<String> {
    let (_, after) = noted.split_once("\"sha1\"")?;
    let commit = after.split('"').nth(1)?.get(..DIGITS)?;
    let is_dirty = after
        .split_once("\"dirty\"")
        .is_some_and(|(_, after)| after.trim_start_matches([':', ' ']).starts_with("true"));
    Some(if is_dirty { format!("{commit}-dirty") } else { commit.to_owned() })
}

/// Returns the commit that a repository around `folder` names as checked out, where there is no git to ask: cargo fetches
/// repositories without one.
fn checked_out(folder: &Path) -> Option<String> {
    let repository = folder.ancestors().map(|each| each.join(".git")).find(|each| each.is_dir())?;
    let head = fs::read_to_string(repository.join("HEAD")).ok()?;
    let commit = match head.strip_prefix("ref: ") {
        Some(branch) => fs::read_to_string(repository.join(branch.trim())).ok()?,
        None => head,
    };
    commit.get(..DIGITS).map(str::to_owned)
}

/// Returns the files of a repository that change with each commit and checkout; none if the variable names the commit.
fn watched(folder: &Path) -> Vec<String> {
    if env::var_os(VARIABLE).is_some() {
        return Vec::new();
    }
    let path = |name| git(folder, &["rev-parse", "--git-path", name]).ok().map(|path| folder.join(path));
    let paths = ["HEAD", "logs/HEAD"].into_iter().filter_map(path).filter(|path| path.is_file());
    paths.filter_map(|path| path.into_os_string().into_string().ok()).collect()
}

/// Why git says nothing.
enum NoAnswer {
    NoGit,
    Refused(String),
}

/// Returns what git prints. It takes no lock, so that asking changes nothing.
fn git(folder: &Path, arguments: &[&str]) -> Result<String, NoAnswer> {
    let output = Command::new("git").arg("--no-optional-locks").args(arguments).current_dir(folder).output();
    let output = output.map_err(|error| match error.kind() {
        ErrorKind::NotFound => NoAnswer::NoGit,
        _ => NoAnswer::Refused(format!("git: {error}")),
    })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let reason = String::from_utf8_lossy(&output.stderr);
    Err(NoAnswer::Refused(reason.lines().next().unwrap_or("git failed").to_owned()))
}
