//! Faults that the run only observes: elections and lost members of a user's own cluster, with the outages around them.

use quorumbench_node::measure::{Effect, Outage, Timeline, Window};
use quorumbench_protocols::{Nanos, NodeId};

use super::report::{FaultReport, gap_ns};
use crate::cluster::system::report::SystemReport;
use crate::sorting::SharedSort;
use crate::spec::FaultKind;

/// The kind of such a fault in results.
pub const OBSERVED: &str = "observed";

/// News of a cluster, at the time when the run learned of them.
struct Sighting {
    at_ns: u64,
    /// The endpoint that stopped answering, and the time of its return; `None` for an election.
    lost: Option<(usize, Nanos)>,
}

/// Returns a fault for each election and each lost member in the window, or one for several in the same outage. Their outages
/// leave the timeline's other ones.
pub(in crate::cluster) fn of(system: &SystemReport, window: Window, timeline: &mut Timeline) -> Vec<FaultReport> {
    let sighting =
        |at: Nanos, lost| window.contains(at).then(|| Sighting { at_ns: at.saturating_since(window.from), lost });
    let elections = system.elections.iter().skip(1).filter_map(|election| sighting(election.at, None));
    let losses = system
        .absences
        .iter()
        .filter_map(|absence| sighting(absence.from, Some((absence.endpoint, absence.until.unwrap_or(Nanos::NEVER)))));
    let mut sightings: Vec<Sighting> = elections.chain(losses).collect();
    sightings.shared_sort_by_key(|sighting| sighting.at_ns);
    let outages = std::mem::take(&mut timeline.other_outages);
    let outage_of = |sighting: &Sighting| {
        let near = outages.iter().filter(|outage| sighting.is_within(outage, LATE_NS));
        near.max_by_key(|outage| (sighting.is_within(outage, EARLY_NS), outage.length_ns))
    };
    let mut faults = Vec::new();
    let start_of = |sighting: &Sighting| outage_of(sighting).map(|outage| outage.at_ns);
    for together in sightings.chunk_by(|one, next| start_of(one).is_some() && start_of(one) == start_of(next)) {
        let (outage, seen_ns) = (outage_of(&together[0]), together[0].at_ns);
        let at_ns = outage.map_or(seen_ns, |outage| outage.at_ns);
        // Followers of some systems close their connections for a moment during an election.
        let lost = together.iter().filter_map(|sighting| sighting.lost).max_by_key(|&(_, until)| until);
        let lost = lost.map(|(endpoint, _)| endpoint);
        let elected = together.iter().find(|sighting| sighting.lost.is_none()).zip(outage);
        let around = seen_ns.saturating_sub(LATE_NS)..window.length_ns().min(seen_ns + EARLY_NS);
        let during = outage.map_or(around.clone(), |outage| at_ns..at_ns + outage.length_ns);
        let [from, until] = [during.start, during.end + EARLY_NS].map(|ns| window.from + ns);
        faults.push(FaultReport {
            at_ns: Some(at_ns.cast_signed()),
            gap_ns: Some(outage.map_or_else(|| gap_ns(timeline, around, &[], &[]), |outage| outage.length_ns)),
            leader_ns: elected.map(|(election, outage)| election.at_ns.saturating_sub(at_ns).min(outage.length_ns)),
            unknown: timeline.unknown_in(from, until),
            resent: timeline.resent_in(from, until),
            // Results name no kind, since nobody knows what was done to the member.
            ..FaultReport::none(FaultKind::Kill, lost.map(|endpoint| NodeId(endpoint as u32)))
        });
        let subject =
            lost.map_or("the leader changed".into(), |id| format!("{} stopped responding", system.endpoints[id]));
        timeline.effects.push(Effect { outage: outage.cloned(), subject, ..Effect::default() });
    }
    let is_other = |outage: &&Outage| sightings.iter().all(|sighting| !sighting.is_within(outage, LATE_NS));
    timeline.other_outages = outages.iter().filter(is_other).cloned().collect();
    faults
}

impl Sighting {
    /// Returns whether it falls into an outage, or at most `late_ns` after it.
    fn is_within(&self, outage: &Outage, late_ns: u64) -> bool {
        (outage.at_ns.saturating_sub(EARLY_NS)..outage.at_ns + outage.length_ns + late_ns).contains(&self.at_ns)
    }
}

/// The time by which news may come before their outage is seen, and after its end: members are asked only now and then.
const EARLY_NS: u64 = 100_000_000;
const LATE_NS: u64 = 300_000_000;
