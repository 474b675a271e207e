//! Links that a node shapes itself.

use std::io;

use hdrhistogram::Histogram;
use quorumbench_transports::shape::{LinkState, Shape};
use quorumbench_transports::{Clock, Counters, Transport};

use super::endpoint;
use super::setup::NodeSetup;
use crate::measure::histogram;
use crate::spec::{Emulation, Point};

/// Links from one node to all others, for a node that delays its own frames.
#[derive(Clone, Debug)]
pub(super) struct Shaped {
    links: Vec<LinkState>,
    link_bytes: usize,
    clock: Clock,
}

impl Shaped {
    /// Returns the links of `setup`'s node; `None` unless nodes shape their links.
    pub(super) fn of(point: &Point, setup: NodeSetup, clock: Clock) -> Option<Self> {
        let link = |to: usize| point.link_state(setup.id().0 as usize, to, setup.seed);
        (point.network.emulation == Emulation::Shape).then(|| Self {
            links: (0..point.nodes()).map(link).collect(),
            link_bytes: endpoint::options(point).link_bytes,
            clock,
        })
    }
}

/// Statistics of shaped links.
#[derive(Debug)]
pub(super) struct Shaping {
    /// Time between when each frame was due and when it was released.
    pub(super) lateness: Histogram<u64>,
    /// Counters to add to the transport's.
    pub(super) counters: Counters,
}

impl Default for Shaping {
    fn default() -> Self {
        Self { lateness: histogram(), counters: Counters::default() }
    }
}

/// Runs `body` on `transport`, through the shaped links if there are any.
pub(super) fn over<R>(
    shaped: Option<&Shaped>,
    transport: &mut dyn Transport,
    body: impl FnOnce(&mut dyn Transport) -> io::Result<R>,
) -> io::Result<(R, Shaping)> {
    let Some(Shaped { links, link_bytes, clock }) = shaped else { return Ok((body(transport)?, Shaping::default())) };
    let mut shape = Shape::new(transport, *clock, links.iter().cloned(), *link_bytes);
    let done = body(&mut shape)?;
    let counters = Counters { dropped_frames: shape.dropped_frames(), ..Counters::default() };
    Ok((done, Shaping { lateness: shape.lateness().clone(), counters }))
}
