//! Tests whether a leader waits for a majority, by pausing just enough followers that it has none.

use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_protocols::quorum::majority;

use super::{APPLY_PATIENCE, PATIENCE, Trial};
use crate::adapter::connection::{MemberConnection, wait};
use crate::adapter::{SystemReply, SystemRequest};
use crate::cluster::SystemCluster;
use crate::described::description::Wire;

type Replies = [(u64, SystemReply)];

impl Trial<'_> {
    /// Repeats the test until the cluster replicates, since followers may get their votes long after they have joined. It gives up
    /// after thirty election timeouts.
    pub(in super::super) fn await_replication(&mut self) -> io::Result<()> {
        let patience = (30 * self.cluster.service.point.cluster.election_timeout).clamp(MIN_PATIENCE, MAX_PATIENCE);
        let began = Instant::now();
        let mut passes_left = 1;
        while passes_left > 0 {
            if self.is_replicated()? {
                passes_left -= 1;
                continue;
            }
            if began.elapsed() > patience {
                self.findings.is_unreplicated = true;
                self.findings.has_late_votes = false;
                return Ok(());
            }
            // Among many tries, a stall or a lost request will hide an acknowledgement.
            passes_left = CONFIRMING_PASSES;
            self.findings.has_late_votes = true;
            thread::sleep(RETRY_PAUSE);
        }
        Ok(())
    }

    /// Notes whether a follower serves reads alone. Only a driver would send them to one, and its library may prefer any of them.
    pub(super) fn test_reads_at_followers(&mut self) -> io::Result<()> {
        for offset in 1..self.cluster.faults.len() {
            self.findings.has_local_reads = self.findings.has_local_reads || self.serves_reads_alone(offset)?;
        }
        Ok(())
    }

    /// Pauses all members but the one that comes so many places after the leader.
    fn serves_reads_alone(&mut self, offset: usize) -> io::Result<bool> {
        self.cluster.wait_until(&SystemCluster::serves, self.goes_on)?;
        let (leader, members) = (self.leader(), self.cluster.faults.len());
        let mut connections = [self.ready(leader)?];
        let paused: Vec<usize> = (0..members).filter(|&id| id != (leader + offset) % members).collect();
        self.pause_all(&paused);
        let key = self.cluster.service.scratch.path(0);
        (0..FOLLOWER_READS).for_each(|id| connections[0].request(id, SystemRequest::Get(&key)));
        let is_served = |replies: &Replies| replies.iter().any(|(_, reply)| matches!(reply, SystemReply::Value(_)));
        let mut replies = Vec::new();
        let listened = listen(&mut connections, &mut replies, &is_served, WINDOW);
        paused.iter().for_each(|&id| self.cluster.set_paused(id, false));
        listened.map(|()| is_served(&replies))
    }

    /// Leaves the leader one member short of a majority, with each of its followers in turn.
    fn is_replicated(&mut self) -> io::Result<bool> {
        let members = self.cluster.faults.len();
        // Each shard has its own replicas, so there the leader stays alone.
        let running = if self.cluster.service.board.lock().is_routed { 0 } else { majority(members) - 2 };
        for turn in 0..if running == 0 { 1 } else { members - 1 } {
            // The last pause may have brought an election about.
            self.cluster.wait_until(&SystemCluster::serves, self.goes_on)?;
            let latency = self.time_write()?;
            let leader = self.leader();
            let followers = (0..members).filter(|&id| id != leader);
            let paused: Vec<usize> = followers.cycle().skip(turn + running).take(members - 1 - running).collect();
            if self.acknowledges_without(&paused, leader, latency)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn time_write(&mut self) -> io::Result<Duration> {
        let (key, value) = (self.cluster.service.scratch.path(0), self.cluster.service.new_value());
        Ok(self.ask(SystemRequest::Put(&key, &value))?.latency)
    }

    fn acknowledges_without(&mut self, paused: &[usize], leader: usize, latency: Duration) -> io::Result<bool> {
        let mut connections = [self.ready(leader)?, self.ready(leader)?, self.ready_for_many(leader)?];
        self.pause_all(paused);
        let is_acknowledged = self.ask_leader(&mut connections, leader, latency)?;
        if is_acknowledged && !self.findings.has_late_votes {
            // The leader is not to blame if the followers still run.
            for _ in 0..WINDOW.div_duration_f64(STEP) as usize {
                self.cluster.service.hurry();
                self.cluster.check_stopped_members()?;
                thread::sleep(STEP);
            }
        }
        paused.iter().for_each(|&id| self.cluster.set_paused(id, false));
        self.cluster.look(self.goes_on)?;
        Ok(is_acknowledged)
    }

    fn pause_all(&mut self, paused: &[usize]) {
        paused.iter().for_each(|&id| self.cluster.set_paused(id, true));
        let began = Instant::now();
        let is_running =
            |&id: &usize| self.cluster.members.as_ref().is_some_and(|members| members.has_running_thread(id));
        while paused.iter().any(is_running) && began.elapsed() < APPLY_PATIENCE {
            thread::sleep(STEP);
        }
        // Their last messages must not count as a quorum for a read.
        thread::sleep(SETTLING_TIME);
    }

    /// Notes what a leader without a majority still answers. Returns whether it acknowledges a write.
    fn ask_leader(
        &mut self,
        connections: &mut [MemberConnection; 3],
        leader: usize,
        latency: Duration,
    ) -> io::Result<bool> {
        let service = &self.cluster.service;
        let mut replies = Vec::new();
        connections[0].request(READ, SystemRequest::Get(&service.scratch.path(0)));
        // A server with one thread would hold the read behind the write.
        listen(connections, &mut replies, &|replies| !replies.is_empty(), SETTLING_TIME)?;
        connections[1].request(FIRST_WRITE, SystemRequest::Put(&service.scratch.path(1), &service.new_value()));
        if service.info.description.is_some_and(|description| matches!(description.wire, Wire::Lines)) {
            connections[1].request(STATUS_BEHIND_WRITE, SystemRequest::Status);
            connections[2].request(STATUS_ALONE, SystemRequest::Status);
            // On a busy machine, the window begins only once the leader has had the time to respond.
            listen(connections, &mut replies, &|replies| reply_to(replies, STATUS_ALONE).is_some(), APPLY_PATIENCE)?;
        }
        self.write_many(connections, &mut replies, leader, latency)?;
        self.findings.has_local_reads = matches!(reply_to(&replies, READ), Some(SystemReply::Value(_)));
        // A status that needs a quorum is late on any connection.
        self.findings.is_serial = reply_to(&replies, STATUS_ALONE).is_some()
            && !is_acknowledged(&replies)
            && [FIRST_WRITE, STATUS_BEHIND_WRITE].iter().all(|&id| reply_to(&replies, id).is_none());
        Ok(is_acknowledged(&replies))
    }

    /// Sends many writes over the last connection, and collects replies until one is acknowledged, or for a while.
    pub(super) fn write_many(
        &self,
        connections: &mut [MemberConnection],
        replies: &mut Vec<(u64, SystemReply)>,
        leader: usize,
        latency: Duration,
    ) -> io::Result<()> {
        let SystemCluster { service, network, .. } = &*self.cluster;
        // A system may cut corners for only some writes. Each has its own key, so that it waits for no lock.
        let writes = (MAX_BACKLOG.div_duration_f64(latency) as u64).clamp(1, MAX_WRITES);
        network.at(service.node_beside(leader), || {
            let connection = connections.last_mut().expect("there is a connection");
            for write in 1..=writes {
                let (key, value) = (service.scratch.path(1 + write), service.new_value());
                connection.request(FIRST_WRITE + write, SystemRequest::Put(&key, &value));
            }
            listen(connections, replies, &is_acknowledged, WINDOW + 2 * latency)
        })?
    }

    fn ready(&self, member: usize) -> io::Result<MemberConnection> {
        once_ready(self.connect(member, &Rc::default())?)
    }

    /// Returns a connection that takes many requests at once.
    pub(super) fn ready_for_many(&self, member: usize) -> io::Result<MemberConnection> {
        let SystemCluster { service, network, .. } = &*self.cluster;
        network.at(service.node_beside(member), || once_ready(service.connect(member)?))?
    }
}

fn once_ready(mut connection: MemberConnection) -> io::Result<MemberConnection> {
    let began = Instant::now();
    connection.wait_until(&|connection| connection.is_ready(), &mut || began.elapsed() > PATIENCE)?;
    Ok(connection)
}

/// Collects replies until it `is_done`, and at most for `limit`. It counts its waits instead of reading a clock, so that a stall
/// of the machine does not use up the time.
fn listen(
    connections: &mut [MemberConnection],
    replies: &mut Vec<(u64, SystemReply)>,
    is_done: &dyn Fn(&Replies) -> bool,
    limit: Duration,
) -> io::Result<()> {
    for _ in 0..limit.div_duration_f64(STEP) as usize {
        for connection in &mut *connections {
            let turned = connection.turn(true);
            replies.extend(connection.replies().drain(..).map(|(id, reply)| (id, reply.split().0)));
            // A leader without a quorum may close its connections.
            if let Err(error) = turned
                && error.kind() == ErrorKind::PermissionDenied
            {
                return Err(error);
            }
        }
        if is_done(replies) {
            break;
        }
        wait(&mut [], STEP)?;
    }
    Ok(())
}

pub(super) fn is_acknowledged(replies: &Replies) -> bool {
    replies.iter().any(|(_, reply)| *reply == SystemReply::Done)
}

fn reply_to(replies: &Replies, id: u64) -> Option<&SystemReply> {
    replies.iter().find(|(each, _)| *each == id).map(|(_, reply)| reply)
}

/// The ids of the requests while the followers are paused.
const READ: u64 = 0;
const STATUS_BEHIND_WRITE: u64 = 1;
const STATUS_ALONE: u64 = 2;
const FIRST_WRITE: u64 = 3;
/// The most further writes, and the longest time that a server may need for them if it handles one after another.
const MAX_WRITES: u64 = 64;
const MAX_BACKLOG: Duration = Duration::from_secs(4);
/// Enough that a library which picks followers at random sends one to the follower that runs.
const FOLLOWER_READS: u64 = 24;
/// The wait for an acknowledgement, besides twice the latency of a write.
const WINDOW: Duration = Duration::from_millis(300);
const SETTLING_TIME: Duration = Duration::from_millis(50);
const STEP: Duration = Duration::from_millis(5);
const CONFIRMING_PASSES: usize = 3;
/// The time between two tries. A follower gets its vote only if it seems healthy.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const MIN_PATIENCE: Duration = Duration::from_secs(3);
const MAX_PATIENCE: Duration = Duration::from_secs(60);
