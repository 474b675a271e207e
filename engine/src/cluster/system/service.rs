//! State that the conductor shares with the clients of a system: its addresses, and what its members say of themselves.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use quorumbench_protocols::NodeId;
use rustc_hash::FxHashMap;

use super::report::RecordedOperation;
use crate::cluster::control::Control;
use crate::cluster::event::EventKind;
use crate::registry::SystemCard;
use crate::spec::{Point, size_text};
use crate::systems::address::MemberAddress;
use crate::systems::connection::MemberConnection;
use crate::systems::{MemberStatus, SystemReply, SystemRequest, SystemSettings};
use crate::text::{bytes_text, thousands};

/// A running system. A thread for each member [watches](Self::watch) its status.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) point: Point,
    pub(super) card: SystemCard,
    pub(super) settings: SystemSettings,
    pub(super) addresses: Vec<MemberAddress>,
    /// The start of all keys of the run, with a slash at its end.
    pub(super) prefix: String,
    pub(super) control: Control,
    pub(super) board: Mutex<StatusBoard>,
    changed: Condvar,
    /// Set once the system may hold a key of the run.
    pub(super) has_keys: AtomicBool,
    /// The end of the keys that clients have tried to insert; 0 without any.
    pub(super) inserted_until: AtomicU64,
    /// The version of each key that was written before the load, if the load compares versions.
    pub(super) first_versions: Mutex<FxHashMap<u64, u64>>,
    /// Estimated growth of the database by all writes that were sent, and by those that are over.
    sent_bytes: AtomicU64,
    settled_bytes: AtomicU64,
    /// The operations of clients that have ended, if the run is checked.
    pub(super) history: Mutex<Vec<RecordedOperation>>,
}

/// The last news of all members.
#[derive(Debug)]
pub(super) struct StatusBoard {
    pub(super) members: Vec<WatchedMember>,
    pub(super) leader: Option<usize>,
    /// The highest term in which a member has led.
    term: u64,
    /// The number of leaders so far.
    pub(super) elections: u64,
    /// The end of the time in which members are asked often.
    hurry_until: Instant,
    is_closed: bool,
}

#[derive(Debug, Default)]
pub(super) struct WatchedMember {
    /// The last status, in which an unreachable member neither serves nor leads.
    pub(super) status: MemberStatus,
    /// The error of the last question.
    pub(super) error: Option<io::Error>,
    /// The most `sent_bytes` that keep the database within half of its quota, and that quota.
    allowance: Option<(u64, u64)>,
    /// The member to which this one is to hand its leadership.
    successor: Option<usize>,
}

impl Service {
    pub(super) fn new(
        point: &Point,
        card: SystemCard,
        addresses: Vec<MemberAddress>,
        run: u64,
        control: &Control,
    ) -> Self {
        let members = addresses.iter().map(|_| WatchedMember::default()).collect();
        let board =
            StatusBoard { members, leader: None, term: 0, elections: 0, hurry_until: Instant::now(), is_closed: false };
        Self {
            point: point.clone(),
            card,
            settings: SystemSettings::of(point),
            addresses,
            prefix: format!("{ROOT}/{run:016x}/"),
            control: control.clone(),
            board: Mutex::new(board),
            changed: Condvar::new(),
            has_keys: AtomicBool::new(false),
            inserted_until: AtomicU64::new(0),
            first_versions: Mutex::default(),
            sent_bytes: AtomicU64::new(0),
            settled_bytes: AtomicU64::new(0),
            history: Mutex::default(),
        }
    }

    pub(super) fn connect(&self, member: usize) -> io::Result<MemberConnection> {
        MemberConnection::open(&self.addresses[member], self.card.adapter.session(&self.settings))
    }

    /// Returns the member that takes writes, and the number of elections so far. Without the leader among the endpoints, it
    /// is one that forwards them.
    pub(super) fn entry(&self) -> (Option<usize>, u64) {
        let board = self.board.lock();
        let forwarder = || board.members.iter().position(|member| member.status.serves && self.point.is_attached());
        (board.leader.or_else(forwarder), board.elections)
    }

    /// Shortens the pause between two questions to each member, for a while.
    pub(super) fn hurry(&self) {
        let now = Instant::now();
        if std::mem::replace(&mut self.board.lock().hurry_until, now + HURRY) < now {
            self.changed.notify_all();
        }
    }

    pub(super) fn hand_over(&self, from: usize, to: usize) {
        self.board.lock().members[from].successor = Some(to);
        self.hurry();
    }

    /// Ends all calls of [`watch`](Self::watch).
    pub(super) fn close(&self) {
        self.board.lock().is_closed = true;
        self.changed.notify_all();
    }

    /// Estimates the growth of a database by a write. Key and value count twice, since pages may be half empty.
    pub(super) fn growth(&self, value_bytes: usize) -> u64 {
        RECORD_BYTES + 2 * (self.prefix.len() + KEY_DIGITS + value_bytes) as u64
    }

    /// Refuses, before the first write, to preload more keys than fit. They leave a tenth of a quota's room to the load.
    pub(super) fn admit_preload(&self) -> io::Result<()> {
        let (point, protocol) = (&self.point, self.point.cluster.protocol);
        let value_bytes = point.payloads().mean();
        let by_quota =
            self.board.lock().members.iter().filter_map(|member| member.allowance).min().map(|(room, quota)| {
                let limit = format!("half of the quota of {}", size_text(quota));
                (room / 10 * 9 / self.growth(value_bytes), limit, format!("correct `{protocol}.quota`"))
            });
        let guessed = if point.is_attached() { MAX_GUESSED_BYTES * self.addresses.len() } else { MAX_STARTED_BYTES };
        let by_key = point.preload_limit().or(by_quota.is_none().then_some(guessed)).map(|bytes| {
            let limit = format!("{} on all members", bytes_text(bytes as f64));
            let key_bytes = self.addresses.len() * (NODE_BYTES + value_bytes);
            ((bytes / key_bytes) as u64, limit, "raise `load.preload_limit`".to_owned())
        });
        let keys = point.preloaded_keys();
        let Some((fit, limit, remedy)) = by_quota.into_iter().chain(by_key).min().filter(|(fit, ..)| *fit < keys)
        else {
            return Ok(());
        };
        let [fit, keys] = [fit, keys].map(|count| thousands(count as f64));
        Err(io::Error::other(format!(
            "only {fit} of {keys} keys fit within {limit}, so none was written; use fewer keys or smaller values, or {remedy}"
        )))
    }

    /// Counts a write that is about to be sent.
    ///
    /// # Errors
    /// It might take a database beyond half of its quota, at which the whole cluster would refuse writes.
    pub(super) fn reserve(&self, bytes: u64) -> io::Result<()> {
        let sent_bytes = self.sent_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let tightest = self.board.lock().members.iter().filter_map(|member| member.allowance).min();
        let Some((_, quota)) = tightest.filter(|&(allowed, _)| sent_bytes > allowed) else { return Ok(()) };
        Err(io::Error::other(format!(
            "the run stops before the database grows beyond half of its quota of {}; compact and defragment it, write less, or \
             correct `{}.quota`",
            size_text(quota),
            self.point.cluster.protocol
        )))
    }

    /// Counts a write that was answered or lost.
    pub(super) fn settle(&self, bytes: u64) {
        self.settled_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Asks a member for its status again and again, until the service is closed.
    pub(super) fn watch(&self, member: usize) {
        let mut connection = None;
        // A database shows a write only some time after its answer, so its size counts for the writes before that time.
        let mut readings = [(Instant::now(), 0); 2];
        loop {
            if readings[1].0.elapsed() >= SLOW_PAUSE {
                readings = [readings[1], (Instant::now(), self.settled_bytes.load(Ordering::Relaxed))];
            }
            let status = self.ask(member, &mut connection);
            let mut board = self.board.lock();
            if let Ok(status) = &status {
                let room = |(size, quota): (u64, u64)| ((readings[0].1 + quota / 2).saturating_sub(size), quota);
                board.members[member].allowance = status.database_bytes.zip(self.quota(status)).map(room);
            }
            let is_slow = status.as_ref().is_err_and(|error| error.kind() == ErrorKind::TimedOut);
            // A leader that is merely slow stays one until another is elected.
            let is_news = !is_slow || self.point.is_attached();
            if is_news && board.note(member, status) && !self.control.stopped() {
                self.control.note(EventKind::Leader, NodeId(member as u32));
            }
            if !board.is_closed {
                let pause = if Instant::now() < board.hurry_until { FAST_PAUSE } else { SLOW_PAUSE };
                self.changed.wait_for(&mut board, pause);
            }
            if board.is_closed {
                return;
            }
        }
    }

    fn ask(&self, member: usize, kept: &mut Option<MemberConnection>) -> io::Result<MemberStatus> {
        let mut connection = match kept.take().and_then(|mut open| open.turn(true).is_ok().then_some(open)) {
            Some(open) => open,
            None => MemberConnection::open(&self.addresses[member], self.card.adapter.status_session(&self.settings))?,
        };
        let began = Instant::now();
        let gives_up = &mut || began.elapsed() > STATUS_PATIENCE || self.board.lock().is_closed;
        let successor = self.board.lock().members[member].successor.take();
        if let Some(id) = successor.map(|successor| self.board.lock().members[successor].status.id) {
            connection.ask(&[SystemRequest::HandOver(id)], gives_up)?;
        }
        let reply = connection.ask(&[SystemRequest::Status], gives_up)?.remove(0);
        *kept = Some(connection).filter(MemberConnection::is_ready);
        match reply {
            SystemReply::Status(status) => Ok(status),
            SystemReply::Refused(why) | SystemReply::Unknown(why) => Err(io::Error::other(why)),
            SystemReply::Failed(why) => Err(io::Error::new(ErrorKind::PermissionDenied, why)),
            other => Err(io::Error::new(ErrorKind::PermissionDenied, format!("it answers {other:?}, and no status"))),
        }
    }

    /// Returns the quota that a member tells, or that of the config if that is set and lower.
    fn quota(&self, status: &MemberStatus) -> Option<u64> {
        let configured = self.point.settings.count("quota").ok().filter(|&quota| quota > 0);
        [status.quota_bytes, configured].into_iter().flatten().min().or(self.card.usual_quota)
    }
}

impl StatusBoard {
    /// Takes the news of a member. Returns whether it has become the leader.
    pub(super) fn note(&mut self, member: usize, news: io::Result<MemberStatus>) -> bool {
        let WatchedMember { status, error, .. } = &mut self.members[member];
        let has_led = status.leads;
        match news {
            Ok(new) => (*status, *error) = (new, None),
            Err(new) => (status.serves, status.leads, *error) = (false, false, Some(new)),
        }
        // A new leader may tell the old term for a moment, so within a term the later claim counts.
        let is_replaced = status.term == self.term && has_led && self.leader.is_some_and(|leader| leader != member);
        if !status.leads || status.term < self.term || is_replaced {
            self.leader.take_if(|leader| *leader == member);
            return false;
        }
        self.term = status.term;
        let is_new = self.leader.replace(member) != Some(member);
        self.elections += u64::from(is_new);
        is_new
    }
}

/// The parent of the keys of all runs.
pub(super) const ROOT: &str = "/quorumbench";
/// Bytes that a database takes for a write, besides key and value.
const RECORD_BYTES: u64 = 64;
const KEY_DIGITS: usize = 6;
/// Bytes that a member keeps in memory for a key, besides its value.
const NODE_BYTES: usize = 512;
/// The most that is preloaded without a quota: into each member of a user's cluster, and into all members that the run starts.
const MAX_GUESSED_BYTES: usize = 32 << 20;
const MAX_STARTED_BYTES: usize = 4 << 30;
/// Pauses between two questions to a member, each of which costs it about as much as a read.
const SLOW_PAUSE: Duration = Duration::from_millis(250);
const FAST_PAUSE: Duration = Duration::from_millis(10);
const HURRY: Duration = Duration::from_millis(100);
const STATUS_PATIENCE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposed_leader_that_wakes_up_is_not_believed() {
        let members = (0..3).map(|_| WatchedMember::default()).collect();
        let mut board =
            StatusBoard { members, leader: None, term: 0, elections: 0, hurry_until: Instant::now(), is_closed: false };
        let leads = |term| Ok(MemberStatus { serves: true, leads: true, term, ..MemberStatus::default() });
        assert!(board.note(0, leads(1)) && !board.note(0, leads(1)));
        assert!(board.note(2, leads(1)) && !board.note(0, leads(1)));
        assert!(!board.note(2, leads(2)) && !board.note(0, leads(1)));
        assert_eq!((board.leader, board.elections), (Some(2), 2));
        board.note(2, Err(ErrorKind::ConnectionRefused.into()));
        assert!(!board.note(0, leads(1)) && board.leader.is_none());
    }
}
