//! Folder for a run's logs on a host, removed with the agent that made it.
//!
//! Hosts may share the storage, and its locks may hold only on the host that takes them. So a folder's name says where it was
//! made, and an agent removes only those of its own host.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{FlockOperation, flock};
use rustix::time::{ClockId, clock_gettime};

use crate::host::{self, Root, at_home};
use crate::process::foreign;

/// A locked folder. Dropping it removes it, and the folders above it that were made only for logs.
#[derive(Debug)]
pub(super) struct Logs {
    path: PathBuf,
    /// Locked while the agent lives, so that later agents leave the folder alone.
    lock: Option<File>,
}

impl Logs {
    /// Creates a folder within this one, and removes those whose agents were killed.
    pub(super) fn create(within: &Path) -> io::Result<Self> {
        let within = at_home(within);
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", within.display()));
        let owner = Owner::this();
        owner.remove_abandoned(&within);
        let mut logs = Self { path: within.join(format!("{}{}", owner.since_boot, host::random_name())), lock: None };
        // Another host may remove the empty folder above at this moment.
        let mut tries = (0..MAX_TRIES).map(|_| create_marked(&within).and_then(|()| fs::create_dir(&logs.path)));
        let created = tries.find(|created| !matches!(created, Err(error) if error.kind() == io::ErrorKind::NotFound));
        created.unwrap_or_else(|| Err(io::ErrorKind::NotFound.into())).map_err(failed)?;
        // The file gets its name once it is locked, or another agent could take the folder for abandoned.
        let unnamed = logs.path.join("new");
        flock(logs.lock.insert(File::create(&unnamed).map_err(failed)?), FlockOperation::NonBlockingLockExclusive)?;
        fs::rename(unnamed, logs.path.join(LOCK)).map_err(failed)?;
        Ok(logs)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Logs {
    /// Ignores files that cannot be removed: the next agent tries again.
    fn drop(&mut self) {
        // NFS keeps a file that is still open, and so its folder.
        self.lock = None;
        remove(&self.path);
        for folder in self.path.ancestors().skip(1).filter(|folder| folder.exists()) {
            let is_unused = fs::read_dir(folder).is_ok_and(|mut entries| entries.nth(1).is_none());
            if !is_unused || fs::remove_file(folder.join(MARKER)).is_err() {
                return;
            }
            if fs::remove_dir(folder).is_err() {
                let _ = File::create(folder.join(MARKER));
                return;
            }
        }
    }
}

/// Removes a folder for logs. Each folder in it may be that of a system's member, and goes as its sweeper would remove it.
fn remove(logs: &Path) {
    let entries = fs::read_dir(logs).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.filter(|path| path.is_dir()).for_each(|folder| foreign::remove(&folder));
    let _ = fs::remove_dir_all(logs);
}

/// Creates a folder and those above it, as far as they are missing, each with a [`MARKER`].
fn create_marked(folder: &Path) -> io::Result<()> {
    let missing: Vec<_> =
        folder.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    for folder in missing.into_iter().rev() {
        match fs::create_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => drop(created.and_then(|()| File::create(folder.join(MARKER)))?),
        }
    }
    Ok(())
}

/// A host, as the names of its folders begin.
struct Owner {
    /// Beginning with the host's name, which clones of one image may share.
    ever: String,
    /// Beginning with its name and its boot id.
    since_boot: String,
    booted: SystemTime,
}

impl Owner {
    fn this() -> Self {
        let name = rustix::system::uname().nodename().to_string_lossy().replace(['/', '+'], "-");
        let boot = Root::default().word("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        let up = Duration::from_secs(clock_gettime(ClockId::Boottime).tv_sec.unsigned_abs() + 1);
        let ever = format!("{NAME}{name}+");
        Self { since_boot: format!("{ever}{boot}+"), ever, booted: SystemTime::now() - up }
    }

    /// Removes this host's folders whose agents are gone. Those of other users cannot be opened, and stay.
    fn remove_abandoned(&self, within: &Path) {
        for entry in fs::read_dir(within).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let lock = name.starts_with(&self.ever).then(|| File::options().write(true).open(entry.path().join(LOCK)));
            let Some(Ok(lock)) = lock else { continue };
            let is_before_boot = lock.metadata().and_then(|lock| lock.modified()).is_ok_and(|made| made < self.booted);
            let is_ours = name.starts_with(&self.since_boot) || is_before_boot;
            if is_ours && flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok() {
                drop(lock);
                remove(&entry.path());
            }
        }
    }
}

/// Beginning of the folders' names.
const NAME: &str = "quorumbench-logs-";
const LOCK: &str = "lock";
/// File in a folder that was made only to hold logs. The last agent to leave removes such a folder.
const MARKER: &str = ".made-by-quorumbench";
const MAX_TRIES: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a folder whose lock is free, and was made at this time.
    fn unlocked(path: PathBuf, made: SystemTime) -> PathBuf {
        fs::create_dir(&path).expect("a folder");
        File::create(path.join(LOCK)).and_then(|lock| lock.set_modified(made)).expect("written");
        path
    }

    #[test]
    fn a_killed_agents_folder_goes_with_the_next() {
        let within = tempfile::tempdir().expect("a folder");
        let abandoned = unlocked(within.path().join(Owner::this().since_boot + "1"), SystemTime::now());
        let before_boot = unlocked(within.path().join(Owner::this().ever + "1+1"), SystemTime::UNIX_EPOCH);
        let other = within.path().join("other");
        fs::create_dir(&other).expect("a folder");
        let first = Logs::create(within.path()).expect("a folder");
        let second = Logs::create(within.path()).expect("a folder");
        assert!(!abandoned.exists() && !before_boot.exists() && other.exists());
        assert!(first.path().exists() && second.path().exists(), "they live");
        drop((first, second));
        assert_eq!(fs::read_dir(within.path()).expect("a folder").count(), 1);
    }

    #[test]
    fn another_hosts_folder_stays_though_its_lock_seems_free() {
        let within = tempfile::tempdir().expect("a folder");
        let of_other = unlocked(within.path().join(format!("{NAME}another host+1+1")), SystemTime::UNIX_EPOCH);
        let of_namesake = unlocked(within.path().join(Owner::this().ever + "1+1"), SystemTime::now());
        drop(Logs::create(within.path()).expect("a folder"));
        assert!(of_other.exists() && of_namesake.exists());
    }

    #[test]
    fn a_folder_that_was_missing_goes_with_its_last_user() {
        let there = tempfile::tempdir().expect("a folder");
        let within = there.path().join("a/b");
        let first = Logs::create(&within).expect("a folder");
        let second = Logs::create(&within).expect("a folder");
        drop(first);
        assert!(second.path().exists());
        drop(second);
        assert_eq!(fs::read_dir(there.path()).expect("it was there before").count(), 0);

        let logs = Logs::create(&within).expect("a folder");
        fs::write(there.path().join("a/notes"), "").expect("written");
        drop(logs);
        assert!(!within.exists() && there.path().join("a/notes").exists());
    }
}
