//! The steps of a rolling restart, each with what its clients saw.

use std::cmp::Reverse;

use quorumbench_config::fault_kinds::FaultName;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::cluster::{StopOutcome, StopReport};
use quorumbench_harness::results::PointRecord;
use serde::Serialize;
use serde_json::Value as Json;

use crate::lines::{Entry, Line};
use crate::points::Group;

/// The repetition of a single point that had the longest wait.
#[derive(Debug, Serialize)]
pub(super) struct RollingRestart {
    /// The steps that began.
    steps: Vec<Step>,
    /// Null for a phase that the run did not reach.
    p99_before_ns: Option<f64>,
    p99_after_ns: Option<f64>,
    is_upgrade: bool,
    repetitions: usize,
}

#[derive(Debug, Serialize)]
struct Step {
    member: u32,
    was_leader: bool,
    #[serde(flatten)]
    stop: StopReport,
    /// Null if no command was affected.
    longest_wait_ns: Option<u64>,
    errors: u64,
}

impl RollingRestart {
    /// Returns `None` without one, and for several points, which are compared by their metrics.
    pub(super) fn of(group: &Group) -> Option<Self> {
        let [point] = &group.points[..] else { return None };
        let all = point.results.iter().map(steps).zip(&point.lines).filter(|(steps, _)| !steps.is_empty());
        let (steps, line) =
            all.min_by_key(|(steps, _)| Reverse(steps.iter().map(|step| step.longest_wait_ns).max()))?;
        let mut settings = line["system"]["settings"].as_array().into_iter().flatten().filter_map(Json::as_str);
        let has_ended = steps.iter().all(|step| step.stop.back_after_ns.is_some());
        Some(Self {
            steps,
            p99_before_ns: Metric::known("before.p99").of(line),
            p99_after_ns: Metric::known("after.p99").of(line).filter(|_| has_ended),
            is_upgrade: settings.any(|setting| setting.starts_with("upgraded to ")),
            repetitions: point.results.len(),
        })
    }

    pub(super) fn line(&self) -> Line {
        let time = |ns: Option<u64>, otherwise: &str| ns.map_or_else(|| otherwise.into(), |ns| time_text(ns as f64));
        let mut table =
            vec![["step", "exited after", "back after", "longest wait", "errors"].map(String::from).to_vec()];
        let latencies = self.p99_before_ns.zip(self.p99_after_ns);
        let mut notes = Vec::from_iter(latencies.map(|(before, after)| {
            format!("p99 was {} before the first step, and {} after the last", time_text(before), time_text(after))
        }));
        for (number, step) in (1..).zip(&self.steps) {
            let role = if step.was_leader { ", the leader" } else { "" };
            let rollback = if step.stop.is_rollback { ", rolled back" } else { "" };
            table.push(vec![
                format!("{number}. member {}{role}{rollback}", step.member),
                time(step.stop.exited_after_ns, "never"),
                time(step.stop.back_after_ns, "never"),
                time(step.longest_wait_ns, "usual"),
                thousands(step.errors as f64),
            ]);
            notes.extend(match step.stop.outcome {
                Some(StopOutcome::Killed) => Some(format!(
                    "step {number}: killed after the grace period of {}",
                    time_text(step.stop.grace_ns as f64)
                )),
                Some(StopOutcome::CommandFailed) => {
                    Some(format!("step {number}: the command `stop` failed; --keep-logs keeps its output"))
                }
                Some(StopOutcome::Exited) | None => None,
            });
        }
        notes.extend(self.is_upgrade.then(|| {
            "the run cannot see whether the members accepted each change, or whether the new build replicates and syncs"
                .into()
        }));
        notes.extend((self.repetitions > 1).then(|| format!("the worst of {} repetitions", self.repetitions)));
        Line { table, ..Line::new("Steps", notes.iter().map(Entry::main)) }
    }
}

fn steps(result: &PointRecord) -> Vec<Step> {
    let rolling =
        result.faults.iter().zip(&result.effects).filter(|(fault, _)| fault.kind == FaultName::RollingRestart.name());
    let steps = rolling.filter_map(|(fault, effect)| {
        let elections = result.events.iter().filter(|event| event.kind == "leader" && Some(event.at_ns) <= fault.at_ns);
        Some(Step {
            member: fault.target?,
            was_leader: elections.max_by_key(|event| event.at_ns).map(|event| event.node) == fault.target,
            stop: fault.stop?,
            longest_wait_ns: effect.disturbance.as_ref().map(|it| it.longest_wait_ns),
            errors: effect.disturbance.iter().flat_map(|it| &it.errors).map(|kind| kind.count).sum(),
        })
    });
    steps.collect()
}
