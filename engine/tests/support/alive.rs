//! The state of processes, as the kernel reports it.

use std::fs;
use std::path::Path;

pub use quorumbench_testing::wait_until;
use rustix::process::Pid;

/// Returns the names and ids of a process's living children, except `ip` and `tc`, which only run briefly to set up devices.
pub fn children(parent: Pid) -> Vec<(String, Pid)> {
    let child = |status: String| {
        let process = field(&status, "Pid");
        if field(&status, "State").starts_with('Z') {
            wait_until("its parent waits for a child", || !Path::new("/proc").join(process).exists());
            return None;
        }
        Some((field(&status, "Name").to_owned(), pid(process)))
    };
    of_children(parent).filter(|status| !["ip", "tc"].contains(&field(status, "Name"))).filter_map(child).collect()
}

/// Returns the children that SIGSTOP has stopped.
pub fn stopped_children(parent: Pid) -> Vec<Pid> {
    let stopped = of_children(parent).filter(|status| field(status, "State").starts_with('T'));
    stopped.map(|status| pid(field(&status, "Pid"))).collect()
}

/// Returns the `status` file of each child.
fn of_children(parent: Pid) -> impl Iterator<Item = String> {
    let parent = parent.as_raw_nonzero().to_string();
    let entries = fs::read_dir("/proc").expect("Linux has one").flatten();
    let statuses = entries.map(|entry| fs::read_to_string(entry.path().join("status")).unwrap_or_default());
    statuses.filter(move |status| field(status, "PPid") == parent)
}

fn field<'a>(status: &'a str, name: &str) -> &'a str {
    let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    line.unwrap_or_default().trim()
}

fn pid(text: &str) -> Pid {
    Pid::from_raw(text.parse().expect("a number")).expect("no process is 0")
}

/// Returns whether a process exists and has not ended.
pub fn is_alive(process: Pid) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", process.as_raw_nonzero())).unwrap_or_default();
    status.lines().any(|line| line.starts_with("State:") && !line.contains(['Z', 'X']))
}
