//! etcd and `ZooKeeper` as they are deployed: with small limits, logins, proxies, learners and members that fail.
//!
//! `QUORUMBENCH_TEST_OLD_ETCD` names the program from which a cluster is upgraded to the one in `PATH`.

use std::env;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use quorumbench_config::spec::Spec;
use quorumbench_protocols::Prng;
use serde_json::Value as Json;
use support::desk::{Desk, Said, fails};
use support::mock_etcd::{self, Flaw, SPOILT_REVISION};
use support::servers::{Etcd, Server, ZooKeeper, are_installed, free_address};
use support::set_arguments;
use support::story::number;

use crate::support;

const CONFIG: &str = "name = 'x'
cluster = { protocol = 'etcd' }
load = { rate = 200, keys = 'uniform:20' }
run = { warmup = '10ms', duration = '3m', until_answered = 100 }
";

/// A run that has ended, with its result if it has one.
struct Ran {
    said: Said,
    line: Json,
}

fn command(desk: &Desk, set: &[&str]) -> Command {
    let _ = std::fs::remove_dir_all(desk.path("results"));
    let mut command = desk.command(&[&["run", "x.toml", "--quiet", "--check"][..], &set_arguments(set)].concat());
    command.env_remove("ETCDCTL_ENDPOINTS").stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn run(desk: &Desk, set: &[&str]) -> Ran {
    Ran::of(desk, &mut command(desk, set), || ())
}

impl Ran {
    fn of(desk: &Desk, command: &mut Command, meanwhile: impl FnOnce()) -> Self {
        let child = command.spawn().expect("it starts");
        meanwhile();
        let said = Said::from(child.wait_with_output().expect("it ends"));
        let line =
            (said.code == Some(0)).then(|| serde_json::from_str(&desk.stored("points.jsonl")).expect("one result"));
        Self { said, line: line.unwrap_or_default() }
    }

    /// Asserts that the point was measured, and returns its warning with this code.
    #[track_caller]
    fn warning(&self, code: &str) -> Option<&str> {
        assert_eq!(self.said.code, Some(0), "{:?}", self.said);
        self.line["warnings"].as_array()?.iter().find_map(|warning| warning.as_str()?.strip_prefix(code))
    }

    #[track_caller]
    fn ends_with(&self, cause: &str) {
        assert!(self.said.code == Some(1) && self.said.err.contains(cause), "no {cause:?} in {:?}", self.said);
    }

    /// Asserts that the point was measured, or that the guard refused or stopped it. Returns whether it was admitted.
    #[track_caller]
    fn was_admitted(&self) -> bool {
        let has = |words| self.said.err.split_whitespace().collect::<Vec<_>>().join(" ").contains(words);
        let is_refused = has("so none was written") || has("so nothing was written");
        assert!(self.said.code == Some(0) || is_refused || has("the run stops before it fills"), "{:?}", self.said);
        !is_refused
    }

    /// Returns the number of elections after the first.
    fn elections(&self) -> u64 {
        self.line["events"].as_array().expect("events").iter().filter(|event| event["kind"] == "leader").count() as u64
            - 1
    }
}

fn term(cluster: &Etcd) -> u64 {
    cluster.status(cluster.leader()).and_then(|status| status["raftTerm"].as_u64()).expect("a term")
}

/// Gives the user `bench` only the rights that the manual names.
fn demand_login(cluster: &Etcd) {
    let steps = "user add root:r,user grant-role root root,user add bench:a-secret,role add b,\
                 role grant-permission b --prefix readwrite /quorumbench/,user grant-role bench b,auth enable";
    for words in steps.split(',') {
        quorumbench_testing::wait_until(words, || cluster.etcdctl(words).is_some());
    }
}

#[test]
fn a_dry_run_says_what_a_run_may_add_and_how_to_remove_it() {
    let set = ["etcd.endpoints=a:1,b:2/team/", "until_answered=0", "duration=9990ms", "payload=431B"];
    let said = Desk::new(CONFIG).run(&[&["run", "x.toml", "--dry-run"][..], &set_arguments(&set)].concat());
    let said = said.err.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in
        ["20 keys below /team/quorumbench", "3 connections", "2,000 writes", "2.02 MB", "--prefix /team/quorumbench/"]
    {
        assert!(said.contains(words), "no {words:?} in {said}");
    }
}

#[test]
fn a_search_announces_the_load_of_its_own_runs() {
    let desk = Desk::new(CONFIG);
    let announced = |goal, set: &[&str]| {
        let usual = ["etcd.endpoints=a:1", "until_answered=0", "duration=9990ms"];
        let tune = vec!["tune", "x.toml", "--dry-run", "--slo", "p99<1s", "--goal", goal];
        let said = desk.run(&[tune, set_arguments(&usual), set_arguments(set)].concat());
        said.err.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let said = announced("max-throughput", &[]);
    assert!(said.contains("as its speed allows, because the search overloads it") && !said.contains("2,000"), "{said}");
    let said = announced("min-p99", &["tune=[load.clients]", "clients=[1,8]"]);
    assert!(said.contains("10 connections to each member, and up to 2,000 writes"), "{said}");
    assert!(said.contains("in each run of the search"), "{said}");
}

#[test]
fn commands_beyond_the_limit_on_open_requests_wait_and_are_all_answered() {
    let endpoints = format!("etcd.endpoints={}", mock_etcd::start(Flaw::None));
    let desk = Desk::new(CONFIG);
    let closed_loop = [&endpoints, "arrival=closed", "outstanding=16", "reads=0.5", "keys=uniform:200"];
    let ran = run(&desk, &[&closed_loop[..], &["etcd.max_open_bytes=256KiB"]].concat());
    assert!(ran.warning("throttled").is_some() && ran.line["errors"] == 0, "{}", ran.line);
    run(&desk, &[&endpoints, "etcd.max_open_bytes=1KiB"]).ends_with("`etcd.max_open_bytes`");
}

#[test]
fn a_watcher_takes_a_message_above_64_mib() {
    let endpoints = format!("etcd.endpoints={}", mock_etcd::start(Flaw::Huge));
    assert_eq!(run(&Desk::new(CONFIG), &[&endpoints, "etcd.watchers=1"]).warning("events_missing"), None);
}

#[test]
fn a_prefix_needs_no_leading_slash_and_may_follow_the_word_env() {
    let desk = Desk::new(CONFIG);
    for (set, root) in [
        (&["etcd.endpoints=env", "etcd.prefix=team-a/"][..], "team-a/quorumbench,"),
        (&["etcd.endpoints=env/team"], "/team/quorumbench,"),
    ] {
        let mut command = command(&desk, set);
        let said = Said::from(command.arg("--dry-run").env("ETCDCTL_ENDPOINTS", "a:1").output().expect("it runs"));
        assert!(said.err.split_whitespace().any(|word| word == root), "{said:?}");
    }
}

#[test]
fn a_path_may_follow_only_the_last_endpoint() {
    let parse = |text: &str| Spec::parse(CONFIG, "x.toml", &[format!("etcd.endpoints={text}")]);
    assert_eq!(parse("http://a:1/,http://b:2/x/y").expect("a config").points()[0].cluster.replicas, 2);
    assert!(["a:1/x,b:2", "a:1/x/../y", "a:1//x"].iter().all(|text| parse(text).is_err()));
}

#[test]
fn a_password_among_the_endpoints_is_refused_and_not_repeated() {
    let error = Spec::parse(CONFIG, "x.toml", &["etcd.endpoints=http://me:a-secret@a:1".into()]).expect_err("a login");
    assert!(error.to_string().contains("etcd.endpoints=...") && !error.to_string().contains("a-secret"), "{error}");
}

#[test]
fn a_variable_alone_sends_no_load_and_the_word_env_needs_it() {
    let desk = Desk::new(CONFIG);
    let dry_run = |set: &[&str], endpoints: &str| {
        let mut command = desk.command(&[&["run", "x.toml", "--dry-run", "-v"][..], &set_arguments(set)].concat());
        Said::from(
            command
                .env("ETCDCTL_ENDPOINTS", endpoints)
                .env("ETCDCTL_USER", "me@here:a-secret")
                .output()
                .expect("it runs"),
        )
    };
    let said = dry_run(&[], "http://a:1");
    assert!(said.err.contains("etcd.endpoints=env") && !said.out.contains("a:1"), "{said:?}");
    let said = dry_run(&["etcd.endpoints=env"], "http://a:1");
    assert!(
        said.out.contains("http://a:1") && said.out.contains("me@here") && !format!("{said:?}").contains("a-secret"),
        "{said:?}"
    );
    assert!(said.err.contains("etcd.plaintext_password=true"), "{said:?}");
    fails(&dry_run(&["etcd.endpoints=env"], ""), 2, &["ETCDCTL_ENDPOINTS is not set"]);
}

#[test]
fn the_check_finds_an_event_that_is_missing_repeated_or_out_of_order() {
    let desk = Desk::new(CONFIG);
    let run_with = |flaw| {
        let endpoints = format!("etcd.endpoints={}", mock_etcd::start(flaw));
        run(&desk, &[&endpoints, "etcd.watchers=2", "until_answered=30"])
    };
    let Ran { line, said } = run_with(Flaw::None);
    assert!(
        number(&line, "/system/watch/events") >= 60.0 && number(&line, "/system/watch/delay_ns/p50") > 0.0,
        "{said:?}"
    );
    for (flaw, what) in
        [(Flaw::Missing, "is missing"), (Flaw::Repeated, "was repeated"), (Flaw::Late, "came out of order")]
    {
        let said = run_with(flaw).said;
        let text = format!("{} {}", said.out, said.err).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(said.code == Some(5) && text.contains(&format!("revision {SPOILT_REVISION} {what}")), "{said:?}");
    }
}

#[test]
#[ignore = "long"]
fn a_plain_user_with_the_variables_of_etcdctl_stays_within_a_small_quota_beside_a_learner() {
    if !are_installed() {
        return;
    }
    let mut cluster = Etcd::plain(CONFIG, 1, &["--quota-backend-bytes=4194304"]);
    cluster.add_learner();
    demand_login(&cluster);
    let run_with = |set: &[&str]| {
        let mut command = command(&cluster.desk, &[&["etcd.endpoints=env"], set].concat());
        command.env("ETCDCTL_ENDPOINTS", cluster.endpoints.join(",")).env("ETCDCTL_USER", "bench:a-secret");
        Ran::of(&cluster.desk, &mut command, || ())
    };
    let ran = run_with(&["reads=0.5", "reads.followers=true", "etcd.watchers=2"]);
    assert!(ran.warning("endpoint_lost").is_none() && ran.line["system"]["versions"][0].is_string(), "{}", ran.line);
    assert!(!format!("{:?} {}", ran.said, cluster.desk.stored("manifest.json")).contains("a-secret"));
    run_with(&["payload=16KiB", "until_answered=0"]).ends_with("half of its quota of 4MiB, so nothing was written");
    run_with(&["payload=16KiB", "until_answered=100000"]).ends_with("beyond half of its quota of 4MiB");
    quorumbench_testing::wait_until("it takes writes", || cluster.etcdctl("--user root:r put other 2").is_some());
}

#[test]
#[ignore = "long"]
fn behind_a_proxy_or_a_gateway_each_election_is_found_once() {
    if !are_installed() {
        return;
    }
    let cluster = Etcd::plain(CONFIG, 3, &[]);
    let members = (0..3).map(|id| cluster.address(id)).collect::<Vec<_>>().join(",");
    for kind in ["grpc-proxy", "gateway"] {
        let address = free_address();
        let mut proxy = Command::new("etcd");
        proxy
            .args([kind, "start", "--endpoints", &members, "--listen-addr", &address])
            .env("ETCD_UNSUPPORTED_ARCH", "arm64");
        // The proxy of 3.5 checks its own health at this address, and ends if that fails.
        proxy.args((kind == "grpc-proxy").then(|| format!("--advertise-client-url={address}")));
        let _proxy = Server::start(&cluster.desk, &mut proxy, &address);
        let (endpoints, before) = (format!("etcd.endpoints={address}"), term(&cluster));
        let ran = run(&cluster.desk, &[&endpoints, "etcd.watchers=1"]);
        assert!(
            ran.warning("forwarded").is_some() && ran.elections() <= term(&cluster) - before,
            "{kind}: {}",
            ran.line
        );

        let (leader, before) = (cluster.leader(), term(&cluster));
        let mut command = command(&cluster.desk, &[&endpoints, "until_answered=1200"]);
        let ran = Ran::of(&cluster.desk, &mut command, || {
            cluster.wait_for_writes(leader, 20);
            cluster.kill(leader);
        });
        assert!(
            ran.warning("leader_changed").is_some() && number(&ran.line, "/faults/0/lost") == 0.0,
            "{kind}: {}",
            ran.line
        );
        cluster.launch(leader, "etcd", "existing");
        assert!((1..=term(&cluster) - before).contains(&ran.elections()), "{kind}: {}", ran.line);
    }
}

#[test]
#[ignore = "long"]
fn an_upgrade_under_load_shows_each_lost_member_and_each_leader_and_loses_no_write_or_event() {
    if !are_installed() {
        return;
    }
    let old = env::var("QUORUMBENCH_TEST_OLD_ETCD").unwrap_or_else(|_| "etcd".into());
    let cluster = Etcd::start(Desk::new(CONFIG), (&old, 3), "http", &[]);
    let leader = cluster.leader();
    let mut upgrade =
        command(&cluster.desk, &[&cluster.setting(), "etcd.watchers=3", "rate=100", "until_answered=2000"]);
    let ran = Ran::of(&cluster.desk, &mut upgrade, || {
        for id in [leader, (leader + 1) % 3, (leader + 2) % 3] {
            cluster.wait_for_writes(id, 20);
            cluster.kill(id);
            cluster.wait_for_writes((id + 1) % 3, 50);
            cluster.launch(id, "etcd", "existing");
        }
    });
    let lost = ran.warning("endpoint_lost").expect("a warning");
    assert!((0..3).all(|id| lost.contains(cluster.address(id))), "{lost}");
    let [no_service, new_leader] = ["/faults/0/gap_ns", "/faults/0/leader_ns"].map(|place| number(&ran.line, place));
    assert!(
        new_leader > 5e8 && no_service >= new_leader && ran.line["faults"][0]["kind"] == "observed",
        "{}",
        ran.line
    );
    assert_eq!(ran.line["system"]["versions"].as_array().map(Vec::len), Some(if old == "etcd" { 1 } else { 2 }));

    cluster.wait_for_writes((leader + 2) % 3, 0);
    cluster.kill(0);
    let ran = run(&cluster.desk, &[&cluster.setting(), "reads=0.5", "reads.mode=stale"]);
    assert!(
        ran.warning("endpoint_lost").is_some_and(|lost| lost.contains("between the start")) && ran.line["errors"] == 0
    );
}

#[test]
#[ignore = "long"]
fn the_load_of_kubernetes_is_one_transaction_a_write_and_one_event_for_each_watcher() {
    if !are_installed() {
        return;
    }
    let config = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../bench-configs/kubernetes.toml"));
    let cluster = Etcd::plain(&config.expect("a config"), 1, &[]);
    let mut command = cluster.desk.command(&["run", "x.toml", "--quiet"]);
    command.args(set_arguments(&[
        &cluster.setting(),
        "arrival=closed",
        "outstanding=1",
        "etcd.watchers=3",
        "keys=uniform:40",
        "duration=3m",
        "until_answered=500",
    ]));
    let ran = Ran::of(&cluster.desk, command.stdout(Stdio::piped()), || ());
    assert!(ran.warning("events_missing").is_none() && ran.said.out.contains("watch-p99"), "{:?}", ran.said);
    let (mut socket, mut page) = (TcpStream::connect(cluster.address(0)).expect("it listens"), String::new());
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").and_then(|()| socket.read_to_string(&mut page)).expect("a page");
    let counter = |start: &str| -> f64 {
        let line = page.lines().find(|line| line.starts_with(start)).expect(start);
        line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("a number")
    };
    let [transactions, puts, reads] =
        ["Txn", "Put", "Range"].map(|method| counter(&format!("grpc_server_started_total{{grpc_method=\"{method}\"")));
    assert!(transactions >= 500.0 && puts + reads < 0.1 * transactions, "{transactions}, {puts}, {reads}");
    // The removal of the keys may still reach a watch that is closing.
    let events = counter("etcd_debugging_mvcc_events_total") / transactions;
    assert!((2.7..=3.3).contains(&events), "{events}");
}

#[test]
#[ignore = "long"]
fn the_streams_of_a_connection_are_named_as_the_limit_and_a_large_value_is_the_servers_to_refuse() {
    if !are_installed() {
        return;
    }
    let cluster = Etcd::plain(CONFIG, 1, &["--max-concurrent-streams=2", "--max-request-bytes=3000000"]);
    let ran = run(&cluster.desk, &[&cluster.setting(), "arrival=closed", "outstanding=32", "keys=uniform:1000"]);
    assert_eq!(ran.line["limit"]["name"], "the stream limit of a connection", "{:?}", ran.said);
    let with_payload = |payload| run(&cluster.desk, &[&cluster.setting(), "rate=5", "until_answered=2", payload]);
    assert_eq!(with_payload("payload=2MiB").said.code, Some(0));
    with_payload("payload=4MiB").ends_with("--max-request-bytes");
}

#[test]
#[ignore = "long"]
fn a_shared_zookeeper_with_a_small_heap_lives_and_keeps_no_node() {
    if !are_installed() {
        return;
    }
    let server = ZooKeeper::start(CONFIG, 96, "maxClientCnxns=10\n4lw.commands.whitelist=srvr,conf");
    server.client(&["create /team", "create /closed", "create /closed/quorumbench", "setAcl /closed world:anyone:r"]);
    let run_below = |path: &str, set: &[&str]| {
        let endpoints = format!("zookeeper.endpoints={}{path}", server.address);
        run(&server.desk, &[&["protocol=zookeeper", &endpoints], set].concat())
    };
    assert!(run_below("/team", &["inserts=0.2"]).warning("endpoint_lost").is_none());
    assert!(run_below("/closed", &[]).warning("endpoint_lost").is_none());
    run_below("/none", &[]).ends_with("the node /none does not exist");
    run_below("", &["clients=10"]).ends_with("maxClientCnxns");
    run_below("", &["keys=uniform:100", "payload=1MB", "reads=0.5"]).ends_with("only 2 of 100 keys fit");
    run_below("", &["keys=uniform:10000", "payload=256KiB", "until_answered=10000"]).ends_with("`zookeeper.max_bytes`");
    // Seven such runs write more than the heap holds.
    for _ in 0..7 {
        let large = ["keys=uniform:2", "payload=1MB", "arrival=closed", "outstanding=1", "until_answered=1000"];
        run_below("", &[&large[..], &["zookeeper.max_bytes=48MiB"]].concat()).ends_with("the 48MiB of");
    }
    let listed = server.client(&["ls -R /"]);
    let nodes: Vec<&str> =
        listed.lines().filter(|line| line.starts_with('/') && !line.starts_with("/zookeeper")).collect();
    assert_eq!(nodes, ["/", "/closed", "/team", "/closed/quorumbench"], "{listed}");
}

/// Draws a load with values of this size, which ends after writing several times `room_bytes` or after 3,000 commands.
fn random_load(prng: &mut Prng, value_bytes: u64, room_bytes: u64) -> Vec<String> {
    // The most keys have values of an eighth of the room, which is near the limit.
    let keys = (room_bytes / (8 << prng.below(4)) / value_bytes).clamp(1, 3000);
    let commands = (2 * room_bytes / value_bytes).clamp(1, 3000);
    let operations = ["reads=0", "reads=0.5", "reads=1", "inserts=0.5", "cas=0.5"][prng.below(5) as usize];
    vec![
        format!("seed={}", prng.below(1000)),
        format!("payload={value_bytes}B"),
        format!("keys=uniform:{keys}"),
        format!("until_answered={commands}"),
        format!("clients={}", 1 + prng.below(2)),
        format!("outstanding={}", commands.clamp(2, 1024)),
        "arrival=closed".into(),
        operations.into(),
    ]
}

/// Runs a load without the check, for which too many commands would overlap on its few keys.
fn run_unchecked(desk: &Desk, target: &[&str], load: &[String]) -> Ran {
    let _ = std::fs::remove_dir_all(desk.path("results"));
    let mut command = desk.command(&["run", "x.toml", "--quiet"]);
    command.args(set_arguments(target)).args(load.iter().flat_map(|set| ["--set", set]));
    Ran::of(desk, command.stdout(Stdio::piped()).stderr(Stdio::piped()), || ())
}

/// Sizes from the smallest to the largest that both systems take. 520 KiB is just above half a region of the JVM's heap.
const VALUE_BYTES: [u64; 5] = [100, 10 << 10, 100 << 10, 520 << 10, 1023 << 10];

/// The limit is as large as the heap, so the server lives only if the estimate has a margin.
#[test]
#[ignore = "long"]
fn no_admitted_run_fills_a_small_heap_of_zookeeper() {
    if !are_installed() {
        return;
    }
    let server = ZooKeeper::start(CONFIG, 48, "");
    let endpoints = format!("zookeeper.endpoints={}", server.address);
    let target = ["protocol=zookeeper", &endpoints, "zookeeper.max_bytes=48MiB"];
    let mut prng = Prng::new(1);
    let mut admitted = 0;
    for value_bytes in VALUE_BYTES.repeat(2) {
        let load = random_load(&mut prng, value_bytes, 32 << 20);
        admitted += u32::from(run_unchecked(&server.desk, &target, &load).was_admitted());
        quorumbench_testing::wait_until(&format!("it serves after {load:?}"), || server.serves());
    }
    assert!(admitted >= 7, "{admitted}");
}

#[test]
#[ignore = "long"]
fn the_responses_that_zookeeper_caches_do_not_add_up_over_runs() {
    if !are_installed() {
        return;
    }
    let server = ZooKeeper::start(CONFIG, 32, "");
    let endpoints = format!("zookeeper.endpoints={}", server.address);
    let target = ["protocol=zookeeper", &endpoints, "zookeeper.max_bytes=48MiB"];
    // Each run has three responses of a region each cached.
    let load = ["keys=uniform:3", "payload=520KiB", "reads=1", "until_answered=20"].map(String::from);
    for _ in 0..8 {
        let ran = run_unchecked(&server.desk, &target, &load);
        assert_eq!(ran.said.code, Some(0), "{:?}", ran.said);
    }
}

#[test]
#[ignore = "long"]
fn no_admitted_run_fills_a_small_quota_of_etcd() {
    if !are_installed() {
        return;
    }
    let mut prng = Prng::new(1);
    for value_bytes in VALUE_BYTES {
        let cluster = Etcd::plain(CONFIG, 1, &["--quota-backend-bytes=16777216"]);
        let load = random_load(&mut prng, value_bytes, 16 << 20);
        assert!(run_unchecked(&cluster.desk, &[&cluster.setting()], &load).was_admitted(), "{load:?}");
        assert!(cluster.etcdctl("put other 2").is_some(), "{load:?}");
    }
}

#[test]
#[ignore = "long"]
fn open_reads_of_large_values_stay_within_their_limit_on_the_memory_of_etcd() {
    if !are_installed() {
        return;
    }
    let cluster = Etcd::plain(CONFIG, 1, &[]);
    let before = cluster.peak_rss_bytes(0);
    let load = ["keys=uniform:2", "payload=512KiB", "reads=1", "arrival=closed", "outstanding=400"].map(String::from);
    assert!(run_unchecked(&cluster.desk, &[&cluster.setting()], &load).warning("throttled").is_some());
    let growth = cluster.peak_rss_bytes(0) - before;
    assert!(growth < 128 << 20, "{growth}");
}
