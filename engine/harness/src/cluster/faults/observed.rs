//! Faults that the run only observes, in a user's own cluster: elections, lost members, outages, errors and long waits.

use std::ops::Range;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::FaultKind;
use quorumbench_node::measure::{CommandOutcome, Effect, MIN_WAIT_NS, Outage, Timeline, Window};
use quorumbench_protocols::{Nanos, NodeId};

use super::disturbances::Affected;
use super::report::{FaultReport, gap_ns};
use crate::cluster::faults::downtime::{MIN_OTHER_OUTAGE_NS, longest_usual_wait_ns};
use crate::cluster::reports::system::SystemReport;

/// The kind of such a fault in results.
pub const OBSERVED: &str = "observed";

/// Signs of trouble that have one cause. Times count from the start of the window.
#[derive(Default)]
struct Incident {
    during: Range<u64>,
    /// The end of its last election, loss or error, or of its longest outage. Slow commands would link any two faults on a busy machine.
    last_sign_ns: u64,
    /// The longest of its outages.
    outage: Option<Outage>,
    /// The first election, as the run learned of it.
    election: Option<SeenElection>,
    /// The endpoints that stopped responding, each with the time of its return.
    lost: Vec<(usize, Nanos)>,
    has_errors: bool,
    longest_wait_ns: u64,
}

#[derive(Clone, Copy)]
struct SeenElection {
    at_ns: u64,
    /// The endpoint of the former leader, if it has one of its own.
    deposed: Option<usize>,
    /// The last time at which that one still claimed to lead.
    contested_until_ns: u64,
}

/// Returns a fault for each disturbance in the window. Their outages leave the timeline's other ones.
pub(crate) fn of(system: &SystemReport, window: Window, timeline: &mut Timeline) -> Vec<FaultReport> {
    system.by_member.unknown.iter().for_each(|&at| timeline.unknown(at, 1));
    let outages = std::mem::take(&mut timeline.other_outages);
    let affected = Affected::of(timeline, window.length_ns(), None);
    let mut incidents = signs(system, window, outages, &affected);
    incidents.shared_sort_by_key(|incident| incident.during.start);
    join(&mut incidents, |earlier, later| {
        let end_ns =
            if earlier.is_only_slow() && later.is_only_slow() { earlier.during.end } else { earlier.last_sign_ns };
        later.during.start <= end_ns + LATE_NS
    });
    let usual_wait_ns = longest_usual_wait_ns(timeline.times.sum(0..usize::MAX).value_at_quantile(0.5));
    let (mut faults, others): (Vec<_>, Vec<_>) = incidents.into_iter().partition(|it| it.is_fault(usual_wait_ns));
    join(&mut faults, Incident::is_continued_by);
    let (mut reports, mut effects) = (Vec::new(), Vec::new());
    for (index, fault) in faults.iter().enumerate() {
        let next = faults.get(index + 1);
        reports.push(fault.report(window, next.map_or(Nanos::NEVER, |next| next.counts_from(window)), timeline));
        effects.push(Effect {
            outage: fault.outage.clone(),
            disturbance: affected.account(fault.during.clone(), next.map(|next| next.during.start)),
            subject: fault.subject(system),
            ..Effect::default()
        });
    }
    timeline.effects.extend(effects);
    timeline.other_outages.extend(others.into_iter().filter_map(|other| other.outage));
    reports
}

/// Returns an incident for each outage, election and lost member, and for all commands that stand out.
fn signs(system: &SystemReport, window: Window, outages: Vec<Outage>, affected: &Affected<'_>) -> Vec<Incident> {
    let since_start = |at: Nanos| at.saturating_since(window.from);
    let at = |at_ns: u64| Incident { during: at_ns..at_ns, last_sign_ns: at_ns, ..Incident::default() };
    let outages = outages.into_iter().map(|outage| Incident {
        during: outage.at_ns..outage.at_ns + outage.length_ns,
        last_sign_ns: outage.at_ns + outage.length_ns,
        outage: Some(outage),
        ..Incident::default()
    });
    let elections = system.elections.windows(2).filter(|pair| window.contains(pair[1].at)).map(|pair| {
        let [at_ns, contested_until_ns] = [pair[1].at, pair[1].contested_until].map(since_start);
        Incident { election: Some(SeenElection { at_ns, deposed: pair[0].leader, contested_until_ns }), ..at(at_ns) }
    });
    let losses = system.absences.iter().filter(|absence| window.contains(absence.from)).map(|absence| Incident {
        lost: vec![(absence.endpoint, absence.until.unwrap_or(Nanos::NEVER))],
        ..at(since_start(absence.from))
    });
    // A command that a member holds for seconds must not join its fault with the next one, so only its start counts.
    let commands = affected.commands.iter().filter(|it| Affected::stands_out(it)).map(|it| Incident {
        has_errors: it.outcome != CommandOutcome::Slow,
        longest_wait_ns: it.wait_ns(),
        ..at(it.due_ns)
    });
    outages.chain(elections).chain(losses).chain(commands).collect()
}

/// Joins each incident with the one before it, if both are one.
fn join(incidents: &mut Vec<Incident>, are_one: impl Fn(&Incident, &Incident) -> bool) {
    incidents.dedup_by(|later, earlier| {
        let is_joined = are_one(earlier, later);
        if is_joined {
            earlier.during.end = earlier.during.end.max(later.during.end);
            if later.has_news()
                || later.has_errors
                || !later.is_only_slow() && later.downtime_ns() > earlier.downtime_ns()
            {
                earlier.last_sign_ns = earlier.last_sign_ns.max(later.last_sign_ns);
            }
            if later.downtime_ns() > earlier.downtime_ns() {
                earlier.outage = later.outage.take();
            }
            earlier.election = earlier.election.or(later.election);
            earlier.lost.append(&mut later.lost);
            earlier.has_errors |= later.has_errors;
            earlier.longest_wait_ns = earlier.longest_wait_ns.max(later.longest_wait_ns);
        }
        is_joined
    });
}

impl Incident {
    /// Returns whether a later incident is a further part of the same failover or restart.
    fn is_continued_by(&self, later: &Self) -> bool {
        let has_sign = |it: &Self| it.has_news() || it.has_errors;
        let end_ns = if has_sign(later) { self.last_sign_ns } else { self.during.end };
        let pause_ns = later.during.start.saturating_sub(end_ns);
        let is_deposed = |election: SeenElection, lost| election.deposed.is_none_or(|deposed| deposed == lost);
        match (self.election, later.election) {
            (Some(_), Some(_)) => false,
            (Some(election), None) => {
                // Clients may stay connected to the former leader until it is demoted.
                let is_demotion = later.during.start.abs_diff(election.contested_until_ns) <= MAX_DEMOTION_NS;
                (pause_ns <= MAX_PAUSE_NS || is_demotion) && later.lost().is_none_or(|it| is_deposed(election, it))
            }
            (None, Some(election)) => match self.lost() {
                Some(lost) if election.deposed == Some(lost) => pause_ns <= MAX_DRAIN_NS,
                lost => pause_ns <= MAX_PAUSE_NS && lost.is_none_or(|it| is_deposed(election, it)),
            },
            (None, None) => pause_ns <= MAX_PAUSE_NS && self.lost().zip(later.lost()).is_none_or(|(a, b)| a == b),
        }
    }

    /// Returns whether the incident is a disturbance, and no noise of a busy machine.
    ///
    /// An outage counts from 100 ms. Slow commands count if one has waited half a second, or if they went on for a second.
    /// Below a second, a wait must also last ten times the median latency.
    fn is_fault(&self, usual_wait_ns: u64) -> bool {
        self.has_news()
            || self.has_errors
            || self.downtime_ns() > usual_wait_ns.max(MIN_OTHER_OUTAGE_NS)
            || self.longest_wait_ns >= usual_wait_ns.max(MIN_LONG_WAIT_NS)
            || self.longest_wait_ns > 0 && self.during.end - self.during.start >= MIN_SLOW_TIME_NS
    }

    fn is_only_slow(&self) -> bool {
        !self.has_news() && !self.has_errors && self.downtime_ns() <= MIN_OTHER_OUTAGE_NS
    }

    fn has_news(&self) -> bool {
        self.election.is_some() || !self.lost.is_empty()
    }

    /// Returns its report, with the commands that were repeated before `until`: a member may hold a lost write for seconds.
    fn report(&self, window: Window, until: Nanos, timeline: &Timeline) -> FaultReport {
        let at_ns = self.during.start;
        let around = at_ns.saturating_sub(LATE_NS)..window.length_ns().min(at_ns + EARLY_NS);
        // A longer wait would be an outage, so the rest of a longer gap is a pause in the load.
        let unnoticed_ns = || gap_ns(timeline, around, &[], &[]).min(MIN_WAIT_NS);
        let outage = self.outage.as_ref();
        FaultReport {
            is_stall: !self.has_news(),
            at_ns: Some(at_ns.cast_signed()),
            gap_ns: Some(outage.map_or_else(unnoticed_ns, |outage| outage.length_ns)),
            leader_ns: self
                .election
                .zip(outage)
                .map(|(election, outage)| election.at_ns.saturating_sub(at_ns).min(outage.length_ns))
                .filter(|&ns| ns > 0),
            unknown: timeline.unknown_in(self.counts_from(window), until),
            resent: timeline.resent_in(self.counts_from(window), until),
            // Results name no kind, since nobody knows what was done to the member.
            ..FaultReport::none(FaultKind::Kill, self.lost().map(|endpoint| NodeId(endpoint as u32)))
        }
    }

    fn subject(&self, system: &SystemReport) -> String {
        let gone = self.lost.iter().filter(|&&(_, until)| until == Nanos::NEVER).count();
        match (self.lost(), &self.outage) {
            _ if gone > 1 => format!("{gone} of {} endpoints stopped responding", system.endpoints.len()),
            (Some(endpoint), _) => format!("{} stopped responding", system.endpoints[endpoint]),
            _ if self.election.is_some() => "the leader changed".into(),
            _ if self.has_errors => "commands got errors".into(),
            (None, Some(_)) => "commands stalled".into(),
            (None, None) => "commands were slow".into(),
        }
    }

    /// Returns the endpoint that was away longest. Followers of some systems close their connections during an election.
    fn lost(&self) -> Option<usize> {
        self.lost.iter().max_by_key(|&&(_, until)| until).map(|&(endpoint, _)| endpoint)
    }

    fn counts_from(&self, window: Window) -> Nanos {
        window.from + self.during.start.saturating_sub(LATE_NS)
    }

    fn downtime_ns(&self) -> u64 {
        self.outage.as_ref().map_or(0, |outage| outage.length_ns)
    }
}

/// The time by which news may come before their outage is seen, and after its end: members are asked only now and then.
const EARLY_NS: u64 = 100_000_000;
const LATE_NS: u64 = 300_000_000;
const MIN_LONG_WAIT_NS: u64 = 500_000_000;
const MIN_SLOW_TIME_NS: u64 = 1_000_000_000;
/// The longest time between the last claim of a deposed leader and the wait that its demotion causes.
const MAX_DEMOTION_NS: u64 = 1_000_000_000;
/// The longest time between two parts of one failover, such as a leader's handover and its exit.
const MAX_PAUSE_NS: u64 = 2_000_000_000;
/// The longest time from the closing of a leader's port to its handover. etcd first waits 7 s for its clients' streams.
const MAX_DRAIN_NS: u64 = 10_000_000_000;

#[cfg(test)]
mod tests {
    use quorumbench_node::measure::AffectedCommands;

    use super::*;
    use crate::cluster::reports::system::{Absence, Election};

    const MS: u64 = 1_000_000;

    /// Returns a cluster that loses these members at these times, and has these elections. Times are in milliseconds.
    fn cluster(losses: &[(usize, u64)], elections: &[u64]) -> SystemReport {
        let absence = |&(endpoint, at): &(usize, u64)| Absence {
            endpoint,
            from: Nanos(at * MS),
            until: None,
            cause: String::new(),
        };
        let election =
            |at: &u64| Election { at: Nanos(at * MS), term: 1, leader: Some(0), contested_until: Nanos(at * MS) };
        SystemReport {
            endpoints: ["a", "b", "c"].map(String::from).into(),
            absences: losses.iter().map(absence).collect(),
            elections: [0].iter().chain(elections).map(election).collect(),
            ..SystemReport::default()
        }
    }

    /// Returns the downtime, the time to a new leader and the longest wait of each fault, given the outages and the slow commands.
    fn faults(system: &SystemReport, outages: &[(u64, u64)], waits: &[(u64, u64)]) -> Vec<(u64, Option<u64>, u64)> {
        let window = Window { from: Nanos::ZERO, until: Nanos(20_000 * MS) };
        let mut timeline = Timeline::new(window);
        for &(from, until) in outages {
            let outage = Outage { at_ns: from * MS, length_ns: (until - from) * MS, lasted: false, of: String::new() };
            timeline.other_outages.push(outage);
        }
        for &(from, until) in waits {
            let outcome = CommandOutcome::Slow;
            timeline.setbacks.add(AffectedCommands { due_ns: from * MS, ended_ns: until * MS, count: 1, outcome });
        }
        let faults = of(system, window, &mut timeline);
        let facts = |(fault, effect): (&FaultReport, &Effect)| {
            let longest_wait_ns = effect.disturbance.as_ref().map_or(0, |it| it.longest_wait_ns);
            (fault.gap_ns.unwrap_or(0) / MS, fault.leader_ns.map(|ns| ns / MS), longest_wait_ns / MS)
        };
        faults.iter().zip(&timeline.effects).map(facts).collect()
    }

    #[test]
    fn the_demotion_of_a_deposed_leader_belongs_to_its_election_and_another_stall_is_a_fault_of_its_own() {
        let mut system = cluster(&[], &[2000]);
        system.elections[1].contested_until = Nanos(12_000 * MS);
        assert_eq!(faults(&system, &[(12_200, 12_500), (16_000, 16_700)], &[]), [(300, None, 0), (700, None, 0)]);
    }

    #[test]
    fn a_frozen_leader_is_one_fault_that_lasts_while_commands_wait_for_it() {
        assert_eq!(
            faults(&cluster(&[(0, 1000)], &[2400]), &[(1000, 2500), (1000, 6000)], &[]),
            [(5000, Some(1400), 0)]
        );
    }

    #[test]
    fn a_silence_and_the_wait_that_begins_soon_after_it_are_one_fault() {
        assert_eq!(faults(&cluster(&[(0, 1000)], &[]), &[(1450, 4000)], &[]), [(2550, None, 0)]);
    }

    #[test]
    fn a_leader_that_hands_over_and_stops_is_one_fault_in_either_order() {
        for (lost, election, count) in [(0, 400, 1), (0, 8000, 1), (0, 15_000, 2), (1, 400, 2), (1, 2000, 2)] {
            let found = faults(&cluster(&[(lost, 1000)], &[election]), &[], &[]);
            assert_eq!(found.len(), count, "member {lost} is lost, and the election is at {election} ms");
        }
    }

    #[test]
    fn a_held_write_belongs_to_its_own_restart_although_it_outlasts_the_next() {
        let found = faults(&cluster(&[(0, 1000), (1, 2500)], &[]), &[(1000, 1060)], &[(1000, 8270), (2500, 2540)]);
        assert_eq!(found, [(60, None, 7270), (MIN_WAIT_NS / MS, None, 40)]);
    }

    #[test]
    fn slow_commands_neither_join_two_restarts_nor_move_their_start() {
        let slow: Vec<_> =
            (5..100).map(|tenth| (100 * tenth, 100 * tenth + 150)).filter(|it| it.0 % 200 == 0).collect();
        let found = faults(&cluster(&[(0, 4000), (1, 8000)], &[]), &[(4000, 4200), (8000, 8300)], &slow);
        assert_eq!(found.iter().map(|&(downtime, ..)| downtime).collect::<Vec<_>>(), [MIN_WAIT_NS / MS, 200, 300]);
    }

    #[test]
    fn short_waits_alone_are_no_fault() {
        assert_eq!(faults(&cluster(&[], &[]), &[(1000, 1080)], &[(1000, 1080), (5000, 5300)]), []);
    }

    #[test]
    fn the_pieces_of_a_failover_are_one_fault() {
        let found = faults(&cluster(&[(0, 1000)], &[3900]), &[(1000, 2500), (3800, 3950), (5000, 5200)], &[]);
        assert_eq!(found, [(1500, Some(1500), 0)]);
    }
}
