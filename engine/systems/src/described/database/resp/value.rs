//! The values of RESP 2, the protocol of Redis and Valkey.

use bytes::{BufMut as _, BytesMut};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Value<'a> {
    /// A simple string or a bulk string.
    Text(&'a [u8]),
    Error(&'a [u8]),
    Integer(i64),
    Null,
    Array(Vec<Value<'a>>),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unparsed {
    Incomplete,
    Invalid,
}

impl<'a> Value<'a> {
    /// Parses the first value of the input, and returns it with the rest.
    pub(super) fn parse(input: &'a [u8]) -> Result<(Self, &'a [u8]), Unparsed> {
        match input.strip_prefix(b"+OK\r\n") {
            Some(rest) => Ok((Self::Text(b"OK"), rest)),
            None => Self::parse_nested(input, MAX_DEPTH),
        }
    }

    fn parse_nested(input: &'a [u8], depth: usize) -> Result<(Self, &'a [u8]), Unparsed> {
        let (kind, input) = input.split_first().ok_or(Unparsed::Incomplete)?;
        // A server of another protocol may never end its line.
        if !b"+-:$*".contains(kind) || depth == 0 {
            return Err(Unparsed::Invalid);
        }
        let end = memchr::memchr(b'\n', input).ok_or(Unparsed::Incomplete)?;
        let (line, mut rest) = (input[..end].strip_suffix(b"\r").ok_or(Unparsed::Invalid)?, &input[end + 1..]);
        let number = || str::from_utf8(line).ok().and_then(|text| text.parse::<i64>().ok()).ok_or(Unparsed::Invalid);
        let length = || usize::try_from(number()?).map_err(|_| Unparsed::Invalid);
        let value = match kind {
            b'+' => Self::Text(line),
            b'-' => Self::Error(line),
            b':' => Self::Integer(number()?),
            _ if line == b"-1" => Self::Null,
            b'$' => {
                let (text, after) = rest.split_at_checked(length()?).ok_or(Unparsed::Incomplete)?;
                let (ending, after) = after.split_at_checked(2).ok_or(Unparsed::Incomplete)?;
                if ending != b"\r\n" {
                    return Err(Unparsed::Invalid);
                }
                rest = after;
                Self::Text(text)
            }
            _ => {
                let mut items = Vec::new();
                for _ in 0..length()? {
                    let (item, after) = Self::parse_nested(rest, depth - 1)?;
                    items.push(item);
                    rest = after;
                }
                Self::Array(items)
            }
        };
        Ok((value, rest))
    }
}

/// Appends a command.
pub(super) fn put_command(output: &mut BytesMut, words: &[&str]) {
    put_header(output, b'*', words.len());
    for word in words {
        put_header(output, b'$', word.len());
        output.put_slice(word.as_bytes());
        output.put_slice(b"\r\n");
    }
}

/// Appends the line that begins an array or a bulk string.
pub(super) fn put_header(output: &mut BytesMut, kind: u8, length: usize) {
    // A copy of a fixed length needs no call.
    if let length @ 10..100 = length {
        return output.extend_from_slice(&[kind, b'0' + length as u8 / 10, b'0' + length as u8 % 10, b'\r', b'\n']);
    }
    output.extend_from_slice(&[kind]);
    output.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
    output.extend_from_slice(b"\r\n");
}

/// The reply to `SENTINEL MASTERS` has three levels.
const MAX_DEPTH: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_incomplete_until_its_last_byte() {
        let input = b"*4\r\n$3\r\na\r\n\r\n:-7\r\n$-1\r\n*1\r\n-ERR no\r\n";
        let items =
            vec![Value::Text(b"a\r\n"), Value::Integer(-7), Value::Null, Value::Array(vec![Value::Error(b"ERR no")])];
        assert_eq!(Value::parse(input), Ok((Value::Array(items), &b""[..])));
        assert!((0..input.len()).all(|end| Value::parse(&input[..end]) == Err(Unparsed::Incomplete)));
    }

    #[test]
    fn other_protocols_and_endless_nesting_are_invalid() {
        for input in [&b"HTTP/1.1"[..], b"+OK\n", b"$-2\r\n", b"$1\r\nabc", b":x\r\n", &b"*1\r\n".repeat(99)] {
            assert_eq!(Value::parse(input), Err(Unparsed::Invalid), "{input:?}");
        }
    }
}
