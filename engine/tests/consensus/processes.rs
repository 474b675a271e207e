//! Replicas and clients in separate processes: the results are the same as with threads, and no process remains, whichever
//! one dies.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStderr, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_harness::cluster::{self, DriveError, EventKind, Extras, Fault, FaultKind, Measured, Target};
use quorumbench_machines::remote::{self, Connected, HostList};
use quorumbench_protocols::NodeId;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value as Json;
use support::alive::{children, is_alive, stopped_children, wait_until};
use support::checked::checked;
use support::desk::{Desk, ENDLESS, PROGRAM, Said, end, fails, signal, whole};
use support::{manifest, points_on_disk, set_arguments, uring_works};

use crate::support;

const CONFIG: &str = "name = 'processes'
[cluster]
transport = 'tokio-tcp'
machine = 'kv'
election_timeout = '10m'
placement = 'processes'
[load]
rate = 2000
clients = 2
reads = 0.5
keys = 'uniform:50'
[run]
warmup = '50ms'
duration = '2m'
until_answered = 400
";

/// Arguments that place the processes.
fn hosts() -> &'static [&'static str] {
    if on_hosts() { &["--hosts", "here,here,here,here"] } else { &[] }
}

/// Returns whether these tests are part of `processes_on_hosts`.
fn on_hosts() -> bool {
    module_path!().ends_with("on_hosts")
}

/// Returns the settings that place the processes of a run by the library.
fn placed() -> &'static str {
    static CONNECTED: OnceLock<Connected> = OnceLock::new();
    cluster::set_program(PROGRAM);
    if !on_hosts() {
        return "placement=processes";
    }
    // Hosts must run the same commit, and the library may have been built at an earlier one than the program.
    quorumbench_machines::host::set_commit(quorumbench_commit::commit!());
    let list = HostList::parse(hosts()[1]).expect("a list");
    CONNECTED.get_or_init(|| remote::connect(&list).expect("they are here"));
    "placement=hosts"
}

/// Returns the parents of a run's nodes: the run, or the agents on its hosts.
fn parents(run: Pid) -> Vec<Pid> {
    if on_hosts() { children(run).into_iter().map(|(_, agent)| agent).collect() } else { vec![run] }
}

/// Runs the config successfully, and returns its points.
fn points(arguments: &[&str]) -> Vec<Json> {
    let desk = Desk::new(CONFIG);
    let said = desk.run(&[&["run", "x.toml", "--json", "--check"], arguments].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(!points_on_disk(&desk.only_run("results")).is_empty());
    whole(&said.out)["points"].as_array().expect("points").clone()
}

fn every_protocol(transport: &str) {
    let set = set_arguments(&[transport, "protocol=[echo,star,raft,multipaxos,zab,paxos]", "until_answered=2000"]);
    let points = points(&[&set, hosts()].concat());
    assert_eq!(points.len(), 6);
    for point in points {
        let label = &point["axes"]["protocol"];
        assert_eq!((&point["checked"], &point["errors"]), (&true.into(), &0.into()), "{label}: {point}");
        assert!(point["commands"].as_u64() > Some(1000), "{label}: {point}");
        // Another test's node may still connect to this port, if the port was free for a moment.
        let disturbed = |warning: &Json| {
            let text = warning.as_str().unwrap_or_default();
            let knocked = text.starts_with("disturbed: 0 connections lost") && text.ends_with(" 0 malformed frames");
            text.starts_with("disturbed") && !knocked
        };
        assert!(!point["warnings"].as_array().expect("warnings").iter().any(disturbed), "{label}: {point}");
        let [all, replicas, clients] = ["", "replica_", "client_"]
            .map(|role| point["cost"][format!("{role}cpu_ns_per_command")].as_f64().expect("a number"));
        assert!(replicas > 0.0 && clients > 0.0 && all > 0.99 * (replicas + clients), "{label}: {all} {point}");
        for role in ["replica", "client"] {
            let rss = point["memory"][format!("{role}_rss_bytes")].as_u64().expect("each has its own");
            assert!((1 << 20..1 << 32).contains(&rss), "{label}: {rss}");
        }
    }
}

#[test]
fn the_check_gets_the_commands_that_a_client_chose_from_its_answers() {
    let line = &points(&set_arguments(&["cas=0.2", "rmw=0.2", "inserts=0.1", "keys=latest:5", "groups=2"]))[0];
    assert!(line["checked"] == true && line["operations"]["conflicts"].as_f64() > Some(0.0), "{line}");
}

#[test]
#[ignore = "long"]
fn every_protocol_on_tokio_tcp() {
    every_protocol("transport=tokio-tcp");
}

#[test]
#[ignore = "long"]
fn every_protocol_on_uring() {
    if uring_works() {
        every_protocol("transport=uring");
    }
}

/// Collects the names of all fields in a document.
fn names(document: &Json, path: &str, into: &mut BTreeSet<String>) {
    for (name, value) in document.as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        names(value, &path, into);
        into.insert(path);
    }
}

#[test]
#[ignore = "long"]
fn a_result_looks_the_same_as_with_threads() {
    let raft = |place: &[&str]| {
        let points = points(&[&["--set", "protocol=[echo,raft]"], place].concat());
        points.into_iter().find(|point| point["axes"]["protocol"] == "raft").expect("a point of Raft")
    };
    let (threads, processes) = (raft(&["--set", "placement=threads"]), raft(hosts()));
    let [mut expected, mut found] = [BTreeSet::new(), BTreeSet::new()];
    names(&threads, "", &mut expected);
    names(&processes, "", &mut found);
    if on_hosts() {
        expected.extend([".hosts", ".hosts.replicas", ".hosts.clients", ".hosts.clock_error_ns"].map(String::from));
        expected.extend([".chosen.leader_host", ".chosen.client_host", ".host_cpus"].map(String::from));
        expected.extend(["", ".busiest", ".retransmits", ".timeouts"].map(|field| format!(".connections{field}")));
        expected.retain(|name| !name.starts_with(".layout"));
    }
    // A line has these only if its nodes fell behind or stood still.
    let is_of_any_run =
        |name: &String| ![".limit", ".saturated", ".stalls", ".other_outage"].iter().any(|part| name.starts_with(part));
    found.retain(is_of_any_run);
    expected.retain(is_of_any_run);
    assert_eq!(found, expected);
    assert!(threads["memory"]["replica_rss_bytes"].is_null(), "one process holds all: {threads}");
    let is_slow = processes["warnings"].to_string().contains("slow_floor: the baseline echo ");
    assert_ne!(processes["floor"]["echo_p50_ratio"].is_f64(), is_slow, "a baseline of its own kind: {processes}");
}

/// Runs and traces three replicas and three clients in processes.
fn with_faults(set: &[&str], faults: &[Fault]) -> Measured {
    checked(&[&[placed(), "transport=tokio-tcp"], set].concat(), faults).0
}

#[test]
#[ignore = "long"]
fn a_leader_that_is_killed_is_followed_by_another() {
    for protocol in ["protocol=raft", "protocol=multipaxos", "protocol=zab"] {
        let outcome = with_faults(&[protocol], &[Fault::new(Duration::ZERO, FaultKind::Kill)]);
        let victim = outcome.faults[0].node;
        let leaders: Vec<_> = outcome.events.iter().filter(|event| event.kind == EventKind::Leader).collect();
        assert!(leaders.iter().any(|event| Some(event.node) == victim), "{protocol}: {:?}", outcome.events);
        assert_ne!(leaders.last().map(|event| event.node), victim, "{protocol}: {:?}", outcome.events);
    }
}

/// Over QUIC, neither a killed process nor the kernel closes its connections. All others dial replica 0, and must notice its
/// restart at once, not after the idle timeout of an hour.
#[test]
#[ignore = "long"]
fn a_killed_replica_reconnects_over_quic_at_once() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = format!("storage.path={}", folder.path().display());
    let kill = Fault::new(Duration::ZERO, FaultKind::Kill).on(Target::Id(0)).lasting(Duration::from_millis(1));
    for protocol in ["protocol=raft", "protocol=zab"] {
        let quic = [placed(), "transport=quic", "idle_timeout=1h"];
        let (outcome, _) =
            checked(&[&quic[..], &["durability=page-cache", "segment=256KiB", &path, protocol]].concat(), &[kill]);
        let of_0 = outcome.events.iter().filter(|event| event.node == NodeId(0)).map(|event| event.kind);
        let of_0: Vec<_> =
            of_0.skip_while(|kind| *kind != EventKind::Killed).filter(|kind| *kind != EventKind::Leader).collect();
        assert!(matches!(of_0[..], [_, EventKind::Restarted, EventKind::CaughtUp { .. }, ..]), "{protocol}: {of_0:?}");
    }
}

#[test]
#[ignore = "long"]
fn a_leader_hands_over_when_told() {
    let outcome = with_faults(&[], &[Fault::new(Duration::ZERO, FaultKind::Transfer)]);
    let kinds: Vec<_> = outcome.events.iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Leader, EventKind::Transfer, EventKind::Leader]);
}

#[test]
#[ignore = "long"]
fn no_replica_comes_back_blank() {
    let faults = [Fault::new(Duration::from_millis(10), FaultKind::Restart)];
    for protocol in ["raft", "echo"] {
        let placement = placed().trim_start_matches("placement=");
        let spec = support::spec(&format!("[cluster]\nprotocol = '{protocol}'\nplacement = '{placement}'"));
        let measured = cluster::measure(
            &spec.points()[0],
            spec.run(),
            1,
            &faults,
            Extras::default(),
            &AtomicBool::new(false),
            &mut |_| (),
        );
        assert!(matches!(measured, Err(DriveError::Blank)), "{protocol}: {measured:?}");
    }
}

/// Each kind of fault except kills, on a follower, from the config to the result.
#[test]
#[ignore = "long"]
fn faults_are_done_to_processes_as_to_threads() {
    let faults = [("pause", "", "resumed"), ("partition", "", "healed"), ("slow-link", "extra = '5ms'", "recovered")];
    for (kind, more, ends) in faults {
        let fault = format!("[[faults]]\nat = '20ms'\nfor = '170ms'\nkind = '{kind}'\ntarget = 'follower'\n{more}\n");
        let desk = Desk::new(&format!("{CONFIG}{fault}"));
        let said = desk.run(&[&["run", "x.toml", "--json", "--check", "--set=commands=1"], hosts()].concat());
        assert_eq!(said.code, Some(0), "{kind}: {said:?}");
        let point = &whole(&said.out)["points"][0];
        let events: Vec<_> = point["events"].as_array().expect("events").iter().collect();
        let at = |kind: &str| {
            let event = events.iter().find(|event| event["kind"] == kind);
            event.unwrap_or_else(|| panic!("{kind} in {events:?}"))["at_ns"].as_i64().expect("a number")
        };
        let (ended, caught_up) = (at(ends), at("caught-up"));
        assert!(ended >= 190_000_000 && caught_up >= ended, "{kind}: {events:?}");
        assert!(point["completed_per_s"].as_f64() > Some(0.0), "{kind}: the others go on");
        let report = &point["faults"][0];
        let number = |name: &str| report[name].as_u64().unwrap_or_else(|| panic!("{kind}: {name} of {report}"));
        assert!(kind == "slow-link" || number("lag_slots") > 20, "{kind}: {report}");
        assert_eq!(number("catch_up_ns").cast_signed(), caught_up - ended, "{kind}: {report}");
    }
}

/// A replica is paused at 20 ms and killed during the pause. Each case has the kill, the length of the pause, the expected
/// events, and whether the pause and the kill end.
#[test]
#[ignore = "long"]
fn a_replica_may_die_while_it_stands_still() {
    use EventKind::{Killed, Paused, Restarted, Resumed};
    let folder = tempfile::tempdir().expect("a folder");
    let path = format!("storage.path={}", folder.path().display());
    let ms = Duration::from_millis;
    let [kill, restart] = [FaultKind::Kill, FaultKind::Restart].map(|kind| Fault::new(ms(21), kind));
    let cases = [
        (kill.lasting(ms(60)), 40, vec![Paused, Killed, Restarted], [false, true]),
        (kill.lasting(ms(10)), 60, vec![Paused, Killed, Restarted, Paused, Resumed], [true, true]),
        (restart, 60, vec![Paused, Killed, Restarted, Paused, Resumed], [true, true]),
        (kill, 40, vec![Paused, Killed], [false, false]),
    ];
    for placement in [placed(), "placement=threads"] {
        for (death, lasts, happens, ends) in &cases {
            let pause = Fault::new(ms(20), FaultKind::Pause).on(Target::Id(1)).lasting(ms(*lasts));
            let faults = [pause, death.on(Target::Id(1))];
            let set = [placement, "durability=page-cache", "segment=256KiB", &path, "protocol=multipaxos"];
            let outcome = with_faults(&set, &faults);
            let of_1 = outcome.events.iter().filter(|event| event.node == NodeId(1) && event.at_ns >= 0);
            let told: Vec<_> = of_1.filter(|event| happens.contains(&event.kind)).collect();
            let kinds: Vec<_> = told.iter().map(|event| event.kind).collect();
            assert_eq!(&kinds, happens, "{placement}, {death:?}: {:?}", outcome.events);
            let at = |kind| told.iter().find(|event| event.kind == kind).map(|event| event.at_ns);
            let entries: Vec<_> = outcome.faults.iter().map(|fault| (fault.at_ns, fault.until_ns)).collect();
            let expected = [(Paused, Resumed), (Killed, Restarted)].map(|(begins, ends)| (at(begins), at(ends)));
            assert_eq!(entries, expected, "{placement}, {death:?}");
            assert_eq!(expected.map(|(_, until)| until.is_some()), *ends, "{placement}, {death:?}");
            let caught_up = outcome.faults[1].catch_up_ns.is_some();
            assert_eq!(caught_up, ends[1], "{placement}, {death:?}: {:?}", outcome.events);
        }
    }
}

/// A run whose first point is finished. The second has too few commands ever to end.
struct InTheSecond {
    desk: Desk,
    run: Child,
    err: BufReader<ChildStderr>,
    /// Three replicas and two clients.
    children: Vec<(String, Pid)>,
}

impl InTheSecond {
    fn new() -> Self {
        let desk = Desk::new(CONFIG);
        let set = set_arguments(&["rate=[2000,0.001]", "run.duration=1h"]);
        let mut command = desk.command(&[&["run", "x.toml"], &set[..], hosts()].concat());
        let mut run = command.process_group(0).spawn().expect("run");
        let mut err = BufReader::new(run.stderr.take().expect("piped"));
        let mut lines = String::new();
        while !lines.contains("commands/s") {
            assert!(err.read_line(&mut lines).expect("UTF-8") > 0, "{lines}");
        }
        let mut found = Vec::new();
        let names = ["client 0", "client 1", "replica 0", "replica 1", "replica 2"];
        wait_until("five children", || {
            found = parents(Pid::from_child(&run)).into_iter().flat_map(children).collect();
            found.sort_by(|a, b| a.0.cmp(&b.0));
            found.iter().map(|(name, _)| name.as_str()).eq(names)
        });
        Self { desk, run, err, children: found }
    }

    fn child(&self, name: &str) -> Pid {
        self.children.iter().find(|(each, _)| each == name).expect("it is there").1
    }

    /// Waits for the run to fail, and returns its output. Checks that only finished points are stored.
    fn fails(mut self, state: &str) -> Said {
        let mut said = end(self.run);
        self.err.read_to_string(&mut said.err).expect("UTF-8");
        assert_eq!(said.code, Some(1), "{said:?}");
        for (name, process) in &self.children {
            assert!(!is_alive(*process), "{name} outlives its run");
        }
        let dir = self.desk.only_run("results");
        let manifest = manifest(&dir);
        let finished = points_on_disk(&dir).len();
        assert_eq!(finished, 1, "{said:?}");
        assert_eq!((&manifest["state"], &manifest["finished_points"]), (&state.into(), &finished.into()));
        let stored = format!("{finished} of {} points are finished and stored in ", manifest["planned_points"]);
        assert!(said.err.contains(&stored), "{said:?}");
        said
    }
}

#[test]
#[ignore = "long"]
fn a_child_that_dies_is_named_before_the_end_of_the_point() {
    for name in ["replica 1", "client 0"] {
        let run = InTheSecond::new();
        let child = run.child(name);
        kill_process(child, Signal::KILL).expect("it runs");
        let said = run.fails("failed");
        let host = if on_hosts() { " on here" } else { "" };
        let what =
            format!("error: rate=0.001: {name}{host} (process {}) was killed by signal 9\n", child.as_raw_nonzero());
        assert!(said.err.contains(&what), "{said:?}");
    }
}

#[test]
#[ignore = "long"]
fn a_client_that_stands_still_ends_with_its_run() {
    let run = InTheSecond::new();
    kill_process(run.child("client 1"), Signal::STOP).expect("it runs");
    signal(&run.run, Signal::INT);
    run.fails("interrupted");
}

#[test]
#[ignore = "long"]
fn children_die_with_their_parent() {
    let InTheSecond { run, children, .. } = InTheSecond::new();
    // A stopped process cannot notice the death of its parent.
    kill_process(children[2].1, Signal::STOP).expect("it runs");
    signal(&run, Signal::KILL);
    for (name, process) in children {
        wait_until(&format!("{name} is gone"), || !is_alive(process));
    }
    assert_eq!(end(run).code, None);
}

/// The replica is killed while it still prepares its log, whose files are filled before use, and again as soon as it is back.
/// The others suffice to start the run.
#[test]
#[ignore = "long"]
fn a_replica_killed_before_it_had_a_log_starts_empty() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = format!("storage.path={}", folder.path().display());
    let restart = Fault::new(Duration::ZERO, FaultKind::Restart).on(Target::Id(1));
    let set = ["durability=page-cache", "protocol=multipaxos", "warmup=0ms", "until_answered=1", &path];
    let outcome = with_faults(&set, &[restart; 2]);
    assert!(outcome.faults.iter().all(|fault| fault.until_ns.is_some()), "{:?}", outcome.events);
}

/// A stopped replica that is killed is stopped again at its restart, before it can run any code.
#[test]
#[ignore = "long"]
fn a_node_paused_at_its_start_dies_with_its_parent() {
    let faults = "[[faults]]\nat = '50ms'\nkind = 'pause'\ntarget = 1\nfor = '9m'\n\
                  [[faults]]\nat = '1s'\nkind = 'kill'\ntarget = 1\nfor = '100ms'\nevery = '1s'\ntimes = 500\n";
    let desk = Desk::new(&format!("{CONFIG}{faults}"));
    let set = ["run", "x.toml", "--set", "durability=page-cache", "--set", "segment=256KiB"];
    let run = desk.command(&[&set, hosts(), &ENDLESS].concat()).spawn().expect("run");
    let stopped = || parents(Pid::from_child(&run)).into_iter().flat_map(stopped_children).next();
    let (mut first, mut second) = (None, None);
    wait_until("a replica that stands still", || {
        first = stopped();
        first.is_some()
    });
    wait_until("its next life", || {
        second = stopped().filter(|&child| Some(child) != first);
        second.is_some()
    });
    signal(&run, Signal::KILL);
    let second = second.expect("it was waited for");
    wait_until("it is gone", || !is_alive(second));
    assert_eq!(end(run).code, None);
}

#[test]
#[ignore = "long"]
fn ctrl_c_is_the_parents() {
    for by in [Signal::INT, Signal::TERM, Signal::HUP] {
        let run = InTheSecond::new();
        kill_process_group(Pid::from_child(&run.run), by).expect("it runs");
        let said = run.fails("interrupted");
        assert!(said.err.contains("error: interrupted") && !said.err.contains("signal"), "{said:?}");
    }
}

#[test]
#[ignore = "long"]
fn results_may_go_into_any_folder_that_the_system_has() {
    let desk = Desk::new(CONFIG);
    let folder = desk.path("").join(OsStr::from_bytes(b"caf\xe9"));
    let mut command = desk.command(&["run", "x.toml", "--quiet", "--out"]);
    let said = Said::from(command.arg(&folder).output().expect("run"));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(fs::read_dir(&folder).expect("a folder").count(), 1);
}

#[test]
#[ignore = "long"]
fn a_port_in_use_is_named() {
    // The port of the second replica.
    let (_taken, port) = support::port_after_a_free_one();
    let desk = Desk::new(CONFIG);
    let base_port = format!("base_port={}", port - 1);
    let said = desk.run(&[&["run", "x.toml", "--quiet", "--set", &base_port], hosts()].concat());
    assert_eq!(said.code, Some(1), "{said:?}");
    let what = format!("cannot listen on 127.0.0.1:{port}");
    assert!(said.err.contains(&what) && said.err.contains("base_port = 0"), "{said:?}");
}

#[test]
fn node_is_not_for_the_command_line() {
    let desk = Desk::new("");
    fails(&desk.run(&["node"]), 2, &["`node` is not for the command line", "cluster.placement"]);
    let (_, theirs) = UnixStream::pair().expect("a pair of sockets");
    let mut command = desk.command(&["node"]);
    let said = Said::from(command.stdin(Stdio::from(OwnedFd::from(theirs))).output().expect("run"));
    fails(&said, 2, &["`node` is not for the command line"]);
    assert!(!desk.run(&["--help"]).out.contains("node "), "nor in its help");
}

#[test]
#[ignore = "long"]
fn a_power_off_a_cut_and_a_burst_are_done_to_processes() {
    let faults = "[storage]\ndurability = 'fsync'\nsegment = '4MiB'
        [[faults]]\nat = '10ms'\nfor = '10ms'\nkind = 'power-off'\ntarget = 'follower'
        [[faults]]\nat = '30ms'\nfor = '10ms'\nkind = 'load'\nfactor = 2
        [[faults]]\nat = '50ms'\nfor = '10ms'\nkind = 'cut'\nfrom = 'leader'\nto = 'follower'\none_way = true";
    let desk = Desk::new(&format!("{CONFIG}{faults}"));
    let said = desk.run(&[&["run", "x.toml", "--json", "--check"], hosts()].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let point = &whole(&said.out)["points"][0];
    let kinds = point["events"].as_array().expect("events").iter().filter_map(|event| event["kind"].as_str());
    let steps: Vec<_> = kinds.filter(|kind| !["leader", "caught-up"].contains(kind)).collect();
    assert_eq!(steps, ["killed", "restarted", "load-changed", "load-changed", "cut", "mended"], "{point}");
    assert!(point["faults"][2]["lag_slots"].as_u64() > Some(0) && point["errors"] == 0, "{}", point["faults"]);
}

#[test]
#[ignore = "long"]
fn the_check_has_all_that_a_dead_majority_acknowledged() {
    let desk = Desk::new(&format!("{CONFIG}[[faults]]\nat = '10ms'\nkind = 'power-off'\ntarget = [0, 1]"));
    let set = set_arguments(&["resend=50ms", "load.timeout=100ms", "repetitions=3"]);
    let said = desk.run(&[&["run", "x.toml", "--check"], &set[..], hosts()].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
}
