//! Gossip and failure detection: trials among many equal nodes, without clients.
//!
//! **This crate is internal, and any release may change it.** Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `trials` | what both share: hosts on real transports, links, limits |
//! | `gossip` | epidemics and streams of updates |
//! | `swim` | SWIM |

pub mod gossip;
pub mod swim;
pub(crate) mod trials;

use quorumbench_machines::process::child::ChildError;

/// Runs the host of trials that the run at the other end of standard input assigns.
pub fn host_of_trials() -> Result<(), ChildError> {
    trials::hosts::child(|point| if point.cluster.protocol.is_gossip() { gossip::SERVE_HOST } else { swim::SERVE_HOST })
}

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    quorumbench_harness::family::install([
        &quorumbench_harness::families::consensus::FAMILY,
        &gossip::FAMILY,
        &swim::FAMILY,
    ]);
}
