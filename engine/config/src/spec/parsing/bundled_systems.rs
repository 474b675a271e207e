//! The descriptions that come with the program, from the folder `systems/`.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use crate::text::{folded, joined};

/// A description with the files that it needs, included at build time.
#[derive(Debug)]
pub struct BundledSystem {
    /// The name for `--system`.
    pub name: &'static str,
    /// The description.
    pub text: &'static str,
    /// The name and the content of each file beside it.
    pub files: &'static [(&'static str, &'static str)],
}

macro_rules! system {
    ($name:literal $(, $file:literal)*) => {
        BundledSystem {
            name: $name,
            text: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/systems/", $name, ".toml")),
            files: &[$(($file, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/systems/", $file)))),*],
        }
    };
}

impl BundledSystem {
    /// All of them, in the order of `quorumbench list`.
    pub const ALL: &[Self] = &[
        system!("postgres", "postgres_setup.py", "postgres_upgrade.py"),
        system!("mongodb", "mongodb_setup.py"),
        system!("valkey", "valkey_setup.py", "lines.py"),
        system!("valkey-cluster", "valkey_setup.py", "lines.py"),
        system!("consul"),
    ];

    /// Finds one by its name, in any letter case.
    pub fn named(name: &Path) -> Option<&'static Self> {
        let name = name.to_str().filter(|name| name.chars().all(|c| c.is_alphanumeric() || c == '-'))?;
        Self::ALL.iter().find(|system| folded(system.name) == folded(name))
    }

    /// Lists the names of all, with a word such as `and` before the last.
    pub fn names(conjunction: &str) -> String {
        joined(&Self::ALL.iter().map(|system| system.name).collect::<Vec<_>>(), conjunction)
    }

    /// Returns the first line of the description's opening comment.
    pub fn summary(&self) -> &'static str {
        self.text.lines().next().unwrap_or_default().trim_start_matches("# ")
    }

    /// Writes the description and its files into a folder, and returns the path of the description.
    ///
    /// # Errors
    /// If the folder has one of these files with another content. It then writes none.
    pub fn copy_to(&self, folder: &Path) -> Result<PathBuf, String> {
        let description = folder.join(format!("{}.toml", self.name));
        let others = self.files.iter().map(|(name, text)| (folder.join(name), *text));
        let mut files: Vec<_> = [(description.clone(), self.text)].into_iter().chain(others).collect();
        files.retain(|(path, text)| !fs::read(path).is_ok_and(|found| found == text.as_bytes()));
        if let Some((path, _)) = files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
            return Err(format!(
                "{} exists, and has another content; remove it, or name another folder",
                path.display()
            ));
        }
        fs::create_dir_all(folder).map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        for (path, text) in files {
            let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
            written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
        Ok(description)
    }
}
