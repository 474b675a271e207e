//! The conductor's own requests to a system: it creates the keys, preloads them, reads them back and removes them.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quorumbench_config::spec::ReadsMode;
use quorumbench_config::text::console::note;
use quorumbench_config::text::thousands;
use quorumbench_harness::cluster::reports::system::RecordedOperation;
use quorumbench_machines::packets::Network;
use quorumbench_node::load::preload::Preload;

use super::service::{SCRATCH_KEYS, Service};
use crate::adapter::connection::MemberConnection;
use crate::adapter::values::fill_with_letters;
use crate::adapter::{SystemReply, SystemRequest};
use crate::described::database::Database;

/// A connection to whichever member takes writes.
pub(super) struct Upkeep<'a> {
    service: &'a Service,
    network: &'a Network,
    /// Called every few milliseconds; its error ends the work.
    look: Box<dyn FnMut() -> io::Result<()> + 'a>,
    connection: Option<MemberConnection>,
    /// The member that gets the requests in place of that one.
    member: Option<usize>,
}

/// Makes a request of a key's path.
pub(super) type KeyRequest = fn(&str) -> SystemRequest<'_>;

/// The chance that a key which is to be removed exists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyPresence {
    Likely,
    /// Each key is first read, since even the deletion of an absent one may add to a member's log.
    Unknown,
}

impl<'a> Upkeep<'a> {
    pub(super) fn new(service: &'a Service, network: &'a Network, look: impl FnMut() -> io::Result<()> + 'a) -> Self {
        Self { service, network, look: Box::new(look), connection: None, member: None }
    }

    /// Sends the requests to this member, whichever leads.
    pub(super) fn at(self, member: usize) -> Self {
        Self { member: Some(member), ..self }
    }

    fn entry(&self) -> Option<usize> {
        self.member.or_else(|| self.service.entry().0)
    }

    /// Creates the parent of the keys of all runs, if the system needs it. Returns whether this run has created it.
    pub(super) fn create_root(&mut self) -> io::Result<bool> {
        let (root, chroot) = (self.service.point.root(), self.service.point.chroot());
        // A closed parent refuses to create even a node that exists.
        if !self.service.info.needs_keys || self.exists(&root) == Some(true) {
            return Ok(false);
        }
        match self.ask(&[SystemRequest::Create(&root)]) {
            Err(_) if !chroot.is_empty() && self.exists(chroot) == Some(false) => Err(io::Error::other(format!(
                "the node {chroot} does not exist; create it, or correct `prefix` or the path of the endpoints"
            ))),
            created => Ok(created? == [SystemReply::Done]),
        }
    }

    /// Returns whether a node exists; `None` if the system does not tell.
    fn exists(&mut self, path: &str) -> Option<bool> {
        Some(self.ask(&[SystemRequest::Get(path)]).ok()? != [SystemReply::Value(None)])
    }

    /// Creates the table for the run's keys, if the system needs that.
    pub(super) fn create_table(&mut self) -> io::Result<()> {
        if self.service.database() != Some(Database::Postgres) {
            return Ok(());
        }
        // A table whose creation has had no response may be there all the same.
        self.service.has_keys.store(true, Ordering::Relaxed);
        let created = self.ask(&[SystemRequest::Create(&self.service.layout.prefix)]);
        if created.as_ref().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
            self.service.has_keys.store(false, Ordering::Relaxed);
        }
        created.map(drop)
    }

    /// Creates the keys of the trial and the warm-up, if the system needs that.
    pub(super) fn create_scratch_keys(&mut self) -> io::Result<()> {
        self.create_table()?;
        let Service { info, scratch, .. } = self.service;
        if !info.needs_keys {
            return Ok(());
        }
        self.create_root()?;
        let paths: Vec<String> =
            scratch.parents().into_iter().chain((0..SCRATCH_KEYS).map(|key| scratch.path(key))).collect();
        self.ask(&paths.iter().map(|path| SystemRequest::Create(path)).collect::<Vec<_>>()).map(drop)
    }

    /// Creates the keys if the system needs that, and preloads them.
    pub(super) fn prepare(&mut self) -> io::Result<()> {
        let Service { point, info, layout, has_keys, .. } = self.service;
        if info.needs_keys {
            has_keys.store(true, Ordering::Relaxed);
            self.ask(&layout.parents().iter().map(|path| SystemRequest::Create(path)).collect::<Vec<_>>())?;
            self.for_keys(0..point.load.keys.count(), MAX_OPEN, |key| SystemRequest::Create(key))?;
        }
        let Some(preload) = point.preload() else { return Ok(()) };
        self.preload(&preload)?;
        if point.reads.mode == ReadsMode::Stale && !point.is_attached() && point.payloads().smallest() > 0 {
            self.await_followers(preload.keys)?;
        }
        Ok(())
    }

    /// Waits until each member has the last of so many preloaded keys, so that an empty stale read is the system's fault. If one
    /// never gets them, the load shows that.
    fn await_followers(&mut self, keys: u64) -> io::Result<()> {
        let paths: Vec<String> =
            (0..keys).rev().take(self.at_once()).map(|key| self.service.layout.path(key)).collect();
        let reads: Vec<_> = paths.iter().map(|path| SystemRequest::StaleGet(path)).collect();
        let began = Instant::now();
        for member in 0..self.service.addresses.len() {
            let mut replies = vec![None; reads.len()];
            self.connection = None;
            while replies.contains(&None) && began.elapsed() < MAX_FOLLOWER_LAG {
                let _ = self.ask_member(member, &reads, &mut replies);
                (self.look)()?;
                for reply in &mut replies {
                    reply.take_if(|reply| reply.clone().split().0 == SystemReply::Value(None));
                }
                thread::sleep(MIN_PAUSE);
            }
        }
        self.connection = None;
        Ok(())
    }

    fn preload(&mut self, preload: &Preload) -> io::Result<()> {
        let service = self.service;
        service.has_keys.store(true, Ordering::Relaxed);
        let mut chunk = BytesMut::new();
        for first in (0..preload.keys).step_by(self.at_once()) {
            let keys: Vec<u64> = (first..preload.keys).take(self.at_once()).collect();
            let write = |&key: &u64| {
                write_first_value(preload, key, &mut chunk);
                (service.layout.path(key), chunk.split())
            };
            let writes: Vec<_> = keys.iter().map(write).collect();
            let mut bytes = 0;
            for (&key, (_, value)) in keys.iter().zip(&writes) {
                bytes += service.guard.reserve_write(key, value.len())?;
            }
            self.ask_for(
                &keys,
                &writes.iter().map(|(path, value)| SystemRequest::Put(path, value)).collect::<Vec<_>>(),
            )?;
            service.guard.settle(bytes);
            // Otherwise the load would begin by waiting for the followers' status.
            service.poll_queue_room(service.control.clock().now());
            service.control.preloaded(keys.len() as u64);
        }
        Ok(())
    }

    /// Reads these keys for the check.
    pub(super) fn read(&mut self, keys: &[u64], request: KeyRequest) -> io::Result<Vec<RecordedOperation>> {
        let mut reads = Vec::with_capacity(keys.len());
        for keys in keys.chunks(self.at_once()) {
            let paths: Vec<String> = keys.iter().map(|&key| self.service.layout.path(key)).collect();
            let (operation, replies) = self.record(&paths.iter().map(|path| request(path)).collect::<Vec<_>>())?;
            for (&key, reply) in keys.iter().zip(replies) {
                let value = if let SystemReply::Value(value) = reply.split().0 { value } else { None };
                reads.push(self.service.read_of(value.as_ref(), RecordedOperation { key, ..operation }));
            }
        }
        Ok(reads)
    }

    /// Writes a new value to each of these keys, which do not exist yet, for the check.
    pub(super) fn insert(&mut self, keys: Vec<u64>) -> io::Result<Vec<RecordedOperation>> {
        if self.service.info.needs_keys {
            self.for_keys(keys.iter().copied(), MAX_OPEN, |key| SystemRequest::Create(key))?;
        }
        let writes: Vec<_> =
            keys.iter().map(|&key| (self.service.layout.path(key), self.service.new_value())).collect();
        let (operation, _) =
            self.record(&writes.iter().map(|(path, value)| SystemRequest::Put(path, value)).collect::<Vec<_>>())?;
        let write = |(key, (_, value)): (u64, (String, Vec<u8>))| {
            RecordedOperation { key, is_write: true, ..operation }.with_value(Some(&value))
        };
        Ok(keys.into_iter().zip(writes).map(write).collect())
    }

    /// Sends requests until each has succeeded. Returns what their operations have in common, and their replies.
    fn record(&mut self, requests: &[SystemRequest<'_>]) -> io::Result<(RecordedOperation, Vec<SystemReply>)> {
        let clock = self.service.control.clock();
        let sent_ns = clock.now().0;
        let replies = self.ask(requests)?;
        let (client, member) = (self.service.point.nodes() as u32, self.entry().unwrap_or_default() as u32);
        let answered_ns = Some(clock.now().0);
        Ok((RecordedOperation { client, member, sent_ns, answered_ns, ..RecordedOperation::default() }, replies))
    }

    /// Removes the keys of the run if it `has_keys`, and their parent if it `has_root`.
    pub(super) fn remove(&mut self, has_keys: bool, has_root: bool) -> io::Result<()> {
        let Service { point, info, layout, .. } = self.service;
        match has_keys {
            true if info.needs_keys => {
                let end = point.load.keys.count().max(self.service.inserted_until.load(Ordering::Relaxed));
                self.for_keys(0..end, MAX_OPEN, |key| SystemRequest::Delete(key))?;
                if point.payloads().largest() > MAX_KEPT_VALUE_BYTES {
                    self.displace_cached_reads(end)?;
                    self.displace_recent_writes();
                }
                self.ask(&layout.parents().iter().rev().map(|path| SystemRequest::Delete(path)).collect::<Vec<_>>())?;
            }
            true if self.service.key_numbers.is_some() => self.remove_each_key(KeyPresence::Likely)?,
            true => drop(self.ask(&[SystemRequest::DeleteAll(&layout.prefix)])?),
            false => {}
        }
        if has_root {
            // The right to create a node does not include that to delete it, and an empty one does no harm.
            let _ = self.ask(&[SystemRequest::Delete(&point.root())]);
        }
        Ok(())
    }

    /// Removes the keys of a described system. A database or a driver may do that at once, by dropping a table.
    pub(super) fn remove_each_key(&mut self, presence: KeyPresence) -> io::Result<()> {
        let Service { point, layout, .. } = self.service;
        if point.has_driver() || self.service.has_table() {
            match self.ask(&[SystemRequest::DeleteAll(&layout.prefix)]) {
                // The reply `failed`, which a driver gives to a request that it lacks.
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
                dropped => return dropped.map(drop),
            }
        }
        let end = self.service.written_keys();
        if end > MAX_QUICK_REMOVAL {
            note(&format!("note: removing up to {} keys, one by one", thousands(end as f64)));
        }
        self.ask(&[SystemRequest::Delete(&layout.trial_path())])?;
        if presence == KeyPresence::Likely {
            return self.for_keys(0..end, MAX_OPEN, |key| SystemRequest::Delete(key)).map(drop);
        }
        let values = self.for_keys(0..end, self.at_once(), |key| SystemRequest::Get(key))?;
        let found = (0..end).zip(values).filter_map(|(key, is_found)| is_found.then_some(key));
        self.for_keys(found, MAX_OPEN, |key| SystemRequest::Delete(key)).map(drop)
    }

    /// Looks for a sample of the removed keys over several new connections, and removes all keys again wherever it finds one.
    pub(super) fn remove_remaining_keys(&mut self) -> io::Result<()> {
        let end = self.service.written_keys();
        for _ in 0..NEW_CONNECTIONS {
            self.connection = None;
            let sample = (0..end).step_by(end as usize / SAMPLED_KEYS + 1);
            if self.for_keys(sample, self.at_once(), |key| SystemRequest::Get(key))?.contains(&true) {
                self.remove_each_key(KeyPresence::Likely)?;
            }
        }
        Ok(())
    }

    /// Frees the responses that members have cached for the removed keys below `end`, by reading empty keys in their place.
    /// Otherwise those of several runs would add up.
    fn displace_cached_reads(&mut self, end: u64) -> io::Result<()> {
        let Service { info, layout, board, .. } = self.service;
        let keys = 0..end.min(info.memory.cached_reads);
        // This fails if the point has ended before it created their parent, and then it has read nothing.
        if self.for_keys(keys.clone(), MAX_OPEN, |key| SystemRequest::Create(key)).is_ok() {
            let paths: Vec<String> = keys.clone().map(|key| layout.path(key)).collect();
            let reads: Vec<_> = paths.iter().map(|path| SystemRequest::Get(path)).collect();
            let members: Vec<usize> = board.lock().serving().collect();
            for member in members {
                self.connection = None;
                // A member that fails now must not keep the keys from being removed.
                let _ = self.ask_member(member, &reads, &mut vec![None; reads.len()]);
            }
            self.connection = None;
        }
        self.for_keys(keys, MAX_OPEN, |key| SystemRequest::Delete(key)).map(drop)
    }

    /// Frees the memory of the last large values by as many empty writes. Otherwise those of several runs would add up.
    fn displace_recent_writes(&mut self) {
        let Service { info, layout, .. } = self.service;
        let write = SystemRequest::Put(layout.prefix.trim_end_matches('/'), &[]);
        // This fails if the point has ended before it created the node, and then it has written nothing.
        let _ = self.ask(&vec![write; info.memory.kept_writes.unwrap_or(0)]);
    }

    /// Sends a request for each key, `at_once` at a time. Returns for each whether it has found a value.
    fn for_keys(
        &mut self,
        keys: impl Iterator<Item = u64>,
        at_once: usize,
        request: KeyRequest,
    ) -> io::Result<Vec<bool>> {
        let mut keys = keys.peekable();
        let mut values = Vec::new();
        while keys.peek().is_some() {
            let keys: Vec<u64> = keys.by_ref().take(at_once).collect();
            let paths: Vec<String> = keys.iter().map(|&key| self.service.layout.path(key)).collect();
            values.extend(self.ask_for(&keys, &paths.iter().map(|path| request(path)).collect::<Vec<_>>())?);
        }
        Ok(values)
    }

    /// Sends a request for each of these keys, and notes their versions. Returns for each whether it has found a value.
    fn ask_for(&mut self, keys: &[u64], requests: &[SystemRequest<'_>]) -> io::Result<Vec<bool>> {
        let mut values = Vec::new();
        for (&key, (reply, version)) in keys.iter().zip(self.ask(requests)?.into_iter().map(SystemReply::split)) {
            self.service
                .first_versions
                .lock()
                .extend(version.filter(|_| self.service.point.swaps()).map(|it| (key, it)));
            values.push(matches!(reply, SystemReply::Value(Some(_))));
        }
        Ok(values)
    }

    /// Returns the most requests with values that may be open.
    fn at_once(&self) -> usize {
        let Service { point, guard, .. } = self.service;
        let admitted = guard.max_open().saturating_mul(point.load.clients);
        (MAX_OPEN_BYTES / point.payloads().mean().max(1)).clamp(1, MAX_OPEN).min(admitted)
    }

    /// Sends requests that may be repeated, until each has succeeded.
    pub(super) fn ask(&mut self, requests: &[SystemRequest<'_>]) -> io::Result<Vec<SystemReply>> {
        let recovery = *self.service.recovery.lock();
        let backoff = recovery.tcp_backoff(self.service.control.clock().now());
        let patience = PATIENCE + 4 * self.service.point.cluster.election_timeout + backoff;
        // A restarted member may know no user until it has replayed its log.
        let has_had_fault = recovery.fault_at.is_some();
        let mut replies = vec![None; requests.len()];
        let (mut succeeded, mut succeeded_at) = (0, Instant::now());
        loop {
            let entry = self.entry();
            let asked = match entry {
                Some(entry) => self.ask_member(entry, requests, &mut replies),
                None => Err(io::Error::other("no member is the leader")),
            };
            (self.look)()?;
            let count = replies.iter().flatten().count();
            if std::mem::replace(&mut succeeded, count) < count {
                succeeded_at = Instant::now();
            }
            match asked {
                Ok(()) => return Ok(replies.into_iter().flatten().collect()),
                Err(error)
                    if error.kind() == ErrorKind::PermissionDenied && !has_had_fault
                        || succeeded_at.elapsed() > patience =>
                {
                    return Err(error);
                }
                Err(_) => {
                    self.connection = None;
                    entry.into_iter().for_each(|entry| self.service.board.lock().note_write_error(entry));
                    self.service.hurry();
                    thread::sleep((succeeded_at.elapsed() / 4).clamp(MIN_PAUSE, MAX_PAUSE));
                }
            }
        }
    }

    /// Sends the requests that have no reply yet over the open connection, or else over a new one to `member`. Fills in the replies
    /// of those that succeed, and fails unless all do.
    fn ask_member(
        &mut self,
        member: usize,
        requests: &[SystemRequest<'_>],
        replies: &mut [Option<SystemReply>],
    ) -> io::Result<()> {
        let Self { service, network, look, .. } = self;
        let kept = self.connection.take();
        let max_silence = service.lost_after.get().copied().unwrap_or(PATIENCE / 2);
        // A pool also dials while it is asked.
        let (connection, error) = network.at(service.node_beside(member), || {
            let mut connection = kept.map_or_else(|| service.connect_for_upkeep(member), Ok)?;
            let began = Instant::now();
            connection.wait_until(&|it| it.is_ready(), &mut || began.elapsed() > PATIENCE / 2 || look().is_err())?;
            let mut open = 0;
            for (id, &request) in requests.iter().enumerate().filter(|&(id, _)| replies[id].is_none()) {
                connection.request(id as u64, request);
                open += 1;
            }
            let mut error = None;
            while open > 0 {
                let since = Instant::now();
                let gives_up = &mut || since.elapsed() > max_silence || look().is_err();
                connection.wait_until(&|it| !it.replies().is_empty(), gives_up)?;
                for (id, reply) in connection.replies().drain(..) {
                    open -= 1;
                    match (&reply, reply.error()) {
                        (SystemReply::Failed(why), _) => {
                            return Err(io::Error::new(ErrorKind::PermissionDenied, why.clone()));
                        }
                        (_, Some(why)) => error = Some(io::Error::other(why.to_owned())),
                        (_, None) => replies[id as usize] = Some(reply),
                    }
                }
            }
            Ok((connection, error))
        })??;
        self.connection = Some(connection);
        error.map_or(Ok(()), Err)
    }
}

/// Returns the writes of those preloaded keys that a history has.
pub(super) fn first_writes(preload: &Preload, history: &[RecordedOperation]) -> Vec<RecordedOperation> {
    let keys: BTreeSet<u64> = history.iter().map(|operation| operation.key).filter(|&key| key < preload.keys).collect();
    let mut bytes = BytesMut::new();
    let write = |key| {
        bytes.clear();
        write_first_value(preload, key, &mut bytes);
        RecordedOperation { key, is_write: true, sent_ns: 1, answered_ns: Some(1), ..RecordedOperation::default() }
            .with_value(Some(&bytes))
    };
    keys.into_iter().map(write).collect()
}

/// Writes the preloaded value of a key into an empty buffer.
fn write_first_value(preload: &Preload, key: u64, buffer: &mut BytesMut) {
    preload.command(key).write_value(buffer);
    fill_with_letters(buffer);
}

/// Limits of the requests that are open at once, and of their values.
const MAX_OPEN: usize = 250;
const MAX_OPEN_BYTES: usize = 4 << 20;
/// Values up to this size take no more room than the writes of others.
const MAX_KEPT_VALUE_BYTES: usize = 1 << 10;
/// The most keys whose removal needs no note.
const MAX_QUICK_REMOVAL: u64 = 10_000;
/// Enough for a balancer that takes five members in turn.
const NEW_CONNECTIONS: usize = 5;
const SAMPLED_KEYS: usize = 16;
const PATIENCE: Duration = Duration::from_secs(30);
pub(super) const MAX_FOLLOWER_LAG: Duration = Duration::from_secs(10);
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(500);
