//! Members of etcd on hosts with networks of their own, and their clients on another host or on the machine of the run.

use serde_json::json;

use crate::hosts::systems::{CONFIG, FAULTS, is_installed};
use crate::support::desk::{Said, fails, whole};
use crate::support::story::number;

/// Runs a script beside four hosts, with etcd in `x.toml`. `$RUN` measures it on three of them.
fn lab(script: &str) -> Option<Said> {
    let run = "quorumbench run x.toml --hosts n1,n2,n3";
    is_installed().then(|| super::lab(&format!("echo \"{CONFIG}\" >x.toml; RUN='{run}'\n{script}"))).flatten()
}

#[test]
#[ignore = "long"]
fn a_point_with_faults_stores_where_members_and_clients_ran() {
    let script = format!(
        "echo \"{FAULTS}\" >>x.toml; $RUN --check >&2; await clean; cat results/*/points.jsonl results/*/manifest.json"
    );
    let Some(said) = lab(&script) else { return };
    assert!(said.err.contains("n1 n2 n3 (replicas); the clients of etcd run on this machine"), "{said:?}");
    let [line, manifest] = said.out.split_once('\n').map(<[_; 2]>::from).expect("a line and a manifest").map(whole);
    assert_eq!((&line["hosts"]["replicas"], &line["hosts"]["clients"]), (&json!(["n1", "n2", "n3"]), &json!(["here"])));
    assert!(line["checked"] == true && line["chosen"]["client_host"] == "here", "{line}");
    assert!(number(&line, "/faults/0/catch_up_ns") > 0.0 && number(&line, "/faults/1/leader_ns") > 0.0, "{line}");
    assert!(
        ["served a client", "clients shared the cores"].iter().all(|code| !line["warnings"].to_string().contains(code)),
        "{line}"
    );
    assert!(number(&line, "/memory/replica_rss_bytes") > 1e6 && number(&manifest, "/host/round_trips_ns/here-3") > 0.0);
}

#[test]
#[ignore = "long"]
fn members_listen_only_on_their_ports_and_end_however_the_run_ends() {
    for (how, code, what) in [("kill -KILL $run", 137, ""), ("ip link set n3 down", 1, "n3: no response for 10 s")] {
        let script = format!(
            "$RUN --set base_port=7100 --set until_answered=0 --set run.duration=10m 2>err & run=$!
            listens() {{ on $1 ss -Hltnp | grep etcd | awk '{{print $4}}' | sort | xargs; }}
            serves() {{
                member=/proc/$(on n3 pgrep -x etcd)/cwd
                on n3 etcdctl --endpoints https://10.77.0.3:7106 --cacert $member/certificate.pem \\
                    --cert $member/certificate.pem --key $member/key.pem get --prefix --keys-only /quorumbench | grep -q .
            }}
            await serves
            # The other two members can serve while this one starts.
            has_started() {{ listens n2 >ports; grep -q :7103 ports; }}
            await has_started
            cat ports
            {how}
            ended
            for n in n1 n2 n3; do await eval \"! on $n pgrep -x etcd\"; done; echo gone"
        );
        let Some(said) = lab(&script) else { return };
        assert!(said.out.starts_with("10.77.0.2:7103 10.77.0.2:7104\n"), "{how}: {said:?}");
        assert!(
            said.out.contains(what) && said.out.ends_with(&format!("exit code {code}\nclean\ngone\n")),
            "{how}: {said:?}"
        );
    }
}

#[test]
#[ignore = "long"]
fn clients_on_a_host_of_their_own_see_a_partition_and_a_rolling_restart() {
    let faults = "faults = [{ case = 'a', at = '1s', kind = 'isolate', for = '4s' }, { case = 'b', at = '1s', kind = 'rolling-restart' }]";
    let script =
        format!("echo \"{faults}\" >>x.toml; $RUN,n4 --set repetitions=1 >&2; await clean; cat results/*/points.jsonl");
    let Some(said) = lab(&script) else { return };
    let mut lines: Vec<_> = said.out.lines().map(whole).collect();
    lines.sort_by_key(|line| line["axes"]["case"].to_string());
    assert!(said.code == Some(0) && lines.len() == 2, "{said:?}");
    for line in &lines {
        assert!(line["hosts"]["clients"] == json!(["n4"]) && line["system"]["check"]["lost_writes"] == 0, "{line}");
    }
    assert!(number(&lines[0], "/faults/0/leader_ns") < 4e9 && number(&lines[1], "/faults/2/stop/back_after_ns") > 0.0);
}

#[test]
#[ignore = "long"]
fn a_partition_drops_only_the_runs_ports_and_ends_with_its_killed_agents() {
    let script = "echo \"faults = [{ at = '1s', kind = 'isolate', for = '5m' }]\" >>x.toml
        $RUN,n4 --set base_port=7100 --set until_answered=0 --set run.duration=10m 2>err & run=$!
        rules() { for n in n1 n2 n3 n4; do on $n nft list ruleset; done; }
        is_cut() { rules | grep -q drop; }
        await is_cut
        rules | grep drop | grep -vc 'port 710[0-8] drop' || true
        kill -STOP $run
        for n in n1 n2 n3 n4; do on $n pkill -STOP quorumbench; on $n pkill -KILL quorumbench; done
        kill -KILL $run
        is_open() { [ -z \"$(rules)\" ]; }
        await is_open
        for n in n1 n2 n3; do await eval \"! on $n pgrep -x etcd\"; done; echo gone";
    let Some(said) = lab(script) else { return };
    assert_eq!(said.out, "0\ngone\n", "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_member_that_this_machine_cannot_reach_is_named_before_the_run() {
    let script = "ip rule add dport 7103 prohibit; $RUN --set base_port=7100";
    let Some(said) = lab(script) else { return };
    let remedy = "it talks to the members of etcd, so run quorumbench in the hosts' network, or there, open TCP ports 7100 to 7108";
    fails(&said, 1, &["this machine cannot reach member 1 on n2 (10.77.0.2:7103)", remedy]);
}
