//! Admission to a run: an authority made for the run, and the proof that it gives each node.

use std::fmt;
use std::io;
use std::time::SystemTime;

use quorumbench_protocols::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use ring::hmac;
use ring::rand::SystemRandom;

/// The certificate authority of a run. It gives each node its [`Credentials`] and is then dropped with its key, so that
/// nobody else can join.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    secret: hmac::Key,
    certificate: Vec<u8>,
    /// A date that is centuries away.
    expires: SystemTime,
}

/// A node's proof that it belongs to a run, and of its identity. Byte strings, so that they can be handed to a
/// process; all but the last in DER (ITU-T X.690).
#[derive(Clone)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Credentials {
    /// The node's X.509 certificate: its name is [`name`] of its id.
    pub certificate: Vec<u8>,
    /// The certificate's private key, in PKCS #8. Its holder can act as the node.
    pub key: Vec<u8>,
    /// The certificate of the authority that all certificates of the run are signed by.
    pub authority: Vec<u8>,
    /// The node's own secret, which survives restarts. It authenticates resets of the node's earlier connections.
    pub secret: Vec<u8>,
}

/// Returns the name in node `id`'s certificate.
pub fn name(id: NodeId) -> String {
    format!("node-{}.quorumbench", id.0)
}

impl Authority {
    /// Makes the authority of run `run`, with a key of its own.
    ///
    /// # Errors
    /// If the system provides no randomness.
    pub fn new(run: u64) -> io::Result<Self> {
        // It dies with the run, so its certificates hold on any date that a host may believe in.
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.distinguished_name.push(DnType::CommonName, format!("quorumbench run {run:016x}"));
        params.not_before = SystemTime::UNIX_EPOCH.into();
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let certificate = params.self_signed(&key).map_err(io::Error::other)?.der().to_vec();
        let secret = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        let secret = secret.map_err(|_| io::Error::other("no randomness"))?;
        Ok(Self { expires: params.not_after.into(), issuer: Issuer::new(params, key), secret, certificate })
    }

    /// Issues credentials for node `id`, which do not expire. Each call makes a new key with the same secret, and earlier
    /// credentials stay valid.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn admit(&self, id: NodeId) -> io::Result<Credentials> {
        self.admit_until(id, self.expires)
    }

    /// The same, until `end`.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn admit_until(&self, id: NodeId, end: SystemTime) -> io::Result<Credentials> {
        let mut params = CertificateParams::new([name(id)]).map_err(io::Error::other)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Either of two nodes may have dialled the other.
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.distinguished_name.push(DnType::CommonName, name(id));
        (params.not_before, params.not_after) = (SystemTime::UNIX_EPOCH.into(), end.into());
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(io::Error::other)?.der().to_vec();
        let secret = hmac::sign(&self.secret, name(id).as_bytes()).as_ref().to_vec();
        Ok(Credentials { certificate, key: key.serialize_der(), authority: self.certificate.clone(), secret })
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

impl fmt::Debug for Credentials {
    /// Without the key and the secret, which belong in no log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use rustls::RootCertStore;
    use rustls::pki_types::UnixTime;
    use rustls::server::WebPkiClientVerifier;

    use super::*;

    #[test]
    fn a_certificate_holds_whatever_date_a_host_has() {
        let credentials = Authority::new(1).expect("an authority").admit(NodeId(0)).expect("credentials");
        let mut roots = RootCertStore::empty();
        roots.add(credentials.authority.into()).expect("a root");
        #[allow(deprecated, reason = "only its signatures are used")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().expect("a verifier");
        for year in [1970, 2000, 2500] {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 365 * 86_400));
            let verified = verifier.verify_client_cert(&credentials.certificate.clone().into(), &[], now);
            assert!(verified.is_ok(), "{year}: {verified:?}");
        }
    }

    #[test]
    fn a_secret_is_one_node_s_of_one_run_and_the_same_each_time() {
        let runs = [(); 2].map(|()| Authority::new(1).expect("an authority"));
        let of = |run: usize, id| runs[run].admit(NodeId(id)).expect("credentials").secret;
        assert_eq!(of(0, 0), of(0, 0));
        assert_ne!(of(0, 0), of(0, 1));
        assert_ne!(of(0, 0), of(1, 0));
    }
}
