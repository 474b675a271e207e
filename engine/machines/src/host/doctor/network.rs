//! Checks of sockets: congestion control and buffer sizes.

use quorumbench_transports::socket::USUAL;

use super::{Finding, Touches};
use crate::host::Root;

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    let buffer = |name: &str, of: &str| buffer(root, name, of).touching(Touches::Quic);
    vec![
        congestion(root),
        buffer("rmem_max", "network.receive_buffer"),
        buffer("wmem_max", "network.send_buffer"),
        tcp_buffer(root).touching(Touches::Tcp),
        slow_start(root).touching(Touches::Tcp),
    ]
}

/// Names the congestion control of runs that do not choose one: the usual one where this user may set it, else the
/// system's default.
fn congestion(root: &Root) -> Finding {
    let check = "network.congestion";
    let finding = match root.word("/proc/sys/net/ipv4/tcp_congestion_control") {
        None => Finding::unknown(check, "the kernel does not report its TCP congestion control"),
        Some(own) if own == USUAL => Finding::ok(check, own),
        Some(own) if may_set(root, USUAL) => {
            Finding::ok(check, format!("runs use {USUAL}; the system's default is {own}"))
        }
        Some(own) => {
            let what = format!("runs use {own}, the system's default, since only root may set {USUAL}");
            let finding = if own.starts_with("bbr") {
                let cost =
                    "it paces each socket with a timer: frames of 1 KiB over loopback lost a third of their throughput";
                Finding::warn(check, what).costs(cost)
            } else {
                Finding::note(check, what)
                    .costs("results are comparable only with runs that use the same congestion control")
            };
            let allowed = root.word(ALLOWED).unwrap_or_default();
            let all = format!("{allowed} {USUAL}");
            finding.todo(format!("sysctl -w net.ipv4.tcp_allowed_congestion_control='{}'", all.trim()))
        }
    };
    finding.touching(Touches::Bbr)
}

/// Returns true if this process may select a congestion control: ordinary users may select the allowed ones, and
/// holders of `CAP_NET_ADMIN` all available ones.
fn may_set(root: &Root, name: &str) -> bool {
    let effective = root.field("/proc/self/status", "CapEff").and_then(|set| u64::from_str_radix(&set, 16).ok());
    let is_admin = effective.is_some_and(|set| set & CAP_NET_ADMIN != 0);
    let list = if is_admin { "/proc/sys/net/ipv4/tcp_available_congestion_control" } else { ALLOWED };
    root.word(list).is_some_and(|names| names.split_whitespace().any(|each| each == name))
}

const ALLOWED: &str = "/proc/sys/net/ipv4/tcp_allowed_congestion_control";
/// Bit of the capability in `CapEff`.
const CAP_NET_ADMIN: u64 = 1 << 12;

/// Buffer size that QUIC implementations ask for (quic-go, "UDP Buffer Sizes"): 7.5 MB.
const ENOUGH: u64 = 7_500_000;

fn buffer(root: &Root, name: &str, check: &str) -> Finding {
    match root.number::<u64>(&format!("/proc/sys/net/core/{name}")) {
        None => Finding::unknown(check, "the kernel does not report the limit of a socket's buffer"),
        Some(bytes) if bytes >= ENOUGH => {
            Finding::ok(check, format!("a socket's buffer may grow to {} KiB", bytes >> 10))
        }
        Some(bytes) => Finding::note(check, format!("a socket's buffer may grow to {} KiB", bytes >> 10))
            .costs(
                "datagrams that arrive while a node is busy are dropped, and QUIC treats that as congestion (quic-go, \
                 \"UDP Buffer Sizes\")",
            )
            .todo(format!("sysctl -w net.core.{name}={ENOUGH}")),
    }
}

fn tcp_buffer(root: &Root) -> Finding {
    let check = "network.tcp_buffer";
    let buffers = [("receive", "tcp_rmem", "4096 131072 6291456"), ("send", "tcp_wmem", "4096 16384 4194304")];
    let limits = buffers.into_iter().filter_map(|buffer| Some((root.max_tcp_buffer(buffer.1)?, buffer)));
    let Some((bytes, (direction, name, default))) = limits.min() else {
        return Finding::unknown(check, "the kernel does not report the limits of TCP's buffers");
    };
    if bytes >= 4 << 20 {
        return Finding::ok(check, format!("a {direction} buffer may grow to {} KiB", bytes >> 10));
    }
    Finding::note(check, format!("a {direction} buffer may grow to {} KiB only", bytes >> 10))
        .costs("a connection carries at most one buffer per round trip, which limits throughput over long links")
        .todo(format!("sysctl -w net.ipv4.{name}='{default}'"))
}

fn slow_start(root: &Root) -> Finding {
    let check = "network.slow_start";
    match root.number::<u8>("/proc/sys/net/ipv4/tcp_slow_start_after_idle") {
        None => Finding::unknown(check, "the kernel does not report whether TCP restarts slow start after idling"),
        Some(0) => Finding::ok(check, "an idle connection keeps its congestion window"),
        Some(_) => Finding::note(check, "an idle connection restarts slow start")
            .costs("over long links, a burst after a pause takes more round trips")
            .todo("sysctl -w net.ipv4.tcp_slow_start_after_idle=0"),
    }
}
