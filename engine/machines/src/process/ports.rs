//! Ports that replicas listen on.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::thread;
use std::time::Duration;

use rustix::net::{AddressFamily, SocketFlags, SocketType, getsockname, ipproto, socket_with, sockopt};

/// Reserves a replica's port while this value lives: nobody else can listen on it while the replica is down, and the kernel
/// does not pick it as the source port of a connection.
#[derive(Debug)]
pub struct ReservedPort {
    pub address: SocketAddr,
    _socket: OwnedFd,
}

/// Reserves a port, free for UDP too if `datagrams` is set; with port 0 the system chooses one.
pub fn reserve(wanted: SocketAddr, datagrams: bool) -> io::Result<ReservedPort> {
    if datagrams && wanted.port() == 0 { hold_for_datagrams(wanted) } else { hold_port(wanted) }
}

fn hold_port(wanted: SocketAddr) -> io::Result<ReservedPort> {
    let family = if wanted.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, Some(ipproto::TCP))?;
    // This socket is bound but never listens, so another one with SO_REUSEADDR can bind the port and listen.
    sockopt::set_socket_reuseaddr(&socket, true)?;
    rustix::net::bind(&socket, &wanted).map_err(|error| explained(wanted, &error.into()))?;
    let address = getsockname(&socket)?.try_into()?;
    Ok(ReservedPort { address, _socket: socket })
}

/// Reserves a port that is free for both TCP and UDP. The kernel only looks for one that is free for TCP.
fn hold_for_datagrams(wanted: SocketAddr) -> io::Result<ReservedPort> {
    // Ports that UDP cannot use stay reserved until the search ends, or the kernel would offer them again.
    let mut taken = Vec::new();
    loop {
        let held = hold_port(wanted)?;
        match UdpSocket::bind(held.address) {
            Ok(_) => return Ok(held),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => taken.push(held),
            Err(error) => return Err(explained(held.address, &error)),
        }
    }
}

/// Binds the port of a replica that has died. Its listener may outlive it briefly, because the kernel releases the resources
/// of a ring asynchronously.
pub fn bind_again(address: SocketAddr) -> io::Result<TcpListener> {
    for _ in 1..MAX_TRIES {
        match bind(address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => thread::sleep(RETRY),
            bound => return bound,
        }
    }
    bind(address)
}

/// Most tries to bind a port: about two seconds of them, not counting a stall of the machine.
const MAX_TRIES: u32 = 2000;

const RETRY: Duration = Duration::from_millis(1);

/// Binds a port.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::bind(address).map_err(|error| explained(address, &error))
}

/// Explains why an address cannot be bound.
pub fn explained(address: SocketAddr, error: &io::Error) -> io::Error {
    let hint = match error.kind() {
        io::ErrorKind::AddrInUse => {
            "; stop the program that uses the port, or set `cluster.base_port = 0` for free ports"
        }
        io::ErrorKind::AddrNotAvailable => "; `cluster.bind` must be an address of this machine",
        _ => super::error::hint(error),
    };
    io::Error::new(error.kind(), format!("cannot listen on {address}: {error}{hint}"))
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_port_is_waited_for_while_its_last_listener_goes() {
        let before = bind((std::net::Ipv4Addr::LOCALHOST, 0).into()).expect("a free port");
        let address = before.local_addr().expect("an address");
        assert_eq!(bind(address).expect_err("it is taken").kind(), io::ErrorKind::AddrInUse);
        let goes = thread::spawn(move || {
            thread::sleep(Duration::from_millis(50));
            drop(before);
        });
        assert_eq!(bind_again(address).and_then(|again| again.local_addr()).expect("it is free again"), address);
        goes.join().expect("it went");
    }
}
