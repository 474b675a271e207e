//! The wire protocol `lines`: one line for each request and each reply, matched by an id.
//! `docs/reference/lines.md` specifies it.

use std::fmt::Write as _;
use std::io;
use std::sync::LazyLock;

use bytes::Buf as _;
use quorumbench_node::settings::quoting::brief;
use rustc_hash::FxHashMap;

use super::encoding::{put_key, put_value, value_of};
use super::quoting::{malformed, quote};
use crate::adapter::secret::{add_login, random_number, redacted};
use crate::adapter::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession};

pub(super) struct LinesSession {
    /// The member whose status it asks for. A driver answers for all of them.
    member: usize,
    max_line_bytes: usize,
    /// The id that the next request must have on the wire, if it is the first one to a driver.
    token: Option<u64>,
    /// The caller's id and the verb of each open request, by its id on the wire.
    open: FxHashMap<u64, (u64, Verb)>,
    /// The bytes at the start of the input that are known to have no end of line.
    scanned: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Put,
    Get,
    Stale,
    Status,
    Delete,
    Drop,
}

/// Returns the number by which a driver knows this run: the id of the first request on each connection. A driver that does not
/// check it takes it for an id like any other.
pub(super) fn driver_token() -> u64 {
    static TOKEN: LazyLock<u64> = LazyLock::new(|| {
        // A language whose numbers are doubles can echo 53 bits.
        let token = (1 << 52) | (random_number().expect("the kernel has random numbers") as u64 >> 12);
        add_login(&token.to_string());
        token
    });
    *TOKEN
}

impl LinesSession {
    pub(super) fn new(member: usize, max_line_bytes: usize, token: Option<u64>) -> Self {
        Self { member, max_line_bytes, token, open: FxHashMap::default(), scanned: 0 }
    }

    fn read_reply(&mut self, line: &[u8], replies: &mut Vec<(u64, SystemReply)>) -> io::Result<()> {
        let (id, rest) = split_word(line);
        let wire_id = number(id).ok_or_else(|| malformed(NO_REPLY, line))?;
        let (id, verb) =
            self.open.remove(&wire_id).ok_or_else(|| malformed("a reply with the id of no open request", line))?;
        // The usual reply needs no further parsing.
        if verb == Verb::Put && rest == b"ok" {
            replies.push((id, SystemReply::Done));
            return Ok(());
        }
        let (outcome, text) = split_word(rest);
        // Quotes have the caller's id in place of the token.
        let without_token = (id != wire_id).then(|| [format!("{id} ").as_bytes(), rest].concat());
        let line = without_token.as_deref().unwrap_or(line);
        let is = |word: &str| outcome.eq_ignore_ascii_case(word.as_bytes());
        let answered = || format!("it answered `{}` with {}", verb.name(), quote(line));
        let reply = match verb {
            Verb::Put | Verb::Delete | Verb::Drop if is("ok") => SystemReply::Done,
            Verb::Get | Verb::Stale if is("ok") => SystemReply::Value(value_of(text)),
            Verb::Status if is("ok") => {
                let status = status_of(text).ok_or_else(|| malformed(NO_STATUS, line))?;
                SystemReply::Status(MemberStatus { response: quote(line), ..status })
            }
            _ if is("refused") => SystemReply::Refused(answered()),
            _ if is("unknown") => SystemReply::Unknown(answered()),
            _ if is("failed") => SystemReply::Failed(answered()),
            _ => return Err(malformed(NO_REPLY, line)),
        };
        replies.push((id, reply));
        Ok(())
    }
}

impl SystemSession for LinesSession {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let (verb, key) = match request {
            SystemRequest::Put(key, _) => (Verb::Put, key),
            SystemRequest::Get(key) => (Verb::Get, key),
            SystemRequest::StaleGet(key) => (Verb::Stale, key),
            SystemRequest::Status => (Verb::Status, ""),
            SystemRequest::Delete(key) => (Verb::Delete, key),
            SystemRequest::DeleteAll(prefix) => (Verb::Drop, prefix),
            _ => return buffers.replies.push((id, SystemReply::Failed(format!("`lines` has no request {request:?}")))),
        };
        let wire_id = self.token.take().unwrap_or(id);
        self.open.insert(wire_id, (id, verb));
        let output = &mut buffers.output;
        output.extend_from_slice(itoa::Buffer::new().format(wire_id).as_bytes());
        // A constant length spares the most frequent request three calls of `memcpy`.
        if verb == Verb::Put {
            output.extend_from_slice(b" put ");
        } else {
            for text in [" ", verb.name(), " "] {
                output.extend_from_slice(text.as_bytes());
            }
        }
        put_key(output, key);
        if let SystemRequest::Put(_, value) = request {
            output.extend_from_slice(b" ");
            put_value(output, value);
        } else if verb == Verb::Status {
            let _ = write!(output, "{}", self.member);
        }
        output.extend_from_slice(b"\n");
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let SessionBuffers { input, replies, .. } = buffers;
        let (scanned, mut start) = (self.scanned, 0);
        for end in memchr::memchr_iter(b'\n', &input[scanned..]).map(|offset| scanned + offset + 1) {
            let line = input[start..end].trim_ascii_end();
            if end - start > self.max_line_bytes {
                return Err(malformed(TOO_LONG, line));
            }
            self.read_reply(line, replies)?;
            start = end;
        }
        input.advance(start);
        self.scanned = input.len();
        match input.first() {
            // A server of another protocol may never end its line.
            Some(first) if !first.is_ascii_digit() => Err(malformed(NO_REPLY, input)),
            _ if input.len() > self.max_line_bytes => Err(malformed(TOO_LONG, input)),
            _ => Ok(()),
        }
    }
}

impl Verb {
    const fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::Stale => "stale",
            Self::Status => "status",
            Self::Delete => "delete",
            Self::Drop => "drop",
        }
    }
}

/// Parses `ROLE TERM APPLIED [VERSION]`.
fn status_of(text: &[u8]) -> Option<MemberStatus> {
    let (role, rest) = split_word(text);
    let (term, rest) = split_word(rest);
    let (applied, version) = split_word(rest);
    let role = ["leader", "follower", "none"].into_iter().find(|name| role.eq_ignore_ascii_case(name.as_bytes()))?;
    Some(MemberStatus {
        serves: role != "none",
        leads: role == "leader",
        term: number(term)?,
        applied: number(applied)?,
        version: brief(&String::from_utf8_lossy(&redacted(version, usize::MAX))),
        ..MemberStatus::default()
    })
}

fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let (word, rest) = text.split_at(text.iter().position(|&byte| byte == b' ').unwrap_or(text.len()));
    (word, rest.trim_ascii_start())
}

fn number(word: &[u8]) -> Option<u64> {
    let append = |number: u64, digit: &u8| number.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?.into());
    word.iter().try_fold(0, append).filter(|_| !word.is_empty())
}

const NO_REPLY: &str = "a line that is not an id followed by ok, refused, unknown or failed";
const NO_STATUS: &str = "a status that is not leader, follower or none, followed by a term and an applied index";
const TOO_LONG: &str = "a line that is over 1 MiB longer than any value";

#[cfg(test)]
mod tests {
    use super::super::encoding::sample_value;
    use super::*;

    const REQUESTS: [SystemRequest<'_>; 4] = [
        SystemRequest::Put("/q/1", b"\x01\0\0\0\0\0\0\xffZZZZZZZZZZ"),
        SystemRequest::Get("/q/1"),
        SystemRequest::StaleGet("/q/2"),
        SystemRequest::Status,
    ];

    /// Answers the four requests with this input, in pieces of `step` bytes.
    fn exchange(input: &[u8], step: usize) -> io::Result<SessionBuffers> {
        let mut session = LinesSession::new(2, 100, None);
        let mut buffers = SessionBuffers::default();
        (7..).zip(REQUESTS).for_each(|(id, request)| session.request(id, request, &mut buffers));
        for piece in input.chunks(step) {
            buffers.input.extend_from_slice(piece);
            session.exchange(&mut buffers)?;
        }
        Ok(buffers)
    }

    #[test]
    fn requests_are_lines_as_the_manual_has_them() {
        let output = exchange(b"", 1).expect("no input").output;
        assert_eq!(output, "7 put q-1 01000000000000ffZZ\n8 get q-1\n9 stale q-2\n10 status 2\n");
    }

    #[test]
    fn only_the_first_request_to_a_driver_has_the_token_as_its_id() {
        let (mut session, mut buffers) = (LinesSession::new(0, 100, Some(99)), SessionBuffers::default());
        (7..9).for_each(|id| session.request(id, SystemRequest::Delete("/q/1"), &mut buffers));
        assert_eq!(buffers.output, "99 delete q-1\n8 delete q-1\n");
        buffers.input.extend_from_slice(b"8 ok\n99 ok\n");
        session.exchange(&mut buffers).expect("valid replies");
        assert_eq!(buffers.replies, [(8, SystemReply::Done), (7, SystemReply::Done)]);
    }

    #[test]
    fn replies_come_in_any_order_and_in_any_pieces() {
        let input = b"10 ok leader 3 40 v1.2 beta\r\n9 ok \n8 ok 0500000000000000\n7 OK\n";
        for step in [1, 5, input.len()] {
            let replies = exchange(input, step).expect("valid replies").replies;
            let [(10, SystemReply::Status(status)), rest @ ..] = &replies[..] else { panic!("{replies:?}") };
            assert_eq!((status.leads, status.term, status.applied, &*status.version), (true, 3, 40, "v1.2 beta"));
            let read = SystemReply::Value(Some(sample_value(5).into()));
            assert_eq!(rest, [(9, SystemReply::Value(None)), (8, read), (7, SystemReply::Done)]);
        }
    }

    #[test]
    fn each_kind_of_error_keeps_its_meaning() {
        let replies =
            exchange(b"7 unknown lost\n8 refused\n9 failed no such verb\n", 99).expect("valid replies").replies;
        let [(_, SystemReply::Unknown(_)), (_, SystemReply::Refused(_)), (_, SystemReply::Failed(why))] = &replies[..]
        else {
            panic!("{replies:?}")
        };
        assert!(why.contains("no such verb"), "{why}");
    }

    #[test]
    fn input_that_breaks_the_protocol_ends_the_run() {
        let endless = [b'7'; 101];
        for input in [
            &b"HTTP/1.1"[..],
            b"\n",
            b"7 yes\n",
            b"6 ok\n",
            b"7 ok\n7 ok\n",
            b"10 ok king 1 1\n",
            b"10 ok none\n",
            &endless,
        ] {
            let kind = exchange(input, 3).map(drop).map_err(|error| error.kind());
            assert_eq!(kind, Err(io::ErrorKind::PermissionDenied), "{}", quote(input));
        }
    }
}
