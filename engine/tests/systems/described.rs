//! Systems that a file describes, with a mock store that can cheat, hang and send garbage.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use quorumbench_testing::wait_until;
use rustix::process::{Pid, Signal};
use serde_json::Value as Json;

use crate::support::alive::is_alive;
use crate::support::desk::{Desk, ENDLESS, MANY_POINTS, Said, end, fails, signal, whole};
use crate::support::servers::are_installed;
use crate::support::story::number;
use crate::support::{manifest, packets_work, set_arguments};

mod application;
mod containers;
mod disks;
mod evidence;
mod footprint;
mod formation;
mod logins;
mod mock_cluster;
#[expect(dead_code, reason = "it is a program of its own, and a module only for the lints")]
mod mock_store;
mod running;
mod text;
mod upgrades;

const CONFIG: &str = "name = 'x'
load = { rate = 200, reads = 0.5, keys = 'uniform:5', in_flight_limit = 8 }
run = { warmup = '10ms', duration = '3m', until_answered = 40 }
";
const KILL: &str = "faults = [{ at = '10ms', kind = 'kill', target = 'leader', for = '10ms' }]";
const LINES: &str = "name = 'mock'
durability = 'page-cache'
start = ['./mock', '{protocol}', '{flaw}', '{client}', '{peer}', '{peers}']
lists.peers = '{peer}'
settings = { protocol = 'lines', flaw = 'none' }
";
pub(super) const HTTP: &str = r#"
[http]
put = "PUT /put/{key} {value}"
get = "GET /get/{key}"
found = '"result":"{value}"'
"#;
pub(super) const STATUS: &str = "status = 'GET /status'\nleads = 'leader'\nterm = 'er {n}'\n";
const DRIVER: &str =
    "driver = ['./mock', 'driver', 'none', '{driver}', '-', '{clients}']\nlists.clients = '{client}'\n";

pub(crate) static MOCK: LazyLock<PathBuf> = LazyLock::new(|| {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/systems/described/mock_store.rs");
    // Another test program may run the last build meanwhile.
    let building = tempfile::tempdir_in(folder).expect("a folder");
    let built = building.path().join("mock");
    let rustc = Command::new("rustc").args(["--edition=2024", source, "-o"]).arg(&built).status();
    assert!(rustc.expect("rustc runs").success());
    fs::rename(built, folder.join("mock-store")).expect("the same disk");
    folder.join("mock-store")
});

/// Returns a folder with the config, and with the description and the mock in its subfolder `system`.
fn desk(description: &str, config: &str) -> Desk {
    let desk = Desk::new(&format!("{CONFIG}{config}"));
    describe(&desk, "system", description);
    desk
}

fn describe(desk: &Desk, folder: &str, description: &str) {
    fs::create_dir(desk.path(folder)).expect("a folder");
    symlink(&*MOCK, desk.path(folder).join("mock")).expect("a link");
    fs::write(desk.path(folder).join("mock.toml"), description).expect("written");
}

fn http(rest: &str) -> String {
    format!("{}{HTTP}{rest}", LINES.replace("'lines'", "'http'"))
}

const RUN: [&str; 5] = ["run", "x.toml", "--system", "system/mock.toml", "--quiet"];

fn run(desk: &Desk, options: &[&str], set: &[&str]) -> Said {
    desk.run(&[&RUN[..], options, &set_arguments(set)].concat())
}

/// Runs with `--check`, and returns the stored lines of a run that succeeds.
#[track_caller]
fn checked(desk: &Desk, options: &[&str], set: &[&str]) -> Vec<Json> {
    let said = run(desk, &[&["--check"], options].concat(), set);
    assert_eq!(said.code, Some(0), "{said:?}");
    desk.stored("points.jsonl").lines().map(whole).collect()
}

fn trial_warnings(line: &Json) -> Vec<&str> {
    let codes = line["warnings"].as_array().expect("a list").iter().filter_map(|text| text.as_str()?.split(':').next());
    codes
        .filter(|code| ["unreplicated", "unsynced", "local_reads", "serial_server", "no_keep_alive"].contains(code))
        .collect()
}

/// Returns the processes that run in the folder of a test, or below it.
fn processes_in(desk: &Desk) -> Vec<Pid> {
    let is_inside =
        |entry: &fs::DirEntry| fs::read_link(entry.path().join("cwd")).is_ok_and(|cwd| cwd.starts_with(&desk.folder));
    let entries = fs::read_dir("/proc").expect("Linux has one").flatten().filter(is_inside);
    entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)).collect()
}

/// Checks that a run fails before it measures, and leaves no process, and no file but the logs of members that it has started.
#[track_caller]
fn assert_refused(desk: &Desk, set: &[&str], code: i32, parts: &[&str]) {
    let said = run(desk, &[], set);
    fails(&said, code, parts);
    assert!(said.err.len() < 2000 && !said.err.contains('\u{1b}'), "{said:?}");
    wait_until("all processes have ended", || processes_in(desk).is_empty());
    if code == 1 {
        let (_, logs) =
            said.err.trim_end().split_once("the members' logs are in ").unwrap_or_else(|| panic!("{said:?}"));
        assert!(desk.path(logs).join("member-0.log").exists(), "{said:?}");
        fs::remove_dir_all(desk.path("results/member-logs")).expect("the logs");
        fs::remove_dir(desk.path("results")).expect("nothing else");
    }
    assert!(!desk.path("results").exists(), "{said:?}");
}

#[test]
fn an_honest_store_survives_a_failover_without_a_warning_over_each_wire_protocol() {
    for description in [LINES.to_owned(), http(STATUS), format!("{LINES}{DRIVER}")] {
        let line = &checked(&desk(&description, KILL), &[], &[])[0];
        assert_eq!(trial_warnings(line), [""; 0], "{description}");
        assert!(
            number(line, "/faults/0/leader_ns") > 0.0 && number(line, "/system/check/reads_of_writes") > 0.0,
            "{line}"
        );
        assert_eq!(
            line["faults"][0]["catch_up_ns"].is_number(),
            !description.contains("[http]"),
            "only `applied` tells it"
        );
        assert_eq!(line["described"]["driver_cpu_ns"].is_number(), description.contains("driver"));
    }
}

#[test]
fn the_trial_names_each_way_in_which_a_store_cuts_corners() {
    let desk = desk(LINES, "cluster = { election_timeout = '100ms', heartbeat = '10ms' }");
    let lines = checked(&desk, &[], &["flaw=unreplicated,sometimes-alone,local-reads,serial"]);
    assert!(desk.run(&["export", "results", "--format", "csv"]).err.contains("before replicating or syncing them"));
    for (flaw, warning) in [
        ("unreplicated", "unreplicated"),
        ("sometimes-alone", "unreplicated"),
        ("local-reads", "local_reads"),
        ("serial", "serial_server"),
    ] {
        let line = lines.iter().find(|line| line["axes"]["mock_flaw"] == flaw).expect(flaw);
        assert_eq!(trial_warnings(line), [warning]);
    }
}

#[test]
fn a_comparison_names_durability_timeouts_and_local_reads_as_not_equal() {
    let desk =
        desk(LINES, "cluster.protocol = ['raft', 'mock']\nstorage.durability = 'fsync'\nquestion.by = ['protocol']");
    let said = run(&desk, &["--json"], &["flaw=local-reads"]);
    let findings = &whole(&said.out)["findings"];
    let not_equal = findings["not_equal"].as_array().unwrap_or_else(|| panic!("{said:?}"));
    let names: Vec<_> = not_equal.iter().filter(|each| each["kind"] == "setting").map(|each| &each["name"]).collect();
    assert_eq!(names, ["durability", "election_timeout", "mode"]);
}

#[test]
fn a_server_without_keep_alive_status_or_table_is_measured_after_its_setup() {
    let desk = desk(&http("setup = 'POST /setup {members}'"), "");
    let line = &checked(&desk, &[], &["mock.protocol=http-1.0", "flaw=needs-setup"])[0];
    assert_eq!(trial_warnings(line), ["no_keep_alive"]);
}

#[test]
fn members_that_join_start_only_once_the_first_one_leads() {
    let join = r#"join = ['sh', '-c', 'test -s ../lock && exec "$0" lines none "$@"', '{here}/mock', '{client}', '{peer}', '{peers}']"#;
    assert!(number(&checked(&desk(&format!("{LINES}{join}"), KILL), &[], &[])[0], "/faults/0/leader_ns") > 0.0);
}

#[test]
fn a_write_that_appears_later_was_a_stale_read_and_one_that_does_not_is_lost() {
    for (flaw, message) in [("flaw=lagging", "missed an acknowledged write"), ("flaw=lossy", "mock has lost")] {
        let said = run(&desk(LINES, ""), &["--check"], &[flaw, "reads=0", "keys=uniform:3"]);
        assert!(said.code == Some(5) && said.err.contains(message), "{said:?}");
    }
}

#[test]
fn a_server_that_breaks_the_protocol_ends_the_run_with_a_quote() {
    for (flaw, parts) in [
        ("flaw=garbage", &["not an id followed by ok", "\\x1b[31mwhat?"][..]),
        ("flaw=other-id", &["the id of no open request", "`999 ok`"]),
        ("flaw=endless", &["over 1 MiB longer than any value", "aaa`..."]),
        ("flaw=wrong-value", &["did not read back", "0123456789abcdef` got `0 ok`", "got `0 ok other`"]),
    ] {
        assert_refused(&desk(LINES, ""), &[flaw], 1, parts);
    }
    let without_found = http(STATUS).replace("found = ", "# ");
    assert_refused(&desk(&without_found, ""), &[], 1, &["set `found`", "with the body `"]);
    let wrong_path = http(STATUS);
    assert_refused(
        &desk(&wrong_path, ""),
        &["flaw=needs-setup"],
        1,
        &["`HTTP/1.1 400 Bad Request`", "there is no table"],
    );
}

#[test]
fn a_member_that_exits_or_daemonizes_ends_the_run_with_its_last_words() {
    for (script, parts) in [
        ("echo no such flag; exit 3", &["ended with exit code 3", "no such flag"][..]),
        ("setsid env -i sleep 600 & sleep 0.2; echo forked", &["forked", "must stay in the foreground"]),
    ] {
        let description = format!("name = 'mock'\ndurability = 'none'\nstart = ['sh', '-c', '{script}', '{{client}}']");
        assert_refused(&desk(&description, ""), &[], 1, parts);
    }
}

#[test]
#[ignore = "long"]
fn a_cluster_that_never_forms_ends_the_run_with_each_members_last_status() {
    let claims = ["every member claims to lead", "member 2 leads, by `0 ok leader"];
    assert_refused(&desk(LINES, ""), &["flaw=all-lead"], 1, &claims);
    let statuses = ["member 0 knows no leader, by `0 ok none 0 0 searching`", "member 2 knows no leader"];
    // Each of these takes a minute.
    std::thread::scope(|scope| {
        scope.spawn(|| assert_refused(&desk(LINES, ""), &["flaw=no-leader"], 1, &statuses));
        assert_refused(&desk(LINES, ""), &["flaw=silent"], 1, &["member 1 sends no complete response"]);
    });
}

#[test]
fn a_member_that_closes_new_connections_ends_the_run_unless_there_are_fewer() {
    let said = run(&desk(&http(STATUS), ""), &[], &["flaw=few-connections"]);
    assert!(said.code == Some(1) && said.err.contains("of a client's 128 connections"), "{said:?}");
    let line = &checked(&desk(&http(STATUS), ""), &[], &["flaw=few-connections", "connections=2"])[0];
    assert_eq!(line["axes"]["mock_connections"], 2);
}

#[test]
fn errors_without_a_fault_are_counted_quoted_and_named_as_the_bottleneck() {
    let desk = desk(LINES, "");
    let set = ["flaw=full", "reads=0", "keys=uniform:3", "arrival=closed", "outstanding=4", "load.timeout=50ms"];
    run(&desk, &[], &set);
    let line = whole(&desk.stored("points.jsonl"));
    assert!(line["warnings"].to_string().contains("unknown the disk is full"), "{line}");
    assert_eq!(line["limit"]["name"], "the server's errors");
}

#[test]
fn commands_that_wait_for_a_connection_make_the_pool_the_bottleneck() {
    let set = ["flaw=slow", "connections=1", "arrival=closed", "outstanding=4", "reads=0", "until_answered=12"];
    assert_eq!(checked(&desk(&http(STATUS), ""), &[], &set)[0]["limit"]["name"], "mock.connections");
}

#[test]
fn what_a_description_cannot_do_is_refused_before_anything_starts() {
    for (description, config, set, message) in [
        (LINES.to_owned(), "", "election_timeout=1s,2s", "pass {election_ms} to the members"),
        (LINES.into(), "", "mock.ca=ca.pem", "without `endpoints`"),
        (LINES.into(), "", "transport=sim", "speaks TCP in real time"),
        (LINES.into(), "", "protocol=etcd", "not in `cluster.protocol`"),
        (LINES.into(), "faults = [{ at = '1s', kind = 'transfer' }]", "rate=1", "transfer"),
        (LINES.replace("./mock", "./absent"), "", "rate=1", "system/absent of `start` is not an executable"),
        (format!("{LINES}{}", DRIVER.replace("./mock", "absent")), "", "rate=1", "absent of `driver` is not in PATH"),
        (LINES.replace("{peers}", "{peer_s}"), "", "rate=1", "system/mock.toml:3:"),
        (format!("{LINES}#{}", " ".repeat(1 << 20)), "", "rate=1", "more than 1 MiB"),
        (http(""), KILL, "rate=1", "name a member by its id"),
        (http(""), "", "mode=stale", "add `http.stale_get`"),
        (LINES.replace("page-cache", "none"), KILL, "rate=1", "its description has the `durability`"),
        (http(""), "", "connections=100000", "must be from 1"),
    ] {
        assert_refused(&desk(&description, config), &[set], 2, &[message]);
    }
    fails(&run(&desk(LINES, ""), &["--check"], &["payload=8B"]), 2, &["at least 16B"]);
}

#[test]
fn a_description_in_another_encoding_gives_the_same_commands_and_runs_none() {
    let desk = desk(LINES, "");
    let planned = run(&desk, &["--dry-run"], &[]).out;
    assert!(
        planned.contains("\n  member 2: ./mock lines none 127.0.0.1:7020 127.0.0.1:7021 127.0.0.1:7001,"),
        "{planned}"
    );
    let windows = format!("\u{feff}{}", LINES.replace('\n', "\r\n"));
    for bytes in [windows.clone().into_bytes(), windows.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        fs::write(desk.path("system/mock.toml"), bytes).expect("written");
        assert_eq!(run(&desk, &["--dry-run"], &[]).out, planned);
    }
    assert!(!desk.path("results").exists());
}

#[test]
fn nothing_outlives_a_killed_run_and_only_the_same_description_resumes_it() {
    let script = r#"start = ['sh', '-c', 'setsid sleep 600 & "$0" "$@"', '{here}/mock',"#;
    let desk = desk(&format!("{}{DRIVER}", LINES.replace("start = ['./mock',", script)), "");
    let child = desk.command(&[&RUN[..], &ENDLESS].concat()).spawn().expect("it starts");
    wait_until("the trial is over", || !desk.stored("manifest.json").is_empty());
    let logs = desk.only_run("results").join("logs");
    wait_until("the driver runs", || {
        fs::read_dir(&logs).into_iter().flatten().flatten().any(|it| it.path().join("the-driver.log").exists())
    });
    let processes = processes_in(&desk);
    assert!(processes.len() >= 10, "a run, and three processes for each member: {processes:?}");
    signal(&child, Signal::KILL);
    end(child);
    wait_until("all have ended", || !processes.iter().any(|&process| is_alive(process)));
    assert_eq!(fs::read_dir(logs).into_iter().flatten().count(), 0);

    let stored = desk.only_run("results");
    let resume = ["run", "--resume", stored.to_str().expect("UTF-8")];
    fails(&desk.run(&resume), 2, &["add --system /"]);
    describe(&desk, "changed", LINES);
    fails(&desk.run(&[&resume[..], &["--system", "changed/mock.toml"]].concat()), 2, &["differs from the description"]);
}

#[test]
fn an_interrupted_run_goes_on_with_the_command_that_it_prints() {
    let desk = desk(LINES, "");
    let child = desk.command(&[&RUN[..], &MANY_POINTS].concat()).spawn().expect("it starts");
    desk.wait_for_points(1);
    signal(&child, Signal::INT);
    let said = end(child);
    let stored = desk.wait_for_points(1);
    let (_, arguments) = said.err.split_once("\n  quorumbench ").unwrap_or_else(|| panic!("{said:?}"));
    let arguments: Vec<&str> = arguments.lines().next().expect("a line").split(' ').collect();
    let child = desk.command(&arguments).spawn().expect("it starts");
    desk.wait_for_points(stored + 1);
    signal(&child, Signal::INT);
    end(child);
}

#[test]
fn members_run_on_hosts_that_have_their_program() {
    let said = run(&desk(&LINES.replace("./mock", "./absent"), ""), &["--hosts", "here"], &[]);
    fails(&said, 2, &["here: ", "system/absent of `start` is not an executable"]);
    let line = &checked(&desk(&format!("{LINES}{DRIVER}env.SHARED = '{{here}}'"), KILL), &["--hosts", "here"], &[])[0];
    assert!(line["hosts"].is_object() && number(line, "/faults/0/leader_ns") > 0.0, "{line}");
}

#[test]
#[ignore = "long"]
fn emulated_links_delay_the_messages_between_members() {
    if !packets_work() {
        return;
    }
    for description in [LINES.to_owned(), http(STATUS), format!("{LINES}{DRIVER}")] {
        let line = &checked(&desk(&description, ""), &[], &["emulation=packets", "delay=10ms"])[0];
        // Each command waits for a follower's echo.
        assert!(number(line, "/response_ns/p50") >= 20e6, "{line}");
    }
}

#[test]
#[ignore = "long"]
fn etcd_fails_over_through_its_json_gateway_and_through_its_own_wire_protocol() {
    if !are_installed() {
        return;
    }
    let gateway = include_str!("../../../example/systems/etcd-http.toml");
    let compatible = format!("{}wire = 'etcd'", gateway.split("[http]").next().expect("a first part"));
    for description in [gateway, &compatible] {
        let line = &checked(&desk(description, KILL), &[], &[])[0];
        assert_eq!(trial_warnings(line), [""; 0]);
        assert!(number(line, "/faults/0/leader_ns") > 0.0 && line["faults"][0]["catch_up_ns"].is_number(), "{line}");
    }
}

#[test]
#[ignore = "long"]
fn the_gate_fails_a_slower_build_and_names_what_differs() {
    let desk = desk(&LINES.replace("'{flaw}'", "'slow'").replace(", flaw = 'none'", ""), "");
    describe(&desk, "base", &LINES.replace("'{flaw}'", "'none'").replace(", flaw = 'none'", ""));
    let set = ["arrival=closed", "outstanding=1", "reads=0", "until_answered=9", "repetitions=8"];
    let said = run(&desk, &["--base-system", "base/mock.toml", "--metric", "p50"], &set);
    assert!(said.code == Some(3) && said.out.contains("the description of mock"), "{said:?}");
    let text_of =
        |side| manifest(&desk.only_run("results").join(side))["protocols"]["mock"]["description"]["text"].to_string();
    assert!(text_of("base").contains("'none'") && text_of("new").contains("'slow'"));
}

#[test]
#[ignore = "long"]
fn tune_searches_the_settings_of_a_description_and_its_report_needs_no_description() {
    let desk = desk(LINES, "");
    let set = set_arguments(&["tune=mock.flaw", "flaw=slow,none", "reads=0", "rate=20", "until_answered=9"]);
    // On a busy machine, the generator's own delay exceeds the latency of the mock.
    let said = desk.run(&[&["tune"], &RUN[1..], &["--goal", "min-p50", "--json", "--accept-send-lag"], &set].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let search = desk.only_run("results");
    assert_eq!(whole(&said.out)["axes"]["mock.flaw"], serde_json::json!(["none", "slow"]));
    let reported = desk.run(&["report", search.to_str().expect("UTF-8")]);
    assert_eq!(reported.code, Some(0), "{reported:?}");
}

#[test]
#[ignore = "long"]
fn a_search_that_loses_writes_in_a_failover_is_invalid() {
    let set = ["tune=mock.flaw", "flaw=lossy,none", "reads=0", "keys=uniform:3"];
    let options = ["--goal", "min-p50", "--json", "--accept-send-lag"];
    let said = desk(LINES, KILL).run(&[&["tune"], &RUN[1..], &options, &set_arguments(&set)].concat());
    assert!(said.code == Some(5) && said.err.contains("mock has lost"), "{said:?}");
    assert_eq!(whole(&said.out)["verdict"], "failed");
}
