//! The command line: output, streams and exit codes.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::PipeWriter;
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use quorumbench_config::bundled::{BundledConfig, CONFIGS};
use quorumbench_testing::skip;
use rustix::process::Signal;
use serde_json::Value as Json;
use support::alive::wait_until;
use support::desk::{Desk, MANY_POINTS, PROGRAM, Said, end, fails, one_server, pipe_with_room, signal, whole};
use support::{manifest, points_on_disk};

use crate::support;

fn five_points() -> String {
    one_server("five", &[1000, 1100, 1200, 1300, 1400])
}

#[test]
fn every_help_has_examples() {
    let desk = Desk::new("");
    for arguments in [&["--help"][..], &["-h"], &["run", "--help"], &["list", "--help"]] {
        let said = desk.run(arguments);
        assert_eq!(said.code, Some(0), "{said:?}");
        assert!(said.out.contains("Examples:\n  quorumbench "), "{arguments:?}: {}", said.out);
        assert!(!said.out.contains('\u{1b}') && said.err.is_empty());
    }
    // The test covers every command in the list, including future ones.
    let help = desk.run(&["--help"]).out;
    let commands = help.split("Commands:\n").nth(1).expect("a list").lines().take_while(|line| !line.is_empty());
    // Lines with deeper indentation continue the previous one.
    let names = commands.filter_map(|line| line.strip_prefix("  ").filter(|line| !line.starts_with(' ')));
    for command in names.filter_map(|line| line.split_whitespace().next()) {
        if command != "help" {
            assert!(desk.run(&[command, "--help"]).out.contains("Examples:\n"), "{command}");
        }
    }
    assert!(desk.run(&["--version"]).out.starts_with("quorumbench "));
}

#[test]
fn the_version_names_the_commit_that_results_name() {
    let desk = Desk::new(&five_points());
    let version = desk.run(&["--version"]).out;
    assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--point", "1", "--set", "transport=sim"]).code, Some(0));
    let manifest = manifest(&desk.only_run("results"));
    let commit = manifest["host"]["build"]["commit"].as_str().expect("text");
    assert!(commit.is_empty() || version.trim_end().ends_with(&format!(" ({commit})")), "{version}");
}

#[test]
fn list_names_what_there_is() {
    let overview = Desk::new("").run(&["list"]).out;
    assert!(overview.starts_with("Bundled configs") && overview.lines().count() <= 32, "{overview}");
    let said = Desk::new("").run(&["list", "all"]);
    assert_eq!((said.code, said.err.as_str()), (Some(0), ""));
    let has = |list: &str, config: &BundledConfig| list.contains(&format!("\n  {} ", config.name()));
    assert_eq!(CONFIGS.iter().filter(|config| has(&overview, config)).count(), 10, "{overview}");
    assert!(CONFIGS.iter().all(|config| has(&said.out, config)), "{}", said.out);
    for name in ["raft", "echo", "star", "mem", "uring", "tokio-tcp", "quic", "null", "kv", "quickstart"] {
        assert!(said.out.contains(&format!("\n  {name} ")), "{name}: {}", said.out);
    }
}

#[test]
fn a_dry_run_prints_the_points_and_runs_nothing() {
    let desk = Desk::new(&five_points());
    let said = desk.run(&["run", "x.toml", "--dry-run", "--verbose", "--set", "repetitions=3"]);
    assert_eq!((said.code, said.err.as_str()), (Some(0), ""));
    assert!(said.out.starts_with("five: 5 points x 3 repetitions"), "{}", said.out);
    assert_eq!(said.out.matches("\"protocol\":\"echo\"").count(), 5);
    assert!(said.out.contains("rate = [1000, 1100, 1200, 1300, 1400]") && said.out.contains("[batch]"));
    assert!(!desk.path("results").exists());
    // The printed config includes all defaults, and gives the same result when used.
    let printed = said.out.split_once("\n\n").expect("the points, a blank line, the config").1;
    fs::write(desk.path("printed.toml"), printed).expect("written");
    assert_eq!(desk.run(&["run", "printed.toml", "--dry-run", "-v"]).out, said.out);
}

/// With the `mem` transport nodes are always threads, whatever `placement` says.
#[test]
fn points_that_take_no_processes_are_said_to_take_none() {
    let desk = Desk::new("name = 'two'\n[cluster]\ntransport = ['mem', 'tokio-tcp']\nplacement = 'processes'\n");
    let said = desk.run(&["run", "x.toml", "--dry-run"]);
    assert!(
        said.code == Some(0) && said.err.starts_with("note: `cluster.placement` \"processes\" is skipped at 1 of 2"),
        "{said:?}"
    );
    let memory = ["run", "x.toml", "--dry-run", "--set", "transport=mem"];
    fails(&desk.run(&memory), 2, &["--set transport=mem:1:11: ", "which have no memory in common"]);
}

#[test]
fn without_a_config_the_curves_run() {
    let desk = Desk::new("");
    let said = desk.run(&["run", "--dry-run"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(said.out.starts_with("curves: about ten rates for each of 4 curves"), "{}", said.out);
}

#[test]
fn tables_and_notes_fit_80_columns_and_the_report_is_named_last() {
    let desk = Desk::new(&five_points());
    let said = desk.run(&["run", "x.toml", "--set", "protocol=[echo,star]", "--set", "rate=[1000,1100]", "--quiet"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    for line in said.out.lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }
    let last = said.out.lines().last().expect("lines");
    assert!(last.starts_with("Report: results/") && last.contains("-five/report.html ("), "{last}");
    let listed = desk.run(&["list"]).out;
    assert!(listed.lines().all(|line| line.chars().count() <= 80), "{listed}");
}

#[test]
fn the_report_is_named_last_also_with_failed_points() {
    let desk = Desk::new(&five_points().replace("'mem'", "['mem', 'tokio-tcp']"));
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = format!("base_port={}", taken.local_addr().expect("an address").port());
    let said = desk.run(&["run", "x.toml", "--set", &port, "--set", "rate=700"]);
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.out.lines().last().is_some_and(|line| line.starts_with("Report: ")), "{}", said.out);
}

#[test]
fn an_invisible_character_in_a_config_is_named() {
    for (line, name) in
        [("replicas\u{a0}= 3", "U+00A0, a no-break space"), ("replicas\u{200b} = 3", "U+200B, a zero width space")]
    {
        let desk = Desk::new(&format!("name = 'x'\n[cluster]\n{line}\n"));
        fails(&desk.run(&["run", "x.toml"]), 2, &["x.toml:3:", name, "delete it"]);
    }
}

#[test]
fn points_can_be_chosen() {
    let desk = Desk::new(&five_points());
    let said = desk.run(&["run", "x.toml", "--dry-run", "-v", "--point", "5", "--point", "2"]);
    assert_eq!((said.code, said.err.as_str()), (Some(0), ""));
    let rates =
        |text: &str| text.lines().filter_map(|line| line.split("\"rate\":").nth(1)?.get(..4)?.parse().ok()).collect();
    assert_eq!((rates(&said.out), said.out.starts_with("five: 2 points x")), (vec![1100, 1400], true), "{}", said.out);
    for wrong in ["0", "6"] {
        fails(&desk.run(&["run", "x.toml", "--point", wrong]), 2, &["five has points 1 to 5"]);
    }
}

#[test]
fn a_mistake_is_usage_and_says_where() {
    let typo = Desk::new("name = 'x'\n[cluster]\nreplicsa = 3\n");
    fails(&typo.run(&["run", "x.toml"]), 2, &["x.toml:3:1", "replicsa", "`cluster.replicas`"]);
    let none = Desk::new("name = 'x'\n[cluster]\nreplicas = 0\n");
    fails(&none.run(&["run", "x.toml"]), 2, &["x.toml:3:12", "replicas", "1"]);

    let desk = Desk::new(&five_points());
    fails(
        &desk.run(&["run", "x.toml", "--set", "batch.comands=3"]),
        2,
        &["--set batch.comands=...:1:1", "`batch.commands`"],
    );
    fails(&desk.run(&["run", "x.toml", "--set", "transport=carrier-pigeon"]), 2, &["carrier-pigeon", "tokio-tcp"]);
    fails(&desk.run(&["run", "missing.toml"]), 2, &["missing.toml", "there is no such file"]);
    fails(&desk.run(&["run", "x.toml", "missing.toml"]), 2, &["missing.toml"]);
    fails(&desk.run(&["run", "x.toml", "x.toml", "--json"]), 2, &["--json", "one"]);
    fails(&desk.run(&["run", "x.toml", "--json", "--dry-run"]), 2, &["--json", "--dry-run"]);
    fails(&desk.run(&["run", "--sett", "x"]), 2, &["--set"]);
    assert!(!desk.path("results").exists(), "nothing was begun");

    for arguments in [&[][..], &["walk"]] {
        let said = desk.run(arguments);
        assert_eq!((said.code, said.out.as_str()), (Some(2), ""), "{arguments:?}");
        assert!(said.err.contains("Usage: quorumbench"), "{}", said.err);
    }
}

#[test]
fn json_is_one_document_and_nothing_else() {
    let desk = Desk::new(&five_points());
    let said = desk.run(&["run", "x.toml", "--json", "--out", "there", "--set", "rate=[900,950]"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let document = whole(&said.out);
    assert_eq!(document["schema"], "quorumbench.run/1");
    let dir = desk.only_run("there");
    assert_eq!(desk.path(document["run"].as_str().expect("a folder")), dir);
    let on_disk = fs::read_to_string(dir.join("points.jsonl")).expect("points.jsonl");
    let on_disk: Vec<Json> = on_disk.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(document["points"].as_array(), Some(&on_disk));
    assert_eq!(on_disk.len(), 2);
    assert_eq!(manifest(&dir)["command_line"][2], "x.toml");
    // Progress goes to standard error instead.
    assert_eq!(said.err.matches("commands/s").count(), 2, "{}", said.err);
    assert!(!said.err.contains('\u{1b}'));
}

/// The writing end of a pipe whose reader is closed.
fn closed_pipe() -> PipeWriter {
    std::io::pipe().expect("a pipe").1
}

#[test]
fn a_reader_that_has_had_enough_is_no_failure() {
    let desk = Desk::new(&five_points());
    let run = ["run", "x.toml", "--set", "rate=600", "--set", "transport=sim"];
    for arguments in [&["list"][..], &["run", "x.toml", "--dry-run"], &run] {
        let said = Said::from(desk.command(arguments).stdout(closed_pipe()).output().expect("run"));
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
        assert!(!said.err.contains("panicked"), "{}", said.err);
    }
    assert_eq!(manifest(&desk.only_run("results"))["state"], "complete");
    let said =
        Said::from(desk.command(&[&run[..], &["--out", "deaf"]].concat()).stderr(closed_pipe()).output().expect("run"));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(manifest(&desk.only_run("deaf"))["state"], "complete", "the progress was for nobody, the result is not");
}

#[test]
fn an_output_that_cannot_be_written_is_a_failure() {
    let desk = Desk::new(&five_points());
    let full = File::options().write(true).open("/dev/full").expect("Linux has one");
    let said = Said::from(desk.command(&["list"]).stdout(full).output().expect("run"));
    fails(&said, 1, &["standard output", "No space left"]);
}

#[test]
fn names_need_not_be_utf_8() {
    let desk = Desk::new(&five_points());
    let odd = OsStr::from_bytes(b"odd-\xff");
    fs::copy(desk.path("x.toml"), desk.folder.path().join(odd)).expect("copied");
    let mut command = desk.command(&["run", "--set", "rate=600", "--set", "transport=sim", "--json"]);
    let said = Said::from(command.arg(odd).output().expect("run"));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(manifest(&desk.only_run("results"))["config"], "odd-\u{fffd}");
}

#[test]
#[ignore = "long"]
fn without_a_terminal_there_are_no_control_characters() {
    let desk = Desk::new(&five_points());
    let plain = |text: &str| text.chars().all(|c| c == '\n' || !c.is_control());
    for (quiet, colour) in [(false, ("NO_COLOR", "1")), (true, ("NO_COLOR", "")), (false, ("CLICOLOR_FORCE", "0"))] {
        let mut arguments = vec!["run", "x.toml", "--set", "rate=[800,850]"];
        arguments.extend(quiet.then_some("--quiet"));
        let said = Said::from(desk.command(&arguments).env(colour.0, colour.1).output().expect("run"));
        assert_eq!(said.code, Some(0), "{said:?}");
        assert!(plain(&said.out) && plain(&said.err), "{said:?}");
        assert!(said.out.contains(" p99") && said.out.contains("Results: results/"), "{}", said.out);
        assert_eq!(said.err.is_empty(), quiet, "{}", said.err);
    }
    let said = Said::from(desk.command(&["run", "nope.toml"]).env("NO_COLOR", "1").output().expect("run"));
    assert!(plain(&said.err), "{said:?}");
}

#[test]
fn folders_are_named_by_time_and_experiment_and_never_shared() {
    let desk = Desk::new(&five_points());
    let arguments = ["run", "x.toml", "--set", "rate=700", "--set", "transport=sim", "--quiet"];
    let children: Vec<Child> = (0..3).map(|_| desk.command(&arguments).spawn().expect("run")).collect();
    children.into_iter().for_each(|mut child| assert!(child.wait().expect("it ends").success()));
    let mut names = Vec::new();
    for run in fs::read_dir(desk.path("results")).expect("results") {
        let run = run.expect("readable");
        assert_eq!(points_on_disk(&run.path()).len(), 1);
        names.push(run.file_name().into_string().expect("UTF-8"));
    }
    assert_eq!(names.len(), 3, "{names:?}");
    for name in names {
        let (time, rest) = name.split_once('-').expect("a time and a name");
        let digits = time.chars().filter(char::is_ascii_digit).count();
        assert!(digits == 14 && time.len() == 16 && time.contains('T') && time.ends_with('Z'), "{name}");
        assert!(rest == "five" || rest == "five-2" || rest == "five-3", "{name}");
    }
}

/// Starts a run of 5,000 points through `env`, whose option says what SIGHUP does.
fn long_run(desk: &Desk, hangups: &str) -> Child {
    let mut command = Command::new("env");
    command.args([hangups, PROGRAM, "run", "x.toml"]).args(MANY_POINTS).current_dir(&desk.folder);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("run")
}

fn stopped_after_two_points(by: Signal) {
    let desk = Desk::new(&five_points());
    let child = long_run(&desk, "--default-signal=HUP");
    let before = desk.wait_for_points(2);
    signal(&child, by);
    let said = end(child);
    assert_eq!(said.code, Some(1), "{said:?}");
    let dir = desk.only_run("results");
    let points = points_on_disk(&dir);
    assert!(points.len() >= before && points.iter().all(|point| point.commands >= 20 && point.errors == 0));
    let manifest = manifest(&dir);
    assert_eq!((&manifest["state"], &manifest["finished_points"]), (&"interrupted".into(), &points.len().into()));
    assert!(dir.join("report.html").exists(), "what was finished is drawn");
    assert_eq!((manifest["planned_points"].as_u64(), manifest["error"].as_str()), (Some(5000), Some("interrupted")));
    let name = dir.file_name().and_then(OsStr::to_str).expect("UTF-8");
    let where_it_is = format!("{} of 5000 points are finished and stored in results/{name}", points.len());
    assert!(said.err.contains("error: interrupted") && said.err.contains(&where_it_is), "{}", said.err);
    assert!(!dir.join("manifest.json.new").exists());
    assert!(said.out.contains(&format!("Results: results/{name}")), "the table of what there is: {}", said.out);
}

#[test]
fn ctrl_c_keeps_what_was_finished() {
    stopped_after_two_points(Signal::INT);
}

#[test]
#[ignore = "long"]
fn sigterm_keeps_what_was_finished() {
    stopped_after_two_points(Signal::TERM);
}

#[test]
#[ignore = "long"]
fn a_terminal_that_goes_away_keeps_what_was_finished() {
    stopped_after_two_points(Signal::HUP);
}

#[test]
#[ignore = "long"]
fn a_run_that_ignores_sighup_survives_its_terminal() {
    let desk = Desk::new(&five_points());
    let child = long_run(&desk, "--ignore-signal=HUP");
    desk.wait_for_points(1);
    signal(&child, Signal::HUP);
    // An interrupted run stores at most the point that it had just measured.
    desk.wait_for_points(desk.wait_for_points(1) + 3);
    signal(&child, Signal::INT);
    assert_eq!(end(child).code, Some(1));
}

#[test]
#[ignore = "long"]
fn a_request_to_stop_that_arrives_several_times_is_one() {
    let desk = Desk::new(&five_points());
    // The full pipe keeps the run from ending before the last signal.
    let (reader, writer) = pipe_with_room(0);
    let child = desk.command(&["run", "x.toml"]).args(MANY_POINTS).stdout(writer).spawn().expect("run");
    desk.wait_for_points(2);
    // A stopped process gets both requests together, however slow this test is.
    for each in [Signal::STOP, Signal::INT, Signal::TERM, Signal::CONT] {
        signal(&child, each);
    }
    wait_until("the run is closed", || desk.stored("manifest.json").contains("\"interrupted\""));
    // The loss of the terminal is no second request, however late it comes.
    std::thread::sleep(std::time::Duration::from_millis(1200));
    signal(&child, Signal::HUP);
    let out = std::io::read_to_string(reader).expect("a text");
    let said = end(child);
    assert!(said.code == Some(1) && out.contains("Results: results/"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_second_ctrl_c_ends_it_at_once() {
    let desk = Desk::new(&five_points());
    // The full pipe blocks the table that follows the first signal.
    let (_reader, writer) = pipe_with_room(0);
    let mut child = desk.command(&["run", "x.toml"]).args(MANY_POINTS).stdout(writer).spawn().expect("run");
    desk.wait_for_points(2);
    signal(&child, Signal::INT);
    wait_until("the run is closed", || desk.stored("manifest.json").contains("\"interrupted\""));
    assert!(child.try_wait().expect("a child").is_none(), "it would print its table, if it could");
    // A signal that closely follows the first belongs to the same request.
    wait_until("it has ended", || {
        signal(&child, Signal::INT);
        child.try_wait().expect("a child").is_some()
    });
    assert_eq!(end(child).code, Some(1));
    let run = desk.only_run("results");
    assert_eq!(manifest(&run)["finished_points"], points_on_disk(&run).len());
}

/// Checks a run that filled the disk: one error message, and no incomplete lines.
fn ran_out_of_room(said: &Said, dir: &Path) {
    assert_eq!(said.code, Some(1), "{said:?}");
    assert_eq!(said.err.matches("error: cannot write ").count(), 1, "{said:?}");
    let points = points_on_disk(dir).len();
    assert!((1..40).contains(&points), "{points} points found room");
    let intervals = fs::read_to_string(dir.join("intervals.csv")).expect("intervals.csv");
    assert!(intervals.ends_with('\n'), "no line is half-written");
    assert_eq!(intervals.lines().count(), 1 + points, "a header, and one interval of every point that is stored");
    let log = fs::read_to_string(dir.join("latency.hlog")).expect("latency.hlog");
    assert_eq!(log.lines().filter(|line| line.starts_with("Tag=")).count(), points);
    assert!(manifest(dir)["finished_points"].as_u64() <= Some(points as u64));
    assert!(said.err.contains(&format!("{points} of 40 points are finished and stored in ")), "{}", said.err);
}

const FORTY_POINTS: [&str; 4] = ["--set", "repetitions=8", "--set", "transport=sim"];

#[test]
fn a_full_disk_leaves_whole_points() {
    let desk = Desk::new(&five_points());
    fs::create_dir(desk.path("mount")).expect("a folder");
    let script = "mount -t tmpfs -o size=40k tmpfs mount || exit 77
        \"$@\"; code=$?; cp -r mount copy; exit $code";
    let output = Command::new("unshare")
        .args(["--mount", "--map-root-user", "sh", "-c", script, "sh", PROGRAM, "run", "x.toml", "--out", "mount"])
        .args(FORTY_POINTS)
        .current_dir(&desk.folder)
        .stdin(Stdio::null())
        .output();
    match output {
        Ok(output) if desk.path("copy").exists() => {
            let said = Said::from(output);
            assert!(said.err.contains("No space left on device") && said.err.contains("--out DIR"), "{said:?}");
            ran_out_of_room(&said, &desk.only_run("copy"));
        }
        no_mount => skip("mounts", format!("no small disk can be mounted here: {no_mount:?}")),
    }
}

/// A limit on the size of files has the same effect as a full disk, and needs no privileges.
#[test]
#[ignore = "long"]
fn a_file_that_may_not_grow_leaves_whole_points() {
    let desk = Desk::new(&five_points());
    let script = "trap '' XFSZ; ulimit -f 64; exec \"$@\"";
    let mut command = Command::new("sh");
    command.args(["-c", script, "sh", PROGRAM, "run", "x.toml"]).args(FORTY_POINTS).current_dir(&desk.folder);
    let said = Said::from(command.output().expect("a shell"));
    ran_out_of_room(&said, &desk.only_run("results"));
    assert_eq!(manifest(&desk.only_run("results"))["state"], "failed");
}

#[test]
fn a_place_that_cannot_be_written_is_named() {
    let desk = Desk::new(&five_points());
    File::create(desk.path("file")).expect("a file");
    fails(&desk.run(&["run", "x.toml", "--out", "file/results"]), 1, &["cannot write file/results", "Not a directory"]);
    // Nobody can create files in `/proc`, not even root.
    let said = desk.run(&["run", "x.toml", "--out", "/proc/results"]);
    fails(&said, 1, &["cannot write /proc/results"]);
    let logs = ["--set", "storage.durability=fsync", "--set", "storage.path=file", "--set", "protocol=raft"];
    let said = desk.run(&[&["run", "x.toml"][..], &logs].concat());
    assert_eq!(said.code, Some(1), "{said:?}");
    let what = "error: cannot write logs to file: File exists (os error 17); set `storage.path` to a folder";
    assert!(
        said.err.lines().any(|line| line.starts_with(what)) && said.err.contains("0 of 5 points are finished"),
        "{said:?}"
    );
}

#[test]
fn a_port_in_use_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address");
    let desk = Desk::new(&five_points());
    let port = format!("base_port={}", address.port());
    let said = desk.run(&["run", "x.toml", "--set", "transport=tokio-tcp", "--set", &port]);
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.err.contains(&format!("cannot listen on {address}")), "{}", said.err);
    assert!(said.err.contains("base_port = 0"), "it says what to do: {}", said.err);
    assert!(said.err.contains("0 of 5 points are finished"), "{}", said.err);
    let dir = desk.only_run("results");
    let manifest = manifest(&dir);
    assert_eq!((points_on_disk(&dir).len(), manifest["state"].as_str()), (0, Some("failed")));
    let why = manifest["error"].as_str().expect("it says why");
    assert!(said.err.contains(why) && why.contains("cannot listen"), "{why}");
}

/// Files, sockets and rings all need descriptors. Whichever fails first, the program ends with one clear message.
#[test]
fn descriptors_that_run_out_are_a_message() {
    let desk = Desk::new(&five_points());
    for limit in 5..=8 {
        let run = ["run", "x.toml", "--set", "transport=uring", "--set", "rate=500"];
        let said = Said::from(desk.limited("-n", &limit.to_string(), &run).output().expect("a shell"));
        assert_eq!(said.code, Some(1), "{limit}: {said:?}");
        assert_eq!(said.err.matches("error: ").count(), 1, "{limit}: {}", said.err);
        assert!(!said.err.contains("panicked"), "{limit}: {}", said.err);
        assert!(said.err.contains("open files"), "{limit}: {}", said.err);
    }
}
