//! Stages against arithmetic, and bottlenecks against the effect of doubling them.

use quorumbench_protocols::Prng;
use serde_json::Value as Json;

use crate::support::desk::Desk;
use crate::support::random_configs::pick;
use crate::support::reported::lines;
use crate::support::tries;

const FREE: &str = "turn = '0s', frame = '0s', kib = '0s'";
const WINDOW: &str = "network.delay = '5ms'\nbatch = { window = 4, commands = 1 }\nload.rate = 1000";
const LARGE: &str = "load = { rate = 2000, payload = '1KiB' }";
const CLOSED: &str = "load.arrival = 'closed'\nload.outstanding = 16";
const ONE_AT_A_TIME: &str = "network = { delay = '150us', client_delay = '150us' }
    load = { arrival = 'closed', outstanding = 1 }";

#[test]
fn one_command_at_a_time_takes_two_round_trips_and_a_sync() {
    let run = Run::of(&format!("{ONE_AT_A_TIME}\ncost = {{ {FREE}, sync = '600us' }}"));
    assert_eq!(run.stages("mean").map(|ns| (ns / 1e3).round() as u64), [0, 0, 900, 0, 300, 0]);
    assert_eq!(run.line["limit"]["name"], "load.outstanding");
    run.says(
        "Mean by stage: total 1.20 ms, the commit's wait for disks 600 us, the network to the leader and back 300 us, the \
         commit's network 300 us",
    );
}

/// M/D/1: a wait of `load / (2 * (1 - load))` service times.
#[test]
#[ignore = "long unless optimised"]
fn a_queue_on_the_clients_link_is_on_the_way() {
    let run = Run::of(&format!(
        "cluster.protocol = 'echo'\ncluster.replicas = 1\ncost = {{ {FREE} }}\nbatch.commands = 1
        network.client_delay = '0s'\nlinks = [{{ from = 'clients', bandwidth = '1MB' }}]
        load = {{ rate = 800, payload = '908B' }}\nrun.duration = '200s'"
    ));
    let [client, queue, commit, apply, way, other] = run.stages("mean");
    assert!((way / 3e6 - 1.0).abs() < 0.05 && client + queue + commit + apply + other < 1e3, "{}", run.line["stages"]);
    assert!(run.stages("slowest")[4] > 3.0 * way && run.line["limit"].is_null());
}

#[test]
fn a_turn_that_applies_lasts_as_its_cost_says() {
    let run = Run::of(&format!(
        "{ONE_AT_A_TIME}\ncluster.protocol = 'star'\ncost = {{ turn = '40us', frame = '0s', kib = '0s' }}"
    ));
    let [_, queue, _, apply, ..] = run.stages("mean");
    assert!(queue == 0.0 && (apply / 40e3 - 1.0).abs() < 0.01, "{}", run.line["stages"]);
}

#[test]
fn a_full_window_makes_a_queue_at_the_leader() {
    let run = Run::of(&format!("{WINDOW}\ncost = {{ {FREE} }}"));
    let [_, queue, commit, ..] = run.stages("mean");
    assert!(
        (commit / 10e6 - 1.0).abs() < 0.01 && queue > 0.9 * run.number("/response_ns/mean"),
        "{}",
        run.line["stages"]
    );
    run.says(
        "Bottleneck: batch.window: the window was full 100 % of the time, and a commit took 10.0 ms, as when idle, while the \
         leader was 0 % busy. Raise batch.window or batch.commands.",
    );
}

#[test]
#[ignore = "long"]
fn groups_clients_and_forwarded_batches_have_stages_too() {
    for more in ["cluster.groups = 5", "load.clients = 7", "cluster.entry = 'forward'", "cluster.protocol = 'zab'"] {
        let run = Run::of(&format!("network.delay = '2ms'\ncost = {{ {FREE} }}\nload.rate = 30_000\n{more}"));
        let [_, _, commit, _, _, other] = run.stages("mean");
        assert!((commit / 4e6 - 1.0).abs() < 0.02 && other == 0.0, "{more}: {}", run.line["stages"]);
    }
}

#[test]
fn the_wait_for_a_new_leader_is_not_attributed() {
    let run = Run::of("network.delay = '1ms'\nload.rate = 1000\nfaults = [{ at = '200ms', kind = 'kill' }]");
    assert!(run.stages("slowest")[5] > 100e6 && run.line["limit"].is_null(), "{}", run.line["stages"]);
    run.says(", unattributed time ");
}

#[test]
#[ignore = "long unless optimised"]
fn each_planted_bottleneck_is_named_and_no_innocent_one() {
    let narrow = |to: &str| format!("{LARGE}\nlinks = [{{ from = 0, to = {to}, bandwidth = '1MiB' }}]");
    for (config, name) in [
        ("cost.frame = '100us'\nbatch.commands = 1\nload.rate = 5000".into(), "the leader's CPU"),
        (
            "cost.frame = '50us'\nbatch.commands = 1\nload = { arrival = 'closed', outstanding = 500 }".into(),
            "the leader's CPU",
        ),
        (format!("{WINDOW}\ncost.turn = '3ms'").replace("5ms", "50ms"), "batch.window"),
        (format!("{CLOSED}\nload.payload = '1KB'\nnetwork.bandwidth = '1MB'\ncluster.replicas = 1"), "a client's link"),
        (format!("{CLOSED}\nload.payload = '1KB'\nnetwork.bandwidth = '1MB'"), "a link between replicas"),
        (format!("{CLOSED}\nbatch.window = 1\nnetwork.delay = '5ms'"), "load.outstanding"),
        (
            format!("{CLOSED}\ncluster.protocol = 'crdt-store'\n{}", narrow("'replicas'").replace(LARGE, "")),
            "load.outstanding",
        ),
        (
            "load.rate = 1200\nbatch.commands = 1\nlinks = [{ to = 0, from = 'replicas', bandwidth = '50KB' }]".into(),
            "a link between replicas",
        ),
        (format!("{WINDOW}\ncost.sync = '1ms'"), "batch.window"),
        (format!("{LARGE}\ncost = {{ sync = '100us', disk_bandwidth = '1MiB' }}"), "the disk"),
        (format!("{LARGE}\ncost = {{ sync = '100us', disk_bandwidth = '1MiB' }}\nbatch.window = 8"), "the disk"),
        (narrow("'replicas'"), "a link between replicas"),
        (narrow("'replicas'") + "\nbatch.window = 4", "a link between replicas"),
        (narrow("1") + "\nnetwork.delay = '5ms'\nbatch = { window = 4, commands = 1 }", "batch.window"),
        (format!("{LARGE}\nlinks = [{{ from = 'clients', bandwidth = '1MiB' }}]"), "a client's link"),
        ("network.delay = '5ms'\nload = { rate = 2000, in_flight_limit = 10 }".into(), "load.in_flight_limit"),
    ] {
        let run = Run::of(&config);
        assert_eq!(run.line["limit"]["name"], name, "{config}\n{}", run.line["limit"]);
        run.says(&format!("Bottleneck: {name}: "));
    }
}

#[test]
fn the_remedy_names_the_key_that_limits_batches() {
    let run = Run::of(
        "network.delay = '5ms'\nbatch = { window = 4, bytes = '1KiB' }\nload = { rate = 1000, payload = '1000B' }",
    );
    run.says("Raise batch.window or batch.bytes.");
}

#[test]
#[ignore = "long unless optimised"]
fn the_bottleneck_is_found_in_any_group_and_the_remedy_names_the_key_in_effect() {
    let shards = format!("{LARGE}\ncluster.replicas = 6\ncluster.groups = 2\ncluster.copies = 3");
    let disks = "disks = [{ replica = 4, disk_bandwidth = '500KB' }, { replica = 5, disk_bandwidth = '500KB' }]";
    Run::of(&format!("{shards}\n{disks}")).says("(disk_bandwidth in [[disks]])");
    let links = [3, 4, 5].map(|from| format!("{{ from = {from}, to = 'replicas', bandwidth = '500KB' }}")).join(", ");
    Run::of(&format!("{shards}\nlinks = [{links}]")).says("Use a faster link (bandwidth in [[links]])");
    Run::of(&format!("{LARGE}\ncost.command = '1ms'")).says("Use faster cores (cost.command), or raise cluster.cores.");
}

#[test]
#[ignore = "long unless optimised"]
fn the_nic_of_a_single_client_makes_max_throughput_a_lower_bound() {
    let config = "name = 'x'\ncluster = { transport = 'sim', replicas = 5, machine = 'kv' }\nnetwork.nic = '20Mbit'
        reads.mode = 'stale'\nload = { payload = '2000B', reads = 1.0, keys = 'uniform:10', rate = [800, 2000], clients = 1 }
        run = { warmup = '200ms', duration = '1s' }";
    let ran = crate::support::simulated_run::SimulatedRun::of(config, &[]);
    ran.says("a client's NIC");
    assert_eq!(ran.document["curves"][0]["limit"], "generator");
}

/// Returns the text after the label `Bottleneck` in a terminal's output, up to the end of that line.
fn bottleneck(out: &str) -> &str {
    out.lines().find_map(|line| line.strip_prefix("Bottleneck")).unwrap_or_default().trim_start()
}

#[test]
#[ignore = "long"]
fn a_curve_whose_max_throughput_only_a_probe_found_has_a_limit_too() {
    for seed in 1..4 {
        let said = Desk::new(&format!(
            "name = 'x'\ncluster.transport = 'sim'\ncost.disk_bandwidth = '2MB'\nload = {{ rate = 'auto', payload = '1000B' }}
            run = {{ warmup = '200ms', duration = '1s', repetitions = 1, seed = {seed} }}"
        ))
        .run(&["run", "x.toml", "--quiet"]);
        assert!(bottleneck(&said.out).starts_with("the disk: "), "{}{}", said.out, said.err);
    }
}

#[test]
#[ignore = "long"]
fn a_curve_names_the_limit_of_its_max_throughput() {
    let config = "name = 'x'\ncluster.transport = 'sim'\nnetwork.delay = '5ms'\nbatch = { window = 4, commands = 1 }
        cost.frame = ['1us', '1ms']\nload.rate = 'auto'\nrun = { warmup = '200ms', duration = '2s', repetitions = 1 }";
    let said = Desk::new(config).run(&["run", "x.toml", "--quiet", "--verbose"]);
    for (frame, limit) in [("1us", "batch.window"), ("1ms", "the leader's CPU")] {
        assert!(said.out.lines().any(|row| row.contains(frame) && row.ends_with(limit)), "{}", said.out);
    }
}

#[test]
#[ignore = "long"]
fn tune_says_what_limits_its_recommendation() {
    let config = "name = 'x'\ntune = ['batch.window']\ncluster.transport = 'sim'\nnetwork.delay = '5ms'
        batch = { window = [2, 64], commands = 1 }\ncost = { sync = '100us', disk_bandwidth = '1MiB' }
        load.payload = '1KiB'\nrun = { warmup = '200ms', duration = '2s' }";
    let said = Desk::new(config).run(&["tune", "x.toml", "--goal", "max-throughput", "--slo", "p99<1s", "--quiet"]);
    assert!(bottleneck(&said.out).starts_with("the disk"), "{}{}", said.out, said.err);
}

#[test]
#[ignore = "long"]
fn doubling_the_named_resource_raises_the_throughput_or_names_another() {
    let count = tries(200, 20) as usize;
    let configs = (0..).map(|seed| Drawn::of(&mut Prng::new(seed)));
    let limited =
        configs.map(|drawn| (drawn, Run::of(&drawn.config()))).filter(|(_, run)| run.line["limit"].is_object());
    let mut wrong = Vec::new();
    let mut named = Vec::new();
    for (drawn, run) in limited.take(count) {
        let (limit, config) = (&run.line["limit"], drawn.config());
        let sum: f64 = run.stages("mean").iter().sum();
        assert!(
            run.line["response_ns"]["count"] == 0 || (sum / run.number("/response_ns/mean") - 1.0).abs() < 0.05,
            "{config}"
        );
        named.push(limit["resource"].as_str().expect("a name").to_owned());
        let Some(doubled) = drawn.doubled(&named[named.len() - 1]) else { continue };
        // Behind a narrow disk one sync can take seconds, and a short window tells little.
        let is_right = |before: &Run, next: &Run| {
            let is_another = next.line["limit"]["name"] != limit["name"] && next.line["limit"]["resource"] != "unknown";
            is_another || next.number("/completed_per_s") >= 1.1 * before.number("/completed_per_s")
        };
        let at_length = |drawn: Drawn| Run::of(&drawn.config().replace("duration = '3s'", "duration = '100s'"));
        let next = Run::of(&doubled.config());
        let is_shown =
            is_right(&run, &next) || limit["resource"] == "disk" && is_right(&at_length(drawn), &at_length(doubled));
        if !is_shown {
            wrong.push(format!("{limit}, and then {}:\n{config}", next.line["limit"]));
        }
    }
    let times = |resource: &str| named.iter().filter(|name| *name == resource).count();
    let all = ["cpu", "link", "disk", "window", "outstanding"];
    println!("{:?}, and {} without a name", all.map(|resource| (resource, times(resource))), times("unknown"));
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    assert!(5 * times("unknown") <= count && (count < 200 || all.iter().all(|resource| times(resource) >= 10)));
}

/// A config with several scarce resources.
#[derive(Clone, Copy)]
struct Drawn {
    protocol: &'static str,
    replicas: u64,
    groups: u64,
    clients: u64,
    delay_us: u64,
    /// The costs of a turn, a frame and a KiB.
    cpu_ns: [u64; 3],
    sync_us: u64,
    /// KiB a second of the disk, between replicas, and from clients.
    disk: u64,
    links: [u64; 2],
    window: u64,
    commands: u64,
    payload: u64,
    rate: Option<u64>,
    outstanding: u64,
}

impl Drawn {
    fn of(prng: &mut Prng) -> Self {
        let [disk, peers, clients] =
            [2, 2, 5].map(|odds| if prng.below(odds) == 0 { 300 + prng.below(5000) } else { 1 << 20 });
        let protocol = pick(prng, &["raft", "multipaxos", "zab", "star"]);
        Self {
            protocol,
            replicas: pick(prng, &[3, 3, 5, 7]),
            groups: pick(prng, &[1, 1, 1, 3]),
            clients: pick(prng, &[1, 1, 3]),
            delay_us: pick(prng, &[150, 600, 2000, 9000]),
            cpu_ns: [[1000, 20_000, 200_000], [400, 9000, 70_000], [100, 5000, 60_000]]
                .map(|[low, mid, high]| pick(prng, &[low, low, low, mid, high])),
            sync_us: pick(prng, &[10, 300, 2000]),
            disk,
            links: [peers, clients],
            window: pick(prng, &[2, 7, 30, 1000]),
            commands: pick(prng, &[1, 1, 4, 32]),
            payload: pick(prng, &[16, 300, 2000]),
            rate: pick(prng, &[None, Some(2500), Some(9000)]),
            outstanding: pick(prng, &[3, 12, 90, 300]),
        }
    }

    /// Returns the config with twice as much of a resource; `None` for no name.
    fn doubled(self, resource: &str) -> Option<Self> {
        Some(match resource {
            "cpu" | "generator" => Self { cpu_ns: self.cpu_ns.map(|ns| ns / 2), ..self },
            "link" => Self { links: self.links.map(|link| 2 * link), ..self },
            "disk" => Self { disk: 2 * self.disk, ..self },
            "window" => Self { window: 2 * self.window, ..self },
            "outstanding" => Self { outstanding: 2 * self.outstanding, ..self },
            _ => return None,
        })
    }

    fn config(self) -> String {
        let Self { protocol, replicas, groups, clients, delay_us, sync_us, disk, window, commands, payload, .. } = self;
        let ([turn, frame, kib], [peers, from_clients]) = (self.cpu_ns, self.links);
        let closed = format!("arrival = 'closed', outstanding = {}", self.outstanding);
        let seconds = if self.rate.is_some() { 3 } else { 1 };
        let pace = self.rate.map_or(closed, |rate| format!("rate = {rate}"));
        format!(
            "cluster.protocol = '{protocol}'\ncluster.replicas = {replicas}\ncluster.groups = {groups}
            cluster.election_timeout = '20s'\nnetwork.delay = '{delay_us}us'
            cost = {{ turn = '{turn}ns', frame = '{frame}ns', kib = '{kib}ns', sync = '{sync_us}us', disk_bandwidth = '{disk}KiB' }}
            links = [{{ from = 'replicas', to = 'replicas', bandwidth = '{peers}KiB' }}, {{ from = 'clients', bandwidth = '{from_clients}KiB' }}]
            batch = {{ window = {window}, commands = {commands} }}
            load = {{ {pace}, payload = '{payload}B', clients = {clients} }}\nrun.duration = '{seconds}s'"
        )
    }
}

/// A run of one point in virtual time.
struct Run {
    line: Json,
    answer: String,
}

impl Run {
    fn of(config: &str) -> Self {
        let duration = if config.contains("run.duration") { "" } else { "run.duration = '1s'" };
        let desk = Desk::new(&format!(
            "name = 'x'\ncluster.transport = 'sim'\nrun.warmup = '200ms'\nrun.repetitions = 1\n{duration}\n{config}"
        ));
        let said = desk.run(&["run", "x.toml", "--quiet", "--json"]);
        let document: Json = serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{}\n{config}", said.err));
        let mut lines = lines(&desk.only_run("results"));
        assert_eq!(lines.len(), 1, "{}\n{config}", said.err);
        Self { line: lines.remove(0), answer: document["answer"].to_string() }
    }

    fn stages(&self, of: &str) -> [f64; 6] {
        ["client", "queue", "commit", "apply", "way", "other"]
            .map(|stage| self.line["stages"][of][format!("{stage}_ns")].as_f64().unwrap_or_default())
    }

    fn number(&self, place: &str) -> f64 {
        self.line.pointer(place).and_then(Json::as_f64).expect("a number")
    }

    fn says(&self, words: &str) {
        assert!(self.answer.contains(words), "{}", self.answer);
    }
}
