//! Warnings about a setting that decided a point's figures.

use crate::cluster::{Event, EventKind, Outcome};
use crate::diagnosis::warnings::LIVELOCK;
use crate::results::{PointRecord, PointWarning};
use crate::spec::{Cap, Point, Spec, duration_text};
use crate::text::{joined, thousands, time_text};
use quorumbench_node::measure::Outage;

/// The most that a leader has in flight to one follower: the protocols' private `MAX_WINDOWS_SENT` and `MAX_SLOTS_SENT`.
const FOLLOWER_WINDOWS: usize = 8;
const FOLLOWER_SLOTS: usize = 1 << 17;

pub fn warnings(point: &Point, outcome: &Outcome, result: &PointRecord) -> impl Iterator<Item = PointWarning> + use<> {
    let protocol = point.cluster.protocol;
    let has_distances =
        point.has_links() && protocol.has_leader() && !protocol.is_floor() && protocol.info().uses_transports;
    let window = has_distances.then(|| slow_recovery(point, outcome).or_else(|| far_follower(point, outcome)));
    let proposers = livelock(point, outcome).or_else(|| more_proposers(point, outcome, result));
    let resend = resend_limited(point, outcome);
    [window.flatten(), proposers, resend, idle_cpu(point), partly_preloaded(point)].into_iter().flatten()
}

/// Warns if a second limit makes a point equal to another of its sweep. A config that varies that limit too knows of it.
pub fn capped_setting(spec: &Spec, point: &Point) -> Option<PointWarning> {
    point.batch_caps().into_iter().chain(point.load_caps()).find_map(|cap| {
        let Cap { key, by, .. } = cap;
        let equal: Vec<String> =
            spec.values(key).iter().filter(|it| cap.holds_back(it)).map(ToString::to_string).collect();
        if equal.len() < 2 || spec.values(by).len() > 1 || !cap.holds_back(point.coordinate(key)?) {
            return None;
        }
        let (key, limit, by) = (key.full(), point.coordinate(by)?, by.full());
        Some(PointWarning::new(
            "capped_setting",
            format!("with {by}={limit}, {key}={} are the same cluster; raise {by}", joined(&equal, "and")),
        ))
    })
}

fn partly_preloaded(point: &Point) -> Option<PointWarning> {
    let [loaded, all] = [point.preloaded_keys(), point.load.keys.count()];
    (point.preloads() && loaded < all).then(|| {
        let [loaded, all] = [loaded, all].map(|keys| thousands(keys as f64));
        PointWarning::new(
            "partly_preloaded",
            format!("only {loaded} of {all} keys fit into load.preload_limit; raise it, or lower load.keys"),
        )
    })
}

/// Warns if CPU time tells only how many threads there are.
fn idle_cpu(point: &Point) -> Option<PointWarning> {
    let is_idle = point.cluster.wait.polls() && point.load.arrival.is_open() && !point.is_virtual();
    is_idle.then(|| {
        PointWarning::new("idle_cpu", "cpu includes the polling of idle nodes, unless cluster.wait is \"block\"")
    })
}

/// Warns if a leader that a fault brought about cannot commit twice the load with its window, and so is long at the backlog.
fn slow_recovery(point: &Point, outcome: &Outcome) -> Option<PointWarning> {
    let offered = outcome.offered_per_s(point).filter(|_| !outcome.faults.is_empty())?;
    let elected = outcome.events.iter().filter(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
    let (round_trip, leader) =
        elected.map(|event| (point.quorum_round_trip(event.node.0 as usize, 1), event.node.0)).max()?;
    let commands = point.batch.window * point.batch.commands * usize::from(point.cluster.groups);
    let most = commands as f64 / round_trip.as_secs_f64();
    (most < 2.0 * offered).then(|| {
        PointWarning::new(
            "window_limited",
            format!(
                "as the leader, replica {leader} can commit at most {} commands/s, which slows the \
             recovery; raise batch.window",
                thousands(most)
            ),
        )
    })
}

/// Warns if a replica is so far from the first leader that it gets fewer slots than are committed.
fn far_follower(point: &Point, outcome: &Outcome) -> Option<PointWarning> {
    let leader = point.first_leader(0).filter(|_| !point.is_sharded())?;
    let followers = (0..point.servers()).filter(|&id| id != leader);
    let (round_trip, follower) = followers.map(|id| (point.round_trip(leader, id, 1), id)).max()?;
    let most = (FOLLOWER_WINDOWS * point.batch.window).min(FOLLOWER_SLOTS) as f64 / round_trip.as_secs_f64();
    let committed = outcome.busiest.slots as f64 * 1e9 / outcome.window_ns as f64 / f64::from(point.cluster.groups);
    (most < committed).then(|| {
        PointWarning::new(
            "window_limited",
            format!(
                "replica {follower} gets at most {} of {} slots per second, and falls behind; raise \
             batch.window",
                thousands(most),
                thousands(committed)
            ),
        )
    })
}

/// Warns if an outage ended with the clients' time-out, and not with an election or the end of a fault.
fn resend_limited(point: &Point, outcome: &Outcome) -> Option<PointWarning> {
    let resend_ns = point.resend_time().as_nanos() as u64;
    let trip_ns = resend_ns / 20 + 4 * point.longest_way().as_nanos() as u64;
    let is_timed = |outage: &Outage| {
        let end = (outage.at_ns + outage.length_ns).cast_signed();
        let is_cause = |event: &Event| (end - 2 * trip_ns.cast_signed()..=end).contains(&event.at_ns);
        let is_timeout = (1..=2).any(|count| outage.length_ns.abs_diff(count * resend_ns) <= trip_ns);
        is_timeout && !outage.lasted && 4 * trip_ns < resend_ns && !outcome.events.iter().any(is_cause)
    };
    let effects = &outcome.recording.timeline.as_ref()?.effects;
    let has_resent = outcome.faults.iter().any(|fault| fault.resent > 0);
    (has_resent && effects.iter().filter_map(|effect| effect.outage.as_ref()).any(is_timed)).then(|| {
        PointWarning::new(
            "resend_limited",
            format!(
                "downtime ended only when clients resent their commands, after load.resend ({}); lower it \
             to see the protocol's own recovery time",
                duration_text(point.load.resend)
            ),
        )
    })
}

/// Warns if proposers overtook each other without end (*Paxos Made Simple*, section 2.4). Without a majority, each begins a round
/// only once an election timeout.
fn livelock(point: &Point, outcome: &Outcome) -> Option<PointWarning> {
    let (rounds, slots) = (outcome.together.rounds, outcome.busiest.slots);
    let timeouts = outcome.window_ns / point.cluster.election_timeout.as_nanos() as u64 + 1;
    let explained = timeouts * point.servers() as u64 * u64::from(point.cluster.groups);
    (rounds > explained + MAX_ROUNDS_PER_SLOT * slots).then(|| {
        PointWarning::new(
            LIVELOCK,
            format!(
                "{} rounds of phase 1, one every {}, decided {} slots, with a cluster.backoff of {}; raise it",
                thousands(rounds as f64),
                time_text(outcome.window_ns as f64 / rounds as f64),
                thousands(slots as f64),
                duration_text(point.cluster.backoff)
            ),
        )
    })
}

const MAX_ROUNDS_PER_SLOT: u64 = 100;

/// Warns if resent batches made replicas compete that were not meant to propose.
fn more_proposers(point: &Point, outcome: &Outcome, result: &PointRecord) -> Option<PointWarning> {
    let proposers = outcome.totals.iter().filter(|stats| stats.rounds > 0).count();
    let meant = point.homes() * usize::from(point.cluster.groups);
    (proposers > meant && result.resent > 0 && result.cost.rounds_per_slot? > 1.2).then(|| {
        PointWarning::new(
            "more_proposers",
            format!(
                "{proposers} replicas proposed, because clients switched replicas after load.resend; \
             raise it unless a fault caused that"
            ),
        )
    })
}
