//! Tables of figures with a row for each point: costs of commands, epidemics, and replicas that reconcile.

use super::document::{Cell, Column, Row, Section, Table, Unit};
use super::latency::too_few;
use super::material::{Group, Point};

/// Column: its head, the figure's place in a line (RFC 6901), and its unit.
type Figure = (&'static str, &'static str, Unit);

const COSTS: [Figure; 19] = [
    ("commands/s", "/completed_per_s", Unit::PerSecond),
    ("p50", "/response_ns/p50", Unit::Nanoseconds),
    ("p99", "/response_ns/p99", Unit::Nanoseconds),
    ("p99.9", "/response_ns/p99_9", Unit::Nanoseconds),
    ("given up", "/errors", Unit::Number),
    ("CPU/cmd", "/cost/cpu_ns_per_command", Unit::Nanoseconds),
    ("CPU/cmd, replicas", "/cost/replica_cpu_ns_per_command", Unit::Nanoseconds),
    ("CPU/cmd, clients", "/cost/client_cpu_ns_per_command", Unit::Nanoseconds),
    ("system calls/cmd", "/cost/syscalls_per_command", Unit::Number),
    ("copied/cmd", "/cost/copied_bytes_per_command", Unit::Bytes),
    ("wire/cmd", "/cost/wire_bytes_per_command", Unit::Bytes),
    ("staleness p50", "/staleness_ns/p50", Unit::Nanoseconds),
    ("staleness p99", "/staleness_ns/p99", Unit::Nanoseconds),
    ("staleness max", "/staleness_ns/max", Unit::Nanoseconds),
    ("merged", "/merged_share", Unit::Share),
    ("commands/slot", "/cost/commands_per_slot", Unit::Number),
    ("messages/slot", "/cost/messages_per_slot", Unit::Number),
    ("syncs/s", "/storage/syncs_per_s", Unit::Number),
    ("log write p99", "/storage/write_ns/p99", Unit::Nanoseconds),
];

const TRANSACTIONS: [Figure; 22] = [
    ("answered", "/response_ns/p50", Unit::Nanoseconds),
    ("theory", "/transactions/theory/answered_ns", Unit::Nanoseconds),
    ("settled", "/transactions/settled_ns/p50", Unit::Nanoseconds),
    ("theory", "/transactions/theory/settled_ns", Unit::Nanoseconds),
    ("held", "/transactions/held_ns/p50", Unit::Nanoseconds),
    ("theory", "/transactions/theory/held_ns", Unit::Nanoseconds),
    ("records", "/transactions/per_user/records", Unit::Number),
    ("theory", "/transactions/theory/records", Unit::Number),
    ("awaited", "/transactions/per_user/awaited_records", Unit::Number),
    ("theory", "/transactions/theory/awaited_records", Unit::Number),
    ("messages", "/transactions/per_user/messages", Unit::Number),
    ("theory", "/transactions/theory/messages", Unit::Number),
    ("refused", "/transactions/per_user/refused", Unit::Share),
    ("theory", "/transactions/theory/refused", Unit::Share),
    ("retries", "/transactions/per_user/retries", Unit::Number),
    ("in doubt", "/transactions/in_doubt", Unit::Number),
    ("longest", "/transactions/longest_doubt_ns", Unit::Nanoseconds),
    ("blocked", "/transactions/counts/blocked", Unit::Number),
    ("timeouts", "/transactions/counts/timeouts", Unit::Number),
    ("unsettled", "/transactions/unsettled", Unit::Number),
    ("split", "/transactions/split", Unit::Number),
    ("anomalies", "/transactions/counts/anomalies", Unit::Number),
];

const EPIDEMICS: [Figure; 19] = [
    ("last round", "/epidemic/rounds_last/mean", Unit::Number),
    ("theory", "/epidemic/theory/rounds_last", Unit::Number),
    ("p99", "/epidemic/rounds_last/p99", Unit::Number),
    ("mean round", "/epidemic/rounds_mean/mean", Unit::Number),
    ("left out", "/epidemic/residue/mean", Unit::Share),
    ("theory", "/epidemic/theory/residue", Unit::Share),
    ("updates/node", "/epidemic/traffic/mean", Unit::Number),
    ("digests/node", "/epidemic/digests/mean", Unit::Number),
    ("newcomers told", "/epidemic/newcomers/coverage/mean", Unit::Share),
    ("their wait, rounds", "/epidemic/newcomers/wait/mean", Unit::Number),
    ("others left out", "/epidemic/newcomers/others_residue/mean", Unit::Share),
    ("their mean round", "/epidemic/newcomers/others_rounds_mean/mean", Unit::Number),
    ("redundancy", "/epidemic/redundancy/mean", Unit::Number),
    ("control/node", "/epidemic/control/mean", Unit::Number),
    ("bytes/node", "/epidemic/bytes_per_node/mean", Unit::Bytes),
    ("wire/node", "/real/wire_bytes_per_node/mean", Unit::Bytes),
    ("over the wire", "/real/travelled", Unit::Share),
    ("time", "/epidemic/last_ns", Unit::Nanoseconds),
    ("time, real", "/real/last_ns/mean", Unit::Nanoseconds),
];

const DETECTIONS: [Figure; 11] = [
    ("first detection", "/detection/first_detection/mean", Unit::Number),
    ("theory", "/detection/first_detection_theory", Unit::Number),
    ("declared dead", "/detection/declared_dead/mean", Unit::Number),
    ("all know", "/detection/all_know/mean", Unit::Number),
    ("p99", "/detection/all_know/p99", Unit::Number),
    ("time", "/detection/all_know_ns", Unit::Nanoseconds),
    ("false alarms", "/detection/false_alarms/mean", Unit::Share),
    ("false deaths", "/detection/false_deaths/mean", Unit::Share),
    ("messages", "/detection/messages/mean", Unit::Number),
    ("busiest node", "/detection/busiest/mean", Unit::Number),
    ("bytes", "/detection/bytes/mean", Unit::Bytes),
];

const CONVERGENCES: [Figure; 15] = [
    ("bytes/update", "/convergence/bytes/all/mean", Unit::Bytes),
    ("payload", "/convergence/bytes/payload/mean", Unit::Bytes),
    ("metadata", "/convergence/bytes/metadata/mean", Unit::Bytes),
    ("digest", "/convergence/bytes/digest/mean", Unit::Bytes),
    ("rounds", "/convergence/rounds/mean", Unit::Number),
    ("elements/update", "/convergence/elements/mean", Unit::Number),
    ("messages/update", "/convergence/letters/mean", Unit::Number),
    ("merged/update", "/convergence/merged/mean", Unit::Number),
    ("redundancy", "/convergence/redundancy/mean", Unit::Number),
    ("catch-up rounds", "/convergence/catch_up/rounds/mean", Unit::Number),
    ("catch-up bytes", "/convergence/catch_up/bytes/mean", Unit::Bytes),
    ("join rounds", "/convergence/join/rounds/mean", Unit::Number),
    ("join bytes", "/convergence/join/bytes/mean", Unit::Bytes),
    ("whole", "/convergence/database/whole/mean", Unit::Share),
    ("resurrected", "/convergence/database/resurrected/mean", Unit::Share),
];

pub(super) fn costs(group: &Group) -> Option<Section> {
    let text = "By command answered, clients included unless it says otherwise. `~` marks a percentile that has too few \
                samples behind it.";
    section(group, &COSTS, "costs", "Costs", text)
}

pub(super) fn transactions(group: &Group) -> Option<Section> {
    group.results().find(|result| result.transactions.is_some())?;
    let text =
        "Each command on this page is a transaction. Times are p50; theory is for an idle cluster without retries.";
    section(group, &TRANSACTIONS, "transactions", "Transactions", text)
}

pub(super) fn epidemics(group: &Group) -> Option<Section> {
    let text =
        "Means over the trials, medians over the repetitions; beside them what the literature says, where it says it.";
    let counts_digests = group.points.iter().any(|point| point.median("/epidemic/updates/mean").is_some());
    let figures = EPIDEMICS.map(|figure| match figure {
        ("updates/node", pointer, unit) if counts_digests => ("traffic/node", pointer, unit),
        _ => figure,
    });
    section(group, &figures, "epidemics", "Epidemics", text)
}

pub(super) fn detections(group: &Group) -> Option<Section> {
    let text = "Periods from a crash; false alarms among probes, false deaths among nodes; messages and bytes that a node \
                sends in a period. Means over the trials, medians over the repetitions.";
    section(group, &DETECTIONS, "detection", "Failure detection", text)
}

pub(super) fn convergences(group: &Group) -> Option<Section> {
    let text = "Means over the trials, medians over the repetitions.";
    section(group, &CONVERGENCES, "convergence", "Bytes until replicas agree", text)
}

/// Figures of a fault, with their keys in a result line.
const FAULTS: [Figure; 14] = [
    ("no service", "gap_ns", Unit::Nanoseconds),
    ("new leader", "leader_ns", Unit::Nanoseconds),
    ("throughput back", "throughput_back_ns", Unit::Nanoseconds),
    ("p99 back", "p99_back_ns", Unit::Nanoseconds),
    ("voters up", "voters/up", Unit::Number),
    ("dip, %", "dip_percent", Unit::Number),
    ("took", "change_ns", Unit::Nanoseconds),
    ("caught up", "catch_up_ns", Unit::Nanoseconds),
    ("bytes for that", "catch_up_bytes", Unit::Bytes),
    ("lag, slots", "lag_slots", Unit::Number),
    ("others keep", "others_kept_bytes", Unit::Bytes),
    ("unknown", "unknown", Unit::Number),
    ("resent", "resent", Unit::Number),
    ("lost", "lost", Unit::Number),
];

/// Figures of a side of a split, with their keys in it.
const SIDES: [Figure; 8] = [
    ("replicas", "replicas", Unit::Number),
    ("sent", "sent", Unit::Number),
    ("answered", "answered", Unit::Number),
    ("stale by", "stale_ns", Unit::Nanoseconds),
    ("refused", "refused", Unit::Number),
    ("given up", "errors", Unit::Number),
    ("uncommitted", "uncommitted", Unit::Number),
    ("rolled back", "rolled_back", Unit::Number),
];

/// Returns the tables of the sides of splits, and of faults.
pub(super) fn faults(group: &Group) -> Vec<Table> {
    let sides = [(", small side", "split/small/"), (", large side", "split/large/")];
    let sides = by_fault(group, "Commands on each side of a split", &sides, &SIDES);
    sides.into_iter().chain(by_fault(group, "What came of each fault", &[("", "")], &FAULTS)).collect()
}

/// Returns a table with a row for each point, fault and part that has figures. A part is a name and a place in the fault.
fn by_fault(group: &Group, title: &str, parts: &[(&str, &str)], figures: &[Figure]) -> Option<Table> {
    let mut places: Vec<(&Point, String, String)> = Vec::new();
    for point in &group.points {
        for (index, fault) in point.results.first().iter().flat_map(|result| &result.faults).enumerate() {
            let place = |(name, part): &(&str, &str)| {
                (point, format!("{}{name}", fault.kind), format!("/faults/{index}/{part}"))
            };
            places.extend(parts.iter().map(place));
        }
    }
    let value =
        |(point, _, place): &(&Point, String, String), (_, key, _): &Figure| point.median(&format!("{place}{key}"));
    places.retain(|place| figures.iter().any(|figure| value(place, figure).is_some()));
    let figures: Vec<&Figure> =
        figures.iter().filter(|figure| places.iter().any(|place| value(place, figure).is_some())).collect();
    let rows = places.iter().map(|place @ (point, name, _)| Row {
        names: names(group, point).into_iter().chain([name.clone()]).collect(),
        cells: figures.iter().map(|figure| Cell::of(value(place, figure))).collect(),
        doubts: point.doubts(),
    });
    (!places.is_empty()).then(|| Table {
        title: title.into(),
        note: "Medians over the repetitions in which it happened.".into(),
        names: heads(group).into_iter().chain(["fault".to_owned()]).collect(),
        columns: figures.iter().map(|&&(title, _, unit)| Column { title: title.into(), unit }).collect(),
        rows: rows.collect(),
    })
}

fn section(group: &Group, figures: &[Figure], id: &'static str, title: &'static str, text: &str) -> Option<Section> {
    if group.points.is_empty() {
        return None;
    }
    let has = |(_, pointer, _): &&Figure| group.points.iter().any(|point| !point.each(pointer).is_empty());
    let figures: Vec<&Figure> = figures.iter().filter(has).collect();
    let row = |point: &Point| Row {
        names: names(group, point),
        cells: figures.iter().map(|figure| cell(point, figure)).collect(),
        doubts: point.doubts(),
    };
    let table = Table {
        names: heads(group),
        columns: figures.iter().map(|&&(title, _, unit)| Column { title: title.into(), unit }).collect(),
        rows: group.points.iter().map(row).collect(),
        ..Table::default()
    };
    Some(Section { tables: vec![table], ..Section::new(id, title, &[text]) })
}

fn cell(point: &Point, &(title, pointer, _): &Figure) -> Cell {
    let grey = pointer.starts_with("/response_ns/") && too_few(point, title).is_some();
    Cell { grey, ..Cell::of(point.median(pointer)) }
}

/// Returns the heads of the columns that name a row: the axes that vary.
pub(super) fn heads(group: &Group) -> Vec<String> {
    if group.axes.is_empty() { vec!["point".into()] } else { group.axes.iter().map(|axis| axis.name.clone()).collect() }
}

/// Returns a point's coordinates on the axes that vary.
pub(super) fn names(group: &Group, point: &Point) -> Vec<String> {
    if group.axes.is_empty() {
        return vec!["the only one".into()];
    }
    group.axes.iter().map(|axis| point.axis(&axis.name).to_owned()).collect()
}
