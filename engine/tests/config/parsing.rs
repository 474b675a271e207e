//! Configs as users see them: expansion into points, round trips, bundled configs, and no panic for any text.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumbench_config::spec::{
    Arrival, Fault, FaultKind, Keys, MachineName, Point, ProtocolName, ReadsMode, Spec, Target, Wait, question,
};
use quorumbench_protocols::Prng;
use serde_json::json;

fn spec(text: &str, overrides: &[&str]) -> Spec {
    let overrides: Vec<_> = overrides.iter().map(|each| (*each).to_owned()).collect();
    Spec::parse(text, "test.toml", &overrides).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the values of these axes at each point, separated by commas. Axes that do not apply are empty.
fn rows(points: &[Point], axes: &[&str]) -> Vec<String> {
    let cell = |point: &Point, axis: &str| match point.axes().get(axis) {
        Some(serde_json::Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
        None => String::new(),
    };
    points.iter().map(|point| axes.iter().map(|axis| cell(point, axis)).collect::<Vec<_>>().join(",")).collect()
}

#[test]
fn defaults_are_the_documented_ones() {
    let spec = spec("name = 'x'", &[]);
    let [point] = &spec.points()[..] else { panic!("one point") };
    let cluster = &point.cluster;
    assert_eq!((cluster.protocol, cluster.replicas), (ProtocolName::RAFT, 3));
    assert!(cluster.transport.is_tcp() && cluster.machine == MachineName::Null);
    assert_eq!((cluster.wait, cluster.bind.to_string().as_str(), cluster.base_port), (Wait::Block, "127.0.0.1", 0));
    assert_eq!((cluster.election_timeout.as_millis(), cluster.heartbeat.as_millis()), (300, 50));
    let batch = &point.batch;
    assert_eq!((batch.commands, batch.bytes, batch.linger, batch.window), (64, 65536, Duration::ZERO, 2048));
    let load = &point.load;
    assert_eq!(load.arrival, Arrival::Poisson { rate: 10_000.0 });
    assert_eq!((load.clients, load.payload, load.in_flight_limit), (1, 16, 65536));
    assert_eq!((load.keys, load.resend), (Keys::Uniform { count: 1_000_000 }, Duration::from_millis(600)));
    assert_eq!(point.reads.mode, ReadsMode::Log);
    let transport = &point.transport_options;
    let built_in = quorumbench_transports::Options::default();
    assert_eq!((&transport.congestion, transport.gather_threshold), (&built_in.congestion, built_in.gather_threshold));
    assert_eq!(transport.zero_copy_threshold, None);
    let run = spec.run();
    assert_eq!((run.warmup.as_millis(), run.duration.as_secs(), run.repetitions, run.seed), (200, 1, 10, 1));
    assert_eq!(spec.varied(), [""; 0]);
}

#[test]
fn later_keys_vary_fastest_and_lists_keep_their_order() {
    let text = "name = 'x'\n[batch]\ncommands = [64, 1]\n[cluster]\nreplicas = [5, 3]\nprotocol = ['star', 'raft']";
    let points = spec(text, &[]).points();
    assert_eq!(
        rows(&points, &["protocol", "replicas", "commands"]),
        ["star,5,64", "star,5,1", "star,3,64", "star,3,1", "raft,5,64", "raft,5,1", "raft,3,64", "raft,3,1"],
    );
}

#[test]
fn an_axis_that_does_not_apply_makes_no_points() {
    let text =
        "name = 'x'\n[load]\narrival = ['poisson', 'closed', 'constant']\nrate = [1, 2]\noutstanding = [8, 9, 10]";
    let loops = spec(text, &[]);
    assert_eq!(
        rows(&loops.points(), &["arrival", "rate", "outstanding"]),
        ["poisson,1,", "poisson,2,", "closed,,8", "closed,,9", "closed,,10", "constant,1,", "constant,2,"],
    );
    assert_eq!(loops.varied(), ["arrival", "rate", "outstanding"]);
    assert_eq!(spec(text, &["arrival=closed"]).varied(), ["outstanding"], "no point has a rate");

    let points = spec("name = 'x'", &["transport=[uring,mem]", "placement=[threads,processes]"]).points();
    assert_eq!(rows(&points, &["transport", "placement"]), ["uring,threads", "uring,processes", "mem,"]);
    let note = |overrides: &[&str]| spec("name = 'x'", overrides).note();
    let shared = "`cluster.placement` \"processes\" is skipped at 2 of 4 points of x, those with `cluster.transport` \"mem\": \
                  processes share no memory";
    assert_eq!(note(&["transport=[uring,mem]", "placement=processes", "replicas=[3,5]"]).as_deref(), Some(shared));
    for silent in
        [&["transport=[uring,mem]"][..], &["placement=processes"], &["transport=[uring,sim]", "placement=processes"]]
    {
        assert_eq!(note(silent), None, "{silent:?}");
    }

    let overrides = ["machine=[null,kv]", "reads=[0,0.5]", "transport=[mem,uring]", "zero_copy_threshold=[off,16KiB]"];
    let points = spec("name = 'x'", &overrides).points();
    assert_eq!(
        rows(&points, &["transport", "machine", "reads", "zero_copy_threshold"]),
        [
            "mem,null,,",
            "mem,kv,0,",
            "mem,kv,0.5,",
            "uring,null,,off",
            "uring,null,,16KiB",
            "uring,kv,0,off",
            "uring,kv,0,16KiB",
            "uring,kv,0.5,off",
            "uring,kv,0.5,16KiB",
        ],
    );
    assert!(points.iter().filter(|point| point.cluster.machine == MachineName::Null).all(|p| p.load.reads == 0.0));

    let points = spec("name = 'x'", &["machine=[null,kv]", "reads.mode=[index,stale]"]).points();
    assert_eq!(rows(&points, &["machine", "mode"]), ["null,", "kv,index", "kv,stale"]);
}

#[test]
fn rules_of_gossip_make_points_where_they_do_something() {
    let text = "name = 'x'\ncluster = { protocol = 'gossip', transport = 'population' }";
    let limits = spec(text, &["connection_limit=[unlimited,1]", "hunt_limit=[0,2]"]);
    assert_eq!(rows(&limits.points(), &["connection_limit", "hunt_limit"]), ["unlimited,", "1,0", "1,2"]);
    let counters = spec(text, &["exchange=[push,push-pull]", "stop=[counter,coin]", "minimize=[false,true]"]);
    assert_eq!(
        rows(&counters.points(), &["exchange", "stop", "minimize"]),
        ["push,counter,", "push,coin,", "push-pull,counter,false", "push-pull,counter,true", "push-pull,coin,"],
    );
    let asked = spec(
        text,
        &["exchange=[push,pull]", "interest=[feedback,blind]", "stop=[counter,coin]", "pulls=[together,each]"],
    );
    assert_eq!(
        rows(&asked.points(), &["exchange", "interest", "stop", "pulls"]),
        [
            "push,feedback,counter,",
            "push,feedback,coin,",
            "push,blind,counter,",
            "push,blind,coin,",
            "pull,feedback,counter,together",
            "pull,feedback,counter,each",
            "pull,feedback,coin,together",
            "pull,feedback,coin,each",
            "pull,blind,counter,",
            "pull,blind,coin,",
        ],
    );
    let tossed = spec(text, &["interest=[feedback,blind]", "stop=[counter,coin]", "toss=[after,before]"]);
    assert_eq!(
        rows(&tossed.points(), &["interest", "stop", "toss"]),
        ["feedback,counter,", "feedback,coin,", "blind,counter,", "blind,coin,after", "blind,coin,before"],
    );
    let at_once =
        spec(text, &["style=[rumor,plumtree]", "rounds=[synchronous,asynchronous]", "acts=[next-cycle,same-cycle]"]);
    assert_eq!(
        rows(&at_once.points(), &["style", "rounds", "acts"]),
        ["rumor,synchronous,next-cycle", "rumor,synchronous,same-cycle", "rumor,asynchronous,", "plumtree,,"],
    );
    let judged = spec(text, &["style=[rumor,anti-entropy]", "interest=[feedback,blind]", "judging=[snapshot,arrival]"]);
    assert_eq!(
        rows(&judged.points(), &["style", "interest", "judging"]),
        [
            "rumor,feedback,snapshot",
            "rumor,feedback,arrival",
            "rumor,blind,",
            "anti-entropy,,snapshot",
            "anti-entropy,,arrival",
        ],
    );
}

#[test]
fn links_are_virtual_or_emulated() {
    let overrides = ["transport=[sim,uring]", "emulation=[none,shape]", "network.delay=[1ms,5ms]", "jitter=[0us,1ms]"];
    let shaped = spec("name = 'x'", &[&overrides[..], &["jitter_distribution=[normal,pareto]"]].concat());
    assert_eq!(
        rows(&shaped.points(), &["transport", "emulation", "delay", "jitter", "jitter_distribution"]),
        [
            "sim,,1ms,0s,",
            "sim,,1ms,1ms,normal",
            "sim,,1ms,1ms,pareto",
            "sim,,5ms,0s,",
            "sim,,5ms,1ms,normal",
            "sim,,5ms,1ms,pareto",
            "uring,none,,,",
            "uring,shape,1ms,0s,",
            "uring,shape,1ms,1ms,normal",
            "uring,shape,1ms,1ms,pareto",
            "uring,shape,5ms,0s,",
            "uring,shape,5ms,1ms,normal",
            "uring,shape,5ms,1ms,pareto",
        ],
    );
    let lossy = spec("name = 'x'", &["emulation=packets", "loss=[0,0.01]", "loss_burst=[1,5]", "reorder=0.1"]);
    assert_eq!(rows(&lossy.points(), &["loss", "loss_burst", "reorder_delay"]), ["0,,1ms", "0.01,1,1ms", "0.01,5,1ms"]);
}

/// Expands random lists for some axes, and checks the properties of every expansion.
#[test]
#[ignore = "long"]
fn expansions_are_products_without_duplicates() {
    let lists: &[(&str, &[&str])] = &[
        ("protocol", &["raft", "echo", "star"]),
        ("replicas", &["1", "3", "5", "7"]),
        ("transport", &["mem", "tokio-tcp"]),
        ("commands", &["1", "64", "256"]),
        ("linger", &["0us", "50us", "1.5ms"]),
        ("rate", &["0.5", "1e3", "50_000"]),
        ("payload", &["0B", "64B", "1KiB"]),
    ];
    let mut prng = Prng::new(7);
    for _ in 0..100 {
        let mut expected = 1;
        let mut overrides = Vec::new();
        for (key, values) in lists {
            let count = 1 + prng.below(values.len() as u64) as usize;
            expected *= count;
            overrides.push(format!("{key}=[{}]", values[..count].join(",")));
        }
        let spec = Spec::parse("name = 'x'", "x", &overrides).expect("a valid spec");
        let points = spec.points();
        let distinct: HashSet<_> =
            points.iter().map(|point| serde_json::Value::from(point.axes()).to_string()).collect();
        assert_eq!((points.len(), distinct.len()), (expected, expected), "{overrides:?}");
        assert_eq!(Spec::parse(&spec.to_toml(), "x", &[]), Ok(spec), "{overrides:?}");
    }
}

#[test]
fn coordinates_are_full_and_in_their_shortest_form() {
    let point =
        &spec("name = 'x'", &["transport=uring", "payload=0.0625KiB", "rate=5e4", "linger=1500us", "clients=0x10"])
            .points()[0];
    let expected = serde_json::json!({
        "protocol": "raft", "replicas": 3, "groups": 1, "leader": "auto", "transport": "uring", "machine": "null", "threads": "own", "wait": "block",
        "placement": "threads", "observers": 0, "entry": "leader", "liar": "none", "client_timeout": "0s", "policy": "none",
        "election_timeout": "300ms", "heartbeat": "50ms", "on_disconnect": "wait", "formed_by": "client", "relays": "off",
        "snapshot_slots": "auto", "snapshot_bytes": "auto", "snapshot_basis": "auto", "durability": "none",
        "trailing_slots": 5000,
        "commands": 64, "bytes": "64KiB", "linger": "1500us",
        "arrival": "poisson", "rate": 50000, "clients": 16, "payload": "64B",
        "tls": false, "zero_copy_threshold": "off", "gather_threshold": "4KiB", "cores": 1, "emulation": "none",
    });
    assert_eq!(serde_json::Value::from(point.axes()), expected);
    let axes = Spec::keys().iter().filter(|key| key.axis && point.coordinate(key).is_some());
    assert_eq!(
        axes.count(),
        point.axes().len() + 6,
        "window, pinning, congestion control, the notice of a commit, the limit in flight and the time to resend are left open"
    );
}

/// Pairs of a typed and a documented form.
#[test]
fn unambiguous_spellings_of_a_value_are_accepted() {
    for (typed, documented) in [
        ("run.duration=1h", "run.duration=60m"),
        ("run.duration=1m30s", "run.duration=90s"),
        ("run.duration=10 seconds", "run.duration=10s"),
        ("run.duration=5S", "run.duration=5s"),
        ("linger=0", "linger=0us"),
        ("payload=0", "payload=0B"),
        ("payload=1kib", "payload=1KiB"),
        ("payload=1kB", "payload=1KB"),
        ("rate=10000,20000", "rate=[10000,20000]"),
        ("rate=10k,1.5M", "rate=[10000,1500000]"),
        ("rate='10_000'", "rate=10000"),
        ("protocol=raft,zab", "protocol=[raft,zab]"),
        ("tune=batch.commands,window", "tune=[batch.commands,window]"),
        ("protocol=Multi-Paxos", "protocol=multipaxos"),
        ("transport=TOKIO_TCP", "transport=tokio-tcp"),
        ("replicas='5'", "replicas=5"),
        ("batch.commands=1e3", "batch.commands=1000"),
        ("phase1=Majority", "phase1=majority"),
    ] {
        assert_eq!(spec("name = 'x'", &[typed]), spec("name = 'x'", &[documented]), "{typed}");
    }
    let shaped = "name = 'x'\nnetwork = { emulation = 'packets' }";
    for (typed, documented) in [
        ("bandwidth=1Gbit", "bandwidth=125MB"),
        ("bandwidth=10MB/s", "bandwidth=10MB"),
        ("bandwidth=OFF", "bandwidth=off"),
        ("loss=1%", "loss=0.01"),
    ] {
        assert_eq!(spec(shaped, &[typed]), spec(shaped, &[documented]), "{typed}");
    }
    let logs = ["durability=fsync", "direct=yes", "storage.path=/a,b"];
    assert_eq!(spec("name = 'x'", &logs).points()[0].storage.path.as_deref(), Some(Path::new("/a,b")));
}

/// Batches of one command need a larger window to have as many commands in flight as full batches.
#[test]
fn a_window_that_nobody_sets_holds_as_many_commands_whatever_the_batch() {
    let windows = |set: &[&str]| {
        let points = spec("name = 'x'\ncluster.transport = 'sim'", set).points();
        points.iter().map(|point| (point.batch.window, point.axes().get("window").cloned())).collect::<Vec<_>>()
    };
    assert_eq!(windows(&["commands=[1,16,64,256]"]), [(65_536, None), (8192, None), (2048, None), (512, None)]);
    assert_eq!(windows(&["commands=1", "groups=[16,256]"]), [(8192, None), (512, None)], "over all groups");
    assert_eq!(windows(&["commands=1", "window=32"]), [(32, Some(32.into()))], "an axis only if it is set");
    assert_eq!(windows(&["window=[0,64]"]), [(2048, None), (64, Some(64.into()))]);
}

#[test]
fn keys_of_one_name_are_told_apart_by_their_section() {
    let spec = spec(
        "name = 'x'\nstorage = { durability = 'fsync', linger = ['0us', '50us'], direct = true }",
        &["linger=1ms"],
    );
    assert_eq!(spec.varied(), ["storage_linger"]);
    let axes = spec.points()[1].axes();
    let said = ["linger", "storage_linger", "direct", "durability"].map(|axis| axes[axis].clone());
    assert_eq!(serde_json::Value::from(said.to_vec()), serde_json::json!(["1ms", "50us", true, "fsync"]));
}

#[test]
fn resolved_has_every_key_and_to_toml_reads_back() {
    let text = "name = 'all'\n[cluster]\nprotocol = ['raft', 'raft-rs']\nmachine = 'kv'\nbind = '::1'\nbase_port = 9000\n[batch]\nlinger = ['0s', '50µs']
        [load]\nreads = [0.25, 1]\nkeys = ['zipf:1_000_000:0.99', 'uniform:1500']\n[transport]\nzero_copy_threshold = '16KiB'";
    let spec = spec(text, &["run.seed=9223372036854775807"]);
    let resolved = spec.resolved();
    let of_systems = self::spec("name = 'x'", &["protocol=etcd,zookeeper"]).resolved();
    for key in Spec::keys() {
        let resolved = if ["etcd", "zookeeper"].contains(&key.section) { &of_systems } else { &resolved };
        let table = if key.section.is_empty() { resolved } else { &resolved[key.section] };
        assert!(table.get(key.name).is_some(), "{key}");
    }
    assert_eq!(resolved["batch"]["linger"], serde_json::json!(["0s", "50us"]));
    assert_eq!(resolved["load"]["reads"], serde_json::json!([0.25, 1]));
    assert_eq!(resolved["run"]["seed"], i64::MAX);
    let written = spec.to_toml();
    assert!(written.contains("keys = [\"zipf:1e6:0.99\", \"uniform:1500\"]\n"), "{written}");
    assert_eq!(Spec::parse(&written, "written.toml", &[]), Ok(spec));
}

#[test]
fn overrides_take_toml_and_bare_words() {
    let overrides = [
        "batch.commands=[1, 64]",
        "cluster.protocol=raft",
        "transport=[ mem , 'uring' ]",
        "load.payload = 64B",
        "name=from-the-command-line",
        "rate=1",
        "load.rate=[1_000, 5e4]",
    ];
    // A list that contains quotes is parsed as TOML, so the unquoted `mem` is an error. Without any quotes it is a word.
    let error = Spec::parse("", "x.toml", &overrides.map(String::from)).expect_err("half-quoted");
    assert_eq!((error.file.as_str(), error.line), ("--set transport=[ mem , 'uring' ]", 1));

    let mut overrides = overrides;
    overrides[2] = "transport=[ mem , uring, ]";
    let spec = spec("", &overrides);
    assert_eq!(spec.name(), "from-the-command-line");
    assert_eq!(spec.varied(), ["transport", "commands", "rate"], "the last override of a key wins");
    assert_eq!(spec.points()[0].load.payload, 64);
}

fn bundled() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bench-configs");
    let mut paths: Vec<_> =
        fs::read_dir(folder).expect("bench-configs").map(|entry| entry.expect("it").path()).collect();
    paths.sort();
    paths
}

#[test]
#[ignore = "long unless optimised"]
fn bundled_configs_are_valid_and_ask_a_question() {
    let mut counts = Vec::new();
    for path in bundled() {
        // Without `io_uring`, some configs would have one transport less.
        let text = fs::read_to_string(&path).expect("readable").replace("\"tcp\"", "\"uring\"");
        let spec = spec(&text, &[]);
        let stem = path.file_stem().expect("a name").to_str().expect("ASCII").to_owned();
        assert_eq!(spec.name(), stem, "a config is named like its file");
        assert!(question(&text).is_some_and(|question| question.contains('?')), "{stem} asks nothing");
        if !spec.points()[0].cluster.protocol.orders() {
            let takes: Duration = spec.points().iter().filter_map(Point::estimate).sum();
            assert!(takes < Duration::from_secs(300), "{stem} takes a core {takes:?}");
            continue;
        }
        let each = spec.run().warmup + spec.run().duration;
        let least = each * (spec.points().len() * spec.run().repetitions) as u32;
        let takes = spec.stopping_rule().map_or(least, |rule| rule.budget);
        let measured = spec.points().iter().filter(|point| !point.is_virtual()).count() * spec.run().repetitions;
        assert!(each * measured as u32 <= takes, "the budget of {stem} does not cover its first rounds");
        counts.push((stem, spec.points().len(), takes.as_millis()));
    }
    let expected = [
        ("atomic-commit", 10, 60_000),
        ("batch-sweep", 15, 100_000),
        ("capacity", 15, 90_000),
        ("client-timeout", 3, 62_400),
        ("cluster-size", 9, 220_000),
        ("compare-protocols-long", 15, 170_000),
        ("compare-protocols", 10, 42_000),
        ("coordinator-dies", 6, 140_400),
        ("cross-region", 6, 36_000),
        ("curves", 4, 85_000),
        ("disk-timeout", 5, 13_515_000),
        ("durability-long", 30, 220_000),
        ("durability", 9, 42_000),
        ("editing", 4, 325_776),
        ("everywhere", 3, 18_000),
        ("failover-long", 9, 102_600),
        ("failover", 6, 26_400),
        ("fan-out", 24, 6_000),
        ("flexible-quorums", 3, 18_000),
        ("follower-reads", 8, 55_000),
        ("forks", 3, 43_212_000),
        ("forwarding", 18, 60_000),
        ("groups", 20, 115_000),
        ("head-of-line", 9, 420_000),
        ("hot-accounts", 12, 72_000),
        ("instructions", 6, 660),
        ("isolation", 18, 108_000),
        ("kubernetes", 4, 18_000),
        ("liars", 12, 72_000),
        ("libraries", 16, 240_000),
        ("long-steps", 8, 1_088_000),
        ("lose-a-zone", 8, 432_000),
        ("lossy-link", 16, 420_000),
        ("lost-majority", 3, 62_400),
        ("many-cores", 8, 48_000),
        ("members", 1, 18_800),
        ("minority", 6, 88_800),
        ("my-etcd", 6, 21_000),
        ("notifications", 8, 224_000),
        ("overload", 5, 140_000),
        ("partial-partition", 18, 972_000),
        ("paxos-duel", 12, 72_000),
        ("payload-sweep", 18, 110_000),
        ("peak-long", 10, 130_000),
        ("peak", 10, 42_000),
        ("placement", 6, 60_000),
        ("quickstart", 9, 32_000),
        ("quorums", 4, 244_000),
        ("reads", 8, 60_000),
        ("regression", 6, 84_000),
        ("repair", 6, 240_000),
        ("replicas-that-merge", 9, 100_000),
        ("rolling-restart", 6, 216_000),
        ("shaped-links", 32, 240_000),
        ("slow-follower", 3, 122_400),
        ("smoke", 24, 9_600),
        ("split-brain", 3, 44_400),
        ("system-curve", 1, 60_000),
        ("system-drill", 1, 61_000),
        ("system-failover", 1, 75_000),
        ("system-faults", 3, 87_300),
        ("system-gate", 1, 600_000),
        ("system-upgrade", 1, 3_700),
        ("systems", 12, 309_600),
        ("tcp-or-quic", 12, 90_000),
        ("three-or-five", 2, 12_000),
        ("transports", 12, 55_000),
        ("tune-raft", 24, 180_000),
        ("uneven-links", 8, 110_000),
        ("virtual-disk", 12, 72_000),
        ("wan-five-regions", 6, 36_000),
        ("wan-three-regions", 9, 54_000),
        ("wan", 6, 180_000),
        ("window-sweep", 21, 120_000),
        ("ycsb", 45, 180_000),
        ("zookeeper-2010", 5, 30_000),
    ];
    assert_eq!(counts, expected.map(|(name, points, ms)| (name.to_owned(), points, ms)));
}

/// Applies random edits to valid configs. The result must be a spec or an error that can be displayed.
#[test]
#[ignore = "long"]
fn no_text_makes_it_panic() {
    const SCRAPS: &[&str] = &[
        "[",
        "]",
        "\"",
        "'",
        "=",
        ",",
        "\n",
        "#",
        ".",
        "-",
        "1e999",
        "nan",
        "inf",
        "-1",
        "é",
        "\u{0}",
        "\u{feff}",
        "{}",
        "[[",
        "99999999999999999999999",
        "[cluster]",
        "rate",
        "\"1.5us\"",
        "\"\"\"",
        "1979-05-27",
        "[1, 1]",
        "true",
        "uniform:",
        "zipf:1e9:",
        "0x",
        "\r\n",
        "\t",
        "_",
        "e",
    ];
    let configs: Vec<_> = bundled().iter().map(|path| fs::read_to_string(path).expect("readable")).collect();
    let mut prng = Prng::new(20_240_607);
    let (mut valid, mut invalid) = (0, 0);
    let rounds = 6_000;
    for round in 0..rounds {
        let mut chars: Vec<char> = configs[round % configs.len()].chars().collect();
        for _ in 0..=prng.below(4) {
            let start = prng.below(chars.len() as u64 + 1) as usize;
            let end = (start + prng.below(8) as usize).min(chars.len());
            let scrap = SCRAPS[prng.below(SCRAPS.len() as u64) as usize];
            let scrap = if prng.below(3) == 0 { "" } else { scrap };
            chars.splice(start..end, scrap.chars());
        }
        let text: String = chars.into_iter().collect();
        let line = text.lines().nth(prng.below(20) as usize).unwrap_or_default().to_owned();
        for overrides in [vec![], vec![line]] {
            match Spec::parse(&text, "fuzz.toml", &overrides) {
                Ok(spec) => {
                    valid += 1;
                    assert!(!spec.points().is_empty());
                }
                Err(error) => {
                    invalid += 1;
                    assert!(error.line >= 1 && error.column >= 1);
                    assert!(error.to_string().len() < 4000, "{error}");
                }
            }
        }
    }
    assert!(valid > rounds / 12 && invalid > rounds / 12, "{valid} valid and {invalid} invalid: both are exercised");
}

#[test]
fn links_are_read_written_out_and_laid_where_there_are_any() {
    let text = "name = 'x'
        cluster = { protocol = ['raft', 'gossip'], transport = ['mem', 'sim'] }
        network = { delay = '2ms', client_delay = '1ms', jitter = '10us', bandwidth = '1MB', round_trips = 'a-b 8ms' }
        [[links]]
        to = 'clients'
        delay = '7ms'
        bandwidth = 'off'
        [[links]]
        from = 2
        jitter = '0us'
        [[links]]
        from = 'replicas'
        to = 0
        delay = '3500us'";
    let spec = Spec::parse(text, "x.toml", &[]).expect("a valid config");
    let ms = Duration::from_millis;
    let points = spec.points();
    let way = |point: &Point, from, to| {
        let way = point.way(from, to);
        (way.delay, way.jitter.as_micros(), way.bandwidth)
    };
    let virtual_one = points.iter().find(|point| point.is_virtual()).expect("one");
    let narrow = Some(1_000_000);
    // Replicas 0 and 2 and the clients, whose ids begin at 3, are in the same region.
    assert_eq!(way(virtual_one, 0, 1), (ms(4), 10, narrow), "as it is");
    assert_eq!(way(virtual_one, 1, 0), (ms(7) / 2, 10, narrow), "whatever region");
    assert_eq!(way(virtual_one, 2, 0), (ms(7) / 2, 0, narrow), "by two tables");
    assert_eq!(way(virtual_one, 2, 1), (ms(4), 0, narrow));
    assert_eq!(way(virtual_one, 2, 3), (ms(7), 0, None));
    assert_eq!([way(virtual_one, 3, 2), way(virtual_one, 3, 0)], [(ms(1), 10, narrow); 2], "the other way round");
    assert_eq!((virtual_one.shortest_way(), virtual_one.longest_way()), (ms(1), ms(7)));
    for bare in points.iter().filter(|point| !point.is_virtual()) {
        assert!(bare.network.links.is_empty(), "{bare:?}");
    }
    assert_eq!(Spec::parse(&spec.to_toml(), "x.toml", &[]).expect("it reads back"), spec);
    assert_eq!(
        spec.resolved()["links"][0],
        json!({"from": "any", "to": "clients", "delay": "7ms", "bandwidth": "off"})
    );
    let without = Spec::parse(text, "x.toml", &["transport=mem".into()]).expect("passed over");
    assert_eq!((without.points().len(), without.resolved().get("links")), (2, None));
    let good = [
        // Links may have no effect at some points: a single replica has no peers, and without loss there are no bursts.
        ("network = { emulation = 'shape' }\n[[links]]\nto = 1\ndelay = '1ms'", vec!["replicas=[2,3]"]),
        ("network = { emulation = 'shape' }\n[[links]]\nto = 'replicas'\ndelay = '1ms'", vec!["replicas=[1,3]"]),
        ("network = { emulation = 'shape' }\n[[links]]\nto = 4\ndelay = '1ms'", vec!["replicas=3"]),
        ("network = { emulation = 'packets', loss = 0.1 }\n[[links]]\nto = 1\nloss_burst = 4", vec!["network.loss=0"]),
    ];
    for (text, overrides) in good {
        let overrides: Vec<String> = overrides.iter().map(ToString::to_string).collect();
        let parsed = Spec::parse(&format!("name = 'x'\n{text}"), "x.toml", &overrides);
        assert!(parsed.is_ok(), "{text}: {parsed:?}");
    }
}

/// Every round of a closed loop must take some time, but any time is enough.
#[test]
fn a_round_is_free_if_a_majority_is_where_the_client_is() {
    let free = "cluster = { transport = 'sim', protocol = 'raft' }\nload = { arrival = 'closed' }
        cost = { turn = '0us', frame = '0us', kib = '0us' }";
    let beside = "network = { delay = '0us', client_delay = '0us', round_trips = 'a-b 2ms' }";
    let link = |from: &str, to: &str| format!("[[links]]\nfrom = {from}\nto = {to}\ndelay = '0us'\n");
    let at_once = |a: &str, b: &str| link(a, b) + &link(b, a);
    let client = at_once("'clients'", "0");
    for (more, replicas, passes) in [
        (beside.to_owned(), 5, false),
        (beside.replace("a-b 2ms", "a-b 2ms, a-c 2ms, b-c 2ms"), 5, true),
        (beside.replace("client_delay = '0us'", "client_delay = '1us'"), 5, true),
        (client.clone() + &at_once("0", "1"), 3, false),
        (client.clone() + &link("0", "1"), 3, true),
        (client.clone() + &at_once("1", "2"), 3, true),
        (client.clone() + &at_once("0", "1"), 5, true),
        (client.clone(), 1, false),
        (link("'clients'", "0"), 1, true),
    ] {
        let parsed = Spec::parse(&format!("name = 'x'\n{free}\n{more}"), "x.toml", &[format!("replicas={replicas}")]);
        assert_eq!(parsed.is_ok(), passes, "{more} {parsed:?}");
    }
}

#[test]
fn faults_are_read_written_out_and_repeated() {
    let text = "name = 'x'
        [[faults]]
        at = '1s'
        kind = 'kill'
        for = '200ms'
        every = '1.5s'
        times = 3
        [[faults]]
        at = '500ms'
        kind = 'slow-link'
        extra = '10ms'
        target = 2";
    let spec = Spec::parse(text, "x.toml", &[]).expect("a valid config");
    let ms = Duration::from_millis;
    let kill = |at| Fault::new(ms(at), FaultKind::Kill).lasting(ms(200));
    let slow = Fault::new(ms(500), FaultKind::SlowLink { extra: ms(10) }).on(Target::Id(2));
    assert_eq!(spec.faults(), [kill(1000), kill(2500), kill(4000), slow]);
    assert_eq!(Spec::parse(&spec.to_toml(), "x.toml", &[]).expect("it reads back"), spec);
    let first = json!({"at": "1s", "kind": "kill", "target": "leader", "for": "200ms", "every": "1500ms", "times": 3});
    assert_eq!(spec.resolved()["faults"][0], first);
    assert_eq!(spec.resolved()["faults"][1]["target"], 2);
    let quiet = Spec::parse("name = 'x'", "x.toml", &[]).expect("a valid config");
    assert!(quiet.faults().is_empty() && quiet.resolved().get("faults").is_none());
}
