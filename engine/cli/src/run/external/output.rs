//! Collects the standard output of a measured program, up to a limit.

use std::io::{self, Read as _};
use std::process::{Child, ChildStdout, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use quorumbench_analysis::compare::wait;
use quorumbench_config::text::files::MAX_OUTPUT;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

/// Waits for a program whose standard output is a pipe, and returns that output too. Beyond the limit the pipe is closed,
/// which also stops those children of the program that write to it.
pub(super) fn wait_with_output(mut child: Child, interrupted: &AtomicBool) -> io::Result<(ExitStatus, Vec<u8>)> {
    let pipe = child.stdout.take().expect("its output is piped");
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let reader = scope.spawn(|| read(pipe, &has_ended));
        let status = wait(&mut child, interrupted);
        has_ended.store(true, Ordering::Release);
        let output = reader.join().expect("reading does not panic")?;
        Ok((status?, output))
    })
}

/// Reads until the pipe is closed, or is empty after the program's end: a server that it left running may hold it open.
fn read(mut pipe: ChildStdout, has_ended: &AtomicBool) -> io::Result<Vec<u8>> {
    let mut piece = vec![0; 64 << 10];
    let mut output = Vec::new();
    loop {
        let is_last = has_ended.load(Ordering::Acquire);
        let patience = if is_last { Timespec::default() } else { PATIENCE };
        if retry_on_intr(|| poll(&mut [PollFd::new(&pipe, PollFlags::IN)], Some(&patience)))? > 0 {
            let read = pipe.read(&mut piece)?;
            if read == 0 {
                return Ok(output);
            }
            MAX_OUTPUT.check((output.len() + read) as u64)?;
            output.extend_from_slice(&piece[..read]);
        } else if is_last {
            // A closed pipe would end that server when it next writes.
            thread::spawn(move || io::copy(&mut pipe, &mut io::sink()));
            return Ok(output);
        }
    }
}

/// Longest wait for output before asking whether the program has ended.
const PATIENCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
