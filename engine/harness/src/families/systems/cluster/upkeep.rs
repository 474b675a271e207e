//! The conductor's own requests to a system: it creates the keys, warms the members up, preloads the keys, reads
//! the keys back and removes them.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quorumbench_node::load::preload::Preload;
use rustc_hash::{FxHashMap, FxHashSet};

use super::service::Service;
use crate::cluster::reports::system::{RecordedOperation, hash_of};
use crate::families::systems::adapter::connection::MemberConnection;
use crate::families::systems::adapter::{SystemReply, SystemRequest};
use crate::packets::Network;

/// A connection to whichever member takes writes.
pub(super) struct Upkeep<'a> {
    service: &'a Service,
    network: &'a Network,
    /// Called every few milliseconds; its error ends the work.
    look: &'a mut dyn FnMut() -> io::Result<()>,
    connection: Option<MemberConnection>,
}

impl<'a> Upkeep<'a> {
    pub(super) fn new(service: &'a Service, network: &'a Network, look: &'a mut dyn FnMut() -> io::Result<()>) -> Self {
        Self { service, network, look, connection: None }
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

    /// Creates the keys if the system needs that, and warms started members up, and preloads the keys.
    pub(super) fn prepare(&mut self) -> io::Result<()> {
        let Service { point, info, layout, has_keys, .. } = self.service;
        if info.needs_keys {
            has_keys.store(true, Ordering::Relaxed);
            self.ask(&layout.parents().iter().map(|path| SystemRequest::Create(path)).collect::<Vec<_>>())?;
            self.for_keys(0..point.load.keys.count(), MAX_OPEN, |key| SystemRequest::Create(key))?;
        }
        let warm_up_writes = if point.is_attached() { 0 } else { info.warm_up_writes };
        let warm_up_keys = (0..point.load.keys.count()).cycle().take(warm_up_writes);
        self.for_keys(warm_up_keys, MAX_OPEN, |key| SystemRequest::Put(key, &[]))?;
        point.preload().map_or(Ok(()), |preload| self.preload(&preload))
    }

    fn preload(&mut self, preload: &Preload) -> io::Result<()> {
        let service = self.service;
        service.has_keys.store(true, Ordering::Relaxed);
        let mut chunk = BytesMut::new();
        for first in (0..preload.keys).step_by(self.at_once()) {
            let keys: Vec<u64> = (first..preload.keys).take(self.at_once()).collect();
            let write = |&key: &u64| {
                preload.command(key).write_value(&mut chunk);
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
            service.poll_queue_room();
            service.control.preloaded(keys.len() as u64);
        }
        Ok(())
    }

    /// Reads each key that the history has written. A read that seems to show a lost write is repeated a second later. If the
    /// write has appeared by then, the first read was stale, and joins the history.
    pub(super) fn read_back(&mut self, history: &mut Vec<RecordedOperation>) -> io::Result<Vec<RecordedOperation>> {
        let mut keys: Vec<u64> = history.iter().filter(|each| each.is_write).map(|each| each.key).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut reads = self.read(keys)?;
        let outdated = outdated(history, &reads);
        if outdated.is_empty() {
            return Ok(reads);
        }
        thread::sleep(REREAD_PAUSE);
        let rereads = self.read(outdated.iter().map(|&index| reads[index].key).collect())?;
        for (index, reread) in outdated.into_iter().zip(rereads) {
            if reread.value != reads[index].value {
                history.push(std::mem::replace(&mut reads[index], reread));
            }
        }
        Ok(reads)
    }

    fn read(&mut self, keys: Vec<u64>) -> io::Result<Vec<RecordedOperation>> {
        let clock = self.service.control.clock();
        let sent_ns = clock.now().0;
        let replies = self.for_keys(keys.iter().copied(), self.at_once(), |key| SystemRequest::Get(key))?;
        let (client, answered_ns) = (self.service.point.nodes() as u32, Some(clock.now().0));
        let member = self.service.entry().0.unwrap_or_default() as u32;
        let read = |(key, value)| RecordedOperation {
            key,
            is_write: false,
            value,
            client,
            member,
            sent_ns,
            waited_ns: 0,
            answered_ns,
            version: None,
            expected: None,
        };
        Ok(keys.into_iter().zip(replies).map(read).collect())
    }

    /// Removes the keys of the run, and their parent if the run `has_root`.
    pub(super) fn remove(&mut self, has_root: bool) -> io::Result<()> {
        let Service { point, info, layout, has_keys, .. } = self.service;
        match has_keys.swap(false, Ordering::Relaxed) {
            true if info.needs_keys => {
                let end = point.load.keys.count().max(self.service.inserted_until.load(Ordering::Relaxed));
                self.for_keys(0..end, MAX_OPEN, |key| SystemRequest::Delete(key))?;
                if point.payloads().largest() > MAX_KEPT_VALUE_BYTES {
                    self.displace_cached_reads(end)?;
                    self.displace_recent_writes();
                }
                self.ask(&layout.parents().iter().rev().map(|path| SystemRequest::Delete(path)).collect::<Vec<_>>())?;
            }
            true => drop(self.ask(&[SystemRequest::DeleteAll(&layout.prefix)])?),
            false => {}
        }
        if has_root {
            // The right to create a node does not include that to delete it, and an empty one does no harm.
            let _ = self.ask(&[SystemRequest::Delete(&point.root())]);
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
                let _ = self.ask_member(member, &reads);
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

    /// Sends a request for each key, `at_once` at a time. Returns the hash of each value that was read.
    fn for_keys(
        &mut self,
        keys: impl Iterator<Item = u64>,
        at_once: usize,
        request: fn(&str) -> SystemRequest<'_>,
    ) -> io::Result<Vec<Option<u64>>> {
        let mut keys = keys.peekable();
        let mut values = Vec::new();
        while keys.peek().is_some() {
            let keys: Vec<u64> = keys.by_ref().take(at_once).collect();
            let paths: Vec<String> = keys.iter().map(|&key| self.service.layout.path(key)).collect();
            values.extend(self.ask_for(&keys, &paths.iter().map(|path| request(path)).collect::<Vec<_>>())?);
        }
        Ok(values)
    }

    /// Sends a request for each of these keys, and notes their versions. Returns the hash of each value that was read.
    fn ask_for(&mut self, keys: &[u64], requests: &[SystemRequest<'_>]) -> io::Result<Vec<Option<u64>>> {
        let mut values = Vec::new();
        for (&key, (reply, version)) in keys.iter().zip(self.ask(requests)?.into_iter().map(SystemReply::split)) {
            self.service
                .first_versions
                .lock()
                .extend(version.filter(|_| self.service.point.swaps()).map(|it| (key, it)));
            values.push(if let SystemReply::Value(value) = reply { value.as_deref().map(hash_of) } else { None });
        }
        Ok(values)
    }

    /// Returns the most requests with values that may be open.
    fn at_once(&self) -> usize {
        let Service { point, guard, .. } = self.service;
        let admitted = guard.max_open().saturating_mul(point.load.clients);
        (MAX_OPEN_BYTES / point.payloads().mean().max(1)).clamp(1, MAX_OPEN).min(admitted)
    }

    /// Sends requests that may be repeated, until all of them succeed together.
    pub(super) fn ask(&mut self, requests: &[SystemRequest<'_>]) -> io::Result<Vec<SystemReply>> {
        let patience = PATIENCE + 4 * self.service.point.cluster.election_timeout;
        let began = Instant::now();
        loop {
            let asked = self.ask_once(requests);
            (self.look)()?;
            match asked {
                Err(error) if error.kind() != ErrorKind::PermissionDenied && began.elapsed() < patience => {
                    self.service.hurry();
                    thread::sleep(PAUSE);
                }
                asked => return asked,
            }
        }
    }

    fn ask_once(&mut self, requests: &[SystemRequest<'_>]) -> io::Result<Vec<SystemReply>> {
        let entry = self.service.entry().0.ok_or_else(|| io::Error::other("no member is the leader"))?;
        self.ask_member(entry, requests)
    }

    /// Sends requests over the open connection, or else over a new one to `member`.
    fn ask_member(&mut self, member: usize, requests: &[SystemRequest<'_>]) -> io::Result<Vec<SystemReply>> {
        let Self { service, network, look, .. } = self;
        let kept = self.connection.take();
        let began = Instant::now();
        // A pool also dials while it is asked.
        let (connection, replies) = network.at(service.node_beside(member), || {
            let mut connection = kept.map_or_else(|| service.connect(member), Ok)?;
            let replies = connection.ask(requests, &mut || began.elapsed() > PATIENCE / 2 || look().is_err());
            replies.map(|replies| (connection, replies))
        })??;
        for reply in &replies {
            match reply {
                SystemReply::Failed(why) => return Err(io::Error::new(ErrorKind::PermissionDenied, why.clone())),
                SystemReply::Refused(why) | SystemReply::Unknown(why) => return Err(io::Error::other(why.clone())),
                SystemReply::LoginExpired => return Err(io::Error::other("the authentication token has expired")),
                _ => {}
            }
        }
        self.connection = Some(connection);
        Ok(replies)
    }
}

/// Returns the indices of the last reads whose value was overwritten for certain.
fn outdated(history: &[RecordedOperation], last_reads: &[RecordedOperation]) -> Vec<usize> {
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

/// Limits of the requests that are open at once, and of their values.
const MAX_OPEN: usize = 250;
const MAX_OPEN_BYTES: usize = 4 << 20;
/// Values up to this size take no more room than the writes of others.
const MAX_KEPT_VALUE_BYTES: usize = 1 << 10;
const PATIENCE: Duration = Duration::from_secs(30);
const REREAD_PAUSE: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(20);
