//! Client operations and their results, and their form on disk: JSON lines.
//!
//! ```text
//! {"client":0,"op":"put","key":"a","value":"x","invoke_ns":1,"return_ns":9,"result":"ok"}
//! {"client":1,"op":"get","key":"a","value":null,"invoke_ns":3,"return_ns":4,"result":"ok"}
//! {"client":0,"op":"delete","key":"a","value":null,"invoke_ns":12,"return_ns":null,"result":"info"}
//! ```
//!
//! Every line has every field. `op` is `put`, `get` or `delete`. `value` is the value written, or the one that a get read,
//! with null for an absent key; a delete's is null. `result` is `ok`, `fail` (it certainly did not take effect) or `info`
//! (it may have taken effect, or still may). Times are nanoseconds on one clock. A pending operation has `"return_ns":null`
//! and `"result":"info"`.
//!
//! Keys and values are bytes, but JSON strings are Unicode. A byte that is not part of valid UTF-8 is therefore written as
//! `\xNN`, with two lower-case hexadecimal digits, and a backslash as `\\`; JSON's own escapes come on top. The two bytes
//! `61 ff` are `"a\\xff"` on disk. Everything else stands for itself.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::io::{self, BufRead, Write};

use bytes::Bytes;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

/// Kind of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Op {
    /// Writes a value.
    Put,
    /// Reads the value.
    Get,
    /// Removes the key.
    Delete,
}

/// Client's knowledge of whether an operation took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OperationOutcome {
    /// Took effect between invocation and return.
    Ok,
    /// Never took effect, and never will.
    Fail,
    /// Effect unknown: it may come at any time after the invocation, or never.
    Info,
}

/// An operation of a client on one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Node id of the client.
    pub client: u32,
    /// Kind of the operation.
    pub op: Op,
    /// Key that it reads or writes.
    pub key: Bytes,
    /// Value written or read. `None` for a delete, and for a get that found no value or has no result.
    pub value: Option<Bytes>,
    /// Invocation time.
    pub invoke_ns: u64,
    /// Return time; `None` while the operation is pending.
    pub return_ns: Option<u64>,
    /// Client's knowledge of the effect.
    pub result: OperationOutcome,
}

/// Operations of any number of clients on any number of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    operations: Vec<Operation>,
}

/// Error for a line that is not a valid operation, or for a file that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct HistoryError {
    /// Line number, from 1.
    pub line: usize,
    /// Description of the error.
    pub reason: String,
}

impl Operation {
    /// Returns why the operation is impossible, if it is: for example a return before the invocation, or a put without a
    /// value.
    pub fn flaw(&self) -> Option<&'static str> {
        match (self.op, &self.value, self.result) {
            (Op::Put, None, _) => return Some("a put must have a value"),
            (Op::Delete, Some(_), _) => return Some("a delete must not have a value"),
            (Op::Get, Some(_), OperationOutcome::Fail | OperationOutcome::Info) => {
                return Some("a get whose result is not \"ok\" must not have a value");
            }
            _ => {}
        }
        match self.return_ns {
            None if self.result != OperationOutcome::Info => Some("a pending operation must have the result \"info\""),
            Some(returned) if returned < self.invoke_ns => Some("the operation returns before it is invoked"),
            _ => None,
        }
    }
}

/// Formats the operation as its line on disk.
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(&Line::from(self)).expect("strings and integers serialize to JSON"))
    }
}

impl History {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds an operation; the order does not matter.
    ///
    /// # Panics
    /// If the operation is impossible: see [`Operation::flaw`].
    pub fn push(&mut self, operation: Operation) {
        assert_eq!(operation.flaw(), None, "{operation}");
        self.operations.push(operation);
    }

    /// Sorts the operations by invocation time, and those of the same time by client.
    pub fn sort(&mut self) {
        self.operations.sort_by_key(|each| (each.invoke_ns, each.client, each.return_ns.unwrap_or(u64::MAX)));
    }

    /// Returns all operations, in the order in which they were added or sorted.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Groups the operations by key, in key order.
    pub fn by_key(&self) -> BTreeMap<&Bytes, Vec<&Operation>> {
        let mut keys: FxHashMap<&Bytes, Vec<&Operation>> = FxHashMap::default();
        for operation in &self.operations {
            keys.entry(&operation.key).or_default().push(operation);
        }
        keys.into_iter().collect()
    }

    /// Writes one operation per line.
    pub fn write(&self, mut to: impl Write) -> io::Result<()> {
        self.operations.iter().try_for_each(|operation| writeln!(to, "{operation}"))
    }

    /// Reads one operation per line.
    ///
    /// # Errors
    /// [`HistoryError`] names the first line that is not exactly one possible operation.
    pub fn read(from: impl BufRead) -> Result<Self, HistoryError> {
        let mut history = Self::default();
        for (line, text) in (1..).zip(from.lines()) {
            let wrong = |reason: String| HistoryError { line, reason };
            let text = text.map_err(|error| wrong(error.to_string()))?;
            let parsed: Line = serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
            let operation = Operation::try_from(parsed).map_err(wrong)?;
            operation.flaw().map_or(Ok(()), |flaw| Err(wrong(flaw.into())))?;
            history.operations.push(operation);
        }
        Ok(history)
    }
}

impl FromIterator<Operation> for History {
    fn from_iter<I: IntoIterator<Item = Operation>>(operations: I) -> Self {
        let mut history = Self::default();
        operations.into_iter().for_each(|operation| history.push(operation));
        history
    }
}

/// JSON form of an operation. Fields are written in this order.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    client: u32,
    op: Op,
    key: String,
    // `deserialize_with` makes the field mandatory: serde would read a missing one as null.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
    invoke_ns: u64,
    #[serde(deserialize_with = "Option::deserialize")]
    return_ns: Option<u64>,
    result: OperationOutcome,
}

impl From<&Operation> for Line {
    fn from(operation: &Operation) -> Self {
        Self {
            client: operation.client,
            op: operation.op,
            key: escape(&operation.key),
            value: operation.value.as_deref().map(escape),
            invoke_ns: operation.invoke_ns,
            return_ns: operation.return_ns,
            result: operation.result,
        }
    }
}

impl TryFrom<Line> for Operation {
    type Error = String;

    fn try_from(line: Line) -> Result<Self, String> {
        let bytes = |text: String| unescape(&text).ok_or_else(|| format!("`{text}` has an invalid backslash escape"));
        Ok(Self {
            client: line.client,
            op: line.op,
            key: bytes(line.key)?,
            value: line.value.map(bytes).transpose()?,
            invoke_ns: line.invoke_ns,
            return_ns: line.return_ns,
            result: line.result,
        })
    }
}

/// Returns bytes as text, with `\xNN` for each byte that is not UTF-8 and `\\` for a backslash.
pub(super) fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(&chunk.valid().replace('\\', "\\\\"));
        for byte in chunk.invalid() {
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// Reverses [`escape`]; `None` if `text` has an invalid escape.
fn unescape(text: &str) -> Option<Bytes> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((plain, escaped)) = rest.split_once('\\') {
        bytes.extend_from_slice(plain.as_bytes());
        rest = if let Some(rest) = escaped.strip_prefix('\\') {
            bytes.push(b'\\');
            rest
        } else {
            let (digits, rest) = escaped.strip_prefix('x')?.split_at_checked(2)?;
            let hexadecimal = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
            bytes.push(u8::from_str_radix(digits, 16).ok().filter(|_| hexadecimal)?);
            rest
        };
    }
    bytes.extend_from_slice(rest.as_bytes());
    Some(bytes.into())
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    const LINES: &str = r#"{"client":0,"op":"put","key":"a","value":"x","invoke_ns":1,"return_ns":9,"result":"ok"}
{"client":1,"op":"get","key":"a","value":null,"invoke_ns":3,"return_ns":4,"result":"ok"}
{"client":2,"op":"get","key":"b","value":"\u0000\"é","invoke_ns":3,"return_ns":4,"result":"ok"}
{"client":0,"op":"put","key":"a\\xff\\\\","value":"","invoke_ns":11,"return_ns":15,"result":"fail"}
{"client":0,"op":"delete","key":"a","value":null,"invoke_ns":18446744073709551615,"return_ns":null,"result":"info"}
"#;

    #[test]
    fn is_written_as_it_was_read() {
        let history = History::read(LINES.as_bytes()).expect("a history");
        let mut written = Vec::new();
        history.write(&mut written).expect("a Vec takes everything");
        assert_eq!(String::from_utf8(written).expect("UTF-8"), LINES);
        assert_eq!(history.operations()[3].key, Bytes::from_static(b"a\xff\\"));
        let keys: Vec<_> =
            history.by_key().into_iter().map(|(key, operations)| (key.clone(), operations.len())).collect();
        let of = |key: &'static [u8], count| (Bytes::from_static(key), count);
        assert_eq!(keys, [of(b"a", 3), of(b"a\xff\\", 1), of(b"b", 1)]);
    }

    #[test]
    fn sorting_is_by_invocation_and_then_by_client() {
        let mut history = History::read(LINES.as_bytes()).expect("a history");
        let sorted = history.clone();
        history.operations.reverse();
        history.sort();
        assert_eq!(history, sorted);
    }

    #[test]
    fn any_bytes_survive_their_text() {
        let mut prng = Prng::new(5);
        for _ in 0..2000 {
            let pieces: [&[u8]; 6] = [b"\\", b"x", b"ff", &[0xff], "é".as_bytes(), &[0xc3]];
            let bytes: Vec<u8> = (0..prng.below(9)).flat_map(|_| pieces[prng.below(6) as usize]).copied().collect();
            assert_eq!(unescape(&escape(&bytes)).as_deref(), Some(&bytes[..]), "{}", escape(&bytes));
        }
        assert_eq!(["\\", "\\x1", "\\xg0", "\\x+1", "\\n", "\\xé"].map(unescape), [const { None }; 6]);
    }

    #[test]
    fn a_wrong_line_is_named() {
        let good = r#"{"client":0,"op":"put","key":"a","value":"x","invoke_ns":1,"return_ns":9,"result":"ok"}"#;
        for (from, to) in [
            (r#""op":"put""#, r#""op":"cas""#),
            (r#""result":"ok""#, r#""result":"okay""#),
            (r#","result":"ok""#, ""),
            (r#""value":"x","#, ""),
            (r#""return_ns":9,"#, ""),
            (r#""value":"x""#, r#""value":null"#),
            (r#""put""#, r#""delete""#),
            (r#""return_ns":9"#, r#""return_ns":null"#),
            (r#""return_ns":9"#, r#""return_ns":0"#),
            (r#""invoke_ns":1"#, r#""invoke_ns":1.5"#),
            (r#""key":"a""#, r#""key":"\\""#),
            (r#""client":0"#, r#""client":0,"node":1"#),
            ("}", ""),
        ] {
            let text = format!("{good}\n{}\n", good.replace(from, to));
            let error = History::read(text.as_bytes()).expect_err(to);
            assert_eq!(error.line, 2, "{from} -> {to}: {error}");
        }
    }
}
