//! The reads on which the check's verdict rests. They go over new connections to the one member that leads.

use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::text::console::note;
use quorumbench_harness::cluster::faults::ActiveFaults;
use quorumbench_harness::cluster::reports::system::{ReadBack, RecordedOperation};
use quorumbench_protocols::quorum::majority;
use rustc_hash::{FxHashMap, FxHashSet};

use super::members::Drivers;
use super::service::Service;
use super::upkeep::{MAX_FOLLOWER_LAG, Upkeep};
use super::{PAUSE, SystemCluster, look};
use crate::adapter::{SystemReply, SystemRequest};
use crate::described::description::Description;
use quorumbench_protocols::NodeId;

impl SystemCluster {
    /// Reads the written keys. A cluster that cannot be read at all also gives an error.
    pub(super) fn read_back(&mut self, history: &mut Vec<RecordedOperation>) -> (ReadBack, Option<io::Error>) {
        match self.end_faults().and_then(|()| self.read_at_leader(history)) {
            Ok(reads) => (ReadBack { reads: Some(reads), ..ReadBack::default() }, None),
            Err(error) if error.kind() == UNKNOWN_SOURCE => {
                (ReadBack { gap: Some(error.to_string()), ..ReadBack::default() }, None)
            }
            Err(error) => {
                (ReadBack::default(), Some(io::Error::other(format!("the check cannot read the keys back: {error}"))))
            }
        }
    }

    /// Ends all faults that keep a majority from serving.
    fn end_faults(&mut self) -> io::Result<()> {
        for id in 0..self.faults.len() {
            if self.faults[id].is_off || self.stopping.contains(NodeId(id as u32)) {
                self.kill_member(id);
            }
            self.set_paused(id, false);
        }
        let down = self.members_down();
        if self.faults.len() - down.len() < majority(self.faults.len()) {
            down.into_iter().try_for_each(|id| self.start_member(id))?;
        }
        self.faults.fill_with(ActiveFaults::default);
        self.update_links();
        Ok(())
    }

    pub(super) fn members_down(&self) -> Vec<usize> {
        (0..self.faults.len()).filter(|&id| self.members.as_ref().is_some_and(|members| !members.is_up(id))).collect()
    }

    /// Reads each written key at a member that has been the only leader before and after.
    pub(super) fn read_at_leader(
        &mut self,
        history: &mut Vec<RecordedOperation>,
    ) -> io::Result<Vec<RecordedOperation>> {
        self.awaits_step_down_since = None;
        // A driver may have ended.
        self.start_drivers(&mut || true)?;
        let mut doubt = self.await_single_leader()?;
        let began = Instant::now();
        while doubt.is_none() {
            let elections = self.service.board.lock().elections.len();
            // A driver's library may stay connected to a deposed leader.
            if (elections > 1 || self.service.may_hide_a_leader()) && !self.trial.needs_free_ports {
                self.drivers.iter_mut().for_each(Drivers::stop);
                self.start_drivers(&mut || true)?;
            }
            let (reads, stale_reads) = self.read_twice(history)?;
            let rival = self.rival_with_other_values(&reads);
            self.awaits_step_down_since = None;
            doubt = self.await_single_leader()?;
            let has_changed = self.service.board.lock().elections.len() > elections;
            match rival.or(has_changed.then(|| "its leader changes again and again".into())) {
                None if doubt.is_none() => {
                    history.extend(stale_reads);
                    return Ok(reads);
                }
                why if began.elapsed() > STEP_DOWN_PATIENCE => doubt = doubt.or(why),
                _ => thread::sleep(REREAD_PAUSE),
            }
        }
        Err(io::Error::new(UNKNOWN_SOURCE, doubt.unwrap_or_default()))
    }

    /// Returns an upkeep that waits for a while for a running cluster in which no member serves.
    pub(super) fn patient_upkeep(&mut self) -> Upkeep<'_> {
        let Self { service, drivers, members, network, served_at, .. } = self;
        Upkeep::new(service, network, || {
            look(members, drivers, &mut || true)?;
            if members.is_none() { check_serving(service, served_at) } else { Ok(()) }
        })
    }

    /// Waits up to a minute until all deposed leaders have stepped down. Says why the leader is still in doubt after that.
    pub(super) fn await_single_leader(&mut self) -> io::Result<Option<String>> {
        // The built-in systems order a read among the writes, whichever member gets it.
        if self.members.is_none() && !self.service.point.has_own_wire() {
            return Ok(None);
        }
        let began = *self.awaits_step_down_since.get_or_insert_with(Instant::now);
        let since = self.service.control.clock().now();
        let mut is_told = self.members.is_some();
        loop {
            let down = self.members_down();
            let board = self.service.board.lock();
            let mut up = board.members.iter().enumerate().filter(|(id, _)| !down.contains(id));
            let are_asked = up.all(|(_, member)| member.ended_question_at >= since || member.is_passed_over());
            drop(board);
            let doubt = self.doubt_about_leader();
            if are_asked && doubt.is_none() || began.elapsed() > STEP_DOWN_PATIENCE {
                return Ok(doubt);
            }
            self.look(&mut || true)?;
            match doubt {
                None => self.service.hurry(),
                Some(doubt) if began.elapsed() > QUIET_WAIT && !std::mem::replace(&mut is_told, true) => {
                    note(&format!(
                        "note: {doubt}; the run waits up to a minute for you to demote or stop the old leader"
                    ));
                }
                Some(_) => {}
            }
            thread::sleep(PAUSE);
        }
    }

    fn doubt_about_leader(&self) -> Option<String> {
        let board = self.service.board.lock();
        if self.drivers.is_none() && board.promotions.is_in_doubt(self.service.control.clock().now()) {
            return Some("the primary has lost a replica, which may have been promoted".into());
        }
        // Several endpoints of a running cluster may reach the same leader.
        let rival = if self.members.is_some() { board.rivals().next() } else { board.deposed_leader() };
        rival
            .filter(|_| self.has_one_leader())
            .map(|id| format!("{} still leads beside another", self.service.addresses[id].name))
    }

    /// Returns whether the system's members tell their roles.
    pub(super) fn has_one_leader(&self) -> bool {
        self.service.info.description.is_none_or(Description::has_status)
    }

    /// Describes another endpoint that claims to lead, unless it has the same values. No term tells which of them is deposed.
    fn rival_with_other_values(&mut self, reads: &[RecordedOperation]) -> Option<String> {
        let can_ask = self.drivers.is_none() && self.has_one_leader() && !self.service.board.lock().is_routed;
        let Self { service, drivers, members, network, .. } = self;
        let rivals: Vec<usize> = service.board.lock().rivals().filter(|_| can_ask).collect();
        let keys: Vec<u64> = reads.iter().map(|read| read.key).collect();
        let differs = |&rival: &usize| {
            let goes_on = &mut || service.board.lock().members[rival].status.leads;
            let mut upkeep = Upkeep::new(service, network, || look(members, drivers, goes_on)).at(rival);
            let theirs = upkeep.read(&keys, |key| SystemRequest::Get(key));
            theirs.is_ok_and(|theirs| theirs.iter().zip(reads).any(|(theirs, read)| theirs.value != read.value))
        };
        let rival = rivals.into_iter().find(differs)?;
        Some(format!("{} leads beside another, and has other values", self.service.addresses[rival].name))
    }

    /// Reads each written key. A read that seems to show a lost write is repeated a second later. If the write has appeared by then,
    /// the first read was stale, and is in the second list.
    fn read_twice(
        &mut self,
        history: &[RecordedOperation],
    ) -> io::Result<(Vec<RecordedOperation>, Vec<RecordedOperation>)> {
        let board = self.service.board.lock();
        let is_direct = self.members.is_some() || board.is_routed || board.leader.is_some() && board.members.len() > 1;
        let knows_source = self.drivers.is_none() && (is_direct || !self.service.point.has_own_wire());
        drop(board);
        let service = self.service.clone();
        let mut upkeep = self.patient_upkeep();
        let mut reads = upkeep.read(&written_keys(history), |key| SystemRequest::Get(key))?;
        let outdated = outdated(history, &reads);
        let mut stale_reads = Vec::new();
        if outdated.is_empty() {
            return Ok((reads, stale_reads));
        }
        thread::sleep(REREAD_PAUSE);
        if !knows_source {
            await_fresh_reads(&mut upkeep, &service.layout.trial_path(), &service.new_value())?;
        }
        let keys: Vec<u64> = outdated.iter().map(|&index| reads[index].key).collect();
        let rereads = upkeep.read(&keys, |key| SystemRequest::Get(key))?;
        for (index, reread) in outdated.into_iter().zip(rereads) {
            if reread.value != reads[index].value {
                let first = std::mem::replace(&mut reads[index], reread);
                stale_reads.extend(knows_source.then_some(first));
            }
        }
        Ok((reads, stale_reads))
    }
}

/// Fails once no member has served for a long time. Reading back and cleaning up share that wait.
fn check_serving(service: &Service, served_at: &mut Option<Instant>) -> io::Result<()> {
    let board = service.board.lock();
    // A router needs no endpoint.
    if board.is_routed || board.serving().next().is_some() {
        *served_at = None;
    }
    if served_at.get_or_insert_with(Instant::now).elapsed() > LEADERLESS_PATIENCE {
        return Err(io::Error::other("no member is the leader"));
    }
    Ok(())
}

/// Writes a value, and waits until all reads find it. A driver or a load balancer may send them to a follower that lags.
fn await_fresh_reads(upkeep: &mut Upkeep<'_>, key: &str, value: &[u8]) -> io::Result<()> {
    // A cluster that takes no write gives no sign of lag.
    if upkeep.ask(&[SystemRequest::Put(key, value)]).is_err() {
        return Ok(());
    }
    let (began, fresh) = (Instant::now(), SystemReply::Value(Some(value.to_vec().into())));
    while upkeep.ask(&[SystemRequest::Get(key); FRESH_READS])?.iter().any(|reply| *reply != fresh) {
        if began.elapsed() > MAX_FOLLOWER_LAG {
            return Err(io::Error::new(UNKNOWN_SOURCE, "reads miss a new write, so they do not reach the leader"));
        }
        thread::sleep(REREAD_PAUSE);
    }
    Ok(())
}

pub(super) fn written_keys(history: &[RecordedOperation]) -> Vec<u64> {
    let mut keys: Vec<u64> = history.iter().filter(|each| each.is_write).map(|each| each.key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Returns the indices of the last reads whose value was overwritten for certain.
pub(super) fn outdated(history: &[RecordedOperation], last_reads: &[RecordedOperation]) -> Vec<usize> {
    let writes = || history.iter().filter(|each| each.is_write);
    let mut last_sent_ns = FxHashMap::<u64, u64>::default();
    for write in writes().filter(|write| write.answered_ns.is_some()) {
        let last = last_sent_ns.entry(write.key).or_default();
        *last = write.sent_ns.max(*last);
    }
    let may_be_last = |write: &&RecordedOperation| write.answered_ns.is_none_or(|ns| ns >= last_sent_ns[&write.key]);
    let current: FxHashSet<_> = writes().filter(may_be_last).map(|write| (write.key, write.value)).collect();
    let is_outdated =
        |read: &RecordedOperation| last_sent_ns.contains_key(&read.key) && !current.contains(&(read.key, read.value));
    (0..last_reads.len()).filter(|&index| is_outdated(&last_reads[index])).collect()
}

/// The kind of error that leaves the check undecided, and is no failure of the run.
const UNKNOWN_SOURCE: ErrorKind = ErrorKind::ResourceBusy;
/// The longest wait, after the load, for a user's cluster in which no member serves.
const LEADERLESS_PATIENCE: Duration = Duration::from_secs(15);
const STEP_DOWN_PATIENCE: Duration = Duration::from_secs(60);
const QUIET_WAIT: Duration = Duration::from_secs(15);
const REREAD_PAUSE: Duration = Duration::from_secs(1);
/// Enough that a library which picks followers at random sends one to each.
const FRESH_READS: usize = 24;
