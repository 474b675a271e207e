//! The macros as packages have them that are built, committed, copied and built again.

use std::env;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value as Json;
use tempfile::TempDir;

/// A package with a library and a program, each of which says its commit, in a repository with one commit.
struct Project(TempDir);

impl Project {
    fn new() -> Self {
        let project = Self(tempfile::tempdir().expect("a temporary folder"));
        project.write("Cargo.toml", &format!(
            "[package]\nname = 'sample'\nversion = '0.0.0'\nedition = '2024'\n[workspace]\n[dependencies]\nquorumbench-commit = {{ path = '{}' }}\n",
            env!("CARGO_MANIFEST_DIR"),
        ));
        project.write("src/lib.rs", "pub const COMPILED: &str = quorumbench_commit::commit_when_compiled!();\n");
        let main = "fn main() { println!(\"{} {}\", sample::COMPILED, quorumbench_commit::commit!()) }\n";
        project.write("src/main.rs", main);
        project.write(".gitignore", "target\nCargo.lock\n");
        project.git(&["init", "--quiet"]);
        project.commit();
        project
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, text).expect("written");
    }

    fn git(&self, arguments: &[&str]) -> String {
        let identity = ["-c", "user.name=sample", "-c", "user.email=sample@example.org"];
        let mut git = Command::new("git");
        let output = git.args(identity).args(arguments).current_dir(&self.0).output().expect("git");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("UTF-8").trim().to_owned()
    }

    /// Commits all there is. Returns the commit.
    fn commit(&self) -> String {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--allow-empty", "--message", "a step"]);
        self.git(&["rev-parse", "--short=12", "HEAD"])
    }

    fn cargo(&self, folder: &Path, arguments: &[&str]) -> Command {
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args(arguments).arg("--offline").current_dir(folder).env_remove("QUORUMBENCH_COMMIT");
        cargo.env("CARGO_TARGET_DIR", self.0.path().join("target"));
        cargo
    }

    /// Returns what of the package had to be built: `lib`, `bin`.
    fn build(&self) -> Vec<String> {
        let output = self.cargo(self.0.path(), &["build", "--message-format=json"]).output().expect("cargo");
        assert!(output.status.success(), "{output:?}");
        let messages =
            output.stdout.split(|&byte| byte == b'\n').filter_map(|line| serde_json::from_slice::<Json>(line).ok());
        let built = messages.filter(|each| each["target"]["name"] == "sample" && each["fresh"] == false);
        built.filter_map(|each| each["target"]["kind"][0].as_str().map(str::to_owned)).collect()
    }

    /// Returns the commits that the library and the program name.
    fn run(&self, folder: &Path, variable: Option<&str>) -> String {
        let mut cargo = self.cargo(folder, &["run", "--quiet"]);
        let output = cargo.envs(variable.map(|commit| ("QUORUMBENCH_COMMIT", commit))).output().expect("cargo");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("UTF-8").trim().to_owned()
    }
}

#[test]
fn a_commit_builds_the_program_again_and_not_its_library() {
    let project = Project::new();
    let first = project.git(&["rev-parse", "--short=12", "HEAD"]);
    assert_eq!(project.build(), ["lib", "bin"]);
    assert_eq!(project.build(), [""; 0], "a second time");

    project.write("notes.txt", "");
    project.git(&["add", "notes.txt"]);
    assert_eq!(project.build(), [""; 0], "after `git add`");

    let second = project.commit();
    assert_eq!(project.build(), ["bin"], "after a commit");
    assert_eq!(project.run(project.0.path(), None), format!("{first} {second}"));
}

#[test]
fn the_variable_then_the_package_then_the_repository_name_the_commit() {
    let project = Project::new();
    let folder = project.0.path();
    assert_eq!(project.run(folder, Some("abc")), "abc abc");

    project.write("src/lib.rs", "pub const COMPILED: &str = quorumbench_commit::commit_when_compiled!(); // changed\n");
    let dirty = format!("{}-dirty", project.git(&["rev-parse", "--short=12", "HEAD"]));
    assert_eq!(project.run(folder, None), format!("{dirty} {dirty}"));

    // Unpacked sources lie inside a repository, and are no part of it.
    let unpacked = folder.join("unpacked");
    for name in ["Cargo.toml", "src/lib.rs", "src/main.rs"] {
        let text = fs::read_to_string(folder.join(name)).expect("a file");
        project.write(&format!("unpacked/{name}"), &text);
    }
    assert_eq!(project.run(&unpacked, None), "");
    project.write("unpacked/.cargo_vcs_info.json", r#"{"git": {"sha1": "0123456789abcdef"}, "path_in_vcs": ""}"#);
    project.write("unpacked/src/lib.rs", "pub const COMPILED: &str = quorumbench_commit::commit_when_compiled!();\n");
    assert_eq!(project.run(&unpacked, None).split(' ').next(), Some("0123456789ab"));
}
