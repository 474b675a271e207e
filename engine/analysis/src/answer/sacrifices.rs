//! The guarantees that a setting gives up, for which it may be better than the others.

use quorumbench_config::spec::ProtocolName;
use quorumbench_config::spec::metrics::Metric;

use super::problems;
use crate::lists::grouped;
use crate::points::{Point, amount};

/// Returns the guarantee that a point's value on an axis gives up.
pub(super) fn sacrifice(axis: &str, point: &Point) -> Option<&'static str> {
    let value = point.axis(axis);
    let mut rows = SACRIFICES.iter();
    let listed = rows.find(|(own, values, _)| *own == axis && values.contains(&value)).map(|(_, _, text)| *text);
    listed.or_else(|| match axis {
        "protocol" => ProtocolName::named(value)?.merges().then_some("replicas agree only eventually"),
        "election_timeout" => {
            problems::has(point, "timeout_too_short").then_some("a stall can depose a healthy leader")
        }
        "client_timeout" => may_time_out(point).then_some("commands can time out during an election"),
        "resend" => (amount(value)? < point.value(Metric::known("p50"))?)
            .then_some("clients resend before a response can arrive"),
        "style" | "fanout" | "view_size" => {
            let residue = point.value(Metric::known("stream-residue"))?;
            RESIDUES.iter().find(|&&(share, _)| residue > share).map(|&(_, text)| text)
        }
        "regions" => needs_one_region(point)?.then_some("the loss of one region can stop the cluster"),
        _ => sacrifice_of_quorum(axis, point),
    })
}

/// Returns whether the longest election that another seed could draw outlasts `load.timeout`.
pub(super) fn may_time_out(point: &Point) -> bool {
    let downtime = Metric::known("no-service");
    let longest = point.value(downtime).map(|value| point.range_over_seeds(downtime, value)[1]);
    amount(point.axis("client_timeout"))
        .zip(longest)
        .is_some_and(|(timeout, longest)| (1.0..longest).contains(&timeout))
}

/// Returns a consequence, and the graver ones of its axis, which are no way to avoid it.
pub(super) fn with_graver(consequence: &'static str) -> Vec<&'static str> {
    if let Some(index) = RESIDUES.iter().position(|row| row.1 == consequence) {
        return RESIDUES[..=index].iter().map(|row| row.1).collect();
    }
    let Some(index) = SACRIFICES.iter().position(|row| row.2 == consequence) else { return vec![consequence] };
    SACRIFICES[..=index].iter().filter(|row| row.0 == SACRIFICES[index].0).map(|row| row.2).collect()
}

/// Returns true if the voters outside some region are no majority. Replicas take the listed regions in turn, and learners are the last.
fn needs_one_region(point: &Point) -> Option<bool> {
    let voters =
        point.axis("replicas").parse::<usize>().ok()?.checked_sub(point.axis("observers").parse().unwrap_or(0))?;
    let regions = grouped(point.axis("regions").split('+').cycle().take(voters), |&region| region);
    Some(regions.iter().any(|(_, own)| 2 * own.len() >= voters))
}

fn sacrifice_of_quorum(axis: &str, point: &Point) -> Option<&'static str> {
    let (size, replicas): (usize, usize) = (point.axis(axis).parse().ok()?, point.axis("replicas").parse().ok()?);
    match axis {
        "read" | "write" if point.has_disjoint_quorums() => {
            Some("reads may be stale wherever read + write does not exceed the replicas")
        }
        "write" | "phase2" if size == replicas => Some("one failed replica stops writes"),
        "write" | "phase2" if 2 * size <= replicas => Some("a write is acknowledged before a majority has it"),
        "write" | "phase2" if size > replicas / 2 + 1 => Some("writes need more than a majority of the replicas"),
        "read" if size == replicas => Some("one failed replica stops reads"),
        "phase1" if size == replicas => Some("a failed leader cannot be replaced"),
        _ => None,
    }
}

/// Each axis, its values and their consequence, the gravest first.
#[rustfmt::skip]
const SACRIFICES: &[(&str, &[&str], &str)] = &[
    ("mode", &["stale"], "reads may be stale"),
    ("mode", &["lease"], "reads are linearizable only while clocks run at the same speed"),
    ("durability", &["none"], "a crash loses data"),
    ("durability", &["page-cache"], "a power cut loses data"),
    ("scheme", &["tcc", "saga", "outbox", "half-message", "notify"], "transactions are not isolated"),
];

const RESIDUES: [(f64, &str); 2] =
    [(0.05, "updates miss more than 5 % of the nodes"), (0.005, "updates miss 0.5 to 5 % of the nodes")];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roles::is_condition;

    #[test]
    fn only_settings_give_up_a_guarantee() {
        for (axis, ..) in SACRIFICES {
            assert!(!is_condition(axis), "{axis}");
        }
    }
}
