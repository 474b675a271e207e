//! The processes of a system that the run has started.

use std::fs;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;
use std::process::Child;

use quorumbench_protocols::NodeId;
use rustix::process::Signal;

use crate::cluster::log;
use crate::host;
use crate::packets::Network;
use crate::process::error::ending;
use crate::process::foreign::{self, Sweeper};
use crate::process::ports::{ReservedPort, reserve};
use crate::spec::Point;
use crate::systems::address::MemberAddress;
use crate::systems::{MemberPlan, MemberPorts, System, SystemSettings};

/// The members of a system, each with a folder and ports. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct StartedMembers {
    adapter: &'static dyn System,
    settings: SystemSettings,
    program: PathBuf,
    ports: Vec<MemberPorts>,
    _reserved: Vec<ReservedPort>,
    processes: Vec<MemberProcess>,
    /// The command line of member 0.
    pub(super) command: Vec<String>,
    sweeper: Sweeper,
}

#[derive(Debug, Default)]
struct MemberProcess {
    /// `None` while the member is down.
    child: Option<Child>,
    /// CPU time and peak memory of earlier incarnations.
    past_cpu_ns: u64,
    past_rss_bytes: u64,
}

impl StartedMembers {
    /// Reserves ports and creates the folder, but starts no member.
    pub(super) fn new(point: &Point, adapter: &'static dyn System, run: u64, network: &Network) -> io::Result<Self> {
        let settings = SystemSettings::of(point);
        let program = adapter.program(&settings).map_err(io::Error::other)?;
        let ids = (0..point.cluster.replicas as u32).map(NodeId).flat_map(|id| [id; 3]);
        let reserved = ids.map(|id| network.at(id, || reserve(network.address(point, id), false))?);
        let reserved = reserved.collect::<io::Result<Vec<_>>>()?;
        let ports =
            |own: &[ReservedPort]| MemberPorts { client: own[0].address, peers: [own[1].address, own[2].address] };
        Ok(Self {
            adapter,
            settings,
            program,
            ports: reserved.chunks(3).map(ports).collect(),
            _reserved: reserved,
            processes: (0..point.cluster.replicas).map(|_| MemberProcess::default()).collect(),
            command: Vec::new(),
            sweeper: Sweeper::start(&log::folder(point, run))?,
        })
    }

    /// Starts a member that is down.
    pub(super) fn start(&mut self, id: usize, network: &Network) -> io::Result<()> {
        let folder = self.sweeper.folder().join(format!("member-{id}"));
        fs::create_dir_all(&folder)?;
        let plan = MemberPlan { id, cluster: &self.ports, program: &self.program, folder: &folder };
        let command = self.adapter.command(&self.settings, &plan)?;
        if id == 0 {
            let words = [command.get_program()].into_iter().chain(command.get_args());
            self.command = words.map(|word| word.to_string_lossy().into_owned()).collect();
        }
        let child = network.at(NodeId(id as u32), || foreign::start(&command, &folder, &self.log(id)))??;
        self.processes[id].child = Some(child);
        self.tell_sweeper()
    }

    pub(super) fn kill(&mut self, id: usize) {
        let (past_cpu_ns, past_rss_bytes) = (self.cpu_ns(id), self.peak_rss_bytes(id));
        self.signal(id, Signal::KILL);
        let last =
            std::mem::replace(&mut self.processes[id], MemberProcess { child: None, past_cpu_ns, past_rss_bytes });
        // The id of the group is free again after the wait.
        let _ = self.tell_sweeper();
        last.child.into_iter().for_each(|mut child| drop(child.wait()));
    }

    /// # Errors
    /// A member has ended unasked.
    pub(super) fn check(&mut self) -> io::Result<()> {
        for id in 0..self.processes.len() {
            if let Some(status) = self.processes[id].child.as_mut().map_or(Ok(None), Child::try_wait)? {
                return Err(io::Error::other(format!("member {id} {}{}", ending(status), self.last_words(id))));
            }
        }
        Ok(())
    }

    pub(super) fn signal(&self, id: usize, signal: Signal) {
        self.processes[id].child.iter().for_each(|child| foreign::signal(child.id(), signal));
    }

    pub(super) fn is_up(&self, id: usize) -> bool {
        self.processes[id].child.is_some()
    }

    pub(super) fn addresses(&self) -> Vec<MemberAddress> {
        let address = |(id, ports): (usize, &MemberPorts)| MemberAddress {
            name: format!("member {id}"),
            socket: ports.client,
            tls: None,
        };
        self.ports.iter().enumerate().map(address).collect()
    }

    /// Returns the CPU time of all incarnations of a member, in the kernel's ticks of about 10 ms.
    pub(super) fn cpu_ns(&self, id: usize) -> u64 {
        let MemberProcess { child, past_cpu_ns, .. } = &self.processes[id];
        let stat = child.as_ref().and_then(|child| fs::read_to_string(format!("/proc/{}/stat", child.id())).ok());
        past_cpu_ns
            + stat.map_or(0, |stat| cpu_ticks(&stat)) * (1_000_000_000 / rustix::param::clock_ticks_per_second())
    }

    pub(super) fn peak_rss_bytes(&self, id: usize) -> u64 {
        let MemberProcess { child, past_rss_bytes, .. } = &self.processes[id];
        child.as_ref().map_or(0, |child| host::peak_rss_bytes_of(child.id())).max(*past_rss_bytes)
    }

    /// Quotes the lines of a member's output that may explain a failure; empty without any.
    pub(super) fn last_words(&self, id: usize) -> String {
        let mut bytes = Vec::new();
        if let Ok(mut log) = fs::File::open(self.log(id)) {
            let _ = log.seek(SeekFrom::End(-MAX_LOG_BYTES));
            let _ = log.read_to_end(&mut bytes);
        }
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().filter(|line| !line.is_empty() && !line.starts_with([' ', '\t'])).collect();
        // A program that refuses its arguments says so first, and then prints its usage.
        let quoted = if lines.len() > 4 { [&lines[..1], &lines[lines.len() - 3..]].concat() } else { lines };
        let quoted = quoted.iter().map(|line| line.chars().take(MAX_LINE_CHARS).collect::<String>());
        let quoted: Vec<_> = quoted.map(|line| format!("\"{line}\"")).collect();
        if quoted.is_empty() { String::new() } else { format!("; its output has {}", quoted.join(", ")) }
    }

    fn log(&self, id: usize) -> PathBuf {
        self.sweeper.folder().join(format!("member-{id}.log"))
    }

    fn tell_sweeper(&self) -> io::Result<()> {
        self.sweeper.watch(self.processes.iter().flat_map(|process| &process.child).map(Child::id).collect())
    }
}

impl Drop for StartedMembers {
    fn drop(&mut self) {
        (0..self.processes.len()).for_each(|id| self.signal(id, Signal::KILL));
        (0..self.processes.len()).for_each(|id| self.kill(id));
    }
}

/// Adds up `utime` and `stime` of a process's `stat` (proc(5)). Its name may have any character.
fn cpu_ticks(stat: &str) -> u64 {
    let fields = stat.rsplit(')').next().unwrap_or_default().split_ascii_whitespace();
    fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum()
}

const MAX_LOG_BYTES: i64 = 64 << 10;
const MAX_LINE_CHARS: usize = 300;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_the_sum_of_user_and_system_time() {
        assert_eq!(cpu_ticks("7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 30 12 5 6 20 0 9"), 42);
    }
}
