//! Programs that are children of this process, each with a folder and a log.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use quorumbench_harness::cluster::StopOutcome;
use quorumbench_machines::host;
use quorumbench_machines::process::error::ending;
use quorumbench_machines::process::foreign::{ENGINE_PATIENCE, Launch, Started, Sweeper};
use quorumbench_machines::process::syncs::{BlindSpot, SyncDelay};
use quorumbench_machines::process::tree::{ProcessTree, stat_fields};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::last_words::{self, EVENT_PREFIX};
use crate::adapter::secret::redacted;

/// A fixed number of programs that can be started again and again. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct Supervisor {
    programs: Vec<Program>,
    sweeper: Sweeper,
    /// The password of the started cluster, which logs leave out; empty without one.
    pub(super) secret: String,
    /// The last program that has ended unasked.
    pub(super) failed: Option<usize>,
}

#[derive(Debug, Default)]
struct Program {
    /// The program in messages, such as `member 0`.
    name: String,
    /// `None` while the program is down.
    running: Option<Started>,
    stop: Option<Stop>,
    /// A killed container, which its engine may still be removing.
    ending: Option<Started>,
    /// The delayed syncs of earlier incarnations that were not reported yet.
    delayed_syncs: u64,
    /// The usage of earlier incarnations.
    past: MemberUsage,
}

/// A graceful stop in progress.
#[derive(Debug)]
struct Stop {
    /// The command that precedes the signal, while it runs.
    command: Option<Started>,
    outcome: StopOutcome,
    signal: Signal,
    /// The last process that has got the signal.
    signalled: Option<u32>,
    /// The usage at its start. Processes that have exited no longer tell theirs.
    usage: MemberUsage,
}

/// The CPU time and the peak memory of all incarnations of a member.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberUsage {
    pub(super) cpu_ns: u64,
    pub(super) peak_rss_bytes: u64,
}

impl Supervisor {
    /// Creates the parent of the programs' folders, but starts none.
    pub(super) fn new(names: Vec<String>, folder: &Path) -> io::Result<Self> {
        let sweeper = Sweeper::start(folder, names.len())?;
        let programs = names.into_iter().map(|name| Program { name, ..Program::default() });
        Ok(Self { programs: programs.collect(), sweeper, secret: String::new(), failed: None })
    }

    pub(super) fn folder(&self, id: usize) -> PathBuf {
        self.sweeper.folder().join(self.programs[id].name.replace(' ', "-"))
    }

    /// Starts a program that is down in its folder, in the network of this thread.
    pub(super) fn start(&mut self, id: usize, launch: &Launch) -> io::Result<()> {
        self.await_engine(id);
        let (folder, log) = (self.folder(id), self.log_path(id));
        fs::create_dir_all(&folder)?;
        self.log_event(id, "started");
        self.programs[id].running = Some(self.sweeper.launch(id, launch, &folder, &log)?);
        Ok(())
    }

    /// Begins to stop a program. The signal follows the command, if there is one.
    pub(super) fn stop(&mut self, id: usize, command: Option<&Launch>, signal: Signal) -> io::Result<()> {
        let (usage, folder, log) = (self.usage(id), self.folder(id), self.log_path(id));
        self.log_event(id, "asked to stop");
        let command = command.map(|launch| self.sweeper.launch(id, launch, &folder, &log)).transpose()?;
        self.programs[id].stop = Some(Stop { command, outcome: StopOutcome::Exited, signal, signalled: None, usage });
        self.stop_outcome(id);
        Ok(())
    }

    /// Goes on with a stop, and returns `None` while the program runs. Only its oldest process gets the signal, as in a container. If
    /// that leaves others behind, as a shell does, the oldest of those gets it.
    pub(super) fn stop_outcome(&mut self, id: usize) -> Option<StopOutcome> {
        let Program { running: Some(started), stop: Some(stop), .. } = &mut self.programs[id] else {
            return Some(StopOutcome::Exited);
        };
        if let Some(command) = &mut stop.command {
            if !command.child.try_wait().ok()??.success() {
                stop.outcome = StopOutcome::CommandFailed;
            }
            stop.command = None;
        }
        stop.signalled = started.tree.signal_oldest(stop.signal, stop.signalled);
        stop.signalled.is_none().then_some(stop.outcome)
    }

    /// Kills a program, and waits for its end.
    pub(super) fn kill(&mut self, id: usize) {
        // The fault begins at once, although reading the usage takes time.
        self.tree(id).into_iter().for_each(ProcessTree::pause);
        let (usage, stop) = (self.usage(id), self.programs[id].stop.take());
        self.programs[id].past =
            stop.as_ref().map(|stop| stop.usage).filter(|it| it.cpu_ns > usage.cpu_ns).unwrap_or(usage);
        let Some(mut started) = self.programs[id].running.take() else { return };
        let has_exited = stop.as_ref().is_some_and(|stop| stop.command.is_none() && stop.signalled.is_none());
        self.log_event(id, if has_exited { "exited" } else { "killed" });
        if let Some(mut command) = stop.and_then(|stop| stop.command) {
            command.tree.kill();
            let _ = command.child.kill();
            let _ = command.child.wait();
        }
        let has_begun = started.tree.processes().next().is_some();
        started.tree.kill();
        self.programs[id].delayed_syncs += started.sync_delay.as_ref().map_or(0, SyncDelay::take_count);
        if !started.is_container {
            let _ = started.child.wait();
            return;
        }
        // Waiting for the engine would delay other faults. Its own syncs are filtered too.
        started.sync_delay.iter().for_each(|delay| delay.set(Duration::ZERO));
        self.programs[id].ending = Some(started);
        if !has_begun {
            self.await_engine(id);
        }
    }

    /// Returns the status of a program that has ended since the last call. It does not wait.
    pub(super) fn take_exit_status(&mut self, id: usize) -> io::Result<Option<ExitStatus>> {
        let Some(started) = &mut self.programs[id].running else { return Ok(None) };
        let status = started.child.try_wait()?;
        // The id of the process is free again. The sweeper still finds its descendants.
        self.programs[id].running.take_if(|_| status.is_some());
        Ok(status)
    }

    pub(super) fn is_running(&mut self, id: usize) -> io::Result<bool> {
        self.take_exit_status(id)?;
        Ok(self.programs[id].running.is_some())
    }

    /// Sets the delay of a program's syncs, and returns the number that were delayed since the last call.
    pub(super) fn set_sync_delay(&mut self, id: usize, extra: Duration) -> u64 {
        let mut delayed = std::mem::take(&mut self.programs[id].delayed_syncs);
        if let Some(delay) = self.programs[id].running.as_ref().and_then(|started| started.sync_delay.as_ref()) {
            delayed += delay.take_count();
            delay.set(extra);
            let event = if extra.is_zero() { "syncs released".into() } else { format!("syncs delayed by {extra:?}") };
            self.log_event(id, &event);
        }
        delayed
    }

    pub(super) fn blind_spot(&self, id: usize) -> Option<BlindSpot> {
        self.tree(id)?.processes().find_map(BlindSpot::of)
    }

    /// Returns the time for which each thread of a program has run or has waited for a core, by the thread's id.
    pub(super) fn runnable_ns(&self, id: usize) -> Vec<(u32, u64)> {
        let processes = self.tree(id).into_iter().flat_map(ProcessTree::processes);
        let threads = processes.flat_map(|process| fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten());
        let read = |thread: fs::DirEntry| {
            let schedstat = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            let times = schedstat.split_ascii_whitespace().take(2).filter_map(|ns| ns.parse::<u64>().ok());
            Some((thread.file_name().to_str()?.parse().ok()?, times.sum()))
        };
        threads.flatten().filter_map(read).collect()
    }

    pub(super) fn set_paused(&self, id: usize, is_paused: bool) {
        let Some(tree) = self.tree(id) else { return };
        if is_paused {
            tree.pause();
        } else {
            tree.resume();
        }
        self.log_event(id, if is_paused { "paused" } else { "resumed" });
    }

    /// Fails if a program has ended unasked: with [`ErrorKind::AddrInUse`] if it could not listen, and with
    /// [`ErrorKind::Unsupported`] if the filter on its syncs may be the cause. It does not wait.
    pub(super) fn check(&mut self) -> io::Result<()> {
        for id in 0..self.programs.len() {
            if self.programs[id].stop.is_some() {
                continue;
            }
            let has_filter = self.programs[id].running.as_ref().is_some_and(|started| started.sync_delay.is_some());
            let Some(status) = self.take_exit_status(id)? else { continue };
            self.failed = Some(id);
            let words = last_words::of(&self.log(id));
            let (kind, remedy) = if status.success() {
                (
                    ErrorKind::Other,
                    "; it must stay in the foreground, and not daemonize; `first` and `join` must end with the server",
                )
            } else if words.to_lowercase().contains("address already in use") {
                let remedy =
                    "; it must listen only on the ports that the run gives it, and set SO_REUSEADDR to be restarted";
                (ErrorKind::AddrInUse, remedy)
            } else if ["no new privileges", "newuidmap"].iter().any(|sign| words.contains(sign)) {
                (ErrorKind::Unsupported, "; without root, a member whose syncs are delayed cannot gain privileges")
            } else {
                (if has_filter { ErrorKind::Unsupported } else { ErrorKind::Other }, "")
            };
            return Err(io::Error::new(kind, format!("{} {}{words}{remedy}", self.programs[id].name, ending(status))));
        }
        Ok(())
    }

    pub(super) fn has_running_thread(&self, id: usize) -> bool {
        self.tree(id).is_some_and(ProcessTree::has_running_thread)
    }

    pub(super) fn usage(&self, id: usize) -> MemberUsage {
        let (mut ticks, mut peak_rss_bytes) = (0, 0);
        for process in self.tree(id).into_iter().flat_map(ProcessTree::processes) {
            ticks += fs::read_to_string(format!("/proc/{process}/stat")).map_or(0, |stat| cpu_ticks(&stat));
            peak_rss_bytes += host::peak_rss_bytes_of(process);
        }
        let past = self.programs[id].past;
        MemberUsage {
            cpu_ns: past.cpu_ns + ticks * (1_000_000_000 / rustix::param::clock_ticks_per_second()),
            peak_rss_bytes: past.peak_rss_bytes.max(peak_rss_bytes),
        }
    }

    /// Returns the end of the output of all incarnations of a program, without any password.
    pub(super) fn log(&self, id: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        if let Ok(mut log) = File::open(self.log_path(id)) {
            // This fails for a shorter file, which is then read from its start.
            if let Ok(cut @ 1..) = log.seek(SeekFrom::End(-MAX_LOG_BYTES.cast_signed())) {
                bytes = format!("{EVENT_PREFIX}the first {cut} bytes of this log are left out\n").into();
            }
            let _ = log.take(MAX_LOG_BYTES).read_to_end(&mut bytes);
        }
        if !self.secret.is_empty() {
            let places: Vec<usize> = memchr::memmem::find_iter(&bytes, &self.secret).collect();
            for start in places {
                bytes[start..start + self.secret.len()].fill(b'*');
            }
        }
        redacted(&bytes, bytes.len())
    }

    /// Waits until the engine is done with a killed container, which it may not even have started at the time of the kill.
    fn await_engine(&mut self, id: usize) {
        let Some(mut started) = self.programs[id].ending.take() else { return };
        let began = Instant::now();
        while matches!(started.child.try_wait(), Ok(None)) && began.elapsed() < ENGINE_PATIENCE {
            started.tree.kill();
            thread::sleep(Duration::from_millis(10));
        }
        let _ = started.child.kill();
        let _ = started.child.wait();
    }

    /// Adds a line to a program's output, so that its reader can compare the times of faults with the program's own.
    pub(super) fn log_event(&self, id: usize, event: &str) {
        let line = format!("{EVENT_PREFIX}{event} at {}\n", humantime::format_rfc3339_millis(SystemTime::now()));
        // The first event creates the file, in which a program may print a password.
        let log = File::options().create(true).append(true).mode(0o600).open(self.log_path(id));
        let _ = log.and_then(|mut log| log.write_all(line.as_bytes()));
    }

    fn log_path(&self, id: usize) -> PathBuf {
        self.folder(id).with_extension("log")
    }

    fn tree(&self, id: usize) -> Option<&ProcessTree> {
        self.programs[id].running.as_ref().map(|started| &started.tree)
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        (0..self.programs.len()).for_each(|id| self.kill(id));
        (0..self.programs.len()).for_each(|id| self.await_engine(id));
    }
}

/// Adds up `utime`, `stime`, `cutime` and `cstime` of a process's `stat` (proc(5)). Its name may have any character.
fn cpu_ticks(stat: &str) -> u64 {
    stat_fields(stat).skip(11).take(4).filter_map(|ticks| ticks.parse::<u64>().ok()).sum()
}

/// The most that is kept of a member's output. A log must fit into one message of a keeper.
const MAX_LOG_BYTES: u64 = 8 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_the_user_and_system_time_of_a_process_and_of_its_ended_children() {
        assert_eq!(cpu_ticks("7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 30 12 5 6 20 0 9"), 53);
    }
}
