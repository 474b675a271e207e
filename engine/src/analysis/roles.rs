//! The role of an axis: a setting that users choose, or a condition that they are given.

use quorumbench_harness::spec::Spec;

/// Returns true for an axis that never wins: the load, the network, the hardware, the size of the cluster, and faults.
pub(super) fn is_condition(axis: &str) -> bool {
    // Faults, the run and the elected leader are no keys.
    let Some(key) = Spec::keys().iter().find(|key| key.coordinate == axis) else { return true };
    let is_in = |table: &[(&str, &[&str])]| {
        table.iter().any(|(section, names)| *section == key.section && names.contains(&key.name))
    };
    if GIVEN_SECTIONS.contains(&key.section) { !is_in(CHOSEN_KEYS) } else { is_in(GIVEN_KEYS) }
}

/// Returns the guarantee that a value gives up, for which it may be faster than the other values of its axis.
pub(super) fn sacrifice(axis: &str, value: &str) -> Option<&'static str> {
    let mut rows = SACRIFICES.iter();
    rows.find(|(own, values, _)| *own == axis && values.contains(&value)).map(|(_, _, text)| *text)
}

/// Sections whose keys are conditions, except for the [`CHOSEN_KEYS`].
const GIVEN_SECTIONS: [&str; 5] = ["load", "network", "cost", "replication", "run"];

const CHOSEN_KEYS: &[(&str, &[&str])] = &[
    ("load", &["on_conflict", "resend", "timeout", "in_flight_limit"]),
    ("network", &["mover", "mtu", "send_buffer", "regions", "nearest"]),
];

/// The conditions of other sections. The failures that a cluster must survive decide its size, and the smallest would always win.
#[rustfmt::skip]
const GIVEN_KEYS: &[(&str, &[&str])] = &[
    ("cluster", &["replicas", "nodes", "copies", "machine", "liar", "proposers"]),
    ("transactions", &["cross", "participants", "accounts", "audits", "rollback", "failing_step", "read_only", "step", "failures"]),
    ("gossip", &["broadcasts", "rounds", "latency", "rumors", "crash", "join", "newcomers", "newcomers_after", "count_digests",
        "trials", "payload", "loss", "signing", "validation"]),
    ("crdt", &["type"]),
    ("database", &["deletions"]),
    ("swim", &["clocks", "crashes", "slow_nodes", "slow_by", "periods_before", "periods_after", "split_nodes", "split_periods",
        "newcomers", "newcomers_after", "trials"]),
    ("chain", &["weight"]),
    ("text", &["trace"]),
    ("etcd", &["watchers", "prefixes"]),
];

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
    fn every_listed_name_is_a_key() {
        for (section, names) in CHOSEN_KEYS.iter().chain(GIVEN_KEYS) {
            for name in *names {
                assert!(Spec::keys().iter().any(|key| key.section == *section && key.name == *name), "{name}");
            }
        }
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
