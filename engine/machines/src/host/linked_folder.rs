//! Folders on another disk, which a link ties to a process's own folder, so that both are removed together.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::{at_home, random_name};

/// The name of the link in a process's folder.
pub const LINK: &str = "log-disk";

/// Creates a folder of its own in `disk`, and [`LINK`] to it in `folder`. Keeps both if they exist.
pub fn create(folder: &Path, disk: &Path) -> io::Result<()> {
    let link = folder.join(LINK);
    if link.is_symlink() {
        return Ok(());
    }
    let own = std::path::absolute(at_home(disk))?.join(format!("{PREFIX}{}", random_name()));
    // The link comes first, so that a kill leaves no folder without one.
    symlink(&own, link)?;
    fs::create_dir(own).map_err(|error| {
        let remedy = "name a folder that exists, and that you may write to";
        io::Error::new(error.kind(), format!("cannot put the log into {}: {error}; {remedy}", disk.display()))
    })
}

/// Returns the folders that were [created](create) for this folder, and for those directly in it.
pub fn all_of(folder: &Path) -> Vec<PathBuf> {
    let inner = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let targets = inner.chain([folder.to_owned()]).filter_map(|each| fs::read_link(each.join(LINK)).ok());
    targets.filter(|target| target.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))).collect()
}

const PREFIX: &str = "quorumbench-log-";
