//! Settings of a TCP socket between two nodes, the same for all transports over TCP.

use std::fs::read_to_string;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, ipproto, socket_with, sockopt};

/// Starts a non-blocking connection to `address`; the outcome is known once the socket is writable. `None` if it failed
/// at once.
///
/// # Errors
/// If the system cannot create a socket, which a retry would hide.
pub fn dial(address: SocketAddr, congestion: &str) -> io::Result<Option<OwnedFd>> {
    let socket = open(address, congestion)?;
    let on_its_way = matches!(connect(&socket, &address), Ok(()) | Err(Errno::INPROGRESS));
    Ok(on_its_way.then_some(socket))
}

/// Checks that sockets can be set up as asked, before the first connection is needed.
///
/// # Errors
/// As [`tune`].
pub fn check(congestion: &str) -> io::Result<()> {
    congestion_of(congestion).map(drop)
}

/// Returns the congestion control that this process's sockets get if they ask for `congestion`.
///
/// # Errors
/// As [`tune`].
pub fn congestion_of(congestion: &str) -> io::Result<String> {
    let socket = open(([127, 0, 0, 1], 0).into(), congestion)?;
    Ok(sockopt::tcp_congestion(&socket)?)
}

fn open(address: SocketAddr, congestion: &str) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(family, SocketType::STREAM, flags, Some(ipproto::TCP))?;
    tune(&socket, congestion)?;
    Ok(socket)
}

/// Sets the congestion control, and turns off Nagle's algorithm, because the transport batches by itself.
///
/// Accepted sockets need this too. They inherit the listener's options from the time of the handshake, which may be
/// before the listener was tuned. Small writes would then wait for an acknowledgement that the other end delays by 40
/// ms.
///
/// With [`AUTO`] it asks for [`USUAL`], and leaves the socket the system's own where that may not be set: ordinary users
/// may set only what the system allows.
///
/// # Errors
/// Also when the kernel has no congestion control of that name, or this user may not set it: then it says which there
/// are, or which are allowed.
pub fn tune(socket: impl AsFd, congestion: &str) -> io::Result<()> {
    sockopt::set_tcp_nodelay(&socket, true)?;
    let wanted = if congestion == AUTO { USUAL } else { congestion };
    match sockopt::set_tcp_congestion(&socket, wanted) {
        Err(Errno::NOENT | Errno::PERM) if congestion == AUTO => Ok(()),
        set => set.map_err(|errno| refused(wanted, errno)),
    }
}

fn refused(congestion: &str, errno: Errno) -> io::Error {
    let listed = |path: &str| read_to_string(path).unwrap_or_default().trim().to_owned();
    match errno {
        Errno::NOENT | Errno::INVAL => {
            let available = listed(AVAILABLE);
            // The kernel loads a module by itself only for the real root, and not for that of a user namespace.
            let what = format!(
                "the kernel has not loaded a TCP congestion control `{congestion}`; run `sudo modprobe tcp_{congestion}`, \
                 or choose one of: {available}"
            );
            io::Error::new(io::ErrorKind::InvalidInput, what)
        }
        Errno::PERM => {
            let allowed = listed(ALLOWED);
            let what = format!(
                "only root may set the TCP congestion control `{congestion}` here; allowed to everybody: {allowed} \
                 (sysctl net.ipv4.tcp_allowed_congestion_control)"
            );
            io::Error::new(io::ErrorKind::PermissionDenied, what)
        }
        errno => errno.into(),
    }
}

/// The default congestion control: [`USUAL`] where it may be set, else the system's own.
pub const AUTO: &str = "auto";
/// The kernel's default, which loopback is fastest with.
pub const USUAL: &str = "cubic";

/// The kernel's list of its congestion controls.
const AVAILABLE: &str = "/proc/sys/net/ipv4/tcp_available_congestion_control";
/// The congestion controls that ordinary users may set.
const ALLOWED: &str = "/proc/sys/net/ipv4/tcp_allowed_congestion_control";

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    #[test]
    fn tuning_a_listener_does_not_affect_earlier_connections() -> io::Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let _dialled = TcpStream::connect(listener.local_addr()?)?;
        tune(&listener, "reno")?;
        let (accepted, _) = listener.accept()?;
        assert!(!accepted.nodelay()?);
        tune(&accepted, "reno")?;
        assert!(accepted.nodelay()?);
        assert_eq!(sockopt::tcp_congestion(&accepted)?, "reno");
        Ok(())
    }

    #[test]
    fn an_unknown_congestion_control_is_named_and_so_are_the_known() {
        let error = check("no-such-one").expect_err("nobody has it");
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
        let error = error.to_string();
        assert!(error.contains("`no-such-one`") && error.contains("reno"), "{error}");
        assert!(error.contains("modprobe tcp_no-such-one"), "{error}");
    }
}
