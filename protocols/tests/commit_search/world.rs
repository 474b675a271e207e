//! Three participants and their coordinators on a faulty network, in every possible order.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use quorumbench_protocols::Prng;
use quorumbench_protocols::commit::{Members, Participant, Property};

pub const PARTICIPANTS: [Participant; 3] = [0, 1, 2];

/// Participants and coordinators of some scheme.
pub trait System: Clone + Hash {
    /// A command or a reply.
    type Body: Copy + Ord + Hash;

    fn begin(&mut self, out: &mut Vec<Message<Self::Body>>);
    fn deliver(&mut self, message: Message<Self::Body>, out: &mut Vec<Message<Self::Body>>);
    /// Fires the timers of the coordinators in this role.
    fn time_out(&mut self, role: Role, out: &mut Vec<Message<Self::Body>>);
    /// Begins to recover the transactions that are in doubt at a participant, unless this role already has.
    fn recover(&mut self, role: Role, at: Participant, out: &mut Vec<Message<Self::Body>>);
    /// Makes a participant vote no, unless it has voted.
    fn refuse(&mut self, at: Participant);
    fn is_in_doubt(&self, at: Participant) -> bool;
    fn violated(&self) -> Option<Property>;

    /// Returns the property that is broken if nothing happens any more, apart from the work of a dead first coordinator.
    fn unfinished(&self, _is_first_down: bool) -> Option<Property> {
        None
    }
}

/// The role of a coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Begins the transaction.
    First,
    /// Recovers on the first one's side of a partition.
    Near,
    /// Recovers on the other side.
    Far,
}

/// A message between a coordinator and a participant, in either direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message<B> {
    pub role: Role,
    pub participant: Participant,
    pub body: B,
}

/// The faults that may still happen, each at any step. Crashes and partitions last for ever.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Faults {
    pub refusals: u8,
    pub coordinator_crashes: u8,
    pub participant_crashes: u8,
    pub partitions: u8,
    /// A lost message is sent again, but timers may fire first. They wait for all other messages.
    pub losses: u8,
    pub repeats: u8,
    /// Timers wait for no message.
    pub is_asynchronous: bool,
}

impl Faults {
    /// A participant may vote no, which is no failure.
    pub const NONE: Self = Self {
        refusals: 1,
        coordinator_crashes: 0,
        participant_crashes: 0,
        partitions: 0,
        losses: 0,
        repeats: 0,
        is_asynchronous: false,
    };
}

/// The result of a search, which ends at the first violation.
#[derive(Debug, Default)]
pub struct Found {
    pub states: usize,
    pub violated: Option<Property>,
    /// Final states in which a running participant is in doubt.
    pub blocked: usize,
    /// Properties that final states break.
    pub unfinished: BTreeSet<Property>,
}

#[derive(Clone, Hash)]
struct World<S: System> {
    system: S,
    /// Messages under way, sorted, each with whether it was lost once.
    messages: Vec<(Message<S::Body>, bool)>,
    faults: Faults,
    is_first_down: bool,
    down: Members,
    far: Members,
}

/// Visits every state that is reachable from `first`, once, and returns their number. `next` lists a state's successors.
pub fn explore<T: Hash>(first: T, mut next: impl FnMut(&T) -> Vec<T>) -> usize {
    let mut seen = BTreeSet::from([fingerprint(&first)]);
    let mut unvisited = vec![first];
    while let Some(state) = unvisited.pop() {
        unvisited.extend(next(&state).into_iter().filter(|next| seen.insert(fingerprint(next))));
    }
    seen.len()
}

pub fn search<S: System>(system: S, faults: Faults) -> Found {
    let (down, far) = (Members::NONE, Members::NONE);
    let first = World { system, messages: Vec::new(), faults, is_first_down: false, down, far };
    let mut found = Found::default();
    found.states = explore(first.after(|world, out| world.system.begin(out)), |world| {
        found.violated = found.violated.or_else(|| world.system.violated());
        if found.violated.is_some() {
            return Vec::new();
        }
        let mut next = world.steps();
        let is_final = world.messages.is_empty() && next.iter().all(|next| fingerprint(next) == fingerprint(world));
        found.blocked += usize::from(is_final && world.running().any(|at| world.system.is_in_doubt(at)));
        found.unfinished.extend(is_final.then(|| world.system.unfinished(world.is_first_down)).flatten());
        next.extend(world.failures());
        next
    });
    found
}

impl<S: System> World<S> {
    fn steps(&self) -> Vec<Self> {
        let deliver = |index| self.after(|world, out| world.system.deliver(world.messages.remove(index).0, out));
        let mut next: Vec<Self> = (0..self.messages.len()).map(deliver).collect();
        if self.faults.is_asynchronous || self.messages.iter().all(|&(_, is_lost)| is_lost) {
            for role in [Role::First, Role::Near, Role::Far].into_iter().skip(self.is_first_down.into()) {
                next.push(self.after(|world, out| world.system.time_out(role, out)));
            }
            for at in self.running().filter(|&at| self.system.is_in_doubt(at)) {
                let role = if self.far.contains(at) { Role::Far } else { Role::Near };
                next.push(self.after(|world, out| world.system.recover(role, at, out)));
            }
        }
        next
    }

    fn failures(&self) -> Vec<Self> {
        let mut next = Vec::new();
        next.extend(self.spend(|left| &mut left.coordinator_crashes, |world| world.is_first_down = true));
        for at in self.running() {
            next.extend(self.spend(|left| &mut left.refusals, |world| world.system.refuse(at)));
            next.extend(self.spend(|left| &mut left.participant_crashes, |world| world.down = world.down.with(at)));
        }
        for subset in 1..1 << PARTICIPANTS.len() {
            let far = PARTICIPANTS.into_iter().filter(|at| subset >> at & 1 == 1).fold(Members::NONE, Members::with);
            next.extend(self.spend(|left| &mut left.partitions, |world| world.far = far));
        }
        for (index, &message) in self.messages.iter().enumerate() {
            next.extend(self.spend(|left| &mut left.losses, |world| world.messages[index].1 = true));
            next.extend(self.spend(|left| &mut left.repeats, |world| world.messages.push(message)));
        }
        next
    }

    /// Returns the state after a fault, if one of its kind is left.
    fn spend(&self, kind: fn(&mut Faults) -> &mut u8, fault: impl FnOnce(&mut Self)) -> Option<Self> {
        let mut faults = self.faults;
        *kind(&mut faults) = kind(&mut faults).checked_sub(1)?;
        Some(Self { faults, ..self.after(|world, _| fault(world)) })
    }

    /// Returns the state after a step, without the messages that can never arrive.
    fn after(&self, step: impl FnOnce(&mut Self, &mut Vec<Message<S::Body>>)) -> Self {
        let mut next = self.clone();
        let mut out = Vec::new();
        step(&mut next, &mut out);
        next.messages.extend(out.into_iter().map(|message| (message, false)));
        next.messages.retain(|&(Message { role, participant, .. }, _)| {
            let is_down = next.down.contains(participant) || role == Role::First && next.is_first_down;
            !is_down && next.far.contains(participant) == (role == Role::Far)
        });
        next.messages.sort_unstable();
        next
    }

    fn running(&self) -> impl Iterator<Item = Participant> {
        PARTICIPANTS.into_iter().filter(|&at| !self.down.contains(at))
    }
}

fn fingerprint(state: &impl Hash) -> u64 {
    let mut hasher = Fingerprint(0);
    state.hash(&mut hasher);
    hasher.finish()
}

/// A hasher that mixes a word at a time. Hashing is most of the search.
struct Fingerprint(u64);

impl Hasher for Fingerprint {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for word in bytes.chunks(8) {
            let word = word.iter().rev().fold(0, |word, &byte| word << 8 | u64::from(byte));
            self.0 = Prng::new(self.0 ^ word).next_u64();
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
