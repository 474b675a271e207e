//! A replica or a client in virtual time.

use std::collections::BTreeMap;
use std::io;

use quorumbench_config::spec::Point;
use quorumbench_node::client::Client;
use quorumbench_node::measure::Window;
use quorumbench_node::replica::node::{NodeStats, StorageMode};
use quorumbench_node::virtual_time::disk::{Disk, Written};
use quorumbench_protocols::{Frame, Nanos, NodeId, PeerSet, Prng, Transmit};
use quorumbench_transports::ConnectionChange;

use super::intake::Intake;
use super::outlet::Outlet;
use crate::check::witness::ReplicaTrace;
use crate::cluster::faults::ActiveFaults;
use crate::cluster::nodes::build::{self, Builder, Incarnations};
use crate::cluster::nodes::client::client;
use crate::cluster::nodes::replica::Replica;
use crate::cluster::nodes::setup::RecordOptions;
use crate::cluster::reports::meter::CounterSnapshot;
use crate::cluster::reports::peer_traffic::PeerTraffic;
use crate::cluster::reports::roles::{Role, RoleCounter};
use crate::cluster::reports::stalls::{MIN_STALL_NS, Stall, StallCause, Stalls};

/// A node with its disk and its faults.
pub(super) struct Member {
    pub(super) actor: Actor,
    /// `None` for a client, which takes all its frames at once.
    pub(super) intake: Option<Intake>,
    /// Empty for a client, which sends all its frames at once.
    pub(super) outlet: Outlet,
    /// Disk of a replica; `None` where records are durable at once.
    pub(super) disk: Option<Disk>,
    /// The time in the window that the disk spent on bytes. A replica's first core keeps it for all.
    pub(super) disk_ns: u64,
    /// The time at which the disk has written the bytes of all syncs so far, which is kept there too.
    pub(super) writes_until: Nanos,
    /// The kind of the records that hold a snapshot, and the disk's bytes a second; `None` if bytes take no time.
    snapshot_cost: Option<(u8, usize)>,
    pub(super) stalls: Stalls,
    /// End of the current turn.
    pub(super) busy_until: Nanos,
    /// Time of the next turn; [`Nanos::NEVER`] if none is scheduled.
    pub(super) turn_at: Nanos,
    /// Takes no turns and loses all frames.
    pub(super) down: bool,
    pub(super) faults: ActiveFaults,
    pub(super) leads: bool,
    pub(super) reading: CounterSnapshot,
    pub(super) peer_traffic: PeerTraffic,
    /// The replicas of other regions; `None` if no [`PeerTraffic`] is counted.
    pub(super) remote: Option<PeerSet>,
    /// Connections that have changed since the last turn.
    pub(super) changes: Vec<ConnectionChange>,
    /// Bytes that have arrived during a pause, by their senders.
    pub(super) unread: BTreeMap<usize, usize>,
    seed: u64,
    /// Number of deaths so far. Events that were planned before the last one are void.
    pub(super) deaths: u32,
    /// True if the replica has lost its power, so that its connections are still open.
    pub(super) is_off: bool,
    /// The time of its last death.
    pub(super) died_at: Nanos,
    incarnations: Incarnations,
    /// Counters and traces of earlier incarnations.
    pub(super) past_stats: NodeStats,
    pub(super) past_traces: Vec<ReplicaTrace>,
}

pub(super) enum Actor {
    Replica(Box<dyn Replica>),
    Client(Box<Client>),
}

impl Member {
    pub(super) fn new(
        point: &Point,
        id: NodeId,
        seed: u64,
        record: RecordOptions,
        goes_on: &mut dyn FnMut(u64) -> bool,
    ) -> Self {
        let disk = disk(point, id, &Prng::new(seed));
        let actor = if (id.0 as usize) < point.replica_nodes() {
            let mut replica = build::build(point, id, seed, storage(disk.as_ref()));
            build::preload(point, id, &mut *replica, goes_on);
            if record.trace {
                replica.keep_trace();
            }
            if record.restarts {
                build::keep_records(point, &mut *replica);
            }
            Actor::Replica(replica)
        } else {
            Actor::Client(Box::new(client(point, id, seed, record)))
        };
        let bandwidth = disk.as_ref().and_then(|_| point.disk_of(id.0 as usize).bandwidth);
        let snapshot_cost = bandwidth.and_then(|bandwidth| Some((Builder::at(point).snapshot_record?, bandwidth)));
        Self {
            snapshot_cost,
            stalls: Stalls::default(),
            intake: matches!(actor, Actor::Replica(_)).then(|| Intake::of(point)),
            outlet: Outlet::of(point),
            actor,
            disk,
            disk_ns: 0,
            writes_until: Nanos::ZERO,
            busy_until: Nanos::ZERO,
            turn_at: Nanos::NEVER,
            down: false,
            faults: ActiveFaults::default(),
            leads: false,
            reading: CounterSnapshot::default(),
            peer_traffic: PeerTraffic::default(),
            remote: PeerTraffic::remote_replicas(point, id),
            changes: Vec::new(),
            unread: BTreeMap::new(),
            seed,
            deaths: 0,
            is_off: false,
            died_at: Nanos::ZERO,
            incarnations: Incarnations::default(),
            past_stats: NodeStats::default(),
            past_traces: Vec::new(),
        }
    }

    /// Records a stall for each large snapshot among the turn's records. The log waits while the disk writes one.
    pub(super) fn watch_snapshots(&mut self, id: NodeId, now: Nanos, window: Option<Window>) {
        let (Some((kind, bandwidth)), Some(window), Actor::Replica(replica)) =
            (self.snapshot_cost, window, &mut self.actor)
        else {
            return;
        };
        for record in replica.records().iter().filter(|record| record.head.kind == kind) {
            let longest_ns = (1e9 * record.body.len() as f64 / bandwidth as f64) as u64;
            if longest_ns >= MIN_STALL_NS && window.overlap_ns(now, now + longest_ns) > 0 {
                let at_ns = now.0.cast_signed() - window.from.0.cast_signed();
                self.stalls.add(Stall {
                    cause: StallCause::SnapshotWrite,
                    longest_ns,
                    replica: id.0,
                    at_ns,
                    commands: 0,
                    count: 1,
                });
            }
        }
    }

    /// Replaces a replica by its next incarnation, which has only the records that were durable.
    pub(super) fn restart(&mut self, point: &Point, id: NodeId, record: RecordOptions) -> io::Result<()> {
        self.down = false;
        let Actor::Replica(last) = &mut self.actor else { return Ok(()) };
        let disk = disk(point, id, &Prng::new(self.seed).fork(self.deaths.into()));
        let next = build::restart_from_memory(
            point,
            id,
            self.seed,
            storage(disk.as_ref()),
            &mut **last,
            &mut self.incarnations,
        )?;
        let Some(mut next) = next else { return Ok(()) };
        build::preload(point, id, &mut *next, &mut |_| true);
        if record.trace {
            next.keep_trace();
        }
        self.past_stats = self.past_stats.plus(last.stats());
        self.past_traces.extend(last.take_traces());
        (self.actor, self.disk, self.leads) = (Actor::Replica(next), disk, false);
        Ok(())
    }

    pub(super) fn read(&self) -> CounterSnapshot {
        let Actor::Replica(replica) = &self.actor else { return self.reading };
        // A replica that is down leads no group, whatever its memory says.
        let groups_led = if self.down { 0 } else { replica.groups_led() };
        CounterSnapshot { stats: self.past_stats.plus(replica.stats()), groups_led, ..self.reading }
    }
}

impl Actor {
    pub(super) fn inbox(&mut self) -> &mut Vec<Frame> {
        match self {
            Self::Replica(replica) => replica.inbox(),
            Self::Client(client) => &mut client.inbox,
        }
    }

    /// Takes a turn, and swaps its frames with the empty `transmits`.
    pub(super) fn turn(&mut self, now: Nanos, transmits: &mut Vec<Transmit>) {
        match self {
            Self::Replica(replica) => {
                replica.turn(now);
                std::mem::swap(replica.transmits(), transmits);
            }
            Self::Client(client) => {
                client.turn(now);
                std::mem::swap(client.transmits(), transmits);
            }
        }
    }

    /// Takes a turn whose instructions are counted. The frames are copied out, so that their list keeps its room as on a thread.
    pub(super) fn counted_turn(&mut self, now: Nanos, has_leader: bool, counter: &mut RoleCounter) -> Vec<Transmit> {
        match self {
            Self::Replica(replica) => {
                let role = if has_leader && replica.groups_led() > 0 { Role::Leader } else { Role::Follower };
                counter.take(role, &mut || replica.turn(now));
                replica.transmits().drain(..).collect()
            }
            Self::Client(client) => {
                counter.take(Role::Client, &mut || client.turn(now));
                client.transmits().drain(..).collect()
            }
        }
    }

    pub(super) fn connection(&mut self, now: Nanos, change: ConnectionChange) {
        match self {
            Self::Replica(replica) => replica.connection(now, change.peer, change.up),
            Self::Client(client) => client.connection(now, change.peer, change.up),
        }
    }

    /// Takes the size of the turn's records. A replica that is to restart has kept the records themselves.
    pub(super) fn take_written(&mut self) -> Option<Written> {
        let Self::Replica(replica) = self else { return None };
        let records = replica.records();
        let written = Written::of(records);
        records.clear();
        written
    }

    /// Returns the slots that this incarnation has applied.
    pub(super) fn slots(&self) -> u64 {
        if let Self::Replica(replica) = self { replica.stats().slots } else { 0 }
    }

    /// Returns the commands that the last turn applied or read.
    pub(super) fn commands(&self) -> u64 {
        if let Self::Replica(replica) = self { replica.last_turn().commands } else { 0 }
    }

    pub(super) fn deadline(&self) -> Nanos {
        match self {
            Self::Replica(replica) => replica.deadline(),
            Self::Client(client) => client.deadline(),
        }
    }
}

fn storage(disk: Option<&Disk>) -> StorageMode {
    if disk.is_some() { StorageMode::Deferred } else { StorageMode::Immediate }
}

/// Creates a replica's disk; `None` where a sync takes no time, so that records are durable at once.
fn disk(point: &Point, id: NodeId, prng: &Prng) -> Option<Disk> {
    let disk = point.disk_of(id.0 as usize);
    disk.takes_time().then(|| Disk::with_group_commit(disk, prng.fork(DISK)))
}

/// The random stream of a replica's disk.
const DISK: u64 = u64::MAX;
