//! Runs over ssh: four hosts with networks, clocks and homes of their own (`scripts/four-hosts.sh`). Figures are right, a blocked port
//! is named, and nothing stays on a host, however a run ends. The tests are skipped where hosts cannot be set up.

use crate::support;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use support::desk::{Desk, PROGRAM, Said, fails, whole};
use support::{edit_manifest, manifest};

const CONFIG: &str = "name = 'hosts'
[cluster]
transport = 'tokio-tcp'
machine = 'kv'
election_timeout = '2s'
[load]
rate = 1000
clients = 2
reads = 0.5
keys = 'uniform:50'
[run]
warmup = '100ms'
duration = '1200ms'
";

/// Shell functions for the scripts.
const FUNCTIONS: &str = "
# Waits until a command succeeds.
await() {
    for _ in $(seq 600); do if \"$@\" >&2; then return; fi; sleep 0.1; done
    echo \"not within a minute: $*\"
    exit 1
}
# Succeeds if no process and no log of a run is on any host.
clean() { ! pgrep -x ssh && for n in n1 n2 n3 n4; do ! on $n pgrep -f quorumbench && [ -z \"$(on $n ls /var/tmp)\" ] || return; done; }
# Starts a run whose second point takes long, and waits for that.
begin() {
    quorumbench run x.toml --hosts n1,n2,n3,n4 --set repetitions=2 --set run.duration=3s \\
        --set durability=page-cache --set segment=256KiB \"$@\" 2>err &
    run=$!
    await grep 'commands/s' err
    await on n2 pgrep -f quorumbench
    sleep 1
}
# Prints how the run ended.
ended() { code=0; wait $run || code=$?; cat err; echo \"exit code $code\"; await clean; echo clean; }
";

/// Runs a script beside four hosts. Returns `None` if this machine cannot have them.
fn lab(script: &str) -> Option<Said> {
    let lab = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/four-hosts.sh");
    let run = |script: &str| -> Said {
        let mut command = Command::new(&lab);
        command.arg(PROGRAM).arg(script).env("QUORUMBENCH_CONFIG", CONFIG).stdin(Stdio::null());
        command.output().expect("bash runs").into()
    };
    let probed = run("true");
    if probed.code != Some(0) {
        quorumbench_testing::skip("lab", &format!("hosts in namespaces need root and sshd: {}", probed.err));
        return None;
    }
    Some(run(&format!("set -eu\n{FUNCTIONS}\necho \"$QUORUMBENCH_CONFIG\" >x.toml\n{script}")))
}

/// Runs a command that measures over hosts that are all this machine.
fn here(arguments: &[&str]) -> Said {
    Desk::new(CONFIG).run(&[arguments, &["--hosts", "here,here,here"]].concat())
}

#[test]
#[ignore = "long"]
fn two_builds_take_turns_on_the_hosts() {
    let desk = Desk::new(CONFIG);
    let set = ["--set", "repetitions=2", "--hosts", "here,here,here"];
    let said = desk.run(&[&["run", "x.toml", "--interleave", PROGRAM], &set[..]].concat());
    assert!(matches!(said.code, Some(0 | 6)), "equal, or too noisy to tell: {said:?}");
    for build in ["base", "new"] {
        let manifest = manifest(&desk.only_run("results").join(build));
        assert_eq!(manifest["spec"]["cluster"]["placement"], "hosts", "{build}");
    }
}

#[test]
#[ignore = "long"]
fn tune_searches_on_the_hosts() {
    let goal = ["--goal", "max-throughput", "--slo", "p99<10s"];
    let set = ["--set", "tune=[batch.window]", "--set", "window=[1,4]", "--set", "run.duration=1s"];
    let desk = Desk::new(CONFIG);
    let said = desk.run(&[&["tune", "x.toml"], &goal[..], &set, &["--hosts", "here,here,here"]].concat());
    assert!(matches!(said.code, Some(0 | 4 | 5)), "a busy machine may hold nothing: {said:?}");
    let search = fs::read_to_string(desk.only_run("results").join("tune.json")).expect("the search");
    assert_eq!(serde_json::from_str::<Json>(&search).expect("JSON")["host"]["hosts"], 3);
}

#[test]
fn points_that_need_one_machine_are_left_out() {
    let said = here(&["run", "x.toml", "--json", "--set", "transport=[mem,tokio-tcp]"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(whole(&said.out)["points"].as_array().map(Vec::len), Some(1));
    assert!(said.err.contains("1 of 2 points of hosts are left out"), "{said:?}");
    fails(&here(&["run", "gossip-fanout"]), 2, &["--hosts: no point of gossip-fanout can run over several hosts"]);
}

#[test]
#[ignore = "long"]
fn a_placement_that_contradicts_the_option_is_refused() {
    let threads = ["--set", "cluster.placement=threads"];
    fails(&here(&[&["run", "x.toml"], &threads[..]].concat()), 2, &["is not \"hosts\": leave out --hosts"]);
    let said = Desk::new(CONFIG).run(&["run", "x.toml", "--set", "cluster.placement=hosts"]);
    fails(&said, 2, &["is \"hosts\": name them with --hosts"]);
    // A run that began on this machine goes on here.
    let desk = Desk::new(CONFIG);
    let said = desk.run(&["run", "x.toml", "--quiet"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let run = desk.only_run("results");
    edit_manifest(&run, |manifest| manifest["state"] = "interrupted".into());
    let resumed = desk.run(&["run", "--resume", &run.display().to_string(), "--hosts", "here"]);
    fails(&resumed, 2, &["leave out --hosts"]);
}

#[test]
#[ignore = "long"]
fn clocks_that_are_days_apart_do_not_matter() {
    let script = "quorumbench run x.toml --hosts n1,n2,n3,n4 --check --json --set protocol=[raft,echo]; await clean";
    let Some(said) = lab(script) else { return };
    assert_eq!(said.code, Some(0), "{said:?}");
    for point in whole(&said.out)["points"].as_array().expect("points") {
        assert_eq!((&point["checked"], &point["errors"]), (&true.into(), &0.into()), "{point}");
        assert!(point["commands"].as_u64() > Some(300), "{point}");
    }
    assert!(said.err.contains("n1 n2 n3 (replicas), n4 (clients); round trips"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_file_of_hosts_says_where_everything_goes() {
    // n1 is only reached through n4, and has another name.
    let script = r#"
        sed -i 's/^Host n1$/Host first/; /10.77.0.1$/a ProxyJump n4' ~/.ssh/config
        for n in 1 2 3 4; do on n$n mkdir /var/tmp/disk; done
        cat >lab.toml <<END
        network = "10.77.0.0/16"
        folder = "/var/tmp/disk"
        [[hosts]]
        name = "n4"
        for = "clients"
        [[hosts]]
        name = "n3"
        [[hosts]]
        name = "n2"
        [[hosts]]
        name = "first"
END
        quorumbench run x.toml --hosts lab.toml --set durability=fsync --set segment=256KiB --quiet >/dev/null
        cat results/*/manifest.json"#;
    let Some(said) = lab(script) else { return };
    let manifest: Json = serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {said:?}"));
    let hosts = manifest["hosts"].as_array().expect("hosts");
    let described: Vec<_> = hosts.iter().map(|host| [&host["name"], &host["address"]]).collect();
    assert_eq!(described, [["n4", "10.77.0.4"], ["n3", "10.77.0.3"], ["n2", "10.77.0.2"], ["first", "10.77.0.1"]]);
}

#[test]
#[ignore = "long"]
fn a_blocked_port_is_named_before_the_run() {
    let script = "
        on n2 nft -f - <<END
        table inet filter {
            chain input {
                type filter hook input priority 0
                tcp dport 7101 drop
                udp dport 7101 drop
            }
        }
END
        for transport in tokio-tcp quic; do
            quorumbench run x.toml --hosts n1,n2,n3,n4 --set base_port=7100 --set transport=$transport || echo $?
        done";
    let Some(said) = lab(script) else { return };
    assert_eq!(said.out, "1\n1\n", "{said:?}");
    for kind in ["TCP", "UDP"] {
        let what = "n4 cannot reach replica 1 on n2 (10.77.0.2:7101): no answer, packets are dropped on the way";
        assert!(said.err.contains(&format!("{what}; there, open {kind} ports 7100 to 7102")), "{said:?}");
    }
}

/// Ends a run in its second point in several ways. Each time the first point is kept, nothing remains, and the run can be
/// resumed.
#[test]
#[ignore = "long"]
fn nothing_stays_on_a_host_however_a_run_ends() {
    for (how, code, what) in [
        ("kill -INT $run", 1, "interrupted"),
        ("kill -KILL $run", 137, ""),
        ("on n2 pkill -KILL -of quorumbench", 1, "n2: the connection was closed"),
        ("ip link set n3 down", 1, "n3: no answer for 10 s"),
    ] {
        let count = "grep '^  .finished_points' results/*/manifest.json";
        let resume = "ip link set n3 up; quorumbench run --resume results/* --hosts n1,n2,n3,n4 --quiet >/dev/null";
        let Some(said) = lab(&format!("begin\n{how}\nended\n{count}\n{resume}\n{count}")) else { return };
        assert!(said.out.contains(&format!("exit code {code}\nclean\n")), "{how}: {said:?}");
        assert!(said.out.contains(what), "{how}: {said:?}");
        let counts: Vec<_> = said.out.lines().filter(|line| line.contains("finished_points")).collect();
        assert_eq!(counts, ["  \"finished_points\": 1,", "  \"finished_points\": 2,"], "{how}: {said:?}");
        let hint = "quorumbench run --resume results/";
        assert!(code == 137 || said.out.lines().any(|line| line.contains(hint) && line.ends_with("n1,n2,n3,n4")));
    }
}

#[test]
#[ignore = "long"]
fn doctor_names_each_host_that_cannot_be_used() {
    let script = "ip link set n1 down; rm ~/.ssh/id_ed25519; quorumbench doctor --hosts n1,n2 --quick";
    let Some(said) = lab(script) else { return };
    fails(
        &said,
        1,
        &[
            "n1: no shell answers there: ssh: connect to host",
            "n2: no shell answers there: root@10.77.0.2: Permission denied",
        ],
    );
}

#[test]
#[ignore = "long"]
fn doctor_judges_hosts_clocks_and_links() {
    let Some(said) = lab("quorumbench doctor --hosts n1,n2 --quick --json") else { return };
    let findings = whole(&said.out)["findings"].as_array().expect("findings").clone();
    let of = |check: &str| {
        let found = findings.iter().filter(|finding| finding["check"] == check);
        found.map(|finding| finding["what"].as_str().expect("text")).collect::<Vec<_>>()
    };
    assert!(matches!(of("hosts.clock")[..], [one, two] if one.starts_with("n1: ") && two.starts_with("n2: ")));
    assert!(
        matches!(of("hosts.link")[..], [one, two] if one.starts_with("n1 to n2: ") && two.starts_with("n2 to n1: "))
    );
    assert!(of("memory.swap")[0].starts_with("all hosts: "), "{findings:?}");
}

/// Sets up Slurm on the four hosts, and waits until they take jobs.
const SLURM: &str = r"
mkdir -p /run/munge slurm/state
dd if=/dev/urandom of=slurm/key bs=64 count=1 status=none && chmod 600 slurm/key
export SLURM_CONF=$LAB/slurm/slurm.conf
cat >$SLURM_CONF <<END
ClusterName=lab
SlurmctldHost=lab(10.77.0.100)
SlurmUser=root
StateSaveLocation=$LAB/slurm/state
SlurmdSpoolDir=$LAB/slurm/%n
SlurmctldPidFile=$LAB/slurm/pid
SlurmdPidFile=$LAB/slurm/%n.pid
ProctrackType=proctrack/pgid
TaskPlugin=task/none
SelectType=select/linear
NodeName=n[1-4] NodeAddr=10.77.0.[1-4]
PartitionName=all Nodes=ALL Default=YES
END
hostname lab
munged --force --key-file=slurm/key --pid-file=slurm/munge.pid --log-file=slurm/log --seed-file=slurm/seed \
    --socket=/run/munge/munge.socket.2 2>/dev/null
slurmctld -c
for n in 1 2 3 4; do on n$n slurmd -N n$n; done
await eval 'sinfo -h -o %t | grep -qx idle'
";

#[test]
#[ignore = "long"]
fn a_slurm_job_has_the_hosts() {
    let installed = Command::new("slurmd").arg("-V").output().is_ok();
    if !installed {
        return quorumbench_testing::skip("slurm", "slurmd, slurmctld, munge or srun is missing");
    }
    let script = format!("{SLURM}\nsalloc -N4 quorumbench run x.toml --hosts slurm --check --json; await clean");
    let Some(said) = lab(&script) else { return };
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(whole(&said.out)["points"][0]["checked"], true, "{said:?}");
    assert!(said.err.contains("n1 n2 n3 (replicas), n4 (clients)"), "{said:?}");
}
