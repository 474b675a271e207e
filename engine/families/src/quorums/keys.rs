//! The keys that `nwr` has in `[quorum]`, and their combinations that are refused.

use quorumbench_config::spec::checks::conflict::{Conflict, excluded};
use quorumbench_config::spec::keys::condition::Allows::Name;
use quorumbench_config::spec::keys::condition::{Condition, when};
use quorumbench_config::spec::keys::conditions::WITH_KV;
use quorumbench_config::spec::keys::key::{Key, axis, table};
use quorumbench_config::spec::keys::{MODE, PROTOCOL, REPLICAS};
use quorumbench_config::spec::{Kind, MachineName, Point};
use quorumbench_protocols::PeerSet;
use quorumbench_protocols::nwr::{Confirm, NwrRules};
use quorumbench_protocols::quorum::majority;

use super::NAME;

table! {
    Key::of_family;
    "quorum" {
        /// replicas that must have a write before it is answered, its coordinator included
        WRITE = axis("write", Kind::Quorum { max: 63 }, "majority").when(&PROTOCOL, Name(NAME));
        /// replicas whose versions a read merges, its coordinator included
        READ = axis("read", Kind::Quorum { max: 63 }, "majority").only(WITH_READS);
        /// the way in which reads become linearizable; write and read must together exceed the number of replicas
        CONFIRM = axis("confirm", Kind::Choice(Confirm::CHOICES), "none").only(WITH_READS);
    }
}

const WITH_READS: Condition = when(&PROTOCOL, Name(NAME)).within(&WITH_KV);

/// Returns the rules of a point; `None` if it has another protocol.
pub(super) fn rules(point: &Point) -> Option<NwrRules> {
    let size = |key| point.get::<Option<usize>>(key).unwrap_or(majority(point.cluster.replicas));
    // A machine without reads needs no replica for them.
    let read = if point.cluster.machine == MachineName::Kv { size(&READ) } else { 1 };
    (point.cluster.protocol.name() == NAME).then(|| NwrRules::new(size(&WRITE), read, point.get(&CONFIRM)))
}

/// Returns whether these replicas can answer all commands of the load.
pub(super) fn is_quorum(point: &Point, replicas: PeerSet) -> bool {
    let has_reads = point.read_share() > 0.0;
    rules(point).is_some_and(|rules| replicas.len() >= rules.write.max(if has_reads { rules.read } else { 1 }))
}

pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let NwrRules { write, read, confirm, .. } = rules(point)?;
    let replicas = point.cluster.replicas;
    if let Some((key, size)) = [(&WRITE, write), (&READ, read)].into_iter().find(|&(_, size)| size > replicas) {
        let message = format!("{key} {size} is more than {REPLICAS} {replicas}");
        return Some(Conflict { keys: [key, &REPLICAS], message, help: format!("it can be at most {replicas}") });
    }
    if confirm != Confirm::None && write + read <= replicas {
        return Some(Conflict {
            keys: [&CONFIRM, &WRITE],
            message: format!(
                "{CONFIRM} \"{confirm}\" with {WRITE} {write} and {READ} {read} of {replicas} replicas: the quorums \
                 do not overlap, so a read can still miss a completed write"
            ),
            help: format!("together they must be at least {}", replicas + 1),
        });
    }
    excluded(point, &[&MODE], &PROTOCOL, &format!("{PROTOCOL} \"{NAME}\", which reads by {READ}"))
}
