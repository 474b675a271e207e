//! A run of a drawn config, and the law that holds for every point without a fault.

use std::time::Duration;

use quorumbench_config::spec::{Point, Spec};
use quorumbench_harness::diagnosis::doubts::{WarningSeverity, warning_kinds};
use serde_json::Value as Json;

use super::broken::{Broken, require, run_safely};

/// The warnings that name a key with which no protocol can work.
const HOPELESS: [&str; 3] = ["timeout_too_short", "hot_key", "snapshot_storm"];

/// The reason why a config is not tried further.
#[derive(Debug)]
pub(super) enum Stop {
    /// The program says that no protocol can work with these settings, and names the key.
    Hopeless,
    Broken(Broken),
}

impl Stop {
    /// Gives a config a second try, unless it has violated safety, which no other run can undo.
    pub(super) fn or_retry(self, retry: impl FnOnce() -> Result<(), Self>) -> Result<(), Self> {
        if self.is_violation() { Err(self) } else { retry() }
    }

    pub(super) fn is_violation(&self) -> bool {
        matches!(self, Self::Broken(broken) if broken.is_violation())
    }
}

pub(super) struct Run {
    config: String,
    pub(super) document: Json,
}

impl Run {
    pub(super) fn of(config: &str, warmup_s: f64, duration_s: f64, repetitions: u32) -> Result<Self, Stop> {
        let config = format!(
            "{config}run.warmup = '{warmup_s:.1}s'\nrun.duration = '{duration_s:.1}s'\nrun.repetitions = {repetitions}\n"
        );
        let said = run_safely(&config, &["--check"]).map_err(Stop::Broken)?;
        let run = Self { document: serde_json::from_str(&said.out).unwrap_or_default(), config };
        run.require("it runs", run.document["points"].is_array(), || said.err.clone())?;
        let is_hopeless = |line: &Json| {
            let has_backed_off = line["limit"]["name"] == "bursts of packet loss";
            has_backed_off || HOPELESS.iter().any(|code| warning(line, code).is_some())
        };
        if run.lines().iter().any(is_hopeless) {
            return Err(Stop::Hopeless);
        }
        Ok(run)
    }

    pub(super) fn lines(&self) -> &[Json] {
        self.document["points"].as_array().expect("points")
    }

    /// Returns the settings of the first point.
    pub(super) fn point(&self) -> Point {
        Spec::parse(&self.config, "law", &[]).expect("it has run").points().swap_remove(0)
    }

    /// Returns the mean of a number over one protocol's repetitions.
    pub(super) fn mean(&self, protocol: &str, place: &str) -> f64 {
        self.mean_of(protocol, |line| number(line, place))
    }

    pub(super) fn mean_of(&self, protocol: &str, of_line: impl Fn(&Json) -> f64) -> f64 {
        let lines = self.lines().iter().filter(|line| line["axes"]["protocol"] == protocol);
        let numbers: Vec<f64> = lines.map(of_line).collect();
        numbers.iter().sum::<f64>() / numbers.len() as f64
    }

    pub(super) fn require(&self, law: &'static str, holds: bool, why: impl FnOnce() -> String) -> Result<(), Stop> {
        require(law, holds, &self.config, why).map_err(Stop::Broken)
    }

    /// Requires that no point has an election, a reroute, a failed command or a failing warning.
    pub(super) fn require_quiet(&self) -> Result<(), Stop> {
        for line in self.lines() {
            let protocol = &line["axes"]["protocol"];
            let alarm = failing_warning(line).or(warning(line, "leader_changed"));
            self.require("quiet", alarm.is_none(), || format!("{protocol}: {}", alarm.unwrap_or_default()))?;
            let elections = line["events"].as_array().into_iter().flatten().filter(|event| event["kind"] == "leader");
            self.require("quiet", elections.count() <= 1, || format!("{protocol}: {}", line["events"]))?;
            for place in ["/errors", "/routing/reroutes"] {
                let count = line.pointer(place).and_then(Json::as_u64).unwrap_or(0);
                self.require("quiet", count == 0, || format!("{protocol}: {place} is {count}"))?;
            }
        }
        Ok(())
    }
}

/// Returns a number of a line; infinity if it has none, as for a recovery that never came.
pub(super) fn number(line: &Json, place: &str) -> f64 {
    line.pointer(place).and_then(Json::as_f64).unwrap_or(f64::INFINITY)
}

pub(super) fn failing_warning(line: &Json) -> Option<&str> {
    let mut failing = warning_kinds().filter(|kind| kind.severity == WarningSeverity::Failing);
    failing.find_map(|kind| warning(line, kind.code))
}

pub(super) fn warning<'a>(line: &'a Json, code: &str) -> Option<&'a str> {
    let mut texts = line["warnings"].as_array()?.iter().filter_map(Json::as_str);
    texts.find(|text| text.split(':').next() == Some(code))
}

/// Returns the longest round trip between two nodes, with a sync, in seconds.
pub(super) fn round_trip_s(point: &Point) -> f64 {
    let nodes = 0..point.nodes();
    let trips = nodes.clone().flat_map(|from| nodes.clone().map(move |to| point.round_trip(from, to, 1)));
    (trips.max().unwrap_or(Duration::ZERO) + point.cost.sync).as_secs_f64()
}

#[test]
fn only_a_broken_law_of_figures_gets_a_second_try() {
    let retry = |law| Stop::Broken(Broken::of(law)).or_retry(|| Ok(()));
    assert!(retry("advice works").is_ok());
    assert!(retry(super::broken::SAFETY).is_err_and(|stop| stop.is_violation()));
}
