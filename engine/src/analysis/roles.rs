//! The role of an axis: a setting that users choose, or a condition that they are given.

use quorumbench_harness::spec::Spec;

use super::points::Point;

/// Returns true for an axis that never wins: the load, the network, the hardware, the size of the cluster, and faults.
pub(super) fn is_condition(axis: &str) -> bool {
    // Faults, the run and the elected leader are no keys.
    Spec::keys().iter().find(|key| key.coordinate == axis).is_none_or(|key| key.is_given())
}

/// Returns the guarantee that a point's value on an axis gives up, for which it may be better than the other values.
pub(super) fn sacrifice(axis: &str, point: &Point) -> Option<&'static str> {
    let value = point.axis(axis);
    let mut rows = SACRIFICES.iter();
    let listed = rows.find(|(own, values, _)| *own == axis && values.contains(&value)).map(|(_, _, text)| *text);
    listed.or_else(|| sacrifice_of_quorum(axis, value.parse().ok()?, point.axis("replicas").parse().ok()?))
}

fn sacrifice_of_quorum(axis: &str, size: usize, replicas: usize) -> Option<&'static str> {
    match axis {
        "write" | "phase2" if size == replicas => Some("one failed replica stops writes"),
        "write" | "phase2" if 2 * size <= replicas => Some("a write is acknowledged before a majority has it"),
        "read" if size == replicas => Some("one failed replica stops reads"),
        "phase1" if size == replicas => Some("a failed leader cannot be replaced"),
        _ => None,
    }
}

#[rustfmt::skip]
const SACRIFICES: &[(&str, &[&str], &str)] = &[
    ("mode", &["stale"], "reads may be stale"),
    ("mode", &["lease"], "reads are linearizable only while clocks run at the same speed"),
    ("durability", &["none"], "a crash loses data"),
    ("durability", &["page-cache"], "a power cut loses data"),
    ("scheme", &["tcc", "saga", "outbox", "half-message", "notify"], "transactions are not isolated"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_give_up_a_guarantee() {
        for (axis, ..) in SACRIFICES {
            assert!(!is_condition(axis), "{axis}");
        }
    }

    #[test]
    fn load_loss_size_and_faults_are_given() {
        assert!(["rate", "loss", "nodes", "replicas", "keys", "fault_target"].into_iter().all(is_condition));
        assert!(!["protocol", "commands", "election_timeout", "fanout", "resend"].into_iter().any(is_condition));
    }
}
