//! Keeps the output of members beside the results: after a failure, and on request after each point.

use std::cell::RefCell;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use quorumbench_harness::cluster::reports::system::MemberLog;

thread_local! {
    /// The folder of the run that this thread conducts.
    static RUN_FOLDER: RefCell<Option<PathBuf>> = const { RefCell::new(None) };
}

static IS_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Names the folder in which this thread keeps logs from now on.
pub fn keep_logs_in(folder: &Path) {
    RUN_FOLDER.set(Some(folder.to_owned()));
}

/// Keeps the logs of each point, and not only of those that fail.
pub fn keep_all_logs() {
    IS_REQUESTED.store(true, Ordering::Relaxed);
}

pub(super) fn is_requested() -> bool {
    IS_REQUESTED.load(Ordering::Relaxed)
}

/// Writes the logs of one cluster into a new folder, and returns its path from the folder of the run.
pub(crate) fn save(logs: &[MemberLog]) -> Option<PathBuf> {
    let run = RUN_FOLDER.with_borrow(Clone::clone).filter(|_| !logs.is_empty())?;
    fs::create_dir_all(run.join(FOLDER)).ok()?;
    let is_free = |folder: &PathBuf| {
        !fs::create_dir(run.join(folder)).is_err_and(|error| error.kind() == ErrorKind::AlreadyExists)
    };
    let folder = (1..u32::MAX).map(|number| Path::new(FOLDER).join(number.to_string())).find(is_free)?;
    logs.iter().try_for_each(|log| fs::write(run.join(&folder).join(&log.file), &log.bytes)).ok()?;
    Some(folder)
}

/// Returns the end of a message with the place of logs that are kept in a `folder` of the run.
pub(crate) fn hint(folder: Option<&Path>) -> String {
    let place = folder.and_then(|folder| RUN_FOLDER.with_borrow(|run| Some(run.as_ref()?.join(folder))));
    place.map(|place| format!("; the members' logs are in {}", place.display())).unwrap_or_default()
}

const FOLDER: &str = "member-logs";
