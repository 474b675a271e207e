//! Runs to create reports from: a small one of each kind, and one with hostile names.

use std::fs;
use std::path::Path;

use quorumbench_analysis::report::Report;
use quorumbench_harness::results::StoredRun;
use serde_json::Value as Json;

use super::{Ran, edit_manifest, edit_points, run_spec, spec};

/// Two protocols and their baseline at two rates, with two repetitions, long enough for a chart over time.
pub fn sweep() -> Ran {
    run_spec(&spec(
        "cluster = { protocol = ['echo', 'raft', 'zab'], transport = 'sim' }
        load = { arrival = 'poisson', rate = [100, 400] }
        run = { warmup = '100ms', duration = '4s', repetitions = 2 }",
    ))
}

/// Two protocols at two sizes. Frames are so costly that 3 replicas hold 500 commands/s, 9 hold 100, and none 2,000.
pub fn sizes() -> Ran {
    run_spec(&spec(
        "cluster = { protocol = ['raft', 'zab'], replicas = [3, 9], transport = 'sim', election_timeout = '1m' }
        cost = { frame = '400us' }
        batch = { commands = 1 }
        load = { arrival = 'constant', rate = [20, 50, 100, 500, 2000], resend = '1m' }
        run = { warmup = '100ms', duration = '500ms' }",
    ))
}

/// A leader that loses its power.
pub fn failover() -> Ran {
    run_spec(&spec(
        "cluster = { protocol = ['raft', 'zab'], transport = 'sim', election_timeout = '150ms', heartbeat = '30ms' }
        load = { arrival = 'poisson', rate = 100, resend = '100ms' }
        run = { warmup = '300ms', duration = '5s' }
        [[faults]]
        at = '1s'
        kind = 'power-off'
        target = 'leader'
        for = '1s'",
    ))
}

/// Open and closed loops, with two settings that vary in each.
pub fn loops() -> Ran {
    run_spec(&spec(
        "cluster = { protocol = 'raft', transport = 'sim' }
        batch = { commands = [1, 8], window = [1, 4] }
        load = { arrival = ['poisson', 'closed'], rate = 200, outstanding = 4 }
        run = { warmup = '50ms', duration = '300ms' }",
    ))
}

/// Epidemics with two exchanges and three sizes.
pub fn gossip() -> Ran {
    run_spec(&spec(
        "cluster = { protocol = 'gossip', transport = 'population', nodes = [100, 1000, 10_000] }
        gossip = { style = 'anti-entropy', exchange = ['push', 'pull'], trials = 20 }
        run = { repetitions = 2 }",
    ))
}

/// Rumors at 30 points, whose coverage has a chart for each fan-out and each `k`.
pub fn fanouts() -> Ran {
    run_spec(&spec(
        "question = { figures = ['traffic', 'residue'], by = ['fanout'] }
        cluster = { protocol = 'gossip', transport = 'population', nodes = [20, 40, 60, 80, 100] }
        gossip = { fanout = [1, 2, 3], k = [1, 2], trials = 10 }",
    ))
}

/// Replicas that reconcile in two ways.
pub fn reconciliation() -> Ran {
    run_spec(&spec(
        "cluster = { protocol = 'crdt', transport = 'sim', nodes = 5 }
        crdt = { sync = ['state', 'delta'] }
        replication = { updates = 50, trials = 2 }",
    ))
}

/// A very long name that contains HTML and script code.
pub fn hostile_name() -> String {
    let end = "</script><script>window.hacked = 1</script><img src=x onerror='window.hacked = 1'>";
    format!("{end}\"'&amp;<!-- \u{2028} \u{1f980} {}", "long ".repeat(2000))
}

/// Puts the hostile name in every place of a run that has a name.
pub fn make_hostile(dir: &Path) {
    let name = hostile_name();
    edit_manifest(dir, |manifest| {
        for key in ["name", "question", "config"] {
            manifest[key] = name.as_str().into();
        }
        manifest["spec"]["cluster"]["transport"] = name.as_str().into();
        manifest["host"]["cpu"] = name.as_str().into();
    });
    edit_points(dir, |_, line| {
        line["axes"]["machine"] = name.as_str().into();
        if line["axes"]["protocol"] == "zab" {
            line["axes"]["protocol"] = name.as_str().into();
            line["warnings"] = vec![format!("generator_limited: {name}")].into();
        }
    });
}

/// Reads the points of a run as JSON.
pub fn lines(dir: &Path) -> Vec<Json> {
    let text = fs::read_to_string(dir.join("points.jsonl")).expect("points.jsonl");
    text.lines().map(|line| serde_json::from_str(line).expect("a line")).collect()
}

/// Creates a report of runs.
pub fn report(dirs: &[&Path]) -> Report {
    let runs: Vec<StoredRun> = dirs.iter().map(|dir| StoredRun::read(dir).expect("a run")).collect();
    Report::of(&runs).expect("whole lines")
}

/// Returns the document embedded in a report's page.
pub fn inside(html: &str) -> Json {
    let begin = "<script id=\"document\" type=\"application/json\">";
    let from = html.find(begin).expect("a document") + begin.len();
    let to = from + html[from..].find("</script>").expect("its end");
    serde_json::from_str(&html[from..to]).expect("JSON")
}

/// Returns the statements of the answer in a run's report, each after its label.
pub fn answer_of(run: &Path) -> Vec<String> {
    let page = inside(&fs::read_to_string(run.join("report.html")).expect("a report"));
    serde_json::from_value(page["answer"].clone()).expect("texts")
}
