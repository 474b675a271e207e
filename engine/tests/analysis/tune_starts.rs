//! The choice of `tune` does not depend on the value at which it starts, nor on the number of cores.

use std::fs;
use std::process::Command;

use serde_json::Value as Json;

use crate::support::desk::{Desk, PROGRAM, whole};

/// A simulated config with one key to tune.
struct Case {
    config: &'static str,
    key: &'static str,
    /// The metric to lower; `None` for the highest rate within the SLO.
    metric: Option<&'static str>,
    slo: &'static str,
    starts: [&'static str; 3],
    sweep: &'static str,
}

const COUNTS: &str = "1,2,3,4,6,8,12,16,24,32,48,64,96,128,192,256,512";
const SHORT: &str = "run = { warmup = '100ms', duration = '1s' }";

impl Case {
    fn check(&self) {
        let desk = Desk::new(&format!("name = 'x'\n{}", self.config.replace("SHORT", SHORT)));
        let best = self.sweep.split(',').filter_map(|value| self.cost(&desk, &[self.setting(value)])).reduce(f64::min);
        let best = best.expect("some value meets the SLO");
        let goal = self.metric.map_or("max-throughput".into(), |metric| format!("min-{metric}"));
        for start in self.starts {
            let sets = [self.setting(start), format!("tune=[{}]", self.key)];
            let (_, found) = json(&desk, &["tune", "--goal", &goal, "--slo", self.slo], &sets);
            let chosen: Vec<String> = match found["recommendation"].as_str() {
                Some(options) => options.split(' ').filter(|&word| word != "--set").map(str::to_owned).collect(),
                None => vec![self.setting(start)],
            };
            let cost = self.cost(&desk, &chosen).unwrap_or(f64::INFINITY);
            println!("{} from {start}: {chosen:?} has {:.3} times the best", self.key, cost / best);
            assert!(cost <= 1.05 * best, "from {start}, {chosen:?} has {cost}, and the sweep {best}");
        }
    }

    fn setting(&self, value: &str) -> String {
        format!("{}={value}", self.key)
    }

    /// Returns the metric, or the time per command at the highest rate; `None` if the settings miss the SLO.
    fn cost(&self, desk: &Desk, sets: &[String]) -> Option<f64> {
        let Some(metric) = self.metric else {
            // In a short window, chance moves the highest rate by more than the margin of this test.
            let search = ["tune", "--goal", "max-throughput", "--slo", self.slo, "--tolerance", "1%"];
            let (_, found) = json(desk, &search, &[sets, &["run.duration=8s".into()]].concat());
            return found["outcome"]["contenders"][0]["ceiling"]["rate"].as_f64().map(f64::recip);
        };
        let (code, run) = json(desk, &["run", "--metric", metric, "--slo", self.slo], sets);
        run["cells"][0]["value"].as_f64().filter(|_| code == Some(0))
    }
}

fn json(desk: &Desk, command: &[&str], sets: &[String]) -> (Option<i32>, Json) {
    let sets = sets.iter().flat_map(|set| ["--set", set]);
    let said =
        desk.run(&command.iter().copied().chain(["x.toml", "--quiet", "--json"]).chain(sets).collect::<Vec<_>>());
    assert!(matches!(said.code, Some(0 | 4)), "{said:?}");
    (said.code, whole(&said.out))
}

macro_rules! cases {
    ($($name:ident: $config:expr, $key:expr, $metric:expr, $slo:expr, $starts:expr, $sweep:expr;)*) => {$(
        #[test]
        #[ignore = "long"]
        fn $name() {
            Case { config: $config, key: $key, metric: $metric, slo: $slo, starts: $starts, sweep: $sweep }.check();
        }
    )*};
}

cases! {
    a_batch_fills_a_nic:
        "cluster.transport = 'sim'\nnetwork = { delay = '2ms', nic = '20Mbit' }\nbatch.window = 2\nload.payload = '512B'\nSHORT",
        "batch.commands", None, "p99<50ms", ["1", "5", "100"], "1,2,4,8,12,16,24,32,64,96";
    a_batch_shares_a_sync:
        "cluster = { transport = 'sim', protocol = 'zab' }\ncost = { sync = '4ms', command = '300us' }\nbatch.window = 1\nSHORT",
        "batch.commands", None, "p99<100ms", ["1", "16", "2000"], COUNTS;
    a_window_covers_a_long_round_trip:
        "cluster.transport = 'sim'\nnetwork.delay = '40ms'\ncost.slot = '400us'\nbatch.commands = 1\nrun = { warmup = '500ms', duration = '3s' }",
        "batch.window", None, "p99<150ms", ["1", "8", "1000"], "1,4,16,64,96,128,192,256,384,512,1024";
    batch_bytes_fill_a_disk:
        "cluster = { transport = 'sim', protocol = 'multipaxos' }\ncost = { sync = '2ms', disk_bandwidth = '8MB' }\nbatch.window = 1\nload.payload = '4KiB'\nSHORT",
        "batch.bytes", None, "p99<100ms", ["8KiB", "64KiB", "4MiB"], "8KiB,16KiB,32KiB,64KiB,96KiB,128KiB,256KiB";
    groups_share_the_nics_of_leaders:
        "cluster = { transport = 'sim', replicas = 5 }\nnetwork = { delay = '1ms', nic = '20Mbit' }\nload.payload = '2KiB'\nrun = { warmup = '200ms', duration = '3s' }",
        "cluster.groups", None, "p99<200ms", ["1", "3", "40"], "1,2,3,4,5,6,8,10,16,20";
    a_light_load_does_not_linger:
        "cluster.transport = 'sim'\nnetwork.delay = '1ms'\nload.rate = 1000\nSHORT",
        "batch.linger", Some("p99"), "errors<=0", ["100us", "5ms", "200ms"], "0us,10us,100us,1ms,10ms";
    a_load_needs_larger_batches_than_the_grid_has:
        "cluster.transport = 'sim'\nnetwork.delay = '20ms'\nbatch.window = 1\nload.rate = 20_000\nrun = { warmup = '200ms', duration = '5s' }",
        "batch.commands", Some("p50"), "p99<200ms", ["1", "64", "4096"], "64,256,512,768,1024,2048,4096";
    a_window_keeps_commands_from_waiting:
        "cluster.transport = 'sim'\nnetwork.delay = '25ms'\nbatch.commands = 1\nload.rate = 3000\nSHORT",
        "batch.window", Some("p99"), "errors<=0", ["1", "32", "2048"], COUNTS;
    the_longest_swim_period_is_the_cheapest:
        "cluster = { transport = 'sim', protocol = 'swim', nodes = 20 }\nswim.trials = 100",
        "swim.period", Some("messages-per-second"), "all-know-time<20s", ["20ms", "500ms", "30s"],
        "100ms,500ms,1s,1500ms,2s,2500ms,3s,4s,8s";
    the_longest_gossip_interval_is_the_cheapest:
        "cluster = { transport = 'sim', protocol = 'gossip', nodes = 50 }\ngossip = { style = 'anti-entropy', trials = 100 }",
        "gossip.interval", Some("node-bandwidth"), "time<10s", ["10ms", "1s", "1m"], "100ms,500ms,1s,1500ms,2s,3s,4s";
}

#[test]
#[ignore = "long"]
fn a_search_comes_close_to_a_value_that_the_config_forbids() {
    let desk = Desk::new(
        "name = 'x'\ntune = ['election_timeout']\nload.rate = 200\nfaults = [{ at = '100ms', kind = 'kill' }]
        cluster = { transport = 'sim', protocol = 'zab', heartbeat = '100ms', election_timeout = '1500ms' }\nrun.duration = '4s'",
    );
    let (_, found) = json(&desk, &["tune", "--goal", "min-downtime"], &[]);
    // The timeout must exceed two heartbeats. Halvings alone end at 375 ms.
    let timeout = found["recommendation"].as_str().and_then(|text| text.rsplit_once('=')?.1.strip_suffix("ms"));
    assert!(timeout.and_then(|ms| ms.parse::<u32>().ok()).is_some_and(|ms| ms < 230), "{}", found["recommendation"]);
}

#[test]
#[ignore = "long"]
fn one_core_takes_the_same_steps_as_all_cores() {
    let desk = Desk::new(&format!(
        "name = 'x'\ntune = ['batch.commands']\ncluster.transport = 'sim'\nbatch = {{ commands = 1, window = 1 }}
        network = {{ delay = '2ms', nic = '20Mbit' }}\nload.payload = '512B'\n{SHORT}"
    ));
    let search = ["tune", "x.toml", "--goal", "max-throughput", "--slo", "p99<50ms", "--quiet", "--out"];
    assert_eq!(desk.run(&[&search[..], &["all"]].concat()).code, Some(0));
    let allowed = rustix::thread::sched_getaffinity(None).expect("the cores of this test");
    let core = (0..rustix::thread::CpuSet::MAX_CPU).find(|&core| allowed.is_set(core)).expect("a core").to_string();
    let mut pinned = Command::new("taskset");
    pinned.args(["--cpu-list", &core, PROGRAM]).args(search).arg("one").current_dir(&desk.folder);
    assert!(pinned.output().expect("taskset").status.success());
    let [all, one] =
        ["all", "one"].map(|out| fs::read_to_string(desk.only_run(out).join("steps.jsonl")).expect("steps"));
    assert!(all == one && all.lines().count() > 50, "the journals differ");
    assert!(!desk.only_run("all").join("runs/ahead").exists());
}
