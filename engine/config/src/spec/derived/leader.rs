//! The first leader, and checks that the links allow one.

use std::time::Duration;

use quorumbench_node::settings::units::duration_text;
use quorumbench_protocols::ReadMode;
use quorumbench_protocols::quorum::Quorums;

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::value::Value;
use crate::spec::keys::{
    CLIENT_REGIONS, DELAY, ELECTION_TIMEOUT, LEADER, NEAREST, PROPOSERS, REPLICAS, RESEND, ROUND_TRIPS,
};
use crate::spec::settings::names::EntryName;
use crate::spec::settings::point::{FirstLeader, Point};
use crate::spec::settings::protocol::ProtocolName;

impl Point {
    /// Number of voters, which are the first replicas.
    pub fn voters(&self) -> usize {
        self.replica_nodes().saturating_sub(self.cluster.learners + self.cluster.spares)
    }

    /// Quorum sizes among the voters of a group.
    pub fn quorums(&self) -> Quorums {
        self.quorum.of(self.copies()).unwrap_or(Quorums::majorities(self.copies()))
    }

    /// First leader of a consensus group; `None` if the config does not name a voter.
    pub fn first_leader(&self, group: u16) -> Option<usize> {
        let leader = match &self.cluster.leader {
            FirstLeader::Auto => self.leader_in_turn(group),
            FirstLeader::Replica(id) => *id,
            FirstLeader::Region(name) => {
                let region = self.network.round_trips.as_ref()?.find(name)?;
                (0..self.voters()).find(|&id| self.region_of(id) == region)?
            }
        };
        (leader < self.voters()).then_some(leader)
    }

    /// Returns whether results depend on which replica leads, because distances to clients or other replicas differ.
    pub fn is_uneven(&self) -> bool {
        let round_trips = |replica: usize| {
            let others = (0..self.replica_nodes() + self.client_places()).filter(|&other| other != replica);
            let mut all: Vec<_> = others.map(|other| self.round_trip(replica, other, 1)).collect();
            all[..self.replica_nodes() - 1].sort_unstable();
            all
        };
        self.has_links() && (1..self.voters()).any(|replica| round_trips(replica) != round_trips(0))
    }

    /// Round-trip time from a leader to a quorum, if each direction takes its delay plus `jitters` times its mean jitter.
    pub fn quorum_round_trip(&self, leader: usize, jitters: u32) -> Duration {
        let others = (0..self.voters()).filter(|&other| other != leader && self.are_connected(leader, other));
        let delays = self.route_delays(leader, jitters);
        let round_trip = |other: usize| {
            let back = self.way(other, leader);
            delays[other] + back.delay + jitters * back.jitter
        };
        let mut round_trips: Vec<_> = others.map(round_trip).collect();
        round_trips.sort_unstable();
        let quorum = self.quorums().phase1().max(self.quorums().phase2());
        quorum.checked_sub(2).and_then(|last| round_trips.get(last).copied()).unwrap_or_default()
    }

    /// Returns the replica that a client sends its batches to, unless it finds the leader. Clients that the config has not
    /// placed count down from the last member, because the first one leads by default.
    pub fn entry_of(&self, client: usize) -> Option<usize> {
        let members = self.voters() + self.cluster.learners;
        let nearest = || self.nearest_to(client, members).filter(|_| self.has_placed_clients());
        (self.cluster.entry != EntryName::Leader).then(|| nearest().unwrap_or(members - 1 - client % members))
    }

    /// Returns the replica that takes a client's commands while it answers; `None` where a leader does.
    pub fn home_of(&self, client: usize) -> Option<usize> {
        self.cluster
            .protocol
            .is_leaderless()
            .then(|| self.nearest_to(client, self.homes()).unwrap_or(client % self.homes()))
    }

    /// Returns the number of replicas over which clients are spread, where none leads.
    pub fn homes(&self) -> usize {
        let protocol = self.cluster.protocol;
        match self.coordinate(&PROPOSERS) {
            _ if protocol.merges() || protocol.is_chain() => self.cluster.replicas,
            Some(Value::Auto) => self.most_proposers().min(self.load.clients),
            _ => self.cluster.proposers,
        }
    }

    /// Returns the number of replicas that are no learners, and at least 1 in a config that is yet to be refused.
    pub(in crate::spec) fn most_proposers(&self) -> usize {
        self.cluster.replicas.saturating_sub(self.cluster.learners).max(1)
    }

    /// Returns the mode that clients ask for if they send reads in batches of their own.
    pub fn reads_apart(&self) -> Option<ReadMode> {
        self.reads.mode.beside_the_log().or(self.cluster.protocol.is_coordinated().then_some(ReadMode::Stale))
    }

    /// Returns whether some client sends its batches to this replica, whichever leads.
    pub fn is_entry(&self, replica: usize) -> bool {
        (0..self.load.clients).any(|client| self.entry_of(client).or(self.home_of(client)) == Some(replica))
    }

    /// Returns whether clients talk to this replica from the start.
    pub fn is_contact(&self, replica: usize) -> bool {
        self.is_entry(replica) || self.cluster.protocol.has_leader() && self.first_leaders().any(|id| id == replica)
    }

    /// First leaders of all groups.
    pub fn first_leaders(&self) -> impl Iterator<Item = usize> {
        (0..self.cluster.groups.min(self.voters() as u16)).filter_map(|group| self.first_leader(group))
    }
}

/// Requires the configured leader to be a voter, and the links to be fast enough for its heartbeats.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    if !point.cluster.protocol.has_leader() {
        return None;
    }
    leader_votes(point).or_else(|| links_allow_a_leader(point))
}

fn leader_votes(point: &Point) -> Option<Conflict> {
    if point.first_leader(0).is_some() {
        return None;
    }
    let (voters, regions) = (point.voters(), point.network.round_trips.as_ref());
    let (key, message, help) = match (&point.cluster.leader, regions) {
        (FirstLeader::Region(name), None) => (
            &ROUND_TRIPS,
            format!("{LEADER} \"{name}\" without regions"),
            format!("{ROUND_TRIPS} names them; a replica's id is from 0 to {}", voters - 1),
        ),
        (FirstLeader::Region(name), Some(_)) => (
            &ROUND_TRIPS,
            format!("{LEADER} \"{name}\", where no replica votes"),
            format!("voters are in {}", point.region_names()[..point.places().min(voters)].join(", ")),
        ),
        (FirstLeader::Auto | FirstLeader::Replica(_), _) => (
            &REPLICAS,
            format!("{LEADER} is not one of the {voters} replicas that vote"),
            format!("ids are from 0 to {}", voters - 1),
        ),
    };
    Some(Conflict { keys: [&LEADER, key], message, help })
}

/// Requires an election timeout above the leader's round-trip time. A voter hears from a new leader one round trip after
/// voting, and would otherwise start an election of its own.
fn links_allow_a_leader(point: &Point) -> Option<Conflict> {
    let timeout = point.cluster.election_timeout;
    let leader = elects(point).then(|| point.first_leaders().max_by_key(|&id| point.quorum_round_trip(id, 1)))??;
    let round_trip = point.quorum_round_trip(leader, 1);
    let far = if point.network.round_trips.is_some() { &ROUND_TRIPS } else { &DELAY };
    (round_trip >= timeout).then(|| Conflict {
        keys: [&ELECTION_TIMEOUT, far],
        message: format!(
            "{ELECTION_TIMEOUT} {} is too short to keep a leader: the round trip from replica {leader} to a majority \
             takes {}",
            duration_text(timeout),
            duration_text(round_trip)
        ),
        help: format!("set it to at least \"{}\"", duration_text(comfortable_timeout(point, leader))),
    })
}

/// Returns whether replicas elect a leader over links with a known delay.
fn elects(point: &Point) -> bool {
    point.has_links() && point.cluster.protocol.has_leader() && !point.cluster.protocol.is_baseline()
}

/// Suggests an election timeout: two round trips, and at least one that is delayed by five times the mean jitter.
fn comfortable_timeout(point: &Point, leader: usize) -> Duration {
    const LATE: u32 = 5;
    whole(point.quorum_round_trip(leader, LATE).max(2 * point.quorum_round_trip(leader, 1)))
}

/// Rounds up to a whole millisecond.
fn whole(time: Duration) -> Duration {
    Duration::from_millis(time.as_nanos().div_ceil(1_000_000) as u64)
}

/// Notes on settings that only just work at a point, one sentence each.
pub(in crate::spec) fn notes(point: &Point) -> Vec<String> {
    [close_timeout(point), early_resend(point), one_home(point)].into_iter().flatten().collect()
}

fn close_timeout(point: &Point) -> Option<String> {
    let timeout = point.cluster.election_timeout;
    let comfortable = |&leader: &usize| comfortable_timeout(point, leader);
    let leader = elects(point).then(|| point.first_leaders().max_by_key(comfortable))??;
    let (enough, round_trip) = (comfortable(&leader), point.quorum_round_trip(leader, 0));
    let has_jitter = point.quorum_round_trip(leader, 1) > round_trip;
    let more = if has_jitter { ", and to several times that if the jitter has a long tail" } else { "" };
    (timeout < enough).then(|| {
        format!(
            "{ELECTION_TIMEOUT} {} is close to the round trip of {} from replica {leader} to a majority, without \
             jitter: healthy leaders may be deposed; set it to at least \"{}\"{more}",
            duration_text(timeout),
            duration_text(round_trip),
            duration_text(enough)
        )
    })
}

/// Notes clients that could each have a replica of their own, and are all nearest to one.
fn one_home(point: &Point) -> Option<String> {
    let (clients, home) = (point.load.clients, point.home_of(0)?);
    let is_shared = clients > 1 && point.homes() > 1 && (1..clients).all(|client| point.home_of(client) == Some(home));
    is_shared.then(|| {
        format!(
            "all clients enter at replica {home}, their nearest; {CLIENT_REGIONS} or {NEAREST} = false spreads them"
        )
    })
}

/// Notes a resend timeout that is shorter than the time to an answer, so that every batch is sent at least twice.
fn early_resend(point: &Point) -> Option<String> {
    let resend = point.load.resend;
    if !point.has_links() {
        return None;
    }
    let answer = |leader: usize| {
        let order = if point.cluster.protocol == ProtocolName::ECHO {
            Duration::ZERO
        } else {
            point.quorum_round_trip(leader, 1)
        };
        let clients = point.replica_nodes()..point.replica_nodes() + point.client_places();
        clients.map(|client| point.round_trip(client, leader, 1)).max().unwrap_or_default() + order
    };
    let soonest = point.first_leaders().map(answer).max()?;
    (resend <= soonest).then(|| {
        format!(
            "{RESEND} {} expires before a response can arrive, which takes {}: every command is sent more than once; \
             set it to at least \"{}\"",
            duration_text(resend),
            duration_text(soonest),
            duration_text(whole(2 * soonest))
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    const FAR: &str = "round_trips=a-b 60ms, a-c 100ms, b-c 160ms";

    fn point(set: &[&str]) -> Result<Point, String> {
        let set: Vec<String> = ["transport=sim"].iter().chain(set).map(ToString::to_string).collect();
        Spec::parse("name = 'x'", "x", &set).map(|spec| spec.points().remove(0)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_leader_is_named_by_id_or_region() {
        let leader = |set: &[&str], group| point(set).expect("a config").first_leader(group);
        assert_eq!(leader(&[], 0), Some(0));
        assert_eq!([0, 1, 4].map(|group| leader(&["groups=8"], group)), [Some(0), Some(1), Some(1)], "each in turn");
        assert_eq!([0, 5].map(|group| leader(&["groups=8", "leader=2"], group)), [Some(2), Some(2)], "of every group");
        assert_eq!(leader(&["replicas=5", "leader=b", FAR], 0), Some(1), "the first replica there");
    }

    #[test]
    fn a_leader_that_cannot_be_is_refused() {
        let refused = |set: &[&str]| point(set).expect_err("no such leader");
        assert!(refused(&["leader=3"]).contains("ids are from 0 to 2"));
        assert!(refused(&["protocol=zab", "observers=1", "leader=2"]).contains("ids are from 0 to 1"));
        assert!(refused(&["leader=a"]).contains("without regions"));
        assert!(refused(&["leader=d", FAR]).contains("voters are in a, b, c"));
        assert!(refused(&["replicas=2", "leader=c", FAR]).contains("voters are in a, b"));
        assert!(refused(&["protocol=paxos", "leader=1"]).contains("does nothing"));
    }

    #[test]
    fn the_leader_matters_where_links_are_uneven() {
        let uneven = |set: &[&str]| point(set).expect("a config").is_uneven();
        assert!(!uneven(&["network.delay=20ms"]) && uneven(&[FAR, "election_timeout=1s"]));
        assert!(uneven(&["round_trips=a-b 20ms", "replicas=2"]), "clients are in the first region");
        assert!(!uneven(&["transport=mem"]), "links of this machine");
    }

    #[test]
    fn links_that_allow_no_leader_are_refused() {
        let refused = |set: &[&str]| point(set).expect_err("nobody can lead");
        let far = refused(&["network.delay=200ms"]);
        assert!(far.contains("`cluster.election_timeout` 300ms") && far.contains("takes 400ms"), "{far}");
        assert!(far.contains("at least \"800ms\""), "{far}");
        assert!(refused(&["network.delay=1ms", "jitter=150ms"]).contains("takes 302ms"));
        assert!(refused(&["replicas=2", "round_trips=a-b 300ms"]).contains("takes 300ms"));
        point(&["replicas=5", "round_trips=a-b 300ms"]).expect("a majority is in one region");
        point(&["protocol=paxos", "network.delay=200ms"]).expect("nobody has to lead");
        point(&["protocol=star", "network.delay=200ms"]).expect("nobody is elected");
    }

    #[test]
    fn settings_that_hardly_work_have_a_note() {
        let notes = |set: &[&str]| notes(&point(set).expect("a config"));
        assert_eq!(notes(&["network.delay=70ms"]), Vec::<String>::new());
        let close = notes(&["network.delay=80ms"]).remove(0);
        assert!(close.contains("close to the round trip of 160ms") && close.contains("\"320ms\""), "{close}");
        assert_eq!(notes(&["jitter=40ms"]).len(), 1);
        let resent = notes(&["client_delay=450ms", "network.delay=50ms", "resend=1s"]).remove(0);
        assert!(resent.contains("which takes 1s") && resent.contains("\"2s\""), "{resent}");
    }
}
