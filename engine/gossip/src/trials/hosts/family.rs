//! A family's part in trials on hosts: the nodes of a host, and the rule by which a trial is over.

use std::fmt::Debug;
use std::time::Duration;

use hdrhistogram::Histogram;
use quorumbench_config::spec::Point;
use quorumbench_protocols::{Frame, Nanos, Transmit};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::message::{Plan, Record};

/// A family whose nodes run on hosts. The conductor has a value of it for each trial, which decides on the trial's end.
pub(crate) trait Hosted: Sized + 'static {
    /// The figures that a host's nodes give for a trial.
    type Observed: Debug + Default + Send + Serialize + DeserializeOwned;
    /// The state of a host's nodes at a checkpoint, as far as the trial's end depends on it.
    type Status: Send + Serialize + DeserializeOwned;
    type Host<'a>: Handler<Self>;

    fn new(point: &Point) -> Self;

    /// Creates the nodes of host `id` for a trial.
    fn host<'a>(id: u32, point: &'a Point, plan: &Plan, clock: &impl Fn() -> Nanos) -> Self::Host<'a>;

    /// Returns the length of a cycle. A host that wakes more than half of it late has stalled.
    fn cycle(point: &Point) -> Duration;

    /// Combines the figures of two hosts.
    fn together(one: &Self::Observed, other: &Self::Observed) -> Self::Observed;

    /// Returns the most bytes of a frame's body, if that may exceed the transport's default.
    fn max_body(point: &Point) -> usize;

    /// Returns the most frames that a host may send to another at once, if that may exceed the transport's default.
    fn queued_frames(_: &Point) -> usize {
        0
    }

    /// Returns the time that each node adds to the preparation of a trial, beyond its creation.
    fn extra_node_ns(_: &Point) -> u64 {
        0
    }

    /// Returns whether the trial was over at the next checkpoint, given each host's status there.
    fn is_over(&mut self, statuses: &[&Self::Status]) -> bool;
}

/// The nodes of a host in one trial. They never block, and their clock is an argument.
pub(crate) trait Handler<F: Hosted> {
    /// Adds the checkpoints that are due to `output`, and then handles the frames in `inbox` and all events that are due.
    fn handle(&mut self, clock: &impl Fn() -> Nanos, inbox: &mut Vec<Frame>, output: &mut HostOutput<F>);

    /// Returns the time of the next event or checkpoint.
    fn next_at(&self) -> Nanos;
}

/// The results of a [`Handler`]'s work.
pub(crate) struct HostOutput<F: Hosted> {
    /// Frames for other hosts.
    pub(crate) transmits: Vec<Transmit>,
    pub(crate) checkpoints: Vec<Checkpoint<F>>,
}

/// A host's state at a time at which the trial may end. It also stands for all such times since the host's last checkpoint.
pub(crate) struct Checkpoint<F: Hosted> {
    pub(crate) at: Nanos,
    pub(crate) status: F::Status,
    /// The figures so far. The event loop adds the counters of the transport, and the stalls.
    pub(crate) record: Record<F::Observed>,
    /// Lateness of the frames that left the emulated links since the last checkpoint; `None` without emulation.
    pub(crate) lateness: Option<Histogram<u64>>,
}

impl<F: Hosted> Default for HostOutput<F> {
    fn default() -> Self {
        Self { transmits: Vec::new(), checkpoints: Vec::new() }
    }
}
