//! A program of another project that uses this library.

use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::Spec;
use quorumbench_harness::cluster;
use quorumbench_harness::cluster::Extras;
use quorumbench_machines::host;

/// This process has not called `cluster::set_program`, and `PATH` has no `quorumbench` of this commit.
#[test]
fn processes_without_the_program_that_serves_them_name_what_to_call() {
    let config = "name = 'own'\ncluster = { transport = 'tokio-tcp', placement = 'processes' }";
    let spec = Spec::parse(config, "own.toml", &[]).expect("a config");
    let measured = cluster::measure(
        &spec.points()[0],
        spec.run(),
        1,
        &[],
        Extras::default(),
        &AtomicBool::new(false),
        &mut |_| (),
    );
    let error = measured.expect_err("nothing can serve").to_string();
    assert!(error.contains(host::version()) && error.contains("`cluster::set_program`"), "{error}");
}

#[ctor::ctor]
fn install_families() {
    quorumbench_cli::install_families(Vec::new());
}
