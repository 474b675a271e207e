//! Faults that the run only observes: elections and lost members of a user's own cluster, with the outages around them.

use std::cmp::Reverse;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::FaultKind;
use quorumbench_node::measure::{Effect, MIN_WAIT_NS, Outage, Timeline, Window};
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::report::{FaultReport, gap_ns};
use crate::cluster::faults::downtime::{MIN_OTHER_OUTAGE_NS, longest_usual_wait_ns};
use crate::cluster::reports::system::SystemReport;

/// The kind of such a fault in results.
pub const OBSERVED: &str = "observed";

/// News of a cluster, at the time when the run learned of them.
#[derive(Clone, Copy)]
struct Sighting {
    at_ns: u64,
    /// The endpoint that stopped answering, and the time of its return; `None` for an election.
    lost: Option<(usize, Nanos)>,
    /// The endpoint of the leader before an election, if it has one of its own.
    deposed: Option<usize>,
}

/// Waits and news that have one cause.
#[derive(Default)]
struct Incident {
    at_ns: u64,
    /// The longest of its waits; `None` if no client noticed it.
    outage: Option<Outage>,
    /// The length of the wait that no member ended; 0 without one.
    total_ns: u64,
    /// The members whose commands waited.
    members: PeerSet,
    sightings: Vec<Sighting>,
}

/// Returns a fault for each election, each lost member and each stall in the window, or one for several in the same outage.
/// Their outages leave the timeline's other ones.
pub(crate) fn of(system: &SystemReport, window: Window, timeline: &mut Timeline) -> Vec<FaultReport> {
    system.by_member.unknown.iter().for_each(|&at| timeline.unknown(at, 1));
    let mut incidents: Vec<Incident> = timeline
        .other_outages
        .drain(..)
        .map(|outage| Incident { total_ns: outage.length_ns, ..Incident::of(outage) })
        .collect();
    add_member_waits(&mut incidents, system, window);
    let sightings = sightings(system, window);
    for &sighting in &sightings {
        let near = incidents.iter_mut().filter(|incident| incident.explains(sighting, LATE_NS));
        match near.max_by_key(|incident| incident.rank_for(sighting)) {
            Some(incident) => incident.sightings.push(sighting),
            None => {
                incidents.push(Incident { at_ns: sighting.at_ns, sightings: vec![sighting], ..Incident::default() });
            }
        }
    }
    incidents.shared_sort_by_key(|incident| incident.at_ns);
    absorb_demotions(&mut incidents, system, window);
    let usual_wait_ns = usual_wait_ns(system);
    let (mut faults, others): (Vec<_>, Vec<_>) =
        incidents.into_iter().partition(|incident| incident.is_fault(usual_wait_ns));
    faults.dedup_by(|later, earlier| {
        let may_be_proxied = !system.proxies.is_empty() || earlier.sightings.is_empty() && later.sightings.is_empty();
        let is_one = earlier.is_handover_with(later) || may_be_proxied && earlier.is_failover_with(later);
        if is_one {
            earlier.absorb(later);
        }
        is_one
    });
    for other in others {
        if !faults.iter().any(|fault| fault.has_side_effect(&other)) {
            timeline.other_outages.extend(other.outage);
        }
    }
    let mut reports = Vec::new();
    for (index, fault) in faults.iter().enumerate() {
        let until = faults.get(index + 1).map_or(Nanos::NEVER, |next| next.counts_from(window));
        reports.push(fault.report(window, until, timeline));
        timeline.effects.push(Effect {
            outage: fault.outage.clone(),
            subject: fault.subject(system),
            ..Effect::default()
        });
    }
    reports
}

/// Joins an election with the wait at the later demotion of the old leader, to which clients may have stayed connected.
fn absorb_demotions(incidents: &mut Vec<Incident>, system: &SystemReport, window: Window) {
    for election in system.elections.iter().filter(|it| it.contested_until > it.at && window.contains(it.at)) {
        let [at_ns, until_ns] = [election.at, election.contested_until].map(|at| at.saturating_since(window.from));
        let has_it = |incident: &Incident| incident.sightings.iter().any(|it| it.lost.is_none() && it.at_ns == at_ns);
        let Some(index) = incidents.iter().position(has_it) else { continue };
        let is_demotion = |incident: &mut Incident| {
            incident.election().is_none() && incident.at_ns.abs_diff(until_ns) <= MAX_DEMOTION_NS
        };
        for mut demotion in incidents.extract_if(index + 1.., is_demotion).collect::<Vec<_>>() {
            incidents[index].absorb(&mut demotion);
        }
    }
}

/// Returns the longest wait that is no stall. In an overloaded cluster, all members make their commands wait.
fn usual_wait_ns(system: &SystemReport) -> u64 {
    let used = system.by_member.requests.iter().filter(|requests| !requests.latencies.is_empty());
    let best_median_ns = used.map(|requests| requests.latencies.value_at_quantile(0.5)).min();
    longest_usual_wait_ns(best_median_ns.unwrap_or(0))
}

fn sightings(system: &SystemReport, window: Window) -> Vec<Sighting> {
    let elections = system.elections.windows(2).map(|pair| (pair[1].at, None, pair[0].leader));
    let losses = system
        .absences
        .iter()
        .map(|absence| (absence.from, Some((absence.endpoint, absence.until.unwrap_or(Nanos::NEVER))), None));
    let inside = elections.chain(losses).filter(|&(at, ..)| window.contains(at));
    let mut sightings: Vec<_> =
        inside.map(|(at, lost, deposed)| Sighting { at_ns: at.saturating_since(window.from), lost, deposed }).collect();
    sightings.shared_sort_by_key(|sighting| sighting.at_ns);
    sightings
}

/// Adds each wait for one member to the incident that it belongs to, or as a new one.
fn add_member_waits(incidents: &mut Vec<Incident>, system: &SystemReport, window: Window) {
    let mut waits: Vec<_> = system.by_member.waits.iter().collect();
    waits.shared_sort_by_key(|wait| Reverse(wait.during.end.saturating_since(wait.during.start)));
    for wait in waits {
        let member = NodeId(wait.endpoint as u32);
        let outage = Outage {
            at_ns: wait.during.start.saturating_since(window.from),
            length_ns: wait.length_within(window),
            lasted: wait.during.end >= window.until,
            of: format!("commands at {}", system.endpoints[wait.endpoint]),
        };
        if outage.length_ns < EARLY_NS {
            continue;
        }
        let same = incidents.iter_mut().filter(|incident| incident.includes(member, &outage));
        match same.max_by_key(|incident| incident.length_ns()) {
            Some(incident) => {
                incident.members = incident.members.with(member);
                incident.lengthen(outage);
            }
            None => incidents.push(Incident { members: PeerSet::EMPTY.with(member), ..Incident::of(outage) }),
        }
    }
}

impl Incident {
    fn of(outage: Outage) -> Self {
        Self { at_ns: outage.at_ns, outage: Some(outage), ..Self::default() }
    }

    /// Takes a wait for the outage if it is longer. One that is hardly longer does not change whom the outage hit.
    fn lengthen(&mut self, longer: Outage) {
        match &mut self.outage {
            Some(outage) if longer.length_ns <= outage.length_ns + outage.length_ns / 10 => {
                outage.length_ns = outage.length_ns.max(longer.length_ns);
                outage.lasted |= longer.lasted;
            }
            outage => *outage = Some(longer),
        }
    }

    /// Returns whether an incident follows closely, and not both have an election. A proxy passes on some requests while others
    /// hang, so one failover shows in pieces.
    fn is_failover_with(&self, later: &Self) -> bool {
        let is_close = later.at_ns <= self.at_ns + self.length_ns() + MAX_PROXY_DELAY_NS;
        is_close && (self.election().is_none() || later.election().is_none())
    }

    /// Returns whether this and a later incident are the two halves of a leader's graceful stop: an election, and its loss.
    fn is_handover_with(&self, later: &Self) -> bool {
        let (elected, lost, max_delay_ns) = match (self.election(), later.election()) {
            (Some(_), None) => (self, later, MAX_EXIT_NS),
            (None, Some(_)) => (later, self, MAX_DRAIN_NS),
            _ => return false,
        };
        let is_deposed = |endpoint| elected.sightings.iter().any(|sighting| sighting.deposed == Some(endpoint));
        later.at_ns <= self.at_ns + max_delay_ns && lost.lost().is_some_and(is_deposed)
    }

    fn absorb(&mut self, later: &mut Self) {
        self.sightings.append(&mut later.sightings);
        if let Some(outage) = later.outage.take() {
            self.lengthen(outage);
        }
    }

    /// Returns whether a wait for a member began with this incident, or lies mostly in a time in which that member served nothing.
    fn includes(&self, member: NodeId, wait: &Outage) -> bool {
        let shared_ns =
            (self.at_ns + self.total_ns).min(wait.at_ns + wait.length_ns).saturating_sub(self.at_ns.max(wait.at_ns));
        let overlaps = wait.at_ns < self.at_ns + self.length_ns() && self.at_ns < wait.at_ns + wait.length_ns;
        let is_inside = self.members.contains(member)
            && wait.at_ns >= self.at_ns
            && wait.at_ns + wait.length_ns <= self.at_ns + self.length_ns();
        overlaps && self.at_ns.abs_diff(wait.at_ns) <= LATE_NS || 2 * shared_ns >= wait.length_ns || is_inside
    }

    /// Returns whether news concern the members that waited, and fall into the outage or at most `late_ns` after it.
    fn explains(&self, sighting: Sighting, late_ns: u64) -> bool {
        let is_own = self.has_lost(sighting);
        let is_concerned = self.total_ns > 0 || sighting.lost.is_none() || is_own;
        let early_ns = if is_own { MAX_SILENCE_BEFORE_WAIT_NS } else { EARLY_NS };
        let during = self.at_ns.saturating_sub(early_ns)..self.at_ns + self.length_ns() + late_ns;
        self.outage.is_some() && is_concerned && during.contains(&sighting.at_ns)
    }

    /// Returns whether the news is the loss of a member whose commands waited.
    fn has_lost(&self, sighting: Sighting) -> bool {
        sighting.lost.is_some_and(|(endpoint, _)| self.members.contains(NodeId(endpoint as u32)))
    }

    /// Orders the incidents that may explain news. An election stops all members, so the stall of one explains it least.
    fn rank_for(&self, sighting: Sighting) -> (bool, u64, u64) {
        let is_own = self.has_lost(sighting);
        (self.explains(sighting, EARLY_NS), if is_own { self.length_ns() } else { self.total_ns }, self.length_ns())
    }

    /// Returns whether a shorter wait comes from this fault. While a member holds commands, each pause in the load looks like a wait.
    fn has_side_effect(&self, other: &Self) -> bool {
        let is_inside = (self.at_ns..self.at_ns + self.length_ns()).contains(&other.at_ns);
        let is_near = self.sightings.iter().any(|&sighting| other.explains(sighting, LATE_NS));
        self.length_ns() >= other.length_ns() && (is_inside || is_near)
    }

    /// Returns whether the incident is a disturbance: an election, a lost member, or a stall.
    ///
    /// A stall of all commands counts from 100 ms, and that of a single member from half a second. Below a second, it
    /// must also last ten times the median latency. An outage that begins just before the end of the run may be too
    /// short to be told from a usual wait, and then counts with its length so far.
    fn is_fault(&self, usual_wait_ns: u64) -> bool {
        !self.sightings.is_empty()
            || self.length_ns() >= usual_wait_ns.max(MIN_STALL_NS)
            || self.total_ns > usual_wait_ns.max(MIN_OTHER_OUTAGE_NS)
    }

    /// Returns its report, with the commands that were repeated before `until`: a member may hold a lost write for seconds.
    fn report(&self, window: Window, until: Nanos, timeline: &Timeline) -> FaultReport {
        let around = self.at_ns.saturating_sub(LATE_NS)..window.length_ns().min(self.at_ns + EARLY_NS);
        // A longer wait would be an outage, so the rest of a longer gap is a pause in the load.
        let unnoticed_ns = || gap_ns(timeline, around, &[], &[]).min(MIN_WAIT_NS);
        let outage = self.outage.as_ref();
        FaultReport {
            is_stall: self.sightings.is_empty(),
            at_ns: Some(self.at_ns.cast_signed()),
            gap_ns: Some(outage.map_or_else(unnoticed_ns, |outage| outage.length_ns)),
            leader_ns: self
                .election()
                .zip(outage)
                .map(|(at_ns, outage)| at_ns.saturating_sub(self.at_ns).min(outage.length_ns))
                .filter(|&ns| ns > 0),
            unknown: timeline.unknown_in(self.counts_from(window), until),
            resent: timeline.resent_in(self.counts_from(window), until),
            // Results name no kind, since nobody knows what was done to the member.
            ..FaultReport::none(FaultKind::Kill, self.lost().map(|endpoint| NodeId(endpoint as u32)))
        }
    }

    fn subject(&self, system: &SystemReport) -> String {
        let gone = self
            .sightings
            .iter()
            .filter_map(|sighting| sighting.lost)
            .filter(|&(_, until)| until == Nanos::NEVER)
            .count();
        match (self.lost(), self.election()) {
            _ if gone > 1 => format!("{gone} of {} endpoints stopped responding", system.endpoints.len()),
            (Some(endpoint), _) => format!("{} stopped responding", system.endpoints[endpoint]),
            (None, Some(_)) => "the leader changed".into(),
            (None, None) if self.length_ns() < 2 * self.total_ns => "commands stalled".into(),
            (None, None) => "a member stalled".into(),
        }
    }

    /// Returns the endpoint that was away longest. Followers of some systems close their connections during an election.
    fn lost(&self) -> Option<usize> {
        let losses = self.sightings.iter().filter_map(|sighting| sighting.lost);
        losses.max_by_key(|&(_, until)| until).map(|(endpoint, _)| endpoint)
    }

    fn election(&self) -> Option<u64> {
        self.sightings.iter().find(|sighting| sighting.lost.is_none()).map(|sighting| sighting.at_ns)
    }

    fn counts_from(&self, window: Window) -> Nanos {
        window.from + self.at_ns.saturating_sub(LATE_NS)
    }

    fn length_ns(&self) -> u64 {
        self.outage.as_ref().map_or(0, |outage| outage.length_ns)
    }
}

/// The time by which news may come before their outage is seen, and after its end: members are asked only now and then.
const EARLY_NS: u64 = 100_000_000;
const LATE_NS: u64 = 300_000_000;
/// The time by which a silence may begin before the wait that it causes: it counts from the last report of the status.
const MAX_SILENCE_BEFORE_WAIT_NS: u64 = 500_000_000;
/// The shortest wait for one member that is a fault although the member reports its status.
const MIN_STALL_NS: u64 = 500_000_000;
/// The longest time between the last claim of a deposed leader and the wait that its demotion causes.
const MAX_DEMOTION_NS: u64 = 1_000_000_000;
/// The longest time between two pieces of one failover behind a proxy.
const MAX_PROXY_DELAY_NS: u64 = 2_000_000_000;
/// The longest time from a leader's handover to its exit.
const MAX_EXIT_NS: u64 = 2_000_000_000;
/// The longest time from the closing of a leader's port to its handover. etcd first waits 7 s for its clients' streams.
const MAX_DRAIN_NS: u64 = 10_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::reports::system::{Absence, Election, MemberRequests, MemberWait};

    const MS: u64 = 1_000_000;

    /// Returns a cluster whose member 0 is lost after a second, with waits and elections in milliseconds.
    fn cluster(waits: &[(usize, u64, u64)], elections: &[u64]) -> SystemReport {
        let mut system =
            SystemReport { endpoints: ["a", "b", "c"].map(String::from).into(), ..SystemReport::default() };
        system.absences.push(Absence { endpoint: 0, from: Nanos(1000 * MS), until: None, cause: String::new() });
        for &(endpoint, from, until) in waits {
            system.by_member.waits.push(MemberWait { endpoint, during: Nanos(from * MS)..Nanos(until * MS) });
        }
        system.elections.extend([0].iter().chain(elections).map(|at| Election {
            at: Nanos(at * MS),
            term: 1,
            leader: None,
            contested_until: Nanos(at * MS),
        }));
        system
    }

    /// Returns the downtime and the time to a new leader of each fault, given the times in which nothing completed.
    fn faults(system: &SystemReport, outages: &[(u64, u64)]) -> Vec<(u64, Option<u64>)> {
        let window = Window { from: Nanos::ZERO, until: Nanos(20_000 * MS) };
        let mut timeline = Timeline::new(window);
        for &(from, until) in outages {
            timeline.other_outages.push(Outage {
                at_ns: from * MS,
                length_ns: (until - from) * MS,
                lasted: false,
                of: String::new(),
            });
        }
        let faults = of(system, window, &mut timeline);
        faults.iter().map(|fault| (fault.gap_ns.unwrap_or(0) / MS, fault.leader_ns.map(|ns| ns / MS))).collect()
    }

    #[test]
    fn the_demotion_of_a_deposed_leader_belongs_to_its_election_and_another_stall_is_a_fault_of_its_own() {
        let mut system = cluster(&[], &[2000]);
        system.absences.clear();
        system.elections[1].contested_until = Nanos(12_000 * MS);
        assert_eq!(faults(&system, &[(12_200, 12_500), (16_000, 16_700)]), [(300, None), (700, None)]);
    }

    #[test]
    fn a_frozen_leader_is_one_fault_that_lasts_while_commands_wait_for_it() {
        let system = cluster(&[(0, 1000, 6000), (1, 1010, 2500), (2, 1020, 2510)], &[2400]);
        assert_eq!(faults(&system, &[(1000, 2500)]), [(5000, Some(1400))]);
    }

    #[test]
    fn a_silence_and_the_wait_that_begins_soon_after_it_are_one_fault() {
        assert_eq!(faults(&cluster(&[(0, 1240, 4000)], &[]), &[]), [(2760, None)]);
    }

    #[test]
    fn an_election_during_the_stall_of_a_follower_is_a_fault_of_its_own() {
        let system = cluster(&[(0, 1000, 11_000), (1, 5000, 6000)], &[5900]);
        assert_eq!(faults(&system, &[(5000, 6000)]), [(10_000, None), (1000, Some(900))]);
    }

    #[test]
    fn a_leader_that_hands_over_and_stops_is_one_fault_in_either_order() {
        for (deposed, election, count) in [(0, 400, 1), (0, 8000, 1), (0, 15_000, 2), (1, 400, 2)] {
            let mut system = cluster(&[], &[election]);
            system.elections[0].leader = Some(deposed);
            assert_eq!(faults(&system, &[]).len(), count, "member {deposed} is deposed at {election} ms");
        }
    }

    #[test]
    fn a_stall_is_a_fault_although_it_has_raised_the_median_itself() {
        let mut system = SystemReport { absences: Vec::new(), ..cluster(&[(1, 1000, 8500)], &[]) };
        let mut requests = MemberRequests::default();
        requests.latencies.saturating_record(2500 * MS);
        system.by_member.requests = vec![requests; 3];
        assert_eq!(faults(&system, &[]), [(7500, None)]);
    }

    #[test]
    fn a_pause_in_the_load_around_a_lost_member_is_no_downtime() {
        assert_eq!(faults(&cluster(&[], &[]), &[]), [(MIN_WAIT_NS / MS, None)]);
    }

    #[test]
    fn the_pieces_of_a_failover_behind_a_proxy_are_one_fault() {
        let system = SystemReport { proxies: vec![0], ..cluster(&[], &[2900]) };
        assert_eq!(faults(&system, &[(1000, 2500), (2800, 2950)]), [(1500, Some(1500))]);
    }
}
