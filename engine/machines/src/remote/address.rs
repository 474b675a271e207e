//! Chooses the address at which other hosts reach a host.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs as _, UdpSocket};
use std::process::Command;

use quorumbench_config::sorting::SharedSort;

use super::list::Subnet;
use super::message::Hello;

/// Returns one of a host's addresses: the one in `network` if that is given, or else where ssh reached it, its only one, or
/// the first that `preferred` yields. That is asked last, because it may look up names.
pub(super) fn choose(
    hello: &Hello,
    network: Option<Subnet>,
    mut preferred: impl Iterator<Item = IpAddr>,
) -> Result<IpAddr, String> {
    let all = hello.addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
    if let Some(network) = network {
        let found = hello.addresses.iter().copied().find(|&address| network.contains(address));
        return found.ok_or_else(|| format!("none of its addresses is in `network`: it has {all}"));
    }
    match (hello.reached_at, &hello.addresses[..]) {
        (Some(address), _) | (None, &[address]) => Ok(address),
        (None, []) => Err("it has no address that other hosts could use".into()),
        (None, own) => preferred.find(|address| own.contains(address)).ok_or_else(|| {
            format!(
                "it has several addresses ({all}), and its name resolves to none of them; choose one with `network` \
                 in a file of hosts"
            )
        }),
    }
}

/// Returns the addresses of a name on this machine. Those of IPv4 are first, so that hosts with both kinds agree on one.
pub(super) fn look_up(name: &str) -> Vec<IpAddr> {
    let mut addresses: Vec<_> = (name, 0).to_socket_addrs().into_iter().flatten().map(|found| found.ip()).collect();
    addresses.shared_sort_by_key(IpAddr::is_ipv6);
    addresses
}

/// Returns the addresses that ssh dials for a destination, after its aliases in `~/.ssh/config`. `ssh -G` connects to nothing.
pub(super) fn dialled_by_ssh(destination: &str) -> Vec<IpAddr> {
    let Ok(output) = Command::new("ssh").args(["-G", "--", destination]).output() else { return Vec::new() };
    let settings = String::from_utf8_lossy(&output.stdout);
    settings.lines().find_map(|line| line.strip_prefix("hostname ")).map(look_up).unwrap_or_default()
}

/// Returns the address from which this machine sends to `other`, if it has a route.
pub(super) fn towards(other: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((any(other), 0)).ok()?;
    // This only picks the route, and sends nothing.
    socket.connect((other, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns the address that stands for all of the same kind as `address`.
pub(super) fn any(address: IpAddr) -> IpAddr {
    if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
}
