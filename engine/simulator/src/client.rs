//! Simulated client: the [`client::Client`] that is measured, and its faults. Batches are sent twice, or to a replica that
//! does not lead; the client disappears and returns, or gives up.
//!
//! Every operation is recorded from invocation to return. The simulator decides when a batch is sent, because histories of
//! too many concurrent operations cannot be checked.

use std::ops::Range;
use std::time::Duration;

use quorumbench_config::spec::{Keys, ReadsMode};
use quorumbench_node::client::{self, Pace};
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::load::keys::KeyChooser;
use quorumbench_node::load::kv::{Status, Swap};
use quorumbench_node::load::outcomes::outcomes;
use quorumbench_node::load::planner::{PlannedMix, Planner};
use quorumbench_node::load::request::Request;
use quorumbench_node::load::{CommandStream, KvCommand, Mix};
use quorumbench_node::measure::Window;
use quorumbench_node::settings::{OnConflict, Payloads, Shares};
use quorumbench_protocols::{Frame, Nanos, NodeId, Payload, Prng, Recipients, Transmit};

use super::checks::{Checks, Read, Violation};
use super::variant::Variant;

/// Behaviour of the clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimClientOptions {
    /// Number of clients.
    pub count: usize,
    /// Maximum number of commands in a batch.
    pub commands: u64,
    /// Size of a value in bytes.
    pub payload: usize,
    /// Number of keys that the clients share.
    pub keys: u64,
    /// Percentage of commands that read; of batches, if reads bypass the log.
    pub reads: u64,
    /// Read mode.
    pub mode: ReadsMode,
    /// Mean time between two new batches of a client.
    pub interval_ns: u64,
    /// Maximum number of batches in flight.
    pub in_flight: usize,
    /// Time after which an unanswered batch is sent again.
    pub resend_ns: u64,
    /// Percentage of batches that are sent twice.
    pub duplicates: u64,
}

impl SimClientOptions {
    /// Maximum number of keys.
    pub(crate) const MAX_KEYS: u64 = 62;
}

/// An operation of a client and its result, from which histories are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimOperation {
    /// The client's node id.
    pub client: u32,
    /// Command, with its result.
    pub command: Command,
    /// Key that it reads or writes.
    pub key: u8,
    /// Invocation time.
    pub invoked: Nanos,
    /// Return time; `None` if it was never answered.
    pub returned: Option<Nanos>,
    /// True for a stale read, which need not be linearizable.
    pub stale: bool,
}

/// Returns the printable byte that stands for a key in histories.
pub(super) const fn key_byte(key: u8) -> u8 {
    KEYS[key as usize]
}

const KEYS: &[u8; SimClientOptions::MAX_KEYS as usize] =
    b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

/// A command and its result. Each value is a number that no other command writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// Reads the key. Holds the value found, once the command has returned.
    Get(Option<u64>),
    /// Writes a value.
    Put(u64),
    /// Removes the key.
    Delete,
}

#[derive(Debug)]
pub(super) struct Client {
    id: NodeId,
    measured: client::Client,
    replicas: u64,
    options: SimClientOptions,
    prng: Prng,
    /// True once the client has found the cluster.
    loads: bool,
    variant: Variant,
    /// The sessions, by group.
    sessions: Vec<Session>,
    /// Number of bursts that the measured client has written in one piece.
    pub(super) bursts: u64,
    pub(super) operations: Vec<SimOperation>,
    /// Frames to send, with their recipients.
    pub(super) outbox: Vec<(NodeId, Frame)>,
    pub(super) duplicates: u64,
    /// The client sends and receives nothing before this time.
    pub(super) away_until: Nanos,
    /// Time to start the next batch.
    next_at: Nanos,
    /// Time of the next planned turn; [`Nanos::NEVER`] if none is planned.
    wake_at: Nanos,
    /// Number of new batches or bursts that it may still start.
    budget: u64,
    /// True if frames sometimes go to another replica than the one that the client has chosen.
    strays: bool,
    /// Percentage of turns with a new batch in which it first gives up all batches in flight.
    gives_up: u64,
    /// Random numbers that decide when it gives up, and nothing else.
    give_up_prng: Prng,
    /// Number of batches that it gave up.
    pub(super) given_up: u64,
}

/// The batches that a client has sent to one group.
#[derive(Clone, Debug, Default)]
struct Session {
    /// Range of the operations of each batch, by sequence.
    batches: Vec<Range<usize>>,
    /// Batches below this sequence were given up, unless they were answered.
    given_up_below: u64,
}

impl Session {
    fn is_answered(&self, sequence: u64, operations: &[SimOperation]) -> bool {
        operations[self.batches[sequence as usize].clone()].iter().all(|operation| operation.returned.is_some())
    }
}

const STRAYS_ONE_IN: u64 = 4;
/// Share of the writes that remove their key.
const DELETES: f64 = 0.125;
/// No command is measured: this window is never reached.
const NEVER: Window = Window { from: Nanos(u64::MAX / 2), until: Nanos(u64::MAX / 2 + 1) };

impl Client {
    pub(super) fn new(
        id: NodeId,
        replicas: usize,
        anywhere: bool,
        options: SimClientOptions,
        variant: Variant,
        mut prng: Prng,
    ) -> Self {
        let client_options = client::ClientOptions {
            id,
            replicas,
            groups: variant.groups,
            batch_commands: options.commands as usize,
            batch_bytes: u32::MAX as usize,
            linger: Duration::ZERO,
            resend: Duration::from_nanos(options.resend_ns),
            in_flight_limit: usize::MAX,
            reads: options.mode.beside_the_log(),
            anywhere,
        };
        let keys = Keys::Uniform { count: options.keys };
        let mix = Mix::Kv { payload: options.payload.max(size_of::<u64>()), reads: options.reads as f64 / 100.0, keys };
        // Only batches of one size are applied together.
        let deletes = if variant.only_counts { 0.0 } else { DELETES };
        let commands = CommandStream::new(mix, prng.next_u64()).with_deletes(deletes);
        Self {
            id,
            measured: client::Client::new(client_options, commands),
            replicas: replicas as u64,
            prng,
            loads: false,
            variant,
            sessions: vec![Session::default(); variant.groups.into()],
            bursts: 0,
            operations: Vec::new(),
            outbox: Vec::new(),
            duplicates: 0,
            away_until: Nanos::ZERO,
            next_at: Nanos::ZERO,
            wake_at: Nanos::ZERO,
            budget: u64::MAX,
            strays: options.mode != ReadsMode::Log,
            gives_up: 0,
            give_up_prng: Prng::new(0),
            given_up: 0,
            options,
        }
    }

    /// Makes the client give up in this percentage of its turns, drawn from `give_up_prng`.
    pub(super) fn giving_up(self, gives_up: u64, give_up_prng: Prng) -> Self {
        Self { gives_up, give_up_prng, ..self }
    }

    /// Makes half of the writes conditional, in place of removing any key.
    pub(super) fn swapping(mut self, seed: u64) -> Self {
        let reads = self.options.reads as f64 / 100.0;
        let mix = PlannedMix {
            shares: Shares::new(reads, 0.0, (1.0 - reads) / 4.0, (1.0 - reads) / 4.0),
            payloads: Payloads::constant(self.options.payload.max(size_of::<u64>())),
            // Retries would let more operations overlap than a history can be checked with.
            on_conflict: OnConflict::Fail,
            has_keys: true,
            preloaded_keys: 0,
            groups: self.variant.groups,
            reads_apart: self.options.mode != ReadsMode::Log,
            batch_bytes: u32::MAX as usize,
        };
        let keys = KeyChooser::new(Keys::Uniform { count: self.options.keys }, 0, 1, self.variant.groups);
        self.measured.plan_with(Planner::new(mix, keys, seed), self.options.commands as usize);
        self
    }

    /// Sets the replica that the client prefers, for protocols without a leader.
    pub(super) fn at_home_at(self, home: NodeId) -> Self {
        Self { measured: self.measured.at_home_at(home), ..self }
    }

    /// Sets the replica that gets the client's new batches, whether it leads or not.
    pub(super) fn entering_at(self, replica: NodeId) -> Self {
        Self { measured: self.measured.entering_at(replica), ..self }
    }

    /// Ends the client's faults: it is present for good, sends at most twice more to each group, gives up nothing, and its frames go
    /// where it sends them.
    pub(super) fn stop_faults(&mut self) {
        (self.away_until, self.budget, self.strays, self.gives_up) =
            (Nanos::ZERO, 2 * u64::from(self.variant.groups), false, 0);
    }

    /// Returns whether the client awaits no answer and will send nothing new.
    pub(super) fn is_done(&self) -> bool {
        self.budget == 0 && self.in_flight() == 0
    }

    /// Returns the number of batches in flight.
    pub(super) fn in_flight(&self) -> usize {
        self.measured.batches_in_flight()
    }

    /// Takes a planned turn. Returns false if an earlier one has replaced it.
    pub(super) fn on_wake(&mut self, now: Nanos, checks: &mut [Checks]) -> bool {
        if now < self.wake_at {
            return false;
        }
        self.wake_at = Nanos::NEVER;
        if now >= self.away_until {
            if now >= self.next_at {
                self.begin(now);
            }
            self.turn(now, checks);
        }
        true
    }

    /// Handles a frame from a replica.
    pub(super) fn on_frame(&mut self, now: Nanos, frame: Frame, checks: &mut [Checks]) -> Result<(), Violation> {
        if now >= self.away_until {
            self.on_answer(now, &frame, checks)?;
            self.measured.inbox.push(frame);
            self.turn(now, checks);
        }
        Ok(())
    }

    /// Returns the time of the next turn, if it is to be planned.
    pub(super) fn plan_wake(&mut self, now: Nanos) -> Option<Nanos> {
        let next_at = if self.budget > 0 { self.next_at } else { Nanos::NEVER };
        // The client wakes after its deadline on purpose. Otherwise most events would be retries while no node leads.
        let deadline = self.measured.deadline().max(now + self.options.interval_ns);
        let wake_at = next_at.min(deadline).max(self.away_until).max(now + 1);
        (wake_at < self.wake_at).then(|| {
            self.wake_at = wake_at;
            wake_at
        })
    }

    /// Starts a batch, if the client has found the cluster and not too many are in flight.
    fn begin(&mut self, now: Nanos) {
        self.next_at = now + 1 + self.prng.below(2 * self.options.interval_ns);
        if self.gives_up > 0 && self.give_up_prng.below(100) < self.gives_up {
            self.give_up(now);
        }
        if self.measured.ready() {
            self.measured.start(Pace::Closed { outstanding: 0 }, NEVER, Nanos::NEVER);
            self.loads = true;
        }
        if self.loads && self.budget > 0 && self.in_flight() < self.options.in_flight {
            self.budget -= 1;
            if self.variant.has_bursts {
                return self.send_burst(now);
            }
            let commands = 1 + self.prng.below(self.options.commands) as usize;
            self.measured.send_next(now, commands);
        }
    }

    /// Sends several full batches, in the way of a closed loop that has got many responses at once.
    fn send_burst(&mut self, now: Nanos) {
        let commands = self.options.commands as usize;
        let room = self.options.in_flight - self.in_flight();
        let goal = self.in_flight() + 1 + self.prng.below(room as u64) as usize;
        while self.in_flight() < goal && self.measured.send_next(now, commands) {
            let singly = self.in_flight();
            self.measured.send_burst(now, goal.saturating_sub(singly) * commands);
            self.bursts += u64::from(self.in_flight() > singly + 1);
        }
    }

    fn give_up(&mut self, now: Nanos) {
        for session in &mut self.sessions {
            let sent = session.batches.len() as u64;
            let is_open = |&sequence: &u64| !session.is_answered(sequence, &self.operations);
            self.given_up += (session.given_up_below..sent).filter(is_open).count() as u64;
            session.given_up_below = sent;
        }
        self.measured.give_up(now);
    }

    fn turn(&mut self, now: Nanos, checks: &mut [Checks]) {
        self.measured.turn(now);
        let mut transmits = std::mem::take(self.measured.transmits());
        transmits.drain(..).for_each(|transmit| self.on_transmit(now, transmit, checks));
        *self.measured.transmits() = transmits;
    }

    /// Handles a frame that the client sends. A batch that was not seen before is an invocation.
    fn on_transmit(&mut self, now: Nanos, Transmit { to, head, body }: Transmit, checks: &mut [Checks]) {
        let Recipients::One(to) = to else { unreachable!("a client asks one replica at a time") };
        let frame = Frame { head, body };
        let batch = BatchHead::read(&frame.body).expect("clients send batches");
        if batch.sequence == self.sessions[usize::from(head.group)].batches.len() as u64 {
            self.on_invoke(now, &batch, &frame, checks);
            if self.prng.below(100) < self.options.duplicates {
                self.duplicates += 1;
                let anyone = self.anyone();
                self.outbox.push((anyone, frame.clone()));
            }
        }
        let strays = self.strays && self.prng.below(STRAYS_ONE_IN) == 0;
        let to = if strays { self.anyone() } else { to };
        self.outbox.push((to, frame));
    }

    fn anyone(&mut self) -> NodeId {
        NodeId(self.prng.below(self.replicas) as u32)
    }

    fn on_invoke(&mut self, now: Nanos, batch: &BatchHead, frame: &Frame, checks: &mut [Checks]) {
        let mode = match Request::read(&frame.head) {
            Some(Request::Read { mode, .. }) => Some(mode),
            _ => None,
        };
        let group = usize::from(frame.head.group);
        checks[group].on_invoke(self.id.0, batch.sequence, mode.map(|mode| Read { mode, body: frame.body.clone() }));
        let first = self.operations.len();
        let stale = self.options.mode == ReadsMode::Stale && mode.is_some();
        let mut commands = Commands::new(batch, &frame.body);
        while let Some((key, command)) = commands.next_command().map(parse) {
            self.operations.push(SimOperation { client: self.id.0, command, key, invoked: now, returned: None, stale });
        }
        self.sessions[group].batches.push(first..self.operations.len());
    }

    /// Checks an answer, and records the results of the batches that it answers.
    fn on_answer(&mut self, now: Nanos, frame: &Frame, checks: &mut [Checks]) -> Result<(), Violation> {
        let group = usize::from(frame.head.group);
        let checks = &mut checks[group];
        match Request::read(&frame.head) {
            Some(Request::Applied { first, batches, .. }) => (first..first + batches).try_for_each(|sequence| {
                let results = frame.body.pieces().concat();
                checks.on_reply(self.id.0, sequence, &results, now)?;
                self.on_return(now, group, sequence, &frame.body);
                Ok(())
            }),
            Some(Request::Served { sequence, slot }) => {
                let results = frame.body.pieces().concat();
                checks.on_served(self.id.0, sequence, &results, slot, now)?;
                self.on_return(now, group, sequence, &frame.body);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Records the results of a batch, unless it was answered before or given up.
    fn on_return(&mut self, now: Nanos, group: usize, sequence: u64, results: &Payload) {
        let session = &self.sessions[group];
        if sequence < session.given_up_below || session.is_answered(sequence, &self.operations) {
            return;
        }
        let mut outcomes = outcomes(results);
        for operation in &mut self.operations[session.batches[sequence as usize].clone()] {
            operation.returned = Some(now);
            // The checkers have already compared every byte.
            let outcome = outcomes.next().unwrap_or_default();
            if matches!(operation.command, Command::Get(_)) || outcome.status == Status::Conflict {
                operation.command = Command::Get(outcome.version);
            }
        }
    }
}

/// Returns the key and the command that a client has encoded. In a history, a swap is a put, or a get once it has failed.
fn parse(command: &[u8]) -> (u8, Command) {
    let swap = || Swap::read(command).map(|swap| KvCommand::Put(swap.key, swap.value));
    match KvCommand::read(command).or_else(swap).expect("simulated clients send only key-value commands") {
        KvCommand::Get(key) => (key[0], Command::Get(None)),
        KvCommand::Put(key, value) => (key[0], Command::Put(number(value).expect("values have eight bytes or more"))),
        KvCommand::Delete(key) => (key[0], Command::Delete),
    }
}

fn number(value: &[u8]) -> Option<u64> {
    value.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
}
