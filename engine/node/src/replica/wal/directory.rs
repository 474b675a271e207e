//! The files in a log's directory: their names, and access to their contents.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorumbench_protocols::Lsn;

use super::error::WalError;

/// The file of marks.
pub(super) const MARK: &str = "mark";
/// A segment that is still being prepared.
pub(super) const UNFINISHED_SEGMENT: &str = "segment.tmp";

pub(super) fn segment_name(sequence: u64) -> String {
    format!("{sequence:020}.log")
}

pub(super) fn spare_name(number: usize) -> String {
    format!("{SPARE_PREFIX}{number}")
}

pub(super) fn snapshot_name(lsn: Lsn) -> String {
    format!("snapshot-{:020}", lsn.0)
}

pub(super) fn unfinished_snapshot_name(lsn: Lsn) -> String {
    snapshot_name(lsn) + UNFINISHED
}

const UNFINISHED: &str = ".tmp";
const SPARE_PREFIX: &str = "spare-";

/// A kind of file, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Mark,
    Segment(u64),
    Snapshot(Lsn),
    /// A file of zeros, which becomes a segment when one is needed.
    Spare,
    /// A file that a crash left unfinished.
    Unfinished,
    /// Not a file of the log.
    Other,
}

impl Entry {
    fn of(name: &str) -> Self {
        let number = |digits: &str| (digits.len() == 20).then(|| digits.parse().ok()).flatten();
        let segment = name.strip_suffix(".log").and_then(number).map(Self::Segment);
        let snapshot = || name.strip_prefix("snapshot-").and_then(number).map(|lsn| Self::Snapshot(Lsn(lsn)));
        match name {
            MARK => Self::Mark,
            UNFINISHED_SEGMENT => Self::Unfinished,
            _ if name.starts_with(SPARE_PREFIX) => Self::Spare,
            _ if name.starts_with("snapshot-") && name.ends_with(UNFINISHED) => Self::Unfinished,
            _ => segment.or_else(snapshot).unwrap_or(Self::Other),
        }
    }
}

/// Lists the directory, sorted by name.
pub(super) fn list(dir: &Path) -> Result<Vec<(PathBuf, Entry)>, WalError> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(dir).map_err(WalError::io(dir, "listing it"))? {
        let entry = entry.map_err(WalError::io(dir, "listing it"))?;
        let what = entry.file_name().to_str().map_or(Entry::Other, Entry::of);
        entries.push((entry.path(), what));
    }
    entries.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(entries)
}

/// The files of a log, with each large file as an `F`.
#[derive(Clone, Debug, Default)]
pub struct Image<F = Bytes> {
    /// The directory, for error messages.
    pub dir: PathBuf,
    /// The segments, by ascending number.
    pub segments: Vec<(u64, F)>,
    /// The file of marks.
    pub mark: Option<Bytes>,
    /// The snapshots, by ascending number of their record.
    pub snapshots: Vec<(Lsn, F)>,
}

impl Image {
    /// Reads all files into memory.
    ///
    /// # Errors
    /// If the system reports an error.
    pub fn read(dir: &Path) -> Result<Self, WalError> {
        Self::of(dir, |path| fs::read(path).map(Bytes::from))
    }
}

impl Image<OnDisk> {
    /// Lists the files. Large ones are read on demand, in pieces of `window` bytes.
    pub(super) fn open(dir: &Path, window: u64) -> Result<Self, WalError> {
        Self::of(dir, |path| Ok(OnDisk { path: path.to_owned(), len: fs::metadata(path)?.len(), window }))
    }
}

impl<F> Image<F> {
    fn of(dir: &Path, file: impl Fn(&Path) -> io::Result<F>) -> Result<Self, WalError> {
        let mut image = Self { dir: dir.to_owned(), segments: Vec::new(), mark: None, snapshots: Vec::new() };
        for (path, entry) in list(dir)? {
            let file = || file(&path).map_err(WalError::io(&path, "reading it"));
            match entry {
                Entry::Mark => {
                    image.mark = Some(fs::read(&path).map_err(WalError::io(&path, "reading it"))?.into());
                }
                Entry::Segment(sequence) => image.segments.push((sequence, file()?)),
                Entry::Snapshot(lsn) => image.snapshots.push((lsn, file()?)),
                Entry::Unfinished | Entry::Spare | Entry::Other => {}
            }
        }
        Ok(image)
    }

    pub(super) fn segment_path(&self, index: usize) -> PathBuf {
        self.dir.join(segment_name(self.segments[index].0))
    }
}

/// A file read in pieces.
pub(super) trait Pieces {
    /// The file's size in bytes.
    fn len(&self) -> u64;

    /// The least number of bytes to read at a time.
    fn window(&self) -> u64;

    /// Reads `len` bytes from `at`, or up to the end of the file.
    fn read(&self, at: u64, len: u64) -> io::Result<Bytes>;
}

impl Pieces for Bytes {
    fn len(&self) -> u64 {
        Self::len(self) as u64
    }

    fn window(&self) -> u64 {
        u64::MAX
    }

    fn read(&self, at: u64, len: u64) -> io::Result<Bytes> {
        let whole = Pieces::len(self);
        Ok(self.slice(at.min(whole) as usize..at.saturating_add(len).min(whole) as usize))
    }
}

/// A file opened anew for each piece: a log may have more files than a process may keep open.
#[derive(Clone, Debug)]
pub(super) struct OnDisk {
    path: PathBuf,
    len: u64,
    window: u64,
}

impl Pieces for OnDisk {
    fn len(&self) -> u64 {
        self.len
    }

    fn window(&self) -> u64 {
        self.window
    }

    fn read(&self, at: u64, len: u64) -> io::Result<Bytes> {
        let mut bytes = vec![0; len.min(self.len.saturating_sub(at)) as usize];
        File::open(&self.path)?.read_exact_at(&mut bytes, at)?;
        Ok(bytes.into())
    }
}

/// Creates the directory and its missing parents. With `sync`, each new entry is made durable in its parent.
pub(super) fn create(dir: &Path, sync: bool) -> Result<(), WalError> {
    let changed = parents_of_new(dir);
    fs::create_dir_all(dir).map_err(WalError::io(dir, "creating it"))?;
    if sync { changed.iter().try_for_each(|parent| self::sync(parent)) } else { Ok(()) }
}

/// Returns the parents in which creating `dir` adds an entry, the deepest first.
fn parents_of_new(dir: &Path) -> Vec<PathBuf> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let parent = |path: &Path| {
        path.parent().map(|parent| if parent.as_os_str().is_empty() { ".".into() } else { parent.into() })
    };
    dir.ancestors().take_while(is_missing).filter_map(parent).collect()
}

/// Syncs the directory, so that its entries are durable.
pub(super) fn sync(dir: &Path) -> Result<(), WalError> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(WalError::io(dir, "making its names durable"))
}

/// Opens a file to be overwritten in place, with `O_DIRECT` if `direct`.
pub fn open_to_write(path: &Path, direct: bool) -> Result<File, WalError> {
    let flags = if direct { rustix::fs::OFlags::DIRECT.bits().cast_signed() } else { 0 };
    let opened = OpenOptions::new().write(true).custom_flags(flags).open(path);
    opened.map_err(WalError::io(path, if direct { "opening it for O_DIRECT" } else { "opening it" }))
}

/// Removes a file, if it exists.
pub(super) fn remove(path: &Path) -> Result<(), WalError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(WalError::io(path, "removing it")(error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_new_directory_is_made_durable_in_the_one_above() {
        let folder = tempfile::tempdir().expect("a folder");
        let log = folder.path().join("logs/replica-0");
        assert_eq!(parents_of_new(&log), [folder.path().join("logs"), folder.path().to_owned()]);
        create(&log, true).expect("it can be made");
        assert_eq!(parents_of_new(&log), Vec::<PathBuf>::new());
        assert_eq!(parents_of_new(Path::new("no-such-folder")), [Path::new(".")]);
    }
}
