//! Greetings, which hosts exchange until each has heard from all others.

use std::io;

use quorumbench_protocols::{Head, NodeId, Payload, Recipients, Transmit};
use quorumbench_transports::Transport;

use super::stage::{Hosted, LOOK_NS, Stage};

/// Kind of a greeting's frame.
pub(crate) const GREETING: u8 = Head::FIRST_FOREIGN_KIND + 0x10;

/// Greets the other hosts in the name of host `id` until each has answered, and is therefore connected.
pub(super) fn greet(id: u32, stage: &Stage<impl Hosted>, transport: &mut dyn Transport) -> io::Result<()> {
    let mut inbox = Vec::new();
    let mut silent: Vec<_> = (0..stage.hosts as u32).filter(|&host| host != id).map(NodeId).collect();
    while !(stage.control.stopped() || silent.is_empty()) {
        transport.send(&mut silent.iter().map(|&host| greeting(id, host, true)).collect())?;
        transport.recv(stage.control.clock().now() + LOOK_NS, &mut inbox)?;
        silent.retain(|&host| inbox.iter().all(|frame| frame.head.from != host));
        transport.send(&mut inbox.drain(..).filter_map(|frame| answer(id, &frame.head)).collect())?;
    }
    stage.greet();
    Ok(())
}

/// Returns the answer of host `id` to a greeting, if that asks for one.
pub(crate) fn answer(id: u32, head: &Head) -> Option<Transmit> {
    (head.words[0] > 0).then(|| greeting(id, head.from, false))
}

fn greeting(id: u32, to: NodeId, asks: bool) -> Transmit {
    let words = [u64::from(asks), 0, 0, 0, 0, 0];
    let head = Head { kind: GREETING, from: NodeId(id), words, ..Head::default() };
    Transmit { to: Recipients::One(to), head, body: Payload::EMPTY }
}
