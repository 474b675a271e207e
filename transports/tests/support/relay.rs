//! A UDP relay between a dialling and a listening node. It drops, delays or alters datagrams on request, and forwards
//! only when it is pumped.

#![allow(dead_code, reason = "nobody has a use for all of it")]

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

/// The direction of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// From the dialler to the listener.
    There,
    /// From the listener to the dialler.
    Back,
}

/// The fate of a datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Passes it on.
    Pass,
    /// Loses it.
    Drop,
    /// Delays it by this many pumps, so that later datagrams overtake it.
    Hold(u64),
    /// Forwards these datagrams instead.
    Replaced(Vec<Vec<u8>>),
}

/// The relay. The dialler connects to [`at`](Self::at).
#[derive(Debug)]
pub(crate) struct Relay {
    near: Socket,
    far: Socket,
    /// The listening end.
    to: SocketAddr,
    /// The dialling end, as soon as it has dialled.
    from: Option<SocketAddr>,
    held: Vec<(u64, Way, Vec<u8>)>,
    pumps: u64,
    /// Datagrams that went on.
    pub(crate) passed: u64,
    /// Datagrams that were lost.
    pub(crate) dropped: u64,
    /// Datagrams that were held back.
    pub(crate) held_back: u64,
}

/// A UDP socket that also reserves its port in TCP, by which other tests look for a free port.
#[derive(Debug)]
struct Socket {
    udp: UdpSocket,
    _held: TcpListener,
}

/// The longest datagram that there is.
const MAX_BYTES: usize = 1 << 16;

impl Relay {
    /// A path to `to`.
    pub(crate) fn new(to: SocketAddr) -> Self {
        let (near, far) = (Socket::new(), Socket::new());
        Self { near, far, to, from: None, held: Vec::new(), pumps: 0, passed: 0, dropped: 0, held_back: 0 }
    }

    /// Returns the address to dial.
    pub(crate) fn at(&self) -> SocketAddr {
        self.near.udp.local_addr().expect("it is bound")
    }

    /// Changes the source address that the listener sees, like a NAT rebinding.
    pub(crate) fn rebind(&mut self) {
        self.far = Socket::new();
    }

    /// Forwards to a new listener at `to`; the dialler still sees the same address.
    pub(crate) fn redirect(&mut self, to: SocketAddr) {
        self.to = to;
    }

    /// Applies `fate` to all new datagrams, and forwards the delayed ones that are due.
    pub(crate) fn pump(&mut self, mut fate: impl FnMut(Way, &[u8]) -> Fate) {
        self.pumps += 1;
        let mut room = vec![0; MAX_BYTES];
        while let Some((len, from)) = self.near.receive(&mut room) {
            self.from = Some(from);
            let fate = fate(Way::There, &room[..len]);
            self.meet(Way::There, &room[..len], fate);
        }
        while let Some((len, from)) = self.far.receive(&mut room) {
            if from == self.to {
                let fate = fate(Way::Back, &room[..len]);
                self.meet(Way::Back, &room[..len], fate);
            }
        }
        let pumps = self.pumps;
        for (_, way, datagram) in self.held.extract_if(.., |held| held.0 <= pumps).collect::<Vec<_>>() {
            self.pass(way, &datagram);
        }
    }

    fn meet(&mut self, way: Way, datagram: &[u8], fate: Fate) {
        match fate {
            Fate::Pass => self.pass(way, datagram),
            Fate::Drop => self.dropped += 1,
            Fate::Hold(pumps) => {
                self.held_back += 1;
                self.held.push((self.pumps + pumps, way, datagram.to_vec()));
            }
            Fate::Replaced(others) => others.iter().for_each(|other| self.pass(way, other)),
        }
    }

    fn pass(&mut self, way: Way, datagram: &[u8]) {
        self.passed += 1;
        // Datagrams that the machine does not take are lost, as on any path.
        let _ = match (way, self.from) {
            (Way::There, _) => self.far.udp.send_to(datagram, self.to),
            (Way::Back, Some(from)) => self.near.udp.send_to(datagram, from),
            (Way::Back, None) => Ok(0),
        };
    }
}

impl Socket {
    fn new() -> Self {
        let held = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let udp = UdpSocket::bind(held.local_addr().expect("it is bound")).expect("a free port");
        udp.set_nonblocking(true).expect("an option");
        Self { udp, _held: held }
    }

    fn receive(&self, room: &mut [u8]) -> Option<(usize, SocketAddr)> {
        match self.udp.recv_from(room) {
            Ok(came) => Some(came),
            // The other end is gone; whoever waits for an answer finds out.
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => None,
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            Err(error) => panic!("a relay's socket: {error}"),
        }
    }
}
