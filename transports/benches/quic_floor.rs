//! The floor of `quic`: the CPU time of quinn, its cipher and the UDP system calls for a Raft command, beside that of TCP.
//!
//! A single thread carries a closed loop of 1,024 commands of 16 bytes between a client, a leader and two followers. There are
//! no frames and no protocol. The bytes of a hop are one block that stays in the cache, and nobody looks for input in vain.
//!
//! The difference of the two figures is what a command must cost more over `quic` than over `uring`.

use std::io::{IoSliceMut, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use quinn_proto::congestion::CubicConfig;
use quinn_proto::{
    AckFrequencyConfig, ClientConfig, Connection, DatagramEvent, Dir, Endpoint, EndpointConfig, ServerConfig, StreamId,
    TransportConfig,
};
use quinn_udp::{RecvMeta, UdpSocketState};
use quorumbench_protocols::{Head, NodeId};
use quorumbench_transports::quic::{Authority, QuicOptions, name};
use rustix::time::{ClockId, clock_gettime};
use rustls::RootCertStore;
use rustls::pki_types::PrivatePkcs8KeyDer;

const COMMANDS: usize = 1024;
const BATCHES: usize = 16;
/// Bytes of the frames with all batches. A command has a prefix of four bytes.
const BATCHES_BYTES: usize = BATCHES * Head::BYTES + COMMANDS * (4 + 16);
const ANSWERS_BYTES: usize = BATCHES * Head::BYTES;
/// The most bytes that one system call receives.
const MAX_RECEIVE_BYTES: usize = 64 << 10;
const ROUNDS: usize = 1000;
const TURNS: usize = 9;

/// An endpoint of a connection without frames.
trait BareEnd: Sized {
    /// Returns both ends of a new connection.
    fn connect() -> [Self; 2];

    /// Carries `block` to the other end.
    fn carry(&mut self, to: &mut Self, block: &Bytes);

    /// Takes the CPU time that is no part of the floor.
    fn take_excluded_ns(&mut self) -> u64 {
        0
    }
}

struct TcpEnd {
    stream: TcpStream,
    room: Vec<u8>,
}

/// An end over QUIC, with a socket of its own.
struct QuicEnd {
    socket: UdpSocket,
    state: UdpSocketState,
    endpoint: Endpoint,
    connection: Option<Connection>,
    outward: Option<StreamId>,
    inward: Option<StreamId>,
    packets: Vec<u8>,
    /// Initialized memory to receive into.
    room: BytesMut,
    /// CPU time of initializing `room`.
    zeroing_ns: u64,
}

impl BareEnd for TcpEnd {
    fn connect() -> [Self; 2] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let dialled = TcpStream::connect(listener.local_addr().expect("an address")).expect("it listens");
        [dialled, listener.accept().expect("it was dialled").0].map(|stream| {
            stream.set_nodelay(true).expect("an option");
            // `uring` uses CUBIC too, where this user may set it.
            let _ = rustix::net::sockopt::set_tcp_congestion(&stream, "cubic");
            Self { stream, room: vec![0; MAX_RECEIVE_BYTES] }
        })
    }

    fn carry(&mut self, to: &mut Self, block: &Bytes) {
        self.stream.write_all(block).expect("an open connection");
        to.stream.read_exact(&mut to.room[..block.len()]).expect("an open connection");
    }
}

impl QuicEnd {
    fn new(server: Option<ServerConfig>) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
        let mut config = EndpointConfig::default();
        config.max_udp_payload_size(QuicOptions::default().mtu).expect("a valid size");
        Self {
            state: UdpSocketState::new((&socket).into()).expect("a UDP socket"),
            socket,
            endpoint: Endpoint::new(Arc::new(config), server.map(Arc::new), true, None),
            connection: None,
            outward: None,
            inward: None,
            packets: Vec::new(),
            room: BytesMut::new(),
            zeroing_ns: 0,
        }
    }

    /// Writes `block` to the stream, and sends it.
    fn write(&mut self, block: &Bytes) {
        let connection = self.connection.as_mut().expect("a connection");
        let id = *self.outward.get_or_insert_with(|| connection.streams().open(Dir::Uni).expect("a stream"));
        let written = connection.send_stream(id).write_chunks(&mut [block.clone()]).expect("room in the window");
        assert_eq!(written.bytes, block.len());
        self.send();
    }

    /// Sends all packets that are due.
    fn send(&mut self) {
        let Some(connection) = &mut self.connection else { return };
        let now = Instant::now();
        if connection.poll_timeout().is_some_and(|due| due <= now) {
            connection.handle_timeout(now);
        }
        while let Some(transmit) = connection.poll_transmit(now, 1, &mut self.packets) {
            let transmit = quinn_udp::Transmit {
                destination: transmit.destination,
                ecn: None,
                contents: &self.packets[..transmit.size],
                segment_size: None,
                src_ip: None,
            };
            self.state.try_send((&self.socket).into(), &transmit).expect("room in the socket");
            self.packets.clear();
        }
    }

    /// Handles one datagram. Returns false if none has arrived.
    fn receive(&mut self) -> bool {
        if self.room.len() < MAX_RECEIVE_BYTES {
            let began_ns = cpu_ns();
            self.room.clear();
            self.room.resize(4 * MAX_RECEIVE_BYTES, 0);
            self.zeroing_ns += cpu_ns() - began_ns;
        }
        let mut meta = [RecvMeta::default()];
        if self.state.recv((&self.socket).into(), &mut [IoSliceMut::new(&mut self.room)], &mut meta).is_err() {
            return false;
        }
        let now = Instant::now();
        let datagram = self.room.split_to(meta[0].len);
        match self.endpoint.handle(now, meta[0].addr, None, None, datagram, &mut Vec::new()) {
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().expect("a connection").handle_event(event);
            }
            Some(DatagramEvent::NewConnection(incoming)) => {
                let accepted = self.endpoint.accept(incoming, now, &mut Vec::new(), None);
                self.connection = Some(accepted.expect("a valid handshake").1);
            }
            Some(DatagramEvent::Response(_)) | None => {}
        }
        true
    }

    /// Takes what the stream has, and returns its length.
    fn read(&mut self) -> usize {
        let connection = self.connection.as_mut().expect("a connection");
        while connection.poll().is_some() {}
        self.inward = self.inward.or_else(|| connection.streams().accept(Dir::Uni));
        let Some(id) = self.inward else { return 0 };
        let mut stream = connection.recv_stream(id);
        let mut chunks = stream.read(true).expect("an open stream");
        let mut len = 0;
        while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
            len += chunk.bytes.len();
        }
        let _ = chunks.finalize();
        len
    }
}

impl BareEnd for QuicEnd {
    fn connect() -> [Self; 2] {
        let options = QuicOptions::default();
        let mut acks = AckFrequencyConfig::default();
        acks.ack_eliciting_threshold((options.ack_every - 1).into());
        let mut congestion = CubicConfig::default();
        congestion.initial_window(options.window as u64);
        let mut transport = TransportConfig::default();
        transport.initial_mtu(options.mtu).mtu_discovery_config(None).ack_frequency_config(Some(acks));
        transport.congestion_controller_factory(Arc::new(congestion));
        let transport = Arc::new(transport);

        let credentials = Authority::new(1).and_then(|authority| authority.admit(NodeId(0))).expect("credentials");
        let key = PrivatePkcs8KeyDer::from(credentials.key).into();
        let mut server =
            ServerConfig::with_single_cert(vec![credentials.certificate.into()], key).expect("a valid key");
        server.transport_config(transport.clone());
        let mut roots = RootCertStore::empty();
        roots.add(credentials.authority.into()).expect("a valid certificate");
        let mut client = ClientConfig::new(Arc::new(client_crypto(roots)));
        client.transport_config(transport);

        let mut ends = [Self::new(None), Self::new(Some(server))];
        let address = ends[1].socket.local_addr().expect("an address");
        let dialled = ends[0].endpoint.connect(Instant::now(), client, address, &name(NodeId(0)));
        ends[0].connection = Some(dialled.expect("a valid address").1);
        while ends.iter().any(|end| end.connection.as_ref().is_none_or(Connection::is_handshaking)) {
            for end in &mut ends {
                while end.receive() {}
                end.send();
            }
        }
        ends
    }

    fn carry(&mut self, to: &mut Self, block: &Bytes) {
        self.write(block);
        let mut missing = block.len();
        while missing > 0 {
            if to.receive() {
                missing -= to.read();
            } else {
                // The sender waits for its pacer or for an acknowledgement.
                to.send();
                self.receive();
                self.send();
            }
        }
    }

    fn take_excluded_ns(&mut self) -> u64 {
        std::mem::take(&mut self.zeroing_ns)
    }
}

/// Returns the TLS settings of a client that offers only the default cipher of `quic`.
fn client_crypto(roots: RootCertStore) -> quinn_proto::crypto::rustls::QuicClientConfig {
    let cipher_suites = vec![rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256];
    let provider = rustls::crypto::CryptoProvider { cipher_suites, ..rustls::crypto::ring::default_provider() };
    let builder = rustls::ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS13]).expect("a supported version");
    builder.with_root_certificates(roots).with_no_client_auth().try_into().expect("a cipher for QUIC")
}

/// Runs the loop, and returns the CPU time of a command.
fn command_ns(connections: &mut [[impl BareEnd; 2]; 3]) -> f64 {
    let [batches, ack, answers] = [BATCHES_BYTES, Head::BYTES, ANSWERS_BYTES].map(|len| Bytes::from(vec![7; len]));
    let [[client, to_client], followers @ ..] = connections;
    let began_ns = cpu_ns();
    for _ in 0..ROUNDS {
        client.carry(to_client, &batches);
        for [follower, to_follower] in &mut *followers {
            to_follower.carry(follower, &batches);
            follower.carry(to_follower, &ack);
        }
        to_client.carry(client, &answers);
    }
    let spent_ns = cpu_ns() - began_ns;
    let excluded_ns: u64 = connections.iter_mut().flatten().map(BareEnd::take_excluded_ns).sum();
    (spent_ns - excluded_ns) as f64 / (ROUNDS * COMMANDS) as f64
}

fn cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn main() {
    let mut quic = std::array::from_fn(|_| QuicEnd::connect());
    let mut tcp = std::array::from_fn(|_| TcpEnd::connect());
    let (quic_ns, tcp_ns) = (0..TURNS).map(|_| (command_ns(&mut quic), command_ns(&mut tcp))).unzip();
    let [quic_ns, tcp_ns] = [quic_ns, tcp_ns].map(median);
    println!("CPU time a command: QUIC {quic_ns:.0} ns, TCP {tcp_ns:.0} ns, difference {:.0} ns", quic_ns - tcp_ns);
}
