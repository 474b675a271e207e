//! The interface of a family whose users need several commands each, and so write a client's batches themselves.

use std::fmt::Debug;

use quorumbench_protocols::{Frame, Nanos};

use super::group_session::GroupSession;
use super::shared::Shared;

/// The source of all of a client's commands. It admits and measures users, and the client's sessions carry its batches.
pub trait Workload: Debug + Send + Sync {
    /// Reads the results in these frames. Returns `false` if a fault keeps the client from its turn.
    fn receive(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> bool;

    /// Answers users, admits new ones, and sends their commands.
    fn load(&mut self, now: Nanos, sessions: &mut [GroupSession], shared: &mut Shared);

    /// Forgets everything but the measurements, as a process that is killed does. Its users get no answer.
    fn forget(&mut self, now: Nanos, shared: &mut Shared);

    /// Gives up all users, and hands the measurements to the recorder.
    fn end(self: Box<Self>, now: Nanos, shared: &mut Shared);

    fn health(&mut self) -> &mut Health;

    /// The latest time for the next turn of a loading client whose sessions and arrivals need one at `others`.
    fn deadline(&self, others: Nanos) -> Nanos;

    /// Returns whether it has no work left that outlasts its users.
    fn is_done(&self) -> bool;
}

/// The faults in progress on a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    pub is_down: bool,
    pub is_paused: bool,
}
