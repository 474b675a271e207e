//! A program that implements every method of the four documented traits, and names their types through `quorumbench::` only.
//!
//! `Program::run` reads the command line, so this test has its own `main`, and starts itself as that program.

use std::process::{Command, ExitCode};
use std::{env, fs};

mod protocol;
mod system;
#[path = "../../src/tiny.rs"]
mod tiny;

#[global_allocator]
static ALLOCATOR: quorumbench::Allocator = quorumbench::Allocator;

/// The variable that makes this executable the program.
const AS_PROGRAM: &str = "EVERY_METHOD_AS_PROGRAM";
const CONFIG: &str = "name = 'x'
load = { rate = 500, reads = 0.5 }
run = { warmup = '10ms', duration = '2m', until_answered = 100 }
";

fn main() -> ExitCode {
    if env::var_os(AS_PROGRAM).is_some() {
        return quorumbench::Program::new("every-method", "1")
            .checked_protocol::<protocol::Whole>("whole", "consensus: `tiny`, with every method")
            .setting("ahead", "64", "as in `tiny`")
            .setting("careless", "false", "as in `tiny`")
            .system("store", "system: `tiny-store`, with every method", system::Store)
            .run();
    }
    // Cargo passes these options to every test program, and neither asks to run this one.
    if !env::args().any(|argument| argument == "--list" || argument == "--ignored") {
        the_simulator_checks_the_protocol();
        a_run_measures_the_protocol();
        a_run_measures_and_checks_the_system();
    }
    ExitCode::SUCCESS
}

fn the_simulator_checks_the_protocol() {
    expect("sim --protocol whole --seeds 10", 0, "no violation");
    expect("sim --protocol whole --seeds 1 --set ahead=0", 2, "must be at least 1");
}

fn a_run_measures_the_protocol() {
    let run = "run x.toml --check --json --set protocol=whole --set machine=kv --set transport=sim";
    expect(run, 0, "\"records\"");
}

fn a_run_measures_and_checks_the_system() {
    let run = "run x.toml --check --set protocol=store --set replicas=1";
    expect(run, 0, "all runs were checked and are linearizable");
    expect(&format!("{run} --set store.args=fast"), 2, system::NO_ARGUMENTS);
}

/// Asserts that the program exits with `code` and prints `text`.
fn expect(arguments: &str, code: i32, text: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("x.toml"), CONFIG).expect("written");
    let output = Command::new(env::current_exe().expect("this test"))
        .args(arguments.split(' '))
        .env(AS_PROGRAM, "1")
        // The machine may be busy with other tests.
        .env("QUORUMBENCH_IGNORE_BUSY", "1")
        .current_dir(&folder)
        .output()
        .expect("it starts");
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.status.code() == Some(code) && printed.contains(text), "{arguments}: {}\n{printed}", output.status);
    println!("{arguments} ... ok");
}
