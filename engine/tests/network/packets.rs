//! Links that carry real packets: they have the configured properties, TCP and QUIC work over them, and they are removed
//! completely. The tests are skipped, with the reason, if the machine or the user does not allow such links.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::process::Child;
use std::time::Duration;

use quorumbench_config::spec::Mover;
use quorumbench_harness::cluster::{EventKind, Fault, FaultKind, LinkCounts, Measured, probe_packets};
use quorumbench_testing::skip;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};
use serde_json::Value as Json;
use support::alive::{children, is_alive, wait_until};
use support::checked::checked;
use support::desk::{Desk, ENDLESS, Said, end, fails, signal, whole};
use support::story::Story;
use support::{manifest, measure, packets_work, packets_work_by, uring_works};

use crate::cli::unprivileged::filtered;
use crate::support;

/// Runs and traces three replicas and three clients over links.
fn run(set: &[&str], faults: &[Fault]) -> Measured {
    let links = ["network.emulation=packets", "network.delay=1ms", "network.client_delay=1ms"];
    checked(&[&links, set].concat(), faults).0
}

/// Returns the movers that work on this machine.
fn movers() -> impl Iterator<Item = Mover> {
    Mover::ALL.iter().copied().filter(|&mover| packets_work_by(mover))
}

fn counts(outcome: &Measured) -> LinkCounts {
    outcome.packets.as_ref().expect("there were links").together()
}

#[test]
#[ignore = "long"]
fn every_transport_over_links_that_lose() {
    let all = movers().flat_map(|mover| ["tokio-tcp", "quic", "uring"].map(|transport| (mover, transport)));
    for (mover, transport) in all {
        if transport == "uring" && !uring_works() {
            continue;
        }
        for placement in ["threads", "processes"] {
            let set = [format!("transport={transport}"), format!("placement={placement}"), format!("mover={mover}")];
            let set: Vec<_> =
                set.iter().map(String::as_str).chain(["network.loss=0.02", "until_answered=2000"]).collect();
            let outcome = run(&set, &[]);
            let LinkCounts { packets, lost, reordered, bytes, .. } = counts(&outcome);
            assert!(packets > 100 && lost > 0 && reordered == 0 && bytes > packets * 40, "{set:?}");
            // A command goes to the leader and back, and from there to a follower and back. A shorter time would bypass the
            // links.
            let fastest = outcome.recording.response.min();
            assert!(fastest >= 4_000_000, "{set:?}: {fastest}");
        }
    }
}

#[test]
#[ignore = "long"]
fn a_fault_makes_links_lose_packets() {
    if !packets_work() {
        return;
    }
    let config = "name = 'x'
        cluster = { transport = 'tokio-tcp', election_timeout = '10m' }
        network = { emulation = 'packets', delay = '1ms' }
        load = { arrival = 'closed', outstanding = 16 }
        batch = { commands = 1 }
        run = { warmup = '50ms', duration = '2m', until_answered = 2000 }
        faults = [{ at = '10ms', kind = 'loss', from = 0, to = 1, one_way = true, loss = 0.1, for = '10ms' }]";
    let ran = Story::of_text(config, &[]);
    let packets = ran.points[0].link.as_ref().and_then(|link| link.packets.as_ref()).expect("there were links");
    let lossy: Vec<_> =
        packets.links.iter().filter(|link| link.counts.lost > 0).map(|link| (link.from, link.to)).collect();
    assert_eq!(lossy, [(0, 1)]);
}

#[test]
#[ignore = "long"]
fn loss_is_what_it_was_to_be_alone_and_in_bursts() {
    for (mover, burst) in movers().flat_map(|mover| [1.0, 3.0].map(|burst| (mover, burst))) {
        // Lost packets make TCP wait, so many connections and large payloads are needed for enough packets. A
        // burst can silence a connection for minutes, so clients give up on it.
        let outcome = measure(
            &format!(
                "[cluster]\nprotocol = 'echo'\ntransport = 'tokio-tcp'\n[load]\narrival = 'closed'\nclients = 8\n\
                 payload = '512B'\ntimeout = '1s'\n[network]\nemulation = 'packets'\nmover = '{mover}'\nloss = 0.05\nloss_burst = {burst:?}\n\
                 [run]\nwarmup = '200ms'\nduration = '2m'\nuntil_answered = 5000\n"
            ),
            &[],
        );
        let LinkCounts { packets, lost, dropped, .. } = counts(&outcome);
        let (packets, lost) = (packets as f64, lost as f64);
        assert!(packets > 500.0 && dropped == 0, "{packets} {dropped}");
        // The variance of a two-state Markov chain's count: binomial, times 2 x burst - 1 for its memory.
        let deviation = (packets * 0.05 * 0.95 * (2.0 * burst - 1.0)).sqrt();
        assert!((lost - packets * 0.05).abs() < 5.0 * deviation, "{mover}: {lost} of {packets}, in bursts of {burst}");
    }
}

#[test]
fn reordered_packets_are_overtaken_and_not_lost() {
    if !packets_work() {
        return;
    }
    let outcome =
        run(&["transport=tokio-tcp", "network.reorder=0.2", "network.reorder_delay=3ms", "until_answered=2000"], &[]);
    let LinkCounts { packets, lost, reordered, .. } = counts(&outcome);
    let share = reordered as f64 / packets as f64;
    assert!((0.1..0.3).contains(&share) && lost == 0, "{share} {lost}");
}

/// Nothing arrives early, whether the node itself or a separate process emulates the links. The mover's unit tests check that
/// it adds nothing to the times of the model.
#[test]
#[ignore = "long"]
fn shape_and_packets_keep_to_distance_and_rate() {
    for emulation in movers().map(|mover| format!("'packets', mover = '{mover}'")).chain(["'shape'".into()]) {
        let run = |load: &str, network: &str, answers: u32| {
            let text = format!(
                "cluster = {{ protocol = 'echo', transport = 'tokio-tcp' }}
                load = {{ arrival = 'closed', resend = '10m', {load} }}
                network = {{ emulation = {emulation}, {network} }}
                run = {{ warmup = '20ms', duration = '2m', until_answered = {answers} }}"
            );
            measure(&text, &[])
        };
        let far = run("outstanding = 1", "client_delay = '40ms'", 5).recording.response.min();
        assert!(far as f64 * 1.001 >= 80e6, "{emulation}: there and back takes {far} ns");
        let narrow = run("outstanding = 64, payload = '1KiB'", "bandwidth = '1MiB'", 1000);
        // The window also counts the commands that were in flight when it opened.
        let kib = narrow.recording.tally.completed - 64;
        assert!(narrow.window_ns >= kib * 1_000_000_000 / 1024, "{emulation}: {kib} KiB in {} ns", narrow.window_ns);
    }
}

#[test]
#[ignore = "long"]
fn a_replica_comes_back_to_where_it_was() {
    if !packets_work() {
        return;
    }
    let faults = [Fault::new(Duration::ZERO, FaultKind::Restart)];
    for transport in ["transport=tokio-tcp", "transport=quic"] {
        let outcome = run(&[transport], &faults);
        assert!(outcome.events.iter().any(|event| event.kind == EventKind::Restarted), "{:?}", outcome.events);
    }
    let kill = [Fault::new(Duration::ZERO, FaultKind::Kill)];
    support::assert_succeeded(&run(&["transport=tokio-tcp", "placement=processes"], &kill));
}

const CONFIG: &str = "name = 'packets'
[cluster]
transport = 'tokio-tcp'
election_timeout = '10m'
[load]
arrival = 'closed'
outstanding = 1
[network]
emulation = 'packets'
delay = '1ms'
loss = 0.01
[run]
warmup = '20ms'
duration = '2m'
until_answered = 100
";

#[test]
#[ignore = "long"]
fn a_result_says_what_the_links_did() {
    for mover in movers() {
        a_result_says_what_it_did(mover);
    }
}

fn a_result_says_what_it_did(mover: Mover) {
    let desk = Desk::new(CONFIG);
    let set = format!("mover={mover}");
    let said = desk.run(&["run", "x.toml", "--json", "--set", "emulation=[none,packets]", "--set", &set]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let document = whole(&said.out);
    let [bare, linked] = ["none", "packets"].map(|emulation| {
        let points = document["points"].as_array().expect("points");
        points.iter().find(|point| point["axes"]["emulation"] == emulation).expect("a point of each")
    });
    assert!(bare["link"].is_null() && bare["axes"]["network_mtu"].is_null());
    let (link, packets) = (&linked["link"], &linked["link"]["packets"]);
    assert_eq!((&packets["loss_asked"], &linked["axes"]["network_mtu"]), (&0.01.into(), &"1500B".into()));
    let sum = |name: &str| {
        let links = packets["links"].as_array().expect("links").iter();
        links.map(|link| link[name].as_u64().expect("a count")).sum::<u64>()
    };
    for name in ["packets", "bytes", "lost", "dropped", "reordered"] {
        assert_eq!(packets[name], sum(name), "{name}");
    }
    let share = packets["lost"].as_f64().expect("a count") / packets["packets"].as_f64().expect("a count");
    assert_eq!(packets["loss"].as_f64(), Some(share));
    assert_eq!(packets["mover"], mover.name());
    match mover {
        Mover::Tun => {
            let worked = packets["mover_busy"].as_f64() > Some(0.0);
            assert!(link["late_ns"]["count"].as_u64() > Some(100) && worked, "{link}");
        }
        Mover::Netem => {
            let unknown = [&link["late_ns"], &link["late_histogram"], &packets["mover_busy"], &packets["overrun"]];
            assert!(unknown.iter().all(|each| each.is_null()), "{link}");
        }
    }
}

/// Settings for one direction of one link leave all other links unchanged.
#[test]
#[ignore = "long"]
fn a_link_of_its_own_loses_what_others_do_not() {
    for mover in movers() {
        let own = "[[links]]\nfrom = 'clients'\nto = 0\nloss = 0.2\n";
        let desk = Desk::new(&format!("{}{own}", CONFIG.replace("loss = 0.01", "")));
        let set = ["--set", &format!("mover={mover}"), "--set", "transport=quic", "--set", "protocol=star"];
        let said = desk.run(&[&["run", "x.toml", "--json", "--set", "until_answered=300"], &set[..]].concat());
        assert_eq!(said.code, Some(0), "{said:?}");
        let packets = &whole(&said.out)["points"][0]["link"]["packets"];
        let links = packets["links"].as_array().expect("links");
        let is_bad = |link: &&Json| (&link["from"], &link["to"]) == (&Json::from(3), &Json::from(0));
        let lost = |link: &Json| link["lost"].as_u64().expect("a count");
        assert!(links.iter().any(|link| is_bad(&link) && lost(link) > 20), "{packets}");
        assert!(links.iter().all(|link| is_bad(&link) || lost(link) == 0), "{packets}");
        let (asked, loss) = (packets["loss_asked"].as_f64(), packets["loss"].as_f64());
        assert!(asked > Some(0.0) && asked < Some(0.2) && loss > asked.map(|asked| asked / 2.0), "{packets}");
    }
}

/// Returns the network namespaces of all threads of these processes.
fn namespaces(processes: impl IntoIterator<Item = Pid>) -> BTreeSet<String> {
    let links = processes.into_iter().flat_map(|process| {
        let threads = fs::read_dir(format!("/proc/{}/task", process.as_raw_nonzero()));
        threads.into_iter().flatten().flatten().filter_map(|thread| fs::read_link(thread.path().join("ns/net")).ok())
    });
    links.map(|link| link.to_string_lossy().into_owned()).collect()
}

/// Returns whether any process is in one of these namespaces, or has it open.
fn are_held(namespaces: &BTreeSet<String>) -> bool {
    let everybody = fs::read_dir("/proc").expect("Linux has one").flatten();
    // Numbers of namespaces are reused, also by the hosts of other tests, which number their processes apart.
    let own = fs::read_link("/proc/self/ns/pid").ok();
    let here = everybody.filter(|process| fs::read_link(process.path().join("ns/pid")).ok() == own);
    let places = here.flat_map(|process| {
        let threads = fs::read_dir(process.path().join("task")).into_iter().flatten().flatten();
        let inside = threads.map(|thread| thread.path().join("ns/net"));
        let open = fs::read_dir(process.path().join("fd")).into_iter().flatten().flatten().map(|file| file.path());
        inside.chain(open).collect::<Vec<_>>()
    });
    let mut links = places.into_iter().filter_map(|place| fs::read_link(place).ok());
    links.any(|link| namespaces.contains(&*link.to_string_lossy()))
}

/// Starts a long run. Returns it with its children and its nodes' namespaces.
fn in_the_middle(mover: Mover, placement: &str) -> (Desk, Child, Vec<(String, Pid)>, BTreeSet<String>) {
    let desk = Desk::new(CONFIG);
    let set = ["run", "x.toml", "--set", placement, "--set", &format!("mover={mover}")];
    let mut run = desk.command(&set).args(ENDLESS).spawn().expect("run");
    let (mut found, mut held) = (Vec::new(), BTreeSet::new());
    // Only the namespace of this process's first thread is excluded: other threads may be in namespaces of other tests,
    // whose numbers are reused.
    let own = fs::read_link(format!("/proc/{}/ns/net", std::process::id())).expect("it is somewhere");
    let own = BTreeSet::from([own.to_string_lossy().into_owned()]);
    wait_until("four nodes and a packet forwarder", || {
        if run.try_wait().expect("a child").is_some() {
            let mut said = String::new();
            run.stderr.take().expect("piped").read_to_string(&mut said).expect("UTF-8");
            panic!("{placement}: {said}");
        }
        found = children(Pid::from_child(&run));
        let everybody = found.iter().map(|(_, process)| *process).chain([Pid::from_child(&run)]);
        held = namespaces(everybody).difference(&own).cloned().collect();
        held.len() == 4 && (mover == Mover::Netem || found.iter().any(|(name, _)| name == "mover"))
    });
    assert!(are_held(&held));
    (desk, run, found, held)
}

fn placements() -> impl Iterator<Item = (Mover, &'static str)> {
    movers().flat_map(|mover| ["placement=threads", "placement=processes"].map(|placement| (mover, placement)))
}

fn nothing_is_left(children: &[(String, Pid)], namespaces: &BTreeSet<String>) {
    for (name, process) in children {
        wait_until(&format!("{name} is gone"), || !is_alive(*process));
    }
    wait_until("the namespaces are gone", || !are_held(namespaces));
    let devices = fs::read_to_string("/proc/thread-self/net/dev").expect("devices");
    assert!(!devices.contains("link:") && !devices.contains("to0:"), "no device was ever here: {devices}");
}

#[test]
#[ignore = "long"]
fn nothing_is_left_of_a_run_that_is_killed() {
    for (mover, placement) in placements() {
        let (_desk, run, children, namespaces) = in_the_middle(mover, placement);
        signal(&run, Signal::KILL);
        nothing_is_left(&children, &namespaces);
        assert_eq!(end(run).code, None);
    }
}

#[test]
#[ignore = "long"]
fn nothing_is_left_of_a_run_that_is_stopped() {
    for (mover, placement) in placements() {
        let (desk, run, children, namespaces) = in_the_middle(mover, placement);
        signal(&run, Signal::INT);
        let said = end(run);
        assert!(said.code == Some(1) && said.err.contains("error: interrupted"), "{said:?}");
        nothing_is_left(&children, &namespaces);
        assert_eq!(manifest(&desk.only_run("results"))["state"], Json::from("interrupted"));
    }
}

#[test]
#[ignore = "long"]
fn a_mover_that_dies_is_named() {
    if !packets_work() {
        return;
    }
    let (_desk, run, children, namespaces) = in_the_middle(Mover::Tun, "placement=threads");
    let (_, mover) = children.iter().find(|(name, _)| name == "mover").expect("it is there");
    kill_process(*mover, Signal::KILL).expect("it runs");
    let said = end(run);
    let what = format!("the packet forwarder (process {}) was killed by signal 9\n", mover.as_raw_nonzero());
    assert!(said.code == Some(1) && said.err.contains(&what), "{said:?}");
    nothing_is_left(&children, &namespaces);
}

#[test]
#[ignore = "long"]
fn without_the_privileges_a_run_takes_place_in_a_user_namespace() {
    if !packets_work() {
        return;
    }
    for placement in ["placement=threads", "placement=processes"] {
        let desk = Desk::new(CONFIG);
        let set = ["--set", placement, "--set", "emulation=none,packets", "--metrics", "0"];
        let said = without_privileges(|| desk.run(&[&["run", "x.toml", "--json"], &set[..]].concat()));
        if said.err.contains("allows no user namespace") {
            return skip("user-namespaces", said.err);
        }
        assert_eq!(said.code, Some(0), "{said:?}");
        assert_eq!(whole(&said.out)["points"].as_array().map(Vec::len), Some(2));
    }
}

#[test]
fn without_the_privileges_or_a_user_namespace_it_says_which_and_nothing_is_begun() {
    const UNSHARE: i64 = if cfg!(target_arch = "x86_64") { 272 } else { 97 };
    for mover in Mover::ALL {
        let desk = Desk::new(CONFIG);
        let arguments = ["run", "x.toml", "--quiet", "--set", &format!("mover={mover}")];
        let said =
            without_privileges(|| filtered(&desk, Errno::PERM.raw_os_error(), &[(UNSHARE, Vec::new())], &arguments));
        let cause = ["`network.emulation` \"packets\": cannot ", "allows no user namespace"];
        fails(&said, 1, &[&cause[..], &["CAP_NET_ADMIN", "sudo", "\"shape\""]].concat());
        assert!(!desk.path("results").exists(), "not even a folder");
    }
}

/// Runs `body` on a thread whose programs lack the capabilities for namespaces, whichever user runs them.
fn without_privileges(body: impl FnOnce() -> Said + Send) -> Said {
    let body = || {
        for capability in [CapabilitySet::NET_ADMIN, CapabilitySet::SYS_ADMIN] {
            // This fails only if the thread does not have the capability anyway.
            let _ = remove_capability_from_bounding_set(capability);
        }
        body()
    };
    std::thread::scope(|scope| scope.spawn(body).join().expect("it was run"))
}

#[test]
#[ignore = "long"]
fn missing_requirements_of_netem_are_named_before_the_run() {
    let Err(error) = probe_packets(Mover::Netem) else { return skip("missing-netem", "this machine has netem") };
    let error = error.to_string();
    if error.contains("cannot make a network namespace") {
        return skip("packets", error);
    }
    let desk = Desk::new(CONFIG);
    let arguments = ["run", "x.toml", "--quiet", "--set", "mover=netem"];
    let hint = if error.contains("no `netem`") { "`modprobe sch_netem`" } else { "iproute2" };
    fails(&desk.run(&arguments), 1, &["`network.emulation` \"packets\": ", hint, "`network.mover` \"tun\""]);
    // Programs from the user's own `PATH` must never run with privileges.
    let trap = desk.path("trap");
    fs::create_dir(&trap).expect("a folder");
    for program in ["ip", "tc"] {
        let path = trap.join(program);
        fs::write(&path, format!("#!/bin/sh\n: > {}\n", desk.path("caught").display())).expect("a program");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("to be run");
    }
    let led = end(desk.command(&arguments).env("PATH", &trap).spawn().expect("run"));
    fails(&led, 1, &["`network.emulation` \"packets\": ", hint, "`network.mover` \"tun\""]);
    assert!(!desk.path("caught").exists(), "what it is led to is not run");
    assert!(!desk.path("results").exists(), "not even a folder");
}

#[test]
fn mover_is_not_for_the_command_line() {
    let desk = Desk::new("");
    fails(&desk.run(&["mover"]), 2, &["`mover` is not for the command line", "network.emulation"]);
    assert!(!desk.run(&["--help"]).out.contains("mover"), "nor in its help");
}
