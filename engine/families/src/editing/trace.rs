//! Reads a sequential trace in the format of Joseph Gentle's *editing-traces*.
//!
//! A trace is JSON in UTF-8, optionally gzipped, with the fields `endContent` and `txns`. Each element of `txns` has a
//! list of `patches`, and each patch is an array of a position, the number of characters deleted, and the text
//! inserted. A trace that does not produce its `endContent` is rejected before the run.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flate2::read::MultiGzDecoder;
use parking_lot::Mutex;
use quorumbench_config::text::files::{MAX_TRACE, decode};
use serde::Deserialize;

use super::edits::{Edit, PlainText};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TraceFile {
    #[serde(default)]
    start_content: String,
    end_content: String,
    txns: Vec<Transaction>,
}

#[derive(Deserialize)]
struct Transaction {
    patches: Vec<Edit>,
}

/// The field by which a concurrent trace is known.
#[derive(Deserialize)]
struct Concurrent {
    #[serde(rename = "numAgents")]
    _agents: u64,
}

/// Returns the edits of a file, which a process reads once.
pub(super) fn load(path: &Path) -> Result<Arc<[Edit]>, String> {
    static LOADED: Mutex<BTreeMap<PathBuf, Arc<[Edit]>>> = Mutex::new(BTreeMap::new());
    let mut loaded = LOADED.lock();
    if let Some(edits) = loaded.get(path) {
        return Ok(edits.clone());
    }
    let edits: Arc<[Edit]> = parse(&MAX_TRACE.read(path).map_err(|error| error.to_string())?)?.into();
    loaded.insert(path.into(), edits.clone());
    Ok(edits)
}

/// Returns the edits of a trace, if they lead to its final text.
pub fn parse(bytes: &[u8]) -> Result<Vec<Edit>, String> {
    let mut unpacked = Vec::new();
    let json = if bytes.starts_with(GZIP) {
        let read = MultiGzDecoder::new(bytes).take(MAX_TRACE.bytes() + 1).read_to_end(&mut unpacked);
        let length = read.map_err(|error| format!("its gzip is damaged or cut off: {error}"))?;
        MAX_TRACE.check(length as u64).map_err(|error| error.to_string())?;
        &unpacked
    } else {
        bytes
    };
    let json = &*decode(json).map_err(|error| error.to_string())?;
    if serde_json::from_str::<Concurrent>(json).is_ok() {
        return Err("it is a concurrent trace, and only sequential ones are replayed".into());
    }
    let file: TraceFile = serde_json::from_str(json)
        .map_err(|error| format!("it is not a trace with `endContent` and `txns` of `patches`: {error}"))?;
    let first = Some(Edit(0, 0, file.start_content)).filter(|edit| !edit.2.is_empty());
    let edits: Vec<Edit> = first.into_iter().chain(file.txns.into_iter().flat_map(|txn| txn.patches)).collect();
    verify(&edits, &file.end_content).map(|()| edits)
}

fn verify(edits: &[Edit], end_content: &str) -> Result<(), String> {
    let mut text = PlainText::default();
    for (number, edit) in (1..).zip(edits) {
        if let Some(wide) = edit.2.chars().find(|character| character.len_utf16() > 1) {
            return Err(format!(
                "edit {number} inserts U+{:X}; editors count characters above U+FFFF differently",
                wide as u32
            ));
        }
        if !text.splice(edit) {
            let Edit(position, deleted, _) = edit;
            return Err(format!(
                "edit {number} deletes {deleted} at position {position} of a text of {} characters",
                text.len()
            ));
        }
    }
    match first_difference(text.characters(), end_content) {
        _ if edits.is_empty() => Err("it has no edits".into()),
        Some(at) => Err(format!("its edits do not lead to its `endContent`: the texts differ from character {at} on")),
        None => Ok(()),
    }
}

/// Returns the first position at which two texts differ, or one ends before the other.
pub(super) fn first_difference(one: impl Iterator<Item = char>, other: &str) -> Option<usize> {
    one.map(Some).chain([None]).zip(other.chars().map(Some).chain([None])).position(|(ours, theirs)| ours != theirs)
}

const GZIP: &[u8] = &[0x1f, 0x8b];
