//! The answer of a drill: each disturbance of a running cluster, and what the run could not test.

use quorumbench_config::text::time_text;
use quorumbench_harness::results::{StoredRun, WORLD};
use quorumbench_node::measure::MIN_WAIT_NS;
use serde::Serialize;
use serde_json::Value as Json;

use super::disturbances::{Disturbance, disturbances};
use crate::lines::{Entry, Line, Role};
use crate::places::Place;
use crate::points::Group;

#[derive(Debug, Default, Serialize)]
pub(super) struct Drill {
    disturbances: Vec<Disturbance>,
    /// The longest wait of any command.
    longest_wait_ns: u64,
    /// The last error of a command.
    last_error: Option<String>,
    /// The worst of all points.
    check: LossCheck,
    has_one_endpoint: bool,
}

/// The outcome of the search for lost writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum LossCheck {
    #[default]
    Done,
    /// The keys could not be read back.
    Failed,
    NotAsked,
}

impl Drill {
    /// Returns `None` unless the run has measured a running cluster. Of a built-in system, it also needs a fault or `--until-stopped`,
    /// since most runs there ask only for latencies.
    pub(super) fn of(run: &StoredRun, group: &Group) -> Option<Self> {
        let axes = group.axes_but(&[WORLD]);
        let mut drill = Self::default();
        let mut is_drill = false;
        for point in &group.points {
            for (line, result) in point.lines.iter().zip(&point.results) {
                if line["system"]["endpoints"][0].is_null() {
                    continue;
                }
                is_drill |= line["described"].is_object()
                    || !result.faults.is_empty()
                    || run.manifest["spec"]["run"]["until_stopped"] == true;
                drill.disturbances.extend(disturbances(line, result, &Place::of(&point.at, &axes)));
                drill.longest_wait_ns = drill.longest_wait_ns.max(result.response_ns.max);
                let system = &line["system"];
                drill.last_error = system["last_error"].as_str().map(str::to_owned).or(drill.last_error);
                drill.has_one_endpoint |= system["endpoints"][1].is_null();
                drill.check = drill.check.max(match &system["check"] {
                    Json::Null => LossCheck::NotAsked,
                    check if check["lost_writes"].is_null() => LossCheck::Failed,
                    _ => LossCheck::Done,
                });
            }
        }
        is_drill.then_some(drill)
    }

    pub(super) fn has_disturbances(&self) -> bool {
        !self.disturbances.is_empty()
    }

    pub(super) fn disturbances_line(&self) -> Line {
        let entry = |(index, disturbance): (usize, &Disturbance)| {
            let role = if index < MAX_LISTED { Role::Main } else { Role::Detail };
            Entry::new(role, format!("{}. {}", index + 1, disturbance.text()))
        };
        let mut entries: Vec<Entry> = self.disturbances.iter().enumerate().map(entry).collect();
        if entries.is_empty() && self.longest_wait_ns < MIN_WAIT_NS {
            entries.push(Entry::main("none"));
        } else if entries.is_empty() {
            entries.push(Entry::main(format!("none; the longest wait was {}", time_text(self.longest_wait_ns as f64))));
        } else if entries.len() > MAX_LISTED {
            entries.push(Entry::main(format!("The report has all {}.", entries.len())));
        }
        let unlisted = self.last_error.iter().filter(|_| !self.disturbances.iter().any(Disturbance::has_errors));
        entries.extend(unlisted.map(|error| Entry::main(format!("The last error: {error}."))));
        Line::new("Disturbances", entries)
    }

    pub(super) fn untested_line(&self) -> Line {
        let losses = match self.check {
            LossCheck::Done => "A lost write is unseen if a later one has overwritten it.",
            LossCheck::Failed => "Lost writes, because the keys could not be read back.",
            LossCheck::NotAsked => "Lost writes, which need --check.",
        };
        let deposed = "A deposed leader behind the one endpoint. If the run ended within 20 s of a failover, it may have missed lost \
                       writes, and left keys.";
        let others = "Replication, syncs to disk, and any fault that did not happen in this run. Clients with other timeouts \
                      and retries, which load.timeout and load.resend can model.";
        Line::new(
            "Not tested",
            [others, losses].into_iter().chain(self.has_one_endpoint.then_some(deposed)).map(Entry::main),
        )
    }
}

/// The most disturbances that a terminal lists.
const MAX_LISTED: usize = 20;
