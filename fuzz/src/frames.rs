//! Fuzzes replicas of every protocol, and hosts of gossip and SWIM, with frames of peers and clients.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::LazyLock;

use bytes::Bytes;
use quorumbench_cli::fuzzing::feed;
use quorumbench_config::spec::{Point, Spec};
use quorumbench_protocols::{Frame, Head, NodeId};

const CONFIGS: [&str; 9] = [
    "cluster = { protocol = ['raft', 'multipaxos', 'zab', 'paxos', 'star', 'echo'], machine = 'kv', entry = 'forward' }",
    "cluster = { replicas = 1, machine = ['kv', 'null'] }",
    "cluster = { replicas = 1, machine = 'bank' }\ntransactions.cross = 0.0",
    "cluster = { protocol = ['tendermint', 'nakamoto'], replicas = 4 }",
    "cluster = { protocol = ['crdt-store', 'gossip-store', 'nwr'], machine = 'kv' }",
    "cluster = { protocol = 'gossip', transport = 'mem', nodes = 8, hosts = 2 }
     gossip = { style = ['rumor', 'anti-entropy', 'median-counter', 'plumtree'], exchange = 'push-pull' }",
    "cluster = { protocol = 'gossip', transport = 'mem', nodes = 8, hosts = 2 }
     load = { stream = [false, true], rate = 10 }
     gossip = { style = ['mesh', 'rumor'], interest = 'blind', max_message = '1kB', interval = '10ms' }",
    "cluster = { protocol = 'swim', transport = 'mem', nodes = 8, hosts = 2 }",
    "cluster = { protocol = ['raft', 'star'], replicas = 5, relays = ['tree:2', 'rotating:1'] }",
];

/// Numbers at the limits of arithmetic, for the highest values of a byte.
const LIMITS: [u64; 8] = [1 << 20, 1 << 32, (1 << 32) + 1, (1 << 62) - 1, 1 << 62, 1 << 63, u64::MAX - 1, u64::MAX];

/// Chooses a point by the first byte, and gives it the frames that the others stand for. Returns their number.
///
/// # Panics
/// If the node does, except for a whole snapshot that its state machine cannot read: a replica stops on purpose then.
pub fn receive(data: &[u8]) -> usize {
    static POINTS: LazyLock<Vec<Point>> = LazyLock::new(|| CONFIGS.into_iter().flat_map(points_of).collect());
    let Some((&choice, mut rest)) = data.split_first() else { return 0 };
    let point = &POINTS[usize::from(choice) % POINTS.len()];
    let frames: Vec<Frame> = std::iter::from_fn(|| take_frame(&mut rest)).collect();
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| feed(point, &frames)))
        && !panic.downcast_ref::<String>().is_some_and(|text| text.ends_with("cannot read a snapshot"))
    {
        resume_unwind(panic);
    }
    frames.len()
}

fn points_of(config: &str) -> Vec<Point> {
    let spec = Spec::parse(&format!("name = 'fuzz'\n{config}"), "fuzz.toml", &[]);
    spec.unwrap_or_else(|error| panic!("{error}")).points()
}

/// Takes a byte each for the kind, the sender, the group, the length and the six words, and then the body.
fn take_frame(data: &mut &[u8]) -> Option<Frame> {
    let (&[kind, from, group, len, ref words @ ..], rest) = data.split_first_chunk::<10>()?;
    let (body, rest) = rest.split_at(rest.len().min(len.into()));
    *data = rest;
    let word = |byte: u8| LIMITS.get(usize::from(!byte)).copied().unwrap_or(byte.into());
    let head = Head {
        kind,
        from: NodeId(word(from) as u32),
        group: (group % 2).into(),
        body_len: body.len() as u32,
        words: words.map(word),
        ..Head::default()
    };
    Some(Frame { head, body: Bytes::copy_from_slice(body).into() })
}
