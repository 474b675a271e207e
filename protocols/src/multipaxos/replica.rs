//! The state common to all roles: acceptor, learner and teacher, the decided log, and the election timer.

use super::acceptor::Acceptor;
use super::learner::Learner;
use super::message::Message;
use super::teacher::Teacher;
use crate::io::{Config, Outbox};
use crate::journal::Journal;
use crate::log::SlotLog;
use crate::mutant::Switch;
use crate::paxos::Ballot;
use crate::quorum::Quorums;
use crate::settings::CommitNotice;
use crate::snapshots::Snapshots;
use crate::timer::ElectionTimer;
use crate::wire::{Head, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) id: NodeId,
    pub(super) group: u16,
    pub(super) voters: PeerSet,
    /// All voters except this node.
    pub(super) peers: PeerSet,
    /// All voters and observers except this node.
    pub(super) learners: PeerSet,
    pub(super) quorums: Quorums,
    pub(super) window: usize,
    pub(super) commit_notice: CommitNotice,
    pub(super) clock_drift: u32,
    pub(super) heartbeat: u64,
    /// The highest ballot promised. Nothing below it is accepted.
    pub(super) promised: Ballot,
    /// The highest ballot heard of. This node's next ballot is above it.
    pub(super) seen: Ballot,
    pub(super) acceptor: Acceptor,
    /// The decided slots, without gaps. The accepted values of later slots wait behind them.
    pub(super) log: SlotLog,
    /// The journal. Its slot is the last one durably known to be decided.
    pub(super) journal: Journal,
    pub(super) snapshots: Snapshots,
    pub(super) learner: Learner,
    pub(super) teacher: Teacher,
    pub(super) delivered: Slot,
    /// The election timer of a follower.
    pub(super) timer: ElectionTimer,
    /// The first slot to report in phase 1b, if the promised ballot still needs its answer.
    pub(super) promise_due: Option<Slot>,
    /// Set if that answer must include the accepted values. Otherwise they may still be on their way.
    pub(super) owes_reports: bool,
    /// Nodes that used an outdated ballot, and must be told so.
    pub(super) preempt_due: PeerSet,
    pub(super) mutant: Switch,
}

impl Replica {
    pub(super) fn new(config: &Config, seed: u64) -> Self {
        Self {
            id: config.id,
            group: config.group,
            voters: config.voters,
            peers: config.peers(),
            learners: (config.voters | config.observers).without(config.id),
            quorums: quorums(config),
            window: config.window,
            commit_notice: CommitNotice::Immediate,
            clock_drift: config.clock_drift,
            heartbeat: config.heartbeat.0.max(1),
            promised: Ballot::ZERO,
            seen: Ballot::ZERO,
            acceptor: Acceptor::default(),
            log: SlotLog::default(),
            journal: Journal::new(config),
            snapshots: Snapshots::new(config, 0),
            learner: Learner::default(),
            teacher: Teacher::default(),
            delivered: Slot::ZERO,
            timer: ElectionTimer::new(config.election_timeout, seed).of_first_leader(config),
            promise_due: None,
            owes_reports: false,
            preempt_due: PeerSet::EMPTY,
            mutant: config.mutant,
        }
    }

    /// Starts waiting for a leader at `now`. Before the first ballot, a preferred first leader prepares after one
    /// heartbeat.
    pub(super) fn await_leader(&mut self, now: Nanos) {
        let nobody_has_led = self.seen == Ballot::ZERO && self.promised == Ballot::ZERO;
        if !nobody_has_led && self.voters == PeerSet::EMPTY.with(self.id) {
            return self.timer.expire(now);
        }
        self.timer.await_leader(now, nobody_has_led);
    }

    /// Limit on the slots accepted beyond the decided ones: enough for any leader's window, but a bound on memory
    /// whatever a peer sends.
    pub(super) fn most_ahead(&self) -> u64 {
        (self.window * Config::MAX_WINDOWS_BEHIND) as u64
    }

    /// Limit on the slots that a new leader may propose again. The values that it adopts may come from a node that is as
    /// far ahead of the others as they are of this one.
    pub(super) fn most_adopted(&self) -> u64 {
        2 * self.most_ahead()
    }

    /// Returns whether this node votes and may lead.
    pub(super) fn votes(&self) -> bool {
        self.voters.contains(self.id)
    }

    /// Decides up to `slots` further slots with the values accepted in them, and returns how many. Stops at an empty slot,
    /// and at one of another `ballot` if that is given.
    #[inline]
    pub(super) fn decide(&mut self, slots: u64, ballot: Option<Ballot>) -> usize {
        if slots == 0 {
            return 0;
        }
        self.acceptor.decide(&mut self.log, slots, ballot)
    }

    pub(super) fn head(&self, message: Message) -> Head {
        Head { group: self.group, from: self.id, ..message.head() }
    }

    pub(super) fn send(&self, to: Recipients, message: Message, out: &mut Outbox) {
        out.transmit(to, self.head(message), Payload::EMPTY);
    }

    /// Sends the answers that are due in every role.
    pub(super) fn flush(&mut self, now: Nanos, led: bool, out: &mut Outbox) {
        if self.promise_due.is_some() {
            self.answer_prepare(out);
        }
        if !self.preempt_due.is_empty() {
            let to = Recipients::Peers(std::mem::take(&mut self.preempt_due));
            self.send(to, Message::Preempted { ballot: self.promised, led }, out);
        }
        self.teach(now, out);
    }
}

#[cfg(feature = "mutants")]
fn quorums(config: &Config) -> Quorums {
    if config.mutant.is(crate::mutant::Mutant::P8) {
        return Quorums::unchecked(
            config.quorums.phase1().min(config.voters.len() / 2).max(1),
            config.quorums.phase2(),
        );
    }
    config.quorums
}

#[cfg(not(feature = "mutants"))]
fn quorums(config: &Config) -> Quorums {
    config.quorums
}
