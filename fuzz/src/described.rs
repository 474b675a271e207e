//! Fuzzes the sessions of described systems with a member's replies, in `lines` and in HTTP.

use quorumbench_cli::fuzzing::described_session;
use quorumbench_systems::{SessionBuffers, SystemRequest};

const START: &str = "name = 'fuzz'\ndurability = 'none'\nstart = ['a', '{client}']\n";
const HTTP: &str = r#"[http]
put = "PUT /{key} {value}"
get = "GET /{key}"
stale_get = "GET /{key_base64}"
found = '"{value_base64}"'
status = "GET /"
leads = "{peer}"
term = "term {n}"
applied = "{n} applied"
error = "error"
"#;
const REQUESTS: [SystemRequest<'_>; 4] =
    [SystemRequest::Put("/a", b"b"), SystemRequest::Get("/a"), SystemRequest::StaleGet("/a"), SystemRequest::Status];
/// Valid bytes before and after the fuzzer's, which lead these to the deeper parsers. The flag is set for HTTP.
const FRAMES: [(bool, &str, &str); 8] = [
    (false, "", ""),
    (false, "7 ", "\n"),
    (false, "7 ok ", "\n"),
    (false, "7 ok leader ", "\n"),
    (true, "", ""),
    (true, "HTTP/1.1 200 OK\r\n", "\r\n\r\n"),
    (true, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "\r\n0\r\n\r\n"),
    (true, "HTTP/1.1 200 OK\r\nContent-Length: 32\r\n\r\n", "                                "),
];

/// Chooses a wire protocol and a request by the first byte, and answers with the others. Returns the number of replies.
///
/// # Panics
/// If the session does, or answers the request twice.
pub fn receive(data: &[u8]) -> usize {
    let Some((&choice, bytes)) = data.split_first() else { return 0 };
    let (is_http, before, after) = FRAMES[usize::from(choice) % FRAMES.len()];
    let mut session = described_session(&format!("{START}{}", if is_http { HTTP } else { "" })).expect("it is valid");
    let mut buffers = SessionBuffers::default();
    session.request(7, REQUESTS[usize::from(choice) / FRAMES.len() % REQUESTS.len()], &mut buffers);
    for part in [before.as_bytes(), bytes, after.as_bytes()].concat().chunks(16) {
        buffers.input.extend_from_slice(part);
        if session.exchange(&mut buffers).is_err() {
            break;
        }
    }
    assert!(matches!(buffers.replies[..], [] | [(7, _)]), "{:?}", buffers.replies);
    buffers.replies.len()
}
