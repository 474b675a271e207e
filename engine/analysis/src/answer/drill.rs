//! The answer of a drill: each disturbance of a running cluster, and what the run could not test.

use std::time::Duration;

use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::results::{FaultLine, PointRecord, StoredRun, WORLD};
use quorumbench_node::measure::Effect;
use serde::Serialize;
use serde_json::Value as Json;

use crate::lines::{Entry, Line, Role};
use crate::places::Place;
use crate::points::Group;

#[derive(Debug, Default, Serialize)]
pub(super) struct Drill {
    disturbances: Vec<Disturbance>,
    /// The longest wait of any client.
    longest_wait_ns: u64,
    /// The last error after which a command was sent again.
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

/// A fault that the run has observed.
#[derive(Debug, Serialize)]
struct Disturbance {
    at: Place,
    /// Its start, as in RFC 3339; absent for the results of older releases.
    began_at: Option<String>,
    /// The same, from the start of the measured window.
    began_after_ns: i64,
    event: String,
    downtime_ns: u64,
    /// True if the downtime lasted until the end of the run.
    has_lasted: bool,
    /// Absent without a check.
    lost_writes: Option<u64>,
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
                drill.longest_wait_ns =
                    drill.longest_wait_ns.max(line["longest_wait"]["length_ns"].as_u64().unwrap_or(0));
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
        if entries.is_empty() && self.longest_wait_ns == 0 {
            entries.push(Entry::main("none"));
        } else if entries.is_empty() {
            entries.push(Entry::main(format!("none; the longest wait was {}", time_text(self.longest_wait_ns as f64))));
        } else if entries.len() > MAX_LISTED {
            entries.push(Entry::main(format!("The report has all {}.", entries.len())));
        }
        entries.extend(
            self.last_error.iter().map(|error| Entry::main(format!("The last error before a retry: {error}."))),
        );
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
                      and retries may wait longer.";
        Line::new(
            "Not tested",
            [others, losses].into_iter().chain(self.has_one_endpoint.then_some(deposed)).map(Entry::main),
        )
    }
}

impl Disturbance {
    fn text(&self) -> String {
        let after = format!("{:.2} s into the run", self.began_after_ns as f64 / 1e9);
        let began = match self.began_at.as_ref().and_then(|at| at.get(TIME_OF_DAY)) {
            Some(time) => format!("{time} UTC, {after}"),
            None => after,
        };
        let wait = match (self.downtime_ns, self.has_lasted) {
            (0, _) => "Clients did not wait".into(),
            (ns, true) => format!("Clients waited at least {}", time_text(ns as f64)),
            (ns, false) => format!("Clients waited {}", time_text(ns as f64)),
        };
        let lost = match self.lost_writes {
            None => String::new(),
            Some(0) => ", and no write was lost".into(),
            Some(1) => ", and 1 acknowledged write was lost".into(),
            Some(count) => format!(", and {} acknowledged writes were lost", thousands(count as f64)),
        };
        format!("At {began}{}, {}. {wait}{lost}.", self.at.suffix(), self.event)
    }
}

fn disturbances(line: &Json, result: &PointRecord, at: &Place) -> Vec<Disturbance> {
    let window_began_at = line["system"]["began_at"].as_str().and_then(|text| humantime::parse_rfc3339(text).ok());
    let beginning = |after_ns: i64, event: &str| {
        let began_at = window_began_at.map(|at| at + Duration::from_nanos(after_ns.max(0).unsigned_abs()));
        Disturbance {
            at: at.clone(),
            began_at: began_at.map(|at| humantime::format_rfc3339_millis(at).to_string()),
            began_after_ns: after_ns.max(0),
            event: event.into(),
            downtime_ns: 0,
            has_lasted: false,
            lost_writes: None,
        }
    };
    let of_fault = |(fault, effect): (&FaultLine, &Effect)| Disturbance {
        downtime_ns: fault.gap_ns.unwrap_or(0),
        has_lasted: effect.has_lasted(),
        lost_writes: fault.lost,
        ..beginning(fault.at_ns.unwrap_or(0), &effect.subject)
    };
    let mut all: Vec<Disturbance> = result.faults.iter().zip(&result.effects).map(of_fault).collect();
    // Results count a loss after all faults for the last one. Behind a load balancer, it may come from a failover that nobody saw.
    let check = &line["system"]["check"];
    let of_earlier_faults: u64 = all.iter().rev().skip(1).filter_map(|each| each.lost_writes).sum();
    let explained_until_ns =
        all.last().map(|last| last.began_after_ns + last.downtime_ns.cast_signed() + MAX_LOSS_DELAY_NS);
    if let Some(first_ns) = check["lost"][of_earlier_faults as usize]["at_ns"].as_i64()
        && explained_until_ns.is_none_or(|until_ns| first_ns > until_ns)
    {
        let lost_writes = all.last_mut().map_or(check["lost_writes"].as_u64(), |last| last.lost_writes.replace(0));
        all.push(Disturbance {
            lost_writes,
            ..beginning(first_ns, "writes began to be lost, without any other sign of a fault")
        });
    }
    all
}

/// The longest time from the end of a fault's downtime to the first write that it loses.
const MAX_LOSS_DELAY_NS: i64 = 2_000_000_000;
/// The place of `19:23:27.4` in `2027-01-04T19:23:27.412Z`.
const TIME_OF_DAY: std::ops::Range<usize> = 11..21;
/// The most disturbances that a terminal lists.
const MAX_LISTED: usize = 20;
