//! Folder for a run's logs on a host, removed with the agent that made it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::fs::{FlockOperation, flock};

/// A locked folder. Dropping it removes it.
#[derive(Debug)]
pub(super) struct Logs {
    path: PathBuf,
    /// Locked while the agent lives, so that later agents leave the folder alone.
    _lock: File,
}

/// Beginning of the folders' names.
const NAME: &str = "quorumbench-logs-";
const LOCK: &str = "lock";

impl Logs {
    /// Creates a folder within this one, and removes those whose agents were killed.
    pub(super) fn create(within: &Path) -> io::Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", within.display()));
        fs::create_dir_all(within).map_err(failed)?;
        remove_abandoned(within);
        let name = format!("{NAME}{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = within.join(name);
        fs::create_dir(&path).map_err(failed)?;
        let lock = File::create(path.join(LOCK)).map_err(failed)?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive)?;
        Ok(Self { path, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Logs {
    /// Ignores files that cannot be removed: the next agent tries again.
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Removes the folders of agents that are gone. Those of other users cannot be opened, and stay.
fn remove_abandoned(within: &Path) {
    let Ok(entries) = fs::read_dir(within) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        let is_ours = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(NAME));
        let lock = is_ours.then(|| File::options().write(true).open(path.join(LOCK)).ok()).flatten();
        if lock.is_some_and(|lock| flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok()) {
            let _ = fs::remove_dir_all(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_killed_agents_folder_goes_with_the_next() {
        let within = tempfile::tempdir().expect("a folder");
        let abandoned = within.path().join(format!("{NAME}1-0"));
        fs::create_dir(&abandoned).expect("a folder");
        fs::write(abandoned.join(LOCK), "").expect("written");
        let other = within.path().join("other");
        fs::create_dir(&other).expect("a folder");
        let first = Logs::create(within.path()).expect("a folder");
        let second = Logs::create(within.path()).expect("a folder");
        assert!(!abandoned.exists() && other.exists());
        assert!(first.path().exists() && second.path().exists(), "they live");
        drop((first, second));
        assert_eq!(fs::read_dir(within.path()).expect("a folder").count(), 1);
    }
}
