//! The TLS settings for a running cluster: the certificates that a client trusts, and its own.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, fs};

use quorumbench_config::spec::Point;
use quorumbench_config::text::files::{MAX_CONFIG, decode};
use quorumbench_machines::host::at_home;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::address::WrittenEndpoint;

/// A value of the key `sslmode`, which only `PostgreSQL`'s wire protocol has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SslMode {
    /// Like `VerifyFull` if a server offers TLS, and otherwise like `Disable`.
    Auto,
    VerifyFull,
    /// Accepts a certificate for any host.
    VerifyCa,
    Disable,
}

impl SslMode {
    /// Returns `None` for an unknown value, and for another wire protocol.
    pub(crate) fn of(point: &Point) -> Option<Self> {
        point.cluster.protocol.info().system?.connection_string?;
        match point.settings.text(SSLMODE).ok()? {
            "auto" => Some(Self::Auto),
            "verify-full" => Some(Self::VerifyFull),
            "verify-ca" => Some(Self::VerifyCa),
            "disable" => Some(Self::Disable),
            _ => None,
        }
    }
}

/// Returns whether a point asks for TLS.
pub(crate) fn has_tls(point: &Point) -> bool {
    point.system_text("ca").is_some()
        || matches!(SslMode::of(point), Some(SslMode::VerifyFull | SslMode::VerifyCa))
        || WrittenEndpoint::all_of(point).any(|endpoint| endpoint.is_secure == Some(true))
}

/// Returns `None` for a point that does not ask for TLS.
pub(crate) fn tls_of(point: &Point) -> Result<Option<Arc<ClientConfig>>, String> {
    has_tls(point).then(|| tls_config(point)).transpose()
}

/// Reads the files that the keys `ca`, `cert` and `key` name.
pub(crate) fn tls_config(point: &Point) -> Result<Arc<ClientConfig>, String> {
    let trusted = read_pem::<CertificateDer<'_>>(point, "ca", "certificate")?.unwrap_or_else(machine_authorities);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let table = point.cluster.protocol;
    if roots.is_empty() {
        return Err(match point.system_text("ca") {
            Some(_) => format!("`{table}.ca` has no valid certificate"),
            None => format!("this machine trusts no authority; set `{table}.ca` to the file of the CA certificate"),
        });
    }
    #[allow(deprecated, reason = "ring lacks post-quantum key exchange, but aws-lc-rs takes minutes to build")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let versions = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone()).build();
    let accepts_any_name = SslMode::of(point) == Some(SslMode::VerifyCa);
    let verifier = Arc::new(MemberVerifier { chains: chains.expect("there are roots"), trusted, accepts_any_name });
    let builder = versions.expect("ring has the usual versions").dangerous().with_custom_certificate_verifier(verifier);
    let chain = read_pem::<CertificateDer<'_>>(point, "cert", "certificate")?;
    let mut config = match chain.zip(read_pem::<PrivateKeyDer<'_>>(point, "key", "private key without a password")?) {
        None => builder.with_no_client_auth(),
        Some((chain, mut keys)) => {
            let key = provider.key_provider.load_private_key(keys.swap_remove(0));
            let identity = CertifiedKey::new(chain, key.map_err(|error| format!("`{table}.key`: {error}"))?);
            // Servers accept certificates that rustls cannot parse, such as those of X.509 version 1.
            if let Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) = identity.keys_match() {
                return Err(format!("`{table}.key` is not the key of `{table}.cert`"));
            }
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
        }
    };
    if !point.has_own_wire() {
        config.alpn_protocols = vec![b"h2".to_vec()];
    }
    Ok(Arc::new(config))
}

/// Returns the items of the file that a key names, of which there is at least one; `None` if the key is not set.
fn read_pem<T: PemObject>(point: &Point, key: &str, item: &str) -> Result<Option<Vec<T>>, String> {
    let Some(path) = point.system_text(key) else { return Ok(None) };
    let place = format!("`{}.{key}` {path}", point.cluster.protocol);
    let bytes = MAX_CONFIG.read(&at_home(Path::new(path))).map_err(|why| format!("{place}: {why}"))?;
    let text = decode(&bytes).map_err(|why| format!("{place} has no {item} in the format PEM: {why}"))?;
    let items: Vec<T> = T::pem_slice_iter(text.as_bytes()).map_while(Result::ok).collect();
    if items.is_empty() { Err(format!("{place} has no {item} in the format PEM")) } else { Ok(Some(items)) }
}

/// Returns the file with all authorities that this machine trusts.
pub(crate) fn machine_bundle() -> PathBuf {
    let named = env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty()).map(PathBuf::from);
    let found = named.or_else(|| BUNDLES.iter().map(PathBuf::from).find(|path| path.is_file()));
    found.unwrap_or_else(|| BUNDLES[0].into())
}

/// Returns the authorities that this machine trusts. The variables replace the usual places, as for OpenSSL and Go.
fn machine_authorities() -> Vec<CertificateDer<'static>> {
    let folders = env::var_os("SSL_CERT_DIR").filter(|paths| !paths.is_empty()).unwrap_or_else(|| FOLDERS.into());
    let entries = env::split_paths(&folders).flat_map(fs::read_dir).flatten().flatten();
    let mut authorities = Vec::new();
    for path in entries.map(|entry| entry.path()).chain([machine_bundle()]).filter(|path| path.is_file()) {
        authorities.extend(CertificateDer::pem_slice_iter(&fs::read(path).unwrap_or_default()).map_while(Result::ok));
    }
    authorities
}

/// Verifies chains as usual, and also accepts a server whose own certificate is among the trusted ones.
#[derive(Debug)]
struct MemberVerifier {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    accepts_any_name: bool,
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verdict = match self.chains.verify_server_cert(certificate, intermediates, name, ocsp_response, now) {
            // `openssl req -x509` marks its certificate as an authority, which webpki refuses for a server. It has checked the
            // validity period before either of these errors, but not yet the name.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_) | CertificateError::UnknownIssuer))
                if self.trusted.iter().any(|trusted| trusted == certificate) =>
            {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
                    .map(|()| ServerCertVerified::assertion())
            }
            verdict => verdict,
        };
        match verdict {
            // The name is checked last.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.accepts_any_name => Ok(ServerCertVerified::assertion()),
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

pub(crate) const SSLMODE: &str = "sslmode";
/// The files with all authorities on Debian, Fedora, SUSE and Alpine.
const BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
const FOLDERS: &str = "/etc/ssl/certs:/etc/pki/tls/certs";
