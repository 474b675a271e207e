//! Checks of the faults of a system, which the run can only signal, and whose packets it can touch.

use super::setting::{FROM, KIND, Setting, TARGET, TO, Wrong};
use crate::fault_kinds::{OnSystems, Target};
use crate::spec::keys::key::Key;
use crate::spec::keys::{EMULATION, MOVER, PROTOCOL};
use crate::spec::parsing::error::Complaint;
use crate::spec::settings::names::{Emulation, Mover, Placement};

pub(super) fn at_point(setting: &Setting<'_>) -> Option<Wrong> {
    let (kind, point) = (setting.name(), setting.point);
    let system = Some(point.cluster.protocol).filter(|protocol| protocol.is_system())?;
    if let Some(key) = [&TARGET, &FROM, &TO].into_iter().find(|key| names_unknown_role(setting, key)) {
        let wrong = format!("{key} names a role, which {PROTOCOL} \"{system}\" does not tell");
        return Some((
            key,
            Complaint::new(wrong).help("name a member by its id, or add `http.status` to the description"),
        ));
    }
    let is_on_hosts = point.cluster.placement == Placement::Hosts;
    let (wrong, help) = match kind.info().on_systems {
        _ if point.is_attached() => (
            format!("`{system}.endpoints`: no fault is injected into a running cluster"),
            "leave out the faults, or the endpoints so that the run starts members".to_owned(),
        ),
        OnSystems::ByPackets if is_on_hosts && !kind.info().is_partition() => (
            format!("{PROTOCOL} \"{system}\" on hosts, whose links can only be cut"),
            "leave out the fault, or --hosts".to_owned(),
        ),
        OnSystems::ByPackets if is_on_hosts && point.has_driver() && setting.first().cuts_off_clients() => (
            format!("the drivers of {system} on hosts, which cannot be cut off"),
            format!("cut only links between members, with {KIND} \"cut\" and {TO} \"replicas\""),
        ),
        OnSystems::ByPackets if !is_on_hosts && !point.moves_packets() => (
            format!("{PROTOCOL} \"{system}\", over links whose packets the run cannot touch"),
            format!("as root, set {EMULATION} to \"{}\", with {MOVER} \"{}\"", Emulation::Packets, Mover::Tun),
        ),
        OnSystems::Unsupported => (
            format!("{PROTOCOL} \"{system}\", which is another program"),
            "its members can be stopped, killed, paused and restarted, their disks slowed down, and their links cut or slowed down".to_owned(),
        ),
        _ => return None,
    };
    Some((&KIND, Complaint::new(format!("{KIND} \"{kind}\" with {wrong}")).help(help)))
}

/// Returns whether a key of a fault names the leader or a follower of a system without a status.
fn names_unknown_role(setting: &Setting<'_>, key: &Key) -> bool {
    let has_target = setting.name().info().takes_target();
    setting.point.described().is_some_and(|facts| !facts.has_status)
        && (has_target || key.name != TARGET.name)
        && matches!(setting.nodes(key), Target::Leader | Target::Follower)
}
