//! Finds and reads the runs in the folders that `compare`, `history` and `report` are given.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::console::CommandError;
use quorumbench_config::text::files::is_absent;
use quorumbench_harness::results::{SIDES, StoredRun, may_be_run, read_manifest};

use super::compare::INTERLEAVED;

/// Reads the runs that `paths` are or contain, sorted by start time. Copies of a run are skipped, and so are runs that cannot be
/// read; `notes` gets a line for these.
pub(super) fn read(paths: &[PathBuf], notes: &mut Vec<String>) -> Result<Vec<StoredRun>, CommandError> {
    let mut folders = Vec::new();
    for path in paths {
        let unreadable = |error| CommandError::failed(format!("cannot read {}: {error}; {REMEDY}", path.display()));
        let new = path.join(SIDES[1]);
        // The base of an interleaved run is no run of the history, also if a shell's pattern names each folder.
        if read_manifest(&new).is_ok_and(|manifest| manifest.get(INTERLEAVED).is_some()) {
            folders.push(new);
        } else {
            folders.extend(find(path, notes).map_err(unreadable)?);
        }
    }
    Ok(read_found(folders, notes))
}

pub(super) const REMEDY: &str = "name the folder that contains the runs";

/// Returns the folders of the runs at or below a path.
pub(super) fn find(path: &Path, notes: &mut Vec<String>) -> io::Result<Vec<PathBuf>> {
    if path.join("manifest.json").is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let mut paths = runs_below(path)?;
    if !paths.iter().any(|path| path.join("manifest.json").is_file()) {
        // Artifacts of several CI jobs have a folder each.
        for entry in fs::read_dir(path)? {
            let job = entry?.path();
            match runs_below(&job) {
                Ok(runs) => paths.extend(runs),
                Err(_) if !job.is_dir() || may_be_run(&job) => {}
                Err(error) => notes.push(format!("ignored: cannot read {}: {error}", job.display())),
            }
        }
    }
    Ok(paths)
}

pub(super) fn read_found(mut folders: Vec<PathBuf>, notes: &mut Vec<String>) -> Vec<StoredRun> {
    folders.shared_sort();
    let mut all = Vec::new();
    for path in folders {
        match StoredRun::read(&path) {
            Ok(run) if run.points.is_empty() => notes.push(format!("ignored: {} has no points", path.display())),
            Ok(run) => all.push(run),
            Err(error) => notes.push(format!("ignored: {error}")),
        }
    }
    // Folders of the same second end with a rising number.
    all.shared_sort_by_cached_key(|run| (run.started().to_owned(), run.path.as_os_str().len(), run.path.clone()));
    let mut runs: Vec<StoredRun> = Vec::new();
    let mut copies = 0;
    for run in all {
        let mut began_with_it = runs.iter().rev().take_while(|other| other.started() == run.started());
        if began_with_it.any(|other| other.is_copy_of(&run) && other.commit == run.commit) {
            copies += 1;
        } else {
            runs.push(run);
        }
    }
    if copies > 0 {
        notes.push(format!("ignored, as copies of other runs or links to them: {copies}"));
    }
    runs
}

/// Returns the folders of runs directly below a folder. An interleaved run is represented by its new build. Folders
/// that may not be looked into, and links that lead nowhere, count as runs.
fn runs_below(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut runs = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let new = path.join(SIDES[1]);
        runs.extend([path, new].into_iter().find(|place| may_be_run(place) || place.is_symlink() && is_absent(place)));
    }
    Ok(runs)
}

/// Returns a run that began after all of `runs` by its manifest or its folder's name, and so could not be read.
pub(super) fn unread_later(paths: &[PathBuf], runs: &[StoredRun]) -> Option<PathBuf> {
    let digits = |time: &str| -> String { time.split('Z').next().unwrap_or_default().replace(['-', ':'], "") };
    let newest = digits(runs.last()?.started());
    let is_later = |path: &PathBuf| {
        let stamp = || Some(digits(path.file_name()?.to_str()?.split_once("Z-")?.0));
        read_manifest(path).ok().and_then(|manifest| manifest["started"].as_str().map(digits)).or_else(stamp).as_ref()
            > Some(&newest)
    };
    paths.iter().flat_map(|path| find(path, &mut Vec::new())).flatten().find(is_later)
}

/// Returns true for a folder of several runs, other than the two of an interleaved run.
pub(super) fn holds_many(path: &Path) -> bool {
    let is_pair = SIDES.iter().all(|side| may_be_run(&path.join(side)));
    !may_be_run(path) && !is_pair && find(path, &mut Vec::new()).is_ok_and(|runs| runs.len() > 1)
}
