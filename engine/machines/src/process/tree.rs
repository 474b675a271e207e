//! All processes that a started program consists of, wherever they have moved.
//!
//! A server may leave its process group and its parent, as those of Postgres and Patroni do, and may clear its environment. So each
//! program gets a random mark that its descendants inherit: the value of `RLIMIT_LOCKS`, which Linux has not enforced since 2.4.25
//! (getrlimit(2)). `su` resets all limits, so the children of a program's processes belong to it too.

use std::fs;
use std::ops::Range;
use std::process::Child;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit};

use super::segments;

/// The processes with certain marks, and their children.
#[derive(Clone, Debug)]
pub struct ProcessTree {
    marks: Range<u64>,
    /// The process that was started, while its id is in use.
    root: Option<u32>,
    /// The id of a process that is older than all others; 0 if none is known.
    oldest: u32,
}

impl ProcessTree {
    /// Marks a child that has not started any other yet.
    pub fn mark(root: &Child, mark: u64) -> Self {
        // Under a finite hard limit this fails, and the tree lacks the processes whose parents have ended.
        let limit = Rlimit { current: Some(mark), ..getrlimit(Resource::Locks) };
        let _ = prlimit(Some(Pid::from_child(root)), Resource::Locks, limit);
        Self { marks: mark..mark + 1, root: Some(root.id()), oldest: root.id() }
    }

    /// Returns the processes that get a mark from another program, at the request of this child.
    pub fn after(child: &Child, mark: u64) -> Self {
        Self { marks: mark..mark + 1, root: None, oldest: child.id() }
    }

    pub(crate) fn with_marks(marks: Range<u64>) -> Self {
        Self { marks, root: None, oldest: 0 }
    }

    /// Lists the processes, each after its parent.
    pub fn processes(&self) -> impl Iterator<Item = u32> {
        let mut found = Vec::new();
        self.candidates().filter(move |&process| {
            let belongs = Some(process) == self.root
                || mark_of(process).is_some_and(|mark| self.marks.contains(&mark))
                || parent_of(process).is_some_and(|parent| found.contains(&parent));
            found.extend(belongs.then_some(process));
            belongs
        })
    }

    /// Stops all processes, and those that they start meanwhile.
    pub fn pause(&self) {
        let mut stopped = Vec::new();
        for _ in 0..MAX_TRIES {
            let count = stopped.len();
            for process in self.processes() {
                if !stopped.contains(&process) {
                    signal(process, Signal::STOP);
                    stopped.push(process);
                }
            }
            if stopped.len() == count {
                return;
            }
        }
    }

    pub fn resume(&self) {
        // A parent that finds its child stopped may stop itself, as `su` does.
        self.processes().collect::<Vec<_>>().into_iter().rev().for_each(|process| signal(process, Signal::CONT));
    }

    /// Kills all processes, and waits until they have released their ports and files.
    pub fn kill(&self) {
        // A child without a mark cannot be found once its parent has ended.
        self.pause();
        let processes: Vec<u32> = self.processes().collect();
        let segments = segments::created_by(&processes);
        processes.iter().for_each(|&process| signal(process, Signal::KILL));
        segments.into_iter().for_each(segments::remove);
        for _ in 0..MAX_KILL_WAITS {
            if processes.iter().all(|&process| has_ended(process)) {
                return;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Sends a signal to the oldest process that has not ended, unless that is `except`. Returns it; `None` if all have ended.
    pub fn signal_oldest(&self, sent: Signal, except: Option<u32>) -> Option<u32> {
        let oldest = self.processes().find(|&process| !has_ended(process))?;
        if except != Some(oldest) {
            signal(oldest, sent);
        }
        Some(oldest)
    }

    /// Returns whether a thread can still run. SIGSTOP takes effect only once the thread that gets it is scheduled.
    pub fn has_running_thread(&self) -> bool {
        self.processes().any(has_running_thread)
    }

    /// Lists the processes that may belong to the tree, the oldest first.
    fn candidates(&self) -> impl Iterator<Item = u32> + use<> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let all = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        let (later, mut wrapped): (Vec<u32>, Vec<u32>) = all.partition(|&process| process >= self.oldest);
        // Reading all processes would delay a fault by milliseconds. Descendants have higher ids, unless the kernel's counter has
        // wrapped around since.
        let loads = fs::read_to_string("/proc/loadavg").unwrap_or_default();
        if loads.split_whitespace().last().and_then(|newest| newest.parse().ok()) >= Some(self.oldest) {
            wrapped.clear();
        }
        later.into_iter().chain(wrapped)
    }
}

/// Splits a `stat` file of `/proc` from its third field on, the state. The name before it may contain spaces and parentheses.
pub fn stat_fields(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit(')').next().unwrap_or_default().split_ascii_whitespace()
}

/// Returns whether a process is gone, or is a zombie without other threads. A listing of its threads may skip some while they end.
fn has_ended(process: u32) -> bool {
    let Ok(stat) = fs::read_to_string(format!("/proc/{process}/stat")) else { return true };
    let mut fields = stat_fields(&stat);
    let (state, threads) = (fields.next(), fields.nth(16));
    matches!(state, Some("Z" | "X")) && matches!(threads, Some("0" | "1"))
}

fn mark_of(process: u32) -> Option<u64> {
    let limits = fs::read_to_string(format!("/proc/{process}/limits")).ok()?;
    limits.lines().find_map(|line| line.strip_prefix("Max file locks")?.split_whitespace().next())?.parse().ok()
}

fn parent_of(process: u32) -> Option<u32> {
    stat_fields(&fs::read_to_string(format!("/proc/{process}/stat")).ok()?).nth(1)?.parse().ok()
}

fn has_running_thread(process: u32) -> bool {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let mut stats = threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    stats.any(|stat| matches!(stat_fields(&stat).next(), Some("R" | "S" | "D")))
}

fn signal(process: u32, signal: Signal) {
    if let Some(process) = Pid::from_raw(process.cast_signed()) {
        let _ = kill_process(process, signal);
    }
}

const MAX_TRIES: usize = 100;
/// About two seconds. A process of another user cannot be killed at all.
const MAX_KILL_WAITS: usize = 2000;

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_tree_has_orphans_in_other_sessions_and_children_without_the_mark() {
        let script = "read -r; (setsid sleep 600 & echo $!); (ulimit -Sx unlimited; sleep 600 & echo $!; wait)";
        let mut shell = Command::new("bash");
        let mut root = shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("bash");
        let tree = ProcessTree::mark(&root, (1 << 61) + u64::from(root.id()));
        root.stdin.take().expect("piped").write_all(b"\n").expect("it reads");
        let lines = BufReader::new(root.stdout.take().expect("piped")).lines().take(2);
        let sleepers: Vec<u32> = lines.map(|line| line.expect("a line").parse().expect("an id")).collect();
        let found: Vec<u32> = tree.processes().collect();
        tree.kill();
        root.wait().expect("it has ended");
        assert!(sleepers.iter().all(|sleeper| found.contains(sleeper)), "{sleepers:?} in {found:?}");
        assert!(!found.contains(&std::process::id()));
    }
}
