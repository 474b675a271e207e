//! Addresses of a point's nodes, and how each gets its transport and shapes its links.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::io;
use std::net::{SocketAddr, TcpListener};

use hdrhistogram::Histogram;
use quorumbench_config::spec::keys::{PACKET_THRESHOLD, TLS};
use quorumbench_config::spec::{Batch, Emulation, MachineName, Mover, Point, TransportName};
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::ports::{ReservedPort, bind, reserve};
use quorumbench_node::load::{CommandStream, bundle};
use quorumbench_node::measure::histogram;
use quorumbench_node::replica::machine::bank::commands::{MAX_COMMAND_BYTES, max_answer_bytes};
use quorumbench_node::replica::machine::{Kv, Version};
use quorumbench_protocols::{Config, Head, NodeId, PeerSet};
use quorumbench_transports::mem::{self, Mem};
use quorumbench_transports::quic::{Authority, Credentials, Quic, QuicOptions};
use quorumbench_transports::shape::Shape;
use quorumbench_transports::tls::Tls;
use quorumbench_transports::tokio_tcp::TokioTcp;
use quorumbench_transports::uring::Uring;
use quorumbench_transports::{Clock, Counters, Mesh, Options, Role, Transport};
use serde::{Deserialize, Serialize};

use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::orders::Shaped;

/// Everything a node needs to join a transport. It is made before the node's thread starts, so that every address is known
/// and every port is bound before the first node dials.
#[derive(Debug)]
pub enum Endpoint {
    /// Mailboxes to all nodes.
    Mem(Box<Mem>),
    /// A mesh of sockets.
    Socket { stack: Stack, mesh: Box<Mesh>, has_control_connections: bool },
}

/// A transport over sockets.
#[derive(Clone, Copy, Debug)]
pub enum Stack {
    Tcp(TransportName),
    Tls(TransportName),
    Quic,
}

impl Stack {
    fn of(point: &Point) -> Self {
        match point.cluster.transport {
            TransportName::Quic => Self::Quic,
            transport if point.get(&TLS) => Self::Tls(transport),
            transport => Self::Tcp(transport),
        }
    }
}

impl Endpoint {
    /// Connects the transport. Call it on the thread that will use it.
    pub fn join(self) -> io::Result<Box<dyn Transport>> {
        let (stack, mesh, has_control_connections) = match self {
            Self::Mem(mem) => return Ok(mem),
            Self::Socket { stack, mesh, has_control_connections } => (stack, *mesh, has_control_connections),
        };
        let mut transport: Box<dyn Transport> = match stack {
            Stack::Tcp(TransportName::TokioTcp) => Box::new(TokioTcp::join(mesh)?),
            Stack::Tcp(_) => Box::new(Uring::join(mesh)?),
            Stack::Tls(TransportName::TokioTcp) => Box::new(Tls::<TokioTcp>::join(mesh)?),
            Stack::Tls(_) => Box::new(Tls::<Uring>::join(mesh)?),
            Stack::Quic => Box::new(Quic::join(mesh)?),
        };
        if has_control_connections {
            transport.open_control_connections();
        }
        Ok(transport)
    }
}

/// Settings of a socket endpoint, kept to make it again when the replica restarts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EndpointConfig {
    pub run: u64,
    id: NodeId,
    /// Addresses under which the replicas are reached.
    pub replicas: Vec<SocketAddr>,
    /// Credentials for the other nodes; `None` if the transport needs none.
    credentials: Option<Credentials>,
}

impl EndpointConfig {
    /// Returns the settings of all nodes. No other node can join, since the authority that signs their credentials is
    /// dropped here.
    pub fn all(point: &Point, run: u64, replicas: &[SocketAddr]) -> io::Result<Vec<Self>> {
        let authority = if matches!(Stack::of(point), Stack::Tcp(_)) { None } else { Some(Authority::new(run)?) };
        let config = |id| {
            let credentials = authority.as_ref().map(|authority| authority.admit(id)).transpose()?;
            Ok(Self { run, id, replicas: replicas.to_vec(), credentials })
        };
        (0..point.nodes() as u32).map(NodeId).map(config).collect()
    }

    /// Makes the endpoint. A replica passes its `listener`, a client `None`.
    pub fn endpoint(&self, point: &Point, clock: Clock, listener: Option<TcpListener>) -> Endpoint {
        let Self { run, id, replicas, credentials } = self.clone();
        let role = if listener.is_some() { Role::Replica } else { Role::Client };
        let earlier = (0..id.0).map(NodeId).zip(replicas);
        let dial = earlier.filter(|(peer, _)| point.are_connected(id.0 as usize, peer.0 as usize)).collect();
        let mesh = Mesh { run, id, role, listener, dial, credentials, clock, options: options(point) };
        let has_control_connections = role == Role::Replica && point.has_control_connections();
        Endpoint::Socket { stack: Stack::of(point), mesh: Box::new(mesh), has_control_connections }
    }
}

/// An endpoint, with its settings if it uses sockets.
pub type NodeEndpoint = (Endpoint, Option<EndpointConfig>);

/// Reserves the ports of all replicas.
pub fn hold(point: &Point, network: &Network) -> io::Result<Vec<ReservedPort>> {
    let hold = |wanted: SocketAddr| reserve(wanted, point.cluster.transport == TransportName::Quic);
    let ids = (0..point.replica_nodes()).map(|id| NodeId(id as u32));
    ids.map(|id| network.at(id, || hold(network.address(point, id)))?).collect()
}

/// Returns the reserved ports and the endpoints of all nodes, replicas first. Every port is bound before any node dials.
pub fn endpoints(
    point: &Point,
    run: u64,
    clock: Clock,
    network: &Network,
) -> io::Result<(Vec<ReservedPort>, Vec<NodeEndpoint>)> {
    if point.cluster.transport == TransportName::Mem {
        let mesh = mem::mesh(point.nodes(), clock, &options(point));
        return Ok((Vec::new(), mesh.into_iter().map(|mem| (Endpoint::Mem(Box::new(mem)), None)).collect()));
    }
    let held = hold(point, network)?;
    let addresses: Vec<_> = held.iter().map(|held| held.address).collect();
    let bind = |(id, &address)| network.at(NodeId(id), || bind(address))?;
    let mut listeners = (0..).zip(&addresses).map(bind).collect::<io::Result<Vec<_>>>()?.into_iter();
    let endpoint = |config: EndpointConfig| (config.endpoint(point, clock, listeners.next()), Some(config));
    Ok((held, EndpointConfig::all(point, run, &addresses)?.into_iter().map(endpoint).collect()))
}

/// Returns a random id for a run. It does not come from the seed: two runs of one config must not connect to each other's
/// nodes.
pub fn fresh_run() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Returns the transport's options for `point`.
fn options(point: &Point) -> Options {
    let tuned = &point.transport_options;
    let defaults = Options::default();
    let chunk_bytes = chunk_bytes(point, defaults.chunk_bytes);
    Options {
        wait: point.cluster.wait,
        gather_threshold: tuned.gather_threshold,
        zero_copy_threshold: tuned.zero_copy_threshold,
        congestion: tuned.congestion.clone(),
        quic: QuicOptions {
            packet_threshold: point.get::<usize>(&PACKET_THRESHOLD) as u32,
            cipher: tuned.cipher,
            mtu: tuned.mtu.min(longest_datagram(point)) as u16,
            window: tuned.window,
            congestion: tuned.quic_congestion,
            ack_every: tuned.ack_every as u32,
            streams: tuned.streams,
            datagrams: point.cluster.protocol.shares_hosts(),
            gso: point.network.mover != Mover::Netem,
            idle_timeout: tuned.idle_timeout,
        },
        max_body: longest_block(point, defaults.max_body).max(point.batch.bytes).max(longest_answer(point))
            + point.envelope_bytes(),
        link_bytes: bytes_on_the_way(point).clamp(defaults.link_bytes, MAX_LINK_BYTES),
        link_frames: frames_on_the_way(point).max(spare_frames(point, defaults.link_frames)).min(MAX_LINK_FRAMES),
        chunk_bytes,
        chunks: defaults.chunks * (defaults.chunk_bytes / chunk_bytes),
    }
}

/// Returns the size of a receive chunk over TCP: `usual`, or less for small batches and with many nodes.
///
/// A turn takes a few chunks from each connection. With many more frames than these should have, its work would leave the cache.
/// With `uring`, each end of each connection holds chunks of its own, and the number of connections grows as the square of the
/// nodes. Smaller chunks keep the memory per node constant.
fn chunk_bytes(point: &Point, usual: usize) -> usize {
    if !point.cluster.transport.is_tcp() {
        return usual;
    }
    let frame_bytes = Head::BYTES + Batch::HEADER_BYTES + point.full_batch() * point.command_bytes();
    let is_known = point.cluster.protocol.orders() && point.payloads().mean() == point.load.payload;
    let by_frames = if is_known { (CHUNK_FRAMES * frame_bytes).next_power_of_two().min(usual) } else { usual };
    if point.cluster.transport != TransportName::Uring {
        return by_frames;
    }
    (usual * FEW_NODES / point.nodes().max(FEW_NODES)).next_power_of_two().max(MIN_CHUNK_BYTES).min(by_frames)
}

/// The fewest frames that a receive chunk holds, if it is smaller than usual for their sake.
const CHUNK_FRAMES: usize = 512;
/// Receive chunks have the usual size with fewer than twice as many nodes, because sizes are rounded up to a power of two.
const FEW_NODES: usize = 8;
const MIN_CHUNK_BYTES: usize = 16 << 10;

/// Returns the most bytes of a datagram that fits into one packet of a link.
fn longest_datagram(point: &Point) -> usize {
    match point.network.emulation {
        Emulation::Packets => point.network.mtu - IP_AND_UDP,
        Emulation::None | Emulation::Shape => usize::MAX,
    }
}

/// Bytes of the headers before a datagram's payload (RFC 791, RFC 768): emulated links use IPv4.
const IP_AND_UDP: usize = 20 + 8;

/// Limits of a link's send queue, whatever the config allows to be in flight. Beyond them a link drops frames.
///
/// A link buffers 32 MiB, or up to 1 GiB if the config allows that much data in flight.
const MAX_LINK_BYTES: usize = 1 << 30;
const MAX_LINK_FRAMES: usize = 1 << 18;

/// Returns the usual limit of a body, and for a chain one more batch of each replica.
fn longest_block(point: &Point, usual: usize) -> usize {
    usual + usize::from(point.cluster.protocol.is_chain()) * point.cluster.replicas * point.batch.bytes
}

/// Returns the most bytes in the answers to a batch, or in the versions that replicas exchange for it.
/// Only reads and transactions have any.
fn longest_answer(point: &Point) -> usize {
    if point.cluster.machine == MachineName::Null {
        return 0;
    }
    if point.has_transactions() {
        return max_answer_bytes(point.batch.commands);
    }
    let shortest = Batch::PREFIX_BYTES + CommandStream::KV_OVERHEAD;
    let commands = point.batch.commands.min(point.batch.bytes / shortest);
    if point.cluster.protocol.is_coordinated() {
        return commands * (Version::OVERHEAD + Batch::KEY_BYTES + point.load.payload)
            + PeerSet::CAPACITY * size_of::<u64>();
    }
    commands * (Kv::RESULT_OVERHEAD + point.load.payload)
}

/// Returns the most bytes that one node may have queued for another: slots that a follower lacks, a client's commands, or
/// their answers. A frame that a link drops arrives only after a resend, or never with the baseline protocols.
fn bytes_on_the_way(point: &Point) -> usize {
    let value = if point.has_transactions() { MAX_COMMAND_BYTES } else { point.load.payload };
    let command = point.command_overhead().max(Batch::PREFIX_BYTES + CommandStream::KV_OVERHEAD) + value;
    let frame = Head::BYTES + Batch::HEADER_BYTES + point.envelope_bytes();
    // In a slot that the leader has filled, each command may be a batch of its own.
    let in_slot = command + if point.batches_at_leader() { Batch::HEADER_BYTES + bundle::LENGTH_BYTES } else { 0 };
    let batch = point.batch.bytes.min(Batch::HEADER_BYTES + point.batch.commands * in_slot);
    let slots = slots_on_the_way(point);
    (slots.saturating_mul(frame + batch)).max(point.max_in_flight().saturating_mul(frame + command))
}

/// Returns the most slots that one node may have queued for another, over all consensus groups.
fn slots_on_the_way(point: &Point) -> usize {
    Config::MAX_WINDOWS_BEHIND * point.batch.window * usize::from(point.cluster.groups)
}

/// Returns the room for other frames. Each pair of nodes has a mailbox of up to 128 bytes a frame, each way, so clusters of
/// dozens of nodes get fewer.
fn spare_frames(point: &Point, most: usize) -> usize {
    let nodes = point.nodes();
    (most * 256 / (nodes * nodes)).min(most)
}

/// Returns the most frames that one node may have queued for another. An open loop that reaches its in-flight limit is
/// overloaded anyway, so its commands count only where each is a frame.
fn frames_on_the_way(point: &Point) -> usize {
    let slots = slots_on_the_way(point);
    if !point.load.arrival.is_open() {
        slots.max(point.max_in_flight())
    } else if point.batches_at_leader() {
        slots.max(point.max_in_flight().div_ceil(point.load.clients))
    } else {
        slots
    }
}

impl Shaped {
    /// Returns the links of `setup`'s node; `None` unless nodes shape their links.
    pub fn of(point: &Point, setup: NodeSetup, clock: Clock) -> Option<Self> {
        let link = |to: usize| point.link_state(setup.id().0 as usize, to, setup.seed);
        (point.network.emulation == Emulation::Shape).then(|| Self {
            links: (0..point.nodes()).map(link).collect(),
            link_bytes: options(point).link_bytes,
            clock,
        })
    }
}

/// Statistics of shaped links.
#[derive(Debug)]
pub struct Shaping {
    /// Time between when each frame was due and when it was released.
    pub(crate) lateness: Histogram<u64>,
    /// Counters to add to the transport's.
    pub(crate) counters: Counters,
}

impl Default for Shaping {
    fn default() -> Self {
        Self { lateness: histogram(), counters: Counters::default() }
    }
}

/// Runs `body` on `transport`, through the shaped links if there are any.
pub fn over<R>(
    shaped: Option<&Shaped>,
    transport: &mut dyn Transport,
    body: impl FnOnce(&mut dyn Transport) -> io::Result<R>,
) -> io::Result<(R, Shaping)> {
    let Some(Shaped { links, link_bytes, clock }) = shaped else { return Ok((body(transport)?, Shaping::default())) };
    let mut shape = Shape::new(transport, *clock, links.iter().cloned(), *link_bytes);
    let done = body(&mut shape)?;
    let counters = Counters { dropped_frames: shape.dropped_frames(), ..Counters::default() };
    Ok((done, Shaping { lateness: shape.lateness().clone(), counters }))
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    #[test]
    fn memory_to_receive_into_grows_as_the_nodes_and_not_as_their_square() {
        let of_node = |replicas: usize| {
            let set = ["transport=uring".to_owned(), format!("replicas={replicas}")];
            let point = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points().remove(0);
            let Options { chunk_bytes, chunks, .. } = options(&point);
            assert_eq!(chunk_bytes * chunks, 1 << 30, "the pool is as large as ever");
            replicas * chunk_bytes
        };
        assert_eq!(of_node(5), 5 * (256 << 10));
        assert!(of_node(31) <= 4 << 20 && of_node(63) <= 4 << 20);
    }
}
