//! Folder of a run, readable at any moment, even after a crash.

use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, IsTerminal as _, Read as _, Seek, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use quorumbench_config::spec::SpecError;
use quorumbench_config::text::files::MAX_RECORD;
use quorumbench_config::text::terminal::harmless;
use quorumbench_node::measure::{INTERVAL_NS, Recording};
use rustix::io::Errno;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::stored::{ReadError, manifest_as_stored, read_lines, read_manifest};
use super::{Percentiles, PointRecord, encode};

/// Folder of a run: `manifest.json`, `points.jsonl`, `intervals.csv`, `latency.hlog`.
///
/// A point is appended completely or not at all, and the manifest is replaced atomically. After a [`StoreError`], all
/// files are as they were before the call.
#[derive(Debug)]
pub struct RunDir {
    path: PathBuf,
    started: SystemTime,
    /// Moment at which this process opened the folder, on a monotonic clock: the wall clock may be set back during a run.
    opened: Instant,
    /// Time since the run's start when this process opened the folder.
    before: Duration,
    manifest: Json,
    points: Appended,
    intervals: Appended,
    latency: Appended,
    /// The last line that could not be appended.
    unstored: Option<Json>,
}

const POINTS: &str = "points.jsonl";
const INTERVALS: &str = "intervals.csv";
const LATENCY: &str = "latency.hlog";
/// The head of [`INTERVALS`].
const COLUMNS: &[u8] = b"point,repetition,label,second,completed,count,mean_ns,p50_ns,p99_ns,p99_9_ns,max_ns\n";

/// Final state of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// All points were measured.
    Complete,
    /// The user stopped the run.
    Interrupted,
    /// A point could not be measured.
    Failed,
}

impl Ending {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::Interrupted => "interrupted",
            Self::Failed => "failed",
        }
    }
}

/// Error while writing a file of a run.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {path}: {source}{}", remedy(source))]
pub struct StoreError {
    /// Path of the file.
    pub path: PathBuf,
    /// Cause.
    pub source: io::Error,
}

fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull => "; any earlier points are stored. Free some space, or use --out DIR",
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => "; choose another place with --out DIR",
        io::ErrorKind::NotFound => "; was the run's folder removed?",
        _ => "",
    }
}

impl RunDir {
    /// Creates `out/<UTC time>-<name>` and writes `manifest`, which is an object, with the run's state added.
    pub fn create(out: &Path, name: &str, started: SystemTime, manifest: Json) -> Result<Self, StoreError> {
        let path = stamped_folder(out, name, started)?;
        let mut dir = Self {
            points: Appended::create(path.join(POINTS))?,
            intervals: Appended::create(path.join(INTERVALS))?,
            latency: Appended::create(path.join(LATENCY))?,
            path,
            started,
            opened: Instant::now(),
            before: Duration::ZERO,
            manifest,
            unstored: None,
        };
        // Without file locks, other processes cannot be kept out; the run continues all the same.
        let _ = dir.points.file.try_lock();
        dir.write_manifest("running", 0)?;
        dir.write_heads()?;
        Ok(dir)
    }

    /// Reopens the folder of an unfinished run to resume it, and returns the lines of its finished points. Lines of a
    /// point that was being stored when the run ended are removed.
    pub fn reopen(path: &Path) -> Result<(Self, Vec<Json>), ResumeError> {
        let mut points = Appended::reopen(path.join(POINTS))?;
        if let Err(TryLockError::WouldBlock) = points.file.try_lock() {
            return Err(ResumeError::Busy(path.to_owned()));
        }
        let stored = read_lines(&points.path, &read_manifest(path)?)?;
        let mut intervals = Appended::reopen(path.join(INTERVALS))?;
        let mut latency = Appended::reopen(path.join(LATENCY))?;
        let (intervals_len, rows) = finished_intervals(&intervals, stored.lines.len())?;
        let (latency_len, last_end) = finished_histograms(&latency, rows)?;
        intervals.check_head(COLUMNS)?;
        latency.check_head(b"#[Histogram log format version ")?;
        // This manifest is written back, so no migration may have changed it.
        let mut manifest = manifest_as_stored(path)?;
        points.cut_back(stored.len);
        intervals.cut_back(intervals_len);
        latency.cut_back(latency_len);
        let started = manifest["started"].as_str().and_then(|started| humantime::parse_rfc3339(started).ok());
        for outdated in ["error", "failed"] {
            manifest.as_object_mut().map(|manifest| manifest.remove(outdated));
        }
        let started = started.unwrap_or_else(SystemTime::now);
        let before = started.elapsed().unwrap_or_default().max(last_end);
        let (path, opened) = (path.to_owned(), Instant::now());
        let mut dir = Self { path, started, opened, before, manifest, points, intervals, latency, unstored: None };
        if stored.lacks_line_feed {
            dir.points.append(b"\n")?;
        }
        dir.write_heads()?;
        Ok((dir, stored.lines))
    }

    /// Writes the heads of `intervals.csv` and `latency.hlog` if they are empty.
    fn write_heads(&mut self) -> Result<(), StoreError> {
        if self.intervals.len == 0 {
            self.intervals.append(COLUMNS)?;
        }
        if self.latency.len == 0 {
            self.latency.append(&encode::log_head(self.started))?;
        }
        Ok(())
    }

    /// Returns the path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub const fn manifest(&self) -> &Json {
        &self.manifest
    }

    /// Adds a key to the manifest, written with its next update.
    pub fn note(&mut self, key: &str, value: Json) {
        self.manifest[key] = value;
    }

    /// Appends the line of a point with commands, and its intervals and histograms.
    pub(crate) fn append_point(
        &mut self,
        index: usize,
        result: &PointRecord,
        label: &str,
        recording: &Recording,
        ended: SystemTime,
    ) -> Result<(), StoreError> {
        let began = self.since_start(ended).saturating_sub(Duration::from_nanos(result.window_ns));
        let (mut csv, mut hlog) = (String::new(), Vec::new());
        for (second, interval) in recording.intervals.iter().enumerate() {
            let times = interval.response.unpack();
            let Percentiles { mean, p50, p99, p99_9, max, count, .. } = Percentiles::from(&times);
            let _ = write!(csv, "{index},{},{label},{second},{},{count}", result.repetition, interval.completed);
            let _ =
                if count > 0 { writeln!(csv, ",{mean:.0},{p50},{p99},{p99_9},{max}") } else { writeln!(csv, ",,,,,") };
            let length = Duration::from_nanos(INTERVAL_NS.min(result.window_ns - second as u64 * INTERVAL_NS));
            let from = began + Duration::from_nanos(second as u64 * INTERVAL_NS);
            let tag = if label.is_empty() { "response".to_owned() } else { format!("{label}/response") };
            hlog.extend(encode::log_line(&times, from, length, &tag));
        }
        let (intervals, latency) = (self.intervals.len, self.latency.len);
        let appended = self.intervals.append(csv.as_bytes());
        let appended =
            appended.and_then(|()| self.latency.append(&hlog)).and_then(|()| self.points.append_line(result));
        if appended.is_err() {
            self.intervals.cut_back(intervals);
            self.latency.cut_back(latency);
            self.unstored = Some(json!(result));
        }
        appended
    }

    /// Returns the time from the start of the run to `moment`, which must be recent.
    fn since_start(&self, moment: SystemTime) -> Duration {
        (self.before + self.opened.elapsed()).saturating_sub(moment.elapsed().unwrap_or_default())
    }

    /// Appends the line of a point without intervals or response times.
    pub(crate) fn append_line(&mut self, line: &impl Serialize) -> Result<(), StoreError> {
        self.points.append_line(line).inspect_err(|_| self.unstored = Some(json!(line)))
    }

    /// Takes the last line that could not be appended, so that it can still be printed.
    pub const fn take_unstored(&mut self) -> Option<Json> {
        self.unstored.take()
    }

    /// Records the number of finished points in the manifest. If this fails, the points that were appended stay valid.
    pub fn progress(&mut self, points: usize) -> Result<(), StoreError> {
        self.write_manifest("running", points)
    }

    /// Records in the manifest how the run ended, and `why` if it is not complete.
    pub fn finish(&mut self, ending: Ending, why: Option<String>, points: usize) -> Result<(), StoreError> {
        if let Some(why) = why {
            self.manifest["error"] = json!(why);
        }
        self.write_manifest(ending.name(), points)
    }

    fn write_manifest(&mut self, state: &str, finished: usize) -> Result<(), StoreError> {
        write_manifest(&self.path, &mut self.manifest, state, finished)
            .map_err(|source| StoreError { path: self.path.join("manifest.json"), source })
    }
}

/// Replaces the manifest in the folder of a run, after setting its state and its number of finished points.
pub fn write_manifest(run: &Path, manifest: &mut Json, state: &str, finished: usize) -> io::Result<()> {
    manifest["state"] = state.into();
    manifest["finished_points"] = finished.into();
    replace_record(&run.join("manifest.json"), manifest)
}

/// Replaces a file of JSON, unless it would be too long to be read again.
pub fn replace_record(path: &Path, document: &Json) -> io::Result<()> {
    let text = format!("{document:#}\n").into_bytes();
    MAX_RECORD.admit(&text).and_then(|()| replace(path, &text))
}

/// Reason why a run cannot be resumed.
#[derive(Debug, thiserror::Error)]
pub enum ResumeError {
    /// The folder has no run, or a file of it is damaged.
    #[error("{0}")]
    Read(#[from] ReadError),
    /// This version does not accept the run's config.
    #[error("{0}")]
    Spec(#[from] SpecError),
    /// The folder has an interleaved run of two builds.
    #[error("{0}: this is an interleaved run of two builds, which cannot be resumed: run --interleave again")]
    Interleaved(PathBuf),
    /// Another process is measuring in this folder.
    #[error("{0}: another `quorumbench run` is measuring there; wait until it ends, or interrupt it")]
    Busy(PathBuf),
    /// A file of the run could not be written.
    #[error("{0}")]
    Store(#[from] StoreError),
}

/// Returns the length in bytes of the head and the first `points` points of `intervals.csv`, and the number of their
/// intervals.
fn finished_intervals(file: &Appended, points: usize) -> Result<(u64, usize), ReadError> {
    let point = |line: &[u8]| std::str::from_utf8(line.split(|&byte| byte == b',').next()?).ok()?.parse::<usize>().ok();
    let mut lines = file.whole_lines();
    let Some(head) = lines.next() else { return Ok((0, 0)) };
    let mut len = head?.len() as u64;
    let mut rows = 0;
    for line in lines {
        let line = line?;
        if point(&line).is_none_or(|point| point >= points) {
            break;
        }
        len += line.len() as u64;
        rows += 1;
    }
    Ok((len, rows))
}

/// Returns the length in bytes of the head and the first `intervals` intervals of `latency.hlog`, and the end of the last
/// one; zeros without any.
fn finished_histograms(file: &Appended, mut intervals: usize) -> Result<(u64, Duration), ReadError> {
    let mut finished = (0, Duration::ZERO);
    let mut len = 0;
    for line in file.whole_lines() {
        let line = line?;
        len += line.len() as u64;
        if intervals > 0 && line.starts_with(b"Tag=") {
            intervals -= 1;
            finished = (len, end_of(&line));
        }
    }
    Ok(finished)
}

/// Returns the end of an interval of `latency.hlog`, from the start of the run.
fn end_of(line: &[u8]) -> Duration {
    let line = String::from_utf8_lossy(line);
    let seconds: f64 = line.split(',').skip(1).take(2).filter_map(|field| field.parse::<f64>().ok()).sum();
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

/// Append-only file to which each piece is added completely or not at all.
#[derive(Debug)]
struct Appended {
    path: PathBuf,
    file: File,
    len: u64,
}

impl Appended {
    fn create(path: PathBuf) -> Result<Self, StoreError> {
        match OpenOptions::new().write(true).create_new(true).open(&path) {
            Ok(file) => Ok(Self { path, file, len: 0 }),
            Err(source) => Err(StoreError { path, source }),
        }
    }

    /// Opens an existing file, which must be [cut back](Self::cut_back) before anything is appended.
    fn reopen(path: PathBuf) -> Result<Self, ReadError> {
        match OpenOptions::new().read(true).write(true).open(&path) {
            Ok(file) => Ok(Self { path, file, len: 0 }),
            Err(source) => Err(ReadError::File { path, source }),
        }
    }

    /// Fails if a reopened file begins otherwise than a run begins it, as after a spreadsheet has saved it. A crash may have cut it
    /// short.
    fn check_head(&self, head: &[u8]) -> Result<(), ReadError> {
        let mut found = vec![0; head.len()];
        let len =
            self.file.read_at(&mut found, 0).map_err(|source| ReadError::File { path: self.path.clone(), source })?;
        if head.starts_with(&found[..len]) {
            return Ok(());
        }
        let why =
            "the run has not written this, and resuming would overwrite it; move it away, and leave an empty file";
        Err(ReadError::Content { path: self.path.clone(), line: 1, why: why.into() })
    }

    /// Reads the lines of a reopened file that end with a line feed.
    fn whole_lines(&self) -> impl Iterator<Item = Result<Vec<u8>, ReadError>> {
        let lines =
            MAX_RECORD.lines(&self.file).filter(|line| line.as_ref().map_or(true, |line| line.ends_with(b"\n")));
        lines.map(|line| line.map_err(|source| ReadError::File { path: self.path.clone(), source }))
    }

    /// Appends a result as a line of JSON, unless it is too long to be read again.
    fn append_line(&mut self, result: &impl Serialize) -> Result<(), StoreError> {
        let mut line = serde_json::to_vec(result).expect("a result has no keys but strings");
        line.push(b'\n');
        MAX_RECORD.admit(&line).map_err(|source| StoreError { path: self.path.clone(), source })?;
        self.append(&line)
    }

    /// Appends `piece`, or leaves the file as it was.
    fn append(&mut self, piece: &[u8]) -> Result<(), StoreError> {
        let written = self.file.write_all(piece).and_then(|()| self.file.sync_data());
        if let Err(source) = written.and_then(|()| self.is_there()) {
            // A full disk may have taken part of the piece.
            self.cut_back(self.len);
            return Err(StoreError { path: self.path.clone(), source });
        }
        self.len += piece.len() as u64;
        Ok(())
    }

    /// Fails if the file was deleted: nobody could read what is written to it.
    fn is_there(&self) -> io::Result<()> {
        if self.file.metadata()?.nlink() == 0 { Err(Errno::NOENT.into()) } else { Ok(()) }
    }

    /// Truncates the file to `len` bytes. Errors are ignored: truncating needs no space, and there is no remedy.
    fn cut_back(&mut self, len: u64) {
        let _ = self.file.set_len(len);
        let _ = self.file.seek(io::SeekFrom::Start(len));
        self.len = len;
    }
}

/// Fails unless writing to `path` destroys nothing of the user's. A file there, or behind a link, must be empty or have a content
/// that `is_own` accepts, and must not hold the measurements of a run.
pub fn check_replaceable(path: &Path, is_own: &dyn Fn(&[u8]) -> bool) -> io::Result<()> {
    if !path.is_file() {
        return Ok(());
    }
    let refused = |why: &str| Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
    let target = behind(path);
    if [POINTS, INTERVALS, LATENCY].iter().any(|name| target.ends_with(name))
        && target.with_file_name("manifest.json").exists()
    {
        return refused("it holds the measurements of a run");
    }
    let mut content = Vec::new();
    File::open(path)?.take(MAX_RECORD.bytes()).read_to_end(&mut content)?;
    if content.is_empty() || is_own(&content) { Ok(()) } else { refused(NOT_OWN) }
}

const NOT_OWN: &str = "it exists, and is no earlier output of this command, so it is not replaced";

/// Replaces the file at `path`, or the target of a link, by `text` atomically. Pipes and devices are written into instead.
pub fn replace(path: &Path, text: &[u8]) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(there) if !there.is_file() => return write_into(path, text),
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let path = &behind(path);
    let (aside, mut file) = beside(path)?;
    let written = file.write_all(text).and_then(|()| file.sync_data());
    if let Err(error) = written.and_then(|()| fs::rename(&aside, path)) {
        let _ = fs::remove_file(&aside);
        return Err(error);
    }
    Ok(())
}

fn write_into(path: &Path, text: &[u8]) -> io::Result<()> {
    let mut device = OpenOptions::new().write(true).open(path)?;
    if device.is_terminal() {
        device.write_all(harmless(&String::from_utf8_lossy(text)).as_bytes())
    } else {
        device.write_all(text)
    }
}

/// Creates a temporary file next to `path`, with a name that no other writer uses.
fn beside(path: &Path) -> io::Result<(PathBuf, File)> {
    static WRITTEN: AtomicU64 = AtomicU64::new(0);
    loop {
        let number = WRITTEN.fetch_add(1, Ordering::Relaxed);
        let aside = path.with_file_name(format!(".quorumbench-{}-{number}.new", std::process::id()));
        match OpenOptions::new().write(true).create_new(true).open(&aside) {
            // The file belongs to a process that was killed, or that runs in another container with the same folder.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            opened => return opened.map(|file| (aside, file)),
        }
    }
}

/// Follows links to the final path, which need not exist. Circular links cannot occur here: reading their metadata
/// fails before.
fn behind(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    while let Ok(target) = fs::read_link(&path) {
        path.pop();
        path.push(target);
    }
    path
}

/// Creates the folder `out/<UTC time>-<name>`, with `-2` and so on if it exists: two runs may start in the same second.
pub fn stamped_folder(out: &Path, name: &str, started: SystemTime) -> Result<PathBuf, StoreError> {
    let stamp = humantime::format_rfc3339_seconds(started).to_string();
    let name = format!("{}-{name}", stamp.replace(['-', ':'], ""));
    fs::create_dir_all(out).map_err(|source| StoreError { path: out.to_owned(), source })?;
    let mut path = out.join(&name);
    for number in 2.. {
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => path = out.join(format!("{name}-{number}")),
            Err(source) => return Err(StoreError { path, source }),
            Ok(()) => break,
        }
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_goes_in_whole_or_not_at_all() {
        // `/dev/full` fails every write with "no space left".
        let path = PathBuf::from("/dev/full");
        let file = OpenOptions::new().write(true).open(&path).expect("Linux has one");
        let mut full = Appended { path, file, len: 0 };
        let error = full.append(b"a line\n").expect_err("there is no space");
        assert_eq!(error.source.kind(), io::ErrorKind::StorageFull);
        assert!(error.to_string().contains("--out"));
        assert_eq!(full.len, 0);
    }

    #[test]
    fn times_go_on_when_the_clock_is_set_back() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let an_hour_ahead = SystemTime::now() + Duration::from_secs(3600);
        let dir = RunDir::create(folder.path(), "x", an_hour_ahead, json!({})).expect("a run's folder");
        let first = dir.since_start(SystemTime::now());
        std::thread::sleep(Duration::from_millis(2));
        assert!(dir.since_start(SystemTime::now()) > first);
        let last_end = |text: &str| {
            let path = folder.path().join("latency.hlog");
            fs::write(&path, text).expect("written");
            finished_histograms(&Appended::reopen(path).expect("a file"), 2).expect("readable").1
        };
        assert_eq!(
            last_end("#[StartTime: 1\nTag=a,0.000,1.000,5.0,x\nTag=a,1.000,0.500,5.0,x\n"),
            Duration::from_millis(1500)
        );
        assert_eq!(last_end(""), Duration::ZERO);
    }

    #[test]
    fn a_line_that_could_not_be_read_is_not_stored() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut points = Appended::create(folder.path().join("points.jsonl")).expect("a file");
        let error = points.append_line(&"x".repeat(64 << 20)).expect_err("it is too long");
        assert!(error.to_string().contains("64 MiB") && points.len == 0, "{error}");
    }

    #[test]
    fn only_files_are_replaced() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let [file, link, ahead, pipe] = ["file", "link", "ahead", "pipe"].map(|name| folder.path().join(name));
        let text = |path: &Path| fs::read_to_string(path).expect("text");
        fs::write(&file, "before").expect("written");
        std::os::unix::fs::symlink("file", &link).expect("a link");
        std::os::unix::fs::symlink(folder.path().join("not yet"), &ahead).expect("a link");
        for (link, file) in [(&link, &file), (&ahead, &folder.path().join("not yet"))] {
            replace(link, b"after").expect("written");
            assert!(link.is_symlink() && !file.is_symlink() && text(file) == "after", "{}", link.display());
        }
        rustix::fs::mknodat(rustix::fs::CWD, &pipe, rustix::fs::FileType::Fifo, 0o600.into(), 0).expect("a pipe");
        let reader = std::thread::spawn({
            let pipe = pipe.clone();
            move || fs::read_to_string(pipe)
        });
        replace(&pipe, b"through").expect("written");
        let there = fs::symlink_metadata(&pipe).expect("it is there still");
        assert!(std::os::unix::fs::FileTypeExt::is_fifo(&there.file_type()));
        assert_eq!(reader.join().expect("it ends").expect("text"), "through");
    }
}
