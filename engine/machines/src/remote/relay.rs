//! The way of a node's messages through its agent. A node never waits for the link to the conductor, however slow that is.
//!
//! Messages that the conductor needs only after the point are held until it asks for them, so that they delay no others.

use std::io::{self, BufReader, Read};
use std::sync::mpsc;
use std::thread;

use parking_lot::Mutex;

use crate::process::channel::{self, Urgency};

/// Messages of one node that can wait, in pieces.
#[derive(Debug, Default)]
pub(super) struct Held(Mutex<Vec<Vec<u8>>>);

impl Held {
    fn push(&self, message: &[u8]) {
        let mut pieces = self.0.lock();
        match pieces.last_mut().filter(|piece| piece.len() < MAX_PIECE_BYTES) {
            Some(piece) => piece.extend_from_slice(message),
            None => pieces.push(message.to_vec()),
        }
    }

    /// Hands all messages to `send`, and forgets them.
    pub(super) fn release(&self, send: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let pieces = std::mem::take(&mut *self.0.lock());
        pieces.iter().flat_map(|piece| piece.chunks(MAX_PIECE_BYTES)).try_for_each(send)
    }
}

/// Reads a node's messages until its end. Those that can wait go to `held`, and the others to `send`.
pub(super) fn relay(node: impl Read + Send, held: &Held, mut send: impl FnMut(&[u8]) -> io::Result<()>) {
    let (queue, queued) = mpsc::channel();
    let read = move || {
        let (mut node, mut message) = (BufReader::with_capacity(MAX_PIECE_BYTES, node), Vec::new());
        while let Ok(Some(urgency)) = channel::read_message(&mut node, &mut message) {
            match urgency {
                Urgency::Later => held.push(&message),
                Urgency::Now => drop(queue.send(message.clone())),
            }
        }
    };
    thread::scope(|scope| {
        scope.spawn(read);
        // If the conductor is gone, this process is about to end.
        let _ = queued.into_iter().try_for_each(|message| message.chunks(MAX_PIECE_BYTES).try_for_each(&mut send));
    });
}

/// Most bytes that are sent at once. The agent's answers wait for one such piece.
const MAX_PIECE_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::net::UnixStream;

    use super::*;
    use crate::process::channel::{Inlet, Outlet};

    /// Returns the messages in these bytes.
    fn messages(bytes: &[u8]) -> Vec<String> {
        let (mut writer, reader) = UnixStream::pair().expect("a pair of sockets");
        let mut inlet = Inlet::new(reader);
        thread::scope(|scope| {
            scope.spawn(move || writer.write_all(bytes).expect("written"));
            std::iter::from_fn(|| inlet.receive().expect("a message")).collect()
        })
    }

    #[test]
    fn a_node_does_not_wait_for_a_stalled_conductor_and_its_traces_delay_nothing() {
        let (of_node, of_agent) = UnixStream::pair().expect("a pair of sockets");
        let (held, mut sent) = (Held::default(), Vec::new());
        // Either kind is far more than a socket holds.
        let [status, trace] = ["s", "t"].map(|letter| vec![letter.repeat(10_000); 300]);
        let (finished, wait) = mpsc::channel::<()>();
        thread::scope(|scope| {
            scope.spawn(|| {
                let outlet = Outlet::new(of_node);
                for (status, trace) in status.iter().zip(&trace) {
                    outlet.send(status).and_then(|()| outlet.send_for_later(trace)).expect("sent");
                }
                drop(finished);
            });
            relay(of_agent, &held, |bytes| {
                let _ = wait.recv();
                sent.write_all(bytes)
            });
        });
        assert_eq!(messages(&sent), status);
        sent.clear();
        held.release(|bytes| sent.write_all(bytes)).expect("released");
        assert_eq!(messages(&sent), trace);
    }
}
