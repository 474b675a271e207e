//! Messages between the conductor and the agent on a host.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use quorumbench_node::measure::Window;
use serde::{Deserialize, Serialize};

/// A message to an agent.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToAgent<'a> {
    /// A question, which the agent answers under the same number.
    Ask { number: u32, question: Question },
    /// Bytes for the socket of a child process.
    Bytes { child: u32, bytes: Cow<'a, [u8]> },
    /// The conductor has closed its end of the child's socket.
    Close { child: u32 },
    /// Sends a signal to a child process, unless that has ended.
    Signal { child: u32, signal: i32 },
}

/// A message from an agent.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum FromAgent<'a> {
    /// The first message.
    Hello(Box<Hello>),
    /// The encoded answer to a question, or the reason why there is none.
    Answer { number: u32, answer: Result<Vec<u8>, String> },
    /// Bytes from the socket of a child process.
    Bytes { child: u32, bytes: Cow<'a, [u8]> },
    /// A child process has ended, after all its bytes.
    Ended {
        child: u32,
        /// Exit status as the kernel gives it.
        status: i32,
        peak_rss_bytes: u64,
    },
}

/// An agent's description of its host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    /// Version and commit of the agent's program.
    pub(super) version: String,
    /// Identifies the machine: two containers on one machine have the same.
    pub(super) machine: String,
    /// Ids of the CPUs that nodes may use, the best first.
    pub(super) cores: Vec<usize>,
    /// Addresses of the host, without those of the loopback network.
    pub(super) addresses: Vec<IpAddr>,
    /// Address under which sshd was reached, if the agent was started over ssh.
    pub(super) reached_at: Option<IpAddr>,
    /// Description for the manifest, in JSON.
    pub(super) description: String,
}

/// A question to an agent. Each names the type of its answer, unless that is `()`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// The time on the host's monotonic clock: `Nanos`.
    Time,
    /// The addresses that the host finds for its own name: `Vec<IpAddr>`.
    OwnName,
    /// Starts a child process of this number that will run a node: its id, a `u32`.
    Start { child: u32, subcommand: String },
    /// Sends the messages that were held of the child `of`, as the bytes of `child`, and ends that.
    Held { of: u32, child: u32 },
    /// Tries to have rings of `io_uring` for so many connections each.
    Rings { connections: Vec<usize> },
    /// The largest datagram that the routes to all these addresses take: `Option<usize>`.
    Datagram { to: Vec<IpAddr> },
    /// Reserves a port until [`Question::Release`], any for port 0: `SocketAddr`.
    Reserve { wanted: SocketAddr, datagrams: bool },
    /// Creates a folder for logs below this one, until [`Question::Release`]: `PathBuf`.
    Logs { within: PathBuf },
    /// Ends a point: gives back ports, and removes logs.
    Release,
    /// Measures the disk of a folder: `Disk`.
    Disk { within: PathBuf, direct: bool, logs: usize },
    /// Observes the use of the host's cores in this window, on the host's monotonic clock. A second window closes the first early.
    Observe(Window),
    /// The use of each CPU in the observed window: `Vec<(usize, CoreUse)>`.
    CoreUse,
    /// Listens for TCP, or for datagrams, and sends back what arrives, until [`Question::Release`]: `SocketAddr`.
    Echo { at: SocketAddr, datagrams: bool },
    /// Measures the link to an echo at this address, and fills it for a moment if `throughput`: [`Link`].
    Try { to: SocketAddr, datagrams: bool, throughput: bool },
    /// Findings of `doctor`, with slow checks unless `quick`: `Vec<Finding>`.
    Examine { logs: PathBuf, quick: bool },
    /// Findings about what happened since the last such question: `Vec<Finding>`.
    Watched,
}

/// Measured link from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Link {
    /// Median round trip of a small message.
    pub(super) round_trip_ns: u64,
    /// The shortest one, which hardly depends on how busy the hosts are.
    pub(super) shortest_ns: u64,
    /// Bytes per second of one TCP connection; `None` over UDP, and unless it was asked for.
    pub(super) bytes_per_s: Option<f64>,
}
