//! The way in which `sim` checks each protocol, by that protocol's name.

use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use quorumbench_config::spec::ProtocolName;

use super::cli::SimArgs;
use super::families::{consensus, swim, tendermint};
use super::simulator::Simulator;

/// The way in which `sim` checks a protocol.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Checker {
    /// Worlds with clients, whose commands the protocol orders.
    Log(Simulator),
    /// A command of the family, which gets the first seed and the number of seeds.
    Own(fn(&SimArgs, u64, u64) -> ExitCode),
}

/// Adds the simulator of a program's protocol.
pub fn add(name: &'static str, simulator: Simulator) {
    ADDED.lock().unwrap_or_else(PoisonError::into_inner).push((name, Checker::Log(simulator)));
}

/// Returns `None` for a protocol that `sim` cannot check, and for a library that is not in this build.
pub(crate) fn checker(protocol: ProtocolName) -> Option<Checker> {
    let added = ADDED.lock().unwrap_or_else(PoisonError::into_inner);
    BUILT_IN.iter().chain(added.iter()).find(|(name, _)| *name == protocol.name()).map(|&(_, checker)| checker)
}

/// Returns the simulator of a protocol that has a log.
pub fn simulator(protocol: ProtocolName) -> Option<Simulator> {
    if let Some(Checker::Log(simulator)) = checker(protocol) { Some(simulator) } else { None }
}

static BUILT_IN: &[(&str, Checker)] = &[
    ("raft", Checker::Log(consensus::RAFT)),
    ("multipaxos", Checker::Log(consensus::MULTIPAXOS)),
    ("zab", Checker::Log(consensus::ZAB)),
    ("paxos", Checker::Log(consensus::PAXOS)),
    #[cfg(feature = "raft-rs")]
    ("raft-rs", Checker::Log(Simulator::opaque::<quorumbench_libraries::RaftRs>())),
    #[cfg(feature = "omnipaxos")]
    ("omnipaxos", Checker::Log(Simulator::opaque::<quorumbench_libraries::OmniPaxos>())),
    #[cfg(feature = "openraft")]
    ("openraft", Checker::Log(Simulator::opaque::<quorumbench_libraries::OpenRaft>())),
    ("tendermint", Checker::Log(tendermint::SIMULATOR)),
    ("swim", Checker::Own(swim::cli::execute)),
];

static ADDED: Mutex<Vec<(&str, Checker)>> = Mutex::new(Vec::new());

#[cfg(test)]
mod tests {
    use super::*;

    /// `sim CONFIG` takes the simulator of each such protocol for granted.
    #[test]
    fn each_protocol_of_this_build_that_reports_a_log_has_a_simulator() {
        for &protocol in ProtocolName::all() {
            let info = protocol.info();
            let has_log = protocol.has_log() && info.reports_log && info.missing().is_none();
            assert_eq!(simulator(protocol).is_some(), has_log, "{protocol}");
        }
    }
}
