//! Bare TCP.

use std::collections::VecDeque;
use std::io::{IoSlice, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};

use bytes::{Buf, Bytes};
use quorumbench_transports::socket;
use rustix::buffer::spare_capacity;

use crate::{BareEnd, MAX_TURN_BYTES};

pub(crate) struct TcpEnd(TcpStream);

impl BareEnd for TcpEnd {
    fn connect() -> [Self; 2] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let dialled = TcpStream::connect(listener.local_addr().expect("an address")).expect("it listens");
        [dialled, listener.accept().expect("it was dialled").0].map(|stream| {
            socket::tune(&stream, socket::AUTO).and(stream.set_nonblocking(true)).expect("options");
            Self(stream)
        })
    }

    fn write(&mut self, queue: &mut VecDeque<Bytes>) {
        if queue.is_empty() {
            return;
        }
        let blocks: Vec<IoSlice<'_>> = queue.iter().map(|block| IoSlice::new(block)).collect();
        let mut written = self.0.write_vectored(&blocks).unwrap_or_default();
        while let Some(block) = queue.front_mut().filter(|_| written > 0) {
            let part = written.min(block.len());
            block.advance(part);
            written -= part;
            if block.is_empty() {
                queue.pop_front();
            }
        }
    }

    fn read(&mut self) -> Option<Bytes> {
        // The allocator hands out the memory that was freed last, which is still in the cache.
        let mut block = Vec::with_capacity(MAX_TURN_BYTES);
        rustix::io::read(&self.0, spare_capacity(&mut block)).ok().filter(|&len| len > 0).map(|_| block.into())
    }
}

impl AsFd for TcpEnd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
