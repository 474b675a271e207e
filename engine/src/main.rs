//! `quorumbench`: the command line.

use std::process::ExitCode;

use quorumbench::{Allocator, Program};
use quorumbench_machines::host;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> ExitCode {
    // Set in this small binary, because every commit rebuilds the crate that names it.
    host::set_commit(quorumbench_commit::commit!());
    Program::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).run()
}
