//! Compares the election timeout with the work that nothing can interrupt: sending one slot, one turn, and syncs.

use std::fmt;
use std::time::Duration;

use quorumbench_node::settings::units::duration_text;
use quorumbench_node::virtual_time::nics::{nic_ns, shared_nic_ns};
use quorumbench_protocols::Head;

use crate::spec::keys::{BLOCKING, COMMAND, ELECTION_TIMEOUT, SEND, SLOT};
use crate::spec::settings::point::{Batch, Point};
use crate::text::{bytes_text, time_text};

/// TCP's shortest retransmission timeout, and its double for a packet that is lost twice.
const MAX_RETRANSMISSION: Duration = Duration::from_millis(200 + 400);

/// An election timeout that expires although no replica has failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShortTimeout {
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
    /// A slot shares its NICs with the slots of other groups, or with responses to reads.
    SharedNics { bytes: usize },
    /// A connection stalls until a lost packet is sent again.
    Retransmission,
}

impl Point {
    /// Returns the most commands that the load can put into one slot.
    pub(crate) fn max_slot_commands(&self) -> usize {
        self.max_in_flight_per_sender().clamp(1, self.batch.commands)
    }

    /// Finds that followers time out while the leader replicates a slot of so many commands.
    pub(crate) fn timeout_in_slot(&self, commands: usize) -> Option<ShortTimeout> {
        self.timeout_in_bytes(self.slot_bytes(commands))
    }

    /// Finds that followers time out while the leader replicates a full slot with unusually many large values.
    pub(crate) fn timeout_in_large_slot(&self) -> Option<ShortTimeout> {
        self.timeout_in_bytes(self.large_slot_bytes())
    }

    fn timeout_in_bytes(&self, bytes: usize) -> Option<ShortTimeout> {
        if !self.has_timed_elections() {
            return None;
        }
        let sending = (0..).zip(self.first_leaders()).map(|(group, id)| self.sending_time(group, id, bytes)).max()?;
        let turns = self.turn_time(bytes);
        let (cause, time) = match () {
            () if turns > sending => (Cause::Turn, turns),
            () if bytes < 2 * self.slot_bytes(1) => (Cause::Value { bytes }, sending),
            () => (Cause::Batch { bytes }, sending),
        };
        self.short_timeout(cause, time, self.cluster.heartbeat + sending + turns)
    }

    /// Finds a cause of stalls that last `1 / parts` of the timeout only at worst. It explains a timeout, and predicts none.
    pub(crate) fn timeout_at_worst(&self, parts: u32) -> Option<ShortTimeout> {
        if !self.has_timed_elections() {
            return None;
        }
        let stall = |cause, time| self.short_timeout(cause, time, parts * (self.cluster.heartbeat + time));
        let bytes = self.large_slot_bytes();
        // With several groups, or with values to read, each replica may send to every node, and receive from every node.
        let nic = self.nic().filter(|_| self.cluster.groups > 1 || self.read_share() > 0.0);
        let connections = (self.servers() - 1 + self.load.clients) * self.cores();
        let shared = nic.map(|nic| Duration::from_nanos(shared_nic_ns(bytes as u64, connections, nic)));
        let lossy = self.has_unsteady_links().then(|| MAX_RETRANSMISSION + self.longest_way());
        let in_nics = shared.and_then(|time| stall(Cause::SharedNics { bytes }, time));
        in_nics.or_else(|| stall(Cause::Retransmission, lossy?))
    }

    /// Finds that a backlog of slots for rotating relays shares the leader's NIC among the connections to all followers.
    pub(crate) fn timeout_in_rotation(&self) -> Option<ShortTimeout> {
        if !self.has_timed_elections() || !self.routes()?.rotates() {
            return None;
        }
        let bytes = self.large_slot_bytes();
        let time = Duration::from_nanos(shared_nic_ns(bytes as u64, self.servers() - 1, self.nic()?));
        self.short_timeout(Cause::SharedNics { bytes }, time, self.cluster.heartbeat + time)
    }

    /// Finds that candidates time out before the votes of a quorum are durable.
    pub(crate) fn timeout_in_election(&self) -> Option<ShortTimeout> {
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
        self.short_timeout(Cause::Votes, time, time + self.quorum_round_trip(self.first_leader(0)?, 1))
    }

    /// Finds that replicas time out while another waits for a sync, at this quantile of the slowest simulated disk.
    pub(crate) fn timeout_in_sync(&self, share: f64) -> Option<ShortTimeout> {
        if !self.has_timed_elections() || !self.is_virtual() || !self.get::<bool>(&BLOCKING) {
            return None;
        }
        let time = Duration::from_nanos((0..self.voters()).map(|id| self.disk_of(id).sync.quantile_ns(share)).max()?);
        self.short_timeout(Cause::Sync, time, self.cluster.heartbeat + time)
    }

    /// Finds that a blocking sync of this measured `time` has silenced a replica for `1 / parts` of the timeout.
    pub(crate) fn timeout_in_write(&self, time: Duration, parts: u32) -> Option<ShortTimeout> {
        if !self.has_timed_elections() || !self.get::<bool>(&BLOCKING) {
            return None;
        }
        self.short_timeout(Cause::Sync, time, parts * (self.cluster.heartbeat + time))
    }

    /// Returns whether replicas elect their leader, over links whose speed the config states.
    fn has_timed_elections(&self) -> bool {
        self.cluster.protocol.elects() && self.has_links() && self.copies() > 1
    }

    fn short_timeout(&self, cause: Cause, time: Duration, silence: Duration) -> Option<ShortTimeout> {
        let timeout = self.cluster.election_timeout;
        (silence >= timeout).then_some(ShortTimeout { timeout, cause, time, silence })
    }

    /// Returns the bytes of a slot whose largest command is the largest of the load.
    fn slot_bytes(&self, commands: usize) -> usize {
        let largest = if self.read_share() < 1.0 { self.payloads().largest() } else { 0 };
        self.frame_bytes(commands, largest + self.writes_among(commands - 1) * self.payloads().mean())
    }

    /// Returns the bytes of a full slot that has drawn unusually many large values.
    fn large_slot_bytes(&self) -> usize {
        let commands = self.max_slot_commands();
        let writes = self.writes_among(commands);
        let values =
            (writes * self.payloads().mean() + self.excess_bytes(writes)).min(writes * self.payloads().largest());
        self.frame_bytes(commands, values).max(self.slot_bytes(commands))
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
    pub(crate) fn evidence(&self) -> String {
        let time = time_text(self.time.as_nanos() as f64);
        match self.cause {
            Cause::Value { bytes } | Cause::Batch { bytes } => {
                format!("heartbeats wait {time} behind the copies of one slot of {}", bytes_text(bytes as f64))
            }
            Cause::SharedNics { bytes } => {
                format!("a slot of {} can take {time} on NICs that other traffic shares", bytes_text(bytes as f64))
            }
            Cause::Retransmission => format!("lost packets can stall a connection for {time}"),
            Cause::Turn => format!("heartbeats wait {time} for the CPU time that [cost] gives one slot"),
            Cause::Votes => format!("an election waits {time} for two syncs"),
            Cause::Sync => format!("heartbeats wait {time} for a sync, because {BLOCKING} is set"),
        }
    }

    /// Returns the warning for a point in which no healthy leader was deposed.
    pub(crate) fn text_without_elections(&self) -> String {
        if !matches!(self.cause, Cause::Sync | Cause::Retransmission) {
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
    pub(crate) fn remedy(&self) -> String {
        let enough = Duration::from_millis((2 * self.silence).as_millis().next_multiple_of(10) as u64);
        let other = match self.cause {
            Cause::Value { .. } => ", or lower load.payload",
            Cause::Batch { .. } | Cause::SharedNics { .. } => ", or lower batch.bytes",
            Cause::Turn | Cause::Votes | Cause::Sync | Cause::Retransmission => "",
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

/// Notes a timeout that is too short however the run goes. Only a closed loop is sure to fill its batches.
pub(in crate::spec) fn note(point: &Point) -> Option<String> {
    let in_log = if point.reads_apart().is_some() { 1.0 - point.read_share() } else { 1.0 };
    let commands = if point.load.arrival.is_open() { 1 } else { (in_log * point.max_slot_commands() as f64) as usize };
    Some(point.timeout_in_slot(commands.max(1)).or_else(|| point.timeout_in_election())?.to_string())
}
