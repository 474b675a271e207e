//! Asks a node's connections for their state during the window. Only those that cross a network are asked.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Emulation, Placement, Point, TransportName};
use quorumbench_node::measure::Window;
use quorumbench_protocols::Nanos;
use quorumbench_transports::{ConnectionStats, Transport};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::node_report::NodeReport;

/// The statistics of one direction of a connection, over the measured window.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Connection {
    /// The id of the sending node; replicas come before clients.
    pub from: usize,
    pub to: usize,
    /// Bytes a second that the connection carried.
    pub bytes_per_s: f64,
    /// The mean round-trip time, with the queues on the path.
    pub round_trip_ns: f64,
    /// The shortest round-trip time since the connection opened.
    pub(crate) min_round_trip_ns: f64,
    /// The mean congestion window, in bytes.
    pub(crate) congestion_window: f64,
    /// Packets sent.
    pub packets: u64,
    /// Packets that TCP sent again, or that QUIC declared lost.
    pub(crate) retransmits: u64,
    /// A lower bound on the share of QUIC's lost packets that had only been reordered, since the connection opened; null for
    /// TCP, and with few losses.
    pub reordered: Option<f64>,
    /// Retransmission timeouts of TCP, or persistent congestion of QUIC; null for TCP before Linux 6.7.
    pub timeouts: Option<u64>,
    /// The share of the readings at which data waited: at the sender for a window, or between hosts in a queue on the path.
    pub(crate) backlogged: f64,
    /// The share of the time for which the receiver's window limited TCP.
    pub(crate) receiver_limited: f64,
    /// The share of the time for which the send buffer limited TCP.
    pub(crate) send_buffer_limited: f64,
    /// The most bytes in a packet.
    #[serde(skip)]
    pub(crate) packet_bytes: f64,
    /// A lower bound on the number of separate losses.
    #[serde(skip)]
    pub(crate) loss_events: u32,
    /// True if the congestion window held back data when the window opened, and then doubled without any loss.
    #[serde(skip)]
    pub(crate) was_in_slow_start: bool,
}

/// The connections of a point, as they are stored.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Connections {
    /// The retransmits of all connections.
    retransmits: u64,
    /// Their timeouts; null for TCP before Linux 6.7.
    timeouts: Option<u64>,
    /// Up to 24 connections, the busiest first.
    busiest: Vec<Connection>,
}

impl Connections {
    pub fn of(all: &[Connection]) -> Option<Self> {
        (!all.is_empty()).then(|| Self {
            retransmits: all.iter().map(|connection| connection.retransmits).sum(),
            timeouts: all.iter().map(|connection| connection.timeouts).sum(),
            busiest: all.iter().take(MAX_STORED).cloned().collect(),
        })
    }
}

impl Connection {
    /// Returns the connections of all nodes, the busiest first.
    pub fn all(point: &Point, nodes: &[NodeReport], clock_error_ns: u64) -> Vec<Self> {
        let mut all = Vec::new();
        for (from, node) in nodes.iter().enumerate() {
            for readings in node.connections.iter().filter(|readings| readings.last_at > readings.first_at) {
                let mut connection = readings.connection(from);
                if point.cluster.transport == TransportName::Quic {
                    let of_peer = nodes.get(connection.to).map_or(&[][..], |peer| &peer.connections);
                    let back = of_peer.iter().find(|back| back.last.peer.0 as usize == from);
                    connection.reordered = back.and_then(|back| readings.reordered(back, clock_error_ns));
                }
                all.push(connection);
            }
        }
        all.shared_sort_by(|a, b| b.bytes_per_s.total_cmp(&a.bytes_per_s));
        all
    }
}

/// Reads the connections of one node.
#[derive(Debug)]
pub(crate) struct ConnectionMeter {
    /// The time of the next reading, if the window is open by then.
    due: Nanos,
    /// False on emulated links, where jitter and the forwarder lengthen a round trip too, and the config states the bandwidth.
    infers_queues: bool,
    readings: Vec<Readings>,
}

impl ConnectionMeter {
    pub(crate) fn new(point: &Point) -> Self {
        let is_on_hosts = point.cluster.placement == Placement::Hosts;
        let has_network = is_on_hosts || point.network.emulation == Emulation::Packets;
        Self {
            due: if has_network { Nanos::ZERO } else { Nanos::NEVER },
            infers_queues: is_on_hosts,
            readings: Vec::new(),
        }
    }

    /// Takes a reading if one is due. Call it before a turn sends, or its frames would look like a backlog.
    #[inline]
    pub(crate) fn turn(&mut self, now: Nanos, window: Option<Window>, transport: &dyn Transport) {
        // A window may have been shortened since the last reading.
        if self.due != Nanos::NEVER
            && let Some(window) = window.filter(|window| now >= self.due.min(window.until).max(window.from))
        {
            self.read(now, window, transport);
        }
    }

    fn read(&mut self, now: Nanos, window: Window, transport: &dyn Transport) {
        let interval_ns = (window.length_ns() / READINGS).clamp(MIN_INTERVAL_NS, MAX_INTERVAL_NS);
        self.due = if now >= window.until { Nanos::NEVER } else { window.until.min(now + interval_ns) };
        for stats in transport.connection_stats() {
            match self.readings.iter_mut().find(|readings| readings.last.peer == stats.peer) {
                Some(readings) if stats.sent_bytes >= readings.last.sent_bytes => {
                    readings.add(now, stats, self.infers_queues);
                }
                // The counts of a new connection begin at zero.
                Some(readings) => *readings = Readings::new(now, stats),
                None => self.readings.push(Readings::new(now, stats)),
            }
        }
    }

    pub(crate) fn into_readings(self) -> Vec<Readings> {
        self.readings
    }
}

/// The readings of one connection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Readings {
    first: ConnectionStats,
    first_at: Nanos,
    last: ConnectionStats,
    last_at: Nanos,
    /// The number of readings after the first, and sums over them.
    count: u32,
    backlogged: u32,
    with_losses: u32,
    round_trip_ns: u64,
    congestion_window: u64,
}

impl Readings {
    const fn new(now: Nanos, stats: ConnectionStats) -> Self {
        Self {
            first: stats,
            first_at: now,
            last: stats,
            last_at: now,
            count: 0,
            backlogged: 0,
            with_losses: 0,
            round_trip_ns: 0,
            congestion_window: 0,
        }
    }

    fn add(&mut self, now: Nanos, mut stats: ConnectionStats, infers_queues: bool) {
        // At 10 Gbit/s, TCP's counts of packets wrap after 83 minutes.
        let unwrapped = |count: u64, last: u64| last + u64::from(count.wrapping_sub(last) as u32);
        stats.sent_packets = unwrapped(stats.sent_packets, self.last.sent_packets);
        stats.received_packets = unwrapped(stats.received_packets, self.last.received_packets);
        let bytes_per_ns = (stats.sent_bytes - self.last.sent_bytes) as f64 / now.saturating_since(self.last_at) as f64;
        let queued_ns = stats.round_trip_ns.saturating_sub(stats.min_round_trip_ns);
        // A delayed acknowledgement lengthens the round trip too, but only of one or two packets.
        let has_queue = queued_ns > stats.min_round_trip_ns.max(MIN_QUEUED_NS)
            && bytes_per_ns * queued_ns as f64 > MIN_QUEUED_PACKETS * stats.packet_bytes as f64;
        self.count += 1;
        self.backlogged += u32::from(stats.has_backlog || infers_queues && has_queue);
        self.with_losses += u32::from(stats.retransmits > self.last.retransmits);
        self.round_trip_ns += stats.round_trip_ns;
        self.congestion_window += stats.congestion_window;
        (self.last, self.last_at) = (stats, now);
    }

    fn connection(&self, from: usize) -> Connection {
        let Self { first, last, .. } = self;
        let time_ns = self.last_at.saturating_since(self.first_at) as f64;
        let mean = |sum: u64| (sum as f64 / f64::from(self.count)).round();
        let share = |share: f64| (1000.0 * share.min(1.0)).round() / 1000.0;
        let growth = |of: fn(&ConnectionStats) -> u64| of(last).saturating_sub(of(first));
        Connection {
            from,
            to: last.peer.0 as usize,
            bytes_per_s: (1e9 * growth(|stats| stats.sent_bytes) as f64 / time_ns).round(),
            round_trip_ns: mean(self.round_trip_ns),
            min_round_trip_ns: last.min_round_trip_ns as f64,
            congestion_window: mean(self.congestion_window),
            packets: growth(|stats| stats.sent_packets),
            retransmits: growth(|stats| stats.retransmits),
            reordered: None,
            timeouts: last.timeouts.zip(first.timeouts).map(|(last, first)| last.saturating_sub(first)),
            backlogged: share(f64::from(self.backlogged) / f64::from(self.count)),
            receiver_limited: share(growth(|stats| stats.receiver_limited_ns) as f64 / time_ns),
            send_buffer_limited: share(growth(|stats| stats.send_buffer_limited_ns) as f64 / time_ns),
            packet_bytes: last.packet_bytes as f64,
            loss_events: self.with_losses,
            was_in_slow_start: first.has_backlog
                && last.retransmits == 0
                && mean(self.congestion_window) >= 2.0 * first.congestion_window as f64,
        }
    }

    /// Returns the share of the packets declared lost that the other end has received. Packets in flight count as lost.
    fn reordered(&self, back: &Self, clock_error_ns: u64) -> Option<f64> {
        let packets_per_ns = self.last.sent_packets.saturating_sub(self.first.sent_packets) as f64
            / self.last_at.saturating_since(self.first_at) as f64;
        let sent_later = packets_per_ns * (back.last_at.saturating_since(self.last_at) + 2 * clock_error_ns) as f64;
        let missing = self.last.sent_packets.saturating_sub(back.last.received_packets) as f64 + sent_later;
        let lost = self.last.retransmits as f64;
        (lost >= MIN_LOST_PACKETS).then(|| (100.0 * (1.0 - missing / lost).max(0.0)).round() / 100.0)
    }
}

/// Readings in a window, within the limits of their interval. Each takes a system call for each connection.
const READINGS: u64 = 32;
const MIN_INTERVAL_NS: u64 = 20_000_000;
const MAX_INTERVAL_NS: u64 = 100_000_000;
const MAX_STORED: usize = 24;
/// The time and the packets from which a longer round trip is a queue on the path.
const MIN_QUEUED_NS: u64 = 2_000_000;
const MIN_QUEUED_PACKETS: f64 = 4.0;
const MIN_LOST_PACKETS: f64 = 10.0;
