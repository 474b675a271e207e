//! Notes on settings that the machine decides or does not support.

use std::io::ErrorKind;

use quorumbench_config::spec::metrics::Needs;
use quorumbench_config::spec::{Emulation, Placement, Point, Spec};
use quorumbench_harness::family;
use quorumbench_transports::socket;

/// Returns the notes for the manifest and the terminal, a line each.
pub fn notes(spec: &Spec) -> Vec<String> {
    shared_notes(spec).chain(family::families().flat_map(|family| (family.run_notes)(spec))).collect()
}

/// Returns the notes before a search over a config, given the heaviest run of each candidate.
pub(crate) fn search_notes(spec: &Spec, candidates: &[Spec]) -> Vec<String> {
    shared_notes(spec).chain(family::families().flat_map(|family| (family.search_notes)(candidates))).collect()
}

fn shared_notes(spec: &Spec) -> impl Iterator<Item = String> {
    let points = spec.points();
    let notes = [spec.note(), spec.fallback(), congestion(&points), uncounted(spec), added_delays(&points)];
    notes.into_iter().flatten()
}

fn added_delays(points: &[Point]) -> Option<String> {
    let has_both =
        |point: &Point| point.cluster.placement == Placement::Hosts && point.network.emulation == Emulation::Shape;
    points.iter().any(has_both).then(|| {
        "the delays of `[network]` add to those between the hosts; `--set emulation=none` measures the hosts' own"
            .into()
    })
}

/// Says that counts of instructions leave out the faults, if a config has both.
fn uncounted(spec: &Spec) -> Option<String> {
    (spec.has(Needs::Counting) && spec.has(Needs::Faults)).then(|| "instructions are counted without the faults".into())
}

/// Names the congestion control of TCP sockets if the usual one is not available.
fn congestion(points: &[Point]) -> Option<String> {
    let leaves_it = |point: &Point| {
        let has_own_sockets =
            point.cluster.placement != Placement::Hosts && point.cluster.protocol.info().uses_transports;
        point.transport_options.congestion == socket::AUTO && has_own_sockets
    };
    if !points.iter().any(|point| point.cluster.transport.is_tcp() && leaves_it(point)) {
        return None;
    }
    let usual = socket::USUAL;
    let reason = match socket::check(usual).err()?.kind() {
        ErrorKind::PermissionDenied => {
            format!("only root may set {usual} (sysctl net.ipv4.tcp_allowed_congestion_control)")
        }
        _ => format!("this kernel has no {usual}"),
    };
    Some(format!("TCP uses {}, since {reason}", socket::congestion_of(socket::AUTO).ok()?))
}
