//! Payloads are not copied: the followers' logs hold the client's bytes at the same address.
#![expect(clippy::disallowed_types, reason = "the test looks into a follower's log")]

use std::time::Duration;

use quorumbench_node::client::{Client, ClientOptions, Pace};
use quorumbench_node::load::{CommandStream, Mix};
use quorumbench_node::measure::Window;
use quorumbench_node::replica::machine::Null;
use quorumbench_node::replica::node::{Node, StorageMode};
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::{Config, DeliveryKind, Nanos, NodeId, Payload, Protocol, Slot};
use quorumbench_transports::mem::{self, Mem};
use quorumbench_transports::{Clock, Options, Transport};

use crate::support;

const REPLICAS: usize = 3;

/// Three replicas and a client on one thread, connected in memory.
struct Cluster {
    nodes: Vec<Node<Raft, Null>>,
    client: Client,
    transports: Vec<Mem>,
    now: Nanos,
    /// The address of each batch that the client sent.
    written: Vec<usize>,
}

impl Cluster {
    fn turn(&mut self) {
        for index in 0..=REPLICAS {
            let transport = &mut self.transports[index];
            let inbox = self.nodes.get_mut(index).map_or(&mut self.client.inbox, |node| &mut node.inbox);
            transport.recv(Nanos::ZERO, inbox).expect("mailboxes do not fail");
            self.now += 10_000;
            let now = self.now;
            let transmits = if let Some(node) = self.nodes.get_mut(index) {
                node.turn(now);
                node.transmits()
            } else {
                self.client.turn(now);
                self.client.transmits()
            };
            if index == REPLICAS {
                self.written.extend(transmits.iter().map(|transmit| address(&transmit.body)));
            }
            transport.send(transmits).expect("mailboxes do not fail");
        }
    }
}

fn address(payload: &Payload) -> usize {
    let [whole] = payload.pieces() else { panic!("mailboxes cut nothing") };
    whole.as_ptr() as usize
}

#[test]
fn the_clients_bytes_are_the_followers_bytes() {
    let config = |id| Config {
        election_timeout: Nanos(5_000_000),
        heartbeat: Nanos(1_000_000),
        ..Config::new(NodeId(id), REPLICAS)
    };
    let options = ClientOptions {
        id: NodeId(REPLICAS as u32),
        replicas: REPLICAS,
        groups: 1,
        batch_commands: 64,
        batch_bytes: 64 << 10,
        linger: Duration::ZERO,
        resend: Duration::from_secs(10),
        in_flight_limit: 1 << 16,
        reads: None,
        anywhere: false,
    };
    let node = |id: u32| Node::new(NodeId(id), Raft::new(&config(id), u64::from(id)), StorageMode::Immediate);
    let mut cluster = Cluster {
        nodes: (0..REPLICAS as u32).map(node).collect(),
        client: Client::new(options, CommandStream::new(Mix::Opaque { payload: 16 }, 1)),
        transports: mem::mesh(REPLICAS + 1, Clock::start(), &Options::default()),
        now: Nanos::ZERO,
        written: Vec::new(),
    };
    while !cluster.client.ready() {
        cluster.turn();
    }
    let begin = cluster.now;
    let window = Window { from: begin, until: begin + 60_000_000_000 };
    cluster.client.start(Pace::Closed { outstanding: 1024 }, window, window.until);
    let mut seen = [0; REPLICAS];
    while seen.iter().any(|&slots| slots < 100) {
        cluster.turn();
        for (node, seen) in cluster.nodes.iter().zip(&mut seen) {
            let log = node.protocol().log();
            let kept = (log.trimmed().0 + 1..=log.last().0).filter_map(|slot| log.get(Slot(slot)));
            for batch in kept.filter(|entry| entry.kind == DeliveryKind::Batch) {
                assert!(cluster.written.contains(&address(&batch.body)), "a log holds a copy");
                *seen += 1;
            }
        }
    }
    let copied: u64 = cluster.transports.iter().map(|transport| transport.counters().copied_bytes).sum();
    assert_eq!(copied, 0);
}

/// Nothing is copied with `mem`. With sockets, batches from `transport.gather_threshold` on are not, except for the pieces of those
/// that span two receive buffers.
#[test]
fn less_than_a_hundredth_of_the_payload_is_copied() {
    for (transport, commands, payload, options) in [
        ("mem", 1, "16B", ""),
        ("mem", 64, "16B", ""),
        ("uring", 64, "16B", "transport.gather_threshold = '1KiB'"),
        ("uring", 1, "16B", "transport.gather_threshold = '0B'"),
        ("uring", 64, "256B", ""),
    ] {
        if transport == "uring" && !support::uring_works() {
            continue;
        }
        let config = format!(
            "cluster = {{ transport = '{transport}', election_timeout = '10m' }}
            batch.commands = {commands}
            load = {{ arrival = 'closed', outstanding = 1024, payload = '{payload}' }}
            run = {{ warmup = '50ms', duration = '2m', until_answered = 100_000 }}
            {options}"
        );
        let outcome = support::measure(&config, &[]);
        let counters = outcome.replicas.counters.plus(outcome.clients.counters);
        let share = counters.copied_bytes as f64 / counters.sent_bytes as f64;
        assert!(share < 0.01, "{config}\n{counters:?}");
    }
}

#[test]
fn the_commands_for_an_outside_system_are_not_packed() {
    let packs = |protocol| support::spec(&format!("cluster.protocol = '{protocol}'")).points()[0].packs_frames();
    assert_eq!(["raft", "etcd", "zookeeper"].map(packs), [true, false, false]);
}

/// A batch has 44 bytes here, and a header would add 64. Each batch still counts as a frame.
#[test]
fn small_batches_share_their_headers_on_sockets() {
    for protocol in ["raft", "multipaxos", "zab", "star"] {
        let timeout = if protocol == "star" { "" } else { ", election_timeout = '10m'" };
        let config = format!(
            "cluster = {{ protocol = '{protocol}', transport = 'tokio-tcp'{timeout} }}
            batch = {{ commands = 1, window = 1024 }}
            load = {{ arrival = 'closed', outstanding = 1024 }}
            run = {{ warmup = '50ms', duration = '2m', until_answered = 20_000 }}"
        );
        let outcome = support::measure(&config, &[]);
        for counters in [outcome.replicas.counters, outcome.clients.counters] {
            let bytes_per_frame = counters.sent_bytes / counters.sent_frames;
            assert!((40..64).contains(&bytes_per_frame), "{protocol}: {counters:?}");
            assert_eq!(counters.malformed, 0);
        }
    }
}
