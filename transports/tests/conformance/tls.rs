//! Properties of TLS over TCP: only nodes of the run take part, and a full link costs frames but not the session.

use std::io;

use quorumbench_protocols::{Head, NodeId, Payload, Prng, Transmit};
use quorumbench_transports::quic::Authority;
use quorumbench_transports::tls::Tls;
use quorumbench_transports::tokio_tcp::TokioTcp;
use quorumbench_transports::uring::Uring;
use quorumbench_transports::{Clock, Mesh, Options, Transport};

use crate::harness::{Cluster, OverSockets, RUN, Socketed, UnderTest, authority, is_payload, payload, transmit, until};

macro_rules! socketed {
    ($($transport:ty),+) => {$(
        impl Socketed for Tls<$transport> {
            type Raw = crate::raw::RawTcp;
            const COPIES: u64 = 1;
            const MIN_CHUNK_BYTES: usize = 256 << 10;

            fn join(mesh: Mesh) -> io::Result<Self> {
                Tls::join(mesh)
            }

            fn chunks_out(&mut self) -> usize {
                panic!("TLS keeps its plaintext in a pool without a limit")
            }
        }
    )+};
}
socketed!(Uring, TokioTcp);

/// Returns the seats of a listener and of the node that dials it.
fn seats<T: Socketed>(clock: Clock) -> [Mesh; 2] {
    OverSockets::<T>::seats(2, clock, &Options::default()).try_into().expect("two seats")
}

/// Polls a node, and returns the number of frames and connections that it reports.
fn poll(node: &mut dyn Transport, clock: Clock) -> usize {
    let (mut inbox, mut changes) = (Vec::new(), Vec::new());
    node.recv(clock.now() + 100_000, &mut inbox).expect("receives");
    node.connections(&mut changes);
    inbox.len() + changes.len()
}

pub(crate) fn a_dialler_needs_its_own_certificate_of_this_run<T: Socketed>() {
    let foreign = Authority::new(RUN).expect("an authority").admit(NodeId(1));
    for credentials in [foreign, authority().admit(NodeId(2))] {
        let clock = Clock::start();
        let [listener, dialler] = seats::<T>(clock);
        let dialler = Mesh { credentials: credentials.ok(), ..dialler };
        let [mut listener, mut dialler] = [listener, dialler].map(|mesh| T::join(mesh).expect("joins"));
        until("the handshake fails", || {
            dialler.send(&mut vec![transmit(1, 0, 0, Payload::EMPTY)]).expect("takes all");
            poll(&mut dialler, clock);
            assert_eq!(poll(&mut listener, clock), 0);
            listener.counters().strangers + dialler.counters().strangers > 0
        });
    }
}

pub(crate) fn frames_in_the_clear_and_random_records_reach_nobody<T: Socketed>() {
    let (clock, mut prng) = (Clock::start(), Prng::new(1));
    let [listener, dialler] = seats::<T>(clock);
    let (mut listener, mut dialler) = (T::join(listener).expect("joins"), TokioTcp::join(dialler).expect("joins"));
    until("twenty connections are refused", || {
        let mut bytes: Vec<u8> = (0..5 + prng.below(300)).map(|_| prng.next_u64() as u8).collect();
        if prng.below(2) == 0 {
            // A well-formed header of a handshake record lets the rest reach rustls's parser.
            let [high, low] = (bytes.len() as u16 - 5).to_be_bytes();
            bytes[..5].copy_from_slice(&[22, 3, 3, high, low]);
        }
        let frame = transmit(1, 0, 0, bytes::Bytes::from(bytes).into());
        let head = Head { kind: [1, 0xfe, 0xfe][prng.below(3) as usize], flags: prng.below(2) as u8, ..frame.head };
        dialler.send(&mut vec![Transmit { head, ..frame }]).expect("takes all");
        poll(&mut dialler, clock);
        assert_eq!(poll(&mut listener, clock), 0);
        listener.counters().strangers >= 20
    });
}

pub(crate) fn a_full_link_drops_frames_and_keeps_the_session<T: Socketed>() {
    const LEN: usize = 40_000;
    let mut cluster = Cluster::new::<OverSockets<T>>(2, &Options { link_bytes: 100_000, ..Options::default() });
    cluster.send(1, (0..5).map(|number| transmit(1, 0, number, payload(number, LEN))));
    cluster.pump_until(0, 2);
    cluster.send(1, [transmit(1, 0, 5, payload(5, LEN))]);
    cluster.pump_until(0, 3);
    assert!(cluster.inboxes[0].iter().zip([0, 1, 5]).all(|(frame, number)| is_payload(&frame.body, number, LEN)));
    let counters = cluster.all_counters();
    assert_eq!((counters.dropped_frames, counters.lost_connections), (3, 0));
    assert!(counters.sent_bytes > 3 * (Head::BYTES + LEN) as u64, "records have headers and tags");
}
