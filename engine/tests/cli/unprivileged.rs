//! The first command of the README works for every user, and in containers with restrictions.

use std::env::consts::ARCH;
use std::fs;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::thread;

use quorumbench_testing::skip;
use quorumbench_transports::{socket, uring};
use rustix::io::Errno;
use rustix::process::getuid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
    apply_filter,
};
use serde_json::Value as Json;
use support::desk::{Desk, PROGRAM, Said, fails, whole};
use support::{NOBODY, PATIENT, manifest, points_on_disk, reported, set_arguments};

use crate::support;

const GOSSIP: &str = "name = 'gossip'\ncluster = { protocol = 'gossip', nodes = 10 }\n\
                      gossip = { style = 'rumor', interval = '10ms', trials = 2 }\n";

/// A load that half a core of a busy machine can answer.
fn load() -> Vec<&'static str> {
    // The quickstart polls, and on a busy machine it would repeat its points for its whole budget.
    let light = ["run.warmup=20ms", "load.rate=2000", "until_answered=20", "run.budget=1s"];
    [vec!["run", "x.toml"], set_arguments(PATIENT), set_arguments(&light)].concat()
}

fn quickstart() -> Desk {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bench-configs/quickstart.toml");
    Desk::new(&fs::read_to_string(path).expect("it is in the tree"))
}

/// Reads the only run's `points.jsonl`.
fn lines(desk: &Desk) -> Vec<Json> {
    reported::lines(&desk.only_run("results"))
}

/// Runs the quickstart, and checks the transport of each point.
fn runs_over(transport: &str, set: &[&str], run: impl Fn(&Desk, &[&str]) -> Said) -> (Desk, Said) {
    let desk = quickstart();
    let said = run(&desk, &[load(), set_arguments(set)].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let points = points_on_disk(&desk.only_run("results"));
    assert!(!points.is_empty() && points.iter().all(|point| point.axis("transport") == transport), "{points:?}");
    (desk, said)
}

/// Returns the transport that `cluster.transport = "tcp"` selects on this machine.
fn tcp() -> &'static str {
    if uring::probe().is_ok() { "uring" } else { "tokio-tcp" }
}

/// Runs the program as an unprivileged user.
fn ordinary(desk: &Desk, arguments: &[&str]) -> Said {
    limited(desk, "-c", "0", arguments)
}

/// Like [`ordinary`], with a resource limit set by `ulimit`.
fn limited(desk: &Desk, resource: &str, limit: &str, arguments: &[&str]) -> Said {
    let mut command = desk.limited(resource, limit, arguments);
    if getuid().is_root() {
        chown(&desk.folder, Some(NOBODY), Some(NOBODY)).expect("root may");
        command.uid(NOBODY).gid(NOBODY);
    }
    command.output().expect("the program can be run").into()
}

/// Returns whether unprivileged users may use the default congestion control.
fn everybody_has_the_usual() -> bool {
    let names = |name: &str| fs::read_to_string(format!("/proc/sys/net/ipv4/{name}")).unwrap_or_default();
    let allowed = names("tcp_allowed_congestion_control") + &names("tcp_congestion_control");
    allowed.split_whitespace().any(|name| name == socket::USUAL)
}

/// Returns the congestion control that an unprivileged user's sockets get by default.
fn usual() -> String {
    let own = fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control").expect("the kernel has TCP");
    if everybody_has_the_usual() { socket::USUAL.into() } else { own.trim().into() }
}

#[test]
#[ignore = "long"]
fn an_ordinary_user_has_what_the_system_allows_and_the_result_names_it() {
    let (desk, said) = runs_over(tcp(), &[], ordinary);
    assert!(lines(&desk).iter().all(|line| line["tcp_congestion"] == usual()), "{}: {:?}", usual(), lines(&desk));
    let notes = manifest(&desk.only_run("results"))["notes"].to_string();
    for said in [&said.err, &notes] {
        let is_named = said.matches("tcp_allowed_congestion_control").count();
        assert_eq!(is_named, usize::from(!everybody_has_the_usual()), "{said}");
    }

    for transport in ["transport=tcp", "transport=tokio-tcp"] {
        let desk = Desk::new(GOSSIP);
        let said = ordinary(&desk, &["run", "x.toml", "--set", transport]);
        assert_eq!(said.code, Some(0), "{said:?}");
        assert_eq!(lines(&desk)[0]["real"]["tcp_congestion"], usual());
    }
}

#[test]
#[ignore = "long"]
fn a_congestion_control_is_set_or_refused_with_the_allowed_ones() {
    let (desk, _) = runs_over(tcp(), &["transport.congestion=reno"], ordinary);
    assert!(lines(&desk).iter().all(|line| line["tcp_congestion"] == "reno"), "everybody may have it");
    let usual = format!("transport.congestion={}", socket::USUAL);
    if everybody_has_the_usual() {
        runs_over(tcp(), &[&usual], ordinary);
    } else {
        let named = ["`transport.congestion`", "`cubic`", "reno", "sysctl net.ipv4.tcp_allowed_congestion_control"];
        fails(&ordinary(&quickstart(), &["run", "x.toml", "--set", &usual]), 1, &named);
    }
}

#[test]
#[ignore = "long"]
fn an_ordinary_user_has_processes_and_logs() {
    runs_over(tcp(), &["placement=processes", "durability=fsync", "protocol=raft"], ordinary);
}

#[test]
fn settings_that_need_privileges_name_the_remedy() {
    let desk = quickstart();
    for mover in ["network.mover=tun", "network.mover=netem"] {
        let said = ordinary(&desk, &["run", "x.toml", "--json", "--set", "emulation=packets", "--set", mover]);
        // Some machines let every user emulate packets. `packets.rs` tests both kinds.
        if said.code == Some(0) {
            assert!(whole(&said.out)["points"][0]["link"]["packets"].is_object(), "{said:?}");
            continue;
        }
        fails(&said, 1, &["`network.emulation`", "\"shape\" needs no privileges"]);
        let remedies = ["needs root", "chmod 0666 /dev/net/tun", "modprobe tun", "does not need netem"];
        assert!(remedies.iter().any(|remedy| said.err.contains(remedy)), "{said:?}");
    }
    let said = ordinary(&desk, &["run", "x.toml", "--out", "/"]);
    fails(&said, 1, &["--out DIR"]);
}

/// The limit on locked memory was 64 KiB until Linux 5.16, and is 8 MiB since: too little for the rings of many nodes.
#[test]
#[ignore = "long"]
fn where_no_memory_may_be_locked_tcp_does_without_rings() {
    let is_counted = ordinary_rings_are_counted();
    // With 300 KiB one ring fits, and four do not.
    for kib in ["64", "300"] {
        let run = |desk: &Desk, arguments: &[&str]| limited(desk, "-l", kib, arguments);
        let (_, said) = runs_over(if is_counted { "tokio-tcp" } else { tcp() }, &["protocol=raft"], run);
        assert_eq!(said.err.contains("ulimit -l"), is_counted, "{kib} KiB: {}", said.err);
    }
}

/// Returns whether rings count towards an unprivileged user's limit on locked memory. They do in Linux 6.14, but not in every
/// later kernel, so this tries a ring without any.
fn ordinary_rings_are_counted() -> bool {
    let set = set_arguments(&["transport=uring", "protocol=echo"]);
    uring::probe().is_ok() && limited(&quickstart(), "-l", "0", &[load(), set].concat()).code != Some(0)
}

/// Runs the program under a seccomp filter that answers these system calls with `errno`.
pub(crate) fn filtered(desk: &Desk, errno: i32, calls: &[(i64, Vec<SeccompRule>)], arguments: &[&str]) -> Said {
    let (rules, action) = (calls.iter().cloned().collect(), SeccompAction::Errno(errno.cast_unsigned()));
    let machine = ARCH.try_into().expect("seccompiler knows this processor");
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, machine).expect("a filter");
    let filter: BpfProgram = filter.try_into().expect("a program");
    // A filter is permanent for its thread and all child processes.
    let run = || {
        apply_filter(&filter).expect("anybody may filter what is their own");
        desk.run(arguments)
    };
    thread::scope(|scope| scope.spawn(run).join().expect("it ran"))
}

/// Docker answers forbidden system calls with EPERM, and Podman with ENOSYS.
#[test]
#[ignore = "long"]
fn where_io_uring_is_forbidden_tcp_does_without() {
    let io_uring = [425, 426, 427].map(|call| (call, Vec::new()));
    for errno in [Errno::PERM, Errno::NOSYS].map(Errno::raw_os_error) {
        let run = |desk: &Desk, arguments: &[&str]| filtered(desk, errno, &io_uring, arguments);
        for durability in ["durability=none", "durability=fsync"] {
            let (desk, said) = runs_over("tokio-tcp", &[durability, "protocol=raft"], run);
            assert_eq!(said.err.matches("io_uring cannot be used").count(), 1, "{}", said.err);
            let notes = manifest(&desk.only_run("results"))["notes"].to_string();
            assert!(notes.contains("io_uring cannot be used") && notes.contains("tokio-tcp"), "{notes}");
        }
        let said = run(&quickstart(), &["run", "x.toml", "--set", "transport=uring"]);
        assert_eq!(said.code, Some(1), "{said:?}");
        for part in ["seccomp", "--security-opt seccomp=unconfined", "`tokio-tcp`"] {
            assert!(said.err.contains(part), "{errno}: no {part} in {}", said.err);
        }
    }
}

/// Most machines limit socket buffers to their default size, whatever a program requests.
#[test]
#[ignore = "long"]
fn quic_does_with_the_buffers_of_an_untuned_machine() {
    const SETSOCKOPT: i64 = if cfg!(target_arch = "x86_64") { 54 } else { 208 };
    const SOL_SOCKET: u64 = 1;
    let is = |argument, value| {
        SeccompCondition::new(argument, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, value).expect("an argument")
    };
    // SO_SNDBUF and SO_RCVBUF: the call succeeds without any effect.
    let buffers = [7, 8].map(|name| SeccompRule::new(vec![is(1, SOL_SOCKET), is(2, name)]).expect("a rule"));
    let calls = [(SETSOCKOPT, buffers.to_vec())];
    runs_over("quic", &["transport=quic"], |desk, arguments| filtered(desk, 0, &calls, arguments));
}

#[test]
#[ignore = "long"]
fn one_core_is_enough() {
    let allowed = sched_getaffinity(None).expect("the kernel says");
    let first = (0..CpuSet::MAX_CPU).find(|&core| allowed.is_set(core)).expect("there is one");
    let run = || {
        let mut one = CpuSet::new();
        one.set(first);
        sched_setaffinity(None, &one).expect("it is one of ours");
        runs_over(tcp(), &[], Desk::run);
    };
    thread::scope(|scope| scope.spawn(run).join().expect("it ran"));
}

/// A control group limited to half a core.
struct HalfACore(PathBuf);

impl HalfACore {
    fn new() -> Result<Self, String> {
        let name = format!("quorumbench-test-{}", process::id());
        let (old, new) = (Path::new("/sys/fs/cgroup/cpu"), Path::new("/sys/fs/cgroup"));
        let (parent, limits) = if old.exists() {
            (old, vec![("cpu.cfs_period_us", "20000"), ("cpu.cfs_quota_us", "10000")])
        } else {
            (new, vec![("cpu.max", "10000 20000")])
        };
        let group = Self(parent.join(name));
        let failed = |error| format!("no control group can be made in {}: {error}", parent.display());
        fs::create_dir(&group.0).map_err(failed)?;
        for (file, limit) in limits {
            fs::write(group.0.join(file), limit).map_err(failed)?;
        }
        Ok(group)
    }

    fn run(&self, desk: &Desk, arguments: &[&str]) -> Said {
        let script = "echo $$ > \"$0/cgroup.procs\" && exec \"$@\"";
        let mut command = Command::new("sh");
        command.args(["-c", script]).arg(&self.0).arg(PROGRAM).args(arguments).current_dir(&desk.folder);
        command.output().expect("there is a shell").into()
    }
}

impl Drop for HalfACore {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_quota_of_half_a_core_is_enough() {
    let group = match HalfACore::new() {
        Ok(group) => group,
        Err(why) => return skip("cgroup", why),
    };
    runs_over(tcp(), &[], |desk, arguments| group.run(desk, arguments));
}
