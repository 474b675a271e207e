//! The keys with which a description forms a real cluster, and the drivers of its clients.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use quorumbench_testing::{skip, wait_until};

use super::{DRIVER, KILL, LINES, assert_refused, checked, desk, processes_in, run};
use crate::support::desk::{Desk, Said, fails, whole};

const SERVER: &str = "['./mock', 'lines', 'none', '{client}', '{peer}', '{peers}']";

/// Returns a command that adds a line to the file `notes` beside the description.
fn noting(line: &str) -> String {
    format!("['sh', '-c', 'echo {line} >>{{here}}/notes']")
}

fn notes(desk: &Desk) -> Vec<String> {
    fs::read_to_string(desk.path("system/notes")).expect("notes").lines().map(str::to_owned).collect()
}

#[test]
fn first_and_join_run_once_and_setup_follows_them_until_it_succeeds() {
    let (first, join) = (noting("first {id}"), noting("join {id}"));
    let flaky = "['sh', '-c', 'test -e tried || { touch tried; exit 1; }']";
    let description = format!(
        "{LINES}first = [{first}, {SERVER}]\njoin = [{join}, {SERVER}]\nsetup = [{flaky}, {}]",
        noting("setup {id}")
    );
    // The killed leader restarts with `start`.
    let desk = desk(&description, KILL);
    checked(&desk, &[], &[]);
    let notes = notes(&desk);
    assert_eq!(notes.len(), 8, "the trial and the point: {notes:?}");
    for cluster in notes.chunks(4) {
        // The last member has only been started when the setup begins.
        let last = BTreeSet::from([&*cluster[2], &*cluster[3]]);
        assert!(cluster[..2] == ["first 0", "join 1"] && last == ["join 2", "setup 0"].into(), "{notes:?}");
    }
}

#[test]
fn a_command_before_the_server_that_fails_is_quoted() {
    let first = format!("first = [['sh', '-c', 'echo fatal: no space; exit 3'], {SERVER}]");
    assert_refused(&desk(&format!("{LINES}{first}"), ""), &[], 1, &["member 0", "no space", "exit code 3"]);
}

#[test]
#[ignore = "long"]
fn a_setup_that_keeps_failing_is_quoted() {
    let description = format!("{LINES}setup = ['sh', '-c', 'echo fatal: no such database; exit 3']");
    assert_refused(&desk(&description, ""), &[], 1, &["command 1 of `setup` still fails", "no such database"]);
}

#[test]
fn a_sidecar_has_further_ports_and_the_secret_and_ends_with_its_member() {
    let line = "{secret} {client} {peer} {peer2} {peer3} {peer4} {host}:{peer5_port}";
    let sidecar = format!("sidecar = ['sh', '-c', 'echo {line} >>{{here}}/notes; exec sleep 600']");
    // The setup gives each sidecar the time to write.
    let setup = "setup = ['sh', '-c', 'test $(grep -c {secret} {here}/notes) = 3']";
    let desk = desk(&format!("{LINES}{sidecar}\n{setup}"), "");
    checked(&desk, &[], &[]);
    wait_until("all processes have ended", || processes_in(&desk).is_empty());
    let notes = notes(&desk);
    let words =
        |lines: &[String]| lines.iter().flat_map(|line| line.split(' ')).map(str::to_owned).collect::<BTreeSet<_>>();
    assert_eq!(words(&notes[..3]).len(), 1 + 3 * 6, "one secret, and six addresses for each member: {notes:?}");
    assert_ne!(notes[0].split(' ').next(), notes[3].split(' ').next(), "each cluster has its own secret");
}

#[test]
fn members_of_root_run_as_their_user_even_below_a_closed_folder() {
    if !rustix::process::geteuid().is_root() {
        return skip("root", "only root can switch users");
    }
    let first = "['sh', '-ec', 'test $(id -u):$(id -G) = 65534:65534; test -w {folder}/conf/a; test -r {here}/mock.toml; : >>/dev/stderr']";
    let desk =
        desk(&format!("{LINES}user = 65534\nfiles.'conf/a' = ''\nenv.SHARED = '.'\nfirst = [{first}, {SERVER}]"), "");
    fs::set_permissions(&desk.folder, Permissions::from_mode(0o700)).expect("its own folder");
    checked(&desk, &[], &["replicas=1"]);

    let unknown = super::desk(&format!("{LINES}user = 'no-such-user'"), "");
    assert_refused(&unknown, &[], 2, &["has no user no-such-user"]);
}

#[test]
fn all_that_is_missing_is_named_with_its_command_before_anything_starts() {
    let needs = format!(
        "path = ['tools-*']
        needs.no-such-server = ['apt install it', 'brew install it']
        needs.tool = 'never shown'
        needs.library = {{ check = ['sh', '-c', 'exit 1'], install = 'pip install library' }}
        needs.other = {{ check = {}, install = 'never shown' }}",
        noting("checked")
    );
    let desk = desk(&format!("{LINES}{needs}"), "");
    fs::create_dir(desk.path("system/tools-2")).expect("a folder");
    desk.script("system/tools-2/tool", "");
    assert_eq!(run(&desk, &["--dry-run"], &[]).code, Some(0));
    assert!(!desk.path("system/notes").exists(), "a dry run runs no check");
    let said = run(&desk, &[], &[]);
    fails(&said, 2, &["`apt install it`, or with `brew install it`", "library: install it with `pip install library`"]);
    assert!(!said.err.contains("never shown") && !desk.path("results").exists(), "{said:?}");
}

#[test]
fn a_driver_that_reads_at_followers_has_local_reads() {
    let desk = desk(&format!("{LINES}{DRIVER}"), "");
    assert_eq!(run(&desk, &[], &["flaw=follower-reads"]).code, Some(0));
    assert_eq!(super::trial_warnings(&whole(&desk.stored("points.jsonl"))), ["local_reads"]);
}

#[test]
fn a_sidecar_that_ends_is_a_failure_of_its_member() {
    let description = format!("{LINES}sidecar = ['sh', '-c', 'echo fatal: no config; exit 3']");
    assert_refused(&desk(&description, ""), &[], 1, &["no config", "the sidecar ended with exit code 3"]);
}

#[test]
fn each_client_has_its_own_driver() {
    // A driver has only the variables of the run.
    let desk = desk(&format!("{LINES}{DRIVER}"), "");
    let mut command = desk.command(&[&super::RUN[..], &["--set", "clients=3", "--set", "until_answered=200"]].concat());
    assert!(command.env("TALLY", desk.path("tally")).output().expect("it runs").status.success());
    let tally = fs::read_to_string(desk.path("tally")).expect("a tally");
    let drivers: BTreeSet<&str> = tally.lines().filter_map(|line| line.strip_prefix("driven put at ")).collect();
    assert_eq!(drivers.len(), 1 + 3, "the trial uses one: {drivers:?}");
}

#[test]
#[ignore = "long"]
fn a_driver_that_never_sleeps_is_the_bottleneck() {
    let is_named = |switch: &str| {
        let desk = desk(&format!("{LINES}{}", DRIVER.replace("'none'", switch)), "");
        let set = ["arrival=closed", "outstanding=1", "flaw=steady", "replicas=1", "until_answered=0", "duration=10s"];
        let said = run(&desk, &[], &set);
        assert_eq!(said.code, Some(0), "{said:?}");
        whole(&desk.stored("points.jsonl"))["limit"]["name"] == "the driver"
    };
    assert_eq!(["'none'", "'spins'"].map(is_named), [false, true]);
}

#[test]
fn an_image_that_is_missing_is_named_and_never_pulled() {
    let desk = desk(&format!("{LINES}image = 'localhost/none:1'"), "");
    // This engine works, and has no image.
    fs::create_dir(desk.path("bin")).expect("a folder");
    desk.script("bin/docker", r#"echo "$1" >>"${0%/*}/calls"; test "$1" = ps"#);
    let said = Said::from(desk.command(&super::RUN).env("PATH", desk.path("bin")).output().expect("it runs"));
    assert!(said.code == Some(2) && said.err.contains("`docker pull localhost/none:1`"), "{said:?}");
    let calls = fs::read_to_string(desk.path("bin/calls")).expect("calls");
    assert!(calls.lines().all(|call| ["image", "ps"].contains(&call)), "{calls}");
    assert_refused(&desk, &[], 2, &["the image localhost/none:1 cannot run"]);
}
