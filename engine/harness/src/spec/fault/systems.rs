//! Checks of the faults of a system, which the run can only signal, and whose packets it can touch.

use super::setting::{KIND, Setting, Wrong};
use crate::spec::error::Complaint;
use crate::spec::fault_kinds::FaultName;
use crate::spec::keys::{EMULATION, MOVER, PROTOCOL};
use crate::spec::names::{Emulation, Mover};

pub(super) fn at_point(setting: &Setting<'_>) -> Option<Wrong> {
    let (kind, point) = (setting.name(), setting.point);
    let system = Some(point.cluster.protocol).filter(|protocol| protocol.is_system())?;
    let (wrong, help) = match kind {
        _ if point.is_attached() => (
            format!("`{system}.endpoints`: no fault is injected into a running cluster"),
            "leave out the faults, or the endpoints so that the run starts members".to_owned(),
        ),
        FaultName::Partition | FaultName::Cut | FaultName::Split | FaultName::SlowLink | FaultName::Loss
            if !point.moves_packets() =>
        {
            (
                format!("{PROTOCOL} \"{system}\", over links whose packets the run cannot touch"),
                format!("as root, set {EMULATION} to \"{}\", with {MOVER} \"{}\"", Emulation::Packets, Mover::Tun),
            )
        }
        FaultName::Slow | FaultName::SlowDisk | FaultName::Add | FaultName::Remove | FaultName::Replace => (
            format!("{PROTOCOL} \"{system}\", which is another program"),
            "its members can be killed, paused and restarted, and their links cut or slowed down".to_owned(),
        ),
        _ => return None,
    };
    Some((&KIND, Complaint::new(format!("{KIND} \"{kind}\" with {wrong}")).help(help)))
}
