//! Notes before a run: all that it may add to a user's own cluster, and the variables that it does not use.

use std::env;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::keys::{FOLLOWERS, RESEND};
use quorumbench_config::spec::settings::routing::Routing;
use quorumbench_config::spec::{Point, Run, Spec, size_text};
use quorumbench_config::text::{bytes_text, joined, thousands};

use super::cluster::removal::keys_text;
use super::etcd;
use crate::adapter::growth::{GUESSED_BYTES, Growth, TotalGrowth, USUAL_OPEN_BYTES};
use crate::info::SystemInfo;

/// Describes the writes of some points, given their growths, as the end of a sentence.
type DescribeWrites = fn(SystemInfo, Run, &[Growth]) -> String;

pub(crate) fn notes(spec: &Spec) -> Vec<String> {
    notes_on(&spec.points(), spec.run(), writes_of_run)
}

/// Returns the notes on a search, from the heaviest run of each of its candidates.
pub(crate) fn search_notes(candidates: &[Spec]) -> Vec<String> {
    let points: Vec<Point> = candidates.iter().flat_map(Spec::points).collect();
    candidates.first().map(|first| notes_on(&points, first.run(), writes_of_search)).unwrap_or_default()
}

fn notes_on(points: &[Point], run: Run, writes: DescribeWrites) -> Vec<String> {
    let mut systems: Vec<&Point> = points.iter().filter(|point| point.is_attached()).collect();
    systems.shared_sort_by_key(|point| point.cluster.protocol);
    let growths = systems.chunk_by(|one, next| one.cluster.protocol == next.cluster.protocol);
    growths
        .filter_map(|points| growth(points, run, writes))
        .chain(unused_variable(points))
        .chain(points.iter().find_map(unused_by_routing))
        .collect()
}

/// Describes the load of all points on one cluster, and its limits.
fn growth(points: &[&Point], run: Run, writes: DescribeWrites) -> Option<String> {
    let first = points[0];
    let (system, info) = (first.cluster.protocol, SystemInfo::of(first.cluster.protocol)?);
    let growths: Vec<Growth> = points.iter().map(|point| Growth::of(point, info, run)).collect();
    let keys = thousands(growths.iter().map(|growth| growth.keys).max()? as f64);
    let is_bounded = growths.iter().all(|growth| growth.total.is_some() || !growth.has_inserts);
    let keys = if is_bounded { format!("up to {keys} keys") } else { "ever more keys".into() };
    let connections = if first.has_driver() {
        "the connections of its driver".into()
    } else {
        format!("{} connections to each member", growths.iter().map(|growth| growth.connections).max()?)
    };
    let writes = if first.lasts_until_stopped() {
        format!("writes{} until you stop the run", revisions(info))
    } else {
        writes(info, run, &growths)
    };
    let whose = if info.keeps_versions { "The run" } else { "A point" };
    let setting = |name| first.settings.count(name).ok().filter(|&bytes| bytes > 0);
    let limit = match setting("max_bytes") {
        Some(bytes) if info.description.is_some() => size_text(bytes),
        Some(bytes) => format!("{}, or sooner at a limit that the cluster reports", size_text(bytes)),
        None if info.usual_quota.is_some() => {
            format!("half of the quota, or at {} if quota or size are unknown", size_text(GUESSED_BYTES))
        }
        None if info.description.is_some() => size_text(GUESSED_BYTES),
        None => format!("{}, or sooner at a limit that the cluster reports", size_text(GUESSED_BYTES)),
    };
    let open = if info.description.is_some() {
        "A member's log and memory may grow by several times that.".into()
    } else if info.keeps_versions {
        let bytes = size_text(setting("max_open_bytes").unwrap_or(USUAL_OPEN_BYTES));
        format!("Open requests take up to {bytes} of a member's memory (`{system}.max_open_bytes`).")
    } else {
        "That limit counts memory, also that of open requests.".into()
    };
    let residue = residue_limits(first, info);
    let root = first.root();
    let removal = info.removal_below(&root).map(|command| format!(" After a crash, `{command}` removes the keys."));
    Some(format!(
        "{system} at {} gets {keys} {}, {connections}, and {writes}. {whose} stops \
         at {limit} (`{system}.max_bytes`). {open}{residue}{}",
        first.endpoints().collect::<Vec<_>>().join(", "),
        keys_text(first, &root),
        removal.unwrap_or_default()
    ))
}

/// Describes the limits on a member's log and on its memory of old versions; empty for a system without them.
fn residue_limits(point: &Point, info: SystemInfo) -> String {
    let Some(log) = info.log else { return String::new() };
    let system = point.cluster.protocol;
    let limits =
        [("max_log_bytes", log.name()), ("max_memory_bytes", "memory")].into_iter().filter_map(|(key, name)| {
            let bytes = size_text(point.settings.count(key).ok()?);
            Some(format!("{bytes} to a member's {name} (`{system}.{key}`)"))
        });
    format!(" The whole run adds at most {}.", joined(&limits.collect::<Vec<_>>(), "and"))
}

fn writes_of_run(info: SystemInfo, run: Run, growths: &[Growth]) -> String {
    let revisions = revisions(info);
    let Some(totals) = totals(growths) else { return format!("as many writes{revisions} as its speed allows") };
    let sum = |part: fn(&TotalGrowth) -> u64| {
        run.repetitions as f64 * totals.iter().map(|total| part(total) as f64).sum::<f64>()
    };
    let (writes, bytes) = (thousands(sum(|total| total.writes)), bytes_text(sum(|total| total.disk_bytes)));
    // The memory of a described system is unknown.
    if info.description.is_some() {
        return format!("about {writes} writes of {bytes} in all");
    }
    let memory_bytes = if info.keeps_versions {
        sum(|total| total.memory_bytes)
    } else {
        totals.iter().map(|total| total.memory_bytes).max().unwrap_or(0) as f64
    };
    format!(
        "about {writes} writes{revisions} of {bytes} in all, which take up to {} of a member's memory",
        bytes_text(memory_bytes)
    )
}

fn writes_of_search(info: SystemInfo, _: Run, growths: &[Growth]) -> String {
    let revisions = revisions(info);
    let Some(totals) = totals(growths) else {
        return format!(
            "as many writes{revisions} as its speed allows, because the search overloads it again and again"
        );
    };
    let most = |part: fn(&TotalGrowth) -> u64| totals.iter().map(part).max().unwrap_or(0) as f64;
    format!(
        "up to {} writes{revisions} of {} in each run of the search, whose results decide the number of runs. Those of one run take \
         up to {} of a member's memory",
        thousands(most(|total| total.writes)),
        bytes_text(most(|total| total.disk_bytes)),
        bytes_text(most(|total| total.memory_bytes))
    )
}

/// Returns the totals of all points; `None` if the cluster's speed decides one.
fn totals(growths: &[Growth]) -> Option<Vec<TotalGrowth>> {
    growths.iter().map(|growth| growth.total).collect()
}

fn revisions(info: SystemInfo) -> &'static str {
    if info.keeps_versions && info.facts.has_versions { ", each a revision," } else { "" }
}

/// Names the settings of the engine's own client that a point has changed, although it routes as the system's client does.
fn unused_by_routing(point: &Point) -> Option<String> {
    if point.routing() == Routing::Leader {
        return None;
    }
    let changed = [&RESEND, &FOLLOWERS]
        .into_iter()
        .filter(|key| point.load.retries || key.name != RESEND.name)
        .filter(|key| point.coordinate(key).is_some_and(|value| Some(value) != key.default_value().as_ref()));
    let keys: Vec<String> = changed.map(ToString::to_string).collect();
    (!keys.is_empty()).then(|| {
        format!(
            "the routing \"{}\" does not use {}; set `{}.routing` to \"leader\" for that",
            point.routing().name(),
            keys.join(" or "),
            point.cluster.protocol
        )
    })
}

fn unused_variable(points: &[Point]) -> Option<String> {
    let starts_etcd =
        points.iter().any(|point| point.cluster.protocol.name() == etcd::INFO.name && !point.is_attached());
    (starts_etcd && env::var_os(etcd::ENDPOINTS).is_some_and(|text| !text.is_empty())).then(|| {
        format!(
            "the run starts members of its own; to measure the cluster in {}, add --set etcd.endpoints=env",
            etcd::ENDPOINTS
        )
    })
}
