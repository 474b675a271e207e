//! Fuzzes the sessions of etcd and `ZooKeeper` with a member's replies.

use std::sync::LazyLock;

use quorumbench_cli::fuzzing::sessions;
use quorumbench_config::spec::{Point, Spec};
use quorumbench_systems::{SessionBuffers, SystemRequest};

const REQUESTS: [SystemRequest<'_>; 8] = [
    SystemRequest::Put("/a", b"b"),
    SystemRequest::Get("/a"),
    SystemRequest::StaleGet("/a"),
    SystemRequest::Status,
    SystemRequest::Insert("/a", b"b"),
    SystemRequest::Swap("/a", b"b", 1),
    SystemRequest::Create("/a"),
    SystemRequest::Watch("/a", 0),
];

/// Chooses a session and a request by the first two bytes, and answers with the others. Returns the number of replies.
///
/// # Panics
/// If the session does, or answers a request that it never got.
pub fn receive(data: &[u8]) -> usize {
    static POINTS: LazyLock<Vec<Point>> = LazyLock::new(|| {
        let config = "name = 'fuzz'\ncluster.protocol = ['etcd', 'zookeeper']";
        Spec::parse(config, "fuzz.toml", &[]).unwrap_or_else(|error| panic!("{error}")).points()
    });
    let Some((&[choice, request], bytes)) = data.split_first_chunk() else { return 0 };
    let mut sessions: Vec<_> = POINTS.iter().flat_map(sessions).collect();
    let mut session = sessions.swap_remove(usize::from(choice % 128) % sessions.len());
    let input = if choice < 128 { bytes.to_vec() } else { in_grpc(bytes) };
    let mut buffers = SessionBuffers::default();
    let mut request = Some(REQUESTS[usize::from(request) % REQUESTS.len()]);
    for part in std::iter::once(&[][..]).chain(input.chunks(16)) {
        buffers.input.extend_from_slice(part);
        if let Some(request) = request.take_if(|_| session.is_ready()) {
            session.request(ID, request, &mut buffers);
        }
        if session.exchange(&mut buffers).is_err() {
            break;
        }
    }
    assert!(request.is_some() || buffers.replies.iter().all(|(id, _)| *id == ID), "{:?}", buffers.replies);
    buffers.replies.len()
}

/// Wraps a message in the frames of HTTP/2 that answer the first call, so that it reaches the parsers behind them.
fn in_grpc(message: &[u8]) -> Vec<u8> {
    let frame = |kind: u8, flags: u8, stream: u8, body: &[u8]| {
        [&(body.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, stream], body].concat()
    };
    let settings = frame(4, 0, 0, &[]);
    let status_200 = frame(1, 4, 1, &[0x88]);
    let data = frame(0, 0, 1, &[&[0], &(message.len() as u32).to_be_bytes()[..], message].concat());
    let trailers = frame(1, 5, 1, b"\x00\x0bgrpc-status\x010");
    [settings, status_200, data, trailers].concat()
}

const ID: u64 = 7;
