//! Files that the value of a key names. Their content becomes the value, so a stored run does not need them.

use std::path::{Path, PathBuf};

use quorumbench_node::settings::quoting::brief;

use crate::spec::parsing::error::{Complaint, Source};
use crate::text::files::MAX_TABLE;

/// Returns the file that a text names, if there is one or the text looks like a path. It lies beside the config, or else in the
/// working folder.
pub(in crate::spec) fn named(text: &str, source: &Source<'_>) -> Option<PathBuf> {
    let path = Path::new(Some(text.trim()).filter(|text| !text.contains(['\n', '|']))?);
    let config = Some(Path::new(&source.file)).filter(|config| config.is_file());
    let beside = config.and_then(Path::parent).map(|folder| folder.join(path));
    let has_extension = path.extension().is_some_and(|end| end.as_encoded_bytes().iter().all(u8::is_ascii_alphabetic));
    let is_path = has_extension || text.contains('/');
    beside.filter(|beside| beside.is_file()).or_else(|| (is_path || path.is_file()).then(|| path.to_owned()))
}

/// Reads a file, and passes its text to `parse`, whose error completes "cannot read FILE: ".
pub(in crate::spec) fn read<T>(path: &Path, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<T, Complaint> {
    let text = MAX_TABLE.read_to_string(path).map_err(|error| error.to_string());
    let name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy();
    text.and_then(|text| parse(&text)).map_err(|why| Complaint::new(format!("cannot read `{}`: {why}", brief(&name))))
}
