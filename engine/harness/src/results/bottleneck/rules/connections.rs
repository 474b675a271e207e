//! The limits of one connection, which carries at most one window per round trip.

use quorumbench_node::settings::units::size_text;
use quorumbench_node::virtual_time::send_buffer::USABLE_SHARE;

use super::links::Traffic;
use super::{Bottleneck, Evidence, MIN_SATURATED, Resource, Used};
use crate::host::Root;
use crate::spec::keys::SEND_BUFFER;
use crate::spec::{Emulation, TransportName};
use crate::text::{bytes_text, three_digits, time_text};

impl Evidence<'_> {
    /// Returns the connection with most of its send buffer, or of its QUIC window, in flight.
    pub(super) fn connection_window(&self) -> Option<Used> {
        let Self { point, .. } = self;
        let (name, key, size, usable) = match point.cluster.transport {
            TransportName::Sim => {
                ("TCP's send buffer", "network.send_buffer", point.get::<Option<usize>>(&SEND_BUFFER)?, USABLE_SHARE)
            }
            TransportName::Quic => ("QUIC's window", "transport.window", point.transport_options.window, 1.0),
            _ => {
                let size = Root::default().max_tcp_buffer("tcp_wmem")?;
                ("TCP's send buffer", "the sysctls net.ipv4.tcp_wmem and tcp_rmem", size, USABLE_SHARE)
            }
        };
        let window = usable * size as f64;
        let (link, share) = self.fullest_window(&|_| window)?;
        // Only a simulated window is known exactly. Other hosts may have larger buffers than this machine.
        let is_known_full = point.is_virtual() && share >= MIN_SATURATED;
        if share > MAX_WINDOW_USED || !is_known_full && !self.has_queue_on(link) {
            return None;
        }
        let evidence = self.carried(link, &size_text(size as u64), window);
        let remedy = self.or_fewer_bytes(&format!("Raise {key}"));
        Some(Used { share, limit: Bottleneck::new(Resource::Connection, name, evidence, &remedy) })
    }

    /// Names the congestion window of a lossy link. Its mean is `1.22 / sqrt(loss)` packets (Mathis et al., *The Macroscopic
    /// Behavior of the TCP Congestion Avoidance Algorithm*, 1997). Timeouts lower it, and CUBIC exceeds it on long links.
    pub(super) fn congestion_window(&self) -> Option<Bottleneck> {
        let loss = |link: Traffic| self.point.way(link.from, link.to).loss;
        let window = |link| 1.22 * self.point.network.mtu as f64 / loss(link).sqrt();
        let (link, share) = self.fullest_window(&window)?;
        if share < MIN_CONGESTED || !self.has_queue_on(link) {
            return None;
        }
        let cause = format!("in the long run a packet loss of {} %", three_digits(100.0 * loss(link)));
        let is_usual = loss(link).total_cmp(&self.point.network.usual.loss).is_eq();
        let remedy = self.or_fewer_bytes(if is_usual { "Lower network.loss" } else { "Lower its loss in [[links]]" });
        let evidence = self.carried(link, &cause, window(link));
        Some(Bottleneck::new(Resource::Connection, "the congestion window", evidence, &remedy))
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
