//! The choice among the three ways to simulate trials.

use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::{Point, TransportName};
use quorumbench_harness::cluster::DriveError;
use quorumbench_machines::host::cores;

use super::broadcast::Broadcast;
use super::conflicts::links::uses_links;
use super::population::{self, Summary, TrialProgress};
use super::settings::Gossip;
use super::{epidemic, hosts};

/// Runs the trials of a point without a real transport, on all cores.
pub(super) fn simulate(
    point: &Point,
    gossip: &Gossip,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Result<Summary, DriveError> {
    let nodes = point.cluster.nodes;
    if point.cluster.transport == TransportName::Population {
        population::summary(nodes, gossip, seed, cores(), interrupted, progress).ok_or(DriveError::Interrupted)
    } else if uses_links(point) || Broadcast::of(point).is_some() {
        hosts::in_virtual_time(point, gossip, seed, cores(), interrupted, progress)
    } else {
        epidemic::summary(nodes, gossip, seed, cores(), interrupted, progress).ok_or(DriveError::Interrupted)
    }
}
