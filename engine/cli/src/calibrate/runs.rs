//! The closed loops of a calibration, and the work that their replicas did.

use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::{Arrival, Point, Spec, SpecError};
use quorumbench_harness::cluster::{self, DriveError, Extras, NodeRole};

use super::fit::Sample;

/// The settings in which the loops differ.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) replicas: usize,
    pub(super) commands: usize,
    pub(super) payload: usize,
    /// Batches in flight.
    pub(super) batches: usize,
}

/// The loops that costs are fitted to. A leader sends to several peers in a turn and a follower to one, which tells the cost
/// of a send from that of a turn.
pub(super) const FITTED: [Shape; 12] = [
    shape(3, 1, 16, 1),
    shape(3, 1, 16, 256),
    shape(3, 64, 16, 16),
    shape(3, 64, 1024, 1),
    shape(5, 1, 1024, 32),
    shape(5, 64, 16, 64),
    shape(5, 16, 1024, 16),
    shape(7, 1, 16, 4),
    shape(7, 1, 16, 64),
    shape(7, 1, 1024, 256),
    shape(7, 64, 16, 4),
    shape(7, 64, 1024, 4),
];

/// The loops that the costs must predict. Each has a size and a load that no fitted one has.
pub(super) const HELD_OUT: [Shape; 3] = [shape(9, 1, 128, 8), shape(9, 1, 128, 128), shape(9, 16, 512, 32)];

pub(super) const REPETITIONS: usize = 9;

const fn shape(replicas: usize, commands: usize, payload: usize, batches: usize) -> Shape {
    Shape { replicas, commands, payload, batches }
}

impl Shape {
    /// Returns the config of this loop with the user's overrides.
    pub(super) fn spec(self, overrides: &[String]) -> Result<Spec, SpecError> {
        let Self { replicas, commands, payload, batches } = self;
        let text = format!(
            "name = 'calibrate'\n\
             cluster = {{ replicas = {replicas} }}\n\
             batch = {{ commands = {commands} }}\n\
             load = {{ arrival = 'closed', payload = '{payload}B', outstanding = {} }}\n\
             run = {{ warmup = '50ms', duration = '150ms', repetitions = {REPETITIONS} }}",
            commands * batches
        );
        Spec::parse(&text, "calibrate", overrides)
    }

    /// Returns whether a point has this shape, so that no override has changed it.
    pub(super) fn is_that_of(self, point: &Point) -> bool {
        let outstanding = Arrival::Closed { outstanding: self.commands * self.batches };
        (point.cluster.replicas, point.batch.commands, point.load.payload, point.load.arrival)
            == (self.replicas, self.commands, self.payload, outstanding)
    }
}

/// Runs a config's only point once. Returns the work of its leaders, and of its other replicas; `None` for a role without any.
pub(super) fn measure(
    spec: &Spec,
    repetition: usize,
    interrupted: &AtomicBool,
) -> Result<[Option<Sample>; 2], DriveError> {
    let (point, run) = (&spec.points()[0], spec.run());
    let seed = run.seed + repetition as u64;
    let measured = cluster::measure(point, run, seed, &[], Extras::default(), interrupted, &mut |_| ())?;
    let of_role = |leads: bool| {
        let replicas = measured.work.iter().zip(&measured.nodes.each);
        let alike = replicas.filter(|(_, node)| (node.role == NodeRole::Leader) == leads);
        Sample::of(alike.map(|(work, _)| *work))
    };
    Ok([of_role(true), of_role(false)])
}
