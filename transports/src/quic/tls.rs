//! The TLS configurations in the form that quinn takes.

use std::io;
use std::sync::Arc;

use quinn_proto::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn_proto::{ClientConfig, ServerConfig, TransportConfig};
use quorumbench_protocols::NodeId;
use rustls::crypto::ring::cipher_suite;
use rustls::pki_types::CertificateDer;
use rustls::quic::Suite;
use rustls::{SupportedCipherSuite, Tls13CipherSuite};

use crate::tls::config::{Configs, invalid, is_of_node};

/// TLS configurations for both sides of a connection.
#[derive(Debug)]
pub(super) struct Tls {
    pub(super) client: ClientConfig,
    pub(super) server: Arc<ServerConfig>,
}

impl Tls {
    pub(super) fn new(Configs { client, server }: Configs, transport: TransportConfig) -> io::Result<Self> {
        let transport = Arc::new(transport);
        let first = suite(cipher_suite::TLS13_AES_128_GCM_SHA256)?;
        let server = QuicServerConfig::with_initial(server, first).map_err(invalid)?;
        let mut server = ServerConfig::with_crypto(Arc::new(server));
        server.transport_config(transport.clone()).migration(true).incoming_buffer_size(FIRST_BYTES);
        let client = QuicClientConfig::with_initial(client, first).map_err(invalid)?;
        let mut client = ClientConfig::new(Arc::new(client));
        client.transport_config(transport);
        Ok(Self { client, server: Arc::new(server) })
    }
}

/// Data accepted on a connection before its first packet was looked at.
const FIRST_BYTES: u64 = 64 << 10;

/// Returns whether the certificate at the other end of a connection is node `id`'s.
pub(super) fn is(id: NodeId, identity: Option<Box<dyn std::any::Any>>) -> bool {
    let chain = identity.and_then(|identity| identity.downcast::<Vec<CertificateDer<'static>>>().ok());
    chain.is_some_and(|chain| is_of_node(&chain, id))
}

/// Returns the suite in the form that QUIC uses.
fn suite(suite: SupportedCipherSuite) -> io::Result<Suite> {
    suite.tls13().and_then(Tls13CipherSuite::quic_suite).ok_or_else(|| invalid("the cipher is not for QUIC"))
}
