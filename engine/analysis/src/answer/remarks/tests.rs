//! Made-up results on which the tests of remarks try their rules.

use std::path::Path;

use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::diagnosis::warnings::OVERLOADED;
use quorumbench_harness::results::{CommandCost, POINT_SCHEMA, StoredRun};
use serde_json::{Value as Json, json};

use crate::answer::cells::Layout;
use crate::answer::compliance::Compliance;
use crate::answer::contest::{Choice, Contest};
use crate::limits::Limits;
use crate::places::Scope;
use crate::points::{Group, Point, groups};

/// Returns the line of one simulated second in which every command takes `ms`. The keys of `fields` replace its own.
pub(super) fn line(protocol: &str, ms: f64, fields: Json) -> Json {
    let ns = (ms * 1e6).round() as u64;
    let times =
        json!({"mean": ns, "p50": ns, "p90": ns, "p99": ns, "p99_9": ns, "p99_99": ns, "max": ns, "count": 10_000});
    let mut line = json!({
        "schema": POINT_SCHEMA, "name": "x", "repetition": 0, "world": "virtual", "seed": 1, "axes": {},
        "offered_per_s": 10_000, "completed_per_s": 10_000, "commands": 10_000, "errors": 0, "shed": 0, "late": 0,
        "resent": 0, "window_ns": 1_000_000_000, "response_ns": times, "service_ns": times, "send_lag_ns": times,
        "cost": CommandCost::default(), "floor": null, "warnings": [], "events": [], "core_round_trip_ns": [0, 0],
        "histograms": {"response": "", "service": "", "send_lag": ""},
    });
    let Json::Object(fields) = fields else { panic!("the fields are no object") };
    line.as_object_mut().expect("an object").extend(fields);
    line["axes"]["protocol"] = protocol.into();
    line
}

/// Returns a fault after which an election takes 400 ms.
pub(super) fn fault() -> Json {
    json!({"kind": "kill", "at_ns": 100_000_000, "gap_ns": 400_000_000, "leader_ns": 400_000_000, "unknown": 0, "resent": 0})
}

/// Returns the fields of a line in which this resource lets only half of the load complete.
pub(super) fn overload(resource: &str) -> Json {
    let limit = json!({"resource": resource, "name": resource, "evidence": "", "remedy": ""});
    json!({"completed_per_s": 5000, "warnings": [OVERLOADED], "limit": limit})
}

pub(super) fn groups_of(lines: impl IntoIterator<Item = Json>) -> Vec<Group> {
    groups(&[StoredRun::of_lines(Path::new("x"), json!({}), lines)]).expect("valid lines")
}

/// Applies a rule to the best settings by a metric. The points must differ in a setting, and in no condition.
pub(super) fn on_best<T>(groups: &[Group], metric: &str, slo: Option<&str>, rule: fn(&Choice<'_>) -> T) -> T {
    let limits = slo.map(|slo| Limits::parse(slo).expect("an SLO"));
    let points: Vec<&Point> = groups[0].points.iter().collect();
    let layout = Layout::of(&groups[0], &points, &Question::in_resolved(&Json::Null), String::new());
    let contest = Contest::of(&[layout.cells(Metric::known(metric), limits.as_ref())], 0).expect("several candidates");
    rule(&Choice::of(&contest, &[&contest.outcomes()[0]], Scope::of(&[], &[], &[]), &[]))
}

/// Applies a rule to an SLO that some of the points meet.
pub(super) fn on_slo<T>(groups: &[Group], slo: &str, rule: fn(&Compliance<'_>) -> T) -> T {
    rule(&Compliance { limits: &Limits::parse(slo).expect("an SLO"), groups, is_met: true })
}
