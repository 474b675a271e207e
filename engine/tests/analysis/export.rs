//! Exports of a run in other tools' formats, checked against those tools' documentation. `export_consumers.rs` runs the tools
//! themselves.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use quorumbench_analysis::export::{Format, export, wide};
use quorumbench_harness::results::{StoredRun, decode_histogram};
use quorumbench_protocols::Prng;
use serde_json::Value as Json;
use support::desk::{Desk, end, fails, one_server};
use support::{edit_manifest, points_on_disk, tries};

use crate::support;

/// Two points with two repetitions each, in virtual time, so that the results are the same on every machine.
const CONFIG: &str = "name = 'a-name'
[cluster]
protocol = ['raft', 'echo']
transport = 'sim'
[load]
arrival = 'constant'
rate = 1000
[run]
warmup = '50ms'
duration = '200ms'
repetitions = 2
";
const GOSSIP: &str = "name = 'spread'
[cluster]
protocol = 'gossip'
transport = 'population'
nodes = 200
[gossip]
fanout = [1, 2]
trials = 20
";

/// Runs a config, and returns its folder and the run's path.
fn measured(config: &str) -> (Desk, String) {
    let desk = Desk::new(config);
    let said = desk.run(&["run", "x.toml", "--quiet"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let run = desk.only_run("results").display().to_string();
    (desk, run)
}

fn exported(desk: &Desk, run: &str, format: &str) -> String {
    let said = desk.run(&["export", run, "--format", format]);
    assert_eq!((said.code, said.err.as_str()), (Some(0), ""), "{format}");
    said.out
}

#[test]
fn histograms_come_out_as_they_went_in() {
    let (desk, run) = measured(CONFIG);
    let log = exported(&desk, &run, "hlog");
    assert!(log.starts_with("#[Histogram log format version 1.3]\n"), "{log}");
    let mut read = Vec::new();
    for entry in IntervalLogIterator::new(log.as_bytes()) {
        if let Ok(LogEntry::Interval(interval)) = entry {
            let tag = interval.tag().expect("a tag").as_str().to_owned();
            read.push((tag, decode_histogram(interval.encoded_histogram()).expect("a histogram")));
        }
    }
    // Two points, two repetitions and three metrics.
    assert_eq!(read.len(), 12);
    let points = points_on_disk(desk.only_run("results").as_path());
    for point in &points {
        let stored = decode_histogram(&point.histograms.response).expect("a histogram");
        let tag = format!("protocol={}/response", point.axis("protocol"));
        assert!(read.iter().any(|(other, histogram)| *other == tag && *histogram == stored), "{tag}");
    }
}

#[test]
fn percentile_files_are_one_a_point_and_repetition() {
    let (desk, run) = measured(CONFIG);
    fails(&desk.run(&["export", &run, "--format", "hgrm"]), 2, &["4 files", "--out DIR"]);
    let said = desk.run(&["export", &run, "--format", "hgrm", "--out", "percentiles"]);
    assert_eq!((said.code, said.out.as_str()), (Some(0), ""), "{said:?}");
    let mut names: Vec<_> = fs::read_dir(desk.path("percentiles"))
        .expect("a folder")
        .map(|entry| entry.expect("an entry").file_name().into_string().expect("a name"))
        .collect();
    names.sort();
    assert_eq!(names, ["protocol=echo-0.hgrm", "protocol=echo-1.hgrm", "protocol=raft-0.hgrm", "protocol=raft-1.hgrm"]);
    let text = fs::read_to_string(desk.path("percentiles/protocol=raft-0.hgrm")).expect("text");
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[0], "       Value     Percentile TotalCount 1/(1-Percentile)");
    assert_eq!(lines[1], "");
    let rows = &lines[2..lines.len() - 3];
    let last: Vec<&str> = rows[rows.len() - 1].split_whitespace().collect();
    assert_eq!((last.len(), last[1]), (3, "1.000000000000"), "{last:?}");
    assert!(rows[..rows.len() - 1].iter().all(|row| row.split_whitespace().count() == 4 && row.len() == 53), "{text}");
    let total = last[2].to_owned();
    assert!(lines[lines.len() - 2].ends_with(&format!("Total count    = {total:>12}]")), "{text}");
}

#[test]
fn tables_hold_the_values_of_the_lines() {
    let (desk, run) = measured(CONFIG);
    let table = exported(&desk, &run, "csv");
    let mut rows = table.lines();
    assert_eq!(rows.next(), Some("run,name,commit,protocol,repetition,metric,value,unit"));
    let points = points_on_disk(desk.only_run("results").as_path());
    for point in &points {
        let value = point.response_ns.p99;
        let (protocol, repetition) = (point.axis("protocol"), point.repetition);
        let row = format!(",{protocol},{repetition},p99,{value},ns");
        assert!(table.lines().any(|line| line.ends_with(&row)), "{row}\n{table}");
    }
    let whole: Json = serde_json::from_str(&exported(&desk, &run, "json")).expect("one document");
    assert_eq!(whole["runs"][0]["points"].as_array().map(Vec::len), Some(4));
    assert_eq!(whole["runs"][0]["manifest"]["name"], "a-name");
    let history = exported(&desk, &run, "otava");
    assert_eq!(history.lines().count(), 2, "{history}");
    assert!(history.starts_with("time,commit,branch,protocol=echo cpu,protocol=echo p50,"), "{history}");
}

#[test]
fn benchstat_reads_a_line_a_repetition() {
    let (desk, run) = measured(CONFIG);
    let text = exported(&desk, &run, "benchstat");
    assert!(text.contains("Unit p99-ns/op better=lower\n") && text.contains("Unit commands/s better=higher\n"));
    let results: Vec<Vec<&str>> = text
        .lines()
        .filter(|line| line.starts_with("Benchmark"))
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(results.len(), 4);
    for result in results {
        // Each line has a name that ends in the number of cores, a count, and pairs of value and unit.
        let (name, cores) = result[0].rsplit_once('-').expect("cores");
        assert!(name.starts_with("BenchmarkCommit/protocol=") && cores.parse::<u32>().is_ok(), "{result:?}");
        assert!(result[1].parse::<u64>().is_ok_and(|count| count > 0) && result.len() % 2 == 0, "{result:?}");
        assert!(result[2..].chunks(2).all(|pair| pair[0].parse::<f64>().is_ok()), "{result:?}");
    }
    let (desk, run) = measured(GOSSIP);
    assert!(exported(&desk, &run, "benchstat").contains("BenchmarkEpidemic/fanout=2-"));
}

#[test]
fn dashboards_get_their_documents() {
    let (desk, run) = measured(CONFIG);
    let metrics: Json = serde_json::from_str(&exported(&desk, &run, "bencher")).expect("JSON");
    let latency = &metrics["a-name/protocol=raft"]["latency"];
    let [value, lower, upper] =
        ["value", "lower_value", "upper_value"].map(|key| latency[key].as_f64().expect("a number"));
    assert!(lower <= value && value <= upper);
    fails(&desk.run(&["export", &run, "--format", "github-action"]), 2, &["2 files"]);
    desk.run(&["export", &run, "--format", "github-action", "--out", "charts"]);
    for (name, metric) in [("smaller-is-better.json", "p99"), ("bigger-is-better.json", "throughput")] {
        let text = fs::read_to_string(desk.path("charts").join(name)).expect("a file");
        let entries: Vec<Json> = serde_json::from_str(&text).expect("a list");
        let named = |entry: &&Json| entry["name"] == format!("protocol=raft {metric}");
        let entry = entries.iter().find(named).expect("an entry");
        assert!(entry["value"].is_f64() && entry["unit"].is_string() && entry["range"].is_string());
    }
    let text = exported(&desk, &run, "prometheus");
    let sample = "quorumbench_p99_seconds{experiment=\"a-name\",repetition=\"1\",protocol=\"raft\"} ";
    assert!(text.contains("# TYPE quorumbench_p99_seconds gauge\n") && text.contains(sample), "{text}");
}

/// The format determines whether the output is a file or a folder, not the number of files.
#[test]
fn a_format_goes_to_a_folder_or_to_a_file() {
    let (desk, run) =
        measured(&CONFIG.replace("['raft', 'echo']", "'echo'").replace("repetitions = 2", "repetitions = 1"));
    let exported = |format, out| desk.run(&["export", &run, "--format", format, "--out", out]);
    assert_eq!(exported("hgrm", "percentiles").code, Some(0));
    assert!(desk.path("percentiles/a-name-0.hgrm").is_file());
    let (spread, gossip) = measured(GOSSIP);
    let said = spread.run(&["export", &gossip, "--format", "github-action", "--out", "charts"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(spread.path("charts/smaller-is-better.json").is_file());
    assert_eq!(exported("csv", "a.csv").code, Some(0));
    fails(&exported("hgrm", "a.csv"), 2, &["a.csv: the path is not a folder"]);
    fails(&exported("csv", "percentiles"), 2, &["percentiles: the path is a folder"]);
    assert_eq!(fs::read_dir(desk.path("percentiles")).expect("a folder").count(), 1);
}

#[test]
fn a_special_file_is_not_replaced() {
    let (desk, run) = measured(CONFIG);
    let pipe = desk.path("pipe");
    rustix::fs::mknodat(rustix::fs::CWD, &pipe, rustix::fs::FileType::Fifo, 0o600.into(), 0).expect("a pipe");
    let reader = std::thread::spawn({
        let pipe = pipe.clone();
        move || fs::read_to_string(pipe)
    });
    let said = desk.run(&["export", &run, "--format", "csv", "--out", "pipe"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(fs::symlink_metadata(&pipe).is_ok_and(|there| !there.is_file()), "the pipe is there still");
    assert!(reader.join().expect("it ends").expect("text").starts_with("run,name,"));
    fs::write(desk.path("page.html"), "").expect("written");
    std::os::unix::fs::symlink("page.html", desk.path("link.html")).expect("a link");
    assert_eq!(desk.run(&["report", &run, "--out", "link.html"]).code, Some(0));
    assert!(desk.path("link.html").is_symlink());
    assert!(fs::read_to_string(desk.path("page.html")).expect("a page").contains("</html>"));
}

/// Runs with different sets of points: a common point has the same name in all of them.
#[test]
#[ignore = "long"]
fn a_history_names_points_alike() {
    let desk = Desk::new(CONFIG);
    let runs =
        [("one", "raft"), ("two", "[raft,echo]"), ("three", "raft"), ("other", "echo")].map(|(out, protocol)| {
            let set = format!("protocol={protocol}");
            let said = desk.run(&["run", "x.toml", "--quiet", "--out", out, "--set", &set, "--set", "repetitions=1"]);
            assert_eq!(said.code, Some(0), "{said:?}");
            desk.only_run(out).display().to_string()
        });
    let [one, two, three, other] = &runs;
    let said = desk.run(&["export", one, two, three, "--format", "otava"]);
    assert!(said.code == Some(0) && said.out.starts_with("time,commit,branch,protocol=raft cpu,"), "{said:?}");
    assert_eq!(said.out.lines().count(), 4, "{said:?}");
    fails(&desk.run(&["export", one, other, "--format", "otava"]), 2, &["no common results"]);
    fs::write(desk.path(other).join("points.jsonl"), "").expect("written");
    for format in ["csv", "otava"] {
        fails(&desk.run(&["export", other, "--format", format]), 2, &["no results that this format supports"]);
    }
}

#[test]
fn a_format_without_matching_data_is_refused() {
    let (desk, run) = measured(GOSSIP);
    for format in ["hlog", "hgrm"] {
        fails(&desk.run(&["export", &run, "--format", format]), 2, &["no results that this format supports"]);
    }
    assert!(exported(&desk, &run, "csv").contains(",traffic,"));
    fails(&desk.run(&["export", &run, &run, "--format", "benchstat"]), 2, &["one RUN at a time"]);
    fails(&desk.run(&["export", "nowhere", "--format", "csv"]), 1, &["give it the folder of a run"]);
    fails(&desk.run(&["export", &run, "--format", "xml"]), 2, &["otava"]);
    assert_eq!(desk.run(&["export", &run, &run, "--format", "otava", "--out", "h.csv"]).code, Some(0));
    assert_eq!(fs::read_to_string(desk.path("h.csv")).expect("a file").lines().count(), 2, "a run counts once");
    fails(&desk.run(&["export", &run, "--format", "otava", "--wide"]), 2, &["--wide needs --format csv"]);
    fails(
        &desk.run(&["export", &run, "--format", "csv", "--out", "no/where/x.csv"]),
        1,
        &["cannot write no/where/x.csv"],
    );
}

/// Creates `count` copies of a run in separate folders, dated one day apart.
fn nights(desk: &Desk, run: &str, count: usize) -> Vec<PathBuf> {
    let manifest = fs::read_to_string(Path::new(run).join("manifest.json")).expect("a manifest");
    let mut manifest: Json = serde_json::from_str(&manifest).expect("JSON");
    let night = |night: usize| {
        let folder = desk.path(&format!("night-{night}"));
        fs::create_dir(&folder).expect("a folder");
        manifest["started"] = format!("2026-11-{:02}T03:00:00Z", night + 1).into();
        fs::write(folder.join("manifest.json"), manifest.to_string()).expect("written");
        fs::copy(Path::new(run).join("points.jsonl"), folder.join("points.jsonl")).expect("copied");
        folder
    };
    (0..count).map(night).collect()
}

/// Exports runs for Otava. Returns the rows and the standard error.
fn otava(desk: &Desk, runs: &[PathBuf]) -> (Vec<Vec<String>>, String) {
    let runs = runs.iter().map(|run| run.to_str().expect("text"));
    let said = desk.run(&["export", "--format", "otava"].into_iter().chain(runs).collect::<Vec<_>>());
    assert_eq!(said.code, Some(0), "{said:?}");
    (read_csv(&said.out), said.err)
}

fn read_csv(text: &str) -> Vec<Vec<String>> {
    let mut reader = csv::ReaderBuilder::new().has_headers(false).from_reader(text.as_bytes());
    reader.records().map(|row| row.expect("rows are equally long").iter().map(str::to_owned).collect()).collect()
}

#[test]
#[ignore = "long"]
fn an_interrupted_run_takes_no_point_from_a_history() {
    let (desk, run) = measured(CONFIG);
    let nights = nights(&desk, &run, 6);
    let (whole, said) = otava(&desk, &nights);
    assert_eq!((whole.len(), said.as_str()), (7, ""));
    let keep = |night: &PathBuf, protocol: &str| {
        let points = fs::read_to_string(night.join("points.jsonl")).expect("points");
        let kept = points.split_inclusive('\n').filter(|line| line.contains(&format!("\"protocol\":\"{protocol}\"")));
        fs::write(night.join("points.jsonl"), kept.collect::<String>()).expect("written");
    };
    // Night 1 lacks a protocol, night 3 has no points, and night 5 is marked as interrupted.
    keep(&nights[1], "raft");
    fs::write(nights[3].join("points.jsonl"), "").expect("written");
    keep(&nights[5], "echo");
    edit_manifest(&nights[5], |manifest| manifest["state"] = "interrupted".into());
    let (rows, said) = otava(&desk, &nights);
    assert_eq!((&rows[0], rows.len()), (&whole[0], 4), "{rows:?}");
    for night in ["night-1", "night-3", "night-5"] {
        assert!(said.contains(night), "{said}");
    }
}

#[test]
#[ignore = "long"]
fn different_machines_and_experiments_share_no_series() {
    let (desk, run) = measured(&one_server("a-name", &[1000, 2000]));
    let nights = nights(&desk, &run, 3);
    edit_manifest(&nights[1], |manifest| manifest["host"]["cpu"] = "Another 9000".into());
    let (rows, _) = otava(&desk, &nights);
    let machines: Vec<&str> = rows[1..].iter().map(|row| row[2].as_str()).collect();
    assert!(machines[0] == machines[2] && machines[1].starts_with("Another 9000, "), "{machines:?}");
    edit_manifest(&nights[1], |manifest| manifest["name"] = "other".into());
    let [one, other] = [&nights[0], &nights[1]].map(|night| night.to_str().expect("text"));
    fails(&desk.run(&["export", one, other, "--format", "otava"]), 2, &["one experiment", "a-name, other"]);
    for (night, name) in [(one, "a-name"), (other, "other")] {
        let metrics: Json = serde_json::from_str(&exported(&desk, night, "bencher")).expect("JSON");
        assert!(metrics.as_object().is_some_and(|all| all.keys().all(|key| key.starts_with(&format!("{name}/")))));
    }
}

#[test]
fn a_spreadsheet_gets_a_row_a_point() {
    let (desk, run) = measured(CONFIG);
    let said = desk.run(&["export", &run, "--format", "csv", "--wide"]);
    let rows = read_csv(&said.out);
    assert_eq!(rows[0][..6], ["run", "name", "commit", "protocol", "repetitions", "throughput_per_s"], "{said:?}");
    assert_eq!(rows.len(), 3, "a head and two points");
    let raft = rows.iter().find(|row| row[3] == "raft").expect("a row");
    let p99 = rows[0].iter().position(|name| name == "p99_ns").expect("a column");
    let points = points_on_disk(desk.only_run("results").as_path());
    let of_raft = points.iter().filter(|point| point.axis("protocol") == "raft").map(|point| point.response_ns.p99);
    let median = of_raft.sum::<u64>() as f64 / 2.0;
    assert_eq!(raft[p99].parse(), Ok(median));
}

/// Each writer replaces the whole file by a temporary file of its own.
#[test]
#[ignore = "long"]
fn several_writers_of_one_file_leave_it_whole() {
    let (desk, run) = measured(CONFIG);
    let nights = nights(&desk, &run, 4);
    let nights: Vec<&str> = nights.iter().map(|night| night.to_str().expect("text")).collect();
    fs::write(desk.path("shared.new"), "a user's own").expect("written");
    for _ in 0..15 {
        let write = |count: usize| {
            let arguments = ["export", "--format", "json", "--out", "shared"].into_iter();
            desk.command(&arguments.chain(nights[..count].iter().copied()).collect::<Vec<_>>())
                .spawn()
                .expect("it starts")
        };
        let writers: Vec<_> = (1..=4).map(write).collect();
        writers.into_iter().for_each(|writer| assert_eq!(end(writer).code, Some(0)));
        let text = fs::read_to_string(desk.path("shared")).expect("a file");
        assert!(serde_json::from_str::<Json>(&text).is_ok(), "it is one document");
    }
    assert_eq!(fs::read_to_string(desk.path("shared.new")).expect("it is there still"), "a user's own");
    let left = fs::read_dir(&desk.folder).expect("a folder").map(|entry| entry.expect("an entry").file_name());
    assert!(left.into_iter().all(|name| !name.to_string_lossy().starts_with('.')), "nothing is left beside it");
}

/// Combines pieces at random that have a special meaning in one of the tools.
fn hostile(prng: &mut Prng) -> String {
    const PIECES: [&str; 24] = [
        "=1+1",
        "@x",
        "+",
        "-2",
        "/",
        "/w",
        "a=b",
        "|",
        "`",
        "<b>",
        "\"",
        "'",
        ",",
        ";",
        "\n",
        "\r",
        "\t",
        " ",
        "\\",
        "%7C",
        "%",
        "\u{0}",
        "\u{fc}\u{202e}",
        "#",
    ];
    (0..=prng.below(4)).map(|_| PIECES[prng.below(PIECES.len() as u64) as usize]).collect()
}

#[test]
#[ignore = "long"]
fn hostile_names_stay_text_in_every_format() {
    let (_desk, run) = measured(CONFIG);
    let run = StoredRun::read(run.as_ref()).expect("a run");
    let line = run.points.values().next().expect("a point")[0].clone();
    for seed in 0..tries(200, 10) {
        let mut prng = Prng::new(seed);
        let mut run = run.clone();
        run.commit = hostile(&mut prng);
        run.manifest["name"] = hostile(&mut prng).into();
        let axes = [hostile(&mut prng), hostile(&mut prng)];
        run.points.clear();
        for _ in 0..4 {
            let point = axes.iter().map(|axis| (axis.clone(), hostile(&mut prng)));
            run.points.insert(point.collect(), vec![line.clone()]);
        }
        let points = run.points.len();
        let documents = |format| export(std::slice::from_ref(&run), format);
        let text = |format| documents(format).remove(0).text;

        for table in [text(Format::Csv), text(Format::Otava), wide(std::slice::from_ref(&run)).remove(0).text] {
            let rows = read_csv(&table);
            let is_formula = |cell: &String| cell.starts_with(['=', '+', '-', '@', '\t', '\r', '\n']);
            let formula = rows.iter().flatten().find(|cell| is_formula(cell) && cell.parse::<f64>().is_err());
            assert_eq!(formula, None, "{seed}");
        }
        assert_eq!(read_csv(&wide(std::slice::from_ref(&run)).remove(0).text).len(), points + 1, "{seed}");

        let metrics: Json = serde_json::from_str(&text(Format::Bencher)).expect("JSON");
        assert_eq!(metrics.as_object().map(serde_json::Map::len), Some(points), "{seed}: {metrics}");

        let charts: Vec<Json> = serde_json::from_str(&documents(Format::GithubAction)[1].text).expect("JSON");
        let names: BTreeSet<&str> = charts.iter().filter_map(|entry| entry["name"].as_str()).collect();
        assert_eq!(names.len(), points, "{seed}: {names:?}");
        assert!(!names.iter().any(|name| name.contains(['|', '`', '\n'])), "{seed}: {names:?}");

        let benchstat = text(Format::Benchstat);
        let results: Vec<Vec<&str>> = benchstat
            .lines()
            .filter(|line| line.starts_with("Bench"))
            .map(|line| line.split_whitespace().collect())
            .collect();
        let names: BTreeSet<&str> = results.iter().map(|words| words[0]).collect();
        assert_eq!((results.len(), names.len()), (points, points), "{seed}: {benchstat}");
        assert!(
            results.iter().all(|words| words.len() % 2 == 0 && words[1].parse::<u64>().is_ok()),
            "{seed}: {benchstat}"
        );

        let files = documents(Format::Hgrm);
        let names: BTreeSet<&str> = files.iter().map(|file| file.name.as_str()).collect();
        assert!(names.len() == points && !names.iter().any(|name| name.contains(['/', '\0'])), "{seed}: {names:?}");

        let log = text(Format::Hlog);
        let read = IntervalLogIterator::new(log.as_bytes()).filter(|entry| matches!(entry, Ok(LogEntry::Interval(_))));
        assert_eq!(read.count(), 3 * points, "{seed}: {log}");

        for sample in text(Format::Prometheus).lines().filter(|line| !line.starts_with('#')) {
            let (labels, value) = sample.rsplit_once("} ").expect("labels, and a value");
            assert!(sample.starts_with("quorumbench_") && value.parse::<f64>().is_ok(), "{seed}: {sample}");
            let quotes = labels.replace("\\\\", "").replace("\\\"", "").matches('"').count();
            assert_eq!(quotes, 2 * (2 + axes.len().min(quotes / 2 - 2)), "{seed}: {sample}");
        }
        assert!(serde_json::from_str::<Json>(&text(Format::Json)).is_ok());
    }
}
