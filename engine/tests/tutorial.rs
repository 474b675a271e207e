//! Follows `docs/tutorial.md` and the README's sample as a reader would: saves the config, runs the commands, and finds the output
//! that is quoted.

use crate::support;

use std::path::Path;
use std::process::Command;
use std::{env, fs, iter};

use support::desk::{PROGRAM, Said};
use support::repository::root;

/// A fenced block of a page.
struct CodeBlock<'a> {
    language: &'a str,
    text: &'a str,
}

#[test]
#[ignore = "long"]
fn the_commands_of_the_tutorial_print_what_it_quotes() {
    follow(&fs::read_to_string(root().join("docs/tutorial.md")).expect("the tutorial"));
}

#[test]
#[ignore = "long"]
fn the_readmes_config_gives_the_answer_that_it_quotes() {
    let readme = fs::read_to_string(root().join("README.md")).expect("a README");
    let (sample, _) = readme.split_once("\n## ").expect("a section after the sample");
    follow(&sample.replacen("```text", "```sh\nquorumbench run size.toml\n```\n```text", 1));
}

fn follow(page: &str) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut printed = String::new();
    let mut quotes = 0;
    for CodeBlock { language, text } in code_blocks(page) {
        match language {
            "toml" => fs::write(folder.path().join("size.toml"), text).expect("written"),
            "sh" => printed = text.lines().map(|command| run_in_shell(command, folder.path())).collect(),
            "text" => {
                assert!(unwrapped(&printed).contains(&unwrapped(text)), "quoted:\n{text}\nprinted:\n{printed}");
                quotes += 1;
            }
            _ => panic!("this test cannot check a block of the language `{language}`"),
        }
    }
    assert!(quotes > 0, "the page quotes no output");
}

fn code_blocks(page: &str) -> impl Iterator<Item = CodeBlock<'_>> {
    page.split("```").skip(1).step_by(2).map(|block| {
        let (language, text) = block.split_once('\n').expect("a language, and lines");
        CodeBlock { language, text }
    })
}

/// Runs a command, and returns its standard output. The exit code must be 0, unless a comment names another.
fn run_in_shell(command: &str, folder: &Path) -> String {
    let expected: i32 = command.split_once("# exit code ").map_or(0, |(_, code)| code.parse().expect("a number"));
    let installed = Path::new(PROGRAM).parent().expect("the program's folder").to_owned();
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths(iter::once(installed).chain(env::split_paths(&inherited))).expect("a search path");
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(folder).env("PATH", path).env("COLUMNS", "80").env("NO_COLOR", "1");
    let said = Said::from(shell.output().expect("a shell"));
    assert_eq!(said.code, Some(expected), "`{command}`: {said:?}");
    said.out
}

/// Returns the words of a text on one line.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
