//! The last news of a system's members: who serves, who leads, and when that changed.
//!
//! An address is no member. A proxy or a balancer answers as one member after another, so a member is known by its id, and an
//! election of a user's cluster by its term.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::cluster::reports::system::{Absence, Election};
use quorumbench_protocols::Nanos;

use super::promotions::Promotions;
use crate::adapter::MemberStatus;
use crate::adapter::stream::error_text;

/// The news of all endpoints.
#[derive(Debug)]
pub(super) struct StatusBoard {
    pub(super) members: Vec<WatchedMember>,
    /// The endpoint at which the leader answers.
    pub(super) leader: Option<usize>,
    /// The endpoint that gets the writes to a running cluster while none is known to lead.
    forwarder: usize,
    /// The highest term in which an endpoint has led.
    leader_term: u64,
    /// The number of times that writes had to take another way.
    pub(super) changes: u64,
    /// The last time that the leader changed, or was lost.
    pub(super) changed_at: Nanos,
    /// The first leader, and each later one.
    pub(super) elections: Vec<Election>,
    absences: Vec<Absence>,
    /// All versions that members have told, as they are upgraded.
    pub(super) versions: BTreeSet<String>,
    pub(super) promotions: Promotions,
    /// True if the endpoints are Sentinels or nodes of a sharded cluster, so that their topology routes the commands.
    pub(super) is_routed: bool,
    /// True once an endpoint has answered as an ordinary server.
    has_server: bool,
    is_attached: bool,
}

#[derive(Debug, Default)]
pub(super) struct WatchedMember {
    /// The last status, in which an unreachable member neither serves nor leads.
    pub(super) status: MemberStatus,
    /// The error of the last question.
    pub(super) error: Option<io::Error>,
    /// The time of the question that is open.
    pub(super) asked_at: Option<Nanos>,
    /// The time of the last question that has ended, and that of the last one which got a status.
    pub(super) ended_question_at: Nanos,
    pub(super) answered_question_at: Nanos,
    /// True while the run keeps it down. A driver may still tell its last role, which is then no news.
    pub(super) is_killed: bool,
    /// True if it has been killed since it last became the leader.
    was_killed: bool,
    /// The number of questions that have ended.
    pub(super) asked: usize,
    /// True if several members have answered at this address.
    pub(super) is_shared: bool,
    /// The last term in which it led.
    led_in: Option<u64>,
    /// The member to which this one is to hand its leadership.
    pub(super) successor: Option<usize>,
}

impl StatusBoard {
    pub(super) fn new(endpoints: usize, is_attached: bool) -> Self {
        let members = (0..endpoints).map(|_| WatchedMember::default()).collect();
        let (changed_at, elections, absences, versions) = Default::default();
        Self {
            members,
            leader: None,
            forwarder: 0,
            leader_term: 0,
            changes: 0,
            changed_at,
            elections,
            absences,
            versions,
            promotions: Promotions::new(endpoints),
            is_routed: false,
            has_server: false,
            is_attached,
        }
    }

    /// Takes the news of an endpoint. If they show an election, returns the endpoint that leads, or else this one.
    pub(super) fn note(&mut self, now: Nanos, endpoint: usize, mut news: io::Result<MemberStatus>) -> Option<usize> {
        if let Ok(status) = &mut news {
            self.promotions.note(now, endpoint, status);
            self.note_topology(endpoint, status);
        }
        let has_led = self.members[endpoint].status.leads;
        self.members[endpoint].take(news);
        self.note_absence(now, endpoint);
        let version = &self.members[endpoint].status.version;
        self.versions.extend((!version.is_empty() && !self.versions.contains(version)).then(|| version.clone()));
        let former_leader = self.leader;
        let is_new_route = self.route(endpoint, has_led);
        if self.leader != former_leader {
            self.changed_at = now;
        }
        let MemberStatus { serves, term, leader_id, .. } = self.members[endpoint].status;
        let has_id = |member: &WatchedMember| leader_id != 0 && member.status.id == leader_id && !member.is_shared;
        let leader = self.members.iter().position(has_id).or(self.leader.filter(|&leader| leader == endpoint));
        let was_killed = is_new_route && std::mem::take(&mut self.members[endpoint].was_killed);
        let is_elected = match self.elections.last_mut() {
            // A leader that comes back from a pause in its old term was not elected.
            Some(last) if !self.is_attached && (last.leader, last.term) == (leader, term) => is_new_route && was_killed,
            // Some systems have no terms. Behind a load balancer, one endpoint of those then leads on and off.
            Some(last) if self.is_attached && term == 0 => is_new_route && last.leader != leader,
            _ if !self.is_attached || term == 0 => is_new_route,
            Some(last) if last.term >= term => {
                last.leader = last.leader.or(leader.filter(|_| last.term == term));
                false
            }
            _ => serves,
        };
        self.changes += u64::from(is_new_route || is_elected);
        self.elections.extend(is_elected.then_some(Election { at: now, term, leader, contested_until: now }));
        if self.deposed_leader().is_some()
            && let Some(last) = self.elections.last_mut()
        {
            last.contested_until = now;
        }
        is_elected.then(|| leader.unwrap_or(endpoint))
    }

    /// Accepts a leader of any term again, because members that have lost their data restart at term 1.
    pub(super) fn forget_terms(&mut self) {
        self.leader_term = 0;
    }

    /// Decides whether commands follow a topology. Beside the servers themselves, Sentinels are passed over.
    fn note_topology(&mut self, endpoint: usize, status: &mut MemberStatus) {
        let Some(topology) = &status.topology else {
            self.has_server = true;
            return;
        };
        let are_all_asked = self.members.iter().enumerate().all(|(id, member)| id == endpoint || member.asked > 0);
        self.is_routed |= topology.own.is_some() || are_all_asked && !self.has_server;
        if !self.is_routed {
            (status.serves, status.term, status.is_learner) = (false, 0, self.has_server);
        }
    }

    /// Follows an endpoint's claim to lead. Returns whether writes go there from now on.
    fn route(&mut self, endpoint: usize, has_led: bool) -> bool {
        let WatchedMember { status, is_shared, .. } = &self.members[endpoint];
        // A new leader may tell the old term for a moment, so within a term the later claim counts.
        let is_replaced = status.term == self.leader_term && has_led && self.leader.is_some_and(|it| it != endpoint);
        if !status.leads || *is_shared || status.term < self.leader_term || is_replaced {
            self.leader.take_if(|leader| *leader == endpoint);
            return false;
        }
        self.leader_term = status.term;
        self.leader.replace(endpoint) != Some(endpoint)
    }

    /// Notes the start or the end of an absence. It begins with the first question that gets no answer, or a late one.
    fn note_absence(&mut self, now: Nanos, endpoint: usize) {
        let silence = self.silence(now, endpoint);
        let from = self.members[endpoint].asked_at.take().unwrap_or(now);
        let open = self.absences.iter_mut().rfind(|absence| absence.endpoint == endpoint && absence.until.is_none());
        match (&self.members[endpoint].error, open) {
            // A member without a leader refuses some questions, and is there all the same.
            (Some(error), None) if error.kind() != ErrorKind::Other => {
                self.absences.push(Absence { endpoint, from, until: None, cause: error_text(error) });
            }
            (None, Some(absence)) => absence.until = Some(now),
            (None, None) => self.absences.extend(silence.map(|absence| Absence { until: Some(now), ..absence })),
            (Some(_), _) => {}
        }
    }

    /// Returns the absence of an endpoint whose open question is overdue. A read in place of the status waits for any election.
    fn silence(&self, now: Nanos, endpoint: usize) -> Option<Absence> {
        let member = &self.members[endpoint];
        let is_overdue = |at: &Nanos| now.saturating_since(*at) > MAX_ANSWER_NS && member.asked >= FIRST_QUESTIONS;
        let from = member.asked_at.filter(is_overdue).filter(|_| member.error.is_none() && !member.status.is_denied)?;
        Some(Absence { endpoint, from, until: None, cause: SILENT.into() })
    }

    /// Returns all absences up to `now`, in the order of their starts.
    pub(super) fn absences(&self, now: Nanos) -> Vec<Absence> {
        let silent = (0..self.members.len()).filter_map(|endpoint| self.silence(now, endpoint));
        let mut absences: Vec<Absence> = self.absences.iter().cloned().chain(silent).collect();
        absences.shared_sort_by_key(|absence| absence.from);
        absences
    }

    /// Returns an endpoint that still claims to lead, although another one does so in a later term.
    pub(super) fn deposed_leader(&self) -> Option<usize> {
        let leaders = || self.members.iter().filter(|member| member.status.leads);
        let newest_term = leaders().map(|member| member.status.term).max()?;
        self.members.iter().position(|member| member.status.leads && member.status.term < newest_term)
    }

    /// Lists the endpoints that claim to lead, besides the one that gets the writes.
    pub(super) fn rivals(&self) -> impl Iterator<Item = usize> {
        let claims = |&id: &usize| self.members[id].status.leads && !self.members[id].is_shared;
        (0..self.members.len()).filter(claims).filter(|&id| self.leader.is_some_and(|leader| leader != id))
    }

    /// Returns the endpoint that gets the writes while none leads. It stays the same for as long as it serves and responds.
    pub(super) fn forwarder(&mut self, now: Nanos) -> Option<usize> {
        let count = self.members.len();
        let serving =
            (self.forwarder..self.forwarder + count).map(|id| id % count).filter(|&id| self.members[id].status.serves);
        let is_silent =
            |&id: &usize| self.members[id].asked_at.is_some_and(|at| now.saturating_since(at) > MAX_ANSWER_NS);
        self.forwarder = serving.min_by_key(is_silent)?;
        Some(self.forwarder)
    }

    /// Turns to the next forwarder, if this endpoint is the present one. Some systems take writes only at their leader.
    pub(super) fn note_write_error(&mut self, endpoint: usize) {
        if self.forwarder == endpoint {
            self.forwarder = (endpoint + 1) % self.members.len();
        }
    }

    /// Lists the endpoints that take requests.
    pub(super) fn serving(&self) -> impl Iterator<Item = usize> {
        (0..self.members.len()).filter(|&endpoint| self.members[endpoint].status.serves)
    }

    /// Returns the endpoint of the last election, while the cluster has a leader, which may be behind none of them.
    pub(super) fn elected(&self) -> Option<usize> {
        let last = self.elections.last().filter(|_| self.is_attached && self.serving().next().is_some());
        last.map(|election| election.leader.unwrap_or_default()).or(self.leader)
    }
}

impl WatchedMember {
    fn take(&mut self, news: io::Result<MemberStatus>) {
        self.asked += 1;
        self.ended_question_at = self.asked_at.unwrap_or(self.ended_question_at);
        if news.is_ok() {
            self.answered_question_at = self.asked_at.unwrap_or(self.answered_question_at);
        }
        self.was_killed |= self.is_killed;
        let news = if self.is_killed { Err(ErrorKind::ConnectionRefused.into()) } else { news };
        let old = &self.status;
        match news {
            Ok(new) => {
                let leads_again =
                    new.leads && old.serves && !old.leads && new.term > 0 && self.led_in == Some(new.term);
                // A member that replaces a lost one has a new id, and is no sign of a proxy.
                let has_other_id = old.id != 0 && old.id != new.id && self.error.is_none();
                self.is_shared |= if new.id == 0 { leads_again } else { has_other_id };
                self.led_in = new.leads.then_some(new.term).or(self.led_in);
                (self.status, self.error) = (new, None);
            }
            Err(error) => (self.status.serves, self.status.leads, self.error) = (false, false, Some(error)),
        }
    }

    /// Returns whether clients leave this endpoint alone, because it would refuse them for good.
    pub(super) fn is_passed_over(&self) -> bool {
        self.status.is_learner || self.error.as_ref().is_some_and(|error| error.kind() == ErrorKind::PermissionDenied)
    }
}

/// The cause of an absence in which a question for the status stays open.
pub(super) const SILENT: &str = "silent";
/// Questions that each endpoint of a user's cluster gets before the load.
pub(super) const FIRST_QUESTIONS: usize = 3;
/// The longest wait for a status from a member that counts as there.
const MAX_ANSWER_NS: u64 = 1_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn status(id: u64, leader_id: u64, term: u64) -> MemberStatus {
        MemberStatus { serves: true, leads: id == leader_id, term, id, leader_id, ..MemberStatus::default() }
    }

    /// Returns the elections that these news of endpoints show.
    fn elected(board: &mut StatusBoard, news: &[(usize, MemberStatus)]) -> Vec<usize> {
        news.iter().filter_map(|(endpoint, status)| board.note(Nanos::ZERO, *endpoint, Ok(status.clone()))).collect()
    }

    #[test]
    fn a_deposed_leader_that_wakes_up_is_not_believed() {
        let mut board = StatusBoard::new(3, false);
        let leads = |endpoint, term| (endpoint, MemberStatus { id: 0, leader_id: 0, ..status(1, 1, term) });
        let news = [leads(0, 1), leads(0, 1), leads(2, 1), leads(0, 1), leads(2, 2), leads(0, 1)];
        assert_eq!((elected(&mut board, &news), board.leader), (vec![0, 2], Some(2)));
        board.note(Nanos::ZERO, 2, Err(ErrorKind::ConnectionRefused.into()));
        assert!(elected(&mut board, &[leads(0, 1)]).is_empty() && board.leader.is_none());
    }

    #[test]
    fn a_killed_leader_is_not_elected_by_the_status_that_a_driver_has_cached() {
        let mut board = StatusBoard::new(1, false);
        let leads = [(0, status(1, 1, 1))];
        assert_eq!(elected(&mut board, &leads), [0]);
        board.members[0].is_killed = true;
        assert!(elected(&mut board, &leads).is_empty() && board.leader.is_none());
    }

    #[test]
    fn behind_a_proxy_only_a_higher_term_is_an_election() {
        for has_ids in [true, false] {
            let mut board = StatusBoard::new(1, true);
            let in_turn = |leader, term| {
                let told = |id| (0, MemberStatus { id: if has_ids { id } else { 0 }, ..status(id, leader, term) });
                [1, 2, 3, 1, 2, 3].map(told)
            };
            assert_eq!(elected(&mut board, &in_turn(1, 2)).len(), 1, "the first leader");
            assert!(elected(&mut board, &in_turn(1, 2)).is_empty() && board.members[0].is_shared);
            assert_eq!(elected(&mut board, &[in_turn(2, 3), in_turn(1, 2), in_turn(2, 3)].concat()).len(), 1);
        }
    }

    #[test]
    fn a_frozen_member_is_absent_from_the_first_question_that_it_leaves_open() {
        let mut board = StatusBoard::new(1, true);
        elected(&mut board, &vec![(0, status(1, 1, 2)); FIRST_QUESTIONS]);
        board.members[0].asked_at = Some(Nanos(7));
        let times =
            |board: &StatusBoard, now| board.absences(now).iter().map(|it| (it.from, it.until)).collect::<Vec<_>>();
        let late = Nanos(2 * MAX_ANSWER_NS);
        assert_eq!((times(&board, Nanos(9)), times(&board, late)), (vec![], vec![(Nanos(7), None)]));
        board.note(late, 0, Ok(status(1, 1, 2)));
        assert_eq!(times(&board, late + MAX_ANSWER_NS), [(Nanos(7), Some(late))]);
    }

    #[test]
    fn a_follower_that_tells_of_an_election_first_names_the_leader() {
        let mut board = StatusBoard::new(3, true);
        let first = [0, 1, 2].map(|endpoint| (endpoint, status(endpoint as u64 + 1, 1, 2)));
        assert_eq!(elected(&mut board, &first), [0]);
        board.note(Nanos(5), 0, Err(ErrorKind::ConnectionRefused.into()));
        assert_eq!(elected(&mut board, &[(1, status(2, 3, 3)), (2, status(3, 3, 3))]), [2]);
        board.note(Nanos(9), 0, Ok(status(1, 3, 3)));
        let [Absence { endpoint: 0, from: Nanos(5), until: Some(Nanos(9)), .. }] = board.absences[..] else {
            panic!("{:?}", board.absences)
        };
    }
}
