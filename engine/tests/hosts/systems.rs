//! Members of systems on hosts that have names, and are all this machine. The long tests need etcd and `ZooKeeper`.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use quorumbench_testing::{skip, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value as Json, json};

use crate::support::alive::is_alive;
use crate::support::desk::{Desk, PROGRAM, Said, end, fails, signal, whole};
use crate::support::servers::free_address;
use crate::support::set_arguments;
use crate::support::story::number;

pub(super) const CONFIG: &str = "name = 'x'
cluster = { protocol = 'etcd' }
load = { rate = 200, reads = 0.5, keys = 'uniform:20' }
run = { warmup = '10ms', duration = '3m', until_answered = 100 }
";
pub(super) const FAULTS: &str =
    "faults = [{ at = '10ms', kind = 'kill', for = '10ms' }, { at = '30ms', kind = 'pause', for = '10ms' }]";
const HOSTS: [&str; 3] = ["a", "b", "c"];

pub(super) fn is_installed() -> bool {
    let is_installed =
        Command::new("etcd").arg("--version").output().is_ok() && Path::new("/usr/share/java/zookeeper.jar").exists();
    if !is_installed {
        skip("systems", "etcd or ZooKeeper is not installed");
    }
    is_installed
}

/// Returns a desk with three hosts in `lab.toml`. Each has a home, and an address on loopback.
fn desk(config: &str) -> Desk {
    let desk = Desk::new(config);
    HOSTS.iter().for_each(|name| fs::create_dir(desk.path(name)).expect("a home"));
    let hosts: Vec<_> =
        (1..).zip(HOSTS).map(|(n, name)| format!("{{name = '{name}', address = '127.41.0.{n}'}}")).collect();
    let reach = format!("env HOME={}/{{host}} sh", desk.folder.path().display());
    let text = format!("reach = '{reach}'\nprogram = '{PROGRAM}'\nfolder = '~/logs'\nhosts = [{}]", hosts.join(", "));
    fs::write(desk.path("lab.toml"), text).expect("written");
    desk
}

fn command(desk: &Desk, set: &[&str]) -> Command {
    desk.command(&[&["run", "x.toml", "--hosts", "lab.toml", "--quiet", "--check"][..], &set_arguments(set)].concat())
}

fn run(desk: &Desk, set: &[&str]) -> Said {
    command(desk, set).output().expect("the program runs").into()
}

fn has_logs(desk: &Desk) -> bool {
    HOSTS.iter().any(|name| desk.path(name).join("logs").exists())
}

fn is_warned(point: &Json, code: &str) -> bool {
    point["warnings"]
        .as_array()
        .expect("warnings")
        .iter()
        .any(|warning| warning.as_str().expect("text").starts_with(code))
}

#[test]
fn a_dry_run_places_the_clients_of_members_on_a_host_that_is_left() {
    let dry_run = |hosts, set| Desk::new(CONFIG).run(&["run", "x.toml", "--dry-run", "--hosts", hosts, "--set", set]);
    for (hosts, clients) in [("a,b,c,d", "d"), ("a,b,c", "this machine")] {
        let said = dry_run(hosts, "protocol=etcd");
        assert!(said.out.contains(&format!("replicas on a, b, c; clients on {clients}\n")), "{said:?}");
    }
    let said = dry_run("a,b,c,d", "replicas=5");
    assert!(said.out.contains("replicas on a, b, c, d, b; clients on this machine\n"), "{said:?}");
    let said = dry_run("a,b,c", "etcd.program=only-there");
    assert!(said.code == Some(0) && !said.err.contains("only-there"), "{said:?}");
    fails(&dry_run("a,b,c", "etcd.endpoints=a:1"), 2, &["because of etcd.endpoints"]);
    fails(&dry_run("a,b,c", "base_port=65530"), 2, &["at most 65526"]);
}

#[test]
fn each_host_that_lacks_the_program_is_named_before_the_run() {
    let desk = desk(CONFIG);
    desk.script("b/store", "");
    let said = run(&desk, &["etcd.program=~/store"]);
    fails(&said, 1, &["a: `etcd.program`", "c: `etcd.program`"]);
    assert!(!said.err.contains("b: ") && !desk.path("results").exists() && !has_logs(&desk), "{said:?}");
}

#[test]
fn a_host_that_lacks_its_address_is_refused() {
    let desk = desk(CONFIG);
    let hosts = fs::read_to_string(desk.path("lab.toml")).expect("hosts");
    // No host has this address.
    fs::write(desk.path("lab.toml"), hosts.replace("127.41.0.2", "0.0.0.0")).expect("written");
    fails(&run(&desk, &[]), 1, &["b: a member of etcd listens only on its host's address"]);
}

#[test]
fn a_member_that_ends_is_quoted_with_its_host() {
    let desk = desk(CONFIG);
    for name in HOSTS {
        desk.script(&format!("{name}/store"), &format!("echo 'SLF4J: no logger'; echo 'no room on {name}'; exit 3"));
    }
    let said = run(&desk, &["etcd.program=~/store", "leader=1"]);
    let quote = "b: member 1 ended with exit code 3; its output has \"SLF4J: no logger\", \"no room on b\"";
    assert!(said.code == Some(1) && said.err.matches(quote).count() == 1, "{said:?}");
    assert!(desk.stored("member-logs/1/member-1.log").contains("no room on b") && !has_logs(&desk), "{said:?}");
}

/// The member never listens, so the run stays in its start. Its child stands for the server that a script starts.
#[test]
#[ignore = "long unless optimised"]
fn members_their_children_and_their_files_end_however_the_run_ends() {
    for (target, stop, cause) in [
        ("run", Signal::INT, "interrupted"),
        ("run", Signal::KILL, ""),
        ("keeper", Signal::KILL, "a: the process that watches member 0 was killed by signal 9"),
        ("keeper of a stopped sweeper", Signal::KILL, "was killed by signal 9"),
        ("agent", Signal::KILL, "a: the connection was closed"),
    ] {
        let desk = desk(CONFIG);
        let member = "sleep 600 & echo $$ $! $PPID $(cut -d' ' -f4 /proc/$PPID/stat) >~/new; mv ~/new ~/ids; wait";
        HOSTS.iter().for_each(|name| drop(desk.script(&format!("{name}/store"), member)));
        let child = command(&desk, &["etcd.program=~/store"]).spawn().expect("it starts");
        wait_until("the first member runs", || desk.path("a/ids").exists());
        let ids = fs::read_to_string(desk.path("a/ids")).expect("ids");
        let ids: Vec<Pid> = ids.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect();
        let [_, _, keeper, agent] = ids[..] else { panic!("four ids: {ids:?}") };
        match target {
            "run" => signal(&child, stop),
            "keeper" => kill_process(keeper, stop).expect("it runs"),
            "keeper of a stopped sweeper" => {
                stop_sweeper(keeper);
                kill_process(keeper, stop).expect("it runs");
            }
            _ => kill_process(agent, stop).expect("it runs"),
        }
        let said = end(child);
        assert!(said.err.contains(cause), "{target}: {said:?}");
        wait_until("no process and no file is left", || !ids.iter().copied().any(is_alive) && !has_logs(&desk));
    }
}

/// Stops the first child of a keeper, once that handles SIGHUP.
fn stop_sweeper(keeper: Pid) {
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", keeper.as_raw_pid())).expect("it runs");
    let sweeper: i32 = children.split_whitespace().next().and_then(|id| id.parse().ok()).expect("a sweeper");
    let status = |field: &str| {
        let all = fs::read_to_string(format!("/proc/{sweeper}/status")).expect("it runs");
        all.lines().find_map(|line| line.strip_prefix(field)).expect("a field").trim().to_owned()
    };
    wait_until("it handles SIGHUP", || u64::from_str_radix(&status("SigCgt:"), 16).is_ok_and(|mask| mask & 1 == 1));
    kill_process(Pid::from_raw(sweeper).expect("an id"), Signal::STOP).expect("it runs");
    wait_until("it is stopped", || status("State:").starts_with('T'));
}

#[test]
#[ignore = "long"]
fn etcd_on_hosts_elects_catches_up_and_stays_linearizable_under_signals() {
    if !is_installed() {
        return;
    }
    let desk = desk(&format!("{CONFIG}{FAULTS}"));
    let said = run(&desk, &[]);
    assert!(said.code == Some(0) && !has_logs(&desk), "{said:?}");
    let line = &whole(&desk.stored("points.jsonl"));
    for fault in ["/faults/0", "/faults/1"] {
        assert!(number(line, &format!("{fault}/leader_ns")) > 0.0 && number(line, &format!("{fault}/lost")) == 0.0);
    }
    let [all, members] = ["cpu", "replica_cpu"].map(|of| number(line, &format!("/cost/{of}_ns_per_command")));
    assert!(number(line, "/faults/0/catch_up_ns") > 0.0 && 0.0 < members && members < all, "{line}");
    assert!(line["system"]["command"].to_string().contains("--listen-client-urls=https://127.41.0.1:"), "{line}");
    // All hosts are this machine, and the last one stands for it.
    assert_eq!((&line["hosts"]["replicas"], &line["hosts"]["clients"]), (&json!(HOSTS), &json!(["c"])));
    assert!(is_warned(line, "shared_cores") || is_warned(line, "shared_hosts"), "{line}");
}

#[test]
#[ignore = "long"]
fn members_on_hosts_let_in_no_other_run() {
    if !is_installed() {
        return;
    }
    for (system, scheme) in [("etcd", "https://"), ("zookeeper", "")] {
        let (desk, stranger) = (desk(CONFIG), Desk::new(CONFIG));
        let port = free_address().rsplit(':').next().expect("a port").to_owned();
        let (protocol, address) = (format!("protocol={system}"), format!("127.41.0.1:{port}"));
        let set = [&protocol, &format!("base_port={port}"), "replicas=1", "until_answered=1000000"];
        let child = command(&desk, &set).spawn().expect("it starts");
        let certificate = || {
            let found = Command::new("find").arg(desk.path("a")).args(["-name", "certificate.pem"]).output();
            Said::from(found.expect("it runs")).out
        };
        // The test of the links listens on the same port earlier.
        wait_until("the member listens", || !certificate().is_empty() && TcpStream::connect(&address).is_ok());
        let mut set = vec![protocol, format!("{system}.endpoints={scheme}{address}")];
        if system == "etcd" {
            // Anyone can get the certificate from the member.
            set.push(format!("etcd.ca={}", certificate().trim()));
        }
        let set: Vec<&str> = set.iter().map(String::as_str).collect();
        let said = stranger.run(&[&["run", "x.toml", "--quiet"][..], &set_arguments(&set)].concat());
        signal(&child, Signal::INT);
        end(child);
        assert!(said.code == Some(1) && said.err.contains(&format!("{address}: ")), "{said:?}");
    }
}

#[test]
#[ignore = "long"]
fn zookeeper_serves_on_hosts() {
    if !is_installed() {
        return;
    }
    let desk = desk(CONFIG);
    let said = run(&desk, &["protocol=zookeeper"]);
    assert!(said.code == Some(0) && !has_logs(&desk), "{said:?}");
    let line = &whole(&desk.stored("points.jsonl"));
    assert!(line["checked"] == true && line["hosts"]["replicas"] == json!(HOSTS), "{line}");
}
