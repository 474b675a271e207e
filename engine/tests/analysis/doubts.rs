//! Every command follows the table of warnings.

use std::fs;
use std::path::Path;

use serde_json::Value as Json;

use crate::support::desk::{Desk, whole};
use crate::support::edit_points;
use crate::support::reported::inside;

/// Raft is a round trip quicker than basic Paxos.
const CONFIG: &str = "name = 'two'
    cluster = { protocol = ['raft', 'paxos'], transport = 'sim' }
    network.delay = '1ms'
    load = { arrival = 'closed', outstanding = 1 }
    run = { warmup = '10ms', duration = '100ms', repetitions = 4 }
    question = { metrics = ['p50'], by = ['protocol'] }";

/// The reactions to a warning of one protocol.
#[derive(Debug, PartialEq)]
struct Reactions {
    /// The protocols that may be the best.
    leaders: Vec<String>,
    keeps_slo: bool,
    /// Those of the report, `compare` and `history`.
    marks: [bool; 3],
}

#[test]
#[ignore = "long unless optimised"]
fn each_effect_is_the_same_for_every_reader() {
    hold_against_rows(|code| ["shared_cores", "shared_hosts", "link_limited", "replica_behind"].contains(&code));
}

#[test]
#[ignore = "long"]
fn each_code_has_the_effect_of_its_row() {
    hold_against_rows(|_| true);
}

fn hold_against_rows(is_tried: fn(&str) -> bool) {
    let desk = Desk::new(CONFIG);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet"]).code, Some(0));
    let clean = desk.only_run("results");
    edit_points(&clean, |_, line| line["warnings"] = Json::Array(Vec::new()));
    let page = desk.run(&["list", "warnings", "--markdown"]).out;
    let rows = page.split("## ").nth(1).expect("the codes").lines().filter(|row| row.starts_with("| `"));
    let rows: Vec<Vec<&str>> = rows.map(|row| row.split(" | ").collect()).collect();
    assert!(rows.len() > 50, "{page}");
    for row in rows {
        let (code, effect) = (row[0].trim_matches(['|', ' ', '`']), row[2].split(',').next().expect("an effect"));
        for protocol in ["raft", "paxos"].into_iter().filter(|_| is_tried(code)) {
            let leaders: &[&str] = match (effect, protocol) {
                ("doubtful" | "failing", "raft") => &["paxos"],
                // These leave the figures as they are, but nobody would choose such a cluster.
                (_, "raft") if ["not_linearizable", "leader_changed"].contains(&code) => &["paxos"],
                // Basic Paxos takes less than twice as long, which a disturbance may explain.
                ("disturbing", "paxos") => &["raft", "paxos"],
                _ => &["raft"],
            };
            let leaders = leaders.iter().map(ToString::to_string).collect();
            let is_marked = effect != "note";
            // `compare` weighs a busy machine by the stored share of other programs.
            let marks = [is_marked, is_marked && code != "busy_machine", is_marked];
            let expected = Reactions { leaders, keeps_slo: effect != "failing", marks };
            assert_eq!(reactions(&desk, &clean, code, protocol), expected, "{code} of {protocol}");
        }
        assert!(!is_tried(code) || desk.run(&["list", code]).out.contains("\n  remedy   "), "{code}");
    }
}

fn reactions(desk: &Desk, clean: &Path, code: &str, protocol: &str) -> Reactions {
    let planted = desk.path(&format!("{code}-{protocol}/run"));
    fs::create_dir_all(&planted).expect("a folder");
    for file in fs::read_dir(clean).expect("a run").map(|file| file.expect("a file")) {
        fs::copy(file.path(), planted.join(file.file_name())).expect("a copy");
    }
    edit_points(&planted, |_, line| {
        if line["axes"]["protocol"] == protocol {
            line["warnings"] = vec![format!("{code}: planted")].into();
        }
    });
    let [clean, run] = [clean, &planted].map(|path| path.to_str().expect("UTF-8"));
    let resumed = desk.run(&["run", "--resume", run, "--slo", "p50<1s"]);
    let best = whole(&desk.run(&["run", "--resume", run, "--json"]).out)["findings"]["best"][0].take();
    let leaders = [&best["at"]].into_iter().chain(best["undecided"].as_array().expect("a list"));
    assert_eq!(desk.run(&["report", run]).code, Some(0));
    let page = inside(&fs::read_to_string(planted.join("report.html")).expect("a report"));
    Reactions {
        leaders: leaders.map(|at| at["protocol"].as_str().expect("a name").to_owned()).collect(),
        // A check without evidence leaves the run undecided, although its SLO is met.
        keeps_slo: resumed.code == Some(if code == "unchecked" { 6 } else { 0 }),
        marks: [
            page["badges"].to_string().contains("runs doubtful"),
            desk.run(&["compare", clean, run, "--metric", "p50"]).out.contains(&format!("the warnings {code}")),
            desk.run(&["history", &format!("{code}-{protocol}")]).out.contains(&format!("{code} in 1 of 1 runs")),
        ],
    }
}

#[test]
#[ignore = "long"]
fn what_was_not_measured_or_checked_does_not_pass() {
    let run = |config: &str, arguments: &[&str]| {
        let desk = Desk::new(&format!(
            "name = 'x'\nrun = {{ warmup = '100ms', duration = '500ms' }}\nload.rate = 100\n{config}"
        ));
        let said = desk.run(&[&["run", "x.toml", "--quiet", "--set", "transport=sim"], arguments].concat());
        (said.code, said.out.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let twins = "cluster = { protocol = 'tendermint', replicas = 4, byzantine = 'twins' }\nchain = { signatures = 'none', weight = 2 }";
    for (config, slo, why) in [
        ("", "p99.9<1s", "p99.9 needs 1,000 commands"),
        ("cluster = { machine = 'bank', groups = 2 }", "anomalies<=0", "it needs transactions.audits"),
        (twins, "disagreements<=0", "not guaranteed if 40 % of the stake is Byzantine"),
    ] {
        let (code, said) = run(config, &["--slo", slo]);
        assert!(code == Some(4) && said.contains(why), "{said}");
    }
    for config in ["cluster.protocol = 'nwr'", "cluster.machine = 'kv'\nload.reads = 1\nreads.mode = 'stale'"] {
        let (code, said) = run(config, &["--check"]);
        assert!(code == Some(6) && said.contains("Not checked: ") && !said.contains("linearizable"), "{said}");
    }
}
