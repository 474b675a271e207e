//! Recovery of a log after a crash, from nothing but the bytes in its directory.
//!
//! Batches are read in order, up to the first that is missing or damaged. That batch, `b`, and everything after it are a
//! torn tail, unless something shows that `b` was acknowledged: a mark, or any remaining batch header that was built when
//! `b` was already durable. In that case the log is corrupt, and nothing is removed.

use std::path::PathBuf;

use quorumbench_protocols::{Lsn, Record};

use super::Identity;
use super::directory::{Image, MARK, Pieces, segment_name};
use super::error::{Problem, WalError};
use super::format::{BLOCK, DIRECT_BLOCK, Mark, Sealed, SegmentHeader, VERSION};
use super::reader::{Batch, Reader};

/// The recovered content of a log.
#[derive(Debug)]
pub struct Recovered {
    /// The records to rebuild the node from: those from the last release on, or all.
    pub records: Vec<Record>,
    /// Bytes of the batches read.
    pub bytes: u64,
    /// The torn tail that was removed, if any.
    pub cut: Option<Cut>,
}

/// A torn tail. Nothing in it was acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The file with the first damage.
    pub file: PathBuf,
    /// The offset of the damage.
    pub at: u64,
    /// A description of the damage.
    pub found: &'static str,
    /// Later batches with intact headers, which were written at the same time.
    pub batches: usize,
}

/// The result of reading a log: its records, and the state to continue from.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) recovered: Recovered,
    /// Bytes of a block.
    pub(super) block: u32,
    /// The last record in the log.
    pub(super) last: Lsn,
    pub(super) release: Lsn,
    /// The generation of the last mark.
    pub(super) generation: u64,
    /// The headers of the segments in use, with the last record of each.
    pub(super) segments: Vec<(SegmentHeader, Lsn)>,
    /// The offset in the last segment at which the log continues.
    pub(super) end: u64,
    /// The last record known to be acknowledged.
    pub(super) acknowledged: Lsn,
    /// Batches that are not known to be acknowledged.
    pub(super) unsure: Vec<Batch>,
    /// Snapshots still needed.
    pub(super) snapshots: Vec<Lsn>,
}

/// The evidence of acknowledgements to respect. Only tests ignore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Heed {
    All,
    #[cfg(test)]
    Nothing,
}

/// Reads a log without changing it.
///
/// # Errors
/// If the log is missing, corrupt, or belongs to another node or run.
pub fn read(image: &Image, identity: &Identity) -> Result<Recovered, WalError> {
    scan(image, identity, Heed::All).map(|scan| scan.recovered)
}

pub(super) fn scan<F: Pieces>(image: &Image<F>, identity: &Identity, heed: Heed) -> Result<Scan, WalError> {
    let openings = openings(image, identity)?;
    let mark = read_marks(image, identity)?;
    let mut reader = Reader::new(image, identity, &openings, heed);
    reader.acknowledge(Lsn(mark.durable));
    reader.walk()?;
    reader.resolve_snapshots()?;
    let intact = reader.heed_headers_behind()?;
    let (last, acknowledged, release) = (reader.last(), reader.acknowledged(), reader.release());
    if last < acknowledged {
        let damage = reader.stop.found.unwrap_or("nothing stands here");
        let (segment, at) = reader.stop.damage;
        let file = image.segment_path(segment);
        return Err(WalError::new(&file, Some(at), Problem::Lost { damage, ends: last, acknowledged }));
    }
    if reader.first > release && reader.first > Lsn(1) {
        let file = image.dir.join(segment_name(image.segments[0].0.saturating_sub(1)));
        let what = format!("it is missing: nothing says that the records before {} may go", reader.first);
        return Err(WalError::corrupt(&file, 0, what));
    }
    Ok(reader.into_scan(mark.generation, intact))
}

/// The largest valid number of a segment or record.
const MAX_NUMBER: u64 = 1 << 62;

/// The state of a segment, by its first block.
#[derive(Clone, Copy, Debug)]
pub(super) enum Opening {
    Begun(SegmentHeader),
    /// All zeros: prepared and not used yet.
    Blank,
    /// Damaged: its header was being written.
    Torn,
}

pub(super) fn openings<F: Pieces>(image: &Image<F>, identity: &Identity) -> Result<Vec<Opening>, WalError> {
    let Some((before, _)) = image.segments.first() else {
        return Err(WalError::new(&image.dir, None, Problem::Missing));
    };
    for (index, (sequence, _)) in image.segments.iter().enumerate() {
        let due = before.saturating_add(index as u64);
        if *sequence != due {
            return Err(WalError::corrupt(
                &image.dir.join(segment_name(due)),
                0,
                "it is missing, and later ones are there",
            ));
        }
    }
    let openings = (0..image.segments.len()).map(|index| opening(image, identity, index));
    let openings = openings.collect::<Result<Vec<_>, _>>()?;
    let Opening::Begun(first) = openings[0] else {
        return Err(WalError::corrupt(&image.segment_path(0), 0, "the header of the first segment is damaged"));
    };
    let other = |opening: &Opening| matches!(opening, Opening::Begun(header) if header.block != first.block);
    match openings.iter().position(other) {
        Some(index) => Err(WalError::corrupt(&image.segment_path(index), 0, "its blocks are not of the others' size")),
        None => Ok(openings),
    }
}

fn opening<F: Pieces>(image: &Image<F>, identity: &Identity, index: usize) -> Result<Opening, WalError> {
    let (sequence, file) = &image.segments[index];
    let path = || image.segment_path(index);
    let len = file.len();
    if len < 2 * u64::from(BLOCK) || !len.is_multiple_of(u64::from(BLOCK)) {
        return Err(WalError::corrupt(&path(), len, "it ends here, which no segment does"));
    }
    let foreign = |what, found, expected| WalError::new(&path(), Some(0), Problem::Foreign { what, found, expected });
    let bytes = file.read(0, u64::from(BLOCK)).map_err(WalError::io(&path(), "reading it"))?;
    let Some(header) = SegmentHeader::read(&bytes) else {
        // A torn header has the version 0 or the current one.
        if let Some(version) = SegmentHeader::claimed_version(&bytes).filter(|version| ![0, VERSION].contains(version))
        {
            return Err(foreign("version", version.to_string(), VERSION.to_string()));
        }
        let blank = bytes.iter().all(|&byte| byte == 0);
        return Ok(if blank { Opening::Blank } else { Opening::Torn });
    };
    if header.version != VERSION {
        return Err(foreign("version", header.version.to_string(), VERSION.to_string()));
    }
    if let Some((what, found, expected)) = header.foreign(identity) {
        return Err(foreign(what, found, expected));
    }
    if header.sequence != *sequence {
        let was = segment_name(header.sequence);
        return Err(WalError::corrupt(&path(), 0, format!("it is {was} by its header")));
    }
    if ![BLOCK, DIRECT_BLOCK].contains(&header.block) || len < 2 * u64::from(header.block) {
        return Err(WalError::corrupt(&path(), 0, "its blocks are of no size that a log has"));
    }
    if header.size != len {
        return Err(WalError::corrupt(
            &path(),
            len.min(header.size),
            format!("it is {len} bytes long, and was {}", header.size),
        ));
    }
    if header.first == 0 || header.first.max(*sequence) > MAX_NUMBER {
        return Err(WalError::corrupt(&path(), 0, "its number, or that of its first record, is none that a log has"));
    }
    Ok(Opening::Begun(header))
}

/// Returns the later valid mark. One of the two may be torn.
pub(super) fn read_marks<F>(image: &Image<F>, identity: &Identity) -> Result<Mark, WalError> {
    let path = image.dir.join(MARK);
    let bytes = image.mark.as_ref().ok_or_else(|| WalError::corrupt(&path, 0, "it is missing"))?;
    let marks = bytes.chunks(BLOCK as usize).take(2).filter_map(Mark::read);
    let mark = marks.max_by_key(|mark| mark.generation);
    let mark = mark.ok_or_else(|| WalError::corrupt(&path, 0, "neither mark in it can be read"))?;
    if mark.run != identity.run || mark.node != identity.node.0 {
        let (found, expected) =
            (format!("{:016x}, n{}", mark.run, mark.node), format!("{:016x}, {}", identity.run, identity.node));
        return Err(WalError::new(&path, Some(0), Problem::Foreign { what: "run or node", found, expected }));
    }
    Ok(mark)
}
