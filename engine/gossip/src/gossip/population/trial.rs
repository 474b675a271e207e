//! The result of one epidemic.

use serde::{Deserialize, Serialize};

/// Result of one epidemic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpidemicTrial {
    /// Nodes that got the update in each round, or in each of its [`parts`](Self::parts), from the first round on. The
    /// origin, which had it from the start, is not counted.
    pub arrivals: Vec<u64>,
    /// Parts of a round in which arrivals are counted: 1 if rounds are synchronous.
    pub parts: u64,
    /// Nodes that knew the update and crashed, by round; empty without crashes.
    pub departures: Vec<u64>,
    /// Nodes that are down at the end.
    pub down: u64,
    /// Updates sent, with those that were lost.
    pub sent: u64,
    /// Contacts that might have carried the update.
    pub contacts: u64,
    /// Messages that carry no update, but say where updates are or should go.
    pub control: u64,
    /// Digests of anti-entropy sent to nodes that are up. All updates share them, and [`others`](Self::others) count none.
    pub digests: u64,
    /// Index into [`arrivals`](Self::arrivals) for each newcomer that got the update.
    pub(crate) newcomer_arrivals: Vec<usize>,
    /// Set if the graph of possible partners was in several parts, at the start or at the end; `None` if every node may talk
    /// to every other.
    pub is_split: Option<bool>,
    /// Results of the other updates that spread over the same contacts.
    pub others: Vec<Self>,
}

impl Default for EpidemicTrial {
    /// Returns the result of an epidemic that has not begun.
    fn default() -> Self {
        Self {
            arrivals: Vec::new(),
            parts: 1,
            departures: Vec::new(),
            down: 0,
            sent: 0,
            contacts: 0,
            control: 0,
            digests: 0,
            newcomer_arrivals: Vec::new(),
            is_split: None,
            others: Vec::new(),
        }
    }
}

impl EpidemicTrial {
    /// Returns how many nodes know the update at the end, the origin included.
    pub fn reached(&self) -> u64 {
        1 + self.arrivals.iter().sum::<u64>() - self.departures.iter().sum::<u64>()
    }

    /// Returns the round of the last arrival, or the part of a round, counted from 1; 0 without arrivals.
    pub fn last(&self) -> u64 {
        self.arrivals.iter().rposition(|&arrived| arrived > 0).map_or(0, |index| index as u64 + 1)
    }
}
