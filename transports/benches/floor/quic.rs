//! Bare quinn, with the settings of `quic`.

use std::collections::VecDeque;
use std::io::IoSliceMut;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use quinn_proto::congestion::CubicConfig;
use quinn_proto::{
    AckFrequencyConfig, ClientConfig, Connection, DatagramEvent, Dir, Endpoint, EndpointConfig, ServerConfig, StreamId,
    TransportConfig,
};
use quinn_udp::{RecvMeta, UdpSocketState};
use quorumbench_protocols::NodeId;
use quorumbench_transports::quic::{Authority, QuicOptions, name};
use rustix::net::sockopt;
use rustls::RootCertStore;
use rustls::pki_types::PrivatePkcs8KeyDer;

use crate::BareEnd;

/// The most bytes that one system call receives.
const MAX_RECEIVE_BYTES: usize = 64 << 10;
const SOCKET_BYTES: usize = 8 << 20;

/// An end over QUIC, with a socket of its own.
pub(crate) struct QuicEnd {
    socket: UdpSocket,
    state: UdpSocketState,
    endpoint: Endpoint,
    connection: Option<Connection>,
    outward: Option<StreamId>,
    inward: Option<StreamId>,
    packets: Vec<u8>,
    /// Initialized memory to receive into.
    room: BytesMut,
}

impl QuicEnd {
    fn new(server: Option<ServerConfig>) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
        sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BYTES).expect("an option");
        sockopt::set_socket_send_buffer_size(&socket, SOCKET_BYTES).expect("an option");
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
        }
    }

    /// Sends all packets that are due.
    fn send(&mut self) {
        let Some(connection) = &mut self.connection else { return };
        let now = Instant::now();
        if connection.poll_timeout().is_some_and(|due| due <= now) {
            connection.handle_timeout(now);
        }
        let datagrams = (MAX_RECEIVE_BYTES - 100) / usize::from(QuicOptions::default().mtu);
        while let Some(transmit) = connection.poll_transmit(now, datagrams, &mut self.packets) {
            let transmit = quinn_udp::Transmit {
                destination: transmit.destination,
                ecn: None,
                contents: &self.packets[..transmit.size],
                segment_size: transmit.segment_size,
                src_ip: None,
            };
            // A datagram that the kernel refuses is lost, and sent again.
            let _ = self.state.try_send((&self.socket).into(), &transmit);
            self.packets.clear();
        }
    }

    /// Handles the datagrams of one system call. Returns false if none has arrived.
    fn receive(&mut self) -> bool {
        if self.room.len() < MAX_RECEIVE_BYTES {
            self.room.clear();
            self.room.resize(4 * MAX_RECEIVE_BYTES, 0);
        }
        let mut meta = [RecvMeta::default()];
        if self.state.recv((&self.socket).into(), &mut [IoSliceMut::new(&mut self.room)], &mut meta).is_err() {
            return false;
        }
        let mut datagrams = self.room.split_to(meta[0].len);
        while !datagrams.is_empty() {
            self.handle(meta[0].addr, datagrams.split_to(meta[0].stride.min(datagrams.len())));
        }
        true
    }

    fn handle(&mut self, from: SocketAddr, datagram: BytesMut) {
        let now = Instant::now();
        match self.endpoint.handle(now, from, None, None, datagram, &mut Vec::new()) {
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().expect("a connection").handle_event(event);
            }
            Some(DatagramEvent::NewConnection(incoming)) => {
                let accepted = self.endpoint.accept(incoming, now, &mut Vec::new(), None);
                self.connection = Some(accepted.expect("a valid handshake").1);
            }
            Some(DatagramEvent::Response(_)) | None => {}
        }
    }

    /// Takes the next bytes that the stream has.
    fn take(&mut self) -> Option<Bytes> {
        let connection = self.connection.as_mut().expect("a connection");
        while connection.poll().is_some() {}
        self.inward = self.inward.or_else(|| connection.streams().accept(Dir::Uni));
        let mut stream = connection.recv_stream(self.inward?);
        let mut chunks = stream.read(true).expect("an open stream");
        let chunk = chunks.next(usize::MAX).ok().flatten();
        let _ = chunks.finalize();
        chunk.map(|chunk| chunk.bytes)
    }
}

impl AsFd for QuicEnd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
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
        let window = options.window as u32;
        transport.stream_receive_window(window.into()).receive_window(window.into()).send_window(window.into());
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

    fn write(&mut self, queue: &mut VecDeque<Bytes>) {
        let connection = self.connection.as_mut().expect("a connection");
        let id = *self.outward.get_or_insert_with(|| connection.streams().open(Dir::Uni).expect("a stream"));
        if let Ok(written) = connection.send_stream(id).write_chunks(queue.make_contiguous()) {
            queue.drain(..written.chunks);
        }
        self.send();
    }

    fn read(&mut self) -> Option<Bytes> {
        loop {
            let block = self.take();
            if block.is_some() || !self.receive() {
                return block;
            }
        }
    }
}

/// Returns the TLS settings of a client that offers only the default cipher of `quic`.
fn client_crypto(roots: RootCertStore) -> quinn_proto::crypto::rustls::QuicClientConfig {
    let cipher_suites = vec![rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256];
    #[allow(deprecated, reason = "the transport has the same provider")]
    let provider = rustls::crypto::CryptoProvider { cipher_suites, ..rustls::crypto::ring::default_provider() };
    let builder = rustls::ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS13]).expect("a supported version");
    builder.with_root_certificates(roots).with_no_client_auth().try_into().expect("a cipher for QUIC")
}
