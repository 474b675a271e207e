//! Answers in virtual time: the terminal, the report and `--json` agree, and none of them misleads.

use std::fs;

use quorumbench_config::bundled::CONFIGS;
use quorumbench_config::spec::Spec;
use serde_json::{Value as Json, json};
use support::desk::{Desk, fails};
use support::reported::answer_of;
use support::{edit_points, set_arguments};

use crate::support;
use crate::support::simulated_run::{CLOSED, CLUSTER, FOLLOWERS_DIE, LEADER_DIES, OPEN, SimulatedRun};

#[test]
#[ignore = "long"]
fn stale_reads_do_not_hide_that_writes_have_stopped() {
    let ran = SimulatedRun::of_cluster(FOLLOWERS_DIE, &[OPEN, "machine=kv", "load.reads=0.9", "mode=stale"]);
    ran.begins("Problems: No majority: 1 of 3 voters were up after a replica died (fault 2 of 2).");
    ran.says(" for writes, until the run ended, after ");
    assert!(
        ran.values("no-service")[0] > 0.9e9 && ran.document["points"][0]["faults"][1]["gap_ns"].as_f64() < Some(0.1e9)
    );
}

#[test]
fn other_groups_do_not_hide_the_outage_of_one() {
    let ran = SimulatedRun::of_cluster(LEADER_DIES, &[OPEN, "groups=3"]);
    ran.begins("Disturbances: At 0.50 s into the run, a leader died. Downtime was ");
    ran.says(" ms for commands of group 0 after ");
    // The wait begins with the group's next command.
    let leader_ns = ran.document["points"][0]["faults"][0]["leader_ns"].as_f64().expect("a leader");
    assert!((leader_ns - 30e6..leader_ns + 1e6).contains(&ran.values("no-service")[0]), "{:?}", ran.answer);
}

#[test]
fn a_dead_shard_is_named_and_is_no_overload() {
    let shards = ["machine=bank", "replicas=2", "groups=2", "copies=1", "rate=200"];
    let ran = SimulatedRun::of_cluster("faults = [{ at = '1s', kind = 'kill', target = 1 }]", &shards);
    ran.begins("Problems: No majority in group 1: 0 of 1 voters");
    ran.never_says("Overloaded");
    let warnings = ran.document["points"][0]["warnings"].to_string();
    assert!(warnings.contains("at worst, in group 1") && !warnings.contains("overloaded"), "{warnings}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_percentile_of_commands_that_were_given_up_says_so() {
    let ran = SimulatedRun::of_cluster(FOLLOWERS_DIE, &["machine=bank", "groups=2", "rate=200"]);
    ran.begins("Problems: No majority");
    ran.says("Commands that failed or got no response in time: ");
    ran.says("includes commands that failed or timed out");
}

#[test]
fn the_worst_of_several_slow_faults_counts() {
    let slow = |at, target| format!("{{ at = '{at}ms', kind = 'slow-disk', target = {target}, extra = '20ms' }}");
    let ran = SimulatedRun::of_cluster(
        &format!("faults = [{}, {}]", slow(500, 1), slow(1000, 2)),
        &[&CLOSED[..], &["sync=100us"]].concat(),
    );
    ran.says("Throughput fell from ");
    ran.says("(fault 2 of 2)");
}

#[test]
#[ignore = "long unless optimised"]
fn an_outage_is_blamed_on_the_fault_that_began_it_and_on_the_role_at_that_time() {
    let faults = "faults = [{ at = '300ms', kind = 'kill', target = 1, for = '1s' },
        { at = '600ms', kind = 'kill', target = 2, for = '700ms' },
        { at = '900ms', kind = 'slow-link', target = 0, extra = '1ms' }]";
    let ran = SimulatedRun::of_cluster(faults, &[OPEN]);
    let outage = ran.answer.iter().find(|text| text.contains("roblems: Downtime of ")).expect("an outage");
    assert!(outage.ends_with(" a replica died (fault 2 of 3)."), "{outage}");
    ran.never_says("the leader died");
    SimulatedRun::of_cluster(LEADER_DIES, &[OPEN]).says(" after the leader died.");
}

#[test]
fn a_harmless_fault_is_no_outage_and_has_no_winner() {
    let faults = "faults = [{ at = '1s', kind = 'kill', target = 'follower' }]";
    let ran = SimulatedRun::of_cluster(faults, &["rate=20", "protocol=raft,zab", "repetitions=4"]);
    ran.says("Downtime: none: after each fault");
    assert_eq!(ran.answer.iter().filter(|text| text.contains("Downtime")).count(), 1);
    assert!(!ran.document["findings"]["what_matters"].to_string().contains("no-service"));
}

#[test]
fn a_store_counts_the_writes_that_died_with_a_replica() {
    let faults =
        "faults = [{ at = '500ms', kind = 'split', target = 0, for = '1s' }, { at = '1s', kind = 'kill', target = 0 }]";
    let ran = SimulatedRun::of_cluster(faults, &["protocol=crdt-store", "arrival=constant", "rate=600", "clients=3"]);
    let lost = |fault: usize| ran.document["points"][0]["faults"][fault]["lost"].as_u64().expect("a count");
    assert!(lost(0) == 0 && (99..=101).contains(&lost(1)), "a third of 600 a second, for half a second: {}", lost(1));
    ran.says(&format!("Acknowledged writes that were lost: {}.", lost(1)));
    ran.says(" after a replica died (fault 2 of 2)");
}

#[test]
fn a_window_that_is_left_to_the_program_is_named_on_its_axis() {
    let ran = SimulatedRun::of_cluster("", &["window=[4,0]", "rate=[100,200]", "duration=200ms"]);
    let mut points = ran.document["points"].as_array().expect("points").iter();
    let chosen = points.find_map(|point| point["chosen"]["window"].as_f64()).expect("a choice");
    assert!(ran.cells().iter().all(|cell| cell["axes"]["window"].is_u64()), "{:?}", ran.cells());
    ran.says(&format!("window=4: 222 us; window={}: 222 us", quorumbench_analysis::summary::thousands(chosen)));
}

#[test]
#[ignore = "long unless optimised"]
fn overload_at_the_end_of_a_sweep_is_its_finding() {
    let ran = SimulatedRun::of_cluster("", &["rate=[100,1000]", "commands=1", "window=1", "delay=1ms", "duration=1s"]);
    // The window admits one command per round trip of 2 ms.
    ran.says("Max throughput: 49");
    ran.begins("Sustained: up to 100/s, with a p99 of ");
    ran.never_says("Overloaded");
    let capped = SimulatedRun::of_cluster("", &["rate=[100,1000]", "delay=10ms", "in_flight_limit=10", "duration=1s"]);
    capped.says("Max throughput: at least 100/s");
    capped.says("max throughput is only a lower bound: the limit on commands in flight was the bottleneck");
}

#[test]
fn a_stall_at_the_end_of_a_window_is_not_the_max_throughput_of_a_curve() {
    let ran = SimulatedRun::of_cluster("", &["rate=[100,200]", "duration=1s"]);
    let run = ran.desk.only_run("results");
    for (p90_ns, is_max_throughput) in [(1_000_000, false), (80_000_000, true)] {
        edit_points(&run, |_, line| {
            if line["axes"]["rate"] == 200 {
                line["completed_per_s"] = json!(line["commands"].as_f64().map(|commands| 0.91 * commands));
                line["warnings"] = json!(["overloaded: 91 % of what was offered was answered"]);
                line["response_ns"]["p90"] = p90_ns.into();
                line["response_ns"]["max"] = 90_000_000.into();
            }
        });
        assert_eq!(ran.desk.run(&["report", &run.to_string_lossy()]).code, Some(0));
        assert_eq!(answer_of(&run).join(" ").contains("Sustained: up to 100/s"), is_max_throughput);
    }
}

#[test]
fn a_generator_that_waits_for_the_replicas_cores_is_limited_by_the_machine() {
    let ran = SimulatedRun::of_cluster(
        "",
        &["rate=[100,1000]", "commands=1", "cost.turn=1ms", "cost.frame=1ms", "duration=1s"],
    );
    let answer = ran.after_edit(|_, line| line["send_lag_ns"] = line["response_ns"].clone());
    assert!(!answer.contains("lower bound"), "a late generator still saturated the leader: {answer}");
    let answer = ran.after_edit(|_, line| {
        line["send_lag_ns"] = line["response_ns"].clone();
        line.as_object_mut().expect("a point").remove("limit");
    });
    assert!(answer.contains("only a lower bound: the load generator was the bottleneck"), "{answer}");
    let run = ran.desk.only_run("results");
    edit_points(&run, |_, line| {
        line["client_core_wait"] = 0.4.into();
        line["service_ns"] = line["send_lag_ns"].clone();
        line["warnings"].as_array_mut().expect("warnings").push("shared_cores: 4 tasks on 2 cores".into());
    });
    assert_eq!(ran.desk.run(&["report", &run.to_string_lossy()]).code, Some(0));
    let answer = answer_of(&run).join(" ");
    assert!(answer.contains("Sustained: up to 100/s") && !answer.contains("lower bound"), "{answer}");
    assert!(answer.contains("nodes shared cores, so the max throughput is this machine's"), "{answer}");
}

#[test]
fn overload_is_said_only_of_the_points_that_have_it() {
    let ran = SimulatedRun::of_cluster(
        "",
        &["rate=1000", "commands=1", "cost.turn=1ms", "cost.frame=1us,1ms", "duration=1s"],
    );
    ran.says("Overloaded: ");
    ran.says(" of 1,000 commands/s completed. Seen at frame=1ms.");
    SimulatedRun::of_cluster("", &["rate=[100,200]"])
        .says("Bottleneck: not reached: every rate up to 200/s was sustained.");
}

#[test]
fn a_slow_transaction_of_a_living_client_is_not_in_doubt() {
    let set = ["machine=bank", "groups=2", "arrival=closed", "outstanding=1", "client_delay=150ms", "vote_timeout=5s"];
    let ran = SimulatedRun::of_cluster("", &[&set[..], &["duration=5s", "resend=2s", "recheck=500ms"]].concat());
    assert_eq!(ran.document["points"][0]["transactions"]["in_doubt"], 0);
    ran.says("p50: 600 ms");
    ran.says("transactions.recheck is 500ms, which is shorter than many transactions");
}

#[test]
fn a_baseline_that_was_slower_is_no_reference() {
    let ran =
        SimulatedRun::of_cluster("question.by = ['protocol']", &["protocol=echo,raft", "rate=100", "duration=200ms"]);
    ran.never_says("a baseline, which");
    let slow = json!(["slow_floor: echo does less and was slower"]);
    let answer = ran.after_edit(|number, line| line["warnings"] = if number == 1 { slow.clone() } else { json!([]) });
    assert!(answer.ends_with("was slower than one point, so it is no reference there"), "{answer}");
}

#[test]
#[ignore = "long unless optimised"]
fn conditions_are_held_fixed_and_named() {
    let question = "question = { figures = ['p50'], by = ['replicas'] }";
    let ran = SimulatedRun::of_cluster(
        question,
        &[
            "replicas=1,3",
            "delay=0us,5ms",
            "cost.turn=0us",
            "cost.frame=0us",
            "cost.kib=0us",
            "rate=100",
            "repetitions=4",
        ],
    );
    ran.says("p50: replicas=1: 100 us; replicas=3: 10.1 ms");
    ran.spans("replicas", ["1", "3"], 100.0..102.0);
    let five = json!({"delay": "5ms"});
    assert_eq!([&ran.document["findings"]["metrics"][0]["fixed"], &ran.largest("replicas")["at"]], [&five; 2]);
    let axes: Vec<&Json> = ran.cells().iter().map(|cell| &cell["axes"]).collect();
    assert_eq!(axes, [&json!({"replicas": 1, "delay": "5ms"}), &json!({"replicas": 3, "delay": "5ms"})]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_failover_between_regions_is_one_point_whoever_wins_the_election() {
    let ran =
        SimulatedRun::of_cluster(LEADER_DIES, &["rate=100", "round_trips=a-b 1ms, a-c 1ms, b-c 1ms", "repetitions=6"]);
    assert!(ran.cells().iter().all(|cell| cell["repetitions"] == 6 && cell["led_by"] == "a"), "{:?}", ran.cells());
}

#[test]
fn a_count_of_losses_is_a_sum_so_that_one_repetition_shows() {
    let ran =
        SimulatedRun::of_cluster("", &["machine=bank", "groups=2", "rate=100", "duration=200ms", "repetitions=5"]);
    let answer = ran.after_edit(|number, line| line["transactions"]["split"] = u8::from(number == 3).into());
    assert!(
        answer.starts_with("Problems: Transactions that committed at one participant and aborted at another: 1 "),
        "{answer}"
    );
    let said = ran.desk.run(&["run", "-v", "--resume", ran.desk.only_run("results").to_str().expect("UTF-8")]);
    assert!(said.out.contains(" split\n") && said.out.contains("─\n     1\n"), "{}", said.out);
}

#[test]
fn the_answer_names_the_longest_stall_of_all_repetitions() {
    let ran = SimulatedRun::of_cluster("", &["machine=kv", "rate=100", "duration=200ms", "repetitions=3"]);
    let answer = ran.after_edit(|number, line| {
        let ms = [7, 40, 9][number];
        line["warnings"] = json!([format!("log_stall: writing the log held up replica 1 for {ms} ms; it began at 0.10 s")]);
        line["stalls"] =
            json!([{"cause": "log", "longest_ns": ms * 1_000_000, "replica": 1, "at_ns": 0, "commands": 0, "count": 1}]);
    });
    assert!(
        answer.contains(
            "Problems: Writing the log held up replica 1 for 40 ms; it began at 0.10 s, in the worst of 3 repetitions."
        ),
        "{answer}"
    );
}

#[test]
fn a_point_with_a_short_stall_is_not_called_free_of_stalls() {
    for has_short_stall in [false, true] {
        let ran = SimulatedRun::of_cluster("", &["machine=kv", "rate=[100,200]", "duration=200ms", "repetitions=1"]);
        let answer = ran.after_edit(|_, line| {
            let is_long = line["axes"]["rate"].as_f64() == Some(100.0);
            if is_long {
                line["warnings"] = json!(["log_stall: writing the log held up replica 1"]);
            }
            if is_long || has_short_stall {
                line["stalls"] =
                    json!([{"cause": "log", "longest_ns": 6_000_000, "replica": 1, "at_ns": 0, "commands": 0, "count": 1}]);
            }
        });
        assert!(answer.contains("held up replica 1. Seen at rate=100."), "{answer}");
        let run = ran.desk.only_run("results");
        let said = ran.desk.run(&["run", "--resume", run.to_str().expect("UTF-8"), "--json"]);
        let document: Json = serde_json::from_str(&said.out).expect("one document");
        assert_eq!(document["findings"]["problems"][0]["scope"]["of"], if has_short_stall { 1 } else { 2 });
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_median_is_marked_as_send_lag_only_if_half_of_its_repetitions_are() {
    for (late, is_marked) in [(1, false), (2, true)] {
        let ran = SimulatedRun::of_cluster("", &["rate=100", "duration=200ms", "repetitions=4"]);
        ran.after_edit(|number, line| {
            line["world"] = json!("real");
            if number < late {
                line["send_lag_ns"]["p99"] = line["response_ns"]["p99"].clone();
                line["warnings"] = json!(["generator_limited: it was late"]);
            }
        });
        let said = ran.desk.run(&["run", "-v", "--resume", ran.desk.only_run("results").to_str().expect("UTF-8")]);
        let marks = (said.out.contains(" ? mostly"), said.out.contains("generator_limited: it was late"));
        assert_eq!(marks, (is_marked, !is_marked), "{}", said.out);
    }
}

#[test]
fn steps_around_a_fault_are_short_enough_to_show_the_outage() {
    let ran = SimulatedRun::of_cluster(LEADER_DIES, &[OPEN, "duration=6s"]);
    let charts = ran.page["sections"][2]["figures"][0]["charts"].as_array().expect("charts");
    let dots = charts[0]["series"][0]["dots"].as_array().expect("dots");
    let silent = dots.iter().filter(|dot| dot["y"] == 0.0).count() as f64;
    assert!((ran.values("no-service")[0] / 50e6 - silent).abs() <= 2.0, "{silent} steps without an answer");
    assert!(
        dots.len() < 6 * 20 && charts[0]["y"]["max"].as_f64() < Some(1500.0),
        "far steps are long, and peaks cut off"
    );
}

#[test]
#[ignore = "long unless optimised"]
fn the_terminal_ends_with_the_answer_and_the_report() {
    let desk = Desk::new(&format!("{CLUSTER}{LEADER_DIES}"));
    let set = set_arguments(&["protocol=raft,multipaxos,zab", "rate=[50,100]", "election_timeout=150ms,200ms,300ms"]);
    let said = desk.run(&[&["run", "x.toml", "--quiet"], &set[..]].concat());
    let lines: Vec<&str> = said.out.lines().collect();
    assert!(lines.iter().all(|line| line.chars().count() <= 80), "{}", said.out);
    let answer = answer_of(&desk.only_run("results"));
    let words = |text: String| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (shown, paths) = said.out.rsplit_once("\n\n").expect("paragraphs");
    assert!(paths.starts_with("Results: ") && paths.contains("Report: "), "{}", said.out);
    let best = answer[0].strip_prefix("Best: ").expect("the best settings");
    assert!(words(shown.into()).starts_with(&format!("Best {best}")), "{best}: {shown}");
    assert!(shown.lines().next_back().is_some_and(|last| last.starts_with("Basis ")), "{shown}");
}

#[test]
#[ignore = "long unless optimised"]
fn an_slo_passes_or_fails_a_run() {
    let desk = Desk::new(&format!("{CLUSTER}load.rate = 200\n{LEADER_DIES}"));
    let run = |slo: &str| {
        desk.run(&[
            "run",
            "x.toml",
            "-q",
            "-v",
            "--set",
            "election_timeout=150ms,600ms",
            "--set",
            "repetitions=1",
            "--slo",
            slo,
        ])
    };
    let held = run("p50<1s, downtime<2s,errors<=0,throughput>100/s");
    assert!(held.code == Some(0) && held.out.contains("throughput>100/s is met\n"), "{held:?}");
    let missed = run("p50<1s,no-service<500ms");
    let words = missed.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        missed.code == Some(4)
            && words.contains("is missed at 1 of 2 points, and met at election_timeout=150ms downtime is ")
            && words.contains("downtime is 1.01 s at election_timeout=600ms"),
        "{missed:?}"
    );
    let uncounted = run("lost<=0");
    assert!(uncounted.code == Some(4) && uncounted.out.contains("--check"), "{uncounted:?}");
    fails(&run("residue<1%"), 2, &["residue needs cluster.protocol \"gossip\""]);
    fails(&run("no-servise<2s"), 2, &["did you mean `no-service`?"]);
    fails(&run("availability>99"), 2, &["availability is 100 % at best"]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_fault_that_recovers_does_not_hide_one_that_never_does() {
    let kills = "faults = [{ at = '300ms', kind = 'kill' }, { at = '1500ms', kind = 'kill' }]";
    let returns = "network.bandwidth = '1Mbit'\nfaults = [{ at = '300ms', kind = 'kill', target = 2, for = '20ms' },
        { at = '500ms', kind = 'kill', target = 2, for = '1490ms' }]";
    let changes = "faults = [{ at = '300ms', kind = 'add' }, { at = '1s', kind = 'kill', target = 1 },
        { at = '1s', kind = 'kill', target = 2 }, { at = '1500ms', kind = 'add' }]";
    let cases =
        [(kills, "new-leader<1s"), (kills, "throughput-after>1"), (returns, "caught-up<1s"), (changes, "change<1s")];
    for (faults, slo) in cases {
        let desk = Desk::new(&format!("{CLUSTER}load.rate = 200\n{faults}"));
        let said = desk.run(&["run", "x.toml", "--quiet", "--slo", slo]);
        assert_eq!(said.code, Some(4), "{slo}: {said:?}");
    }
}

#[test]
fn a_downtime_that_outlasts_the_run_is_a_lower_bound_in_the_table_and_the_slo() {
    let desk = Desk::new(&format!("{CLUSTER}load.rate = 200\n{FOLLOWERS_DIE}"));
    let said = desk.run(&["run", "x.toml", "--quiet", "--verbose", "--slo", "downtime<1m"]);
    assert!(
        said.code == Some(4) && said.out.contains('\u{2265}') && said.out.contains(" at least 1.00 s*"),
        "{said:?}"
    );
    let stored: Json = serde_json::from_str(&desk.stored("findings.json")).expect("findings");
    assert_eq!(stored["findings"]["slo"]["misses"][0]["is_lower_bound"], true, "{stored}");
    assert!(desk.stored("report.html").contains("or more"));
}

#[test]
fn an_outage_that_is_older_than_a_fault_is_not_blamed_on_it() {
    let faults = "faults = [{ at = '1500ms', kind = 'kill', target = 'follower' }]";
    let set = ["sync=20ms", "commands=1", "window=2", "rate=400", "load.timeout=200ms"];
    SimulatedRun::of_cluster(faults, &set).says(", until the run ended, starting before a replica died");
}

#[test]
fn a_figure_that_was_not_measured_is_no_good_news() {
    let ran = SimulatedRun::of_cluster(
        "question.figures = ['lost', 'p50']\nfaults = [{ at = '1s', kind = 'kill' }]",
        &[OPEN],
    );
    ran.says("Not measured at any point: lost (it needs --check).");
}

#[test]
#[ignore = "long unless optimised"]
fn a_detector_that_declares_most_running_nodes_dead_is_marked() {
    let config = "name = 'x'\ncluster = { protocol = 'swim', transport = 'sim', nodes = 30 }\nnetwork.loss = 0.2
        swim = { period = '100ms', suspicion = [0, 15], crashes = 2, trials = 10, periods_after = 30 }
        question.figures = ['all-know']";
    SimulatedRun::of(config, &[]).says("declared live nodes dead");
}

#[test]
#[ignore = "long unless optimised"]
fn a_tripled_outage_fails_a_comparison_and_shows_in_histories_and_exports() {
    let ran = SimulatedRun::of_cluster(LEADER_DIES, &["rate=200", "repetitions=6"]);
    let [base, new] = [ran.desk.only_run("results"), ran.desk.path("results/new")];
    fs::create_dir(&new).expect("a folder");
    ["manifest.json", "points.jsonl"]
        .iter()
        .for_each(|file| _ = fs::copy(base.join(file), new.join(file)).expect("a copy"));
    edit_points(&new, |_, line| {
        line["faults"][0]["gap_ns"] = (3 * line["faults"][0]["gap_ns"].as_u64().expect("a gap")).into();
    });
    let [base, new] = [&base, &new].map(|run| run.to_str().expect("UTF-8"));
    let compared = ran.desk.run(&["compare", base, new]);
    let is_worse = |line: &str| line.starts_with(" downtime ") && line.contains(" 3.000 ") && line.contains("worse");
    assert!(compared.code == Some(3) && compared.out.lines().any(is_worse), "{compared:?}");
    assert!(ran.desk.run(&["history", "results", "--metric", "no-service"]).out.contains("downtime"));
    for format in ["csv", "benchstat", "bencher", "otava", "prometheus"] {
        let said = ran.desk.run(&["export", new, "--format", format, "--metric", "new-leader"]);
        assert!(said.out.replace('_', "-").contains("new-leader") && !said.out.contains("p50"), "{format}: {said:?}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn every_bundled_config_asks_for_figures_by_axes_that_it_varies() {
    for config in CONFIGS.iter() {
        let spec = Spec::parse(config.text, config.path, &[]).expect("valid");
        let question = &spec.resolved()["question"];
        assert!(question["figures"][0].is_string(), "{}", config.path);
        let by = question["by"].as_array().into_iter().flatten().filter_map(Json::as_str);
        assert!(by.flat_map(|axes| axes.split('+')).all(|axis| spec.varied().contains(&axis)), "{}", config.path);
    }
}

#[test]
#[ignore = "long"]
fn atomic_commit_draws_the_transfers_that_its_answer_is_about() {
    let ran = SimulatedRun::bundled("atomic-commit", &["duration=200ms"]);
    assert_eq!(ran.best()["at"], json!({"scheme": "implicit"}));
    ran.spans("scheme", ["implicit", "2pc work=before"], 2.9..3.1);
    assert_eq!(ran.largest("scheme")["at"], json!({"cross": "1"}));
}

#[test]
#[ignore = "long"]
fn with_3pc_about_half_as_many_users_wait_for_a_dead_coordinator() {
    let ran = SimulatedRun::bundled("coordinator-dies", &["recheck=1s"]);
    let [two, three, _] = ran.values("blocked")[..] else { panic!("three schemes") };
    assert!((0.25..0.85).contains(&(three / two)), "{:#?}", ran.answer);
}

#[test]
#[ignore = "long"]
fn the_documented_audits_fail_without_atomicity_and_only_there() {
    let set = ["audits=0.1", "clients=4", "jitter=1ms", "accounts=80", "repetitions=1"];
    let ran = SimulatedRun::bundled("hot-accounts", &set);
    ran.begins("Problems: Audits that saw a half-finished transfer: ");
    ran.says(". Seen at scheme=none.");
    assert_eq!(ran.document["findings"]["problems"][0]["scope"]["of"], 4);
}

#[test]
#[ignore = "long unless optimised"]
fn every_fan_out_that_misses_nodes_is_marked() {
    let ran = SimulatedRun::bundled("gossip-fanout", &["nodes=[100,5000]", "trials=10"]);
    ran.says("Problems: Share of nodes that never got the update: 98.");
    assert_eq!((ran.values("residue").len(), ran.values("sent-per-update").len()), (8, 8));
    assert!(ran.cells().iter().all(|cell| cell["figure"] == "residue" || cell["doubts"] == json!(["missed nodes"])));
    let reach = |fanout: u64| {
        let mut points = ran.document["points"].as_array().expect("points").iter();
        let point = points.find(|point| point["axes"]["nodes"] == 100 && point["axes"]["fanout"] == fanout);
        point.and_then(|point| point["reach"]["complete"].as_f64())
    };
    assert_eq!([reach(1), reach(8)], [Some(0.0), Some(1.0)]);
}

#[test]
#[ignore = "long"]
fn a_short_window_is_the_cheapest_digest_and_peeling_back_ties_under_many_updates() {
    let ran = SimulatedRun::bundled("gossip-digests", &[]);
    assert_eq!(ran.best()["at"], json!({"digest": "recent", "recent_window": "5"}));
    let [.., recent, _, peel_back] = ran.values("bytes-per-update")[..] else { panic!("{:?}", ran.cells()) };
    assert!((0.9..1.0).contains(&(peel_back / recent)), "{peel_back} {recent}");
}

#[test]
fn axes_are_ranked_by_their_effect_and_equal_protocols_are_a_result() {
    let set = ["protocol=raft,zab", "replicas=3,5", "nic=100Mbit", "payload=4KiB", "arrival=closed", "outstanding=16"];
    let set = [&set[..], &["commands=1", "duration=300ms"]].concat();
    let ran = SimulatedRun::of_cluster("question = { metrics = ['throughput'], by = ['protocol'] }", &set);
    assert_eq!(ran.document["findings"]["what_matters"][0]["axes"], json!(["replicas"]));
    // The leader sends each value to twice as many followers.
    ran.spans("replicas", ["3", "5"], 0.48..0.52);
    assert_eq!(ran.largest("protocol")["verdict"], "same");
    ran.says("Bottleneck: the leader's NIC");
}

#[test]
#[ignore = "long unless optimised"]
fn reads_at_the_followers_of_one_candidate_are_not_equal() {
    let set = ["protocol=raft,zab", "machine=kv", "load.reads=0.5", "mode=index", "rate=100", "duration=200ms"];
    // A stored run may be older than the key for ZAB.
    let answer = SimulatedRun::of_cluster("", &set).after_edit(|_, line| {
        if line["axes"]["protocol"] == "zab" {
            line["axes"].as_object_mut().expect("axes").remove("followers");
        }
    });
    assert!(answer.contains("Not equal: followers=false at protocol=raft; followers=true at protocol=zab"), "{answer}");
    SimulatedRun::of_cluster("", &[&set[..], &["followers=true"]].concat()).never_says("followers=false");
}

#[test]
#[ignore = "long unless optimised"]
fn the_findings_are_stored_and_markdown_has_all_of_them() {
    let lines = "question = { metrics = ['p50', 'p99'], slo = 'p50<1s' }";
    let ran = SimulatedRun::of_cluster(lines, &["protocol=raft,paxos", "rate=[200,400]", "duration=600ms"]);
    let stored: Json = serde_json::from_str(&ran.desk.stored("findings.json")).expect("findings");
    assert_eq!(stored, json!({"schema": "quorumbench.findings/1", "findings": ran.document["findings"]}));
    assert_eq!(stored["findings"]["slo"]["conditions"], "p50<1s");

    let markdown = ran.desk.run(&["report", "--markdown"]).out;
    assert!(
        markdown.contains("**SLO**\n\n- p50&lt;1s is met\n- met up to at least 400/s with raft and paxos\n"),
        "{markdown}"
    );
    assert_eq!(
        markdown.matches("| rate | protocol | p50 | p99 |\n|--:|--:|--:|--:|\n| 200 | ").count(),
        1,
        "{markdown}"
    );
    for effect in ran.answer.iter().filter_map(|text| text.strip_prefix("What matters: ")) {
        assert!(markdown.contains(&format!("- {effect}\n")), "{effect}: {markdown}");
    }
    let run = ran.desk.only_run("results");
    let run = run.to_str().expect("UTF-8");
    fails(&ran.desk.run(&["report", run, run, "--markdown"]), 2, &["`compare` and `history` have a --markdown"]);
}
