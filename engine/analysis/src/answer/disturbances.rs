//! The account of each disturbance in an answer, whether the run injected its fault or only observed it.

use std::cmp::Reverse;
use std::time::Duration;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::{share_text, thousands, time_text};
use quorumbench_harness::cluster::{OBSERVED, StopOutcome};
use quorumbench_harness::diagnosis::doubts::fault_text;
use quorumbench_harness::results::{PointRecord, WORLD};
use quorumbench_node::measure::{self, ErrorCount};
use serde::Serialize;
use serde_json::Value as Json;

use crate::lines::{Entry, Role};
use crate::lists::listed;
use crate::places::Place;
use crate::points::Group;

#[derive(Debug, Default, Serialize)]
pub(super) struct Disturbance {
    at: Place,
    /// Its start, as in RFC 3339; only that of a running cluster has one.
    began_at: Option<String>,
    /// The same, from the start of the measured window.
    began_after_ns: i64,
    event: String,
    downtime_ns: u64,
    /// True if that time was an outage, and no usual gap between two commands.
    is_outage: bool,
    /// The commands that were not served in that time; empty for all.
    downtime_of: String,
    /// True if the downtime lasted until the end of the run.
    has_lasted: bool,
    /// Null if no command was affected, and for the results of older releases.
    commands: Option<measure::Disturbance>,
    /// Absent without a check.
    lost_writes: Option<u64>,
}

/// The repetition in which an injected fault caused the longest downtime or wait.
#[derive(Debug, Serialize)]
pub(super) struct WorstRepetition {
    disturbances: Vec<Disturbance>,
    /// The repetitions of its point, and the number of points.
    repetitions: usize,
    points: usize,
}

impl WorstRepetition {
    pub(super) fn of(group: &Group) -> Option<Self> {
        let longest_wait_ns = |result: &PointRecord| {
            let injected = result.effects.iter().zip(&result.faults).filter(|(_, fault)| fault.kind != OBSERVED);
            injected
                .filter_map(|(effect, fault)| fault.gap_ns.max(Some(effect.disturbance.as_ref()?.longest_wait_ns)))
                .max()
        };
        let all =
            group.points.iter().flat_map(|point| point.lines.iter().zip(&point.results).map(move |it| (point, it)));
        let waits = all.filter_map(|(point, (line, result))| Some((longest_wait_ns(result)?, point, line, result)));
        let (_, point, line, result) = waits.min_by_key(|&(wait_ns, ..)| Reverse(wait_ns))?;
        let mut disturbances = disturbances(line, result, &Place::of(&point.at, &group.axes_but(&[WORLD])));
        disturbances.retain(|it| it.commands.is_some());
        Some(Self { disturbances, repetitions: point.lines.len(), points: group.points.len() })
    }

    /// Returns the accounts. A comparison has them among its details, and a single point only those after the worst one.
    pub(super) fn entries(&self) -> Vec<Entry> {
        let mut disturbances: Vec<&Disturbance> = self.disturbances.iter().collect();
        disturbances.shared_sort_by_key(|it| {
            Reverse(it.commands.as_ref().map(|commands| commands.longest_wait_ns.max(it.downtime_ns)))
        });
        let entry = |(index, disturbance): (usize, &Disturbance)| {
            let role = if index == 0 && self.points == 1 { Role::Main } else { Role::Detail };
            let worst = match (index, self.repetitions * self.points, self.disturbances.len()) {
                (1.., ..) | (_, 1, 1) => String::new(),
                (_, 1, faults) => format!(" This is the worst of {faults} disturbances."),
                _ if self.points > 1 => " This is the worst single repetition.".into(),
                _ => format!(" This is the worst of {} repetitions.", self.repetitions),
            };
            Entry::new(role, disturbance.text() + &worst)
        };
        disturbances.into_iter().take(MAX_LISTED_FAULTS).enumerate().map(entry).collect()
    }
}

impl Disturbance {
    pub(super) fn has_errors(&self) -> bool {
        self.commands.as_ref().is_some_and(|commands| !commands.errors.is_empty())
    }

    pub(super) fn text(&self) -> String {
        let after = format!("{:.2} s into the run", self.began_after_ns as f64 / 1e9);
        let began = match self.began_at.as_ref().and_then(|at| at.get(TIME_OF_DAY)) {
            Some(time) => format!("{time} UTC, {after}"),
            None => after,
        };
        let whom = if self.downtime_of.is_empty() { String::new() } else { format!(" for {}", self.downtime_of) };
        let bound = if self.has_lasted { "at least " } else { "" };
        let downtime = if self.is_outage {
            format!("Downtime was {bound}{}{whom}", time_text(self.downtime_ns as f64))
        } else {
            "There was no downtime".into()
        };
        let lost = match self.lost_writes {
            None => String::new(),
            Some(0) => ", and no write was lost".into(),
            Some(1) => ", and 1 acknowledged write was lost".into(),
            Some(count) => format!(", and {} acknowledged writes were lost", thousands(count as f64)),
        };
        let commands = self.commands.as_ref().map(commands_text).unwrap_or_default();
        format!("At {began}{}, {}. {downtime}{lost}.{commands}", self.at.suffix(), self.event)
    }
}

/// Returns the sentences about the affected commands, each after a space.
fn commands_text(disturbance: &measure::Disturbance) -> String {
    let measure::Disturbance { at_ns, until_ns, commands, affected, longest_wait_ns, failed_commands, .. } =
        *disturbance;
    let [length, longest_wait] = [until_ns - at_ns, longest_wait_ns].map(|ns| time_text(ns as f64));
    let share = share_text(affected as f64 / commands as f64);
    let [affected, commands] = [affected, commands].map(|count| thousands(count as f64));
    let attempts: u64 = disturbance.errors.iter().map(|kind| kind.count).sum();
    let errors = match &disturbance.errors[..] {
        [] => "None had an error".into(),
        kinds => {
            let failed = match failed_commands {
                0 => format!("{} failed, and every command succeeded in the end", counted(attempts, "attempt")),
                _ if failed_commands == attempts => format!("{} failed", counted(failed_commands, "command")),
                _ => format!("{} and {} failed", counted(attempts, "attempt"), counted(failed_commands, "command")),
            };
            format!("{failed}: {}", errors_text(kinds))
        }
    };
    format!(
        " In {length}, it affected {affected} of {commands} commands ({share}), and the longest wait was {longest_wait}. {errors}."
    )
}

fn errors_text(kinds: &[ErrorCount]) -> String {
    if let [only] = kinds {
        return only.text.clone();
    }
    let (named, others) = kinds.split_at(kinds.len().min(MAX_NAMED_ERRORS));
    let text = listed(named, |kind| format!("{} ({}x)", kind.text, thousands(kind.count as f64)), "; ");
    match others.iter().map(|kind| kind.count).sum() {
        0 => text,
        count => format!("{text}; {}", counted(count, "other error")),
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", thousands(count as f64), if count == 1 { "" } else { "s" })
}

/// Returns a disturbance for each fault of a repetition.
pub(super) fn disturbances(line: &Json, result: &PointRecord, at: &Place) -> Vec<Disturbance> {
    let window_began_at = line["system"]["began_at"].as_str().and_then(|text| humantime::parse_rfc3339(text).ok());
    let beginning = |after_ns: i64, event: String| {
        let began_at = window_began_at.map(|at| at + Duration::from_nanos(after_ns.max(0).unsigned_abs()));
        Disturbance {
            at: at.clone(),
            began_at: began_at.map(|at| humantime::format_rfc3339_millis(at).to_string()),
            began_after_ns: after_ns.max(0),
            event,
            ..Disturbance::default()
        }
    };
    let of_fault = |index: usize| {
        let (fault, effect) = (&result.faults[index], result.effects.get(index)?);
        let outage = effect.outage.as_ref().or(effect.cut_off.as_ref());
        let killed = fault.stop.filter(|stop| stop.outcome == Some(StopOutcome::Killed));
        let killed = killed
            .map(|stop| format!(", and was killed after the grace period of {}", time_text(stop.grace_ns as f64)));
        Some(Disturbance {
            downtime_ns: fault.gap_ns.max(outage.map(|outage| outage.length_ns)).unwrap_or(0),
            is_outage: outage.is_some(),
            downtime_of: outage.map(|outage| outage.of.clone()).unwrap_or_default(),
            has_lasted: outage.is_some_and(|outage| outage.lasted) || effect.ended_by_restart,
            commands: effect.disturbance.clone(),
            lost_writes: fault.lost,
            ..beginning(fault.at_ns?, fault_text(result, index) + &killed.unwrap_or_default())
        })
    };
    let mut all: Vec<Disturbance> = (0..result.faults.len()).filter_map(of_fault).collect();
    // Results count a loss after all faults for the last one. Behind a load balancer, it may come from a failover that nobody saw.
    let check = &line["system"]["check"];
    let of_earlier_faults: u64 = all.iter().rev().skip(1).filter_map(|each| each.lost_writes).sum();
    let explained_until_ns =
        all.last().map(|last| last.began_after_ns + last.downtime_ns.cast_signed() + MAX_LOSS_DELAY_NS);
    if let Some(first_ns) = check["lost"][of_earlier_faults as usize]["at_ns"].as_i64()
        && !line["system"]["endpoints"][0].is_null()
        && explained_until_ns.is_none_or(|until_ns| first_ns > until_ns)
    {
        let lost_writes = all.last_mut().map_or(check["lost_writes"].as_u64(), |last| last.lost_writes.replace(0));
        all.push(Disturbance {
            lost_writes,
            ..beginning(first_ns, "writes began to be lost, without any other sign of a fault".into())
        });
    }
    all
}

/// The longest time from the end of a fault's downtime to the first write that it loses.
const MAX_LOSS_DELAY_NS: i64 = 2_000_000_000;
/// The place of `19:23:27.4` in `2027-01-04T19:23:27.412Z`.
const TIME_OF_DAY: std::ops::Range<usize> = 11..21;
const MAX_LISTED_FAULTS: usize = 8;
const MAX_NAMED_ERRORS: usize = 3;
