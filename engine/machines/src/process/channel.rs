//! Messages between a run and its child processes, over a pair of sockets, and with agents on other hosts, over pipes.
//!
//! Each message is a length of four bytes followed by the postcard encoding. Long data is sent in pieces, which bounds the
//! length and avoids a second copy of everything. The length's highest bit marks a message that an agent may hold back.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{RecvFlags, Shutdown, recv, shutdown};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Most bytes of a message. The longest hold three histograms of at most 1 MB each.
const MAX_BYTES: usize = 16 << 20;

/// Sending end of a channel. Clones share it, and messages do not interleave.
#[derive(Clone, Debug)]
pub struct Outlet {
    stream: Arc<Mutex<File>>,
}

impl Outlet {
    pub fn new(stream: impl Into<OwnedFd>) -> Self {
        Self { stream: Arc::new(Mutex::new(File::from(stream.into()))) }
    }

    pub fn send(&self, message: &impl Serialize) -> io::Result<()> {
        self.send_marked(message, 0)
    }

    /// Sends a message of any length, for [`Inlet::receive_in_pieces`]. No other may be sent meanwhile.
    pub fn send_in_pieces(&self, message: &impl Serialize) -> io::Result<()> {
        let bytes = postcard::to_allocvec(message).map_err(io::Error::other)?;
        let pieces = bytes.chunks(MAX_BYTES / 2);
        (0..pieces.len()).rev().zip(pieces).try_for_each(|(following, piece)| self.send(&(following, piece)))
    }

    /// Sends a message that the run needs only after the point. Such messages keep their order among each other.
    pub fn send_for_later(&self, message: &impl Serialize) -> io::Result<()> {
        self.send_marked(message, LATER)
    }

    fn send_marked(&self, message: &impl Serialize, mark: u32) -> io::Result<()> {
        let mut bytes = postcard::to_extend(message, vec![0; PREFIX]).map_err(io::Error::other)?;
        let length = bytes.len() - PREFIX;
        assert!(length <= MAX_BYTES, "a long message must be sent in pieces");
        bytes[..PREFIX].copy_from_slice(&(length as u32 | mark).to_le_bytes());
        self.stream.lock().write_all(&bytes)
    }

    /// Sends no more, if it is a socket.
    pub fn end(&self) {
        let _ = shutdown(&*self.stream.lock(), Shutdown::Write);
    }

    /// Closes the channel in both directions, if it is a socket.
    pub fn close(&self) {
        let _ = shutdown(&*self.stream.lock(), Shutdown::Both);
    }
}

/// Receiving end of a channel.
#[derive(Debug)]
pub struct Inlet {
    stream: File,
    buffer: Vec<u8>,
}

impl Inlet {
    pub fn new(stream: impl Into<OwnedFd>) -> Self {
        Self { stream: File::from(stream.into()), buffer: Vec::new() }
    }

    /// Removes the time limit on receiving.
    pub fn wait_for_ever(&self) {
        let _ = set_socket_timeout(&self.stream, Timeout::Recv, None);
    }

    /// Waits for the next message. `None` once the other end is closed and everything has been received.
    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        match read_message(&mut self.stream, &mut self.buffer) {
            Ok(Some(_)) => {
                postcard::from_bytes(&self.buffer[PREFIX..]).map(Some).map_err(|error| unfit(error.to_string()))
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(self
                .text_from(&self.buffer)
                .map_or(error, |text| unfit(format!("the text {text:?} in place of a message")))),
            other => other.map(|_| None),
        }
    }

    /// Waits for the next message of [`Outlet::send_in_pieces`]. `None` if the other end is closed first.
    pub fn receive_in_pieces<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        let mut bytes = Vec::new();
        while let Some((following, piece)) = self.receive::<(usize, Vec<u8>)>()? {
            bytes.extend(piece);
            if following == 0 {
                return postcard::from_bytes(&bytes).map(Some).map_err(|error| unfit(error.to_string()));
            }
        }
        Ok(None)
    }

    /// Returns the line of text that begins with `prefix`, as far as it has arrived; `None` if that is no text.
    fn text_from(&self, prefix: &[u8]) -> Option<String> {
        let mut rest = [0; MAX_QUOTED_BYTES];
        let count = recv(&self.stream, &mut rest, RecvFlags::DONTWAIT).map_or(0, |(count, _)| count);
        let bytes = [prefix, &rest[..count]].concat();
        let text = bytes.utf8_chunks().next()?.valid().trim_start();
        text.split(['\n', '\0']).next().filter(|line| !line.is_empty()).map(str::to_owned)
    }
}

/// The time at which the run needs a message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Urgency {
    Now,
    /// After the point.
    Later,
}

/// Reads the next message into `buffer`, with its length and without decoding it. `None` at the end of the stream.
pub(crate) fn read_message(stream: &mut impl Read, buffer: &mut Vec<u8>) -> io::Result<Option<Urgency>> {
    let mut prefix = [0; PREFIX];
    // Unlike `read`, this goes on after a signal, which interrupts a socket that has a timeout.
    match stream.read_exact(&mut prefix[..1]) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        first => first?,
    }
    stream.read_exact(&mut prefix[1..])?;
    buffer.clear();
    buffer.extend_from_slice(&prefix);
    let marked = u32::from_le_bytes(prefix);
    let length = (marked & !LATER) as usize;
    if length > MAX_BYTES {
        return Err(unfit(format!("a message of {length} bytes")));
    }
    buffer.resize(PREFIX + length, 0);
    stream.read_exact(&mut buffer[PREFIX..])?;
    Ok(Some(if marked & LATER == 0 { Urgency::Now } else { Urgency::Later }))
}

fn unfit(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

const PREFIX: usize = size_of::<u32>();
const MAX_QUOTED_BYTES: usize = 200;
const LATER: u32 = 1 << 31;

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    fn pair() -> (Outlet, Inlet) {
        let (one, other) = UnixStream::pair().expect("a pair of sockets");
        (Outlet::new(one), Inlet::new(other))
    }

    #[test]
    fn messages_come_out_as_they_went_in() {
        let (outlet, mut inlet) = pair();
        let sent = ["", "one", &"x".repeat(100_000)];
        let sender = {
            let (outlet, sent) = (outlet.clone(), sent.map(str::to_owned));
            std::thread::spawn(move || sent.iter().for_each(|text| outlet.send(text).expect("sent")))
        };
        sent.iter().for_each(|text| assert_eq!(inlet.receive::<String>().expect("one more"), Some((*text).to_owned())));
        sender.join().expect("it sends");
        drop(outlet);
        assert_eq!(inlet.receive::<String>().expect("the end"), None);
    }

    #[test]
    fn a_message_in_pieces_may_exceed_the_limit() {
        let (outlet, mut inlet) = pair();
        let long = "x".repeat(MAX_BYTES + 1);
        std::thread::scope(|scope| {
            scope.spawn(|| outlet.send_in_pieces(&long).expect("sent"));
            assert!(inlet.receive_in_pieces::<String>().expect("a message").as_ref() == Some(&long));
        });
    }

    #[test]
    fn text_in_place_of_a_message_is_quoted() {
        let (outlet, mut inlet) = pair();
        outlet.stream.lock().write_all(b"\nYou have \x1b[1mmail\nmore").expect("room in the socket");
        let error = inlet.receive::<String>().expect_err("no message");
        assert_eq!(error.to_string(), r#"the text "You have \u{1b}[1mmail" in place of a message"#);
    }

    #[test]
    fn a_malformed_message_is_an_error() {
        let cases: [(&[u8], _); 4] = [
            (&[0xff; 4], io::ErrorKind::InvalidData),
            (&[4, 0], io::ErrorKind::UnexpectedEof),
            (&[4, 0, 0, 0, 3], io::ErrorKind::UnexpectedEof),
            (&[2, 0, 0, 0, 9, b'x'], io::ErrorKind::InvalidData),
        ];
        for (bytes, kind) in cases {
            let (outlet, mut inlet) = pair();
            outlet.stream.lock().write_all(bytes).expect("room in the socket");
            drop(outlet);
            assert_eq!(inlet.receive::<String>().expect_err("no message").kind(), kind, "{bytes:?}");
        }
    }
}
