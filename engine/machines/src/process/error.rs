//! Errors that end the measurement of a point.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;
use std::{env, io};

use quorumbench_config::spec::Mover;
use quorumbench_config::text::program::STOCK;
use rustix::io::Errno;

/// An error that ended the measurement of a point.
#[derive(Debug, thiserror::Error)]
pub enum DriveError {
    /// A node's transport or log could not be set up, or broke.
    #[error("{node}: {source}{}", hint(.source))]
    Transport {
        /// The node.
        node: String,
        /// The cause.
        source: io::Error,
    },
    /// No replica answered.
    #[error(
        "no replica responded to a client within {} s; perhaps `cluster.election_timeout` is too short for this \
         machine, or the limit of open files (`ulimit -n`) too low",
        .waited.as_secs()
    )]
    NoAnswer {
        /// Time waited.
        waited: Duration,
    },
    /// No replica answered in virtual time, where a slow machine cannot be the reason.
    #[error(
        "no replica responded to a client within {} s of simulated time; links or `[cost]` may be too slow for \
         `cluster.election_timeout`, or proposers may preempt each other for ever, which `cluster.backoff` prevents",
        .waited.as_secs()
    )]
    NoVirtualAnswer {
        /// Virtual time waited.
        waited: Duration,
    },
    /// A thread panicked, which is a bug in this program.
    #[error("{node} panicked: this is a bug; see the panic message above")]
    Panicked {
        /// The node.
        node: String,
    },
    /// A node's process ended unasked.
    #[error("{node} (process {process}) {}", ending(*.status))]
    Died {
        /// The node.
        node: String,
        /// Process id.
        process: u32,
        /// Exit status.
        status: ExitStatus,
    },
    /// A client did not end at its deadline: its process is stopped, or the machine is overloaded.
    #[error(
        "a client is still running {} s after it should have ended; perhaps its process is stopped, or the machine is \
         too busy",
        .waited.as_secs()
    )]
    Stuck {
        /// Time waited.
        waited: Duration,
    },
    /// Links that carry real packets could not be set up.
    #[error(
        "`network.emulation` \"packets\": {source}; {}\"shape\" needs no privileges, but emulates no packet loss",
        remedy(*.mover, .source)
    )]
    Links {
        /// The configured packet mover.
        mover: Mover,
        /// The cause.
        source: io::Error,
    },
    /// A replica would restart without the log of its promises.
    #[error(
        "a killed replica process restarts without its state, and would break its promises; it needs a log: set \
         `storage.durability` to \"fsync\""
    )]
    Blank,
    /// The user interrupted the run.
    #[error("interrupted")]
    Interrupted,
}

impl DriveError {
    /// Returns the function that blames `node` for an error.
    pub fn at(node: &str) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::Transport { node: node.into(), source }
    }

    /// Returns the error for a node whose process did not start.
    pub fn unstarted(node: String, error: &io::Error) -> Self {
        Self::Transport { node, source: io::Error::new(error.kind(), format!("cannot start a process: {error}")) }
    }
}

/// Returns the remedy for a lack of descriptors, and nothing for other errors.
pub(super) fn hint(source: &io::Error) -> &'static str {
    let out_of_files = source.raw_os_error() == Some(Errno::MFILE.raw_os_error());
    if out_of_files { "; raise the limit of open files with `ulimit -n`" } else { "" }
}

pub fn ending(status: ExitStatus) -> String {
    match status.signal() {
        Some(signal) => format!("was killed by signal {signal}"),
        None => format!("ended with exit code {}", status.code().unwrap_or_default()),
    }
}

/// Explains how to get the privileges or devices that `mover` needs.
fn remedy(mover: Mover, source: &io::Error) -> String {
    let device = if mover == Mover::Tun { " and /dev/net/tun" } else { "" };
    match source.kind() {
        io::ErrorKind::PermissionDenied => format!(
            "without a user namespace, this needs root, or CAP_SYS_ADMIN, CAP_NET_ADMIN{device}: use sudo, or type once `sudo setcap \
             cap_sys_admin,cap_net_admin=ep {}`; ",
            env::current_exe().unwrap_or_else(|_| STOCK.into()).display()
        ),
        _ if mover == Mover::Netem => format!("`network.mover` \"{}\" does not need netem; ", Mover::Tun),
        io::ErrorKind::NotFound => "/dev/net/tun is missing: try `modprobe tun` outside of any container; ".into(),
        _ => String::new(),
    }
}
