//! Process groups that are children of this process, each with a folder and a log.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::last_words;
use crate::host;
use crate::process::error::ending;
use crate::process::foreign::{self, Sweeper};

/// A fixed number of programs that can be started again and again. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct ProcessGroups {
    groups: Vec<ProcessGroup>,
    sweeper: Sweeper,
}

#[derive(Debug)]
struct ProcessGroup {
    /// The program in messages, such as `member 0`.
    name: String,
    /// The leader of the group; `None` while the program is down.
    child: Option<Child>,
    /// The usage of earlier incarnations.
    past: MemberUsage,
}

/// The CPU time and the peak memory of all incarnations of a member.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberUsage {
    pub(super) cpu_ns: u64,
    pub(super) peak_rss_bytes: u64,
}

impl ProcessGroups {
    /// Creates the parent of the programs' folders, but starts none.
    pub(super) fn new(names: Vec<String>, folder: &Path) -> io::Result<Self> {
        let groups = names.into_iter().map(|name| ProcessGroup { name, child: None, past: MemberUsage::default() });
        Ok(Self { groups: groups.collect(), sweeper: Sweeper::start(folder)? })
    }

    pub(super) fn folder(&self, id: usize) -> PathBuf {
        self.sweeper.folder().join(self.groups[id].name.replace(' ', "-"))
    }

    /// Starts a program that is down in its folder, in the network of this thread.
    pub(super) fn start(&mut self, id: usize, command: &Command) -> io::Result<()> {
        fs::create_dir_all(self.folder(id))?;
        // The output of an earlier incarnation explains no failure of this one.
        let _ = fs::remove_file(self.log(id));
        self.groups[id].child = Some(foreign::start(command, &self.folder(id), &self.log(id))?);
        self.tell_sweeper()?;
        self.groups[id].child.iter_mut().for_each(|child| self.sweeper.release(child));
        Ok(())
    }

    /// Kills a program, and waits for its end.
    pub(super) fn kill(&mut self, id: usize) {
        // The fault begins at once, although reading the usage takes time.
        self.signal(id, Signal::STOP);
        self.groups[id].past = self.usage(id);
        self.signal(id, Signal::KILL);
        let last = self.groups[id].child.take();
        // The id of the group is free again after the wait.
        let _ = self.tell_sweeper();
        last.into_iter().for_each(|mut child| drop(child.wait()));
    }

    /// Fails if a program has ended unasked. It does not wait.
    pub(super) fn check(&mut self) -> io::Result<()> {
        for id in 0..self.groups.len() {
            let Some(status) = self.groups[id].child.as_mut().map_or(Ok(None), Child::try_wait)? else { continue };
            let words = self.last_words(id);
            let remedy = if status.success() {
                "; it must stay in the foreground, and not daemonize"
            } else if words.to_lowercase().contains("address already in use") {
                "; it must listen only on the ports that the run reserves for it, and set SO_REUSEADDR"
            } else {
                ""
            };
            return Err(io::Error::other(format!("{} {}{words}{remedy}", self.groups[id].name, ending(status))));
        }
        Ok(())
    }

    pub(super) fn signal(&self, id: usize, signal: Signal) {
        self.groups[id].child.iter().for_each(|child| foreign::signal(child.id(), signal));
    }

    pub(super) fn has_running_thread(&self, id: usize) -> bool {
        self.groups[id].child.as_ref().is_some_and(|child| foreign::has_running_thread(child.id()))
    }

    /// Returns the usage of a whole group, so that a script need not `exec` its server.
    pub(super) fn usage(&self, id: usize) -> MemberUsage {
        let ProcessGroup { child, past, .. } = &self.groups[id];
        let Some(child) = child else { return *past };
        let (mut ticks, mut peak_rss_bytes) = (0, 0);
        for process in foreign::processes_in_group(child.id()) {
            ticks += fs::read_to_string(format!("/proc/{process}/stat")).map_or(0, |stat| cpu_ticks(&stat));
            peak_rss_bytes += host::peak_rss_bytes_of(process);
        }
        MemberUsage {
            cpu_ns: past.cpu_ns + ticks * (1_000_000_000 / rustix::param::clock_ticks_per_second()),
            peak_rss_bytes: past.peak_rss_bytes.max(peak_rss_bytes),
        }
    }

    pub(super) fn last_words(&self, id: usize) -> String {
        last_words::of(&self.log(id))
    }

    fn log(&self, id: usize) -> PathBuf {
        self.folder(id).with_extension("log")
    }

    fn tell_sweeper(&self) -> io::Result<()> {
        self.sweeper.watch(self.groups.iter().flat_map(|group| &group.child).map(Child::id).collect())
    }
}

impl Drop for ProcessGroups {
    fn drop(&mut self) {
        (0..self.groups.len()).for_each(|id| self.signal(id, Signal::KILL));
        (0..self.groups.len()).for_each(|id| self.kill(id));
    }
}

/// Adds up `utime`, `stime`, `cutime` and `cstime` of a process's `stat` (proc(5)). Its name may have any character.
fn cpu_ticks(stat: &str) -> u64 {
    let fields = foreign::stat_fields(stat);
    fields.skip(11).take(4).filter_map(|ticks| ticks.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_the_user_and_system_time_of_a_process_and_of_its_ended_children() {
        assert_eq!(cpu_ticks("7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 30 12 5 6 20 0 9"), 53);
    }
}
