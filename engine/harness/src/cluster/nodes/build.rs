//! Builds a point's replicas.

use std::io;

use quorumbench_config::installed::Installed;
use quorumbench_config::spec::keys::{BLOCKING, MAX_BURST, MAX_QUEUE, MAX_RATE, POLICY, TRAILING_SLOTS};
use quorumbench_config::spec::settings::byzantine::ByzantineName;
use quorumbench_config::spec::settings::shedding::Policy;
use quorumbench_config::spec::{Batch, EntryName, MachineName, Point};
use quorumbench_node::relays::{RelayOptions, Relaying};
use quorumbench_node::replica::machine::AnyMachine;
use quorumbench_node::replica::node::{
    self, BlockingSyncs, ByteWindow, LeaderBatching, MemoryLog, Node, Shedding, SnapshotPolicy, StorageMode, TurnBudget,
};
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::twins::{BYZANTINE_REPLICA, Twins};
use quorumbench_protocols::{Config, Malformed, NodeId, PeerSet, Prng, Protocol, Record};
use serde::{Deserialize, Serialize};

use super::groups::{self, Groups};
use super::log::{Log, LogPlace};
use super::replica::{MeasuredStore, Replica};
use super::setup::NodeSetup;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::orders::AppliedSlots;
use crate::cluster::reports::work::Prices;

/// The builder of each protocol with a log, by its name.
pub(crate) static BUILDERS: Installed<(&str, Builder)> = Installed::empty();

/// The functions that build replicas of one protocol.
#[derive(Clone, Copy, Debug)]
pub struct Builder {
    build: fn(&Point, NodeId, u64, StorageMode) -> Box<dyn Replica>,
    restart: fn(&Point, NodeId, u64, StorageMode, Vec<MemoryLog>) -> Recovered,
    recover: fn(&Point, NodeId, u64, Vec<Record>) -> Recovered,
    pub(crate) snapshot_record: Option<u8>,
}

/// A replica that was rebuilt from its records, unless its protocol never wrote one of them.
type Recovered = Result<Box<dyn Replica>, Malformed>;

impl Builder {
    pub const fn of<P: Protocol + Send + 'static>() -> Self {
        Self {
            build: build_as::<P>,
            restart: restart_as::<P>,
            recover: recover_as::<P>,
            snapshot_record: P::SNAPSHOT_RECORD,
        }
    }

    pub fn at(point: &Point) -> Self {
        let found = BUILDERS.iter().find(|(name, _)| *name == point.cluster.protocol.name());
        found.expect("only a protocol with replicas of a log gets here").1
    }
}

/// Builds replica `id` of `point`'s cluster, with an empty log. With [`StorageMode::Deferred`], the caller writes its records to
/// disk.
pub(crate) fn build(point: &Point, id: NodeId, seed: u64, storage: StorageMode) -> Box<dyn Replica> {
    if let Some(propagation) = point.cluster.protocol.propagation() {
        return Box::new(MeasuredStore::new(point, &point.protocol_config(id, 0), propagation, seed));
    }
    (Builder::at(point).build)(point, id, seed, storage)
}

fn build_as<P: Protocol + Send + 'static>(
    point: &Point,
    id: NodeId,
    seed: u64,
    storage: StorageMode,
) -> Box<dyn Replica> {
    if has_twin(point, id) {
        return twins(point, storage, Twins::<P>::new(&point.protocol_config(id, 0), seed));
    }
    let make = |group| {
        let protocol = P::new(&point.protocol_config(id, group), seed_of(point, seed, group));
        node(point, id, group, storage, protocol)
    };
    replica_of(point, id, point.groups_of(id).into_iter().map(make).collect())
}

/// Builds the next incarnation of a replica from the durable records in the memory of the `last` one. It has forgotten its
/// role, its leases and its queues. Returns `None` for a store or a miner, which has no records and goes on as it is.
pub(crate) fn restart_from_memory(
    point: &Point,
    id: NodeId,
    seed: u64,
    storage: StorageMode,
    last: &mut dyn Replica,
    incarnations: &mut Incarnations,
) -> io::Result<Option<Box<dyn Replica>>> {
    let logs: Vec<MemoryLog> = last.memory_logs().into_iter().filter_map(Option::take).collect();
    if logs.is_empty() {
        return Ok(None);
    }
    incarnations.add(Some(&last.applied_slots()));
    let seed = Prng::new(seed).fork(incarnations.count).next_u64();
    let mut replica = (Builder::at(point).restart)(point, id, seed, storage, logs).map_err(foreign_log)?;
    incarnations.reached.iter().for_each(|reached| replica.count_from(reached));
    Ok(Some(replica))
}

fn restart_as<P: Protocol + Send + 'static>(
    point: &Point,
    id: NodeId,
    seed: u64,
    storage: StorageMode,
    logs: Vec<MemoryLog>,
) -> Recovered {
    if has_twin(point, id) {
        let records: Vec<Record> = logs.into_iter().flat_map(MemoryLog::into_durable).collect();
        let mut replica = twins(point, storage, Twins::<P>::recover(&point.protocol_config(id, 0), seed, &records)?);
        *replica.memory_logs()[0] = Some(MemoryLog::of_durable(records));
        return Ok(replica);
    }
    let make = |(group, log): (u16, MemoryLog)| {
        let records = log.into_durable();
        let protocol = P::recover(&point.protocol_config(id, group), seed_of(point, seed, group), &records)?;
        let mut node = node(point, id, group, storage, protocol);
        node.memory_log = Some(MemoryLog::of_durable(records));
        Ok(node)
    };
    let nodes = point.groups_of(id).into_iter().zip(logs).map(make).collect::<Result<_, Malformed>>();
    Ok(replica_of(point, id, nodes?))
}

/// Writes the point's first keys into a replica that has taken no turn. Its log has only the writes after these, so each
/// incarnation needs them. `goes_on` gets the number of keys in each step.
pub(crate) fn preload(point: &Point, id: NodeId, replica: &mut dyn Replica, goes_on: &mut dyn FnMut(u64) -> bool) {
    let Some(preload) = point.preload() else { return };
    for group in point.groups_of(id) {
        preload.each_batch(group, |head, body| {
            replica.preload(group, head, body);
            goes_on(head.commands.into())
        });
    }
}

/// Makes a new replica keep its records in memory, so that it can restart.
pub(crate) fn keep_records(point: &Point, replica: &mut dyn Replica) {
    if !point.cluster.protocol.lives_in_memory() {
        replica.memory_logs().into_iter().for_each(|log| *log = Some(MemoryLog::default()));
    }
}

fn has_twin(point: &Point, id: NodeId) -> bool {
    id == BYZANTINE_REPLICA && point.byzantine() == ByzantineName::Twins
}

/// Makes the replica that lies. It has one group, and no transactions.
fn twins<P: Protocol + Send + 'static>(point: &Point, storage: StorageMode, twins: Twins<P>) -> Box<dyn Replica> {
    Box::new(node(point, BYZANTINE_REPLICA, 0, storage, twins))
}

/// Makes a replica of the nodes of its consensus groups.
fn replica_of<P: Protocol + Send + 'static>(
    point: &Point,
    id: NodeId,
    mut nodes: Vec<Node<P, AnyMachine>>,
) -> Box<dyn Replica> {
    if point.cluster.groups == 1 { Box::new(nodes.remove(0)) } else { Box::new(placed(point, id, Groups::new(nodes))) }
}

/// Gives a replica's groups their numbers, and their peers.
fn placed<P: Protocol>(point: &Point, id: NodeId, groups: Groups<P, AnyMachine>) -> Groups<P, AnyMachine> {
    let held = point.groups_of(id);
    let voters = held.iter().fold(PeerSet::EMPTY, |voters, &group| voters | point.voters_of(group));
    groups.numbered(&held).among(&Config { voters, ..point.protocol_config(id, 0) })
}

fn foreign_log(why: Malformed) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the replica's log was not written by this protocol: {why}"))
}

/// Rebuilds a replica from the records of its log. The caller continues that log.
fn recover_as<P: Protocol + Send + 'static>(point: &Point, id: NodeId, seed: u64, records: Vec<Record>) -> Recovered {
    if has_twin(point, id) {
        return Ok(twins(
            point,
            StorageMode::Deferred,
            Twins::<P>::recover(&point.protocol_config(id, 0), seed, &records)?,
        ));
    }
    let make = |group, records: &[Record]| {
        let protocol = P::recover(&point.protocol_config(id, group), seed_of(point, seed, group), records)?;
        Ok(node(point, id, group, StorageMode::Deferred, protocol))
    };
    if point.cluster.groups == 1 {
        return Ok(Box::new(make(0, &records)?));
    }
    let held = point.groups_of(id);
    let mut split = groups::split(records, &held, P::SNAPSHOT_RECORD)?;
    let nodes = split.recover(&held, make)?;
    Ok(Box::new(placed(point, id, Groups::recovered(nodes, &split))))
}

/// Returns the seed of one group's node.
fn seed_of(point: &Point, seed: u64, group: u16) -> u64 {
    if point.cluster.groups == 1 { seed } else { Prng::new(seed).fork(group.into()).next_u64() }
}

fn node<P: Protocol>(
    point: &Point,
    id: NodeId,
    group: u16,
    storage: StorageMode,
    mut protocol: P,
) -> Node<P, AnyMachine> {
    let trailing_slots = share_of_group(point, id, point.get(&TRAILING_SLOTS));
    let settings =
        point.settings.clone().with_follower_reads(point.reads.followers).with_trailing_slots(trailing_slots);
    protocol.configure(&settings).expect("the protocol took these settings when the config was read");
    let mut node = Node::new(id, protocol, storage)
        .in_group(group)
        .with_snapshots(snapshots(point, id, false))
        .with_min_snapshots(snapshots(point, id, true))
        .with_forwarding(point.cluster.entry == EntryName::Forward);
    *node.machine_mut() = machine(point.cluster.machine);
    if let AnyMachine::Kv(store) = node.machine_mut() {
        store.has_stubs = point.has_stub_values;
    }
    node.relaying = relaying(point, id, group).map(Box::new);
    node.shedding = shedding(point).map(Box::new);
    if point.batches_at_leader() {
        let Batch { commands, bytes, linger, .. } = point.batch;
        node.batching = Some(Box::new(LeaderBatching::new(commands, bytes, linger)));
    }
    if point.get(&BLOCKING) {
        node.blocking = Some(Box::new(BlockingSyncs::new(point.cluster.heartbeat)));
    }
    node.control = control(point).map(Box::new);
    node.byte_window = point.window_bytes().map(|bytes| Box::new(ByteWindow::new(bytes, point.batch.window)));
    // With the other machines, commands take less time than a further turn. In virtual time their costs decide.
    if point.is_virtual() {
        let prices @ Prices { turn, slot, command, .. } = Prices::of(point);
        node.max_submitted = prices.batches_per_turn(point);
        if slot + command > 0 {
            let groups = point.groups_of(id).len() as u64;
            let turn_ns = prices.work_per_turn_ns(point) / groups;
            // With several groups, a follower of one exchanges frames with all peers too.
            let follower_ns = if groups > 1 { turn_ns } else { prices.work_with_peers_ns(point, 1) };
            let slots = TurnBudget::new(slot, command, turn_ns).at_follower(follower_ns).before_output(turn);
            node.limit_turns(slots, TurnBudget::new(0, command, turn_ns));
        }
    } else if point.cluster.machine == MachineName::Kv {
        node.max_commands_before_output =
            (point.batch.commands >= MIN_DEFERRED_BATCH_COMMANDS).then_some(MAX_COMMANDS_BEFORE_OUTPUT);
        node.step_pause_ns = STEP_PAUSE_NS;
    }
    node
}

/// Commands that take about as long in a large map as a further turn.
const MAX_COMMANDS_BEFORE_OUTPUT: u64 = 64;
/// Smaller batches are applied together at once. Setting each aside for the next turn would cost more than it saves.
const MIN_DEFERRED_BATCH_COMMANDS: usize = 32;
/// A follower's pause before it applies the rest, so that a leader on its core can answer first.
const STEP_PAUSE_NS: u64 = 30_000;

fn machine(name: MachineName) -> AnyMachine {
    match name {
        MachineName::Null => AnyMachine::default(),
        MachineName::Kv => AnyMachine::Kv(Box::default()),
        MachineName::Bank => AnyMachine::Bank(Box::default()),
        MachineName::Text => unreachable!("only stores edit a text"),
    }
}

fn control(point: &Point) -> Option<node::Control> {
    let followers_send_batches = point.cluster.groups > 1 || point.cluster.entry == EntryName::Forward;
    // Where no queue can form, a second write to each peer would only cost time. Other people's protocols may rely on one order.
    let takes_acknowledgements =
        followers_send_batches && point.has_narrow_links() && !point.cluster.protocol.is_guest();
    point.has_control_connections().then(|| node::Control::new(point.cluster.heartbeat, takes_acknowledgements))
}

fn relaying(point: &Point, id: NodeId, group: u16) -> Option<Relaying> {
    let options = RelayOptions {
        id,
        group,
        election_timeout_ns: point.cluster.election_timeout.as_nanos() as u64,
        bypasses: !point.cluster.protocol.is_baseline(),
        readers: if point.read_share() > 0.0 && point.nic().is_some() { point.load.clients as u64 } else { 0 },
        has_blocking_syncs: point.get(&BLOCKING),
        mutant: Switch::default(),
    };
    Some(Relaying::new(options, point.routes()?))
}

/// Returns the limit of a point's leaders; `None` if they take every batch.
fn shedding(point: &Point) -> Option<Shedding> {
    match point.get(&POLICY) {
        Policy::None => None,
        Policy::Queue => Some(Shedding::by_queue(point.get(&MAX_QUEUE))),
        Policy::Rate => Some(Shedding::by_rate(point.get(&MAX_RATE), point.get(&MAX_BURST))),
    }
}

/// Returns the thresholds for the snapshots of one group's node: those that are `auto`, or the others.
fn snapshots(point: &Point, id: NodeId, are_auto: bool) -> SnapshotPolicy {
    let cluster = &point.cluster;
    if !cluster.protocol.has_log() {
        return SnapshotPolicy::NEVER;
    }
    let threshold = |size, is_auto| if is_auto == are_auto { share_of_group(point, id, size) } else { u64::MAX };
    let slots = threshold(cluster.snapshot_slots, point.auto_snapshots.slots);
    let bytes = threshold(cluster.snapshot_bytes, point.auto_snapshots.bytes);
    SnapshotPolicy { slots, bytes, of: point.snapshot_basis() }
}

/// Divides a size that is configured for a replica equally among its groups.
fn share_of_group(point: &Point, id: NodeId, size: u64) -> u64 {
    size.div_ceil((point.groups_of(id).len() * point.cluster.cores) as u64)
}

/// The earlier incarnations of a replica.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Incarnations {
    pub(crate) count: u64,
    /// Slots delivered in them; `None` if none got as far as having a log.
    reached: Option<AppliedSlots>,
}

impl Incarnations {
    /// Adds an incarnation, with the slots delivered in it if it had a log.
    pub(crate) fn add(&mut self, delivered: Option<&AppliedSlots>) {
        self.count += 1;
        if let Some(delivered) = delivered {
            self.reached.get_or_insert_default().add(delivered);
        }
    }
}

/// A replica and its log, as run by one thread.
pub(crate) struct ReplicaWithLog {
    pub(crate) replica: Box<dyn Replica>,
    /// Log on disk; `None` where the log stays in memory.
    pub(crate) log: Option<Log>,
}

impl ReplicaWithLog {
    /// Builds the replica for a start or restart. An existing log is its only initial state, and the slots in it are
    /// not counted again.
    ///
    /// # Errors
    /// The log cannot be created or read, or a replica is to restart without a log. Having forgotten its promises, it would
    /// be another node under the same name.
    pub(crate) fn make(
        setup: NodeSetup,
        point: &Point,
        run: u64,
        incarnations: &Incarnations,
        control: &Control,
    ) -> io::Result<Self> {
        let place = LogPlace::of(point, run, setup.id(), || Builder::at(point).snapshot_record);
        let (mut replica, log) = match (place, &incarnations.reached) {
            (None, _) if incarnations.count == 0 => {
                (build(point, setup.id(), setup.seed, StorageMode::Immediate), None)
            }
            (None, _) => {
                return Err(io::Error::other(
                    "a replica cannot restart without a log on disk; set `storage.durability` to \"fsync\"",
                ));
            }
            (Some(place), None) => {
                if incarnations.count > 0 {
                    place.clear()?;
                }
                (
                    build(point, setup.id(), setup.seed, StorageMode::Deferred),
                    Some(place.create(setup.log_room, control)?),
                )
            }
            (Some(place), Some(reached)) => {
                let (log, recovered) = place.open()?;
                let seed = Prng::new(setup.seed).fork(incarnations.count).next_u64();
                let recover = Builder::at(point).recover;
                let mut replica = recover(point, setup.id(), seed, recovered.records).map_err(foreign_log)?;
                replica.count_from(reached);
                (replica, Some(log))
            }
        };
        preload(point, setup.id(), &mut *replica, &mut |keys| control.preloaded(keys));
        // A replica that restarts must not keep the others waiting.
        if let Some(footprint) = setup.footprint.filter(|_| incarnations.count == 0) {
            replica.reserve(footprint);
        }
        if setup.record.trace {
            replica.keep_trace();
        }
        if log.is_some() {
            replica.pack_records();
        } else if setup.record.restarts {
            keep_records(point, &mut *replica);
        }
        Ok(Self { replica, log })
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;
    use crate::cluster::nodes::setup::RecordOptions;

    #[test]
    fn a_replica_recovers_from_its_log_or_starts_empty_without_one() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = format!("storage.path={}", folder.path().display());
        let set = ["durability=page-cache".into(), "segment=64KiB".into(), path];
        let spec = Spec::parse("name = 'incarnations'", "incarnations.toml", &set).expect("a valid config");
        let point = &spec.points()[0];
        let setup = NodeSetup::all(
            point,
            1,
            RecordOptions { timeline: true, ..RecordOptions::default() },
            &crate::cluster::nodes::layout::CpuLayout::default(),
        )[0];
        let make = |earlier: &[Option<&AppliedSlots>]| {
            let mut incarnations = Incarnations::default();
            earlier.iter().for_each(|&incarnation| incarnations.add(incarnation));
            ReplicaWithLog::make(setup, point, 7, &incarnations, &Control::new(quorumbench_transports::Clock::start()))
                .map(drop)
        };
        let began = AppliedSlots::default();
        assert!(make(&[Some(&began), None]).is_err(), "it had one, and it is gone");
        make(&[None]).expect("it had none");
        assert!(make(&[]).expect_err("another's").to_string().contains("there is a log already"));
        make(&[None, None]).expect("an unfinished log is replaced");
        make(&[None, Some(&began)]).expect("it left one");
    }
}
