//! Several consensus groups in one replica: a node for each, with shared connections and one shared log.
//!
//! A turn distributes incoming frames by [`Head::group`](quorumbench_protocols::Head::group), lets each group with work take
//! a turn, and combines their output: one `send` carries the frames of all groups, and one sync makes the records of all
//! groups durable. An idle group costs only a check of its deadline.

use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::measure::Window;
use quorumbench_node::replica::machine::Machine;
use quorumbench_node::replica::node::{Counts, Leading, MemoryLog, Node, NodeStats, TurnWork};
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Config, Frame, Lsn, Nanos, NodeId, Payload, Protocol, Record, Transmit};

use super::footprint::Footprint;
use super::replica::Replica;
use crate::check::witness::ReplicaTrace;
use crate::cluster::reports::orders::{AppliedSlots, ReplicaStatus};

mod journal;
mod reachability;

use journal::Journal;
pub(crate) use journal::Split;
pub use journal::split;
use reachability::Reachability;
pub use reachability::is_reachability;

/// Nodes of all consensus groups of one replica.
#[derive(Debug)]
pub struct Groups<P, M> {
    inbox: Vec<Frame>,
    transmits: Vec<Transmit>,
    control_frames: Vec<Transmit>,
    /// The index of each group's node; `None` for a group that is on other replicas.
    indices: Vec<Option<usize>>,
    /// Nodes in the order of their groups.
    nodes: Vec<Node<P, M>>,
    /// Time of each group's next turn; [`DUE`] if it has work.
    deadlines: Vec<Nanos>,
    journal: Journal,
    /// The last record of the sync for which all groups wait, if syncs block.
    blocked_until: Option<Lsn>,
    /// `None` without relays.
    reachability: Option<Reachability>,
    /// Number of frames for unknown groups.
    malformed: u64,
    /// Indices of the nodes whose samples need the end of the last turn.
    sampled: Vec<usize>,
}

/// Deadline of a group that has new input.
const DUE: Nanos = Nanos::ZERO;

impl<P: Protocol, M: Machine> Groups<P, M> {
    /// Creates groups with empty logs from a node for each.
    pub fn new(nodes: Vec<Node<P, M>>) -> Self {
        let journal = Journal::new(nodes.len(), P::SNAPSHOT_RECORD);
        Self::with_journal(nodes, journal)
    }

    /// Creates groups from nodes rebuilt from the records in `split`.
    pub fn recovered(nodes: Vec<Node<P, M>>, split: &Split) -> Self {
        let journal = Journal::resume(split, P::SNAPSHOT_RECORD);
        Self::with_journal(nodes, journal)
    }

    /// Sets the groups of the nodes, in ascending order. Otherwise they count from 0.
    #[must_use]
    pub fn numbered(self, groups: &[u16]) -> Self {
        let last = groups.last().copied().unwrap_or_default();
        Self { indices: (0..=last).map(|group| groups.binary_search(&group).ok()).collect(), ..self }
    }

    /// Tells the relays of all groups about the reachability of the replicas in `config`.
    #[must_use]
    pub fn among(self, config: &Config) -> Self {
        let has_relays = self.nodes.iter().any(|node| node.relaying.is_some());
        Self { reachability: has_relays.then(|| Reachability::new(config)), ..self }
    }

    /// Plants a bug in the shared log.
    #[must_use]
    pub fn with_mutant(mut self, mutant: Switch) -> Self {
        self.journal.mutant = mutant;
        self
    }

    pub fn nodes_mut(&mut self) -> &mut [Node<P, M>] {
        &mut self.nodes
    }

    pub fn nodes(&self) -> &[Node<P, M>] {
        &self.nodes
    }

    fn with_journal(nodes: Vec<Node<P, M>>, journal: Journal) -> Self {
        let deadlines = vec![DUE; nodes.len()];
        let indices = (0..nodes.len()).map(Some).collect();
        Self {
            inbox: Vec::new(),
            transmits: Vec::new(),
            indices,
            control_frames: Vec::new(),
            reachability: None,
            nodes,
            deadlines,
            journal,
            blocked_until: None,
            malformed: 0,
            sampled: Vec::new(),
        }
    }

    fn hand_out(&mut self, now: Nanos) {
        for frame in self.inbox.drain(..) {
            if let Some(reachability) = self.reachability.as_mut().filter(|_| is_reachability(&frame.head)) {
                let hears = reachability.receive(now, &frame.head);
                let relays = self.nodes.iter_mut().flat_map(|node| &mut node.relaying);
                relays.for_each(|relaying| relaying.set_heard(frame.head.from, hears));
                continue;
            }
            match self.indices.get(usize::from(frame.head.group)).copied().flatten() {
                Some(index) => {
                    self.nodes[index].inbox.push(frame);
                    self.deadlines[index] = DUE;
                }
                None => self.malformed += 1,
            }
        }
    }

    /// Makes all groups wait for the records of this turn. Otherwise each would wait out the others' sync before its own.
    fn block_for_sync(&mut self, now: Nanos) {
        let (None, Some(last)) = (self.blocked_until, self.journal.records().last()) else { return };
        self.blocked_until = Some(last.lsn);
        for (node, deadline) in self.nodes.iter_mut().zip(&mut self.deadlines) {
            node.blocking.iter_mut().for_each(|blocking| blocking.await_others(now));
            *deadline = node.deadline();
        }
    }

    fn sum<T>(&self, of: impl Fn(&Node<P, M>) -> T, zero: T, plus: impl Fn(T, T) -> T) -> T {
        self.nodes.iter().map(of).fold(zero, plus)
    }
}

impl<P: Protocol + Send, M: Machine> Replica for Groups<P, M> {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        &mut self.inbox
    }

    fn turn(&mut self, now: Nanos) {
        self.hand_out(now);
        let mut behind = None;
        for (group, node) in self.nodes.iter_mut().enumerate() {
            if self.deadlines[group] > now {
                continue;
            }
            node.turn(now);
            self.deadlines[group] = node.deadline();
            if node.awaits_end() {
                self.sampled.push(group);
            }
            self.transmits.append(node.transmits());
            node.take_control_frames(&mut self.control_frames);
            self.journal.write(group, node.records());
            let laggard = node.take_release().and_then(|before| self.journal.release(group, before));
            behind = behind.or(laggard);
        }
        if self.nodes[0].blocking.is_some() {
            self.block_for_sync(now);
        }
        if let Some(reachability) = &mut self.reachability {
            self.control_frames.extend(reachability.send(now));
        }
        if let Some(group) = behind {
            self.nodes[group].want_snapshot();
            self.deadlines[group] = DUE;
        }
    }

    fn deadline(&self) -> Nanos {
        let tell_at = self.reachability.as_ref().map_or(Nanos::NEVER, Reachability::deadline);
        self.deadlines.iter().copied().fold(tell_at, Nanos::min)
    }

    fn transmits(&mut self) -> &mut Vec<Transmit> {
        &mut self.transmits
    }

    fn take_control_frames(&mut self, transmits: &mut Vec<Transmit>) {
        transmits.append(&mut self.control_frames);
    }

    fn records(&mut self) -> &mut Vec<Record> {
        self.journal.records()
    }

    fn durable(&mut self, lsn: Lsn) {
        let Self { nodes, deadlines, journal, blocked_until, .. } = self;
        if blocked_until.take_if(|last| *last <= lsn).is_some() {
            nodes.iter_mut().flat_map(|node| &mut node.blocking).for_each(|blocking| blocking.on_others_durable());
            deadlines.fill(DUE);
        }
        journal.durable(lsn, |group, lsn| {
            nodes[group].durable(lsn);
            deadlines[group] = DUE;
        });
    }

    fn take_release(&mut self) -> Option<Lsn> {
        self.journal.take_release()
    }

    /// Returns the leader of the first group.
    fn leader(&self) -> Option<NodeId> {
        Replica::leader(&self.nodes[self.indices[0]?])
    }

    fn groups_led(&self) -> u32 {
        self.sum(Replica::groups_led, 0, |a, b| a + b)
    }

    /// Transfers leadership of the first group.
    fn transfer(&mut self, target: NodeId) {
        self.nodes[0].transfer(target);
        self.deadlines[0] = DUE;
    }

    fn hand_over(&mut self, target: NodeId) {
        self.nodes.iter_mut().for_each(|node| Replica::hand_over(node, target));
        self.deadlines.fill(DUE);
    }

    fn stats(&self) -> NodeStats {
        let sum = self.sum(Node::stats, NodeStats::default(), NodeStats::plus);
        NodeStats { malformed: sum.malformed + self.malformed, ..sum }
    }

    fn last_turn(&self) -> TurnWork {
        self.sum(Node::last_turn, TurnWork::default(), TurnWork::plus)
    }

    /// Returns the sum over all groups.
    fn status(&self) -> ReplicaStatus {
        self.sum(Replica::status, ReplicaStatus::default(), ReplicaStatus::plus)
    }

    fn applied_slots(&self) -> AppliedSlots {
        self.nodes.iter().map(Node::delivered).collect()
    }

    fn count_from(&mut self, applied_slots: &AppliedSlots) {
        self.nodes.iter_mut().enumerate().for_each(|(group, node)| node.count_from(applied_slots.at(group)));
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool) {
        self.nodes.iter_mut().for_each(|node| node.connection(now, peer, up));
        self.deadlines.fill(DUE);
    }

    fn memory_logs(&mut self) -> Vec<&mut Option<MemoryLog>> {
        self.nodes.iter_mut().map(|node| &mut node.memory_log).collect()
    }

    fn end_split(&mut self, now: Nanos) {
        self.nodes.iter_mut().for_each(|node| node.end_split(now));
    }

    fn reserve(&mut self, footprint: Footprint) {
        self.nodes.iter_mut().for_each(|node| node.reserve(footprint.keys, footprint.entry_bytes));
    }

    fn preload(&mut self, group: u16, head: &BatchHead, body: &Payload) {
        let index = self.indices[usize::from(group)].expect("the replica has this group");
        self.nodes[index].preload(group, head, body);
    }

    fn sample_during(&mut self, window: Window) {
        let groups = self.nodes.len();
        self.nodes.iter_mut().for_each(|node| node.sample_during(window.from..window.until, groups));
    }

    fn end_turn(&mut self, now: Nanos) {
        self.sampled.drain(..).for_each(|index| self.nodes[index].end_turn(now));
    }

    fn take_leading(&mut self) -> Vec<Leading> {
        self.nodes.iter_mut().map(Node::take_leading).collect()
    }

    fn take_reroutes(&mut self) -> u64 {
        self.nodes.iter_mut().map(Replica::take_reroutes).sum()
    }

    fn add_counts(&self, counts: &mut Counts) {
        self.nodes.iter().for_each(|node| node.add_counts(counts));
    }

    fn pack_frames(&mut self, threshold: usize) {
        self.nodes.iter_mut().for_each(|node| node.pack_frames(threshold));
    }

    fn keep_trace(&mut self) {
        self.nodes.iter_mut().for_each(Node::keep_trace);
    }

    fn take_traces(&mut self) -> Vec<ReplicaTrace> {
        self.nodes.iter_mut().filter_map(Node::take_trace).collect()
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "small protocols to test with")]
mod tests {
    use bytes::BytesMut;
    use quorumbench_config::spec::SnapshotBasis;
    use quorumbench_node::load::batch::{BatchHead, Writer};
    use quorumbench_node::load::request::Request;
    use quorumbench_node::replica::machine::Null;
    use quorumbench_node::replica::node::{SnapshotPolicy, StorageMode};
    use quorumbench_protocols::baselines::Echo;
    use quorumbench_protocols::raft::Raft;
    use quorumbench_protocols::{Config, Head, Payload};

    use super::*;

    fn config(group: u16) -> Config {
        Config { group, ..Config::new(NodeId(0), 1) }
    }

    fn submit(group: u16, sequence: u64) -> Frame {
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::next(1, sequence, sequence, None));
        writer.command(|_| ());
        let body = Payload::from(writer.finish());
        let head = Head { body_len: body.len() as u32, group, ..Request::Submit.head(NodeId(1)) };
        Frame { head, body }
    }

    fn echoes() -> Groups<Echo, Null> {
        let node = |group| Node::new(NodeId(0), Echo::new(&config(group), 1), StorageMode::Immediate).in_group(group);
        let mut groups = Groups::new((0..3).map(node).collect());
        groups.turn(Nanos(1));
        groups
    }

    #[test]
    fn a_turn_is_of_those_groups_that_have_something_to_do() {
        let mut groups = echoes();
        assert_eq!(groups.deadline(), Nanos::NEVER);
        let turns =
            |groups: &Groups<Echo, Null>| groups.nodes.iter().map(|node| node.stats().turns).collect::<Vec<_>>();
        assert_eq!(turns(&groups), [1, 1, 1], "the first is everybody's");
        groups.inbox().extend([submit(2, 0), submit(1, 0), submit(2, 1)]);
        groups.turn(Nanos(2));
        assert_eq!(turns(&groups), [1, 2, 2]);
        let said: Vec<_> =
            groups.transmits().drain(..).map(|said| (said.head.group, Request::read(&said.head))).collect();
        let applied =
            |batches, slot| Some(Request::Applied { first: 0, batches, slot: quorumbench_protocols::Slot(slot) });
        assert_eq!(said, [(1, applied(1, 1)), (2, applied(2, 2))], "one send, each with its group");
        assert_eq!((groups.stats().commands, groups.status().delivered), (3, 3));
    }

    #[test]
    fn a_frame_of_no_group_is_malformed_and_nothing_else() {
        let mut groups = echoes();
        groups.inbox().extend([submit(3, 0), submit(u16::MAX, 0), submit(0, 0)]);
        groups.turn(Nanos(2));
        assert_eq!((groups.stats().malformed, groups.stats().commands), (2, 1));
        assert_eq!(groups.transmits().len(), 1);
    }

    #[test]
    fn each_group_leads_and_hands_over_for_itself() {
        let mut groups = echoes();
        assert_eq!((groups.groups_led(), groups.leader()), (3, Some(NodeId(0))));
        groups.transfer(NodeId(0));
        assert_eq!(groups.deadline(), DUE, "the first has something to do");
    }

    const OFTEN: SnapshotPolicy = SnapshotPolicy { slots: 10, bytes: u64::MAX, of: SnapshotBasis::Delivered };

    fn rafts(node: impl Fn(u16) -> Raft) -> Vec<Node<Raft, Null>> {
        let node = |group| Node::new(NodeId(0), node(group), StorageMode::Deferred);
        (0..2).map(|group| node(group).in_group(group).with_snapshots(OFTEN)).collect()
    }

    /// A disk that drops released records.
    #[derive(Default)]
    struct Disk {
        records: Vec<Record>,
        release: Lsn,
    }

    impl Disk {
        /// Runs a turn, and makes its records durable before the next.
        fn turn(&mut self, groups: &mut Groups<Raft, Null>, now: Nanos) {
            groups.turn(now);
            groups.transmits().clear();
            self.release = self.release.max(groups.take_release().unwrap_or_default());
            self.records.append(groups.records());
            let Some(last) = self.records.last() else { return };
            groups.durable(last.lsn);
            let gone = self.records.partition_point(|record| record.lsn < self.release);
            self.records.drain(..gone);
        }
    }

    /// Group 0 gets many commands and group 1 few. Neither may keep the log from being cut, and both must recover from the rest
    /// of it at any time.
    #[test]
    fn one_log_is_cut_and_split_again() {
        let mut groups = Groups::new(rafts(|group| Raft::new(&config(group), 1)));
        let (mut disk, mut now) = (Disk::default(), Nanos(1));
        let mut longest = 0;
        for step in 0..2000_u64 {
            now += 1_000_000;
            groups.inbox().push(submit(0, step));
            if step.is_multiple_of(50) {
                groups.inbox().push(submit(1, step / 50));
            }
            disk.turn(&mut groups, now);
            longest = longest.max(disk.records.len());
            if step % 97 == 96 {
                let slots = |groups: &Groups<Raft, Null>| {
                    groups.nodes.iter().map(|node| node.protocol().log().last()).collect::<Vec<_>>()
                };
                let split = split(disk.records.clone(), &[0, 1], Raft::SNAPSHOT_RECORD).expect("its own log");
                let recover = |group: u16| Raft::recover(&config(group), step, &split.records[usize::from(group)]);
                let back = Groups::recovered(rafts(|group| recover(group).expect("its own records")), &split);
                assert_eq!(slots(&back), slots(&groups), "step {step}");
                groups = back;
                // Leave time for new elections.
                for _ in 0..1000 {
                    now += 1_000_000;
                    disk.turn(&mut groups, now);
                }
                assert_eq!(groups.groups_led(), 2, "step {step}");
            }
        }
        assert!(disk.release > Lsn(1000), "{}", disk.release);
        assert!(longest < 200, "{longest} records: the log goes with what the slower group is delivered");
    }
}
