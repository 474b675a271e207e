//! Holds back a turn's bare heads while a client on the same thread answers, so that they share a send with what follows.
//!
//! A leader that commits tells its client, and in Multi-Paxos and ZAB its followers too. A client in a closed loop sends its
//! next batches at once, so the followers get another send a moment later. A send costs microseconds, whatever it carries.

use std::{fmt, io};

use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Recipients, Transmit};

use crate::sleep::Sleep;
use crate::storage::{FileWrite, FileWritten};
use crate::{ConnectionChange, ConnectionStats, Counters, Transport};

/// The transport of a replica that shares its thread with clients.
///
/// If a `send` has frames for these clients, and the frames for all others are the protocol's and have no payload, the latter
/// wait for the next `send`. They leave by themselves as soon as the replica looks for input and finds none.
pub struct Cork {
    inner: Box<dyn Transport>,
    clients: Vec<NodeId>,
    held: Vec<Transmit>,
}

impl Cork {
    /// Wraps the transport of a replica on the thread of `clients`.
    pub fn new(inner: Box<dyn Transport>, clients: Vec<NodeId>) -> Self {
        Self { inner, clients, held: Vec::new() }
    }

    fn release(&mut self) -> io::Result<()> {
        if self.held.is_empty() {
            return Ok(());
        }
        self.inner.send(&mut self.held)?;
        self.inner.flush()
    }
}

impl Transport for Cork {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        if !self.held.is_empty() {
            transmits.splice(..0, self.held.drain(..));
            return self.inner.send(transmits);
        }
        let is_answer = |sent: &Transmit| matches!(sent.to, Recipients::One(to) if self.clients.contains(&to));
        let may_wait = |sent: &Transmit| sent.head.kind < Head::FIRST_FOREIGN_KIND && sent.body.is_empty();
        if transmits.iter().all(|sent| may_wait(sent) || is_answer(sent)) && transmits.iter().any(is_answer) {
            self.held.extend(transmits.extract_if(.., |sent| !is_answer(sent)));
        }
        self.inner.send(transmits)
    }

    fn open_control_connections(&mut self) {
        self.inner.open_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.inner.send_control(transmits)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        self.release()?;
        self.inner.recv(deadline, inbox)
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.inner.write_file(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.inner.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        self.inner.connections(changes);
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        self.inner.connection_stats()
    }

    fn counters(&self) -> Counters {
        self.inner.counters()
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let has_work = self.inner.poll(now, inbox)? || !self.held.is_empty();
        if inbox.is_empty() {
            self.release()?;
        }
        Ok(has_work)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        if !self.held.is_empty() {
            sleep.end_by(Nanos::ZERO);
        }
        self.inner.listen(sleep);
    }

    fn datagram_bytes(&self) -> Option<u16> {
        self.inner.datagram_bytes()
    }
}

impl fmt::Debug for Cork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cork").field("clients", &self.clients).field("held", &self.held).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorumbench_protocols::Payload;

    use super::*;
    use crate::mem::{self, Mem};
    use crate::{Clock, Options};

    const FOLLOWER: u32 = 1;
    const CLIENT: u32 = 2;
    const ANSWER: u8 = Head::FIRST_FOREIGN_KIND;

    /// Returns a leader, its follower, and the client on its thread.
    fn nodes() -> (Cork, Mem, Mem) {
        let [leader, follower, client] = mem::mesh(3, Clock::start(), &Options::default()).try_into().expect("three");
        (Cork::new(Box::new(leader), vec![NodeId(CLIENT)]), follower, client)
    }

    /// Sends frames, each given by its recipient, kind and payload.
    fn send(from: &mut impl Transport, frames: &[(u32, u8, &'static str)]) {
        let transmit = |&(to, kind, body): &(u32, u8, &'static str)| Transmit {
            to: Recipients::One(NodeId(to)),
            head: Head { kind, ..Head::default() },
            body: Payload::from(Bytes::from(body)),
        };
        from.send(&mut frames.iter().map(transmit).collect()).expect("mailboxes do not fail");
    }

    /// Returns the kinds of the frames that have arrived.
    fn poll(node: &mut impl Transport) -> Vec<u8> {
        let mut inbox = Vec::new();
        node.poll(Nanos::ZERO, &mut inbox).expect("mailboxes do not fail");
        inbox.iter().map(|frame| frame.head.kind).collect()
    }

    #[test]
    fn a_commit_leaves_with_the_next_proposal() {
        let (mut leader, mut follower, mut client) = nodes();
        send(&mut leader, &[(FOLLOWER, 1, ""), (CLIENT, ANSWER, "result")]);
        assert_eq!((poll(&mut follower), poll(&mut client)), (vec![], vec![ANSWER]));
        send(&mut client, &[(0, ANSWER, "batch")]);
        assert_eq!((poll(&mut leader), poll(&mut follower)), (vec![ANSWER], vec![]));
        send(&mut leader, &[(FOLLOWER, 2, ""), (CLIENT, ANSWER, "")]);
        assert_eq!(poll(&mut follower), [1, 2], "in order, and not held again");
    }

    #[test]
    fn a_commit_leaves_alone_if_the_client_sends_nothing() {
        let (mut leader, mut follower, _client) = nodes();
        send(&mut leader, &[(FOLLOWER, 1, ""), (CLIENT, ANSWER, "")]);
        assert_eq!((poll(&mut leader), poll(&mut follower)), (vec![], vec![1]));
    }

    #[test]
    fn nothing_waits_without_an_answer_or_beside_a_payload_or_another_clients_answer() {
        let (mut leader, mut follower, _client) = nodes();
        send(&mut leader, &[(FOLLOWER, 1, "")]);
        assert_eq!(poll(&mut follower), [1]);
        send(&mut leader, &[(FOLLOWER, 2, ""), (FOLLOWER, 3, "batch"), (CLIENT, ANSWER, "")]);
        assert_eq!(poll(&mut follower), [2, 3]);
        send(&mut leader, &[(FOLLOWER, ANSWER, ""), (CLIENT, ANSWER, "")]);
        assert_eq!(poll(&mut follower), [ANSWER]);
    }
}
