//! The ring's transport as it is where receives take whole buffers.

use std::io;

use quorumbench_protocols::{Frame, Nanos, Transmit};
use quorumbench_transports::sleep::Sleep;
use quorumbench_transports::storage::{FileWrite, FileWritten};
use quorumbench_transports::uring::{Capabilities, Uring, probe};
use quorumbench_transports::{ConnectionStats, Counters, Mesh, Transport};

/// `Uring` as it is on Linux 6.1.
pub(crate) struct Uring61(Uring);

/// Why there can be no ring here, if there cannot.
pub(crate) fn no_ring() -> Option<String> {
    probe().err().map(|error| error.to_string())
}

impl Uring61 {
    pub(crate) fn join(mesh: Mesh) -> io::Result<Self> {
        Uring::join_with(mesh, Capabilities { incremental: false, zero_copy: true }).map(Self)
    }

    pub(crate) fn chunks_out(&mut self) -> usize {
        self.0.chunks_out()
    }
}

impl Transport for Uring61 {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.0.send(transmits)
    }

    fn open_control_connections(&mut self) {
        self.0.open_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.0.send_control(transmits)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        self.0.recv(deadline, inbox)
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.0.write_file(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.0.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<quorumbench_transports::ConnectionChange>) {
        self.0.connections(changes);
    }

    fn counters(&self) -> Counters {
        self.0.counters()
    }

    fn datagram_bytes(&self) -> Option<u16> {
        self.0.datagram_bytes()
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        self.0.connection_stats()
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        self.0.poll(now, inbox)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        self.0.listen(sleep);
    }
}
