//! Errors that end the measurement of a point.

use std::env;
use std::fmt;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::io::Errno;

use crate::spec::{Durability, Emulation, Mover};

/// An error that ended the measurement of a point.
#[derive(Debug)]
pub enum DriveError {
    /// A node's transport or log could not be set up, or broke.
    Transport {
        /// The node.
        node: String,
        /// The cause.
        source: io::Error,
    },
    /// No replica answered.
    NoAnswer {
        /// Time waited.
        waited: Duration,
    },
    /// No replica answered in virtual time, where a slow machine cannot be the reason.
    NoVirtualAnswer {
        /// Virtual time waited.
        waited: Duration,
    },
    /// A thread panicked, which is a bug in this program.
    Panicked {
        /// The node.
        node: String,
    },
    /// A node's process ended unasked.
    Died {
        /// The node.
        node: String,
        /// Process id.
        process: u32,
        /// Exit status.
        status: ExitStatus,
    },
    /// A client did not end at its deadline: its process is stopped, or the machine is overloaded.
    Stuck {
        /// Time waited.
        waited: Duration,
    },
    /// Links that carry real packets could not be set up.
    Links {
        /// The configured packet mover.
        mover: Mover,
        /// The cause.
        source: io::Error,
    },
    /// A replica would restart without the log of its promises.
    Blank,
    /// The user interrupted the run.
    Interrupted,
}

impl std::fmt::Display for DriveError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Transport { node, source } => {
                let out_of_files = source.raw_os_error() == Some(Errno::MFILE.raw_os_error());
                let hint = if out_of_files { "; raise the limit of open files with `ulimit -n`" } else { "" };
                write!(f, "{node}: {source}{hint}")
            }
            Self::NoAnswer { waited } => write!(
                f,
                "no replica answered a client within {} s; perhaps `cluster.election_timeout` is too short for this \
                 machine, or the limit of open files (`ulimit -n`) too low",
                waited.as_secs()
            ),
            Self::NoVirtualAnswer { waited } => write!(
                f,
                "no replica answered a client within {} s of virtual time; `cluster.election_timeout` is too short for \
                 links that lose or delay so much, or `[cost]` makes replicas too slow",
                waited.as_secs()
            ),
            Self::Panicked { node } => write!(f, "{node} panicked: this is a bug, and its message stands above"),
            Self::Died { node, process, status } => {
                write!(f, "{node} (process {process}) ")?;
                match (status.signal(), status.code()) {
                    (Some(signal), _) => write!(f, "was killed by signal {signal}"),
                    (None, code) => write!(f, "ended with exit code {}", code.unwrap_or_default()),
                }
            }
            Self::Stuck { waited } => write!(
                f,
                "a client has not ended {} s after it should have; perhaps its process is stopped, or the machine too busy",
                waited.as_secs()
            ),
            Self::Links { mover, source } => explain(*mover, source, f),
            Self::Blank => write!(
                f,
                "a replica's process that is killed comes back blank, and would break what it promised; it needs a log: \
                 set `storage.durability` to \"{}\"",
                Durability::Fsync
            ),
            Self::Interrupted => write!(f, "interrupted"),
        }
    }
}

impl std::error::Error for DriveError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Transport { source, .. } | Self::Links { source, .. } => Some(source),
            _ => None,
        }
    }
}

/// Explains an error of `mover`, and how to get the privileges or devices it needs.
fn explain(mover: Mover, source: &io::Error, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let packets = format!("`network.emulation` \"{}\"", Emulation::Packets);
    write!(f, "{packets}: {source}; ")?;
    let device = if mover == Mover::Tun { " and /dev/net/tun" } else { "" };
    match source.kind() {
        io::ErrorKind::PermissionDenied => {
            let program = env::current_exe().unwrap_or_else(|_| env!("CARGO_PKG_NAME").into());
            write!(
                f,
                "only root may do that, or who has CAP_SYS_ADMIN, CAP_NET_ADMIN{device}: use sudo, or type once `sudo setcap \
                 cap_sys_admin,cap_net_admin=ep {}`; ",
                program.display()
            )?;
        }
        io::ErrorKind::NotFound if mover == Mover::Tun => {
            write!(f, "it takes /dev/net/tun: try `modprobe tun` outside of any container; ")?;
        }
        _ if mover == Mover::Netem => write!(f, "`network.mover` \"{}\" needs none of it; ", Mover::Tun)?,
        _ => {}
    }
    write!(f, "\"{}\" needs nothing, and loses nothing", Emulation::Shape)
}
