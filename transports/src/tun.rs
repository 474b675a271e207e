//! Network namespaces, and TUN devices in them: what a node sends over its sockets comes out of the device as packets,
//! and packets that are written to the device arrive at its sockets.
//!
//! Nothing here has a name outside of this process: the kernel removes a namespace with the last thread, process or
//! descriptor that holds it, and a device with its descriptor, however they end.
#![allow(unsafe_code)]

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::thread;

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::ioctl::{self, Opcode, Updater};
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, send, socket_with};
use rustix::process::{getegid, geteuid};
use rustix::thread::{
    CapabilitySet, LinkNameSpaceType, UnshareFlags, capabilities, configure_capability_in_ambient_set,
    move_into_link_name_space, set_capabilities, unshare_unsafe,
};

/// A network namespace: devices, addresses, routes and ports of its own.
#[derive(Debug)]
pub struct Namespace(File);

/// The outer end of a TUN device. A read takes one packet, a write gives one, IP header first, and neither waits.
#[derive(Debug)]
pub struct Tun(File);

impl Namespace {
    /// Creates a namespace with only a loopback device, which is down.
    ///
    /// # Errors
    /// A system error that names the failed step. This needs `CAP_SYS_ADMIN`.
    pub fn alone() -> io::Result<Self> {
        Self::with(|| Ok(())).map(|(namespace, ())| namespace)
    }

    /// Creates a namespace, runs `body` in it, and returns both results.
    fn with<T: Send>(body: impl FnOnce() -> io::Result<T> + Send) -> io::Result<(Self, T)> {
        // A separate thread enters the namespace, and ends there.
        let body = move || {
            // SAFETY: of what threads share by themselves only the network is given up, and no descriptor.
            unsafe { unshare_unsafe(UnshareFlags::NEWNET) }.map_err(|why| told("make a network namespace", why))?;
            let made = body()?;
            Ok((Self::current()?, made))
        };
        thread::scope(|scope| scope.spawn(body).join().expect("it does not panic"))
    }

    /// Returns this thread's namespace.
    pub fn current() -> io::Result<Self> {
        File::open("/proc/thread-self/ns/net").map(Self)
    }

    /// Runs `body` in this namespace. Sockets that it opens, threads that it starts and processes that it spawns stay
    /// there for good; this thread returns to its own namespace before it goes on.
    ///
    /// # Errors
    /// If the namespace cannot be entered; `body` has not run then.
    ///
    /// # Panics
    /// If the thread cannot return to its own namespace.
    pub fn within<T>(&self, body: impl FnOnce() -> T) -> io::Result<T> {
        /// Returns to the thread's own namespace when dropped, after a panic too.
        struct Home(Namespace);
        impl Drop for Home {
            fn drop(&mut self) {
                self.0.enter().expect("a thread may go back to where it was");
            }
        }
        let home = Self::current()?;
        // Root of a user namespace may leave a network that it does not own, and could not come back.
        home.enter()?;
        let home = Home(home);
        self.enter()?;
        let done = body();
        drop(home);
        Ok(done)
    }

    /// Returns whether this thread has the privileges to visit other namespaces, and to return.
    pub fn may_visit() -> bool {
        Self::current().and_then(|home| home.enter()).is_ok()
    }

    fn enter(&self) -> io::Result<()> {
        Ok(move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::Network))?)
    }
}

/// Moves this process into a new user namespace, and into a network of its own with only a loopback. It keeps its user and
/// group, and may then create namespaces and devices without root.
///
/// # Errors
/// If the system forbids user namespaces, or the process has several threads.
pub fn enter_user_namespace() -> io::Result<()> {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    // SAFETY: no descriptor table is given up.
    unsafe { unshare_unsafe(UnshareFlags::NEWUSER) }?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    pass_on_privileges()?;
    // SAFETY: as above.
    unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    request::<SIOCSIFFLAGS>(&socket, "lo", &IFF_UP.to_ne_bytes())
}

/// Lets programs started by this thread configure devices if the thread itself may, even for users other than root.
pub fn pass_on_privileges() -> io::Result<()> {
    let mut sets = capabilities(None)?;
    let needed = CapabilitySet::NET_ADMIN | CapabilitySet::SYS_ADMIN;
    sets.inheritable |= needed & sets.permitted;
    set_capabilities(None, sets)?;
    configure_capability_in_ambient_set(CapabilitySet::NET_ADMIN, true)?;
    Ok(configure_capability_in_ambient_set(CapabilitySet::SYS_ADMIN, true)?)
}

impl AsFd for Namespace {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Tun {
    /// Creates a namespace with a loopback, and a device with `address` to which its whole `/8` is routed. Packets have
    /// at most `mtu` bytes, without segmentation offload. Up to `queue` of them wait to be read, if the kernel allows
    /// that.
    ///
    /// # Errors
    /// A system error that names the failed step. This needs `CAP_SYS_ADMIN` for the namespace, `CAP_NET_ADMIN` for the
    /// device, and `/dev/net/tun`.
    pub fn alone(address: Ipv4Addr, mtu: u16, queue: u32) -> io::Result<(Namespace, Self)> {
        Namespace::with(|| {
            let tun = Self::open().map_err(|why| told("make a TUN device", why))?;
            configure(address, mtu, queue).map_err(|why| told("set up a TUN device", why))?;
            Ok(tun)
        })
    }

    fn open() -> io::Result<Self> {
        let not_waiting = OFlags::NONBLOCK.bits().cast_signed();
        let file = OpenOptions::new().read(true).write(true).custom_flags(not_waiting).open("/dev/net/tun")?;
        request::<TUNSETIFF>(&file, DEVICE, &(IFF_TUN | IFF_NO_PI).to_ne_bytes())?;
        Ok(Self(file))
    }

    /// The next packet, into `buffer`: its length, or `None` if there is none by now.
    pub fn read(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match (&self.0).read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            read => read.map(Some),
        }
    }

    /// Gives a packet to the kernel, which may refuse it.
    pub fn write(&self, packet: &[u8]) -> io::Result<()> {
        (&self.0).write(packet).map(drop)
    }
}

impl AsFd for Tun {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl From<OwnedFd> for Tun {
    /// Any descriptor whose reads and writes are packets, and that does not block.
    fn from(file: OwnedFd) -> Self {
        Self(file.into())
    }
}

fn told(what: &str, why: impl Into<io::Error>) -> io::Error {
    let why = why.into();
    io::Error::new(why.kind(), format!("cannot {what}: {why}"))
}

/// The name of each namespace's only device.
const DEVICE: &str = "link";

/// Sets up the device and the loopback of this thread's namespace.
fn configure(address: Ipv4Addr, mtu: u16, queue: u32) -> io::Result<()> {
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    let inet = |address: Ipv4Addr| {
        let mut bytes = [0; 16];
        bytes[..2].copy_from_slice(&AddressFamily::INET.as_raw().to_ne_bytes());
        bytes[4..8].copy_from_slice(&address.octets());
        bytes
    };
    request::<SIOCSIFMTU>(&socket, DEVICE, &i32::from(mtu).to_ne_bytes())?;
    // If a sandbox refuses, the queue holds fewer packets, 500 as a rule.
    let _ = set_queue_length(queue);
    request::<SIOCSIFADDR>(&socket, DEVICE, &inet(address))?;
    request::<SIOCSIFNETMASK>(&socket, DEVICE, &inet(Ipv4Addr::new(255, 0, 0, 0)))?;
    request::<SIOCSIFFLAGS>(&socket, DEVICE, &IFF_UP.to_ne_bytes())?;
    request::<SIOCSIFFLAGS>(&socket, "lo", &IFF_UP.to_ne_bytes())
}

/// Sets the length of the device's queue through rtnetlink(7). The `ioctl` for it is refused in a user namespace.
fn set_queue_length(packets: u32) -> io::Result<()> {
    let attribute = |kind: u16, value: &[u8]| {
        let mut bytes = [&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
        bytes.resize(bytes.len().next_multiple_of(4), 0);
        bytes
    };
    // The body begins with a `struct ifinfomsg` of zeros, so that the name selects the device.
    let name = attribute(libc::IFLA_IFNAME, format!("{DEVICE}\0").as_bytes());
    let body = [vec![0; 16], name, attribute(libc::IFLA_TXQLEN, &packets.to_ne_bytes())].concat();
    let len = (size_of::<libc::nlmsghdr>() + body.len()) as u32;
    let flags = libc::NLM_F_REQUEST as u16;
    let message = [&len.to_ne_bytes()[..], &libc::RTM_SETLINK.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], &body];
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
    send(&socket, &message.concat(), SendFlags::empty())?;
    Ok(())
}

/// Requests named as in `<linux/if_tun.h>` and `<linux/sockios.h>`.
const TUNSETIFF: Opcode = ioctl::opcode::write::<i32>(b'T', 202);
const SIOCSIFFLAGS: Opcode = 0x8914;
const SIOCSIFADDR: Opcode = 0x8916;
const SIOCSIFNETMASK: Opcode = 0x891c;
const SIOCSIFMTU: Opcode = 0x8922;
const IFF_TUN: u16 = 1;
const IFF_NO_PI: u16 = 0x1000;
const IFF_UP: u16 = 1;

/// `struct ifreq` of `<linux/if.h>`: the name of a device, and a union.
const NAME: usize = 16;
const UNION: usize = 24;

/// Makes an `ioctl` on the named device. `REQUEST` is one of those above.
fn request<const REQUEST: Opcode>(file: impl AsFd, device: &str, value: &[u8]) -> io::Result<()> {
    let mut bytes = [0; NAME + UNION];
    bytes[..device.len()].copy_from_slice(device.as_bytes());
    bytes[NAME..][..value.len()].copy_from_slice(value);
    // SAFETY: each of the requests above reads and writes a `struct ifreq` and nothing else. That is as long as `bytes`
    // on 64-bit machines and shorter on others, may lie anywhere, and any bytes are one.
    let done = unsafe { ioctl::ioctl(file, Updater::<REQUEST, _>::new(&mut bytes)) };
    done.map_err(|error: Errno| error.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;
    use std::time::Instant;

    use quorumbench_testing::{PATIENCE, or_skip};

    const HERE: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
    const THERE: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 2);

    /// Skips the test if namespaces or devices are unavailable.
    fn alone(address: Ipv4Addr) -> Option<(Namespace, Tun)> {
        or_skip("packets", Tun::alone(address, 1500, 100))
    }

    fn next(tun: &Tun) -> Vec<u8> {
        let (mut buffer, begin) = ([0; 2000], Instant::now());
        loop {
            match tun.read(&mut buffer).expect("packets") {
                // The kernel may send IPv6 packets of its own.
                Some(length) if buffer[0] >> 4 == 4 => return buffer[..length].to_vec(),
                Some(_) => {}
                None => assert!(begin.elapsed() < PATIENCE, "nothing came"),
            }
        }
    }

    #[test]
    fn a_sent_packet_arrives_at_the_device_it_is_written_to() {
        let (Some((here, one)), Some((there, other))) = (alone(HERE), alone(THERE)) else { return };
        let sender = here.within(|| UdpSocket::bind((HERE, 0))).expect("a namespace").expect("its address");
        let receiver = there.within(|| UdpSocket::bind((THERE, 7))).expect("a namespace").expect("its address");
        assert!(UdpSocket::bind((HERE, 0)).is_err(), "this thread is where it was");
        sender.send_to(b"hello", (THERE, 7)).expect("sent");
        let packet = next(&one);
        assert_eq!((packet.len(), &packet[16..20], &packet[28..]), (33, &THERE.octets()[..], &b"hello"[..]));
        other.write(&packet).expect("a packet");
        let mut buffer = [0; 100];
        let (length, from) = receiver.recv_from(&mut buffer).expect("it arrives");
        assert_eq!((&buffer[..length], from), (&b"hello"[..], sender.local_addr().expect("an address")));
    }

    #[test]
    fn the_device_queues_as_many_packets_as_asked() {
        let Some((here, one)) = or_skip("packets", Tun::alone(HERE, 1500, 2000)) else { return };
        let sender = here.within(|| UdpSocket::bind((HERE, 0))).expect("a namespace").expect("its address");
        (0..1500).for_each(|_| _ = sender.send_to(b"hello", (THERE, 7)).expect("sent"));
        assert!((0..1500).all(|_| next(&one).ends_with(b"hello")));
    }

    #[test]
    fn a_datagram_above_the_mtu_is_fragmented() {
        let Some((here, one)) = alone(HERE) else { return };
        let sender = here.within(|| UdpSocket::bind((HERE, 0))).expect("a namespace").expect("its address");
        sender.send_to(&[7; 3000], (THERE, 7)).expect("sent");
        let lengths: Vec<usize> = (0..3).map(|_| next(&one).len()).collect();
        assert_eq!(lengths, [1500, 1500, 3008 - 2 * 1480 + 20]);
    }
}
