//! Clients that watch all keys of a point, as an API server of Kubernetes does, and note when each write reaches them.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorumbench_config::threading::spawn_named;
use quorumbench_harness::cluster::reports::system::{RecordedOperation, WatchEvent, WatcherReport};
use quorumbench_machines::packets::Network;
use quorumbench_protocols::NodeId;

use super::service::Service;
use crate::adapter::connection::{MemberConnection, wait};
use crate::adapter::{SystemReply, SystemRequest};

/// The watchers of a point, each with a thread, a connection, and a watch on each prefix.
#[derive(Default)]
pub(super) struct Watchers {
    threads: Vec<JoinHandle<WatcherReport>>,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Default)]
struct Progress {
    /// Watches that a member has confirmed.
    begun: u64,
    /// The last version of each prefix, once the load is over, and the time from which watchers wait for them.
    goal: Option<(Vec<u64>, Instant)>,
}

struct Watcher {
    service: Arc<Service>,
    progress: Arc<Mutex<Progress>>,
    /// The last version of each prefix that it knows of; `None` until its watch is confirmed, and 0 to go on from now.
    seen: Vec<Option<u64>>,
    last_event_at: Option<Instant>,
    /// The last time that a part of a large message came on the present connection.
    last_input_at: Option<Instant>,
    /// The time since which the present connection has a confirmed watch.
    watching_since: Option<Instant>,
    report: WatcherReport,
}

impl Watchers {
    /// Starts the watchers, in the network of the first client.
    pub(super) fn start(&mut self, service: &Arc<Service>, network: &Network) -> io::Result<()> {
        for index in 0..service.point.watchers() {
            let (service, progress) = (service.clone(), self.progress.clone());
            let client = NodeId(service.addresses.len() as u32);
            let watcher = Watcher {
                seen: vec![None; service.layout.folders as usize],
                service,
                progress,
                last_event_at: None,
                last_input_at: None,
                watching_since: None,
                report: WatcherReport::default(),
            };
            let start = || spawn_named(format!("watcher {index}"), move || watcher.run(index));
            self.threads.push(network.at(client, start)??);
        }
        Ok(())
    }

    /// Returns whether all watches are confirmed.
    pub(super) fn are_ready(&self, service: &Service) -> bool {
        self.progress.lock().begun == self.threads.len() as u64 * service.layout.folders
    }

    /// Waits until each watcher has the last writes of a history, and returns the events of each.
    pub(super) fn end(&mut self, service: &Service, history: &[RecordedOperation]) -> io::Result<Vec<WatcherReport>> {
        let mut versions = vec![0; service.layout.folders as usize];
        for write in history.iter().filter(|operation| operation.is_write) {
            let last = &mut versions[(write.key % service.layout.folders) as usize];
            *last = write.version.unwrap_or_default().max(*last);
        }
        self.progress.lock().goal = Some((versions, Instant::now()));
        let ended: Vec<_> = self.threads.drain(..).map(join).collect();
        if !ended.is_empty() && service.point.is_attached() {
            // Until a member has noticed their end, it would send them an event for each key that is removed.
            thread::sleep(CLOSING_TIME);
        }
        ended.into_iter().collect()
    }
}

fn join(thread: JoinHandle<WatcherReport>) -> io::Result<WatcherReport> {
    thread.join().map_err(|_| io::Error::other("a watcher has panicked"))
}

impl Watcher {
    /// Watches at the members in turn, from that with this `index` on: one after the other as they fail.
    fn run(mut self, index: usize) -> WatcherReport {
        let mut turn = index;
        let mut cause = "no member has confirmed it".to_owned();
        while !self.is_done() {
            self.watching_since = None;
            let serving: Vec<usize> = self.service.board.lock().serving().collect();
            match serving.get(turn % serving.len().max(1)).map(|&member| self.watch_at(member)) {
                Some(Ok(())) => {}
                Some(Err(error)) if error.kind() == ErrorKind::PermissionDenied => {
                    self.service.fail(&error);
                    return WatcherReport { failure: Some(error.to_string()), ..self.report };
                }
                Some(Err(error)) => {
                    cause = error.to_string();
                    self.watching_since = None;
                    thread::sleep(PAUSE);
                }
                None => thread::sleep(PAUSE),
            }
            self.last_input_at = None;
            turn += 1;
        }
        // Only a member that has kept a watch open and silent has withheld events.
        if self.watching_since.is_none_or(|since| since.elapsed() < PATIENCE / 2) && !self.has_all_events() {
            self.report.failure = Some(cause);
        }
        self.report
    }

    /// Watches until the point is over, or the member fails. A watch goes on after the last version that it has seen.
    fn watch_at(&mut self, member: usize) -> io::Result<()> {
        let service = self.service.clone();
        let mut connection = service.connect(member)?;
        let mut has_asked = false;
        let mut noted_bytes = 0;
        while !self.is_done() && service.board.lock().members[member].status.serves {
            if connection.is_ready() && !std::mem::replace(&mut has_asked, true) {
                for (folder, seen) in (0..).zip(&self.seen) {
                    let from = seen.filter(|&version| version > 0).map_or(0, |version| version + 1);
                    connection.request(folder, SystemRequest::Watch(&service.layout.folder(folder), from));
                }
            }
            let turned = connection.turn(true);
            self.take_replies(&mut connection)?;
            turned?;
            if connection.peer().is_some_and(|peer| service.addresses[member].has_left(peer)) {
                break;
            }
            if connection.received_bytes() >= noted_bytes + MIN_PROGRESS_BYTES {
                noted_bytes = connection.received_bytes();
                self.last_input_at = Some(Instant::now());
            }
            wait(&mut [connection.interest()], PAUSE)?;
        }
        Ok(())
    }

    fn take_replies(&mut self, connection: &mut MemberConnection) -> io::Result<()> {
        let at_ns = self.service.control.clock().now().0;
        let (mut has_ended, events) = (false, self.report.events.len());
        for (folder, reply) in connection.replies().drain(..) {
            let seen = &mut self.seen[folder as usize];
            match reply {
                SystemReply::Watching(version) => {
                    self.watching_since = Some(Instant::now());
                    self.progress.lock().begun += u64::from(seen.is_none());
                    *seen = seen.filter(|&seen| seen > 0).or(Some(version));
                }
                SystemReply::Compacted => {
                    (*seen, self.report.has_gap) = (Some(0), true);
                    has_ended = true;
                }
                SystemReply::Changed(path, version) => {
                    *seen = Some(version).max(*seen);
                    let key = path.rsplit('/').next().and_then(|digits| digits.parse().ok());
                    self.report.events.extend(key.map(|key| WatchEvent { key, version, at_ns }));
                }
                SystemReply::Failed(why) => return Err(io::Error::new(ErrorKind::PermissionDenied, why)),
                _ => has_ended = true,
            }
        }
        if self.report.events.len() > events {
            self.service.count_recorded(size_of_val(&self.report.events[events..]));
            self.last_event_at = Some(Instant::now());
        }
        if has_ended { Err(ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    fn is_done(&self) -> bool {
        let Some(since) = self.progress.lock().goal.as_ref().map(|&(_, since)| since) else { return false };
        // A watcher that is still catching up has lost nothing.
        let silent_since = self.last_event_at.max(self.last_input_at).unwrap_or(since).max(since);
        silent_since.elapsed() > PATIENCE || self.has_all_events()
    }

    fn has_all_events(&self) -> bool {
        let progress = self.progress.lock();
        let Some((versions, _)) = &progress.goal else { return false };
        versions.iter().zip(&self.seen).all(|(&last, seen)| seen.unwrap_or(0) >= last)
    }
}

/// Input that is more than the pings of an idle connection.
const MIN_PROGRESS_BYTES: usize = 64 << 10;
/// The longest wait for the next event, once the load is over.
const PATIENCE: Duration = Duration::from_secs(20);
const CLOSING_TIME: Duration = Duration::from_millis(250);
const PAUSE: Duration = Duration::from_millis(20);
