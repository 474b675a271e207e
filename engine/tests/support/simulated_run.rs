//! A run in virtual time, with its answer.

use std::fs;
use std::ops::Range;

use quorumbench_config::bundled::CONFIGS;
use serde_json::Value as Json;

use crate::support::desk::{Desk, whole};
use crate::support::reported::{answer_of, inside, lines};
use crate::support::{edit_points, set_arguments};

/// A run with `--json`, and its report.
pub struct SimulatedRun {
    pub desk: Desk,
    pub answer: Vec<String>,
    pub document: Json,
    pub page: Json,
}

impl SimulatedRun {
    pub fn bundled(name: &str, set: &[&str]) -> Self {
        Self::of(CONFIGS.iter().find(|config| config.name() == name).expect("bundled").text, set)
    }

    /// Runs a cluster in virtual time, with these further lines in its config.
    pub fn of_cluster(lines: &str, set: &[&str]) -> Self {
        Self::of(&format!("{CLUSTER}{lines}"), set)
    }

    /// Runs Raft, Multi-Paxos and ZAB in virtual time, with these further lines in their config.
    pub fn of_protocols(lines: &str, set: &[&str]) -> Self {
        Self::of(&format!("{THREE_PROTOCOLS}{lines}"), set)
    }

    pub fn of(config: &str, set: &[&str]) -> Self {
        let desk = Desk::new(config);
        let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], &set_arguments(set)[..]].concat());
        assert_eq!(said.code, Some(0), "{}", said.err);
        let document: Json = serde_json::from_str(&said.out).expect("one document");
        let page = inside(&fs::read_to_string(desk.only_run("results").join("report.html")).expect("a report"));
        let answer = serde_json::from_value(document["answer"].clone()).expect("sentences");
        let ran = Self { desk, answer, document, page };
        assert_eq!(ran.page["answer"], ran.document["answer"]);
        ran.assert_cells_are_drawn();
        ran
    }

    fn assert_cells_are_drawn(&self) {
        let list = |value: &Json| value.as_array().cloned().unwrap_or_default();
        let charts = list(&self.page["sections"][0]["bars"]);
        let bars = charts.iter().flat_map(|chart| list(&chart["groups"])).flat_map(|group| list(&group["bars"]));
        let distinct = |mut values: Vec<f64>| {
            values.sort_by(f64::total_cmp);
            values.dedup();
            values
        };
        let drawn = distinct(bars.filter_map(|bar| bar["value"].as_f64()).collect());
        // A searched curve has a bar for its max throughput, and none for its single rates.
        let is_searched = crate::support::manifest(&self.desk.only_run("results")).get("scouted").is_some();
        let curves = if is_searched { list(&self.document["curves"]) } else { Vec::new() };
        let cells = self.cells().iter().filter(|cell| !is_searched || cell["axes"].get("rate").is_none());
        let values = cells.map(|cell| &cell["value"]).chain(curves.iter().map(|curve| &curve["max_throughput"]));
        assert_eq!(drawn, distinct(values.filter_map(Json::as_f64).collect()));
    }

    pub fn cells(&self) -> &[Json] {
        self.document["cells"].as_array().expect("cells")
    }

    /// Returns the first finding on the best settings.
    pub fn best(&self) -> &Json {
        &self.document["findings"]["best"][0]
    }

    /// Returns the largest effect of an axis.
    #[track_caller]
    pub fn largest(&self, axis: &str) -> &Json {
        let axes = self.document["findings"]["what_matters"].as_array().expect("axes");
        &axes.iter().find(|it| it["axes"][0] == axis).unwrap_or_else(|| panic!("{:#?}", self.answer))["largest"]
    }

    /// Checks the best and the worst value of an axis, and the worst over the best.
    #[track_caller]
    pub fn spans(&self, axis: &str, [best, worst]: [&str; 2], ratio: Range<f64>) {
        let span = self.largest(axis);
        assert!(span["best"]["name"] == best && span["worst"]["name"] == worst, "{span}");
        assert!(span["verdict"] == "higher" || span["verdict"] == "lower", "{span}");
        assert!(span["ratio"].as_f64().is_some_and(|it| ratio.contains(&it)), "{span}");
    }

    /// Returns the findings after an edit of each line.
    pub fn findings_after(&self, edit: impl Fn(usize, &mut Json)) -> Json {
        let run = self.desk.only_run("results");
        edit_points(&run, edit);
        let said = self.desk.run(&["run", "--resume", run.to_str().expect("UTF-8"), "--json"]);
        whole(&said.out)["findings"].take()
    }

    /// Returns the values of a figure's cells, in their order.
    pub fn values(&self, metric: &str) -> Vec<f64> {
        self.cells().iter().filter(|cell| cell["figure"] == metric).filter_map(|cell| cell["value"].as_f64()).collect()
    }

    /// Returns a number of each stored line, by its JSON pointer.
    #[track_caller]
    pub fn numbers(&self, place: &str) -> Vec<f64> {
        self.lines().iter().map(|line| line.pointer(place).and_then(Json::as_f64).expect(place)).collect()
    }

    pub fn lines(&self) -> Vec<Json> {
        lines(&self.desk.only_run("results"))
    }

    /// Returns the most elections that any point had after its first.
    pub fn elections(&self) -> usize {
        let count =
            |line: &Json| line["events"].as_array().expect("events").iter().filter(|it| it["kind"] == "leader").count();
        self.lines().iter().map(count).max().expect("a point") - 1
    }

    /// Checks that a number of every stored line is in a range.
    #[track_caller]
    pub fn has(&self, place: &str, range: Range<f64>) {
        let numbers = self.numbers(place);
        assert!(numbers.iter().all(|number| range.contains(number)), "{place}: {numbers:?}, not in {range:?}");
    }

    #[track_caller]
    pub fn begins(&self, words: &str) {
        assert!(self.answer[0].starts_with(words), "{:#?}", self.answer);
    }

    #[track_caller]
    pub fn says(&self, words: &str) {
        assert!(self.answer.iter().any(|sentence| sentence.contains(words)), "no {words:?} in {:#?}", self.answer);
    }

    #[track_caller]
    pub fn never_says(&self, words: &str) {
        assert!(!self.answer.iter().any(|sentence| sentence.contains(words)), "{words:?} in {:#?}", self.answer);
    }

    /// Returns the answer of a report on the run, after an edit of each line.
    pub fn after_edit(&self, edit: impl Fn(usize, &mut Json)) -> String {
        let run = self.desk.only_run("results");
        edit_points(&run, edit);
        assert_eq!(self.desk.run(&["report", run.to_str().expect("UTF-8")]).code, Some(0));
        answer_of(&run).join(" ")
    }
}

/// Returns the stored line of a config's only point, even if no command of it completed.
pub fn only_line(config: &str, set: &[&str]) -> Json {
    let desk = Desk::new(config);
    let said = desk.run(&[&["run", "x.toml", "--quiet"], &set_arguments(set)[..]].concat());
    let mut lines = lines(&desk.only_run("results"));
    assert_eq!(lines.len(), 1, "{}", said.err);
    lines.remove(0)
}

pub const CLUSTER: &str =
    "name = 'x'\ncluster.transport = 'sim'\nload.resend = '50ms'\nrun.warmup = '100ms'\nrun.duration = '2s'\n";
pub const THREE_PROTOCOLS: &str =
    "name = 'x'\ncluster.transport = 'sim'\ncluster.protocol = ['raft', 'multipaxos', 'zab']\n";
pub const OPEN: &str = "rate=400";
pub const CLOSED: [&str; 3] = ["arrival=closed", "outstanding=4", "client_delay=5ms"];
pub const LEADER_DIES: &str = "faults = [{ at = '500ms', kind = 'kill' }]";
pub const FOLLOWERS_DIE: &str =
    "faults = [{ at = '1s', kind = 'kill', target = 1 }, { at = '1s', kind = 'kill', target = 2 }]";
