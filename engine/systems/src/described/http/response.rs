//! An incremental parser of HTTP/1.1 responses (RFC 9112).

use std::io;
use std::time::Duration;

use bytes::{Buf as _, BytesMut};

use super::super::quoting::{find, malformed, quote_http};

#[derive(Debug, Default)]
pub(crate) struct Response {
    pub(super) code: u16,
    /// The status line and the headers.
    pub(super) head: BytesMut,
    pub body: BytesMut,
    /// True if the server takes no further request on this connection.
    pub(super) closes: bool,
    pub(super) retry_after: Option<Duration>,
}

pub(crate) struct ResponseParser {
    max_body_bytes: usize,
    response: Response,
    state: State,
}

/// The part of a response that comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Head,
    /// A body of this length.
    Body(usize),
    BodyUntilClose,
    ChunkSize,
    /// A chunk of this length, and the end of its line.
    Chunk(usize),
    Trailers,
}

impl Response {
    pub(super) fn quote(&self) -> String {
        quote_http(&self.head, &self.body)
    }
}

impl ResponseParser {
    pub(crate) fn new(max_body_bytes: usize) -> Self {
        Self { max_body_bytes, response: Response::default(), state: State::Head }
    }

    /// Consumes input up to the end of the next response; `None` if that has not arrived. `is_at_end` says that the server has
    /// closed the connection.
    pub(crate) fn parse(&mut self, input: &mut BytesMut, is_at_end: bool) -> io::Result<Option<Response>> {
        loop {
            match self.state {
                State::Head => match self.parse_head(input)? {
                    Some(state) => self.state = state,
                    None => return Ok(None),
                },
                State::Body(length) => {
                    self.admit(length, input)?;
                    if input.len() < length {
                        return Ok(None);
                    }
                    self.response.body = input.split_to(length);
                    return Ok(Some(self.finish()));
                }
                State::BodyUntilClose => {
                    self.admit(input.len(), input)?;
                    if !is_at_end {
                        return Ok(None);
                    }
                    self.state = State::Body(input.len());
                }
                State::ChunkSize => {
                    let invalid = || malformed("an invalid chunk", input);
                    let httparse::Status::Complete((used, size)) =
                        httparse::parse_chunk_size(input).map_err(|_| invalid())?
                    else {
                        return if input.len() > MAX_HEAD_BYTES { Err(invalid()) } else { Ok(None) };
                    };
                    input.advance(used);
                    let size = usize::try_from(size).unwrap_or(usize::MAX);
                    self.admit(size, input)?;
                    self.state = if size == 0 { State::Trailers } else { State::Chunk(size) };
                }
                State::Chunk(size) => {
                    let Some(end) = input.get(size..size + CRLF.len()) else { return Ok(None) };
                    if end != CRLF {
                        return Err(malformed("a chunk that is longer than its size", input));
                    }
                    self.response.body.extend_from_slice(&input[..size]);
                    input.advance(size + CRLF.len());
                    self.state = State::ChunkSize;
                }
                State::Trailers => {
                    let Some(length) = find(input, CRLF) else {
                        return if input.len() > MAX_HEAD_BYTES { Err(malformed(LONG_HEAD, input)) } else { Ok(None) };
                    };
                    input.advance(length + CRLF.len());
                    if length == 0 {
                        return Ok(Some(self.finish()));
                    }
                }
            }
        }
    }

    /// Consumes a head, and returns the state after it (section 6.3); `None` if the head has not arrived.
    fn parse_head(&mut self, input: &mut BytesMut) -> io::Result<Option<State>> {
        if input.is_empty() {
            return Ok(None);
        }
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        let length = match head.parse(input) {
            Ok(httparse::Status::Complete(length)) => length,
            Ok(httparse::Status::Partial) if input.len() <= MAX_HEAD_BYTES => return Ok(None),
            Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
                return Err(malformed(LONG_HEAD, input));
            }
            Err(_) => return Err(malformed("something other than HTTP/1.1 without TLS", input)),
        };
        let header = |name: &str| head.headers.iter().find(|it| it.name.eq_ignore_ascii_case(name)).map(|it| it.value);
        let lists = |name: &str, token: &str| {
            let mut tokens = header(name).unwrap_or_default().split(|&byte| byte == b',');
            tokens.any(|each| each.trim_ascii().eq_ignore_ascii_case(token.as_bytes()))
        };
        let code = head.code.unwrap_or_default();
        let state = match (code, header("content-length")) {
            (100..200, _) => State::Head,
            (204 | 304, _) => State::Body(0),
            _ if lists("transfer-encoding", "chunked") => State::ChunkSize,
            (_, Some(digits)) => {
                let length = str::from_utf8(digits).ok().and_then(|digits| digits.trim().parse().ok());
                State::Body(length.ok_or_else(|| malformed("an invalid Content-Length", digits))?)
            }
            (_, None) => State::BodyUntilClose,
        };
        let is_kept_alive =
            if head.version == Some(0) { lists("connection", "keep-alive") } else { !lists("connection", "close") };
        let closes = !is_kept_alive || state == State::BodyUntilClose;
        let retry_after = header("retry-after").map(retry_after);
        self.response = Response { code, head: input.split_to(length), body: BytesMut::new(), closes, retry_after };
        Ok(Some(state))
    }

    /// Refuses further bytes of the body if they would pass its limit.
    fn admit(&self, bytes: usize, input: &[u8]) -> io::Result<()> {
        if self.response.body.len().saturating_add(bytes) <= self.max_body_bytes {
            return Ok(());
        }
        let start = if self.response.body.is_empty() { input } else { &self.response.body };
        let start = if start.is_empty() { &self.response.head } else { start };
        Err(malformed("a response that is over 1 MiB larger than any value", start))
    }

    fn finish(&mut self) -> Response {
        self.state = State::Head;
        std::mem::take(&mut self.response)
    }
}

/// Parses the value of `Retry-After` (RFC 9110, section 10.2.3). A date counts as one second.
fn retry_after(value: &[u8]) -> Duration {
    let seconds = str::from_utf8(value).ok().and_then(|digits| digits.trim().parse().ok());
    Duration::from_secs(seconds.unwrap_or(1).min(MAX_RETRY_AFTER_S))
}

const MAX_RETRY_AFTER_S: u64 = 10;
const CRLF: &[u8] = b"\r\n";
const MAX_HEADERS: usize = 100;
const MAX_HEAD_BYTES: usize = 64 << 10;
const LONG_HEAD: &str = "more than 100 headers, or more than 64 KiB of them";

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the code, the body and `closes` of each response. The connection closes after the input.
    fn responses(input: &[u8], step: usize) -> io::Result<Vec<(u16, String, bool)>> {
        let mut parser = ResponseParser::new(20);
        let mut buffer = BytesMut::new();
        let mut all = Vec::new();
        for piece in input.chunks(step).chain([&[][..]]) {
            buffer.extend_from_slice(piece);
            while let Some(Response { code, body, closes, .. }) = parser.parse(&mut buffer, piece.is_empty())? {
                all.push((code, String::from_utf8_lossy(&body).into_owned(), closes));
            }
        }
        Ok(all)
    }

    #[test]
    fn section_6_3_a_body_ends_by_its_length_its_last_chunk_or_the_end_of_the_connection() {
        let input = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-LENGTH: 2\r\n\r\nab\
            HTTP/1.1 204 No Content\r\n\r\n\
            HTTP/1.1 500 Oops\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\ncd\r\na\r\n0123456789\r\n0\r\nA: b\r\n\r\n\
            HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nContent-Length: 0\r\n\r\n\
            HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\ne\
            HTTP/1.1 404 Not Found\r\n\r\nnone";
        let expected = [
            (200, "ab", false),
            (204, "", false),
            (500, "cd0123456789", false),
            (200, "", false),
            (200, "e", true),
            (404, "none", true),
        ];
        for step in [1, 7, input.len()] {
            assert_eq!(responses(input, step).expect("valid HTTP"), expected.map(|(a, b, c)| (a, b.to_owned(), c)));
        }
    }

    #[test]
    fn garbage_and_oversized_responses_end_the_run() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        for input in [
            "7 ok\n".to_owned(),
            "HTTP/1.1 200 OK\r\nContent-Length: 21\r\n\r\n".into(),
            "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n".into(),
            format!("HTTP/1.1 200 OK\r\n\r\n{}", "a".repeat(21)),
            format!("HTTP/1.1 200 OK\r\nA: {}", "a".repeat(2 * MAX_HEAD_BYTES)),
            format!("{chunked}ffffffffffffffff\r\n"),
            format!("{chunked}1\r\nabc\r\n"),
            format!("{chunked}{}", "1\r\na\r\n".repeat(21)),
        ] {
            let kind = responses(input.as_bytes(), 4096).map_err(|error| error.kind());
            assert_eq!(kind, Err(io::ErrorKind::PermissionDenied), "{input:.80}");
        }
    }
}
