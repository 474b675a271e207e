//! The work of nodes, in the units that `[cost]` has prices for.

use quorumbench_config::spec::keys::{COMMAND, FRAME, KIB, SEND, SLOT, TURN};
use quorumbench_config::spec::{Key, Point};
use quorumbench_protocols::{NodeId, PeerSet, Recipients, Transmit};

use super::node_report::NodeReport;

/// The work of a node, in a turn or in the window.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    pub turns: u64,
    /// Frames and bytes, received or sent.
    pub frames: u64,
    pub bytes: u64,
    pub sends: u64,
    pub slots: u64,
    pub commands: u64,
}

/// The CPU times of `[cost]`, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Prices {
    pub(crate) turn: u64,
    pub(crate) frame: u64,
    pub(crate) kib: u64,
    pub(crate) send: u64,
    pub(crate) slot: u64,
    pub(crate) command: u64,
}

impl Prices {
    pub(crate) fn of(point: &Point) -> Self {
        let times = [
            point.cost.turn,
            point.cost.frame,
            point.cost.kib,
            point.get(&SEND),
            point.get(&SLOT),
            point.get(&COMMAND),
        ];
        let [turn, frame, kib, send, slot, command] = times.map(|time| time.as_nanos() as u64);
        Self { turn, frame, kib, send, slot, command }
    }

    pub(crate) fn cpu_ns(&self, work: &Work) -> u64 {
        self.parts_ns(work).iter().sum()
    }

    /// Returns the time for sending or receiving so many frames, with so many bytes in all.
    pub(crate) fn frames_ns(&self, frames: u64, bytes: u64) -> u64 {
        self.frame * frames + self.kib * bytes / 1024
    }

    /// Returns the time that a replica's turn spends at most on each kind of work: frames of peers, requests, slots and reads.
    /// It is long enough to hide the fixed costs of a turn, and short enough for heartbeats to leave in time.
    ///
    /// The time is 32 times a turn's fixed costs, about 0.2 ms by default, and at most an eighth of the election
    /// timeout. Short turns let the leader and its followers work at the same time.
    ///
    /// For each batch, a leader pays `cost.slot` once, `cost.command` for each command, and `cost.frame` and `cost.kib`
    /// once for each replica. Because of the fixed costs, max throughput is a few percent below what these costs allow.
    /// To reach it, a closed loop needs enough batches in flight to cover the round trip, plus one.
    pub(crate) fn work_per_turn_ns(&self, point: &Point) -> u64 {
        self.work_with_peers_ns(point, (point.copies() - 1 + point.load.clients.min(MAX_CLIENTS_PER_TURN)) as u64)
    }

    /// Returns that time for a replica which exchanges frames with this number of peers.
    /// The follower of a single group has only one peer, and so applies slots in shorter turns.
    pub(crate) fn work_with_peers_ns(&self, point: &Point, peers: u64) -> u64 {
        let fixed_ns = self.turn + peers * (self.send + 2 * self.frame);
        (WORK_PER_FIXED_COST * fixed_ns).max(MIN_WORK_NS).min(max_work_ns(point))
    }

    /// Returns the full batches that a leader can send to all followers without delaying its heartbeats.
    pub(crate) fn batches_per_turn(&self, point: &Point) -> usize {
        let bytes = (point.full_batch() * point.command_bytes()) as u64;
        let batch_ns = (point.copies() - 1) as u64 * self.frames_ns(1, bytes);
        max_work_ns(point).checked_div(batch_ns).map_or(usize::MAX, |batches| batches.max(1) as usize)
    }

    fn parts_ns(&self, work: &Work) -> [u64; 6] {
        [
            self.turn * work.turns,
            self.frame * work.frames,
            self.kib * work.bytes / 1024,
            self.send * work.sends,
            self.slot * work.slots,
            self.command * work.commands,
        ]
    }
}

/// Returns the time for one kind of work in a turn that still lets heartbeats leave in time.
/// It also limits the sending of batches that have waited, and the sending to all peers together.
pub(crate) fn max_work_ns(point: &Point) -> u64 {
    point.cluster.election_timeout.as_nanos() as u64 / 8
}

/// The work of a full turn, as a multiple of the costs that any turn has.
const WORK_PER_FIXED_COST: u64 = 32;
/// Shorter turns would only make the simulation slow.
const MIN_WORK_NS: u64 = 100_000;
/// With more clients, responses are a cost of each batch, and no longer one of each turn.
const MAX_CLIENTS_PER_TURN: usize = 8;

impl Work {
    /// Returns the key of `[cost]` that accounts for most of this work's CPU time.
    pub(crate) fn costliest(&self, point: &Point) -> &'static Key {
        let parts = [&TURN, &FRAME, &KIB, &SEND, &SLOT, &COMMAND].into_iter().zip(Prices::of(point).parts_ns(self));
        parts.max_by_key(|&(_, ns)| ns).map_or(&TURN, |(key, _)| key)
    }

    /// Returns the share of that time which larger batches would not save.
    pub(crate) fn share_per_command(&self, point: &Point) -> f64 {
        let parts @ [_, _, bytes_ns, _, _, commands_ns] = Prices::of(point).parts_ns(self);
        (bytes_ns + commands_ns) as f64 / parts.iter().sum::<u64>().max(1) as f64
    }

    pub fn of(NodeReport { usage, stats, sends, .. }: &NodeReport) -> Self {
        Self {
            turns: stats.turns,
            frames: usage.counters.sent_frames + usage.counters.received_frames,
            bytes: usage.counters.sent_bytes + usage.counters.received_bytes,
            sends: *sends,
            slots: stats.slots,
            commands: stats.commands + stats.reads,
        }
    }
}

/// Counts the peers that a turn sends to. A transport writes once to each.
pub(crate) fn sends(transmits: &[Transmit]) -> u64 {
    const CAPACITY: u32 = PeerSet::CAPACITY as u32;
    // Replicas and clients together fill at most two sets.
    let mut peers = [PeerSet::EMPTY; 2];
    for transmit in transmits {
        match transmit.to {
            Recipients::Peers(more) => peers[0] = peers[0] | more,
            Recipients::One(NodeId(id)) => {
                let set = &mut peers[usize::from(id >= CAPACITY)];
                *set = set.with(NodeId(id % CAPACITY));
            }
        }
    }
    (peers[0].len() + peers[1].len()) as u64
}
