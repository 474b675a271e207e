//! Builds a point's clients: their commands, their records, their routes and their windows.

use std::time::Duration;

use quorumbench_config::installed::Installed;
use quorumbench_config::spec::{Durability, Keys, MachineName, PARTIAL_BATCHES, Point};
use quorumbench_node::client::{Client, ClientOptions};
use quorumbench_node::load::keys::KeyChooser;
use quorumbench_node::load::planner::{PlannedMix, Planner};
use quorumbench_node::load::{CommandStream, Mix};
use quorumbench_node::replica::machine::bank::commands::MAX_COMMAND_BYTES;
use quorumbench_protocols::{NodeId, ReadMode};

use super::resources::resources_of;
use super::setup::RecordOptions;

/// Returns a family's source of a client's commands, from the client's id and seed, and whether the run is checked.
pub(crate) type NewWorkload = fn(&Point, NodeId, u64, bool) -> Option<Box<dyn quorumbench_node::client::Workload>>;
pub(crate) static WORKLOADS: Installed<NewWorkload> = Installed::empty();

pub(crate) fn client(point: &Point, id: NodeId, seed: u64, record: RecordOptions) -> Client {
    let mut client = Client::new(options(point, id), commands(point, seed)).with_timeout(point.load.timeout);
    client.drain_for(max_drain(point));
    let index = id.0 as usize - point.replica_nodes();
    if let Some(planner) = planner(point, index, seed) {
        client.plan_with(planner, point.full_batch().min(batch_commands(point)));
    }
    if point.cluster.machine == MachineName::Kv {
        client.record_kinds(point.shares(), point.load.payload);
    }
    if let Some(workload) = WORKLOADS.iter().find_map(|new| new(point, id, seed, record.trace)) {
        client.run(workload);
    }
    place_groups(point, &mut client);
    if point.sheds() {
        client.fail_when_busy();
    }
    if let Some(max_bytes) = point.client_window_bytes() {
        client.limit_unanswered_bytes(max_bytes);
    }
    if let Some(max_bytes) = point.read_window_bytes() {
        client.limit_unanswered_reads(max_bytes);
    }
    if !point.load.retries {
        client.never_retry();
    }
    keep_records(point, id, record, &mut client);
    tell_distances(point, id, &mut client);

    let home = point.home_of(index).map(|home| NodeId(home as u32));
    if let Some(home) = home
        && point.cluster.protocol.merges()
    {
        return client.at_home_at(home);
    }
    if let Some(entry) = point.entry_of(index) {
        client = client.entering_at(NodeId(entry as u32));
    }
    if point.batches_at_leader() { client } else { with_window(point, id, home, client) }
}

fn options(point: &Point, id: NodeId) -> ClientOptions {
    let (load, batch) = (&point.load, &point.batch);
    ClientOptions {
        id,
        replicas: point.replica_nodes(),
        groups: point.cluster.groups,
        batch_commands: batch_commands(point),
        batch_bytes: batch.bytes,
        linger: if point.batches_at_leader() { Duration::ZERO } else { batch.linger },
        resend: point.resend_time(),
        in_flight_limit: load.in_flight_limit.div_ceil(load.clients),
        // A coordinator's queries decide nothing, so stale reads are enough for them.
        reads: if point.has_transactions() { Some(ReadMode::Stale) } else { point.reads_apart() },
        anywhere: point.reads.followers || point.reads.mode.is_anywhere(point.cluster.protocol),
    }
}

fn batch_commands(point: &Point) -> usize {
    // A client that sent its ready commands together would batch for a leader that cannot keep up.
    if point.batches_at_leader() { 1 } else { point.batch.commands }
}

fn commands(point: &Point, seed: u64) -> CommandStream {
    let load = &point.load;
    let mix = match point.cluster.machine {
        MachineName::Null => Mix::Opaque { payload: load.payload },
        MachineName::Text => Mix::Opaque { payload: 0 },
        MachineName::Bank => Mix::Opaque { payload: MAX_COMMAND_BYTES },
        MachineName::Kv => {
            // A swap is as long as a put whose value also has the expected version.
            let payload = load.payload + if point.swaps() { size_of::<u64>() } else { 0 };
            Mix::Kv { payload, reads: load.reads, keys: load.keys }
        }
    };
    let mut commands = CommandStream::new(mix, seed);
    commands.preload = point.preload();
    let has_real_log = !point.is_virtual()
        && point.storage.durability != Durability::None
        && point.cluster.protocol.info().reports_log;
    if has_real_log && matches!(point.cluster.machine, MachineName::Null | MachineName::Kv) {
        return commands.incompressible();
    }
    if point.has_stub_values { commands.with_stubs() } else { commands }
}

fn place_groups(point: &Point, client: &mut Client) {
    if point.is_sharded() {
        for group in 0..point.cluster.groups {
            client.place(group, point.voters_of(group), NodeId(point.first_leader(group).unwrap_or_default() as u32));
        }
    }
}

fn keep_records(point: &Point, id: NodeId, record: RecordOptions, client: &mut Client) {
    if record.fates {
        client.keep_fates();
    }
    if record.trace {
        client.keep_trace();
    }
    if record.timeline {
        let regions = point.region_names();
        let region = regions.iter().position(|region| Some(region) == regions.get(id.0 as usize));
        client.keep_timeline(region.filter(|_| point.has_clients_in_several_regions()));
    }
}

/// Tells a client how long a response may take, and which replicas are near.
fn tell_distances(point: &Point, id: NodeId, client: &mut Client) {
    let index = id.0 as usize - point.replica_nodes();
    if !point.cluster.protocol.is_baseline() {
        let bandwidths = (0..point.replica_nodes()).filter_map(|replica| point.way(id.0 as usize, replica).bandwidth);
        let bandwidth = bandwidths.chain(point.nic()).min().filter(|_| point.has_links());
        client.probe_after(4 * point.longest_way() + point.wait_for_blocks(), bandwidth);
        // The gateway of a system knows its open requests, and drops their copies.
        if !point.cluster.protocol.is_system() {
            client.inquire(point.payloads().mean(), point.resends_on_evidence);
        }
    }
    if let Some(distances) = point.distances(index, point.replica_nodes() - point.cluster.spares) {
        client.prefer_near(&distances);
    }
}

/// Gives a client that forms batches its share of the window of the leader, or of its `home`.
fn with_window(point: &Point, id: NodeId, home: Option<NodeId>, client: Client) -> Client {
    let (load, batch) = (&point.load, &point.batch);
    // Reads beside the log would wait for a share of the writes' time.
    let bounds_batches = point.has_auto_window && point.reads_apart().is_none();
    let usual_window = if bounds_batches { batch.window.min(PARTIAL_BATCHES * load.clients) } else { batch.window };
    match home {
        None => client.with_window(usual_window, load.clients).with_resources(resources_of(point, id.0 as usize)),
        Some(home) => {
            let window = match point.cluster.protocol {
                protocol if protocol.is_chain() => batch.window,
                protocol if protocol.is_guest() => usual_window,
                // Basic Paxos decides one slot at a time.
                _ => 1,
            };
            let homes: Vec<_> = (0..load.clients).map(|client| point.home_of(client)).collect();
            let sharers = homes.iter().map(|home| homes.iter().filter(|other| *other == home).count()).max();
            let mut client = client.with_window(window, sharers.unwrap_or(1)).at_home_at(home);
            if point.cluster.backoff.is_zero() {
                client.search_at_first();
            }
            client
        }
    }
}

/// Returns the planner of a point's client; `None` if a [`CommandStream`], which is faster, can draw
/// its load.
fn planner(point: &Point, client: usize, seed: u64) -> Option<Planner> {
    let (has_keys, groups) = (point.cluster.machine == MachineName::Kv, point.cluster.groups);
    let has_plain_keys = match point.load.keys {
        Keys::Uniform { count } => count.is_multiple_of(groups.into()) || count >= MIN_EVEN_KEYS * u64::from(groups),
        Keys::Zipf { .. } => groups == 1,
        _ => false,
    };
    // A stream decides between reads and writes only when a batch leaves, so its reads would wait while writes are spaced.
    let is_mixed = point.reads_apart().is_some() && point.load.reads > 0.0 && point.load.reads < 1.0;
    let is_spaced = point.load.arrival.is_open()
        && !point.cluster.protocol.merges()
        && (point.has_links() || !point.has_auto_window);
    // A stream also draws once for a whole batch, so reads would exceed their share where `batch.bytes` holds fewer writes than reads.
    let is_uneven = point.full_batch() < point.batch.commands;
    if has_plain_keys && point.has_plain_operations() && !(is_mixed && (is_spaced || is_uneven)) {
        return None;
    }
    let mix = PlannedMix {
        shares: point.shares(),
        payloads: point.payloads(),
        on_conflict: point.on_conflict(),
        has_keys,
        preloaded_keys: point.preloaded_keys(),
        groups,
        reads_apart: point.reads_apart().is_some(),
        batch_bytes: point.batch.bytes,
    };
    Some(Planner::new(mix, KeyChooser::new(point.load.keys, client, point.load.clients, groups), seed))
}

/// Fewest uniform keys of a group at which one more or less does not matter.
const MIN_EVEN_KEYS: u64 = 100;

/// Returns the longest time after the window for which a closed loop waits while responses still arrive.
pub(crate) fn max_drain(point: &Point) -> Duration {
    Duration::from_secs(if point.is_virtual() { 600 } else { 10 })
}
