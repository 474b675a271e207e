//! Folders for temporary files. Each has a marker, by which a later process knows that it may remove what a crash has left.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::{fs, io};

/// Creates a folder with its marker, and the folders above it. One that exists stays as it is.
pub fn create(folder: &Path) -> io::Result<()> {
    folder.parent().map_or(Ok(()), fs::create_dir_all)?;
    match fs::create_dir(folder) {
        Ok(()) => fs::write(folder.join(MARKER), name_of(folder)),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}

/// Removes those folders in `parent` that [`create`] has made. Copies of them under other names, and links to them, stay.
pub fn remove_all_in(parent: &Path) {
    for folder in fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if !folder.is_symlink() && fs::read(folder.join(MARKER)).is_ok_and(|name| name == name_of(&folder)) {
            let _ = fs::remove_dir_all(folder);
        }
    }
}

fn name_of(folder: &Path) -> &[u8] {
    folder.file_name().unwrap_or_default().as_bytes()
}

/// File with the name of its folder.
const MARKER: &str = ".quorumbench-scratch";
