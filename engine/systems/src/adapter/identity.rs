//! The certificate by which the members of a cluster on hosts know each other and the run.

use std::fs::File;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};

/// A self-signed certificate with its key. Members and clients all present it, and trust no other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Identity {
    /// The files that [`write_to`](Self::write_to) creates: the certificate, and the key followed by the certificate.
    pub(crate) const CERTIFICATE_FILE: &str = "certificate.pem";
    pub(crate) const KEY_FILE: &str = "key.pem";

    pub fn generate(hosts: &[IpAddr]) -> io::Result<Self> {
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let names: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        let certificate = CertificateParams::new(names).and_then(|params| params.self_signed(&key));
        Ok(Self { certificate: certificate.map_err(io::Error::other)?.der().to_vec(), key: key.serialize_der() })
    }

    /// Writes its files into a member's folder, for only this user to read.
    pub(crate) fn write_to(&self, folder: &Path) -> io::Result<()> {
        let certificate = pem("CERTIFICATE", &self.certificate);
        let key = pem("PRIVATE KEY", &self.key) + &certificate;
        for (name, text) in [(Self::CERTIFICATE_FILE, certificate), (Self::KEY_FILE, key)] {
            let mut file =
                File::options().write(true).create(true).truncate(true).mode(0o600).open(folder.join(name))?;
            file.write_all(text.as_bytes())?;
        }
        Ok(())
    }

    pub(crate) fn client_config(&self) -> Result<Arc<ClientConfig>, rustls::Error> {
        let certificate = CertificateDer::from(self.certificate.clone());
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone())?;
        #[allow(deprecated, reason = "ring lacks post-quantum key exchange, but aws-lc-rs takes minutes to build")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![certificate], PrivatePkcs8KeyDer::from(self.key.clone()).into())?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    #[cfg(test)]
    pub(super) fn server_config(&self) -> Result<rustls::ServerConfig, rustls::Error> {
        rustls::ServerConfig::builder_with_provider(self.client_config()?.crypto_provider().clone())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![self.certificate.clone().into()], PrivatePkcs8KeyDer::from(self.key.clone()).into())
    }
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(PEM_LINE_BYTES).map(|chunk| BASE64.encode(chunk)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

const PEM_LINE_BYTES: usize = 48;
