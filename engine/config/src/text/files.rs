//! Reads files within limits, so that a wrong one, such as a log or a device, is refused before it fills the memory.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

/// Largest size of a text that is held in memory at once.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    mib: u64,
    /// Name of the limited input, for messages.
    subject: &'static str,
    remedy: &'static str,
}

/// Limit of a config, and of a file of hosts.
pub const MAX_CONFIG: Limit = Limit { mib: 16, subject: "a config", remedy: "is this the right file?" };
pub(crate) const MAX_DESCRIPTION: Limit =
    Limit { mib: 1, subject: "the description of a system", remedy: "is this the right file?" };
/// Limit of a manifest, of `tune.json`, and of each line in the other files of a run or a search. The timeline of a day full
/// of faults fits.
pub const MAX_RECORD: Limit =
    Limit { mib: 64, subject: "a manifest or a line of results", remedy: "was the file overwritten?" };
/// Limit of what a measured program prints in one repetition.
pub const MAX_OUTPUT: Limit = Limit {
    mib: 512,
    subject: "a program's output",
    remedy: "send logs to standard error, and print many times as response_histogram",
};
/// Limit of a table of round trips, and of fio's output.
pub(crate) const MAX_TABLE: Limit =
    Limit { mib: 4, subject: "a file that a key names", remedy: "is this the right file?" };
/// Limit of github-action-benchmark's `data.js`.
pub const MAX_HISTORY: Limit = Limit { mib: 64, subject: "an imported history", remedy: "remove its oldest entries" };
/// Limit of an editing trace, packed or not.
pub const MAX_TRACE: Limit = Limit { mib: 256, subject: "a trace", remedy: "is this the right file?" };

impl Limit {
    /// Reads a whole file.
    pub fn read(self, path: &Path) -> io::Result<Vec<u8>> {
        let file = File::open(path)?;
        // Pipes and devices have a length of zero.
        let len = file.metadata()?.len();
        self.check(len)?;
        let mut bytes = Vec::with_capacity(len as usize);
        file.take(self.bytes() + 1).read_to_end(&mut bytes)?;
        self.check(bytes.len() as u64).map(|()| bytes)
    }

    /// Reads a whole file as [`decode`] does, and ends its lines with line feeds.
    pub fn read_to_string(self, path: &Path) -> io::Result<String> {
        Ok(decode(&self.read(path)?)?.replace("\r\n", "\n").replace('\r', "\n"))
    }

    /// Returns the lines of a file of any length, each within the limit and with its line feed, if it has one.
    pub fn lines(self, file: impl Read) -> impl Iterator<Item = io::Result<Vec<u8>>> {
        let mut reader = BufReader::new(file);
        std::iter::from_fn(move || {
            let mut line = Vec::new();
            match (&mut reader).take(self.bytes() + 1).read_until(b'\n', &mut line) {
                Ok(0) => None,
                read => Some(read.and_then(|len| self.check(len as u64)).map(|()| line)),
            }
        })
    }

    /// Refuses to store a text that could not be read again.
    pub fn admit(self, text: &[u8]) -> io::Result<()> {
        Self { remedy: "measure a shorter time, or with fewer faults and settings", ..self }.check(text.len() as u64)
    }

    /// Fails with [`ErrorKind::FileTooLarge`] if `len` bytes exceed the limit.
    pub fn check(self, len: u64) -> io::Result<()> {
        if len <= self.bytes() {
            return Ok(());
        }
        let Self { mib, subject, remedy } = self;
        Err(io::Error::new(ErrorKind::FileTooLarge, format!("more than {mib} MiB, the limit for {subject}; {remedy}")))
    }

    pub const fn bytes(self) -> u64 {
        self.mib << 20
    }
}

/// Turns the bytes of any file into text. They are UTF-8, or what their byte-order mark says.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    let flaw = if has_errors { char::REPLACEMENT_CHARACTER } else { '\0' };
    match text.find(flaw) {
        Some(at) => Err(NotText { line: text[..at].matches('\n').count() + 1, lossy: text.into_owned() }),
        None => Ok(text),
    }
}

/// Bytes that are invalid in their encoding, or have a null character, which no text has.
#[derive(Debug, thiserror::Error)]
#[error("line {line} is not text in UTF-8; save it in that encoding")]
pub struct NotText {
    line: usize,
    /// The text, with U+FFFD for each invalid sequence.
    pub lossy: String,
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(ErrorKind::InvalidData, error.to_string())
    }
}

/// Opens a file of stored results. A pipe in its place would wait for a writer for ever.
pub fn open_regular(path: &Path) -> io::Result<File> {
    if fs::metadata(path)?.file_type().is_fifo() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "it is a pipe; copy its content to a file"));
    }
    File::open(path)
}

/// Returns true if there is certainly nothing at `path`. [`Path::exists`] is also false for what may not be looked at.
pub fn is_absent(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_decides_the_encoding_and_nothing_is_guessed() {
        let marked = "\u{feff}café";
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
        for bytes in ["café".into(), marked.into(), utf16(marked, u16::to_le_bytes), utf16(marked, u16::to_be_bytes)] {
            assert_eq!(decode(&bytes).expect("text"), "café");
        }
        let stray = b"caf\xc3\xa9\n# 5 \xb5s".to_vec();
        for (bytes, line) in [(stray, 2), (utf16("cafe", u16::to_le_bytes), 1), (b"PK\x03\x04\0".to_vec(), 1)] {
            assert_eq!(decode(&bytes).map_err(|error| error.line), Err(line));
        }
    }

    #[test]
    fn what_may_be_stored_can_be_read_and_no_byte_more() {
        let limit = Limit { mib: 1, ..MAX_RECORD };
        let file = tempfile::NamedTempFile::new().expect("a file");
        for (len, fits) in [(1 << 20, true), ((1 << 20) + 1, false)] {
            let mut text = vec![b'x'; len];
            text[len - 1] = b'\n';
            fs::write(&file, &text).expect("written");
            let lines: io::Result<Vec<_>> = limit.lines(&text.repeat(2)[..]).collect();
            assert_eq!([limit.admit(&text).is_ok(), limit.read(file.path()).is_ok(), lines.is_ok()], [fits; 3]);
        }
    }
}
