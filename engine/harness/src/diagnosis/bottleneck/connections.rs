//! The limits of one connection, which carries at most one window per round trip.
//!
//! A connection that crosses a real or an emulated network tells its own state. That of a simulated one follows from the config.

use std::time::Duration;

use quorumbench_config::spec::keys::SEND_BUFFER;
use quorumbench_config::spec::{Emulation, QuicCongestion, TransportName};
use quorumbench_config::text::{bytes_text, thousands, three_digits, time_text};
use quorumbench_machines::host::Root;
use quorumbench_node::settings::units::size_text;
use quorumbench_node::virtual_time::send_buffer::USABLE_SHARE;

use super::links::Traffic;
use super::{Bottleneck, Evidence, MIN_NEARLY_BUSY, MIN_SATURATED, Resource, Used, percent};
use crate::cluster::Connection;

impl Evidence<'_> {
    /// Names a connection that commands need, and on which data waited at most readings. A receiver that does not read is no
    /// fault of the network, so its window counts only if `blames_receiver`.
    pub(super) fn backlogged_connection(&self, blames_receiver: bool) -> Option<Bottleneck> {
        let waiting = |connection: &Connection| connection.backlogged.max(connection.send_buffer_limited);
        let backlogged = |link: Traffic| self.connection(link).map_or(0.0, waiting);
        let link = self.with_commits(&backlogged).max_by(|&a, &b| backlogged(a).total_cmp(&backlogged(b)))?;
        let connection = self.connection(link).filter(|connection| waiting(connection) >= MIN_BACKLOGGED_READINGS)?;
        let is_receiver = connection.receiver_limited >= MIN_LIMITED;
        let is_needed = waiting(connection) >= MIN_SATURATED || self.has_queue_on(link);
        // A node without CPU time to spare acknowledges late, and reads late.
        let is_busy = |id: usize| self.measured.nodes.each[id].unstored.runnable >= MIN_NEARLY_BUSY;
        if !is_needed || is_receiver != blames_receiver || is_busy(link.from) || is_busy(link.to) {
            return None;
        }
        let (name, cause, remedy) = self.cause_of_backlog(link, connection);
        let evidence = format!(
            "the connection {} carried {}/s at a round trip of {}, and {cause}",
            self.ends(link.from, link.to),
            bytes_text(connection.bytes_per_s),
            time_text(connection.min_round_trip_ns)
        );
        Some(Bottleneck::new(Resource::Connection, name, evidence, &self.or_fewer_bytes(&remedy)))
    }

    /// Returns the name of what held a connection back, the evidence for it, and the remedy.
    fn cause_of_backlog(&self, link: Traffic, connection: &Connection) -> (&'static str, String, String) {
        let Connection { retransmits, packets, round_trip_ns, .. } = *connection;
        let lost = format!("{} of {} packets", thousands(retransmits as f64), thousands(packets as f64));
        let window = bytes_text(connection.congestion_window);
        let in_flight = connection.bytes_per_s * round_trip_ns / 1e9;
        let is_emulated = self.point.network.emulation == Emulation::Packets;
        let way = self.point.way(link.from, link.to);
        // A few losses are too few to measure, but an emulated link that only reorders has no other cause for them.
        let only_reorders = is_emulated && way.reorder > 0.0 && way.loss == 0.0 && way.bandwidth.is_none();
        let is_quic = self.point.cluster.transport == TransportName::Quic;
        if connection.reordered >= Some(MIN_REORDERED) || is_quic && only_reorders && retransmits > 0 {
            let cause = format!("QUIC declared {lost} lost, most of which had only been reordered");
            return (
                "packet reordering",
                cause,
                "Raise transport.packet_threshold, tenfold at a time, until QUIC has no retransmits".into(),
            );
        }
        // A queue on the path fills any window, and overflows now and then.
        let may_queue = !is_emulated || way.bandwidth.is_some();
        let has_queue = may_queue && round_trip_ns > MIN_QUEUED * connection.min_round_trip_ns;
        if has_queue && connection.receiver_limited < MIN_LIMITED {
            let cause = format!("a queue on its path made that {}", time_text(round_trip_ns));
            let remedy = if is_emulated { "Use a faster link (network.bandwidth)" } else { "Use a faster NIC or link" };
            return ("the network's bandwidth", cause, remedy.into());
        }
        if connection.receiver_limited >= MIN_LIMITED {
            let cause =
                format!("the receiver's window limited it {} of the time", percent(connection.receiver_limited));
            return ("TCP's receive buffer", cause, format!("Raise {}", self.buffer_key()));
        }
        if let Some((name, key, size, usable)) = self.buffer() {
            let is_full = in_flight >= MIN_SATURATED * usable * size as f64 && self.is_buffer_known();
            if is_full || connection.send_buffer_limited >= MIN_LIMITED {
                return (name, format!("had {} in flight", bytes_text(in_flight)), format!("Raise {key}"));
            }
        }
        if retransmits == 0 && is_emulated && way.loss > 0.0 {
            let cause = format!("earlier losses kept that window at {window}");
            return ("the congestion window", cause, self.remedy_for_loss().into());
        } else if retransmits == 0 {
            let cause = format!("data waited for its congestion window of {window}, although no packet was lost");
            return ("the congestion window", cause, "Use a faster NIC or link".into());
        }
        (
            "the congestion window",
            format!("the loss of {lost} kept that window at {window}"),
            self.remedy_for_loss().into(),
        )
    }

    /// Returns the connection with most of its send buffer, or of its QUIC window, in flight.
    pub(super) fn connection_window(&self) -> Option<Used> {
        let (name, key, size, usable) = self.buffer()?;
        let window = usable * size as f64;
        let (link, share) = self.fullest_window(&|_| window)?;
        // Only a simulated window is known exactly. Other hosts may have larger buffers than this machine.
        let is_known_full = self.point.is_virtual() && share >= MIN_SATURATED;
        if share > MAX_WINDOW_USED || !is_known_full && !self.has_queue_on(link) {
            return None;
        }
        let evidence = self.carried(link, &size_text(size as u64), window);
        let remedy = self.or_fewer_bytes(&format!("Raise {key}"));
        Some(Used { share, limit: Bottleneck::new(Resource::Connection, name, evidence, &remedy) })
    }

    /// Returns the name, the setting and the size of a connection's buffer, and the share of it that can be in flight.
    fn buffer(&self) -> Option<(&'static str, &'static str, usize, f64)> {
        if self.point.cluster.transport == TransportName::Quic {
            return Some(("QUIC's window", "transport.window", self.point.transport_options.window, 1.0));
        }
        let size = if self.is_buffer_known() {
            self.point.get(&SEND_BUFFER)
        } else {
            Root::default().max_tcp_buffer("tcp_wmem")
        };
        Some(("TCP's send buffer", self.buffer_key(), size?, USABLE_SHARE))
    }

    /// Returns whether the config sets the size of the buffers.
    fn is_buffer_known(&self) -> bool {
        self.point.cluster.transport == TransportName::Quic || self.point.coordinate(&SEND_BUFFER).is_some()
    }

    fn buffer_key(&self) -> &'static str {
        if self.is_buffer_known() { "network.send_buffer" } else { "the sysctls net.ipv4.tcp_wmem and tcp_rmem" }
    }

    /// Names the congestion window of a link whose loss the config states.
    pub(super) fn congestion_window(&self) -> Option<Bottleneck> {
        if self.has_bbr() {
            return None;
        }
        let window = |link| self.steady_window(link, self.configured_loss(link));
        // A connection that is slower than CUBIC's mean is still limited by its losses.
        let (link, share) = self.fullest_window(&|link| self.reno_window(link, self.configured_loss(link)))?;
        if share < MIN_CONGESTED || !self.has_queue_on(link) {
            return None;
        }
        let loss = self.point.way(link.from, link.to).loss;
        let cause = format!("in the long run a packet loss of {} %", three_digits(100.0 * loss));
        let evidence = self.carried(link, &cause, window(link));
        let remedy = self.or_fewer_bytes(self.remedy_for_loss());
        Some(Bottleneck::new(Resource::Connection, "the congestion window", evidence, &remedy))
    }

    /// Finds a stall in which one burst also took the retransmissions. Each of them doubles the timeout (RFC 6298, section 5.5).
    pub(super) fn loss_bursts(&self) -> Option<Bottleneck> {
        let stall_ns = self.measured.other_outage.as_ref()?.length_ns;
        if stall_ns < MIN_BACKOFF_NS.max(self.result.window_ns / 10) || !self.point.has_loss_bursts() {
            return None;
        }
        let evidence = format!(
            "commands stalled for {}, and each lost retransmission doubles a connection's timeout",
            time_text(stall_ns as f64)
        );
        Some(Bottleneck::new(
            Resource::Connection,
            "bursts of packet loss",
            evidence,
            "Use a more reliable link (network.loss_burst)",
        ))
    }

    fn remedy_for_loss(&self) -> &'static str {
        match () {
            () if self.point.is_virtual() => "Try BBR: set transport.congestion to \"bbr\", with real TCP",
            () if !self.point.cluster.protocol.info().uses_transports => {
                "Try BBR: set the sysctl net.ipv4.tcp_congestion_control"
            }
            () if self.point.cluster.transport == TransportName::Quic && !self.has_bbr() => {
                "Try TCP with BBR: set cluster.transport to \"tcp\", and transport.congestion to \"bbr\""
            }
            () if self.has_bbr() => {
                "Spread the load over more connections, as cluster.groups with several leaders does"
            }
            () => "Set transport.congestion to \"bbr\"",
        }
    }

    /// Describes a connection that commands need, and that was still in slow start after this `warmup`. Also returns the time
    /// that it needs.
    pub(in crate::diagnosis) fn slow_start(&self, warmup: Duration) -> Option<(String, Duration)> {
        let is_starting = |link: Traffic| self.connection(link).is_some_and(|connection| connection.was_in_slow_start);
        let link = self.with_commits(&|link| f64::from(is_starting(link))).find(|&link| is_starting(link))?;
        let needed_s = (SLOW_START_ROUND_TRIPS * self.round_trip_s(link)).max(2.0 * warmup.as_secs_f64());
        let text = format!("the connection {} was still in slow start", self.ends(link.from, link.to));
        Some((text, Duration::from_secs_f64(needed_s)))
    }

    /// Describes a connection that commands need, and that was far faster than its losses allow for long. Also returns the
    /// time that it needs to settle.
    pub(in crate::diagnosis) fn unsettled_window(&self) -> Option<(String, Duration)> {
        let window = |link| self.steady_window(link, self.loss_events_per_packet(link));
        let (link, share) = self.fullest_window(&window).filter(|_| !self.has_bbr())?;
        let loss = self.loss_events_per_packet(link);
        let between_losses_s = self.round_trip_s(link) * self.packet_bytes(link) / (loss * window(link));
        // A window that spans many losses is a steady state, whatever the formula says.
        let is_short = (self.result.window_ns as f64) < 1e9 * SETTLING_LOSSES * between_losses_s;
        let max_steady = if self.point.load.arrival.is_open() { MAX_STEADY_OPEN } else { MAX_STEADY };
        (share > max_steady && is_short).then(|| {
            let cause = format!("in the long run a packet loss of {} %", three_digits(100.0 * loss));
            let text = format!("a congestion window has not settled: {}", self.carried(link, &cause, window(link)));
            (text, Duration::from_secs_f64(SETTLING_LOSSES * between_losses_s))
        })
    }

    /// Returns the mean congestion window in bytes: Reno's, or CUBIC's where that is larger (RFC 8312, section 5.1).
    fn steady_window(&self, link: Traffic, loss: f64) -> f64 {
        let cubic = 1.054 * (self.round_trip_s(link) / loss).powf(0.75) * self.packet_bytes(link);
        let is_reno = self.point.transport_options.quic_congestion == QuicCongestion::NewReno;
        if is_reno { self.reno_window(link, loss) } else { self.reno_window(link, loss).max(cubic) }
    }

    /// Returns Reno's mean window in bytes (Mathis et al., *The Macroscopic Behavior of the TCP Congestion Avoidance Algorithm*,
    /// 1997). Timeouts lower it.
    fn reno_window(&self, link: Traffic, loss: f64) -> f64 {
        1.22 * self.packet_bytes(link) / loss.sqrt()
    }

    /// Returns the bursts of losses for each packet, by the config. A burst shrinks the window only once.
    fn configured_loss(&self, link: Traffic) -> f64 {
        let way = self.point.way(link.from, link.to);
        way.loss / way.loss_burst
    }

    /// Returns the same by the config, or else by the connection's own counts.
    fn loss_events_per_packet(&self, link: Traffic) -> f64 {
        match self.connection(link) {
            Some(connection) if self.measured.hosts.is_some() && connection.loss_events >= MIN_LOSS_EVENTS => {
                f64::from(connection.loss_events) / connection.packets as f64
            }
            _ => self.configured_loss(link),
        }
    }

    fn packet_bytes(&self, link: Traffic) -> f64 {
        self.connection(link).map_or(self.point.network.mtu as f64, |connection| connection.packet_bytes)
    }

    fn has_bbr(&self) -> bool {
        match &self.result.tcp_congestion {
            Some(name) => name.starts_with("bbr"),
            None if self.point.cluster.transport.is_tcp() => Root::default()
                .word("/proc/sys/net/ipv4/tcp_congestion_control")
                .is_some_and(|name| name.starts_with("bbr")),
            None => self.point.transport_options.quic_congestion == QuicCongestion::Bbr,
        }
    }

    fn connection(&self, Traffic { from, to, .. }: Traffic) -> Option<&Connection> {
        self.measured.connections.iter().find(|connection| (connection.from, connection.to) == (from, to))
    }

    /// Returns the needed connection with the largest share of its `window` in flight, and that share.
    fn fullest_window(&self, window: &dyn Fn(Traffic) -> f64) -> Option<(Traffic, f64)> {
        let share = |link: Traffic| link.bytes_per_s * self.round_trip_s(link) / window(link);
        let fullest = self.with_commits(&share).map(|link| (link, share(link))).max_by(|a, b| a.1.total_cmp(&b.1));
        fullest.filter(|&(_, share)| share > 0.0)
    }

    /// Returns the round trip as the transport sees it; 0 on loopback, even if frames are held back before they are sent.
    fn round_trip_s(&self, Traffic { from, to, .. }: Traffic) -> f64 {
        if from == to {
            0.0
        } else if self.point.is_virtual() || self.point.network.emulation == Emulation::Packets {
            self.point.round_trip(from, to, 1).as_secs_f64()
        } else {
            self.measured.hosts.as_ref().and_then(|hosts| hosts.round_trip_ns(from, to)).unwrap_or(0) as f64 / 1e9
        }
    }

    /// Returns whether commands took much longer than the round trips and syncs of an idle cluster.
    fn has_queue_on(&self, link: Traffic) -> bool {
        self.time_in_flight_ns()
            .is_some_and(|(took_ns, idle_ns)| took_ns > MIN_QUEUED * idle_ns.max(1e9 * self.round_trip_s(link)))
    }

    fn carried(&self, link: Traffic, cause: &str, window: f64) -> String {
        let round_trip_s = self.round_trip_s(link);
        let [carried, allowed] = [link.bytes_per_s, window / round_trip_s].map(bytes_text);
        format!(
            "the connection {} carried {carried}/s, and {cause} allows about {allowed}/s at a round trip of {}",
            self.ends(link.from, link.to),
            time_text(1e9 * round_trip_s)
        )
    }
}

/// The share of a window beyond which it cannot be the one in effect.
const MAX_WINDOW_USED: f64 = 1.5;
/// The share of the mean congestion window from which it explains a queue.
const MIN_CONGESTED: f64 = 0.5;
/// The factor by which a queue lengthens the idle latency. Retransmissions alone add less than one round trip.
const MIN_QUEUED: f64 = 2.0;
/// The share of its readings with a backlog from which a connection explains a queue.
const MIN_BACKLOGGED_READINGS: f64 = 0.5;
/// The share of the time from which a buffer that limits TCP is the cause of its backlog.
const MIN_LIMITED: f64 = 0.3;
const MIN_REORDERED: f64 = 0.5;
/// The multiple of the mean congestion window beyond which a connection has not settled.
const MAX_STEADY: f64 = 2.0;
/// The same in an open loop, which any shortfall overloads in the end.
const MAX_STEADY_OPEN: f64 = 1.2;
/// The losses after which CUBIC has forgotten its start: each takes 30 % off its window.
const SETTLING_LOSSES: f64 = 10.0;
const SLOW_START_ROUND_TRIPS: f64 = 30.0;
const MIN_LOSS_EVENTS: u32 = 3;
/// Two retransmission timeouts in a row.
const MIN_BACKOFF_NS: u64 = 600_000_000;
