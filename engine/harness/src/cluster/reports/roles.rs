//! Attribution of the instructions in nodes' turns to their roles.

use std::hint::black_box;
use std::io;

use quorumbench_machines::host::instructions::HardwareCounter;

/// The role of a node in one turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A replica that leads any group.
    Leader,
    /// Any other replica.
    Follower,
    Client,
}

/// The functions that take the turns of each role, with the names by which they are found in a profile.
const TURNS: [(&str, Turn); 3] = [
    ("counted_leader_turn", counted_leader_turn),
    ("counted_follower_turn", counted_follower_turn),
    ("counted_client_turn", counted_client_turn),
];

type Turn = fn(&mut dyn FnMut());

/// Returns the name of each role's function, in the order of [`Role`].
pub(crate) fn symbols() -> [&'static str; 3] {
    TURNS.map(|(symbol, _)| symbol)
}

/// Takes turns so that they are counted: by a hardware counter, or by Callgrind from outside.
#[derive(Debug)]
pub(crate) struct RoleCounter {
    hardware: Option<HardwareCounter>,
    /// Counts of the hardware by role, or its first error.
    counts: io::Result<[u64; 3]>,
}

impl RoleCounter {
    pub(crate) fn new(hardware: Option<HardwareCounter>) -> Self {
        Self { hardware, counts: Ok([0; 3]) }
    }

    pub(crate) fn take(&mut self, role: Role, turn: &mut dyn FnMut()) {
        let mut read = || self.hardware.as_mut().map_or(Ok(0), HardwareCounter::read);
        let before = read();
        TURNS[role as usize].1(turn);
        match (before, read(), &mut self.counts) {
            (Ok(before), Ok(after), Ok(counts)) => counts[role as usize] += after - before,
            (Err(error), ..) | (_, Err(error), _) => self.counts = Err(error),
            _ => {}
        }
    }

    /// Returns the counts of the hardware, in the order of [`Role`]; zeros without it.
    pub(crate) fn into_counts(self) -> io::Result<[u64; 3]> {
        self.counts
    }
}

// `black_box` keeps the compiler from merging these functions, and from leaving them by a jump.

#[inline(never)]
fn counted_leader_turn(turn: &mut dyn FnMut()) {
    turn();
    black_box(Role::Leader);
}

#[inline(never)]
fn counted_follower_turn(turn: &mut dyn FnMut()) {
    turn();
    black_box(Role::Follower);
}

#[inline(never)]
fn counted_client_turn(turn: &mut dyn FnMut()) {
    turn();
    black_box(Role::Client);
}
