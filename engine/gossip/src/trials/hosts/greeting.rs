//! Greetings, by which a host finds out whether it reaches all others, and they reach it.

use quorumbench_harness::cluster::PATIENCE;
use quorumbench_protocols::{Head, Nanos, NodeId, Payload, Recipients, Transmit};

/// Kind of a greeting's frame.
pub(super) const GREETING: u8 = Head::FIRST_FOREIGN_KIND + 0x10;

/// A host's greetings. It repeats them until they are answered, because a transport drops frames while it connects.
#[derive(Debug)]
pub(super) struct Greetings {
    id: NodeId,
    hosts: u32,
    /// Hosts that have not answered yet; `None` while the host greets nobody.
    silent: Option<Vec<u32>>,
    /// Repetitions so far. Unlike time, they do not run out while the host stands still.
    repetitions: u64,
    next_at: Nanos,
}

impl Greetings {
    pub(super) fn new(id: u32, hosts: u32) -> Self {
        Self { id: NodeId(id), hosts, silent: None, repetitions: 0, next_at: Nanos::ZERO }
    }

    /// Begins to greet all other hosts.
    pub(super) fn begin(&mut self) {
        let others = (0..self.hosts).filter(|&host| host != self.id.0);
        *self = Self { silent: Some(others.collect()), ..Self::new(self.id.0, self.hosts) };
    }

    /// Answers a greeting, or takes the answer to one.
    pub(super) fn receive(&mut self, head: &Head, transmits: &mut Vec<Transmit>) {
        if head.words[0] == ASKS {
            transmits.push(greeting(self.id, head.from, ANSWERS));
        } else if let Some(silent) = &mut self.silent {
            silent.retain(|&host| host != head.from.0);
        }
    }

    /// Sends the greetings that are due. Returns the silent hosts once there are none, or the host gives them up.
    pub(super) fn advance(&mut self, now: Nanos, transmits: &mut Vec<Transmit>) -> Option<Vec<u32>> {
        let silent = self.silent.as_ref()?;
        if silent.is_empty() || self.repetitions * REPEAT_NS > PATIENCE.as_nanos() as u64 {
            return self.silent.take();
        }
        if now >= self.next_at {
            self.next_at = now + REPEAT_NS;
            self.repetitions += 1;
            transmits.extend(silent.iter().map(|&host| greeting(self.id, NodeId(host), ASKS)));
        }
        None
    }
}

fn greeting(from: NodeId, to: NodeId, word: u64) -> Transmit {
    let head = Head { kind: GREETING, from, words: [word, 0, 0, 0, 0, 0], ..Head::default() };
    Transmit { to: Recipients::One(to), head, body: Payload::EMPTY }
}

const ANSWERS: u64 = 0;
const ASKS: u64 = 1;
const REPEAT_NS: u64 = 20_000_000;
