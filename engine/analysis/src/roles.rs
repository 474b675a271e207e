//! The role of an axis: a setting that users choose, or a condition that they are given.

use quorumbench_config::spec::Spec;

/// Returns true for an axis that never wins: the load, the network, the hardware, the size of the cluster, and faults.
///
/// Each key states its role with `given` or `chosen`, or has that of its section. For example, `load.resend` and
/// `network.send_buffer` are settings although their sections hold conditions. `replicas`, `learners`, `nodes` and
/// `copies` are conditions, because they follow from the failures that the cluster must survive.
pub(super) fn is_condition(axis: &str) -> bool {
    // Faults, the run and the elected leader are no keys.
    Spec::keys().iter().find(|key| key.coordinate == axis).is_none_or(|key| key.is_given())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_loss_size_and_faults_are_given() {
        assert!(["rate", "loss", "nodes", "replicas", "keys", "fault_target"].into_iter().all(is_condition));
        assert!(!["protocol", "commands", "election_timeout", "fanout", "resend"].into_iter().any(is_condition));
    }
}
