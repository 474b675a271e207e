//! Small seeded clusters of [`OpenRaft`] in virtual time.

use bytes::Bytes;
use quorumbench_protocols::{Frame, Lsn, Prng};

use super::*;

const TICK: u64 = 500_000;
const TIMEOUT: u64 = 30_000_000;

struct Replica {
    node: OpenRaft,
    out: Outbox,
    inbox: Vec<Frame>,
    journal: Vec<Record>,
    durable: Lsn,
    delivered: Slot,
    /// The state machine: all batches, joined.
    state: Vec<u8>,
    restored: usize,
    is_cut_off: bool,
    is_deaf: bool,
    is_disk_stalled: bool,
}

struct Cluster {
    replicas: Vec<Replica>,
    now: Nanos,
    prng: Prng,
    /// The chance that a frame is lost, and the chance that it is repeated out of order.
    noise: f64,
    /// Every frame sent, with its time.
    sent: Vec<(Nanos, Head, Payload)>,
    submitted: Vec<u8>,
}

impl Cluster {
    /// Returns a cluster in which its last node has been elected.
    fn elected(replicas: u32, seed: u64) -> Self {
        let replica = |id| Replica {
            node: OpenRaft::new(&config(id, replicas), seed + u64::from(id)),
            out: Outbox::default(),
            inbox: Vec::new(),
            journal: Vec::new(),
            durable: Lsn::ZERO,
            delivered: Slot::ZERO,
            state: Vec::new(),
            restored: 0,
            is_cut_off: false,
            is_deaf: false,
            is_disk_stalled: false,
        };
        let mut cluster = Self {
            replicas: (0..replicas).map(replica).collect(),
            now: Nanos(7_000_000_000),
            prng: Prng::new(seed),
            noise: 0.0,
            sent: Vec::new(),
            submitted: Vec::new(),
        };
        cluster.run_until(|cluster| cluster.replicas.iter().all(|replica| replica.delivered == Slot(1)));
        cluster
    }

    fn tick(&mut self) {
        self.now += TICK;
        let now = self.now;
        let mut transmits = Vec::new();
        for replica in &mut self.replicas {
            replica.turn(now);
            transmits.extend(replica.out.transmits.drain(..).filter(|_| !replica.is_cut_off));
        }
        for transmit in transmits {
            self.sent.push((now, transmit.head, transmit.body.clone()));
            let frame = Frame { head: transmit.head, body: transmit.body };
            let to = &mut self.replicas[transmit.to.iter().next().expect("a recipient").0 as usize];
            if to.is_cut_off || to.is_deaf {
                continue;
            }
            if self.prng.unit() < self.noise {
                to.inbox.insert(0, frame.clone());
            }
            if self.prng.unit() >= self.noise {
                to.inbox.push(frame);
            }
        }
    }

    fn run_for(&mut self, nanos: u64) {
        (0..nanos / TICK).for_each(|_| self.tick());
    }

    /// Returns the time that it took.
    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) -> u64 {
        let start = self.now;
        while !is_done(self) {
            assert!(self.now < start + 100 * TIMEOUT, "the cluster is stuck");
            self.tick();
        }
        self.now.saturating_since(start)
    }

    fn leader(&self) -> Option<usize> {
        self.replicas.iter().position(|replica| replica.node.room() > 0 && !replica.is_cut_off)
    }

    fn step(&mut self, id: usize, input: Input<'_>) {
        let replica = &mut self.replicas[id];
        replica.node.step(self.now, input, &mut replica.out).expect("a valid input");
    }

    fn submit(&mut self, batches: usize) {
        for _ in 0..batches {
            self.run_until(|cluster| cluster.leader().is_some());
            let batch = (self.submitted.len() as u32).to_le_bytes();
            self.submitted.extend(batch);
            self.step(self.leader().expect("a leader"), Input::Submit(&Bytes::copy_from_slice(&batch).into()));
        }
    }

    fn await_all_submitted(&mut self) {
        self.run_until(|cluster| {
            cluster.replicas.iter().all(|each| each.is_cut_off || each.state == cluster.submitted)
        });
    }

    fn snapshot(&mut self, id: usize) {
        let Replica { delivered, state, .. } = &self.replicas[id];
        self.step(id, Input::Snapshot { slot: *delivered, body: &Bytes::from(state.clone()).into() });
    }

    fn restart(&mut self, id: usize) {
        let config = config(id as u32, self.replicas.len() as u32);
        let replica = &mut self.replicas[id];
        replica.journal.retain(|record| record.lsn <= replica.durable);
        replica.node = OpenRaft::recover(&config, self.prng.next_u64(), &replica.journal).expect("its own records");
        replica.out.clear();
        replica.delivered = Slot::ZERO;
        replica.state.clear();
    }
}

impl Replica {
    fn turn(&mut self, now: Nanos) {
        let Self { node, out, .. } = self;
        for frame in self.inbox.drain(..) {
            node.step(now, Input::Frame(&frame), out).expect("a peer's frame");
        }
        if let Some(last) = self.journal.last().filter(|last| last.lsn > self.durable && !self.is_disk_stalled) {
            self.durable = last.lsn;
            node.step(now, Input::Durable(last.lsn), out).expect("a valid input");
        }
        if now >= node.deadline() {
            node.step(now, Input::Timeout, out).expect("a valid input");
        }
        node.flush(now, out);
        self.journal.append(&mut out.records);
        if let Some(first) = out.release.take() {
            self.journal.retain(|record| record.lsn >= first);
        }
        for Delivery { slot, kind, body } in out.deliveries.drain(..) {
            if kind == DeliveryKind::Snapshot {
                self.state.clear();
                self.restored += 1;
            } else {
                assert_eq!(slot, self.delivered + 1);
            }
            self.delivered = slot;
            self.state.extend(contiguous(body));
        }
    }
}

fn config(id: u32, replicas: u32) -> Config {
    Config {
        first_leader: Some(NodeId(replicas - 1)),
        window: 8,
        election_timeout: Nanos(TIMEOUT),
        heartbeat: Nanos(TIMEOUT / 6),
        chunk: 64,
        ..Config::new(NodeId(id), replicas as usize)
    }
}

#[test]
fn the_first_leader_orders_batches_for_all() {
    for replicas in [1, 3, 5] {
        let mut cluster = Cluster::elected(replicas, 1);
        cluster.submit(50);
        cluster.await_all_submitted();
        assert!(cluster.replicas.iter().all(|replica| replica.node.leader() == Some(NodeId(replicas - 1))));
    }
}

#[test]
fn appends_are_sent_without_waiting_until_the_window_is_full() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.run_for(TIMEOUT);
    cluster.replicas[..2].iter_mut().for_each(|follower| follower.is_disk_stalled = true);
    for _ in 0..2 {
        cluster.submit(4);
        cluster.tick();
    }
    cluster.tick();
    assert_eq!(cluster.replicas[2].node.room(), 0);
    assert_eq!(cluster.replicas[0].node.uncommitted().len(), 8);
    assert!(cluster.replicas.iter().all(|replica| replica.state.is_empty()), "no majority has stored a batch");
    cluster.replicas[0].is_disk_stalled = false;
    cluster.await_all_submitted();
}

#[test]
fn a_leader_without_a_majority_is_replaced_after_one_to_two_timeouts() {
    for seed in 0..5 {
        let mut cluster = Cluster::elected(3, seed);
        cluster.submit(20);
        cluster.replicas[2].is_cut_off = true;
        let took = cluster.run_until(|cluster| cluster.leader().is_some());
        assert!((TIMEOUT..2 * TIMEOUT).contains(&took), "seed {seed}: {took} ns");
        assert_eq!((cluster.replicas[2].node.leader(), cluster.replicas[2].node.room()), (None, 0));
    }
}

#[test]
fn a_leader_that_only_sends_is_replaced() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.submit(4);
    cluster.replicas[2].is_deaf = true;
    assert!(cluster.run_until(|cluster| cluster.leader().is_some_and(|leader| leader != 2)) < 6 * TIMEOUT);
}

#[test]
fn a_stall_of_two_heartbeats_sends_no_entry_again() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.run_for(TIMEOUT);
    cluster.sent.clear();
    cluster.replicas[0].is_disk_stalled = true;
    cluster.submit(1);
    cluster.run_for(TIMEOUT / 3);
    let requests = cluster.sent.iter().filter(|(_, head, _)| head.kind == REQUEST);
    let has_entries =
        |body| matches!(decode(REQUEST, &contiguous(body)), Ok(Request::Append(append)) if !append.entries.is_empty());
    assert_eq!(requests.filter(|(_, _, body)| has_entries(body.clone())).count(), 2, "one for each follower");
}

#[test]
fn a_follower_behind_the_purged_log_installs_a_snapshot() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.replicas[0].is_cut_off = true;
    cluster.submit(200);
    cluster.await_all_submitted();
    cluster.snapshot(2);
    cluster.run_for(TIMEOUT);
    assert_eq!(cluster.replicas[2].node.kept(), LogSize { slots: 8, bytes: 32 });
    cluster.replicas[0].is_cut_off = false;
    cluster.submit(10);
    cluster.await_all_submitted();
    assert_eq!(cluster.replicas[0].restored, 1);
}

#[test]
fn all_nodes_recover_from_a_snapshot_and_the_records_after_it() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.submit(30);
    (0..3).for_each(|id| cluster.snapshot(id));
    cluster.submit(30);
    cluster.await_all_submitted();
    for id in 0..3 {
        assert_eq!(Some(cluster.replicas[id].journal[0].head.kind), OpenRaft::SNAPSHOT_RECORD);
        cluster.restart(id);
    }
    cluster.await_all_submitted();
}

#[test]
fn a_long_log_asks_for_a_snapshot() {
    let mut cluster = Cluster::elected(1, 1);
    cluster.submit(MIN_ENTRIES_PER_SNAPSHOT as usize - 2);
    cluster.await_all_submitted();
    assert!(!cluster.replicas[0].node.wants_snapshot());
    cluster.submit(1);
    cluster.await_all_submitted();
    assert!(cluster.replicas[0].node.wants_snapshot());
    cluster.snapshot(0);
    assert!(!cluster.replicas[0].node.wants_snapshot());
}

#[test]
fn only_a_leader_with_a_majority_permits_reads() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.submit(3);
    cluster.await_all_submitted();
    let read = |cluster: &mut Cluster, id: usize| {
        cluster.step(id, Input::Read { id: 7, mode: ReadMode::Index });
        cluster.run_until(|cluster| !cluster.replicas[id].out.reads.is_empty());
        cluster.replicas[id].out.reads.remove(0).outcome
    };
    assert_eq!(read(&mut cluster, 2), ReadOutcome::At(Slot(4)));
    assert_eq!(read(&mut cluster, 0), ReadOutcome::Refused);
    cluster.replicas[2].is_cut_off = true;
    assert_eq!(read(&mut cluster, 2), ReadOutcome::Refused);
}

#[test]
fn a_transfer_loses_no_batch_and_needs_no_timeout() {
    let mut cluster = Cluster::elected(3, 1);
    cluster.submit(4);
    cluster.step(2, Input::Transfer(NodeId(0)));
    assert!(cluster.run_until(|cluster| cluster.leader().is_some()) < TIMEOUT / 2);
    assert_eq!(cluster.leader(), Some(0));
    cluster.await_all_submitted();
}

#[test]
fn impossible_frames_and_records_are_malformed() {
    let mut cluster = Cluster::elected(3, 1);
    let (_, head, body) = cluster.sent.iter().rfind(|(_, head, _)| head.kind == REQUEST).cloned().expect("a request");
    let Replica { node, out, journal, .. } = &mut cluster.replicas[0];
    let mut step = |head, body| node.step_frame(cluster.now, &head, body, out);
    assert!(step(Head { from: NodeId(1), ..head }, body.clone()).is_err(), "another node's vote");
    assert!(step(Head { from: NodeId(9), ..head }, body.clone()).is_err());
    assert!(step(Head { kind: 0x7f, ..head }, body.clone()).is_err());
    assert!(step(head, body.slice(0, body.len() - 1)).is_err());
    assert!(step(head, body).is_ok());
    journal.last_mut().expect("the leader's blank entry").head.words[2] += 1;
    assert!(OpenRaft::recover(&config(0, 3), 1, journal).is_err(), "a gap in the log");
}

/// Runs a cluster through lost and repeated frames, snapshots and crashes, and then lets it settle.
fn run_with_faults(seed: u64, mut tick: impl FnMut(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::elected(3, seed);
    let mut longest = Vec::new();
    cluster.noise = 0.05;
    for _ in 0..600 {
        let id = cluster.prng.below(3) as usize;
        match cluster.prng.below(100) {
            0 => cluster.restart(id),
            1 => cluster.replicas[id].is_cut_off ^= true,
            2..6 => cluster.snapshot(id),
            _ if cluster.leader().is_some() => cluster.submit(1),
            _ => {}
        }
        cluster.replicas[id].is_disk_stalled = cluster.prng.below(4) == 0;
        tick(&mut cluster);
        for Replica { state, .. } in &cluster.replicas {
            assert!(longest.starts_with(state) || state.starts_with(&longest), "seed {seed}: the logs differ");
            longest.extend(state.iter().skip(longest.len()));
        }
    }
    cluster.noise = 0.0;
    for replica in &mut cluster.replicas {
        replica.is_cut_off = false;
        replica.is_disk_stalled = false;
    }
    cluster.run_until(|cluster| cluster.replicas.iter().all(|replica| replica.state.starts_with(&longest)));
    cluster
}

#[test]
fn nothing_delivered_is_lost_or_changed_by_faults() {
    let clusters = (0..6).map(|seed| run_with_faults(seed, Cluster::tick));
    let delivered: u64 = clusters.map(|cluster| cluster.replicas[0].delivered.0).sum();
    assert!(delivered > 300, "only {delivered} slots");
}

#[test]
fn a_seed_decides_every_frame_on_whatever_thread() {
    let on_new_thread = |cluster: &mut Cluster| std::thread::scope(|scope| drop(scope.spawn(|| cluster.tick())));
    let sent = run_with_faults(1, Cluster::tick).sent;
    assert!(sent == run_with_faults(1, on_new_thread).sent);
    assert!(sent != run_with_faults(2, Cluster::tick).sent);
}
