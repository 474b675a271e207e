//! Runs over ssh: four hosts with networks, clocks and homes of their own (`scripts/four-hosts.sh`). Figures are right, a blocked port
//! is named, and nothing stays on a host, however a run ends. The tests are skipped where hosts cannot be set up.

use std::path::Path;
use std::process::{Command, Stdio};

use quorumbench_testing::skip;
use serde_json::Value as Json;

use super::CONFIG;
use crate::support::desk::{PROGRAM, Said, fails, whole};

mod networks;
mod systems;
mod trials;

/// Shell functions for the scripts.
const FUNCTIONS: &str = "
# Waits until a command succeeds.
await() {
    for _ in $(seq 1200); do if \"$@\" >&2; then return; fi; sleep 0.1; done
    echo \"not within two minutes: $*\"
    exit 1
}
# Succeeds if no process and no log of a run is on any host.
clean() { ! pgrep -x ssh && for n in n1 n2 n3 n4; do ! on $n pgrep -f quorumbench && [ -z \"$(on $n ls /var/tmp)\" ] || return; done; }
# Starts a run of two points, and waits for the second. Each takes 400 round trips of 10 ms, whatever else delays it.
begin() {
    quorumbench run x.toml --hosts n1,n2,n3,n4 --set repetitions=2 --set emulation=shape --set client_delay=5ms \\
        --set arrival=closed --set outstanding=1 --set clients=1 \\
        --set durability=page-cache --set segment=256KiB \"$@\" 2>err &
    run=$!
    await grep 'commands/s' err
    await on n2 pgrep -f quorumbench
    sleep 1
}
# Prints how the run ended.
ended() { code=0; wait $run || code=$?; cat err; echo \"exit code $code\"; await clean; echo clean; }
";

fn four_hosts(script: &str) -> Command {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/four-hosts.sh"));
    command.arg(PROGRAM).arg(script).env("QUORUMBENCH_CONFIG", CONFIG).stdin(Stdio::null());
    command
}

/// Runs a script beside four hosts. Returns `None` if this machine cannot have them.
fn lab(script: &str) -> Option<Said> {
    let run = |script: &str| Said::from(four_hosts(script).output().expect("bash runs"));
    let probed = run("true");
    if probed.code != Some(0) {
        skip("lab", format!("hosts in namespaces need root and sshd: {}", probed.err));
        return None;
    }
    Some(run(&format!("set -eu\n{FUNCTIONS}\necho \"$QUORUMBENCH_CONFIG\" >x.toml\n{script}")))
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
        let what = "n4 cannot reach replica 1 on n2 (10.77.0.2:7101): no response, the network drops the packets";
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
        ("ip link set n3 down", 1, "n3: no response for 10 s"),
    ] {
        let count = "grep '^  .finished_points' results/*/manifest.json";
        let resume = "ip link set n3 up; quorumbench run --resume results/* --hosts n1,n2,n3,n4 --quiet >/dev/null";
        let Some(said) = lab(&format!("begin\n{how}\nended\n{count}\n{resume}\n{count}")) else { return };
        assert!(said.out.contains(&format!("exit code {code}\nclean\n")), "{how}: {said:?}");
        assert!(said.out.contains(what), "{how}: {said:?}");
        assert!(["  : ", "n2: n2", "n3: n3"].iter().all(|flaw| !said.out.contains(flaw)), "{how}: {said:?}");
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
            "n1: no shell responds there: ssh: connect to host",
            "n2: no shell responds there: root@10.77.0.2: Permission denied",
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

#[test]
#[ignore = "long"]
fn doctor_fails_where_tcp_is_blocked_and_warns_of_udp() {
    let script = "
        on n2 nft add table inet filter
        on n2 nft add chain inet filter input '{ type filter hook input priority 0; }'
        for kind in udp tcp; do
            on n2 nft add rule inet filter input $kind dport 7101 reject
            quorumbench doctor --hosts n1,n2 --quick --json --port 7100 --path /proc >found && code=0 || code=$?
            echo $code $(grep -o 'open [A-Z]* ports' found) $(grep -c tmpfs found)
        done";
    let Some(said) = lab(script) else { return };
    assert_eq!(said.out, "0 open UDP ports 0\n1 open TCP ports open UDP ports 0\n", "{said:?}");
}

#[test]
#[ignore = "long"]
fn this_machine_can_be_one_of_the_hosts() {
    let Some(said) = lab("quorumbench run x.toml --hosts 'here,n[1-2]' >&2; cat results/*/manifest.json") else {
        return;
    };
    assert_eq!(addresses(&said), ["10.77.0.100", "10.77.0.1", "10.77.0.2"]);
    assert!(said.err.contains("n1: copying this program") && said.err.contains("testing the links"), "{said:?}");
}

/// Returns the addresses of the hosts in the manifest that a script printed.
fn addresses(said: &Said) -> Vec<Json> {
    let manifest: Json = serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {said:?}"));
    manifest["hosts"].as_array().expect("hosts").iter().map(|host| host["address"].clone()).collect()
}

/// Gives each host a second address, the same on all, as Docker and Vagrant do.
const SECOND_ADDRESS: &str = "for n in 1 2 3 4; do on n$n ip addr add 10.0.2.15/32 dev eth0; done";

#[test]
#[ignore = "long"]
fn hosts_that_are_reached_at_one_address_need_a_network() {
    let script = r#"
        echo 'hosts = "n[1-3]"' >lab.toml
        echo "reach = 'on {host} env SSH_CONNECTION=\"10.0.2.2 1 10.0.2.15 22\" sh'" >>lab.toml
        quorumbench run x.toml --hosts lab.toml --quiet"#;
    let Some(said) = lab(&format!("{SECOND_ADDRESS}{script}")) else { return };
    fails(&said, 1, &["n1, n2 and n3 have one address, 10.0.2.15", "set `network`"]);
    assert!(!said.err.contains("firewall"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_host_with_several_addresses_uses_that_of_its_name() {
    // Only this machine knows the name of n1, and only n2 its own.
    let script = r#"
        grep n1 hosts >here && mount --bind here /etc/hosts && on n2 mount --bind $LAB/hosts /etc/hosts
        printf 'hosts = "n[1-2]"\nreach = "on {host} sh"' >lab.toml
        quorumbench run x.toml --hosts lab.toml --quiet >&2
        cat results/*/manifest.json"#;
    let Some(said) = lab(&format!("{SECOND_ADDRESS}{script}")) else { return };
    assert_eq!(addresses(&said), ["10.77.0.1", "10.77.0.2"]);
}

#[test]
#[ignore = "long"]
fn hosts_with_equal_process_ids_share_their_storage() {
    let script = r#"
        cat >lab.toml <<END
        hosts = "n[1-4]"
        reach = "ssh -T {host} HOME=$LAB/home unshare --pid --fork --mount-proc sh"
        folder = "~/logs"
END
        quorumbench run x.toml --hosts lab.toml --set durability=page-cache --set segment=256KiB --quiet >&2
        ls -A home home/.cache/quorumbench/*/ | grep -v :"#;
    let Some(said) = lab(script) else { return };
    assert_eq!(said.out, ".cache\n\nquorumbench\n", "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_home_that_runs_no_programs_is_named() {
    let Some(said) = lab("on n1 mount -o remount,noexec ~; quorumbench run x.toml --hosts n1 --quiet") else { return };
    fails(&said, 1, &["n1: the copy of this program may not run there", "`noexec`, set XDG_CACHE_HOME"]);
}

#[test]
#[ignore = "long"]
fn a_jump_host_that_asks_on_the_terminal_is_named() {
    let script = "
        sed -i '/10.77.0.1$/a ProxyJump n4' ~/.ssh/config
        sed -i '/^10.77.0.4 /d' ~/.ssh/known_hosts
        script -qec 'quorumbench run x.toml --hosts n1 --quiet 2>err' /dev/null >&2 || echo $?
        cat err; await clean";
    let Some(said) = lab(script) else { return };
    assert!(said.code == Some(0) && said.out.starts_with("1\nerror: n1: the `reach` command prompts"), "{said:?}");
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
        return skip("slurm", "slurmd, slurmctld, munge or srun is missing");
    }
    let script = format!(
        r#"{SLURM}{SECOND_ADDRESS}
        salloc -N4 quorumbench run x.toml --hosts slurm --check --json
        printf 'hosts = "slurm"\nnetwork = "10.77.0.0/16"' >job.toml
        salloc -N4 quorumbench run x.toml --hosts job.toml >&2
        await clean"#
    );
    let Some(said) = lab(&script) else { return };
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(whole(&said.out)["points"][0]["checked"], true, "{said:?}");
    assert!(said.err.contains("n1 n2 n3 (replicas), n4 (clients)"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn hosts_are_reached_whatever_home_the_caller_has() {
    let home = tempfile::tempdir().expect("a folder");
    let mut command = four_hosts("ssh n1 hostname");
    if lab("true").is_some() {
        let said = Said::from(command.env("HOME", home.path()).output().expect("bash runs"));
        assert_eq!(said.out, "n1\n", "{said:?}");
    }
}
