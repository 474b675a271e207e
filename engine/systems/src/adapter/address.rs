//! The address of a member: its text in `endpoints`, its socket address, and the TLS settings that reach it.

use std::fmt;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorumbench_config::spec::Point;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;

/// A member that can be dialled.
#[derive(Clone, Debug)]
pub struct MemberAddress {
    /// The member in messages.
    pub(crate) name: String,
    /// `None` for a member that the run has started.
    pub(crate) endpoint: Option<WrittenEndpoint>,
    /// The addresses of its name at the last lookup. The first one is dialled.
    sockets: Arc<Mutex<Vec<SocketAddr>>>,
    pub(crate) tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    /// True if the client must ask for TLS in plain text first, as in `PostgreSQL`.
    pub(crate) requests_tls: bool,
}

/// An item of `endpoints`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenEndpoint {
    /// True after `https://`, and false after `http://`.
    pub(crate) is_secure: Option<bool>,
    pub(crate) host: ServerName<'static>,
    pub(crate) port: u16,
}

impl MemberAddress {
    /// Creates the address of a member that never moves.
    pub fn fixed(name: String, socket: SocketAddr) -> Self {
        Self { name, endpoint: None, sockets: Arc::new(Mutex::new(vec![socket])), tls: None, requests_tls: false }
    }

    /// Returns the address of a node that this member has named, with the same TLS settings. It resolves the host, which may block.
    pub(crate) fn of_peer(&self, host: &str, port: u16) -> Option<Self> {
        let endpoint = WrittenEndpoint { is_secure: None, host: ServerName::try_from(host.to_owned()).ok()?, port };
        let address = endpoint.address(self.tls.as_ref().map(|(config, _)| config));
        address.resolve();
        Some(address).filter(|address| address.socket().is_ok())
    }

    /// Returns the address to dial.
    pub fn socket(&self) -> io::Result<SocketAddr> {
        self.sockets
            .lock()
            .first()
            .copied()
            .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "its name has no address"))
    }

    /// Returns whether the member's name no longer stands for this address.
    pub(crate) fn has_left(&self, socket: SocketAddr) -> bool {
        !self.sockets.lock().contains(&socket)
    }

    /// Resolves the name again, which may block. If that fails, the known addresses stay.
    pub(crate) fn resolve(&self) {
        if let Some(Ok(found)) = self.endpoint.as_ref().map(WrittenEndpoint::resolve) {
            self.replace_sockets(&found);
        }
    }

    /// Turns to the name's next address, because the present one has failed.
    pub(crate) fn try_next(&self) {
        let mut sockets = self.sockets.lock();
        if !sockets.is_empty() {
            sockets.rotate_left(1);
        }
    }

    /// Keeps the order of known addresses, since resolvers shuffle theirs.
    fn replace_sockets(&self, found: &[SocketAddr]) {
        let mut sockets = self.sockets.lock();
        sockets.retain(|socket| found.contains(socket));
        for socket in found {
            if !sockets.contains(socket) {
                sockets.push(*socket);
            }
        }
    }

    /// Returns the scheme, host and port, by which a proxy may route.
    pub fn origin(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        match (&self.endpoint, self.socket()) {
            (None, Ok(socket)) => format!("{scheme}://{socket}"),
            _ => format!("{scheme}://{}", self.name),
        }
    }

    /// Returns whether a server of `PostgreSQL` says that it has TLS.
    pub(crate) fn offers_tls(&self) -> io::Result<bool> {
        let mut stream = TcpStream::connect_timeout(&self.socket()?, CONNECT_PATIENCE)?;
        stream.set_read_timeout(Some(CONNECT_PATIENCE))?;
        stream.write_all(&SSL_REQUEST)?;
        let mut answer = [0];
        stream.read_exact(&mut answer).map(|()| answer == *b"S")
    }

    /// Returns the address for a connection that does not speak HTTP/2.
    pub(crate) fn without_alpn(&self) -> Self {
        let mut address = self.clone();
        address.tls.iter_mut().for_each(|(config, _)| Arc::make_mut(config).alpn_protocols.clear());
        address
    }
}

impl WrittenEndpoint {
    /// Lists the valid endpoints of a point.
    pub(crate) fn all_of(point: &Point) -> impl Iterator<Item = Self> {
        let usual_port = point.cluster.protocol.info().system.and_then(|info| info.usual_port);
        point.endpoints().flat_map(move |text| Self::parse(text, usual_port))
    }

    /// Parses `HOST:PORT`, with or without a scheme. The error completes a sentence about the text.
    pub fn parse(text: &str, usual_port: Option<u16>) -> Result<Self, &'static str> {
        let (is_secure, rest) = match text.split_once("://") {
            None => (None, text),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (Some(false), rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (Some(true), rest),
            Some(_) => return Err("has another scheme than http or https"),
        };
        let rest = rest.trim_end_matches('/');
        if rest.contains('/') {
            return Err("has a path, which only the last may have");
        }
        let has_port = |_: &(&str, &str)| rest.parse::<IpAddr>().is_err() && !rest.ends_with(']');
        let (host, port) = match rest.rsplit_once(':').filter(has_port) {
            Some((host, port)) => (host, port.parse().ok().filter(|&port| port > 0)),
            None => (rest, usual_port.or(is_secure.map(|is_secure| if is_secure { 443 } else { 80 }))),
        };
        let host = host.strip_prefix('[').and_then(|inside| inside.strip_suffix(']')).unwrap_or(host);
        let host = ServerName::try_from(host.to_ascii_lowercase()).map_err(|_| "has no valid host")?;
        Ok(Self { is_secure, host, port: port.ok_or("has no valid port")? })
    }

    /// Returns whether it is on this machine for certain. Any other name may come to stand for another address.
    pub fn is_loopback(&self) -> bool {
        let host = self.host.to_str();
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    /// Finds the first address of the host that accepts a connection. If none does, also returns the first error.
    pub fn reach(&self, tls: Option<&Arc<ClientConfig>>) -> (MemberAddress, Option<io::Error>) {
        let address = self.address(tls);
        let found = match self.resolve() {
            Ok(found) => found,
            Err(error) => return (address, Some(error)),
        };
        address.replace_sockets(&found);
        let mut first_error = None;
        for _ in found {
            match address.socket().and_then(|socket| TcpStream::connect_timeout(&socket, CONNECT_PATIENCE)) {
                Ok(_) => return (address, None),
                Err(error) => first_error = first_error.or(Some(error)),
            }
            address.try_next();
        }
        (address, first_error)
    }

    fn address(&self, tls: Option<&Arc<ClientConfig>>) -> MemberAddress {
        let tls = tls.map(|config| (config.clone(), self.host.clone()));
        MemberAddress {
            name: self.to_string(),
            endpoint: Some(self.clone()),
            sockets: Arc::default(),
            tls,
            requests_tls: false,
        }
    }

    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        Ok((&*self.host.to_str(), self.port).to_socket_addrs()?.collect())
    }
}

impl fmt::Display for WrittenEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, port) = (self.host.to_str(), self.port);
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// The message by which a client of `PostgreSQL` asks for TLS. The answer is `S` or `N`.
pub(super) const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f];
const CONNECT_PATIENCE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn each_address_of_a_name_is_tried_however_the_resolver_orders_them() {
        let [a, b, c] = [1, 2, 3].map(|host| SocketAddr::from(([127, 0, 0, host], 1)));
        let address = MemberAddress::fixed("member".into(), a);
        address.replace_sockets(&[b, a]);
        assert_eq!(address.socket().ok(), Some(a));
        address.try_next();
        address.replace_sockets(&[a, b]);
        assert_eq!((address.socket().ok(), address.has_left(a)), (Some(b), false));
        address.replace_sockets(&[c]);
        assert_eq!((address.socket().ok(), address.has_left(b)), (Some(c), true));
    }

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
            ("root:secret@db:1", "host"),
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
