//! A full mesh of nodes: a network namespace for each node, and a `veth` pair between any two. Packets to a node leave by
//! the device named after that node.
//!
//! A device disappears with its namespace, and so does the other end of its pair.

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd;
use std::process::{Command, Stdio};
use std::thread;

use quorumbench_transports::tun::{Namespace, pass_on_privileges};
use rustix::io::dup;

use super::mover::address;

/// Returns the name of the device that leads to `peer`.
pub(super) fn device(peer: usize) -> String {
    format!("{DEVICE}{peer}")
}

/// Returns the node to which a device leads.
pub(super) fn peer(device: &str) -> Option<usize> {
    device.strip_prefix(DEVICE)?.parse().ok()
}

const DEVICE: &str = "to";

/// MAC address of every device. With one known address nobody sends ARP requests, which the links would lose and delay too.
const MAC: &str = "02:00:00:00:00:01";

/// Creates the namespaces of `nodes` nodes, which reach each other by their addresses, with packets of at most `mtu` bytes.
pub(super) fn build(nodes: usize, mtu: usize) -> io::Result<Vec<Namespace>> {
    let namespaces: Vec<_> = (0..nodes).map(|_| Namespace::alone()).collect::<io::Result<_>>()?;
    // Duplicated without close-on-exec, so that `ip` inherits them.
    let doors: Vec<_> = namespaces.iter().map(dup).collect::<Result<_, _>>()?;
    let end = |of: usize, at: usize| {
        format!("{} mtu {mtu} address {MAC} netns /proc/self/fd/{}", device(of), doors[at].as_raw_fd())
    };
    let pairs = (0..nodes).flat_map(|a| (0..a).map(move |b| (a, b)));
    let links = pairs.map(|(a, b)| format!("link add {} type veth peer name {}\n", end(a, b), end(b, a)));
    batch("ip", &links.collect::<String>())?;
    for (node, namespace) in namespaces.iter().enumerate() {
        namespace.within(|| batch("ip", &settings(node, nodes)))??;
    }
    Ok(namespaces)
}

/// Returns the `ip` commands that set a node's address and routes. Segmentation offload is off, because no device would cut
/// large packets; ARP and link-local addresses are off, so that the kernel sends nothing of its own.
fn settings(node: usize, nodes: usize) -> String {
    let here = address(node);
    let mut lines = format!("link set dev lo up\naddress add {here}/32 dev lo\n");
    for peer in (0..nodes).filter(|&peer| peer != node) {
        let (device, there) = (device(peer), address(peer));
        writeln!(lines, "link set dev {device} arp off addrgenmode none gso_max_segs 1 up")
            .expect("writing to a String cannot fail");
        writeln!(lines, "route add {there}/32 dev {device} src {here}").expect("writing to a String cannot fail");
    }
    lines
}

/// Runs `lines` as a batch of an iproute2 program, in the namespace of this thread.
pub(super) fn batch(program: &str, lines: &str) -> io::Result<()> {
    run(program, &["-batch", "-"], lines).map(drop)
}

/// Returns the output of an iproute2 program.
///
/// # Errors
/// The first line of the program's error output.
pub(super) fn run(program: &str, arguments: &[&str], input: &str) -> io::Result<Vec<u8>> {
    let body = || {
        // Without privileges, the program reports the error itself.
        let _ = pass_on_privileges();
        let mut child = Command::new(program)
            .args(arguments)
            .env_clear()
            .env("PATH", SYSTEM)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        // A program that ends before it has read all its input explains why on standard error.
        let _ = child.stdin.take().expect("stdin is piped").write_all(input.as_bytes());
        child.wait_with_output()
    };
    // A thread of its own keeps the change of privileges away from all others.
    let output = thread::scope(|scope| scope.spawn(body).join().expect("the thread does not panic"));
    let output = output.map_err(|why| {
        // Not `NotFound`, which would mean a missing device.
        io::Error::other(format!("cannot run `{program}`, which is a part of iproute2, from {SYSTEM}: {why}"))
    })?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let refused = said.contains("Operation not permitted");
    let kind = if refused { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other };
    Err(io::Error::new(kind, format!("`{program}` says: {}", said.lines().next().unwrap_or("nothing").trim())))
}

/// The only folders searched for these programs. A program that is given privileges must be the system's own, and many
/// users' `PATH` has no `sbin`.
const SYSTEM: &str = "/usr/sbin:/sbin:/usr/bin:/bin";

#[cfg(test)]
mod tests {
    use std::fs::read_to_string;
    use std::io::Read as _;
    use std::net::{TcpListener, TcpStream};

    use quorumbench_testing::{or_skip, wait_until};

    use super::*;

    const MTU: usize = 1400;

    fn in_namespace<T>(namespace: &Namespace, body: impl FnOnce() -> io::Result<T>) -> T {
        namespace.within(body).expect("a namespace").expect("what it is for")
    }

    /// Returns each device of a namespace with the bytes and packets that it has sent.
    fn sent(namespace: &Namespace) -> Vec<(String, u64, u64)> {
        let table = in_namespace(namespace, || read_to_string("/proc/thread-self/net/dev"));
        let line = |line: &str| {
            let (name, metrics) = line.split_once(':')?;
            let metrics: Vec<u64> =
                metrics.split_whitespace().map(|metric| metric.parse().expect("a metric")).collect();
            Some((name.trim().to_owned(), metrics[8], metrics[9]))
        };
        table.lines().filter_map(line).collect()
    }

    #[test]
    fn each_reaches_each_in_packets_and_nothing_is_left() {
        let Some(namespaces) = or_skip("packets", build(3, MTU)) else { return };
        // No node sends anything unasked.
        assert!(namespaces.iter().flat_map(sent).all(|(.., packets)| packets == 0));
        let long = vec![7; 1 << 20];
        for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            let listener = in_namespace(&namespaces[to], || TcpListener::bind((address(to), 7)));
            let mut sender = in_namespace(&namespaces[from], || TcpStream::connect((address(to), 7)));
            let (mut receiver, whence) = listener.accept().expect("it connects");
            assert_eq!(whence.ip(), address(from));
            let received = thread::scope(|scope| {
                let reading = scope.spawn(|| {
                    let mut received = Vec::new();
                    receiver.read_to_end(&mut received).map(|_| received)
                });
                sender.write_all(&long).expect("sent");
                drop(sender);
                reading.join().expect("the thread does not panic").expect("all of it")
            });
            assert_eq!(received, long);
        }
        let sent = sent(&namespaces[0]);
        for (device, bytes, packets) in sent.iter().filter(|(device, ..)| peer(device).is_some()) {
            // Frames include the Ethernet header. A larger average would mean that packets were left to the device to cut.
            assert!(*bytes > 1 << 20 && bytes / packets <= MTU as u64 + 14, "{device}: {bytes} in {packets}");
        }
        assert_eq!(sent.len(), 3, "itself, and two others: {sent:?}");

        let mut namespaces = namespaces;
        namespaces.truncate(1);
        // The devices disappear with their other ends, whose namespaces are gone.
        wait_until("only loopback is left", || self::sent(&namespaces[0]).len() == 1);
        let here = read_to_string("/proc/thread-self/net/dev").expect("devices");
        assert!(!here.contains(DEVICE), "no device was ever here: {here}");
    }

    #[test]
    fn a_program_that_is_not_there_is_named() {
        let why = run("no-such-program", &[], "").expect_err("it is not there");
        assert!(
            why.to_string().starts_with("cannot run `no-such-program`, which is a part of iproute2, from /usr/sbin:"),
            "{why}"
        );
    }
}
