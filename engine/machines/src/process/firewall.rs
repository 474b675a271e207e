//! Drops the packets between a member and some of its peers, for a network partition between hosts.
//!
//! The rules are in a table of nftables with the flag `owner` (Linux 5.12), which the kernel removes with the `nft` that has created it.
//! That ends when its standard input closes, so a partition cannot outlast the process that holds this handle.

use std::fmt::Write as _;
use std::io::{self, BufRead as _, BufReader, PipeReader, Read as _, Write as _};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use super::user::User;
use crate::host::random_name;

/// A table of this host's firewall.
#[derive(Debug)]
pub struct Firewall {
    table: String,
    nft: Child,
    output: BufReader<PipeReader>,
}

impl Firewall {
    /// Creates a table that drops nothing yet.
    ///
    /// # Errors
    /// The host lacks `nft`, or does not allow this user to run it.
    pub fn open() -> io::Result<Self> {
        let failed = |why: io::Error| {
            io::Error::other(format!(
                "a network partition needs nftables, and root or `sudo nft` without a password: {why}; leave out the fault, or allow that"
            ))
        };
        let words = if User::current().is_root() { &["nft", "-i"][..] } else { &["sudo", "-n", "nft", "-i"] };
        let (output, input) = io::pipe()?;
        let mut path = std::env::var_os("PATH").unwrap_or_default();
        path.push(":/usr/sbin:/sbin");
        let mut command = Command::new(words[0]);
        // nft would keep a history of its commands at home.
        command.args(&words[1..]).env("PATH", path).env("HOME", "/dev/null");
        let nft = command.stdin(Stdio::piped()).stdout(input.try_clone()?).stderr(input).spawn().map_err(failed)?;
        drop(command);
        let table = format!("inet quorumbench_{}", random_name());
        let chain = |hook| format!("add chain {table} {hook} {{ type filter hook {hook} priority -10; }}");
        let commands = format!("add table {table} {{ flags owner; }}; {}; {}", chain("input"), chain("output"));
        let mut firewall = Self { table, nft, output: BufReader::new(output) };
        firewall.run(&commands).map_err(failed)?;
        Ok(firewall)
    }

    /// Replaces the rules at once. They drop what this host sends `to` some listening ports, and what it gets `from` others.
    pub fn set(&mut self, to: &[SocketAddr], from: &[SocketAddr]) -> io::Result<()> {
        let table = &self.table;
        let mut commands = format!("flush table {table}");
        for (chain, end, addresses) in [("output", 'd', to), ("input", 's', from)] {
            for address in addresses {
                let (version, ip, port) = (if address.is_ipv4() { "ip" } else { "ip6" }, address.ip(), address.port());
                let _ = write!(
                    commands,
                    "; add rule {table} {chain} {version} {end}addr {ip} meta l4proto {{ tcp, udp }} th {end}port {port} drop"
                );
            }
        }
        self.run(&commands)
    }

    /// Runs a line of commands, and waits for their effect. A listing follows them, whose end shows that they had no error.
    fn run(&mut self, commands: &str) -> io::Result<()> {
        // If nft has ended, its output says why.
        let _ = writeln!(self.nft.stdin.as_mut().expect("it is piped"), "{commands}\nlist table {}", self.table);
        let mut last = "nft has ended".to_owned();
        for line in self.output.by_ref().lines() {
            last = line?;
            if last == "}" {
                return Ok(());
            } else if last.contains("Error") {
                break;
            }
        }
        Err(io::Error::other(last.escape_debug().to_string()))
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.nft.wait();
    }
}
