//! The laws after a fault: the cluster recovers, and all protocols take about as long.

use quorumbench_config::spec::Point;
use serde_json::Value as Json;

use super::case::{Case, FAULT_AT_S, PROTOCOLS};
use super::run::{Run, Stop, number, round_trip_s, warning};
use super::throughput::Peak;

const MAX_UTILISATION: f64 = 0.7;
const WARMUP_S: f64 = 0.5;
/// Start times of a fault, spread so that they fall at different distances from a snapshot.
const SPREAD_FAULTS_S: [f64; 8] = [1.0, 1.3, 1.7, 2.2, 2.8, 3.5, 4.3, 5.2];
/// The shortest time for which clients wait for responses at the end of a run.
const DRAIN_S: f64 = 2.0;

/// Tries the case's fault on each protocol, at a share of the `peak` throughput.
pub(super) fn after_fault(case: &Case, peak: Peak) -> Result<(), Stop> {
    let trial = Trial { case, peak, utilisation: case.utilisation };
    // Leaders are not rebalanced, so a replica that has taken over a group may halve the cluster's max throughput.
    let Some(excess) = trial.recovers()? else { return Ok(()) };
    Trial { utilisation: 0.9 * trial.utilisation / excess, ..trial }.recovers().map(drop)
}

struct Trial<'a> {
    case: &'a Case,
    peak: Peak,
    utilisation: f64,
}

impl Trial<'_> {
    /// Tries the laws. If the fault has left too little capacity for them to apply, returns by what factor the load is too high.
    fn recovers(&self) -> Result<Option<f64>, Stop> {
        let is_too_busy = |run: &Run| self.highest_utilisation(run) > MAX_UTILISATION;
        let obeys = |run: &Run| self.require_recovery(run).and_then(|()| self.require_equal_times(run));
        let mut run = self.run(4.0, 1)?;
        if run.lines().iter().any(has_lost_majority) {
            return Ok(None);
        }
        // Most cases need neither the whole allowed time, nor a mean over several random timeouts and losses.
        for repetitions in [1, 4, 16] {
            if !is_too_busy(&run) && obeys(&run).is_err() {
                run = self.run(self.observed_s(&run), repetitions)?;
            }
        }
        if is_too_busy(&run) {
            self.require_no_collapse(&run)?;
            return Ok(Some(self.highest_utilisation(&run) / MAX_UTILISATION));
        }
        self.require_recovery(&run)?;
        if self.takes_snapshots() && self.require_equal_times(&run).is_err() {
            // A snapshot during the catch-up replaces the rest of the log. All repetitions take theirs at nearly the same times.
            run = self.run_at(&SPREAD_FAULTS_S, self.observed_s(&run), 2)?;
        }
        self.require_equal_times(&run).map(|()| None)
    }

    fn run(&self, after_s: f64, repetitions: u32) -> Result<Run, Stop> {
        self.run_at(&[FAULT_AT_S], after_s, repetitions)
    }

    /// Runs a point for each protocol and each time of the fault.
    fn run_at(&self, times_s: &[f64], after_s: f64, repetitions: u32) -> Result<Run, Stop> {
        let rate = format!("{:.0}", self.utilisation * self.peak.per_s);
        let config = self.case.config(&PROTOCOLS, Some(&rate)) + &self.case.faults(times_s);
        Run::of(&config, WARMUP_S, times_s[times_s.len() - 1] + self.case.fault_s + after_s, repetitions)
    }

    fn highest_utilisation(&self, run: &Run) -> f64 {
        run.lines().iter().map(|line| self.utilisation_after(line)).fold(0.0, f64::max)
    }

    /// Returns the share of max throughput that the load is at most, during a catch-up with the leaders where the fault has left them.
    fn utilisation_after(&self, line: &Json) -> f64 {
        let [most_before, most_after] = ["start", "end"].map(|when| most_groups_led(line, when));
        // A follower that is more than its window behind needs a copy of its own, which relays would otherwise save the leader.
        let copies = if self.case.has("cluster.relays") && self.case.has("batch.window") { 2.0 } else { 1.0 };
        let utilisation = copies * self.case.far_link_slowdown() * self.utilisation;
        if most_after <= most_before {
            return utilisation;
        }
        // Clients fit their batches to the first leaders, so a busier one pays for the headers of batches that are too small.
        let headers = (number(line, "/cost/wire_bytes_per_command") / self.peak.wire_bytes_per_command).clamp(1.0, 1.5);
        utilisation * headers * most_after / most_before
    }

    /// Returns how long a run must go on after the fault to show that each protocol has recovered in time.
    fn observed_s(&self, run: &Run) -> f64 {
        run.lines().iter().map(|line| self.allowed_s(run, line)).fold(0.0, f64::max) + 2.0
    }

    /// Returns three times the time for an election, and for the spare capacity to make up for it and for the fault.
    fn allowed_s(&self, run: &Run, line: &Json) -> f64 {
        let point = run.point();
        let election_s = 2.0 * point.cluster.election_timeout.as_secs_f64() + 4.0 * round_trip_s(&point);
        let used = self.utilisation_after(line).min(MAX_UTILISATION);
        3.0 * (election_s + (election_s + self.case.fault_s + self.replay_s()) * used / (1.0 - used))
    }

    fn require_no_collapse(&self, run: &Run) -> Result<(), Stop> {
        run.lines().iter().try_for_each(|line| {
            let possible = self.utilisation * self.peak.per_s / self.utilisation_after(line).max(1.0);
            let completed = number(line, "/completed_per_s");
            run.require("recovery", completed >= 0.7 * possible, || {
                format!("{} completes {completed:.0} of a possible {possible:.0}/s", line["axes"]["protocol"])
            })
        })
    }

    fn require_recovery(&self, run: &Run) -> Result<(), Stop> {
        for line in run.lines() {
            let allowed_s = self.allowed_s(run, line);
            // Frequent snapshots stall a cluster with or without a fault, so there only the longest wait is the fault's.
            let place = if self.takes_snapshots() { "/response_ns/max" } else { "/faults/0/throughput_back_ns" };
            let back_ns = number(line, place);
            let back_s = back_ns / 1e9 - self.case.fault_s;
            let caught_up_s = if self.reports_catch_up() { number(line, "/faults/0/catch_up_ns") / 1e9 } else { 0.0 };
            let is_answered = number(line, "/errors") <= commands_behind_snapshot(line);
            run.require("recovery", back_s.max(caught_up_s) <= allowed_s && is_answered, || {
                format!(
                    "{} is back after {back_s:.2} s and caught up after {caught_up_s:.2} s of {allowed_s:.2} s, with {} errors",
                    line["axes"]["protocol"], line["errors"]
                )
            })?;
        }
        Ok(())
    }

    /// Requires downtime and catch-up times within a factor of 1.5, apart from differences that follow from the papers:
    /// the fixed timeout and the synchronization of ZAB (sections IV.A to IV.C), and Raft's volatile commit index and
    /// its appends that wait for the follower's disk (figure 2). The comments below give the effect of each.
    fn require_equal_times(&self, run: &Run) -> Result<(), Stop> {
        let point = run.point();
        let has_election = has_election(self.case, &point);
        let slack_s = election_slack_s(self.case, &point);
        let require = |name: &str, times_s: &[f64], slack_s: f64| {
            let shortest_s = times_s.iter().copied().fold(f64::INFINITY, f64::min);
            let is_equal = times_s.iter().all(|&time_s| time_s <= 1.5 * shortest_s + slack_s);
            run.require("equal protocols", is_equal, || format!("{name} takes {times_s:.2?} s"))
        };
        let seconds = |place: &str| PROTOCOLS.map(|protocol| run.mean(protocol, place) / 1e9);
        require("downtime", &seconds("/faults/0/gap_ns"), slack_s)?;
        if !self.reports_catch_up() {
            return Ok(());
        }
        let [raft, multipaxos, zab] = seconds("/faults/0/catch_up_ns");
        // Chance decides whether a snapshot falls into the catch-up.
        let stall_s = seconds("/faults/0/gap_ns").into_iter().fold(f64::INFINITY, f64::min);
        let slack_s = if self.takes_snapshots() { slack_s + stall_s } else { slack_s };
        // Only the spare capacity makes up for a later start.
        let slack_s = slack_s / (1.0 - self.highest_utilisation(run));
        // Multi-Paxos has recorded which slots are decided, so a restarted replica applies those during the election.
        let utilisation = self.highest_utilisation(run);
        let head_start_s = if has_election { self.replay_s() * utilisation / (1.0 - utilisation) } else { 0.0 };
        let multipaxos = (multipaxos + head_start_s).min(multipaxos.max(raft));
        // Raft's follower receives only as fast as its disk writes, so only there can a later snapshot replace the rest of the log.
        let may_skip_log = self.takes_snapshots() && self.case.has("cost.disk_bandwidth");
        let raft = if may_skip_log { raft.max(multipaxos) } else { raft };
        // A new leader sends to a paused replica's socket at once, but ZAB's must wait until that replica connects.
        if self.case.fault == "pause" && has_election {
            return require("catch-up", &[raft, multipaxos], slack_s);
        }
        // ZAB's follower applies nothing until it has all, where the others receive and apply at the same time.
        let applies_slowly = self.takes_snapshots() || self.has_slow_machine();
        require(
            "catch-up",
            &[raft, multipaxos, if applies_slowly { (zab / 2.0).max(zab.min(raft)) } else { zab }],
            slack_s,
        )
    }

    /// Returns the seconds of load that a restarted replica applies again, if that takes long.
    fn replay_s(&self) -> f64 {
        let restarts = ["kill", "power-off"].contains(&self.case.fault);
        if restarts && self.has_slow_machine() { WARMUP_S + FAULT_AT_S } else { 0.0 }
    }

    fn has_slow_machine(&self) -> bool {
        self.case.has("cost.command") || self.case.has("cost.slot")
    }

    /// Returns whether snapshots are so frequent that a run has several.
    fn takes_snapshots(&self) -> bool {
        self.case.has("cluster.snapshot_slots") || self.case.has("cluster.snapshot_bytes")
    }

    /// Returns false if groups are on different replicas, whose positions then cannot be compared.
    fn reports_catch_up(&self) -> bool {
        !self.case.has("cluster.copies")
    }
}

/// Returns the time by which the protocols may differ after a fault, besides a factor.
pub(super) fn election_slack_s(case: &Case, point: &Point) -> f64 {
    // A heartbeat may just have been missed, and ZAB needs up to six round trips to find its leader and synchronize.
    let steps_s = 2.0 * point.cluster.heartbeat.as_secs_f64() + 6.0 * round_trip_s(point);
    // Raft and Multi-Paxos draw their timeouts from one to two, where ZAB waits for one.
    if has_election(case, point) { steps_s + point.cluster.election_timeout.as_secs_f64() } else { steps_s }
}

fn has_election(case: &Case, point: &Point) -> bool {
    case.target == "leader" || point.cluster.groups > 1
}

/// Returns the groups that the busiest replica leads at the `start` or the `end` of the window.
pub(super) fn most_groups_led(line: &Json, when: &str) -> f64 {
    let groups_led = line["leaders"][when].as_array().into_iter().flatten().filter_map(Json::as_f64);
    groups_led.fold(1.0, f64::max)
}

pub(super) fn has_lost_majority(line: &Json) -> bool {
    let [up, of] = ["up", "of"].map(|name| line["faults"][0]["voters"][name].as_u64());
    up.zip(of).is_some_and(|(up, of)| 2 * up <= of) || warning(line, "no_majority").is_some()
}

/// Returns the commands that arrive during the longest snapshot, if the program names it and it outlasts the clients' wait at the end
/// of a run.
fn commands_behind_snapshot(line: &Json) -> f64 {
    let stalls = line["stalls"].as_array().into_iter().flatten().filter(|stall| stall["cause"] == "snapshot_write");
    let longest_s = stalls.map(|stall| number(stall, "/longest_ns") / 1e9).fold(0.0, f64::max);
    let is_named = warning(line, "snapshot_stall").is_some();
    if is_named && longest_s > DRAIN_S { longest_s * number(line, "/offered_per_s") } else { 0.0 }
}
