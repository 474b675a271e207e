//! Members that are children of this process.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::Child;

use quorumbench_protocols::NodeId;
use rustix::process::Signal;

use super::{MemberProcesses, MemberUsage, last_words};
use crate::cluster::log;
use crate::host;
use crate::packets::Network;
use crate::process::error::ending;
use crate::process::foreign::{self, Sweeper};
use crate::spec::Point;
use crate::systems::{MemberPlan, MemberPorts, System, SystemSettings};

/// Members on this machine, each with a folder. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct LocalMembers {
    adapter: &'static dyn System,
    settings: SystemSettings,
    program: PathBuf,
    ports: Vec<MemberPorts>,
    processes: Vec<MemberProcess>,
    sweeper: Sweeper,
}

#[derive(Debug, Default)]
struct MemberProcess {
    /// `None` while the member is down.
    child: Option<Child>,
    /// The usage of earlier incarnations.
    past: MemberUsage,
}

impl LocalMembers {
    /// Finds the program and creates the folder, but starts no member.
    pub(super) fn new(
        point: &Point,
        adapter: &'static dyn System,
        run: u64,
        ports: &[MemberPorts],
    ) -> io::Result<Self> {
        let settings = SystemSettings::of(point);
        Ok(Self {
            adapter,
            program: adapter.program(&settings).map_err(io::Error::other)?,
            settings,
            ports: ports.to_vec(),
            processes: ports.iter().map(|_| MemberProcess::default()).collect(),
            sweeper: Sweeper::start(&log::folder(point, run))?,
        })
    }

    fn log(&self, id: usize) -> PathBuf {
        self.sweeper.folder().join(format!("member-{id}.log"))
    }

    fn tell_sweeper(&self) -> io::Result<()> {
        self.sweeper.watch(self.processes.iter().flat_map(|process| &process.child).map(Child::id).collect())
    }
}

impl MemberProcesses for LocalMembers {
    fn start(&mut self, id: usize, network: &Network) -> io::Result<Vec<String>> {
        let folder = self.sweeper.folder().join(format!("member-{id}"));
        fs::create_dir_all(&folder)?;
        let plan = MemberPlan { id, cluster: &self.ports, program: &self.program, folder: &folder };
        let command = self.adapter.command(&self.settings, &plan)?;
        // The output of an earlier incarnation explains no failure of this one.
        let _ = fs::remove_file(self.log(id));
        let child = network.at(NodeId(id as u32), || foreign::start(&command, &folder, &self.log(id)))??;
        self.processes[id].child = Some(child);
        self.tell_sweeper()?;
        self.processes[id].child.iter_mut().for_each(foreign::release);
        let words = [command.get_program()].into_iter().chain(command.get_args());
        Ok(words.map(|word| word.to_string_lossy().into_owned()).collect())
    }

    fn kill(&mut self, id: usize) {
        let past = self.usage(id);
        self.signal(id, Signal::KILL);
        let last = std::mem::replace(&mut self.processes[id], MemberProcess { child: None, past });
        // The id of the group is free again after the wait.
        let _ = self.tell_sweeper();
        last.child.into_iter().for_each(|mut child| drop(child.wait()));
    }

    fn check(&mut self) -> io::Result<()> {
        for id in 0..self.processes.len() {
            if let Some(status) = self.processes[id].child.as_mut().map_or(Ok(None), Child::try_wait)? {
                return Err(io::Error::other(format!("member {id} {}{}", ending(status), self.last_words(id))));
            }
        }
        Ok(())
    }

    fn signal(&self, id: usize, signal: Signal) {
        self.processes[id].child.iter().for_each(|child| foreign::signal(child.id(), signal));
    }

    fn usage(&self, id: usize) -> MemberUsage {
        let MemberProcess { child, past } = &self.processes[id];
        let Some(child) = child else { return *past };
        let ticks = fs::read_to_string(format!("/proc/{}/stat", child.id())).map_or(0, |stat| cpu_ticks(&stat));
        MemberUsage {
            cpu_ns: past.cpu_ns + ticks * (1_000_000_000 / rustix::param::clock_ticks_per_second()),
            peak_rss_bytes: past.peak_rss_bytes.max(host::peak_rss_bytes_of(child.id())),
        }
    }

    fn last_words(&self, id: usize) -> String {
        last_words::of(&self.log(id))
    }
}

impl Drop for LocalMembers {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_the_sum_of_user_and_system_time() {
        assert_eq!(cpu_ticks("7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 30 12 5 6 20 0 9"), 42);
    }
}
