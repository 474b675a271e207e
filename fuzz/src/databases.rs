//! Fuzzes the sessions of RESP, `PostgreSQL` and `MongoDB` with a server's replies, during the login and after it.

use quorumbench_cli::fuzzing::described_session;
use quorumbench_systems::{SessionBuffers, SystemRequest};

const START: &str = "name = 'fuzz'\ndurability = 'none'\nstart = ['a', '{client}']\nenv.A = '{secret}'\n";
const REQUESTS: [SystemRequest<'_>; 4] =
    [SystemRequest::Put("/a", b"b"), SystemRequest::Get("/a"), SystemRequest::Create("/a"), SystemRequest::Status];

const RESP: &str = "wire = 'resp'\nsettings.wait = 1";
const RESP_LOGIN: &[u8] = b"$0\r\n\r\n";
const POSTGRES: &str = "wire = 'postgres'";
const POSTGRES_LOGIN: &[u8] = b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05IZ\0\0\0\x05I";
const SCRAM_OFFER: &[u8] = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
const MONGODB: &str = "wire = 'mongodb'";
const MONGODB_LOGIN: &[u8] = b"\x22\0\0\0\0\0\0\0\x01\0\0\0\xdd\x07\0\0\0\0\0\0\0\x0d\0\0\0\x10ok\0\x01\0\0\0\0";

/// Lines of a description, the valid input before the request, and a function that leads the fuzzer's bytes to a deeper parser.
type Case = (&'static str, &'static [u8], fn(&[u8]) -> Vec<u8>);

const CASES: [Case; 16] = [
    (RESP, b"", <[u8]>::to_vec),
    (RESP, RESP_LOGIN, <[u8]>::to_vec),
    (RESP, RESP_LOGIN, bulk),
    (RESP, RESP_LOGIN, |bytes| [b"-", bytes, b"\r\n"].concat()),
    (RESP, RESP_LOGIN, |bytes| [bulk(b"cluster_enabled:1"), bulk(&[b"a b:1 myself - 0 0 ", bytes].concat())].concat()),
    (RESP, RESP_LOGIN, |bytes| {
        [&bulk(b"redis_mode:sentinel")[..], b"*1\r\n*4\r\n+ip\r\n+a\r\n+port\r\n", bytes].concat()
    }),
    (POSTGRES, b"", <[u8]>::to_vec),
    (POSTGRES, b"", |bytes| message(b'R', &[b"\0\0\0", bytes].concat())),
    (POSTGRES, SCRAM_OFFER, |bytes| message(b'R', &[b"\0\0\0\x0b", bytes].concat())),
    (POSTGRES, POSTGRES_LOGIN, |bytes| bytes.split_first().map_or(Vec::new(), |(&tag, body)| message(tag, body))),
    (POSTGRES, POSTGRES_LOGIN, |bytes| message(b'D', bytes)),
    (POSTGRES, POSTGRES_LOGIN, |bytes| message(b'E', &[b"C", bytes, b"\0\0"].concat())),
    (MONGODB, b"", <[u8]>::to_vec),
    ("wire = 'mongodb'\nclient_user = 'a'", MONGODB_LOGIN, op_msg),
    (MONGODB, MONGODB_LOGIN, op_msg),
    (MONGODB, MONGODB_LOGIN, |bytes| {
        op_msg(
            &[b"cursor", "writeErrors".as_bytes(), b"lastWrite"]
                .map(|name| [&[3], name, &[0], &document(bytes)].concat())
                .concat(),
        )
    }),
];

/// Chooses a case and a request by the first byte, and answers with the others. Returns the number of replies.
///
/// # Panics
/// If the session does, or answers the request twice.
pub fn receive(data: &[u8]) -> usize {
    let Some((&choice, bytes)) = data.split_first() else { return 0 };
    let (lines, login, frame) = CASES[usize::from(choice) % CASES.len()];
    let mut session = described_session(&format!("{START}{lines}")).expect("it is valid");
    let mut buffers = SessionBuffers::default();
    buffers.input.extend_from_slice(login);
    session.exchange(&mut buffers).expect("a valid login");
    if session.is_ready() {
        session.request(7, REQUESTS[usize::from(choice) / CASES.len() % REQUESTS.len()], &mut buffers);
    }
    for part in frame(bytes).chunks(16) {
        buffers.input.extend_from_slice(part);
        if session.exchange(&mut buffers).is_err() {
            break;
        }
    }
    assert!(matches!(buffers.replies[..], [] | [(7, _)]), "{:?}", buffers.replies);
    buffers.replies.len()
}

fn bulk(bytes: &[u8]) -> Vec<u8> {
    [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat()
}

/// Returns a message of `PostgreSQL`, and the one that ends a query.
fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag], &(body.len() as u32 + 4).to_be_bytes()[..], body, b"Z\0\0\0\x05I"].concat()
}

fn document(fields: &[u8]) -> Vec<u8> {
    [&(fields.len() as u32 + 5).to_le_bytes()[..], fields, &[0]].concat()
}

/// Returns a reply to the second message of a connection, with `ok` and these fields.
fn op_msg(fields: &[u8]) -> Vec<u8> {
    let body = document(&[b"\x10ok\0\x01\0\0\0", fields].concat());
    [[21 + body.len() as u32, 0, 2, 2013, 0].map(u32::to_le_bytes).as_flattened(), &[0], &body].concat()
}
