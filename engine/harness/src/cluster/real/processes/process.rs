//! A child process, wherever it runs.

use std::io;
use std::os::unix::net::UnixStream;
use std::process::{Child, ExitStatus};

use quorumbench_machines::host;
use quorumbench_machines::process::child;
use quorumbench_machines::remote::{PointHosts, RemoteChild};
use rustix::process::{Pid, Signal, kill_process};

/// A node's process, on this machine or on another host.
#[derive(Debug)]
pub enum Process {
    /// A child of this process.
    Here(Child),
    /// A child of an agent on another host.
    Remote(RemoteChild),
}

impl Process {
    /// Starts the process of node `index`, on this machine or on its host. Returns it with the socket to it.
    pub fn start(subcommand: &str, index: usize, hosts: Option<&PointHosts>) -> io::Result<(Self, UnixStream)> {
        match hosts {
            None => child::start(subcommand).map(|(process, stream)| (Self::Here(process), stream)),
            Some(hosts) => hosts.start(subcommand, index).map(|(process, stream)| (Self::Remote(process), stream)),
        }
    }

    /// Returns the process id on its machine.
    pub fn id(&self) -> u32 {
        match self {
            Self::Here(process) => process.id(),
            Self::Remote(process) => process.id(),
        }
    }

    /// Sends a signal to a process that has not been waited for.
    pub(super) fn signal(&self, signal: Signal) {
        match self {
            Self::Here(process) => drop(kill_process(Pid::from_child(process), signal)),
            Self::Remote(process) => process.signal(signal),
        }
    }

    pub(super) fn has_ended(&mut self) -> bool {
        match self {
            Self::Here(process) => matches!(process.try_wait(), Ok(Some(_))),
            Self::Remote(process) => process.has_ended(),
        }
    }

    /// Kills the process and waits for its end. Returns its peak memory in bytes.
    pub fn kill(&mut self) -> u64 {
        match self {
            Self::Here(process) => {
                let peak_rss_bytes = host::peak_rss_bytes_of(process.id());
                let _ = process.kill();
                let _ = process.wait();
                peak_rss_bytes
            }
            Self::Remote(process) => {
                process.signal(Signal::KILL);
                process.wait().map_or(0, |(_, peak_rss_bytes)| peak_rss_bytes)
            }
        }
    }

    /// Waits for the end of the process.
    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        match self {
            Self::Here(process) => process.wait(),
            Self::Remote(process) => process.wait().map(|(status, _)| status),
        }
    }
}
