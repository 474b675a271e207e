//! State that the nodes of a point share with its conductor: phases, events, and how many clients are ready or finished.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorumbench_config::sorting::SharedSort;
use quorumbench_node::client::Client;
use quorumbench_node::measure::live::{Live, Slot};
use quorumbench_node::measure::{Answers, Past, Wait, Window};
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::Clock;
use serde::{Deserialize, Serialize};

use super::event::{Event, EventKind};
use crate::check::witness::ReplicaTrace;

/// Phase of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The cluster connects and elects a leader.
    Starting,
    /// The load runs, not yet measured.
    WarmingUp,
    /// The load runs and is measured.
    Measuring,
    /// No new commands; the last answers are awaited.
    Draining,
    /// The results are verified.
    Checking,
}

/// A handle on the shared state; clones share it.
#[derive(Clone, Debug)]
pub struct Control {
    clock: Clock,
    shared: Arc<Shared>,
    /// Channel to the conductor, if that is in another process.
    conductor: Option<Arc<dyn Conductor>>,
    /// Live counters of the clients, if they are displayed.
    pub live: Option<Arc<Live>>,
}

/// The conductor, as seen by a node in another process. If it is gone, that process is about to end too.
pub trait Conductor: std::fmt::Debug + Send + Sync {
    fn notice(&self, notice: Notice);

    /// Takes finished intervals of a client.
    fn past(&self, past: Past);

    /// Takes the next entries of a replica's traces.
    fn traces(&self, traces: &[ReplicaTrace]);
}

/// A message from a node to the conductor during the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Notice {
    /// A client has had its first answer.
    Ready,
    /// A replica or a system has so many more of its first keys.
    Preloaded(u64),
    /// A client has all its answers, or has given up on them.
    Finished,
    /// A client has had more answers in the window, for a point that waits for them. Its commands that were due before
    /// `served_until` have all ended.
    Answered { answers: Answers, client: NodeId, served_until: Nanos },
    /// An event, such as an election or a fault.
    Event { at: Nanos, kind: EventKind, node: NodeId },
}

/// Schedule of the run, sent to all nodes once every client is ready, and again if the window closes early.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Begun {
    /// Start of the schedules of open loops, however late a client's thread learns of it.
    pub(crate) load_from: Nanos,
    pub window: Window,
    pub(crate) give_up_at: Nanos,
}

#[derive(Debug, Default)]
struct Shared {
    stop: AtomicBool,
    /// Set once all clients are ready.
    begun: OnceLock<Begun>,
    /// Replaces `begun` if the window closes early.
    shortened: OnceLock<Begun>,
    /// Answers to the commands that were sent from some time on.
    answers: Mutex<Answers>,
    /// For each client that has had answers, the time before which all its commands have ended.
    served_until: Mutex<BTreeMap<NodeId, Nanos>>,
    replicas_built: AtomicUsize,
    preloaded_keys: AtomicU64,
    clients_ready: AtomicUsize,
    clients_finished: AtomicUsize,
    /// Finished intervals, of all clients together.
    past: Mutex<Past>,
    /// Rare events: elections and faults.
    events: Mutex<Vec<(Nanos, EventKind, NodeId)>>,
}

impl Phase {
    /// Returns the phase in words.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::WarmingUp => "warming up",
            Self::Measuring => "measuring",
            Self::Draining => "waiting for the last responses",
            Self::Checking => "checking",
        }
    }

    /// Returns whether the window has opened.
    pub const fn is_measured(self) -> bool {
        matches!(self, Self::Measuring | Self::Draining | Self::Checking)
    }
}

impl Control {
    pub fn new(clock: Clock) -> Self {
        Self { clock, shared: Arc::default(), conductor: None, live: None }
    }

    /// Creates the control of a node whose conductor is in another process.
    pub fn remote(clock: Clock, conductor: impl Conductor + 'static) -> Self {
        Self { conductor: Some(Arc::new(conductor)), ..Self::new(clock) }
    }

    /// Returns a new client's slot among the live counters.
    pub fn slot(&self) -> Option<Arc<Slot>> {
        self.live.as_ref().map(|live| live.slot())
    }

    /// Sends the next entries of a replica's traces to a conductor in another process.
    pub(crate) fn send_traces(&self, traces: &[ReplicaTrace]) {
        self.conductor.iter().for_each(|conductor| conductor.traces(traces));
    }

    pub fn clock(&self) -> Clock {
        self.clock
    }

    pub fn stop(&self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }

    pub fn stopped(&self) -> bool {
        self.shared.stop.load(Ordering::Relaxed)
    }

    /// Counts replicas that a thread has built, and waits for all others in this process. Taking memory lasts long enough for
    /// the quickest to begin an election.
    pub(crate) fn await_replicas(&self, built: usize, all: usize) {
        self.shared.replicas_built.fetch_add(built, Ordering::Relaxed);
        while self.shared.replicas_built.load(Ordering::Relaxed) < all && !self.stopped() {
            std::thread::sleep(std::time::Duration::from_micros(100));
        }
    }

    /// Sets the schedule. A second one closes the window early.
    pub fn begin(&self, begun: Begun) {
        let set = self.shared.begun.set(begun).or_else(|begun| self.shared.shortened.set(begun));
        set.expect("the measured window closes only once");
    }

    pub fn begun(&self) -> Option<Begun> {
        self.shared.shortened.get().or_else(|| self.shared.begun.get()).copied()
    }

    pub fn window(&self) -> Option<Window> {
        self.begun().map(|begun| begun.window)
    }

    /// Counts keys that were written before the load. Returns whether the point goes on.
    pub fn preloaded(&self, keys: u64) -> bool {
        self.tell(Notice::Preloaded(keys));
        !self.stopped()
    }

    /// Returns the number of those keys, over all replicas.
    pub fn preloaded_keys(&self) -> u64 {
        self.shared.preloaded_keys.load(Ordering::Relaxed)
    }

    pub(crate) fn client_is_ready(&self) {
        self.tell(Notice::Ready);
    }

    pub(crate) fn clients_ready(&self) -> usize {
        self.shared.clients_ready.load(Ordering::Relaxed)
    }

    pub(crate) fn client_is_finished(&self) {
        self.tell(Notice::Finished);
    }

    pub(crate) fn clients_finished(&self) -> usize {
        self.shared.clients_finished.load(Ordering::Relaxed)
    }

    /// Passes on a client's answers since the last call.
    pub(crate) fn take_answers(&self, now: Nanos, client: &mut Client) {
        if let Some(answers) = client.take_answers() {
            let served_until = client.waiting_since().unwrap_or(now);
            self.tell(Notice::Answered { answers, client: client.id(), served_until });
        }
    }

    /// Returns the time before which all commands are known to have ended; `None` before the first answer in the window.
    pub(crate) fn served_until(&self) -> Option<Nanos> {
        self.shared.served_until.lock().values().copied().min()
    }

    /// Starts a new count, of the answers to commands that are sent from `at` on.
    pub(crate) fn count_answers_from(&self, at: Nanos) {
        *self.shared.answers.lock() = Answers { commands: 0, first_sent: at };
    }

    /// Returns a lower bound on the answers in the current count.
    pub fn answered(&self) -> u64 {
        self.shared.answers.lock().commands
    }

    pub fn note(&self, kind: EventKind, node: NodeId) {
        self.tell(Notice::Event { at: self.clock.now(), kind, node });
    }

    fn tell(&self, notice: Notice) {
        match &self.conductor {
            None => self.hear(notice),
            Some(conductor) => conductor.notice(notice),
        }
    }

    /// Handles a notice from a node of this or another process.
    pub fn hear(&self, notice: Notice) {
        match notice {
            Notice::Ready => drop(self.shared.clients_ready.fetch_add(1, Ordering::Relaxed)),
            Notice::Preloaded(keys) => {
                self.shared.preloaded_keys.fetch_add(keys, Ordering::Relaxed);
                self.live.iter().for_each(|live| live.preloaded(keys));
            }
            Notice::Finished => drop(self.shared.clients_finished.fetch_add(1, Ordering::Relaxed)),
            Notice::Answered { answers: more, client, served_until } => {
                self.shared.served_until.lock().insert(client, served_until);
                let mut answers = self.shared.answers.lock();
                if more.first_sent >= answers.first_sent {
                    answers.commands += more.commands;
                }
            }
            Notice::Event { at, kind, node } => self.shared.events.lock().push((at, kind, node)),
        }
    }

    /// Takes over a client's finished intervals. If another client is doing the same, they stay with the client until its
    /// next turn, so that no client waits for another.
    pub(crate) fn take_past(&self, client: &mut Client) {
        if self.conductor.is_some() {
            if let Some(past) = client.take_past() {
                self.add_past(past);
            }
        } else if let Some(mut all) = self.shared.past.try_lock()
            && let Some(past) = client.take_past()
        {
            all.merge(&past);
        }
    }

    /// Adds finished intervals of a client to those of all.
    pub fn add_past(&self, past: Past) {
        match &self.conductor {
            None => self.shared.past.lock().merge(&past),
            Some(conductor) => conductor.past(past),
        }
    }

    pub fn longest_wait(&self) -> Option<Wait> {
        self.shared.past.lock().longest_wait.clone()
    }

    /// Takes the finished intervals of all clients, once these have ended.
    pub fn past(&self) -> Past {
        std::mem::take(&mut self.shared.past.lock())
    }

    /// Returns the replica that became leader last, even if it is down.
    pub fn leader(&self) -> Option<usize> {
        let events = self.shared.events.lock();
        let leads = events.iter().filter(|(_, kind, _)| *kind == EventKind::Leader);
        leads.max_by_key(|(at, ..)| *at).map(|&(.., node)| node.0 as usize)
    }

    /// Returns whether a replica has reported since some time that it has reached a slot. Its clock may be a little behind.
    pub(crate) fn has_caught_up(&self, replica: NodeId, since: Nanos, slot: Option<u64>) -> bool {
        let is_its = |kind| matches!(kind, EventKind::CaughtUp { slot: reached, .. } if Some(reached) == slot);
        let events = self.shared.events.lock();
        events.iter().any(|&(at, kind, node)| node == replica && is_its(kind) && at + LOOK_NS >= since)
    }

    /// Returns the nodes' events and `more`, in order of time, relative to the start of the window.
    pub fn events(&self, more: &[(Nanos, EventKind, NodeId)]) -> Vec<Event> {
        let from = self.window().map_or(0, |window| window.from.0.cast_signed());
        let mut events = [&self.shared.events.lock()[..], more].concat();
        // Events from other processes may arrive out of order.
        events.shared_sort_by_key(|&(at, ..)| at);
        events.into_iter().map(|(at, kind, node)| Event { at_ns: at.0.cast_signed() - from, kind, node }).collect()
    }
}

/// Longest time between two checks of the phase by a node's thread.
pub const LOOK_NS: u64 = 20_000_000;
/// The longest sleep before the load and after the measured window, where waking up changes no result.
pub(crate) const IDLE_LOOK_NS: u64 = 1_000_000;
