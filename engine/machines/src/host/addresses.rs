//! IP addresses of this machine, as other machines may use them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Root;

/// Returns the machine's addresses, without loopback and link-local ones.
pub fn addresses(root: &Root) -> Vec<IpAddr> {
    let [trie, inet6] = ["/proc/net/fib_trie", "/proc/net/if_inet6"].map(|path| root.text(path).unwrap_or_default());
    let mut addresses: Vec<IpAddr> = of_trie(&trie).map(IpAddr::V4).chain(of_inet6(&inet6).map(IpAddr::V6)).collect();
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}

/// Reads the kernel's routing trie, in which a line `/32 host LOCAL` follows each own address.
fn of_trie(text: &str) -> impl Iterator<Item = Ipv4Addr> {
    let lines = text.lines().map(str::trim);
    let own = lines.clone().zip(lines.skip(1)).filter(|(_, below)| *below == "/32 host LOCAL");
    own.filter_map(|(line, _)| line.strip_prefix("|-- ")?.parse().ok())
        .filter(|address: &Ipv4Addr| !address.is_loopback() && !address.is_link_local())
}

/// Reads lines that begin with an address in 32 hexadecimal digits.
fn of_inet6(text: &str) -> impl Iterator<Item = Ipv6Addr> {
    let digits = text.lines().filter_map(|line| line.split_whitespace().next());
    digits
        .filter_map(|digits| u128::from_str_radix(digits, 16).ok().map(Ipv6Addr::from_bits))
        .filter(|address| !address.is_loopback() && !address.is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_others_can_use_count() {
        let trie = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n     +-- 127.0.0.0/8 2 0 2\n           |-- 127.0.0.1\n              /32 host LOCAL\n     |-- 192.0.2.2\n              /32 host LOCAL\n        |-- 192.0.2.255\n           /32 link BROADCAST\nLocal:\n     |-- 192.0.2.2\n              /32 host LOCAL";
        assert_eq!(of_trie(trie).collect::<Vec<_>>(), [Ipv4Addr::new(192, 0, 2, 2); 2]);
        let inet6 = "00000000000000000000000000000001 01 80 10 80       lo\nfd000000000000000000000000000002 04 40 00 82     eth0\nfe8000000000000000fc00fffe000001 04 40 20 80     eth0";
        assert_eq!(of_inet6(inet6).collect::<Vec<_>>(), ["fd00::2".parse::<Ipv6Addr>().expect("an address")]);
    }
}
