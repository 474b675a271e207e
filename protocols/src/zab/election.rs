//! Fast leader election (report, section 4.1; `ZooKeeper`'s `FastLeaderElection`): voters tell each other their votes
//! until a quorum agrees.
//!
//! An election only proposes a leader: the node with the latest history in a quorum. Two winners do no harm, because
//! the later phases let at most one of them lead.
//!
//! `ZooKeeper`'s nodes use connections, which work both ways or not at all. Here each node lists the nodes that it has
//! heard recently, and a vote counts only if its sender hears this node. No node adopts a vote for a candidate to which
//! it has no connection, or which has none to a quorum. Otherwise all would elect, again and again, a node that
//! has the longest history but hears nobody, or is connected to a single node, which votes for it.

use super::follower::Follower;
use super::leader::Leader;
use super::message::{Notification, Standing, Vote};
use super::replica::Replica;
use super::{State, Zab};
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::prng::Prng;
use crate::quorum;
use crate::timer::{FIRST_TIMEOUTS, election_delay};
use crate::wire::{Nanos, NodeId, PeerSet};

#[derive(Clone, Debug)]
pub(super) struct Election {
    /// Last vote of each voter, by node id.
    words: Vec<Option<Word>>,
    /// Nodes that are connected to a quorum, and to this node.
    electable: PeerSet,
    began_at: Nanos,
    /// Time since which a quorum has agreed on this node's vote. A better vote may still be under way.
    agreed_at: Option<Nanos>,
    /// Time of the next notification to all voters.
    repeat_at: Nanos,
    /// Followers that have connected already, because their election ended earlier.
    callers: Vec<Caller>,
}

/// FOLLOWERINFO of a follower, received before this node leads.
#[derive(Clone, Copy, Debug)]
struct Caller {
    id: NodeId,
    accepted: u64,
    session: u64,
}

#[derive(Clone, Copy, Debug)]
struct Word {
    round: u64,
    standing: Standing,
    vote: Vote,
    /// Nodes to which the voter is connected.
    connected: PeerSet,
}

impl Election {
    /// Creates an election without votes, whose first deadline has passed.
    pub(super) fn new() -> Self {
        Self {
            words: vec![None; PeerSet::CAPACITY],
            electable: PeerSet::EMPTY,
            began_at: Nanos::ZERO,
            agreed_at: None,
            repeat_at: Nanos::ZERO,
            callers: Vec::new(),
        }
    }

    /// Keeps a follower's connection in case this node becomes the leader.
    pub(super) fn on_follower_info(&mut self, id: NodeId, accepted: u64, session: u64) {
        self.callers.retain(|caller| caller.id != id);
        self.callers.push(Caller { id, accepted, session });
    }

    /// Sends the vote over a new connection. Forgets a voter whose connection has closed, so that no dead node is elected.
    pub(super) fn on_connection(&mut self, replica: &mut Replica, now: Nanos, peer: NodeId, up: bool) {
        if !up {
            self.words[peer.0 as usize] = None;
            self.electable = self.electable.without(peer);
            self.reconsider(replica, now);
            self.agreed_at = self.agreed_at.filter(|_| self.agrees(replica));
        }
        self.repeat_at = self.repeat_at.min(now);
    }

    pub(super) fn deadline(&self, replica: &Replica) -> Nanos {
        self.repeat_at.min(self.ends_at(replica))
    }

    /// Time at which the vote of a quorum becomes final, unless a better one comes first.
    fn ends_at(&self, replica: &Replica) -> Nanos {
        self.agreed_at.map_or(Nanos::NEVER, |at| at.later(replica.finalize_wait()))
    }

    /// Records whether `from` has the connections that a leader needs.
    fn connect(&mut self, replica: &Replica, from: NodeId, notification: &Notification) {
        let reaches = quorum::is_majority(notification.connected.with(from), replica.voters);
        let is_electable = reaches && notification.hears.contains(replica.id);
        self.electable = if is_electable { self.electable.with(from) } else { self.electable.without(from) };
    }

    fn may_lead(&self, replica: &Replica, id: NodeId, now: Nanos) -> bool {
        id == replica.id || (self.electable.contains(id) && replica.hears(now).contains(id))
    }

    /// Withdraws a vote for a node that can no longer lead, or is no longer heard.
    fn reconsider(&mut self, replica: &mut Replica, now: Nanos) {
        if replica.vote.is_some_and(|vote| !self.may_lead(replica, vote.id, now)) {
            replica.vote = replica.own_vote();
            (replica.notify, self.agreed_at) = (replica.voters.without(replica.id), None);
        }
    }

    fn said(&self, voters: PeerSet, like: impl Fn(&Word) -> bool) -> PeerSet {
        voters.iter().filter(|id| self.words[id.0 as usize].as_ref().is_some_and(&like)).collect()
    }

    /// Finds a leader that says so itself and that a quorum follows, for a node that joins late (report, section 4.1:
    /// notifications of nodes that do not look).
    ///
    /// `ZooKeeper` requires the word of a quorum of other nodes, and so waits for ever if the leader's followers are cut off from
    /// this node. Here this node counts if it votes, since it is about to follow, and the leader speaks for those that are not heard.
    fn established(&self, replica: &Replica, now: Nanos) -> Option<Word> {
        let others = replica.voters.without(replica.id);
        let this = if replica.votes() { PeerSet::EMPTY.with(replica.id) } else { PeerSet::EMPTY };
        let leaders = others.iter().filter_map(|id| self.words[id.0 as usize].filter(|word| word.vote.id == id));
        leaders.filter(|word| word.standing == Standing::Leading).find(|leader| {
            let follows = |word: &Word| word.standing != Standing::Looking && word.vote.id == leader.vote.id;
            // Followers that are only slow to respond may be electing another leader.
            let has_waited = now.saturating_since(self.began_at) >= replica.patience;
            let unheard = if has_waited { leader.connected.minus(replica.hears(now)) } else { PeerSet::EMPTY };
            quorum::is_majority(self.said(others, follows) | unheard | this, replica.voters)
        })
    }

    /// Returns whether a quorum votes as this node does, in the same round.
    fn agrees(&self, replica: &Replica) -> bool {
        let Some(vote) = replica.vote.filter(|_| replica.votes()) else { return false };
        let like = |word: &Word| word.round == replica.round && word.vote.id == vote.id;
        let mut agreeing = self.said(replica.voters.without(replica.id), like);
        if vote.id == replica.id {
            // A voter may still follow this node from before its restart. One that has just elected it has connected.
            let callers: PeerSet = self.callers.iter().map(|caller| caller.id).collect();
            let followers = self.said(agreeing, |word| word.standing != Standing::Looking);
            agreeing = agreeing.minus(followers.minus(callers));
        }
        quorum::is_majority(agreeing.with(replica.id), replica.voters)
    }
}

impl Zab {
    /// Starts a new round of the election.
    pub(super) fn look(&mut self, now: Nanos) {
        self.replica.round += 1;
        self.replica.vote = self.replica.own_vote();
        let repeat_at = now.later(self.replica.heartbeat);
        self.state = State::Looking(Election { began_at: now, repeat_at, ..Election::new() });
        self.replica.notify = self.replica.voters.without(self.replica.id);
    }

    pub(super) fn on_notification(&mut self, now: Nanos, from: NodeId, notification: &Notification) {
        let connected = notification.hears.contains(self.replica.id);
        let news = self.replica.hear(from, now, connected);
        let looks = notification.standing == Standing::Looking;
        let State::Looking(election) = &mut self.state else {
            if looks {
                self.replica.notify = self.replica.notify.with(from);
                self.on_looking(now, from, notification.round);
            }
            return;
        };
        let replica = &mut self.replica;
        if news || !connected {
            replica.notify = replica.notify.with(from);
        }
        election.connect(replica, from, notification);
        election.reconsider(replica, now);
        let Some(vote) = notification
            .vote
            .filter(|vote| connected && replica.voters.contains(from) && replica.voters.contains(vote.id))
        else {
            return;
        };
        let Notification { round, standing, .. } = *notification;
        if looks && round < replica.round {
            // The sender is in an earlier round, and joins this one once it is notified.
            replica.notify = replica.notify.with(from);
            return;
        }
        let all = replica.voters.without(replica.id);
        let may_lead = election.may_lead(replica, vote.id, now);
        if looks && round > replica.round {
            replica.round = round;
            let takes = |own: Vote| may_lead && replica.prefers(vote, own);
            replica.vote = replica.own_vote().map(|own| if takes(own) { vote } else { own });
            (replica.notify, election.agreed_at) = (all, None);
        } else if looks && may_lead && replica.vote.is_some_and(|own| replica.prefers(vote, own)) {
            replica.vote = Some(vote);
            (replica.notify, election.agreed_at) = (all, None);
        } else if looks && replica.vote.is_some_and(|own| replica.prefers(own, vote)) {
            // A node that began to look later has missed the better vote.
            replica.notify = replica.notify.with(from);
        }
        election.words[from.0 as usize] = Some(Word { round, standing, vote, connected: notification.connected });
        if let Some(leader) = election.established(replica, now) {
            replica.round = leader.round;
            self.follow(now, leader.vote);
        } else if !election.agrees(replica) {
            election.agreed_at = None;
        } else if election.agreed_at.is_none() {
            election.agreed_at = Some(now);
        }
    }

    /// Ends the election, or repeats the notifications.
    pub(super) fn on_election_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        let State::Looking(election) = &mut self.state else { return };
        let replica = &mut self.replica;
        if replica.round == 0 {
            self.look(now);
            return self.on_election_timeout(now, out);
        }
        election.reconsider(replica, now);
        if election.agreed_at.is_none() && election.agrees(replica) {
            election.agreed_at = Some(now);
        }
        if now >= election.ends_at(replica) {
            let Some(vote) = replica.vote else { return };
            if vote.id == replica.id {
                let callers = std::mem::take(&mut election.callers);
                let mut leader = Leader::new(replica, now, out);
                for Caller { id, accepted, session } in callers {
                    leader.on_follower_info(replica, now, id, accepted, session, out);
                }
                self.state = State::Leading(leader);
            } else {
                self.follow(now, vote);
            }
        } else if now >= election.repeat_at {
            election.repeat_at = now.later(replica.heartbeat);
            replica.notify = replica.voters.without(replica.id);
        }
    }

    fn follow(&mut self, now: Nanos, vote: Vote) {
        self.replica.vote = Some(vote);
        self.state = State::Following(Follower::new(&mut self.replica, vote.id, now));
    }

    /// Handles a leader or follower of this node that has begun to look. A message from the election that joined the two has this
    /// node's own round, and is ignored.
    fn on_looking(&mut self, now: Nanos, from: NodeId, round: u64) {
        let is_later = round > self.replica.round;
        match &mut self.state {
            State::Following(follower) if is_later && follower.leader == from => self.look(now),
            // A follower that has restarted counts its rounds anew, but sends no old vote after it has synchronized.
            State::Leading(leader) if is_later || leader.channels[from.0 as usize].synchronized => {
                leader.on_lost_follower(&self.replica, now, from);
            }
            State::Following(_) | State::Looking(_) | State::Leading(_) => {}
        }
    }
}

impl Replica {
    /// Time to wait for a better vote once a quorum agrees: the [`election_delay`]. It is longer in the
    /// very first election of a cluster, when the [first leader](crate::io::Config::first_leader) may not even have started.
    fn finalize_wait(&self) -> u64 {
        let is_first = self.round == 1 && self.accepted == 0;
        let awaits = is_first && self.first_leader.is_some_and(|first| self.vote.is_none_or(|vote| vote.id != first));
        if awaits { self.patience.saturating_mul(FIRST_TIMEOUTS) } else { election_delay(self.heartbeat) }
    }

    /// Returns whether `vote` is greater than this node's `own`.
    fn prefers(&self, vote: Vote, own: Vote) -> bool {
        if self.mutant.is(Mutant::Z7) {
            return (vote.epoch, vote.zxid) > (own.epoch, own.zxid);
        }
        self.rank(vote) > self.rank(own)
    }

    /// Returns the rank of a vote. Between equal histories, the first leader wins, and otherwise the highest id, as in `ZooKeeper`.
    ///
    /// Any order of the ids will do if all nodes share it. Further groups each draw their own, as if their operator had numbered the
    /// replicas at random. The history is the seed, since only votes that agree in it are tied.
    fn rank(&self, vote: Vote) -> impl Ord {
        let Vote { epoch, zxid, id } = vote;
        let draw = |group: u16| Prng::new(group.into()).fork(epoch).fork(zxid.0).fork(id.0.into()).next_u64();
        (epoch, zxid, self.first_leader == Some(id), if self.group == 0 { 0 } else { draw(self.group) }, id)
    }

    /// A vote for this node itself.
    fn own_vote(&self) -> Option<Vote> {
        self.votes().then(|| Vote { epoch: self.current, zxid: self.last_zxid(), id: self.id })
    }
}
