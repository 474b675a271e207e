//! Messages between the conductor and the hosts, which share nothing else.

use quorumbench_protocols::{Nanos, Prng};
use quorumbench_transports::Counters;
use serde::{Deserialize, Serialize};

use super::family::Hosted;
use crate::trials::links::Passed;

/// A message to all hosts.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum ToHost {
    /// Greet all other hosts, and tell who answered.
    Greet,
    Begin(Plan),
    /// The trial was not over at this checkpoint.
    GoOn(Nanos),
    /// The trial was over at this checkpoint.
    End(Nanos),
    /// The last message.
    Stop,
}

/// A message to the conductor.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub(super) enum FromHost<F: Hosted> {
    /// The answer to [`ToHost::Greet`], with the host's time and the hosts that never answered.
    Greeted { at: Nanos, silent: Vec<u32> },
    /// The host's status at a checkpoint.
    Status(Nanos, F::Status),
    /// The answer to [`ToHost::End`].
    Record(Box<Record<F::Observed>>),
    /// The answer to [`ToHost::Stop`].
    Stopped(HostSummary),
}

/// A trial for the hosts to run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// Counted from 1.
    pub number: u64,
    pub(crate) first_cycle: Nanos,
    /// The seed of all trials.
    pub seed: u64,
}

/// Figures of one trial, recorded by a host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record<T> {
    pub observed: T,
    /// Arrival of the last update, from the start of the first cycle.
    pub last_ns: u64,
    /// Counters of the transport.
    pub counters: Counters,
    /// Counts of the emulated links; zero without emulation.
    pub passed: Passed,
    /// Frames between nodes of the same host.
    pub(crate) handed_over: u64,
    pub turns: u64,
    /// Turns that began more than half a cycle late.
    pub late_turns: u64,
    /// Wake-ups of the host more than half a cycle late.
    pub stalls: u64,
    /// Frames that arrived after the end of their trial.
    pub strays: u64,
    /// Frames that no node can have sent.
    pub malformed: u64,
}

/// A host's measurements over all trials.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HostSummary {
    /// Lateness of the frames that left the emulated links: each value, with its count.
    pub(super) lateness: Vec<(u64, u64)>,
    /// The most that the host's clock can be ahead of another host's.
    pub(super) clock_error_ns: u64,
    /// CPU time of the host's process since its first trial began.
    pub(super) process_cpu_ns: u64,
}

impl Plan {
    /// Returns the trial's randomness, the same on all hosts.
    pub(crate) fn prng(&self) -> Prng {
        Prng::new(self.seed).fork(self.number - 1)
    }

    /// Returns the group in the heads of the trial's frames.
    pub(crate) fn group(&self) -> u16 {
        self.number as u16
    }
}

impl<T> Record<T> {
    /// Combines the figures of two hosts.
    pub(super) fn plus(&self, other: &Self, together: fn(&T, &T) -> T) -> Self {
        Self {
            observed: together(&self.observed, &other.observed),
            last_ns: self.last_ns.max(other.last_ns),
            counters: self.counters.plus(other.counters),
            passed: self.passed.plus(other.passed),
            handed_over: self.handed_over + other.handed_over,
            turns: self.turns + other.turns,
            late_turns: self.late_turns + other.late_turns,
            stalls: self.stalls + other.stalls,
            strays: self.strays + other.strays,
            malformed: self.malformed + other.malformed,
        }
    }
}
