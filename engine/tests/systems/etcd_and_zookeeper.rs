//! etcd and `ZooKeeper`: their keys in a config, members that a run starts, and a user's own cluster.
//!
//! The long tests need Debian's packages `etcd-server`, `etcd-client` and `zookeeper`.

use std::fs;

use base64::Engine as _;
use quorumbench_config::spec::Spec;
use quorumbench_testing::wait_until;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustix::process::{Pid, Signal};
use serde_json::Value as Json;
use support::alive::{children, is_alive};
use support::desk::{Desk, ENDLESS, Said, end, fails, signal};
use support::servers::{Etcd, are_installed, free_address, zookeeper_jar};
use support::story::{Story, number};
use support::{packets_work, set_arguments};

use crate::support;

const CONFIG: &str = "name = 'x'
cluster = { protocol = 'etcd' }
load = { rate = 200, reads = 0.5, keys = 'uniform:20' }
run = { warmup = '10ms', duration = '3m', until_answered = 100 }
";

fn run(desk: &Desk, set: &[&str]) -> Said {
    desk.run(&[&["run", "x.toml", "--quiet", "--check"][..], &set_arguments(set)].concat())
}

#[track_caller]
fn assert_ends_with(said: &Said, cause: &str) {
    assert!(said.code == Some(1) && said.err.contains(cause), "no {cause:?} in {said:?}");
}

#[test]
fn all_points_of_a_config_with_a_system_get_the_load_that_it_needs() {
    let set = ["protocol=raft,etcd,zookeeper", "transport=uring,quic"].map(String::from);
    let points = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points();
    let axes: Vec<_> = points.iter().map(quorumbench_config::spec::Point::axes).collect();
    assert!(axes.iter().all(|at| at["machine"] == "kv" && at["commands"] == 1 && at["durability"] == "fsync"));
    let has_transport: Vec<_> = axes.iter().map(|at| at.contains_key("transport")).collect();
    assert_eq!(has_transport, [true, true, false, false]);
}

#[test]
fn endpoints_are_one_value_however_they_are_written() {
    for written in ["a:1,b:2", "[a:1, b:2]", "['a:1', 'http://B:2/']", "a:1 [::1]:2"] {
        let spec = Spec::parse(CONFIG, "x.toml", &[format!("etcd.endpoints={written}")]).expect(written);
        let again = Spec::from_resolved(&spec.resolved(), "manifest.json").expect("it reads back");
        assert_eq!(again.points(), spec.points());
        let [point] = &spec.points()[..] else { panic!("one point for {written}") };
        assert!(point.cluster.replicas == 2 && !point.axes().contains_key("election_timeout"), "{written}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_setting_that_a_system_cannot_take_is_refused_before_the_run() {
    let desk = Desk::new(CONFIG);
    for (set, message) in [
        (&["commands=64"][..], "one command per request"),
        (&["transport=sim"], "speaks TCP"),
        (&["payload=4B"], "at least 8B"),
        (&["payload=2MiB"], "refuses such values"),
        (&["election_timeout=200ms"], "5 or more whole heartbeats"),
        (&["protocol=zookeeper", "election_timeout=250ms"], "try \"300ms\""),
        (&["etcd.args=--listen-client-urls=http://0.0.0.0:1"], "which the run decides"),
        (&["protocol=zookeeper", "zookeeper.args=admin.enableServer=true"], "which the run decides"),
        (&["etcd.endpoints=root:secret@a:1"], "contains credentials"),
        (&["etcd.endpoints=https://a:1,http://b:1"], "both http and https"),
        (&["etcd.endpoints=a:1", "etcd.routing=random"], "round-robin"),
        (&["etcd.routing=round-robin"], "needs `endpoints`"),
        (&["etcd.endpoints=a:1/a", "etcd.prefix=b/"], "leave one out"),
        (&["protocol=zookeeper", "zookeeper.endpoints=a:1", "zookeeper.prefix=b/"], "absolute path"),
        (&["until_stopped=true"], "needs a running cluster"),
        (&["etcd.endpoints=a:1", "etcd.ca=x.toml"], "has no certificate"),
        (&["etcd.endpoints=a:1", "etcd.user=me"], "QUORUMBENCH_PASSWORD"),
        (&["etcd.user=me"], "without `endpoints`"),
        (&["etcd.program=./none"], "etcd-server"),
        (&["protocol=zookeeper", "zookeeper.program=none"], "package zookeeper"),
    ] {
        fails(&run(&desk, set), 2, &[message]);
    }
    for (kind, set, message) in
        [("kill", "etcd.endpoints=a:1", "no fault is injected"), ("partition", "seed=1", "as root")]
    {
        let desk = Desk::new(&format!("{CONFIG}faults = [{{ at = '1s', kind = '{kind}' }}]"));
        fails(&run(&desk, &[set]), 2, &[message]);
    }
}

#[test]
#[ignore = "long"]
fn etcd_elects_catches_up_and_stays_linearizable_under_signals() {
    if !are_installed() {
        return;
    }
    let faults =
        "faults = [{ at = '10ms', kind = 'kill', for = '10ms' }, { at = '30ms', kind = 'pause', for = '10ms' }]";
    let line = &Story::of_text(&format!("{CONFIG}{faults}"), &[]).lines[0];
    for fault in ["/faults/0", "/faults/1"] {
        assert!(number(line, &format!("{fault}/leader_ns")) > 0.0 && number(line, &format!("{fault}/lost")) == 0.0);
    }
    assert!(number(line, "/faults/0/catch_up_ns") > 0.0 && number(line, "/cost/replica_cpu_ns_per_command") > 0.0);
    assert!(number(line, "/system/check/reads_of_writes") > 20.0 && number(line, "/system/check/stale_reads") == 0.0);
}

#[test]
#[ignore = "long"]
fn etcd_elects_on_the_large_side_of_a_split() {
    if !are_installed() || !packets_work() {
        return;
    }
    let config = format!("{CONFIG}faults = [{{ at = '10ms', kind = 'split', for = '10ms' }}]");
    let line = &Story::of_text(&config, &["emulation=packets", "clients=3", "load.timeout=2s"]).lines[0];
    assert!(number(line, "/faults/0/leader_ns") > 0.0 && number(line, "/faults/0/split/large/answered") > 0.0);
    assert_eq!(line["faults"][0]["split"]["small"]["answered"], 0);
}

#[test]
#[ignore = "long"]
fn members_and_their_files_end_with_the_run_however_it_ends() {
    if !are_installed() {
        return;
    }
    for stop in [Signal::INT, Signal::KILL] {
        let desk = Desk::new(CONFIG);
        let child = desk.command(&[&["run", "x.toml", "--quiet"][..], &ENDLESS].concat()).spawn().expect("it starts");
        let own = || children(Pid::from_child(&child));
        wait_until("three members run", || own().iter().filter(|(name, _)| name == "etcd").count() == 3);
        let (processes, logs) = (own(), desk.only_run("results").join("logs"));
        signal(&child, stop);
        end(child);
        wait_until("all have ended", || !processes.iter().any(|&(_, process)| is_alive(process)));
        assert_eq!(fs::read_dir(logs).into_iter().flatten().count(), 0);
    }
}

fn write_pem(desk: &Desk, name: &str, label: &str, der: &[u8]) {
    let body = base64::engine::general_purpose::STANDARD.encode(der);
    fs::write(desk.path(name), format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")).expect("written");
}

/// Writes an authority's certificate to `{prefix}ca.pem`, and one that it has signed to `{prefix}own.pem`.
fn write_certificates(desk: &Desk, prefix: &str) {
    let write = |name: &str, label: &str, der: &[u8]| write_pem(desk, &format!("{prefix}{name}"), label, der);
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().expect("a key")).expect("signed");
    let host = free_address().split(':').next().expect("a host").to_owned();
    let key = KeyPair::generate().expect("a key");
    let own = CertificateParams::new([host]).and_then(|own| own.signed_by(&key, &authority)).expect("signed");
    write("ca.pem", "CERTIFICATE", authority.der());
    write("own.pem", "CERTIFICATE", own.der());
    write("own.key", "PRIVATE KEY", &key.serialize_der());
}

#[test]
#[ignore = "long"]
fn a_description_reaches_a_running_cluster_over_https_with_a_client_certificate() {
    if !are_installed() {
        return;
    }
    let desk = Desk::new(&CONFIG.replace("cluster = { protocol = 'etcd' }", ""));
    write_certificates(&desk, "");
    write_certificates(&desk, "other-");
    let tls = ["--cert-file=own.pem", "--key-file=own.key", "--trusted-ca-file=ca.pem", "--client-cert-auth"];
    let server = Etcd::start(desk, ("etcd", 1), "https", &tls);
    let description = concat!(env!("CARGO_MANIFEST_DIR"), "/../example/systems/etcd-http.toml");
    let endpoints = format!("etcd-http.endpoints=https://{}", server.address(0));
    let attempt = |set: &[&str]| {
        let usual = [&endpoints, "etcd-http.ca=ca.pem", "etcd-http.cert=own.pem", "etcd-http.key=own.key"];
        let arguments = [
            vec!["run", "x.toml", "--quiet", "--check", "--system", description],
            set_arguments(&usual),
            set_arguments(set),
        ];
        server.desk.run(&arguments.concat())
    };
    let stored = || {
        let keys = server.etcdctl("get --from-key --keys-only ! --write-out json").expect("keys");
        let keys: Json = serde_json::from_str(&keys).expect("JSON");
        (keys["count"].clone(), number(&keys, "/header/revision"))
    };
    let (count, revision) = stored();
    assert_ends_with(&attempt(&["etcd-http.ca=other-ca.pem"]), "must be signed by `ca`");
    let stranger = ["etcd-http.cert=other-own.pem", "etcd-http.key=other-own.key"];
    assert_ends_with(&attempt(&stranger), "requires a client certificate");
    assert_eq!(stored(), (count.clone(), revision));
    let said = attempt(&[]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(matches!(stored(), (left, later) if left == count && later > revision + 20.0));
}

#[test]
#[ignore = "long"]
fn a_users_etcd_with_tls_and_a_login_keeps_no_key_and_results_keep_no_secret() {
    if !are_installed() {
        return;
    }
    let desk = Desk::new(CONFIG);
    write_certificates(&desk, "");
    write_certificates(&desk, "other-");
    let tls = ["--cert-file=own.pem", "--key-file=own.key", "--trusted-ca-file=ca.pem", "--client-cert-auth"];
    let server = Etcd::start(desk, ("etcd", 1), "https", &tls);
    for words in ["user add root:a-secret", "user grant-role root root", "auth enable"] {
        server.etcdctl(words).expect(words);
    }
    let endpoints = server.setting();
    let attempt = |password: &str, out: &str, set: &[&str]| {
        let usual = [&endpoints, "etcd.ca=ca.pem", "etcd.cert=own.pem", "etcd.key=own.key", "etcd.user=root"];
        let arguments =
            [vec!["run", "x.toml", "--quiet", "--check", "--out", out], set_arguments(&usual), set_arguments(set)];
        let mut command = server.desk.command(&arguments.concat());
        Said::from(command.env("QUORUMBENCH_PASSWORD", password).output().expect("it starts"))
    };
    assert_ends_with(&attempt("wrong", "failed", &[]), "authentication failed");
    assert_ends_with(&attempt("a-secret", "failed", &["etcd.ca=other-ca.pem"]), "must be signed by `ca`");
    let stranger = ["etcd.cert=other-own.pem", "etcd.key=other-own.key"];
    assert_ends_with(&attempt("a-secret", "failed", &stranger), "requires a client certificate");
    let said = attempt("a-secret", "results", &[]);
    assert!(said.code == Some(0) && said.err.contains("half of its quota of 2GiB"), "{said:?}");
    let keys = server.etcdctl("--user root:a-secret get --from-key --keys-only ! --write-out json").expect("keys");
    let keys: Json = serde_json::from_str(&keys).expect("JSON");
    assert!(keys["count"] == 1 && number(&keys, "/header/revision") > 20.0, "{keys}");
    for file in fs::read_dir(server.desk.only_run("results")).expect("a run").flatten() {
        assert!(!fs::read_to_string(file.path()).expect("text").contains("a-secret"), "{file:?}");
    }
}

#[test]
#[ignore = "long"]
fn a_run_stops_at_half_of_a_small_quota_and_the_cluster_still_takes_writes() {
    if !are_installed() {
        return;
    }
    let server = Etcd::plain(CONFIG, 1, &["--quota-backend-bytes=4194304"]);
    let endpoints = server.setting();
    let said = run(&server.desk, &[&endpoints, "payload=3KiB", "rate=1000", "until_answered=100000"]);
    assert_ends_with(&said, "half of its quota of 4MiB");
    let large = [&endpoints, "etcd.quota=8MiB", "payload=1MB"];
    assert_ends_with(
        &run(&server.desk, &large),
        "of 20 keys fit within half of its quota of 4MiB, so none was written",
    );
    let status: Json =
        serde_json::from_str(&server.etcdctl("endpoint status --write-out json").expect("a status")).expect("JSON");
    assert!(number(&status, "/0/Status/dbSize") < 2.2e6, "{status}");
    assert!(server.etcdctl("put other 2").is_some());
    assert_eq!(server.etcdctl("get --from-key --keys-only !").expect("keys").trim(), "other");
}

#[test]
#[ignore = "long"]
fn both_systems_find_preloaded_keys_and_take_every_kind_of_operation() {
    if !are_installed() {
        return;
    }
    let mix = ["reads=0.2", "inserts=0.05", "cas=0.3", "rmw=0.3", "keys=latest:5:2", "clients=2", "until_answered=300"];
    // In a closed loop, the share of conflicts does not grow on a slow machine.
    let program = format!("zookeeper.program={}", zookeeper_jar());
    for line in Story::of_text(
        CONFIG,
        &[&mix[..], &["protocol=etcd,zookeeper", "arrival=closed", "outstanding=4", &program]].concat(),
    )
    .lines
    {
        assert!(line["checked"] == true && line["operations"]["empty_reads"] == 0.0, "{line}");
        assert!((0.01..0.9).contains(&number(&line, "/operations/conflicts")), "{line}");
    }
}

/// The resumed leader answers reads only until it notices that it is deposed, so the test takes either outcome of that race.
#[test]
#[ignore = "long"]
fn zookeeper_loses_no_write_in_a_pause_and_its_stale_reads_are_called_documented() {
    if !are_installed() {
        return;
    }
    let config = format!("{CONFIG}faults = [{{ at = '10ms', kind = 'pause', for = '10ms' }}]");
    let program = format!("zookeeper.program={}", zookeeper_jar());
    let story = Story::of_text(&config, &["protocol=zookeeper", &program, "election_timeout=3s"]);
    let line = &story.lines[0];
    assert!(number(line, "/faults/0/leader_ns") > 0.0 && number(line, "/faults/0/lost") == 0.0);
    let has_stale_reads = number(line, "/system/check/stale_reads") > 0.0;
    assert_eq!(story.answer.contains("documented for a deposed leader of zookeeper (ZOOKEEPER-1675)"), has_stale_reads);
}

/// Writes a certificate for `host` as `openssl req -x509` makes it, to `own.pem` and `ca.pem`.
fn write_self_signed(desk: &Desk, host: &str, last_year: i32) {
    let mut own = CertificateParams::new([host.to_owned()]).expect("a host");
    own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    own.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    let key = KeyPair::generate().expect("a key");
    let own = own.self_signed(&key).expect("signed");
    ["own.pem", "ca.pem"].iter().for_each(|name| write_pem(desk, name, "CERTIFICATE", own.der()));
    write_pem(desk, "own.key", "PRIVATE KEY", &key.serialize_der());
}

#[test]
#[ignore = "long"]
fn a_self_signed_certificate_must_be_trusted_valid_and_for_the_host() {
    if !are_installed() {
        return;
    }
    let desk = Desk::new(CONFIG);
    let host = free_address().split(':').next().expect("a host").to_owned();
    write_self_signed(&desk, &host, 3000);
    write_certificates(&desk, "other-");
    let server = Etcd::start(desk, ("etcd", 1), "https", &["--cert-file=own.pem", "--key-file=own.key"]);
    let endpoints = server.setting();
    let mut by_machine = server.desk.command(&["run", "x.toml", "--quiet", "--set", &endpoints]);
    let said = Said::from(by_machine.env("SSL_CERT_FILE", "ca.pem").output().expect("it starts"));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_ends_with(&run(&server.desk, &[&endpoints, "etcd.ca=other-ca.pem"]), "invalid peer certificate");
    for (host, last_year, cause) in [(host.as_str(), 2000, "expired"), ("other.test", 3000, "not valid for name")] {
        write_self_signed(&server.desk, host, last_year);
        server.launch(0, "etcd", "existing");
        assert_ends_with(&run(&server.desk, &[&endpoints, "etcd.ca=ca.pem"]), cause);
    }
}
