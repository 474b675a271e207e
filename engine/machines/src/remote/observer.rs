//! The use of a host's cores in the measured window.

use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use quorumbench_config::threading::spawn_named;
use quorumbench_node::measure::Window;
use quorumbench_protocols::Nanos;

use super::clock::now;
use crate::host::{self, CoreTimes, CoreUse, Root};

/// A thread that reads the times of the cores when the window opens, and when it closes.
#[derive(Debug)]
pub(super) struct Observer {
    earlier_end: Sender<Nanos>,
    thread: JoinHandle<Vec<(usize, CoreUse)>>,
}

impl Observer {
    pub(super) fn start(window: Window) -> io::Result<Self> {
        let (earlier_end, receiver) = mpsc::channel();
        let thread = spawn_named("cores", move || observe(window, &receiver))?;
        Ok(Self { earlier_end, thread })
    }

    /// Closes the window earlier than planned.
    pub(super) fn shorten(&self, window: Window) {
        let _ = self.earlier_end.send(window.until);
    }

    /// Waits for the end of the window, and returns the use of each CPU that the host tells of.
    pub(super) fn finish(self) -> Vec<(usize, CoreUse)> {
        self.thread.join().unwrap_or_default()
    }
}

fn observe(window: Window, earlier_end: &Receiver<Nanos>) -> Vec<(usize, CoreUse)> {
    let cores = host::core_ids();
    thread::sleep(time_until(window.from));
    let before = CoreTimes::read_each(&Root::default(), &cores);
    if let Ok(until) = earlier_end.recv_timeout(time_until(window.until)) {
        thread::sleep(time_until(until));
    }
    let after = CoreTimes::read_each(&Root::default(), &cores);
    let times = cores.into_iter().zip(after.iter().zip(&before));
    times.filter_map(|(cpu, (after, before))| Some((cpu, after.used_since(before)?))).collect()
}

fn time_until(at: Nanos) -> Duration {
    Duration::from_nanos(at.saturating_since(now()))
}
