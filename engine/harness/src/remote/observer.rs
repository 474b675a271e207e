//! The use of a host's cores in the measured window.

use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use quorumbench_node::measure::Window;
use quorumbench_protocols::Nanos;

use super::clock::now;
use crate::host::{self, CoreTimes, CoreUse, Root};
use crate::threading::spawn_named;

/// A thread that reads the times of the cores when the window opens, and when it closes.
#[derive(Debug)]
pub(super) struct Observer {
    earlier_end: Sender<Nanos>,
    thread: JoinHandle<Option<CoreUse>>,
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

    /// Waits for the end of the window, and returns the use of the cores; `None` if the host does not tell.
    pub(super) fn finish(self) -> Option<CoreUse> {
        self.thread.join().ok()?
    }
}

fn observe(window: Window, earlier_end: &Receiver<Nanos>) -> Option<CoreUse> {
    let cores = host::core_ids();
    thread::sleep(time_until(window.from));
    let before = CoreTimes::read(&Root::default(), &cores);
    if let Ok(until) = earlier_end.recv_timeout(time_until(window.until)) {
        thread::sleep(time_until(until));
    }
    CoreTimes::read(&Root::default(), &cores).used_since(&before)
}

fn time_until(at: Nanos) -> Duration {
    Duration::from_nanos(at.saturating_since(now()))
}
