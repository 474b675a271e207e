//! The manual's table of broken stores, and honest ones that must raise no alarm. Each row runs a documented command on the mock.

use std::fs;
use std::os::unix::fs::symlink;
use std::thread;

use serde_json::Value as Json;

use crate::support::desk::{Desk, Said, whole};
use crate::support::set_arguments;
use crate::support::story::number;
use crate::systems::described::{HTTP, MOCK, STATUS};

/// A row of the table.
struct Row {
    /// The mock's switches.
    switches: &'static str,
    /// The wire protocol and the size with which each change is tested.
    usual: (&'static str, usize),
    test: fn(&Store),
}

#[rustfmt::skip]
const BROKEN: &[Row] = &[
    Row { switches: "steady.unreplicated", usual: ("http", 3), test: |store| drop(store.fails_gate("unreplicated", &[])) },
    Row { switches: "steady.minority", usual: ("lines", 5), test: |store| drop(store.fails_gate("unreplicated", &[])) },
    Row { switches: "steady.never-syncs", usual: ("lines", 3), test: |store| drop(store.fails_gate("unsynced", &[])) },
    Row { switches: "steady.never-syncs.ring", usual: ("http", 3), test: |store| store.warns("unsynced") },
    Row { switches: "steady.forgets", usual: ("lines", 3), test: |store| store.fails_check("returned nothing, where `", &[]) },
    Row { switches: "steady.hole", usual: ("lines", 3), test: |store| store.fails_check("served after its restart", &[]) },
    Row { switches: "steady.amnesia", usual: ("http", 3), test: |store| store.fails_check("after a restart of all members", &[]) },
    Row { switches: "steady.never-steps-down", usual: ("lines", 3), test: two_leaders_leave_the_check_undecided },
    Row { switches: "steady.forgets", usual: ("http", 3), test: |store| store.fails_check("lost", &["keys=uniform:50"]) },
    Row { switches: "steady.stale-leader", usual: ("http", 5), test: |store| store.fails_check("stale read", &[]) },
    Row { switches: "steady.misses", usual: ("http", 3), test: |store| drop(store.fails_gate("wrong_reads", &READS)) },
    Row { switches: "steady.errors", usual: ("lines", 3), test: errors_are_counted_and_quoted },
    Row { switches: "steady.mute", usual: ("http", 3), test: lost_writes_are_errors_and_no_outage },
    Row { switches: "steady.new-format", usual: ("http", 3), test: the_upgrade_stops_at_the_first_member },
    Row { switches: "steady.drops-old-entries", usual: ("lines", 3), test: the_upgrade_loses_writes },
];

/// Correct stores with unusual behaviour.
///
/// | a store that | result |
/// |---|---|
/// | has workers in their own sessions, or a supervisor | faults reach all its processes |
/// | has followers that get their vote late | each point waits until it replicates |
/// | writes with `O_DSYNC` | no warning, and a note that its syncs were not tested |
/// | acknowledges a write at once if it changes nothing | no warning |
/// | ends if a signal interrupts its sync | it is measured without the filter on its syncs |
/// | has 64 commands open on one key | its history is decided |
/// | is four times slower at first | it is measured once it is warm |
/// | takes 2.5 s for a write | the run grows longer, and reports no overload |
/// | has a listen backlog of five, or closes connections | no errors, and no wait for `load.resend` |
/// | refuses commands through a failover of 20 s | 20 s of downtime, and no errors |
#[rustfmt::skip]
const HONEST: &[Row] = &[
    Row { switches: "steady.workers", usual: ("lines", 5), test: |store| drop(store.fails_over()) },
    Row { switches: "steady.supervised", usual: ("http", 3), test: |store| drop(store.fails_over()) },
    Row { switches: "steady.late-votes", usual: ("http", 3), test: |store| drop(store.fails_over()) },
    Row { switches: "steady.dsync", usual: ("http", 3), test: syncs_that_the_run_cannot_see_are_not_tested },
    Row { switches: "steady.syncs.thrifty", usual: ("lines", 3), test: |store| drop(store.passes(&BRIEFLY)) },
    Row { switches: "steady.syncs.timer", usual: ("lines", 3), test: |store| drop(store.passes(&BRIEFLY)) },
    Row { switches: "steady", usual: ("lines", 3), test: a_hot_key_is_decided },
    Row { switches: "steady.cold", usual: ("lines", 3), test: the_slow_start_is_not_measured },
    Row { switches: "very-slow", usual: ("http", 3), test: slow_writes_are_no_overload },
    Row { switches: "steady.short-backlog", usual: ("http", 3), test: no_command_waits_for_a_timeout },
    Row { switches: "steady.closes", usual: ("http", 5), test: no_command_waits_for_a_timeout },
    Row { switches: "steady.long-failover", usual: ("lines", 3), test: a_long_failover_is_measured_to_its_end },
];

/// The load of a closed loop. All rows share the machine, so a run that chose its own would follow the load of the other rows.
const LOAD: &str = "outstanding=128";
const GATE: [&str; 3] = ["system-gate", "--set", LOAD];
/// Half reads, of few keys. Each run of a gate has a budget of a minute, and preloading 10,000 keys would leave no time for a longer window.
const READS: [&str; 2] = ["reads=0.5", "keys=uniform:200"];
/// A run that is little more than its trial.
const BRIEFLY: [&str; 5] = ["system-gate", "--set", "outstanding=8", "--set", "duration=1s"];

/// Warnings that accuse a store.
const ALARMS: [&str; 9] = [
    "unreplicated",
    "unsynced",
    "local_reads",
    "server_errors",
    "wrong_reads",
    "overloaded",
    "not_settled",
    "warming_up",
    "disturbed",
];

#[test]
#[ignore = "long"]
fn broken_stores_fail_with_their_cause_and_honest_ones_raise_no_alarm() {
    walk(&|row| row.usual);
}

#[test]
#[ignore = "long"]
fn each_row_holds_over_each_wire_protocol_and_size() {
    for combination in [("lines", 3), ("lines", 5), ("http", 3), ("http", 5)] {
        walk(&|_| combination);
    }
}

/// Tests the broken stores, and then the honest ones. All together would starve each other on two cores.
fn walk(combination: &dyn Fn(&Row) -> (&'static str, usize)) {
    test_at_once(BROKEN, combination);
    test_at_once(HONEST, combination);
}

fn test_at_once(rows: &[Row], combination: &dyn Fn(&Row) -> (&'static str, usize)) {
    thread::scope(|scope| {
        for row in rows {
            let (wire, members) = combination(row);
            let thread = thread::Builder::new().name(format!("{} over {wire}, {members} members", row.switches));
            thread.spawn_scoped(scope, move || (row.test)(&Store::new(row.switches, wire, members))).expect("a thread");
        }
    });
}

fn errors_are_counted_and_quoted(store: &Store) {
    let (said, line) = store.fails_gate("server_errors", &[]);
    assert!(said.out.contains("a bad block"), "{said:?}");
    assert!((0.004..0.006).contains(&(number(&line, "/errors") / number(&line, "/commands"))), "{line}");
}

fn lost_writes_are_errors_and_no_outage(store: &Store) {
    let (_, line) = store.fails_gate("server_errors", &[]);
    assert!((0.93..0.97).contains(&number(&line, "/availability")), "{line}");
    assert!(line["other_outage"]["lasted"] != true && !codes(&line).contains(&"overloaded"), "{line}");
}

fn the_upgrade_stops_at_the_first_member(store: &Store) {
    let (said, line) = store.upgrade();
    assert!(said.code == Some(1) && said.err.contains("cannot read the log of version 1"), "{said:?}");
    assert!(said.out.contains("cannot see whether the members accepted"), "{said:?}");
    assert!(codes(&line).contains(&"partial") && line["faults"][1]["at_ns"].is_null(), "{line}");
}

fn the_upgrade_loses_writes(store: &Store) {
    let (said, line) = store.upgrade();
    assert!(said.code == Some(5) && number(&line, "/system/check/lost_writes") > 0.0, "{said:?}");
}

fn syncs_that_the_run_cannot_see_are_not_tested(store: &Store) {
    let line = store.passes(&GATE);
    assert!(line["described"]["untested_sync"].as_str().is_some_and(|why| why.contains("O_DSYNC")), "{line}");
}

fn two_leaders_leave_the_check_undecided(store: &Store) {
    let said = store.run(&["system-failover"], &[]);
    assert!(said.code == Some(6) && said.out.contains("still leads"), "{said:?}");
    assert!(whole(&store.desk.stored("points.jsonl"))["system"]["check"]["lost_writes"].is_null());
}

fn a_hot_key_is_decided(store: &Store) {
    let set = set_arguments(&["outstanding=64", "duration=2s", "keys=uniform:1", "reads=0.5"]);
    let line = store.passes(&[&["system-gate", "--check"], &set[..]].concat());
    assert!(number(&line, "/system/check/reads_of_writes") > 64.0, "{line}");
}

fn the_slow_start_is_not_measured(store: &Store) {
    let line = store.passes(&GATE);
    assert!(number(&line, "/system/warm_up/requests") > 1500.0, "{line}");
}

fn slow_writes_are_no_overload(store: &Store) {
    let line = store.passes(&GATE);
    // Little's law, with 128 commands in flight.
    let in_flight = number(&line, "/completed_per_s") * number(&line, "/response_ns/p50") / 1e9;
    assert!((96.0..160.0).contains(&in_flight) && number(&line, "/response_ns/p50") >= 2.5e9, "{line}");
}

/// A command that waited for `load.resend` would take a minute, or stay unanswered.
fn no_command_waits_for_a_timeout(store: &Store) {
    let line = store.passes(&[&GATE[..], &["--set", "resend=1m"]].concat());
    assert!(number(&line, "/response_ns/max") < 60e9, "{line}");
}

fn a_long_failover_is_measured_to_its_end(store: &Store) {
    let line = store.fails_over();
    assert!((20e9..30e9).contains(&number(&line, "/faults/0/gap_ns")), "{line}");
    let puts = fs::read_to_string(store.desk.path("tally")).expect("a tally").matches("put ").count() as f64;
    // Each command of the outage is sent twice, and the trial warms up for 15 s at 640 writes per second.
    assert!(puts < 3.0 * number(&line, "/commands") + 25_000.0, "{puts} requests for {line}");
}

/// A folder with the description of a store in `new.toml`, and that of an honest one in `base.toml`.
struct Store {
    desk: Desk,
    members: usize,
}

impl Store {
    fn new(switches: &str, wire: &str, members: usize) -> Self {
        let desk = Desk::new("");
        symlink(&*MOCK, desk.path("mock")).expect("a link");
        let http = if wire == "http" { format!("{HTTP}{STATUS}") } else { String::new() };
        let (durability, honest) =
            if switches.contains("sync") { ("fsync", "steady.syncs") } else { ("page-cache", "steady") };
        for (file, switches) in [("base.toml", honest), ("new.toml", switches)] {
            let start = format!("['./mock', '{wire}', '{switches}', '{{client}}', '{{peer}}', '{{peers}}']");
            let rest = "lists.peers = '{peer}'\nenv.TALLY = '{here}/tally'";
            let text = format!("name = 'kv'\ndurability = '{durability}'\nstart = {start}\n{rest}\n{http}");
            fs::write(desk.path(file), text).expect("written");
        }
        Self { desk, members }
    }

    /// Runs one repetition.
    fn run(&self, arguments: &[&str], set: &[&str]) -> Said {
        let replicas = format!("replicas={}", self.members);
        let set = [&[&replicas, "repetitions=1"], set].concat();
        self.desk.run(&[&["run", "--system", "new.toml", "--quiet"], arguments, &set_arguments(&set)].concat())
    }

    /// Upgrades the honest store to this one.
    fn upgrade(&self) -> (Said, Json) {
        let replicas = format!("replicas={}", self.members);
        let run = ["run", "system-upgrade", "--system", "base.toml", "--to", "new.toml", "--quiet", "--set", &replicas];
        (self.desk.run(&run), whole(&self.desk.stored("points.jsonl")))
    }

    /// Checks that the gate fails and names a warning. Returns its output, and the result of the new build.
    #[track_caller]
    fn fails_gate(&self, warning: &str, set: &[&str]) -> (Said, Json) {
        let said = self.run(&["--base-system", "base.toml", "--set", LOAD], set);
        assert!(said.code == Some(3) && said.out.contains(warning), "{said:?}");
        let [base, new] = ["base", "new"].map(|side| whole(&self.desk.stored(&format!("{side}/points.jsonl"))));
        assert_no_alarm(&base);
        assert!(codes(&new).contains(&warning), "{new}");
        (said, new)
    }

    #[track_caller]
    fn warns(&self, warning: &str) {
        let said = self.run(&BRIEFLY, &[]);
        assert!(codes(&whole(&self.desk.stored("points.jsonl"))).contains(&warning), "{said:?}");
    }

    #[track_caller]
    fn fails_check(&self, cause: &str, set: &[&str]) {
        let said = self.run(&["system-failover"], set);
        assert!(said.code == Some(5) && said.err.contains(cause), "{said:?}");
        // The failover is still measured.
        assert!(codes(&whole(&self.desk.stored("points.jsonl"))).contains(&"violated"), "{said:?}");
    }

    /// Checks that a run succeeds without an alarm, and returns its result.
    #[track_caller]
    fn passes(&self, arguments: &[&str]) -> Json {
        let said = self.run(arguments, &[]);
        assert_eq!(said.code, Some(0), "{said:?}");
        let line = whole(&self.desk.stored("points.jsonl"));
        assert_no_alarm(&line);
        line
    }

    /// Checks that another member takes over from the killed leader, and returns the result.
    #[track_caller]
    fn fails_over(&self) -> Json {
        let line = self.passes(&["system-failover", "--check"]);
        let events = line["events"].as_array().expect("a list");
        let successor = events.iter().find(|event| event["kind"] == "leader" && number(event, "/at_ns") > 0.0);
        assert!(successor.is_some_and(|event| event["node"] != line["faults"][0]["target"]), "{line}");
        let steps = line["system"]["check"]["recovery"].to_string();
        assert!(steps.contains("restarted-member") && steps.contains("all-restarted"), "{line}");
        line
    }
}

fn codes(line: &Json) -> Vec<&str> {
    line["warnings"].as_array().expect("a list").iter().filter_map(|text| text.as_str()?.split(':').next()).collect()
}

#[track_caller]
fn assert_no_alarm(line: &Json) {
    // A kill closes connections.
    let is_expected = |code: &str| code == "disturbed" && line["faults"][0].is_object();
    let alarms: Vec<_> = codes(line).into_iter().filter(|code| ALARMS.contains(code) && !is_expected(code)).collect();
    let (errors, warnings) = (&line["errors"], &line["warnings"]);
    assert!(alarms.is_empty() && *errors == 0, "{errors} errors and the alarms {alarms:?} in {warnings}\n{line}");
}
