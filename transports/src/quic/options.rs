//! Settings of QUIC, and their translation for quinn.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use quinn_proto::congestion::{BbrConfig, ControllerFactory, CubicConfig, NewRenoConfig};
use quinn_proto::{AckFrequencyConfig, IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};

use super::observed::ObservedFactory;
use crate::Options;

/// The settings of `quic`.
#[derive(Clone, Debug)]
pub struct QuicOptions {
    /// The cipher of all packets.
    pub cipher: Cipher,
    /// The largest datagram that is tried, in bytes, 1200 to 65,507. What the path carries is found out (RFC 8899), from
    /// 1200 upwards, in few steps, of which each is as large as what it tries: above 9216, a path that carries less
    /// than half is used with 1200, so set it to the route's.
    /// Larger datagrams cost less CPU time per byte, up to about 32 KB, but every connection begins with such steps.
    pub mtu: u16,
    /// Bytes that may be under way to one peer, unacknowledged, and bytes of a peer that may wait here to be read; at
    /// most a quarter of what all chunks hold. A link carries no more than this in a round trip: 4 MiB are 10 Gb/s
    /// over 3 ms. A smaller window stays in a core's cache, which saves little.
    pub window: usize,
    /// The congestion control. Over loopback, where nothing is lost, CUBIC and `NewReno` do the same, and BBR costs a
    /// little.
    pub congestion: Congestion,
    /// The number of later packets whose acknowledgement declares a packet lost.
    pub packet_threshold: u32,
    /// The number of packets after which a peer acknowledges at once, 1 or more. It also does so after 25 ms, and with
    /// any packet that it sends.
    pub ack_every: u32,
    /// The assignment of frames to streams.
    pub streams: Streams,
    /// Sends frames as datagrams (RFC 9221), as gossip may: a lost one stays lost, and none waits for another. A frame
    /// that does not fit the path's largest datagram goes by its stream, as all do to a peer that takes no datagrams.
    pub datagrams: bool,
    /// Gives the kernel several datagrams at once where it takes them (GSO). A queue on their way sees them as one
    /// packet, so this is off where packets are to be lost or delayed one by one.
    pub gso: bool,
    /// The silence after which a connection is lost, at least 10 ms. Keep-alives are sent after a quarter of it.
    pub idle_timeout: Duration,
}

quorumbench_protocols::names! {
    /// The cipher that encrypts packets.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[derive(Default)]
    Cipher {
        #[default]
        Aes128Gcm = "aes-128-gcm": "the fastest where the processor has instructions for it",
        ChaCha20 = "chacha20": "ChaCha20-Poly1305, for processors that have none",
    }
}

quorumbench_protocols::names! {
    /// The congestion control algorithm.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[derive(Default)]
    Congestion {
        ///
        /// RFC 9438.
        #[default]
        Cubic = "cubic": "grows with the time since the last loss: what TCP does on Linux",
        ///
        /// RFC 9002.
        NewReno = "new-reno": "grows by a packet per round trip, halved by each loss",
        Bbr = "bbr": "models the path's rate and delay; quinn calls it experimental",
    }
}

quorumbench_protocols::names! {
    /// The assignment of a peer's frames to QUIC streams. Order is kept within a stream.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[derive(Default)]
    Streams {
        #[default]
        Peer = "peer": "all of them",
        ///
        /// With more than 1024 groups, some share a stream.
        Group = "group": "the frames of one consensus group: its losses delay no other group",
    }
}

impl Streams {
    /// Returns the largest number of streams of a peer: an unfinished frame is kept for each.
    const fn most(self) -> u16 {
        match self {
            Self::Peer => 1,
            Self::Group => super::streams::MAX_STREAMS,
        }
    }
}

impl Congestion {
    /// Returns quinn's controller, with an initial window of this many bytes.
    /// quinn does not use the pacing rate of its BBR, which can therefore flood a link and lose half of its packets.
    fn controller(self, initial_window: u64) -> Arc<dyn ControllerFactory + Send + Sync> {
        match self {
            Self::Cubic => Arc::new(CubicConfig::default().initial_window(initial_window).clone()),
            Self::NewReno => Arc::new(NewRenoConfig::default().initial_window(initial_window).clone()),
            Self::Bbr => Arc::new(BbrConfig::default().initial_window(initial_window).clone()),
        }
    }
}

impl Default for QuicOptions {
    fn default() -> Self {
        Self {
            cipher: Cipher::default(),
            mtu: 32_700,
            window: 4 << 20,
            congestion: Congestion::default(),
            packet_threshold: PACKET_THRESHOLD,
            ack_every: 10,
            streams: Streams::default(),
            datagrams: false,
            gso: true,
            idle_timeout: Duration::from_secs(10),
        }
    }
}

/// The smallest datagram that every path of QUIC carries (RFC 9000, section 14).
pub(super) const MIN_MTU: u16 = 1200;
/// The most bytes that fit a UDP datagram over IPv4.
pub(super) const MAX_MTU: u16 = 65_507;

/// Datagrams that need jumbo frames. A host may have those, and a path from it only the 1500 bytes of an Ethernet.
const JUMBO: RangeInclusive<u16> = 1473..=9216;

/// Datagrams of the largest size that may be under way before the first acknowledgement. It is more than the ten of
/// RFC 9002, section 7.2: quinn sends nothing unless a whole datagram more is allowed, and its pacer, emptied by each
/// step towards larger datagrams, takes `10 / this` round trips to allow that again. With two, small frames stood
/// still for 200 ms after a connection had come about.
const INITIAL_DATAGRAMS: u64 = 64;
/// The same in bytes, where datagrams are large: thirty-two of the default.
const INITIAL_BYTES: u64 = 1 << 20;

/// The number of later packets whose acknowledgement declares a packet lost (RFC 9002, section 6.1.1).
/// Linux's TCP adapts its packet and time thresholds to the path, but quinn does not.
const PACKET_THRESHOLD: u32 = 3;

/// The longest delay of an acknowledgement for less than a window.
const MAX_ACK_DELAY: Duration = Duration::from_millis(25);

/// Translates `options` for quinn.
pub(super) fn transport(options: &Options) -> TransportConfig {
    let QuicOptions { mtu, window, congestion, packet_threshold, ack_every, datagrams, idle_timeout, .. } =
        options.quic;
    let window = window.min(super::port::chunk_bytes(options).saturating_mul(options.chunks) / 4).max(1 << 16);
    let window = VarInt::try_from(window as u64).unwrap_or(VarInt::MAX);
    let mtu = mtu.clamp(MIN_MTU, MAX_MTU);
    let congestion = congestion.controller(INITIAL_BYTES.min(INITIAL_DATAGRAMS * u64::from(mtu)));
    let mut acks = AckFrequencyConfig::default();
    acks.ack_eliciting_threshold(ack_every.saturating_sub(1).into()).max_ack_delay(Some(MAX_ACK_DELAY));
    if packet_threshold > PACKET_THRESHOLD {
        // The peer then also acknowledges a late packet at once (RFC 9000, section 13.2.1), before the time threshold expires.
        acks.reordering_threshold(1u8.into());
    }
    // The allowance for a late packet is an eighth of the round trip by default (RFC 9002, section 6.1.2), and grows in step.
    let time_threshold = 1.0 + (packet_threshold as f32 / (8 * PACKET_THRESHOLD) as f32).min(1.0);
    let mut discovery = MtuDiscoveryConfig::default();
    // Both ends of every connection parse each byte of a probe's padding, so there are usually only two probes: halfway,
    // and full size. quinn gives up when its next step is below the minimum, so jumbo frames need a fine search.
    discovery.upper_bound(mtu).minimum_change(if JUMBO.contains(&mtu) { 1 } else { ((mtu - MIN_MTU) / 3).max(1) });
    let mut transport = TransportConfig::default();
    transport
        // Each end opens its own, and one more for control frames.
        .max_concurrent_uni_streams((options.quic.streams.most() + 1).into())
        .max_concurrent_bidi_streams(0u8.into())
        .datagram_receive_buffer_size(datagrams.then(|| window.into_inner() as usize))
        .datagram_send_buffer_size(options.link_bytes)
        .stream_receive_window(window)
        .receive_window(window)
        .send_window(window.into_inner())
        .congestion_controller_factory(Arc::new(ObservedFactory(congestion)))
        .packet_threshold(packet_threshold)
        .time_threshold(time_threshold)
        .ack_frequency_config(Some(acks))
        .mtu_discovery_config(Some(discovery))
        // Assumes a near peer until the first answer, so that a lost hello does not cost a second.
        .initial_rtt(Duration::from_millis(20))
        .keep_alive_interval(Some(idle_timeout / 4))
        .max_idle_timeout(IdleTimeout::try_from(idle_timeout).ok())
        // Observers on the path must not learn the round-trip time.
        .allow_spin(false);
    transport
}
