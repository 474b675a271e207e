//! Versions, arguments and disks of a system's members: in configs, on their command lines, and in tables, reports and comparisons.
//!
//! The long tests need Debian's packages `etcd-server` and `zookeeper`.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorumbench_analysis::report::Report;
use quorumbench_cli::tune::Settings;
use quorumbench_config::spec::Spec;
use quorumbench_harness::results::StoredRun;
use quorumbench_testing::{skip, wait_until};
use rustix::process::Signal;
use serde_json::{Value as Json, json};
use support::desk::{Desk, ENDLESS, Said, end, fails, one_server, signal, whole};
use support::repository::root;
use support::set_arguments;

use crate::support;

const CONFIG: &str = "name = 'x'
cluster = { protocol = 'etcd' }
load = { rate = 200, reads = 0.5, keys = 'uniform:20' }
run = { warmup = '10ms', duration = '3m', until_answered = 50 }
";
const DEBIANS_JAR: &str = "/usr/share/java/zookeeper.jar";

fn parse(set: &[&str]) -> Result<Spec, String> {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    Spec::parse(CONFIG, "x.toml", &set).map_err(|error| error.to_string())
}

fn values(spec: &Spec, axis: &str) -> Json {
    spec.points().iter().map(|point| point.axes()[axis].clone()).collect()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(line.contains(part), "no {part:?} in {text}");
}

#[track_caller]
fn assert_refused(set: &[&str], part: &str) {
    assert_has(&parse(set).map(drop).expect_err("a refusal"), part);
}

fn run(desk: &Desk, set: &[&str]) -> Said {
    desk.run(&[&["run", "x.toml", "--quiet", "--verbose"][..], &set_arguments(set)].concat())
}

/// A run of one server, which tests copy as if a system had been measured.
struct Sample {
    desk: Desk,
    line: Json,
    manifest: Json,
}

impl Sample {
    fn new() -> Self {
        let desk = Desk::new(&one_server("x", &[1000]));
        assert_eq!(run(&desk, &[]).code, Some(0));
        let [line, manifest] = ["points.jsonl", "manifest.json"].map(|file| whole(&desk.stored(file)));
        Self { desk, line, manifest }
    }

    /// Stores a run of etcd with these overrides. Each point's members told one of `versions`, or none if that is empty.
    fn store(&self, name: &str, set: &[&str], versions: &[&str]) -> StoredRun {
        let spec = parse(set).expect("a config");
        let mut manifest = self.manifest.clone();
        manifest["spec"] = spec.resolved();
        let endpoints = manifest["spec"]["etcd"]["endpoints"].as_str().filter(|&text| text != "auto");
        let endpoints: Vec<&str> = endpoints.into_iter().flat_map(|text| text.split(',')).collect();
        let mut lines = Vec::new();
        for (index, point) in spec.points().iter().enumerate() {
            let mut line = self.line.clone();
            line["axes"] = point.axes().into();
            line["system"] = json!({"versions": Vec::from_iter(versions.get(index)), "endpoints": endpoints});
            lines.push(line.to_string());
        }
        let folder = self.desk.path(name);
        fs::create_dir(&folder).expect("a folder");
        fs::write(folder.join("manifest.json"), manifest.to_string()).expect("written");
        fs::write(folder.join("points.jsonl"), lines.join("\n") + "\n").expect("written");
        StoredRun::read(&folder).expect("a run")
    }
}

#[test]
fn a_list_of_lists_of_arguments_is_an_axis() {
    for written in ["[[], ['--a=1', '--b'], ['--a=2']]", "[[],[--a=1, --b],[--a=2]]", "[auto,[--a=1 --b],[--a=2]]"] {
        let spec = parse(&[&format!("etcd.args={written}")]).expect(written);
        assert_eq!(values(&spec, "etcd_args"), json!(["auto", "--a=1 --b", "--a=2"]), "{written}");
        assert_eq!(Spec::from_resolved(&spec.resolved(), "manifest.json").expect("a config").points(), spec.points());
        assert_eq!(Spec::parse(&spec.to_toml(), "x.toml", &[]).expect("a config").points(), spec.points());
    }
    let spec = parse(&["protocol=zookeeper", "zookeeper.args=[[-Xmx1g],[-Xmx2g]]"]).expect("a config");
    assert_eq!(spec.varied(), ["zookeeper_args"]);
}

#[test]
fn a_plain_list_of_arguments_is_one_value() {
    for written in ["['--a=1', '--b']", "[--a=1,--b]", "--a=1 --b"] {
        let spec = parse(&[&format!("etcd.args={written}")]).expect(written);
        assert_eq!(values(&spec, "etcd_args"), json!(["--a=1 --b"]), "{written}");
    }
}

#[test]
fn a_flag_that_one_list_has_twice_is_refused_with_the_form_of_a_sweep() {
    assert_refused(&["etcd.args=[--a=1,--b,--a=2]"], r#"write [["--b", "--a=1"], ["--b", "--a=2"]]"#);
    assert_refused(&["etcd.args=--a=1,--a=2"], r#"write [["--a=1"], ["--a=2"]]"#);
    assert_refused(&["etcd.args=-a 1 --a -2"], r#"write [["-a 1"], ["--a -2"]]"#);
    assert_refused(&["etcd.args=--a --a"], "leave one out");
    for words in ["-Xmx1g,-Xmx2g", "-Da=1,-Da=2", "-XX:+UseG1GC,-XX:-UseG1GC", "snapCount=10,snapCount=20"] {
        assert_refused(&["protocol=zookeeper", &format!("zookeeper.args=[{words}]")], "to compare its values");
    }
    parse(&["etcd.args=--a=1,2 --ab=1"]).expect("a value with commas");
    parse(&["protocol=zookeeper", "zookeeper.args=--add-opens=a --add-opens=b"]).expect("an option that adds up");
}

#[test]
fn commas_sweep_programs() {
    assert_eq!(values(&parse(&["etcd.program=a,b/etcd"]).expect("a config"), "etcd_program"), json!(["a", "b/etcd"]));
    let desk = Desk::new(CONFIG);
    let path = desk.script("a,b", "exit");
    assert_eq!(parse(&[&format!("etcd.program={}", path.display())]).expect("a config").points().len(), 1);
}

#[test]
fn a_refusal_names_the_true_cause_and_a_remedy_that_works() {
    assert_refused(
        &["etcd.args=--listen-metrics-urls=http://127.0.0.1:1"],
        "serves /metrics and /health on its client port",
    );
    assert_refused(&["etcd.args=--data-dir x"], "set `storage.path`");
    assert_refused(&["etcd.args=--wal-dir"], "write --wal-dir=FOLDER");
    assert_refused(
        &["election_timeout=1050ms", "heartbeat=100ms"],
        "rounds it down to whole heartbeats of 100ms; try \"1s\"",
    );
    assert_refused(&["reads.mode=lease"], "it can be \"index\" or \"stale\"");
}

#[test]
fn tune_suggests_only_keys_that_it_takes() {
    let desk = Desk::new(CONFIG);
    let tune = |goal, set: &[&str]| {
        desk.run(
            &[&["tune", "x.toml", "--goal", goal, "--slo", "p99<1s", "--dry-run"][..], &set_arguments(set)].concat(),
        )
    };
    fails(&tune("min-p99", &[]), 2, &["--set tune=[etcd.args]"]);
    fails(&tune("min-p99", &["etcd.endpoints=127.0.0.1:1"]), 2, &["--set tune=[load.clients]"]);
    assert_has(&tune("min-p99", &["tune=[etcd.args]", "etcd.args=[[],[--a,--b]]"]).out, "[--a --b] [auto]");
    assert_has(&tune("max-throughput", &[]).out, "the max throughput of the config as it is");
}

#[test]
fn recommended_arguments_can_be_pasted_into_a_shell() {
    assert_eq!(Settings::from([("etcd.args", "--a --b".into())]).to_string(), "--set etcd.args='--a --b'");
}

#[test]
fn a_report_begins_with_the_system_that_was_measured() {
    let sample = Sample::new();
    let cases: [(&[&str], &[&str], &str); 5] = [
        (&[], &["3.5.30"], "3 members of etcd 3.5.30, started here."),
        (&["replicas=1", "etcd.args=--a --b"], &["3.5.30"], "1 member of etcd 3.5.30, started here with --a --b."),
        (&["placement=hosts"], &["3.5.30"], "3 members of etcd 3.5.30, started on the run's hosts."),
        (&["etcd.endpoints=a:1,b:2"], &["3.5.30"], "The running cluster of etcd 3.5.30 at a:1, b:2."),
        (&["etcd.endpoints=a:1"], &[], "The running cluster of etcd (version unknown) at a:1."),
    ];
    for (index, (set, versions, sentence)) in cases.into_iter().enumerate() {
        let report = Report::of(&[sample.store(&index.to_string(), set, versions)]).expect("a report");
        assert_eq!(report.document().answer[0], sentence);
    }
}

#[test]
fn rows_show_versions_in_place_of_paths() {
    let sample = Sample::new();
    let set = ["etcd.program=/opt/old/bin/etcd,/opt/b/bin/etcd,/opt/a/bin/etcd"];
    let report = Report::of(&[sample.store("run", &set, &["3.4.23", "3.5.30", "3.5.30"])]).expect("a report");
    let table = report.document().sections.iter().find_map(|section| section.tables.first()).expect("a table");
    let column = table.names.iter().position(|name| name == "etcd_program").expect("a column");
    let names: Vec<&str> = table.rows.iter().map(|row| row.names[column].as_str()).collect();
    assert_eq!(names, ["3.4.23", "3.5.30 (b)", "3.5.30 (a)"]);
    let compared = sample.desk.run(&["compare", "run", "run"]).out;
    assert!(compared.contains("3.5.30 (b)") && !compared.contains("/opt/"), "{compared}");
    assert_has(&sample.desk.run(&["compare", "run", "run", "--json"]).out, "/opt/old/bin/etcd");
}

#[test]
fn a_gate_compares_across_an_upgrade_and_names_what_changed() {
    let sample = Sample::new();
    sample.store("base", &[], &["3.4.23"]);
    sample.store("new", &["etcd.program=new/etcd", "etcd.args=--unsafe-no-fsync"], &["3.5.30"]);
    let said = sample.desk.run(&["compare", "base", "new", "--fail-on", "worse"]);
    assert_eq!(said.code, Some(6), "they compare, and one repetition decides nothing: {said:?}");
    assert!(said.out.starts_with("Base: 3 members of etcd 3.4.23, started here.\n"), "{said:?}");
    assert_has(&said.out, "the version of etcd is 3.4.23 in base and 3.5.30 in new");
    assert_has(&said.out, "etcd.args is auto in base and --unsafe-no-fsync in new");
}

#[test]
fn a_run_without_the_axis_of_arguments_has_those_of_its_config() {
    let sample = Sample::new();
    sample.store("base", &["etcd.args=--b"], &["3.4.23"]);
    let lines = sample.desk.path("base/points.jsonl");
    let older = fs::read_to_string(&lines).expect("lines").replace("\"etcd_args\":\"--b\",", "");
    assert!(!older.contains("etcd_args"));
    fs::write(lines, older).expect("written");
    sample.store("new", &["etcd.args=[[],[--b]]"], &["3.4.23"; 2]);
    let document = whole(&sample.desk.run(&["compare", "base", "new", "--json"]).out);
    assert_eq!(document["rows"][0]["point"], json!({"etcd_args": "--b"}));
}

#[test]
fn each_member_gets_its_own_folder_on_the_logs_disk_until_the_run_ends() {
    for stop in [Signal::INT, Signal::KILL] {
        let desk = Desk::new(CONFIG);
        desk.script(
            "member",
            r#"for word; do case $word in --wal-dir=*) mkdir "${word#*=}";; esac; done; exec sleep 600"#,
        );
        fs::create_dir_all(desk.path("disk/of-another/wal")).expect("a folder");
        let set = set_arguments(&["etcd.program=./member", "etcd.args=--wal-dir disk", "replicas=1"]);
        let child =
            desk.command(&[&["run", "x.toml", "--quiet"][..], &set, &ENDLESS].concat()).spawn().expect("it starts");
        let folders = || fs::read_dir(desk.path("disk")).expect("a folder").flatten().map(|entry| entry.path());
        wait_until("the member has a log", || folders().filter(|folder| folder.join("wal").is_dir()).count() == 2);
        signal(&child, stop);
        end(child);
        wait_until("its log is gone", || folders().count() == 1);
        assert!(desk.path("disk/of-another/wal").is_dir());
    }
}

#[test]
fn a_missing_disk_for_the_log_is_named() {
    let desk = Desk::new(CONFIG);
    desk.script("member", "exit");
    assert_has(&run(&desk, &["etcd.program=./member", "etcd.args=--wal-dir=none"]).err, "cannot put the log into none");
    assert!(!desk.path("none").exists());
}

#[test]
fn zookeeper_gets_one_logger_that_prints_warnings_in_every_layout() {
    let desk = Desk::new(CONFIG);
    for folder in ["jdk/bin", "release/lib", "disk"] {
        fs::create_dir_all(desk.path(folder)).expect("a folder");
    }
    for jar in ["alone.jar", "release/lib/logback-classic-1.3.15.jar"] {
        fs::write(desk.path(jar), "").expect("written");
    }
    desk.script(
        "jdk/bin/java",
        r#"{ echo "$@"; cat logback.xml log4j.properties zoo.cfg; } >"$JAVA_HOME/seen"; exit 1"#,
    );
    for (program, needs_logger) in [("alone.jar", true), ("release", false)] {
        let program = format!("zookeeper.program={program}");
        let set = ["protocol=zookeeper", "replicas=1", "zookeeper.args=dataLogDir=disk", &program];
        let mut command = desk.command(&[&["run", "x.toml", "--quiet"][..], &set_arguments(&set)].concat());
        command.env("JAVA_HOME", desk.path("jdk")).output().expect("it starts");
        let seen = fs::read_to_string(desk.path("jdk/seen")).expect("java ran");
        assert_eq!(seen.contains("slf4j-simple.jar"), needs_logger, "{seen}");
        for part in ["defaultLogLevel=warn", "<root level=\"WARN\">", "rootLogger=WARN", "dataLogDir=./log-disk"] {
            assert_has(&seen, part);
        }
        assert_eq!(fs::read_dir(desk.path("disk")).expect("a folder").count(), 0);
    }
}

#[test]
fn only_the_nightly_script_tests_newer_systems() {
    let checks = |script| {
        Said::from(Command::new("bash").args([script, "--list"]).current_dir(root()).output().expect("bash")).out
    };
    assert!(!checks(".ci/run").contains("QUORUMBENCH_TEST_ZOOKEEPER"));
    for suite in ["trixie", "sid"] {
        assert_has(&checks(".ci/nightly"), &format!("/{suite}/zookeeper.jar QUORUMBENCH_TEST_OLD_ETCD="));
    }
}

#[test]
#[ignore = "long"]
fn a_zookeeper_that_cannot_start_writes_its_own_error() {
    if !Path::new(DEBIANS_JAR).exists() {
        return skip("systems", "ZooKeeper is not installed");
    }
    let desk = Desk::new(CONFIG);
    fs::create_dir_all(desk.path("jdk/bin")).expect("a folder");
    desk.script("jdk/bin/java", r#"exec java "$@" >"$JAVA_HOME/output" 2>&1"#);
    let set = set_arguments(&["protocol=zookeeper", "replicas=1", "zookeeper.args=autopurge.purgeInterval=often"]);
    let mut command = desk.command(&[&["run", "x.toml", "--quiet"][..], &set].concat());
    command.env("JAVA_HOME", desk.path("jdk")).output().expect("it starts");
    let output = fs::read_to_string(desk.path("jdk/output")).expect("java ran");
    assert!(output.contains("\"often\"") && !output.contains("SLF4J") && !output.contains("INFO"), "{output}");
}

#[test]
#[ignore = "long"]
fn etcd_restarts_from_a_log_on_its_own_disk_and_the_output_begins_with_it() {
    if Command::new("etcd").arg("--version").output().is_err() {
        return skip("systems", "etcd is not installed");
    }
    let desk = Desk::new(&format!("{CONFIG}faults = [{{ at = '10ms', kind = 'kill', for = '10ms' }}]"));
    fs::create_dir(desk.path("disk")).expect("a folder");
    let said = run(&desk, &["etcd.args=--wal-dir=disk"]);
    assert!(said.code == Some(0) && said.out.trim_start().starts_with("3 members of etcd 3."), "{said:?}");
    assert!(whole(&desk.stored("points.jsonl"))["faults"][0]["catch_up_ns"].is_number());
    assert_eq!(fs::read_dir(desk.path("disk")).expect("a folder").count(), 0);
}

#[test]
fn a_password_in_the_key_user_is_refused_and_not_repeated() {
    let config = "name = 'x'\ncluster.protocol = 'etcd'\netcd.endpoints = '127.0.0.1:1'";
    for (text, set) in
        [(format!("{config}\netcd.user = 'me:s3cret'"), None), (config.into(), Some("etcd.user=me:s3cret".into()))]
    {
        let error = Spec::parse(&text, "x.toml", set.as_slice()).expect_err("a colon").to_string();
        assert!(error.contains("has a colon") && !error.contains("me:") && !error.contains("s3cret"), "{error}");
    }
}
