//! The address of a member: its text in `endpoints`, its socket address, and the TLS settings that reach it.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};

use crate::host::at_home;
use crate::spec::Point;
use crate::text::files::MAX_CONFIG;

/// A member that can be dialled.
#[derive(Clone, Debug)]
pub(crate) struct MemberAddress {
    /// The member in messages.
    pub(crate) name: String,
    pub(crate) socket: SocketAddr,
    pub(crate) tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

/// An item of `endpoints`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenEndpoint {
    /// True after `https://`, and false after `http://`.
    pub(crate) is_secure: Option<bool>,
    host: ServerName<'static>,
    port: u16,
}

impl MemberAddress {
    /// Returns the scheme, host and port, by which a proxy may route.
    pub(crate) fn origin(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let is_endpoint = WrittenEndpoint::parse(&self.name, None).is_ok();
        format!("{scheme}://{}", if is_endpoint { self.name.clone() } else { self.socket.to_string() })
    }

    /// Returns the address for a connection that does not speak HTTP/2.
    pub(crate) fn without_alpn(&self) -> Self {
        let mut address = self.clone();
        address.tls.iter_mut().for_each(|(config, _)| Arc::make_mut(config).alpn_protocols.clear());
        address
    }
}

impl WrittenEndpoint {
    /// Parses `HOST:PORT`, with or without a scheme. The error completes a sentence about the text.
    pub(crate) fn parse(text: &str, usual_port: Option<u16>) -> Result<Self, &'static str> {
        let (is_secure, rest) = match text.split_once("://") {
            None => (None, text),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (Some(false), rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (Some(true), rest),
            Some(_) => return Err("has another scheme than http or https"),
        };
        let rest = rest.trim_end_matches('/');
        if rest.contains('@') {
            return Err("contains credentials, which would be stored with the results");
        }
        if rest.contains('/') {
            return Err("has a path, which only the last may have");
        }
        let has_port = |_: &(&str, &str)| rest.parse::<IpAddr>().is_err() && !rest.ends_with(']');
        let (host, port) = match rest.rsplit_once(':').filter(has_port) {
            Some((host, port)) => (host, port.parse().ok().filter(|&port| port > 0)),
            None => (rest, usual_port),
        };
        let host = host.strip_prefix('[').and_then(|inside| inside.strip_suffix(']')).unwrap_or(host);
        let host = ServerName::try_from(host.to_ascii_lowercase()).map_err(|_| "has no valid host")?;
        Ok(Self { is_secure, host, port: port.ok_or("has no valid port")? })
    }

    /// Finds the first address of the host that accepts a connection. If none does, returns the first with its error.
    pub(crate) fn reach(&self, tls: Option<&Arc<ClientConfig>>) -> io::Result<(MemberAddress, Option<io::Error>)> {
        let mut first = None;
        for socket in (&*self.host.to_str(), self.port).to_socket_addrs()? {
            let address =
                MemberAddress { name: self.to_string(), socket, tls: tls.map(|it| (it.clone(), self.host.clone())) };
            match TcpStream::connect_timeout(&socket, CONNECT_PATIENCE) {
                Ok(_) => return Ok((address, None)),
                Err(error) => first = first.or(Some((address, Some(error)))),
            }
        }
        first.ok_or_else(|| io::Error::other("the name has no address"))
    }
}

impl fmt::Display for WrittenEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, port) = (self.host.to_str(), self.port);
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Reads the files that the keys `ca`, `cert` and `key` name; `None` for a point without TLS.
pub(crate) fn tls_of(point: &Point) -> Result<Option<Arc<ClientConfig>>, String> {
    let Some(authorities) = read_pem::<CertificateDer<'_>>(point, "ca", "certificate")? else { return Ok(None) };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let table = point.cluster.protocol;
    if roots.is_empty() {
        return Err(format!("`{table}.ca` has no valid certificate"));
    }
    #[allow(deprecated, reason = "ring lacks post-quantum key exchange, but aws-lc-rs takes minutes to build")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let versions = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let builder = versions.expect("ring has the usual versions").with_root_certificates(roots);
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
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(Arc::new(config)))
}

/// Returns the items of the file that a key names, of which there is at least one; `None` if the key is not set.
fn read_pem<T: PemObject>(point: &Point, key: &str, item: &str) -> Result<Option<Vec<T>>, String> {
    let Some(path) = point.system_text(key) else { return Ok(None) };
    let place = format!("`{}.{key}` {path}", point.cluster.protocol);
    let bytes = MAX_CONFIG.read(&at_home(Path::new(path))).map_err(|why| format!("{place}: {why}"))?;
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let items: Vec<T> = T::pem_slice_iter(text).map_while(Result::ok).collect();
    if items.is_empty() { Err(format!("{place} has no {item} in the format PEM")) } else { Ok(Some(items)) }
}

const CONNECT_PATIENCE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn an_endpoint_is_read_as_people_write_it() {
        for (text, expected, is_secure) in [
            ("10.0.0.1:7", "10.0.0.1:7", None),
            ("HTTPS://Etcd-1.example:7/", "etcd-1.example:7", Some(true)),
            ("http://db", "db:2379", Some(false)),
            ("[::1]:7", "[::1]:7", None),
            ("[::1]", "[::1]:2379", None),
            ("::1", "[::1]:2379", None),
        ] {
            let endpoint = WrittenEndpoint::parse(text, Some(2379)).expect(text);
            assert_eq!((endpoint.to_string().as_str(), endpoint.is_secure), (expected, is_secure));
        }
    }

    #[test]
    fn a_wrong_endpoint_names_its_flaw() {
        for (text, flaw) in [
            ("unix://a", "scheme"),
            ("root:secret@db:1", "credentials"),
            ("db:1/chroot", "path"),
            (":2379", "host"),
            ("db:0", "port"),
            ("db", "port"),
        ] {
            assert!(WrittenEndpoint::parse(text, None).expect_err(text).contains(flaw), "{text}");
        }
    }

    #[test]
    fn any_endpoint_that_is_accepted_reads_back() {
        let pieces = ["http", "://", ":", "[", "]", "::1", "db", ".", "/", "7", "é", "@"];
        let mut prng = Prng::new(1);
        for _ in 0..20_000 {
            let text: String = (0..prng.below(7)).map(|_| pieces[prng.below(12) as usize]).collect();
            if let Ok(endpoint) = WrittenEndpoint::parse(&text, Some(1)) {
                let again = WrittenEndpoint::parse(&endpoint.to_string(), None);
                assert_eq!(again, Ok(WrittenEndpoint { is_secure: None, ..endpoint }), "{text}");
            }
        }
    }
}
