//! The crates as `cargo package` builds them: each contains all the files it needs.

use std::fs;
use std::path::{Path, PathBuf};

/// The folders of the crates.
const PACKAGES: [&str; 16] = [
    "protocols",
    "transports",
    "adapters/consensus",
    "adapters/text",
    "engine",
    "engine/git-commit",
    "engine/node",
    "engine/config",
    "engine/machines",
    "engine/harness",
    "engine/systems",
    "engine/gossip",
    "engine/families",
    "engine/analysis",
    "engine/cli",
    "engine/simulator",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace").to_owned()
}

/// Returns all files below `folder`.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("readable").path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[test]
fn sources_include_nothing_from_outside_of_their_package() {
    for package in PACKAGES.map(|package| root().join(package)) {
        for path in files(&package.join("src")) {
            let Ok(text) = fs::read_to_string(&path) else { continue };
            let folders = path.strip_prefix(&package).expect("below it").components().count() - 1;
            for line in text.lines().filter(|line| line.contains("include_")) {
                assert!(line.matches("../").count() <= folders, "{}: {}", path.display(), line.trim());
            }
        }
    }
}

#[test]
fn every_package_has_its_licences() {
    for package in PACKAGES {
        for licence in ["LICENSE-MIT", "LICENSE-APACHE"] {
            let text = fs::read_to_string(root().join(package).join(licence)).expect(package);
            assert_eq!(text, fs::read_to_string(root().join(licence)).expect("the repository's"), "{package}");
        }
    }
}
