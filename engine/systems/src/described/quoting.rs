//! Quotes of what a server sent, for messages.

use std::io;

use crate::adapter::secret::redacted;

/// Quotes the beginning of some bytes, without the password, and with everything but printable ASCII escaped.
pub(crate) fn quote(bytes: &[u8]) -> String {
    let bytes = redacted(bytes.trim_ascii_end(), MAX_QUOTED_BYTES + 1);
    let more = if bytes.len() > MAX_QUOTED_BYTES { "..." } else { "" };
    let mut quoted = String::new();
    for &byte in bytes.iter().take(MAX_QUOTED_BYTES) {
        match byte {
            // JSON stays readable, and can be copied into a description.
            b' '..=b'~' => quoted.push(byte.into()),
            _ => quoted.extend(byte.escape_ascii().map(char::from)),
        }
    }
    format!("`{quoted}`{more}")
}

/// Quotes a message. Of one in HTTP, it quotes the first line and the body.
pub(crate) fn quote_message(message: &[u8]) -> String {
    match find(message, b"\r\n\r\n") {
        Some(end) => quote_http(&message[..end], &message[end + 4..]),
        None => quote(message),
    }
}

pub(super) fn quote_http(head: &[u8], body: &[u8]) -> String {
    let first_line = quote(head.split(|&byte| byte == b'\n').next().unwrap_or_default());
    if body.is_empty() { first_line } else { format!("{first_line} with the body {}", quote(body)) }
}

/// Returns the error for input that breaks the wire protocol. It ends the run, since a new connection would not cure it.
pub(super) fn malformed(problem: &str, input: &[u8]) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, format!("it sent {problem}: {}", quote(input)))
}

pub(super) fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    memchr::memmem::find(haystack, needle)
}

const MAX_QUOTED_BYTES: usize = 200;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quote_is_short_and_cannot_control_a_terminal() {
        assert_eq!(quote(b"{\"a\":\x1b[2J\xff\n}\r\n"), "`{\"a\":\\x1b[2J\\xff\\n}`");
        assert_eq!(quote(&[b'a'; 5000]), format!("`{}`...", "a".repeat(MAX_QUOTED_BYTES)));
    }
}
