//! Notes before a run: all that it may add to a user's own cluster, and the variables that it does not use.

use std::env;

use super::etcd;
use crate::sorting::SharedSort;
use crate::spec::{OperationKind, Point, Spec, size_text};
use crate::systems::growth::{GUESSED_BYTES, Growth};
use crate::text::{bytes_text, thousands};

pub(super) fn notes(spec: &Spec) -> Vec<String> {
    let points = spec.points();
    let mut systems: Vec<&Point> = points.iter().filter(|point| point.is_attached()).collect();
    systems.shared_sort_by_key(|point| point.cluster.protocol);
    let growths = systems.chunk_by(|one, next| one.cluster.protocol == next.cluster.protocol);
    growths.filter_map(|points| growth(spec, points)).chain(unused_variable(&points)).collect()
}

/// Describes the load of all points on one cluster, and its limit.
fn growth(spec: &Spec, points: &[&Point]) -> Option<String> {
    let (first, run) = (points[0], spec.run());
    let (system, card) = (first.cluster.protocol, first.cluster.protocol.card().system?);
    let growths: Vec<Growth> = points.iter().map(|point| Growth::of(point, card, run)).collect();
    let keys = thousands(growths.iter().map(|growth| growth.keys).max()? as f64);
    let has_inserts =
        |(point, growth): (&&Point, &Growth)| growth.load.is_none() && point.shares().of(OperationKind::Insert) > 0.0;
    let inserted = if points.iter().zip(&growths).any(has_inserts) { " and all that it inserts" } else { "" };
    let connections = growths.iter().map(|growth| growth.connections).max()?;
    let of_point = |growth: &Growth| {
        let (writes, bytes) = growth.load?;
        Some([growth.first_writes as f64 + writes as f64, growth.first_bytes as f64 + bytes as f64])
    };
    let all: Option<Vec<[f64; 2]>> = growths.iter().map(of_point).collect();
    let total = |all: &[[f64; 2]], at: usize| run.repetitions as f64 * all.iter().map(|each| each[at]).sum::<f64>();
    let revisions = if card.keeps_versions && card.has_versions { ", each a revision," } else { "" };
    let writes = all.map_or_else(
        || format!("as many writes{revisions} as its speed allows"),
        |all| format!("about {} writes{revisions} of {} in all", thousands(total(&all, 0)), bytes_text(total(&all, 1))),
    );
    let whose = if card.keeps_versions { "The run" } else { "A point" };
    let limit = match first.settings.count("max_bytes").ok().filter(|&bytes| bytes > 0) {
        Some(bytes) => format!("{}, or sooner at a limit that the cluster tells", size_text(bytes)),
        None if card.usual_quota.is_some() => {
            format!("half of the quota, or at {} if quota or size are unknown", size_text(GUESSED_BYTES))
        }
        None => format!("{}, or sooner at a limit that the cluster tells", size_text(GUESSED_BYTES)),
    };
    let root = first.root();
    let removal = card.removal_below(&root).map(|command| format!(" After a crash, `{command}` removes the keys."));
    Some(format!(
        "{system} at {} gets up to {keys} keys{inserted} below {root}, {connections} connections to each member, and {writes}. {whose} stops \
         at {limit} (`{system}.max_bytes`).{}",
        first.endpoints().collect::<Vec<_>>().join(", "),
        removal.unwrap_or_default()
    ))
}

fn unused_variable(points: &[Point]) -> Option<String> {
    let starts_etcd =
        points.iter().any(|point| point.cluster.protocol.name() == etcd::CARD.name && !point.is_attached());
    (starts_etcd && env::var_os(etcd::ENDPOINTS).is_some_and(|text| !text.is_empty())).then(|| {
        format!(
            "the run starts members of its own; to measure the cluster in {}, add --set etcd.endpoints=env",
            etcd::ENDPOINTS
        )
    })
}
