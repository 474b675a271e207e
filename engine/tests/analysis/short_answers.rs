//! By default, a run prints one table and a few statements. These answer the config's own question, and leave out no failure.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, Said, end, signal, whole};

const SIZES: &str = "cluster = { transport = 'sim', replicas = [3, 5], protocol = ['raft', 'multipaxos'] }
network.delay = '1ms'
load.rate = 200
run = { warmup = '100ms', duration = '1s' }";

fn desk(config: &str) -> Desk {
    Desk::new(&format!("name = 'x'\n{config}"))
}

fn run(desk: &Desk, options: &[&str]) -> Said {
    let mut command = desk.command(&[&["run", "x.toml", "--quiet"], options].concat());
    command.env("COLUMNS", "80").env("LANG", "C.UTF-8").output().expect("the program can be run").into()
}

fn findings(config: &str) -> Json {
    whole(&run(&desk(config), &["--json"]).out)["findings"].take()
}

fn count_tables(text: &str) -> usize {
    text.lines().filter(|line| line.starts_with("───")).count()
}

fn has_caveat(findings: &Json, name: &str) -> bool {
    findings["basis"]["caveats"].as_array().expect("caveats").iter().any(|it| it["caveat"] == name)
}

#[test]
fn the_terminal_has_one_table_and_verbose_has_the_rest() {
    let desk = desk(SIZES);
    let [brief, verbose] = [&[][..], &["--verbose"]].map(|options| run(&desk, options).out);
    assert_eq!(count_tables(&brief), 1, "{brief}");
    assert_eq!(brief.lines().filter(|line| line.contains(" ms")).count(), 4, "a row for each point:\n{brief}");
    assert!(count_tables(&verbose) > 1 && verbose.contains("What matters"), "{verbose}");
}

#[test]
fn markdown_has_the_table_of_the_terminal() {
    let desk = desk(SIZES);
    let terminal = run(&desk, &[]).out;
    let markdown = desk.run(&["report", "--markdown"]).out;
    let rows = |text: &str| -> Vec<String> {
        let rows = text.lines().filter(|line| line.contains(" ms") && !line.starts_with('-'));
        rows.map(|row| row.replace(['|', ' '], "")).collect()
    };
    assert_eq!((rows(&markdown), rows(&markdown).len()), (rows(&terminal), 4), "{markdown}");
}

#[test]
fn a_missed_slo_and_an_invalid_run_are_never_left_out() {
    let missed = run(&desk(SIZES), &["--slo", "p50<1us"]);
    assert!(missed.code == Some(4) && missed.out.contains("p50<1us is missed"), "{missed:?}");
    let faults = "faults = [{ at = '0s', kind = 'kill' }, { at = '0s', kind = 'kill', target = 'any' }]";
    let dead = run(&desk(&format!("{faults}\n{SIZES}")), &["--set", "replicas=3"]);
    assert!(dead.out.trim_start().starts_with("Problems"), "{dead:?}");
}

#[test]
fn a_narrow_table_breaks_no_name_and_no_number() {
    let axes = ["commands=1,64", "commit_notice=piggyback,immediate", "payload=16B,32B", "rate=1000", "duration=100ms"];
    let options: Vec<&str> = axes.iter().flat_map(|axis| ["--set", axis]).chain(["--verbose"]).collect();
    let said = run(&desk(SIZES), &options);
    assert_eq!(said.code, Some(0), "{said:?}");
    for word in said.out.split([' ', '\n', ',', '=', ':', ';']) {
        for name in ["multipaxos", "piggyback", "immediate"] {
            assert!(word.len() < 5 || word == name || !name.starts_with(word), "{word} in:\n{}", said.out);
        }
    }
}

#[test]
fn gossip_without_a_nic_says_so_whatever_its_axis() {
    let config = "cluster = { protocol = 'gossip', transport = 'sim', nodes = 30 }
        gossip = { style = 'mesh', view_size = [4, 8], payload = '100KB', trials = 3 }";
    assert!(has_caveat(&findings(config), "no_nic"));
    assert!(!has_caveat(&findings(&format!("{config}\nnetwork.nic = '1Gbit'")), "no_nic"));
}

#[test]
fn learners_never_win_and_only_faults_show_what_a_setting_survives() {
    let config = "cluster = { transport = 'sim', replicas = 5, learners = [0, 4] }
        network.delay = '5ms'\nload.rate = 200\nrun = { warmup = '200ms', duration = '1s' }";
    let quiet = findings(config);
    assert!(quiet["best"] == json!([]) && has_caveat(&quiet, "no_faults"), "{quiet}");
    assert!(!has_caveat(&findings(&format!("{config}\nfaults = [{{ at = '300ms', kind = 'kill' }}]")), "no_faults"));
}

#[test]
fn quorums_that_need_not_overlap_miss_an_slo_without_stale_reads() {
    let desk = desk(
        "cluster = { protocol = 'nwr', transport = 'sim', machine = 'kv' }
        load = { rate = 100, reads = 0.9 }\nrun.duration = '1s'\nquestion.slo = 'stale-reads<=0'",
    );
    let codes = ["write=1", "write=2"].map(|write| run(&desk, &["--set", "read=2", "--set", write]).code);
    assert_eq!(codes, [Some(4), Some(0)]);
}

#[test]
fn the_best_swim_period_is_the_cheapest_within_the_slo() {
    let found = findings(
        "cluster = { protocol = 'swim', transport = 'sim', nodes = 20 }\nquestion.slo = 'all-know-time<20s'
        swim = { period = ['100ms', '400ms', '10s'], suspicion = 5, periods_after = 30, trials = 10 }",
    );
    assert_eq!(found["best"][0]["at"]["period"], "400ms", "{found}");
}

#[test]
fn listed_rates_are_answered_first_although_one_overloads_a_setting() {
    let found = findings(
        "cluster = { transport = 'sim', replicas = 5, relays = ['off', 'chain'] }
        network = { delay = '2ms', nic = '20Mbit' }\nload = { rate = [40, 200], payload = '4KiB' }
        run = { warmup = '200ms', duration = '1s' }",
    );
    assert_eq!(found["best"][0]["metric"], "p50", "{found}");
}

#[test]
fn a_tie_break_names_the_winner_of_a_sweep() {
    for seed in 1..=4 {
        let found = findings(&format!(
            "cluster = {{ protocol = 'gossip', transport = 'population', nodes = 300 }}\nrun.seed = {seed}
            [gossip]\nstyle = 'rumor'\ninterest = 'blind'\nk = 4\nfanout = [2, 3, 4]
            interval = ['100ms', '500ms']\nloss = 0.05\ntrials = 20"
        ));
        assert_eq!(found["best"][0]["at"]["interval"], "100ms", "{found}");
    }
}

#[test]
#[ignore = "long"]
fn a_tie_break_never_crowns_a_curve_that_misses_a_rate_which_another_meets() {
    let found = findings(
        "cluster.transport = 'sim'\nnetwork = { delay = '1ms', nic = '50Mbit' }\ncost.sync = '2ms'
        batch = { commands = [16, 1000], window = 2 }\nload = { rate = 'auto', payload = '512B' }
        run = { warmup = '100ms', duration = '500ms', repetitions = 5 }\nquestion.slo = 'p99<15ms'",
    );
    let rate = |curve: usize| found["slo"]["curves"][curve]["rate"].as_f64().expect("a rate");
    assert!(rate(0) > rate(1) && found["best"][0]["at"]["commands"] == "16", "{found}");
}

#[test]
#[ignore = "long"]
fn interrupted_curves_get_no_verdict() {
    let desk = desk(
        "cluster = { transport = 'sim', protocol = ['raft', 'multipaxos', 'zab'], replicas = [3, 5] }
        network = { delay = '1ms', nic = '500Mbit' }\nload = { rate = 'auto', payload = '4KiB' }
        run = { warmup = '100ms', duration = '3s' }\nquestion.slo = 'p99<15ms'",
    );
    let child = desk.command(&["run", "x.toml", "--quiet"]).spawn().expect("the program can be run");
    desk.wait_for_points(3);
    signal(&child, Signal::TERM);
    end(child);
    let found = whole(&fs::read_to_string(desk.only_run("results").join("findings.json")).expect("findings"));
    let found = &found["findings"];
    assert!(found["unfinished"].is_object() && found["best"] == json!([]) && found["slo"].is_null(), "{found}");
}
