//! The laws under saturation: overload costs little throughput, and a fault costs all protocols about the same.

use quorumbench_node::settings::units::size_bytes;

use super::case::{Case, FAULT_AT_S, PROTOCOLS};
use super::recovery::{election_slack_s, has_lost_majority, most_groups_led};
use super::run::{Run, Stop, number};
use super::throughput::Peak;

/// The share of the possible throughput that a saturated cluster keeps.
const MIN_KEPT: f64 = 0.7;

/// Requires that an open loop at twice the `peak` throughput keeps most of it.
pub(super) fn twice_the_load(case: &Case, peak: Peak) -> Result<(), Stop> {
    let config = case.config(&[case.protocol], Some(&format!("{:.0}", 2.0 * peak.per_s)));
    let keeps = |duration_s| {
        let run = Run::of(&config, 1.0, duration_s, 1)?;
        let completed = run.mean(case.protocol, "/completed_per_s");
        run.require("overload", completed >= MIN_KEPT * peak.per_s, || {
            format!("twice the load completes {completed:.0} of {:.0}/s", peak.per_s)
        })
    };
    // A short window holds few large values, and few lost packets.
    keeps(3.0).or_else(|stop| stop.or_retry(|| keeps(15.0)))
}

/// Tries the case's fault on each protocol, in a closed loop for even seeds and under overload for odd ones.
pub(super) fn after_fault(case: &Case, peak: Peak) -> Result<(), Stop> {
    // A window of the user's choice may hold seconds of slots, and Multi-Paxos has to recover them all.
    let case = &case.with("batch.window", "0");
    let rate = (!case.seed.is_multiple_of(2)).then(|| format!("{:.0}", 1.5 * peak.per_s));
    let config = case.config(&PROTOCOLS, rate.as_deref()) + &case.faults(&[FAULT_AT_S]);
    let obeys = |after_s: f64, repetitions| {
        let run = Run::of(&config, 1.0, FAULT_AT_S + case.fault_s + after_s, repetitions)?;
        // A vote is synced behind the writes of all other groups, which on a full disk can take longer than any timeout.
        let shares_full_disk = case.has("cost.disk_bandwidth") && run.point().cluster.groups > 1;
        if shares_full_disk || run.lines().iter().any(has_lost_majority) {
            return Ok(());
        }
        require_equal_downtime(case, &run)?;
        require_no_collapse(case, &run, peak, FAULT_AT_S + case.fault_s + after_s)
    };
    // Timeouts are random, so a single one may be twice as long as another.
    obeys(3.0, 1).or_else(|stop| stop.or_retry(|| obeys(10.0, 4)))
}

fn require_equal_downtime(case: &Case, run: &Run) -> Result<(), Stop> {
    let times_s = PROTOCOLS.map(|protocol| run.mean(protocol, "/faults/0/gap_ns") / 1e9);
    let shortest_s = times_s.into_iter().fold(f64::INFINITY, f64::min);
    let allowed_s = 1.5 * shortest_s + election_slack_s(case, &run.point());
    let [raft, multipaxos, zab] = times_s;
    run.require("equal protocols", raft.max(multipaxos - phase_1_s(run)).max(zab) <= allowed_s, || {
        format!("downtime under saturation takes {times_s:.2?} s")
    })
}

/// Returns the time in which a new leader of Multi-Paxos receives a full window from each acceptor, and proposes it again.
/// It does so in each group that lost its leader.
fn phase_1_s(run: &Run) -> f64 {
    let line = &run.lines()[0];
    let speed = |key: &str| line["axes"][key].as_str().and_then(size_bytes).map_or(f64::INFINITY, |bytes| bytes as f64);
    let acceptors = run.point().cluster.replicas as f64 - 1.0;
    let window_bytes = line["chosen"]["window_bytes"].as_f64().unwrap_or(0.0) * most_groups_led(line, "start");
    2.0 * window_bytes / (speed("card") / acceptors).min(speed("bandwidth"))
}

fn require_no_collapse(case: &Case, run: &Run, peak: Peak, duration_s: f64) -> Result<(), Stop> {
    let election_s = 2.0 * run.point().cluster.election_timeout.as_secs_f64();
    // A saturated cluster has no room for a catch-up, so that follower needs a copy of its own to the end.
    let copies = if case.has("cluster.relays") { 2.0 } else { 1.0 };
    let possible = peak.per_s * (1.0 - election_s / duration_s) / copies / case.far_link_slowdown();
    PROTOCOLS.into_iter().try_for_each(|protocol| {
        // Leaders are not rebalanced.
        let kept = run.mean_of(protocol, |line| {
            let concentration = most_groups_led(line, "end") / most_groups_led(line, "start");
            number(line, "/completed_per_s") * concentration.max(1.0) / possible
        });
        run.require("overload", kept >= MIN_KEPT, || {
            format!("after the fault, {protocol} completes {kept:.2} of a possible {possible:.0}/s")
        })
    })
}
