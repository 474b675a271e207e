//! Placement of nodes on hosts, as a run stores it and warns of it. The hosts have names, and are all this machine.

use serde_json::{Value as Json, json};

use super::CONFIG;
use crate::support::desk::{Desk, PROGRAM, fails, whole};
use crate::support::{edit_manifest, manifest};

/// Writes `lab.toml` with a host for each letter, which `reach` opens a shell on.
fn write_hosts(desk: &Desk, letters: &str, reach: &str) {
    let hosts: Vec<_> = letters.chars().map(|name| format!("{{name = '{name}', address = '127.0.0.1'}}")).collect();
    let text = format!("reach = 'env HOST={{host}} {reach}'\nprogram = '{PROGRAM}'\nhosts = [{}]\n", hosts.join(", "));
    std::fs::write(desk.path("lab.toml"), text).expect("written");
}

/// Runs the config over the hosts of `lab.toml`, and returns the stored points.
fn points(desk: &Desk, more: &[&str]) -> Vec<Json> {
    let said = desk.run(&[&["run", "x.toml", "--hosts", "lab.toml", "--json"], more].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    whole(&said.out)["points"].as_array().expect("points").clone()
}

fn is_warned(point: &Json, code: &str) -> bool {
    let warnings = point["warnings"].as_array().expect("warnings");
    warnings.iter().any(|warning| warning.as_str().expect("text").starts_with(code))
}

#[test]
fn clients_have_one_host_in_all_configs_whichever_point_is_chosen() {
    let desk = Desk::new(CONFIG);
    std::fs::write(desk.path("y.toml"), "name = 'y'\n[cluster]\nreplicas = [3, 5]\n[load]\nclients = 2")
        .expect("written");
    let said = desk.run(&["run", "x.toml", "y.toml", "--hosts", "a,b,c,d,e,f", "--point", "1", "--dry-run"]);
    assert_eq!(said.out.matches("replicas on a, b, c; clients on f, f\n").count(), 2, "{said:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn each_point_stores_its_hosts_and_warns_of_shared_ones() {
    let desk = Desk::new(CONFIG);
    write_hosts(&desk, "abcd", "sh");
    for point in points(&desk, &["--set", "replicas=[3,5]"]) {
        let is_large = point["axes"]["replicas"] == 5;
        let replicas = if is_large { json!(["a", "b", "c", "b", "c"]) } else { json!(["a", "b", "c"]) };
        assert_eq!((&point["hosts"]["replicas"], &point["hosts"]["clients"]), (&replicas, &json!(["d", "d"])));
        assert_eq!([&point["chosen"]["leader_host"], &point["chosen"]["client_host"]], ["a", "own"]);
        assert!(point["hosts"]["clock_error_ns"].as_u64() > Some(0), "{point}");
        assert_eq!(is_warned(&point, "shared_hosts"), is_large);
    }
}

#[test]
#[ignore = "long"]
fn a_client_that_is_served_on_its_own_host_is_warned_of() {
    let desk = Desk::new(CONFIG);
    write_hosts(&desk, "abc", "sh");
    for point in points(&desk, &["--set", "groups=[1,3]", "--set", "protocol=[raft,star]"]) {
        let all_lead = point["axes"]["groups"] == 3;
        assert_eq!(point["hosts"]["clients"], json!(["c", "c"]));
        assert!(
            is_warned(&point, "shared_hosts") == all_lead && (all_lead || is_warned(&point, "shared_cores")),
            "{point}"
        );
    }
}

#[test]
#[ignore = "long"]
fn a_run_is_resumed_only_with_its_hosts_in_their_places() {
    let desk = Desk::new(CONFIG);
    write_hosts(&desk, "abcde", "sh");
    points(&desk, &[]);
    let run = desk.only_run("results");
    assert!(manifest(&run)["host"]["round_trips_ns"]["1-4"].as_u64() > Some(0));
    // The roles that a larger config on the same command line brings about.
    edit_manifest(&run, |manifest| {
        manifest["state"] = "interrupted".into();
        manifest["host"]["roles"] = "4 for replicas, 1 for clients".into();
        manifest["host"]["round_trips_ns"] = json!({});
        manifest["hosts"][3]["for"] = json!(["replicas"]);
    });
    std::fs::write(run.join("points.jsonl"), "").expect("emptied");
    let resume = || desk.run(&["run", "--resume", &run.display().to_string(), "--hosts", "lab.toml"]);
    write_hosts(&desk, "edcba", "sh");
    fails(&resume(), 2, &["order of hosts: a b c d e, and now e d c b a"]);
    write_hosts(&desk, "abcdf", "sh");
    let said = resume();
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(whole(&desk.stored("points.jsonl"))["hosts"]["clients"], json!(["f", "f"]));
}

#[test]
#[ignore = "long"]
fn one_host_without_rings_makes_tcp_tokio_everywhere() {
    let desk = Desk::new(CONFIG);
    let forbidden = "strace -f --seccomp-bpf -o /dev/null -e trace=io_uring_setup -e inject=io_uring_setup:error=EPERM";
    let reach = desk.script("reach", &format!("if [ $HOST = b ]; then exec {forbidden} sh; else exec sh; fi"));
    write_hosts(&desk, "abcd", &reach.display().to_string());
    assert_eq!(points(&desk, &["--set", "transport=tcp"])[0]["axes"]["transport"], "tokio-tcp");
    assert_eq!(manifest(&desk.only_run("results"))["spec"]["cluster"]["transport"], "tokio-tcp");
}

/// Orders take 100 ms to the hosts and answers none, which looks like 50 ms each way.
#[test]
#[ignore = "long"]
fn a_fault_has_the_time_at_which_it_reached_its_host() {
    let fault = |kind, at| format!("[[faults]]\nkind = '{kind}'\ntarget = 'follower'\nat = '{at}'\nfor = '1s'\n");
    let config = CONFIG.replace("'2m'", "'4s'").replace("until_answered = 400\n", "");
    let desk = Desk::new(&(config + &fault("pause", "0s") + &fault("kill", "2s")));
    let late = "perl -e '$| = 1; while (sysread STDIN, $bytes, 1e6) { select undef, undef, undef, 0.1; print $bytes }'";
    write_hosts(&desk, "abcd", &desk.script("reach", &format!("{late} | sh")).display().to_string());
    let point = points(&desk, &["--check", "--set", "durability=page-cache", "--set", "segment=256KiB"]).remove(0);
    let events = point["events"].as_array().expect("events");
    let faults = events.iter().filter(|event| event["kind"] != "leader" && event["kind"] != "caught-up");
    let planned = [("paused", 0), ("resumed", 1000), ("killed", 2000), ("restarted", 3000)];
    for event in faults.clone() {
        let (_, ms) = planned.iter().find(|(kind, _)| event["kind"] == *kind).expect("a planned event");
        assert!(event["at_ns"].as_i64() > Some((ms + 25) * 1_000_000), "{event}");
    }
    assert!(faults.count() > 0 && point["checked"] == true && is_warned(&point, "loose_clocks"), "{point}");
}
