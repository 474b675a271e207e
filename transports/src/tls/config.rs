//! The configuration of TLS 1.3 with both ends authenticated, for TCP and for QUIC.

use std::io;
use std::sync::Arc;

use quorumbench_protocols::NodeId;
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, cipher_suite, kx_group};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::hello;
use crate::quic::{Cipher, Credentials, name};

/// The configurations for both sides of a connection.
#[derive(Debug)]
pub(crate) struct Configs {
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) server: Arc<ServerConfig>,
}

impl Configs {
    /// # Errors
    /// If the credentials are invalid.
    pub(crate) fn new(credentials: &Credentials, cipher: Cipher) -> io::Result<Self> {
        let protocols = vec![format!("quorumbench/{}", hello::VERSION).into_bytes()];
        let provider = Arc::new(provider(cipher));
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from(credentials.authority.clone())).map_err(invalid)?;
        let roots = Arc::new(roots);
        let chain = vec![CertificateDer::from(credentials.certificate.clone())];
        let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(credentials.key.clone()));

        let clients =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build().map_err(invalid)?;
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(invalid)?
            .with_client_cert_verifier(clients)
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(invalid)?;
        server.alpn_protocols.clone_from(&protocols);
        // Sessions are not resumed: each connection authenticates anew, and nothing can be replayed.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        server.max_early_data_size = 0;

        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider.clone()).build().map_err(invalid)?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(invalid)?
            .with_webpki_verifier(servers)
            .with_client_auth_cert(chain, key)
            .map_err(invalid)?;
        client.alpn_protocols = protocols;
        client.resumption = Resumption::disabled();
        client.enable_early_data = false;
        // Over TCP, the record layer is ours.
        (client.enable_secret_extraction, server.enable_secret_extraction) = (true, true);

        Ok(Self { client: Arc::new(client), server: Arc::new(server) })
    }
}

/// Returns whether the first certificate of a verified chain is that of node `id`.
pub(crate) fn is_of_node(chain: &[CertificateDer<'_>], id: NodeId) -> bool {
    let leaf = chain.first().and_then(|leaf| ParsedCertificate::try_from(leaf).ok());
    leaf.is_some_and(|leaf| verify_server_name(&leaf, &server_name(id)).is_ok())
}

pub(super) fn server_name(id: NodeId) -> ServerName<'static> {
    ServerName::try_from(name(id)).expect("a node's name is a DNS name")
}

/// Returns a provider that prefers one cipher. All nodes prefer the same, so that is the one that they use.
///
/// The provider is *ring*, because it seals short packets at least as fast as aws-lc-rs does. Most packets of a protocol
/// are short, and aws-lc-rs takes minutes to build.
#[allow(deprecated, reason = "ring lacks post-quantum key exchange, which changes no packet after the handshake")]
fn provider(cipher: Cipher) -> CryptoProvider {
    let aes = cipher_suite::TLS13_AES_128_GCM_SHA256;
    let cipher_suites = match cipher {
        Cipher::Aes128Gcm => vec![aes],
        // QUIC's Initial packets always use AES (RFC 9001, section 5), and rustls takes it from this list.
        Cipher::ChaCha20 => vec![cipher_suite::TLS13_CHACHA20_POLY1305_SHA256, aes],
    };
    // Releases of rustls differ in the group that they prefer, and so in the time of a handshake.
    CryptoProvider { cipher_suites, kx_groups: vec![kx_group::X25519], ..ring::default_provider() }
}

pub(crate) fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, error)
}
