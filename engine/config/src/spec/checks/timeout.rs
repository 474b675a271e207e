//! Compares the election timeout with the work that nothing can interrupt: one turn, and syncs. Only the config decides, and never
//! the outcome, which would then excuse itself.
//!
//! The heartbeats of the built-in protocols overtake a large slot. Those of a library wait for it.

use std::fmt;
use std::time::Duration;

use quorumbench_node::settings::units::duration_text;
use quorumbench_node::virtual_time::nics::nic_ns;
use quorumbench_protocols::Head;

use crate::spec::keys::{BLOCKING, COMMAND, ELECTION_TIMEOUT, SEND, SLOT};
use crate::spec::settings::point::{Batch, Point};
use crate::text::{bytes_text, time_text};

/// An election timeout that expires although no replica has failed.
#[derive(Clone, Copy, Debug)]
pub struct ShortTimeout {
    timeout: Duration,
    cause: Cause,
    /// The time that the cause takes.
    time: Duration,
    /// The longest time without news from a leader or a voter.
    silence: Duration,
}

#[derive(Clone, Copy, Debug)]
enum Cause {
    /// Heartbeats wait behind a slot of one command.
    Value { bytes: usize },
    /// Heartbeats wait behind a slot of several.
    Batch { bytes: usize },
    /// Heartbeats wait for the CPU.
    Turn,
    /// A candidate and then its voters sync their votes.
    Votes,
    /// Heartbeats wait for a sync that blocks its replica.
    Sync,
}

impl Point {
    /// Finds a reason in the config why a timeout can expire although no replica has failed.
    ///
    /// The timeout must exceed each of these times, and the warning suggests twice the time that is needed:
    ///
    /// - `cluster.heartbeat` plus the CPU time of one slot with the largest value of `load.payload`. A library or a
    ///   guest protocol also needs the time for all copies of that slot to pass the NICs and links.
    /// - With `storage.blocking`, `cluster.heartbeat` plus the longest sync of the slowest simulated disk.
    /// - With faults, an election: two median syncs of a simulated disk, and the round trip to a quorum.
    pub fn short_timeout(&self) -> Option<ShortTimeout> {
        // Only a fault leads to a further election, and the commands that have waited for its winner fill their batches.
        let has_faults = !self.faults().is_empty();
        let in_slot = self.timeout_in_slot(1).or_else(|| self.timeout_in_slot(self.slot_commands(has_faults)));
        let in_sync = in_slot.or_else(|| self.timeout_in_sync(1.0));
        if has_faults { in_sync.or_else(|| self.timeout_in_election()) } else { in_sync }
    }

    /// Returns the commands that a slot is sure to have at some time. Without a backlog, only a closed loop fills its batches.
    fn slot_commands(&self, has_backlog: bool) -> usize {
        if self.load.arrival.is_open() && !has_backlog {
            return 1;
        }
        let in_log = if self.reads_apart().is_some() { 1.0 - self.read_share() } else { 1.0 };
        let commands = self.max_in_flight_per_sender().min(self.batch.commands);
        ((in_log * commands as f64) as usize).max(1)
    }

    /// Finds that followers time out while the leader replicates a slot of so many commands.
    fn timeout_in_slot(&self, commands: usize) -> Option<ShortTimeout> {
        if !self.has_timed_elections() {
            return None;
        }
        let bytes = self.slot_bytes(commands);
        let mut sending = Duration::ZERO;
        if self.cluster.protocol.is_guest() && !self.cluster.protocol.is_system() {
            sending = (0..).zip(self.first_leaders()).map(|(group, id)| self.sending_time(group, id, bytes)).max()?;
        }
        let turns = self.turn_time(bytes);
        let (cause, time) = match () {
            () if turns >= sending => (Cause::Turn, turns),
            () if bytes < 2 * self.slot_bytes(1) => (Cause::Value { bytes }, sending),
            () => (Cause::Batch { bytes }, sending),
        };
        self.timeout_within(cause, time, self.cluster.heartbeat + sending + turns)
    }

    /// Finds that candidates time out before the votes of a quorum are durable.
    fn timeout_in_election(&self) -> Option<ShortTimeout> {
        if !self.has_timed_elections() || !self.is_virtual() {
            return None;
        }
        if self.get(&BLOCKING) {
            // The candidate's clock stops during its own sync.
            return self.timeout_in_sync(0.5);
        }
        let mut syncs: Vec<_> = self.voters_of(0).iter().map(|id| self.disk_of(id.0 as usize).sync.median()).collect();
        syncs.sort_unstable();
        let time = 2 * *syncs.get(self.quorums().phase1().checked_sub(1)?)?;
        self.timeout_within(Cause::Votes, time, time + self.quorum_round_trip(self.first_leader(0)?, 1))
    }

    /// Finds that replicas time out while another waits for a sync, at this quantile of the slowest simulated disk.
    fn timeout_in_sync(&self, share: f64) -> Option<ShortTimeout> {
        if !self.has_timed_elections() || !self.is_virtual() || !self.get::<bool>(&BLOCKING) {
            return None;
        }
        let time = Duration::from_nanos((0..self.voters()).map(|id| self.disk_of(id).sync.quantile_ns(share)).max()?);
        self.timeout_within(Cause::Sync, time, self.cluster.heartbeat + time)
    }

    /// Returns whether replicas elect their leader, over links whose speed the config states.
    fn has_timed_elections(&self) -> bool {
        self.cluster.protocol.elects() && self.has_links() && self.copies() > 1
    }

    fn timeout_within(&self, cause: Cause, time: Duration, silence: Duration) -> Option<ShortTimeout> {
        let timeout = self.cluster.election_timeout;
        (silence >= timeout).then_some(ShortTimeout { timeout, cause, time, silence })
    }

    /// Returns the bytes of a slot whose largest command is the largest of the load.
    fn slot_bytes(&self, commands: usize) -> usize {
        let largest = if self.read_share() < 1.0 { self.payloads().largest() } else { 0 };
        self.frame_bytes(commands, largest + self.writes_among(commands - 1) * self.payloads().mean())
    }

    /// Returns how many of a slot's commands are writes. Reads that bypass the log leave its slots to the writes.
    fn writes_among(&self, commands: usize) -> usize {
        let share = 1.0 - self.read_share();
        (commands as f64 * if self.reads_apart().is_some() { share.ceil() } else { share }) as usize
    }

    /// Returns the bytes of the frame for a slot whose commands have so many bytes of values in all.
    fn frame_bytes(&self, commands: usize, values: usize) -> usize {
        let batch = Batch::HEADER_BYTES + commands * self.command_overhead() + values;
        Head::BYTES + self.envelope_bytes() + batch.min(self.batch.bytes)
    }

    /// Returns the time until the last voter has a frame of a leader, without the delays of the links. The copies of one sender
    /// share its NIC, and a relay passes on only whole frames.
    fn sending_time(&self, group: u16, leader: usize, bytes: usize) -> Duration {
        let hops = self.hops(group, leader);
        let through_nic = self.nic().map_or(Duration::ZERO, |nic| Duration::from_nanos(nic_ns(bytes as u64, nic)));
        let mut arrivals = vec![Duration::ZERO; self.replica_nodes()];
        for hop in &hops {
            let [from, to] = [hop.from, hop.to].map(|id| id.0 as usize);
            let copies = hops.iter().filter(|other| other.from == hop.from).count() as u32;
            let on_link = self.way(from, to).bandwidth.map_or(0.0, |bandwidth| bytes as f64 / bandwidth as f64);
            arrivals[to] = arrivals[from] + (copies * through_nic).max(Duration::from_secs_f64(on_link));
        }
        arrivals.into_iter().take(self.voters()).max().unwrap_or_default()
    }

    /// Returns the simulated CPU time of a leader's turn that sends a slot, and of the follower's that receives it. A turn applies
    /// at least one command.
    fn turn_time(&self, bytes: usize) -> Duration {
        if !self.is_virtual() {
            return Duration::ZERO;
        }
        let per_frame = self.cost.frame + self.cost.kib.mul_f64(bytes as f64 / 1024.0);
        let per_copy = per_frame + self.get::<Duration>(&SEND);
        let applying = self.get::<Duration>(&SLOT) + self.get::<Duration>(&COMMAND);
        let copies = self
            .first_leader(0)
            .map_or(0, |leader| self.hops(0, leader).iter().filter(|hop| hop.from.0 as usize == leader).count() as u32);
        2 * self.cost.turn + per_frame + copies * per_copy + applying
    }
}

impl ShortTimeout {
    /// Says what takes too long.
    pub fn evidence(&self) -> String {
        let time = time_text(self.time.as_nanos() as f64);
        match self.cause {
            Cause::Value { bytes } | Cause::Batch { bytes } => {
                format!("heartbeats wait {time} behind the copies of one slot of {}", bytes_text(bytes as f64))
            }
            Cause::Turn => format!("heartbeats wait {time} for the CPU time that [cost] gives one slot"),
            Cause::Votes => format!("an election waits {time} for two syncs"),
            Cause::Sync => format!("heartbeats wait {time} for a sync, because {BLOCKING} is set"),
        }
    }

    /// Returns the warning for a point in which no healthy leader was deposed.
    pub fn text_without_elections(&self) -> String {
        if !matches!(self.cause, Cause::Sync) {
            return self.to_string();
        }
        let (key, timeout) = (ELECTION_TIMEOUT.full(), duration_text(self.timeout));
        format!(
            "a {key} of {timeout} can depose a healthy leader: {}; to rule that out, raise it {}",
            self.evidence(),
            self.remedy()
        )
    }

    /// Returns the end of a sentence that begins with "raise" and the key.
    pub fn remedy(&self) -> String {
        let enough = Duration::from_millis((2 * self.silence).as_millis().next_multiple_of(10) as u64);
        let other = match self.cause {
            Cause::Value { .. } => ", or lower load.payload",
            Cause::Batch { .. } => ", or lower batch.bytes",
            Cause::Turn | Cause::Votes | Cause::Sync => "",
        };
        format!("to \"{}\"{other}", duration_text(enough))
    }
}

impl fmt::Display for ShortTimeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, timeout) = (ELECTION_TIMEOUT.full(), duration_text(self.timeout));
        write!(f, "a {key} of {timeout} is too short: {}; raise it {}", self.evidence(), self.remedy())
    }
}

/// Notes a timeout that is too short however the run goes.
pub(in crate::spec) fn note(point: &Point) -> Option<String> {
    Some(point.timeout_in_slot(point.slot_commands(false)).or_else(|| point.timeout_in_election())?.to_string())
}
