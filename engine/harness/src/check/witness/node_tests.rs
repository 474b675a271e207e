//! The traces of real nodes, verified.
#![expect(clippy::disallowed_types, reason = "a baseline is the smallest protocol to test with")]

use bytes::{Bytes, BytesMut};
use quorumbench_config::spec::MachineName;
use quorumbench_node::load::batch::{BatchHead, Writer};
use quorumbench_node::load::request::Request;
use quorumbench_node::replica::machine::Null;
use quorumbench_node::replica::node::{Node, StorageMode};
use quorumbench_protocols::baselines::Star;
use quorumbench_protocols::{Config, Frame, Head, Nanos, NodeId, Payload, Protocol, Transmit};

use super::{Trace, WitnessViolation};

fn node(id: NodeId) -> Node<Star, Null> {
    Node::new(id, Star::new(&Config { window: 2, ..Config::new(id, 3) }, 1), StorageMode::Immediate)
}

/// Returns the first batch of the client with the id 3.
fn submit() -> Frame {
    let mut chunk = BytesMut::new();
    let mut writer = Writer::new(&mut chunk, BatchHead::next(3, 0, 0, None));
    writer.command(|_| ());
    writer.command(|_| ());
    let body = Payload::from(writer.finish());
    Frame { head: Head { body_len: body.len() as u32, ..Request::Submit.head(NodeId(3)) }, body }
}

/// Returns a copy with the last bit flipped.
fn spoiled(body: &Payload) -> Payload {
    let mut bytes = body.pieces().concat();
    *bytes.last_mut().unwrap_or(&mut 0) ^= 1;
    Bytes::from(bytes).into()
}

/// A leader and its followers, traced as by `run --check`. One batch is changed on the way to a follower.
#[test]
fn a_follower_that_applies_other_bytes_under_a_batchs_name_is_found_in_the_traces() {
    let traces = |spoils: bool| {
        let mut nodes = [0, 1, 2].map(|id| node(NodeId(id)));
        nodes.iter_mut().for_each(Node::keep_trace);
        nodes[0].inbox.push(submit());
        for turn in 1..20 {
            for from in 0..nodes.len() {
                nodes[from].turn(Nanos(turn * 100_000_000));
                for Transmit { to, head, body } in std::mem::take(nodes[from].transmits()) {
                    for to in to.iter().filter(|to| to.0 < 3) {
                        let body = if spoils && to.0 == 2 { spoiled(&body) } else { body.clone() };
                        nodes[to.0 as usize].inbox.push(Frame { head, body });
                    }
                }
            }
            nodes[0].inbox.push(submit());
        }
        let mut trace = Trace::default();
        for (id, node) in (0..).zip(&mut nodes) {
            trace.add_replica(NodeId(id), node.take_trace());
        }
        trace
    };
    let honest = traces(false);
    let applied: Vec<_> = honest.replicas.iter().map(|replica| (replica.applied.len(), replica.stored.len())).collect();
    assert_eq!(applied, [(1, 1); 3]);
    assert_eq!(honest.replicas[0].applied, honest.replicas[2].applied);
    let Err(breach) = traces(true).verify(MachineName::Null) else { panic!("replica 2 applied something else") };
    assert!(matches!(breach, WitnessViolation::Diverged { replicas: [0, 2], .. }), "{breach}");
}
