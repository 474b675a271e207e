//! No link of the manual is broken, and no file names a page or a script that does not exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::support::repository::{root, tracked};

/// Returns the lines of a page outside its blocks of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("\n```").step_by(2).flat_map(str::lines)
}

/// Returns the anchors that GitHub gives to the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let kept = heading.trim_start_matches('#').trim().chars().filter(|&c| c.is_alphanumeric() || " -_".contains(c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    prose(page).filter(|line| line.starts_with('#')).map(anchor).collect()
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    for (path, text) in tracked().iter().filter(|(path, _)| Path::new(path).extension().is_some_and(|it| it == "md")) {
        let page = root().join(path);
        let links =
            prose(text).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_anchor = || fs::read_to_string(&target).is_ok_and(|text| anchors(&text).contains(anchor));
            if !target.exists() || !anchor.is_empty() && !has_anchor() {
                broken.push(format!("{path}: {link}"));
            }
        }
    }
    assert_eq!(broken, [""; 0]);
}

#[test]
fn every_path_that_a_file_names_exists() {
    let mut missing = Vec::new();
    for (path, text) in tracked().iter().filter(|(path, _)| !path.starts_with("engine/tests/data/stored/")) {
        for word in text.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c)) {
            let word = word.trim_start_matches(['.', '/']).trim_end_matches('.');
            let is_ours = ["docs/", "scripts/", "engine/", "adapters/"].iter().any(|folder| word.starts_with(folder));
            let is_file =
                Path::new(word).extension().is_some_and(|it| ["md", "rs", "sh", "py"].iter().any(|end| it == *end));
            if is_ours && is_file && !root().join(word).exists() {
                missing.push(format!("{path}: {word}"));
            }
        }
    }
    assert_eq!(missing, [""; 0]);
}
