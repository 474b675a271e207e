//! The latest runs in a folder, which commands take if they are given none.

use std::fs;
use std::path::{Path, PathBuf};

use quorumbench_config::sorting::SharedSort;

use super::stored::{read_manifest, runs_in};

/// The folder in which runs are stored by default.
pub const RESULTS: &str = "results";

/// A run with at least one point, or two that took turns.
#[derive(Debug)]
pub struct LatestRun {
    pub path: PathBuf,
    pub name: String,
    pub is_pair: bool,
}

/// Returns the runs in `folder`, the latest first.
pub fn latest_runs(folder: &Path) -> impl Iterator<Item = LatestRun> {
    let mut stamped: Vec<_> =
        fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|entry| start(&entry)).collect();
    stamped.shared_sort();
    stamped.into_iter().rev().filter_map(|(.., path)| {
        let runs = runs_in(std::slice::from_ref(&path));
        let name = read_manifest(&runs[0]).ok()?["name"].as_str()?.to_owned();
        let has_points = fs::metadata(runs[0].join("points.jsonl")).is_ok_and(|file| file.len() > 0);
        has_points.then_some(LatestRun { path, name, is_pair: runs.len() > 1 })
    })
}

/// Returns the time stamp with which a run's folder begins, and for runs of the same second the time of its creation.
fn start(entry: &fs::DirEntry) -> Option<(String, Option<std::time::SystemTime>, PathBuf)> {
    let stamp = entry.file_name().to_str()?.split_once("Z-")?.0.to_owned();
    let created = entry.metadata().and_then(|folder| folder.created().or_else(|_| folder.modified())).ok();
    stamp.starts_with(|c: char| c.is_ascii_digit()).then(|| (stamp, created, entry.path()))
}
