//! Checks of faults that hit a client, or a cluster whose consensus groups are on different replicas.

use super::setting::{CLIENT, FOR, KIND, Setting, TARGET, TO, Wrong};
use crate::fault_kinds::{FaultKind, Target};
use crate::spec::keys;
use crate::spec::parsing::error::Complaint;
use crate::spec::settings::names::MachineName;
use crate::spec::settings::point::Point;

/// Checks a fault of a client. None of the rules for replicas applies to it.
pub(super) fn of_client(setting: &Setting<'_>, point: &Point) -> Option<Wrong> {
    let fault = setting.first();
    let (wrong, help) = if !point.has_transactions() {
        let help = format!("set {} to \"{}\"", &keys::MACHINE, MachineName::Bank);
        ("without transactions: no other node depends on it".into(), help)
    } else if !fault.kind.info().hits_clients {
        (format!("with {} \"{}\"", &KIND, setting.name()), "it can be \"kill\", \"restart\" or \"pause\"".into())
    } else if fault.kind == FaultKind::Kill && !fault.returns() && point.load.clients == 1 {
        let help = format!("set {} to at least 2, or set {}", &keys::CLIENTS, &FOR);
        ("kills the only client: no other would complete its transactions".into(), help)
    } else {
        return None;
    };
    Some((&TARGET, Complaint::new(format!("{} \"{CLIENT}\" {wrong}", &TARGET)).help(help)))
}

/// Refuses faults that need the same voters in all groups, or a follower that group 0 lacks.
pub(super) fn of_replica(setting: &Setting<'_>, point: &Point) -> Option<Wrong> {
    let fault = setting.first();
    let (wrong, help) = if matches!(fault.kind, FaultKind::Reconfigure { .. }) {
        ("each group has voters of its own", "leave one of them out")
    } else if point.copies() == 1
        && ([fault.target, setting.nodes(&TO)].contains(&Target::Follower) || fault.kind == FaultKind::Transfer)
    {
        ("a group has no follower", "raise the copies to at least 2")
    } else {
        return None;
    };
    let message = format!("{} \"{}\" with {} {}: {wrong}", &KIND, setting.name(), &keys::COPIES, point.copies());
    point.is_sharded().then(|| (&KIND, Complaint::new(message).help(help)))
}
