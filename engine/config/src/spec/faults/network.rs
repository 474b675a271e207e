//! Checks of the faults that hit no replica: those of links, and changes of the load.

use super::setting::{FACTOR, FOR, FROM, KIND, RAMP, Setting, TO, Wrong};
use crate::fault_kinds::{FaultName, Nodes, Target};
use crate::spec::keys::{ARRIVAL, EMULATION, MOVER, TRANSPORT};
use crate::spec::parsing::error::Complaint;
use crate::spec::settings::names::{Emulation, Mover};

pub(super) fn by_itself(setting: &Setting<'_>) -> Option<Wrong> {
    let (kind, has) = (setting.name(), |key| setting.value(key).is_some());
    let is_single = matches!(
        setting.nodes(&FROM),
        Target::Leader | Target::Follower | Target::Id(_) | Target::Several(Nodes::Clients)
    );
    let outlasts = setting.value(&RAMP).zip(setting.first().lasts).is_some_and(|(ramp, lasts)| ramp.duration() > lasts);
    let (key, wrong, help) = match kind {
        FaultName::Cut if !has(&FROM) && !has(&TO) => {
            (&KIND, format!("without {FROM} or {TO}"), "for example `from = \"leader\"` and `to = \"follower\"`")
        }
        FaultName::Cut | FaultName::Loss if is_single && setting.nodes(&FROM) == setting.nodes(&TO) => {
            (&TO, format!("with the same {FROM} and {TO}, which have no link"), "name two ends")
        }
        FaultName::Load if outlasts => (&RAMP, format!("with a {RAMP} that is longer than {FOR}"), "shorten the ramp"),
        FaultName::Slow if setting.factor() < 2.0 || setting.factor().fract() > 0.0 => {
            (&FACTOR, format!("with {FACTOR} {}", setting.factor()), "it must be a whole number from 2 to 1000")
        }
        _ => return None,
    };
    Some((key, Complaint::new(format!("{KIND} \"{kind}\" {wrong}")).help(help)))
}

pub(super) fn at_point(setting: &Setting<'_>) -> Option<Wrong> {
    let (kind, point) = (setting.name(), setting.point);
    let (wrong, help) = match kind {
        FaultName::Loss if !point.is_virtual() && !point.moves_packets() => (
            "over links whose packets the run cannot touch".to_owned(),
            format!(
                "set {TRANSPORT} to \"sim\", or {EMULATION} to \"{}\" and {MOVER} to \"{}\"",
                Emulation::Packets,
                Mover::Tun
            ),
        ),
        FaultName::Cut | FaultName::Loss if is_one_replica(setting) => {
            ("within a region of one replica, which has no link".to_owned(), "name two ends".to_owned())
        }
        FaultName::Load if !point.load.arrival.is_open() && (setting.factor() - 1.0).abs() > 0.0 => {
            ("in a closed loop, which has no rate".to_owned(), format!("set {ARRIVAL} to \"poisson\" or \"constant\""))
        }
        _ => return None,
    };
    Some((&KIND, Complaint::new(format!("{KIND} \"{kind}\" {wrong}")).help(help)))
}

/// Returns whether both ends are the same region, with a single node in it.
fn is_one_replica(setting: &Setting<'_>) -> bool {
    let Target::Several(region @ Nodes::Region(_)) = setting.nodes(&FROM) else { return false };
    setting.nodes(&TO) == Target::Several(region)
        && region.clients(setting.point).is_empty()
        && region.replicas(setting.point).len() == 1
}
