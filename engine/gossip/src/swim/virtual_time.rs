//! Trials in virtual time: one host with all nodes, and a clock that jumps to their next event.

use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::Point;
use quorumbench_harness::runner::parallel;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Nanos, Prng};

use super::nodes::{Nodes, Share};
use super::observed::Observed;
use super::settings::Swim;
use super::tally::Tally;

/// Runs all trials of a point in virtual time. Results do not depend on the number of `threads`. Returns `None` if
/// `interrupted`.
pub(super) fn in_virtual_time<'a>(
    point: &'a Point,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize),
) -> Option<Tally<'a>> {
    let mut tally = Tally::new(point);
    let numbered = |index: usize, go_on: &dyn Fn() -> bool| {
        trial(point, &Prng::new(seed).fork(index as u64), Switch::default(), go_on)
    };
    let take = &mut |_, observed| tally.add(&observed);
    parallel::run(Swim::of(point).trials, threads, interrupted, progress, &|| numbered, take).then_some(tally)
}

/// Runs one trial in virtual time. Returns `None` if `go_on`, called between events, returns false.
pub fn trial(point: &Point, prng: &Prng, mutant: Switch, go_on: &dyn Fn() -> bool) -> Option<Observed> {
    let mut nodes = Nodes::new(point, Share { host: 0, hosts: 1, group: 0, start: Nanos::ZERO }, prng, mutant);
    while nodes.next_at() < nodes.ends_at() {
        if !go_on() {
            return None;
        }
        nodes.advance(nodes.next_at());
    }
    Some(nodes.finish().0)
}
